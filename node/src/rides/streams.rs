//! The streams of riders and drivers that are open on this node, and the tasks that send events to
//! them.
//!
//! The node follows the event log of each partition of which it has a replica. When a booking, trip or
//! driver gets an event there, their streams read it at once, from that replica. So do streams for
//! which a push has announced an event.
//!
//! Polls cover the rest: partitions without a replica here, a replica that is stuck, and new streams.
//! A few times a second, each leader gets one message for all streams that follow its partitions. It
//! contains the last event that was sent on each stream, and the response contains the newer ones. No
//! other state exists: a client that reconnects to another node sends its last position in the log, and
//! the stream continues there.
//!
//! Once a second, the owners of the cells are queried for the drivers' positions.

mod booking;
mod driver;
mod table;

use crate::router::NodeRouter;
use actors::Runtime;
use actors::deps::Context;
use actors::eta::Estimator;
use actors::locate::DriverLocator;
use arc_swap::ArcSwap;
use booking::BookingStream;
pub(crate) use booking::{Records, RiderUpdate};
use domain::policy::rulebook::Rulebook;
use driver::DriverStream;
pub(crate) use driver::{DriverCursor, DriverEvent, DriverUpdate, Job, OfferEnding};
use futures_util::future::join_all;
use membership::Membership;
use parking_lot::Mutex;
use proto::record::{Booking, CityId, Key};
use proto::rpc::{Follow, Following, LastPosition, Mark, Push, Rpc};
use proto::{DriverId, GroupId, NodeId, Point};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use table::{StreamId, StreamState, Table};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{MissedTickBehavior, interval};

/// Maximum number of streams of riders. Each has a booking and its trip in memory, 20 KB at most
/// and usually 2 KB, and a connection. 4,096 are a city's current rides at one of several nodes.
pub(crate) const STREAMS_MAX: usize = 4_096;
/// Maximum number of streams of drivers, half a KB each. This equals the default limit of
/// connections.
pub(crate) const SOCKETS_MAX: usize = 16_384;
/// How often the leaders are polled for events of bookings.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often the leaders are polled for events of drivers. Pushes trigger earlier polls.
const DRIVER_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Positions are sent in every fourth interval: once a second.
const POLLS_PER_POSITION: u32 = 4;
/// Maximum number of queries in one message. A leader accepts no more.
const BATCH_MAX: usize = 256;
/// How long a node may take to respond, in milliseconds. The other streams wait for it.
const REQUEST_TIMEOUT_MS: u32 = 500;

/// How many driving times are estimated before other tasks run. With roads, one takes up to about
/// 0.1 ms, so this many take 3 ms.
const ESTIMATES_PER_YIELD: usize = 32;

/// A driver, and the place to which they are heading.
type DriverDestination = (DriverId, Point, CityId);

/// The role of the replica that responds to a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReplicaRole {
    Leader,
    /// Its log may lack what the leader has just acknowledged.
    Follower,
}

/// What the streams need from the node.
pub(crate) struct StreamDeps {
    pub(crate) router: Arc<NodeRouter>,
    pub(crate) membership: Membership,
    pub(crate) policy: Arc<ArcSwap<Rulebook>>,
    pub(crate) eta: Arc<Estimator>,
    pub(crate) node: NodeId,
    /// Set once the node has started its actors.
    pub(crate) runtime: Arc<OnceLock<Runtime>>,
    /// Changes when a replica on this node has applied commands.
    pub(crate) applied: watch::Receiver<()>,
}

/// The streams of one kind of client.
struct StreamSet<S: StreamState> {
    table: Mutex<Table<S>>,
    /// Notified when a stream must be polled at once.
    poll_now: Notify,
}

impl<S: StreamState> StreamSet<S> {
    fn new(max: usize) -> Self {
        Self { table: Mutex::new(Table::new(max)), poll_now: Notify::new() }
    }

