//! The trail actor of a partition: collects what phones record on its trips, and proposes it as one
//! batch a second. A phone gets its response when its points are durable.

use crate::registry::response_of;
use crate::{Runtime, store};
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::rides::trail::TrailPiece;
use proto::record::{Key, Trip};
use proto::rpc::{AddTrail, ReadTrail};
use proto::{DriverId, GroupId, MonoMs, TripId, WallMs, codec};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::time::Duration;
use tokio::sync::oneshot;

/// Minimum interval between the batches of a partition, in milliseconds.
const EVERY_MS: u64 = 1_000;
/// Maximum size of a batch, in bytes. It holds some 12,000 points of moving cars, and is below the
/// log's limit for a command.
const BATCH_BYTES_MAX: usize = 128 << 10;
/// Maximum size of a piece without its points, in bytes.
const ENTRY_BYTES: usize = 40;
/// An actor without new points stops after this time.
const IDLE: Duration = Duration::from_secs(30);

pub(crate) enum Message {
    Add { trip: TripId, driver: DriverId, piece: TrailPiece, reply: oneshot::Sender<Stored> },
    Flush,
    Idle,
}

/// The result of storing points: `Ok` if they are durable.
type Stored = Result<(), Refusal>;

pub(crate) struct TrailActor {
    runtime: Runtime,
    group: GroupId,
}

#[derive(Default)]
pub(crate) struct State {
    pieces: Vec<(TripId, DriverId, TrailPiece)>,
    bytes: usize,
    waiters: Vec<oneshot::Sender<Stored>>,
    /// When the last batch was proposed.
    flushed_at: Option<MonoMs>,
    due: bool,
    used_since_idle: bool,
}

impl Actor for TrailActor {
    type Msg = Message;
    type State = State;
    type Arguments = ();

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        (): (),
    ) -> Result<State, ActorProcessingErr> {
        myself.send_after(IDLE, || Message::Idle);
        Ok(State::default())
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Add { trip, driver, piece, reply } => {
                // A batch has one piece of each trip, so that no trip takes the room of the others.
                let again = state.pieces.iter().any(|(queued, ..)| *queued == trip);
                let bytes = codec::encode(&piece).len() + ENTRY_BYTES;
                if again || state.bytes + bytes > BATCH_BYTES_MAX {
                    let _caller_gone = reply.send(Err(Code::Overloaded.into()));
                    return Ok(());
                }
                state.used_since_idle = true;
                state.bytes += bytes;
                state.pieces.push((trip, driver, piece));
                state.waiters.push(reply);
                if !state.due {
                    state.due = true;
                    let now = self.runtime.deps().clock.mono();
                    let rested_ms = state.flushed_at.map_or(EVERY_MS, |at| now.since(at));
                    let wait_ms = EVERY_MS.saturating_sub(rested_ms);
                    myself.send_after(Duration::from_millis(wait_ms), || Message::Flush);
                }
            }
            Message::Flush => self.flush(state).await,
            Message::Idle => {
                if state.used_since_idle || state.due {
                    state.used_since_idle = false;
                    myself.send_after(IDLE, || Message::Idle);
                } else {
                    self.runtime.0.trips.trails.retire(self.group, &myself);
                }
            }
        }
        Ok(())
    }
}

impl TrailActor {
    async fn flush(&self, state: &mut State) {
        state.due = false;
        state.flushed_at = Some(self.runtime.deps().clock.mono());
        state.bytes = 0;
        let pieces = std::mem::take(&mut state.pieces);
        if pieces.is_empty() {
            return;
        }
        let stored = self.runtime.commit(None, Command::TrailBatch { pieces }).await.map(drop);
        for waiter in state.waiters.drain(..) {
            let _caller_gone = waiter.send(stored.clone());
        }
    }
}

impl Runtime {
    /// Adds a piece to a trip's trail. The state machine decides whether a point counts. This
    /// function only rejects what can't count, to keep it out of the log.
    pub(crate) async fn add_trail(&self, request: AddTrail) -> Result<Trip, Refusal> {
        let AddTrail { trip, driver, piece } = request;
        let before = self.trip(trip).await?;
        if before.driver != driver {
            return Err(Code::UnauthorizedDriver.into());
        }
        if before.state.is_over() || piece.is_empty() {
            return Ok(before);
        }
        let Ok(_place) = self.0.trips.trail_places.try_acquire() else {
            return Err(Code::Overloaded.into());
        };
        let (reply, stored) = oneshot::channel();
        let group = self.deps().partitions.group(trip.slot());
        let message = Message::Add { trip, driver, piece, reply };
        self.0
            .trips
            .trails
            .tell(group, message, || (TrailActor { runtime: self.clone(), group }, ()));
        response_of("the trail's actor", stored).await?;
        self.trip(trip).await
    }

    /// Returns a trip's trail, newest piece first.
    pub(crate) async fn trail(
        &self,
        request: ReadTrail,
    ) -> Result<Vec<(WallMs, TrailPiece)>, Refusal> {
        let ReadTrail { trip, before, max } = request;
        self.trip(trip).await?;
        let before = before.map(|before| Key::TripTrail(trip, before).to_bytes());
        let page = self.archived(trip.slot(), Key::of_trail(trip), before, max).await?;
        page.into_iter().map(store::piece).collect()
    }
}
