//! Load shedding (overload control): which work an overloaded node delays or refuses, so that work
//! that has begun still finishes in time.
//!
//! A node is overloaded if tasks that are ready wait long before they run. The measure is the mean
//! of a window, because the queue grows and shrinks with every burst. The least urgent work is
//! delayed first. The admitted rate of each kind falls quickly and recovers slowly (Zhou et al.,
//! "Overload control for scaling WeChat microservices", 2018).
//!
//! First, repeated searches are delayed, and reads that can wait are refused. If that is not enough, new bookings are refused, so that
//! the node admits no more than it assigns drivers to. Rides that have begun are never delayed.
//!
//! Without load shedding, a response that is stuck in the queue lets its offer expire. That
//! causes a search, claims, another offer and four records, which make the queue longer. So the
//! overload continues long after its cause is gone.

mod reads;

use proto::MonoMs;
use reads::ReadLimit;

/// A node with a longer mean wait than this is overloaded, in microseconds. A search sends requests
/// to other nodes, and gets its responses within a few such waits or not at all.
const OVERLOAD_LAG_US: u64 = 20_000;
/// With a longer mean wait than this, new rides get a driver too late, in microseconds. Finding a
/// driver takes the claim window and some eight waits.
const SEVERE_LAG_US: u64 = 50_000;
/// A single window shows lasting overload if its waits add up to this without the longest, in
/// microseconds.
const SUSTAINED_LAG_US: u64 = 500_000;
/// Number of measurements in one window. It lasts 0.4 s on a calm node, 0.1 s on a busy one, and
/// longer on an overloaded one.
const SAMPLES_PER_WINDOW: u32 = 4;
/// Maximum rate of repeated searches, in thousandths per second. It suffices for 4,000 bookings without backoff.
const REPEAT_RATE_MAX: u64 = 2_000_000;
/// Minimum rate of repeated searches, in the same unit. Even an overloaded node can afford it, so with up
/// to 100 waiting bookings none is delayed.
const REPEAT_RATE_MIN: u64 = 50_000;
/// Increase of that rate after each step without overload.
const REPEAT_RATE_INCREASE: u64 = 10_000;
/// Maximum rate of the far searches of quotes in the whole cluster, in thousandths per second. Every node serves each
/// of them, so without this limit a node's work would grow with the cluster.
const FAR_QUOTE_RATE_MAX: u64 = 100_000;
/// How long their unused admissions are saved, in milliseconds. One of 64 nodes then admits a quote with seven classes.
const FAR_QUOTE_BURST_MS: u64 = 5_000;
/// Duration of one step, in milliseconds.
const STEP_MS: u64 = 100;
/// Maximum number of steps after one window. From the maximum to the minimum it takes 13.
const STEPS_PER_WINDOW_MAX: u64 = 16;

/// Time over which the rate of assignments is averaged, in milliseconds.
const AVERAGING_WINDOW_MS: u64 = 3_000;
/// Number of new bookings that a node admits for every hundred assignments, if tasks wait for
/// [`SEVERE_LAG_US`]. It is below 100, so that the queue becomes shorter. At twice the wait it is half.
const ADMITTED_PCT: u64 = 90;
/// Minimum number of admitted bookings for every hundred assignments, however long tasks wait.
const ADMITTED_MIN_PCT: u64 = 30;
/// Minimum number of admitted bookings, in thousandths of a booking per second. Five a second take
/// a tenth of a core, so they are not what overloads a node. A node that has just started has no
/// rate of assignments yet.
const ADMISSION_RATE_MIN: u64 = 5_000;
/// Without overload, the limit grows by its own size in this time, in milliseconds. With compound
/// growth it doubles in four seconds.
const LIMIT_GROWTH_MS: u64 = 5_000;
/// The limit is removed when it reaches this multiple of the rate of assignments.
const LIMIT_REMOVAL_FACTOR: u64 = 4;
/// How long unused admissions are saved, in milliseconds. Other nodes may hold back bookings for
/// this long, and none of the admissions is lost.
pub const BURST_MS: u64 = 1_000;
/// One admission in millionths. A thousandth per second, for one millisecond, is one of them.
const MILLIONTHS_PER_TOKEN: u64 = 1_000_000;

/// A refused client may retry after this multiple of the mean wait.
const RETRY_AFTER_LAG_FACTOR: u64 = 10;
/// An overload that has lasted long will probably go on. So the retry delay is at least the time for
/// which bookings have been limited, divided by this. Without it, a node that kept its waits short by
/// refusing told clients to return in 200 ms, and refused each rider twenty times.
const RETRY_AFTER_OVERLOAD_DIVISOR: u64 = 8;
/// Maximum retry delay, in milliseconds.
const RETRY_AFTER_MAX_MS: u32 = 3_000;

