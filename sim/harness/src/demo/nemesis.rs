//! Starts, kills and restarts the nodes of a run. It also waits until restarted nodes are ready and
//! every partition has all its replicas. [`super::script`] decides what is done when.

use super::READY_WITHIN_S;
use crate::clients::addresses::NodeAddresses;
use crate::clients::client::Client;
use crate::nodes::metrics::Counters;
use crate::nodes::partitions::{Lacking, Partitions};
use crate::nodes::process::{Cluster, ClusterError};
use api::Addresses;
use parking_lot::{Mutex, MutexGuard};
use proto::units::{Clock, MonoMs};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How often nodes are checked for readiness, and for having ended.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// How often all nodes are queried for their replicas.
const PARTITIONS_EVERY: Duration = Duration::from_millis(250);
/// Timeout of one check.
const LOOK_WITHIN: Duration = Duration::from_secs(1);
/// The default number of replicas of each partition, if there are enough nodes.
const REPLICAS: usize = 3;

/// The node processes.
#[derive(Debug)]
pub(crate) struct Nemesis {
    cluster: Mutex<Cluster>,
    pub(crate) clock: Arc<dyn Clock>,
    before: Mutex<Counters>,
}

impl Nemesis {
    pub(crate) fn new(cluster: Cluster, clock: Arc<dyn Clock>) -> Self {
        Self { cluster: Mutex::new(cluster), clock, before: Mutex::default() }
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

    pub(crate) fn tails(&self) -> String {
        self.cluster().tails()
    }

    /// Returns the sum of what killed nodes had counted, and of what the first `nodes` nodes behind
    /// `client` count now. A node that returns no metrics is left out.
    pub(crate) async fn counters(&self, client: &Client, nodes: usize) -> Counters {
        let mut counters = self.before.lock().clone();
        for node in 0..nodes {
            if let Ok(text) = client.text_of(node, "/metrics").await {
                counters.add(&Counters::parse(&text));
            }
        }
        counters
    }

    /// Reads a node's counters before it is killed, because they start again from zero.
    pub(crate) async fn remember(&self, node_index: usize, client: &Client) {
        if let Ok(Ok(text)) = timeout(LOOK_WITHIN, client.text_of(node_index, "/metrics")).await {
            let counters = Counters::parse(&text);
            self.before.lock().add(&counters);
        }
    }

    /// Kills a node with SIGKILL. Returns the time.
    pub(crate) fn kill(&self, node_index: usize) -> MonoMs {
        let now = self.clock.mono();
        self.cluster().kill(node_index);
        now
    }

    /// Restarts a node, and waits until it is ready. Returns the time of the start, and how long it
    /// took.
    pub(crate) async fn revive(
        &self,
        node_index: usize,
        client: &Client,
    ) -> Result<(MonoMs, u64), ClusterError> {
        let started = self.clock.mono();
        self.cluster().spawn(node_index)?;
        self.ready(node_index, client).await?;
        Ok((started, self.clock.mono().since(started)))
    }

    /// Waits until every node is ready.
    pub(crate) async fn all_ready(&self, client: &Client) -> Result<(), ClusterError> {
        for node_index in 0..self.node_count() {
            self.ready(node_index, client).await?;
        }
        Ok(())
    }

    pub(crate) async fn ready(
        &self,
        node_index: usize,
        client: &Client,
    ) -> Result<(), ClusterError> {
        let began = self.clock.mono();
        loop {
            self.cluster().ended()?;
            let Err(says) = self.says_ready(node_index, client).await else { return Ok(()) };
            if self.clock.mono().since(began) > READY_WITHIN_S * 1000 {
                let node = self.cluster().name(node_index);
                let within_s = READY_WITHIN_S;
                return Err(ClusterError::NotReady { node, within_s, says });
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Waits until a node is ready, but at most `within_ms`. Returns how long it took, or the
    /// node's last response.
    pub(crate) async fn ready_within(
        &self,
        node_index: usize,
        client: &Client,
        within_ms: u64,
    ) -> Result<u64, String> {
        let began = self.clock.mono();
        loop {
            let said = self.says_ready(node_index, client).await;
            let took_ms = self.clock.mono().since(began);
            match said {
                Ok(()) => return Ok(took_ms),
                Err(says) if took_ms > within_ms => return Err(says),
                Err(_not_yet) => tokio::time::sleep(LOOK_EVERY).await,
            }
        }
    }

    async fn says_ready(&self, node_index: usize, client: &Client) -> Result<(), String> {
        match timeout(LOOK_WITHIN, client.text_of(node_index, "/readyz")).await {
            Ok(said) => said.map(drop),
            Err(_slow) => Err("nothing".into()),
        }
    }

    /// Returns when a node has ended without having been killed.
    pub(crate) async fn watch(&self) -> ClusterError {
        loop {
            let ended = self.cluster().ended();
            if let Err(error) = ended {
                return error;
            }
            tokio::time::sleep(LOOK_EVERY * 4).await;
        }
    }

    /// Waits until every node sees all members. The time is limited, because it only decides in
    /// which column requests are counted.
    pub(crate) async fn seen_by_all(&self, client: &Client) {
        let nodes = self.node_count();
        let began = self.clock.mono();
        for node_index in 0..nodes {
            while self.clock.mono().since(began) < READY_WITHIN_S * 1000 {
                let requested =
                    timeout(LOOK_WITHIN, client.text_of(node_index, "/v1/cluster")).await;
                if let Ok(Ok(text)) = requested
                    && let Ok(cluster) = serde_json::from_str::<Addresses>(&text)
                    && cluster.ready
                    && cluster.members.len() == nodes
                {
                    break;
                }
                tokio::time::sleep(LOOK_EVERY).await;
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
    pub(crate) async fn whole(
        &self,
        client: &Client,
        within_ms: u64,
    ) -> (Vec<Lacking>, Partitions) {
        let began = self.clock.mono();
        loop {
            let partitions = self.partitions(client).await;
            let living: BTreeSet<String> = self.cluster().living().into_iter().collect();
            let lacking = partitions.lacking(&living, REPLICAS.min(self.node_count()));
            if lacking.is_empty() || self.clock.mono().since(began) >= within_ms {
                return (lacking, partitions);
            }
            tokio::time::sleep(PARTITIONS_EVERY).await;
        }
    }
}
