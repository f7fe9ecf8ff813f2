//! Load shedding (overload control): which work an overloaded node delays or refuses, so that work
//! that has begun still finishes in time.
//!
//! A node is overloaded if tasks that are ready wait long before they run. The measure is the mean
//! of a window, because the queue grows and shrinks with every burst. The least urgent work is
//! delayed first. The admitted share of each kind falls quickly and recovers slowly (Zhou et al.,
//! "Overload control for scaling WeChat microservices", 2018).
//!
//! Repeated searches are delayed first. If that is not enough, new bookings are refused, so that
//! the node admits no more than it assigns drivers to. Rides that have begun are never delayed.
//!
//! Without load shedding, a response that is stuck in the queue lets its offer expire. That
//! causes a search, claims, another offer and four records, which make the queue longer. So the
//! overload continues long after its cause is gone.

use proto::MonoMs;

/// A node with a longer mean wait than this is overloaded, in microseconds. A search sends requests
/// to other nodes, and gets its responses within a few such waits or not at all.
const BEHIND_US: u64 = 40_000;
/// With a longer mean wait than this, new rides get a driver too late, in microseconds. Finding a
/// driver takes some eight waits.
const FAR_BEHIND_US: u64 = 100_000;
/// Number of measurements in one window. It lasts a tenth of a second if nothing waits, and longer
/// on an overloaded node.
const WINDOW: u32 = 4;
/// Share of the work that a node admits without overload, in percent.
const ALL_PCT: u32 = 100;
/// Minimum share that an overloaded node admits, in percent.
const LEAST_PCT: u32 = 1;
/// Increase of the share after each step without overload, in percentage points.
const REGAIN_PCT: u32 = 2;
/// Duration of one step, in milliseconds.
const STEP_MS: u64 = 100;
/// Maximum number of steps after one window. From all to the minimum it takes 14.
const STEPS_MAX: u64 = 16;

/// Time over which the rate of assignments is averaged, in milliseconds.
const AVERAGED_MS: u64 = 3_000;
/// Number of new bookings that a badly overloaded node admits for every hundred assignments. It is
/// below 100, so that the queue becomes shorter.
const ADMITTED_PCT: u64 = 90;
/// Minimum number of admitted bookings, in thousandths of a booking per second. Five a second take
/// a tenth of a core, so they are not what overloads a node. A node that has just started has no
/// rate of assignments yet.
const ADMITTED_LEAST: u64 = 5_000;
/// Without overload, the limit grows by its own size in this time, in milliseconds. With compound
/// growth it doubles in four seconds.
const GROWN_MS: u64 = 5_000;
/// The limit is removed when it reaches this multiple of the rate of assignments.
const LIFTED_TIMES: u64 = 4;
/// How long unused admissions are saved, in milliseconds. Other nodes may hold back bookings for
/// this long, and none of the admissions is lost.
pub const SAVED_MS: u64 = 1_000;
/// One booking in millionths. A thousandth per second, for one millisecond, is one of them.
const BOOKING: u64 = 1_000_000;

/// A refused client may retry after this multiple of the mean wait.
const BACK_AFTER_WAITS: u64 = 10;
/// Maximum retry delay, in milliseconds.
const BACK_MAX_MS: u32 = 3_000;

/// Work that can wait, the least urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// A repeated search of a booking.
    Again,
    /// A new booking.
    New,
}

/// The admitted share of one kind of work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Share {
    pct: u32,
    credit_pct: u32,
}

impl Share {
    const ALL: Self = Self { pct: ALL_PCT, credit_pct: 0 };

    /// Lowers or raises the share by one step.
    fn adapt(&mut self, behind: bool) {
        self.pct = match behind {
            true => (self.pct * 3 / 4).max(LEAST_PCT),
            false => (self.pct + REGAIN_PCT).min(ALL_PCT),
        };
    }

    /// Returns true for the admitted share of the calls, evenly distributed.
    fn admits(&mut self) -> bool {
        self.credit_pct += self.pct;
        let may = self.credit_pct >= ALL_PCT;
        if may {
            self.credit_pct -= ALL_PCT;
        }
        may
    }
}

/// The number of new bookings that are admitted. Rates are in thousandths of a booking per second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Intake {
    /// Number of drivers assigned in the current window.
    assigned: u64,
    /// The average rate of assignments.
    rate: u64,
    /// Maximum rate of admitted bookings. `None` if there is no limit.
    limit: Option<u64>,
    /// The saved admissions, in millionths of a booking.
    credit: u64,
    /// When the credit was last raised.
    credited_at: MonoMs,
}

