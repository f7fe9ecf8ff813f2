//! The agreed clock, from which all parts of a node read the time of day.
//!
//! It is the monotonic clock plus an offset, so a jump of the machine's clock changes nothing by
//! itself. Only a comparison with the other members moves the offset. The first row that applies
//! decides:
//!
//! | if | the node uses |
//! |---|---|
//! | a majority of the machines agree, and have not jumped | their time |
//! | a machine shows an agreed time, and has not jumped | that time |
//! | this node or another one has agreed on a time, and a jump is recent | that time |
//! | a machine has neither jumped, nor started before or hours after its stored time | that time |
//! | otherwise | its machine's time, or the stored time if that is later |
//!
//! Without a majority, the time is *in doubt* while the node distrusts its own machine or finds no
//! machine to follow. It distrusts its machine for five minutes, or until the clock returns.
//!
//! # Not done
//!
//! A wrong time is accepted if a majority starts with it, or keeps it for five minutes.

use parking_lot::{Mutex, MutexGuard};
use proto::time::CLOCK_SKEW_TOLERANCE_MS;
use proto::units::{Agreement, Clock, Correction, Doubt, Reading, Trust};
use proto::{MonoMs, WallMs};
use std::cmp::Reverse;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

/// How long a machine's clock must be steady before it is trusted again, in milliseconds.
const DOUBT_TIMEOUT_MS: u64 = 5 * 60 * 1_000;
/// The plausible time of a start, in milliseconds after the stored time. Any other needs a
/// confirmation. An idle partition stores its time once an hour, and a busy one may run seconds
/// ahead.
const START_GAP_MS: Range<i64> = -60_000..2 * 60 * 60 * 1_000;
/// A smaller difference from the node's own machine is not corrected, in milliseconds, so that the
/// time does not jitter.
const OWN_STEP_MIN_MS: u64 = 20;
/// The same for the time of another member, whose reading includes the delays of the network.
const PEER_STEP_MIN_MS: u64 = 1_000;
/// How often the machine's clock is read for one sample.
const READS_PER_SAMPLE: usize = 3;

/// Returns how far a wall clock is ahead of this node's monotonic clock, in milliseconds. So clocks
/// can be compared that were read at different moments.
fn offset(wall: WallMs, mono: MonoMs) -> i64 {
    wall.0.wrapping_sub(mono.0).cast_signed()
}

fn offset_to_wall(offset: i64, mono: MonoMs) -> WallMs {
    WallMs(mono.0.saturating_add_signed(offset))
}

fn offsets_agree(a: i64, b: i64) -> bool {
    a.abs_diff(b) <= CLOCK_SKEW_TOLERANCE_MS
}

fn tolerance_range(first: i64, last: i64) -> RangeInclusive<i64> {
    first.saturating_sub_unsigned(CLOCK_SKEW_TOLERANCE_MS)
        ..=last.saturating_add_unsigned(CLOCK_SKEW_TOLERANCE_MS)
}

/// Returns the [`offset`] of a machine's clock. A pause of the process between reading its two
/// clocks would look like a jump ahead, so the least of several counts.
fn sample_offset(machine: &dyn Clock) -> i64 {
    let read = |_| {
        let mono = machine.mono();
        offset(machine.wall(), mono)
    };
    (0..READS_PER_SAMPLE).map(read).min().unwrap_or(0)
}

/// A [`Reading`], in [`offset`]s.
#[derive(Debug, Clone, Copy)]
struct ClockVote {
    machine: i64,
    trust: Trust,
    agreed: Option<i64>,
}

/// The rules, without a clock. All times of day are [`offset`]s.
#[derive(Debug, Default)]
struct ClockState {
    /// The last sample of the machine's clock.
    machine: i64,
    /// The last trusted time on disk, as if the node had started at that moment.
    stored: Option<i64>,
    agreed: Option<i64>,
    /// Why the machine's clock is distrusted, and since when.
    distrust: Option<(Trust, MonoMs)>,
    /// The time that was trusted before the present one. A jump to it is a correction.
    previous: Option<RangeInclusive<i64>>,
    is_trusted: bool,
    started_at: MonoMs,
    last_step: Option<Correction>,
    machine_ahead_ms: i64,
}

impl ClockState {
    /// Returns the time that the node uses.
    fn offset(&self) -> i64 {
        let floor = self.stored.filter(|_| self.distrust.is_some());
        self.agreed.unwrap_or(floor.map_or(self.machine, |floor| floor.max(self.machine)))
    }

