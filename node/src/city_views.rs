//! The JSON of a city's firm, country and time zone, which receipts, reports, tracking links and
//! sign-up show.

use domain::policy::city::{Cities, Seller};
use jiff::tz::TimeZone;
use proto::record::CityId;
use proto::record::pricing::fare::DistanceUnit;

pub(crate) fn seller(seller: &Seller) -> api::Seller {
    let Seller { name, address, tax_number, phone, terms_url, privacy_url } = seller.clone();
    api::Seller { name, address, tax_number, phone, terms_url, privacy_url }
}

/// Returns the conventions of a city. `None` if it names no country.
pub(crate) fn country(cities: &Cities, city: CityId) -> Option<api::Country> {
    cities.named_country(city).map(|country| api::Country {
        code: country.code.to_owned(),
        distance_unit: distance_unit(country.distance_unit),
        clock_hours: if country.has_12_hour_clock { 12 } else { 24 },
        date_pattern: country.date_pattern.to_owned(),
    })
}

pub(crate) fn distance_unit(unit: DistanceUnit) -> api::DistanceUnit {
    match unit {
        DistanceUnit::Km => api::DistanceUnit::Km,
        DistanceUnit::Mi => api::DistanceUnit::Mi,
    }
}

/// Returns the IANA name of a time zone.
pub(crate) fn zone_name(zone: &TimeZone) -> String {
    zone.iana_name().unwrap_or("UTC").to_owned()
}
