//! Approves each bill before any money moves.
//!
//! Drivers, dispatchers and riders each enter parts of a bill, and limits on single fields would multiply. So
//! [`approve`] checks the whole total when the trip ends. A card or a wallet may pay the larger of two
//! amounts, and the rider's tip up to that amount and the final quote:
//!
//! * The price that the payer accepted, if the car has reached the destination. Staff can't accept for them.
//! * What the driven way justifies. That is never more than the review threshold of the quote.
//!
//! The payment of a larger bill waits until staff release it. For example, a rider books a ride for 6.42, and a
//! dispatcher changes its price to 64.20. The way justifies 9.63, so nothing is charged yet.
//!
//! A ride without a destination has no quote that could bound the driver's positions. They justify only what the
//! passenger pays in the car, where they can object. For an invoice or a debt, nothing is approved.
//!
//! A trip that was never approved may cost nothing. So a new way to end a trip can't bypass this check.

use super::{
    DISTANCE_REVIEW_THRESHOLD, TIME_REVIEW_THRESHOLD, charges, fare_with_discount, is_at,
    is_start_backdated, missed_destination, quoted, with_totals,
};
use proto::record::Trip;
use proto::record::payments::Collection;
use proto::record::pricing::fare::{Bill, Consent, Doubt, Fare, Measure, Quote, Tariff};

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
    let of_terminal = (trip.collection == Collection::TERMINAL).then_some(Doubt::Terminal);
    trip.bill?.doubt().or(exceeded_limit(trip).map(|_| of_excess)).or(of_terminal)
}

/// Returns true if staff have set the price or the way of a trip, or have taken one of its steps.
pub fn involves_staff(trip: &Trip) -> bool {
    trip.quote.consent != Consent::ThisQuote
        || trip.transitions.iter().any(|step| step.staff.is_some())
}

/// Returns the most that a trip may cost without a release by staff.
fn limit_minor(trip: &Trip, bill: Bill) -> u64 {
    let (quote, Some(ended)) = (&trip.quote, trip.transitions.last()) else { return 0 };
    let Bill::Ride { fare, distance_m, measure, moving_ms, paused_ms, doubt, .. } = bill else {
        // No way justifies a fee. The payer accepts it when they cancel, or when they book and do not come.
        let is_accepted =
            matches!(bill, Bill::Cancellation { .. }) || quote.consent != Consent::NotGiven;
        return if is_accepted && ended.staff.is_none() { bill.total_minor() } else { 0 };
    };
    let is_payers_quote = quote.consent == Consent::ThisQuote;
    if trip.top_speed_kmh == 0 && is_payers_quote {
        return fare.total_minor; // The policy believes every driver.
    }
    let has_arrived = missed_destination(trip, ended.taken_at()).is_none();
    let ride =
        CompletedRide { trip, has_arrived, is_payers_quote, extras_minor: fare.extras_minor };
    let driven = Way { distance_mm: u64::from(distance_m) * 1_000, moving_ms, paused_ms };
    if quote.estimate.is_none() {
        let is_paid_later =
            trip.collection.is_by_cluster() || trip.collection == Collection::Account;
        if is_paid_later && !trip.rider.is_street() {
            return 0;
        }
        let justified = ride.price_minor(quote.tariff, driven) * PRICE_TOLERANCE_PCT / 100;
        return justified + fare.extras_minor + fare.tip_minor;
    }
    let legs = 1 + u64::from(trip.is_returned());

    let accepted = legs * quote.accepted_price_minor().filter(|_| has_arrived).unwrap_or(0);
    let justified = if trip.top_speed_kmh == 0 {
        ride.justified_minor(Way::quoted(quote))
    } else if ride.is_way_credible(measure, doubt) {
        ride.justified_minor(driven)
    } else {
        0
    };
    let mut limit = accepted.max(justified);
    if is_start_backdated(trip) {
        // Only the driver's phone says that the ride began earlier. That can't raise its price above the quote.
        let additions =
            if measure == Measure::Quote { 0 } else { fare.waiting_minor + fare.extras_minor };
        limit = limit.min(legs * quote.total_minor + additions);
    }
    limit + fare.tip_minor.min(quote.total_minor).min(limit)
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
            [quoted(quote).distance_m, quoted(quote).duration_s].map(|it| u64::from(it) * 1_000);
        Self { distance_mm, moving_ms, paused_ms: 0 }
    }

    fn with_detour(self) -> Self {
        Self { distance_mm: DISTANCE_REVIEW_THRESHOLD.over(self.distance_mm), ..self }
    }
}

