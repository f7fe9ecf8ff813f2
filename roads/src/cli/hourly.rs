//! `hansom roads eval --hourly`: measures what nodes learn from trips, on a network whose driving
//! times are known for each hour. A trip takes the fastest way of its hour, without noise.

use super::{Drive, Failure, Learner, print_result};
use crate::geometry::{metres, number, whole};
use crate::input::{SourceError, open};
use crate::map::Road;
use crate::routing::hierarchy::{Direction, Hierarchy, Times};
use cch::INF_WEIGHT;
use comfy_table::{Table, presets};
use indicatif::ProgressBar;
use proto::Point;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::Path;

/// The tables of driving times, and their days of the week from 0 for Monday.
const DAYS: [(&str, u8); 3] = [("week", 4), ("sat", 5), ("sun", 6)];
/// The trips of each hour that are learned from, and those that are estimated. They begin at
/// different junctions.
const TAUGHT: usize = 110;
const ASKED: usize = 58;
/// Nodes learn from no shorter trip, in milliseconds.
const TRIP_MIN_MS: u32 = 120_000;
/// The least time for a metre, in milliseconds: 110 km/h. The data has streets that take no time.
const METRE_MIN_MS: f64 = 3_600.0 / 110.0;
/// The time for a metre on the map that has one speed, in milliseconds: 20 km/h.
const METRE_MS: f64 = 180.0;

/// A network with hourly driving times.
struct Hourly {
    junctions: Vec<Point>,
    hierarchy: Hierarchy,
    /// The length of each road, in metres.
    lengths_m: Vec<u32>,
    /// Each hour of the week that is known, with the milliseconds of each road.
    hours: Vec<(u8, Vec<u32>)>,
}

/// A trip between two junctions.
struct Trip {
    hour: u8,
    ends: [u32; 2],
    took_ms: u32,
}

/// Mean absolute errors on one map, in seconds.
#[derive(Debug, Serialize)]
struct Row {
    map: &'static str,
    taught: usize,
    asked: usize,
    plain_s: f64,
    /// With the one factor that is best for the trips that were learned from.
    fixed_s: f64,
    /// With the learned hours, but without cells.
    hours_s: f64,
    learned_s: f64,
    /// How much less `learned_s` is than `fixed_s`, in percent.
    less_pct: f64,
    /// How much longer the learned estimates are than the true times, in sum and in percent.
    bias_pct: f64,
}

pub(super) fn run(dir: &Path, learner: Learner, json: bool) -> Result<(), Failure> {
    let city = Hourly::read(dir)?;
    let (taught, asked) = city.trips();
    if taught.is_empty() || asked.is_empty() {
        return Err(Failure::NoTrips);
    }
    let mean_ms = |road: usize| {
        let sum_ms: f64 = city.hours.iter().map(|(_, ms)| f64::from(ms[road])).sum();
        sum_ms / f64::from(number(city.hours.len()))
    };
    let compare = |map, road_ms: &dyn Fn(usize) -> f64, taught_max: usize| {
        let weights = (0..city.lengths_m.len()).map(|road| whole(road_ms(road)).max(1));
        let times = city.hierarchy.customize(&weights.collect::<Vec<u32>>());
        let drive = |trip: &Trip| city.drive(&times, trip);
        let step = (taught.len() / taught_max).max(1);
        let taught: Vec<Drive> = taught.iter().step_by(step).take(taught_max).map(drive).collect();
        row(map, learner, &taught, &asked.iter().map(drive).collect::<Vec<_>>())
    };
    let rows = [
        compare("the weekly mean of each street", &mean_ms, usize::MAX),
        compare("one speed", &|road| f64::from(city.lengths_m[road]) * METRE_MS, usize::MAX),
        compare("three times the mean speeds", &|road| mean_ms(road) / 3.0, 200),
    ];
    print_result(json, &rows, || text(&rows))
}

impl Hourly {
    fn read(dir: &Path) -> Result<Self, Failure> {
        let points: Vec<(u32, f64, f64)> = rows(dir, "points")?;
        let junctions = points.iter().map(|(_, lat, lng)| Point::from_degrees(*lat, *lng).ok());
        let junctions: Vec<Point> = junctions.collect::<Option<_>>().ok_or(Failure::Tables)?;
        let mut edges: Vec<(usize, u32, u32)> = rows(dir, "edges")?;
        // The hierarchy has the roads in the order of the junctions that they leave.
        edges.sort_by_key(|(_, from, _)| *from);
        let mut out = vec![Vec::new(); junctions.len()];
        for (_, from, to) in &edges {
            let [from, to] = [from, to].map(|junction| junction.wrapping_sub(1));
            let ends = junctions.get(from as usize).zip(junctions.get(to as usize));
            let (a, b) = ends.ok_or(Failure::Tables)?;
            out[from as usize].push(Road { from, to, metres: whole(metres(*a, *b)), ms: 1 });
        }
        let lengths_m: Vec<u32> = out.iter().flatten().map(|road| road.metres).collect();
        let mut hours = Vec::new();
        for (name, day) in DAYS {
            let table: Vec<Vec<f64>> = rows(dir, name)?;
            for hour in 0..24 {
                let road_ms = |((edge, ..), length_m): (&(usize, u32, u32), &u32)| {
                    let seconds = table.get(edge.checked_sub(1)?)?.get(1 + usize::from(hour))?;
                    Some(whole((seconds * 1_000.0).max(f64::from(*length_m) * METRE_MIN_MS)).max(1))
                };
                let ms: Option<Vec<u32>> = edges.iter().zip(&lengths_m).map(road_ms).collect();
                hours.push((day * 24 + hour, ms.ok_or(Failure::Tables)?));
            }
        }
        if junctions.len() < 2 {
            return Err(Failure::Tables);
        }
        let (hierarchy, _) = Hierarchy::of_junctions(&junctions, &out);
        Ok(Self { junctions, hierarchy, lengths_m, hours })
    }

