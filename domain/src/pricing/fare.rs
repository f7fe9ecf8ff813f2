//! The price of a ride. It uses integers only. Each line is rounded half up, once, and the lines
//! add up.
//!
//! ```text
//! base + distance + time + pauses   as the tariff has them
//!      + surge                      the same, times (surge - 1)
//!      - discount                   of a shared ride, on all of that
//!      + what is missing to the minimum
//!      + waiting at the pickup
//!      = subtotal;  + tax on it + extras + tip = total
//! ```
//!
//! A private ride is billed by its measured way and time. A shared ride or a delivery costs its quote,
//! whatever detours it makes for others. Goods that go back to their sender cost the quote twice.
//!
//! If the prices include the tax, the lines add up to subtotal and tax together. [`charges`] has the
//! prices that replace the measured one, and those that are added to it.
//!
//! In currencies with three decimals, lines are rounded to ten minor units. Payment services refuse
//! to charge other amounts. [`chargeable`] does the same to the fixed prices of a tariff.
//!
//! # What a driver can't make up
//!
//! Steps and positions come from the driver's phone, and a phone can lie. Only the times of the
//! steps are bounded by the cluster's clock. So a bill has bounds that follow from these times and from the
//! quote, and a ride that looks wrong gets a [`Doubt`]. The driver's earnings are then held until staff
//! decide. [`approval`] decides whether the rider is charged before that.
//!
//! | | billed at most | doubted above |
//! |---|---|---|
//! | distance | what the top speed allows between start and end | the same |
//! | distance | 3 times the quote, and 5 km | 1.5 times the quote, and 1 km |
//! | time | 3 times the quote, and 2 hours | 2 times the quote, and 30 minutes |
//!
//! A ride without a destination has no quote, so only the first row applies to it.

pub mod approval;
pub mod charges;
pub(crate) mod coverage;
pub mod repricing;

use crate::pricing::meter;
use charges::Extent;
use proto::record::Reason;
use proto::record::pricing::fare::{
    Bill, Consent, Currency, Doubt, Estimate, Fare, Measure, ONE_BP, Quote, Tariff,
};
use proto::record::rides::itinerary::Company;
use proto::record::rides::trip::{CODE_ATTEMPTS_MAX, Transition, Trip};
use proto::record::{Booking, Initiator, TripState};
use proto::{Point, WallMs};

/// A kilometre in millimetres.
const KM_MM: u64 = 1_000_000;
/// A minute in milliseconds.
const MINUTE_MS: u64 = 60_000;
/// Tolerance between odometer and trail in metres, on top of a fifth of the trail.
const ODOMETER_SLACK_M: u64 = 500;
/// A start that counts from at most so long before its arrival needs no review, in milliseconds. Retries
/// during the election of a leader take less.
const BACKDATED_FREELY_MS: u32 = 10_000;
/// An upload above this share of the quote, in percent, is not used if the live positions
/// contradict it. The value is a first guess.
const UPLOAD_MAX_PCT: u64 = 130;
/// An upload that is longer by a detour around a block is used anyway, in millimetres.
const DETOUR_SLACK_MM: u64 = 200_000;
/// Live positions agree with an upload if they reach this share of it, in percent. There are fewer
/// of them, so they cut corners.
const CONFIRMED_PCT: u64 = 75;

/// A way below this share of the quote is doubted, in percent.
const TOO_SHORT_PCT: u64 = 25;
/// The bounds of the table above: distances in millimetres, times in milliseconds.
const DISTANCE_REVIEW_THRESHOLD: BoundOverEstimate = BoundOverEstimate { pct: 150, plus: KM_MM };
const DISTANCE_MAX: BoundOverEstimate = BoundOverEstimate { pct: 300, plus: 5 * KM_MM };
const TIME_REVIEW_THRESHOLD: BoundOverEstimate =
    BoundOverEstimate { pct: 200, plus: 30 * MINUTE_MS };
