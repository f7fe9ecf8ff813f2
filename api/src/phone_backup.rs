//! Copies of trips on drivers' phones. The rules for phones: `docs/guides/apps/phone-backup.md`.

use super::text;
use proto::ids::DriverId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// What a driver's phone has stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewBackup {
    /// Name and version of the app, for statistics.
    #[schema(max_length = 64, example = "acme-android/4.2.0")]
    pub app: String,
    /// The keys of trips under way, at most 16. Finished trips (`+over`) are left out.
    #[schema(example = json!(["trp_20009QQ06A3N5T9V3K1ZB0QX7M@1.3"]))]
    pub keys: Vec<String>,
    /// All values of the trips that the last response asked for in `get`, by trip and key. The
    /// object of a trip is empty if the phone has none.
    #[serde(default)]
    pub values: BTreeMap<String, BTreeMap<String, String>>,
}

/// What the phone must do, in this order. A response with three empty fields ends the exchange.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupOrders {
    /// Store these values under their keys, and sync them to the disk.
    pub set: BTreeMap<String, String>,
    /// Then delete these keys.
    pub delete: Vec<String>,
    /// Then send all values of these trips at once, those of finished trips included.
    pub get: Vec<String>,
}

impl BackupOrders {
    /// Returns true if the phone has nothing to do.
    pub fn is_done(&self) -> bool {
        self.set.is_empty() && self.delete.is_empty() && self.get.is_empty()
    }
}

/// What the last exchange with a phone said.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PhoneBackup {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// Name and version of the app. `null` if this region has seen no exchange since the partition
    /// got its leader.
    pub app: Option<String>,
    /// The keys of trips under way.
    pub keys: Vec<String>,
    /// When the exchange happened, in milliseconds since 1970.
    pub at_ms: Option<u64>,
}
