//! The contract of the archive database. PostgreSQL must behave like the database in memory, which
//! the tests of the ledger and the simulation use in its place.

use crate::support::nodes::Cluster;
use crate::support::postgres::{PASSWORD, Server};
use crate::support::test_lock::ClusterPermit;
use connectors::archive::PostgresArchive;
use connectors::secret::Secret;
use futures_util::future::join_all;
use ledger::MemoryArchive;
use proto::archive::{
    Adoption, ArchiveDatabase, ArchiveError, Owner, Row, SegmentRef, Series, SeriesStatus, Upload,
    UploadCursor,
};
use proto::machine::Class;
use proto::units::ManualClock;
use proto::{GroupId, NodeId, RegionId, WallMs};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use reqwest::header::HeaderMap;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::process::Stdio;
use std::sync::Arc;
use testkit::{SQUARE, until};

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
const RIDES: Series = Series { group: GroupId(1), class: Class::Ride };
const NEVER: WallMs = WallMs(u64::MAX);
const MISSING: ArchiveError = ArchiveError::WatermarkMissing;

fn address(server: &Server) -> String {
    let certificate = server.directory.path().join("data/server.crt");
    format!("postgresql://127.0.0.1:{}/postgres?sslrootcert={}", server.port, certificate.display())
}

fn address_and_login(address: &str, credentials: &str) -> connectors::postgres::Server {
    connectors::postgres::Server::parse(address, Some(&Secret::new(credentials))).unwrap()
}

fn login(server: &Server) -> connectors::postgres::Server {
    address_and_login(&address(server), &format!("hansom:{PASSWORD}"))
}

fn client(login: connectors::postgres::Server) -> PostgresArchive {
    PostgresArchive::new(login, RegionId::FIRST, Arc::new(ManualClock::at_ms(0)))
}

fn segment(number: u64, day: u64) -> SegmentRef {
    SegmentRef { number, digest: u64::MAX - day, sealed_at: WallMs(day * DAY_MS) }
}

fn rows(pairs: &[(&str, &str)]) -> Vec<Row> {
    pairs.iter().map(|(key, value)| (key.as_bytes().into(), value.as_bytes().into())).collect()
}

/// Calls a database as the leader of [`RIDES`] does.
#[derive(Clone, Copy)]
struct Leader<'a>(&'a dyn ArchiveDatabase);

impl Leader<'_> {
    async fn status(self) -> SeriesStatus {
        self.0.status(RIDES, NEVER).await.unwrap()
    }

    async fn owner(self) -> Owner {
        self.status().await.owner.unwrap()
    }

    async fn adopt(self, terms: Adoption, mark: Option<SegmentRef>) -> Result<(), ArchiveError> {
        self.0.adopt(u64::MAX, terms).await?;
        self.0.reset(RIDES, self.owner().await, mark).await
    }

    async fn append(self, segment: SegmentRef, pairs: &[(&str, &str)]) {
        let upload = Upload { segment, stored_at: segment.sealed_at, rows: rows(pairs) };
        let cursor = self.status().await.cursor.unwrap();
        assert_eq!(self.0.append(RIDES, cursor, upload).await, Ok(true));
    }

    async fn expire(self, before_day: u64) {
        self.0.expire(RIDES, self.owner().await, WallMs(before_day * DAY_MS)).await.unwrap();
    }

    async fn read_all(self, watermark: SegmentRef) -> Result<Vec<Row>, ArchiveError> {
        self.0.scan_back(RIDES, watermark, Vec::new(), None, usize::MAX).await
    }
}

