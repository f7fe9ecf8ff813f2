//! `hansom demo`: shows the main functions in one command. It starts real nodes on loopback in a
//! temporary directory, and runs two cities with different prices against them. Meanwhile it kills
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
mod bills;
pub(crate) mod cities;
mod compare;
pub(crate) mod emergencies;
mod error;
mod machine;
pub(crate) mod nemesis;
mod osm;
pub(crate) mod output;
mod page;
pub(crate) mod payments;
mod regions;
mod script;
mod seal_keys;
mod stay;

pub use args::Args;
pub use error::{DemoError, Failure};
pub use page::LocalCheck;

use crate::checker::incidents::check_incidents;
use crate::checker::payments::check_payments;
use crate::checker::{self, liveness};
use crate::city::{City, synthetic};
use crate::clients::client::Client;
use crate::clients::constant_load::ConstantLoad;
use crate::clients::context::Habits;
use crate::clients::counters::ClientCounters;
use crate::clients::payments::read_payments;
use crate::clients::readback::read_back;
use crate::clients::stall_probe;
use crate::clients::workload::Workload;
use crate::events::Bus;
use crate::history::History;
use crate::nodes::flags::{self, Policy};
use crate::nodes::process::{Cluster, Plan};
use crate::nodes::takeover::{By, Probes};
use crate::payments::{Faults, ProviderServer};
use crate::random::SeededRng;
use crate::report::progress::{Progress, Voice, say};
use crate::report::{Harm, IncidentFigures, PaymentFigures, PhoneFigures, Report, Run, Sources};
use crate::sos::centre::CentreServer;
use emergencies::Calls;
use futures_util::future::LocalBoxFuture;
use machine::Capacity;
use nemesis::Nemesis;
use output::{Home, print};
use page::timeline::Timeline;
use page::{Page, PageAddress};
use proto::RiderId;
use proto::units::Clock;
pub(crate) use script::whole_at_end;
use script::{Orders, Stage};
pub(crate) use seal_keys::seal_keys;
use stay::Town;
use std::convert::Infallible;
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
    let stays = settings.stays;
    let page = match settings.page {
        Some(at) => {
            let timeline = Timeline::new(Arc::clone(&clock));
            let page = Page::open(at, check, timeline).await?;
            say(&page.url());
            Some(page)
        }
        None => None,
    };
    raise_file_limit();
    if settings.is_osm {
        let (town, nemesis, _home) = tokio::select! {
            open = Box::pin(osm::open(settings, &clock, page.as_ref())) => open?,
            stopped = stopped() => return Err(stopped),
        };
        let stayed = Box::pin(town.stay(&nemesis, page.as_ref(), &clock)).await;
        // The nodes end before their directory is deleted.
        drop(nemesis);
        return stayed.map(|()| true);
    }
    let (green, finished) = tokio::select! {
        ended = Box::pin(settings.run(&clock, page.as_ref())) => ended?,
        stopped = stopped() => return Err(stopped),
    };
    if let Some(finished) = finished.filter(|_| stays) {
        Box::pin(finished.town.clone().stay(&finished.nemesis, page.as_ref(), &clock)).await?;
    }
    Ok(green)
}

