//! The results of a run: as values ([`Report`], the JSON) and as a table ([`Report::table`]), and
//! as a summary for newcomers ([`Report::summary`]). Every figure says what it counts, and the
//! verdict is last.

mod decisions;
mod events;
pub(crate) mod faults;
mod incidents;
mod payments;
mod phones;
pub(super) mod progress;
mod regions;
mod summary;
mod table;

pub use decisions::DecisionLatencies;
pub use events::EventStats;
pub use faults::FaultReport;
pub use incidents::IncidentStats;
pub use payments::PaymentStats;
pub use phones::PhoneBackupStats;
pub use regions::RegionLossStats;

use crate::stats::Distribution;
use proto::{BookingId, TripId};
use roads::demand::PublishedResult;
use serde::Serialize;
use sim_harness::checker::Violation;
use sim_harness::checker::liveness::Coverage;
use sim_harness::city::travel::StraightLineModel;
use sim_harness::clients::context::Habits;
use sim_harness::clients::counters::{ClientCounters, Counter, HOPS};
use sim_harness::clients::workload::WorkloadOutcome;
use sim_harness::history::{AtEnd, Observation, Operation, Read, Step};
use sim_harness::node_metrics::Counters;
use std::collections::BTreeMap;

/// A booking without any offer counts as decided after this time.
pub const NEVER_DECIDED_MS: u64 = 60_000;

/// The settings of a run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct RunSettings {
    /// The city's name.
    pub city: String,
    /// The seed of all random choices.
    pub seed: u64,
    /// City seconds in a wall second.
    pub speed: f64,
    /// Number of node processes.
    pub nodes: usize,
    /// Number of cars.
    pub fleet: usize,
    /// Number of planned bookings.
    pub requests: usize,
    /// Wall milliseconds between two pings of a car.
    pub ping_period_ms: u64,
    /// The nodes' assumption for straight-line estimates.
    pub assumption: StraightLineModel,
    /// The cells that were split, as text.
    pub split_cells: Vec<String>,
    /// The seeded bug.
    pub seeded: Option<String>,
}

/// Decision latency, waiting times, and the share of riders served.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ServiceStats {
    /// Requests by the final state of their booking. `NEVER_ACKED` counts those without a booking.
    pub by_state: BTreeMap<String, usize>,
    /// From the rider's POST to the first offer received by a driver, in wall milliseconds.
    pub decision_ms: Distribution,
    /// The parts of the decision latency.
    pub decisions: DecisionLatencies,
    /// Bookings that never had an offer. `decision_ms` counts each with a minute.
    pub never_offered: usize,
    /// From the rider's POST until the car is at the pickup, in city seconds. Counts only riders
    /// whom a car reached.
    pub wait_s: Distribution,
    /// Mean wait over all requests, in city seconds. A rider who was not picked up in time counts
    /// with their maximum wait.
    pub penalised_s: f64,
    /// Share of requests that ended in a completed ride.
    pub served_share: f64,
    /// Share of requests whose car arrived within the rider's maximum wait.
    pub in_time_share: f64,
}

/// How requests were distributed over the nodes.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct TrafficStats {
    /// Tries by outcome.
    pub outcomes: BTreeMap<String, u64>,
    /// Tries that were told to retry (503, 429).
    pub retries: u64,
    /// Tries without a response.
    pub no_response: u64,
    /// Requests by number of forwards (0, 1, 2, more), while the ring was stable.
    pub hops_stable: [u64; HOPS],
    /// Like `hops_stable`, while the ring changed: from a kill until the node was back.
    pub hops_changing: [u64; HOPS],
    /// Share of the requests that each node received, in percent.
    pub taken_pct: Vec<f64>,
    /// Share of the requests that each node served as owner, in percent, by name.
    pub served_pct: BTreeMap<String, f64>,
    /// Share of the pings that each node received, in percent.
    pub pings_pct: Vec<f64>,
    /// Pings sent.
    pub pings: u64,
    /// WebSockets that dropped, and were reopened at another node.
    pub sockets_lost: u64,
    /// Largest delay of a rider's first request behind the plan, in wall milliseconds.
    pub late_ms: u64,
}

