//! Cities: where each one is, and which rides it serves.
//!
//! Without any city document there is one city, number 1, which is the whole globe. In a cluster
//! with tenants there is none, and each city belongs to one tenant for ever. Only a city's own
//! drivers serve its bookings, so cities of two tenants may have the same border.

use super::country::Country;
use super::rules::Rule;
use super::tenants::Tenants;
use crate::geo::{center_of, surrounds};
use h3o::{CellIndex, LatLng};
use jiff::tz::TimeZone;
use proto::record::pricing::fare::{Currency, DistanceUnit};
use proto::record::{CityId, VehicleType};
use proto::{Code, Point, Scope, Tenancy, WallMs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of cities.
pub const CITIES_MAX: usize = 512;
/// Maximum length of a name, in bytes.
const NAME_MAX: usize = 64;
/// Maximum length of each text of a seller, in bytes.
const SELLER_MAX: usize = 200;
/// Maximum length of its phone number, in bytes.
const PHONE_MAX: usize = 32;
/// Maximum number of rings of a city.
pub const RINGS_MAX: usize = 8;
/// Maximum number of corners of all rings together.
pub const CORNERS_MAX: usize = 512;
/// Maximum number of languages.
const LANGUAGES_MAX: usize = 8;
/// Maximum number of other cities where a ride may end.
const DESTINATION_CITIES_MAX: usize = 32;
/// The largest value of `ride_max_km`, and its value where there is no city document. It refuses
/// coordinates whose parts are swapped.
const RIDE_LIMIT_KM: u16 = 500;
/// Half of the way around the globe, in 1e-7 degrees.
const HALF_CIRCLE_E7: i32 = 1_800_000_000;

/// A city, as its document describes it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct City {
    /// The name that riders see.
    pub name: String,
    /// The borders: polygons of `[lat, lng]` in degrees. A ring inside another is a hole,
    /// and rings that overlap are both served. A side
    /// goes the shorter way around the globe, so it may cross 180 degrees.
    pub rings: Vec<Vec<(f64, f64)>>,
    /// The country, by its two capital letters (ISO 3166-1). It decides units, clock, dates, the
    /// order of addresses and the emergency number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub country: Option<String>,
    /// The unit for which `per_distance_minor` is the price. Without it, the country decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distance_unit: Option<DistanceUnit>,
    /// The currency of all prices (ISO 4217).
    pub currency: String,
    /// Languages by their tags, the default first.
    pub languages: Vec<String>,
    /// The time zone, by its IANA name.
    pub time_zone: String,
    /// The longest ride by road, in kilometres.
    #[serde(default = "ride_max_km")]
    pub ride_max_km: u16,
    /// Other cities where a ride may end.
    #[serde(default)]
    pub to: Vec<u16>,
    /// Whether a ride may end anywhere, as long as it is within `ride_max_km`. Staff may then also
    /// book rides from anywhere into the city.
    #[serde(default)]
    pub to_anywhere: bool,
    /// The vehicle classes that the city offers. Without any, it offers all.
    #[serde(default)]
    pub classes: Vec<String>,
    /// The firm that receipts, statements, SMS and the pages for phones name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seller: Option<Seller>,
    /// The name of the tenant, in a cluster that has tenants. It never changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// Prices and other terms of this city. They apply after the rules of the policy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<Rule>,
}

/// The firm that sells the rides of a city. Each text is one line of at most 200 bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Seller {
    /// The legal name.
    pub name: String,
    #[serde(default)]
    pub address: String,
    #[serde(default)]
    pub tax_number: String,
    /// The number of the office, which the pages for phones dial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone: Option<String>,
    /// The link to its terms, which riders see before they save a card.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms_url: Option<String>,
    /// The link to its privacy notice, likewise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub privacy_url: Option<String>,
}

impl Seller {
    fn checked(self) -> Result<Self, String> {
        let is_number = |text: &str| {
            text.len() <= PHONE_MAX
                && text.contains(|c: char| c.is_ascii_digit())
                && text.chars().all(|c| c.is_ascii_digit() || "+-() .".contains(c))
        };
        if !self.phone.as_deref().is_none_or(is_number) {
            return Err(format!(
                "seller.phone must have 1 to {PHONE_MAX} digits, spaces and +-()., as in +351 220 000 000"
            ));
        }
        let is_line = |text: &String| text.len() <= SELLER_MAX && !text.contains(char::is_control);
        let is_link =
            |url: &String| is_line(url) && url.starts_with("https://") && !url.contains(' ');
        if !self.terms_url.iter().chain(&self.privacy_url).all(is_link) {
            return Err(format!(
                "seller.terms_url and seller.privacy_url must begin with https://, and have at most {SELLER_MAX} bytes"
            ));
        }
        let are_lines = [&self.name, &self.address, &self.tax_number].into_iter().all(is_line);
        if are_lines && !self.name.trim().is_empty() {
            Ok(self)
        } else {
            Err(format!(
                "seller must have a name, and each of its texts one line of at most {SELLER_MAX} bytes"
            ))
        }
    }
}

