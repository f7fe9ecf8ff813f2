//! `hansom bench rides`: complete rides at a constant rate. It finds the capacity of a cluster.
//! Then it applies a part of this load, and disturbs the cluster in several ways, one after the
//! other.
//!
//! A ride is a booking, an offer, an accept, and the steps arrive, start and end, over the API that
//! phones use. Offers and timeouts have their real length. Only the drives are short, so that some
//! thousand cars can complete a hundred rides a second. Riders arrive at the given rate, whether or
//! not earlier ones were served. They are spread evenly over the town, and the fleet is large
//! enough for the rate. Otherwise riders run out of near cars before the nodes run out of CPU.
//!
//! * `script`: the order of all steps. `search`: chooses the next rate to try. `recovery`: decides
//!   whether the rate has recovered.
//! * `ride_log`: the result of each ride. `sampler`: figures of nodes, machine and clients in each
//!   second.
//! * `side_traffic`: sign-ups, caller lookups and quotes. `verdict`: the checks after a mixed run.

mod recovery;
mod ride_log;
mod sampler;
mod script;
mod search;
mod side_traffic;
mod verdict;

pub use sampler::SecondStats;
pub use script::Disturbance;
pub use side_traffic::{SideCost, Tally};
pub use verdict::Verdict;

use super::BenchError;
use super::idle_riders::{IdleRiders, wait_for_snapshots};
use super::output::{Measurements, table};
use crate::demo::{cluster_key, payments, raise_file_limit};
use crate::nodes::injector::FaultInjector;
use crate::nodes::process::{Cluster, ClusterError, ClusterSpec, Loopback};
use crate::report::progress::print_status;
use proto::Point;
use proto::units::Clock;
use serde::{Deserialize, Serialize};
use side_traffic::{SideTraffic, SmsService};
use sim_harness::city::clock::CityMs;
use sim_harness::city::travel::Routes;
use sim_harness::city::{City, Request, synthetic};
use sim_harness::clients::arrivals::{Arrivals, Rate};
use sim_harness::clients::client::Client;
use sim_harness::clients::context::Habits;
use sim_harness::clients::counters::ClientCounters;
use sim_harness::clients::payments::SHORT_NOTICE_FLAG;
use sim_harness::clients::workload::Workload;
use sim_harness::history::History;
use sim_harness::payments::ProviderServer;
use sim_harness::rounding::saturating_u32;
use std::error::Error;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch as channel;
use verdict::FinishedRun;

/// The flags of `hansom bench rides`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
A run takes about a quarter of an hour, and half of that with --rate.

Examples:
  hansom bench rides
  hansom bench rides --rate 60 --disturb kill,double
  hansom bench rides --rate 60 --disturb none --program ./hansom-before
                                        CPU per ride of another build, at the same rate
  hansom bench rides --rate 40 --disturb none --idle-riders 1000000 --side-seconds 20
                                        the costs in a city with a million riders
  hansom bench rides --rate 60 --load 50 --mixed --disturb kill,disk --history ./years
                                        faults in an old cluster, with a check of all records")]
