//! Whose turn it is: the response of the queue's actor, and how a booking's search uses it.

use super::QueueActor;
use crate::peers::Peers;
use crate::supply::search::NearbyResult;
use domain::geo::distance_m;
use domain::matching::queue::tracker::{Pick, PickRequest};
use domain::policy::Policy;
use proto::record::matching::explain::{DROPPED_MAX, Dropped, Filter};
use proto::record::matching::queue::QUEUE_MAX;
use proto::record::positions::cell::{Candidate, Demand};
use proto::record::rides::driver::DriverStatus;
use proto::rpc::{NextInQueue, QueueHead};
use proto::{DriverId, MonoMs, Point, Scope, WallMs};
use std::collections::BTreeSet;

/// Maximum number of records that one response may read. Drivers who are known to have an offer are
/// not read, so the first record is nearly always the right one.
const DRIVER_READS_PER_REQUEST_MAX: usize = 16;
/// How long a booking's search waits for the response of a queue's actor, in milliseconds: two slow
/// records, or a check before it.
pub(super) const TURN_TIMEOUT_MS: u32 = 1_000;

impl QueueActor {
    /// Returns whose turn it is. Only the current records count, so a driver's record is read
    /// before the driver is named. Nothing is read after `until`: requests must not pile up behind
    /// a partition that does not respond.
    pub(super) async fn next(&mut self, request: &NextInQueue, until: MonoMs) -> QueueHead {
        if self.now() >= until || !self.load(None).await || !self.tracker.has_polled() {
            return QueueHead::Wait;
        }
        let policy = self.env.policy.load_full();
        // The caller's policy has the zone. So one of the two nodes has not received the current
        // policy.
        let Some((_, rules)) = self.zone(&policy) else { return QueueHead::Wait };
        let mut not: BTreeSet<DriverId> = request.passed_over.iter().copied().collect();
        let mut read = BTreeSet::new();
        let mut next = Vec::new();
        while next.len() < usize::from(request.max) {
            let Some(queue) = &self.queue else { return QueueHead::Wait };
            let booking = request.booking;
            let requirements = &request.requirements;
            let now = self.now();
            let wanted = PickRequest { booking, requirements, not: &not, read: &read };
            match self.tracker.pick(now, queue, &rules, wanted) {
                Pick::Take(driver) => {
                    not.insert(driver);
                    next.push(self.candidate(&policy, request, driver));
                }
                Pick::Read(_) if read.len() >= DRIVER_READS_PER_REQUEST_MAX || now >= until => {
                    break;
                }
                Pick::Read(driver) => {
                    read.insert(driver);
                    let record = self.reader.driver_record(driver).await;
                    self.tracker.read(self.now(), driver, record);
                    // The driver may have refused an offer, or left, since the last check.
                    self.update_queue().await;
                }
                Pick::Wait => break,
                Pick::Nobody if next.is_empty() => {
                    self.tracker.note_waiting(now, wanted);
                    return QueueHead::Nobody;
                }
                Pick::Nobody => break,
            }
        }
        let named = next.len() as u64;
        self.env.counters.queue_offers.add(named);
        if next.is_empty() { QueueHead::Wait } else { QueueHead::Next(next) }
    }

    /// Returns a driver in the form that a search returns. A driver whom this actor has not seen
    /// yet is taken to be in the middle of the zone.
    fn candidate(&mut self, policy: &Policy, request: &NextInQueue, driver: DriverId) -> Candidate {
        let seen = self.tracker.name(self.now(), driver, request.booking);
        let middle =
            policy.queue_zones.circle(self.zone).map_or(request.pickup, |(middle, _)| middle);
        let (point, at) = seen.unwrap_or((middle, WallMs(0)));
        let version = self.tracker.status(driver).map_or(0, |(version, _)| version);
        let distance_m = distance_m(request.pickup, point);
        let status = DriverStatus::Free;
        // Cost credits do not apply here, because only the order counts.
        let spare = 0;
        let idle_since = WallMs(u64::MAX);
        Candidate {
            driver,
            point,
            at,
            distance_m,
            inaccuracy_m: 0,
            status,
            version,
            spare,
            rating_gap: 0,
            idle_since,
            has_missed_offer: false,
            course: None,
        }
    }
}

