//! Responds to the followers of bookings and drivers: events of a partition's log after a log
//! position.
//!
//! A log position is the same on every replica. So any replica can respond, and a follower can
//! continue on another node. No follower is registered here, because each query contains its log
//! position. A query costs a check for new log entries. Records are read only if they have changed.

mod old_rides;
mod page;
mod tail;

use crate::driver::tracker::DriverTracker;
use crate::infra::Infra;
use crate::store::Store;
use futures_util::future::join_all;
use ledger::Cursor;
use old_rides::OldRides;
use page::{FollowedEvents, PageCache, cursor, mark};
use proto::code::{Code, Refusal};
use proto::machine::RecentChanges;
use proto::record::events::event::EventKind;
use proto::record::{Booking, Key, Trip};
use proto::rpc::{CurrentRecords, FollowTarget, Followed, FollowedEvent, Following, Mark};
use proto::{GroupId, codec};
use std::sync::Arc;
use std::time::Duration;
use tail::Tails;
use tokio::time::timeout;

/// Maximum number of queries in one request.
const QUERIES_PER_REQUEST_MAX: usize = 256;
/// Timeout for reading records. One reply contains the responses to all queries, and the caller
/// waits half a second for it. A query whose records are late gets its response the next time, and
/// does not delay the others.
const READ_TIMEOUT: Duration = Duration::from_millis(300);
/// Maximum size of the responses in one reply, in bytes. A frame takes 1
/// MiB. A query whose response does not fit gets it the next time.
const REPLY_BYTES_MAX: usize = 700_000;
/// Maximum number of one partition's changes in a response: 20 KB. Older ones are reported as
/// unknown.
const CHANGES_PER_FEED_MAX: usize = 1_024;
/// Maximum number of partitions in a request for changes.
pub const FEEDS_PER_REQUEST_MAX: usize = 32;

/// Returns true if a response contains the records.
fn wants_records(query: &Following, response: &Followed, changes: &RecentChanges) -> bool {
    let after = query.after.map_or(0, |mark| mark.index);
    query.confirm
        || response.afresh
        || !response.events.is_empty()
        || matches!(query.of, FollowTarget::Former { .. })
        || query.of.topics().any(|topic| changes.may_include(topic, after))
}

/// Serves the streams that follow bookings and drivers.
pub(crate) struct Followers {
    tails: Tails,
    old_rides: OldRides,
    store: Arc<Store>,
    tracker: Arc<DriverTracker>,
}

impl Followers {
    pub(crate) fn new(infra: &Infra, tracker: &Arc<DriverTracker>) -> Self {
        Self {
            tails: Tails::default(),
            old_rides: OldRides::default(),
            store: infra.store.clone(),
            tracker: tracker.clone(),
        }
    }

    /// Returns the changes of each partition after a log position.
    pub(crate) fn changes(
        &self,
        after: &[(GroupId, u64)],
    ) -> Result<Vec<Option<RecentChanges>>, Refusal> {
        if after.len() > FEEDS_PER_REQUEST_MAX {
            return Err(Code::TooLarge.into());
        }
        let ledger = self.store.partitions.ledger();
        let newest = |&(group, after): &(GroupId, u64)| {
            let mut changes = ledger.changes(group, after).ok()?;
            if let Some(&(position, _)) = changes.topics.get(CHANGES_PER_FEED_MAX) {
                changes.unknown_upto = position;
                changes.topics.truncate(CHANGES_PER_FEED_MAX);
            }
            Some(changes)
        };
        Ok(after.iter().map(newest).collect())
    }

    /// Responds to each query from its log position on.
    pub(crate) async fn follow(
        &self,
        follows: Vec<Following>,
    ) -> Result<Vec<Option<Followed>>, Refusal> {
        if follows.len() > QUERIES_PER_REQUEST_MAX {
            return Err(Code::TooLarge.into());
        }
        // If the response must cover everything acknowledged, a barrier comes before the log is
        // read. After it, this replica has applied all of it.
        let to_confirm = follows.iter().filter(|query| query.confirm);
        let mut confirmed =
            join_all(to_confirm.map(|it| self.is_confirmed(it.of))).await.into_iter();
        let mut cache = PageCache::default();
        let mut room = REPLY_BYTES_MAX;
        let mut responses: Vec<Option<Followed>> = vec![None; follows.len()];
        let partitions = &self.store.partitions;
        let mut order: Vec<usize> = (0..follows.len()).collect();
        order.retain(|place| !follows[*place].confirm || confirmed.next() == Some(true));
        order.sort_by_cached_key(|place| {
            let Following { of, after, .. } = follows[*place];
            (partitions.group(of.slot()), after)
        });
        let group_of = |place: &usize| partitions.group(follows[*place].of.slot());
        let by_group: Vec<&[usize]> = order.chunk_by(|a, b| group_of(a) == group_of(b)).collect();
        for places in by_group {
            let group = group_of(&places[0]);
            let Some(newest) = self.extend_tail(group).await else { continue };
            let mut found = Vec::new();
            for &place in places {
                let response = self.new_events(&follows[place], newest, &mut cache).await;
                found.extend(response.map(|response| (place, response)));
            }
            // The changes are read after the events, so they reach as far as each response.
            let oldest = places.iter().find_map(|place| follows[*place].after);
            let oldest = oldest.map_or(newest.index, |mark| mark.index);
            let Ok(changes) = partitions.ledger().changes(group, oldest) else { continue };
            for (place, mut response) in found {
                let query = &follows[place];
                if wants_records(query, &response, &changes) {
                    let Some(()) = self.attach_records(query, &mut response).await else {
                        continue;
                    };
                    let bytes = codec::encode(&response).len();
                    let Some(left) = room.checked_sub(bytes) else { continue };
                    room = left;
                }
                responses[place] = Some(response);
            }
        }
        Ok(responses)
    }