    fn open(&self, stream: S) -> Option<(StreamId, mpsc::Receiver<S::Update>)> {
        let opened = self.table.lock().open(stream);
        self.poll_now.notify_one();
        opened
    }

    /// Polls the streams that follow these records immediately.
    fn wake(&self, subjects: &[Key]) {
        if self.table.lock().wake(subjects) {
            self.poll_now.notify_one();
        }
    }
}

/// All streams of this node.
pub struct Streams {
    deps: StreamDeps,
    riders: StreamSet<BookingStream>,
    drivers: StreamSet<DriverStream>,
}

impl fmt::Debug for Streams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (riders, drivers) = self.counts();
        let mut shown = f.debug_struct("Streams");
        shown.field("riders", &riders).field("drivers", &drivers).finish_non_exhaustive()
    }
}

/// A handle on a driver's stream. Dropping it closes the stream.
pub(crate) struct DriverStreamHandle {
    id: StreamId,
    streams: Arc<Streams>,
    /// The events to send, in order. The channel ends if the driver's phone reads too slowly, or if
    /// the driver has too many streams.
    pub(crate) events: mpsc::Receiver<DriverUpdate>,
}

impl DriverStreamHandle {
    /// Handles a message that was pushed to the driver's phone. Sends its event now, or polls the
    /// driver's log at once.
    pub(crate) fn on_push(&self, push: Push) {
        let drivers = &self.streams.drivers;
        let mut table = drivers.table.lock();
        table.send_with(self.id, |stream| stream.on_push(push));
        table.poll_now(self.id);
        drop(table);
        drivers.poll_now.notify_one();
    }

    /// Sends the current position in the log, if no event is waiting.
    pub(crate) fn send_cursor(&self) {
        let say = |stream: &mut DriverStream| stream.cursor_update().into_iter().collect();
        self.streams.drivers.table.lock().send_with(self.id, say);
    }
}

impl Streams {
    pub(crate) fn new(deps: StreamDeps) -> Arc<Self> {
        let riders = StreamSet::new(STREAMS_MAX);
        let drivers = StreamSet::new(SOCKETS_MAX);
        Arc::new(Self { deps, riders, drivers })
    }

    /// Opens a stream of the events of a booking after a mark in the log. Without a mark, it begins
    /// with the current state. Returns `None` if there are too many streams. If the rider has too
    /// many, their oldest is closed.
    pub(crate) fn open_booking_stream(
        &self,
        booking: &Booking,
        after: Option<Mark>,
    ) -> Option<mpsc::Receiver<RiderUpdate>> {
        Some(self.riders.open(BookingStream::new(booking, after))?.1)
    }

    /// Opens a stream of the events of a driver, under the same rules.
    pub(crate) fn open_driver_stream(
        self: &Arc<Self>,
        driver: DriverId,
        after: Option<DriverCursor>,
    ) -> Option<DriverStreamHandle> {
        let (id, events) = self.drivers.open(DriverStream::new(driver, after))?;
        Some(DriverStreamHandle { id, streams: Arc::clone(self), events })
    }

