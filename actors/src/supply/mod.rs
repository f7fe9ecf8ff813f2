//! The supply actor: one for each H3 cell that the hash ring assigns to this node. The cell's id is
//! its *ring key*. The actor owns the cell's index of cars, and its *demand board*, which lists the
//! bookings that wait nearby. After a panic the actor restarts empty, and the next position updates
//! (*pings*) fill the index again. Until then, searches also read another replica.
//!
//! Pings and searches come up to a million times a second, so they bypass the mailbox. They lock
//! the cell and call the index directly, and a ping is acknowledged after that. The mailbox would
//! about double a ping's cost: an empty call to a ractor actor takes some 500 ns, and a whole ping
//! takes 300 to 700 ns.
//!
//! The actor handles the work that is rare, slow or must be ordered. It removes old entries, asks
//! the drivers' partitions who is available, and notifies waiting bookings when a driver becomes
//! free. It also hands the cell over when the ring assigns the cell to another node.

mod areas;
mod availability_lookup;
pub(crate) mod cell;
mod handover;
mod leader_changes;
mod loads;
mod map;
mod ownership;
pub(crate) mod pings_by_cell;
pub(crate) mod replicas;
mod ring_key_cache;
pub(crate) mod search;
mod table;

use crate::ITEMS_PER_REQUEST_MAX;
use crate::env::Env;
use crate::infra::Infra;
use crate::peers::Peers;
use crate::supervisor::{Actor, ActorKind, Context, Mailboxes};
use availability_lookup::{AvailabilityLookup, Lookup};
use cell::{ApplyAvailability, Cell, State};
use domain::positions::board::WOKEN_AT_ONCE;
use domain::positions::index::Supply;
use ledger::Partitions;
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::record::positions::cell::{Candidate, Sighting};
use proto::record::rides::driver::DriverAvailability;
use proto::rpc::{LastPosition, Wake};
use proto::slot::frozen_hash;
use proto::{BookingId, DriverId, GroupId, MonoMs, NodeId, WallMs};
use replicas::Topology;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use table::CellTable;
use tokio::sync::mpsc;
use tracing::debug;

/// The interval of a cell's maintenance, in milliseconds. Each tick removes old entries, refreshes
/// the availability of drivers, and checks whether the cell is still needed.
const TICK_MS: u64 = 500;
const TICK_PHASES: u64 = 10;

/// How long a driver stays in the index after their last position update, in milliseconds. It is
/// far above the maximum age that searches accept, so that drivers do not disappear and reappear.
const DRIVER_EVICTION_AGE_MS: u64 = 60_000;
/// Maximum number of drivers that one tick evicts, or whose availability it refreshes. 512 ids with
/// their availability fill an RPC frame of some 20 KB.
const DRIVERS_PER_TICK_MAX: usize = 512;
/// How many ticks a cell may stay empty before it is removed: one minute.
const EMPTY_TICKS: u32 = 120;

/// The limit on map cells per node, before it is multiplied by the setting `cell_replicas`. It is
/// enough for a country, and bounds the memory that fake positions can take.
const CELLS_MAX: usize = 8_192;

/// Messages to the actor of a cell.
pub(crate) enum Message {
    /// Remove a booking from the cell's list of waiting bookings.
    Withdraw {
        booking: BookingId,
        is_assigned: bool,
    },
    UpdateAvailability(Vec<DriverAvailability>),
    /// Availability that was read from Raft followers, and so may be stale.
    StaleAvailability(Vec<DriverAvailability>),
    /// Notify the next batch of waiting bookings about a car, if the car is still free.
    WakeMore(Vec<(BookingId, Candidate)>),
    Forget(DriverId, Option<WallMs>),
    /// The hash ring has changed, or busy cells have been split or merged.
    RingChanged,
    Tick,
}

pub(crate) struct SupplyActor {
    cell: Arc<Cell>,
    /// Number of consecutive ticks at which the cell was empty.
    empty_ticks: u32,
    env: Arc<Env>,
    peers: Arc<Peers>,
    topology: Arc<Topology>,
    table: Arc<CellTable>,
    lookup: AvailabilityLookup,
}

