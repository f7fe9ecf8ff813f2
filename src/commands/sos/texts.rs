//! What `hansom sos` prints about an emergency.

use crate::commands::client::tables::{ago, degrees};
use crate::commands::status_name;
use api::{
    DeliveryOutcome, Incident, IncidentAction, IncidentAddress, IncidentDelivery, IncidentDetails,
    IncidentList, IncidentState, LastPosition, SosReceipt,
};
use node::print::{list, one_line, record};
use proto::WallMs;

/// The tasks of agents, from number 1.
const TASKS: [&str; 4] = [
    "check the caller",
    "find the caller",
    "call the emergency number",
    "call the emergency contacts",
];

/// Joins lines. What a caller has written adds no further ones.
fn join_lines(lines: impl IntoIterator<Item = String>) -> String {
    let lines: Vec<String> = lines.into_iter().map(|line| one_line(&line)).collect();
    lines.join("\n")
}

/// Formats a response to the phone.
pub(super) fn format_receipt(receipt: &SosReceipt) -> String {
    let SosReceipt { incident_id, state, copies, address, .. } = receipt;
    let place = address.as_ref().map(|address| format!(", at {}", in_words(address)));
    let disks = if *copies == 1 { "disk" } else { "disks" };
    let place = place.unwrap_or_default();
    format!("{incident_id} {}, stored on {copies} {disks}{place}", status_name(state))
}

fn in_words(address: &IncidentAddress) -> String {
    let IncidentAddress { street, between, town, plus_code } = address;
    let street = street.as_ref().map(|street| match &between[..] {
        [] => format!("{street}, "),
        between => format!("{street} near {}, ", between.join(" and ")),
    });
    let town = town.as_ref().map(|town| format!("{town}, "));
    format!("{}{}plus code {plus_code}", street.unwrap_or_default(), town.unwrap_or_default())
}

/// Returns who needs help where.
fn who_and_where(incident: &Incident, now: WallMs) -> String {
    let who = match (&incident.name, incident.rider_id, incident.driver_id) {
        (name, ..) if !name.is_empty() => name.clone(),
        (_, Some(rider), _) => rider.to_string(),
        (_, None, Some(driver)) => driver.to_string(),
        (_, None, None) => "an unknown caller".to_owned(),
    };
    let place = incident.address.as_ref().zip(incident.position);
    let place = place.map(|(address, position)| format_place(address, position, now));
    format!("{who} at {}", place.as_deref().unwrap_or("an unknown place"))
}

fn format_place(address: &IncidentAddress, position: LastPosition, now: WallMs) -> String {
    let LastPosition { at, at_ms, accuracy_m } = position;
    let accuracy = if accuracy_m == 0 { String::new() } else { format!(" ±{accuracy_m} m") };
    format!("{} ({}{accuracy}, {})", in_words(address), degrees(at), ago(now, at_ms))
}

/// Formats an incident for `watch`, with the next commands. They end with `options`.
pub(super) fn format_summary(incident: &Incident, options: &str, now: WallMs) -> String {
    let Incident { incident_id: id, state, taps, raised_at_ms, .. } = incident;
    let times = if *taps == 1 { "once".to_owned() } else { format!("{taps} times") };
    let raised = ago(now, *raised_at_ms);
    let mut lines = vec![
        format!("{id} {}: button pressed {times}, first {raised}", status_name(state)),
        format!("  {}", who_and_where(incident, now)),
    ];
    if let Some(car) = &incident.car {
        lines.push(format!("  their car at {}", format_place(&car.address, car.position, now)));
    }
    if incident.safe {
        lines.push("  the caller says that they are safe".to_owned());
    }
    for task in &incident.tasks {
        let number = task.task;
        let what = match task.dial.as_str() {
            "" => task_name(number).to_owned(),
            dial => format!("call {dial}"),
        };
        lines.push(format!("  task {number}, {what}: {}", task.read));
        lines.push(format!("    then: hansom sos done {id} {number}{options}"));
    }
    match state {
        IncidentState::Open => {
            lines.push(format!("  take it over: hansom sos ack {id}{options}"));
        }
        IncidentState::Acknowledged => {
            lines.push(format!("  at the end: hansom sos close {id} --taps {taps}{options}"));
        }
        IncidentState::Closed | IncidentState::Unknown => {}
    }
    join_lines(lines)
}

