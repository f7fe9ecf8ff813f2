//! What a sink does, and how the cluster uses it.

pub mod kafka;
pub mod nats;
pub mod postgres;
pub mod webhook;

use api::Event;
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The name of the sink that sends receipts by mail. No sink in the table `sinks` can have it.
pub const MAIL: &str = "mail";

/// The topic of live positions. It is in no event log.
pub const DRIVER_LOCATION: &str = "driver.location";

/// The topics that only consumers get who name them. They are large, and two have positions of
/// people.
pub const OPT_IN_TOPICS: [&str; 3] = [DRIVER_LOCATION, "supply.snapshot", "trip.location_updated"];

/// Stores messages outside the cluster.
pub trait Sink: Send + Sync + 'static {
    /// Returns the most messages of one delivery.
    fn batch_max(&self) -> usize;
    /// Returns the longest pause after errors, in milliseconds.
    fn backoff_max_ms(&self) -> u64 {
        5_000
    }
    /// Returns the longest time of a delivery. After it, the messages are sent again.
    fn delivery_timeout(&self) -> Duration {
        Duration::from_secs(10)
    }
    /// Stores messages of one partition in their order. Returns once all are stored. After an
    /// error, some of them may be stored; they are sent again.
    fn deliver<'a>(&'a self, messages: &'a [Event]) -> BoxFuture<'a, Result<(), SinkError>>;
}

/// Why a sink has not stored messages.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SinkError {
    /// It cannot take messages now, or has not responded.
    #[error("{0}")]
    Failed(String),
    /// It refuses this message, with a status as in HTTP or SMTP.
    #[error("refused with status {0}")]
    Rejected(u16),
}

/// Returns the error of a sink that cannot take messages now.
pub fn failed(error: impl fmt::Display) -> SinkError {
    SinkError::Failed(error.to_string())
}

/// From where on a new sink gets events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Start {
    /// From its first start on.
    #[default]
    Now,
    /// From the oldest event that the cluster still has.
    Oldest,
}

/// A sink that gets events.
#[derive(Clone)]
pub struct ConfiguredSink {
    /// The name. The cursors are stored under it.
    pub name: String,
    /// The topics. Empty for all but those of [`OPT_IN_TOPICS`].
    pub topics: BTreeSet<String>,
    /// From where on it gets events.
    pub start: Start,
    /// The name of the tenant whose events it gets. `None` for all events.
    pub tenant: Option<String>,
    pub sink: Arc<dyn Sink>,
    /// Set if the topics have [`DRIVER_LOCATION`].
    pub locations: Option<LocationSink>,
}

/// How a sink gets [`DRIVER_LOCATION`].
#[derive(Clone)]
pub struct LocationSink {
    /// The time between two positions of a driver. Not zero.
    pub interval: Duration,
    /// A second client of the sink. It shares no connection, lock or pause with that of the events,
    /// so that positions cannot delay them.
    pub sink: Arc<dyn Sink>,
}

impl fmt::Debug for ConfiguredSink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfiguredSink").field("name", &self.name).finish_non_exhaustive()
    }
}

impl ConfiguredSink {
    /// Returns true if the sink gets messages of a topic.
    pub fn wants(&self, topic: &str) -> bool {
        is_selected(&self.topics, topic)
    }
}

/// Returns true if a sink with the setting `topics` gets messages of a topic.
pub fn is_selected(topics: &BTreeSet<String>, topic: &str) -> bool {
    topics.is_empty() && !OPT_IN_TOPICS.contains(&topic) || topics.contains(topic)
}
