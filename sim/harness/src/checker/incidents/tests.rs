//! Each invariant of emergencies has a run that violates it, and one run violates none.

use super::*;
use crate::history::Read;
use crate::sos::records::NodeReachability;

const NODES: [&str; 3] = ["n1", "n2", "n3"];

fn id(n: u128) -> IncidentId {
    IncidentId::from_raw(n)
}

/// The history and the records of a test.
struct Run {
    seen: Vec<Observation>,
    at_end: IncidentsAtEnd,
}

impl Run {
    fn observe(&mut self, at_ms: u64, operation: IncidentObservation) {
        self.seen.push(Observation { at_ms, operation: Operation::Incident(operation) });
        self.seen.sort_by_key(|seen| seen.at_ms);
    }

    /// Adds a tap that gets its response after 50 ms, from a node that knows all earlier closings.
    fn tap(&mut self, incident: IncidentId, entry: u32, at_ms: u64) {
        let listeners = NODES.len();
        self.observe(at_ms, IncidentObservation::Tapped { incident, entry, listeners });
        let closing = Operation::Incident(IncidentObservation::CloseAcked { incident, taps: 1 });
        let reopens = self.seen.iter().any(|it| it.operation == closing && it.at_ms < at_ms);
        self.observe(at_ms + 50, IncidentObservation::TapAcked { incident, entry, reopens });
    }

    fn alarm(&mut self, incident: IncidentId, round: u32, at_ms: u64) {
        self.at_end.alarms.push(ReceivedAlarm { incident, round, at_ms });
    }

    fn close(&mut self, incident: IncidentId, taps: u32, at_ms: u64) {
        self.observe(at_ms, IncidentObservation::CloseRequested { incident, taps });
        self.observe(at_ms + 20, IncidentObservation::CloseAcked { incident, taps });
    }

    /// Sets what a node shows of an incident.
    fn shows(&mut self, node: &str, incident: IncidentId, taps: u32, trail: &[u32]) {
        let state = IncidentState::Closed;
        let trail = trail.iter().copied().collect();
        let shown = IncidentAtEnd { state, taps, trail, others: 2 };
        let all = self.at_end.nodes.entry(node.to_owned()).or_insert(Read::Is(BTreeMap::new()));
        if let Read::Is(all) = all {
            all.insert(incident, shown);
        }
    }

    fn verdict(&self) -> Vec<String> {
        let violations = check_incidents(&self.seen, &self.at_end);
        violations
            .iter()
            .map(|violation| format!("{}: {violation}", violation.invariant()))
            .collect()
    }

    /// Checks that only this invariant is violated, and that a text contains all these parts.
    fn is_guilty_of(&self, invariant: IncidentInvariant, parts: &[&str]) {
        let verdict = self.verdict();
        let name = format!("{}: ", invariant.as_str());
        assert!(
            !verdict.is_empty() && verdict.iter().all(|it| it.starts_with(&name)),
            "{verdict:?}"
        );
        let has_all = |it: &String| parts.iter().all(|part| it.contains(part));
        assert!(verdict.iter().any(has_all), "{verdict:?} should name {parts:?}");
    }
}

/// One phone breaks when two disks have its first two entries. Another sends four and forgets them.
fn clean() -> Run {
    let mut run = Run { seen: vec![], at_end: IncidentsAtEnd::default() };
    let mut reach = NodeReachability::default();
    (0..3).for_each(|node_index| reach.record_uptime(node_index, 0, 60_000));
    run.at_end.reach = reach;
    for (incident, at_ms) in [(id(1), 1_000), (id(2), 2_000)] {
        run.tap(incident, 0, at_ms);
        run.alarm(incident, 0, at_ms + 80);
        run.close(incident, 1, at_ms + 12_000);
        for node in NODES {
            let trail = if incident == id(1) { &[0, 1][..] } else { &[0, 1, 2, 3][..] };
            run.shows(node, incident, 1, trail);
        }
    }
    run.observe(1_600, IncidentObservation::Broke { incident: id(1), entries: vec![0, 1] });
    run.observe(15_000, IncidentObservation::Forgot { incident: id(2), entries: 4 });
    run
}

#[test]
fn a_clean_run_has_no_violation() {
    assert_eq!(clean().verdict(), [""; 0]);
    assert_eq!(check_incidents(&[], &IncidentsAtEnd::default()), []);
}

#[test]
fn a_tap_without_a_response_is_found_while_a_node_serves() {
    let mut run = clean();
    run.seen.retain(|seen| {
        !matches!(&seen.operation, Operation::Incident(IncidentObservation::TapAcked { incident, .. }) if *incident == id(2))
    });
    run.is_guilty_of(IncidentInvariant::Accepted, &[&id(2).to_string(), "never", "4000 ms"]);
    run.observe(4_001, IncidentObservation::TapAcked { incident: id(2), entry: 0, reopens: false });
    run.is_guilty_of(IncidentInvariant::Accepted, &["at 4001 ms"]);
    // No node served for two seconds until 8 s.
    run.at_end.reach = NodeReachability::default();
    run.at_end.reach.record_uptime(0, 0, 3_900);
    run.at_end.reach.record_uptime(1, 6_000, 60_000);
    assert_eq!(run.verdict(), [""; 0]);
    // A fourth node joins right after the tap, so the phone does not know it. The third one counts.
    run.at_end.reach.record_uptime(3, 2_000, 60_000);
    assert_eq!(run.verdict(), [""; 0]);
    run.at_end.reach.record_uptime(2, 2_000, 60_000);
    run.is_guilty_of(IncidentInvariant::Accepted, &["at 4001 ms"]);
}

