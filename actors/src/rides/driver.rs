//! The driver actor: the only writer of a registered driver's record. It collects claims, runs the
//! offer timer, and completes accepts. Once the record says *accepted*, it calls the booking until the
//! booking gives a definite response, however long that takes.

mod accepts;
mod advice;
mod availability;
mod claims;
mod next;
mod offers;
mod penalty;
mod presence;
mod push_queue;
mod readmit;
mod silence;

use crate::registry::{Registry, Reply, response_of};
use crate::{REDRIVE_MAX_MS, Runtime};
use domain::matching::claim::{Claim, Claims};
use penalty::strikes;
use presence::DriverPresence;
use proto::code::{Code, Refusal};
use proto::record::Key;
use proto::record::command::{Command, Idempotency};
use proto::record::rides::driver::DriverStatus;
use proto::record::rides::trip::Ended;
use proto::record::{Driver, Duty, Job, JobState, Offer, Trip};
use proto::rpc::{ClaimResponse, HoldResponse, OfferNews, Push, Session, TellBooking};
use proto::{BookingId, DriverId, MonoMs, OfferId, TripId, WallMs};
use push_queue::PushQueue;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use tracing::debug;

/// An actor without work stops after this many milliseconds.
const IDLE_MS: u64 = 30_000;

/// The actors of the drivers whose partitions this node leads, and soft state about these drivers.
pub(crate) struct Drivers {
    actors: Registry<DriverId, Message>,
    presence: DriverPresence,
    /// Limits the queries to trips how far they have come.
    progress_places: Arc<Semaphore>,
}

impl Drivers {
    pub(crate) fn new() -> Self {
        let progress_places = Arc::new(Semaphore::new(availability::REQUESTED_MAX));
        Self { actors: Registry::default(), presence: DriverPresence::default(), progress_places }
    }

    /// Returns the number of actors.
    pub(crate) fn len(&self) -> u64 {
        self.actors.len()
    }

    pub(crate) fn has_actor(&self, driver: DriverId) -> bool {
        self.actors.has(driver)
    }

    /// Stores the socket of a driver, as its node reports it. The newest one counts.
    pub(crate) fn set_session(&self, driver: DriverId, session: Session, now: MonoMs) {
        self.presence.attach(driver, session, now);
    }

    /// Returns the last known socket of a driver.
    pub(crate) fn session(&self, driver: DriverId) -> Option<Session> {
        self.presence.session(driver)
    }

    /// Returns the ring key of the cell that last saw a driver.
    pub(crate) fn ring_key(&self, driver: DriverId) -> Option<u64> {
        self.presence.ring_key(driver)
    }

    /// Stores where a driver was seen. If two ring keys report the driver, returns the one that is
    /// out of date, and when the driver was seen in the other.
    pub(crate) fn seen(
        &self,
        driver: DriverId,
        ring_key: u64,
        at: WallMs,
        now: MonoMs,
    ) -> Option<(u64, WallMs)> {
        self.presence.seen(driver, ring_key, at, now)
    }

    /// Stops the actors of some drivers, and removes the soft state about them.
    pub(crate) fn stop_those(&self, which: impl Fn(&DriverId) -> bool) {
        self.actors.stop_those(&which);
        self.presence.forget_those(&which);
    }

    /// Stops all actors.
    pub(crate) fn stop(&self) {
        self.actors.stop();
    }
}

pub(crate) enum Message {
    Claim {
        booking: BookingId,
        score_ms: i64,
        contended: bool,
        /// The booking only counts on the driver, and makes no offer.
        soon: bool,
        /// The version of the record whose itinerary the booking would join.
        joins: Option<u64>,
        reply: Reply<ClaimResponse>,
    },
    Hold {
        offer: Box<Offer>,
        reply: Reply<HoldResponse>,
    },
    Accept {
        offer: OfferId,
        idempotency: Option<Idempotency>,
        reply: Reply<Trip>,
    },
    Decline {
        offer: OfferId,
        idempotency: Option<Idempotency>,
        reply: Reply<Driver>,
    },
    Release {
        offer: OfferId,
        ended: Option<Ended>,
        /// The driver has cancelled the trip.
        with_strike: bool,
        reply: Reply<()>,
    },
    /// See [`Runtime::change_driver`].
    Change {
        command: Box<Command>,
        idempotency: Option<Idempotency>,
        reply: Reply<Driver>,
    },
    /// Bind the driver to a trip that their phone has brought back. The copy is used if this region
    /// does not know the driver.
    Readmit {
        copy: Box<Driver>,
        offer: Box<Offer>,
        /// The trip, and the one that it follows.
        trip: (TripId, Option<TripId>),
        reply: Reply<Driver>,
    },
    /// That trip goes on.
    Resumed(Box<Trip>),
    /// Do the pending work in the driver's record. This node has just become the leader of the
    /// partition, or the outcome of a command is unknown.
    Recover,
    /// The booking gave its definite response to an accepted offer.
    Decided {
        offer: OfferId,
        decision: Box<Result<Trip, Refusal>>,
    },
    /// The time limit of an offer has passed.
    OfferDue(OfferId),
    /// A claim window may have ended.
    ClaimsDue,
    /// Stop if there is no work.
    Idle,
}

