//! What a partition reads for reports: a page of its daybook, and a page of a driver's statement.

use crate::store::{Store, malformed, refusal};
use domain::payments::daybook;
use domain::payments::daybook::READ_MAX;
use ledger::Reach;
use proto::code::Refusal;
use proto::machine::Level;
use proto::record::daybook::{DaybookRows, Details, Line, Position, RowKind};
use proto::record::{Booking, Key, Payment, Rider, Trip};
use proto::rpc::{DriverAdjustments, GetStatement, ReadDaybook, Statement};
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

/// Returns the key of the payment that a line is about. `None` if its booking had no trip, and for
/// a raise, whose row does not say which one it is.
fn payment_key(line: &Line) -> Option<Key> {
    if line.row.kind == RowKind::Raise {
        return None;
    }
    let id_of = if line.row.ride.is_sponsors() {
        PaymentId::of_sponsor
    } else if line.row.kind == RowKind::Tip {
        PaymentId::of_tip
    } else if line.row.kind == RowKind::LateRide {
        PaymentId::of_late_ride
    } else {
        PaymentId::of
    };
    line.row.ride.trip.map(|(trip, _)| Key::Payment(id_of(trip)))
}

impl Reports {
    /// Returns rows of the partition's daybook, newest first. It stops at the filter's `since`, at
    /// `max` lines, or when it has read [`READ_MAX`] rows.
    pub(crate) async fn daybook(&self, request: ReadDaybook) -> Result<DaybookRows, Refusal> {
        let (slot, with_details) = (request.slot, request.with_details);
        let mut rows = self.daybook_rows(request).await?;
        if with_details {
            self.add_details(slot, &mut rows.lines).await?;
        }
        Ok(rows)
    }

    async fn daybook_rows(&self, request: ReadDaybook) -> Result<DaybookRows, Refusal> {
        let ReadDaybook { slot, filter, mut before, max, .. } = request;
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
                Reach::Between(filter.since, before.at),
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
                    lines.push(Line { at, row, details: None, payment: None, paid_by: None });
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
    async fn add_details(&self, slot: Slot, lines: &mut [Line]) -> Result<(), Refusal> {
        // The ride of an adjustment is in another partition.
        let lines = Vec::from_iter(lines.iter_mut().filter(|line| !line.row.kind.is_adjustment()));
        let shows_method = (self.store.env.level)() >= Level::FOURTH;
        let mut keys = Vec::new();
        for line in &lines {
            keys.extend([Key::Booking(line.row.ride.booking), Key::Rider(line.row.ride.rider)]);
            keys.extend(payment_key(line));
            keys.extend(line.row.ride.trip.map(|(trip, _)| Key::Trip(trip)));
        }
        let records = self.store.read_many(slot, keys).await?;
        for line in lines {
            let booking = records.get::<Booking>(Key::Booking(line.row.ride.booking))?;
            let rider = records.get::<Rider>(Key::Rider(line.row.ride.rider))?;
            let trip = line.row.ride.trip.map(|(trip, _)| records.get::<Trip>(Key::Trip(trip)));
            let trip = trip.transpose()?.flatten();
            // An erased rider who has registered again has no past bookings, so their name stays
            // away.
            let details = booking.zip(rider).map(|(booking, rider)| Details {
                licensing: Some(daybook::licensing(&booking, trip.as_ref())),
                rider_name: rider.name,
                passenger: booking.passenger().map(|passenger| passenger.name.clone()),
                reference: booking.reference().map(str::to_owned),
                pickup_address: booking.pickup.address,
                destination_address: booking.destination.map(|place| place.address),
            });
            line.details = details.map(Box::new);
            let payment = payment_key(line).map(|key| records.get::<Payment>(key));
            if let Some(payment) = payment.transpose()?.flatten() {
                line.payment = Some(payment.state);
                let differs = payment.paid_by() != line.row.ride.collection;
                line.paid_by = (differs && shows_method).then(|| payment.paid_by());
            }
        }
        Ok(())
    }

    /// Returns the newest trips and adjustments of a driver, at most `max` together.
    pub(crate) async fn statement(&self, request: GetStatement) -> Result<Statement, Refusal> {
        let GetStatement { driver: id, before, max, since } = request;
        let driver = Box::new(self.store.driver(id).await?);
        let partitions = &self.store.partitions;
        let applied =
            || partitions.ledger().applied_until(partitions.group(id.slot())).map_err(refusal);
        let (_, began_at) = applied()?;
        let reach = match since {
            Some(since) => Reach::Between(since, before),
            None => Reach::ALL,
        };
        let end = Some((before, TripId::from_raw(0)));
        let mut trips = self.store.trips_of(id, end, max, reach).await?;
        // If the trips fill the page, no adjustment before the last of them is shown.
        let oldest = trips.last().filter(|_| trips.len() == usize::from(max)).map(|it| it.at);
        let reach = Reach::Between(oldest.max(since).unwrap_or_default(), before);
        let adjustments = DriverAdjustments { driver: id, before: Some(before), max };
        let mut adjustments = self.store.adjustments_of(adjustments, reach).await?;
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
