//! Chooses the region for a request. A region is a cluster with nodes and storage of its own.
//!
//! Without [`Client::with_regions`], a client knows the region of its seeds only. With it:
//!
//! * A call stays in the region in use while any of its nodes responds.
//! * If no node has responded for ten seconds, the call tries the other regions in turn. The client
//!   moves to the first one that accepts it.
//! * If the response is `WRONG_REGION`, the call goes to the region that the response names. The
//!   client moves there too, unless the request was about one trip, booking, offer or payment.
//! * If no region accepts the call, it pauses for 5 s, and for 30 s after the first minute. A call
//!   whose time ends earlier returns at once.

use super::call::Request;
use super::{Client, DISCOVERY_TIMEOUT_MS, Verdict, read};
use crate::client::node_selector::{NodeSelector, Routing, Seeds};
use crate::client::observer::NoResponse;
use crate::{Problem, RegionPlace, Regions};
use parking_lot::Mutex;
use proto::code::Code;
use proto::ids::RegionId;
use proto::units::MonoMs;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The region of the seeds, until it has said its number. No region has this number.
const UNKNOWN_REGION: u16 = 0;
/// A region whose nodes were all killed responds again within five seconds.
const FAILOVER_AFTER_MS: u64 = 10_000;
/// After this pause, earlier failures say nothing about the region. The phone had no network.
const FAILURE_WINDOW_MS: u64 = 120_000;
/// The pause after all regions were tried in vain: in the first minute, and then.
const ROUND_BACKOFF_MS: u64 = 5_000;
const LONG_ROUND_BACKOFF_MS: u64 = 30_000;
const LONG_BACKOFF_AFTER_MS: u64 = 60_000;
/// How often the client reads the list of regions: while it lacks a region, and otherwise.
const REFRESH_INCOMPLETE_MS: u64 = 1_000;
const REFRESH_INTERVAL_MS: u64 = 300_000;

/// How a client chooses its region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionPolicy {
    /// What [`Client::regions`] returned before the app was closed. Without it, the client starts
    /// with its seeds.
    pub known: Option<Regions>,
    /// The client leaves a region after this time without a response, in milliseconds.
    pub leave_after_ms: u64,
}

impl Default for RegionPolicy {
    fn default() -> Self {
        Self { known: None, leave_after_ms: FAILOVER_AFTER_MS }
    }
}

/// What the result of an attempt shows about the region's health.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RegionSignal {
    /// The request was not sent.
    Nothing,
    /// There was no response.
    Silence,
    /// The region responds, but cannot settle the call now.
    Busy,
    /// The region settled the call.
    Settled,
    /// The region names another one.
    Elsewhere(u16),
}

impl RegionSignal {
    /// Returns what a missing response says.
    pub(super) fn from_no_response(why: NoResponse) -> Self {
        if why == NoResponse::NotSent { Self::Nothing } else { Self::Silence }
    }

    /// Returns what a response says. `is_final` is true if it settles the call.
    pub(super) fn from_response(status: u16, problem: &Problem, is_final: bool) -> Self {
        if problem.code == Code::WrongRegion.as_str() {
            return Self::Elsewhere(problem.region.unwrap_or(UNKNOWN_REGION));
        }
        // A proxy responds too when all nodes behind it are dead, for example with 502 or 521.
        let proxy = status >= 500 && problem.code.is_empty();
        match (is_final, proxy) {
            (true, _) => Self::Settled,
            (false, true) => Self::Silence,
            (false, false) => Self::Busy,
        }
    }
}

/// Where the next try of a call goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NextAttempt {
    /// To the same region.
    SameRegion,
    /// To another region, at once.
    OtherRegion,
    /// To the region in use, after this pause in milliseconds. All regions were tried in vain.
    Later(u64),
}

/// The regions that a call has tried.
#[derive(Debug, Default)]
pub(super) struct FailoverState {
    /// The region of the current try.
    at: u16,
    /// The region of the next try. `None` for the one in use.
    next: Option<u16>,
    /// The regions that were silent or named another one, since the last pause.
    tried: Vec<u16>,
    /// True if the request is about one record.
    one_record: bool,
    /// True if the client moves to the region that settles the call.
    moves: bool,
}

