//! The streets of the invented cities, and where their riders come from and go. All streets form a
//! grid. The shapes differ in its size, in speeds, and in the places that attract riders.

use proto::Point;
use proto::units::METRES_PER_DEGREE;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use roads::{Map, Road};

/// Every so many streets, one is half as fast again.
const FAST_STREET_SPACING: u32 = 5;

/// The kind of an invented city, which decides its street layout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CityKind {
    /// Short blocks, slow streets, and one busy middle.
    Dense,
    /// A narrow city with three busy places in a row, as between mountains and the sea.
    Linear,
    /// Four busy places, with little between them.
    Polycentric,
    /// Long and fast streets. Most riders are at home.
    Suburban,
}

/// What differs between the kinds of cities.
#[derive(Debug, Clone, Copy)]
struct LayoutParams {
    /// Length of the streets, in metres.
    block_m: u32,
    /// Speeds of the slowest and of the fastest usual street, in km/h.
    kmh: (u32, u32),
    /// Straight length of a typical ride, in metres.
    ride_m: f64,
    /// Share of the places that are in a busy one, in percent, if a ride has no direction.
    busy_pct: u32,
    /// Size of the busy places, in percent of the longer side of the city.
    spread_pct: i64,
    /// The middles of the busy places, in percent of the way to the east and to the north.
    busy: &'static [(i64, i64)],
}

impl CityKind {
    /// Returns the name for tables.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Dense => "dense",
            Self::Linear => "linear",
            Self::Polycentric => "polycentric",
            Self::Suburban => "suburban",
        }
    }

    const fn layout_params(self) -> LayoutParams {
        match self {
            Self::Dense => LayoutParams {
                block_m: 200,
                kmh: (12, 22),
                ride_m: 2_500.0,
                busy_pct: 50,
                spread_pct: 16,
                busy: &[(50, 50)],
            },
            Self::Linear => LayoutParams {
                block_m: 200,
                kmh: (18, 32),
                ride_m: 4_000.0,
                busy_pct: 50,
                spread_pct: 5,
                busy: &[(15, 50), (50, 50), (85, 50)],
            },
            Self::Polycentric => LayoutParams {
                block_m: 350,
                kmh: (24, 42),
                ride_m: 5_000.0,
                busy_pct: 60,
                spread_pct: 5,
                busy: &[(25, 30), (70, 25), (30, 75), (75, 70)],
            },
            Self::Suburban => LayoutParams {
                block_m: 450,
                kmh: (30, 54),
                ride_m: 6_000.0,
                busy_pct: 30,
                spread_pct: 6,
                busy: &[(50, 50)],
            },
        }
    }
}

/// Junctions in rows from west to east, the southernmost row first.
#[derive(Debug, Clone, Copy)]
pub struct Grid {
    /// Number of junctions in a row.
    pub columns: u32,
    /// Number of rows.
    pub rows: u32,
    /// Distance between two neighbours, in metres.
    pub block_m: u32,
    /// Latitude and longitude of the first junction, in degrees.
    pub south_west: (f64, f64),
}

impl Grid {
    /// Returns the number of junctions.
    pub const fn junctions(&self) -> u32 {
        self.columns * self.rows
    }

    /// Returns how many metres a place is north and east of the first junction.
    pub fn metres_of(&self, place: Point) -> (f64, f64) {
        let (south, west) = self.south_west;
        let east_m = METRES_PER_DEGREE * south.to_radians().cos();
        ((place.lat() - south) * METRES_PER_DEGREE, (place.lng() - west) * east_m)
    }

    /// Returns the streets between neighbours, in both directions. `kmh` returns the speed from one
    /// junction to another, at least 1.
    pub fn map(&self, mut kmh: impl FnMut(u32, u32) -> u32) -> Map {
        let (south, west) = self.south_west;
        let block_m = f64::from(self.block_m);
        let north = block_m / METRES_PER_DEGREE;
        let east = north / south.to_radians().cos();
        let place = |junction: u32| {
            let row = f64::from(junction / self.columns);
            let column = f64::from(junction % self.columns);
            Point::from_degrees(south + row * north, west + column * east)
                .expect("cities are far from the poles")
        };
        let mut roads = Vec::new();
        let mut street = |from: u32, to: u32| {
            for (from, to) in [(from, to), (to, from)] {
                // Metres by km/h are 3,600 ms each.
                let ms = self.block_m * 3_600 / kmh(from, to).max(1);
                roads.push(Road { from, to, metres: self.block_m, ms });
            }
        };
        for junction in 0..self.junctions() {
            if junction % self.columns + 1 < self.columns {
                street(junction, junction + 1);
            }
            if junction / self.columns + 1 < self.rows {
                street(junction, junction + self.columns);
            }
        }
        Map::new((0..self.junctions()).map(place).collect(), roads)
            .expect("all junctions are there")
    }

