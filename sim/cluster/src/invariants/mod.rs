//! What must be true of a run, besides the laws of [`sim_harness::checker`] about its history. Laws
//! check what clients observed. Laws about replicas check the status that nodes report.

pub mod able;
pub mod converged;
pub mod covered;
pub mod equal;
pub mod live_map;
pub mod located;
pub mod recovered;
pub mod regions;
pub mod responses;
pub mod served;
pub mod takeover;

use serde::{Deserialize, Serialize};
use std::fmt;

/// A broken law, with the evidence.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Broken {
    /// The name of the law.
    pub law: String,
    /// What was observed.
    pub what: String,
}

impl Broken {
    /// Creates the report of a broken law.
    pub fn new(law: &str, what: impl Into<String>) -> Self {
        Self { law: law.to_owned(), what: what.into() }
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.law, self.what)
    }
}
