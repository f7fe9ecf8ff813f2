//! Finds damaged history before it is needed (scrubbing), and replaces it with the copy of another
//! replica. Also stores what this node knows of the other disks; see `rollback`.

use crate::contract::Ledger;
use crate::peers::Lane;
use crate::replicated::messages::{Body, LedgerResponse};
use crate::replicated::state::segment_files::SegmentAddress;
use crate::replicated::state::values::Segment;
use crate::replicated::{Replicated, node_metadata};
use futures_util::future::join3;
use proto::NodeId;
use std::time::Duration;
use tokio::time::sleep;

/// The pause between two scrubs of all segments. The first one begins with the node.
const SCRUB_PASS_INTERVAL: Duration = Duration::from_secs(7 * 24 * 60 * 60);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Replicated {
    pub(in crate::replicated) async fn heal(self) {
        join3(self.scrub(), self.replace_damaged(), self.store_peer_sync_counts()).await;
    }

    async fn scrub(&self) {
        loop {
            self.0.deps.segments.scrub_all().await;
            sleep(SCRUB_PASS_INTERVAL).await;
        }
    }

    async fn replace_damaged(&self) {
        loop {
            sleep(POLL_INTERVAL).await;
            for (address, segment) in self.0.deps.segments.files.damaged_segments() {
                self.replace_segment(address, segment).await;
            }
        }
    }

    async fn replace_segment(&self, address: SegmentAddress, segment: Segment) {
        let (group, id) = address;
        // While the group moves, a node that is not in the plan may have the only good copy.
        let mut unasked = (self.0.live_nodes)();
        unasked.remove(&self.0.me());
        let members = self.find_replica(group).map(|here| here.replica.members().voters);
        for node in members.into_iter().flatten().chain(Ledger::replicas(self, group)) {
            if unasked.remove(&node)
                && let body = Body::GetSegment(address, segment)
                && let Ok(LedgerResponse::Segment(bytes)) =
                    self.request(node, Lane::Snapshots, body).await
                && self.0.deps.segments.repair(address, segment, bytes.into()).await.is_ok()
            {
                tracing::warn!(%group, segment = %id, from = %node, "repaired corrupt archive segment from another replica");
                return;
            }
        }
    }

    async fn store_peer_sync_counts(&self) {
        let mut stored = Default::default();
        loop {
            sleep(POLL_INTERVAL).await;
            let known = self.0.cluster_info();
            let is_listed = |node: NodeId| {
                node.0 > known.cluster.last_id || known.cluster.nodes.contains_key(&node)
            };
            let witnessed = self.0.sender.rollback.peer_sync_counts(is_listed);
            if witnessed != stored {
                let _reported =
                    node_metadata::save_peer_sync_counts(&self.0.journal, &witnessed).await;
                stored = witnessed;
            }
        }
    }
}
