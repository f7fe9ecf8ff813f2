//! What a ride costs: its distance by the [`meter`], its [`fare`], and [`surge`].

pub mod fare;
pub mod meter;
pub mod surge;
