//! A driver's stream: how far its events were sent, and what a response or a push adds. A plain
//! value without I/O.
//!
//! The driver's own log has the offers, the acceptance, and the end of each offer. The booking's
//! record has the rest: the numbered steps of the trip, and why an offer was withdrawn. So an end
//! in the driver's log waits until the booking was read.
//!
//! A push is ahead of the log. Its offer is sent at once, and not again when the log reaches it. An
//! offer that can't be answered any more is never sent, only its end: once a rider has the
//! confirmation of a cancellation, no driver may be asked to come.

mod events;

use crate::rides::streams::table::{Next, StreamState};
use domain::rides::booking::reassign;
use events::offer_ending;
pub(crate) use events::{DriverCursor, DriverEvent, DriverUpdate, Job, OfferEnding};
use proto::record::events::event::EventKind;
use proto::record::people::party::Party;
use proto::record::rides::driver::OfferEnd;
use proto::record::rides::itinerary::Placement;
use proto::record::{Driver, DriverStatus, Offer, Trip};
use proto::rpc::{CurrentRecords, FollowTarget, Followed, FollowedEvent, Following, Mark, Push};
use proto::{BookingId, DriverId, OfferId, TripId};
use std::collections::{BTreeMap, VecDeque};

/// How many sent offers a stream remembers, so that a late push does not send one again. The
/// driver's record remembers as many.
const SENT_OFFERS_MAX: usize = 32;

/// What is known of the booking of a job.
#[derive(Debug, Clone, Copy, Default)]
struct BookingProgress {
    after: Option<Mark>,
    trip: Option<TripId>,
    /// The driver's trip, if the booking has changed to a better driver.
    former_trip: Option<TripId>,
    /// True if all steps of the trip were sent.
    is_complete: bool,
    /// True if only the newest step of the trip is to be sent.
    latest_step_only: bool,
    /// Why the offer ended, if the booking ended it.
    end_reason: Option<OfferEnding>,
}

/// What an event of the driver's log means for the stream.
enum Step {
    Send(DriverEvent),
    Skip,
    /// The booking must be read first.
    Wait,
}

/// The state of a driver's stream.
#[derive(Debug)]
pub(super) struct DriverStream {
    driver: DriverId,
    /// True if the records of the driver and their trips are sent after each change.
    sends_state: bool,
    /// `None` until the first response, if the client sent no cursor.
    cursor: Option<DriverCursor>,
    /// How far the log was read. It is further than `cursor` while events wait.
    read_upto: Option<Mark>,
    begun: bool,
    caught_up: bool,
    /// Events that were not sent yet. The first is an end that waits for its booking to be read.
    pending_events: VecDeque<FollowedEvent>,
    rides: BTreeMap<OfferId, BookingProgress>,
    /// The pending offer. It is not sent until the log was read to its end, because the log may end
    /// the offer.
    unsent_offer: Option<Box<Offer>>,
    /// True if the itinerary is to be sent. A private ride without stops has none worth a message.
    is_rerouted: bool,
    /// True if the driver is off duty and this was not sent yet. It is not sent until the log was
    /// read to its end, because they may be on duty again.
    off_duty: bool,
    /// Offers that must not be sent, or not again.
    sent_offers: VecDeque<OfferId>,
    /// The latest offer whose end was pushed, until the log reaches that end.
    ended_offer: Option<OfferId>,
}

impl DriverStream {
    pub(super) fn new(driver: DriverId, cursor: Option<DriverCursor>) -> Self {
        let shown = cursor.iter().flat_map(|cursor| {
            cursor.jobs.iter().map(|job| job.offer).chain(cursor.offer_sent_early)
        });
        Self {
            driver,
            sends_state: false,
            read_upto: cursor.as_ref().map(|cursor| cursor.mark),
            sent_offers: shown.collect(),
            cursor,
            begun: false,
            caught_up: false,
            pending_events: VecDeque::new(),
            rides: BTreeMap::new(),
            unsent_offer: None,
            is_rerouted: false,
            off_duty: false,
            ended_offer: None,
        }
    }

    pub(super) fn with_state(self, sends_state: bool) -> Self {
        Self { sends_state, ..self }
    }

