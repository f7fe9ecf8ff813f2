//! Node processes. Tests start them, kill them with SIGKILL, pause them, and start them again on
//! the same disk or on an empty one. No process is left behind. Each node is a [`Node`] of the
//! harness, as in the demo. This module adds the waits and the checks that only tests need.

use crate::support::replicas::{Partition, compare_at_end};
use crate::support::test_lock::ClusterPermit;
use proto::RiderId;
use proto::machine::Level;
use reqwest::header::HeaderMap;
use rustix::process::{
    Pid, Resource, Rlimit, Signal, WaitId, WaitIdOptions, getrlimit, setrlimit, waitid,
};
use serde_json::Value;
use sim_processes::nodes::process::{ClusterSpec, KillOnDrop, Node, NodeResources, seed_flag};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use testkit::{Client, Request, Response, eventually, free_address, now_ms};

/// The cluster key that all nodes of a test share.
pub(crate) const SECRET: &str = "a secret of the process tests";
/// A phone number of test riders. No log may contain it.
pub(crate) const PHONE: &str = "+49 30 555 0142";

/// The binary of this build.
pub(crate) const HANSOM: &str = env!("CARGO_BIN_EXE_hansom");

pub(crate) const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Number of ids that are read to check that all data is served. It is enough to reach partitions
/// of each node.
const PROBES: u64 = 12;
/// How long nodes match a position, in milliseconds. By default it is 10 s, and some tests need
/// longer for the steps between a position and the search that must find it.
const POSITION_TTL_MS: &str = "--set=policy.fresh_ms=60000";
/// The flag for tests in which an offer must stay open while nodes die or restart.
pub(crate) const LONG_OFFERS: &str = "--set=policy.offer_ttl_ms=60000";
/// The shortest election timeout, in milliseconds. Tests share few cores. With the default of 300,
/// a busy machine starts the next election before the last one has ended.
pub(crate) const ELECTION_TIMEOUT_MS: &str = "1000";
/// The partitions of a cluster, unless its test has the flag. An idle cluster needs CPU for each.
pub(crate) const PARTITIONS: u16 = 8;
/// The flag for tests that need as many partitions as a large cluster has.
pub(crate) const MANY_PARTITIONS: &str = "--partitions=64";

#[expect(clippy::disallowed_methods, reason = "some tests measure real time")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Returns the built binary, without the variables that the developer's shell has set.
pub(crate) fn hansom() -> Command {
    command_with_clean_env(Path::new(HANSOM))
}

/// Returns the binary of the previous release, which `HANSOM_PREVIOUS` names. Without that
/// variable, this build stands in for it.
pub(crate) fn previous_release() -> PathBuf {
    let binary = std::env::var_os("HANSOM_PREVIOUS").map_or_else(|| HANSOM.into(), PathBuf::from);
    assert!(binary.is_file(), "HANSOM_PREVIOUS is no file: {}", binary.display());
    binary
}

pub(crate) fn command_with_clean_env(binary: &Path) -> Command {
    let mut command = Command::new(binary);
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("HANSOM_")) {
        command.env_remove(name);
    }
    // No request without TLS may go to a proxy, which could read its token.
    command.env("http_proxy", "http://proxy.invalid").env_remove("HTTP_PROXY");
    command.env_remove("no_proxy").env_remove("NO_PROXY");
    command.stdin(Stdio::null());
    command
}

/// Creates a node on free ports, which is not started yet. Its first id names its files for ever.
fn new_node(id: u64, directory: &Path) -> Node {
    let [http, peer, edge, sos] = std::array::from_fn(|_| free_address());
    let place = NodeResources { http, peer, advertised: None, edge, sos, data: None };
    Node::at(id.try_into().unwrap(), place, directory)
}

/// Sets the wall clock of a command ahead, or back, with Debian's libfaketime.
pub(crate) fn set_clock_ahead(command: &mut Command, days: i64) {
    if days != 0 {
        command
            .env("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1")
            .env("FAKETIME", format!("{days:+}d"))
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            .env("FAKETIME_DISABLE_SHM", "1")
            .env("NO_FAKE_STAT", "1");
    }
}

/// Returns the flag that takes a table of the configuration from a JSON file.
pub(crate) fn table_from(table: &str, file: impl AsRef<Path>) -> String {
    format!("--set={table}.json_file={}", file.as_ref().display())
}

/// Lets tests open many connections. The limit begins at 256 on macOS, and cannot be infinite
/// there.
fn raise_file_limit() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let _stays = setrlimit(Resource::Nofile, Rlimit { current: maximum.or(Some(10_240)), maximum });
}

