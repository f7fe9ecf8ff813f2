//! Keeps other regions up to date. The leader of each partition sends its change feed, and the
//! leader of group 0 fetches newer documents. No request of a client waits for any of it.
//!
//! A feed has each person once, at the position of their last change. So a region that is down
//! costs neither memory nor disk, and a new one gets all people by reading the feed from its
//! beginning.

use super::RegionService;
use super::neighbours::{Failover, RegionCallError};
use super::sealed::{
    Copies, CopiesRequest, CopiesResponse, ExportedPerson, PEOPLE_PER_REQUEST_MAX,
};
use actors::deps::Vault as _;
use domain::machine::{Machine, system};
use domain::people::erasure::TOMBSTONE_TTL_MS;
use futures_util::future::{join, join_all, pending};
use futures_util::{StreamExt as _, stream};
use ledger::{Ledger as _, LiveRecords, Refused};
use proto::code::Refusal;
use proto::codec::{self, CodecError};
use proto::random::RandomSource as _;
use proto::record::Key;
use proto::record::command::Command;
use proto::record::logins::Person;
use proto::record::regions::{CopyCursor, CopyCursors, PersonCopy, Stamps};
use proto::slot::frozen_hash;
use proto::{GroupId, MonoMs, RegionId, WallMs};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// The pause between two reads of the feeds.
const FEED_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The pause between two requests for documents, and between two tries of a copy that waits.
const SYNC_INTERVAL: Duration = Duration::from_secs(4);
/// How many partitions of a node send to a region at once.
const PARTITION_CONCURRENCY: usize = 4;
/// A request is full with so many bytes of people. That is a quarter of the usual limit of bodies.
const REQUEST_BYTES: usize = 64 << 10;
/// Maximum number of requests with changes that a partition sends before the others have their
/// turn.
const REQUESTS_PER_TURN_MAX: usize = 16;
/// How far the stored cursor may be behind, in milliseconds. The next leader sends those changes
/// again.
const CHECKPOINT_INTERVAL_MS: u64 = 30_000;
/// The time between two resends of all people, in milliseconds. They repair what a region has lost
/// without a new cluster id, as after `hansom recover`.
const RESEND_INTERVAL_MS: u64 = 24 * 60 * 60 * 1_000;

/// Why another region is not up to date.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReplicationError {
    #[error(transparent)]
    NoResponse(#[from] RegionCallError),
    #[error("this node has no --seal-keys")]
    NoKeys,
    #[error("it was bootstrapped again a moment ago")]
    ClusterReplaced,
    #[error(
        "the two regions were apart for longer than erasures are remembered, so one could bring erased \
         people back; bootstrap the one again that was away"
    )]
    DisconnectedTooLong,
    #[error("its document {0} is refused here: {1}")]
    Document(String, Refusal),
    #[error("it has not stored some bookings for later; it may lack their riders, or their tenant")]
    BookingsRefused,
    #[error(
        "`copies_to` keeps the riders of some bookings for later from it, so these will expire"
    )]
    BookingsWithheld,
    #[error("{0}")]
    Local(Refusal),
    #[error(transparent)]
    Ledger(#[from] Refused),
    #[error(transparent)]
    Codec(#[from] CodecError),
}

/// What a region is now.
#[derive(Debug, Clone, Copy)]
struct Peer {
    region: RegionId,
    /// The id of its cluster.
    cluster: u64,
    is_at_level_4: bool,
}

/// How far a region has one partition, as its leader knows it.
#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    cursor: CopyCursor,
    stored: CopyCursor,
    stored_at: Option<MonoMs>,
    /// The position of the daily resend in the feed.
    resend_position: u64,
    /// How long the oldest change has waited that the region lacks.
    lag_ms: u64,
}

/// Returns the people of a feed after a position, with their own positions.
fn changed_people(live: &LiveRecords, after: u64) -> impl Iterator<Item = (u64, Person)> {
    live.starting_at(Key::changes_start(after.saturating_add(1))).map_while(|(key, _)| {
        let Ok(Key::Change(position, person)) = Key::from_bytes(key) else { return None };
        Some((position, person))
    })
}

