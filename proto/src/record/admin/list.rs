//! Lists of live records, for operators. Each partition returns the rows of its own records. A row
//! has what a table shows, and the record has the rest.

use super::desk::DeskJob;
use crate::ids::{BookingId, DriverId, OfferId, RiderId, TripId};
use crate::record::notifications::Private;
use crate::record::payments::{Hold, Payment};
use crate::record::{
    BookingState, CityId, Driver, DriverStatus, Place, Rider, TripState, VehicleType,
};
use crate::slot::Slot;
use crate::tenant::Scope;
use crate::units::WallMs;
use serde::{Deserialize, Serialize};

/// The state of a booking, without its details.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum BookingPhase {
    /// The search for a driver is running.
    Searching,
    /// The booking is for later.
    Scheduled,
    Assigned,
    Completed,
    Paid,
    Cancelled,
    /// No driver was found in time.
    Expired,
}

impl From<&BookingState> for BookingPhase {
    fn from(state: &BookingState) -> Self {
        match state {
            BookingState::Open | BookingState::Offering => Self::Searching,
            BookingState::Scheduled => Self::Scheduled,
            BookingState::Assigned { .. } => Self::Assigned,
            BookingState::Completed => Self::Completed,
            BookingState::Paid => Self::Paid,
            BookingState::Cancelled { .. } => Self::Cancelled,
            BookingState::Expired => Self::Expired,
        }
    }
}

/// The kind of the listed records, and their states. No states mean all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListKind {
    Bookings(Vec<BookingPhase>),
    Trips(Vec<TripState>),
    Drivers(Vec<DriverStatus>),
    /// Drivers with held earnings.
    Holds,
    /// Payments that are neither paid nor written off. They have no city.
    Payments,
    /// Bookings for later that are promised to this driver, until their search begins.
    Promised(DriverId),
    /// Drivers with this call sign, in upper or lower case.
    CallSign(String),
    /// The whole records of riders. Needs feature level 4.
    WholeRiders,
    /// The whole records of drivers. Needs feature level 4.
    WholeDrivers(Vec<DriverStatus>),
}

/// Which records of a partition to list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListQuery {
    /// A slot of the partition.
    pub slot: Slot,
    /// Only records of this scope.
    pub scope: Scope,
    /// Kind and state.
    pub of: ListKind,
    /// Only records of this city.
    pub city: Option<CityId>,
    /// The minimum time since the last change of state, in milliseconds.
    pub older_than_ms: u64,
    /// The lowest id, as a number.
    pub from: u128,
    /// Maximum number of rows to return.
    pub max: u16,
}

/// Rows of one partition, in the order of their ids.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListPage {
    pub rows: Vec<ListRow>,
    /// The lowest id of the next page. `None` if the partition has no more records.
    pub next: Option<u128>,
}

/// A row of a list.
#[expect(clippy::large_enum_variant, reason = "a page has rows of only one kind")]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListRow {
    Booking(BookingRow),
    Trip(TripRow),
    Driver(DriverRow),
    /// The held earnings of a driver.
    Holds(HoldsRow),
    /// An unpaid payment.
    Payment(Payment),
    /// A rider, with their mail address. Needs feature level 4.
    WholeRider(Box<Rider>, Option<Private>),
    /// A driver, with their mail address. Needs feature level 4.
    WholeDriver(Box<Driver>, Option<Private>),
}

/// The held earnings of one driver in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldsRow {
    pub driver: DriverId,
    pub name: String,
    /// The holds that are old enough for the query; never empty.
    pub holds: Vec<Hold>,
}

/// A booking in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BookingRow {
    pub id: BookingId,
    pub rider: RiderId,
    pub rider_name: Option<String>,
    pub phase: BookingPhase,
    /// When the state last changed. A search counts from its start.
    pub since: WallMs,
    /// The city of the pickup.
    pub city: CityId,
    pub kind: VehicleType,
    /// The driver who accepted.
    pub driver: Option<DriverId>,
    /// The current or last trip.
    pub trip: Option<TripId>,
    pub pickup: Place,
    pub destination: Option<Place>,
    /// When the rider wants the car. `None` if that is at once.
    pub pickup_at: Option<WallMs>,
    /// All that the desk shows of a scheduled booking. `None` in other states.
    pub job: Option<Box<DeskJob>>,
}

/// A trip in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TripRow {
    pub id: TripId,
    /// The booking it serves.
    pub booking: BookingId,
    pub rider: RiderId,
    pub rider_name: String,
    pub driver: DriverId,
    pub driver_name: String,
    pub state: TripState,
    /// When the state last changed.
    pub since: WallMs,
    /// The city of the pickup.
    pub city: CityId,
    pub pickup: Place,
    pub destination: Option<Place>,
}

/// A driver in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverRow {
    pub id: DriverId,
    pub name: String,
    /// Whether the driver can be matched.
    pub status: DriverStatus,
    /// When the driver began to wait for a ride, or accepted one. `None` for drivers off duty.
    pub since: Option<WallMs>,
    /// The city in which the driver works.
    pub city: CityId,
    pub kind: VehicleType,
    /// The offer that the driver has not answered yet.
    pub offer: Option<OfferId>,
    /// The booking that the driver has accepted.
    pub booking: Option<BookingId>,
    /// The trip of that booking.
    pub trip: Option<TripId>,
    /// The number plate; may be empty.
    pub plate: String,
    pub call_sign: Option<String>,
    /// When the driver's verification ends.
    pub verified_until: Option<WallMs>,
}
