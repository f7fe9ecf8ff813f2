//! Riders and drivers as clients of the HTTP API, and the context that they share.

pub mod addresses;
pub(super) mod arrivals;
pub(super) mod client;
pub mod constant_load;
pub(super) mod context;
pub mod counters;
pub(super) mod driver;
pub(super) mod past_trips;
pub(super) mod payments;
pub mod readback;
pub(super) mod region;
pub(super) mod register;
pub(super) mod rider;
pub mod workload;
