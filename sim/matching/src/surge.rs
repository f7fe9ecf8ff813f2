//! Surge in the virtual city: the rules that set it, and riders who leave if it is too high.
//!
//! Each rider accepts a surge up to a limit, which depends on the seed and the rider only. So all
//! rules meet the same riders. A rider who is shown more leaves, and books nothing. The value of a
//! run is the sum of the limits of all served riders. It shows whether the cars went to those who
//! need them most.
//!
//! `ratio` and the feedback rules compute a table once a minute, as the leader of a city does: they
//! count at second 45, and the table applies from the next minute on.

use crate::city::Request;
use crate::random_draws::{ACCEPTED_MAX, Draws};
use domain::geo;
use domain::pricing::surge::{self, Census, Limits, SURGE_MAX_BP, Smoothed};
pub use domain::pricing::surge::{COUNT_AT_MS, MINUTE_MS};
use h3o::{CellIndex, Resolution};
use proto::Point;
use proto::record::pricing::fare::ONE_BP;
use proto::record::pricing::surge::SurgeTable;
use proto::record::{CityId, VehicleType};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

/// A car whose ride ends within this time comes free soon, in milliseconds.
pub const SOON_MS: u64 = 120_000;

/// How long a booking counts, in milliseconds.
const WINDOW_MS: u64 = 300_000;
/// Two changes of a surge in opposite directions within so many minutes are a reversal.
const REVERSAL_MINUTES: usize = 10;
const LIMITS: Limits = Limits { min_bp: ONE_BP, max_bp: SURGE_MAX_BP };
const CITY: CityId = CityId(1);
const KIND: VehicleType = VehicleType::SEDAN;

/// A rule that sets the surge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// No surge.
    None,
    /// The same surge everywhere and always, in basis points.
    Fixed(u32),
    /// In each area, `1 + 0.5 (bookings of 5 minutes / free cars - 1.2)`.
    Ratio,
    /// The shipped rule, [`domain::pricing::surge`].
    Feedback,
    /// The shipped rule. Half of the cars that come free within [`SOON_MS`] count as free.
    FeedbackSoon,
}

/// The text is not a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must be none, fixed=1.5 (1 to 5), ratio, feedback or feedback-soon")]
pub struct ParseRuleError;

impl FromStr for Rule {
    type Err = ParseRuleError;

    fn from_str(text: &str) -> Result<Self, ParseRuleError> {
        Ok(match text {
            "none" => Self::None,
            "ratio" => Self::Ratio,
            "feedback" => Self::Feedback,
            "feedback-soon" => Self::FeedbackSoon,
            _ => {
                let times: Option<f64> = text.strip_prefix("fixed=").and_then(|it| it.parse().ok());
                Self::Fixed(bp(times
                    .filter(|it| (1.0..=ACCEPTED_MAX).contains(it))
                    .ok_or(ParseRuleError)?))
            }
        })
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.pad("none"),
            Self::Fixed(surge_bp) => write!(f, "fixed={}", times(*surge_bp)),
            Self::Ratio => f.pad("ratio"),
            Self::Feedback => f.pad("feedback"),
            Self::FeedbackSoon => f.pad("feedback-soon"),
        }
    }
}

/// A rule, and how riders react to it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Surge {
    pub rule: Rule,
    /// By how many percent bookings fall if the price rises by one percent.
    pub elasticity: f64,
}

/// What surge did in a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct SurgeStats {
    /// Share of riders who left because of the surge, 0 to 1.
    pub left_share: f64,
    /// Share of the bookings that were served, 0 to 1.
    pub booked_share: f64,
    /// Sum of the highest surge that each served rider accepts.
    pub value: f64,
    /// Mean surge of the bookings.
    pub surge_mean: f64,
    /// Changes of direction within ten minutes, for each area with riders and each hour.
    pub reversals: f64,
}

impl SurgeStats {
    /// Returns the mean of runs, figure by figure. `None` if a run has no figures.
    pub fn mean(runs: &[Option<Self>]) -> Option<Self> {
        let runs: Vec<Self> = runs.iter().copied().collect::<Option<_>>()?;
        let of = |figure: fn(&Self) -> f64| {
            runs.iter().map(figure).sum::<f64>() / runs.len().max(1) as f64
        };
        Some(Self {
            left_share: of(|it| it.left_share),
            booked_share: of(|it| it.booked_share),
            value: of(|it| it.value),
            surge_mean: of(|it| it.surge_mean),
            reversals: of(|it| it.reversals),
        })
    }
}

