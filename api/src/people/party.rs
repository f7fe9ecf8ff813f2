//! Riders and drivers.

use crate::input::{CallSign, ExternalId, Line, Name, PhoneNumber, PinCode, Reference};
use crate::payments::{Balance, Card};
use crate::place::LatLng;
use crate::schema::api_enum;
use crate::text;
use proto::code::Code;
use proto::ids::{BookingId, DriverId, OfferId, PaymentId, RiderId, TripId};
use proto::record::VehicleType;
use proto::schema::Capability;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

api_enum! {
    /// The party that caused a change.
    #[serde(rename_all = "UPPERCASE")]
    pub enum Initiator {
        /// The rider.
        Rider,
        /// The driver.
        Driver,
        /// The cluster or an operator.
        System,
    }
}

/// The registration of a rider.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRider {
    /// The name that drivers see, without control characters. Several riders may have the same.
    pub name: Name,
    /// Your own key for this person, such as the subject of their login. It is unique in the
    /// cluster, and the rider's id follows from it. Use an opaque key, never a phone number.
    /// Without it, the id is random, and only gateways and operators can register the rider.
    pub external_id: Option<ExternalId>,
    /// Shown to the driver of the rider's trip.
    pub phone: Option<PhoneNumber>,
    /// Four digits that the rider chooses. The driver needs them to start a trip, if the policy
    /// requires it.
    pub pin: Option<PinCode>,
    /// The language of messages to the rider, such as `pt-BR`.
    #[schema(pattern = "^[A-Za-z0-9-]{2,35}$")]
    pub locale: Option<String>,
    /// True if the rider wants a ride without conversation. The driver of a trip sees it.
    #[serde(default)]
    pub quiet_ride: bool,
    /// True for a business, such as a hotel. It may have 50 rides under way and 50 for later, may
    /// pay by `ACCOUNT`, and gets no strikes. Only operators set it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub account: bool,
    /// The ratings from another system. Only gateways and operators set them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rating: Option<BroughtRating>,
    /// A card that another system has saved at the payment service, which must confirm it. Only
    /// gateways and operators set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub card: Option<BroughtCard>,
}

/// The ratings that a person has had in another system.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BroughtRating {
    /// Their mean.
    #[schema(minimum = 1, maximum = 5)]
    pub mean: f64,
    /// Their number. More than 199 weigh as much as those.
    #[schema(minimum = 1)]
    pub count: u32,
}

/// A card in your account at the payment service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BroughtCard {
    /// The id of the customer, such as `cus_...`.
    #[schema(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    pub customer: String,
    /// The id of their payment method, such as `pm_...`.
    #[schema(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    pub payment_method: String,
}

/// New details of a rider. A missing field keeps its value, and `null` removes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RiderChanges {
    /// The name that drivers see.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<Name>,
    /// The phone number.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<PhoneNumber>)]
    pub phone: Option<Option<PhoneNumber>>,
    /// The four digits that start a trip.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<PinCode>)]
    pub pin: Option<Option<PinCode>>,
    /// The language of messages to the rider.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, pattern = "^[A-Za-z0-9-]{2,35}$")]
    pub locale: Option<Option<String>>,
    /// True if the rider wants a ride without conversation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quiet_ride: Option<bool>,
    /// A level for the rules of the policy. Only operators may set it, and gateways that also have
    /// the role `accountant`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0, maximum = 9)]
    pub tier: Option<u8>,
    /// True for a business, such as a hotel. It may have 50 rides under way and 50 for later, may
    /// pay by `ACCOUNT`, and gets no strikes. Only operators set it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account: Option<bool>,
    /// The rider's own daily allowance in minor units, in place of the tariff's. Only operators set
    /// it.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u32>)]
    pub daily_allowance_minor: Option<Option<u32>>,
}

/// New details of a driver. A missing field keeps its value, and `null` removes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DriverChanges {
    /// The name that riders see.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<Name>,
    /// The phone number.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<PhoneNumber>)]
    pub phone: Option<Option<PhoneNumber>>,
    /// The language of messages to the driver.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, pattern = "^[A-Za-z0-9-]{2,35}$")]
    pub locale: Option<Option<String>>,
    /// The vehicle. A driver who changes type, seats, capabilities or plate has to be verified
    /// again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vehicle: Option<NewVehicle>,
    /// The city in which the driver works. Only gateways and operators may change it, without
    /// `X-Driver-ID`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub city_id: Option<u16>,
    /// The number of the driver's taxi licence. Only gateways and operators may change it.
    #[serde(default, deserialize_with = "text::given", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Reference>)]
    pub licence_number: Option<Option<Reference>>,
}

