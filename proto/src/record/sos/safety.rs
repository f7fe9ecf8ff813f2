//! Signs that a rider may need help.

use serde::{Deserialize, Serialize};

/// What may be wrong with a ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sign {
    /// The driver has arrived, but is not at the pickup.
    NotStarted,
    /// The car drives away from the destination.
    Detour,
    /// The ride takes much longer than expected.
    Late,
    /// The car stands still on the way.
    Stopped,
}
