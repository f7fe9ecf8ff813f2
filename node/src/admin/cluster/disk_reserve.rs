//! Keeps the last disk space for rides under way and for emergencies, because a full disk stops its
//! node.
//!
//! Replication fills a disk whichever node accepts a booking. So if the cluster can do without its
//! nearly full nodes, a refusal would only turn riders away. This is no reason to be unready
//! either: disks usually fill alike, so all nodes would drop out, with the rides that the reserve
//! is for.

use super::state::{ClusterState, NodeState};
use proto::code::{Code, Refusal};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const RESERVE_PCT: u8 = 5;
/// On a large disk, this is reserve enough.
const RESERVE_BYTES_MAX: u64 = 2 << 30;

pub(crate) struct DiskReserve {
    /// `None` on a simulated disk.
    data_dir: Option<PathBuf>,
    /// True if the last poll showed that the cluster survives the loss of all nearly full nodes.
    is_expendable: AtomicBool,
}

impl DiskReserve {
    pub(crate) const fn new(data_dir: Option<PathBuf>) -> Self {
        Self { data_dir, is_expendable: AtomicBool::new(false) }
    }

    /// Refuses new bookings and people while this node's disk is nearly full, if the nearly full
    /// nodes together are critical, or that is unknown.
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        if self.is_in_use() && !self.is_expendable.load(Ordering::Relaxed) {
            let detail = "the disk of this node is nearly full; nothing was changed";
            return Err(Refusal::new(Code::NotReady, detail));
        }
        Ok(())
    }

    /// Polls the state of the cluster whenever this node's disk is nearly full. Never returns.
    pub(crate) async fn run<F: Future<Output = ClusterState>>(
        &self,
        cluster_state: impl Fn() -> F,
    ) {
        loop {
            let is_expendable = self.is_in_use() && survives_full_disks(&cluster_state().await);
            self.is_expendable.store(is_expendable, Ordering::Relaxed);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn is_in_use(&self) -> bool {
        self.data_dir.as_deref().is_some_and(is_nearly_full)
    }
}

/// Returns true if no more than the reserve is free on the disk with this directory.
pub(super) fn is_nearly_full(dir: &Path) -> bool {
    rustix::fs::statvfs(dir).is_ok_and(|disk| {
        let share_bytes = disk.f_blocks * disk.f_frsize / 100 * u64::from(RESERVE_PCT);
        disk.f_bavail * disk.f_frsize < share_bytes.min(RESERVE_BYTES_MAX)
    })
}

fn survives_full_disks(state: &ClusterState) -> bool {
    let may_be_full = |node: &NodeState| {
        node.figures.as_ref().is_none_or(|figures| {
            let is_low = figures.disk_free_pct.is_some_and(|free_pct| free_pct < RESERVE_PCT);
            figures.is_disk_nearly_full.unwrap_or(is_low)
        })
    };
    let full = state.nodes.iter().filter(|(_, node)| may_be_full(node)).map(|(id, _)| *id);
    state.unreported_groups().is_empty() && state.groups_needing(&full.collect()).is_empty()
}

#[cfg(test)]
mod tests {
    use super::super::state::samples::{healthy, node, stats_mut};
    use super::*;

    #[test]
    fn one_full_disk_of_three_is_expendable_unless_another_is_full_or_unknown() {
        let mut one_full = healthy();
        stats_mut(&mut one_full, 2).is_disk_nearly_full = Some(true);
        assert!(survives_full_disks(&one_full));
        let faults: [fn(&mut ClusterState); 4] = [
            |state| stats_mut(state, 1).is_disk_nearly_full = Some(true),
            |state| stats_mut(state, 1).disk_free_pct = Some(3),
            |state| node(state, 1).figures = None,
            |state| stats_mut(state, 0).replicas.clear(),
        ];
        for fault in faults {
            let mut state = one_full.clone();
            fault(&mut state);
            assert!(!survives_full_disks(&state), "{state:?}");
        }
    }
}
