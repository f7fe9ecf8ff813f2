//! Drivers' money, in their own partitions. An adjustment changes the accounts, the statement and
//! the daybook in one place, so these always agree about what a driver has earned.

use super::{Effects, Machine};
use crate::payments::{daybook, earnings};
use crate::rides::driver;
use crate::seeded_bugs::SeededBug;
use proto::record::command::Outcome;
use proto::record::events::event::EventKind;
use proto::record::payments::{
    Adjustment, BalanceChange, Collection, Earning, EarningKind, HOLDS_MAX, PastAdjustment,
    Signature,
};
use proto::record::people::party::Party;
use proto::record::rides::driver::Kyc;
use proto::record::rides::trip::Earned;
use proto::record::{Ban, BanReason, Driver, Key};
use proto::{Code, DriverId, TripId, WallMs, codec};

/// Returns how a trip is paid, if its earnings are held.
fn collection_of(driver: &Driver, trip: TripId) -> Option<Collection> {
    driver.holds.iter().find(|hold| hold.trip == trip).map(|hold| hold.collection)
}

impl Machine {
    /// Holds what a trip has earned its driver, or subtracts what they owe of the cash. A driver
    /// with too many holds is banned, so that staff decide about them before there are more.
    pub(super) fn earn(
        &mut self,
        at: WallMs,
        id: DriverId,
        trip: TripId,
        earned: Earned,
        effects: &mut Effects,
    ) {
        let Some(driver) = self.drivers.edit(&id) else { return };
        let Some(posting) = earnings::earn(driver, trip, earned, at) else { return };
        if driver.holds.len() >= HOLDS_MAX {
            let ban = Ban { until: at.plus_ms(Kyc::DEFAULT_VALIDITY_MS), reason: BanReason::Holds };
            let mut events = Vec::new();
            driver::ban(driver, Some(ban), at, &mut events);
            effects.emit(Key::Driver(id), events);
        }
        self.post(id.slot(), earned.currency, posting);
        if self.seeded_bugs.has(SeededBug::EarningsNotHeld) {
            let _no_hold = self.change_balance(at, id, BalanceChange::Release(trip), None, effects);
        }
    }

    /// Applies a message from a payer's outbox. A hold ends when its fare is collected, or when
    /// nothing is left of it.
    pub(super) fn apply_earning(
        &mut self,
        at: WallMs,
        earning: Earning,
        effects: &mut Effects,
    ) -> Outcome {
        let Earning { payment, driver: id, minor, is_collected, kind, .. } = earning;
        let driver = self.drivers.edit(&id).ok_or(Code::DriverNotFound)?;
        let hold = collection_of(driver, payment.trip());
        if let Some((adjustment, posting)) = earnings::revise(driver, earning) {
            effects.list_adjustment(driver, adjustment, Some(payment.trip()), None);
            // Without a kind, the payer's partition has put the reduction into its own row.
            if kind.is_some() {
                effects.append_adjustment_row(driver, adjustment, Some(payment.trip()), hold);
            }
            self.post(id.slot(), adjustment.currency, posting);
        }
        let is_nothing_left = minor == 0 || kind == Some(EarningKind::FeeReturned);
        if payment.is_bill() && (is_collected || is_nothing_left) {
            let release = BalanceChange::Release(payment.trip());
            let _has_ended_before = self.change_balance(at, id, release, None, effects);
        }
        self.update_driver(at, id, effects, |_, _| Ok(()))
    }

    /// Changes a driver's balance. A change with a `signature` is one of staff, and enters the
    /// driver's list of adjustments.
    pub(super) fn change_balance(
        &mut self,
        at: WallMs,
        id: DriverId,
        change: BalanceChange,
        signature: Option<Signature>,
        effects: &mut Effects,
    ) -> Outcome {
        let driver = self.drivers.edit(&id).ok_or(Code::DriverNotFound)?;
        let trip = match change {
            BalanceChange::Release(trip) | BalanceChange::Withhold(trip) => Some(trip),
            BalanceChange::Post { .. } => None,
        };
        let hold = trip.and_then(|trip| collection_of(driver, trip));
        let (adjustment, posting) = earnings::adjust(driver, change)?;
        if signature.is_some() {
            effects.list_adjustment(driver, adjustment, trip, signature);
            if effects.rules.lists_all_money {
                effects.append_adjustment_row(driver, adjustment, trip, hold);
            }
        }
        self.post(id.slot(), adjustment.currency, posting);
        self.update_driver(at, id, effects, |_, _| Ok(()))
    }
}

impl Effects {
    /// Enters an adjustment that has been made in its driver's statement.
    fn list_adjustment(
        &mut self,
        driver: &mut Driver,
        adjustment: Adjustment,
        trip: Option<TripId>,
        signature: Option<Signature>,
    ) {
        driver.adjustments = driver.adjustments.saturating_add(1);
        let number = driver.adjustments;
        let at = self.time.at;
        let owed_minor = earnings::balance_with_held_earnings(driver, adjustment.currency);
        let past = PastAdjustment { number, at, adjustment, trip, signature, owed_minor };
        if self.rules.reports_drivers_work {
            let adjusted = EventKind::DriverAdjusted { adjustment, trip, city: driver.city };
            self.emit(Key::Driver(driver.id), [adjusted]);
        }
        let key = Key::Adjustment(driver.id, at, self.time.position);
        self.archive(Party::Driver(driver.id), key, codec::encode(&past));
    }

    fn append_adjustment_row(
        &mut self,
        driver: &Driver,
        adjustment: Adjustment,
        trip: Option<TripId>,
        hold: Option<Collection>,
    ) {
        if let Some(row) = daybook::adjustment_row(driver, adjustment, trip, hold, self.time.at) {
            self.append_daybook_row(self.time.at, &row);
        }
    }
}
