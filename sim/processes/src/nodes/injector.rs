//! The fault injector for node processes. It kills and restarts them, and waits until they are
//! ready and every partition has all its replicas. `hansom chaos` calls it with random faults, and
//! `hansom demo` with a fixed schedule.

pub(crate) mod crash;

use crate::nodes::partitions::{Partitions, UnderReplicated};
use crate::nodes::process::{Cluster, ClusterError};
use api::Addresses;
use parking_lot::{Mutex, MutexGuard};
use proto::units::Clock;
use sim_harness::clients::addresses::NodeAddresses;
use sim_harness::clients::client::Client;
use sim_harness::node_metrics::Counters;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How long a node may take to become ready, in wall time.
pub(crate) const READY_TIMEOUT_S: u64 = 30;
/// A node with an empty disk is ready only after the grace period and the rebuild of its replicas.
const JOIN_TIMEOUT_S: u64 = 180;
/// How often nodes are checked for readiness, and for having ended.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often all nodes are queried for their replicas.
const REPLICA_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout of one check.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// The default number of replicas of each partition, if there are enough nodes.
const REPLICAS: usize = 3;

/// Owns the node processes of a run.
#[derive(Debug)]
pub(crate) struct FaultInjector {
    cluster: Mutex<Cluster>,
    pub(crate) clock: Arc<dyn Clock>,
    /// What killed nodes had counted.
    saved_counters: Mutex<Counters>,
}

impl FaultInjector {
    pub(crate) fn new(cluster: Cluster, clock: Arc<dyn Clock>) -> Self {
        Self { cluster: Mutex::new(cluster), clock, saved_counters: Mutex::default() }
    }

    pub(crate) fn cluster(&self) -> MutexGuard<'_, Cluster> {
        self.cluster.lock()
    }

    pub(crate) fn addresses(&self) -> NodeAddresses {
        self.cluster().addresses().clone()
    }

    /// The addresses for emergencies.
    pub(crate) fn sos_addresses(&self) -> NodeAddresses {
        self.cluster().sos_addresses().clone()
    }

    pub(crate) fn node_count(&self) -> usize {
        self.cluster().addresses().node_count()
    }

    /// Returns the name of the node at each node index, such as `n1`.
    pub(crate) fn names(&self) -> Vec<String> {
        (0..self.node_count()).map(|node_index| self.cluster().name(node_index)).collect()
    }

    pub(crate) fn log_tails(&self) -> String {
        self.cluster().log_tails()
    }

    /// Returns the sum of what killed nodes had counted, and of what the first `nodes` nodes behind
    /// `client` count now. A node that returns no metrics is left out.
    pub(crate) async fn counters(&self, client: &Client, nodes: usize) -> Counters {
        let mut counters = self.saved_counters.lock().clone();
        for node in 0..nodes {
            if let Ok(text) = client.get_text(node, "/metrics").await {
                counters.add(&Counters::parse(&text));
            }
        }
        counters
    }

    /// Reads a node's counters before it is killed, because they start again from zero.
    pub(crate) async fn save_counters(&self, node_index: usize, client: &Client) {
        if let Ok(Ok(text)) = timeout(POLL_TIMEOUT, client.get_text(node_index, "/metrics")).await {
            let counters = Counters::parse(&text);
            self.saved_counters.lock().add(&counters);
        }
    }

    /// Restarts a node, and waits until it is ready.
    pub(crate) async fn restart(
        &self,
        node_index: usize,
        client: &Client,
    ) -> Result<(), ClusterError> {
        self.cluster().spawn(node_index)?;
        self.ready_unless_exited(node_index, client).await
    }

    /// Waits until every node is ready.
    pub(crate) async fn all_ready(&self, client: &Client) -> Result<(), ClusterError> {
        for node_index in 0..self.node_count() {
            self.ready_unless_exited(node_index, client).await?;
        }
        Ok(())
    }

    /// Waits until a node is ready. Fails early if any node exits.
    async fn ready_unless_exited(
        &self,
        node_index: usize,
        client: &Client,
    ) -> Result<(), ClusterError> {
        tokio::select! {
            biased;
            exited = self.wait_for_exit() => Err(exited),
            ready = self.ready(node_index, client) => ready,
        }
    }

    /// Waits until a node is ready, for at most [`READY_TIMEOUT_S`] unless it has just joined.
    pub(crate) async fn ready(
        &self,
        node_index: usize,
        client: &Client,
    ) -> Result<(), ClusterError> {
        let began = self.clock.mono();
        let mut within_s = READY_TIMEOUT_S;
        loop {
            let Err(says) = self.check_ready(node_index, client).await else { return Ok(()) };
            if says.contains("has just joined") {
                within_s = JOIN_TIMEOUT_S;
            }
            if self.clock.mono().since(began) > within_s * 1000 {
                let node = self.cluster().name(node_index);
                return Err(ClusterError::NotReady { node, within_s, says });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn check_ready(&self, node_index: usize, client: &Client) -> Result<(), String> {
        match timeout(POLL_TIMEOUT, client.get_text(node_index, "/readyz")).await {
            Ok(said) => said.map(drop),
            Err(_slow) => Err("nothing".into()),
        }
    }

    /// Returns when a node has ended without having been killed.
    pub(crate) async fn wait_for_exit(&self) -> ClusterError {
        loop {
            let ended = self.cluster().check_running();
            if let Err(error) = ended {
                return error;
            }
            tokio::time::sleep(POLL_INTERVAL * 4).await;
        }
    }

    /// Waits until every node sees all members. The time is limited, because it only decides in
    /// which column requests are counted.
    pub(crate) async fn wait_for_full_membership(&self, client: &Client) {
        let nodes = self.node_count();
        let began = self.clock.mono();
        for node_index in 0..nodes {
            while self.clock.mono().since(began) < READY_TIMEOUT_S * 1000 {
                let response =
                    timeout(POLL_TIMEOUT, client.get_text(node_index, "/v1/cluster")).await;
                if let Ok(Ok(text)) = response
                    && let Ok(cluster) = serde_json::from_str::<Addresses>(&text)
                    && cluster.ready
                    && cluster.members.len() == nodes
                {
                    break;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Returns the replicas of all partitions, as the running nodes report them.
    pub(crate) async fn partitions(&self, client: &Client) -> Partitions {
        let addresses = self.cluster().reachable();
        Partitions::request(client, &addresses).await
    }

    /// Waits until no partition lacks a replica, but at most `within_ms`. Returns what is still
    /// missing, and the last reports.
    pub(crate) async fn wait_replicated(
        &self,
        client: &Client,
        within_ms: u64,
    ) -> (Vec<UnderReplicated>, Partitions) {
        let began = self.clock.mono();
        loop {
            let partitions = self.partitions(client).await;
            let living: BTreeSet<String> = self.cluster().live_nodes().into_iter().collect();
            let lacking = partitions.under_replicated(&living, REPLICAS.min(self.node_count()));
            if lacking.is_empty() || self.clock.mono().since(began) >= within_ms {
                return (lacking, partitions);
            }
            tokio::time::sleep(REPLICA_POLL_INTERVAL).await;
        }
    }
}
