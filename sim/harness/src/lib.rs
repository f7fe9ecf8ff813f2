//! Simulated riders and drivers that use a real cluster, and checks of what the cluster did.
//!
//! This crate depends on `proto` for ids and units, on `roads` for streets, and on no other crate
//! of this repository. It reaches a cluster only by HTTP and WebSocket. Entry points: [`demo`],
//! [`chaos`] and [`mod@bench`].
//!
//! * [`demo`], [`chaos`], [`mod@bench`]: the three commands, from flags to exit status.
//! * [`nodes`]: real node processes, their flags, counters and partitions.
//! * [`clients`]: riders and drivers that send each request to a random node.
//! * [`city`]: demand, fleet and driving times as values, from a seed or from files.
//! * [`history`]: what the clients observed. [`checker`]: checks the guarantees, as a pure function
//!   of the history and of the records at the end.
//! * `events`: a consumer of events. [`history::events`]: what it has received.
//! * [`payments`]: an emulator of the payment provider. [`payments::records`]: what it and the
//!   cluster have at the end.
//! * [`sos`]: callers and agents in emergencies. [`sos::centre`]: a simulated dispatch centre.
//!   [`sos::records`]: what it and the nodes have at the end.
//! * [`report`]: figures, tables and progress.

pub mod bench;
pub mod chaos;
pub mod checker;
pub mod city;
pub mod clients;
pub mod demo;
mod events;
pub mod history;
mod http_server;
pub mod money;
pub mod nodes;
pub mod payments;
pub mod random;
pub mod report;
mod rounding;
mod scheduler_delay;
pub mod sos;
pub mod stats;
mod svg;