impl Intake {
    /// Ends a window of `lasted_ms`. It changes the average as much as one of `counted_ms`.
    fn adapt(&mut self, behind: bool, lasted_ms: u64, counted_ms: u64) {
        let counted_ms = counted_ms.clamp(1, AVERAGED_MS);
        let rate = self.assigned * 1_000_000 / lasted_ms.max(1);
        self.rate = (self.rate * (AVERAGED_MS - counted_ms) + rate * counted_ms) / AVERAGED_MS;
        self.assigned = 0;
        self.limit = match self.limit {
            _ if behind => Some((self.rate * ADMITTED_PCT / 100).max(ADMITTED_LEAST)),
            None => None,
            Some(limit) => {
                let limit = limit + limit * lasted_ms.min(GROWN_MS) / GROWN_MS + 1;
                let lifted = self.rate.max(ADMITTED_LEAST) * LIFTED_TIMES;
                (limit < lifted).then_some(limit)
            }
        };
    }

    fn admits(&mut self, now: MonoMs) -> bool {
        let Some(limit) = self.limit else { return true };
        let saved_ms = now.since(self.credited_at).min(SAVED_MS);
        self.credited_at = self.credited_at.max(now);
        self.credit = (self.credit + limit * saved_ms).min((limit * SAVED_MS).max(BOOKING));
        let may = self.credit >= BOOKING;
        if may {
            self.credit -= BOOKING;
        }
        may
    }
}

/// The load of a node, and the work that it admits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overload {
    /// Start of the current window.
    began_at: MonoMs,
    /// Sum of the current window.
    sum_us: u64,
    /// The longest wait of the current window.
    longest_us: u64,
    measured: u32,
    /// Mean of the last complete window.
    mean_us: u64,
    again: Share,
    new: Intake,
}

impl Default for Overload {
    fn default() -> Self {
        Self {
            began_at: MonoMs(0),
            sum_us: 0,
            longest_us: 0,
            measured: 0,
            mean_us: 0,
            again: Share::ALL,
            new: Intake::default(),
        }
    }
}

impl Overload {
    /// Returns true if some new bookings may be refused.
    pub const fn limits_bookings(&self) -> bool {
        self.new.limit.is_some()
    }

    /// Counts how long a task that was ready waited before it ran at `now`, in microseconds.
    ///
    /// The next measurement begins after this one, so the windows of an overloaded node last many
    /// times as long as others. All rates are therefore per time, not per window. The longest wait
    /// of a window does not count as time, because the whole machine may have paused. So only
    /// lasting overload refuses new bookings.
    pub fn waited(&mut self, now: MonoMs, us: u64) {
        self.sum_us = self.sum_us.saturating_add(us);
        self.longest_us = self.longest_us.max(us);
        self.measured += 1;
        if self.measured < WINDOW {
            return;
        }
        self.mean_us = self.sum_us / u64::from(WINDOW);
        let lasted_ms = now.since(self.began_at);
        let counted_ms = lasted_ms.saturating_sub(self.longest_us / 1_000);
        self.began_at = now;
        self.sum_us = 0;
        self.longest_us = 0;
        self.measured = 0;
        for _ in 0..(counted_ms / STEP_MS).clamp(1, STEPS_MAX) {
            self.again.adapt(self.mean_us > BEHIND_US);
        }
        let lasts = self.again.pct == LEAST_PCT;
        self.new.adapt(lasts && self.mean_us > FAR_BEHIND_US, lasted_ms, counted_ms);
    }

    /// Counts a booking that got its driver.
    pub fn assigned(&mut self) {
        self.new.assigned += 1;
    }

    /// Returns true if the mean wait of the last window was too long.
    pub const fn is_behind(&self) -> bool {
        self.mean_us > BEHIND_US
    }

    /// Returns true if work that can wait may run now.
    pub fn admits(&mut self, now: MonoMs, work: Work) -> bool {
        match work {
            Work::Again => self.again.admits(),
            Work::New => self.new.admits(now),
        }
    }

    /// Returns the retry delay for a refused client, in milliseconds. If all clients retried at
    /// once, they would cause the next overload.
    pub fn back_in_ms(&self) -> u32 {
        u32::try_from(self.mean_us.saturating_mul(BACK_AFTER_WAITS) / 1_000)
            .unwrap_or(u32::MAX)
            .min(BACK_MAX_MS)
    }

