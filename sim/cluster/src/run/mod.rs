//! Runs one simulation: from a seed to its outcome.

pub mod adversaries;
pub mod bootstrap;

use crate::clients::phone::RetryMode;
use crate::clients::{City, Evidence, Workload, actor_load};
use crate::injector::{FaultInjector, InjectionReport};
use crate::invariants::covered::{self, ClientStats, FaultRecord};
use crate::invariants::recovered::{self, Served};
use crate::invariants::takeover::Takeover;
use crate::invariants::{Violation, no_panic, regions};
use crate::plan::fault::Kind;
use crate::plan::schedule::{PARTITIONS, Scenario, Schedule};
use crate::plan::seeded_bugs::UNBOUNDED_RETRIES;
use crate::world::actor_panics::{ActorPanics, PanicCounts};
use crate::world::centre::{SETTINGS, SimulatedCentre};
use crate::world::libc_overrides;
use crate::world::links::{CITY, LATENCY};
use crate::world::nodes::{Cluster, ClusterSpec};
use crate::world::provider::SimulatedProvider;
use crate::world::sink::SimulatedSink;
use crate::world::trace::{Detail, Trace};
use forwarding::clock::SystemClock;
use parking_lot::Mutex;
use proto::units::Clock;
use serde::{Deserialize, Serialize};
use sim_harness::checker::liveness::availability::{self, Availability};
use sim_harness::checker::liveness::{self, Coverage, Limits};
use sim_harness::checker::{self, check};
use sim_harness::city::travel::Routes;
use sim_harness::clients::payments::SHORT_NOTICE_FLAG;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};
use tracing_subscriber::layer::SubscriberExt;

/// Simulated time of one step.
const TICK: Duration = Duration::from_millis(1);
/// How long after its planned end a run is aborted.
const OVERRUN_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of log lines in an explanation.
const EXCERPT_LINES: usize = 120;
/// Node flags of ordinary runs: short timeouts, so that many of them pass within a minute.
const SHORT_TIMEOUTS: &[&str] = &[
    // A run is shorter than the window of the cap, so a capped driver would never return.
    "--set=policy.offers_per_minute_max=0",
    "--set=policy.offer_ttl_ms=2500",
    "--set=policy.offer_shown_ms=2000",
    "--set=policy.attempt_ms=2000",
    "--replace-after-ms",
    "4000",
];

/// How long a booking searches in such runs, unless [`Schedule::is_patient`] is set.
const BOOKING_TTL_MS: u64 = 5_000;

/// Returns `booking_ttl_ms` and `rider_wait_ms` of such a run. Bookings wait in the pool only if the nodes
/// know how fast the cars are. By the default speed, no car would arrive within so short a wait.
const fn search_times_ms(plan: &Schedule) -> (u64, u64) {
    let ttl_ms = if plan.is_patient { availability::BOOKING_TTL_MS } else { BOOKING_TTL_MS };
    (ttl_ms, if plan.nexts { ttl_ms + BOOKING_TTL_MS } else { 0 })
}

/// What the default policy with [`SHORT_TIMEOUTS`] promises a searching booking.
fn limits(plan: &Schedule) -> Limits {
    Limits {
        within_ms: liveness::OFFER_WITHIN_MS,
        routes: Routes::straight(if plan.nexts { 2_000.0 } else { 6.0 }, 1.3),
        reach_ms: 1_200_000,
        idle_ms: 2_000,
        wait_ms: search_times_ms(plan).1,
        speed: 1.0,
        offer_ttl_ms: 2_500,
        backoff_ms: 2_000,
        offers_per_minute_max: 0,
    }
}

/// Node flags that make bookings search often for a better driver, and accept small gains.
const REASSIGN_FLAGS: &[&str] = &[
    "--set=policy.reassign_max=2",
    "--set=policy.reassign_gain_ms=1000",
    "--set=policy.reassign_left_ms=1000",
    "--set=policy.reassign_rest_ms=300",
    "--set=policy.reassign_every_ms=200",
];

/// Node flags for next rides. Drivers cross the city in seconds, so that rides end soon.
const NEXT_RIDE_FLAGS: &[&str] = &[
    "--set=policy.next_within_ms=2000",
    "--set=policy.next_gain_ms=0",
    "--set=policy.stop_ms=150",
    "--set=policy.next_patience_ms=3000",
    "--set=policy.speed_cms=200000",
];