/// The surge of a run while it lasts.
#[derive(Debug)]
pub struct Prices {
    surge: Surge,
    draws: Draws,
    /// The r7 cell of each junction.
    areas: Vec<u64>,
    /// All tables so far, in order of time.
    tables: Vec<SurgeTable>,
    /// What each rider was shown, in basis points; 0 before that.
    shown_bp: Vec<u32>,
}

/// The cars that a table counts, as the junctions where they are or will be.
#[derive(Debug, Clone, Default)]
pub struct Cars {
    pub free: Vec<u32>,
    /// Cars whose ride ends within [`SOON_MS`].
    pub soon: Vec<u32>,
}

impl Prices {
    /// Creates the prices of a run with so many riders.
    pub fn new(surge: Surge, draws: Draws, junctions: &[Point], riders: usize) -> Self {
        let area = |place: &Point| {
            let area = geo::cell_of(*place).parent(Resolution::Seven);
            area.map_or(0, |area: CellIndex| area.into())
        };
        let areas = junctions.iter().map(area).collect();
        Self { surge, draws, areas, tables: Vec::new(), shown_bp: vec![0; riders] }
    }

    /// Shows a rider the surge at a junction. Returns whether the rider books.
    pub fn show(&mut self, now_ms: u64, rider: usize, from: u32) -> bool {
        let surge_bp = match self.surge.rule {
            Rule::None => ONE_BP,
            Rule::Fixed(surge_bp) => surge_bp,
            Rule::Ratio | Rule::Feedback | Rule::FeedbackSoon => {
                let minute = now_ms / MINUTE_MS;
                let table = self.tables.iter().rfind(|table| table.minute <= minute);
                surge::surge_bp(table, minute, KIND, self.areas[from as usize], LIMITS)
            }
        };
        self.shown_bp[rider] = surge_bp;
        self.books(rider)
    }

    /// Returns whether a rider was shown a surge that they accept.
    fn books(&self, rider: usize) -> bool {
        let shown_bp = self.shown_bp[rider];
        shown_bp > 0 && times(shown_bp) <= self.draws.accepted_surge(rider, self.surge.elasticity)
    }

    /// Counts riders and cars, and computes the table of the next minute. `found` returns whether a
    /// rider has got a driver.
    pub fn count(
        &mut self,
        now_ms: u64,
        requests: &[Request],
        found: impl Fn(usize) -> bool,
        cars: &Cars,
    ) {
        if matches!(self.surge.rule, Rule::None | Rule::Fixed(_)) {
            return;
        }
        let mut census = Census::default();
        let since = requests.partition_point(|it| it.at_ms + WINDOW_MS <= now_ms);
        let until = requests.partition_point(|it| it.at_ms <= now_ms);
        for rider in (since..until).filter(|rider| self.books(*rider)) {
            let area = self.areas[requests[rider].from as usize];
            let count = census.counts.entry((KIND, area)).or_default();
            count.requested += 1;
            count.found += u32::from(found(rider));
        }
        for at in &cars.free {
            census.counts.entry((KIND, self.areas[*at as usize])).or_default().free += 1;
        }
        if self.surge.rule == Rule::FeedbackSoon {
            let mut soon: BTreeMap<u64, u32> = BTreeMap::new();
            for at in &cars.soon {
                *soon.entry(self.areas[*at as usize]).or_default() += 1;
            }
            for (area, cars) in soon {
                census.counts.entry((KIND, area)).or_default().free += cars / 2;
            }
        }
        let minute = now_ms / MINUTE_MS + 1;
        let table = if self.surge.rule == Rule::Ratio {
            by_ratio(surge::next(None, CITY, minute, &census, |_, _| LIMITS))
        } else {
            surge::next(self.tables.last(), CITY, minute, &census, |_, _| LIMITS)
        };
        self.tables.push(table);
    }

