//! A rider's stream of server-sent events.

use crate::support::nodes::Cluster;
use api::sse::Parser;
use reqwest::Response;
use serde_json::Value;
use std::time::Duration;
use testkit::{LatLng, WAIT_TIMEOUT, eventually};
use tokio::time::timeout;

/// Timeout for one event, while the driver sends positions.
const EVENT_TIMEOUT: Duration = Duration::from_millis(300);

/// An event of a stream.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct StreamEvent {
    id: String,
    name: String,
    pub(crate) data: Value,
}

impl StreamEvent {
    /// Returns the event's place in the log and what happened; `None` if it is a position.
    fn summary(&self) -> Option<(String, String)> {
        let what = self.data["to"].as_str().or(self.data["what"].as_str())?;
        Some((self.id.clone(), format!("{} {what}", self.name)))
    }
}

/// A client that follows a booking.
pub(crate) struct Follower {
    response: Response,
    parser: Parser,
    /// All events that came, including positions.
    seen: Vec<StreamEvent>,
}

impl Follower {
    pub(crate) async fn open(
        cluster: &Cluster,
        node: u64,
        booking: &str,
        after: Option<&str>,
    ) -> Self {
        let url = format!("http://{}/v1/bookings/{booking}/stream", cluster.http(node));
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let response = eventually("a stream opens", async || {
            let request = client.get(&url);
            let request =
                after.into_iter().fold(request, |request, id| request.header("last-event-id", id));
            let response = request.send().await.unwrap();
            (response.status() != 503).then_some(response)
        })
        .await;
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers()["content-type"], "text/event-stream");
        Self { response, parser: Parser::default(), seen: Vec::new() }
    }

    /// Returns the next event; `None` when the stream has ended or broken.
    pub(crate) async fn next(&mut self) -> Option<StreamEvent> {
        loop {
            if let Some(event) = self.parser.pop() {
                let data = serde_json::from_str(&event.data).unwrap();
                let told = StreamEvent { id: event.id.unwrap(), name: event.name, data };
                self.seen.push(told.clone());
                return Some(told);
            }
            let chunk = self.response.chunk().await.ok()??;
            self.parser.push(std::str::from_utf8(&chunk).unwrap().as_bytes()).unwrap();
        }
    }

    /// Waits for an event, such as `trip PAUSED`.
    pub(crate) async fn until(&mut self, explanation: &str) -> StreamEvent {
        let telling = async {
            loop {
                let told =
                    self.next().await.unwrap_or_else(|| panic!("ended before {explanation}"));
                if told.summary().is_some_and(|(_, what)| what == explanation) {
                    return told;
                }
            }
        };
        let told = timeout(WAIT_TIMEOUT, telling).await;
        told.unwrap_or_else(|_| {
            panic!("no event within {WAIT_TIMEOUT:?}: {explanation}, after {:?}", self.summaries())
        })
    }

    /// Waits for a position near a place, while the driver sends that position.
    pub(crate) async fn until_near(
        &mut self,
        cluster: &Cluster,
        driver: &str,
        at: LatLng,
    ) -> StreamEvent {
        eventually("the stream has the driver's position", async || {
            cluster.ping(driver, at).await;
            let told = timeout(EVENT_TIMEOUT, self.next()).await.ok()?.expect("the stream goes on");
            let near = |field: &str, want: f64| {
                told.data[field].as_f64().is_some_and(|is| (is - want).abs() < 1e-6)
            };
            (told.name == "position" && near("lat", at.0) && near("lng", at.1)).then_some(told)
        })
        .await
    }

    /// Reads to the end, which must come and be the last event.
    pub(crate) async fn end(&mut self) -> StreamEvent {
        let end = self.until("end END").await;
        let last = timeout(WAIT_TIMEOUT, self.next()).await.expect("the stream is closed");
        assert_eq!(last, None, "something came after the end");
        end
    }

    /// Returns the place of the last event in the log.
    pub(crate) fn last_id(&self) -> String {
        self.seen.last().unwrap().id.clone()
    }

    pub(crate) fn summaries(&self) -> Vec<(String, String)> {
        self.seen.iter().filter_map(StreamEvent::summary).collect()
    }
}
