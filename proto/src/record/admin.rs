//! What operators see: lists of records, and the live map.

pub mod list;
pub mod map;
