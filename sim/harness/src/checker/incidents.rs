//! The invariants of emergencies. The evidence is what phones, agents and drivers saw, what the
//! dispatch centre got, and what each node shows at the end.
//!
//! 1. **Accepted.** While a node that the phone knows serves, each tap gets a response within 2 s.
//! 2. **Durable.** What two disks had when a phone broke is on all nodes at the end.
//! 3. **Complete.** The trail of a phone that kept sending has no gap.
//! 4. **Delivered.** 7 s after a tap, the dispatch centre has it, or agents see that they must
//!    call. That also holds for a tap that reopens a closed emergency. The centre gets each round
//!    under one key.
//! 5. **Merged.** All nodes show the same incidents.
//! 6. **Closed by people.** An incident is closed exactly if an agent closed it and knew every tap.
//! 7. **Private.** Nothing that a driver gets mentions the emergency of their rider.

use super::Violation;
use crate::history::{IncidentObservation, Observation, Operation};
use crate::sos::records::{IncidentAtEnd, IncidentsAtEnd, ReceivedAlarm};
use api::IncidentState;
use proto::IncidentId;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// An invariant of emergencies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum IncidentInvariant {
    /// Each tap gets a response.
    Accepted,
    /// Two disks are enough.
    Durable,
    /// No trail has a gap.
    Complete,
    /// The dispatch centre gets each emergency, or agents call.
    Delivered,
    /// All nodes show the same.
    Merged,
    /// Only agents who know every tap close an incident.
    ClosedByPeople,
    /// The other party learns nothing.
    Private,
}

impl IncidentInvariant {
    /// The name in reports.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Accepted => "emergencies accepted",
            Self::Durable => "emergencies durable",
            Self::Complete => "trails complete",
            Self::Delivered => "emergencies delivered",
            Self::Merged => "emergencies merged",
            Self::ClosedByPeople => "closed by people",
            Self::Private => "emergencies private",
        }
    }
}

/// How long a tap may wait for a response while some node serves.
const ACCEPT_DEADLINE_MS: u64 = 2_000;
/// How long the dispatch centre may lack an emergency: 5 s until agents must call, and 2 s for the
/// next member.
const DELIVERY_DEADLINE_MS: u64 = 7_000;
/// How late a task is seen: the lists are read once a second, and a response may take another one.
const POLL_LAG_MS: u64 = 2_000;

/// What clients saw of an incident.
#[derive(Debug, Default)]
struct Timeline {
    /// When each tap was first sent, by the number of its entry.
    taps: BTreeMap<u32, u64>,
    /// How many node indexes the phone knows.
    listeners: usize,
    /// When each tap got its first response.
    responded: BTreeMap<u32, u64>,
    /// The taps that reached a node which knew that the incident was closed.
    reopening: BTreeSet<u32>,
    /// What two disks had when the phone broke.
    durable: Option<Vec<u32>>,
    /// The number of entries, if the phone has sent all of them.
    complete: Option<u32>,
    /// When agents saw that they must call.
    shown: Vec<u64>,
    /// When an agent first sent a request to close it, by the number of taps.
    close_requested: BTreeMap<u32, u64>,
    /// When the response to that arrived.
    closed: BTreeMap<u32, u64>,
}

struct Violations(Vec<Violation>);

impl Violations {
    fn add(&mut self, rule: IncidentInvariant, what: impl Into<String>) {
        self.0.push(Violation::Incident { rule, what: what.into() });
    }
}

