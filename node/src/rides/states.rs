//! The state machines in the API document. The table of trips is generated from the state machine
//! itself.

use crate::rides::views::trip_status;
use domain::rides::trip;
use proto::record::TripState;
use proto::record::command::TripStep;
use proto::record::rides::trip::Ending;
use utoipa::Modify;

/// The states of bookings and offers, as text. They have no table, because dispatch makes most of
/// their changes.
const BOOKING_AND_OFFER_STATES: &str = "\n\n**States of a booking:**\n\n\
    * `SCHEDULED`: it is for later, and its search has not begun.\n\
    * `PENDING`: dispatch is searching for a driver.\n\
    * `ASSIGNED`: it has a driver and a trip. The driver may have other trips too: see `share` \
    and `next_ride` of the trip.\n\
    * `COMPLETED`: the trip is completed.\n\
    * `PAID`: the rider has paid.\n\
    * `REQUEST_EXPIRED`: no driver was found in time.\n\
    * `CANCELLED`: cancelled before the trip was started. If the driver cancelled, `replaced_by` \
    names the booking that continues the search.\n\n\
    While the driver is on the way to the pickup, dispatch may assign a better driver, if the \
    policy allows it. `driver_id` and `trip_id` then change. The earlier trip is `CANCELLED` by \
    `SYSTEM` with the reason `REASSIGNED`.\n\n\
    **States of an offer:**\n\n\
    * `PENDING`: the driver has not answered yet.\n\
    * `ACCEPTED`: the driver accepted it.\n\
    * `DECLINED`: the driver declined it, or was no longer available.\n\
    * `EXPIRED`: the driver did not answer in time.\n\
    * `CANCELLED`: the booking was assigned to another driver or cancelled first.\n\
    * `REASSIGNED`: it was accepted, and then the booking changed to a better driver.\n\n\
    Only `PENDING` and `ACCEPTED` can change later.\n\n\
    **States of a trip.** Each cell shows the new state after a step, or the code with which the \
    step is refused:\n\n";

/// Adds the states to the introduction of the document.
pub(crate) struct StateTablesModifier;

impl Modify for StateTablesModifier {
    fn modify(&self, api: &mut utoipa::openapi::OpenApi) {
        let description = api.info.description.get_or_insert_default();
        description.push_str(BOOKING_AND_OFFER_STATES);
        description.push_str(&trip_state_table());
    }
}

/// Returns the name of a trip's state in JSON.
fn state_name(state: TripState) -> String {
    let word = serde_json::to_value(trip_status(state)).unwrap_or_default();
    word.as_str().unwrap_or_default().to_owned()
}

/// Returns the table of trip states and steps, in Markdown.
fn trip_state_table() -> String {
    let steps = [
        ("arrive", TripStep::Arrive),
        ("start", TripStep::Start { pin: None }),
        ("pause", TripStep::Pause),
        ("resume", TripStep::Resume),
        ("end", TripStep::End(Ending::default())),
        ("cancel", TripStep::Cancel { reason: None }),
        ("no-show", TripStep::NoShow),
        ("undeliverable", TripStep::Undeliverable),
    ];
    let names: Vec<&str> = steps.iter().map(|(name, _)| *name).collect();
    let mut table =
        format!("| from \\ step | {} |\n|{}\n", names.join(" | "), "---|".repeat(steps.len() + 1));
    for state in TripState::ALL {
        let cell = |(_, step): &(&str, TripStep)| match trip::next_state(state, step) {
            Ok(to) => format!("**{}**", state_name(to)),
            Err(code) => code.to_string(),
        };
        let cells: Vec<String> = steps.iter().map(cell).collect();
        table += &format!("| `{}` | {} |\n", state_name(state), cells.join(" | "));
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_a_row_for_each_state_and_says_what_the_machine_does() {
        let table = trip_state_table();
        assert_eq!(table.lines().count(), 2 + TripState::ALL.len());
        let row = "| `PAUSED` | TRIP_ALREADY_STARTED | TRIP_ALREADY_STARTED | TRIP_ALREADY_PAUSED | \
                   **IN_PROGRESS** | **COMPLETED** | CANNOT_CANCEL_IN_PROGRESS |";
        assert!(table.contains(row), "{table}");
    }
}
