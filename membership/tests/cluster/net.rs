//! A simulated network in memory, and the members on it.

use membership::{Config, Member, Membership, SplitTable, Transport, View};
use parking_lot::Mutex;
use proto::{NodeId, WallMs};
use samples::clock::TokioClock;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::mpsc;

/// A gossip round of five members is 60 messages, so a thousand never wait at once.
const QUEUE_MAX: usize = 1_000;

type Inbox = mpsc::Sender<(SocketAddr, Vec<u8>)>;

/// Delivers messages at once and in order, except from and to silenced members.
#[derive(Debug, Clone, Default)]
pub(crate) struct Net(Arc<Mutex<Wires>>);

#[derive(Debug, Default)]
struct Wires {
    inboxes: BTreeMap<SocketAddr, Inbox>,
    silenced: BTreeSet<SocketAddr>,
    /// The messages that were sent so far, and their bytes.
    sent: (usize, usize),
    /// The senders and receivers of these messages.
    links: BTreeSet<(SocketAddr, SocketAddr)>,
}

impl Net {
    /// Cuts a member off, like a crash.
    pub(crate) fn silence(&self, id: u64) {
        self.0.lock().silenced.insert(address(id));
    }

    /// Ends the silence of a member that has run on.
    pub(crate) fn reconnect(&self, id: u64) {
        self.0.lock().silenced.remove(&address(id));
    }

    /// Returns the number of messages that were sent since the last call, and their bytes.
    pub(crate) fn take_sent(&self) -> (usize, usize) {
        std::mem::take(&mut self.0.lock().sent)
    }

    /// Returns who has sent to whom since the last call.
    pub(crate) fn take_links(&self) -> BTreeSet<(SocketAddr, SocketAddr)> {
        std::mem::take(&mut self.0.lock().links)
    }

    pub(crate) fn throw(&self, from: SocketAddr, to: u64, message: &[u8]) {
        self.deliver(from, address(to), message);
    }

    pub(crate) fn plug(&self, id: u64) -> Plug {
        let (inbox, waiting) = mpsc::channel(QUEUE_MAX);
        let mut wires = self.0.lock();
        wires.inboxes.insert(address(id), inbox);
        wires.silenced.remove(&address(id));
        Plug { net: self.clone(), at: address(id), waiting, last_sender: None }
    }

    fn deliver(&self, from: SocketAddr, to: SocketAddr, message: &[u8]) {
        let mut wires = self.0.lock();
        wires.links.insert((from, to));
        wires.sent = (wires.sent.0 + 1, wires.sent.1 + message.len());
        if wires.silenced.contains(&from) || wires.silenced.contains(&to) {
            return;
        }
        if let Some(inbox) = wires.inboxes.get(&to) {
            let _lost = inbox.try_send((from, message.to_vec()));
        }
    }
}

/// One member's socket on the network.
pub(crate) struct Plug {
    net: Net,
    at: SocketAddr,
    waiting: mpsc::Receiver<(SocketAddr, Vec<u8>)>,
    last_sender: Option<SocketAddr>,
}

impl Transport for Plug {
    fn send(&mut self, to: SocketAddr, message: Vec<u8>) {
        self.net.deliver(self.at, to, &message);
    }

    fn reply(&mut self, message: Vec<u8>) {
        self.send(self.last_sender.unwrap(), message);
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Option<Vec<u8>>> {
        let (from, message) = ready!(self.waiting.poll_recv(cx)).unzip();
        self.last_sender = from;
        Poll::Ready(message)
    }
}

pub(crate) fn start_clock() -> Arc<TokioClock> {
    Arc::new(TokioClock::starting_at(WallMs(0)))
}

pub(crate) fn address(id: u64) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, 7_100 + u16::try_from(id).unwrap()).into()
}

pub(crate) fn seeds(ids: std::ops::RangeInclusive<u64>) -> Vec<SocketAddr> {
    ids.map(address).collect()
}

pub(crate) fn config(id: u64, generation: u64, seeds: Vec<SocketAddr>) -> Config {
    Config {
        cluster: "test".to_owned(),
        me: Member { generation, ..Member::at(NodeId(id), address(id)) },
        seeds,
        splits: SplitTable::default(),
    }
}

pub(crate) async fn start(config: Config, plug: Plug) -> Membership {
    Membership::start(config, plug, start_clock()).await.unwrap()
}

/// Starts members 1 to `size`, and waits until each sees all others.
pub(crate) async fn cluster(net: &Net, size: u64) -> BTreeMap<u64, Membership> {
    let mut members = BTreeMap::new();
    for id in 1..=size {
        members.insert(id, start(config(id, 1, seeds(1..=size)), net.plug(id)).await);
    }
    for member in members.values() {
        until(member, |view| view.members().len() as u64 == size).await;
    }
    members
}

/// Waits until a member's view meets a condition.
pub(crate) async fn until(member: &Membership, wanted: impl Fn(&View) -> bool) -> Arc<View> {
    let mut views = member.watch();
    let timeout = Duration::from_secs(30);
    match tokio::time::timeout(timeout, views.wait_for(|view| wanted(view))).await {
        Ok(view) => Arc::clone(&view.unwrap()),
        Err(_) => panic!("view not as expected: {:?}", member.view()),
    }
}

pub(crate) fn ids(view: &View) -> Vec<u64> {
    view.members().iter().map(|member| member.id.0).collect()
}
