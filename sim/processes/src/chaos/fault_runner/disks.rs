//! Faults of stored data. Nobody repairs them: [`FaultRunner::restart_exited_nodes`] only restarts
//! a node that has ended, as systemd does.

use super::super::fault::{Fault, Kind};
use super::super::fault_record::FaultRecord;
use super::FaultRunner;
use crate::demo::Failure;
use crate::nodes::partitions::Partitions;
use sim_harness::random::SeededRng;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

const STORES: [&str; 4] = ["log", "snapshots", "pages", "incidents"];
/// Smaller files hold names and settings. A node with such damage stops, and says what to do.
const FILE_BYTES_MIN: u64 = 1_024;
/// A node that has been ready for this long has read all that it reads at its start, and heard from
/// its peers.
const STARTUP_SCAN_DURATION: Duration = Duration::from_secs(3);

fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().flat_map(|entry| files(&entry.path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

/// Flips a random bit in a random store. Returns the file.
fn flip_bit(data: &Path, rng: &mut SeededRng) -> io::Result<PathBuf> {
    let mut files: Vec<PathBuf> =
        STORES.iter().flat_map(|store| files(&data.join(store))).collect();
    files.retain(|file| fs::metadata(file).is_ok_and(|it| it.len() >= FILE_BYTES_MIN));
    files.sort();
    let file = files.get(rng.below(files.len().max(1))).ok_or(io::ErrorKind::NotFound)?;
    let content = fs::read(file)?;
    // A journal ends with unused zeros.
    let at = rng.below(content.iter().rposition(|byte| *byte != 0).unwrap_or(0) + 1);
    fs::File::options()
        .write(true)
        .open(file)?
        .write_all_at(&[content[at] ^ 1 << rng.below(8)], at as u64)?;
    Ok(file.strip_prefix(data).unwrap_or(file).to_owned())
}

/// Replaces a folder with a copy of another.
async fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    let status = tokio::process::Command::new("cp").arg("-a").args([from, to]).status().await?;
    if status.success() { Ok(()) } else { Err(io::Error::other(format!("cp: {status}"))) }
}

impl FaultRunner<'_> {
    /// Flips a bit on a node's disk, or sets the disk back.
    pub(super) async fn damage(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) -> Result<(), Failure> {
        if let Some(lacking) = self.replication_problem().await {
            record.skipped = Some(lacking);
            return Ok(());
        }
        let node_index = self.choose_victim(partitions, &mut fault);
        let _led = self.record_victims(&[node_index], partitions, record);
        let name = || self.injector.cluster().name(node_index);
        let (old, data) = (name(), self.injector.cluster().data(node_index));
        let kill = async || {
            self.injector.save_counters(node_index, self.client).await;
            self.locator.set_down(node_index, true);
            self.injector.cluster().kill(node_index);
        };
        record.at_ms = self.board.ms();
        kill().await;
        let done = if fault.kind == Kind::FlipBit {
            flip_bit(&data, &mut fault.rng).map(|file| format!("({})", file.display()))
        } else {
            let earlier = self.injector.cluster().directory().join("earlier");
            let copied = copy(&data, &earlier).await;
            record.wrong.extend(self.restart(node_index).await?);
            tokio::time::sleep(fault.lasts).await;
            kill().await;
            async { copied.and(copy(&earlier, &data).await).map(|()| String::new()) }.await
        };
        self.board.damaged.lock().push(old.clone());
        record.healed_ms = self.board.ms();
        record.wrong.extend(self.restart(node_index).await?);
        self.locator.set_down(node_index, true);
        tokio::time::sleep(STARTUP_SCAN_DURATION).await;
        record.wrong.extend(self.ready(node_index).await);
        match done {
            Ok(what) if name() != old => record.what = format!("{what} -> {}", name()),
            Ok(_) if fault.kind == Kind::SetBack => {
                record.wrong.push(format!("{old} has not noticed it"))
            }
            Ok(what) => record.what = what,
            Err(error) => record.skipped = Some(error.to_string()),
        }
        Ok(())
    }
}
