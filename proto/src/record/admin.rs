//! What operators see: lists of records, the jobs of the desk, the live map, and cluster health.

pub mod desk;
pub mod health;
pub mod list;
pub mod map;
