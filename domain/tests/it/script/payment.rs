//! Scripts for payments: the commands of `machine`, and those that move money. The archive keeps
//! settled payments, which refunds need.

use super::machine::{apply, say};
use super::names::{booking, driver, quote, rider, shorten, trip};
use super::stored::Stored;
use crate::script::stored::apply_checked;
use domain::machine::Machine;
use domain::payments::accounts::merge;
use proto::machine::{Applied, StateMachine};
use proto::record::command::{Command, Idempotency, Proposal, TripStep};
use proto::record::payments::{
    Accounts, Adjustment, AdjustmentKind, BalanceChange, Card, Charge, Failure, Method, Payment,
    Refunds, Signature,
};
use proto::record::payments::{Earning, Standing};
use proto::record::rides::booking::Terms;
use proto::record::rides::trip::Ended;
use proto::record::{Driver, Key, Offer, Rider, Trip};
use proto::{PaymentId, WallMs, codec};
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Stage {
    machine: Machine,
    offers: BTreeMap<String, Offer>,
    archive: BTreeMap<PaymentId, Payment>,
}

pub(crate) fn interpret(lines: &[&str]) -> Vec<Vec<String>> {
    let mut stage = Stage::default();
    let mut stored = Stored::default();
    let step = |line: &&str| match stage.apply(line) {
        Ok(applied) => {
            stored.follow(&mut stage.machine, &applied).unwrap();
            say(&applied)
        }
        Err(shown) => shown,
    };
    let outputs = lines.iter().map(step).collect();
    stored.restart(&stage.machine);
    outputs
}