    fn resume(&mut self, stored: Option<i64>, now: MonoMs) {
        let gap_ms = stored.map(|stored| self.machine.saturating_sub(stored));
        let gap_ms = gap_ms.filter(|gap_ms| START_GAP_MS.contains(gap_ms));
        let downtime_ms = gap_ms.unwrap_or(START_GAP_MS.end).max(0);
        (self.stored, self.started_at) = (stored, now);
        self.previous =
            stored.map(|stored| tolerance_range(stored, stored.saturating_add(downtime_ms)));
        self.distrust = gap_ms.is_none().then_some((Trust::Unconfirmed, now));
    }

    fn observe(&mut self, machine: i64, now: MonoMs) {
        let has_jumped = !offsets_agree(machine, self.machine);
        self.machine = machine;
        if has_jumped {
            let has_returned = self.agreed.is_some_and(|agreed| offsets_agree(agreed, machine))
                || self.previous.as_ref().is_some_and(|previous| previous.contains(&machine));
            self.distrust = (!has_returned).then_some((Trust::Jumped, now));
        }
    }

    fn vote(&self) -> ClockVote {
        let trust = match (self.distrust, self.agreed) {
            (Some((trust, _)), _) => trust,
            (None, Some(agreed)) if offsets_agree(agreed, self.machine) => Trust::Confirmed,
            (None, _) => Trust::Plausible,
        };
        ClockVote { machine: self.machine, trust, agreed: self.agreed }
    }

    fn compare_votes(&mut self, mut votes: Vec<ClockVote>, members: usize, now: MonoMs) {
        // A member that reaches nobody commits nothing, but it could delete its emergencies.
        let is_isolated = members > 1 && votes.is_empty();
        let is_first_start = members == 1 && self.stored.or(self.agreed).is_none();
        let is_before_stored =
            members > 1 && self.agreed.is_none() && Some(self.machine) < self.stored;
        self.distrust.take_if(|(trust, since)| {
            // Only a majority can confirm a start that the node's own disk contradicts.
            let needs_others = is_isolated || is_before_stored && *trust == Trust::Unconfirmed;
            is_first_start || !needs_others && now.since(*since) >= DOUBT_TIMEOUT_MS
        });
        votes.push(self.vote());
        votes.sort_by_key(|vote| vote.machine);

        let majority = majority_offset(&votes, members);
        let held = self.agreed.or_else(|| votes.iter().find_map(|vote| vote.agreed));
        // A node that has just started has agreed on nothing, but its machine may show the agreed
        // time.
        for vote in votes.iter_mut().filter(|vote| vote.trust > Trust::Jumped) {
            if held.is_some_and(|held| offsets_agree(held, vote.machine)) {
                vote.trust = Trust::Confirmed;
            }
        }
        let has_jump = votes.iter().any(|vote| vote.trust == Trust::Jumped);
        let waits = is_isolated || held.is_some() && has_jump;
        let least = if waits { Trust::Confirmed } else { Trust::Plausible };
        // Of two equal votes the earlier time wins, because it deletes less.
        let best = votes.iter().max_by_key(|vote| (vote.trust, Reverse(vote.machine)));
        let source = majority.or(best.filter(|best| best.trust >= least).map(|best| best.machine));
        if let Some(time) = source.or(held) {
            self.adopt_offset(time, now);
            // Otherwise a rolling restart would collect a majority for a wrong time.
            if let Some((trust, _)) = &mut self.distrust
                && (has_jump || majority.is_some())
            {
                *trust = Trust::Jumped;
            }
        }
        self.is_trusted = majority.is_some()
            || self.distrust.is_none() && (source.is_some() || self.agreed.is_none());

        // A right clock is not blamed for differing from one that its own node distrusts. If two
        // trusted ones are in the middle, the one that differs more counts, so each of two nodes
        // sees a difference.
        votes.retain(|vote| vote.trust >= Trust::Plausible);
        let middles = [votes.len().saturating_sub(1) / 2, votes.len() / 2];
        let middles = middles.into_iter().filter_map(|n| Some(votes.get(n)?.machine));
        let others = middles.chain([self.offset()]);
        let differences = others.map(|other| self.machine.saturating_sub(other));
        self.machine_ahead_ms = differences.max_by_key(|ms| ms.unsigned_abs()).unwrap_or(0);
    }

