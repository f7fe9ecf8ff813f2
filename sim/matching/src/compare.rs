//! The comparison. It first runs every policy with several caps on some seeds, and tunes nearest by
//! the results. Then it runs all policies on other seeds, and computes paired differences.

use super::lower_bound;
use crate::args::{Args, ContenderName};
use crate::city::{City, Request};
use crate::contest::{Contender, SharedSettings};
use crate::random_draws::{Draws, Realism};
use crate::score::{Difference, Score, TIE_SHARE};
use crate::shipped_policy::ShippedPolicy;
use indicatif::ProgressBar;
use parking_lot::Mutex;
use proto::units::Clock;
use roads::Matrix;
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The first seed for tuning, far from the seeds that are compared.
const FIRST_TUNING_SEED: u64 = 1_000_001;
/// How much less than batch nearest may serve, where it must serve as many: one point.
const SERVED_TOLERANCE: f64 = 0.01;

/// The role of a policy in a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// The optimal assignment at regular intervals.
    Batch,
    /// The optimal assignment every two seconds.
    QuickBatch,
    /// The nearest car, without a cap.
    Plain,
    /// The nearest car, with the cap of the least penalised wait, however few riders it serves.
    Tuned,
    /// The nearest car, with the cap of the least penalised wait among those that serve at most one
    /// point less than batch. If there is none, the cap that serves the most riders.
    Serving,
    /// The shipped policy.
    Ours,
    /// The shipped policy with one part left out or added, or with the settings of `--try`.
    Ablation,
    /// The shipped policy with riders who are willing to share.
    Sharing,
    /// Ours with bookings for later.
    Scheduling,
    /// Ours with bookings by the desk.
    Calling,
    /// Ours with drivers who follow its advice where to wait.
    Advising,
    /// The shipped policy with a rule for surge.
    Surge,
}

/// The result of one policy. Differences are to the policies that run, seed by seed.
#[derive(Debug, Clone, Serialize)]
pub struct Row {
    /// The role of the policy.
    pub role: Role,
    /// Name of the policy.
    pub policy: String,
    /// The mean over the seeds.
    pub mean: Score,
    /// Penalised wait minus that of each other policy, in seconds.
    pub penalised: BTreeMap<Role, Difference>,
    /// Share served minus that of each other policy.
    pub share: BTreeMap<Role, Difference>,
    /// Cost as in the published runs, minus that of plain nearest, in minutes.
    pub cost: Option<Difference>,
    /// The result of each seed.
    pub runs: Vec<Score>,
}

/// The result of one policy with one cap, on the seeds for tuning.
#[derive(Debug, Clone, Serialize)]
pub struct SweepResult {
    /// Family of the policy.
    pub family: &'static str,
    /// Name of the policy with its cap.
    pub name: String,
    /// Share served.
    pub share: f64,
    /// Penalised wait, in seconds.
    pub penalised_s: f64,
}

/// The comparison of one fleet with one set of disturbances.
#[derive(Debug, Clone, Serialize)]
pub struct Table {
    pub cars: usize,
    /// Name of the set of disturbances.
    pub world: String,
    /// Every policy with every cap.
    pub swept: Vec<SweepResult>,
    /// The policies that ran, in this order: both batches, plain nearest, nearest tuned in two ways,
    /// ours, the ablations of ours, and ours with sharing. Or ours with each rule for surge.
    pub rows: Vec<Row>,
    /// Lower bound on the cost of every policy, in minutes as in the published runs, as a mean over
    /// the seeds. `None` if lateness has no cost, or if the city is too large.
    pub bound_min: Option<f64>,
}

impl Table {
    /// Returns the row of a role, if it ran.
    pub fn row(&self, role: Role) -> Option<&Row> {
        self.rows.iter().find(|row| row.role == role)
    }
}

/// One draw of riders and fleet.
pub struct Draw {
    /// The requests, in order of time.
    pub requests: Vec<Request>,
    /// Where the cars stand at the beginning.
    pub stands: Vec<u32>,
    /// The random draws of the run.
    pub draws: Draws,
}

