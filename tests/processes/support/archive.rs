//! An archive database in a real PostgreSQL server, and the days that pass until it is used.
//!
//! Nodes doubt a clock that jumps while they run, and do not sweep for five minutes. But they
//! believe a majority that starts with another time. So days pass by restarting all nodes under
//! libfaketime, and a cluster needs two nodes for that. Each partition sweeps once after each such
//! restart. No response shows that sweep, so tests wait for its effects.

use crate::support::nodes::{Cluster, DAY_MS, table_from};
use crate::support::postgres::{PASSWORD, Server};
use crate::support::skip;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use std::fs;
use std::process::Command;
use tempfile::NamedTempFile;
use testkit::{merged, now_ms, until};

/// The classes of history that move to the database.
pub(crate) const CLASSES: [&str; 2] = ["ride", "trail"];
pub(crate) const READS: &str = "hansom_archive_reads_total";

/// The database `archive` on a server of its own, and the table of the configuration that names it.
pub(crate) struct Database {
    pub(crate) server: Server,
    table: NamedTempFile,
    credentials: NamedTempFile,
}

/// A file that `pg_dump` has written.
pub(crate) struct Backup(NamedTempFile);

/// The stopped processes of a server. They continue when this is dropped.
pub(crate) struct Frozen(Vec<Pid>);

impl Drop for Frozen {
    fn drop(&mut self) {
        for process in &self.0 {
            let _has_ended = kill_process(*process, Signal::CONT);
        }
    }
}

/// Runs a command that must succeed, and returns its output.
fn output_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the children of a process.
fn children(parent: Pid) -> Vec<Pid> {
    let line = format!("\nPPid:\t{}\n", parent.as_raw_nonzero());
    let child = |entry: fs::DirEntry| {
        let process = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        fs::read_to_string(entry.path().join("status")).ok()?.contains(&line).then_some(process)
    };
    fs::read_dir("/proc").unwrap().flatten().filter_map(child).collect()
}

impl Database {
    /// Returns `None` if this machine lacks PostgreSQL or libfaketime.
    pub(crate) fn start() -> Option<Self> {
        if !skip::has("faketime", skip::FAKETIME) {
            return None;
        }
        let server = Server::start()?;
        let [table, credentials] = [(); 2].map(|()| NamedTempFile::new().unwrap());
        let database = Self { server, table, credentials };
        database.server.administer("CREATE DATABASE archive OWNER hansom");
        database.configure(&database.server.port, PASSWORD);
        Some(database)
    }

    /// Writes the table `archive` with one local day. Nodes read it at their next start.
    pub(crate) fn configure(&self, port: &str, password: &str) {
        fs::write(&self.credentials, format!("hansom:{password}")).unwrap();
        let certificate = self.server.directory.path().join("data/server.crt");
        let address =
            format!("postgresql://127.0.0.1:{port}/archive?sslrootcert={}", certificate.display());
        let credentials = json!({ "file": self.credentials.path() });
        let table = json!({ "address": address, "credentials": credentials, "local_days": 1 });
        fs::write(&self.table, table.to_string()).unwrap();
    }

    /// Returns the flag that gives a node this database.
    pub(crate) fn flag(&self) -> String {
        table_from("archive", self.table.path())
    }

    /// Returns the result of a query as text. Empty if it fails.
    pub(crate) fn query(&self, sql: &str) -> String {
        self.server.query_in("archive", sql)
    }

    /// Runs a statement that must succeed. Returns its rows, or a tag such as `DELETE 1`.
    pub(crate) fn execute(&self, sql: &str) -> String {
        let mut psql = self.server.client("psql");
        output_of(psql.args(["-XAt", "-d", "archive", "-c", sql])).trim().to_owned()
    }

    pub(crate) fn stop(&self) {
        self.server.run("pg_ctl stop -D data -m immediate");
    }

    pub(crate) fn start_again(&self) {
        self.server.run("pg_ctl start -D data -l log");
    }

