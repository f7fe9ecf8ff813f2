//! The price of a ride, in integer arithmetic. Each line item is rounded half up once, so the items
//! add up exactly.
//!
//! ```text
//! base + distance + time + pauses   as the tariff has them
//!      + surge                      the same, times (surge - 1)
//!      - discount                   of a shared ride, on all of that
//!      + top-up to the minimum fare
//!      + waiting at the pickup
//!      = subtotal;  + tax on it + extras + tip - a sponsor's share = total
//! ```
//!
//! That is the *measured price*. Some rides have a *set price* instead, wherever they end: an
//! agreed or fixed price, a taximeter reading, or the quote of a shared ride or delivery. A
//! delivery that returns to its sender costs twice its quote. A ride that is cut short costs the
//! lower of the measured and the set price. The tip is capped at the price of the ride.
//!
//! If the prices include the tax, the line items add up to the subtotal plus the tax.
//!
//! A tariff can round the price including tax to an amount that coins can pay. Subtotal and tax are
//! then derived from the rounded amount. With a set price, only the waiting charge is rounded.
//!
//! In currencies with three decimals, lines are rounded to ten minor units. Payment services refuse
//! to charge other amounts. [`chargeable`] does the same to the fixed prices of a tariff.

use crate::pricing::measure::{self, End, Measurement, metres};
use crate::pricing::rounding::rounding_step;
use crate::pricing::sponsor;
use proto::record::Reason;
use proto::record::pricing::fare::{Bill, Estimate, Fare, ONE_BP, Quote, Tariff};
use proto::record::rides::itinerary::SharingMode;
use proto::record::rides::trip::{CODE_ATTEMPTS_MAX, Ending, Trip};
use proto::record::{Booking, Initiator, TripState};

/// A kilometre in millimetres.
const KM_MM: u64 = 1_000_000;
/// A minute in milliseconds.
const MINUTE_MS: u64 = 60_000;
/// A bill marks the odometer reading as doubted if it differs from the GPS distance by more than a
/// fifth plus this many metres.
const ODOMETER_SLACK_M: u32 = 500;
/// How late a driver may be before the rider can cancel free of charge, in milliseconds.
pub const DRIVER_LATE_MS: u64 = 300_000;

/// Rounds a tariff's fixed amounts so that they can be charged in its currency. This cannot happen
/// when operators set the prices, because the currency comes from the ride's city. Also stores the
/// result of [`daily_allowance_minor`] in the tariff, so that a later change of the destination
/// cannot raise that limit.
pub fn chargeable(tariff: Tariff) -> Tariff {
    let step = rounding_step(tariff.currency);
    let rounded = |minor: u32| minor.saturating_add(step / 2) / step * step;
    // A price must be a multiple of both the tariff's and the currency's rounding step, so use
    // their least common multiple.
    let common_step =
        |minor: u32| (1..=step).map(|n| minor.saturating_mul(n)).find(|it| it.is_multiple_of(step));
    Tariff {
        base_minor: rounded(tariff.base_minor),
        minimum_minor: rounded(tariff.minimum_minor),
        cancel_fee_minor: rounded(tariff.cancel_fee_minor),
        fixed_minor: rounded(tariff.fixed_minor),
        round_to_minor: tariff.round_to_minor.and_then(common_step),
        daily_allowance_minor: Some(daily_allowance_minor(&tariff)),
        ..tariff
    }
}

/// Returns how much a payer may be charged per day, without being asked, beyond the prices that
/// they have accepted. It defaults to the greater of ten minimum fares and the fare for a one-hour,
/// 30 km ride (60.00 with the default tariff). Deriving it from fares makes it fit any currency.
pub fn daily_allowance_minor(tariff: &Tariff) -> u32 {
    tariff.daily_allowance_minor.unwrap_or_else(|| {
        let long_ride_minor = fare(tariff, ONE_BP, 30 * KM_MM, 60 * MINUTE_MS, 0).lines_minor();
        u32::try_from(long_ride_minor.max(10 * u64::from(tariff.minimum_minor))).unwrap_or(u32::MAX)
    })
}