    fn jobs(&self) -> &[Job] {
        self.cursor.as_ref().map_or(&[], |place| &place.jobs)
    }

    fn is_idle(&self) -> bool {
        let has_no_offer =
            |place: &DriverCursor| place.jobs.is_empty() && place.offer_sent_early.is_none();
        self.caught_up && self.cursor.as_ref().is_some_and(has_no_offer)
    }

    fn job_mut(&mut self, offer: OfferId) -> Option<&mut Job> {
        self.cursor.as_mut()?.jobs.iter_mut().find(|job| job.offer == offer)
    }

    fn ride(&self, offer: OfferId) -> BookingProgress {
        self.rides.get(&offer).copied().unwrap_or_default()
    }

    fn mark_sent(&mut self, offer: OfferId) {
        if self.sent_offers.contains(&offer) {
            return;
        }
        if self.sent_offers.len() == SENT_OFFERS_MAX {
            self.sent_offers.pop_front();
        }
        self.sent_offers.push_back(offer);
    }

    fn with_cursor(&self, event: DriverEvent) -> DriverUpdate {
        DriverUpdate { event, cursor: self.cursor.clone() }
    }

    /// Handles a push. An offer is sent ahead of the log if the driver has no other offer or trip,
    /// or only one whose end was pushed. Otherwise the driver could miss a ride because the log is
    /// read late. Everything else waits for its place in the log. Only one offer may be ahead: if
    /// two may both be open, it is unknown which is the later.
    pub(super) fn on_push(&mut self, push: Push) -> Vec<DriverUpdate> {
        let offer = match push {
            Push::Offer(offer) if offer.placement == Placement::Only => offer,
            Push::OfferEnded { offer, .. } => {
                self.mark_sent(offer);
                self.ended_offer =
                    self.ended_offer.filter(|ended| is_later(*ended, offer)).or(Some(offer));
                if let Some(place) = &mut self.cursor {
                    place.offer_sent_early = place.offer_sent_early.filter(|ahead| *ahead != offer);
                }
                return Vec::new();
            }
            // An offer ends advice, and may have overtaken it.
            Push::Advice(advice) if self.is_idle() => {
                return vec![self.with_cursor(DriverEvent::Advice(advice))];
            }
            Push::Offer(_) | Push::Trip { .. } | Push::Advice(_) => return Vec::new(),
        };
        // The driver had no other job when they got this offer. So earlier ones have ended, even if
        // their end was not pushed.
        let over = |offer| self.ended_offer.is_some_and(|ended| !is_later(offer, ended));
        let free = self.jobs().iter().all(|job| over(job.offer)) || !self.pending_events.is_empty();
        let free = free && self.ended_offer.is_none_or(|ended| is_later(offer.id, ended));
        let Some(place) = &mut self.cursor else { return Vec::new() };
        if !self.caught_up
            || !free
            || place.offer_sent_early.is_some()
            || self.sent_offers.contains(&offer.id)
        {
            return Vec::new();
        }
        place.offer_sent_early = Some(offer.id);
        self.mark_sent(offer.id);
        vec![self.with_cursor(DriverEvent::Offer(Box::new(offer)))]
    }

    /// Returns the current position in the log without an event. A stream can't continue from a
    /// position that is too old.
    pub(super) fn cursor_update(&self) -> Option<DriverUpdate> {
        let is_quiet = self.begun
            && self.pending_events.is_empty()
            && self.unsent_offer.is_none()
            && !self.off_duty;
        is_quiet.then(|| self.with_cursor(DriverEvent::Heartbeat))
    }

    /// Returns the queries for the bookings whose trips go on, and for the one whose end waits.
    fn booking_queries(&self) -> impl Iterator<Item = Following> {
        let first = self.pending_events.front().map(|happened| &happened.what);
        // The greeting must be the first message.
        self.jobs().iter().filter(|_| self.begun).filter_map(move |&Job { offer, booking, steps_sent }| {
let confirm = matches!(first, Some(EventKind::OfferEnded { offer: ended, .. }) if *ended == offer);
let BookingProgress { after, trip, former_trip, is_complete, .. } = self.ride(offer);
let of = match former_trip {
Some(trip) => FollowTarget::Former { booking, trip },
None => FollowTarget::Booking { booking, trip },
};
(confirm || (steps_sent.is_some() && !is_complete)).then_some(Following { of, after, confirm })
})
    }

