//! The steps of an offer: *claim* the driver (reserve them briefly, in memory), commit the offer to
//! the booking's record, and send it to the driver's actor. All actors that search for a driver
//! share these steps.

use crate::env::Env;
use crate::infra::Infra;
use crate::peers::Peers;
use crate::retry::{BACKOFF_MIN_MS, retry};
use crate::stages::{DispatchPart, outcome};
use crate::store::Store;
use crate::supervisor::{Actor, Context};
use domain::matching::dispatch::{Event, RankedCandidate, cost};
use domain::matching::insertion::Limits;
use domain::matching::{claim, insertion};
use domain::policy::Policy;
use domain::rides::booking::{pending, schedule};
use domain::seeded_bugs::SeededBug;
use proto::backoff::Backoff;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency, OfferEndCause};
use proto::record::rides::booking::Requirements;
use proto::record::rides::itinerary::{JobSpec, SharingMode};
use proto::record::{Booking, Driver, DriverStatus, Key, Offer};
use proto::rpc::{Claim, ClaimResponse, HoldDriver, HoldResponse};
use proto::{BookingId, DriverId, OfferId, WallMs};
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;

/// How long to retry sending an offer to its driver's actor, in milliseconds. It covers a leader
/// election with some margin. After that, the booking asks other drivers first.
const DELIVERY_TIMEOUT_MS: u64 = 4_000;
/// Timeout of one `HoldDriver` request, in milliseconds. It allows one commit, even on a busy disk.
const HOLD_TIMEOUT_MS: u32 = 1_000;
/// The delays between tries of `HoldDriver`. With a lower maximum, hundreds of retrying offers
/// could flood a node that is already overloaded.
const HOLD_BACKOFF: Backoff = Backoff::new(BACKOFF_MIN_MS, 400);
/// The delays between the four tries to record an offer. Each try waits at most a second for the
/// ledger.
const RECORD_RETRY_DELAYS: [Duration; 3] = [Duration::from_millis(BACKOFF_MIN_MS); 3];

/// Calls `record`, and retries while the outcome of the commit is unknown and `is_running` returns
/// true. [`RECORD_RETRY_DELAYS`] limits the retries.
///
/// The ledger may commit an offer after the proposal has timed out. Without a retry, the actor
/// would not learn of that offer, which would stay unsent and block further offers to the driver. A
/// stopped actor must not retry, because its successor reads the offers only when it starts.
async fn retry_until_known<T, F>(
    record: impl Fn() -> F,
    is_running: impl Fn() -> bool,
) -> Result<T, Refusal>
where
    F: Future<Output = Result<T, Refusal>>,
{
    retry(RECORD_RETRY_DELAYS, record, |refusal| refusal.code == Code::Retry && is_running()).await
}

/// Returns the seats and the deadlines for an offer that is made `now`, to a driver who is `eta_s`
/// seconds from the pickup.
fn job_spec(
    policy: &Policy,
    booking: &Booking,
    requirements: Requirements,
    eta_s: u32,
    now: WallMs,
) -> JobSpec {
    let early_ms = booking.pickup_at().map_or(0, |at| at.since(now));
    let wait_ms = early_ms.max(u64::from(eta_s) * 1_000);
    let age_ms = u32::try_from(now.since(booking.opened_at)).unwrap_or(u32::MAX);
    let limits = match requirements.sharing {
        SharingMode::Private => Limits { detour_max_ms: 0, ..Limits::of(policy, wait_ms) },
        SharingMode::Riders | SharingMode::Goods => {
            let left_ms = cost::remaining_wait_ms(&schedule::policy_of(policy, booking), age_ms);
            Limits::of(policy, left_ms.unwrap_or(u64::MAX))
        }
    };
    let direct_ms = booking.quote.estimate.map_or(0, |it| u64::from(it.duration_s) * 1_000);
    let (pickup_by, dropoff_by) = insertion::deadlines(now, wait_ms, direct_ms, limits);
    JobSpec { sharing: requirements.sharing, load: requirements.seats, pickup_by, dropoff_by }
}

/// Claims drivers, and records, sends and releases offers.
#[derive(Clone)]
pub(super) struct Offers {
    pub(super) env: Arc<Env>,
    store: Arc<Store>,
    pub(super) peers: Arc<Peers>,
}

impl Offers {
    pub(super) fn new(infra: &Infra) -> Self {
        Self { env: infra.env.clone(), store: infra.store.clone(), peers: infra.peers.clone() }
    }

    /// Returns `DriverBusy` if this node's replica shows that a candidate has become busy since the
    /// search. Returns `None` if the driver's actor must be asked.
    ///
    /// When many bookings want few drivers, most claims would go to drivers who already have an
    /// offer. Raft replicas learn of an offer before the position index does, so this check saves
    /// those claims. The replica may lag, so its record counts only if it is newer than the search
    /// result.
    pub(super) fn busy_since_search(&self, found: &RankedCandidate) -> Option<Event> {
        // Skip this check if the driver would take the ride after their current one, and so is
        // expected to be busy. Also skip it if the search did not know the record's version (0).
        if found.is_next || found.version == 0 {
            return None;
        }
        let driver: Driver = self.store.read_local(Key::Driver(found.driver))?;
        let is_free = driver.status() == DriverStatus::Free;
        let with = driver.jobs.last().map(|job| job.offer.booking);
        (driver.version > found.version && !is_free)
            .then_some(Event::DriverBusy(found.driver, with))
    }

