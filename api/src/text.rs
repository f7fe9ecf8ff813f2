//! Serialises ids and vehicle types as JSON strings, for `#[serde(with = "text")]`.

pub(crate) mod url_path;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt::Display;
use std::str::FromStr;

/// Writes a value in its text form.
pub fn serialize<S: Serializer, T: Display>(value: &T, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(value)
}

/// Reads a value from its text form.
pub fn deserialize<'de, D: Deserializer<'de>, T: FromStr<Err: Display>>(
    from: D,
) -> Result<T, D::Error> {
    String::deserialize(from)?.parse().map_err(D::Error::custom)
}

/// Reads a field that is present, `null` or not, as `Some`. With `#[serde(default)]`, a missing one
/// is `None`.
pub fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
) -> Result<Option<Option<T>>, D::Error> {
    Option::<T>::deserialize(from).map(Some)
}

/// A value that has its text form in JSON.
struct Text<T>(T);

impl<T: Display> Serialize for Text<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        serialize(&self.0, to)
    }
}

impl<'de, T: FromStr<Err: Display>> Deserialize<'de> for Text<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        deserialize(from).map(Self)
    }
}

/// Serialises a value that may be null or, with `#[serde(default)]`, missing.
pub mod maybe {
    use super::{Deserialize, Deserializer, Display, FromStr, Serialize, Serializer, Text};

    /// Writes the value, or null.
    pub fn serialize<S: Serializer, T: Display>(
        value: &Option<T>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        value.as_ref().map(Text).serialize(to)
    }

    /// Reads the value, if there is one.
    pub fn deserialize<'de, D: Deserializer<'de>, T: FromStr<Err: Display>>(
        from: D,
    ) -> Result<Option<T>, D::Error> {
        Ok(Option::<Text<T>>::deserialize(from)?.map(|Text(value)| value))
    }
}

/// Serialises a list.
pub mod list {
    use super::{Deserialize, Deserializer, Display, FromStr, Serializer, Text};

    /// Writes the values.
    pub fn serialize<S: Serializer, T: Display>(values: &[T], to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(values.iter().map(Text))
    }

    /// Reads the values.
    pub fn deserialize<'de, D: Deserializer<'de>, T: FromStr<Err: Display>>(
        from: D,
    ) -> Result<Vec<T>, D::Error> {
        Ok(Vec::<Text<T>>::deserialize(from)?.into_iter().map(|Text(value)| value).collect())
    }
}

/// Serialises a list that may be null or, with `#[serde(default)]`, missing.
pub mod maybe_list {
    use super::{Deserialize, Deserializer, Display, FromStr, Serialize, Serializer, Text};

    /// Writes the values, or null.
    pub fn serialize<S: Serializer, T: Display>(
        values: &Option<Vec<T>>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        let texts = values.as_ref().map(|values| values.iter().map(Text).collect::<Vec<_>>());
        texts.serialize(to)
    }

    /// Reads the values, if there is a list.
    pub fn deserialize<'de, D: Deserializer<'de>, T: FromStr<Err: Display>>(
        from: D,
    ) -> Result<Option<Vec<T>>, D::Error> {
        let texts = Option::<Vec<Text<T>>>::deserialize(from)?;
        Ok(texts.map(|texts| texts.into_iter().map(|Text(value)| value).collect()))
    }
}
