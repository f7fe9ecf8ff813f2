//! Sample records and commands for tests. A test changes the fields that it is about with struct
//! update syntax, such as `Offer { attempt: 2, ..nth_offer(1) }`. A new field of a record therefore
//! gets its value here, and not in each test.
//!
//! The golden scripts in `domain/tests` print some of these values, such as the plate.
//!
//! This is a crate of its own, so that the crates that ship are built the same way for tests and
//! without them.

pub mod books;
pub mod clock;
pub mod frozen;
pub mod tiers;

use proto::record::Reason;
use proto::record::command::{CarLocation, CodeRule, Command, TripRules, TripStep};
use proto::record::payments::Collection;
use proto::record::payments::{AllowanceUsed, Payment, PaymentState};
use proto::record::payments::{Card, Method, PaymentTerms};
use proto::record::people::party::Rating;
use proto::record::people::vehicle::Capabilities;
use proto::record::positions::cell::{Candidate, Demand};
use proto::record::pricing::fare::Estimate;
use proto::record::pricing::fare::{ONE_BP, Quote, Tariff};
use proto::record::rides::booking::{BookingDetails, Requirements, Terms};
use proto::record::rides::booking::{BookingDraft, BookingOrigin};
use proto::record::rides::driver::DailyTrips;
use proto::record::rides::driver::DriverStatus;
use proto::record::rides::driver::Kyc;
use proto::record::rides::itinerary::{JobSpec, Placement};
use proto::record::rides::trail::Meter;
use proto::record::rides::trip::{Ended, Ending, RiderCard, Route};
use proto::record::wallet::Wallet;
use proto::record::{
    Booking, BookingState, CityId, Driver, Duty, Initiator, Offer, Place, Profile, Rider, Trip,
    TripState, Vehicle, VehicleType,
};
use proto::{BookingId, DriverId, OfferId, Point, RegionId, RiderId, Slot, TripId, WallMs};
use std::collections::{BTreeMap, VecDeque};

/// The hash slot of the sample bookings, offers and trips.
pub const SLOT: Slot = Slot(1);

/// Returns the id of the sample rider.
pub fn ada() -> RiderId {
    RiderId::of_name("ada")
}

/// Returns the id of the sample driver.
pub fn dee() -> DriverId {
    DriverId::of_name("dee")
}

/// Returns the id of booking `n`, which was created at millisecond `n`.
pub fn booking_id(n: u64) -> BookingId {
    BookingId::generate(SLOT, WallMs(n), n)
}

/// Returns the id of trip `n`, which was created at millisecond `n`.
pub fn trip_id(n: u64) -> TripId {
    TripId::generate(SLOT, WallMs(n), n)
}

/// Returns the point where each sample ride begins and ends.
pub fn point() -> Point {
    Point::from_e7(407_500_000, -739_800_000).expect("a point on the globe")
}

/// Returns a place at [`point`].
pub fn place(address: &str) -> Place {
    Place { point: point(), address: address.into(), is_approximate: false }
}

/// Returns a sedan with four seats.
pub fn vehicle() -> Vehicle {
    Vehicle {
        kind: VehicleType::SEDAN,
        seats: 4,
        capabilities: Capabilities::default(),
        plate: "TEST 1".into(),
        make: String::new(),
        model: String::new(),
        color: String::new(),
        boxes: 0,
        call_sign: None,
        licence: None,
    }
}

/// Returns a rider's saved card.
pub fn card() -> Card {
    Card {
        provider: "stripe".into(),
        customer: "cus_1".into(),
        method: "pm_1".into(),
        brand: "visa".into(),
        last4: "4242".into(),
    }
}

