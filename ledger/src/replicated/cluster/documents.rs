//! The documents of group 0: configuration that applies on all nodes. The ledger treats their
//! content as bytes. The log entry that sets a version also archives it, except for
//! [`UNARCHIVED`].

use crate::replicated::cluster::rejected::{ChangeRejected, DOCUMENT_BYTES_MAX};
use proto::WallMs;
use proto::codec::{self, CodecError};
use proto::machine::Applied;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The key of the [`DocumentVersions`], present once there is a document.
pub(crate) const VERSIONS_KEY: &[u8] = b"documents";
/// The first part of a document's key. Its name follows.
const DOCUMENT_PREFIX: &[u8] = b"documents/";
/// The first part of the key of an archived version. The name, a zero byte and the version follow.
const ARCHIVED_PREFIX: &[u8] = b"past/";
/// The largest size of all documents together, in bytes. Every node and every snapshot of group 0
/// holds them.
const TOTAL_BYTES_MAX: usize = 4 << 20;
/// The document whose versions are not archived, from feature level 3. Each revocation of a token
/// rewrites its up to 64 KiB, and archived versions never expire.
pub(super) const UNARCHIVED: &str = "revoked";

/// The current version of each document, by name.
pub type DocumentVersions = BTreeMap<String, u64>;

/// One version of a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    /// Counts the changes of this document, from 1.
    pub version: u64,
    /// When it was set.
    pub at: WallMs,
    /// A hybrid clock that orders the versions of all regions: `at`, but above the stamp of the
    /// version before.
    pub stamp: WallMs,
    /// Who set it.
    pub by: String,
    /// Why they set it. May be empty.
    pub why: String,
    /// The content, encoded by the caller.
    pub body: Vec<u8>,
}

/// A new version of a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewDocument {
    /// The name, without zero bytes.
    pub name: String,
    /// The version that this one replaces, 0 if there is none yet. `None` replaces any version.
    pub expected: Option<u64>,
    /// Maximum number of documents whose names are equal up to the first dot.
    pub most: u16,
    /// Who sets it.
    pub by: String,
    /// Why they set it.
    pub why: String,
    pub body: Vec<u8>,
    /// Its time and its stamp, if it was set in another cluster.
    pub at: Option<(WallMs, WallMs)>,
}

/// A version that is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredVersion {
    pub version: u64,
    /// When it was set.
    pub at: WallMs,
    /// See [`Document::stamp`].
    pub stamp: WallMs,
}

impl Document {
    fn bytes(&self) -> usize {
        self.by.len() + self.why.len() + self.body.len()
    }
}

impl NewDocument {
    /// Checks that the document is not larger than [`DOCUMENT_BYTES_MAX`].
    pub fn check_size(&self) -> Result<(), ChangeRejected> {
        let Self { name, by, why, body, .. } = self;
        if name.len() + by.len() + why.len() + body.len() <= DOCUMENT_BYTES_MAX {
            Ok(())
        } else {
            Err(ChangeRejected::DocumentTooLarge)
        }
    }
}

pub(crate) fn key(name: &str) -> Vec<u8> {
    [DOCUMENT_PREFIX, name.as_bytes()].concat()
}

/// Returns the first part of the keys of all archived versions of a document.
pub(crate) fn archived_prefix(name: &str) -> Vec<u8> {
    [ARCHIVED_PREFIX, name.as_bytes(), &[0]].concat()
}

/// Returns the key of an archived version.
pub(crate) fn archived_key(name: &str, version: u64) -> Vec<u8> {
    [&archived_prefix(name)[..], &version.to_be_bytes()].concat()
}

fn kind(name: &str) -> &str {
    name.split_once('.').map_or(name, |(kind, _)| kind)
}

/// The current documents, by name.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Documents(BTreeMap<String, Document>);