impl FailoverState {
    pub(super) fn of(request: &Request) -> Self {
        Self { one_record: request.names_record(), ..Self::default() }
    }
}

/// The region in use. It has no clock and no nodes, so that tests can write each time.
#[derive(Debug, Default)]
struct ActiveRegion {
    current: u16,
    leave_after_ms: u64,
    /// The first and the last try without a response, since the last response of this region.
    silent: Option<(MonoMs, MonoMs)>,
    /// When all regions were first tried in vain, since the last settled call.
    alone_since: Option<MonoMs>,
}

impl ActiveRegion {
    fn move_to(&mut self, region: u16) {
        self.current = region;
        self.silent = None;
    }

    /// Takes the result of a try. `all` has the numbers of all regions, in order.
    fn tried(
        &mut self,
        all: &[u16],
        turn: &mut FailoverState,
        signal: RegionSignal,
        now: MonoMs,
    ) -> NextAttempt {
        let in_use = turn.at == self.current;
        if in_use && !matches!(signal, RegionSignal::Nothing | RegionSignal::Silence) {
            self.silent = None;
        }
        let named = match signal {
            RegionSignal::Nothing | RegionSignal::Busy => return NextAttempt::SameRegion,
            RegionSignal::Settled => {
                self.alone_since = None;
                if turn.moves && turn.next == Some(turn.at) {
                    self.move_to(turn.at);
                }
                return NextAttempt::SameRegion;
            }
            RegionSignal::Silence => {
                if in_use {
                    let recent =
                        self.silent.filter(|(_, last)| now.since(*last) < FAILURE_WINDOW_MS);
                    let first = recent.map_or(now, |(first, _)| first);
                    self.silent = Some((first, now));
                    if now.since(first) < self.leave_after_ms {
                        return NextAttempt::SameRegion;
                    }
                    turn.moves = true;
                }
                None
            }
            RegionSignal::Elsewhere(named) => {
                turn.moves |= !turn.one_record;
                Some(named)
            }
        };
        if all.len() < 2 {
            return NextAttempt::SameRegion;
        }
        turn.tried.push(turn.at);
        let later = all.iter().filter(|region| **region > turn.at);
        let earlier = all.iter().filter(|region| **region < turn.at);
        let mut in_turn = named.iter().chain(later).chain(earlier);
        turn.next =
            in_turn.find(|region| all.contains(region) && !turn.tried.contains(region)).copied();
        if turn.next.is_some() {
            return NextAttempt::OtherRegion;
        }
        turn.tried.clear();
        let alone_ms = now.since(*self.alone_since.get_or_insert(now));
        NextAttempt::Later(if alone_ms < LONG_BACKOFF_AFTER_MS {
            ROUND_BACKOFF_MS
        } else {
            LONG_ROUND_BACKOFF_MS
        })
    }
}

/// The regions, their nodes, and the region in use.
#[derive(Debug)]
pub(super) struct RegionSelector {
    /// The nodes of the seeds' region.
    home: Arc<NodeSelector>,
    routing: Routing,
    known: Mutex<KnownRegions>,
}

#[derive(Debug, Default)]
struct KnownRegions {
    /// False if the client stays in the seeds' region.
    chooses: bool,
    choice: ActiveRegion,
    /// The number of the seeds' region, or [`UNKNOWN_REGION`].
    home: u16,
    /// The nodes of the other regions. There are at most 4,095.
    others: BTreeMap<u16, Arc<NodeSelector>>,
    /// The last list of regions.
    list: Option<Regions>,
    /// False if the list should be read again soon.
    fresh: bool,
    is_refreshing: bool,
    /// When the list was last requested.
    refreshed_at: Option<MonoMs>,
}

impl RegionSelector {
    pub(super) fn new(seeds: Box<dyn Seeds>, routing: Routing) -> Self {
        let home = Arc::new(NodeSelector::new(seeds, routing));
        Self { home, routing, known: Mutex::default() }
    }