/// Bills of completed rides beside the prices that were shown before.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct BillStats {
    /// Number of bills.
    pub compared: usize,
    /// Bills within the shown price range.
    pub within: usize,
    /// Bills whose distance was measured. The others have the estimated one. Nodes ignore positions
    /// of cars above 252 km/h, so they measure nothing in a fast city.
    pub measured: usize,
}

/// Figures that only nodes can count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct NodeStats {
    /// Holds that a driver's record refused.
    pub holds_refused: Option<f64>,
    /// Bookings that got a driver.
    pub assignments: Option<f64>,
    /// Claims that lost to a better one.
    pub claims_lost: Option<f64>,
    /// Claims on a driver who was not free.
    pub claims_busy: Option<f64>,
    /// Searches in which some owner did not respond in time.
    pub searches_partial: Option<f64>,
    /// Requests forwarded to another node.
    pub forwards: Option<f64>,
}

impl NodeStats {
    /// Reads the figures from the sum of all nodes' counters.
    pub fn of(counters: &Counters) -> Self {
        let kind = |kind: &str| {
            let total = counters.sum(&format!("hansom_{kind}_total"));
            total.or_else(|| counters.labelled("hansom_runtime_count", "kind", kind))
        };
        Self {
            holds_refused: kind("holds_refused"),
            assignments: kind("assignments"),
            claims_lost: kind("claims_lost"),
            claims_busy: kind("claims_busy"),
            searches_partial: kind("searches_partial"),
            forwards: counters.sum("hansom_forwards_total"),
        }
    }

    /// Refused holds for each assignment. `None` if the nodes do not count them.
    pub fn refused_per_assignment(&self) -> Option<f64> {
        let assignments = self.assignments.filter(|n| *n > 0.0)?;
        self.holds_refused.map(|refused| refused / assignments)
    }
}

/// The results of a run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Report {
    pub run: RunSettings,
    /// How the run ended, and how long it took.
    pub ended: WorkloadOutcome,
    /// What was done to the nodes.
    pub harm: FaultReport,
    /// How riders were served.
    pub service: ServiceStats,
    /// How many bookings the liveness invariant covered. `None` in a comparison of policies.
    pub liveness: Option<Coverage>,

    /// How riders paid. `None` if no ride was paid by card.
    pub payments: Option<PaymentStats>,
    /// The emergencies. `None` if the run has none.
    pub incidents: Option<IncidentStats>,
    /// The events that a consumer received. `None` if there was none.
    pub events: Option<EventStats>,
    /// The copies of trips on phones. `None` if phones store none.
    pub phones: Option<PhoneBackupStats>,
    /// The loss of a region. `None` if the run has one region.
    pub regions: Option<RegionLossStats>,
    /// The bills of the rides. `None` if they were not compared.
    pub bills: Option<BillStats>,
    /// How requests were distributed.
    pub traffic: TrafficStats,
    /// The nodes' own counters.
    pub nodes: NodeStats,
    /// Refused holds for each assignment.
    pub refused_holds_per_assignment: Option<f64>,
    /// Published results of others for this demand, with the fleet size nearest to this one.
    pub references: Vec<PublishedResult>,
    /// Whether a browser showed the page of the run. This changes the figures, because the browser
    /// needs CPU as well. `None` if there was no page.
    pub page_opened: Option<bool>,
    pub violations: Vec<Violation>,
    /// Why the run is no evidence. `None` if it is valid.
    pub void: Option<String>,
    /// The share of riders that the run had to serve, from 0 to 1. `None` if any share will do.
    pub served_min: Option<f64>,
    /// Whether the run is valid, no invariant is violated, all nodes recovered, and enough riders
    /// were served.
    pub green: bool,
}

/// Everything that a report is computed from.
#[derive(Debug)]
pub struct ReportInputs<'a> {
    pub run: RunSettings,
    /// How the run ended, and how long it took.
    pub ended: WorkloadOutcome,
    /// What was done to the nodes.
    pub harm: FaultReport,
    /// How riders and drivers behaved.
    pub habits: Habits,
    pub counters: &'a ClientCounters,
    /// What the clients observed.
    pub seen: &'a [Observation],
    /// The records at the end.
    pub at_end: &'a AtEnd,
    pub node_counters: &'a Counters,
    /// Published results of others.
    pub references: Vec<PublishedResult>,
    pub violations: Vec<Violation>,
}

