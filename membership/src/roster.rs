//! Decides from gossip which nodes are members. A pure state machine: live processes and ticks go
//! in, members come out.
//!
//! * Of two generations of one id the higher counts, at once. For 100 to 400 ms after a restart,
//!   gossip shows both as live.
//! * A goodbye removes a member at once. Silence removes it after [`REMOVAL_TICKS`]: a process that
//!   resumes after a pause sees all others as silent twice, for some 100 ms.
//! * After a pause of this process no member is removed for [`PAUSE_GRACE_TICKS`], because the
//!   silence was its own.

use crate::member::{Fingerprints, Member};
use crate::properties::GossipedMember;
use crate::ready::NotReady;
use proto::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

/// How many ticks in a row a member must be missing before it is removed. Two, because the second
/// silence after a pause lasts one or two ticks. Each further tick would delay the detection of a
/// death by as much.
pub(crate) const REMOVAL_TICKS: u32 = 2;
/// How many ticks after a pause of this process no member is removed. Both false silences were
/// measured to end within 300 ms; ten ticks are a second.
pub(crate) const PAUSE_GRACE_TICKS: u32 = 10;

/// The current members, and what is needed to update them.
#[derive(Debug)]
pub(crate) struct Roster {
    me: Member,
    entries: BTreeMap<NodeId, RosterEntry>,
    superseded: Option<u64>,
    grace_ticks: u32,
}

#[derive(Debug)]
struct RosterEntry {
    member: Member,
    /// For how many ticks it has been missing. `None` while it is live.
    missing: Option<u32>,
}

impl Roster {
    /// Creates a roster with this member alone.
    pub(crate) fn new(me: Member) -> Self {
        Self { me, entries: BTreeMap::new(), superseded: None, grace_ticks: 0 }
    }

    /// Sets the version of this member's split table.
    pub(crate) const fn set_split_version(&mut self, version: u64) {
        self.me.split_version = version;
    }

    /// Sets this member's weight on the ring. Returns false if it is unchanged.
    pub(crate) const fn set_weight(&mut self, weight: u32) -> bool {
        let news = self.me.weight != weight;
        self.me.weight = weight;
        news
    }

    /// Sets the members that this one cannot reach. Returns false if they are unchanged.
    pub(crate) fn set_unreachable(&mut self, peers: &BTreeSet<NodeId>) -> bool {
        std::mem::replace(&mut self.me.unreachable, peers.clone()) != *peers
    }

    /// Sets the groups that this member leads. Returns false if they are unchanged.
    pub(crate) fn set_leads(&mut self, terms: &BTreeMap<GroupId, u64>) -> bool {
        std::mem::replace(&mut self.me.leads, terms.clone()) != *terms
    }

    /// Sets whether this member is overloaded. Returns false if that is unchanged.
    pub(crate) const fn set_overloaded(&mut self, is_overloaded: bool) -> bool {
        std::mem::replace(&mut self.me.is_overloaded, is_overloaded) != is_overloaded
    }

    /// Sets the fingerprints of this member's settings. Returns false if they are unchanged.
    pub(crate) fn set_fingerprints(&mut self, fingerprints: &Fingerprints) -> bool {
        let is_new = self.me.fingerprints != *fingerprints;
        if is_new {
            self.me.fingerprints = fingerprints.clone();
        }
        is_new
    }

    /// Sets this member's address for peers. Returns false if it is unchanged.
    pub(crate) fn set_peer(&mut self, peer: SocketAddr) -> bool {
        std::mem::replace(&mut self.me.peer, peer) != peer
    }

    /// Returns the members in order of id, this one included.
    pub(crate) fn members(&self) -> Vec<Member> {
        let mut members: BTreeMap<NodeId, &Member> =
            self.entries.iter().map(|(id, shown)| (*id, &shown.member)).collect();
        members.insert(self.me.id, &self.me);
        members.into_values().cloned().collect()
    }

    /// Returns a reason not to be ready that does not depend on the other members.
    pub(crate) fn not_ready_reason(&self) -> Option<NotReady> {
        self.superseded.map(|generation| NotReady::Superseded { generation })
    }

    /// Takes the live processes, without this one, and updates the members.
    pub(crate) fn update(&mut self, sightings: Vec<GossipedMember>) {
        let newest = self.newest_generations(sightings);
        let mut seen = BTreeSet::new();
        for (id, sighting) in newest {
            if sighting.left {
                self.entries.remove(&id);
            } else {
                self.entries.insert(id, RosterEntry { member: sighting.member, missing: None });
                seen.insert(id);
            }
        }
        for (id, shown) in &mut self.entries {
            if !seen.contains(id) {
                shown.missing.get_or_insert(0);
            }
        }
    }