impl Documents {
    /// Sets a document. The outcome is a `Result<StoredVersion, ChangeRejected>`.
    pub(super) fn apply(&mut self, at: WallMs, new: NewDocument) -> Applied {
        let name = new.name.clone();
        let before = self.version(&name);
        let outcome = self.set(at, new);
        let mut changed = Vec::new();
        let mut archived = Vec::new();
        if let Some(document) = self.0.get(&name).filter(|now| now.version != before) {
            changed = vec![VERSIONS_KEY.to_vec(), key(&name)];
            archived = vec![(archived_key(&name, document.version), codec::encode(document))];
        }
        Applied { outcome: codec::encode(&outcome), changed, archived, ..Applied::default() }
    }

    fn version(&self, name: &str) -> u64 {
        self.0.get(name).map_or(0, |document| document.version)
    }

    fn set(&mut self, at: WallMs, new: NewDocument) -> Result<StoredVersion, ChangeRejected> {
        let version = self.version(&new.name);
        // A caller who got no response retries the request. It must not make a second version.
        if let Some(old) = self.0.get(&new.name)
            && (&old.by, &old.why, &old.body) == (&new.by, &new.why, &new.body)
            && new.expected.is_none_or(|expected| expected == version - 1)
        {
            return Ok(StoredVersion { version, at: old.at, stamp: old.stamp });
        }
        if new.expected.is_some_and(|expected| expected != version) {
            return Err(ChangeRejected::Stale { version });
        }
        new.check_size()?;
        let earliest = self.0.get(&new.name).map_or(at, |old| old.stamp.plus_ms(1));
        let (at, stamp) = new.at.unwrap_or((at, at.max(earliest)));
        let NewDocument { name, most, by, why, body, .. } = new;
        let of_kind = || self.0.keys().filter(|known| kind(known) == kind(&name)).count();
        if version == 0 && of_kind() >= usize::from(most) {
            return Err(ChangeRejected::TooManyDocuments { most });
        }
        let document = Document { version: version + 1, at, stamp, by, why, body };
        let others = self.0.iter().filter(|(known, _)| **known != name);
        let bytes: usize = others.map(|(name, document)| name.len() + document.bytes()).sum();
        if bytes + name.len() + document.bytes() > TOTAL_BYTES_MAX {
            return Err(ChangeRejected::DocumentsTooLarge);
        }
        self.0.insert(name, document);
        Ok(StoredVersion { version: version + 1, at, stamp })
    }

    /// Returns the keys of all values, in order.
    pub(super) fn keys(&self) -> impl Iterator<Item = Vec<u8>> {
        let versions = (!self.0.is_empty()).then(|| VERSIONS_KEY.to_vec());
        versions.into_iter().chain(self.0.keys().map(|name| key(name)))
    }

    pub(super) fn read(&self, key: &[u8]) -> Option<Vec<u8>> {
        if key == VERSIONS_KEY && !self.0.is_empty() {
            let version = |(name, document): (&String, &Document)| (name.clone(), document.version);
            return Some(codec::encode(&self.0.iter().map(version).collect::<DocumentVersions>()));
        }
        let name = std::str::from_utf8(key.strip_prefix(DOCUMENT_PREFIX)?).ok()?;
        self.0.get(name).map(codec::encode)
    }

