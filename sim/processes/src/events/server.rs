//! A NATS server that is killed now and then. It writes every message to a file before it
//! acknowledges it. It need not sync them, because the page cache outlives the process.

use sim_harness::random::SeededRng;
use std::io::{
    self,
    ErrorKind::{NotFound, PermissionDenied},
};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::process::{Child, Command};
use tokio::time::sleep;

/// The name of the program.
const PROGRAM: &str = "nats-server";
/// How long a server may take to listen.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(20);

/// A server. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct NatsServer {
    at: SocketAddr,
    directory: PathBuf,
    process: Child,
}

impl NatsServer {
    /// Starts a server. Returns `None` if the program is not installed.
    pub(crate) async fn start(at: IpAddr, home: &Path) -> io::Result<Option<Self>> {
        let directory = home.join("nats");
        std::fs::create_dir_all(&directory)?;
        // The system chooses a free port.
        let free = std::net::TcpListener::bind((at, 0))?.local_addr()?;
        let process = match spawn(&directory, free) {
            Ok(process) => process,
            // The search for a missing program is denied if `PATH` has an unreadable directory.
            Err(error) if matches!(error.kind(), NotFound | PermissionDenied) => return Ok(None),
            Err(error) => return Err(error),
        };
        let mut server = Self { at: free, directory, process };
        server.wait_listening().await?;
        Ok(Some(server))
    }

    /// Returns host and port.
    pub(crate) fn address(&self) -> String {
        self.at.to_string()
    }

    /// Waits until the server listens. Otherwise the error has the last line of its log.
    async fn wait_listening(&mut self) -> io::Result<()> {
        let connect = async {
            while tokio::net::TcpStream::connect(self.at).await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        let failure = tokio::select! {
            () = connect => return Ok(()),
            status = self.process.wait() => format!("ended with {}", status?),
            () = sleep(STARTUP_TIMEOUT) => "does not listen".to_owned(),
        };
        let log = std::fs::read_to_string(self.directory.join("log"))?;
        let last_line = log.trim_end().lines().last().unwrap_or("its log is empty");
        Err(io::Error::other(format!("{PROGRAM} {failure}: {last_line}")))
    }

    /// Kills and restarts the server at random times, until it is dropped.
    pub(crate) async fn crash_repeatedly(&mut self, seed: u64) -> ! {
        let mut rng = SeededRng::of(seed, "nats-server");
        loop {
            sleep(Duration::from_millis(5_000 + rng.below(15_000) as u64)).await;
            let _it_may_be_gone = self.process.kill().await;
            sleep(Duration::from_millis(500 + rng.below(3_000) as u64)).await;
            if let Ok(process) = spawn(&self.directory, self.at) {
                self.process = process;
            }
        }
    }

    /// Starts the server again if it is down, so that the last messages arrive.
    pub(crate) async fn ensure_running(&mut self) -> io::Result<()> {
        if self.process.try_wait()?.is_some() {
            self.process = spawn(&self.directory, self.at)?;
        }
        self.wait_listening().await
    }
}

fn spawn(directory: &Path, at: SocketAddr) -> io::Result<Child> {
    let log = std::fs::File::options().create(true).append(true).open(directory.join("log"))?;
    let mut command = Command::new(PROGRAM);
    command.args(["-a", &at.ip().to_string(), "-p", &at.port().to_string()]);
    command.args(["--jetstream", "--store_dir"]).arg(directory);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).kill_on_drop(true).spawn()
}
