//! The price of a ride whose stops or destination change.
//!
//! The destination selects the tariff, so anyone who names another one could choose their price. The rule is that
//! **a destination's tariff binds once the car has driven half of the way there**:
//!
//! | change | price |
//! |---|---|
//! | by the rider, in the first half | that of a new booking, which they could have made instead |
//! | by the rider, later | the same, but no less than by the booked tariff |
//! | by staff | that of a new booking. [`approval`](super::approval) checks it against the booked tariff |
//!
//! For example, a ride to the airport costs a fixed 25.00. A rider who names it by mistake and corrects that pays
//! nothing for it. One who moves the pin out of its zone at the terminal still pays 25.00.

use super::charges::without_fixed_price;
use crate::pricing::fare::{self, quoted};
use proto::WallMs;
use proto::record::pricing::fare::{Consent, Quote, Tariff};
use proto::record::{Initiator, Trip};

/// Returns true if a fixed price covers a way: it is at most a quarter and a kilometre longer than the direct one.
/// Otherwise a rider could tour the city, and then name the airport.
pub const fn is_direct(distance_m: u32, direct_m: u32) -> bool {
    distance_m.saturating_sub(direct_m) <= direct_m / 4 + 1_000
}

/// Returns the tariff of a ride with a new way. `old` and `new` are what the policy gives today to bookings to the
/// old and the new destination. If they are equal, the `booked` tariff stays, so that a change of prices does not
/// affect a promised ride.
pub fn changed_tariff(booked: Tariff, [old, new]: [Tariff; 2], is_direct: bool) -> Tariff {
    let Tariff { currency, cancel_free_ms, cancel_fee_minor, .. } = booked;
    let tariff = match old == new || new.currency != currency {
        true => booked,
        false => Tariff { cancel_free_ms, cancel_fee_minor, ..new },
    };
    if is_direct && new.fixed_minor > 0 { tariff } else { without_fixed_price(tariff) }
}

/// Returns how far a ride has come, in metres. The phone may send no positions, so it is at least the distance that
/// the quote expects after this time.
pub(crate) fn progress_m(trip: &Trip, now: WallMs) -> u64 {
    let (measured_m, moving_s) = fare::distance_and_time_so_far(trip, now);
    let expected_m = u64::from(moving_s) * u64::from(quoted(&trip.quote).distance_m)
        / u64::from(quoted(&trip.quote).duration_s.max(1));
    expected_m.max(measured_m.into())
}

/// Gives a trip the quote for its new way. Only the tariff and the estimates come from `new`.
pub(crate) fn reprice(trip: &mut Trip, new: &Quote, by: Initiator, progress_m: u64) {
    let (old, route) = (trip.quote, &mut trip.route);
    let is_half_driven = |distance_m: u32| 2 * progress_m > u64::from(distance_m);
    let has_become_binding =
        old.consent == Consent::ThisQuote && is_half_driven(quoted(&old).distance_m);
    let booked = match route.booked_tariff.take() {
        Some(booked) if !has_become_binding => *booked,
        _ => old.tariff,
    };
    let has_rider_changed_late = old.consent == Consent::ThisQuote && route.shortest_m.is_some();
    let shortest_m = route.shortest_m.take().unwrap_or(u32::MAX).min(quoted(&old).distance_m);

    let Quote { tariff, estimate, .. } = *new;
    let mut quote = Quote { tariff, estimate, consent: Consent::ThisQuote, ..old };
    if by != Initiator::Rider {
        // The price that the payer accepted for a long way does not cover a short one.
        let accepted_minor =
            old.accepted_price_minor().map(|minor| minor.min(price_minor(&quote, tariff)));
        quote.consent = accepted_minor.map_or(Consent::NotGiven, |minor| Consent::UpTo { minor });
    } else if has_rider_changed_late || is_half_driven(shortest_m) {
        // Staff may have granted a lower tariff since the booking.
        let [booked, current] = [booked, old.tariff].map(without_fixed_price);
        let floor = std::cmp::min_by_key(booked, current, |it| price_minor(&quote, *it));
        quote.tariff = raise_to_floor(&quote, floor);
    } else {
        trip.quote = fare::with_total(quote); // As a new booking, which has no earlier tariff or distance.
        return;
    }
    route.booked_tariff = (booked != quote.tariff).then(|| Box::new(booked));
    route.shortest_m = Some(shortest_m);
    trip.quote = fare::with_total(quote);
}

/// Returns the price of a quote's way by a tariff.
fn price_minor(quote: &Quote, tariff: Tariff) -> u64 {
    fare::quoted_fare(&Quote { tariff, agreed_minor: None, ..*quote }).total_minor
}

/// Returns a quote's tariff, with rates and a minimum no lower than those of `floor`, which has no fixed price.
fn raise_to_floor(quote: &Quote, floor: Tariff) -> Tariff {
    let metered = without_fixed_price(quote.tariff);
    let by_rates = |tariff| price_minor(quote, Tariff { minimum_minor: 0, ..tariff });
    let tariff = if by_rates(metered) < by_rates(floor) {
        Tariff { minimum_minor: metered.minimum_minor, ..floor }
    } else if metered.minimum_minor < floor.minimum_minor {
        metered
    } else {
        quote.tariff
    };
    Tariff { minimum_minor: tariff.minimum_minor.max(floor.minimum_minor), ..tariff }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rider_avoids_no_fixed_price_with_other_rates_or_through_the_desk() {
        let usual = samples::quote().tariff;
        let (dear, airport) =
            (Tariff { base_minor: 600, ..usual }, Tariff { fixed_minor: 2_500, ..usual });
        // The booked tariff, that after a change by staff, and that of the rider's new destination => price
        for (booked, by_staff, new, price_minor) in [
            (dear, None, airport, 2_500),
            (airport, Some(without_fixed_price(airport)), usual, 2_500),
            (usual, Some(airport), usual, 642),
        ] {
            let mut trip = samples::trip(&samples::nth_offer(1));
            trip.quote.tariff = by_staff.unwrap_or(booked);
            trip.quote.consent =
                by_staff.map_or(Consent::ThisQuote, |_| Consent::UpTo { minor: 642 });
            trip.route.booked_tariff = by_staff.map(|_| Box::new(booked));
            let new = Quote { tariff: new, ..samples::quote() };
            reprice(&mut trip, &new, Initiator::Rider, 1_000);
            assert_eq!(trip.quote.total_minor, price_minor);
        }
    }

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
        let booked = samples::quote().tariff;
        let raised = Tariff { per_km_minor: 999, ..booked };
        assert_eq!(changed_tariff(booked, [raised, raised], true), booked);

        let airport = Tariff { fixed_minor: 2_500, ..booked };
        let to_airport = |distance_m| {
            let tariff = changed_tariff(booked, [booked, airport], is_direct(distance_m, 8_000));
            (tariff.fixed_minor, tariff.minimum_minor)
        };
        assert_eq!([to_airport(11_000), to_airport(11_001)], [(2_500, 600), (0, 2_336)]);
    }
}
