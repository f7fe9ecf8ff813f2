//! Tests of who gets which notification.

use super::*;
use proto::record::payments::Failure;
use proto::record::rides::booking::BookingOrigin;

const DECLINED: PaymentState = PaymentState::Failed(Failure::CardDeclined);

fn drafts(subject: Key, what: EventKind, records: &Records) -> Vec<Draft> {
    let event = Event { subject, what };
    source(&event).map(|_| notifications(&event, records, Country::UNKNOWN)).unwrap_or_default()
}

/// Returns the drafts for a change to `state`, if the payment of a fee of 6.42 is now as given.
fn of_payment(state: PaymentState, payment: Payment) -> Vec<Draft> {
    let bill = Some(Bill::Ride {
        fare: Fare { total_minor: 642, tax_minor: 42, ..Fare::default() },
        distance_m: 0,
        assumed_m: 0,
        measured_minor: 642,
        moving_ms: 0,
        paused_ms: 0,
        odometer_doubted: false,
    });
    let (subject, trip) =
        (Key::Payment(payment.id), Trip { bill, ..samples::trip(&samples::nth_offer(1)) });
    drafts(
        subject,
        EventKind::PaymentChanged { state, total_minor: 642, tax_minor: None },
        &Records::Payment(Box::new((trip, payment))),
    )
}

fn payment(state: PaymentState) -> Payment {
    Payment { state, ..samples::payment() }
}

#[test]
fn a_waiting_bill_reaches_its_payer_by_all_media_unless_they_have_answered() {
    let objected = PaymentState::Waiting(Wait::Objected);
    for (wait, message) in [
        (Wait::Notice { charge_at: WallMs(9) }, Message::BillWaiting),
        (Wait::Office, Message::BillReferred),
    ] {
        let state = PaymentState::Waiting(wait);
        let told = of_payment(state, payment(state));
        assert!(told.iter().map(|it| it.medium).eq([Medium::Push, Medium::Sms, Medium::Mail]));
        assert!(told.iter().all(|it| it.message == message && !may_go_to_passenger(it)));
        for answered in [objected, PaymentState::Paid] {
            assert_eq!(of_payment(state, payment(answered)), []);
        }
    }
    assert_eq!(of_payment(objected, payment(objected)), []);
}

#[test]
fn a_reduced_bill_is_requested_and_confirmed_with_its_new_amount() {
    let reduced = |state| {
        of_payment(state, Payment { total_minor: 400, attempt: 2, ..payment(state) })
            .remove(0)
            .values
    };
    assert_eq!(reduced(DECLINED)["total"], "4.00 EUR");
    let receipt = reduced(PaymentState::Paid);
    assert_eq!([&receipt["total"], &receipt["reduction"]], ["4.00 EUR", "2.42 EUR"]);
    assert_eq!([&receipt["billed"], &receipt["tax"]], ["6.42 EUR", "0.42 EUR"]);
}

#[test]
fn a_late_tip_is_never_due_and_does_not_repeat_the_receipt() {
    let id = PaymentId::of_tip(samples::trip_id(1));
    for state in [DECLINED, PaymentState::Paid] {
        assert_eq!(of_payment(state, Payment { id, ..payment(state) }), []);
    }
}

#[test]
fn each_party_hears_of_route_changes_by_others_and_the_rider_gets_one_sms() {
    let mut trip = samples::trip(&samples::nth_offer(1));
    let (from, to) = (Some(TripState::InProgress), TripState::InProgress);
    for (by, reason, media) in [
        (Initiator::Rider, Reason::StopsChanged, &[][..]),
        (Initiator::Driver, Reason::StopsChanged, &[Medium::Push, Medium::Sms]),
        (Initiator::System, Reason::StopsChanged, &[Medium::Push]),
        (Initiator::Driver, Reason::Undeliverable, &[]),
    ] {
        trip.transitions.push(Transition {
            sequence: 1,
            from,
            to,
            by,
            reason: Some(reason),
            at: WallMs(1),
            region: trip.region,
            staff: None,
            age_ms: None,
        });
        let records = Records::Trip(Box::new(trip.clone()));
        let told = drafts(Key::Trip(trip.id), EventKind::TripMoved { from, to, by }, &records);
        let (to_driver, to_rider): (Vec<_>, Vec<_>) =
            told.iter().partition(|it| it.to == Party::Driver(trip.driver));
        assert!(to_rider.iter().map(|it| &it.medium).eq(media), "{told:?}");
        assert_eq!(to_driver.len(), usize::from(by != Initiator::Driver), "{told:?}");
    }
}

#[test]
fn rider_and_driver_hear_that_a_wallet_ride_is_paid_in_cash() {
    let Offer { id: offer, driver, .. } = samples::nth_offer(1);
    let assigned = BookingState::Assigned { offer, driver, trip: samples::trip_id(1) };
    let booking = Booking { method: Method::Cash, ..samples::booking(assigned) };
    let (rider, changed) = (booking.rider, EventKind::PaymentMethodChanged { booking: booking.id });
    let told = drafts(Key::Rider(rider), changed, &Records::Booking(Box::new(booking)));
    assert!(told.iter().all(|it| it.message == Message::PaidInCashInstead));
    let pushes = told.iter().filter(|it| it.medium == Medium::Push);
    assert!(pushes.map(|it| it.to).eq([Party::Rider(rider), Party::Driver(driver)]));
}

#[test]
fn amounts_are_written_for_people() {
    assert_eq!([0, 600, 1_000, 2_550].map(percent), ["0", "6", "10", "25.5"]);
    assert_eq!([minutes(0), minutes(60), minutes(61)], ["1", "1", "2"]);
    assert_eq!(amount(18_600, "INR".parse().unwrap()), "186.00 INR");
}

#[test]
fn each_message_has_a_name_of_its_own() {
    let names: std::collections::BTreeSet<_> =
        Message::ALL.iter().map(|message| message.name()).collect();
    assert_eq!(names.len(), Message::ALL.len());
}

#[test]
fn a_search_that_was_lost_in_an_outage_is_reported_and_a_caller_gets_an_sms() {
    let by = Initiator::System;
    let told = |reason, origin| {
        let state = BookingState::Cancelled { by, reason: Some(reason) };
        let booking = Booking { origin, ..samples::booking(state) };
        let (subject, records) = (Key::Booking(booking.id), Records::Booking(Box::new(booking)));
        let all = drafts(subject, EventKind::BookingCancelled { by }, &records);
        all.into_iter().map(|draft| (draft.message, draft.medium)).collect::<Vec<_>>()
    };
    let [push, sms] = [Medium::Push, Medium::Sms].map(|medium| (Message::Lost, medium));
    assert_eq!(told(Reason::Outdated, BookingOrigin::App), [push]);
    assert_eq!(told(Reason::Outdated, BookingOrigin::Desk), [push, sms]);
    assert_eq!(told(Reason::Restored, BookingOrigin::Desk), []);
}
