//! Simulated riders and drivers, and checks of what a cluster did to them.
//!
//! These clients reach a cluster only through its HTTP API, with the client that we ship. So the
//! same city runs against real processes (`sim/processes`) and in the deterministic simulation
//! (`sim/cluster`).
//!
//! * [`city`]: demand, fleet and driving times as values, from a seed or from files.
//! * [`clients`]: riders and drivers that send each request to a random node.
//! * [`history`]: what the clients observed. [`checker`]: checks the invariants, as a pure function
//!   of the history and of the records at the end.
//! * [`policy`]: the default dispatch policy, scaled to the speed of a city.
//! * [`payments`]: an emulator of the payment provider.
//! * [`sos`]: callers and agents in emergencies, and an emulator of a dispatch centre.

pub mod checker;
pub mod city;
pub mod clients;
pub mod history;
pub mod http_server;
pub mod money;
pub mod node_metrics;
pub mod payments;
pub mod policy;
pub mod random;
pub mod rounding;
pub mod sos;
