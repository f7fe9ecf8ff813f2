//! The plan of a run, as a pure function of its seed.

use crate::plan::fault::{CutShape, DiskState, Fault, Kind, NodeSelector, WriteLoss};
use crate::random::SeededRng;
use std::fmt;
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

/// Number of drivers. A ride takes 3 s, so six of them are busy.
pub const RUSH_DRIVERS: usize = 12;

/// When the first fault begins, in milliseconds. Before, the cluster is bootstrapped, and users
/// register.
const FIRST_FAULT_AT_MS: std::ops::Range<u64> = 2_500..5_000;
/// When all faults end, in milliseconds.
const HEAL_MS: u64 = 45_000;
/// When the run must be over, in milliseconds. The last riders book 15 s after the faults.
const END_MS: u64 = 80_000;
/// The same times in a rush hour, which begins without faults.
const RUSH_FIRST_MS: std::ops::Range<u64> = 7_000..9_000;
const RUSH_HEAL_MS: u64 = 22_000;
const RUSH_END_MS: u64 = 60_000;
/// Pause between two faults, in milliseconds. Most faults overlap with the next. After a long pause
/// a fault is alone, so that the invariants of a quiet cluster can be checked.
const GAP_MS: std::ops::Range<u64> = 300..3_000;
const LONG_GAP_MS: std::ops::Range<u64> = 5_000..9_000;
/// Percentage of long pauses.
const LONG_GAP_PCT: u32 = 15;
/// In one of this many runs, bookings often change to a better driver.
const REASSIGN_ONE_IN: u64 = 4;
/// Seeds modulo 32 of the runs in which drivers often accept their next ride during another. Some
/// of them have clock jumps, and others have none. None of them is a seed that once found a
/// bug.
const NEXT_RIDE_SEEDS: [u64; 8] = [4, 7, 8, 10, 19, 20, 24, 26];
/// Seeds modulo 16 of the runs in which riders pay by card. They are odd, because a clock jump of
/// an hour makes payments overdue. None of them is a seed that once found a bug.
const PAYMENT_SEEDS: [u64; 2] = [5, 9];
/// How much longer such a run may take: a payment is looked up every 10 s.
const PAYMENT_EXTRA_MS: u64 = 30_000;
/// Seeds modulo 32 of the runs with two cities, in which operators change prices and offer
/// bookings to drivers. None of them is in `NEXT_RIDE_SEEDS`, or a seed that once found a bug.
const OFFICE_SEEDS: [u64; 4] = [2, 22, 28, 31];
/// How much longer such a run may take: operators compare the prices of all nodes.
const OFFICE_EXTRA_MS: u64 = 10_000;
/// Seeds modulo 64 of the runs in which riders call for help. None of them is in another list, or
/// a seed that once found a bug.
const EMERGENCY_SEEDS: [u64; 8] = [15, 18, 32, 35, 38, 43, 46, 59];
/// How much longer such a run may take: support closes all emergencies, and nodes merge them.
const EMERGENCY_EXTRA_MS: u64 = 20_000;
/// Seeds modulo 64 of the runs in which an operator opens the live map. Only the first is in
/// another list, and none is a seed that once found a bug.
const LIVE_MAP_SEEDS: [u64; 4] = [2, 48, 55, 62];
/// When the first of two regions is lost, in milliseconds. Then there are trips under way, and the
/// second region serves for at least 16 s before all faults end.
const REGION_LOST_MS: std::ops::Range<u64> = 15_000..25_000;
/// A disk whose syncs would take this many milliseconds hangs instead. That is half of the slow disks.
const HUNG_FROM_MS: u64 = 775;
/// How long a disk hangs, in milliseconds. Its node notices that after 5 to 7 s.
const HUNG_DISK_MS: std::ops::Range<u64> = 6_000..25_000;
/// The error of a wall clock after a jump, in milliseconds, ahead or back.
const JUMP_MS: i64 = 3_600_000;

