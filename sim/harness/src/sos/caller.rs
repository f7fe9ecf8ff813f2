//! A simulated caller: presses the emergency button, and moves. The phone sends what `proto` says.
//! Time is given, so that the deterministic simulation uses the same callers.

use crate::history::IncidentObservation;
use api::client::{SosLog, SosRequest};
use api::{IncidentState, SosCaller, SosRaised, SosReceipt};
use proto::units::{MonoMs, Point, WallMs};
use proto::{IncidentId, TripId};
use std::collections::BTreeSet;

/// How long a phone records positions.
const TRACKING_DURATION_MS: u64 = 10_000;
/// When some callers press the button again, after the first time. Agents close incidents then.
const SECOND_TAP_DELAY_MS: std::ops::Range<usize> = 9_000..15_000;
/// One of this many callers does.
const SECOND_TAP_ONE_IN: usize = 4;
/// How far a caller moves north between two positions, in ten-millionths of a degree: 5 m.
const STEP_E7: i32 = 450;
/// The shortest pause, if there is nothing to do at once.
const PAUSE_MIN_MS: u64 = 1;
/// The longest pause, so that a change of plans is noticed.
const PAUSE_MAX_MS: u64 = 500;

/// The phone number of all callers. Nothing that a driver gets may contain it.
pub const CALLER_PHONE: &str = "+999 555 0911";

/// The receipt of a request. If it was refused or got no response, the pause that the refusal calls
/// for, in milliseconds.
pub type SosResponse = Result<SosReceipt, Option<u64>>;

/// What a caller will do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CallerPlan {
    /// How long the phone records positions, in milliseconds.
    pub moves_ms: u64,
    /// When the caller presses the button again, in milliseconds after the first time.
    pub again_ms: Option<u64>,
    /// Whether the app taps again under the old id although it has seen the closing. Our pages do
    /// not, but the API reopens the incident for other apps.
    pub keeps_id: bool,
    /// Whether the phone breaks for good as soon as two disks have its entries.
    pub breaks: bool,
}

impl CallerPlan {
    /// Draws a plan. Every second phone breaks. Some of the other callers press the button twice.
    /// `below` returns a random number below the given one.
    pub fn random(number: usize, mut below: impl FnMut(usize) -> usize) -> Self {
        let breaks = number.is_multiple_of(2);
        let is_again = below(SECOND_TAP_ONE_IN) == 0 && !breaks;
        let again_ms =
            is_again.then(|| (SECOND_TAP_DELAY_MS.start + below(SECOND_TAP_DELAY_MS.len())) as u64);
        Self { moves_ms: TRACKING_DURATION_MS, again_ms, keeps_id: number % 4 == 1, breaks }
    }
}

/// What the phone does next.
#[derive(Debug, Clone, PartialEq)]
pub enum Step {
    Send(SosRequest),
    /// It waits for this many milliseconds, or for a response.
    Wait(u64),
    /// It has nothing more to do.
    Done,
}

/// A caller and their phone.
#[derive(Debug)]
pub struct Caller {
    log: SosLog,
    /// The number of listeners, and the one that a new emergency is sent to first.
    listeners: (usize, usize),
    plan: CallerPlan,
    trip: Option<TripId>,
    at: Point,
    began: MonoMs,
    next_position: MonoMs,
    /// The taps that no response has confirmed, by the numbers of their entries.
    waiting: BTreeSet<u32>,
    /// The listeners that have responded that the incident is closed, and on two disks.
    closed_at: BTreeSet<usize>,
    winding_down: bool,
    broke: bool,
    /// What happened since it was last taken.
    seen: Vec<IncidentObservation>,
}

impl Caller {
    /// Creates a caller who presses the button at the first step. Of all `listeners`, the phone
    /// tries number `first` first.
    pub fn new(
        incident: IncidentId,
        listeners: usize,
        first: usize,
        at: Point,
        trip: Option<TripId>,
        plan: CallerPlan,
        now: MonoMs,
    ) -> Self {
        Self {
            log: SosLog::new(incident, listeners, first),
            listeners: (listeners, first),
            plan,
            trip,
            at,
            began: now,
            next_position: now,
            waiting: BTreeSet::new(),
            closed_at: BTreeSet::new(),
            winding_down: false,
            broke: false,
            seen: Vec::new(),
        }
    }

    /// The current incident. A tap after its closing usually begins another one.
    pub const fn incident(&self) -> IncidentId {
        self.log.incident()
    }

    /// Removes and returns what happened.
    pub fn take_seen(&mut self) -> Vec<IncidentObservation> {
        std::mem::take(&mut self.seen)
    }

