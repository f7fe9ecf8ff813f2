//! A simulated agent of support: takes incidents over, does the tasks, and closes them. Time is
//! given, so that the deterministic simulation uses the same agent.
//!
//! The agent reads an incident, thinks, and then closes it with the number of taps that they have
//! read. Some callers press the button again meanwhile.

use crate::history::IncidentObservation;
use api::{Incident, IncidentState};
use proto::IncidentId;
use proto::units::MonoMs;
use std::collections::{BTreeMap, BTreeSet};

/// How long an agent takes until they take over an incident.
const ACKNOWLEDGE_DELAY_MS: u64 = 1_000;
/// How long an incident stays open at least. By then, the dispatch centre must have it.
const OPEN_MIN_MS: u64 = 12_000;
/// How long an agent thinks before they close an incident.
const CLOSE_DELAY_MS: u64 = 1_000;
/// The pause after a failed request.
const RETRY_DELAY_MS: u64 = 500;
/// The task of calling the emergency number.
const CALL_CENTRE: u8 = 3;

/// What an agent does about an incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Act {
    /// Takes it over.
    Acknowledge,
    /// Has done a task.
    Finish(u8),
    /// Closes it. The number of taps is the one that the agent has read.
    Close(u32),
}

/// How a request of an agent ended.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    /// It had this result.
    Done(Box<Incident>),
    /// It was refused, because the caller has pressed the button again, or got no response.
    Failed,
}

/// What the agent knows of an incident.
#[derive(Debug)]
struct KnownIncident {
    row: Incident,
    /// When the agent read that it is open, or that it is closed.
    since: MonoMs,
    /// When the next request may be sent. `None` while one is under way.
    next_at: Option<MonoMs>,
    /// When the agent read the number of taps with which they will close it.
    read: Option<(MonoMs, u32)>,
    /// Whether the list had the task to call the emergency number.
    must_call: bool,
    /// The tasks that the agent has done.
    done: BTreeSet<u8>,
}

/// The order of states while the caller does nothing.
const fn rank(state: IncidentState) -> u8 {
    match state {
        IncidentState::Unknown => 0,
        IncidentState::Open => 1,
        IncidentState::Acknowledged => 2,
        IncidentState::Closed => 3,
    }
}

/// An agent.
#[derive(Debug, Default)]
pub struct Agent {
    cases: BTreeMap<IncidentId, KnownIncident>,
    winding_down: bool,
    seen: Vec<IncidentObservation>,
}

impl Agent {
    /// If a node shows a closed incident as open after this time, the agent closes it again. The
    /// only disk that had the closing may have been replaced.
    pub const LOST_AFTER_MS: u64 = 15_000;

    /// Removes and returns what happened.
    pub fn take_seen(&mut self) -> Vec<IncidentObservation> {
        std::mem::take(&mut self.seen)
    }

    /// Lets the agent close everything at once, because the run ends.
    pub const fn hurry(&mut self) {
        self.winding_down = true;
    }

    /// Returns true if the agent knows no incident that is not closed.
    pub fn is_idle(&self) -> bool {
        self.cases.values().all(|case| case.row.state == IncidentState::Closed)
    }

    /// Reads an incident in a list, in the stream, or in a response. Ignores what is older than the
    /// last reading, because some nodes learn of changes later.
    pub fn read(&mut self, row: Incident, now: MonoMs) {
        let incident = row.incident_id;
        let must_call = row.tasks.iter().any(|task| task.task == CALL_CENTRE);
        let case =
            self.cases.entry(incident).or_insert_with(|| KnownIncident::new(row.clone(), now));
        let was_closed = case.row.state == IncidentState::Closed;
        let is_open = row.state != IncidentState::Closed;
        let is_lost = now.since(case.since) >= Self::LOST_AFTER_MS && row.taps == case.row.taps;
        if was_closed && is_open && (row.taps > case.row.taps || is_lost) {
            *case = KnownIncident::new(row, now);
        } else if (row.taps, rank(row.state)) < (case.row.taps, rank(case.row.state)) {
            return;
        } else {
            if !was_closed && !is_open {
                case.since = now;
            }
            case.row = row;
        }
        if must_call && !std::mem::replace(&mut case.must_call, true) {
            self.seen.push(IncidentObservation::TaskShown { incident });
        }
    }

    /// Returns the next request, if one is due. [`Self::handle_result`] must follow.
    pub fn next(&mut self, now: MonoMs) -> Option<(IncidentId, Act)> {
        let winding_down = self.winding_down;
        let due = self.cases.iter_mut().find_map(|(incident, case)| {
            case.next_at.filter(|at| *at <= now)?;
            let act = case.next(now, winding_down)?;
            case.next_at = None;
            Some((*incident, act))
        });
        if let Some((incident, Act::Close(taps))) = due {
            self.seen.push(IncidentObservation::CloseRequested { incident, taps });
        }
        due
    }

    /// Takes the result of a request.
    pub fn handle_result(&mut self, incident: IncidentId, act: Act, outcome: Outcome, now: MonoMs) {
        let Some(case) = self.cases.get_mut(&incident) else { return };
        match outcome {
            Outcome::Done(row) => {
                case.next_at = Some(now);
                if let Act::Close(taps) = act {
                    self.seen.push(IncidentObservation::CloseAcked { incident, taps });
                }
                self.read(*row, now);
            }
            Outcome::Failed => {
                case.next_at = Some(now.plus_ms(RETRY_DELAY_MS));
                if let Act::Close(_) = act {
                    // The agent reads it again.
                    case.read = None;
                }
            }
        }
    }
}