/// Whether a regression test or a seeded bug depends on the exact faults of this seed. Such a run
/// has no actor panics or hails, because they would change its course.
fn is_pinned(seed: u64) -> bool {
    const ABOVE_40: &[u64] =
        &[44, 48, 50, 239, 285, 513, 1051, 1132, 1182, 1235, 1283, 1536, 9078, 87_177_597];
    seed <= 40 || ABOVE_40.contains(&seed)
}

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
    /// Number of regions. If there are two, the first one is lost.
    pub regions: usize,
    /// Duration of a disk sync, on every machine.
    pub sync_takes: Duration,
    /// How long one client request keeps a node busy. Zero in ordinary runs, which test the order
    /// of events and not load.
    pub request_takes: Duration,
    /// Number of riders, who book repeatedly.
    pub riders: usize,
    /// Number of drivers, fewer than the riders need.
    pub drivers: usize,
    /// Whether bookings often change to a better driver before the pickup.
    pub changes: bool,
    /// Whether drivers often accept their next ride during another.
    pub nexts: bool,
    /// Whether most riders share a car.
    pub shares: bool,
    /// Whether riders pay by card.
    pub pays: bool,
    /// Whether there are two cities, and operators who change prices and offer bookings to drivers.
    pub office: bool,
    /// Whether riders call for help.
    pub calls: bool,
    /// Whether an operator opens the live map now and then.
    pub map: bool,
    /// Whether a booking searches for 20 s instead of 5 s.
    pub is_patient: bool,
    /// Whether actors panic now and then, in addition to `faults`.
    pub actor_panics: bool,
    /// Whether drivers are hailed in the street.
    pub hails: bool,
    /// All faults, in order of time.
    pub faults: Vec<ScheduledFault>,
    /// When all faults end.
    pub heal: Duration,
    /// When the run must be over.
    pub end: Duration,
}

/// The weight of each kind of fault. A kind is chosen with its share of the sum.
pub type FaultWeights = Vec<(Kind, u32)>;

/// The usual weights: all kinds, with more of those that are common in production.
pub fn usual() -> FaultWeights {
    const OFTEN: [Kind; 2] = [Kind::Crash, Kind::CrashInSync];
    const MORE: [Kind; 4] = [Kind::Pause, Kind::Isolate, Kind::Halves, Kind::Wipe];
    const RARELY: [Kind; 2] = [Kind::PowerLoss, Kind::MajorityLoss];
    let weights: [(&[Kind], u32); 3] = [(&OFTEN, 10), (&MORE, 6), (&RARELY, 3)];
    let weight = |kind: &Kind| {
        let found = weights.iter().find(|(kinds, _)| kinds.contains(kind));
        found.map_or(4, |(_, weight)| *weight)
    };
    Kind::RANDOM.iter().map(|kind| (*kind, weight(kind))).collect()
}

/// Weights of these kinds only, besides crashes.
pub fn of_kinds(kinds: &[Kind]) -> FaultWeights {
    let crashes = [(Kind::Crash, 2), (Kind::CrashInSync, 2)];
    crashes.into_iter().chain(kinds.iter().map(|kind| (*kind, 6))).collect()
}

impl Schedule {
    /// The plan of an ordinary simulation run.
    pub fn random(seed: u64, weights: &FaultWeights) -> Self {
        let mut rng = SeededRng::of(seed, "storm");
        let initial_nodes = [3, 3, 5, 5, 7][rng.one_of(0..5)];
        // From a fast disk to a slow one.
        let sync_takes = rng.ms(2..40);
        let riders = 6 + rng.one_of(0..4);
        let drivers = 3 + rng.one_of(0..3);
        let actor_panics = !is_pinned(seed) && *weights == usual();
        // Simulation runs with odd seeds have no clock jumps, so that records can be compared by
        // their times.
        let weights: FaultWeights = weights
            .iter()
            .filter(|(kind, _)| *kind != Kind::ClockJump || seed.is_multiple_of(2))
            .copied()
            .collect();
        let mut faults = choose_faults(&weights, FIRST_FAULT_AT_MS, HEAL_MS, &mut rng);
        for due in faults.iter_mut().filter(|_| !is_pinned(seed)) {
            if let Fault::SlowDisk(whom, HUNG_FROM_MS..) = due.fault {
                (due.fault, due.lasts) = (Fault::HungDisk(whom), rng.ms(HUNG_DISK_MS));
            }
        }
        let heal = Duration::from_millis(HEAL_MS);
        let end = Duration::from_millis(END_MS);
        // The seed is odd then, so there are no clock jumps.
        let changes = seed % REASSIGN_ONE_IN == 1;
        let nexts = NEXT_RIDE_SEEDS.contains(&(seed % 32));
        let request_takes = Duration::ZERO;
        let random = Self {
            initial_nodes,
            regions: 1,
            sync_takes,
            request_takes,
            riders,
            drivers,
            changes,
            nexts,
            shares: seed % 4 == 3,
            pays: false,
            office: false,
            calls: false,
            map: false,
            is_patient: false,
            actor_panics,
            hails: !is_pinned(seed),
            faults,
            heal,
            end,
        };
        let random =
            if OFFICE_SEEDS.contains(&(seed % 32)) { random.with_cities() } else { random };
        let random =
            if LIVE_MAP_SEEDS.contains(&(seed % 64)) { random.with_live_map() } else { random };
        let random =
            if EMERGENCY_SEEDS.contains(&(seed % 64)) { random.with_emergencies() } else { random };
        if PAYMENT_SEEDS.contains(&(seed % 16)) { random.with_payments() } else { random }
    }

