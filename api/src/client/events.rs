//! The endpoint for consumers of events.

use super::Client;
use super::call::{Call, Request};
use crate::{EventsPage, UrlPath};
use proto::ids::EventId;

/// Requests of consumers.
impl Client {
    /// Reads messages of a partition after an id, oldest first, of one topic or of all. If there is
    /// none, the response comes after a second. A program that reads a topic from a broker fetches
    /// missing messages with this, see [`classify`](proto::consumer::classify).
    pub fn events(&self, after: EventId, topic: Option<&str>) -> Call<'_, EventsPage> {
        let path = UrlPath::from("/v1/events?wait_s=1").query("after", Some(after));
        self.call(Request::read(path.query("topic", topic)))
    }
}
