//! Validates requests about riders and drivers, and converts them to records.

use crate::App;
use crate::input::ride::{self, capabilities, seats};
use api::NewRating;
use api::input::Check;
use api::input::Reference;
use http_server::problem::Problem;
use proto::WallMs;
use proto::code::Refusal;
use proto::record::BanReason;
use proto::record::command::{DriverChanges, RiderChanges};
use proto::record::rides::driver::Kyc;
use proto::record::{Ban, CityId, Profile, Vehicle};
use services::documents::vehicles;
use services::language::Language;

/// A new rider or driver: the operator's key for the person, the name, and the profile.
pub(crate) struct NewPerson {
    pub(crate) external_id: Option<String>,
    pub(crate) name: String,
    pub(crate) profile: Profile,
}

/// Checks a new rider.
pub(crate) fn rider(new: api::NewRider) -> Result<NewPerson, Problem> {
    let api::NewRider { name, external_id, phone, pin, locale, quiet_ride, account, .. } = new;
    let profile = Profile {
        phone: phone.check("phone")?,
        pin: pin.check("pin")?,
        locale: language_tag(locale)?,
        quiet_ride,
        account,
        daily_allowance_minor: None,
        licence: None,
    };
    let external_id = external_id.check("external_id")?;
    Ok(NewPerson { external_id, name: name.check("name")?, profile })
}

/// Normalises the locale of a phone to the tag of a language (RFC 5646).
fn language_tag(locale: Option<String>) -> Result<Option<String>, Problem> {
    let Some(text) = locale else { return Ok(None) };
    let wrong = || Problem::bad_request("locale", "must be the tag of a language, such as pt-BR");
    Ok(Some(Language::parse(&text).ok_or_else(wrong)?.to_string()))
}

/// Checks new details of a rider.
pub(crate) fn rider_changes(new: api::RiderChanges) -> Result<RiderChanges, Problem> {
    let api::RiderChanges {
        name,
        phone,
        pin,
        locale,
        quiet_ride,
        tier,
        account,
        daily_allowance_minor,
    } = new;
    Ok(RiderChanges {
        name: name.check("name")?,
        phone: phone.check("phone")?,
        pin: pin.check("pin")?,
        locale: locale.map(language_tag).transpose()?,
        quiet_ride,
        tier: tier.map(ride::tier).transpose()?,
        account,
        daily_allowance_minor,
        calling_code: None,
        hides_history: None,
    })
}

/// Checks new details of a driver.
pub(crate) fn driver_changes(app: &App, new: api::DriverChanges) -> Result<DriverChanges, Problem> {
    let api::DriverChanges { name, phone, locale, vehicle: new, city_id, licence_number } = new;
    let licence = licence_number.map(|it| licence("licence_number", it)).transpose()?;
    Ok(DriverChanges {
        name: name.check("name")?,
        phone: phone.check("phone")?,
        locale: locale.map(language_tag).transpose()?,
        vehicle: new.map(|new| vehicle(app, new)).transpose()?,
        city: city_id.map(CityId),
        calling_code: None,
        licence,
    })
}

/// Checks a new driver.
pub(crate) fn driver(app: &App, new: api::NewDriver) -> Result<(NewPerson, Vehicle), Problem> {
    let profile = Profile {
        phone: new.phone.check("phone")?,
        locale: language_tag(new.locale)?,
        licence: licence("licence_number", new.licence_number)?,
        ..Profile::default()
    };
    let external_id = new.external_id.check("external_id")?;
    Ok((
        NewPerson { external_id, name: new.name.check("name")?, profile },
        vehicle(app, new.vehicle)?,
    ))
}

/// Checks a vehicle. Its class must be in use. It has the seats of its class, unless it names
/// fewer.
fn vehicle(app: &App, new: api::NewVehicle) -> Result<Vehicle, Problem> {
    let api::NewVehicle {
        kind,
        seats: n,
        boxes,
        capabilities: names,
        plate,
        make,
        model,
        color,
        call_sign,
        licence_number,
    } = new;
    app.documents.ready()?;
    let documents = app.documents.current();
    let catalog = documents.vehicles();
    vehicles::check_one_of("vehicle.type", kind, catalog.in_use())?;
    let most = catalog.class(kind).and_then(|class| class.seats);
    let n = n.or(most).unwrap_or_else(|| documents.policy.load().seats);
    most.map_or(Ok(()), |most| ride::check_seats_fit_class("vehicle.seats", n, kind, most))?;
    Ok(Vehicle {
        kind,
        seats: seats("vehicle.seats", n)?,
        boxes,
        capabilities: capabilities("vehicle.capabilities", &names)?,
        plate: plate.unwrap_or_default().check("vehicle.plate")?,
        make: make.unwrap_or_default().check("vehicle.make")?,
        model: model.unwrap_or_default().check("vehicle.model")?,
        color: color.unwrap_or_default().check("vehicle.color")?,
        call_sign: call_sign.check("vehicle.call_sign")?.filter(|sign| !sign.is_empty()),
        licence: licence("vehicle.licence_number", licence_number)?,
    })
}

fn licence(field: &str, new: Option<Reference>) -> Result<Option<String>, Refusal> {
    Ok(new.check(field)?.filter(|number| !number.is_empty()))
}

/// The longest verification, in seconds: ten years.
const KYC_MAX_S: u32 = 315_360_000;

/// Returns a verification that begins at `now`.
pub(crate) fn verification(
    new: &api::NewVerification,
    by: String,
    now: WallMs,
) -> Result<Kyc, Problem> {
    let for_s = new.for_s.unwrap_or(KYC_MAX_S);
    if !(1..=KYC_MAX_S).contains(&for_s) {
        return Err(Problem::bad_request("for_s", format!("must be 1 to {KYC_MAX_S}")));
    }
    Ok(Kyc { until: now.plus_ms(u64::from(for_s) * 1_000), by })
}

/// The longest ban, in seconds: ten years.
const BAN_MAX_S: u32 = 315_360_000;

/// Returns a ban that begins at `now`.
pub(crate) fn ban(new: api::NewBan, now: WallMs) -> Result<Ban, Problem> {
    if !(1..=BAN_MAX_S).contains(&new.for_s) {
        return Err(Problem::bad_request("for_s", format!("must be 1 to {BAN_MAX_S}")));
    }
    let until = now.plus_ms(u64::from(new.for_s) * 1_000);
    let text = new.reason.unwrap_or_default().check("reason")?;
    Ok(Ban { until, reason: BanReason::Remark { text } })
}

/// Returns the stars of a rating.
pub(crate) fn stars(rating: NewRating) -> Result<u8, Problem> {
    match rating.stars {
        stars @ 1..=5 => Ok(stars),
        _ => Err(Problem::bad_request("stars", "must be 1 to 5")),
    }
}