    /// Adds the records to a response. Returns `None` if it must not be sent.
    async fn attach_records(&self, query: &Following, response: &mut Followed) -> Option<()> {
        // The events were read here, so the records are at least as new.
        let now =
            self.applied_records(query.of).or_else(|| self.old_rides.get(&self.store, query.of))?;
        // The records must match the response's log position. Otherwise the next response
        // would repeat events that they already contain.
        if response.afresh && self.has_later_events(&now, response.upto).await? {
            return None;
        }
        response.now = Some(now);
        for FollowedEvent { what, .. } in &mut response.events {
            if let EventKind::OfferPut { offer } = what {
                self.tracker.set_time_left(offer);
            }
        }
        Some(())
    }

    /// Returns true if the log has events of these records after a log position.
    async fn has_later_events(&self, now: &CurrentRecords, upto: Mark) -> Option<bool> {
        let of = match now {
            CurrentRecords::Booking(ride) => {
                FollowTarget::Booking { booking: ride.0.id, trip: ride.0.trip }
            }
            CurrentRecords::Driver(driver) => FollowTarget::Driver(driver.id),
        };
        self.extend_tail(self.store.partitions.group(of.slot())).await?;
        let (happened, ..) = self.page(of, cursor(upto), &mut PageCache::default()).await?;
        Some(!happened.is_empty())
    }

    /// Returns the events of a booking or driver after a log position, the position that they
    /// reach, and whether there may be more.
    async fn page(
        &self,
        of: FollowTarget,
        after: Cursor,
        cache: &mut PageCache,
    ) -> Option<(Vec<FollowedEvent>, Mark, bool)> {
        let partitions = &self.store.partitions;
        let group = partitions.group(of.slot());
        if let Some(found) = self.tails.after(group, after, |tail| tail.events_for(of, after)) {
            return Some(found);
        }
        if let Some(page) = cache.at(group, after) {
            return Some(page.events_for(of, after));
        }
        let max = cache.next_page_size()?;
        let ledger = partitions.ledger();
        let page = FollowedEvents::load(after, max, |from, max| ledger.events(group, from, max))
            .await
            .ok()?;
        Some(cache.replace(group, page).events_for(of, after))
    }

    /// Returns the response to a query, without records. Returns `None` if this replica can't
    /// respond.
    async fn new_events(
        &self,
        query: &Following,
        newest: Cursor,
        cache: &mut PageCache,
    ) -> Option<Followed> {
        let after = match query.after.map(cursor) {
            Some(after) if after <= newest => after,
            // The position is beyond this log. Without a confirmed read, this replica may only lag.
            // With one, the position belongs to another log, and the response starts afresh.
            Some(_) if !query.confirm => return None,
            Some(_) | None => {
                let upto = mark(newest);
                let events = Vec::new();
                return Some(Followed { upto, afresh: true, more: false, events, now: None });
            }
        };
        let (events, upto, more) = self.page(query.of, after, cache).await?;
        // The position also passes commands without events, so that their changes are sent only
        // once.
        let upto = if more { upto } else { upto.max(mark(newest)) };
        Some(Followed { upto, afresh: false, more, events, now: None })
    }

    /// Returns the records of a followed booking or driver, as this replica has applied them.
    fn applied_records(&self, of: FollowTarget) -> Option<CurrentRecords> {
        match of {
            FollowTarget::Booking { booking, .. } => {
                let booking: Booking = self.store.read_local(Key::Booking(booking))?;
                let trip = match booking.trip {
                    Some(trip) => Some(self.store.read_local(Key::Trip(trip))?),
                    None => None,
                };
                Some(CurrentRecords::Booking(Box::new((booking, trip))))
            }
            FollowTarget::Former { booking, trip } => {
                let booking: Booking = self.store.read_local(Key::Booking(booking))?;
                let trip: Trip = self.store.read_local(Key::Trip(trip))?;
                let same = trip.booking == booking.id;
                same.then(|| CurrentRecords::Booking(Box::new((booking, Some(trip)))))
            }
            FollowTarget::Driver(driver) => {
                let driver = self.store.read_local(Key::Driver(driver))?;
                Some(CurrentRecords::Driver(Box::new(self.tracker.with_times_left(driver))))
            }
        }
    }

    /// Returns true if a quorum confirms this leader in time.
    async fn is_confirmed(&self, of: FollowTarget) -> bool {
        matches!(timeout(READ_TIMEOUT, self.store.barrier(of.slot())).await, Ok(Ok(())))
    }
}