/// Returns the cursor for a cluster and a filter: the known one, or one at the beginning of the
/// feed.
fn cursor_for(
    known: CopyCursor,
    cluster: u64,
    filter: u64,
    now: WallMs,
) -> Result<CopyCursor, ReplicationError> {
    let is_same_cluster = known.cluster == cluster;
    if is_same_cluster && now.since(known.all_at) > TOMBSTONE_TTL_MS {
        Err(ReplicationError::DisconnectedTooLong)
    } else if is_same_cluster && known.filter == filter {
        Ok(known)
    } else {
        Ok(CopyCursor { cluster, filter, position: 0, all_at: now })
    }
}

/// Logs a fault when it begins, changes or ends.
pub(super) fn log_transition(
    last: &mut Option<String>,
    region: RegionId,
    dataset: &str,
    fault: Option<ReplicationError>,
) {
    let fault = fault.map(|fault| fault.to_string());
    match &fault {
        _ if fault == *last => {}
        Some(error) => tracing::warn!(
            %region, dataset, error,
            "cross-region replication failed; will retry"
        ),
        None => tracing::info!(%region, dataset, "cross-region replication recovered"),
    }
    *last = fault;
}

impl RegionService {
    /// Copies people and documents as long as the node runs. Each region has its own loops, so one
    /// that is down delays no other.
    pub async fn replicate(self: Arc<Self>) {
        loop {
            let regions = self.other_regions();
            let copying = async {
                let both = |region| join(self.send_people(region), self.fetch_documents(region));
                join_all(regions.iter().copied().map(both)).await;
                pending::<()>().await;
            };
            let waiting = async {
                while self.other_regions() == regions {
                    if !regions.is_empty() {
                        self.retry_deferred_merges().await;
                    }
                    sleep(if regions.is_empty() { FEED_POLL_INTERVAL } else { SYNC_INTERVAL })
                        .await;
                }
            };
            tokio::select! { biased; () = waiting => {}, () = copying => {} }
            // Otherwise an alert about a removed region would never end.
            self.metrics.regions.forget_lags();
        }
    }

    /// Returns the partitions that this node leads.
    pub(super) fn led_partitions(&self) -> Vec<GroupId> {
        let led = self.ledger.leadership().borrow().clone();
        self.ledger.partitions().groups().filter(|group| led.contains_key(group)).collect()
    }

    /// Sends a sealed request to a region, and opens the response.
    pub(super) async fn exchange(
        &self,
        to: RegionId,
        copies: Copies,
    ) -> Result<CopiesResponse, ReplicationError> {
        if !self.seal_keys.has_keys() {
            return Err(ReplicationError::NoKeys);
        }
        let place = self.store.table().place(to).cloned().unwrap_or_default();
        let request = self.copies_request(to, copies);
        Ok(self
            .neighbours
            .exchange(&place, &self.seal_keys, &request, Failover::Sequential)
            .await?)
    }

    pub(super) fn copies_request(&self, to: RegionId, copies: Copies) -> CopiesRequest {
        let number = self.rng.random();
        let at = self.clock.wall();
        CopiesRequest { number, at, from: self.region, to, copies }
    }

    async fn fetch_documents(&self, from: RegionId) {
        let mut complete_at = self.clock.wall();
        let mut last = None;
        loop {
            let began = self.clock.wall();
            let fault =
                if self.leads_group_zero() { self.pull_documents(from).await.err() } else { None };
            if fault.is_none() {
                complete_at = began;
            }
            self.metrics.regions.set_lag(from, "documents", began.since(complete_at));
            log_transition(&mut last, from, "documents", fault);
            sleep(SYNC_INTERVAL).await;
        }
    }

    /// Takes the newer documents of a region. One that is refused does not hold up the others.
    async fn pull_documents(&self, from: RegionId) -> Result<(), ReplicationError> {
        let documents = self.store.documents();
        let known = documents.stamps().map_err(ReplicationError::Local)?;
        let mut result = Ok(());
        for (name, document) in self.exchange(from, Copies::Documents(known)).await?.documents {
            let taken = documents.store_if_newer(&name, document, self.clock.trusted()).await;
            result = result.and(taken.map_err(|refusal| ReplicationError::Document(name, refusal)));
        }
        result
    }

