//! Compares dispatch policies on the same riders, cars and random draws. The shipped policy runs as
//! its own cores (the pure logic of `actors`, without their tasks and I/O) under a virtual clock.
//! It is compared with the nearest car, and with the globally optimal assignment
//! of a batch.
//!
//! * [`city`], [`files`]: the city as values, with its driving times as a `roads::Matrix`.
//!   [`random_draws`], [`extra_riders`]: randomness that no policy can change.
//! * [`fleet`]: cars and riders, the same for all policies. [`baselines`] and [`shipped_policy`]:
//!   the policies, which decide what car is sent. [`surge`]: prices, and riders who react to them.
//! * [`contest`], [`compare`], [`score`]: the contenders, the seeds, and the results. [`cities`]:
//!   the same on a set of cities of all sizes and shapes.
//! * [`args`], [`report`]: the flags and the output of the command.

pub mod args;
pub mod baselines;
pub mod cities;
pub mod city;
pub mod compare;
pub mod contest;
pub mod event_queue;
pub mod extra_riders;
pub mod files;
pub mod fleet;
pub mod random_draws;
pub mod report;
pub mod score;
pub mod shipped_policy;
pub mod surge;

pub use args::Args;

use city::TownSpec;
use compare::Table;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use proto::units::Clock;
use random_draws::Realism;
use roads::OFF_ROAD_MAX_M;
use serde::Serialize;

/// Why the comparison failed.
#[derive(Debug, thiserror::Error)]
pub enum CompareError {
    /// The city cannot be read.
    #[error(transparent)]
    File(#[from] roads::SourceError),
    /// A setting of the policy is invalid.
    #[error(transparent)]
    Setting(#[from] args::InvalidSetting),
    /// The network has no junctions, or too many.
    #[error(transparent)]
    Network(#[from] roads::MatrixError),
    /// There are more cars than stands, or none.
    #[error("--cars {cars}: must be 1 to {stands}, the number of stands")]
    Cars {
        /// The requested number of cars.
        cars: usize,
        /// The number of stands.
        stands: usize,
    },
    /// The report cannot be printed.
    #[error("cannot print the report: {0}")]
    Output(std::io::Error),
    /// No ride, or no stand, of the files is near the streets.
    #[error(
        "no {0} in the files is within {OFF_ROAD_MAX_M} m of the streets; use files of one city"
    )]
    OffRoad(&'static str),
    /// The report cannot be written.
    #[error("cannot write the report to {path}: {source}", path = path.display())]
    Report {
        /// The directory.
        path: std::path::PathBuf,
        source: std::io::Error,
    },
}

/// Default number of cars in the invented town. They are busy 90 % of the time.
const TOWN_CARS: usize = 330;

/// Returns a progress bar on stderr.
fn bar(steps: u64, what: &str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(Some(steps), ProgressDrawTarget::stderr());
    // The template is a constant and valid. A bar without style would also work.
    if let Ok(style) =
        ProgressStyle::with_template("{elapsed_precise} [{bar:40}] {pos}/{len} {msg}")
    {
        bar.set_style(style.progress_chars("=> "));
    }
    bar.set_message(what.to_owned());
    bar
}

/// Prints a report to stdout, as JSON or as Markdown.
fn print<T: Serialize>(
    report: &T,
    json: bool,
    markdown: impl FnOnce(&T) -> String,
) -> Result<(), CompareError> {
    let text = if json {
        serde_json::to_string_pretty(report).unwrap_or_default()
    } else {
        markdown(report)
    };
    roads::print(&format!("{text}\n")).map_err(CompareError::Output)
}

/// Runs the command.
pub fn run(args: &Args, clock: &dyn Clock) -> Result<(), CompareError> {
    if let Some(half) = args.cities {
        return cities::run(args, half, clock);
    }
    let ours = args.ours()?;
    args.variants()?;
    let loading = bar(0, "driving times");
    let step = || loading.inc(1);
    let city = match args.files() {
        Some(files) => files::read_city(&files, &step)?,
        None => city::town(TownSpec::TOWN, &step)?,
    };
    loading.finish_and_clear();
    let stands = city.stands.len();
    let fleets = match (args.cars.as_slice(), args.demand.is_some()) {
        ([], true) => vec![stands],
        ([], false) => vec![TOWN_CARS],
        (cars, _) => cars.to_vec(),
    };
    if let Some(cars) = fleets.iter().copied().find(|cars| *cars > stands || *cars == 0) {
        return Err(CompareError::Cars { cars, stands });
    }
    let worlds =
        if args.realism { Realism::switches() } else { vec![("kind world", Realism::NONE)] };
    let tables_n = (fleets.len() * worlds.len()) as u64;
    let running = bar(tables_n * compare::steps(args, &ours), "comparing");
    let mut tables: Vec<Table> = Vec::new();
    for cars in fleets {
        for &(name, realism) in &worlds {
            let world = compare::World { name, realism };
            tables.push(compare::table(&city, args, &ours, cars, world, clock, &running));
        }
    }
    running.finish_and_clear();
    let report = report::Report {
        city: city.name,
        requests: args.extra_riders().total(city.requests.len()),
        left_out: city.left_out,
        seeds: args.seeds,
        patience_s: args.patience_s,
        policy_changes: ours.changes(),
        command: std::env::args().collect::<Vec<_>>().join(" "),
        tables,
    };
    print(&report, args.json, report::Report::markdown)?;
    match &args.report {
        Some(path) => {
            report.write(path).map_err(|source| CompareError::Report { path: path.clone(), source })
        }
        None => Ok(()),
    }
}
