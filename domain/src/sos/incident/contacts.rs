//! Limits how many people a caller can have informed. Each tap may name other emergency contacts,
//! and each of them gets a message.

use super::is_stored_contact;
use super::retention::is_past_retention;
use proto::record::notifications::EMERGENCY_CONTACTS_MAX;
use proto::record::people::party::Party;
use proto::record::sos::incident::{Action, Incident};
use proto::{IncidentId, WallMs};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of different contacts of an incident: all that the caller may have, and as many
/// again if the caller has changed them.
const PER_INCIDENT_MAX: usize = 2 * EMERGENCY_CONTACTS_MAX;
/// Maximum number of contacts in all incidents of a rider or driver. One person counts for each
/// incident, because they get a message for each.
const PER_CALLER_MAX: usize = 4 * EMERGENCY_CONTACTS_MAX;
/// How long the contacts of a closed incident count, in milliseconds.
const QUOTA_WINDOW_MS: u64 = 24 * 60 * 60 * 1_000;

/// The emergency contacts that nodes have informed, or are about to, by phone number.
#[derive(Debug, Default)]
pub struct InformedContacts<'a> {
    by_incident: BTreeMap<IncidentId, BTreeSet<&'a str>>,
    by_caller: BTreeMap<Party, BTreeSet<(IncidentId, &'a str)>>,
}

fn has_capacity<T: Ord>(known: Option<&BTreeSet<T>>, contact: &T, max: usize) -> bool {
    known.is_none_or(|known| known.contains(contact) || known.len() < max)
}

impl<'a> InformedContacts<'a> {
    /// Counts the contacts of an incident, unless it was closed more than a day ago.
    pub fn add_incident(&mut self, id: IncidentId, incident: &'a Incident, now: WallMs) {
        if is_past_retention(incident, now, QUOTA_WINDOW_MS) {
            return;
        }
        for (action, phone) in incident.deliveries.keys() {
            if *action == Action::InformContact {
                self.add(id, incident.party, phone);
            }
        }
    }

    /// Counts a contact of an incident. `party` is the caller, if a token has named one.
    pub fn add(&mut self, id: IncidentId, party: Option<Party>, phone: &'a str) {
        self.by_incident.entry(id).or_default().insert(phone);
        if let Some(party) = party {
            self.by_caller.entry(party).or_default().insert((id, phone));
        }
    }

    /// Returns true if a contact may be informed, and counts it then. Those who were informed
    /// of this incident may always be informed again.
    ///
    /// Stored contacts have twice the limits, so those that requests have named cannot use them up.
    pub fn admit(&mut self, id: IncidentId, incident: &Incident, phone: &'a str) -> bool {
        let party = incident.party;
        let factor = if is_stored_contact(incident, phone) { 2 } else { 1 };
        let of_caller = party.and_then(|party| self.by_caller.get(&party));
        let is_admitted =
            has_capacity(self.by_incident.get(&id), &phone, factor * PER_INCIDENT_MAX)
                && has_capacity(of_caller, &(id, phone), factor * PER_CALLER_MAX);
        if is_admitted {
            self.add(id, party, phone);
        }
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::super::add;
    use super::*;
    use proto::record::sos::incident::{
        Delivery, DeliveryOutcome, DeliverySequence, Entry, EntryKey, EntryKind, PHONE,
    };
    use proto::{NodeId, RiderId};

    #[test]
    fn a_caller_has_a_limited_number_of_contacts_informed() {
        let phones: Vec<String> = (0..100).map(|n| n.to_string()).collect();
        let ada = Some(Party::Rider(RiderId::from_raw(1)));
        let bob = Some(Party::Rider(RiderId::from_raw(2)));
        let mut informed = InformedContacts::default();
        let mut count = |incident, party, first: usize| {
            let id = IncidentId::from_raw(incident);
            let incident = Incident { party, ..Incident::default() };
            let admitted = phones[first..].iter().map(|phone| informed.admit(id, &incident, phone));
            admitted.filter(|is_admitted| *is_admitted).count()
        };
        assert_eq!(count(1, ada, 0), 10);
        assert_eq!(count(1, ada, 0), 10, "the same ones again");
        assert_eq!(count(2, ada, 10), 10);
        assert_eq!(count(3, ada, 20), 0);
        assert_eq!(count(3, ada, 15), 0, "each incident costs a message");
        assert_eq!(count(4, bob, 0), 10);
        assert_eq!([count(5, None, 0), count(6, None, 20)], [10, 10], "two unknown callers");
    }

    #[test]
    fn contacts_count_until_a_day_after_the_closing() {
        let id = IncidentId::from_raw(1);
        let mut incident = Incident::default();
        let mut enter = |source, n, kind| {
            let key = EntryKey { incident: id, source, n };
            assert!(add(&mut incident, &Entry { key, at: WallMs(5), kind }));
        };
        enter(PHONE, 0, EntryKind::Raised(Box::default()));
        for n in 0..10 {
            let delivery = Delivery {
                node: NodeId(1),
                action: Action::InformContact,
                recipient: n.to_string(),
                turn: DeliverySequence::default(),
                outcome: DeliveryOutcome::Sent,
                detail: String::new(),
            };
            enter(7, n, EntryKind::Delivery(delivery));
        }
        let closed = EntryKind::Closed { agent: String::new(), reason: String::new(), taps: 1 };
        enter(7, 10, closed);
        let admits = |now| {
            let mut informed = InformedContacts::default();
            informed.add_incident(id, &incident, WallMs(now));
            informed.admit(id, &incident, "another")
        };
        assert!(!admits(QUOTA_WINDOW_MS) && admits(5 + QUOTA_WINDOW_MS));
    }
}