/// Returns the tariff for a ride with a stop or a detour, to which a fixed price does not apply.
/// The fixed price becomes the minimum fare, because a rider could otherwise avoid it by adding a
/// stop.
pub fn without_fixed_price(tariff: Tariff) -> Tariff {
    // Round the fixed price up to the tariff's step, so that the final fare cannot be rounded down
    // below it.
    let rounded_up =
        tariff.round_to_minor.and_then(|step| tariff.fixed_minor.checked_next_multiple_of(step));
    let fixed = fare_from_total(&tariff, rounded_up.unwrap_or(tariff.fixed_minor), 0);
    let least_minor = if tariff.tax_included { fixed.total_minor } else { fixed.subtotal_minor };
    let minimum_minor = tariff.minimum_minor.max(u32::try_from(least_minor).unwrap_or(u32::MAX));
    Tariff { fixed_minor: 0, minimum_minor, ..tariff }
}

/// Returns true if the taximeter decides the price of a private ride with this quote.
pub fn has_taximeter(quote: &Quote) -> bool {
    quote.tariff.taximeter && quote.set_price_minor().is_none()
}

/// Returns the fare for a distance in millimetres and times in milliseconds.
pub fn fare(
    tariff: &Tariff,
    surge_bp: u32,
    distance_mm: u64,
    moving_ms: u64,
    paused_ms: u64,
) -> Fare {
    fare_with_discount(tariff, surge_bp, 0, distance_mm, moving_ms, paused_ms)
}

/// Returns the fare for a quote's estimated distance and duration.
pub fn quoted_fare(quote: &Quote) -> Fare {
    let Estimate { distance_m, duration_s } = quote.estimate.unwrap_or_default();
    let distance_mm = u64::from(distance_m) * 1_000;
    let moving_ms = u64::from(duration_s) * 1_000;
    match quote.set_price_minor() {
        Some(minor) => fare_from_total(&quote.tariff, minor, moving_ms),
        None => fare_with_discount(
            &without_fixed_price(quote.tariff),
            quote.surge_bp,
            quote.discount_bp,
            distance_mm,
            moving_ms,
            0,
        ),
    }
}

/// Splits a fixed, agreed or taximeter price into subtotal and tax. Such a price includes tax,
/// whatever the tariff says.
pub(crate) fn fare_from_total(tariff: &Tariff, minor: u32, moving_ms: u64) -> Fare {
    let lines = Fare { agreed_minor: minor.into(), tax_included: true, ..Fare::default() };
    with_totals(tariff, lines, Some(minor.into()), moving_ms)
}

fn fare_with_discount(
    tariff: &Tariff,
    surge_bp: u32,
    discount_bp: u32,
    distance_mm: u64,
    moving_ms: u64,
    paused_ms: u64,
) -> Fare {
    let step = u64::from(rounding_step(tariff.currency));
    let base_minor = u64::from(tariff.base_minor);
    let distance_minor = mul_div_rounded(
        distance_mm,
        tariff.per_distance_minor,
        tariff.distance_unit.millimetres(),
        step,
    );
    let time_minor = mul_div_rounded(moving_ms, tariff.per_minute_minor, MINUTE_MS, step);
    let paused_minor = mul_div_rounded(paused_ms, tariff.per_paused_minute_minor, MINUTE_MS, step);
    let plain = base_minor + distance_minor + time_minor + paused_minor;
    let surge_minor = mul_div_rounded(plain, surge_bp.saturating_sub(ONE_BP), ONE_BP.into(), step);
    let discount_minor = mul_div_rounded(plain + surge_minor, discount_bp, ONE_BP.into(), step)
        .min(plain + surge_minor);
    let reduced = plain + surge_minor - discount_minor;
    let lines = Fare {
        base_minor,
        distance_minor,
        time_minor,
        paused_minor,
        surge_minor,
        discount_minor,
        minimum_minor: u64::from(tariff.minimum_minor).saturating_sub(reduced),
        tax_included: tariff.tax_included,
        ..Fare::default()
    };
    with_totals(tariff, lines, None, moving_ms)
}

