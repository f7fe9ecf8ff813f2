//! What a dispatcher or a rider changes in a booking that exists: who travels, the note, the price
//! and the tip, a search that begins again, and another time, place or class.

use super::{cancel, check_searching, successor};
use crate::pricing::limit::Limit;
use crate::pricing::{fare, sponsor};
use proto::code::Refusal;
use proto::record::Reason;
use proto::record::command::BookingChanges;
use proto::record::events::event::EventKind;
use proto::record::payments::Method;
use proto::record::pricing::fare::Quote;
use proto::record::rides::booking::{BookingOrigin, DeskDetails, Passenger, PriceAuthor};
use proto::record::rides::delivery::ProofRule;
use proto::record::rides::trip::RiderCard;
use proto::record::{Attempt, Booking, BookingState, Initiator, Rider};
use proto::{BookingId, Code, WallMs};

/// Changes the named values of a booking. `news` gets the events of which its rider or driver must
/// be told.
///
/// # Errors
/// `BOOKING_ENDED` after its end, and `BAD_REQUEST` for an amount outside its [`Limit`].
pub fn change(
    booking: &mut Booking,
    changes: BookingChanges,
    at: WallMs,
    news: &mut Vec<EventKind>,
) -> Result<(), Code> {
    if booking.state.is_over() {
        return Err(Code::BookingEnded);
    }
    let BookingChanges { passenger, note, reference, agreed_minor, tip_minor, staff } = changes;
    let before = booking.quote;
    booking.quote =
        reprice_quote(before, agreed_minor, tip_minor).map_err(|refusal| refusal.code)?;
    let is_repriced = booking.quote.agreed_minor != before.agreed_minor;
    if is_repriced {
        // Only staff name a price, and they can't accept it for the payer.
        booking.quote.original = Some(before.baseline());
    }
    if let Some(new) = &passenger {
        let generation = link_generation(booking, new.as_ref());
        // No SMS has gone to a new number yet.
        booking.sms_failed &= generation == booking.link_generation;
        booking.link_generation = generation;
    }
    let old = *booking.desk.take().unwrap_or_default();
    let mut new = old.clone();
    new.passenger = passenger.unwrap_or(new.passenger);
    new.note = note.unwrap_or(new.note);
    new.reference = reference.unwrap_or(new.reference);
    if is_repriced {
        new.price_author = staff.clone().map(|staff| PriceAuthor { staff, at });
    }
    if (is_repriced || new.note != old.note)
        && matches!(booking.state, BookingState::Assigned { .. })
    {
        news.push(EventKind::JobChanged { booking: booking.id });
    }
    booking.desk = (new != DeskDetails::default()).then(|| Box::new(new));
    news.extend(staff.and_then(|_| redirection(old.passenger.as_ref(), booking)));
    Ok(())
}

/// Returns the event for a booking whose SMS and tracking link go to another number than `before`.
/// Its rider is told, because staff could enter their own number to follow the ride.
pub fn redirection(before: Option<&Passenger>, booking: &Booking) -> Option<EventKind> {
    let phone = booking.passenger()?.phone.as_ref()?;
    let is_new = before.and_then(|it| it.phone.as_ref()) != Some(phone);
    is_new.then_some(EventKind::PassengerChanged { booking: booking.id })
}

/// Returns the generation of a booking's tracking links once it has this passenger. Links have gone
/// to the old passenger's number, which may have been a wrong one, so another number revokes them.
fn link_generation(booking: &Booking, new: Option<&Passenger>) -> u32 {
    let sent_to = booking.passenger().and_then(|passenger| passenger.phone.as_ref());
    if sent_to.is_some() && sent_to != new.and_then(|it| it.phone.as_ref()) {
        booking.link_generation.saturating_add(1)
    } else {
        booking.link_generation
    }
}