/// The verification of a driver.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewVerification {
    /// How long it is valid, in seconds. Ten years by default, which is also the longest time.
    #[schema(minimum = 1, maximum = 315_360_000)]
    pub for_s: Option<u32>,
}

/// A rider.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Rider {
    /// The rider's id.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// The version of the rider's profile, for `If-Match`.
    #[serde(default)]
    pub version: String,
    /// The operator's own key for this person.
    #[schema(pattern = "^[^\\x00-\\x1f\\x7f-\\x9f]*$")]
    pub external_id: Option<String>,
    /// The name that drivers see.
    pub name: String,
    /// The phone number.
    pub phone: Option<String>,
    /// The language of messages to the rider.
    pub locale: Option<String>,
    /// True if the rider wants a ride without conversation.
    #[serde(default)]
    pub quiet_ride: bool,
    /// A level for the rules of the policy, 0 to 9.
    #[serde(default)]
    pub tier: u8,
    /// The mean of the ratings by drivers, 1 to 5. `null` while there are fewer than five.
    #[schema(minimum = 1, maximum = 5)]
    pub rating: Option<f64>,
    /// When the last ban ends. A time in the past means that the ban is over.
    pub banned_until_ms: Option<u64>,
    /// The rider's booking under way. If staff have booked further rides, it is one of them all.
    #[serde(default, with = "text::maybe")]
    pub active_booking_id: Option<BookingId>,
    /// The saved card. `null` if there is none.
    #[serde(default)]
    pub card: Option<Card>,
    /// The bills that are being charged or have failed, oldest first. Tips are not among them.
    #[serde(default, with = "text::list")]
    pub unpaid_payment_ids: Vec<PaymentId>,
    /// The bills and raises that wait for the rider or for the office, oldest first.
    #[serde(default, with = "text::list")]
    pub waiting_payment_ids: Vec<PaymentId>,
    /// How much is charged automatically in a UTC day beyond the prices that the rider has
    /// accepted, in minor units. With `null`, the tariff's allowance applies.
    #[serde(default)]
    pub daily_allowance_minor: Option<u32>,
    /// The drivers whom the rider never gets by their own wish, oldest first.
    #[serde(default, with = "text::list")]
    pub avoided_driver_ids: Vec<DriverId>,
    /// What the rider has in their wallet, for each currency in use.
    #[serde(default)]
    pub balances: Vec<crate::WalletBalance>,
    /// True for a business, such as a hotel. It may have 50 rides under way and 50 for later, may
    /// pay by `ACCOUNT`, and gets no strikes. Only operators set it.
    #[serde(default)]
    pub account: bool,
}

/// The vehicle of a new driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewVehicle {
    /// The vehicle type.
    #[serde(rename = "type", with = "text")]
    pub kind: VehicleType,
    /// Seats for riders. The default and the maximum are the seats of its class in `GET
    /// /v1/vehicles`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 64)]
    pub seats: Option<u8>,
    /// Room for goods, in boxes. With 0, the default, the vehicle takes no deliveries.
    #[serde(default)]
    pub boxes: u8,
    /// What the vehicle and its driver offer.
    #[serde(default)]
    #[schema(value_type = Vec<Capability>)]
    pub capabilities: Vec<String>,
    /// The number plate.
    pub plate: Option<Line>,
    /// The manufacturer.
    pub make: Option<Line>,
    /// The model.
    pub model: Option<Line>,
    /// The colour.
    pub color: Option<Line>,
    /// The short name by which dispatchers know the car, such as `42`. Maps show it.
    pub call_sign: Option<CallSign>,
    /// The number of the car's taxi licence. Only gateways and operators may set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub licence_number: Option<Reference>,
}

impl NewVehicle {
    /// Returns a vehicle with the seats of its class and without further details.
    pub const fn new(kind: VehicleType) -> Self {
        Self {
            kind,
            seats: None,
            boxes: 0,
            capabilities: Vec::new(),
            plate: None,
            make: None,
            model: None,
            color: None,
            call_sign: None,
            licence_number: None,
        }
    }
}

