//! `hansom policy`: shows the policy in force, or changes some of its values.

use super::{QueryOptions, RetryingClient, ToolError, exchange, finish};
use api::{Policy, PolicyChange};
use node::print;
use reqwest::Method;
use serde_json::{Map, Value};
use std::process::ExitCode;

/// The options of `hansom policy`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Without a value, it shows the policy. With values, it changes those on all nodes and keeps the rest.
The next decisions use them; a search in progress keeps the old ones. docs/reference/policy.md explains
the values. If two operators change the policy at once, the second change is refused.

Rules set other values for some cities, vehicles, places or hours. They are in the document `policy`,
see `hansom documents`.

Examples:
  hansom policy
  hansom policy pickup_cap_ms=240000 offer_ttl_ms=12000
  hansom policy 'also_vehicles=[\"SUV\"]'
  hansom policy tariff.per_distance_minor=150")]
pub(crate) struct PolicyArgs {
    /// Value to set, as in pickup_cap_ms=240000; lists and objects as JSON.
    #[arg(value_name = "NAME=VALUE", value_parser = parse_assignment)]
    pub(crate) set: Vec<(String, Value)>,
    #[command(flatten)]
    pub(crate) options: QueryOptions,
}

/// The longest value that a table shows in one line. A longer one would widen all lines.
const VALUE_COLUMNS: usize = 60;

/// Why the policy can't be shown or changed.
#[derive(Debug, thiserror::Error)]
enum PolicyError {
    #[error(transparent)]
    Tool(#[from] ToolError),
    #[error("{0}\n  `hansom policy` shows the present values")]
    Refused(ToolError),
    #[error("the policy has no value {0}, and was not changed; `hansom policy` lists all values")]
    NoValue(String),
}

/// Parses a name and a value. A value that is not JSON counts as a string.
fn parse_assignment(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text.split_once('=').ok_or("a value needs a name: NAME=VALUE")?;
    let value = serde_json::from_str(value).unwrap_or_else(|_| Value::String(value.to_owned()));
    Ok((name.replace('-', "_"), value))
}

/// `hansom policy`.
pub(crate) async fn run_policy_command(args: PolicyArgs) -> ExitCode {
    let found = get_or_set(&args).await;
    finish("hansom policy", &args.options, found, table)
}

async fn get_or_set(args: &PolicyArgs) -> Result<Policy, PolicyError> {
    let target = &args.options.target;
    let path = "/v1/policy";
    let view: Policy = exchange(target, Method::GET, path, &[], None).await?;
    if args.set.is_empty() {
        return Ok(view);
    }
    let set = changes(&view.policy, &args.set)?;
    let change = PolicyChange { version: view.version, set };
    // A node refuses changes during an election. The version makes it safe to repeat this one.
    let session = RetryingClient::new(target)?;
    let changed = session.request(Method::PATCH, path, |request| request.json(&change)).await;
    changed.map_err(|error| match error {
        ToolError::Refused { .. } => PolicyError::Refused(error),
        ToolError::Unreachable { .. } | ToolError::InvalidResponse { .. } => {
            PolicyError::Tool(error)
        }
    })
}

/// Returns the values that replace those of `policy`. A name with a dot sets one field of an
/// object, which keeps its other fields.
fn changes(
    policy: &Map<String, Value>,
    set: &[(String, Value)],
) -> Result<Map<String, Value>, PolicyError> {
    let mut changed = Map::new();
    for (name, value) in set {
        let no_value = || PolicyError::NoValue(name.clone());
        let (outer, inner) = name.split_at(name.find('.').unwrap_or(name.len()));
        let old = policy.get(outer).ok_or_else(no_value)?;
        let whole = changed.entry(outer).or_insert_with(|| old.clone());
        *whole.pointer_mut(&inner.replace('.', "/")).ok_or_else(no_value)? = value.clone();
    }
    Ok(changed)
}

/// Returns a value as a cell of a table.
fn cell(value: &Value) -> String {
    let line = value.to_string();
    match value.as_array() {
        _ if line.chars().count() <= VALUE_COLUMNS => line,
        Some(values) => format!("{} entries, see --json", values.len()),
        None => format!("{value:#}"),
    }
}

fn table(view: &Policy) -> String {
    let rows = view.policy.iter().map(|(name, value)| [name.clone(), cell(value)]);
    let whose = match view.version {
        0 => "as configured on that node".to_owned(),
        version => format!("version {version}"),
    };
    format!("{}\n{whose}", print::list(["policy", "value"], rows))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_value_is_json_or_a_word() {
        for (text, value) in
            [("a=3", json!(3)), ("a=[1,2]", json!([1, 2])), ("a=per-trip", json!("per-trip"))]
        {
            assert_eq!(parse_assignment(text), Ok(("a".to_owned(), value)));
        }
        assert_eq!(
            parse_assignment("pickup-cap-ms=1").map(|(name, _)| name),
            Ok("pickup_cap_ms".to_owned())
        );
        assert!(parse_assignment("a").is_err());
    }

    #[test]
    fn a_name_with_a_dot_sets_one_field() {
        let policy =
            json!({ "seats": 4, "tariff": { "base_minor": 250, "per_distance_minor": 120 } });
        let set = |text| changes(policy.as_object().unwrap(), &[parse_assignment(text).unwrap()]);
        let tariff = json!({ "tariff": { "base_minor": 250, "per_distance_minor": 95 } });
        assert_eq!(Value::Object(set("tariff.per_distance_minor=95").unwrap()), tariff);
        assert_eq!(Value::Object(set("seats=6").unwrap()), json!({ "seats": 6 }));
        assert!(set("tariff.per_mile=1").is_err() && set("seats.front=1").is_err());
    }

    #[test]
    fn no_value_makes_the_table_too_wide() {
        let tariff =
            json!({ "base_minor": 250, "cancel_fee_minor": 400, "cancel_free_ms": 120_000 });
        let zones = json!(vec!["a zone with many corners"; 9]);
        let policy = json!({ "queue_zones": zones, "seats": [1, 2], "tariff": tariff });
        let policy = serde_json::from_value(policy).unwrap();
        let text = table(&Policy { version: 0, policy });
        assert!(text.lines().all(|line| line.chars().count() < 80), "{text}");
        assert!(["[1,2]", "9 entries", "\"base_minor\": 250"].iter().all(|it| text.contains(it)));
    }
}
