//! The state machine of a driver. It is the system's only lock: it keeps two bookings from taking
//! the same driver.
//!
//! A driver has up to four *jobs*. A job is an offer that awaits the driver's answer, or that they
//! have accepted. Only one job at a time may be waiting to become a trip, and
//! [`itinerary::are_compatible`] says which jobs can be combined. A job is removed only after its
//! trip has ended, so the limits on jobs also apply to trips.
//!
//! An *offered* job can time out. An *accepted* job ends only when the booking refuses it or its
//! trip ends: a timeout would be unsafe, because the booking may already have created the trip.
//! Every command names its offer, and `outcomes` remembers the offers that have ended. So late,
//! duplicate and reordered commands change nothing.
//!
//! ```text
//!            Hold               Accept             Confirm
//!   none ----------> offered -----------> accepted --------> accepted, with its trip
//!     ^                 |                    |                   |
//!     +-- ExpireHold ---+                    |                   |
//!     +-- Decline ------+                    |                   |
//!     +-- Release ------+------ Release -----+----- Release -----+
//! ```
//!
//! When a trip is restored from a phone after the loss of a region, [`reserve_for_restored_trip`]
//! goes straight to the last state.

mod idle;

pub use idle::with_idle_tracking;

use crate::rides::itinerary;
use crate::seeded_bugs::{SeededBug, SeededBugs};
use proto::record::events::event::EventKind;
use proto::record::people::party::{Rating, is_banned};
use proto::record::people::vehicle::Vehicle;
use proto::record::rides::driver::DailyTrips;
use proto::record::rides::driver::{Driver, Duty, Job, JobState, Kyc, OUTCOMES_MAX, OfferEnd};
use proto::record::rides::itinerary::{Action, Insertion, Placement, SharingMode};
use proto::record::{Ban, CityId, Offer, Profile, TripState};
use proto::{Code, DriverId, OfferId, TripId, WallMs};
use std::collections::{BTreeMap, VecDeque};

/// The details that a driver registers with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Registration {
    pub id: DriverId,
    /// The operator's own key for this person.
    pub external_id: Option<String>,
    /// The name that riders see.
    pub name: String,
    pub city: CityId,
    pub vehicle: Vehicle,
    /// The driver's identity verification ("know your customer").
    pub kyc: Option<Kyc>,
    /// Phone number, code and language.
    pub profile: Profile,
}

/// Returns a new driver, off duty.
pub fn new_driver(details: Registration) -> Driver {
    let Registration { id, external_id, name, city, vehicle, kyc, profile } = details;
    Driver {
        id,
        external_id,
        name,
        city,
        vehicle,
        kyc,
        duty: Duty::Offline,
        jobs: Vec::new(),
        order: Vec::new(),
        outcomes: VecDeque::new(),
        version: 1,
        profile,
        ban: None,
        driven: DailyTrips::default(),
        refused: 0,
        idle_since: WallMs(0),
        has_missed_offer: false,
        rating: Rating::default(),
        rated: VecDeque::new(),
        strikes: 0,
        balances: BTreeMap::new(),
        holds: Vec::new(),
        tipped: VecDeque::new(),
        adjustments: 0,
        posted: None,
        former_licences: None,
    }
}

/// Registers a new driver, or returns the known one unchanged. Refused if the id belongs to another
/// `external_id`.
pub fn register(
    known: Option<&Driver>,
    newcomer: Driver,
    events: &mut Vec<EventKind>,
) -> Result<Driver, Code> {
    match known {
        Some(driver) if driver.external_id == newcomer.external_id => Ok(driver.clone()),
        Some(_) => Err(Code::NameTaken),
        None => {
            events.push(EventKind::Registered);
            Ok(newcomer)
        }
    }
}

/// Returns true if the driver's verification is in force at `now`.
pub fn is_verified(driver: &Driver, now: WallMs) -> bool {
    driver.kyc.as_ref().is_some_and(|kyc| now < kyc.until)
}