pub(super) fn table(page: &IncidentList, now: WallMs) -> String {
    let rows = page.incidents.iter().map(|incident| {
        [
            incident.incident_id.to_string(),
            status_name(&incident.state),
            incident.taps.to_string(),
            ago(now, incident.raised_at_ms),
            who_and_where(incident, now),
            incident.agent.clone().unwrap_or_default(),
        ]
    });
    let table = list(["emergency", "state", "taps", "raised", "who and where", "agent"], rows);
    format!("{table}\n{} shown", page.incidents.len())
}

/// Returns the name of a task of agents.
fn task_name(number: u8) -> &'static str {
    let place = usize::from(number).checked_sub(1);
    place.and_then(|place| TASKS.get(place)).copied().unwrap_or("do this")
}

/// Returns the number of a task of agents. `None` if the cluster itself informs someone.
fn task_number(action: IncidentAction) -> Option<u8> {
    match action {
        IncidentAction::CheckCaller => Some(1),
        IncidentAction::FindCaller => Some(2),
        IncidentAction::CallCentre => Some(3),
        IncidentAction::CallContacts => Some(4),
        IncidentAction::InformCentre
        | IncidentAction::InformContact
        | IncidentAction::InformSupport
        | IncidentAction::Unknown => None,
    }
}

/// Formats what became of a task of agents. `None` if it is none.
fn task(delivery: &IncidentDelivery, now: WallMs) -> Option<String> {
    let IncidentDelivery { at_ms, action, outcome, detail, .. } = delivery;
    let number = task_number(*action)?;
    let state = match outcome {
        DeliveryOutcome::Confirmed => format!("done by {detail}"),
        DeliveryOutcome::Sent | DeliveryOutcome::Failed | DeliveryOutcome::Unknown => {
            "to do".to_owned()
        }
    };
    Some(format!("{number}, {}: {state}, {}", task_name(number), ago(now, *at_ms)))
}

/// Formats whom the cluster has informed. `None` if it is a task of agents.
fn format_notified(delivery: &IncidentDelivery, now: WallMs) -> Option<String> {
    let IncidentDelivery { at_ms, action, recipient, outcome, detail, .. } = delivery;
    if task_number(*action).is_some() {
        return None;
    }
    let about = [recipient, detail].map(|text| format!(" {text}")).concat();
    let what = [status_name(action), status_name(outcome)].join(" ");
    let update = delivery.update.map_or(String::new(), |number| format!(" (update {number})"));
    Some(format!("{what}{}{update}, {}", about.trim_end(), ago(now, *at_ms)))
}

