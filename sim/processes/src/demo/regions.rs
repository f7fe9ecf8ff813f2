//! `--regions 2`: two clusters of their own. People register in region 1, which copies them. In the
//! middle of the run, region 1 loses all nodes and disks. An operator lets region 2 serve the city.
//! The phones of drivers and riders move there, drivers' phones bring the trips back, and the rides
//! go on.
//!
//! ```text
//! nodes of both -> regions file -> people registered in region 1 -> WebSockets to region 1
//!      -> [ riders and drivers | region 1 lost, region 2 takes the city, phones move ]
//!      -> read back from region 2 -> what may be lost -> check -> report
//! ```
//!
//! Rides are not paid by card, and there are no emergencies: the records of both are lost with
//! their region.

pub(super) mod crowd;
mod keys;
mod loss;
mod operator;

use super::output::RunDir;
use super::page::DemoPage;
use super::page::timeline::Timeline;
use super::stay::Town;
use super::{DemoError, Failure, FinishedRun, Settings, cluster_key, millis};
use crate::nodes::flags;
use crate::nodes::injector::FaultInjector;
use crate::nodes::process::{Cluster, ClusterError, ClusterSpec};
use crate::report::faults::ReplicaHealth;
use crate::report::progress::{Progress, print_status};
use crate::report::{
    FaultReport, PhoneBackupStats, RegionLossStats, Report, ReportInputs, RunSettings,
};
use crate::stall_probe;
use keys::SealKeys;
use loss::RegionLossRunner;
use operator::RegionOperator;
use proto::units::Clock;
use sim_harness::checker::lost_region::LostRegion;
use sim_harness::checker::{self, liveness};
use sim_harness::clients::addresses::NodeAddresses;
use sim_harness::clients::client::Client;
use sim_harness::clients::counters::ClientCounters;
use sim_harness::clients::readback::read_back;
use sim_harness::clients::region::ActiveRegion;
use sim_harness::clients::workload::Workload;
use sim_harness::history::{History, Observation, Operation};
use sim_harness::policy::ScaledPolicy;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Number of partitions of each region. Six nodes share one machine.
const PARTITIONS: u16 = 16;

/// The nodes of both regions, and the addresses that clients use.
struct Regions {
    first: FaultInjector,
    second: FaultInjector,
    /// The nodes of the region in use, by node index.
    addresses: NodeAddresses,
    keys: SealKeys,
}

impl Regions {
    /// Starts the nodes of both regions, and waits until they are ready.
    async fn start(
        settings: &Settings,
        flags: &[String],
        run_dir: &Path,
        clock: &Arc<dyn Clock>,
    ) -> Result<Self, DemoError> {
        let keys = SealKeys::create(&settings.program, run_dir, settings.wrong_seal_key).await?;
        let plan = |region: u64, keys: &[String]| {
            let own = ["--region".to_owned(), region.to_string()];
            ClusterSpec {
                program: settings.program.clone(),
                nodes: settings.nodes,
                directory: run_dir.join(format!("region-{region}")),
                flags: [flags, keys, &own[..]].concat(),
                // Regions share the phones' copies, but do not trust each other's nodes.
                key: cluster_key(settings.seed ^ region),
                edge: false,
            }
        };
        let failed = |error: ClusterError| Failure::from(error).with_logs(run_dir, String::new());
        let first = Cluster::start(plan(1, &keys.first)).map_err(failed)?;
        let first = FaultInjector::new(first, Arc::clone(clock));
        // The first region uses its ports when it is ready, so the second one gets others.
        wait_until_ready(&first, run_dir, clock).await?;
        let second = Cluster::start(plan(2, &keys.second));
        let second = FaultInjector::new(second.map_err(failed)?, Arc::clone(clock));
        wait_until_ready(&second, run_dir, clock).await?;
        let addresses = first.addresses();
        let addresses = NodeAddresses::new(
            (0..addresses.node_count()).map(|node_index| addresses.at(node_index)).collect(),
        );
        Ok(Self { first, second, addresses, keys })
    }

    /// Returns when a node has ended without having been killed.
    async fn watch(&self) -> ClusterError {
        tokio::select! {
            ended = self.first.wait_for_exit() => ended,
            ended = self.second.wait_for_exit() => ended,
        }
    }

    fn log_tails(&self) -> String {
        self.first.log_tails() + &self.second.log_tails()
    }