    /// Finds out with empty requests what a region is now.
    async fn greet(&self, region: RegionId) -> Result<Peer, ReplicationError> {
        if self.require_level_4().is_ok() {
            match self.exchange(region, Copies::RidesForLater(Vec::new())).await {
                // A region below feature level 4 refuses that.
                Err(ReplicationError::NoResponse(RegionCallError::BadRequest(_))) => {}
                response => {
                    return Ok(Peer { region, cluster: response?.cluster, is_at_level_4: true });
                }
            }
        }
        let cluster = self.exchange(region, Copies::People(Vec::new())).await?.cluster;
        Ok(Peer { region, cluster, is_at_level_4: false })
    }

    async fn send_people(&self, to: RegionId) {
        let mut known = BTreeMap::<GroupId, Progress>::new();
        let mut last = None;
        loop {
            let greeted = self.greet(to).await;
            let peer = greeted.as_ref().ok().copied();
            let led = self.led_partitions().into_iter().map(|it| (it, known.remove(&it)));
            let sending =
                stream::iter(led.collect::<Vec<_>>()).map(|(group, mut progress)| async move {
                    let sent = self.send_partition(to, peer, group, &mut progress).await;
                    (group, progress, sent.err())
                });
            let sent: Vec<_> = sending.buffered(PARTITION_CONCURRENCY).collect().await;
            known = sent.iter().filter_map(|(group, it, _)| Some((*group, (*it)?))).collect();
            let lag_ms = known.values().map(|progress| progress.lag_ms).max().unwrap_or(0);
            self.metrics.regions.set_lag(to, "people", lag_ms);
            let fault = greeted.err().or_else(|| sent.into_iter().find_map(|(.., fault)| fault));
            log_transition(&mut last, to, "people", fault);
            sleep(FEED_POLL_INTERVAL).await;
        }
    }

    /// Sends what a region lacks of a partition, and measures what remains. `peer` is `None` if
    /// the region does not respond.
    async fn send_partition(
        &self,
        to: RegionId,
        peer: Option<Peer>,
        group: GroupId,
        progress: &mut Option<Progress>,
    ) -> Result<(), ReplicationError> {
        let live = self.ledger.live(group).await?;
        let slot = self.ledger.partitions().first_slot(group);
        let stored = live.get(&Key::CopyCursors(slot).to_bytes()).map(codec::decode::<CopyCursors>);
        let stored = stored.transpose()?.and_then(|all| all.get(&to).copied()).unwrap_or_default();
        let progress =
            progress.get_or_insert(Progress { cursor: stored, stored, ..Progress::default() });
        let sent = match peer {
            Some(peer) => self.send_feed(peer, &live, progress).await,
            None => Ok(()),
        };
        let cursor = progress.cursor;
        let stored = progress.stored;
        let now = self.clock.wall();
        let oldest = match sent {
            Err(ReplicationError::DisconnectedTooLong) => Some(cursor.all_at),
            Ok(()) | Err(_) => {
                changed_people(&live, cursor.position).next().and_then(|(_, person)| {
                    let stamps = live.get(&Key::Stamps(person).to_bytes())?;
                    Some(codec::decode::<Stamps>(stamps).ok()?.changed_at)
                })
            }
        };
        progress.lag_ms = oldest.map_or(0, |at| now.since(at));
        let is_due = cursor.all_at != stored.all_at
            || progress
                .stored_at
                .is_none_or(|at| self.clock.mono().since(at) > CHECKPOINT_INTERVAL_MS);
        if cursor != stored && is_due {
            let command = system(Command::SetCopyCursor { slot, region: to, cursor });
            self.ledger.propose(group, command).await?;
            (progress.stored, progress.stored_at) = (cursor, Some(self.clock.mono()));
        }
        sent
    }

    /// Sends new changes, and then one request of the daily resend, which so delays none of them.
    async fn send_feed(
        &self,
        peer: Peer,
        live: &LiveRecords,
        progress: &mut Progress,
    ) -> Result<(), ReplicationError> {
        let now = self.clock.wall();
        // A region that begins to take rides gets the feed again, and so all rides.
        let withheld = self.store.table().regions_withheld_from(peer.region);
        let filter = frozen_hash(&codec::encode(&withheld)) ^ u64::from(peer.is_at_level_4);
        progress.cursor = cursor_for(progress.cursor, peer.cluster, filter, now)?;
        for _ in 0..REQUESTS_PER_TURN_MAX {
            let sent = self.send_page(peer, live, progress.cursor.position).await?;
            let Some(position) = sent else { break };
            progress.cursor.position = position;
        }
        if now.0.abs_diff(progress.cursor.all_at.0) > RESEND_INTERVAL_MS {
            match self.send_page(peer, live, progress.resend_position).await? {
                Some(position) => progress.resend_position = position,
                None => (progress.resend_position, progress.cursor.all_at) = (0, now),
            }
        }
        Ok(())
    }

