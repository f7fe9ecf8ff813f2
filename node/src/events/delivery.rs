//! Sends the messages of one partition to one sink, one delivery after another.

use super::Sinks;
use super::feed::{Feed, mark};
use super::sender::{ErrorAction, Sender};
use arc_swap::ArcSwap;
use connectors::events::{ConfiguredSink, SinkError};
use domain::policy::tenants::Tenants;
use domain::seeded_bugs::{SeededBug, SeededBugs};
use ledger::{Refused, Replicated};
use parking_lot::Mutex;
use proto::record::events::sink::SinkCursor;
use proto::units::Clock;
use proto::{GroupId, MonoMs, Scope, WallMs};
use services::telemetry::metrics::{Metrics, SinkLabels};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{sleep, timeout};

/// How often the log is checked for new events. The check takes less than a microsecond.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The pause while the next event needs the archive database, and that is unavailable.
const ARCHIVE_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The events of one turn.
const EVENTS_PER_TURN_MAX: usize = 256;
/// After this time, another partition may send to the same sink, in milliseconds.
const TIME_SLICE_MS: u64 = 1_000;
/// Maximum number of deliveries of a node to one sink at once. With the events of one turn, and 1
/// KB for a message, a sink takes at most 4 MB of memory.
const CONCURRENT_DELIVERIES_MAX: usize = 16;
/// After this many events, the cursor is stored without waiting for the checkpoint interval.
const CHECKPOINT_AFTER_EVENTS: u64 = 1_024;
/// How often a node logs why a sink fails, in milliseconds. The reason may change.
const WARN_INTERVAL_MS: u64 = 60_000;

/// What all deliveries of a node share.
#[derive(Clone)]
pub(crate) struct DeliveryDeps {
    pub(crate) sinks: Arc<Sinks>,
    pub(crate) feed: Feed,
    pub(crate) ledger: Replicated,
    pub(crate) tenants: Arc<ArcSwap<Tenants>>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) seeded_bugs: SeededBugs,
    pub(crate) progresses: ProgressTable,
}

/// Limits the concurrency and the failure logs of this node's deliveries to one sink.
#[derive(Debug)]
pub(crate) struct SinkLimiter {
    permits: Semaphore,
    /// When a failure was logged. `None` once the sink has recovered.
    warned_at: Mutex<Option<MonoMs>>,
}

impl Default for SinkLimiter {
    fn default() -> Self {
        Self { permits: Semaphore::new(CONCURRENT_DELIVERIES_MAX), warned_at: Mutex::default() }
    }
}

impl SinkLimiter {
    /// Records a success. Returns true if the sink failed before, and no longer fails for another
    /// partition.
    fn record_success(&self, still_fails: impl FnOnce() -> bool) -> bool {
        self.warned_at.lock().take_if(|_| !still_fails()).is_some()
    }

    /// Records a failure. Returns true if it must be logged.
    pub(crate) fn should_log_failure(&self, now: MonoMs) -> bool {
        let mut warned_at = self.warned_at.lock();
        let is_due = warned_at.is_none_or(|at| now.since(at) >= WARN_INTERVAL_MS);
        if is_due {
            *warned_at = Some(now);
        }
        is_due
    }
}

/// The progress of all deliveries of a node, by partition and sink.
pub(crate) type ProgressTable = Arc<Mutex<BTreeMap<(GroupId, String), Arc<Progress>>>>;

/// Returns the sinks whose last delivery from some partition has failed, each with one of the
/// reasons.
pub(crate) fn failing_sinks(progresses: &ProgressTable) -> BTreeMap<String, String> {
    let progresses = progresses.lock();
    progresses.iter().filter_map(|((_, sink), it)| Some((sink.clone(), it.error()?))).collect()
}