    /// The names of the nodes of region 1 or 2, such as `2/n1`. Each region has its own `n1`.
    fn names(number: usize, region: &FaultInjector) -> Vec<String> {
        (0..region.node_count())
            .map(|node_index| format!("{number}/{}", region.cluster().name(node_index)))
            .collect()
    }
}

/// Waits until the nodes of a region are ready.
async fn wait_until_ready(
    region: &FaultInjector,
    run_dir: &Path,
    clock: &Arc<dyn Clock>,
) -> Result<(), DemoError> {
    let waited = async {
        let client = operator_client(region, clock)?;
        region.all_ready(&client).await?;
        Ok::<_, Failure>(())
    };
    waited.await.map_err(|failure| failure.with_logs(run_dir, region.log_tails()))
}

/// Creates a client that only uses the nodes of this region. Nothing counts its requests.
fn operator_client(region: &FaultInjector, clock: &Arc<dyn Clock>) -> Result<Client, Failure> {
    let counters = Arc::new(ClientCounters::new(region.node_count()));
    let client = Client::new(region.addresses(), counters, Arc::clone(clock));
    client.map_err(|error| Failure::Workload(error.into()))
}

/// Runs the city in two regions.
pub(super) async fn run(
    settings: Settings,
    clock: &Arc<dyn Clock>,
    page: Option<&DemoPage>,
) -> Result<FinishedRun, DemoError> {
    let mut run_dir = RunDir::create("hansom-demo-")?;
    if settings.keep {
        run_dir.keep();
    }
    let city = &settings.city;
    let split = city.busy_cells();
    let mut flags = flags::flags(&ScaledPolicy::for_habits(&settings.habits, &city.roads), &split);
    flags.extend(["--partitions".to_owned(), PARTITIONS.to_string()]);
    if let Some(fault) = &settings.seeded_bug {
        flags.extend(["--seeded-bug".to_owned(), fault.clone()]);
    }
    print_status(&format!(
        "{}: {} requests, {} cars; starting two regions of {} nodes in {}",
        city.name,
        city.requests.len(),
        city.fleet.len(),
        settings.nodes,
        run_dir.path.display()
    ));
    let started = Box::pin(Regions::start(&settings, &flags, &run_dir.path, clock)).await;
    let regions = started.inspect_err(|_| run_dir.keep())?;
    if let Some(page) = page {
        page.show(regions.addresses.clone());
    }
    let timeline =
        page.map_or_else(|| Timeline::new(Arc::clone(clock)), |page| Arc::clone(page.timeline()));
    let result = Box::pin(run_scenario(settings, &regions, clock, &timeline)).await;
    let page_opened = page.map(|_| timeline.was_open());
    let (report, town) = run_dir.finish(result, || regions.log_tails(), page_opened)?;
    Ok(FinishedRun { report, town, injector: regions.second, _run_dir: run_dir })
}