/// Takes an empty database through uploads, two restores of its cluster, a loss and expiry.
async fn check_life_cycle(leader: Leader<'_>) {
    let [first, second, rival] = [segment(1, 0), segment(3, 40), segment(3, 41)];
    assert_eq!(leader.status().await, SeriesStatus::default());
    assert_eq!(leader.read_all(first).await, Err(MISSING));
    leader.adopt(Adoption::IfUnowned, None).await.unwrap();
    assert_eq!(leader.owner().await, Owner { cluster: u64::MAX, adoption: 1 });
    leader.append(first, &[("a", "old"), ("b", "1")]).await;
    leader.append(second, &[("a", "new")]).await;
    assert_eq!(leader.0.status(RIDES, WallMs(0)).await.unwrap().held, Some(first));
    assert_eq!(leader.read_all(first).await, Ok(rows(&[("b", "1"), ("a", "old")])));
    let keys = vec![b"a".to_vec(), b"a".to_vec(), b"c".to_vec()];
    assert_eq!(leader.0.get(RIDES, second, keys).await, Ok(rows(&[("a", "new")])));
    assert_eq!(leader.read_all(rival).await, Err(MISSING), "the digest differs");

    // A cluster from an older backup uses a number again. Then the newer backup is restored.
    leader.adopt(Adoption::TakeOver, Some(first)).await.unwrap();
    assert_eq!(leader.read_all(second).await, Err(MISSING), "it is set aside");
    leader.append(rival, &[("c", "2")]).await;
    leader.adopt(Adoption::TakeOver, Some(second)).await.unwrap();
    let both = rows(&[("b", "1"), ("a", "new")]);
    assert_eq!(leader.read_all(second).await, Ok(both.clone()));

    let lost = SegmentRef { number: u64::MAX, digest: 0, sealed_at: NEVER };
    assert_eq!(leader.adopt(Adoption::TakeOver, Some(lost)).await, Err(MISSING));
    leader.adopt(Adoption::AcceptLoss, Some(lost)).await.unwrap();
    assert_eq!(leader.status().await.held, Some(lost));
    assert_eq!(leader.read_all(lost).await, Ok(both));

    leader.expire(1).await;
    assert_eq!(leader.read_all(first).await, Ok(Vec::new()), "expired is not missing");
    assert_eq!(leader.read_all(lost).await, Ok(rows(&[("a", "new")])));
}

/// Takes a database that the cluster `u64::MAX` owns.
async fn check_marks(database: &dyn ArchiveDatabase) {
    let nodes = |ids: &[u64]| Ok(Some(ids.iter().copied().map(NodeId).collect()));
    assert_eq!(database.mark(7, NodeId(3), DAY_MS).await, Ok(None), "a rehearsal leaves no mark");
    assert_eq!(database.mark(u64::MAX, NodeId(1), DAY_MS).await, nodes(&[1]));
    assert_eq!(database.mark(u64::MAX, NodeId(2), DAY_MS).await, nodes(&[1, 2]));
    assert_eq!(database.mark(u64::MAX, NodeId(2), 0).await, nodes(&[2]), "the other has aged");
}

/// Lets several nodes make the same calls at once, beginning with an empty database.
async fn check_races(nodes: [&dyn ArchiveDatabase; 4]) {
    let adoptions = nodes.map(|node| Leader(node).adopt(Adoption::IfUnowned, None));
    assert_eq!(join_all(adoptions).await, vec![Ok(()); 4]);
    let leader = Leader(nodes[0]);
    assert_eq!(leader.owner().await.adoption, 1);
    for number in 1..=8 {
        // Every second segment begins a period.
        let segment = segment(number, 15 * number);
        let cursor = leader.status().await.cursor.unwrap();
        let upload = Upload { segment, stored_at: NEVER, rows: rows(&[("a", "1")]) };
        let results = join_all(nodes.map(|it| it.append(RIDES, cursor, upload.clone()))).await;
        let stored = results.into_iter().map(Result::unwrap).filter(|stored| *stored);
        assert_eq!(stored.count(), 1);
        assert_eq!(leader.read_all(segment).await, Ok(upload.rows));
    }
}

/// Makes the same random calls to two databases, and compares the results.
struct Comparison<'a> {
    model: MemoryArchive,
    real: &'a dyn ArchiveDatabase,
    rng: ChaCha8Rng,
    uploaded: BTreeMap<Series, Vec<SegmentRef>>,
    /// The kinds of results that have occurred.
    seen: BTreeSet<&'static str>,
}

