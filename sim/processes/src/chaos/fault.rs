//! The faults of a run, as values: the kinds with their properties, and a fault schedule that draws
//! faults at random from the seed.

use serde::Serialize;
use sim_harness::random::SeededRng;
use std::fmt;
use std::time::Duration;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Kills a node with SIGKILL, and restarts it on the same disk after 0 to 10 s
    Kill,
    /// Pauses a node with SIGSTOP for 0.1 to 30 s
    Pause,
    /// Cuts a node off from all other nodes; clients still reach all nodes
    Isolate,
    /// Cuts the cluster into two parts without contact
    Split,
    /// Loses one direction: of one link, or of all that a node sends or receives
    OneWay,
    /// Cuts the cluster into two parts, and one node that reaches both
    Bridge,
    /// Lets each node reach only its two neighbours; needs --nodes 4 or more
    Ring,
    /// Cuts a node off and reconnects it every 200 ms
    Flap,
    /// Delays, repeats and reorders packets of a link, and may lose some
    Slow,
    /// Lets a node share one core with busy processes; needs taskset
    Starve,
    /// Fills a node's disk; needs --net namespaces
    FullDisk,
    /// Kills a majority of the nodes at once, and restarts them
    KillMajority,
    /// Kills all nodes at once, and restarts them
    KillAll,
    /// Kills a node and deletes its disk; a node with a new number replaces it
    Wipe,
    /// Lets a new node join, drains an old one, and stops it for good
    JoinDrain,
    /// Kills a node, and flips a bit in one of its stores; the node must repair that itself
    FlipBit,
    /// Replaces a node's disk with an older copy; the node must notice it, and join as a new one
    SetBack,
    /// Puts a node 240 ms away from the others for 40 s, with or without jitter
    GrayDelay,
    /// Loses all that a node sends, or all that it receives, for 40 s
    GrayOneWay,
    /// Cuts the link between two nodes for 40 s
    GrayLink,
    /// Sets a node's clock ahead or back by a day or a year; needs libfaketime
    ClockJump,
    /// Kills all nodes, and starts a bare majority of which one has such a clock; needs libfaketime
    ClockAtStart,
}

/// What a kind of fault needs from the system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Needs {
    /// Only processes that can be killed.
    Nothing,
    /// Links that can be cut.
    Links,
    /// Links that can be slowed down.
    SlowLinks,
    /// A disk that can be filled.
    SmallDisk,
    /// Processes that can be bound to a core.
    CpuLimit,
    /// Wall clocks that can be set.
    FakeTime,
}

impl Kind {
    /// All kinds, in the order of lists.
    pub(super) const ALL: [Self; 22] = [
        Self::Kill,
        Self::Pause,
        Self::Isolate,
        Self::Split,
        Self::OneWay,
        Self::Bridge,
        Self::Ring,
        Self::Flap,
        Self::Slow,
        Self::Starve,
        Self::FullDisk,
        Self::KillMajority,
        Self::KillAll,
        Self::Wipe,
        Self::JoinDrain,
        Self::FlipBit,
        Self::SetBack,
        Self::GrayDelay,
        Self::GrayOneWay,
        Self::GrayLink,
        Self::ClockJump,
        Self::ClockAtStart,
    ];