/// Work that can wait, the least urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// A quote's search that goes to all nodes. A quote can do without it.
    FarQuote {
        /// The number of nodes in the ring.
        nodes: usize,
    },
    /// A repeated search of a booking.
    RepeatedSearch,
    /// A new booking.
    NewBooking,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct TokenBucket {
    /// The saved admissions, in millionths.
    credit: u64,
    /// When the credit was last raised.
    credited_at: MonoMs,
}

impl TokenBucket {
    /// Returns true at most at `rate`, in thousandths per second. Unused admissions are saved for `burst_ms`.
    fn admits(&mut self, now: MonoMs, rate: u64, burst_ms: u64) -> bool {
        let saved_ms = now.since(self.credited_at).min(burst_ms);
        self.credited_at = self.credited_at.max(now);
        self.credit =
            (self.credit + rate * saved_ms).min((rate * burst_ms).max(MILLIONTHS_PER_TOKEN));
        let may = self.credit >= MILLIONTHS_PER_TOKEN;
        if may {
            self.credit -= MILLIONTHS_PER_TOKEN;
        }
        may
    }
}

/// The number of new bookings that are admitted. Rates are in thousandths of a booking per second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct AdmissionControl {
    /// Number of drivers assigned in the current window.
    assigned: u64,
    /// The average rate of assignments.
    rate: u64,
    /// Maximum rate of admitted bookings. `None` if there is no limit.
    limit: Option<u64>,
    /// How long there has been a limit, in milliseconds.
    limited_ms: u64,
    bucket: TokenBucket,
}

impl AdmissionControl {
    /// Ends a window of `lasted_ms`. It changes the average as much as one of `counted_ms`.
    /// `admitted_pct` is the share of the assignments that is admitted, or `None` without overload.
    fn adapt(&mut self, admitted_pct: Option<u64>, lasted_ms: u64, counted_ms: u64) {
        let counted_ms = counted_ms.clamp(1, AVERAGING_WINDOW_MS);
        let rate = self.assigned * 1_000_000 / lasted_ms.max(1);
        self.rate = (self.rate * (AVERAGING_WINDOW_MS - counted_ms) + rate * counted_ms)
            / AVERAGING_WINDOW_MS;
        self.assigned = 0;
        self.limit = match (admitted_pct, self.limit) {
            (Some(pct), _) => Some((self.rate * pct / 100).max(ADMISSION_RATE_MIN)),
            (None, None) => None,
            (None, Some(limit)) => {
                let limit = limit + limit * lasted_ms.min(LIMIT_GROWTH_MS) / LIMIT_GROWTH_MS + 1;
                let lifted = self.rate.max(ADMISSION_RATE_MIN) * LIMIT_REMOVAL_FACTOR;
                (limit < lifted).then_some(limit)
            }
        };
        self.limited_ms = self.limit.map_or(0, |_| self.limited_ms + counted_ms);
    }

    fn admits(&mut self, now: MonoMs) -> bool {
        self.limit.is_none_or(|limit| self.bucket.admits(now, limit, BURST_MS))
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
    /// The admitted rate of repeated searches, in thousandths per second.
    repeat_rate: u64,
    repeated_searches: TokenBucket,
    far_quotes: TokenBucket,
    reads: ReadLimit,
    new_bookings: AdmissionControl,
}

impl Default for Overload {
    fn default() -> Self {
        Self {
            began_at: MonoMs(0),
            sum_us: 0,
            longest_us: 0,
            measured: 0,
            mean_us: 0,
            repeat_rate: REPEAT_RATE_MAX,
            repeated_searches: TokenBucket::default(),
            far_quotes: TokenBucket::default(),
            reads: ReadLimit::default(),
            new_bookings: AdmissionControl::default(),
        }
    }
}

impl Overload {
    /// Returns true if some new bookings may be refused.
    pub const fn limits_bookings(&self) -> bool {
        self.new_bookings.limit.is_some()
    }

    /// Returns true if some reads may be refused.
    pub const fn limits_reads(&self) -> bool {
        self.reads.is_active()
    }

    /// Returns true if a read that can wait may begin now. It then counts as in progress until [`Self::end_read`].
    pub fn try_begin_read(&mut self, now: MonoMs) -> bool {
        self.reads.try_begin(now)
    }

    /// Counts the end of a read that was admitted.
    pub const fn end_read(&mut self) {
        self.reads.end();
    }