impl Comparison<'_> {
    /// Returns one of two segments with a number, so that uploads both repeat and differ. Their
    /// times do not always rise.
    fn new_segment(&mut self, number: u64) -> SegmentRef {
        let usual = segment(number, 2 * number + 5 * number % 7 + self.rng.random_range(0..2_u64));
        match number % 23 {
            11 => SegmentRef { sealed_at: NEVER, ..usual },
            22 => SegmentRef { sealed_at: WallMs(0), ..usual },
            _ => usual,
        }
    }

    /// Returns a recent upload, or sometimes a segment that may never have been uploaded.
    fn watermark(&mut self, series: Series) -> SegmentRef {
        let back = self.rng.random_range(0..5_usize);
        let recent = self.uploaded.entry(series).or_default().iter().rev().nth(back).copied();
        let number = self.rng.random_range(1..30);
        recent.filter(|_| self.rng.random_ratio(5, 6)).unwrap_or_else(|| self.new_segment(number))
    }

    /// Returns one of 13 keys, of which some are prefixes of others.
    fn key(&mut self) -> Vec<u8> {
        let length = self.rng.random_range(0..=2_usize);
        (0..length).map(|_| [0, 1, 255][self.rng.random_range(0..3_usize)]).collect()
    }

    async fn append(&mut self, series: Series, mut cursor: UploadCursor, stored_at: WallMs) {
        let number = cursor.last.map_or(0, |it| it.number) + self.rng.random_range(1..=2_u64);
        let segment = self.new_segment(number);
        if self.rng.random_ratio(1, 8) {
            cursor.last = Some(self.watermark(series));
        }
        let count = self.rng.random_range(0..5_u8);
        let rows: BTreeMap<_, _> =
            (0..count).map(|_| (self.key(), vec![self.rng.random::<u8>()])).collect();
        let upload = Upload { segment, stored_at, rows: rows.into_iter().collect() };
        let stored = self.model.append(series, cursor, upload.clone()).await;
        assert_eq!(self.real.append(series, cursor, upload).await, stored);
        self.seen.insert(if stored == Ok(true) { "stored" } else { "refused" });
        self.uploaded.entry(series).or_default().extend((stored == Ok(true)).then_some(segment));
    }

    async fn read(&mut self, series: Series) {
        let mark = self.watermark(series);
        let keys: Vec<_> = (0..6).map(|_| self.key()).collect();
        let mut found = self.real.get(series, mark, keys.clone()).await;
        found.iter_mut().for_each(|rows| rows.sort());
        assert_eq!(found, self.model.get(series, mark, keys).await, "{mark:?}");
        let (first, max) = (self.key(), self.rng.random_range(0..8_usize));
        let end = self.rng.random_ratio(1, 2).then(|| self.key());
        let page = self.model.scan_back(series, mark, first.clone(), end.clone(), max).await;
        assert_eq!(self.real.scan_back(series, mark, first, end, max).await, page, "{mark:?}");
        self.seen.insert(match found {
            Ok(rows) if rows.is_empty() => "no rows",
            Ok(_) => "rows",
            Err(_) => "missing",
        });
    }

    async fn step(&mut self) {
        let trails = Series { class: Class::Trail, ..RIDES };
        let neighbour = Series { group: GroupId(u16::MAX), ..RIDES };
        let series = [RIDES, trails, neighbour][self.rng.random_range(0..3_usize)];
        let time = WallMs(self.rng.random_range(0..60_u64) * DAY_MS);
        let status = self.model.status(series, time).await.unwrap();
        assert_eq!(self.real.status(series, time).await, Ok(status));
        let mut owner = status.owner.unwrap_or(Owner { cluster: 0, adoption: 1 });
        let needs_reset = status.cursor.is_none_or(|cursor| cursor.owner != owner);
        if self.rng.random_ratio(1, 10) {
            owner.adoption -= 1;
        }
        let roll = self.rng.random_range(0..100_u8);
        if roll < 4 || status.owner.is_none() && roll < 50 {
            let terms = [Adoption::IfUnowned, Adoption::TakeOver, Adoption::AcceptLoss];
            let (cluster, terms) = (self.rng.random::<u64>(), terms[usize::from(roll % 3)]);
            self.model.adopt(cluster, terms).await.unwrap();
            self.real.adopt(cluster, terms).await.unwrap();
        } else if roll < 7 || needs_reset && self.rng.random_ratio(2, 3) {
            let mark = self.rng.random_ratio(5, 6).then(|| self.watermark(series));
            let expected = self.model.reset(series, owner, mark).await;
            assert_eq!(self.real.reset(series, owner, mark).await, expected, "{mark:?}");
        } else if roll < 14 {
            self.model.expire(series, owner, time).await.unwrap();
            self.real.expire(series, owner, time).await.unwrap();
        } else if roll < 60 {
            let last = status.cursor.and_then(|cursor| cursor.last);
            self.append(series, UploadCursor { owner, last }, time).await;
        } else {
            self.read(series).await;
        }
    }
}

