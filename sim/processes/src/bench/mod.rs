//! `hansom bench city`, `ingest`, `nearby` and `rides`: put load on real node processes through
//! their public listeners. All benchmarks share the medians of several runs, a table, JSON, and the
//! description of the machine.
//!
//! The load generators are cheap on purpose, because they share the machine with the nodes. Bytes
//! are written by hand (`edge` and `raw_http`), one loop (`connection`) serves every protocol, and
//! moving a car (`traffic`) only takes additions.
//!
//! * [`mod@city`], [`mod@ingest`], [`mod@nearby`], [`mod@rides`]: the benchmarks.
//!   [`output`]: their results.
//! * `cluster`: nodes with registered drivers. `load`, `connection`: connections under load.
//! * `idle_riders`: riders who only make a cluster large.
//! * `verify`: checks that every driver is found at their last position. `redis`, `raw_http`,
//!   `baseline_server`: the servers for comparison.
//! * [`series`], `median`, [`progress`]: figures and their output.

mod baseline_server;
pub mod city;
mod cluster;
mod connection;
mod edge;
mod idle_riders;
pub mod ingest;
mod load;
mod median;
pub mod nearby;
pub mod output;
pub mod progress;
mod raw_http;
mod redis;
pub mod rides;
pub mod series;
mod traffic;
pub mod verify;

use crate::nodes::process::ClusterError;
use futures_util::future::LocalBoxFuture;
use proto::units::Clock;
use std::sync::Arc;

/// Why a benchmark has no figures.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    /// The flags do not fit together. Exit status 2.
    #[error("{0}")]
    Usage(String),
    /// The operating system refused something.
    #[error("cannot {what}: {source}")]
    System {
        /// The action that failed.
        what: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The nodes did not run.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A node, or a server for comparison, gave an unexpected response.
    #[error("{0}")]
    Protocol(String),
    /// The report could not be converted for output.
    #[error("cannot show the report: {0}")]
    Shape(String),
    /// The benchmark failed while nodes were running.
    #[error("{source}\n{log_tails}")]
    Failed {
        source: Box<BenchError>,
        /// The last lines of each log.
        log_tails: String,
    },
    /// The checks after the run have found this many violations.
    #[error("the run is RED, with {0} violations")]
    Violated(usize),
    /// The run was interrupted with ctrl-c or SIGTERM.
    #[error("interrupted; all nodes were stopped")]
    Interrupted,
}

impl BenchError {
    /// Returns a function for `map_err` that names the action that failed.
    fn system(what: &'static str) -> impl FnOnce(std::io::Error) -> Self {
        |source| Self::System { what: what.into(), source }
    }
}

/// A benchmark's future. It is boxed, because the calling crate would compile the body of an
/// `async fn` again.
pub type BenchFuture = LocalBoxFuture<'static, Result<(), BenchError>>;

/// Measures how many drivers a cluster keeps online, and prints the result.
pub fn city(args: city::CityArgs, clock: Arc<dyn Clock>) -> BenchFuture {
    Box::pin(async move {
        let measured = unless_interrupted(Box::pin(city::run(&args, clock))).await?;
        measured.show(&output::Output { runs: 1, json: args.json }, city::Report::table)
    })
}

/// Measures how many positions a second nodes apply, and prints the result.
pub fn ingest(
    args: ingest::IngestArgs,
    output: output::Output,
    clock: Arc<dyn Clock>,
) -> BenchFuture {
    Box::pin(async move {
        let measured = unless_interrupted(ingest::run(&args, output.runs, clock)).await?;
        measured.show(&output, ingest::Report::table)
    })
}

/// Measures how many searches a second nodes serve, and prints the result.
pub fn nearby(
    args: nearby::NearbyArgs,
    output: output::Output,
    clock: Arc<dyn Clock>,
) -> BenchFuture {
    Box::pin(async move {
        let measured = unless_interrupted(nearby::run(&args, output.runs, clock)).await?;
        measured.show(&output, nearby::Report::table)
    })
}

/// Measures how many rides a second a cluster completes, and whether it recovers. Prints the
/// result.
pub fn rides(args: rides::RidesArgs, clock: Arc<dyn Clock>) -> BenchFuture {
    Box::pin(async move {
        let measured = unless_interrupted(Box::pin(rides::run(&args, clock))).await?;
        let output = output::Output { runs: args.runs, json: args.json };
        measured.show(&output, rides::Report::table)?;
        let verdicts = measured.runs.iter().filter_map(|run| run.verdict.as_ref());
        match verdicts.map(|verdict| verdict.violations.len()).sum() {
            0 => Ok(()),
            count => Err(BenchError::Violated(count)),
        }
    })
}

/// Runs a benchmark until it is done, or until ctrl-c or SIGTERM. Its nodes end with it.
async fn unless_interrupted<T>(
    bench: impl Future<Output = Result<T, BenchError>>,
) -> Result<T, BenchError> {
    tokio::select! {
        done = bench => done,
        _stopped = crate::demo::shutdown_signal() => Err(BenchError::Interrupted),
    }
}
