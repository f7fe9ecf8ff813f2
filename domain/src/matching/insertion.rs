//! Fits a shared ride into the itinerary of a car, by *cheapest insertion*. All places for the
//! pickup and the drop-off are tried, at most 27 pairs, and the other stops keep their order.
//! Source: Jaw et al., *A heuristic algorithm for the multi-vehicle advance request dial-a-ride
//! problem with time windows* (1986).
//!
//! ```text
//! before   car -------------> a ---------------> b
//! after    car --> pickup --> a --> drop-off --> b
//! ```
//!
//! The pickup must come before the car's last stop, or the ride would not be shared. It may come
//! before the first one. Without such turns, sharing loses 30 to 80 % of its gain.
//!
//! The cost weighs the fleet's time and the riders' time equally:
//!
//! ```text
//! cost = (added driving - direct ride) / 2
//!      + (wait and detour of this rider + delay of the others) / 2
//! ```
//!
//! For a free car, the same formula gives the pickup time. So free and shared cars compete in the
//! same [claims](super::claim).

use crate::policy::Policy;
use proto::record::positions::cell::Sharing;
use proto::record::rides::itinerary::{Action, Insertion, STOPS_MAX, Stop};
use proto::{Point, WallMs};

/// A place between which driving times are needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waypoint {
    /// The position of the car.
    Car,
    /// One of the car's stops, by its index.
    Stop(usize),
    /// The pickup of the new booking.
    Pickup,
    /// Its destination.
    Dropoff,
}

/// What the new booking accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The longest time from now to the pickup, in milliseconds.
    pub wait_max_ms: u64,
    /// How much longer than the direct ride the shared one may take, in milliseconds.
    pub detour_max_ms: u64,
    /// How long a car stands at each stop, in milliseconds.
    pub stop_ms: u64,
    /// How much later bookings may delay the pickup, in milliseconds.
    pub pickup_slack_ms: u64,
}

impl Limits {
    /// Returns the limits of a booking with this policy.
    pub fn of(policy: &Policy, wait_max_ms: u64) -> Self {
        Self {
            wait_max_ms,
            detour_max_ms: policy.detour_max_ms.into(),
            stop_ms: policy.stop_ms.into(),
            pickup_slack_ms: policy.pickup_slack_ms.into(),
        }
    }
}

/// The best insertion into one itinerary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BestInsertion {
    pub insertion: Insertion,
    /// The time from now to the pickup, in milliseconds.
    pub wait_ms: u32,
    /// The cost of the module's formula, in milliseconds. It is below 0 if the car goes that way
    /// anyway.
    pub cost_ms: i32,
}

/// The times at one stop before the insertion, in milliseconds. They are signed, because estimates
/// need not obey the triangle inequality.
#[derive(Debug, Clone, Copy, Default)]
struct PlannedStopTimes {
    /// The arrival, counted from now.
    arrives: i64,
    /// How much later the car may arrive. It is 0 for a stop that is late already.
    slack: i64,
    /// The drive from the waypoint before.
    leg: i64,
    is_dropoff: bool,
}

