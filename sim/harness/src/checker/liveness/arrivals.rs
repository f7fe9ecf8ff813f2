//! Availability as riders see it: the share of all arrivals for which an offer reached a driver's
//! phone within [`WITHIN_MS`] of the planned time.
//!
//! This is a figure and no invariant, so nothing excuses a failure. A refusal, a timeout, a lost
//! majority and a shortage of cars all count. Only riders who cancel earlier are left out.

use super::availability::WITHIN_MS;
use crate::history::dispatch::DispatchObservation;
use crate::history::{Observation, Operation};
use proto::{BookingId, RiderId};
use serde::Serialize;
use std::collections::BTreeMap;

/// All arrivals of a run, by their outcome. The other fields sum to `total`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct ArrivalStats {
    pub total: usize,
    /// Got an offer in time.
    pub offered: usize,
    /// Booked, and got an offer too late or never.
    pub late: usize,
    /// The request was refused or timed out, or no registered rider was idle to send it.
    pub not_booked: usize,
    /// Cancelled without an offer before the limit.
    pub cancelled: usize,
}

struct Arrival {
    deadline_ms: u64,
    booking: Option<BookingId>,
}

impl ArrivalStats {
    pub fn of(observations: &[Observation]) -> Self {
        let mut arrivals = Vec::new();
        // The index of each rider's latest arrival.
        let mut latest: BTreeMap<RiderId, usize> = BTreeMap::new();
        let mut offered_at = BTreeMap::new();
        let mut cancelled_at = BTreeMap::new();
        for Observation { at_ms, operation } in observations {
            if let Operation::Dispatch(DispatchObservation::Arrived { rider, planned_ms }) =
                operation
            {
                latest.extend(rider.map(|rider| (rider, arrivals.len())));
                arrivals.push(Arrival { deadline_ms: planned_ms + WITHIN_MS, booking: None });
            } else if let Operation::BookingAcked { booking, rider, .. } = operation
                && let Some(index) = latest.remove(rider)
            {
                arrivals[index].booking = Some(*booking);
            } else if let Operation::OfferSeen { booking, .. } = operation {
                offered_at.entry(*booking).or_insert(*at_ms);
            } else if let Operation::CancelRequested { booking } = operation {
                cancelled_at.entry(*booking).or_insert(*at_ms);
            }
        }
        let mut stats = Self { total: arrivals.len(), ..Self::default() };
        for Arrival { deadline_ms, booking } in arrivals {
            let is_in_time = |at_ms: &u64| *at_ms < deadline_ms;
            match booking {
                None => stats.not_booked += 1,
                Some(id) if offered_at.get(&id).is_some_and(is_in_time) => stats.offered += 1,
                Some(id) if cancelled_at.get(&id).is_some_and(is_in_time) => stats.cancelled += 1,
                Some(_) => stats.late += 1,
            }
        }
        stats
    }

    /// Returns the availability, in percent. It is 0 if nobody arrived.
    pub fn percent(&self) -> f64 {
        self.offered as f64 * 100.0 / (self.total - self.cancelled).max(1) as f64
    }

    /// Returns the rows of a report, each a name and a value.
    pub fn rows(&self) -> [[String; 2]; 2] {
        let Self { total, offered, late, not_booked, cancelled } = *self;
        [
            [
                format!("availability: an offer within {} s", WITHIN_MS / 1_000),
                format!("{:.2} %: {offered} of {} riders", self.percent(), total - cancelled),
            ],
            [
                "the other riders".to_owned(),
                format!(
                    "{late} got an offer later or never, {not_booked} could not book; {cancelled} \
                     cancelled earlier, and are left out"
                ),
            ],
        ]
    }
}
