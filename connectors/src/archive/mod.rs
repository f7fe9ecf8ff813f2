//! The archive database in PostgreSQL. [`proto::archive`] has the contract, and `tables.sql` the
//! schema.
//!
//! Each call is one transaction, which first checks the schema version and the region. A node
//! relies on nothing that it remembers about the database, so that can be replaced or restored
//! while the node runs.
//!
//! Only an adoption creates the tables. A cluster that has evicted records does not adopt an empty
//! database by itself, so that database stays empty for the operator's `pg_restore`.

mod audit;
mod sql;
mod transaction;

use crate::postgres::{Pool, PostgresError, Server, Session};
use audit::Audit;
use parking_lot::Mutex;
use proto::archive::{
    Adoption, ArchiveDatabase, ArchiveError, Call, Marks, Owner, Row, SegmentRef, Series,
    SeriesStatus, Upload, UploadCursor,
};
use proto::machine::Class;
use proto::units::Clock;
use proto::{MonoMs, NodeId, RegionId, WallMs};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use transaction::{Access, Appended, Marked, Transaction};

/// With the one for uploads, a node has five connections. By default, a server accepts 100 in all.
const READ_CONNECTIONS_MAX: usize = 4;
/// A node uploads one segment at a time.
const UPLOAD_CONNECTIONS_MAX: usize = 1;
/// After these times a connection is closed. They are longer than the server's own time limits, and
/// leave room for a slow handshake.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(18);
/// The time between a failed drop of a table and the next attempt, in milliseconds. During a dump
/// each attempt holds up reads, and all series expire at about the same time.
const DROP_RETRY_INTERVAL_MS: u64 = 60_000;

/// An archive database. It connects at the first call.
pub struct PostgresArchive {
    region: RegionId,
    clock: Arc<dyn Clock>,
    pools: Mutex<Pools>,
    drop_failed_at: Mutex<BTreeMap<Class, MonoMs>>,
    /// The last held segment of each series that the synchronous standbys are known to have.
    replicated: Mutex<BTreeMap<Series, SegmentRef>>,
    audits: Arc<Mutex<BTreeMap<Series, Audit>>>,
}

/// Reads and uploads share no connection, so that neither can starve the other.
struct Pools {
    reads: Arc<Pool>,
    uploads: Arc<Pool>,
}

impl Pools {
    fn new(server: Server, clock: &Arc<dyn Clock>) -> Self {
        // A read checks its watermark, so a server that lags fails it, and returns nothing wrong.
        let any_server = server.clone().for_reads();
        Self {
            reads: Pool::new(any_server, READ_CONNECTIONS_MAX, READ_TIMEOUT, Arc::clone(clock)),
            uploads: Pool::new(server, UPLOAD_CONNECTIONS_MAX, UPLOAD_TIMEOUT, Arc::clone(clock)),
        }
    }
}

impl fmt::Debug for PostgresArchive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresArchive").field("region", &self.region).finish_non_exhaustive()
    }
}

impl PostgresArchive {
    pub fn new(server: Server, region: RegionId, clock: Arc<dyn Clock>) -> Self {
        let pools = Mutex::new(Pools::new(server, &clock));
        Self {
            region,
            clock,
            pools,
            drop_failed_at: Mutex::default(),
            replicated: Mutex::default(),
            audits: Arc::default(),
        }
    }

    /// Changes the address and the credentials. Calls in progress finish on their old connections.
    pub fn set_server(&self, server: Server) {
        *self.pools.lock() = Pools::new(server, &self.clock);
    }

    fn reads(&self) -> Arc<Pool> {
        Arc::clone(&self.pools.lock().reads)
    }

    fn uploads(&self) -> Arc<Pool> {
        Arc::clone(&self.pools.lock().uploads)
    }

