//! A booking and the offers made for it.

use super::delivery::Delivery;
use super::itinerary::{JobSpec, Placement, SharingMode};
use crate::ids::{BookingId, DriverId, OfferId, RegionId, RiderId, TripId};
use crate::record::payments::{Card, Method, PaymentTerms};
use crate::record::people::vehicle::{Capabilities, VehicleTypes};
use crate::record::pricing::fare::Quote;
use crate::record::pricing::sponsor::Voucher;
use crate::record::{Attempt, CityId, Initiator, Phone, Place, Reason, VehicleType};
use crate::units::{Point, WallMs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of drivers that one booking asks, and the most offers in its record. A booking
/// that needs more drivers expires.
pub const OFFERS_MAX: usize = 64;
/// Maximum number of scheduled rides of one rider that have not opened yet.
pub const SCHEDULED_MAX: usize = 10;
/// The same if a dispatcher books: ten weeks of school runs.
pub const DESK_SCHEDULED_MAX: usize = 50;

/// The variants that shares of flags have given to a booking, by the key of the flag.
pub type Variants = BTreeMap<String, String>;

/// What a booking requires of a vehicle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requirements {
    /// The city. Only its own drivers serve it.
    pub city: CityId,
    /// The requested vehicle type, whose price the rider pays.
    pub kind: VehicleType,
    /// Other types that may serve the booking too.
    pub also: VehicleTypes,
    pub capabilities: Capabilities,
    /// Seats needed, 1 or more. For [`SharingMode::Goods`], these are boxes.
    pub seats: u8,
    /// What may be in the car at the same time.
    pub sharing: SharingMode,
}

impl Requirements {
    /// Returns the requirements for one seat in a vehicle of this type, in city 1.
    pub fn seat(kind: VehicleType) -> Self {
        let also = VehicleTypes::default();
        let capabilities = Capabilities::default();
        Self { city: CityId(1), kind, also, capabilities, seats: 1, sharing: SharingMode::Private }
    }
}

/// How a booking reached the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum BookingOrigin {
    /// Through the rider's app, or from a gateway or staff in the rider's name.
    App,
    /// A dispatcher took it.
    Desk,
    /// A node made it for the sender of an SMS. That sender may be forged.
    Sms,
    /// The promised driver made it, for a passenger who hailed their car.
    Hail,
}

impl BookingOrigin {
    /// Returns true if the rider has called or written to the firm, and so follows the ride without
    /// an app.
    pub const fn is_call(self) -> bool {
        matches!(self, Self::Desk | Self::Sms)
    }
}

/// The driver who gets the offer of a booking before any other driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreassignedDriver {
    pub driver: DriverId,
    /// The call sign by which staff named the driver. A hail has none.
    pub call_sign: Option<String>,
}

/// What a rider asks for, as the node that received it has validated it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BookingDetails {
    pub origin: BookingOrigin,
    pub pickup: Place,
    /// `None` if the passenger will tell the driver.
    pub destination: Option<Place>,
    /// Stops between pickup and destination, in their order.
    pub stops: Vec<Place>,
    /// The goods, if the booking is a delivery.
    pub delivery: Option<Box<Delivery>>,
    pub desk: Option<Box<DeskDetails>>,
    /// How many rides the caller's confirmation covers, this one included. Nothing is sent for no
    /// rides.
    pub confirm_rides: u8,
}

/// What a booking may have beyond its ride, usually because a dispatcher took it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeskDetails {
    /// Who travels, if that is not the rider: a hotel's guest, for example.
    pub passenger: Option<Passenger>,
    /// A note for the driver.
    pub note: Option<String>,
    /// The rider's own reference, such as a room number. It appears in reports.
    pub reference: Option<String>,
    /// How long before the pickup the search begins, if staff have chosen that.
    pub lead_ms: Option<u32>,
    /// Who has last set or removed the agreed price.
    pub price_author: Option<PriceAuthor>,
    /// The subject of the member of staff who has taken the booking.
    pub taken_by: Option<String>,
}

