//! The amounts of a bill that people name, and their bounds. All but the tip and the agreed price
//! come from the driver, who gains by a lie.
//!
//! | amount | who names it | refused above | and on the bill |
//! |---|---|---|---|
//! | agreed price | staff | ten times the tariff's price | is earned as a fixed price is |
//! | tip | the rider | the quote | only if the ride took place |
//! | extras | the driver | the policy's limit for each | only if the ride took place; doubted above the fare |
//! | taximeter | the driver | twice the quote | doubted outside 50 to 150 % of the measured ride, which is billed instead above 200 % |
//! | waiting | nobody: the log's times | | at most 30 minutes, and only while the car was seen at the pickup |
//!
//! Staff may end a trip at a price that the measured ride contradicts, with a taximeter up to ten times the
//! quote. The limits on single fields only catch typing errors. [`approval`](super::approval) protects the payer.

use super::{MINUTE_MS, quoted_fare, rounding_step, set_price, share, with_totals};
use proto::code::Refusal;
use proto::record::pricing::fare::{Currency, Doubt, Fare, Quote, Tariff};
use proto::record::{Initiator, Trip};
use std::ops::RangeInclusive;

/// A price that staff name is at most this many times the tariff's. It catches a slip of the decimal point.
const STAFF_PRICE_MAX_FACTOR: u64 = 10;
/// A reading of the taximeter is at most this many times the quote, and the measured ride.
const METER_MAX_FACTOR: u64 = 2;
/// The readings that are not doubted, in percent of the measured ride. A low one saves a driver with
/// cash their commission.
const METER_PLAUSIBLE_PCT: RangeInclusive<u64> = 50..=150;

/// The amounts that a field may have, in minor units.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    pub max_minor: u64,
    /// All amounts are multiples of this: 10 in currencies with three decimals, else 1.
    pub step: u32,
}

impl Limit {
    /// Returns the limit for amounts from 0 to `max_minor`.
    pub const fn new(currency: Currency, max_minor: u64) -> Self {
        Self { max_minor, step: rounding_step(currency) }
    }

    /// Returns the limit of an agreed price.
    pub fn of_agreed(quote: &Quote) -> Self {
        let usual = quoted_fare(&Quote { agreed_minor: None, ..*quote });
        Self::new(quote.tariff.currency, usual.total_minor * STAFF_PRICE_MAX_FACTOR)
    }

    /// Returns the limit of a tip.
    pub const fn of_tip(quote: &Quote) -> Self {
        Self::new(quote.tariff.currency, quote.total_minor)
    }

    /// Returns the limit of a reading of the taximeter. Without a destination, only the measured ride limits it.
    pub const fn of_meter(quote: &Quote, by: Initiator) -> Self {
        let times = match by {
            Initiator::System => STAFF_PRICE_MAX_FACTOR,
            Initiator::Rider | Initiator::Driver => METER_MAX_FACTOR,
        };
        let max_minor =
            if quote.estimate.is_some() { quote.total_minor * times } else { u32::MAX as u64 };
        Self::new(quote.tariff.currency, max_minor)
    }

    /// Returns the refusal of a field whose amount is outside the limit.
    pub fn refusal(self, field: &str) -> Refusal {
        let Self { max_minor, step } = self;
        let steps = if step > 1 { format!(", in steps of {step}") } else { String::new() };
        Refusal::bad_request(field, format!("must be 0 to {max_minor}{steps}"))
    }

    /// Returns true if there is no amount, or if it is within the limit.
    pub fn allows(self, minor: Option<u32>) -> bool {
        minor.is_none_or(|it| u64::from(it) <= self.max_minor && it.is_multiple_of(self.step))
    }
}

/// Returns the tariff of a ride that has a stop or a detour, and so no fixed price. That price
/// becomes its minimum, or a stop at the corner would be a way around it.
pub fn without_fixed_price(tariff: Tariff) -> Tariff {
    let fixed = set_price(&tariff, tariff.fixed_minor, 0);
    let least_minor = if tariff.tax_included { fixed.total_minor } else { fixed.subtotal_minor };
    let minimum_minor = tariff.minimum_minor.max(u32::try_from(least_minor).unwrap_or(u32::MAX));
    Tariff { fixed_minor: 0, minimum_minor, ..tariff }
}

/// Returns true if the taximeter decides the price of a private ride with this quote.
pub fn has_taximeter(quote: &Quote) -> bool {
    quote.tariff.taximeter && quote.set_price_minor().is_none()
}

pub(super) fn is_ended_by_staff(trip: &Trip) -> bool {
    trip.transitions.last().is_some_and(|last| last.by == Initiator::System)
}

/// Returns the fare of a ride that the tariff prices as `measured`. That price stays if the ride has no
/// taximeter, or the driver has sent no reading.
pub(super) fn by_taximeter(trip: &Trip, measured: Fare, moving_ms: u64) -> (Fare, Option<Doubt>) {
    let reading = trip.ending.as_ref().and_then(|ending| ending.meter_minor);
    let Some(reading) = reading.filter(|_| has_taximeter(&trip.quote)) else {
        return (measured, None);
    };
    let read = set_price(&trip.quote.tariff, reading, moving_ms);
    if trip.top_speed_kmh == 0 {
        return (read, None);
    }
    // A taximeter also runs while the car waits at the pickup.
    let expected_minor = measured.total_minor + waiting_minor(trip);
    if read.total_minor > expected_minor * METER_MAX_FACTOR && !is_ended_by_staff(trip) {
        return (measured, Some(Doubt::Taximeter));
    }
    let pct = (read.total_minor * 100).checked_div(expected_minor).unwrap_or(100);
    (read, (!METER_PLAUSIBLE_PCT.contains(&pct)).then_some(Doubt::Taximeter))
}

pub(super) fn waiting_minor(trip: &Trip) -> u64 {
    let tariff = &trip.quote.tariff;
    let waited_ms = u64::from(trip.waited_ms);
    share(
        waited_ms,
        tariff.per_paused_minute_minor,
        MINUTE_MS,
        rounding_step(tariff.currency).into(),
    )
}

/// How much of a ride took place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    Nothing,
    /// The rider got out early. The driver may have paid a toll, but has not earned the tip.
    Part,
    Whole,
}

/// Returns a fare with the waiting time, and with extras and tip as far as the ride took place.
pub(super) fn with_additions(trip: &Trip, fare: Fare, extent: Extent, moving_ms: u64) -> Fare {
    let is_on_the_meter = has_taximeter(&trip.quote) && fare.agreed_minor > 0;
    let fare = match waiting_minor(trip) {
        waiting_minor @ 1.. if !is_on_the_meter => {
            with_totals(&trip.quote.tariff, Fare { waiting_minor, ..fare }, moving_ms)
        }
        _ => fare,
    };
    if extent == Extent::Nothing {
        return fare;
    }
    let extras = trip.ending.iter().flat_map(|ending| &ending.extras);
    let extras_minor: u64 = extras.map(|extra| u64::from(extra.minor)).sum();
    let tip_minor = trip.quote.tip_minor.filter(|_| extent == Extent::Whole).map_or(0, u64::from);
    let total_minor = fare.total_minor + extras_minor + tip_minor;
    Fare { extras_minor, tip_minor, total_minor, ..fare }
}

pub(super) fn doubt_of_extras(fare: &Fare) -> Option<Doubt> {
    (fare.extras_minor > fare.subtotal_minor + fare.tax_minor).then_some(Doubt::Extras)
}