    /// Returns the numbers of open streams of riders and of drivers.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.riders.table.lock().count(), self.drivers.table.lock().count())
    }

    /// Sends events to the streams until dropped.
    pub(crate) async fn run(self: Arc<Self>) {
        tokio::join!(
            self.poll_periodically(&self.riders, POLL_INTERVAL),
            self.poll_periodically(&self.drivers, DRIVER_POLL_INTERVAL),
            self.poll_on_demand(&self.riders),
            self.poll_on_demand(&self.drivers),
            self.follow_replicas(),
            self.poll_positions(),
        );
    }

    /// Wakes the streams whose records get events on this node's replicas.
    async fn follow_replicas(&self) {
        let mut applied = self.deps.applied.clone();
        while applied.changed().await.is_ok() {
            if let Some(runtime) = self.deps.runtime.get() {
                let subjects = runtime.followers().changed_subjects().await;
                self.riders.wake(&subjects);
                self.drivers.wake(&subjects);
            }
        }
    }

    /// Polls for all streams of a kind, in each interval.
    async fn poll_periodically<S: StreamState>(&self, kind: &StreamSet<S>, every: Duration) {
        let mut every = interval(every);
        every.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for turn in 0.. {
            every.tick().await;
            self.send_new_events(kind, Some(turn)).await;
        }
    }

    /// Polls at once for streams that can't wait. Both loops may send the same query at the same
    /// time. A stream ignores the second response.
    async fn poll_on_demand<S: StreamState>(&self, kind: &StreamSet<S>) {
        loop {
            kind.poll_now.notified().await;
            self.send_new_events(kind, None).await;
        }
    }

    async fn poll_positions(&self) {
        let mut every = interval(POLL_INTERVAL * POLLS_PER_POSITION);
        every.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            every.tick().await;
            self.send_positions().await;
        }
    }

    /// Reads new events and sends them to the streams. Without a turn, only streams that can't wait
    /// are served: from this node's replica if that is enough, and otherwise by the leaders. While a
    /// partition has no leader, its streams wait.
    async fn send_new_events<S: StreamState>(&self, kind: &StreamSet<S>, turn: Option<u64>) {
        let Some(partitions) = self.deps.router.partitions() else { return };
        let me = self.deps.node;
        let is_here = |group: &GroupId| partitions.ledger().replicas(*group).contains(&me);
        let here: BTreeSet<GroupId> = partitions.groups().filter(is_here).collect();
        let has_replica = |slot| here.contains(&partitions.group(slot));
        let queries = kind.table.lock().queries(turn, has_replica);
        let is_local = |(_, query): &(StreamId, Following)| {
            let slot = query.of.slot();
            turn.is_none()
                && !query.confirm
                && has_replica(slot)
                && partitions.leader(slot) != Some(me)
        };
        let (local, mut for_leaders): (Vec<_>, Vec<_>) = queries.into_iter().partition(is_local);
        for batch in local.chunks(BATCH_MAX) {
            for_leaders.extend(self.query_node(kind, me, batch, ReplicaRole::Follower).await);
        }
        let mut by_leader: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
        for (id, query) in for_leaders {
            if let Some(leader) = partitions.leader(query.of.slot()) {
                by_leader.entry(leader).or_default().push((id, query));
            }
        }
        let requests = by_leader.iter().flat_map(|(node, queries)| {
            queries
                .chunks(BATCH_MAX)
                .map(|batch| self.query_node(kind, *node, batch, ReplicaRole::Leader))
        });
        join_all(requests.collect::<Vec<_>>()).await;
    }

    /// Sends queries to a node, and its responses to the streams. Returns the queries for which a
    /// follower's response is not good enough.
    async fn query_node<S: StreamState>(
        &self,
        kind: &StreamSet<S>,
        node: NodeId,
        batch: &[(StreamId, Following)],
        source: ReplicaRole,
    ) -> Vec<(StreamId, Following)> {
        let follows = batch.iter().map(|(_, query)| *query).collect();
        let responses = self.request(Follow { node, follows }).await.unwrap_or_default();
        let mut table = kind.table.lock();
        let mut due = false;
        let mut for_leaders = Vec::new();
        for ((id, query), response) in batch.iter().zip(responses) {
            let Some(response) = response else { continue };
            if source == ReplicaRole::Follower && table.needs_leader(*id, &response) {
                for_leaders.push((*id, *query));
            } else {
                due |= table.apply_events(*id, query, response);
            }
        }
        drop(table);
        if due {
            kind.poll_now.notify_one();
        }
        for_leaders
    }

    /// Gets the positions of drivers who are on their way, and sends them to the riders.
    async fn send_positions(&self) {
        let ways: BTreeSet<DriverDestination> = self
            .riders
            .table
            .lock()
            .states()
            .filter_map(BookingStream::driver_destination)
            .collect();
        if ways.is_empty() {
            return;
        }
        let positions = self.positions(ways.iter().map(|(driver, ..)| *driver).collect()).await;
        let eta_s = |city, from, to| self.eta_s(Some(city), from, to);
        let estimates = estimates(ways, &positions, eta_s).await;
        self.riders.table.lock().broadcast(|stream| {
            let (fix, eta_s) = estimates.get(&stream.driver_destination()?)?;
            stream.position(*fix, *eta_s)
        });
    }

    /// Returns the last position of a driver, if it is at most a minute old.
    pub(crate) async fn last_position(&self, driver: DriverId) -> Option<LastPosition> {
        self.positions(BTreeSet::from([driver])).await.remove(&driver)
    }

    /// Returns the estimated duration of a drive, in seconds, rounded up.
    pub(crate) fn eta_s(&self, city: Option<CityId>, from: Point, to: Point) -> u32 {
        let StreamDeps { eta, policy, .. } = &self.deps;
        let ms = eta.of(city).to_one(&policy.load(), &[from], to)[0];
        u32::try_from(ms.div_ceil(1_000)).unwrap_or(u32::MAX)
    }

    async fn positions(&self, drivers: BTreeSet<DriverId>) -> BTreeMap<DriverId, LastPosition> {
        let StreamDeps { router, membership, .. } = &self.deps;
        let Some(partitions) = router.partitions() else { return BTreeMap::new() };
        let router = &**router;
        let context = self.context();
        DriverLocator { partitions, membership, router, context }.locate(drivers).await
    }

    async fn request<A: Rpc>(&self, request: A) -> Option<A::Response> {
        // If a node does not respond, the next poll repeats the query, perhaps to a new leader.
        self.deps.router.send(request, self.context()).await.result.ok()
    }

    fn context(&self) -> Context {
        self.deps.router.internal_context(REQUEST_TIMEOUT_MS)
    }
}

