//! The codec for every value that is stored or sent between nodes. Only this module knows bytes.
//!
//! # Schema evolution
//!
//! Data outlives the build that wrote it, and during a rolling upgrade two builds share one log. So
//! a struct must be able to gain a field. The format is that of bincode 2 (little endian,
//! variable-length integers, fields by position) with one addition: **each struct begins with the
//! number of its fields, and `None` fields at its end are left out.**
//!
//! To add a field to a record, a command, an event or a request, append it as an `Option`:
//!
//! ```text
//! pub note: Option<String>,
//! ```
//!
//! * The new build reads old bytes. The field is `None` there.
//! * While the field is `None`, the bytes stay the same, so the replicas of two builds are equal.
//! * An old build refuses a value that has the field, with [`CodecError::UnknownFields`]. So set it
//!   only from a new [feature level](crate::machine::Level) on.
//!
//! A new variant goes to the end of its enum. Names are not stored, so anything may be renamed.
//! Never remove or reorder fields or variants.
//!
//! bincode is unmaintained (RUSTSEC-2025-0141). Replacing it changes this module and the version
//! bytes.

mod decoder;
mod encoder;

use decoder::Decoder;
use encoder::Encoder;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Display;

/// The first byte of a value. This build reads no other format.
pub const VERSION: u8 = 2;
/// The largest value that is decoded, in bytes.
pub const SIZE_MAX: usize = 4 << 20;

/// Why bytes could not be decoded. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// There is no version byte.
    #[error("empty")]
    Empty,
    /// The version byte is unknown.
    #[error("format version {0}, this build reads {VERSION}")]
    Version(u8),
    /// The struct of this name has more fields than this build knows.
    #[error("a newer build has added fields to {0}")]
    UnknownFields(&'static str),
    /// The body is not a valid value of the requested type.
    #[error("malformed: {0}")]
    Malformed(String),
    /// The value was decoded, but bytes were left over.
    #[error("{0} bytes left over")]
    Trailing(usize),
}

#[cold]
fn malformed(why: impl Display) -> CodecError {
    CodecError::Malformed(why.to_string())
}

impl serde::ser::Error for CodecError {
    fn custom<T: Display>(why: T) -> Self {
        malformed(why)
    }
}

impl serde::de::Error for CodecError {
    fn custom<T: Display>(why: T) -> Self {
        malformed(why)
    }
}

#[inline]
fn config() -> impl bincode::config::Config {
    bincode::config::standard().with_limit::<SIZE_MAX>()
}

/// Encodes a value.
///
/// # Panics
/// If the value has a map or sequence of unknown length, or a field with `skip_serializing_if`. The
/// format supports neither, so a panic is a bug.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut encoder = Encoder::after(VERSION);
    let written = value.serialize(&mut encoder);
    assert!(written.is_ok(), "the value cannot be encoded: {written:?}");
    encoder.into_bytes()
}

/// Decodes a value. It must use all of `bytes`.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    let mut decoder = Decoder::new(body(VERSION, bytes)?);
    let value = T::deserialize(&mut decoder)?;
    whole(value, decoder.remaining())
}

/// Returns the bytes after the version byte.
fn body(version: u8, bytes: &[u8]) -> Result<&[u8], CodecError> {
    match bytes.split_first() {
        None => Err(CodecError::Empty),
        Some((first, _)) if *first != version => Err(CodecError::Version(*first)),
        Some((_, body)) if body.len() > SIZE_MAX => Err(malformed("the value is too large")),
        Some((_, body)) => Ok(body),
    }
}

fn whole<T>(value: T, left: usize) -> Result<T, CodecError> {
    if left == 0 { Ok(value) } else { Err(CodecError::Trailing(left)) }
}

/// Plain bincode, for containers that have a version number of their own and never gain a field:
/// the frames between nodes with their envelope, and road files.
pub mod plain {
    use super::{CodecError, DeserializeOwned, Serialize, body, config, malformed, whole};

    /// The first byte of a plain value.
    pub const VERSION: u8 = 1;