fn owned(flags: &[&str]) -> Vec<String> {
    flags.iter().map(|flag| (*flag).to_owned()).collect()
}

/// Node processes, by number.
pub(crate) struct Cluster {
    nodes: BTreeMap<u64, Node>,
    plan: ClusterSpec,
    /// The builds of nodes that do not run the plan's program.
    installed: BTreeMap<u64, PathBuf>,
    client: reqwest::Client,
    permit: Cell<usize>,
    /// Nodes that ended by themselves, as expected.
    ended: BTreeSet<u64>,
    /// Whether the nodes keep their default instead of [`ELECTION_TIMEOUT_MS`].
    has_default_timers: bool,
    /// How far the clocks of the nodes are ahead from their next start on, and those of the phones.
    pub(crate) days_ahead: i64,
    directory: TempDir,
    _permit: ClusterPermit,
}

impl Cluster {
    /// Starts nodes 1 to `count` from one seed list, and waits until they agree.
    pub(crate) async fn start(count: u64, flags: &[&str]) -> Self {
        Self::start_for(count, flags, HeaderMap::new()).await
    }

    /// Starts a cluster, with headers for all requests that do not set their own.
    pub(crate) async fn start_for(count: u64, flags: &[&str], headers: HeaderMap) -> Self {
        Self::start_in(ClusterPermit::acquire(), count, flags, headers).await
    }

    /// Starts a cluster with the machine to itself and the default timers, for tests that measure
    /// time.
    pub(crate) async fn start_alone(count: u64, flags: &[&str]) -> Self {
        let mut cluster =
            Self::prepare(ClusterPermit::acquire_exclusive(), count, flags, HeaderMap::new());
        cluster.has_default_timers = true;
        cluster.bootstrap(count).await;
        cluster
    }

    /// Starts another cluster for a test that has one already.
    pub(crate) async fn start_second(count: u64, flags: &[&str], headers: HeaderMap) -> Self {
        Self::start_in(ClusterPermit::shared(), count, flags, headers).await
    }

    /// Starts a cluster with all choices of the functions above.
    pub(crate) async fn start_in(
        permit: ClusterPermit,
        count: u64,
        flags: &[&str],
        headers: HeaderMap,
    ) -> Self {
        let mut cluster = Self::prepare(permit, count, flags, headers);
        cluster.bootstrap(count).await;
        cluster
    }

    /// Starts the prepared nodes 1 to `count`, and waits until they serve all features. A new
    /// cluster begins one feature level lower, and may be ready a moment before it raises that.
    pub(crate) async fn bootstrap(&mut self, count: u64) {
        (1..=count).for_each(|id| self.spawn(id));
        self.wait_until_converged().await;
        self.wait_for_level(Level::KNOWN).await;
    }

    /// Waits until all nodes report this feature level of the cluster.
    pub(crate) async fn wait_for_level(&self, level: Level) {
        for node in self.running() {
            self.at(node).wait_for_field("/v1/cluster", "level", level.0).await;
        }
    }

    /// Prepares nodes 1 to `count` with one seed list, and starts none of them.
    pub(crate) fn unstarted(count: u64, flags: &[&str]) -> Self {
        Self::prepare(ClusterPermit::acquire(), count, flags, HeaderMap::new())
    }

    /// Prepares the nodes, with all options of the functions above.
    pub(crate) fn prepare(
        permit: ClusterPermit,
        count: u64,
        flags: &[&str],
        headers: HeaderMap,
    ) -> Self {
        raise_file_limit();
        let directory = tempfile::tempdir().unwrap();
        let mut nodes: Vec<Node> = (1..=count).map(|id| new_node(id, directory.path())).collect();
        // The first nodes get their ids in the order of the list.
        let seeds = seed_flag(&nodes);
        nodes.iter_mut().for_each(|node| node.own_flags.clone_from(&seeds));
        let plan = ClusterSpec {
            program: HANSOM.into(),
            nodes: nodes.len(),
            directory: directory.path().into(),
            flags: owned(&[&[POSITION_TTL_MS], flags].concat()),
            key: SECRET.into(),
            edge: true,
        };
        Self {
            nodes: (1..).zip(nodes).collect(),
            plan,
            installed: BTreeMap::new(),
            client: reqwest::Client::builder()
                .no_proxy()
                .default_headers(headers)
                .timeout(Duration::from_secs(15))
                .build()
                .unwrap(),
            permit: Cell::new(0),
            ended: BTreeSet::new(),
            has_default_timers: false,
            days_ahead: 0,
            directory,
            _permit: permit,
        }
    }

