//! The driver actor: the only writer of a registered driver's record. It collects claims, runs the
//! offer timer, and completes accepts. Once the record says *accepted*, it calls the booking until the
//! booking gives a definite response, however long that takes.

mod accepts;
mod advice;
mod claims;
mod eligibility;
mod offers;
mod presence;
mod push_queue;
mod readmit;
mod sessions;
mod silence;
pub(crate) mod tracker;

use crate::deps::CityPredicate;
use crate::env::Env;
use crate::infra::Infra;
use crate::peers::Peers;
use crate::retry::RETRY_DELAY;
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes, Reply};
use crate::supply::replicas::Topology;
use domain::matching::claim::{Claim, Claims};
use domain::rides::driver::has_open_work;
use domain::rides::itinerary::room_beside;
use ledger::Partitions;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency};
use proto::record::rides::driver::DriverStatus;
use proto::record::rides::trip::Ended;
use proto::record::{Driver, Duty, Job, JobState, Key, Offer, Trip};
use proto::rpc::{ClaimResponse, HoldResponse, OfferNews, Push, TellBooking};
use proto::{BookingId, DriverId, GroupId, OfferId, TripId, WallMs};
use push_queue::PushQueue;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;
use tracker::DriverTracker;

/// An actor without work stops after this time, also while its driver is on a trip. It takes about 10 KB.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) enum Message {
    Claim {
        booking: BookingId,
        score_ms: i64,
        contended: bool,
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
    /// See [`Drivers::change`].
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
    /// The previous actor failed, and may not have published its last change.
    Restarted,
    /// The booking gave its definite response to an accepted offer.
    BookingResponded {
        offer: OfferId,
        decision: Box<Result<Trip, Refusal>>,
    },
    /// The time limit of an offer has passed.
    OfferTimeout(OfferId),
    /// A claim window may have ended.
    ClaimWindowEnded,
    /// Stop if there is no work.
    IdleCheck,
}

pub(crate) struct DriverActor {
    id: DriverId,
    /// The record as last committed. `None` until it was read, or if there is no record.
    record: Option<Driver>,
    claims: Claims,
    claimants: BTreeMap<u64, Reply<ClaimResponse>>,
    next_ticket: u64,
    /// The accept that the booking is being called about, and the callers that wait for it.
    assigning: Option<(OfferId, Vec<Reply<Trip>>)>,
    phone: PushQueue,
    /// When an offer or a ride ended last, as far as this actor has seen it.
    freed_at: WallMs,
    /// The offer whose timer is running.
    timed_offer: Option<OfferId>,
    was_active: bool,
    env: Arc<Env>,
    store: Arc<Store>,
    peers: Arc<Peers>,
    tracker: Arc<DriverTracker>,
}