impl Report {
    /// Computes the figures.
    pub fn of(sources: ReportInputs<'_>) -> Self {
        let ReportInputs {
            run, ended, harm, habits, counters, seen, at_end, node_counters, ..
        } = sources;
        let service = service(run.requests, &habits, seen, at_end);
        let nodes = NodeStats::of(node_counters);
        let violations = sources.violations;
        let void = if run.requests == 0 || service.served_share == 0.0 {
            Some("no ride was completed, so there was nothing to check".into())
        } else {
            None
        };
        let is_clean = violations.is_empty() && void.is_none() && ended.stuck_riders == 0;
        let green = is_clean && harm.problems().is_empty();
        Self {
            service,
            liveness: None,

            payments: None,
            incidents: None,
            events: None,
            phones: None,
            regions: None,
            bills: None,
            traffic: traffic(counters),
            refused_holds_per_assignment: nodes.refused_per_assignment(),
            nodes,
            references: nearest_references(sources.references, run.fleet),
            page_opened: None,
            run,
            ended,
            harm,
            violations,
            void,
            served_min: None,
            green,
        }
    }

    /// Makes the run RED if it served less than this share of its riders.
    pub(crate) fn require_served_share(mut self, served_min: Option<f64>) -> Self {
        self.served_min = served_min;
        self.green &= self.shortfall().is_none();
        self
    }

    /// Says that too few riders were served, if so.
    fn shortfall(&self) -> Option<String> {
        let served = self.service.served_share;
        let required = self.served_min.filter(|required| served < *required)?;
        let [served, required] = [served, required].map(|share| share * 100.0);
        Some(format!("only {served:.1} % of the riders were served, and {required:.0} % must be"))
    }
}

/// Keeps the references with the nearest fleet size.
fn nearest_references(references: Vec<PublishedResult>, fleet: usize) -> Vec<PublishedResult> {
    let apart = |reference: &PublishedResult| (reference.fleet as usize).abs_diff(fleet);
    let nearest = references.iter().map(apart).min();
    references.into_iter().filter(|reference| Some(apart(reference)) == nearest).collect()
}

