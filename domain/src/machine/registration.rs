//! Registers riders and drivers, also with what they bring from another system. An import may be
//! repeated at any time, so nothing here depends on an idempotency key.

use super::{Effects, Machine};
use crate::payments::wallet::{self, Movement};
use crate::rides::{driver, rider};
use proto::record::brought::Brought;
use proto::record::command::{Entity, Outcome};
use proto::record::notifications::{Contacts, Private};
use proto::record::payments::{Adjustment, AdjustmentKind, BalanceChange, Signature};
use proto::record::people::party::Party;
use proto::record::pricing::fare::Currency;
use proto::record::wallet::Cause;
use proto::record::{Driver, Key, Rider};
use proto::{Code, WallMs};

impl Machine {
    pub(super) fn register_rider(
        &mut self,
        mut new: Rider,
        brought: Option<Box<Brought>>,
        effects: &mut Effects,
    ) -> Outcome {
        let id = new.id;
        if let Some(Brought { rating, ban, mail, tier, card }) = brought.map(|it| *it) {
            new = Rider { rating, ban, tier, card, opened_in: Some(Vec::new()), ..new };
            self.bring_mail(Party::Rider(id), mail);
        }
        let mut events = Vec::new();
        let rider = rider::register(self.riders.get(&id).as_deref(), new, &mut events)?;
        self.riders.insert(id, rider.clone());
        effects.emit(Key::Rider(id), events);
        Ok(Entity::Rider(Box::new(rider)))
    }

    pub(super) fn register_driver(
        &mut self,
        mut new: Driver,
        brought: Option<Box<Brought>>,
        effects: &mut Effects,
    ) -> Outcome {
        let id = new.id;
        if let Some(Brought { rating, ban, mail, .. }) = brought.map(|it| *it) {
            new = Driver { rating, ban, ..new };
            self.bring_mail(Party::Driver(id), mail);
        }
        let mut events = Vec::new();
        let driver = driver::register(self.drivers.get(&id), new, &mut events)?;
        self.drivers.insert(id, driver.clone());
        effects.emit(Key::Driver(id), events);
        Ok(Entity::Driver(Box::new(driver)))
    }

    fn bring_mail(&mut self, party: Party, mail: Option<Private>) {
        if mail.is_some() && !self.exists(party) {
            let mut contacts = Contacts::default();
            contacts.contact.mail = mail;
            self.contacts.insert(party, contacts);
        }
    }

    /// Posts an opening balance as money that the firm has received or paid out itself. So it is
    /// no earning of the day on which it was imported.
    pub(super) fn open_balance(
        &mut self,
        at: WallMs,
        party: Party,
        (currency, minor): (Currency, i64),
        signature: Signature,
        effects: &mut Effects,
    ) -> Outcome {
        match party {
            Party::Rider(id) => self.update_wallet(at, id, effects, |rider| {
                // A wallet forgets a currency at 0, so the balance alone cannot tell.
                let is_empty = wallet::balance(&rider.wallet, currency) == 0;
                let opened =
                    rider.opened_in.as_mut().filter(|it| is_empty && !it.contains(&currency));
                let Some(opened) = opened else { return Ok(None) };
                opened.push(currency);
                let cause =
                    if minor < 0 { Cause::Debit(signature) } else { Cause::Credit(signature) };
                Ok(Some(Movement { rider: id, cause, change_minor: minor, currency }))
            }),
            Party::Driver(id) => {
                let driver = self.drivers.get(&id).ok_or(Code::DriverNotFound)?;
                if driver.balances.contains_key(&currency) {
                    return Ok(Entity::Driver(Box::new(driver.clone())));
                }
                let kind = if minor < 0 { AdjustmentKind::Payout } else { AdjustmentKind::Deposit };
                let adjustment = Adjustment { kind, minor: minor.unsigned_abs(), currency };
                let change = BalanceChange::Post { adjustment, force: true };
                self.change_balance(at, id, change, Some(signature), effects)
            }
        }
    }
}