    /// Whether some fault sets a wall clock.
    pub fn sets_clocks(&self) -> bool {
        self.faults
            .iter()
            .any(|due| matches!(due.fault, Fault::ClockJump(..) | Fault::ClockAtStart(..)))
    }

    /// When actors may panic. Like the other faults, the last panic comes a second before `heal`.
    pub fn actor_panic_period(&self) -> Option<std::ops::Range<Duration>> {
        self.actor_panics.then(|| {
            Duration::from_millis(FIRST_FAULT_AT_MS.end)..self.heal - Duration::from_secs(1)
        })
    }

    /// The same plan with two cities and their operators. These replace the policy, so no rider
    /// pays by card.
    pub fn with_cities(self) -> Self {
        let end = self.end.max(Duration::from_millis(END_MS + OFFICE_EXTRA_MS));
        Self { office: true, pays: false, end, ..self }
    }

    /// The same plan with riders who call for help.
    pub fn with_emergencies(self) -> Self {
        Self {
            calls: true,
            end: self.end.max(Duration::from_millis(END_MS + EMERGENCY_EXTRA_MS)),
            ..self
        }
    }

    /// The same plan with an operator who opens the live map.
    pub fn with_live_map(self) -> Self {
        Self { map: true, ..self }
    }

    /// The same plan with riders who pay by card, and without operators, who replace the policy.
    pub fn with_payments(self) -> Self {
        Self {
            pays: true,
            office: false,
            end: Duration::from_millis(END_MS + PAYMENT_EXTRA_MS),
            ..self
        }
    }

    /// The same plan in two regions of three machines, of which the first is lost. Nothing else is
    /// special. Clocks are right, because the times of ids decide which trip of a rider goes on.
    pub fn in_two_regions(self, seed: u64) -> Self {
        let mut rng = SeededRng::of(seed, "region loss");
        let at = rng.ms(REGION_LOST_MS);
        let (fault, lasts) = of_kind(Kind::RegionLoss, &mut rng);
        let mut faults = self.faults;
        faults.retain(|due| due.fault.kind() != Kind::ClockJump);
        let place = faults.partition_point(|due| due.at <= at);
        faults.insert(place, ScheduledFault { at, lasts, fault });
        Self {
            initial_nodes: 3,
            regions: 2,
            changes: false,
            nexts: false,
            shares: false,
            pays: false,
            office: false,
            calls: false,
            map: false,
            is_patient: false,
            actor_panics: false,
            hails: false,
            faults,
            end: Duration::from_millis(END_MS),
            ..self
        }
    }

    /// The plan of a rush hour: a short burst of faults, after which riders and drivers go on as
    /// before.
    pub fn rush(seed: u64, weights: &FaultWeights) -> Self {
        let mut rng = SeededRng::of(seed, "rush");
        let sync_takes = rng.ms(2..20);
        let faults = choose_faults(weights, RUSH_FIRST_MS, RUSH_HEAL_MS, &mut rng);
        Self {
            initial_nodes: RUSH_NODES,
            regions: 1,
            sync_takes,
            request_takes: RUSH_REQUEST_TAKES,
            riders: 0, // they come as time passes
            drivers: RUSH_DRIVERS,
            changes: false,
            nexts: false,
            shares: false,
            pays: false,
            office: false,
            calls: false,
            map: false,
            is_patient: false,
            actor_panics: false,
            hails: false,
            faults,
            heal: Duration::from_millis(RUSH_HEAL_MS),
            end: Duration::from_millis(RUSH_END_MS),
        }
    }

