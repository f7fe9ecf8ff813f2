//! The liveness invariant: **a searching booking gets an offer within [`Limits::within_ms`], if one
//! car was available to it all that time.**
//!
//! A booking certainly had no offer between two responses that showed the same offers, none of them
//! pending. A car is available to it while all of this holds:
//!
//! * It belongs to the booking's city, is within the pickup cap, and would arrive within the
//!   rider's remaining wait. All simulated cars fit all simulated riders.
//! * It has had neither a trip nor an offer for [`Limits::idle_ms`], and its phone sends positions.
//! * Its driver has not declined the booking, and any backoff after a missed offer is over.
//! * Its driver does not rest after too many offers.
//!
//! After its first minute, a booking searches less often. A car that becomes free wakes it, and
//! counts at once. A car that becomes available in another way, such as by the end of a backoff,
//! counts [`SEARCH_BACKOFF_MS`] later.
//!
//! An offer to a silent phone helps nobody. So the same limit holds until the first offer reaches a
//! phone, with the lifetime of one offer added for each silent driver who was asked.
//!
//! The caller names the periods in which this limit need not hold: its faults ([`with_recovery`]),
//! and on real machines their [`overloads`]. [`Coverage`] says how many bookings were left to
//! check. In those periods, [`availability`] checks a longer limit.
//!
//! # Not done
//! * Queue zones and vehicle classes: no simulated rider uses them.
//! * Spare cars, which may come after the rider's wait.
//! * Once a phone has shown a booking, its later offers count even if they reach no phone.

pub mod arrivals;
pub mod availability;
mod periods;
#[cfg(test)]
mod tests;

use super::Violation;
use crate::city::travel::Routes;
use crate::history::dispatch::{DispatchObservation, SLOW_MS, STALL_MS, Searching};
use crate::history::{AtEnd, Observation, Operation};
use crate::rounding::saturating_round;
use availability::FaultPeriod;
use periods::Periods;
use proto::units::Point;
use proto::{BookingId, DriverId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::{AddAssign, Range};

/// The time limit outside of faults. A new booking searches every 2 s, so it has two chances.
pub const OFFER_WITHIN_MS: u64 = 4_000;
/// How long a fault has effects after its end. A cell that has missed the message that a driver is
/// free asks again within this time.
pub const RECOVERY_MS: u64 = 15_000;
/// If more bookings than this wait, load shedding may defer their searches although no read is
/// slow.
const WAITING_MAX: usize = 100;
/// A phone that reconnects within this time has no gap in its positions.
const RECONNECT_MS: u64 = 1_000;
/// The part of the reach that counts. Nodes may estimate a longer drive than the car would need.
const COUNTED_PICKUP_RANGE_PCT: u64 = 80;
/// Cars beyond this distance are searched for only every 5 s, so they do not count.
const PICKUP_DISTANCE_MAX_M: f64 = 8_000.0;
/// The longest backoff after missed offers, as a multiple of the first.
const BACKOFF_TIMES_MAX: u64 = 12;
/// The longest pause between the searches of a booking that has waited for a minute.
pub const SEARCH_BACKOFF_MS: u64 = 20_000;
const MINUTE_MS: u64 = 60_000;

/// What the policy of a run promises. Times are those of the history, except for the reach and the
/// wait.
#[derive(Debug, Clone)]
pub struct Limits {
    /// How long a booking may lack an offer while a car is available.
    pub within_ms: u64,
    /// The driving times that nodes assume.
    pub routes: Routes,
    /// `pickup_cap_ms`, in the time of the routes.
    pub reach_ms: u64,
    /// `rider_wait_ms`, in the time of the routes. 0 if a car may come at any time.
    pub wait_ms: u64,
    /// How much faster the time of the routes runs than that of the history.
    pub speed: f64,
    /// How long a car must have been free. Until then, other bookings may be competing for it.
    pub idle_ms: u64,
    pub offer_ttl_ms: u64,
    /// `offer_shown_ms`: the first backoff after a missed offer.
    pub backoff_ms: u64,
    /// 0 if drivers never rest.
    pub offers_per_minute_max: usize,
}

/// How much evidence the invariant had. Bookings without an available car are not counted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// Bookings that had an available car, and no excluded period within the time limit from then.
    pub checked: usize,
    /// The other bookings that had an available car.
    pub excluded: usize,
    /// Bookings that would violate the invariant if no period were excluded.
    pub late: usize,
}

