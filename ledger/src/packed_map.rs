//! An ordered map of byte strings that is copied in constant time, and packs its entries into
//! pages.
//!
//! Most records have under 100 bytes, and a persistent tree with a node for each would add
//! about 150. So the tree has a node for each page, and a change replaces the whole page
//! (copy-on-write).

use proto::machine::StoredValues;
use rpds::RedBlackTreeMapSync;
use std::ops::{Bound, Range};
use std::{fmt, iter};

/// A larger page is split, unless it has only one entry. A lookup scans one page, and a change
/// copies it.
const PAGE_BYTES_MAX: usize = 2_048;
/// A length below this takes one byte. Any other is this byte, and then a `usize`.
const LONG_LENGTH: u8 = u8::MAX;

type Entry<'a> = (&'a [u8], &'a [u8]);

#[derive(Clone, Default)]
pub(crate) struct PackedMap {
    /// The pages by a lower bound of their keys. A page has keys and values in turn, each after its
    /// length. Empty pages are removed, and small ones are not merged.
    pages: RedBlackTreeMapSync<Box<[u8]>, Box<[u8]>>,
    size: usize,
}

impl fmt::Debug for PackedMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PackedMap").field("size", &self.size).finish_non_exhaustive()
    }
}

fn write_field(page: &mut Vec<u8>, field: &[u8]) {
    match u8::try_from(field.len()) {
        Ok(len) if len < LONG_LENGTH => page.push(len),
        Ok(_) | Err(_) => page.extend(iter::once(LONG_LENGTH).chain(field.len().to_le_bytes())),
    }
    page.extend_from_slice(field);
}

fn read_field<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = match *rest.split_off_first()? {
        LONG_LENGTH => usize::from_le_bytes(rest.split_off(..size_of::<usize>())?.try_into().ok()?),
        short => short.into(),
    };
    rest.split_off(..len)
}

/// Returns the entries of a page, each with the bytes that it occupies.
fn entries(page: &[u8]) -> impl Iterator<Item = (Range<usize>, Entry<'_>)> {
    let mut rest = page;
    iter::from_fn(move || {
        let start = page.len() - rest.len();
        let entry = (read_field(&mut rest)?, read_field(&mut rest)?);
        Some((start..page.len() - rest.len(), entry))
    })
}

/// Returns the place and the value of a key. The place of a missing key is empty, and is where it
/// belongs.
fn find<'a>(page: &'a [u8], key: &[u8]) -> (Range<usize>, Option<&'a [u8]>) {
    match entries(page).find(|(_, (other, _))| *other >= key) {
        Some((place, (other, value))) if other == key => (place, Some(value)),
        Some((place, _)) => (place.start..place.start, None),
        None => (page.len()..page.len(), None),
    }
}

impl PackedMap {
    /// Returns the number of entries.
    pub(crate) const fn size(&self) -> usize {
        self.size
    }

    /// Returns the lower bound and the content of the page for a key. Both are empty before the
    /// first page.
    fn page_for(&self, key: &[u8]) -> (&[u8], &[u8]) {
        let mut pages = self.pages.range::<[u8], _>((Bound::Unbounded, Bound::Included(key)));
        pages.next_back().map(|(bound, page)| (&**bound, &**page)).unwrap_or_default()
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&[u8]> {
        find(self.page_for(key).1, key).1
    }

    /// Sets the value of a key, or removes it with `None`. Returns the previous value.
    pub(crate) fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Option<Vec<u8>> {
        let (bound, page) = self.page_for(key);
        let (place, old) = find(page, key);
        let old = old.map(<[u8]>::to_vec);
        if old.as_deref() == value {
            return old;
        }
        let mut entry = Vec::new();
        if let Some(value) = value {
            entry.reserve(key.len() + value.len() + 2 * (1 + size_of::<usize>()));
            write_field(&mut entry, key);
            write_field(&mut entry, value);
        }
        let page = [&page[..place.start], &entry, &page[place.end..]].concat();
        let bound = bound.into();
        self.store_page(bound, page.into());
        self.size = self.size + usize::from(value.is_some()) - usize::from(old.is_some());
        old
    }

    fn store_page(&mut self, bound: Box<[u8]>, page: Box<[u8]>) {
        if page.len() > PAGE_BYTES_MAX {
            let cuts = entries(&page).skip(1).map(|(place, (key, _))| (place.start, key));
            if let Some((cut, key)) = cuts.min_by_key(|(cut, _)| cut.abs_diff(page.len() / 2)) {
                self.store_page(bound, page[..cut].into());
                self.store_page(key.into(), page[cut..].into());
                return;
            }
        }
        if page.is_empty() {
            self.pages.remove_mut(&bound);
        } else {
            self.pages.insert_mut(bound, page);
        }
    }

    /// Returns all entries in the order of their keys.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Entry<'_>> {
        self.iter_from(Bound::Unbounded)
    }

