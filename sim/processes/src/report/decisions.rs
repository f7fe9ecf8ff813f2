//! How fast the cluster decides, as clients observe it, in wall milliseconds at any speed of the
//! city. This separates the time that a booking waits for its offers from the time that it waits
//! for cars.

use crate::stats::Distribution;
use proto::{BookingId, DriverId};
use serde::Serialize;
use sim_harness::history::{Observation, Operation, Step};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// The parts of the decision latency.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct DecisionLatencies {
    /// From the rider's POST to the first offer received by a driver, for bookings that had one. If
    /// cars are scarce, this is mostly the time until one became free.
    pub first_offer: Distribution,
    /// To the same offer, but from when the rider had booked and the last trip of that driver had
    /// ended. This is the time that the cluster itself needs.
    pub both_there: Distribution,
    /// From one offer of a booking received by a driver to the next, received by another. It
    /// contains the first driver's time to respond, and one decision.
    pub next_offer: Distribution,
}

impl DecisionLatencies {
    pub(super) fn of(observations: &[Observation]) -> Self {
        let mut requested: BTreeMap<BookingId, u64> = BTreeMap::new();
        let mut offered: BTreeMap<BookingId, u64> = BTreeMap::new();
        let mut free: BTreeMap<DriverId, u64> = BTreeMap::new();
        let mut first = Vec::new();
        let mut both = Vec::new();
        let mut next = Vec::new();
        // An offer can arrive before the rider's own response does. So the times of all bookings
        // are collected first.
        for Observation { operation, .. } in observations {
            if let Operation::BookingAcked { booking, sent_ms, .. } = operation {
                requested.insert(*booking, *sent_ms);
            }
        }
        for Observation { at_ms, operation } in observations {
            if let Operation::StepAcked { driver, step: Step::End, .. } = operation {
                free.insert(*driver, *at_ms);
            }
            let Operation::OfferSeen { booking, driver, .. } = operation else { continue };
            let Some(sent_ms) = requested.get(booking) else { continue };
            match offered.entry(*booking) {
                Entry::Vacant(entry) => {
                    entry.insert(*at_ms);
                    let there_ms = free.get(driver).map_or(*sent_ms, |at| *sent_ms.max(at));
                    first.push(at_ms.saturating_sub(*sent_ms) as f64);
                    both.push(at_ms.saturating_sub(there_ms) as f64);
                }
                Entry::Occupied(mut entry) => {
                    next.push(at_ms.saturating_sub(entry.insert(*at_ms)) as f64);
                }
            }
        }
        let [first_offer, both_there, next_offer] = [first, both, next].map(Distribution::of);
        Self { first_offer, both_there, next_offer }
    }

    /// Adds the rows of the table.
    pub(super) fn rows(&self, row: &mut impl FnMut(&str, String)) {
        for (name, spread) in [
            ("decision, POST to first offer, if any", self.first_offer),
            ("decision, from booked and driver free", self.both_there),
            ("decision, from one offer to the next", self.next_offer),
        ] {
            let Distribution { n, p50, p95, max, .. } = spread;
            row(name, format!("p50 {p50:.0} ms, p95 {p95:.0} ms, max {max:.0} ms; {n} offers"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{OfferId, RiderId, Slot, TripId, WallMs};

    #[test]
    fn waiting_for_a_car_is_not_the_clusters_time() {
        let driver = DriverId::from_raw(1);
        let booking = BookingId::generate(Slot(1), WallMs(1), 1);
        let offer = |n| OfferId::generate(Slot(1), WallMs(1), n);
        let trip = TripId::generate(Slot(1), WallMs(1), 1);
        let seen = |at_ms, operation| Observation { at_ms, operation };
        let history = [
            seen(
                120,
                Operation::BookingAcked { booking, rider: RiderId::from_raw(1), sent_ms: 100 },
            ),
            seen(900, Operation::StepAcked { trip, driver, step: Step::End }),
            seen(950, Operation::OfferSeen { offer: offer(1), booking, driver }),
            seen(
                980,
                Operation::OfferSeen { offer: offer(2), booking, driver: DriverId::from_raw(2) },
            ),
        ];
        let DecisionLatencies { first_offer, both_there, next_offer } =
            DecisionLatencies::of(&history);
        assert_eq!((first_offer.p50, both_there.p50, next_offer.p50), (850.0, 50.0, 30.0));
        assert_eq!((first_offer.n, both_there.n, next_offer.n), (1, 1, 1));
    }
}
