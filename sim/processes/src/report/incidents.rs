//! How emergencies got their responses and were reported.

use crate::stats::Distribution;
use proto::IncidentId;
use serde::Serialize;
use sim_harness::history::{IncidentObservation, Observation, Operation};
use sim_harness::sos::records::ReceivedAlarm;
use std::collections::{BTreeMap, BTreeSet};

/// The emergencies of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct IncidentStats {
    /// Number of emergencies.
    pub raised: usize,
    /// How many of them the dispatch centre got.
    pub reported: usize,
    /// For how many agents had to call the emergency number, because no centre had confirmed.
    pub called: usize,
    /// How many were closed by an agent.
    pub closed: usize,
    /// Time from a tap to its first response, in milliseconds, for taps while no fault was active.
    pub response_ms: Distribution,
    /// Like `response_ms`, for taps during faults.
    pub response_in_faults_ms: Distribution,
    /// Time from the first tap to the request at the dispatch centre, in milliseconds, while no
    /// fault was active.
    pub report_ms: Distribution,
}

impl IncidentStats {
    /// Computes the figures. `disturbed` says whether a fault was active at a time, in milliseconds
    /// of the run.
    pub fn of(
        observations: &[Observation],
        alarms: &[ReceivedAlarm],
        disturbed: impl Fn(u64) -> bool,
    ) -> Self {
        let mut taps: BTreeMap<(IncidentId, u32), u64> = BTreeMap::new();
        let mut called = BTreeSet::new();
        let mut closed = BTreeSet::new();
        let mut responses = [Vec::new(), Vec::new()];
        for Observation { at_ms, operation } in observations {
            let Operation::Incident(operation) = operation else { continue };
            match operation {
                IncidentObservation::Tapped { incident, entry, .. } => {
                    taps.insert((*incident, *entry), *at_ms);
                }
                IncidentObservation::TapAcked { incident, entry, .. } => {
                    if let Some(sent_ms) = taps.get(&(*incident, *entry)) {
                        let took_ms = at_ms.saturating_sub(*sent_ms) as f64;
                        responses[usize::from(disturbed(*sent_ms))].push(took_ms);
                    }
                }
                IncidentObservation::TaskShown { incident } => {
                    called.insert(*incident);
                }
                IncidentObservation::CloseAcked { incident, .. } => {
                    closed.insert(*incident);
                }
                IncidentObservation::Broke { .. }
                | IncidentObservation::Forgot { .. }
                | IncidentObservation::CloseRequested { .. }
                | IncidentObservation::Leaked { .. } => {}
            }
        }
        let raised: BTreeSet<IncidentId> = taps.keys().map(|(incident, _)| *incident).collect();
        let first = alarms.iter().filter(|alarm| alarm.round == 0);
        let reports = first.clone().filter_map(|ReceivedAlarm { incident, at_ms, .. }| {
            let sent_ms = *taps.get(&(*incident, 0))?;
            (!disturbed(sent_ms)).then(|| at_ms.saturating_sub(sent_ms) as f64)
        });
        let report_ms = Distribution::of(reports.collect());
        let [response_ms, response_in_faults_ms] = responses.map(Distribution::of);
        Self {
            raised: raised.len(),
            reported: first.count(),
            called: called.len(),
            closed: closed.len(),
            response_ms,
            response_in_faults_ms,
            report_ms,
        }
    }

    /// Returns the rows of a table.
    pub(crate) fn rows(&self) -> Vec<[String; 2]> {
        let Self { raised, reported, called, closed, .. } = self;
        let spread = |Distribution { n, p50, p99, max, .. }: &Distribution| {
            format!("p50 {p50:.0} ms, p99 {p99:.0} ms, max {max:.0} ms ({n})")
        };
        let mut rows = vec![[
            "emergencies".to_owned(),
            format!("{raised}, {reported} at the dispatch centre, {called} calls, {closed} closed"),
        ]];
        for (name, times) in [
            ("tap to response, no fault", &self.response_ms),
            ("tap to response, with faults", &self.response_in_faults_ms),
            ("tap to dispatch centre, no fault", &self.report_ms),
        ] {
            if times.n > 0 {
                rows.push([name.to_owned(), spread(times)]);
            }
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn taps_during_faults_have_their_own_times() {
        let id = IncidentId::from_raw;
        let seen =
            |at_ms, operation| Observation { at_ms, operation: Operation::Incident(operation) };
        let tapped = |incident| IncidentObservation::Tapped { incident, entry: 0, listeners: 3 };
        let history = [
            seen(100, tapped(id(1))),
            seen(130, IncidentObservation::TapAcked { incident: id(1), entry: 0, reopens: false }),
            seen(1_000, tapped(id(2))),
            seen(
                1_400,
                IncidentObservation::TapAcked { incident: id(2), entry: 0, reopens: false },
            ),
            seen(6_000, IncidentObservation::TaskShown { incident: id(2) }),
            seen(9_000, IncidentObservation::CloseAcked { incident: id(1), taps: 1 }),
        ];
        let alarms = [ReceivedAlarm { incident: id(1), round: 0, at_ms: 160 }];
        let figures = IncidentStats::of(&history, &alarms, |at_ms| at_ms >= 500);
        assert_eq!((figures.response_ms.max, figures.response_in_faults_ms.max), (30.0, 400.0));
        assert_eq!((figures.report_ms.n, figures.report_ms.max), (1, 60.0));
        let rows = figures.rows();
        assert_eq!(rows[0][1], "2, 1 at the dispatch centre, 1 calls, 1 closed");
        assert_eq!(rows.len(), 4);
    }
}