/// Node flags for shared rides. Riders get in and out at once.
const SHARED_RIDE_FLAGS: &[&str] = &["--set=policy.stop_ms=150"];

/// Node flags of runs in which riders pay. Cars go at up to 2,160 km/h, and with a lower limit every bill would wait.
const PAYMENT_FLAGS: &[&str] = &["--set=policy.top_speed_kmh=3000", SHORT_NOTICE_FLAG];

/// Node flags for simulation runs in two regions. The keys are equal in both. Trips take seconds,
/// so phones back them up 200 times as often as usual.
const PHONE_BACKUP_FLAGS: &[&str] = &[
    "--seal-keys",
    concat!(env!("CARGO_MANIFEST_DIR"), "/src/world/seal_keys.json"),
    "--backups-per-minute",
    "1200",
];

/// Node flags for simulation runs with emergencies.
const DISPATCH_CENTRE_FLAGS: &[&str] = &["--set", SETTINGS];

/// One run to execute.
#[derive(Debug, Clone)]
pub struct Job {
    pub seed: u64,
    pub plan: Schedule,
    /// How riders and drivers behave.
    pub workload: Workload,
    /// How much of the log is kept.
    pub detail: Detail,
    /// The seeded bug of all nodes, or of all phones.
    pub seeded_bug: Option<String>,
    /// Who takes part.
    pub scenario: Scenario,
}

impl Job {
    /// An ordinary simulation run, with random faults.
    pub fn random(seed: u64, plan: Schedule, detail: Detail) -> Self {
        Self {
            seed,
            plan,
            workload: Workload::Chaotic,
            detail,
            seeded_bug: None,
            scenario: Scenario::City,
        }
    }
    /// A rush hour.
    pub fn rush(seed: u64, plan: Schedule, detail: Detail) -> Self {
        Self {
            seed,
            plan,
            workload: Workload::Rush,
            detail,
            seeded_bug: None,
            scenario: Scenario::City,
        }
    }
    /// A run that needs no plan.
    pub fn of(scenario: Scenario, seed: u64, detail: Detail) -> Self {
        Self { detail, scenario, ..Self::quiet(seed, Schedule::quiet(seed, None)) }
    }
    /// A quiet city with at most one fault.
    pub fn quiet(seed: u64, plan: Schedule) -> Self {
        Self {
            seed,
            plan,
            workload: Workload::Quiet,
            detail: Detail::Excerpt,
            seeded_bug: None,
            scenario: Scenario::City,
        }
    }
}

/// The results of a run.
#[derive(Debug)]
pub struct Run {
    /// The log of the run.
    pub trace: Trace,
    pub plan: Schedule,
    /// Responses that told clients to retry, with their times.
    pub retry_responses: Vec<(Duration, String)>,
    /// The errors with which nodes ended.
    pub exit_errors: Vec<String>,
    /// Violations and figures.
    pub outcome: Outcome,
}

/// Violations and figures of a run. Worker processes send it as JSON.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    pub seed: u64,
    /// Number of nodes that bootstrapped the cluster.
    pub initial_nodes: usize,
    /// The violations.
    pub violations: Vec<Violation>,
    /// Why too little happened for the run to prove anything. Empty if it is valid.
    pub invalid: Vec<String>,
    /// The result of each fault.
    pub faults: Vec<FaultRecord>,
    /// Injected panics by actor kind.
    pub actor_panics: BTreeMap<String, PanicCounts>,
    /// All takeovers.
    pub takeovers: Vec<Takeover>,
    /// What riders and drivers achieved.
    pub done: ClientStats,
    /// How many bookings got an offer in time.
    pub availability: Availability,
    /// How often two replicas were compared.
    pub compared: u64,
    /// Number of machine restarts.
    pub restarts: usize,
    /// Unsynced writes that crashes lost.
    pub forgotten: usize,
    /// For a rush hour: how many riders were served after the last fault.
    #[serde(default)]
    pub served: Option<Served>,
    /// Time from the end of all faults to rest, in milliseconds.
    pub rested_ms: Option<u64>,
    /// Duration in simulated milliseconds.
    pub took_ms: u64,
    /// Duration in real milliseconds.
    pub wall_ms: u64,
    /// The hash of the trace, and its number of lines.
    pub trace: (u64, usize),
}

