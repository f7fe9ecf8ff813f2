//! The start and stop of a node. The start opens the data directory, loads the stored state, joins
//! the cluster, starts the actors and opens the listeners. Missing files, taken ports and invalid
//! settings fail here, before the first request.
//!
//! Killing the process is a safe way to stop it: whatever was acknowledged is on disk already. An
//! orderly stop only saves the other nodes the time to detect the failure and to elect new leaders.

mod deps;
mod emergency;
pub(crate) mod error;
mod join;
mod last_members;
pub(crate) mod listeners;
mod metrics;
pub(crate) mod openapi;
mod outdated_peers;
pub(crate) mod parts;
mod reload;
pub mod routes;
mod set_aside;
mod start;
pub(crate) mod starting;
mod stores;
mod threads;

pub use deps::{NodeDeps, Storage};
pub use error::StartError;
pub use threads::{PriorityThreads, threads};

use super::print;
use crate::startup::emergency::Emergency;
use crate::startup::parts::NodeParts;
use crate::startup::reload::{ReloadSignal, Reloadable};
use forwarding::clock::SystemClock;
use forwarding::peer::discovery::Discovery;
use forwarding::random::SeededRandom;
use ledger::{Pace, Replicated};
use membership::Membership;
use proto::units::Clock;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use services::config::limits::RESERVED_FILE_DESCRIPTORS;
use services::config::log::LogFormat;
use services::config::{Args, Config, ConfigError};
use services::telemetry::log;
use services::telemetry::metrics::Metrics;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// How long a stop waits for the disk of the emergency service. A sync takes milliseconds.
const SOS_STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a stop waits until other nodes lead the partitions of this one.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);

/// A running node. Dropping it closes its listeners and stops its actors, but gossip continues
/// until the async runtime ends. A simulation crashes a node by dropping that runtime.
pub struct Node {
    http: SocketAddr,
    edge: Option<SocketAddr>,
    peer: SocketAddr,
    emergency: Emergency,
    tasks: JoinSet<()>,
    failures: mpsc::Receiver<StartError>,
    /// Dropped last, because the others run on its threads.
    parts: Arc<NodeParts>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node").field("http", &self.http).field("peer", &self.peer).finish()
    }
}

impl Node {
    /// Starts a node. When this returns, it is a member of a cluster, and its own partitions are
    /// loaded. An empty node may wait for its seeds for any time. `/readyz` reports meanwhile what
    /// it waits for, and afterwards whether it serves requests.
    pub async fn start(config: Config, environment: NodeDeps) -> Result<Self, StartError> {
        start::start(config, environment, None).await
    }
    /// Returns the address for clients.
    pub const fn http(&self) -> SocketAddr {
        self.http
    }
    /// Returns the address for emergencies.
    pub const fn sos(&self) -> SocketAddr {
        self.emergency.at
    }
    /// Returns the address for edge gateways; `None` if there is no such listener.
    pub const fn edge(&self) -> Option<SocketAddr> {
        self.edge
    }
    pub const fn peer(&self) -> SocketAddr {
        self.peer
    }
    /// Returns the ledger. A simulation reads the leaders from it, to aim faults at them.
    pub fn ledger(&self) -> &Replicated {
        &self.parts.ledger
    }
    /// Returns the metrics. A simulation counts requests for the live map with them.
    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.parts.metrics
    }
    /// Returns the membership as this node knows it.
    pub fn membership(&self) -> &Membership {
        &self.parts.membership
    }
    /// Waits for a failure after the start, and returns it.
    pub async fn failed(&mut self) -> StartError {
        match self.failures.recv().await {
            Some(error) => error,
            None => std::future::pending().await,
        }
    }
    /// Prepares a planned stop: reports that this node is not ready, and hands its partitions over
    /// to other leaders, for at most 5 s. It serves clients meanwhile.
    pub async fn resign(&self) {
        if timeout(HAND_OVER_TIMEOUT, self.parts.ledger.resign()).await.is_err() {
            tracing::warn!(
                "leadership transfer incomplete; remaining partitions will hold elections"
            );
        }
    }
    /// Closes the listeners, leaves the cluster and closes the store.
    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
        // The phones get their close frames while the node leaves the cluster.
        self.parts.sockets.close();
        // If the disk hangs, the others must take over all the same. Until this node leaves, it
        // keeps the lead of its partitions, but no longer serves them.
        let _hangs = timeout(SOS_STOP_TIMEOUT, self.emergency.stop()).await;
        self.parts.router.services().stop_serving();
        self.parts.pool.close();
        self.parts.membership.stop().await;
        if let Some(runtime) = self.parts.runtime.get() {
            runtime.stop();
        }
        self.parts.ledger.stop().await;
        self.parts.explanations.close();
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.parts.router.services().stop_serving();
        self.parts.pool.close();
        if let Some(runtime) = self.parts.runtime.get() {
            runtime.stop();
        }
    }
}