    /// Returns true if a street belongs to one of the fast ones.
    fn is_fast(&self, from: u32, to: u32) -> bool {
        let row = from / self.columns;
        let line = if row == to / self.columns { row } else { from % self.columns };
        line.is_multiple_of(FAST_STREET_SPACING)
    }

    /// Returns the straight distance between two junctions, in metres.
    fn distance_m(&self, a: u32, b: u32) -> f64 {
        let rows = f64::from((a / self.columns).abs_diff(b / self.columns));
        let columns = f64::from((a % self.columns).abs_diff(b % self.columns));
        rows.hypot(columns) * f64::from(self.block_m)
    }
}

/// An invented city: its streets, and where riders come from and go.
#[derive(Debug, Clone, Copy)]
pub struct Layout {
    grid: Grid,
    style: LayoutParams,
}

impl Layout {
    /// Returns a city of this width and height.
    pub fn new(shape: CityKind, width_m: u32, height_m: u32) -> Self {
        let style = shape.layout_params();
        let junctions = |metres: u32| metres / style.block_m + 1;
        let grid = Grid {
            columns: junctions(width_m),
            rows: junctions(height_m),
            block_m: style.block_m,
            south_west: (0.0, 0.0),
        };
        Self { grid, style }
    }

    /// Returns the streets. Each direction of a street has its own speed.
    pub fn map(&self, rng: &mut ChaCha8Rng) -> Map {
        let (slowest, fastest) = self.style.kmh;
        self.grid.map(|from, to| {
            let kmh = rng.random_range(slowest..=fastest);
            if self.grid.is_fast(from, to) { kmh * 3 / 2 } else { kmh }
        })
    }

    /// Returns a place where a ride may begin or end.
    pub fn random_junction(&self, rng: &mut ChaCha8Rng) -> u32 {
        if rng.random_range(0..100) < self.style.busy_pct {
            self.random_busy_junction(rng)
        } else {
            self.random_home(rng)
        }
    }

    fn random_home(&self, rng: &mut ChaCha8Rng) -> u32 {
        rng.random_range(0..self.grid.junctions())
    }

    fn random_busy_junction(&self, rng: &mut ChaCha8Rng) -> u32 {
        let Grid { columns, rows, .. } = self.grid;
        let (east_pct, north_pct) = self.style.busy[rng.random_range(0..self.style.busy.len())];
        let spread = i64::from(columns.max(rows)) * self.style.spread_pct / 100;
        let mut near = |pct: i64, junctions: u32| {
            let junctions = i64::from(junctions);
            // The sum of four uniform numbers is nearly normal.
            let off: i64 = (0..4).map(|_| rng.random_range(-spread..=spread)).sum();
            let at = (junctions * pct / 100 + off).clamp(0, junctions - 1);
            u32::try_from(at).unwrap_or_default()
        };
        let column = near(east_pct, columns);
        near(north_pct, rows) * columns + column
    }

    /// Returns the ends of a ride. Half of the rides have a direction. `inward_pct` of these go
    /// from home to a busy place, and the others back. Long rides are rare.
    pub fn ride(&self, inward_pct: u32, rng: &mut ChaCha8Rng) -> (u32, u32) {
        /// After so many draws, a ride may have any length.
        const DRAWS_MAX: usize = 50;
        let is_directed: bool = rng.random();
        let is_inward = rng.random_range(0..100) < inward_pct;
        let mut ends = (0, 0);
        for _ in 0..DRAWS_MAX {
            ends = match (is_directed, is_inward) {
                (false, _) => (self.random_junction(rng), self.random_junction(rng)),
                (true, true) => (self.random_home(rng), self.random_busy_junction(rng)),
                (true, false) => (self.random_busy_junction(rng), self.random_home(rng)),
            };
            let distance_m = self.grid.distance_m(ends.0, ends.1);
            if distance_m > 0.0 && rng.random::<f64>() < (-distance_m / self.style.ride_m).exp() {
                break;
            }
        }
        ends
    }
}
