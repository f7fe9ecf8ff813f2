//! Converts rows of the daybook, their sums, and entries of statements.

use crate::payments::views::{payment_status, review_reason};
use crate::people::views::balances_of;
use api::{DaybookOutcome, StatementKind};
use domain::payments::daybook::{self, Sums};
use domain::payments::{accounts, earnings};
use http_server::reader::{DataKind, Reader};
use proto::code::Refusal;
use proto::record::Driver;
use proto::record::daybook::{Amounts, Line, Row, RowKind};
use proto::record::payments::{AdjustmentKind, PastAdjustment};
use proto::record::pricing::fare::Currency;
use proto::record::rides::trip::PastTrip;
use proto::{BookingId, RiderId, TripId, WallMs};

pub(super) const fn kind(outcome: DaybookOutcome) -> RowKind {
    match outcome {
        DaybookOutcome::Completed => RowKind::Completed,
        DaybookOutcome::Cancelled => RowKind::Cancelled,
        DaybookOutcome::NoShow => RowKind::NoShow,
        DaybookOutcome::Expired => RowKind::Expired,
        DaybookOutcome::Replaced => RowKind::Replaced,
        DaybookOutcome::Refund => RowKind::Refund,
        DaybookOutcome::WriteOff => RowKind::WriteOff,
        DaybookOutcome::Correction => RowKind::Correction,
        DaybookOutcome::Tip => RowKind::Tip,
        DaybookOutcome::Raise => RowKind::Raise,
        DaybookOutcome::LateRide => RowKind::LateRide,
        DaybookOutcome::Sponsor => RowKind::Sponsor,
        DaybookOutcome::CashPayment => RowKind::CashPayment,
        DaybookOutcome::Credit => RowKind::Credit,
        DaybookOutcome::Debit => RowKind::Debit,
        DaybookOutcome::Withhold => RowKind::Withhold,
        DaybookOutcome::Reduction => RowKind::Reduction,
    }
}

