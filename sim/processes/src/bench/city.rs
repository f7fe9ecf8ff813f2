//! `hansom bench city`: how many drivers a cluster keeps online, in real time, with tokens and
//! default settings. Two thirds of them are on a ride, which their rider watches.
//!
//! [`CityArgs`] says when a fleet *holds*. A free car is always near, so the time of an offer
//! counts from when the rider sends the booking.
//!
//! This file grows the fleet and measures it. Each `worker` is a process with `driver`s and
//! `rider`s, whose `phone`s read what the `script` lists. They are not those of
//! [`sim_harness::clients`], which record a history, and would need much of the CPU that they share
//! with the nodes.
//!
//! # Not done
//!
//! Phones use no TLS, load no map tiles and search for no places. Nobody pays or cancels.

mod driver;
mod phone;
mod pool;
mod process;
mod report;
mod rider;
mod script;
mod tally;
mod tokens;
mod worker;

pub use process::run_worker;
pub(super) use report::Report;

use super::BenchError;
use super::cluster::BenchCluster;
use super::idle_riders::{IdleRiders, wait_for_snapshots};
use super::output::Measurements;
use crate::machine::{CpuTicks, Usage};
use crate::report::progress::print_status;
use crate::stats::Distribution;
use api::client::Token;
use clap::value_parser;
use futures_util::future::try_join_all;
use process::WorkerProcess;
use proto::units::Clock;
use report::{Row, largest_increase};
use sim_harness::city::clock::CityMs;
use sim_harness::city::synthetic::{TownSpec, two_towns_with_streets};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tally::{OFFER_DEADLINE_MS, Tally};
use tokio::time::Interval;
use worker::{Order, WorkerSpec};

/// With their riders and both pools of connections, so many drivers need 18,200 open files.
const DRIVERS_PER_WORKER: usize = 8_000;
/// Seconds between a change of the load and its measurement.
const SETTLE_S: usize = 5;
/// The longest wait for nodes to stop shedding positions, in seconds. They stop after 30 calm ones.
const SHEDDING_WAIT_MAX_S: usize = 45;
/// The shortest measurement after a node is killed, in seconds.
const KILL_WINDOW_S: usize = 30;
/// The set-up or a measurement is given up after so many seconds without progress.
const STALL_S: usize = 90;
const MIB: f64 = 1_048_576.0;

/// The flags of `hansom bench city`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
A fleet holds if 95 % of the offers come within a second, 99 % of the positions that riders see are
at most 2 s older than the interval of pings, 99 % of all other requests succeed within 2 s, and no
node sheds positions. 100 offers take 90 s with 1,500
drivers, and ten times as long with 150.

Examples:
  hansom bench city --roads porto.roads --drivers 3000,6000,12000
  hansom bench city --drivers 6000 --kill
  hansom bench city --drivers 3000 --polling --overload 4
  hansom bench city --drivers 3000 --browse 3
  hansom bench city --drivers 0 --idle-riders 300000")]
pub struct CityArgs {
    /// Sizes of the fleet, ascending. It grows until one does not hold. 0 is no fleet.
    #[arg(long, default_value = "1500,3000,6000", value_name = "N,...", value_delimiter = ',')]
    drivers: Vec<usize>,
    /// Go on after a fleet that does not hold.
    #[arg(long)]
    keep_going: bool,
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = value_parser!(u8).range(1..=15))]
    nodes: u8,
    /// Streets from `hansom roads build` [default: those of the demo]
    #[arg(long, value_name = "CITY.roads")]
    roads: Option<PathBuf>,
    /// Run the nodes from another `hansom` binary, to compare builds.
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// Further flags for each node, as in --node-flags="--partitions 24".
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true, value_delimiter = ' ')]
    node_flags: Vec<String>,
    /// Let phones also read their records and routes after each event, and every 10 s.
    #[arg(long)]
    polling: bool,
    /// Measure the last fleet again with so many times the polls. Refused reads are not repeated.
    #[arg(long, requires = "polling", value_name = "TIMES,...", value_delimiter = ',', value_parser = value_parser!(u64).range(2..=100))]
    overload: Vec<u64>,
    /// Let each phone send a position every so many milliseconds [default: as the driver's page
    /// does]
    #[arg(long, value_name = "MS", value_parser = value_parser!(u64).range(100..=5_000))]
    ping_ms: Option<u64>,
    /// Kill a node at the end, and measure when the last fleet holds again.
    #[arg(long)]
    kill: bool,
    #[command(flatten)]
    idle_riders: IdleRiders,
    /// Let riders look at the map and at prices so many more times before each booking.
    ///
    /// Each time, the phone reads the cars, and requests two quotes as the rider's page does: one
    /// with a route, and one for a shared ride. With 0, a booking has one map and one plain quote.
    #[arg(long, default_value_t = 0, value_name = "TIMES")]
    browse: u8,
    /// Duration of a ride, in seconds.
    #[arg(long, default_value_t = 900, value_name = "SECONDS", value_parser = value_parser!(u64).range(1..=7_200))]
    ride_seconds: u64,
    /// Measure each fleet until it has had so many offers.
    #[arg(long, default_value_t = 100, value_name = "N")]
    offers: u64,
    /// Measure each fleet for at least so many seconds.
    #[arg(long, default_value_t = 15, value_name = "SECONDS", value_parser = value_parser!(u16).range(1..))]
    seconds: u16,
    /// Print JSON with the figures of each node instead of a table.
    #[arg(long)]
    pub(super) json: bool,
}

