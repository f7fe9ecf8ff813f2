//! The trail actor of a partition: collects what phones record on its trips, and proposes it as one
//! batch a second, or sooner if the batch is full. A phone gets its response when its points are
//! durable.

use super::Trips;
use crate::env::Env;
use crate::infra::Infra;
use crate::store;
use crate::store::Store;
use crate::supervisor::{Actor, ActorKind, Context, ReplySender};
use domain::rides::trip::late_ride;
use ledger::{Partitions, Reach};
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::rides::trail::TrailPiece;
use proto::record::{Key, Trip};
use proto::rpc::{AddTrail, ReadTrail};
use proto::{DriverId, GroupId, MonoMs, TripId, WallMs, codec};
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;

/// Interval between the batches of a busy partition, in milliseconds.
const FLUSH_INTERVAL_MS: u64 = 1_000;
/// Maximum size of a batch, in bytes. It holds some 12,000 points of moving cars, and is below the
/// log's limit for a command.
const BATCH_BYTES_MAX: usize = 128 << 10;
/// A batch with this many pieces does not wait for the interval, because each piece holds one of
/// the node's permits.
const FULL_BATCH_PIECES: usize = 128;
/// Maximum size of a piece without its points, in bytes.
const ENTRY_BYTES: usize = 40;
/// An actor without new points stops after this time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) enum Message {
    Add { trip: TripId, driver: DriverId, piece: TrailPiece, reply: ReplySender<()> },
    Flush,
    IdleCheck,
}

pub(crate) struct TrailActor {
    pieces: Vec<(TripId, DriverId, TrailPiece)>,
    bytes: usize,
    waiters: Vec<ReplySender<()>>,
    /// When the last batch was proposed.
    flushed_at: Option<MonoMs>,
    is_flush_scheduled: bool,
    was_active: bool,
    env: Arc<Env>,
    store: Arc<Store>,
}

impl Actor for TrailActor {
    type Key = GroupId;
    type Message = Message;
    const KIND: ActorKind = ActorKind::Trail;

    async fn handle(&mut self, ctx: &Context<Self>, message: Message) {
        match message {
            Message::Add { trip, driver, piece, reply } => {
                // A batch has one piece of each trip, so that no trip takes the room of the others.
                let is_duplicate = self.pieces.iter().any(|(queued, ..)| *queued == trip);
                let bytes = codec::encode(&piece).len() + ENTRY_BYTES;
                if is_duplicate || self.bytes + bytes > BATCH_BYTES_MAX {
                    let _caller_gone = reply.send(Err(Code::Overloaded.into()));
                    return;
                }
                self.was_active = true;
                self.bytes += bytes;
                self.pieces.push((trip, driver, piece));
                self.waiters.push(reply);
                if self.pieces.len() == FULL_BATCH_PIECES {
                    self.flush().await;
                } else if !self.is_flush_scheduled {
                    self.is_flush_scheduled = true;
                    let now = self.env.clock.mono();
                    // Busy partitions, and all those of a busy node, flush at the same moment. So
                    // they share frames and syncs.
                    let is_busy = self.env.pace.is_busy()
                        || self.flushed_at.is_some_and(|at| now.since(at) < FLUSH_INTERVAL_MS);
                    let wait = if is_busy {
                        self.env.clock.wall().until_next_multiple(FLUSH_INTERVAL_MS)
                    } else {
                        Duration::ZERO
                    };
                    ctx.send_after(wait, Message::Flush);
                }
            }
            Message::Flush => {
                self.is_flush_scheduled = false;
                self.flush().await;
            }
            Message::IdleCheck => {
                if self.was_active || self.is_flush_scheduled {
                    self.was_active = false;
                    ctx.send_after(IDLE_TIMEOUT, Message::IdleCheck);
                } else {
                    ctx.stop_when_drained();
                }
            }
        }
    }

    fn started(&self, ctx: &Context<Self>) {
        ctx.send_after(IDLE_TIMEOUT, Message::IdleCheck);
    }

    fn partition(group: GroupId, _: &Partitions) -> Option<GroupId> {
        Some(group)
    }
}

impl TrailActor {
    pub(super) fn new(infra: &Infra) -> Self {
        Self {
            pieces: Vec::new(),
            bytes: 0,
            waiters: Vec::new(),
            flushed_at: None,
            is_flush_scheduled: false,
            was_active: false,
            env: infra.env.clone(),
            store: infra.store.clone(),
        }
    }

    async fn flush(&mut self) {
        self.flushed_at = Some(self.env.clock.mono());
        self.bytes = 0;
        let pieces = std::mem::take(&mut self.pieces);
        if pieces.is_empty() {
            return;
        }
        debug!(trips = pieces.len(), "storing a batch of trip positions");
        let stored = self.store.commit(None, Command::TrailBatch { pieces }).await.map(drop);
        for waiter in self.waiters.drain(..) {
            let _caller_gone = waiter.send(stored.clone());
        }
    }
}

impl Trips {
    /// Adds a piece to a trip's trail. The state machine decides whether a point counts. This
    /// function only rejects what can't count, to keep it out of the log.
    ///
    /// A usual upload needs no read barrier: the leader's own state admits it, and the commit
    /// proves that the leader was current. Any other response needs the barrier, because a deposed
    /// leader does not know a new trip.
    pub(crate) async fn add_trail(&self, request: AddTrail) -> Result<Trip, Refusal> {
        let AddTrail { trip, driver, piece } = request;
        let may_count = |trip: &Trip| {
            let is_open = !trip.state.is_over() || late_ride::is_under_way(trip);
            trip.driver == driver && is_open && !piece.is_empty()
        };
        if !self.store.applied_as_leader(Key::Trip(trip)).is_some_and(|trip| may_count(&trip)) {
            let confirmed = self.store.trip(trip).await?;
            if confirmed.driver != driver {
                return Err(Code::UnauthorizedDriver.into());
            }
            if !may_count(&confirmed) {
                return Ok(confirmed);
            }
        }
        let Ok(_permit) = self.trail_permits.try_acquire() else {
            return Err(Code::Overloaded.into());
        };

        let group = self.store.partitions.group(trip.slot());
        self.trails.call(group, |reply| Message::Add { trip, driver, piece, reply }).await?;
        let mut stored: Trip = self.store.read_or_refuse(Key::Trip(trip), Code::Retry).await?;
        // The caller needs only the trip's state and steps, and these points are most of its bytes.
        stored.meter.waiting = Vec::new();
        Ok(stored)
    }

    /// Returns a trip's trail, newest piece first.
    pub(crate) async fn trail(
        &self,
        request: ReadTrail,
    ) -> Result<Vec<(WallMs, TrailPiece)>, Refusal> {
        let ReadTrail { trip, before, max } = request;
        let before = before.map(|before| Key::TripTrail(trip, before));
        // All keys of a trail have the time of its trip.
        let reach = Reach::Between(trip.created_at(), trip.created_at());
        let page =
            self.store.page(trip.slot(), Key::trail_prefix(trip), before, max, reach).await?;
        self.store.read_or_refuse::<Trip>(Key::Trip(trip), Code::TripNotFound).await?;
        page.into_iter().map(store::decode_trail_piece).collect()
    }
}