/// Returns true if a driver is banned or unverified, which bars them from further rides.
pub fn is_ineligible(driver: &Driver, now: WallMs) -> bool {
    is_banned(driver.ban.as_ref(), now) || !is_verified(driver, now)
}

/// Puts a driver on or off duty. Going off duty declines an unanswered offer, and is refused while
/// an accepted offer or a trip is open. A driver who let an offer expire can repeat the request to
/// go on duty, which clears `has_missed_offer`.
pub fn set_duty(
    driver: &mut Driver,
    online: bool,
    now: WallMs,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let wanted = if online { Duty::Online } else { Duty::Offline };
    if driver.duty == wanted {
        if std::mem::take(&mut driver.has_missed_offer) {
            emit_availability(driver, events);
        }
        return Ok(());
    }
    match wanted {
        Duty::Online if is_banned(driver.ban.as_ref(), now) => return Err(Code::DriverBanned),
        Duty::Online if !is_verified(driver, now) => return Err(Code::KycRequired),
        Duty::Online => {}
        Duty::Offline if driver.accepted().next().is_some() => return Err(Code::DriverBusy),
        Duty::Offline => end_offered(driver, OfferEnd::Declined, events),
    }
    (driver.duty, driver.has_missed_offer) = (wanted, false);
    emit_availability(driver, events);
    Ok(())
}

/// Bans a driver, or lifts the ban.
///
/// A ban declines the driver's open offer. The driver goes off duty at once, or when their trips
/// have ended. If a ride is queued behind the current trip, the driver actor has that ride
/// rebooked.
pub fn ban(driver: &mut Driver, ban: Option<Ban>, now: WallMs, events: &mut Vec<EventKind>) {
    driver.ban = ban;
    go_offline_if_ineligible(driver, now, events);
}

/// Sets or revokes a driver's identity verification. An unverified driver goes off duty as if
/// they were banned.
pub fn set_kyc(driver: &mut Driver, kyc: Option<Kyc>, now: WallMs, events: &mut Vec<EventKind>) {
    driver.kyc = kyc;
    go_offline_if_ineligible(driver, now, events);
}

/// Takes a banned or unverified driver off duty.
fn go_offline_if_ineligible(driver: &mut Driver, now: WallMs, events: &mut Vec<EventKind>) {
    if is_ineligible(driver, now) {
        end_offered(driver, OfferEnd::Declined, events);
        // Going off duty is refused during a trip. [`release`] tries again when the trip ends.
        let _on_a_trip = set_duty(driver, false, now, events);
    }
}

/// Checks that a driver is eligible, on duty and without a job.
pub fn can_accept(driver: &Driver, now: WallMs) -> Result<(), Code> {
    match driver.duty {
        _ if is_banned(driver.ban.as_ref(), now) => Err(Code::DriverBanned),
        _ if !is_verified(driver, now) => Err(Code::KycRequired),
        _ if !driver.jobs.is_empty() => Err(Code::DriverBusy),
        Duty::Offline => Err(Code::DriverOffline),
        Duty::Online => Ok(()),
    }
}

/// Returns the number of trips that the driver completed on the day of `now` (UTC).
pub fn trips_today(driver: &Driver, now: WallMs) -> u32 {
    let DailyTrips { day, trips } = driver.driven;
    if day == day_of(now) { trips } else { 0 }
}

fn day_of(at: WallMs) -> u32 {
    u32::try_from(at.0 / (24 * 60 * 60 * 1_000)).unwrap_or(u32::MAX)
}

