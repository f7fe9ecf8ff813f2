//! Consistent hashing with virtual nodes, as in ringpop: the ring assigns an owner to each key.
//!
//! Every member puts [`TOKENS_PER_WEIGHT`] tokens per unit of weight on a circle of 2^64 positions.
//! A token's position is the [`frozen_hash`] (a hash that no release may change) of (member id,
//! token number), so it does not depend on other members. A key's position is the same hash of its
//! big-endian bytes. The key's owner is the member with the first token at or after that position.
//! So a join moves keys only to the new member, and a departure moves only the keys of the member
//! that left.

use proto::NodeId;
use proto::slot::frozen_hash;
use std::collections::{BTreeMap, BTreeSet};

mod spread;

/// Tokens (virtual nodes) per unit of a member's weight. More tokens spread the load more evenly:
/// it varies between members by about 1/sqrt(tokens), which is 3 % here. In 1,000 random rings of
/// three members, it varied by less than 8 %. Fifty members have 51,200 tokens, which take 0.6 MB,
/// and a few milliseconds to sort at each membership change.
pub const TOKENS_PER_WEIGHT: u32 = 1_024;
/// The largest weight of a member. It limits a member to 16,384 tokens.
pub const WEIGHT_MAX: u32 = 16;

/// An immutable ring.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ring {
    members: Vec<RingMember>,
    /// Sorted; `owners[i]` is the member index of the token at `positions[i]`.
    positions: Vec<u64>,
    owners: Vec<u32>,
    /// How many members and zones have tokens. `lookup_n` can stop once it has seen all of them.
    members_with_tokens: usize,
    zones: usize,
    version: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct RingMember {
    id: NodeId,
    weight: u32,
    zone: String,
}

fn token_position(id: NodeId, token: u32) -> u64 {
    let mut bytes = [0; 12];
    bytes[..8].copy_from_slice(&id.0.to_be_bytes());
    bytes[8..].copy_from_slice(&token.to_be_bytes());
    frozen_hash(&bytes)
}

/// Packs a token's position (high bits) and member index (low bits) into one number, which sorts
/// faster than a pair.
fn pack_token(position: u64, index: u32) -> u128 {
    u128::from(position) << 32 | u128::from(index)
}

/// Returns the position and the member index of a packed token.
#[expect(clippy::cast_possible_truncation, reason = "the casts undo `pack_token`")]
const fn unpack_token(token: u128) -> (u64, u32) {
    ((token >> 32) as u64, token as u32)
}

fn key_position(key: u64) -> u64 {
    frozen_hash(&key.to_be_bytes())
}

/// Returns one member's part of the ring's checksum.
fn member_checksum(id: NodeId, weight: u32, zone: &str) -> u64 {
    let mut bytes = Vec::with_capacity(12 + zone.len());
    bytes.extend_from_slice(&id.0.to_be_bytes());
    bytes.extend_from_slice(&weight.to_be_bytes());
    bytes.extend_from_slice(zone.as_bytes());
    frozen_hash(&bytes)
}

impl Ring {
    /// Creates a ring of members given as (id, weight, zone), in any order. If a member occurs
    /// twice, the last one counts. Weights above [`WEIGHT_MAX`] are reduced to it. A member with
    /// weight 0 owns nothing.
    pub fn new<Z: Into<String>>(members: impl IntoIterator<Item = (NodeId, u32, Z)>) -> Self {
        let members: BTreeMap<NodeId, (u32, String)> = members
            .into_iter()
            .map(|(id, weight, zone)| (id, (weight.min(WEIGHT_MAX), zone.into())))
            .collect();
        let mut version = 0u64;
        let mut ring_members = Vec::with_capacity(members.len());
        let mut tokens: Vec<u128> = Vec::new();
        let mut members_with_tokens = 0;
        let mut zones: BTreeSet<String> = BTreeSet::new();
        for (index, (id, (weight, zone))) in (0u32..).zip(members) {
            version = version.wrapping_add(member_checksum(id, weight, &zone));
            tokens.extend(
                (0..weight * TOKENS_PER_WEIGHT).map(|t| pack_token(token_position(id, t), index)),
            );
            if weight > 0 {
                members_with_tokens += 1;
                zones.insert(zone.clone());
            }
            ring_members.push(RingMember { id, weight, zone });
        }
        // Member indexes are in order of id, so if two tokens have the same position, the lower id
        // wins on every node.
        tokens.sort_unstable();
        let (positions, owners) = tokens.into_iter().map(unpack_token).unzip();
        Self {
            members: ring_members,
            positions,
            owners,
            members_with_tokens,
            zones: zones.len(),
            version,
        }
    }

    /// Returns the owner of `key`, or `None` if no member has weight.
    pub fn lookup(&self, key: u64) -> Option<NodeId> {
        self.owners_clockwise(key).next().map(|member| member.id)
    }

    /// Returns up to `n` distinct members for the replicas of `key`, spread over zones. The owner
    /// comes first, then the first member clockwise from each other zone, then the remaining
    /// members in ring order.
    pub fn lookup_n(&self, key: u64, n: usize) -> Vec<NodeId> {
        let mut seen: Vec<&RingMember> = Vec::new();
        let mut zones: BTreeSet<&str> = BTreeSet::new();
        let mut first_of_zone: Vec<NodeId> = Vec::new();
        for member in self.owners_clockwise(key) {
            let enough = seen.len() >= n && zones.len() == self.zones;
            if enough || first_of_zone.len() >= n || seen.len() == self.members_with_tokens {
                break;
            }
            if seen.iter().any(|known| known.id == member.id) {
                continue;
            }
            seen.push(member);
            if zones.insert(&member.zone) {
                first_of_zone.push(member.id);
            }
        }
        let mut list = first_of_zone;
        for member in seen {
            if list.len() < n && !list.contains(&member.id) {
                list.push(member.id);
            }
        }
        list
    }

    /// Returns a checksum of the members with their weights and zones. Rings with equal versions
    /// give equal results.
    pub const fn version(&self) -> u64 {
        self.version
    }

    /// Returns each member's exact fraction of the ring, from 0 to 1.
    pub fn shares(&self) -> BTreeMap<NodeId, f64> {
        let mut arcs: Vec<u128> = vec![0; self.members.len()];
        let mut previous = self.positions.last().copied().unwrap_or(0);
        for (position, owner) in self.positions.iter().zip(&self.owners) {
            if let Some(arc) = arcs.get_mut(*owner as usize) {
                *arc += u128::from(position.wrapping_sub(previous));
            }
            previous = *position;
        }
        let circle = arcs.iter().sum::<u128>().max(1) as f64;
        self.members
            .iter()
            .map(|member| member.id)
            .zip(arcs.iter().map(|arc| *arc as f64 / circle))
            .collect()
    }

    /// Returns the owner of each token, for one full turn of the ring from the key's position.
    fn owners_clockwise(&self, key: u64) -> impl Iterator<Item = &RingMember> {
        let key_at = key_position(key);
        let start = self.positions.partition_point(|position| *position < key_at);
        let (before, after) = self.owners.split_at(start);
        after.iter().chain(before).filter_map(|owner| self.members.get(*owner as usize))
    }
}

#[cfg(test)]
mod tests;