impl Actor for DriverActor {
    type Key = DriverId;
    type Message = Message;
    const KIND: ActorKind = ActorKind::Driver;
    const ON_RESTART: Option<Message> = Some(Message::Restarted);

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        if matches!(message, Message::IdleCheck) {
            self.stop_if_idle(ctx);
            return;
        }
        self.was_active = true;
        if matches!(message, Message::Restarted) {
            self.refresh().await;
        }
        if self.record.is_none() {
            self.record = self.read_without_quorum(&message);
        }
        if self.record.is_none() {
            match self.store.driver(self.id).await {
                Ok(driver) => self.record = Some(driver),
                Err(refusal)
                    if refusal.code == Code::DriverNotFound
                        && matches!(message, Message::Readmit { .. }) => {}
                Err(refusal) => {
                    if matches!(message, Message::Recover | Message::Restarted)
                        && refusal.code.retryable()
                    {
                        recover_later(ctx);
                    }
                    refuse(message, refusal);
                    return;
                }
            }
        }
        if let Message::Readmit { copy, offer, trip, reply: to } = message {
            // The strikes of a driver who comes back are old.
            let response = self.readmit(ctx, copy, offer, trip).await;
            reply(to, response);
            return;
        }
        let strikes_before = self.strikes();
        match message {
            Message::Claim { booking, score_ms, contended, joins, reply } => {
                let claim = Claim { ticket: 0, booking, score_ms, contended };
                self.claim(ctx, claim, joins, reply);
            }
            Message::ClaimWindowEnded => self.close_claims(ctx),
            Message::Hold { offer, reply: to } => {
                let response = self.hold(ctx, *offer).await;
                reply(to, response);
            }
            Message::OfferTimeout(offer) => self.expire_offer(ctx, offer).await,
            Message::Accept { offer, idempotency, reply } => {
                self.accept(ctx, offer, idempotency, reply).await;
            }
            Message::BookingResponded { offer, decision } => {
                self.complete_assignment(ctx, offer, *decision).await;
            }
            Message::Decline { offer, idempotency, reply: to } => {
                let response = self.decline(offer, idempotency).await;
                reply(to, response);
            }
            Message::Release { offer, ended, with_strike, reply: to } => {
                let had_no_trip = ended.is_none();
                let response = self.release(ctx, offer, ended, with_strike).await;
                if had_no_trip {
                    // The caller needs to know that the phone gets no more pushes about this offer.
                    let flushed = self.phone.wait_until_flushed();
                    ctx.spawn(async move {
                        flushed.await;
                        reply(to, response);
                    });
                } else {
                    reply(to, response);
                }
            }
            Message::Change { command, idempotency, reply: to } => {
                let response = self.change(*command, idempotency).await;
                reply(to, response);
                self.drop_next_ride_if_ineligible(ctx);
            }
            Message::Resumed(trip) => self.notify_trip_resumed(ctx, &trip),
            Message::Recover | Message::Restarted => {
                self.refresh().await;
                self.recover(ctx);
            }
            Message::Readmit { .. } | Message::IdleCheck => {}
        }
        self.penalise(ctx, strikes_before).await;
    }

    fn started(&self, ctx: &Context<Self>) {
        ctx.send_after(IDLE_TIMEOUT, Message::IdleCheck);
    }

    fn booking(&self, message: &Message) -> Option<BookingId> {
        match message {
            Message::Claim { booking, .. } => Some(*booking),
            Message::Hold { offer, .. } | Message::Readmit { offer, .. } => Some(offer.booking),
            Message::Resumed(trip) => Some(trip.booking),
            Message::Accept { offer, .. }
            | Message::Decline { offer, .. }
            | Message::Release { offer, .. }
            | Message::BookingResponded { offer, .. }
            | Message::OfferTimeout(offer) => {
                Some(self.record.as_ref()?.job(*offer)?.offer.booking)
            }
            Message::Change { .. }
            | Message::Recover
            | Message::Restarted
            | Message::ClaimWindowEnded
            | Message::IdleCheck => None,
        }
    }

    fn partition(id: DriverId, partitions: &Partitions) -> Option<GroupId> {
        Some(partitions.group(id.slot()))
    }
}

fn reply<T>(to: Reply<T>, response: Result<T, Refusal>) {
    let _caller_gone = to.send(response);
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
        | Message::Restarted
        | Message::Resumed(_)
        | Message::BookingResponded { .. }
        | Message::OfferTimeout(_)
        | Message::ClaimWindowEnded
        | Message::IdleCheck => {
            debug!(error = %refusal, "dropped message: failed to read the driver's record")
        }
    }
}

impl DriverActor {
    /// Returns the leader's applied record, if that is enough for a message. A claim promises nothing, and the
    /// release of a known job is decided in `apply`.
    fn read_without_quorum(&self, message: &Message) -> Option<Driver> {
        let applied = || self.store.applied_as_leader::<Driver>(Key::Driver(self.id));
        if let Message::Release { offer, .. } = message {
            return applied().filter(|driver| driver.job(*offer).is_some());
        }
        matches!(message, Message::Claim { .. }).then(applied)?
    }

