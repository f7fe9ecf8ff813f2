//! Connections to PostgreSQL, for the sink of events and for the archive database.

mod address;
mod error;
mod pool;
mod tls;

pub use address::Server;
pub(crate) use error::PostgresError;
pub(crate) use pool::{Pool, Session};
