//! Why group 0 refuses a change of the cluster.

use proto::machine::Level;
use serde::{Deserialize, Serialize};

/// The largest document, in bytes, with its name, author and reason.
pub const DOCUMENT_BYTES_MAX: usize = 64 << 10;

/// Why group 0 refused a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ChangeRejected {
    /// The cluster is not bootstrapped yet.
    #[error("the cluster is not bootstrapped yet")]
    NotBootstrapped,
    /// The cluster lists as many nodes as it may.
    #[error("the cluster lists too many nodes; delete dead ones with `hansom node remove`")]
    TooManyNodes,
    /// The node is not in the cluster.
    #[error("no such node in the cluster")]
    Unknown,
    /// Too few nodes would be left to hold every replica.
    #[error("too few nodes would be left to hold every replica")]
    TooFew,
    /// The node's build is too old.
    #[error("the cluster runs at feature level {agreed}, which that node's build does not support")]
    TooOld {
        /// The feature level of the cluster.
        agreed: Level,
    },
    /// Some node's build does not support the level.
    #[error("not every node's build supports that feature level")]
    NotEverybody,
    /// Another request changed the value first.
    #[error("changed by another request, the current version is {version}")]
    Stale { version: u64 },
    /// More cells than may be split.
    #[error("too many split cells")]
    TooManySplits,
    /// The document is larger than [`DOCUMENT_BYTES_MAX`].
    #[error("the document takes more than {} bytes", DOCUMENT_BYTES_MAX)]
    DocumentTooLarge,
    /// All documents together would take more than 4 MiB.
    #[error("all documents together would take more than 4 MiB")]
    DocumentsTooLarge,
    /// There are as many documents of this kind as there may be.
    #[error("there are {most} documents of this kind, which is the limit")]
    TooManyDocuments {
        /// The limit.
        most: u16,
    },
}
