//! The driver actor is the only writer of a registered driver's record. It decides between bookings
//! that claim the driver, times offers out, and completes acceptances. Once an acceptance is
//! committed, the actor repeats `AssignBooking` until the booking decides, however long that takes.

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
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes, OnRepair, ReplySender};
use crate::supply::replicas::Topology;
use domain::matching::claim::{Claim, Claims};
use domain::rides::driver::{has_open_work, outcome, resumed_offer_ms};
use domain::rides::itinerary::spare_capacity;
use ledger::Partitions;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency};
use proto::record::rides::driver::{DriverStatus, OfferEnd};
use proto::record::rides::trip::Ended;
use proto::record::{Driver, Duty, Job, JobState, Key, Offer, Trip};
use proto::rpc::{ClaimResponse, HoldResponse, OfferFailure, Push, TellBooking};
use proto::{BookingId, DriverId, GroupId, OfferId, TripId, WallMs};
use push_queue::PushQueue;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;
use tracker::DriverTracker;

/// How long a driver's actor may be idle before it stops, which frees about 10 KB. It stops even
/// during a trip, and the next message starts it again.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) enum Message {
    Claim {
        booking: BookingId,
        score_ms: i64,
        contended: bool,
        /// Set if the booking wants a driver who already has a ride: the version of the driver's
        /// record that the search saw.
        itinerary_version: Option<u64>,
        reply: ReplySender<ClaimResponse>,
    },
    Hold {
        offer: Box<Offer>,
        reply: ReplySender<HoldResponse>,
    },
    Accept {
        offer: OfferId,
        idempotency: Option<Idempotency>,
        reply: ReplySender<Trip>,
    },
    Decline {
        offer: OfferId,
        idempotency: Option<Idempotency>,
        reply: ReplySender<Driver>,
    },
    Release {
        offer: OfferId,
        ended: Option<Ended>,
        /// True if the driver has cancelled the trip, and that counts towards a penalty.
        with_strike: bool,
        reply: ReplySender<()>,
    },
    /// See [`Drivers::change`].
    Change {
        command: Box<Command>,
        idempotency: Option<Idempotency>,
        reply: ReplySender<Driver>,
    },
    /// After a region failover, reserve the driver for a trip from their phone's backup. `copy` is
    /// the driver's record from that backup, and is used if this region does not know the driver.
    Readmit {
        copy: Box<Driver>,
        offer: Box<Offer>,
        trip: TripId,
        /// The driver's current trip, if `trip` is queued behind it.
        after: Option<TripId>,
        reply: ReplySender<Driver>,
    },
    /// A trip from the phone's backup has been restored, and continues in this region.
    Resumed(Box<Trip>),
    /// The final response to `AssignBooking`: the new trip, or why the driver did not get the
    /// booking.
    BookingResponded {
        offer: OfferId,
        decision: Box<Result<Trip, Refusal>>,
    },
    /// The time limit of an offer has passed.
    OfferTimeout(OfferId),
    /// The time for collecting competing claims may be over.
    ClaimWindowEnded,
    /// Stop if there is no work.
    IdleCheck,
}

