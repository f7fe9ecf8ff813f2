//! Liveness during faults: **while each partition has a connected majority, a booking gets an offer
//! within [`WITHIN_MS`], if one car was available to it all that time.** A car does not count while
//! its phone is connected to an unhealthy node.
//!
//! The wait for the first offer begins with the first try of the booking request, and lasts until
//! the rider or a driver sees an offer. So it includes the times in which no node responded.

use super::periods::Periods;
use super::{Fleet, IndexedHistory, Limits, WaitForOffer};
use crate::checker::Violation;
use crate::history::dispatch::DispatchObservation;
use crate::history::{AtEnd, Observation, Operation};
use proto::{BookingId, Code};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::{AddAssign, Range};

/// The time limit during faults.
pub const WITHIN_MS: u64 = 15_000;
/// A `booking_ttl_ms` with which a booking outlives the limit. A shorter one hides violations.
pub const BOOKING_TTL_MS: u32 = 20_000;

/// A period in which the same faults were active.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultPeriod {
    /// In milliseconds of the history.
    pub period: Range<u64>,
    /// The faults and their nodes, for the text of a violation.
    pub what: String,
    /// The client addresses of the nodes that need not serve.
    pub unhealthy: Vec<SocketAddr>,
    /// Whether the other nodes had a connected majority of each partition's replicas.
    pub has_majority: bool,
}

/// All bookings of a run, by the outcome of the wait for their first offer. This shows how much
/// evidence the invariant had. [`super::arrivals`] measures how available the service was.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Availability {
    /// Got it within the limit, from when a car was first available.
    pub in_time: usize,
    /// Waited for that long in total while some car was available, not always the same one.
    pub late: usize,
    /// How many of these two waited during a fault.
    pub during_faults: usize,
    /// Excluded: some partition had no majority.
    pub no_majority: usize,
    /// Excluded: no car was available.
    pub no_car: usize,
    /// Excluded: it had no offer in time, but cars were available for less than the limit.
    pub car_left: usize,
    /// Excluded: it was cancelled or expired before the limit.
    pub ended_early: usize,
    /// Excluded: requests that became no booking, because nodes shed load.
    pub shed: usize,
}

impl AddAssign for Availability {
    fn add_assign(&mut self, other: Self) {
        self.in_time += other.in_time;
        self.late += other.late;
        self.during_faults += other.during_faults;
        self.no_majority += other.no_majority;
        self.no_car += other.no_car;
        self.car_left += other.car_left;
        self.ended_early += other.ended_early;
        self.shed += other.shed;
    }
}

impl Availability {
    /// Returns the rows of a report, each a name and a value.
    pub fn rows(&self) -> [[String; 2]; 2] {
        let Self { in_time, late, during_faults, no_majority, no_car, car_left, ended_early, shed } =
            *self;
        let counted = in_time + late;
        [
            [
                "bookings with a majority and a free car".to_owned(),
                format!(
                    "{counted}, {during_faults} of them during faults; {late} had no offer within {} s",
                    WITHIN_MS / 1_000
                ),
            ],
            [
                "excluded from that".to_owned(),
                format!(
                    "{no_majority} without a majority, {no_car} without a free car, {car_left} whose \
                     free cars left, {ended_early} ended before the limit, {shed} refused for overload"
                ),
            ],
        ]
    }
}

