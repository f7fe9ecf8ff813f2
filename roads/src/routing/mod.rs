//! Driving times between places, by a customizable contraction hierarchy.

pub(crate) mod hierarchy;
pub(crate) mod index;
pub(crate) mod oracle;
pub(crate) mod perfect;
pub(crate) mod query;
pub(crate) mod route;