    /// Counts how long a task that was ready waited before it ran at `now`, in microseconds.
    ///
    /// The next measurement begins after this one, so the windows of an overloaded node last many
    /// times as long as others. All rates are therefore per time, not per window. The longest wait
    /// of a window does not count as time, because the whole machine may have paused. So only
    /// lasting overload refuses new bookings: two windows in a row that are far behind, or several long
    /// waits in one.
    pub fn record_lag(&mut self, now: MonoMs, us: u64) {
        self.sum_us = self.sum_us.saturating_add(us);
        self.longest_us = self.longest_us.max(us);
        self.measured += 1;
        if self.measured < SAMPLES_PER_WINDOW {
            return;
        }
        let lasts = self.is_far_behind() || self.sum_us - self.longest_us >= SUSTAINED_LAG_US;
        let previous_mean_us = self.mean_us;
        self.mean_us = self.sum_us / u64::from(SAMPLES_PER_WINDOW);
        let lasted_ms = now.since(self.began_at);
        let counted_ms = lasted_ms.saturating_sub(self.longest_us / 1_000);
        self.began_at = now;
        self.sum_us = 0;
        self.longest_us = 0;
        self.measured = 0;
        let stays_behind = lasts && self.is_far_behind();
        let steps = (counted_ms / STEP_MS).clamp(1, STEPS_PER_WINDOW_MAX);
        self.reads.adapt(self.mean_us, previous_mean_us, steps);
        for _ in 0..steps {
            self.repeat_rate = match self.mean_us {
                _ if stays_behind => REPEAT_RATE_MIN,
                us if us > OVERLOAD_LAG_US => (self.repeat_rate * 3 / 4).max(REPEAT_RATE_MIN),
                _ => (self.repeat_rate + REPEAT_RATE_INCREASE).min(REPEAT_RATE_MAX),
            };
        }
        let admitted_pct = stays_behind
            .then(|| (ADMITTED_PCT * SEVERE_LAG_US / self.mean_us).max(ADMITTED_MIN_PCT));
        self.new_bookings.adapt(admitted_pct, lasted_ms, counted_ms);
    }

    /// Counts a booking that got its driver.
    pub fn record_assignment(&mut self) {
        self.new_bookings.assigned += 1;
    }

    /// Returns true if the mean wait of the last window was far too long.
    pub const fn is_far_behind(&self) -> bool {
        self.mean_us > SEVERE_LAG_US
    }

    /// Returns true if work that can wait may run now.
    pub fn admits(&mut self, now: MonoMs, work: Work) -> bool {
        match work {
            Work::FarQuote { nodes } => {
                let rate = FAR_QUOTE_RATE_MAX / nodes.max(1) as u64;
                self.far_quotes.admits(now, rate, FAR_QUOTE_BURST_MS)
                    && self.admits(now, Work::RepeatedSearch)
            }
            Work::RepeatedSearch => self.repeated_searches.admits(now, self.repeat_rate, BURST_MS),
            Work::NewBooking => self.new_bookings.admits(now),
        }
    }

    /// Returns the retry delay for a refused client, in milliseconds. If all clients retried at
    /// once, they would cause the next overload.
    pub fn retry_after_ms(&self) -> u32 {
        let by_wait_ms = self.mean_us.saturating_mul(RETRY_AFTER_LAG_FACTOR) / 1_000;
        let by_duration_ms = self.new_bookings.limited_ms / RETRY_AFTER_OVERLOAD_DIVISOR;
        u32::try_from(by_wait_ms.max(by_duration_ms)).unwrap_or(u32::MAX).min(RETRY_AFTER_MAX_MS)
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
            self.overload.record_lag(self.now, us);
        }

        fn windows(&mut self, count: u32, us: u64) {
            (0..count * SAMPLES_PER_WINDOW).for_each(|_| self.wait(us));
        }

        /// Returns how many of 3,000 repeated searches and as many new bookings would be admitted,
        /// after a second without any.
        fn admitted(&self) -> (usize, usize) {
            let (now, mut overload) = (self.now.plus_ms(BURST_MS), self.overload.clone());
            let mut of = |work| (0..3_000).filter(|_| overload.admits(now, work)).count();
            (of(Work::RepeatedSearch), of(Work::NewBooking))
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
                        self.overload.record_assignment();
                        assigned += 1;
                    }
                    if at % 50 == 0 && self.overload.admits(MonoMs(at), Work::NewBooking) {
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
        node.windows(50, OVERLOAD_LAG_US);
        assert_eq!(node.admitted(), (2_000, 3_000));
    }