    /// Returns the nodes for the next try of a call.
    pub(super) fn place(&self, turn: &mut FailoverState) -> Arc<NodeSelector> {
        let known = self.known.lock();
        turn.at = turn.next.unwrap_or(known.choice.current);
        Arc::clone(known.others.get(&turn.at).unwrap_or(&self.home))
    }

    /// Returns true if a call follows `WRONG_REGION`. Otherwise it returns the refusal.
    pub(super) fn follows(&self) -> bool {
        let known = self.known.lock();
        known.chooses && (known.list.is_none() || !known.others.is_empty())
    }

    /// Takes the result of a try.
    pub(super) fn tried(
        &self,
        turn: &mut FailoverState,
        signal: RegionSignal,
        now: MonoMs,
    ) -> NextAttempt {
        let mut known = self.known.lock();
        if !known.chooses {
            return NextAttempt::SameRegion;
        }
        // This attempt may have revealed the seed nodes' region id.
        if turn.at == UNKNOWN_REGION {
            turn.at = known.home;
        }
        let all = known.all();
        let before = known.choice.current;
        let next = known.choice.tried(&all, turn, signal, now);
        let unknown = matches!(signal, RegionSignal::Elsewhere(region) if !all.contains(&region));
        // A region that was silent may have been bootstrapped again, under another number.
        if unknown || signal == RegionSignal::Silence || known.choice.current != before {
            known.fresh = false;
        }
        next
    }

    /// Returns true if the caller must now read the list of regions. It must then call
    /// [`Self::finish_refresh`].
    pub(super) fn begin_refresh(&self, now: MonoMs) -> bool {
        let mut known = self.known.lock();
        let pause_ms = if known.fresh { REFRESH_INTERVAL_MS } else { REFRESH_INCOMPLETE_MS };
        let due = known.refreshed_at.is_none_or(|at| now.since(at) >= pause_ms);
        let learns = known.chooses && due && !known.is_refreshing;
        if learns {
            known.is_refreshing = true;
            known.refreshed_at = Some(now);
        }
        learns
    }

    /// Stores the list that a region returned, if it did.
    fn finish_refresh(&self, from: u16, list: Option<Regions>) {
        let mut known = self.known.lock();
        known.is_refreshing = false;
        known.fresh = list.is_some();
        let Some(list) = list else { return };
        if from == known.home {
            known.home = list.this;
            known.others.remove(&list.this);
            if known.choice.current == from {
                known.choice.current = list.this;
            }
        }
        // A region that was bootstrapped again has no list yet. The phone needs the one that it
        // has.
        if !list.regions.is_empty() || known.list.is_none() {
            known.set_regions(list, self.routing);
        }
    }
}

impl KnownRegions {
    /// Returns the numbers of all regions, in order.
    fn all(&self) -> Vec<u16> {
        let mut all: Vec<u16> = self.others.keys().copied().chain([self.home]).collect();
        all.sort_unstable();
        all
    }

    /// Replaces the list of regions. Keeps what is known about the nodes of unchanged ones.
    fn set_regions(&mut self, list: Regions, routing: Routing) {
        let before = self.list.take().map(|list| list.regions).unwrap_or_default();
        let mut others = std::mem::take(&mut self.others);
        for (number, place) in list.regions.iter().filter(|(number, _)| **number != self.home) {
            let same = others.remove(number).filter(|_| before.get(number) == Some(place));
            let nodes = same.unwrap_or_else(|| Arc::new(nodes_of(place, routing)));
            self.others.insert(*number, nodes);
        }
        self.list = Some(list);
        if !self.all().contains(&self.choice.current) {
            self.choice.move_to(self.home);
        }
    }
}

/// Returns the nodes of a region as phones reach them.
fn nodes_of(place: &RegionPlace, routing: Routing) -> NodeSelector {
    let urls = if place.phones.is_empty() { &place.nodes } else { &place.phones };
    let urls = urls.iter().map(|url| url.strip_prefix("http://").unwrap_or(url));
    let addresses: Vec<String> = urls.map(|url| url.trim_end_matches('/').to_owned()).collect();
    NodeSelector::new(Box::new(addresses), routing)
}