const TIME_MAX: BoundOverEstimate = BoundOverEstimate { pct: 300, plus: 120 * MINUTE_MS };
/// A car within this distance of a pickup or destination is there, in millimetres. Riders set their
/// pins a block away, and a large station has several entrances.
const ARRIVAL_RADIUS_MM: u64 = 500_000;

/// A driver whose phone has sent no position for so long may have forgotten the ride, in
/// milliseconds.
const SILENT_MS: u64 = 600_000;
/// How late a driver may be before the rider can cancel free of charge, in milliseconds.
const DRIVER_LATE_MS: u64 = 300_000;

/// A bound that follows from an estimate: a share of it in percent, and an addition in its unit.
#[derive(Debug, Clone, Copy)]
struct BoundOverEstimate {
    pct: u64,
    plus: u64,
}

impl BoundOverEstimate {
    const fn over(self, estimate: u64) -> u64 {
        estimate * self.pct / 100 + self.plus
    }
}

/// Returns the distance and the time that a quote's total pays for. Without a destination, that is none.
fn quoted(quote: &Quote) -> Estimate {
    quote.estimate.unwrap_or_default()
}

/// Returns the distance and the time from which the bounds of a ride follow, in millimetres and milliseconds.
/// Without a destination, they are too large to bound anything.
fn bounding_estimates(quote: &Quote) -> [u64; 2] {
    let estimates = quote.estimate.map_or([u32::MAX; 2], |it| [it.distance_m, it.duration_s]);
    estimates.map(|it| u64::from(it) * 1_000)
}

/// Returns the number of minor units of which all amounts in a currency are multiples.
pub(crate) const fn rounding_step(currency: Currency) -> u32 {
    if currency.decimals() == 3 { 10 } else { 1 }
}

/// Returns a tariff whose base, minimum and fixed prices and cancellation fee can be charged. Operators
/// set prices without a currency, because that comes from the city.
pub fn chargeable(tariff: Tariff) -> Tariff {
    let step = rounding_step(tariff.currency);
    let rounded = |minor: u32| minor.saturating_add(step / 2) / step * step;
    Tariff {
        base_minor: rounded(tariff.base_minor),
        minimum_minor: rounded(tariff.minimum_minor),
        cancel_fee_minor: rounded(tariff.cancel_fee_minor),
        fixed_minor: rounded(tariff.fixed_minor),
        ..tariff
    }
}

/// Returns the fare for a distance in millimetres and times in milliseconds.
pub fn fare(
    tariff: &Tariff,
    surge_bp: u32,
    distance_mm: u64,
    moving_ms: u64,
    paused_ms: u64,
) -> Fare {
    fare_with_discount(tariff, (surge_bp, 0), distance_mm, moving_ms, paused_ms)
}

/// Returns the fare of a ride that goes as its quote expects.
pub fn quoted_fare(quote: &Quote) -> Fare {
    let (distance_mm, moving_ms) =
        (u64::from(quoted(quote).distance_m) * 1_000, u64::from(quoted(quote).duration_s) * 1_000);
    match quote.set_price_minor() {
        Some(minor) => set_price(&quote.tariff, minor, moving_ms),
        None => fare_with_discount(
            &quote.tariff,
            (quote.surge_bp, quote.discount_bp),
            distance_mm,
            moving_ms,
            0,
        ),
    }
}

/// Returns the fare of a fixed, agreed or taximeter price. It always includes the tax.
fn set_price(tariff: &Tariff, minor: u32, moving_ms: u64) -> Fare {
    let lines = Fare { agreed_minor: minor.into(), tax_included: true, ..Fare::default() };
    with_totals(tariff, lines, moving_ms)
}

fn fare_with_discount(
    tariff: &Tariff,
    (surge_bp, discount_bp): (u32, u32),
    distance_mm: u64,
    moving_ms: u64,
    paused_ms: u64,
) -> Fare {
    let step = u64::from(rounding_step(tariff.currency));
    let base_minor = u64::from(tariff.base_minor);
    let distance_minor = share(distance_mm, tariff.per_km_minor, KM_MM, step);
    let time_minor = share(moving_ms, tariff.per_minute_minor, MINUTE_MS, step);
    let paused_minor = share(paused_ms, tariff.per_paused_minute_minor, MINUTE_MS, step);
    let plain = base_minor + distance_minor + time_minor + paused_minor;
    let surge_minor = share(plain, surge_bp.saturating_sub(ONE_BP), ONE_BP.into(), step);
    let discount_minor =
        share(plain + surge_minor, discount_bp, ONE_BP.into(), step).min(plain + surge_minor);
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
    with_totals(tariff, lines, moving_ms)
}

