//! Periodic work that belongs to no actor.

pub(crate) mod reconciler;
pub(crate) mod surge;
pub(crate) mod travel_times;
