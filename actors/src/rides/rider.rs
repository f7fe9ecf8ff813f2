//! The state machine of a rider: one active booking at a time.

use crate::payments::payment;
use proto::record::events::event::EventKind;
use proto::record::payments::{Method, PaymentTerms};
use proto::record::people::party::{Rating, is_banned};
use proto::record::{Profile, Rider};
use proto::{BookingId, Code, RiderId, WallMs};

/// Returns a new rider.
pub fn newcomer(id: RiderId, external_id: Option<String>, name: String, profile: Profile) -> Rider {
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

/// Returns an error if the rider may not book now on these terms.
pub fn can_book(rider: &Rider, terms: PaymentTerms, now: WallMs) -> Result<(), Code> {
    match rider.active {
        _ if is_banned(rider.ban.as_ref(), now) => Err(Code::RiderBanned),
        Some(_) => Err(Code::RiderBusy),
        None if payment::is_due(rider, terms.grace_ms, now) => Err(Code::PaymentDue),
        None if terms.method == Method::Card && rider.card.is_none() => Err(Code::CardMissing),
        None => Ok(()),
    }
}

/// Sets the rider's active booking.
pub fn begin(
    rider: &mut Rider,
    booking: BookingId,
    terms: PaymentTerms,
    now: WallMs,
) -> Result<(), Code> {
    can_book(rider, terms, now)?;
    rider.active = Some(booking);
    Ok(())
}

/// Sets the booking that replaces one that has just ended. A ban does not apply here, because it
/// does not end a ride.
pub fn go_on(rider: &mut Rider, booking: BookingId) {
    rider.active = Some(booking);
}

/// Clears the rider's active booking if it is this one.
pub fn finish(rider: &mut Rider, booking: BookingId) {
    if rider.active == Some(booking) {
        rider.active = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::payments::Unpaid;
    use proto::{PaymentId, TripId};

    #[test]
    fn a_debt_prevents_bookings_at_once_or_after_the_grace_period() {
        let ada = RiderId::of_name("ada");
        let mut rider = newcomer(ada, None, "ada".to_owned(), Profile::default());
        let terms = |method| PaymentTerms { method, grace_ms: 1_000 };
        let may = |rider: &Rider, now| can_book(rider, terms(Method::External), WallMs(now));
        assert_eq!(can_book(&rider, terms(Method::Card), WallMs(0)), Err(Code::CardMissing));
        let payment = PaymentId::of(TripId::from_raw(7));
        let unpaid = Unpaid { payment, opened_at: WallMs(100), failed: false };
        rider.unpaid = vec![unpaid];
        assert_eq!(may(&rider, 1_100), Ok(()));
        assert_eq!(may(&rider, 1_101), Err(Code::PaymentDue));
        rider.unpaid = vec![Unpaid { failed: true, ..unpaid }];
        assert_eq!(may(&rider, 101), Err(Code::PaymentDue));
    }
}
