//! The cost of a driver for a booking, in milliseconds: the pickup time, with additions and
//! deductions of the policy. All values are integers, so that every node gets the same result.

use crate::matching::dispatch::events::{Origin, Prospect};
use crate::policy::{ATTEMPTS, Policy};
use proto::record::matching::explain::Filter;
use proto::record::positions::cell::Crowd;

/// A booking without a driver in reach goes first while less than this part of a crowd waits. In
/// the Manhattan hour, the best limits were 80 and 250 others.
const CROWD_DIVISOR: u64 = 3;

/// Number of imaginary served bookings that are added to the real ones, so that two or three
/// waiting riders in a quiet place are no crowd.
const PRIOR_SERVED: u64 = 10;

/// Up to this number, other bookings are no sign of a shortage. They may need another class of car.
const SHORTAGE_THRESHOLD: u32 = 2;

/// Returns the time until the driver would arrive, in milliseconds.
pub fn arrival_ms(policy: &Policy, prospect: &Prospect) -> u64 {
    let Prospect { eta_ms, free_in_ms, .. } = *prospect;
    let margin_ms = if free_in_ms > 0 { u64::from(policy.soon_margin_ms) } else { 0 };
    eta_ms.saturating_add(free_in_ms).saturating_add(margin_ms)
}

/// Returns the value that the matcher sorts by: the arrival time, minus the credit for waiting,
/// plus a surcharge for each capability that the booking does not need and for each star that
/// the driver lacks. In a shared car, the cost of the insertion replaces the arrival time.
pub fn cost_ms(policy: &Policy, prospect: &Prospect) -> i64 {
    let spare = u64::from(prospect.candidate.spare);
    let surcharge_ms = spare * u64::from(policy.spare_capability_ms)
        + u64::from(prospect.candidate.rating_gap) * u64::from(policy.rating_weight_ms) / 10;
    let signed = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
    let arrival_ms = signed(arrival_ms(policy, prospect));
    let base_ms = prospect.shared.map_or(arrival_ms, |fit| fit.cost_ms.into());
    base_ms.saturating_add(signed(surcharge_ms)) - signed(credit_ms(policy, prospect))
}

/// The facts about a booking that decide which drivers it may be offered to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BookingFactors {
    /// How long the booking has waited, in milliseconds.
    pub age_ms: u32,
    /// The other bookings that were made nearby lately.
    pub crowd: Crowd,
    /// Number of the attempt, from 1.
    pub attempt: u16,
    /// Estimated length of the ride, in milliseconds.
    pub ride_ms: u64,
    pub origin: Origin,
    /// True if the widest search found no free driver that could arrive in time.
    pub stranded: bool,
    /// When the first free driver of the last search would arrive, in milliseconds. `None` if it found none.
    pub nearest_free_ms: Option<u64>,
}

impl BookingFactors {
    /// Returns true if the rider was promised a car, and still has none after the usual search time. No limit on
    /// the pickup time applies then.
    pub fn is_late(self) -> bool {
        self.origin.late_after_ms.is_some_and(|after_ms| self.age_ms >= after_ms)
    }
}

/// Returns true if the driver would be offered the booking as their next ride. Their current ride
/// must end soon enough, they must be much faster than any free driver, and the booking must not replace another.
pub fn is_next_ride(policy: &Policy, prospect: &Prospect, factors: BookingFactors) -> bool {
    let BookingFactors { nearest_free_ms, crowd, origin, .. } = factors;
    (1..=u64::from(policy.next_within_ms)).contains(&prospect.free_in_ms)
        && !origin.is_replacement
        // In a busy place, the car will find a nearer rider than one who is many minutes away.
        && (crowd.recent <= SHORTAGE_THRESHOLD || arrival_ms(policy, prospect) <= policy.crowded_cap_ms.into())
        && is_next_ride_worthwhile(policy, arrival_ms(policy, prospect), nearest_free_ms, crowd)
}

