//! The idempotency table. It stores the first response to a client's key, beside the party whose
//! partition served it. It keeps a party's last [`KEYS_MAX`] keys for at most [`RETENTION_MS`].
//!
//! The same key and body get the same response, and the command is not applied again. The same key
//! with another body is refused. A rider's partition also responds to the drivers of the rider's
//! trips. Their keys are counted separately, so a driver cannot displace the rider's keys.
//!
//! The table has the newest [`RESPONSES_MAX`] responses of its partition. Older ones move to the
//! archive, which deletes them after a day. A state machine cannot read the archive, so the
//! proposer of a command searches it first. The proposal says up to which position it has searched.
//! If a later response has left the table since, the command is refused with `RETRY`.

use super::tracked::{ChangeSet, Tracked};
use proto::record::Key;
use proto::record::command::{Idempotency, Outcome, StoredResponse, is_driver_key};
use proto::record::people::party::Party;
use proto::time::LogTime;
use proto::units::Correction;
use proto::{Code, WallMs, codec};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of stored keys of one party.
pub const KEYS_MAX: usize = 64;
/// Maximum number of responses in the table of a partition, at about 1 KB each.
pub const RESPONSES_MAX: usize = 1_024;
/// How long a key is stored, in milliseconds: 24 hours.
pub const RETENTION_MS: u64 = 24 * 60 * 60 * 1000;

/// The keys under which the responses to a party are stored. The responses about a booking or a
/// trip belong to its rider.
pub trait ResponseKeys {
    /// Returns the key in the table.
    fn key(self, key: u64) -> Key;
    /// Returns the key in the archive.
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
    by_key: Tracked<(Party, u64), EncodedResponse>,
    /// Each party's keys, oldest first. Keys of drivers in a rider's partition have their own list.
    order: BTreeMap<(Party, bool), VecDeque<u64>>,
    /// All keys, by their position in the log.
    by_age: BTreeSet<(u64, Party, u64)>,
}

/// A [`StoredResponse`] as bytes, which take a fraction of its memory. Few responses are ever read.
#[derive(Debug)]
struct EncodedResponse {
    at: WallMs,
    position: u64,
    bytes: Box<[u8]>,
}

impl EncodedResponse {
    fn new(response: &StoredResponse) -> Self {
        let bytes = codec::encode(response).as_slice().into();
        Self { at: response.at, position: response.position, bytes }
    }

    fn decode(&self) -> StoredResponse {
        codec::decode(&self.bytes).expect("this build has encoded the response")
    }
}

/// Returns what a stored response means for a request with its key: the first outcome, or an error
/// if the key was used with another body. `None` if the response is too old to count.
pub fn replay_response(
    response: &StoredResponse,
    idempotency: Idempotency,
    now: WallMs,
) -> Option<Outcome> {
    (now.since(response.at) <= RETENTION_MS).then(|| {
        if response.body == idempotency.body {
            response.outcome.clone()
        } else {
            Err(Code::KeyReused)
        }
    })
}

/// A response that has left the table.
#[derive(Debug, PartialEq, Eq)]
pub struct Evicted {
    pub party: Party,
    /// Its key and value in the archive. `None` if it is too old to keep.
    pub archived: Option<(Key, Vec<u8>)>,
}

impl IdempotencyTable {
    /// Returns the outcome of a repeated request; see [`replay_response`]. `None` if the key is
    /// new.
    pub fn known(&self, party: Party, idempotency: Idempotency, now: WallMs) -> Option<Outcome> {
        replay_response(&self.get(party, idempotency.key)?, idempotency, now)
    }

    pub(super) fn get(&self, party: Party, key: u64) -> Option<StoredResponse> {
        self.by_key.get(&(party, key)).map(EncodedResponse::decode)
    }

    /// Returns true if a response from after this position may have moved to the archive.
    pub fn has_evicted_after(&self, position: u64) -> bool {
        self.by_age.len() >= RESPONSES_MAX
            && self.by_age.first().is_some_and(|(first, ..)| *first > position)
    }

