//! The first part of the search for a [promised](crate::rides::booking::promise) booking. It asks
//! one driver, at any distance, and is on no demand board. So it looks every second whether that
//! driver has become free.

use super::{Dispatch, Effect, MANUAL_PRIORITY_MS, Phase, RankedCandidate, SEARCH_BACKOFF_MS};
use crate::rides::booking::promise::Preassignment;
use proto::{DriverId, MonoMs};

impl Dispatch {
    /// Ends a promise that was refused or whose time is over. If no other driver may be asked, the
    /// search ends.
    pub(super) fn review_promise(&mut self, now: MonoMs) {
        let Some(Preassignment { driver, until_ms }) = self.options.promise else { return };
        let is_refused = self.asked.has_refused(driver);
        match until_ms {
            Some(until_ms) if is_refused || self.age_ms(now) >= until_ms => {
                (self.options.promise, self.next_search_at) = (None, now);
                self.no_cars_since = Some(now);
            }
            None if is_refused => self.deadline = self.deadline.min(now),
            Some(_) | None => {}
        }
    }

    pub(super) fn locate_if_due(&mut self, now: MonoMs, driver: DriverId, out: &mut Vec<Effect>) {
        if now < self.next_search_at || !self.is_idle() {
            return;
        }
        self.next_search_at = now.plus_ms(SEARCH_BACKOFF_MS);
        if self.asked.may_ask(now, driver) {
            self.phase = Phase::Locating;
            out.push(Effect::Locate(driver));
        }
    }

    pub(super) fn on_located(
        &mut self,
        now: MonoMs,
        found: Option<RankedCandidate>,
        out: &mut Vec<Effect>,
    ) {
        if self.phase != Phase::Locating {
            return;
        }
        self.phase = Phase::Idle;
        if let Some(candidate) = found.filter(|it| self.asked.may_ask(now, it.driver)) {
            self.in_flight.add_claim(candidate);
            out.push(Effect::Claim {
                candidate,
                priority_ms: MANUAL_PRIORITY_MS,
                contended: false,
            });
        }
    }
}
