//! Informs dispatch centres, contacts and support, and creates voice tasks for agents. The core
//! decides what is due. Each message has a task of its own, so that none waits for another.

use super::Sos;
use super::settings::ContactMethod;
use super::table::{StoredIncident, Table};
use connectors::notifications::{
    Budget, Channel, Delivered, Failed, Notification, Recipient, Service,
};
use connectors::sos::RESPONSE_TIMEOUT;
use domain::seeded_bugs::SeededBug;
use domain::sos::incident::best_fix;
use domain::sos::incident::contacts::InformedContacts;
use domain::sos::incident::escalation::{Due, due, is_responsible, order, rank};
use domain::sos::incident::{self, State, car, is_anonymous, lacks_records, state};
use forwarding::metrics::gauge;
use proto::quota::Holder;
use proto::record::Phone;
use proto::record::people::party::Party;
use proto::record::sos::incident::{
    Action, DETAIL_MAX, Delivery, DeliveryOutcome, DeliverySequence, EntryKind, Incident, cut,
};
use proto::{IncidentId, MonoMs, Scope, WallMs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::timeout;

/// How often a node looks for what is due. New entries wake it at once.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pauses after failures, in milliseconds. The last one repeats.
const RETRY_DELAYS_MS: [u64; 4] = [1_000, 2_000, 4_000, 5_000];
/// How long the first messages wait for the records of the caller, in milliseconds. They usually
/// take a few. After that time, the other nodes read them too.
const RECORDS_WAIT_MS: u64 = 500;
/// The pause after a refusal. An operator may correct the settings meanwhile.
const REFUSED_RETRY_DELAY_MS: u64 = 60_000;
/// How long a message is of use, in milliseconds. A service does not deliver it later.
const MESSAGE_TTL_MS: u64 = 3_600_000;

/// A message that this node sends, by incident, action, recipient and turn.
type DeliveryKey = (IncidentId, Action, String, DeliverySequence);

fn delivery_key(id: IncidentId, due: &Due) -> DeliveryKey {
    (id, due.action, due.recipient.clone(), due.turn)
}

/// The state of such a message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempt {
    failures: usize,
    /// When it is tried next. `None` while a try is under way.
    next_at: Option<MonoMs>,
}

pub(crate) type Attempts = BTreeMap<DeliveryKey, Attempt>;

/// Does what is due until the service ends.
pub(crate) async fn run(sos: Weak<Sos>) {
    loop {
        let Some(sos) = sos.upgrade() else { return };
        start_due_actions(&sos);
        let woken = sos.wake.notified();
        let _or_time = timeout(POLL_INTERVAL, woken).await;
    }
}