/// The member of staff who has named the price of a ride.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PriceAuthor {
    /// The subject of their token.
    pub staff: String,
    pub at: WallMs,
}

/// A person for whom a rider books.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Passenger {
    pub name: String,
    pub phone: Option<Phone>,
}

/// The times of a booking for later.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// When the rider wants the car.
    pub pickup_at: WallMs,
    /// When the leader must look at the booking next: to open it, or to tell the rider that it has
    /// no driver at `pickup_at`. `None` after both.
    pub due_at: Option<WallMs>,
}

/// What the node that receives a booking has found out about it: city, price and limits. It reads
/// the configuration for that, which the partition of the booking does not have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// What the booking requires of a vehicle.
    pub requirements: Requirements,
    /// The price.
    pub quote: Quote,
    pub tier: u8,
    /// How the booking is paid.
    pub payment: PaymentTerms,
    /// See [`Booking::external_method`].
    pub external_method: Option<Method>,
    /// The times of a booking for later.
    pub schedule: Option<Schedule>,
    pub variants: Variants,
    pub preassigned: Option<PreassignedDriver>,
    /// What the booking uses up, if its sponsor comes from a quote. Needs feature level 4.
    pub voucher: Option<Voucher>,
}

/// All that the rider's partition needs to create a booking.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BookingDraft {
    pub details: BookingDetails,
    pub terms: Terms,
}

/// An offer of a booking to one driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    pub id: OfferId,
    pub booking: BookingId,
    /// The driver who receives the offer.
    pub driver: DriverId,
    /// The attempt (search radius step) it belongs to, from 1.
    pub attempt: u16,
    /// The driver's rank among the attempt's candidates, from 1, which is the best. `None` for a
    /// chosen or promised driver.
    pub rank: Option<u16>,
    /// The straight-line distance from the driver to the pickup, in metres.
    pub distance_m: u32,
    /// The driving time from the driver to the pickup, in seconds.
    pub eta_s: u32,
    /// The cost that the matcher sorted by, in milliseconds; less is better.
    pub cost_ms: i64,
    /// Where the rider waits.
    pub pickup: Point,
    /// Where the rider goes, if they have said so.
    pub destination: Option<Point>,
    /// When the offer was made.
    pub created_at: WallMs,
    /// How long the driver has to answer, in milliseconds, from when the offer reaches their
    /// record. In an open offer that the driver's leader sends, this is the time left.
    pub ttl_ms: u32,
    /// How long the driver's phone shows the offer, in milliseconds; less than `ttl_ms`.
    pub shown_ms: u32,
    /// What the booking takes of the car, and its deadlines.
    pub spec: JobSpec,
    pub placement: Placement,
}

/// The state of an offer for its booking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OfferState {
    /// The driver has not answered yet.
    Pending,
    /// The offer became the trip.
    Accepted,
    Declined,
    /// The offer's time ran out.
    Expired,
    /// The booking was filled or cancelled first, or the driver was busy when the offer arrived.
    Cancelled,
    /// The offer became a trip, but before the pickup the booking changed to a better driver.
    Reassigned {
        /// The trip that the booking gave up.
        trip: TripId,
    },
}

/// The state of a booking.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BookingState {
    /// The booking is for later, and its search has not begun.
    Scheduled,
    /// The search for a driver is running; no offer is pending.
    Open,
    /// At least one offer is pending.
    Offering,
    /// The booking has a driver.
    Assigned {
        /// The accepted offer.
        offer: OfferId,
        driver: DriverId,
        trip: TripId,
    },
    /// The booking ended before a trip was completed.
    Cancelled {
        /// The party that cancelled.
        by: Initiator,
        reason: Option<Reason>,
    },
    /// No driver was found in time.
    Expired,
    Completed,
    Paid,
}