    /// Ends the positions, because the run ends. The phone sends a last one at once, so it soon
    /// learns that support has closed the incident.
    pub fn hurry(&mut self, wall: WallMs) {
        if self.winding_down || self.log.entries().is_empty() {
            return;
        }
        self.winding_down = true;
        self.plan.moves_ms = 0;
        self.plan.again_ms = None;
        self.walk();
        self.log.position(wall, self.at.into());
    }

    /// Decides what the phone does now.
    pub fn step(&mut self, now: MonoMs, wall: WallMs) -> Step {
        if self.broke {
            return Step::Done;
        }
        let gone_ms = now.since(self.began);
        // A closed incident is finished first, so that the checker knows all of its entries.
        let is_again = self.plan.again_ms.is_some_and(|at| gone_ms >= at)
            && (self.log.is_finished() || !self.log.has_seen_closing());
        if is_again {
            self.plan.again_ms = None;
        }
        if is_again && self.log.is_finished() && !self.plan.keeps_id {
            self.forget();
            self.closed_at.clear();
            let next = IncidentId::from_raw(self.incident().to_raw().wrapping_add(1));
            self.log = SosLog::new(next, self.listeners.0, self.listeners.1);
        }
        if is_again || self.log.entries().is_empty() {
            self.tap(now, wall);
        }
        while self.next_position <= now && self.next_position.since(self.began) < self.plan.moves_ms
        {
            self.next_position = self.next_position.plus_ms(self.log.position_interval_ms(now));
            self.walk();
            self.log.position(wall, self.at.into());
        }
        if self.log.is_finished() && !self.is_active(now) {
            self.forget();
            // Nothing follows.
            self.broke = true;
            return Step::Done;
        }
        match self.log.send(now) {
            Some(request) => Step::Send(request),
            None => {
                let wait_ms = self.log.wait_ms(now).unwrap_or(PAUSE_MAX_MS);
                let next_ms = if gone_ms < self.plan.moves_ms {
                    self.next_position.since(now)
                } else {
                    PAUSE_MAX_MS
                };
                Step::Wait(wait_ms.min(next_ms).clamp(PAUSE_MIN_MS, PAUSE_MAX_MS))
            }
        }
    }

    /// Whether the caller will still do something by themselves.
    fn is_active(&self, now: MonoMs) -> bool {
        self.plan.again_ms.is_some() || now.since(self.began) < self.plan.moves_ms
    }

    fn tap(&mut self, now: MonoMs, wall: WallMs) {
        let caller = SosCaller {
            trip_id: self.trip.map_or_else(String::new, |trip| trip.to_string()).into(),
            ..SosCaller::named("a simulated caller", CALLER_PHONE)
        };
        let raised = SosRaised { caller: Some(caller), ..SosRaised::at(self.at) };
        let entry = self.log.tap(wall, raised, now).n;
        self.waiting.insert(entry);
        let (incident, (listeners, _)) = (self.incident(), self.listeners);
        self.seen.push(IncidentObservation::Tapped { incident, entry, listeners });
    }

    fn forget(&mut self) {
        let entries = u32::try_from(self.log.entries().len()).unwrap_or(u32::MAX);
        self.seen.push(IncidentObservation::Forgot { incident: self.incident(), entries });
    }

    /// Moves a few metres north.
    fn walk(&mut self) {
        let (lat, lng) = self.at.to_e7();
        if let Ok(next) = Point::from_e7(lat.saturating_add(STEP_E7), lng) {
            self.at = next;
        }
    }

