//! Where a node last saw the other members. After years, each machine in its seed list may have
//! been replaced, and a `--single` node never had any. A damaged node then needs these addresses to
//! [heal](super::set_aside). Its log has them too, but may be unreadable, so they are in a file of
//! their own, one on each line.
//!
//! They are only hints: the file is not synced, and a node that responds must still have the
//! cluster key.

use ledger::Replicated;
use membership::Membership;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

const LAST_MEMBERS_FILE: &str = "last-members";
const TEMP_FILE: &str = "last-members.draft";
/// One address that responds is enough.
const STORED_ADDRESSES_MAX: usize = 8;

/// Returns the addresses in a data directory, those seen last first.
pub(super) fn read(dir: &Path) -> Vec<SocketAddr> {
    let bytes = fs::read(dir.join(LAST_MEMBERS_FILE)).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    text.lines().filter_map(|line| line.parse().ok()).take(STORED_ADDRESSES_MAX).collect()
}

/// Keeps the file up to date. Members that are out of sight stay in it until live ones need their
/// place.
///
/// A node that is left alone forgets them. Their machines may bootstrap another cluster with the
/// same name and key, whose quorum would make this node set its only copy aside.
pub(super) async fn store(dir: PathBuf, membership: Membership, ledger: Replicated) {
    let mut views = membership.watch();
    let mut infos = ledger.watch_cluster_info();
    let mut stored = read(&dir);
    loop {
        let view = membership.view();
        let others = view.members().iter().filter(|member| member.id != view.me());
        let live: Vec<SocketAddr> = others.map(|member| member.peer).collect();
        let info = infos.borrow_and_update().clone();
        // After a restart, a first node may see its cluster as it was before others joined.
        let is_left_alone = info.cluster.nodes.len() == 1 && info.cluster.last_id > 1;
        let missing = stored.iter().filter(|at| !is_left_alone && !live.contains(at));
        let last: Vec<SocketAddr> =
            live.iter().chain(missing).take(STORED_ADDRESSES_MAX).copied().collect();
        if last.len() < stored.len() || last.iter().any(|at| !stored.contains(at)) {
            let lines: Vec<String> = last.iter().map(ToString::to_string).collect();
            let draft = dir.join(TEMP_FILE);
            let file = dir.join(LAST_MEMBERS_FILE);
            let write =
                move || fs::write(&draft, lines.join("\n")).and_then(|()| fs::rename(draft, file));
            match tokio::task::spawn_blocking(write).await.map_err(std::io::Error::other).flatten()
            {
                Ok(()) => stored = last,
                Err(error) => tracing::warn!(
                    %error,
                    "failed to store peer addresses; will retry when membership changes"
                ),
            }
        }
        let changed = tokio::select! {
            biased;
            changed = views.changed() => changed,
            changed = infos.changed() => changed,
        };
        if changed.is_err() {
            return;
        }
    }
}
