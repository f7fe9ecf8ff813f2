//! The steps of an offer to a driver: claim the driver, create the offer, send it. All actors that
//! search for a booking's driver use them.

use crate::env::Env;
use crate::infra::Infra;
use crate::peers::Peers;
use crate::retry::{BACKOFF_MIN_MS, Backoff, retry};
use crate::stages::{DispatchPart, outcome};
use crate::store::Store;
use crate::supervisor::{Actor, Context};
use domain::matching::dispatch::{Event, RankedCandidate, cost};
use domain::matching::insertion::Limits;
use domain::matching::{claim, insertion};
use domain::policy::Policy;
use domain::rides::booking::{pending, schedule};
use domain::seeded_bugs::SeededBug;
use proto::code::{Code, Refusal};
use proto::record::command::{Command, Idempotency, OfferEndCause};
use proto::record::rides::booking::Need;
use proto::record::rides::itinerary::{Company, JobSpec};
use proto::record::{Booking, Driver, DriverStatus, Key, Offer};
use proto::rpc::{Claim, ClaimResponse, HoldDriver, HoldResponse};
use proto::{BookingId, DriverId, OfferId, WallMs};
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;

/// How long to retry until an offer reaches its driver's actor, in milliseconds: a takeover of the
/// partition, with reserve. After that, the booking asks other drivers first.
const DELIVERY_TIMEOUT_MS: u64 = 4_000;
/// Timeout of a hold, in milliseconds: one commit, even on a busy disk.
const HOLD_TIMEOUT_MS: u32 = 1_000;
/// The longest pause between two holds, in milliseconds. An overloaded node refuses at once, and
/// hundreds of offers may wait for it.
const HOLD_BACKOFF_MAX_MS: u64 = 400;
/// Pauses before an offer is recorded again: it is recorded four times at most. Each try waits for
/// the ledger for a second at most.
const RECORD_RETRY_DELAYS: [Duration; 3] = [Duration::from_millis(BACKOFF_MIN_MS); 3];

/// Calls `record` until its outcome is known, with [`RECORD_RETRY_DELAYS`], as long as `is_running` returns
/// true.
///
/// The ledger may commit an offer after its caller has given up. Nobody would send that offer, and
/// its driver could get no other one for the same booking. A new actor sends the offers that it
/// finds in the record, so the task of a stopped one must not add any.
async fn retry_until_known<T, F>(
    record: impl Fn() -> F,
    is_running: impl Fn() -> bool,
) -> Result<T, Refusal>
where
    F: Future<Output = Result<T, Refusal>>,
{
    retry(RECORD_RETRY_DELAYS, record, |refusal| refusal.code == Code::Retry && is_running()).await
}

