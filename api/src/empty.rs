//! The body of requests without parameters.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An empty object.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Empty {}