/// Computes a fare's subtotal, tax, total and platform share from its line items. `set_minor` is
/// the price including tax, if it is set (by agreement, for example) instead of measured.
fn with_totals(tariff: &Tariff, lines: Fare, set_minor: Option<u64>, moving_ms: u64) -> Fare {
    let step = u64::from(rounding_step(tariff.currency));
    let added_tax_bp = if lines.tax_included { 0 } else { tariff.tax_bp };
    let with_tax = |minor| minor + mul_div_rounded(minor, added_tax_bp, ONE_BP.into(), step);
    let exact_minor = with_tax(lines.lines_minor());
    let price_minor = match (tariff.round_to_minor, set_minor) {
        (None, _) => exact_minor,
        (Some(_), None) => round_price(tariff, exact_minor),
        (Some(_), Some(set_minor)) => {
            set_minor + round_half_up(tariff, with_tax(lines.waiting_minor))
        }
    };
    let tax_minor = if lines.tax_included || price_minor != exact_minor {
        let with_tax_bp = u64::from(ONE_BP) + u64::from(tariff.tax_bp);
        mul_div_rounded(price_minor, tariff.tax_bp, with_tax_bp, step).min(price_minor)
    } else {
        exact_minor - lines.lines_minor()
    };
    let subtotal_minor = price_minor - tax_minor;
    let platform_minor =
        mul_div_rounded(subtotal_minor, tariff.platform_bp.min(ONE_BP), ONE_BP.into(), 1);
    let least_minor = mul_div_rounded(moving_ms, tariff.driver_minute_minor, MINUTE_MS, 1);
    Fare {
        subtotal_minor,
        tax_minor,
        total_minor: subtotal_minor + tax_minor + lines.extras_minor + lines.tip_minor,
        platform_minor: platform_minor.min(subtotal_minor.saturating_sub(least_minor)),
        ..lines
    }
}

/// Rounds a price to a multiple of the tariff's `round_to_minor`. A positive price stays positive.
pub(crate) fn round_price(tariff: &Tariff, minor: u64) -> u64 {
    let least_minor = tariff.round_to_minor.filter(|_| minor > 0).unwrap_or(0);
    round_half_up(tariff, minor).max(least_minor.into())
}

fn round_half_up(tariff: &Tariff, minor: u64) -> u64 {
    mul_div_rounded(minor, 1, 1, tariff.round_to_minor.unwrap_or(1).max(1).into())
}

/// Returns the quote for a ride of `distance_m` metres and `duration_s` seconds.
pub fn quote(tariff: Tariff, surge_bp: u32, distance_m: u32, duration_s: u32) -> Quote {
    with_total(Quote {
        tariff,
        surge_bp,
        estimate: Some(Estimate { distance_m, duration_s }),
        total_minor: 0,
        discount_bp: 0,
        agreed_minor: None,
        tip_minor: None,
        is_accepted: true,
        fixed_is_minimum: false,
        original: None,
        sponsor: None,
    })
}

/// Recomputes a quote's total from its other fields.
pub fn with_total(quote: Quote) -> Quote {
    Quote { total_minor: quoted_fare(&quote).total_minor, ..quote }
}

/// Returns the bill of a trip that has just ended. `None` if the trip is free of charge.
pub fn bill(trip: &Trip) -> Option<Bill> {
    let ended = trip.transitions.last()?;
    match trip.state {
        TripState::Completed => {
            Some(price(trip, trip.ending.as_ref()?, measure::measure(trip, End::of(trip)?)))
        }
        TripState::Cancelled if is_no_show(trip) => {
            let fee_minor = trip.quote.tariff.cancel_fee_minor.into();
            (fee_minor > 0 && !is_start_code_locked(trip))
                .then_some(Bill::NoShow { fee_minor, tax_minor: None })
        }
        TripState::Cancelled => {
            let since_assigned_ms = ended.at.since(trip.transitions.first()?.at);
            let fee_minor = cancellation_fee(&trip.quote.tariff, ended.by, since_assigned_ms);
            (!is_start_code_locked(trip) && fee_minor > 0)
                .then_some(Bill::Cancellation { fee_minor, tax_minor: None })
        }
        TripState::Assigned | TripState::Arrived | TripState::InProgress | TripState::Paused => {
            None
        }
    }
}

