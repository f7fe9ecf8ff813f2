//! The surge tables of the cities, as this node last read them. The leader of a city's partition
//! commits one for each minute. A node reads a table when it first needs it, so all nodes show the
//! same surge within a minute.
//!
//! All requests that need a missing table share one read. They wait for it for a limited time. Then
//! the last table applies, and a later request gets the new one.

use domain::geo::cell_of;
use domain::policy::Policy;
use domain::pricing::surge::{self, MINUTE_MS};
use forwarding::router::NodeRouter;
use h3o::Resolution;
use parking_lot::Mutex;
use proto::code::Refusal;
use proto::record::CityId;
use proto::record::pricing::surge::SurgeTable;
use proto::record::rides::booking::Requirements;
use proto::rpc::GetSurgeTables;
use proto::units::Clock;
use proto::{MonoMs, Point};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// How long the leader may take to respond, and how long prices wait for a read, in milliseconds.
/// On an overloaded node, a read can take longer than that.
const READ_TIMEOUT_MS: u32 = 300;
/// Time from one read to the next if the table is still missing, in milliseconds. Prices wait less
/// long, so the end of a read serves all who wait for it.
const RETRY_DELAY_MS: u64 = 1_000;

/// The surge tables that this node has read.
pub struct SurgeTables {
    router: Arc<NodeRouter>,
    clock: Arc<dyn Clock>,
    known: Mutex<BTreeMap<CityId, Arc<watch::Sender<CachedSurge>>>>,
}

/// What this node knows of a city.
#[derive(Debug, Default)]
struct CachedSurge {
    /// The newest table.
    table: Option<Arc<SurgeTable>>,
    /// When the last read began.
    read_at: Option<MonoMs>,
    is_reading: bool,
}

impl CachedSurge {
    fn has_minute(&self, minute: u64) -> bool {
        self.table.as_ref().is_some_and(|table| table.minute == minute)
    }

    /// Marks the beginning of a read if the table of this minute is missing. Returns false if no
    /// read may begin now.
    fn begin_read(&mut self, minute: u64, now: MonoMs) -> bool {
        let is_early = self.read_at.is_some_and(|at| now.since(at) < RETRY_DELAY_MS);
        if self.has_minute(minute) || self.is_reading || is_early {
            return false;
        }
        self.is_reading = true;
        self.read_at = Some(now);
        true
    }

    fn finish_read(&mut self, read: Result<Vec<SurgeTable>, Refusal>) {
        self.is_reading = false;
        // After an error, the last table applies for some minutes more.
        if let Ok(tables) = read {
            self.table = tables.into_iter().next().map(Arc::new);
        }
    }
}

impl fmt::Debug for SurgeTables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SurgeTables").finish_non_exhaustive()
    }
}

impl SurgeTables {
    /// Creates a node's view of the tables, without any table.
    pub(crate) fn new(router: Arc<NodeRouter>, clock: Arc<dyn Clock>) -> Self {
        Self { router, clock, known: Mutex::default() }
    }

    /// Returns the newest table of a city whose minute has begun. `None` if there is none. The
    /// table may be old, so callers check its minute. `city` must exist.
    pub(crate) async fn newest(&self, city: CityId) -> Option<Arc<SurgeTable>> {
        let known = {
            let mut all = self.known.lock();
            Arc::clone(all.entry(city).or_default())
        };
        let minute = self.clock.wall().0 / MINUTE_MS;
        newest(&known, minute, self.clock.mono(), || self.read(city, minute)).await
    }

    /// Queries the leader of the city's partition for the newest table whose minute has begun.
    fn read(
        &self,
        city: CityId,
        minute: u64,
    ) -> impl Future<Output = Result<Vec<SurgeTable>, Refusal>> + Send + use<> {
        let context = self.router.internal_context(READ_TIMEOUT_MS);
        // A table in the archive database is too old to apply.
        let recent = Some(true);
        let request = GetSurgeTables { city, before: Some(minute + 1), max: 1, recent };
        let router = Arc::clone(&self.router);
        async move {
            let read = router.send(request, context).await.result;
            read.inspect_err(|refusal| {
                tracing::debug!(
                    city = city.0, error = %refusal,
                    "failed to read surge pricing table"
                );
            })
        }
    }

