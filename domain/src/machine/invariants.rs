//! Invariants between the records.

use super::Machine;
use crate::payments::payment;
use crate::rides::booking::{self, reassign, schedule};
use crate::rides::itinerary;
use crate::seeded_bugs::SeededBug;
use proto::record::payments::{Account, PaymentState, UNPAID_MAX};
use proto::record::pricing::fare::Currency;
use proto::record::rides::itinerary::Action;
use proto::record::{BookingState, Driver, TripState};
use proto::{PaymentId, Slot};
use std::collections::{BTreeMap, BTreeSet};

impl Machine {
    /// Asserts the invariants between the records, after every command.
    ///
    /// # Panics
    /// If one is violated. That is a bug, never a client's mistake.
    pub fn check_invariants(&self) {
        for rider in self.riders.values() {
            let mut listed = BTreeSet::new();
            for id in rider.bookings() {
                assert!(listed.insert(id), "{rider:?} holds {id} twice");
                let booking = &self.bookings[&id];
                assert_eq!(booking.rider, rider.id, "{id} belongs to another rider");
                assert!(!booking.state.is_over(), "{} holds {id}, which has ended", rider.id);
                let is_later = booking.state == BookingState::Scheduled;
                let is_aside = is_later || rider.beside.contains(&id);
                assert!(booking.delivery.is_none() || rider.beside.contains(&id), "{booking:?}");
                assert_eq!(rider.active == Some(id), !is_aside, "{rider:?} and {booking:?}");
            }
        }
        for booking in self.bookings.values() {
            let pending = booking::pending(booking).count();
            let assigned = matches!(booking.state, BookingState::Assigned { .. });
            let offers = booking.state == BookingState::Offering;
            assert!(assigned || offers == (pending > 0), "{booking:?}");
            for trip in reassign::former(booking).map(|(_, trip)| &self.trips[&trip]) {
                assert_eq!(trip.state, TripState::Cancelled, "{booking:?} has replaced {trip:?}");
                assert_eq!(trip.booking, booking.id, "{trip:?}");
            }
            if let BookingState::Assigned { trip, driver, .. } = booking.state {
                let created = &self.trips[&trip];
                assert_eq!((created.booking, created.driver), (booking.id, driver), "{booking:?}");
                assert!(!created.state.is_over(), "{trip} is over, but its booking is not");
                let has_pending = pending > 0;
                assert!(pending <= 1, "{booking:?} has several pending offers");
                assert!(
                    !has_pending || created.state == TripState::Assigned,
                    "{booking:?} still asks"
                );
            }
        }
        for trip in self.trips.values() {
            let booking = &self.bookings[&trip.booking];
            let knows = reassign::trips(booking).any(|id| id == trip.id);
            assert!(knows, "{trip:?} can't move to the archive with {booking:?}");
        }
        self.drivers.values().for_each(|driver| self.check_jobs(driver));
        let due = self.bookings.values().filter_map(|it| Some((schedule::due(it)?, it.id)));
        assert_eq!(BTreeSet::from_iter(self.due.iter()), due.collect(), "`due` is wrong");
        for queue in self.queues.values() {
            crate::matching::queue::check_invariants(queue);
        }
        let changes = self.stamps.values().map(|stamps| stamps.position).zip(self.stamps.ids());
        assert_eq!(self.changes, changes.collect(), "`changes` is wrong");
        self.check_indexes();
        self.check_payments();
        self.check_wallets();
        for key in self.keys() {
            assert_eq!(self.open.contains(&key), self.is_open(key), "`open` is wrong for {key:?}");
        }
        let ended = self.bookings.values().filter_map(|booking| {
            Some((crate::rides::history::ended_at(booking, |id| self.trips.get(&id))?, booking.id))
        });
        assert_eq!(BTreeSet::from_iter(self.ended.iter()), ended.collect(), "`ended` is wrong");
    }

