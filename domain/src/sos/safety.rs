//! Signs that a rider may need help. The app of the rider then asks whether they are safe.
//!
//! | sign | when |
//! |---|---|
//! | not started | the driver has arrived, but is over 500 m from the pickup |
//! | detour | the destination is farther than the quoted way and 2 km |
//! | late | the ride will take over twice the quoted time and 10 min |
//! | stopped | the car stands still for 10 min, over 500 m from the destination |
//!
//! A shared ride gets the time until its deadline on top, and a delivery has no signs.
//!
//! The first three follow from the trip and one position. So they are not stored, and a phone that
//! connects again gets them again.
//!
//! If the policy says so, the cluster itself asks during the ride: [`Check`]. A rider who does not
//! answer is reported to support.

use crate::geo;
use crate::pricing::measure;
use proto::record::Trip;
use proto::record::positions::is_coarse;
use proto::record::pricing::fare::Estimate;
use proto::record::rides::itinerary::SharingMode;
use proto::record::rides::trip::TripState;
pub use proto::record::sos::safety::Sign;
use proto::rpc::LastPosition;
use proto::{MonoMs, Point, WallMs};

/// A driver looks for a parking space in this distance.
const PARKING_RADIUS_M: u32 = 500;
/// Margins for distance and time, which prevent false alarms on short rides.
const DETOUR_M: u32 = 2_000;
const LATE_S: u64 = 600;
/// How far a shared car gets on a detour for others, in metres a second.
const DETOUR_M_PER_S: u32 = 10;
/// A car that stays within this distance stands still. Positions between high houses are not exact.
const STATIONARY_RADIUS_M: u32 = 100;
/// How long a car may stand still, in milliseconds. Most traffic jams move sooner.
const STATIONARY_TIMEOUT_MS: u64 = 600_000;

/// How long after a ride its rider may still be in the car or beside it, in milliseconds.
const RIDER_NEAR_MS: u64 = 600_000;

/// Returns true if the place of the car tells where the rider is. `moved_at` is when the trip came
/// into its state. Later, the place would send help to the driver, and show the rider where the
/// driver is.
pub const fn is_rider_near(state: TripState, moved_at: WallMs, now: WallMs) -> bool {
    !state.is_over() || now.since(moved_at) <= RIDER_NEAR_MS
}

/// Returns true if a position may show a sign. Without GPS, phones are wrong by up to kilometres.
pub const fn is_accurate(car: &LastPosition) -> bool {
    !is_coarse(car.accuracy_m)
}

/// Returns the sign of a trip whose car is at a place. `left_s` is the estimated time to where it
/// is heading, and `at` is when the car was there.
pub fn sign(trip: &Trip, car: Point, left_s: u32, at: WallMs) -> Option<Sign> {
    let away_m = geo::distance_m(car, trip.heading().filter(|_| trip.handover.is_none())?);
    let takes_s = measure::time_in(trip, TripState::InProgress, at) / 1_000 + u64::from(left_s);
    compare(trip.state, away_m, takes_s, expected_distance_and_time(trip))
}

/// Returns the way and the time that are normal for a trip. A shared ride may take until its
/// deadline.
fn expected_distance_and_time(trip: &Trip) -> Estimate {
    // By default, the car may be this much earlier than the deadline of the pickup.
    const PICKUP_SLACK_MS: u64 = 120_000;
    // A ride without an estimate heads only for its pickup, where no sign depends on one.
    let quoted @ Estimate { distance_m, duration_s } = trip.quote.estimate.unwrap_or_default();
    if trip.spec.sharing == SharingMode::Private {
        return quoted;
    }
    let allowed_s =
        trip.spec.dropoff_by.since(trip.spec.pickup_by).saturating_add(PICKUP_SLACK_MS) / 1_000;
    let detour_s = u32::try_from(allowed_s).unwrap_or(u32::MAX).saturating_sub(duration_s);
    let distance_m = distance_m.saturating_add(detour_s.saturating_mul(DETOUR_M_PER_S));
    Estimate { distance_m, duration_s: duration_s + detour_s }
}

fn compare(state: TripState, away_m: u32, takes_s: u64, expected: Estimate) -> Option<Sign> {
    let far_m = expected.distance_m.saturating_add(DETOUR_M);
    let long_s = 2 * u64::from(expected.duration_s) + LATE_S;
    match state {
        TripState::Arrived => (away_m > PARKING_RADIUS_M).then_some(Sign::NotStarted),
        TripState::InProgress if away_m > far_m => Some(Sign::Detour),
        TripState::InProgress => (takes_s > long_s).then_some(Sign::Late),
        TripState::Assigned | TripState::Paused | TripState::Completed | TripState::Cancelled => {
            None
        }
    }
}

