//! The state machine of a rider: one active ride at a time, and beside it rides for later and
//! deliveries. An account, such as a hotel, has no active ride: all its bookings run beside each
//! other.
//!
//! A dispatcher may book further rides, such as a family's second car. The active ride is then the
//! one that the rider has booked themselves, by app or SMS, or else one of the dispatcher's. So a
//! rider with any ride under way has an active one, and cannot book another themselves.
//!
//! Money is checked once, when a ride is booked. People rely on a confirmed ride, so no debt,
//! removed card or empty wallet stops it from opening, from getting another time, or from searching
//! again. If its fare then cannot be collected, that fare becomes a debt too.

use crate::payments::{payment, wallet};
use crate::rides::street;
use proto::record::events::event::EventKind;
use proto::record::payments::{AllowanceUsed, Method, PaymentTerms};
use proto::record::people::party::{Rating, is_banned};
use proto::record::rides::booking::BookingOrigin;
use proto::record::rides::booking::{DESK_SCHEDULED_MAX, SCHEDULED_MAX};
use proto::record::rides::delivery::DELIVERIES_MAX;
use proto::record::wallet::{Reservation, Wallet};
use proto::record::{Booking, BookingState, Profile, Rider};
use proto::{BookingId, Code, RiderId, WallMs};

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
        earnings: Vec::new(),
        allowance_used: AllowanceUsed::default(),
        tipped: Vec::new(),
        lost_trips: None,
        scheduled: Vec::new(),
        beside: Vec::new(),
        wallet: Wallet::default(),
        history_start: None,
        used_vouchers: None,
        avoided: None,
        opened_in: None,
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

/// Returns true if a booking of this rider runs beside their others, and is never their active
/// ride.
pub const fn is_concurrent(rider: &Rider, booking: &Booking) -> bool {
    booking.delivery.is_some() || rider.profile.account || rider.id.is_street()
}

/// Returns true if the rider may have only one such booking under way.
pub fn is_exclusive(rider: &Rider, booking: &Booking) -> bool {
    !is_concurrent(rider, booking) && !booking.is_by_dispatcher()
}

/// Returns an error if the rider may not book a ride for now on these terms.
pub fn can_book(rider: &Rider, terms: PaymentTerms, now: WallMs) -> Result<(), Code> {
    check_not_banned(rider, now)?;
    if rider.active.is_some() {
        return Err(Code::RiderBusy);
    }
    payment::check_room_for_bills(rider, 0)?;
    check_credit(rider, BookingOrigin::App, terms, now)
}

/// Returns an error if a booking for later may not open now. `own` is the active ride, unless a
/// dispatcher has booked it.
pub fn can_open(
    rider: &Rider,
    booking: &Booking,
    own: Option<&Booking>,
    now: WallMs,
) -> Result<(), Code> {
    check_not_banned(rider, now)?;
    if own.is_some() && is_exclusive(rider, booking) { Err(Code::RiderBusy) } else { Ok(()) }
}

fn check_not_banned(rider: &Rider, now: WallMs) -> Result<(), Code> {
    if is_banned(rider.ban.as_ref(), now) { Err(Code::RiderBanned) } else { Ok(()) }
}

/// Checks that a rider is not banned, and that their record has room for a further booking of this
/// kind. `later` of their bookings wait for their time, and take no room from a ride for now.
pub fn check_admission(
    rider: &Rider,
    booking: &Booking,
    later: &[BookingId],
    now: WallMs,
) -> Result<(), Code> {
    if rider.id.is_street() {
        return street::admit(booking, rider.beside.len());
    }
    check_not_banned(rider, now)?;
    let takes_room =
        |id: &BookingId| booking.state == BookingState::Scheduled || !later.contains(id);
    let (is_full, refusal) =
        if booking.state == BookingState::Scheduled && !is_concurrent(rider, booking) {
            let max = if booking.is_by_dispatcher() { DESK_SCHEDULED_MAX } else { SCHEDULED_MAX };
            (rider.scheduled.len() >= max, Code::TooManyBookings)
        } else if is_exclusive(rider, booking) {
            (rider.active.is_some(), Code::RiderBusy)
        } else {
            let beside = rider.beside.iter().copied().filter(takes_room);
            (beside.count() >= DELIVERIES_MAX, Code::TooManyBookings)
        };
    if is_full {
        return Err(refusal);
    }
    payment::check_room_for_bills(rider, rider.bookings().filter(takes_room).count())
}

/// Checks that a rider can pay for a new booking.
///
/// # Errors
/// `WALLET_TOO_LOW`, `CARD_MISSING`, `PAYMENT_DUE`, `BILLS_WAITING`, and `UNAUTHORIZED` for an
/// invoice without an account.
pub fn check_money(
    rider: &Rider,
    booking: &Booking,
    terms: PaymentTerms,
    now: WallMs,
) -> Result<(), Code> {
    if terms.method == Method::Wallet {
        // This comes before other debts, because its amount includes that of the wallet.
        wallet::covers(&rider.wallet, booking.quote.tariff.currency, terms.reserve_minor)?;
    }
    check_credit(rider, booking.origin, terms, now)
}

/// Checks what does not depend on the price. A dispatcher sees a caller's debt, and may still send
/// a car if neither their card nor their wallet pays for it.
fn check_credit(
    rider: &Rider,
    origin: BookingOrigin,
    terms: PaymentTerms,
    now: WallMs,
) -> Result<(), Code> {
    let is_charged = terms.method.collection().is_by_cluster();
    let debt_counts = is_charged || origin != BookingOrigin::Desk;
    match terms.method {
        Method::Account if !rider.profile.account => Err(Code::Unauthorized),
        _ if debt_counts && payment::has_debt(rider, terms.grace_ms, now) => Err(Code::PaymentDue),
        _ if is_charged && payment::has_too_many_waiting(rider) => Err(Code::BillsWaiting),
        Method::Card if rider.card.is_none() => Err(Code::CardMissing),
        Method::Cash | Method::Card | Method::External | Method::Wallet | Method::Account => Ok(()),
    }
}

/// Adds a booking to those of its rider, or moves it among them. A new one must pass
/// [`check_admission`] first.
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
    use proto::record::payments::{Standing, Unpaid};
    use proto::{PaymentId, TripId};

    #[test]
    fn a_debt_prevents_bookings_at_once_or_after_the_grace_period() {
        let ada = RiderId::of_name("ada");
        let mut rider = new_rider(ada, None, "ada".to_owned(), Profile::default());
        let terms = |method| PaymentTerms { method, grace_ms: 1_000, reserve_minor: 0 };
        let may = |rider: &Rider, now| can_book(rider, terms(Method::External), WallMs(now));
        assert_eq!(can_book(&rider, terms(Method::Card), WallMs(0)), Err(Code::CardMissing));
        let payment = PaymentId::of(TripId::from_raw(7));
        let unpaid = Unpaid { payment, standing: Standing::Charging { since: WallMs(100) } };
        rider.unpaid = vec![unpaid];
        assert_eq!(may(&rider, 1_100), Ok(()));
        assert_eq!(may(&rider, 1_101), Err(Code::PaymentDue));
        rider.unpaid = vec![Unpaid { standing: Standing::Debt, ..unpaid }];
        assert_eq!(may(&rider, 101), Err(Code::PaymentDue));
    }
}
