//! The terms of a new booking: its city, vehicle class, payment method, schedule and price.
//!
//! The node that receives a booking decides these, because the rider's partition does not have the
//! configuration. Some inputs need I/O, and which ones depends on the city and the class. So the
//! rules have two pure stages:
//!
//! 1. [`plan`] chooses the city, the class and the payment method.
//! 2. The node looks up the [`Facts`] for that plan: the route's distance and duration, the surge,
//!    the rider's quote and any preassigned driver.
//! 3. [`decide`] sets the schedule and the price.
//!
//! Quotes use the same [`Ride`] and [`RideOption`], so a quote and its booking cannot follow
//! different rules.

mod pickup_time;
mod ride;
mod sealed_quote;

pub use ride::{Class, Journey, Ride, RideOption, RideRequest, Settings, serving_city, tariff};
pub use sealed_quote::{QUOTE_TTL_MS, SealedQuote};

use crate::geo::Drive;
use crate::policy::Policy;
use crate::pricing::sponsor;
use crate::rides::booking::{desk, schedule};
use crate::rides::driver;
use proto::code::{Code, Refusal};
use proto::record::payments::{Method, PaymentTerms};
use proto::record::pricing::fare::{ONE_BP, Quote};
use proto::record::pricing::sponsor::Sponsor;
use proto::record::rides::booking::{
    BookingDetails, BookingDraft, BookingOrigin, PreassignedDriver, Requirements, Schedule, Terms,
};
use proto::record::{CityId, Driver, Place, VehicleType};
use proto::{DriverId, RiderId, WallMs};

/// A request for a booking. Each field is validated, but their combination is not checked yet.
#[derive(Debug, Clone)]
pub struct BookingRequest {
    pub rider: RiderId,
    pub tier: u8,
    /// Whether a member of staff sends the request, even if they do so in the rider's name.
    pub is_sent_by_staff: bool,
    pub details: BookingDetails,
    /// The city and the vehicle class in here are placeholders until [`plan`] chooses them.
    pub requirements: Requirements,
    /// `None` leaves the choice to [`plan`].
    pub class: Option<VehicleType>,
    /// `None` leaves the choice to [`plan`].
    pub method: Option<Method>,
    /// The pickup time of a scheduled ride. It is still text, because parsing it needs the city's
    /// time zone.
    pub pickup_at: Option<String>,
    pub driver: Option<NamedDriver>,
    pub agreed_minor: Option<u32>,
    pub tip_minor: Option<u32>,
    pub sponsor: Option<Sponsor>,
}

/// The driver whom a request asks for.
#[derive(Debug, Clone)]
pub enum NamedDriver {
    /// Staff have chosen the driver with this call sign.
    CallSign(String),
    /// A driver books their own car for a passenger who has hailed it. `city` is where the driver
    /// works.
    Hailed { id: DriverId, city: CityId },
}

impl BookingRequest {
    /// Returns a request for an immediate ride with one seat, and defaults for everything else.
    pub fn new(rider: RiderId, details: BookingDetails) -> Self {
        Self {
            rider,
            tier: 0,
            is_sent_by_staff: false,
            details,
            requirements: Requirements::seat(VehicleType::SEDAN),
            class: None,
            method: None,
            pickup_at: None,
            driver: None,
            agreed_minor: None,
            tip_minor: None,
            sponsor: None,
        }
    }

    /// Returns the booking request for a passenger who has hailed `driver` in the street. `car` is
    /// where that car is now.
    ///
    /// # Errors
    /// Those of [`driver::can_accept`], and `NOT_AT_PLACE` if the car has no current position.
    pub fn hail(
        street_rider: RiderId,
        driver: &Driver,
        car: Option<Place>,
        destination: Option<Place>,
        now: WallMs,
    ) -> Result<Self, Refusal> {
        driver::can_accept(driver, now)?;
        let detail = "the car has no current position; send one, and try again with a new key";
        let details = BookingDetails {
            origin: BookingOrigin::Hail,
            pickup: car.ok_or_else(|| Refusal::new(Code::NotAtPlace, detail))?,
            destination,
            stops: Vec::new(),
            delivery: None,
            desk: None,
            confirm_rides: 0,
        };
        Ok(Self {
            class: Some(driver.vehicle.kind),
            driver: Some(NamedDriver::Hailed { id: driver.id, city: driver.city }),
            ..Self::new(street_rider, details)
        })
    }
}

/// A booking request with its city, vehicle class and payment method, which are chosen from the
/// configuration alone.
#[derive(Debug)]
pub struct Plan {
    pub request: BookingRequest,
    pub ride: Ride,
    /// The ride's terms in the chosen vehicle class.
    pub option: RideOption,
    method: Method,
    external_method: Option<Method>,
}

