//! Units. Replicated state holds integers only: coordinates in 1e-7 degrees, times in
//! milliseconds, distances in metres. A unit is in the type or last in the name.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Milliseconds since 1970-01-01 UTC by the clock of some node. For display, audit and retention;
/// safety never depends on it.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct WallMs(pub u64);

impl WallMs {
    /// Returns the time `ms` milliseconds later.
    pub const fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }
    /// Returns the milliseconds since `earlier`, or zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
    /// Returns the time until the next multiple of `period_ms`, which must not be 0: from 1 ms to a
    /// whole period. Timers that end on such multiples share one wake-up of their thread (timer
    /// coalescing).
    pub const fn until_next_multiple(self, period_ms: u64) -> Duration {
        Duration::from_millis(period_ms - self.0 % period_ms)
    }
}

/// Milliseconds on the monotonic clock of one process. Never leaves the process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MonoMs(pub u64);

impl MonoMs {
    /// Returns the time `ms` milliseconds later.
    pub const fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }
    /// Returns the milliseconds since `earlier`, or zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// The two clocks of a process. One file of `node` implements them, and all other code receives
/// them as a parameter.
pub trait Clock: Send + Sync + fmt::Debug {
    /// Returns the monotonic time of this process.
    fn mono(&self) -> MonoMs;
    /// Returns the wall-clock time.
    fn wall(&self) -> WallMs;
    /// Returns the monotonic time in microseconds, with the precision of this clock; for
    /// measurements.
    fn precise_us(&self) -> u64 {
        self.mono().0.saturating_mul(1_000)
    }
    /// Returns the wall-clock time in microseconds since 1970, with the precision of this clock;
    /// for traces.
    fn wall_us(&self) -> u64 {
        self.wall().0.saturating_mul(1_000)
    }
    /// Returns how this clock is compared with those of other nodes. `None` if it is always
    /// trusted.
    fn agreement(&self) -> Option<&dyn Agreement> {
        None
    }
    /// Returns `Some` while the wall-clock time may be wrong. Nothing must be deleted by it then.
    fn doubt(&self) -> Option<Doubt> {
        self.agreement()?.doubt()
    }
    /// Returns the latest time that may be right: the wall-clock time, unless that is in doubt.
    fn latest(&self) -> WallMs {
        self.doubt().map_or_else(|| self.wall(), |doubt| doubt.trusted.max(doubt.machine))
    }
    /// Returns the time by which things expire: the wall-clock time, unless that is in doubt.
    fn trusted(&self) -> WallMs {
        self.doubt().map_or_else(|| self.wall(), |doubt| doubt.trusted)
    }
}

/// A clock that stands still until a test moves it. Both of its times show the same milliseconds,
/// by default 0. For tests in which time passes, the crate `samples` has `TokioClock`.
#[derive(Debug, Default)]
pub struct ManualClock(AtomicU64);

impl ManualClock {
    /// Creates a clock that shows `ms`.
    pub const fn at_ms(ms: u64) -> Self {
        Self(AtomicU64::new(ms))
    }
    /// Sets both times, forward or back.
    pub fn set_ms(&self, ms: u64) {
        self.0.store(ms, Ordering::Relaxed);
    }
    /// Moves both times forward.
    pub fn advance_ms(&self, ms: u64) {
        self.0.fetch_add(ms, Ordering::Relaxed);
    }
}

impl Clock for ManualClock {
    fn mono(&self) -> MonoMs {
        MonoMs(self.0.load(Ordering::Relaxed))
    }
    fn wall(&self) -> WallMs {
        WallMs(self.mono().0)
    }
}

/// The part of a node's [`Clock`] that decides whether to believe the machine's clock.
pub trait Agreement: Send + Sync {
    /// Begins with the last trusted time on the node's disk. `None` if that is empty.
    fn resume(&self, stored: Option<WallMs>);
    fn reading(&self) -> Reading;
    /// Decides the time, from the readings of other members and when they were taken. `members`
    /// counts all, with this one.
    fn compare(&self, others: &[(MonoMs, Reading)], members: usize);
    /// See [`Clock::doubt`].
    fn doubt(&self) -> Option<Doubt>;
    /// Returns the last step of the agreed time.
    fn last_step(&self) -> Option<Correction>;
    /// Returns how far the machine's clock was ahead of the other machines or of the agreed time at
    /// the last comparison, in milliseconds. Of two nodes that differ, both see a difference.
    fn machine_ahead_ms(&self) -> i64;
}

