//! Handles frames from other nodes' ledgers. They go directly to this node's ledger, and not
//! through the partitions, the actors and their admission. A cluster that is overloaded or has no
//! actors yet must still be able to elect leaders.

use super::service_slot::ServiceSlot;
use bytes::Bytes;
use ledger::{FRAME_BYTES_MAX, Receive};
use proto::NodeId;
use proto::code::{Code, Refusal};
use proto::rpc::{Consensus, Rpc};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Maximum number of frames in progress. Peers limit what they send on each lane. This is enough
/// for a thousand urgent frames from each of three peers, while each of eight peers sends all the
/// chunks that it may.
const IN_FLIGHT_MAX: usize = 4_096;

/// The access to this node's ledger.
#[derive(Debug)]
pub struct LedgerFrames {
    me: NodeId,
    ledger: ServiceSlot<dyn Receive>,
    admission: Arc<Semaphore>,
}

impl LedgerFrames {
    pub(super) fn new(me: NodeId) -> Self {
        let admission = Arc::new(Semaphore::new(IN_FLIGHT_MAX));
        Self { me, ledger: ServiceSlot::empty(), admission }
    }
    /// Lets this ledger receive frames from now on.
    pub fn attach(&self, ledger: Arc<dyn Receive>) {
        self.ledger.attach(ledger);
    }
    pub(super) fn detach(&self) {
        self.ledger.detach();
    }

    /// Returns the ledger's response to a frame.
    pub(super) async fn handle(&self, request: Consensus) -> Result<Vec<u8>, Refusal> {
        let responder = request.responder();
        let Consensus { node, frame } = request;
        if node != self.me {
            let detail = format!("the frame is for {node}, this is {}", self.me);
            return Err(Refusal::new(Code::BadPeer, detail));
        }
        let ledger = self.ledger.get()?;
        let Ok(permit) = Arc::clone(&self.admission).try_acquire_owned() else {
            let detail = format!("{IN_FLIGHT_MAX} frames are in progress");
            return Err(Refusal::new(Code::Overloaded, detail));
        };
        // The ledger's deadlines are short, and a caller that gives up must not interrupt a frame.
        let received = tokio::spawn(async move {
            let response = ledger.receive(frame.into()).await;
            drop(permit);
            response
        });
        let response =
            received.await.map_err(|_| Refusal::new(Code::Retry, "the frame's task failed"))?;
        if response.len() > FRAME_BYTES_MAX {
            let detail = format!(
                "the response has {} bytes, the limit is {FRAME_BYTES_MAX}",
                response.len()
            );
            return Err(Refusal::new(Code::TooLarge, detail));
        }
        responder.encode(Ok(Bytes::from(response)))
    }
}
