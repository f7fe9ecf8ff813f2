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

mod news;

use crate::rides::streams::table::{Next, StreamState};
use domain::rides::booking::reassign;
use news::why;
pub(crate) use news::{DriverEvent, Job, Place, Told, Why};
use proto::record::events::event::EventKind;
use proto::record::rides::driver::OfferEnd;
use proto::record::rides::itinerary::Placement;
use proto::record::{Driver, DriverStatus, Offer, Trip};
use proto::rpc::{Followed, Followee, Following, Happened, Mark, Now, Push};
use proto::{BookingId, DriverId, OfferId, TripId};
use std::collections::{BTreeMap, VecDeque};

/// How many sent offers a stream remembers, so that a late push does not send one again. The
/// driver's record remembers as many.
const SHOWN_MAX: usize = 32;

/// What is known of the booking of a job.
#[derive(Debug, Clone, Copy, Default)]
struct Ride {
    after: Option<Mark>,
    trip: Option<TripId>,
    /// The driver's trip, if the booking has changed to a better driver.
    former: Option<TripId>,
    /// True if all steps of the trip were sent.
    over: bool,
    /// True if only the newest step of the trip is to be sent.
    afresh: bool,
    /// Why the offer ended, if the booking ended it.
    why: Option<Why>,
}

/// What an event of the driver's log means for the stream.
enum Step {
    Send(DriverEvent),
    Nothing,
    /// The booking must be read first.
    Wait,
}

/// The state of a driver's stream.
#[derive(Debug)]
pub(super) struct DriverStream {
    driver: DriverId,
    /// `None` until the first response, if the client sent no cursor.
    place: Option<Place>,
    /// How far the log was read. It is further than `place` while events wait.
    read: Option<Mark>,
    begun: bool,
    caught_up: bool,
    /// Events that were not sent yet. The first is an end that waits for its booking to be read.
    waiting: VecDeque<Happened>,
    rides: BTreeMap<OfferId, Ride>,
    /// The pending offer. It is not sent until the log was read to its end, because the log may end
    /// the offer.
    unshown: Option<Box<Offer>>,
    /// True if the itinerary is to be sent. A private ride without stops has none worth a message.
    is_rerouted: bool,
    /// True if the driver is off duty and this was not sent yet. It is not sent until the log was
    /// read to its end, because they may be on duty again.
    off_duty: bool,
    /// Offers that must not be sent, or not again.
    shown: VecDeque<OfferId>,
    /// The latest offer whose end was pushed, until the log reaches that end.
    ended: Option<OfferId>,
}

impl DriverStream {
    pub(super) fn new(driver: DriverId, place: Option<Place>) -> Self {
        let shown = place
            .iter()
            .flat_map(|place| place.jobs.iter().map(|job| job.offer).chain(place.ahead));
        Self {
            driver,
            read: place.as_ref().map(|place| place.mark),
            shown: shown.collect(),
            place,
            begun: false,
            caught_up: false,
            waiting: VecDeque::new(),
            rides: BTreeMap::new(),
            unshown: None,
            is_rerouted: false,
            off_duty: false,
            ended: None,
        }
    }

    fn jobs(&self) -> &[Job] {
        self.place.as_ref().map_or(&[], |place| &place.jobs)
    }

    fn is_idle(&self) -> bool {
        let has_no_offer = |place: &Place| place.jobs.is_empty() && place.ahead.is_none();
        self.caught_up && self.place.as_ref().is_some_and(has_no_offer)
    }

    fn job_mut(&mut self, offer: OfferId) -> Option<&mut Job> {
        self.place.as_mut()?.jobs.iter_mut().find(|job| job.offer == offer)
    }

    fn ride(&self, offer: OfferId) -> Ride {
        self.rides.get(&offer).copied().unwrap_or_default()
    }

    fn note_shown(&mut self, offer: OfferId) {
        if self.shown.contains(&offer) {
            return;
        }
        if self.shown.len() == SHOWN_MAX {
            self.shown.pop_front();
        }
        self.shown.push_back(offer);
    }

    fn told(&self, news: DriverEvent) -> Told {
        Told { news, place: self.place.clone() }
    }

