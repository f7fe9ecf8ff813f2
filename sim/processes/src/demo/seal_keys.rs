//! The keys with which the nodes of a run seal copies of trips for drivers' phones.

use super::DemoError;
use std::path::Path;
use tokio::process::Command;

/// Creates the keys in the run's directory, and returns the nodes' flags for them.
pub(crate) async fn seal_keys(program: &Path, run_dir: &Path) -> Result<[String; 2], DemoError> {
    let file = run_dir.join("seal-keys.json");
    let failed = |source| DemoError::System { what: "create seal keys".into(), source };
    let mut command = Command::new(program);
    // Variables for another cluster do not apply here.
    command.env_clear().kill_on_drop(true);
    command.args(["token", "new-key", "--kid", "demo", "--keys"]).arg(&file);
    let output = command.output().await.map_err(failed)?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        return Err(failed(std::io::Error::other(said)));
    }
    Ok(["--seal-keys".to_owned(), file.display().to_string()])
}