/// Compares the policies on one fleet.
pub fn table(
    city: &City,
    args: &Args,
    ours: &ShippedPolicy,
    cars: usize,
    (world, realism): (&str, Realism),
    clock: &dyn Clock,
    bar: &ProgressBar,
) -> Table {
    let terms = args.terms();
    let draw = |seed: u64| {
        let every = usize::try_from(args.every).unwrap_or(1);
        let offset = usize::try_from(seed).unwrap_or(0) % every;
        let (requests, all) = city.every_nth(every, offset);
        let requests = args.extra_riders().add(requests, &city.network, seed);
        let stands = if every > 1 { all } else { city.fleet(cars, seed) };
        Draw { requests, stands, draws: Draws { seed, realism } }
    };
    let cars = draw(FIRST_TUNING_SEED).stands.len();
    let swept = if args.runs(ContenderName::Tuned) {
        bar.set_message(format!("{cars} cars, {world}: sweep"));
        let tune: Vec<Draw> =
            (FIRST_TUNING_SEED..FIRST_TUNING_SEED + args.tune_seeds).map(draw).collect();
        let all = sweep(terms, ours);
        let scores = runs(&city.network, &all, &tune, terms, clock, bar);
        let scores = scores.iter().map(|runs| Score::mean(runs));
        all.into_iter().zip(scores).collect()
    } else {
        Vec::new()
    };
    let (roles, contenders): (Vec<Role>, Vec<Contender>) =
        contenders(args, ours, &swept).into_iter().unzip();
    bar.set_message(format!("{cars} cars, {world}"));
    let checked: Vec<Draw> = (1..args.seeds + 1).map(draw).collect();
    let results = runs(&city.network, &contenders, &checked, terms, clock, bar);
    let swept = swept.into_iter().map(|(it, score)| SweepResult {
        family: it.family,
        name: it.name,
        share: score.share,
        penalised_s: score.penalised_s,
    });
    let swept = swept.collect();
    let bound_min = args.soft_s.and_then(|soft_s| {
        let least = |it: &Draw| {
            lower_bound::lower_bound_minutes(
                &city.network,
                &it.requests,
                &it.stands,
                soft_s * 1_000,
            )
        };
        let each: Option<Vec<f64>> = checked.iter().map(least).collect();
        each.map(|each| each.iter().sum::<f64>() / each.len().max(1) as f64)
    });
    let by_role: BTreeMap<Role, &[Score]> =
        roles.iter().copied().zip(results.iter().map(Vec::as_slice)).collect();
    let rows = roles.iter().zip(&contenders).zip(&results);
    let rows = rows.map(|((role, it), runs)| row(*role, it, runs, &by_role)).collect();
    Table { cars, world: world.to_owned(), swept, rows, bound_min }
}

/// Returns the contenders that run, in the order of their rows.
fn contenders(
    args: &Args,
    ours: &ShippedPolicy,
    swept: &[(Contender, Score)],
) -> Vec<(Role, Contender)> {
    let terms = args.terms();
    let mut all = Vec::new();
    if args.runs(ContenderName::Batch) {
        all.push((Role::Batch, Contender::batch(terms)));
        all.push((Role::QuickBatch, Contender::quick_batch(terms)));
    }
    if args.runs(ContenderName::Nearest) {
        all.push((Role::Plain, Contender::plain(terms)));
    }
    if args.runs(ContenderName::Tuned) {
        let (greedy, others) = swept.split_at(Contender::greedy(terms).len());
        let batch = others[Contender::batches(terms).len() - 1].1;
        let named = |name: &str, share| {
            let tuned = &greedy[best_index(greedy, share)].0;
            Contender { name: format!("{name}: {}", tuned.name), ..tuned.clone() }
        };
        all.push((Role::Tuned, named("tuned", 0.0)));
        all.push((Role::Serving, named("tuned, serving", batch.share - SERVED_TOLERANCE)));
    }
    if args.runs(ContenderName::Ours) {
        let ships = Contender::ours(ours);
        let ablations = if args.ablations { ships.ablations() } else { Vec::new() };
        all.push((Role::Ours, ships));
        all.extend(ablations.into_iter().map(|it| (Role::Ablation, it)));
    }
    let variants = args.variants().unwrap_or_default(); // `run` has checked them
    all.extend(variants.into_iter().map(|it| (Role::Ablation, Contender::variant(it))));
    all.extend(args.share_pct.iter().map(|pct| (Role::Sharing, Contender::sharing(ours, *pct))));
    all.extend(args.scheduled_pct.map(|pct| (Role::Scheduling, Contender::scheduling(ours, pct))));
    all.extend(args.desk_pct.map(|pct| (Role::Calling, Contender::calling(ours, pct))));
    all.extend(args.follow_pct.iter().map(|pct| (Role::Advising, Contender::advising(ours, *pct))));
    let surging = args.surge().map(|surge| (Role::Surge, Contender::surging(ours, surge)));
    all.extend(surging);
    all
}

