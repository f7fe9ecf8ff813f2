//! A trip, from assignment to its end.

use super::delivery::Handover;
use super::itinerary::{JobSpec, Progress, SharingMode, Stage};
use super::trail::{Bridge, Meter};
use crate::ids::{BookingId, DriverId, OfferId, RegionId, RiderId, TripId};
use crate::record::payments::Collection;
use crate::record::people::party::{Phone, Pin, Rating};
use crate::record::people::vehicle::Vehicle;
use crate::record::pricing::fare::{Bill, Currency, Extra, Quote, ReviewReason};
use crate::record::{Initiator, Place, Reason};
use crate::units::{Point, WallMs};
use serde::{Deserialize, Serialize};

/// The state of a trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TripState {
    /// The driver is on the way to the pickup.
    Assigned,
    /// The driver waits at the pickup.
    Arrived,
    /// The rider is on board.
    InProgress,
    /// The trip is paused for a stop.
    Paused,
    /// The trip has ended as planned.
    Completed,
    /// The trip was cancelled before it was started.
    Cancelled,
}

impl TripState {
    pub const ALL: [Self; 6] = [
        Self::Assigned,
        Self::Arrived,
        Self::InProgress,
        Self::Paused,
        Self::Completed,
        Self::Cancelled,
    ];
    /// Returns true if the trip is completed or cancelled.
    pub const fn is_over(self) -> bool {
        matches!(self, Self::Completed | Self::Cancelled)
    }
}

/// One change of a trip's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transition {
    /// The number of the change, from 1, without gaps.
    pub sequence: u32,
    /// The state before. `None` for the first change.
    pub from: Option<TripState>,
    /// The state after.
    pub to: TripState,
    /// The party that changed the state.
    pub by: Initiator,
    pub reason: Option<Reason>,
    /// When the cluster stored the change.
    pub at: WallMs,
    /// The region that changed it.
    pub region: RegionId,
    /// The subject of the member of staff who sent the step, in their own name or for a party.
    pub staff: Option<String>,
    /// How long before `at` the step counts, in milliseconds. `None` unless it arrived late, or is
    /// a Start that was pressed after the car had left the pickup.
    pub age_ms: Option<u32>,
}

impl Transition {
    /// Returns the time from which the step counts for the bill.
    pub fn taken_at(&self) -> WallMs {
        WallMs(self.at.0.saturating_sub(self.age_ms.map_or(0, u64::from)))
    }
}

/// A past trip in the history of its driver, stored in the driver's partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastTrip {
    pub trip: TripId,
    /// The booking it served.
    pub booking: BookingId,
    /// The final state.
    pub ended: TripState,
    pub pickup: Point,
    pub destination: Option<Point>,
    /// When the driver was released from the trip, by the clock of the driver's partition.
    pub at: WallMs,
    /// What the trip cost and earned. `None` if it cost nothing.
    pub earned: Option<Earned>,
    /// The driver's balance and held earnings after it, in the currency of `earned`.
    pub owed_minor: i64,
}

/// What a trip costs its rider and earns its driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Earned {
    /// The currency of both amounts.
    pub currency: Currency,
    /// What the rider pays, tax included.
    pub total_minor: u64,
    /// What the driver receives.
    pub driver_minor: u64,
    /// Who collects the fare. If it is the cluster, the driver's part is held until the rider has
    /// paid. If the driver got cash, their balance falls by what belongs to others.
    pub collection: Collection,
}

/// How a trip ended, as sent to its driver's partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    pub trip: TripId,
    /// The final state.
    pub state: TripState,
    /// What the trip cost and earned. `None` if it cost nothing.
    pub earned: Option<Earned>,
    /// True for a trip of the street rider, which only its driver can vouch for.
    pub is_street: bool,
}

impl Ended {
    /// Returns the end of an ordinary trip that cost nothing.
    pub const fn without_bill(trip: TripId, state: TripState) -> Self {
        Self { trip, state, earned: None, is_street: false }
    }
}

/// How many wrong codes a driver may enter. After that, the code no longer starts the trip.
pub const CODE_ATTEMPTS_MAX: u8 = 5;

/// The code that the rider gives the driver at the pickup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartCode {
    /// The digits.
    pub pin: Pin,
    /// Wrong entries so far, at most [`CODE_ATTEMPTS_MAX`].
    pub wrong: u8,
}

/// The driver and their vehicle, as they were when the driver accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverCard {
    pub name: String,
    /// The driver's phone number.
    pub phone: Option<Phone>,
    pub vehicle: Vehicle,
    pub rating: Rating,
}

