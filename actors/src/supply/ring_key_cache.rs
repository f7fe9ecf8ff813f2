//! Finds the ring key of a point, nearly always without a call to H3.
//!
//! The globe is divided into tiles that measure 365 m from north to south, and each of these into
//! sixteen of 91 m. A table that all tasks share stores the result for each tile. It is the ring
//! key that contains the whole tile, or a mark that the tile lies in several keys. In the second
//! case the smaller tile is looked up. Only pings from small tiles in several keys need the H3
//! cell, which takes 400 ns. For keys of resolution 6 that is one ping in fifteen.
//!
//! The table is lock-free, as in chess programs (Hyatt and Mann, "A lock-less transposition table
//! implementation for parallel search", 2002). An entry consists of two words: the key, and the key
//! XOR the tile. So halves of two different writes match no tile.

use domain::geo::cell_of;
use membership::View;
use proto::Point;
use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering};

/// Sizes of the tiles, the large ones first. A tile is 2 to this power ten-millionths of a degree
/// wide and tall. A tile with its margin is smaller than any r8 cell, so no cell can lie inside
/// one.
const TILE_BITS: [u32; 2] = [15, 13];
/// Number of entries that a tile may be in: one cache line of the processor.
const CACHE_WAYS: usize = 4;
/// Number of sets of entries, 4 MiB in all. 1,600 square kilometres need a quarter of them.
const CACHE_SETS: usize = 1 << 16;
/// Maximum distance between the sample points around a tile's margin, in ten-millionths of a degree
/// of latitude (101 m).
const STEP_E7: i32 = 9_100;
/// Width of the margin that is checked around a tile, in ten-millionths of a degree of latitude (55
/// m). The border between two keys follows the edges of r8 cells, whose corners stick out by less.
const MARGIN_E7: i32 = 5_000;
/// Highest latitude with tiles. Beyond it, a margin of this width is many tiles long, so H3 is
/// always called.
const LAT_MAX_E7: u32 = 700_000_000;
/// Stored in place of a key if the tile lies in several keys.
const SPANS_SEVERAL_KEYS: u64 = 1;

/// The entries of one set, aligned to a cache line of the processor.
#[derive(Default)]
#[repr(align(64))]
struct CacheSet([[AtomicU64; 2]; CACHE_WAYS]);

/// The table of tiles.
pub(super) struct RingKeyCache {
    sets: Box<[CacheSet]>,
}

impl RingKeyCache {
    pub(super) fn new() -> Self {
        Self { sets: (0..CACHE_SETS).map(|_| CacheSet::default()).collect() }
    }

    /// Returns the ring key of a point in `view`.
    pub(super) fn ring_key(&self, view: &View, point: Point) -> u64 {
        let (lat_e7, lng_e7) = point.to_e7();
        if lat_e7.unsigned_abs() <= LAT_MAX_E7 {
            for bits in TILE_BITS {
                let key = self.tile(view, bits, lat_e7 >> bits, lng_e7 >> bits);
                if key != SPANS_SEVERAL_KEYS {
                    return key;
                }
            }
        }
        view.ring_key(cell_of(point))
    }

    /// Prefetches the memory that [`ring_key`](Self::ring_key) reads first for a point.
    pub(super) fn prefetch(&self, view: &View, point: Point) {
        let (lat_e7, lng_e7) = point.to_e7();
        let [bits, _] = TILE_BITS;
        let (_, set) = self.set(view, bits, lat_e7 >> bits, lng_e7 >> bits);
        black_box(set.0[0][0].load(Ordering::Relaxed));
    }

    /// Returns the number of a tile, and the set that may contain it.
    fn set(&self, view: &View, bits: u32, row: i32, column: i32) -> (u64, &CacheSet) {
        let place = u64::from(row.cast_unsigned()) << 32 | u64::from(column.cast_unsigned());
        // Rows have 18 bits and a sign, and the size goes above them. Another split table has other
        // keys. Its version is part of the number, so entries from before a change match no tile.
        let tile = hash_tile(place ^ u64::from(bits) << 58) ^ view.split_version();
        #[expect(clippy::cast_possible_truncation, reason = "any bits do; they are masked")]
        let set = &self.sets[tile as usize % CACHE_SETS];
        (tile, set)
    }

    /// Returns the entry of a tile, and computes it if there is none.
    fn tile(&self, view: &View, bits: u32, row: i32, column: i32) -> u64 {
        let (tile, set) = self.set(view, bits, row, column);
        let mut free = None;
        for way in &set.0 {
            let [key, check] = way;
            let known = key.load(Ordering::Relaxed);
            if known == 0 {
                free = free.or(Some(way)); // an unwritten entry holds 0, which is no key
            } else if known ^ check.load(Ordering::Relaxed) == tile {
                return known;
            }
        }
        let found = compute_tile_key(view, bits, row << bits, column << bits);
        let [key, check] = free.unwrap_or(&set.0[(tile >> 32) as usize % CACHE_WAYS]);
        key.store(found, Ordering::Relaxed);
        check.store(found ^ tile, Ordering::Relaxed);
        found
    }
}

