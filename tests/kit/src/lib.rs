//! The client side of tests that talk to nodes. `node/tests/it` runs nodes in the test's process,
//! and `tests/processes` runs them as programs. Both use this kit, which knows only their
//! addresses.
//!
//! A function panics if it does not get what it expects. Each response is compared with the API's
//! OpenAPI document.

mod client;
pub mod document;
mod examples;
mod keys;
mod phone;
mod ports;
mod request;
mod ride;
mod wait;

pub use client::Client;
pub use examples::{
    LatLng, SQUARE, UnknownIds, booking_body, column, merged, north_of, place, text, unknown,
};
pub use keys::Keys;
pub use phone::Phone;
pub use ports::free_address;
pub use request::{Request, Response};
pub use ride::Ride;
pub use wait::{
    POLL_INTERVAL, WAIT_TIMEOUT, eventually, note_seen, now_ms, read_stream_until, until, within,
};
