//! The numbers of known entries, as ranges. A phone counts without gaps, so there are few.

use serde::{Deserialize, Serialize};

/// A set of numbers, as the first and last ones of its ranges in ascending order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeSet(Vec<(u32, u32)>);

impl RangeSet {
    /// Returns the place of the first range that does not end before a number.
    fn place(&self, n: u32) -> usize {
        self.0.partition_point(|(_, last)| *last < n)
    }

    /// Returns true if a number is in the set.
    pub fn contains(&self, n: u32) -> bool {
        self.0.get(self.place(n)).is_some_and(|(first, _)| *first <= n)
    }

    /// Adds a number. Returns false if it is in the set already.
    pub fn insert(&mut self, n: u32) -> bool {
        if self.contains(n) {
            return false;
        }
        let place = self.place(n);
        let follows = place > 0 && self.0[place - 1].1.checked_add(1) == Some(n);
        let leads = self.0.get(place).is_some_and(|(first, _)| n.checked_add(1) == Some(*first));
        match (follows, leads) {
            (true, true) => {
                self.0[place - 1].1 = self.0[place].1;
                self.0.remove(place);
            }
            (true, false) => self.0[place - 1].1 = n,
            (false, true) => self.0[place].0 = n,
            (false, false) => self.0.insert(place, (n, n)),
        }
        true
    }

    /// Returns the ranges, each with its first and last number.
    pub fn ranges(&self) -> &[(u32, u32)] {
        &self.0
    }

    /// Returns how many numbers there are.
    pub fn count(&self) -> u32 {
        let lengths = self.0.iter().map(|(first, last)| (last - first).saturating_add(1));
        lengths.fold(0, u32::saturating_add)
    }

    /// Returns the highest number.
    pub fn last(&self) -> Option<u32> {
        self.0.last().map(|(_, last)| *last)
    }

    /// Returns the numbers up to `last` that are not in the set, at most `max`.
    pub fn missing(&self, last: u32, max: usize) -> Vec<u32> {
        let gaps = Self(vec![(0, last)]).without(self);
        gaps.into_iter().flat_map(|(first, last)| first..=last).take(max).collect()
    }

    /// Returns the ranges of this set without the numbers of another one.
    pub fn without(&self, other: &Self) -> Vec<(u32, u32)> {
        let mut left = Vec::new();
        for &(first, last) in &self.0 {
            let mut next = Some(first);
            for &(from, to) in &other.0[other.place(first)..] {
                let Some(begin) = next.filter(|begin| *begin <= last && from <= last) else {
                    break;
                };
                if from > begin {
                    left.push((begin, from - 1));
                }
                next = to.checked_add(1);
            }
            if let Some(begin) = next.filter(|begin| *begin <= last) {
                left.push((begin, last));
            }
        }
        left
    }
}

impl FromIterator<u32> for RangeSet {
    fn from_iter<I: IntoIterator<Item = u32>>(numbers: I) -> Self {
        let mut set = Self::default();
        for n in numbers {
            set.insert(n);
        }
        set
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn spread(ranges: &[(u32, u32)]) -> BTreeSet<u32> {
        ranges.iter().flat_map(|(first, last)| *first..=*last).collect()
    }

    #[test]
    fn the_highest_number_ends_a_range() {
        let all: RangeSet = [u32::MAX, u32::MAX - 1, 0].into_iter().collect();
        assert_eq!(all.ranges(), [(0, 0), (u32::MAX - 1, u32::MAX)]);
        assert_eq!(all.without(&all), []);
        assert_eq!(all.last(), Some(u32::MAX));
    }

    proptest! {
        #[test]
        fn ranges_are_a_set(
            some in prop::collection::vec(0_u32..40, 0..40),
            others in prop::collection::vec(0_u32..40, 0..40),
        ) {
            let mut set = RangeSet::default();
            let mut plain = BTreeSet::new();
            for n in &some {
                prop_assert_eq!(set.insert(*n), plain.insert(*n));
            }
            prop_assert_eq!(spread(set.ranges()), plain.clone());
            prop_assert_eq!(set.count() as usize, plain.len());
            // Two ranges never touch, so that equal sets have equal ranges.
            prop_assert!(set.ranges().windows(2).all(|pair| pair[0].1 + 1 < pair[1].0));
            let without: BTreeSet<u32> = others.iter().copied().collect();
            let left = set.without(&others.iter().copied().collect());
            prop_assert_eq!(spread(&left), plain.difference(&without).copied().collect());
            let missing: Vec<u32> = (0..=39).filter(|n| !plain.contains(n)).take(5).collect();
            prop_assert_eq!(set.missing(39, 5), missing);
        }
    }
}
