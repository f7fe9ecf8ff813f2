//! Incidents that begin without an upload from a phone. The app has asked a rider whether they
//! are safe, and they ask for help or do not answer. Or a driver has pressed SOS in a tracker app.

use super::table::StoredIncident;
use super::{EntryOrigin, Sender, Sos, SosCaller, records};
use actors::deps::{Alarm, Alarms};
use domain::sos::safety::Sign;
use ledger::BoxFuture;
use proto::code::{Code, Refusal};
use proto::quota::{FairPool, Holder, Permit};
use proto::record::logins::Digest;
use proto::record::notifications::Private;
use proto::record::people::party::Party;
use proto::record::sos::incident::{
    Caller, Entry, EntryKey, EntryKind, Fix, PHONE, Raised, RangeSet,
};
use proto::{DriverId, IncidentId, TripId, WallMs};
use std::collections::BTreeMap;

/// The author of notes about the answers of riders.
const AUTHOR: &str = "safety check";
/// Maximum number of open incidents of riders who do not answer that this node begins. In a blocked
/// city there may be thousands, and support must still find the real callers.
const UNANSWERED_MAX: usize = 100;
/// Alarms of a tracker app within this time count as one tap, in milliseconds.
const TRACKER_REPEAT_MS: u64 = 60_000;

/// The open incidents that alarms have begun at this node.
pub(super) struct OpenAlarms {
    /// By trip, and by whether the rider has asked for help. Those who have need no permit.
    incidents: BTreeMap<(TripId, bool), (IncidentId, Option<Permit>)>,
    unanswered: FairPool,
}

impl Default for OpenAlarms {
    fn default() -> Self {
        Self { incidents: BTreeMap::new(), unanswered: FairPool::new(UNANSWERED_MAX) }
    }
}

