//! The copies of people that another region sends, and the cards that it has charged.

use super::*;
use domain::machine::Machine;
use domain::payments::provider::{Intent, IntentState};
use domain::phone_backup::ride_copy;
use proto::PaymentId;
use proto::record::Payment;
use proto::record::logins::Person;
use proto::record::payments::PaymentState;
use proto::record::people::party::Party;
use proto::record::regions::PersonCopy;
use std::sync::atomic::Ordering::Relaxed;

/// A region sends all its people each day. Millions of them would make more entries than all rides.
#[tokio::test(start_paused = true)]
async fn only_a_copy_with_news_costs_a_log_entry() {
    let world = World::with_driver().await;
    let entries_for = async |copy: &PersonCopy| {
        let before = world.fakes.proposals.load(Relaxed);
        world.submit(Command::MergePerson { copy: Box::new(copy.clone()) }).await;
        world.fakes.proposals.load(Relaxed) - before
    };
    for party in [Party::Rider(ada()), Party::Driver(dee())] {
        let ours = Machine::read_copy(Person::Party(party), |key| world.fakes.get(key));
        // The sender always names the home region, which a region omits for its own people.
        let same = PersonCopy { home: Some(RegionId::FIRST), ..ours.unwrap().unwrap() };
        let mut newer = same.clone();
        newer.parts[0].0 = world.fakes.clock.wall().plus_ms(1);
        for (copy, entries) in [(&same, 0), (&newer, 1), (&newer, 0), (&same, 0)] {
            assert_eq!(entries_for(copy).await, entries, "{copy:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_charge_of_the_first_region_pays_the_ride_unless_it_was_a_refunded_fee() {
    let (reference, region) = ("pi_0".to_owned(), RegionId::new(2).unwrap());
    // Whether the first region has refunded its charge => the price, and the charges here
    for (fee_intent, total_minor, charges) in [(None, 400, 0), (Some(reference.clone()), 642, 1)] {
        let (first, second) = (World::with_driver().await, World::with_driver().await);
        let trip = first.start_trip().await;
        let (id, payment) = (trip.id, PaymentId::of(trip.id));
        let copy = ride_copy(
            first.record(Key::Rider(ada())),
            first.record(Key::Booking(trip.booking)),
            trip,
        );
        second.submit(Command::Restore { copy: Box::new(copy), region }).await;
        let end = TripStep::End(Default::default());
        second.submit(samples::step_trip_with(id, dee(), end, None, region)).await;
        let charged = Intent {
            reference: reference.clone(),
            state: IntentState::Succeeded,
            minor: Some(400),
        };
        *second.fakes.foreign_intent.lock() = Some(charged);

        advance(61_000).await;
        second.submit(Command::DecideSharedBill { payment, billed_in: None, fee_intent }).await;
        advance(1_000).await;
        let paid: Payment = second.record(Key::Payment(payment));
        let found = (paid.state, paid.total_minor, second.fakes.charges.load(Relaxed));
        assert_eq!(found, (PaymentState::Paid, total_minor, charges));
    }
}