#[tokio::test]
async fn both_databases_keep_the_contract() {
    let memory = MemoryArchive::default();
    check_life_cycle(Leader(&MemoryArchive::default())).await;
    check_races([&memory, &memory, &memory, &memory]).await;
    check_marks(&memory).await;

    let _turn = ClusterPermit::acquire();
    let Some(server) = Server::start() else { return };
    let [a, b, c, d] = [(); 4].map(|()| client(login(&server)));
    check_life_cycle(Leader(&a)).await;
    server.query("DROP SCHEMA public CASCADE; CREATE SCHEMA public");
    check_races([&a, &b, &c, &d]).await;
    check_marks(&a).await;
    let counts = "SELECT count(*), count(DISTINCT segment) FROM hansom_archive_ride";
    assert_eq!(server.query(counts), "8|8");

    server.query("DROP SCHEMA public CASCADE; CREATE SCHEMA public");
    let (model, uploaded, seen) = Default::default();
    let rng = ChaCha8Rng::seed_from_u64(1);
    let mut comparison = Comparison { model, real: &a, rng, uploaded, seen };
    for _ in 0..samples::tiers::count_for_tier(600, 6_000) {
        comparison.step().await;
    }
    assert_eq!(comparison.seen, ["stored", "refused", "rows", "no rows", "missing"].into());
}

#[tokio::test]
async fn a_dump_delays_only_the_drop_of_an_expired_table() {
    let _turn = ClusterPermit::acquire();
    let Some(server) = Server::start() else { return };
    let clock = Arc::new(ManualClock::at_ms(0));
    let archive =
        PostgresArchive::new(login(&server), RegionId::FIRST, Arc::<ManualClock>::clone(&clock));
    let leader = Leader(&archive);
    leader.adopt(Adoption::IfUnowned, None).await.unwrap();
    leader.append(segment(1, 0), &[("a", "1")]).await;

    let mut psql = server.client("psql");
    let mut dump = psql.args(["-Xq", "postgres"]).stdin(Stdio::piped()).spawn().unwrap();
    let mut input = dump.stdin.take().unwrap();
    let tables = "hansom_archive, hansom_archive_cursors, hansom_archive_segments, \
                  hansom_archive_ride, hansom_archive_trail";
    writeln!(input, "BEGIN; LOCK TABLE {tables} IN ACCESS SHARE MODE;").unwrap();
    let locks = "SELECT count(*) FROM pg_locks WHERE relation = 'hansom_archive_trail'::regclass";
    until("the dump has its locks", async || server.query(locks) == "1").await;
    leader.append(segment(2, 30), &[("b", "2")]).await;
    leader.expire(1).await;
    assert_eq!(leader.read_all(segment(2, 30)).await, Ok(rows(&[("b", "2")])));
    writeln!(input, "COMMIT;").unwrap();
    drop(input);
    assert!(dump.wait().unwrap().success());

    let periods = "SELECT array_agg(period ORDER BY period) FROM hansom_archive_ride";
    leader.expire(1).await;
    assert_eq!(server.query(periods), "{0,1}", "each attempt holds up reads, so they are rare");
    clock.advance_ms(60_000);
    leader.expire(1).await;
    assert_eq!(server.query(periods), "{1}");
    leader.append(segment(3, 0), &[("c", "3")]).await;
    assert_eq!(server.query(periods), "{0,1}", "a late upload creates the table again");
}