    /// Returns the surge of a pickup, in basis points: that of the current table, within the limits
    /// of the policy. `is_off` is true while an operator has surge off.
    pub(crate) async fn surge_bp(
        &self,
        policy: &Policy,
        requirements: &Requirements,
        pickup: Point,
        is_off: bool,
    ) -> u32 {
        let limits = policy.surge_limits(is_off);
        if limits.min_bp == limits.max_bp {
            return limits.min_bp;
        }
        let table = self.newest(requirements.city).await;
        let minute = self.clock.wall().0 / MINUTE_MS;
        let area = cell_of(pickup).parent(Resolution::Seven).map_or(0, u64::from);
        surge::surge_bp(table.as_deref(), minute, requirements.kind, area, limits)
    }
}

/// Returns the newest table of a city. If that of this minute is missing, begins to `read` it, or
/// joins the read that is under way.
async fn newest<R>(
    known: &Arc<watch::Sender<CachedSurge>>,
    minute: u64,
    now: MonoMs,
    read: impl FnOnce() -> R,
) -> Option<Arc<SurgeTable>>
where
    R: Future<Output = Result<Vec<SurgeTable>, Refusal>> + Send + 'static,
{
    if known.send_if_modified(|known| known.begin_read(minute, now)) {
        let read = read();
        let known = Arc::clone(known);
        // The read is for all who wait, so it goes on if the client of this request leaves.
        tokio::spawn(async move {
            let read = read.await;
            known.send_modify(|known| known.finish_read(read));
        });
    }
    let mut news = known.subscribe();
    let is_read = |known: &CachedSurge| known.has_minute(minute) || !known.is_reading;
    let within = Duration::from_millis(READ_TIMEOUT_MS.into());
    drop(timeout(within, news.wait_for(is_read)).await);
    known.borrow().table.clone()
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;
    use futures_util::future::join_all;
    use proto::Code;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tokio::time::sleep;

    /// A city whose leader needs some time for each response.
    struct City {
        known: Arc<watch::Sender<CachedSurge>>,
        clock: SystemClock,
        reads: AtomicUsize,
    }

    impl City {
        /// Returns a city of which this node has the table of minute 7.
        async fn new() -> Self {
            let clock = SystemClock::new();
            let city = Self { known: Arc::default(), clock, reads: AtomicUsize::new(0) };
            assert_eq!(city.newest(7, 1, true).await.0, Some(7));
            sleep(Duration::from_millis(RETRY_DELAY_MS)).await;
            city
        }

        /// Returns the minute of the table that a request gets, and how long it waits, in
        /// milliseconds.
        async fn newest(&self, minute: u64, takes_ms: u64, succeeds: bool) -> (Option<u64>, u64) {
            let began = self.clock.mono();
            let read = || {
                self.reads.fetch_add(1, Ordering::Relaxed);
                async move {
                    sleep(Duration::from_millis(takes_ms)).await;
                    let table =
                        SurgeTable { city: CityId(1), minute, rows: Vec::new(), unserved: None };
                    if succeeds { Ok(vec![table]) } else { Err(Refusal::from(Code::Retry)) }
                }
            };
            let table = newest(&self.known, minute, began, read).await;
            (table.map(|table| table.minute), self.clock.mono().since(began))
        }

        fn reads(&self) -> usize {
            self.reads.load(Ordering::Relaxed)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_read_serves_all_who_wait_also_if_it_fails() {
        let city = City::new().await;
        for (succeeds, minute) in [(false, 7), (true, 8)] {
            let before = city.reads();
            let found = join_all((0..50).map(|_| city.newest(8, 100, succeeds))).await;
            for (table, waited_ms) in found {
                assert_eq!(table, Some(minute));
                assert!((100..110).contains(&waited_ms), "{waited_ms} ms");
            }
            assert_eq!(city.newest(8, 100, succeeds).await, (Some(minute), 0));
            assert_eq!(city.reads(), before + 1);
            sleep(Duration::from_millis(RETRY_DELAY_MS)).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_read_delays_a_price_for_a_limited_time_only() {
        let city = City::new().await;
        let found = join_all((0..50).map(|_| city.newest(8, 2_000, true))).await;
        for (table, waited_ms) in found {
            assert_eq!(table, Some(7), "the last table applies");
            assert!((300..310).contains(&waited_ms), "{waited_ms} ms");
        }
        sleep(Duration::from_secs(2)).await;
        assert_eq!(city.newest(8, 2_000, true).await, (Some(8), 0));
        assert_eq!(city.reads(), 2);
    }
}
