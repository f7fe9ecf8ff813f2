//! Real node processes. They can be started, stopped, killed with SIGKILL, and restarted on the
//! same disk. If a disk is lost, a new node replaces the old one. A `Ground` decides where nodes
//! run, by default on loopback. Dropping a cluster kills all its processes.

mod kill_on_drop;
mod node;
pub(crate) mod sandbox;

pub use kill_on_drop::KillOnDrop;
pub use node::Node;
pub(crate) use sandbox::Ground;
pub use sandbox::Place;

use crate::clients::addresses::NodeAddresses;
use rustix::process::Signal;
use sandbox::Loopback;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitStatus;

/// The most lines that are shown of each log after a failure.
const TAIL_LINES: usize = 12;

/// What to start.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Path of the `hansom` binary.
    pub program: PathBuf,
    /// Number of nodes.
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
    #[error("node {node} ended by itself ({status})")]
    Ended {
        /// Name of the node.
        node: String,
        status: ExitStatus,
    },
    /// A node runs, but did not become ready.
    #[error("node {node} was not ready within {within_s} s; its last answer: {says}")]
    NotReady {
        /// Name of the node.
        node: String,
        /// The timeout, in seconds.
        within_s: u64,
        /// The last answer of its `/readyz`, or why there was none.
        says: String,
    },
}

/// A cluster of node processes.
#[derive(Debug)]
pub struct Cluster {
    plan: Plan,
    ground: Box<dyn Ground>,
    nodes: Vec<Node>,
    /// A node that has joined and does not have a seat yet.
    guest: Option<Node>,
    doors: NodeAddresses,
    sos_doors: NodeAddresses,
    /// A cluster numbers its first nodes in the order of the seed list, and later ones in the order
    /// of their joins. So the ids are known here, as long as nodes join one at a time.
    last_id: usize,
}

/// The value of `--seeds` that names these nodes.
fn seed_list(nodes: &[Node]) -> String {
    let peers: Vec<String> = nodes.iter().map(|node| node.place.reached().to_string()).collect();
    peers.join(",")
}

/// The flag by which a node finds these nodes.
pub fn seed_flag(nodes: &[Node]) -> Vec<String> {
    vec!["--seeds".into(), seed_list(nodes)]
}

impl Cluster {
    /// Starts all nodes on loopback. They are not ready yet.
    pub fn start(plan: Plan) -> Result<Self, ClusterError> {
        Self::start_on(plan, Box::new(Loopback::default()))
    }

    /// Starts all nodes on another ground.
    pub(crate) fn start_on(plan: Plan, mut ground: Box<dyn Ground>) -> Result<Self, ClusterError> {
        let mut nodes = Vec::new();
        for seat in 0..plan.nodes {
            nodes.push(Node::new((seat + 1, seat), &plan.directory, &mut *ground)?);
        }
        let seeds = seed_flag(&nodes);
        nodes.iter_mut().for_each(|node| node.own_flags.clone_from(&seeds));
        let last_id = nodes.len();
        let doors = NodeAddresses::new(nodes.iter().map(|node| node.place.http).collect());
        let sos_doors = NodeAddresses::new(nodes.iter().map(|node| node.place.sos).collect());
        let guest = None;
        let mut cluster = Self { plan, ground, nodes, guest, doors, sos_doors, last_id };
        for seat in 0..cluster.nodes.len() {
            cluster.spawn(seat)?;
        }
        Ok(cluster)
    }

    /// The addresses for clients.
    pub const fn doors(&self) -> &NodeAddresses {
        &self.doors
    }

    /// The addresses for emergencies.
    pub const fn sos_doors(&self) -> &NodeAddresses {
        &self.sos_doors
    }

    /// Gives a seat to another node.
    fn seat(&mut self, seat: usize, node: Node) {
        self.doors.moved(seat, node.place.http);
        self.sos_doors.moved(seat, node.place.sos);
        self.nodes[seat] = node;
    }

    /// The addresses for edge gateways, by seat.
    pub fn edges(&self) -> Vec<SocketAddr> {
        self.nodes.iter().map(|node| node.place.edge).collect()
    }

    /// The process ids of the running nodes, by seat.
    pub fn processes(&self) -> Vec<u32> {
        (0..self.nodes.len()).filter_map(|seat| self.process(seat)).collect()
    }

    /// The name of the node in a seat.
    pub fn name(&self, seat: usize) -> String {
        self.nodes[seat].name()
    }

    /// The number of the node in a seat.
    pub(crate) fn id(&self, seat: usize) -> usize {
        self.nodes[seat].id
    }

    fn all(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().chain(&self.guest)
    }

    /// The names of all nodes that have not been found dead.
    pub fn living(&self) -> Vec<String> {
        self.all().filter(|node| node.child.is_some()).map(Node::name).collect()
    }