const fn outcome(kind: RowKind) -> DaybookOutcome {
    match kind {
        RowKind::Completed => DaybookOutcome::Completed,
        RowKind::Cancelled => DaybookOutcome::Cancelled,
        RowKind::NoShow => DaybookOutcome::NoShow,
        RowKind::Expired => DaybookOutcome::Expired,
        RowKind::Replaced => DaybookOutcome::Replaced,
        RowKind::Refund => DaybookOutcome::Refund,
        RowKind::WriteOff => DaybookOutcome::WriteOff,
        RowKind::Correction => DaybookOutcome::Correction,
        RowKind::Tip => DaybookOutcome::Tip,
        RowKind::Raise => DaybookOutcome::Raise,
        RowKind::LateRide => DaybookOutcome::LateRide,
        RowKind::Sponsor => DaybookOutcome::Sponsor,
        RowKind::CashPayment => DaybookOutcome::CashPayment,
        RowKind::Credit => DaybookOutcome::Credit,
        RowKind::Debit => DaybookOutcome::Debit,
        RowKind::Withhold => DaybookOutcome::Withhold,
        RowKind::Reduction => DaybookOutcome::Reduction,
    }
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// What a report says of a person. It is read from their record, so an erasure removes it.
#[derive(Clone)]
pub(super) struct PersonLabel {
    pub(super) name: String,
    pub(super) licence: Option<String>,
    pub(super) former_licences: Vec<(WallMs, String)>,
}

impl PersonLabel {
    /// Returns the number of the licence that a driver had at a time.
    fn licence_at(&self, at: WallMs) -> Option<String> {
        let former = self.former_licences.iter().find(|(until, _)| at < *until);
        former.map(|(_, number)| number).or(self.licence.as_ref()).cloned()
    }
}

/// Converts a row.
pub(super) fn row(
    reader: Reader,
    line: Line,
    booking: Option<(BookingId, RiderId)>,
    driver: Option<PersonLabel>,
) -> Result<api::DaybookRow, Refusal> {
    reader.require_office(DataKind::Accounts)?;
    let Line { at, row, details, payment, paid_by } = line;
    let (trip_id, collection) = daybook::trip_and_collection(&row);
    let (cash_minor, office_cash_minor) = daybook::cash(&row);
    let Row { ride, kind, amounts, wait_s, distance_m, review, licensing, .. } = row;
    let (booking_id, rider_id) = booking.unzip();
    let Amounts { total_minor, tax_minor, platform_minor, driver_minor, tip_minor } = amounts;
    let details = details.as_deref();
    let driven_at = trip_id.map_or(at, TripId::created_at);
    let (driver_licence, driver) = driver.map(|it| (it.licence_at(driven_at), it.name)).unzip();
    let licensing = licensing.as_deref().or_else(|| details?.licensing.as_ref());
    let car = licensing.filter(|_| driver.is_some());
    Ok(api::DaybookRow {
        booked_at_ms: booking_id.map(|it| it.created_at().0),
        taken_by: licensing.and_then(|it| it.taken_by.clone()),
        plate: car.and_then(|it| non_empty(&it.plate)),
        driver_licence_number: driver_licence.flatten(),
        vehicle_licence_number: car.and_then(|it| it.vehicle_licence.clone()),
        at_ms: at.0,
        outcome: outcome(kind),
        booking_id,
        trip_id,
        rider_id,
        sponsor_id: ride.sponsor,
        driver_id: ride.trip.map(|(_, driver)| driver),
        vehicle_type: ride.class,
        payment_method: collection.map(|it| it.name().to_owned()),
        paid_by: paid_by.map(|it| it.name().to_owned()),
        cancelled_by_driver: row.is_cancelled_by_driver == Some(true),
        cash_paid: ride.collection.cash_paid(),
        wait_sec: wait_s,
        distance_m,
        currency: ride.currency.to_string(),
        total_minor,
        tax_minor,
        platform_minor,
        driver_minor,
        tip_minor,
        cash_minor,
        office_cash_minor,
        payment_status: payment.map(payment_status),
        review_reason: review.map(review_reason),
        driver,
        rider: details.map(|it| it.rider_name.clone()),
        passenger: details.and_then(|it| it.passenger.clone()),
        reference: details.and_then(|it| it.reference.clone()),
        pickup_address: details.and_then(|it| non_empty(&it.pickup_address)),
        destination_address: details.and_then(|it| non_empty(it.destination_address.as_ref()?)),
    })
}

pub(super) fn total(
    reader: Reader,
    key: String,
    name: Option<String>,
    currency: Currency,
    sums: &Sums,
) -> Result<api::DaybookTotal, Refusal> {
    reader.require_office(DataKind::Accounts)?;
    let Amounts { total_minor, tax_minor, platform_minor, driver_minor, tip_minor } = sums.amounts;
    Ok(api::DaybookTotal {
        key,
        name,
        currency: currency.to_string(),
        completed: sums.completed,
        cancelled: sums.cancelled,
        cancelled_by_driver: sums.cancelled_by_driver,
        expired: sums.expired,
        distance_m: sums.distance_m,
        mean_wait_sec: sums.mean_wait_s(),
        total_wait_sec: sums.waits.0,
        arrivals: sums.waits.1,
        waits: std::collections::BTreeMap::new(),
        total_minor,
        tax_minor,
        platform_minor,
        driver_minor,
        tip_minor,
        adjustments_minor: sums.adjustments_minor,
        corrections_minor: sums.corrections_minor,
        cash_minor: sums.cash_minor,
        office_cash_minor: sums.office_cash_minor,
    })
}

pub(super) fn balances(
    reader: Reader,
    driver: &Driver,
) -> Result<Vec<api::StatementBalance>, Refusal> {
    let with_held = |api::Balance { currency, balance_minor, held_minor }| api::StatementBalance {
        currency,
        balance_minor: balance_minor.saturating_add_unsigned(held_minor),
        held_minor,
    };
    Ok(balances_of(reader, driver)?.into_iter().map(with_held).collect())
}

/// Converts a trip. `None` if it cost nothing.
pub(super) fn ride_entry(past: &PastTrip) -> Option<api::StatementEntry> {
    let earned = past.earned?;
    let posting = accounts::release_posting(&earned);
    Some(api::StatementEntry {
        at_ms: past.at.0,
        kind: StatementKind::Ride,
        is_fee: past.ended == proto::record::TripState::Cancelled,
        trip_id: Some(past.trip),
        payment_method: Some(earned.collection.name().to_owned()),
        total_minor: Some(earned.total_minor),
        driver_minor: Some(earned.driver_minor),
        reason: None,
        change_minor: posting.map_or(0, |(posting, _)| earnings::owed_by(posting)),
        balance_minor: past.owed_minor,
        currency: earned.currency.to_string(),
    })
}

pub(super) fn adjustment_entry(past: PastAdjustment) -> api::StatementEntry {
    let PastAdjustment { at, adjustment, trip, signature, owed_minor, .. } = past;
    api::StatementEntry {
        at_ms: at.0,
        kind: statement_kind(adjustment.kind),
        is_fee: false,
        trip_id: trip,
        payment_method: None,
        total_minor: None,
        driver_minor: None,
        reason: signature.and_then(|signature| non_empty(&signature.reason)),
        change_minor: earnings::owed_by(accounts::adjustment_posting(&adjustment).0),
        balance_minor: owed_minor,
        currency: adjustment.currency.to_string(),
    }
}

pub(crate) const fn statement_kind(kind: AdjustmentKind) -> StatementKind {
    match kind {
        AdjustmentKind::Credit => StatementKind::Credit,
        AdjustmentKind::Debit => StatementKind::Debit,
        AdjustmentKind::Payout => StatementKind::Payout,
        AdjustmentKind::Deposit => StatementKind::Deposit,
        AdjustmentKind::Release => StatementKind::Release,
        AdjustmentKind::Withhold => StatementKind::Withhold,
        AdjustmentKind::Reduction => StatementKind::Reduction,
        AdjustmentKind::Tip => StatementKind::Tip,
        AdjustmentKind::Raise => StatementKind::Raise,
        AdjustmentKind::LateRide => StatementKind::LateRide,
        AdjustmentKind::Sponsor => StatementKind::Sponsor,
        AdjustmentKind::CashKept => StatementKind::CashKept,
        AdjustmentKind::Reversal => StatementKind::Reversal,
    }
}