/// Notes the tax that a fee includes.
pub(crate) fn add_fee_tax(bill: &mut Bill, tariff: &Tariff) {
    if let Bill::Cancellation { tax_minor, .. } | Bill::NoShow { tax_minor, .. } = bill {
        *tax_minor = Some(fare_from_total(tariff, tariff.cancel_fee_minor, 0).tax_minor);
    }
}

/// Returns true if a trip was cancelled because its rider did not come.
pub fn is_no_show(trip: &Trip) -> bool {
    trip.last_reason() == Some(&Reason::NoShow)
}

/// Returns true if the driver has entered a wrong PIN too often when starting the trip. The rider
/// then pays no fee.
fn is_start_code_locked(trip: &Trip) -> bool {
    trip.code.is_some_and(|code| code.wrong >= CODE_ATTEMPTS_MAX)
}

/// Returns the bill of a completed ride.
fn price(trip: &Trip, ending: &Ending, ride: Measurement) -> Bill {
    let measured = metered_fare(trip, trip.quote.tariff, ride);
    let whole = set_price_fare(trip, ending, ride.moving_ms)
        .unwrap_or_else(|| metered_fare(trip, without_fixed_price(trip.quote.tariff), ride));
    let is_reduced = ending.is_broken_off && measured.total_minor < whole.total_minor;
    let mut fare = if is_reduced { measured } else { whole };
    fare.extras_minor = ending.extras.iter().map(|extra| u64::from(extra.minor)).sum();
    fare.total_minor += fare.extras_minor;
    sponsor::deduct(&mut fare, &trip.quote);
    add_tip(&mut fare, trip.quote.tip_minor.unwrap_or(0));

    let distance_m = metres(ride.distance_mm);
    let assumed_m = metres(ride.assumed_mm);
    let disagrees =
        |odometer_m| distance_m.abs_diff(odometer_m) > distance_m / 5 + ODOMETER_SLACK_M;
    Bill::Ride {
        fare,
        distance_m,
        assumed_m,
        measured_minor: measured.total_minor,
        moving_ms: ride.moving_ms,
        paused_ms: ride.paused_ms,
        odometer_doubted: assumed_m == 0 && ending.odometer_m.is_some_and(disagrees),
    }
}

/// Returns what a ride and its wait at the pickup cost by the rates of a tariff, without regard to
/// a fixed price.
pub(super) fn metered_fare(trip: &Trip, tariff: Tariff, ride: Measurement) -> Fare {
    let Quote { surge_bp, discount_bp, .. } = trip.quote;
    let Measurement { distance_mm, moving_ms, paused_ms, .. } = ride;
    let fare =
        fare_with_discount(&tariff, surge_bp, discount_bp, distance_mm, moving_ms, paused_ms);
    with_waiting(trip, fare, None, moving_ms)
}

/// Returns the fare of a ride whose price is fixed, agreed, quoted or read from a taximeter,
/// including the wait at the pickup. `None` if the ride is priced by measured distance and time.
fn set_price_fare(trip: &Trip, ending: &Ending, moving_ms: u64) -> Option<Fare> {
    let quote = &trip.quote;
    if trip.spec.sharing == SharingMode::Private && quote.set_price_minor().is_none() {
        // The taximeter's reading already includes the wait at the pickup.
        let reading = ending.meter_minor.filter(|_| has_taximeter(quote));
        return reading.map(|minor| fare_from_total(&quote.tariff, minor, moving_ms));
    }
    let fare = quoted_fare(quote);
    let fare = if trip.is_returned() { round_trip_fare(fare) } else { fare };
    Some(with_waiting(trip, fare, Some(fare.price_minor()), moving_ms))
}