    /// The plan of a short run with one fault or none, and with enough drivers for all riders.
    pub fn quiet(seed: u64, fault: Option<(Fault, Duration)>) -> Self {
        let mut rng = SeededRng::of(seed, "disks");
        let sync_takes = rng.ms(2..120);
        let at = rng.ms(5_000..12_000);
        let faults =
            fault.into_iter().map(|(fault, lasts)| ScheduledFault { at, lasts, fault }).collect();
        let heal = Duration::from_secs(40);
        let end = Duration::from_secs(90);
        Self {
            initial_nodes: 3,
            regions: 1,
            sync_takes,
            request_takes: Duration::ZERO,
            riders: 3,
            drivers: 4,
            changes: false,
            nexts: false,
            shares: false,
            pays: false,
            office: false,
            calls: false,
            map: false,
            is_patient: false,
            actor_panics: false,
            hails: false,
            faults,
            heal,
            end,
        }
    }
}

/// Chooses faults by their weights. The first begins within the given range, and the last at least
/// a second before all faults end.
fn choose_faults(
    weights: &FaultWeights,
    first_ms: std::ops::Range<u64>,
    heal_ms: u64,
    rng: &mut SeededRng,
) -> Vec<ScheduledFault> {
    let mut faults = Vec::new();
    let mut at = rng.ms(first_ms);
    while at < Duration::from_millis(heal_ms - 1_000) {
        let (fault, lasts) = of_kind(choose_kind(weights, rng), rng);
        faults.push(ScheduledFault { at, lasts, fault });
        let gap = if rng.percent(LONG_GAP_PCT) { LONG_GAP_MS } else { GAP_MS };
        at += rng.ms(gap);
    }
    faults
}