pub struct RidesArgs {
    /// The capacity in rides a second [default: measured first]
    #[arg(long, value_name = "N", value_parser = parse_positive)]
    pub rate: Option<f64>,
    /// Load during the disturbances, in percent of the capacity.
    #[arg(long, default_value_t = 70, value_name = "PCT", value_parser = clap::value_parser!(u8).range(1..=100))]
    pub load: u8,
    /// The disturbances, in this order.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        value_name = "KINDS",
        default_value = "burst,freeze,kill,double,double-kill,disk"
    )]
    pub disturb: Vec<Disturbance>,
    /// How long a rate must hold to count as the capacity, in seconds.
    #[arg(long, default_value_t = 60, value_name = "S", value_parser = clap::value_parser!(u64).range(5..=3_600))]
    pub seconds: u64,
    /// How long the load continues after each disturbance, in seconds. The first 15 do not count.
    #[arg(long, default_value_t = 60, value_name = "S", value_parser = clap::value_parser!(u64).range(45..=3_600))]
    pub recover: u64,
    /// How long the cost of a ride is measured, in seconds.
    ///
    /// Large partitions take snapshots rarely, and only a long measurement includes their bytes.
    #[arg(long, default_value_t = 30, value_name = "S", value_parser = clap::value_parser!(u64).range(30..=3_600))]
    pub cost_seconds: u64,
    #[command(flatten)]
    pub idle_riders: IdleRiders,
    /// Before the rides, measure sign-ups, caller lookups and quotes, each for so many seconds.
    ///
    /// Each kind runs alone, after an equally long baseline. The nodes get a --config with an SMS
    /// service, so compare the cost of a ride only between runs that agree in this flag.
    #[arg(long, requires = "idle_riders", value_name = "S", value_parser = clap::value_parser!(u32).range(1..=300))]
    pub side_seconds: Option<u32>,
    /// Let riders pay by card, send sign-ups and quotes beside the rides, and check all records.
    ///
    /// The exit status is 1 if something confirmed was lost, or somebody was charged twice. The
    /// cost of a ride then includes 5 sign-ups and 50 quotes a second.
    #[arg(long)]
    pub mixed: bool,
    /// Start the first node on a copy of this data directory, and let the others join it.
    ///
    /// docs/results/years.md says how to write a directory with years of rides.
    #[arg(long, value_name = "DIR", conflicts_with = "runs")]
    pub history: Option<PathBuf>,
    /// Number of cars, each with its own WebSocket [default: 20 for each ride a second of --rate,
    /// and at least 4,000]
    ///
    /// The search for the capacity ends at one ride a second for 20 cars.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=20_000))]
    pub cars: Option<u32>,
    /// Where riders start.
    #[arg(long, value_enum, default_value_t = Town::Even)]
    pub town: Town,
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u8).range(3..=15))]
    pub nodes: u8,
    /// Seed of all random choices: the positions of cars and riders, and the order of bookings.
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub seed: u64,
    /// Run the nodes with this `hansom` binary instead of the current one.
    #[arg(long, value_name = "FILE")]
    pub program: Option<PathBuf>,
    /// Further flags for the nodes, as one text.
    #[arg(long, default_value = "", value_name = "FLAGS", allow_hyphen_values = true)]
    pub node_flags: String,
    /// Number of runs. The output has the median of each figure.
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=99))]
    pub runs: u32,
    /// Print JSON with every second of every run instead of a table.
    #[arg(long)]
    pub json: bool,
}

/// Where riders start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Town {
    /// Anywhere in a town that grows with the fleet. This measures the nodes
    Even,
    /// Two thirds at three busy places, which run out of cars. This tests the matching
    Crowded,
}

impl RidesArgs {
    /// Returns the number of cars.
    fn fleet(&self) -> u32 {
        let needed = saturating_u32(self.rate.unwrap_or(0.0) * CARS_PER_RIDE_PER_S);
        self.cars.unwrap_or(needed.clamp(4_000, 20_000))
    }
}

fn parse_positive(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(value) if value > 0.0 && value.is_finite() => Ok(value),
        Ok(_) | Err(_) => Err("must be a number above 0".to_owned()),
    }
}

/// Speed of the cars in metres a second. A ride keeps a car busy for some ten seconds, because
/// drives are short.
const SPEED_MPS: f64 = 30.0;
/// The fleet for one ride a second. Half of these cars are then free.
const CARS_PER_RIDE_PER_S: f64 = 20.0;
/// The nodes' top speed. These cars are five times as fast as those in a city, and so is the limit.
const TOP_SPEED_KMH: u32 = 5 * 150;
/// The part of each ride in the invented town that is driven.
const DRIVEN_FRACTION: f64 = 0.1;
/// Number of different rides that riders request.
const REQUESTS: usize = 20_000;
/// Number of riders for each car. At twice the capacity for a minute, most of them wait.
const RIDERS_PER_CAR: usize = 4;
/// The nodes' `--replace-after-ms`. It is longer than the killed node is down.
const REPLACE_AFTER_MS: u64 = 7_000;
/// How riders may pay with `--mixed`. The first method is the default.
const PAYMENT_METHODS_FLAG: &str = r#"--set=policy.payment_methods=["CARD","CASH"]"#;
const HABITS: Habits = Habits {
    patience_ms: 60_000,
    think_ms: (500, 2_000),
    acceptance: 1.0,
    boarding_ms: 1_000,
    ping_ms: 4_000,
    ping_period_max: Duration::MAX,
    ..Habits::usual(1.0)
};

