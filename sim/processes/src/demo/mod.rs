//! `hansom demo`: shows the main functions in one command. It starts real nodes on loopback in a
//! temporary directory, and runs simulated taxis in Baltimore against them. Meanwhile it kills
//! and restarts one node, and deletes the disk of another. Then it waits until every partition has
//! all its replicas, reads all records back, checks them, and prints one table. The exit status is
//! 0 only if no invariant is violated and no partition lacks a replica. A page shows the run in a
//! browser. With `--regions 2`, it loses a whole region instead (`regions`). With `--osm`, it only
//! opens a real city to visitors (`osm`).
//!
//! ```text
//! args -> city, habits, orders -> page -> node processes -> users registered, WebSockets open
//!      -> [ riders and drivers | kills and lost disks | progress ] -> read back -> check -> report
//! ```

mod args;
mod baltimore;
mod bills;
pub(crate) mod documents;
pub(crate) mod emergencies;
mod error;
mod machine;
mod osm;
pub(crate) mod output;
mod page;
pub(crate) mod payments;
mod regions;
mod schedule;
mod seal_keys;
mod stay;

pub use args::Args;
pub use error::{DemoError, Failure};
pub use page::LocalCheck;

use crate::events::EventConsumer;
use crate::nodes::flags;
use crate::nodes::injector::FaultInjector;
use crate::nodes::process::{Cluster, ClusterSpec};
use crate::nodes::takeover::{ProbeKind, Probes};
use crate::report::faults::ReplicaHealth;
use crate::report::progress::{Printer, Progress, print_status};
use crate::report::{
    FaultReport, IncidentStats, PaymentStats, PhoneBackupStats, Report, ReportInputs, RunSettings,
};
use crate::stall_probe;
use emergencies::EmergencyCalls;
use futures_util::future::LocalBoxFuture;
use machine::Capacity;
use output::{RunDir, print};
use page::timeline::Timeline;
use page::{DemoPage, PageAddress};
use proto::RiderId;
use proto::units::Clock;
use schedule::{PlannedFaults, ScheduleRunner};
pub(crate) use seal_keys::seal_keys;
use sim_harness::checker::incidents::check_incidents;
use sim_harness::checker::payments::check_payments;
use sim_harness::checker::{self, liveness};
use sim_harness::city::City;
use sim_harness::clients::client::Client;
use sim_harness::clients::constant_load::ConstantLoad;
use sim_harness::clients::context::Habits;
use sim_harness::clients::counters::ClientCounters;
use sim_harness::clients::payments::read_payments;
use sim_harness::clients::readback::read_back;
use sim_harness::clients::workload::Workload;
use sim_harness::history::History;
use sim_harness::payments::{Faults, ProviderServer};
use sim_harness::policy::ScaledPolicy;
use sim_harness::random::SeededRng;
use sim_harness::sos::centre::CentreServer;
use stay::Town;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// Runs the demo. Returns true if the run is green. `check` protects the page.
///
/// The future is boxed, because the calling crate would compile the body of an `async fn` again.
pub fn run(
    args: Args,
    clock: Arc<dyn Clock>,
    check: LocalCheck,
) -> LocalBoxFuture<'static, Result<bool, DemoError>> {
    Box::pin(run_until_stopped(args, clock, check))
}

async fn run_until_stopped(
    args: Args,
    clock: Arc<dyn Clock>,
    check: LocalCheck,
) -> Result<bool, DemoError> {
    let settings = args.check(Capacity::measure(&*clock))?;

    let page = match settings.page {
        Some(at) => {
            let timeline = Timeline::new(Arc::clone(&clock));
            let page = DemoPage::open(at, check, timeline).await?;
            print_status(&page.url());
            if settings.stays || settings.is_osm {
                page.timeline().stay();
            }
            Some(page)
        }
        None => None,
    };
    raise_file_limit();
    if let Some(page) = &page
        && settings.is_osm
    {
        let (town, injector, _run_dir) = tokio::select! {
            open = Box::pin(osm::open(settings, &clock, Some(page))) => open?,
            stopped = shutdown_signal() => return Err(stopped),
        };
        let stayed = Box::pin(town.run_until_interrupted(&injector, page)).await;
        // The nodes end before their directory is deleted.
        drop(injector);
        return stayed.map(|()| true);
    }
    let finished = tokio::select! {
        ended = Box::pin(settings.run(&clock, page.as_ref())) => ended?,
        stopped = shutdown_signal() => return Err(stopped),
    };
    if let Some(page) = &page
        && stay::is_wanted(page.timeline()).await
    {
        Box::pin(finished.town.run_until_interrupted(&finished.injector, page)).await?;
    }
    Ok(finished.report.green)
}