    /// Handles a push. An offer is sent ahead of the log if the driver has no other offer or trip,
    /// or only one whose end was pushed. Otherwise the driver could miss a ride because the log is
    /// read late. Everything else waits for its place in the log. Only one offer may be ahead: if
    /// two may both be open, it is unknown which is the later.
    pub(super) fn pushed(&mut self, push: Push) -> Vec<Told> {
        let offer = match push {
            Push::Offer(offer) if offer.placement == Placement::Only => offer,
            Push::OfferEnded { offer, .. } => {
                self.note_shown(offer);
                self.ended = self.ended.filter(|ended| is_later(*ended, offer)).or(Some(offer));
                if let Some(place) = &mut self.place {
                    place.ahead = place.ahead.filter(|ahead| *ahead != offer);
                }
                return Vec::new();
            }
            // An offer ends advice, and may have overtaken it.
            Push::Advice(advice) if self.is_idle() => {
                return vec![self.told(DriverEvent::Advice(advice))];
            }
            Push::Offer(_) | Push::Trip { .. } | Push::Advice(_) => return Vec::new(),
        };
        // The driver had no other job when they got this offer. So earlier ones have ended, even if their end was not pushed.
        let over = |offer| self.ended.is_some_and(|ended| !is_later(offer, ended));
        let free = self.jobs().iter().all(|job| over(job.offer)) || !self.waiting.is_empty();
        let free = free && self.ended.is_none_or(|ended| is_later(offer.id, ended));
        let Some(place) = &mut self.place else { return Vec::new() };
        if !self.caught_up || !free || place.ahead.is_some() || self.shown.contains(&offer.id) {
            return Vec::new();
        }
        place.ahead = Some(offer.id);
        self.note_shown(offer.id);
        vec![self.told(DriverEvent::Offer(Box::new(offer)))]
    }

    /// Returns the current position in the log without an event. A stream can't continue from a
    /// position that is too old.
    pub(super) fn still(&self) -> Option<Told> {
        let rests =
            self.begun && self.waiting.is_empty() && self.unshown.is_none() && !self.off_duty;
        rests.then(|| self.told(DriverEvent::Still))
    }

    /// Returns the queries for the bookings whose trips go on, and for the one whose end waits.
    fn call_bookings(&self) -> impl Iterator<Item = Following> {
        let first = self.waiting.front().map(|happened| &happened.what);
        // The greeting must be the first message.
        self.jobs().iter().filter(|_| self.begun).filter_map(move |&Job { offer, booking, told }| {
let confirm = matches!(first, Some(EventKind::OfferEnded { offer: ended, .. }) if *ended == offer);
let Ride { after, trip, former, over, .. } = self.ride(offer);
let of = match former {
Some(trip) => Followee::Former { booking, trip },
None => Followee::Booking { booking, trip },
};
(confirm || (told.is_some() && !over)).then_some(Following { of, after, confirm })
})
    }

    /// Handles new events of the driver's own log.
    fn hear_log(&mut self, after: Option<Mark>, response: Followed) -> Vec<Told> {
        let Followed { upto, afresh, more, events, now } = response;
        if after != self.read || !self.waiting.is_empty() {
            return Vec::new(); // The same query was sent twice, and this is the second response.
        }
        let mut told = Vec::new();
        match now {
            Some(Now::Driver(driver)) if afresh => told = self.begin(upto, *driver),
            Some(_) | None if afresh => return told,
            Some(_) | None => {}
        }
        if !self.begun {
            told.push(self.told(DriverEvent::Hello { afresh: false }));
        }
        self.begun = true;
        self.caught_up |= !more;
        self.read = Some(upto);
        self.waiting.extend(events);
        self.drain(&mut told);
        told
    }

    /// Begins with the current state of the driver.
    fn begin(&mut self, mark: Mark, driver: Driver) -> Vec<Told> {
        let jobs = driver.jobs.iter().map(|job| Job {
            offer: job.offer.id,
            booking: job.offer.booking,
            told: (!job.is_offered()).then_some(0),
        });
        self.place = Some(Place { mark, jobs: jobs.collect(), ahead: None });
        let ride = Ride { afresh: true, ..Ride::default() };
        self.rides = driver.accepted().map(|job| (job.offer.id, ride)).collect();
        self.begun = true;
        // A late push must not send an offer that has ended already.
        driver.outcomes.iter().for_each(|(offer, _)| self.note_shown(*offer));
        driver.jobs.iter().for_each(|job| self.note_shown(job.offer.id));
        self.off_duty = driver.status() == DriverStatus::Offline;
        let place = self.place.clone().filter(|place| place.jobs.is_empty() && !self.off_duty);
        let hello = Told { news: DriverEvent::Hello { afresh: true }, place };
        let offer =
            driver.offered().map(|offer| self.told(DriverEvent::Offer(Box::new(offer.clone()))));
        [hello].into_iter().chain(offer).collect()
    }

