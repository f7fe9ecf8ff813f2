//! The faults of a run, as values that follow from its seed.

pub mod fault;
pub mod schedule;
pub mod seeded_bugs;
pub mod variant;
