//! Riders and drivers as clients of the HTTP API, and the context that they share.

pub mod addresses;
pub(super) mod arrivals;
pub(super) mod client;
pub mod constant_load;
pub mod context;
pub mod counters;
pub(super) mod driver;
pub(super) mod honest_rides;
pub mod network;
pub(super) mod past_trips;
pub mod payments;
pub mod population;
pub mod readback;
pub(super) mod region;
pub(super) mod register;
pub(super) mod rider;
pub(super) mod stall_probe;
pub mod workload;