/// The cost of a ride, measured under the constant load before the first disturbance.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Cost {
    /// CPU time of all nodes, in milliseconds.
    pub cpu_ms: f64,
    /// CPU time of the clients, in milliseconds.
    pub client_cpu_ms: f64,
    /// Number of committed commands.
    pub commands: f64,
    /// Number of linearizable reads.
    pub reads: f64,
    /// Number of requests forwarded to another node.
    pub forwards: f64,
    /// Number of frames between the nodes' ledgers.
    pub frames: f64,
    /// Number of syncs of the write-ahead logs.
    pub syncs: f64,
    /// How often a thread of a node left its core.
    pub switches: f64,
    /// Bytes that all nodes passed to `write` and its variants, including some to sockets.
    pub written_bytes: f64,
    /// Bytes that all nodes caused on the disk. Each sync counts whole pages.
    pub disk_bytes: f64,
    /// Median duration of the calls that arrive, start and end a trip, in milliseconds.
    pub step_ms: f64,
    /// Time in which nothing ran, in percent of all cores. Nodes batch more on a full machine, so
    /// the costs of two runs can only be compared at the same rate.
    pub idle_pct: f64,
    /// All tries that were refused because of overload. It should be 0.
    pub refused_tries: f64,
}

/// A disturbance and its effects.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// The name of the disturbance.
    pub what: String,
    /// When it began, in seconds of the run.
    pub from_s: f64,
    /// When it ended, in seconds of the run.
    pub to_s: f64,
    /// Rides a second that got a driver in the 30 seconds before.
    pub before_per_s: f64,
    /// Assigned rides a second during the disturbance.
    pub during_per_s: f64,
    /// Assigned rides a second in the worst 30 seconds, which begin at least 15 seconds after the
    /// end.
    pub worst_per_s: f64,
    /// The worst rate in percent of the rate at which riders arrive.
    pub kept_pct: f64,
    /// Assigned rides a second from 15 to 120 seconds after it began.
    pub sustained_per_s: f64,
    /// The tries of steps that got a 5xx or no response in the first 180 seconds, in percent.
    pub failed_steps_pct: f64,
    /// Partitions that got another leader, until the next disturbance.
    pub leader_changes: f64,
    /// When each partition had all its voters again, in seconds after the end. `None` if that took
    /// longer than `--recover`.
    pub replicated_s: Option<f64>,
    /// CPU time of all nodes for each ride in the last `--cost-seconds` before the next
    /// disturbance, in milliseconds.
    pub cpu_ms: f64,
    /// Readings in which a node was not ready or had a broken link. There is about one a second.
    pub degraded_s: f64,
    /// When the last request was refused for overload, in seconds after the end.
    pub refusals_end_s: f64,
    /// Time from a booking request to the first offer: the 95th percentile, in milliseconds. Counts
    /// requests from the beginning of the disturbance to 15 seconds after its end.
    pub offer_p95_ms: f64,
    /// Median duration of refusals because of overload, in milliseconds.
    pub refusal_ms: f64,
    /// Duration of tries that must be repeated for another reason, in the worst second, in
    /// milliseconds.
    pub retry_ms: f64,
    /// The highest share of CPU time that other machines took from this one within five seconds, in
    /// percent.
    pub stolen_pct: f64,
}

/// The results of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// Number of nodes.
    pub nodes: u8,
    /// Number of cars.
    pub cars: u32,
    pub idle_riders: u32,
    /// The highest rate that held, in rides a second.
    pub capacity_per_s: f64,
    /// The rate during the disturbances, in rides a second.
    pub held_per_s: f64,
    /// CPU time of all nodes before any car has connected, in percent of a core.
    pub cpu_without_cars_pct: f64,
    /// CPU time of all nodes while cars send positions and nobody books, in percent of a core.
    pub cpu_without_rides_pct: f64,
    /// The cost of a ride. It includes its share of the two figures above.
    pub cost: Cost,
    /// Empty without `--side-seconds`.
    pub side_costs: Vec<SideCost>,
    /// `None` without `--mixed`.
    pub verdict: Option<Verdict>,
    /// The disturbances.
    pub rows: Vec<Row>,
    /// The figures of each second.
    pub seconds: Vec<SecondStats>,
}