/// Returns a fare with the subtotal, tax, total and platform's share that follow from its lines.
fn with_totals(tariff: &Tariff, lines: Fare, moving_ms: u64) -> Fare {
    let step = u64::from(rounding_step(tariff.currency));
    let lines_minor = lines.lines_minor();
    let (subtotal_minor, tax_minor) = if lines.tax_included {
        let with_tax_bp = u64::from(ONE_BP) + u64::from(tariff.tax_bp);
        let tax_minor = share(lines_minor, tariff.tax_bp, with_tax_bp, step).min(lines_minor);
        (lines_minor - tax_minor, tax_minor)
    } else {
        (lines_minor, share(lines_minor, tariff.tax_bp, ONE_BP.into(), step))
    };
    let platform_minor = share(subtotal_minor, tariff.platform_bp.min(ONE_BP), ONE_BP.into(), 1);
    let least_minor = share(moving_ms, tariff.driver_minute_minor, MINUTE_MS, 1);
    Fare {
        subtotal_minor,
        tax_minor,
        total_minor: subtotal_minor + tax_minor + lines.extras_minor + lines.tip_minor,
        platform_minor: platform_minor.min(subtotal_minor.saturating_sub(least_minor)),
        ..lines
    }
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
        consent: Consent::ThisQuote,
    })
}

/// Returns a quote with the total that follows from its other fields.
pub fn with_total(quote: Quote) -> Quote {
    Quote { total_minor: quoted_fare(&quote).total_minor, ..quote }
}

/// Returns the bill of a trip that has just ended and whose trail is settled. `None` if the trip is
/// free of charge.
pub fn bill(trip: &Trip) -> Option<Bill> {
    let ended = trip.transitions.last()?;
    match trip.state {
        TripState::Completed => Some(bill_ride(trip, ended.taken_at())),
        TripState::Cancelled if is_no_show(trip) => {
            let fee_minor = trip.quote.tariff.cancel_fee_minor.into();
            (fee_minor > 0 && !is_locked(trip)).then_some(Bill::NoShow { fee_minor })
        }
        TripState::Cancelled => {
            let since_assigned_ms = ended.at.since(trip.transitions.first()?.at);
            let fee_minor = cancellation_fee(&trip.quote.tariff, ended.by, since_assigned_ms);
            (!is_locked(trip) && fee_minor > 0).then_some(Bill::Cancellation { fee_minor })
        }
        TripState::Assigned | TripState::Arrived | TripState::InProgress | TripState::Paused => {
            None
        }
    }
}

/// Returns true if a trip was cancelled because its rider did not come.
pub fn is_no_show(trip: &Trip) -> bool {
    trip.last_reason() == Some(&Reason::NoShow)
}

/// Returns true if the driver has entered too many wrong start codes. The rider then pays no fee.
fn is_locked(trip: &Trip) -> bool {
    trip.code.is_some_and(|code| code.wrong >= CODE_ATTEMPTS_MAX)
}

