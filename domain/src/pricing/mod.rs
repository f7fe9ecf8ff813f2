//! What a ride costs. Three pure functions make its bill:
//!
//! 1. [`measure::measure`] finds its distance and time, from the trails in its [`meter`]s.
//! 2. [`fare::bill`] prices them, with the tariff and the [`surge`] of its quote.
//! 3. [`collect::decide`] says whether the bill is charged at once, after notice, or by the office.
//!
//! Only the last one deals with fraud, and it never changes a price.

pub mod collect;
pub mod fare;
pub mod limit;
pub mod measure;
pub mod meter;
pub mod repricing;
pub(crate) mod rounding;
pub(crate) mod sphere;
pub mod sponsor;
pub mod surge;
pub mod unseen;
pub mod unserved;
