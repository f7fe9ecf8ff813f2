//! A secondary index that finds records by their tags, such as a driver's call sign.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeInclusive};

/// Ids in the order of their tags. An id is a number, and has up to `N` tags. The index remembers
/// them, so an update needs only the new ones.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TagIndex<Tag, Id, const N: usize> {
    by_tag: BTreeSet<(Tag, Id)>,
    tags: BTreeMap<Id, [Option<Tag>; N]>,
}

impl<Tag, Id, const N: usize> Default for TagIndex<Tag, Id, N> {
    fn default() -> Self {
        Self { by_tag: BTreeSet::new(), tags: BTreeMap::new() }
    }
}

impl<Tag: Ord + Copy, Id: Ord + Copy + Default, const N: usize> TagIndex<Tag, Id, N> {
    /// Gives an id its tags. `None` removes the id.
    pub(super) fn set(&mut self, id: Id, tags: Option<[Option<Tag>; N]>) {
        let old = match tags {
            Some(tags) => self.tags.insert(id, tags),
            None => self.tags.remove(&id),
        };
        let [old, new] = [old, tags].map(|tags| tags.unwrap_or([None; N]));
        for (old, new) in old.into_iter().zip(new).filter(|(old, new)| old != new) {
            if let Some(old) = old {
                self.by_tag.remove(&(old, id));
            }
            self.by_tag.extend(new.map(|new| (new, id)));
        }
    }

    /// Returns the entries from one on, in order.
    pub(super) fn starting_at(&self, tag: Tag, id: Id) -> impl Iterator<Item = (Tag, Id)> {
        self.by_tag.range((Bound::Included((tag, id)), Bound::Unbounded)).copied()
    }

    /// Returns the ids that have one of these tags, in the order of the tags.
    pub(super) fn within(&self, tags: RangeInclusive<Tag>) -> impl Iterator<Item = Id> {
        let (first, last) = tags.into_inner();
        let entries = self.starting_at(first, Id::default());
        entries.take_while(move |(tag, _)| *tag <= last).map(|(_, id)| id)
    }

    /// Returns the ids with a tag from `first` on, in order.
    pub(super) fn with(&self, tag: Tag, first: Id) -> impl Iterator<Item = Id> {
        self.starting_at(tag, first).take_while(move |(other, _)| *other == tag).map(|(_, id)| id)
    }
}
