//! How well drivers' phones stored their trips.

use crate::stats::Distribution;
use proto::TripId;
use serde::Serialize;
use sim_harness::history::{Observation, Operation, PhoneObservation};
use std::collections::BTreeMap;

/// The copies of trips on phones.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct PhoneBackupStats {
    /// Steps of trips that were confirmed to drivers. The acceptance is one.
    pub steps: usize,
    /// Confirmed steps that reached the phone in a copy.
    pub stored: usize,
    /// Share of the time of trips under way in which the phone had a copy, in percent.
    pub covered_pct: f64,
    /// Time from the response to a step until the phone had stored it, in milliseconds.
    pub after_ms: Distribution,
    /// The length of a copy. There is one for each step.
    pub bytes: Distribution,
}

/// A trip, in milliseconds of the run.
#[derive(Debug, Default)]
struct TripTimes {
    began_ms: Option<u64>,
    copied_ms: Option<u64>,
    ended_ms: Option<u64>,
    /// The last step in a copy.
    copied: u32,
    /// Steps that are in no copy yet, with the times of their responses.
    open: Vec<(u32, u64)>,
}

/// The number of the step that ends a trip without pauses.
const END: u32 = 4;

impl PhoneBackupStats {
    /// Computes the figures.
    pub fn of(observations: &[Observation]) -> Self {
        let mut rides: BTreeMap<TripId, TripTimes> = BTreeMap::new();
        let mut figures = Self::default();
        let mut after_ms = Vec::new();
        let mut bytes = Vec::new();
        for Observation { at_ms, operation } in observations {
            if let Operation::Phone(PhoneObservation::Stored {
                trip,
                step,
                over,
                bytes: length,
                ..
            }) = operation
            {
                bytes.push(*length as f64);
                let ride = rides.entry(*trip).or_default();
                ride.copied_ms.get_or_insert(*at_ms);
                if *over {
                    ride.ended_ms.get_or_insert(*at_ms);
                }
                ride.copied = ride.copied.max(*step);
                let stored = ride.open.extract_if(.., |(made, _)| *made <= *step);
                after_ms.extend(stored.map(|(_, ms)| at_ms.saturating_sub(ms) as f64));
            }
            let Some((trip, made)) = operation.confirmed_step() else { continue };
            figures.steps += 1;
            let ride = rides.entry(trip).or_default();
            ride.began_ms.get_or_insert(*at_ms);
            if made == END {
                ride.ended_ms.get_or_insert(*at_ms);
            }
            if made <= ride.copied {
                // The response has brought its copy.
                after_ms.push(0.0)
            } else {
                ride.open.push((made, *at_ms))
            }
        }
        let last_ms = observations.last().map_or(0, |observations| observations.at_ms);
        let mut under_way_ms = 0;
        let mut covered_ms = 0;
        for TripTimes { began_ms, copied_ms, ended_ms, .. } in rides.into_values() {
            let ended_ms = ended_ms.unwrap_or(last_ms);
            let until_end = |from: Option<u64>| from.map_or(0, |ms| ended_ms.saturating_sub(ms));
            under_way_ms += until_end(began_ms);
            covered_ms += until_end(copied_ms).min(until_end(began_ms));
        }
        Self {
            stored: after_ms.len(),
            covered_pct: covered_ms as f64 * 100.0 / under_way_ms.max(1) as f64,
            after_ms: Distribution::of(after_ms),
            bytes: Distribution::of(bytes),
            ..figures
        }
    }

    /// Returns the rows of a table.
    pub(crate) fn rows(&self) -> [[String; 2]; 2] {
        let Self { steps, stored, covered_pct, after_ms, bytes } = self;
        [
            [
                "trips on drivers' phones".to_owned(),
                format!("{covered_pct:.1} % of their time; {stored} of {steps} steps"),
            ],
            [
                "step's response to stored on the phone".to_owned(),
                format!(
                    "p50 {:.0} ms, p95 {:.0} ms; {:.0} bytes a step",
                    after_ms.p50, after_ms.p95, bytes.mean
                ),
            ],
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{BookingId, DriverId, OfferId, Slot, WallMs};
    use sim_harness::history::Step;

    #[test]
    fn a_step_is_stored_with_the_first_copy_that_has_it() {
        let trip = TripId::generate(Slot(1), WallMs(1), 1);
        let driver = DriverId::from_raw(1);
        let offer = OfferId::generate(Slot(1), WallMs(1), 1);
        let booking = BookingId::generate(Slot(1), WallMs(1), 1);
        let stored = |step, over, bytes| {
            Operation::Phone(PhoneObservation::Stored {
                trip,
                driver,
                step,
                over,
                bytes,
                readable: false,
            })
        };
        let seen = [
            (1_000, Operation::AcceptAcked { offer, booking, trip, driver }),
            (1_100, stored(1, false, 700)),
            (1_500, Operation::StepAcked { trip, driver, step: Step::Arrive }),
            // The exchange after the arrival also finds the start, whose response comes later.
            (1_520, stored(3, false, 900)),
            (1_530, Operation::StepAcked { trip, driver, step: Step::Start }),
            (2_000, Operation::StepAcked { trip, driver, step: Step::End }),
        ];
        let seen = seen.map(|(at_ms, operation)| Observation { at_ms, operation });
        let figures = PhoneBackupStats::of(&seen);
        assert_eq!((figures.steps, figures.stored, figures.covered_pct), (4, 3, 90.0));
        assert_eq!((figures.after_ms.p50, figures.after_ms.max), (20.0, 100.0));
        assert_eq!((figures.bytes.n, figures.bytes.mean), (2, 800.0));
        assert!(figures.rows()[0][1].starts_with("90.0 % of their time; 3 of 4"));
    }
}