const fn ride_max_km() -> u16 {
    80
}

/// A checked city.
#[derive(Debug, Clone)]
struct ValidatedCity {
    name: String,
    /// The rings, each with the number of rings that are nested around it. An odd number is a hole.
    rings: Vec<(usize, Vec<Point>)>,
    /// True if a side crosses 180 degrees. Then the corners in `rings` are [`shift_longitude`].
    is_longitude_shifted: bool,
    south_west: (i32, i32),
    north_east: (i32, i32),
    country: Option<Country>,
    distance_unit: Option<DistanceUnit>,
    currency: Currency,
    languages: Vec<String>,
    time_zone: TimeZone,
    ride_max_km: u16,
    to: Vec<CityId>,
    to_anywhere: bool,
    classes: Vec<VehicleType>,
    seller: Option<Seller>,
    scope: Scope,
    rules: Arc<[Rule]>,
}

impl ValidatedCity {
    /// Checks a document. The error says what is invalid.
    fn of(city: City, scope: Scope) -> Result<Self, String> {
        let City {
            name,
            rings,
            country,
            distance_unit,
            currency,
            languages,
            time_zone,
            ride_max_km,
            to,
            to_anywhere,
            classes,
            seller,
            tenant: _,
            rules,
        } = city;
        if !(1..=NAME_MAX).contains(&name.len()) || name.chars().any(char::is_control) {
            return Err(format!(
                "name must have 1 to {NAME_MAX} bytes, without control characters"
            ));
        }
        let corners = rings.iter().map(Vec::len).sum::<usize>();
        let shapes = rings.iter().all(|ring| ring.len() >= 3);
        if !(1..=RINGS_MAX).contains(&rings.len()) || !shapes || corners > CORNERS_MAX {
            return Err(format!(
                "rings must be 1 to {RINGS_MAX} polygons of at least 3 corners, and at most \
                 {CORNERS_MAX} corners together; `hansom documents set --border` simplifies a border"
            ));
        }
        let point = |&(lat, lng): &(f64, f64)| {
            Point::from_degrees(lat, lng).map_err(|_| {
                format!("rings has the corner [{lat}, {lng}], which is not on the globe")
            })
        };
        let ring = |ring: &Vec<(f64, f64)>| ring.iter().map(point).collect::<Result<Vec<_>, _>>();
        let mut rings = rings.iter().map(ring).collect::<Result<Vec<_>, _>>()?;
        let is_turned = rings.iter().any(|ring| crosses_180(ring));
        if is_turned {
            rings.iter_mut().flatten().for_each(|corner| *corner = shift_longitude(*corner));
        }
        let mut south_west = (i32::MAX, i32::MAX);
        let mut north_east = (i32::MIN, i32::MIN);
        for (lat, lng) in rings.iter().flatten().map(|corner| corner.to_e7()) {
            south_west = (south_west.0.min(lat), south_west.1.min(lng));
            north_east = (north_east.0.max(lat), north_east.1.max(lng));
        }
        if !(1..=LANGUAGES_MAX).contains(&languages.len()) {
            return Err(format!("languages must be 1 to {LANGUAGES_MAX} tags, such as pt-BR"));
        }
        if !(1..=RIDE_LIMIT_KM).contains(&ride_max_km) {
            return Err(format!("ride_max_km must be 1 to {RIDE_LIMIT_KM}"));
        }
        if to.len() > DESTINATION_CITIES_MAX {
            return Err(format!("to must be at most {DESTINATION_CITIES_MAX} cities"));
        }
        let class = |name: &String| name.parse().map_err(|why| format!("classes: `{name}` {why}"));
        Ok(Self {
            name,
            rings: with_nesting_depth(rings),
            is_longitude_shifted: is_turned,
            south_west,
            north_east,
            country: country.as_deref().map(self::country).transpose()?,
            distance_unit,
            currency: self::currency(&currency).map_err(|why| format!("currency: {why}"))?,
            languages,
            time_zone: TimeZone::get(&time_zone)
                .map_err(|_| format!("time_zone `{time_zone}` is not an IANA name"))?,
            ride_max_km,
            to: to.into_iter().map(CityId).collect(),
            to_anywhere,
            seller: seller.map(Seller::checked).transpose()?,
            classes: classes.iter().map(class).collect::<Result<_, _>>()?,
            scope,
            rules: rules.into(),
        })
    }