impl Outcome {
    /// Whether an invariant was violated.
    pub fn is_bad(&self) -> bool {
        !self.violations.is_empty()
    }
}

/// Only one simulation runs at a time. tokio numbers the tasks of a process, and drops them in an
/// order that depends on the numbers.
static SIMULATION_LOCK: Mutex<()> = Mutex::new(());

/// Runs one job. Any panic that was not injected is a violation.
pub fn run(job: &Job) -> Run {
    let _guard = SIMULATION_LOCK.lock();
    // The first run in a process creates some state that later runs share, such as ractor's tables
    // with their hash keys. A run that does not count creates it here, or the first run would
    // differ from all others. Nodes with a dispatch centre create more of it.
    static WARM: OnceLock<()> = OnceLock::new();
    let warm = || Job::quiet(0, Schedule { calls: true, ..Schedule::quiet(0, None) });
    WARM.get_or_init(|| drop(on_a_fresh_thread(&warm())));
    let began = SystemClock::new();
    let mut run = on_a_fresh_thread(job);
    run.outcome.wall_ms = began.mono().0;
    run
}

fn on_a_fresh_thread(job: &Job) -> Run {
    let trace = Trace::new(job.detail);
    let (finished, panics) = no_panic::check({
        let (job, trace) = (job.clone(), trace.clone());
        move || simulate(&job, trace)
    });
    let mut run = finished.unwrap_or_else(|| {
        let (seed, initial_nodes) = (job.seed, job.plan.initial_nodes);
        let outcome = Outcome { seed, initial_nodes, trace: trace.sum(), ..Outcome::default() };
        let (retry_responses, exit_errors) = Default::default();
        Run { trace, plan: job.plan.clone(), retry_responses, exit_errors, outcome }
    });
    // Panics come first, because they may have caused the other violations.
    run.outcome.violations.splice(..0, panics);
    run
}

/// The command that replays a seed.
pub fn replay(seed: u64) -> String {
    format!("cargo sim --seed {seed}")
}

impl Run {
    /// The last lines of the log that matter to a reader: client observations, membership, warnings
    /// and errors.
    pub fn excerpt(&self) -> String {
        let lines =
            self.trace.grep(&[" ERROR ", " WARN ", " INFO membership", " INFO sim_cluster"]);
        lines[lines.len().saturating_sub(EXCERPT_LINES)..].join("\n")
    }

    /// One line of figures.
    pub fn summary(&self) -> String {
        let Outcome { took_ms, wall_ms, trace: (hash, lines), done, faults, .. } = &self.outcome;
        let happened = faults.iter().filter(|fault| fault.at_ms.is_some()).count();
        let ClientStats { ok, rejected, retry, bookings, carried, .. } = done;
        format!(
            "{took_ms} ms in {wall_ms}, {lines} lines, hash {hash:016x}, {happened} of {} faults, {ok} ok, \
             {rejected} rejected, {retry} retries, {carried} of {bookings} bookings completed",
            faults.len()
        )
    }
}