/// Returns true if a next ride with this time to the pickup gains enough against the nearest free driver.
///
/// In a shortage it never does, because a nearer rider often turns up before the car is free. The first sign of a
/// shortage is that no car is free while several others wait. Binding drivers then would keep a crowd from showing, and cost
/// two in a hundred riders their car in the Manhattan hour.
fn is_next_ride_worthwhile(
    policy: &Policy,
    arrival_ms: u64,
    nearest_free_ms: Option<u64>,
    crowd: Crowd,
) -> bool {
    let Some(free_ms) = nearest_free_ms else {
        return crowd.waiting <= SHORTAGE_THRESHOLD || policy.crowded_pct == 0;
    };
    arrival_ms.saturating_add(policy.next_gain_ms.into()) <= free_ms && !is_crowded(policy, crowd)
}

/// Checks whether the driver may be offered to a booking, or counted on by it.
pub fn fits(policy: &Policy, prospect: &Prospect, factors: BookingFactors) -> Result<(), Filter> {
    let BookingFactors { age_ms, .. } = factors;
    let counted_on =
        prospect.free_in_ms <= policy.soon_ms.into() && may_wait(policy, prospect, age_ms);
    // A next ride is assigned at once, so its booking cannot expire meanwhile.
    if prospect.free_in_ms > 0 && !counted_on && !is_next_ride(policy, prospect, factors) {
        return Err(Filter::Busy);
    }
    if factors.is_late() {
        return Ok(());
    }
    let is_spare = prospect.free_in_ms == 0 && prospect.idle_ms >= policy.attempt_ms.into();
    let cap_ms = if is_spare { reach_ms(policy, factors) } else { cap_ms(policy, factors) };
    let within_ms = within_ms(policy, age_ms);
    if prospect.eta_ms > cap_ms || arrival_ms(policy, prospect) > within_ms {
        return Err(Filter::PickupCap);
    }
    Ok(())
}

/// Returns the maximum driving time to the pickup for a car that other riders may want, in milliseconds.
fn cap_ms(policy: &Policy, factors: BookingFactors) -> u64 {
    let reach_ms = reach_ms(policy, factors);
    match is_crowded(policy, factors.crowd) {
        true => reach_ms.min(policy.crowded_cap_ms.into()),
        false => reach_ms,
    }
}

/// Returns the maximum driving time to the pickup for any car, in milliseconds.
fn reach_ms(policy: &Policy, factors: BookingFactors) -> u64 {
    let pct = policy.attempt_cap_pct[usize::from(factors.attempt).clamp(1, ATTEMPTS) - 1];
    u64::from(policy.pickup_cap_ms) * u64::from(pct) / 100
}

/// Returns how long the driver of a booking of this age may take to arrive, in milliseconds.
pub fn within_ms(policy: &Policy, age_ms: u32) -> u64 {
    match policy.pickup_within_ms {
        0 => u64::MAX,
        limit => u64::from(limit.saturating_sub(age_ms)),
    }
}

/// Returns how long a yielded driver may take to a booking that no free driver can reach, in
/// milliseconds. `None` if the booking must not request one.
pub fn yield_pickup_max_ms(policy: &Policy, factors: BookingFactors) -> Option<u64> {
    let may = policy.yield_ms > 0 && counts_as_stranded(policy, factors);
    may.then(|| wait_max_ms(policy, factors))
}

/// Returns how long a driver who gets an offer now may take to the pickup, in milliseconds.
pub fn wait_max_ms(policy: &Policy, factors: BookingFactors) -> u64 {
    cap_ms(policy, factors).min(within_ms(policy, factors.age_ms))
}

/// Returns true if the driver's current ride ends before a booking of this age expires.
fn may_wait(policy: &Policy, prospect: &Prospect, age_ms: u32) -> bool {
    let free_in_ms = prospect.free_in_ms.saturating_add(policy.soon_margin_ms.into());
    free_in_ms.saturating_add(age_ms.into()) < policy.booking_ttl_ms.into()
}

/// Returns the maximum distance of a driver from the end of their ride, in straight metres. Only
/// for drivers within it is the remaining time worth estimating. 0 if the policy neither counts on
/// drivers nor binds them. It is shorter if a near free driver or a crowd rules out next rides. `nearest_free_ms` is
/// `None` if it is not known.
pub fn ending_m(policy: &Policy, nearest_free_ms: Option<u64>, crowd: Crowd) -> u32 {
    let free_ms = nearest_free_ms.unwrap_or(u64::MAX);
    let may_bind =
        is_next_ride_worthwhile(policy, policy.soon_margin_ms.into(), Some(free_ms), crowd);
    drives_m(policy, policy.soon_ms.max(if may_bind { policy.next_within_ms } else { 0 }))
}