/// Returns the load and the deadlines of an offer that is made `now` to a driver who needs `eta_s`.
fn job_spec(policy: &Policy, booking: &Booking, need: Need, eta_s: u32, now: WallMs) -> JobSpec {
    let early_ms = booking.pickup_at().map_or(0, |at| at.since(now));
    let wait_ms = early_ms.max(u64::from(eta_s) * 1_000);
    let age_ms = u32::try_from(now.since(booking.opened_at)).unwrap_or(u32::MAX);
    let limits = match need.company {
        Company::Alone => Limits { detour_max_ms: 0, ..Limits::of(policy, wait_ms) },
        Company::Riders | Company::Goods => {
            let left_ms = cost::remaining_wait_ms(&schedule::policy_of(policy, booking), age_ms);
            Limits::of(policy, left_ms.unwrap_or(u64::MAX))
        }
    };
    let direct_ms = booking.quote.estimate.map_or(0, |it| u64::from(it.duration_s) * 1_000);
    let (pickup_by, dropoff_by) = insertion::deadlines(now, wait_ms, direct_ms, limits);
    JobSpec { company: need.company, load: need.seats, pickup_by, dropoff_by }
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

    /// Returns `Taken` if this node's replica shows that a driver is no longer free, as they were
    /// when they were found. `None` if the driver's actor must be called.
    ///
    /// Replicas learn of an offer before cells do. Where many bookings want few drivers, most
    /// claims were for drivers with an offer. Only a newer version than that of the cell counts, so
    /// a replica that is behind hides no driver whom a cell knows to be free again.
    pub(super) fn taken_since(&self, found: &RankedCandidate) -> Option<Event> {
        // A driver whose ride ends soon is not free, as the booking knows.
        if found.is_next || found.version == 0 {
            return None;
        }
        let driver: Driver = self.store.applied(Key::Driver(found.driver))?;
        let is_free = driver.status() == DriverStatus::Free;
        let with = driver.jobs.last().map(|job| job.offer.booking);
        (driver.version > found.version && !is_free).then_some(Event::Taken(found.driver, with))
    }

    /// Claims a driver for a booking. Returns `None` if there was no response.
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

    /// Claims a driver in a task, and sends the response to the actor as an `event`.
    pub(super) fn spawn_claim<A: Actor, E: Into<A::Message> + 'static>(
        &self,
        ctx: &Context<A>,
        (booking, candidate): (BookingId, RankedCandidate),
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
    pub(super) fn requirements_of(&self, booking: &Booking) -> Need {
        match self.env.seeded_bugs {
            bugs if bugs.has(SeededBug::PrivateRideShared) => {
                Need { company: Company::Riders, ..booking.need }
            }
            bugs if bugs.has(SeededBug::HoldIgnoresRoom) => Need { seats: 1, ..booking.need },
            _ => booking.need,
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

    /// Records an offer with the command that creates it, before its driver is asked. Without an
    /// outcome it proposes the command again, as long as `is_running` returns true.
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

    /// Records an offer in a task of the actor, and calls `then` there with the result.
    pub(super) fn spawn_record<A: Actor>(
        &self,
        ctx: &Context<A>,
        offer: Offer,
        command: Command,
        then: impl FnOnce(&Self, &Context<A>, Result<Offer, Code>) + Send + 'static,
    ) {
        let (this, actor) = (self.clone(), ctx.clone());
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

    /// Returns the pending offer of a booking to a driver, as this node's replica has it.
    pub(super) fn pending_offer_to(&self, booking: BookingId, driver: DriverId) -> Option<Offer> {
        let booking: Booking = self.store.applied(Key::Booking(booking))?;
        pending(&booking).find(|offer| offer.driver == driver).cloned()
    }

    /// Sends an offer in a task, and sends the response to the actor as an `event`.
    pub(super) fn spawn_send<A: Actor, E: Into<A::Message>>(
        &self,
        ctx: &Context<A>,
        offer: Offer,
        event: impl FnOnce(OfferId, Option<HoldResponse>) -> E + Send + 'static,
    ) {
        let (this, actor) = (self.clone(), ctx.clone());
        ctx.pipe_to_self(
            async move { event(offer.id, this.send(&offer, || actor.is_running()).await) },
        );
    }

    /// Sends an offer to its driver. Without a response it retries for a while,
    /// as long as `is_running` returns true.
    async fn send(&self, offer: &Offer, is_running: impl Fn() -> bool) -> Option<HoldResponse> {
        // An offer that the booking has given up since must not reach the driver.
        let until = self.env.clock.mono().plus_ms(DELIVERY_TIMEOUT_MS.min(offer.ttl_ms.into()));
        let Offer { booking, driver, .. } = *offer;
        let began_us = self.env.stage_begins();
        let hold = || async {
            let offer = offer.clone();
            self.peers.request_within(HoldDriver { offer }, HOLD_TIMEOUT_MS).await
        };
        let should_retry = |_: &Refusal| self.env.clock.mono() < until && is_running();
        let response = retry(Backoff::up_to(HOLD_BACKOFF_MAX_MS), hold, should_retry).await.ok();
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

    /// Records an offer whose outcome is unknown for the first `unknown` times. Its actor stops
    /// during try `stops`. Returns the result, and how often the offer was recorded.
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
    async fn an_offer_is_recorded_again_until_its_outcome_is_known() {
        let never = u32::MAX;
        assert_eq!(record(0, Ok(()), never).await, (Ok(()), 1));
        assert_eq!(record(2, Ok(()), never).await, (Ok(()), 3));
        let ended = Err(Code::BookingEnded);
        assert_eq!(record(1, ended, never).await, (ended, 2));
        assert_eq!(record(never, Ok(()), never).await, (Err(Code::Retry), 4));
        assert_eq!(record(never, Ok(()), 2).await, (Err(Code::Retry), 2), "the actor has stopped");
    }

    #[tokio::test(start_paused = true)]
    async fn an_overloaded_node_gets_an_offer_a_few_times_and_a_new_leader_gets_it_soon() {
        let tries = Cell::new(0);
        let refuse = || {
            tries.set(tries.get() + 1);
            ready(Err::<(), _>(Refusal::from(Code::Overloaded)))
        };
        let within = Duration::from_millis(DELIVERY_TIMEOUT_MS);
        let held = retry(Backoff::up_to(HOLD_BACKOFF_MAX_MS), refuse, |_| true);
        assert!(timeout(within, held).await.is_err());
        assert!((10..=15).contains(&tries.get()), "{} tries in 4 s", tries.get());
    }
}