    /// Asks a driver's actor to reserve the driver briefly for a booking, ahead of an offer.
    /// Returns `None` if there was no response.
    pub(super) async fn claim(
        &self,
        booking: BookingId,
        candidate: RankedCandidate,
        priority_ms: i64,
        contended: bool,
    ) -> Option<ClaimResponse> {
        let RankedCandidate { driver, cost_ms, is_next, insertion, version, .. } = candidate;
        let joins = (is_next || insertion.is_some()).then_some(version);
        let request = Claim { driver, booking, cost_ms, priority_ms, contended, joins };
        let timeout_ms = claim::timeout_ms(&self.env.policy.load());
        let began_us = self.env.stage_begins();
        let response = self.peers.request_within(request, timeout_ms).await.ok();
        let outcome = match response {
            Some(ClaimResponse::Granted | ClaimResponse::GrantedAway) => "GRANTED",
            Some(ClaimResponse::Lost(_)) => "LOST",
            Some(ClaimResponse::Busy(_)) => "BUSY",
            None => "NO_ANSWER",
        };
        debug!(%driver, outcome, "asked to reserve driver for the booking");
        self.env.stage_ended(booking, DispatchPart::Claim(driver), began_us, outcome);
        response
    }

    /// Runs [`Self::claim`] in a background task. `event` turns the response into a message for the
    /// calling actor.
    pub(super) fn spawn_claim<A: Actor, E: Into<A::Message> + 'static>(
        &self,
        ctx: &Context<A>,
        booking: BookingId,
        candidate: RankedCandidate,
        priority_ms: i64,
        contended: bool,
        event: fn(DriverId, Option<ClaimResponse>) -> E,
    ) {
        let this = self.clone();
        ctx.pipe_to_self(async move {
            event(candidate.driver, this.claim(booking, candidate, priority_ms, contended).await)
        });
    }

    /// Returns what a booking needs of a car.
    pub(super) fn requirements_of(&self, booking: &Booking) -> Requirements {
        match self.env.seeded_bugs {
            bugs if bugs.has(SeededBug::PrivateRideShared) => {
                Requirements { sharing: SharingMode::Riders, ..booking.requirements }
            }
            bugs if bugs.has(SeededBug::HoldIgnoresRoom) => {
                Requirements { seats: 1, ..booking.requirements }
            }
            _ => booking.requirements,
        }
    }

    /// Creates an offer, which is not recorded yet.
    pub(super) fn create(
        &self,
        booking: &Booking,
        candidate: RankedCandidate,
        attempt: u16,
    ) -> Offer {
        let policy = self.env.policy.load().of(booking);
        let created_at = self.env.clock.wall();
        let extra_ms = if candidate.is_away { policy.pushed_offer_extra_ms() } else { 0 };
        Offer {
            id: self.env.offer_id(booking.id.slot(), created_at),
            booking: booking.id,
            driver: candidate.driver,
            attempt,
            rank: candidate.rank,
            distance_m: candidate.distance_m,
            eta_s: candidate.eta_s,
            cost_ms: candidate.cost_ms,
            pickup: booking.pickup.point,
            destination: booking.destination_point(),
            created_at,
            ttl_ms: policy.offer_ttl_ms.saturating_add(extra_ms),
            shown_ms: policy.offer_shown_ms + extra_ms,
            spec: job_spec(
                &policy,
                booking,
                self.requirements_of(booking),
                candidate.eta_s,
                created_at,
            ),
            placement: candidate.placement(),
        }
    }

    /// Commits `command`, which adds `offer` to the booking's record. Retries a few times while the
    /// outcome is unknown and `is_running` returns true.
    pub(super) async fn record(
        &self,
        offer: &Offer,
        idempotency: Option<Idempotency>,
        command: Command,
        is_running: impl Fn() -> bool,
    ) -> Result<Booking, Refusal> {
        let Offer { booking, driver, .. } = *offer;
        let began_us = self.env.stage_begins();
        let propose = || self.store.propose::<Booking>(idempotency, command.clone());
        let recorded = retry_until_known(propose, is_running).await;
        self.env.stage_ended(booking, DispatchPart::Record(driver), began_us, outcome(&recorded));
        recorded
    }

    /// Runs [`Self::record`] in a background task, which then passes the result to `then`.
    pub(super) fn spawn_record<A: Actor>(
        &self,
        ctx: &Context<A>,
        offer: Offer,
        command: Command,
        then: impl FnOnce(&Self, &Context<A>, Result<Offer, Code>) + Send + 'static,
    ) {
        let this = self.clone();
        let actor = ctx.clone();
        ctx.spawn(async move {
            let recorded = this.record(&offer, None, command, || actor.is_running()).await;
            let recorded =
                recorded.inspect_err(|error| debug!(%error, "failed to record an offer"));
            then(&this, &actor, recorded.map(|_| offer).map_err(|refusal| refusal.code));
        });
    }

    /// Records that an offer has ended. Returns false if that failed, or if the outcome is unknown.
    pub(super) async fn record_end(
        &self,
        booking: BookingId,
        offer: OfferId,
        cause: OfferEndCause,
    ) -> bool {
        debug!(%offer, ?cause, "ending offer");
        let command = Command::OfferEnd { booking, offer, fate: cause };
        let ended = self.store.propose::<Booking>(None, command).await;
        ended.inspect_err(|error| debug!(%offer, %error, "failed to end an offer")).is_ok()
    }

    /// Reads a booking's pending offer to a driver from the local replica.
    pub(super) fn pending_offer_to(&self, booking: BookingId, driver: DriverId) -> Option<Offer> {
        let booking: Booking = self.store.read_local(Key::Booking(booking))?;
        pending(&booking).find(|offer| offer.driver == driver).cloned()
    }

    /// Sends an offer to its driver in a background task. `event` turns the response into a message
    /// for the calling actor.
    pub(super) fn spawn_send<A: Actor, E: Into<A::Message>>(
        &self,
        ctx: &Context<A>,
        offer: Offer,
        event: impl FnOnce(OfferId, Option<HoldResponse>) -> E + Send + 'static,
    ) {
        let this = self.clone();
        let actor = ctx.clone();
        ctx.pipe_to_self(
            async move { event(offer.id, this.send(&offer, || actor.is_running()).await) },
        );
    }

    /// Sends an offer to the driver's actor. Retries for up to [`DELIVERY_TIMEOUT_MS`], as long as
    /// `is_running` returns true.
    async fn send(&self, offer: &Offer, is_running: impl Fn() -> bool) -> Option<HoldResponse> {
        // Stop retrying when the offer expires, because an expired offer must not reach the driver.
        let until = self.env.clock.mono().plus_ms(DELIVERY_TIMEOUT_MS.min(offer.ttl_ms.into()));
        let Offer { booking, driver, .. } = *offer;
        let began_us = self.env.stage_begins();
        let hold = || async {
            let offer = offer.clone();
            self.peers.request_within(HoldDriver { offer }, HOLD_TIMEOUT_MS).await
        };
        let should_retry = |_: &Refusal| self.env.clock.mono() < until && is_running();
        let response = retry(HOLD_BACKOFF, hold, should_retry).await.ok();
        let outcome = match response {
            Some(HoldResponse::Held) => "HELD",
            Some(HoldResponse::Busy) => "BUSY",
            Some(HoldResponse::Gone) => "GONE",
            None => "NO_ANSWER",
        };
        debug!(%driver, offer = %offer.id, outcome, "sent offer to driver");
        self.env.stage_ended(booking, DispatchPart::Hold(driver), began_us, outcome);
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::future::ready;
    use tokio::time::timeout;

    /// Simulates recording an offer: the first `unknown` tries return `RETRY`, and later tries
    /// return `known`. The calling actor stops during try number `stops`. Returns the result and
    /// the number of tries.
    async fn record(unknown: u32, known: Result<(), Code>, stops: u32) -> (Result<(), Code>, u32) {
        let tries = Cell::new(0);
        let propose = || {
            tries.set(tries.get() + 1);
            let outcome = if tries.get() > unknown { known } else { Err(Code::Retry) };
            ready(outcome.map_err(Refusal::from))
        };
        let recorded = retry_until_known(propose, || tries.get() < stops);
        (recorded.await.map_err(|refusal| refusal.code), tries.get())
    }

    #[tokio::test(start_paused = true)]
    async fn recording_an_offer_is_retried_while_its_outcome_is_unknown() {
        let never = u32::MAX;
        assert_eq!(record(0, Ok(()), never).await, (Ok(()), 1));
        assert_eq!(record(2, Ok(()), never).await, (Ok(()), 3));
        let ended = Err(Code::BookingEnded);
        assert_eq!(record(1, ended, never).await, (ended, 2));
        assert_eq!(record(never, Ok(()), never).await, (Err(Code::Retry), 4));
        assert_eq!(record(never, Ok(()), 2).await, (Err(Code::Retry), 2), "the actor has stopped");
    }

    #[tokio::test(start_paused = true)]
    async fn sending_an_offer_to_an_overloaded_node_is_tried_10_to_15_times() {
        let tries = Cell::new(0);
        let refuse = || {
            tries.set(tries.get() + 1);
            ready(Err::<(), _>(Refusal::from(Code::Overloaded)))
        };
        let within = Duration::from_millis(DELIVERY_TIMEOUT_MS);
        let held = retry(HOLD_BACKOFF, refuse, |_| true);
        assert!(timeout(within, held).await.is_err());
        assert!((10..=15).contains(&tries.get()), "{} tries in 4 s", tries.get());
    }
}