    /// Lets the nodes start without [`SECRET`], for tests that give them a set of keys.
    pub(crate) fn without_cluster_key(mut self) -> Self {
        self.plan.key.clear();
        self
    }

    fn next_id(&self) -> u64 {
        self.nodes.keys().max().unwrap() + 1
    }

    /// Prepares one more node with these flags of its own. Returns the id that it gets if it joins.
    pub(crate) fn add(&mut self, own: &[&str]) -> u64 {
        let id = self.next_id();
        self.nodes.insert(id, new_node(id, self.directory.path()));
        self.set_own_flags(id, own);
        id
    }

    /// Starts one more node, which gets the address of one that runs. Waits until all agree.
    pub(crate) async fn join(&mut self) -> u64 {
        let id = self.add(&[&format!("--seeds={}", self.peer(self.running()[0]))]);
        self.spawn(id);
        self.wait_until_converged().await;
        id
    }

    /// Deletes the disk of a node that is down, and starts it with the same command line. Returns
    /// its new id, once all agree.
    pub(crate) async fn rejoin(&mut self, old: u64) -> u64 {
        self.wipe(old);
        self.start_as_new(old).await
    }

    /// Starts a node that is down and has no ledger, with the same command line. Returns its new
    /// id, once all agree.
    pub(crate) async fn start_as_new(&mut self, old: u64) -> u64 {
        let id = self.next_id();
        if self.ended.remove(&old) {
            self.ended.insert(id);
        }
        let node = self.nodes.remove(&old).unwrap();
        self.nodes.insert(id, node);
        self.spawn(id);
        self.wait_until_converged().await;
        id
    }

    /// Replaces the flags that only this node has, such as its seeds, from its next start on.
    pub(crate) fn set_own_flags(&mut self, id: u64, own: &[&str]) {
        self.nodes.get_mut(&id).unwrap().own_flags = owned(own);
    }

    /// Gives all nodes one more flag, from their next start on.
    pub(crate) fn add_flag(&mut self, flag: &str) {
        self.plan.flags.push(flag.to_owned());
    }

    /// Gives a node another port for peers, from its next start on.
    pub(crate) fn move_peer(&mut self, id: u64) {
        self.nodes.get_mut(&id).unwrap().place.peer = free_address();
    }

    /// Starts a process that is down, without waiting for it.
    pub(crate) fn spawn(&mut self, id: u64) {
        let node = self.nodes.get_mut(&id).unwrap();
        assert!(node.child.is_none(), "node {id} runs already");
        let mut command =
            command_with_clean_env(self.installed.get(&id).unwrap_or(&self.plan.program));
        command.env("HANSOM_PARTITIONS", PARTITIONS.to_string());
        if !self.has_default_timers {
            command.env("HANSOM_ELECTION_TIMEOUT_MS", ELECTION_TIMEOUT_MS);
        }
        set_clock_ahead(&mut command, self.days_ahead);
        node.spawn(command, &self.plan).unwrap();
    }

    /// Installs another build on a node, from its next start on.
    pub(crate) fn install(&mut self, id: u64, binary: &Path) {
        self.installed.insert(id, binary.to_path_buf());
    }

    /// Starts all nodes of an unstarted cluster from this binary, and waits until they agree.
    pub(crate) async fn start_from(&mut self, binary: &Path) {
        for id in 1..self.next_id() {
            self.install(id, binary);
            self.spawn(id);
        }
        self.wait_until_converged().await;
    }

    /// SIGKILL: the node cannot send anything more.
    pub(crate) fn kill(&mut self, id: u64) {
        let node = self.nodes.get_mut(&id).unwrap();
        assert!(node.child.is_some(), "node {id} does not run");
        node.end();
    }

    /// SIGSTOP: the node stands still, its connections stay open.
    pub(crate) fn pause(&mut self, id: u64) {
        self.signal(id, Signal::STOP);
    }
    /// SIGCONT: the node continues with the state that it had.
    pub(crate) fn resume(&mut self, id: u64) {
        self.signal(id, Signal::CONT);
    }

    /// SIGHUP: the node reads its keys and its configuration again.
    pub(crate) fn send_sighup(&self, id: u64) {
        self.signal(id, Signal::HUP);
    }

    /// The process id of a node that runs.
    #[cfg(target_os = "linux")]
    pub(crate) fn process(&self, id: u64) -> u32 {
        self.child(id).id()
    }

