//! Runs chitchat with this crate's settings, over a [`Transport`].
//!
//! The settings were measured. With them, four peers detect a SIGKILL in 0.6 s; with the library's
//! defaults, whose prior interval is 5 s, in 2.9 s. "phi" here is the silence divided by the
//! smoothed mean interval between heartbeats, not a log-probability. Heartbeats also count when
//! they arrive in another member's digest, so the mean is about half the gossip interval.

use crate::config::Config;
use crate::member::Member;
use crate::properties::{self, GossipedMember};
use crate::transport::Transport;
use arc_swap::ArcSwap;
use async_trait::async_trait;
use chitchat::transport::Socket;
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, ChitchatMessage, Deserializable,
    FailureDetectorConfig, NodeState, Serializable,
};
use parking_lot::Mutex;
use proto::NodeId;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// How often a member gossips with three others, and how often it checks which members are alive.
pub const GOSSIP_INTERVAL: Duration = Duration::from_millis(100);
/// A member is silent when no heartbeat has arrived for this many mean intervals.
const PHI_THRESHOLD: f64 = 8.0;
/// Heartbeat intervals that the mean is taken over.
const SAMPLING_WINDOW: usize = 100;
/// Longer intervals come from a pause and do not count for the mean.
const HEARTBEAT_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// How long a dead generation is remembered. It takes a line in every digest for half of this time,
/// so a node that restarts every 5 s adds one line. A forgotten member is found again as a seed.
const DEAD_GRACE: Duration = Duration::from_secs(10);
/// How long a deleted property is remembered. This crate deletes none.
const DELETED_GRACE: Duration = Duration::from_secs(60);

pub(crate) async fn start(
    config: &Config,
    me: &Member,
    socket: GossipSocket,
) -> Result<ChitchatHandle, String> {
    let chitchat = ChitchatConfig {
        chitchat_id: ChitchatId::new(me.id.0.to_string(), me.generation, me.peer),
        cluster_id: config.cluster.clone(),
        gossip_interval: GOSSIP_INTERVAL,
        listen_addr: me.peer,
        // chitchat would call them for ever. `Membership` calls the current ones instead.
        seed_nodes: Vec::new(),
        failure_detector_config: FailureDetectorConfig {
            phi_threshold: PHI_THRESHOLD,
            sampling_window_size: SAMPLING_WINDOW,
            max_interval: HEARTBEAT_INTERVAL_MAX,
            // The prior mean, with the weight of five intervals. The default of 5 s would delay the
            // detection of a new peer's death.
            initial_interval: GOSSIP_INTERVAL,
            dead_node_grace_period: DEAD_GRACE,
        },
        marked_for_deletion_grace_period: DELETED_GRACE,
        catchup_callback: None,
        extra_liveness_predicate: None,
    };
    let transport = SingleSocketTransport(Mutex::new(Some(socket)));
    chitchat::spawn_chitchat(chitchat, properties::initial_properties(me), &transport)
        .await
        .map_err(|error| error.to_string())
}

/// Returns the live processes except `me` whose properties have arrived, in order of (id,
/// generation).
pub(crate) fn live_members(
    me: &ChitchatId,
    live: &BTreeMap<ChitchatId, NodeState>,
) -> Vec<GossipedMember> {
    live.iter()
        .filter(|(id, _)| *id != me)
        .filter_map(|(id, state)| {
            let node = NodeId(id.node_id.parse().ok()?);
            properties::read(node, id.generation_id, |key| state.get(key))
        })
        .collect()
}

/// Returns the addresses of live processes that have moved since their start. chitchat keeps
/// sending to the address with which a process started.
pub(crate) fn changed_addresses(
    me: &ChitchatId,
    live: &BTreeMap<ChitchatId, NodeState>,
) -> Vec<SocketAddr> {
    let moved = |(id, state): (&ChitchatId, &NodeState)| {
        let peer = state.get(properties::PEER_KEY)?.parse().ok()?;
        (id != me && peer != id.gossip_advertise_addr).then_some(peer)
    };
    live.iter().filter_map(moved).collect()
}

/// A transport that opens the one socket it was given.
struct SingleSocketTransport(Mutex<Option<GossipSocket>>);

#[async_trait]
impl chitchat::transport::Transport for SingleSocketTransport {
    async fn open(&self, _listen_addr: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        let socket = self.0.lock().take();
        match socket {
            Some(socket) => Ok(Box::new(socket)),
            None => Err(anyhow::anyhow!("the socket is already open")),
        }
    }
}

/// A [`Transport`] as the socket that chitchat expects.
pub(crate) struct GossipSocket {
    pub(crate) transport: Box<dyn Transport>,
    /// The current address of this member.
    pub(crate) own_address: Arc<ArcSwap<SocketAddr>>,
}

#[async_trait]
impl Socket for GossipSocket {
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> anyhow::Result<()> {
        match message {
            // chitchat also calls dead processes, such as this member's previous generation.
            ChitchatMessage::Syn { .. } if to == **self.own_address.load() => {}
            ChitchatMessage::Syn { .. } => self.transport.send(to, message.serialize_to_vec()),
            // chitchat replies to a message before it receives the next one.
            ChitchatMessage::SynAck { .. }
            | ChitchatMessage::Ack { .. }
            | ChitchatMessage::BadCluster => self.transport.reply(message.serialize_to_vec()),
        }
        Ok(())
    }

    /// May be dropped while it waits. The address is a placeholder, because a reply needs none.
    async fn recv(&mut self) -> anyhow::Result<(SocketAddr, ChitchatMessage)> {
        while let Some(bytes) = poll_fn(|cx| self.transport.poll_receive(cx)).await {
            match ChitchatMessage::deserialize(&mut &bytes[..]) {
                Ok(message) => return Ok((([0; 4], 0).into(), message)),
                Err(error) => tracing::debug!(%error, "dropped an invalid gossip message"),
            }
        }
        anyhow::bail!("the transport has closed")
    }
}
