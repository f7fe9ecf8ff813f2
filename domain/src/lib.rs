//! The rules of dispatch, prices and payments, as pure state machines.
//!
//! Everything here is a plain value without clock, socket, randomness or logging. The modules are
//! arranged by feature:
//!
//! * [`machine`]: the replicated state machine of a partition, with its idempotency table and its
//!   invariants.
//! * [`rides`]: the state machines of rider, booking, driver and trip, which contain all business
//!   guards and together form a saga. Also what moves to the archive.
//! * [`matching`]: the search of one booking for its driver, which booking gets a contended driver,
//!   the change to a better driver before the pickup, and the order of drivers in a queue zone,
//!   such as an airport.
//! * [`positions`]: the positions of cars, and the bookings that wait near them. [`geo`]: distances
//!   and estimated driving times.
//! * [`pricing`]: the distance of a trip, its fare, surge and hotspots.
//! * [`payments`]: payments by card, refunds, accounts, earnings and sums by day.
//! * [`people`]: changes of the details of riders and drivers, their ratings of each other,
//!   automatic bans, and the operators' search for people.
//! * [`sos`]: emergencies, a CRDT that any node accepts alone, and signs that a rider may need
//!   help.
//! * [`notifications`]: how riders and drivers are reached, and which notifications they get.
//!   [`events`]: how far other systems have received events.
//! * [`phone_backup`]: trips that phones store, and bring back after the loss of a region.
//!   [`regions`]: how the copies of a person in several regions are merged.
//! * [`admin`]: lists of records for operators, and what the live map shows.
//! * [`policy`]: the settings of all of these, where each city is, and which rides it serves.
//! * [`load_shedding`]: what an overloaded node delays or refuses.
//! * `replay`: the rules of earlier releases, with which their logs are applied.
//! * [`seeded_bugs`]: bugs that a test build has on purpose, to prove that the checkers find them.
//!
//! The **actors** are in the crate `actors`. They
//! receive a message, call a core, persist the result through the ledger, and only then act on it.

pub mod admin;
pub mod events;
pub mod geo;
pub mod load_shedding;
pub mod logins;
pub mod machine;
pub mod matching;
pub mod notifications;
pub mod payments;
pub mod people;
pub mod phone_backup;
pub mod policy;
pub mod positions;
pub mod pricing;
pub mod regions;
mod replay;
pub mod rides;
pub mod seeded_bugs;
pub mod sos;
pub mod versions;
