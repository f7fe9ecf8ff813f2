//! The event log, and how far other systems have received it.

pub mod event;
pub mod sink;