    /// Returns random trips in the order of their hours: from even junctions, and from odd ones.
    fn trips(&self) -> (Vec<Trip>, Vec<Trip>) {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let junctions = number(self.junctions.len());
        let mut trips = Vec::new();
        for (hour, weights) in &self.hours {
            let times = self.hierarchy.customize(weights);
            for n in 0..TAUGHT + ASKED {
                let from = rng.random_range(0..junctions / 2) * 2 + u32::from(n >= TAUGHT);
                let ends = [from, rng.random_range(0..junctions)];
                trips.push(Trip { hour: *hour, ends, took_ms: self.ms(&times, ends) });
            }
        }
        trips.retain(|trip| (TRIP_MIN_MS..INF_WEIGHT).contains(&trip.took_ms));
        trips.into_iter().partition(|trip| trip.ends[0].is_multiple_of(2))
    }

    fn ms(&self, times: &Times, [from, to]: [u32; 2]) -> u32 {
        self.hierarchy.times(times, Direction::Out, &[(from, 0)], &[to])[0]
    }

    /// Returns a trip with its estimate by a map that has these times.
    fn drive(&self, times: &Times, trip: &Trip) -> Drive {
        Drive {
            hour: trip.hour,
            ends: trip.ends.map(|junction| self.junctions[junction as usize]),
            plain_ms: self.ms(times, trip.ends).into(),
            took_ms: trip.took_ms.into(),
        }
    }
}

/// Reads a table without a header.
fn rows<T: DeserializeOwned>(dir: &Path, name: &str) -> Result<Vec<T>, SourceError> {
    let path = dir.join(format!("{name}.csv.gz"));
    let input = open(&path, &ProgressBar::hidden())?;
    let rows = csv::ReaderBuilder::new().has_headers(false).from_reader(input).into_deserialize();
    rows.collect::<Result<_, _>>().map_err(|source| SourceError::Table { path, source })
}

#[expect(clippy::cast_precision_loss, reason = "no drive takes 2^52 ms, and there are few")]
fn row(map: &'static str, learner: Learner, taught: &[Drive], asked: &[Drive]) -> Row {
    let error_s = |estimates: &[u64]| {
        let errors = estimates.iter().zip(asked).map(|(ms, drive)| ms.abs_diff(drive.took_ms));
        errors.sum::<u64>() as f64 / asked.len() as f64 / 1_000.0
    };
    let scaled = |pct: u64| asked.iter().map(|it| it.plain_ms * pct / 100).collect::<Vec<u64>>();
    let best_pct = (1..=1_000).min_by_key(|pct| {
        taught.iter().map(|it| it.took_ms.abs_diff(it.plain_ms * pct / 100)).sum::<u64>()
    });
    let in_one_cell = |drives: &[Drive]| {
        drives.iter().map(|it| Drive { ends: [taught[0].ends[0]; 2], ..*it }).collect::<Vec<_>>()
    };
    let learned = learner(taught, asked);
    let (fixed_s, learned_s) = (error_s(&scaled(best_pct.unwrap_or(100))), error_s(&learned));
    let took_ms: u64 = asked.iter().map(|drive| drive.took_ms).sum();
    Row {
        map,
        taught: taught.len(),
        asked: asked.len(),
        plain_s: error_s(&scaled(100)),
        fixed_s,
        hours_s: error_s(&learner(&in_one_cell(taught), &in_one_cell(asked))),
        learned_s,
        less_pct: 100.0 - 100.0 * learned_s / fixed_s,
        bias_pct: 100.0 * learned.iter().sum::<u64>() as f64 / took_ms as f64 - 100.0,
    }
}

fn text(rows: &[Row]) -> String {
    let mut table = Table::new();
    table.load_preset(presets::UTF8_BORDERS_ONLY);
    let errors = ["plain", "best fixed factor", "hours", "hours and cells"];
    table.set_header(
        [&["the map has", "trips"][..], &errors, &["less than fixed", "bias"]].concat(),
    );
    for row in rows {
        let errors = [row.plain_s, row.fixed_s, row.hours_s, row.learned_s];
        let cells = [row.map.to_owned(), row.taught.to_string()].into_iter();
        let cells = cells.chain(errors.map(|error_s| format!("{error_s:.0} s")));
        let shares = [format!("{:.0} %", row.less_pct), format!("{:+.1} %", row.bias_pct)];
        table.add_row(cells.chain(shares).collect::<Vec<String>>());
    }
    format!("Mean absolute errors on {} trips that were not learned from.\n{table}", rows[0].asked)
}