impl Actor for SupplyActor {
    type Key = u64;
    type Message = Message;
    const KIND: ActorKind = ActorKind::Supply;

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        match message {
            Message::Withdraw { booking, is_assigned } => {
                let mut state = self.cell.state.lock();
                let market = self.cell.market(&mut state, booking.slot());
                market.board.withdraw(booking);
                debug!(driver_found = is_assigned, "removed booking from the demand board");
                if is_assigned {
                    market.riders.mark_assigned(booking);
                }
            }
            Message::UpdateAvailability(availabilities) => {
                availabilities.iter().for_each(|availability| {
                    self.update_availability(ctx, availability, Supply::update_availability)
                });
            }
            Message::StaleAvailability(availabilities) => {
                availabilities.iter().for_each(|availability| {
                    self.update_availability(ctx, availability, Supply::apply_stale)
                });
            }
            Message::WakeMore(woken) => {
                let is_free = |(_, car): &_| self.cell.state.lock().supply.is_still_free(car);
                if woken.first().is_some_and(is_free) {
                    self.wake(ctx, woken);
                }
            }
            Message::Forget(driver, at) => {
                self.cell.state.lock().supply.forget(driver, at);
            }
            Message::RingChanged => self.check_ownership(ctx),
            Message::Tick => self.tick(ctx),
        }
    }

    fn started(&self, ctx: &Context<Self>) {
        ctx.send_after(Duration::from_millis(TICK_MS) + self.until_next_tick(), Message::Tick);
    }

    fn stopped(&mut self) {
        if !self.cell.state.lock().closed {
            self.topology.mark_lost(self.cell.ring_key);
        }
        self.table.remove_if(&self.cell, |_| true);
    }

    /// A cell has no record, so only a restart wakes its actor. That actor may have missed changes
    /// in drivers' availability.
    async fn reconcile(&mut self, _: &Context<Self>) -> bool {
        self.cell.refresh_availability(&self.lookup, self.env.clock.mono(), |_| true);
        false
    }

    fn booking(&self, message: Option<&Message>) -> Option<BookingId> {
        if let Message::Withdraw { booking, .. } = message? { Some(*booking) } else { None }
    }

    fn partition(_: u64, _: &Partitions) -> Option<GroupId> {
        None
    }
}

impl SupplyActor {
    fn update_availability(
        &self,
        ctx: &Context<Self>,
        availability: &DriverAvailability,
        apply: ApplyAvailability,
    ) {
        let policy = self.env.policy.load();
        let now = self.env.clock.mono();
        self.wake(ctx, self.cell.update_availability(availability, apply, &policy, now));
    }

    /// Notifies waiting bookings about a free car, [`WOKEN_AT_ONCE`] at a time. The delay between
    /// batches gives the earlier bookings time to reserve the car.
    fn wake(&self, ctx: &Context<Self>, mut woken: Vec<(BookingId, Candidate)>) {
        if woken.len() > WOKEN_AT_ONCE {
            let delay = Duration::from_millis(self.env.policy.load().claim_reserve_ms.into());
            ctx.send_after(delay, Message::WakeMore(woken.split_off(WOKEN_AT_ONCE)));
        }
        let mut by_node: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
        for (booking, candidate) in woken {
            if let Some(node) = self.peers.partitions.leader(booking.slot()) {
                by_node.entry(node).or_default().push((booking, candidate));
            }
        }
        for (node, woken) in by_node {
            // A booking that misses this message finds the car with its next search.
            self.peers.send_one_way(Wake { node, woken });
        }
    }

    /// Drops the cell and stops, if `condition` holds. The next ping creates a new cell.
    fn close_if(&self, ctx: &Context<Self>, condition: impl FnOnce(&State) -> bool) {
        ctx.stop_when_drained_if(|| self.table.remove_if(&self.cell, condition));
        if !ctx.is_running() {
            debug!("stopped map cell actor: cell is idle or has moved to other nodes");
        }
    }

    fn tick(&mut self, ctx: &Context<Self>) {
        let now = self.env.clock.mono();
        for woken in self.cell.take_returned(&self.env.policy.load(), now) {
            self.wake(ctx, woken);
        }
        let mut state = self.cell.state.lock();
        state.supply.expire(now, DRIVER_EVICTION_AGE_MS, DRIVERS_PER_TICK_MAX);
        for market in state.markets.values_mut() {
            market.board.expire(now);
            market.riders.expire(now);
        }
        self.cell.request_stale_availability(&self.lookup, &mut state, now);
        let empty = state.is_empty(now);
        self.empty_ticks = if empty { self.empty_ticks + 1 } else { 0 };
        let is_unused = self.empty_ticks >= EMPTY_TICKS;
        drop(state);
        self.check_ownership(ctx);
        if is_unused {
            self.close_if(ctx, |state| state.is_empty(now));
        }
        ctx.send_after(self.until_next_tick(), Message::Tick);
    }

    /// A hash of the cell's id chooses one of a few phases. So thousands of cells neither tick all
    /// at once, nor wake the thread one by one.
    fn until_next_tick(&self) -> Duration {
        let phase = frozen_hash(&self.cell.ring_key.to_be_bytes()) % TICK_PHASES;
        let shifted_ms = self.env.clock.mono().0 + phase * TICK_MS / TICK_PHASES;
        Duration::from_millis(TICK_MS - shifted_ms % TICK_MS)
    }
}

/// The cells of this node, and their actors.
pub struct Cells {
    actors: Arc<Mailboxes<SupplyActor>>,
    table: Arc<CellTable>,
    env: Arc<Env>,
    peers: Arc<Peers>,
    pub(crate) topology: Arc<Topology>,
    lookup: AvailabilityLookup,
    /// When the load counters of the cells were last read.
    loads_read_at: Mutex<Option<MonoMs>>,
    /// The quotes of this node that showed no car.
    pub unserved: Mutex<domain::pricing::unserved::UnservedQuotes>,
}