fn row(
    role: Role,
    contender: &Contender,
    runs: &[Score],
    others: &BTreeMap<Role, &[Score]>,
) -> Row {
    let against = |than: &[Score], of: fn(&Score) -> f64| {
        Difference::of(runs.iter().zip(than).map(|(this, that)| (of(this), of(that))))
    };
    let against_all = |of: fn(&Score) -> f64| {
        let baselines = others.iter().filter(|(role, _)| **role < Role::Ours);
        baselines.map(|(role, it)| (*role, against(it, of))).collect()
    };
    let other = |role| others.get(&role).copied();
    Row {
        role,
        policy: contender.name.clone(),
        mean: Score::mean(runs),
        penalised: against_all(|it| it.penalised_s),
        share: against_all(|it| it.share),
        cost: other(Role::Plain).map(|it| against(it, |it| it.cost_min)),
        runs: runs.to_vec(),
    }
}

/// Returns nearest in all its variants, then batch and ours with each cap.
fn sweep(terms: SharedSettings, ours: &ShippedPolicy) -> Vec<Contender> {
    [Contender::greedy(terms), Contender::batches(terms), Contender::capped(terms, ours)].concat()
}

/// Returns the number of runs of a table, for the progress bar.
pub fn steps(args: &Args, ours: &ShippedPolicy) -> u64 {
    let terms = args.terms();
    let tuned = args.runs(ContenderName::Tuned);
    let swept = if tuned { sweep(terms, ours).len() as u64 } else { 0 };
    let ablations = match args.ablations && args.runs(ContenderName::Ours) {
        true => Contender::ours(ours).ablations().len(),
        false => 0,
    };
    let checked = ContenderName::ALL.into_iter().filter(|who| args.runs(*who)).count();
    let second_rows = usize::from(tuned) + usize::from(args.runs(ContenderName::Batch));
    let checked = checked
        + second_rows
        + ablations
        + args.share_pct.len()
        + args.follow_pct.len()
        + args.variants.len()
        + args.desk_pct.iter().len()
        + args.scheduled_pct.iter().len()
        + args.surge().count();
    swept * args.tune_seeds + checked as u64 * args.seeds
}

/// Returns the index of the policy with the least penalised wait among those that serve at least
/// this share. If there is none, returns the one that serves the most.
fn best_index(scores: &[(Contender, Score)], share: f64) -> usize {
    let fits = |score: &&(usize, &Score)| score.1.share >= share - TIE_SHARE;
    let all: Vec<(usize, &Score)> = scores.iter().map(|(_, score)| score).enumerate().collect();
    let best = all.iter().filter(fits).min_by(|a, b| a.1.penalised_s.total_cmp(&b.1.penalised_s));
    let most = || all.iter().max_by(|a, b| a.1.share.total_cmp(&b.1.share));
    best.or_else(most).map_or(0, |(at, _)| *at)
}

/// Runs every contender on every draw, on all cores. Returns the results by contender, then by
/// draw.
pub fn runs(
    roads: &Matrix,
    contenders: &[Contender],
    draws: &[Draw],
    terms: SharedSettings,
    clock: &dyn Clock,
    bar: &ProgressBar,
) -> Vec<Vec<Score>> {
    let empty = vec![vec![Score::default(); draws.len()]; contenders.len()];
    let next = AtomicUsize::new(0);
    let scores = Mutex::new(empty);
    std::thread::scope(|scope| {
        for _ in 0..threads() {
            scope.spawn(|| {
                loop {
                    let job = next.fetch_add(1, Ordering::Relaxed);
                    let who = job / draws.len();
                    let which = job % draws.len();
                    let Some(contender) = contenders.get(who) else { return };
                    let Draw { requests, stands, draws } = &draws[which];
                    let city = (roads, requests.as_slice(), stands.as_slice());
                    let score = contender.run(city, terms, *draws, clock);
                    scores.lock()[who][which] = score;
                    bar.inc(1);
                }
            });
        }
    });
    scores.into_inner()
}

/// Returns the number of threads for long work.
fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