/// Waits for ctrl-c or SIGTERM. Dropping the run then kills the nodes.
pub(crate) async fn stopped() -> DemoError {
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
pub(crate) struct Open {
    pub(crate) load: ConstantLoad,
    /// Minimum duration. The run takes longer if the planned kills do.
    pub(crate) lasts: Duration,
}

/// The settings of a run, computed from the flags.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) city: City,
    /// Whether the city is two towns, each of which gets a document with prices.
    pub(crate) two_towns: bool,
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
    pub(crate) orders: Orders,
    pub(crate) steady: Option<Open>,
    /// The policies to compare. Empty for a normal run.
    pub(crate) policies: Vec<Policy>,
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
pub(crate) struct Finished {
    report: Report,
    town: Town,
    nemesis: Nemesis,
    _home: Home,
}

/// A run whose nodes were started.
struct Started {
    home: Home,
    nemesis: Nemesis,
    run: Run,
    bus: Option<Bus>,
}

/// The nodes' `--replace-after-ms` if a disk is deleted on purpose. It is longer than the killed
/// node is down. The default of a minute is right where an operator may only have unplugged a node.
const REPLACE_AFTER_MS: u64 = 7_000;
/// The name of the nodes' file of sinks, in the directory of a run.
const SINKS_FILE: &str = "sinks.json";
/// How long nodes may take to become ready, in wall time.
pub(crate) const READY_WITHIN_S: u64 = 30;

impl Settings {
    /// Returns whether the run is green, and the run if its nodes still live.
    async fn run(
        self,
        clock: &Arc<dyn Clock>,
        page: Option<&Page>,
    ) -> Result<(bool, Option<Finished>), DemoError> {
        if !self.policies.is_empty() {
            return Ok((compare::run(self, clock).await?, None));
        }
        let json = self.json.clone();
        let (details, stays) = (self.details, self.stays);
        let finished = match self.two_regions {
            true => Box::pin(regions::run(self, clock, page)).await?,
            false => self.run_once(None, clock, page).await?,
        };
        let report = &finished.report;
        if let Some(page) = page {
            page.timeline().end(report, stays);
        }
        print(report, details, json.as_deref())?;
        if let Some(page) = page {
            page.timeline().delivered().await;
        }
        Ok((report.green, Some(finished)))
    }

    /// Runs the city once, with the given policy or the default one.
    async fn run_once(
        mut self,
        policy: Option<Policy>,
        clock: &Arc<dyn Clock>,
        page: Option<&Page>,
    ) -> Result<Finished, DemoError> {
        let Started { mut home, nemesis, run, bus } = self.start(policy, clock, page).await?;
        let timeline = page
            .map_or_else(|| Timeline::new(Arc::clone(clock)), |page| Arc::clone(page.timeline()));
        let played = Box::pin(self.play(&nemesis, run, clock, &timeline, bus.as_ref())).await;
        let page_opened = page.map(|_| timeline.was_open());
        let (report, town) = home.finish(played, || nemesis.tails(), page_opened)?;
        Ok(Finished { report, town, nemesis, _home: home })
    }

    /// Starts the nodes, and the services that they call.
    async fn start(
        &mut self,
        policy: Option<Policy>,
        clock: &Arc<dyn Clock>,
        page: Option<&Page>,
    ) -> Result<Started, DemoError> {
        let mut home = Home::make("hansom-demo-")?;
        let requests = self.city.requests.len();
        let fleet = self.city.fleet.len();
        let assumption = self.city.roads.assumption();
        let split = self.city.busy_cells();
        let run = Run {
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
        let mut flags = match policy {
            None => flags::flags(&self.habits, assumption, &split),
            Some(policy) => policy.flags(&self.habits, assumption, &split),
        };
        if let Some(roads) = self.city.roads.roads()
            && policy.is_none_or(Policy::knows_roads)
        {
            // Nodes use wall time, in which cars are faster by this factor.
            let file = home.path.join("city.roads");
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
        if self.two_towns {
            let at = Ipv4Addr::LOCALHOST.into();
            self.provider = Some(payments::start(at, &home.path, self.seed, clock).await?);
            flags.extend(payments::flags(&home.path));
            self.centre = Some(emergencies::start(at, &home.path, self.seed, clock).await?);
            flags.extend(emergencies::flags(&home.path));
        }
        let bus = match &self.sink {
            Some(address) => Some(open_bus(address, &home.path, clock).await?),
            None => None,
        };
        if bus.is_some() {
            flags.extend(sink_flags(&home.path));
        }
        if policy.is_none() {
            flags.extend(seal_keys(&self.program, &home.path).await?);
        }
        if self.orders.wipe {
            flags.extend(["--replace-after-ms".to_owned(), REPLACE_AFTER_MS.to_string()]);
        }
        if let Some(fault) = &self.seeded_bug {
            flags.extend(["--seeded-bug".to_owned(), fault.clone()]);
        }
        let nodes = self.nodes;
        let directory = home.path.clone();
        let program = self.program.clone();
        let key = secret(self.seed);
        let plan = Plan { program, nodes, directory, flags, key, edge: false };
        let demand = match self.steady {
            None if self.is_osm => "open to visitors".to_owned(),
            None => format!("{requests} requests"),
            Some(Open { load: ConstantLoad { riders, operations }, .. }) => {
                format!("{riders} riders at {operations:.0} requests/s")
            }
        };
        let pace = match format!("{:.0}", run.speed) {
            speed if speed == "1" => "in real time".to_owned(),
            speed => format!("{speed} times as fast as real ones"),
        };
        say(&format!(
            "{}: {demand}, {fleet} cars, {pace}; starting {nodes} nodes in {}",
            run.city,
            home.path.display()
        ));
        if self.keep {
            home.keep();
        }
        let cluster = Cluster::start(plan);
        let cluster = cluster.map_err(|error| {
            home.keep();
            Failure::from(error).with_logs(&home.path, String::new())
        })?;
        let nemesis = Nemesis::new(cluster, Arc::clone(clock));
        if let Some(page) = page {
            page.show(nemesis.addresses());
        }
        Ok(Started { home, nemesis, run, bus })
    }

    #[expect(clippy::too_many_lines, reason = "the script of a run, in the order of its steps")]
    async fn play(
        self,
        nemesis: &Nemesis,
        mut run: Run,
        clock: &Arc<dyn Clock>,
        timeline: &Timeline,
        bus: Option<&Bus>,
    ) -> Result<(Report, Arc<History>, Town), Failure> {
        // Copies of trips would change the figures that policies are compared by.
        let backs_up = self.policies.is_empty();
        // The compared policies have another reach, and one of them does not wait for a car.
        let limits =
            self.policies.is_empty().then(|| flags::limits(&self.habits, &self.city.roads));
        let Self { city, two_towns, provider, centre, habits, nodes, seed, orders, steady, .. } =
            self;
        let counters = Arc::new(ClientCounters::new(nodes));
        let history = Arc::new(History::begin(Arc::clone(clock)));
        let workload = Workload::new(
            nemesis.addresses(),
            Arc::clone(&history),
            Arc::clone(&counters),
            Arc::clone(clock),
            habits,
            seed,
        )?
        .steady(steady.map(|open| open.load))
        .in_cities(if two_towns { synthetic::town_of } else { |_| 1 })
        .backing_up(backs_up)
        .paying(provider.clone())?;
        let cards = workload.payments();
        let client = workload.client().clone();
        let names: Vec<String> =
            (0..nodes).map(|node_index| nemesis.cluster().name(node_index)).collect();
        timeline.start(run.speed, &[names], &format!("{}, {} cars", run.city, run.fleet));
        nemesis.all_ready(&client).await?;
        say("nodes are ready; registering drivers and riders");
        let (people, probes) = tokio::select! {
            both = async {
                if two_towns {
                    cities::open(nemesis, &client, &["SEDAN"], seed).await?;
                }
                let people = workload.register(&city).await?;
                let probes = place_probes(nemesis, &client, orders, &people.riders, seed).await?;
                Ok::<_, Failure>((people, probes))
            } => both?,
            died = nemesis.watch() => return Err(died.into()),
        };
        let closes = Duration::from_secs_f64(city.last_request().0 as f64 / 1000.0 / habits.speed);
        let demand = steady.map_or(closes, |open| open.lasts);
        let references = city.references.clone();
        let fleet = city.fleet.clone();
        let services = (provider.clone(), centre.clone());
        let town = Town { city: city.clone(), people: people.clone(), habits, seed, services };
        let open = workload.open(city, &people).await?;
        let riders = steady.is_none().then_some(run.requests as u64);
        let mut progress = Progress::new(riders, Arc::clone(&counters), client.clone(), nodes);
        if let Some(provider) = &provider {
            provider.notify(nemesis.addresses(), seed);
            provider.set_faults(Faults::LOST_RESPONSES);
            provider.emulator().set_response_ms(payments::RESPONSE_MS);
        }
        say("riders start booking");
        let calls = Calls::new(centre, nemesis, &history, clock, seed)?;
        let voice = progress.voice();
        let began = clock.mono();
        let (close, closing) = watch::channel(false);
        let stage = Stage {
            nemesis,
            client: &client,
            counters: &counters,
            voice: &voice,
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
                let staged = async {
                    let harm = Box::pin(stage.play(orders)).await;
                    let gone = Duration::from_millis(clock.mono().since(began));
                    if harm.is_ok() && orders.kills == 0 {
                        tokio::time::sleep(demand.saturating_sub(gone)).await;
                    }
                    close.send_replace(true);
                    over.store(true, Ordering::Relaxed);
                    harm
                };
                let called = Box::pin(calls.run(demand, &over));
                let (ended, (), harm) = tokio::join!(open.run(closing), called, staged);
                (ended, harm)
            } => (both.0, both.1?),
            died = nemesis.watch() => return Err(died.into()),
            never = stall_probe::watch(&client, &history) => match never {},
            never = progress.show() => match never {},
            never = timeline.follow(&counters, riders) => match never {},
            never = show_events(bus, &voice) => match never {},
        };
        timeline.progress(&counters, riders);
        progress.clear();
        say("all riders are done; reading all records back");
        run.requests = usize::try_from(ended.rides).unwrap_or(usize::MAX);
        let seen = history.read();
        let (whole, at_end, paid) = tokio::select! {
            all = async {
                if let Some(cards) = &cards {
                    Box::pin(cards.finish(seed)).await;
                }
                let whole = whole_at_end(nemesis, &client).await;
                let at_end = read_back(&client, &seen, seed).await;
                let Some(cards) = &cards else { return (whole, at_end, None) };
                let paid = read_payments(cards, &people.drivers, &**clock, seed);
                (whole, at_end, Some(Box::pin(paid).await))
            } => all,
            died = nemesis.watch() => return Err(died.into()),
        };
        let node_counters = nemesis.counters(&client, nodes).await;
        let cities = match two_towns {
            true => cities::rides(&client, &people.drivers, &fleet, seed).await,
            false => Vec::new(),
        };
        let bills = match habits.speed <= bills::SPEED_MAX {
            true => Some(bills::compare(&client, &at_end, seed).await),
            false => None,
        };
        let called = Box::pin(calls.records(nemesis)).await;
        let mut violations = checker::check(&seen, &at_end);
        let liveness = limits.map(|limits| {
            // Each fault of the demo stops a node, so the probe has noted it.
            let (coverage, found) =
                liveness::check(&seen, &at_end, &limits, liveness::overloads(&seen));
            violations.extend(found);
            coverage
        });
        violations.extend(called.iter().flat_map(|read| check_incidents(&history.read(), read)));
        let incidents = called.map(|read| {
            let disturbed = emergencies::disturbed(&harm, history.ms(began));
            IncidentFigures::of(&history.read(), &read.alarms, disturbed)
        });
        let mut events = None;
        if let Some(bus) = bus {
            let (figures, found) = bus.finish(&at_end).await;
            violations.extend(found);
            events = Some(figures);
        }
        violations.extend(paid.iter().flat_map(|paid| check_payments(&history.read(), paid)));
        let report = Report::of(Sources {
            run,
            ended,
            harm: Harm { whole: Some(whole), ..harm },
            habits,
            counters: &counters,
            seen: &seen,
            at_end: &at_end,
            node_counters: &node_counters,
            references,
            violations,
        });
        let payments = paid.as_ref().map(PaymentFigures::of);
        let phones = backs_up.then(|| PhoneFigures::of(&seen));
        let report =
            Report { liveness, cities, bills, payments, incidents, events, phones, ..report };
        Ok((report.requiring(self.served_min), history, town))
    }
}

/// Prepares a NATS server for the events of a run, and writes the nodes' file of sinks.
pub(crate) async fn open_bus(
    address: &str,
    home: &Path,
    clock: &Arc<dyn Clock>,
) -> Result<Bus, DemoError> {
    let failed = |source| DemoError::System { what: format!("use the sink {address}"), source };
    let bus = Bus::open(address, clock).await.map_err(failed)?;
    std::fs::write(home.join(SINKS_FILE), bus.settings()).map_err(failed)?;
    Ok(bus)
}

/// The nodes' flags for the file of sinks.
pub(crate) fn sink_flags(home: &Path) -> [String; 2] {
    ["--set".to_owned(), format!("sinks.json_file={}", home.join(SINKS_FILE).display())]
}

/// Prints the first event of each topic, until it is dropped.
async fn show_events(bus: Option<&Bus>, voice: &Voice) -> Infallible {
    match bus {
        Some(bus) => bus.show(voice).await,
        None => std::future::pending().await,
    }
}

/// Chooses or registers a rider in each partition, if something is done to the nodes.
async fn place_probes(
    nemesis: &Nemesis,
    client: &Client,
    orders: Orders,
    riders: &[RiderId],
    seed: u64,
) -> Result<Option<Probes>, Failure> {
    if !orders.is_any() {
        return Ok(None);
    }
    let mut groups = nemesis.partitions(client).await.groups();
    groups.remove(&0);
    let clock = Arc::clone(&nemesis.clock);
    let placed = if orders.all_partitions() {
        Probes::place(client, (&groups, By::Reads), clock, seed).await?
    } else {
        Probes::among(client, riders, &groups, clock)?
    };
    Ok(Some(placed))
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The cluster key of the nodes. It comes from the seed, which is enough for a minute on loopback.
pub(crate) fn secret(seed: u64) -> String {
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