/// Starts all that this node must do now.
fn start_due_actions(sos: &Arc<Sos>) {
    let now = sos.clock.mono();
    let live: BTreeSet<_> = sos.live_members().into_iter().collect();
    let settings = sos.settings.load();
    let mut all = Vec::new();
    let mut open = BTreeSet::new();
    let mut table = sos.store.table();
    let representative = representative(&table);
    let newest = newest_by_caller(&table);
    let mut unread = Vec::new();
    let mut cars_to_locate = Vec::new();
    for (id, known) in table.open() {
        open.insert(id);
        let order = order(id, &live);
        let ages = known.local_times.ages(now);
        let accepted = known.local_times.accepted;
        let lacks_records = sos.can_read_records() && lacks_records(&known.incident);
        let verified_ms = ages.verified_ms.unwrap_or(0);
        if lacks_records && (accepted || verified_ms >= RECORDS_WAIT_MS) {
            unread.push(id);
        }
        if lacks_records && verified_ms < RECORDS_WAIT_MS {
            continue; // the first messages should have name and plate
        }
        let is_spoken_for = is_anonymous(&known.incident) && Some(id) != representative;
        if car::is_lookup_due(&known.incident, ages, rank(sos.node(), &order)) {
            cars_to_locate.push(id);
        }
        let phone = best_fix(&known.incident).map(|fix| fix.value.point);
        let car = car::last_fix(&known.incident).map(|fix| fix.point);
        let places: Vec<_> = phone.into_iter().chain(car).collect();
        let mut recipients = settings.recipients(&places, |service| sos.has_channel(service));
        if known.incident.party.and_then(|party| newest.get(&party)).is_some_and(|it| it.1 != id) {
            recipients.centres_with_updates.clear();
        }
        for due in due(&known.incident, &recipients, ages) {
            if is_spoken_for && due.action == Action::InformSupport {
                continue;
            }
            let is_left = sos.seeded_bugs.has(SeededBug::SosNoTakeover) && !accepted;
            let can = due.action != Action::InformContact || sos.has_channel(Service::Sms);
            if can
                && !is_left
                && is_responsible(&known.incident, &due, sos.node(), accepted, &order)
            {
                all.push((id, due));
            }
        }
    }
    for id in cars_to_locate {
        table.record_car_lookup(id, now);
        tokio::spawn(Arc::clone(sos).follow_car(id));
    }
    sos.metrics.open_incidents.set(gauge(open.len()));
    sos.metrics.anonymous_incidents.set(gauge(table.count_anonymous()));
    let mut attempts = sos.attempts.lock();
    attempts.retain(|(id, ..), _| open.contains(id));
    let all = within_limits(all, &table, &attempts, sos.clock.wall());
    drop(table);
    read_records(sos, &unread, now);
    for (id, due) in all {
        let attempt = Attempt { failures: 0, next_at: Some(now) };
        let attempt = attempts.entry(delivery_key(id, &due)).or_insert(attempt);
        if attempt.next_at.is_some_and(|at| at <= now) {
            attempt.next_at = None;
            tokio::spawn(run_action(Arc::clone(sos), id, due));
        }
    }
}

/// Returns the anonymous incident whose messages to support stand for all anonymous ones. Otherwise
/// a stranger could ring the phones of staff a thousand times. It stays the same until an agent
/// takes it over, and then the next one follows.
fn representative(table: &Table) -> Option<IncidentId> {
    let waiting = table.open().filter(|(_, known)| {
        is_anonymous(&known.incident) && state(&known.incident) == State::Open
    });
    let rank = |(id, known): &(IncidentId, &StoredIncident)| {
        let mut deliveries = known.incident.deliveries.keys();
        (!deliveries.any(|(action, _)| *action == Action::InformSupport), *id)
    };
    waiting.min_by_key(rank).map(|(id, _)| id)
}

/// Returns the newest open incident of each caller. Only that one sends updates to dispatch
/// centres, so that a caller cannot multiply them. One from a revoked token may be a thief's, and
/// displaces no other.
fn newest_by_caller(table: &Table) -> BTreeMap<Party, (Option<WallMs>, IncidentId)> {
    let mut newest = BTreeMap::new();
    for (id, StoredIncident { incident, .. }) in table.open() {
        let Some(party) = incident.party else { continue };
        let rank = (incident.raised_at.filter(|_| incident.revoked_token_at.is_none()), id);
        newest.entry(party).and_modify(|it| *it = rank.max(*it)).or_insert(rank);
    }
    newest
}

/// Starts to read the records of callers, unless that is under way or has just failed.
fn read_records(sos: &Arc<Sos>, unread: &[IncidentId], now: MonoMs) {
    let mut lookups = sos.lookups.lock();
    lookups.retain(|id, next_at| next_at.is_none() || unread.contains(id));
    for id in unread.iter().copied() {
        let next_at = lookups.entry(id).or_insert(Some(now));
        if next_at.take_if(|at| *at <= now).is_none() {
            continue;
        }
        let sos = Arc::clone(sos);
        tokio::spawn(async move {
            if let Err(refusal) = Arc::clone(&sos).add_records(id).await {
                tracing::debug!(
                    incident = %id, error = %refusal,
                    "failed to read emergency caller's records; will retry"
                );
            }
            let next_at = sos.clock.mono().plus_ms(RETRY_DELAYS_MS[0]);
            sos.lookups.lock().insert(id, Some(next_at));
        });
    }
}

