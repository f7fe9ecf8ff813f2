//! The invariants of a [`Supply`].

use super::{Area, Bucket, NO_BUCKET, Supply};
use crate::geo::{CellShape, cell_of};
use h3o::Resolution;
use proto::record::rides::driver::DriverStatus;
use std::cmp::Reverse;

impl Supply {
    /// Panics if the fields contradict each other. Calls H3 for every driver: for tests and
    /// simulation.
    pub fn check_invariants(&self) {
        let Self { slot_of, entries, vacant, bucket_of, buckets, areas, by_seen, stops, .. } = self;
        assert_eq!(slot_of.len() + vacant.len(), entries.len(), "a slot is used or vacant");
        assert_eq!(slot_of.len(), by_seen.len(), "every slot in use is in the heap once");
        assert_eq!(bucket_of.len(), buckets.len(), "every bucket has its own cell");
        for Reverse((seen_once, slot)) in by_seen {
            let entry = &entries[*slot as usize];
            assert_eq!(slot_of.get(&entry.driver), Some(slot), "the heap has {entry:?}");
            assert!(*seen_once <= entry.seen, "the sweep would come late for {entry:?}");
        }
        let mut housed = 0;
        let mut recount: Vec<Area> = Vec::new();
        for area in areas {
            recount.push(Area { cell: area.cell, by_kind: Default::default() });
        }
        for (cell, bucket) in bucket_of {
            let Bucket { cell: own, shape, slots, area, .. } = &buckets[*bucket as usize];
            assert_eq!(Some(areas[*area as usize].cell), own.parent(Resolution::Seven));
            assert_eq!(cell, own, "a bucket stores its cell");
            assert_eq!(*shape, CellShape::of(*cell), "a bucket stores its shape");
            for (place, slot) in slots.iter().enumerate() {
                let entry = &entries[*slot as usize];
                assert_eq!(slot_of.get(&entry.driver), Some(slot), "{entry:?} is in use");
                assert_eq!(entry.bucket, *bucket, "{entry:?} is in one bucket");
                assert_eq!(entry.place(), place, "{entry:?} stores its place");
                assert_eq!(cell_of(entry.point), *cell, "{entry:?} is in its cell");
                if let Some(known) = entry.known {
                    recount[*area as usize].add_driver(known, entry.seen);
                }
            }
            housed += slots.len();
        }
        assert_eq!(housed, self.len, "drivers are counted");
        assert_eq!(&recount, areas, "the counts equal a recount");
        for entry in slot_of.values().map(|slot| &entries[*slot as usize]) {
            let tombstone = entry.bucket == NO_BUCKET;
            assert!(
                !tombstone || entry.known.is_none(),
                "{entry:?} is a tombstone with an availability"
            );
        }
        for slot in stops.keys().chain(self.itineraries.keys()) {
            let entry = &entries[*slot as usize];
            let taken = entry.known.is_some_and(|known| known.status == DriverStatus::Accepted);
            assert!(taken && entry.bucket != NO_BUCKET, "{entry:?} has no ride");
        }
        let tombstones =
            slot_of.values().filter(|slot| entries[**slot as usize].bucket == NO_BUCKET);
        assert_eq!(
            tombstones.count() + housed,
            slot_of.len(),
            "a driver is in a bucket or a tombstone"
        );
    }
}
