//! Consumers of events.

use crate::support::nodes::Cluster;
use proto::EventId;
use proto::consumer::{Verdict, classify};
use serde_json::Value;
use std::collections::BTreeMap;
use testkit::eventually;

/// Number of partitions that a [`Reader`] expects.
pub(crate) const PARTITIONS: u16 = 4;

/// A consumer that stores `next` together with the messages.
pub(crate) struct Reader {
    next: BTreeMap<u16, String>,
    pub(crate) events: Vec<Value>,
}

impl Reader {
    pub(crate) fn new() -> Self {
        let begins = |partition| (partition, format!("evt_{partition}_0_0"));
        Self { next: (1..=PARTITIONS).map(begins).collect(), events: Vec::new() }
    }

    /// Reads all partitions to their end, at any node.
    pub(crate) async fn read(&mut self, cluster: &Cluster) {
        for (partition, next) in &mut self.next {
            loop {
                let path = format!("/v1/events?after={next}&wait_s=0&max=7");
                let page = cluster.get(cluster.any(), &path).await.expect(200).json;
                assert_eq!(page["partitions"], PARTITIONS, "partition {partition}");
                assert_eq!(page["lost_upto"], Value::Null, "{page}");
                let events = page["events"].as_array().unwrap();
                assert_contiguous(events, next.parse().unwrap());
                self.events.extend(events.iter().cloned());
                let after = std::mem::replace(next, page["next"].as_str().unwrap().to_owned());
                if after == *next {
                    break;
                }
            }
        }
    }

    /// Returns the topics of a booking, in order.
    pub(crate) fn topics(&self, booking: &str) -> Vec<&str> {
        let own = self.events.iter().filter(|event| event["booking_id"] == booking);
        own.map(|event| event["event_type"].as_str().unwrap()).collect()
    }
}

/// Checks by the consumer's rule that a page has no gap and no repeat. `after` is the last position
/// that the consumer has.
fn assert_contiguous(events: &[Value], after: EventId) {
    let mut last: BTreeMap<&str, EventId> = BTreeMap::new();
    for event in events {
        let id = |field: &str| event[field].as_str().unwrap().parse::<EventId>().unwrap();
        let topic = event["event_type"].as_str().unwrap();
        let stored = last.insert(topic, id("event_id")).unwrap_or(after);
        let verdict = classify(Some(stored), id("event_id"), id("previous_event_id"));
        assert_eq!(verdict, Verdict::Take, "after {stored}: {event}");
    }
}

/// Waits until each of three partitions has a cursor for a sink, so that no later event is missed.
pub(crate) async fn wait_for_sink_cursors(cluster: &Cluster, sink: &str) {
    eventually("every partition sends to the sink", async || {
        let response = cluster.get(cluster.any(), &format!("/v1/sinks/{sink}")).await;
        let partitions = response.json["partitions"].as_array()?;
        (partitions.len() == 3).then_some(())
    })
    .await;
}
