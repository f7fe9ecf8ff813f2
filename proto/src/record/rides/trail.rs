//! The trail of a trip: positions that the driver's phone recorded.

use crate::units::{Point, WallMs};
use serde::{Deserialize, Serialize};

/// Maximum number of points that a phone may send at once.
pub const PIECE_MAX: usize = 1_000;
/// How many points a trip holds back, newest last, to sort points that arrive out of order. That is
/// a minute at two points a second, or ten minutes at one in five seconds.
pub const REORDER_BUFFER_MAX: usize = 128;

/// One recorded position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailPoint {
    pub point: Point,
    /// When the position was recorded, by the phone's clock.
    pub recorded_at: WallMs,
    /// The accuracy in metres; 0 if the phone sends none.
    pub accuracy_m: u16,
}

/// Some points of a trail. A car keeps its speed and a phone its rhythm, so each point is stored as
/// its difference to where the two before it would put it (delta-of-delta encoding), in zigzag
/// LEB128 integers. A point of a moving car takes four to seven bytes, and loses no precision.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailPiece(bytes::Bytes);

/// The integers of one point: latitude, longitude, time and accuracy.
const VALUES_PER_POINT: usize = 4;

/// Predicts latitude, longitude and time of the next point.
#[derive(Default)]
struct Predictor {
    last: Option<[i64; 3]>,
    step: [i64; 3],
}

impl Predictor {
    fn expected(&self) -> [i64; 3] {
        let last = self.last.unwrap_or_default();
        std::array::from_fn(|n| last[n].wrapping_add(self.step[n]))
    }

    fn note(&mut self, now: [i64; 3]) {
        let last = self.last.replace(now).unwrap_or(now);
        self.step = std::array::from_fn(|n| now[n].wrapping_sub(last[n]));
    }
}

impl TrailPiece {
    /// Packs points in the given order.
    pub fn pack(points: &[TrailPoint]) -> Self {
        let mut bytes = Vec::new();
        let mut predictor = Predictor::default();
        for at in points {
            let (lat, lng) = at.point.to_e7();
            let now = [lat.into(), lng.into(), at.recorded_at.0.cast_signed()];
            let errors = now.into_iter().zip(predictor.expected()).map(|(a, b)| a.wrapping_sub(b));
            for number in errors.chain([at.accuracy_m.into()]) {
                let mut rest = (number << 1 ^ number >> 63).cast_unsigned();
                while rest >= 0x80 {
                    bytes.push(rest.to_le_bytes()[0] | 0x80);
                    rest >>= 7;
                }
                bytes.push(rest.to_le_bytes()[0]);
            }
            predictor.note(now);
        }
        Self(bytes.into())
    }

    /// Returns the points in packed order. Points that are not on the globe are dropped, because a
    /// piece comes from another node and may be wrong.
    pub fn points(&self) -> Vec<TrailPoint> {
        let number = |bytes: &[u8]| {
            let zigzag = bytes.iter().rfold(0, |sum, byte| sum << 7 | u64::from(byte & 0x7f));
            (zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed()
        };
        let numbers: Vec<i64> = self.0.split_inclusive(|byte| *byte < 0x80).map(number).collect();
        let mut predictor = Predictor::default();
        let point = |numbers: &[i64; VALUES_PER_POINT]| {
            let expected = predictor.expected();
            let now @ [lat, lng, ms] =
                std::array::from_fn(|n| expected[n].wrapping_add(numbers[n]));
            predictor.note(now);
            let point = Point::from_e7(lat.try_into().ok()?, lng.try_into().ok()?).ok()?;
            let recorded_at = WallMs(ms.try_into().ok()?);
            Some(TrailPoint { point, recorded_at, accuracy_m: numbers[3].try_into().ok()? })
        };
        numbers.as_chunks().0.iter().filter_map(point).collect()
    }

    /// Returns the number of points.
    pub fn len(&self) -> usize {
        self.0.iter().filter(|byte| **byte < 0x80).count() / VALUES_PER_POINT
    }

    /// Returns true if there are no points.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// What the leader of a trip knows of its car from the live positions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LivePosition {
    /// The newest fix, with its own time. A parked car repeats it.
    pub fix: TrailPoint,
    /// The time of the last ping, which proves that the phone was online.
    pub pinged_at: WallMs,
}

/// The distance of a trip so far, measured from its trail.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meter {
    /// The distance up to the anchor, in millimetres.
    pub settled_mm: u64,
    /// The position from which the next distance is measured.
    pub anchor: Option<TrailPoint>,
    /// The newest usable fix. It is settled when the next one agrees with it.
    pub pending: Option<TrailPoint>,
    /// The last point that was processed, usable or not. Points from before it arrive too late.
    pub previous: Option<TrailPoint>,
    /// The first settled fix at the place where the car still is.
    pub stop: Option<TrailPoint>,
    /// Points held back for sorting, by time, at most [`REORDER_BUFFER_MAX`].
    pub waiting: Vec<TrailPoint>,
    /// The sum of the long intervals without a usable fix, in milliseconds.
    pub gaps_ms: u64,
    /// The sum of the long intervals without any ping or point, in milliseconds.
    pub silent_ms: u64,
    /// The time of the last ping or point.
    pub heard_at: Option<WallMs>,
    /// The last silence that was long enough for the driver to have left the ride behind.
    pub blackout: Option<Blackout>,
    /// The number of accepted points.
    pub taken: u32,
    /// The number of repeated points. Points with the same recording time are repetitions.
    pub repeated: u32,
    /// The number of points that arrived too late, or beyond the limit of a trip.
    pub late: u32,
    /// The number of implausible points: too inaccurate, or too far away for the time.
    pub doubted: u32,
    /// `None` for a meter that bills all gaps as straight lines. Needs feature level 4.
    pub unseen: Option<Box<Unseen>>,
}

