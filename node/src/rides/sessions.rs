//! The sessions of drivers at this node. Each is the open socket of a phone, with a queue of
//! limited length.

pub(crate) mod refresh;

use actors::deps::Sockets;
use futures_util::future::BoxFuture;
use ledger::Pace;
use parking_lot::Mutex;
use proto::rpc::{Push, Session};
use proto::{DriverId, NodeId, OfferId, WallMs};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{mpsc, oneshot};

/// Maximum number of messages that wait for one phone. A driver has at most four offers or trips,
/// each with a few steps. A phone with this many unread messages has lost its connection, and gets
/// the current state when it reconnects.
pub const QUEUE_MAX: usize = 32;
/// How many ended offers a socket remembers, so that it can drop an offer that arrives after its
/// own `OfferEnded`.
const ENDED_OFFERS_MAX: usize = 32;

/// All sockets of this node.
#[derive(Debug, Default)]
pub struct SocketRegistry {
    open: Mutex<BTreeMap<u64, SocketEntry>>,
    last_id: AtomicU64,
    dropped: AtomicU64,
    pace: Pace,
}

/// One open socket, as the registry stores it.
#[derive(Debug)]
struct SocketEntry {
    driver: DriverId,
    session: Session,
    queue: mpsc::Sender<Box<QueuedPush>>,
}

/// A waiting message. `written` is notified when the message has been written. It is queued in a
/// box, because even an empty channel allocates room for 32 values.
#[derive(Debug)]
struct QueuedPush {
    push: Push,
    written: Option<oneshot::Sender<()>>,
}

/// The messages that wait for one phone. Calling `recv` again confirms that the previous message
/// was written to the socket.
#[derive(Debug)]
pub struct Queue {
    waiting: mpsc::Receiver<Box<QueuedPush>>,
    /// Notified when the message that was taken last has been written.
    writing: Option<oneshot::Sender<()>>,
    ended_offers: VecDeque<OfferId>,
}

impl Queue {
    /// Waits for the next message. Returns `None` when there will be no more. Skips an offer whose
    /// `OfferEnded` was already sent. This method is cancel-safe.
    pub async fn recv(&mut self) -> Option<Push> {
        if let Some(written) = self.writing.take() {
            let _receiver_dropped = written.send(());
        }
        loop {
            let QueuedPush { push, written } = *self.waiting.recv().await?;
            match &push {
                // This offer's `OfferEnded` has overtaken it, so skip the offer. That drops
                // `written`, which wakes anyone who waits for the offer to be written.
                Push::Offer(offer) if self.ended_offers.contains(&offer.id) => continue,
                Push::OfferEnded { offer, .. } => {
                    if self.ended_offers.len() == ENDED_OFFERS_MAX {
                        self.ended_offers.pop_front();
                    }
                    self.ended_offers.push_back(*offer);
                }
                Push::Offer(_) | Push::Trip { .. } | Push::Advice(_) => {}
            }
            self.writing = written;
            return Some(push);
        }
    }
}

/// One open socket: its session and its queue. Dropping it removes the socket from the registry.
#[derive(Debug)]
pub struct Connection {
    /// The session, by which other nodes address this socket.
    pub session: Session,
    /// The messages that wait to be sent.
    pub queue: Queue,
    registry: Arc<SocketRegistry>,
}

impl SocketRegistry {
    /// Creates a registry that reports its number of sockets to [`Pace`], which decides how long
    /// the node batches work.
    pub fn new(pace: Pace) -> Self {
        Self { pace, ..Self::default() }
    }
    /// Adds a driver's socket, opened at `epoch`. `node` is the id of this node.
    pub fn open(self: &Arc<Self>, driver: DriverId, node: NodeId, epoch: WallMs) -> Connection {
        let (sender, waiting) = mpsc::channel(QUEUE_MAX);
        let queue = Queue { waiting, writing: None, ended_offers: VecDeque::new() };
        let connection = self.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let session = Session { epoch: epoch.0, node, connection };
        self.open.lock().insert(connection, SocketEntry { driver, session, queue: sender });
        self.pace.set_open_sockets(self.count());
        Connection { session, queue, registry: Arc::clone(self) }
    }
    /// Returns the drivers and sessions of all open sockets, oldest first.
    pub fn sessions(&self) -> Vec<(DriverId, Session)> {
        self.open.lock().values().map(|open| (open.driver, open.session)).collect()
    }
    /// Returns the number of open sockets.
    pub fn count(&self) -> usize {
        self.open.lock().len()
    }
    /// Closes every socket's queue. Each socket then sends its remaining messages, and closes with
    /// a reason.
    pub fn close(&self) {
        self.open.lock().clear();
    }
    /// Returns how many messages were dropped because their socket was closed or its queue was
    /// full.
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }
}

