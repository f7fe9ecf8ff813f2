//! Expires incidents that were closed long ago, and updates the storage metrics. The core says what
//! remains of an incident.

use super::Sos;
use domain::sos::incident::retention;
use forwarding::metrics::gauge;
use proto::record::sos::incident::Incident;
use std::fs::{DirEntry, read_dir};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Weak;
use std::time::Duration;
use tokio::time::sleep;

/// Interval between checks for expired incidents.
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);
/// The unit in which the operating system counts disk space, in bytes.
const BLOCK_BYTES: u64 = 512;

/// Expires incidents until the service stops.
pub(crate) async fn run(sos: Weak<Sos>) {
    loop {
        let Some(sos) = sos.upgrade() else { return };
        let keep_ms = sos.settings.load().keep_ms;
        if let Err(refusal) = sos.store.archive_expired(keep_ms).await {
            tracing::debug!(
                error = %refusal,
                "failed to delete expired emergency incidents; will retry"
            );
        }
        drop(sos);
        sleep(SWEEP_INTERVAL).await;
    }
}

impl Sos {
    /// Returns true if an incident was closed so long ago that nobody sees it any more.
    pub(crate) fn is_expired(&self, incident: &Incident) -> bool {
        retention::is_past_retention(incident, self.clock.trusted(), self.settings.load().keep_ms)
    }

    /// Updates the metrics of what is stored. `directory` has the incidents.
    pub fn update_storage_metrics(&self, directory: &Path) {
        let stored = {
            let table = self.store.table();
            table.iter().filter(|(_, known)| !self.is_expired(&known.incident)).count()
        };
        self.metrics.stored_incidents.set(gauge(stored));
        self.metrics.stored_bytes.set(gauge(disk_usage(directory)));
    }
}

/// Returns the disk space of a directory, 0 if there is none.
fn disk_usage(directory: &Path) -> u64 {
    let Ok(entries) = read_dir(directory) else { return 0 };
    let bytes = |entry: DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => disk_usage(&entry.path()),
        Ok(found) => found.blocks() * BLOCK_BYTES,
        Err(_) => 0, // the store has just removed it
    };
    entries.flatten().map(bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{File, create_dir};
    use std::io::Write as _;

    #[test]
    fn the_files_of_all_folders_count() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        assert_eq!(disk_usage(&path.join("none")), 0);
        create_dir(path.join("pages")).unwrap();
        for name in ["pages/1", "owner"] {
            let mut file = File::create(path.join(name)).unwrap();
            file.write_all(&[1; 100_000]).unwrap();
            file.sync_all().unwrap(); // some file systems allocate blocks only now
        }
        let bytes = disk_usage(path);
        assert!((200_000..400_000).contains(&bytes), "{bytes}");
    }
}