fn service(
    requests: usize,
    habits: &Habits,
    observations: &[Observation],
    at_end: &AtEnd,
) -> ServiceStats {
    let mut requested: BTreeMap<BookingId, u64> = BTreeMap::new();
    let mut offered: BTreeMap<BookingId, u64> = BTreeMap::new();
    // If the response to an accept was lost, only the trip's record names its booking.
    let recorded = at_end.trips.iter().filter_map(|(id, trip)| Some((*id, trip.is()?.booking)));
    let mut trips: BTreeMap<TripId, BookingId> = recorded.collect();
    let mut reached: BTreeMap<BookingId, u64> = BTreeMap::new();
    for Observation { at_ms, operation } in observations {
        match operation {
            Operation::BookingAcked { booking, sent_ms, .. } => {
                requested.insert(*booking, *sent_ms);
            }
            Operation::OfferSeen { booking, .. } => {
                offered.entry(*booking).or_insert(*at_ms);
            }
            Operation::AcceptAcked { booking, trip, .. } => {
                trips.insert(*trip, *booking);
            }
            // A rider's wait ends when the driver first reports the arrival. The time that the
            // cluster takes to store it does not count.
            Operation::StepRequested { trip, step: Step::Arrive, .. } => {
                if let Some(booking) = trips.get(trip) {
                    reached.entry(*booking).or_insert(*at_ms);
                }
            }
            Operation::DriverAcked { .. }
            | Operation::BookingUnsettled { .. }
            | Operation::Shown(_)
            | Operation::Dispatch(_)
            | Operation::Payment(_)
            | Operation::Incident(_)
            | Operation::Phone(_)
            | Operation::CancelRequested { .. }
            | Operation::CancelAcked { .. }
            | Operation::StepRequested { step: Step::Start | Step::End, .. }
            | Operation::StepAcked { .. }
            | Operation::Refused { .. }
            | Operation::Unsettled { .. }
            | Operation::Priced { .. } => {}
        }
    }
    let since = |times: &BTreeMap<BookingId, u64>| -> Vec<f64> {
        let both = times.iter().filter_map(|(booking, at)| Some((at, requested.get(booking)?)));
        both.map(|(at, from)| at.saturating_sub(*from) as f64).collect()
    };
    let mut decision_ms = since(&offered);
    let never_offered = requests.saturating_sub(decision_ms.len());
    decision_ms.extend(std::iter::repeat_n(NEVER_DECIDED_MS as f64, never_offered));
    let wait_s: Vec<f64> =
        since(&reached).into_iter().map(|ms| ms * habits.speed / 1000.0).collect();
    let patience_s = habits.patience_ms as f64 / 1000.0;
    let in_time = wait_s.iter().filter(|wait| **wait <= patience_s).count();
    let waited_s: f64 = wait_s.iter().map(|wait| wait.min(patience_s)).sum();
    let missed = requests.saturating_sub(wait_s.len());
    let penalised_s = (waited_s + patience_s * missed as f64) / requests.max(1) as f64;
    let share = |n: usize| n as f64 / requests.max(1) as f64;
    let by_state = by_state(requests, requested.keys(), at_end);
    let served = ["COMPLETED", "PAID"].iter().filter_map(|state| by_state.get(*state)).sum();
    ServiceStats {
        by_state,
        decision_ms: Distribution::of(decision_ms),
        decisions: DecisionLatencies::of(observations),
        penalised_s,
        never_offered,
        wait_s: Distribution::of(wait_s),
        served_share: share(served),
        in_time_share: share(in_time),
    }
}

fn by_state<'a>(
    requests: usize,
    acked: impl Iterator<Item = &'a BookingId>,
    at_end: &AtEnd,
) -> BTreeMap<String, usize> {
    let mut by_state: BTreeMap<String, usize> = BTreeMap::new();
    let mut counted = 0;
    for booking in acked {
        counted += 1;
        let state = match at_end.bookings.get(booking) {
            Some(Read::Is(record)) => match serde_json::to_value(record.status) {
                Ok(serde_json::Value::String(state)) => state,
                Ok(_) | Err(_) => format!("{:?}", record.status),
            },
            Some(Read::Missing(_)) => "LOST".into(),
            Some(Read::NoResponse) | None => "UNREADABLE".into(),
        };
        *by_state.entry(state).or_default() += 1;
    }
    let never = requests.saturating_sub(counted);
    if never > 0 {
        by_state.insert("NEVER_ACKED".into(), never);
    }
    by_state
}

fn traffic(counters: &ClientCounters) -> TrafficStats {
    let percent = |counts: &[Counter]| -> Vec<f64> {
        let total = counts.iter().map(Counter::get).sum::<u64>().max(1) as f64;
        counts.iter().map(|count| count.get() as f64 * 100.0 / total).collect()
    };
    let served = counters.served();
    let total = served.values().sum::<u64>().max(1) as f64;
    let served_pct = served.into_iter().map(|(node, n)| (node, n as f64 * 100.0 / total));
    let (hops_stable, hops_changing) = counters.hops();
    TrafficStats {
        outcomes: counters.outcomes(),
        retries: counters.retries.get(),
        no_response: counters.no_response.get(),
        hops_stable,
        hops_changing,
        taken_pct: percent(&counters.taken),
        served_pct: served_pct.collect(),
        pings_pct: percent(&counters.pings_to),
        pings: counters.pings.get(),
        sockets_lost: counters.sockets_lost.get(),
        late_ms: counters.late_ms.get(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_holds_are_counted_for_each_assignment() {
        let of = |text: &str| NodeStats::of(&Counters::parse(text)).refused_per_assignment();
        assert_eq!(of("hansom_holds_refused_total 3\nhansom_assignments_total 30\n"), Some(0.1));
        assert_eq!(of("hansom_holds_refused_total 3\nhansom_assignments_total 0\n"), None);
    }
}
