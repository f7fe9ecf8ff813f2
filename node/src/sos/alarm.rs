//! Incidents that begin without an app's emergency button. The app has asked a rider whether they
//! are safe, and they ask for help or do not answer.

use super::table::StoredIncident;
use super::{Origin, Sender, Sos, SosCaller, records};
use actors::deps::{Alarm, Alarms};
use domain::sos::safety::Sign;
use ledger::BoxFuture;
use proto::code::{Code, Refusal};
use proto::record::notifications::Private;
use proto::record::people::party::Party;
use proto::record::sos::incident::{Caller, Entry, EntryKey, EntryKind, Fix, PHONE, Raised};
use proto::slot::frozen_hash;
use proto::{IncidentId, TripId};

/// The author of notes about the answers of riders.
const AUTHOR: &str = "safety check";
/// While this node has reported more riders who do not answer, it reports no further ones. In a
/// blocked city there may be thousands, and real callers need the quota.
const PENDING_MAX: usize = 100;

impl Alarms for Sos {
    fn raise(&self, alarm: Alarm) -> BoxFuture<'_, Result<IncidentId, Refusal>> {
        Box::pin(self.report(alarm))
    }

    fn is_safe(&self, trip: TripId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // Most riders answer in time, and have no incident.
            let (Some(id), _) = self.incidents_of(trip, false) else { return };
            let noted = self.note(id, AUTHOR, "The rider answers that they are safe.").await;
            if let Err(refusal) = noted {
                tracing::warn!(
                    incident = %id, error = %refusal,
                    "failed to record that rider is safe"
                );
            }
        })
    }
}

impl Sos {
    /// Returns the last incident of alarms about a trip, if there was any, and the id of the next
    /// one. The driver cannot guess them, because only nodes know the source.
    fn incidents_of(&self, trip: TripId, wants_help: bool) -> (Option<IncidentId>, IncidentId) {
        let source = self.store.source().to_be_bytes();
        let trip = trip.to_raw().to_be_bytes();
        let table = self.store.table();
        let mut last = None;
        let mut number = 0_u32;
        loop {
            let half = |part: u8| {
                let rest = [&[u8::from(wants_help), part][..], &number.to_be_bytes()].concat();
                u128::from(frozen_hash(&[&source[..], &trip, &rest].concat()))
            };
            let id = IncidentId::from_raw(half(0) << 64 | half(1));
            if table.get(id).is_none() {
                return (last, id);
            }
            last = Some(id);
            number += 1;
        }
    }

    /// Records that a rider does not answer. Returns false if too many such incidents are open.
    fn may_report(&self, id: IncidentId) -> bool {
        let table = self.store.table();
        let mut pending = self.pending.lock();
        pending.retain(|id| table.get(*id).is_some_and(StoredIncident::is_open));
        pending.len() < PENDING_MAX && pending.insert(id)
    }

    /// Begins an incident, as if the phone had sent a tap. If the rider does not answer, it counts
    /// as one without a valid token: an agent then decides whom to inform. Repeats at this node get
    /// the same incident until an agent has closed it.
    async fn report(&self, alarm: Alarm) -> Result<IncidentId, Refusal> {
        let (last, id) = self.incidents_of(alarm.trip.id, alarm.wants_help);
        let is_open =
            |id: &IncidentId| self.store.table().get(*id).is_some_and(StoredIncident::is_open);
        if let Some(open) = last.filter(is_open) {
            return Ok(open);
        }
        let rider = Party::Rider(alarm.trip.rider);
        let caller = alarm.wants_help.then_some(SosCaller { party: Some(rider) });
        if caller.is_none() && !self.may_report(id) {
            let detail = "too many incidents of riders who do not answer are open";
            return Err(Refusal::new(Code::RateLimited, detail));
        }
        let key = EntryKey { incident: id, source: PHONE, n: 0 };
        let (raised, records) = initial_entries(alarm);
        let entry = Entry { key, at: self.clock.wall(), kind: EntryKind::Raised(Box::new(raised)) };
        let sender = Sender { caller, origin: Origin::Cluster(Box::new(records)) };
        match self.accept_entries(id, vec![entry], sender).await? {
            0 => Err(Refusal::new(Code::Retry, "no disk has confirmed it in time")),
            _ => Ok(id),
        }
    }
}

/// Returns the tap, and what the cluster knows of the ride.
fn initial_entries(alarm: Alarm) -> (Raised, Caller) {
    let Alarm { trip, car, sign, wants_help, contacts, language } = alarm;
    let response = match wants_help {
        true => "The rider asks for help.",
        false => "The rider does not answer whether they are safe.",
    };
    let why = match sign {
        Some(Sign::NotStarted) => " The driver has arrived at another place.",
        Some(Sign::Detour) => " The car drives away from the destination.",
        Some(Sign::Late) => " The ride takes much longer than expected.",
        Some(Sign::Stopped) => " The car stands still on the way.",
        None => "",
    };
    let raised = Raised {
        fix: car.map(|car| Fix { point: car.point, accuracy_m: car.accuracy_m }),
        text: Private(format!("{response}{why}")),
        ..Raised::default()
    };
    (
        raised,
        Caller { language, contacts, ..records::caller_from_trip(&trip, Party::Rider(trip.rider)) },
    )
}