    fn stop_if_idle(&mut self, ctx: &Context<Self>) {
        let has_work = self.record.as_ref().is_some_and(has_open_work);
        let now = self.env.clock.mono();
        if self.was_active || has_work || !self.claims.is_idle(now) || self.assigning.is_some() {
            self.was_active = false;
            ctx.send_after(IDLE_TIMEOUT, Message::IdleCheck);
        } else {
            ctx.stop_when_drained();
        }
    }

    /// Changes the driver's record. An offer that ends because of it counts as declined.
    async fn change(
        &mut self,
        command: Command,
        idempotency: Option<Idempotency>,
    ) -> Result<Driver, Refusal> {
        let had = self.record.iter().flat_map(|driver| &driver.jobs);
        let had: Vec<_> = had.map(|it| (it.offer.booking, it.offer.id)).collect();
        self.propose(idempotency, command).await?;
        let driver = self.record.clone().ok_or(Code::DriverNotFound)?;
        for (booking, offer) in had {
            if driver.job(offer).is_none() {
                self.notify_booking(booking, offer, OfferNews::Declined);
            }
        }
        Ok(driver)
    }

    /// Starts the work that the driver's record requires and that is not in progress. This
    /// continues where the last leader of the partition stopped, or after a command with an unknown
    /// outcome.
    fn recover(&mut self, ctx: &Context<Self>) {
        let Some(driver) = self.record.clone() else { return };
        for job in &driver.jobs {
            match job.state {
                JobState::Offered if self.timed_offer != Some(job.offer.id) => {
                    // The timer starts again, so a hold lasts at most its time limit once per leader.
                    self.start_offer_timer(ctx, &job.offer);
                    self.phone.push(ctx, Push::Offer(job.offer.clone()));
                }
                JobState::Accepted { trip: None, .. } => self.resume_assignment(ctx, &driver, job),
                JobState::Offered | JobState::Accepted { .. } => {}
            }
        }
        self.drop_next_ride_if_ineligible(ctx);
    }

    /// Starts the timer of an offer.
    fn start_offer_timer(&mut self, ctx: &Context<Self>, offer: &Offer) {
        let id = offer.id;
        let ttl_ms = u64::from(offer.ttl_ms);
        // If the booking has sent the offer again, the first timer still ends it.
        if self.timed_offer.replace(id) != Some(id) {
            let ends_at = self.env.clock.mono().plus_ms(ttl_ms);
            self.tracker.presence.set_timer(self.id, id, ends_at);
        }
        ctx.send_after(Duration::from_millis(ttl_ms), Message::OfferTimeout(id));
    }

    /// Calls the booking of an accepted offer, unless that is in progress.
    fn resume_assignment(&mut self, ctx: &Context<Self>, driver: &Driver, job: &Job) {
        if self.assigning.as_ref().is_some_and(|(assigning, _)| *assigning == job.offer.id) {
            return;
        }
        self.request_assignment(ctx, driver, job);
        // Callers that wait for the outcome of another offer must retry.
        let waiters = self.assigning.replace((job.offer.id, Vec::new()));
        for to in waiters.into_iter().flat_map(|(_, waiters)| waiters) {
            reply(to, Err(Code::Retry.into()));
        }
    }

    /// Proposes a command about this driver, and stores the record that results.
    async fn propose(
        &mut self,
        idempotency: Option<Idempotency>,
        command: Command,
    ) -> Result<(), Refusal> {
        let proposed = self.store.propose::<Driver>(idempotency, command).await;
        match proposed {
            Ok(driver) => {
                self.set_record(driver);
                Ok(())
            }
            Err(refusal) => {
                if refusal.code.retryable() {
                    self.refresh().await;
                }
                Err(refusal)
            }
        }
    }

    /// Reads the record again after a result that did not contain it.
    async fn refresh(&mut self) {
        if let Ok(driver) = self.store.driver(self.id).await {
            self.set_record(driver);
        }
    }

