//! What must be done about an incident, and when. Each node decides for itself, so two nodes may do
//! the same. Both then use the same idempotency key, and the recipient drops the second message.
//!
//! | after | condition | action |
//! |---|---|---|
//! | 0 s | valid token | inform dispatch centres and emergency contacts |
//! | 0 s | no valid token | task: check the caller |
//! | 0, 15, 30, 45 s | not taken over | inform the next tier of support |
//! | 60 s, and each minute | not taken over | inform all tiers, 100 times at most |
//! | 5 s | valid token, no centre has confirmed | task: call the emergency number |
//! | 5 s | the message to a contact has failed | task: call the contacts |
//! | 60 s without a position | caller not safe | task: find the caller |
//! | each 10 s, and after 10 minutes each minute | a centre has confirmed | update that centre |

use super::{
    State, caller, has_confirmed, is_centre_informed, is_safe, last_of_phone, progress, state,
    unreached_contacts,
};
use proto::record::sos::incident::{Action, DeliveryOutcome, DeliverySequence, Incident};
use proto::slot::frozen_hash;
use proto::{IncidentId, NodeId};
use std::collections::BTreeSet;

/// How long a dispatch centre may take to confirm. A repeat has begun by then.
const CONFIRM_TIMEOUT_MS: u64 = 5_000;
/// How long each tier of support has to read a message, before the next tier is informed.
const TIER_TIMEOUT_MS: u64 = 15_000;
/// The tiers that are informed one after the other. Later ones are informed with all others.
const SEQUENTIAL_TIERS: u32 = 4;
/// How often all tiers are informed, and how many times.
const ALL_TIERS_INTERVAL_MS: u64 = 60_000;
const ALL_TIERS_REPEATS: u32 = 100;
/// How long a phone may send no position. 120 positions are missing then.
const PHONE_SILENCE_MAX_MS: u64 = 60_000;
/// How long each further member waits for the members before it. A usual delivery takes less.
pub(super) const TAKEOVER_MS: u64 = 2_000;
/// A dispatch centre gets this many updates at the short interval, which lasts for ten minutes.
const FAST_UPDATES: u32 = 60;
const FAST_UPDATE_INTERVAL_MS: u64 = 10_000;
const SLOW_UPDATE_INTERVAL_MS: u64 = 60_000;
/// Maximum number of updates to a centre. The last one is due after seven and a half hours.
const UPDATES_MAX: u32 = 500;

/// Whom the settings name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recipients {
    /// The names of the dispatch centres that serve the place of the caller or of their car.
    pub centres: Vec<String>,
    /// The names of all centres that take updates. A centre keeps an incident that leaves its area.
    pub centres_with_updates: Vec<String>,
    /// The names of the people of each tier of support, the first tier first.
    pub tiers: Vec<Vec<String>>,
}

/// How long the state of an incident has lasted, by the clock of one node, in milliseconds. After a
/// restart the node begins again at 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Ages {
    /// Since it is not closed. It is never less than [`open_for_ms`], also after a restart.
    pub open_ms: u64,
    /// Since a request had a valid token. `None` if none had.
    pub verified_ms: Option<u64>,
    /// Since the last new entry of the phone.
    pub silent_ms: u64,
    /// Since this node last tried to locate the car, or received its position from another node.
    pub car_lookup_ms: u64,
}

/// Something that must be done.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Due {
    pub action: Action,
    /// Who is informed; empty for a task.
    pub recipient: String,
    /// Which delivery it is.
    pub turn: DeliverySequence,
    /// How long it has been due.
    pub for_ms: u64,
}

impl Due {
    /// Returns the idempotency key. It is the same on all nodes.
    pub fn key(&self, incident: IncidentId) -> String {
        let Self { action, recipient, turn: DeliverySequence { round, number }, .. } = self;
        let action = action.as_str();
        let reminder = if *number == 0 { String::new() } else { format!("/{number}") };
        format!("{incident}/{action}/{recipient}/{round}{reminder}")
    }
}

/// Returns all that must be done now, the most urgent first, without what has succeeded.
pub fn due(incident: &Incident, recipients: &Recipients, ages: Ages) -> Vec<Due> {
    let state = state(incident);
    if state == State::Closed {
        return Vec::new();
    }
    let round = incident.closed.taps;
    let mut all = Vec::new();
    let mut add = |action, recipient: &str, number, for_ms| {
        let turn = DeliverySequence { round, number };
        all.push(Due { action, recipient: recipient.to_owned(), turn, for_ms });
    };
    if let Some(verified_ms) = ages.verified_ms {
        for centre in &recipients.centres {
            add(Action::InformCentre, centre, 0, verified_ms);
        }
        let update = latest_update(ages.open_ms);
        for centre in &recipients.centres_with_updates {
            if update > 0 && has_confirmed(incident, centre) {
                add(Action::InformCentre, centre, update, ages.open_ms - update_due_ms(update));
            }
        }
        let timeout_ms = if recipients.centres.is_empty() { 0 } else { CONFIRM_TIMEOUT_MS };
        if verified_ms >= timeout_ms && !is_centre_informed(incident) {
            add(Action::CallCentre, "", 0, verified_ms - timeout_ms);
        }
        let contacts = caller(incident).into_iter().flat_map(|caller| caller.contacts);
        for contact in contacts.filter(|contact| !contact.phone.0.is_empty()) {
            add(Action::InformContact, &contact.phone.0, 0, verified_ms);
        }
        if verified_ms >= CONFIRM_TIMEOUT_MS && !unreached_contacts(incident).is_empty() {
            add(Action::CallContacts, "", 0, verified_ms - CONFIRM_TIMEOUT_MS);
        }
    } else {
        add(Action::CheckCaller, "", 0, ages.open_ms);
    }
    if state == State::Open {
        for (number, tier, for_ms) in tiers(recipients, ages.open_ms) {
            tier.iter().for_each(|name| add(Action::InformSupport, name, number, for_ms));
        }
    }
    if ages.silent_ms >= PHONE_SILENCE_MAX_MS && !is_safe(incident) {
        let last = last_of_phone(incident).unwrap_or(0);
        add(Action::FindCaller, "", last, ages.silent_ms - PHONE_SILENCE_MAX_MS);
    }
    all.retain(|due| {
        let progress = progress(incident, due.action, &due.recipient);
        progress.is_none_or(|known| {
            known.turn < due.turn
                || known.turn == due.turn && known.outcome == DeliveryOutcome::Failed
        })
    });
    all
}