/// Returns what is due, without messages to further contacts of callers who had many informed.
fn within_limits(
    all: Vec<(IncidentId, Due)>,
    table: &Table,
    attempts: &Attempts,
    now: WallMs,
) -> Vec<(IncidentId, Due)> {
    let is_new = |(id, due): &(IncidentId, Due)| {
        due.action == Action::InformContact && !attempts.contains_key(&delivery_key(*id, due))
    };
    if !all.iter().any(is_new) {
        return all;
    }
    let party = |id| table.get(id).and_then(|known| known.incident.party);
    let mut informed = InformedContacts::default();
    table.iter().for_each(|(id, known)| informed.add_incident(id, &known.incident, now));
    // Other nodes do not know yet of the messages that are under way.
    for (id, action, phone, _) in attempts.keys() {
        if *action == Action::InformContact {
            informed.add(*id, party(*id), phone);
        }
    }
    let admitted = all.iter().map(move |(id, due)| {
        due.action != Action::InformContact
            || table
                .get(*id)
                .is_some_and(|known| informed.admit(*id, &known.incident, &due.recipient))
    });
    let admitted: Vec<bool> = admitted.collect();
    let all = all.into_iter().zip(admitted);
    all.filter_map(|(due, is_admitted)| is_admitted.then_some(due)).collect()
}

/// Does one thing, and notes how it ended.
async fn run_action(sos: Arc<Sos>, id: IncidentId, due: Due) {
    let result = match due.action.task() {
        // A task is delivered when it is in the list.
        Some(_) => Ok(Delivered::Sent),
        None => send_message(&sos, id, &due).await,
    };
    if let Ok(sent @ Delivered::Queued(_)) = &result {
        tokio::spawn(note_undelivered(Arc::clone(&sos), id, due.clone(), *sent));
    }
    let Due { action, recipient, turn, .. } = due;
    let (outcome, detail) = match &result {
        Ok(Delivered::Sent | Delivered::Queued(_)) => (DeliveryOutcome::Sent, String::new()),
        Ok(Delivered::Confirmed) => (DeliveryOutcome::Confirmed, String::new()),
        Err(error) => (DeliveryOutcome::Failed, cut(&error.to_string(), DETAIL_MAX).to_owned()),
    };
    sos.metrics.count_delivery(action.as_str(), outcome_label(outcome));
    let job = (id, action, recipient.clone(), turn);
    let is_first_failure = {
        let now = sos.clock.mono();
        let mut attempts = sos.attempts.lock();
        let Some(attempt) = attempts.get_mut(&job) else { return }; // the incident is closed
        let pause_ms = match &result {
            Ok(_) => None,
            Err(error) if error.is_retryable() => {
                Some(RETRY_DELAYS_MS[attempt.failures.min(RETRY_DELAYS_MS.len() - 1)])
            }
            Err(_) => Some(REFUSED_RETRY_DELAY_MS),
        };
        attempt.next_at = pause_ms.map(|ms| now.plus_ms(ms));
        attempt.failures += 1;
        attempt.failures == 1
    };
    if let Err(error) = result.as_ref().map_err(|error| error.to_string())
        && is_first_failure
    {
        let action = action.as_str();
        tracing::warn!(incident = %id, action, error, "failed to deliver emergency message; will retry");
    }
    if result.is_ok() || is_first_failure {
        let node = sos.node();
        let delivery = Delivery { node, action, recipient, turn, outcome, detail };
        let noted = sos.write(id, |_| Ok(vec![EntryKind::Delivery(delivery)])).await;
        if let Err(refusal) = noted {
            tracing::warn!(
                incident = %id, error = %refusal,
                "failed to record delivery of emergency message; it may be sent again"
            );
            if let Some(attempt) = sos.attempts.lock().get_mut(&job) {
                attempt.next_at = Some(sos.clock.mono().plus_ms(RETRY_DELAYS_MS[0]));
            }
        }
    }
}

