//! The price of a ride whose stops or destination change.
//!
//! A change is priced as a new booking would be, no matter who makes it. But the destination
//! selects the tariff, so anyone could choose their price at the door. Therefore, **once the car
//! has driven half of a quoted distance, the rates are locked, and that quote's fixed price becomes
//! the minimum**.
//!
//! For example, a ride to the airport costs a fixed 25.00. A rider who names it by mistake and
//! corrects that pays nothing for it. One who moves the pin out of its zone at the terminal still
//! pays 25.00.

use crate::pricing::fare;
use proto::record::pricing::fare::{Quote, Tariff};
use proto::record::{Initiator, Trip};

/// Returns true if a fixed price covers a way: it is at most a quarter and a kilometre longer than
/// the direct one. Otherwise a rider could tour the city, and then name the airport.
pub const fn is_direct(distance_m: u32, direct_m: u32) -> bool {
    distance_m.saturating_sub(direct_m) <= direct_m / 4 + 1_000
}

/// Returns a quote with the tariff for its new way. `old` and `new` are what the policy gives today
/// to bookings to the old and the new destination. If they are equal, the booked tariff stays, so
/// that a change of prices does not affect a promised ride.
pub fn with_new_tariff(booked: Quote, [old, new]: [Tariff; 2], is_direct: bool) -> Quote {
    let Tariff { currency, cancel_free_ms, cancel_fee_minor, daily_allowance_minor, .. } =
        booked.tariff;
    let tariff = if old == new || new.currency != currency {
        booked.tariff
    } else {
        Tariff { cancel_free_ms, cancel_fee_minor, daily_allowance_minor, ..new }
    };
    fare::with_total(Quote {
        tariff,
        fixed_is_minimum: !is_direct || new.fixed_minor == 0,
        ..booked
    })
}

/// Gives a trip the quote for its new way, after `progress_m` metres. Only the tariff and the
/// estimate come from `new`.
pub(crate) fn reprice(trip: &mut Trip, new: &Quote, by: Initiator, progress_m: u32) {
    let old = trip.quote;
    if old.estimate.is_some_and(|it| progress_m > 0 && progress_m >= it.distance_m.div_ceil(2)) {
        trip.route.locked_fixed_minor = Some(old.tariff.fixed_minor);
    }
    let Quote { mut tariff, mut fixed_is_minimum, estimate, .. } = *new;
    if let Some(locked_minor) = trip.route.locked_fixed_minor {
        fixed_is_minimum |= tariff.fixed_minor < locked_minor;
        tariff = Tariff { fixed_minor: tariff.fixed_minor.max(locked_minor), ..old.tariff };
    }
    let changed = fare::with_total(Quote { tariff, fixed_is_minimum, estimate, ..old });
    trip.quote = match by {
        Initiator::Rider => Quote { is_accepted: true, original: None, ..changed },
        Initiator::Driver | Initiator::System => {
            Quote { original: Some(old.baseline()), ..changed }
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tariff_stays_binding_if_a_new_estimate_puts_the_car_back_into_the_first_half() {
        let usual = fare::quote(samples::quote().tariff, samples::quote().surge_bp, 4_000, 0);
        let mut trip = samples::trip(&samples::nth_offer(1));
        trip.quote = Quote { tariff: Tariff { fixed_minor: 2_500, ..usual.tariff }, ..usual };
        for progress_m in [4_000, 1_900] {
            reprice(&mut trip, &usual, Initiator::Rider, progress_m);
            assert_eq!(trip.quote.total_minor, 2_500);
        }
    }

    #[test]
    fn a_new_way_keeps_the_booked_prices_and_has_a_fixed_one_only_without_a_detour() {
        let (quote, usual) = (samples::quote(), samples::quote().tariff);
        let raised = Tariff { per_distance_minor: 999, ..usual };
        assert_eq!(with_new_tariff(quote, [raised, raised], true).tariff, usual);

        let airport = Tariff { fixed_minor: 2_500, ..usual };
        let detour = with_new_tariff(quote, [usual, airport], is_direct(11_001, 8_000));
        assert_eq!((detour.set_price_minor(), detour.total_minor), (None, 2_500));
        let direct_again = with_new_tariff(detour, [airport, airport], is_direct(11_000, 8_000));
        assert_eq!(direct_again.set_price_minor(), Some(2_500));
    }
}