    /// The jobs of a driver fit together, and each has both its stops once, the pickup first.
    fn check_jobs(&self, driver: &Driver) {
        let fit = itinerary::are_compatible(&driver.vehicle, &driver.jobs);
        assert!(fit || self.seeded_bugs.has(SeededBug::HoldIgnoresRoom), "{driver:?}");
        let asked = driver.jobs.iter().filter(|job| job.trip().is_none());
        assert!(asked.count() <= 1, "{driver:?} has several jobs without a trip");
        assert_eq!(driver.order.len(), 2 * driver.jobs.len(), "{driver:?}");
        for job in &driver.jobs {
            let own = driver.order.iter().filter(|(of, _)| *of == job.offer.id);
            let actions = own.map(|(_, action)| *action);
            assert!(actions.eq([Action::Pickup, Action::Dropoff]), "{driver:?}");
        }
    }

    /// The account `wallets` of each slot has the balances of its riders, and only open bookings
    /// set money aside.
    fn check_wallets(&self) {
        let mut unexplained: BTreeMap<(Slot, Currency), i64> = BTreeMap::new();
        for (slot, accounts) in self.accounts.iter() {
            let own = accounts.sums.iter().filter(|((account, _), _)| *account == Account::Wallets);
            unexplained.extend(own.map(|((_, currency), sum)| ((*slot, *currency), *sum)));
        }
        for rider in self.riders.values() {
            for (currency, minor) in &rider.wallet.balances {
                *unexplained.entry((rider.id.slot(), *currency)).or_default() += minor;
            }
            for id in rider.wallet.reserved.iter().map(|reservation| reservation.booking) {
                assert!(rider.bookings().any(|open| open == id), "{id} has ended: {rider:?}");
            }
        }
        assert!(unexplained.values().all(|minor| *minor == 0), "wallets differ: {unexplained:?}");
    }

    /// The accounts of each slot are balanced, and its riders owe what is unpaid. A waiting bill
    /// has a deadline that the leader will find, or else stays among the live payments, which are
    /// the office's list.
    fn check_payments(&self) {
        let due = self.payments.values().filter_map(|it| Some((payment::deadline(it)?, it.id)));
        assert_eq!(
            BTreeSet::from_iter(self.payments_due.iter()),
            due.collect(),
            "a deadline is lost"
        );
        let mut owed: BTreeMap<(Slot, Currency), i64> = BTreeMap::new();
        for payment in self.payments.values() {
            assert!(!payment.state.is_settled(), "{payment:?} has not left the state");
            assert!(payment.total_minor <= payment.billed_minor, "{payment:?} is above its bill");
            let is_shared = self.shared_bills.contains_key(&payment.id);
            assert!(
                is_shared || payment.state != PaymentState::AwaitsRegion,
                "{payment:?} is stuck"
            );
            if payment.id.is_bill() {
                let minor = i64::try_from(payment.total_minor).unwrap_or(i64::MAX);
                *owed.entry((payment.id.slot(), payment.currency)).or_default() += minor;
            }
        }
        let mut receivable = BTreeMap::new();
        for (slot, accounts) in self.accounts.iter() {
            let mut totals: BTreeMap<Currency, i64> = BTreeMap::new();
            for ((account, currency), sum) in &accounts.sums {
                *totals.entry(*currency).or_default() += sum;
                if *account == Account::Receivable {
                    receivable.insert((*slot, *currency), *sum);
                }
            }
            assert!(
                totals.values().all(|total| *total == 0),
                "{slot:?} is not balanced: {accounts:?}"
            );
        }
        assert_eq!(receivable, owed, "the accounts do not have what is unpaid");
        for rider in self.riders.values() {
            let unpaid = self.payments.values().filter(|payment| payment.payer == rider.id);
            let unpaid: BTreeSet<PaymentId> = unpaid.map(|payment| payment.id).collect();
            let known: BTreeSet<PaymentId> =
                rider.unpaid.iter().map(|unpaid| unpaid.payment).collect();
            assert_eq!(unpaid, known, "{} has other debts", rider.id);
            assert!(unpaid.len() <= 2 * UNPAID_MAX, "{} has too many debts", rider.id);
        }
    }
}
