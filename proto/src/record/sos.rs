//! Emergencies, and the signs that a rider may need help.

pub mod incident;
pub mod safety;
