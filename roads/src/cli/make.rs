//! `hansom roads build`.

use super::{Failure, print_result, progress_bar};
use crate::build::{BuildInput, build};
use crate::report::Addresses;
use proto::units::Clock;
use std::path::PathBuf;

/// Flags of `hansom roads build`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// One OpenStreetMap file (.osm.pbf, .osm or .osm.gz), and optionally a table of further
    /// addresses (columns LON,LAT,NUMBER,STREET,CITY,POSTCODE, or the GeoJSON lines of
    /// OpenAddresses); or two tables (.csv or .csv.gz), in any order: nodes (columns node,lat,lon;
    /// node counts from 0) and directed edges (columns from,to,length_km,travel_time_s). The
    /// content of a file decides its format, not its name.
    #[arg(required = true, num_args = 1..=2, value_name = "SOURCE")]
    sources: Vec<PathBuf>,
    /// File to write the streets to.
    #[arg(short, long, value_name = "CITY.roads")]
    output: PathBuf,
    /// Cars drive on the left, so turns to the right cost more.
    #[arg(long)]
    left_hand: bool,
    /// Use the streets and turns that the map reserves for taxis or public service vehicles. All
    /// cars get the same routes and prices, so all need the licence.
    #[arg(long)]
    taxi_lanes: bool,
    /// Print the report as JSON.
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: Args, clock: &dyn Clock) -> Result<(), Failure> {
    let began = clock.mono();
    let bar = progress_bar(0, "{elapsed_precise} [{bar:40}] {bytes}/{total_bytes} {msg}");
    let Args { sources, output, left_hand, taxi_lanes, json } = args;
    let mut report = build(&BuildInput { sources, left_hand, taxi_lanes }, &output, &bar)?;
    bar.finish_and_clear();
    report.took_ms = clock.mono().since(began);
    report.peak_kb = peak_kb();
    let mut lines = vec![report.table().to_string()];
    if let Some(Addresses { errors, unknown_streets, .. }) = &report.addresses {
        lines.extend(errors.iter().map(|error| format!("skipped {error}")));
        for (street, rows) in unknown_streets {
            lines.push(format!("the map lacks the street {street:?}; rows: {rows}"));
        }
    }
    print_result(json, &report, || lines.join("\n"))
}

/// Returns the peak memory of this process in kB; `None` if the system does not report it.
fn peak_kb() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().split(' ').next()?.parse().ok()
}