    /// Stores a first response, and drops the party's oldest if it has too many.
    pub fn keep(
        &mut self,
        party: Party,
        idempotency: Idempotency,
        LogTime { position, at, .. }: LogTime,
        outcome: &Outcome,
    ) {
        let Idempotency { key, body, .. } = idempotency;
        self.remove(party, key); // it may be used again after its retention time
        self.by_age.insert((position, party, key));
        let response = StoredResponse { body, at, position, outcome: outcome.clone() };
        self.by_key.insert((party, key), EncodedResponse::new(&response));
        let keys = self.order.entry((party, is_driver_key(key))).or_default();
        keys.push_back(key);
        // All drivers of a city share its street rider, so only the size of the table limits those
        // keys.
        let is_shared = matches!(party, Party::Rider(id) if id.is_street());
        let surplus = keys.front().copied().filter(|_| keys.len() > KEYS_MAX && !is_shared);
        if let Some(oldest) = surplus {
            self.remove(party, oldest);
        }
    }

    fn remove(&mut self, party: Party, key: u64) -> Option<EncodedResponse> {
        let response = self.by_key.remove(&(party, key))?;
        self.by_age.remove(&(response.position, party, key));
        if let Entry::Occupied(mut keys) = self.order.entry((party, is_driver_key(key))) {
            keys.get_mut().retain(|known| *known != key);
            if keys.get().is_empty() {
                keys.remove();
            }
        }
        Some(response)
    }

    /// Removes the oldest response, if it is too old or the table is too large.
    pub fn evict(&mut self, now: WallMs) -> Option<Evicted> {
        let (_, party, key) = self.by_age.first().copied()?;
        let counts = now.since(self.by_key.get(&(party, key))?.at) <= RETENTION_MS;
        if counts && self.by_age.len() <= RESPONSES_MAX {
            return None;
        }
        let response = self.remove(party, key)?;
        let archived = counts.then(|| (party.old_key(key), response.bytes.into_vec()));
        Some(Evicted { party, archived })
    }

    /// Removes all responses to a party.
    pub fn forget(&mut self, party: Party) {
        for (_, key) in self.by_key.keys_in((party, 0)..=(party, u64::MAX)).collect::<Vec<_>>() {
            self.remove(party, key);
        }
    }

    /// Lets all responses keep their age when a clock is corrected.
    pub fn correct_times(&mut self, correction: Correction) {
        for response in self.by_key.edit_where(|_| true) {
            if correction.apply(&mut response.at) {
                *response =
                    EncodedResponse::new(&StoredResponse { at: response.at, ..response.decode() });
            }
        }
    }

    /// Moves the keys that have changed since the last call into `changes`.
    pub(super) fn drain_into(&mut self, changes: &mut ChangeSet) {
        self.by_key.drain_into(changes, |(party, key)| party.key(key));
    }

    /// Returns an encoded [`StoredResponse`].
    pub fn encoded(&self, party: Party, key: u64) -> Option<Vec<u8>> {
        self.by_key.get(&(party, key)).map(|response| response.bytes.to_vec())
    }

    /// Returns all keys in key order of their kind, for snapshots.
    pub fn keys(&self) -> impl Iterator<Item = Key> {
        self.by_key.keys().map(|(party, key)| party.key(*key))
    }

