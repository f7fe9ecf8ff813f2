//! Queue zones, learned travel times, and explanations of the search for a driver.

pub mod explain;
pub mod queue;
pub mod travel_times;
