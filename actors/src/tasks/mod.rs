//! Periodic work that belongs to no actor.

pub(crate) mod recovery;
pub(crate) mod surge;
pub(crate) mod travel_times;