impl Stage {
    /// Applies the command of a line. The error is the response to a query, which is no command.
    pub(super) fn apply(&mut self, line: &str) -> Result<Applied, Vec<String>> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let at = WallMs(words[0].strip_suffix("ms").unwrap().parse().unwrap());
        let key = words.iter().position(|word| *word == "key");
        let number = |place: usize| words[place].parse().unwrap();
        let idempotency = key.map(|place| Idempotency {
            key: number(place + 1),
            body: number(place + 2),
            version: None,
        });
        match &words[1..key.unwrap_or(words.len())] {
            ["accounts"] => Err(self.accounts()),
            ["debts", who] => Err(vec![self.debts(who)]),
            ["balance", who] => {
                let driver: Driver = self.read(Key::Driver(driver(who)));
                Err(vec![format!("{:?}", driver.balances)])
            }
            words => {
                let Some(command) = self.parse(words) else {
                    return apply(&mut self.machine, &mut self.offers, line);
                };
                let proposal = codec::encode(&Proposal::new(idempotency, command));
                let applied = apply_checked(&mut self.machine, at, &proposal);
                self.machine.check_invariants();
                for (key, value) in &applied.archived {
                    if let Ok(Key::Payment(id)) = Key::from_bytes(key) {
                        self.archive.insert(id, codec::decode(value).unwrap());
                    }
                }
                Ok(applied)
            }
        }
    }

    /// Returns the command of a line. `None` if it is not about payments.
    fn parse(&self, words: &[&str]) -> Option<Command> {
        let payment = |name: &str| PaymentId::of(trip(&name.replace('p', "t")));
        let some = |name: &str| (name != "none").then(|| name.to_owned());
        Some(match words {
            ["card", who, method] => {
                Command::SetCard { rider: rider(who), card: Some(card("stripe", method)) }
            }
            ["card", who, method, provider] => {
                Command::SetCard { rider: rider(who), card: Some(card(provider, method)) }
            }
            ["no-card", who] => Command::SetCard { rider: rider(who), card: None },
            ["book-by-card", of, who] => book(of, who, Method::Card),
            ["book-in-cash", of, who] => book(of, who, Method::Cash),
            ["cash", name, who, report] => {
                let step = TripStep::Cash { paid: *report == "paid" };
                samples::step_trip(trip(name), driver(who), step)
            }
            // The release of the driver, with what the trip has earned.
            ["pay-driver", offer, name] => {
                let trip: Trip = self.read(Key::Trip(trip(name)));
                let earned = domain::rides::trip::earned_amounts(&trip);
                let ended =
                    Some(Ended { trip: trip.id, state: trip.state, earned, is_street: false });
                let Offer { id, driver, .. } = self.offers[*offer];
                samples::release(driver, id, ended)
            }
            ["intent", name, intent] => Command::SetIntent {
                payment: payment(name),
                intent: (*intent).to_owned(),
                replaces: None,
            },
            ["intent", name, intent, "for", old] => Command::SetIntent {
                payment: payment(name),
                intent: (*intent).to_owned(),
                replaces: Some((*old).to_owned()),
            },
            ["charged", name] => {
                Command::RecordCharge { payment: payment(name), result: Charge::Paid }
            }
            ["declined", name, attempt] => {
                let why = Failure::CardDeclined;
                let result = Charge::Failed { attempt: attempt.parse().unwrap(), why };
                Command::RecordCharge { payment: payment(name), result }
            }
            ["pay-again", name] => {
                Command::PayAgain { payment: payment(name), cancelled: None, card: None }
            }
            ["pay-again", name, cancelled] => {
                Command::PayAgain { payment: payment(name), cancelled: some(cancelled), card: None }
            }
            ["write-off", name, intent] => {
                Command::WriteOff { payment: payment(name), intent: some(intent) }
            }
            ["refund", name, minor] => {
                let payment = Box::new(self.payment(payment(name)));
                Command::StartRefund { payment, minor: minor.parse().ok(), extras_minor: None }
            }
            ["refunded", name, n] => settled(payment(name), n, true),
            ["not-refunded", name, n] => settled(payment(name), n, false),
            ["release-hold", who, name] => adjust(who, BalanceChange::Release(trip(name))),
            ["withhold", who, name] => adjust(who, BalanceChange::Withhold(trip(name))),
            ["collected", who, name] => {
                let (payment, driver) = (PaymentId::of(trip(name)), driver(who));
                let whole =
                    Earning { minor: u64::MAX, is_collected: true, ..samples::payment().earning() };
                Command::ApplyEarning { earning: Earning { payment, driver, ..whole } }
            }
            ["adjust", who, kind, minor, force @ ..] => {
                let kind = match *kind {
                    "credit" => AdjustmentKind::Credit,
                    "debit" => AdjustmentKind::Debit,
                    "deposit" => AdjustmentKind::Deposit,
                    _ => AdjustmentKind::Payout,
                };
                let currency = quote().tariff.currency;
                let adjustment = Adjustment { kind, minor: minor.parse().unwrap(), currency };
                adjust(who, BalanceChange::Post { adjustment, force: force == ["forced"] })
            }
            _ => return None,
        })
    }

    pub(super) fn read<T: serde::de::DeserializeOwned>(&self, key: Key) -> T {
        codec::decode(&self.machine.read(&key.to_bytes()).unwrap()).unwrap()
    }

    /// Returns a payment, also a settled one.
    pub(super) fn payment(&self, id: PaymentId) -> Payment {
        self.archive.get(&id).cloned().unwrap_or_else(|| self.read(Key::Payment(id)))
    }

    /// Returns the accounts of all slots together.
    fn accounts(&self) -> Vec<String> {
        let mut all = Accounts::default();
        for (key, value) in self.machine.scan(None, usize::MAX) {
            if matches!(Key::from_bytes(&key), Ok(Key::Accounts(_))) {
                merge(&mut all, &codec::decode(&value).unwrap());
            }
        }
        let mut lines = Vec::new();
        for ((account, currency), sum) in &all.sums {
            lines.push(format!("{} {sum} {currency}", account.as_str()));
        }
        lines
    }

    fn debts(&self, who: &str) -> String {
        let rider: Rider = self.read(Key::Rider(rider(who)));
        let debt = |it: &proto::record::payments::Unpaid| {
            format!(
                "{} {}",
                it.payment,
                if it.standing == Standing::Debt { "failed" } else { "processing" }
            )
        };
        shorten(rider.unpaid.iter().map(debt).collect::<Vec<_>>().join(", "))
    }
}

/// Books a ride. A payment without a result prevents bookings after a second.
fn book(of: &str, who: &str, method: Method) -> Command {
    let terms = Terms { quote: quote(), ..samples::terms_paid_by(method, 1_000) };
    samples::create_booking(booking(of), rider(who), terms)
}

fn card(provider: &str, method: &str) -> Card {
    Card { provider: provider.into(), method: method.into(), ..samples::card() }
}

fn settled(payment: PaymentId, number: &str, refunded: bool) -> Command {
    Command::SettleRefund { payment, number: number.parse().unwrap(), refunded }
}

/// Formats a payment in one line.
pub(super) fn brief(it: &Payment) -> String {
    let card = it.card.as_ref().map_or("no card", |card| card.method.as_str());
    let intent = it.intent.as_deref().unwrap_or("no intent");
    format!(
        "{} {:?} {} by {card}, {intent}, attempt {}",
        it.id, it.state, it.total_minor, it.attempt
    )
}

/// Formats refunds in one line.
pub(super) fn brief_refunds(it: &Refunds) -> String {
    let Refunds { payment, number, minor, state, refunded_minor, paid_minor, .. } = it;
    format!(
        "{payment} refund {number} of {minor} {state:?}, {refunded_minor} of {paid_minor} in all"
    )
}

fn adjust(who: &str, change: BalanceChange) -> Command {
    Command::AdjustBalance { driver: driver(who), change, signature: Signature::default() }
}
