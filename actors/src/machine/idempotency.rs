//! The idempotency table. It stores the first response to a client's key, beside the party whose
//! partition served it. It keeps a party's last [`KEYS_MAX`] keys for at most [`RETENTION_MS`].
//!
//! The same key and body get the same response, and the command is not applied again. The same key
//! with another body is refused. A rider's partition also responds to the drivers of the rider's
//! trips. Their keys are counted separately, so a driver cannot displace the rider's keys.
//!
//! Responses that are older than a few minutes move to the archive. Then this table only has their
//! location. The archive deletes them after a day.

use proto::record::Key;
use proto::record::command::{Entity, Idempotency, Outcome, StoredResponse, is_drivers};
use proto::record::people::party::Party;
use proto::{Code, WallMs, codec};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of stored keys of one party.
pub const KEYS_MAX: usize = 64;
/// How long a key is stored, in milliseconds: 24 hours.
pub const RETENTION_MS: u64 = 24 * 60 * 60 * 1000;

/// The keys under which the responses to a party are stored. The responses about a booking or a
/// trip belong to its rider.
trait ResponseKeys {
    fn key(self, key: u64) -> Key;
    fn old_key(self, key: u64) -> Key;
}

impl ResponseKeys for Party {
    fn key(self, key: u64) -> Key {
        match self {
            Self::Rider(id) => Key::RiderResponse(id, key),
            Self::Driver(id) => Key::DriverResponse(id, key),
        }
    }
    fn old_key(self, key: u64) -> Key {
        match self {
            Self::Rider(id) => Key::OldRiderResponse(id, key),
            Self::Driver(id) => Key::OldDriverResponse(id, key),
        }
    }
}

/// The responses of all parties of a partition.
#[derive(Debug, Default)]
pub struct IdempotencyTable {
    by_key: BTreeMap<(Party, u64), StoredResponse>,
    /// Each party's keys, oldest first. Keys of drivers in a rider's partition have their own list.
    order: BTreeMap<(Party, bool), VecDeque<u64>>,
    /// All keys, oldest first.
    by_age: BTreeSet<(WallMs, Party, u64)>,
    /// The keys whose entity has not moved to the archive, oldest first.
    at_hand: BTreeSet<(WallMs, Party, u64)>,
}

/// A response that moves to the archive: the key of the table entry that stays, the key in the
/// archive, and the encoded outcome.
pub type PutAway = (Key, Key, Vec<u8>);

impl IdempotencyTable {
    /// Returns the first response to this key, or an error if it was used with another body. `None`
    /// if the key is new.
    pub fn known(&self, party: Party, requested: Idempotency, now: WallMs) -> Option<Outcome> {
        let response = self.by_key.get(&(party, requested.key))?;
        if now.since(response.at) > RETENTION_MS {
            return None;
        }
        Some(match (response.body == requested.body, &response.outcome) {
            (false, _) => Err(Code::KeyReused),
            (true, Some(outcome)) => outcome.clone(),
            (true, None) => Ok(Entity::Kept(party.old_key(requested.key))),
        })
    }

    /// Stores a first response, and drops keys that are too old or too many. Returns the changed
    /// keys.
    pub fn keep(
        &mut self,
        party: Party,
        requested: Idempotency,
        at: WallMs,
        outcome: &Outcome,
    ) -> Vec<Key> {
        let response = StoredResponse { body: requested.body, at, outcome: Some(outcome.clone()) };
        let mut changed = self.put(party, requested.key, response);
        let Self { by_key, order, by_age, at_hand } = self;
        let keys = order.entry((party, is_drivers(requested.key))).or_default();
        while let Some(oldest) = keys.front().copied() {
            let age_ms =
                by_key.get(&(party, oldest)).map_or(u64::MAX, |response| at.since(response.at));
            if keys.len() <= KEYS_MAX && age_ms <= RETENTION_MS {
                break;
            }
            keys.pop_front();
            if let Some(response) = by_key.remove(&(party, oldest)) {
                by_age.remove(&(response.at, party, oldest));
                at_hand.remove(&(response.at, party, oldest));
            }
            changed.push(party.key(oldest));
        }
        changed
    }

