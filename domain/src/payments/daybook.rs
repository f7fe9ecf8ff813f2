//! The rules of the daybook: what a row says, which rows a report has, how the pages of several
//! partitions become one, and what rows add up to.

use crate::payments::accounts::{self, signed};
use crate::payments::bill::{self, Price};
use crate::payments::earnings;
use crate::pricing::fare;
use proto::record::daybook::{Amounts, DaybookRows, Filter, Licensing, Row, RowKind};
use proto::record::payments::{
    Account, Adjustment, AdjustmentKind, CashReceiver, Collection, Ride,
};
use proto::record::pricing::fare::Bill;
use proto::record::{Booking, BookingState, Driver, Initiator, Trip, TripState};
use proto::{BookingId, RiderId, TripId, WallMs};
use std::cmp::Reverse;

/// Maximum number of rows that a partition reads for one request. They lie in some 20 segments of
/// the archive.
pub const READ_MAX: u16 = 4_096;
/// Stands beside the driver in the row of an adjustment that is about no trip.
const NO_TRIP: TripId = TripId::from_raw(0);

/// Returns true if nothing in a booking's row can change any more. `trip` is its last trip. The
/// driver of a ride in cash is released only after their report, so the row says whether the rider
/// has paid.
///
/// Unlike `rides::history::has_ended`, this ignores earlier trips, which have no
/// bill. So it stays true if a phone brings back one of them, and no second row is written.
pub fn is_final(booking: &Booking, trip: Option<&Trip>) -> bool {
    booking.state.is_over() && trip.is_none_or(|trip| !trip.release_due)
}

/// Returns the row of a booking that has ended.
pub fn booking_row(booking: &Booking, trip: Option<&Trip>) -> Row {
    let ride = Ride {
        booking: booking.id,
        rider: booking.rider,
        trip: trip.map(|trip| (trip.id, trip.driver)),
        city: booking.requirements.city,
        class: booking.requirements.kind,
        collection: trip.map_or(booking.method.collection(), |trip| trip.collection),
        currency: booking.quote.tariff.currency,
        sponsor: None,
    };
    let kind = match booking.state {
        BookingState::Completed | BookingState::Paid => RowKind::Completed,
        BookingState::Expired => RowKind::Expired,
        _ if trip.is_some_and(fare::is_no_show) => RowKind::NoShow,
        _ if booking.replaced_by.is_some() => RowKind::Replaced,
        BookingState::Cancelled { .. }
        | BookingState::Scheduled
        | BookingState::Open
        | BookingState::Offering
        | BookingState::Assigned { .. } => RowKind::Cancelled,
    };
    let bill = trip.and_then(|trip| trip.bill.as_ref());
    let price = bill.map(Price::of_bill).unwrap_or_default();
    let billed = bill::change(Price::default(), price, Account::Receivable, Account::Transfers);
    let mut row = Row {
        wait_s: trip.filter(|_| !booking.is_hail()).and_then(|trip| wait_s(booking, trip)),
        review: trip.and_then(|trip| trip.review),
        ..row(ride, kind, billed.amounts)
    };
    if let Some(Bill::Ride { fare, distance_m, .. }) = bill {
        row.amounts.tip_minor = signed(fare.tip_minor);
        row.distance_m = Some(*distance_m);
    }
    row
}

/// Returns true if a driver has given up a trip. A rider who did not come is not their fault.
pub fn is_cancelled_by_driver(trip: &Trip) -> bool {
    let by = trip.transitions.last().map(|last| last.by);
    trip.state == TripState::Cancelled && by == Some(Initiator::Driver) && !fare::is_no_show(trip)
}

/// Returns what a licensing authority wants to know of a job.
pub fn licensing(booking: &Booking, trip: Option<&Trip>) -> Licensing {
    let vehicle = trip.map(|trip| &trip.driver_card.vehicle);
    Licensing {
        taken_by: booking.desk.as_ref().and_then(|desk| desk.taken_by.clone()),
        plate: vehicle.map(|it| it.plate.clone()).unwrap_or_default(),
        vehicle_licence: vehicle.and_then(|it| it.licence.clone()),
    }
}

/// Returns the time from the booking, or from the booked time of a ride for later, to the arrival
/// of the car. A driver may start a ride without reporting their arrival.
fn wait_s(booking: &Booking, trip: &Trip) -> Option<u32> {
    let mut steps = trip.transitions.iter();
    let came = steps.find(|step| matches!(step.to, TripState::Arrived | TripState::InProgress))?;
    let wanted_at = booking.pickup_at().unwrap_or(booking.opened_at);
    u32::try_from(came.at.since(wanted_at) / 1_000).ok()
}

