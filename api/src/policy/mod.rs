//! The policy: the settings of dispatch.

pub(crate) mod flag;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

/// The policy and its version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Policy {
    /// How often the policy was set. 0 if never: then each node uses the policy it was started
    /// with.
    pub version: u64,
    /// The values by name, as `docs/reference/policy.md` explains them.
    #[schema(value_type = Object)]
    pub policy: Map<String, Value>,
}

/// The policy of bookings at a place, now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyAt {
    /// The city that serves the place.
    pub city_id: u16,
    /// All settings, by name.
    pub settings: Vec<PolicySetting>,
}

/// A setting of the policy of some bookings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicySetting {
    /// The name. A part of a setting has a dot, as in `tariff.per_distance_minor`.
    pub name: String,
    /// The value.
    pub value: Value,
    /// The number of the rule that set the value, from 1. `null` if no rule did.
    #[schema(minimum = 1)]
    pub rule: Option<u16>,
}

/// A change of some values of the policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PolicyChange {
    /// The version that this change is based on. The change is refused if the policy has another
    /// version.
    pub version: u64,
    /// The new values by name. Values that are not named stay.
    #[schema(value_type = Object)]
    pub set: Map<String, Value>,
}
