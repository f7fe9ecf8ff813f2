//! Appends a sweep to the log of each group that this node leads, when one is due. `state::sweep`
//! has the rules. Also drops the images of finished backups.

use crate::contract::Ledger;
use crate::replicated::state::SystemOp;
use crate::replicated::state::sweep::Sweep;
use crate::replicated::{HistoryRetention, Replicated};
use bytes::Bytes;
use proto::{GroupId, WallMs};
use std::time::Duration;

/// How often the groups are checked.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

impl Replicated {
    /// Sets how long history is kept. This node proposes no sweep before the first call.
    pub fn set_history_retention(&self, keep: HistoryRetention) {
        *self.0.keep.lock() = Some(keep);
    }

    pub(in crate::replicated) async fn sweep(self) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.0.deps.images.expire(self.0.clock.mono());
            let led: Vec<GroupId> = self.leadership().borrow().keys().copied().collect();
            for group in led {
                if let Some(sweep) = self.due_sweep(group) {
                    let _retried_soon =
                        self.append(group, Bytes::new(), Some(SystemOp::Sweep(sweep))).await;
                }
            }
        }
    }

    fn due_sweep(&self, group: GroupId) -> Option<Sweep> {
        let keep = (*self.0.keep.lock()).filter(|_| self.0.clock.doubt().is_none())?;
        let swept = self.find_replica(group)?.replica.store().swept();
        // The last sweep is in the future if the clocks were wrong at that time.
        let apart_ms = self.0.clock.wall().0.abs_diff(swept.at.0);
        let is_due = swept.created_at > WallMs(0) && apart_ms >= self.0.settings.retention.sweep_ms;
        is_due.then_some(Sweep { keep, fingerprint: swept.fingerprint })
    }
}
