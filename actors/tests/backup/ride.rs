//! The commands of a ride.

use actors::policy::Policy;
use proto::record::booking::{Need, Terms};
use proto::record::command::{CodeRule, Command};
use proto::record::driver::Kyc;
use proto::record::payment::{Card, Method, PaymentTerms};
use proto::record::trip::DriverCard;
use proto::record::vehicle::{Capabilities, Vehicle, VehicleType};
use proto::record::{CityId, Offer, Place, Profile};
use proto::{BookingId, DriverId, OfferId, Point, RiderId, Slot, TripId, WallMs};

pub(crate) const SLOT: Slot = Slot(1);

pub(crate) fn point() -> Point {
    Point::from_e7(407_580_000, -739_855_000).unwrap()
}

fn vehicle() -> Vehicle {
    Vehicle {
        kind: VehicleType::Sedan,
        seats: 4,
        capabilities: Capabilities(0),
        plate: String::new(),
        make: String::new(),
        model: String::new(),
        color: String::new(),
    }
}

/// Returns the commands that register both parties, and put the driver on duty.
pub(crate) fn register(rider: RiderId, driver: DriverId) -> [Command; 3] {
    [
        Command::RegisterRider {
            rider,
            external_id: None,
            name: "rider".into(),
            profile: Profile::default(),
        },
        Command::RegisterDriver {
            driver,
            external_id: None,
            name: "driver".into(),
            city: CityId(1),
            vehicle: vehicle(),
            kyc: Some(Kyc { until: WallMs(u64::MAX), by: "test".into() }),
            profile: Profile::default(),
        },
        Command::SetDuty { driver, online: true },
    ]
}

pub(crate) fn create(booking: BookingId, rider: RiderId, method: Method) -> Command {
    let place = || Place { point: point(), address: String::new() };
    Command::CreateBooking {
        booking,
        rider,
        pickup: place(),
        destination: place(),
        payment_method: String::new(),
        terms: Ok(Terms {
            need: Need::seat(VehicleType::Sedan),
            quote: Policy::default().quote(point(), point()),
            tier: 0,
            payment: PaymentTerms { method, grace_ms: 0 },
        }),
    }
}

pub(crate) fn card() -> Card {
    Card {
        provider: "stripe".into(),
        customer: "cus_1".into(),
        method: "pm_1".into(),
        brand: "visa".into(),
        last4: "4242".into(),
    }
}

pub(crate) fn offer(id: OfferId, booking: BookingId, driver: DriverId) -> Offer {
    Offer {
        id,
        booking,
        driver,
        attempt: 1,
        rank: 1,
        distance_m: 100,
        eta_s: 20,
        cost_ms: 20_000,
        pickup: point(),
        destination: point(),
        created_at: id.minted_at(),
        ttl_ms: 15_000,
        shown_ms: 10_000,
    }
}

pub(crate) fn assign(
    booking: BookingId,
    offer: OfferId,
    driver: DriverId,
    trip: TripId,
) -> Command {
    let card = DriverCard { name: "driver".into(), phone: None, vehicle: vehicle() };
    Command::Assign { booking, offer, driver, trip, card, code: CodeRule::None, top_speed_kmh: 0 }
}
