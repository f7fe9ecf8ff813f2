//! The id of a data directory. Each of its stores carries the id, so that stores of two nodes are
//! never mixed.

use super::StoreError;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

const IDENTITY_FILE: &str = "identity";
/// The end of the file's line. Lower numbers are from builds before release 0.1.0. Every later
/// release must read this format.
const FORMAT_SUFFIX: &str = ", format 12";

/// The random id of a node's data directory. An emptied directory gets a new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DiskId(pub u128);

impl DiskId {
    /// Returns the id in the identity file of a store's directory, if there is one.
    pub fn read_from_directory(directory: &Path) -> Result<Option<Self>, StoreError> {
        let Some(line) = read(directory)? else { return Ok(None) };
        let id = line.strip_prefix("disk ").and_then(|hex| u128::from_str_radix(hex, 16).ok());
        let corrupt = || StoreError::Corrupt { what: "the identity file", key: line.into() };
        id.map(|id| Some(Self(id))).ok_or_else(corrupt)
    }
}

impl fmt::Display for DiskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "disk {:032x}", self.0)
    }
}

/// Returns the line in the directory's identity file without its format, if there is one.
pub(super) fn read(directory: &Path) -> Result<Option<String>, StoreError> {
    match fs::read_to_string(directory.join(IDENTITY_FILE)) {
        Ok(text) => match text.trim_end().strip_suffix(FORMAT_SUFFIX) {
            Some(line) => Ok(Some(line.to_owned())),
            None if ["disk ", "ledger of node"].iter().any(|old| text.starts_with(old)) => {
                Err(StoreError::Obsolete)
            }
            None => Ok(Some(text.trim_end().to_owned())),
        },
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(StoreError::Io { doing: "read the identity file", source }),
    }
}

/// Writes the identity file, completely or not at all.
pub(super) fn write(directory: &Path, identity: DiskId) -> Result<(), StoreError> {
    let attempt = || {
        let draft = directory.join("identity.draft");
        let mut file = File::create(&draft)?;
        writeln!(file, "{identity}{FORMAT_SUFFIX}")?;
        file.sync_all()?;
        fs::rename(&draft, directory.join(IDENTITY_FILE))?;
        File::open(directory)?.sync_all() // makes the rename durable
    };
    attempt().map_err(|source| StoreError::Io { doing: "write the identity file", source })
}
