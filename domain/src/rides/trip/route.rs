//! The stops on the way of a private ride. Rider, driver or staff change those that are ahead, and
//! the driver reaches them. Both increase the route's version. So if the two race, one of them is
//! refused, and neither acts on stops that they have not seen.

use super::{StepInitiator, has_spare_transitions, waiting};
use crate::pricing::{measure, repricing};
use proto::record::command::NewRoute;
use proto::record::rides::itinerary::{SharingMode, VIA_MAX};
use proto::record::rides::trip::StopState;
use proto::record::{Initiator, Trip};
use proto::{Code, WallMs};

/// How often the stops of a trip can be changed.
pub const CHANGES_MAX: u8 = 10;
/// Maximum number of stops of a trip, with those that were reached. More would not fit into a
/// phone's copy.
const STOPS_MAX: usize = 2 * VIA_MAX;

/// Replaces the stops that are ahead, the destination and the estimate. Skipped stops are
/// forgotten.
///
/// An agreed price stays, and so only staff can change the way of such a ride.
pub(super) fn change(
    trip: &mut Trip,
    new: &NewRoute,
    by: Initiator,
    at: WallMs,
) -> Result<(), Code> {
    let count = trip.route.stops_in_state(StopState::Reached).count() + new.stops.len();
    let is_used_up =
        trip.route.changes >= CHANGES_MAX || count > STOPS_MAX || !has_spare_transitions(trip);
    let is_agreed = trip.quote.agreed_minor.is_some() && by != Initiator::System;
    if trip.spec.sharing != SharingMode::Private || is_used_up || is_agreed {
        return Err(Code::StopsFixed);
    }
    let progress_m = measure::progress_m(trip, at);
    let route = &mut trip.route;
    if new.version != route.version {
        return Err(Code::StopsChanged);
    }
    route.stops.retain(|(_, state)| *state == StopState::Reached);
    route.stops.extend(new.stops.iter().map(|place| (place.clone(), StopState::Ahead)));
    route.version += 1;
    route.changes += 1;
    trip.destination = Some(new.destination.clone());
    repricing::reprice(trip, &new.quote, by, progress_m);
    Ok(())
}

/// Returns what a ride would be quoted after its rider's change, in minor units.
pub fn price_after(mut trip: Trip, new: &NewRoute, at: WallMs) -> Result<u64, Code> {
    change(&mut trip, new, Initiator::Rider, at).map(|()| trip.quote.total_minor)
}

/// Marks stop `number`, from 1, as reached, and the ones before it as skipped.
pub(super) fn reach(
    trip: &mut Trip,
    number: u8,
    version: Option<u8>,
    initiator: StepInitiator,
    was_offline: bool,
) -> Result<(), Code> {
    let index = usize::from(number).wrapping_sub(1);
    let is_current = version.is_none_or(|version| version == trip.route.version);
    let Some((place, StopState::Ahead)) = trip.route.stops.get(index).filter(|_| is_current) else {
        return Err(Code::StopsChanged);
    };
    // The cluster has no position from that time. A stop earns no more than a pause, which needs
    // none.
    if !was_offline {
        waiting::check_place(trip, place, initiator)?;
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