    /// Runs `work` in a transaction.
    async fn run<T, F>(
        &self,
        pool: Arc<Pool>,
        access: Access,
        work: impl FnOnce(Transaction) -> F + Send + 'static,
    ) -> Result<T, ArchiveError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, PostgresError>> + Send + 'static,
    {
        let region = self.region;
        let call = pool.run(move |Session { client, .. }| async move {
            let transaction = Transaction::begin(Arc::clone(&client), access, region).await?;
            let result = work(transaction).await?;
            client.batch_execute("COMMIT").await?;
            Ok(result)
        });
        call.await.map_err(|error| ArchiveError::Failed(error.0))
    }

    fn with_audit<T>(&self, series: Series, work: impl FnOnce(&mut Audit) -> T) -> T {
        work(self.audits.lock().entry(series).or_default())
    }

    /// Counts some rows of a series, if that is due. A failure only delays that.
    async fn audit(&self, series: Series) {
        let began = self.clock.mono();
        let Some(mut from) = self.with_audit(series, |it| it.begin_turn(began)) else { return };
        while self.clock.mono().since(began) < audit::TURN_MS {
            let audits = Arc::clone(&self.audits);
            let on_begin = move |period: u64| {
                audits.lock().entry(series).or_default().begin_count(period);
            };
            let count = move |it: Transaction| it.count_rows(series, from, on_begin);
            match self.run(self.reads(), Access::Read, count).await {
                Ok(counted) => {
                    self.with_audit(series, |it| it.record(from, counted));
                    let Some(counted) = counted else { break };
                    from = counted.period + 1;
                }
                Err(error) => {
                    let (group, class) = (series.group, series.class.as_str());
                    tracing::warn!(%group, class, %error, "failed to count archived rows, retrying later");
                    return;
                }
            }
        }
        let now = self.clock.mono();
        self.with_audit(series, |it| it.pause(now, now.since(began)));
    }

    /// Accepts the missing rows of all periods, if the owner's adoption accepts a loss. Each period
    /// has its own transaction, because all of them together may take longer than one may.
    async fn accept_missing_rows(&self, series: Series, owner: Owner) -> Result<(), ArchiveError> {
        loop {
            let from = self.with_audit(series, |it| it.next_to_accept(owner));
            let audits = Arc::clone(&self.audits);
            let on_begin = move |period: u64| {
                audits.lock().entry(series).or_default().begin_accepting(owner, period);
            };
            let accept =
                move |it: Transaction| it.accept_missing_rows(series, owner, from, on_begin);
            if !self.run(self.uploads(), Access::Write(series), accept).await? {
                return Ok(());
            }
        }
    }

    /// Fails if a read up to this watermark may have missed a deleted row.
    async fn check_complete(
        &self,
        series: Series,
        watermark: SegmentRef,
    ) -> Result<(), ArchiveError> {
        let has_loss = || self.with_audit(series, |it| it.has_loss_until(watermark));
        if has_loss() {
            // The rows may be back, and a node that no longer leads has no other count.
            self.audit(series).await;
        }
        if has_loss() { Err(ArchiveError::WatermarkMissing) } else { Ok(()) }
    }

    /// Drops the table of a period to which no segment refers. A failure only delays that.
    async fn drop_unused_period(&self, series: Series) {
        let failed_at = self.drop_failed_at.lock().get(&series.class).copied();
        if failed_at.is_some_and(|at| self.clock.mono().since(at) < DROP_RETRY_INTERVAL_MS) {
            return;
        }
        let dropped =
            self.run(self.uploads(), Access::Exclusive, move |it| it.drop_unused_period(series));
        if let Err(error) = dropped.await {
            self.drop_failed_at.lock().insert(series.class, self.clock.mono());
            let class = series.class.as_str();
            tracing::warn!(class, %error, "failed to drop an old archive table, retrying later");
        }
    }
}