impl BookingState {
    /// Returns true if the search for a driver is running.
    pub const fn is_searching(&self) -> bool {
        matches!(self, Self::Open | Self::Offering)
    }

    /// Returns true if the booking has ended.
    pub const fn is_over(&self) -> bool {
        match self {
            Self::Scheduled | Self::Open | Self::Offering | Self::Assigned { .. } => false,
            Self::Cancelled { .. } | Self::Expired | Self::Completed | Self::Paid => true,
        }
    }
}

/// The last transfer of a booking between two regions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// Greater than that of all earlier transfers of the booking.
    pub version: u64,
    pub state: TransferState,
    /// Is set while the transfer has interrupted the booking's search. Until the search resumes,
    /// the booking is [`BookingState::Scheduled`].
    pub interruption: Option<Interruption>,
}

/// The times of a search that a transfer has interrupted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interruption {
    pub since: WallMs,
    /// When the leader must try to resume the search.
    pub due_at: WallMs,
}

/// Which region has a booking that was transferred.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransferState {
    /// This one.
    Here,
    /// It is on its way to that region, which may have it already.
    Leaving(RegionId),
    /// That region. The record here remains only to send clients there.
    Left(RegionId),
}

/// A booking as stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Booking {
    pub id: BookingId,
    pub rider: RiderId,
    pub origin: BookingOrigin,
    pub pickup: Place,
    /// `None` if the passenger will tell the driver.
    pub destination: Option<Place>,
    pub requirements: Requirements,
    pub method: Method,
    /// The method that the client named, where the policy leaves all fares to [`Method::External`].
    /// The driver sees it, and no rule reads it.
    pub external_method: Option<Method>,
    /// The rider's [`tier`](crate::record::Rider::tier) when they booked, for the rules of the
    /// policy.
    pub tier: u8,
    pub state: BookingState,
    /// The current attempt, from 1; 0 before the first. Never decreases.
    pub attempt: u16,
    /// The offers, oldest first. A driver who missed one can appear again. Beyond [`OFFERS_MAX`],
    /// the oldest offers that were repeated since are dropped.
    pub offers: Vec<(Offer, OfferState)>,
    /// The current or last trip. `None` if there was none yet.
    pub trip: Option<TripId>,
    /// When the booking was created.
    pub created_at: WallMs,
    /// When the booking last changed.
    pub updated_at: WallMs,
    /// The quoted price.
    pub quote: Quote,
    /// The booking that this one replaces, because its driver cancelled.
    pub replaces: Option<BookingId>,
    /// The booking that replaces this one.
    pub replaced_by: Option<BookingId>,
    /// How many bookings this one replaces, one after the other.
    pub replacements: u8,
    /// Drivers who get no offer, because they cancelled.
    pub passed_over: Vec<DriverId>,
    /// The attempts, oldest first, at most [`ATTEMPTS_MAX`](super::attempt::ATTEMPTS_MAX).
    pub attempts: Vec<Attempt>,
    /// The card that the rider had saved when they booked. It is charged even if they remove or
    /// replace it during the ride.
    pub card: Option<Card>,
    /// Stops between pickup and destination. They follow the changes of its trip, as `destination`
    /// and `quote` do.
    pub stops: Vec<Place>,
    /// The goods, if the booking is a delivery.
    pub delivery: Option<Box<Delivery>>,
    /// The times of a booking for later.
    pub schedule: Option<Schedule>,
    /// When its search began. The age of a booking counts from here. Until a booking for later
    /// opens, this is `created_at`.
    pub opened_at: WallMs,
    pub desk: Option<Box<DeskDetails>>,
    /// It stays after the driver has declined.
    pub preassigned: Option<PreassignedDriver>,
    /// How often its tracking links were revoked. A replacement inherits the count.
    pub link_generation: u32,
    /// What the rider's wallet sets aside for it; 0 if it is paid otherwise.
    pub reserve_minor: u64,
    /// The experiments that it takes part in. A replacement inherits them.
    pub variants: Variants,
    /// `None` unless its city has moved to another region.
    pub transfer: Option<Transfer>,
    /// True if the last SMS to its caller or passenger has failed. They have no app, so the desk
    /// must ring them.
    pub sms_failed: bool,
    /// `Some(true)` if the ride has lost a car in which the rider may be sitting. A replacement
    /// inherits it.
    pub follows_lost_car: Option<bool>,
    pub unbilled_ride: Option<Box<UnbilledRide>>,
    /// See [`Self::wallet_region`]. Only a replacement in another region needs it.
    /// Needs feature level 4.
    pub wallet_in: Option<RegionId>,
}

