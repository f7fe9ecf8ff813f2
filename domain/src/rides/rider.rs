//! The state machine of a rider: one active ride at a time, and beside it rides for later and deliveries.
//! An account, such as a hotel, has no active ride: all its bookings run beside each other.
//!
//! A dispatcher may book further rides, such as a family's second car. The active ride is then the one that the
//! rider has booked themselves, by app or SMS, or else one of the dispatcher's. So a rider with any ride under
//! way has an active one, and cannot book another themselves.

use crate::payments::{payment, wallet};
use crate::rides::street;
use proto::record::events::event::EventKind;
use proto::record::payments::{Method, PaymentTerms};
use proto::record::people::party::{Rating, is_banned};
use proto::record::rides::booking::{DESK_SCHEDULED_MAX, SCHEDULED_MAX};
use proto::record::rides::delivery::DELIVERIES_MAX;
use proto::record::wallet::{Reservation, Wallet};
use proto::record::{Booking, BookingState, Profile, Rider};
use proto::{BookingId, Code, RiderId, WallMs};

/// Returns a new rider.
pub fn new_rider(
    id: RiderId,
    external_id: Option<String>,
    name: String,
    profile: Profile,
) -> Rider {
    Rider {
        id,
        external_id,
        name,
        active: None,
        profile,
        ban: None,
        tier: 0,
        rating: Rating::default(),
        strikes: 0,
        last_trip: None,
        owed: None,
        card: None,
        unpaid: Vec::new(),
        collected: Vec::new(),
        scheduled: Vec::new(),
        beside: Vec::new(),
        wallet: Wallet::default(),
    }
}

/// Registers a rider, or returns the known one unchanged. Refused if the id belongs to another
/// `external_id`.
pub fn register(
    known: Option<&Rider>,
    newcomer: Rider,
    events: &mut Vec<EventKind>,
) -> Result<Rider, Code> {
    match known {
        Some(rider) if rider.external_id == newcomer.external_id => Ok(rider.clone()),
        Some(_) => Err(Code::NameTaken),
        None => {
            events.push(EventKind::Registered);
            Ok(newcomer)
        }
    }
}

/// Returns true if a booking of this rider runs beside their others, and is never their active ride.
pub const fn is_concurrent(rider: &Rider, booking: &Booking) -> bool {
    booking.delivery.is_some() || rider.profile.account || rider.id.is_street()
}

/// Returns true if the rider may have only one such booking under way.
pub fn is_exclusive(rider: &Rider, booking: &Booking) -> bool {
    !is_concurrent(rider, booking) && !booking.is_by_dispatcher()
}

/// Returns an error if the rider may not book a ride for now on these terms.
pub fn can_book(rider: &Rider, terms: PaymentTerms, now: WallMs) -> Result<(), Code> {
    admit(rider, rider.active.map(|_| Code::RiderBusy), terms, now)
}

/// Returns an error if a booking for later may not open now. `own` is the active ride, unless a dispatcher has
/// booked it.
pub fn can_open(
    rider: &Rider,
    booking: &Booking,
    own: Option<&Booking>,
    now: WallMs,
) -> Result<(), Code> {
    let grace_ms = booking.schedule.map_or(0, |schedule| schedule.grace_ms);
    let busy = own.filter(|_| is_exclusive(rider, booking)).map(|_| Code::RiderBusy);
    // The booking has its place among the rider's possible debts already.
    let mut others = rider.clone();
    finish(&mut others, booking.id);
    admit(&others, busy, terms_of(booking, grace_ms), now)
}

/// Returns the terms on which a booking that exists is admitted again.
pub const fn terms_of(booking: &Booking, grace_ms: u64) -> PaymentTerms {
    PaymentTerms { method: booking.method, grace_ms, reserve_minor: booking.reserve_minor }
}

/// Checks a rider for a further booking. `full` is the refusal if they have no room for one of its kind.
fn admit(rider: &Rider, full: Option<Code>, terms: PaymentTerms, now: WallMs) -> Result<(), Code> {
    match full {
        _ if is_banned(rider.ban.as_ref(), now) => Err(Code::RiderBanned),
        _ if terms.method == Method::Account && !rider.profile.account => Err(Code::Unauthorized),
        Some(code) => Err(code),
        None if rider.id.is_street() => Ok(()),
        None => {
            payment::check_debts(rider, terms.grace_ms, now)?;
            let lacks_card = terms.method == Method::Card && rider.card.is_none();
            if lacks_card { Err(Code::CardMissing) } else { Ok(()) }
        }
    }
}