    /// Stores the record. If it is newer, sends the driver's availability to the cell that last saw
    /// them.
    fn set_record(&mut self, driver: Driver) {
        let newer = self.record.as_ref().is_none_or(|known| known.version < driver.version);
        if newer {
            debug!(status = ?driver.status(), version = driver.version, "driver updated");
            self.tracker.publish(&driver);
        }
        if driver.duty == Duty::Online {
            let now = self.env.clock.mono();
            let before = self.record.as_ref().map(|known| known.status());
            self.tracker.presence.expect_position_after(before, self.id, now);
        }
        let not_older = self.record.as_ref().is_none_or(|known| known.version <= driver.version);
        if not_older {
            if self.record.as_ref().is_some_and(|known| known.jobs.len() > driver.jobs.len()) {
                self.freed_at = self.env.clock.wall();
            }
            if self.record.as_ref().is_some_and(|known| known.refused < driver.refused) {
                self.claims.count_unaccepted(self.env.clock.mono());
            }
            self.record = Some(driver);
        }
    }

    /// Returns true if the driver has this offer or has accepted it.
    fn has_offer(&self, offer: OfferId) -> bool {
        self.record.as_ref().is_some_and(|driver| driver.job(offer).is_some())
    }

    /// Returns the booking of the driver's latest job.
    fn current_booking(&self) -> Option<BookingId> {
        self.record.as_ref()?.jobs.last().map(|job| job.offer.booking)
    }

    fn is_free(&self) -> bool {
        self.record.as_ref().is_some_and(|driver| driver.status() == DriverStatus::Free)
    }

    /// Returns the driver's strikes.
    fn strikes(&self) -> u8 {
        self.record.as_ref().map_or(0, |driver| driver.strikes)
    }

    /// Returns true if the driver can take a next ride, or a further shared ride or delivery.
    fn has_room(&self) -> bool {
        let has_room =
            |driver| room_beside(driver).is_some() || self.tracker.has_rider_aboard(driver);
        self.record.as_ref().is_some_and(has_room)
    }

    fn notify_booking(&self, booking: BookingId, offer: OfferId, news: OfferNews) {
        // If the message is lost, the booking's own timer ends the offer.
        self.peers.send_one_way(TellBooking { booking, offer, news });
    }
}

/// Checks the driver's record after a pause, because the outcome of a command is unknown.
fn recover_later(ctx: &Context<DriverActor>) {
    ctx.send_after(RETRY_DELAY, Message::Recover);
}

/// The drivers of the partitions that this node leads.
pub(crate) struct Drivers {
    pub(crate) actors: Arc<Mailboxes<DriverActor>>,
    pub(crate) tracker: Arc<DriverTracker>,
    env: Arc<Env>,
    store: Arc<Store>,
    may_have_left: CityPredicate,
}

impl Drivers {
    pub(crate) fn new(
        infra: &Infra,
        topology: &Arc<Topology>,
        may_have_left: CityPredicate,
    ) -> Arc<Self> {
        let tracker = DriverTracker::new(infra, topology);
        let actors = infra.mailboxes({
            let tracker = tracker.clone();
            move |infra, id| DriverActor {
                id,
                record: None,
                claims: Claims::default(),
                claimants: BTreeMap::new(),
                next_ticket: 0,
                assigning: None,
                phone: PushQueue::new(id, tracker.clone()),
                freed_at: WallMs(0),
                timed_offer: None,
                was_active: false,
                env: infra.env.clone(),
                store: infra.store.clone(),
                peers: infra.peers.clone(),
                tracker: tracker.clone(),
            }
        });
        Arc::new(Self {
            actors,
            tracker,
            env: infra.env.clone(),
            store: infra.store.clone(),
            may_have_left,
        })
    }

    /// Changes a driver's record, for example whether they are on duty, or banned.
    pub(crate) async fn change(
        &self,
        id: DriverId,
        idempotency: Option<Idempotency>,
        command: Command,
    ) -> Result<Driver, Refusal> {
        let command = Box::new(command);
        self.actors.call(id, |reply| Message::Change { command, idempotency, reply }).await
    }
}
