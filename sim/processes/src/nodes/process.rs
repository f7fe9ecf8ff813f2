//! Real node processes. They can be started, stopped, killed with SIGKILL, and restarted on the
//! same disk. If a disk is lost, a new node replaces the old one. A `Sandbox` decides where nodes
//! run, by default on loopback. Dropping a cluster kills all its processes.

mod kill_on_drop;
mod node;
pub(crate) mod sandbox;

pub use kill_on_drop::KillOnDrop;
pub use node::Node;
pub use sandbox::NodeResources;
pub(crate) use sandbox::Sandbox;

use rustix::process::Signal;
pub(crate) use sandbox::Loopback;
use sim_harness::clients::addresses::NodeAddresses;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitStatus;

/// Maximum number of lines that are shown of each log after a failure.
const TAIL_LINES: usize = 12;

/// What to start.
#[derive(Debug, Clone)]
pub struct ClusterSpec {
    /// Path of the `hansom` binary.
    pub program: PathBuf,
    pub nodes: usize,
    /// Directory for data and logs.
    pub directory: PathBuf,
    /// Flags for every node.
    pub flags: Vec<String>,
    /// The shared cluster key.
    pub key: String,
    /// Whether nodes listen for edge gateways.
    pub edge: bool,
}

/// Why a cluster could not be started, or a node ended.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// A port, a directory or a log file is not available.
    #[error("cannot {what}: {source}")]
    Prepare {
        /// The action that failed.
        what: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The binary could not be started.
    #[error("cannot start {program}: {source}", program = program.display())]
    Start {
        /// Path of the binary.
        program: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// A node process ended by itself.
    #[error("node {node} exited unexpectedly ({status})")]
    Ended {
        /// Name of the node.
        node: String,
        status: ExitStatus,
    },
    /// A node runs, but did not become ready.
    #[error("node {node} was not ready within {within_s} s; its last response: {says}")]
    NotReady {
        /// Name of the node.
        node: String,
        /// The timeout, in seconds.
        within_s: u64,
        /// The last response of its `/readyz`, or why there was none.
        says: String,
    },
}

/// A cluster of node processes.
#[derive(Debug)]
pub struct Cluster {
    plan: ClusterSpec,
    sandbox: Box<dyn Sandbox>,
    nodes: Vec<Node>,
    /// A node that has joined and does not have a node index yet.
    joiner: Option<Node>,
    addresses: NodeAddresses,
    sos_addresses: NodeAddresses,
    /// A cluster numbers its first nodes in the order of the seed list, and later ones in the order
    /// of their joins. So the ids are known here, as long as nodes join one at a time.
    last_id: usize,
}

/// The value of `--seeds` that names these nodes.
fn seed_list(nodes: &[Node]) -> String {
    let peers: Vec<String> =
        nodes.iter().map(|node| node.place.advertised_address().to_string()).collect();
    peers.join(",")
}

/// The flag by which a node finds these nodes.
pub fn seed_flag(nodes: &[Node]) -> Vec<String> {
    vec!["--seeds".into(), seed_list(nodes)]
}

impl Cluster {
    /// Starts all nodes on loopback. They are not ready yet.
    pub fn start(plan: ClusterSpec) -> Result<Self, ClusterError> {
        Self::start_on(plan, Box::new(Loopback::default()))
    }

    /// Starts all nodes in another sandbox.
    pub(crate) fn start_on(
        plan: ClusterSpec,
        sandbox: Box<dyn Sandbox>,
    ) -> Result<Self, ClusterError> {
        let mut cluster = Self::prepare_on(plan, sandbox)?;
        for node_index in 0..cluster.nodes.len() {
            cluster.spawn(node_index)?;
        }
        Ok(cluster)
    }

    /// Reserves the addresses and directories of all nodes. No node runs before its
    /// [`spawn`](Self::spawn).
    pub(crate) fn prepare_on(
        plan: ClusterSpec,
        mut sandbox: Box<dyn Sandbox>,
    ) -> Result<Self, ClusterError> {
        let mut nodes = Vec::new();
        for node_index in 0..plan.nodes {
            nodes.push(Node::new(node_index + 1, node_index, &plan.directory, &mut *sandbox)?);
        }
        let seeds = seed_flag(&nodes);
        nodes.iter_mut().for_each(|node| node.own_flags.clone_from(&seeds));
        let last_id = nodes.len();
        let addresses = NodeAddresses::new(nodes.iter().map(|node| node.place.http).collect());
        let sos_addresses = NodeAddresses::new(nodes.iter().map(|node| node.place.sos).collect());
        Ok(Self { plan, sandbox, nodes, joiner: None, addresses, sos_addresses, last_id })
    }

    /// The addresses for clients.
    pub const fn addresses(&self) -> &NodeAddresses {
        &self.addresses
    }

    /// The addresses for emergencies.
    pub const fn sos_addresses(&self) -> &NodeAddresses {
        &self.sos_addresses
    }

    /// Gives a node index to another node.
    fn install_node(&mut self, node_index: usize, node: Node) {
        self.addresses.set_address(node_index, node.place.http);
        self.sos_addresses.set_address(node_index, node.place.sos);
        self.nodes[node_index] = node;
    }

    /// The addresses for edge gateways, by node index.
    pub fn edges(&self) -> Vec<SocketAddr> {
        self.nodes.iter().map(|node| node.place.edge).collect()
    }

    /// The process ids of the running nodes, by node index.
    pub fn processes(&self) -> Vec<u32> {
        (0..self.nodes.len()).filter_map(|node_index| self.process(node_index)).collect()
    }

    /// The name of the node at a node index.
    pub fn name(&self, node_index: usize) -> String {
        self.nodes[node_index].name()
    }

    /// The id in the cluster of the node at a node index.
    pub(crate) fn member(&self, node_index: usize) -> usize {
        self.nodes[node_index].member
    }

    /// The data directory of the node at a node index.
    pub(crate) fn data(&self, node_index: usize) -> PathBuf {
        self.nodes[node_index].data.clone()
    }

    /// The directory of all data and logs.
    pub(crate) fn directory(&self) -> PathBuf {
        self.plan.directory.clone()
    }

    /// The number by which the sandbox knows the node at a node index.
    pub(crate) fn id(&self, node_index: usize) -> usize {
        self.nodes[node_index].id
    }

    fn all(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().chain(&self.joiner)
    }

    /// The names of all nodes that have not been found dead.
    pub fn live_nodes(&self) -> Vec<String> {
        self.all().filter(|node| node.child.is_some()).map(Node::name).collect()
    }

    /// The live nodes with their client addresses, including the one that has no node index yet.
    pub(crate) fn reachable(&self) -> Vec<(SocketAddr, String)> {
        let living = self.all().filter(|node| node.child.is_some());
        living.map(|node| (node.place.http, node.name())).collect()
    }

    /// Kills a node, deletes its disk, and starts a new node at its node index. The new node has
    /// its own addresses, and gets a new id.
    pub fn replace(&mut self, node_index: usize) -> Result<(), ClusterError> {
        self.kill(node_index);
        self.delete_disk(node_index)?;
        let new = self.prepare_node(node_index)?;
        self.install_node(node_index, new);
        self.spawn(node_index)
    }

    /// Starts an additional node, which will get this node index later. Returns its name.
    pub(crate) fn start_joiner(&mut self, node_index: usize) -> Result<String, ClusterError> {
        let mut joiner = self.prepare_node(node_index)?;
        joiner.launch(&self.plan, &*self.sandbox)?;
        let name = joiner.name();
        self.joiner = Some(joiner);
        Ok(name)
    }

    /// The client address of the node that has no node index yet.
    pub(crate) fn joiner(&self) -> Option<SocketAddr> {
        self.joiner.as_ref().map(|joiner| joiner.place.http)
    }

    /// Gives the node index to the additional node. Kills the old node, and deletes its disk.
    pub(crate) fn promote_joiner(&mut self, node_index: usize) -> Result<(), ClusterError> {
        self.kill(node_index);
        self.delete_disk(node_index)?;
        if let Some(joiner) = self.joiner.take() {
            self.install_node(node_index, joiner);
        }
        Ok(())
    }

    /// Kills the additional node and deletes its disk, because it could not join.
    pub(crate) fn remove_joiner(&mut self) {
        if let Some(mut joiner) = self.joiner.take() {
            joiner.end();
            let _gone = std::fs::remove_dir_all(&joiner.data);
            self.sandbox.release(joiner.id);
        }
    }

    fn prepare_node(&mut self, node_index: usize) -> Result<Node, ClusterError> {
        self.last_id += 1;
        let node = Node::new(self.last_id, node_index, &self.plan.directory, &mut *self.sandbox)?;
        Ok(Node { own_flags: seed_flag(&self.nodes), ..node })
    }

    /// Deletes the disk of the node at a node index.
    fn delete_disk(&mut self, node_index: usize) -> Result<(), ClusterError> {
        let Node { id, data, .. } = &self.nodes[node_index];
        std::fs::remove_dir_all(data).map_err(|source| {
            let what = format!("delete {}", data.display());
            ClusterError::Prepare { what, source }
        })?;
        self.sandbox.release(*id);
        Ok(())
    }

    /// Starts a node, on its old disk if it has one. Does nothing if it runs.
    pub fn spawn(&mut self, node_index: usize) -> Result<(), ClusterError> {
        let node = &mut self.nodes[node_index];
        if node.child.is_some() {
            return Ok(());
        }
        if node.has_set_aside() {
            self.last_id += 1;
            node.member = self.last_id;
        }
        node.launch(&self.plan, &*self.sandbox)
    }

    /// Sends a signal to a node. Returns false if it does not run, or did not get the signal.
    pub(crate) fn signal(&self, node_index: usize, signal: Signal) -> bool {
        self.nodes[node_index].child.as_ref().is_some_and(|child| child.signal(signal))
    }

    /// The process id of a node, if it runs.
    pub(crate) fn process(&self, node_index: usize) -> Option<u32> {
        self.nodes[node_index].child.as_ref().map(|child| child.id())
    }

    /// Kills a node with SIGKILL, so that it cannot send anything more.
    pub fn kill(&mut self, node_index: usize) {
        self.nodes[node_index].end();
    }

    /// Kills several nodes at once, so that none can react to the death of another.
    pub(crate) fn kill_many(&mut self, node_indexes: &[usize]) {
        for node_index in node_indexes {
            if let Some(child) = &mut self.nodes[*node_index].child {
                // This fails only if the process has already ended.
                let _gone = child.kill();
            }
        }
        for node_index in node_indexes {
            self.kill(*node_index);
        }
    }

    /// Kills all nodes at once.
    pub fn kill_all(&mut self) {
        self.kill_many(&(0..self.nodes.len()).collect::<Vec<_>>());
        if let Some(joiner) = &mut self.joiner {
            joiner.end();
        }
    }

    /// Kills all nodes at once, and deletes their disks.
    pub(crate) fn wipe_all(&mut self) -> Result<(), ClusterError> {
        self.kill_all();
        (0..self.nodes.len()).try_for_each(|node_index| self.delete_disk(node_index))
    }

    /// Fails if a node ended without having been killed.
    pub fn check_running(&mut self) -> Result<(), ClusterError> {
        match self.reap().into_iter().next() {
            Some((node, status)) => Err(ClusterError::Ended { node, status }),
            None => Ok(()),
        }
    }

    /// Returns the nodes that ended by themselves since the last call, with their exit status.
    pub(crate) fn reap(&mut self) -> Vec<(String, ExitStatus)> {
        let mut ended = Vec::new();
        for node in self.nodes.iter_mut().chain(&mut self.joiner) {
            if let Some(child) = &mut node.child
                && let Ok(Some(status)) = child.try_wait()
            {
                node.child = None;
                ended.push((node.name(), status));
            }
        }
        ended
    }

    /// The log files of all nodes that were ever started.
    pub(crate) fn logs(&self) -> Vec<PathBuf> {
        (1..=self.last_id).map(|id| self.plan.directory.join(format!("n{id}.log"))).collect()
    }

    /// The last lines of all logs, for failure messages.
    pub fn log_tails(&self) -> String {
        let mut text = String::new();
        for node in self.all() {
            let tail = node.tail(TAIL_LINES).unwrap_or_else(|error| error.to_string());
            // Writing to a string cannot fail.
            let _infallible = writeln!(text, "--- {}\n{tail}", node.log.display());
        }
        text
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.kill_all();
    }
}

#[cfg(test)]
mod tests;
