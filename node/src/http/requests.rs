//! Checks the JSON of requests, and converts it to records.

mod area;
mod backup;
mod contact;
mod list;
mod payment;
mod text;
mod trip;

pub(super) use area::map_box;
pub(super) use backup::backup;
pub(super) use contact::{contact, device, device_name};
pub(super) use list::{booking_phase, driver_statuses, trip_state};
pub(super) use payment::{adjustment, refund};
pub(super) use trip::{Recorded, cancel_reason, ending, own_reason, pin, recorded, stars};

use super::problem::Problem;
use crate::pings::checks::{self, Unusable};
use proto::api::{self, Fix};
use proto::record::booking::{BookingDetails, Need};
use proto::record::cell::Ping;
use proto::record::command::{DriverChanges, RiderChanges};
use proto::record::driver::Kyc;
use proto::record::party::Pin;
use proto::record::payment::METHODS;
use proto::record::vehicle::Capabilities;
use proto::record::{Ban, CityId, Place, Profile, Vehicle, VehicleType};
use proto::{DriverId, Point, WallMs};
use serde::Deserialize;
use utoipa::IntoParams;

/// The highest number of seats of a vehicle or a booking.
const SEATS_MAX: u8 = 64;

/// A new rider or driver: the operator's key for the person, the name, and the profile.
pub(super) struct Newcomer {
    pub(super) external_id: Option<String>,
    pub(super) name: String,
    pub(super) profile: Profile,
}

/// Checks a new rider.
pub(super) fn rider(new: api::NewRider) -> Result<Newcomer, Problem> {
    let api::NewRider { name, external_id, phone, pin, locale, quiet_ride } = new;
    let profile = Profile {
        phone: text::phone(phone)?,
        pin: pin.as_deref().map(pin_of).transpose()?,
        locale: text::locale(locale)?,
        quiet_ride,
    };
    let external_id = text::external_id(external_id)?;
    Ok(Newcomer { external_id, name: text::name(name)?, profile })
}

fn pin_of(text: &str) -> Result<Pin, Problem> {
    text::pin(text).map_err(|error| Problem::bad("pin", error))
}

/// Checks new details of a rider.
pub(super) fn rider_changes(new: api::RiderChanges) -> Result<RiderChanges, Problem> {
    let api::RiderChanges { name, phone, pin, locale, quiet_ride, tier } = new;
    Ok(RiderChanges {
        name: name.map(text::name).transpose()?,
        phone: phone.map(text::phone).transpose()?,
        pin: pin.map(|pin| pin.as_deref().map(pin_of).transpose()).transpose()?,
        locale: locale.map(text::locale).transpose()?,
        quiet_ride,
        tier: tier.map(self::tier).transpose()?,
    })
}

/// Checks a rider's tier.
pub(super) fn tier(tier: u8) -> Result<u8, Problem> {
    if tier <= 9 { Ok(tier) } else { Err(Problem::bad("tier", "must be 0 to 9")) }
}

/// Checks new details of a driver.
pub(super) fn driver_changes(new: api::DriverChanges) -> Result<DriverChanges, Problem> {
    let api::DriverChanges { name, phone, locale, vehicle: new, city_id } = new;
    Ok(DriverChanges {
        name: name.map(text::name).transpose()?,
        phone: phone.map(text::phone).transpose()?,
        locale: locale.map(text::locale).transpose()?,
        vehicle: new.map(vehicle).transpose()?,
        city: city_id.map(CityId),
    })
}

fn seats(field: &str, seats: u8) -> Result<u8, Problem> {
    if (1..=SEATS_MAX).contains(&seats) {
        Ok(seats)
    } else {
        Err(Problem::bad(field, format!("must be 1 to {SEATS_MAX}")))
    }
}

pub(super) fn capabilities(field: &str, names: &[String]) -> Result<Capabilities, Problem> {
    let mut bits = 0;
    for name in names {
        let known = Capabilities::NAMES.iter().find(|(known, _)| known == name);
        let Some((_, bit)) = known else {
            let names: Vec<&str> = Capabilities::NAMES.iter().map(|(name, _)| *name).collect();
            let what = format!("`{name}` is unknown, use any of {}", names.join(", "));
            return Err(Problem::bad(field, what));
        };
        bits |= bit;
    }
    Ok(Capabilities(bits))
}