pub(crate) struct DriverActor {
    id: DriverId,
    /// A cache of the driver's committed record. `None` before the first read, or if the driver is
    /// unknown.
    record: Option<Driver>,
    claims: Claims,
    claimants: BTreeMap<u64, ReplySender<ClaimResponse>>,
    next_ticket: u64,
    /// The accepted offers whose booking has not responded yet, or whose response is not committed.
    /// Each has the callers that wait for the result.
    assigning: BTreeMap<OfferId, Vec<ReplySender<Trip>>>,
    phone: PushQueue,
    /// When this actor last saw an offer or a ride end.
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

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        if matches!(message, Message::IdleCheck) {
            self.stop_if_idle(ctx);
            return;
        }
        self.was_active = true;
        if self.record.is_none() {
            self.record = self.read_without_quorum(&message);
        }
        if self.record.is_none() {
            match self.store.driver(self.id).await {
                Ok(driver) => self.record = Some(driver),
                Err(refusal)
                    if refusal.code == Code::DriverNotFound
                        && matches!(message, Message::Readmit { .. }) => {}
                Err(refusal) => return refuse(message, refusal),
            }
        }
        if let Message::Readmit { copy, offer, trip, after, reply: to } = message {
            // Return before `penalise` runs below. A record that is restored from the phone's
            // backup may contain old refusals and cancellations, which would look like new ones.
            let response = self.readmit(ctx, copy, offer, trip, after).await;
            reply(to, response);
            return;
        }
        let strikes_before = self.strikes();
        match message {
            Message::Claim { booking, score_ms, contended, itinerary_version, reply } => {
                let claim = Claim { ticket: 0, booking, score_ms, contended };
                self.claim(ctx, claim, itinerary_version, reply);
            }
            Message::ClaimWindowEnded => self.close_claim_window(ctx),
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
                let response = self
                    .change(ctx, Command::Decline { driver: self.id, offer }, idempotency)
                    .await;
                reply(to, response);
            }
            Message::Release { offer, ended, with_strike, reply: to } => {
                let had_no_trip = ended.is_none();
                let response = self.release(ctx, offer, ended, with_strike).await;
                if had_no_trip {
                    // The offer may still be queued for the driver's phone. Flush that queue before
                    // replying, so that the offer is not sent after its release is confirmed.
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
                let response = self.change(ctx, *command, idempotency).await;
                reply(to, response);
            }
            Message::Resumed(trip) => self.notify_trip_resumed(ctx, &trip),
            Message::Readmit { .. } | Message::IdleCheck => {}
        }
        self.penalise(ctx, strikes_before).await;
    }

    async fn reconcile(&mut self, ctx: &Context<Self>) -> bool {
        let Some(driver) = self.store.read_live::<Driver>(Key::Driver(self.id)) else {
            return false;
        };
        // A new actor takes the strikes that it finds for old ones.
        let strikes_before = self.record.as_ref().map_or(driver.strikes, |known| known.strikes);
        let has_ended_jobs = self.set_record(ctx, driver);
        let has_resumed_jobs = self.resume_jobs(ctx);
        self.penalise(ctx, strikes_before).await;
        self.drop_next_ride_if_ineligible(ctx);
        has_ended_jobs || has_resumed_jobs
    }

    fn started(&self, ctx: &Context<Self>) {
        ctx.send_after(IDLE_TIMEOUT, Message::IdleCheck);
    }

    fn booking(&self, message: Option<&Message>) -> Option<BookingId> {
        let Some(message) = message else { return self.current_booking() };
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
            Message::Change { .. } | Message::ClaimWindowEnded | Message::IdleCheck => None,
        }
    }

    fn partition(id: DriverId, partitions: &Partitions) -> Option<GroupId> {
        Some(partitions.group(id.slot()))
    }
}

fn reply<T>(to: ReplySender<T>, response: Result<T, Refusal>) {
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
        Message::Resumed(_)
        | Message::BookingResponded { .. }
        | Message::OfferTimeout(_)
        | Message::ClaimWindowEnded
        | Message::IdleCheck => {
            debug!(error = %refusal, "dropped message: failed to read the driver's record")
        }
    }
}

