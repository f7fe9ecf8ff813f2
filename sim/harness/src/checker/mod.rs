//! Checks a run. The input is what the clients observed ([`crate::history`]) and the records at the
//! end ([`crate::clients::readback`]). The checker does not depend on how the cluster works, and is
//! a pure function of these two. Its invariants:
//!
//! 1. **Nothing acknowledged is missing.** Every driver, booking, assignment, arrival, start, end
//!    and cancellation that was acknowledged to a client is in the final state.
//! 2. **A private ride stays private, and no car is overfilled.** A driver has several trips at
//!    once only if all their riders share, and fit into the car together. By the clients: a driver
//!    certainly has a trip from the 201 response until they *first request* to end it, or its rider
//!    first requests to cancel it. By the final state: from the first to the last transition of
//!    each trip. A next ride counts from its first step.
//! 3. **No booking has two drivers**, by accepts or by trips that were not cancelled. It may change
//!    from a driver on the way to a better one, at the moment in which it gets that one.
//! 4. **Every booking ends**, and every rider who booked got a response.
//! 5. **Responses never go back**: a request that is sent after a response never shows an older
//!    state (`linear.rs`).
//! 6. **No driver stays committed**, neither to a trip that is over, nor to a next ride whose
//!    booking is over.
//! 7. **No booking has a higher surge** than its rider was shown.
//! 8. **No trip is behind the copy** on its driver's phone ([`phones`]).
//! 9. **A booking gets an offer in time** if a free car is in reach. This needs the policy and the
//!    faults of the run, so [`liveness::check`] and [`liveness::availability::check`] are calls of
//!    their own.
//! 10. **An honest ride is billed right** after a wrong clock was corrected ([`bills`]).
//!
//! [`cities`] and [`documents`] check what operators configure, for runs in which they do.
//! [`lists`] checks the lists that they read, [`cars`] the map of riders, and [`surge`] quotes.
//!
//! Payments ([`payments`]), emergencies ([`incidents`]) and events ([`events`]) have invariants of
//! their own.
//!
//! The intervals of invariant 2 are the shortest that the evidence allows. So a slow response of a
//! correct cluster never counts as a violation. A real overlap lasts as long as a ride, and is
//! still found.

pub mod bills;
pub mod cars;
pub mod cities;
pub mod documents;
pub mod events;
pub mod incidents;
mod index;
mod linear;
pub mod lists;
pub mod liveness;
pub mod lost_region;
pub mod payments;
pub mod phones;
pub mod surge;
#[cfg(test)]
mod tests;

use crate::clients::readback::{is_bound_to_an_end, is_stuck};
use crate::history::{AtEnd, BookingAtEnd, Observation, Operation, Read, Step, TripAtEnd};
use api::text::serialize as as_text;
use api::{BookingStatus, TripStatus};
use incidents::IncidentInvariant;
use index::Index;
use payments::PaymentInvariant;
use phones::PhoneInvariant;
use proto::{BookingId, DriverId, RiderId, TripId};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// The evidence of an overlap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Evidence {
    /// The responses to clients.
    Acks,
    /// The records at the end.
    Records,
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Acks => "responses to clients",
            Self::Records => "the records at the end",
        })
    }
}