/// Reserves an on-duty driver for an offer, by adding the offer to their jobs.
///
/// # Errors
/// `DRIVER_BUSY` if another offer is still waiting to become a trip, if the driver's jobs have
/// changed since the offer's stops were planned, or if the car has no room.
pub fn hold(
    driver: &mut Driver,
    offer: &Offer,
    now: WallMs,
    seeded_bugs: SeededBugs,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    if driver.job(offer.id).is_some() {
        return Ok(());
    }
    if outcome(driver, offer.id).is_some() {
        return Err(Code::OfferExpired);
    }
    if driver.duty == Duty::Offline {
        return Err(Code::DriverOffline);
    }
    let blocks_offer = |job: &Job| job.trip().is_none() || job.offer.booking == offer.booking;
    let is_going_off_duty = !driver.jobs.is_empty() && is_ineligible(driver, now);
    let is_too_large = offer.spec.load > driver.vehicle.capacity(offer.spec.sharing);
    if driver.jobs.iter().any(blocks_offer) || is_going_off_duty || is_too_large {
        return Err(Code::DriverBusy);
    }
    let (after, insertion) = match (&driver.jobs[..], offer.placement) {
        ([], _) => (None, Insertion::default()),
        ([only], Placement::Next) => (only.trip(), Insertion::default()),
        (_, Placement::Among { insertion, version }) if version == driver.version => {
            (None, insertion)
        }
        _ => return Err(Code::DriverBusy),
    };
    driver.jobs.reserve_exact(1); // most drivers have one job, and a `Vec` would allocate four
    driver.jobs.push(Job { offer: offer.clone(), after, state: JobState::Offered });
    if !itinerary::are_compatible(&driver.vehicle, &driver.jobs)
        && !seeded_bugs.has(SeededBug::HoldIgnoresRoom)
    {
        driver.jobs.pop();
        return Err(Code::DriverBusy);
    }
    insertion.apply(&mut driver.order, (offer.id, Action::Pickup), (offer.id, Action::Dropoff));
    events.push(EventKind::OfferPut { offer: Box::new(offer.clone()) });
    emit_availability(driver, events);
    Ok(())
}

/// Returns how long the driver may still answer an offer whose timer was lost with its actor, as in
/// a failover, in milliseconds.
///
/// The offer's TTL now counts from its creation, because no record says when the timer began. But
/// the driver may have accepted during the outage, so at least [`late_answer_ms`] remains for their
/// phone's next retry. With a wrong clock, the result is still between that minimum and the TTL.
pub fn resumed_offer_ms(offer: &Offer, now: WallMs) -> u64 {
    let ttl_ms = u64::from(offer.ttl_ms);
    ttl_ms.saturating_sub(now.since(offer.created_at)).max(late_answer_ms(ttl_ms))
}

/// Returns the least time that an offer with this TTL stays open after an outage, in milliseconds.
/// By default that is 5 s, and the driver's page backs off for at most 4.2 s.
pub const fn late_answer_ms(ttl_ms: u64) -> u64 {
    ttl_ms / 3
}

/// Ends an offer that the driver has not answered, because its time ran out.
pub fn expire_hold(
    driver: &mut Driver,
    offer: OfferId,
    seeded_bugs: SeededBugs,
    events: &mut Vec<EventKind>,
) {
    if driver
        .job(offer)
        .is_some_and(|job| job.is_offered() || seeded_bugs.has(SeededBug::TtlFreesTaken))
    {
        end_job(driver, offer, OfferEnd::Expired, events);
    }
}

/// Declines an offer. A repeated call succeeds.
pub fn decline(
    driver: &mut Driver,
    offer: OfferId,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    match driver.job(offer).map(|job| job.state) {
        Some(JobState::Offered) => {
            end_job(driver, offer, OfferEnd::Declined, events);
            return Ok(());
        }
        Some(JobState::Accepted { .. }) => return Err(Code::OfferAlreadyAccepted),
        None => {}
    }
    match outcome(driver, offer) {
        Some(OfferEnd::Declined) => Ok(()),
        Some(OfferEnd::Expired) => Err(Code::OfferExpired),
        Some(OfferEnd::Taken) => Err(Code::OfferTaken),
        Some(OfferEnd::Done) => Err(Code::OfferAlreadyAccepted),
        None => Err(Code::OfferNotFound),
    }
}