/// Gives an edited booking what staff cannot enter: the tracking links, the code of a delivery, the
/// sponsor, and the rider's tip, unless that is above the limit for the new fare.
pub fn inherit(next: &mut Booking, old: &Booking) {
    next.replaces = Some(old.id);
    next.link_generation = link_generation(old, next.passenger());
    // An edit sends the agreed price again, and that does not make the editor its author.
    if let (Some(new), Some(before)) = (&mut next.desk, &old.desk)
        && next.quote.agreed_minor == old.quote.agreed_minor
    {
        new.price_author.clone_from(&before.price_author);
    }
    if let Some(taker) = old.desk.as_ref().and_then(|desk| desk.taken_by.clone()) {
        next.desk.get_or_insert_default().taken_by = Some(taker);
    }
    if let (Some(new), Some(old)) = (&mut next.delivery, &old.delivery)
        && matches!((new.proof, old.proof), (ProofRule::Code(_), ProofRule::Code(_)))
    {
        new.proof = old.proof;
    }
    let is_same_currency = next.quote.tariff.currency == old.quote.tariff.currency;
    if next.quote.sponsor.is_none() && is_same_currency {
        next.quote.sponsor = old.quote.sponsor;
        let tip_minor = next.quote.tip_minor.map_or(0, u64::from);
        let price_minor = next.reserve_minor.saturating_sub(tip_minor);
        next.reserve_minor -= sponsor::share_minor(&next.quote, price_minor);
    }
    if next.quote.tip_minor.is_none()
        && is_same_currency
        && Limit::of_tip(&next.quote).allows(old.quote.tip_minor)
    {
        next.quote.tip_minor = old.quote.tip_minor;
        if next.method == Method::Wallet {
            next.reserve_minor += old.quote.tip_minor.map_or(0, u64::from);
        }
    }
}

/// Returns a quote with a new agreed price and a new tip. `None` keeps one, and `Some(None)`
/// removes it. The error has the name of an amount that is not allowed, and its limit.
pub fn reprice_quote(
    quote: Quote,
    agreed_minor: Option<Option<u32>>,
    tip_minor: Option<Option<u32>>,
) -> Result<Quote, Refusal> {
    let checked = |code, field, limit: Limit, new: Option<Option<u32>>, old| match new {
        Some(new) if !limit.allows(new) => Err(limit.refusal(code, field)),
        new => Ok(new.unwrap_or(old)),
    };
    let agreed_minor = checked(
        Code::InvalidAgreedPrice,
        "agreed_minor",
        Limit::of_agreed(&quote),
        agreed_minor,
        quote.agreed_minor,
    )?;
    let quote = fare::with_total(Quote { agreed_minor, ..quote });
    let tip_minor =
        checked(Code::InvalidTip, "tip_minor", Limit::of_tip(&quote), tip_minor, quote.tip_minor)?;
    Ok(Quote { tip_minor: tip_minor.filter(|minor| *minor > 0), ..quote })
}

/// Returns what the driver sees of the person whom they meet.
pub fn card(booking: &Booking, rider: Option<&Rider>) -> RiderCard {
    let note = booking.desk.as_ref().and_then(|desk| desk.note.clone());
    let (name, phone, quiet_ride) = match (booking.passenger(), rider) {
        (Some(passenger), _) => {
            // Without a number of the passenger, the driver calls the one who booked.
            let phone = passenger.phone.as_ref().or(rider.and_then(|it| it.profile.phone.as_ref()));
            (passenger.name.clone(), phone.cloned(), false)
        }
        (None, Some(Rider { name, profile, .. })) => {
            (name.clone(), profile.phone.clone(), profile.quiet_ride)
        }
        (None, None) => Default::default(),
    };
    let rating = rider.filter(|_| booking.passenger().is_none()).map(|rider| rider.rating);
    RiderCard { name, phone, quiet_ride, note, rating: rating.unwrap_or_default() }
}

/// Replaces a booking that searches or has expired. The new one also asks the drivers who have
/// declined.
pub fn search_again(
    booking: &mut Booking,
    id: BookingId,
    attempts: &[Attempt],
    at: WallMs,
    events: &mut Vec<EventKind>,
) -> Result<Booking, Code> {
    if booking.state != BookingState::Expired || booking.replaced_by.is_some() {
        check_searching(booking)?;
        if booking.is_hail() {
            return Err(Code::BookingAssigned);
        }
        cancel(booking, Initiator::System, Some(Reason::SearchAgain), attempts, events)?;
    }
    let mut next = successor(booking, id, at, events);
    (next.replacements, next.passed_over) = (0, Vec::new());
    // The payer no longer expects a ride that has expired.
    next.quote.is_accepted &= booking.state != BookingState::Expired;
    next.preassigned = None; // The rider must not wait for the promised driver a second time.
    // A booking by SMS does not get the rights of the desk, because its sender may be forged.
    if next.origin == BookingOrigin::App {
        next.origin = BookingOrigin::Desk;
    }
    Ok(next)
}
