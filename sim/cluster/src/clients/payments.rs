//! How riders pay in a storm: they save a card, follow the payment after a ride, and pay again
//! after a decline. An operator refunds some payments. At the end, the provider's statement shows
//! what was really charged.

use super::{City, settled, text};
use crate::clients::phone::{Party, Phone, Refused, get_once};
use crate::invariants::Broken;
use crate::world::libc_overrides;
use crate::world::provider::SimulatedProvider;
use api::{Books, Payment, PaymentStatus};
use proto::{PaymentId, RiderId, TripId};
use serde_json::{Value, json};
use sim_harness::checker::Violation;
use sim_harness::checker::payments::{PaymentLaw, judge_payments};
use sim_harness::history::{PaymentSeen, Read, Seen, What};
use sim_harness::money::Money;
use sim_harness::payments::TestCard;
use sim_harness::payments::records::{PaymentsAtEnd, total, unbalanced};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// How often a payment is read.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How many times a rider looks at a payment before they book again.
const LOOKS: usize = 6;
/// The percentage of paid payments that an operator refunds by half.
const REFUNDED: u32 = 30;
/// The clients stop this long before the end of the run, because phones give up then.
const LEFT_AT_END: Duration = Duration::from_secs(5);

/// A rider who pays by card.
pub struct Payer {
    city: Rc<City>,
    provider: Arc<SimulatedProvider>,
    me: RiderId,
    operator: Phone,
}

/// Lets riders pay by card, and waits until all nodes know it.
pub async fn accept_cards(city: &City) {
    if city.cluster.provider().is_none() {
        return;
    }
    let mut phone = city.phone("treasurer");
    let policy = settled("reading the policy", phone.get("/v1/policy").await);
    let set = json!({ "payment_methods": ["CARD"] });
    let change = json!({ "version": policy["version"], "set": set });
    settled("accepting cards", phone.send("PATCH", "/v1/policy", change).await);
    for node in city.cluster.running() {
        super::until("a node accepts cards", async || {
            let (_, view) = get_once(node, "/v1/policy").await.ok()?;
            (view["policy"]["payment_methods"] == set["payment_methods"]).then_some(())
        })
        .await;
    }
}

impl Payer {
    /// Saves a card for rider number `n`. `None` if nobody pays by card in this run.
    pub async fn with_card(
        city: &Rc<City>,
        phone: &mut Phone,
        me: RiderId,
        n: usize,
    ) -> Option<Self> {
        let provider = Arc::clone(city.cluster.provider()?);
        let card = match n % 4 {
            1 => TestCard::DeclinedAtFirst,
            2 => TestCard::Authenticated,
            _ => TestCard::Pays,
        };
        let path = format!("/v1/riders/{me}/card");
        let setup = settled("saving a card", phone.post(&path, json!({})).await);
        let reference = text(&setup, "setup");
        provider.save_card(&reference, &text(&setup, "client_secret"), card);
        let saved = json!({ "setup": reference });
        settled("using a card", phone.send("PUT", &path, saved).await);
        let mut operator = city.phone(&format!("operator of rider {n}"));
        operator.sign_in(Party::Nobody);
        Some(Self { city: Rc::clone(city), provider, me, operator })
    }