/// The inputs that need I/O. The node looks them up for a [`Plan`], and passes them to [`decide`].
#[derive(Debug, Clone)]
pub struct Facts {
    /// The distance and duration of the whole journey. `None` for a ride without a destination.
    pub drive: Option<Drive>,
    /// The current surge multiplier at the pickup, in basis points.
    pub surge_bp: u32,
    /// The quote that the rider sent with the request, if it is authentic.
    pub held: Option<SealedQuote>,
    /// The driver whom the request asks for, resolved from its [`NamedDriver`].
    pub preassigned: Option<PreassignedDriver>,
}

/// Chooses the city, the class and the payment method of a booking.
///
/// # Errors
/// Those of [`Ride::plan`], and `BAD_REQUEST` for a class, a number of seats or a method that the
/// ride cannot have.
pub fn plan(
    request: BookingRequest,
    settings: &impl Settings,
    now: WallMs,
) -> Result<Plan, Refusal> {
    let BookingDetails { origin, pickup, destination, stops, .. } = &request.details;
    let wanted = RideRequest {
        scope: settings.rulebook().scope_of(request.rider.slot()),
        tier: request.tier,
        requirements: request.requirements,
        pickup: pickup.point,
        stops: stops.iter().map(|stop| stop.point).collect(),
        destination: destination.as_ref().map(|place| place.point),
        pickup_at: request.pickup_at.as_deref(),
        by_dispatcher: *origin == BookingOrigin::Desk,
    };
    let ride = Ride::plan(wanted, settings, now)?;
    if matches!(request.driver, Some(NamedDriver::Hailed { city, .. }) if city != ride.city()) {
        return Err(Refusal::new(Code::NotServed, "a driver takes hails only in their own city"));
    }
    let option = ride.choose(request.class)?;
    let (method, external_method) = choose_method(&option.policy, &request)?;
    Ok(Plan { request, ride, option, method, external_method })
}

/// Returns the payment method. If another system collects the fare, that is `External`, and the
/// second value is the method that the client asked for.
fn choose_method(
    policy: &Policy,
    request: &BookingRequest,
) -> Result<(Method, Option<Method>), Refusal> {
    let refuse = |why: &str| Err(Refusal::bad_request("payment_method", why));
    let is_street = request.rider.is_street();
    // A street hail or a ride without a destination cannot be paid by card or wallet. Those need a
    // known payer, and a quoted price that bounds the bill.
    let is_paid_in_car = is_street || request.details.destination.is_none();
    let usual = if is_paid_in_car { Method::Cash } else { policy.default_payment().method };
    let named = request.method.unwrap_or(usual);
    let listed = &policy.payment_methods;
    if listed.is_empty() && !matches!(named, Method::Wallet | Method::Account) {
        return Ok((Method::External, Some(named).filter(|named| *named != Method::External)));
    }
    if named != Method::Account && !listed.contains(&named) {
        let names: Vec<&str> = listed.iter().map(|method| method.name()).collect();
        return refuse(&format!("this ride can be paid with {}", names.join(", ")));
    }
    if is_paid_in_car && named.collection().is_by_cluster() || is_street && named == Method::Account
    {
        return refuse("this needs a known caller and a destination; add them, or choose CASH");
    }
    Ok((named, None))
}

/// Sets the schedule and the price of a planned booking.
///
/// # Errors
/// * `PRICE_CHANGED` if the rider must see the [current quote](Plan::current_quote) first.
/// * `SPONSOR_EXPIRED` if they hold a sponsored quote that does not cover the booking.
/// * `BAD_REQUEST` if the agreed price or the tip is above its limit.
/// * The error of [`Ride::check_length`].
pub fn decide(plan: &Plan, facts: &Facts) -> Result<BookingDraft, Refusal> {
    let Plan { request, ride, option, method, external_method } = plan;
    facts.drive.map_or(Ok(()), |drive| ride.check_length(drive))?;
    let origin = request.details.origin;
    let mut quote = plan.sponsored_quote(facts)?;
    // Waive the cancellation fee for street hails and for phone customers who pay cash. They have
    // no card to charge, so the fee would become a debt that blocks their next booking.
    if origin.is_call() && *method == Method::Cash || request.rider.is_street() {
        quote.tariff.cancel_fee_minor = 0;
    }
    quote.is_accepted = origin == BookingOrigin::App && !request.is_sent_by_staff;
    // Report an invalid price or tip as `BAD_REQUEST`, like any invalid field of a new booking.
    let quote = desk::reprice_quote(quote, Some(request.agreed_minor), Some(request.tip_minor))
        .map_err(|refusal| Refusal { code: Code::BadRequest, ..refusal })?;
    // A wallet sets aside the highest price that the rider was shown, and the tip.
    let highest_minor =
        option.price_range_minor(&quote).map_or(quote.total_minor, |range| *range.end());
    let reserve_minor = if *method == Method::Wallet {
        sponsor::rest_minor(&quote, highest_minor) + quote.tip_minor.map_or(0, u64::from)
    } else {
        0
    };
    let terms = Terms {
        requirements: option.requirements,
        quote,
        tier: request.tier,
        payment: PaymentTerms { method: *method, reserve_minor, ..option.policy.default_payment() },
        external_method: *external_method,
        schedule: plan.schedule(facts),
        variants: ride.variants(option, request.rider),
        preassigned: facts.preassigned.clone(),
        voucher: facts.held.as_ref().and_then(SealedQuote::voucher),
    };
    Ok(BookingDraft { details: request.details.clone(), terms })
}

