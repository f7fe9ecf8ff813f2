//! Carries gossip over connections of its own to the peer port, so that no call or log entry delays
//! a heartbeat. Both ends run on the thread for consensus.
//!
//! Unlike the [pool](super::pool), gossip dials addresses: it does not know which node a seed is.
//! The handshake admits only members of this cluster. A reply takes the connection of its request,
//! so a node that has restarted or moved is heard as soon as it has dialled.
//!
//! Nothing is retried here. A connection that fails is dropped with its queue, and the next round
//! of gossip opens a new one.

use super::encryption::EncryptedStream;
use super::handshake::{self, HandshakeError, Identity, Priority};
use crate::net::BoxStream;
use crate::net::Net;
use crate::random::SeededRandom;
use bytes::Bytes;
use futures_util::{SinkExt, Stream, StreamExt, stream};
use membership::Transport;
use proto::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::codec::LengthDelimitedCodec;

/// The time limit of each round trip: to connect, for the handshake, and for a reply. After that a
/// new connection is tried. The old one could stay silent for long after the network is back,
/// because TCP doubles the time between retransmissions. Seeds are called every 500 ms, so a limit
/// just under a second loses no turn.
const ROUND_TRIP_TIMEOUT: Duration = Duration::from_millis(900);
/// A connection without messages ends after this time. Among 64 members, each is used every 2 s on
/// average.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// The shortest time between two dials of one address.
const DIAL_INTERVAL: Duration = Duration::from_millis(150);
/// Maximum number of dialled connections: to 64 members, and to seeds and former addresses.
const CONNECTIONS_MAX: usize = 256;
/// Maximum number of messages in each queue. A connection sends one or two requests in a round of
/// 100 ms.
const QUEUED_MESSAGES_MAX: usize = 16;
/// The largest message, in bytes. chitchat limits its messages to about half of this.
const MESSAGE_BYTES_MAX: usize = 128 << 10;

type Queue = mpsc::Sender<Vec<u8>>;

/// Where all connections deliver their messages, each with the queue for its reply.
#[derive(Debug, Clone)]
pub struct Inbox(mpsc::Sender<(Vec<u8>, Queue)>);

/// The connections for gossip. Dropping it cuts those that it has dialled.
#[derive(Debug)]
pub struct GossipTransport {
    connector: Connector,
    connections: BTreeMap<SocketAddr, Queue>,
    tasks: JoinSet<()>,
    received: mpsc::Receiver<(Vec<u8>, Queue)>,
    reply_to: Option<Queue>,
}

#[derive(Debug, Clone)]
struct Connector {
    net: Arc<dyn Net>,
    me: Arc<Identity>,
    rng: Arc<SeededRandom>,
    inbox: Inbox,
}

impl GossipTransport {
    /// Returns the transport, and its inbox for the connections that other members dial.
    pub fn new(net: Arc<dyn Net>, me: Arc<Identity>, rng: Arc<SeededRandom>) -> (Self, Inbox) {
        let (sender, received) = mpsc::channel(QUEUED_MESSAGES_MAX);
        let connector = Connector { net, me, rng, inbox: Inbox(sender.clone()) };
        let (connections, tasks, reply_to) = Default::default();
        (Self { connector, connections, tasks, received, reply_to }, Inbox(sender))
    }
}

impl Transport for GossipTransport {
    fn send(&mut self, to: SocketAddr, message: Vec<u8>) {
        while self.tasks.try_join_next().is_some() {
            self.connections.retain(|_, queue| !queue.is_closed());
        }
        if self.connections.len() >= CONNECTIONS_MAX && !self.connections.contains_key(&to) {
            return;
        }
        let queue = self.connections.entry(to).or_insert_with(|| {
            let (queue, mut requests) = mpsc::channel(QUEUED_MESSAGES_MAX);
            let connector = self.connector.clone();
            self.tasks.spawn(async move {
                let next_dial = sleep(DIAL_INTERVAL);
                if let Err(error) = connector.run(to, &mut requests).await {
                    tracing::debug!(remote_address = %to, %error, "gossip connection failed");
                }
                next_dial.await;
            });
            queue
        });
        let _dropped_if_full = queue.try_send(message);
    }

    fn reply(&mut self, message: Vec<u8>) {
        if let Some(queue) = self.reply_to.take() {
            let _dropped_if_full = queue.try_send(message);
        }
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Option<Vec<u8>>> {
        let (message, reply_to) = ready!(self.received.poll_recv(cx)).unzip();
        self.reply_to = reply_to;
        Poll::Ready(message)
    }
}

impl Connector {
    /// Dials an address, and exchanges messages until the connection fails or its key is rotated.
    async fn run(
        &self,
        to: SocketAddr,
        requests: &mut mpsc::Receiver<Vec<u8>>,
    ) -> Result<(), HandshakeError> {
        let mut stream = timeout(ROUND_TRIP_TIMEOUT, self.net.connect(to)).await??;
        let hello =
            handshake::dial(&mut stream, &self.me, NodeId::NONE, Priority::Gossip, &self.rng);
        let session = timeout(ROUND_TRIP_TIMEOUT, hello).await??;
        let key = session.key.clone();
        let requests = stream::poll_fn(|cx| requests.poll_recv(cx));
        tokio::select! {
            biased;
            () = self.me.keys.superseded(&key) => Ok(()),
            ended = self.inbox.run_connection(Box::new(EncryptedStream::new(stream, session)), requests) => Ok(ended?),
        }
    }
}

impl Inbox {
    /// Serves a connection that another member has dialled.
    pub(super) async fn serve(&self, stream: BoxStream, from: SocketAddr) {
        if let Err(error) = self.run_connection(stream, stream::pending()).await {
            tracing::debug!(remote_address = %from, %error, "gossip connection failed");
        }
    }

    /// Delivers the messages of a connection, and sends requests and replies on it.
    async fn run_connection(
        &self,
        stream: BoxStream,
        mut requests: impl Stream<Item = Vec<u8>> + Unpin,
    ) -> io::Result<()> {
        let mut frames =
            LengthDelimitedCodec::builder().max_frame_length(MESSAGE_BYTES_MAX).new_framed(stream);
        let (reply_to, mut replies) = mpsc::channel(QUEUED_MESSAGES_MAX);
        let mut deadline = pin!(sleep(IDLE_TIMEOUT));
        let mut awaits_reply = false;
        loop {
            // Reading comes before the deadline, because this node may be the one that is late.
            let message = tokio::select! {
                biased;
                Some(reply) = replies.recv() => reply,
                frame = frames.next() => {
                    let Some(frame) = frame.transpose()? else { return Ok(()) };
                    let Ok(permit) = self.0.reserve().await else { return Ok(()) };
                    permit.send((frame.to_vec(), reply_to.clone()));
                    awaits_reply = false;
                    deadline.set(sleep(IDLE_TIMEOUT));
                    continue;
                }
                () = &mut deadline => return Err(io::ErrorKind::TimedOut.into()),
                Some(request) = requests.next() => {
                    if !awaits_reply {
                        awaits_reply = true;
                        deadline.set(sleep(ROUND_TRIP_TIMEOUT));
                    }
                    request
                }
            };
            timeout(ROUND_TRIP_TIMEOUT, frames.send(Bytes::from(message))).await??;
        }
    }
}
