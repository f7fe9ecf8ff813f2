//! The archive's connections to a real PostgreSQL, with a role that is no superuser.

use crate::support::postgres::{ADMIN, PASSWORD, Server};
use crate::support::test_lock::ClusterPermit;
use connectors::archive::PostgresArchive;
use connectors::secret::Secret;
use proto::archive::{Adoption, ArchiveDatabase as _, Row, SegmentRef, Series, Upload};
use proto::machine::Class;
use proto::units::ManualClock;
use proto::{GroupId, RegionId, WallMs};
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use testkit::until;

const RIDES: Series = Series { group: GroupId(1), class: Class::Ride };

/// The database `archive`, which belongs to the role `archiver`.
struct Database {
    server: Server,
    clock: Arc<ManualClock>,
    _turn: ClusterPermit,
}

impl Database {
    /// Follows the guide as the administrator of a hosted database, who is no superuser either.
    fn start() -> Option<Self> {
        let turn = ClusterPermit::acquire();
        let server = Server::start()?;
        let database = Self { server, clock: Arc::new(ManualClock::at_ms(0)), _turn: turn };
        let admin = format!("CREATE ROLE admin LOGIN CREATEROLE CREATEDB PASSWORD '{PASSWORD}'");
        database.server.administer(&admin);
        for statement in [
            format!("CREATE ROLE archiver LOGIN PASSWORD '{PASSWORD}'").as_str(),
            "GRANT archiver TO CURRENT_USER",
            "CREATE DATABASE archive OWNER archiver",
            "REVOKE ALL ON DATABASE archive FROM PUBLIC",
        ] {
            database.execute("admin", "postgres", statement);
        }
        Some(database)
    }

    fn psql(&self, user: &str, database: &str) -> Command {
        let mut psql = self.server.client("psql");
        psql.args(["-Xq", "-U", user, "-d", database]);
        psql
    }

    /// Runs a statement that must succeed.
    fn execute(&self, user: &str, database: &str, statement: &str) {
        let output = self.psql(user, database).args(["-c", statement]).output().unwrap();
        assert!(output.status.success(), "{statement}: {output:?}");
    }

    /// Returns a client that trusts the certificate in a file, and has further parameters.
    fn client_with(&self, authority: &str, parameters: &str) -> PostgresArchive {
        let authority = self.server.directory.path().join(authority);
        let address = format!(
            "postgresql://127.0.0.1:{}/archive?sslrootcert={}{parameters}",
            self.server.port,
            authority.display()
        );
        let credentials = Secret::new(format!("archiver:{PASSWORD}"));
        let server = connectors::postgres::Server::parse(&address, Some(&credentials)).unwrap();
        PostgresArchive::new(server, RegionId::FIRST, Arc::<ManualClock>::clone(&self.clock))
    }

    fn client(&self) -> PostgresArchive {
        self.client_with("data/server.crt", "")
    }

    /// Returns a column of `pg_stat_activity`, with a line for each connection of a client.
    fn backends(&self, column: &str) -> String {
        self.query(&format!(
            "SELECT {column} FROM pg_stat_activity WHERE application_name = 'hansom'"
        ))
    }

    /// Returns the result of a query by the superuser. Empty if it fails.
    fn query(&self, sql: &str) -> String {
        let output = self.psql(ADMIN, "archive").args(["-At", "-c", sql]).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }
}

async fn adoption_error(archive: &PostgresArchive) -> String {
    archive.adopt(1, Adoption::TakeOver).await.unwrap_err().to_string()
}

async fn upload_one_segment(archive: &PostgresArchive) -> (SegmentRef, Vec<Row>) {
    archive.adopt(1, Adoption::IfUnowned).await.unwrap();
    let owner = archive.status(RIDES, WallMs(0)).await.unwrap().owner.unwrap();
    archive.reset(RIDES, owner, None).await.unwrap();
    let cursor = archive.status(RIDES, WallMs(0)).await.unwrap().cursor.unwrap();
    let segment = SegmentRef { number: 1, digest: 1, sealed_at: WallMs(0) };
    let rows = vec![(b"key".to_vec(), b"value".to_vec())];
    let upload = Upload { segment, stored_at: WallMs(0), rows: rows.clone() };
    assert_eq!(archive.append(RIDES, cursor, upload).await, Ok(true));
    (segment, rows)
}

#[tokio::test]
async fn a_busy_connection_is_replaced_after_a_minute() {
    let Some(database) = Database::start() else { return };
    let archive = database.client();
    archive.status(RIDES, WallMs(0)).await.unwrap();
    let first = database.backends("pid");
    database.clock.advance_ms(59_999);
    archive.status(RIDES, WallMs(0)).await.unwrap();
    assert_eq!(database.backends("pid"), first);
    database.clock.advance_ms(1);
    archive.status(RIDES, WallMs(0)).await.unwrap();
    let is_new = format!("pid <> {first}");
    until("only a new connection is open", async || database.backends(&is_new) == "t").await;
}