/// Returns how far a driver gets in a time, in straight metres. It is twice the distance at the
/// policy's speed, because roads may be faster.
pub fn drives_m(policy: &Policy, ms: u32) -> u32 {
    let Policy { speed_cms, detour_pct, .. } = *policy;
    let metres = 2 * u64::from(ms) * u64::from(speed_cms) / 1_000 / u64::from(detour_pct.max(1));
    u32::try_from(metres).unwrap_or(u32::MAX)
}

/// Returns the credit for a driver that has waited for a ride. It is a share of the waiting time
/// with an upper bound, so that it breaks ties without making a queue.
fn credit_ms(policy: &Policy, prospect: &Prospect) -> u64 {
    if prospect.free_in_ms > 0 {
        return 0; // the driver has a ride
    }
    let share_ms = prospect.idle_ms.saturating_mul(policy.fairness_pct.into()) / 100;
    share_ms.min(policy.fairness_max_ms.into())
}

/// Returns the priority of a booking where several want the same driver, in milliseconds of pickup
/// time.
///
/// It is a share of the waiting time minus a share of the ride. It is higher if this driver may be
/// the last chance, or if no other driver can come. Long rides lower it, because where cars are
/// scarce, the driver is missing elsewhere for as long.
pub fn priority_ms(policy: &Policy, factors: BookingFactors, arrival_ms: u64) -> i64 {
    let weight = match is_crowded(policy, factors.crowd) {
        true => policy.crowded_age_weight_pct,
        false => policy.age_weight_pct,
    };
    percent_of(factors.age_ms.into(), weight) - percent_of(factors.ride_ms, policy.ride_weight_pct)
        + last_chance_ms(policy, factors, arrival_ms)
        + stranded_ms(policy, factors)
}

/// Returns the priority of a booking that no free driver could reach in time.
fn stranded_ms(policy: &Policy, factors: BookingFactors) -> i64 {
    if factors.origin.is_scheduled || counts_as_stranded(policy, factors) {
        policy.stranded_ms.into()
    } else {
        0
    }
}

/// Returns true if a booking is stranded and few others wait. Then the others can get another
/// driver. If many wait, few of them can.
fn counts_as_stranded(policy: &Policy, factors: BookingFactors) -> bool {
    factors.stranded && !is_part_waiting(policy, factors.crowd, CROWD_DIVISOR)
}

/// Returns the priority of a booking that has hardly any time left for another driver, if this one
/// arrives after `arrival_ms`.
///
/// It is 0 if many bookings wait nearby. Then some rider gets no car in any case, and a rider with
/// a new booking waits less for the same car.
fn last_chance_ms(policy: &Policy, factors: BookingFactors, arrival_ms: u64) -> i64 {
    if is_crowded(policy, factors.crowd) {
        return 0;
    }
    let age_ms = u64::from(factors.age_ms);
    let (time_ms, over_ms) = match policy.pickup_within_ms {
        0 => (policy.booking_ttl_ms, age_ms),
        within_ms => (within_ms, age_ms.saturating_add(arrival_ms)),
    };
    let last_ms = u64::from(time_ms) * u64::from(policy.last_chance_pct) / 100;
    let left_ms = u64::from(time_ms).saturating_sub(over_ms);
    percent_of(last_ms.saturating_sub(left_ms), policy.last_chance_weight_pct)
}

fn percent_of(ms: u64, pct: u16) -> i64 {
    i64::try_from(ms.saturating_mul(pct.into()) / 100).unwrap_or(i64::MAX)
}

/// Returns true if so many of the recent bookings nearby wait that some of them will get no driver.
pub fn is_crowded(policy: &Policy, crowd: Crowd) -> bool {
    is_part_waiting(policy, crowd, 1)
}

