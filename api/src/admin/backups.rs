//! Backups of a whole cluster, as `hansom backup create` reads them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of a cluster at one moment. The nodes keep it until nobody has read it for ten
/// minutes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupBegun {
    /// The name of the cluster among its nodes. It follows from `--cluster` and `--region`.
    pub cluster: String,
    /// Tells clusters with the same name apart.
    #[schema(pattern = "^[0-9a-f]{16}$")]
    pub cluster_id: String,
    /// The id of the cluster from which this one was restored or recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// Everything that was acknowledged before this time is in the backup (Unix time in
    /// milliseconds).
    pub at_ms: u64,
    /// The fingerprint of the storage key that encrypts the objects. Missing if they are in clear.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_key: Option<u32>,
    /// The first objects. Each may name further ones.
    pub objects: Vec<BackupLink>,
}

/// Names an object of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupLink {
    /// A relative path. Objects with equal names are equal, so one that is stored need not be read
    /// again.
    pub name: String,
    /// Send it to read the object.
    pub handle: String,
}

/// An object of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupObject {
    /// Its bytes in base64, at most 1 MB.
    pub content: String,
    /// Further objects of the backup.
    pub objects: Vec<BackupLink>,
}

/// A backup whose objects are all stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupStored {
    /// The `at_ms` with which it began.
    pub at_ms: u64,
}
