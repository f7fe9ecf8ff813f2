//! The search radius of a booking: a sequence of steps with a minimum duration each. The booking's
//! record has a row for each step.

use crate::policy::Policy;
use proto::MonoMs;

/// Number of radius steps of a search.
const ATTEMPTS: usize = 3;

/// The search radius of each step, in metres.
///
/// They only save messages: most bookings find a driver in the first circle, whose cells have few
/// owners. The policy says how many drivers a booking wants to choose from, and the search widens
/// until it has them. So the same radii serve dense and sparse cities.
pub const SEARCH_RADII_M: [u32; ATTEMPTS] = [1_000, 3_000, WIDEST_RADIUS_M];
/// The radius of the last step, in metres. Only a *far search* goes beyond it. That one queries all
/// nodes, so a booking makes it only if it has found no driver here, and only every few seconds.
pub const WIDEST_RADIUS_M: u32 = 8_000;
/// The radius of a late booking's far search, in metres. A car of its city that seems farther away
/// has a wrong position.
pub const WHOLE_CITY_M: u32 = 1_000_000;
/// The highest mean speed towards a pickup, in km/h along the straight line.
const APPROACH_MAX_KMH: u64 = 96;

/// Returns the radius that contains all cars within the pickup cap, in metres: 32 km for the usual
/// 20 minutes.
pub fn far_radius_m(policy: &Policy) -> u32 {
    let metres = u64::from(policy.pickup_cap_ms) * APPROACH_MAX_KMH / 3_600;
    u32::try_from(metres).unwrap_or(u32::MAX).clamp(WIDEST_RADIUS_M, WHOLE_CITY_M)
}

/// One radius step and its result so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Step {
    /// The number, from 1.
    pub number: u16,
    /// The search radius, in metres.
    pub radius_m: u32,
    /// The largest number of candidates that one search of this step returned.
    pub candidates_found: u16,
    /// The start time.
    pub began_at: MonoMs,
    /// The end time. `None` for the step under way.
    pub ended_at: Option<MonoMs>,
}

/// The steps so far. The last one is under way.
#[derive(Debug)]
pub(super) struct Steps {
    step_duration_ms: u64,
    steps: Vec<Step>,
}

impl Steps {
    /// Begins with the step `number`, or with the first if that is zero.
    pub(super) fn begin(now: MonoMs, policy: &Policy, number: u16) -> Self {
        let lasts_ms = u64::from(policy.attempt_ms);
        let mut steps = Self { step_duration_ms: lasts_ms, steps: Vec::new() };
        steps.push(now, number.max(1));
        steps
    }

    fn push(&mut self, now: MonoMs, number: u16) {
        let radius_m = SEARCH_RADII_M[usize::from(number).clamp(1, ATTEMPTS) - 1];
        let step = Step { number, radius_m, candidates_found: 0, began_at: now, ended_at: None };
        self.steps.push(step);
    }

    /// Returns all steps, oldest first.
    pub(super) fn all(&self) -> &[Step] {
        &self.steps
    }

    /// Returns the step under way.
    pub(super) fn current(&self) -> &Step {
        self.steps.last().expect("a step is under way from the start")
    }

    /// Returns true if the step under way has the widest radius.
    pub(super) fn is_widest(&self) -> bool {
        usize::from(self.current().number) >= ATTEMPTS
    }

    /// Stores the number of candidates of a search.
    pub(super) fn set_candidate_count(&mut self, candidates: usize) {
        let found = u16::try_from(candidates).unwrap_or(u16::MAX);
        if let Some(step) = self.steps.last_mut() {
            step.candidates_found = step.candidates_found.max(found);
        }
    }

    /// Starts the next step. Returns false if there is no wider radius.
    pub(super) fn widen(&mut self, now: MonoMs) -> bool {
        if self.is_widest() {
            return false;
        }
        let number = self.current().number;
        if let Some(step) = self.steps.last_mut() {
            step.ended_at = Some(now);
        }
        self.push(now, number + 1);
        true
    }

    /// Starts the next step if the current one has lasted its time.
    pub(super) fn widen_if_due(&mut self, now: MonoMs) {
        if now >= self.current().began_at.plus_ms(self.step_duration_ms) {
            self.widen(now);
        }
    }
}
