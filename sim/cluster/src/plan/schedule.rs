//! The plan of a run, as a pure function of its seed.

use crate::plan::fault::{CutShape, DiskState, Fault, Kind, NodeSelector, Outage, WriteLoss};
use crate::plan::feature::{EXCLUSIONS, Feature};
use crate::plan::options::Options;
use crate::random::SeededRng;
use domain::policy::Policy;
use sim_harness::checker::liveness::availability::BOOKING_TTL_MS;
use sim_harness::city::travel::Routes;
use sim_harness::policy::ScaledPolicy;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

/// The kinds of runs. All but the first have their own clients, faults and invariants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scenario {
    /// Honest riders and drivers, under the faults of the job's plan.
    City,
    /// Clusters that start from a seed list: `run::bootstrap`.
    Bootstrap,
    /// Cheats and strangers: `run::adversaries`.
    Adversaries,
}

/// Partitions of a simulated cluster: few enough for speed, enough for each node to lead some.
pub const PARTITIONS: u16 = 8;

/// Number of nodes in a rush hour.
pub const RUSH_NODES: usize = 3;

/// How long a request keeps a node busy.
pub const RUSH_REQUEST_TAKES: Duration = Duration::from_millis(100);

/// The least number of riders in a rush hour. The last of them arrives 25 s after the faults.
const RUSH_RIDERS: usize = 90;

/// Number of drivers. A ride takes 3 s, so six of them are busy.
pub const RUSH_DRIVERS: usize = 12;

/// City seconds in a simulated second, as in chaos.
const SPEED: f64 = 40.0;
/// The gain for which a booking changes its driver with [`Feature::SmallGains`], in city
/// milliseconds. The town is so small that no car is much nearer than another.
const SMALL_GAIN_MS: u64 = 1_000;

/// When the first fault begins, in milliseconds. Before, the cluster is bootstrapped, and users
/// register.
const FIRST_FAULT_AT_MS: Range<u64> = 2_500..5_000;
/// When all faults end.
const HEAL: Duration = Duration::from_secs(45);
/// How long after that a run may go on. Each check has a shorter limit of its own.
const WIND_DOWN: Duration = Duration::from_secs(120);
/// The same times in a rush hour, which begins without faults.
const RUSH_FIRST_MS: Range<u64> = 7_000..9_000;
const RUSH_HEAL: Duration = Duration::from_secs(22);
/// When the first of two regions is lost, in milliseconds. Then there are trips under way, and the
/// second region serves for at least 16 s before all faults end.
const REGION_LOST_MS: Range<u64> = 15_000..25_000;
/// All faults of a run in two regions come this much later. People ride only once both regions have
/// them, and early faults would otherwise leave no time for rides.
const TWO_REGIONS_DELAY: Duration = Duration::from_secs(10);

/// With [`Feature::CalmStretch`], no fault lasts into this period. The cluster gets its first 15 s
/// to recover, and the bookings of the other 15 s must get timely offers.
const CALM_STRETCH: Range<Duration> = Duration::from_secs(12)..Duration::from_secs(42);

/// An unscaled run has the usual faults at twice their times, but none begins in this period.
/// Timers of minutes start again at each new leader, and would otherwise never fire.
const UNSCALED_CALM: Range<Duration> = Duration::from_secs(50)..Duration::from_secs(210);
/// How many times as long the clients of an unscaled run pause, so that it costs little more CPU.
const UNSCALED_SLOWDOWN: u32 = 5;

/// Pause between two faults, in milliseconds. Most faults overlap with the next. After a long pause
/// a fault is alone, so that the invariants of a quiet cluster can be checked.
const GAP_MS: Range<u64> = 300..3_000;
const LONG_GAP_MS: Range<u64> = 5_000..9_000;
/// Percentage of long pauses.
const LONG_GAP_PCT: u32 = 15;
/// The errors of a wrong clock, in hours.
const CLOCK_ERRORS_H: [i64; 3] = [1, 24, 365 * 24];

/// The duration of the fault of [`Feature::LongFault`].
pub const LONG_FAULT: Duration = Duration::from_secs(40);
/// When it begins, in milliseconds. Rides are under way by then.
const LONG_FAULT_AT_MS: Range<u64> = 5_000..7_000;
/// Its kinds: the gray failures, in which a node is neither healthy nor dead.
const LONG_KINDS: [Kind; 9] = [
    Kind::SlowLink,
    Kind::JitteryLink,
    Kind::MtuBlackHole,
    Kind::Mute,
    Kind::Deaf,
    Kind::Bridge,
    Kind::Isolate,
    Kind::Flap,
    Kind::HungDisk,
];
/// The delay of a distant node's messages in each direction, in milliseconds.
pub const GRAY_DELAY_MS: u64 = 120;