#[test]
fn an_entry_that_two_disks_had_must_be_there() {
    let mut run = clean();
    NODES.iter().for_each(|node| run.shows(node, id(1), 1, &[0]));
    run.is_guilty_of(IncidentInvariant::Durable, &[&id(1).to_string(), "n2", "[1]"]);
}

#[test]
fn a_trail_with_a_gap_and_a_phone_that_never_finished_are_found() {
    let mut run = clean();
    NODES.iter().for_each(|node| run.shows(node, id(2), 1, &[0, 1, 3]));
    run.is_guilty_of(IncidentInvariant::Complete, &[&id(2).to_string(), "of 4 entries", "[2]"]);
    let mut run = clean();
    run.seen.retain(|seen| {
        !matches!(&seen.operation, Operation::Incident(IncidentObservation::Forgot { .. }))
    });
    run.is_guilty_of(IncidentInvariant::Complete, &[&id(2).to_string(), "could not finish"]);
}

#[test]
fn the_centre_gets_an_emergency_or_agents_call() {
    let mut run = clean();
    run.at_end.alarms.retain(|alarm| alarm.incident != id(1));
    run.is_guilty_of(IncidentInvariant::Delivered, &[&id(1).to_string(), "at 1000 ms", "8000 ms"]);
    run.alarm(id(1), 0, 8_001);
    run.is_guilty_of(IncidentInvariant::Delivered, &["8000 ms"]);
    run.observe(7_500, IncidentObservation::TaskShown { incident: id(1) });
    assert_eq!(run.verdict(), [""; 0]);
}

#[test]
fn a_tap_after_the_closing_informs_the_centre_again_and_nothing_else_does() {
    let mut run = clean();
    run.tap(id(1), 2, 20_000);
    run.close(id(1), 2, 40_000);
    NODES.iter().for_each(|node| run.shows(node, id(1), 2, &[0, 1, 2]));
    run.is_guilty_of(IncidentInvariant::Delivered, &["at 20000 ms", "27000 ms"]);
    run.alarm(id(1), 1, 20_100);
    assert_eq!(run.verdict(), [""; 0]);
    run.alarm(id(2), 3, 20_200);
    run.is_guilty_of(IncidentInvariant::Delivered, &[&id(2).to_string(), "round 3"]);
}

#[test]
fn a_second_tap_before_the_closing_needs_no_second_alarm() {
    let mut run = clean();
    run.tap(id(2), 4, 12_500);
    run.close(id(2), 2, 16_000);
    NODES.iter().for_each(|node| run.shows(node, id(2), 2, &[0, 1, 2, 3]));
    assert_eq!(run.verdict(), [""; 0]);
}

#[test]
fn nodes_that_differ_are_found() {
    let mut run = clean();
    if let Some(Read::Is(shown)) = run.at_end.nodes.get_mut("n3") {
        shown.get_mut(&id(1)).unwrap().others = 1;
    }
    run.is_guilty_of(
        IncidentInvariant::Merged,
        &["2 other entries on n1", "1 other entries on n3"],
    );
    if let Some(Read::Is(shown)) = run.at_end.nodes.get_mut("n3") {
        shown.remove(&id(1));
    }
    run.is_guilty_of(IncidentInvariant::Merged, &["missing on n3"]);
    run.at_end.nodes.insert("n3".into(), Read::NoResponse);
    assert!(run.verdict()[0].contains("the emergencies of n3"), "{:?}", run.verdict());
}

#[test]
fn only_an_agent_who_knew_every_tap_closes_an_incident() {
    let mut run = clean();
    // The caller pressed the button again while the agent was closing it.
    run.tap(id(2), 4, 13_900);
    NODES.iter().for_each(|node| run.shows(node, id(2), 2, &[0, 1, 2, 3]));
    run.is_guilty_of(IncidentInvariant::ClosedByPeople, &[&id(2).to_string(), "2 taps", "knew 1"]);
    let mut run = clean();
    for shown in run.at_end.nodes.values_mut() {
        if let Read::Is(shown) = shown {
            shown.get_mut(&id(1)).unwrap().state = IncidentState::Open;
        }
    }
    run.is_guilty_of(IncidentInvariant::ClosedByPeople, &[&id(1).to_string(), "Open", "closed it"]);
}

#[test]
fn a_driver_who_learns_of_it_is_found() {
    let mut run = clean();
    run.observe(3, IncidentObservation::Leaked { what: "a message to driver 7".into() });
    run.is_guilty_of(IncidentInvariant::Private, &["driver 7"]);
}
