//! The stops on the way of a private ride. The rider changes those that are ahead, and the driver reaches
//! them. Both increase the route's version. So if the two race, one of them is refused, and neither acts
//! on stops that they have not seen.

use super::{StepInitiator, has_room, waiting};
use crate::pricing::fare::{self, charges::without_fixed_price};
use proto::Code;
use proto::record::command::NewRoute;
use proto::record::pricing::fare::{Quote, Tariff};
use proto::record::rides::itinerary::{Company, VIA_MAX};
use proto::record::rides::trip::StopState;
use proto::record::{Initiator, Trip};

/// How often the stops of a trip can be changed.
pub const CHANGES_MAX: u8 = 10;
/// Maximum number of stops of a trip, with those that were reached. More would not fit into a
/// phone's copy.
const STOPS_MAX: usize = 2 * VIA_MAX;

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

/// Replaces the stops that are ahead, the destination and the estimate. Skipped stops are forgotten.
///
/// An agreed price stays, and so only staff can change the way of such a ride.
pub(super) fn change(trip: &mut Trip, new: &NewRoute, by: Initiator) -> Result<(), Code> {
    let count = trip.route.stops_in_state(StopState::Reached).count() + new.stops.len();
    let is_used_up = trip.route.changes >= CHANGES_MAX || count > STOPS_MAX || !has_room(trip);
    let is_agreed = trip.quote.agreed_minor.is_some() && by != Initiator::System;
    if trip.spec.company != Company::Alone || is_used_up || is_agreed {
        return Err(Code::StopsFixed);
    }
    let route = &mut trip.route;
    if new.version != route.version {
        return Err(Code::StopsChanged);
    }
    route.stops.retain(|(_, state)| *state == StopState::Reached);
    route.stops.extend(new.stops.iter().map(|place| (place.clone(), StopState::Ahead)));
    route.version += 1;
    route.changes += 1;
    route.shortest_m = Some(route.shortest_m.unwrap_or(u32::MAX).min(trip.quote.distance_m));
    trip.destination = new.destination.clone();
    let quote = changed_quote(trip, &new.quote, by);
    if quote.tariff != trip.quote.tariff {
        trip.route.booked_tariff.get_or_insert_with(|| Box::new(trip.quote.tariff));
    }
    trip.quote = quote;
    Ok(())
}

/// Returns the quote of a trip whose way changes. Only the tariff and the estimates come from `new`.
fn changed_quote(trip: &Trip, new: &Quote, by: Initiator) -> Quote {
    let old = &trip.quote;
    let Quote { mut tariff, distance_m, duration_s, .. } = *new;
    if by == Initiator::Rider {
        // A rider pays at least the fixed price that was booked, or that they chose later. Otherwise they could
        // move the pin out of its zone. For the same reason, the rates of a ride under way never fall.
        let price =
            |it: &Tariff| fare::quote(*it, old.surge_bp, distance_m, duration_s).total_minor;
        let booked = trip.route.booked_tariff.as_deref().filter(|_| old.accepted_minor.is_some());
        let [before, booked] =
            [old.tariff, *booked.unwrap_or(&old.tariff)].map(without_fixed_price);
        let floor = std::cmp::min_by_key(before, booked, price);
        let rates = |it| price(&Tariff { fixed_minor: 0, minimum_minor: 0, ..it });
        let minimum_minor = without_fixed_price(tariff).minimum_minor;
        if fare::started_at(trip).is_some() && rates(tariff) < rates(floor) {
            tariff = Tariff { minimum_minor, ..floor };
        } else if minimum_minor < floor.minimum_minor {
            tariff.fixed_minor = 0;
        }
        tariff.minimum_minor = tariff.minimum_minor.max(floor.minimum_minor);
    }
    let quote = Quote { tariff, distance_m, duration_s, ..*old };
    // The price that the payer accepted for a long way does not cover a short one.
    let by_tariff = fare::quoted_fare(&Quote { agreed_minor: None, ..quote });
    let accepted_minor =
        (by != Initiator::Rider).then(|| old.accepted_price_minor().min(by_tariff.total_minor));
    fare::with_total(Quote { accepted_minor, ..quote })
}

/// Marks stop `number`, from 1, as reached, and the ones before it as skipped.
pub(super) fn reach(
    trip: &mut Trip,
    number: u8,
    version: Option<u8>,
    mover: StepInitiator,
    was_offline: bool,
) -> Result<(), Code> {
    let index = usize::from(number).wrapping_sub(1);
    let is_current = version.is_none_or(|version| version == trip.route.version);
    let Some((place, StopState::Ahead)) = trip.route.stops.get(index).filter(|_| is_current) else {
        return Err(Code::StopsChanged);
    };
    // The cluster has no position from that time. A stop earns no more than a pause, which needs none.
    if !was_offline {
        waiting::check_place(trip, place.point, mover)?;
    }
    for (_, state) in &mut trip.route.stops[..index] {
        if *state == StopState::Ahead {
            *state = StopState::Skipped;
        }
    }
    trip.route.stops[index].1 = StopState::Reached;
    trip.route.version += 1;
    Ok(())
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
            let stamp =
                super::super::Stamp { at: proto::WallMs(1), region: proto::RegionId::FIRST };
            super::super::close(
                &mut trip,
                proto::record::TripState::InProgress,
                "",
                stamp,
                &mut Vec::new(),
            );
            trip.quote.tariff = by_staff.unwrap_or(booked);
            trip.quote.accepted_minor = by_staff.map(|_| 642);
            trip.route.booked_tariff = by_staff.map(|_| Box::new(booked));
            let new = Quote { tariff: new, ..samples::quote() };
            assert_eq!(changed_quote(&trip, &new, Initiator::Rider).total_minor, price_minor);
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
