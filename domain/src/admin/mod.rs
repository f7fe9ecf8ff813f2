//! What operators see: lists of records, the jobs of the desk, and the live map.

pub mod desk;
pub mod listing;
pub mod map;