/// A fault with its times, since the beginning of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScheduledFault {
    /// When it should begin.
    pub at: Duration,
    /// How long it lasts.
    pub lasts: Duration,
    pub fault: Fault,
}

/// The plan of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    /// Number of nodes that bootstrap the cluster of each region.
    pub initial_nodes: usize,
    /// Duration of a disk sync, on every machine.
    pub sync_takes: Duration,
    /// How long one client request keeps a node busy. Zero in ordinary runs, which test the order
    /// of events and not load.
    pub request_takes: Duration,
    /// Number of riders, who book repeatedly. In a rush hour, each books once, and more may follow.
    pub riders: usize,
    pub drivers: usize,
    pub features: BTreeSet<Feature>,
    /// All faults, in order of time.
    pub faults: Vec<ScheduledFault>,
    /// When all faults end.
    pub heal: Duration,
}

impl Schedule {
    /// Draws the plan of an ordinary run.
    pub fn random(seed: u64, options: &Options) -> Self {
        let features = draw_features(seed, options);
        let has = |feature| features.contains(&feature);
        let mut rng = SeededRng::of(seed, "sizes");
        let nodes = rng.choose(&[3, 3, 5, 5, 7]);
        let nodes = if has(Feature::Unscaled) || has(Feature::TwoRegions) { 3 } else { nodes };
        // From a fast disk to a slow one.
        let sync_takes = rng.ms(2..40);
        let (riders, drivers) =
            if has(Feature::SpareCars) { (5, 6) } else { (rng.one_of(6..10), rng.one_of(3..6)) };

        let mut heal = HEAL;
        let mut faults = if has(Feature::LongFault) {
            let fault = draw_long_fault(seed, options);
            heal = fault.at + fault.lasts + Duration::from_secs(1);
            vec![fault]
        } else {
            draw_faults(seed, &draw_kinds(seed, options), FIRST_FAULT_AT_MS, heal)
        };
        if has(Feature::CalmStretch) {
            faults.retain(|due| !CALM_STRETCH.contains(&due.at));
            for due in faults.iter_mut().filter(|due| due.at < CALM_STRETCH.start) {
                due.lasts = due.lasts.min(CALM_STRETCH.start - due.at);
            }
        }
        if has(Feature::TwoRegions) {
            let mut rng = SeededRng::of(seed, "region loss");
            let (fault, lasts) = of_kind(Kind::RegionLoss, &mut rng);
            faults.push(ScheduledFault { at: rng.ms(REGION_LOST_MS), lasts, fault });
            faults.sort_by_key(|due| due.at);
            faults.iter_mut().for_each(|due| due.at += TWO_REGIONS_DELAY);
            heal += TWO_REGIONS_DELAY;
        }
        if has(Feature::Unscaled) {
            faults.iter_mut().for_each(|due| due.at = unscaled(due.at));
            heal = unscaled(HEAL);
        }
        for exclusion in EXCLUSIONS.iter().filter(|it| has(it.feature)) {
            faults.retain(|due| !exclusion.faults.contains(&due.fault.kind()));
        }
        Self {
            initial_nodes: options.nodes.map_or(nodes, usize::from),
            sync_takes,
            request_takes: Duration::ZERO,
            riders,
            drivers,
            features,
            faults,
            heal,
        }
    }

    /// Draws the plan of a rush hour: a short burst of faults, after which riders and drivers go on
    /// as before.
    pub fn rush(seed: u64, options: &Options) -> Self {
        Self {
            initial_nodes: RUSH_NODES,
            sync_takes: SeededRng::of(seed, "disks").ms(2..20),
            request_takes: RUSH_REQUEST_TAKES,
            riders: RUSH_RIDERS,
            drivers: RUSH_DRIVERS,
            features: BTreeSet::new(),
            faults: draw_faults(seed, &draw_kinds(seed, options), RUSH_FIRST_MS, RUSH_HEAL),
            heal: RUSH_HEAL,
        }
    }

