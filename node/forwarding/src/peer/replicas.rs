//! Sends the ledger's frames to the ledgers of other nodes. The frames are calls, and each lane has
//! its own connection.

use super::addresses::Addresses;
use super::pool::{Lane, Pool};
use crate::metrics::{ForwardingMetrics, FrameLabels, outcome};
use bytes::Bytes;
use ledger::{BoxFuture, FRAME_BYTES_MAX, Peers, Unreachable};
use proto::NodeId;
use proto::code::{Code, Refusal};
use proto::envelope::PAYLOAD_MAX;
use proto::rpc::Consensus;
use std::sync::Arc;

/// How long a vote, heartbeat or entry waits for its response, in milliseconds. The ledger's own
/// deadlines are shorter.
const CONSENSUS_TIMEOUT_MS: u32 = 1_000;
/// How long a chunk of a snapshot waits for its response, in milliseconds: the time that a slow
/// disk needs for a megabyte.
const SNAPSHOT_TIMEOUT_MS: u32 = 5_000;

/// A request's payload is a frame with a few bytes around it.
const _: () = assert!(FRAME_BYTES_MAX + 64 <= PAYLOAD_MAX);

/// The connections to the ledgers of other nodes.
#[derive(Debug)]
pub struct LedgerPeers {
    addresses: Arc<Addresses>,
    pool: Arc<Pool>,
    metrics: Arc<ForwardingMetrics>,
}

impl LedgerPeers {
    /// Creates the connections of the pool's node.
    pub fn new(
        addresses: Arc<Addresses>,
        pool: Arc<Pool>,
        metrics: Arc<ForwardingMetrics>,
    ) -> Arc<Self> {
        Arc::new(Self { addresses, pool, metrics })
    }

    async fn request(
        &self,
        to: NodeId,
        lane: ledger::Lane,
        frame: Vec<u8>,
    ) -> Result<Bytes, Refusal> {
        if frame.len() > FRAME_BYTES_MAX {
            let detail =
                format!("the frame has {} bytes, the limit is {FRAME_BYTES_MAX}", frame.len());
            return Err(Refusal::new(Code::TooLarge, detail));
        }
        let at = self.addresses.of(to);
        let at = at.ok_or_else(|| Refusal::new(Code::Retry, "its address is unknown"))?;
        let deadline_ms = match lane {
            ledger::Lane::Consensus => CONSENSUS_TIMEOUT_MS,
            ledger::Lane::Snapshots => SNAPSHOT_TIMEOUT_MS,
        };
        let request = Consensus { node: to, frame: frame.into() };
        self.pool.request(Lane::from(lane), to, at, request, deadline_ms).await
    }
}

impl Peers for LedgerPeers {
    fn call(
        &self,
        to: NodeId,
        lane: ledger::Lane,
        frame: Vec<u8>,
    ) -> BoxFuture<'_, Result<Vec<u8>, Unreachable>> {
        Box::pin(async move {
            let labels = FrameLabels { lane: Lane::from(lane).name(), outcome: "GIVEN_UP" };
            let mut count = CountOnDrop { metrics: &self.metrics, labels };
            let result = self.request(to, lane, frame).await;
            count.labels.outcome = outcome(&result);
            match result {
                Ok(response) => Ok(response.into()),
                Err(refusal) => Err(Unreachable { to, why: refusal.to_string() }),
            }
        })
    }
}

/// Counts a frame when its call ends, also if the ledger drops the call.
struct CountOnDrop<'a> {
    metrics: &'a ForwardingMetrics,
    labels: FrameLabels,
}

impl Drop for CountOnDrop<'_> {
    fn drop(&mut self) {
        self.metrics.ledger_frames.get_or_create(&self.labels).inc();
    }
}
