//! What the clients observed, in order: the evidence for [`crate::checker`]. It has only what a
//! client knows for certain: when it first sent a request, when the response arrived, and the
//! response. Nothing comes from the logs or metrics of nodes.

pub mod dispatch;
pub mod events;
pub mod honest_ride;
mod requests;

pub use requests::{PaymentRequest, PaymentRequests};

use crate::money::Money;
use crate::rounding::saturating_u32;
use api::text::serialize as as_text;
use api::{Booking, BookingStatus, Initiator, OfferStatus, Trip, TripStatus};
use dispatch::DispatchObservation;
use parking_lot::Mutex;
use proto::units::{Clock, MonoMs};
use proto::{BookingId, DriverId, IncidentId, OfferId, PaymentId, RiderId, TripId};
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A step of a trip that its driver requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// The driver is at the pickup.
    Arrive,
    /// The rider is aboard.
    Start,
    /// The trip has reached the destination.
    End,
}

impl Step {
    /// The last part of the step's path, and its name in reports.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Arrive => "arrive",
            Self::Start => "start",
            Self::End => "end",
        }
    }
}

/// Maximum number of changes of driver that a policy allows a booking.
const CHANGES_MAX: u64 = 8;

/// A response that showed the state of a record: to a read, or to a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ObservedState {
    pub record: String,
    /// When the request was first sent, in milliseconds of the run.
    pub sent_ms: u64,
    /// Number of steps that the record had made. It never falls.
    pub step: u64,
    /// The state of the record, as text.
    pub state: String,
}

impl ObservedState {
    /// The state of a booking. It waits, is assigned, may change to better drivers, and ends.
    ///
    /// A completed booking may be shown as paid or not. The node adds that from another record, and
    /// leaves it out if it cannot read that one.
    pub fn booking(sent_ms: u64, id: BookingId, booking: &BookingAtEnd) -> Self {
        let BookingAtEnd { status, driver, trip, changes, .. } = booking;
        let is_paid = *status == BookingStatus::Paid;
        let status = if is_paid { BookingStatus::Completed } else { *status };
        let step = match status {
            BookingStatus::Scheduled => 0,
            BookingStatus::Pending => 1,
            BookingStatus::Assigned => 2 + (*changes).min(CHANGES_MAX),
            BookingStatus::Cancelled
            | BookingStatus::RequestExpired
            | BookingStatus::Completed
            | BookingStatus::Paid => 3 + CHANGES_MAX,
        };
        let with = match (driver, trip) {
            (Some(driver), Some(trip)) => format!(", driver {driver}, trip {trip}"),
            _ => String::new(),
        };
        Self { record: format!("booking {id}"), sent_ms, step, state: format!("{status:?}{with}") }
    }

    /// The state of a trip. Each transition is a step.
    pub fn trip(sent_ms: u64, id: TripId, trip: &TripAtEnd) -> Self {
        let TripAtEnd { booking, driver, status, path, .. } = trip;
        let step = u64::try_from(path.len()).unwrap_or(u64::MAX);
        let state = format!("{status:?}, booking {booking}, driver {driver}");
        Self { record: format!("trip {id}"), sent_ms, step, state }
    }
}

/// One observation of one client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// A driver was registered.
    DriverAcked {
        /// The driver.
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
    },
    /// A booking was created.
    BookingAcked {
        /// The booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
        /// Its rider.
        #[serde(serialize_with = "as_text")]
        rider: RiderId,
        /// When the rider first sent the request, in milliseconds of the run.
        sent_ms: u64,
    },
    /// A rider got no final response to a booking request within the client's time limit. A refusal
    /// because of overload is a response.
    BookingUnsettled {
        /// The rider.
        #[serde(serialize_with = "as_text")]
        rider: RiderId,
    },
    /// A rider sent a request to cancel a booking. From now on it may be over.
    CancelRequested {
        /// The booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
    },
    /// A booking was cancelled.
    CancelAcked {
        /// The booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
    },
    /// An offer reached a driver's client for the first time.
    OfferSeen {
        /// The offer.
        #[serde(serialize_with = "as_text")]
        offer: OfferId,
        /// Its booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
        /// The driver.
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
    },
    /// A driver's accept got a trip.
    AcceptAcked {
        /// The offer.
        #[serde(serialize_with = "as_text")]
        offer: OfferId,
        /// Its booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
        /// The trip.
        #[serde(serialize_with = "as_text")]
        trip: TripId,
        /// The driver.
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
    },
    /// A driver first requested a step of a trip. From now on the trip may have made it.
    StepRequested {
        /// The trip.
        #[serde(serialize_with = "as_text")]
        trip: TripId,
        /// The driver.
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
        step: Step,
    },
    /// A step of a trip was acknowledged.
    StepAcked {
        /// The trip.
        #[serde(serialize_with = "as_text")]
        trip: TripId,
        /// The driver.
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
        step: Step,
    },
    /// A response showed the state of a record.
    Shown(ObservedState),
    /// A request was finally refused. This is no violation, but helps readers of the history.
    Refused {
        /// Method and path.
        request: String,
        /// The error code.
        code: String,
        detail: String,
    },
    /// A request got no final response in time.
    Unsettled {
        /// Method and path.
        request: String,
    },
    /// A rider booked at a price that they were shown before.
    Priced {
        /// The booking.
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
        /// The surge that the rider was shown, in basis points.
        shown_bp: u32,
        /// The surge of the booking, in basis points.
        surge_bp: u32,
    },
    Dispatch(DispatchObservation),
    Payment(PaymentObservation),
    /// An emergency.
    Incident(IncidentObservation),
    /// A copy of a trip on a driver's phone.
    Phone(PhoneObservation),
}

