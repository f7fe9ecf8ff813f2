//! Variants of an ordinary run. Its many short faults show whether anything gets lost. Whether riders
//! are served shows only with long faults, and with bookings that wait long enough.

use crate::plan::fault::{CutShape, Fault, NodeSelector};
use crate::plan::schedule::{Schedule, ScheduledFault};
use crate::random::SeededRng;
use std::time::Duration;

/// Seeds up to this one have no variant, because the seeded bugs are known to show in them.
const PLAIN_SEEDS: u64 = 40;
/// The duration of a gray fault.
pub const GRAY_DURATION: Duration = Duration::from_secs(40);
/// The delay of a distant node's messages in each direction, in milliseconds.
pub const GRAY_DELAY_MS: u64 = 120;
/// How much later a run with a variant may end.
const EXTRA_TIME: Duration = Duration::from_secs(30);
const DAY_MS: i64 = 86_400_000;

/// A variant of an ordinary run. In all of them, a booking outlives the limit of
/// [`sim_harness::checker::liveness::availability`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Variant {
    /// One fault of 40 s: a distant node, loss in one or both directions, or cut or flapping links
    Gray,
    /// A clock is wrong by a day or a year: on a running node, and at a start with a third node down
    Clocks,
    /// The usual faults, with more cars than riders
    Patient,
}

impl Variant {
    /// Returns the variant of a seed in an ordinary search. No seed that once found a bug has one.
    pub const fn of(seed: u64) -> Option<Self> {
        match seed % 11 {
            _ if seed <= PLAIN_SEEDS => None,
            0 | 2 => Some(Self::Gray),
            4 => Some(Self::Clocks),
            9 => Some(Self::Patient),
            _ => None,
        }
    }

    /// Returns the flag of `cargo sim` that selects it.
    pub const fn flag(self) -> &'static str {
        match self {
            Self::Gray => "--variant=gray",
            Self::Clocks => "--variant=clocks",
            Self::Patient => "--variant=patient",
        }
    }

    /// Turns the ordinary plan of a seed into one of this variant.
    pub fn apply(self, seed: u64, plan: Schedule) -> Schedule {
        let mut rng = SeededRng::of(seed, "variant");
        let whom = NodeSelector::Leader(1 + u16::try_from(rng.one_of(0..8)).unwrap_or(0));
        // Rides are under way by then.
        let at = rng.ms(7_000..10_000);
        let (initial_nodes, faults, heal) = match self {
            Self::Patient => (plan.initial_nodes, plan.faults, plan.heal),
            Self::Gray => {
                let all = [
                    Fault::SlowLink(whom, GRAY_DELAY_MS),
                    Fault::JitteryLink(whom, GRAY_DELAY_MS - 10, GRAY_DELAY_MS + 40),
                    Fault::Cut(CutShape::Mute(whom)),
                    Fault::Cut(CutShape::Deaf(whom)),
                    // Among three nodes, this is one cut link.
                    Fault::Cut(CutShape::Bridge(whom)),
                    Fault::Cut(if rng.percent(50) {
                        CutShape::Isolate(whom)
                    } else {
                        CutShape::Flap(whom)
                    }),
                ];
                let due = ScheduledFault {
                    at,
                    lasts: GRAY_DURATION,
                    fault: all[rng.one_of(0..all.len())],
                };
                (
                    [3, 3, 5][rng.one_of(0..3)],
                    vec![due],
                    at + GRAY_DURATION + Duration::from_secs(1),
                )
            }
            Self::Clocks => {
                let mut offset_ms = || [1, -1, 365, -365][rng.one_of(0..4)] * DAY_MS;
                let s = Duration::from_secs;
                let jump =
                    ScheduledFault { at, lasts: s(10), fault: Fault::ClockJump(whom, offset_ms()) };
                let start = ScheduledFault {
                    at: s(25),
                    lasts: s(15),
                    fault: Fault::ClockAtStart(whom, offset_ms()),
                };
                (3, vec![jump, start], plan.heal)
            }
        };
        Schedule {
            initial_nodes,
            sync_takes: plan.sync_takes,
            riders: 4,
            drivers: 6,
            is_patient: true,
            actor_panics: plan.actor_panics,
            faults,
            heal,
            end: plan.end + EXTRA_TIME,
            ..Schedule::quiet(seed, None)
        }
    }
}
