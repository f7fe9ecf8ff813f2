//! The books are right. The model in `samples::books` starts from each bill, and follows what
//! clients did and what the provider says. With two regions, no ride counts in both.

use super::Violation;
use api::{Accounts, DaybookOutcome, DaybookRow, PaymentStatus};
use proto::{PaymentId, TripId};
use samples::books::{Price, Sale};
use sim_harness::money::Sums;
use sim_harness::payments::records::{PaymentsAtEnd, total};
use std::collections::BTreeMap;

const MODEL: &str = "the books equal the model";
const ONCE: &str = "a ride is paid and earned once";

/// What one region has recorded.
#[derive(Debug)]
pub struct Books {
    pub rows: Vec<DaybookRow>,
    pub accounts: Accounts,
}

impl Books {
    /// Returns the rows with which the cluster has billed a trip.
    fn bills(&self) -> BTreeMap<TripId, &DaybookRow> {
        let is_collected = |row: &&DaybookRow| row.payment_method.as_deref() != Some("EXTERNAL");
        let bills = self.rows.iter().filter(|row| is_ride(row) && row.total_minor > 0);
        bills.filter(is_collected).filter_map(|row| Some((row.trip_id?, row))).collect()
    }

    /// Returns total, tax, commission and earnings of a trip.
    fn sums(&self, trip: TripId) -> [i64; 4] {
        let own = self.rows.iter().filter(|it| it.trip_id == Some(trip));
        own.fold([0; 4], |[total, tax, commission, earned], row| {
            [
                total + row.total_minor,
                tax + row.tax_minor,
                commission + row.platform_minor,
                earned + row.driver_minor,
            ]
        })
    }
}

/// Returns true for the row with which a booking has ended.
pub const fn is_ride(row: &DaybookRow) -> bool {
    use DaybookOutcome::{Cancelled, Completed, Expired, NoShow, Replaced};
    matches!(row.outcome, Completed | Cancelled | NoShow | Expired | Replaced)
}

/// Compares the rows and the payment of each bill with the model. Other invariants compare the rows
/// with the accounts, and each settled amount with its request.
pub fn check_model(books: &Books, at_end: &PaymentsAtEnd) -> Vec<Violation> {
    let refunded = at_end.statement.refunded();
    let mut found = Vec::new();
    for (trip, bill) in books.bills() {
        let id = PaymentId::of(trip);
        let Some(payment) = at_end.payments.get(&id).and_then(|read| read.is()) else { continue };
        let (total, tax, commission) = (bill.total_minor, bill.tax_minor, bill.platform_minor);
        let extras = at_end.extras.get(&trip).map_or(0, |minor| minor.cast_signed());
        let mut sale = Sale::new(Price { total, tax, commission, extras });
        sale.settle(payment.total_minor.cast_signed(), 0);
        sale.refunded = refunded.get(&id).map_or(0, |minor| minor.cast_signed());
        sale.is_written_off = payment.status == PaymentStatus::WrittenOff;
        let (sums, mut expected) = (books.sums(trip), sale.sums());
        let tip = PaymentId::of_tip(trip);
        if let Some(given) = at_end.collected(tip) {
            expected[0] += (given.minor - refunded.get(&tip).unwrap_or(&0)).cast_signed();
            expected[3] += given.minor.cast_signed();
        }
        if sums != expected {
            found.push(format!("the rows of {trip} add up to {sums:?}, and not {expected:?}"));
        }
        let (shown, expected) = (payment.tax_minor.map(u64::cast_signed), sale.kept().tax);
        if shown != Some(expected) {
            found.push(format!("{id} shows a tax of {shown:?}, and not {expected}"));
        }
    }
    found.into_iter().map(|what| Violation::new(MODEL, what)).collect()
}

