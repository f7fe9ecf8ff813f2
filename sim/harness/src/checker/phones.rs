//! The invariants of the copies of trips on drivers' phones.
//!
//! 1. **Current.** No trip has fewer steps than a copy, or is under way although a copy says that
//!    it is over. A copy is evidence of what the cluster had acknowledged.
//! 2. **Sealed.** No copy shows the name of the rider.
//!
//! After the loss of a region, two more hold ([`super::lost_region`]):
//!
//! 3. **Restored.** The next region has the trips that were under way on phones.
//! 4. **Over.** It has none that were over there.

use super::Violation;
use crate::history::{AtEnd, Observation, Operation, PhoneObservation, Read};
use serde::Serialize;

/// An invariant of the copies on phones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PhoneInvariant {
    /// No trip is behind its copy.
    Current,
    /// No copy is readable.
    Sealed,
    /// The next region has the trips that were under way.
    Restored,
    /// The next region has no trip that was over.
    Over,
}

impl PhoneInvariant {
    /// The name in reports.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Current => "behind the phone",
            Self::Sealed => "readable on the phone",
            Self::Restored => "not restored",
            Self::Over => "came back",
        }
    }

    pub fn violation(self, what: String) -> Violation {
        Violation::Phone { rule: self, what }
    }
}

/// Checks the first two invariants. Missing trips are violations of other invariants.
pub(super) fn no_trip_is_behind_its_copy(
    observations: &[Observation],
    at_end: &AtEnd,
    found: &mut Vec<Violation>,
) {
    for Observation { operation, .. } in observations {
        let Operation::Phone(PhoneObservation::Stored { trip, step, over, readable, .. }) =
            operation
        else {
            continue;
        };
        if *readable {
            let operation = format!("a copy of trip {trip} has the rider's name in plain text");
            found.push(PhoneInvariant::Sealed.violation(operation));
        }
        let Some(record) = at_end.trips.get(trip).and_then(Read::is) else { continue };
        let steps = record.path.len() as u64;
        if steps < u64::from(*step) || *over && !record.status.is_over() {
            let copy = if *over { "is over" } else { "is under way" };
            let operation = format!(
                "trip {trip} {copy} after {step} steps on a phone, but is {:?} after {steps}",
                record.status
            );
            found.push(PhoneInvariant::Current.violation(operation));
        }
    }
}
