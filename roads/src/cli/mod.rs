//! `hansom roads`: parses the flags and runs the subcommands.

mod check;
mod eta;
mod eval;
mod make;
pub(crate) mod output;
pub(crate) mod search;

use crate::build::BuildError;
use crate::file::FileError;
use crate::roads::{OFF_ROAD_MAX_M, Roads, Settings};
use crate::routing::index::SnapError;
use clap::Subcommand;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use proto::Point;
use proto::units::Clock;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

const EXAMPLES: &str = "\
Examples:
  A city from OpenStreetMap, and a drive in it
    hansom roads build porto_portugal.osm.pbf -o porto.roads
    hansom roads eta porto.roads 41.1496,-8.6110 41.1621,-8.6220

  A network from two tables, gzipped or not
    hansom roads build nodes.csv.gz edges.csv.gz -o manhattan.roads

  Check the times, measure the place search, compare with real trips
    hansom roads check porto.roads
    hansom roads search porto.roads
    hansom roads eval porto.roads --trips trips.csv.gz

  A node that uses these roads
    hansom node --single --roads porto.roads";

/// Driving times on real streets: build, query, check and measure.
#[derive(Debug, Subcommand)]
#[command(after_long_help = EXAMPLES)]
pub enum Command {
    /// Build a file of streets from a map.
    Build(make::Args),
    /// Print the driving time from one place to another.
    Eta(eta::Args),
    /// Compare random drives with Dijkstra's algorithm, to the millisecond.
    Check(check::Args),
    /// Compare estimates with recorded trips, by road and by straight line, and measure what nodes
    /// would learn from them.
    Eval(eval::Args),
    /// Measure how often and how fast the place search finds random addresses.
    Search(search::Args),
}

/// The file of streets and its settings, for every command except `build`.
#[derive(Debug, clap::Args)]
struct RoadFileArgs {
    /// A file written by `hansom roads build`.
    #[arg(value_name = "CITY.roads")]
    roads: PathBuf,
    /// Refuse places that are farther than this from any street, in metres.
    #[arg(long, value_name = "METRES", default_value_t = OFF_ROAD_MAX_M)]
    off_road_max_m: u32,
    /// Scale all driving times to this percentage of those in the file. A map has speed limits but
    /// no traffic; `hansom roads eval` prints the percentage that fits recorded trips.
    #[arg(long, value_name = "PERCENT", default_value_t = 100, value_parser = clap::value_parser!(u32).range(10..=1_000))]
    time_pct: u32,
}

impl RoadFileArgs {
    fn open(&self) -> Result<Roads, Failure> {
        let Self { off_road_max_m, time_pct, .. } = *self;
        Ok(Roads::open(&self.roads, &Settings { off_road_max_m, time_pct })?)
    }
}

/// A drive whose real time is known.
#[derive(Debug, Clone, Copy)]
pub struct Drive {
    /// The hour of the week, from 0 to 167.
    pub hour: u8,
    pub ends: [Point; 2],
    /// The estimate of the map.
    pub plain_ms: u64,
    /// See [`Roads::is_at_speed_limits`].
    pub is_at_speed_limits: bool,
    pub took_ms: u64,
}

/// Learns from the first drives as nodes do, and returns its estimates for the others in
/// milliseconds.
pub type Learner = fn(&[Drive], &[Drive]) -> Vec<u64>;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Build(#[from] BuildError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    OffRoad(#[from] SnapError),
    #[error("cannot write the result: {0}")]
    Output(#[from] std::io::Error),
    #[error("cannot write the result: {0}")]
    Json(#[from] serde_json::Error),
    #[error("{0}")]
    Trips(eval::TripsError),
    #[error("{wrong} of {compared} driving times differ from Dijkstra's algorithm")]
    Wrong { wrong: u64, compared: u64 },
}

/// Runs a command. The exit status is 0 on success and 1 on failure.
pub fn run(command: Command, clock: &dyn Clock, learner: Learner) -> ExitCode {
    let done = match command {
        Command::Build(args) => make::run(args, clock),
        Command::Eta(args) => eta::run(&args),
        Command::Check(args) => check::run(&args, clock),
        Command::Eval(args) => eval::run(&args, learner),
        Command::Search(args) => search::run(&args, clock),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            crate::cli::output::print_message(format_args!("hansom roads: {failure}"));
            ExitCode::FAILURE
        }
    }
}

/// Prints a result, as text or as JSON.
fn print_result<T: serde::Serialize>(
    json: bool,
    value: &T,
    text: impl FnOnce() -> String,
) -> Result<(), Failure> {
    let text = if json { serde_json::to_string_pretty(value)? } else { text() };
    Ok(crate::cli::output::print(&format!("{text}\n"))?)
}

/// Returns a progress bar on stderr. It is hidden if stderr is not a terminal.
fn progress_bar(length: u64, template: &str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(Some(length), ProgressDrawTarget::stderr());
    // The templates are constants and valid. A bar without style would also work.
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style.progress_chars("=> "));
    }
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}

/// Parses latitude and longitude in degrees, separated by a comma.
fn parse_point(text: &str) -> Result<Point, String> {
    let (lat, lng) = text.split_once(',').ok_or("expected LAT,LNG in degrees")?;
    let degrees = |text: &str| text.trim().parse::<f64>().map_err(|error| error.to_string());
    Point::from_degrees(degrees(lat)?, degrees(lng)?).map_err(|error| error.to_string())
}

/// Returns the value that `percent` of all values do not exceed. `sorted` must be in ascending
/// order and not empty.
fn percentile(sorted: &[f64], percent: usize) -> f64 {
    sorted[(sorted.len() - 1) * percent / 100]
}
