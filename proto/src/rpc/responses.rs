//! Responses that are not entities, and the parts of requests.

use crate::ids::{BookingId, DriverId, NodeId, OfferId, TripId};
use crate::machine::Topic;
use crate::record::Key;
use crate::record::events::event::EventKind;
pub use crate::record::events::event::Mark;
use crate::record::events::sink::DeadLetter;
use crate::record::matching::explain::Dropped;
use crate::record::payments::PastAdjustment;
use crate::record::positions::cell::{
    Candidate, CarPosition, Competition, Course, Ending, Sighting,
};
use crate::record::rides::driver::{DriverAvailability, OfferEnd};
use crate::record::rides::trip::{PastTrip, TripState};
use crate::record::{Booking, CityId, Driver, Offer, Payment, Refunds, Trip, VehicleType};
use crate::slot::Slot;
use crate::units::{Point, WallMs};
use serde::{Deserialize, Serialize};

/// The response to a claim on a driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClaimResponse {
    /// The driver is reserved for the booking for a moment. The caller must now start the offer.
    Granted,
    /// Another booking's claim was better. Contains that booking, if known.
    Lost(Option<BookingId>),
    /// The driver is off duty, reserved, or has an offer or trip. Contains the booking responsible,
    /// if known.
    Busy(Option<BookingId>),
    /// As `Granted`, for a driver whom only a push notification reaches. They need longer to
    /// respond.
    GrantedAway,
}

impl ClaimResponse {
    /// Fills in the booking that the driver is busy with, if it is unknown.
    pub fn or_busy_with(self, booking: Option<BookingId>) -> Self {
        match self {
            Self::Busy(known) => Self::Busy(known.or(booking)),
            Self::Granted | Self::GrantedAway | Self::Lost(_) => self,
        }
    }
}

/// A payment and what was refunded of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PaymentReply {
    pub payment: Payment,
    /// The refunds, if there are any.
    pub refunds: Option<Refunds>,
    /// With this, the payer can confirm the payment in the app. `None` if that is not necessary.
    pub challenge: Option<Challenge>,
}

/// The ways in which a payer can confirm a charge to their bank (3-D Secure). Both are secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Challenge {
    /// For the provider's SDK.
    pub client_secret: String,
    /// The bank's page. `None` if the attempt began without a return URL.
    pub redirect_url: Option<String>,
}

/// The response to sending an offer to a driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum HoldResponse {
    /// The driver received the offer.
    Held,
    /// The driver is off duty or committed to another offer.
    Busy,
    /// The offer has already ended for this driver.
    Gone,
}

/// Which drivers are next in the queue of a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueueHead {
    /// These drivers, in order. For a moment, no other booking receives them.
    Next(Vec<Candidate>),
    /// No driver in the queue can serve the booking. Any driver nearby may get it.
    Nobody,
    /// The response is not yet known, because the leader of the queue's partition or of the first
    /// driver's has just changed.
    Wait,
}

/// The availability of drivers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AvailabilityReply {
    /// The registered drivers whose partition this node leads.
    pub availabilities: Vec<DriverAvailability>,
    /// Drivers who are not registered.
    pub unregistered: Vec<DriverId>,
    /// Drivers whose partition the node only follows. Their availability may be outdated.
    pub heard: Vec<DriverAvailability>,
}

/// Why a driver did not accept an offer, as reported to the booking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OfferFailure {
    Declined,
    /// The offer's time ran out.
    Expired,
}

/// A message to a driver's socket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Push {
    /// An offer that the driver can answer.
    Offer(Offer),
    /// An offer that can no longer be answered.
    OfferEnded {
        offer: OfferId,
        /// The reason.
        how: OfferEnd,
    },
    /// A trip changed its state.
    Trip {
        trip: TripId,
        /// The new state.
        state: TripState,
    },
    /// A better place to wait.
    Advice(Advice),
}

/// Advice to an idle driver to wait where cars are lacking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advice {
    pub place: Point,
    /// Estimated driving time there, in seconds.
    pub eta_s: u32,
}

