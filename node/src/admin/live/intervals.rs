//! How often each event of the live map is sent.

use crate::admin::cluster::warnings::LAG_MAX_MS;
use std::time::Duration;

/// The shortest interval between two events. All others are multiples of it.
pub(super) const TICK: Duration = Duration::from_millis(250);

/// With more cars, their event is sent only once a second. So a tab gets at most 10,000 positions a
/// second.
const FULL_RATE_CARS_MAX: u32 = 2_500;
const CELLS_TICKS: u32 = 20;
/// Ticks between job events. They are not throttled under overload, because dispatchers work with
/// them.
pub(super) const JOBS_TICKS: u32 = 8;
const NODES_TICKS: u32 = 2;
/// Ticks between map events while the node is overloaded, so that rides come first.
const OVERLOADED_TICKS: u32 = 20;
/// Ticks between cluster state events while the node is overloaded. It costs little, and operators
/// need it most then. The console takes a stream without events for 3 s as interrupted.
const NODES_OVERLOADED_TICKS: u32 = 4;

/// Returns the ticks between two events with this many cars.
pub(super) const fn cars_ticks(cars: u32, lag_ms: u32) -> u32 {
    throttled(if cars <= FULL_RATE_CARS_MAX { 1 } else { 4 }, OVERLOADED_TICKS, lag_ms)
}

/// Returns the ticks between two events with H3 cells.
pub(super) const fn cells_ticks(lag_ms: u32) -> u32 {
    throttled(CELLS_TICKS, OVERLOADED_TICKS, lag_ms)
}

/// Returns the ticks between two events with the state of the cluster.
pub(super) const fn nodes_ticks(lag_ms: u32) -> u32 {
    throttled(NODES_TICKS, NODES_OVERLOADED_TICKS, lag_ms)
}

const fn throttled(ticks: u32, behind: u32, lag_ms: u32) -> u32 {
    if lag_ms > LAG_MAX_MS && ticks < behind { behind } else { ticks }
}

/// The ticks since the last event of one kind. `None` if the next one is due at once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct TickTimer(Option<u32>);

impl TickTimer {
    /// Counts a tick. Returns true if an event is due, which is then the last one. An event that no
    /// tab wants is not due, and the first tab that wants it gets it at once.
    pub(super) fn is_due(&mut self, wanted: bool, every: u32) -> bool {
        let due = self.0.is_none_or(|since| since + 1 >= every);
        self.0 = match (wanted, due) {
            (false, _) => None,
            (true, true) => Some(0),
            (true, false) => self.0.map(|since| since + 1),
        };
        wanted && due
    }

    /// Makes the next event due at once.
    pub(super) fn expire(&mut self) {
        self.0 = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(timer: &mut TickTimer, every: u32, ticks: usize) -> String {
        (0..ticks).map(|_| if timer.is_due(true, every) { 'x' } else { '.' }).collect()
    }

    #[test]
    fn an_event_comes_at_once_and_then_at_its_interval() {
        let mut timer = TickTimer::default();
        assert_eq!(sent(&mut timer, 4, 9), "x...x...x");
        assert_eq!(sent(&mut timer, 1, 3), "xxx");
        assert_eq!(sent(&mut timer, 20, 3), "...");
        timer.expire();
        assert_eq!(sent(&mut timer, 20, 3), "x..");
        assert!(!timer.is_due(false, 1), "no tab wants it");
        assert_eq!(sent(&mut timer, 20, 3), "x..");
    }

    #[test]
    fn events_are_throttled_under_overload() {
        assert_eq!([0, 2_500, 2_501, 10_000].map(|cars| cars_ticks(cars, 40)), [1, 1, 4, 4]);
        assert_eq!((cells_ticks(0), nodes_ticks(0)), (20, 2));
        let lag_ms = LAG_MAX_MS + 1;
        assert_eq!([cars_ticks(9, lag_ms), cells_ticks(lag_ms), nodes_ticks(lag_ms)], [20, 20, 4]);
    }
}