/// Returns how many riders keep two thirds of a fleet busy.
const fn riders_of(drivers: usize) -> usize {
    drivers * 2 / 3
}

pub(super) async fn run(
    args: &CityArgs,
    clock: Arc<dyn Clock>,
) -> Result<Measurements<Report>, BenchError> {
    if !args.drivers.is_sorted() || args.drivers.contains(&1) {
        return Err(BenchError::Usage("--drivers must ascend, and a fleet needs two".into()));
    }
    if args.kill && args.nodes < 3 {
        return Err(BenchError::Usage("--kill needs at least three nodes".into()));
    }
    let own = std::env::current_exe().map_err(BenchError::system("find this program"))?;
    let directory = tempfile::tempdir().map_err(BenchError::system("create a directory"))?;
    let written = write_files(args, &own, directory.path()).await;
    let (roads, flags) = written.map_err(BenchError::system("prepare the keys and streets"))?;
    let program = args.program.clone().unwrap_or_else(|| own.clone());
    print_status(&format!("starting {} nodes", args.nodes));
    let cluster =
        BenchCluster::start_program(program, args.nodes.into(), flags, Arc::clone(&clock)).await?;
    let token = Token::new(&tokens::mint("service", "bench", clock.wall().0));
    cluster.set_token(token.expect("a JWT is ASCII"));
    let count = args.drivers.last().map_or(1, |most| most.div_ceil(DRIVERS_PER_WORKER).max(1));
    let start_worker = async |index| {
        let (nodes, roads, ride_ms) =
            (cluster.addresses(), roads.clone(), args.ride_seconds * 1_000);
        let spec = WorkerSpec {
            index,
            workers: count,
            nodes,
            roads,
            polling: args.polling,
            browse: args.browse,
            ride_ms,
            ping_ms: args.ping_ms,
        };
        WorkerProcess::start(&own, &spec).await.map_err(BenchError::system("start the phones"))
    };
    let mut run = Run {
        workers: try_join_all((0..count).map(start_worker)).await?,
        processes: cluster.processes(),
        args,
        cluster: &cluster,
        clock,
        each_second: tokio::time::interval(Duration::from_secs(1)),
        order: Order::default(),
        joined: 0,
        booked: Vec::new(),
        offered: BTreeMap::new(),
        report: Report::default(),
    };
    run.measure_all().await.map_err(|error| cluster.with_logs(error))?;
    Ok(Measurements { bench: "city", runs: vec![run.report], series: Vec::new() })
}

/// Writes the files that nodes need. Returns the path of the streets, and the nodes' flags.
async fn write_files(
    args: &CityArgs,
    program: &Path,
    directory: &Path,
) -> io::Result<(PathBuf, Vec<String>)> {
    let roads = args.roads.clone().unwrap_or_else(|| directory.join("city.roads"));
    if args.roads.is_none() {
        let plan = TownSpec { seed: 1, fleet: 0, bookings: 0, window: CityMs(1) };
        let towns = two_towns_with_streets(plan).map_err(io::Error::other)?;
        let streets = towns.roads.roads().ok_or(io::ErrorKind::NotFound)?;
        streets.save_faster(&roads, 1.0).map_err(io::Error::other)?;
    }
    let keys = directory.join("auth-keys.json");
    std::fs::write(&keys, tokens::key_set())?;
    let mut flags =
        vec![format!("--roads={}", roads.display()), format!("--auth-keys={}", keys.display())];
    flags.extend(crate::demo::seal_keys(program, directory).await.map_err(io::Error::other)?);
    flags.extend(args.node_flags.iter().cloned());
    Ok((roads, flags))
}