/// Checks a new driver.
pub(super) fn driver(new: api::NewDriver) -> Result<(Newcomer, Vehicle), Problem> {
    let profile = Profile {
        phone: text::phone(new.phone)?,
        locale: text::locale(new.locale)?,
        ..Profile::default()
    };
    let external_id = text::external_id(new.external_id)?;
    Ok((Newcomer { external_id, name: text::name(new.name)?, profile }, vehicle(new.vehicle)?))
}

fn vehicle(new: api::NewVehicle) -> Result<Vehicle, Problem> {
    let api::NewVehicle { kind, seats: n, capabilities: names, plate, make, model, color } = new;
    Ok(Vehicle {
        kind,
        seats: seats("vehicle.seats", n)?,
        capabilities: capabilities("vehicle.capabilities", &names)?,
        plate: text::line("vehicle.plate", plate)?,
        make: text::line("vehicle.make", make)?,
        model: text::line("vehicle.model", model)?,
        color: text::line("vehicle.color", color)?,
    })
}

/// The longest verification, in seconds: ten years.
const KYC_MAX_S: u32 = 315_360_000;

/// Returns a verification that begins at `now`.
pub(super) fn verification(
    new: &api::NewVerification,
    by: String,
    now: WallMs,
) -> Result<Kyc, Problem> {
    let for_s = new.for_s.unwrap_or(KYC_MAX_S);
    if !(1..=KYC_MAX_S).contains(&for_s) {
        return Err(Problem::bad("for_s", format!("must be 1 to {KYC_MAX_S}")));
    }
    Ok(Kyc { until: now.plus_ms(u64::from(for_s) * 1_000), by })
}

pub(super) fn place(field: &str, new: api::NewPlace) -> Result<Place, Problem> {
    let point = point(field, new.lat, new.lng)?;
    Ok(Place { point, address: text::line(&format!("{field}.address"), new.address)? })
}

/// Checks the range of a coordinate. Refuses 0,0, because clients without a position send it.
pub(super) fn point(field: &str, lat: f64, lng: f64) -> Result<Point, Problem> {
    let point = Point::from_degrees(lat, lng).map_err(|_| Problem::off_the_globe(field))?;
    match point.to_e7() {
        (0, 0) => Err(Problem::no_place(field, Unusable::NoPlace)),
        _ => Ok(point),
    }
}

/// The checked values of a new booking.
pub(super) struct Wish {
    /// Its payment method is empty if the booking names none.
    pub(super) details: BookingDetails,
    /// The city is not known yet.
    pub(super) need: Need,
    pub(super) quote: Option<String>,
}

/// Checks a new booking.
pub(super) fn wish(new: api::NewBooking) -> Result<Wish, Problem> {
    Ok(Wish {
        details: BookingDetails {
            pickup: place("pickup", new.pickup)?,
            destination: place("destination", new.destination)?,
            payment_method: payment_method(new.payment_method.as_deref().unwrap_or_default())?,
        },
        need: need(new.vehicle_type.unwrap_or(VehicleType::Sedan), new.seats, &new.capabilities)?,
        quote: new.quote,
    })
}

/// Checks what a booking needs.
pub(super) fn need(kind: VehicleType, n: u8, names: &[String]) -> Result<Need, Problem> {
    let capabilities = capabilities("capabilities", names)?;
    Ok(Need { capabilities, seats: seats("seats", n)?, ..Need::seat(kind) })
}

/// Checks a payment method. It stays empty if the booking names none.
fn payment_method(given: &str) -> Result<String, Problem> {
    if given.is_empty() {
        return Ok(String::new());
    }
    let known = METHODS.iter().find(|known| known.eq_ignore_ascii_case(given));
    known.map(|known| (*known).to_owned()).ok_or_else(|| {
        // The detail does not repeat the text, because it may be a card number.
        Problem::bad("payment_method", format!("must be one of {}", METHODS.join(", ")))
    })
}

/// Normalises a reason. A missing one becomes empty.
pub(super) fn reason(given: Option<String>) -> Result<String, Problem> {
    text::line("reason", given)
}

/// The longest ban, in seconds: ten years.
const BAN_MAX_S: u32 = 315_360_000;

/// Returns a ban that begins at `now`.
pub(super) fn ban(new: api::NewBan, now: WallMs) -> Result<Ban, Problem> {
    if !(1..=BAN_MAX_S).contains(&new.for_s) {
        return Err(Problem::bad("for_s", format!("must be 1 to {BAN_MAX_S}")));
    }
    let until = now.plus_ms(u64::from(new.for_s) * 1_000);
    Ok(Ban { until, reason: reason(new.reason)? })
}