    /// Handles the state of the booking of a job.
    fn hear_booking(
        &mut self,
        requested: BookingId,
        after: Option<Mark>,
        response: Followed,
    ) -> Vec<Told> {
        let mut told = Vec::new();
        let Some(job) = self.jobs().iter().copied().find(|job| job.booking == requested) else {
            return told;
        };
        let ride = self.rides.entry(job.offer).or_default();
        if after != ride.after {
            return told;
        }
        ride.after = Some(response.upto);
        let Some(Now::Booking(now)) = response.now else { return told };
        let (booking, trip) = *now;
        ride.trip = booking.trip;
        ride.why = why(&booking, job.offer);
        let former = reassign::former(&booking).find(|(offer, _)| *offer == job.offer);
        ride.former = former.map(|(_, trip)| trip);
        // A cursor that names another driver's booking reveals nothing about it.
        let trip = trip.filter(|trip| trip.driver == self.driver && trip.offer == job.offer);
        if let Some(trip) = trip {
            let is_plain =
                trip.is_plain() && self.jobs().iter().filter(|job| job.told.is_some()).count() < 2;
            self.tell_steps(trip, &mut told);
            self.is_rerouted |= !is_plain && (after.is_none() || !told.is_empty());
        }
        self.drain(&mut told);
        told
    }

    fn tell_steps(&mut self, trip: Trip, told: &mut Vec<Told>) {
        let ride = self.rides.entry(trip.offer).or_default();
        ride.over = trip.state.is_over();
        let last = trip.transitions.last().map_or(0, |step| step.sequence);
        let skipped = if std::mem::take(&mut ride.afresh) { last.saturating_sub(1) } else { 0 };
        let Some(job) = self.job_mut(trip.offer) else { return };
        // A trip exists, so the driver has accepted the offer, even if the log was not read that
        // far yet.
        let from = *job.told.insert(job.told.unwrap_or(0).max(skipped));
        for step in trip.transitions.into_iter().filter(|step| step.sequence > from) {
            if let Some(job) = self.job_mut(trip.offer) {
                job.told = Some(step.sequence);
            }
            told.push(self.told(DriverEvent::Trip { trip: trip.id, booking: trip.booking, step }));
        }
    }

    /// Sends the waiting events, up to an end whose booking must be read first. After the last
    /// event, sends the offer that is still pending.
    fn drain(&mut self, told: &mut Vec<Told>) {
        while let Some(happened) = self.waiting.front() {
            let mark = happened.mark;
            let what = happened.what.clone();
            let step = self.take(what);
            if matches!(step, Step::Wait) {
                return;
            }
            self.waiting.pop_front();
            self.move_to(Some(mark));
            if let Step::Send(news) = step {
                told.push(self.told(news));
            }
        }
        self.move_to(self.read);
        // If an offer was sent ahead of the log, the offers before it in the log have ended,
        // however far the log was read.
        let ahead = self.place.as_ref().is_some_and(|place| place.ahead.is_some());
        if self.caught_up
            && let Some(offer) = self.unshown.take()
            && !ahead
            && !self.shown.contains(&offer.id)
        {
            self.note_shown(offer.id);
            told.push(self.told(DriverEvent::Offer(offer)));
        }
        if self.caught_up && std::mem::take(&mut self.off_duty) {
            told.push(self.told(DriverEvent::OffDuty));
        }
    }

    fn move_to(&mut self, mark: Option<Mark>) {
        if let (Some(place), Some(mark)) = (&mut self.place, mark) {
            place.mark = mark;
        }
    }

