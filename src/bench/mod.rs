//! `hansom bench`. [`ledger`] and [`forward`] measure parts of a node in this process. [`bare`] is
//! an HTTP server without a node behind it, for comparison. The crate `sim-harness` measures whole
//! nodes through their listeners.

mod bare;
mod forward;
mod ledger;

use node::clock::SystemClock;
use serde::{Deserialize, Serialize};
use sim_harness::bench::machine::Usage;
use sim_harness::bench::output::{Measured, Output, table};
use sim_harness::bench::progress::Steps;
use sim_harness::bench::series::{Sample, Series};
use sim_harness::bench::{BenchError, ingest, nearby, rides};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// The benchmarks.
#[derive(Debug, Clone, clap::Subcommand)]
pub(crate) enum Bench {
    /// Measure how many transitions three ledgers make durable, at 1, 64 and 1,024 in flight.
    Ledger(ledger::LedgerArgs),
    /// Measure how many positions nodes apply from edge gateways, compared with Redis or a bare
    /// handler.
    Ingest {
        /// What is measured.
        #[command(flatten)]
        args: ingest::IngestArgs,
        /// Number of runs, and how the results are shown.
        #[command(flatten)]
        output: Output,
    },
    /// Measure searches for the nearest drivers, alone and while positions arrive.
    Nearby {
        /// What is measured.
        #[command(flatten)]
        args: nearby::NearbyArgs,
        /// Number of runs, and how the results are shown.
        #[command(flatten)]
        output: Output,
    },
    /// Measure whole rides at a constant rate: the capacity of a cluster and the cost of a ride.
    /// Also measure the recovery after a burst, a killed node, a lost disk and an overload.
    Rides(rides::RidesArgs),
    /// Measure the cost of a request that another node serves, compared with bare tarpc.
    Forward {
        /// Duration of each of the twelve measurements of a run, in seconds.
        #[arg(long, default_value_t = 3, value_name = "S", value_parser = clap::value_parser!(u64).range(1..=600))]
        seconds: u64,
        /// Number of runs, and how the results are shown.
        #[command(flatten)]
        output: Output,
    },
    /// Serve the bare handler that `ingest --compare axum` uses.
    #[command(hide = true)]
    Bare(bare::BareArgs),
}

/// Runs a benchmark. The exit status is 0 if there are figures, 1 if not, and 2 for invalid usage.
pub(crate) async fn run(bench: Bench) -> ExitCode {
    let clock = || Arc::new(SystemClock::new());
    let shown = match bench {
        Bench::Ledger(args) => return ledger::run(args).await,
        Bench::Bare(args) => return bare::run(args).await,
        Bench::Ingest { args, output } => sim_harness::bench::ingest(args, output, clock()).await,
        Bench::Nearby { args, output } => sim_harness::bench::nearby(args, output, clock()).await,
        Bench::Rides(args) => sim_harness::bench::rides(args, clock()).await,
        Bench::Forward { seconds, output } => measure_forward(seconds, &output).await,
    };
    shown.map_or_else(|error| complain(&error), |()| ExitCode::SUCCESS)
}

fn complain(error: &BenchError) -> ExitCode {
    roads::print_message(format_args!("hansom bench: {error}"));
    ExitCode::from(if matches!(error, BenchError::Usage(_)) { 2 } else { 1 })
}

/// A run of the forward bench.
#[derive(Debug, Serialize, Deserialize)]
struct Forwarded {
    rows: Vec<forward::Row>,
}

async fn measure_forward(seconds: u64, output: &Output) -> Result<(), BenchError> {
    let steps = Steps::new(forward::MEASUREMENTS * u64::from(output.runs), "forwarded requests");
    let mut runs = Vec::new();
    for _ in 0..output.runs {
        let lasts = Duration::from_secs(seconds);
        let measured = forward::measure(lasts, &|| Usage::mine().cpu_us, &|| steps.up()).await;
        let rows = measured.map_err(|error| BenchError::Protocol(error.to_string()))?;
        runs.push(Forwarded { rows });
    }
    drop(steps);
    let series = runs.last().map(over_time).unwrap_or_default();
    let measured = Measured { bench: "forward", runs, series, marks: Vec::new() };
    measured.show(output, |report: &Forwarded| {
        table(forward::HEADER, report.rows.iter().map(forward::Row::line))
    })
}

fn over_time(run: &Forwarded) -> Vec<Series> {
    let series = |row: &forward::Row, way: &forward::Variant, name: &str| {
        let sample = |&(at_ms, took_us): &(u32, u32)| Sample { at_ms, took_us, count: 1 };
        let samples: Vec<Sample> = way.samples.iter().map(sample).collect();
        Series::of(format!("{name}, {} in flight", row.in_flight), &samples)
    };
    let of = |row: &forward::Row| {
        [series(row, &row.forwarded, "forwarded"), series(row, &row.tarpc, "bare tarpc")]
    };
    run.rows.iter().flat_map(of).collect()
}
