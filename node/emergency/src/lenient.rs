//! Reads JSON in which some values have the wrong type. Such a value is converted if its meaning is
//! clear, and else left out. It never costs the values beside it: a battery of `"low"` must not
//! hide where the caller is, or that nobody may call them.

use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_path_to_error::Segment;

/// Maximum number of values of one document that are repaired. Each repair reads the document
/// again.
const REPAIRS_MAX: usize = 32;

/// Returns what can be read of a document, and true if nothing had to be left out. Members that are
/// `null` count as missing, because apps send that for what they do not know.
pub(crate) fn read<T: DeserializeOwned>(document: &Value) -> Option<(T, bool)> {
    let mut document = without_nulls(document);
    let mut is_complete = true;
    let mut converted = None;
    for _ in 0..=2 * REPAIRS_MAX {
        let error = match serde_path_to_error::deserialize(&document) {
            Ok(value) => return Some((value, is_complete)),
            Err(error) => error,
        };
        let path: Vec<&Segment> = error.path().iter().collect();
        let (last, parents) = path.split_last()?;
        let parent = parents.iter().try_fold(&mut document, |value, step| child(value, step))?;
        let place = Some(error.path().to_string());
        let value = child(parent, last)?;
        if let Some(other) = convert(value).filter(|_| converted != place) {
            *value = other;
            converted = place;
            continue;
        }
        match (parent, last) {
            (Value::Object(members), Segment::Map { key }) => drop(members.remove(key)),
            (Value::Array(items), Segment::Seq { index }) => drop(items.remove(*index)),
            _ => return None,
        }
        is_complete = false;
        converted = None;
    }
    None
}

fn child<'a>(value: &'a mut Value, step: &Segment) -> Option<&'a mut Value> {
    match step {
        Segment::Map { key } => value.get_mut(key),
        Segment::Seq { index } => value.get_mut(index),
        Segment::Enum { .. } | Segment::Unknown => None,
    }
}

/// Returns the other type that an app may have meant: 57 for 56.9, `"42"` for 42, and 41.1 or true
/// for the text of it.
fn convert(value: &Value) -> Option<Value> {
    let text = match value {
        Value::Number(number) if number.is_f64() => format!("{:.0}", number.as_f64()?),
        Value::Number(number) => return Some(number.to_string().into()),
        Value::String(text) => text.clone(),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => return None,
    };
    serde_json::from_str(&text).ok().filter(|it: &Value| it.is_number() || it.is_boolean())
}

fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Object(members) => {
            let known = members.iter().filter(|(_, value)| !value.is_null());
            known.map(|(name, value)| (name.clone(), without_nulls(value))).collect()
        }
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}