/// The vehicle of a driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Vehicle {
    /// The vehicle type.
    #[serde(rename = "type", with = "text")]
    pub kind: VehicleType,
    /// Seats for riders.
    pub seats: u8,
    /// Room for goods, in boxes.
    #[serde(default)]
    pub boxes: u8,
    /// What the vehicle and its driver offer.
    #[schema(value_type = Vec<Capability>)]
    pub capabilities: Vec<String>,
    /// The number plate; may be empty.
    pub plate: String,
    /// The manufacturer; may be empty.
    pub make: String,
    /// The model; may be empty.
    pub model: String,
    /// The colour; may be empty.
    pub color: String,
    /// The short name by which dispatchers know the car; `null` if it has none.
    #[serde(default)]
    pub call_sign: Option<String>,
    /// The number of the car's taxi licence. Only a driver's own record has it, and no trip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub licence_number: Option<String>,
}

/// The registration of a driver.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewDriver {
    /// The name that riders see, without control characters. Several drivers may have the same.
    pub name: Name,
    /// Your own key for this person, such as the subject of their login. It is unique in the
    /// cluster, and the driver's id follows from it. Use an opaque key, never a phone number.
    /// Without it, the id is random, and only gateways and operators can register the driver.
    pub external_id: Option<ExternalId>,
    /// The city in which the driver works; 1 by default.
    #[serde(default = "city_one")]
    pub city_id: u16,
    /// The driver's vehicle.
    pub vehicle: NewVehicle,
    /// True if the driver's identity was verified. Only gateways and operators may set it, without
    /// `X-Driver-ID`. Only verified drivers can go online.
    #[serde(default)]
    pub kyc_verified: bool,
    /// Shown to the riders of the driver's trips.
    pub phone: Option<PhoneNumber>,
    /// The language of messages to the driver, such as `pt-BR`.
    #[schema(pattern = "^[A-Za-z0-9-]{2,35}$")]
    pub locale: Option<String>,
    /// The number of the driver's taxi licence. Only gateways and operators may set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub licence_number: Option<Reference>,
    /// The ratings from another system. Only gateways and operators set them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rating: Option<BroughtRating>,
}

fn city_one() -> u16 {
    1
}

impl NewDriver {
    /// Returns a verified driver in city 1, whose name is their external id too.
    pub fn new(name: &str, vehicle: NewVehicle) -> Self {
        Self {
            name: name.into(),
            external_id: Some(name.into()),
            city_id: 1,
            vehicle,
            kyc_verified: true,
            phone: None,
            locale: None,
            licence_number: None,
            rating: None,
        }
    }
}

api_enum! {
    /// The status of a driver.
    #[serde(rename_all = "snake_case")]
    pub enum DriverStatus {
        /// Off duty.
        Offline,
        /// On duty.
        Online,
        /// The driver accepted an offer or is on a trip.
        OnTrip,
    }
}

/// A driver.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Driver {
    /// The driver's id.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The version of the driver's profile, car and adjustments, for `If-Match`.
    #[serde(default)]
    pub version: String,
    /// The operator's own key for this person.
    #[schema(pattern = "^[^\\x00-\\x1f\\x7f-\\x9f]*$")]
    pub external_id: Option<String>,
    /// The name that riders see.
    pub name: String,
    /// The city in which the driver works.
    pub city_id: u16,
    /// `on_trip` from the moment at which the driver accepts an offer.
    pub status: DriverStatus,
    /// The driver's vehicle.
    pub vehicle: Vehicle,
    /// The number of the driver's taxi licence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub licence_number: Option<String>,
    /// True if the driver's identity was verified. It stays true after `kyc_until_ms`.
    pub kyc_verified: bool,
    /// When the verification ends. The driver then has to be verified again.
    pub kyc_until_ms: Option<u64>,
    /// True if the driver is online and verified, and has neither an offer nor a booking. Searches
    /// find such a driver only if their last position is new, see `GET /v1/drivers/{id}/meta`.
    pub can_accept_bookings: bool,
    /// Since the driver has missed their last offer, others nearby are asked first until this time,
    /// in milliseconds since 1970. Going online again, or answering an offer, ends that at once.
    /// Absent if it does not apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked_last_until_ms: Option<u64>,
    /// The offer that waits for the driver's answer.
    #[serde(default, with = "text::maybe")]
    pub current_offer_id: Option<OfferId>,
    /// The booking that the driver has accepted; the oldest, if there are several.
    #[serde(default, with = "text::maybe")]
    pub current_booking_id: Option<BookingId>,
    /// The trip of that booking. `null` until the booking has confirmed the driver.
    #[serde(default, with = "text::maybe")]
    pub current_trip_id: Option<TripId>,
    /// The next booking that the driver has accepted. It starts when the current trip ends.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub next_booking_id: Option<BookingId>,
    /// The phone number.
    pub phone: Option<String>,
    /// The language of messages to the driver.
    pub locale: Option<String>,
    /// The mean of the ratings by riders, 1 to 5. `null` while there are fewer than five.
    #[schema(minimum = 1, maximum = 5)]
    pub rating: Option<f64>,
    /// When the last ban ends. A time in the past means that the ban is over.
    pub banned_until_ms: Option<u64>,
    /// Share of the driver's last 32 offers that were accepted, 0 to 1. Offers that were withdrawn
    /// before the driver answered do not count. `null` if there are none.
    #[schema(minimum = 0, maximum = 1)]
    pub acceptance_rate: Option<f64>,
    /// What the driver has earned and not received yet. One balance for each currency.
    #[serde(default)]
    pub balances: Vec<Balance>,
}

