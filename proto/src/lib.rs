//! Shared types of all crates: ids, units, error codes, records, the codec and the peer envelope.
//! This crate depends on no other crate of the workspace and reads no clock.
//!
//! * [`ids`]: 128-bit and 64-bit ids. Each carries the hash slot that owns it, so any node routes
//!   from the id alone.
//! * [`slot`]: the frozen hash, the hash slots, and the partitions (Raft groups) that hold them.
//! * [`tenant`]: which slots belong to which of the firms that share a cluster.
//! * [`units`]: times, distances, coordinates; integers only. [`digits`]: digits of other scripts.
//!   [`mod@plus_code`]: places as short texts.
//! * [`time`]: the order and the time of day of log entries.
//! * [`code`]: the reasons for refusing a request, each with a stable number.
//! * [`limiter`] and [`quota`]: rate limits, and fair shares of a limited resource.
//! * [`backoff`]: the delays between retries.
//! * [`random`]: the source of ids and secrets.
//! * [`cipher`]: the encryption of stored values.
//! * [`codec`]: the only place where values are converted to bytes.
//! * [`record`]: stored data, and the data that nodes send each other.
//! * [`edge`]: the binary protocol of edge gateways, frame by frame.
//! * [`consumer`]: how a consumer takes each event once and in order.
//! * [`envelope`]: the frame that carries a request between nodes.
//! * [`record::positions::pings`]: positions as bytes of a fixed size.
//! * [`machine`]: the contract between the ledger, which stores bytes, and the state machine that
//!   interprets them.
//! * [`archive`]: the contract between the ledger and the database for old records.
//! * [`rpc`]: the requests between nodes, and their responses.
//! * `schema`, with the feature of that name: the OpenAPI schemas of ids and codes.

pub mod archive;
pub mod backoff;
pub mod cipher;
pub mod code;
pub mod codec;
pub mod consumer;
pub mod digits;
pub mod edge;
pub mod envelope;
pub mod ids;
pub mod limiter;
pub mod machine;
pub mod plus_code;
pub mod quota;
pub mod random;
pub mod record;
pub mod rpc;
#[cfg(feature = "schema")]
pub mod schema;
pub mod slot;
pub mod tenant;
pub mod time;
pub mod units;

pub use code::Code;
pub use ids::{
    BookingId, DriverId, EventId, IncidentId, NodeId, OfferId, PaymentId, RegionId, RiderId,
    TripId, ZoneId,
};
pub use slot::{GroupId, Slot};
pub use tenant::{Scope, Tenancy, Tenant};
pub use units::{MonoMs, Point, WallMs};
