//! Prepares a benchmark: starts nodes, and registers drivers. The drivers must be on duty, because
//! searches return no others.

use super::BenchError;
use super::progress::StepProgress;
use super::raw_http::RawConnection;
use crate::bench::raw_http;
use crate::demo::raise_file_limit;
use crate::machine::Usage;
use crate::nodes::process::{Cluster, ClusterError, ClusterSpec};
use api::client::{Client, RetryPolicy, Token};
use parking_lot::Mutex;
use proto::DriverId;
use proto::units::Clock;
use sim_harness::clients::client::build_client;
use sim_harness::node_metrics::Counters;
use sim_harness::random::SeededRng;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::task::JoinSet;

/// Number of registrations at the same time. Each waits for a disk sync that it shares with all
/// others.
const REGISTRATION_CONCURRENCY: usize = 256;
/// How often a request is repeated if the node says to retry, and the pause before.
const TRIES_MAX: usize = 600;
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long nodes may take to become ready, and the timeout of one check.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// The nodes of one benchmark. They end with it.
pub(super) struct BenchCluster {
    cluster: Mutex<Cluster>,
    client: Client,
    /// The directory must exist until the nodes have ended.
    _directory: TempDir,
}

impl BenchCluster {
    /// Starts nodes, and waits until they serve.
    pub(super) async fn start(
        nodes: usize,
        flags: Vec<String>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, BenchError> {
        let program = std::env::current_exe().map_err(BenchError::system("find this program"))?;
        Self::start_program(program, nodes, flags, clock).await
    }

    /// Like [`Self::start`], with nodes from any `hansom` binary.
    pub(super) async fn start_program(
        program: PathBuf,
        nodes: usize,
        flags: Vec<String>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, BenchError> {
        raise_file_limit();
        let directory = tempfile::Builder::new().prefix("hansom-bench-").tempdir();
        let directory = directory.map_err(BenchError::system("create a directory"))?;
        let plan = ClusterSpec {
            program,
            nodes,
            directory: directory.path().into(),
            flags,
            key: "a secret of the benchmark".into(),
            edge: true,
        };
        let cluster = Cluster::start(plan)?;
        let retry_policy = RetryPolicy::default();
        let client = build_client(cluster.addresses().clone(), retry_policy, clock)
            .map_err(|error| BenchError::Protocol(error.to_string()))?;
        let stage = Self { cluster: Mutex::new(cluster), client, _directory: directory };
        for node_index in 0..nodes {
            stage.wait_for(node_index, "/readyz").await.map_err(|error| stage.with_logs(error))?;
        }
        Ok(stage)
    }

    /// Requests a path of a node until it responds with 200, and returns the body.
    async fn wait_for(&self, node_index: usize, path: &'static str) -> Result<String, BenchError> {
        let waiting = async {
            loop {
                if let Some(text) = self.text_of(node_index, path).await {
                    return Ok::<_, ClusterError>(text);
                }
                self.check_running()?;
                tokio::time::sleep(RETRY_DELAY).await;
            }
        };
        let waited = tokio::time::timeout(READY_TIMEOUT, waiting).await;
        let late = format!("a node did not serve {path} within {READY_TIMEOUT:?}");
        Ok(waited.map_err(|_| BenchError::Protocol(late))??)
    }

    /// Adds the last lines of the nodes' logs to an error.
    pub(super) fn with_logs(&self, error: BenchError) -> BenchError {
        BenchError::Failed { source: Box::new(error), log_tails: self.cluster.lock().log_tails() }
    }

    async fn text_of(&self, node_index: usize, path: &'static str) -> Option<String> {
        let address = self.cluster.lock().addresses().at(node_index).to_string();
        let response =
            tokio::time::timeout(POLL_TIMEOUT, self.client.text_of(&address, path)).await;
        response.ok()?.ok().filter(|(status, _)| *status == 200).map(|(_, text)| text)
    }

    /// The addresses for phones.
    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        let addresses = self.cluster.lock().addresses().clone();
        (0..addresses.node_count()).map(|node_index| addresses.at(node_index)).collect()
    }

    /// The addresses for edge gateways.
    pub(super) fn edges(&self) -> Vec<SocketAddr> {
        self.cluster.lock().edges()
    }

    /// Fails if a node has ended without being killed.
    pub(super) fn check_running(&self) -> Result<(), ClusterError> {
        self.cluster.lock().check_running()
    }

    /// The process ids of the running nodes.
    pub(super) fn processes(&self) -> Vec<u32> {
        self.cluster.lock().processes()
    }

    /// The CPU time and memory that the nodes have used so far.
    pub(super) fn usage(&self) -> Usage {
        Usage::of_all(&self.processes())
    }

    /// Sets the token with which metrics are read. Nodes that have `--auth-keys` require one.
    pub(super) fn set_token(&self, token: Token) {
        self.client.set_token(token);
    }

    /// Returns a counter of each running node, or 0 where a node's build has no such counter. Fails
    /// if a node does not serve its metrics.
    pub(super) async fn counter(&self, name: &str) -> Result<Vec<f64>, BenchError> {
        let mut each = Vec::new();
        for node_index in 0..self.addresses().len() {
            if self.cluster.lock().process(node_index).is_some() {
                let text = self.wait_for(node_index, "/metrics").await?;
                each.push(Counters::parse(&text).sum(name).unwrap_or_default());
            }
        }
        Ok(each)
    }

    /// Kills a node with SIGKILL.
    pub(super) fn kill(&self, node_index: usize) {
        self.cluster.lock().kill(node_index);
    }

    /// Registers this many drivers, and sets them online.
    pub(super) async fn register(&self, drivers: usize) -> Result<Vec<DriverId>, BenchError> {
        let steps = StepProgress::new(drivers as u64, "registering drivers");
        let addresses = self.addresses();
        let mut registrations = JoinSet::new();
        for clerk in 0..REGISTRATION_CONCURRENCY.min(drivers) {
            let address = addresses[clerk % addresses.len()];
            let steps = steps.clone();
            registrations.spawn(async move {
                let broken = |source| BenchError::System { what: "register".into(), source };
                let mut connection = RawConnection::open(address).await.map_err(broken)?;
                for number in (clerk..drivers).step_by(REGISTRATION_CONCURRENCY) {
                    register(&mut connection, number).await?;
                    steps.inc();
                }
                Ok::<_, BenchError>(())
            });
        }
        while let Some(done) = registrations.join_next().await {
            let done = done.map_err(|error| BenchError::Protocol(error.to_string()));
            done.flatten().map_err(|error| self.with_logs(error))?;
        }
        Ok((0..drivers).map(|number| DriverId::of_name(&name(number))).collect())
    }
}

fn name(number: usize) -> String {
    format!("bench {number}")
}

async fn register(connection: &mut RawConnection, number: usize) -> Result<(), BenchError> {
    let name = name(number);
    let driver = DriverId::of_name(&name);
    let mut rng = SeededRng::of(number as u64, "register");
    let body = format!(
        "{{\"name\":\"{name}\",\"external_id\":\"{name}\",\"vehicle\":{{\"type\":\"SEDAN\",\"seats\":4}},\"kyc_verified\":true}}"
    );
    send_with_retry(
        connection,
        "/v1/drivers",
        &format!("idempotency-key: {}\r\n", rng.key()),
        &body,
    )
    .await?;
    let headers = format!("idempotency-key: {}\r\nx-driver-id: {driver}\r\n", rng.key());
    send_with_retry(connection, &format!("/v1/drivers/{driver}/online"), &headers, "{}").await
}

/// Repeats a request until it gets a final response.
async fn send_with_retry(
    connection: &mut RawConnection,
    path: &str,
    headers: &str,
    body: &str,
) -> Result<(), BenchError> {
    let mut request = Vec::new();
    raw_http::write_post(path, headers, body, &mut request);
    let mut last = String::new();
    for _ in 0..TRIES_MAX {
        let response = connection.request(&request).await;
        let broken = |source| BenchError::System { what: format!("request {path}"), source };
        let (status, body) = response.map_err(broken)?;
        match status {
            200..300 => return Ok(()),
            429 | 503 => last = String::from_utf8_lossy(body).into_owned(),
            refused => {
                let body = String::from_utf8_lossy(body);
                return Err(BenchError::Protocol(format!("{path}: {refused} {body}")));
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    Err(BenchError::Protocol(format!(
        "{path}: failed {TRIES_MAX} times, the last response was {last}"
    )))
}
