//! Node processes: start, kill, flags, metrics and partitions.

pub(crate) mod flags;
pub(crate) mod injector;
pub mod partitions;
pub(crate) mod ports;
pub mod process;
pub mod takeover;
