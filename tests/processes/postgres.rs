//! The sink of events with a real PostgreSQL server. It has each message once, although the server
//! and a node die during rides.

use crate::support::events::wait_for_sink_cursors;
use crate::support::nodes::{Cluster, table_from};
use crate::support::skip::{self, skip};
use crate::support::test_lock::ClusterPermit;
use reqwest::header::HeaderMap;
use serde_json::{Value, json};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use tempfile::{NamedTempFile, TempDir};
use testkit::{SQUARE, eventually, free_address, note_seen};

const PASSWORD: &str = "elephant";

/// A server that only accepts encrypted connections.
struct Server {
    /// The folder of its programs.
    programs: PathBuf,
    directory: TempDir,
    port: String,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _is_down_already = self.command("pg_ctl stop -D data -m immediate").status();
    }
}

impl Server {
    /// Returns `None` if this machine has no PostgreSQL.
    fn start() -> Option<Self> {
        // Debian has a folder for each version.
        let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten();
        let mut programs = versions.map(|version| version.unwrap().path().join("bin"));
        let Some(programs) = programs.find(|programs| programs.join("initdb").exists()) else {
            skip(skip::POSTGRESQL);
            return None;
        };
        let directory = tempfile::tempdir().unwrap();
        // The server may have another user.
        fs::set_permissions(directory.path(), Permissions::from_mode(0o777)).unwrap();
        let port = free_address().port().to_string();
        let server = Self { programs, directory, port };
        let write = |file: &str, text: &str| {
            fs::write(server.directory.path().join(file), text).unwrap();
        };
        write("password", PASSWORD);
        server.run(
            "initdb -D data -U hansom --pwfile=password -A scram-sha-256 -E UTF8 --no-locale -N",
        );
        server.run(
            "openssl req -x509 -nodes -days 9 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 \
             -subj /CN=localhost -addext subjectAltName=IP:127.0.0.1 \
             -addext basicConstraints=critical,CA:FALSE \
             -keyout data/server.key -out data/server.crt",
        );
        write("data/pg_hba.conf", "hostssl all all 127.0.0.1/32 scram-sha-256\n");
        let settings = format!(
            "port = {}\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = ''\nssl = on\n\
             fsync = off\n",
            server.port
        );
        write("data/postgresql.auto.conf", &settings);
        server.run("pg_ctl start -D data -l log");
        Some(server)
    }

    /// Returns a command in the directory of the server. PostgreSQL does not run as root.
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("env");
        if rustix::process::geteuid().is_root() {
            command.args(["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]);
        }
        command.args(line.split(' ')).current_dir(&self.directory);
        command.env("PATH", format!("{}:/usr/bin:/bin", self.programs.display()));
        command.stdout(Stdio::null()).stderr(Stdio::null());
        command
    }

    fn run(&self, line: &str) {
        let status = self.command(line).status().unwrap();
        let log = fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
        assert!(status.success(), "{line}: {status}\n{log}");
    }

    /// Returns the result of a query as text. Empty if it fails.
    fn query(&self, sql: &str) -> String {
        let mut psql = Command::new(self.programs.join("psql"));
        psql.args(["-XAt", "-h", "127.0.0.1", "-p", &self.port, "-U", "hansom", "-d", "postgres"]);
        let output = psql.args(["-c", sql]).env("PGPASSWORD", PASSWORD).output().unwrap();
        note_seen(&format!("{output:?}"));
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    /// Returns the stored messages in the order of their partitions.
    fn messages(&self) -> Option<Vec<Value>> {
        let sql = "SELECT json_agg(data ORDER BY partition, log_index, n) FROM hansom_events";
        serde_json::from_str(&self.query(sql)).ok().map(comparable)
    }
}

/// Removes the ids of the predecessors. Each reader may get another one for its first messages.
fn comparable(mut messages: Vec<Value>) -> Vec<Value> {
    for message in &mut messages {
        message.as_object_mut().unwrap().remove("previous_event_id").unwrap();
    }
    messages
}

/// Returns the messages of all three partitions, as the cluster has them.
async fn messages(cluster: &Cluster) -> Vec<Value> {
    let mut all = Vec::new();
    for partition in 1..=3 {
        let path = format!("/v1/events?after=evt_{partition}_0_0&wait_s=0");
        let page = cluster.get(cluster.any(), &path).await.expect(200).json;
        all.extend(comparable(page["events"].as_array().unwrap().clone()));
    }
    all
}

#[tokio::test]
async fn postgresql_has_each_message_once_although_it_dies_and_a_node_too() {
    let turn = ClusterPermit::acquire();
    let Some(server) = Server::start() else { return };
    let credentials = NamedTempFile::new().unwrap();
    fs::write(&credentials, format!("hansom:{PASSWORD}")).unwrap();
    let sinks = NamedTempFile::new().unwrap();
    let certificate = server.directory.path().join("data/server.crt");
    let (port, certificate) = (&server.port, certificate.display());
    let sink = json!([{
        "name": "db", "kind": "postgresql", "credentials": { "file": credentials.path() }, "start": "oldest",
        "address": format!("postgresql://127.0.0.1:{port}/postgres?sslrootcert={certificate}"),
    }]);
    fs::write(&sinks, sink.to_string()).unwrap();
    let flags = [&table_from("sinks", sinks.path()), "--partitions=3"];
    let mut cluster = Cluster::start_in(turn, 3, &flags, HeaderMap::new()).await;
    wait_for_sink_cursors(&cluster, "db").await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    for name in ["ada", "bob"] {
        cluster.ping(&driver, SQUARE).await;
        let rider = cluster.rider_at(2, name).await;
        cluster.book(&rider, SQUARE).await;
        let trip = cluster.accept(&driver).await;
        if name == "ada" {
            server.run("pg_ctl stop -D data -m immediate");
        } else {
            // It may have sent messages whose cursor is not stored yet.
            cluster.kill(2);
        }
        cluster.step(&driver, &trip, &["start", "end"]).await;
        cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
        if name == "ada" {
            server.run("pg_ctl start -D data -l log");
        }
    }
    let expected = messages(&cluster).await;
    let stored = eventually("the database has all messages", async || {
        server.messages().filter(|stored| stored.len() >= expected.len())
    })
    .await;
    assert_eq!(stored, expected);
    let completed = "SELECT count(*), count(completed_at), count(total_minor) FROM hansom_trips";
    assert_eq!(server.query(completed), "2|2|2");
    let assigned = "SELECT count(*), count(assigned_at), count(cancelled_at) FROM hansom_bookings";
    assert_eq!(server.query(assigned), "2|2|0");
    // The sizing guide reads the bills of expired rides in this way.
    let bills = "SELECT count(data -> 'fare'), count(DISTINCT booking_id) FROM hansom_events \
                 WHERE topic = 'trip.completed'";
    assert_eq!(server.query(bills), "2|2");

    // As after a backup was restored.
    server.query("DELETE FROM hansom_events WHERE topic = 'trip.started'");
    assert_eq!(server.messages().map(|left| left.len()), Some(expected.len() - 2));
    let again =
        cluster.request(cluster.any(), "PUT /v1/sinks/db/cursor").json(&json!({ "at_ms": 0 }));
    again.send().await.expect(200);
    eventually("all was sent again", async || {
        let sink = cluster.get(cluster.any(), "/v1/sinks/db").await.expect(200).json;
        let partitions = sink["partitions"].as_array()?;
        let is_sent = partitions.len() == 3 && partitions.iter().all(|one| one["lag_ms"] == 0);
        is_sent.then_some(())
    })
    .await;
    assert_eq!(server.messages(), Some(expected), "missing rows are added, and no others");
}