/// The person whom the driver meets: the passenger of the booking, or else its rider. All but the
/// rider's name follows later changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RiderCard {
    pub name: String,
    /// The rider's phone number.
    pub phone: Option<Phone>,
    /// Whether the rider wants a ride without conversation.
    pub quiet_ride: bool,
    /// The booking's note for the driver.
    pub note: Option<String>,
    /// Empty for a passenger.
    pub rating: Rating,
}

/// A trip as stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trip {
    pub id: TripId,
    /// The booking it serves.
    pub booking: BookingId,
    /// The offer it came from.
    pub offer: OfferId,
    pub rider: RiderId,
    pub driver: DriverId,
    pub pickup: Place,
    /// `None` until the passenger names one.
    pub destination: Option<Place>,
    pub state: TripState,
    /// All state changes, oldest first. The guard on pauses bounds their number.
    pub transitions: Vec<Transition>,
    /// Whether the trip is over but its driver is not yet released. The partition's leader must
    /// then release them.
    pub release_due: bool,
    /// The driver's details, for the rider.
    pub driver_card: DriverCard,
    /// The rider's details, for the driver.
    pub rider_card: RiderCard,
    /// The code that the driver must enter to start the trip. `None` if the policy requires none.
    pub code: Option<StartCode>,
    /// The quoted price.
    pub quote: Quote,
    /// The distance so far, from the positions that the driver's phone recorded and uploaded.
    pub meter: Meter,
    /// The distance so far, from the driver's live positions.
    pub live: Meter,
    /// What the driver reported at the end.
    pub ending: Option<Ending>,
    /// The final price. `None` before the end of the trip, and if it costs nothing.
    pub bill: Option<Bill>,
    /// Who collects the fare. If it is the cluster, a bill has opened the trip's payment. For cash,
    /// the driver's report opens it.
    pub collection: Collection,
    /// The booking that searches for another driver, because this driver cancelled.
    pub replaced_by: Option<BookingId>,
    /// The highest mean speed of the ride, in km/h, from the policy at its assignment. With 0, the
    /// driver's steps are not compared with time and positions.
    pub top_speed_kmh: u32,
    /// Whether the car was not at the pickup when the trip was cancelled, although its driver had
    /// reported the arrival.
    pub was_away: bool,
    /// What the trip takes of the car, and its deadlines.
    pub spec: JobSpec,
    /// The driver's trip that must end before this one can begin. Riders never get this id.
    pub after: Option<TripId>,
    /// The stops between pickup and destination.
    pub route: Route,
    /// When the rider wants the car. `None` if that is at once.
    pub pickup_at: Option<WallMs>,
    /// How long the driver waits for a rider or a recipient before they may give up, in
    /// milliseconds.
    pub no_show_ms: u32,
    /// The goods, if the trip is a delivery.
    pub handover: Option<Box<Handover>>,
    /// The wait at the pickup that the rider pays for, in milliseconds.
    pub waited_ms: u32,
    /// Why the bill is marked for the office, if it is.
    pub review: Option<ReviewReason>,
    /// The number of the slip, if the rider paid at a card terminal.
    pub terminal_slip: Option<String>,
    /// The region that stores this record. It differs from that of the id if a phone has brought
    /// the trip here.
    pub region: RegionId,
    /// The last edit since the last transition.
    pub last_edit: Option<Edit>,
    /// `None` if there is nothing to note.
    pub pickup_notes: Option<PickupNotes>,
    /// The ride that was driven although the trip is cancelled. Needs feature level 4.
    pub late_ride: Option<Box<LateRide>>,
}

/// What a cancelled trip would have in these fields, had it gone on. Needs feature level 4.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateRide {
    pub state: TripState,
    pub transitions: Vec<Transition>,
    pub bill: Option<Bill>,
    pub collection: Collection,
    pub review: Option<ReviewReason>,
}

/// What the cluster knows about a pickup beyond the driver's steps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PickupNotes {
    /// When the car was found standing at the pickup, although its driver had reported no arrival,
    /// or when it left there without a Start.
    pub stood_at: Option<WallMs>,
    /// Whether the rider was told that they may ask for another car.
    pub is_rider_warned: bool,
    /// Whether the driver's phone was silent when the trip was cancelled, so that it may not know
    /// of that. This is assumed if a stalled driver is replaced.
    pub was_silent: bool,
    /// [`Booking::follows_lost_car`](super::booking::Booking::follows_lost_car) at the assignment.
    pub follows_lost_car: bool,
    /// `Some(true)` if the trip was cancelled, and its rider may be in the car all the same.
    /// Needs feature level 4.
    pub may_be_driven: Option<bool>,
    /// When the driver pressed Arrive at the pickup, if their phone had no network then.
    /// Needs feature level 4.
    pub arrived_unseen_at: Option<WallMs>,
}

