//! Replicates emergency incidents without consensus. An incident is a grow-only set of entries (a
//! CRDT), so any node can accept one during a network partition. Every node stores every incident.
//!
//! New entries are pushed to all live members at once, and anti-entropy replication repairs gaps:
//! each node compares its incidents with those of each live member every two seconds, and fetches
//! what it lacks. This repairs lost messages, merges both sides after a network partition, and
//! fills new nodes.

use super::Sos;
use super::store::{IncidentDigest, OnSynced};
use forwarding::peer::pool::{Lane, Pool};
use forwarding::router::Service;
use futures_util::future::BoxFuture;
use ledger::restart_on_panic;
use membership::{Membership, View};
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::record::sos::incident::{Entry, SentEntries};
use proto::rpc::{CompareIncidents, Context, FetchEntries, Rpc, SosRequest, StoreEntries};
use proto::{IncidentId, NodeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Requests of phones whose entries wait for the connection to a member. Further ones reach it with
/// the next comparison.
const QUEUE_MAX: usize = 1_024;
/// Requests whose entries go into one message. Each has 64 KiB at most.
const BATCH_MAX: usize = 8;
/// How long a message waits for its response, in milliseconds. The other node syncs its disk.
const RESPONSE_TIMEOUT_MS: u32 = 1_000;
/// The pause between two comparisons with a member.
const ANTI_ENTROPY_INTERVAL: Duration = Duration::from_secs(2);
/// How long a response to a phone waits for a second copy. A sync and a round trip take less.
const SECOND_COPY_TIMEOUT: Duration = Duration::from_millis(150);
/// How much longer it waits for a copy on any disk. The phone has its response within 500 ms.
const FIRST_COPY_TIMEOUT: Duration = Duration::from_millis(250);
/// Maximum number of disks that a request waits for: this node's and those of 64 members.
const ACKS_MAX: usize = 65;

/// Counts the disks that have the entries of a request.
pub(crate) struct WriteAcks {
    sender: mpsc::Sender<()>,
    receiver: mpsc::Receiver<()>,
}

impl WriteAcks {
    pub(crate) fn new() -> Self {
        let (sender, receiver) = mpsc::channel(ACKS_MAX);
        Self { sender, receiver }
    }

    /// Returns what a disk calls when it has the entries.
    pub(crate) fn ack_callback(&self) -> OnSynced {
        let told = self.sender.clone();
        Box::new(move |is_held| {
            if is_held {
                let _ = told.try_send(()); // the phone has its response already
            }
        })
    }

    /// Waits until enough disks have the entries, but not too long for the phone. Returns how many.
    pub(crate) async fn wait(self, members: usize) -> u32 {
        let Self { sender, mut receiver } = self;
        drop(sender);
        let mut count = 0;
        for (within, enough) in
            [(SECOND_COPY_TIMEOUT, if members > 0 { 2 } else { 1 }), (FIRST_COPY_TIMEOUT, 1)]
        {
            let waiting = async {
                while count < enough && receiver.recv().await.is_some() {
                    count += 1;
                }
            };
            let _or_not = timeout(within, waiting).await;
        }
        while receiver.try_recv().is_ok() {
            count += 1;
        }
        count
    }
}

/// The entries of a request on their way to a member.
struct QueuedEntries {
    entries: Arc<[Entry]>,
    on_synced: OnSynced,
}

/// The connections to the emergency services of other nodes.
pub(crate) struct Peers {
    me: NodeId,
    pub(crate) membership: Membership,
    pool: Arc<Pool>,
    members: Mutex<BTreeMap<NodeId, Member>>,
}

/// The queue to a member. Dropping it ends its tasks.
struct Member {
    queue: mpsc::Sender<QueuedEntries>,
    _tasks: JoinSet<()>,
}

impl Peers {
    pub(crate) fn new(me: NodeId, membership: Membership, pool: Arc<Pool>) -> Self {
        Self { me, membership, pool, members: Mutex::default() }
    }

    /// Returns the live members, including this one.
    pub(crate) fn live(&self) -> Vec<NodeId> {
        self.membership.view().members().iter().map(|member| member.id).collect()
    }

    /// Sends entries to all live members. Returns how many there are.
    pub(crate) fn send(&self, entries: &Arc<[Entry]>, copies: Option<&WriteAcks>) -> usize {
        let members = self.members.lock();
        for member in members.values() {
            let on_synced =
                copies.map_or_else(|| Box::new(|_: bool| {}) as OnSynced, WriteAcks::ack_callback);
            // If the queue is full, the member fetches the entries.
            let _ =
                member.queue.try_send(QueuedEntries { entries: Arc::clone(entries), on_synced });
        }
        members.len()
    }

    /// Keeps a queue for each live member, until the membership ends.
    pub(crate) async fn follow(sos: Weak<Sos>, mut views: watch::Receiver<Arc<View>>) {
        loop {
            let view = Arc::clone(&views.borrow_and_update());
            let Some(sos) = sos.upgrade() else { return };
            if let Some(peers) = sos.peers() {
                let mut members = peers.members.lock();
                members.retain(|id, _| view.member(*id).is_some());
                for member in view.members().iter().filter(|member| member.id != peers.me) {
                    members.entry(member.id).or_insert_with(|| Member::new(&sos, member.id));
                }
            }
            drop(sos);
            if views.changed().await.is_err() {
                return;
            }
        }
    }

    /// Calls the emergency service of a node, on a connection of its own.
    async fn request<A: Rpc>(&self, to: NodeId, request: A) -> Result<A::Response, Refusal> {
        let at = self.membership.view().member(to).map(|member| member.peer);
        let at = at.ok_or_else(|| Refusal::new(Code::Retry, format!("{to} is not live")))?;
        self.pool.request(Lane::Incidents, to, at, request, RESPONSE_TIMEOUT_MS).await
    }
}

impl Member {
    fn new(sos: &Arc<Sos>, id: NodeId) -> Self {
        let (queue, parcels) = mpsc::channel(QUEUE_MAX);
        let mut tasks = JoinSet::new();
        tasks.spawn(deliver(Arc::downgrade(sos), id, parcels));
        let comparing = Arc::downgrade(sos);
        tasks.spawn(restart_on_panic("copies of emergencies", move || {
            run_anti_entropy(Weak::clone(&comparing), id)
        }));
        Self { queue, _tasks: tasks }
    }
}

/// Sends entries to a member, one message at a time. Those that arrive meanwhile go into the next.
async fn deliver(sos: Weak<Sos>, to: NodeId, mut parcels: mpsc::Receiver<QueuedEntries>) {
    let mut some = Vec::new();
    while parcels.recv_many(&mut some, BATCH_MAX).await > 0 {
        let Some(sos) = sos.upgrade() else { return };
        let Some(peers) = sos.peers() else { return };
        let entries = SentEntries::new(some.iter().flat_map(|queued| queued.entries.iter()));
        let stored = peers.request(to, StoreEntries { node: to, entries }).await;
        if let Err(refusal) = &stored {
            tracing::debug!(
                member = %to, error = %refusal,
                "failed to replicate emergency incidents to peer"
            );
        }
        some.drain(..).for_each(|queued| (queued.on_synced)(stored.is_ok()));
    }
}

/// Compares the incidents with those of a member, again and again.
async fn run_anti_entropy(sos: Weak<Sos>, with: NodeId) {
    loop {
        sleep(ANTI_ENTROPY_INTERVAL).await;
        let Some(sos) = sos.upgrade() else { return };
        if let Err(refusal) = fetch(&sos, with).await {
            tracing::debug!(
                member = %with, error = %refusal,
                "failed to sync emergency incidents with peer"
            );
        }
    }
}

/// Fetches all entries that a member has and this node lacks.
async fn fetch(sos: &Sos, from: NodeId) -> Result<(), Refusal> {
    let Some(peers) = sos.peers() else { return Ok(()) };
    let hashes = sos.store.table().hashes().to_vec();
    let differing = peers.request(from, CompareIncidents { node: from, hashes }).await?;
    for (incident, theirs) in differing {
        loop {
            let IncidentDigest { hash, known } = sos.store.digest(incident);
            if hash == theirs {
                break;
            }
            let sent = peers.request(from, FetchEntries { node: from, incident, known }).await?;
            let (entries, _) = sent.read();
            if entries.is_empty() || sos.merge(&entries, Box::new(|_| {})).await? == 0 {
                break;
            }
        }
    }
    Ok(())
}

/// Requests of other nodes.
impl Service<SosRequest> for Sos {
    fn serve(&self, request: SosRequest, _: Context) -> BoxFuture<'_, Result<Vec<u8>, Refusal>> {
        Box::pin(async move {
            match request {
                SosRequest::StoreEntries(rpc) => {
                    rpc.responder().encode(self.store_entries(&rpc.entries).await)
                }
                SosRequest::CompareIncidents(rpc) => {
                    rpc.responder().encode(Ok(self.store.differing(&rpc.hashes)))
                }
                SosRequest::FetchEntries(rpc) => {
                    let entries = self.store.missing_entries(rpc.incident, &rpc.known).await?;
                    rpc.responder().encode(Ok(SentEntries::new(&entries)))
                }
            }
        })
    }
}