/// The socket through which a driver is reached. The newest epoch wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Session {
    /// When the socket was opened, in milliseconds by its node's wall clock.
    pub epoch: u64,
    /// The node that holds it.
    pub node: NodeId,
    /// The number of the connection on that node.
    pub connection: u64,
}

/// The result of a search on one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// Drivers, nearest first.
    pub candidates: Vec<Candidate>,
    /// Drivers whose rides end soon, if requested. The shortest way to the pickup comes first.
    pub ending: Vec<Ending>,
    /// A few near drivers who would fit if they had no job, each at the place where they come free
    /// if that is known. Only the widest search returns them.
    pub busy: Vec<Candidate>,
    /// Ineligible drivers, if a booking searches; at most
    /// [`DROPPED_MAX`](crate::record::matching::explain::DROPPED_MAX).
    pub dropped: Vec<Dropped>,
    pub competition: Competition,
}

/// The entity whose events are followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FollowTarget {
    /// A booking and its trip.
    Booking {
        booking: BookingId,
        /// The trip, if the calling node knows it.
        trip: Option<TripId>,
    },
    Driver(DriverId),
    /// A trip that its booking has left for a better driver. Its responses always contain the
    /// records.
    Former {
        booking: BookingId,
        trip: TripId,
    },
}

impl FollowTarget {
    /// Returns the topics of the followed records.
    pub fn topics(self) -> impl Iterator<Item = Topic> {
        let (own, trip) = match self {
            Self::Booking { booking, trip } => (Key::Booking(booking), trip),
            Self::Former { booking, trip } => (Key::Booking(booking), Some(trip)),
            Self::Driver(driver) => (Key::Driver(driver), None),
        };
        [own].into_iter().chain(trip.map(Key::Trip)).filter_map(Key::topic)
    }

    /// Returns the slot whose log contains the events.
    pub fn slot(self) -> Slot {
        match self {
            Self::Booking { booking, .. } | Self::Former { booking, .. } => booking.slot(),
            Self::Driver(driver) => driver.slot(),
        }
    }
}

/// A request for the new events of one entity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Following {
    /// The entity.
    pub of: FollowTarget,
    /// Return events after this position. `None` starts with the current state.
    pub after: Option<Mark>,
    /// Return the records even if there are no new events. The response then includes everything
    /// that was acknowledged before the request.
    pub confirm: bool,
}

/// An event and its position in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowedEvent {
    /// The position.
    pub mark: Mark,
    /// When it happened.
    pub at: WallMs,
    /// The change.
    pub what: EventKind,
}

/// The current records of a followed entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CurrentRecords {
    /// A booking and its trip.
    Booking(Box<(Booking, Option<Trip>)>),
    Driver(Box<Driver>),
}

/// The new events of a followed entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Followed {
    /// The position up to which events are included. The next request names it.
    pub upto: Mark,
    /// Whether the response starts with the current state, because the request named no position in
    /// this log.
    pub afresh: bool,
    /// Whether more events may be available already.
    pub more: bool,
    /// The events, oldest first.
    pub events: Vec<FollowedEvent>,
    /// The records. If `afresh`, they show the state at `upto`. Otherwise they are at least as new
    /// as `upto`, and present only on request or if they may have changed.
    pub now: Option<CurrentRecords>,
}

/// The last known position of a driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastPosition {
    pub driver: DriverId,
    pub point: Point,
    /// When the phone measured the position.
    pub at: WallMs,
    /// The phone's time of the last ping, also if that repeated the fix or had a worse one.
    pub pinged_at: WallMs,
    /// The accuracy in metres; 0 if the phone sends none.
    pub accuracy_m: u16,
    pub course: Option<Course>,
}

impl From<Sighting> for LastPosition {
    fn from(Sighting { driver, point, at: pinged_at, quality }: Sighting) -> Self {
        let at = WallMs(pinged_at.0.saturating_sub(quality.age_ms.into()));
        Self { driver, point, at, pinged_at, accuracy_m: quality.accuracy_m, course: None }
    }
}

impl From<LastPosition> for CarPosition {
    fn from(LastPosition { point, course, .. }: LastPosition) -> Self {
        Self { point, course }
    }
}

