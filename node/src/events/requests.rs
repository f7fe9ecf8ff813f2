//! Serves the requests about events and sinks. They go to the leader of a partition, like those to
//! its actors.

use super::delivery::ProgressTable;
use super::feed::{Feed, predecessors};
use actors::refusal;
use domain::machine::system;
use forwarding::router::Service;
use futures_util::future::BoxFuture;
use proto::code::{Code, Refusal};
use proto::quota::{FairPool, Holder};
use proto::record::Key;
use proto::record::command::{Command, Outcome};
use proto::record::events::event::Mark;
use proto::record::events::sink::{CursorMove, Cursors, SinkCursor};
use proto::rpc::{
    Context, EventPage, EventRequest, ForgetSink, GetSink, ReadEvents, RewindSink, Rpc, SinkState,
};
use proto::units::Clock;
use proto::{Slot, codec};
use std::sync::Arc;

/// Maximum number of requests at once. Each reads some thousand events at most, which takes some
/// tens of milliseconds. A firm without tenants gets 17 of them, and a tenant 13.
const CONCURRENT_REQUESTS_MAX: usize = 20;
/// The events of one read.
const EVENTS_PER_READ_MAX: usize = 1_024;
/// The reads of one request. Most events have no message.
const READS_PER_REQUEST_MAX: usize = 4;
/// Maximum number of messages in a response.
const MESSAGES_PER_RESPONSE_MAX: usize = 1_000;
/// The largest response, in bytes. A frame takes 1 MiB.
const RESPONSE_BYTES_MAX: usize = 700_000;
/// How often a cursor is moved again, if its sender moves it at the same time.
const REWIND_ATTEMPTS_MAX: usize = 3;

/// The event logs of this node.
pub(crate) struct EventServer {
    feed: Feed,
    clock: Arc<dyn Clock>,
    progresses: ProgressTable,
    permits: FairPool,
}

fn malformed(error: impl std::fmt::Display) -> Refusal {
    Refusal::new(Code::Retry, format!("unexpected response from the ledger: {error}"))
}

impl Service<EventRequest> for EventServer {
    fn serve(&self, request: EventRequest, _: Context) -> BoxFuture<'_, Result<Vec<u8>, Refusal>> {
        Box::pin(async move {
            match request {
                EventRequest::ReadEvents(rpc) => rpc.responder().encode(self.read(rpc).await),
                EventRequest::GetSink(rpc) => rpc.responder().encode(self.sink_state(rpc).await),
                EventRequest::RewindSink(rpc) => rpc.responder().encode(self.rewind(rpc).await),
                EventRequest::ForgetSink(rpc) => {
                    rpc.responder().encode(self.delete_cursor(rpc).await)
                }
            }
        })
    }
}

impl EventServer {
    pub(crate) fn new(feed: Feed, clock: Arc<dyn Clock>, progresses: ProgressTable) -> Self {
        Self { feed, clock, progresses, permits: FairPool::new(CONCURRENT_REQUESTS_MAX) }
    }

    async fn read(&self, request: ReadEvents) -> Result<EventPage, Refusal> {
        let _permit = self
            .permits
            .try_acquire(Holder::named(request.scope, "consumers"))
            .ok_or(Code::Overloaded)?;
        let group = self.feed.partitions().group(request.slot);
        self.check_position(request.slot, request.after).await?;
        let max = usize::from(request.max).min(MESSAGES_PER_RESPONSE_MAX);
        let mut response = EventPage { messages: Vec::new(), upto: request.after, lost_upto: None };
        let mut bytes = 0;
        let is_named = |topic: &str| request.topic.as_deref() == Some(topic);
        for _ in 0..READS_PER_REQUEST_MAX {
            let page = self
                .feed
                .page(group, request.scope, response.upto, EVENTS_PER_READ_MAX, &is_named)
                .await
                .map_err(refusal)?;
            response.lost_upto = response.lost_upto.max(page.lost_upto);
            for message in page.messages {
                if request.topic.as_ref().is_some_and(|topic| *topic != message.event_type) {
                    continue;
                }
                let text = serde_json::to_string(&message).map_err(malformed)?;
                bytes += text.len();
                if response.messages.len() == max || bytes > RESPONSE_BYTES_MAX {
                    return Ok(response);
                }
                response.messages.push(text);
                response.upto = message.event_id.into();
            }
            match page.upto {
                Some(upto) => response.upto = upto,
                None => break,
            }
        }
        // A consumer that begins before the oldest event must not request the lost ones again.
        response.upto = response.lost_upto.unwrap_or_default().max(response.upto);
        Ok(response)
    }