impl SocketRegistry {
    fn queue(&self, session: Session, waiting: QueuedPush) -> bool {
        let table = self.open.lock();
        // Compare the whole session, because connection numbers are reused after a restart, and the
        // sender may mean a socket from before it.
        let open = table.get(&session.connection).filter(|open| open.session == session);
        let sent = open.is_some_and(|open| open.queue.try_send(Box::new(waiting)).is_ok());
        drop(table);
        if !sent {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
        sent
    }
}

impl Sockets for SocketRegistry {
    fn push(&self, session: Session, push: Push) -> bool {
        self.queue(session, QueuedPush { push, written: None })
    }

    fn has(&self, session: Session) -> bool {
        self.open.lock().get(&session.connection).is_some_and(|open| open.session == session)
    }

    fn push_and_flush(&self, session: Session, push: Push) -> BoxFuture<'static, bool> {
        let (written, flushed) = oneshot::channel();
        let queued = self.queue(session, QueuedPush { push, written: Some(written) });
        // A socket that closes in the meantime also ends the wait, because nothing more can be
        // written to it.
        Box::pin(async move {
            let _closed = flushed.await;
            queued
        })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.registry.open.lock().remove(&self.session.connection);
        self.registry.pace.set_open_sockets(self.registry.count());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use proto::record::TripState;
    use proto::{Slot, TripId};

    fn push() -> Push {
        Push::Trip { trip: TripId::generate(Slot(1), WallMs(1), 1), state: TripState::Arrived }
    }

    #[test]
    fn push_fails_for_a_stale_session_or_a_full_queue() {
        let registry = Arc::new(SocketRegistry::default());
        let connection = registry.open(DriverId::from_raw(7), NodeId(1), WallMs(5));
        let session = connection.session;
        let before = Session { epoch: session.epoch - 1, ..session };
        assert!(!registry.push(before, push()), "a session from before the restart");
        assert!(registry.has(session) && !registry.has(before));
        assert_eq!(registry.sessions(), [(DriverId::from_raw(7), connection.session)]);
        for _ in 0..QUEUE_MAX {
            assert!(registry.push(session, push()));
        }
        assert!(!registry.push(session, push()));
        assert_eq!((registry.count(), registry.dropped()), (1, 2));
        drop(connection);
        assert_eq!(registry.count(), 0);
    }

    #[tokio::test]
    async fn flush_completes_when_the_next_message_is_requested() {
        let registry = Arc::new(SocketRegistry::default());
        let mut connection = registry.open(DriverId::from_raw(7), NodeId(1), WallMs(5));
        let mut flushed = registry.push_and_flush(connection.session, push());
        assert_eq!((&mut flushed).now_or_never(), None, "it waits");
        assert_eq!(connection.queue.recv().await, Some(push()));
        assert_eq!((&mut flushed).now_or_never(), None, "it is being written");
        assert_eq!(connection.queue.recv().now_or_never(), None);
        assert_eq!(flushed.now_or_never(), Some(true));

        let unwritten = registry.push_and_flush(connection.session, push());
        let session = connection.session;
        drop(connection);
        assert_eq!(unwritten.now_or_never(), Some(true), "a closed socket shows no more messages");
        assert_eq!(registry.push_and_flush(session, push()).now_or_never(), Some(false));
    }

    #[tokio::test]
    async fn close_still_delivers_queued_messages() {
        let registry = Arc::new(SocketRegistry::default());
        let mut connection = registry.open(DriverId::from_raw(7), NodeId(1), WallMs(5));
        assert!(registry.push(connection.session, push()));
        registry.close();
        assert!(!registry.push(connection.session, push()));
        assert_eq!(connection.queue.recv().await, Some(push()));
        assert_eq!(connection.queue.recv().await, None);
    }
}
