//! Each node has its own loopback address, with a proxy in front that the other nodes connect to. A
//! node sends from its own address, so the proxy can tell which link is used. It forwards bytes
//! at once, late, or not at all. No privileges are needed.
//!
//! Limits: TCP between a node and a proxy loses nothing. So a cut stalls the bytes of a connection,
//! and a lost packet of a slow link only arrives later.

use super::relay::delivery_delays;
use super::{CutMode, Link, LinkStates};
use crate::nodes::ports;
use crate::nodes::process::{NodeResources, Sandbox};
use parking_lot::Mutex;
use proto::units::{Clock, MonoMs};
use sim_harness::random::SeededRng;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// The second byte of the addresses of nodes, and of their proxies.
const NODES: u8 = 77;
const PROXIES: u8 = 78;
const HOSTS_PER_SUBNET: usize = 200;
/// The longest piece of a stream that is forwarded at once, and the most pieces that wait in one
/// direction of a connection: a megabyte.
const CHUNK_BYTES: usize = 16 << 10;
const CHUNKS_MAX: usize = 64;
/// How often a stalled direction checks whether it may continue.
const STALL_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Delay of a stream for each lost packet, as TCP sends it again after this time.
const RETRANSMIT_DELAY_MS: u64 = 200;
/// How many ports are tried. Each must be free at the addresses of all first nodes.
const PORT_TRIES: usize = 20;
const FIRST_NODES: usize = 7;

/// The nodes' proxies. Clones are cheap.
#[derive(Debug, Clone)]
pub(in super::super) struct Proxies(Arc<ProxiesState>);

#[derive(Debug)]
struct ProxiesState {
    states: LinkStates,
    clock: Arc<dyn Clock>,
    /// The ports of all nodes, which have different addresses.
    http: u16,
    peer: u16,
    edge: u16,
    sos: u16,
    rng: Mutex<SeededRng>,
    /// The task of each node's proxy.
    running: Mutex<BTreeMap<usize, JoinSet<()>>>,
}

impl Proxies {
    /// Whether this system has loopback addresses other than 127.0.0.1.
    pub(in super::super) fn are_supported() -> bool {
        is_free((address(PROXIES, 1), 0))
    }

    /// Creates the network without any proxy.
    pub(in super::super) fn new(clock: Arc<dyn Clock>, rng: SeededRng) -> io::Result<Self> {
        let mut taken = Vec::new();
        let mut port = || {
            // A port that is free on 127.0.0.1 may be in use at the proxies' addresses.
            for _ in 0..PORT_TRIES {
                let free = ports::free(&taken)?;
                taken.push(free);
                if (1..=FIRST_NODES).all(|id| is_free((address(PROXIES, id), free.port()))) {
                    return Ok(free.port());
                }
            }
            Err(io::Error::from(io::ErrorKind::AddrInUse))
        };
        let http = port()?;
        let peer = port()?;
        let edge = port()?;
        let sos = port()?;
        let states = LinkStates::default();
        let running = Mutex::default();
        let rng = Mutex::new(rng);
        Ok(Self(Arc::new(ProxiesState { states, clock, http, peer, edge, sos, rng, running })))
    }

    pub(super) fn states(&self) -> &LinkStates {
        &self.0.states
    }

    fn rng(&self) -> SeededRng {
        self.0.rng.lock().fork()
    }

    fn upstream_address(&self, id: usize) -> SocketAddr {
        (address(NODES, id), self.0.peer).into()
    }

    /// Starts the proxy of a node.
    fn start_proxy(&self, id: usize) -> io::Result<()> {
        let at = SocketAddr::from((address(PROXIES, id), self.0.peer));
        let listener = std::net::TcpListener::bind(at)?;
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        let mut tasks = JoinSet::new();
        tasks.spawn(self.clone().accept_connections(id, listener, self.rng()));
        self.0.running.lock().insert(id, tasks);
        Ok(())
    }

    async fn accept_connections(self, id: usize, listener: TcpListener, mut rng: SeededRng) {
        // All connections end with the proxy.
        let mut connections = JoinSet::new();
        loop {
            while connections.try_join_next().is_some() {}
            // For example, too many files are open. A later try may succeed.
            let Ok((caller, from)) = listener.accept().await else {
                tokio::time::sleep(STALL_POLL_INTERVAL).await;
                continue;
            };
            let Some(caller_id) = node_at(from.ip()) else { continue };
            let there = (caller_id, id);
            let back = (id, caller_id);
            if self.0.states.of(there).cut == Some(CutMode::Refused) {
                continue;
            }
            connections.spawn(self.clone().proxy_connection(caller, there, back, rng.fork()));
        }
    }

    async fn proxy_connection(
        self,
        caller: TcpStream,
        there: Link,
        back: Link,
        mut rng: SeededRng,
    ) {
        let Ok(node) = TcpStream::connect(self.upstream_address(there.1)).await else { return };
        if caller.set_nodelay(true).is_err() || node.set_nodelay(true).is_err() {
            return;
        }
        let (from_caller, to_caller) = caller.into_split();
        let (from_node, to_node) = node.into_split();
        let other = rng.fork();
        tokio::select! {
            // If one direction ends, the other ends too.
            () = self.pump(there, from_caller, to_node, rng) => {}
            () = self.pump(back, from_node, to_caller, other) => {}
        }
    }