    fn contains(&self, point: Point) -> bool {
        let point = if self.is_longitude_shifted { shift_longitude(point) } else { point };
        let (lat, lng) = point.to_e7();
        let Self { south_west: (south, west), north_east: (north, east), .. } = *self;
        let around = self.rings.iter().filter(|(_, ring)| surrounds([ring.as_slice()], point));
        (south..=north).contains(&lat)
            && (west..=east).contains(&lng)
            && around.map(|(depth, _)| depth).max().is_some_and(|depth| depth.is_multiple_of(2))
    }
}

fn country(code: &str) -> Result<Country, String> {
    Country::of(code).ok_or_else(|| {
        format!("country `{code}` is not known; write its code of ISO 3166-1, such as US, GB or PT")
    })
}

/// Reads the code of a currency that exists (ISO 4217). The error says what is wrong.
pub fn currency(code: &str) -> Result<Currency, String> {
    let currency = code.parse().map_err(|error| format!("{error}"))?;
    let known = iso_currency::Currency::from_code(code).map(|_| currency);
    known.ok_or_else(|| format!("ISO 4217 has no currency {code}; the yuan, for example, is CNY"))
}

/// Returns each ring with the number of rings that are nested around it.
fn with_nesting_depth(rings: Vec<Vec<Point>>) -> Vec<(usize, Vec<Point>)> {
    let is_within = |inner: usize, outer: usize| {
        is_inside(&rings[inner], &rings[outer]) && !is_inside(&rings[outer], &rings[inner])
    };
    let all = || 0..rings.len();
    let around: Vec<Vec<usize>> =
        all().map(|inner| all().filter(|outer| is_within(inner, *outer)).collect()).collect();
    let mut depths = vec![0; rings.len()];
    for _ in all() {
        depths = around
            .iter()
            .map(|outer| outer.iter().map(|n| depths[*n] + 1).max().unwrap_or(0))
            .collect();
    }
    depths.into_iter().zip(rings).collect()
}

/// Returns true if all corners of a ring lie in another. Each is moved by a thousandth towards the
/// ring's middle before, so that a hole may touch the border around it.
fn is_inside(inner: &[Point], outer: &[Point]) -> bool {
    let count = i64::try_from(inner.len()).unwrap_or(i64::MAX).max(1);
    let wide = |corner: &Point| (i64::from(corner.to_e7().0), i64::from(corner.to_e7().1));
    let sum = inner.iter().map(wide).fold((0, 0), |sum, at| (sum.0 + at.0, sum.1 + at.1));
    let moved = |e7: i64, sum: i64| i32::try_from(e7 + (sum / count - e7) / 1_000).ok();
    inner.iter().map(wide).all(|(lat, lng)| {
        let corner = moved(lat, sum.0).zip(moved(lng, sum.1));
        corner
            .and_then(|(lat, lng)| Point::from_e7(lat, lng).ok())
            .is_some_and(|at| surrounds([outer], at))
    })
}

/// Returns true if a side of a ring crosses 180 degrees.
fn crosses_180(ring: &[Point]) -> bool {
    let half_e7 = HALF_CIRCLE_E7.unsigned_abs();
    let nexts = ring.iter().cycle().skip(1);
    let mut sides = ring.iter().zip(nexts);
    sides.any(|(a, b)| {
        let width_e7 = a.to_e7().1.abs_diff(b.to_e7().1);
        // A side of a whole circle surrounds the globe.
        width_e7 > half_e7 && width_e7 < 2 * half_e7
    })
}

/// Returns the point with a longitude that is half a circle away. So 180 degrees become 0.
fn shift_longitude(point: Point) -> Point {
    let (lat_e7, lng_e7) = point.to_e7();
    let turn_e7 = if lng_e7 > 0 { -HALF_CIRCLE_E7 } else { HALF_CIRCLE_E7 };
    Point::from_e7(lat_e7, lng_e7 + turn_e7).unwrap_or(point) // it is always on the globe
}

/// All cities of the cluster.
#[derive(Debug, Clone, Default)]
pub struct Cities {
    by_id: BTreeMap<CityId, ValidatedCity>,
    tenants: Arc<Tenants>,
}