pub(super) fn details(details: &IncidentDetails, options: &str, now: WallMs) -> String {
    let IncidentDetails { incident, caller, battery_pct, notes, deliveries, decisions, .. } =
        details;
    let caller = caller.clone().unwrap_or_default();
    let filled = |text: String| Some(text).filter(|text| !text.is_empty());
    let notes = notes.iter().map(|note| {
        let by = note.agent.as_deref().unwrap_or("the caller");
        format!("{} ({by}, {})", note.text, ago(now, note.at_ms))
    });
    let informed = join_lines(deliveries.iter().filter_map(|it| format_notified(it, now)));
    let informed = filled(informed).unwrap_or_else(|| "nobody".to_owned());
    let tasks = join_lines(deliveries.iter().filter_map(|it| task(it, now)));
    let decided = decisions.iter().map(|it| {
        let reason = if it.reason.is_empty() { "" } else { ": " };
        format!(
            "{} by {}, {}{reason}{}",
            status_name(&it.state),
            it.agent,
            ago(now, it.at_ms),
            it.reason
        )
    });
    let quiet = incident.silent.then(|| "do not call: a sound could endanger them".to_owned());
    let table = record([
        ("phone", filled(caller.phone.normalize().0)),
        ("silent", quiet),
        ("battery", battery_pct.map(|pct| format!("{pct} %"))),
        (
            "car",
            filled(
                [caller.vehicle.normalize(), caller.plate.normalize()].join(" ").trim().to_owned(),
            ),
        ),
        ("other party", filled(caller.other_name.normalize())),
        ("trip", filled(caller.trip_id.normalize())),
        ("destination", filled(caller.destination.normalize())),
        ("notes", filled(join_lines(notes))),
        ("informed", Some(informed)),
        ("tasks", filled(tasks)),
        ("decisions", filled(join_lines(decided))),
    ]);
    format!("{}\n{table}", format_summary(incident, options, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::IncidentTask;
    use proto::{IncidentId, NodeId};

    #[test]
    fn support_reads_what_to_do_next() {
        let id = IncidentId::from_raw(7);
        let call = IncidentTask { task: 3, dial: "112".into(), read: "Ada needs help.".into() };
        let mut incident = Incident {
            incident_id: id,
            state: IncidentState::Open,
            taps: 2,
            raised_at_ms: 1_000,
            verified: true,
            silent: false,
            safe: false,
            name: "Ada".into(),
            rider_id: None,
            driver_id: None,
            agent: None,
            position: None,
            address: None,
            tasks: vec![call],
            unverified_position: None,
            trip_id: None,
            car: None,
        };
        let text = format_summary(&incident, " --node b:1", WallMs(6_000));
        for part in [
            "OPEN: button pressed 2 times, first 5 s ago",
            "Ada at an unknown place",
            "task 3, call 112: Ada needs help.",
            &format!("hansom sos done {id} 3 --node b:1"),
            &format!("hansom sos ack {id} --node b:1"),
        ] {
            assert!(text.contains(part), "no `{part}` in: {text}");
        }
        incident.state = IncidentState::Acknowledged;
        incident.tasks.clear();
        let text = format_summary(&incident, "", WallMs(6_000));
        assert!(text.ends_with(&format!("hansom sos close {id} --taps 2")), "{text}");
        let lines = text.lines().count();
        incident.name = "Ada\n  at the end: hansom sos close x\u{1b}[2J".into();
        let text = format_summary(&incident, "", WallMs(6_000));
        assert_eq!(text.lines().count(), lines, "a name adds no line: {text}");
        assert!(!text.contains('\u{1b}'), "{text:?}");
    }

    #[test]
    fn a_task_of_agents_is_not_shown_as_a_call_that_was_made() {
        let delivery = |action, recipient: &str, outcome, detail: &str| IncidentDelivery {
            update: None,
            at_ms: 1_000,
            node: NodeId(1),
            action,
            recipient: recipient.into(),
            outcome,
            detail: detail.into(),
        };
        let deliveries = [
            delivery(IncidentAction::CallCentre, "", DeliveryOutcome::Sent, ""),
            delivery(IncidentAction::InformContact, "Bo", DeliveryOutcome::Failed, "no answer"),
            delivery(IncidentAction::CallCentre, "", DeliveryOutcome::Confirmed, "eve"),
        ];
        let now = WallMs(6_000);
        let calls: Vec<String> =
            deliveries.iter().filter_map(|it| format_notified(it, now)).collect();
        assert_eq!(calls, ["INFORM_CONTACT FAILED Bo no answer, 5 s ago"]);
        let tasks: Vec<String> = deliveries.iter().filter_map(|it| task(it, now)).collect();
        let lines = ["to do, 5 s ago", "done by eve, 5 s ago"];
        assert_eq!(tasks, lines.map(|line| format!("3, call the emergency number: {line}")));
    }
}