    /// Restores a stored response, at its position.
    pub fn restore(&mut self, party: Party, key: u64, response: &StoredResponse) {
        let Self { by_key, order, by_age } = self;
        let position = response.position;
        by_age.insert((position, party, key));
        by_key.insert((party, key), EncodedResponse::new(response));
        let keys = order.entry((party, is_driver_key(key))).or_default();
        let place = keys.partition_point(|known| {
            by_key
                .get(&(party, *known))
                .is_some_and(|other| (other.position, *known) < (position, key))
        });
        keys.insert(place, key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::RiderId;

    const PARTY: Party = Party::Rider(RiderId::from_raw(1));

    fn idempotency(key: u64, body: u64) -> Idempotency {
        Idempotency { key, body, version: None }
    }

    #[test]
    fn a_driver_who_uses_many_keys_leaves_the_riders_alone() {
        let mut responses = IdempotencyTable::default();
        responses.keep(PARTY, idempotency(1, 1), WallMs(1).into(), &Err(Code::RiderBusy));
        for key in 0..=KEYS_MAX as u64 {
            let drivers = idempotency(key | proto::record::command::DRIVER_KEY_BIT, 1);
            responses.keep(PARTY, drivers, WallMs(2).into(), &Err(Code::TripNotStarted));
        }
        assert_eq!(
            responses.known(PARTY, idempotency(1, 1), WallMs(3)),
            Some(Err(Code::RiderBusy))
        );
        let first = idempotency(proto::record::command::DRIVER_KEY_BIT, 1);
        assert_eq!(
            responses.known(PARTY, first, WallMs(3)),
            None,
            "the driver's own oldest key is gone"
        );
    }

    #[test]
    fn the_first_response_is_given_again_and_another_body_is_refused() {
        let mut responses = IdempotencyTable::default();
        responses.keep(PARTY, idempotency(7, 1), WallMs(10).into(), &Err(Code::RiderBusy));
        assert_eq!(
            responses.known(PARTY, idempotency(7, 1), WallMs(11)),
            Some(Err(Code::RiderBusy))
        );
        assert_eq!(
            responses.known(PARTY, idempotency(7, 2), WallMs(11)),
            Some(Err(Code::KeyReused))
        );
        assert_eq!(responses.known(PARTY, idempotency(8, 1), WallMs(11)), None);
    }

    #[test]
    fn the_last_64_keys_of_a_day_are_remembered() {
        let mut responses = IdempotencyTable::default();
        for key in 0..=KEYS_MAX as u64 {
            responses.keep(PARTY, idempotency(key, 1), WallMs(key).into(), &Err(Code::RiderBusy));
        }
        assert_eq!(responses.known(PARTY, idempotency(0, 1), WallMs(99)), None);
        assert!(responses.known(PARTY, idempotency(1, 1), WallMs(99)).is_some());
        let late = WallMs(RETENTION_MS + 2);
        assert_eq!(responses.known(PARTY, idempotency(1, 1), late), None);
    }

    #[test]
    fn a_party_without_new_requests_is_forgotten_too() {
        let mut responses = IdempotencyTable::default();
        for key in 0..5 {
            responses.keep(PARTY, idempotency(key, 1), WallMs(key).into(), &Err(Code::RiderBusy));
        }
        assert_eq!(responses.evict(WallMs(RETENTION_MS)), None);
        let mut left_at = |now| {
            while let Some(evicted) = responses.evict(WallMs(now)) {
                assert_eq!(evicted, Evicted { party: PARTY, archived: None });
            }
            responses.keys().collect::<Vec<_>>()
        };
        assert_eq!(left_at(RETENTION_MS + 3), [3, 4].map(|key| PARTY.key(key)));
        assert_eq!(left_at(2 * RETENTION_MS), []);
        assert!(responses.order.is_empty() && responses.keys().next().is_none());
    }

    #[test]
    fn the_oldest_response_of_a_full_table_moves_to_the_archive() {
        let mut responses = IdempotencyTable::default();
        let party = |n| Party::Rider(RiderId::from_raw(n));
        for n in 1..=RESPONSES_MAX as u64 {
            responses.keep(party(n), idempotency(7, 1), WallMs(n).into(), &Err(Code::RiderBusy));
        }
        let now = WallMs(9_000);
        assert_eq!(responses.evict(now), None);
        responses.keep(PARTY, idempotency(8, 1), now.into(), &Err(Code::RiderBusy));
        let first =
            StoredResponse { body: 1, at: WallMs(1), position: 1, outcome: Err(Code::RiderBusy) };
        let archived = Some((PARTY.old_key(7), codec::encode(&first)));
        assert_eq!(responses.evict(now), Some(Evicted { party: PARTY, archived }));
        assert_eq!(responses.evict(now), None);
        assert_eq!([0, 2].map(|position| responses.has_evicted_after(position)), [true, false]);
    }

    #[test]
    fn a_restored_table_forgets_in_the_order_of_the_log_although_time_went_back() {
        let mut first = IdempotencyTable::default();
        for (position, key) in (1..).zip([5, 3, 9, 1]) {
            let time = LogTime { position, ..WallMs(100 - key).into() };
            first.keep(PARTY, idempotency(key, 1), time, &Err(Code::RiderBusy));
        }
        let mut second = IdempotencyTable::default();
        for key in [9, 5, 1, 3] {
            second.restore(PARTY, key, &first.by_key[&(PARTY, key)].decode());
        }
        let order: Vec<u64> = second.order[&(PARTY, false)].iter().copied().collect();
        assert_eq!(order, [5, 3, 9, 1]);
    }
}