/// An observation about payments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentObservation {
    /// The response that ended a trip had a bill.
    Billed {
        /// The trip.
        #[serde(serialize_with = "as_text")]
        trip: TripId,
        /// What the rider owes.
        total: Money,
    },
    /// A driver got the fare in cash.
    Cash {
        /// The trip.
        #[serde(serialize_with = "as_text")]
        trip: TripId,
    },
    /// A rider was shown a payment as failed.
    Failed {
        /// The payment.
        #[serde(serialize_with = "as_text")]
        payment: PaymentId,
        /// The rider.
        #[serde(serialize_with = "as_text")]
        rider: RiderId,
    },
    /// The desk took a booking that is paid in cash, which a debt does not block.
    DebtIgnored {
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
    },
    /// A rider was shown a bill as waiting.
    Waiting {
        #[serde(serialize_with = "as_text")]
        payment: PaymentId,
    },
    /// A payer or the office is about to send a request.
    Requested {
        #[serde(serialize_with = "as_text")]
        payment: PaymentId,
        request: PaymentRequest,
    },
    /// The response to that request showed its effect.
    Acked {
        #[serde(serialize_with = "as_text")]
        payment: PaymentId,
        request: PaymentRequest,
    },
    /// A refund was confirmed to an operator.
    Refunded {
        /// The payment.
        #[serde(serialize_with = "as_text")]
        payment: PaymentId,
        /// The number of the refund.
        number: u16,
        /// The amount, in minor units.
        minor: u64,
    },
    /// An operator got no final response to a refund.
    RefundUnsettled {
        /// The payment.
        #[serde(serialize_with = "as_text")]
        payment: PaymentId,
    },
    /// The accounts in a response did not sum to zero.
    Unbalanced {
        /// The accounts and their sum.
        what: String,
    },
}

impl PaymentObservation {
    /// Returns the payment that it is about, if it is about one.
    pub const fn payment(&self) -> Option<PaymentId> {
        match *self {
            Self::Billed { trip, .. } | Self::Cash { trip } => Some(PaymentId::of(trip)),
            Self::Failed { payment, .. }
            | Self::Waiting { payment }
            | Self::Requested { payment, .. }
            | Self::Acked { payment, .. }
            | Self::Refunded { payment, .. }
            | Self::RefundUnsettled { payment } => Some(payment),
            Self::DebtIgnored { .. } | Self::Unbalanced { .. } => None,
        }
    }
}

