//! What quotes and bookings share: the city that takes a ride, and the ride's price in each vehicle
//! class.

use super::pickup_time;
use crate::geo::Drive;
use crate::policy::rulebook::Rulebook;
use crate::policy::rules::RuleInput;
use crate::policy::{Policy, RideOrder};
use crate::pricing::fare;
use crate::rides::booking::schedule::AHEAD_MIN_MS;
use proto::code::{Code, Refusal};
use proto::record::pricing::fare::{ONE_BP, Quote, Tariff};
use proto::record::rides::booking::{Requirements, Variants};
use proto::record::rides::itinerary::SharingMode;
use proto::record::{CityId, VehicleType};
use proto::{Point, RiderId, Scope, WallMs};
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The configuration that operators have set. A node has it in memory.
pub trait Settings {
    /// Returns the policy, with its rules and cities.
    fn rulebook(&self) -> Arc<Rulebook>;
    /// Returns the classes that a city offers, in the order of the catalog.
    fn offered_classes(&self, city: CityId) -> Vec<Class>;
    /// Refuses a city that an operator has closed, or that another region serves.
    fn check_open(&self, city: CityId) -> Result<(), Refusal>;
    /// Returns true if an operator has switched shared rides off.
    fn is_sharing_off(&self) -> bool;
}

/// A vehicle class that riders can book.
#[derive(Debug, Clone, Copy)]
pub struct Class {
    pub kind: VehicleType,
    /// `None` leaves the number to the policy.
    pub seats: Option<u8>,
}

/// Where and when a ride goes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Journey {
    pub pickup: Point,
    pub stops: Vec<Point>,
    pub destination: Option<Point>,
    /// `None` if the ride begins at once.
    pub pickup_at: Option<WallMs>,
}

impl Journey {
    /// Returns a journey without stops that begins at once.
    pub const fn direct(pickup: Point, destination: Point) -> Self {
        Self { pickup, stops: Vec::new(), destination: Some(destination), pickup_at: None }
    }

    /// Returns the places after the pickup, in their order.
    pub fn waypoints(&self) -> impl Iterator<Item = Point> {
        self.stops.iter().copied().chain(self.destination)
    }
}

/// The ride that a quote or a booking asks for.
#[derive(Debug, Clone)]
pub struct RideRequest<'a> {
    pub scope: Scope,
    pub tier: u8,
    /// Its city and class are not chosen yet.
    pub requirements: Requirements,
    pub pickup: Point,
    pub stops: Vec<Point>,
    pub destination: Option<Point>,
    /// The time of a ride for later, such as `2030-05-17T06:30`.
    pub pickup_at: Option<&'a str>,
    /// Dispatchers may book longer rides, further ahead, and from outside the city.
    pub by_dispatcher: bool,
}

/// A ride that a city takes.
#[derive(Debug)]
pub struct Ride {
    pub journey: Journey,
    pub requested_at: WallMs,
    /// The rulebook at that time.
    pub book: Arc<Rulebook>,
    pub scope: Scope,
    requirements: Requirements,
    tier: u8,
    by_dispatcher: bool,
    classes: Vec<Class>,
}

impl Ride {
    /// Finds the city of a ride, and reads the time of its pickup in that city's time zone.
    ///
    /// # Errors
    /// `NOT_SERVED` if no city takes the ride, `BAD_REQUEST` for its time, and those of
    /// [`Settings::check_open`].
    pub fn plan(
        request: RideRequest<'_>,
        settings: &impl Settings,
        now: WallMs,
    ) -> Result<Self, Refusal> {
        let RideRequest {
            scope,
            tier,
            requirements,
            pickup,
            stops,
            destination,
            pickup_at,
            by_dispatcher,
        } = request;
        let book = settings.rulebook();
        let mut journey = Journey { pickup, stops, destination, pickup_at: None };
        let city = serving_city(&book, scope, &journey, by_dispatcher)?;
        settings.check_open(city)?;
        if requirements.sharing == SharingMode::Riders && settings.is_sharing_off() {
            let detail = "shared rides are off now; book a private one";
            return Err(Refusal::new(Code::NotServed, detail));
        }
        if let Some(text) = pickup_at {
            let zone = book.cities().time_zone(city);
            journey.pickup_at =
                Some(pickup_time::parse(text, &zone, &requirements, now, by_dispatcher)?);
        }
        let requirements = Requirements { city, ..requirements };
        let classes = settings.offered_classes(city);
        Ok(Self {
            journey,
            requested_at: now,
            book,
            scope,
            requirements,
            tier,
            by_dispatcher,
            classes,
        })
    }

