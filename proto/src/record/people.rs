//! What is known about riders, drivers and vehicles, and the search for them.

pub mod notes;
pub mod party;
pub mod passengers;
pub mod search;
pub mod vehicle;
