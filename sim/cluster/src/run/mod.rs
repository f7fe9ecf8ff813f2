//! Runs one simulation: from a seed to its outcome.

pub mod adversaries;
pub mod bootstrap;

use crate::clients::phone::RetryMode;
use crate::clients::{City, Evidence, Workload, actor_load};
use crate::injector::{FaultInjector, InjectionReport};
use crate::invariants::covered::{self, ClientStats, FaultRecord};
use crate::invariants::progress::{self, Watched};
use crate::invariants::recovered::Recovery;
use crate::invariants::takeover::Takeover;
use crate::invariants::{Violation, no_panic, regions};
use crate::plan::fault::Kind;
use crate::plan::feature::Feature;
use crate::plan::options::Options;
use crate::plan::schedule::{PARTITIONS, Scenario, Schedule};
use crate::plan::seeded_bugs::UNBOUNDED_RETRIES;
use crate::world::actor_panics::{ActorPanics, PanicCounts};
use crate::world::archive::{ArchiveCounts, SimulatedArchive};
use crate::world::centre::{SETTINGS, SimulatedCentre};
use crate::world::commands::CommandCounts;
use crate::world::libc_overrides;
use crate::world::links::{CITY, LATENCY};
use crate::world::nodes::{Cluster, ClusterSpec};
use crate::world::provider::SimulatedProvider;
use crate::world::sink::SimulatedSink;
use crate::world::trace::{Detail, Trace};
use crate::world::unknown_outcomes::UnknownOutcomes;
use forwarding::clock::SystemClock;
use parking_lot::Mutex;
use proto::units::Clock;
use serde::{Deserialize, Serialize};
use sim_harness::checker::liveness::availability::{self, Availability};
use sim_harness::checker::liveness::{self, Coverage};
use sim_harness::checker::{self, check};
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
/// The node flag with which a lost machine is replaced during the run, and not after a minute.
const REPLACE_SOON_FLAG: &str = "--replace-after-ms=4000";

/// The node flags that features need.
const FEATURE_FLAGS: &[(Feature, &[&str])] = &[
    (Feature::Payments, &[SHORT_NOTICE_FLAG]),
    (Feature::Emergencies, &["--set", SETTINGS]),
    (Feature::ActorPanics, &[actor_load::QUEUE_ZONE_FLAG]),
    (Feature::SplitCells, &["--split-above=1", "--split-every-ms=1000"]),
];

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
    /// Returns the run that `cargo sim` makes of a seed.
    pub fn new(seed: u64, options: &Options) -> Self {
        let quiet = Self::quiet(seed, Schedule::quiet(seed, None));
        if options.bootstrap {
            Self { scenario: Scenario::Bootstrap, ..quiet }
        } else if options.adversaries {
            Self { scenario: Scenario::Adversaries, ..quiet }
        } else if options.rush {
            Self { plan: Schedule::rush(seed, options), workload: Workload::Rush, ..quiet }
        } else {
            Self { plan: Schedule::random(seed, options), workload: Workload::Chaotic, ..quiet }
        }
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

    fn retry_mode(&self) -> RetryMode {
        match self.workload {
            Workload::Rush if self.seeded_bug.as_deref() == Some(UNBOUNDED_RETRIES) => {
                RetryMode::ForAMinute
            }
            Workload::Rush => RetryMode::Bounded,
            Workload::Quiet | Workload::Chaotic => RetryMode::UntilEndOfRun,
        }
    }

    fn cluster_spec(&self) -> ClusterSpec {
        let Self { seed, ref plan, .. } = *self;
        let mut flags = Vec::new();
        if self.workload != Workload::Quiet {
            flags.extend(plan.policy().flags());
            flags.push(REPLACE_SOON_FLAG.to_owned());
        }
        let of_features = FEATURE_FLAGS.iter().filter(|(feature, _)| plan.has(*feature));
        flags.extend(of_features.flat_map(|(_, flags)| *flags).map(ToString::to_string));
        let node_bug = self.seeded_bug.iter().filter(|name| *name != UNBOUNDED_RETRIES);
        flags.extend(node_bug.map(|name| format!("--seeded-bug={name}")));
        let databases = if plan.has(Feature::Archive) { plan.regions() } else { 0 };
        ClusterSpec {
            seed,
            initial_nodes: plan.initial_nodes,
            partitions: PARTITIONS,
            regions: plan.regions(),
            seeds_wait: false,
            sync_takes: plan.sync_takes,
            request_takes: plan.request_takes,
            flags,
            provider: plan.has(Feature::Payments).then(|| Arc::new(SimulatedProvider::new(seed))),
            centre: plan.has(Feature::Emergencies).then(|| Arc::new(SimulatedCentre::new(seed))),
            // A lost region takes the events with it that it has not sent yet.
            sink: (plan.has(Feature::Payments) && !plan.has(Feature::TwoRegions))
                .then(|| Arc::new(SimulatedSink::new(seed))),
            archives: SimulatedArchive::for_regions(databases, plan.sets_clocks()),
            actor_panics: plan.actor_panic_period().map(|it| Arc::new(ActorPanics::new(seed, it))),
            unknown_outcomes: plan
                .unknown_outcome_period()
                .map(|period| Arc::new(UnknownOutcomes::new(seed, period))),
        }
    }
}

