//! What a partition reads for reports: a page of its daybook, and a page of a driver's statement.

use crate::store::{Store, malformed, read_applied, refusal};
use domain::payments::daybook;
use domain::payments::daybook::READ_MAX;
use proto::code::Refusal;
use proto::record::daybook::{DaybookRows, Details, Line, Position, RowKind};
use proto::record::{Booking, Key, Payment, Rider};
use proto::rpc::{DriverAdjustments, DriverTrips, GetStatement, ReadDaybook, Statement};
use proto::{BookingId, PaymentId, Slot, TripId, WallMs, codec};
use std::sync::Arc;
use tokio::task::yield_now;

/// The rows of the first read. A partition without rows in the requested days reads no more.
const FIRST_BATCH_ROWS: usize = 32;
/// The most rows of one read. Reading blocks the thread, so other tasks run between two.
const BATCH_ROWS_MAX: usize = 256;

pub(crate) struct Reports {
    pub(crate) store: Arc<Store>,
}

impl Reports {
    /// Returns rows of the partition's daybook, newest first. It stops at the filter's `since`, at
    /// `max` lines, or when it has read [`READ_MAX`] rows.
    pub(crate) async fn daybook(&self, request: ReadDaybook) -> Result<DaybookRows, Refusal> {
        let ReadDaybook { slot, filter, mut before, max, with_details } = request;
        let partitions = &self.store.partitions;
        let mut lines = Vec::new();
        let mut read = 0;
        // No cursor has the id of another tenant's booking. After one, the page ends with its
        // millisecond.
        while read < usize::from(READ_MAX) || !filter.scope.owns(before.booking.slot()) {
            let count = read.clamp(FIRST_BATCH_ROWS, BATCH_ROWS_MAX);
            let end = Some(Key::Daybook(before.at, before.booking, 0).to_bytes());
            let rows = partitions.ledger().page(
                partitions.group(slot),
                Key::daybook_prefix(),
                end,
                count,
                ledger::Reach::ALL,
            );
            let rows = rows.await.map_err(refusal)?;
            for (key, value) in &rows {
                let Ok(Key::Daybook(at, booking, _)) = Key::from_bytes(key) else {
                    return Err(malformed("not a row of the daybook"));
                };
                if at < filter.since {
                    return Ok(DaybookRows { lines, next: None });
                }
                if lines.len() >= usize::from(max) {
                    return Ok(DaybookRows { lines, next: Some(before) });
                }
                if read >= usize::from(READ_MAX) && at < before.at {
                    let booking = BookingId::generate(Slot(0), WallMs(0), 0);
                    return Ok(DaybookRows { lines, next: Some(Position { booking, ..before }) });
                }
                before = Position { at, booking };
                let row = codec::decode(value).map_err(malformed)?;
                if daybook::matches(&filter, &row) {
                    let line = Line { at, row, details: None, payment: None };
                    lines.push(if with_details { self.with_details(line)? } else { line });
                }
            }
            if rows.len() < count {
                return Ok(DaybookRows { lines, next: None });
            }
            read += count;
            yield_now().await;
        }
        Ok(DaybookRows { lines, next: Some(before) })
    }

    /// Adds what booking, rider and payment say now. They are in the partition of the row, which
    /// was read with a quorum, so this replica has them.
    fn with_details(&self, line: Line) -> Result<Line, Refusal> {
        let partitions = &self.store.partitions;
        let ride = line.row.ride;
        let id_of = if line.row.kind == RowKind::Tip { PaymentId::of_tip } else { PaymentId::of };
        let payment = ride.trip.map(|(trip, _)| Key::Payment(id_of(trip)));
        let payment = payment.map(|key| read_applied::<Payment>(partitions, key)).transpose()?;
        let booking = read_applied::<Booking>(partitions, Key::Booking(ride.booking))?;
        let rider = read_applied::<Rider>(partitions, Key::Rider(ride.rider))?;
        // An erased rider who has registered again has no past bookings, so their name stays away.
        let details = booking.zip(rider).map(|(booking, rider)| Details {
            rider_name: rider.name,
            passenger: booking.passenger().map(|passenger| passenger.name.clone()),
            reference: booking.reference().map(str::to_owned),
            pickup_address: booking.pickup.address,
            destination_address: booking.destination.map(|place| place.address),
        });
        let payment = payment.flatten().map(|payment| payment.state);
        Ok(Line { details: details.map(Box::new), payment, ..line })
    }

    /// Returns the newest trips and adjustments of a driver, at most `max` together.
    pub(crate) async fn statement(&self, request: GetStatement) -> Result<Statement, Refusal> {
        let GetStatement { driver: id, before, max } = request;
        let driver = Box::new(self.store.driver(id).await?);
        let partitions = &self.store.partitions;
        let applied =
            || partitions.ledger().applied_until(partitions.group(id.slot())).map_err(refusal);
        let (_, began_at) = applied()?;
        let trips = DriverTrips { driver: id, before: Some((before, TripId::from_raw(0))), max };
        let mut trips = self.store.trips_of(trips).await?;
        let adjustments = DriverAdjustments { driver: id, before: Some(before), max };
        let mut adjustments = self.store.adjustments_of(adjustments).await?;
        let times = trips.iter().map(|it| it.at).chain(adjustments.iter().map(|it| it.at));
        let mut times: Vec<_> = times.collect();
        times.sort_unstable();
        let next =
            times.len().checked_sub(max.into()).and_then(|oldest| times.get(oldest)).copied();
        // Both lists end at the same log entry, whatever is written between the two reads.
        let meanwhile = began_at.plus_ms(1)..=applied()?.1;
        let is_shown = |at| Some(at) >= next && !meanwhile.contains(&at);
        trips.retain(|past| is_shown(past.at));
        adjustments.retain(|past| is_shown(past.at));
        Ok(Statement { driver, trips, adjustments, next })
    }
}
