//! The steps of each call to the archive database, inside its transaction.
//!
//! Writers take advisory locks, which neither reads nor dumps wait for. A writer of one series
//! shares the lock of the database, and has that of its series alone. Whoever changes the owner, or
//! creates or drops a table, has the lock of the database alone. So no table is dropped between an
//! upload's check and its insert, and no two nodes create the same table.

use super::sql;
use crate::postgres::PostgresError;
use proto::archive::{
    Adoption, ArchiveError, Marks, Owner, Row, SegmentRef, Series, SeriesStatus, Upload,
    UploadCursor,
};
use proto::machine::Class;
use proto::{NodeId, RegionId, WallMs};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, SimpleQueryMessage, SimpleQueryRow};

/// The version of `tables.sql`.
const SCHEMA_VERSION: u64 = 1;
/// The key of the database's advisory lock. It differs from that of the sink of events.
const LOCK_KEY: &str = "hashtext('hansom_archive')";
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

type Result<T> = std::result::Result<T, PostgresError>;
/// The outcome of a transaction that has worked, but may not have found the watermark.
type Checked<T> = std::result::Result<T, ArchiveError>;
type Parameter<'a> = (&'a (dyn ToSql + Sync), Type);

/// What a transaction may do, and so which locks it takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    /// Writes only this node's own mark, and so needs no lock.
    Mark,
    Write(Series),
    Exclusive,
}

impl Access {
    /// Returns the statements that begin a transaction.
    fn begin(self) -> String {
        let (read, write, settings) = (sql::BEGIN_READ, sql::BEGIN_WRITE, sql::SETTINGS);
        match self {
            Self::Read => format!("{read}; {settings}"),
            Self::Mark => format!("{write}; {settings}"),
            Self::Write(Series { group, class }) => format!(
                "{write}; {settings}; SELECT pg_advisory_xact_lock_shared({LOCK_KEY}); \
                 SELECT pg_advisory_xact_lock(hashtext('hansom_archive_{}'), {})",
                class.as_str(),
                group.0
            ),
            Self::Exclusive => {
                format!("{write}; {settings}; SELECT pg_advisory_xact_lock({LOCK_KEY})")
            }
        }
    }
}

pub(super) enum Appended {
    Stored,
    /// The cursor or the owner is another one.
    Refused,
    /// The segment's period has no table, and creating one needs [`Access::Exclusive`].
    NeedsTable(Upload),
}

pub(super) enum Marked {
    Done(Marks),
    /// The marks have no table, and creating one needs [`Access::Exclusive`].
    NeedsTable,
}

/// The result of counting the rows of a series in one period.
#[derive(Debug, Clone, Copy)]
pub(super) struct Counted {
    pub(super) period: u64,
    /// The lowest number of a current segment that lacks rows.
    pub(super) first_incomplete: Option<u64>,
}

pub(super) struct Transaction {
    client: Arc<Client>,
    access: Access,
    /// `None` if the database has no tables.
    owner: Option<Owner>,
    accepts_loss: bool,
}

/// Returns the period whose table gets a segment. A table is dropped whole, so expired rows stay
/// for up to one period.
fn period_of(class: Class, segment: SegmentRef) -> u64 {
    let days = if class == Class::Trail { 3 } else { 30 };
    segment.sealed_at.0 / (days * DAY_MS)
}

/// Returns the columns of a segment. Numbers begin at 1, so zeros stand for none.
fn to_columns(segment: Option<SegmentRef>) -> [u64; 3] {
    segment.map_or([0; 3], |it| [it.number, it.digest, it.sealed_at.0])
}

fn from_columns([number, digest, sealed_at]: [u64; 3]) -> Option<SegmentRef> {
    (number > 0).then_some(SegmentRef { number, digest, sealed_at: WallMs(sealed_at) })
}

fn incomplete() -> PostgresError {
    PostgresError(
        "the archive's tables are incomplete; wait if a restore is in progress, and otherwise \
         restore the database from a backup"
            .to_owned(),
    )
}