/// A violation, with the ids of all records concerned.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "invariant", rename_all = "snake_case")]
pub enum Violation {
    /// Invariant 1: something acknowledged is missing.
    Lost {
        /// What was acknowledged.
        acked: String,
        /// What the final state has instead.
        found: String,
    },
    /// Invariant 2: the riders who shared a car needed more seats than it has.
    Overfilled {
        /// The trip that did not fit.
        #[serde(serialize_with = "as_text")]
        trip: TripId,
        /// The seats that all riders needed with it.
        needed: u32,
        evidence: Evidence,
    },
    /// Invariant 2: a driver had a private ride and another trip at once.
    TwoTrips {
        /// The driver.
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
        /// The first trip.
        #[serde(serialize_with = "as_text")]
        first: TripId,
        /// The trip that the driver got in addition.
        #[serde(serialize_with = "as_text")]
        second: TripId,
        /// Start of the overlap, in milliseconds of the evidence's clock.
        from_ms: u64,
        evidence: Evidence,
    },
    /// Invariant 3: a booking had two drivers.
    TwoDrivers {
        /// The booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
        /// The first driver, with the trip.
        first: String,
        /// The second driver, with the trip.
        second: String,
        evidence: Evidence,
    },
    /// Invariant 4: a booking did not end.
    NotTerminal {
        /// The booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
        /// Its status at the end.
        status: BookingStatus,
    },
    /// Invariant 4: a rider got no response to a booking request.
    NeverResponded {
        /// The rider.
        #[serde(serialize_with = "as_text")]
        rider: RiderId,
    },
    /// Invariant 5: a response showed an older state than an earlier response.
    WentBack {
        record: String,
        /// The state in the earlier response.
        first: String,
        /// When that response arrived, in milliseconds of the run.
        first_ms: u64,
        /// The state in the later response.
        then: String,
        /// When the later request was sent.
        sent_ms: u64,
    },
    /// Invariant 6: a driver is still committed to a trip that is over.
    LeftBehind {
        /// The driver.
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
        /// The trip.
        #[serde(serialize_with = "as_text")]
        trip: TripId,
    },
    /// Invariant 6: a driver is still committed to a next ride whose booking is over.
    LeftBound {
        /// The driver.
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
        /// The booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
    },
    /// Invariant 3: a booking gave up its driver for a better one, but too late, or there is no
    /// better one.
    LeftAlone {
        /// The booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
        /// The trip that ended for this reason.
        #[serde(serialize_with = "as_text")]
        trip: TripId,
    },
    /// The cluster could not show a record for a minute.
    Unreadable { record: String },
    /// An invariant of payments.
    Payment { rule: PaymentInvariant, what: String },
    /// An invariant of events.
    Event { what: String },
    /// Invariant 7: a booking has a higher surge than its rider was shown.
    Dearer {
        /// The booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
        /// The surge that the rider was shown, in basis points.
        shown_bp: u32,
        /// The surge of the booking, in basis points.
        surge_bp: u32,
    },
    /// Invariant 9: a booking had no offer for too long, although a car was available.
    NotOffered {
        /// The booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
        /// The driver of that car.
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
        /// The period, in milliseconds of the run.
        from_ms: u64,
        to_ms: u64,
    },
    /// Invariant 9, with the limit that also holds during faults.
    NotServed { what: String },
    /// Invariant 10.
    WrongBill { what: String },
    /// An invariant of emergencies.
    Incident { rule: IncidentInvariant, what: String },
    /// An invariant of the copies on drivers' phones.
    Phone { rule: PhoneInvariant, what: String },
}