/// What riders and apps need to know about a city.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CityInfo<'a> {
    pub name: &'a str,
    /// The currency. `None` if there are no city documents: the tariff has one.
    pub currency: Option<Currency>,
    /// Languages by their tags, the default first.
    pub languages: &'a [String],
}

impl Cities {
    /// Sets the tenants that new cities may name.
    #[must_use]
    pub fn with_tenants(self, tenants: Arc<Tenants>) -> Self {
        Self { tenants, ..self }
    }

    /// Adds a city, or replaces it. The error says what is invalid. Its rules are checked by
    /// [`Rulebook::check_city`](super::rulebook::Rulebook::check_city).
    pub fn set(&mut self, id: CityId, city: City) -> Result<(), String> {
        if self.by_id.len() >= CITIES_MAX && !self.by_id.contains_key(&id) {
            return Err(format!("a cluster has at most {CITIES_MAX} cities"));
        }
        let scope = match &city.tenant {
            Some(name) => self.tenants.named(name),
            None => (self.tenancy() == Tenancy::Single).then_some(Scope::All),
        };
        let scope = scope.ok_or("tenant must be a name in the document `tenants`")?;
        if self.by_id.get(&id).is_some_and(|known| known.scope != scope) {
            return Err("tenant cannot change, because the city has its drivers and rides".into());
        }
        self.by_id.insert(id, ValidatedCity::of(city, scope)?);
        Ok(())
    }

    /// Returns whether the cluster has tenants.
    pub fn tenancy(&self) -> Tenancy {
        self.tenants.tenancy()
    }

    /// Returns true if city 1 is the whole globe, because there are no documents and no tenants.
    pub fn is_globe(&self) -> bool {
        self.by_id.is_empty() && self.tenancy() == Tenancy::Single
    }

    fn of(&self, scope: Scope) -> impl Iterator<Item = (&CityId, &ValidatedCity)> {
        self.by_id.iter().filter(move |(_, city)| scope.covers(city.scope))
    }

    /// Returns the name of a city's tenant. `None` in a cluster without tenants.
    pub fn tenant_name(&self, city: CityId) -> Option<&str> {
        self.tenants.name(self.scope(city))
    }

    /// Returns the tenant of a city. An unknown city has [`Scope::All`], which no tenant covers.
    pub fn scope(&self, id: CityId) -> Scope {
        self.by_id.get(&id).map_or(Scope::All, |city| city.scope)
    }

    /// Returns true if drivers of a scope may work in this city.
    pub fn has(&self, scope: Scope, id: CityId) -> bool {
        self.is_globe() || self.by_id.get(&id).is_some_and(|city| scope.covers(city.scope))
    }

    /// Returns the cities of a scope, in ascending order.
    pub fn ids(&self, scope: Scope) -> Vec<CityId> {
        if self.is_globe() { vec![CityId(1)] } else { self.of(scope).map(|(id, _)| *id).collect() }
    }

    /// Returns the city of a request that names none: the first of a tenant, and otherwise city 1.
    pub fn usual(&self, scope: Scope) -> CityId {
        let first = self.of(scope).next().filter(|_| scope != Scope::All);
        first.map_or(CityId(1), |(id, _)| *id)
    }

    /// Returns the rules in the document of a city.
    pub fn rules(&self, id: CityId) -> &[Rule] {
        self.by_id.get(&id).map_or(&[], |city| &city.rules)
    }

    /// Returns true if an H3 cell belongs to a city: its centre lies there, or its first corner
    /// that lies in any city. So the cells along a coast belong to the city beside them.
    pub fn has_area(&self, id: CityId, area: CellIndex) -> bool {
        let Some(city) = self.by_id.get(&id) else { return self.is_globe() && id == CityId(1) };
        let corner = |at: &LatLng| Point::from_degrees(at.lat(), at.lng()).ok();
        let corners = area.boundary().iter().filter_map(corner).collect::<Vec<Point>>();
        let places = || std::iter::once(center_of(area)).chain(corners.iter().copied());
        // Most areas are far away. The city's bounding box excludes them.
        places().any(|place| city.contains(place))
            && places().find_map(|place| self.at(city.scope, place)) == Some(id)
    }

    /// Returns the city of a point. If several of the scope contain it, it is the first by id.
    pub fn at(&self, scope: Scope, point: Point) -> Option<CityId> {
        if self.is_globe() {
            return Some(CityId(1));
        }
        self.of(scope).find(|(_, city)| city.contains(point)).map(|(id, _)| *id)
    }