/// Returns the cheapest insertion of a booking into the remaining `stops` of a car. Returns `None`
/// if each one would break the booking's limits, plan a stop after its deadline, or delay a stop
/// that is late.
///
/// The car can leave its position in `leaves_in_ms`. `drive_ms` returns the time from one waypoint
/// to another, and is called at most five times for each stop, and once more.
pub fn cheapest(
    now: WallMs,
    leaves_in_ms: u64,
    stops: &[Stop],
    limits: Limits,
    drive_ms: impl Fn(Waypoint, Waypoint) -> u64,
) -> Option<BestInsertion> {
    let count = stops.len();
    if count + 2 > STOPS_MAX {
        return None;
    }
    let drive = |from, to| to_signed_ms(drive_ms(from, to));
    let before = |index: usize| index.checked_sub(1).map_or(Waypoint::Car, Waypoint::Stop);
    let stop = to_signed_ms(limits.stop_ms);
    let direct = drive(Waypoint::Pickup, Waypoint::Dropoff);
    let mut plan = [PlannedStopTimes::default(); STOPS_MAX];
    // When the car leaves the waypoint before each stop, and then the last stop.
    let mut leaves = [to_signed_ms(leaves_in_ms); STOPS_MAX];
    let mut to_dropoff = [0; STOPS_MAX];
    let mut from_dropoff = [0; STOPS_MAX];
    for (index, Stop { action, by, .. }) in stops.iter().enumerate() {
        let here = Waypoint::Stop(index);
        let leg = drive(before(index), here);
        let arrives = leaves[index] + leg;
        let slack = (to_signed_ms(by.since(now)) - arrives).max(0);
        plan[index] =
            PlannedStopTimes { arrives, slack, leg, is_dropoff: *action == Action::Dropoff };
        leaves[index + 1] = arrives + stop;
        to_dropoff[index + 1] = drive(here, Waypoint::Dropoff);
        from_dropoff[index] = drive(Waypoint::Dropoff, here);
    }
    let plan = &plan[..count];
    let mut best: Option<(i64, i64, Insertion)> = None;
    for first in 0..count {
        let to_pickup = drive(before(first), Waypoint::Pickup);
        let wait = leaves[first] + to_pickup;
        if wait > to_signed_ms(limits.wait_max_ms) {
            continue;
        }
        let from_pickup = drive(Waypoint::Pickup, Waypoint::Stop(first));
        // The stops between pickup and drop-off are this much later.
        let between = wait + stop + from_pickup - plan[first].arrives;
        for second in first..=count {
            let (dropped, mut added) = if second == first {
                (wait + stop + direct, to_pickup + direct)
            } else {
                (
                    leaves[second] + between + to_dropoff[second],
                    to_pickup + from_pickup - plan[first].leg + to_dropoff[second],
                )
            };
            let mut after = 0;
            if let Some(next) = plan.get(second) {
                after = dropped + stop + from_dropoff[second] - next.arrives;
                added += from_dropoff[second] - next.leg;
            }
            let detour = dropped - (wait + stop + direct);
            let delays = total_dropoff_delay(&plan[first..second], between)
                .zip(total_dropoff_delay(&plan[second..], after));
            let Some((during, later)) =
                delays.filter(|_| detour <= to_signed_ms(limits.detour_max_ms))
            else {
                continue;
            };
            let cost = (added - direct + wait + detour + during + later) / 2;
            if best.is_none_or(|(least, ..)| cost < least) {
                let left = |index: usize| u8::try_from(count - index).unwrap_or(u8::MAX);
                let insertion =
                    Insertion { after_pickup: left(first), after_dropoff: left(second) };
                best = Some((cost, wait, insertion));
            }
        }
    }
    let (cost, wait, insertion) = best?;
    Some(BestInsertion {
        insertion,
        wait_ms: wait.try_into().ok()?,
        cost_ms: cost.try_into().ok()?,
    })
}

/// Returns the [`cheapest`] insertion of a ride into each of some cars.
///
/// `times` is called once. It gets places, and pairs of their indices, and returns the driving time
/// for each pair in milliseconds. Four fifths of the pairs have the pickup or the destination at
/// one end, so a router needs four searches for all of these.
pub fn cheapest_of_each(
    now: WallMs,
    pickup: Point,
    dropoff: Point,
    cars: &[Sharing],
    limits: Limits,
    times: impl FnOnce(&[Point], &[(usize, usize)]) -> Vec<u64>,
) -> Vec<Option<BestInsertion>> {
    const PICKUP: usize = 0;
    const DROPOFF: usize = 1;
    let mut places = vec![pickup, dropoff];
    let mut pairs = vec![(PICKUP, DROPOFF)];
    for Sharing { car, stops, .. } in cars {
        places.push(car.point);
        for stop in stops {
            let before = places.len() - 1;
            let here = places.len();
            places.push(stop.point);
            pairs.extend([
                (before, here),
                (before, PICKUP),
                (PICKUP, here),
                (here, DROPOFF),
                (DROPOFF, here),
            ]);
        }
    }
    let times = times(&places, &pairs);
    let mut rest = times[1..].as_chunks::<5>().0;
    let fit = |Sharing { stops, .. }: &Sharing| {
        let own;
        (own, rest) = rest.split_at(stops.len());
        cheapest(now, 0, stops, limits, |from, to| match (from, to) {
            (Waypoint::Car, Waypoint::Pickup) => own[0][1],
            (Waypoint::Stop(index), Waypoint::Pickup) => own[index + 1][1],
            (Waypoint::Pickup, Waypoint::Stop(index)) => own[index][2],
            (Waypoint::Stop(index), Waypoint::Dropoff) => own[index][3],
            (Waypoint::Dropoff, Waypoint::Stop(index)) => own[index][4],
            (_, Waypoint::Stop(index)) => own[index][0],
            _ => times[0],
        })
    };
    cars.iter().map(fit).collect()
}

/// Returns the sum of the delays of the drop-offs, if all these stops are `by` milliseconds later.
/// Returns `None` if one of them cannot wait so long.
fn total_dropoff_delay(stops: &[PlannedStopTimes], by: i64) -> Option<i64> {
    stops.iter().map(|stop| (by <= stop.slack).then_some(by * i64::from(stop.is_dropoff))).sum()
}

/// Converts milliseconds. Longer times than 49 days are all the same here, so no sum overflows.
fn to_signed_ms(ms: u64) -> i64 {
    u32::try_from(ms).unwrap_or(u32::MAX).into()
}