/// Returns whose turn it is at a booking's pickup, or `None` if it lies in no queue zone.
pub(crate) async fn request_turn(
    peers: &Peers,
    scope: Scope,
    policy: &Policy,
    demand: &Demand,
    passed_over: Vec<DriverId>,
) -> Option<QueueHead> {
    let Demand { booking, pickup, requirements, .. } = *demand;
    let zone = policy.queue_zones.at(scope, pickup)?.id();
    let max = policy.max_offers_per_attempt;
    let request = NextInQueue { zone, booking, pickup, requirements, passed_over, max };

    // Without an actor for the queue its bookings wait. That takes a second after a node has
    // failed.
    Some(peers.request_within(request, TURN_TIMEOUT_MS).await.unwrap_or(QueueHead::Wait))
}

/// Returns how many drivers a search requests, so that enough remain without those who wait in
/// queues.
pub(crate) fn search_limit(
    policy: &Policy,
    scope: Scope,
    pickup: Point,
    radius_m: u32,
    max: u16,
) -> u16 {
    let near = policy.queue_zones.near(scope, pickup, radius_m);
    let waiting = if near.is_empty() { 0 } else { QUEUE_MAX };
    max.saturating_add(u16::try_from(waiting).unwrap_or(u16::MAX))
}

/// Returns the cars of which one would have the turn at a pickup. `None` if it is in no queue zone,
/// or none waits there. A quote cannot ask the queue itself, because that reserves the driver whom
/// it names.
pub(crate) fn likely_turn(
    policy: &Policy,
    scope: Scope,
    pickup: Point,
    cars: &[Candidate],
) -> Option<QueueHead> {
    let zone_at = |point| policy.queue_zones.at(scope, point).map(|zone| zone.id());
    let zone = zone_at(pickup)?;
    let waiting: Vec<Candidate> =
        cars.iter().copied().filter(|car| zone_at(car.point) == Some(zone)).collect();
    (!waiting.is_empty()).then_some(QueueHead::Next(waiting))
}

/// Removes the drivers who wait in queues from a search's result. A late booking keeps those of
/// other zones. If the queue of the pickup's zone decides, all other drivers are removed too.
/// Returns true in that case.
pub(crate) fn apply_queue_order(
    policy: &Policy,
    scope: Scope,
    pickup: Point,
    turn: Option<QueueHead>,
    is_late: bool,
    nearby: &mut NearbyResult,
) -> bool {
    let zone_at = |point| policy.queue_zones.at(scope, point).map(|zone| zone.id());
    let found = std::mem::take(&mut nearby.candidates);
    let by_turn = matches!(turn, Some(QueueHead::Next(_) | QueueHead::Wait));
    let may_leave = |zone| is_late && Some(zone) != zone_at(pickup);
    let kept = |car: &Candidate| !by_turn && zone_at(car.point).is_none_or(may_leave);
    let (kept, left): (Vec<Candidate>, Vec<Candidate>) = found.into_iter().partition(kept);
    nearby.candidates = match turn {
        Some(QueueHead::Next(next)) => next,
        Some(QueueHead::Wait) => {
            nearby.partial = true;
            Vec::new()
        }
        Some(QueueHead::Nobody) | None => kept,
    };
    if by_turn {
        nearby.competition.waiting = 0; // no other booking gets these drivers
    }
    let named: BTreeSet<DriverId> = nearby.candidates.iter().map(|car| car.driver).collect();
    let left = left.into_iter().filter(|car| !named.contains(&car.driver));
    let filter = Filter::Queue;
    let dropped =
        left.map(|Candidate { driver, distance_m, .. }| Dropped { driver, filter, distance_m });
    nearby.dropped.extend(dropped);
    nearby.dropped.sort_by_key(|dropped| (dropped.distance_m, dropped.driver));
    nearby.dropped.truncate(DROPPED_MAX);
    by_turn
}