    /// Handles new events of the driver's own log.
    fn handle_driver_log(&mut self, after: Option<Mark>, response: Followed) -> Vec<DriverUpdate> {
        let Followed { upto, afresh, more, events, now } = response;
        if after != self.read_upto || !self.pending_events.is_empty() {
            return Vec::new(); // The same query was sent twice, and this is the second response.
        }
        let mut updates = Vec::new();
        let state = match &now {
            Some(CurrentRecords::Driver(driver)) if self.sends_state => Some(driver.clone()),
            Some(_) | None => None,
        };
        match now {
            Some(CurrentRecords::Driver(driver)) if afresh => updates = self.begin(upto, *driver),
            Some(_) | None if afresh => return updates,
            Some(_) | None => {}
        }
        if !self.begun {
            updates.push(self.with_cursor(DriverEvent::Hello { afresh: false }));
        }
        self.begun = true;
        self.caught_up |= !more;
        self.read_upto = Some(upto);
        self.pending_events.extend(events);
        self.drain(&mut updates);
        updates.extend(state.map(|driver| self.with_cursor(DriverEvent::DriverState(driver))));
        updates
    }

    /// Begins with the current state of the driver.
    fn begin(&mut self, mark: Mark, driver: Driver) -> Vec<DriverUpdate> {
        let jobs = driver.jobs.iter().map(|job| Job {
            offer: job.offer.id,
            booking: job.offer.booking,
            steps_sent: (!job.is_offered()).then_some(0),
        });
        self.cursor = Some(DriverCursor { mark, jobs: jobs.collect(), offer_sent_early: None });
        let ride = BookingProgress { latest_step_only: true, ..BookingProgress::default() };
        self.rides = driver.accepted().map(|job| (job.offer.id, ride)).collect();
        self.begun = true;
        // A late push must not send an offer that has ended already.
        driver.outcomes.iter().for_each(|(offer, _)| self.mark_sent(*offer));
        driver.jobs.iter().for_each(|job| self.mark_sent(job.offer.id));
        self.off_duty = driver.status() == DriverStatus::Offline;
        let cursor = self.cursor.clone().filter(|cursor| cursor.jobs.is_empty() && !self.off_duty);
        let hello = DriverUpdate { event: DriverEvent::Hello { afresh: true }, cursor };
        let offer = driver
            .offered()
            .map(|offer| self.with_cursor(DriverEvent::Offer(Box::new(offer.clone()))));
        [hello].into_iter().chain(offer).collect()
    }

    /// Handles the state of the booking of a job.
    fn handle_booking(
        &mut self,
        booking_id: BookingId,
        after: Option<Mark>,
        response: Followed,
    ) -> Vec<DriverUpdate> {
        let mut updates = Vec::new();
        let Some(job) = self.jobs().iter().copied().find(|job| job.booking == booking_id) else {
            return updates;
        };
        let ride = self.rides.entry(job.offer).or_default();
        if after != ride.after {
            return updates;
        }
        ride.after = Some(response.upto);
        let Some(CurrentRecords::Booking(now)) = response.now else { return updates };
        let (booking, trip) = *now;
        ride.trip = booking.trip;
        ride.end_reason = offer_ending(&booking, job.offer);
        let former = reassign::former(&booking).find(|(offer, _)| *offer == job.offer);
        ride.former_trip = former.map(|(_, trip)| trip);
        // A cursor that names another driver's booking reveals nothing about it.
        let trip = trip.filter(|trip| trip.driver == self.driver && trip.offer == job.offer);
        if let Some(trip) = trip {
            let is_plain = trip.is_plain()
                && self.jobs().iter().filter(|job| job.steps_sent.is_some()).count() < 2;
            let state = self.sends_state.then(|| DriverEvent::TripState(Box::new(trip.clone())));
            self.send_trip_steps(trip, &mut updates);
            self.is_rerouted |= !is_plain && (after.is_none() || !updates.is_empty());
            updates.extend(state.map(|event| self.with_cursor(event)));
        }
        self.drain(&mut updates);
        updates
    }

