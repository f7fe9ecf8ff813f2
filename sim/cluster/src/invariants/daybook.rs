//! The daybook is complete. Every booking that has ended has exactly one ride row. For rides that
//! the cluster collects, commission and tax of the rows are what the accounts have.

use super::Violation;
use super::books::is_ride;
use api::{Accounts, DaybookRow};
use proto::BookingId;
use std::collections::BTreeMap;

/// The name of the invariant.
pub const INVARIANT: &str = "the daybook has each ride once";

/// Compares all rows with the bookings that are known to have ended, and with the accounts.
pub fn check(rows: &[DaybookRow], ended: &[BookingId], books: &Accounts) -> Vec<Violation> {
    let mut counts: BTreeMap<BookingId, usize> = ended.iter().map(|id| (*id, 0)).collect();
    for booking in rows.iter().filter(|row| is_ride(row)).filter_map(|row| row.booking_id) {
        *counts.entry(booking).or_default() += 1;
    }
    let wrong = counts.into_iter().filter(|(_, count)| *count != 1);
    let mut found: Vec<String> =
        wrong.map(|(id, count)| format!("{id} has {count} rows")).collect();

    // Credits are negative in the accounts.
    let mut differences: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    for sum in books.partitions.iter().flat_map(|partition| &partition.sums) {
        if let account @ ("revenue" | "tax") = sum.account.as_str() {
            *differences.entry((account, &sum.currency)).or_default() += sum.sum_minor;
        }
    }
    for row in rows.iter().filter(|row| row.payment_method.as_deref() != Some("EXTERNAL")) {
        for (account, minor) in [("revenue", row.platform_minor), ("tax", row.tax_minor)] {
            *differences.entry((account, &row.currency)).or_default() += minor;
        }
    }
    for ((account, currency), minor) in differences.into_iter().filter(|(_, minor)| *minor != 0) {
        found.push(format!("the rows differ from the account {account} by {minor} in {currency}"));
    }
    found.into_iter().map(|what| Violation::new(INVARIANT, what)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{RiderId, Slot, WallMs};
    use serde_json::{from_value, json};

    #[test]
    fn a_missing_row_and_a_second_one_are_named() {
        let booking = BookingId::generate(Slot(1), WallMs(1), 1);
        let row: DaybookRow = from_value(json!({
            "at_ms": 1, "outcome": "COMPLETED", "booking_id": booking.to_string(),
            "rider_id": RiderId::of_name("ada").to_string(), "vehicle_type": "SEDAN",
            "payment_method": "CARD", "currency": "EUR", "total_minor": 700, "tax_minor": 0,
            "platform_minor": 100, "driver_minor": 600, "tip_minor": 0,
        }))
        .unwrap();
        let sums = [json!({ "account": "revenue", "currency": "EUR", "sum_minor": -100 })];
        let books = json!({ "partitions": [{ "partition": 1, "sums": sums }], "partial": false });
        let books: Accounts = from_value(books).unwrap();
        let found = |count: usize| check(&vec![row.clone(); count], &[booking], &books).len();
        assert_eq!([found(0), found(1), found(2)], [2, 0, 2]);
    }
}