/// Returns true if `1 / parts` of a crowd waits. It is a share of the recent bookings, so it does
/// not depend on the size of the city.
fn is_part_waiting(policy: &Policy, crowd: Crowd, parts: u64) -> bool {
    let Crowd { recent, waiting } = crowd;
    let crowded_pct = u64::from(policy.crowded_pct);
    let recent = u64::from(recent) + PRIOR_SERVED;
    let is_share = u64::from(waiting) * 100 * parts >= recent * crowded_pct;
    crowded_pct > 0 && waiting > 0 && is_share
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::positions::cell::Candidate;
    use proto::record::rides::driver::DriverStatus;
    use proto::{DriverId, Point, WallMs};

    fn prospect(eta_ms: u64) -> Prospect {
        let driver = DriverId::from_raw(1);
        let at = WallMs(0);
        let status = DriverStatus::Free;
        let point = Point::from_e7(0, 0).unwrap();
        let distance_m = 0;
        let version = 1;
        let spare = 0;
        let idle_since = at;
        let car = Candidate {
            driver,
            point,
            at,
            distance_m,
            inaccuracy_m: 0,
            status,
            version,
            spare,
            rating_gap: 0,
            idle_since,
        };
        Prospect::free(car, eta_ms, at)
    }

    /// A booking that waits with `waiting` others, of a hundred in all.
    fn factors(age_ms: u32, waiting: u32) -> BookingFactors {
        BookingFactors {
            age_ms,
            crowd: Crowd { recent: 100 - u32::try_from(PRIOR_SERVED).unwrap(), waiting },
            attempt: 1,
            ride_ms: 0,
            origin: Origin::default(),
            stranded: false,
            nearest_free_ms: None,
        }
    }

    #[test]
    fn the_short_cap_applies_only_in_a_crowd_and_only_to_cars_that_others_may_want() {
        let policy = Policy::default();
        let fits = |eta_ms, idle_ms, waiting| {
            fits(&policy, &Prospect { idle_ms, ..prospect(eta_ms) }, factors(0, waiting)).is_ok()
        };
        assert!(fits(1_200_000, 0, 18) && !fits(1_200_001, 0, 18));
        assert!(fits(300_000, 0, 19) && !fits(300_001, 19_999, 19));
        assert!(fits(1_200_000, 20_000, 19) && !fits(1_200_001, 20_000, 19));
    }

    #[test]
    fn a_late_booking_takes_a_car_at_any_distance() {
        let policy = Policy { pickup_within_ms: 900_000, ..Policy::default() };
        let origin = Origin { late_after_ms: Some(60_000), ..Origin::default() };
        let fits = |age_ms| {
            fits(&policy, &prospect(7_200_000), BookingFactors { origin, ..factors(age_ms, 50) })
        };
        assert_eq!([fits(59_999), fits(60_000)], [Err(Filter::PickupCap), Ok(())]);
    }

    #[test]
    fn a_next_ride_must_gain_two_minutes_and_is_not_offered_in_a_crowd() {
        let policy = Policy::default();
        let ending = Prospect { free_in_ms: 13_000, ..prospect(0) };
        let is_next_ride = |nearest_free_ms, waiting| {
            is_next_ride(
                &policy,
                &ending,
                BookingFactors { nearest_free_ms, ..factors(0, waiting) },
            )
        };
        assert!(is_next_ride(None, 2) && is_next_ride(Some(163_000), 18));
        assert!(
            !is_next_ride(Some(162_999), 0)
                && !is_next_ride(Some(163_000), 19)
                && !is_next_ride(None, 3)
        );
        let far = Prospect { eta_ms: 600_000, ..ending };
        let quiet = BookingFactors { crowd: Crowd::default(), ..factors(0, 0) };
        assert!(
            super::is_next_ride(&policy, &far, quiet)
                && !super::is_next_ride(&policy, &far, factors(0, 0))
        );
        assert_eq!(
            [149_999, 150_000].map(|ms| ending_m(&policy, Some(ms), Crowd::default())),
            [46, 1_107]
        );
    }

    #[test]
    fn the_cost_is_the_pickup_time_and_busy_drivers_can_be_ruled_out() {
        let policy = Policy { soon_ms: 0, next_within_ms: 0, ..Policy::default() };
        assert_eq!(cost_ms(&policy, &prospect(90_000)), 90_000);
        let busy = Prospect { free_in_ms: 1, ..prospect(0) };
        assert_eq!(fits(&policy, &busy, factors(0, 0)), Err(Filter::Busy));
        assert_eq!(ending_m(&policy, None, Crowd::default()), 0);
    }

    #[test]
    fn one_whose_trip_ends_soon_costs_the_time_until_then_and_what_it_may_be_late_by() {
        let policy = Policy {
            soon_ms: 30_000,
            soon_margin_ms: 5_000,
            next_within_ms: 0,
            ..Policy::default()
        };
        let soon = |free_in_ms| Prospect { free_in_ms, ..prospect(40_000) };
        assert_eq!(cost_ms(&policy, &soon(30_000)), 75_000);
        assert_eq!(fits(&policy, &soon(30_000), factors(0, 0)), Ok(()));
        assert_eq!(fits(&policy, &soon(30_001), factors(0, 0)), Err(Filter::Busy));
        // 6 m/s with 30 % of detour are 138 m in half a minute. The search doubles that.
        assert_eq!(ending_m(&policy, None, Crowd::default()), 276);
    }

    #[test]
    fn one_who_may_be_bound_fits_however_late_the_booking_is_unless_it_was_let_down() {
        let policy = Policy { soon_ms: 0, next_within_ms: 60_000, ..Policy::default() };
        let next = |free_in_ms| Prospect { free_in_ms, ..prospect(40_000) };
        assert_eq!(fits(&policy, &next(60_000), factors(59_000, 0)), Ok(()));
        assert_eq!(fits(&policy, &next(60_001), factors(0, 0)), Err(Filter::Busy));
        let origin = Origin { is_replacement: true, ..Origin::default() };
        let replacement = BookingFactors { origin, ..factors(0, 0) };
        assert_eq!(fits(&policy, &next(60_000), replacement), Err(Filter::Busy));
        assert_eq!(ending_m(&policy, None, Crowd::default()), 553);
    }

    #[test]
    fn waiting_speaks_for_a_booking_and_a_long_ride_against_it() {
        let policy = Policy {
            age_weight_pct: 50,
            ride_weight_pct: 10,
            last_chance_pct: 0,
            ..Policy::default()
        };
        let favour = |age_ms, ride_ms| {
            priority_ms(&policy, BookingFactors { ride_ms, ..factors(age_ms, 3) }, 0)
        };
        assert_eq!([favour(60_000, 0), favour(0, 600_000)], [30_000, -60_000]);
        assert_eq!(favour(60_000, 600_000), -30_000);
    }

    #[test]
    fn a_last_chance_speaks_for_a_booking_the_more_the_less_is_left_but_not_in_a_crowd() {
        let policy = Policy {
            pickup_within_ms: 300_000,
            last_chance_pct: 33,
            last_chance_weight_pct: 200,
            crowded_pct: 10,
            ..Policy::default()
        };
        let speaks = |age_ms, arrival_ms| last_chance_ms(&policy, factors(age_ms, 9), arrival_ms);
        // The last 99 of 300 s count, and each second counts twice.
        assert_eq!([speaks(0, 201_000), speaks(100_000, 101_000)], [0, 0]);
        assert_eq!([speaks(0, 202_000), speaks(100_000, 150_000)], [2_000, 98_000]);
        assert_eq!([speaks(0, 300_000), speaks(400_000, 0)], [198_000, 198_000]);
        assert_eq!(last_chance_ms(&policy, factors(100_000, 10), 150_000), 0, "many others wait");
        // If pickups have no time limit, the time to find a driver counts.
        let policy = Policy { pickup_within_ms: 0, booking_ttl_ms: 60_000, ..policy };
        let speaks = |age_ms| last_chance_ms(&policy, factors(age_ms, 9), 500_000);
        assert_eq!([speaks(40_200), speaks(50_200), speaks(60_000)], [0, 20_000, 39_600]);
    }

    #[test]
    fn to_be_stranded_speaks_for_a_booking_where_few_others_wait() {
        let policy = Policy { stranded_ms: 300_000, crowded_pct: 30, ..Policy::default() };
        let favour = |stranded, waiting| {
            priority_ms(&policy, BookingFactors { stranded, ..factors(0, waiting) }, 0)
        };
        let favours = [favour(true, 9), favour(true, 10), favour(false, 0)];
        assert_eq!(favours, [300_000, 0, 0]);
    }

    #[test]
    fn a_stranded_booking_appeals_for_drivers_who_would_be_there_in_time() {
        let policy = Policy {
            yield_ms: 60_000,
            crowded_pct: 30,
            pickup_within_ms: 250_000,
            ..Policy::default()
        };
        let stranded =
            |age_ms, waiting| BookingFactors { stranded: true, ..factors(age_ms, waiting) };
        let appeals = [(0, 9), (100_000, 9), (0, 10)]
            .map(|(age_ms, waiting)| yield_pickup_max_ms(&policy, stranded(age_ms, waiting)));
        assert_eq!(appeals, [Some(250_000), Some(150_000), None]);
        assert_eq!(yield_pickup_max_ms(&policy, factors(0, 9)), None, "a free driver could come");
        let off = Policy { yield_ms: 0, ..policy };
        assert_eq!(yield_pickup_max_ms(&off, stranded(0, 0)), None);
    }

    #[test]
    fn nobody_is_waited_for_beyond_the_end_of_the_booking() {
        let policy = Policy { soon_margin_ms: 30_000, ..Policy::default() };
        let soon = Prospect { free_in_ms: 5_000, ..prospect(40_000) };
        assert_eq!(policy.booking_ttl_ms, 60_000);
        assert!(may_wait(&policy, &soon, 24_999) && !may_wait(&policy, &soon, 25_000));
    }

    #[test]
    fn the_fairness_credit_is_bounded_and_a_spare_capability_costs() {
        let policy = Policy { fairness_pct: 10, ..Policy::default() };
        let idle = |idle_ms, free_in_ms| Prospect { idle_ms, free_in_ms, ..prospect(100_000) };
        let costs = [0, 50_000, 3_600_000, u64::MAX].map(|ms| cost_ms(&policy, &idle(ms, 0)));
        assert_eq!(costs, [100_000, 95_000, 85_000, 85_000]);
        assert_eq!(cost_ms(&Policy::default(), &idle(50_000, 0)), 100_000, "off unless it is set");
        let rides = cost_ms(&policy, &idle(50_000, 1));
        assert_eq!(rides, cost_ms(&policy, &idle(0, 1)), "a driver with a ride gets no credit");
        let policy = Policy { spare_capability_ms: 90_000, ..Policy::default() };
        let mut able = prospect(1_000);
        able.candidate.spare = 2;
        assert_eq!(cost_ms(&policy, &able), 181_000);
    }

    #[test]
    fn no_rider_is_promised_a_car_that_comes_too_late() {
        let policy = Policy { pickup_within_ms: 300_000, ..Policy::default() };
        assert_eq!(fits(&policy, &prospect(60_000), factors(240_000, 0)), Ok(()));
        assert_eq!(fits(&policy, &prospect(60_001), factors(240_000, 0)), Err(Filter::PickupCap));
        assert_eq!(
            fits(&policy, &prospect(0), factors(300_001, 0)),
            Ok(()),
            "already at the pickup"
        );
    }

    #[test]
    fn an_early_attempt_has_a_lower_cap() {
        let policy = Policy { attempt_cap_pct: [10, 25, 25], ..Policy::default() };
        let fits = |eta_ms, attempt| {
            fits(&policy, &prospect(eta_ms), BookingFactors { attempt, ..factors(0, 0) })
        };
        assert_eq!([fits(120_000, 1), fits(300_000, 2), fits(300_000, 3)], [Ok(()); 3]);
        assert_eq!([fits(120_001, 1), fits(300_001, 2)], [Err(Filter::PickupCap); 2]);
    }

    #[test]
    fn a_crowd_is_a_share_of_the_recent_bookings_in_a_city_of_any_size() {
        let policy = Policy {
            crowded_pct: 20,
            crowded_age_weight_pct: 5,
            age_weight_pct: 100,
            last_chance_pct: 0,
            ..Policy::default()
        };
        let favour = |recent, waiting| {
            let crowd = Crowd { recent, waiting };
            priority_ms(&policy, BookingFactors { crowd, ..factors(100_000, 0) }, 0)
        };
        for size in [10, 100, 100_000] {
            assert_eq!(
                [favour(50 * size, 9 * size), favour(50 * size, 11 * size)],
                [100_000, 5_000]
            );
        }
        assert_eq!(favour(3, 2), 100_000, "two others are no crowd");
        assert_eq!(favour(0, 0), 100_000, "nobody else is there");
        let never = Policy { crowded_pct: 0, ..Policy::default() };
        assert!(!is_crowded(&never, Crowd { recent: 1, waiting: 1 }));
    }
}
