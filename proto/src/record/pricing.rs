//! Tariffs, quotes, bills and surge tables.

pub mod fare;
pub mod sponsor;
pub mod surge;
