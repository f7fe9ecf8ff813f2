//! The history, indexed for the invariants.

use crate::history::{Observation, Operation, Step};
use proto::{BookingId, DriverId, OfferId, RiderId, TripId};
use std::collections::{BTreeMap, BTreeSet};

/// An accept that got a trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Accept {
    pub(super) at_ms: u64,
    offer: OfferId,
    pub(super) booking: BookingId,
    pub(super) trip: TripId,
    pub(super) driver: DriverId,
}

/// What was acknowledged to clients, and from when each thing may have ended.
#[derive(Debug, Default)]
pub(super) struct Index {
    pub(super) drivers: BTreeSet<DriverId>,
    pub(super) bookings: BTreeMap<BookingId, RiderId>,
    pub(super) cancelled: BTreeSet<BookingId>,
    pub(super) pending: BTreeSet<RiderId>,
    pub(super) accepts: Vec<Accept>,
    pub(super) steps: BTreeSet<(TripId, DriverId, Step)>,
    /// When the first step of each trip was acknowledged.
    pub(super) begun: BTreeMap<TripId, u64>,
    end_requested: BTreeMap<TripId, u64>,
    cancel_requested: BTreeMap<BookingId, u64>,
    /// For each booking: the drivers who were shown an offer of it, with the time and the offer.
    offers_seen: BTreeMap<BookingId, Vec<(u64, DriverId, OfferId)>>,
}

impl Index {
    pub(super) fn of(observations: &[Observation]) -> Self {
        let mut index = Self::default();
        for Observation { at_ms, operation } in observations {
            index.add(*at_ms, operation);
        }
        index
    }

    fn add(&mut self, at_ms: u64, what: &Operation) {
        match what {
            Operation::DriverAcked { driver } => {
                self.drivers.insert(*driver);
            }
            Operation::BookingAcked { booking, rider, sent_ms: _ } => {
                self.bookings.insert(*booking, *rider);
            }
            Operation::BookingUnsettled { rider } => {
                self.pending.insert(*rider);
            }
            Operation::CancelRequested { booking } => {
                self.cancel_requested.entry(*booking).or_insert(at_ms);
            }
            Operation::CancelAcked { booking } => {
                self.cancelled.insert(*booking);
            }
            Operation::AcceptAcked { offer, booking, trip, driver } => {
                let booking = *booking;
                let trip = *trip;
                let driver = *driver;
                self.accepts.push(Accept { at_ms, offer: *offer, booking, trip, driver });
            }
            Operation::StepRequested { trip, driver: _, step: Step::End } => {
                self.end_requested.entry(*trip).or_insert(at_ms);
            }
            Operation::StepAcked { trip, driver, step } => {
                self.steps.insert((*trip, *driver, *step));
                self.begun.entry(*trip).or_insert(at_ms);
            }
            Operation::OfferSeen { booking, driver, offer } => {
                self.offers_seen.entry(*booking).or_default().push((at_ms, *driver, *offer));
            }
            Operation::StepRequested { step: Step::Arrive | Step::Start, .. }
            | Operation::Shown(_)
            | Operation::Dispatch(_)
            | Operation::Payment(_)
            | Operation::Incident(_)
            | Operation::Phone(_)
            | Operation::Refused { .. }
            | Operation::Unsettled { .. }
            | Operation::Priced { .. } => {}
        }
    }

    /// The earliest time at which a trip may have been over: when a client first sent a request to
    /// end or cancel it.
    pub(super) fn earliest_end_ms(&self, trip: TripId, booking: BookingId) -> u64 {
        let requested = [self.end_requested.get(&trip), self.cancel_requested.get(&booking)];
        requested.into_iter().flatten().copied().min().unwrap_or(u64::MAX)
    }

    /// The earliest time at which the booking of a trip may have changed to a better driver: when
    /// another driver was shown an offer after this one. The response to this driver's accept may
    /// arrive later than that.
    pub(super) fn earliest_reassignment_ms(&self, accept: &Accept) -> u64 {
        let seen = || self.offers_seen.get(&accept.booking).into_iter().flatten();
        let first_seen =
            seen().filter(|(.., offer)| *offer == accept.offer).map(|(at_ms, ..)| *at_ms).min();
        let since_ms = first_seen.unwrap_or(u64::MAX).min(accept.at_ms);
        let others = seen().filter(|(at_ms, who, _)| *at_ms >= since_ms && *who != accept.driver);
        others.map(|(at_ms, ..)| *at_ms).min().unwrap_or(u64::MAX)
    }
}
