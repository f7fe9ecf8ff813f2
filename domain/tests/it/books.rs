//! The books after corrections, in one region and in two.

mod corrections;
mod firm;
mod model;
mod regions;
mod sponsors;
