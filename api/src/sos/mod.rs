//! Emergencies and safety checks.

pub(crate) mod incident;
pub(crate) mod safety;