    fn send_trip_steps(&mut self, trip: Trip, updates: &mut Vec<DriverUpdate>) {
        let ride = self.rides.entry(trip.offer).or_default();
        ride.is_complete = trip.state.is_over();
        let last = trip.transitions.last().map_or(0, |step| step.sequence);
        let skipped =
            if std::mem::take(&mut ride.latest_step_only) { last.saturating_sub(1) } else { 0 };
        let Some(job) = self.job_mut(trip.offer) else { return };
        // A trip exists, so the driver has accepted the offer, even if the log was not read that
        // far yet.
        let from = *job.steps_sent.insert(job.steps_sent.unwrap_or(0).max(skipped));
        for step in trip.transitions.into_iter().filter(|step| step.sequence > from) {
            if let Some(job) = self.job_mut(trip.offer) {
                job.steps_sent = Some(step.sequence);
            }
            updates.push(self.with_cursor(DriverEvent::Trip {
                trip: trip.id,
                booking: trip.booking,
                step,
            }));
        }
    }

    /// Sends the waiting events, up to an end whose booking must be read first. After the last
    /// event, sends the offer that is still pending.
    fn drain(&mut self, updates: &mut Vec<DriverUpdate>) {
        while let Some(happened) = self.pending_events.front() {
            let mark = happened.mark;
            let what = happened.what.clone();
            let step = self.handle_event(what);
            if matches!(step, Step::Wait) {
                return;
            }
            self.pending_events.pop_front();
            self.move_to(Some(mark));
            if let Step::Send(news) = step {
                updates.push(self.with_cursor(news));
            }
        }
        self.move_to(self.read_upto);
        // If an offer was sent ahead of the log, the offers before it in the log have ended,
        // however far the log was read.
        let ahead = self.cursor.as_ref().is_some_and(|place| place.offer_sent_early.is_some());
        if self.caught_up
            && let Some(offer) = self.unsent_offer.take()
            && !ahead
            && !self.sent_offers.contains(&offer.id)
        {
            self.mark_sent(offer.id);
            updates.push(self.with_cursor(DriverEvent::Offer(offer)));
        }
        if self.caught_up && std::mem::take(&mut self.off_duty) {
            updates.push(self.with_cursor(DriverEvent::OffDuty));
        }
    }

    fn move_to(&mut self, mark: Option<Mark>) {
        if let (Some(place), Some(mark)) = (&mut self.cursor, mark) {
            place.mark = mark;
        }
    }

