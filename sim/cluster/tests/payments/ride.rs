//! The ride that is paid.

use actors::policy::Policy;
use proto::record::booking::{Need, Terms};
use proto::record::command::{CodeRule, Command, TripStep};
use proto::record::driver::Kyc;
use proto::record::payment::{Card, Method, PaymentTerms};
use proto::record::trip::{DriverCard, Ending};
use proto::record::vehicle::{Capabilities, Vehicle, VehicleType};
use proto::record::{Actor, CityId, Offer, Place, Profile};
use proto::{BookingId, DriverId, OfferId, Point, RegionId, RiderId, Slot, TripId, WallMs};

pub(crate) fn trip() -> TripId {
    TripId::mint(Slot(1), WallMs(1), 1)
}

/// Returns the commands of a ride with a bill, up to its end.
pub(crate) fn ride() -> Vec<Command> {
    let rider = RiderId::of_name("ada");
    let driver = DriverId::of_name("dee");
    let point = Point::from_e7(407_580_000, -739_855_000).unwrap();
    let place = || Place { point, address: String::new() };
    let vehicle = || Vehicle {
        kind: VehicleType::Sedan,
        seats: 4,
        capabilities: Capabilities(0),
        plate: String::new(),
        make: String::new(),
        model: String::new(),
        color: String::new(),
    };
    let booking = BookingId::mint(Slot(1), WallMs(1), 1);
    let offer = Offer {
        id: OfferId::mint(Slot(1), WallMs(1), 1),
        booking,
        driver,
        attempt: 1,
        rank: 1,
        distance_m: 100,
        eta_s: 20,
        cost_ms: 20_000,
        pickup: point,
        destination: point,
        created_at: WallMs(1),
        ttl_ms: 15_000,
        shown_ms: 10_000,
    };
    let card = Card {
        provider: "stripe".into(),
        customer: "cus_1".into(),
        method: "pm_1".into(),
        brand: "visa".into(),
        last4: "4242".into(),
    };
    let step = |step| {
        let by = Actor::Driver;
        let driver = Some(driver);
        Command::StepTrip {
            trip: trip(),
            step,
            by,
            driver,
            rider: None,
            rebook: None,
            region: RegionId::FIRST,
            car: None,
        }
    };
    let id = offer.id;
    let driver_card = DriverCard { name: "dee".into(), phone: None, vehicle: vehicle() };
    vec![
        Command::RegisterRider {
            rider,
            external_id: None,
            name: "ada".into(),
            profile: Profile::default(),
        },
        Command::RegisterDriver {
            driver,
            external_id: None,
            name: "dee".into(),
            city: CityId(1),
            vehicle: vehicle(),
            kyc: Some(Kyc { until: WallMs(u64::MAX), by: "test".into() }),
            profile: Profile::default(),
        },
        Command::SetDuty { driver, online: true },
        Command::SetCard { rider, card: Some(card) },
        Command::CreateBooking {
            booking,
            rider,
            pickup: place(),
            destination: place(),
            payment_method: "CARD".into(),
            terms: Ok(Terms {
                need: Need::seat(VehicleType::Sedan),
                quote: Policy::default().quote(point, point),
                tier: 0,
                payment: PaymentTerms { method: Method::Card, grace_ms: 1_000 },
            }),
        },
        Command::OfferStart { offer: offer.clone(), attempts: Vec::new() },
        Command::Hold { offer },
        Command::Accept { driver, offer: id, key: None },
        Command::Assign {
            booking,
            offer: id,
            driver,
            trip: trip(),
            card: driver_card,
            code: CodeRule::None,
            top_speed_kmh: 0,
        },
        Command::Confirm { driver, offer: id, trip: trip() },
        step(TripStep::Start { pin: None }),
        step(TripStep::End(Ending::default())),
    ]
}