/// Returns the tiers to inform after `open_ms`, each with the number of its message, and for how
/// long it has been due.
fn tiers(recipients: &Recipients, open_ms: u64) -> Vec<(u32, &[String], u64)> {
    let minutes =
        u32::try_from(open_ms / ALL_TIERS_INTERVAL_MS).unwrap_or(u32::MAX).min(ALL_TIERS_REPEATS);
    if minutes > 0 {
        let for_ms = open_ms - ALL_TIERS_INTERVAL_MS * u64::from(minutes);
        let number = SEQUENTIAL_TIERS - 1 + minutes;
        return recipients.tiers.iter().map(|tier| (number, tier.as_slice(), for_ms)).collect();
    }
    let in_turn = (0..SEQUENTIAL_TIERS).zip(&recipients.tiers);
    let begun = in_turn.filter_map(|(number, tier)| {
        let for_ms = open_ms.checked_sub(TIER_TIMEOUT_MS * u64::from(number))?;
        Some((number, tier.as_slice(), for_ms))
    });
    begun.collect()
}

/// Returns the number of the latest update that is due after `open_ms`; 0 before the first one.
/// Nodes derive it from the incident's age, so that they agree on its idempotency key.
fn latest_update(open_ms: u64) -> u32 {
    let fast_ms = open_ms.min(update_due_ms(FAST_UPDATES));
    let number = fast_ms / FAST_UPDATE_INTERVAL_MS + (open_ms - fast_ms) / SLOW_UPDATE_INTERVAL_MS;
    u32::try_from(number).unwrap_or(u32::MAX).min(UPDATES_MAX)
}

/// Returns the incident's age at which an update is due, in milliseconds.
fn update_due_ms(number: u32) -> u64 {
    let fast = number.min(FAST_UPDATES);
    u64::from(fast) * FAST_UPDATE_INTERVAL_MS + u64::from(number - fast) * SLOW_UPDATE_INTERVAL_MS
}

/// Returns for how long an incident has been open at least, in milliseconds: until the last message
/// to support or to a centre. The next one has a higher number, and is due after more time.
pub fn open_for_ms(incident: &Incident) -> u64 {
    let last_number = |wanted: Action| {
        let sent = incident.deliveries.iter().filter(|((action, _), progress)| {
            *action == wanted && progress.turn.round == incident.closed.taps
        });
        sent.map(|(_, progress)| progress.turn.number).max().unwrap_or(0)
    };
    let reminder = last_number(Action::InformSupport);
    let reminder_ms = match reminder.checked_sub(SEQUENTIAL_TIERS - 1) {
        None | Some(0) => TIER_TIMEOUT_MS * u64::from(reminder),
        Some(minutes) => ALL_TIERS_INTERVAL_MS * u64::from(minutes),
    };
    reminder_ms.max(update_due_ms(last_number(Action::InformCentre)))
}

/// Returns the live members in the order in which they take over the deliveries of an incident.
pub fn order(incident: IncidentId, live: &BTreeSet<NodeId>) -> Vec<NodeId> {
    let place = |node: &NodeId| {
        frozen_hash(&[&incident.to_raw().to_be_bytes()[..], &node.0.to_be_bytes()].concat())
    };
    let mut order: Vec<NodeId> = live.iter().copied().collect();
    order.sort_by_key(place);
    order
}

/// Returns how many nodes come before `me` in an [`order`].
pub fn rank(me: NodeId, order: &[NodeId]) -> u64 {
    order.iter().take_while(|node| **node != me).count() as u64
}

/// Returns true if a node must do this now. `accepted` is true at the node that the phone has sent
/// the tap to. It acts at once, and the others take over in their `order`.
///
/// After a failure, one of the nodes that have failed repeats it. The members also try it one after
/// the other, because the fault may be on the side of that node.
pub fn is_responsible(
    incident: &Incident,
    due: &Due,
    me: NodeId,
    accepted: bool,
    order: &[NodeId],
) -> bool {
    let progress = progress(incident, due.action, &due.recipient);
    // How many turns have begun since the first one of this node.
    let turns = (due.for_ms / TAKEOVER_MS).checked_sub(rank(me, order) + 1);
    match progress.filter(|known| known.turn == due.turn) {
        Some(known) => {
            let failed = order.iter().filter(|node| known.failed.contains(node)).min();
            let is_my_turn = turns.is_some_and(|turns| turns.is_multiple_of(order.len() as u64));
            failed.or(order.first()) == Some(&me) || is_my_turn
        }
        None => accepted || turns.is_some(),
    }
}
