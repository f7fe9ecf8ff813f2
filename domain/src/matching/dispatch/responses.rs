//! Handlers for the responses that a dispatch receives: of a search, a claim, a record, a hold or a
//! board.

use super::{
    CANDIDATES_MAX, Dispatch, Effect, Findings, Phase, Prospect, RankedCandidate,
    SEARCH_BACKOFF_MAX_MS, SEARCH_BACKOFF_MS, cost,
};
use crate::matching::advice;
use crate::policy::Policy;
use proto::record::Offer;
use proto::record::command::OfferEndCause;
use proto::record::matching::explain::{CandidateOutcome, Dropped, Filter};
use proto::record::positions::cell::Candidate;
use proto::rpc::{ClaimResponse, HoldResponse};
use proto::{BookingId, DriverId, MonoMs, OfferId};
use std::cmp::Reverse;

impl Dispatch {
    pub(super) fn on_search_result(
        &mut self,
        now: MonoMs,
        mut findings: Findings,
        out: &mut Vec<Effect>,
    ) {
        let Phase::Searching { radius_m } = self.phase else { return };
        self.phase = Phase::Idle;
        self.found_at = now;
        self.rounds_lost = 0;
        self.was_deferred = false;
        self.contended = findings.waiting > 0;
        self.crowd = findings.crowd;
        self.queued = findings.queued;
        self.counted_on = None;
        self.nearest_free_ms = self.nearest_free_ms(now, &findings.candidates);
        self.exhausted = self.nearest_free_ms.is_none() && self.steps.is_widest();
        let (ranked, unfit) = self.rank(now, &findings.candidates);
        let nobody_free = !self.queued && ranked.iter().all(|candidate| candidate.soon);
        self.stranded = nobody_free && self.steps.is_widest();
        self.steps.set_candidate_count(findings.candidates.len());
        let search = (self.steps.current().number, radius_m, self.age_ms(now));
        self.trace.record_search(search, &mut findings, &ranked, unfit);
        self.candidates = ranked;
        self.found_some = !self.candidates.is_empty();
        if self.candidates.is_empty() {
            self.unresponsive.clear();
        }
        self.request_yield(now, out);
        // Widen at once if there are too few drivers to choose from, unless a pending offer may
        // still be accepted. With a wider radius, a free driver may also arrive before a trip here
        // ends.
        let soon = self.candidates.first().is_some_and(|best| best.soon);
        let widens = (soon || self.has_few_candidates())
            && self.in_flight.has_no_offers()
            && self.steps.widen(now);
        if widens || self.needs_far_search() {
            self.candidates.clear();
            self.found_some = false;
            self.next_search_at = now;
            return;
        }
        // If there is no driver at any radius, wait for the boards or for the next search.
        let in_vain = !self.found_some || self.steps.is_widest();
        self.failed_searches = self.failed_searches.saturating_add(u32::from(in_vain));
        self.next_search_at = self.next_search_time(now, SEARCH_BACKOFF_MS);
    }

    /// Returns true if the booking would repeat an offer before it has looked for new drivers far away.
    fn needs_far_search(&self) -> bool {
        self.exhausted
            && self.far_search_age_ms.is_none()
            && !cost::is_crowded(&self.policy, self.crowd)
            && self.candidates.first().is_some_and(|best| self.asked.offers_to(best.driver) > 0)
    }

    /// Returns when the first free driver who has not been asked would arrive, in milliseconds.
    fn nearest_free_ms(&self, now: MonoMs, prospects: &[Prospect]) -> Option<u64> {
        let is_new = |it: &&Prospect| self.asked.offers_to(it.candidate.driver) == 0;
        let free = prospects.iter().filter(|it| it.free_in_ms == 0).filter(is_new);
        free.filter(|it| self.evaluate(now, it).is_ok()).map(|it| it.eta_ms).min()
    }

    /// Returns the drivers who may get an offer, the best first, and the others with their reasons. A driver who has
    /// missed an offer comes after all who have had none.
    fn rank(&self, now: MonoMs, prospects: &[Prospect]) -> (Vec<RankedCandidate>, Vec<Dropped>) {
        let mut fitting = Vec::new();
        let mut unfit = Vec::with_capacity(prospects.len());
        for prospect in prospects {
            match self.evaluate(now, prospect) {
                Ok(fit) => fitting.push((fit, prospect.idle_ms)),
                Err(filter) => {
                    let Candidate { driver, distance_m, .. } = prospect.candidate;
                    unfit.push(Dropped { driver, filter, distance_m });
                }
            }
        }
        if !self.queued {
            // Drivers who stand at one place cost the same. The longest waiting one comes first.
            fitting.sort_by_key(|(fit, idle_ms)| {
                (self.asked.offers_to(fit.driver), fit.cost_ms, Reverse(*idle_ms), fit.driver)
            });
        }
        let mut ranked: Vec<RankedCandidate> = fitting.into_iter().map(|(fit, _)| fit).collect();
        ranked.dedup_by_key(|candidate| candidate.driver);
        for (place, candidate) in (1..).zip(&mut ranked) {
            candidate.rank = Some(place);
        }
        (ranked, unfit)
    }