impl Violation {
    /// Returns the name of the violated invariant.
    pub const fn invariant(&self) -> &'static str {
        match self {
            Self::Lost { .. } => "lost",
            Self::Overfilled { .. } => "overfilled",
            Self::TwoTrips { .. } => "two trips at once",
            Self::TwoDrivers { .. } => "two drivers",
            Self::NotTerminal { .. } => "not ended",
            Self::NeverResponded { .. } => "no response",
            Self::WentBack { .. } => "went back",
            Self::LeftBehind { .. } => "left behind",
            Self::LeftBound { .. } => "left bound",
            Self::LeftAlone { .. } => "left alone",
            Self::Unreadable { .. } => "unreadable",
            Self::Payment { rule, .. } => rule.as_str(),
            Self::Event { .. } => "events",
            Self::Dearer { .. } => "dearer than shown",
            Self::NotOffered { .. } => "no offer in time",
            Self::NotServed { .. } => "no offer despite a majority",
            Self::WrongBill { .. } => "wrong bill",
            Self::Incident { rule, .. } => rule.as_str(),
            Self::Phone { rule, .. } => rule.as_str(),
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lost { acked, found } => write!(f, "{acked}, but {found}"),
            Self::Overfilled { trip, needed, evidence } => {
                write!(f, "with trip {trip}, its car needs {needed} seats, by {evidence}")
            }
            Self::TwoTrips { driver, first, second, from_ms, evidence } => {
                write!(
                    f,
                    "driver {driver} has trips {first} and {second} from {from_ms} ms, by {evidence}"
                )
            }
            Self::TwoDrivers { booking, first, second, evidence } => {
                write!(f, "booking {booking} has {first} and {second}, by {evidence}")
            }
            Self::NotTerminal { booking, status } => {
                write!(f, "booking {booking} has status {status:?}")
            }
            Self::NeverResponded { rider } => {
                write!(f, "rider {rider} got no response to a booking request")
            }
            Self::WentBack { record, first, first_ms, then, sent_ms } => write!(
                f,
                "{record} was {first} at {first_ms} ms, but {then} when read at {sent_ms} ms"
            ),
            Self::LeftBehind { driver, trip } => {
                write!(f, "driver {driver} is still committed to trip {trip}, which is over")
            }
            Self::LeftBound { driver, booking } => {
                write!(f, "driver {driver} is still committed to booking {booking}, which is over")
            }
            Self::LeftAlone { booking, trip } => {
                write!(f, "booking {booking} gave up trip {trip} for a better driver, but has none")
            }
            Self::Unreadable { record } => {
                write!(f, "{record} could not be read for a minute")
            }
            Self::Payment { what, .. }
            | Self::Incident { what, .. }
            | Self::Phone { what, .. }
            | Self::NotServed { what }
            | Self::WrongBill { what }
            | Self::Event { what } => f.write_str(what),
            Self::NotOffered { booking, driver, from_ms, to_ms } => write!(
                f,
                "booking {booking} had no offer from {from_ms} to {to_ms} ms, while driver {driver} \
                 was free and in reach"
            ),
            Self::Dearer { booking, shown_bp, surge_bp } => {
                write!(f, "booking {booking} has a surge of {surge_bp}, shown was {shown_bp}")
            }
        }
    }
}

/// Tolerance for comparing times of records of two partitions. A node may advance the clock of its
/// records when many commands arrive in one millisecond. A double assignment lasts for a ride,
/// which is hundreds of milliseconds even in the fastest city.
const CLOCK_SKEW_TOLERANCE_MS: u64 = 100;

/// A time that is this far from the median of a run comes from a clock that was wrong by a day or
/// more. No run is longer.
const WRONG_CLOCK_MS: u64 = 12 * 60 * 60 * 1_000;

/// Checks a run. Returns the violations sorted, without duplicates.
pub fn check(observations: &[Observation], at_end: &AtEnd) -> Vec<Violation> {
    let index = Index::of(observations);
    let mut found = Vec::new();
    nothing_acked_is_missing(&index, at_end, &mut found);
    no_driver_has_two_trips(&index, at_end, &mut found);
    no_booking_has_two_drivers(&index, at_end, &mut found);
    a_reassigned_booking_has_a_new_driver(at_end, &mut found);
    every_booking_ends(&index, at_end, &mut found);
    linear::reads_never_go_back(observations, &mut found);
    no_driver_stays_bound_to_an_ended_ride(at_end, &mut found);
    nobody_pays_more_than_shown(observations, &mut found);
    phones::no_trip_is_behind_its_copy(observations, at_end, &mut found);
    found.sort_unstable();
    found.dedup();
    found
}

/// Returns the record. If there is none, adds a violation with the reason.
fn require_record<'a, K: Ord + fmt::Display, T>(
    records: &'a BTreeMap<K, Read<T>>,
    key: &K,
    acked: impl FnOnce() -> String,
    found: &mut Vec<Violation>,
) -> Option<&'a T> {
    match records.get(key) {
        Some(Read::Is(record)) => return Some(record),
        Some(Read::Missing(why)) => {
            found.push(Violation::Lost { acked: acked(), found: format!("{key} is gone ({why})") });
        }
        Some(Read::NoResponse) => found.push(Violation::Unreadable { record: key.to_string() }),
        None => found.push(Violation::Unreadable { record: format!("{key}, never read") }),
    }
    None
}

