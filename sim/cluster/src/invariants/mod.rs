//! What must be true of a run, besides the invariants of [`sim_harness::checker`] about its
//! history. Invariants check what clients observed. Invariants about replicas check the status that
//! nodes report.

pub mod able;
pub mod books;
pub mod converged;
pub mod covered;
pub mod daybook;
pub mod equal;
pub mod live_map;
pub mod located;
pub mod monotonic;
pub mod no_panic;
pub mod progress;
pub mod recovered;
pub mod regions;
pub mod responses;
pub mod restored;
pub mod served;
pub mod takeover;

use serde::{Deserialize, Serialize};
use std::fmt;

/// A violation, with the evidence.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Violation {
    pub invariant: String,
    /// What was observed.
    pub what: String,
}

impl Violation {
    pub fn new(invariant: &str, what: impl Into<String>) -> Self {
        Self { invariant: invariant.to_owned(), what: what.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.what)
    }
}
