//! What a ride loses below level 4 when it changes its region.

use proto::record::payments::Method;
use proto::record::phone_backup::RideCopy;
use proto::record::rides::booking::DeskDetails;
use proto::record::{Booking, Rider};

/// Removes the waived fee and the call taker from a booking that leaves.
pub(crate) fn strip_booking(booking: &mut Booking) {
    booking.follows_lost_car = None;
    let desk = booking.desk.take().map(|desk| DeskDetails { taken_by: None, ..*desk });
    booking.desk = desk.filter(|desk| *desk != DeskDetails::default()).map(Box::new);
}

/// Removes the same from the copy on a phone, and also the mark of an unbilled ride.
pub(crate) fn strip_copy(copy: &mut RideCopy) {
    strip_booking(&mut copy.booking);
    copy.booking.unbilled_ride = None;
    copy.trip.pickup_notes = None;
}

/// Chooses how a wallet ride is paid that arrives: by the wallet here if that covers it, then by a
/// saved card within the allowance, then in cash. Returns true if the method has changed.
pub(crate) fn choose_local_method(
    booking: &mut Booking,
    rider: &Rider,
    is_covered: bool,
    allowance_minor: u64,
) -> bool {
    let quote = &mut booking.quote;
    let is_reserved = rider.wallet.reserved.iter().any(|it| it.booking == booking.id);
    if booking.method != Method::Wallet || is_reserved || is_covered {
        return false;
    }
    let is_allowed = quote.total_minor <= allowance_minor;
    booking.method = if rider.card.is_some() && is_allowed { Method::Card } else { Method::Cash };
    quote.is_accepted = false; // The rider has accepted no charge to their card.
    booking.reserve_minor = 0;
    true
}
