//! Riders and drivers as clients of the HTTP API, and the context that they share.

pub mod addresses;
pub mod arrivals;
pub mod client;
pub mod constant_load;
pub mod context;
pub mod counters;
pub(super) mod driver;
pub mod honest_rides;
pub mod network;
pub mod past_trips;
pub mod payments;
pub mod population;
pub mod readback;
pub mod region;
pub mod register;
pub(super) mod rider;
pub mod workload;
