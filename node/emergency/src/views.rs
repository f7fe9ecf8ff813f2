//! Converts incidents to what support, phones and dispatch centres get.

use super::texts::{Context, TextContext};
use domain::sos::incident::{self, State, car};
use proto::record::people::party::Party;
use proto::record::sos::incident::{
    Action, Caller, CarFix, Delivery, DeliveryOutcome, Entry, EntryKind, Fix, Incident, Numbered,
};
use proto::{IncidentId, WallMs};
use std::collections::BTreeMap;

/// Maximum number of notes, deliveries and decisions in the details of an incident.
const LISTED_MAX: usize = 500;

pub(crate) const fn state(state: State) -> api::IncidentState {
    match state {
        State::Open => api::IncidentState::Open,
        State::Acknowledged => api::IncidentState::Acknowledged,
        State::Closed => api::IncidentState::Closed,
    }
}

const fn action(action: Action) -> api::IncidentAction {
    match action {
        Action::InformCentre => api::IncidentAction::InformCentre,
        Action::InformContact => api::IncidentAction::InformContact,
        Action::InformSupport => api::IncidentAction::InformSupport,
        Action::CheckCaller => api::IncidentAction::CheckCaller,
        Action::FindCaller => api::IncidentAction::FindCaller,
        Action::CallCentre => api::IncidentAction::CallCentre,
        Action::CallContacts => api::IncidentAction::CallContacts,
    }
}

const fn outcome(outcome: DeliveryOutcome) -> api::DeliveryOutcome {
    match outcome {
        DeliveryOutcome::Failed => api::DeliveryOutcome::Failed,
        DeliveryOutcome::Sent => api::DeliveryOutcome::Sent,
        DeliveryOutcome::Confirmed => api::DeliveryOutcome::Confirmed,
    }
}

pub(crate) fn row(id: IncidentId, incident: &Incident, context: &Context<'_>) -> api::Incident {
    let current = incident::state(incident);
    let address = incident::best_fix(incident).map(|fix| (context.address)(fix.value.point));
    let facts = TextContext::new(incident, context);
    let tasks = incident::tasks(incident).into_iter().filter_map(|(action, _)| {
        let (dial, read) = facts.task(action);
        Some(api::IncidentTask { task: action.task()?, dial, read })
    });
    let decision = match current {
        State::Open => None,
        State::Acknowledged => Some(&incident.acknowledged),
        State::Closed => Some(&incident.closed),
    };
    api::Incident {
        incident_id: id,
        state: state(current),
        taps: incident::taps(incident),
        raised_at_ms: incident.raised_at.unwrap_or_default().0,
        verified: incident.verified,
        silent: incident.silent,
        safe: incident::is_safe(incident),
        name: facts.caller().map_or(String::new(), |caller| caller.name.0.clone()),
        rider_id: match incident.party {
            Some(Party::Rider(rider)) => Some(rider),
            Some(Party::Driver(_)) | None => None,
        },
        driver_id: match incident.party {
            Some(Party::Driver(driver)) => Some(driver),
            Some(Party::Rider(_)) | None => None,
        },
        agent: decision.map(|decision| decision.agent.clone()),
        position: incident::best_fix(incident).map(position),
        unverified_position: incident.unverified_fix.as_ref().map(position),
        trip_id: car::trip(incident),
        car: car::last_fix(incident).map(|fix| api::IncidentCar {
            driver_id: fix.driver,
            position: car_position(&fix),
            address: (context.address)(fix.point),
            on_trip: fix.on_trip,
        }),
        tasks: tasks.collect(),
        address,
    }
}

pub(crate) fn car_position(fix: &CarFix) -> api::LastPosition {
    api::LastPosition { at: fix.point.into(), at_ms: fix.measured_at.0, accuracy_m: fix.accuracy_m }
}

fn position(Numbered { at, value, .. }: &Numbered<Fix>) -> api::LastPosition {
    api::LastPosition {
        at: value.point.into(),
        at_ms: value.measured_at(*at).0,
        accuracy_m: value.accuracy_m,
    }
}