impl Report {
    /// Returns the report as text.
    pub fn table(&self) -> String {
        let header = [
            "disturbance",
            "s",
            "rides/s before",
            "during",
            "worst 30 s after",
            "kept",
            "15-120 s",
            "failed steps",
            "new leaders",
            "all voters, s",
            "CPU ms after",
            "degraded s",
            "refusals end, s",
            "offer p95 ms",
            "refusal ms",
            "retry ms",
            "stolen",
        ];
        let rows = self.rows.iter().map(|row| {
            let verdict = if row.kept_pct >= recovery::REQUIRED_RATE_PCT { "" } else { " LOW" };
            [
                row.what.clone(),
                format!("{:.0}-{:.0}", row.from_s, row.to_s),
                format!("{:.1}", row.before_per_s),
                format!("{:.1}", row.during_per_s),
                format!("{:.1}", row.worst_per_s),
                format!("{:.0} %{verdict}", row.kept_pct),
                format!("{:.1}", row.sustained_per_s),
                format!("{:.2} %", row.failed_steps_pct),
                format!("{:.0}", row.leader_changes),
                row.replicated_s.map_or_else(|| "NEVER".to_owned(), |s| format!("{s:.0}")),
                format!("{:.1}", row.cpu_ms),
                format!("{:.0}", row.degraded_s),
                format!("{:.0}", row.refusals_end_s),
                format!("{:.0}", row.offer_p95_ms),
                format!("{:.0}", row.refusal_ms),
                format!("{:.0}", row.retry_ms),
                format!("{:.0} %", row.stolen_pct),
            ]
        });
        let Self { nodes, cars, capacity_per_s, held_per_s, cost, .. } = self;
        let Self { cpu_without_cars_pct, cpu_without_rides_pct, idle_riders, .. } = self;
        let Cost { cpu_ms, client_cpu_ms, commands, reads, forwards, frames, .. } = cost;
        let Cost { syncs, switches, step_ms, idle_pct, refused_tries, .. } = cost;
        let (written_kb, disk_kb) = (cost.written_bytes / 1_000.0, cost.disk_bytes / 1_000.0);
        let lines = self.side_costs.iter().map(SideCost::line);
        let side: String =
            lines.chain(self.verdict.iter().flat_map(Verdict::lines)).map(|it| it + "\n").collect();
        format!(
            "{nodes} nodes, {cars} cars, {idle_riders} idle riders; \
             capacity {capacity_per_s:.1} rides/s, disturbed at {held_per_s:.1}\n\
             the nodes use {cpu_without_cars_pct:.0} % of a core without cars, and \
             {cpu_without_rides_pct:.0} % with cars but without rides\n\
             at {held_per_s:.1} rides/s the machine is {idle_pct:.0} % idle, and a ride costs {cpu_ms:.2} ms \
             of the nodes' CPU ({client_cpu_ms:.2} of the clients'),\n\
             {commands:.1} commands, {reads:.1} reads, {forwards:.1} forwarded requests, {frames:.1} ledger \
             frames, {syncs:.1} syncs, {switches:.0} thread switches; a step of a trip takes {step_ms:.1} ms\n\
             a ride writes {written_kb:.1} KB, and {disk_kb:.1} KB in pages of the disk\n\
             {refused_tries:.0} tries were refused at that rate\n{side}{}",
            if self.rows.is_empty() { String::new() } else { table(header, rows) }
        )
    }
}

pub(super) async fn run(
    args: &RidesArgs,
    clock: Arc<dyn Clock>,
) -> Result<Measurements<Report>, BenchError> {
    let mut runs = Vec::new();
    for _ in 0..args.runs {
        runs.push(run_once(args, &clock).await?);
    }
    // Each report has its own figures for every second.
    Ok(Measurements { bench: "rides", runs, series: Vec::new() })
}

/// The invented town, with rides that are a tenth as long.
fn town(args: &RidesArgs) -> City {
    let fleet = usize::try_from(args.fleet()).unwrap_or(usize::MAX);
    let plan =
        synthetic::TownSpec { seed: args.seed, fleet, bookings: REQUESTS, window: CityMs(0) };
    let mut city = match args.town {
        Town::Even => synthetic::uniform_town(plan),
        Town::Crowded => synthetic::town(plan),
    };
    for Request { pickup, dropoff, .. } in &mut city.requests {
        let part = |from: f64, to: f64| from + (to - from) * DRIVEN_FRACTION;
        let nearer = Point::from_degrees(
            part(pickup.lat(), dropoff.lat()),
            part(pickup.lng(), dropoff.lng()),
        );
        *dropoff = nearer.unwrap_or(*dropoff);
    }
    city.roads = Routes::straight(SPEED_MPS, 1.0);
    city
}

