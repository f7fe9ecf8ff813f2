//! Linearizable reads of one group (Raft's ReadIndex). A round of confirmation covers only the
//! reads that were queued before it began. Reads that arrive during a round share the next one.

use crate::contract::Refused;
use crate::replicated::raft::replica::Replica;
use crate::task_monitor::TaskMonitor;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Waiting reads of one group.
const QUEUED_READS_MAX: usize = 1_024;
const READS_PER_ROUND_MAX: usize = 1_024;
/// Time limit for a quorum to confirm the leader.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(1_000);

type PendingRead = oneshot::Sender<Result<(), Refused>>;

/// The queue of reads of one group.
#[derive(Clone)]
pub(crate) struct ReadIndexQueue(mpsc::Sender<PendingRead>);

impl ReadIndexQueue {
    /// Starts the queue. Its task ends with the last clone.
    pub(crate) fn start(replica: Replica, monitor: &TaskMonitor) -> Self {
        let (queue, mut reads) = mpsc::channel(QUEUED_READS_MAX);
        tokio::spawn(monitor.must_not_panic("reads", async move {
            let mut round: Vec<PendingRead> = Vec::new();
            while reads.recv_many(&mut round, READS_PER_ROUND_MAX).await > 0 {
                let confirmed = tokio::time::timeout(CONFIRM_TIMEOUT, replica.read_barrier()).await;
                let confirmed = confirmed.unwrap_or(Err(Refused::NotLeader { hint: None }));
                for waiting in round.drain(..) {
                    let _ = waiting.send(confirmed.clone()); // the caller may be gone
                }
            }
        }));
        Self(queue)
    }

    /// Returns once a round that began after this call has confirmed that the replica leads, and
    /// that it has applied everything acknowledged before.
    pub(crate) async fn confirm_leadership(&self) -> Result<(), Refused> {
        let (told, confirmed) = oneshot::channel();
        self.0.try_send(told).map_err(|_| Refused::Overloaded)?;
        confirmed.await.unwrap_or(Err(Refused::NotLeader { hint: None }))
    }
}