#[tokio::test]
async fn the_rows_of_a_deleted_segment_fail_their_reads_until_the_loss_is_accepted() {
    let _turn = ClusterPermit::acquire();
    let Some(server) = Server::start() else { return };
    let archive = client(login(&server));
    let leader = Leader(&archive);
    let (keys, last) = (["a", "b", "c", "d"], segment(4, 0));
    for deleted in [&[1][..], &[2], &[1, 2], &[2, 3]] {
        server.query("DROP SCHEMA public CASCADE; CREATE SCHEMA public");
        leader.adopt(Adoption::IfUnowned, None).await.unwrap();
        for (number, key) in (1..).zip(keys) {
            leader.append(segment(number, 0), &[(key, "1")]).await;
        }
        let numbers = format!("ARRAY{deleted:?}");
        server
            .query(&format!("DELETE FROM hansom_archive_segments WHERE number = ANY ({numbers})"));
        let error = leader.read_all(last).await.unwrap_err().to_string();
        assert!(error.contains("a segment has been deleted"), "{deleted:?}: {error}");
        for (number, key) in (1..).zip(keys) {
            let found = archive.get(RIDES, last, vec![key.into()]).await.ok();
            let expected = (!deleted.contains(&number)).then(|| rows(&[(key, "1")]));
            assert_eq!(found, expected, "{key} without {deleted:?}");
        }
        leader.adopt(Adoption::AcceptLoss, Some(last)).await.unwrap();
        assert_eq!(leader.read_all(last).await.unwrap().len(), keys.len() - deleted.len());
    }
}

#[tokio::test]
async fn deleted_rows_fail_the_reads_that_may_miss_them_until_they_are_back_or_given_up() {
    let _turn = ClusterPermit::acquire();
    let Some(server) = Server::start() else { return };
    let archive = client(login(&server));
    let leader = Leader(&archive);
    let [first, second, last] = [segment(1, 0), segment(2, 30), segment(3, 60)];
    for (damage, left) in [
        ("DELETE FROM hansom_archive_ride WHERE key = 'b'", 3),
        ("TRUNCATE hansom_archive_ride_1", 2),
        ("DROP TABLE hansom_archive_ride_1", 2),
    ] {
        server.query("DROP SCHEMA public CASCADE; CREATE SCHEMA public");
        leader.adopt(Adoption::IfUnowned, None).await.unwrap();
        leader.append(first, &[("a", "1")]).await;
        leader.append(second, &[("b", "2"), ("c", "3")]).await;
        leader.append(last, &[("d", "4")]).await;
        server.query("CREATE TABLE saved AS SELECT * FROM hansom_archive_ride WHERE key = 'b'");
        if left == 3 {
            server.query(damage);
            assert_eq!(archive.status(RIDES, NEVER).await, Err(MISSING));
            server.query("INSERT INTO hansom_archive_ride TABLE saved");
            assert_eq!(leader.read_all(last).await.map(|rows| rows.len()), Ok(4), "it is back");
        }

        server.query(damage);
        assert_eq!(archive.status(RIDES, NEVER).await, Err(MISSING), "{damage}");
        assert_eq!(leader.read_all(last).await, Err(MISSING), "{damage}");
        assert_eq!(archive.get(RIDES, last, vec!["b".into()]).await, Err(MISSING), "{damage}");
        assert_eq!(archive.get(RIDES, last, vec!["d".into()]).await, Ok(rows(&[("d", "4")])));
        assert_eq!(leader.read_all(first).await, Ok(rows(&[("a", "1")])), "nodes have the rest");

        leader.adopt(Adoption::TakeOver, Some(last)).await.unwrap();
        assert_eq!(leader.read_all(last).await, Err(MISSING), "{damage}");
        leader.adopt(Adoption::AcceptLoss, Some(last)).await.unwrap();
        assert_eq!(leader.status().await.held, Some(last));
        assert_eq!(leader.read_all(last).await.map(|rows| rows.len()), Ok(left), "{damage}");
    }
}

