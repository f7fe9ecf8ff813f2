//! Records for the tests of streams.

use proto::record::booking::Need;
use proto::record::driver::{Driver, Duty};
use proto::record::fare::{ONE_BP, Quote, Tariff};
use proto::record::party::Profile;
use proto::record::party::Rating;
use proto::record::payment::Method;
use proto::record::trail::Meter;
use proto::record::trip::RiderCard;
use proto::record::vehicle::{Capabilities, Vehicle, VehicleType};
use proto::record::{Booking, BookingState, CityId, Offer, Place, Trip, TripState};
use proto::units::Point;
use proto::{BookingId, DriverId, OfferId, RiderId, Slot, TripId, WallMs};
use std::collections::{BTreeMap, VecDeque};

fn place() -> Place {
    let point = Point::from_degrees(40.75, -73.98).unwrap();
    Place { point, address: String::new() }
}

fn quote() -> Quote {
    let tariff = Tariff {
        currency: "EUR".parse().unwrap(),
        base_minor: 300,
        per_km_minor: 150,
        per_minute_minor: 30,
        per_paused_minute_minor: 20,
        minimum_minor: 500,
        tax_bp: 0,
        platform_bp: 0,
        driver_minute_minor: 0,
        cancel_free_ms: 0,
        cancel_fee_minor: 0,
    };
    Quote { tariff, surge_bp: ONE_BP, distance_m: 1, duration_s: 1, total_minor: 500 }
}

pub(crate) fn booking(state: BookingState) -> Booking {
    Booking {
        id: BookingId::mint(Slot(7), WallMs(1), 1),
        rider: RiderId::from_raw(7),
        pickup: place(),
        destination: place(),
        need: Need::seat(VehicleType::Sedan),
        payment_method: String::new(),
        method: Method::External,
        tier: 0,
        state,
        attempt: 0,
        offers: Vec::new(),
        trip: None,
        created_at: WallMs(1),
        updated_at: WallMs(1),
        quote: quote(),
        replaces: None,
        replaced_by: None,
        replacements: 0,
        passed_over: Vec::new(),
        attempts: Vec::new(),
        card: None,
    }
}

/// Returns the first offer of a booking.
pub(crate) fn offer(booking: &Booking) -> Offer {
    Offer {
        id: OfferId::mint(Slot(7), WallMs(1), 1),
        booking: booking.id,
        driver: DriverId::from_raw(8),
        attempt: 1,
        rank: 1,
        distance_m: 0,
        eta_s: 0,
        cost_ms: 0,
        pickup: booking.pickup.point,
        destination: booking.destination.point,
        created_at: WallMs(1),
        ttl_ms: 1,
        shown_ms: 1,
    }
}

/// Returns a driver who is on duty, without an offer or a trip.
pub(in crate::streams) fn driver(id: DriverId) -> Driver {
    Driver {
        holds: Vec::new(),
        adjustments: 0,
        id,
        external_id: None,
        name: "dee".into(),
        city: CityId(1),
        vehicle: Vehicle {
            kind: VehicleType::Sedan,
            seats: 4,
            capabilities: Capabilities::default(),
            plate: String::new(),
            make: String::new(),
            model: String::new(),
            color: String::new(),
        },
        kyc: None,
        duty: Duty::Online,
        current: None,
        next: None,
        outcomes: VecDeque::new(),
        version: 1,
        profile: Profile::default(),
        ban: None,
        driven: (0, 0),
        idle_since: WallMs(0),
        refused: 0,
        rating: Rating::default(),
        rated: VecDeque::new(),
        strikes: 0,
        balances: BTreeMap::new(),
    }
}

/// Returns the trip of an offer, without steps.
pub(crate) fn trip(offer: &Offer) -> Trip {
    Trip {
        id: TripId::mint(Slot(7), offer.created_at, 1),
        booking: offer.booking,
        offer: offer.id,
        rider: RiderId::from_raw(7),
        driver: offer.driver,
        pickup: place(),
        destination: place(),
        state: TripState::Assigned,
        transitions: Vec::new(),
        release_due: false,
        driver_card: driver(offer.driver).card(),
        rider_card: RiderCard::default(),
        code: None,
        quote: quote(),
        meter: Meter::default(),
        live: Meter::default(),
        ending: None,
        bill: None,
        method: Method::External,
        replaced_by: None,
        top_speed_kmh: 150,
        was_away: false,
    }
}
