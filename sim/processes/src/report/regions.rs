//! What happened to the trips of a lost region.

use crate::stats::Distribution;
use api::Drill;
use serde::Serialize;
use sim_harness::checker::Violation;
use sim_harness::checker::lost_region::LostRegion;
use sim_harness::history::{Observation, ObservedState, Operation, PhoneObservation};
use std::collections::BTreeMap;

/// The loss of a region, and what the next one restored.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct RegionLossStats {
    /// When the region lost all nodes and disks, in milliseconds after the first request.
    pub lost_at_ms: u64,
    /// Trips that were under way then.
    pub under_way: usize,
    /// Trips under way of which a phone had a copy.
    pub stored: usize,
    /// Steps that were confirmed to a driver, and were not on their phone at the loss.
    pub steps_not_stored: usize,
    /// Stored trips that the next region has restored.
    pub restored: usize,
    /// How often a driver had two trips, or a booking two drivers.
    pub twice: usize,
    /// Trips that were over on a phone, and came back.
    pub came_back: usize,
    /// Riders who booked again in the next region.
    pub booked_again: usize,
    /// Time from the operator's order to take over the city until a restored trip was readable, in
    /// milliseconds.
    pub readable_ms: Distribution,
    /// The result of a drill before the loss. `None` if there was none.
    pub drill: Option<Drill>,
    /// Trips of the drill whose copies did not open, as the metrics of the nodes count them.
    pub drill_unreadable: f64,
}

impl RegionLossStats {
    /// Computes the figures. `lost_at_ms` and `taken_ms` are when the region was lost, in
    /// milliseconds after the first request, and when the next one took over, in milliseconds of
    /// the run.
    pub fn of(
        observations: &[Observation],
        lost: &LostRegion,
        violations: &[Violation],
        lost_at_ms: u64,
        taken_ms: u64,
    ) -> Self {
        let moved = |one: &&Observation| {
            !matches!(one.operation, Operation::Phone(PhoneObservation::Moved { .. }))
        };
        let mut shown: BTreeMap<&str, u64> = BTreeMap::new();
        for Observation { at_ms, operation } in observations.iter().skip_while(moved) {
            if let Operation::Shown(ObservedState { record, .. }) = operation {
                shown.entry(record).or_insert(*at_ms);
            }
        }
        let readable = lost.restored.iter().filter_map(|trip| {
            let at_ms = shown.get(format!("trip {trip}").as_str())?;
            Some(at_ms.saturating_sub(taken_ms) as f64)
        });
        let twice = |one: &&Violation| {
            matches!(one, Violation::TwoTrips { .. } | Violation::TwoDrivers { .. })
        };
        Self {
            lost_at_ms,
            under_way: lost.under_way.len(),
            stored: lost.stored.len(),
            steps_not_stored: lost.steps_not_stored,
            restored: lost.restored.len(),
            twice: violations.iter().filter(twice).count(),
            came_back: lost.came_back.len(),
            booked_again: lost.booked_again.len(),
            readable_ms: Distribution::of(readable.collect()),
            drill: None,
            drill_unreadable: 0.0,
        }
    }

    /// Returns the rows of a table.
    pub(crate) fn rows(&self) -> Vec<[String; 2]> {
        let Self { lost_at_ms, under_way, stored, restored, twice, came_back, .. } = self;
        let restored_pct = *restored as f64 * 100.0 / (*stored).max(1) as f64;
        let Distribution { p50, p99, max, .. } = self.readable_ms;
        let mut rows = vec![
            [
                "region 1 lost all nodes and disks".to_owned(),
                format!(
                    "after {:.1} s, with {under_way} trips under way, {stored} of them on phones; {} confirmed steps on none",
                    *lost_at_ms as f64 / 1_000.0,
                    self.steps_not_stored
                ),
            ],
            [
                "region 2 restored from phones".to_owned(),
                format!(
                    "{restored} trips ({restored_pct:.2} %), {twice} twice; {came_back} finished \
                     ones came back; {} riders booked again",
                    self.booked_again
                ),
            ],
            [
                "takeover of the city to trip readable".to_owned(),
                format!(
                    "p50 {:.1} s, p99 {:.1} s, max {:.1} s",
                    p50 / 1_000.0,
                    p99 / 1_000.0,
                    max / 1_000.0
                ),
            ],
        ];
        if let Some(Drill { trips, stored, restored, .. }) = self.drill {
            let value = format!(
                "{trips} trips, {stored} stored on phones, {restored} could be restored in region 2, \
                 {} unreadable",
                self.drill_unreadable
            );
            rows.push(["drill before the loss".to_owned(), value]);
        }
        if let Some(Drill { took_ms, failover_ms: Some(estimate_ms), .. }) = self.drill {
            // Real phones wait for ten seconds before they move, and these for two.
            let value = format!(
                "{:.1} s, from a drill of {:.1} s; with real phones this one would have taken {:.1} s",
                f64::from(estimate_ms) / 1_000.0,
                f64::from(took_ms) / 1_000.0,
                max / 1_000.0 + 8.0,
            );
            rows.push(["estimated failover".to_owned(), value]);
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{Slot, TripId, WallMs};

    #[test]
    fn a_trip_is_readable_when_the_next_region_first_shows_it() {
        let trip = TripId::generate(Slot(1), WallMs(1), 1);
        let shown = || {
            Operation::Shown(ObservedState {
                record: format!("trip {trip}"),
                sent_ms: 0,
                step: 1,
                state: String::new(),
            })
        };
        let seen = [
            (1_000, shown()),
            (5_000, Operation::Phone(PhoneObservation::Moved { region: 2 })),
            (5_500, shown()),
            (6_000, shown()),
        ];
        let seen = seen.map(|(at_ms, operation)| Observation { at_ms, operation });
        let trips = std::collections::BTreeSet::from([trip]);
        let lost = LostRegion { stored: trips.clone(), restored: trips, ..LostRegion::default() };
        let figures = RegionLossStats::of(&seen, &lost, &[], 2_000, 3_000);
        assert_eq!((figures.readable_ms.n, figures.readable_ms.p50), (1, 2_500.0));
        assert!(figures.rows()[1][1].starts_with("1 trips (100.00 %), 0 twice; 0 finished"));
    }
}