/// Returns the quote of a ride without distance: the minimum fare of 6 euros, and 7% tax.
pub fn quote() -> Quote {
    let tariff = Tariff {
        currency: "EUR".parse().expect("three capital letters"),
        base_minor: 250,
        per_distance_minor: 120,
        per_minute_minor: 30,
        per_paused_minute_minor: 30,
        minimum_minor: 600,
        tax_bp: 700,
        platform_bp: 2_000,
        driver_minute_minor: 0,
        cancel_free_ms: 120_000,
        cancel_fee_minor: 400,
        fixed_minor: 0,
        taximeter: false,
        tax_included: false,
        wait_free_ms: 300_000,
        daily_allowance_minor: None,
        notice_ms: Tariff::usual_notice_ms(),
        distance_unit: proto::record::pricing::fare::DistanceUnit::Km,
        round_to_minor: None,
    };
    Quote {
        tariff,
        surge_bp: ONE_BP,
        estimate: Some(Estimate::default()),
        total_minor: 642,
        discount_bp: 0,
        agreed_minor: None,
        tip_minor: None,
        is_accepted: true,
        fixed_is_minimum: false,
        original: None,
        sponsor: None,
    }
}

/// Returns what a rider asks for, without addresses.
pub fn details() -> BookingDetails {
    BookingDetails {
        pickup: place(""),
        destination: Some(place("")),
        origin: BookingOrigin::App,
        stops: Vec::new(),
        delivery: None,
        desk: None,
        confirm_rides: 1,
    }
}

/// Returns the terms of one seat in a sedan, which is paid outside the cluster.
pub fn terms() -> Terms {
    let requirements = Requirements::seat(VehicleType::SEDAN);
    Terms {
        requirements,
        quote: quote(),
        tier: 0,
        payment: PaymentTerms::default(),
        external_method: None,
        preassigned: None,
        schedule: None,
        variants: [].into(),
        voucher: None,
    }
}

/// Returns [`terms`] with another way to pay.
pub fn terms_paid_by(method: Method, grace_ms: u64) -> Terms {
    Terms { payment: PaymentTerms { method, grace_ms, reserve_minor: 0 }, ..terms() }
}

/// Returns a rider who has just registered.
pub fn rider(id: RiderId, name: &str) -> Rider {
    Rider {
        id,
        external_id: None,
        name: name.into(),
        active: None,
        profile: Profile::default(),
        ban: None,
        tier: 0,
        rating: Rating::default(),
        strikes: 0,
        last_trip: None,
        owed: None,
        card: None,
        unpaid: Vec::new(),
        earnings: Vec::new(),
        allowance_used: AllowanceUsed::default(),
        tipped: Vec::new(),
        lost_trips: None,
        scheduled: Vec::new(),
        beside: Vec::new(),
        wallet: Wallet::default(),
        history_start: None,
        used_vouchers: None,
        avoided: None,
        opened_in: None,
    }
}

/// Returns a driver who has just registered. They are verified, and off duty.
pub fn driver(id: DriverId, name: &str) -> Driver {
    Driver {
        id,
        external_id: None,
        name: name.into(),
        city: CityId(1),
        vehicle: vehicle(),
        kyc: Some(Kyc { until: WallMs(u64::MAX), by: "test".into() }),
        duty: Duty::Offline,
        jobs: Vec::new(),
        order: Vec::new(),
        outcomes: VecDeque::new(),
        version: 1,
        profile: Profile::default(),
        ban: None,
        driven: DailyTrips::default(),
        refused: 0,
        idle_since: WallMs(0),
        has_missed_offer: false,
        rating: Rating::default(),
        rated: VecDeque::new(),
        strikes: 0,
        balances: BTreeMap::new(),
        holds: Vec::new(),
        tipped: VecDeque::new(),
        adjustments: 0,
        posted: None,
        former_licences: None,
    }
}

/// Returns booking 1 of [`ada`] in a state. It has no offers.
pub fn booking(state: BookingState) -> Booking {
    Booking { state, ..Booking::new(booking_id(1), ada(), details(), terms(), WallMs(1)) }
}