    /// Encodes a value.
    ///
    /// # Panics
    /// If the value has a map or sequence of unknown length.
    pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        let written = bincode::serde::encode_into_std_write(value, &mut bytes, config());
        assert!(written.is_ok(), "the value cannot be encoded: {written:?}");
        bytes
    }

    /// Decodes a value. It must use all of `bytes`.
    pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
        let body = body(VERSION, bytes)?;
        let (value, read) = bincode::serde::decode_from_slice(body, config()).map_err(malformed)?;
        whole(value, body.len() - read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde::Deserialize;
    use std::collections::BTreeMap;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Old {
        id: u64,
        driver: Option<u8>,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct New {
        id: u64,
        driver: Option<u8>,
        note: Option<String>,
        flight: Option<String>,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Nested<T> {
        Inside { records: Vec<T>, after: u8 },
        Again(Box<Self>),
    }

    fn nested<T>(record: T) -> Nested<T> {
        Nested::Inside { records: vec![record], after: 7 }
    }

    #[test]
    fn two_builds_have_the_same_bytes_until_a_new_field_is_set() {
        for driver in [None, Some(0)] {
            let old = nested(Old { id: 300, driver });
            let new = nested(New { id: 300, driver, note: None, flight: None });
            assert_eq!(encode(&old), encode(&new));
            assert_eq!(decode(&encode(&old)), Ok(new));
        }
    }

    #[test]
    fn two_new_fields_are_never_confused_and_an_old_build_refuses_them() {
        for note in [None, Some("two bags".to_owned())] {
            for flight in [None, Some("XY 12".to_owned())] {
                let is_set = note.is_some() || flight.is_some();
                let new = nested(New { id: 1, driver: None, note: note.clone(), flight });
                let by_old = decode::<Nested<Old>>(&encode(&new)).err();
                assert_eq!(by_old, is_set.then_some(CodecError::UnknownFields("Old")));
                assert_eq!(decode(&encode(&new)), Ok(new));
            }
        }
    }

    #[test]
    fn only_a_field_that_is_none_itself_is_left_out() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Last<T> {
            value: T,
        }
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Newtype(Option<u8>);
        fn comes_back<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(value: T) {
            let last = Last { value };
            assert_eq!(decode(&encode(&last)), Ok(last));
        }
        comes_back(Some(None::<u8>));
        comes_back(0_u8);
        comes_back(Newtype(None));
        comes_back((None::<u8>,));
        comes_back(vec![None::<u8>]);
        comes_back(Last { value: None::<u8> });
        assert!(decode::<Last<u8>>(&[VERSION, 0]).is_err(), "only an option may be missing");
    }

    #[test]
    fn each_kind_of_bad_bytes_is_told_apart() {
        assert_eq!(decode::<u32>(&[]), Err(CodecError::Empty));
        assert_eq!(decode::<u32>(&[9, 1]), Err(CodecError::Version(9)));
        assert_eq!(decode::<u32>(&[VERSION, 1, 2]), Err(CodecError::Trailing(1)));
        assert!(matches!(decode::<u32>(&[VERSION]), Err(CodecError::Malformed(_))));
    }

    #[test]
    fn a_huge_length_allocates_nothing_and_deep_nesting_overflows_no_stack() {
        let huge = [&[VERSION, 253][..], &u64::MAX.to_le_bytes()].concat();
        assert!(matches!(decode::<Vec<u64>>(&huge), Err(CodecError::Malformed(_))));
        assert!(matches!(decode::<String>(&huge), Err(CodecError::Malformed(_))));
        let deep = [vec![VERSION], vec![1; 1_000_000]].concat();
        assert!(matches!(decode::<Nested<Old>>(&deep), Err(CodecError::Malformed(_))));
    }

    type Mixed = (Vec<Option<i64>>, BTreeMap<u128, String>, Result<bool, char>, [u16; 2], ());

    proptest! {
        #[test]
        fn a_value_without_structs_has_the_bytes_of_bincode(value: Mixed) {
            prop_assert_eq!(&encode(&value)[1..], &plain::encode(&value)[1..]);
            prop_assert_eq!(decode(&encode(&value)), Ok(value));
        }
    }
}