    /// The plan of a short run with one fault or none, and with enough drivers for all riders.
    pub fn quiet(seed: u64, fault: Option<(Fault, Duration)>) -> Self {
        let mut rng = SeededRng::of(seed, "disks");
        let sync_takes = rng.ms(2..120);
        let at = rng.ms(5_000..12_000);
        Self {
            initial_nodes: 3,
            sync_takes,
            request_takes: Duration::ZERO,
            riders: 3,
            drivers: 4,
            features: BTreeSet::new(),
            faults: Vec::from_iter(fault.map(|(fault, lasts)| ScheduledFault { at, lasts, fault })),
            heal: Duration::from_secs(40),
        }
    }

    pub fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    pub fn regions(&self) -> usize {
        1 + usize::from(self.has(Feature::TwoRegions))
    }

    /// When the run must be over.
    pub fn end(&self) -> Duration {
        self.heal + WIND_DOWN
    }

    /// Returns the factor by which clients and probes lengthen their pauses.
    pub fn slowdown(&self) -> u32 {
        if self.has(Feature::Unscaled) { UNSCALED_SLOWDOWN } else { 1 }
    }

    /// Returns the dispatch policy: the default one, at the speed of this run.
    pub fn policy(&self) -> ScaledPolicy {
        let Policy { speed_cms, detour_pct, .. } = Policy::default();
        let routes = Routes::straight(f64::from(speed_cms) / 100.0, f64::from(detour_pct) / 100.0);
        let speed = if self.has(Feature::Unscaled) { 1.0 } else { SPEED };
        let mut scaled = ScaledPolicy::new(speed, &routes);
        scaled.policy.booking_ttl_ms = scaled.policy.booking_ttl_ms.max(BOOKING_TTL_MS);
        if self.has(Feature::SmallGains) { scaled.with_small_gains(SMALL_GAIN_MS) } else { scaled }
    }

    /// Whether some fault sets a wall clock.
    pub fn sets_clocks(&self) -> bool {
        self.faults.iter().any(|due| due.fault.kind().sets_clock())
    }

    /// When actors may panic. Like the other faults, the last panic comes a second before `heal`,
    /// or before the calm stretch of the run.
    pub fn actor_panic_period(&self) -> Option<Range<Duration>> {
        let calm = if self.has(Feature::CalmStretch) { CALM_STRETCH } else { UNSCALED_CALM };
        self.has(Feature::ActorPanics).then(|| {
            Duration::from_millis(FIRST_FAULT_AT_MS.end)
                ..self.heal.min(calm.start) - Duration::from_secs(1)
        })
    }

    /// When outcomes are hidden. That excuses no delay, so it also goes on in a calm stretch.
    pub fn unknown_outcome_period(&self) -> Option<Range<Duration>> {
        self.has(Feature::UnknownOutcomes).then_some(Duration::ZERO..self.heal)
    }
}

/// Maps the time of a fault in an ordinary run to its time in an unscaled run.
fn unscaled(at: Duration) -> Duration {
    let at = at * 2;
    at.checked_sub(UNSCALED_CALM.start).map_or(at, |later| UNSCALED_CALM.end + later)
}

fn draw_features(seed: u64, options: &Options) -> BTreeSet<Feature> {
    let excludes_wanted = |feature| {
        let mut own = EXCLUSIONS.iter().filter(|it| it.feature == feature);
        own.any(|it| it.features.iter().any(|other| options.with.contains(other)))
    };
    let drawn =
        Feature::all().filter(|it| !options.plain && it.is_drawn(seed) && !excludes_wanted(*it));
    let mut features: BTreeSet<Feature> = drawn.chain(options.with.iter().copied()).collect();
    features.retain(|feature| !options.without.contains(feature));
    for exclusion in EXCLUSIONS {
        if features.contains(&exclusion.feature) {
            features.retain(|feature| !exclusion.features.contains(feature));
        }
    }
    features
}

/// Enables each kind of fault in every other run. With all kinds at once, frequent crashes would
/// keep slow faults from developing.
fn draw_kinds(seed: u64, options: &Options) -> Vec<Kind> {
    if !options.only.is_empty() {
        return options.only.clone();
    }
    let is_drawn = |kind: &Kind| SeededRng::of(seed, &kind.to_string()).percent(50);
    let kinds: Vec<Kind> = Kind::drawn().filter(is_drawn).collect();
    if kinds.is_empty() { vec![Kind::Crash] } else { kinds }
}

