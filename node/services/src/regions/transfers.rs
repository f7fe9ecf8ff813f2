//! Moves bookings without a driver to the region that now serves their city, by the rules of
//! [`transfer`]. The leader of each partition sends its own. Each step is stored and can be
//! repeated, so the next leader continues where one has died. The same scan cancels the searches
//! that a [fence] has made stale.

use super::RegionService;
use super::dormant_rides::Adopted;
use super::replication::{ReplicationError, log_transition};
use super::sealed::{BOOKINGS_PER_REQUEST_MAX, Copies};
use crate::documents::regions::RegionTable;
use actors::select;
use domain::rides::booking::{schedule, transfer};
use domain::rides::fence::{self, Action, Verdict};
use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use ledger::LiveRecords;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::logins::Person;
use proto::record::people::party::Party;
use proto::record::regions::Stamps;
use proto::record::{Booking, Key};
use proto::rpc::GetBooking;
use proto::{BookingId, MonoMs, RegionId, WallMs, codec};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// The pause between two scans for bookings, after a move, and in the first minute in which some
/// wait.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// The same at other times, in milliseconds. A region may hear of a move days later, and a new file
/// can move a city too.
const IDLE_SCAN_INTERVAL_MS: u64 = 30_000;
/// How long after a move the scans stay frequent, in milliseconds. A booking may be created while
/// the news spreads, or lose its driver during the last rides.
const AFTER_MOVE_MS: u64 = 30 * 60 * 1_000;
/// How long they stay frequent after this node has learned of a move, or has started. It may yet
/// become the leader of partitions.
const AFTER_NEWS_MS: u64 = 60_000;
/// How many stale searches a node cancels at once.
const CONCURRENT_CANCELLATIONS_MAX: usize = 32;
/// If a region has taken no booking for so many milliseconds and no longer serves the city, it
/// counts as lost.
const GIVE_UP_AFTER_MS: u64 = 60_000;

/// The bookings that cannot stay as they are.
#[derive(Debug, Default)]
struct Scan {
    backlogs: BTreeMap<RegionId, Backlog>,
    stale_searches: Vec<BookingId>,
}

/// The bookings that wait for one region.
#[derive(Debug, Default)]
struct Backlog {
    /// The most urgent first.
    bookings: Vec<Booking>,
    /// Further ones that must stay, because the region may not store their riders.
    withheld: Vec<BookingId>,
}

impl Backlog {
    fn ids(&self) -> impl Iterator<Item = BookingId> {
        self.bookings.iter().map(|booking| booking.id).chain(self.withheld.iter().copied())
    }
}

/// Since when bookings wait for a region, and why.
#[derive(Debug)]
struct Delay {
    since: MonoMs,
    /// When the region last took all that it was sent. Bookings may wait for reasons on this side.
    accepted_at: MonoMs,
    fault: Option<String>,
}

impl Delay {
    const fn new(now: MonoMs) -> Self {
        Self { since: now, accepted_at: now, fault: None }
    }

    const fn record(&mut self, sent: &Result<(), ReplicationError>, now: MonoMs) {
        match sent {
            Ok(()) => (self.since, self.accepted_at) = (now, now),
            Err(ReplicationError::BookingsWithheld | ReplicationError::Local(_)) => {
                self.accepted_at = now;
            }
            Err(_) => {}
        }
    }

    fn is_region_lost(&self, now: MonoMs) -> bool {
        now.since(self.accepted_at) >= GIVE_UP_AFTER_MS
    }
}

pub(super) const fn rider_of(booking: &Booking) -> Person {
    Person::Party(Party::Rider(booking.rider))
}

/// Returns the region in which the rider of a booking was registered, if the record names one.
pub(super) fn home_of(live: &LiveRecords, booking: &Booking) -> Option<RegionId> {
    let stamps = live.get(&Key::Stamps(rider_of(booking)).to_bytes())?;
    codec::decode::<Stamps>(stamps).ok()?.home
}

