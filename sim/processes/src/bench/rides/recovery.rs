//! Decides whether the rate of assigned rides has recovered after a disturbance, from the counts of
//! each second.

use std::ops::Range;

/// How long the cluster may take to recover, in seconds after the end of the disturbance.
pub(super) const RECOVERY_DEADLINE_S: usize = 15;
/// After that, each window of this many seconds must reach the wanted rate.
pub(super) const WINDOW_S: usize = 30;
/// The rate that each window must reach, in percent of the rate at which riders arrive.
pub(super) const REQUIRED_RATE_PCT: f64 = 95.0;

/// Returns the rides a second in a range of seconds. Seconds beyond the end count as empty.
pub(super) fn rate(assigned: &[u64], seconds: Range<usize>) -> f64 {
    let length = seconds.len().max(1) as f64;
    let sum: u64 = seconds.map(|second| assigned.get(second).copied().unwrap_or(0)).sum();
    sum as f64 / length
}

/// Returns the lowest rate of all windows within a range of seconds.
pub(super) fn worst_window(assigned: &[u64], seconds: Range<usize>) -> f64 {
    let starts = seconds.start..=seconds.end.saturating_sub(WINDOW_S).max(seconds.start);
    starts.map(|start| rate(assigned, start..start + WINDOW_S)).fold(f64::INFINITY, f64::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dip_that_comes_late_is_found() {
        let mut assigned = vec![10; 100];
        assert_eq!(worst_window(&assigned, 40..100), 10.0);
        assigned[80..95].fill(0);
        assert_eq!(worst_window(&assigned, 40..100), 5.0);
        assert_eq!(worst_window(&assigned, 40..80), 10.0);
    }

    #[test]
    fn a_run_that_ended_early_counts_as_empty() {
        assert_eq!(rate(&[4, 4], 0..4), 2.0);
        assert_eq!(worst_window(&[30], 0..30), 1.0);
    }
}