fn simulate(job: &Job, trace: Trace) -> Run {
    begin(job.seed);
    let _logs =
        tracing::subscriber::set_default(tracing_subscriber::registry().with(trace.clone()));
    let apart = match job.scenario {
        Scenario::City => None,
        Scenario::Bootstrap => Some(bootstrap::simulate(job, network(job.seed, Duration::MAX))),
        Scenario::Adversaries => Some(adversaries::simulate(job, network(job.seed, Duration::MAX))),
    };
    if let Some(outcome) = apart {
        let outcome = Outcome { trace: trace.sum(), ..outcome };
        let (retry_responses, exit_errors) = Default::default();
        return Run { trace, plan: job.plan.clone(), retry_responses, exit_errors, outcome };
    }
    let plan = Rc::new(job.plan.clone());
    let mut sim = network(job.seed, plan.end + OVERRUN_TIMEOUT);
    let flags = match job.workload {
        Workload::Quiet => &[],
        Workload::Chaotic | Workload::Rush => SHORT_TIMEOUTS,
    };
    let (ttl_ms, wait_ms) = search_times_ms(&plan);
    let ttl = [
        format!("--set=policy.booking_ttl_ms={ttl_ms}"),
        format!("--set=policy.rider_wait_ms={wait_ms}"),
    ];
    let ttl = ttl.into_iter().filter(|_| job.workload != Workload::Quiet);
    let of_phones = job.seeded_bug.as_deref() == Some(UNBOUNDED_RETRIES);
    let seeded = job.seeded_bug.iter().filter(|_| !of_phones);
    let seeded = seeded.flat_map(|name| ["--seeded-bug".to_owned(), name.clone()]);
    let rules = match job.workload {
        Workload::Rush if of_phones => RetryMode::ForAMinute,
        Workload::Rush => RetryMode::Bounded,
        Workload::Quiet | Workload::Chaotic => RetryMode::UntilEndOfRun,
    };
    let changing = if plan.changes { REASSIGN_FLAGS } else { &[] };
    let next = if plan.nexts { NEXT_RIDE_FLAGS } else { &[] };
    let share = if plan.shares { SHARED_RIDE_FLAGS } else { &[] };
    let centre = if plan.calls { DISPATCH_CENTRE_FLAGS } else { &[] };
    let phones = if plan.regions > 1 { PHONE_BACKUP_FLAGS } else { &[] };
    let queue = plan.actor_panics.then_some(&actor_load::QUEUE_ZONE_FLAG);
    let flags = flags
        .iter()
        .chain(queue)
        .chain(changing)
        .chain(next)
        .chain(share)
        .chain(if plan.pays { PAYMENT_FLAGS } else { &[] })
        .chain(centre)
        .chain(phones);
    let flags = flags.map(|flag| (*flag).to_owned()).chain(ttl).chain(seeded).collect();
    let Schedule { initial_nodes, regions, sync_takes, request_takes, .. } = *plan;
    let provider = plan.pays.then(|| Arc::new(SimulatedProvider::new(job.seed)));
    let centre = plan.calls.then(|| Arc::new(SimulatedCentre::new(job.seed)));
    let sink = plan.pays.then(|| Arc::new(SimulatedSink::new(job.seed)));
    let actor_panics =
        plan.actor_panic_period().map(|period| Arc::new(ActorPanics::new(job.seed, period)));
    let start = ClusterSpec {
        seed: job.seed,
        initial_nodes,
        partitions: PARTITIONS,
        regions,
        seeds_wait: false,
        sync_takes,
        request_takes,
        flags,
        provider,
        centre,
        sink,
        actor_panics: actor_panics.clone(),
    };
    let cluster = Cluster::start(&mut sim, start);
    let city = City::new(job.seed, Rc::clone(&plan), (job.workload, rules), Rc::clone(&cluster));
    sim.client(CITY, Rc::clone(&city).live());
    let mut injector = FaultInjector::new(Rc::clone(&plan));
    loop {
        libc_overrides::set_now(sim.elapsed());
        let over = sim.step().unwrap_or_else(|error| panic!("{error}"));
        injector.step(&mut sim, &cluster, &city);
        if over && injector.is_over() {
            break;
        }
    }
    let took_ms = u64::try_from(sim.elapsed().as_millis()).unwrap_or(u64::MAX);
    let exit_errors = cluster.exit_errors().into_iter().map(|(_, error)| error).collect();
    drop(sim);
    let outcome = outcome(job, &city, injector.into_report(), took_ms, &trace);
    let retry_responses = city.lines.traffic().retry_responses.clone();
    Run { trace, plan: job.plan.clone(), retry_responses, exit_errors, outcome }
}