/// Waits for ctrl-c or SIGTERM. Dropping the run then kills the nodes.
pub(crate) async fn shutdown_signal() -> DemoError {
    let system = |source| DemoError::System { what: "listen for signals".into(), source };
    match signal(SignalKind::terminate()) {
        Err(error) => system(error),
        Ok(mut terminate) => tokio::select! {
            pressed = tokio::signal::ctrl_c() => {
                pressed.map_or_else(system, |()| DemoError::Interrupted)
            }
            _ = terminate.recv() => DemoError::Interrupted,
        },
    }
}

/// A city that stays open under a constant load.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SteadyLoad {
    pub(crate) load: ConstantLoad,
    /// Minimum duration. The run takes longer if the planned kills do.
    pub(crate) duration: Duration,
}

/// The settings of a run, computed from the flags.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) city: City,
    /// Whether the city is Baltimore, whose run has prices, payments and emergencies.
    pub(crate) is_baltimore: bool,
    /// Whether the city is that of `--osm`, which has no checked run.
    pub(crate) is_osm: bool,
    /// The payment provider. `None` until it runs, and in runs without payments.
    pub(crate) provider: Option<Arc<ProviderServer>>,
    /// The dispatch centre. `None` until it runs, and in runs without emergencies.
    pub(crate) centre: Option<Arc<CentreServer>>,
    pub(crate) habits: Habits,
    /// The share of riders that the run must serve, from 0 to 1. `None` if it is only reported.
    pub(crate) served_min: Option<f64>,
    /// The NATS server that gets the events, as host and port.
    pub(crate) sink: Option<String>,
    pub(crate) nodes: usize,
    pub(crate) seed: u64,
    pub(crate) planned_faults: PlannedFaults,
    pub(crate) steady: Option<SteadyLoad>,
    pub(crate) keep: bool,
    pub(crate) details: bool,
    pub(crate) json: Option<PathBuf>,
    /// Where the page is served. `None` for no page.
    pub(crate) page: Option<PageAddress>,
    /// The directory of the console's files. `None` for those in the nodes' binary.
    pub(crate) console_dir: Option<PathBuf>,
    /// Whether the nodes and the page stay after the report.
    pub(crate) stays: bool,
    pub(crate) program: PathBuf,
    pub(crate) seeded_bug: Option<String>,
    /// Whether there is a second region, and the first one is lost.
    pub(crate) two_regions: bool,
    /// Whether the second region has another seal key until a drill has found it.
    pub(crate) wrong_seal_key: bool,
    /// Number of trips that wait until the region is lost. 0 if none does.
    pub(crate) crowd: usize,
}

/// A finished run. Dropping it kills its nodes, and then deletes its directory unless that is kept.
pub(crate) struct FinishedRun {
    report: Report,
    town: Town,
    injector: FaultInjector,
    _run_dir: RunDir,
}

/// A run whose nodes were started.
struct StartedRun {
    run_dir: RunDir,
    injector: FaultInjector,
    run: RunSettings,
    consumer: Option<EventConsumer>,
}

/// The nodes' `--replace-after-ms` if a disk is deleted on purpose. It is longer than the killed
/// node is down. The default of a minute is right where an operator may only have unplugged a node.
const REPLACE_AFTER_MS: u64 = 7_000;
/// The name of the nodes' file of sinks, in the directory of a run.
const SINKS_FILE: &str = "sinks.json";

impl Settings {
    /// Runs the demo and prints its report. The nodes keep running.
    async fn run(
        self,
        clock: &Arc<dyn Clock>,
        page: Option<&DemoPage>,
    ) -> Result<FinishedRun, DemoError> {
        let json = self.json.clone();
        let details = self.details;
        let finished = if self.two_regions {
            Box::pin(regions::run(self, clock, page)).await?
        } else {
            self.run_once(clock, page).await?
        };
        let report = &finished.report;
        if let Some(page) = page {
            page.timeline().end(report, stay::offer_duration());
        }
        print(report, details, json.as_deref())?;
        if let Some(page) = page {
            page.timeline().wait_delivered().await;
        }
        Ok(finished)
    }

