//! The steps of an offer: *claim* the driver (reserve them briefly, in memory), commit the offer to
//! the booking's record, and send it to the driver's actor. All actors that search for a driver
//! share these steps.

use crate::env::Env;
use crate::infra::Infra;
use crate::peers::Peers;
use crate::retry::{BACKOFF, BACKOFF_MIN_MS, retry};
use crate::stages::{DispatchPart, outcome};
use crate::store::Store;
use crate::supervisor::{Actor, Context};
use domain::matching::dispatch::{Event, RankedCandidate, cost};
use domain::matching::insertion::Limits;
use domain::matching::{claim, insertion};
use domain::policy::Policy;
use domain::rides::booking::{pending, schedule};
use domain::seeded_bugs::SeededBug;
use futures_util::FutureExt;
use futures_util::future::Shared;
use proto::backoff::Backoff;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency, OfferEndCause};
use proto::record::rides::booking::Requirements;
use proto::record::rides::itinerary::{JobSpec, SharingMode};
use proto::record::{Booking, Driver, DriverStatus, Key, Offer};
use proto::rpc::{Claim, ClaimResponse, HoldDriver, HoldResponse};
use proto::{BookingId, DriverId, OfferId, WallMs};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tracing::debug;

/// How long to retry sending an offer to its driver's actor, in milliseconds. It covers a leader
/// election with some margin. After that, the booking asks other drivers first.
const DELIVERY_TIMEOUT_MS: u64 = 4_000;
/// Timeout of one `HoldDriver` request, in milliseconds. It allows one commit, even on a busy disk.
const HOLD_TIMEOUT_MS: u32 = 1_000;
/// The delays between tries of `HoldDriver`. With a lower maximum, hundreds of retrying offers
/// could flood a node that is already overloaded.
const HOLD_BACKOFF: Backoff = Backoff::new(BACKOFF_MIN_MS, 400);
/// How long a search waits for the log to show an offer whose outcome is unknown. Then it asks
/// another driver. If the offer is committed even later, both drivers get theirs.
const UNKNOWN_OFFER_TIMEOUT: Duration = Duration::from_secs(3);

/// The response of a driver's actor to an offer, once there is one. `None` after a timeout.
pub(super) type Delivery = Shared<oneshot::Receiver<Option<HoldResponse>>>;

/// The offers that one actor has sent. A wake finds the others in the booking's record.
#[derive(Default)]
pub(super) struct SentOffers(BTreeMap<OfferId, Delivery>);

impl SentOffers {
    /// Returns the pending offers of a booking that were not sent.
    pub(super) fn missing(&self, booking: &Booking) -> Vec<Offer> {
        pending(booking).filter(|offer| !self.0.contains_key(&offer.id)).cloned().collect()
    }

    pub(super) fn delivery(&self, offer: OfferId) -> Option<Delivery> {
        self.0.get(&offer).cloned()
    }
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

    /// Commits `command`, which adds `offer` to the booking's record.
    pub(super) async fn record(
        &self,
        offer: &Offer,
        idempotency: Option<Idempotency>,
        command: Command,
    ) -> Result<Booking, Refusal> {
        let Offer { booking, driver, .. } = *offer;
        let began_us = self.env.stage_begins();
        let recorded = self.store.propose(idempotency, command).await;
        self.env.stage_ended(booking, DispatchPart::Record(driver), began_us, outcome(&recorded));
        recorded
    }

    /// Runs [`Self::record`] in a background task. `event` turns the offer, or `None` after a
    /// failure, into a message for the calling actor.
    pub(super) fn spawn_record<A: Actor, E: Into<A::Message> + 'static>(
        &self,
        ctx: &Context<A>,
        offer: Offer,
        command: Command,
        event: fn(DriverId, Option<Offer>) -> E,
    ) {
        let this = self.clone();
        ctx.pipe_to_self(async move {
            let Err(error) = this.record(&offer, None, command).await else {
                return event(offer.driver, Some(offer));
            };
            debug!(%error, "failed to record an offer");
            if error.code == Code::Retry {
                tokio::time::sleep(UNKNOWN_OFFER_TIMEOUT).await;
            }
            event(offer.driver, None)
        });
    }

    /// Records that an offer has ended. The caller waits only for the first try, so that its next
    /// offer normally comes later in the log.
    pub(super) async fn record_end<A: Actor>(
        &self,
        ctx: &Context<A>,
        booking: BookingId,
        offer: OfferId,
        cause: OfferEndCause,
    ) {
        debug!(%offer, ?cause, "ending offer");
        let end = move || Command::OfferEnd { booking, offer, fate: cause };
        let Err(error) = self.store.commit(None, end()).await else { return };
        debug!(%offer, %error, "failed to end an offer");
        let (store, actor) = (Arc::clone(&self.store), ctx.clone());
        ctx.spawn(async move {
            let should_retry = |error: &Refusal| error.code.retryable() && actor.is_running();
            let _stopped = retry(BACKOFF, || store.commit(None, end()), should_retry).await;
        });
    }

    /// Sends an offer to its driver in a background task, and adds it to `sent`. `event` turns the
    /// response into a message for the calling actor.
    pub(super) fn spawn_send<A: Actor, E: Into<A::Message> + 'static>(
        &self,
        ctx: &Context<A>,
        sent: &mut SentOffers,
        offer: Offer,
        event: fn(OfferId, Option<HoldResponse>) -> E,
    ) {
        let (delivered, delivery) = oneshot::channel();
        sent.0.insert(offer.id, delivery.shared());
        let (this, actor) = (self.clone(), ctx.clone());
        ctx.pipe_to_self(async move {
            let response = this.send(&offer, || actor.is_running()).await;
            let _actor_gone = delivered.send(response);
            event(offer.id, response)
        });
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
