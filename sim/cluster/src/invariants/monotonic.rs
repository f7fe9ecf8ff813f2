//! A node never goes back in time: its versions of the placement, the split cells and each document
//! never fall, not even across a power cut. A machine with a blank disk is a new node.

use super::Violation;
use crate::world::hosts::name;
use crate::world::nodes::Cluster;
use ledger::replicated::ClusterInfo;
use proto::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;

pub const INVARIANT: &str = "versions never fall";

/// What each node has last shown, by its machine and its id.
#[derive(Debug, Default)]
pub struct VersionWatcher(BTreeMap<(usize, NodeId), Arc<ClusterInfo>>);

impl VersionWatcher {
    /// Compares what the running nodes show with what they showed before.
    pub fn check(&mut self, cluster: &Cluster) -> Vec<Violation> {
        let mut violations = Vec::new();
        for (node @ (machine, _), now) in cluster.cluster_infos() {
            let Some(before) = self.0.insert(node, Arc::clone(&now)) else { continue };
            let now = versions(&now);
            for (what, old) in versions(&before) {
                let new = now.get(what).copied().unwrap_or(0);
                if new < old {
                    let fall =
                        format!("{what} fell from version {old} to {new} at {}", name(machine));
                    violations.push(Violation::new(INVARIANT, fall));
                }
            }
        }
        violations
    }
}

fn versions(known: &ClusterInfo) -> BTreeMap<&str, u64> {
    let documents = known.documents.iter().map(|(name, version)| (name.as_str(), *version));
    let others =
        [("the placement", known.cluster.version), ("the split cells", known.splits.version)];
    documents.chain(others).collect()
}