    /// The same nodes with their client addresses, with the one that has no seat yet.
    pub(crate) fn reachable(&self) -> Vec<(SocketAddr, String)> {
        let living = self.all().filter(|node| node.child.is_some());
        living.map(|node| (node.place.http, node.name())).collect()
    }

    /// Kills a node, deletes its disk, and starts a new node in its seat. The new node has its
    /// own addresses, and gets a new id.
    pub fn replace(&mut self, seat: usize) -> Result<(), ClusterError> {
        self.kill(seat);
        self.discard(seat)?;
        let new = self.newcomer(seat)?;
        self.seat(seat, new);
        self.spawn(seat)
    }

    /// Starts an additional node, which will get this seat later. Returns its name.
    pub(crate) fn welcome(&mut self, seat: usize) -> Result<String, ClusterError> {
        let mut guest = self.newcomer(seat)?;
        guest.launch(&self.plan, &*self.ground)?;
        let name = guest.name();
        self.guest = Some(guest);
        Ok(name)
    }

    /// The client address of the node that has no seat yet.
    pub(crate) fn guest(&self) -> Option<SocketAddr> {
        self.guest.as_ref().map(|guest| guest.place.http)
    }

    /// Gives the seat to the additional node. Kills the old node, and deletes its disk.
    pub(crate) fn seat_guest(&mut self, seat: usize) -> Result<(), ClusterError> {
        self.kill(seat);
        self.discard(seat)?;
        if let Some(guest) = self.guest.take() {
            self.seat(seat, guest);
        }
        Ok(())
    }

    /// Kills the additional node and deletes its disk, because it could not join.
    pub(crate) fn dismiss_guest(&mut self) {
        if let Some(mut guest) = self.guest.take() {
            guest.end();
            let _gone = std::fs::remove_dir_all(&guest.data);
            self.ground.leave(guest.id);
        }
    }

    fn newcomer(&mut self, seat: usize) -> Result<Node, ClusterError> {
        self.last_id += 1;
        let node = Node::new((self.last_id, seat), &self.plan.directory, &mut *self.ground)?;
        Ok(Node { own_flags: seed_flag(&self.nodes), ..node })
    }

    /// Deletes the disk of the node in a seat.
    fn discard(&mut self, seat: usize) -> Result<(), ClusterError> {
        let Node { id, data, .. } = &self.nodes[seat];
        std::fs::remove_dir_all(data).map_err(|source| {
            let what = format!("delete {}", data.display());
            ClusterError::Prepare { what, source }
        })?;
        self.ground.leave(*id);
        Ok(())
    }

    /// Starts a node, on its old disk if it has one. Does nothing if it runs.
    pub fn spawn(&mut self, seat: usize) -> Result<(), ClusterError> {
        let node = &mut self.nodes[seat];
        if node.child.is_some() {
            return Ok(());
        }
        node.launch(&self.plan, &*self.ground)
    }

    /// Sends a signal to a node. Returns false if it does not run, or did not get the signal.
    pub(crate) fn signal(&self, seat: usize, signal: Signal) -> bool {
        self.nodes[seat].child.as_ref().is_some_and(|child| child.signal(signal))
    }

    /// The process id of a node, if it runs.
    pub(crate) fn process(&self, seat: usize) -> Option<u32> {
        self.nodes[seat].child.as_ref().map(|child| child.id())
    }

    /// Kills a node with SIGKILL, so that it cannot send anything more.
    pub fn kill(&mut self, seat: usize) {
        self.nodes[seat].end();
    }

    /// Kills several nodes at once, so that none can react to the death of another.
    pub(crate) fn kill_these(&mut self, seats: &[usize]) {
        for seat in seats {
            if let Some(child) = &mut self.nodes[*seat].child {
                // This fails only if the process has already ended.
                let _gone = child.kill();
            }
        }
        for seat in seats {
            self.kill(*seat);
        }
    }

    /// Kills all nodes at once.
    pub fn kill_all(&mut self) {
        self.kill_these(&(0..self.nodes.len()).collect::<Vec<_>>());
        if let Some(guest) = &mut self.guest {
            guest.end();
        }
    }

    /// Kills all nodes at once, and deletes their disks.
    pub(crate) fn lose_all(&mut self) -> Result<(), ClusterError> {
        self.kill_all();
        (0..self.nodes.len()).try_for_each(|seat| self.discard(seat))
    }

    /// Fails if a node ended without having been killed.
    pub fn ended(&mut self) -> Result<(), ClusterError> {
        match self.reap().into_iter().next() {
            Some((node, status)) => Err(ClusterError::Ended { node, status }),
            None => Ok(()),
        }
    }

    /// Returns the nodes that ended by themselves since the last call, with their exit status.
    pub(crate) fn reap(&mut self) -> Vec<(String, ExitStatus)> {
        let mut ended = Vec::new();
        for node in self.nodes.iter_mut().chain(&mut self.guest) {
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
    pub fn tails(&self) -> String {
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