/// What must be done about a ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Due {
    /// The app must ask the rider.
    Question(Sign),
    /// The rider has not answered, and support must find out why.
    Alarm(Sign),
}

/// The question to the rider of one trip, who is asked once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Question {
    #[default]
    NotAsked,
    Asked {
        sign: Sign,
        at: MonoMs,
    },
    /// The rider has answered, or support knows.
    Over,
}

/// What the leader of a trip's partition knows of its safety. It is in memory only.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Check {
    /// Where the car stands, and since when.
    still: Option<(Point, MonoMs)>,
    question: Question,
}

impl Check {
    /// Returns what is due. `car` is where the car was last seen, if anywhere, and `response_ms`
    /// how long the rider has to answer. Returns the same again until [`Check::note_asked`] or
    /// [`Check::end`].
    pub fn due(
        &mut self,
        trip: &Trip,
        car: Option<Point>,
        now: MonoMs,
        wall: WallMs,
        response_ms: u32,
    ) -> Option<Due> {
        let is_away = |car: &Point| {
            trip.destination_point().is_none_or(|end| geo::distance_m(*car, end) > PARKING_RADIUS_M)
        };
        if trip.state.is_over() && car.is_some_and(|car| !is_away(&car)) {
            self.question = Question::Over; // The ride has ended as planned.
        }
        // At the destination, the driver may only have forgotten to end the ride.
        let sign = car.filter(is_away).and_then(|car| {
            let is_still = self.stands_still(trip.state, car, now);
            sign(trip, car, 0, wall).or_else(|| is_still.then_some(Sign::Stopped))
        });
        match self.question {
            Question::NotAsked => sign.map(Due::Question),
            Question::Asked { sign, at } => {
                (now.since(at) >= u64::from(response_ms)).then_some(Due::Alarm(sign))
            }
            Question::Over => None,
        }
    }

    /// Notes where the car is. Returns true if it has not moved for long.
    fn stands_still(&mut self, state: TripState, car: Point, now: MonoMs) -> bool {
        if state != TripState::InProgress {
            self.still = None;
            return false;
        }
        match self.still {
            Some((place, since)) if geo::distance_m(car, place) <= STATIONARY_RADIUS_M => {
                now.since(since) >= STATIONARY_TIMEOUT_MS
            }
            Some(_) | None => {
                self.still = Some((car, now));
                false
            }
        }
    }

    /// Returns true if the rider has been asked, and has not answered.
    pub fn is_open(&self) -> bool {
        matches!(self.question, Question::Asked { .. })
    }

    /// Returns why the rider was asked, if they have not answered.
    pub fn asked_for(&self) -> Option<Sign> {
        match self.question {
            Question::Asked { sign, .. } => Some(sign),
            Question::NotAsked | Question::Over => None,
        }
    }

    /// Notes that the app asks the rider, unless they have answered already.
    pub fn note_asked(&mut self, sign: Sign, at: MonoMs) {
        if self.question == Question::NotAsked {
            self.question = Question::Asked { sign, at };
        }
    }

    /// Notes that the rider has answered, or that support knows. Returns why the rider was asked.
    pub fn end(&mut self) -> Option<Sign> {
        match std::mem::replace(&mut self.question, Question::Over) {
            Question::Asked { sign, .. } => Some(sign),
            Question::NotAsked | Question::Over => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_car_tells_where_the_rider_is_until_some_minutes_after_the_ride() {
        let near = |state, now| is_rider_near(state, WallMs(1_000), WallMs(now));
        assert!(near(TripState::InProgress, 90_000_000));
        for over in [TripState::Completed, TripState::Cancelled] {
            assert!(near(over, 601_000) && !near(over, 601_001), "{over:?}");
        }
    }

    #[test]
    fn the_table_of_signs() {
        let expected = Estimate { distance_m: 5_000, duration_s: 900 };
        for (state, away_m, takes_s, sign) in [
            (TripState::Assigned, 9_000, 9_000, None),
            (TripState::Arrived, 500, 9_000, None),
            (TripState::Arrived, 501, 0, Some(Sign::NotStarted)),
            (TripState::InProgress, 7_000, 2_400, None),
            (TripState::InProgress, 7_001, 2_401, Some(Sign::Detour)),
            (TripState::InProgress, 7_000, 2_401, Some(Sign::Late)),
            (TripState::Paused, 9_000, 9_000, None),
        ] {
            assert_eq!(
                compare(state, away_m, takes_s, expected),
                sign,
                "{state:?} {away_m} {takes_s}"
            );
        }
    }
}
