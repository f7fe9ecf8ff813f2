//! A city made from traces of real taxis: their rides, and streets as fast as they drove. There is
//! no map in the traces, so the streets are a grid over the area.

use super::layout::Grid;
use super::town::{Town, mean_ms};
use crate::CompareError;
use crate::args::CitySplit;
use crate::city::Request;
use proto::Point;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use roads::demand::{TRACE_STEP_S, read_traces};
use roads::{Matrix, metres};
use std::path::Path;

/// The file with the traces.
const FILE: &str = "trips.csv.gz";
/// Distance between two junctions, in metres.
const BLOCK_M: u32 = 250;
/// Upper limit of the junctions in a row and of the rows: 25 km. A position far away is an error of
/// the GPS.
const SIDE_MAX: f64 = 100.0;
/// Positions from which the speed around a junction is known. With fewer, it has the mean speed.
const SPEED_SAMPLES_MIN: u32 = 8;
/// A taxi that moves farther between two positions has lost the GPS, in metres.
const STEP_MAX_M: f64 = 500.0;
/// Length of the demand, in milliseconds. The traces have about as much.
const WINDOW_MS: u64 = 40 * 60_000;
/// Time that the riders spend in cars, in percent of the time of all cars.
const LOAD_PCT: u64 = 110;
/// How often each ride is in the pool.
const COPIES: usize = 40;

/// Metres and seconds that taxis drove around a junction.
#[derive(Debug, Clone, Copy, Default)]
struct SpeedSamples {
    metres: f64,
    steps: u32,
}

impl SpeedSamples {
    fn add(&mut self, metres: f64) {
        self.metres += metres;
        self.steps += 1;
    }

    /// Returns the speed in whole km/h, from 5 to 100.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "5 to 100")]
    fn kmh(self) -> u32 {
        let seconds = f64::from(self.steps.max(1)) * f64::from(TRACE_STEP_S);
        (self.metres / seconds * 3.6).clamp(5.0, 100.0).round() as u32
    }
}

/// Reads the traces of a directory. Every second ride belongs to the half that tunes.
pub fn read_town(
    directory: &Path,
    half: CitySplit,
    step: &(dyn Fn() + Sync),
) -> Result<Town, CompareError> {
    let lines = read_traces(&directory.join(FILE))?;
    let grid = grid(&lines);
    let mut driven = vec![SpeedSamples::default(); grid.junctions() as usize];
    let mut mean = SpeedSamples::default();
    for pair in lines.iter().flat_map(|line| line.windows(2)) {
        let metres = metres(pair[0], pair[1]);
        if metres <= STEP_MAX_M
            && let Some(junction) = nearest(&grid, pair[0])
        {
            driven[junction as usize].add(metres);
            mean.add(metres);
        }
    }
    let kmh = |junction: u32| {
        let here = driven[junction as usize];
        if here.steps < SPEED_SAMPLES_MIN { mean.kmh() } else { here.kmh() }
    };
    let network = Matrix::new(&grid.map(|from, to| kmh(from).midpoint(kmh(to))), step)?;
    let ends =
        |line: &Vec<Point>| Some((nearest(&grid, *line.first()?)?, nearest(&grid, *line.last()?)?));
    let rides: Vec<(u32, u32)> = lines
        .iter()
        .skip(usize::from(half == CitySplit::Holdout))
        .step_by(2)
        .filter_map(ends)
        .filter(|(from, to)| from != to)
        .collect();
    if rides.is_empty() {
        return Err(CompareError::OffRoad("ride"));
    }
    // Each trace has its own taxi, nearly always.
    let cars = lines.len();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let pool = rides.iter().cycle().take(rides.len() * COPIES);
    let pool = pool.map(|(from, to)| {
        let at_ms = rng.random_range(0..WINDOW_MS);
        Request::new(at_ms, *from, *to)
    });
    let pool: Vec<Request> = pool.collect();
    let riders = cars as u64 * WINDOW_MS * LOAD_PCT / 100 / mean_ms(&network, &pool);
    let riders = usize::try_from(riders).unwrap_or_default();
    let stands = pool.iter().map(|ride| ride.to).collect();
    let name = "traces of taxis".to_owned();
    Ok(Town::new(name, network, pool, stands, riders, cars))
}

/// Returns a grid over all positions.
fn grid(lines: &[Vec<Point>]) -> Grid {
    let all = || lines.iter().flatten();
    let south = all().map(|place| place.lat()).fold(90.0, f64::min);
    let west = all().map(|place| place.lng()).fold(180.0, f64::min);
    let south_west = (south, west);
    let corner = Grid { columns: 1, rows: 1, block_m: BLOCK_M, south_west };
    let mut most = (0.0_f64, 0.0_f64);
    for place in all() {
        let (north_m, east_m) = corner.metres_of(*place);
        most = (most.0.max(north_m), most.1.max(east_m));
    }
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "0 to 100")]
    let junctions = |metres: f64| (metres / f64::from(BLOCK_M)).min(SIDE_MAX) as u32 + 2;
    Grid { columns: junctions(most.1), rows: junctions(most.0), ..corner }
}

/// Returns the junction nearest to a place. `None` outside the grid.
fn nearest(grid: &Grid, place: Point) -> Option<u32> {
    let (north_m, east_m) = grid.metres_of(place);
    let line = |metres: f64, lines: u32| {
        let at = (metres / f64::from(BLOCK_M)).round();
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "saturates")]
        let line = at as u32;
        (0.0..f64::from(lines)).contains(&at).then_some(line)
    };
    Some(line(north_m, grid.rows)? * grid.columns + line(east_m, grid.columns)?)
}
