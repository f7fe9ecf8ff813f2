//! Finds candidates for a booking: the search at the owners of cells, and the actors of queue
//! zones.

pub mod eta;
pub(crate) mod queue;
pub(crate) mod search;
pub(crate) mod travel_times;
