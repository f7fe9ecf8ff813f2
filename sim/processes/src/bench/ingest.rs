//! `hansom bench ingest`: how many positions a second real nodes apply, through the listener for
//! edge gateways. A position is acknowledged when searches can find it. Redis
//! can process the same positions on the same machine in the same run.

mod compare;
mod row;

pub use row::{Report, Row};

use super::cluster::BenchCluster;
use super::connection::{Pacing, Phase};
use super::load::{
    FLUSH_BYTES, PingProtocol, PingResults, ResourceUsage, RunningLoad, measure_usage,
};
use super::output::Measurements;
use super::redis::Layout;
use super::series::{Sample, Series};
use super::traffic::{CITY, Car, CarGroup};
use super::verify::verify;
use super::{BenchError, edge};
use crate::machine::Usage;
use proto::units::Clock;
use proto::{DriverId, WallMs};
use row::Costs;
use std::sync::Arc;
use std::time::Duration;

/// What else is measured in the same run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Baseline {
    /// A local redis-server with plain GEOADD, and with four commands for each ping, at 16 and 64
    /// pings a batch
    Redis,
}

/// The flags of `hansom bench ingest`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Examples:
  hansom bench ingest --drivers 100000,300000 --seconds 60 --verify
  hansom bench ingest --compare redis
  hansom bench ingest --json-pings --connections 64
  hansom bench ingest --nodes 3
  hansom bench ingest --nodes 3 --skew 50 --warm 20")]
pub struct IngestArgs {
    /// Number of registered drivers on duty. Each number gets a row.
    #[arg(long, default_value = "100000", value_delimiter = ',', value_name = "N,...", value_parser = parse_driver_count)]
    pub drivers: Vec<usize>,
    /// Pings in a frame.
    #[arg(long, default_value_t = 64, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=4_096))]
    pub batch: u16,
    /// Number of connections, spread over the nodes.
    #[arg(long, default_value_t = 8, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_024))]
    pub connections: u16,
    /// Frames in flight on each connection, if the node permits this many.
    #[arg(long, default_value_t = 32, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=4_096))]
    pub window: u16,
    /// Number of nodes.
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=7))]
    pub nodes: u8,
    /// Duration of each row's measurement, in seconds.
    #[arg(long, default_value_t = 10, value_name = "S", value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub seconds: u64,
    /// Warm-up of each row in seconds, before the measurement. It must be long enough to split a
    /// hot cell.
    #[arg(long, default_value_t = 3, value_name = "S", value_parser = clap::value_parser!(u64).range(1..=600))]
    pub warm: u64,
    /// Pings a second [default: as many as the nodes handle]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub rate: Option<u32>,
    /// Add a second row in which this percentage of the traffic is in one cell of resolution 7.
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(1..=100))]
    pub skew: Option<u8>,
    /// Send one ping as JSON in each HTTP request, instead of binary frames.
    #[arg(long, conflicts_with = "compare")]
    pub json_pings: bool,
    /// After each row of the last run, search for every driver at their last position.
    #[arg(long)]
    pub verify: bool,
    /// Also measure another server.
    #[arg(long, value_name = "WHAT")]
    pub compare: Option<Baseline>,
    /// Further flags for the nodes, as one text.
    #[arg(long, default_value = "", value_name = "FLAGS", allow_hyphen_values = true)]
    pub node_flags: String,
}

/// Maximum number of drivers for which the nodes have room in a city of this size.
const DRIVERS_MAX: usize = 2_000_000;

pub(super) fn parse_driver_count(text: &str) -> Result<usize, String> {
    let parsed = text.parse::<usize>().ok().filter(|n| (1..=DRIVERS_MAX).contains(n));
    parsed.ok_or_else(|| format!("must be 1 to {DRIVERS_MAX}"))
}

/// One row to measure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Scenario {
    drivers: usize,
    batch: usize,
    skew_pct: u8,
}

impl IngestArgs {
    fn scenarios(&self) -> Vec<Scenario> {
        let batches = match self.compare {
            Some(Baseline::Redis) => vec![16, 64],
            None if self.json_pings => vec![],
            None => vec![usize::from(self.batch)],
        };
        let skews: Vec<u8> = std::iter::once(0).chain(self.skew).collect();
        let mut plans = Vec::new();
        for drivers in &self.drivers {
            for batch in &batches {
                let plan = |skew_pct: &u8| Scenario {
                    drivers: *drivers,
                    batch: *batch,
                    skew_pct: *skew_pct,
                };
                plans.extend(skews.iter().map(plan));
            }
        }
        plans
    }