/// Checks the emergencies of a run. Returns the violations sorted, without duplicates.
pub fn check_incidents(observations: &[Observation], at_end: &IncidentsAtEnd) -> Vec<Violation> {
    let mut found = Violations(Vec::new());
    let timelines = build_timelines(observations, &mut found);
    for (incident, timeline) in &timelines {
        taps_get_responses(*incident, timeline, at_end, &mut found);
        the_centre_is_informed(*incident, timeline, at_end, &mut found);
        if timeline.durable.is_none() && timeline.complete.is_none() {
            let what = format!("{incident}: its phone could not finish");
            found.add(IncidentInvariant::Complete, what);
        }
    }
    no_false_alarms(&timelines, at_end, &mut found);
    for (node, read) in &at_end.nodes {
        let Some(shown) = read.is() else {
            found.0.push(Violation::Unreadable { record: format!("the emergencies of {node}") });
            continue;
        };
        for (incident, timeline) in &timelines {
            a_node_has_all_entries(node, *incident, timeline, shown.get(incident), &mut found);
        }
    }
    nodes_agree(at_end, &mut found);
    let Violations(mut found) = found;
    found.sort_unstable();
    found.dedup();
    found
}

type Timelines = BTreeMap<IncidentId, Timeline>;

fn of<'a>(timelines: &'a mut Timelines, incident: &IncidentId) -> &'a mut Timeline {
    timelines.entry(*incident).or_default()
}

fn build_timelines(observations: &[Observation], found: &mut Violations) -> Timelines {
    let mut timelines = Timelines::new();
    for Observation { at_ms, operation } in observations {
        let Operation::Incident(what) = operation else { continue };
        let at_ms = *at_ms;
        match what {
            IncidentObservation::Tapped { incident, entry, listeners } => {
                let timeline = of(&mut timelines, incident);
                timeline.taps.entry(*entry).or_insert(at_ms);
                timeline.listeners = *listeners;
            }
            IncidentObservation::TapAcked { incident, entry, reopens } => {
                let timeline = of(&mut timelines, incident);
                timeline.responded.entry(*entry).or_insert(at_ms);
                timeline.reopening.extend(reopens.then_some(*entry));
            }
            IncidentObservation::Broke { incident, entries } => {
                of(&mut timelines, incident).durable = Some(entries.clone());
            }
            IncidentObservation::Forgot { incident, entries } => {
                of(&mut timelines, incident).complete = Some(*entries);
            }
            IncidentObservation::TaskShown { incident } => {
                of(&mut timelines, incident).shown.push(at_ms)
            }
            IncidentObservation::CloseRequested { incident, taps } => {
                of(&mut timelines, incident).close_requested.entry(*taps).or_insert(at_ms);
            }
            IncidentObservation::CloseAcked { incident, taps } => {
                of(&mut timelines, incident).closed.entry(*taps).or_insert(at_ms);
            }
            IncidentObservation::Leaked { what } => found.add(IncidentInvariant::Private, what),
        }
    }
    timelines
}

fn taps_get_responses(
    incident: IncidentId,
    timeline: &Timeline,
    at_end: &IncidentsAtEnd,
    found: &mut Violations,
) {
    for (entry, sent_ms) in &timeline.taps {
        let due_ms = at_end.reach.first_after(timeline.listeners, *sent_ms, ACCEPT_DEADLINE_MS);
        let Some(due_ms) = due_ms else { continue };
        let responded_ms = timeline.responded.get(entry);
        if responded_ms.is_none_or(|at| *at > due_ms) {
            let responded = responded_ms.map_or("never".to_owned(), |at| format!("at {at} ms"));
            let what = format!(
                "{incident}: tap {entry} was sent at {sent_ms} ms and acknowledged {responded}, although a \
                 node served until {due_ms} ms"
            );
            found.add(IncidentInvariant::Accepted, what);
        }
    }
}

/// Checks each tap that opened the incident: the first one, and those after a closing.
fn the_centre_is_informed(
    incident: IncidentId,
    timeline: &Timeline,
    at_end: &IncidentsAtEnd,
    found: &mut Violations,
) {
    for (round, (entry, sent_ms)) in (0u32..).zip(&timeline.taps) {
        let due_ms = at_end.reach.first_after(timeline.listeners, *sent_ms, DELIVERY_DEADLINE_MS);
        let opens = round == 0 || timeline.reopening.contains(entry);
        let Some(due_ms) = due_ms.filter(|_| opens) else { continue };
        if timeline.close_requested.range(round + 1..).any(|(_, at_ms)| *at_ms < due_ms) {
            continue;
        }
        let informed = at_end.alarms.iter().any(|alarm| {
            alarm.incident == incident && alarm.round == round && alarm.at_ms <= due_ms
        });
        let seen_by = *sent_ms..=due_ms + POLL_LAG_MS;
        if !informed && !timeline.shown.iter().any(|at| seen_by.contains(at)) {
            let what = format!(
                "{incident}: after the tap at {sent_ms} ms, neither the dispatch centre nor agents \
                 had it at {due_ms} ms"
            );
            found.add(IncidentInvariant::Delivered, what);
        }
    }
}