/// Checks the books of the regions that exist at the end.
pub fn check_regions(regions: &[Books]) -> Vec<Violation> {
    let mut found = Vec::new();
    for books in regions {
        // What has left this region's wallets, or has come from the other's, pays its wallet rides.
        let mut unexplained = Sums::default();
        let all = books.accounts.partitions.iter().flat_map(|partition| &partition.sums);
        for sum in all.filter(|it| ["funding", "wallets", "regions"].contains(&it.account.as_str()))
        {
            unexplained.add(&sum.currency, sum.sum_minor);
        }
        let paid = books.rows.iter().filter(|row| row.payment_status == Some(PaymentStatus::Paid));
        for row in paid.filter(|row| row.payment_method.as_deref() == Some("WALLET")) {
            unexplained.add(&row.currency, -row.total_minor);
        }
        found.extend(
            (!unexplained.is_zero())
                .then(|| format!("wallets have paid {unexplained} beyond their rides")),
        );
    }
    if let [one, other] = regions {
        let partitions = [one, other].map(|books| books.accounts.partitions.clone()).concat();
        let between = total(&Accounts { partitions, partial: false }, "regions");
        found.extend(
            (!between.is_zero()).then(|| format!("the accounts `regions` differ by {between}")),
        );
        let theirs = other.bills();
        for trip in one.bills().into_keys().filter(|trip| theirs.contains_key(trip)) {
            let sums = [one, other].map(|books| books.sums(trip));
            // A late tip stays where it was given.
            let is_reversed = |books: &Books| {
                let own = books.rows.iter().filter(|it| it.trip_id == Some(trip));
                let tips = own.filter(|it| it.outcome == DaybookOutcome::Tip);
                let [_, tax, commission, earned] = books.sums(trip);
                [tax, commission, earned] == [0, 0, tips.map(|it| it.driver_minor).sum()]
            };
            if !is_reversed(one) && !is_reversed(other) {
                found.push(format!("{trip} counts in both regions, with {sums:?}"));
            }
        }
    }
    found.into_iter().map(|what| Violation::new(ONCE, what)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};
    use sim_harness::history::Read;
    use sim_harness::payments::records::{RefundLine, sample_payment};

    /// Returns books with rows of total, tax, commission and earnings.
    fn books(rows: &[(&str, [i64; 4])]) -> Books {
        let row = |(outcome, [total, tax, commission, earned]): &(&str, [i64; 4])| {
            let row = json!({
                "at_ms": 1, "outcome": outcome, "trip_id": samples::trip_id(1).to_string(),
                "vehicle_type": "SEDAN", "payment_method": "CARD", "currency": "EUR",
                "total_minor": total, "tax_minor": tax, "platform_minor": commission,
                "driver_minor": earned, "tip_minor": 0,
            });
            from_value(row).unwrap()
        };
        let accounts = Accounts { partitions: Vec::new(), partial: false };
        Books { rows: rows.iter().map(row).collect(), accounts }
    }

    const RIDE: (&str, [i64; 4]) = ("COMPLETED", [642, 42, 120, 480]);

    #[test]
    fn a_refund_that_keeps_its_tax_is_found() {
        let id = PaymentId::of(samples::trip_id(1));
        let paid = sample_payment(id, PaymentStatus::Paid);
        let mut at_end = PaymentsAtEnd::default();
        at_end
            .payments
            .insert(id, Read::Is(api::Payment { total_minor: 642, tax_minor: Some(21), ..paid }));
        let money = sim_harness::money::Money { minor: 321, currency: "EUR".into() };
        at_end.statement.refunds.push(RefundLine { payment: Some(id), number: Some(1), money });
        let found =
            |tax| check_model(&books(&[RIDE, ("REFUND", [-321, tax, -60, 0])]), &at_end).len();
        assert_eq!([found(-21), found(0)], [0, 1]);
    }

    #[test]
    fn a_ride_that_is_earned_in_both_regions_is_found() {
        let reversed = [RIDE, ("CORRECTION", [-642, -42, -120, 0]), ("REDUCTION", [0, 0, 0, -480])];
        let found = |rows: usize| check_regions(&[books(&[RIDE]), books(&reversed[..rows])]).len();
        assert_eq!([found(3), found(2), found(1)], [0, 1, 1]);
    }
}
