//! The state machine of a driver: the only lock in the system.
//!
//! A driver is free, has an offer (*offered*), or has *accepted* one. The record holds at most one,
//! so a driver cannot be on two trips. Beside a trip it may hold a second offer, `next`, for the ride
//! after it. That ride has no trip before the first one has ended.
//!
//! A timer frees a driver in the state *offered*. Only the booking's response or the trip's end frees
//! one who has *accepted*. Every command names its offer. A command that arrives late, twice or out of
//! order finds the offer in `outcomes` and changes nothing.
//!
//! ```text
//!            Hold               Accept             Confirm
//!   free ----------> offered -----------> accepted --------> accepted, with its trip
//!     ^                 |                    |                   |
//!     +-- ExpireHold ---+                    |                   |
//!     +-- Decline ------+                    |                   |
//!     +-- Release ------+------ Release -----+----- Release -----+
//! ```
//!
//! `next` goes through the same states: in by `HoldNext` and `Accept`, out by `ExpireHold`,
//! `Decline` or `Release`. It also goes out by `CallOff`, once the booking has released the driver.
//! The entry that ends the trip also moves `next` up.
//!
//! If a phone brings back a trip after the loss of a region, [`readmit`] binds its driver at once.

mod idle;

pub use idle::noting_idle;

use crate::seeded_bugs::{SeededBug, SeededBugs};
use proto::record::events::event::EventKind;
use proto::record::people::party::{Rating, is_banned};
use proto::record::people::vehicle::Vehicle;
use proto::record::rides::driver::{Commitment, Driver, Duty, Kyc, OUTCOMES_MAX, OfferEnd};
use proto::record::{Ban, CityId, Offer, Profile, TripState};
use proto::{Code, DriverId, OfferId, TripId, WallMs};
use std::collections::{BTreeMap, VecDeque};

/// The details that a driver registers with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Newcomer {
    /// The new id.
    pub id: DriverId,
    /// The operator's own key for this person.
    pub external_id: Option<String>,
    /// The name that riders see.
    pub name: String,
    pub city: CityId,
    pub vehicle: Vehicle,
    /// The verification, if there is one.
    pub kyc: Option<Kyc>,
    /// Phone number, code and language.
    pub profile: Profile,
}