    /// Returns the city that serves a ride. A ride ends in its own city, or in one that the city
    /// names, unless the city lets rides end anywhere.
    pub fn serving(&self, scope: Scope, from: Point, to: Point) -> Result<CityId, Code> {
        let id = self.at(scope, from).ok_or(Code::NotServed)?;
        let Some(city) = self.by_id.get(&id) else { return Ok(id) };
        let others = city.to.iter().filter_map(|other| self.by_id.get(other));
        let ends = city.to_anywhere
            || city.contains(to)
            || others.into_iter().any(|other| other.scope == city.scope && other.contains(to));
        if ends { Ok(id) } else { Err(Code::NotServed) }
    }

    /// Returns the city that fetches a passenger from outside all cities, which only staff may
    /// book. It is the city of the destination, if that lets rides end anywhere.
    pub fn fetching(&self, scope: Scope, from: Point, to: Point) -> Option<CityId> {
        if self.at(scope, from).is_some() {
            return None;
        }
        self.at(scope, to).filter(|id| self.by_id.get(id).is_some_and(|city| city.to_anywhere))
    }

    /// Returns the city of a ride that was booked: that of its pickup, or else that of its
    /// destination.
    pub fn of_ride(&self, scope: Scope, from: Point, to: Option<Point>) -> Option<CityId> {
        self.at(scope, from).or_else(|| self.at(scope, to?))
    }

    /// Returns true if a city offers rides in a vehicle class.
    pub fn offers(&self, id: CityId, kind: VehicleType) -> bool {
        self.by_id
            .get(&id)
            .is_none_or(|city| city.classes.is_empty() || city.classes.contains(&kind))
    }

    /// Refuses a ride that is longer by road than its city allows. Staff may book up to 500 km in
    /// any city.
    pub fn allows(&self, id: CityId, road_m: u32, by_dispatcher: bool) -> Result<(), Code> {
        let city = self.by_id.get(&id).filter(|_| !by_dispatcher);
        let most_km = city.map_or(RIDE_LIMIT_KM, |city| city.ride_max_km);
        if road_m <= u32::from(most_km) * 1_000 { Ok(()) } else { Err(Code::RideTooLong) }
    }