impl Sos {
    /// Stores entries of another node, and responds once they are on disk.
    async fn store_entries(&self, sent: &SentEntries) -> Result<u32, Refusal> {
        let (entries, unknown) = sent.read();
        let (told, held) = oneshot::channel();
        let holder: OnSynced = Box::new(move |is_held| {
            let _ = told.send(is_held); // the other node does not wait any more
        });
        let new = self.merge(&entries, holder).await?;
        match held.await {
            Ok(true) if unknown > 0 => {
                let detail = format!("this build does not know {unknown} of the entries");
                Err(Refusal::new(Code::BadPeer, detail))
            }
            Ok(true) => Ok(u32::try_from(new).unwrap_or(u32::MAX)),
            Ok(false) | Err(_) => {
                Err(Refusal::new(Code::Retry, "the disk of this node has failed"))
            }
        }
    }
}

/// Returns the incidents in a list of entries, each once.
pub(crate) fn incidents(entries: &[Entry]) -> Vec<IncidentId> {
    let mut ids: Vec<IncidentId> = entries.iter().map(|entry| entry.key.incident).collect();
    ids.sort_unstable();
    ids.dedup();
    ids
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_response_waits_for_a_second_copy_but_not_long() {
        let count = async |members, holders: usize, after_ms: u64| {
            let copies = WriteAcks::new();
            let holders: Vec<OnSynced> = (0..holders).map(|_| copies.ack_callback()).collect();
            let silent = copies.ack_callback();
            tokio::spawn(async move {
                sleep(Duration::from_millis(after_ms)).await;
                holders.into_iter().for_each(|held| held(true));
                sleep(Duration::from_secs(9)).await;
                silent(true);
            });
            let waiting = copies.wait(members);
            timeout(Duration::from_millis(401), waiting).await.unwrap()
        };
        assert_eq!(count(0, 1, 20).await, 1, "a node alone responds after its own sync");
        assert_eq!(count(2, 3, 20).await, 3);
        assert_eq!(count(2, 1, 20).await, 1, "the others are silent");
        assert_eq!(count(2, 2, 300).await, 2);
        assert_eq!(count(2, 0, 0).await, 0, "the phone sends the entries again");
    }
}