/// `hansom node`: runs a node until SIGTERM or Ctrl-C. Returns 0 after such a stop, 1 if the node
/// could not run, and 2 if its configuration is not valid, or does not fit its cluster.
pub fn run(args: Args) -> ExitCode {
    let config = match args.clone().into_config() {
        Ok(config) => config,
        Err(error) => return report_fatal_error(args.log_format(), &error, 2),
    };
    if config.limits.huge_pages {
        use_huge_pages(true);
    }
    let log_format = config.log_format;
    let pace = Pace::with_max_ms(config.limits.pace_max_ms);
    let count = config.limits.threads();
    match threads::start_paced_threads("work", count, pace.clone(), Pace::interval_for_clients) {
        Ok(work) => work.block_on(Box::pin(run_on_threads(args, config, pace))),
        Err(error) => report_fatal_error(log_format, &StartError::PriorityThreads(error), 1),
    }
}

/// Prints why the node ends, and returns the exit status.
fn report_fatal_error(format: LogFormat, error: &dyn std::error::Error, status: u8) -> ExitCode {
    let sentence = format!("hansom node: {}", error_chain(error));
    match format {
        LogFormat::Text => print::print_message(&sentence),
        LogFormat::Json => log::log_as_json(&sentence),
    }
    ExitCode::from(status)
}

async fn run_on_threads(args: Args, config: Config, pace: Pace) -> ExitCode {
    // Without a handler, SIGHUP ends the process. One that comes during the start is kept.
    let hangups = signal(SignalKind::hangup());
    let log_format = config.log_format;
    let failed = |error: StartError| report_fatal_error(log_format, &error, error.status());
    if args.prints_config() {
        return print_config(config).unwrap_or_else(failed);
    }
    if let Err(error) = log::start(&config.log, log_format) {
        return report_fatal_error(log_format, &error, 1);
    }
    raise_file_limit(config.limits.connections_max());
    let hangups = hangups.inspect_err(|error| {
        tracing::warn!(%error, "failed to install SIGHUP handler; new keys and settings need a restart");
    });
    let hangups = hangups.ok().map(|signal| ReloadSignal { signal, args });
    serve(config, pace, hangups).await.map_or_else(failed, |()| ExitCode::SUCCESS)
}

/// Prints the configuration, if a start or a reload would accept it with all its files.
fn print_config(config: Config) -> Result<ExitCode, StartError> {
    let config = Arc::new(config);
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
    let rng = Arc::new(SeededRandom::from_os().map_err(|_| StartError::NoEntropy)?);
    Reloadable::open(&config, &clock, &rng, &Arc::default(), Vec::new())?;
    crate::matching::eta::open_roads(&config)?;
    Ok(print::finish("hansom node", Ok::<_, ConfigError>(config.to_string().trim_end())))
}