/// Returns a new driver, off duty.
pub fn newcomer(details: Newcomer) -> Driver {
    let Newcomer { id, external_id, name, city, vehicle, kyc, profile } = details;
    Driver {
        id,
        external_id,
        name,
        city,
        vehicle,
        kyc,
        duty: Duty::Offline,
        current: None,
        next: None,
        outcomes: VecDeque::new(),
        version: 1,
        profile,
        ban: None,
        driven: (0, 0),
        refused: 0,
        idle_since: WallMs(0),
        rating: Rating::default(),
        rated: VecDeque::new(),
        strikes: 0,
        balances: BTreeMap::new(),
        holds: Vec::new(),
        adjustments: 0,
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

/// Returns true if a driver may take no further ride, because they are banned or not verified.
pub fn is_unfit(driver: &Driver, now: WallMs) -> bool {
    is_banned(driver.ban.as_ref(), now) || !is_verified(driver, now)
}

/// Puts a driver on or off duty. Going off duty declines a held offer, and is refused while an
/// accepted offer or a trip is open.
pub fn set_duty(
    driver: &mut Driver,
    online: bool,
    now: WallMs,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let wanted = if online { Duty::Online } else { Duty::Offline };
    if driver.duty == wanted {
        return Ok(());
    }
    match (&driver.current, wanted) {
        (_, Duty::Online) if is_banned(driver.ban.as_ref(), now) => {
            return Err(Code::DriverBanned);
        }
        (_, Duty::Online) if !is_verified(driver, now) => return Err(Code::KycRequired),
        (Some(Commitment::Accepted { .. }), Duty::Offline) => return Err(Code::DriverBusy),
        (Some(Commitment::Offered { offer }), Duty::Offline) => {
            let held = offer.id;
            end(driver, held, OfferEnd::Declined, events);
        }
        (None, Duty::Offline) | (_, Duty::Online) => {}
    }
    driver.duty = wanted;
    stand(driver, events);
    Ok(())
}

/// Bans a driver, or lifts the ban.
///
/// A driver that is free or held goes off duty at once, which declines the offer. A driver on a
/// trip goes off duty when it ends. The booking cancels an accepted next ride, unless it is a trip
/// by then.
pub fn ban(driver: &mut Driver, ban: Option<Ban>, now: WallMs, events: &mut Vec<EventKind>) {
    driver.ban = ban;
    if is_banned(driver.ban.as_ref(), now)
        && let Some(Commitment::Offered { offer }) = &driver.next
    {
        let held = offer.id;
        end_next(driver, held, OfferEnd::Declined, events);
    }
    leave_if_unfit(driver, now, events);
}

/// Verifies a driver, or ends the verification. A driver who is not verified goes off duty as if
/// they were banned.
pub fn set_kyc(driver: &mut Driver, kyc: Option<Kyc>, now: WallMs, events: &mut Vec<EventKind>) {
    driver.kyc = kyc;
    leave_if_unfit(driver, now, events);
}

/// Takes a driver off duty who is banned or not verified.
fn leave_if_unfit(driver: &mut Driver, now: WallMs, events: &mut Vec<EventKind>) {
    if is_unfit(driver, now) {
        // This is refused during a trip. [`release`] calls it again when the trip ends.
        let _on_a_trip = set_duty(driver, false, now, events);
    }
}

/// Returns why a driver cannot get an offer now, if so.
pub fn can_accept(driver: &Driver, now: WallMs) -> Result<(), Code> {
    match (&driver.current, driver.duty) {
        _ if is_banned(driver.ban.as_ref(), now) => Err(Code::DriverBanned),
        _ if !is_verified(driver, now) => Err(Code::KycRequired),
        (Some(_), _) => Err(Code::DriverBusy),
        (None, Duty::Offline) => Err(Code::DriverOffline),
        (None, Duty::Online) => Ok(()),
    }
}

/// Returns the number of trips that the driver completed on the day of `now` (UTC).
pub fn trips_today(driver: &Driver, now: WallMs) -> u32 {
    let (day, trips) = driver.driven;
    if day == day_of(now) { trips } else { 0 }
}

fn day_of(at: WallMs) -> u32 {
    u32::try_from(at.0 / (24 * 60 * 60 * 1_000)).unwrap_or(u32::MAX)
}

/// Holds a driver for an offer, if they are on duty and free.
pub fn hold(driver: &mut Driver, offer: &Offer, events: &mut Vec<EventKind>) -> Result<(), Code> {
    if driver.commitment(offer.id).is_some() {
        return Ok(());
    }
    if driver.current.is_some() {
        return Err(Code::DriverBusy);
    }
    if outcome(driver, offer.id).is_some() {
        return Err(Code::OfferExpired);
    }
    if driver.duty == Duty::Offline {
        return Err(Code::DriverOffline);
    }
    driver.current = Some(Commitment::Offered { offer: offer.clone() });
    events.push(EventKind::OfferPut { offer: Box::new(offer.clone()) });
    stand(driver, events);
    Ok(())
}

/// Holds an offer as the driver's next ride, after the current trip. If that trip is over, the
/// offer becomes the current one.
pub fn hold_next(
    driver: &mut Driver,
    offer: &Offer,
    now: WallMs,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let rides = match &driver.current {
        Some(Commitment::Accepted { offer: current, trip: Some(_), .. }) => {
            current.booking != offer.booking
        }
        Some(Commitment::Offered { .. } | Commitment::Accepted { .. }) | None => false,
    };
    if !rides || driver.is_next(offer.id) {
        return hold(driver, offer, events);
    }
    if outcome(driver, offer.id).is_some() {
        return Err(Code::OfferExpired);
    }
    if driver.next.is_some() || is_banned(driver.ban.as_ref(), now) {
        return Err(Code::DriverBusy);
    }
    driver.next = Some(Commitment::Offered { offer: offer.clone() });
    driver.version += 1;
    events.push(EventKind::NextPut { offer: Box::new(offer.clone()) });
    Ok(())
}

/// Frees the driver if they hold this offer, because its time ran out.
pub fn expire_hold(
    driver: &mut Driver,
    offer: OfferId,
    seeded_bugs: SeededBugs,
    events: &mut Vec<EventKind>,
) {
    if holds_next(driver, offer) {
        return end_next(driver, offer, OfferEnd::Expired, events);
    }
    match &driver.current {
        Some(Commitment::Offered { offer: held }) if held.id == offer => {
            end(driver, offer, OfferEnd::Expired, events);
        }
        Some(Commitment::Accepted { offer: taken, .. })
            if taken.id == offer && seeded_bugs.has(SeededBug::TtlFreesTaken) =>
        {
            end(driver, offer, OfferEnd::Expired, events);
        }
        Some(Commitment::Offered { .. } | Commitment::Accepted { .. }) | None => {}
    }
}

/// Declines an offer. Declining it twice is no error.
pub fn decline(
    driver: &mut Driver,
    offer: OfferId,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    match driver.commitment(offer) {
        Some(Commitment::Offered { .. }) => {
            end_either(driver, offer, OfferEnd::Declined, events);
            return Ok(());
        }
        Some(Commitment::Accepted { .. }) => return Err(Code::OfferAlreadyAccepted),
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

/// Accepts an offer. Accepting it again with the same key is no error.
pub fn accept(
    driver: &mut Driver,
    offer: OfferId,
    key: Option<u64>,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    if let Some(next) = driver.next.as_mut().filter(|next| next.offer().id == offer) {
        return match next {
            Commitment::Offered { offer } => {
                let offer = offer.clone();
                *next = Commitment::Accepted { offer, accept_key: key, trip: None };
                driver.version += 1;
                Ok(())
            }
            Commitment::Accepted { accept_key, .. } if *accept_key == key => Ok(()),
            Commitment::Accepted { .. } => Err(Code::OfferAlreadyAccepted),
        };
    }
    match &driver.current {
        Some(Commitment::Offered { offer: held }) if held.id == offer => {
            let offer = held.clone();
            driver.current = Some(Commitment::Accepted { offer, accept_key: key, trip: None });
            stand(driver, events);
            return Ok(());
        }
        Some(Commitment::Accepted { offer: taken, accept_key, .. }) => {
            return match (taken.id == offer, *accept_key == key) {
                (true, true) => Ok(()),
                (true, false) => Err(Code::OfferAlreadyAccepted),
                (false, _) => Err(Code::DriverBusy),
            };
        }
        Some(Commitment::Offered { .. }) | None => {}
    }
    match outcome(driver, offer) {
        Some(OfferEnd::Expired | OfferEnd::Declined) => Err(Code::OfferExpired),
        Some(OfferEnd::Taken) => Err(Code::OfferTaken),
        Some(OfferEnd::Done) => Err(Code::OfferAlreadyAccepted),
        None => Err(Code::OfferNotFound),
    }
}

/// Stores the trip that the booking created for an accepted offer.
pub fn confirm(driver: &mut Driver, offer: OfferId, trip: TripId) {
    if let Some(Commitment::Accepted { offer: taken, trip: noted, .. }) = &mut driver.current
        && taken.id == offer
    {
        *noted = Some(trip);
    }
}

/// Binds a driver to a trip that their phone has brought back. An offer that they only hold ends.
///
/// Refused if the trip has ended for this driver, or if they have accepted another offer.
pub fn readmit(
    driver: &mut Driver,
    offer: &Offer,
    trip: TripId,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    if outcome(driver, offer.id) == Some(OfferEnd::Done) {
        return Err(Code::TripAlreadyEnded);
    }
    let held = match &driver.current {
        Some(Commitment::Accepted { offer: taken, .. }) if taken.id == offer.id => {
            confirm(driver, offer.id, trip);
            return Ok(());
        }
        Some(Commitment::Accepted { .. }) => return Err(Code::DriverBusy),
        Some(Commitment::Offered { offer }) => Some(offer.id),
        None => None,
    };
    if let Some(held) = held.filter(|held| *held != offer.id) {
        end(driver, held, OfferEnd::Taken, events);
    }
    driver.duty = Duty::Online;
    let offer = offer.clone();
    // A phone whose socket is open learns from the log which booking it has to follow.
    events.push(EventKind::OfferPut { offer: Box::new(offer.clone()) });
    driver.current = Some(Commitment::Accepted { offer, accept_key: None, trip: Some(trip) });
    stand(driver, events);
    Ok(())
}

/// Frees the driver of this offer, held or taken. Returns the offer, or `None` if the driver did
/// not have it.
///
/// An offer without an outcome that the driver never had is marked as ended too, because it may
/// still arrive.
pub fn release(
    driver: &mut Driver,
    offer: OfferId,
    ended: Option<TripState>,
    now: WallMs,
    events: &mut Vec<EventKind>,
) -> Option<Offer> {
    let Some(left) = driver.commitment(offer).map(|held| held.offer().clone()) else {
        if ended.is_none() && outcome(driver, offer).is_none() {
            remember(driver, offer, OfferEnd::Taken);
        }
        return None;
    };
    let how = if ended.is_some() { OfferEnd::Done } else { OfferEnd::Taken };
    end_either(driver, offer, how, events);
    if ended == Some(TripState::Completed) {
        driver.driven = (day_of(now), trips_today(driver, now) + 1);
    }
    if ended.is_some() && idle::waits(driver) {
        driver.idle_since = now;
    }
    leave_if_unfit(driver, now, events);
    Some(left)
}

/// Returns how an offer ended for the driver. Only the last [`OUTCOMES_MAX`] outcomes are kept.
pub fn outcome(driver: &Driver, offer: OfferId) -> Option<OfferEnd> {
    driver.outcomes.iter().rev().find(|(id, _)| *id == offer).map(|(_, end)| *end)
}

/// Gives up an accepted next ride, after the booking has released the driver.
pub fn call_off(driver: &mut Driver, offer: OfferId, events: &mut Vec<EventKind>) {
    if driver.is_next(offer) {
        end_next(driver, offer, OfferEnd::Declined, events);
    }
}

fn holds_next(driver: &Driver, offer: OfferId) -> bool {
    matches!(&driver.next, Some(Commitment::Offered { offer: held }) if held.id == offer)
}

fn end_either(driver: &mut Driver, offer: OfferId, how: OfferEnd, events: &mut Vec<EventKind>) {
    if driver.is_next(offer) {
        end_next(driver, offer, how, events);
    } else {
        end(driver, offer, how, events);
    }
}

/// Ends the offer that was to follow the current trip.
fn end_next(driver: &mut Driver, offer: OfferId, how: OfferEnd, events: &mut Vec<EventKind>) {
    let Some(left) = driver.next.take() else { return };
    count(driver, how);
    remember(driver, offer, how);
    driver.version += 1;
    events.push(EventKind::NextEnded { offer, booking: left.offer().booking, how });
}

/// Ends the current offer, and `next` becomes the current one. If the driver has accepted it, its
/// trip can be created now.
fn end(driver: &mut Driver, offer: OfferId, how: OfferEnd, events: &mut Vec<EventKind>) {
    driver.current = driver.next.take();
    count(driver, how);
    remember(driver, offer, how);
    events.push(EventKind::OfferEnded { offer, how });
    if let Some(next) = &driver.current {
        events.push(EventKind::OfferPut { offer: Box::new(next.offer().clone()) });
    }
    stand(driver, events);
}

fn count(driver: &mut Driver, how: OfferEnd) {
    if matches!(how, OfferEnd::Declined | OfferEnd::Expired) {
        driver.refused = driver.refused.saturating_add(1);
    }
}

fn remember(driver: &mut Driver, offer: OfferId, how: OfferEnd) {
    if driver.outcomes.len() == OUTCOMES_MAX {
        driver.outcomes.pop_front();
    }
    driver.outcomes.push_back((offer, how));
}

/// Reports the new availability as an event.
pub(crate) fn stand(driver: &mut Driver, events: &mut Vec<EventKind>) {
    driver.version += 1;
    events.push(EventKind::Availability(driver.availability().status));
}