impl AddAssign for Coverage {
    fn add_assign(&mut self, other: Self) {
        self.checked += other.checked;
        self.excluded += other.excluded;
        self.late += other.late;
    }
}

impl Coverage {
    /// Returns the row of a report: a name and a value.
    pub fn row(&self) -> [String; 2] {
        let Self { checked, excluded, late } = self;
        let value = format!(
            "{checked} checked, {excluded} excluded by faults or overload; {late} of all had no offer within {} s",
            OFFER_WITHIN_MS / 1_000
        );
        ["bookings with a free car in reach".to_owned(), value]
    }
}

/// Extends the period of a fault by the time until its effects are over.
pub const fn with_recovery(fault: Range<u64>) -> Range<u64> {
    fault.start..fault.end.saturating_add(RECOVERY_MS)
}

/// Returns the periods in which a node, or the process of the clients, was slow while the machine
/// was overloaded. A node that is slow on an idle machine has no excuse.
pub fn overloads(observations: &[Observation]) -> Vec<Range<u64>> {
    let overloaded = Periods::of(observations.iter().filter_map(|one| {
        let Operation::Dispatch(DispatchObservation::MachineOverloaded { since_ms }) =
            one.operation
        else {
            return None;
        };
        Some(since_ms..one.at_ms)
    }));
    let slow = |Observation { at_ms, operation }: &Observation| {
        let (since_ms, limit_ms) = delay_of(operation)?;
        let period = Some(since_ms..*at_ms).filter(|period| overloaded.overlaps(period))?;
        match at_ms.saturating_sub(since_ms) {
            STALL_MS.. => Some(with_recovery(period)),
            took_ms => (took_ms >= limit_ms).then_some(period),
        }
    };
    let IndexedHistory { waits, .. } = IndexedHistory::of(observations);
    let waits = waits.values().flatten().map(|wait| wait.period.clone());
    observations.iter().filter_map(slow).chain(periods::more_than(WAITING_MAX, waits)).collect()
}

/// Returns when the wait for an observation began, and which duration of it is slow.
const fn delay_of(operation: &Operation) -> Option<(u64, u64)> {
    if let Operation::Dispatch(DispatchObservation::Stalled { since_ms }) = operation {
        Some((*since_ms, 0))
    } else if let Operation::Dispatch(DispatchObservation::Searching(search)) = operation {
        Some((search.sent_ms, SLOW_MS))
    } else if let Operation::Shown(shown) = operation {
        // It may be a change, which waits for several syncs.
        Some((shown.sent_ms, STALL_MS))
    } else {
        None
    }
}

/// Checks the invariant outside of the `excluded` periods. Reports each booking once at most.
pub fn check(
    observations: &[Observation],
    at_end: &AtEnd,
    limits: &Limits,
    excluded: impl IntoIterator<Item = Range<u64>>,
) -> (Coverage, Vec<Violation>) {
    let evidence = IndexedHistory::of(observations);
    let fleet = Fleet::of(&evidence, at_end, limits, &[]);
    let excluded = Periods::of(excluded);
    let is_long = |period: &Range<u64>| period.end - period.start >= limits.within_ms;
    let mut coverage = Coverage::default();
    let mut found = Vec::new();
    for (&booking, waits) in &evidence.waits {
        let too_long = waits
            .iter()
            .flat_map(|wait| fleet.available(wait, wait.period.clone(), limits.within_ms));
        let mut too_long = too_long.peekable();
        coverage.late += usize::from(too_long.peek().is_some());
        let violation = too_long.find_map(|(driver, period)| {
            let period = excluded.gaps(period).into_iter().find(is_long)?;
            Some(Violation::NotOffered {
                booking,
                driver,
                from_ms: period.start,
                to_ms: period.end,
            })
        });
        let violation =
            violation.or_else(|| check_delivery(&evidence, &fleet, &waits[0], &excluded));
        // Most offers come before the first poll. So what counts is a car at the time of the
        // request.
        let is_checked = waits.iter().filter_map(|wait| {
            let since_request = wait.search.sent_ms..wait.period.end + 1;
            let (_, period) = fleet.available(wait, since_request, 1).next()?;
            Some(excluded.gaps(period.start..period.start + limits.within_ms).iter().any(is_long))
        });
        match is_checked.max() {
            Some(false) if violation.is_none() => coverage.excluded += 1,
            Some(_) => coverage.checked += 1,
            None => {}
        }
        found.extend(violation);
    }
    (coverage, found)
}