    /// Forwards one direction of a connection, until it ends or its link is refused.
    async fn pump(
        &self,
        link: Link,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
        mut rng: SeededRng,
    ) {
        let (pieces, mut waiting) = mpsc::channel::<(MonoMs, Vec<u8>)>(CHUNKS_MAX);
        let read =
            async {
                let mut buffer = vec![0; CHUNK_BYTES];
                while let Ok(length @ 1..) = from.read(&mut buffer).await {
                    let state = self.0.states.of(link);
                    let wait_ms =
                        match delivery_delays(super::LinkState { cut: None, ..state }, &mut rng)
                            .first()
                        {
                            Some(wait) => u64::try_from(wait.as_millis()).unwrap_or(0),
                            None => RETRANSMIT_DELAY_MS,
                        };
                    let due = self.0.clock.mono().plus_ms(wait_ms);
                    if pieces.send((due, buffer[..length].to_vec())).await.is_err() {
                        return;
                    }
                }
                // What was sent before the close still arrives.
                drop(pieces);
                std::future::pending().await
            };
        let write = async {
            while let Some((due, piece)) = waiting.recv().await {
                // Even a sleep of 0 ms waits for a tick of the timer. On a busy machine, pieces
                // would then come faster than they leave, and a healthy link would seem dead.
                if let left_ms @ 1.. = due.since(self.0.clock.mono()) {
                    tokio::time::sleep(Duration::from_millis(left_ms)).await;
                }
                while self.0.states.of(link).cut == Some(CutMode::Silent) {
                    tokio::time::sleep(STALL_POLL_INTERVAL).await;
                }
                if self.0.states.of(link).cut.is_some() || to.write_all(&piece).await.is_err() {
                    return;
                }
            }
        };
        tokio::select! {
            () = read => {}
            () = write => {}
        }
    }
}

impl Sandbox for Proxies {
    fn allocate(&mut self, id: usize, _node_index: usize) -> io::Result<NodeResources> {
        self.start_proxy(id)?;
        let at_port = |port| SocketAddr::from((address(NODES, id), port));
        Ok(NodeResources {
            http: at_port(self.0.http),
            peer: at_port(self.0.peer),
            advertised: Some((address(PROXIES, id), self.0.peer).into()),
            edge: at_port(self.0.edge),
            sos: at_port(self.0.sos),
            data: None,
        })
    }

    fn release(&mut self, id: usize) {
        self.0.running.lock().remove(&id);
    }

    fn command(&self, _id: usize, program: &Path) -> Command {
        Command::new(program)
    }
}

fn address(sort: u8, id: usize) -> Ipv4Addr {
    let [.., high] = (id / HOSTS_PER_SUBNET).to_be_bytes();
    let [.., low] = (id % HOSTS_PER_SUBNET + 1).to_be_bytes();
    Ipv4Addr::new(127, sort, high, low)
}

fn is_free(at: (Ipv4Addr, u16)) -> bool {
    std::net::TcpListener::bind(at).is_ok()
}

/// The node that sends from an address.
fn node_at(address: IpAddr) -> Option<usize> {
    let IpAddr::V4(address) = address else { return None };
    let [127, NODES, high, low] = address.octets() else { return None };
    Some(usize::from(high) * HOSTS_PER_SUBNET + usize::from(low).checked_sub(1)?)
}

#[cfg(test)]
mod tests {
    use super::super::{Network, Slowness};
    use super::*;
    use forwarding::clock::SystemClock;

    /// Creates a link from node 1 to node 2, which returns all bytes.
    async fn link() -> (Network, TcpStream) {
        let clock = Arc::new(SystemClock::new());
        let proxies = Proxies::new(clock, SeededRng::of(1, "proxies")).unwrap();
        let mut sandbox = proxies.clone();
        sandbox.allocate(1, 0).unwrap();
        let place = sandbox.allocate(2, 1).unwrap();
        let echo = TcpListener::bind(place.peer).await.unwrap();
        tokio::spawn(async move {
            let (stream, _) = echo.accept().await.unwrap();
            let (mut from, mut to) = stream.into_split();
            let _ended = tokio::io::copy(&mut from, &mut to).await;
        });
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind((address(NODES, 1), 0).into()).unwrap();
        let stream = socket.connect(place.advertised_address()).await.unwrap();
        (Network::Proxies(proxies), stream)
    }

    async fn echoed(stream: &mut TcpStream) -> bool {
        stream.write_all(b"x").await.unwrap();
        let mut byte = [0];
        let read = tokio::time::timeout(Duration::from_millis(300), stream.read_exact(&mut byte));
        read.await.is_ok_and(|read| read.is_ok())
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs all of 127.0.0.0/8")]
    async fn a_silent_cut_stalls_one_direction_and_loses_nothing() {
        let (network, mut stream) = link().await;
        assert!(echoed(&mut stream).await);
        network.cut(&[(2, 1)], CutMode::Silent).await;
        assert!(!echoed(&mut stream).await, "the response did not come");
        network.repair(&[(2, 1)]).await;
        let mut late = [0];
        stream.read_exact(&mut late).await.unwrap();
        assert!(echoed(&mut stream).await);
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs all of 127.0.0.0/8")]
    async fn a_refused_link_ends_connections_and_takes_no_new_ones() {
        let (network, mut stream) = link().await;
        assert!(echoed(&mut stream).await);
        network.cut(&[(1, 2)], CutMode::Refused).await;
        assert!(!echoed(&mut stream).await);
        assert_eq!(stream.read(&mut [0]).await.unwrap_or(0), 0, "it has ended");
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs all of 127.0.0.0/8")]
    async fn a_slow_link_is_slow() {
        let (network, mut stream) = link().await;
        assert!(echoed(&mut stream).await);
        let slow = Slowness { delay_ms: 500.0, jitter_ms: 0.0, loss: 0.0, repeat: 0.0 };
        network.slow_down_links(&[(1, 2)], Some(slow)).await;
        assert!(!echoed(&mut stream).await, "within 300 ms");
        network.slow_down_links(&[(1, 2)], None).await;
    }
}