    /// Agrees on a time. If the machine's clock is close to it, the node uses that, because NTP is
    /// more precise.
    fn adopt_offset(&mut self, mut time: i64, now: MonoMs) {
        let before = self.offset();
        let mut step_min_ms = PEER_STEP_MIN_MS;
        if offsets_agree(time, self.machine) {
            (time, step_min_ms, self.distrust) = (self.machine, OWN_STEP_MIN_MS, None);
        }
        if !offsets_agree(time, before) {
            let since = offset_to_wall(before, self.started_at);
            self.last_step = Some(Correction {
                since,
                from: offset_to_wall(before, now),
                to: offset_to_wall(time, now),
            });
            let is_correction = self.previous.take_if(|it| it.contains(&time)).is_some();
            if self.agreed.is_some() && !is_correction {
                self.previous = Some(tolerance_range(before, before));
            }
        }
        let kept = self.agreed.filter(|agreed| agreed.abs_diff(time) < step_min_ms);
        self.agreed = kept.or(Some(time));
    }
}

/// Returns the median of the machines that have not jumped, if a majority of the members agree with
/// it. `votes` are sorted by time.
fn majority_offset(votes: &[ClockVote], members: usize) -> Option<i64> {
    // A node cannot confirm its own start.
    let least = if members > 1 { Trust::Unconfirmed } else { Trust::Plausible };
    let steady = || votes.iter().filter(|vote| vote.trust >= least).map(|vote| vote.machine);
    let median = steady().nth(steady().count() / 2)?;
    (steady().filter(|time| offsets_agree(*time, median)).count() > members / 2).then_some(median)
}

/// The clock of a node. The ledger that gets it keeps it in agreement with the other members. Until
/// that ledger is open, it shows the machine's time, in doubt.
#[derive(Debug)]
pub struct AgreedClock {
    machine: Arc<dyn Clock>,
    state: Mutex<ClockState>,
    /// A copy of [`ClockState::offset`], so that reading the time takes no lock. Or
    /// [`Self::NOT_OPEN`].
    offset: AtomicI64,
}

impl AgreedClock {
    const NOT_OPEN: i64 = i64::MIN;

    /// Creates the clock on top of a machine's clock, which may be wrong and may jump.
    pub fn new(machine: Arc<dyn Clock>) -> Self {
        Self { machine, state: Mutex::default(), offset: AtomicI64::new(Self::NOT_OPEN) }
    }

    /// Returns the state, with a new sample of the machine's clock.
    fn sampled_state(&self) -> MutexGuard<'_, ClockState> {
        let mut state = self.state.lock();
        state.observe(sample_offset(&*self.machine), self.mono());
        state
    }
}

impl Clock for AgreedClock {
    fn mono(&self) -> MonoMs {
        self.machine.mono()
    }
    fn wall(&self) -> WallMs {
        WallMs(self.wall_us() / 1_000)
    }
    fn precise_us(&self) -> u64 {
        self.machine.precise_us()
    }
    fn wall_us(&self) -> u64 {
        match self.offset.load(Ordering::Relaxed) {
            Self::NOT_OPEN => self.machine.wall_us(),
            offset => self.precise_us().saturating_add_signed(offset.saturating_mul(1_000)),
        }
    }
    fn agreement(&self) -> Option<&dyn Agreement> {
        Some(self)
    }
}

impl Agreement for AgreedClock {
    fn resume(&self, stored: Option<WallMs>) {
        let mut state = self.sampled_state();
        let now = self.mono();
        state.resume(stored.map(|stored| offset(stored, now)), now);
        self.offset.store(state.offset(), Ordering::Relaxed);
    }

    fn reading(&self) -> Reading {
        let ClockVote { machine, trust, agreed } = self.sampled_state().vote();
        let now = self.mono();
        Reading {
            machine: offset_to_wall(machine, now),
            trust,
            agreed: agreed.map(|it| offset_to_wall(it, now)),
        }
    }

    fn compare(&self, others: &[(MonoMs, Reading)], members: usize) {
        let vote = |&(at, Reading { machine, trust, agreed }): &(MonoMs, Reading)| ClockVote {
            machine: offset(machine, at),
            trust,
            agreed: agreed.map(|agreed| offset(agreed, at)),
        };
        let mut state = self.sampled_state();
        state.compare_votes(others.iter().map(vote).collect(), members, self.mono());
        self.offset.store(state.offset(), Ordering::Relaxed);
    }