    /// Returns the entries from a bound on, in the order of their keys.
    pub(crate) fn iter_from(&self, from: Bound<Vec<u8>>) -> impl Iterator<Item = Entry<'_>> {
        let first = match &from {
            Bound::Included(key) | Bound::Excluded(key) => Bound::Included(self.page_for(key).0),
            Bound::Unbounded => Bound::Unbounded,
        };
        let pages = self.pages.range::<[u8], _>((first, Bound::Unbounded));
        let all = pages.flat_map(|(_, page)| entries(page)).map(|(_, entry)| entry);
        all.skip_while(move |(key, _)| match &from {
            Bound::Included(first) => *key < first.as_slice(),
            Bound::Excluded(before) => *key <= before.as_slice(),
            Bound::Unbounded => false,
        })
    }

    /// Returns the entries up to a bound, greatest key first.
    pub(crate) fn iter_back<'a>(&'a self, to: Bound<&'a [u8]>) -> impl Iterator<Item = Entry<'a>> {
        let pages = self.pages.range::<[u8], _>((Bound::Unbounded, to)).rev();
        let all = pages.flat_map(|(_, page)| Vec::from_iter(entries(page)).into_iter().rev());
        all.map(|(_, entry)| entry).skip_while(move |(key, _)| match to {
            Bound::Included(last) => *key > last,
            Bound::Excluded(end) => *key >= end,
            Bound::Unbounded => false,
        })
    }
}

impl StoredValues for PackedMap {
    fn value(&self, key: &[u8]) -> Option<&[u8]> {
        self.get(key)
    }

    fn entries(&self) -> Box<dyn Iterator<Item = Entry<'_>> + '_> {
        Box::new(self.iter())
    }
}

/// Builds a map from sorted entries. It writes each page once, whereas [`PackedMap::set`] copies a
/// page for each entry.
#[derive(Default)]
pub(crate) struct SortedBuilder {
    map: PackedMap,
    /// The entries that are in no page of `map` yet.
    page: Vec<u8>,
    last_key: Vec<u8>,
}

impl SortedBuilder {
    /// Appends an entry, unless its key is out of order. The caller notices that by the map's size.
    pub(crate) fn push(&mut self, key: &[u8], value: &[u8]) {
        if self.map.size > 0 && *key <= *self.last_key {
            return;
        }
        // Pages are half full, as after a split, so that the first change does not split them.
        if self.page.len() + key.len() + value.len() > PAGE_BYTES_MAX / 2 {
            self.finish_page();
        }
        write_field(&mut self.page, key);
        write_field(&mut self.page, value);
        key.clone_into(&mut self.last_key);
        self.map.size += 1;
    }

    fn finish_page(&mut self) {
        if let Some(first_key) = read_field(&mut self.page.as_slice()) {
            self.map.pages.insert_mut(first_key.into(), self.page.as_slice().into());
        }
        self.page.clear();
    }

    pub(crate) fn finish(mut self) -> PackedMap {
        self.finish_page();
        self.map
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    fn slices<'a>((key, value): (&'a Vec<u8>, &'a Vec<u8>)) -> Entry<'a> {
        (key, value)
    }

    proptest! {
        #[test]
        fn it_equals_a_btree_map_and_its_copies_never_change(
            changes in vec((
                vec(0..4_u8, 0..4),
                proptest::option::of(prop_oneof![0..9_usize, 253..258_usize, 900..3_000_usize]),
            ), 0..120),
        ) {
            let (mut map, mut model) = (PackedMap::default(), BTreeMap::new());
            for (n, (key, len)) in (0_u8..).zip(changes) {
                if n % 16 == 15 {
                    let mut builder = SortedBuilder::default();
                    map.iter().chain(map.iter()).for_each(|(key, value)| builder.push(key, value));
                    map = builder.finish();
                }
                let copy = map.clone();
                let value = len.map(|len| vec![n; len]);
                let old = map.set(&key, value.as_deref());
                assert_eq!(map.get(&key), value.as_deref());
                assert!(copy.iter().eq(model.iter().map(slices)));
                assert_eq!(old, model.remove(&key));
                model.extend(value.map(|value| (key.clone(), value)));
                assert_eq!(map.size(), model.len());
                for bound in [Bound::Included(&*key), Bound::Excluded(&*key), Bound::Unbounded] {
                    let after = model.range::<[u8], _>((bound, Bound::Unbounded));
                    assert!(map.iter_from(bound.map(<[u8]>::to_vec)).eq(after.map(slices)));
                    let before = model.range::<[u8], _>((Bound::Unbounded, bound));
                    assert!(map.iter_back(bound).eq(before.rev().map(slices)));
                }
            }
        }
    }

    #[test]
    fn small_entries_share_pages_and_leave_none_behind() {
        let mut map = PackedMap::default();
        let keys = || (0..10_000_u64).map(u64::to_le_bytes);
        keys().for_each(|key| drop(map.set(&key, Some(&[0; 40]))));
        assert!(map.pages.size() <= 500, "{} pages", map.pages.size());
        keys().for_each(|key| drop(map.set(&key, None)));
        assert!(map.pages.is_empty());
    }
}