    fn put(&mut self, party: Party, key: u64, response: StoredResponse) -> Vec<Key> {
        self.by_age.insert((response.at, party, key));
        if matches!(response.outcome, Some(Ok(_))) {
            self.at_hand.insert((response.at, party, key));
        }
        if let Some(old) = self.by_key.insert((party, key), response) {
            // The key was used again after its retention time. Its position is now the newest.
            self.by_age.remove(&(old.at, party, key));
            self.at_hand.remove(&(old.at, party, key));
            self.order.entry((party, is_drivers(key))).or_default().retain(|known| *known != key);
        }
        self.order.entry((party, is_drivers(key))).or_default().push_back(key);
        vec![party.key(key)]
    }

    /// Deletes at most `max` responses that are too old, for parties that send no more commands.
    /// Returns the changed keys.
    pub fn forget_old(&mut self, now: WallMs, max: usize) -> Vec<Key> {
        let Self { by_key, order, by_age, at_hand } = self;
        let mut changed = Vec::new();
        while changed.len() < max
            && let Some((at, party, key)) = by_age.first().copied()
            && now.since(at) > RETENTION_MS
        {
            by_age.pop_first();
            at_hand.remove(&(at, party, key));
            by_key.remove(&(party, key));
            let place = (party, is_drivers(key));
            if let Some(keys) = order.get_mut(&place) {
                keys.retain(|known| *known != key);
                if keys.is_empty() {
                    order.remove(&place);
                }
            }
            changed.push(party.key(key));
        }
        changed
    }

    /// Removes the entities of at most `max` responses that are older than `stay_ms`, and returns
    /// them for the archive. They are the largest part of a response, and repeated requests come
    /// within seconds, if at all.
    pub fn archive_older_than(&mut self, now: WallMs, stay_ms: u64, max: usize) -> Vec<PutAway> {
        let mut left = Vec::new();
        while left.len() < max
            && let Some((at, party, key)) = self.at_hand.first().copied()
            && now.since(at) >= stay_ms
        {
            self.at_hand.pop_first();
            let response = self.by_key.get_mut(&(party, key));
            if let Some(outcome) = response.and_then(|response| response.outcome.take()) {
                left.push((party.key(key), party.old_key(key), codec::encode(&outcome)));
            }
        }
        left
    }

    /// Returns a stored response.
    pub fn get(&self, party: Party, key: u64) -> Option<&StoredResponse> {
        self.by_key.get(&(party, key))
    }

    /// Returns all keys in key order of their kind, for snapshots.
    pub fn keys(&self) -> impl Iterator<Item = Key> {
        self.by_key.keys().map(|(party, key)| party.key(*key))
    }

