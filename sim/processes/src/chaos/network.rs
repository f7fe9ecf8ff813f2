//! The links between nodes. Each direction of a link can be cut, repaired and slowed down
//! separately. Clients always reach every node, so that both sides of a cut get requests.
//!
//! [`namespaces`] use real networks: one for each node, in a namespace of this process, so that the
//! host's network is never changed. If that is not permitted, [`proxies`] on loopback stand between
//! the nodes. They need more loopback addresses than macOS has. There, nodes connect directly.

pub(super) mod addresses;
mod local_port;
pub(super) mod namespaces;
pub(super) mod proxies;
mod relay;

use crate::nodes::process::{Loopback, Sandbox};
use namespaces::Namespaces;
use parking_lot::Mutex;
use proxies::Proxies;
use serde::Serialize;
use sim_harness::random::SeededRng;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// One direction of a link, as the numbers of the sender and the receiver.
pub(super) type Link = (usize, usize);

/// How a link is cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) enum CutMode {
    /// Packets are lost, and the sender gets no error.
    Silent,
    /// The sender gets an error at once.
    Refused,
}

/// How slow a link is.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Slowness {
    /// Minimum delay of each packet.
    pub(super) delay_ms: f64,
    /// Maximum additional delay. It is random, so packets overtake each other.
    pub(super) jitter_ms: f64,
    /// Probability that a packet is lost.
    pub(super) loss: f64,
    /// Probability that a packet arrives twice.
    pub(super) repeat: f64,
}

impl Slowness {
    /// Creates a bad link, as they still occur in use.
    pub(super) fn bad(rng: &mut SeededRng) -> Self {
        Self {
            delay_ms: rng.between(10.0, 80.0),
            jitter_ms: rng.between(0.0, 40.0),
            loss: rng.between(0.0, 0.03),
            repeat: rng.between(0.0, 0.02),
        }
    }

    /// Creates a busy link: packets are late, but none is lost.
    pub(super) fn busy(rng: &mut SeededRng) -> Self {
        let delay_ms = rng.between(1.0, 15.0);
        let jitter_ms = rng.between(0.0, 10.0);
        Self { delay_ms, jitter_ms, loss: 0.0, repeat: rng.between(0.0, 0.01) }
    }
}

/// The current state of a link.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct LinkState {
    cut: Option<CutMode>,
    slow: Option<Slowness>,
}

/// The states of all links. Two faults may affect the same link, and each can be undone separately.
#[derive(Debug, Default)]
pub(super) struct LinkStates {
    links: Mutex<BTreeMap<Link, LinkState>>,
    /// Delays that outlast the faults which slow the same links down meanwhile.
    delays: Mutex<BTreeMap<Link, Option<Slowness>>>,
}

impl LinkStates {
    fn of(&self, link: Link) -> LinkState {
        let state = self.links.lock().get(&link).copied().unwrap_or_default();
        LinkState { slow: self.delays.lock().get(&link).copied().flatten().or(state.slow), ..state }
    }

    fn change(&self, links: &[Link], change: impl Fn(&mut LinkState)) {
        let mut states = self.links.lock();
        for link in links {
            change(states.entry(*link).or_default());
        }
    }
}

/// The links.
#[derive(Debug, Clone)]
pub(super) enum Network {
    /// Each node has its own network.
    Namespaces(Namespaces),
    /// All nodes are on loopback.
    Proxies(Proxies),
    /// All nodes are on 127.0.0.1, and the states of links have no effect.
    Direct(Arc<LinkStates>),
}

impl Network {
    /// The name for reports.
    pub(super) const fn as_str(&self) -> &'static str {
        match self {
            Self::Namespaces(_) => "namespaces",
            Self::Proxies(_) => "proxies",
            Self::Direct(_) => "direct links",
        }
    }

    /// The address of this process, which every node reaches during all faults.
    pub(super) fn hub(&self) -> IpAddr {
        match self {
            Self::Namespaces(_) => addresses::HUB_ADDRESS.into(),
            Self::Proxies(_) | Self::Direct(_) => Ipv4Addr::LOCALHOST.into(),
        }
    }

    /// Where a service of this process listens if every node must find it on its own machine: at
    /// 127.0.0.1 and the same port. There can be one.
    pub(super) fn local_service(&self) -> SocketAddr {
        match self {
            Self::Namespaces(_) => (addresses::HUB_ADDRESS, addresses::LOCAL_PORT).into(),
            Self::Proxies(_) | Self::Direct(_) => (Ipv4Addr::LOCALHOST, 0).into(),
        }
    }

    /// Where nodes run on this network.
    pub(super) fn sandbox(&self) -> Box<dyn Sandbox> {
        match self {
            Self::Namespaces(namespaces) => Box::new(namespaces.clone()),
            Self::Proxies(proxies) => Box::new(proxies.clone()),
            Self::Direct(_) => Box::new(Loopback::default()),
        }
    }

    fn states(&self) -> &LinkStates {
        match self {
            Self::Namespaces(namespaces) => namespaces.states(),
            Self::Proxies(proxies) => proxies.states(),
            Self::Direct(states) => states,
        }
    }

    pub(super) async fn cut(&self, links: &[Link], how: CutMode) {
        self.states().change(links, |state| state.cut = Some(how));
        self.apply(links).await;
    }

    /// Repairs cut links.
    pub(super) async fn repair(&self, links: &[Link]) {
        self.states().change(links, |state| state.cut = None);
        self.apply(links).await;
    }

    /// Slows links down. `None` restores their speed.
    pub(super) async fn slow_down_links(&self, links: &[Link], how: Option<Slowness>) {
        self.states().change(links, |state| state.slow = how);
        self.apply(links).await;
    }

    /// Like [`Self::slow_down_links`], and takes precedence over it.
    pub(super) async fn delay(&self, links: &[Link], how: Option<Slowness>) {
        self.states().delays.lock().extend(links.iter().map(|link| (*link, how)));
        self.apply(links).await;
    }

    async fn apply(&self, links: &[Link]) {
        match self {
            Self::Namespaces(namespaces) => namespaces.apply(links).await,
            // Proxies read the state for each piece that they forward.
            Self::Proxies(_) | Self::Direct(_) => {}
        }
    }
}