/// Chooses between pages of 4 KiB and transparent huge pages (2 MiB), also for the processes that
/// this one starts. The consensus library reserves queues for each partition, and an idle node uses
/// little of them. With huge pages, which the allocator requests, all of it is resident at once.
#[cfg(target_os = "linux")]
pub fn use_huge_pages(wanted: bool) {
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(!wanted) {
        print::print_message(format_args!(
            "hansom: cannot choose the size of memory pages: {error}"
        ));
    }
}

#[cfg(not(target_os = "linux"))]
pub fn use_huge_pages(_: bool) {}

/// Raises the limit of open files to its maximum. Many systems allow 1,024 by default. If clients
/// use all of them, the stores cannot open their next file, and the node stops.
fn raise_file_limit(clients_max: usize) {
    let Rlimit { current: _, maximum } = getrlimit(Resource::Nofile);
    let _as_before = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let needed = (clients_max + RESERVED_FILE_DESCRIPTORS) as u64;
    if limit < needed {
        tracing::warn!(
            open_file_limit = limit,
            open_files_needed = needed,
            "open file limit is too low for the connection limit: raise LimitNOFILE, or \
             lower --connections-max"
        );
    }
}

async fn serve(
    mut config: Config,
    pace: Pace,
    hangups: Option<ReloadSignal>,
) -> Result<(), StartError> {
    // If its seeds are down too, the cluster that this node has left must not be founded again.
    config.no_bootstrap |= set_aside::last_set_aside_at(&config.data_dir).is_some();
    let mut environment = NodeDeps::paced(pace)?;
    if !config.peer.ip().is_unspecified() {
        environment.net = Arc::new(forwarding::net::BoundTcp(config.peer));
    }
    let NodeDeps { net, clock, rng, .. } = &environment;
    let seeds =
        Discovery::new(config.discovery(), Arc::clone(net), Arc::clone(clock), Arc::clone(rng));
    let settings = config.clone();
    let clock = Arc::clone(clock);
    let starting = async {
        match Box::pin(start::start(config, environment, hangups)).await {
            Err(error) if error.is_damage() => Err(StartError::Damaged {
                cause: error_chain(&error),
                next: set_aside::set_aside_if_safe(&settings, &seeds, clock.wall()).await,
            }),
            started => started,
        }
    };
    let mut stop = Box::pin(shutdown_signal());
    let mut node = tokio::select! {
        biased;
        () = &mut stop => {
            tracing::info!("stopping before startup completed");
            return Ok(());
        }
        started = starting => started?,
    };
    tokio::select! {
        error = node.failed() => {
            if matches!(error, StartError::Incidents) {
                emergency::verify_at_next_start(&settings.data_dir);
            }
            Err(error)
        }
        () = stop => {
            tracing::info!("stopping");
            node.resign().await;
            node.stop().await;
            Ok(())
        }
    }
}

/// Waits for SIGTERM or an interrupt from the keyboard.
pub async fn shutdown_signal() {
    let mut terminate = match signal(SignalKind::terminate()) {
        Ok(terminate) => terminate,
        Err(error) => {
            tracing::warn!(%error, "failed to install SIGTERM handler; stop the process with SIGKILL");
            return std::future::pending().await;
        }
    };
    tokio::select! {
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}

/// Returns an error and its causes in one line. Some errors name their cause themselves.
fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let reason = error.to_string();
        if !text.ends_with(&reason) {
            text = format!("{text}: {reason}");
        }
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use roads::FileError;

    #[test]
    fn a_node_may_open_as_many_files_as_the_system_permits() {
        raise_file_limit(0);
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        assert_eq!(current, maximum);
    }

    #[test]
    fn an_error_chain_repeats_no_cause() {
        let source = std::io::Error::other("it is a folder");
        let error = FileError::Io { path: "city.roads".into(), source };
        assert_eq!(error_chain(&StartError::from(error)), "--roads: city.roads: it is a folder");
        let threads = StartError::PriorityThreads(std::io::Error::other("too many"));
        assert_eq!(error_chain(&threads), "cannot start threads: too many");
    }
}
