//! Automatic bans. The actor that has recorded a strike proposes the ban, with the limits of the
//! party's city. If the proposal is lost, the next strike proposes it again.

use crate::env::Env;
use crate::store::Store;
use domain::people::strikes;
use proto::BookingId;
use proto::record::command::Command;
use proto::record::people::party::Party;
use proto::record::{Booking, CityId, Key, Rider};
use std::sync::Arc;

/// While an operator has this feature off, strikes lead to no ban.
const PENALTIES_SWITCH: &str = "penalties";

/// Returns the command that bans a party for their strikes. `None` if there are too few.
pub(crate) fn ban_for_strikes(
    env: &Env,
    party: Party,
    city: CityId,
    strikes: u8,
) -> Option<Command> {
    let policy = env.policy.load().of_city(city);
    let strikes_max = policy.strikes_max;
    let ban_s = strikes::ban_s(strikes, strikes_max, policy.strikes_ban_s)?;
    let is_off = env.off.load().contains(PENALTIES_SWITCH);
    (!is_off).then_some(Command::Penalise { party, strikes_max, ban_s })
}

/// Bans the rider of a booking that they have just cancelled, if that was a strike too many.
pub(crate) fn penalise_rider(env: &Arc<Env>, store: &Arc<Store>, booking: BookingId) {
    // This node has just applied the cancellation.
    let Some(booking) = store.read_local::<Booking>(Key::Booking(booking)) else { return };
    let Some(rider) = store.read_local::<Rider>(Key::Rider(booking.rider)) else { return };
    let party = Party::Rider(rider.id);
    let Some(command) = ban_for_strikes(env, party, booking.requirements.city, rider.strikes)
    else {
        return;
    };
    let store = Arc::clone(store);
    env.spawn("ban rider", async move {
        let _next_time = store.propose::<Rider>(None, command).await;
    });
}