    /// Returns the mean wait of the last window, in microseconds.
    pub const fn mean_us(&self) -> u64 {
        self.mean_us
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The pause between two measurements, in milliseconds.
    const PAUSE_MS: u64 = 25;

    /// A node whose clock runs while it measures.
    #[derive(Default)]
    struct Node {
        now: MonoMs,
        overload: Overload,
    }

    impl Node {
        fn wait(&mut self, us: u64) {
            self.now = self.now.plus_ms(PAUSE_MS + us / 1_000);
            self.overload.waited(self.now, us);
        }

        fn windows(&mut self, count: u32, us: u64) {
            (0..count * WINDOW).for_each(|_| self.wait(us));
        }

        /// Returns how many of 200 repeated searches and of 200 new bookings are admitted.
        fn admitted(&mut self) -> (usize, usize) {
            let now = self.now;
            let mut of = |work| (0..200).filter(|_| self.overload.admits(now, work)).count();
            (of(Work::Again), of(Work::New))
        }

        /// Runs for at least `ms` milliseconds. Riders request 20 bookings a second, the node
        /// assigns 10 drivers a second, and each task waits `us`. Returns the number of admitted
        /// bookings, and that of assigned drivers.
        fn serve(&mut self, ms: u64, us: u64) -> (u64, u64) {
            let until = self.now.plus_ms(ms);
            let mut admitted = 0;
            let mut assigned = 0;
            while self.now < until {
                for at in self.now.0..self.now.plus_ms(PAUSE_MS + us / 1_000).0 {
                    if at % 100 == 0 {
                        self.overload.assigned();
                        assigned += 1;
                    }
                    if at % 50 == 0 && self.overload.admits(MonoMs(at), Work::New) {
                        admitted += 1;
                    }
                }
                self.wait(us);
            }
            (admitted, assigned)
        }
    }

    #[test]
    fn a_node_that_keeps_up_puts_nothing_off() {
        let mut node = Node::default();
        node.windows(50, BEHIND_US);
        assert_eq!(node.admitted(), (200, 200));
    }

    #[test]
    fn searches_wait_before_riders_are_refused_but_never_all_and_a_node_recovers() {
        let mut node = Node::default();
        (1..WINDOW).for_each(|_| node.wait(0));
        node.wait(u64::from(WINDOW) * BEHIND_US + u64::from(WINDOW));
        assert_eq!(node.overload.mean_us(), BEHIND_US + 1);
        assert_eq!(node.admitted(), (150, 200));
        node.wait(3_000_000);
        (1..WINDOW).for_each(|_| node.wait(0));
        assert_eq!(node.admitted(), (112, 200), "a pause of three seconds");
        node.windows(50, FAR_BEHIND_US);
        assert_eq!(node.admitted(), (2, 200));
        node.windows(20, FAR_BEHIND_US + 1);
        assert_eq!(node.admitted(), (2, 5), "no assignments: five a second are admitted");
        node.windows(100, 0);
        assert_eq!(node.admitted(), (200, 200));
    }

    proptest! {
        /// The admitted bookings depend on the rate of assignments, and not on how long tasks wait.
        /// When each window counted as a tenth of a second, a node with waits of a second refused
        /// no rider for a minute, and then admitted half of what it served.
        #[test]
        fn a_node_that_is_far_behind_admits_nearly_as_many_as_it_serves(wait_ms in 101u64..2_000) {
            let mut node = Node::default();
            node.serve(30_000, 0);
            node.serve(10_000, wait_ms * 1_000);
            let (admitted, assigned) = node.serve(20_000, wait_ms * 1_000);
            let pct = 100 * admitted / assigned;
            prop_assert!((85..=95).contains(&pct), "{admitted} of {assigned}");
            // After the burst, all bookings are admitted again within seconds.
            node.serve(8_000, 0);
            let (admitted, assigned) = node.serve(2_000, 0);
            prop_assert_eq!(admitted, 2 * assigned);
        }
    }

    #[test]
    fn who_is_turned_away_comes_back_the_later_the_more_waits() {
        let mut node = Node::default();
        assert_eq!(node.overload.back_in_ms(), 0);
        for (waits_us, back_ms) in [(5_000, 50), (170_000, 1_700), (u64::MAX / 100, 3_000)] {
            node.windows(1, waits_us);
            assert_eq!(node.overload.back_in_ms(), back_ms);
        }
    }
}