struct DriverActor {
    runtime: Runtime,
    id: DriverId,
}

struct State {
    /// The record as last committed. `None` until it was read, or if there is no record.
    driver: Option<Driver>,
    claims: Claims,
    claimants: BTreeMap<u64, Reply<ClaimResponse>>,
    next_ticket: u64,
    /// The accept that the booking is being called about, and the callers that wait for it.
    deciding: Option<(OfferId, Vec<Reply<Trip>>)>,
    phone: PushQueue,
    /// When an offer or a ride ended last, as far as this actor has seen it.
    freed_at: WallMs,
    /// The offer whose timer is running.
    timed: Option<OfferId>,
    busy_since_idle: bool,
}

fn reply<T>(to: Reply<T>, response: Result<T, Refusal>) {
    let _caller_gone = to.send(response);
}

impl Actor for DriverActor {
    type Msg = Message;
    type State = State;
    type Arguments = ();

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        (): (),
    ) -> Result<State, ActorProcessingErr> {
        myself.send_after(Duration::from_millis(IDLE_MS), || Message::Idle);
        Ok(State {
            driver: None,
            claims: Claims::default(),
            claimants: BTreeMap::new(),
            next_ticket: 0,
            deciding: None,
            phone: PushQueue::default(),
            freed_at: WallMs(0),
            timed: None,
            busy_since_idle: false,
        })
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        if matches!(message, Message::Idle) {
            self.leave_if_idle(&myself, state);
            return Ok(());
        }
        state.busy_since_idle = true;
        if state.driver.is_none() && matches!(message, Message::Claim { .. }) {
            // A claim promises nothing, so it need not wait for a quorum. The hold is decided in `apply`.
            state.driver = self.runtime.applied_as_leader(Key::Driver(self.id));
        }
        if state.driver.is_none() {
            match self.runtime.driver(self.id).await {
                Ok(driver) => state.driver = Some(driver),
                Err(refusal)
                    if refusal.code == Code::DriverNotFound
                        && matches!(message, Message::Readmit { .. }) => {}
                Err(refusal) => {
                    if matches!(message, Message::Recover) && refusal.code.retryable() {
                        recover_later(&myself);
                    }
                    refuse(message, refusal);
                    return Ok(());
                }
            }
        }
        if let Message::Readmit { copy, offer, trip, reply: to } = message {
            // The strikes of a driver who comes back are old.
            let response = self.readmit(state, copy, offer, trip).await;
            reply(to, response);
            return Ok(());
        }
        let strikes_before = strikes(state);
        match message {
            Message::Claim { booking, score_ms, soon: true, reply, .. } => {
                self.count_on(state, booking, score_ms, reply);
            }
            Message::Claim { booking, score_ms, contended, soon: false, joins, reply } => {
                let claim = Claim { ticket: 0, booking, score_ms, contended };
                self.claim(&myself, state, claim, joins, reply);
            }
            Message::ClaimsDue => self.close_claims(&myself, state),
            Message::Hold { offer, reply: to } => {
                state.claims.count_on_no_more(offer.booking);
                let response = self.hold(&myself, state, *offer).await;
                reply(to, response);
            }
            Message::OfferDue(offer) => self.offer_due(&myself, state, offer).await,
            Message::Accept { offer, idempotency, reply } => {
                self.accept(&myself, state, offer, idempotency, reply).await;
            }
            Message::Decided { offer, decision } => {
                self.decided(&myself, state, offer, *decision).await;
            }
            Message::Decline { offer, idempotency, reply: to } => {
                let response = self.decline(state, offer, idempotency).await;
                reply(to, response);
            }
            Message::Release { offer, ended, with_strike, reply: to } => {
                let nothing_came = ended.is_none();
                let response = self.release(state, offer, ended, with_strike).await;
                if nothing_came {
                    // The caller needs to know that the phone gets no more pushes about this offer.
                    let flushed = state.phone.flushed();
                    tokio::spawn(async move {
                        flushed.await;
                        reply(to, response);
                    });
                } else {
                    reply(to, response);
                }
            }
            Message::Change { command, idempotency, reply: to } => {
                let response = self.change(state, *command, idempotency).await;
                reply(to, response);
                self.leave_next_if_unfit(state);
            }
            Message::Resumed(trip) => self.resumed(state, &trip),
            Message::Recover => {
                self.refresh(state).await;
                self.recover(&myself, state);
            }
            Message::Readmit { .. } | Message::Idle => {}
        }
        self.penalise(state, strikes_before).await;
        Ok(())
    }
}