    /// Takes the response to a request.
    pub fn handle_response(&mut self, request: &SosRequest, response: SosResponse) {
        if self.broke {
            return;
        }
        let receipt = match response {
            Ok(receipt) => receipt,
            Err(sent_ms) => return self.log.failed(sent_ms),
        };
        let incident = self.incident();
        if receipt.incident_id != incident {
            return; // a late response about the incident before
        }
        let entries: Vec<u32> = request.upload.entries.iter().map(|entry| entry.n).collect();
        for entry in &entries {
            if self.waiting.remove(entry) {
                // A node that has missed the closing takes the incident for reported.
                let reopens = self.closed_at.contains(&request.listener);
                self.seen.push(IncidentObservation::TapAcked { incident, entry: *entry, reopens });
            }
        }
        // A closing that arrives after a tap was made does not know that tap.
        if receipt.state == IncidentState::Closed && receipt.copies >= 2 && self.waiting.is_empty()
        {
            self.closed_at.insert(request.listener);
        }
        if self.plan.breaks && receipt.copies >= 2 && receipt.missing.is_empty() {
            self.broke = true;
            self.seen.push(IncidentObservation::Broke { incident, entries });
        }
        self.log.responded(request, receipt);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INCIDENT: IncidentId = IncidentId::from_raw(7);

    fn caller(plan: CallerPlan) -> Caller {
        let at = Point::from_degrees(13.0, 77.6).unwrap();
        Caller::new(INCIDENT, 3, 1, at, None, plan, MonoMs(0))
    }

    fn receipt(copies: u32, state: IncidentState) -> SosResponse {
        Ok(SosReceipt { incident_id: INCIDENT, state, copies, missing: vec![], address: None })
    }

    /// Lets a caller act until `until_ms`. Each request gets its response at once.
    fn act(caller: &mut Caller, until_ms: u64, response: &SosResponse) -> Vec<u32> {
        let mut sent = Vec::new();
        let mut now = MonoMs(0);
        while now.0 < until_ms {
            match caller.step(now, WallMs(now.0)) {
                Step::Send(request) => {
                    sent.extend(request.upload.entries.iter().map(|entry| entry.n));
                    let incident_id = caller.incident();
                    let response = response.clone().map(|it| SosReceipt { incident_id, ..it });
                    caller.handle_response(&request, response);
                }
                Step::Wait(ms) => now = now.plus_ms(ms),
                Step::Done => break,
            }
        }
        sent
    }

    #[test]
    fn a_phone_sends_two_positions_a_second_and_forgets_them_when_support_has_closed() {
        let mut caller =
            caller(CallerPlan { moves_ms: 10_000, again_ms: None, keeps_id: false, breaks: false });
        let sent = act(&mut caller, 60_000, &receipt(2, IncidentState::Closed));
        let numbers: BTreeSet<u32> = sent.iter().copied().collect();
        assert!(numbers.iter().copied().eq(0..21), "a tap and 20 positions: {sent:?}");
        let incident = INCIDENT;
        let expected = [
            IncidentObservation::Tapped { incident, entry: 0, listeners: 3 },
            IncidentObservation::TapAcked { incident, entry: 0, reopens: false },
            IncidentObservation::Forgot { incident, entries: 21 },
        ];
        assert_eq!(caller.take_seen(), expected);
    }

    #[test]
    fn a_second_tap_begins_a_new_incident_only_after_the_closing() {
        let tapped = |state| {
            let plan = CallerPlan {
                moves_ms: 10_000,
                again_ms: Some(9_500),
                keeps_id: false,
                breaks: false,
            };
            let mut caller = caller(plan);
            act(&mut caller, 60_000, &receipt(2, state));
            let incident = |seen| {
                let IncidentObservation::Tapped { incident, .. } = seen else { return None };
                Some(incident.to_raw())
            };
            caller.take_seen().into_iter().filter_map(incident).collect::<Vec<_>>()
        };
        assert_eq!(tapped(IncidentState::Acknowledged), [7, 7]);
        assert_eq!(tapped(IncidentState::Closed), [7, 8]);
    }

    #[test]
    fn a_phone_that_all_listeners_refuse_waits_as_long_as_they_say() {
        let requests = |sent_ms| {
            let mut caller =
                caller(CallerPlan { moves_ms: 0, again_ms: None, keeps_id: false, breaks: false });
            act(&mut caller, 2_000, &Err(sent_ms)).len()
        };
        assert_eq!(requests(Some(2_000)), 3, "the tap once to each listener");
        assert!(requests(None) > 3);
    }

    #[test]
    fn a_phone_breaks_when_two_disks_have_its_entries() {
        let mut caller =
            caller(CallerPlan { moves_ms: 10_000, again_ms: None, keeps_id: false, breaks: true });
        act(&mut caller, 1_200, &receipt(1, IncidentState::Open));
        assert!(
            !caller.take_seen().iter().any(|it| matches!(it, IncidentObservation::Broke { .. }))
        );
        let Step::Send(request) = caller.step(MonoMs(2_300), WallMs(2_300)) else { panic!() };
        caller.handle_response(&request, receipt(2, IncidentState::Open));
        let entries: Vec<u32> = request.upload.entries.iter().map(|entry| entry.n).collect();
        assert!(!entries.is_empty() && !entries.contains(&0), "the tap got its response before");
        assert_eq!(
            caller.take_seen(),
            [IncidentObservation::Broke { incident: INCIDENT, entries }]
        );
        assert_eq!(caller.step(MonoMs(2_301), WallMs(2_301)), Step::Done);
    }

    #[test]
    fn a_caller_who_winds_down_sends_only_pending_entries() {
        let mut caller = caller(CallerPlan {
            moves_ms: 10_000,
            again_ms: Some(9_000),
            keeps_id: false,
            breaks: false,
        });
        act(&mut caller, 1_000, &receipt(2, IncidentState::Open));
        caller.hurry(WallMs(1_000));
        act(&mut caller, 60_000, &receipt(2, IncidentState::Closed));
        let seen = caller.take_seen();
        let Some(IncidentObservation::Forgot { entries, .. }) = seen.last() else {
            panic!("{seen:?}")
        };
        assert!(*entries < 5, "{entries}");
    }
}
