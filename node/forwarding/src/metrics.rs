//! The metrics of requests between nodes, and helpers for the metrics of other crates.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

/// The buckets of request durations, in seconds: from a local read to a timeout. The clock counts
/// milliseconds.
pub const LATENCY_BUCKETS_S: [f64; 11] =
    [0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0];

/// The labels of a request between nodes and its response.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct RequestLabels {
    pub request: &'static str,
    /// `OK` or the code of the refusal.
    pub outcome: &'static str,
}

/// The label of an outcome.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct OutcomeLabels {
    /// `OK` or the code of the refusal.
    pub outcome: &'static str,
}

/// The label of the number of forwards of a request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct HopsLabels {
    /// 0, 1 or 2.
    pub hops: u8,
}

/// The labels of a frame to another node's ledger.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct FrameLabels {
    /// `consensus` or `snapshots`.
    pub lane: &'static str,
    /// `OK`, the code of the refusal, or `GIVEN_UP` if the ledger stopped waiting.
    pub outcome: &'static str,
}

/// What the router and the ledger's connections count.
#[derive(Debug, Default)]
pub struct ForwardingMetrics {
    /// Requests served by this node's own actors.
    pub rpcs: Family<RequestLabels, Counter>,
    /// The same requests, by number of forwards.
    pub hops: Family<HopsLabels, Counter>,
    /// Requests forwarded to another node.
    pub forwards: Family<OutcomeLabels, Counter>,
    /// Forwards that reached their owner through a third node, because the direct link was down.
    pub detours: Counter,
    /// Requests that this node refused to route.
    pub refusals: Family<OutcomeLabels, Counter>,
    /// Frames sent to other nodes' ledgers. Those served here are among [`Self::rpcs`].
    pub ledger_frames: Family<FrameLabels, Counter>,
}

impl ForwardingMetrics {
    pub fn register(&self, r: &mut Registry) {
        r.register("actor_requests", "Requests served by this node's actors", self.rpcs.clone());
        r.register(
            "actor_requests_by_hops",
            "Served requests by number of forwards",
            self.hops.clone(),
        );
        r.register("forwards", "Requests forwarded to another node", self.forwards.clone());
        r.register("detours", "Forwards through a third node", self.detours.clone());
        r.register("routing_refusals", "Requests not routed", self.refusals.clone());
        r.register("ledger_frames", "Frames to others' ledgers", self.ledger_frames.clone());
    }
}

/// Returns the name of an outcome.
pub fn outcome<T>(result: &Result<T, proto::code::Refusal>) -> &'static str {
    match result {
        Ok(_) => "OK",
        Err(refusal) => refusal.code.as_str(),
    }
}

/// Converts a count to the value of a gauge.
pub fn gauge(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}
