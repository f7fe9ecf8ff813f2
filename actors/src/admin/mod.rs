//! What operators see: lists of records, and the live map.

pub mod listing;
pub mod map;