/// A step of a partition's time between two entries, during which no real time has passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Correction {
    /// All times from this one on are known to come from the wrong clock.
    pub since: WallMs,
    pub from: WallMs,
    pub to: WallMs,
}

impl Correction {
    /// Moves the time of a past event along with the step, so that it keeps its age. Returns true
    /// if it has moved. At a step back, a time before `since` stays if it is still in the past,
    /// because the clock may have been right then.
    pub fn apply(self, at: &mut WallMs) -> bool {
        let moves = self.to > self.from || *at > self.to || *at >= self.since;
        if moves {
            *at = WallMs(at.plus_ms(self.to.0).since(self.from));
        }
        moves
    }
}

/// The times between which a node cannot decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Doubt {
    /// The last trusted time, advanced by the monotonic clock.
    pub trusted: WallMs,
    /// What the machine's clock shows.
    pub machine: WallMs,
}

/// How far a node trusts its machine's clock, the least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Trust {
    /// It has jumped in the last five minutes.
    Jumped,
    /// The node has started with it in the last five minutes, hours from the time on its disk.
    Unconfirmed,
    Plausible,
    /// It shows the agreed time.
    Confirmed,
}

/// What a node tells others of its clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    pub machine: WallMs,
    pub trust: Trust,
    /// The time that the node uses. `None` if it has agreed on none since its start.
    pub agreed: Option<WallMs>,
}

/// The mean radius of the earth in metres, as in H3. Stored distances depend on its exact value.
pub const EARTH_RADIUS_M: f64 = 6_371_007.180_918_475;

/// The length of a degree of latitude, rounded to whole metres. A degree of longitude is shorter by
/// the cosine of the latitude. Simulated cities, and so published results, depend on the rounding.
pub const METRES_PER_DEGREE: f64 = 111_195.0;

/// The coordinate is not on the globe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("latitude must be within -90..90 and longitude within -180..180 degrees")]
pub struct OutOfRange;

/// A position on earth, WGS84, in 1e-7 degrees (about 1 cm).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Point {
    lat_e7: i32,
    lng_e7: i32,
}

const SCALE: f64 = 1e7;

impl Point {
    /// Creates a point from degrees, rounded to the nearest 1e-7. Returns an error if it is not on
    /// the globe or not a number.
    pub fn from_degrees(lat: f64, lng: f64) -> Result<Self, OutOfRange> {
        if !(lat.abs() <= 90.0 && lng.abs() <= 180.0) {
            return Err(OutOfRange);
        }
        #[expect(clippy::cast_possible_truncation, reason = "180e7 fits in an i32")]
        let scaled = |degrees: f64| (degrees * SCALE).round() as i32;
        Ok(Self { lat_e7: scaled(lat), lng_e7: scaled(lng) })
    }
    /// Creates a point from 1e-7 degrees. Returns an error if it is not on the globe.
    pub const fn from_e7(lat_e7: i32, lng_e7: i32) -> Result<Self, OutOfRange> {
        if lat_e7.unsigned_abs() <= 900_000_000 && lng_e7.unsigned_abs() <= 1_800_000_000 {
            Ok(Self { lat_e7, lng_e7 })
        } else {
            Err(OutOfRange)
        }
    }
    /// Returns latitude and longitude in 1e-7 degrees.
    pub const fn to_e7(self) -> (i32, i32) {
        (self.lat_e7, self.lng_e7)
    }
    /// Returns the latitude in degrees.
    pub fn lat(self) -> f64 {
        f64::from(self.lat_e7) / SCALE
    }
    /// Returns the longitude in degrees.
    pub fn lng(self) -> f64 {
        f64::from(self.lng_e7) / SCALE
    }
}

impl fmt::Debug for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.7},{:.7}", self.lat(), self.lng())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_point_is_on_the_globe_or_refused() {
        assert!(Point::from_degrees(90.0, -180.0).is_ok());
        for (lat, lng) in [(90.1, 0.0), (0.0, 180.1), (f64::NAN, 0.0), (0.0, f64::INFINITY)] {
            assert_eq!(Point::from_degrees(lat, lng), Err(OutOfRange), "{lat},{lng}");
        }
        assert_eq!(Point::from_e7(900_000_001, 0), Err(OutOfRange));
    }

    #[test]
    fn a_point_keeps_seven_digits() {
        let point = Point::from_degrees(40.767_393_6, -73.981_512_3).expect("on the globe");
        assert_eq!(format!("{point:?}"), "40.7673936,-73.9815123");
    }
}