struct Run<'a> {
    args: &'a CityArgs,
    cluster: &'a BenchCluster,
    /// The process ids of the nodes.
    processes: Vec<u32>,
    workers: Vec<WorkerProcess>,
    clock: Arc<dyn Clock>,
    each_second: Interval,
    order: Order,
    /// How many people of the order are there.
    joined: usize,
    /// The bookings that are not counted yet, and the times of first offers.
    booked: Vec<(String, u64)>,
    offered: BTreeMap<String, u64>,
    report: Report,
}

impl Run<'_> {
    async fn measure_all(&mut self) -> Result<(), BenchError> {
        let CityArgs { idle_riders, offers, .. } = *self.args;
        let seconds = usize::from(self.args.seconds);
        let settle_s = SETTLE_S.min(seconds);
        self.wait(settle_s).await?;
        self.report.rest = self.measure("at rest".into(), settle_s, 0).await?;
        if idle_riders.count > 0 {
            let token = tokens::mint("gateway", "bench", self.clock.wall().0);
            let headers = format!("authorization: Bearer {token}\r\n");
            idle_riders.register(&self.cluster.addresses(), &headers).await?;
            wait_for_snapshots(&self.processes).await;
            // Otherwise the missed ticks would all come at once, and cut the measurement short.
            self.each_second.reset();
            let what = format!("{} idle riders", idle_riders.count);
            let row = self.measure(what, seconds, 0).await?;
            let mib = largest_increase(&row.memory_mib, &self.report.rest.memory_mib);
            self.report.idle_rider_bytes = Some(mib * MIB / f64::from(idle_riders.count));
            self.report.rows.push(row);
        }
        for &drivers in self.args.drivers.iter().filter(|drivers| **drivers > 0) {
            self.grow(Order { drivers, poll_factor: 0, ..self.order }).await?;
            self.grow(Order { riders: riders_of(drivers), ..self.order }).await?;
            self.order.poll_factor = 1;
            self.settle(settle_s).await?;
            let row = self.measure(format!("{drivers} drivers"), seconds, offers).await?;
            let holds = row.holds;
            self.report.rows.push(row);
            if holds {
                self.report.largest_fleet = drivers;
            } else if !self.args.keep_going {
                return Ok(());
            }
        }
        for &factor in &self.args.overload {
            self.order.poll_factor = factor;
            // A phone takes up the new rate at its next poll.
            self.wait(2 * settle_s).await?;
            let row = self.measure(format!("{factor} times the polls"), seconds, offers).await?;
            self.report.rows.push(row);
        }
        if self.args.kill {
            self.order.poll_factor = 1;
            self.cluster.kill(0);
            let row = self.measure("a node killed".into(), KILL_WINDOW_S + seconds, offers).await?;
            self.report.rows.push(row);
        }
        Ok(())
    }

    /// Waits for the next second, sends the order to the workers, and returns their observations.
    async fn next_second(&mut self) -> Result<Tally, BenchError> {
        self.each_second.tick().await;
        self.cluster.check_running()?;
        let now_ms = self.clock.wall().0;
        let replies = try_join_all(self.workers.iter_mut().map(|it| it.exchange(&self.order)));
        let mut tallies = Vec::new();
        for reply in replies.await.map_err(BenchError::system("reach the phones"))? {
            self.joined += reply.joined;
            self.booked.extend(reply.booked);
            for (booking, at_ms) in reply.offered {
                self.offered.entry(booking).or_insert(at_ms);
            }
            tallies.push(reply.tally);
        }
        let mut tally = Tally::sum(&tallies);
        let due = self.booked.extract_if(.., |(_, sent_ms)| *sent_ms + OFFER_DEADLINE_MS < now_ms);
        for (booking, sent_ms) in due {
            let offered_ms = self.offered.remove(&booking).unwrap_or(u64::MAX);
            tally.offers.count(offered_ms <= sent_ms + OFFER_DEADLINE_MS);
        }
        Ok(tally)
    }

    async fn wait(&mut self, seconds: usize) -> Result<(), BenchError> {
        for _ in 0..seconds {
            self.next_second().await?;
        }
        Ok(())
    }

    /// Waits for a period in which no node sheds positions. The set-up books rides as fast as it
    /// can, so the nodes may still shed because of it, even if the fleet itself is small.
    async fn settle(&mut self, period_s: usize) -> Result<(), BenchError> {
        for _ in 0..SHEDDING_WAIT_MAX_S / period_s {
            let before = self.positions_shed().await?;
            self.wait(period_s).await?;
            if self.positions_shed().await? <= before {
                break;
            }
        }
        Ok(())
    }

    async fn positions_shed(&self) -> Result<f64, BenchError> {
        Ok(self.cluster.counter("hansom_positions_shed_total").await?.iter().sum())
    }

    /// Waits until all people of an order are there.
    async fn grow(&mut self, order: Order) -> Result<(), BenchError> {
        self.order = order;
        let people = order.drivers + order.riders;
        let (mut seconds, mut stalled_s) = (Vec::new(), 0);
        while self.joined < people {
            let before = self.joined;
            seconds.push(self.next_second().await?);
            stalled_s = if self.joined == before { stalled_s + 1 } else { 0 };
            let errors = Tally::sum(&seconds).errors;
            let status =
                format!("{} of {people} people are set up; errors: {errors:?}", self.joined);
            if stalled_s > STALL_S {
                return Err(BenchError::Protocol(format!("the set-up has stalled: {status}")));
            }
            if seconds.len().is_multiple_of(10) || self.joined == people {
                print_status(&format!("after {} s, {status}", seconds.len()));
            }
        }
        Ok(())
    }

    /// Returns what each node has used so far, and what the clients have.
    fn usage(&self) -> (Vec<Usage>, Usage) {
        let workers = self.workers.iter().filter_map(WorkerProcess::id);
        let clients: Vec<u32> = workers.chain([std::process::id()]).collect();
        (self.processes.iter().copied().map(Usage::of).collect(), Usage::of_all(&clients))
    }

    /// Measures for at least `least_s` seconds, and until there were so many offers.
    async fn measure(
        &mut self,
        what: String,
        least_s: usize,
        offers: u64,
    ) -> Result<Row, BenchError> {
        print_status(&format!("measuring: {what}; the nodes are processes {:?}", self.processes));
        let shed_before = self.positions_shed().await?;
        let (nodes_before, clients_before) = self.usage();
        let (ticks_before, began) = (CpuTicks::read(), self.clock.mono());
        // In a small fleet, a whole ride may pass between two offers.
        let patience_s = STALL_S as u64 + self.args.ride_seconds / self.order.riders.max(1) as u64;
        let (mut seconds, mut seen, mut stalled_s) = (Vec::new(), 0, 0);
        while seconds.len() < least_s || (seen < offers && stalled_s < patience_s) {
            let second = self.next_second().await?;
            seen += second.offers.all;
            stalled_s = if second.offers.all == 0 { stalled_s + 1 } else { 0 };
            seconds.push(second);
            if seconds.len().is_multiple_of(30) {
                print_status(&format!("{seen} of {offers} offers"));
            }
        }
        let ((nodes, clients), ticks) = (self.usage(), CpuTicks::read());
        let took_ms = self.clock.mono().since(began).max(1) as f64;
        let cpu_ms = |(now, before): (&Usage, &Usage)| {
            now.cpu_us.saturating_sub(before.cpu_us) as f64 / took_ms
        };
        let tally = Tally::sum(&seconds);
        let sheds_positions = self.positions_shed().await? > shed_before;
        let holds = tally.holds() && seen >= offers && !sheds_positions;
        let refusals = Distribution::of(tally.refusals_ms);
        let row = Row {
            what,
            seconds: seconds.len(),
            holds,
            sheds_positions,
            approaching_pct: 100.0 * tally.approaching as f64
                / (seconds.len() * self.order.drivers).max(1) as f64,
            offers: tally.offers,
            positions: tally.positions,
            requests: tally.requests,
            cpu_ms: nodes.iter().zip(&nodes_before).map(cpu_ms).collect(),
            memory_mib: nodes.iter().map(|node| node.rss_bytes as f64 / MIB).collect(),
            client_cpu_ms: cpu_ms((&clients, &clients_before)),
            idle_pct: ticks.idle_pct(&ticks_before),
            stolen_pct: ticks.stolen_pct(&ticks_before),
            reads_per_s: 1_000.0 * tally.reads as f64 / took_ms,
            refusals_per_s: 1_000.0 * refusals.n as f64 / took_ms,
            refusal_p50_ms: refusals.p50,
            refusal_p99_ms: refusals.p99,
            holds_from_s: tally::recovery_second(&seconds).filter(|_| seen >= offers),
            errors: tally.errors,
        };
        print_status(&row.line(&self.report.rest));
        Ok(row)
    }
}
