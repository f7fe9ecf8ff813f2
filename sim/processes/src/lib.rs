//! Runs the city of [`sim_harness`] against real node processes.
//!
//! * [`demo`], [`chaos`], [`mod@bench`]: the three commands, from flags to exit status.
//! * [`nodes`]: the processes, their flags and their partitions.
//! * `events`: a consumer of the cluster's events.
//! * [`report`]: figures, tables and progress.

pub mod bench;
pub mod chaos;
pub mod demo;
mod events;
pub mod machine;
pub mod nodes;
pub mod report;
mod scheduler_delay;
mod stall_probe;
pub mod stats;
mod svg;

#[cfg(test)]
mod tests;