/// An observation about an emergency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum IncidentObservation {
    /// A phone first sent a tap.
    Tapped {
        /// The incident.
        #[serde(serialize_with = "as_text")]
        incident: IncidentId,
        /// The number of the tap's entry.
        entry: u32,
        /// How many node indexes the phone knows. It does not learn of nodes that join during the
        /// emergency.
        listeners: usize,
    },
    /// A request with a tap got its first response.
    TapAcked {
        /// The incident.
        #[serde(serialize_with = "as_text")]
        incident: IncidentId,
        /// The number of the tap's entry.
        entry: u32,
        /// Whether the node that responded had told this phone before that the incident is closed.
        reopens: bool,
    },
    /// A phone broke for good. By its last response, two disks have these entries.
    Broke {
        /// The incident.
        #[serde(serialize_with = "as_text")]
        incident: IncidentId,
        /// The numbers of the entries.
        entries: Vec<u32>,
    },
    /// A phone forgot a closed incident. By its responses, two disks have all entries.
    Forgot {
        /// The incident.
        #[serde(serialize_with = "as_text")]
        incident: IncidentId,
        /// Number of entries.
        entries: u32,
    },
    /// The list of a node had the task to call the emergency number.
    TaskShown {
        /// The incident.
        #[serde(serialize_with = "as_text")]
        incident: IncidentId,
    },
    /// An agent sent a request to close an incident.
    CloseRequested {
        /// The incident.
        #[serde(serialize_with = "as_text")]
        incident: IncidentId,
        /// The number of taps that the agent had seen.
        taps: u32,
    },
    /// An incident was closed.
    CloseAcked {
        /// The incident.
        #[serde(serialize_with = "as_text")]
        incident: IncidentId,
        /// The number of taps that the agent had seen.
        taps: u32,
    },
    /// A message or a response to a driver mentioned an emergency of their rider.
    Leaked {
        /// Where it was.
        what: String,
    },
}

/// An observation about the copies of trips on drivers' phones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PhoneObservation {
    /// A phone has stored a copy.
    Stored {
        /// The trip.
        #[serde(serialize_with = "as_text")]
        trip: TripId,
        /// The driver.
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
        /// The number of the trip's last step in the copy, from 1.
        step: u32,
        /// Whether the copy says that the trip is over.
        over: bool,
        /// The length of the copy.
        bytes: usize,
        /// Whether the rider's name is readable in it.
        readable: bool,
    },
    /// No node of a region has responded for a while, so all clients use the next one from now on.
    Moved {
        /// The number of that region.
        region: u16,
    },
}

impl Operation {
    /// Returns the trip and the number of a step that was confirmed to its driver. The acceptance
    /// is step 1.
    pub const fn confirmed_step(&self) -> Option<(TripId, u32)> {
        if let Self::AcceptAcked { trip, .. } = self {
            return Some((*trip, 1));
        }
        let Self::StepAcked { trip, step, .. } = self else { return None };
        let number = match step {
            Step::Arrive => 2,
            Step::Start => 3,
            Step::End => 4,
        };
        Some((*trip, number))
    }

    /// Records a booking with the surge that its rider was shown, and its own, as factors.
    pub fn priced(booking: BookingId, shown: f64, surge: f64) -> Self {
        let [shown_bp, surge_bp] = [shown, surge].map(|factor| saturating_u32(factor * 10_000.0));
        Self::Priced { booking, shown_bp, surge_bp }
    }
}

/// An observation with its time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Observation {
    /// Milliseconds since the run began. All clients use one clock.
    pub at_ms: u64,
    /// The observation.
    #[serde(flatten)]
    pub operation: Operation,
}

impl Observation {
    /// Whether clients have moved to the next region at this point.
    pub const fn is_move(&self) -> bool {
        matches!(self.operation, Operation::Phone(PhoneObservation::Moved { .. }))
    }
}

/// The history of all clients. It is shared, so that its order is the order of the observations.
#[derive(Debug)]
pub struct History {
    clock: Arc<dyn Clock>,
    began: MonoMs,
    /// False if no observation is stored.
    keeps: bool,
    // Grows with the run: about twelve entries of 100 bytes for each booking, 20 MB for the whole
    // hour.
    seen: Mutex<Vec<Observation>>,
}

impl History {
    /// Creates an empty history that begins now.
    pub fn begin(clock: Arc<dyn Clock>) -> Self {
        let began = clock.mono();
        Self { clock, began, keeps: true, seen: Mutex::default() }
    }

    /// Creates a history that stays empty, for clients that run without end and are not checked.
    pub fn disabled(clock: Arc<dyn Clock>) -> Self {
        Self { keeps: false, ..Self::begin(clock) }
    }

    /// The current time, in milliseconds of the run.
    pub fn now_ms(&self) -> u64 {
        self.ms(self.clock.mono())
    }

    /// Returns the microseconds since some fixed time, to measure short durations.
    pub(crate) fn precise_us(&self) -> u64 {
        self.clock.precise_us()
    }

    /// Converts a time of the process's clock to milliseconds of the run.
    pub fn ms(&self, at: MonoMs) -> u64 {
        at.since(self.began)
    }