    /// Runs the city once.
    async fn run_once(
        mut self,
        clock: &Arc<dyn Clock>,
        page: Option<&DemoPage>,
    ) -> Result<FinishedRun, DemoError> {
        let StartedRun { mut run_dir, injector, run, consumer } = self.start(clock, page).await?;
        let timeline = page
            .map_or_else(|| Timeline::new(Arc::clone(clock)), |page| Arc::clone(page.timeline()));
        let result =
            Box::pin(self.run_scenario(&injector, run, clock, &timeline, consumer.as_ref())).await;
        let page_opened = page.map(|_| timeline.was_open());
        let (report, town) = run_dir.finish(result, || injector.log_tails(), page_opened)?;
        Ok(FinishedRun { report, town, injector, _run_dir: run_dir })
    }

    /// Starts the nodes, and the services that they call.
    async fn start(
        &mut self,
        clock: &Arc<dyn Clock>,
        page: Option<&DemoPage>,
    ) -> Result<StartedRun, DemoError> {
        let mut run_dir = RunDir::create("hansom-demo-")?;
        let requests = self.city.requests.len();
        let fleet = self.city.fleet.len();
        let assumption = self.city.roads.assumption();
        let split = if self.is_baltimore {
            baltimore::split_cells(&self.city)
        } else {
            self.city.busy_cells()
        };
        let run = RunSettings {
            city: self.city.name.clone(),
            seed: self.seed,
            speed: self.habits.speed,
            nodes: self.nodes,
            fleet,
            requests,
            ping_period_ms: millis(self.habits.ping_period(fleet)),
            assumption,
            split_cells: split.iter().map(ToString::to_string).collect(),
            seeded: self.seeded_bug.clone(),
        };
        let mut flags =
            flags::flags(&ScaledPolicy::for_habits(&self.habits, &self.city.roads), &split);
        if let Some(roads) = self.city.roads.roads() {
            // Nodes use wall time, in which cars are faster by this factor.
            let file = run_dir.path.join("city.roads");
            let saved = roads.save_faster(&file, self.habits.speed);
            saved.map_err(|error| DemoError::System {
                what: "write the streets for the nodes".into(),
                source: std::io::Error::other(error),
            })?;
            flags.extend(["--roads".to_owned(), file.display().to_string()]);
        }
        if let Some(directory) = &self.console_dir {
            flags.extend(["--console-dir".to_owned(), directory.display().to_string()]);
        }
        if self.is_baltimore {
            let at = Ipv4Addr::LOCALHOST.into();
            self.provider = Some(payments::start(at, &run_dir.path, self.seed, clock).await?);
            flags.extend(payments::flags(&run_dir.path));
            self.centre = Some(emergencies::start(at, &run_dir.path, self.seed, clock).await?);
            flags.extend(emergencies::flags(&run_dir.path));
        }
        let consumer = match &self.sink {
            Some(address) => Some(open_event_consumer(address, &run_dir.path, clock).await?),
            None => None,
        };
        if consumer.is_some() {
            flags.extend(sink_flags(&run_dir.path));
        }
        flags.extend(seal_keys(&self.program, &run_dir.path).await?);
        if self.planned_faults.wipe {
            flags.extend(["--replace-after-ms".to_owned(), REPLACE_AFTER_MS.to_string()]);
        }
        if let Some(fault) = &self.seeded_bug {
            flags.extend(["--seeded-bug".to_owned(), fault.clone()]);
        }
        let nodes = self.nodes;
        let directory = run_dir.path.clone();
        let program = self.program.clone();
        let key = cluster_key(self.seed);
        let plan = ClusterSpec { program, nodes, directory, flags, key, edge: false };
        let demand = match self.steady {
            None if self.is_osm => "open to visitors".to_owned(),
            None => format!("{requests} requests"),
            Some(SteadyLoad { load: ConstantLoad { riders, operations }, .. }) => {
                format!("{riders} riders at {operations:.0} requests/s")
            }
        };
        let pace = match format!("{:.0}", run.speed) {
            speed if speed == "1" => "in real time".to_owned(),
            speed => format!("{speed} times as fast as real ones"),
        };
        print_status(&format!(
            "{}: {demand}, {fleet} cars, {pace}; starting {nodes} nodes in {}",
            run.city,
            run_dir.path.display()
        ));
        if self.keep {
            run_dir.keep();
        }
        let cluster = Cluster::start(plan);
        let cluster = cluster.map_err(|error| {
            run_dir.keep();
            Failure::from(error).with_logs(&run_dir.path, String::new())
        })?;
        let injector = FaultInjector::new(cluster, Arc::clone(clock));
        if let Some(page) = page {
            page.show(injector.addresses());
        }
        Ok(StartedRun { run_dir, injector, run, consumer })
    }

