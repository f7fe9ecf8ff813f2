//! A private server of Debian's PostgreSQL.

use crate::support::skip::{self, skip};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use tempfile::TempDir;
use testkit::{free_address, note_seen};

pub(crate) const PASSWORD: &str = "elephant";

/// A server that only accepts encrypted connections.
pub(crate) struct Server {
    /// The folder of its programs.
    programs: PathBuf,
    pub(crate) directory: TempDir,
    pub(crate) port: String,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _is_down_already = self.command("pg_ctl stop -D data -m immediate").status();
    }
}

impl Server {
    /// Returns `None` if this machine has no PostgreSQL.
    pub(crate) fn start() -> Option<Self> {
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
        // The certificate must also be valid for nodes whose clocks are months ahead.
        server.run(
            "openssl req -x509 -nodes -days 999 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 \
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

    pub(crate) fn run(&self, line: &str) {
        let status = self.command(line).status().unwrap();
        let log = fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
        assert!(status.success(), "{line}: {status}\n{log}");
    }

    /// Returns a command for a client such as `psql`, which connects to this server.
    pub(crate) fn client(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command.args(["-h", "127.0.0.1", "-p", &self.port, "-U", "hansom"]);
        command.env("PGPASSWORD", PASSWORD);
        command
    }

    /// Returns the result of a query as text. Empty if it fails.
    pub(crate) fn query(&self, sql: &str) -> String {
        self.query_in("postgres", sql)
    }

    /// Like [`Self::query`], in another database of the server.
    pub(crate) fn query_in(&self, database: &str, sql: &str) -> String {
        let output =
            self.client("psql").args(["-XAt", "-d", database, "-c", sql]).output().unwrap();
        note_seen(&format!("{output:?}"));
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }
}
