//! Reads the records about payments at the end, and the provider's statement.

use super::{FINAL_PAYMENT_TIMEOUT_MS, POLL_INTERVAL, Payments};
use crate::clients::client::Client;
use crate::clients::past_trips::past_trips;
use crate::clients::readback::read_all;
use crate::history::{Observation, PaymentObservation, PaymentRequests, Read};
use crate::money::{Money, Sums};
use crate::payments::records::{Earnings, PaymentsAtEnd, Statement, total, unbalanced};
use crate::random::SeededRng;
use api::client::Party;
use api::{Accounts, DriverBalances, PastTrip, Payment, PaymentStatus, Receipt};
use futures_util::stream::{self, StreamExt};
use proto::record::payments::Method;
use proto::units::Clock;
use proto::{Code, DriverId, PaymentId, TripId};
use samples::books::{Price, Sale};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of drivers whose trips are read at the same time.
const READ_CONCURRENCY: usize = 48;

/// Reads everything about payments. Waits until nothing is under way, for half a minute at most.
pub async fn read_payments(
    payments: &Payments,
    drivers: &[DriverId],
    clock: &dyn Clock,
    seed: u64,
) -> PaymentsAtEnd {
    let client = &payments.client;
    let of_driver =
        |driver: DriverId| async move { (driver, past_trips(client, driver, seed).await) };
    let trips: BTreeMap<DriverId, Vec<PastTrip>> = stream::iter(drivers.iter().copied())
        .map(of_driver)
        .buffer_unordered(READ_CONCURRENCY)
        .collect()
        .await;
    let mut at_end = PaymentsAtEnd::default();
    for trip in trips.values().flatten() {
        if let Some(bill) = money(trip.total_minor, trip.currency.as_ref()) {
            at_end.bills.insert(trip.trip_id, bill);
            let is_invoiced = trip.payment_method.as_deref() == Some(Method::Account.name());
            at_end.invoiced.extend(is_invoiced.then_some(trip.trip_id));
            let is_prepaid = trip.payment_method.as_deref() == Some(Method::Wallet.name());
            at_end.prepaid.extend(is_prepaid.then_some(trip.trip_id));
        }
    }
    let read = |id: PaymentId| client.api.payment(id);
    let same = |payment: Payment| payment;
    let mut open: BTreeSet<PaymentId> =
        at_end.bills.keys().map(|trip| PaymentId::of(*trip)).collect();
    open.extend(PaymentRequests::by_payment(&payments.history.read()).into_keys());
    let has_moved = payments.history.read().iter().any(Observation::is_move);
    let began = clock.mono();
    loop {
        at_end.payments.extend(read_all(client, seed, open, read, same).await);
        at_end.statement = payments.statement(clock);
        if has_moved {
            // The ride has also ended in the first region, whose bill stands.
            let is_reversed = |read: &Read<Payment>| matches!(read, Read::Missing(why) if why.contains(Code::WrongRegion.as_str()));
            at_end.bills.retain(|trip, _| {
                !at_end.payments.get(&PaymentId::of(*trip)).is_some_and(is_reversed)
            });
            at_end.invoiced.retain(|trip| at_end.bills.contains_key(trip));
            at_end.prepaid.retain(|trip| at_end.bills.contains_key(trip));
            at_end.set_aside_foreign();
        }
        let unread = at_end.statement.charges.iter().filter_map(|line| line.payment);
        open = unread.filter(|id| !at_end.payments.contains_key(id)).collect();
        let refunded = at_end.statement.refunded();
        open.extend(at_end.payments.iter().filter_map(|(id, read)| {
            let payment = read.is()?;
            let made = refunded.get(id).copied().unwrap_or(0);
            let done = payment.status != PaymentStatus::Processing
                && payment.charge_at_ms.is_none()
                && payment.processing_refund.is_none()
                && payment.refunded_minor == made;
            (!done).then_some(*id)
        }));
        at_end.accounts = payments.fetch_accounts(seed).await;
        let agreed = |accounts: &Accounts| {
            total(accounts, "transfers").is_zero()
                && total(accounts, "provider") == at_end.statement.balance()
        };
        let at_rest = open.is_empty() && at_end.accounts.as_ref().is_some_and(agreed);
        let is_late = clock.mono().since(began) >= FINAL_PAYMENT_TIMEOUT_MS;
        if at_rest || is_late {
            // No account shows a reduction that is still on its way to the driver.
            let receipts = read_corrected_receipts(client, &at_end, seed).await;
            let extras =
                |(trip, it): (&TripId, &Read<Receipt>)| Some((*trip, extras_minor(it.is()?)));
            at_end.extras = receipts.iter().filter_map(extras).collect();
            at_end.drivers = read_earnings(client, &trips, &receipts, &at_end, seed).await;
            let mut earnings = at_end.drivers.values().filter_map(Read::is);
            if is_late || earnings.all(|it| it.earned == it.balances) {
                return at_end;
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Reads the receipts of the bills that were settled or refunded.
async fn read_corrected_receipts(
    client: &Client,
    at_end: &PaymentsAtEnd,
    seed: u64,
) -> BTreeMap<TripId, Read<Receipt>> {
    let payment = |trip: TripId| at_end.payments.get(&PaymentId::of(trip))?.is();
    let is_corrected = |trip: &TripId| {
        payment(*trip).is_some_and(|it| it.total_minor != it.billed_minor || it.refunded_minor > 0)
    };
    let corrected = at_end.bills.keys().copied().filter(is_corrected).collect();
    let receipt = |trip| {
        let payer = payment(trip).expect("it is corrected").rider_id;
        client.api.receipt(Party::Rider(payer), trip)
    };
    read_all(client, seed, corrected, receipt, |it| it).await
}

fn extras_minor(receipt: &Receipt) -> u64 {
    receipt.fare.as_ref().map_or(0, |fare| fare.extras_minor)
}

/// Reads what each driver has, and computes what they have earned with their trips.
async fn read_earnings(
    client: &Client,
    trips: &BTreeMap<DriverId, Vec<PastTrip>>,
    receipts: &BTreeMap<TripId, Read<Receipt>>,
    at_end: &PaymentsAtEnd,
    seed: u64,
) -> BTreeMap<DriverId, Read<Earnings>> {
    let balances = |driver: DriverId| client.api.driver(driver).read_as::<DriverBalances>();
    let sums = |driver: DriverBalances| {
        let mut sums = Sums::default();
        for one in &driver.balances {
            sums.add(&one.currency, one.balance_minor.saturating_add_unsigned(one.held_minor));
        }
        sums
    };
    let drivers = trips.keys().copied().collect();
    let balances = read_all(client, seed, drivers, balances, sums).await;
    let with_earnings = |(driver, read): (DriverId, Read<Sums>)| {
        let mut earned = Sums::default();
        for trip in trips.get(&driver).into_iter().flatten() {
            if let Some(tip) = at_end.collected(PaymentId::of_tip(trip.trip_id)) {
                earned.credit(&tip);
            }
            if !at_end.bills.contains_key(&trip.trip_id) {
                continue;
            }
            if let Some(mut part) = money(trip.driver_minor, trip.currency.as_ref()) {
                // The list may have been read before the settlement.
                if let Some(read) = receipts.get(&trip.trip_id).and_then(Read::is)
                    && trip.total_minor != Some(read.total_minor)
                {
                    part.minor = settled_part(read, part.minor);
                }
                earned.credit(&part);
            }
            let got_cash = trip.cash_paid == Some(true);
            if let Some(cash) = money(trip.total_minor, trip.currency.as_ref()).filter(|_| got_cash)
            {
                earned.debit(&cash);
            }
        }
        let read = match read {
            Read::Is(balances) => Read::Is(Earnings { earned, balances }),
            Read::Missing(why) => Read::Missing(why),
            Read::NoResponse => Read::NoResponse,
        };
        (driver, read)
    };
    balances.into_iter().map(with_earnings).collect()
}

/// Returns what the model leaves of a driver's part after the settlement of its bill.
fn settled_part(receipt: &Receipt, billed_part: u64) -> u64 {
    let fee = receipt.cancellation_fee_minor.unwrap_or(0);
    // A fee has no commission.
    let (total, tax) = receipt
        .fare
        .as_ref()
        .map_or_else(|| (fee, fee - billed_part), |it| (it.total_minor, it.tax_minor));
    let [total, tax, commission] = [total, tax, total - tax - billed_part].map(u64::cast_signed);
    let extras = extras_minor(receipt).cast_signed();
    let mut sale = Sale::new(Price { total, tax, commission, extras });
    sale.settle(receipt.total_minor.cast_signed(), 0);
    sale.earned.unsigned_abs()
}

/// Returns an amount, unless it is missing or zero.
fn money(minor: Option<u64>, currency: Option<&String>) -> Option<Money> {
    let minor = minor.filter(|minor| *minor > 0)?;
    Some(Money { minor, currency: currency?.clone() })
}

impl Payments {
    /// Returns the provider's statement.
    fn statement(&self, clock: &dyn Clock) -> Statement {
        // Both clocks are those of this process.
        let ahead_ms = clock.wall().0.saturating_sub(self.history.now_ms());
        self.provider.statement(ahead_ms)
    }

    /// Returns the accounts of all partitions. `None` if some partition did not respond. Records
    /// accounts that do not sum to zero.
    pub(crate) async fn fetch_accounts(&self, seed: u64) -> Option<Accounts> {
        let mut rng = SeededRng::of(seed, &format!("books at {}", self.history.now_ms()));
        let accounts = self.client.send(self.client.api.accounts(), &mut rng).await.ok()?;
        for what in unbalanced(&accounts) {
            self.note(PaymentObservation::Unbalanced { what });
        }
        (!accounts.partial).then_some(accounts)
    }
}