impl Cells {
    /// Creates an empty set of cells. The caller must pass the returned receiver to
    /// [`Self::look_up_availability`].
    pub(crate) fn new(infra: &Infra, replica_count: usize) -> (Arc<Self>, mpsc::Receiver<Lookup>) {
        let (lookup, requests) = AvailabilityLookup::new();
        let topology = Arc::new(Topology::new(infra, replica_count));
        let table = Arc::<CellTable>::default();
        let actors = infra.mailboxes({
            let topology = topology.clone();
            let table = table.clone();
            let lookup = lookup.clone();
            move |infra, ring_key| {
                let cell = table.get_or_insert(ring_key, &topology);
                SupplyActor {
                    cell,
                    empty_ticks: 0,
                    env: infra.env.clone(),
                    peers: infra.peers.clone(),
                    topology: topology.clone(),
                    table: table.clone(),
                    lookup: lookup.clone(),
                }
            }
        });
        let cells = Self {
            actors,
            table,
            env: infra.env.clone(),
            peers: infra.peers.clone(),
            topology,
            lookup,
            loads_read_at: Mutex::default(),
            unserved: Mutex::default(),
        };
        (Arc::new(cells), requests)
    }

    /// Returns the cell with the id `ring_key`, and creates the cell and its actor if necessary.
    /// Returns `None` if the node is full ([`CELLS_MAX`]).
    fn get_or_create(&self, ring_key: u64) -> Option<Arc<Cell>> {
        self.table.get(ring_key).or_else(|| {
            let limit = CELLS_MAX * self.topology.replica_count;
            // If the cell's actor has failed, create the cell anyway, so that position updates fill
            // it while the actor restarts.
            self.actors
                .with_actor(ring_key, limit, || self.table.get_or_insert(ring_key, &self.topology))
        })
    }

    /// Removes a booking from a cell's list of waiting bookings.
    pub(crate) fn withdraw(&self, ring_key: u64, booking: BookingId, is_assigned: bool) {
        self.actors.send_if_running(ring_key, Message::Withdraw { booking, is_assigned });
    }

    /// Sends a driver's new availability to the cell that last saw them.
    pub(crate) fn update_availability(&self, ring_key: u64, availability: DriverAvailability) {
        self.actors.send_if_running(ring_key, Message::UpdateAvailability(vec![availability]));
    }

    /// Removes a driver from a cell, because they were seen in another cell at the time `at`.
    pub(crate) fn remove_driver(&self, ring_key: u64, driver: DriverId, at: WallMs) {
        self.actors.send_if_running(ring_key, Message::Forget(driver, Some(at)));
    }

    /// Tells a driver's cell that the driver is still online. Their latest position lies in another
    /// cell, but is too old or inaccurate to move them there.
    pub(crate) fn ping_elsewhere(&self, ring_key: u64, sighting: &Sighting) {
        if let Some(cell) = self.table.get(ring_key) {
            cell.state.lock().supply.ping_elsewhere(sighting, self.env.clock.mono());
        }
    }

    /// Returns the positions of those drivers who are in this node's cells.
    pub(crate) fn positions(
        &self,
        sought: Vec<(DriverId, u64)>,
    ) -> Result<Vec<LastPosition>, Refusal> {
        if sought.len() > ITEMS_PER_REQUEST_MAX {
            return Err(Code::TooLarge.into());
        }
        let mut by_key: BTreeMap<u64, Vec<DriverId>> = BTreeMap::new();
        for (driver, ring_key) in sought {
            by_key.entry(ring_key).or_default().push(driver);
        }
        let cells = by_key.into_iter().filter_map(|(ring_key, drivers)| {
            let cell = self.table.get(ring_key)?;
            Some(cell.positions(&drivers))
        });
        Ok(cells.flatten().collect())
    }

    /// Returns where those of the drivers were last who have fallen silent during a ride.
    pub(crate) fn silent_positions(&self, drivers: &BTreeSet<DriverId>) -> Vec<LastPosition> {
        let mut found = Vec::new();
        for cell in self.table.select(|_| true) {
            let state = cell.state.lock();
            found.extend(state.supply.silent_positions().filter(|it| drivers.contains(&it.driver)));
        }
        found
    }

    /// Makes all cells check their owner whenever the hash ring changes, or cells are split or
    /// merged.
    pub(crate) async fn follow_ring(self: Arc<Self>) {
        let mut views = self.peers.membership.watch();
        let mut known = None;
        loop {
            views.mark_unchanged();
            let view = self.topology.placement().view;
            let versions = Some((view.ring_version(), view.split_version()));
            if known != versions {
                self.actors.broadcast(|| Message::RingChanged);
            }
            known = versions;
            if views.changed().await.is_err() {
                return;
            }
        }
    }
}