    fn warm_up(&self) -> Duration {
        Duration::from_secs(self.warm)
    }

    fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }
}

/// What all rows share.
struct IngestBench<'a> {
    args: &'a IngestArgs,
    stage: &'a BenchCluster,
    drivers: &'a [DriverId],
    clock: &'a Arc<dyn Clock>,
    /// The time of the phones' clocks. Pings of a later row must be newer.
    at: WallMs,
    series: Vec<Series>,
}

/// Runs the benchmark `runs` times.
pub async fn run(
    args: &IngestArgs,
    runs: u32,
    clock: Arc<dyn Clock>,
) -> Result<Measurements<Report>, BenchError> {
    let flags = args.node_flags.split_whitespace().map(str::to_owned).collect();
    let stage = BenchCluster::start(usize::from(args.nodes), flags, Arc::clone(&clock)).await?;
    let most = args.drivers.iter().copied().max().unwrap_or(1);
    let began = clock.mono();
    let drivers = stage.register(most).await?;
    let registering_s = clock.mono().since(began) as f64 / 1_000.0;
    let mut bench = IngestBench {
        args,
        stage: &stage,
        drivers: &drivers,
        clock: &clock,
        at: WallMs(0),
        series: Vec::new(),
    };
    let mut reports = Vec::new();
    for run in 1..=runs {
        bench.series.clear();
        let (rows, notes) =
            bench.measure_rows(run == runs).await.map_err(|error| stage.with_logs(error))?;
        let report = Report {
            city: CITY.into(),
            nodes: args.nodes,
            connections: args.connections,
            window: args.window,
            registered: most,
            registering_s,
            ratios: compare::ratios(&rows),
            rows,
            notes,
        };
        reports.push(report);
    }
    Ok(Measurements { bench: "ingest", runs: reports, series: bench.series })
}