/// Chooses faults by their weights. The first begins within the given range, and the last at least
/// a second before all faults end.
fn draw_faults(
    seed: u64,
    kinds: &[Kind],
    first_ms: Range<u64>,
    heal: Duration,
) -> Vec<ScheduledFault> {
    let mut rng = SeededRng::of(seed, "faults");
    let weighted: Vec<Kind> =
        kinds.iter().flat_map(|kind| std::iter::repeat_n(*kind, kind.weight())).collect();
    let mut faults = Vec::new();
    let mut at = rng.ms(first_ms);
    while at + Duration::from_secs(1) < heal {
        let (fault, lasts) = of_kind(rng.choose(&weighted), &mut rng);
        faults.push(ScheduledFault { at, lasts, fault });
        let gap = if rng.percent(LONG_GAP_PCT) { LONG_GAP_MS } else { GAP_MS };
        at += rng.ms(gap);
    }
    faults
}

fn draw_long_fault(seed: u64, options: &Options) -> ScheduledFault {
    let mut rng = SeededRng::of(seed, "faults");
    let kind = rng.choose(if options.only.is_empty() { &LONG_KINDS } else { &options.only });
    let (fault, _) = of_kind(kind, &mut rng);
    ScheduledFault { at: rng.ms(LONG_FAULT_AT_MS), lasts: LONG_FAULT, fault }
}