    pub(super) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), CodecError> {
        if key == VERSIONS_KEY {
            return Ok(()); // it follows from the documents
        }
        let name =
            key.strip_prefix(DOCUMENT_PREFIX).and_then(|name| std::str::from_utf8(name).ok());
        let unknown = || CodecError::Malformed("group 0 has no value with this key".to_owned());
        let name = name.ok_or_else(unknown)?;
        self.0.insert(name.to_owned(), codec::decode(value)?);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BY: &str = "ann";

    fn new(name: &str, expected: Option<u64>, body: &str) -> NewDocument {
        let [by, why] = [BY, "because"].map(str::to_owned);
        NewDocument {
            name: name.to_owned(),
            expected,
            most: 2,
            by,
            why,
            body: body.into(),
            at: None,
        }
    }

    fn set(documents: &mut Documents, at: u64, new: NewDocument) -> Result<u64, ChangeRejected> {
        let applied = documents.apply(WallMs(at), new);
        let outcome: Result<StoredVersion, ChangeRejected> =
            codec::decode(&applied.outcome).unwrap();
        assert!(outcome.is_ok() || applied.changed.is_empty() && applied.archived.is_empty());
        outcome.map(|stored| stored.version)
    }

    #[test]
    fn of_two_who_set_a_document_the_slower_changes_nothing() {
        let mut documents = Documents::default();
        assert_eq!(set(&mut documents, 1, new("policy", Some(0), "near")), Ok(1));
        for expected in [0, 2, u64::MAX] {
            let slower = set(&mut documents, 2, new("policy", Some(expected), "far"));
            assert_eq!(slower, Err(ChangeRejected::Stale { version: 1 }), "{expected}");
        }
        assert_eq!(documents.0["policy"].body, b"near");
        assert_eq!(set(&mut documents, 3, new("policy", Some(1), "far")), Ok(2));
    }

    #[test]
    fn each_version_is_archived_once_by_the_entry_that_sets_it() {
        let mut documents = Documents::default();
        let first = documents.apply(WallMs(5), new("policy", Some(0), "near"));
        assert_eq!(first.changed, [VERSIONS_KEY.to_vec(), key("policy")]);
        let document = &documents.0["policy"];
        assert_eq!((document.version, document.at, &*document.by), (1, WallMs(5), BY));
        assert_eq!(first.archived, [(archived_key("policy", 1), codec::encode(document))]);
        // The response was lost, and the caller sends the request again.
        let again = documents.apply(WallMs(6), new("policy", Some(0), "near"));
        assert_eq!(again.outcome, first.outcome);
        assert!(again.changed.is_empty() && again.archived.is_empty());
        // The same content on top of itself is a version of its own.
        assert_eq!(set(&mut documents, 7, new("policy", Some(1), "near")), Ok(2));
    }

    #[test]
    fn a_switch_is_set_whatever_its_version_is() {
        let mut documents = Documents::default();
        let bodies = ["true", "true", "false", "true"];
        let versions = bodies.map(|body| set(&mut documents, 1, new("off.surge", None, body)));
        assert_eq!(versions, [Ok(1), Ok(1), Ok(2), Ok(3)]);
    }

    #[test]
    fn sizes_and_numbers_have_bounds() {
        let mut documents = Documents::default();
        let body = |len: usize| "x".repeat(len);
        let large = new("policy", Some(0), &body(DOCUMENT_BYTES_MAX));
        assert_eq!(set(&mut documents, 1, large), Err(ChangeRejected::DocumentTooLarge));
        assert_eq!(set(&mut documents, 1, new("off.a", None, "")), Ok(1));
        assert_eq!(set(&mut documents, 1, new("off.b", None, "")), Ok(1));
        let third = set(&mut documents, 1, new("off.c", None, ""));
        assert_eq!(third, Err(ChangeRejected::TooManyDocuments { most: 2 }));
        assert_eq!(set(&mut documents, 1, new("off.b", None, "again")), Ok(2));
        assert_eq!(set(&mut documents, 1, new("policy", Some(0), "")), Ok(1));

        let fits = body(DOCUMENT_BYTES_MAX - 100);
        let mut full = (0..).map(|n| set(&mut documents, 1, new(&format!("{n}"), Some(0), &fits)));
        let first_refused = full.position(|set| set == Err(ChangeRejected::DocumentsTooLarge));
        assert_eq!(first_refused, Some(64), "4 MiB have 64 documents of nearly 64 KiB");
        // A smaller version fits, because it replaces the old one.
        assert_eq!(set(&mut documents, 1, new("7", Some(1), "small")), Ok(2));
    }
}