    /// Sends the next people after a position. Returns that of the last one, or `None` at the end.
    async fn send_page(
        &self,
        peer: Peer,
        live: &LiveRecords,
        after: u64,
    ) -> Result<Option<u64>, ReplicationError> {
        let Peer { region: to, cluster, is_at_level_4 } = peer;
        let (mut people, mut rides) = (Vec::new(), Vec::new());
        let mut bytes = 0;
        let mut last = None;
        for (position, person) in changed_people(live, after).take(PEOPLE_PER_REQUEST_MAX) {
            let copy = Machine::read_copy(person, |key| live.get(key).map(<[u8]>::to_vec))?;
            let mut sent = copy.and_then(|copy| self.export_person(copy, to));
            if let Some(sent) = sent.as_mut().filter(|_| !is_at_level_4) {
                domain::regions::for_previous_level(&mut sent.copy);
            }
            bytes += codec::encode(&sent).len();
            people.extend(sent);
            if is_at_level_4 && let Some(own) = self.export_rides(live, person, to)? {
                bytes += codec::encode(&own).len();
                rides.push(own);
            }
            last = Some(position);
            if bytes >= REQUEST_BYTES {
                break;
            }
        }
        // The riders go first, because a region stores no rides of strangers.
        let people = (!people.is_empty()).then_some(Copies::People(people));
        let rides = (!rides.is_empty()).then_some(Copies::RidesForLater(rides));
        for copies in people.into_iter().chain(rides) {
            if self.exchange(to, copies).await?.cluster != cluster {
                return Err(ReplicationError::ClusterReplaced);
            }
        }
        Ok(last)
    }

    /// Returns what a region may get of a person. Each one gets erasures, because it may have the
    /// person from a driver's phone, or from a time before `copies_to` excluded it.
    fn export_person(&self, mut copy: PersonCopy, to: RegionId) -> Option<ExportedPerson> {
        copy.home.get_or_insert(self.region);
        if !self.store.table().may_send(copy.home, self.region, to) {
            copy.parts.clear();
        }
        let tenant = self.tenant_of(copy.person);
        (copy.erasure.is_some() || !copy.parts.is_empty())
            .then_some(ExportedPerson { tenant, copy })
    }

    /// Proposes the copies again that wait for the end of a ride.
    async fn retry_deferred_merges(&self) {
        let prefix = &Key::waiting_copies_prefix();
        let merging = self.led_partitions().into_iter().map(|group| async move {
            let Ok(live) = self.ledger.live(group).await else { return };
            let waiting = live.starting_at(prefix.clone());
            let waiting = waiting.take_while(|(key, _)| key.starts_with(prefix));
            let waiting: Vec<_> =
                waiting.filter_map(|(_, copy)| codec::decode(copy).ok()).collect();
            for copy in waiting {
                let _tried_again_soon = self.merge(copy).await;
            }
        });
        join_all(merging).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_cluster_or_filter_gets_all_people_unless_erasures_were_forgotten_meanwhile() {
        let known = CopyCursor { cluster: 1, filter: 1, position: 9, all_at: WallMs(5) };
        let position = |cluster, filter, after_ms| {
            let cursor = cursor_for(known, cluster, filter, known.all_at.plus_ms(after_ms));
            cursor.ok().map(|cursor| cursor.position)
        };
        assert_eq!(position(1, 1, TOMBSTONE_TTL_MS), Some(9));
        assert_eq!([position(2, 1, 0), position(1, 2, 0)], [Some(0); 2]);
        let late = TOMBSTONE_TTL_MS + 1;
        assert_eq!([position(1, 1, late), position(1, 2, late)], [None; 2]);
        assert_eq!(position(2, 1, late), Some(0), "the region was bootstrapped again");
    }
}