/// Accepts an offer. A retry with the same idempotency key succeeds.
pub fn accept(
    driver: &mut Driver,
    offer: OfferId,
    key: Option<u64>,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let Some(job) = driver.jobs.iter_mut().find(|job| job.offer.id == offer) else {
        let has_private_ride =
            driver.accepted().any(|job| job.offer.spec.sharing == SharingMode::Private);
        return Err(match outcome(driver, offer) {
            _ if has_private_ride => Code::DriverBusy,
            Some(OfferEnd::Expired | OfferEnd::Declined) => Code::OfferExpired,
            Some(OfferEnd::Taken) => Code::OfferTaken,
            Some(OfferEnd::Done) => Code::OfferAlreadyAccepted,
            None => Code::OfferNotFound,
        });
    };
    match job.state {
        JobState::Offered => {
            job.state = JobState::Accepted { key, trip: None };
            driver.has_missed_offer = false;
            events.push(EventKind::OfferAccepted { offer });
            emit_availability(driver, events);
            Ok(())
        }
        JobState::Accepted { key: first, .. } if first == key => Ok(()),
        JobState::Accepted { .. } => Err(Code::OfferAlreadyAccepted),
    }
}

/// Stores the trip that the booking created for an accepted offer.
pub fn confirm(driver: &mut Driver, offer: OfferId, trip: TripId) {
    if let Some(job) = driver.jobs.iter_mut().find(|job| job.offer.id == offer)
        && let JobState::Accepted { trip: stored @ None, .. } = &mut job.state
    {
        *stored = Some(trip);
        // A shared car with room can take another offer from now on. Raise the version, so that the
        // position index treats this availability as newer than the one that it has.
        driver.version += u64::from(itinerary::spare_capacity(driver).is_some());
    }
}

/// Reserves a driver for a trip that is being restored from their phone, and ends any unanswered
/// offer. The phone's backup lacks the order of the stops, so they are sorted by deadline.
///
/// Refused if the driver has already finished the trip, or if it is incompatible with their
/// accepted jobs.
pub fn reserve_for_restored_trip(
    driver: &mut Driver,
    offer: &Offer,
    trip: TripId,
    after: Option<TripId>,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    if outcome(driver, offer.id) == Some(OfferEnd::Done) {
        return Err(Code::TripAlreadyEnded);
    }
    if driver.job(offer.id).is_some_and(|job| !job.is_offered()) {
        confirm(driver, offer.id, trip);
        return Ok(());
    }
    let state = JobState::Accepted { key: None, trip: Some(trip) };
    let mut jobs: Vec<Job> = driver.accepted().cloned().collect();
    jobs.push(Job { offer: offer.clone(), after, state });
    if !itinerary::are_compatible(&driver.vehicle, &jobs) {
        return Err(Code::DriverBusy);
    }
    if driver.job(offer.id).is_none() {
        end_offered(driver, OfferEnd::Taken, events);
    }
    driver.jobs = jobs;
    driver.order = stops_by_deadline(driver);
    driver.duty = Duty::Online;
    // Emit the events of a normal offer and its acceptance, because the stream to the driver's app
    // learns from them which booking to follow.
    events.push(EventKind::OfferPut { offer: Box::new(offer.clone()) });
    events.push(EventKind::OfferAccepted { offer: offer.id });
    emit_availability(driver, events);
    Ok(())
}

/// Returns the stops of all jobs, the most urgent first. A ride that is queued behind another trip
/// comes last.
fn stops_by_deadline(driver: &Driver) -> Vec<(OfferId, Action)> {
    let mut stops = Vec::new();
    for job in &driver.jobs {
        let Offer { id, spec, .. } = job.offer;
        stops.push(((driver.is_next(job), spec.pickup_by), (id, Action::Pickup)));
        stops.push((
            (driver.is_next(job), spec.dropoff_by.max(spec.pickup_by)),
            (id, Action::Dropoff),
        ));
    }
    stops.sort_by_key(|(urgency, _)| *urgency);
    stops.into_iter().map(|(_, stop)| stop).collect()
}