fn parse_number(text: Option<&str>) -> Result<u64> {
    text.and_then(|text| text.parse().ok()).ok_or_else(incomplete)
}

/// Returns the numbers in the first row, if there is one.
fn parse_numbers<const N: usize>(rows: &[tokio_postgres::Row]) -> Result<Option<[u64; N]>> {
    let Some(row) = rows.first() else { return Ok(None) };
    let texts: Vec<&str> = row.try_get(0)?;
    let mut numbers = [0; N];
    for (n, number) in numbers.iter_mut().enumerate() {
        *number = parse_number(texts.get(n).copied())?;
    }
    Ok(Some(numbers))
}

/// Runs statements without parameters, and returns the last of all their rows.
async fn last_row(client: &Client, statements: &str) -> Result<SimpleQueryRow> {
    for message in client.simple_query(statements).await?.into_iter().rev() {
        if let SimpleQueryMessage::Row(row) = message {
            return Ok(row);
        }
    }
    Err(incomplete())
}

impl Transaction {
    /// Begins a transaction, takes its locks, and checks that this node may use the database.
    pub(super) async fn begin(
        client: Arc<Client>,
        access: Access,
        region: RegionId,
    ) -> Result<Self> {
        let found = last_row(&client, &format!("{}; {}", access.begin(), sql::FIND_TABLES)).await?;
        if found.try_get(0)? != Some("t") {
            return Ok(Self { client, access, owner: None, accepts_loss: false });
        }
        // Another version may have other columns, so the statement names none.
        let row = last_row(&client, "SELECT * FROM hansom_archive").await?;
        let version = parse_number(row.try_get("schema_version")?)?;
        if version != SCHEMA_VERSION {
            return Err(PostgresError(format!(
                "the database has schema version {version}, but this build knows only version \
                 {SCHEMA_VERSION}; run the release of Hansom that wrote it, or correct `address`"
            )));
        }
        let its_region = parse_number(row.try_get("region")?)?;
        if its_region != u64::from(region.get()) {
            return Err(PostgresError(format!(
                "the database belongs to region {its_region}, but this node is in region \
                 {region}; give each region a database of its own"
            )));
        }
        if found.try_get(1)? != Some("t") {
            return Err(incomplete());
        }
        let cluster = parse_number(row.try_get("owner")?)?;
        let adoption = parse_number(row.try_get("adoption")?)?;
        let accepts_loss = row.try_get("accepts_loss")? == Some("t");
        Ok(Self { client, access, owner: Some(Owner { cluster, adoption }), accepts_loss })
    }