fn choose_kind(weights: &FaultWeights, rng: &mut SeededRng) -> Kind {
    let sum: u32 = weights.iter().map(|(_, weight)| weight).sum();
    let mut left = rng.one_of(0..sum.max(1) as usize);
    for (kind, weight) in weights {
        match left.checked_sub(*weight as usize) {
            Some(rest) => left = rest,
            None => return *kind,
        }
    }
    Kind::Crash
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
        Kind::LossyLink => (Fault::LossyLink(whom, number(20..400)), 1_000..6_000),
        Kind::SlowDisk => (Fault::SlowDisk(whom, number(50..1_500)), 1_000..6_000),
        Kind::HungDisk => (Fault::HungDisk(whom), HUNG_DISK_MS),
        Kind::FailingDisk => (Fault::FailingDisk(whom), 1_000..6_000),
        Kind::ClockJump => {
            let ahead = number(0..2) == 0;
            (Fault::ClockJump(whom, if ahead { JUMP_MS } else { -JUMP_MS }), 1_000..20_000)
        }
        Kind::ClockAtStart => (Fault::ClockAtStart(whom, JUMP_MS), 1_000..20_000),
        Kind::Join => (Fault::Join, 0..1),
        Kind::Drain => (Fault::Drain(whom), 4_000..10_000),
        Kind::Wipe => (Fault::Wipe(whom), 200..2_000),
        Kind::Blank => (Fault::Blank(whom), 1_000..5_000),
        Kind::RegionLoss => (Fault::RegionLoss, 1_000..4_000),
    };
    (fault, rng.ms(lasts))
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { initial_nodes, sync_takes, riders, drivers, office, faults, heal, end, .. } =
            self;
        let cities = if *office { "two cities" } else { "one city" };
        let may = match (self.changes, self.nexts) {
            (true, _) => "bookings often change drivers",
            (false, true) => "drivers often accept a next ride",
            (false, false) => "the usual dispatch",
        };
        let shares = if self.shares { ", riders share cars" } else { "" };
        let pays = if self.pays { ", riders pay by card" } else { "" };
        let calls = if self.calls { ", riders call for help" } else { "" };
        let map = if self.map { ", an operator opens the live map" } else { "" };
        let regions = if self.regions > 1 { " in each of two regions" } else { "" };
        writeln!(
            f,
            "{initial_nodes} nodes{regions}, syncs of {sync_takes:?}, {riders} riders, \
             {drivers} drivers ({may}{shares}{pays}{calls}{map}), {cities}, faults end at {heal:?}, over by {end:?}"
        )?;
        if let Some(period) = self.actor_panic_period() {
            writeln!(f, "  actors panic during {period:?}")?;
        }
        for ScheduledFault { at, lasts, fault } in faults {
            writeln!(f, "  {:>6} ms, for {:>5}: {fault:?}", at.as_millis(), lasts.as_millis())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn a_seed_determines_its_plan_and_every_kind_of_fault_occurs() {
        assert_eq!(Schedule::random(7, &usual()), Schedule::random(7, &usual()));
        assert_ne!(Schedule::random(7, &usual()), Schedule::random(8, &usual()));
        let plans: Vec<Schedule> = (0..100).map(|seed| Schedule::random(seed, &usual())).collect();
        let kinds: BTreeSet<Kind> =
            plans.iter().flat_map(|plan| &plan.faults).map(|due| due.fault.kind()).collect();
        assert_eq!(kinds, Kind::RANDOM.into_iter().chain([Kind::HungDisk]).collect());
        let sizes: BTreeSet<usize> = plans.iter().map(|plan| plan.initial_nodes).collect();
        assert_eq!(sizes, [3, 5, 7].into());
    }

    #[test]
    fn faults_come_in_order_and_before_the_world_is_repaired() {
        for seed in 0..50 {
            let plan = Schedule::random(seed, &usual());
            assert!(plan.faults.is_sorted_by_key(|due| due.at), "{plan}");
            assert!(plan.faults.iter().all(|due| due.at < plan.heal), "{plan}");
            assert!(plan.faults.len() > 8, "{plan}");
        }
    }

    #[test]
    fn riders_pay_by_card_where_clocks_do_not_jump() {
        let plans = (1..=64).map(|seed| Schedule::random(seed, &usual()));
        let paid: Vec<Schedule> = plans.filter(|plan| plan.pays).collect();
        assert_eq!(paid.len(), 8);
        let jumps =
            |plan: &Schedule| plan.faults.iter().any(|due| due.fault.kind() == Kind::ClockJump);
        assert!(!paid.iter().any(jumps));
        assert!(paid.iter().all(|plan| plan.end > plan.heal + Duration::from_secs(40)));
    }

    #[test]
    fn riders_call_for_help_in_one_run_of_eight_that_has_nothing_else_special() {
        let plans = (1..=64).map(|seed| Schedule::random(seed, &usual()));
        let called: Vec<Schedule> = plans.filter(|plan| plan.calls).collect();
        assert_eq!(called.len(), 8);
        assert!(!called.iter().any(|plan| plan.pays || plan.office || plan.nexts));
    }

    #[test]
    fn an_operator_opens_the_live_map_in_one_run_of_sixteen() {
        let plans = (1..=64).map(|seed| Schedule::random(seed, &usual()));
        let watched: Vec<Schedule> = plans.filter(|plan| plan.map).collect();
        assert_eq!(watched.len(), 4);
        assert!(!watched.iter().any(|plan| plan.pays || plan.calls || plan.nexts));
    }

    #[test]
    fn the_first_of_two_regions_is_lost_amid_other_faults() {
        for seed in 1..=64 {
            let plan = Schedule::random(seed, &usual()).in_two_regions(seed);
            let kinds: Vec<Kind> = plan.faults.iter().map(|due| due.fault.kind()).collect();
            assert!(plan.faults.is_sorted_by_key(|due| due.at), "{plan}");
            assert!(!kinds.contains(&Kind::ClockJump), "{plan}");
            let lost = kinds.iter().position(|kind| *kind == Kind::RegionLoss);
            assert!(lost.is_some_and(|at| at > 0 && at + 1 < kinds.len()), "{plan}");
        }
    }

    #[test]
    fn a_plan_has_only_the_selected_kinds_and_crashes() {
        let plan = Schedule::random(1, &of_kinds(&[Kind::Wipe]));
        let allowed = [Kind::Crash, Kind::CrashInSync, Kind::Wipe];
        assert!(plan.faults.iter().all(|due| allowed.contains(&due.fault.kind())), "{plan}");
    }
}