/// Adds a new booking to those of its rider, unless they may not have it.
pub fn begin(
    rider: &mut Rider,
    booking: &Booking,
    terms: PaymentTerms,
    now: WallMs,
) -> Result<(), Code> {
    let too_many = |is_full: bool| is_full.then_some(Code::TooManyBookings);
    let full = if rider.id.is_street() {
        street::admit(booking, rider.beside.len()).err()
    } else if booking.state == BookingState::Scheduled && !is_concurrent(rider, booking) {
        let max = if booking.is_by_dispatcher() { DESK_SCHEDULED_MAX } else { SCHEDULED_MAX };
        too_many(rider.scheduled.len() >= max)
    } else if is_exclusive(rider, booking) {
        rider.active.map(|_| Code::RiderBusy)
    } else {
        too_many(rider.beside.len() >= DELIVERIES_MAX)
    };
    if terms.method == Method::Wallet && full.is_none() && !is_banned(rider.ban.as_ref(), now) {
        // This comes before other debts, because its amount includes that of the wallet.
        wallet::covers(&rider.wallet, booking.quote.tariff.currency, terms.reserve_minor)?;
    }
    admit(rider, full, terms, now)?;
    add_unchecked(rider, booking);
    Ok(())
}

/// Adds a booking without a check: one that has opened, was restored, or replaces one that has just
/// ended. A ban does not apply here, because it does not end a ride.
pub fn add_unchecked(rider: &mut Rider, booking: &Booking) {
    finish(rider, booking.id);
    if booking.method == Method::Wallet {
        let currency = booking.quote.tariff.currency;
        rider.wallet.reserved.push(Reservation {
            booking: booking.id,
            currency,
            minor: booking.reserve_minor,
        });
    }
    if is_concurrent(rider, booking) {
        rider.beside.push(booking.id);
    } else if booking.state == BookingState::Scheduled {
        rider.scheduled.push(booking.id);
    } else if booking.is_by_dispatcher() && rider.active.is_some() {
        rider.beside.push(booking.id);
    } else {
        rider.beside.extend(rider.active.replace(booking.id));
    }
}

/// After the end of the active ride, lets the next ride under way take its place.
pub fn promote<'a>(rider: &mut Rider, find: impl Fn(&BookingId) -> Option<&'a Booking>) {
    let is_ride = |it: &&Booking| !is_concurrent(rider, it) && it.state != BookingState::Scheduled;
    if rider.active.is_none()
        && let Some(next) = rider.beside.iter().filter_map(find).find(is_ride)
    {
        add_unchecked(rider, next);
    }
}

/// Removes a booking from those of its rider.
pub fn finish(rider: &mut Rider, booking: BookingId) {
    rider.active.take_if(|active| *active == booking);
    rider.scheduled.retain(|id| *id != booking);
    rider.beside.retain(|id| *id != booking);
    rider.wallet.reserved.retain(|reservation| reservation.booking != booking);
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::payments::Unpaid;
    use proto::{PaymentId, TripId};

    #[test]
    fn a_debt_prevents_bookings_at_once_or_after_the_grace_period() {
        let ada = RiderId::of_name("ada");
        let mut rider = new_rider(ada, None, "ada".to_owned(), Profile::default());
        let terms = |method| PaymentTerms { method, grace_ms: 1_000, reserve_minor: 0 };
        let may = |rider: &Rider, now| can_book(rider, terms(Method::External), WallMs(now));
        assert_eq!(can_book(&rider, terms(Method::Card), WallMs(0)), Err(Code::CardMissing));
        let payment = PaymentId::of(TripId::from_raw(7));
        let unpaid = Unpaid { payment, opened_at: WallMs(100), failed: false, in_review: None };
        rider.unpaid = vec![unpaid];
        assert_eq!(may(&rider, 1_100), Ok(()));
        assert_eq!(may(&rider, 1_101), Err(Code::PaymentDue));
        rider.unpaid = vec![Unpaid { failed: true, ..unpaid }];
        assert_eq!(may(&rider, 101), Err(Code::PaymentDue));
    }
}