fn with_waiting(trip: &Trip, fare: Fare, set_minor: Option<u64>, moving_ms: u64) -> Fare {
    let tariff = &trip.quote.tariff;
    let step = rounding_step(tariff.currency).into();
    match mul_div_rounded(trip.waited_ms.into(), tariff.per_paused_minute_minor, MINUTE_MS, step) {
        0 => fare,
        waiting_minor => with_totals(tariff, Fare { waiting_minor, ..fare }, set_minor, moving_ms),
    }
}

/// Adds a tip to a fare, and returns the amount added. The sum of all tips is capped at the price
/// of the ride.
pub fn add_tip(fare: &mut Fare, minor: u32) -> u64 {
    let added_minor = fare.price_minor().saturating_sub(fare.tip_minor).min(minor.into());
    fare.tip_minor += added_minor;
    fare.total_minor += added_minor;
    added_minor
}

/// Doubles a fare, for a delivery that has returned to its sender.
const fn round_trip_fare(fare: Fare) -> Fare {
    Fare {
        base_minor: 2 * fare.base_minor,
        distance_minor: 2 * fare.distance_minor,
        time_minor: 2 * fare.time_minor,
        paused_minor: 2 * fare.paused_minor,
        surge_minor: 2 * fare.surge_minor,
        discount_minor: 2 * fare.discount_minor,
        minimum_minor: 2 * fare.minimum_minor,
        subtotal_minor: 2 * fare.subtotal_minor,
        tax_minor: 2 * fare.tax_minor,
        total_minor: 2 * fare.total_minor,
        platform_minor: 2 * fare.platform_minor,
        agreed_minor: 2 * fare.agreed_minor,
        ..fare
    }
}

/// Returns the fee for cancelling a trip this long after its driver was assigned.
pub fn cancellation_fee(tariff: &Tariff, by: Initiator, since_assigned_ms: u64) -> u64 {
    if since_assigned_ms > u64::from(tariff.cancel_free_ms) && by == Initiator::Rider {
        tariff.cancel_fee_minor.into()
    } else {
        0
    }
}

/// Returns true if a trip was cancelled, and its rider gets neither a fee nor a strike for that.
/// Either the driver was overdue, or the rider may be in an earlier car.
pub fn is_rider_excused(trip: &Trip, booking: &Booking) -> bool {
    let Some(ended) = trip.transitions.last().filter(|last| last.to == TripState::Cancelled) else {
        return false;
    };
    let notes = trip.notes();
    notes.follows_lost_car
        || notes.was_silent && ended.at >= trip.spec.pickup_by
        || ended.by == Initiator::Rider && ended.reason == Some(Reason::DriverDelayed)
        || was_driver_late(trip, booking)
}

/// Returns true if a trip was cancelled while its driver was long overdue.
///
/// A driver is overdue `DRIVER_LATE_MS` after both the offer's estimated arrival and the pickup
/// deadline, which is later for shared and scheduled rides. A reported arrival counts only if the
/// car is at the pickup. A driver who had to finish another trip first counts as late until they
/// arrive.
fn was_driver_late(trip: &Trip, booking: &Booking) -> bool {
    let accepted = booking.offers.iter().find(|(offer, _)| offer.id == trip.offer);
    let Some((offer, _)) = accepted else { return false };
    let [assigned, .., ended] = &trip.transitions[..] else { return false };
    if trip.after.is_some() && ended.from == Some(TripState::Assigned) {
        return true;
    }
    let late_after_ms = u64::from(offer.eta_s) * 1_000 + DRIVER_LATE_MS;
    let was_on_the_way = match ended.from {
        Some(TripState::Arrived) => trip.was_away,
        from => from == Some(TripState::Assigned),
    };
    was_on_the_way
        && ended.at.since(assigned.at) > late_after_ms
        && ended.at.since(trip.spec.pickup_by) > DRIVER_LATE_MS
}

/// Returns `amount` times `rate` over `whole`, rounded half up to a multiple of `step`.
fn mul_div_rounded(amount: u64, rate: u32, whole: u64, step: u64) -> u64 {
    let exact = u128::from(amount) * u128::from(rate);
    let whole = u128::from(whole) * u128::from(step);
    let steps = (exact + whole / 2) / whole;
    u64::try_from(steps * u128::from(step)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