/// Returns the first offer of a booking. It was created at the time in its id.
pub fn offer(id: OfferId, booking: BookingId, driver: DriverId) -> Offer {
    Offer {
        id,
        booking,
        driver,
        attempt: 1,
        rank: Some(1),
        distance_m: 100,
        eta_s: 22,
        cost_ms: 22_000,
        pickup: point(),
        destination: Some(point()),
        created_at: id.created_at(),
        ttl_ms: 15_000,
        shown_ms: 10_000,
        spec: JobSpec { load: 1, ..JobSpec::default() },
        placement: Placement::Only,
    }
}

/// Returns the offer of booking `n` to [`dee`].
pub fn nth_offer(n: u64) -> Offer {
    offer(OfferId::generate(SLOT, WallMs(n), n), booking_id(n), dee())
}

/// Returns the trip of [`ada`] with the driver of an offer. It has no steps.
pub fn trip(offer: &Offer) -> Trip {
    Trip {
        id: TripId::generate(offer.booking.slot(), offer.created_at, 1),
        booking: offer.booking,
        offer: offer.id,
        rider: ada(),
        driver: offer.driver,
        pickup: place(""),
        destination: Some(place("")),
        state: TripState::Assigned,
        transitions: Vec::new(),
        release_due: false,
        driver_card: driver(offer.driver, "dee").card(),
        rider_card: RiderCard::default(),
        code: None,
        quote: quote(),
        meter: Meter::default(),
        live: Meter::default(),
        ending: None,
        bill: None,
        collection: Collection::External,
        replaced_by: None,
        top_speed_kmh: 150,
        was_away: false,
        pickup_notes: None,
        late_ride: None,
        spec: offer.spec,
        after: None,
        route: Route::default(),
        pickup_at: None,
        no_show_ms: 300_000,
        handover: None,
        waited_ms: 0,
        region: RegionId::FIRST,
        last_edit: None,
        terminal_slip: None,
        review: None,
    }
}

/// Returns the command that registers a rider with the id, the names and the profile of a record.
pub fn register_rider(rider: Rider) -> Command {
    let Rider { id, external_id, name, profile, .. } = rider;
    Command::RegisterRider { rider: id, external_id, name, profile, brought: None }
}

/// Returns the command that registers a driver with the details of a record. They begin off duty.
pub fn register_driver(driver: Driver) -> Command {
    let Driver { id, external_id, name, city, vehicle, kyc, profile, .. } = driver;
    Command::RegisterDriver {
        driver: id,
        brought: None,
        external_id,
        name,
        city,
        vehicle,
        kyc,
        profile,
    }
}

/// Returns the commands that register both parties of a ride, and put the driver on duty.
pub fn register(rider_id: RiderId, driver_id: DriverId) -> [Command; 3] {
    [
        register_rider(rider(rider_id, "ada")),
        register_driver(driver(driver_id, "dee")),
        Command::SetDuty { driver: driver_id, online: true },
    ]
}

/// Returns the command that books a ride with the sample [`details`].
pub fn create_booking(booking: BookingId, rider: RiderId, terms: Terms) -> Command {
    Command::CreateBooking { booking, rider, draft: Ok(draft(details(), terms)) }
}

/// Returns a booking as a command carries it.
pub fn draft(details: BookingDetails, terms: Terms) -> Box<BookingDraft> {
    Box::new(BookingDraft { details, terms })
}

/// Returns the command that cancels a booking in the first region.
pub fn cancel_booking(booking: BookingId, by: Initiator, remark: &str) -> Command {
    let (reason, attempts, region) = (Reason::remark(remark), Vec::new(), RegionId::FIRST);
    Command::CancelBooking {
        booking,
        by,
        reason,
        attempts,
        car: None,
        region,
        staff: None,
        is_silent: None,
        max_fee_minor: None,
    }
}

/// Returns the command that stores an offer with its booking, without attempts.
pub fn start_offer(offer: &Offer) -> Command {
    Command::OfferStart { offer: offer.clone(), attempts: Vec::new() }
}

/// Returns the command that assigns the driver of an offer, named "dee". The trip needs no code.
pub fn assign(offer: &Offer, trip: TripId) -> Command {
    Command::Assign {
        booking: offer.booking,
        offer: offer.id,
        driver: offer.driver,
        trip,
        card: driver(offer.driver, "dee").card(),
        after: None,
        rules: rules(),
    }
}