    fn take(&mut self, what: EventKind) -> Step {
        let Some(place) = &mut self.place else { return Step::Nothing };
        match what {
            EventKind::OfferPut { offer } => {
                if place.ahead == Some(offer.id) {
                    place.ahead = None;
                }
                if place.jobs.iter().all(|job| job.offer != offer.id) {
                    place.jobs.push(Job { offer: offer.id, booking: offer.booking, told: None });
                }
                self.unshown = Some(offer);
                Step::Nothing
            }
            EventKind::OfferAccepted { offer } => {
                self.unshown = None;
                if let Some(job) = self.job_mut(offer) {
                    job.told.get_or_insert(0);
                }
                self.note_shown(offer);
                Step::Nothing
            }
            EventKind::Availability(status) => {
                self.off_duty = status == DriverStatus::Offline;
                Step::Nothing
            }
            EventKind::OfferEnded { offer, how } => {
                self.ended = self.ended.filter(|ended| *ended != offer);
                let Some(job) = place.jobs.iter().copied().find(|job| job.offer == offer) else {
                    return Step::Nothing; // It ended before the state with which the stream began.
                };
                let ride = self.rides.get(&offer).copied().unwrap_or_default();
                let why = match how {
                    OfferEnd::Expired => Some(Why::Expired),
                    OfferEnd::Declined => Some(Why::Declined),
                    OfferEnd::Done if ride.over => None,
                    OfferEnd::Taken if ride.why.is_some() => ride.why,
                    OfferEnd::Done | OfferEnd::Taken => return Step::Wait,
                };
                place.jobs.retain(|job| job.offer != offer);
                self.rides.remove(&offer);
                self.unshown.take_if(|unshown| unshown.id == offer);
                self.note_shown(offer);
                let ended = |why| DriverEvent::OfferEnded { offer, booking: job.booking, why };
                why.map_or(Step::Nothing, |why| Step::Send(ended(why)))
            }
            EventKind::Registered
            | EventKind::Erased
            | EventKind::SupplyCounted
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
            | EventKind::TripMoved { .. } => Step::Nothing,
        }
    }
}

/// Returns true if an offer was made after another, by the clocks of the nodes that made them.
fn is_later(offer: OfferId, than: OfferId) -> bool {
    offer.created_at() > than.created_at()
}

impl StreamState for DriverStream {
    type Down = Told;

    fn whose(&self) -> u64 {
        self.driver.to_raw()
    }

    fn questions(&self) -> Vec<Following> {
        let of = Followee::Driver(self.driver);
        let after = self.read;
        let confirm = !self.begun;
        // Waiting events are sent before the log is read further, so that at most one response
        // waits.
        let log = self.waiting.is_empty().then_some(Following { of, after, confirm });
        log.into_iter().chain(self.call_bookings()).collect()
    }

    fn rests(&self) -> bool {
        let busy = self.jobs().iter().any(|job| !self.ride(job.offer).over);
        let unshown = self.unshown.is_some();
        self.begun && self.caught_up && self.waiting.is_empty() && !busy && !unshown
    }

    /// An offer may have ended beyond a follower's log, and its rider may have the confirmation.
    fn needs_leader(&self, response: &Followed) -> bool {
        let is_unsent = |happened: &Happened| matches!(&happened.what, EventKind::OfferPut { offer } if !self.shown.contains(&offer.id));
        !self.caught_up || response.events.iter().any(is_unsent)
    }

    fn apply_events(&mut self, question: &Following, response: Followed) -> (Vec<Told>, Next) {
        let requested = |stream: &Self| -> Vec<_> {
            // That a booking has got its trip is no reason to ask again at once.
            let subject = |of| {
                if let Followee::Booking { booking, .. } = of {
                    Followee::Booking { booking, trip: None }
                } else {
                    of
                }
            };
            stream.call_bookings().map(|query| (subject(query.of), query.confirm)).collect()
        };
        let requested_before = requested(self);
        let waited = !self.waiting.is_empty();
        let behind = !self.caught_up && response.more;
        let mut told = match question.of {
            Followee::Driver(_) => self.hear_log(question.after, response),
            Followee::Booking { booking, .. } | Followee::Former { booking, .. } => {
                self.hear_booking(booking, question.after, response)
            }
        };
        if std::mem::take(&mut self.is_rerouted) {
            told.push(self.told(DriverEvent::Itinerary));
        }
        let requests = requested(self);
        let goes_on = behind || (waited && self.waiting.is_empty());
        let hurry = goes_on || requests.iter().any(|query| !requested_before.contains(query));
        (told, if hurry { Next::Hurry } else { Next::Wait })
    }
}

#[cfg(test)]
mod tests;
