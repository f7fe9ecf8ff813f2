//! What a node knows about itself: its disk, its cluster and its id there. It is in the same store
//! as the node's votes, so a node that has lost its votes has also lost its id.

use super::Replicated;
use super::bootstrap::{InitialSet, MemberRecord};
use super::journal::{Journal, JournalFailed};
use super::rollback::PeerSyncCounts;
use crate::store::{Batch, DiskId, MemoryDisk, Store, StoreError};
use membership::Address;
use proto::{GroupId, NodeId, codec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

const METADATA_KEY: &[u8] = b"iorigin";
const ADDRESSES_KEY: &[u8] = b"iaddresses";
/// Present once an initial node has stored the first entries of its groups. They may have moved to
/// other nodes since, so a blank replica here must never get that entry again.
const GROUPS_STARTED_KEY: &[u8] = b"ibegun";
/// Present while a node that has joined with an empty disk waits for its votes; see `readiness`.
const JOINING_KEY: &[u8] = b"ijoining";
const WITNESSED_KEY: &[u8] = b"iwitnessed";
/// Present once this disk has turned out to have gone back in time, with the node that knew.
pub(super) const ROLLED_BACK_KEY: &[u8] = b"irolledback";
/// Present once a replica on this disk has forked, with its group; see `lost_writes`.
pub(super) const FORKED_KEY: &[u8] = b"iforked";
/// Present while this node knows of lost writes that group 0 has not recorded.
const UNRECORDED_LOSS_KEY: &[u8] = b"iunrecordedloss";

/// What a node stores about itself: the id of its disk, and its progress in joining a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeMetadata {
    pub disk: DiskId,
    /// The set with which the disk has agreed to bootstrap. It never changes.
    pub stored: Option<InitialSet>,
    /// The name of the disk's cluster, and its place there.
    pub member: Option<(String, MemberRecord)>,
}

/// Where each member was last seen: under which address it advertised itself, and what that address
/// resolved to.
pub type LastAddresses = BTreeMap<NodeId, (Address, SocketAddr)>;

fn read<T: DeserializeOwned>(store: &dyn Store, key: &[u8]) -> Result<Option<T>, StoreError> {
    let value = store.get(key)?.map(|bytes| codec::decode(&bytes)).transpose();
    value.map_err(|error| StoreError::from_codec("the origin of the disk", key, error))
}

impl NodeMetadata {
    /// Reads the metadata from the store of the write-ahead log. `None` if the store is blank.
    pub fn load(log: &dyn Store) -> Result<Option<Self>, StoreError> {
        read(log, METADATA_KEY)
    }

    /// Returns the metadata that is durable on a simulated disk, without disturbing its node.
    pub fn durable_on(log: &MemoryDisk) -> Option<Self> {
        codec::decode(&log.synced(METADATA_KEY)?).ok()
    }

    /// Stores the metadata, and returns once it is durable. For use before the ledger is opened.
    pub async fn save(&self, log: &mut dyn Store) -> Result<(), StoreError> {
        log.write(self.to_batch())?;
        super::journal::sync(log, Duration::ZERO).await
    }

    pub(crate) fn to_batch(&self) -> Batch {
        let mut batch = Batch::default();
        batch.put(METADATA_KEY.to_vec(), codec::encode(self));
        batch
    }
}

/// Reads what [`Replicated::store_addresses`] has stored.
pub fn last_addresses(log: &dyn Store) -> Result<LastAddresses, StoreError> {
    Ok(read(log, ADDRESSES_KEY)?.unwrap_or_default())
}

/// Reads the node that found this disk to have gone back in time, if any did.
pub(crate) fn rolled_back(log: &dyn Store) -> Result<Option<NodeId>, StoreError> {
    read(log, ROLLED_BACK_KEY)
}

/// Reads the group whose replica on this disk has forked, if one has.
pub(crate) fn forked(log: &dyn Store) -> Result<Option<GroupId>, StoreError> {
    read(log, FORKED_KEY)
}

pub(crate) fn has_unrecorded_loss(log: &dyn Store) -> Result<bool, StoreError> {
    Ok(log.get(UNRECORDED_LOSS_KEY)?.is_some())
}

pub(crate) async fn set_unrecorded_loss(journal: &Journal, has: bool) -> Result<(), JournalFailed> {
    set_flag(journal, UNRECORDED_LOSS_KEY, has).await
}

pub(crate) fn read_peer_sync_counts(log: &dyn Store) -> Result<PeerSyncCounts, StoreError> {
    Ok(read(log, WITNESSED_KEY)?.unwrap_or_default())
}

/// Stores what is known of the other disks. It becomes durable with the next sync.
pub(crate) async fn save_peer_sync_counts(
    journal: &Journal,
    all: &PeerSyncCounts,
) -> Result<(), JournalFailed> {
    let mut batch = Batch::default();
    batch.put(WITNESSED_KEY.to_vec(), codec::encode(all));
    journal.write_lazily(batch).await
}

pub(crate) fn has_started_groups(log: &dyn Store) -> Result<bool, StoreError> {
    Ok(log.get(GROUPS_STARTED_KEY)?.is_some())
}

pub(crate) fn mark_groups_started(batch: &mut Batch) {
    batch.put(GROUPS_STARTED_KEY.to_vec(), codec::encode(&()));
}

pub(crate) fn is_joining(log: &dyn Store) -> Result<bool, StoreError> {
    Ok(log.get(JOINING_KEY)?.is_some())
}

pub(crate) async fn set_joining(journal: &Journal, is_joining: bool) -> Result<(), JournalFailed> {
    set_flag(journal, JOINING_KEY, is_joining).await
}

async fn set_flag(journal: &Journal, key: &[u8], is_set: bool) -> Result<(), JournalFailed> {
    let mut batch = Batch::default();
    if is_set {
        batch.put(key.to_vec(), codec::encode(&()));
    } else {
        batch.delete(key.to_vec());
    }
    journal.write_through(batch).await
}

impl Replicated {
    /// Stores the members' addresses for the next start. If the disk fails, the ledger reports that
    /// by [`Replicated::wait_for_failure`].
    pub async fn store_addresses(&self, addresses: &LastAddresses) {
        let _reported = self.0.journal.put(ADDRESSES_KEY.to_vec(), codec::encode(addresses)).await;
    }
}