#[tokio::test]
async fn a_database_that_allows_no_writes_serves_reads() {
    let Some(database) = Database::start() else { return };
    let archive = database.client();
    let (segment, rows) = upload_one_segment(&archive).await;

    // The server returns as a standby without a primary.
    database.server.run("touch data/standby.signal");
    database.server.run("pg_ctl restart -D data -l log");
    let archive = database.client();
    assert_eq!(archive.get(RIDES, segment, vec![b"key".to_vec()]).await, Ok(rows));
    let missing = archive.get(RIDES, SegmentRef { number: 2, ..segment }, Vec::new()).await;
    assert_eq!(missing, Err(proto::archive::ArchiveError::WatermarkMissing));
    let error = adoption_error(&archive).await;
    assert!(error.contains("name the primary"), "{error}");
}

#[tokio::test]
async fn a_commit_that_waits_for_a_standby_is_cancelled_at_its_timeout() {
    let Some(database) = Database::start() else { return };
    database.server.administer("ALTER SYSTEM SET synchronous_standby_names = 'down'");
    database.server.run("pg_ctl restart -D data -l log");
    let archive = database.client();
    let time_out = async {
        until("the commit waits", async || database.backends("wait_event") == "SyncRep").await;
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(60)).await;
        tokio::time::resume();
    };
    let (error, ()) = tokio::join!(adoption_error(&archive), time_out);
    assert!(error.contains("has not responded"), "{error}");
    until("the server has ended its process", async || database.backends("count(*)") == "0").await;
}

#[tokio::test]
async fn nothing_may_be_evicted_while_a_synchronous_standby_is_down() {
    let Some(database) = Database::start() else { return };
    let (segment, _) = upload_one_segment(&database.client()).await;
    database.server.administer("ALTER SYSTEM SET synchronous_standby_names = 'down'");
    database.server.run("pg_ctl restart -D data -l log");
    let archive = database.client();
    let mut status = archive.status(RIDES, WallMs(1));
    tokio::select! {
        status = &mut status => panic!("{status:?} without the standby"),
        () = until("a commit waits", async || database.backends("bool_or(wait_event = 'SyncRep')") == "t") => {}
    }
    database.server.administer("ALTER SYSTEM RESET synchronous_standby_names");
    database.server.run("pg_ctl reload -D data");
    assert_eq!(status.await.unwrap().held, Some(segment));
}

#[tokio::test]
async fn a_failed_handshake_names_its_remedy() {
    let Some(database) = Database::start() else { return };
    let with_binding = database.client_with("data/server.crt", "&channel_binding=require");
    let error = adoption_error(&with_binding).await;
    assert!(error.contains("remove channel_binding"), "{error}");

    let server = &database.server;
    let request = "openssl req -nodes -newkey ec -pkeyopt ec_paramgen_curve:prime256v1";
    server.run(&format!("{request} -x509 -subj /CN=root -keyout root.key -out root.crt"));
    let error = adoption_error(&database.client_with("root.crt", "")).await;
    assert!(error.contains("?sslrootcert=FILE"), "{error}");

    // The first two are the ways of PostgreSQL's manual. The third names the host only as its CN.
    let request = format!("{request} -subj /CN=127.0.0.1 -keyout data/server.key");
    let self_signed = format!("{request} -x509 -out data/server.crt");
    let sign = "openssl x509 -req -in csr -CA root.crt -CAkey root.key -out data/server.crt";
    for (commands, authority) in [
        (vec![self_signed.clone()], "data/server.crt"),
        (vec![format!("{request} -new -out csr"), sign.to_owned()], "root.crt"),
        (vec![format!("{self_signed} -addext basicConstraints=CA:FALSE")], "data/server.crt"),
    ] {
        for command in &commands {
            server.run(command);
        }
        server.run("pg_ctl restart -D data -l log");
        let error = adoption_error(&database.client_with(authority, "")).await;
        assert!(error.contains("subjectAltName"), "{commands:?}: {error}");
    }
}

#[tokio::test]
async fn a_database_that_publishes_all_tables_can_be_adopted() {
    let Some(database) = Database::start() else { return };
    let archive = database.client();
    let publish = "CREATE PUBLICATION upgrade FOR ALL TABLES";
    let keyless = "SELECT relname FROM pg_class WHERE relname LIKE 'hansom%' AND relkind = 'r' \
                   AND relreplident = 'd' \
                   AND oid NOT IN (SELECT indrelid FROM pg_index WHERE indisprimary)";
    archive.adopt(1, Adoption::IfUnowned).await.unwrap();
    assert_eq!(database.query(&format!("SELECT ARRAY({keyless})")), "{}");

    // Release 0.3.0 has left the default. A dump delays the repair, but not an adoption.
    database.execute("archiver", "archive", "ALTER TABLE hansom_archive REPLICA IDENTITY DEFAULT");
    let mut dump = database.psql("archiver", "archive").stdin(Stdio::piped()).spawn().unwrap();
    let mut input = dump.stdin.take().unwrap();
    writeln!(input, "BEGIN; LOCK TABLE hansom_archive IN ACCESS SHARE MODE;").unwrap();
    let locks = "SELECT count(*) FROM pg_locks WHERE relation = 'hansom_archive'::regclass";
    until("the dump has its lock", async || database.query(locks) == "1").await;
    archive.adopt(2, Adoption::TakeOver).await.unwrap();
    drop(input);
    assert!(dump.wait().unwrap().success());
    assert_eq!(database.query(keyless), "hansom_archive");

    database.execute(ADMIN, "archive", publish);
    archive.adopt(3, Adoption::TakeOver).await.unwrap();
    let row = "SELECT schema_version, owner, adoption FROM hansom_archive";
    assert_eq!(database.query(row), "1|3|3");
}