/// Returns the deadlines for the pickup and the drop-off of a shared ride that is offered `now`,
/// with a planned pickup in `wait_ms` and a direct ride of `direct_ms`.
pub fn deadlines(now: WallMs, wait_ms: u64, direct_ms: u64, limits: Limits) -> (WallMs, WallMs) {
    let pickup_ms = (wait_ms + limits.pickup_slack_ms).min(limits.wait_max_ms).max(wait_ms);
    let dropoff_ms = wait_ms + limits.stop_ms + direct_ms + limits.detour_max_ms;
    (now.plus_ms(pickup_ms), now.plus_ms(dropoff_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::Point;

    const NOW: WallMs = WallMs(1_000_000);
    const STOP_MS: u64 = 30_000;
    const USUAL: Limits = Limits {
        wait_max_ms: 300_000,
        detour_max_ms: 300_000,
        stop_ms: STOP_MS,
        pickup_slack_ms: 120_000,
    };

    fn stop(action: Action, by_s: u64) -> Stop {
        Stop { action, point: Point::from_e7(0, 0).unwrap(), by: WallMs(by_s * 1_000) }
    }

    /// Inserts a ride into the way of a car on a straight road. Places are seconds from the car.
    fn on_a_road(stops: &[(Action, i64, u64)], pickup: i64, dropoff: i64) -> Option<(u8, u8, i32)> {
        let place = |waypoint| match waypoint {
            Waypoint::Car => 0,
            Waypoint::Stop(index) => stops[index].1,
            Waypoint::Pickup => pickup,
            Waypoint::Dropoff => dropoff,
        };
        let drive_ms = |from, to| i64::abs_diff(place(from), place(to)) * 1_000;
        let stops =
            Vec::from_iter(stops.iter().map(|(action, _, by_s)| stop(*action, 1_000 + by_s)));
        let BestInsertion { insertion, cost_ms, .. } = cheapest(NOW, 0, &stops, USUAL, drive_ms)?;
        Some((insertion.after_pickup, insertion.after_dropoff, cost_ms / 1_000))
    }

    #[test]
    fn a_ride_along_the_way_costs_less_than_nothing_if_the_others_have_time() {
        let aboard = |by_s| [(Action::Dropoff, 600, by_s)];
        // No driving is added, the rider waits 100 s, and the other one loses two stops.
        assert_eq!(on_a_road(&aboard(660), 100, 500), Some((1, 1, (-400 + 100 + 60) / 2)));
        assert_eq!(on_a_road(&aboard(659), 100, 500), Some((1, 0, 30)), "the other gets out first");
        assert_eq!(on_a_road(&aboard(629), 100, 500), None);
        assert_eq!(on_a_road(&aboard(0), 100, 500), None, "a late stop gets no later");
        assert_eq!(on_a_road(&aboard(9_000), 301, 500), None, "the rider would wait too long");
    }

    #[test]
    fn a_car_may_turn_for_a_pickup_but_takes_none_after_its_last_stop() {
        assert_eq!(on_a_road(&[(Action::Dropoff, 600, 900)], -50, 700), Some((1, 0, -170)));
        assert_eq!(on_a_road(&[(Action::Dropoff, 10, 10)], 20, 700), None);
        assert_eq!(on_a_road(&[], 20, 700), None);
        assert_eq!(on_a_road(&[(Action::Dropoff, 600, 9_000); 7], 100, 500), None, "it is full");
    }

    #[test]
    fn the_pickup_may_slip_by_two_minutes_within_the_limit() {
        let seconds = |wait_s: u64| {
            let (pickup, dropoff) = deadlines(NOW, wait_s * 1_000, 500_000, USUAL);
            (pickup.since(NOW) / 1_000, dropoff.since(NOW) / 1_000)
        };
        assert_eq!([60, 250, 301].map(seconds), [(180, 890), (300, 1_080), (301, 1_131)]);
    }

    /// Drives along waypoints. Returns each with its arrival, and the driving time of the whole
    /// way.
    fn drive_along(
        leaves_in_ms: u64,
        way: &[Waypoint],
        drive_ms: impl Fn(Waypoint, Waypoint) -> u64,
    ) -> (Vec<(Waypoint, i64)>, i64) {
        let (mut at, mut leaves, mut driven) = (Waypoint::Car, to_signed_ms(leaves_in_ms), 0);
        let mut arrivals = Vec::new();
        for next in way {
            let leg = to_signed_ms(drive_ms(at, *next));
            arrivals.push((*next, leaves + leg));
            (at, leaves, driven) = (*next, leaves + leg + to_signed_ms(STOP_MS), driven + leg);
        }
        (arrivals, driven)
    }

    proptest! {
        /// The driving times are random: they are neither symmetric, nor is the direct way the
        /// shortest.
        #[test]
        fn the_cheapest_insertion_is_what_driving_every_order_finds(
            stops in prop::collection::vec((any::<bool>(), 900_u64..3_000), 0..=6),
            times in prop::collection::vec(0_u64..200_000, 81),
            leaves_in_ms in 0_u64..30_000,
        ) {
            let action = |is_pickup| if is_pickup { Action::Pickup } else { Action::Dropoff };
            let stops = Vec::from_iter(stops.iter().map(|(kind, by_s)| stop(action(*kind), *by_s)));
            let number = |waypoint| match waypoint {
                Waypoint::Stop(index) => index,
                Waypoint::Car => 6,
                Waypoint::Pickup => 7,
                Waypoint::Dropoff => 8,
            };
            let drive_ms = |from, to| times[9 * number(from) + number(to)];
            let direct = to_signed_ms(drive_ms(Waypoint::Pickup, Waypoint::Dropoff));
            let old_way = Vec::from_iter((0..stops.len()).map(Waypoint::Stop));
            let (old, old_driven) = drive_along(leaves_in_ms, &old_way, drive_ms);
            let judged = |insertion: Insertion| {
                let mut way = old_way.clone();
                insertion.apply(&mut way, Waypoint::Pickup, Waypoint::Dropoff);
                let (new, driven) = drive_along(leaves_in_ms, &way, drive_ms);
                let at = |waypoint| new.iter().find(|(it, _)| *it == waypoint).unwrap().1;
                let wait = at(Waypoint::Pickup);
                let detour = at(Waypoint::Dropoff) - wait - to_signed_ms(STOP_MS) - direct;
                let mut delays = 0;
                for (stop, (waypoint, before)) in stops.iter().zip(&old) {
                    if at(*waypoint) > to_signed_ms(stop.by.since(NOW)).max(*before) {
                        return None;
                    }
                    delays += if stop.action == Action::Dropoff { at(*waypoint) - before } else { 0 };
                }
                let cost = (driven - old_driven - direct + wait + detour + delays) / 2;
                (wait <= 300_000 && detour <= 300_000).then_some((cost, wait))
            };
            let all = (1..=u8::try_from(stops.len()).unwrap()).flat_map(|after_pickup| {
                (0..=after_pickup).map(move |after_dropoff| Insertion { after_pickup, after_dropoff })
            });
            let least = all.filter_map(judged).map(|(cost, _)| cost).min();
            let fit = cheapest(NOW, leaves_in_ms, &stops, USUAL, drive_ms);
            prop_assert_eq!(fit.map(|fit| i64::from(fit.cost_ms)), least);
            if let Some(BestInsertion { insertion, wait_ms, cost_ms }) = fit {
                prop_assert_eq!(judged(insertion), Some((cost_ms.into(), wait_ms.into())));
            }
        }
    }

    proptest! {
        #[test]
        fn one_request_for_all_driving_times_gives_the_same_insertions(
            ride in (0..2_000, 0..2_000),
            ways in prop::collection::vec(prop::collection::vec(0..2_000, 2..=7), 0..4),
        ) {
            let at = |north: i32| Point::from_e7(north, 1).unwrap();
            // It takes longer to go south, so that a pair in the wrong order shows.
            let drive = |from: Point, to: Point| {
                u64::from(from.to_e7().0.abs_diff(to.to_e7().0)) * if to < from { 90 } else { 50 }
            };
            let stop = |north: &i32| Stop { action: Action::Dropoff, point: at(*north), by: WallMs(500_000) };
            let car = |way: &Vec<i32>| Sharing {
                car: proto::record::positions::cell::Candidate {
                    driver: samples::dee(),
                    point: at(way[0]),
                    at: WallMs(0),
                    distance_m: 0,
                    inaccuracy_m: 0,
                    status: proto::record::DriverStatus::Accepted,
                    version: 1,
                    spare: 0,
                    rating_gap: 0,
                    idle_since: WallMs(0),
                    has_missed_offer: false,
                    course: None,
                },
                stops: way[1..].iter().map(stop).collect(),
                way_m: 0,
            };
            let cars: Vec<Sharing> = ways.iter().map(car).collect();
            let together = cheapest_of_each(WallMs(0), at(ride.0), at(ride.1), &cars, USUAL, |places, pairs| {
                pairs.iter().map(|(from, to)| drive(places[*from], places[*to])).collect()
            });
            for (Sharing { car, stops, .. }, fit) in cars.iter().zip(together) {
                let point = |waypoint| match waypoint {
                    Waypoint::Car => car.point,
                    Waypoint::Stop(index) => stops[index].point,
                    Waypoint::Pickup => at(ride.0),
                    Waypoint::Dropoff => at(ride.1),
                };
                let alone = cheapest(WallMs(0), 0, stops, USUAL, |from, to| drive(point(from), point(to)));
                prop_assert_eq!(fit, alone);
            }
        }
    }
}