    fn doubt(&self) -> Option<Doubt> {
        let state = self.state.lock();
        (!state.is_trusted).then(|| {
            let machine = self.machine.wall();
            let trusted = state.agreed.or(state.stored.filter(|_| state.distrust.is_some()));
            Doubt {
                trusted: trusted.map_or(machine, |it| offset_to_wall(it, self.mono())),
                machine,
            }
        })
    }

    fn last_step(&self) -> Option<Correction> {
        self.state.lock().last_step
    }

    fn machine_ahead_ms(&self) -> i64 {
        self.state.lock().machine_ahead_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 24 * 60 * 60 * 1_000;
    /// The time that a node uses, and whether it trusts it. The right time is 0.
    const RIGHT: (i64, bool) = (0, true);
    const RIGHT_IN_DOUBT: (i64, bool) = (0, false);

    /// The members that run and reach each other.
    struct Nodes {
        states: Vec<ClockState>,
        members: usize,
        now: MonoMs,
    }

    impl Nodes {
        fn start(members: usize, machines: &[i64]) -> Self {
            let mut nodes = Self { states: Vec::new(), members, now: MonoMs(0) };
            machines.iter().for_each(|machine| nodes.add(*machine));
            nodes.after_s(4, machines);
            nodes
        }

        /// Starts a node that was down for a minute. At first it sees no other.
        fn add(&mut self, machine: i64) {
            let mut state = ClockState { machine, ..ClockState::default() };
            state.resume(Some(-60_000), self.now);
            state.compare_votes(Vec::new(), self.members, self.now);
            self.states.push(state);
        }

        /// Sets the machines' clocks, and lets time pass.
        fn after_s(&mut self, seconds: u64, machines: &[i64]) -> Vec<(i64, bool)> {
            for (state, machine) in self.states.iter_mut().zip(machines) {
                state.observe(*machine, self.now);
            }
            for _ in 0..seconds / 2 {
                self.now = self.now.plus_ms(2_000);
                for node in 0..self.states.len() {
                    let mut others: Vec<ClockVote> =
                        self.states.iter().map(ClockState::vote).collect();
                    others.remove(node);
                    self.states[node].compare_votes(others, self.members, self.now);
                }
            }
            self.states.iter().map(|state| (state.offset(), state.is_trusted)).collect()
        }
    }

    #[test]
    fn a_majority_outvotes_a_wrong_clock_for_any_time() {
        for wrong in [DAY, -DAY, 6_000] {
            for at_start in [0, wrong] {
                let mut nodes = Nodes::start(3, &[at_start, 0, 0]);
                assert_eq!(nodes.after_s(2, &[wrong, 0, 0]), [RIGHT; 3]);
                assert_eq!(nodes.after_s(600, &[wrong, 0, 0]), [RIGHT; 3]);
                let ahead: Vec<i64> = nodes.states.iter().map(|it| it.machine_ahead_ms).collect();
                assert_eq!(ahead, [wrong, 0, 0]);
            }
        }
    }

    #[test]
    fn a_start_before_the_stored_time_does_not_win_a_tie() {
        let hour = DAY / 24;
        for machines in [&[0, -hour][..], &[0, -hour, hour]] {
            let times = Nodes::start(3, machines).after_s(2, machines);
            assert!(times.iter().all(|(time, _)| *time == 0), "{times:?}");
        }
    }

    #[test]
    fn a_node_does_not_stay_behind_by_a_short_downtime() {
        let mut nodes = Nodes::start(3, &[0, 0]);
        let mut restarted = ClockState { machine: -DAY, ..ClockState::default() };
        restarted.resume(Some(-600), nodes.now);
        nodes.states.push(restarted);
        assert_eq!(nodes.after_s(2, &[0, 0, -DAY]), [RIGHT; 3]);
    }

    #[test]
    fn a_node_returns_to_its_own_clock_when_that_is_right_again() {
        let mut nodes = Nodes::start(3, &[300, 300, DAY]);
        assert_eq!(nodes.after_s(2, &[800, 800, DAY])[2], (300, true), "it may be the network");
        assert_eq!(nodes.after_s(2, &[0, 0, 0]), [RIGHT; 3]);
        assert_eq!(nodes.after_s(2, &[1, -1, 0]), [RIGHT; 3], "the noise of a sample");
    }

    #[test]
    fn a_jump_of_all_clocks_is_in_doubt_until_they_return_or_five_minutes_have_passed() {
        for (n, jump) in [(1, DAY / 12), (1, -DAY), (3, 365 * DAY), (3, -DAY)] {
            let (right, jumped) = (vec![0; n], vec![jump; n]);
            let mut nodes = Nodes::start(n, &right);
            assert_eq!(nodes.after_s(290, &jumped), vec![RIGHT_IN_DOUBT; n]);
            assert_eq!(nodes.after_s(2, &right), vec![RIGHT; n]);
            assert_eq!(nodes.states[0].last_step, None);
            assert_eq!(nodes.after_s(304, &jumped), vec![(jump, true); n]);
            assert!(nodes.states[0].last_step.is_some());
            assert_eq!(nodes.after_s(2, &right), vec![RIGHT; n], "a correction counts at once");
            assert_eq!(nodes.after_s(2, &jumped), vec![RIGHT_IN_DOUBT; n]);
        }
    }

    #[test]
    fn of_two_nodes_the_one_near_its_stored_time_is_followed() {
        for wrong in [DAY, -DAY] {
            let mut nodes = Nodes::start(3, &[wrong, 0]);
            assert_eq!(nodes.after_s(2, &[wrong, 0]), [RIGHT_IN_DOUBT, RIGHT]);
            assert_eq!([0, 1].map(|n| nodes.states[n].machine_ahead_ms), [wrong, 0]);
            assert_eq!(nodes.after_s(600, &[wrong, 0]), [RIGHT; 2]);
            nodes.states.pop();
            nodes.add(0);
            assert_eq!(nodes.after_s(2, &[wrong, 0]), [RIGHT; 2], "also after its restart");
        }
    }

    #[test]
    fn a_long_downtime_needs_a_majority_or_five_minutes() {
        assert_eq!(Nodes::start(3, &[DAY, DAY]).after_s(0, &[]), [(DAY, true); 2]);
        let mut single = Nodes::start(1, &[DAY]);
        assert_eq!(single.after_s(290, &[DAY]), [(DAY, false)]);
        assert_eq!(single.after_s(10, &[DAY]), [(DAY, true)]);
        assert_eq!(Nodes::start(3, &[DAY]).after_s(600, &[DAY]), [(DAY, false)], "it is isolated");
    }

    #[test]
    fn after_a_long_downtime_a_clock_that_is_behind_does_not_overrule_right_ones() {
        // The first machine has no battery, and resumes with the time of its shutdown.
        let mut nodes = Nodes::start(3, &[0, DAY]);
        nodes.add(DAY);
        assert_eq!(nodes.after_s(4, &[0, DAY, DAY]), [(DAY, true); 3]);
        let machines = [-365 * DAY, DAY];
        let times = Nodes::start(3, &machines).after_s(310, &machines);
        assert_eq!(times, [(DAY, true); 2]);
    }

    #[test]
    fn a_wrong_start_ends_when_the_clock_is_corrected() {
        assert_eq!(Nodes::start(1, &[-DAY]).after_s(0, &[]), [(-60_000, false)]);
        for wrong in [DAY, -DAY, DAY / 24] {
            assert_eq!(Nodes::start(1, &[wrong]).after_s(2, &[0]), [RIGHT]);
            assert_eq!(Nodes::start(3, &[wrong; 2]).after_s(2, &[0; 2]), [RIGHT; 2]);
        }
    }

    #[test]
    fn a_rolling_restart_does_not_confirm_a_jump() {
        let mut nodes = Nodes::start(3, &[0; 3]);
        for _ in 0..3 {
            nodes.states.remove(0);
            nodes.add(DAY);
            assert_eq!(nodes.after_s(4, &[DAY; 3]), [RIGHT_IN_DOUBT; 3]);
        }
    }

    #[test]
    fn a_paused_machine_takes_the_time_of_the_others_at_once() {
        let mut nodes = Nodes::start(3, &[0, 0]);
        // Its monotonic clock has stood still for a day.
        (nodes.states[0].machine, nodes.states[0].agreed) = (-DAY, Some(-DAY));
        nodes.states[0].previous = None;
        assert_eq!(nodes.after_s(2, &[0, 0]), [RIGHT; 2]);
    }
}