fn nothing_acked_is_missing(index: &Index, at_end: &AtEnd, found: &mut Vec<Violation>) {
    for driver in &index.drivers {
        require_record(
            &at_end.drivers,
            driver,
            || format!("driver {driver} was registered"),
            found,
        );
    }
    for (booking, rider) in &index.bookings {
        let acked = || format!("booking {booking} of rider {rider} was created");
        require_record(&at_end.bookings, booking, acked, found);
    }
    for booking in &index.cancelled {
        let acked = || format!("booking {booking} was cancelled");
        if let Some(record) = require_record(&at_end.bookings, booking, acked, found)
            && record.status != BookingStatus::Cancelled
        {
            let found_as = format!("its status is {:?}", record.status);
            found.push(Violation::Lost { acked: acked(), found: found_as });
        }
    }
    for accept in &index.accepts {
        let index::Accept { booking, trip, driver, .. } = accept;
        let acked =
            || format!("booking {booking} was assigned to driver {driver} with trip {trip}");
        let Some(record) = require_record(&at_end.trips, trip, acked, found) else { continue };
        if (record.booking, record.driver) != (*booking, *driver) {
            let found_as =
                format!("the trip is of booking {} and driver {}", record.booking, record.driver);
            found.push(Violation::Lost { acked: acked(), found: found_as });
        }
        let owner = at_end.bookings.get(booking).and_then(Read::is);
        if let Some(BookingAtEnd { status, driver: has, trip: with, .. }) = owner
            && record.status != TripStatus::Cancelled
            && (*has, *with) != (Some(*driver), Some(*trip))
        {
            let found_as = format!("the booking is {status:?} with {}", who(*has, *with));
            found.push(Violation::Lost { acked: acked(), found: found_as });
        }
    }
    for (trip, driver, step) in &index.steps {
        let acked = || format!("{} of trip {trip} by driver {driver} was acked", step.as_str());
        let Some(record) = require_record(&at_end.trips, trip, acked, found) else { continue };
        if !has_step(record, *step) {
            let found_as = format!("the trip is {:?} after {:?}", record.status, record.path);
            found.push(Violation::Lost { acked: acked(), found: found_as });
        }
        let booking = at_end.bookings.get(&record.booking).and_then(Read::is);
        if *step == Step::End
            && let Some(booking) = booking
            && !booking.status.is_served()
        {
            let found_as = format!("booking {} is {:?}", record.booking, booking.status);
            found.push(Violation::Lost { acked: acked(), found: found_as });
        }
    }
}

/// Whether a trip's record contains a step.
fn has_step(record: &TripAtEnd, step: Step) -> bool {
    let through = |status| record.path.iter().any(|(to, _)| *to == status);
    match step {
        Step::Arrive => through(TripStatus::DriverArrived),
        Step::Start => through(TripStatus::InProgress),
        Step::End => record.status == TripStatus::Completed,
    }
}

fn who(driver: Option<DriverId>, trip: Option<TripId>) -> String {
    let driver = driver.map_or("no driver".into(), |driver| format!("driver {driver}"));
    let trip = trip.map_or("no trip".into(), |trip| format!("trip {trip}"));
    format!("{driver} and {trip}")
}

/// An interval in which a driver certainly had a trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct BusyInterval {
    from_ms: u64,
    to_ms: u64,
    trip: TripId,
}