    /// The name in flags and reports.
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Isolate => "isolate",
            Self::Split => "split",
            Self::OneWay => "one-way",
            Self::Bridge => "bridge",
            Self::Ring => "ring",
            Self::Flap => "flap",
            Self::Slow => "slow",
            Self::Starve => "starve",
            Self::FullDisk => "full-disk",
            Self::KillMajority => "kill-majority",
            Self::KillAll => "kill-all",
            Self::Wipe => "wipe",
            Self::JoinDrain => "join-drain",
            Self::FlipBit => "flip-bit",
            Self::SetBack => "set-back",
            Self::GrayDelay => "gray-delay",
            Self::GrayOneWay => "gray-one-way",
            Self::GrayLink => "gray-link",
            Self::ClockJump => "clock-jump",
            Self::ClockAtStart => "clock-at-start",
        }
    }

    /// A short description.
    pub(super) const fn description(self) -> &'static str {
        match self {
            Self::Kill => "SIGKILL; restarted on its disk after 0-10 s",
            Self::Pause => "SIGSTOP for 0.1-30 s",
            Self::Isolate => "cut off from all other nodes; clients still reach all nodes",
            Self::Split => "two parts without contact",
            Self::OneWay => "one direction is lost, of one link or of all links of a node",
            Self::Bridge => "two parts without contact, and one node that reaches both",
            Self::Ring => "each node reaches only its two neighbours",
            Self::Flap => "cut off and reconnected every 200 ms",
            Self::Slow => "a link delays, loses, repeats and reorders packets",
            Self::Starve => "a node shares one core with busy processes",
            Self::FullDisk => "a node's disk is full; it stops until there is room again",
            Self::KillMajority => "a majority of the nodes killed at once, and restarted",
            Self::KillAll => "all nodes killed at once, and restarted",
            Self::Wipe => "killed and its disk deleted; a node with a new number replaces it",
            Self::JoinDrain => "a new node joins, and an old one is drained and stopped for good",
            Self::FlipBit => {
                "killed, and a bit flipped in one of its stores; it repairs that itself"
            }
            Self::SetBack => "its disk replaced with an older copy; it joins as a new node",
            Self::GrayDelay => "240 ms for a round trip to any other node, for 40 s",
            Self::GrayOneWay => "one direction of all links of a node is lost for 40 s",
            Self::GrayLink => "one link is cut for 40 s",
            Self::ClockJump => "a clock is wrong by a day or a year",
            Self::ClockAtStart => "all killed; a bare majority starts, one with a wrong clock",
        }
    }

    /// How often it occurs, relative to the others.
    const fn weight(self) -> usize {
        match self {
            Self::Kill => 12,
            Self::Pause => 6,
            Self::Isolate | Self::Flap | Self::Slow => 3,
            Self::Split | Self::OneWay | Self::Starve | Self::FlipBit => 2,
            Self::Bridge
            | Self::Ring
            | Self::FullDisk
            | Self::KillMajority
            | Self::KillAll
            | Self::Wipe
            | Self::JoinDrain
            | Self::SetBack
            | Self::GrayDelay
            | Self::GrayOneWay
            | Self::GrayLink
            | Self::ClockJump
            | Self::ClockAtStart => 1,
        }
    }

    /// Whether it may overlap with other faults, because it takes no node away.
    pub(super) const fn may_overlap(self) -> bool {
        matches!(self, Self::Slow | Self::Starve)
    }

    /// Whether it may occur without another fault.
    pub(super) const fn may_be_alone(self) -> bool {
        !matches!(self, Self::Starve)
    }

    /// Whether it leaves some partition without a majority, so that no node can serve it.
    pub(super) const fn loses_quorum(self) -> bool {
        matches!(self, Self::KillMajority | Self::KillAll | Self::ClockAtStart)
    }

    /// What it needs from the system.
    pub(super) const fn needs(self) -> Needs {
        match self {
            Self::Isolate
            | Self::Split
            | Self::OneWay
            | Self::Bridge
            | Self::Ring
            | Self::Flap
            | Self::GrayOneWay
            | Self::GrayLink => Needs::Links,
            Self::Slow | Self::GrayDelay => Needs::SlowLinks,
            Self::ClockJump | Self::ClockAtStart => Needs::FakeTime,
            Self::FullDisk => Needs::SmallDisk,
            Self::Starve => Needs::CpuLimit,
            Self::Kill
            | Self::Pause
            | Self::KillMajority
            | Self::KillAll
            | Self::Wipe
            | Self::JoinDrain
            | Self::FlipBit
            | Self::SetBack => Needs::Nothing,
        }
    }

    /// Minimum number of nodes for which it makes sense. A ring of three nodes has all links.
    pub(super) const fn nodes_min(self) -> usize {
        if matches!(self, Self::Ring) { 4 } else { 3 }
    }

    /// Shortest and longest duration, in seconds.
    const fn duration_range_s(self) -> (f64, f64) {
        match self {
            Self::Kill => (0.0, 10.0),
            Self::Pause => (0.1, 30.0),
            Self::Isolate | Self::Split | Self::OneWay | Self::Bridge | Self::Ring => (2.0, 10.0),
            Self::Flap => (3.0, 8.0),
            Self::Slow => (5.0, 20.0),
            Self::Starve => (3.0, 10.0),
            Self::FullDisk => (1.0, 6.0),
            Self::KillMajority => (0.0, 5.0),
            Self::KillAll => (0.0, 3.0),
            Self::SetBack => (1.0, 5.0),
            Self::GrayDelay | Self::GrayOneWay | Self::GrayLink => (40.0, 41.0),
            Self::ClockJump | Self::ClockAtStart => (10.0, 14.0),
            Self::Wipe | Self::JoinDrain | Self::FlipBit => (0.0, 0.0),
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A planned fault. The nodes that it hits also depend on which of them lead at that time.
/// Everything else comes from the seed.
#[derive(Debug)]
pub(super) struct Fault {
    pub(super) kind: Kind,
    /// Pause before the fault.
    pub(super) after: Duration,
    /// Duration of the fault.
    pub(super) lasts: Duration,
    /// Whether it hits the node that leads the most partitions, or a random one.
    pub(super) at_leader: bool,
    /// Whether it overlaps with another fault.
    pub(super) beside: bool,
    /// The generator for all other random choices.
    pub(super) rng: SeededRng,
}

/// Probability that a fault hits the node that leads the most partitions.
const LEADER_PROBABILITY: f64 = 0.5;
/// Average pause between two faults of one schedule, in seconds: of those that occur alone, and of
/// those that overlap.
const MEAN_GAP_S: f64 = 1.0;
const OVERLAPPING_MEAN_GAP_S: f64 = 8.0;
/// The longest pause, as a multiple of the average.
const GAP_FACTOR_MAX: f64 = 3.0;

/// Draws faults: first one of each kind, then by weight. So a short run has all kinds, and a long
/// one has them in proportion.
#[derive(Debug)]
pub(super) struct FaultSchedule {
    kinds: Vec<Kind>,
    beside: bool,
    left: Vec<Kind>,
    rng: SeededRng,
    rounds: usize,
}

impl FaultSchedule {
    /// Creates a fault schedule of the kinds that may occur alone, or of those that overlap with
    /// others. It is empty if there are none.
    pub(super) fn new(kinds: &[Kind], beside: bool, rng: SeededRng) -> Self {
        let of_schedule =
            |kind: &Kind| if beside { kind.may_overlap() } else { kind.may_be_alone() };
        let kinds = kinds.iter().copied().filter(of_schedule).collect();
        Self { kinds, beside, left: Vec::new(), rng, rounds: 0 }
    }

    /// Whether each kind has been drawn.
    pub(super) fn has_drawn_all_kinds(&self) -> bool {
        self.kinds.is_empty() || self.rounds > 1 || self.rounds == 1 && self.left.is_empty()
    }

    /// Draws the next fault.
    pub(super) fn draw(&mut self) -> Option<Fault> {
        if self.left.is_empty() {
            let times = |kind: &Kind| if self.rounds > 0 { kind.weight() } else { 1 };
            let cards = self.kinds.iter().flat_map(|kind| vec![*kind; times(kind)]);
            self.left = cards.collect();
            self.rounds += 1;
        }
        if self.left.is_empty() {
            return None;
        }
        let kind = self.left.swap_remove(self.rng.below(self.left.len()));
        let mut rng = self.rng.fork();
        let rest_s = if self.beside { OVERLAPPING_MEAN_GAP_S } else { MEAN_GAP_S };
        let rest =
            (-rng.between(0.0, 1.0).max(f64::MIN_POSITIVE).ln()).min(GAP_FACTOR_MAX) * rest_s;
        let (least, most) = kind.duration_range_s();
        let lasts = if kind == Kind::Pause {
            // Most pauses are short, as with garbage collection or a busy host.
            least * (most / least).powf(rng.between(0.0, 1.0))
        } else {
            rng.between(least, most)
        };
        let after = Duration::from_secs_f64(rest);
        let lasts = Duration::from_secs_f64(lasts);
        // The first fault of each kind must hit a leader. Otherwise a short run would prove
        // nothing.
        let at_leader = self.rounds == 1 || rng.chance(LEADER_PROBABILITY);
        Some(Fault { kind, after, lasts, at_leader, beside: self.beside, rng })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn the_first_round_has_each_kind_once_and_later_ones_mostly_kills() {
        let mut schedule = FaultSchedule::new(&Kind::ALL, false, SeededRng::of(1, "deck"));
        let alone: Vec<Kind> = Kind::ALL.into_iter().filter(|kind| kind.may_be_alone()).collect();
        let mut draw = |n: usize| {
            let mut counts: BTreeMap<Kind, usize> = BTreeMap::new();
            for _ in 0..n {
                *counts.entry(schedule.draw().unwrap().kind).or_default() += 1;
            }
            counts
        };
        let first = draw(alone.len());
        assert!(alone.iter().all(|kind| first[kind] == 1), "{first:?}");
        let round: usize = alone.iter().map(|kind| kind.weight()).sum();
        let second = draw(round);
        assert!(alone.iter().all(|kind| second[kind] == kind.weight()), "{second:?}");
        let mut none = FaultSchedule::new(&[Kind::Kill], true, SeededRng::of(1, "deck"));
        assert!(none.has_drawn_all_kinds() && none.draw().is_none());
        let mut two =
            FaultSchedule::new(&[Kind::Kill, Kind::Pause], false, SeededRng::of(1, "deck"));
        let mut drawn = || (two.draw().unwrap().at_leader, two.has_drawn_all_kinds());
        assert_eq!([drawn(), drawn()], [(true, false), (true, true)]);
    }

    #[test]
    fn the_same_seed_draws_the_same_faults_within_their_bounds() {
        let drawn = |seed| {
            let mut schedule = FaultSchedule::new(&Kind::ALL, false, SeededRng::of(seed, "deck"));
            let one = |schedule: &mut FaultSchedule| schedule.draw().unwrap();
            (0..200)
                .map(|_| one(&mut schedule))
                .map(|f| (f.kind, f.after, f.lasts, f.at_leader))
                .collect::<Vec<_>>()
        };
        assert_eq!(drawn(7), drawn(7));
        assert_ne!(drawn(7), drawn(8));
        for (kind, after, lasts, _) in drawn(7) {
            let (least, most) = kind.duration_range_s();
            let lasts = lasts.as_secs_f64();
            assert!(lasts >= least - 1e-6 && lasts <= most + 1e-6, "{kind} {lasts}");
            assert!(after.as_secs_f64() <= GAP_FACTOR_MAX * MEAN_GAP_S);
        }
    }

    #[test]
    fn a_kind_is_named_as_its_flag() {
        for kind in Kind::ALL {
            let named = clap::ValueEnum::from_str(kind.as_str(), false);
            assert_eq!(named, Ok(kind));
            assert_eq!(serde_json::to_value(kind).unwrap(), kind.as_str());
        }
    }
}
