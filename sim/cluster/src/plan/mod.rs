//! The features and faults of a run, as values that follow from its seed.

pub mod fault;
pub mod feature;
pub mod options;
pub mod schedule;
pub mod seeded_bugs;