/// Refuses a message, because the driver's record could not be read.
fn refuse(message: Message, refusal: Refusal) {
    match message {
        Message::Claim { reply: to, .. } => reply(to, Err(refusal)),
        Message::Hold { reply: to, .. } => reply(to, Err(refusal)),
        Message::Accept { reply: to, .. } => reply(to, Err(refusal)),
        Message::Decline { reply: to, .. }
        | Message::Readmit { reply: to, .. }
        | Message::Change { reply: to, .. } => {
            reply(to, Err(refusal));
        }
        Message::Release { reply: to, .. } => reply(to, Err(refusal)),
        Message::Recover
        | Message::Resumed(_)
        | Message::Decided { .. }
        | Message::OfferDue(_)
        | Message::ClaimsDue
        | Message::Idle => debug!(%refusal, "dropped a message to a driver"),
    }
}

impl DriverActor {
    fn leave_if_idle(&self, myself: &ActorRef<Message>, state: &mut State) {
        let committed = state.driver.as_ref().is_some_and(|driver| !driver.jobs.is_empty());
        let now = self.runtime.deps().clock.mono();
        if state.busy_since_idle
            || committed
            || !state.claims.is_idle(now)
            || state.deciding.is_some()
        {
            state.busy_since_idle = false;
            myself.send_after(Duration::from_millis(IDLE_MS), || Message::Idle);
        } else {
            self.runtime.0.drivers.actors.retire(self.id, myself);
        }
    }

    /// Changes the driver's record. An offer that ends because of it counts as declined.
    async fn change(
        &self,
        state: &mut State,
        command: Command,
        idempotency: Option<Idempotency>,
    ) -> Result<Driver, Refusal> {
        let had = state.driver.iter().flat_map(|driver| &driver.jobs);
        let had: Vec<_> = had.map(|it| (it.offer.booking, it.offer.id)).collect();
        self.propose(state, idempotency, command).await?;
        let driver = state.driver.clone().ok_or(Code::DriverNotFound)?;
        for (booking, offer) in had {
            if driver.job(offer).is_none() {
                self.tell_booking(booking, offer, OfferNews::Declined);
            }
        }
        Ok(driver)
    }

    /// Starts the work that the driver's record requires and that is not in progress. This
    /// continues where the last leader of the partition stopped, or after a command with an unknown
    /// outcome.
    fn recover(&self, myself: &ActorRef<Message>, state: &mut State) {
        let Some(driver) = state.driver.clone() else { return };
        for job in &driver.jobs {
            match job.state {
                JobState::Offered if state.timed != Some(job.offer.id) => {
                    // The timer starts again, so a hold lasts at most its time limit once per leader.
                    self.watch(myself, state, &job.offer);
                    state.phone.push(&self.runtime, self.id, Push::Offer(job.offer.clone()));
                }
                JobState::Accepted { trip: None, .. } => {
                    self.have_decided(myself, state, &driver, job)
                }
                JobState::Offered | JobState::Accepted { .. } => {}
            }
        }
        self.leave_next_if_unfit(state);
    }

    /// Starts the timer of an offer.
    fn watch(&self, myself: &ActorRef<Message>, state: &mut State, offer: &Offer) {
        let id = offer.id;
        let ttl_ms = u64::from(offer.ttl_ms);
        // If the booking has sent the offer again, the first timer still ends it.
        if state.timed.replace(id) != Some(id) {
            let ends_at = self.runtime.deps().clock.mono().plus_ms(ttl_ms);
            self.runtime.0.drivers.presence.set_timer(self.id, id, ends_at);
        }
        myself.send_after(Duration::from_millis(ttl_ms), move || Message::OfferDue(id));
    }

