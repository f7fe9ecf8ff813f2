//! Takes backups while faults happen. At the end, the last one replaces the cluster, and must pass
//! the checker.

use crate::demo::Failure;
use crate::nodes::injector::FaultInjector;
use crate::report::progress::print_status;
use sim_harness::checker::{self, Violation};
use sim_harness::clients::client::Client;
use sim_harness::clients::readback::read_back;
use sim_harness::history::Observation;
use std::cell::Cell;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::process::Command;

/// The pause between two backups.
const BACKUP_INTERVAL: Duration = Duration::from_secs(10);

/// The backups of a run.
pub(super) struct Backups<'a> {
    program: &'a Path,
    injector: &'a FaultInjector,
    /// How many were tried, and how many are complete. One may fail while nodes are down.
    counts: Cell<(usize, usize)>,
}

/// Returns the file with the storage keys of a run.
pub(super) fn keys(run_dir: &Path) -> PathBuf {
    run_dir.join("seal-keys.json")
}

impl<'a> Backups<'a> {
    pub(super) const fn new(program: &'a Path, injector: &'a FaultInjector) -> Self {
        Self { program, injector, counts: Cell::new((0, 0)) }
    }

    async fn run(&self, action: &str, flags: [&OsStr; 2]) -> Result<(), String> {
        let run_dir = self.injector.cluster().directory();
        let mut command = Command::new(self.program);
        command.env_clear().env("HANSOM_STORAGE_KEYS", keys(&run_dir)).kill_on_drop(true);
        command.args(["backup", action]).arg(run_dir.join("backups")).args(flags);
        let output = command.output().await.map_err(|error| error.to_string())?;
        output
            .status
            .success()
            .then_some(())
            .ok_or_else(|| String::from_utf8_lossy(&output.stderr).into())
    }

    async fn create(&self) -> Result<(), String> {
        let (tried, complete) = self.counts.get();
        let node = self.injector.addresses().at(tried % self.injector.node_count()).to_string();
        let created = self.run("create", ["--node".as_ref(), node.as_ref()]).await;
        self.counts.set((tried + 1, complete + usize::from(created.is_ok())));
        created
    }

    /// Takes backups for as long as it is polled.
    pub(super) async fn take(&self) -> ! {
        loop {
            tokio::time::sleep(BACKUP_INTERVAL).await;
            let _nodes_are_down = self.create().await;
        }
    }

    /// Takes a last backup, deletes all disks, and checks the restored node like the cluster before
    /// it.
    pub(super) async fn restore_and_check(
        &self,
        client: &Client,
        seen: &[Observation],
        seed: u64,
    ) -> Result<Vec<Violation>, Failure> {
        // A run that was ended in its middle has left its lock.
        let _not_there =
            std::fs::remove_file(self.injector.cluster().directory().join("backups/lock"));
        let created = self.create().await;
        self.injector.cluster().kill_all();
        let data = self.injector.cluster().data(0);
        let emptied = std::fs::remove_dir_all(&data).map_err(|error| error.to_string());
        let restored = self.run("restore", ["--data-dir".as_ref(), data.as_ref()]).await;
        if let Err(why) = created.and(emptied).and(restored) {
            return Ok(vec![Violation::Unreadable {
                record: format!("the last backup ({})", why.trim()),
            }]);
        }
        let addresses = self.injector.addresses();
        (1..addresses.node_count())
            .for_each(|node_index| addresses.set_address(node_index, addresses.at(0)));
        self.injector.restart(0, client).await?;
        let (tried, complete) = self.counts.get();
        print_status(&format!(
            "{complete} of {tried} backups are complete; reading all records back from the last one"
        ));
        Ok(checker::check(seen, &read_back(client, seen, seed).await))
    }
}