/// Returns a row that has only amounts.
pub const fn row(ride: Ride, kind: RowKind, amounts: Amounts) -> Row {
    Row {
        ride,
        kind,
        amounts,
        wait_s: None,
        distance_m: None,
        review: None,
        licensing: None,
        late_cash: None,
        is_cancelled_by_driver: None,
    }
}

/// Returns the row of an adjustment that moves earnings between a driver and the firm. `None` for
/// any other, which pays out or passes on what has its row already. `hold` says how the trip is
/// paid, if its earnings are held.
pub fn adjustment_row(
    driver: &Driver,
    adjustment: Adjustment,
    trip: Option<TripId>,
    hold: Option<Collection>,
    at: WallMs,
) -> Option<Row> {
    let kind = match adjustment.kind {
        AdjustmentKind::Credit => RowKind::Credit,
        AdjustmentKind::Debit => RowKind::Debit,
        AdjustmentKind::Withhold => RowKind::Withhold,
        AdjustmentKind::Reduction => RowKind::Reduction,
        AdjustmentKind::Payout
        | AdjustmentKind::Deposit
        | AdjustmentKind::Release
        | AdjustmentKind::Tip
        | AdjustmentKind::Raise
        | AdjustmentKind::LateRide
        | AdjustmentKind::Sponsor
        | AdjustmentKind::CashKept
        | AdjustmentKind::Reversal => return None,
    };
    let ride = Ride {
        booking: BookingId::generate(driver.id.slot(), at, driver.id.to_raw()),
        rider: RiderId::from_raw(0),
        trip: Some((trip.unwrap_or(NO_TRIP), driver.id)),
        city: driver.city,
        class: driver.vehicle.kind,
        collection: hold.unwrap_or(Collection::External),
        currency: adjustment.currency,
        sponsor: None,
    };
    let driver_minor = earnings::owed_by(accounts::adjustment_posting(&adjustment).0);
    Some(row(ride, kind, Amounts { driver_minor, ..Amounts::default() }))
}

/// Returns the trip of a row, and how it is paid. A credit or a debit is not paid by a rider.
pub fn trip_and_collection(row: &Row) -> (Option<TripId>, Option<Collection>) {
    let trip = row.ride.trip.map(|(trip, _)| trip).filter(|trip| *trip != NO_TRIP);
    let is_paid = !matches!(row.kind, RowKind::Credit | RowKind::Debit);
    (trip, is_paid.then_some(row.ride.collection))
}

/// Returns the cash that has come in with a row, and the office's part of it, in minor units.
pub fn cash(row: &Row) -> (i64, i64) {
    use RowKind::{Cancelled, Completed, NoShow, Replaced};
    let is_ride = matches!(row.kind, Completed | Cancelled | NoShow | Replaced);
    match row.late_cash {
        Some((CashReceiver::Office, minor)) => (minor, minor),
        Some((CashReceiver::Driver, minor)) => (minor, 0),
        None if is_ride && row.ride.collection == Collection::CASH_PAID => {
            (row.amounts.total_minor, 0)
        }
        None => (0, 0),
    }
}

/// Returns true if a report has a row. Its time is not compared.
pub fn matches(filter: &Filter, row: &Row) -> bool {
    let Row { ride, kind, review, .. } = row;
    let (_, collection) = trip_and_collection(row);
    let is_paid_by = |wanted: &Vec<Collection>| collection.is_some_and(|it| wanted.contains(&it));
    filter.scope.owns(ride.booking.slot())
        && ride.city == filter.city
        && filter.driver.is_none_or(|wanted| ride.trip.is_some_and(|(_, it)| it == wanted))
        && filter.rider.is_none_or(|wanted| Some(wanted) == ride.payer() && !kind.is_adjustment())
        && filter.is_marked.is_none_or(|wanted| wanted == review.is_some())
        && filter.kind.is_none_or(|wanted| wanted == *kind)
        && filter.collections.as_ref().is_none_or(is_paid_by)
}

/// Merges one page of each partition into a page of at most `max` lines (a k-way merge).
///
/// A partition that stopped early may have more rows right behind its `next`. So the page ends at
/// the latest of these positions, and older lines of other partitions are read again for the next
/// page.
pub fn merge(pages: Vec<DaybookRows>, max: usize) -> DaybookRows {
    let mut next = pages.iter().filter_map(|page| page.next).max();
    let mut lines: Vec<_> = pages.into_iter().flat_map(|page| page.lines).collect();
    lines.retain(|line| next.is_none_or(|end| line.position() >= end));
    lines.sort_by_key(|line| Reverse(line.position()));
    if lines.len() > max {
        lines.truncate(max);
        next = lines.last().map(|line| line.position());
    }
    DaybookRows { lines, next }
}