async fn run_once(args: &RidesArgs, clock: &Arc<dyn Clock>) -> Result<Report, BenchError> {
    raise_file_limit();
    let system = |what: &str, source| BenchError::System { what: what.into(), source };
    let directory = tempfile::Builder::new().prefix("hansom-bench-").tempdir();
    let directory = directory.map_err(|source| system("create a directory", source))?;
    let program = args.program.clone().map_or_else(std::env::current_exe, Ok);
    let program = program.map_err(|source| system("find this program", source))?;
    let mut flags: Vec<String> = args.node_flags.split_whitespace().map(str::to_owned).collect();
    flags.extend(["--replace-after-ms".to_owned(), REPLACE_AFTER_MS.to_string()]);
    flags.push(format!("--set=policy.top_speed_kmh={TOP_SPEED_KMH}"));
    let sms = SmsService::start().await.map_err(|source| system("serve SMS", source))?;
    flags.extend((args.mixed || args.side_seconds.is_some()).then(|| sms.node_flag()));
    let mut provider = None;
    if args.mixed {
        let started =
            payments::start(Ipv4Addr::LOCALHOST.into(), directory.path(), args.seed, clock);
        provider = Some(started.await.map_err(|error| BenchError::Protocol(error.to_string()))?);
        flags.extend(payments::flags(directory.path()));
        flags.extend([PAYMENT_METHODS_FLAG, SHORT_NOTICE_FLAG].map(str::to_owned));
    }
    if let Some(history) = &args.history {
        copy_directory(history, &directory.path().join("n1"))
            .map_err(|source| system("copy --history", source))?;
    }
    let plan = ClusterSpec {
        program: program.clone(),
        nodes: args.nodes.into(),
        directory: directory.path().into(),
        flags,
        key: cluster_key(args.seed),
        edge: false,
    };
    let cluster = Cluster::prepare_on(plan, Box::new(Loopback::default()))?;
    let injector = FaultInjector::new(cluster, Arc::clone(clock));
    let result = Box::pin(run_scenario(args, &program, &injector, &sms, provider, clock)).await;
    result.map_err(|failure| BenchError::Failed {
        source: Box::new(BenchError::Protocol(failure.to_string())),
        log_tails: injector.log_tails(),
    })
}

fn copy_directory(from: &Path, to: &Path) -> std::io::Result<()> {
    let copied = Command::new("cp").arg("-RL").args([from, to]).output()?;
    let said = String::from_utf8_lossy(&copied.stderr);
    if copied.status.success() { Ok(()) } else { Err(std::io::Error::other(said.trim())) }
}

/// Starts the nodes, and waits until all are ready.
async fn start_nodes(
    args: &RidesArgs,
    injector: &FaultInjector,
    client: &Client,
) -> Result<(), ClusterError> {
    for node_index in 0..injector.node_count() {
        injector.cluster().spawn(node_index)?;
        // An existing cluster numbers nodes in the order in which they join. If two joined at once,
        // their ids could differ from the names under which we look for their votes.
        if args.history.is_some() {
            injector.ready(node_index, client).await?;
        }
    }
    injector.all_ready(client).await
}