    fn handle_event(&mut self, what: EventKind) -> Step {
        let Some(place) = &mut self.cursor else { return Step::Skip };
        match what {
            EventKind::OfferPut { offer } => {
                if place.offer_sent_early == Some(offer.id) {
                    place.offer_sent_early = None;
                }
                if place.jobs.iter().all(|job| job.offer != offer.id) {
                    place.jobs.push(Job {
                        offer: offer.id,
                        booking: offer.booking,
                        steps_sent: None,
                    });
                }
                self.unsent_offer = Some(offer);
                Step::Skip
            }
            EventKind::OfferAccepted { offer } => {
                self.unsent_offer = None;
                if let Some(job) = self.job_mut(offer) {
                    job.steps_sent.get_or_insert(0);
                }
                self.mark_sent(offer);
                Step::Skip
            }
            EventKind::Availability(status) => {
                self.off_duty = status == DriverStatus::Offline;
                Step::Skip
            }
            EventKind::OfferEnded { offer, how } => {
                self.ended_offer = self.ended_offer.filter(|ended| *ended != offer);
                let Some(job) = place.jobs.iter().copied().find(|job| job.offer == offer) else {
                    return Step::Skip; // It ended before the state with which the stream began.
                };
                let ride = self.rides.get(&offer).copied().unwrap_or_default();
                let why = match how {
                    OfferEnd::Expired => Some(OfferEnding::Expired),
                    OfferEnd::Declined => Some(OfferEnding::Declined),
                    OfferEnd::Done if ride.is_complete => None,
                    OfferEnd::Taken if ride.end_reason.is_some() => ride.end_reason,
                    OfferEnd::Done | OfferEnd::Taken => return Step::Wait,
                };
                place.jobs.retain(|job| job.offer != offer);
                self.rides.remove(&offer);
                self.unsent_offer.take_if(|unshown| unshown.id == offer);
                self.mark_sent(offer);
                let ended = |why| DriverEvent::OfferEnded { offer, booking: job.booking, why };
                why.map_or(Step::Skip, |why| Step::Send(ended(why)))
            }
            EventKind::Registered
            | EventKind::Erased
            | EventKind::BookingConfirmed { .. }
            | EventKind::PaymentMethodChanged { .. }
            | EventKind::PassengerChanged { .. }
            | EventKind::JobChanged { .. }
            | EventKind::DriverOverdue
            | EventKind::ObjectionRejected
            | EventKind::SupplyCounted
            | EventKind::DutyChanged { .. }
            | EventKind::DriverAdjusted { .. }
            | EventKind::Rated { .. }
            | EventKind::TrailExtended { .. }
            | EventKind::BookingCreated
            | EventKind::OfferMade { .. }
            | EventKind::BookingAssigned { .. }
            | EventKind::BookingCancelled { .. }
            | EventKind::BookingExpired
            | EventKind::BookingCompleted
            | EventKind::BookingReplaced { .. }
            | EventKind::BookingReassigned { .. }
            | EventKind::BookingOpened
            | EventKind::BookingOverdue
            | EventKind::PaymentChanged { .. }
            | EventKind::PaymentCorrected { .. }
            | EventKind::PaymentRefunded { .. }
            | EventKind::OfferClosed { .. }
            | EventKind::SearchWidened { .. }
            | EventKind::SafetyCheck { .. }
            | EventKind::TripMoved { .. } => Step::Skip,
        }
    }
}

/// Returns true if an offer was made after another, by the clocks of the nodes that made them.
fn is_later(offer: OfferId, than: OfferId) -> bool {
    offer.created_at() > than.created_at()
}

impl StreamState for DriverStream {
    type Update = DriverUpdate;

    fn client(&self) -> Party {
        Party::Driver(self.driver)
    }

    fn queries(&self) -> Vec<Following> {
        let of = FollowTarget::Driver(self.driver);
        let after = self.read_upto;
        let confirm = !self.begun;
        // Waiting events are sent before the log is read further, so that at most one response
        // waits.
        let log = self.pending_events.is_empty().then_some(Following { of, after, confirm });
        log.into_iter().chain(self.booking_queries()).collect()
    }

    /// An offer may have ended beyond a follower's log, and its rider may have the confirmation.
    fn needs_leader(&self, response: &Followed) -> bool {
        let is_unsent = |happened: &FollowedEvent| matches!(&happened.what, EventKind::OfferPut { offer } if !self.sent_offers.contains(&offer.id));
        !self.caught_up || response.events.iter().any(is_unsent)
    }

    fn apply_events(&mut self, query: &Following, response: Followed) -> (Vec<DriverUpdate>, Next) {
        let open_queries = |stream: &Self| -> Vec<_> {
            // That a booking has got its trip is no reason to ask again at once.
            let subject = |of| {
                if let FollowTarget::Booking { booking, .. } = of {
                    FollowTarget::Booking { booking, trip: None }
                } else {
                    of
                }
            };
            stream.booking_queries().map(|query| (subject(query.of), query.confirm)).collect()
        };
        let queries_before = open_queries(self);
        let waited = !self.pending_events.is_empty();
        let behind = !self.caught_up && response.more;
        let mut updates = match query.of {
            FollowTarget::Driver(_) => self.handle_driver_log(query.after, response),
            FollowTarget::Booking { booking, .. } | FollowTarget::Former { booking, .. } => {
                self.handle_booking(booking, query.after, response)
            }
        };
        if std::mem::take(&mut self.is_rerouted) {
            updates.push(self.with_cursor(DriverEvent::Itinerary));
        }
        let queries = open_queries(self);
        let goes_on = behind || (waited && self.pending_events.is_empty());
        let hurry = goes_on || queries.iter().any(|query| !queries_before.contains(query));
        (updates, if hurry { Next::PollNow } else { Next::Wait })
    }
}

#[cfg(test)]
mod tests;