/// State and last position of a driver.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DriverMeta {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The city in which the driver works.
    pub city_id: u16,
    /// The driver's status.
    pub status: DriverStatus,
    /// The type of the driver's vehicle.
    #[serde(with = "text")]
    pub vehicle_type: VehicleType,
    /// The last position.
    #[serde(flatten)]
    pub at: LatLng,
    /// Share of the driver's last 32 offers that were accepted, 0 to 1. Offers that were withdrawn
    /// before the driver answered do not count. `null` if there are none.
    #[schema(minimum = 0, maximum = 1)]
    pub acceptance_rate: Option<f64>,
    /// Trips that the driver completed today (UTC).
    pub trip_count_today: u32,
    /// The time of the phone's last ping, in milliseconds since 1970.
    pub last_updated_ms: u64,
    /// The booking that the driver has accepted.
    #[serde(default, with = "text::maybe")]
    pub current_booking_id: Option<BookingId>,
    /// The mean of the driver's ratings, 1 to 5. `null` if there are none.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 5)]
    pub rating: Option<f64>,
}

/// Whether a party may take part in a new ride, and if not, why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Eligibility {
    /// True if the party may take part.
    pub allowed: bool,
    /// The code with which a request would be refused. `null` if it is allowed.
    #[schema(value_type = Option<Code>)]
    pub code: Option<String>,
    /// The meaning of `code`.
    pub detail: Option<String>,
    /// Why the party is banned. Only operators see it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ban_reason: Option<String>,
}

/// A ban for a rider or a driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewBan {
    /// Duration of the ban, in seconds. At most ten years.
    #[schema(minimum = 1, maximum = 315_360_000)]
    pub for_s: u32,
    /// The reason.
    pub reason: Option<Line>,
}

/// A driver whom a rider never gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AvoidDriver {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// False takes them off the rider's list again.
    pub avoid: bool,
}

/// A driver's wish never to get a rider again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AvoidRider {
    /// False withdraws the wish.
    pub avoid: bool,
}

/// A person who was erased.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Erasure {
    /// Where data of the person remains that this cluster cannot erase, or not at once. Each is a
    /// sentence for the operator.
    pub remains: Vec<String>,
}

/// A person for whom riders have booked, such as a hotel's guest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PassengerQuery {
    /// Their whole phone number, best with its calling code.
    pub phone: PhoneNumber,
}

/// The rides that riders have booked for a passenger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PassengerRides {
    /// The bookings, oldest first. Some may be past their retention.
    pub booking_ids: Vec<String>,
}

/// A note of staff about a rider or driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewStaffNote {
    /// What has happened.
    pub text: crate::input::Note,
    /// The ride that it is about.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub booking_id: Option<BookingId>,
}

/// The notes of staff about a rider or driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StaffNotes {
    /// At most 100, the newest first.
    pub notes: Vec<StaffNote>,
    /// The `cursor` for the older notes. It is missing if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
    /// True if the note of this request was too long, so that only its beginning was stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut: bool,
}

/// A note of staff.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StaffNote {
    /// When it was written, in milliseconds since 1970.
    pub at_ms: u64,
    /// The subject of the writer's token.
    pub author: String,
    /// What has happened.
    pub text: String,
    /// The ride that it is about.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub booking_id: Option<BookingId>,
}

impl NewDriver {
    /// Returns true if it names the licence of the driver or of their car.
    pub const fn has_licence_number(&self) -> bool {
        self.licence_number.is_some() || self.vehicle.licence_number.is_some()
    }
}

impl DriverChanges {
    /// Returns true if it changes the licence of the driver, or names that of their car.
    pub fn has_licence_number(&self) -> bool {
        let of_car = self.vehicle.as_ref().and_then(|it| it.licence_number.as_ref());
        self.licence_number.is_some() || of_car.is_some()
    }
}
