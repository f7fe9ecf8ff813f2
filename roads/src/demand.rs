//! Reads the tables of a city: rides, stands and published results. Columns are found by name:
//!
//! | table | columns |
//! |---|---|
//! | rides | `pickup_time` (`2013-11-18 16:00:00`, a spreadsheet's date, or seconds), and for pickup and drop-off each `pickup_node_lat, pickup_node_lon` or else `pickup_lat, pickup_lon`; `passengers` is optional |
//! | stands | `node_lat, node_lon` or else `lat, lon` |
//! | published results | `fleet, policy, rate, wait_mean, wait_p95` |
//! | traces | `POLYLINE`: a JSON list of positions, each longitude and latitude, every 15 s |
//!
//! A table may give a place twice: by GPS, and as the nearest junction (`*_node_*`). Then the
//! junction is used, as in the published results that ours are compared with.

use crate::input::SourceError;
use crate::table::{PointColumns, Table, bounded_number};
use files::{Row, TableError};
use indicatif::ProgressBar;
use jiff::civil::date;
use proto::Point;
use std::path::Path;

const RIDE_COLUMNS: [&str; 10] = [
    "pickup_time",
    "pickup_lat",
    "pickup_lon",
    "dropoff_lat",
    "dropoff_lon",
    "pickup_node_lat",
    "pickup_node_lon",
    "dropoff_node_lat",
    "dropoff_node_lon",
    "passengers",
];

/// The rides of a table are spread over at least a minute, and at most a year.
const SECONDS_SPAN_MIN: f64 = 60.0;
const DAYS_SPAN_MAX: f64 = 366.0;

/// One requested ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ride {
    /// Time of the request, in milliseconds since the first request.
    pub at_ms: u64,
    /// The place of the pickup.
    pub pickup: Point,
    /// The place of the drop-off.
    pub dropoff: Point,
    /// Number of people, at least 1. It is 1 if the table does not say.
    pub passengers: u8,
}

/// A published result of another dispatcher for a city.
#[derive(Debug, Clone, PartialEq, serde::Serialize)]
pub struct PublishedResult {
    /// Number of cars.
    pub fleet: u32,
    /// Name of the policy that assigned the cars.
    pub policy: String,
    /// Share of requests that were served, 0 to 1.
    pub served_share: f64,
    /// Mean time from request to pickup, in seconds.
    pub wait_mean_s: f64,
    /// 95th percentile of the time from request to pickup, in seconds.
    pub wait_p95_s: f64,
}

/// Reads the rides, in order of time.
pub fn read_rides(path: &Path) -> Result<Vec<Ride>, SourceError> {
    let table = open(path, &RIDE_COLUMNS)?;
    let at = table.column("pickup_time")?;
    let pickup = place_columns(&table, "pickup_")?;
    let dropoff = place_columns(&table, "dropoff_")?;
    let passengers = table.column("passengers").ok();
    let rows = table.collect(|row| {
        // Taximeters report 0 or nothing if the driver did not enter a number.
        let passengers: u8 = match passengers {
            Some(column) if !row.text(column).is_empty() => row.number(column)?,
            Some(_) | None => 1,
        };
        Ok((TimeCell::read(row, at)?, pickup.read(row)?, dropoff.read(row)?, passengers.max(1)))
    })?;
    let times: Vec<TimeCell> = rows.iter().map(|row| row.0).collect();
    let times_s = seconds(&times).map_err(|source| SourceError::table(path, source))?;
    let first_s = times_s.iter().copied().fold(f64::INFINITY, f64::min);
    let mut rides: Vec<Ride> = (times_s.into_iter().zip(rows))
        .map(|(at_s, (_, pickup, dropoff, passengers))| {
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "saturates"
            )]
            let at_ms = ((at_s - first_s) * 1_000.0).round() as u64;
            Ride { at_ms, pickup, dropoff, passengers }
        })
        .collect();
    rides.sort_by_key(|ride| ride.at_ms);
    Ok(rides)
}

/// What a `pickup_time` can mean. A number such as `46085.667` has both readings.
#[derive(Clone, Copy)]
struct TimeCell {
    line: u64,
    number: Option<f64>,
    /// Seconds since 1970. A time without an offset counts as UTC.
    calendar_s: Option<f64>,
}

impl TimeCell {
    fn read(row: &Row, column: usize) -> Result<Self, TableError> {
        let number = row.number(column).ok().filter(|number: &f64| number.is_finite());
        let calendar_s = match row.date_time(column) {
            Ok((at, offset)) => {
                let offset_s = f64::from(offset.map_or(0, |offset| offset.seconds()));
                Some(at.duration_since(date(1970, 1, 1).into()).as_secs_f64() - offset_s)
            }
            Err(_) if number.is_some() => None,
            Err(error) => return Err(error),
        };
        Ok(Self { line: row.line(), number, calendar_s })
    }
}

