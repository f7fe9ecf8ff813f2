//! A negative cache for the far searches of quotes.
//!
//! A quote without a near car of some class searches all nodes. In a city without vans, each quote
//! would do so. So a node that had no such car twice in a row is skipped for the rest of ten
//! seconds. Meanwhile a quote can miss a far van that has just become free. Near cars, and the
//! searches of bookings, never depend on this cache.

use crate::geo::cell_of;
use h3o::Resolution;
use proto::record::rides::booking::Requirements;
use proto::slot::frozen_hash;
use proto::{MonoMs, NodeId, Point, codec};
use std::collections::BTreeMap;

/// The cache is cleared after this time, in milliseconds.
const LIFETIME_MS: u64 = 10_000;
/// A node is skipped after this many empty responses. So the rare quotes of a village stay exact.
const EMPTY_RESPONSES_MIN: u8 = 2;
/// Maximum number of entries, at about 40 bytes each.
const ENTRIES_MAX: usize = 16_384;

/// Equal for searches with the same requirements and radius, from one H3 cell of resolution 6 (36
/// km²).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SearchKey(u64);

impl SearchKey {
    /// Returns the key of a search around a pickup.
    pub fn new(requirements: Requirements, pickup: Point, radius_m: u32) -> Self {
        let area = cell_of(pickup).parent(Resolution::Six).map(u64::from);
        Self(frozen_hash(&codec::encode(&(requirements, area, radius_m))))
    }
}

/// The nodes that have lately had no car for a search.
#[derive(Debug, Default)]
pub struct EmptyNodes {
    expires_at: MonoMs,
    empty_responses: BTreeMap<(SearchKey, NodeId), u8>,
}

impl EmptyNodes {
    /// Returns true if a search need not query this node.
    pub fn contains(&self, search: SearchKey, node: NodeId, now: MonoMs) -> bool {
        now < self.expires_at
            && self.empty_responses.get(&(search, node)) >= Some(&EMPTY_RESPONSES_MIN)
    }

    /// Records whether a node's response had any car.
    pub fn record(&mut self, search: SearchKey, node: NodeId, has_cars: bool, now: MonoMs) {
        if now >= self.expires_at || self.empty_responses.len() >= ENTRIES_MAX {
            *self = Self { expires_at: now.plus_ms(LIFETIME_MS), ..Self::default() };
        }
        let count = self.empty_responses.entry((search, node)).or_default();
        *count = if has_cars { 0 } else { count.saturating_add(1) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::VehicleType;

    #[test]
    fn a_node_without_cars_gets_two_searches_in_ten_seconds_and_one_with_cars_gets_all() {
        let key = |seats, lat| {
            let requirements = Requirements { seats, ..Requirements::seat(VehicleType::SEDAN) };
            SearchKey::new(requirements, Point::from_degrees(lat, -8.6).unwrap(), 32_000)
        };
        let (mut cache, search) = (EmptyNodes::default(), key(1, 41.15));
        let mut queries = [0; 2];
        for now in (0..30_000).step_by(100).map(MonoMs) {
            for (node, count) in [NodeId(1), NodeId(2)].into_iter().zip(&mut queries) {
                if !cache.contains(search, node, now) {
                    cache.record(search, node, node == NodeId(2), now);
                    *count += 1;
                }
            }
        }
        assert_eq!(queries, [6, 300]);
        let skips = |search| cache.contains(search, NodeId(1), MonoMs(29_999));
        assert_eq!([search, key(2, 41.15), key(1, 41.3)].map(skips), [true, false, false]);
    }
}