impl Alarms for Sos {
    fn raise(&self, alarm: Alarm) -> BoxFuture<'_, Result<IncidentId, Refusal>> {
        Box::pin(self.report(alarm))
    }

    fn is_safe(&self, trip: TripId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // Most riders answer in time, and have no incident.
            let open = self.alarms.lock().incidents.get(&(trip, false)).map(|(id, _)| *id);
            let Some(id) = open else { return };
            let noted = self.add_note(id, AUTHOR, "The rider answers that they are safe.").await;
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
    /// Raises the emergency of a driver who has pressed SOS in a tracker app, or adds the app's
    /// position to that emergency while it is open. Returns once a disk has it.
    ///
    /// The app names no incident. So the id is a hash of its secret key and the hour, on which all
    /// nodes agree, and which nobody else can guess. So an incident gets positions for at least an
    /// hour.
    pub async fn report_from_tracker(
        &self,
        key: &str,
        driver: DriverId,
        is_alarm: bool,
        fix: Option<Fix>,
    ) -> Result<(), Refusal> {
        let at = self.clock.wall();
        let party = Party::Driver(driver);
        let [current, previous] = [0, 1].map(|ago| {
            let hour = (at.0 / 3_600_000).saturating_sub(ago);
            let half = |n: u8| u128::from(Digest::of(&format!("{key} {hour} {n}")).prefix());
            IncidentId::from_raw(half(0) << 64 | half(1))
        });
        let is_open = |id| self.store.table().get(id).is_some_and(StoredIncident::is_open);
        let id = if is_open(previous) { previous } else { current };
        if !is_alarm && !is_open(id) {
            return Ok(());
        }
        let known = self.summary(id).unwrap_or_default();
        let n = known.known.get(&PHONE).and_then(RangeSet::last).map_or(0, |last| last + 1);
        let repeated =
            known.last_tap.filter(|tap| is_open(id) && at.since(tap.at) < TRACKER_REPEAT_MS);
        let kind = match (is_alarm && repeated.is_none(), fix) {
            (false, Some(fix)) => EntryKind::Position(fix),
            (false, None) => return Ok(()),
            // The app dials no number, and a call from support could endanger the driver.
            (true, _) => {
                EntryKind::Raised(Box::new(Raised { silent: true, fix, ..Raised::default() }))
            }
        };
        let entry = Entry { key: EntryKey { incident: id, source: PHONE, n }, at, kind };
        let holder = Holder::person(party);
        let origin = EntryOrigin::Request { address: holder, token: Some(holder) };
        let sender = Sender { caller: Some(SosCaller::Person(party)), origin };
        match self.accept_entries(id, vec![entry], sender).await? {
            0 => Err(Refusal::new(Code::Retry, "no disk has confirmed it in time")),
            _ => Ok(()),
        }
    }

    /// Returns the open incident of an alarm, or a new id. That is random, so nobody can write to
    /// the incident before the alarm does.
    fn incident_of(&self, alarm: &Alarm) -> Result<IncidentId, Refusal> {
        let table = self.store.table();
        let mut alarms = self.alarms.lock();
        // An incident that is not in the table is being written.
        alarms.incidents.retain(|_, (id, _)| table.get(*id).is_none_or(StoredIncident::is_open));
        let key = (alarm.trip.id, alarm.wants_help);
        if let Some((id, _)) = alarms.incidents.get(&key) {
            return Ok(*id);
        }
        let permit = (!alarm.wants_help).then(|| {
            let detail = "too many incidents of riders who do not answer are open";
            let rider = Holder::person(Party::Rider(alarm.trip.rider));
            alarms
                .unanswered
                .try_acquire(rider)
                .ok_or_else(|| Refusal::new(Code::RateLimited, detail))
        });
        let mut bytes = [0; 16];
        self.rng.fill_secret(&mut bytes);
        let id = IncidentId::from_raw(u128::from_be_bytes(bytes));
        alarms.incidents.insert(key, (id, permit.transpose()?));
        Ok(id)
    }

    /// Begins an incident, as if the phone had sent a tap. If the rider does not answer, it counts
    /// as one without a valid token: an agent then decides whom to inform. Repeats at this node get
    /// the same incident until an agent has closed it. Each repeat also waits until a disk has the
    /// tap.
    async fn report(&self, alarm: Alarm) -> Result<IncidentId, Refusal> {
        let id = self.incident_of(&alarm)?;
        let alarm_key = (alarm.trip.id, alarm.wants_help);
        let caller = alarm.wants_help.then_some(SosCaller::Person(Party::Rider(alarm.trip.rider)));
        let key = EntryKey { incident: id, source: PHONE, n: 0 };
        let at = self.clock.wall();
        let (raised, records) = initial_entries(alarm, at);
        let entry = Entry { key, at, kind: EntryKind::Raised(Box::new(raised)) };
        let sender = Sender { caller, origin: EntryOrigin::Cluster(Box::new(records)) };
        let copies = self.accept_entries(id, vec![entry], sender).await;
        if self.summary(id).is_none() {
            self.alarms.lock().incidents.remove(&alarm_key);
        }
        match copies? {
            0 => Err(Refusal::new(Code::Retry, "no disk has confirmed it in time")),
            _ => Ok(id),
        }
    }
}

/// Returns the tap, and what the cluster knows of the ride.
fn initial_entries(alarm: Alarm, now: WallMs) -> (Raised, Caller) {
    let Alarm { trip, car, sign, wants_help, contacts, language } = alarm;
    let response = if wants_help {
        "The rider asks for help."
    } else {
        "The rider does not answer whether they are safe."
    };
    let why = match sign {
        Some(Sign::NotStarted) => " The driver has arrived at another place.",
        Some(Sign::Detour) => " The car drives away from the destination.",
        Some(Sign::Late) => " The ride takes much longer than expected.",
        Some(Sign::Stopped) => " The car stands still on the way.",
        None => "",
    };
    let raised = Raised {
        fix: car.map(|car| Fix {
            point: car.point,
            accuracy_m: car.accuracy_m,
            age_ms: now.since(car.at).try_into().unwrap_or(u32::MAX),
        }),
        text: Private(format!("{response}{why}")),
        ..Raised::default()
    };
    (
        raised,
        Caller { language, contacts, ..records::caller_from_trip(&trip, Party::Rider(trip.rider)) },
    )
}
