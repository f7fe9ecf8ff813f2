//! Dispatch rules as pure cores, and the actors that run them.
//!
//! The crate has two halves. The **cores** are plain values without clock, socket, randomness or
//! logging:
//!
//! * [`machine`]: the replicated state. Its parts are the registers [`rider`], [`booking`],
//!   [`driver`] and [`trip`], which contain all business guards. [`idempotency`] is the idempotency
//!   table, and [`history`] selects what moves to the archive.
//! * [`dispatch`]: the search of one booking for its driver. [`claim`]: which booking gets a
//!   contended driver. [`reassign`]: whether a booking changes to a better driver before its
//!   pickup.
//! * [`queue`]: the order of the drivers that wait in a queue zone, such as an airport.
//! * [`cell`]: the positions of cars, and the bookings that wait near them. [`geo`]: distances and
//!   estimated driving times.
//! * [`meter`]: the distance of a trip. [`fare`]: its price. [`market`]: surge and hotspots.
//! * [`backup`]: trips that phones store, and bring back after the loss of a region.
//! * [`payment`]: payments by card and refunds. [`books`]: accounts. [`totals`]: sums by day.
//! * [`incident`]: emergencies, which any node accepts alone. [`safety`]: signs that a rider may
//!   need help.
//! * [`city`]: where each city is, and which rides it serves. [`profile`]: changes of the details
//!   of riders and drivers. [`rating`]: their ratings of each other. [`strikes`]: automatic bans.
//!   [`listing`]: lists of records for operators. [`person_matcher`]: their search for people.
//!   [`map`]: what the live map shows. [`sink`]: how far other systems have received events.
//! * [`contact`]: how riders and drivers are reached. [`notice`]: which notifications they get.
//! * [`policy`]: the settings of all of these. [`overload`]: what an overloaded node delays.
//!
//! The **shells** (module `runtime`, behind the feature of the same name) are ractor actors. They
//! receive a message, call a core, persist the result through the ledger, and only then act on it.

pub mod admin;
pub mod backup;
pub mod events;
pub mod geo;
pub mod load_shedding;
pub mod machine;
pub mod matching;
pub mod notifications;
pub mod payments;
pub mod people;
pub mod policy;
pub mod positions;
pub mod pricing;
pub mod rides;
#[cfg(feature = "runtime")]
pub mod runtime;
pub mod seeded_bugs;
pub mod sos;