/// Checks that silent phones did not keep a booking from an available car. `first` is the booking's
/// first wait.
fn check_delivery(
    evidence: &IndexedHistory<'_>,
    fleet: &Fleet<'_>,
    first: &WaitForOffer<'_>,
    excluded: &Periods,
) -> Option<Violation> {
    let booking = first.search.booking;
    let delivered_ms = evidence.first_delivery_ms.get(&booking).copied().unwrap_or(u64::MAX);
    let (pending_ms, asked) = *evidence.last_pending.get(&booking)?;
    let period = first.period.start..delivered_ms.min(pending_ms);
    let asked: BTreeSet<&DriverId> = asked.iter().collect();
    let asked = asked.into_iter().filter_map(|driver| evidence.cars.get(driver));
    let silent_cars = asked.filter(|car| car.was_silent(period.clone())).count();
    let limit_ms = fleet.limits.within_ms + silent_cars as u64 * fleet.limits.offer_ttl_ms;
    let wait = WaitForOffer { period: period.clone(), ..*first };
    fleet.available(&wait, period, limit_ms).find_map(|(driver, period)| {
        let gap = excluded.gaps(period).into_iter().find(|it| it.end - it.start >= limit_ms)?;
        Some(Violation::NotOffered { booking, driver, from_ms: gap.start, to_ms: gap.end })
    })
}

/// A period in which a booking certainly searched, and had no offer.
#[derive(Debug)]
struct WaitForOffer<'a> {
    /// The response with which it begins.
    search: &'a Searching,
    /// When the booking's request was first sent.
    booked_ms: u64,
    period: Range<u64>,
}

impl WaitForOffer<'_> {
    /// Returns true if the booking may have slowed its searches by the end of this wait.
    const fn has_backoff(&self) -> bool {
        self.period.end > self.booked_ms + MINUTE_MS
    }

    /// Returns from when a driver may certainly be asked.
    fn asks_from_ms(&self, driver: DriverId, backoff_ms: u64) -> u64 {
        let offers = self.search.offers.iter().filter(|offer| offer.driver == driver);
        if offers.clone().any(|offer| offer.is_final) {
            return u64::MAX;
        }
        match offers.fold(0, |times, _| (2 * times).clamp(1, BACKOFF_TIMES_MAX)) {
            0 => 0,
            times => {
                self.period.start
                    + times * backoff_ms
                    + u64::from(self.has_backoff()) * SEARCH_BACKOFF_MS
            }
        }
    }
}

/// What a driver observed. A period that has not ended ends at `u64::MAX`.
#[derive(Debug, Default)]
struct CarLog {
    parked: Vec<(Range<u64>, Point)>,
    reporting: Vec<(Range<u64>, Option<SocketAddr>)>,
    /// When each offer arrived.
    offers: Vec<u64>,
}

impl CarLog {
    /// Whether the phone sent no positions at some time of a period.
    fn was_silent(&self, during: Range<u64>) -> bool {
        let reporting = Periods::of(self.reporting.iter().map(|(period, _)| period.clone()));
        !reporting.gaps(during).is_empty()
    }

