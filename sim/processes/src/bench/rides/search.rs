//! The search for the highest rate that holds. It uses no clock.

/// The first rate that is tried, in rides a second.
const INITIAL_RATE_PER_S: f64 = 50.0;
/// If a cluster does not hold this rate, its capacity is 0.
const RATE_MIN_PER_S: f64 = 1.0;
/// The search ends when the lowest rate that failed is at most this many times the highest that
/// held.
const PRECISION: f64 = 1.1;

/// The state of the search.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct CapacitySearch {
    /// The highest rate that held. 0 if none did.
    held: f64,
    /// The lowest rate that failed.
    failed: Option<f64>,
    /// No higher rate is tried.
    most: f64,
}

impl CapacitySearch {
    /// Begins a search among the rates up to `most_per_s`.
    pub(super) const fn up_to(most_per_s: f64) -> Self {
        Self { held: 0.0, failed: None, most: most_per_s }
    }

    /// Returns the next rate to try. `None` if the capacity is known.
    pub(super) fn next(&self) -> Option<f64> {
        match self.failed {
            None if self.held == 0.0 => Some(INITIAL_RATE_PER_S.min(self.most)),
            None => (self.held < self.most).then(|| (self.held * 2.0).min(self.most)),
            Some(failed) if self.held == 0.0 => (failed > RATE_MIN_PER_S).then_some(failed / 2.0),
            Some(failed) => (failed > self.held * PRECISION).then(|| (failed * self.held).sqrt()),
        }
    }

    /// Records whether a rate held.
    pub(super) fn record_trial(&mut self, per_s: f64, held: bool) {
        if held {
            self.held = self.held.max(per_s);
        } else {
            self.failed = Some(self.failed.map_or(per_s, |failed| failed.min(per_s)));
            // The rate held before, but not now. The last try counts, because it may have been
            // longer.
            if self.held >= per_s {
                self.held = per_s / PRECISION;
            }
        }
    }

    /// The highest rate that held.
    pub(super) const fn capacity(&self) -> f64 {
        self.held
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_rate_is_tried_for_which_the_fleet_is_too_small() {
        let mut search = CapacitySearch::up_to(150.0);
        while let Some(per_s) = search.next() {
            search.record_trial(per_s, true);
        }
        assert_eq!(search.capacity(), 150.0);
    }

    #[test]
    fn the_capacity_is_found_to_a_tenth_in_few_tries() {
        for capacity in [1.5, 7.0, 20.0, 93.0, 700.0] {
            let mut search = CapacitySearch::up_to(1_000.0);
            let mut tries = 0;
            while let Some(per_s) = search.next() {
                search.record_trial(per_s, per_s <= capacity);
                tries += 1;
            }
            let found = search.capacity();
            assert!(found <= capacity && found * 1.1 >= capacity, "{capacity}: {found}");
            assert!(tries <= 11, "{capacity}: {tries}");
        }
    }

    #[test]
    fn a_cluster_without_capacity_ends_the_search() {
        let mut search = CapacitySearch::up_to(1_000.0);
        while let Some(per_s) = search.next() {
            search.record_trial(per_s, false);
        }
        assert_eq!(search.capacity(), 0.0);
    }

    #[test]
    fn a_rate_that_held_only_for_a_while_is_lowered() {
        let mut search = CapacitySearch { held: 55.0, failed: Some(60.0), most: 1_000.0 };
        search.record_trial(55.0, false);
        assert!((search.capacity() - 50.0).abs() < 1e-9);
    }
}
