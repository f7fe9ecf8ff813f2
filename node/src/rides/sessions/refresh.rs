//! Reports the sockets of this node to the partitions of their drivers. The partitions keep
//! sessions in memory only, and a process that had them may have died. So all sessions are sent
//! again every few seconds, in one message per node. A new leader gets them at once. The response
//! has the current offer of each driver, so that an offer whose push was lost still reaches the
//! phone.

use crate::rides::sessions::SocketRegistry;
use actors::deps::Sockets;
use forwarding::router::NodeRouter;
use ledger::Partitions;
use membership::Membership;
use proto::rpc::{RefreshSessions, Session};
use proto::{DriverId, GroupId, NodeId, Slot};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// How often to check for new leaders, which must get the sessions at once.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// All sessions are sent again after this many checks.
const POLLS_PER_FULL_REFRESH: u32 = 25;
/// Maximum number of sessions in one message. With about 40 bytes each, they are far below the size
/// of a frame.
const BATCH_MAX: usize = 2_048;
/// How long a node may take to respond, in milliseconds.
const REQUEST_TIMEOUT_MS: u32 = 2_000;

/// A node and its generation. A node that restarts has a new generation, and no sessions.
type Leader = (NodeId, u64);

/// Sends the sessions of this node's sockets.
#[derive(Clone)]
pub(crate) struct SessionRefresher {
    pub(crate) sockets: Arc<SocketRegistry>,
    pub(crate) router: Arc<NodeRouter>,
    pub(crate) membership: Membership,
}

impl SessionRefresher {
    /// Sends sessions, until dropped.
    pub(crate) async fn run(self) {
        let mut every = interval(POLL_INTERVAL);
        every.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // For each partition, the leader that has its drivers' sessions.
        let mut told: BTreeMap<GroupId, Leader> = BTreeMap::new();
        for look in (0..POLLS_PER_FULL_REFRESH).cycle() {
            every.tick().await;
            let Some(partitions) = self.router.partitions() else { continue };
            let mut due = self.leaders(partitions);
            due.retain(|group, leader| look == 0 || told.get(group) != Some(&*leader));
            if due.is_empty() {
                continue;
            }
            let sessions = self.sockets.sessions();
            for (leader, groups) in by_leader(&due, |slot| partitions.group(slot), sessions) {
                let sessions: Vec<_> = groups.values().flatten().copied().collect();
                if self.send_sessions(leader.0, &sessions).await {
                    told.extend(groups.into_keys().map(|group| (group, leader)));
                }
            }
        }
    }

    /// Returns the leader of each partition. Sessions of a partition without a leader are sent when
    /// it has one.
    fn leaders(&self, partitions: &Partitions) -> BTreeMap<GroupId, Leader> {
        let view = self.membership.view();
        let leader = |group| {
            let node = partitions.ledger().leader(group)?;
            Some((group, (node, view.member(node)?.generation)))
        };
        partitions.groups().filter_map(leader).collect()
    }

    /// Sends sessions to one node, and passes the drivers' current offers to their sockets. Returns
    /// false if a message failed.
    async fn send_sessions(&self, node: NodeId, sessions: &[(DriverId, Session)]) -> bool {
        for batch in sessions.chunks(BATCH_MAX) {
            let context = self.router.internal_context(REQUEST_TIMEOUT_MS);
            let request = RefreshSessions { node, sessions: batch.to_vec() };
            let Ok(before) = self.router.send(request, context).await.result else {
                return false;
            };
            let sockets: BTreeMap<DriverId, Session> = batch.iter().copied().collect();
            for (driver, push) in before {
                if let Some(session) = sockets.get(&driver).copied() {
                    // A socket does not show an offer twice.
                    self.sockets.push(session, push);
                }
            }
        }
        true
    }
}

/// Returns the sessions of the partitions that are due, by leader and partition.
fn by_leader(
    due: &BTreeMap<GroupId, Leader>,
    group_of: impl Fn(Slot) -> GroupId,
    sessions: Vec<(DriverId, Session)>,
) -> BTreeMap<Leader, BTreeMap<GroupId, Vec<(DriverId, Session)>>> {
    let mut by_leader: BTreeMap<Leader, BTreeMap<GroupId, Vec<_>>> = BTreeMap::new();
    for (driver, session) in sessions {
        let group = group_of(driver.slot());
        if let Some(leader) = due.get(&group) {
            let groups = by_leader.entry(*leader).or_default();
            groups.entry(group).or_default().push((driver, session));
        }
    }
    by_leader
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::slot::SlotMap;

    #[test]
    fn only_the_sessions_of_partitions_that_are_due_are_sent_to_their_leaders() {
        let slots = SlotMap::even(4);
        let session = |driver| (driver, Session { epoch: 1, node: NodeId(9), connection: 1 });
        let sessions: Vec<_> = (1..=100).map(DriverId::from_raw).map(session).collect();
        let one = (NodeId(1), 5);
        let other = (NodeId(2), 6);
        let due = BTreeMap::from([(GroupId(1), one), (GroupId(2), other), (GroupId(4), one)]);
        let by_leader = by_leader(&due, |slot| slots.group(slot), sessions.clone());
        let groups = |leader: Leader| by_leader[&leader].keys().copied().collect::<Vec<_>>();
        assert_eq!((groups(one), groups(other)), (vec![GroupId(1), GroupId(4)], vec![GroupId(2)]));
        let sent = by_leader.values().flat_map(BTreeMap::values).map(Vec::len).sum::<usize>();
        let is_due = |(driver, _): &&(DriverId, Session)| slots.group(driver.slot()) != GroupId(3);
        assert_eq!(sent, sessions.iter().filter(is_due).count());
    }
}
