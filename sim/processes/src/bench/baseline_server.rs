//! Another server that nodes are compared with. It runs on its own port, and ends with the
//! comparison.

use super::BenchError;
use crate::machine::Usage;
use crate::nodes::ports;
use crate::nodes::process::KillOnDrop;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::net::TcpStream;

/// Timeout until it accepts connections.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The server process.
pub(super) struct BaselineServer {
    child: KillOnDrop,
    /// Its address.
    pub(super) at: SocketAddr,
}

impl BaselineServer {
    /// Starts a program with the arguments for an address, and waits until it accepts connections
    /// there.
    pub(super) async fn start(
        program: &Path,
        arguments: impl FnOnce(SocketAddr) -> Vec<String>,
    ) -> Result<Self, BenchError> {
        let what = format!("start {}", program.display());
        let failed = |source| BenchError::System { what: what.clone(), source };
        let at = ports::free(&[]).map_err(failed)?;
        let mut command = Command::new(program);
        command
            .args(arguments(at))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let mut server = Self { child: KillOnDrop(command.spawn().map_err(failed)?), at };
        let listening = async {
            while TcpStream::connect(at).await.is_err() {
                if let Ok(Some(status)) = server.child.try_wait() {
                    return Err(BenchError::Protocol(format!("{}: {status}", program.display())));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Ok(())
        };
        let waited = tokio::time::timeout(STARTUP_TIMEOUT, listening).await;
        let late =
            || BenchError::Protocol(format!("timed out connecting to {}", program.display()));
        waited.map_err(|_| late())??;
        Ok(server)
    }

    /// The CPU time and memory that it has used so far.
    pub(super) fn usage(&self) -> Usage {
        Usage::of(self.child.id())
    }
}