/// Returns all times in seconds. Only the whole column shows whether its numbers are seconds or
/// the days of a spreadsheet.
fn seconds(times: &[TimeCell]) -> Result<Vec<f64>, TableError> {
    let unclear = || TableError::Cell {
        line: times.iter().find(|it| it.number.is_some()).map_or(0, |it| it.line),
        column: "pickup_time".to_owned(),
        problem: "numbers can be seconds or days here; write all times like 2026-03-14 16:30:05"
            .to_owned(),
    };
    let numbers: Option<Vec<f64>> = times.iter().map(|it| it.number).collect();
    let calendar_s: Option<Vec<f64>> = times.iter().map(|it| it.calendar_s).collect();
    match (numbers, calendar_s) {
        (Some(seconds), None) | (None, Some(seconds)) => Ok(seconds),
        (None, None) => Err(unclear()),
        (Some(numbers), Some(calendar_s)) => {
            let first = numbers.iter().copied().fold(f64::INFINITY, f64::min);
            let span = numbers.iter().map(|number| number - first).fold(0.0, f64::max);
            if span > DAYS_SPAN_MAX || numbers.iter().all(|number| number.fract() == 0.0) {
                Ok(numbers)
            } else if span < SECONDS_SPAN_MIN {
                Ok(calendar_s)
            } else {
                Err(unclear())
            }
        }
    }
}

/// Time between two positions of a trace, in seconds.
pub const TRACE_STEP_S: u32 = 15;

/// Reads the positions of taxis with a rider, one list for each ride. Rides without a position are
/// left out.
pub fn read_traces(path: &Path) -> Result<Vec<Vec<Point>>, SourceError> {
    let table = open(path, &["POLYLINE"])?;
    let line = table.column("POLYLINE")?;
    let mut traces = table.collect(|row| {
        let places: Vec<(f64, f64)> = serde_json::from_str(row.text(line))
            .map_err(|error| row.error(line, error.to_string()))?;
        let places = places.into_iter().map(|(lng, lat)| Point::from_degrees(lat, lng));
        let places: Result<Vec<Point>, _> = places.collect();
        places.map_err(|error| row.error(line, error.to_string()))
    })?;
    traces.retain(|places| !places.is_empty());
    Ok(traces)
}

/// Reads the places where cars stand.
pub fn read_stands(path: &Path) -> Result<Vec<Point>, SourceError> {
    let table = open(path, &["lat", "lon", "node_lat", "node_lon"])?;
    let place = place_columns(&table, "")?;
    table.collect(|row| place.read(row))
}

pub fn read_published_results(path: &Path) -> Result<Vec<PublishedResult>, SourceError> {
    let table = open(path, &["fleet", "policy", "rate", "wait_mean", "wait_p95"])?;
    let fleet = table.column("fleet")?;
    let policy = table.column("policy")?;
    let rate = table.column("rate")?;
    let mean = table.column("wait_mean")?;
    let p95 = table.column("wait_p95")?;
    table.collect(|row| {
        Ok(PublishedResult {
            fleet: row.number(fleet)?,
            policy: row.text(policy).into(),
            served_share: bounded_number(row, rate, 1.0)?,
            wait_mean_s: bounded_number(row, mean, f64::MAX)?,
            wait_p95_s: bounded_number(row, p95, f64::MAX)?,
        })
    })
}

fn open(path: &Path, known: &[&str]) -> Result<Table, SourceError> {
    Table::open(path, known, &ProgressBar::hidden())
}

