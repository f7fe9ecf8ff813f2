//! The JSON objects of the HTTP API, for nodes and their clients.
//!
//! Each object has one type. Nodes, the Rust client and the commands of `hansom` use it, and
//! `/v1/openapi.json` is generated from it. The comments of its fields are the descriptions there.
//!
//! * Types that only requests have refuse unknown fields. Positions are an exception, because
//!   phones add fields of their own.
//! * Types that responses have ignore unknown fields. So a client can read the responses of a newer
//!   node.
//! * Give a field that is added later `#[serde(default)]`, so that a client can read the responses
//!   of an older node.
//! * In a request, text that a person types has a type from [`input`], and is never a `String`.
//! * A missing `Option` and `null` mean the same.

// The comments are the descriptions in the OpenAPI document.
#![warn(missing_docs)]

mod admin;
#[cfg(feature = "client")]
pub mod client;
mod delivery;
mod empty;
mod events;
pub mod input;
mod map;
mod matching;
mod millis;
mod notifications;
mod payments;
mod people;
mod phone_backup;
mod place;
mod policy;
mod positions;
mod pricing;
mod problem;
mod regions;
mod rides;
mod route;
mod schema;
mod sos;
pub mod sse;
pub mod text;

pub use admin::archive::*;
pub use admin::backups::*;
pub use admin::cluster::*;
pub use admin::desk::*;
pub use admin::imports::*;
pub use admin::list::*;
pub use admin::live::*;
pub use delivery::*;
pub use empty::*;
pub use events::*;
pub use map::*;
pub use matching::explain::*;
pub use matching::travel_times::*;
pub use matching::zone::*;
pub use millis::rfc3339;
pub use notifications::*;
pub use payments::link::*;
pub use payments::reports::*;
pub use payments::totals::*;
pub use payments::wallet::*;
pub use payments::*;
pub use people::logins::*;
pub use people::party::*;
pub use people::rating::*;
pub use people::vehicles::*;
pub use phone_backup::*;
pub use place::*;
pub use policy::flag::*;
pub use policy::*;
pub use positions::*;
pub use pricing::fee::*;
pub use pricing::quote::*;
pub use pricing::sponsor::*;
pub use pricing::surge::*;
pub use problem::*;
pub use regions::*;
pub use rides::booking::*;
pub use rides::itinerary::*;
pub use rides::launch::*;
pub use rides::offer::*;
pub use rides::stream::*;
pub use rides::tracking::*;
pub use rides::trail::*;
pub use rides::trip::*;
pub use route::*;
pub use sos::incident::*;
pub use sos::safety::*;
pub use text::url_path::UrlPath;