/// Returns the bill of a completed ride.
fn bill_ride(trip: &Trip, ended_at: WallMs) -> Bill {
    let Quote { tariff, surge_bp, discount_bp, .. } = &trip.quote;
    let duration_s = quoted(&trip.quote).duration_s;
    let started_at = started_at(trip).unwrap_or(ended_at);
    let [quoted_mm, quoted_ms] = bounding_estimates(&trip.quote);
    let seen_at = trip.meter.settled_at.max(trip.live.settled_at).max(started_at);
    let is_silent = ended_at.since(seen_at) > SILENT_MS;

    // If the phone has no power at the destination, the driver ends the ride hours later. So after
    // the last position, time counts only up to the quoted time, in a pause as well.
    let mut until = started_at.plus_ms(TIME_MAX.over(quoted_ms));
    if is_silent {
        let (_, paused_ms) = moving_and_paused_ms(trip, seen_at);
        until =
            until.min(seen_at.max(started_at.plus_ms(u64::from(duration_s) * 1_000 + paused_ms)));
    }
    let (moving_ms, paused_ms) = moving_and_paused_ms(trip, until);

    // A driver who ends a forgotten ride is no longer where the rider got out.
    let dropoff = trip.ending.as_ref().and_then(|ending| ending.dropoff).filter(|_| !is_silent);
    let overrun_mm = dropoff.and_then(|dropoff| distance_beyond_quote_mm(trip, dropoff));
    let quoted_mm = overrun_mm.unwrap_or(quoted_mm);
    let reach_mm = meter::reach_mm(trip.top_speed_kmh, ended_at.since(started_at));
    let estimated_mm = estimated_distance_mm(trip, quoted_mm, dropoff);
    let (upload_mm, live_mm) =
        coverage::EndedRide { trip, started_at, ended_at, dropoff, estimated_mm }.distances_mm();
    let BilledDistance { distance_mm, measure, doubt } = billed_distance(DistanceEvidence {
        quoted_mm,
        estimated_mm,
        reach_mm,
        upload_mm,
        live_mm: live_mm.filter(|_| !has_changed_region(trip)),
    });

    let is_checked = trip.top_speed_kmh > 0;
    let is_private = trip.spec.company == Company::Alone;
    let is_metered = is_private && (trip.quote.set_price_minor().is_none() || overrun_mm.is_some());
    // A destination that is moved far away does not make the driven way too short.
    let shortest_m = trip.route.shortest_m.unwrap_or(u32::MAX).min(quoted(&trip.quote).distance_m);
    let is_short = distance_mm < u64::from(shortest_m) * 1_000 / 100 * TOO_SHORT_PCT;
    let signs = [
        (trip.was_away, Doubt::StartedAway),
        (is_short, Doubt::TooShort),
        (measure == Measure::Quote && !has_changed_region(trip), Doubt::Unmeasured),
        (
            is_metered && moving_ms + paused_ms > TIME_REVIEW_THRESHOLD.over(quoted_ms),
            Doubt::TooSlow,
        ),
    ];
    let sign = signs.into_iter().find_map(|(holds, doubt)| (holds && is_checked).then_some(doubt));
    let odometer_m = trip.ending.as_ref().and_then(|ending| ending.odometer_m);
    let metered = |paused_ms| {
        fare_with_discount(tariff, (*surge_bp, *discount_bp), distance_mm, moving_ms, paused_ms)
    };
    let unearned = missed_destination(trip, ended_at);
    let extent = match (is_checked, doubt == Some(Doubt::TooFast), is_short) {
        (false, ..) | (true, false, false) => Extent::Whole,
        (true, false, true) if distance_mm >= KM_MM => Extent::Part,
        (true, ..) => Extent::Nothing,
    };
    let (fare, doubt) = if is_metered {
        let (fare, misread) = charges::by_taximeter(trip, metered(paused_ms), moving_ms);
        (fare, doubt.or(misread))
    } else if is_private && charges::is_ended_by_staff(trip) {
        (quoted_fare(&trip.quote), unearned)
    } else if let Some(doubt) = unearned {
        let least =
            std::cmp::min_by_key(metered(0), quoted_fare(&trip.quote), |fare| fare.total_minor);
        (least, Some(doubt))
    } else if trip.is_returned() {
        (round_trip_fare(quoted_fare(&trip.quote)), Some(Doubt::Returned))
    } else {
        (quoted_fare(&trip.quote), None)
    };
    let fare = charges::with_additions(trip, fare, extent, moving_ms);
    Bill::Ride {
        fare,
        distance_m: metres(distance_mm),
        measure,
        moving_ms,
        paused_ms,
        odometer_doubted: measure == Measure::Trail
            && odometer_m.is_some_and(|odometer_m| {
                let trail_m = distance_mm / 1_000;
                trail_m.abs_diff(odometer_m.into()) > trail_m / 5 + ODOMETER_SLACK_M
            }),
        doubt: doubt.or(sign).or(charges::doubt_of_extras(&fare)),
    }
}