/// Checks the invariant, and counts the bookings. Reports each booking once at most.
pub fn check(
    observations: &[Observation],
    at_end: &AtEnd,
    limits: &Limits,
    faults: &[FaultPeriod],
) -> (Availability, Vec<Violation>) {
    let evidence = IndexedHistory::of(observations);
    let fleet = Fleet::of(&evidence, at_end, limits, faults);
    let outages =
        Periods::of(faults.iter().filter(|it| !it.has_majority).map(|it| it.period.clone()));
    let ends = first_wait_ends(observations);
    let last_ms = observations.last().map_or(0, |last| last.at_ms);
    let is_shed = |it: &&Observation| {
        matches!(&it.operation, Operation::Refused { request, code, .. }
            if request == "POST /v1/bookings" && code == Code::Overloaded.as_str())
    };
    let mut counts = Availability {
        shed: observations.iter().filter(is_shed).count(),
        ..Availability::default()
    };
    let mut found = Vec::new();
    for (booking, waits) in &evidence.waits {
        let search = waits[0].search;
        let (end_ms, is_offered) = ends.get(booking).copied().unwrap_or((last_ms, false));
        let first =
            WaitForOffer { search, booked_ms: search.sent_ms, period: search.sent_ms..end_ms };
        // A replacement may have had its first offer before its rider first polled it.
        if !first.period.is_empty() {
            counts += count(&fleet, &first, is_offered, &outages, faults);
        }
        let mut too_long = std::iter::once(&first)
            .chain(waits)
            .flat_map(|wait| fleet.available(wait, wait.period.clone(), WITHIN_MS));
        found.extend(too_long.find_map(|(driver, period)| {
            let period = outages.gaps(period).into_iter().find(|it| it.end - it.start >= WITHIN_MS)?;
            let sockets = evidence.cars[&driver].reporting.iter().filter(|(when, _)| overlap(when, &period));
            let nodes: Vec<_> = sockets.filter_map(|(_, node)| *node).collect();
            let active = faults.iter().filter(|it| overlap(&it.period, &period));
            let active: Vec<_> = active.map(|it| format!("{} at {:?} ms", it.what, it.period)).collect();
            let what = format!(
                "booking {booking} (slot {}, pickup {:.5},{:.5}, first sent at {} ms) had no offer at \
                 {period:?} ms, while driver {driver} (WebSockets to {nodes:?}) was free and in reach; faults: {}",
                booking.slot().0,
                search.pickup.lat(),
                search.pickup.lng(),
                search.sent_ms,
                active.join("; "),
            );
            Some(Violation::NotServed { what })
        }));
    }
    (counts, found)
}

/// Counts one booking, by the wait for its first offer.
fn count(
    fleet: &Fleet<'_>,
    wait: &WaitForOffer<'_>,
    is_offered: bool,
    outages: &Periods,
    faults: &[FaultPeriod],
) -> Availability {
    let none = Availability::default();
    let with_car =
        Periods::of(fleet.available(wait, wait.period.clone(), 1).map(|(_, period)| period));
    let Some(first) = with_car.iter().next() else { return Availability { no_car: 1, ..none } };
    let waited = first.start..wait.period.end;
    let waited_ms = waited.end - waited.start;
    let with_majority_ms =
        |period| outages.gaps(period).iter().map(|it| it.end - it.start).sum::<u64>();
    let during_faults = faults.iter().any(|it| overlap(&it.period, &waited)).into();
    if with_car.iter().map(with_majority_ms).sum::<u64>() >= WITHIN_MS {
        Availability { late: 1, during_faults, ..none }
    } else if with_majority_ms(waited) < waited_ms {
        Availability { no_majority: 1, ..none }
    } else if waited_ms >= WITHIN_MS {
        Availability { car_left: 1, ..none }
    } else if is_offered {
        Availability { in_time: 1, during_faults, ..none }
    } else {
        Availability { ended_early: 1, ..none }
    }
}

/// Returns when each booking's wait for its first offer ended, and whether an offer ended it.
fn first_wait_ends(observations: &[Observation]) -> BTreeMap<BookingId, (u64, bool)> {
    let mut ends = BTreeMap::new();
    for Observation { at_ms, operation } in observations {
        let (booking, is_offered) = if let Operation::OfferSeen { booking, .. } = operation {
            (booking, true)
        } else if let Operation::CancelRequested { booking } = operation {
            (booking, false)
        } else if let Operation::Dispatch(DispatchObservation::WaitEnded { booking, is_offered }) =
            operation
        {
            (booking, *is_offered)
        } else {
            continue;
        };
        ends.entry(*booking).or_insert((*at_ms, is_offered));
    }
    ends
}

const fn overlap(a: &Range<u64>, b: &Range<u64>) -> bool {
    a.start < b.end && b.start < a.end
}