    /// Restores a stored response, at its position by time.
    pub fn restore(&mut self, party: Party, key: u64, response: StoredResponse) {
        let Self { by_key, order, by_age, at_hand } = self;
        let at = response.at;
        by_age.insert((at, party, key));
        if matches!(response.outcome, Some(Ok(_))) {
            at_hand.insert((at, party, key));
        }
        by_key.insert((party, key), response);
        let keys = order.entry((party, is_drivers(key))).or_default();
        let place = keys.partition_point(|known| {
            by_key.get(&(party, *known)).is_some_and(|other| (other.at, *known) < (at, key))
        });
        keys.insert(place, key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::RiderId;

    const PARTY: Party = Party::Rider(RiderId::from_raw(1));

    fn requested(key: u64, body: u64) -> Idempotency {
        Idempotency { key, body }
    }

    #[test]
    fn a_driver_who_uses_many_keys_leaves_the_riders_alone() {
        let mut responses = IdempotencyTable::default();
        responses.keep(PARTY, requested(1, 1), WallMs(1), &Err(Code::RiderBusy));
        for key in 0..=KEYS_MAX as u64 {
            let drivers = requested(key | proto::record::command::DRIVERS, 1);
            responses.keep(PARTY, drivers, WallMs(2), &Err(Code::TripNotStarted));
        }
        assert_eq!(responses.known(PARTY, requested(1, 1), WallMs(3)), Some(Err(Code::RiderBusy)));
        let first = requested(proto::record::command::DRIVERS, 1);
        assert_eq!(
            responses.known(PARTY, first, WallMs(3)),
            None,
            "the driver's own oldest key is gone"
        );
    }

    #[test]
    fn the_first_response_is_given_again_and_another_body_is_refused() {
        let mut responses = IdempotencyTable::default();
        responses.keep(PARTY, requested(7, 1), WallMs(10), &Err(Code::RiderBusy));
        assert_eq!(responses.known(PARTY, requested(7, 1), WallMs(11)), Some(Err(Code::RiderBusy)));
        assert_eq!(responses.known(PARTY, requested(7, 2), WallMs(11)), Some(Err(Code::KeyReused)));
        assert_eq!(responses.known(PARTY, requested(8, 1), WallMs(11)), None);
    }

    #[test]
    fn the_last_64_keys_of_a_day_are_remembered() {
        let mut responses = IdempotencyTable::default();
        for key in 0..=KEYS_MAX as u64 {
            responses.keep(PARTY, requested(key, 1), WallMs(key), &Err(Code::RiderBusy));
        }
        assert_eq!(responses.known(PARTY, requested(0, 1), WallMs(99)), None);
        assert!(responses.known(PARTY, requested(1, 1), WallMs(99)).is_some());
        let late = WallMs(RETENTION_MS + 2);
        assert_eq!(responses.known(PARTY, requested(1, 1), late), None);
        let dropped = responses.keep(
            PARTY,
            requested(99, 1),
            WallMs(2 * RETENTION_MS),
            &Err(Code::RiderBusy),
        );
        assert_eq!(dropped.len(), 1 + KEYS_MAX);
    }

    #[test]
    fn a_party_without_new_requests_is_forgotten_too() {
        let mut responses = IdempotencyTable::default();
        for key in 0..5 {
            responses.keep(PARTY, requested(key, 1), WallMs(key), &Err(Code::RiderBusy));
        }
        assert!(responses.forget_old(WallMs(RETENTION_MS), 9).is_empty());
        let gone = responses.forget_old(WallMs(RETENTION_MS + 4), 3);
        assert_eq!(gone, [0, 1, 2].map(|key| PARTY.key(key)));
        assert_eq!(responses.forget_old(WallMs(2 * RETENTION_MS), 9).len(), 2);
        assert!(responses.order.is_empty() && responses.keys().next().is_none());
    }

    #[test]
    fn an_older_response_is_found_in_the_archive() {
        let rider = || {
            let profile = proto::record::Profile::default();
            crate::rides::rider::newcomer(RiderId::from_raw(1), None, "ada".into(), profile)
        };
        let outcome: Outcome = Ok(Entity::Rider(Box::new(rider())));
        let mut responses = IdempotencyTable::default();
        responses.keep(PARTY, requested(1, 1), WallMs(10), &outcome);
        responses.keep(PARTY, requested(2, 1), WallMs(11), &Err(Code::RiderBusy));
        assert!(responses.archive_older_than(WallMs(109), 100, 9).is_empty());
        let old = Key::OldRiderResponse(RiderId::from_raw(1), 1);
        let left = responses.archive_older_than(WallMs(200), 100, 9);
        assert_eq!(left, [(PARTY.key(1), old, codec::encode(&outcome))], "a refusal stays");
        assert_eq!(
            responses.known(PARTY, requested(1, 1), WallMs(200)),
            Some(Ok(Entity::Kept(old)))
        );
        assert_eq!(
            responses.known(PARTY, requested(1, 2), WallMs(200)),
            Some(Err(Code::KeyReused))
        );
        assert!(
            responses.archive_older_than(WallMs(300), 100, 9).is_empty(),
            "each response moves once"
        );
    }

    #[test]
    fn a_restored_table_forgets_in_the_same_order() {
        let mut first = IdempotencyTable::default();
        for key in [5, 3, 9, 1] {
            first.keep(PARTY, requested(key, 1), WallMs(100 - key), &Err(Code::RiderBusy));
        }
        let mut second = IdempotencyTable::default();
        for key in [9, 5, 1, 3] {
            second.restore(PARTY, key, first.get(PARTY, key).cloned().expect("kept"));
        }
        let order: Vec<u64> = second.order[&(PARTY, false)].iter().copied().collect();
        assert_eq!(order, [9, 5, 3, 1]);
    }
}
