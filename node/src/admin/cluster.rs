//! The members of the cluster and what each of them owns, for operators.

pub(crate) mod archive;
pub(crate) mod disk_reserve;
pub mod partitions;
pub mod state;
pub mod stats;
pub mod warnings;

use api::{KeyKind, Lookup, Member, SplitCell};
use domain::geo::cell_of;
use forwarding::peer::discovery::Discovery;
use forwarding::router::{NodeRouter, Owner};
use h3o::CellIndex;
use ledger::replicated::{CLUSTER_GROUP, Splits};
use ledger::{Ledger, Replicated};
use membership::{Membership, View};
use proto::code::Refusal;
use proto::envelope::Route;
use proto::ids::IdError;
use proto::machine::Level;
use proto::record::Key;
use proto::record::admin::map::DiskFault;
use proto::{BookingId, DriverId, NodeId, OfferId, Point, RiderId, Slot, TripId, ZoneId};
use serde::de::DeserializeOwned;
use std::str::FromStr;
use std::sync::Arc;

/// A node whose replicas all have no leader for longer is not ready, in milliseconds. An election
/// takes about a second.
const LEADERLESS_MAX_MS: u64 = 3_000;

/// What this node knows of its cluster.
pub struct ClusterInfo {
    pub cluster: String,
    /// The live members.
    pub membership: Membership,
    /// The owners of keys.
    pub router: Arc<NodeRouter>,
    /// The partitions and their replicas.
    pub ledger: Replicated,
    pub(crate) discovery: Arc<Discovery>,
}

impl ClusterInfo {
    /// Reads a record from the local replica. `None` if there is no replica, or if it lacks the
    /// record. The owner may still have it, or find it in the archive database.
    pub(crate) fn read_local<T: DeserializeOwned>(&self, key: Key) -> Option<T> {
        let group = self.router.partitions()?.group(key.slot());
        let bytes = self.ledger.read_stale(group, &key.to_bytes()).ok()??;
        proto::codec::decode(&bytes).ok()
    }

    /// Returns `Ok` if new clients should use this node, or else the reason.
    pub fn ready(&self) -> Result<(), String> {
        self.check_connected()?;
        self.ledger.check_caught_up().map_err(|reason| reason.to_string())
    }

    /// Returns `Ok` if this node serves and works with a majority of its cluster, or else the
    /// reason.
    pub(crate) fn check_connected(&self) -> Result<(), String> {
        if self.ledger.has_resigned() {
            return Err("is stopping".to_owned());
        }
        // A slow disk is no reason, because the disks of all nodes may be as slow.
        if let Some(DiskFault::Stalled { latency_ms }) = self.ledger.disk_fault() {
            return Err(format!(
                "has a stalled disk: a write has waited for {} s",
                latency_ms / 1_000
            ));
        }
        let view = self.membership.view();
        if view.broken_links().is_degraded(view.me()) {
            let lost = warnings::node_list(view.broken_links().of(view.me()));
            return Err(format!("is degraded: its links to {lost} are down or too slow"));
        }
        // Dead members may be listed for a while. But if a quorum has just confirmed this node as
        // its leader, the node is on the majority side of a network partition.
        if !self.leads_any_partition() {
            self.check_majority_live()?;
            self.check_leader_known()?;
        }
        self.check_serving()
    }

    /// Returns `Ok` if this node serves clients, or else the reason. On the minority side of a
    /// network partition it serves, though it is not ready: new clients should use other nodes, but
    /// its current ones can't. Phones report positions to both sides, and the quorum of each
    /// partition decides what is durable.
    ///
    /// A node that restarts during a network partition serves as well.
    pub fn check_serving(&self) -> Result<(), String> {
        self.membership.view().ready().map_err(|why| why.to_string())?;
        if self.router.is_serving() { Ok(()) } else { Err("is starting or stopping".to_owned()) }
    }

    /// Returns true if a quorum of some partition confirms this node as its leader.
    fn leads_any_partition(&self) -> bool {
        !self.ledger.leadership().borrow().is_empty()
    }

