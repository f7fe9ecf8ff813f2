//! The payment provider of a run. It runs in this process, so no fault of a node stops it.

use super::DemoError;
use proto::units::Clock;
use serde::Deserialize;
use sim_harness::payments::{Emulator, ProviderServer};
use std::io::Write as _;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::process::Command;

/// How long the provider takes for a response, while riders book.
pub(crate) const RESPONSE_MS: u64 = 100;

fn file(run_dir: &Path) -> PathBuf {
    run_dir.join("payments.json")
}

/// Starts the provider, and writes the nodes' settings for it to the run's directory.
pub(crate) async fn start(
    at: IpAddr,
    run_dir: &Path,
    seed: u64,
    clock: &Arc<dyn Clock>,
) -> Result<Arc<ProviderServer>, DemoError> {
    let failed = |source| DemoError::System { what: "start the payment provider".into(), source };
    let emulator = Emulator::new(seed, clock.wall());
    let server = ProviderServer::start(emulator, (at, 0).into(), Arc::clone(clock)).await;
    let server = server.map_err(|error| failed(std::io::Error::other(error)))?;
    std::fs::write(file(run_dir), server.settings()).map_err(failed)?;
    Ok(Arc::new(server))
}

/// The nodes' flags for the provider.
pub(crate) fn flags(run_dir: &Path) -> [String; 2] {
    ["--set".to_owned(), format!("payments.json_file={}", file(run_dir).display())]
}

/// A difference that `hansom payments reconcile` has found.
#[derive(Debug, Deserialize)]
struct Difference {
    payment_id: String,
    what: String,
}

#[derive(Debug, Deserialize)]
struct ReconcileOutput {
    differences: Vec<Difference>,
}

/// Runs `hansom payments reconcile` at a node. Returns the differences, or why it has no result.
pub(crate) async fn reconcile(
    program: &Path,
    provider: &ProviderServer,
    node: SocketAddr,
) -> Vec<String> {
    let compare = async {
        let mut settings = tempfile::NamedTempFile::new()?;
        settings.write_all(provider.settings().as_bytes())?;
        let mut command = Command::new(program);
        // Variables for another cluster do not apply here.
        command.env_clear().kill_on_drop(true);
        command.args(["payments", "reconcile", "--json", "--node", &format!("http://{node}")]);
        command.arg(format!("--set=payments.json_file={}", settings.path().display()));
        let output = command.output().await?;
        let read: Result<ReconcileOutput, _> = serde_json::from_slice(&output.stdout);
        let said = || std::io::Error::other(String::from_utf8_lossy(&output.stderr).into_owned());
        read.map_err(|_| said())
    };
    match compare.await {
        Ok(ReconcileOutput { differences }) => {
            let text = |one: Difference| format!("{}: {}", one.payment_id, one.what);
            differences.into_iter().map(text).collect()
        }
        Err(error) => vec![format!("no result: {error}")],
    }
}