    #[expect(clippy::too_many_lines, reason = "the script of a run, in the order of its steps")]
    async fn run_scenario(
        self,
        injector: &FaultInjector,
        mut run: RunSettings,
        clock: &Arc<dyn Clock>,
        timeline: &Timeline,
        consumer: Option<&EventConsumer>,
    ) -> Result<(Report, Arc<History>, Town), Failure> {
        let limits = ScaledPolicy::for_habits(&self.habits, &self.city.roads).limits();
        let Self {
            city,
            is_baltimore,
            provider,
            centre,
            habits,
            nodes,
            seed,
            planned_faults,
            steady,
            ..
        } = self;
        let counters = Arc::new(ClientCounters::new(nodes));
        let history = Arc::new(History::begin(Arc::clone(clock)));
        let workload = Workload::new(
            injector.addresses(),
            Arc::clone(&history),
            Arc::clone(&counters),
            Arc::clone(clock),
            habits,
            seed,
        )?
        .steady(steady.map(|open| open.load))
        .with_trip_backups(true)
        .with_payments(provider.clone())?;
        let cards = workload.payments();
        let client = workload.client().clone();
        timeline.start(
            run.speed,
            &[injector.names()],
            &format!("{}, {} cars", run.city, run.fleet),
        );
        injector.all_ready(&client).await?;
        print_status("nodes are ready; registering drivers and riders");
        let (people, probes) = tokio::select! {
            both = async {
                if is_baltimore {
                    baltimore::create(injector, &client, &city, seed).await?;
                }
                let people = workload.register(&city).await?;
                let probes = place_probes(injector, &client, planned_faults, &people.riders, seed).await?;
                Ok::<_, Failure>((people, probes))
            } => both?,
            died = injector.wait_for_exit() => return Err(died.into()),
        };
        let closes = Duration::from_secs_f64(city.last_request().0 as f64 / 1000.0 / habits.speed);
        let demand = steady.map_or(closes, |open| open.duration);
        let references = city.references.clone();
        let sample_ride = is_baltimore.then(baltimore::sample_ride);
        let services = (provider.clone(), centre.clone());
        let town = Town {
            city: city.clone(),
            people: people.clone(),
            habits,
            seed,
            services,
            sample_ride,
        };
        let open = workload.open(city, &people).await?;
        let riders = steady.is_none().then_some(run.requests as u64);
        let mut progress = Progress::new(riders, Arc::clone(&counters), client.clone(), nodes);
        if let Some(provider) = &provider {
            provider.notify(injector.addresses(), seed);
            provider.set_faults(Faults::LOST_RESPONSES);
            provider.emulator().set_response_ms(payments::RESPONSE_MS);
        }
        print_status("riders start booking");
        let calls = EmergencyCalls::new(centre, injector, &history, clock, seed)?;
        let printer = progress.printer();
        let began = clock.mono();
        let (close, closing) = watch::channel(false);
        let runner = ScheduleRunner {
            injector,
            client: &client,
            counters: &counters,
            printer: &printer,
            timeline,
            probes: probes.as_ref(),
            demand,
            began,
            rng: SeededRng::of(seed, "nemesis"),
            request_rng: SeededRng::of(seed, "partitions"),
        };
        let (ended, harm) = tokio::select! {
            both = async {
                let over = AtomicBool::new(false);
                let scheduled_faults = async {
                    let harm = Box::pin(runner.run(planned_faults)).await;
                    let gone = Duration::from_millis(clock.mono().since(began));
                    if harm.is_ok() && planned_faults.kills == 0 {
                        tokio::time::sleep(demand.saturating_sub(gone)).await;
                    }
                    close.send_replace(true);
                    over.store(true, Ordering::Relaxed);
                    harm
                };
                let called = Box::pin(calls.run(demand, &over));
                let (ended, (), harm) = tokio::join!(open.run(closing), called, scheduled_faults);
                (ended, harm)
            } => (both.0, both.1?),
            died = injector.wait_for_exit() => return Err(died.into()),
            never = stall_probe::watch(&client, &history) => match never {},
            never = progress.show() => match never {},
            never = timeline.follow(&counters, riders) => match never {},
            never = show_events(consumer, &printer) => match never {},
        };
        timeline.progress(&counters, riders);
        progress.clear();
        print_status("all riders are done; reading all records back");
        run.requests = usize::try_from(ended.rides).unwrap_or(usize::MAX);
        let seen = history.read();
        let (whole, at_end, paid) = tokio::select! {
            all = async {
                if let Some(cards) = &cards {
                    Box::pin(cards.finish(seed)).await;
                }
                let whole = ReplicaHealth::check(injector, &client).await;
                let at_end = read_back(&client, &seen, seed).await;
                let Some(cards) = &cards else { return (whole, at_end, None) };
                let paid = read_payments(cards, &people.drivers, &**clock, seed);
                (whole, at_end, Some(Box::pin(paid).await))
            } => all,
            died = injector.wait_for_exit() => return Err(died.into()),
        };
        let node_counters = injector.counters(&client, nodes).await;
        let bills = if habits.speed <= bills::SPEED_MAX {
            Some(bills::compare(&client, &at_end, seed).await)
        } else {
            None
        };
        let called = Box::pin(calls.records(injector)).await;
        let mut violations = checker::check(&seen, &at_end);
        let outages = harm.outages(history.ms(began)).map(liveness::with_recovery);
        let (coverage, not_offered) =
            liveness::check(&seen, &at_end, &limits, outages.chain(liveness::overloads(&seen)));
        violations.extend(not_offered);
        let liveness = Some(coverage);
        violations.extend(called.iter().flat_map(|read| check_incidents(&history.read(), read)));
        let incidents = called.map(|read| {
            let disturbed = |at_ms| harm.outages(history.ms(began)).any(|it| it.contains(&at_ms));
            IncidentStats::of(&history.read(), &read.alarms, disturbed)
        });
        let mut events = None;
        if let Some(consumer) = consumer {
            let (figures, found) = consumer.finish(&at_end).await;
            violations.extend(found);
            events = Some(figures);
        }
        violations.extend(paid.iter().flat_map(|paid| check_payments(&history.read(), paid)));
        let report = Report::of(ReportInputs {
            run,
            ended,
            harm: FaultReport { whole: Some(whole), ..harm },
            habits,
            counters: &counters,
            seen: &seen,
            at_end: &at_end,
            node_counters: &node_counters,
            references,
            violations,
        });
        let payments = paid.as_ref().map(|paid| PaymentStats::of(&history.read(), paid));
        let phones = Some(PhoneBackupStats::of(&seen));
        let report = Report { liveness, bills, payments, incidents, events, phones, ..report };
        Ok((report.require_served_share(self.served_min), history, town))
    }
}

