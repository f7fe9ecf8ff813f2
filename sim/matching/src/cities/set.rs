//! The list of the cities. Half of them are for choosing settings. The other half validates the
//! choice, so it must not be looked at while settings are tried.

use super::layout::CityKind;
use crate::args::CitySplit;

/// The time of a city's demand. Each slot has its share of the demand, and of the rides with a
/// direction, the percentage that goes from home to a busy place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DemandProfile {
    /// 40 minutes after work.
    Rush,
    /// Three hours: first people go out, then they go home.
    Evening,
    /// 24 hours from midnight, with a busy morning and a busier evening.
    Day,
}

const RUSH: &[(u64, u32)] = &[(8, 40), (10, 35), (10, 30), (9, 35)];
const EVENING: &[(u64, u32)] = &[(8, 65), (7, 60), (6, 50), (7, 40), (10, 30), (8, 30)];
const DAY: &[(u64, u32)] = &[
    (3, 30),
    (2, 30),
    (1, 40),
    (1, 50),
    (1, 60),
    (2, 65),
    (4, 70),
    (7, 70),
    (8, 70),
    (6, 60),
    (5, 55),
    (5, 50),
    (6, 50),
    (6, 50),
    (6, 50),
    (6, 45),
    (7, 40),
    (9, 35),
    (10, 35),
    (9, 45),
    (8, 50),
    (7, 45),
    (6, 35),
    (4, 30),
];

impl DemandProfile {
    /// Returns the name for tables.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Rush => "rush hour",
            Self::Evening => "evening",
            Self::Day => "day",
        }
    }

    /// Returns the duration, in minutes.
    pub const fn minutes(self) -> u64 {
        match self {
            Self::Rush => 40,
            Self::Evening => 180,
            Self::Day => 1_440,
        }
    }

    /// Returns the slots, which all have the same length.
    pub const fn slots(self) -> &'static [(u64, u32)] {
        match self {
            Self::Rush => RUSH,
            Self::Evening => EVENING,
            Self::Day => DAY,
        }
    }
}

/// A city of the set, before it is built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CitySpec {
    /// What the city is for.
    pub half: CitySplit,
    pub shape: CityKind,
    pub hours: DemandProfile,
    /// Its width and height, in metres.
    pub size_m: (u32, u32),
    pub cars: usize,
    /// Time that the riders of the busiest slot spend in cars, in percent of the time of all cars.
    /// The ways to the riders come on top. With 75, every rider gets a car. With 130, about one in
    /// five gets none.
    pub load_pct: u64,
}

const fn tune(
    shape: CityKind,
    hours: DemandProfile,
    size_m: (u32, u32),
    cars: usize,
    load_pct: u64,
) -> CitySpec {
    CitySpec { half: CitySplit::Tune, shape, hours, size_m, cars, load_pct }
}

const fn holdout(
    shape: CityKind,
    hours: DemandProfile,
    size_m: (u32, u32),
    cars: usize,
    load_pct: u64,
) -> CitySpec {
    CitySpec { half: CitySplit::Holdout, shape, hours, size_m, cars, load_pct }
}

/// All cities. Each half has every shape at all hours.
pub const CITIES: [CitySpec; 24] = [
    tune(CityKind::Dense, DemandProfile::Rush, (10_000, 7_000), 3_000, 115),
    tune(CityKind::Dense, DemandProfile::Evening, (6_000, 5_000), 600, 95),
    tune(CityKind::Dense, DemandProfile::Day, (5_000, 4_000), 150, 80),
    tune(CityKind::Linear, DemandProfile::Rush, (20_000, 3_000), 800, 135),
    tune(CityKind::Linear, DemandProfile::Evening, (15_000, 2_500), 300, 75),
    tune(CityKind::Linear, DemandProfile::Day, (12_000, 2_500), 120, 95),
    tune(CityKind::Polycentric, DemandProfile::Rush, (18_000, 16_000), 2_000, 110),
    tune(CityKind::Polycentric, DemandProfile::Evening, (14_000, 14_000), 700, 120),
    tune(CityKind::Polycentric, DemandProfile::Day, (12_000, 10_000), 200, 85),
    tune(CityKind::Suburban, DemandProfile::Rush, (24_000, 22_000), 1_200, 110),
    tune(CityKind::Suburban, DemandProfile::Evening, (18_000, 18_000), 400, 80),
    tune(CityKind::Suburban, DemandProfile::Day, (12_000, 12_000), 100, 110),
    holdout(CityKind::Dense, DemandProfile::Rush, (11_000, 8_000), 5_000, 100),
    holdout(CityKind::Dense, DemandProfile::Evening, (5_000, 5_000), 400, 125),
    holdout(CityKind::Dense, DemandProfile::Day, (4_000, 4_000), 100, 105),
    holdout(CityKind::Linear, DemandProfile::Rush, (24_000, 3_000), 1_200, 90),
    holdout(CityKind::Linear, DemandProfile::Evening, (12_000, 2_000), 200, 130),
    holdout(CityKind::Linear, DemandProfile::Day, (14_000, 3_000), 180, 85),
    holdout(CityKind::Polycentric, DemandProfile::Rush, (16_000, 16_000), 1_500, 135),
    holdout(CityKind::Polycentric, DemandProfile::Evening, (14_000, 12_000), 500, 85),
    holdout(CityKind::Polycentric, DemandProfile::Day, (10_000, 10_000), 130, 100),
    holdout(CityKind::Suburban, DemandProfile::Rush, (20_000, 20_000), 700, 95),
    holdout(CityKind::Suburban, DemandProfile::Evening, (16_000, 16_000), 250, 115),
    holdout(CityKind::Suburban, DemandProfile::Day, (14_000, 12_000), 160, 75),
];
