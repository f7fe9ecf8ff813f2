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
use actors::rides::booking::reassign;
use news::why;
pub(crate) use news::{DriverEvent, Job, Place, Told, Why};
use proto::record::events::event::EventKind;
use proto::record::rides::driver::OfferEnd;
use proto::record::{Commitment, Driver, DriverStatus, Offer, Trip};
use proto::rpc::{Followed, Followee, Following, Happened, Mark, Now, Push};
use proto::{BookingId, DriverId, OfferId, TripId};
use std::collections::VecDeque;

/// How many sent offers a stream remembers, so that a late push does not send one again. The
/// driver's record remembers as many.
const SHOWN_MAX: usize = 32;

/// What is known of the booking of the current offer or trip.
#[derive(Debug, Default)]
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
    ride: Ride,
    /// The pending offer. It is not sent until the log was read to its end, because the log may end
    /// the offer.
    unshown: Option<Box<Offer>>,
    /// The same for an offer of a next ride.
    unshown_next: Option<Box<Offer>>,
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
        let mut stream = Self {
            driver,
            place,
            read: place.map(|place| place.mark),
            begun: false,
            caught_up: false,
            waiting: VecDeque::new(),
            ride: Ride::default(),
            unshown: None,
            unshown_next: None,
            off_duty: false,
            shown: VecDeque::new(),
            ended: None,
        };
        if let Some(Place { job, ahead, .. }) = place {
            let shown = job.map(|job| job.offer).into_iter().chain(ahead);
            shown.for_each(|offer| stream.note_shown(offer));
        }
        stream
    }

    fn job(&self) -> Option<Job> {
        self.place.and_then(|place| place.job)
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
        Told { news, place: self.place }
    }

    /// Handles a push. An offer is sent ahead of the log if the driver has no other offer or trip,
    /// or only one whose end was pushed. Otherwise the driver could miss a ride because the log is
    /// read late. Everything else waits for its place in the log. Only one offer may be ahead: if
    /// two may both be open, it is unknown which is the later.
    pub(super) fn pushed(&mut self, push: Push) -> Vec<Told> {
        let offer = match push {
            Push::Offer(offer) => offer,
            Push::OfferEnded { offer, .. } => {
                self.note_shown(offer);
                self.ended = self.ended.filter(|ended| is_later(*ended, offer)).or(Some(offer));
                if let Some(place) = &mut self.place {
                    place.ahead = place.ahead.filter(|ahead| *ahead != offer);
                }
                return Vec::new();
            }
            Push::Trip { .. } => return Vec::new(),
        };
        // A later offer implies that the earlier ones have ended, even if their end was not pushed.
        let over = |offer| self.ended.is_some_and(|ended| !is_later(offer, ended));
        let free = self.job().is_none_or(|job| over(job.offer)) || !self.waiting.is_empty();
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
        let rests = self.begun
            && self.waiting.is_empty()
            && self.unshown.is_none()
            && self.unshown_next.is_none()
            && !self.off_duty;
        rests.then(|| self.told(DriverEvent::Still))
    }

    fn call_booking(&self) -> Option<Following> {
        // The greeting must be the first message.
        let Job { booking, told, .. } = self.job().filter(|_| self.begun)?;
        let confirm = !self.waiting.is_empty();
        let Ride { after, trip, former, over, .. } = self.ride;
        let of = match former {
            Some(trip) => Followee::Former { booking, trip },
            None => Followee::Booking { booking, trip },
        };
        (confirm || (told.is_some() && !over)).then_some(Following { of, after, confirm })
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
        let taken = matches!(driver.current, Some(Commitment::Accepted { .. }));
        let job = |offer: &Offer| Job {
            offer: offer.id,
            booking: offer.booking,
            told: taken.then_some(0),
        };
        let current = driver.current.as_ref().map(Commitment::offer);
        self.place = Some(Place { mark, job: current.map(job), ahead: None });
        self.ride = Ride { afresh: taken, ..Ride::default() };
        self.begun = true;
        // A late push must not send an offer that has ended already.
        driver.outcomes.iter().for_each(|(offer, _)| self.note_shown(*offer));
        self.off_duty = driver.availability().status == DriverStatus::Offline;
        let place = self.place.filter(|place| place.job.is_none() && !self.off_duty);
        let mut told = vec![Told { news: DriverEvent::Hello { afresh: true }, place }];
        if let Some(offer) = current {
            self.note_shown(offer.id);
            if !taken {
                told.push(self.told(DriverEvent::Offer(Box::new(offer.clone()))));
            }
        }
        if let Some(next) = &driver.next {
            let offer = Box::new(next.offer().clone());
            self.note_shown(offer.id);
            let accepted = matches!(next, Commitment::Accepted { .. });
            told.push(self.told(DriverEvent::Next { offer, accepted }));
        }
        told
    }

    /// Handles the state of the booking of the current offer or trip.
    fn hear_booking(
        &mut self,
        requested: BookingId,
        after: Option<Mark>,
        response: Followed,
    ) -> Vec<Told> {
        let mut told = Vec::new();
        let Some(job) = self.job().filter(|job| job.booking == requested) else { return told };
        if after != self.ride.after {
            return told;
        }
        self.ride.after = Some(response.upto);
        let Some(Now::Booking(ride)) = response.now else { return told };
        let (booking, trip) = *ride;
        self.ride.trip = booking.trip;
        self.ride.why = why(&booking, job.offer);
        let former = reassign::former(&booking).find(|(offer, _)| *offer == job.offer);
        self.ride.former = former.map(|(_, trip)| trip);
        // A cursor that names another driver's booking reveals nothing about it.
        let trip = trip.filter(|trip| trip.driver == self.driver && trip.offer == job.offer);
        if let Some(trip) = trip {
            self.tell_steps(trip, &mut told);
        }
        self.drain(&mut told);
        told
    }

    fn tell_steps(&mut self, trip: Trip, told: &mut Vec<Told>) {
        let over = trip.state.is_over();
        let last = trip.transitions.last().map_or(0, |step| step.sequence);
        let Some(job) = self.place.as_mut().and_then(|place| place.job.as_mut()) else { return };
        // A trip exists, so the driver has accepted the offer, even if the log was not read that
        // far yet.
        let from = job.told.get_or_insert(0);
        if std::mem::take(&mut self.ride.afresh) {
            *from = last.saturating_sub(1).max(*from);
        }
        let from = *from;
        for step in trip.transitions.into_iter().filter(|step| step.sequence > from) {
            if let Some(job) = self.place.as_mut().and_then(|place| place.job.as_mut()) {
                job.told = Some(step.sequence);
            }
            told.push(self.told(DriverEvent::Trip { trip: trip.id, booking: trip.booking, step }));
        }
        self.ride.over = over;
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
        let ahead = self.place.is_some_and(|place| place.ahead.is_some());
        if self.caught_up
            && let Some(offer) = self.unshown.take()
            && !ahead
            && !self.shown.contains(&offer.id)
        {
            self.note_shown(offer.id);
            told.push(self.told(DriverEvent::Offer(offer)));
        }
        if self.caught_up
            && let Some(offer) = self.unshown_next.take()
            && !self.shown.contains(&offer.id)
        {
            self.note_shown(offer.id);
            told.push(self.told(DriverEvent::Next { offer, accepted: false }));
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
                if place.job.is_none_or(|job| job.offer != offer.id) {
                    let (offer, booking) = (offer.id, offer.booking);
                    place.job = Some(Job { offer, booking, told: None });
                    self.ride = Ride::default();
                }
                (self.unshown, self.unshown_next) = (Some(offer), None);
                Step::Nothing
            }
            EventKind::NextPut { offer } => {
                self.unshown_next = Some(offer);
                Step::Nothing
            }
            EventKind::NextEnded { offer, booking, how } => {
                self.unshown_next = None;
                self.note_shown(offer);
                let why = match how {
                    OfferEnd::Expired => Why::Expired,
                    OfferEnd::Declined => Why::Declined,
                    OfferEnd::Taken | OfferEnd::Done => Why::Withdrawn,
                };
                Step::Send(DriverEvent::OfferEnded { offer, booking, why })
            }
            EventKind::Availability(DriverStatus::Accepted) => {
                self.unshown = None;
                if let Some(job) = &mut place.job {
                    job.told.get_or_insert(0);
                    let offer = job.offer;
                    self.note_shown(offer);
                }
                Step::Nothing
            }
            EventKind::Availability(status) => {
                self.off_duty = status == DriverStatus::Offline;
                Step::Nothing
            }
            EventKind::OfferEnded { offer, how } => {
                self.ended = self.ended.filter(|ended| *ended != offer);
                let Some(job) = place.job.filter(|job| job.offer == offer) else {
                    return Step::Nothing; // It ended before the state with which the stream began.
                };
                let why = match how {
                    OfferEnd::Expired => Some(Why::Expired),
                    OfferEnd::Declined => Some(Why::Declined),
                    OfferEnd::Done if self.ride.over => None,
                    OfferEnd::Taken if self.ride.why.is_some() => self.ride.why,
                    OfferEnd::Done | OfferEnd::Taken => return Step::Wait,
                };
                place.job = None;
                self.note_shown(offer);
                (self.ride, self.unshown) = (Ride::default(), None);
                let ended = |why| DriverEvent::OfferEnded { offer, booking: job.booking, why };
                why.map_or(Step::Nothing, |why| Step::Send(ended(why)))
            }
            EventKind::Registered
            | EventKind::BookingCreated
            | EventKind::OfferMade { .. }
            | EventKind::BookingAssigned { .. }
            | EventKind::BookingCancelled { .. }
            | EventKind::BookingExpired
            | EventKind::BookingCompleted
            | EventKind::BookingReplaced { .. }
            | EventKind::BookingReassigned { .. }
            | EventKind::BookingPromised { .. }
            | EventKind::PromiseEnded { .. }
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
        log.into_iter().chain(self.call_booking()).collect()
    }

    fn rests(&self) -> bool {
        let busy = self.job().is_some() && !self.ride.over;
        let unshown = self.unshown.is_some() || self.unshown_next.is_some();
        self.begun && self.caught_up && self.waiting.is_empty() && !busy && !unshown
    }

    /// An offer may have ended beyond a follower's log, and its rider may have the confirmation.
    fn needs_leader(&self, response: &Followed) -> bool {
        let is_unsent = |happened: &Happened| {
            matches!(&happened.what, EventKind::OfferPut { offer } | EventKind::NextPut { offer }
                if !self.shown.contains(&offer.id))
        };
        !self.caught_up || response.events.iter().any(is_unsent)
    }

    fn apply_events(&mut self, question: &Following, response: Followed) -> (Vec<Told>, Next) {
        let requested = |stream: &Self| {
            stream.call_booking().map(|requests| {
                (stream.job().map(|job| job.booking), stream.ride.former, requests.confirm)
            })
        };
        let requested_before = requested(self);
        let waited = !self.waiting.is_empty();
        let behind = !self.caught_up && response.more;
        let told = match question.of {
            Followee::Driver(_) => self.hear_log(question.after, response),
            Followee::Booking { booking, .. } | Followee::Former { booking, .. } => {
                self.hear_booking(booking, question.after, response)
            }
        };
        let requests = requested(self);
        let goes_on = behind || (waited && self.waiting.is_empty());
        let hurry = goes_on || (requests.is_some() && requests != requested_before);
        (told, if hurry { Next::Hurry } else { Next::Wait })
    }
}

#[cfg(test)]
mod tests;