/// Prepares a NATS server for the events of a run, and writes the nodes' file of sinks.
pub(crate) async fn open_event_consumer(
    address: &str,
    run_dir: &Path,
    clock: &Arc<dyn Clock>,
) -> Result<EventConsumer, DemoError> {
    let failed = |source| DemoError::System { what: format!("use the sink {address}"), source };
    let consumer = EventConsumer::open(address, clock).await.map_err(failed)?;
    std::fs::write(run_dir.join(SINKS_FILE), consumer.settings()).map_err(failed)?;
    Ok(consumer)
}

/// The nodes' flags for the file of sinks.
pub(crate) fn sink_flags(run_dir: &Path) -> [String; 2] {
    ["--set".to_owned(), format!("sinks.json_file={}", run_dir.join(SINKS_FILE).display())]
}

/// Prints the first event of each topic, until it is dropped.
async fn show_events(consumer: Option<&EventConsumer>, printer: &Printer) -> ! {
    match consumer {
        Some(consumer) => consumer.show(printer).await,
        None => std::future::pending().await,
    }
}

/// Chooses or registers a rider in each partition, if something is done to the nodes.
async fn place_probes(
    injector: &FaultInjector,
    client: &Client,
    planned_faults: PlannedFaults,
    riders: &[RiderId],
    seed: u64,
) -> Result<Option<Probes>, Failure> {
    if !planned_faults.is_any() {
        return Ok(None);
    }
    let mut groups = injector.partitions(client).await.groups();
    groups.remove(&0);
    let clock = Arc::clone(&injector.clock);
    let placed = if planned_faults.probes_all_partitions() {
        Probes::register(client, &groups, ProbeKind::Reads, clock, seed).await?
    } else {
        Probes::from_riders(client, riders, &groups, clock)?
    };
    Ok(Some(placed))
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The cluster key of the nodes. It comes from the seed, which is enough for a minute on loopback.
pub(crate) fn cluster_key(seed: u64) -> String {
    SeededRng::of(seed, "cluster key").key().to_string()
}

/// Raises the limit of open files to its maximum, which the nodes inherit. Thousands of sockets
/// need thousands of files, and many systems allow 1,024 by default. If this fails, a large fleet
/// fails later with the system's error.
pub(crate) fn raise_file_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    /// macOS reports no maximum, but may refuse more than this.
    const OPEN_MAX: u64 = 10_240;
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raise = |current| setrlimit(Resource::Nofile, Rlimit { current, maximum });
    let _as_before = raise(maximum).or_else(|_| raise(current.map(|files| files.max(OPEN_MAX))));
}