    /// Sends SIGSTOP to all processes of the server. Their connections stay open.
    pub(crate) fn freeze(&self) -> Frozen {
        let file = self.server.directory.path().join("data/postmaster.pid");
        let first_line = fs::read_to_string(file).unwrap().lines().next().unwrap().parse().unwrap();
        let postmaster = Pid::from_raw(first_line).unwrap();
        // It stops first, so that it starts no further child. Each child has its own process group.
        kill_process(postmaster, Signal::STOP).unwrap();
        let mut processes = children(postmaster);
        processes.retain(|child| kill_process(*child, Signal::STOP).is_ok());
        processes.push(postmaster);
        Frozen(processes)
    }

    /// Returns the database as SQL, without the nodes' marks and the random key that `pg_dump` puts
    /// around it.
    pub(crate) fn dump(&self) -> String {
        let dump = output_of(self.server.client("pg_dump").args(["-T", "*_marks", "archive"]));
        let is_key =
            |line: &str| line.starts_with("\\restrict") || line.starts_with("\\unrestrict");
        dump.split_inclusive('\n').filter(|line| !is_key(line)).collect()
    }

    pub(crate) fn back_up(&self) -> Backup {
        let file = NamedTempFile::new().unwrap();
        output_of(
            self.server.client("pg_dump").args(["-Fc", "-f"]).arg(file.path()).arg("archive"),
        );
        Backup(file)
    }

    /// Replaces the database with a backup, or else with an empty one.
    pub(crate) fn replace(&self, backup: Option<&Backup>) {
        // Under its final name, the nodes would create their tables during the restore.
        self.server.administer("CREATE DATABASE restored OWNER hansom");
        if let Some(Backup(file)) = backup {
            output_of(self.server.client("pg_restore").args(["-d", "restored"]).arg(file.path()));
        }
        self.server.administer("DROP DATABASE archive WITH (FORCE)");
        self.server.administer("ALTER DATABASE restored RENAME TO archive");
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        const LOG_LINES: usize = 30;
        if !std::thread::panicking() {
            return;
        }
        for table in ["hansom_archive", "hansom_archive_cursors", "hansom_archive_segments"] {
            let rows = self.query(&format!("SELECT to_json(it) FROM {table} AS it"));
            eprintln!("--- {table}\n{rows}");
        }
        let log = fs::read_to_string(self.server.directory.path().join("log")).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        let tail = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n");
        eprintln!("--- log of PostgreSQL\n{tail}");
    }
}

impl Cluster {
    /// Returns the time of the nodes, in milliseconds since 1970.
    pub(crate) fn now_ms(&self) -> u64 {
        now_ms().saturating_add_signed(self.days_ahead * DAY_MS.cast_signed())
    }

    /// Restarts all nodes some days later, which may be none. Waits until they trust that time.
    pub(crate) async fn skip_days(&mut self, days: u64) {
        self.days_ahead += days.cast_signed();
        self.kill_and_restart_all().await;
        // A replica that still replays its log would report the segments of an earlier day.
        self.wait_for_equal_replicas().await;
        until("no node doubts the time", async || {
            self.metric_sum("hansom_time_in_doubt_bool").await == 0
        })
        .await;
    }

    /// Lets the next sweep trust the present time, and keeps trails for as long as rides.
    pub(crate) async fn confirm_time(&self) {
        let client = self.at(self.any());
        let stored = client.get("/v1/documents/retention").await.json;
        let body = stored.get("body").cloned().unwrap_or_else(|| json!({ "trails_days": 400 }));
        // Nodes take a day in the future for the time at which the document was written.
        let body = merged(body, json!({ "confirmed_before": "2999-01-01" }));
        client.set_document("retention", stored["version"].as_u64().unwrap_or(0), &body).await.ok();
    }

    /// Returns the sum of a series over all nodes that run.
    pub(crate) async fn metric_sum(&self, series: &str) -> u64 {
        let mut sum = 0;
        for node in self.running() {
            sum += self.metric(node, series).await;
        }
        sum
    }

    pub(crate) async fn pending_segments(&self) -> u64 {
        self.metric_sum("hansom_archive_pending_segments").await
    }

    /// Returns when a node's oldest segment of a class was sealed, in milliseconds since 1970.
    pub(crate) async fn oldest_segment_at(&self, node: u64, class: &str) -> Option<u64> {
        let series = format!("hansom_history_oldest_timestamp_seconds{{kind=\"{class}\"}}");
        Some(self.metric(node, &series).await * 1_000).filter(|at| *at > 0)
    }
}
