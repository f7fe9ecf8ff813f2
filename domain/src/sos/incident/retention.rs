//! When an incident leaves, and what remains of it.
//!
//! | after the closing | what nodes have |
//! |---|---|
//! | until the time in the settings | everything |
//! | until two years | an outline: taps, closings, and the numbers of all entries |
//! | later | nothing |
//!
//! An outline has the same hash as the whole incident, so a comparison of two nodes finds no
//! difference. A node that was away gets the closing from it, and the others get nothing back.

use super::{State, state};
use proto::WallMs;
use proto::record::notifications::Private;
use proto::record::sos::incident::{
    Decision, Entry, EntryKey, EntryKind, Incident, PHONE, RangeSet,
};

/// How long an outline remains after the closing, in milliseconds. A node that was away for longer
/// could bring back an incident that was open when it stopped.
const OUTLINE_TTL_MS: u64 = 2 * 365 * 24 * 60 * 60 * 1_000;

/// Returns true if an incident was closed at least `keep_ms` ago. Nobody sees it any more.
pub fn is_past_retention(incident: &Incident, now: WallMs, keep_ms: u64) -> bool {
    state(incident) == State::Closed && now.since(incident.closed.at) >= keep_ms
}

/// Returns true if not even an outline remains.
pub fn is_forgotten(incident: &Incident, now: WallMs) -> bool {
    is_past_retention(incident, now, OUTLINE_TTL_MS)
}

/// Returns the summary of an incident without its details. A later tap opens it again.
pub fn outline(incident: &Incident) -> Incident {
    let Incident { known, hash, taps, closed, .. } = incident;
    Incident {
        known: known.clone(),
        hash: *hash,
        taps: *taps,
        // All entries of the phone count as positions now, so they take no room from later taps.
        positions: known.get(&PHONE).map_or(0, RangeSet::count),
        closed: Decision { taps: closed.taps, at: closed.at, ..Decision::default() },
        ..Incident::default()
    }
}

/// Returns true if a closed incident has no details any more.
pub fn is_outline(incident: &Incident) -> bool {
    state(incident) == State::Closed && *incident == outline(incident)
}

/// Returns what remains of an entry: taps and closings without their details, because the state
/// follows from them. `None` for all other entries.
pub fn without_details(entry: &Entry) -> Option<Entry> {
    let kind = match &entry.kind {
        EntryKind::Raised(_) => EntryKind::Raised(Box::default()),
        EntryKind::Closed { taps, .. } => {
            EntryKind::Closed { agent: String::new(), reason: String::new(), taps: *taps }
        }
        EntryKind::Position(_)
        | EntryKind::Note { .. }
        | EntryKind::Safe
        | EntryKind::Identified { .. }
        | EntryKind::Records { .. }
        | EntryKind::Delivery(_)
        | EntryKind::LinksRevoked { .. }
        | EntryKind::TokenRevoked
        | EntryKind::Car(_)
        | EntryKind::Acknowledged { .. } => return None,
    };
    Some(Entry { key: entry.key, at: entry.at, kind })
}

/// Returns the entry that a node gets for a deleted one, so that it knows the number too.
pub fn deleted(key: EntryKey) -> Entry {
    let kind = EntryKind::Note { agent: None, text: Private::default() };
    Entry { key, at: WallMs::default(), kind }
}

#[cfg(test)]
mod tests {
    use super::super::add;
    use super::*;
    use proto::IncidentId;
    use proto::record::sos::incident::Raised;

    #[test]
    fn a_closed_incident_leaves_after_its_time_and_a_new_tap_opens_it_again() {
        let mut incident = Incident::default();
        let add_at = |incident: &mut Incident, source, n, at, kind| {
            let key = EntryKey { incident: IncidentId::from_raw(1), source, n };
            assert!(add(incident, &Entry { key, at: WallMs(at), kind }));
        };
        let tap = || EntryKind::Raised(Box::new(Raised { silent: true, ..Raised::default() }));
        add_at(&mut incident, PHONE, 0, 10, tap());
        assert!(!is_past_retention(&incident, WallMs(u64::MAX), 5), "an open incident stays");
        let agent = "eve".to_owned();
        let closed = EntryKind::Closed { agent, reason: "safe".to_owned(), taps: 1 };
        add_at(&mut incident, 7, 0, 20, closed);
        let left = [0, 24, 25].map(|now| is_past_retention(&incident, WallMs(now), 5));
        assert_eq!(left, [false, false, true]);
        assert!(!is_forgotten(&incident, WallMs(25)) && !is_outline(&incident));

        let mut rest = outline(&incident);
        assert!(is_outline(&rest) && !rest.silent && rest.closed.agent.is_empty());
        assert!(is_forgotten(&rest, WallMs(20 + OUTLINE_TTL_MS)));
        add_at(&mut rest, PHONE, 1, 30, tap());
        assert_eq!((state(&rest), rest.taps), (State::Open, 2));
    }
}
