//! Keeps the clone of a running machine out of its cluster.
//!
//! A clone has the id and the keys of its original. In gossip it would take the original's place,
//! and after the loss of that place it would come back as a further node. So before a member joins
//! gossip, it asks the others whether its id is live, and where.
//!
//! # Not done
//!
//! A clone that reaches nobody at its start gets past this check. `ledger`'s detection of rollbacks
//! stops it later.

use super::Discovery;
use crate::peer::probe::{Probe, ProbeResponse};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use ledger::replicated::bootstrap::{ClusterId, MemberRecord};
use membership::{Address, Membership};
use proto::NodeId;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a start waits for the first response. After a power cut, there may be none.
const LOCATE_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the other process must stay live, in milliseconds. A node that has just moved to a new
/// address is its own duplicate for up to a second, until gossip notices the end of its last run.
const CONFIRM_MS: u64 = 3_000;

/// Another process runs under the id of this data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "this data directory is a copy of that of {node}, which runs at {at}; nothing was changed; if \
     this machine is a clone, keep it off this network, or empty the directory to add it as a new node"
)]
pub struct Duplicate {
    node: NodeId,
    at: SocketAddr,
}

impl Discovery {
    /// Tells other nodes from now on where the members of this cluster run.
    pub fn attach_membership(&self, cluster: ClusterId, membership: &Membership) {
        let _attached_before = self.members.set((cluster, membership.watch()));
    }

    pub(super) fn locate(&self, cluster: ClusterId, node: NodeId) -> ProbeResponse {
        match self.members.get().filter(|(own, _)| *own == cluster) {
            Some((_, view)) => ProbeResponse::Located(view.borrow().member(node).map(|it| it.peer)),
            None => ProbeResponse::Retry("it is starting, or in another cluster".to_owned()),
        }
    }

    /// Checks that no other process runs as `member`. `own` is the address of this one, and
    /// `last_seen` are asked besides the seeds.
    pub async fn check_not_duplicate(
        &self,
        member: &MemberRecord,
        own: SocketAddr,
        last_seen: impl Iterator<Item = SocketAddr>,
    ) -> Result<(), Duplicate> {
        let seeds = self.settings.seeds.iter().cloned();
        let asked: BTreeSet<Address> = seeds.chain(last_seen.map(Address::from)).collect();
        let probe = Probe::Locate(member.cluster_id, member.node);
        let began = self.clock.mono();
        loop {
            let found = timeout(LOCATE_TIMEOUT, self.first_location(&asked, &probe)).await;
            let Some(at) = found.ok().flatten() else { return Ok(()) };
            if at == own && !self.is_member_at(own, &probe).await {
                return Ok(());
            }
            if self.clock.mono().since(began) >= CONFIRM_MS {
                return Err(Duplicate { node: member.node, at });
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns true if a member responds at an address, which this starting process does not. A
    /// clone may advertise the address of its original.
    async fn is_member_at(&self, at: SocketAddr, probe: &Probe) -> bool {
        let response = timeout(LOCATE_TIMEOUT, self.send(at, probe)).await;
        matches!(response, Ok(Ok(ProbeResponse::Located(_))))
    }

    /// Returns what the first member responds.
    async fn first_location(&self, asked: &BTreeSet<Address>, probe: &Probe) -> Option<SocketAddr> {
        let ask = async |address| {
            for at in self.resolve(address).await.ok()? {
                if let Ok(ProbeResponse::Located(found)) = self.send(at, probe).await {
                    return Some(found);
                }
            }
            None
        };
        let mut responses: FuturesUnordered<_> = asked.iter().map(ask).collect();
        loop {
            if let Some(found) = responses.next().await? {
                return found;
            }
        }
    }
}