/// The areas whose supply and demand a node returns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AreaSet {
    /// These r7 cells, at most a few hundred.
    Cells(Vec<u64>),
    /// The areas of a city. If there are more than a surge table may have, those with the fewest
    /// riders are left out.
    City(CityId),
}

/// Supply and demand of one vehicle type in an area. All counts are sums, so those of several nodes
/// can be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AreaCount {
    /// The r7 cell.
    pub area: u64,
    pub kind: VehicleType,
    /// Drivers on duty with a position from the last minute.
    pub drivers: u32,
    /// Number of these drivers with an offer or a trip.
    pub busy: u32,
    /// The sum of the drivers' acceptance rates, in percent each.
    pub accepts_pct: u64,
    /// The sum of the ages of the drivers' last positions, in milliseconds.
    pub silent_ms: u64,
    /// Bookings created there within the last five minutes.
    pub bookings_5m: u32,
    /// Bookings that wait there for a driver.
    pub waiting: u32,
    /// Riders who booked there within the last five minutes, each once.
    pub requested: u32,
    /// Number of these riders who got a driver.
    pub found: u32,
    /// Drivers who went off duty there within the last five minutes.
    pub left: u32,
    /// Whether a node has counted there for less than five minutes. The counts of the last five
    /// minutes are then too low.
    pub is_new: bool,
}

impl Default for AreaCount {
    fn default() -> Self {
        let area = 0;
        let kind = VehicleType::SEDAN;
        Self {
            area,
            kind,
            drivers: 0,
            busy: 0,
            accepts_pct: 0,
            silent_ms: 0,
            bookings_5m: 0,
            waiting: 0,
            requested: 0,
            found: 0,
            left: 0,
            is_new: false,
        }
    }
}

impl AreaCount {
    /// Adds the sums of another count.
    pub const fn add(&mut self, other: &Self) {
        let Self { drivers, busy, accepts_pct, silent_ms, bookings_5m, waiting, .. } = *other;
        let Self { requested, found, left, is_new, .. } = *other;
        self.drivers += drivers;
        self.busy += busy;
        self.accepts_pct += accepts_pct;
        self.silent_ms += silent_ms;
        self.bookings_5m += bookings_5m;
        self.waiting += waiting;
        self.requested += requested;
        self.found += found;
        self.left += left;
        self.is_new |= is_new;
    }
}

/// Messages of a partition's event log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventPage {
    /// The messages in JSON, oldest first.
    pub messages: Vec<String>,
    /// The position up to which the log was read. The next request names it.
    pub upto: Mark,
    /// The log no longer has the events up to this position. `None` if it had all that the request
    /// asked for.
    pub lost_upto: Option<Mark>,
}

/// How far a sink has received the events of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkState {
    /// The sink has everything up to this position.
    pub position: Mark,
    /// The age of the oldest event that it may not have, in milliseconds; 0 if it has all.
    pub lag_ms: u64,
    /// The last messages that it refused for ever, oldest first.
    pub dead: Vec<DeadLetter>,
    /// Why the last delivery failed. `None` if it succeeded.
    pub error: Option<String>,
}

/// What a drill has counted: the copies of trips on drivers' phones, and their restoration in
/// another region.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrillCounts {
    /// The trips under way whose driver's phone was queried.
    pub trips: u32,
    /// Those whose copy on the phone was current and readable.
    pub stored: u32,
    /// Those that the other region could restore.
    pub restored: u32,
    /// How long the other regions needed for them, in milliseconds. Nodes send at the same time, so
    /// the slowest counts.
    #[serde(default)]
    pub took_ms: u32,
}

impl DrillCounts {
    /// Adds the counts of another node.
    pub fn add(&mut self, other: Self) {
        self.took_ms = self.took_ms.max(other.took_ms);
        self.trips = self.trips.saturating_add(other.trips);
        self.stored = self.stored.saturating_add(other.stored);
        self.restored = self.restored.saturating_add(other.restored);
    }
}

/// A page of what has changed a driver's balance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    /// The driver now.
    pub driver: Box<Driver>,
    /// The trips, newest first.
    pub trips: Vec<PastTrip>,
    /// The adjustments, newest first.
    pub adjustments: Vec<PastAdjustment>,
    /// The time of the oldest of both, if the page is full.
    pub next: Option<WallMs>,
}