async fn run_scenario(
    args: &RidesArgs,
    program: &Path,
    injector: &FaultInjector,
    sms: &SmsService,
    provider: Option<Arc<ProviderServer>>,
    clock: &Arc<dyn Clock>,
) -> Result<Report, Box<dyn Error>> {
    let counters = Arc::new(ClientCounters::new(args.nodes.into()));
    let history = Arc::new(History::begin(Arc::clone(clock)));
    let rate = Arc::new(Rate::default());
    let city = town(args);
    let riders = city.fleet.len() * RIDERS_PER_CAR;
    let workload = Workload::new(
        injector.addresses(),
        Arc::clone(&history),
        Arc::clone(&counters),
        Arc::clone(clock),
        HABITS,
        args.seed,
    )?
    .with_arrivals(Arrivals { riders, rate: Arc::clone(&rate), operations: None })
    .with_payments(provider.clone())?;
    let (client, cards) = (workload.client().clone(), workload.payments());
    start_nodes(args, injector, &client).await?;
    let (nodes, processes) = (injector.addresses(), injector.cluster().processes());
    if args.idle_riders.count > 0 {
        args.idle_riders.register(&nodes.all(), "").await?;
        wait_for_snapshots(&processes).await;
        injector.all_ready(&client).await?;
    }
    let side = SideTraffic { nodes, processes, clock: &**clock, sms };
    let watch = sampler::Sampler {
        injector,
        client: &client,
        counters: &counters,
        history: &history,
        rate: &rate,
        seconds: parking_lot::Mutex::default(),
    };
    let cpu_without_cars_pct = watch.cpu_at_rest_pct().await;
    // These come before the cars, whose positions would make the baseline noisy.
    let mut side_costs = Vec::new();
    if let Some(seconds) = args.side_seconds {
        side_costs.push(side.sign_ups(seconds).await);
        side_costs.push(side.lookups(seconds, args.idle_riders.count).await);
    }
    print_status(&format!(
        "nodes are ready; registering {} drivers and {riders} riders",
        args.fleet()
    ));
    let people = workload.register(&city).await?;
    let rides = city.requests.clone();
    let open = workload.open(city, &people).await?;
    if let Some(seconds) = args.side_seconds {
        side_costs.push(side.quotes(seconds, &rides).await);
    }
    if let Some(provider) = &provider {
        provider.notify(injector.addresses(), args.seed);
        provider.emulator().set_response_ms(payments::RESPONSE_MS);
    }
    let (close, closing) = channel::channel(false);
    let mut clients = Box::pin(async {
        let side_traffic = async {
            if args.mixed { side.beside_rides(&rides, closing.clone()).await } else { Vec::new() }
        };
        tokio::join!(open.run(closing.clone()), side_traffic)
    });
    let script = script::Script::new(args, &watch);
    let report = tokio::select! {
        result = script.run() => Report { cpu_without_cars_pct, side_costs, ..result? },
        _ = &mut clients => unreachable!("the city has not closed yet"),
        died = injector.wait_for_exit() => return Err(died.into()),
        never = watch.run() => match never {},
    };
    // The rides that are still under way matter only to the checks.
    let Some((provider, cards)) = provider.zip(cards) else { return Ok(report) };
    close.send_replace(true);
    let (ended, side_traffic) = clients.await;
    let run = FinishedRun { history: &history, client: &client, cards: &cards, people: &people };
    let mut verdict = Box::pin(run.check(program, &provider, &**clock, args.seed)).await;
    (verdict.rides, verdict.side_traffic) = (ended.rides, side_traffic);
    Ok(Report { verdict: Some(verdict), ..report })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        args: RidesArgs,
    }

    #[test]
    fn a_rate_is_above_zero() {
        assert!(Cli::try_parse_from(["x", "--rate", "0"]).is_err());
        assert!(Cli::try_parse_from(["x", "--rate", "inf"]).is_err());
        let args = Cli::try_parse_from(["x", "--rate", "2.5", "--disturb", "kill"]).unwrap().args;
        assert_eq!((args.rate, args.disturb), (Some(2.5), vec![Disturbance::Kill]));
    }

    #[test]
    fn side_traffic_needs_riders_to_look_up() {
        assert!(Cli::try_parse_from(["x", "--side-seconds=5"]).is_err());
        let args = Cli::try_parse_from(["x", "--side-seconds=5", "--idle-riders=9"]).unwrap().args;
        assert_eq!((args.side_seconds, args.idle_riders.count), (Some(5), 9));
    }

    #[test]
    fn the_fleet_grows_with_the_rate() {
        let fleet = |flags: &[&str]| Cli::try_parse_from(flags).unwrap().args.fleet();
        assert_eq!((fleet(&["x"]), fleet(&["x", "--rate=40"])), (4_000, 4_000));
        assert_eq!((fleet(&["x", "--rate=450"]), fleet(&["x", "--cars=60"])), (9_000, 60));
        assert_eq!(HABITS.ping_period(9_000), Duration::from_secs(4));
    }

    #[test]
    fn rides_are_short_enough_for_a_hundred_a_second() {
        let args = Cli::try_parse_from(["x"]).unwrap().args;
        let town = town(&args);
        let drive = |it: &Request| town.roads.leg(it.pickup, it.dropoff).duration_ms();
        let longest = town.requests.iter().map(drive).max();
        assert!(longest.is_some_and(|ms| (1_000..10_000).contains(&ms)), "{longest:?}");
    }
}
