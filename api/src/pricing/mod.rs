//! Quotes, fees and surge.

pub(crate) mod fee;
pub(crate) mod quote;
pub(crate) mod sponsor;
pub(crate) mod surge;
