//! Sets of time intervals, in milliseconds of the run.

use std::ops::Range;

/// A union of intervals. They are sorted, and do not overlap.
#[derive(Debug)]
pub(super) struct Periods(Vec<Range<u64>>);

impl Periods {
    pub(super) fn of(periods: impl IntoIterator<Item = Range<u64>>) -> Self {
        let mut periods: Vec<_> = periods.into_iter().filter(|it| !it.is_empty()).collect();
        periods.sort_unstable_by_key(|period| period.start);
        periods.dedup_by(|next, kept| {
            let overlaps = next.start <= kept.end;
            if overlaps {
                kept.end = kept.end.max(next.end);
            }
            overlaps
        });
        Self(periods)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Range<u64>> {
        self.0.iter().cloned()
    }

    pub(super) fn overlaps(&self, period: &Range<u64>) -> bool {
        let first = self.0.partition_point(|own| own.end <= period.start);
        self.0.get(first).is_some_and(|own| own.start < period.end)
    }

    /// Returns the parts of an interval that are not in this set.
    pub(super) fn gaps(&self, Range { mut start, end }: Range<u64>) -> Vec<Range<u64>> {
        let first = self.0.partition_point(|period| period.end <= start);
        let mut gaps = Vec::new();
        for period in self.0[first..].iter().take_while(|period| period.start < end) {
            gaps.push(start..period.start);
            start = period.end;
        }
        gaps.push(start..end);
        gaps.retain(|gap| !gap.is_empty());
        gaps
    }
}

/// Returns the times that more than `count` of these intervals contain.
pub(super) fn more_than(
    count: usize,
    periods: impl Iterator<Item = Range<u64>>,
) -> Vec<Range<u64>> {
    let (mut starts, mut ends): (Vec<u64>, Vec<u64>) = periods.map(|it| (it.start, it.end)).unzip();
    starts.sort_unstable();
    ends.sort_unstable();
    // From start number `n + count` to end number `n`, over `count` more have begun than have
    // ended.
    let crowded = starts.into_iter().skip(count).zip(ends).map(|(start, end)| start..end);
    crowded.filter(|period| !period.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn gaps_and_overlaps_match_brute_force(pairs in prop::collection::vec((0..40u64, 0..15u64), 0..8)) {
            let periods = || pairs.iter().map(|(start, length)| *start..start + length);
            let gaps = Periods::of(periods()).gaps(5..45);
            let crowds = more_than(2, periods());
            for ms in 0..60 {
                let count = periods().filter(|period| period.contains(&ms)).count();
                let is_in = |set: &[Range<u64>]| set.iter().any(|period| period.contains(&ms));
                prop_assert_eq!(is_in(&gaps), count == 0 && (5..45).contains(&ms));
                prop_assert_eq!(is_in(&crowds), count > 2);
            }
        }
    }
}