/// The facts about a ride that decide what its way justifies.
#[derive(Debug, Clone, Copy)]
struct CompletedRide<'a> {
    trip: &'a Trip,
    /// Nothing contradicts that the car has reached the destination.
    has_arrived: bool,
    /// The payer has chosen the final way and price, and not staff.
    is_payers_quote: bool,
    extras_minor: u64,
}

impl CompletedRide<'_> {
    /// Returns true if the billed way counts as driven. Staff could play a whole ride at their desk, so one that
    /// involves them needs evidence from the car: a trail, or the driver's own end at the destination.
    fn is_way_credible(self, measure: Measure, doubt: Option<Doubt>) -> bool {
        match doubt {
            _ if !involves_staff(self.trip) => true,
            None if measure == Measure::Trail => true,
            None | Some(Doubt::Unmeasured) => self.has_driver_ended_at_destination(),
            Some(_) => false,
        }
    }

    fn has_driver_ended_at_destination(self) -> bool {
        let Trip { transitions, ending, meter, live, .. } = self.trip;
        let reported = ending.as_ref().and_then(|ending| ending.dropoff);
        let last_seen = [meter.anchor, live.anchor].into_iter().flatten().map(|seen| seen.point);
        self.has_arrived
            && transitions.last().is_some_and(|end| end.staff.is_none())
            && self
                .trip
                .dropoff()
                .is_some_and(|goal| last_seen.chain(reported).any(|car| is_at(goal.point, car)))
    }

    /// Returns the total that a driven way justifies, without the tip. A changed destination may have a dearer
    /// tariff. That counts only if the payer chose it and the car got there.
    fn justified_minor(self, driven: Way) -> u64 {
        let by_final = self.justified_by_tariff(self.trip.quote.tariff, driven);
        let booked = match (self.trip.route.booked_tariff.as_deref(), self.is_payers_quote) {
            (Some(booked), false) => *booked,
            (Some(booked), true) if !self.has_arrived => charges::without_fixed_price(*booked),
            _ => return by_final,
        };
        by_final.min(self.justified_by_tariff(booked, driven))
    }

    /// The same by one tariff. It has room either for a detour and extras, or for a price above the tariff's.
    fn justified_by_tariff(self, tariff: Tariff, driven: Way) -> u64 {
        let quoted = Way::quoted(&self.trip.quote);
        let longest_ms = TIME_REVIEW_THRESHOLD.over(quoted.moving_ms);
        let paused_ms = driven.paused_ms.min(longest_ms);
        let threshold =
            Way { moving_ms: longest_ms - paused_ms, paused_ms, ..quoted.with_detour() };
        let direct = Way {
            distance_mm: driven.distance_mm.min(quoted.distance_mm),
            moving_ms: driven.moving_ms.min(threshold.moving_ms),
            paused_ms,
        };
        let price = |way| self.price_minor(tariff, way);
        let with_extras_minor = price(direct.with_detour()) + self.extras_minor.min(price(direct));
        with_extras_minor.max(price(direct) * PRICE_TOLERANCE_PCT / 100).min(price(threshold))
    }

    /// Returns the price of a way, with the wait at the pickup. If the car has earned a fixed or accepted price, it
    /// includes what that price is above the tariff's estimate.
    fn price_minor(self, tariff: Tariff, way: Way) -> u64 {
        let quote = &self.trip.quote;
        let (earned_minor, minimum_minor) = match (self.has_arrived, self.is_payers_quote) {
            (true, true) => (quote.total_minor, tariff.minimum_minor),
            (true, false) => (tariff.fixed_minor.into(), tariff.minimum_minor),
            (false, true) => (0, tariff.minimum_minor),
            // The minimum may be the fixed price to a destination that staff chose.
            (false, false) => (0, 0),
        };
        let (tariff, factors) =
            (Tariff { minimum_minor, ..tariff }, (quote.surge_bp, quote.discount_bp));
        let metered = |way: Way| {
            fare_with_discount(&tariff, factors, way.distance_mm, way.moving_ms, way.paused_ms)
        };
        let premium_minor = earned_minor.saturating_sub(metered(Way::quoted(quote)).total_minor);
        let waiting_minor = charges::waiting_minor(self.trip);
        with_totals(&tariff, Fare { waiting_minor, ..metered(way) }, 0).total_minor + premium_minor
    }
}
