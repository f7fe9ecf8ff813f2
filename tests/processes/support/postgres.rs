//! A private server of Debian's PostgreSQL.

use crate::support::skip::{self, skip};
use sim_processes::nodes::process::KillOnDrop;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use tempfile::TempDir;
use testkit::{free_address, note_seen};

pub(crate) const PASSWORD: &str = "elephant";

/// The superuser, for what an administrator does.
pub(crate) const ADMIN: &str = "postgres";

/// A server that only accepts encrypted connections. Its role `hansom` is no superuser, and owns
/// only the database `postgres`.
pub(crate) struct Server {
    /// The folder of its programs.
    programs: PathBuf,
    pub(crate) directory: TempDir,
    pub(crate) port: String,
}

/// PgBouncer. It may need a moment until it listens.
pub(crate) struct Pooler {
    _process: KillOnDrop,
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
            "initdb -D data -U postgres --pwfile=password -A scram-sha-256 -E UTF8 --no-locale -N",
        );
        // The certificate must also be valid for nodes whose clocks are months ahead.
        server.run(
            "openssl req -x509 -nodes -days 999 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 \
             -subj /CN=localhost -addext subjectAltName=IP:127.0.0.1 \
             -addext basicConstraints=critical,CA:FALSE \
             -keyout data/server.key -out data/server.crt",
        );
        write("data/pg_hba.conf", "hostssl all,replication all 127.0.0.1/32 scram-sha-256\n");
        let settings = format!(
            "port = {}\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = ''\nssl = on\n\
             fsync = off\n",
            server.port
        );
        write("data/postgresql.auto.conf", &settings);
        server.run("pg_ctl start -D data -l log");
        server.administer(&format!(
            "CREATE ROLE hansom LOGIN PASSWORD '{PASSWORD}'; ALTER DATABASE postgres OWNER TO hansom"
        ));
        Some(server)
    }

    /// Runs a statement as the superuser. It must succeed.
    pub(crate) fn administer(&self, sql: &str) {
        let mut psql = self.client("psql");
        let output = psql.args(["-X", "-U", ADMIN, "-d", "postgres", "-c", sql]).output().unwrap();
        assert!(output.status.success(), "{sql}: {output:?}");
    }

    /// Replaces the server by a standby that was copied from it, and promoted. That one has no
    /// unlogged rows, and another timeline.
    pub(crate) fn fail_over(&self) {
        let source = format!("postgresql://{ADMIN}:{PASSWORD}@127.0.0.1:{}", self.port);
        self.run(&format!("pg_basebackup -d {source} -D standby -R -N -c fast"));
        self.run("pg_ctl stop -D data -m immediate");
        self.run("rm -r data");
        self.run("mv standby data");
        self.run("pg_ctl start -D data -l log");
        self.run("pg_ctl promote -D data");
    }

    /// Starts PgBouncer before this server, in transaction mode. All clients share two connections.
    /// `None` if this machine has no PgBouncer.
    pub(crate) fn start_pooler(&self) -> Option<Pooler> {
        if !skip::has("/usr/sbin/pgbouncer", skip::PGBOUNCER) {
            return None;
        }
        let address = free_address();
        let settings = format!(
            "[databases]\n* = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
             listen_port = {}\nunix_socket_dir =\npool_mode = transaction\ndefault_pool_size = 2\n\
             auth_type = scram-sha-256\nauth_file = users\nserver_login_retry = 1\n\
             server_tls_sslmode = require\nclient_tls_sslmode = require\n\
             client_tls_key_file = data/server.key\nclient_tls_cert_file = data/server.crt\n",
            self.port,
            address.port()
        );
        let folder = self.directory.path();
        fs::write(folder.join("pooler.ini"), settings).unwrap();
        fs::write(folder.join("users"), format!("\"hansom\" \"{PASSWORD}\"\n")).unwrap();
        let process = KillOnDrop(self.command("/usr/sbin/pgbouncer pooler.ini").spawn().unwrap());
        Some(Pooler { _process: process, port: address.port().to_string() })
    }

    /// Returns a command in the directory of the server. PostgreSQL does not run as root.
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("env");
        if rustix::process::geteuid().is_root() {
            command.args(["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]);
        }
        command.args(line.split(' ')).current_dir(&self.directory);
        command.env("PATH", format!("{}:/usr/bin:/bin", self.programs.display()));
        // Clients look for certificates there, and fail if they may not.
        command.env("HOME", self.directory.path());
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
