//! The comparison. It runs all policies on the same seeds, and computes paired differences.

use crate::args::{Args, ContenderName};
use crate::city::{City, Request};
use crate::contest::{Contender, SharedSettings};
use crate::random_draws::{Draws, Realism};
use crate::score::{Difference, Score};
use crate::shipped_policy::ShippedPolicy;
use indicatif::ProgressBar;
use parking_lot::Mutex;
use proto::units::Clock;
use roads::Matrix;
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The role of a policy in a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// The optimal assignment at regular intervals.
    Batch,
    /// The optimal assignment every two seconds.
    QuickBatch,
    /// The same, with busy cars too.
    Lookahead,
    /// The nearest car, without a cap.
    Plain,
    /// The shipped policy.
    Ours,
    /// The shipped policy with the settings of `--try`.
    Variant,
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
    /// The result of each seed.
    pub runs: Vec<Score>,
}

/// The comparison of one fleet with one set of disturbances.
#[derive(Debug, Clone, Serialize)]
pub struct Table {
    pub cars: usize,
    /// Name of the set of disturbances.
    pub world: String,
    /// The policies that ran, in this order: both batches, lookahead, nearest, ours, and the
    /// variants of ours. Or ours with each rule for surge.
    pub rows: Vec<Row>,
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

/// The conditions of a comparison, and their name in the report.
#[derive(Debug, Clone, Copy)]
pub struct World<'a> {
    pub name: &'a str,
    pub realism: Realism,
}

/// Compares the policies on one fleet.
pub fn table(
    city: &City,
    args: &Args,
    ours: &ShippedPolicy,
    cars: usize,
    world: World<'_>,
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
        Draw { requests, stands, draws: Draws { seed, realism: world.realism } }
    };
    let checked: Vec<Draw> = (1..args.seeds + 1).map(draw).collect();
    let cars = checked.first().map_or(cars, |it| it.stands.len());
    let (roles, contenders): (Vec<Role>, Vec<Contender>) =
        contenders(args, ours).into_iter().unzip();
    bar.set_message(format!("{cars} cars, {}", world.name));
    let results = runs(&city.network, &contenders, &checked, terms, clock, bar);
    let by_role: BTreeMap<Role, &[Score]> =
        roles.iter().copied().zip(results.iter().map(Vec::as_slice)).collect();
    let rows = roles.iter().zip(&contenders).zip(&results);
    let rows = rows.map(|((role, it), runs)| row(*role, it, runs, &by_role)).collect();
    Table { cars, world: world.name.to_owned(), rows }
}

/// Returns the contenders that run, in the order of their rows.
fn contenders(args: &Args, ours: &ShippedPolicy) -> Vec<(Role, Contender)> {
    let terms = args.terms();
    let mut all = Vec::new();
    if args.runs(ContenderName::Batch) {
        all.push((Role::Batch, Contender::batch(terms)));
        all.push((Role::QuickBatch, Contender::quick_batch(terms)));
    }
    if args.runs(ContenderName::Lookahead) {
        all.push((Role::Lookahead, Contender::lookahead(terms)));
    }
    if args.runs(ContenderName::Nearest) {
        all.push((Role::Plain, Contender::plain(terms)));
    }
    if args.runs(ContenderName::Ours) {
        all.push((Role::Ours, Contender::ours(ours)));
    }
    let variants = args.variants().unwrap_or_default(); // `run` has checked them
    all.extend(
        variants
            .into_iter()
            .map(|(settings, policy)| (Role::Variant, Contender::variant(settings, policy))),
    );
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
    Row {
        role,
        policy: contender.name.clone(),
        mean: Score::mean(runs),
        penalised: against_all(|it| it.penalised_s),
        share: against_all(|it| it.share),
        runs: runs.to_vec(),
    }
}

/// Returns the number of runs of a table, for the progress bar.
pub fn steps(args: &Args, ours: &ShippedPolicy) -> u64 {
    contenders(args, ours).len() as u64 * args.seeds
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
                    let score = contender.run(roads, requests, stands, terms, *draws, clock);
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