/// How far a delivery is.
#[derive(Debug)]
pub(crate) struct Progress {
    cursor: Mutex<SinkCursor>,
    /// The time of the first event that the sink lacks, in milliseconds since 1970. 0 if there is
    /// none.
    oldest_pending_ms: AtomicU64,
    /// Messages since the last signal that the cursor should be stored.
    since_checkpoint: AtomicU64,
    checkpoint_due: Arc<Notify>,
    error: Mutex<Option<String>>,
}

impl Progress {
    pub(crate) const fn new(cursor: SinkCursor, checkpoint_due: Arc<Notify>) -> Self {
        let oldest_pending_ms = AtomicU64::new(0);
        Self {
            cursor: Mutex::new(cursor),
            oldest_pending_ms,
            since_checkpoint: AtomicU64::new(0),
            checkpoint_due,
            error: Mutex::new(None),
        }
    }

    /// Returns why the cursor does not move. `None` if the last delivery succeeded.
    pub(crate) fn error(&self) -> Option<String> {
        self.error.lock().clone()
    }

    /// Returns how far the sink has everything.
    pub(crate) fn cursor(&self) -> SinkCursor {
        self.cursor.lock().clone()
    }

    /// Returns how long the oldest event that the sink lacks has waited, in milliseconds.
    pub(crate) fn lag_ms(&self, now: WallMs) -> u64 {
        match self.oldest_pending_ms.load(Ordering::Relaxed) {
            0 => 0,
            since => now.since(WallMs(since)),
        }
    }

    fn advance(&self, cursor: &SinkCursor, messages: usize) {
        self.cursor.lock().clone_from(cursor);
        let messages = messages as u64;
        if self.since_checkpoint.fetch_add(messages, Ordering::Relaxed) + messages
            >= CHECKPOINT_AFTER_EVENTS
        {
            self.since_checkpoint.store(0, Ordering::Relaxed);
            self.checkpoint_due.notify_one();
        }
    }
}

/// A delivery of the events of one partition to one sink.
#[derive(Clone)]
pub(crate) struct Delivery {
    pub(crate) deps: DeliveryDeps,
    pub(crate) group: GroupId,
    pub(crate) target: ConfiguredSink,
    pub(crate) limiter: Arc<SinkLimiter>,
    pub(crate) progress: Arc<Progress>,
}