/// Returns the straight line from the pickup to the drop-off, if the rider's changed way is too short to get there.
/// It then takes the place of the quoted distance. Otherwise a rider could name a place beside the pickup at the end
/// of a long ride, while the driver's phone sends no positions.
fn distance_beyond_quote_mm(trip: &Trip, dropoff: Point) -> Option<u64> {
    let is_changed_by_rider = trip.route.changes > 0 && trip.quote.consent == Consent::ThisQuote;
    let straight_mm = meter::distance_mm(trip.pickup.point, dropoff);
    let longest_mm = u64::from(quoted(&trip.quote).distance_m) * 1_000 + ARRIVAL_RADIUS_MM;
    (is_changed_by_rider && straight_mm > longest_mm).then_some(straight_mm)
}

/// Returns why a car has not earned the price of its quoted way: no car gets that far in the time of the ride, or
/// it ended far from the destination.
fn missed_destination(trip: &Trip, ended_at: WallMs) -> Option<Doubt> {
    let ride_ms = ended_at.since(started_at(trip).unwrap_or(ended_at));
    let legs = 1 + u64::from(trip.is_returned());
    if u64::from(quoted(&trip.quote).distance_m) * 1_000 * legs
        > meter::reach_mm(trip.top_speed_kmh, ride_ms)
    {
        return Some(Doubt::TooFast);
    }
    (trip.top_speed_kmh > 0 && has_ended_away(trip, ended_at)).then_some(Doubt::TooShort)
}

/// Returns true if the car was not at the drop-off at the end: by its driver's report, or because it cannot have got
/// there since its last position.
pub(crate) fn has_ended_away(trip: &Trip, ended_at: WallMs) -> bool {
    let Some(goal) = trip.dropoff().map(|place| place.point) else { return false };
    let known =
        [&trip.meter, &trip.live].map(|meter| meter.waiting.last().or(meter.anchor.as_ref()));
    // If the end arrived late, the car may have driven on. It can then only be so far from the drop-off again.
    let apart_ms = |at: WallMs| match coverage::is_after_late_end(trip, at) {
        true => at.since(ended_at),
        false => ended_at.since(at),
    };
    let nearest = known
        .into_iter()
        .flatten()
        .min_by_key(|seen| (apart_ms(seen.recorded_at), std::cmp::Reverse(seen.recorded_at)));
    let is_too_far = nearest.is_some_and(|seen| {
        let since_mm = meter::reach_mm(trip.top_speed_kmh, apart_ms(seen.recorded_at));
        meter::distance_mm(seen.point, goal) > ARRIVAL_RADIUS_MM.saturating_add(since_mm)
    });
    is_too_far
        || trip.ending.as_ref().and_then(|ending| ending.dropoff).is_some_and(|at| !is_at(goal, at))
}

/// Returns how far and how long a trip under way has come, in metres and seconds. A new quote builds on that, so it
/// counts only as far as the old quote makes it believable.
pub fn distance_and_time_so_far(trip: &Trip, now: WallMs) -> (u32, u32) {
    let driven_mm = meter::so_far(&trip.meter, trip.top_speed_kmh).max(trip.live.settled_mm);
    let [quoted_mm, quoted_ms] = bounding_estimates(&trip.quote);
    let most_mm = DISTANCE_REVIEW_THRESHOLD.over(quoted_mm);
    let moving_ms = moving_ms(trip, now).min(TIME_REVIEW_THRESHOLD.over(quoted_ms));
    (metres(driven_mm.min(most_mm)), u32::try_from(moving_ms / 1_000).unwrap_or(u32::MAX))
}

/// Returns the fare of a way there and back.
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

