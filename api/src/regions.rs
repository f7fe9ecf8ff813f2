//! Regions: clusters that can take over each other's cities.

use crate::schema::api_enum;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Where a region is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RegionPlace {
    /// Addresses of its nodes for the other regions: `https://host:port`, or `host:port` without
    /// TLS.
    #[schema(example = json!(["10.1.0.11:8001", "10.1.0.12:8001"]))]
    pub nodes: Vec<String>,
    /// URLs for phones. Empty if phones use `nodes`.
    #[serde(default)]
    #[schema(example = json!(["https://one.example.com"]))]
    pub phones: Vec<String>,
    /// The other regions that may store the people who were registered in this one. If it is left
    /// out, all may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = json!([2]))]
    pub copies_to: Option<Vec<u16>>,
}

/// The regions file: all regions, and who serves which city. Equal in all regions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RegionsFile {
    /// The regions by their number.
    pub regions: BTreeMap<u16, RegionPlace>,
    /// The regions of each city, best first. The first one serves the city until an operator
    /// changes that. Every region serves a city that is not listed.
    #[serde(default)]
    pub cities: BTreeMap<u16, Vec<u16>>,
}

/// Who serves a city now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct ServedCity {
    /// Orders the moves of the city: the greater number is the newer decision. 0 if no operator has
    /// moved it. It is also the time of the move in milliseconds since 1970, unless `taken_at_ms`
    /// has another one.
    pub epoch: u64,
    /// The region that serves the city.
    pub region: u16,
}

/// The result of the last drill: the restoration of all trips, tried in another region.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Drill {
    /// When it began, in milliseconds since 1970.
    pub began_at_ms: u64,
    /// False while it runs.
    pub done: bool,
    /// The trips under way whose driver's phone was queried.
    pub trips: u32,
    /// Those whose copy on the phone was current and readable.
    pub stored: u32,
    /// Those that the other region could restore.
    pub restored: u32,
    /// How long the other region needed for them, in milliseconds.
    #[serde(default)]
    pub took_ms: u32,
    /// After a drill with `load`: the estimated time from the loss of this region until the other
    /// one has all these trips, in milliseconds. It assumes that an operator moves the cities
    /// within ten seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover_ms: Option<u32>,
}

/// The regions as this cluster knows them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Regions {
    /// The region that responds.
    pub this: u16,
    /// All regions by their number. Empty if no regions file is set.
    pub regions: BTreeMap<u16, RegionPlace>,
    /// The regions of each city, best first.
    pub cities: BTreeMap<u16, Vec<u16>>,
    /// Who serves each of these cities now.
    pub serving: BTreeMap<u16, ServedCity>,
    /// The fences, by city and region: the epoch of the last move that the region missed. That
    /// region does not decide alone about its rides from before the epoch. Left out if it is empty.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fences: BTreeMap<u16, BTreeMap<u16, u64>>,
    /// The times of moves whose epoch is not their time, by that epoch. This happens after a move
    /// by a region whose clock was ahead. Left out if it is empty.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub taken_at_ms: BTreeMap<u64, u64>,
    /// The last drill of this region. `null` if there was none.
    pub drill: Option<Drill>,
    /// The other regions of a city that were down when this region took it. Left out in all other
    /// responses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent: Vec<u16>,
    /// The state of other regions, after a takeover or with `probe=true`. Left out otherwise.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub health: BTreeMap<u16, RegionHealth>,
    /// What riders have in their wallets in the city's other regions, when this region took it.
    /// That money pays for no ride here. Left out in all other responses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub wallets: Vec<RegionWallets>,
}

api_enum! {
    /// The result of probing another region.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum RegionHealth {
        /// All of its partitions respond. Without seal keys, it is enough that one node responds.
        Up,
        /// It does not respond, or has a partition without a majority.
        Down,
        /// It refuses the probe, because the regions differ in their seal keys, files or clocks.
        Misconfigured,
        /// It is up, but none of its URLs for phones responds to this region.
        Unreachable,
        /// A state that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// The sum of all wallets of one currency in a region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RegionWallets {
    /// The region that has the money.
    pub region: u16,
    /// The currency (ISO 4217).
    pub currency: String,
    /// Balances less debts, in minor units.
    pub balance_minor: i64,
}