/// Frees the driver from an offer, whether or not they have accepted it. Returns the offer, or
/// `None` if the driver did not have it. `ended` is the final state of its trip, if it had one.
///
/// `Release` can overtake `Hold`. So an unknown offer is recorded as ended, and its late `Hold` is
/// refused.
pub fn release(
    driver: &mut Driver,
    offer: OfferId,
    ended: Option<TripState>,
    now: WallMs,
    events: &mut Vec<EventKind>,
) -> Option<Offer> {
    let Some(released) = driver.job(offer).map(|job| job.offer.clone()) else {
        if ended.is_none() && outcome(driver, offer).is_none() {
            record_outcome(driver, offer, OfferEnd::Taken);
        }
        return None;
    };
    let how = if ended.is_some() { OfferEnd::Done } else { OfferEnd::Taken };
    end_job(driver, offer, how, events);
    if ended == Some(TripState::Completed) {
        driver.driven = DailyTrips { day: day_of(now), trips: trips_today(driver, now) + 1 };
    }
    if ended.is_some() && idle::is_idle(driver) {
        driver.idle_since = now;
    }
    go_offline_if_ineligible(driver, now, events);
    Some(released)
}

/// Returns true if the driver's actor has work left: an offer has yet to become a trip, or a ride
/// is queued behind the current trip.
pub fn has_open_work(driver: &Driver) -> bool {
    driver.jobs.iter().any(|job| job.trip().is_none() || driver.is_next(job))
}

/// Returns how an offer ended for the driver. Only the last [`OUTCOMES_MAX`] outcomes are kept.
pub fn outcome(driver: &Driver, offer: OfferId) -> Option<OfferEnd> {
    driver.outcomes.iter().rev().find(|(id, _)| *id == offer).map(|(_, end)| *end)
}

/// Ends the offer that waits for the driver's answer, if there is one.
fn end_offered(driver: &mut Driver, how: OfferEnd, events: &mut Vec<EventKind>) {
    if let Some(offer) = driver.offered().map(|offer| offer.id) {
        end_job(driver, offer, how, events);
    }
}

/// Removes a job and its stops.
fn end_job(driver: &mut Driver, offer: OfferId, how: OfferEnd, events: &mut Vec<EventKind>) {
    driver.jobs.retain(|job| job.offer.id != offer);
    driver.order.retain(|(of, _)| *of != offer);
    if matches!(how, OfferEnd::Declined | OfferEnd::Expired) {
        driver.refused = driver.refused.saturating_add(1);
    }
    if how != OfferEnd::Taken {
        driver.has_missed_offer = how == OfferEnd::Expired;
    }
    record_outcome(driver, offer, how);
    events.push(EventKind::OfferEnded { offer, how });
    emit_availability(driver, events);
}

fn record_outcome(driver: &mut Driver, offer: OfferId, how: OfferEnd) {
    if driver.outcomes.len() == OUTCOMES_MAX {
        driver.outcomes.pop_front();
    }
    driver.outcomes.push_back((offer, how));
}

/// Reports the new availability as an event.
pub(crate) fn emit_availability(driver: &mut Driver, events: &mut Vec<EventKind>) {
    driver.version += 1;
    events.push(EventKind::Availability(driver.status()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::BookingId;

    #[test]
    fn a_resumed_offer_has_between_a_third_and_all_of_its_ttl_whatever_the_clock_says() {
        let offer = samples::offer(OfferId::from_raw(1), BookingId::from_raw(2), samples::dee());
        let offer = Offer { created_at: WallMs(100_000), ..offer };
        let left_ms = [0, 100_000, 106_000, 114_000, u64::MAX]
            .map(|now_ms| resumed_offer_ms(&offer, WallMs(now_ms)));
        assert_eq!(left_ms, [15_000, 15_000, 9_000, 5_000, 5_000]);
    }
}