/// Returns all that support sees of an incident. `events` are its entries without positions.
pub(crate) fn details(
    id: IncidentId,
    incident: &Incident,
    mut events: Vec<Entry>,
    context: &Context<'_>,
) -> api::IncidentDetails {
    events.sort_by_key(|entry| entry.at);
    let mut notes = Vec::new();
    let mut deliveries = Vec::new();
    let mut decisions = Vec::new();
    let mut latest_updates = BTreeMap::new();
    for Entry { at: WallMs(at_ms), kind, .. } in events {
        match kind {
            EntryKind::Raised(raised) => {
                notes.push(api::IncidentNote {
                    at_ms,
                    agent: None,
                    text: raised.text.0,
                    is_cut: false,
                });
            }
            EntryKind::Note { agent, text } => {
                notes.push(api::IncidentNote { at_ms, agent, text: text.0, is_cut: false });
            }
            EntryKind::Delivery(update) if update.is_update() => {
                latest_updates.insert(update.recipient.clone(), delivery(at_ms, update));
            }
            EntryKind::Delivery(other) => deliveries.push(delivery(at_ms, other)),
            EntryKind::Acknowledged { agent, taps } => decisions.push(api::IncidentDecision {
                at_ms,
                agent,
                state: api::IncidentState::Acknowledged,
                taps,
                reason: String::new(),
            }),
            EntryKind::Closed { agent, reason, taps } => decisions.push(api::IncidentDecision {
                at_ms,
                agent,
                state: api::IncidentState::Closed,
                taps,
                reason,
            }),
            EntryKind::Position(_)
            | EntryKind::Safe
            | EntryKind::Identified { .. }
            | EntryKind::LinksRevoked { .. }
            | EntryKind::TokenRevoked
            | EntryKind::Car(_)
            | EntryKind::Records { .. } => {}
        }
    }
    deliveries.extend(latest_updates.into_values());
    deliveries.sort_by_key(|delivery| delivery.at_ms);
    notes.retain(|note| !note.text.is_empty());
    api::IncidentDetails {
        incident: row(id, incident, context),
        caller: incident::caller(incident).as_ref().map(caller),
        battery_pct: incident.battery_pct.as_ref().map(|it| it.value),
        notes: keep_last(notes),
        deliveries: keep_last(deliveries),
        decisions: keep_last(decisions),
        link: None,
        update: None,
    }
}

fn delivery(at_ms: u64, delivery: Delivery) -> api::IncidentDelivery {
    api::IncidentDelivery {
        at_ms,
        node: delivery.node,
        action: action(delivery.action),
        update: delivery.is_update().then_some(delivery.turn.number),
        recipient: delivery.recipient,
        outcome: outcome(delivery.outcome),
        detail: delivery.detail,
    }
}

/// Keeps the last elements of a list.
fn keep_last<T>(mut all: Vec<T>) -> Vec<T> {
    all.drain(..all.len().saturating_sub(LISTED_MAX));
    all
}

fn caller(caller: &Caller) -> api::SosCaller {
    let contacts = caller.contacts.iter().map(|contact| api::SosContact {
        name: contact.name.0.as_str().into(),
        phone: contact.phone.0.as_str().into(),
    });
    api::SosCaller {
        name: caller.name.0.as_str().into(),
        phone: caller.phone.0.as_str().into(),
        other_name: caller.other_name.0.as_str().into(),
        trip_id: caller.trip.as_str().into(),
        vehicle: caller.vehicle.as_str().into(),
        plate: caller.plate.as_str().into(),
        destination: caller.destination.0.as_str().into(),
        language: caller.language.as_str().into(),
        contacts: contacts.collect(),
    }
}

/// Returns the points of a trail. `None` for other entries.
pub(crate) fn point(entry: &Entry) -> Option<api::IncidentPoint> {
    let fix = match &entry.kind {
        EntryKind::Position(fix) => Some(*fix),
        EntryKind::Raised(raised) => raised.fix,
        EntryKind::Note { .. }
        | EntryKind::Safe
        | EntryKind::Identified { .. }
        | EntryKind::Records { .. }
        | EntryKind::Delivery(_)
        | EntryKind::Acknowledged { .. }
        | EntryKind::LinksRevoked { .. }
        | EntryKind::TokenRevoked
        | EntryKind::Car(_)
        | EntryKind::Closed { .. } => None,
    };
    fix.map(|fix @ Fix { point, accuracy_m, .. }| api::IncidentPoint {
        n: entry.key.n,
        at: point.into(),
        accuracy_m,
        recorded_at_ms: fix.measured_at(entry.at).0,
    })
}