/// The sums of some rows of one currency. Amounts are in minor units.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sums {
    pub completed: u32,
    /// Cancellations and no-shows. A booking that was replaced counts only with its successor.
    pub cancelled: u32,
    /// Trips that their drivers gave up, whether or not the booking was replaced.
    pub cancelled_by_driver: u32,
    pub expired: u32,
    /// The total includes the later rows.
    pub amounts: Amounts,
    /// What the total has beyond tax, commission and the drivers' part.
    pub corrections_minor: i64,
    /// The part of the drivers' amount that staff have credited, debited or withheld.
    pub adjustments_minor: i64,
    /// What drivers and the office have collected in cash.
    pub cash_minor: i64,
    /// The office's part of that.
    pub office_cash_minor: i64,
    pub distance_m: u64,
    /// The sum of the waiting times in seconds, and their number.
    pub waits: (u64, u64),
}

impl Sums {
    pub fn add(&mut self, row: &Row) {
        let add = |sum: &mut i64, minor: i64| *sum = sum.saturating_add(minor);
        let Amounts { total_minor, tax_minor, platform_minor, driver_minor, tip_minor } =
            row.amounts;
        add(&mut self.amounts.total_minor, total_minor);
        add(&mut self.amounts.tax_minor, tax_minor);
        add(&mut self.amounts.platform_minor, platform_minor);
        add(&mut self.amounts.driver_minor, driver_minor);
        add(&mut self.amounts.tip_minor, tip_minor);
        add(&mut self.corrections_minor, total_minor - tax_minor - platform_minor - driver_minor);
        let (cash_minor, office_cash_minor) = cash(row);
        add(&mut self.cash_minor, cash_minor);
        add(&mut self.office_cash_minor, office_cash_minor);
        self.cancelled_by_driver += u32::from(row.is_cancelled_by_driver == Some(true));
        match row.kind {
            RowKind::Completed | RowKind::LateRide => self.completed += 1,
            RowKind::Cancelled | RowKind::NoShow => self.cancelled += 1,
            RowKind::Expired => self.expired += 1,
            RowKind::Replaced => {}
            RowKind::Credit | RowKind::Debit | RowKind::Withhold => {
                return add(&mut self.adjustments_minor, driver_minor);
            }
            RowKind::Refund
            | RowKind::WriteOff
            | RowKind::Correction
            | RowKind::Tip
            | RowKind::Raise
            | RowKind::Sponsor
            | RowKind::CashPayment
            | RowKind::Reduction => return,
        }
        self.distance_m += u64::from(row.distance_m.unwrap_or(0));
        if let Some(wait_s) = row.wait_s {
            self.waits = (self.waits.0 + u64::from(wait_s), self.waits.1 + 1);
        }
    }

    /// Returns the mean waiting time in seconds. `None` if no car has arrived.
    pub const fn mean_wait_s(&self) -> Option<u64> {
        self.waits.0.checked_div(self.waits.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use proto::record::daybook::{Line, Position};

    fn line(at: u64) -> Line {
        let (id, terms) = (samples::booking_id(at), samples::terms());
        let booking = Booking::new(id, samples::ada(), samples::details(), terms, WallMs(0));
        Line {
            at: WallMs(at),
            row: booking_row(&booking, None),
            details: None,
            payment: None,
            paid_by: None,
        }
    }

    proptest! {
        /// Each row has a time, a partition, and whether the filter matches it. Each partition
        /// reads a few rows for a page.
        #[test]
        fn paging_returns_each_row_once_wherever_partitions_stop(
            rows in btree_map(0..500_u64, (0..4_usize, any::<bool>()), 0..60),
            reads in vec(1..9_usize, 4),
            max in 1..9_usize,
        ) {
            let page = |partition: usize, before: Position| {
                let own = rows.iter().rev().filter(|(_, (of, _))| *of == partition);
                let own = own.map(|(at, (_, is_wanted))| (line(*at), *is_wanted));
                let own = own.filter(|(line, _)| line.position() < before);
                let read: Vec<_> = own.take(reads[partition]).collect();
                let next = read.get(reads[partition] - 1).map(|(line, _)| line.position());
                DaybookRows { lines: read.into_iter().filter(|it| it.1).map(|it| it.0).collect(), next }
            };
            let mut found = Vec::new();
            let mut cursor = Some(Position::start_of(WallMs(500)));
            while let Some(before) = cursor {
                let merged = merge((0..4).map(|partition| page(partition, before)).collect(), max);
                prop_assert!(merged.lines.len() <= max && merged.next < cursor);
                found.extend(merged.lines.iter().map(|line| line.at.0));
                cursor = merged.next;
            }
            let wanted = rows.iter().rev().filter(|(_, (_, is_wanted))| *is_wanted);
            prop_assert_eq!(found, wanted.map(|(at, _)| *at).collect::<Vec<_>>());
        }
    }
}
