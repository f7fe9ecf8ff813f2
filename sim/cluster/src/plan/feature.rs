//! Swarm testing (Groce et al., 2012): each run has a random subset of all features.
//!
//! Bugs hide where features meet, so every feature is drawn independently of the others. Leaving
//! features out matters too, because one can keep another from ever reaching its rare states.

use crate::plan::fault::Kind;
use crate::random::SeededRng;
use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Something that a run has or lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Feature {
    /// Riders pay by card, in cash and from wallets; with backups and an event sink
    Payments,
    /// Most riders share their car
    SharedRides,
    /// Two cities, whose operators change prices and offer bookings to drivers
    Office,
    /// Riders call for help, and the dispatch centre fails now and then
    Emergencies,
    /// An operator opens the live map
    LiveMap,
    /// Drivers are hailed in the street
    Hails,
    /// Actors panic before a message or after a commit
    ActorPanics,
    /// Commands of each kind are committed, but their proposers do not learn the outcome
    UnknownOutcomes,
    /// Drivers' phones fall silent, and return
    SilentPhones,
    /// A rider is aboard without a Start, gets a second car, and calls for help
    UnstartedRides,
    /// Staff take some bookings, half of them for later
    DeskBookings,
    /// Nodes split cells at the smallest load
    SplitCells,
    /// A small gain suffices for a next ride or a change of driver
    SmallGains,
    /// There are more cars than riders
    SpareCars,
    /// The town lies within one ring key, so no other node can hide a failing owner
    OneRingKey,
    /// Old records move to a database, which has outages and is restored from backups
    Archive,
    /// Cars drive half as fast as nodes estimate
    SlowCars,
    /// No fault from second 12 to 42, so that offers must be timely after the first faults
    CalmStretch,
    /// One fault of 40 s instead of many short ones
    LongFault,
    /// The default policy in real time, for five minutes on three nodes
    Unscaled,
    /// The first of two regions fails or is lost by phones, and may return after a takeover
    TwoRegions,
}

/// What a feature cannot be combined with. The feature takes precedence.
#[derive(Debug)]
pub struct Exclusion {
    pub feature: Feature,
    pub features: &'static [Feature],
    pub faults: &'static [Kind],
    pub reason: &'static str,
}

/// All combinations that no run has.
pub const EXCLUSIONS: &[Exclusion] = &[
    Exclusion {
        feature: Feature::TwoRegions,
        features: &[
            Feature::SharedRides,
            Feature::Office,
            Feature::Emergencies,
            Feature::LiveMap,
            Feature::Hails,
            Feature::ActorPanics,
            Feature::SmallGains,
            Feature::CalmStretch,
            Feature::LongFault,
            Feature::Unscaled,
        ],
        faults: &[],
        reason: "the checks of a lost region know only private rides in one city",
    },
    Exclusion {
        feature: Feature::TwoRegions,
        features: &[],
        faults: &[Kind::ClockJump, Kind::ClockAtStart],
        reason: "the times in their ids decide which of a rider's trips goes on",
    },
    Exclusion {
        feature: Feature::LongFault,
        features: &[Feature::CalmStretch],
        faults: &[],
        reason: "its fault lasts for the whole run",
    },
    Exclusion {
        feature: Feature::Unscaled,
        features: &[Feature::CalmStretch],
        faults: &[],
        reason: "it has a calm stretch of its own",
    },
];

impl Feature {
    pub fn all() -> impl Iterator<Item = Self> + Clone {
        Self::value_variants().iter().copied()
    }

    /// Returns the features that every other run has. A search must reach each pair of them.
    pub fn common() -> impl Iterator<Item = Self> + Clone {
        Self::all().filter(|feature| feature.one_in() == 2)
    }

    /// Whether the run with this seed has the feature. Each feature has its own generator, so a new
    /// one changes no other choice.
    pub fn is_drawn(self, seed: u64) -> bool {
        SeededRng::of(seed, &self.to_string()).one_of(0..self.one_in()) == 0
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "a feature is common by default")]
    const fn one_in(self) -> usize {
        match self {
            Self::SlowCars | Self::CalmStretch | Self::LongFault | Self::Unscaled => 4,
            Self::TwoRegions => 8,
            _ => 2,
        }
    }
}

impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