    /// Returns what apps show of a city.
    pub fn about(&self, id: CityId) -> Option<CityInfo<'_>> {
        if self.is_globe() {
            return Some(CityInfo { name: "", currency: None, languages: &[] });
        }
        let ValidatedCity { name, currency, languages, .. } = self.by_id.get(&id)?;
        Some(CityInfo { name, currency: Some(*currency), languages })
    }

    /// Returns the firm that sells the rides of a city, if its document names one.
    pub fn seller(&self, id: CityId) -> Option<&Seller> {
        self.by_id.get(&id)?.seller.as_ref()
    }

    /// Returns the country of a city, if its document names one.
    pub fn named_country(&self, id: CityId) -> Option<Country> {
        self.by_id.get(&id)?.country
    }

    /// Returns the unit of a city's prices. `None` if its document names neither a unit nor a
    /// country.
    pub fn price_unit(&self, id: CityId) -> Option<DistanceUnit> {
        let city = self.by_id.get(&id)?;
        city.distance_unit.or(city.country.map(|country| country.distance_unit))
    }

    /// Returns the conventions of a city.
    pub fn country(&self, id: CityId) -> Country {
        self.named_country(id).unwrap_or(Country::UNKNOWN)
    }

    /// Returns the conventions at a place: those of its city, or else those of the scope's first
    /// city.
    pub fn country_at(&self, scope: Scope, point: Option<Point>) -> Country {
        let city = point.and_then(|point| self.at(scope, point));
        let first = || self.of(scope).next().map(|(id, _)| *id);
        city.or_else(first).map_or(Country::UNKNOWN, |city| self.country(city))
    }

    /// Returns the time zone of a city. It is UTC without city documents.
    pub fn time_zone(&self, id: CityId) -> TimeZone {
        self.by_id.get(&id).map_or(TimeZone::UTC, |city| city.time_zone.clone())
    }

    /// Returns the minute of the week in a city, from Monday 00:00. It is in UTC without city
    /// documents.
    pub fn minute_of_week(&self, id: CityId, at: WallMs) -> u16 {
        const DAY_MINUTES: i32 = 24 * 60;
        let local = self.local_time(id, at);
        let day = i32::from(local.weekday().to_monday_zero_offset());
        let minute = day * DAY_MINUTES + i32::from(local.hour()) * 60 + i32::from(local.minute());
        u16::try_from(minute).unwrap_or(0)
    }

    /// Returns what the calendars and clocks of a city show.
    pub fn local_time(&self, id: CityId, at: WallMs) -> jiff::civil::DateTime {
        let at = i64::try_from(at.0).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
        self.time_zone(id).to_datetime(at.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::array::uniform3;
    use proptest::collection::vec;
    use proptest::prelude::*;

    /// A square city of one degree, with its south-west corner here.
    fn square(lat: f64, lng: f64, to: Vec<u16>) -> City {
        City {
            name: "Sampletown".into(),
            to_anywhere: false,
            classes: Vec::new(),
            rings: vec![vec![
                (lat, lng),
                (lat, lng + 1.0),
                (lat + 1.0, lng + 1.0),
                (lat + 1.0, lng),
            ]],
            country: None,
            distance_unit: None,
            currency: "BRL".into(),
            languages: vec!["pt-BR".into()],
            time_zone: "America/Sao_Paulo".into(),
            ride_max_km: 60,
            seller: None,
            tenant: None,
            rules: Vec::new(),
            to,
        }
    }

    fn at(lat: f64, lng: f64) -> Point {
        Point::from_degrees(lat, lng).unwrap()
    }

    #[test]
    fn a_ride_begins_in_its_city_and_ends_there_or_where_the_city_allows() {
        let mut cities = Cities::default();
        assert_eq!(
            cities.serving(Scope::All, at(10.0, 20.0), at(-50.0, 20.0)),
            Ok(CityId(1)),
            "the globe"
        );
        cities.set(CityId(7), square(10.0, 20.0, vec![8])).unwrap();
        cities.set(CityId(8), square(10.0, 21.0, vec![])).unwrap();
        cities.set(CityId(9), square(10.5, 20.5, vec![])).unwrap();
        let [seven, eight, out] = [at(10.6, 20.6), at(10.5, 21.5), at(12.0, 20.5)];
        assert_eq!(cities.at(Scope::All, seven), Some(CityId(7)), "the first by id of two");
        assert_eq!(cities.serving(Scope::All, seven, seven), Ok(CityId(7)));
        assert_eq!(cities.serving(Scope::All, seven, eight), Ok(CityId(7)));
        assert_eq!(
            cities.serving(Scope::All, eight, seven),
            Err(Code::NotServed),
            "only one direction"
        );
        assert_eq!(cities.serving(Scope::All, out, seven), Err(Code::NotServed));
        assert_eq!(cities.allows(CityId(7), 60_000, false), Ok(()));
        assert_eq!(cities.allows(CityId(7), 60_001, false), Err(Code::RideTooLong));
        assert!(cities.has(Scope::All, CityId(7)) && !cities.has(Scope::All, CityId(1)));
    }

    #[test]
    fn cities_of_two_tenants_have_the_same_border_and_keep_their_tenants() {
        let entries = r#"{"amber": {"number": 1}, "birch": {"number": 2}}"#;
        let tenants = Tenants::none(Tenancy::Multi).next(serde_json::from_str(entries).unwrap());
        let tenants = Arc::new(tenants.unwrap());
        let [amber, birch] = ["amber", "birch"].map(|name| tenants.named(name).unwrap());
        let of = |name: &str, city| City { tenant: Some(name.to_owned()), ..city };
        let town = || square(10.0, 20.0, vec![9]);
        let (here, beside) = (at(10.5, 20.5), at(10.5, 21.5));
        let mut cities = Cities::default().with_tenants(tenants);
        assert_eq!((cities.at(amber, here), cities.has(amber, CityId(1))), (None, false));
        cities.set(CityId(7), of("amber", town())).unwrap();
        cities.set(CityId(8), of("birch", town())).unwrap();
        cities.set(CityId(9), of("birch", square(10.0, 21.0, vec![]))).unwrap();
        assert_eq!([amber, birch].map(|it| cities.at(it, here)), [7, 8].map(|id| Some(CityId(id))));
        assert_eq!(cities.serving(birch, here, beside), Ok(CityId(8)));
        assert_eq!(cities.serving(amber, here, beside), Err(Code::NotServed), "city 9 is foreign");
        assert!(!cities.has(amber, CityId(8)) && cities.has(Scope::All, CityId(8)));
        let area = LatLng::new(10.5, 20.5).unwrap().to_cell(h3o::Resolution::Seven);
        assert!(cities.has_area(CityId(7), area) && cities.has_area(CityId(8), area));
        for wrong in [of("birch", town()), of("cedar", town()), town()] {
            assert!(cities.set(CityId(7), wrong).unwrap_err().starts_with("tenant"));
        }
        assert!(Cities::default().set(CityId(7), of("amber", town())).is_err());
    }

    #[test]
    fn a_ring_inside_another_is_a_hole() {
        let mut city = square(10.0, 20.0, vec![]);
        city.rings.push(vec![(10.4, 20.4), (10.4, 20.6), (10.6, 20.6), (10.6, 20.4)]);
        let mut cities = Cities::default();
        cities.set(CityId(7), city).unwrap();
        assert_eq!(cities.at(Scope::All, at(10.5, 20.5)), None);
        assert_eq!(cities.at(Scope::All, at(10.3, 20.5)), Some(CityId(7)));
    }

    #[test]
    fn a_city_may_lie_on_both_sides_of_180_degrees() {
        let city = |south, west, north, east| {
            let ring = vec![(south, west), (south, east), (north, east), (north, west)];
            City { rings: vec![ring], ..square(0.0, 0.0, vec![]) }
        };
        let mut cities = Cities::default();
        // Taveuni, an island of Fiji.
        cities.set(CityId(7), city(-17.1, 179.8, -16.6, -179.8)).unwrap();
        for (lng, expected) in [
            (179.7, None),
            (179.9, Some(CityId(7))),
            (180.0, Some(CityId(7))),
            (-180.0, Some(CityId(7))),
            (-179.9, Some(CityId(7))),
            (-179.7, None),
            (0.0, None),
            (145.8, None),
        ] {
            assert_eq!(cities.at(Scope::All, at(-16.9, lng)), expected, "{lng}");
        }
        assert_eq!(cities.serving(Scope::All, at(-16.9, 179.9), at(-16.9, -179.9)), Ok(CityId(7)));
        cities.set(CityId(8), city(-90.0, -180.0, 90.0, 180.0)).unwrap();
        assert_eq!(cities.at(Scope::All, at(-16.9, 145.8)), Some(CityId(8)), "the globe");
    }

    #[test]
    fn an_area_belongs_to_the_city_of_its_centre_or_else_of_a_corner() {
        let cell = |lat, lng| {
            let at = LatLng::new(lat, lng).unwrap();
            at.to_cell(h3o::Resolution::Seven)
        };
        let mut cities = Cities::default();
        let inside = cell(10.5, 20.5);
        assert!(cities.has_area(CityId(1), inside) && !cities.has_area(CityId(2), inside));
        cities.set(CityId(7), square(10.0, 20.0, vec![])).unwrap();
        cities.set(CityId(8), square(10.0, 21.0, vec![])).unwrap();
        assert_eq!(cities.ids(Scope::All), [CityId(7), CityId(8)]);
        // The border to the sea, and the border between the cities.
        let along = |lng| (0..50).map(move |n| cell(10.01 + 0.019 * f64::from(n), lng));
        let mut beyond = 0;
        for area in along(20.0).chain(along(21.0)).chain([inside, cell(30.0, 20.5)]) {
            let owners: Vec<CityId> = cities
                .ids(Scope::All)
                .into_iter()
                .filter(|id| cities.has_area(*id, area))
                .collect();
            let center = cities.at(Scope::All, center_of(area));
            assert!(owners.len() <= 1, "{area} belongs to {owners:?}");
            assert!(center.is_none() || owners == center.as_slice(), "{area}");
            beyond += usize::from(center.is_none() && !owners.is_empty());
        }
        assert!(beyond > 5, "{beyond} cells have their centre in the sea");
        assert!(
            !cities.has_area(CityId(1), inside) && !cities.has_area(CityId(7), cell(30.0, 20.5))
        );
    }

    #[test]
    fn the_minute_of_the_week_is_in_city_time() {
        let mut cities = Cities::default();
        // Monday, 5 January 1970, 02:30 UTC.
        let monday = WallMs((4 * 24 * 60 + 150) * 60_000);
        assert_eq!(cities.minute_of_week(CityId(1), monday), 150);
        cities.set(CityId(7), square(10.0, 20.0, vec![])).unwrap();
        assert_eq!(cities.minute_of_week(CityId(7), monday), 7 * 24 * 60 - 30, "Sunday 23:30");
    }

    #[test]
    fn an_invalid_city_is_refused_with_the_field() {
        let base = || square(10.0, 20.0, vec![]);
        for (city, says) in [
            (City { name: String::new(), ..base() }, "name"),
            (City { rings: vec![], ..base() }, "rings"),
            (City { rings: vec![vec![(91.0, 0.0); 3]], ..base() }, "not on the globe"),
            (City { currency: "eur".into(), ..base() }, "currency"),
            (City { time_zone: "Sampletown".into(), ..base() }, "time_zone"),
            (City { ride_max_km: 0, ..base() }, "ride_max_km"),
            (
                City { seller: serde_json::from_str(r#"{"name": "A\nB"}"#).unwrap(), ..base() },
                "seller",
            ),
            (City { languages: vec![], ..base() }, "languages"),
            (City { to: vec![2; 33], ..base() }, "to must"),
        ] {
            let refused = Cities::default().set(CityId(7), city).unwrap_err();
            assert!(refused.contains(says), "{refused}");
        }
    }

    /// Latitude and longitude in tenths of a degree, from the middle of a map.
    type Tenths = (i32, i32);

    /// Returns true if a triangle contains a place: it is on the same hand of all sides. `None` if
    /// it is on the line of a side.
    fn is_in([a, b, c]: [Tenths; 3], (lat, lng): Tenths) -> Option<bool> {
        let hands = [(a, b), (b, c), (c, a)].map(|(from, to)| {
            ((to.0 - from.0) * (lng - from.1) - (to.1 - from.1) * (lat - from.0)).signum()
        });
        (!hands.contains(&0)).then(|| hands.iter().all(|hand| *hand == hands[0]))
    }

    proptest! {
        #[test]
        fn the_city_of_a_point_is_the_first_with_a_ring_around_it(
            middle_lng in prop_oneof![Just(0), Just(1_800), -1_800..1_800],
            maps in vec(vec(uniform3((-20..20, -20..20)), 1..4), 1..5),
            places in vec((-22..22, -22..22), 50),
        ) {
            let degrees = |(lat, lng): Tenths| {
                let lng = (middle_lng + lng + 1_800).rem_euclid(3_600) - 1_800;
                (f64::from(lat) / 10.0, f64::from(lng) / 10.0)
            };
            let mut cities = Cities::default();
            for (triangles, id) in maps.iter().zip(1..) {
                let rings = triangles.iter().map(|corners| corners.map(degrees).into()).collect();
                cities.set(CityId(id), City { rings, ..square(0.0, 0.0, vec![]) }).unwrap();
            }
            for place in places {
                // In two rings, a place may be in a hole. The examples above cover that.
                let has = |triangles: &Vec<[Tenths; 3]>| {
                    let around = triangles.iter().map(|ring| is_in(*ring, place).map(u8::from));
                    around.sum::<Option<u8>>().filter(|count| *count < 2).map(|count| count == 1)
                };
                let Some(has) = maps.iter().map(has).collect::<Option<Vec<_>>>() else { continue };
                let first = (1..).zip(has).find_map(|(id, has)| has.then_some(CityId(id)));
                let (lat, lng) = degrees(place);
                prop_assert_eq!(cities.at(Scope::All, at(lat, lng)), first, "{}, {}", lat, lng);
            }
        }
    }

    #[test]
    fn rings_that_overlap_are_both_served_and_a_currency_exists() {
        let square = |south, west, north, east| {
            vec![(south, west), (south, east), (north, east), (north, west)]
        };
        let town = square(41.10, -8.70, 41.19, -8.55);
        let airport = square(41.17, -8.72, 41.27, -8.64);
        let hole_at_the_border = square(41.10, -8.60, 41.12, -8.55);
        let porto = |currency: &str| City {
            name: "Porto".into(),
            country: None,
            distance_unit: None,
            to_anywhere: false,
            classes: Vec::new(),
            rings: vec![town.clone(), airport.clone(), hole_at_the_border.clone()],
            currency: currency.into(),
            languages: vec!["pt".into()],
            time_zone: "Europe/Lisbon".into(),
            ride_max_km: 80,
            seller: None,
            tenant: None,
            rules: Vec::new(),
            to: Vec::new(),
        };
        let served = ValidatedCity::of(porto("EUR"), Scope::All).unwrap();
        let is_served = |lat, lng| served.contains(Point::from_degrees(lat, lng).unwrap());
        assert!(is_served(41.18, -8.67) && is_served(41.25, -8.70) && is_served(41.15, -8.60));
        assert!(!is_served(41.11, -8.57) && !is_served(41.25, -8.60));
        assert!(
            ValidatedCity::of(porto("RMB"), Scope::All).unwrap_err().contains("no currency RMB")
        );
    }
}