impl KnownIncident {
    const fn new(row: Incident, now: MonoMs) -> Self {
        let next_at = Some(now);
        Self { row, since: now, next_at, read: None, must_call: false, done: BTreeSet::new() }
    }

    fn next(&mut self, now: MonoMs, winding_down: bool) -> Option<Act> {
        let open_ms = now.since(self.since);
        if self.row.state == IncidentState::Closed {
            return None;
        }
        if winding_down || open_ms >= OPEN_MIN_MS {
            let (at, taps) = *self.read.get_or_insert((now, self.row.taps));
            let thinks_ms = if winding_down { 0 } else { CLOSE_DELAY_MS };
            return (now.since(at) >= thinks_ms).then_some(Act::Close(taps));
        }
        if self.row.state == IncidentState::Open && open_ms >= ACKNOWLEDGE_DELAY_MS {
            return Some(Act::Acknowledge);
        }
        let mut tasks = self.row.tasks.iter().map(|task| task.task);
        let task = tasks.find(|task| !self.done.contains(task))?;
        self.done.insert(task);
        Some(Act::Finish(task))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::IncidentTask;

    const ID: IncidentId = IncidentId::from_raw(7);

    fn row(state: IncidentState, taps: u32, tasks: &[u8]) -> Incident {
        let task = |task: &u8| IncidentTask { task: *task, dial: "112".into(), read: "".into() };
        Incident {
            incident_id: ID,
            state,
            taps,
            raised_at_ms: 1,
            verified: true,
            silent: false,
            safe: false,
            name: String::new(),
            rider_id: None,
            driver_id: None,
            agent: None,
            position: None,
            address: None,
            tasks: tasks.iter().map(task).collect(),
            unverified_position: None,
            trip_id: None,
            car: None,
        }
    }

    fn done(state: IncidentState, taps: u32) -> Outcome {
        Outcome::Done(Box::new(row(state, taps, &[])))
    }

    #[test]
    fn an_agent_takes_over_does_the_tasks_and_closes_with_the_taps_that_they_read() {
        let mut agent = Agent::default();
        agent.read(row(IncidentState::Open, 1, &[]), MonoMs(0));
        assert_eq!(agent.next(MonoMs(999)), None);
        assert_eq!(agent.next(MonoMs(1_000)), Some((ID, Act::Acknowledge)));
        assert_eq!(agent.next(MonoMs(1_001)), None, "a request is under way");
        agent.handle_result(
            ID,
            Act::Acknowledge,
            done(IncidentState::Acknowledged, 1),
            MonoMs(1_050),
        );
        // A node that does not know it yet.
        agent.read(row(IncidentState::Open, 1, &[]), MonoMs(1_100));
        assert_eq!(agent.next(MonoMs(1_100)), None);
        agent.read(row(IncidentState::Acknowledged, 1, &[3]), MonoMs(5_100));
        assert_eq!(agent.take_seen(), [IncidentObservation::TaskShown { incident: ID }]);
        assert_eq!(agent.next(MonoMs(5_100)), Some((ID, Act::Finish(3))));
        agent.handle_result(
            ID,
            Act::Finish(3),
            done(IncidentState::Acknowledged, 1),
            MonoMs(5_200),
        );
        assert_eq!((agent.next(MonoMs(12_000)), agent.is_idle()), (None, false));
        // The caller presses the button again while the agent thinks.
        agent.read(row(IncidentState::Acknowledged, 2, &[]), MonoMs(12_500));
        assert_eq!(agent.next(MonoMs(13_000)), Some((ID, Act::Close(1))));
        agent.handle_result(ID, Act::Close(1), Outcome::Failed, MonoMs(13_100));
        assert_eq!(agent.next(MonoMs(13_600)), None);
        assert_eq!(agent.next(MonoMs(14_600)), Some((ID, Act::Close(2))));
        agent.handle_result(ID, Act::Close(2), done(IncidentState::Closed, 2), MonoMs(14_700));
        let requested = |taps| IncidentObservation::CloseRequested { incident: ID, taps };
        let acked = IncidentObservation::CloseAcked { incident: ID, taps: 2 };
        assert_eq!(agent.take_seen(), [requested(1), requested(2), acked]);
        assert!(agent.is_idle() && agent.next(MonoMs(60_000)).is_none());
    }

    #[test]
    fn a_tap_after_the_closing_is_a_new_case_and_the_end_of_a_run_closes_it_at_once() {
        let mut agent = Agent::default();
        agent.read(row(IncidentState::Closed, 1, &[]), MonoMs(0));
        agent.read(row(IncidentState::Open, 2, &[]), MonoMs(50_000));
        assert_eq!(agent.next(MonoMs(50_900)), None);
        agent.hurry();
        assert_eq!(agent.next(MonoMs(50_900)), Some((ID, Act::Close(2))));
    }

    #[test]
    fn an_agent_closes_again_what_a_lost_disk_has_opened() {
        let mut agent = Agent::default();
        agent.hurry();
        agent.read(row(IncidentState::Open, 1, &[]), MonoMs(0));
        assert_eq!(agent.next(MonoMs(0)), Some((ID, Act::Close(1))));
        agent.handle_result(ID, Act::Close(1), done(IncidentState::Closed, 1), MonoMs(50_000));
        agent.read(row(IncidentState::Open, 1, &[]), MonoMs(60_000));
        assert!(agent.is_idle(), "that node may not know it yet");
        agent.read(row(IncidentState::Open, 1, &[]), MonoMs(65_000));
        assert_eq!(agent.next(MonoMs(65_000)), Some((ID, Act::Close(1))));
    }
}