    /// Records an observation with the current time.
    pub fn note(&self, operation: Operation) {
        if !self.keeps {
            return;
        }
        if !matches!(operation, Operation::Shown(_) | Operation::Dispatch(_)) {
            tracing::info!(?operation, "client observed an operation");
        }
        let mut seen = self.seen.lock();
        // Read under the lock, so that times never fall.
        let at_ms = self.now_ms();
        seen.push(Observation { at_ms, operation });
    }

    /// Records an observation about the search for drivers.
    pub fn note_dispatch(&self, seen: DispatchObservation) {
        self.note(Operation::Dispatch(seen));
    }

    /// Returns all observations so far.
    pub fn read(&self) -> Vec<Observation> {
        self.after(0)
    }

    /// Returns the observations after the first `known` ones.
    pub fn after(&self, known: usize) -> Vec<Observation> {
        let seen = self.seen.lock();
        seen.get(known..).unwrap_or_default().to_vec()
    }
}

/// The result of reading a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Read<T> {
    /// The record exists.
    Is(T),
    /// The cluster responded that there is no such record, with this code.
    Missing(String),
    /// The cluster gave no response for a minute.
    NoResponse,
}

impl<T> Read<T> {
    /// Returns the record, if it exists.
    pub fn is(&self) -> Option<&T> {
        match self {
            Self::Is(record) => Some(record),
            Self::Missing(_) | Self::NoResponse => None,
        }
    }
}

/// All records at the end.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AtEnd {
    /// All bookings that a client knows.
    pub bookings: BTreeMap<BookingId, Read<BookingAtEnd>>,
    /// All trips that a client or a booking refers to.
    pub trips: BTreeMap<TripId, Read<TripAtEnd>>,
    pub drivers: BTreeMap<DriverId, Read<DriverAtEnd>>,
}

/// A booking at the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BookingAtEnd {
    pub status: BookingStatus,
    pub driver: Option<DriverId>,
    pub trip: Option<TripId>,
    /// How often it changed to a better driver before the pickup.
    pub changes: u64,
    /// The seats of a rider who shares. `None` for a private ride.
    pub shared_seats: Option<u8>,
    /// Whether another booking has taken its place.
    pub is_replaced: bool,
}

impl From<&Booking> for BookingAtEnd {
    fn from(booking: &Booking) -> Self {
        let left = booking.offers.iter().filter(|made| made.status == OfferStatus::Reassigned);
        Self {
            status: booking.status,
            driver: booking.driver_id,
            trip: booking.trip_id,
            changes: u64::try_from(left.count()).unwrap_or(u64::MAX),
            shared_seats: booking.share.then_some(booking.seats),
            is_replaced: booking.replaced_by.is_some(),
        }
    }
}

/// A trip at the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TripAtEnd {
    pub booking: BookingId,
    pub driver: DriverId,
    pub status: TripStatus,
    /// Its states in order, each with the time of the cluster's clocks in milliseconds since 1970.
    pub path: Vec<(TripStatus, u64)>,
    /// Whether it ended because its booking changed to a better driver.
    pub reassigned: bool,
    /// Whether it ended because its driver was delayed, and its rider got a new booking.
    pub rebooked: bool,
    /// Whether its driver accepted it during another trip.
    pub is_next: bool,
    /// The seats of the car.
    pub seats: u8,
}

impl From<&Trip> for TripAtEnd {
    fn from(trip: &Trip) -> Self {
        let path = trip.transitions.iter().map(|step| (step.to, step.at_ms)).collect();
        let booking = trip.booking_id;
        let driver = trip.driver_id;
        let status = trip.status;
        let last = trip.transitions.last();
        let reassigned = last.is_some_and(|last| is_reassigned(last.by, &last.reason));
        Self {
            booking,
            driver,
            status,
            path,
            reassigned,
            rebooked: last.is_some_and(|last| last.reason == "DRIVER_DELAYED"),
            is_next: trip.next_ride,
            seats: trip.driver.vehicle.seats,
        }
    }
}

/// A driver at the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DriverAtEnd {
    pub city: u16,
    /// The trip that the driver is committed to.
    pub trip: Option<TripId>,
    /// The booking that the driver is committed to.
    pub booking: Option<BookingId>,
    /// The booking of the driver's next ride.
    pub next: Option<BookingId>,
}

/// Whether a trip that ended in this way was given up for a better driver.
pub fn is_reassigned(by: Initiator, reason: &str) -> bool {
    by == Initiator::System && reason == "REASSIGNED"
}