/// The region of a client.
impl Client {
    /// Lets each call change the region, for apps of drivers and riders. This also affects the
    /// clones of this client.
    pub fn with_regions(self, policy: RegionPolicy) -> Self {
        let RegionPolicy { known: list, leave_after_ms } = policy;
        {
            let mut known = self.0.regions.known.lock();
            known.chooses = true;
            known.choice.leave_after_ms = leave_after_ms;
            if let Some(list) = list {
                let last = list.this;
                known.set_regions(list, self.0.regions.routing);
                if known.others.contains_key(&last) {
                    known.choice.move_to(last);
                }
            }
        }
        self
    }

    /// Returns the region in use. `None` if the client does not know its number yet.
    pub fn region(&self) -> Option<RegionId> {
        RegionId::new(self.0.regions.known.lock().choice.current)
    }

    /// Returns the list of regions, in which `this` is the region in use. An app stores it for
    /// [`RegionPolicy::known`], because the region may be lost while the app is closed.
    pub fn regions(&self) -> Option<Regions> {
        let known = self.0.regions.known.lock();
        Some(Regions { this: known.choice.current, ..known.list.clone()? })
    }

    /// Reads the list of regions from some node of the region in use.
    pub(super) async fn refresh_regions(&self) {
        let mut turn = FailoverState::default();
        let fleet = self.0.regions.place(&mut turn);
        let key = self.new_key();
        let mut list = None;
        if let Some(node) = fleet.choose(None, None, key.random(0), self.0.clock.mono()) {
            let request = Request { key, ..Request::read("/v1/regions") };
            let came = self.send_once(&node, &request, DISCOVERY_TIMEOUT_MS, &mut ()).await;
            if let Ok(response) = came
                && let (_, Verdict::Final(Ok(said))) = read::<Regions>(&response)
            {
                list = Some(said);
            }
        }
        self.0.regions.finish_refresh(turn.at, list);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOTH: [u16; 2] = [1, 2];

    /// Returns a client's choice in region 1.
    fn first() -> ActiveRegion {
        ActiveRegion { current: 1, leave_after_ms: FAILOVER_AFTER_MS, ..ActiveRegion::default() }
    }

    /// Takes the results of one call. Returns where each next try goes.
    fn call(
        choice: &mut ActiveRegion,
        one_record: bool,
        tries: &[(u64, u16, RegionSignal)],
    ) -> Vec<NextAttempt> {
        let mut turn = FailoverState { one_record, ..FailoverState::default() };
        let tries = tries.iter().map(|(at_ms, region, signal)| {
            turn.at = turn.next.unwrap_or(choice.current);
            assert_eq!(turn.at, *region, "at {at_ms} ms");
            choice.tried(&BOTH, &mut turn, *signal, MonoMs(*at_ms))
        });
        tries.collect()
    }

    #[test]
    fn a_region_is_left_after_ten_seconds_without_a_response() {
        use RegionSignal::{Busy, Settled, Silence};
        let mut choice = first();
        let silent = [(0, 1, Silence), (5_000, 1, Busy), (6_000, 1, Silence)];
        assert_eq!(call(&mut choice, false, &silent), [NextAttempt::SameRegion; 3]);
        // The response at 5 s counts, although it settled nothing.
        assert_eq!(call(&mut choice, false, &[(15_999, 1, Silence)]), [NextAttempt::SameRegion]);
        let left = [(16_000, 1, Silence), (16_100, 2, Settled)];
        assert_eq!(
            call(&mut choice, true, &left),
            [NextAttempt::OtherRegion, NextAttempt::SameRegion]
        );
        assert_eq!(choice.current, 2);
        // A response of the old region that comes late changes nothing.
        let mut late = FailoverState { at: 1, ..FailoverState::default() };
        choice.tried(&BOTH, &mut late, Settled, MonoMs(16_200));
        assert_eq!(choice.current, 2);
    }

    #[test]
    fn a_failure_of_yesterday_does_not_count() {
        let mut choice = first();
        let tries = [(0, 1, RegionSignal::Silence), (120_000, 1, RegionSignal::Silence)];
        assert_eq!(call(&mut choice, false, &tries), [NextAttempt::SameRegion; 2]);
        assert_eq!(
            call(&mut choice, false, &[(130_000, 1, RegionSignal::Silence)]),
            [NextAttempt::OtherRegion]
        );
    }

    #[test]
    fn a_phone_moves_to_the_region_that_is_named_but_not_for_one_record() {
        use RegionSignal::{Elsewhere, Settled};
        let named = [(0, 1, Elsewhere(2)), (10, 2, Settled)];
        let mut choice = first();
        assert_eq!(
            call(&mut choice, true, &named),
            [NextAttempt::OtherRegion, NextAttempt::SameRegion]
        );
        assert_eq!(choice.current, 1);
        call(&mut choice, false, &named);
        assert_eq!(choice.current, 2);
    }

    #[test]
    fn if_no_region_accepts_the_phone_the_pauses_grow() {
        use RegionSignal::{Elsewhere, Settled, Silence};
        let mut choice = ActiveRegion { current: 2, ..first() };
        // The region 2 lives and names region 1, which is dead.
        let round = |at| [(at, 2, Elsewhere(1)), (at, 1, Silence)];
        for (at, pause_ms) in [(0, 5_000), (59_999, 5_000), (60_000, 30_000), (90_000, 30_000)] {
            assert_eq!(
                call(&mut choice, false, &round(at)),
                [NextAttempt::OtherRegion, NextAttempt::Later(pause_ms)],
                "{at}"
            );
        }
        assert_eq!(choice.current, 2);
        // An operator lets region 2 serve the city.
        call(&mut choice, false, &[(120_000, 2, Settled)]);
        assert_eq!(call(&mut choice, false, &round(120_001))[1], NextAttempt::Later(5_000));
    }

    #[test]
    fn one_region_is_never_left() {
        let mut choice = first();
        let mut turn = FailoverState { at: 1, ..FailoverState::default() };
        for at_ms in [0, 20_000, 40_000] {
            let next = choice.tried(&[1], &mut turn, RegionSignal::Silence, MonoMs(at_ms));
            assert_eq!((next, turn.next), (NextAttempt::SameRegion, None));
        }
    }

    #[test]
    fn a_proxy_without_nodes_is_no_response() {
        let none = Problem::default();
        let busy = Problem { code: "RETRY".into(), ..Problem::default() };
        for status in [502, 521, 530] {
            assert_eq!(
                RegionSignal::from_response(status, &none, false),
                RegionSignal::Silence,
                "{status}"
            );
        }
        assert_eq!(RegionSignal::from_response(503, &busy, false), RegionSignal::Busy);
        assert_eq!(RegionSignal::from_response(429, &none, false), RegionSignal::Busy);
        let region = Some(7);
        let wrong = Problem { code: "WRONG_REGION".into(), region, ..Problem::default() };
        assert_eq!(RegionSignal::from_response(421, &wrong, true), RegionSignal::Elsewhere(7));
    }

    #[test]
    fn a_region_keeps_its_nodes_while_its_place_does_not_change() {
        let place =
            |address: &str| RegionPlace { nodes: vec![address.into()], ..RegionPlace::default() };
        let list = |first: &str, second: &str| Regions {
            this: 1,
            regions: [(1, place(first)), (2, place(second))].into(),
            ..Regions::default()
        };
        let seeds = Box::new(vec!["a:1".to_owned()]);
        let selector = RegionSelector::new(seeds, Routing::LastOwner);
        selector.finish_refresh(UNKNOWN_REGION, Some(list("a:1", "b:1")));
        let nodes = || selector.known.lock().others[&2].clone();
        let before = nodes();
        assert_eq!(selector.known.lock().all(), [1, 2]);
        assert_eq!(selector.known.lock().choice.current, 1);
        selector.finish_refresh(1, Some(list("a:2", "b:1")));
        assert!(Arc::ptr_eq(&before, &nodes()));
        selector.finish_refresh(1, Some(list("a:2", "b:2")));
        assert!(!Arc::ptr_eq(&before, &nodes()));
        // A region that was bootstrapped again has another number and no list.
        selector.finish_refresh(1, Some(Regions { this: 3, ..Regions::default() }));
        assert_eq!(selector.known.lock().all(), [2, 3]);
        assert_eq!(selector.known.lock().choice.current, 3);
    }
}