impl RegionService {
    /// Transfers bookings as long as the node runs.
    pub async fn transfer_bookings(self: Arc<Self>) {
        let mut delays: BTreeMap<RegionId, Delay> = BTreeMap::new();
        let mut scanned_at = self.clock.mono();
        let mut last_move = WallMs(0);
        let mut learned_at = None;
        let mut adopted = Adopted::default();
        loop {
            sleep(SCAN_INTERVAL).await;
            let table = self.store.table();
            let now = self.clock.mono();
            if last_move != table.last_move() {
                (last_move, learned_at) = (table.last_move(), Some(now));
            }
            let is_due = now.since(scanned_at) >= IDLE_SCAN_INTERVAL_MS && table.is_set()
                || self.clock.wall().since(last_move) < AFTER_MOVE_MS
                || learned_at.is_some_and(|at| now.since(at) < AFTER_NEWS_MS);
            let is_new = |delay: &Delay| now.since(delay.since) < GIVE_UP_AFTER_MS;
            if !is_due && !delays.values().any(is_new) {
                continue;
            }
            scanned_at = now;
            self.adopt_dormant_rides(&table, &mut adopted).await;
            let Scan { backlogs, stale_searches } = self.scan(&table).await;
            let cancel = |booking| self.cancel_stale_search(booking);
            stream::iter(stale_searches)
                .for_each_concurrent(CONCURRENT_CANCELLATIONS_MAX, cancel)
                .await;
            for (to, _) in delays.extract_if(.., |to, _| !backlogs.contains_key(to)) {
                self.metrics.regions.set_lag(to, "bookings", 0);
            }
            let sending =
                backlogs.iter().map(|(to, backlog)| self.send_backlog(&table, *to, backlog));
            for ((to, backlog), sent) in backlogs.iter().zip(join_all(sending).await) {
                let delay = delays.entry(*to).or_insert_with(|| Delay::new(now));
                delay.record(&sent, now);
                self.metrics.regions.set_lag(*to, "bookings", now.since(delay.since));
                log_transition(&mut delay.fault, *to, "bookings", sent.err());
                if delay.is_region_lost(now) {
                    self.give_up(*to, &backlog.bookings).await;
                }
            }
            let stuck = backlogs.iter().filter(|(to, _)| !delays.get(to).is_some_and(is_new));
            *self.stuck_bookings.lock() = stuck.flat_map(|(_, backlog)| backlog.ids()).collect();
        }
    }

    /// Reads the bookings that may have to move or end, in the partitions that this node leads.
    async fn scan(&self, table: &RegionTable) -> Scan {
        let Scan { mut backlogs, mut stale_searches } = Scan::default();
        for group in self.led_partitions() {
            let is_served = |city| table.other_serving_region(self.region, city).is_none();
            let read = select(&self.ledger, group, |machine| machine.bookings_to_review(is_served));
            let Ok(found) = read.await else { continue };
            for booking in found.records().filter_map(|(_, it)| codec::decode::<Booking>(it).ok()) {
                let stale = self.stale_booking(table, &booking);
                if stale.is_some_and(|it| fence::decide(it, Action::Dispatch) == Verdict::Cancel) {
                    stale_searches.push(booking.id);
                    continue;
                }
                let serving = table.other_serving_region(self.region, booking.requirements.city);
                let serving = serving.filter(|_| transfer::can_leave(&booking));
                let Some(to) = transfer::leaving_to(&booking).or(serving) else { continue };
                let backlog = backlogs.entry(to).or_default();
                // One that is leaving may be there already, so its transfer must come to an end.
                let is_leaving = transfer::leaving_to(&booking).is_some();
                if is_leaving || table.may_send(home_of(&found.live, &booking), self.region, to) {
                    backlog.bookings.push(booking);
                } else {
                    backlog.withheld.push(booking.id);
                }
            }
        }
        backlogs.values_mut().for_each(|it| it.bookings.sort_by_key(schedule::due));
        Scan { backlogs, stale_searches }
    }