/// Checks that the dispatch centre gets an emergency again only after an agent has closed it.
fn no_false_alarms(timelines: &Timelines, at_end: &IncidentsAtEnd, found: &mut Violations) {
    for ReceivedAlarm { incident, round, at_ms } in &at_end.alarms {
        let timeline = timelines.get(incident);
        let is_due =
            timeline.is_some_and(|it| *round == 0 || it.close_requested.contains_key(round));
        if !is_due {
            let what = format!(
                "{incident}: the centre got it at {at_ms} ms for round {round}, which nobody began"
            );
            found.add(IncidentInvariant::Delivered, what);
        }
    }
}

fn a_node_has_all_entries(
    node: &str,
    incident: IncidentId,
    timeline: &Timeline,
    shown: Option<&IncidentAtEnd>,
    found: &mut Violations,
) {
    let Some(IncidentAtEnd { state, taps, trail, .. }) = shown else {
        // Without a response, nobody has promised to store it.
        if !timeline.responded.is_empty() {
            found.add(IncidentInvariant::Merged, format!("{incident} is missing on {node}"));
        }
        return;
    };
    let durable: BTreeSet<u32> = timeline.durable.iter().flatten().copied().collect();
    if !durable.is_subset(trail) {
        let lost: Vec<&u32> = durable.difference(trail).collect();
        let what = format!("{incident}: {node} lacks the entries {lost:?}, which two disks had");
        found.add(IncidentInvariant::Durable, what);
    }
    if let Some(entries) = timeline.complete
        && !trail.iter().copied().eq(0..entries)
    {
        let lost: Vec<u32> = (0..entries).filter(|n| !trail.contains(n)).collect();
        let what = format!("{incident}: of {entries} entries, {node} lacks {lost:?}");
        found.add(IncidentInvariant::Complete, what);
    }
    let is_closed = *state == IncidentState::Closed;
    let most = |closings: &BTreeMap<u32, u64>| closings.keys().next_back().copied().unwrap_or(0);
    if is_closed && most(&timeline.close_requested) < *taps {
        let known = most(&timeline.close_requested);
        let what = format!("{incident} is closed on {node} with {taps} taps; agents knew {known}");
        found.add(IncidentInvariant::ClosedByPeople, what);
    }
    if !is_closed && most(&timeline.closed) >= *taps {
        let what = format!("{incident} is {state:?} on {node}, although an agent closed it");
        found.add(IncidentInvariant::ClosedByPeople, what);
    }
}

fn nodes_agree(at_end: &IncidentsAtEnd, found: &mut Violations) {
    let mut nodes = at_end.nodes.iter().filter_map(|(node, read)| Some((node, read.is()?)));
    let Some((first, expected)) = nodes.next() else { return };
    for (node, shown) in nodes {
        let both: BTreeSet<&IncidentId> = expected.keys().chain(shown.keys()).collect();
        for incident in both {
            let one = expected.get(incident);
            let other = shown.get(incident);
            if one != other {
                let [one, other] = [one, other].map(summary);
                let what = format!("{incident} is {one} on {first}, and {other} on {node}");
                found.add(IncidentInvariant::Merged, what);
            }
        }
    }
}

fn summary(shown: Option<&IncidentAtEnd>) -> String {
    shown.map_or("missing".to_owned(), |IncidentAtEnd { state, taps, trail, others }| {
        let positions = trail.len();
        format!("{state:?} with {taps} taps, {positions} positions and {others} other entries")
    })
}

#[cfg(test)]
mod tests;
