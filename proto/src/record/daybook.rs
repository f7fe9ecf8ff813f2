//! The daybook: an append-only list, ordered by time, of ended bookings, of later corrections of
//! their price, and of changes to drivers' earnings. A row has no rider's name or place, so it is
//! not sealed, and an erasure changes no sum.

use crate::ids::{BookingId, DriverId, RiderId};
use crate::record::CityId;
use crate::record::payments::{CashReceiver, Collection, PaymentState, Ride};
use crate::record::pricing::fare::ReviewReason;
use crate::tenant::Scope;
use crate::units::WallMs;
use serde::{Deserialize, Serialize};

/// The place of a row in the daybook, and its key. One log entry writes at most one row for a
/// booking, and the times of a partition's entries always increase, so no two rows have the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The time of the log entry that wrote the row.
    pub at: WallMs,
    pub booking: BookingId,
}

impl Position {
    /// Returns the position before all rows of a time.
    pub const fn start_of(at: WallMs) -> Self {
        Self { at, booking: BookingId::from_raw(0) }
    }
}

/// How a booking has ended, or what has changed its price afterwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RowKind {
    Completed,
    Cancelled,
    /// The rider did not come to the pickup.
    NoShow,
    /// No driver was found.
    Expired,
    /// The booking was cancelled, and another one has taken its place.
    Replaced,
    Refund,
    WriteOff,
    /// The office has reduced the bill, or the payment service has reported a dispute or other
    /// refunds than the cluster knew.
    Correction,
    /// A tip after the ride was collected.
    Tip,
    /// A raise was collected. Needs feature level 4.
    Raise,
    /// An unpaid bill was paid in cash. Needs feature level 4.
    CashPayment,
    /// Staff have credited a driver. Needs feature level 4.
    Credit,
    /// Staff have debited a driver. Needs feature level 4.
    Debit,
    /// Staff have withheld earnings. Needs feature level 4.
    Withhold,
    /// Held earnings have fallen with their bill. Needs feature level 4.
    Reduction,
    /// The fare of a ride was collected whose trip had been cancelled. Needs feature level 4.
    LateRide,
    /// A sponsor has paid their share of a ride. Needs feature level 4.
    Sponsor,
}

impl RowKind {
    /// Returns true for a row that a driver's partition writes. That knows neither booking nor
    /// rider: see [`Row::ride`].
    pub const fn is_adjustment(self) -> bool {
        matches!(self, Self::Credit | Self::Debit | Self::Withhold | Self::Reduction)
    }
}

/// Money in minor units, or a change of it. The firm bears whatever the total has less than tax,
/// commission and the driver's part.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amounts {
    pub total_minor: i64,
    pub tax_minor: i64,
    pub platform_minor: i64,
    pub driver_minor: i64,
    /// The part of `driver_minor` that is a tip.
    pub tip_minor: i64,
}

/// A row as stored, in the archive of the rider's or the driver's partition. It never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// For an [adjustment](RowKind::is_adjustment), the booking is only a position in the driver's
    /// partition, and rider and trip are 0 unless known.
    pub ride: Ride,
    pub kind: RowKind,
    pub amounts: Amounts,
    /// How long the rider waited until the car had arrived, in seconds. `None` if none did.
    pub wait_s: Option<u32>,
    /// The billed distance. `None` unless the ride was completed.
    pub distance_m: Option<u32>,
    /// Why the ride was marked for the office when it ended.
    pub review: Option<ReviewReason>,
    /// The row of an ended booking has it, so that it outlasts the rider's erasure. Needs feature
    /// level 4.
    pub licensing: Option<Box<Licensing>>,
    /// Cash that was not part of the driver's report, in minor units, and who has it.
    /// Needs feature level 4.
    pub late_cash: Option<(CashReceiver, i64)>,
    /// `Some(true)` if the driver has cancelled the trip. Needs feature level 4.
    pub is_cancelled_by_driver: Option<bool>,
}

/// Which rows a report is about. `None` allows any value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    /// Only records of this scope.
    pub scope: Scope,
    pub city: CityId,
    /// The earliest time.
    pub since: WallMs,
    pub driver: Option<DriverId>,
    pub rider: Option<RiderId>,
    pub kind: Option<RowKind>,
    /// Only rows whose fare was collected in one of these ways.
    pub collections: Option<Vec<Collection>>,
    /// Only rows that are marked for the office, or only the others.
    pub is_marked: Option<bool>,
}

/// What the records of a ride say about it now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    pub rider_name: String,
    /// The name of the passenger, if the rider booked for another person.
    pub passenger: Option<String>,
    pub reference: Option<String>,
    /// May be empty.
    pub pickup_address: String,
    /// May be empty. `None` for a ride without a destination.
    pub destination_address: Option<String>,
    pub licensing: Option<Licensing>,
}

/// What a licensing authority wants to know of a job, as it was at that time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Licensing {
    /// The member of staff who has taken the booking.
    pub taken_by: Option<String>,
    /// Empty without a trip, or if the car had none on record.
    pub plate: String,
    pub vehicle_licence: Option<String>,
}

/// A row as a report has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    pub at: WallMs,
    pub row: Row,
    /// `None` if they were not requested, if the rider was erased, or if the booking has expired
    /// from the archive.
    pub details: Option<Box<Details>>,
    /// The current state of the ride's payment. `None` if it has none, or if no details were
    /// requested.
    pub payment: Option<PaymentState>,
    /// How that payment was paid, if that differs from the row. Needs feature level 4.
    pub paid_by: Option<Collection>,
}

impl Line {
    /// Returns the place of the row.
    pub const fn position(&self) -> Position {
        Position { at: self.at, booking: self.row.ride.booking }
    }
}

/// Rows of one or several partitions, newest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaybookRows {
    pub lines: Vec<Line>,
    /// The last position that was read, if earlier rows may follow. It can be before the last line.
    pub next: Option<Position>,
}
