//! The progress of each ride, computed from the clients' observations. It uses no clock.

use crate::stats::Distribution;
use proto::BookingId;
use sim_harness::history::{Observation, Operation};
use std::collections::BTreeMap;
use std::ops::Range;

/// The times of one ride, in milliseconds of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct RideTimes {
    /// When the rider first sent the booking request.
    sent_ms: u64,
    /// When the first offer reached a driver's phone.
    offered_ms: Option<u64>,
    /// When a driver got the ride.
    assigned_ms: Option<u64>,
}

/// All rides whose bookings were acknowledged.
#[derive(Debug, Default)]
pub(super) struct RideLog {
    /// Number of history entries that were read.
    pub(super) known: usize,
    rides: BTreeMap<BookingId, RideTimes>,
    /// Offers that arrived before the rider's booking was acknowledged.
    early: BTreeMap<BookingId, u64>,
}

/// Results of the riders who booked within a period.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct RideOutcomes {
    /// Riders who had a driver at its end.
    pub(super) assigned: usize,
    /// Time from the booking request to the first offer, in milliseconds: 95 % of the riders waited
    /// at most this long. A ride without an offer counts as infinite.
    pub(super) offer_p95_ms: f64,
}

impl RideLog {
    /// Adds new history entries.
    pub(super) fn read(&mut self, seen: &[Observation]) {
        self.known += seen.len();
        for Observation { at_ms, operation } in seen {
            match operation {
                Operation::BookingAcked { booking, sent_ms, .. } => {
                    let offered_ms = self.early.remove(booking);
                    let ride = RideTimes { sent_ms: *sent_ms, offered_ms, assigned_ms: None };
                    self.rides.insert(*booking, ride);
                }
                Operation::OfferSeen { booking, .. } => match self.rides.get_mut(booking) {
                    Some(ride) => drop(ride.offered_ms.get_or_insert(*at_ms)),
                    None => drop(self.early.entry(*booking).or_insert(*at_ms)),
                },
                Operation::AcceptAcked { booking, .. } => {
                    if let Some(ride) = self.rides.get_mut(booking) {
                        ride.assigned_ms.get_or_insert(*at_ms);
                    }
                }
                Operation::DriverAcked { .. }
                | Operation::BookingUnsettled { .. }
                | Operation::CancelRequested { .. }
                | Operation::CancelAcked { .. }
                | Operation::StepRequested { .. }
                | Operation::StepAcked { .. }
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
    }

    /// Computes the results of the `requested` riders who booked within this period. Riders whose
    /// bookings were never acknowledged are only in that number.
    pub(super) fn outcomes(&self, when: &Range<u64>, requested: usize) -> RideOutcomes {
        let rides = || self.rides.values().filter(|ride| when.contains(&ride.sent_ms));
        let offer_ms =
            |ride: &RideTimes| Some(ride.offered_ms?.saturating_sub(ride.sent_ms) as f64);
        let mut waits: Vec<f64> = rides().filter_map(offer_ms).collect();
        waits.resize(requested.max(waits.len()), f64::INFINITY);
        let assigned = rides().filter(|ride| ride.assigned_ms.is_some()).count();
        RideOutcomes { assigned, offer_p95_ms: Distribution::of(waits).p95 }
    }

    /// Returns the number of rides that got a driver in each second of the run.
    pub(super) fn assigned_by_second(&self) -> Vec<u64> {
        let mut seconds = Vec::new();
        for at_ms in self.rides.values().filter_map(|ride| ride.assigned_ms) {
            let second = usize::try_from(at_ms / 1_000).unwrap_or(0);
            if seconds.len() <= second {
                seconds.resize(second + 1, 0);
            }
            seconds[second] += 1;
        }
        seconds
    }

    /// Returns the waits for the first offers that arrived within this period, in milliseconds.
    pub(super) fn offer_latencies(&self, when: &Range<u64>) -> Distribution {
        let offered = self.rides.values().filter_map(|ride| {
            let offered_ms = ride.offered_ms?;
            when.contains(&offered_ms).then(|| offered_ms.saturating_sub(ride.sent_ms) as f64)
        });
        Distribution::of(offered.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{DriverId, OfferId, RiderId, Slot, TripId, WallMs};

    fn seen(at_ms: u64, operation: Operation) -> Observation {
        Observation { at_ms, operation }
    }

    #[test]
    fn riders_without_a_response_count_as_not_served() {
        let slot = Slot(1);
        let booking = |n| BookingId::generate(slot, WallMs(1), n);
        let offer = OfferId::generate(slot, WallMs(1), 1);
        let driver = DriverId::from_raw(1);
        let rider = RiderId::from_raw(1);
        let trip = TripId::generate(slot, WallMs(1), 1);
        let mut log = RideLog::default();
        log.read(&[
            // The driver may receive the offer before the rider gets the response.
            seen(1_200, Operation::OfferSeen { offer, booking: booking(1), driver }),
            seen(1_250, Operation::BookingAcked { booking: booking(1), rider, sent_ms: 1_000 }),
            seen(2_100, Operation::AcceptAcked { offer, booking: booking(1), trip, driver }),
            seen(2_200, Operation::BookingAcked { booking: booking(2), rider, sent_ms: 2_000 }),
        ]);
        assert_eq!(log.known, 4);
        let one = log.outcomes(&(0..2_000), 1);
        assert_eq!(one, RideOutcomes { assigned: 1, offer_p95_ms: 200.0 });
        let three = log.outcomes(&(0..3_000), 3);
        assert_eq!(three, RideOutcomes { assigned: 1, offer_p95_ms: f64::INFINITY });
        assert_eq!(log.assigned_by_second(), [0, 0, 1]);
        assert_eq!(log.offer_latencies(&(1_000..2_000)).p50, 200.0);
    }
}