/// Returns true if a car is at a place.
pub fn is_at(place: Point, car: Point) -> bool {
    meter::distance_mm(place, car) <= ARRIVAL_RADIUS_MM
}

/// Returns true if a car is at the pickup of a trip. `slack_mm` is how far it may be beyond that,
/// because its position is inexact or was recorded later.
pub(crate) fn is_at_pickup(trip: &Trip, car: Point, slack_mm: u64) -> bool {
    meter::distance_mm(trip.pickup.point, car) <= ARRIVAL_RADIUS_MM.saturating_add(slack_mm)
}

/// Returns the part of the quoted distance up to the place where the rider got out, in millimetres. Without a
/// destination, it is the straight line to that place, or else to the car's last position.
fn estimated_distance_mm(trip: &Trip, quoted_mm: u64, dropoff: Option<Point>) -> u64 {
    let pickup = trip.pickup.point;
    let Some(destination) = trip.destination_point() else {
        let seen = [trip.meter.anchor, trip.live.anchor]
            .into_iter()
            .flatten()
            .max_by_key(|it| it.recorded_at);
        return dropoff
            .or(seen.map(|it| it.point))
            .map_or(0, |end| meter::distance_mm(pickup, end));
    };
    let Some(dropoff) = dropoff else { return quoted_mm };
    let whole_mm = meter::distance_mm(pickup, destination);
    let part_mm = meter::distance_mm(pickup, dropoff);
    let has_stops = !trip.route.stops.is_empty();
    if has_stops
        || part_mm >= whole_mm
        || meter::distance_mm(dropoff, destination) <= ARRIVAL_RADIUS_MM
    {
        return quoted_mm;
    }
    let scaled = u128::from(quoted_mm) * u128::from(part_mm) / u128::from(whole_mm);
    u64::try_from(scaled).unwrap_or(quoted_mm)
}

/// Returns the fee for cancelling a trip this long after its driver was assigned.
pub fn cancellation_fee(tariff: &Tariff, by: Initiator, since_assigned_ms: u64) -> u64 {
    match since_assigned_ms > u64::from(tariff.cancel_free_ms) && by == Initiator::Rider {
        true => tariff.cancel_fee_minor.into(),
        false => 0,
    }
}