/// The parts of a way that a meter has not seen, or does not believe. Needs feature level 4.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unseen {
    /// The longest gaps, oldest first.
    pub gaps: Vec<Gap>,
    /// The stretch that the car has jumped into, and may yet jump out of.
    pub excursion: Option<Excursion>,
}

/// A time without a usable fix, in which the car has moved. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    pub ends: [Point; 2],
    pub since: WallMs,
    pub until: WallMs,
}

/// What a meter read before its car jumped, so that it can be turned back. The fields without a
/// comment are those of [`Meter`]. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excursion {
    /// The last fix before the jump.
    pub before: TrailPoint,
    /// That place, moved by all jumps since.
    pub shifted: Point,
    pub settled_mm: u64,
    pub anchor: Option<TrailPoint>,
    pub stop: Option<TrailPoint>,
    pub gaps_ms: u64,
}

/// The way by road across a [`Gap`]. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bridge {
    pub ends: [Point; 2],
    pub road_m: u32,
}

/// A long silence of the phone, and what the meter read before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blackout {
    pub since: WallMs,
    pub until: WallMs,
    /// The distance up to `point`, in millimetres.
    pub distance_mm: u64,
    pub point: Point,
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn any_point() -> impl Strategy<Value = TrailPoint> {
        let place = (-900_000_000..=900_000_000_i32, -1_800_000_000..=1_800_000_000_i32);
        (place, 0..=u64::MAX / 2, any::<u16>()).prop_map(|((lat, lng), ms, accuracy_m)| {
            let point = Point::from_e7(lat, lng).expect("on the globe");
            TrailPoint { point, recorded_at: WallMs(ms), accuracy_m }
        })
    }

    proptest! {
        #[test]
        fn points_come_back_as_they_were_packed(
            points in prop::collection::vec(any_point(), 0..50),
        ) {
            let piece = TrailPiece::pack(&points);
            prop_assert_eq!(piece.points(), points);
        }
    }

    #[test]
    fn a_moving_car_takes_four_bytes_a_point() {
        let at = |n: i32| TrailPoint {
            point: Point::from_e7(407_500_000 + n * 900, -739_800_000 - n * 400).unwrap(),
            recorded_at: WallMs(1_800_000_000_000 + 900 * u64::from(n.unsigned_abs())),
            accuracy_m: 5,
        };
        let points: Vec<_> = (0..100).map(at).collect();
        let bytes = crate::codec::encode(&TrailPiece::pack(&points)).len();
        assert!(bytes < 430, "{bytes}");
    }

    #[test]
    fn a_piece_that_leaves_the_globe_is_cut_not_believed() {
        let piece = TrailPiece([&[0xff; 30][..], &[1, 0, 0, 0, 1]].concat().into());
        assert_eq!(piece.points(), []);
    }
}