impl DriverActor {
    /// Reads the driver's record from the leader's local replica, if a stale read is safe for this
    /// message. That holds for `Claim`, which commits nothing. It also holds for `Release` of a
    /// known offer, which the state machine checks again.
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
        let was_active = std::mem::take(&mut self.was_active);
        if !was_active && !has_work && self.claims.is_idle(now) && self.assigning.is_empty() {
            ctx.stop_or_send(Message::IdleCheck);
        } else {
            ctx.send_after(IDLE_TIMEOUT, Message::IdleCheck);
        }
    }

    /// Commits a change to the driver's record, and returns the record.
    async fn change(
        &mut self,
        ctx: &Context<Self>,
        command: Command,
        idempotency: Option<Idempotency>,
    ) -> Result<Driver, Refusal> {
        let driver = self.store.propose(idempotency, command).await?;
        self.set_record(ctx, driver);
        self.record.clone().ok_or_else(|| Code::DriverNotFound.into())
    }

    /// Starts the offer timers and `AssignBooking` requests that the driver's jobs lack. Returns
    /// true if there were any.
    fn resume_jobs(&mut self, ctx: &Context<Self>) -> bool {
        let Some(driver) = self.record.take() else { return false };
        let mut has_resumed = false;
        for job in &driver.jobs {
            match job.state {
                JobState::Offered if self.timed_offer != Some(job.offer.id) => {
                    let left_ms = resumed_offer_ms(&job.offer, self.env.clock.wall());
                    self.start_offer_timer(ctx, job.offer.id, left_ms);
                    self.phone.push(ctx, Push::Offer(job.offer.clone()));
                }
                JobState::Accepted { trip: None, .. }
                    if !self.assigning.contains_key(&job.offer.id) =>
                {
                    self.request_assignment(ctx, &driver, job);
                }
                JobState::Offered | JobState::Accepted { .. } => continue,
            }
            has_resumed = true;
        }
        self.record = Some(driver);
        has_resumed
    }

    fn start_offer_timer(&mut self, ctx: &Context<Self>, offer: OfferId, left_ms: u64) {
        self.timed_offer = Some(offer);
        self.tracker.presence.set_timer(self.id, offer, self.env.clock.mono().plus_ms(left_ms));
        ctx.send_after(Duration::from_millis(left_ms), Message::OfferTimeout(offer));
    }

    /// Caches the driver's record, unless the cache has a later version. For a new version, also
    /// sends the driver's availability to the map cell of their last position. Reports the jobs
    /// that have ended since the cached version, and returns true if there were any.
    fn set_record(&mut self, ctx: &Context<Self>, driver: Driver) -> bool {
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
        if self.record.as_ref().is_some_and(|known| known.version > driver.version) {
            return false;
        }
        let mut has_ended_jobs = false;
        if let Some(known) = self.record.take() {
            for job in known.jobs.iter().filter(|job| driver.job(job.offer.id).is_none()) {
                self.report_ended_job(ctx, job, outcome(&driver, job.offer.id));
                has_ended_jobs = true;
            }
            if known.refused < driver.refused {
                self.claims.count_unaccepted(self.env.clock.mono());
            }
        }
        self.record = Some(driver);
        has_ended_jobs
    }

    /// Tells a job's booking and the driver's phone of its end, unless they have caused it.
    fn report_ended_job(&mut self, ctx: &Context<Self>, job: &Job, how: Option<OfferEnd>) {
        self.freed_at = self.env.clock.wall();
        let how = how.unwrap_or(OfferEnd::Declined);
        match how {
            OfferEnd::Declined => {
                return self.report_failed_offer(&job.offer, OfferFailure::Declined);
            }
            OfferEnd::Expired => self.report_failed_offer(&job.offer, OfferFailure::Expired),
            OfferEnd::Taken | OfferEnd::Done => {}
        }
        // Even after a ride that has finished normally, because the trip's events may be late.
        self.phone.push(ctx, Push::OfferEnded { offer: job.offer.id, how });
    }

    /// Returns true if the driver has this offer or has accepted it.
    fn has_offer(&self, offer: OfferId) -> bool {
        self.record.as_ref().is_some_and(|driver| driver.job(offer).is_some())
    }

    /// Returns the booking of the driver's newest open offer or ride.
    fn current_booking(&self) -> Option<BookingId> {
        self.record.as_ref()?.jobs.last().map(|job| job.offer.booking)
    }

    fn is_free(&self) -> bool {
        self.record.as_ref().is_some_and(|driver| driver.status() == DriverStatus::Free)
            && !self.tracker.presence.has_late_ride(self.id, self.env.clock.mono())
    }

    /// Returns the number of unaccepted offers and cancelled trips that count towards a penalty.
    fn strikes(&self) -> u8 {
        self.record.as_ref().map_or(0, |driver| driver.strikes)
    }

    /// Returns true if a busy driver can take one more booking, either after their current ride or
    /// shared with it.
    fn has_room(&self) -> bool {
        let has_room =
            |driver| spare_capacity(driver).is_some() || self.tracker.has_rider_aboard(driver);
        self.record.as_ref().is_some_and(has_room)
    }

    fn report_failed_offer(&self, offer: &Offer, reason: OfferFailure) {
        // If the message is lost, the booking's own timer ends the offer.
        self.peers.send_one_way(TellBooking { booking: offer.booking, offer: offer.id, reason });
    }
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
                assigning: BTreeMap::new(),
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

    pub(crate) fn wake(&self, id: DriverId, on_repair: &OnRepair) {
        let has_work =
            || self.store.read_live(Key::Driver(id)).is_some_and(|it| has_open_work(&it));
        self.actors.wake(id, on_repair, has_work);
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