/// Returns the key that contains a tile and its margin, or [`SPANS_SEVERAL_KEYS`]. A corner of an
/// r8 cell has 100 degrees or more. So a corner that reaches into the tile is 130 m wide at the
/// outer edge of the margin. The sample points there are at most 101 m apart.
fn compute_tile_key(view: &View, bits: u32, south_e7: i32, west_e7: i32) -> u64 {
    // A degree of longitude is shorter than one of latitude, so the margin has more degrees there.
    let shrinks = (f64::from(south_e7.unsigned_abs().max(1)) / 1e7 + 0.01).to_radians().cos();
    #[expect(clippy::cast_possible_truncation, reason = "three times MARGIN_E7 at most")]
    let margin_east = (f64::from(MARGIN_E7) / shrinks) as i32;
    let tall = (1 << bits) + 2 * MARGIN_E7;
    let wide = (1 << bits) + 2 * margin_east;
    let steps = tall.max(wide) / STEP_E7 + 1;
    let mut key = None;
    for step in 0..steps {
        let north = tall * step / steps;
        let east = wide * step / steps;
        for (north, east) in [(0, east), (north, wide), (tall, wide - east), (tall - north, 0)] {
            let lat = south_e7 - MARGIN_E7 + north;
            let lng = west_e7.saturating_sub(margin_east).saturating_add(east);
            // A margin that crosses the antimeridian can't be sampled.
            let Ok(point) = Point::from_e7(lat, lng) else { return SPANS_SEVERAL_KEYS };
            let here = view.ring_key(cell_of(point));
            if *key.get_or_insert(here) != here {
                return SPANS_SEVERAL_KEYS;
            }
        }
    }
    key.unwrap_or(SPANS_SEVERAL_KEYS)
}

/// Spreads the bits of a tile's number. Different numbers give different results (the finisher of
/// splitmix64).
const fn hash_tile(number: u64) -> u64 {
    let a = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let b = (a ^ a >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    b ^ b >> 31
}

#[cfg(test)]
mod tests {
    use super::*;
    use membership::{Member, Parts, SplitTable};
    use rand::{RngExt, SeedableRng, rngs::ChaCha8Rng};
    use std::sync::Arc;

    fn view(splits: SplitTable) -> View {
        let address = "127.0.0.1:1".parse().unwrap();
        let me = Member::at(proto::NodeId(1), address);
        View::new(Parts { me: me.id, members: vec![me], splits: Arc::new(splits), fault: None })
    }

    /// Samples the places where borders stick out: around the corners of r8 cells, at several
    /// latitudes.
    #[test]
    fn the_cache_says_what_h3_says_at_every_corner() {
        let cache = RingKeyCache::new();
        let view = view(SplitTable::default());
        let mut rng = ChaCha8Rng::seed_from_u64(6);
        for (lat, lng) in [(64.5, 40.5), (69.6, 18.9), (52.5, 13.4), (1.3, 103.8), (-54.8, -68.3)] {
            let middle = cell_of(Point::from_degrees(lat, lng).unwrap());
            for cell in middle.grid_disk::<Vec<_>>(30) {
                for corner in cell.boundary().iter() {
                    for _ in 0..6 {
                        let off = |rng: &mut ChaCha8Rng| rng.random_range(-3e-4..3e-4_f64);
                        let lat = corner.lat() + off(&mut rng);
                        let lng = corner.lng() + off(&mut rng);
                        let point = Point::from_degrees(lat, lng).unwrap();
                        let said = cache.ring_key(&view, point);
                        assert_eq!(said, view.ring_key(cell_of(point)), "{point:?}");
                    }
                }
            }
        }
        let slipped = Point::from_degrees(64.429_283_7, 40.466_021_8).unwrap();
        assert_eq!(cache.ring_key(&view, slipped), view.ring_key(cell_of(slipped)));
    }

    #[test]
    fn the_cache_says_what_h3_says_everywhere() {
        let mut rng = ChaCha8Rng::seed_from_u64(5);
        let places = [
            (40.75, -73.98),
            (12.97, 77.59),
            (0.0, 0.0),
            (-33.87, 151.2),
            (64.1, -21.9),
            (-16.8, 179.99),
            (85.0, 3.0),
        ];
        for (lat, lng) in places {
            let center = Point::from_degrees(lat, lng).unwrap();
            let r6 = cell_of(center).parent(h3o::Resolution::Six).unwrap();
            for splits in [SplitTable::default(), SplitTable::new([r6]).unwrap()] {
                let cache = RingKeyCache::new();
                let view = view(splits);
                let mut requested = 0;
                let mut several = 0;
                for _ in 0..60_000 {
                    let lat = lat + rng.random_range(-0.1..0.1);
                    let lng = lng + rng.random_range(-0.1..0.1);
                    let lng = (lng + 540.0).rem_euclid(360.0) - 180.0;
                    let point = Point::from_degrees(lat, lng).unwrap();
                    assert_eq!(
                        cache.ring_key(&view, point),
                        view.ring_key(cell_of(point)),
                        "{point:?}"
                    );
                    let (south, west) = point.to_e7();
                    if requested < 2_000 && lat.abs() < 70.0 {
                        requested += 1;
                        let bits = TILE_BITS[1];
                        let corner = |e7: i32| e7 >> bits << bits;
                        several += i32::from(
                            compute_tile_key(&view, bits, corner(south), corner(west))
                                == SPANS_SEVERAL_KEYS,
                        );
                    }
                }
                assert!(
                    several <= requested / 5,
                    "{several} of {requested} tiles lie in several keys"
                );
            }
        }
    }
}