/// What the leader of a trip has observed before the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PickupObservation {
    /// The car has stood at the pickup.
    CarStood,
    /// The driver is silent past the promised time, or is very late.
    DriverOverdue,
}

/// Identifies a change of a ride that is no transition, such as a new price. It is a hybrid logical
/// timestamp: each edit is greater than the one before under any clock, and the later of two
/// regions' edits is the greater one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Edit {
    pub at: WallMs,
    pub region: RegionId,
}

/// The stops of a private ride between its pickup and its destination.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// In their order. Those that are ahead come last.
    pub stops: Vec<(Place, StopState)>,
    /// Increases when the stops or the destination are changed, and when a stop is reached.
    pub version: u8,
    /// How often they were changed.
    pub changes: u8,
    /// `Some` once the rates are locked: the tariff's `fixed_minor` at that time. No change makes
    /// the ride cheaper than that.
    pub locked_fixed_minor: Option<u32>,
}

/// The state of a stop on the way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopState {
    Ahead,
    /// The driver has paused there.
    Reached,
    /// The driver has paused at a later stop.
    Skipped,
}

impl Route {
    /// Returns the stops in a state.
    pub fn stops_in_state(&self, state: StopState) -> impl Iterator<Item = &Place> {
        self.stops.iter().filter(move |(_, it)| *it == state).map(|(place, _)| place)
    }
}

/// What the driver reports when they end a trip.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ending {
    /// Where the rider got out.
    pub dropoff: Option<Point>,
    /// The length of the trip by the odometer, in metres.
    pub odometer_m: Option<u32>,
    /// The duration of the trip by the driver's clock, in seconds.
    pub duration_s: Option<u32>,
    pub extras: Vec<Extra>,
    /// The reading of the taximeter, tax included.
    pub meter_minor: Option<u32>,
    /// Whether the ride could not go on, for example after a breakdown.
    pub is_broken_off: bool,
    /// The roads across the gaps of the trail, which the proposer adds. Needs feature level 4.
    pub bridges: Option<Vec<Bridge>>,
}

impl Trip {
    /// Returns the notes about the pickup, which are empty for most trips.
    pub fn notes(&self) -> PickupNotes {
        self.pickup_notes.unwrap_or_default()
    }

    /// Returns the next place of this trip: the pickup, a stop on the way, or its end. `None` if
    /// the trip is over, or if the rider is aboard without a destination. A shared car may serve
    /// other trips first.
    pub fn heading(&self) -> Option<Point> {
        let Progress { stage, via, dropoff, .. } = self.progress();
        match stage {
            Stage::ToPickup => Some(self.pickup.point),
            Stage::Driving | Stage::Paused => via.or(dropoff),
            Stage::Over => None,
        }
    }

    /// Returns true if it carries goods that nobody took.
    pub fn is_returned(&self) -> bool {
        self.handover.as_ref().is_some_and(|handover| handover.is_returned)
    }

    /// Returns where the trip ends: at its destination, or at the pickup if goods go back.
    /// `None` for a ride without a destination.
    pub fn dropoff(&self) -> Option<&Place> {
        if self.is_returned() { Some(&self.pickup) } else { self.destination.as_ref() }
    }

    /// Returns the position of the destination, if the ride has one.
    pub fn destination_point(&self) -> Option<Point> {
        self.destination.as_ref().map(|place| place.point)
    }

    /// Returns the reason of the last transition.
    pub fn last_reason(&self) -> Option<&Reason> {
        self.transitions.last()?.reason.as_ref()
    }

    /// Returns true for a private ride to its first destination, which follows no other trip.
    pub fn is_plain(&self) -> bool {
        self.spec.sharing == SharingMode::Private
            && self.after.is_none()
            && self.route == Route::default()
    }

    /// Returns what its driver's partition needs for the itinerary.
    pub fn progress(&self) -> Progress {
        Progress {
            sequence: self.transitions.last().map_or(0, |last| last.sequence),
            stage: match self.state {
                TripState::Assigned | TripState::Arrived => Stage::ToPickup,
                TripState::InProgress => Stage::Driving,
                TripState::Paused => Stage::Paused,
                TripState::Completed | TripState::Cancelled => Stage::Over,
            },
            via: self.route.stops_in_state(StopState::Ahead).next().map(|place| place.point),
            dropoff: self.dropoff().map(|place| place.point),
            is_returning: self.is_returned(),
        }
    }
}
