//! Queue zones, learned travel times, and explanations of the search for a driver.

pub(crate) mod explain;
pub(crate) mod travel_times;
pub(crate) mod zone;