    /// Follows the payment of a ride for a while.
    pub async fn after_ride(&mut self, phone: &mut Phone, trip: TripId) {
        for _ in 0..LOOKS {
            if self.is_final(phone, PaymentId::of(trip)).await {
                return;
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Pays what the rider still owes for earlier rides, as far as possible.
    pub async fn pay_debts(&mut self, phone: &mut Phone) {
        let Ok(me) = phone.get(&format!("/v1/riders/{}", self.me)).await else { return };
        for payment in me["unpaid_payment_ids"].as_array().into_iter().flatten() {
            let payment = payment.as_str().and_then(|id| id.parse().ok()).expect("a payment's id");
            self.is_final(phone, payment).await;
        }
    }

    async fn is_final(&mut self, phone: &mut Phone, payment: PaymentId) -> bool {
        let path = format!("/v1/payments/{payment}");
        // A trip without a bill has no payment.
        let Ok(now) = phone.get(&path).await else { return true };
        match read(&now).status {
            PaymentStatus::Processing => {
                // The bank may wait for the rider, and the answer that said so may be lost.
                let answer = phone.post(&format!("{path}/look-up"), json!({})).await;
                self.authenticate(phone, &path, answer).await;
                false
            }
            PaymentStatus::Failed => {
                let rider = self.me;
                self.note(PaymentSeen::Failed { payment, rider });
                let answer = phone.post(&format!("{path}/pay"), json!({})).await;
                self.authenticate(phone, &path, answer).await;
                false
            }
            PaymentStatus::Paid => {
                if phone.dice().percent(REFUNDED) {
                    self.refund(payment, &read(&now)).await;
                }
                true
            }
            PaymentStatus::Pending
            | PaymentStatus::NothingToPay
            | PaymentStatus::WrittenOff
            | PaymentStatus::Unknown => true,
        }
    }

    /// Authenticates if the answer says that the bank asks for it.
    async fn authenticate(&self, phone: &mut Phone, path: &str, answer: Result<Value, Refused>) {
        let Ok(paid) = answer else { return };
        if let Some(secret) = paid["client_secret"].as_str() {
            let intent = text(&paid, "provider_reference");
            let authenticate = format!("/v1/payment_intents/{intent}/authenticate");
            self.provider.tap(authenticate, format!("client_secret={secret}"));
            let _seen_later = phone.post(&format!("{path}/look-up"), json!({})).await;
        }
    }

    /// Refunds half of a payment, so that a second refund would be possible.
    async fn refund(&mut self, payment: PaymentId, paid: &Payment) {
        let half = json!({ "amount_minor": (paid.total_minor / 2).max(1) });
        let refunded = self.operator.post(&format!("/v1/payments/{payment}/refunds"), half).await;
        let Ok(refund) = refunded else {
            return self.note(PaymentSeen::RefundUnsettled { payment });
        };
        if refund["status"] != "REFUSED" {
            let number = refund["refund"].as_u64().and_then(|number| u16::try_from(number).ok());
            let minor = refund["amount_minor"].as_u64().unwrap_or_default();
            let number = number.unwrap_or_default();
            self.note(PaymentSeen::Refunded { payment, number, minor });
        }
    }

    fn note(&self, what: PaymentSeen) {
        self.city.note(What::Payment(what));
    }
}

fn read(value: &Value) -> Payment {
    serde_json::from_value(value.clone()).unwrap_or_else(|error| panic!("{value}: {error}"))
}

/// Records the bill of a trip that has ended.
pub fn note_bill(city: &City, trip: TripId, ended: &Value) {
    let fare = &ended["fare"];
    let total = fare["total_minor"].as_u64().filter(|minor| *minor > 0);
    if let (Some(_), Some(minor)) = (city.cluster.provider(), total) {
        let total = Money { minor, currency: text(fare, "currency") };
        city.note(What::Payment(PaymentSeen::Billed { trip, total }));
    }
}

/// Waits until no payment is under way, and judges all of them. Drivers' balances and the bills of
/// trips without an answer are not checked here.
pub async fn judge(city: &City) -> Vec<Broken> {
    let Some(provider) = city.cluster.provider() else { return Vec::new() };
    let mut phone = city.phone("auditor");
    let until = city.plan.end.saturating_sub(LEFT_AT_END);
    let at_end = loop {
        let at_end = records(city, &mut phone, provider).await;
        if is_at_rest(&at_end) || libc_overrides::now() >= until {
            break at_end;
        }
        sleep(LOOK_EVERY).await;
    };
    let checked = |violation: &Violation| {
        !matches!(violation, Violation::Payment { rule: PaymentLaw::Owed, .. })
    };
    let broken = judge_payments(&city.seen(), &at_end).into_iter().filter(checked);
    broken.map(|one| Broken::new(one.law(), one.to_string())).collect()
}

async fn records(city: &City, phone: &mut Phone, provider: &SimulatedProvider) -> PaymentsAtEnd {
    let mut at_end = PaymentsAtEnd { statement: provider.statement(), ..PaymentsAtEnd::default() };
    let charged = at_end.statement.charges.iter().filter_map(|line| line.payment);
    let mut payments: BTreeSet<PaymentId> = charged.collect();
    for Seen { what, .. } in city.seen() {
        if let What::Payment(PaymentSeen::Billed { trip, .. }) = what {
            payments.insert(PaymentId::of(trip));
        }
    }
    for payment in payments {
        let now = phone.get(&format!("/v1/payments/{payment}")).await;
        at_end.payments.insert(payment, super::record(now, read));
    }
    if let Ok(books) = phone.get("/v1/books").await {
        let books: Books =
            serde_json::from_value(books.clone()).unwrap_or_else(|e| panic!("{books}: {e}"));
        for what in unbalanced(&books) {
            city.note(What::Payment(PaymentSeen::Unbalanced { what }));
        }
        at_end.books = (!books.partial).then_some(books);
    }
    at_end
}

fn is_at_rest(at_end: &PaymentsAtEnd) -> bool {
    let refunded = at_end.statement.refunded();
    let is_done = |(id, read): (&PaymentId, &Read<Payment>)| {
        read.is().is_some_and(|payment| {
            payment.status != PaymentStatus::Processing
                && payment.refunded_minor == refunded.get(id).copied().unwrap_or(0)
        })
    };
    let agreed = |books: &Books| {
        total(books, "transfers").is_zero()
            && total(books, "provider") == at_end.statement.balance()
    };
    at_end.payments.iter().all(is_done) && at_end.books.as_ref().is_some_and(agreed)
}