    /// Returns true if the last search found fewer free drivers than the booking wants to choose
    /// from. In a queue zone, only the next driver counts.
    ///
    /// A driver across a river can be near in a straight line, and far by road. A wider circle may have a better one,
    /// so they do not count. Nor does one who has missed an offer.
    fn has_few_candidates(&self) -> bool {
        let is_near = |it: &RankedCandidate| it.eta_s <= self.policy.crowded_cap_ms.div_ceil(1_000);
        let is_good =
            |it: &RankedCandidate| !it.soon && is_near(it) && self.asked.offers_to(it.driver) == 0;
        let free = self.candidates.iter().filter(|it| self.queued || is_good(it)).count();
        let wanted = if self.queued { 1 } else { self.policy.search_drivers };
        free < usize::from(wanted)
    }

    /// Delays the search. The booking still claims drivers that the boards wake it for.
    pub(super) fn on_deferred(&mut self, now: MonoMs) {
        if matches!(self.phase, Phase::Searching { .. }) {
            self.phase = Phase::Idle;
            // The first retry comes before the booking's post on the boards expires.
            let pause_ms =
                if self.was_deferred { SEARCH_BACKOFF_MAX_MS } else { SEARCH_BACKOFF_MS };
            self.was_deferred = true;
            self.next_search_at = now.plus_ms(pause_ms);
        }
    }

    /// Decides once whether to call an idle car: at the first choice, or if the widest circle has none.
    pub(super) fn decide_advice(&mut self) -> Option<Effect> {
        let first = self.candidates.first();
        let decides = (first.is_some() || self.stranded) && std::mem::take(&mut self.may_advise);
        (decides && !self.queued && advice::is_due(&self.policy, first.map(|it| it.eta_s)))
            .then(|| Effect::Advise { chosen: first.map(|it| it.driver) })
    }

    /// Requests that another booking yield its driver, if no free driver can come.
    fn request_yield(&mut self, now: MonoMs, out: &mut Vec<Effect>) {
        let within_ms = cost::yield_pickup_max_ms(&self.policy, self.booking_factors(now));
        if let Some(within_ms) =
            within_ms.filter(|_| !self.is_yield_pending && self.in_flight.has_no_offers())
        {
            self.is_yield_pending = true;
            out.push(Effect::RequestYield { within_ms, but_not: self.yield_requested.clone() });
        }
    }

    /// Handles the end of a request to yield. If the driver does not become free, the next request
    /// is for another one.
    pub(super) fn on_yield_requested(&mut self, requested: Option<DriverId>) {
        self.is_yield_pending = false;
        match requested {
            Some(driver) => {
                self.yield_requested.insert(driver);
            }
            None => self.yield_requested.clear(),
        }
    }

    /// Returns a driver with their cost, or the reason why they may not be offered this booking.
    fn evaluate(&self, now: MonoMs, prospect: &Prospect) -> Result<RankedCandidate, Filter> {
        let Candidate { driver, distance_m, version, .. } = prospect.candidate;
        if !self.asked.may_ask(now, driver) {
            return Err(Filter::OfferedBefore);
        }
        if self.unresponsive.contains(&driver) {
            return Err(Filter::Silent);
        }
        if !self.queued {
            cost::fits(&self.policy, prospect, self.booking_factors(now))?;
        }
        let awaited = self.awaited.get(&driver);
        let binds = cost::is_next_ride(&self.policy, prospect, self.booking_factors(now));
        let awaited = awaited.filter(|_| !binds);
        if prospect.free_in_ms > 0 && awaited.is_some_and(|since| self.was_due(now, *since)) {
            return Err(Filter::Busy);
        }
        let arrival_ms = cost::arrival_ms(&self.policy, prospect);
        let eta_s = u32::try_from(arrival_ms.div_ceil(1_000)).unwrap_or(u32::MAX);
        let cost_ms = cost::cost_ms(&self.policy, prospect);
        let soon = prospect.free_in_ms > 0;
        let insertion = prospect.shared.map(|fit| fit.insertion);
        Ok(RankedCandidate {
            driver,
            rank: Some(1),
            distance_m,
            eta_s,
            cost_ms,
            soon,
            binds,
            version,
            insertion,
            is_away: false,
        })
    }

    /// Returns true if a driver that was first counted on at `since` should have been free by now.
    fn was_due(&self, now: MonoMs, since: MonoMs) -> bool {
        let Policy { soon_ms, soon_margin_ms, .. } = self.policy;
        now.since(since) > u64::from(soon_ms) + u64::from(soon_margin_ms)
    }