    /// Returns when and where the car was idle and reporting to a healthy node, in order of time.
    /// Where no booking is woken, that begins `unnoticed_ms` later.
    fn free(
        &self,
        limits: &Limits,
        faults: &[FaultPeriod],
        unnoticed_ms: u64,
    ) -> Vec<(Range<u64>, Point)> {
        let Limits { idle_ms, offer_ttl_ms, offers_per_minute_max: max, .. } = *limits;
        // Without a majority an offer cannot end. Afterwards it has at least a third of its TTL.
        let outages = faults.iter().filter(|it| !it.has_majority);
        let outages = Periods::of(outages.map(|it| it.period.clone()));
        let offered = self.offers.iter().map(|at_ms| {
            let idle_at = outages.gaps(*at_ms..u64::MAX).into_iter().find_map(|gap| {
                let ends_at = (at_ms + offer_ttl_ms).max(gap.start + offer_ttl_ms / 3);
                Some(ends_at + idle_ms).filter(|idle_at| *idle_at <= gap.end)
            });
            *at_ms..idle_at.unwrap_or(u64::MAX)
        });
        let resting = self.offers.windows(max.max(1)).filter(|_| max > 0);
        let resting = resting.map(|times| times[max - 1]..times[0] + offer_ttl_ms + MINUTE_MS);
        let reporting = self.reporting.iter().flat_map(|(period, node)| {
            let of_node =
                faults.iter().filter(|it| node.is_some_and(|node| it.unhealthy.contains(&node)));
            Periods::of(of_node.map(|it| it.period.clone())).gaps(period.clone())
        });
        let silent = Periods::of(reporting).gaps(0..u64::MAX);
        let unnoticed = resting.chain(silent).filter(|it| !it.is_empty());
        let unnoticed = unnoticed.map(|it| it.start..it.end.saturating_add(unnoticed_ms));
        let unavailable = Periods::of(offered.chain(unnoticed));
        let free = self.parked.iter().flat_map(|(period, at)| {
            unavailable.gaps(period.start + idle_ms..period.end).into_iter().map(|gap| (gap, *at))
        });
        free.collect()
    }
}

/// The history by booking and by driver.
#[derive(Debug, Default)]
struct IndexedHistory<'a> {
    waits: BTreeMap<BookingId, Vec<WaitForOffer<'a>>>,
    cars: BTreeMap<DriverId, CarLog>,
    /// When an offer of each booking first reached a phone.
    first_delivery_ms: BTreeMap<BookingId, u64>,
    /// The last time at which each booking certainly waited for a driver's response, and whom it
    /// had asked by then.
    last_pending: BTreeMap<BookingId, (u64, &'a [DriverId])>,
}

impl<'a> IndexedHistory<'a> {
    fn of(observations: &'a [Observation]) -> Self {
        let mut evidence = Self::default();
        for Observation { at_ms, operation } in observations {
            if let Operation::Dispatch(seen) = operation {
                evidence.add(*at_ms, seen);
            } else if let Operation::OfferSeen { driver, booking, .. } = operation {
                evidence.first_delivery_ms.entry(*booking).or_insert(*at_ms);
                evidence.car(*driver).offers.push(*at_ms);
            }
        }
        evidence
    }

    fn car(&mut self, driver: DriverId) -> &mut CarLog {
        self.cars.entry(driver).or_default()
    }

