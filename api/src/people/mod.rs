//! Riders, drivers, vehicles and ratings.

pub(crate) mod party;
pub(crate) mod rating;