/// The results of a run.
#[derive(Debug)]
pub struct Run {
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
    pub violations: Vec<Violation>,
    /// Why too little happened for the run to prove anything. Empty if it is valid.
    pub invalid: Vec<String>,
    /// The result of each fault.
    pub faults: Vec<FaultRecord>,
    /// Injected panics by actor kind.
    pub actor_panics: BTreeMap<String, PanicCounts>,
    /// Hidden outcomes by the name of the command.
    pub unknown_outcomes: BTreeMap<String, u64>,
    /// The unfinished work whose progress was checked, by kind.
    pub watched: BTreeMap<String, Watched>,
    pub archive: ArchiveCounts,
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
    /// For a rush hour: which riders were served after the last fault.
    pub recovery: Option<Recovery>,
    /// The commands that partitions committed, by name.
    pub commands: BTreeMap<String, CommandCounts>,
    /// How often each feature of the run took effect.
    pub effects: BTreeMap<Feature, u64>,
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

    pub fn took_effect(&self, feature: Feature) -> bool {
        self.effects.get(&feature).is_some_and(|effects| *effects > 0)
    }

    /// Whether a fault of this kind happened, and was not skipped.
    pub fn had_fault(&self, kind: Kind) -> bool {
        self.faults.iter().any(|fault| fault.kind == kind && fault.at_ms.is_some())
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
    let warm = || {
        Job::quiet(
            0,
            Schedule { features: [Feature::Emergencies].into(), ..Schedule::quiet(0, None) },
        )
    };
    WARM.get_or_init(|| drop(on_a_fresh_thread(&warm())));
    let began = SystemClock::new();
    let mut run = on_a_fresh_thread(job);
    if let Some(recovery) = &mut run.outcome.recovery {
        if recovery.needs_control() {
            let plan =
                Schedule { faults: Vec::new(), riders: recovery.arrivals, ..job.plan.clone() };
            let control = on_a_fresh_thread(&Job { plan, ..job.clone() }).outcome;
            recovery.control = control.recovery.map(|it| it.served);
            run.outcome.violations.extend(control.violations);
        }
        run.outcome.violations.extend(recovery.check());
    }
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
    let repairs = run.trace.repairs().into_iter();
    run.outcome.violations.extend(repairs.map(|line| Violation::new(progress::WAKES, line)));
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
    let mut sim = network(job.seed, plan.end() + OVERRUN_TIMEOUT);
    let cluster = Cluster::start(&mut sim, job.cluster_spec());
    let city =
        City::new(job.seed, Rc::clone(&plan), job.workload, job.retry_mode(), Rc::clone(&cluster));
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
    let InjectionReport { faults, periods, violations: unequal, watched, .. } = random;
    let InjectionReport { compared, restarts, forgotten, .. } = random;
    let mut restored = 0;
    // In a rush hour, records are not read back.
    let mut checked = match job.workload {
        Workload::Rush => Vec::new(),
        Workload::Quiet | Workload::Chaotic if city.lines.traffic().have_moved => {
            let left_behind = city.regions.trips_left_behind.borrow();
            let (found, trips) = regions::check(&seen, &at_end, &left_behind);
            restored = trips;
            found
        }
        Workload::Quiet | Workload::Chaotic => check(&seen, &at_end),
    };
    // Records have the wall clock times of leaders. After a wrong clock, these do not
    // show what happened at the same time. The observations of clients still do.
    if faults.iter().any(|fault| fault.kind.sets_clock() && fault.at_ms.is_some()) {
        checked.retain(|one| {
            !matches!(
                one,
                checker::Violation::TwoTrips { evidence: checker::Evidence::Records, .. }
                    | checker::Violation::Overfilled { evidence: checker::Evidence::Records, .. }
            )
        });
    }
    let limits = job.plan.policy().limits();
    let (liveness, not_offered) = match job.workload {
        Workload::Quiet | Workload::Rush => (Coverage::default(), Vec::new()),
        Workload::Chaotic => {
            let panics = job.plan.actor_panic_period();
            let panics = panics.map(|it| it.start.as_secs() * 1_000..it.end.as_secs() * 1_000);
            // A join has no duration, and so no period.
            let beginnings = faults.iter().filter_map(|fault| fault.at_ms).map(|ms| ms..ms);
            let disturbed =
                periods.iter().map(|it| it.period.clone()).chain(beginnings).chain(panics);
            liveness::check(&seen, &at_end, &limits, disturbed.map(liveness::with_recovery))
        }
    };
    let (availability, not_served) = match job.workload {
        Workload::Chaotic if !job.plan.has(Feature::TwoRegions) => {
            availability::check(&seen, &at_end, &limits, &periods)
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
        watched: watched.values().map(|it| it.count).sum(),
        checks: city.office.checks.get(),
        waiting_bills: city.waiting_bills.get(),
        restored,
    };
    let recovery = (job.workload == Workload::Rush)
        .then(|| Recovery::of(&city.arrivals.borrow(), job.plan.heal));
    let invalid = match job.workload {
        Workload::Quiet | Workload::Rush => Vec::new(),
        Workload::Chaotic => covered::check(&faults, done),
    };
    let mut outcome = Outcome {
        seed: job.seed,
        initial_nodes: job.plan.initial_nodes,
        violations,
        invalid,
        faults,
        actor_panics: city.cluster.actor_panics().map(ActorPanics::counts).unwrap_or_default(),
        unknown_outcomes: city.cluster.unknown_outcomes().map(|it| it.counts()).unwrap_or_default(),
        watched,
        archive: city.cluster.archives().first().map(|it| it.counts()).unwrap_or_default(),
        takeovers: city.takeovers.borrow().done(),
        done,
        availability,
        compared,
        restarts,
        forgotten,
        recovery,
        commands: city.cluster.commands.counts(),
        effects: BTreeMap::new(),
        rested_ms: rested.and_then(|rested| u64::try_from(rested.as_millis()).ok()),
        took_ms,
        wall_ms: 0,
        trace: trace.sum(),
    };
    outcome.effects =
        job.plan.features.iter().map(|it| (*it, count_effects(*it, city, &outcome))).collect();
    outcome
}

/// Counts the evidence that a feature took effect. That it was drawn is no evidence.
fn count_effects(feature: Feature, city: &City, outcome: &Outcome) -> u64 {
    let accepted = |command: &str| outcome.commands.get(command).map_or(0, |it| it.accepted);
    match feature {
        Feature::Payments => accepted("RecordCharge"),
        Feature::SharedRides => city.counters.joined_rides.get(),
        Feature::Office => city.office.edits.get() as u64,
        Feature::Emergencies => city.cluster.centre().map_or(0, |it| it.alarms().len() as u64),
        Feature::LiveMap => city.pictures.get() as u64,
        Feature::Hails => city.hailed_rides.get(),
        Feature::UnstartedRides => city.unstarted_rides.get(),
        Feature::ActorPanics => outcome
            .actor_panics
            .values()
            .map(|it| (it.before_message + it.after_commit) as u64)
            .sum(),
        Feature::UnknownOutcomes => outcome.unknown_outcomes.values().sum(),
        Feature::CalmStretch => outcome.done.liveness.checked as u64,
        Feature::SilentPhones => city.counters.silences.get(),
        Feature::DeskBookings => accepted("OpenBooking"),
        Feature::SplitCells => {
            city.cluster.cluster_infos().values().map(|it| it.splits.version).max().unwrap_or(0)
        }
        Feature::SmallGains => city.counters.next_rides.get() + accepted("Reassign"),
        Feature::Archive => outcome.archive.reads,
        // These shape every ride.
        Feature::SpareCars | Feature::OneRingKey | Feature::SlowCars | Feature::Unscaled => {
            outcome.done.carried as u64
        }
        Feature::LongFault => {
            outcome.commands.get("Assign").map_or(0, |it| it.accepted_during_fault)
        }
        Feature::TwoRegions => outcome.done.restored as u64,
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
    #[expect(
        clippy::assertions_on_constants,
        reason = "other builds must still compile this crate"
    )]
    {
        assert!(
            cfg!(tokio_unstable),
            "no seed replays without --cfg tokio_unstable: use `cargo sim` or `cargo t-sim`, and \
             unset RUSTFLAGS, which would replace their flag"
        );
    }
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
    ClusterSpec { flags, ..Job::quiet(seed, Schedule::quiet(seed, None)).cluster_spec() }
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