/// Checks that an upload and a read both fail with a text, and without a password.
async fn assert_refused(archive: &PostgresArchive, says: &str) {
    let write = archive.adopt(1, Adoption::TakeOver).await.unwrap_err().to_string();
    let read = Leader(archive).read_all(segment(1, 0)).await.unwrap_err().to_string();
    for text in [write, read] {
        assert!(text.contains(says), "{text}");
        assert!(!text.contains("s3cret") && !text.contains(PASSWORD), "{text}");
    }
}

#[tokio::test]
async fn a_wrong_database_is_refused_and_a_restored_one_works_again() {
    let _turn = ClusterPermit::acquire();
    let Some(server) = Server::start() else { return };
    let archive = client(login(&server));
    let leader = Leader(&archive);
    leader.adopt(Adoption::IfUnowned, None).await.unwrap();
    leader.append(segment(1, 0), &[("a", "1")]).await;

    server.administer("CREATE USER guest PASSWORD 's3cret'");
    let address = address(&server);
    for (address, credentials, says) in [
        (address.as_str(), "hansom:s3cret", "check `credentials`"),
        (address.as_str(), "guest:s3cret", "must own Hansom's tables"),
        (address.replace("/postgres?", "/other?").as_str(), "guest:s3cret", "or restore the"),
        ("postgresql://127.0.0.1:1/postgres", "guest:s3cret", "check that the server runs"),
    ] {
        assert_refused(&client(address_and_login(address, credentials)), says).await;
    }
    let clock = Arc::new(ManualClock::at_ms(0));
    let foreign = PostgresArchive::new(login(&server), RegionId::new(2).unwrap(), clock);
    assert_refused(&foreign, "belongs to region 1, but this node is in region 2").await;
    server.query("UPDATE hansom_archive SET schema_version = 2");
    assert_refused(&archive, "has schema version 2").await;
    server.query("UPDATE hansom_archive SET schema_version = 1");

    // The database is lost. It must stay empty, because a restore would fail on existing tables.
    server.query("ALTER SCHEMA public RENAME TO backup; CREATE SCHEMA public");
    assert_eq!(leader.status().await, SeriesStatus::default());
    assert_eq!(leader.read_all(segment(1, 0)).await, Err(MISSING));
    assert_eq!(server.query("SELECT to_regclass('hansom_archive') IS NULL"), "t");
    // A restore builds the indexes last. Until then, rows may be missing.
    server.query("DROP SCHEMA public; ALTER SCHEMA backup RENAME TO public");
    server.query("DROP INDEX hansom_archive_ride_key");
    assert_refused(&archive, "wait if a restore is in progress").await;
    server.query(
        "CREATE INDEX hansom_archive_ride_key ON hansom_archive_ride (partition, key, segment)",
    );
    assert_eq!(leader.read_all(segment(1, 0)).await, Ok(rows(&[("a", "1")])));
    assert_eq!(leader.owner().await.adoption, 1, "no refused call has changed anything");
}

#[tokio::test]
async fn a_node_serves_with_a_wrong_password_and_takes_the_right_one_at_a_reload() {
    let turn = ClusterPermit::acquire();
    let Some(server) = Server::start() else { return };
    let credentials = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&credentials, "hansom:s3cret").unwrap();
    let address = format!("--set=archive.address={}", address(&server));
    let login = format!("--set=archive.credentials.file={}", credentials.path().display());
    let cluster = Cluster::start_in(turn, 1, &[&address, &login], HeaderMap::new()).await;
    cluster.free_driver_at(1, "dee", SQUARE).await;
    let is_logged = async || cluster.read_log(1).contains("password authentication failed");
    until("the log has the reason", is_logged).await;

    std::fs::write(&credentials, format!("hansom:{PASSWORD}")).unwrap();
    cluster.send_sighup(1);
    let cursors = "SELECT count(*) FROM hansom_archive_cursors";
    until("both series of 8 partitions have a cursor", async || server.query(cursors) == "16")
        .await;
    assert!(!cluster.read_log(1).contains("s3cret"));
}