    /// Checks that some replica of this node has a leader. Gossip can see all members over links
    /// that are too slow for Raft, or that only one side can dial.
    fn check_leader_known(&self) -> Result<(), String> {
        let replicas = self.ledger.progress();
        match replicas.iter().map(|replica| replica.leaderless_ms).min() {
            Some(unled_ms) if unled_ms > LEADERLESS_MAX_MS => Err(format!(
                "has heard of no leader for {} s; check the TCP connections between peer ports",
                unled_ms / 1_000
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Checks that a majority of the nodes with replicas is live. The error names the missing ones,
    /// and what is wrong with the seeds.
    fn check_majority_live(&self) -> Result<(), String> {
        let view = self.membership.view();
        let holders = self.ledger.watch_cluster_info().borrow().cluster.replica_holders();
        let (seen, missing): (Vec<NodeId>, Vec<NodeId>) =
            holders.into_iter().partition(|id| view.member(*id).is_some());
        let expected = (seen.len() + missing.len()) / 2 + 1;
        if seen.len() >= expected {
            return Ok(());
        }
        let sees = format!(
            "sees {} of the {expected} members it must see, and misses {}",
            seen.len(),
            warnings::node_list(missing)
        );
        Err([vec![sees], self.discovery.join_problems()].concat().join("; "))
    }

    /// Refuses a request that needs the feature level `needed`, while a rolling upgrade is under
    /// way. Call it before a new field is set or a new command is sent, because a replica of the
    /// older build could not read them.
    ///
    /// # Errors
    ///
    /// `NOT_READY` until every node knows that level. The client repeats the request.
    pub fn require_level(&self, needed: Level) -> Result<(), Refusal> {
        self.ledger.watch_cluster_info().borrow().cluster.level.require(needed)
    }

    /// Returns the cluster as this node knows it.
    pub fn cluster(&self) -> api::Cluster {
        let view = self.membership.view();
        let shares = view.ring().shares();
        let known = self.ledger.watch_cluster_info().borrow().clone();
        let led = |node: NodeId| -> Vec<u16> {
            let groups = known.cluster.placement.keys().filter(|group| **group != CLUSTER_GROUP);
            groups.filter(|group| self.ledger.leader(**group) == Some(node)).map(|g| g.0).collect()
        };
        let members = view.members().iter().map(|member| Member {
            node: member.id,
            generation: member.generation,
            peer: member.advertised.to_string(),
            http: member.http.to_string(),
            zone: member.zone.clone(),
            share_of_ring: shares.get(&member.id).copied().unwrap_or(0.0),
            groups: led(member.id),
            level: known.cluster.nodes.get(&member.id).map(|listed| listed.level.0),
        });
        api::Cluster {
            cluster: self.cluster.clone(),
            cluster_id: self.ledger.member().cluster_id.to_string(),
            node: view.me(),
            ring_version: format!("{:016x}", view.ring_version()),
            split_version: format!("{:016x}", view.split_version()),
            splits: split_cells(&view, &known.splits),
            ready: self.ready().is_ok(),
            members: members.collect(),
            partitions: Some(known.cluster.partitions),
            level: Some(known.cluster.level.0),
        }
    }

    /// Returns the owner of an id or a coordinate, or why the text is neither.
    pub fn lookup(&self, key: &str) -> Result<Lookup, String> {
        match parse(key)? {
            LookupKey::Slot(kind, slot) => {
                let group = self.router.partitions().map(|all| all.group(slot).0);
                let found = self.lookup_response(key, kind, Route::Slot(slot));
                Ok(Lookup { slot: Some(slot.0), group, ..found })
            }
            LookupKey::At(point) => {
                let view = self.membership.view();
                let cell = view.ring_key(cell_of(point));
                let text = CellIndex::try_from(cell).map_or(String::new(), |cell| cell.to_string());
                let found = self.lookup_response(key, KeyKind::Cell, Route::Cell(cell));
                Ok(Lookup { ring_key: Some(text), ..found })
            }
        }
    }

    fn lookup_response(&self, key: &str, kind: KeyKind, route: Route) -> Lookup {
        let view = self.membership.view();
        let (owner, at) = match self.router.owner(route) {
            Owner::Me => (Some(view.me()), view.member(view.me()).map(|me| me.peer)),
            Owner::Other { id, at } => (Some(id), at),
            Owner::NoLeader | Owner::Unknown => (None, None),
        };
        Lookup {
            key: key.to_owned(),
            kind,
            slot: None,
            group: None,
            ring_key: None,
            owner,
            address: at.map(|at| at.to_string()),
            alive: at.is_some(),
        }
    }
}

fn split_cells(view: &View, agreed: &Splits) -> Vec<SplitCell> {
    let why = |cell: CellIndex| {
        agreed.cells.iter().find(|split| split.cell == u64::from(cell) && split.limit > 0)
    };
    view.splits()
        .cells()
        .map(|cell| SplitCell {
            cell: cell.to_string(),
            resolution: cell.resolution().into(),
            load: why(cell).map(|split| split.load),
            limit: why(cell).map(|split| split.limit),
        })
        .collect()
}

enum LookupKey {
    Slot(KeyKind, Slot),
    At(Point),
}

fn parse(key: &str) -> Result<LookupKey, String> {
    fn id<T: FromStr<Err = IdError>>(text: &str) -> Result<T, String> {
        text.parse().map_err(|error: IdError| error.to_string())
    }
    if let Some((lat, lng)) = key.split_once(',') {
        let degrees = |text: &str| text.trim().parse::<f64>();
        let (Ok(lat), Ok(lng)) = (degrees(lat), degrees(lng)) else {
            return Err("a coordinate must be two numbers, as in 40.75,-73.98".to_owned());
        };
        return Point::from_degrees(lat, lng).map(LookupKey::At).map_err(|error| error.to_string());
    }
    Ok(match key.get(..4) {
        Some("bkg_") => LookupKey::Slot(KeyKind::Booking, id::<BookingId>(key)?.slot()),
        Some("trp_") => LookupKey::Slot(KeyKind::Trip, id::<TripId>(key)?.slot()),
        Some("off_") => LookupKey::Slot(KeyKind::Offer, id::<OfferId>(key)?.slot()),
        Some("drv_") => LookupKey::Slot(KeyKind::Driver, id::<DriverId>(key)?.slot()),
        Some("rdr_") => LookupKey::Slot(KeyKind::Rider, id::<RiderId>(key)?.slot()),
        Some("zon_") => LookupKey::Slot(KeyKind::Zone, id::<ZoneId>(key)?.slot()),
        _ => {
            return Err(
                "must be an id (bkg_, trp_, off_, drv_, rdr_, zon_) or a coordinate, lat,lng"
                    .to_owned(),
            );
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_feature_is_refused_for_a_retry_until_the_cluster_has_its_level() {
        assert!(Level(1).require(Level(2)).is_err_and(|refusal| refusal.code.retryable()));
        assert_eq!((Level(2).require(Level(2)), Level(3).require(Level(2))), (Ok(()), Ok(())));
    }
}