/// Returns the position of each driver, and the estimated time to their place in seconds. The lock
/// of the table must be free meanwhile: a thousand rides take up to 0.1 s.
async fn estimates(
    ways: BTreeSet<DriverDestination>,
    positions: &BTreeMap<DriverId, LastPosition>,
    eta_s: impl Fn(CityId, Point, Point) -> u32,
) -> BTreeMap<DriverDestination, (LastPosition, u32)> {
    let mut estimates = BTreeMap::new();
    for (driver, to, city) in ways {
        let Some(fix) = positions.get(&driver) else { continue };
        estimates.insert((driver, to, city), (*fix, eta_s(city, fix.point, to)));
        if estimates.len().is_multiple_of(ESTIMATES_PER_YIELD) {
            tokio::task::yield_now().await;
        }
    }
    estimates
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use proto::WallMs;
    use std::cell::Cell;
    use std::pin::pin;

    #[tokio::test]
    async fn other_tasks_run_while_the_driving_times_of_many_rides_are_estimated() {
        const RIDES: usize = 3 * ESTIMATES_PER_YIELD + 1;
        let point = Point::from_degrees(40.75, -73.98).unwrap();
        let fix = |driver| LastPosition { driver, point, at: WallMs(1), accuracy_m: 0 };
        let drivers = || (1..).take(RIDES).map(DriverId::from_raw);
        let ways = drivers().map(|driver| (driver, point, CityId(1))).collect();
        let positions = drivers().map(|driver| (driver, fix(driver))).collect();
        let estimated = Cell::new(0);
        let eta_s = |_, _, _| {
            estimated.update(|times| times + 1);
            60
        };
        let mut all = pin!(estimates(ways, &positions, eta_s));
        assert_eq!(all.as_mut().now_or_never(), None);
        assert_eq!(estimated.get(), ESTIMATES_PER_YIELD);
        assert_eq!(all.await.len(), RIDES);
    }
}
