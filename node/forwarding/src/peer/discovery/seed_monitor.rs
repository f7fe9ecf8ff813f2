//! What a member does so that the nodes of its cluster find each other, also after years.
//!
//! * It calls each seed that is not live. A seed that has lost its disk thus learns of the cluster,
//!   and does not bootstrap a second one. A seed of another cluster raises an alert.
//! * It stores where the other members are, and gossips with those addresses while they are
//!   missing. So members meet after a restart, even if all their seeds are gone.
//! * It resolves all host names again, its own too, because a name may move to another address.

use super::{Discovery, PROBE_TIMEOUT, SeedError};
use futures_util::future::join_all;
use ledger::Replicated;
use ledger::replicated::LastAddresses;
use ledger::replicated::bootstrap::{ClusterId, SeedStatus};
use membership::{Address, Membership};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause between two calls to a seed, and between two lookups of a name.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// The tasks of a member that keep it in contact with its seeds and the other members. They run
/// until they are dropped.
#[derive(Clone)]
pub struct SeedMonitor {
    pub discovery: Arc<Discovery>,
    pub membership: Membership,
    pub cluster_id: ClusterId,
}

impl SeedMonitor {
    pub async fn probe_seeds(self) {
        // Each seed has its own loop, so that a machine which is off delays no other call.
        join_all(self.discovery.settings.seeds.iter().map(|seed| self.probe_periodically(seed)))
            .await;
        // A `--single` node has no seeds.
        std::future::pending().await
    }

    async fn probe_periodically(&self, seed: &Address) {
        loop {
            let called = timeout(PROBE_TIMEOUT, self.call(seed)).await;
            let problem =
                called.map_or(Some("does not respond (timed out)".to_owned()), Result::err);
            {
                let bad_seeds = &mut self.discovery.state.lock().bad_seeds;
                match problem {
                    Some(problem) => bad_seeds.insert(seed.clone(), problem),
                    None => bad_seeds.remove(seed),
                };
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Calls a seed unless it is a live member. The error says what is wrong with it.
    async fn call(&self, seed: &Address) -> Result<(), String> {
        let addresses = self.discovery.resolve(seed).await.map_err(|error| error.to_string())?;
        let view = self.membership.view();
        let is_live = view.members().iter().any(|member| addresses.contains(&member.peer));
        let (false, Some(me)) = (is_live, view.member(view.me())) else { return Ok(()) };
        let mine = self.cluster_id;
        let problem = match self.discovery.request(&addresses, Some((mine, me.peer))).await {
            Ok((_, SeedStatus::Member { cluster_id, .. })) if cluster_id != mine => {
                format!("belongs to another cluster, {cluster_id}")
            }
            Ok((_, SeedStatus::Member { .. })) => return Ok(()),
            Ok((_, SeedStatus::Empty(_))) => return Err("has an empty disk".to_owned()),
            Err(error @ (SeedError::NameMismatch | SeedError::KeyMismatch)) => error.to_string(),
            Err(error) => return Err(error.to_string()),
        };
        self.discovery.record_foreign_node(seed, &problem);
        Err(problem)
    }

    /// `bound` is where this node listens for peers, and `stored` is what the disk has.
    pub async fn follow_addresses(
        self,
        ledger: Replicated,
        bound: SocketAddr,
        mut stored: LastAddresses,
    ) {
        loop {
            let view = self.membership.view();
            let known = ledger.watch_cluster_info().borrow().clone();
            let mut last = stored.clone();
            last.retain(|id, _| {
                known.cluster.nodes.contains_key(id) || id.0 > known.cluster.last_id
            });
            last.extend(view.members().iter().map(|it| (it.id, (it.advertised.clone(), it.peer))));
            if last != stored {
                ledger.store_addresses(&last).await;
                stored = last;
            }
            let missing = stored.iter().filter(|(id, _)| view.member(**id).is_none());
            let missing: Vec<_> = missing.map(|(_, last)| last).collect();
            let seeds = self.discovery.settings.seeds.iter();
            let names: BTreeSet<&Address> = seeds.chain(missing.iter().map(|(at, _)| at)).collect();
            let resolved = join_all(names.into_iter().map(|at| self.discovery.resolve(at))).await;
            // The last address still helps while the name server is down.
            let last_seen = missing.iter().map(|(_, at)| *at);
            self.membership
                .set_seeds(resolved.into_iter().flatten().flatten().chain(last_seen).collect());
            if let Ok(own) = self.discovery.own_address(bound).await
                && view.member(view.me()).is_some_and(|me| me.peer != own)
            {
                tracing::info!(address = %own, "advertised peer address changed");
                self.membership.set_peer(own);
            }
            sleep(PROBE_INTERVAL).await;
        }
    }
}