fn no_driver_has_two_trips(index: &Index, at_end: &AtEnd, found: &mut Vec<Violation>) {
    let mut by_acks: BTreeMap<DriverId, Vec<BusyInterval>> = BTreeMap::new();
    for accept in &index.accepts {
        let mut to_ms = index.earliest_end_ms(accept.trip, accept.booking);
        let record = at_end.trips.get(&accept.trip).and_then(Read::is);
        if record.is_some_and(|record| record.reassigned) {
            to_ms = to_ms.min(index.earliest_reassignment_ms(accept));
        }
        let from_ms = match record {
            Some(record) if record.is_next => {
                index.begun.get(&accept.trip).copied().unwrap_or(u64::MAX)
            }
            Some(_) | None => accept.at_ms,
        };
        // If the trip was over before the driver got the response, there is no certain interval.
        if to_ms > from_ms {
            let span = BusyInterval { from_ms, to_ms, trip: accept.trip };
            by_acks.entry(accept.driver).or_default().push(span);
        }
    }
    report_overlaps(by_acks, at_end, 0, Evidence::Acks, found);
    let mut by_records: BTreeMap<DriverId, Vec<BusyInterval>> = BTreeMap::new();
    let steps = at_end.trips.values().filter_map(Read::is).flat_map(|trip| &trip.path);
    let mut times: Vec<u64> = steps.map(|(_, at_ms)| *at_ms).collect();
    times.sort_unstable();
    let is_wrong = |at_ms: u64| at_ms.abs_diff(times[times.len() / 2]) > WRONG_CLOCK_MS;
    for (trip, read) in &at_end.trips {
        let Some(TripAtEnd { driver, status, path, is_next, .. }) = read.is() else { continue };
        let has_begun = |(to, _): &&(TripStatus, u64)| {
            !is_next || !matches!(to, TripStatus::DriverAssigned | TripStatus::Cancelled)
        };
        let (Some(first), Some(last)) = (path.iter().find(has_begun), path.last()) else {
            continue;
        };
        if is_wrong(first.1) || is_wrong(last.1) {
            continue;
        }
        let to_ms = if status.is_over() { last.1 } else { u64::MAX };
        let span = BusyInterval { from_ms: first.1, to_ms, trip: *trip };
        by_records.entry(*driver).or_default().push(span);
    }
    report_overlaps(by_records, at_end, CLOCK_SKEW_TOLERANCE_MS, Evidence::Records, found);
}

/// Reports each interval that begins during others, unless their riders share the car and fit into
/// it.
fn report_overlaps(
    spans: BTreeMap<DriverId, Vec<BusyInterval>>,
    at_end: &AtEnd,
    slack_ms: u64,
    evidence: Evidence,
    found: &mut Vec<Violation>,
) {
    let record = |span: &BusyInterval| at_end.trips.get(&span.trip)?.is();
    let seats = |span: &BusyInterval| {
        Some(u32::from(at_end.bookings.get(&record(span)?.booking)?.is()?.shared_seats?))
    };
    for (driver, mut spans) in spans {
        spans.sort_unstable();
        let mut open: Vec<BusyInterval> = Vec::new();
        for span in spans {
            let BusyInterval { from_ms, trip, .. } = span;
            open.retain(|before| {
                before.trip != trip && from_ms.saturating_add(slack_ms) < before.to_ms
            });
            let excludes =
                |before: &&BusyInterval| seats(before).is_none() || seats(&span).is_none();
            if let Some(before) = open.iter().filter(excludes).max_by_key(|before| before.to_ms) {
                found.push(Violation::TwoTrips {
                    driver,
                    first: before.trip,
                    second: trip,
                    from_ms,
                    evidence,
                });
            }
            open.push(span);
            let needed = open.iter().filter_map(seats).sum();
            if record(&span).is_some_and(|record| needed > u32::from(record.seats)) {
                found.push(Violation::Overfilled { trip, needed, evidence });
            }
        }
    }
}