    /// Advances by one gossip interval.
    pub(crate) fn tick(&mut self) {
        if self.grace_ticks > 0 {
            self.grace_ticks -= 1;
            return;
        }
        self.entries.retain(|_, shown| {
            shown.missing = shown.missing.map(|ticks| ticks + 1);
            shown.missing.is_none_or(|ticks| ticks < REMOVAL_TICKS)
        });
    }

    /// Called when this process has resumed after a pause.
    pub(crate) const fn resume(&mut self) {
        self.grace_ticks = PAUSE_GRACE_TICKS;
    }

    /// Returns the highest generation of each id. Also checks whether another process uses this
    /// member's id.
    fn newest_generations(
        &mut self,
        sightings: Vec<GossipedMember>,
    ) -> BTreeMap<NodeId, GossipedMember> {
        let mut newest: BTreeMap<NodeId, GossipedMember> = BTreeMap::new();
        self.superseded = None;
        for sighting in sightings {
            let id = sighting.member.id;
            let generation = sighting.member.generation;
            if id == self.me.id {
                if generation >= self.me.generation {
                    self.superseded = self.superseded.max(Some(generation));
                }
            } else if newest.get(&id).is_none_or(|known| known.member.generation < generation) {
                newest.insert(id, sighting);
            }
        }
        newest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, generation: u64) -> Member {
        Member { generation, ..Member::at(NodeId(id), "127.0.0.1:1".parse().unwrap()) }
    }

    fn sighting(id: u64, generation: u64) -> GossipedMember {
        GossipedMember { member: member(id, generation), left: false }
    }

    fn roster() -> Roster {
        Roster::new(member(1, 1))
    }

    fn shown(roster: &Roster) -> Vec<(u64, u64)> {
        roster.members().iter().map(|m| (m.id.0, m.generation)).collect()
    }

    #[test]
    fn a_member_appears_at_once_and_disappears_after_two_silent_ticks() {
        let mut roster = roster();
        roster.update(vec![sighting(2, 1), sighting(3, 1)]);
        assert_eq!(shown(&roster), [(1, 1), (2, 1), (3, 1)]);
        roster.update(vec![sighting(2, 1)]);
        roster.tick();
        assert_eq!(shown(&roster).len(), 3, "one silent tick removes no member");
        roster.update(vec![sighting(2, 1)]);
        roster.tick();
        assert_eq!(shown(&roster), [(1, 1), (2, 1)]);
    }

    #[test]
    fn a_silence_that_ends_starts_from_nought_the_next_time() {
        let mut roster = roster();
        for _ in 0..5 {
            roster.update(vec![sighting(2, 1)]);
            roster.update(vec![]);
            roster.tick();
            assert_eq!(shown(&roster), [(1, 1), (2, 1)]);
        }
    }

    #[test]
    fn the_higher_generation_counts_whatever_the_order() {
        let mut roster = roster();
        roster.update(vec![sighting(2, 7), sighting(2, 6)]);
        assert_eq!(shown(&roster), [(1, 1), (2, 7)]);
        roster.update(vec![sighting(2, 7), sighting(2, 8)]);
        assert_eq!(shown(&roster), [(1, 1), (2, 8)]);
    }

    #[test]
    fn a_goodbye_removes_at_once_but_not_the_next_generation() {
        let mut roster = roster();
        roster.update(vec![sighting(2, 1), sighting(3, 1)]);
        let gone = GossipedMember { left: true, ..sighting(2, 1) };
        roster.update(vec![gone.clone(), sighting(3, 1)]);
        assert_eq!(shown(&roster), [(1, 1), (3, 1)]);
        roster.update(vec![gone, sighting(2, 2), sighting(3, 1)]);
        assert_eq!(shown(&roster), [(1, 1), (2, 2), (3, 1)]);
    }

    #[test]
    fn nobody_is_removed_for_a_second_after_a_pause() {
        let mut roster = roster();
        roster.update(vec![sighting(2, 1)]);
        roster.resume();
        roster.update(vec![]);
        for _ in 0..PAUSE_GRACE_TICKS {
            roster.tick();
            assert_eq!(shown(&roster), [(1, 1), (2, 1)]);
        }
        roster.tick();
        roster.tick();
        assert_eq!(shown(&roster), [(1, 1)]);
    }

    #[test]
    fn another_process_under_the_same_id_is_a_fault_unless_it_is_older() {
        let mut roster = roster();
        roster.update(vec![sighting(1, 0)]);
        assert_eq!(roster.not_ready_reason(), None);
        roster.update(vec![sighting(1, 1)]);
        assert_eq!(roster.not_ready_reason(), Some(NotReady::Superseded { generation: 1 }));
        roster.update(vec![sighting(1, 5), sighting(1, 3)]);
        assert_eq!(roster.not_ready_reason(), Some(NotReady::Superseded { generation: 5 }));
        roster.update(vec![]);
        assert_eq!(roster.not_ready_reason(), None);
    }
}
