//! `hansom roads eval`: compares estimates with recorded taxi trips.

use super::{Drive, Failure, Learner, RoadFileArgs, percentile, print_result, progress_bar};
use crate::geometry::metres;
use crate::input::SourceError;
use crate::roads::Roads;
use crate::table::Table as Rows;
use comfy_table::{CellAlignment, Table, presets};
use indicatif::ProgressBar;
use proto::Point;
use serde::Serialize;
use std::path::{Path, PathBuf};

/// Flags of `hansom roads eval`.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    city: RoadFileArgs,
    /// Table (.csv or .csv.gz) with a column POLYLINE, which has the positions of a trip as JSON
    /// `[[lng, lat], ...]`, as in the taxi data of Porto.
    #[arg(long)]
    trips: PathBuf,
    /// Time from one position to the next, in seconds.
    #[arg(long, default_value_t = 15)]
    every_s: u32,
    /// Skip trips shorter than this, in seconds.
    #[arg(long, default_value_t = 60)]
    at_least_s: u32,
    /// Speed along the road that the straight-line estimate assumes, in centimetres per second (a
    /// policy's `speed_cms`).
    #[arg(long, default_value_t = 600)]
    speed_cms: u32,
    /// Length of the road that the straight-line estimate assumes, in percent of the straight line
    /// (the policy's `detour_pct`).
    #[arg(long, default_value_t = 130)]
    detour_pct: u32,
    /// Print the figures as JSON.
    #[arg(long)]
    json: bool,
}

/// Why the trips cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum TripsError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error("trip {row}: {source}")]
    Polyline { row: usize, source: serde_json::Error },
    #[error("only {usable} of {read} trips can be used; at least {TRIPS_MIN} are needed")]
    TooFew { usable: usize, read: usize },
}

/// A recorded trip with its estimates.
#[derive(Debug, Clone)]
struct Trip {
    drive: Drive,
    real_s: f64,
    straight_s: f64,
    roads_s: f64,
    /// Estimate by road in a city that has learned nothing yet.
    initial_s: f64,
    /// Estimate by road, after learning from other trips.
    taught_s: f64,
}

type Estimate = fn(&Trip) -> f64;

/// Errors of one kind of estimate, in seconds.
#[derive(Debug, Serialize)]
struct ErrorStats {
    estimate: String,
    trips: usize,
    median_abs_s: f64,
    p90_abs_s: f64,
    /// Mean of the estimate minus the real time.
    bias_s: f64,
    /// Median of the error relative to the real time, in percent.
    median_abs_pct: f64,
}

#[derive(Debug, Default, Serialize)]
struct Evaluation {
    read: usize,
    too_short: usize,
    off_road: usize,
    median_trip_s: f64,
    /// The value of `--time-pct` that fits these trips.
    time_pct: f64,
    rows: Vec<ErrorStats>,
}

pub(super) fn run(args: &Args, learner: Learner) -> Result<(), Failure> {
    let roads = args.city.open()?;
    let mut found = Evaluation::default();
    let mut trips = read_trips(args, &args.trips, &roads, &mut found).map_err(Failure::Trips)?;
    if trips.len() < TRIPS_MIN {
        let usable = trips.len();
        return Err(Failure::Trips(TripsError::TooFew { usable, read: found.read }));
    }
    // Every second trip is for fitting and learning, the others are for evaluation.
    let drives: Vec<Drive> = trips.iter().map(|trip| trip.drive).collect();
    let taught: Vec<Drive> = drives.iter().step_by(2).copied().collect();
    let estimates = learner(&[], &drives).into_iter().zip(learner(&taught, &drives));
    for (trip, (initial_ms, taught_ms)) in trips.iter_mut().zip(estimates) {
        (trip.initial_s, trip.taught_s) = (seconds(initial_ms), seconds(taught_ms));
    }
    let mut reals: Vec<f64> = trips.iter().map(|trip| trip.real_s).collect();
    reals.sort_by(f64::total_cmp);
    found.median_trip_s = percentile(&reals, 50);
    let fit: Vec<Trip> = trips.iter().step_by(2).cloned().collect();
    let holdout: Vec<Trip> = trips.iter().skip(1).step_by(2).cloned().collect();
    let kinds: [(&str, Estimate); 4] = [
        ("straight line", |trip| trip.straight_s),
        ("roads", |trip| trip.roads_s),
        ("roads, in a new city", |trip| trip.initial_s),
        ("roads, after learning from the even trips", |trip| trip.taught_s),
    ];
    for (name, estimate) in kinds.iter().take(2) {
        found.rows.push(error_stats(&format!("{name}, all trips"), &trips, *estimate, 1.0));
    }
    for (name, estimate) in &kinds {
        found.rows.push(error_stats(&format!("{name}, odd trips"), &holdout, *estimate, 1.0));
    }
    for (name, estimate) in &kinds {
        let factor = correction_factor(&fit, *estimate);
        let name = format!("{name}, x {factor:.2}, odd trips");
        found.rows.push(error_stats(&name, &holdout, *estimate, factor));
    }
    found.time_pct = (f64::from(args.city.time_pct) * correction_factor(&fit, kinds[1].1)).round();
    print_result(args.json, &found, || format_evaluation(&found))
}