impl Delivery {
    /// Sends until it is dropped.
    pub(crate) async fn run(self) {
        let Self { deps, group, target, limiter, progress } = &self;
        let scope = self.scope().await;
        let backoff_max_ms = target.sink.backoff_max_ms();
        let mut sender = Sender::new(progress.cursor(), backoff_max_ms);
        let mut read_upto = None;
        loop {
            let newest = deps.feed.partitions().ledger().newest(*group).ok().map(mark);
            if newest.is_none() || newest == read_upto {
                progress.oldest_pending_ms.store(0, Ordering::Relaxed);
                *progress.error.lock() = None;
                sleep(POLL_INTERVAL).await;
                continue;
            }
            let Ok(turn) = limiter.permits.acquire().await else { return };
            let after = sender.cursor().position;
            let wants = |topic: &str| target.wants(topic);
            let page = match deps.feed.page(*group, scope, after, EVENTS_PER_TURN_MAX, &wants).await
            {
                Ok(page) => page,
                Err(error @ Refused::ArchiveUnavailable) => {
                    // The other partitions go on meanwhile.
                    drop(turn);
                    *progress.error.lock() = Some(error.to_string());
                    if let Ok(Some(at)) = deps.feed.next_event_time(*group, after).await {
                        progress.oldest_pending_ms.store(at.0, Ordering::Relaxed);
                    }
                    sleep(ARCHIVE_RETRY_INTERVAL).await;
                    continue;
                }
                Err(error) => {
                    tracing::debug!(%group, sink = target.name, %error, "failed to read events for sink");
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
            };
            if let Some(lost_upto) = page.lost_upto {
                let lost_upto = lost_upto.id(*group);
                tracing::error!(sink = target.name, %lost_upto, "events lost: deleted before delivery to sink");
                self.count_outcome("lost", 1);
            }
            read_upto = if page.upto.is_none() { newest } else { None };
            sender.read(page, wants);
            progress.advance(sender.cursor(), 0);
            if let Some(pause) = self.deliver_time_slice(&mut sender).await {
                sender.clear_queue();
                drop(turn);
                sleep(pause).await;
            }
        }
    }

    /// Returns whose events the sink gets. While its tenant is unknown, they wait in the log.
    async fn scope(&self) -> Scope {
        let Self { deps, target, limiter, .. } = self;
        let Some(tenant) = &target.tenant else { return Scope::All };
        loop {
            let known = deps.tenants.load().named(tenant);
            if let Some(scope) = known {
                return scope;
            }
            if limiter.should_log_failure(deps.clock.mono()) {
                tracing::warn!(
                    sink = target.name,
                    tenant,
                    "event sink paused: its tenant does not exist"
                );
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Delivers what was read, for a limited time. Returns the pause after an error.
    async fn deliver_time_slice(&self, sender: &mut Sender) -> Option<Duration> {
        let Self { deps, target, progress, limiter, .. } = self;
        let until = deps.clock.mono().plus_ms(TIME_SLICE_MS);
        loop {
            let batch = sender.next_batch(target.sink.batch_max());
            let first = batch.first()?;
            let count = batch.len();
            let since = first.timestamp.parse().map_or(0, jiff::Timestamp::as_millisecond);
            progress.oldest_pending_ms.store(u64::try_from(since).unwrap_or(0), Ordering::Relaxed);
            let within = target.sink.delivery_timeout();
            let delivered = timeout(within, target.sink.deliver(batch)).await;
            let late = || Err(SinkError::Failed(format!("no response within {within:?}")));
            let mut delivered = delivered.unwrap_or_else(|_| late());
            if deps.seeded_bugs.has(SeededBug::CursorWithoutResponse) {
                delivered = Ok(());
            }
            match delivered {
                Ok(()) => {
                    *progress.error.lock() = None;
                    if limiter.record_success(|| {
                        failing_sinks(&deps.progresses).contains_key(&target.name)
                    }) {
                        tracing::info!(sink = target.name, "event sink recovered");
                    }
                    sender.on_stored(count);
                    self.count_outcome("acknowledged", count as u64);
                    progress.advance(sender.cursor(), count);
                }
                Err(error) => {
                    self.count_outcome("failed", 1);
                    let event = first.event_id;
                    if limiter.should_log_failure(deps.clock.mono()) {
                        tracing::warn!(
                            sink = target.name, %event, %error,
                            "failed to deliver events to sink; will retry"
                        );
                    }
                    match sender.on_failed(&error) {
                        ErrorAction::RetryAfter { ms } => {
                            *progress.error.lock() = Some(error.to_string());
                            return Some(Duration::from_millis(ms));
                        }
                        ErrorAction::Skip => {
                            *progress.error.lock() = None;
                            self.count_outcome("dead_letter", 1);
                            progress.advance(sender.cursor(), 1);
                        }
                    }
                }
            }
            if deps.clock.mono() >= until {
                sender.clear_queue();
                return None;
            }
        }
    }

    fn count_outcome(&self, outcome: &'static str, count: u64) {
        let labels = SinkLabels { sink: self.target.name.clone(), outcome };
        self.deps.metrics.sink_messages.get_or_create(&labels).inc_by(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_has_the_current_reason_of_a_failure() {
        let room = SinkLimiter::default();
        let warns = |ms| room.should_log_failure(MonoMs(ms));
        assert!(!room.record_success(|| false), "nothing has failed");
        assert_eq!([1, 2, 60_000, 60_001, 60_002].map(warns), [true, false, false, true, false]);
        assert!(!room.record_success(|| true), "another partition still fails");
        assert!(room.record_success(|| false) && !room.record_success(|| false));
        assert!(warns(60_003), "the next failure is a new one");
    }
}