/// Returns the columns of a place: its junction if the table has one, else its GPS position.
fn place_columns(table: &Table, prefix: &str) -> Result<PointColumns, SourceError> {
    let node = if table.column(&format!("{prefix}node_lat")).is_ok() { "node_" } else { "" };
    let column = |name: &str| table.column(&format!("{prefix}{node}{name}"));
    Ok(PointColumns { lat: column("lat")?, lng: column("lon")? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::write::GzEncoder;
    use std::io::Write;
    use std::path::PathBuf;

    fn file(directory: &Path, name: &str, text: &str) -> PathBuf {
        let path = directory.join(name);
        let bytes = if name.ends_with(".gz") {
            let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(text.as_bytes()).unwrap();
            encoder.finish().unwrap()
        } else {
            text.as_bytes().to_vec()
        };
        std::fs::write(&path, bytes).unwrap();
        path
    }

    const RIDES: &str = "idx,pickup_time,pickup_lat,pickup_lon,dropoff_lat,dropoff_lon,pickup_node_lat,pickup_node_lon,dropoff_node_lat,dropoff_node_lon\n\
        0,2013-11-18 16:00:05,40.1,-73.1,40.2,-73.2,40.11,-73.11,40.21,-73.21\n\
        1,2013-11-18 16:00:00,40.3,-73.3,40.4,-73.4,40.31,-73.31,40.41,-73.41\n";

    #[test]
    fn rides_are_sorted_counted_from_the_first_and_taken_at_the_junction() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["rides.csv", "rides.csv.gz"] {
            let rides = read_rides(&file(dir.path(), name, RIDES)).unwrap();
            let at: Vec<_> = rides.iter().map(|ride| ride.at_ms).collect();
            assert_eq!(at, [0, 5_000], "{name}");
            assert_eq!(format!("{:?}", rides[1].pickup), "40.1100000,-73.1100000");
        }
    }

    #[test]
    fn rides_in_seconds_by_gps_alone_are_read_too() {
        let text =
            "pickup_time,pickup_lat,pickup_lon,dropoff_lat,dropoff_lon\n30,1,2,3,4\n31.5,1,2,3,4\n";
        let dir = tempfile::tempdir().unwrap();
        let rides = read_rides(&file(dir.path(), "d.csv", text)).unwrap();
        assert_eq!((rides[0].at_ms, rides[1].at_ms), (0, 1_500));
    }

    #[test]
    fn times_are_seconds_or_dates_or_the_days_of_a_spreadsheet() {
        let dir = tempfile::tempdir().unwrap();
        let second_ms = |[first, second]: [&str; 2]| {
            let header = "pickup_time,pickup_lat,pickup_lon,dropoff_lat,dropoff_lon";
            let text = format!("{header}\n{first},1,2,3,4\n{second},1,2,3,4\n");
            let rides = read_rides(&file(dir.path(), "d.csv", &text));
            rides.map(|rides| rides[1].at_ms).map_err(|error| error.to_string())
        };
        for times in [
            ["46085.666666667", "46085.708333333"],
            ["2026-03-04 16:00", "46085.708333333"],
            ["2026-03-04T16:00Z", "2026-03-04T18:00+01:00"],
            ["46085.5", "49685.5"],
        ] {
            assert_eq!(second_ms(times), Ok(3_600_000), "{times:?}");
        }
        assert_eq!(second_ms(["46085", "46090"]), Ok(5_000));
        for times in [["46085.5", "46185.5"], ["30", "2026-03-04 16:00"]] {
            let error = second_ms(times).unwrap_err();
            assert!(error.contains("line 2, column pickup_time: numbers"), "{error}");
        }
    }

    #[test]
    fn a_trace_is_a_list_of_places_and_an_empty_one_is_left_out() {
        let text = "TRIP_ID,POLYLINE\n1,\"[[-8.61, 41.16], [-8.62, 41.17]]\"\n2,[]\n";
        let dir = tempfile::tempdir().unwrap();
        let read = read_traces(&file(dir.path(), "t.csv", text)).unwrap();
        let place = |lat, lng| Point::from_degrees(lat, lng).unwrap();
        assert_eq!(read, [[place(41.16, -8.61), place(41.17, -8.62)]]);
        let wrong = "TRIP_ID,POLYLINE\n1,\"[[-8.61, 91.16]]\"\n";
        let error = read_traces(&file(dir.path(), "w.csv", wrong)).unwrap_err().to_string();
        assert!(error.contains("w.csv: line 2, column POLYLINE"), "{error}");
    }

    #[test]
    fn a_mistake_names_its_file_line_and_column() {
        let dir = tempfile::tempdir().unwrap();
        let cases = [
            ("lat,lon\n1,2\n3,x\n", "f.csv: line 3, column lon: 'x' is not a number"),
            ("lat,lon\n91,2\n", "line 2, column lat: latitude must be within"),
            ("lat,lng\n1,2\n", "f.csv: line 1: the header has no column lon"),
            ("lat,lon\n", "f.csv has no rows"),
            ("lat,lon\n1\n", "line 2, column lon: the row has 1 of 2 cells"),
        ];
        for (text, expected) in cases {
            let error = read_stands(&file(dir.path(), "f.csv", text)).unwrap_err().to_string();
            assert!(error.contains(expected), "{error:?} should contain {expected:?}");
        }
        let error = read_stands(&dir.path().join("none.csv")).unwrap_err().to_string();
        assert!(error.contains("none.csv"), "{error}");
        let broken = dir.path().join("broken.csv.gz");
        std::fs::write(&broken, b"\x1f\x8bnot gzip").unwrap();
        assert!(read_stands(&broken).is_err());
    }
}