/// A ride that a driver has started without a network, on a trip that was cancelled meanwhile. It
/// has no payment, because its End has not arrived or others collect its fare.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnbilledRide {
    pub trip: TripId,
    /// The car's call sign, or else its plate.
    pub car: String,
    /// When the driver's first late step arrived.
    pub reported_at: WallMs,
}

impl Booking {
    /// Creates a booking whose search has not begun.
    pub fn new(
        id: BookingId,
        rider: RiderId,
        details: BookingDetails,
        terms: Terms,
        at: WallMs,
    ) -> Self {
        let BookingDetails { origin, pickup, destination, stops, delivery, desk, .. } = details;
        let Terms {
            requirements,
            quote,
            tier,
            payment,
            external_method,
            schedule,
            variants,
            preassigned,
            voucher: _,
        } = terms;
        Self {
            id,
            rider,
            origin,
            pickup,
            destination,
            requirements,
            external_method,
            method: payment.method,
            tier,
            state: BookingState::Open,
            attempt: 0,
            offers: Vec::new(),
            trip: None,
            created_at: at,
            updated_at: at,
            quote,
            replaces: None,
            replaced_by: None,
            replacements: 0,
            passed_over: Vec::new(),
            attempts: Vec::new(),
            card: None,
            stops,
            delivery,
            schedule,
            opened_at: at,
            desk,
            preassigned,
            link_generation: 0,
            variants,
            reserve_minor: payment.reserve_minor,
            transfer: None,
            sms_failed: false,
            follows_lost_car: None,
            unbilled_ride: None,
            wallet_in: None,
        }
    }

    /// Returns the region whose wallet pays, which is the one where the ride was first booked.
    pub fn wallet_region(&self) -> RegionId {
        self.wallet_in.unwrap_or(self.id.region())
    }

    /// Returns the payment method that rider and driver see.
    pub fn shown_method(&self) -> Method {
        self.external_method.unwrap_or(self.method)
    }

    /// Returns the position of the destination, if the ride has one.
    pub fn destination_point(&self) -> Option<Point> {
        self.destination.as_ref().map(|place| place.point)
    }

    /// Returns true if a dispatcher took the booking.
    pub fn is_by_dispatcher(&self) -> bool {
        self.origin == BookingOrigin::Desk
    }

    /// Returns the driver to whom the booking was promised, even if they have declined it since.
    pub fn promised_driver(&self) -> Option<DriverId> {
        self.preassigned.as_ref().map(|preassigned| preassigned.driver)
    }

    /// Returns true if a driver made the booking, for a passenger who hailed their car.
    pub fn is_hail(&self) -> bool {
        self.origin == BookingOrigin::Hail
    }

    /// Returns who travels, if that is not the rider.
    pub fn passenger(&self) -> Option<&Passenger> {
        self.desk.as_ref()?.passenger.as_ref()
    }

    /// Returns the rider's own reference.
    pub fn reference(&self) -> Option<&str> {
        self.desk.as_ref()?.reference.as_deref()
    }

    /// Returns when the rider wants the car. `None` if that is at once.
    pub fn pickup_at(&self) -> Option<WallMs> {
        self.schedule.map(|schedule| schedule.pickup_at)
    }
}