/// Chooses a fault of this kind, and its duration.
fn of_kind(kind: Kind, rng: &mut SeededRng) -> (Fault, Duration) {
    let whom = if rng.percent(60) {
        NodeSelector::Leader(u16::try_from(rng.one_of(1..usize::from(PARTITIONS) + 1)).unwrap_or(1))
    } else {
        NodeSelector::AnyNode(rng.one_of(0..64))
    };
    let moments = [
        (Kind::CrashInSync, DiskState::MidSync),
        (Kind::CrashUnsynced, DiskState::SyncNotRequested),
    ];
    let disk_state =
        moments.into_iter().find(|(of, _)| *of == kind).map_or(DiskState::Any, |it| it.1);
    let loss = WriteLoss { kept: rng.one_of(0..3), disk_state };
    let clock_error_ms = rng.choose(&CLOCK_ERRORS_H) * rng.choose(&[-1, 1]) * 3_600_000;
    let mut number = |range| u64::try_from(rng.ms(range).as_millis()).unwrap_or(0);
    let (fault, lasts) = match kind {
        Kind::Crash | Kind::CrashInSync | Kind::CrashUnsynced => {
            (Fault::Crash(whom, loss), 0..10_000)
        }
        Kind::PowerLoss => (Fault::PowerLoss(loss), 100..3_000),
        Kind::MajorityLoss => (Fault::MajorityLoss(loss), 500..5_000),
        Kind::Pause => (Fault::Pause(whom), 100..8_000),
        Kind::Isolate => (Fault::Cut(CutShape::Isolate(whom)), 500..8_000),
        Kind::Halves => (Fault::Cut(CutShape::Halves(whom)), 500..9_000),
        Kind::Mute => (Fault::Cut(CutShape::Mute(whom)), 500..7_000),
        Kind::Deaf => (Fault::Cut(CutShape::Deaf(whom)), 500..7_000),
        Kind::Bridge => (Fault::Cut(CutShape::Bridge(whom)), 500..7_000),
        Kind::Ring => (Fault::Cut(CutShape::Ring), 500..7_000),
        Kind::Flap => (Fault::Cut(CutShape::Flap(whom)), 1_000..5_000),
        Kind::SlowLink => (Fault::SlowLink(whom, number(20..300)), 1_000..6_000),
        Kind::JitteryLink => {
            (Fault::JitteryLink(whom, GRAY_DELAY_MS - 10, GRAY_DELAY_MS + 40), 1_000..6_000)
        }
        Kind::MtuBlackHole => (Fault::MtuBlackHole(whom), 2_000..15_000),
        Kind::LossyLink => (Fault::LossyLink(whom, number(20..400)), 1_000..6_000),
        Kind::SlowDisk => (Fault::SlowDisk(whom, number(50..1_500)), 1_000..6_000),
        // A node notices a hung disk after 5 to 7 s.
        Kind::HungDisk => (Fault::HungDisk(whom), 6_000..25_000),
        Kind::FailingDisk => (Fault::FailingDisk(whom), 1_000..6_000),
        Kind::ClockJump => (Fault::ClockJump(whom, clock_error_ms), 1_000..20_000),
        Kind::ClockAtStart => (Fault::ClockAtStart(whom, clock_error_ms), 1_000..20_000),
        Kind::Join => (Fault::Join, 0..1),
        Kind::Drain => (Fault::Drain(whom), 4_000..10_000),
        Kind::Wipe => (Fault::Wipe(whom), 200..2_000),
        Kind::Blank => (Fault::Blank(whom), 1_000..5_000),
        // A clone asks for 3 s before it gives up.
        Kind::Clone => (Fault::Clone { of: whom, is_cut_off: rng.percent(50) }, 4_500..5_000),
        // The takeover probes the lost region for 3 s.
        Kind::RegionLoss => {
            let outages = [Outage::Destroyed, Outage::PowerCut, Outage::Unreachable];
            (Fault::RegionLoss(rng.choose(&outages)), 3_000..4_000)
        }
    };
    (fault, rng.ms(lasts))
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { initial_nodes, sync_takes, riders, drivers, features, faults, heal, .. } = self;
        let features: Vec<String> = features.iter().map(ToString::to_string).collect();
        writeln!(
            f,
            "{initial_nodes} nodes, syncs of {sync_takes:?}, {riders} riders, {drivers} drivers, \
             faults end at {heal:?}\n  features: {}",
            features.join(", ")
        )?;
        for ScheduledFault { at, lasts, fault } in faults {
            writeln!(f, "  {:>6} ms, for {:>5}: {fault:?}", at.as_millis(), lasts.as_millis())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(seed: u64, options: &str) -> Schedule {
        Schedule::random(seed, &options.parse().unwrap())
    }

    fn kinds(plan: &Schedule) -> BTreeSet<Kind> {
        plan.faults.iter().map(|due| due.fault.kind()).collect()
    }

    #[test]
    fn a_seed_determines_its_plan_and_every_kind_of_fault_occurs() {
        assert_eq!(plan(7, ""), plan(7, ""));
        assert_ne!(plan(7, ""), plan(8, ""));
        let plans: Vec<Schedule> = (0..100).map(|seed| plan(seed, "")).collect();
        let expected = Kind::drawn().chain([Kind::RegionLoss]).collect();
        assert_eq!(plans.iter().flat_map(kinds).collect::<BTreeSet<_>>(), expected);
        let sizes: BTreeSet<usize> = plans.iter().map(|plan| plan.initial_nodes).collect();
        assert_eq!(sizes, [3, 5, 7].into());
    }

    #[test]
    fn faults_come_in_order_and_before_the_world_is_repaired() {
        let mut counts = Vec::new();
        for plan in (0..50).map(|seed| plan(seed, "")) {
            assert!(plan.faults.is_sorted_by_key(|due| due.at), "{plan}");
            assert!(plan.faults.iter().all(|due| due.at < plan.heal), "{plan}");
            let has_few = plan.has(Feature::LongFault) || plan.has(Feature::CalmStretch);
            counts.extend((!has_few).then_some(plan.faults.len()));
        }
        // 40 s hold five faults even if all gaps are long, and 17 on average.
        assert!(counts.iter().all(|count| *count >= 5), "{counts:?}");
        assert!(counts.iter().sum::<usize>() > 14 * counts.len(), "{counts:?}");
    }

    #[test]
    fn each_pair_of_common_features_is_drawn_in_a_quarter_of_the_runs() {
        let plans: Vec<Schedule> = (0..1_000).map(|seed| plan(seed, "")).collect();
        for a in Feature::common() {
            for b in Feature::common().filter(|b| *b > a) {
                let runs = plans.iter().filter(|plan| plan.has(a) && plan.has(b)).count();
                assert!((190..310).contains(&runs), "{a} and {b}: {runs}");
            }
        }
    }

    #[test]
    fn overriding_a_feature_changes_no_other_choice() {
        let mut with = plan(3, "--with payments");
        assert!(with.features.remove(&Feature::Payments));
        assert_eq!(with, plan(3, "--without payments"));
    }

    #[test]
    fn an_unscaled_run_has_the_default_policy() {
        assert_eq!(plan(1, "--plain --with unscaled").policy().policy, Policy::default());
    }

    #[test]
    fn a_run_in_two_regions_loses_one_and_has_nothing_that_is_excluded() {
        for plan in (1..=64).map(|seed| plan(seed, "--with two-regions")) {
            assert!(plan.faults.is_sorted_by_key(|due| due.at), "{plan}");
            assert!(kinds(&plan).contains(&Kind::RegionLoss), "{plan}");
            assert!(!plan.sets_clocks() && !plan.has(Feature::Hails), "{plan}");
        }
    }

    #[test]
    fn a_plan_has_only_the_selected_kinds() {
        assert_eq!(kinds(&plan(1, "--plain --only wipe,join")), [Kind::Join, Kind::Wipe].into());
    }
}