/// Converts a measured quantity to a small integer. Phones send a value below 0 if they do not know
/// it. It counts as 0.
fn measured(value: Option<f64>, scale: f64) -> u16 {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "cut to the range of a u16"
    )]
    let cut = (value.unwrap_or(0.0) * scale).round().clamp(0.0, f64::from(u16::MAX)) as u16;
    cut
}

/// The values of a position before the checks.
struct Spot<'a> {
    lat: f64,
    lng: f64,
    speed_kmh: Option<f64>,
    heading_deg: Option<f64>,
    accuracy_m: Option<f64>,
    at: u64,
    /// The name of the time field in the client's request.
    at_field: &'a str,
}

impl Spot<'_> {
    /// Returns the position of `driver`. Only an unusable place or time is refused.
    fn check(&self, driver: DriverId) -> Result<Ping, Problem> {
        let point = point("lat, lng", self.lat, self.lng)?;
        if self.accuracy_m.is_some_and(|accuracy_m| accuracy_m < 0.0) {
            return Err(Problem::bad("accuracy_m", "is below 0, so the place is invalid"));
        }
        let ping = Ping {
            driver,
            point,
            heading_deg: measured(self.heading_deg, 1.0) % 360,
            // km/h to cm/s
            speed_cms: measured(self.speed_kmh, 100.0 / 3.6),
            accuracy_m: measured(self.accuracy_m, 1.0),
            at: WallMs(self.at),
        };
        checks::usable(&ping).map_err(|why| Problem::bad(self.at_field, why))?;
        Ok(ping)
    }
}

/// Checks a position and returns it as one of `driver`.
pub(super) fn ping(fix: &Fix, driver: DriverId) -> Result<Ping, Problem> {
    let Fix { lat, lng, speed_kmh, heading_deg, accuracy_m, ts } = *fix;
    Spot { lat, lng, speed_kmh, heading_deg, accuracy_m, at: ts, at_field: "ts" }.check(driver)
}

/// The result of checking many positions: the usable ones, and the reason for the first refusal.
pub(super) struct Checked {
    pub(super) pings: Vec<Ping>,
    pub(super) refused: u32,
    pub(super) first: Option<Problem>,
}

impl Checked {
    /// Separates usable and refused positions. Fails with the first reason if none is usable.
    pub(super) fn of(all: impl Iterator<Item = Result<Ping, Problem>>) -> Result<Self, Problem> {
        let mut checked = Self { pings: Vec::new(), refused: 0, first: None };
        for (place, one) in all.enumerate() {
            match one {
                Ok(ping) => checked.pings.push(ping),
                Err(mut problem) => {
                    checked.refused += 1;
                    problem.refusal.detail =
                        format!("position {place}: {}", problem.refusal.detail);
                    checked.first.get_or_insert(problem);
                }
            }
        }
        match (checked.pings.is_empty(), checked.first) {
            (true, Some(problem)) => Err(problem),
            (_, first) => Ok(Self { first, ..checked }),
        }
    }
}

/// The parameters of a search for drivers.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Around {
    #[param(minimum = -90, maximum = 90)]
    pub(super) lat: f64,
    #[param(minimum = -180, maximum = 180)]
    pub(super) lng: f64,
    /// Search radius, in metres; 2,000 by default.
    #[param(minimum = 1, maximum = 10_000)]
    pub(super) radius_m: Option<u32>,
    /// The highest number of drivers in the reply; 20 by default.
    #[param(minimum = 1, maximum = 200)]
    pub(super) limit: Option<u16>,
    /// Any type by default. Required with `capabilities` or `seats`.
    #[serde(default, deserialize_with = "api::text::maybe::deserialize")]
    vehicle_type: Option<VehicleType>,
    /// What the vehicle must offer, separated by commas.
    capabilities: Option<String>,
    /// Free seats that the vehicle must have.
    #[param(minimum = 1, maximum = 64)]
    seats: Option<u8>,
    /// Return only drivers who can get an offer now.
    #[serde(default)]
    pub(super) free_only: bool,
    /// Also return drivers whose trips end in the circle within this time, in seconds.
    #[param(minimum = 0, maximum = 600)]
    pub(super) within_s: Option<u32>,
}

