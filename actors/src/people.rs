//! Ratings, automatic bans, the search for people, and their copies from other regions.

mod copies;
pub(crate) mod penalties;
pub(crate) mod ratings;
pub(crate) mod search;
