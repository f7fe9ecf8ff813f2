//! Approves each bill before any money moves.
//!
//! Drivers, dispatchers and riders each enter parts of a bill, and limits on single fields would multiply. So
//! [`approve`] checks the whole total, once, when the trip ends. A card or a wallet may pay the larger of two
//! amounts, and the rider's tip up to the final quote:
//!
//! * The price that the payer accepted, if the car has reached the destination. Staff can't accept for them.
//! * What the driven way justifies. That is never more than the review threshold of the quote.
//!
//! The payment of a larger bill waits until staff release it. For example, a rider books a ride for 6.42, and a
//! dispatcher changes its price to 64.20. The way justifies 9.63, so nothing is charged yet.
//!
//! A trip that was never approved may cost nothing. So a new way to end a trip can't bypass this check.

use super::{
    DISTANCE_REVIEW_THRESHOLD, TIME_REVIEW_THRESHOLD, charges, fare_with_discount,
    is_start_backdated, missed_destination, with_totals,
};
use proto::record::Trip;
use proto::record::pricing::fare::{Bill, Doubt, Fare, Measure, Quote, Tariff};

/// A total up to this share of the driven way's price is justified, in percent. Taximeters and agreed prices
/// differ from the tariff.
const PRICE_TOLERANCE_PCT: u64 = 150;

/// Stores how much of an ended trip's bill may be charged without staff, and doubts a ride that costs more.
pub fn approve(trip: &mut Trip) {
    let Some(bill) = trip.bill else { return };
    trip.approved_minor = Some(limit_minor(trip, bill).min(bill.total_minor()));
    let reason = doubt(trip);
    if let Some(Bill::Ride { doubt, .. }) = &mut trip.bill {
        *doubt = reason;
    }
}

/// Returns the approved amount of a trip whose bill is larger, in minor units.
pub fn exceeded_limit(trip: &Trip) -> Option<u64> {
    let approved_minor = trip.approved_minor.unwrap_or(0);
    (trip.bill?.total_minor() > approved_minor).then_some(approved_minor)
}

/// Returns why staff should look at a trip, if they should.
pub fn doubt(trip: &Trip) -> Option<Doubt> {
    let of_excess = if is_start_backdated(trip) { Doubt::Backdated } else { Doubt::Excess };
    trip.bill?.doubt().or(exceeded_limit(trip).map(|_| of_excess))
}

/// Returns true if staff have set the price or the way of a trip, or have taken one of its steps.
pub fn involves_staff(trip: &Trip) -> bool {
    trip.quote.accepted_minor.is_some() || trip.transitions.iter().any(|step| step.staff.is_some())
}

/// Returns the most that a trip may cost without a release by staff.
fn limit_minor(trip: &Trip, bill: Bill) -> u64 {
    let (quote, Some(ended)) = (&trip.quote, trip.transitions.last()) else { return 0 };
    let Bill::Ride { fare, distance_m, measure, moving_ms, paused_ms, doubt, .. } = bill else {
        // No way justifies a fee. The payer accepts it when they cancel, or when they book and do not come.
        let is_accepted =
            matches!(bill, Bill::Cancellation { .. }) || quote.accepted_minor != Some(0);
        return if is_accepted && ended.staff.is_none() { bill.total_minor() } else { 0 };
    };
    let is_payers_quote = quote.accepted_minor.is_none();
    let has_arrived = missed_destination(trip, ended.taken_at()).is_none();
    let driven = Way { distance_mm: u64::from(distance_m) * 1_000, moving_ms, paused_ms };
    let evidence = match (trip.top_speed_kmh > 0, is_payers_quote) {
        (false, true) => return fare.total_minor, // The policy believes every driver.
        (false, false) => Some(Way::quoted(quote)),
        (true, true) if !involves_staff(trip) => Some(driven),
        // An estimate is no evidence if staff have chosen the way, or have taken the steps.
        (true, _) => (measure == Measure::Trail && doubt.is_none()).then_some(driven),
    };
    let justified_by = |tariff| {
        evidence.map_or(0, |way| justified_minor(trip, tariff, way, has_arrived, fare.extras_minor))
    };
    // Staff could choose a dearer tariff by moving the destination.
    let booked = trip.route.booked_tariff.as_deref().filter(|_| !is_payers_quote);
    let justified = justified_by(&quote.tariff).min(booked.map_or(u64::MAX, justified_by));
    let legs = 1 + u64::from(trip.is_returned());
    let accepted = if has_arrived { legs * quote.accepted_price_minor() } else { 0 };
    // Only the driver's phone says that the ride began earlier. That can't raise its price above the quote.
    let most = match is_start_backdated(trip) {
        true if measure == Measure::Quote => legs * quote.total_minor,
        true => legs * quote.total_minor + fare.waiting_minor + fare.extras_minor,
        false => u64::MAX,
    };
    accepted.max(justified).min(most) + fare.tip_minor.min(quote.total_minor)
}

/// The measures that a tariff prices.
#[derive(Debug, Clone, Copy)]
struct Way {
    distance_mm: u64,
    moving_ms: u64,
    paused_ms: u64,
}

impl Way {
    fn quoted(quote: &Quote) -> Self {
        let [distance_mm, moving_ms] =
            [quote.distance_m, quote.duration_s].map(|it| u64::from(it) * 1_000);
        Self { distance_mm, moving_ms, paused_ms: 0 }
    }

    fn with_detour(self) -> Self {
        Self { distance_mm: DISTANCE_REVIEW_THRESHOLD.over(self.distance_mm), ..self }
    }
}

/// Returns the total that a driven way justifies, without the tip. It has room either for a detour and extras, or
/// for a price above the tariff's.
fn justified_minor(
    trip: &Trip,
    tariff: &Tariff,
    driven: Way,
    has_arrived: bool,
    extras_minor: u64,
) -> u64 {
    let quote = &trip.quote;
    let is_payers_quote = quote.accepted_minor.is_none();
    // The minimum may be the fixed price to a destination that staff chose, and that the car never reached.
    let minimum_minor = if has_arrived || is_payers_quote { tariff.minimum_minor } else { 0 };
    let tariff = Tariff { minimum_minor, ..*tariff };
    let metered = |Way { distance_mm, moving_ms, paused_ms }| {
        fare_with_discount(
            &tariff,
            (quote.surge_bp, quote.discount_bp),
            distance_mm,
            moving_ms,
            paused_ms,
        )
    };
    let quoted = Way::quoted(quote);
    let earned_price_minor = match (has_arrived, is_payers_quote) {
        (false, _) => 0,
        (true, true) => quote.total_minor,
        (true, false) => tariff.fixed_minor.into(),
    };
    let premium_minor = earned_price_minor.saturating_sub(metered(quoted).total_minor);
    let waiting_minor = charges::waiting_minor(trip);
    let price = |way| {
        with_totals(&tariff, Fare { waiting_minor, ..metered(way) }, 0).total_minor + premium_minor
    };

    let longest_ms = TIME_REVIEW_THRESHOLD.over(quoted.moving_ms);
    let paused_ms = driven.paused_ms.min(longest_ms);
    let threshold = Way { moving_ms: longest_ms - paused_ms, paused_ms, ..quoted.with_detour() };
    let direct = Way {
        distance_mm: driven.distance_mm.min(quoted.distance_mm),
        moving_ms: driven.moving_ms.min(threshold.moving_ms),
        paused_ms,
    };
    let with_extras_minor = price(direct.with_detour()) + extras_minor.min(price(direct));
    with_extras_minor.max(price(direct) * PRICE_TOLERANCE_PCT / 100).min(price(threshold))
}
