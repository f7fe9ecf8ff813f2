//! Positions of cars, and what the owners of cells send each other.

pub mod cell;
pub mod pings;