impl Plan {
    /// Returns the price that a new quote for this booking would have.
    pub fn current_quote(&self, facts: &Facts) -> Quote {
        self.option.quote(facts.drive, facts.surge_bp)
    }

    /// Returns the [accepted quote](Self::accepted_quote) with its sponsor. A rider who has seen a
    /// sponsored price is never booked at the full one, nor offered that as if nothing had changed.
    fn sponsored_quote(&self, facts: &Facts) -> Result<Quote, Code> {
        let Self { request, ride, option, .. } = self;
        let accepted = self.accepted_quote(facts);
        let Some((held, (sponsor, _))) = facts.held.as_ref().and_then(|it| Some((it, it.sponsor?)))
        else {
            return Ok(Quote { sponsor: request.sponsor, ..accepted? });
        };
        if !held.covers(request.rider, &option.requirements, &ride.journey, ride.requested_at) {
            return Err(Code::SponsorExpired);
        }
        let accepted = accepted.or(Err(Code::SponsorExpired))?;
        Ok(Quote { sponsor: request.sponsor.or(Some(sponsor)), ..accepted })
    }

    /// Returns the current quote with the tariff, surge and discount that the rider has agreed to.
    /// Its total is not updated yet. The first row that applies decides:
    ///
    /// | the booking has | result |
    /// |---|---|
    /// | an agreed price, no destination, or a passenger who hailed the car | the current tariff, without surge |
    /// | a quote for another kind of ride, or for another price zone | `PRICE_CHANGED` |
    /// | a valid quote | that quote's tariff and discount, and the lower of both surges |
    /// | a quote that is no longer valid, with another tariff or more discount | `PRICE_CHANGED` |
    /// | no valid quote, while there is surge | `PRICE_CHANGED` |
    /// | no valid quote | the current price |
    fn accepted_quote(&self, facts: &Facts) -> Result<Quote, Code> {
        let Self { request, ride, option, .. } = self;
        let current = self.current_quote(facts);
        let is_unquoted =
            request.details.origin == BookingOrigin::Hail || current.estimate.is_none();
        match &facts.held {
            _ if request.agreed_minor.is_some() || is_unquoted => {
                Ok(Quote { surge_bp: ONE_BP, ..current })
            }
            Some(held) if !held.is_for(&option.requirements, &ride.journey) => {
                Err(Code::PriceChanged)
            }
            Some(held) if held.tariff != current.tariff && !ride.has_zones_of(&held.journey) => {
                Err(Code::PriceChanged)
            }
            Some(held)
                if held.covers(
                    request.rider,
                    &option.requirements,
                    &ride.journey,
                    ride.requested_at,
                ) =>
            {
                let surge_bp = held.surge_bp.min(current.surge_bp);
                Ok(Quote {
                    tariff: held.tariff,
                    discount_bp: held.discount_bp,
                    surge_bp,
                    ..current
                })
            }
            Some(held)
                if held.tariff != current.tariff || held.discount_bp > current.discount_bp =>
            {
                Err(Code::PriceChanged)
            }
            _ if current.surge_bp > ONE_BP => Err(Code::PriceChanged),
            _ => Ok(current),
        }
    }

    fn schedule(&self, facts: &Facts) -> Option<Schedule> {
        let pickup_at = self.ride.journey.pickup_at?;
        let policy = &self.option.policy;
        let ride_ms = facts.drive.map_or(0, |drive| drive.ms);
        let usual_ms = schedule::default_lead_ms(policy, self.ride.begins_outside(), ride_ms);
        let chosen_ms = self.request.details.desk.as_ref().and_then(|desk| desk.lead_ms);
        let due_at = WallMs(pickup_at.0.saturating_sub(chosen_ms.map_or(usual_ms, u64::from)));
        Some(Schedule { pickup_at, due_at: Some(due_at) })
    }
}

#[cfg(test)]
mod tests;