/// Returns true if a trip was cancelled while its driver was on the way, but should have arrived
/// long before. A driver who has reported the arrival is still on the way if their car is not
/// there. The accepted offer of the booking has the estimated pickup time. The deadline of the pickup
/// is later for a shared ride or a booking for later. The driver of a next ride counts as late
/// until they arrive, because they were not on the way at first.
pub fn was_driver_late(trip: &Trip, booking: &Booking) -> bool {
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

/// What is known about the distance of a trip, in millimetres.
#[derive(Debug, Clone, Copy)]
struct DistanceEvidence {
    quoted_mm: u64,
    /// The quote, or its part up to the dropoff. It is billed if no trail is usable.
    estimated_mm: u64,
    /// The longest way that the time between start and end allows.
    reach_mm: u64,
    /// The trail that the phone uploaded, if it covers enough of the trip.
    upload_mm: Option<u64>,
    /// The live positions, in the same way.
    live_mm: Option<u64>,
}

/// The distance that is billed.
#[derive(Debug, PartialEq, Eq)]
struct BilledDistance {
    distance_mm: u64,
    measure: Measure,
    doubt: Option<Doubt>,
}

/// Selects the distance of a trip. The phone's upload and the live positions are two measures of
/// it. Both are too short where positions are missing, so the longer one counts. They come from one
/// phone, so they can contradict each other, but never confirm each other. A trail that is
/// contradicted or impossible is no evidence, and the estimate takes its place.
fn billed_distance(evidence: DistanceEvidence) -> BilledDistance {
    let DistanceEvidence { quoted_mm, estimated_mm, reach_mm, upload_mm, live_mm } = evidence;
    let estimate = |doubt: Option<Doubt>| BilledDistance {
        distance_mm: estimated_mm.min(reach_mm),
        measure: Measure::Quote,
        doubt: doubt.or((estimated_mm > reach_mm).then_some(Doubt::TooFast)),
    };
    let is_contradicted = upload_mm.zip(live_mm).is_some_and(|(upload_mm, live_mm)| {
        upload_mm > quoted_mm / 100 * UPLOAD_MAX_PCT + DETOUR_SLACK_MM
            && live_mm < upload_mm / 100 * CONFIRMED_PCT
    });
    match upload_mm.max(live_mm) {
        None => estimate(None),
        Some(trail_mm) if trail_mm > reach_mm => estimate(Some(Doubt::TooFast)),
        Some(_) if is_contradicted => estimate(Some(Doubt::Contradicted)),
        Some(trail_mm) => BilledDistance {
            distance_mm: trail_mm.min(DISTANCE_MAX.over(quoted_mm)),
            measure: Measure::Trail,
            doubt: (trail_mm > DISTANCE_REVIEW_THRESHOLD.over(quoted_mm)).then_some(Doubt::TooLong),
        },
    }
}

/// Returns true if a ride counts from well before its start arrived. That rests on the driver's word, so the
/// ride may cost more than its quote only after a review.
pub fn is_start_backdated(trip: &Trip) -> bool {
    let start = trip.transitions.iter().find(|step| step.to == TripState::InProgress);
    trip.top_speed_kmh > 0
        && start.and_then(|step| step.age_ms).is_some_and(|ms| ms > BACKDATED_FREELY_MS)
}

/// Returns true if another region has started the ride than the one that ends it. The latter has no
/// live positions from before it took the ride back.
fn has_changed_region(trip: &Trip) -> bool {
    let started = trip.transitions.iter().find(|step| step.to == TripState::InProgress);
    let both = started.zip(trip.transitions.last());
    both.is_some_and(|(started, ended)| started.region != ended.region)
}

/// Returns the transitions without the changes of the stops. A rider may make those while the driver's earlier
/// step is still on its way.
pub(crate) fn state_changes(trip: &Trip) -> impl DoubleEndedIterator<Item = &Transition> {
    trip.transitions.iter().filter(|step| step.from != Some(step.to))
}

/// Returns how long a trip was moving and how long it was paused before `until`, in milliseconds.
fn moving_and_paused_ms(trip: &Trip, until: WallMs) -> (u64, u64) {
    let mut moving_ms = 0;
    let mut paused_ms = 0;
    for (from, to) in state_changes(trip).zip(state_changes(trip).skip(1)) {
        let lasted_ms = to.taken_at().min(until).since(from.taken_at());
        match from.to {
            TripState::InProgress => moving_ms += lasted_ms,
            TripState::Paused => paused_ms += lasted_ms,
            TripState::Assigned
            | TripState::Arrived
            | TripState::Completed
            | TripState::Cancelled => {}
        }
    }
    (moving_ms, paused_ms)
}

/// Returns how long a trip under way has been moving, in milliseconds.
pub(crate) fn moving_ms(trip: &Trip, now: WallMs) -> u64 {
    let moves = |last: &&Transition| last.to == TripState::InProgress;
    let last_ms =
        state_changes(trip).next_back().filter(moves).map_or(0, |last| now.since(last.taken_at()));
    moving_and_paused_ms(trip, WallMs(u64::MAX)).0 + last_ms
}

/// Returns when a trip was started.
pub fn started_at(trip: &Trip) -> Option<WallMs> {
    trip.transitions.iter().find(|step| step.to == TripState::InProgress).map(Transition::taken_at)
}

/// Converts millimetres into metres, rounded.
pub fn metres(mm: u64) -> u32 {
    u32::try_from((mm + 500) / 1_000).unwrap_or(u32::MAX)
}

/// Returns `amount` times `rate` over `whole`, rounded half up to a multiple of `step`.
fn share(amount: u64, rate: u32, whole: u64, step: u64) -> u64 {
    let exact = u128::from(amount) * u128::from(rate);
    let whole = u128::from(whole) * u128::from(step);
    let steps = (exact + whole / 2) / whole;
    u64::try_from(steps * u128::from(step)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