/// Minimum number of trips that give a meaningful result.
const TRIPS_MIN: usize = 4;

/// Returns the factor that corrects an estimate: the median of real time over estimate.
fn correction_factor(trips: &[Trip], estimate: Estimate) -> f64 {
    let mut ratios: Vec<f64> = trips.iter().map(|t| t.real_s / estimate(t).max(1.0)).collect();
    ratios.sort_by(f64::total_cmp);
    percentile(&ratios, 50)
}

/// Reads the usable trips. They all count as trips of one hour.
fn read_trips(
    args: &Args,
    path: &Path,
    roads: &Roads,
    found: &mut Evaluation,
) -> Result<Vec<Trip>, TripsError> {
    let rows = Rows::open(path, &["POLYLINE"], &ProgressBar::hidden())?;
    let polyline = rows.column("POLYLINE")?;
    let rows = rows.collect(|row| Ok(row.text(polyline).to_owned()))?;
    found.read = rows.len();
    let bar = progress_bar(rows.len() as u64, "{elapsed_precise} [{bar:40}] {pos}/{len} trips");
    let mut trips = Vec::new();
    for (row, polyline) in rows.iter().enumerate() {
        bar.inc(1);
        let positions: Vec<(f64, f64)> = serde_json::from_str(polyline)
            .map_err(|source| TripsError::Polyline { row: row + 1, source })?;
        let positions: Vec<Point> = positions
            .into_iter()
            .filter_map(|(lng, lat)| Point::from_degrees(lat, lng).ok())
            .collect();
        let real_ms = positions.len().saturating_sub(1) as u64 * u64::from(args.every_s) * 1_000;
        if positions.len() < 2 || real_ms < u64::from(args.at_least_s) * 1_000 {
            found.too_short += 1;
            continue;
        }
        let from = positions[0];
        let to = positions[positions.len() - 1];
        let Ok(eta_ms) = roads.eta_ms(from, to) else {
            found.off_road += 1;
            continue;
        };
        let road_cm = metres(from, to) * f64::from(args.detour_pct);
        trips.push(Trip {
            drive: Drive {
                hour: 0,
                ends: [from, to],
                plain_ms: eta_ms,
                is_at_speed_limits: roads.is_at_speed_limits(),
                took_ms: real_ms,
            },
            real_s: seconds(real_ms),
            straight_s: road_cm / f64::from(args.speed_cms.max(1)),
            roads_s: seconds(eta_ms),
            initial_s: 0.0,
            taught_s: 0.0,
        });
    }
    bar.finish_and_clear();
    Ok(trips)
}

#[expect(clippy::cast_precision_loss, reason = "no drive takes 2^52 ms")]
fn seconds(ms: u64) -> f64 {
    ms as f64 / 1_000.0
}

fn error_stats(name: &str, trips: &[Trip], estimate: Estimate, factor: f64) -> ErrorStats {
    let off: Vec<f64> = trips.iter().map(|trip| estimate(trip) * factor - trip.real_s).collect();
    let sorted = |values: &mut dyn Iterator<Item = f64>| {
        let mut values: Vec<f64> = values.collect();
        values.sort_by(f64::total_cmp);
        values
    };
    let sizes = sorted(&mut off.iter().map(|off_s| off_s.abs()));
    let shares = sorted(&mut off.iter().zip(trips).map(|(off_s, trip)| off_s.abs() / trip.real_s));
    #[expect(clippy::cast_precision_loss, reason = "few trips")]
    let bias_s = off.iter().sum::<f64>() / off.len() as f64;
    ErrorStats {
        estimate: name.to_owned(),
        trips: trips.len(),
        median_abs_s: percentile(&sizes, 50),
        p90_abs_s: percentile(&sizes, 90),
        bias_s,
        median_abs_pct: percentile(&shares, 50) * 100.0,
    }
}

fn format_evaluation(found: &Evaluation) -> String {
    let mut table = Table::new();
    table.load_style(presets::UTF8_BORDERS_ONLY);
    table.set_header([
        "estimate",
        "trips",
        "median |error|, s",
        "of the trip, %",
        "p90 |error|, s",
        "bias, s",
    ]);
    for row in &found.rows {
        let whole = |figure: f64| format!("{figure:.0}");
        table.add_row([
            row.estimate.clone(),
            row.trips.to_string(),
            whole(row.median_abs_s),
            whole(row.median_abs_pct),
            whole(row.p90_abs_s),
            format!("{:+.0}", row.bias_s),
        ]);
    }
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    let Evaluation { read, too_short, off_road, median_trip_s, time_pct, .. } = found;
    format!(
        "{read} trips read, {too_short} too short, {off_road} off the roads; the median trip took {median_trip_s:.0} s.\n\
         Factors and learned times come from the even trips (the first, the third, ...). A factor is\n\
         the median of real time over estimate. Best fit: --time-pct {time_pct:.0}\n{table}"
    )
}
