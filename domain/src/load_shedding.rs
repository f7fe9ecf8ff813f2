//! Load shedding (overload control): which work an overloaded node delays or refuses, so that work
//! that has begun still finishes in time.
//!
//! A node is overloaded if tasks that are ready wait long before they run. The measure is the mean
//! of a window, because the queue grows and shrinks with every burst. The least urgent work is
//! delayed first. The admitted rate of each kind falls quickly and recovers slowly (Zhou et al.,
//! "Overload control for scaling WeChat microservices", 2018).
//!
//! First, repeated searches are delayed, and reads that can wait are refused. If that is not
//! enough, riders get fewer positions, and new bookings are refused. Rides that have begun are
//! never delayed.
//!
//! Without load shedding, a response that is stuck in the queue lets its offer expire. That
//! causes a search, claims, another offer and four records, which make the queue longer. So the
//! overload continues long after its cause is gone.

mod bookings;
mod reads;

use bookings::BookingLimit;
use proto::MonoMs;
use reads::ReadLimit;

/// A node with a longer mean wait than this is overloaded, in microseconds. A search sends requests
/// to other nodes, and gets its responses within a few such waits or not at all.
const OVERLOAD_LAG_US: u64 = 20_000;
/// With a longer mean wait than this, new rides get a driver too late, in microseconds. Finding a
/// driver takes the claim window and some eight waits.
const SEVERE_LAG_US: u64 = 50_000;
/// From this lasting mean wait on, in microseconds, a node asks its peers to refuse bookings too.
/// Their rides need its cells, drivers and sockets, so its own refusals may not be enough.
const BACKPRESSURE_LAG_US: u64 = 100_000;
/// A node follows that request if at least one in this many members makes it. In a large cluster,
/// most rides do without any one node.
const BACKPRESSURE_ONE_IN: usize = 5;
/// A single window shows lasting overload if its waits add up to this without the longest, in
/// microseconds.
const SUSTAINED_LAG_US: u64 = 500_000;
/// Number of measurements in one window. It lasts 0.4 s on a calm node, 0.1 s on a busy one, and
/// longer on an overloaded one.
const SAMPLES_PER_WINDOW: u32 = 4;
/// Maximum rate of repeated searches, in thousandths per second. It suffices for 4,000 bookings
/// without backoff.
const REPEAT_RATE_MAX: u64 = 2_000_000;
/// Minimum rate of repeated searches, in the same unit. Even an overloaded node can afford it, so
/// with up to 100 waiting bookings none is delayed.
const REPEAT_RATE_MIN: u64 = 50_000;
/// Increase of that rate after each step without overload.
const REPEAT_RATE_INCREASE: u64 = 10_000;
/// Maximum rate of the far searches of quotes in the whole cluster, in thousandths per second.
/// Every node serves each of them, so without this limit a node's work would grow with the cluster.
const FAR_QUOTE_RATE_MAX: u64 = 100_000;
/// How long their unused admissions are saved, in milliseconds. One of 64 nodes then admits a quote
/// with seven classes.
const FAR_QUOTE_BURST_MS: u64 = 5_000;
/// Duration of one step, in milliseconds.
const STEP_MS: u64 = 100;
/// Maximum number of steps after one window. From the maximum to the minimum it takes 13.
const STEPS_PER_WINDOW_MAX: u64 = 16;

/// Positions give way once the node has been overloaded for this long although reads are at their
/// minimum, in milliseconds.
const SHED_POSITIONS_AFTER_MS: u64 = 2_000;
/// They return after this long without overload. An earlier return would only overload it again.
const RESTORE_POSITIONS_AFTER_MS: u64 = 30_000;

/// How long unused admissions of repeated searches are saved, in milliseconds.
const BURST_MS: u64 = 1_000;
/// One admission in millionths. A thousandth per second, for one millisecond, is one of them.
const MILLIONTHS_PER_TOKEN: u64 = 1_000_000;

/// A refused client may retry after this multiple of the mean wait.
const RETRY_AFTER_LAG_FACTOR: u64 = 10;
/// An overload that has lasted long will probably go on. So the retry delay is at least the time
/// for which bookings have been limited, divided by this. Without it, a node that kept its waits
/// short by refusing told clients to return in 200 ms, and refused each rider twenty times.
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
    /// Returns true at most at `rate`, in thousandths per second. Unused admissions are saved for
    /// `burst_ms`.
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
    new_bookings: BookingLimit,
    /// For how long the node has been overloaded with reads at their minimum, in milliseconds.
    saturated_ms: u64,
    /// The calm time that must still pass until positions are no longer shed, in milliseconds.
    positions_shed_ms: u64,
    needs_backpressure: bool,
    has_overloaded_peers: bool,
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
            new_bookings: BookingLimit::default(),
            saturated_ms: 0,
            positions_shed_ms: 0,
            needs_backpressure: false,
            has_overloaded_peers: false,
        }
    }
}

impl Overload {
    /// Returns true if some new bookings may be refused.
    pub fn limits_bookings(&self) -> bool {
        self.new_bookings.is_active()
    }

