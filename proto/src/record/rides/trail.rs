//! The trail of a trip: positions that the driver's phone recorded.

use crate::units::{Point, WallMs};
use serde::{Deserialize, Serialize};

/// The most points that a phone may send at once.
pub const PIECE_MAX: usize = 1_000;
/// How many points a trip holds back, newest last, to sort points that arrive out of order. That is
/// a minute at two points a second, or ten minutes at one in five seconds.
pub const WAITING_MAX: usize = 128;

/// One recorded position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailPoint {
    /// The position.
    pub point: Point,
    /// When the position was recorded, by the phone's clock.
    pub recorded_at: WallMs,
    /// The accuracy in metres; 0 if the phone sends none.
    pub accuracy_m: u16,
}

/// Some points of a trail, each stored as its difference to the previous one. A point of a moving
/// car takes some seven bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailPiece(Vec<(i64, i64, i64, u16)>);

impl TrailPiece {
    /// Packs points in the given order.
    pub fn pack(points: &[TrailPoint]) -> Self {
        let mut last = (0_i64, 0_i64, 0_i64);
        let step = |at: &TrailPoint| {
            let (lat, lng) = at.point.to_e7();
            let ms = i64::try_from(at.recorded_at.0).unwrap_or(i64::MAX);
            let now = (i64::from(lat), i64::from(lng), ms);
            let step = (now.0 - last.0, now.1 - last.1, now.2 - last.2, at.accuracy_m);
            last = now;
            step
        };
        Self(points.iter().map(step).collect())
    }

    /// Returns the points in packed order. Points that are not on the globe are dropped, because a
    /// piece comes from another node and may be wrong.
    pub fn points(&self) -> Vec<TrailPoint> {
        let mut last = (0_i64, 0_i64, 0_i64);
        let back = |(lat, lng, ms, accuracy_m): &(i64, i64, i64, u16)| {
            last = (
                last.0.saturating_add(*lat),
                last.1.saturating_add(*lng),
                last.2.saturating_add(*ms),
            );
            let lat = i32::try_from(last.0).ok()?;
            let lng = i32::try_from(last.1).ok()?;
            let point = Point::from_e7(lat, lng).ok()?;
            let recorded_at = WallMs(u64::try_from(last.2).ok()?);
            Some(TrailPoint { point, recorded_at, accuracy_m: *accuracy_m })
        };
        self.0.iter().filter_map(back).collect()
    }

    /// Returns the number of points.
    pub const fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns true if there are no points.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The distance of a trip so far, measured from its trail.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meter {
    /// The final part of the distance, in millimetres.
    pub settled_mm: u64,
    /// The point from which the next distance is measured.
    pub anchor: Option<TrailPoint>,
    /// Points recorded up to this time are processed. Points from before it arrive too late.
    pub settled_at: WallMs,
    /// Points held back for sorting, by time, at most [`WAITING_MAX`].
    pub waiting: Vec<TrailPoint>,
    /// The last points that were too far away, as long as they are consistent with each other.
    pub astray: Vec<TrailPoint>,
    /// The number of accepted points.
    pub taken: u32,
    /// The number of repeated points. Points with the same recording time are repetitions.
    pub repeated: u32,
    /// The number of points that arrived too late, or beyond the limit of a trip.
    pub late: u32,
    /// The number of implausible points: too inaccurate, or too far away for the time.
    pub doubted: u32,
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
    fn a_moving_car_takes_some_seven_bytes_a_point() {
        let at = |n: i32| TrailPoint {
            point: Point::from_e7(407_500_000 + n * 900, -739_800_000 - n * 400).unwrap(),
            recorded_at: WallMs(1_800_000_000_000 + 900 * u64::from(n.unsigned_abs())),
            accuracy_m: 5,
        };
        let points: Vec<_> = (0..100).map(at).collect();
        let bytes = crate::codec::encode(&TrailPiece::pack(&points)).len();
        assert!(bytes < 1_100, "{bytes}");
    }

    #[test]
    fn a_piece_that_leaves_the_globe_is_cut_not_believed() {
        let piece = TrailPiece(vec![(i64::MAX, 0, 0, 0), (1, 1, 1, 1)]);
        assert_eq!(piece.points(), []);
    }
}