    /// Returns the city whose drivers serve the ride.
    pub const fn city(&self) -> CityId {
        self.requirements.city
    }

    /// Refuses a ride that is longer by road than its city allows.
    pub fn check_length(&self, drive: Drive) -> Result<(), Code> {
        self.book.cities().allows(self.city(), drive.road_m, self.by_dispatcher)
    }

    /// Returns the ride in each class that has enough seats.
    pub fn options(&self) -> impl Iterator<Item = RideOption> {
        self.classes.iter().map(|class| self.option(*class)).filter(RideOption::has_room)
    }

    /// Returns the order in which apps list the options. Rules for single classes do not apply to
    /// it.
    pub fn order(&self) -> RideOrder {
        let in_city = self.book.subject_at(Some(self.city()), self.requested_at);
        let here = RuleInput { tier: self.tier, pickup: Some(self.journey.pickup), ..in_city };
        self.book.for_subject(&here).ride_order
    }

    /// Returns the ride in a class. Without one, it takes a sedan, or else the first class that has
    /// enough seats.
    pub(super) fn choose(&self, named: Option<VehicleType>) -> Result<RideOption, Refusal> {
        let allowed = self.classes.iter().filter(|class| named.is_none_or(|it| it == class.kind));
        let options = allowed.map(|class| self.option(*class));
        match options.min_by_key(|it| (!it.has_room(), it.requirements.kind != VehicleType::SEDAN))
        {
            Some(option) if option.has_room() => Ok(option),
            Some(RideOption { seats, requirements, .. }) => {
                let limit = format!("must be at most {seats} in the class {}", requirements.kind);
                Err(Refusal::bad_request("seats", limit))
            }
            None => {
                let names = Vec::from_iter(self.classes.iter().map(|class| class.kind.to_string()));
                let choice = format!("must be one of {}", names.join(", "));
                Err(Refusal::bad_request("vehicle_type", choice))
            }
        }
    }

    fn option(&self, class: Class) -> RideOption {
        let requirements = Requirements { kind: class.kind, ..self.requirements };
        let policy = self.book.for_subject(&self.subject(&requirements));
        let mut tariff = tariff(&self.book, &policy, requirements.city);
        // The rule of a fixed price knows pickup and destination only, and a stop can be anywhere.
        let fixed_is_minimum = !self.journey.stops.is_empty();
        tariff.taximeter &= requirements.sharing == SharingMode::Private;
        // Hot food may name any time, which must not be a way around surge.
        let is_later = self.journey.pickup_at.is_some_and(|at| {
            requirements.sharing != SharingMode::Goods
                || at.since(self.requested_at) >= AHEAD_MIN_MS
        });
        RideOption {
            requirements: Requirements { also: policy.also_vehicles, ..requirements },
            seats: class.seats.unwrap_or(policy.seats),
            has_surge: !is_later
                && (tariff.fixed_minor == 0 || fixed_is_minimum)
                && !tariff.taximeter,
            fixed_is_minimum,
            tariff,
            policy,
        }
    }

    /// Returns what the rules of the policy and of flags test. A ride for later has the prices of
    /// its pickup time.
    fn subject(&self, requirements: &Requirements) -> RuleInput {
        let Journey { pickup, destination, pickup_at, .. } = self.journey;
        let at = pickup_at.unwrap_or(self.requested_at);
        RuleInput { destination, ..self.book.subject(requirements, pickup, self.tier, at) }
    }

    /// Returns the experiments that a rider's booking takes part in.
    pub(super) fn variants(&self, option: &RideOption, rider: RiderId) -> Variants {
        self.book.flags().variants(&self.subject(&option.requirements), rider.to_raw())
    }

    pub(super) fn begins_outside(&self) -> bool {
        self.book.cities().at(self.scope, self.journey.pickup).is_none()
    }