    /// Returns true if riders should get their car's position less often.
    pub const fn sheds_positions(&self) -> bool {
        self.positions_shed_ms > 0
    }

    /// Returns true if this node asks its peers to admit fewer bookings.
    pub const fn needs_backpressure(&self) -> bool {
        self.needs_backpressure
    }

    /// Records how many of the cluster's `members` ask this node to admit fewer bookings.
    pub const fn set_overloaded_peers(&mut self, overloaded: usize, members: usize) {
        self.has_overloaded_peers = overloaded > 0 && overloaded * BACKPRESSURE_ONE_IN >= members;
    }

    /// Returns true if some reads may be refused.
    pub const fn limits_reads(&self) -> bool {
        self.reads.is_active()
    }

    /// Returns true if a read that can wait may begin now. It then counts as in progress until
    /// [`Self::end_read`].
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
    /// lasting overload refuses new bookings: two windows in a row that are far behind, or several
    /// long waits in one.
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
        self.needs_backpressure = self.mean_us.min(previous_mean_us) > BACKPRESSURE_LAG_US
            || self.needs_backpressure && self.is_far_behind();
        if self.has_overloaded_peers {
            self.new_bookings.adapt(self.mean_us.max(BACKPRESSURE_LAG_US), true, counted_ms);
        } else {
            self.new_bookings.adapt(self.mean_us, stays_behind, counted_ms);
        }
        let is_saturated = self.mean_us > OVERLOAD_LAG_US && self.reads.is_at_minimum();
        self.saturated_ms = if is_saturated { self.saturated_ms + counted_ms } else { 0 };
        if self.saturated_ms >= SHED_POSITIONS_AFTER_MS {
            self.positions_shed_ms = RESTORE_POSITIONS_AFTER_MS;
        } else if !is_saturated {
            self.positions_shed_ms = self.positions_shed_ms.saturating_sub(counted_ms);
        }
    }

    /// Counts a new booking as in progress until [`Self::end_booking`].
    pub const fn begin_booking(&mut self) {
        self.new_bookings.begin();
    }

    /// Counts that a new booking has made its first offer, waits for a car, or has failed.
    pub const fn end_booking(&mut self) {
        self.new_bookings.end();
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
        let by_duration_ms = self.new_bookings.age_ms().unwrap_or(0) / RETRY_AFTER_OVERLOAD_DIVISOR;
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
            let searches =
                (0..3_000).filter(|_| overload.admits(now, Work::RepeatedSearch)).count();
            (searches, (0..3_000).filter(|_| try_book(&mut overload, now)).count())
        }

        /// Runs for at least `ms` milliseconds, in which each task waits `us`.
        fn run(&mut self, ms: u64, us: u64) {
            let until = self.now.plus_ms(ms);
            while self.now < until {
                self.wait(us);
            }
        }
    }

    fn try_book(overload: &mut Overload, now: MonoMs) -> bool {
        let is_admitted = overload.admits(now, Work::NewBooking);
        if is_admitted {
            overload.begin_booking();
        }
        is_admitted
    }

    #[test]
    fn a_node_that_keeps_up_has_only_its_ceilings() {
        let mut node = Node::default();
        node.windows(50, OVERLOAD_LAG_US);
        assert_eq!(node.admitted(), (2_000, 64));
    }

    #[test]
    fn searches_wait_before_riders_are_refused_but_never_all_and_a_node_recovers() {
        let mut node = Node::default();
        (1..SAMPLES_PER_WINDOW).for_each(|_| node.wait(0));
        node.wait(u64::from(SAMPLES_PER_WINDOW) * OVERLOAD_LAG_US + u64::from(SAMPLES_PER_WINDOW));
        assert_eq!(node.overload.mean_us(), OVERLOAD_LAG_US + 1);
        assert_eq!(node.admitted(), (1_500, 64));
        node.wait(3_000_000);
        (1..SAMPLES_PER_WINDOW).for_each(|_| node.wait(0));
        assert_eq!(node.admitted(), (1_125, 64), "a pause of three seconds");
        node.windows(50, SEVERE_LAG_US);
        assert_eq!(node.admitted(), (50, 64));
        node.windows(2, SEVERE_LAG_US + 1);
        assert_eq!(node.admitted(), (50, 5), "five a second are always admitted");
        node.windows(200, 0);
        assert_eq!(node.admitted(), (2_000, 64));
    }

    #[test]
    fn a_burst_is_admitted_only_as_fast_as_the_node_shows_that_it_keeps_up() {
        let fill = |node: &mut Node, seconds, lag_us| -> usize {
            let tenths = (0..10 * seconds).map(|_| {
                node.run(100, lag_us);
                (0..3_000).filter(|_| try_book(&mut node.overload, node.now)).count()
            });
            tenths.sum()
        };
        assert_eq!(fill(&mut Node::default(), 20, SEVERE_LAG_US), 64);

        let mut node = Node::default();
        assert_eq!(fill(&mut node, 2, 0), 64);
        assert!(node.overload.limits_bookings(), "or the actors would not ask");
        let in_progress = 64 + fill(&mut node, 11, 0);
        assert!((1_000..1_500).contains(&in_progress), "{in_progress}");

        (0..in_progress).for_each(|_| node.overload.end_booking());
        assert!(!node.overload.limits_bookings());
        node.run(60_000, 0);
        assert_eq!(node.admitted().1, 64, "the next burst meets the lowest ceiling again");
    }

    #[test]
    fn bookings_that_make_no_progress_pause_the_allowance() {
        let mut node = Node::default();
        let mut admitted = 0;
        for _ in 0..30 {
            node.run(1_000, 300_000);
            admitted += (0..100).filter(|_| try_book(&mut node.overload, node.now)).count();
        }
        assert_eq!(admitted, 10);
        node.overload.end_booking();
        assert!(try_book(&mut node.overload, node.now));
    }

    #[test]
    fn a_calm_node_limits_bookings_while_a_fifth_of_the_cluster_is_overloaded() {
        let mut busy = Node::default();
        for (lag_us, asks) in [(300_000, false), (300_000, true), (60_000, true), (40_000, false)] {
            busy.windows(1, lag_us);
            assert_eq!(busy.overload.needs_backpressure(), asks, "{lag_us}");
        }
        let mut calm = Node::default();
        for (overloaded, members, is_limited) in [(1, 6, false), (1, 3, true), (0, 3, false)] {
            calm.overload.set_overloaded_peers(overloaded, members);
            calm.run(11_000, 0);
            assert_eq!(calm.overload.limits_bookings(), is_limited, "{overloaded} of {members}");
            assert!(!calm.overload.needs_backpressure() && !calm.overload.limits_reads());
        }
    }

    #[test]
    fn a_pause_of_the_machine_refuses_no_booking_afterwards() {
        let mut node = Node::default();
        node.windows(2, 100_000);
        assert!(node.overload.limits_bookings());
        node.windows(1, 1_000);
        assert!(!node.overload.limits_bookings());
    }

    #[test]
    fn an_unused_booking_limit_does_not_grow() {
        let mut node = Node::default();
        for _ in 0..200 {
            node.run(3_000, SEVERE_LAG_US + 1);
            node.run(5_000, 0);
        }
        assert!(node.admitted().1 <= 10);
    }

    #[test]
    fn positions_give_way_after_reads_and_return_after_half_a_calm_minute() {
        let mut node = Node::default();
        node.run(1_500, 30_000);
        assert!(node.overload.limits_reads() && !node.overload.sheds_positions());
        node.run(1_500, 30_000);
        assert!(node.overload.sheds_positions() && !node.overload.limits_bookings());
        node.run(29_000, 0);
        assert!(node.overload.sheds_positions());
        node.run(1_500, 0);
        assert!(!node.overload.sheds_positions());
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
        /// A model of a node that gets 1,000 bookings a second. Half of a ride's cost comes 5 s
        /// after its admission, and the lag rises steeply with the utilisation. The target lag
        /// leaves headroom, so the rate settles around 87 % of the capacity.
        #[test]
        fn admissions_settle_near_the_capacity_without_oscillating(capacity in 30_u64..300) {
            let mut overload = Overload::default();
            // The bookings admitted up to each step of 10 ms, and when their permits are released.
            let mut totals = vec![0_u64; 700];
            let mut releases = Vec::new();
            let mut probe_at = MonoMs(0);
            for now in (0..120_000).step_by(10).map(MonoMs) {
                let total = |steps_ago: usize| totals[totals.len() - 1 - steps_ago];
                let load = total(0) - total(100) + total(500) - total(600);
                let lag_us = (50_000 * load.pow(4) / (2 * capacity).pow(4)).min(500_000);
                if now >= probe_at {
                    overload.record_lag(now, lag_us);
                    probe_at = now.plus_ms(PAUSE_MS + lag_us / 1_000);
                }
                releases.extract_if(.., |at| *at <= now).for_each(|_| overload.end_booking());
                let admitted = (0..10).filter(|_| try_book(&mut overload, now)).count();
                releases.extend(vec![now.plus_ms(300 + 8 * lag_us / 1_000); admitted]);
                totals.push(total(0) + admitted as u64);
            }
            for five_seconds in totals.rchunks(500).take(12) {
                let rate = (five_seconds[499] - five_seconds[0]) / 5;
                prop_assert!((70..=105).contains(&(100 * rate / capacity)), "{rate} a second");
            }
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
        node.run(1_000, SEVERE_LAG_US + 1);
        assert_eq!(node.overload.retry_after_ms(), 500);
        node.run(20_000, SEVERE_LAG_US + 1);
        node.windows(1, 0);
        assert!((2_000..3_000).contains(&node.overload.retry_after_ms()), "{:?}", node.overload);
        node.run(15_000, 0);
        assert_eq!(node.overload.retry_after_ms(), 0);
    }
}
