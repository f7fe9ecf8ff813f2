//! The seal keys of the two regions. They must be the same, and a drill shows if they are not.

use crate::demo::DemoError;
use crate::demo::seal_keys::seal_keys;
use crate::nodes::injector::FaultInjector;
use rustix::process::Signal;
use std::io;
use std::path::Path;
use std::time::Duration;

/// What a node logs after it has read the file again.
const RELOADED_LOG_MESSAGE: &str = "reloaded the configuration";
/// How often, and how many times at most, the logs are read for it: half a minute.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const POLLS_MAX: u32 = 600;

/// The flag `--seal-keys` with its file, for each region.
pub(super) struct SealKeys {
    pub(super) first: [String; 2],
    pub(super) second: [String; 2],
}

impl SealKeys {
    /// Creates the keys. If `is_wrong`, the second region gets others than the first one.
    pub(super) async fn create(
        program: &Path,
        run_dir: &Path,
        is_wrong: bool,
    ) -> Result<Self, DemoError> {
        let first = seal_keys(program, run_dir).await?;
        if !is_wrong {
            return Ok(Self { second: first.clone(), first });
        }
        let other = run_dir.join("keys-of-region-2");
        let failed = |source| DemoError::System { what: "create a directory".into(), source };
        std::fs::create_dir(&other).map_err(failed)?;
        Ok(Self { first, second: seal_keys(program, &other).await? })
    }

    /// Returns true if the regions have started with different keys.
    pub(super) fn differ(&self) -> bool {
        self.first != self.second
    }

    /// Gives the second region the file of the first one, as an operator does. Returns when all its
    /// nodes have read it.
    pub(super) async fn copy_to(&self, second: &FaultInjector) -> io::Result<()> {
        let [[_, from], [_, to]] = [&self.first, &self.second];
        std::fs::copy(from, to)?;
        for node_index in 0..second.node_count() {
            second.cluster().signal(node_index, Signal::HUP);
        }
        for _ in 0..POLLS_MAX {
            let logs = second.cluster().logs();
            let texts = logs.iter().filter_map(|log| std::fs::read_to_string(log).ok());
            if texts.filter(|text| text.contains(RELOADED_LOG_MESSAGE)).count()
                == second.node_count()
            {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(io::ErrorKind::TimedOut.into())
    }
}