fn outcome(
    job: &Job,
    city: &City,
    random: InjectionReport,
    took_ms: u64,
    trace: &Trace,
) -> Outcome {
    let Evidence { seen, at_end, mut violations, rested } = city.evidence();
    let InjectionReport { faults, periods, violations: unequal, compared, restarts, forgotten } =
        random;
    let mut restored = 0;
    // In a rush hour, records are not read back.
    let mut checked = match job.workload {
        Workload::Rush => Vec::new(),
        Workload::Quiet | Workload::Chaotic if city.lines.traffic().have_moved => {
            let (found, trips) = regions::check(&seen, &at_end);
            restored = trips;
            found
        }
        Workload::Quiet | Workload::Chaotic => check(&seen, &at_end),
    };
    // Records have the wall clock times of leaders. After a clock jump of an hour, these do not
    // show what happened at the same time. The observations of clients still do.
    if faults.iter().any(|fault| fault.kind == Kind::ClockJump && fault.at_ms.is_some()) {
        checked.retain(|one| {
            !matches!(
                one,
                checker::Violation::TwoTrips { evidence: checker::Evidence::Records, .. }
                    | checker::Violation::Overfilled { evidence: checker::Evidence::Records, .. }
            )
        });
    }
    let (liveness, not_offered) = match job.workload {
        Workload::Quiet | Workload::Rush => (Coverage::default(), Vec::new()),
        Workload::Chaotic => {
            // No pause between two faults is as long as the recovery from one.
            let heal_ms = u64::try_from(job.plan.heal.as_millis()).unwrap_or(u64::MAX);
            let faults = faults.iter().filter_map(|fault| Some(fault.at_ms?..heal_ms));
            let panics = job.plan.actor_panic_period();
            let faults = faults.chain(panics.map(|it| it.start.as_secs() * 1_000..heal_ms));
            liveness::check(&seen, &at_end, &limits(&job.plan), faults.map(liveness::with_recovery))
        }
    };
    let (availability, not_served) = match job.workload {
        Workload::Chaotic if job.plan.regions == 1 => {
            availability::check(&seen, &at_end, &limits(&job.plan), &periods)
        }
        Workload::Quiet | Workload::Rush | Workload::Chaotic => Default::default(),
    };
    checked.extend(not_offered.into_iter().chain(not_served));
    violations.extend(checked.iter().map(|one| Violation::new(one.invariant(), one.to_string())));
    violations.extend(unequal);
    violations.sort_unstable();
    violations.dedup();
    let carried = at_end.bookings.values().filter(|b| b.is().is_some_and(|b| b.status.is_served()));
    let lines = &city.lines;
    let traffic = lines.traffic();
    let done = ClientStats {
        ok: traffic.ok,
        rejected: traffic.rejected,
        retry: traffic.retries,
        unsettled: lines.unsettled.borrow().len() as u64,
        bookings: at_end.bookings.len(),
        carried: carried.count(),
        liveness,
        changed: at_end.trips.values().filter(|t| t.is().is_some_and(|t| t.reassigned)).count(),
        joined: usize::try_from(city.counters.joined_rides.get()).unwrap_or(usize::MAX),
        nexts: usize::try_from(city.counters.next_rides.get()).unwrap_or(usize::MAX),
        edits: city.office.edits.get(),
        chosen: city.office.chosen.get(),
        checks: city.office.checks.get(),
        alarms: city.cluster.centre().map_or(0, |centre| centre.alarms().len()),
        pictures: city.pictures.get(),
        waiting_bills: city.waiting_bills.get(),
        restored,
    };
    let served = (job.workload == Workload::Rush)
        .then(|| recovered::count(&city.arrivals.borrow(), job.plan.heal));
    violations.extend(served.and_then(recovered::check));
    let invalid = match job.workload {
        Workload::Quiet => Vec::new(),
        Workload::Rush => served.and_then(recovered::invalid).into_iter().collect(),
        Workload::Chaotic => covered::check(&faults, done),
    };
    Outcome {
        seed: job.seed,
        initial_nodes: job.plan.initial_nodes,
        violations,
        invalid,
        faults,
        actor_panics: city.cluster.actor_panics().map(ActorPanics::counts).unwrap_or_default(),
        takeovers: city.takeovers.borrow().done(),
        done,
        availability,
        compared,
        restarts,
        forgotten,
        served,
        rested_ms: rested.and_then(|rested| u64::try_from(rested.as_millis()).ok()),
        took_ms,
        wall_ms: 0,
        trace: trace.sum(),
    }
}

/// Must run first: code that draws randomness earlier, such as tokio when it creates a runtime,
/// would keep real randomness.
fn begin(seed: u64) {
    libc_overrides::begin(seed);
    align_task_ids();
}

/// Creates an empty network that runs for at most this long.
fn network(seed: u64, longest: Duration) -> turmoil::Sim<'static> {
    turmoil::Builder::new()
        .rng_seed(seed)
        .epoch(SystemTime::UNIX_EPOCH + libc_overrides::EPOCH)
        .simulation_duration(longest)
        .tick_duration(TICK)
        .min_message_latency(LATENCY.0)
        .max_message_latency(LATENCY.1)
        .tcp_capacity(1024)
        .enable_random_order()
        .build()
}