impl Around {
    /// Returns the requirements on the vehicle. `None` if every driver fits.
    pub(super) fn need(&self) -> Result<Option<Need>, Problem> {
        let Some(kind) = self.vehicle_type else {
            return match (&self.capabilities, self.seats) {
                (None, None) => Ok(None),
                (..) => Err(Problem::bad(
                    "vehicle_type",
                    "is required together with capabilities or seats",
                )),
            };
        };
        let named = self.capabilities.iter().flat_map(|names| names.split(','));
        let named: Vec<String> = named.map(|name| name.trim().to_owned()).collect();
        // Without `seats`, 0 seats are required, so that the result also has vehicles on a trip.
        let free = self.seats.map_or(Ok(0), |n| seats("seats", n))?;
        let capabilities = capabilities("capabilities", &named)?;
        Ok(Some(Need { capabilities, seats: free, ..Need::seat(kind) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_look_around_for_capabilities_or_seats_names_the_vehicle() {
        let around = |mut value: serde_json::Value| {
            (value["lat"], value["lng"]) = (1.into(), 2.into());
            serde_json::from_value::<Around>(value).unwrap().need()
        };
        let json = serde_json::json!({ "capabilities": "child_seat, wheelchair", "seats": 3 });
        assert!(around(json.clone()).is_err());
        let mut named = json;
        named["vehicle_type"] = "SUV".into();
        let need = around(named).unwrap().unwrap();
        assert_eq!((need.kind, need.capabilities.0, need.seats), (VehicleType::Suv, 3, 3));
        assert_eq!(around(serde_json::json!({})).unwrap(), None);
        assert!(around(serde_json::json!({ "vehicle_type": "SUV", "capabilities": "x" })).is_err());
    }

    #[test]
    fn a_quantity_that_a_phone_overstates_is_cut_and_one_that_it_does_not_know_is_0() {
        assert_eq!(measured(Some(1e9), 1.0), u16::MAX);
        assert_eq!(measured(Some(36.0), 100.0 / 3.6), 1_000);
        assert_eq!((measured(Some(-1.0), 1.0), measured(None, 1.0)), (0, 0));
    }

    const TS: u64 = 1_700_000_000_000;

    fn fix(more: &str) -> Result<Ping, Problem> {
        let json = format!("{{\"lat\":1,\"lng\":2,\"ts\":{TS}{more}}}");
        ping(&serde_json::from_str(&json).unwrap(), DriverId::from_raw(1))
    }

    #[test]
    fn a_position_is_refused_only_for_its_place_or_time() {
        let unknown = fix(",\"speed_kmh\":-1,\"heading_deg\":-1,\"altitude\":7").unwrap();
        assert_eq!((unknown.speed_cms, unknown.heading_deg), (0, 0));
        assert!(fix(",\"accuracy_m\":-1").is_err());
        let other = |lat, lng, ts| Fix {
            lat,
            lng,
            ts,
            speed_kmh: None,
            heading_deg: None,
            accuracy_m: None,
        };
        let refused = |fix: Fix| ping(&fix, DriverId::from_raw(1)).unwrap_err().refusal;
        assert_eq!(refused(other(0.0, 0.0, TS)).code, proto::Code::BadCoordinate);
        assert!(refused(other(1.0, 2.0, TS / 1_000)).detail.contains("milliseconds"));
        for (lat, lng) in [(0.0, 2.0), (1.0, 0.0)] {
            assert!(ping(&other(lat, lng, TS), DriverId::from_raw(1)).is_ok(), "{lat},{lng}");
        }
    }

    #[test]
    fn bad_positions_are_left_out_and_only_bad_ones_are_an_error() {
        let all = || [fix(",\"accuracy_m\":-1"), fix(""), fix("")].into_iter();
        let checked = Checked::of(all()).unwrap();
        assert_eq!((checked.pings.len(), checked.refused, checked.first.is_some()), (2, 1, true));
        let problem = Checked::of(all().take(1)).map(|_| ()).unwrap_err();
        assert!(problem.refusal.detail.starts_with("position 0: accuracy_m"), "{problem:?}");
        assert_eq!(Checked::of(all().take(0)).unwrap().pings, []);
    }

    #[test]
    fn a_payment_method_is_a_known_word() {
        for (given, known) in [("", ""), ("cash", "CASH"), ("Card", "CARD")] {
            assert_eq!(payment_method(given).unwrap(), known);
        }
        assert!(payment_method("WALLET").is_err(), "nothing would collect the fare");
        let problem = payment_method("VISA 4111111111111111").unwrap_err();
        assert!(!problem.refusal.detail.contains("4111"), "{problem:?}");
    }
}
