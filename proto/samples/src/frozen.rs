//! Compares values with their frozen bytes. Each line of a file under `proto/fixtures` has a name
//! and the encoded bytes of one value in hex. A test fails if a refactoring changes a byte, and if
//! a variant has no line.
//!
//! With `UPDATE_FIXTURES=1`, a test rewrites its files. If an existing line changes, this build
//! can't read stored data or messages of running peers. A new field changes no line while it is
//! `None`: see [`proto::codec`].
#![expect(clippy::unwrap_used, reason = "helpers of a test may panic")]

use proto::codec::{self, CodecError};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::{Debug, Write};
use std::path::PathBuf;

/// Returns the number of variants of an enum. The decoder names it in its error for a variant that
/// can't exist.
pub fn variant_count<T: DeserializeOwned + Debug>() -> usize {
    let number_65535 = [codec::VERSION, 251, 0xff, 0xff];
    let error = codec::decode::<T>(&number_65535).unwrap_err().to_string();
    let (_, count) = error.split_once("variant index 0 <= i < ").expect(&error);
    count.chars().take_while(char::is_ascii_digit).collect::<String>().parse().unwrap()
}

/// Returns each value with the name of its variant. Panics if a variant is missing or occurs twice.
pub fn each_variant<T: DeserializeOwned + Debug>(values: Vec<T>) -> Vec<(String, T)> {
    let named: Vec<(String, T)> = values.into_iter().map(|v| (variant_name(&v), v)).collect();
    let mut names: Vec<&str> = named.iter().map(|(name, _)| name.as_str()).collect();
    names.sort_unstable();
    names.dedup();
    let enum_name = std::any::type_name::<T>();
    assert_eq!(names.len(), named.len(), "a variant of {enum_name} occurs twice: {names:?}");
    assert_eq!(names.len(), variant_count::<T>(), "{enum_name} has more variants than {names:?}");
    named
}

/// Returns values with the names of their lines.
pub fn named<T, const N: usize>(values: [(&str, T); N]) -> Vec<(String, T)> {
    values.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

fn variant_name(value: &impl Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphanumeric).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}

fn unhex(text: &str) -> Vec<u8> {
    assert!(text.len().is_multiple_of(2), "half a byte in {text}");
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    (0..text.len()).step_by(2).map(byte).collect()
}

/// Encodes and decodes values with the codec, and compares them with the committed file, or
/// rewrites it.
pub fn check<T: Serialize + DeserializeOwned + Debug>(file: &str, values: Vec<(String, T)>) {
    check_as(file, values, codec::encode, codec::decode);
}

/// Works like [`check`], for a file with one value.
pub fn check_one<T: Serialize + DeserializeOwned + Debug>(file: &str, value: T) {
    check(file, named([("Value", value)]));
}

/// Works like [`check`], for values with their own encoding.
pub fn check_as<T: Debug>(
    file: &str,
    values: Vec<(String, T)>,
    encode: impl Fn(&T) -> Vec<u8>,
    decode: impl Fn(&[u8]) -> Result<T, CodecError>,
) {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../fixtures").join(file);
    let lines: Vec<String> =
        values.iter().map(|(name, value)| format!("{name} {}\n", hex(&encode(value)))).collect();
    if std::env::var_os("UPDATE_FIXTURES").is_some() {
        std::fs::write(&path, lines.concat()).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    for ((name, value), line) in values.iter().zip(&lines) {
        let old = committed.lines().find_map(|old| old.strip_prefix(&format!("{name} ")));
        let Some(old) = old else {
            panic!("{file} has no line for {name}; UPDATE_FIXTURES=1 writes it");
        };
        assert_eq!(format!("{name} {old}\n"), *line, "the bytes of {name} changed ({file})");
        // Not every type has `PartialEq`. `Debug` hides secrets, so the bytes are compared too.
        let decoded = decode(&unhex(old)).unwrap();
        assert_eq!(format!("{decoded:?}"), format!("{value:?}"), "{name} ({file})");
        assert_eq!(hex(&encode(&decoded)), old, "{name} ({file})");
    }
    assert_eq!(committed.lines().count(), lines.len(), "{file} has a line without a value");
}
