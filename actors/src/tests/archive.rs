//! Payments whose records may be in the archive database.

use super::*;
use domain::payments::payment::REFUNDABLE_MS;
use proto::PaymentId;
use proto::record::payments::{PaymentState, Returned};
use proto::rpc::{GetPayments, LookUpPayment};
use std::sync::atomic::Ordering;

async fn paid_ride() -> (World, PaymentId) {
    let world = World::with_driver().await;
    let trip = world.start_trip().await;
    world.end_trip(&trip).await.unwrap();
    advance(1_000).await;
    (world, PaymentId::of(trip.id))
}

#[tokio::test(start_paused = true)]
async fn an_audit_does_not_post_refunds_whose_record_may_be_lost() {
    let (world, payment) = paid_ride().await;
    *world.fakes.returned.lock() = Returned { refunded_minor: 100, disputed_minor: 0 };
    // Only after the time for refunds can their record have been in the database.
    for (lost_after_ms, posted_minor) in [(REFUNDABLE_MS, None), (0, Some(100))] {
        let lost_at = world.fakes.clock.wall().plus_ms(lost_after_ms);
        *world.fakes.archive_lost_at.lock() = Some(lost_at);
        let reply = world.request(LookUpPayment { payment, audit: true }).await.unwrap();
        assert_eq!(reply.refunds.map(|it| it.refunded_minor), posted_minor);
        advance(100).await;
    }
}

/// A rider must pay an old debt before they can book, and the key of its refunds is as old.
#[tokio::test(start_paused = true)]
async fn a_payment_that_was_just_paid_is_read_without_the_database() {
    let (world, payment) = paid_ride().await;
    world.fakes.is_archive_down.store(true, Ordering::Relaxed);
    let reply = world.request(LookUpPayment { payment, audit: false }).await.unwrap();
    assert_eq!((reply.payment.state, reply.refunds), (PaymentState::Paid, None));

    let read = |id| world.request(GetPayments { slot: payment.slot(), payments: vec![id] });
    assert_eq!(read(payment).await.map(|found| found.len()), Ok(1));
    let tip = read(PaymentId::of_tip(payment.trip())).await;
    assert_eq!(tip.map(|found| found.len()), Err(Code::Retry), "an outage is no absence");
}