#[expect(clippy::too_many_lines, reason = "the script of a run, in the order of its steps")]
async fn run_scenario(
    settings: Settings,
    regions: &Regions,
    clock: &Arc<dyn Clock>,
    timeline: &Timeline,
) -> Result<(Report, Arc<History>, Town), Failure> {
    let Settings { city, habits, nodes, seed, crowd, seeded_bug, .. } = settings;
    let region = Arc::new(ActiveRegion::new(crowd));
    let run = RunSettings {
        city: city.name.clone(),
        seed,
        speed: habits.speed,
        nodes: 2 * nodes,
        fleet: city.fleet.len(),
        requests: city.requests.len(),
        ping_period_ms: millis(
            region.ping_period(habits.ping_period(city.fleet.len()), city.fleet.len()),
        ),
        assumption: city.roads.assumption(),
        split_cells: city.busy_cells().iter().map(ToString::to_string).collect(),
        seeded: seeded_bug,
    };
    let counters = Arc::new(ClientCounters::new(nodes));
    let history = Arc::new(History::begin(Arc::clone(clock)));
    let workload = Workload::new(
        regions.addresses.clone(),
        Arc::clone(&history),
        Arc::clone(&counters),
        Arc::clone(clock),
        habits,
        seed,
    )?
    .with_trip_backups(true)
    .in_region(Arc::clone(&region));
    let client = workload.client().clone();
    let names = [Regions::names(1, &regions.first), Regions::names(2, &regions.second)];
    let text = format!(
        "{}, {} cars; region 1 serves, region 2 is ready to take over",
        run.city, run.fleet,
    );
    timeline.start(run.speed, &names, &text);
    print_status("the nodes of both regions are ready; registering drivers and riders in region 1");
    let mut office = RegionOperator::new(seed)?;
    let (known, people) = tokio::select! {
        both = async {
            let known = office.connect([&regions.addresses, &regions.second.addresses()]).await?;
            let people = workload.register(&city).await?;
            if !regions.keys.differ() {
                office.until_copied(&regions.second.addresses(), &people).await?;
                print_status("copied all drivers and riders from region 1 to region 2");
            }
            Ok::<_, Failure>((known, people))
        } => both?,
        died = regions.watch() => return Err(died.into()),
    };
    let demand = Duration::from_secs_f64(city.last_request().0 as f64 / 1_000.0 / habits.speed);
    let references = city.references.clone();
    let town = Town {
        city: city.clone(),
        people: people.clone(),
        habits,
        seed,
        services: (None, None),
        sample_ride: None,
    };
    let limits = ScaledPolicy::for_habits(&habits, &city.roads).limits();
    let open = workload.open(city, &people).await?;
    let riders = Some(run.requests as u64);
    let mut progress = Progress::new(riders, Arc::clone(&counters), client.clone(), nodes);
    print_status("riders start booking in region 1");
    let printer = progress.printer();
    let began = clock.mono();
    let runner = RegionLossRunner {
        regions,
        region: &region,
        client: &client,
        counters: &counters,
        history: &history,
        printer: &printer,
        timeline,
        people: &people,
        demand,
        crowd,
    };
    // Riders book once, so nothing closes the city.
    let (_open, closing) = watch::channel(false);
    let (ended, loss) = tokio::select! {
        both = async { tokio::join!(open.run(closing), Box::pin(runner.lose(known, office))) } => {
            (both.0, both.1?)
        }
        died = regions.watch() => return Err(died.into()),
        never = stall_probe::watch(&client, &history) => match never {},
        never = progress.show() => match never {},
        never = timeline.follow(&counters, riders) => match never {},
    };
    timeline.progress(&counters, riders);
    progress.clear();
    print_status("all riders are done; reading all records back from region 2");
    let seen = history.read();
    let operator = operator_client(&regions.second, clock)?;
    let (whole, at_end) = tokio::select! {
        both = async {
            let whole = ReplicaHealth::check(&regions.second, &operator).await;
            (whole, read_back(&operator, &seen, seed).await)
        } => both,
        died = regions.watch() => return Err(died.into()),
    };
    let node_counters = regions.first.counters(&operator, nodes).await;
    let lost = LostRegion::of(&seen, &at_end);
    let mut violations = checker::check(&lost.kept, &at_end);
    violations.extend(lost.check());
    let mut excluded = liveness::overloads(&seen);
    excluded.push(history.ms(loss.lost)..u64::MAX);
    let (coverage, not_offered) = liveness::check(&seen, &at_end, &limits, excluded);
    violations.extend(not_offered);
    let lost_at_ms = loss.lost.since(began);
    let figures =
        RegionLossStats::of(&seen, &lost, &violations, lost_at_ms, history.ms(loss.taken));
    let unreadable = node_counters.labelled("hansom_drill_trips_total", "result", "unreadable");
    let drill_unreadable = unreadable.unwrap_or_default();
    let figures = RegionLossStats { drill: loss.drill, drill_unreadable, ..figures };
    let requests = lost.kept.iter().filter(|one| is_booking(one)).count();
    let report = Report::of(ReportInputs {
        run: RunSettings { requests, ..run },
        ended,
        harm: FaultReport { region_lost: true, whole: Some(whole), ..FaultReport::default() },
        habits,
        counters: &counters,
        seen: &lost.kept,
        at_end: &at_end,
        node_counters: &node_counters,
        references,
        violations,
    });
    let phones = Some(PhoneBackupStats::of(&seen));
    Ok((
        Report { liveness: Some(coverage), phones, regions: Some(figures), ..report },
        history,
        town,
    ))
}

/// Whether a rider has booked, or tried in vain.
fn is_booking(seen: &Observation) -> bool {
    matches!(seen.operation, Operation::BookingAcked { .. } | Operation::BookingUnsettled { .. })
}
