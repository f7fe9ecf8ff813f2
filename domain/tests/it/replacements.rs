//! A rider who replaces their own booking has fewer rights than staff.

use crate::script::stored::apply_checked;
use crate::wallets::ada;
use domain::machine::{Machine, system};
use proto::record::command::{Command, Outcome};
use proto::record::events::event::{Event, EventKind};
use proto::record::payments::Method;
use proto::record::rides::booking::{BookingDetails, BookingOrigin};
use proto::{WallMs, codec};
use samples::{booking_id, dee};

/// Returns true if the replacement of a booking sends its passenger a confirmation.
fn is_confirmed(origin: BookingOrigin) -> bool {
    let mut machine = Machine::default();
    let mut apply = |command| {
        let applied = apply_checked(&mut machine, WallMs(1), &system(command));
        codec::decode::<Outcome>(&applied.outcome).unwrap().unwrap();
        applied.events
    };
    let terms = || samples::terms_paid_by(Method::Cash, 0);
    let [rider, ..] = samples::register(ada(), dee());
    apply(rider);
    apply(samples::create_booking(booking_id(1), ada(), terms()));
    let details = BookingDetails { origin, confirm_rides: 1, ..samples::details() };
    let draft = Ok(samples::draft(details, terms()));
    let replace =
        Command::ReplaceBooking { booking: booking_id(1), replacement: booking_id(2), draft };
    let mut events = apply(replace).into_iter().map(|it| codec::decode::<Event>(&it).unwrap());
    events.any(|event| matches!(event.what, EventKind::BookingConfirmed { .. }))
}

#[test]
fn only_a_replacement_by_staff_sends_an_sms() {
    assert!(is_confirmed(BookingOrigin::Desk));
    assert!(!is_confirmed(BookingOrigin::App));
}