    fn child(&self, id: u64) -> &KillOnDrop {
        self.nodes[&id].child.as_ref().unwrap()
    }

    pub(crate) fn signal(&self, id: u64, signal: Signal) {
        assert!(self.child(id).signal(signal), "node {id} did not get {signal:?}");
        if signal == Signal::STOP {
            // Its threads go on until one of them has run to take the signal. On a busy machine
            // they can serve a request.
            let changed = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(Pid::from_child(self.child(id))), changed).unwrap();
        }
    }

    /// Deletes the disk of a node that is down.
    pub(crate) fn wipe(&self, id: u64) {
        assert!(self.nodes[&id].child.is_none(), "node {id} runs");
        std::fs::remove_dir_all(self.data(id)).unwrap();
    }

    /// Kills all nodes, deletes their disks, and bootstraps the cluster again with other flags.
    pub(crate) async fn bootstrap_again(&mut self, flags: &[&str]) {
        for id in self.running() {
            self.kill(id);
        }
        self.plan.flags = owned(&[&[POSITION_TTL_MS], flags].concat());
        let all: Vec<u64> = self.nodes.keys().copied().collect();
        for id in all {
            self.wipe(id);
            self.spawn(id);
        }
        self.wait_until_converged().await;
    }

    /// Waits until a node that cannot continue has ended by itself. Returns its status and its log.
    pub(crate) async fn wait_for_exit(&mut self, id: u64) -> (i32, String) {
        let status = self.exit_status(id).await.code().unwrap();
        self.ended.insert(id);
        (status, self.read_log(id))
    }

    /// Lets a node log errors without failing the test.
    pub(crate) fn allow_error_logs(&mut self, id: u64) {
        self.ended.insert(id);
    }

    /// SIGTERM: the node announces its end to the others, and ends by itself without an error.
    pub(crate) async fn stop(&mut self, id: u64) {
        self.signal(id, Signal::TERM);
        let status = self.exit_status(id).await;
        assert!(status.success(), "node {id} ended with {status}");
    }

    /// Waits until the process of a node has ended.
    async fn exit_status(&mut self, id: u64) -> ExitStatus {
        let mut child = self.nodes.get_mut(&id).unwrap().child.take().unwrap();
        eventually(&format!("node {id} ends"), async || child.try_wait().unwrap()).await
    }

    /// Starts a killed node on its old disk, and waits until all agree and all are served.
    pub(crate) async fn restart(&mut self, id: u64) {
        self.spawn(id);
        self.wait_until_converged().await;
        self.wait_until_serving().await;
    }

    /// Kills all nodes, and then starts them on their old disks. Waits as [`Self::restart`] does.
    pub(crate) async fn kill_and_restart_all(&mut self) {
        let all = self.running();
        all.iter().for_each(|id| self.kill(*id));
        all.iter().for_each(|id| self.spawn(*id));
        self.wait_until_converged().await;
        self.wait_until_serving().await;
    }

    /// Waits until every node serves partitions in all parts of the slots.
    pub(crate) async fn wait_until_serving(&self) {
        for node in self.running() {
            for nobody in 0..PROBES {
                let rider = RiderId::from_raw(nobody);
                self.get(node, &format!("/v1/riders/{rider}"))
                    .await
                    .problem(404, "RIDER_NOT_FOUND");
            }
        }
    }

    /// The nodes whose process runs.
    pub(crate) fn running(&self) -> Vec<u64> {
        let up = |(id, node): (&u64, &Node)| node.child.as_ref().map(|_| *id);
        self.nodes.iter().filter_map(up).collect()
    }

    /// Returns a node that runs, another one each time.
    pub(crate) fn any(&self) -> u64 {
        let running = self.running();
        self.permit.set(self.permit.get() + 1);
        running[self.permit.get() % running.len()]
    }

    pub(crate) fn http(&self, id: u64) -> SocketAddr {
        self.nodes[&id].place.http
    }
    pub(crate) fn edge(&self, id: u64) -> SocketAddr {
        self.nodes[&id].place.edge
    }
    /// The address for emergencies.
    pub(crate) fn sos(&self, id: u64) -> SocketAddr {
        self.nodes[&id].place.sos
    }
    pub(crate) fn peer(&self, id: u64) -> SocketAddr {
        self.nodes[&id].place.peer
    }
    pub(crate) fn data(&self, id: u64) -> PathBuf {
        self.nodes[&id].data.clone()
    }
    /// Returns all that a node has logged so far.
    pub(crate) fn read_log(&self, id: u64) -> String {
        std::fs::read_to_string(&self.nodes[&id].log).unwrap()
    }

    /// Returns a client of one node.
    pub(crate) fn at(&self, node: u64) -> Client {
        let ahead_ms = self.days_ahead * DAY_MS.cast_signed();
        Client::over(&self.client, self.http(node))
            .with_clock(move || now_ms().saturating_add_signed(ahead_ms))
    }

    /// Creates a request to a node. `what` is method and path, such as `GET /healthz`.
    pub(crate) fn request(&self, node: u64, what: &str) -> Request {
        self.at(node).request(what)
    }
    /// Creates a request to the node's address for emergencies.
    pub(crate) fn request_sos(&self, node: u64, what: &str) -> Request {
        Request::new(&self.client, self.sos(node), what)
    }
    pub(crate) async fn get(&self, node: u64, path: &str) -> Response {
        self.at(node).get(path).await
    }

    /// Returns the value of one series of a node's metrics, such as `hansom_members_live`.
    pub(crate) async fn metric(&self, node: u64, series: &str) -> u64 {
        let metrics = self.get(node, "/metrics").await.expect(200).text;
        let value = metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        value.unwrap_or_else(|| panic!("{series} is not in {metrics}")).parse().unwrap()
    }

    /// Returns the members that own cells, as a node lists them; `None` if it does not respond. A
    /// member that has just started owns none, so the owner of a place changes once more.
    pub(crate) async fn members(&self, node: u64) -> Option<Vec<u64>> {
        let view = self.request(node, "GET /v1/cluster").try_send().await?;
        let members = view.json["members"].as_array()?.iter();
        let members = members.filter(|member| member["share_of_ring"].as_f64() > Some(0.0));
        members.map(|member| number(&member["node"])).collect()
    }

    /// Waits until every node that runs is ready, and lists exactly the nodes that run.
    pub(crate) async fn wait_until_converged(&self) {
        let running = self.running();
        for node in &running {
            eventually(&format!("node {node} is ready"), async || {
                let ready = self.request(*node, "GET /readyz").try_send().await?;
                (ready.status == 200).then_some(())
            })
            .await;
            eventually(&format!("node {node} lists {running:?}"), async || {
                (self.members(*node).await? == running).then_some(())
            })
            .await;
            eventually(&format!("node {node} lists only leaders that run"), async || {
                let led = |p: Partition| p.leader.is_some_and(|leader| running.contains(&leader));
                self.partitions(*node).await?.into_iter().all(led).then_some(())
            })
            .await;
        }
    }

    /// Returns the owner of an id or a coordinate, as one node reports it.
    pub(crate) async fn owner(&self, key: &str) -> u64 {
        let path = format!("/v1/cluster/lookup?key={key}");
        eventually(&format!("{key} has an owner"), async || {
            number(&self.get(self.running()[0], &path).await.expect(200).json["owner"])
        })
        .await
    }

    /// Fails if a process has ended by itself, panicked, or logged an error, or if replicas differ.
    pub(crate) fn check(&mut self) {
        compare_at_end(self.running().into_iter().map(|node| (node, self.http(node))).collect());
        for (id, node) in &mut self.nodes {
            let ended = node.child.as_mut().and_then(|child| child.try_wait().unwrap());
            assert_eq!(ended, None, "node {id} ended by itself");
        }
        for (id, node) in self.nodes.iter().filter(|(id, _)| !self.ended.contains(id)) {
            let log = std::fs::read_to_string(&node.log).unwrap_or_default();
            let bad = log.lines().find(|line| line.contains("panicked") || line.contains("ERROR"));
            assert_eq!(bad, None, "in the log of node {id}");
            let told = log.lines().find(|line| line.contains(PHONE));
            assert_eq!(told, None, "a phone number is in the log of node {id}");
        }
    }

    fn show_logs(&self) {
        const LINES: usize = 30;
        for (id, node) in &self.nodes {
            eprintln!("--- log of node {id}\n{}", node.tail(LINES).unwrap_or_default());
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // No process is left behind, whatever the checks find.
        let verdict = if std::thread::panicking() {
            self.show_logs();
            Ok(())
        } else {
            catch_unwind(AssertUnwindSafe(|| self.check()))
        };
        for id in self.running() {
            self.kill(id);
        }
        if let Err(failed) = verdict {
            self.show_logs();
            resume_unwind(failed);
        }
    }
}

/// Returns the number in a node's name: 3 for `"n3"`.
pub(crate) fn number(name: &Value) -> Option<u64> {
    name.as_str()?.strip_prefix('n')?.parse().ok()
}
