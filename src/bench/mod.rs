//! `hansom bench`. [`ledger`] measures the replicated log in this process. The crate
//! `sim-processes` measures whole nodes through their listeners.

mod ledger;

use forwarding::clock::SystemClock;
use sim_processes::bench::output::Output;
use sim_processes::bench::{BenchError, city, ingest, nearby, rides};
use std::process::ExitCode;
use std::sync::Arc;

/// The benchmarks.
#[derive(Debug, Clone, clap::Subcommand)]
pub(crate) enum Bench {
    /// Measure how many drivers a cluster keeps online, with phones and rides in real time.
    City(city::CityArgs),
    /// Measure how many transitions three ledgers make durable, at 1, 64 and 1,024 in flight.
    Ledger(ledger::LedgerArgs),
    /// Measure how many positions nodes apply from edge gateways, also compared with Redis.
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
    /// Run a part of the phones of `city`.
    #[command(hide = true)]
    Phones,
}

/// Runs a benchmark. The exit status is 0 if there are figures, 1 if not, and 2 for invalid usage.
pub(crate) async fn run(bench: Bench) -> ExitCode {
    let clock = || Arc::new(SystemClock::new());
    let shown = match bench {
        Bench::Ledger(args) => return ledger::run(args).await,
        Bench::City(args) => sim_processes::bench::city(args, clock()).await,
        Bench::Phones => city::run_worker(clock()),
        Bench::Ingest { args, output } => sim_processes::bench::ingest(args, output, clock()).await,
        Bench::Nearby { args, output } => sim_processes::bench::nearby(args, output, clock()).await,
        Bench::Rides(args) => sim_processes::bench::rides(args, clock()).await,
    };
    shown.map_or_else(|error| report_error(&error), |()| ExitCode::SUCCESS)
}

fn report_error(error: &BenchError) -> ExitCode {
    roads::print_message(format_args!("hansom bench: {error}"));
    ExitCode::from(if matches!(error, BenchError::Usage(_)) { 2 } else { 1 })
}