    /// Runs a statement about a series. Its parameters are the partition, the class, the `numbers`
    /// and then the `others`.
    async fn query(
        &self,
        statement: &str,
        series: Series,
        numbers: &[u64],
        others: &[Parameter<'_>],
    ) -> Result<Vec<tokio_postgres::Row>> {
        let (partition, class) = (i32::from(series.group.0), series.class.as_str());
        let numbers: Vec<String> = numbers.iter().map(u64::to_string).collect();
        let mut parameters: Vec<Parameter<'_>> =
            vec![(&partition, Type::INT4), (&class, Type::TEXT)];
        for number in &numbers {
            parameters.push((number, Type::TEXT));
        }
        parameters.extend_from_slice(others);
        Ok(self.client.query_typed(&statement.replace("{class}", class), &parameters).await?)
    }

    /// Runs a statement that takes only numbers, and returns at most one row of numbers.
    async fn query_numbers<const N: usize>(
        &self,
        statement: &str,
        series: Series,
        numbers: &[u64],
    ) -> Result<Option<[u64; N]>> {
        parse_numbers(&self.query(statement, series, numbers, &[]).await?)
    }

    /// Creates or drops the table of a period.
    async fn change_period(&self, statements: &str, class: Class, period: u64) -> Result<()> {
        debug_assert_eq!(self.access, Access::Exclusive);
        let statements =
            statements.replace("{class}", class.as_str()).replace("{period}", &period.to_string());
        Ok(self.client.batch_execute(&statements).await?)
    }

    /// Returns the cursor of a series, and the number up to which it has expired.
    async fn cursor(&self, series: Series) -> Result<(Option<UploadCursor>, u64)> {
        let row = self.query_numbers(sql::CURSOR, series, &[]).await?;
        let Some([cluster, adoption, number, digest, sealed_at, expired]) = row else {
            return Ok((None, 0));
        };
        let last = from_columns([number, digest, sealed_at]);
        Ok((Some(UploadCursor { owner: Owner { cluster, adoption }, last }), expired))
    }

    /// Returns the cursor of a series, if `owner` has both it and the database.
    async fn owned_cursor(&self, series: Series, owner: Owner) -> Result<Option<UploadCursor>> {
        if self.owner != Some(owner) {
            return Ok(None);
        }
        Ok(self.cursor(series).await?.0.filter(|cursor| cursor.owner == owner))
    }

    async fn set_cursor(&self, series: Series, cursor: UploadCursor) -> Result<()> {
        let [number, digest, sealed_at] = to_columns(cursor.last);
        let numbers = [cursor.owner.cluster, cursor.owner.adoption, number, digest, sealed_at];
        self.query(sql::SET_CURSOR, series, &numbers, &[]).await.map(drop)
    }

    /// Stores a segment after the newest current one with a lower number, and returns its id.
    async fn insert(&self, series: Series, upload: Upload) -> Result<u64> {
        let Upload { segment, stored_at, rows } = upload;
        let [number, digest, sealed_at] = to_columns(Some(segment));
        let numbers = [number, digest, sealed_at, stored_at.0, period_of(series.class, segment)];
        let (keys, values): (Vec<Vec<u8>>, Vec<Vec<u8>>) = rows.into_iter().unzip();
        let rows: [Parameter<'_>; 2] = [(&keys, Type::BYTEA_ARRAY), (&values, Type::BYTEA_ARRAY)];
        let inserted = self.query(sql::INSERT_SEGMENT, series, &numbers, &rows).await?;
        let [id] = parse_numbers(&inserted)?.ok_or_else(incomplete)?;
        Ok(id)
    }

    pub(super) async fn status(self, series: Series, stored_until: WallMs) -> Result<SeriesStatus> {
        if self.owner.is_none() {
            return Ok(SeriesStatus::default());
        }
        let (cursor, _) = self.cursor(series).await?;
        let held = self.query_numbers(sql::HELD, series, &[stored_until.0]).await?;
        Ok(SeriesStatus { owner: self.owner, cursor, held: held.and_then(from_columns) })
    }

    /// Writes a row without changing it, so that the commit waits for synchronous standbys.
    pub(super) async fn touch_cursor(self, series: Series) -> Result<()> {
        self.query(sql::TOUCH_CURSOR, series, &[], &[]).await.map(drop)
    }

    /// Runs a statement about the segments of a period that lack rows.
    async fn query_incomplete(
        &self,
        statement: &str,
        series: Series,
        period: u64,
    ) -> Result<Option<[u64; 1]>> {
        let rows = if self.query(sql::FIND_PERIOD, series, &[period], &[]).await?.is_empty() {
            sql::NO_ROWS.to_owned()
        } else {
            format!("hansom_archive_{{class}}_{period}")
        };
        let statement = statement.replace("{incomplete}", sql::INCOMPLETE).replace("{rows}", &rows);
        self.query_numbers(&statement, series, &[period]).await
    }

    /// Counts the rows of the first period from `from` on. `None` if there is no such period.
    /// `on_begin` gets the period before the count, which may time out.
    pub(super) async fn count_rows(
        self,
        series: Series,
        from: u64,
        on_begin: impl FnOnce(u64),
    ) -> Result<Option<Counted>> {
        if self.owner.is_none() {
            return Ok(None);
        }
        let next = self.query_numbers(sql::NEXT_PERIOD, series, &[from]).await?;
        let Some([period]) = next else { return Ok(None) };
        on_begin(period);
        self.client.batch_execute(sql::ALLOW_COUNT).await?;
        let first = self.query_incomplete(sql::FIRST_INCOMPLETE, series, period).await?;
        let [number] = first.ok_or_else(incomplete)?;
        Ok(Some(Counted { period, first_incomplete: (number > 0).then_some(number) }))
    }

    /// Accepts the missing rows of the first period from `from` on, which `on_begin` gets first.
    /// Returns false if there is no such period, or no reset that accepts a loss is due.
    pub(super) async fn accept_missing_rows(
        self,
        series: Series,
        owner: Owner,
        from: u64,
        on_begin: impl FnOnce(u64),
    ) -> Result<bool> {
        if self.owner != Some(owner)
            || !self.accepts_loss
            || self.owned_cursor(series, owner).await?.is_some()
        {
            return Ok(false);
        }
        let next = self.query_numbers(sql::NEXT_PERIOD, series, &[from]).await?;
        let Some([period]) = next else { return Ok(false) };
        on_begin(period);
        self.query_incomplete(sql::ACCEPT_INCOMPLETE, series, period).await?;
        Ok(true)
    }

    pub(super) async fn mark(self, cluster: u64, node: NodeId, fresh_ms: u64) -> Result<Marked> {
        if self.owner.is_none_or(|owner| owner.cluster != cluster) {
            return Ok(Marked::Done(None));
        }
        if self.access == Access::Exclusive {
            self.client.batch_execute(sql::CREATE_MARKS).await?;
        } else if self.client.query_typed(sql::FIND_MARKS, &[]).await?.is_empty() {
            return Ok(Marked::NeedsTable);
        }
        let [own, fresh_ms] = [node.0, fresh_ms].map(|number| number.to_string());
        let parameters: [Parameter<'_>; 2] = [(&own, Type::TEXT), (&fresh_ms, Type::TEXT)];
        let mut marks = BTreeSet::from([node]);
        for row in self.client.query_typed(sql::MARK, &parameters).await? {
            marks.insert(NodeId(parse_number(row.try_get(0)?)?));
        }
        Ok(Marked::Done(Some(marks)))
    }

    pub(super) async fn adopt(self, region: RegionId, cluster: u64, terms: Adoption) -> Result<()> {
        let statement = match self.owner {
            Some(_) if terms == Adoption::IfUnowned => return Ok(()),
            Some(_) => {
                self.client.batch_execute(sql::SET_REPLICA_IDENTITY).await?;
                sql::NEXT_ADOPTION
            }
            None => {
                self.client.batch_execute(sql::TABLES).await?;
                sql::FIRST_ADOPTION
            }
        };
        let [version, region, cluster] =
            [SCHEMA_VERSION, region.get().into(), cluster].map(|number| number.to_string());
        let accepts_loss = terms == Adoption::AcceptLoss;
        let parameters: [Parameter<'_>; 4] = [
            (&version, Type::TEXT),
            (&region, Type::TEXT),
            (&cluster, Type::TEXT),
            (&accepts_loss, Type::BOOL),
        ];
        self.client.execute_typed(statement, &parameters).await?;
        Ok(())
    }

    /// `incomplete` are the periods that are known to lack rows.
    pub(super) async fn reset(
        self,
        series: Series,
        owner: Owner,
        watermark: Option<SegmentRef>,
        incomplete: Vec<u64>,
    ) -> Result<Checked<()>> {
        if self.owner != Some(owner) {
            return Ok(Ok(()));
        }
        let (cursor, expired) = self.cursor(series).await?;
        if cursor.is_some_and(|cursor| cursor.owner == owner) {
            return Ok(Ok(()));
        }
        // No segment has the id 0, so a chain that ends there is empty.
        let found = self.query_numbers(sql::FIND_SEGMENT, series, &to_columns(watermark)).await?;
        let [mut id] = found.unwrap_or([0]);
        if let Some(segment) = watermark.filter(|it| id == 0 && it.number > expired) {
            if !self.accepts_loss {
                return Ok(Err(ArchiveError::WatermarkMissing));
            }
            let empty = Upload { segment, stored_at: segment.sealed_at, rows: Vec::new() };
            id = self.insert(series, empty).await?;
        }
        self.query(sql::SWITCH_CHAIN, series, &[id], &[]).await?;
        if self.accepts_loss {
            self.query(sql::CLOSE_GAPS, series, &[], &[]).await?;
            for period in incomplete {
                self.query_incomplete(sql::ACCEPT_INCOMPLETE, series, period).await?;
            }
        }
        self.set_cursor(series, UploadCursor { owner, last: watermark }).await?;
        Ok(Ok(()))
    }

    pub(super) async fn append(
        self,
        series: Series,
        expected: UploadCursor,
        upload: Upload,
    ) -> Result<Appended> {
        if self.owned_cursor(series, expected.owner).await? != Some(expected) {
            return Ok(Appended::Refused);
        }
        let period = period_of(series.class, upload.segment);
        if self.query(sql::FIND_PERIOD, series, &[period], &[]).await?.is_empty() {
            if self.access != Access::Exclusive {
                return Ok(Appended::NeedsTable(upload));
            }
            self.change_period(sql::CREATE_PERIOD, series.class, period).await?;
        }
        self.set_cursor(series, UploadCursor { last: Some(upload.segment), ..expected }).await?;
        self.insert(series, upload).await?;
        Ok(Appended::Stored)
    }

    /// Returns true if the class then has a table that could be dropped.
    pub(super) async fn expire(
        self,
        series: Series,
        owner: Owner,
        sealed_before: WallMs,
    ) -> Result<bool> {
        if self.owned_cursor(series, owner).await?.is_none() {
            return Ok(false);
        }
        self.query(sql::EXPIRE, series, &[sealed_before.0], &[]).await?;
        Ok(!self.query(sql::UNUSED_PERIOD, series, &[], &[]).await?.is_empty())
    }

    pub(super) async fn drop_unused_period(self, series: Series) -> Result<()> {
        match self.query_numbers(sql::UNUSED_PERIOD, series, &[]).await? {
            Some([period]) => self.change_period(sql::DROP_PERIOD, series.class, period).await,
            None => Ok(()),
        }
    }

    pub(super) async fn get(
        self,
        series: Series,
        watermark: SegmentRef,
        keys: Vec<Vec<u8>>,
    ) -> Result<Checked<Vec<Row>>> {
        let parameters: [Parameter<'_>; 1] = [(&keys, Type::BYTEA_ARRAY)];
        self.read(sql::GET, series, watermark, &parameters).await
    }

    pub(super) async fn scan_back(
        self,
        series: Series,
        watermark: SegmentRef,
        first: Vec<u8>,
        end: Option<Vec<u8>>,
        max: usize,
    ) -> Result<Checked<Vec<Row>>> {
        let limit = i64::try_from(max).unwrap_or(i64::MAX);
        let parameters: [Parameter<'_>; 3] =
            [(&first, Type::BYTEA), (&end, Type::BYTEA), (&limit, Type::INT8)];
        self.read(sql::SCAN_BACK, series, watermark, &parameters).await
    }

    /// Checks the watermark, and runs a statement that returns keys and values.
    async fn read(
        &self,
        statement: &str,
        series: Series,
        watermark: SegmentRef,
        parameters: &[Parameter<'_>],
    ) -> Result<Checked<Vec<Row>>> {
        let watermark = to_columns(Some(watermark));
        let visible = match self.owner {
            Some(_) => self.query_numbers::<2>(sql::VISIBLE_IDS, series, &watermark).await?,
            None => None,
        };
        let Some(ids) = visible else { return Ok(Err(ArchiveError::WatermarkMissing)) };
        let mut rows = Vec::new();
        let statement = statement.replace("{is_visible}", sql::IS_VISIBLE);
        for row in self.query(&statement, series, &ids, parameters).await? {
            let Some(value) = row.try_get(1)? else {
                let why = "a segment has been deleted from hansom_archive_segments";
                return Ok(Err(ArchiveError::Failed(why.to_owned())));
            };
            rows.push((row.try_get(0)?, value));
        }
        Ok(Ok(rows))
    }
}