/// Returns the rules of a trip that needs no code, and whose driver is believed.
pub const fn rules() -> TripRules {
    TripRules { code: CodeRule::None, top_speed_kmh: 0, no_show_ms: 300_000 }
}

/// Returns the command for a driver's step of a trip in the first region.
pub fn step_trip(trip: TripId, driver: DriverId, step: TripStep) -> Command {
    step_trip_with(trip, driver, step, None, RegionId::FIRST)
}

/// Returns the command for a driver's step of a trip in any region. If the step cancels the trip,
/// the rider's search continues as the booking `rebook`.
pub fn step_trip_with(
    trip: TripId,
    driver: DriverId,
    step: TripStep,
    rebook: Option<BookingId>,
    region: RegionId,
) -> Command {
    let driver = Some(driver);
    let by = Initiator::Driver;
    Command::StepTrip {
        max_fee_minor: None,
        staff: None,
        trip,
        step,
        by,
        driver,
        rider: None,
        rebook,
        region,
        car: CarLocation::default(),
    }
}

/// Returns the commands of a ride from its offer to its end. The driver is not released yet.
pub fn ride(offer: &Offer, trip: TripId) -> [Command; 7] {
    let driver = offer.driver;
    [
        start_offer(offer),
        Command::Hold { offer: offer.clone() },
        Command::Accept { driver, offer: offer.id, key: None },
        assign(offer, trip),
        Command::Confirm { driver, offer: offer.id, trip },
        step_trip(trip, driver, TripStep::Start { pin: None }),
        step_trip(trip, driver, TripStep::End(Ending::default())),
    ]
}

/// Returns the command that frees a driver from an offer, without a strike.
pub fn release(driver: DriverId, offer: OfferId, ended: Option<Ended>) -> Command {
    Command::Release { driver, offer, ended, with_strike: false }
}

/// Returns the payment of trip 1, for which Ada's card is being charged.
pub fn payment() -> Payment {
    Payment {
        id: proto::PaymentId::of(trip_id(1)),
        payer: ada(),
        payee: dee(),
        total_minor: 642,
        billed_minor: 642,
        driver_minor: 480,
        review: None,
        currency: quote().tariff.currency,
        card: Some(card()),
        intent: None,
        attempt: 1,
        state: PaymentState::Processing,
        opened_at: WallMs(1),
        tried_at: WallMs(1),
        objected_at: None,
        objection: None,
        settled_at: None,
        booking: booking_id(1),
        city: terms().requirements.city,
        class: terms().requirements.kind,
        collection: Collection::Card,
        breakdown: None,
        raise_reason: None,
        billed_in: None,
        fee_intent: None,
        is_cash_kept: None,
        sponsor: None,
    }
}

/// Returns a free driver at [`point`], as a search finds them there.
pub fn candidate(driver: DriverId) -> Candidate {
    Candidate {
        driver,
        point: point(),
        at: WallMs(0),
        distance_m: 0,
        inaccuracy_m: 0,
        status: DriverStatus::Free,
        version: 1,
        spare: 0,
        rating_gap: 0,
        idle_since: WallMs(0),
        has_missed_offer: false,
        course: None,
    }
}

/// Returns the post of a new booking that searches within a kilometre.
pub fn demand(booking: BookingId, pickup: Point) -> Demand {
    Demand {
        booking,
        pickup,
        requirements: Requirements::seat(VehicleType::SEDAN),
        age_ms: 0,
        radius_m: 1_000,
        priority_ms: 0,
        reach_ms: 1_200_000,
        ttl_ms: 3_000,
    }
}

/// Returns a company that pays half of a ride, up to 10.00.
pub fn sponsor() -> proto::record::pricing::sponsor::Sponsor {
    let account = Some(RiderId::of_name("acme"));
    proto::record::pricing::sponsor::Sponsor { account, share_pct: 50, max_minor: Some(1_000) }
}