/// Runs three nodes with these flags, and without faults, until one client has finished. Returns
/// the simulated duration. For tests that need no trace.
pub fn visit(
    seed: u64,
    flags: &'static [&'static str],
    longest: Duration,
    visitor: impl FnOnce() -> Pin<Box<dyn Future<Output = turmoil::Result>>> + Send + 'static,
) -> Duration {
    visit_with_crashes(seed, flags, longest, |_| None, visitor)
}

/// Like [`visit`]. `off` returns the node that has no power at a simulated time.
pub fn visit_with_crashes(
    seed: u64,
    flags: &'static [&'static str],
    longest: Duration,
    off: fn(Duration) -> Option<usize>,
    visitor: impl FnOnce() -> Pin<Box<dyn Future<Output = turmoil::Result>>> + Send + 'static,
) -> Duration {
    let mut crashed = None;
    let step = move |sim: &mut turmoil::Sim<'_>, cluster: &Cluster| {
        let wanted = off(sim.elapsed());
        if wanted == crashed {
            return;
        }
        if let Some(node) = std::mem::replace(&mut crashed, wanted) {
            cluster.restart(sim, node);
        }
        if let Some(node) = wanted {
            cluster.crash(sim, node, 0);
        }
    };
    visit_with(seed, flags, longest, step, visitor)
}

/// Like [`visit`]. `step` runs after each step of the simulation, and may cause faults.
pub fn visit_with(
    seed: u64,
    flags: &'static [&'static str],
    longest: Duration,
    step: impl FnMut(&mut turmoil::Sim<'_>, &Cluster) + Send + 'static,
    visitor: impl FnOnce() -> Pin<Box<dyn Future<Output = turmoil::Result>>> + Send + 'static,
) -> Duration {
    visit_plan(quiet_plan(seed, flags), longest, step, visitor)
}

/// Returns the plan of a cluster without outside services.
pub fn quiet_plan(seed: u64, flags: &[&str]) -> ClusterSpec {
    let flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
    let Schedule { initial_nodes, regions, sync_takes, request_takes, .. } =
        Schedule::quiet(seed, None);
    let provider = None;
    let centre = None;
    let sink = None;
    ClusterSpec {
        seed,
        initial_nodes,
        partitions: PARTITIONS,
        regions,
        seeds_wait: false,
        sync_takes,
        request_takes,
        flags,
        provider,
        centre,
        sink,
        actor_panics: None,
    }
}

/// Like [`visit_with`], for any plan.
pub fn visit_plan(
    plan: ClusterSpec,
    longest: Duration,
    mut step: impl FnMut(&mut turmoil::Sim<'_>, &Cluster) + Send + 'static,
    visitor: impl FnOnce() -> Pin<Box<dyn Future<Output = turmoil::Result>>> + Send + 'static,
) -> Duration {
    let _guard = SIMULATION_LOCK.lock();
    let (elapsed, panics) = no_panic::check(move || {
        begin(plan.seed);
        let mut sim = network(plan.seed, longest);
        let cluster = Cluster::start(&mut sim, plan);
        sim.client("visitor", visitor());
        let over = |sim: &mut turmoil::Sim<'_>| {
            libc_overrides::set_now(sim.elapsed());
            sim.step().unwrap_or_else(|error| panic!("{error}"))
        };
        while !over(&mut sim) {
            step(&mut sim, &cluster);
        }
        sim.elapsed()
    });
    let panics: Vec<String> = panics.into_iter().map(|panic| panic.what).collect();
    assert!(panics.is_empty(), "{}", panics.join("\n"));
    elapsed.expect("only a panic ends a run early")
}

/// Advances tokio's task ids until they have the same remainder modulo 64 in each run. That is more
/// than the number of lists into which a runtime sorts its tasks.
fn align_task_ids() {
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    runtime.block_on(async {
        loop {
            let id = tokio::spawn(async {}).id().to_string();
            if id.parse::<u64>().expect("tokio's task ids are numbers") % 64 == 63 {
                break;
            }
        }
    });
}
