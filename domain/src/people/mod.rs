//! The details of riders and drivers, their ratings, automatic bans, and the search for people.

pub mod avoided;
pub mod erasure;
pub mod passengers;
pub mod profile;
pub mod rating;
pub mod search;
pub mod strikes;