    /// Returns the figures of a run that is over. `served` returns whether a rider was picked up.
    pub fn figures(&self, requests: &[Request], served: impl Fn(usize) -> bool) -> SurgeStats {
        let booked: Vec<usize> = (0..requests.len()).filter(|rider| self.books(*rider)).collect();
        let share = |part: f64, of: usize| part / of.max(1) as f64;
        let accepts = |rider: &usize| self.draws.accepted_surge(*rider, self.surge.elasticity);
        let picked_up: Vec<usize> = booked.iter().copied().filter(|rider| served(*rider)).collect();
        let surge: f64 = booked.iter().map(|rider| times(self.shown_bp[*rider])).sum();
        SurgeStats {
            left_share: share((requests.len() - booked.len()) as f64, requests.len()),
            booked_share: share(picked_up.len() as f64, booked.len()),
            value: picked_up.iter().map(accepts).sum(),
            surge_mean: share(surge, booked.len()),
            reversals: self.reversals(requests),
        }
    }

    fn reversals(&self, requests: &[Request]) -> f64 {
        let areas: BTreeSet<u64> =
            requests.iter().map(|request| self.areas[request.from as usize]).collect();
        let all = areas.iter().map(|area| {
            let shown = |it: &SurgeTable| surge::surge_bp(Some(it), it.minute, KIND, *area, LIMITS);
            reversals(&self.tables.iter().map(shown).collect::<Vec<u32>>())
        });
        let hours = self.tables.len() as f64 / 60.0;
        if hours > 0.0 { all.sum::<usize>() as f64 / areas.len() as f64 / hours } else { 0.0 }
    }
}

/// Replaces the surge of a table by that of [`Rule::Ratio`].
fn by_ratio(mut table: SurgeTable) -> SurgeTable {
    let surges: Vec<u32> = table
        .rows
        .iter()
        .map(|row| {
            let Smoothed { requested, free, .. } = surge::smooth_counts(&table, KIND, row.area);
            let riders_a_car = requested as f64 / free.max(1) as f64;
            let surge = (1.0 + 0.5 * (riders_a_car - 1.2)).clamp(1.0, times(SURGE_MAX_BP));
            bp((surge * 10.0).round() / 10.0)
        })
        .collect();
    for (row, surge_bp) in table.rows.iter_mut().zip(surges) {
        row.surge_bp = surge_bp;
    }
    table
}

/// Returns how often a series of minutes changes direction within [`REVERSAL_MINUTES`].
fn reversals(series: &[u32]) -> usize {
    let mut last = None;
    let mut reversals = 0;
    for (minute, pair) in series.windows(2).enumerate() {
        let way = pair[1].cmp(&pair[0]);
        if way.is_eq() {
            continue;
        }
        let turns = |(before, at)| before != way && minute - at <= REVERSAL_MINUTES;
        reversals += usize::from(last.is_some_and(turns));
        last = Some((way, minute));
    }
    reversals
}

fn times(bp: u32) -> f64 {
    f64::from(bp) / f64::from(ONE_BP)
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "1 to 5")]
fn bp(times: f64) -> u32 {
    (times * f64::from(ONE_BP)).round() as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random_draws::Realism;

    #[test]
    fn a_rule_is_read_as_it_is_written_and_others_are_refused() {
        let rules = ["none", "fixed=1.5", "ratio", "feedback", "feedback-soon"];
        assert_eq!(rules.map(|it| it.parse::<Rule>().unwrap().to_string()), rules);
        for wrong in ["", "fixed", "fixed=0.9", "fixed=6", "fixed=NaN", "surge"] {
            assert_eq!(wrong.parse::<Rule>(), Err(ParseRuleError), "{wrong}");
        }
    }

    #[test]
    fn a_reversal_is_a_change_of_direction_within_ten_minutes() {
        assert_eq!(reversals(&[10, 11, 11, 12, 12]), 0);
        assert_eq!(reversals(&[10, 11, 10, 11]), 2);
        let late = [&[10, 11][..], &[11; 10], &[10]].concat();
        assert_eq!((reversals(&late), reversals(&late[..1])), (0, 0));
    }

    #[test]
    fn four_of_five_riders_accept_a_surge_of_half_more() {
        let draws = Draws { seed: 1, realism: Realism::NONE };
        let surge = Surge { rule: Rule::Fixed(15_000), elasticity: 0.5 };
        let mut prices = Prices::new(surge, draws, &[], 10_000);
        prices.areas.push(0);
        let booked = (0..10_000).filter(|rider| prices.show(0, *rider, 0)).count();
        // 1.5 to the power of -0.5 is 0.816.
        assert!((8_050..8_280).contains(&booked), "{booked} of 10,000");
    }
}