    /// Returns true if the ride begins and ends in the same zones as another journey.
    pub(super) fn has_zones_of(&self, other: &Journey) -> bool {
        let zones = self.book.queue_zones.seen_by(self.scope);
        let own = &self.journey;
        let ends = own.destination.zip(other.destination);
        zones.are_together(own.pickup, other.pickup)
            && ends.is_some_and(|(own, other)| zones.are_together(own, other))
    }
}

/// A ride in one vehicle class.
#[derive(Debug)]
pub struct RideOption {
    pub requirements: Requirements,
    /// The policy with the rules for this ride and class.
    pub policy: Arc<Policy>,
    /// The seats of the class: what apps show, and the most that a rider can book.
    pub seats: u8,
    /// False for a ride for later, a fixed price and a taximeter.
    pub has_surge: bool,
    tariff: Tariff,
    fixed_is_minimum: bool,
}

impl RideOption {
    fn has_room(&self) -> bool {
        self.requirements.sharing == SharingMode::Goods || self.requirements.seats <= self.seats
    }

    /// Returns the price of a drive. A ride without a destination has no drive, and is quoted the
    /// lowest fare.
    pub fn quote(&self, drive: Option<Drive>, surge_bp: u32) -> Quote {
        let Some(drive) = drive else {
            let lowest = fare::quote(self.tariff, ONE_BP, 0, 0);
            return fare::with_total(Quote { estimate: None, fixed_is_minimum: true, ..lowest });
        };
        let direct = fare::quote(self.tariff, surge_bp, drive.road_m, drive.seconds());
        let quote = fare::with_total(Quote { fixed_is_minimum: self.fixed_is_minimum, ..direct });
        // No other rider can join one who takes all seats, as on a motorcycle.
        if self.requirements.sharing != SharingMode::Riders || self.requirements.seats >= self.seats
        {
            return quote;
        }
        fare::with_total(Quote { discount_bp: self.policy.share_discount_bp, ..quote })
    }

    /// Returns the prices that a rider should expect, because distance and time will differ from
    /// the estimate. `None` if the price depends on neither.
    pub fn price_range_minor(&self, quote: &Quote) -> Option<RangeInclusive<u64>> {
        let is_fixed = self.requirements.sharing != SharingMode::Private
            || quote.set_price_minor().is_some()
            || quote.tariff.per_distance_minor == 0 && quote.tariff.per_minute_minor == 0;
        let margin_minor = quote.total_minor * u64::from(self.policy.quote_range_pct) / 100;
        let lowest_minor = fare::quoted_fare(&Quote { estimate: None, ..*quote }).total_minor;
        let low_minor = lowest_minor.max(quote.total_minor - margin_minor);
        let round = |minor| fare::round_price(&quote.tariff, minor);
        (!is_fixed).then(|| round(low_minor)..=round(quote.total_minor + margin_minor))
    }
}

/// Returns the city of a journey.
///
/// # Errors
/// `NOT_SERVED` unless that city serves the pickup, each stop and the destination.
pub fn serving_city(
    book: &Rulebook,
    scope: Scope,
    journey: &Journey,
    by_dispatcher: bool,
) -> Result<CityId, Refusal> {
    let cities = book.cities();
    let pickup = journey.pickup;
    if let Some(city) = journey.destination.and_then(|to| cities.fetching(scope, pickup, to)) {
        let detail =
            "only staff can book or change a ride that begins outside the city; call the office";
        return if by_dispatcher { Ok(city) } else { Err(Refusal::new(Code::NotServed, detail)) };
    }
    for waypoint in journey.waypoints() {
        cities.serving(scope, pickup, waypoint)?;
    }
    Ok(cities.at(scope, pickup).ok_or(Code::NotServed)?)
}

/// Returns the prices of a policy, in the currency and the unit of a city.
pub fn tariff(book: &Rulebook, policy: &Policy, city: CityId) -> Tariff {
    let currency = book.cities().about(city).and_then(|about| about.currency);
    let currency = currency.unwrap_or(policy.tariff.currency);
    let distance_unit = book.cities().price_unit(city).unwrap_or(policy.tariff.distance_unit);
    fare::chargeable(Tariff { currency, distance_unit, ..policy.tariff })
}
