//! The question whether a rider is safe.

use crate::text;
use proto::ids::IncidentId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The answer of a rider whom the app has asked whether they are safe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SafetyAnswer {
    /// False if the rider needs help.
    pub safe: bool,
}

/// What follows from the answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SafetyOutcome {
    /// The emergency that has begun. The app sends positions to it, from the entry number 1 on.
    /// Missing if the rider is safe.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub incident_id: Option<IncidentId>,
}