impl IngestBench<'_> {
    /// Measures every row once.
    async fn measure_rows(&mut self, last: bool) -> Result<(Vec<Row>, Vec<String>), BenchError> {
        let mut rows = Vec::new();
        let mut notes = Vec::new();
        for plan in self.args.scenarios() {
            rows.push(self.measure_frames(plan, last).await?);
        }
        match self.args.compare {
            None if self.args.json_pings => rows.push(self.measure_json().await?),
            None => {}
            Some(Baseline::Redis) => {
                match super::redis::installed_version() {
                    None => notes.push("redis-server is not installed: nothing is compared".into()),
                    Some(version) => {
                        for plan in self.args.scenarios() {
                            for layout in [Layout::GeoAdd, Layout::Cells] {
                                rows.push(self.measure_redis(plan, &version, layout).await?);
                            }
                        }
                        notes.push("this compares batches from binary gateways; `bench city` measures phones".into());
                    }
                }
            }
        }
        Ok((rows, notes))
    }

    /// Creates the cars of each connection. Their clocks continue after those of the last row.
    fn car_groups(&self, plan: Scenario) -> Vec<CarGroup> {
        let drivers = &self.drivers[..plan.drivers.min(self.drivers.len())];
        let connections = usize::from(self.args.connections).min(drivers.len());
        let car_groups = CarGroup::spread(drivers, connections, plan.skew_pct, 1);
        let at = self.at.plus_ms(1);
        car_groups.into_iter().map(|car_group| car_group.advance_clock_to(at)).collect()
    }

    /// Computes how each connection is used. The rate is divided by the number of connections.
    fn pacing(&self, window: usize, batch: usize, connections: usize) -> Pacing {
        let frames = (batch * connections).max(1) as f64;
        let per_s = self.args.rate.map(|rate| f64::from(rate) / frames);
        Pacing { window, per_s, flush_bytes: FLUSH_BYTES }
    }

    /// Sends frames to the nodes' listeners for edge gateways.
    async fn measure_frames(&mut self, plan: Scenario, last: bool) -> Result<Row, BenchError> {
        let edges = self.stage.edges();
        let phase = Phase::default();
        let mut window = usize::from(self.args.window);
        let mut protocols = Vec::new();
        let mut changes = 0.0;
        for (car_group, number) in self.car_groups(plan).into_iter().zip(0usize..) {
            let (stream, most) = edge::open(edges[number % edges.len()]).await?;
            window = window.min(most);
            changes = if number == 0 { car_group.cell_changes_pct() } else { changes };
            protocols
                .push((stream, PingProtocol::new(car_group, plan.batch, Arc::clone(self.clock))));
        }
        let what = plan.name();
        let pacing = self.pacing(window, plan.batch, protocols.len());
        let load = RunningLoad::load(protocols, &pacing, &phase, self.clock);
        let applied_before = self.stage.counter("hansom_pings_applied_total").await?;
        let duration = self.args.duration();
        let span = measure_usage(
            &phase,
            self.args.warm_up(),
            duration,
            self.clock,
            || self.stage.usage(),
            &what,
        )
        .await;
        let (protocols, samples) = load.wait_until_ended().await?;
        let applied_after = self.stage.counter("hansom_pings_applied_total").await?;
        let mut results = PingResults::default();
        protocols.iter().for_each(|protocol| results.add(protocol.results));
        self.at = protocols.iter().map(|protocol| protocol.car_group.at()).max().unwrap_or(self.at);
        let cars = || -> Vec<Car> {
            protocols.iter().flat_map(|protocol| protocol.car_group.cars()).copied().collect()
        };
        let verified = if self.args.verify && last {
            Some(verify(&edges, cars(), self.clock).await?)
        } else {
            None
        };
        let row = self.row(what, plan, &samples, span);
        let by_node: Vec<f64> =
            applied_before.iter().zip(&applied_after).map(|(old, new)| new - old).collect();
        let PingResults { applied: _, stale, refused, lost } = results;
        let node_shares_pct = row::shares(&by_node);
        Ok(Row { stale, refused, lost, changes_pct: changes, node_shares_pct, verified, ..row })
    }

    /// Creates a row with the figures that all rows have.
    fn row(
        &mut self,
        what: String,
        plan: Scenario,
        samples: &[Sample],
        span: ResourceUsage,
    ) -> Row {
        self.series.push(Series::of(what.as_str(), samples));
        Row::of(what, plan.batch, plan.drivers, samples, Costs::of(span))
    }

    /// Measures a server for comparison. `usage` reads its CPU time and memory.
    async fn measure_baseline<T: super::connection::Protocol>(
        &mut self,
        what: String,
        plan: Scenario,
        load: RunningLoad<T>,
        phase: &Phase,
        usage: impl Fn() -> Usage,
    ) -> Result<(Vec<T>, Row), BenchError> {
        let span = measure_usage(
            phase,
            self.args.warm_up(),
            self.args.duration(),
            self.clock,
            usage,
            &what,
        )
        .await;
        let (protocols, samples) = load.wait_until_ended().await?;
        let row = self.row(what, plan, &samples, span);
        Ok((protocols, row))
    }
}

impl Scenario {
    fn name(&self) -> String {
        let skewed = match self.skew_pct {
            0 => String::new(),
            pct => format!(", {pct} % in one cell"),
        };
        format!("hansom, {} drivers, {} a frame{skewed}", self.drivers, self.batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    #[derive(Debug, clap::Parser)]
    struct Cli {
        #[command(flatten)]
        args: IngestArgs,
    }

    fn plans(flags: &[&str]) -> Vec<(usize, usize, u8)> {
        let args = Cli::parse_from([&["x"], flags].concat()).args;
        args.scenarios().into_iter().map(|plan| (plan.drivers, plan.batch, plan.skew_pct)).collect()
    }

    #[test]
    fn flags_say_which_rows_there_are() {
        assert_eq!(plans(&[]), [(100_000, 64, 0)]);
        assert_eq!(plans(&["--drivers", "5,7"]), [(5, 64, 0), (7, 64, 0)]);
        assert_eq!(plans(&["--drivers", "5", "--skew", "50"]), [(5, 64, 0), (5, 64, 50)]);
        assert_eq!(plans(&["--compare", "redis"]), [(100_000, 16, 0), (100_000, 64, 0)]);
        assert_eq!(plans(&["--json-pings"]), []);
    }

    #[test]
    fn what_cannot_be_meant_is_refused() {
        for flags in [["--drivers", "0"], ["--batch", "5000"], ["--skew", "101"], ["--nodes", "9"]]
        {
            assert!(Cli::try_parse_from([&["x"], &flags[..]].concat()).is_err(), "{flags:?}");
        }
    }
}