    async fn send_backlog(
        &self,
        table: &RegionTable,
        to: RegionId,
        backlog: &Backlog,
    ) -> Result<(), ReplicationError> {
        // A booking that is leaving cannot be cancelled. So none begins to leave for a region that
        // is down.
        self.exchange(to, Copies::Bookings(Vec::new())).await?;
        let mut refused = 0;
        let mut not_begun = None;
        for some in backlog.bookings.chunks(BOOKINGS_PER_REQUEST_MAX) {
            let begun = join_all(some.iter().map(|it| self.begin_transfer(table, to, it))).await;
            let mut leaving = Vec::new();
            for result in begun {
                match result {
                    Ok(booking) => leaving.extend(booking.map(transfer::export)),
                    Err(refusal) => not_begun = Some(refusal),
                }
            }
            let sent = leaving.iter().map(|it| (self.tenant_of(rider_of(it)), it.clone()));
            let adopted = self.exchange(to, Copies::Bookings(sent.collect())).await?.adopted;
            let delivered = leaving.iter().filter(|booking| adopted.contains(&booking.id));
            let ended = join_all(delivered.map(|booking| self.end_transfer(booking, true))).await;
            refused += leaving.len() - ended.len();
            if !ended.is_empty() {
                tracing::info!(region = %to, bookings = ended.len(), "transferred bookings");
            }
        }
        match (refused, not_begun, backlog.withheld.len()) {
            (0, None, 0) => Ok(()),
            (0, None, _) => Err(ReplicationError::BookingsWithheld),
            (0, Some(refusal), _) => Err(ReplicationError::Local(refusal)),
            _ => Err(ReplicationError::BookingsRefused),
        }
    }

    /// Returns a booking once it is stored as leaving, and `None` if it has been offered or
    /// cancelled since the scan. After a failure, the next scan tries again.
    async fn begin_transfer(
        &self,
        table: &RegionTable,
        to: RegionId,
        booking: &Booking,
    ) -> Result<Option<Booking>, Refusal> {
        if transfer::leaving_to(booking).is_some() {
            return Ok(Some(booking.clone()));
        }
        let epoch = table.moved_at(booking.requirements.city).0;
        let command = Command::BeginTransfer { booking: booking.id, to, epoch };
        let begun = self.router.submit::<Booking>(command, None, self.context()).await.result?;
        Ok(Some(begun).filter(|booking| transfer::leaving_to(booking) == Some(to)))
    }

    /// Stores the end of a transfer. After a failure, the next scan sends the booking again.
    async fn end_transfer(&self, booking: &Booking, is_delivered: bool) {
        let version = transfer::version(booking);
        let command = Command::EndTransfer { booking: booking.id, version, is_delivered };
        let _tried_again_soon = self.submit(command).await;
    }

    /// Takes back the bookings that are leaving for a lost region, if their city has left it too.
    async fn give_up(&self, to: RegionId, bookings: &[Booking]) {
        let table = self.store.table();
        for booking in bookings.iter().filter(|it| transfer::leaving_to(it).is_some()) {
            if table.other_serving_region(self.region, booking.requirements.city) != Some(to) {
                tracing::warn!(
                    region = %to, booking = %booking.id,
                    "gave up the transfer of a booking; the other region may have it too"
                );
                self.end_transfer(booking, false).await;
            }
        }
    }

    /// Stores a booking from another region, unless this one has had it before.
    pub(super) async fn adopt(&self, booking: Booking) -> Result<BookingId, Refusal> {
        let id = booking.id;
        // The state machine does not know archived bookings, and would serve one a second time.
        match self.router.send(GetBooking { booking: id }, self.context()).await.result {
            Ok(known) if !transfer::supersedes(&booking, &known) => return Ok(id),
            Err(refusal) if refusal.code != Code::BookingNotFound => return Err(refusal),
            Ok(_) | Err(_) => {}
        }
        self.submit(Command::AdoptBooking { booking: Box::new(booking) }).await.map(|()| id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_counts_as_lost_a_minute_after_it_last_accepted_bookings() {
        let at = MonoMs;
        let mut delay = Delay::new(at(0));
        delay.record(&Err(ReplicationError::BookingsWithheld), at(100_000));
        delay.record(&Err(ReplicationError::BookingsRefused), at(101_000));
        assert_eq!(delay.since, at(0), "the lag includes bookings that are withheld");
        assert!(!delay.is_region_lost(at(159_999)));
        assert!(delay.is_region_lost(at(160_000)));
    }
}