    /// Calls the booking of an accepted offer, unless that is in progress.
    fn have_decided(
        &self,
        myself: &ActorRef<Message>,
        state: &mut State,
        driver: &Driver,
        job: &Job,
    ) {
        if state.deciding.as_ref().is_some_and(|(deciding, _)| *deciding == job.offer.id) {
            return;
        }
        self.decide(myself, driver, job);
        // Callers that wait for the outcome of another offer must retry.
        let waiters = state.deciding.replace((job.offer.id, Vec::new()));
        for to in waiters.into_iter().flat_map(|(_, waiters)| waiters) {
            reply(to, Err(Code::Retry.into()));
        }
    }

    /// Proposes a command about this driver, and stores the record that results.
    async fn propose(
        &self,
        state: &mut State,
        idempotency: Option<Idempotency>,
        command: Command,
    ) -> Result<(), Refusal> {
        let proposed = self.runtime.propose::<Driver>(idempotency, command).await;
        match proposed {
            Ok(driver) => {
                self.note(state, driver);
                Ok(())
            }
            Err(refusal) => {
                if refusal.code.retryable() {
                    self.refresh(state).await;
                }
                Err(refusal)
            }
        }
    }

    /// Reads the record again after a result that did not contain it.
    async fn refresh(&self, state: &mut State) {
        if let Ok(driver) = self.runtime.driver(self.id).await {
            self.note(state, driver);
        }
    }

    /// Stores the record. If it is newer, sends the driver's availability to the cell that last saw
    /// them.
    fn note(&self, state: &mut State, driver: Driver) {
        let newer = state.driver.as_ref().is_none_or(|known| known.version < driver.version);
        if newer && let Some(ring_key) = self.runtime.0.drivers.presence.ring_key(self.id) {
            let availability = self.runtime.stands(&driver);
            // If the update is lost, the cell requests the availability again.
            self.runtime.publish_availability(ring_key, availability);
        }
        if driver.duty == Duty::Online {
            let now = self.runtime.deps().clock.mono();
            let before = state.driver.as_ref().map(|known| known.status());
            self.runtime.0.drivers.presence.expect_position_after(before, self.id, now);
        }
        let not_older = state.driver.as_ref().is_none_or(|known| known.version <= driver.version);
        if not_older {
            if state.driver.as_ref().is_some_and(|known| known.jobs.len() > driver.jobs.len()) {
                state.freed_at = self.runtime.deps().clock.wall();
            }
            if state.driver.as_ref().is_some_and(|known| known.refused < driver.refused) {
                state.claims.count_unaccepted(self.runtime.deps().clock.mono());
            }
            state.driver = Some(driver);
        }
    }

    fn tell_booking(&self, booking: BookingId, offer: OfferId, news: OfferNews) {
        // If the message is lost, the booking's own timer ends the offer.
        self.runtime.send_once(TellBooking { booking, offer, news });
    }
}

/// Checks the driver's record after a pause, because the outcome of a command is unknown.
fn recover_later(myself: &ActorRef<Message>) {
    myself.send_after(Duration::from_millis(REDRIVE_MAX_MS), || Message::Recover);
}

/// Returns true if the driver has this offer or has accepted it.
fn holds(state: &State, offer: OfferId) -> bool {
    state.driver.as_ref().is_some_and(|driver| driver.job(offer).is_some())
}

/// Returns the booking of the driver's latest job.
fn committed_to(state: &State) -> Option<BookingId> {
    state.driver.as_ref()?.jobs.last().map(|job| job.offer.booking)
}

fn is_free(state: &State) -> bool {
    state.driver.as_ref().is_some_and(|driver| driver.status() == DriverStatus::Free)
}

impl Runtime {
    /// Sends a message to a driver's actor, and spawns the actor if needed.
    pub(crate) fn tell_driver(&self, id: DriverId, message: Message) {
        self.0.drivers.actors.tell(id, message, || (DriverActor { runtime: self.clone(), id }, ()));
    }

    /// Sends a message with a reply channel, and waits for the reply.
    pub(crate) async fn call_driver<T>(
        &self,
        id: DriverId,
        message: impl FnOnce(Reply<T>) -> Message,
    ) -> Result<T, Refusal> {
        let (reply, response) = oneshot::channel();
        self.tell_driver(id, message(reply));
        response_of("the driver's actor", response).await
    }

    /// Changes a driver's record, for example whether they are on duty, or banned.
    pub(crate) async fn change_driver(
        &self,
        id: DriverId,
        idempotency: Option<Idempotency>,
        command: Command,
    ) -> Result<Driver, Refusal> {
        let command = Box::new(command);
        self.call_driver(id, |reply| Message::Change { command, idempotency, reply }).await
    }
}