fn no_booking_has_two_drivers(index: &Index, at_end: &AtEnd, found: &mut Vec<Violation>) {
    let cancelled_trip = |trip: TripId| {
        let record = at_end.trips.get(&trip).and_then(Read::is);
        record.is_some_and(|record| record.status == TripStatus::Cancelled)
    };
    let mut by_acks: BTreeMap<BookingId, Vec<(DriverId, TripId)>> = BTreeMap::new();
    for accept in index.accepts.iter().filter(|accept| !cancelled_trip(accept.trip)) {
        by_acks.entry(accept.booking).or_default().push((accept.driver, accept.trip));
    }
    let mut by_records: BTreeMap<BookingId, Vec<(DriverId, TripId)>> = BTreeMap::new();
    for (trip, read) in &at_end.trips {
        if let Some(record) = read.is()
            && record.status != TripStatus::Cancelled
        {
            by_records.entry(record.booking).or_default().push((record.driver, *trip));
        }
    }
    for (evidence, owners) in [(Evidence::Acks, by_acks), (Evidence::Records, by_records)] {
        for (booking, mut owners) in owners {
            owners.sort_unstable();
            owners.dedup();
            if let [first, second, ..] = owners[..] {
                let first = who(Some(first.0), Some(first.1));
                let second = who(Some(second.0), Some(second.1));
                found.push(Violation::TwoDrivers { booking, first, second, evidence });
            }
        }
    }
}

/// Checks that a booking changes drivers only while the first is on the way, and only at the moment
/// in which the next trip begins. Both records are in one partition, so their times agree.
fn a_reassigned_booking_has_a_new_driver(at_end: &AtEnd, found: &mut Vec<Violation>) {
    let trips = || at_end.trips.iter().filter_map(|(id, read)| Some((id, read.is()?)));
    for (trip, left) in trips().filter(|(_, record)| record.reassigned) {
        let on_the_way = [TripStatus::DriverAssigned, TripStatus::Cancelled];
        let went = left.path.iter().map(|(to, _)| *to).eq(on_the_way);
        let ended = left.path.last().map(|(_, at)| *at);
        let next = trips().any(|(other, record)| {
            let began = record.path.first().map(|(_, at)| *at);
            other != trip && record.booking == left.booking && began == ended
        });
        // A trip whose accept got no response is unknown to all clients, and so was not read.
        let known = trips().filter(|(_, record)| record.booking == left.booking).count();
        let booking = at_end.bookings.get(&left.booking).and_then(Read::is);
        let unread = booking.is_some_and(|booking| booking.changes >= known as u64);
        if !went || !(next || unread) {
            let trip = *trip;
            let booking = left.booking;
            found.push(Violation::LeftAlone { booking, trip });
        }
    }
}

fn every_booking_ends(index: &Index, at_end: &AtEnd, found: &mut Vec<Violation>) {
    for (booking, read) in &at_end.bookings {
        match read {
            Read::Is(record) if !record.status.is_terminal() => {
                let booking = *booking;
                let status = record.status;
                found.push(Violation::NotTerminal { booking, status });
            }
            // Missing and unreadable bookings are violations of invariant 1.
            Read::Is(_) | Read::Missing(_) | Read::NoResponse => {}
        }
    }
    for rider in &index.pending {
        found.push(Violation::NeverResponded { rider: *rider });
    }
}

fn no_driver_stays_bound_to_an_ended_ride(at_end: &AtEnd, found: &mut Vec<Violation>) {
    for (driver, read) in &at_end.drivers {
        if let Some(trip) = read.is().and_then(|record| record.trip)
            && is_stuck(read, &at_end.trips)
        {
            found.push(Violation::LeftBehind { driver: *driver, trip });
        }
        if let Some(booking) = read.is().and_then(|record| record.next)
            && is_bound_to_an_end(read, &at_end.bookings)
        {
            found.push(Violation::LeftBound { driver: *driver, booking });
        }
    }
}

fn nobody_pays_more_than_shown(observations: &[Observation], found: &mut Vec<Violation>) {
    for Observation { operation, .. } in observations {
        if let Operation::Priced { booking, shown_bp, surge_bp } = *operation
            && surge_bp > shown_bp
        {
            found.push(Violation::Dearer { booking, shown_bp, surge_bp });
        }
    }
}