    /// Refuses a position behind the end of the log. Its consumer would silently miss all events up
    /// to it.
    async fn check_position(&self, slot: Slot, after: Mark) -> Result<(), Refusal> {
        let partitions = self.feed.partitions();
        let is_known =
            || Ok(after.index <= partitions.ledger().newest(partitions.group(slot))?.index);
        if is_known().map_err(refusal)? {
            return Ok(());
        }
        // After a linearizable read, this replica has all that any other has handed out.
        self.cursors(slot).await?;
        let detail = "after: is beyond the newest event of its partition; it is from another cluster, or the \
                      data directories were set back; read the current state, and begin again without it";
        is_known()
            .map_err(refusal)?
            .then_some(())
            .ok_or_else(|| Refusal::new(Code::BadRequest, detail))
    }

    async fn cursors(&self, slot: Slot) -> Result<Cursors, Refusal> {
        let partitions = self.feed.partitions();
        let group = partitions.group(slot);
        let key = Key::Cursors(partitions.first_slot(group)).to_bytes();
        let stored = partitions.ledger().read(group, key).await.map_err(refusal)?;
        let cursors = stored.map(|bytes| codec::decode(&bytes)).transpose().map_err(malformed)?;
        Ok(cursors.unwrap_or_default())
    }

    async fn propose(&self, slot: Slot, command: Command) -> Result<Cursors, Refusal> {
        let partitions = self.feed.partitions();
        let proposed = partitions.ledger().propose(partitions.group(slot), system(command));
        let committed = proposed.await.map_err(refusal)?;
        let outcome: Outcome = codec::decode(&committed.outcome).map_err(malformed)?;
        outcome?.try_into()
    }

    async fn sink_state(&self, request: GetSink) -> Result<Option<SinkState>, Refusal> {
        let GetSink { slot, sink } = request;
        let Some(cursor) = self.cursors(slot).await?.sinks.remove(&sink) else { return Ok(None) };
        let SinkCursor { position, dead, .. } = cursor;
        let group = self.feed.partitions().group(slot);
        let next = self.feed.next_event_time(group, position).await.map_err(refusal)?;
        let now = self.clock.wall();
        let error = self.progresses.lock().get(&(group, sink)).and_then(|it| it.error());
        Ok(Some(SinkState { position, lag_ms: next.map_or(0, |at| now.since(at)), dead, error }))
    }

    async fn rewind(&self, request: RewindSink) -> Result<bool, Refusal> {
        let RewindSink { slot, sink, at } = request;
        let partitions = self.feed.partitions();
        let group = partitions.group(slot);
        let first = partitions.first_slot(group);
        let position = self.feed.position_before(group, at).await.map_err(refusal)?;
        for _ in 0..REWIND_ATTEMPTS_MAX {
            let Some(known) = self.cursors(slot).await?.sinks.remove(&sink) else {
                return Ok(false);
            };
            let last = predecessors(position);
            let rewinds = known.rewinds + 1;
            let to = SinkCursor { position, last, dead: known.dead, rewinds };
            let step = CursorMove { sink: sink.clone(), from: Some(known.position), to };
            let moves = vec![step];
            let moved = self.propose(slot, Command::MoveCursors { slot: first, moves }).await?;
            // A sender may have moved it to the same position, and would continue from there.
            let stored = moved.sinks.get(&sink).map(|cursor| (cursor.position, cursor.rewinds));
            if stored == Some((position, rewinds)) {
                return Ok(true);
            }
        }
        Err(Refusal::new(Code::Retry, "the cursor moves at the same time"))
    }

    async fn delete_cursor(&self, request: ForgetSink) -> Result<bool, Refusal> {
        let ForgetSink { slot, sink } = request;
        if !self.cursors(slot).await?.sinks.contains_key(&sink) {
            return Ok(false);
        }
        let partitions = self.feed.partitions();
        let slot = partitions.first_slot(partitions.group(slot));
        self.propose(slot, Command::RemoveCursor { slot, sink }).await?;
        Ok(true)
    }
}