    fn add(&mut self, at_ms: u64, seen: &'a DispatchObservation) {
        match *seen {
            DispatchObservation::Searching(ref search) => {
                let waits = self.waits.entry(search.booking).or_default();
                let booked_ms = waits.first().map_or(search.sent_ms, |first| first.booked_ms);
                match waits.last_mut().filter(|last| last.search.offers == search.offers) {
                    Some(last) => last.period.end = search.sent_ms,
                    None => waits.push(WaitForOffer { search, booked_ms, period: at_ms..at_ms }),
                }
            }
            DispatchObservation::OfferPending { booking, ref drivers, sent_ms } => {
                self.last_pending.insert(booking, (sent_ms, drivers));
            }
            DispatchObservation::Parked { driver, at } => {
                self.car(driver).parked.push((at_ms..u64::MAX, at));
            }
            DispatchObservation::Unavailable { driver } => {
                if let Some((period, _)) = self.car(driver).parked.last_mut() {
                    period.end = period.end.min(at_ms);
                }
            }
            DispatchObservation::Reporting { driver, is_on: true, node } => {
                self.car(driver).reporting.push((at_ms..u64::MAX, node));
            }
            DispatchObservation::Reporting { driver, is_on: false, .. } => {
                if let Some((period, _)) = self.car(driver).reporting.last_mut() {
                    period.end = at_ms + RECONNECT_MS;
                }
            }
            DispatchObservation::Arrived { .. }
            | DispatchObservation::Stalled { .. }
            | DispatchObservation::MachineOverloaded { .. }
            | DispatchObservation::WaitEnded { .. } => {}
        }
    }
}

#[derive(Debug)]
struct Car {
    driver: DriverId,
    city: u16,
    free: Vec<(Range<u64>, Point)>,
    /// The same for a booking that searches with backoff.
    free_with_backoff: Vec<(Range<u64>, Point)>,
}

#[derive(Debug)]
struct Fleet<'a> {
    limits: &'a Limits,
    cars: Vec<Car>,
}

impl<'a> Fleet<'a> {
    fn of(
        evidence: &'a IndexedHistory<'_>,
        at_end: &AtEnd,
        limits: &'a Limits,
        faults: &[FaultPeriod],
    ) -> Self {
        let car = |(driver, log): (&DriverId, &CarLog)| {
            let city = at_end.drivers.get(driver)?.is()?.city;
            let [free, free_with_backoff] =
                [0, SEARCH_BACKOFF_MS].map(|ms| log.free(limits, faults, ms));
            Some(Car { driver: *driver, city, free, free_with_backoff })
        };
        Self { limits, cars: evidence.cars.iter().filter_map(car).collect() }
    }

    /// Returns the parts of `during` in which one car was available to a booking for `least_ms` or
    /// more.
    fn available(
        &self,
        wait: &WaitForOffer<'_>,
        during: Range<u64>,
        least_ms: u64,
    ) -> impl Iterator<Item = (DriverId, Range<u64>)> {
        let is_long =
            move |period: &Range<u64>| period.end.saturating_sub(period.start) >= least_ms;
        let Range { start, end } = during;
        self.cars.iter().filter(|car| car.city == wait.search.city).flat_map(move |car| {
            let start = start.max(wait.asks_from_ms(car.driver, self.limits.backoff_ms));
            let free = if wait.has_backoff() { &car.free_with_backoff } else { &car.free };
            let first = free.partition_point(|(free, _)| free.end <= start);
            free[first..]
                .iter()
                .take_while(move |(free, _)| free.start < end)
                .map(move |(free, at)| (free.start.max(start)..free.end.min(end), *at))
                .filter(move |(period, _)| is_long(period))
                .filter_map(|(period, at)| {
                    Some(period.start..period.end.min(self.in_reach_until_ms(wait, at)?))
                })
                .filter(is_long)
                .map(|period| (car.driver, period))
        })
    }

    /// Returns until when a car at this place is in reach of a booking. `None` if it never is.
    fn in_reach_until_ms(&self, wait: &WaitForOffer<'_>, car: Point) -> Option<u64> {
        let Limits { ref routes, reach_ms, wait_ms, speed, .. } = *self.limits;
        let pickup = wait.search.pickup;
        let drive_ms = routes.leg(car, pickup).duration_ms() * 100 / COUNTED_PICKUP_RANGE_PCT;
        if drive_ms > reach_ms || roads::metres(car, pickup) > PICKUP_DISTANCE_MAX_M {
            return None;
        }
        match wait_ms {
            0 => Some(u64::MAX),
            _ => Some(
                wait.booked_ms + saturating_round(wait_ms.checked_sub(drive_ms)? as f64 / speed),
            ),
        }
    }
}
