//! The runs of all policies in a city, each compared with `batch` seed by seed.

use super::town::Town;
use crate::args::{Args, ContenderName, InvalidSetting};
use crate::compare::{self, Draw};
use crate::contest::Contender;
use crate::score::{Difference, Score, TIE_SHARE};
use indicatif::ProgressBar;
use proto::units::Clock;
use serde::Serialize;

/// [`TIE_SHARE`] in percentage points.
const TIE_POINTS: f64 = 100.0 * TIE_SHARE;

/// The results of one policy in a city.
#[derive(Debug, Clone, Serialize)]
pub struct Row {
    /// Name of the policy.
    pub policy: String,
    /// The mean over the seeds.
    pub mean: Score,
    /// Share of riders served minus that of `batch`, in percentage points.
    pub served_points: Difference,
    /// Penalised wait minus that of `batch`, in percent of it.
    pub penalised_pct: Difference,
}

impl Row {
    /// Returns true if the policy serves as many riders as `batch`, and they wait no longer.
    pub fn is_as_good(&self) -> bool {
        self.served_points.mean >= -TIE_POINTS && self.penalised_pct.mean <= 0.0
    }

    /// Returns true if one of the two is worse than with `batch`, beyond the interval.
    pub fn is_surely_worse(&self) -> bool {
        let worse = |by: f64, half: Option<f64>| half.is_some_and(|half| by > half);
        worse(-self.served_points.mean - TIE_POINTS, self.served_points.half)
            || worse(self.penalised_pct.mean, self.penalised_pct.half)
    }
}

/// The results of all policies in a city.
#[derive(Debug, Clone, Serialize)]
pub struct CityResults {
    /// Name of the city.
    pub city: String,
    pub cars: usize,
    pub riders: usize,
    /// The policies, `batch` first.
    pub rows: Vec<Row>,
}

/// The results of one policy in all cities.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Summary {
    /// Name of the policy.
    pub policy: String,
    /// Number of cities.
    pub cities: usize,
    /// Number of cities where it is as good as `batch` in both figures.
    pub as_good: usize,
    /// Number of cities where it is surely worse in one of them.
    pub surely_worse: usize,
    /// Median over the cities of the served share minus that of `batch`, in percentage points.
    pub served_points: f64,
    /// Median over the cities of the penalised wait minus that of `batch`, in percent of it.
    pub penalised_pct: f64,
}

/// Returns the policies: `batch` every 2 s, `lookahead`, the nearest car at once and in the order
/// of requests, ours, and its variants. `--only` leaves out some of them, but never `batch`.
pub fn contenders(args: &Args) -> Result<Vec<Contender>, InvalidSetting> {
    let terms = args.terms();
    let mut all = vec![Contender::quick_batch(terms)];
    if args.runs(ContenderName::Lookahead) {
        all.push(Contender::lookahead(terms));
    }
    if args.runs(ContenderName::Nearest) {
        all.extend([Contender::plain(terms), Contender::in_order(terms)]);
    }
    if args.runs(ContenderName::Ours) {
        all.push(Contender::ours(&args.ours()?));
    }
    all.extend(
        args.variants()?.into_iter().map(|(settings, policy)| Contender::variant(settings, policy)),
    );
    Ok(all)
}

/// Runs all policies in a city.
pub fn run_city(
    town: &Town,
    args: &Args,
    contenders: &[Contender],
    clock: &dyn Clock,
    bar: &ProgressBar,
) -> CityResults {
    let Town { city, riders, cars } = town;
    bar.set_message(format!("{}, {cars} cars", city.name));
    let draws: Vec<Draw> = (1..=args.seeds).map(|seed| town.draw(seed)).collect();
    let results = compare::runs(&city.network, contenders, &draws, args.terms(), clock, bar);
    let batch = results.first().cloned().unwrap_or_default();
    let rows = contenders.iter().zip(&results).map(|(it, runs)| row(it, runs, &batch)).collect();
    CityResults { city: city.name.clone(), cars: *cars, riders: *riders, rows }
}

fn row(contender: &Contender, runs: &[Score], batch: &[Score]) -> Row {
    let against = |of: fn(&Score) -> f64, times: f64| {
        let pairs = runs.iter().zip(batch);
        Difference::of(pairs.map(|(this, that)| (of(this) * times, of(that) * times)))
    };
    let batch_s = Score::mean(batch).penalised_s.max(f64::MIN_POSITIVE);
    Row {
        policy: contender.name.clone(),
        mean: Score::mean(runs),
        served_points: against(|score| score.share, 100.0),
        penalised_pct: against(|score| score.penalised_s, 100.0 / batch_s),
    }
}

/// Returns the results of each policy over all cities, except those of `batch`.
pub fn summaries(places: &[CityResults]) -> Vec<Summary> {
    let policies = places.first().map_or(0, |place| place.rows.len());
    let summary = |policy: usize| {
        let rows: Vec<&Row> = places.iter().filter_map(|place| place.rows.get(policy)).collect();
        let median_of = |of: fn(&Row) -> f64| median(rows.iter().map(|row| of(row)).collect());
        Summary {
            policy: rows.first().map_or_else(String::new, |row| row.policy.clone()),
            cities: rows.len(),
            as_good: rows.iter().filter(|row| row.is_as_good()).count(),
            surely_worse: rows.iter().filter(|row| row.is_surely_worse()).count(),
            served_points: median_of(|row| row.served_points.mean),
            penalised_pct: median_of(|row| row.penalised_pct.mean),
        }
    };
    (1..policies).map(summary).collect()
}

/// Returns the median; 0 without values.
fn median(mut values: Vec<f64>) -> f64 {
    values.sort_unstable_by(f64::total_cmp);
    let middle = values.len() / 2;
    match values.get(middle) {
        None => 0.0,
        Some(upper) if values.len().is_multiple_of(2) => f64::midpoint(values[middle - 1], *upper),
        Some(value) => *value,
    }
}