    pub(super) fn on_claim_response(
        &mut self,
        now: MonoMs,
        driver: DriverId,
        response: Option<ClaimResponse>,
        out: &mut Vec<Effect>,
    ) {
        let Some(mut candidate) = self.in_flight.complete_claim(driver) else { return };
        candidate.is_away = response == Some(ClaimResponse::GrantedAway);
        let fate = match response {
            Some(ClaimResponse::Granted | ClaimResponse::GrantedAway) => CandidateOutcome::Granted,
            Some(ClaimResponse::Lost(to)) => CandidateOutcome::Lost(to),
            Some(ClaimResponse::Busy(with)) => CandidateOutcome::Busy(with),
            None => CandidateOutcome::Silent,
        };
        self.trace.set_outcome(driver, fate);
        if candidate.soon && !(candidate.binds && fate == CandidateOutcome::Granted) {
            if fate == CandidateOutcome::Granted {
                // No other driver could arrive earlier, so none farther away is asked.
                self.candidates.clear();
                self.found_some = false;
                self.awaited.entry(driver).or_insert(now);
                self.counted_on = Some(now.plus_ms(u64::from(candidate.eta_s) * 1_000));
                self.next_search_at = now.plus_ms(SEARCH_BACKOFF_MAX_MS);
            }
            return;
        }
        if fate == CandidateOutcome::Granted {
            self.in_flight.start(&candidate);
            out.push(Effect::Start { candidate, attempt: self.steps.current().number });
            return;
        }
        if fate == CandidateOutcome::Silent {
            self.unresponsive.insert(driver);
        }
        // A driver who rests after many missed offers looks free in each search, and must not hide the far ones.
        self.exhausted |= fate == CandidateOutcome::Busy(None)
            && self.candidates.is_empty()
            && self.steps.is_widest();
        self.rounds_lost += 1;
        if self.rounds_lost == self.rounds_max() {
            self.candidates.clear();
            let pause_ms = u64::from(self.policy.claim_reserve_ms);
            self.next_search_at = self.next_search_time(now, pause_ms.min(SEARCH_BACKOFF_MS));
        }
    }

    /// Skips a driver. It is no lost round, because no driver was asked.
    pub(super) fn on_taken(&mut self, driver: DriverId, with: Option<BookingId>) {
        if self.in_flight.complete_claim(driver).is_some() {
            self.trace.set_outcome(driver, CandidateOutcome::Busy(with));
        }
    }

    pub(super) fn on_record_response(
        &mut self,
        now: MonoMs,
        driver: DriverId,
        offer: Option<Offer>,
        out: &mut Vec<Effect>,
    ) {
        if !self.in_flight.complete_recording(driver) {
            return;
        }
        // A refusal means that the booking was settled. That event follows.
        let Some(offer) = offer else {
            self.next_search_at = self.next_search_time(now, SEARCH_BACKOFF_MS);
            return;
        };
        self.failed_searches = 0;
        self.in_flight.add_hold(offer.id);
        self.on_offer_recorded(now, &offer);
        out.push(Effect::Hold(Box::new(offer)));
    }

    /// Sends the offer of an operator to its driver. The search goes on.
    pub(super) fn on_chosen(&mut self, now: MonoMs, offer: Offer, out: &mut Vec<Effect>) {
        self.on_offer_recorded(now, &offer);
        out.push(Effect::Hold(Box::new(offer)));
    }

    /// Counts a new offer, and waits for its driver's response. An offer that is sent again counts
    /// once.
    fn on_offer_recorded(&mut self, now: MonoMs, offer: &Offer) {
        if self.in_flight.is_pending(offer.id) {
            return;
        }
        self.candidates.retain(|candidate| candidate.driver != offer.driver);
        self.trace.record_offer(offer.driver, offer.id);
        self.expires_at = self.expires_at.plus_ms(self.policy.extend_search(offer).into());
        self.await_response(now, offer);
    }

    pub(super) fn on_hold_response(
        &mut self,
        now: MonoMs,
        offer: OfferId,
        response: Option<HoldResponse>,
        out: &mut Vec<Effect>,
    ) {
        self.in_flight.complete_hold(offer);
        match response {
            Some(HoldResponse::Held) => self.in_flight.restart_timer(offer, now),
            Some(HoldResponse::Busy | HoldResponse::Gone) => {
                self.end_offer(now, offer, OfferEndCause::NotHeld, out);
            }
            // The hold timed out. If the driver has the offer all the same, their own timer frees
            // them.
            None => self.end_offer(now, offer, OfferEndCause::Expired, out),
        }
    }

    pub(super) fn on_driver_freed(&mut self, now: MonoMs, prospect: &Prospect) {
        if self.queued {
            return; // the queue decides which driver is next
        }
        let Ok(ranked) = self.evaluate(now, prospect) else { return };
        let there = now.plus_ms(u64::from(ranked.eta_s) * 1_000);
        if self.counted_on.is_some_and(|counted_on| counted_on <= there) {
            return;
        }
        if self.candidates.iter().all(|known| known.driver != ranked.driver) {
            // The same car woke other bookings too.
            self.contended = true;
            self.rounds_lost = 0;
            if self.candidates.is_empty() {
                self.found_at = now;
            }
            let place = self.candidates.partition_point(|known| known.cost_ms <= ranked.cost_ms);
            self.candidates.insert(place, ranked);
            self.candidates.truncate(CANDIDATES_MAX.into());
            self.trace.record_freed_driver(&ranked);
        }
    }
}