    #[test]
    fn searches_wait_before_riders_are_refused_but_never_all_and_a_node_recovers() {
        let mut node = Node::default();
        (1..SAMPLES_PER_WINDOW).for_each(|_| node.wait(0));
        node.wait(u64::from(SAMPLES_PER_WINDOW) * OVERLOAD_LAG_US + u64::from(SAMPLES_PER_WINDOW));
        assert_eq!(node.overload.mean_us(), OVERLOAD_LAG_US + 1);
        assert_eq!(node.admitted(), (1_500, 3_000));
        node.wait(3_000_000);
        (1..SAMPLES_PER_WINDOW).for_each(|_| node.wait(0));
        assert_eq!(node.admitted(), (1_125, 3_000), "a pause of three seconds");
        node.windows(50, SEVERE_LAG_US);
        assert_eq!(node.admitted(), (50, 3_000));
        node.windows(2, SEVERE_LAG_US + 1);
        assert_eq!(node.admitted(), (50, 5), "no assignments: five a second are admitted");
        node.windows(200, 0);
        assert_eq!(node.admitted(), (2_000, 3_000));
    }

    #[test]
    fn at_twice_the_wait_half_as_many_bookings_are_admitted_down_to_a_minimum() {
        for (wait_us, expected) in [(SEVERE_LAG_US + 1, 89), (2 * SEVERE_LAG_US, 45), (500_000, 30)]
        {
            let mut node = Node::default();
            node.windows(1, wait_us);
            (1..SAMPLES_PER_WINDOW).for_each(|_| node.wait(wait_us));
            // The node assigns drivers to 100 bookings a second.
            let lasted_ms = u64::from(SAMPLES_PER_WINDOW) * (PAUSE_MS + wait_us / 1_000);
            node.overload.new_bookings.rate = 100_000;
            (0..lasted_ms / 10).for_each(|_| node.overload.record_assignment());
            node.wait(wait_us);
            assert_eq!(node.admitted().1, expected, "{wait_us} us");
        }
    }

    /// 7,000 bookings wait on a node that can repeat 600 searches a second. The limit must
    /// settle near that rate, without swings that look like overload.
    #[test]
    fn repeated_searches_of_thousands_of_waiting_bookings_refuse_no_new_one() {
        let mut node = Node::default();
        let (mut queued, mut searched, mut limited) = (0_u64, 0, 0);
        while node.now < MonoMs(120_000) {
            let from = node.now;
            node.wait(queued * 1_000_000 / 600);
            let times = (from.0..node.now.0).flat_map(|at| [MonoMs(at); 3]);
            let admitted =
                times.filter(|at| node.overload.admits(*at, Work::RepeatedSearch)).count() as u64;
            queued = (queued + admitted).saturating_sub(node.now.since(from) * 600 / 1_000);
            if from >= MonoMs(60_000) {
                searched += admitted;
                limited += u32::from(node.overload.limits_bookings());
            }
        }
        assert!(limited == 0 && searched > 60 * 300, "{limited} times, {searched} searches");
    }

    proptest! {
        /// The admitted bookings depend on the rate of assignments and on how long tasks wait, but not on
        /// the length of a window. When each window counted as a tenth of a second, a node with waits
        /// of a second refused no rider for a minute.
        #[test]
        fn the_further_a_node_is_behind_the_fewer_it_admits(wait_ms in 51u64..2_000) {
            let mut node = Node::default();
            node.serve(30_000, 0);
            node.serve(10_000, wait_ms * 1_000);
            let (admitted, assigned) = node.serve(20_000, wait_ms * 1_000);
            let pct = 100 * admitted / assigned;
            // The minimum of five a second is half of this node's assignments.
            let expected_pct = (90 * 50 / wait_ms).max(50);
            prop_assert!(pct.abs_diff(expected_pct) <= 5, "{admitted} of {assigned}");
            // After the burst, all bookings are admitted again within seconds.
            node.serve(8_000, 0);
            let (admitted, assigned) = node.serve(2_000, 0);
            prop_assert_eq!(admitted, 2 * assigned);
        }
    }

    #[test]
    fn who_is_turned_away_comes_back_the_later_the_more_waits() {
        let mut node = Node::default();
        assert_eq!(node.overload.retry_after_ms(), 0);
        for (waits_us, back_ms) in [(5_000, 50), (170_000, 1_700), (u64::MAX / 100, 3_000)] {
            node.windows(1, waits_us);
            assert_eq!(node.overload.retry_after_ms(), back_ms);
        }
    }

    #[test]
    fn the_retry_delay_grows_while_an_overload_lasts_and_ends_with_it() {
        let mut node = Node::default();
        node.serve(1_000, SEVERE_LAG_US + 1);
        assert_eq!(node.overload.retry_after_ms(), 500);
        node.serve(20_000, SEVERE_LAG_US + 1);
        node.windows(1, 0);
        assert!((2_000..3_000).contains(&node.overload.retry_after_ms()), "{:?}", node.overload);
        node.serve(15_000, 0);
        assert_eq!(node.overload.retry_after_ms(), 0);
    }
}