/// Counts an SMS that was accepted but not delivered. If it was for a contact, the incident gets a
/// note, so that an agent calls them. Support is informed again anyway, until somebody responds.
async fn note_undelivered(sos: Arc<Sos>, id: IncidentId, due: Due, sent: Delivered) {
    let Some(error) = sos.channels.undelivered(None, sent).await else { return };
    let Due { action, recipient, turn, .. } = due;
    sos.metrics.count_delivery(action.as_str(), outcome_label(DeliveryOutcome::Failed));
    if action != Action::InformContact {
        return;
    }
    let delivery = Delivery {
        node: sos.node(),
        action,
        recipient,
        // Within one turn, a success outranks a failure. A later turn also rules out a repeat.
        turn: DeliverySequence { number: turn.number + 1, ..turn },
        outcome: DeliveryOutcome::Failed,
        detail: cut(&error.to_string(), DETAIL_MAX).to_owned(),
    };
    if let Err(refusal) = sos.write(id, |_| Ok(vec![EntryKind::Delivery(delivery)])).await {
        tracing::warn!(incident = %id, error = %refusal, "failed to record an undelivered SMS");
    }
}

const fn outcome_label(outcome: DeliveryOutcome) -> &'static str {
    match outcome {
        DeliveryOutcome::Failed => "failed",
        DeliveryOutcome::Sent => "sent",
        DeliveryOutcome::Confirmed => "confirmed",
    }
}

/// Sends one message.
async fn send_message(sos: &Sos, id: IncidentId, due: &Due) -> Result<Delivered, Failed> {
    let gone = || Failed::NotSent("the incident or its recipient is not known any more".to_owned());
    let incident =
        sos.store.table().get(id).map(|known| known.incident.clone()).ok_or_else(gone)?;
    let settings = sos.settings.load_full();
    let person = settings.person(&due.recipient).map(|person| &person.contact_method);
    let own =
        settings.centres.iter().map(|centre| &centre.client).find(|it| it.name == due.recipient);
    let (recipient, own) = match (due.action, person) {
        (Action::InformContact, _) => (Recipient::Phone(Phone(due.recipient.clone())), None),
        (Action::InformSupport, Some(ContactMethod::Service(recipient))) => {
            (recipient.clone(), None)
        }
        (Action::InformSupport, Some(ContactMethod::Url(url))) => {
            (Recipient::Centre(due.recipient.clone()), Some(url))
        }
        (Action::InformSupport, None) => return Err(gone()),
        (
            Action::InformCentre
            | Action::CheckCaller
            | Action::FindCaller
            | Action::CallCentre
            | Action::CallContacts,
            _,
        ) => (Recipient::Centre(due.recipient.clone()), own),
    };
    let notification = notification(sos, id, &incident, due, recipient);
    let key = due.key(id);
    let sending = match (&sos.simulated, own) {
        (Some(all), _) => all.deliver(&key, &notification),
        (None, Some(centre)) => centre.deliver(&key, &notification),
        (None, None) => sos.channels.deliver(&key, &notification),
    };
    let sent = timeout(RESPONSE_TIMEOUT, sending).await;
    sent.unwrap_or_else(|_| Err(Failed::NoResponse("no response in time".to_owned())))
}

/// Returns the message about an incident.
fn notification(
    sos: &Sos,
    id: IncidentId,
    incident: &Incident,
    due: &Due,
    recipient: Recipient,
) -> Notification {
    let language = incident::caller(incident).map(|caller| caller.language).unwrap_or_default();
    let language = if language.is_empty() { "en" } else { &language };
    let text = sos.message_text(id, incident, due.action);
    let caller =
        incident.party.map_or_else(|| Holder::named(Scope::All, "gateway"), Holder::person);
    let budget = if due.action != Action::InformContact {
        Budget::Unlimited
    } else if incident::is_stored_contact(incident, &due.recipient) {
        Budget::StoredContacts(caller)
    } else {
        Budget::ClaimedContacts(caller)
    };
    let valid_until = sos.clock.wall().plus_ms(MESSAGE_TTL_MS);
    let mut notification = Notification::new(recipient, budget, language, text, valid_until);
    notification.title = "Emergency".to_owned();
    notification.data =
        [("notice", "emergency".to_owned()), ("incident_id", id.to_string())].into();
    if matches!(notification.recipient, Recipient::Centre(_)) {
        let update = (due.action == Action::InformCentre).then_some(due.turn.number);
        let details = api::IncidentDetails { update, ..sos.details_view(id, incident, Vec::new()) };
        notification.incident = serde_json::to_value(details).ok();
    }
    notification
}