impl ArchiveDatabase for PostgresArchive {
    fn status(&self, series: Series, stored_until: WallMs) -> Call<'_, SeriesStatus> {
        Box::pin(async move {
            let read = move |it: Transaction| it.status(series, stored_until);
            let status = self.run(self.uploads(), Access::Read, read).await?;
            // After an adoption, the caller must get as far as the reset, which may accept a loss.
            if status.cursor.is_some_and(|cursor| Some(cursor.owner) == status.owner) {
                self.audit(series).await;
                if self.with_audit(series, |it| it.has_loss()) {
                    return Err(ArchiveError::WatermarkMissing);
                }
            }
            // The caller evicts what is held. But an upload whose commit was cancelled is visible
            // although a synchronous standby may lack it. A later commit shows that it has arrived.
            if let Some(held) = status.held
                && self.replicated.lock().get(&series) != Some(&held)
            {
                let touch = move |it: Transaction| it.touch_cursor(series);
                self.run(self.uploads(), Access::Write(series), touch).await?;
                self.replicated.lock().insert(series, held);
            }
            Ok(status)
        })
    }

    fn mark(&self, cluster: u64, node: NodeId, fresh_ms: u64) -> Call<'_, Marks> {
        Box::pin(async move {
            let mark = move |it: Transaction| it.mark(cluster, node, fresh_ms);
            for access in [Access::Mark, Access::Exclusive] {
                if let Marked::Done(marks) = self.run(self.uploads(), access, mark).await? {
                    return Ok(marks);
                }
            }
            unreachable!("exclusive access creates the table")
        })
    }

    fn adopt(&self, cluster: u64, terms: Adoption) -> Call<'_, ()> {
        let region = self.region;
        let adopt = move |it: Transaction| it.adopt(region, cluster, terms);
        Box::pin(self.run(self.uploads(), Access::Exclusive, adopt))
    }

    fn reset(&self, series: Series, owner: Owner, watermark: Option<SegmentRef>) -> Call<'_, ()> {
        Box::pin(async move {
            self.accept_missing_rows(series, owner).await?;
            let incomplete = self.with_audit(series, |it| it.incomplete_periods());
            let reset = move |it: Transaction| it.reset(series, owner, watermark, incomplete);
            let result = self.run(self.uploads(), Access::Write(series), reset).await?;
            self.with_audit(series, Audit::hurry);
            result
        })
    }

    fn append(&self, series: Series, expected: UploadCursor, upload: Upload) -> Call<'_, bool> {
        Box::pin(async move {
            let append = move |it: Transaction| it.append(series, expected, upload);
            let mut appended = self.run(self.uploads(), Access::Write(series), append).await?;
            if let Appended::NeedsTable(upload) = appended {
                let append = move |it: Transaction| it.append(series, expected, upload);
                appended = self.run(self.uploads(), Access::Exclusive, append).await?;
            }
            Ok(matches!(appended, Appended::Stored))
        })
    }

    fn expire(&self, series: Series, owner: Owner, sealed_before: WallMs) -> Call<'_, ()> {
        Box::pin(async move {
            let expire = move |it: Transaction| it.expire(series, owner, sealed_before);
            if self.run(self.uploads(), Access::Write(series), expire).await? {
                self.drop_unused_period(series).await;
            }
            Ok(())
        })
    }

    fn get(&self, series: Series, watermark: SegmentRef, keys: Vec<Vec<u8>>) -> Call<'_, Vec<Row>> {
        Box::pin(async move {
            let wanted = BTreeSet::from_iter(&keys).len();
            let get = move |it: Transaction| it.get(series, watermark, keys);
            let rows = self.run(self.reads(), Access::Read, get).await??;
            if rows.len() < wanted {
                self.check_complete(series, watermark).await?;
            }
            Ok(rows)
        })
    }

    fn scan_back(
        &self,
        series: Series,
        watermark: SegmentRef,
        first: Vec<u8>,
        end: Option<Vec<u8>>,
        max: usize,
    ) -> Call<'_, Vec<Row>> {
        Box::pin(async move {
            let scan = move |it: Transaction| it.scan_back(series, watermark, first, end, max);
            let rows = self.run(self.reads(), Access::Read, scan).await??;
            self.check_complete(series, watermark).await.map(|()| rows)
        })
    }
}
