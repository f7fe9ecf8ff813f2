//! Soft state about drivers, on the node that leads their partition. It contains the socket of each
//! driver (the only session registry), the cell that last saw them, how far their trips have come,
//! and when their time to respond to an offer ends. Sockets and cells send their part again every
//! few seconds.

use domain::positions::quality;
use parking_lot::Mutex;
use proto::record::positions::cell::Sighting;
use proto::record::rides::driver::DriverStatus;
use proto::record::rides::itinerary::Progress;
use proto::rpc::Session;
use proto::{DriverId, MonoMs, OfferId, WallMs};
use std::collections::BTreeMap;

/// If two cells report the same driver within this many milliseconds, the phone's time decides. A
/// cell reports its drivers every 15 s at least. After a phone's clock was set back, the cell that
/// reported last counts.
const REORDER_WINDOW_MS: u64 = 20_000;

/// A socket that its node has not reported for this many milliseconds gives way to any other. Nodes
/// report theirs every 5 s. So the socket of a dead node hides no new one, even if the clock of
/// that node was ahead.
const SESSION_TTL_MS: u64 = 15_000;

/// The report of a cell about a driver.
#[derive(Debug, Clone, Copy)]
struct Report {
    ring_key: u64,
    sighting: Sighting,
    /// When the cell reported it.
    reported_at: MonoMs,
}

/// The decision between two cells that report the same driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Conflict {
    /// The driver has left this ring key. They were seen in the other at this phone time.
    Left(u64, WallMs),
    /// The driver stays in this ring key, because the fix in the other is older or coarse.
    Stays(u64),
}

#[derive(Debug, Default)]
struct Entry {
    /// The driver's socket, and when its node last reported it.
    session: Option<(Session, MonoMs)>,
    /// The cell that last saw the driver.
    seen: Option<Report>,
    /// The progress of the driver's jobs. `None` while a trip is being queried for it.
    jobs: Vec<(OfferId, Option<Progress>)>,
    /// When a cell last reported the driver, or when this node began to wait for a report. `None`
    /// if it does not wait.
    waiting_since: Option<MonoMs>,
    /// The offer whose timer was started last, and when it ends.
    timer: Option<(OfferId, MonoMs)>,
    /// When the driver was last advised where to wait.
    advised_at: Option<WallMs>,
    /// The offer whose cancelled trip the driver has driven last, and when that ends at the latest.
    late_ride: Option<(OfferId, MonoMs)>,
}

#[derive(Debug, Default)]
pub(crate) struct DriverPresence {
    drivers: Mutex<BTreeMap<DriverId, Entry>>,
}

impl DriverPresence {
    /// Stores a session that its node reports. Of those with recent reports, the newest epoch wins.
    pub(super) fn attach_session(&self, driver: DriverId, session: Session, now: MonoMs) {
        let mut drivers = self.drivers.lock();
        let entry = drivers.entry(driver).or_default();
        let is_superseded = |(known, reported): (Session, MonoMs)| {
            known <= session || now.since(reported) >= SESSION_TTL_MS
        };
        if entry.session.is_none_or(is_superseded) {
            entry.session = Some((session, now));
        }
    }

    /// Removes a session that has ended, unless a newer one has replaced it.
    pub(crate) fn detach_session(&self, driver: DriverId, session: Session) {
        if let Some(entry) = self.drivers.lock().get_mut(&driver)
            && entry.session.is_some_and(|(known, _)| known == session)
        {
            entry.session = None;
        }
    }

    /// Removes drivers whose partition has another leader. Sockets and cells send their part to the
    /// new leader.
    pub(crate) fn remove_where(&self, matches: impl Fn(&DriverId) -> bool) {
        self.drivers.lock().retain(|driver, _| !matches(driver));
    }

    pub(crate) fn session(&self, driver: DriverId) -> Option<Session> {
        self.drivers.lock().get(&driver)?.session.map(|(session, _)| session)
    }

    /// Returns true if a node has reported a socket of the driver lately, and not its end.
    pub(super) fn has_live_session(&self, driver: DriverId, now: MonoMs) -> bool {
        let session = self.drivers.lock().get(&driver).and_then(|entry| entry.session);
        session.is_some_and(|(_, reported)| now.since(reported) < SESSION_TTL_MS)
    }

    /// Stores where a driver was seen. If two ring keys report the driver, returns which of them
    /// counts.
    pub(super) fn record_sighting(
        &self,
        ring_key: u64,
        sighting: Sighting,
        now: MonoMs,
    ) -> Option<Conflict> {
        let Sighting { driver, point, at, quality } = sighting;
        let mut drivers = self.drivers.lock();
        let entry = drivers.entry(driver).or_default();
        entry.waiting_since = Some(now);
        let seen = &mut entry.seen;
        let before = seen.filter(|before| before.ring_key != ring_key);
        if let Some(before) = before
            && now.since(before.reported_at) < REORDER_WINDOW_MS
        {
            let known = before.sighting;
            if at < known.at {
                return Some(Conflict::Left(ring_key, known.at));
            }
            if point != known.point
                && quality::keep(known.quality, quality, at.since(known.at)).is_some()
            {
                return Some(Conflict::Stays(before.ring_key));
            }
        }
        *seen = Some(Report { ring_key, sighting, reported_at: now });
        // The same fix gets another ring key when its cell is split or merged. The former cell
        // hands its drivers over and closes by itself. Telling it to forget them would lose them if
        // the change were reversed at once: each cell would then remove the drivers of the other.
        let has_moved =
            |before: &Report| (before.sighting.point, before.sighting.at) != (point, at);
        before.filter(has_moved).map(|before| Conflict::Left(before.ring_key, at))
    }

    /// Begins to wait for a report about a driver, unless this node already waits.
    pub(super) fn expect_position(&self, driver: DriverId, now: MonoMs) {
        self.drivers.lock().entry(driver).or_default().waiting_since.get_or_insert(now);
    }

    /// Does the same for a driver on duty whose status was `before`. Off duty and during a ride, a
    /// driver need not send positions, so this node waits anew after either.
    pub(super) fn expect_position_after(
        &self,
        before: Option<DriverStatus>,
        driver: DriverId,
        now: MonoMs,
    ) {
        if matches!(before, Some(DriverStatus::Offline | DriverStatus::Accepted)) {
            self.drivers.lock().entry(driver).or_default().waiting_since = Some(now);
        } else {
            self.expect_position(driver, now);
        }
    }

    /// Returns at most `max` drivers without a report for this long, and no longer waits for them.
    pub(super) fn take_silent(&self, now: MonoMs, for_ms: u64, max: usize) -> Vec<DriverId> {
        let mut drivers = self.drivers.lock();
        let silent = drivers.iter_mut().filter_map(|(driver, entry)| {
            entry
                .waiting_since
                .take_if(|waiting_since| now.since(*waiting_since) >= for_ms)
                .map(|_| *driver)
        });
        silent.take(max).collect()
    }

    /// Stores the progress of a job, and forgets the offers that are no jobs any more. Returns
    /// false if this or a later progress was known.
    pub(super) fn set_progress(
        &self,
        driver: DriverId,
        offer: OfferId,
        progress: Progress,
        is_job: impl Fn(OfferId) -> bool,
    ) -> bool {
        let mut drivers = self.drivers.lock();
        let jobs = &mut drivers.entry(driver).or_default().jobs;
        let is_later =
            |known: Option<Progress>| known.is_some_and(|it| it.sequence >= progress.sequence);
        if !is_job(offer) || jobs.iter().any(|(of, known)| *of == offer && is_later(*known)) {
            return false;
        }
        jobs.retain(|(of, _)| *of != offer && is_job(*of));
        jobs.push((offer, Some(progress)));
        true
    }

    /// Returns what is known of the progress of a job.
    pub(super) fn progress(&self, driver: DriverId, offer: OfferId) -> Option<Progress> {
        self.drivers.lock().get(&driver)?.jobs.iter().find(|(of, _)| *of == offer)?.1
    }

    /// Stores that the trip of a job is being queried. Returns false if it is already, or has
    /// responded.
    pub(super) fn expect_progress(&self, driver: DriverId, offer: OfferId) -> bool {
        let mut drivers = self.drivers.lock();
        let jobs = &mut drivers.entry(driver).or_default().jobs;
        let is_unknown = jobs.iter().all(|(of, _)| *of != offer);
        jobs.extend(is_unknown.then_some((offer, None)));
        is_unknown
    }

    /// Removes what [`expect_progress`](Self::expect_progress) stored, if the trip has not
    /// responded.
    pub(super) fn forget_pending(&self, driver: DriverId, offer: OfferId) {
        if let Some(entry) = self.drivers.lock().get_mut(&driver) {
            entry.jobs.retain(|job| *job != (offer, None));
        }
    }

    /// Stores when a driver's late ride ends. That time only falls, so a delayed report cannot undo
    /// the end.
    pub(super) fn set_late_ride(&self, driver: DriverId, offer: OfferId, until: MonoMs) {
        let mut drivers = self.drivers.lock();
        let known = &mut drivers.entry(driver).or_default().late_ride;
        let earlier = known.filter(|(of, _)| *of == offer).map_or(until, |(_, it)| it.min(until));
        *known = Some((offer, earlier));
    }

    /// Returns true if a driver has the rider of a cancelled trip aboard.
    pub(super) fn has_late_ride(&self, driver: DriverId, now: MonoMs) -> bool {
        let known = self.drivers.lock().get(&driver).and_then(|entry| entry.late_ride);
        known.is_some_and(|(_, until)| now < until)
    }

    /// Stores when the time to respond to an offer ends.
    pub(super) fn set_timer(&self, driver: DriverId, offer: OfferId, ends_at: MonoMs) {
        self.drivers.lock().entry(driver).or_default().timer = Some((offer, ends_at));
    }

    /// Returns the time left to respond to an offer, in milliseconds. `None` if this node has
    /// started no timer for it.
    pub(super) fn left_ms(&self, driver: DriverId, offer: OfferId, now: MonoMs) -> Option<u64> {
        let (timed, ends_at) = self.drivers.lock().get(&driver)?.timer?;
        (timed == offer).then(|| ends_at.since(now))
    }

    /// Stores that a driver gets advice now. Returns false if they have had some since
    /// `rested_before`.
    pub(super) fn note_advice(&self, driver: DriverId, rested_before: WallMs, now: WallMs) -> bool {
        let mut drivers = self.drivers.lock();
        let advised_at = &mut drivers.entry(driver).or_default().advised_at;
        let is_rested = advised_at.is_none_or(|at| at < rested_before);
        if is_rested {
            *advised_at = Some(now);
        }
        is_rested
    }

    pub(super) fn advised_at(&self, driver: DriverId) -> Option<WallMs> {
        self.drivers.lock().get(&driver)?.advised_at
    }

    /// Returns the last report of a cell. It outlasts the cell's own entry, and the driver's ride.
    pub(crate) fn last_sighting(&self, driver: DriverId) -> Option<Sighting> {
        Some(self.drivers.lock().get(&driver)?.seen?.sighting)
    }

    pub(super) fn ring_key(&self, driver: DriverId) -> Option<u64> {
        Some(self.drivers.lock().get(&driver)?.seen?.ring_key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Conflict::Left;
    use proto::NodeId;

    fn sighting(driver: DriverId, at_ms: u64) -> Sighting {
        Sighting { driver, point: samples::point(), at: WallMs(at_ms), quality: Default::default() }
    }

    #[test]
    fn the_socket_of_a_dead_node_hides_no_new_one_even_if_its_clock_was_ahead() {
        let presence = DriverPresence::default();
        let dee = DriverId::from_raw(9);
        let session = |epoch, node| Session { epoch, node: NodeId(node), connection: 1 };
        let ahead = session(600_000, 1);
        let new = session(1, 2);
        let reported = |session, now| {
            presence.attach_session(dee, session, MonoMs(now));
            presence.session(dee)
        };
        assert_eq!(reported(new, 0), Some(new));
        assert_eq!(reported(ahead, 1), Some(ahead));
        assert_eq!(reported(ahead, 5_000), Some(ahead));
        assert_eq!(reported(new, 4_999 + SESSION_TTL_MS), Some(ahead), "its node may live");
        assert_eq!(reported(new, 5_000 + SESSION_TTL_MS), Some(new));
        presence.detach_session(dee, ahead);
        assert_eq!(presence.session(dee), Some(new));
        presence.detach_session(dee, new);
        assert_eq!(presence.session(dee), None);
    }

    #[test]
    fn of_two_cells_that_have_a_driver_the_one_behind_is_told() {
        let presence = DriverPresence::default();
        let dee = DriverId::from_raw(9);
        let west = 1;
        let east = 2;
        let now = MonoMs(0);
        let report = |cell, at, now| presence.record_sighting(cell, sighting(dee, at), now);
        assert_eq!(report(west, 10, now), None);
        assert_eq!(report(west, 11, now), None);
        assert_eq!(report(east, 12, now), Some(Left(west, WallMs(12))), "the driver moved");
        assert_eq!(report(west, 11, now), Some(Left(west, WallMs(12))), "it was late");
        assert_eq!(presence.ring_key(dee), Some(east));
        assert_eq!(report(west, 13, now), Some(Left(east, WallMs(13))), "the driver came back");
        assert_eq!(presence.ring_key(dee), Some(west));
        // The phone's clock was put back, and the driver moved.
        assert_eq!(report(east, 5, MonoMs(REORDER_WINDOW_MS - 1)), Some(Left(east, WallMs(13))));
        assert_eq!(report(east, 6, MonoMs(REORDER_WINDOW_MS)), Some(Left(west, WallMs(6))));
        assert_eq!(presence.ring_key(dee), Some(east));
    }

    #[test]
    fn cells_that_are_split_and_merged_do_not_remove_each_others_drivers() {
        let presence = DriverPresence::default();
        let dee = DriverId::from_raw(9);
        let [parent, child] = [1, 2];
        for cell in [child, parent, child] {
            assert_eq!(presence.record_sighting(cell, sighting(dee, 10), MonoMs(0)), None);
            assert_eq!(presence.ring_key(dee), Some(cell));
        }
    }

    #[test]
    fn a_driver_is_silent_once_if_no_cell_has_reported_them_for_long_enough() {
        let presence = DriverPresence::default();
        let [ann, dee] = [1, 2].map(DriverId::from_raw);
        let silent = |now, max| presence.take_silent(MonoMs(now), 100, max);
        presence.expect_position(ann, MonoMs(10));
        presence.expect_position(dee, MonoMs(10));
        presence.expect_position(dee, MonoMs(90));
        assert_eq!(silent(109, 9), []);
        presence.record_sighting(7, sighting(ann, 1), MonoMs(50));
        assert_eq!(silent(149, 9), [dee]);
        presence.expect_position(dee, MonoMs(149));
        assert_eq!(silent(250, 1), [ann], "one at a time");
        assert_eq!((silent(250, 1), silent(999, 9)), (vec![dee], vec![]));
    }

    #[test]
    fn a_driver_who_was_off_duty_or_on_a_ride_has_the_whole_time_for_a_position() {
        let presence = DriverPresence::default();
        let dee = DriverId::from_raw(9);
        let is_silent = |before| {
            presence.record_sighting(7, sighting(dee, 1), MonoMs(0));
            presence.expect_position_after(Some(before), dee, MonoMs(99));
            presence.take_silent(MonoMs(100), 100, 9) == [dee]
        };
        assert!(!is_silent(DriverStatus::Offline), "their phone was silent during the break");
        assert!(!is_silent(DriverStatus::Accepted), "or had no network during the ride");
        assert!(is_silent(DriverStatus::Free) && is_silent(DriverStatus::Offered));
    }

    #[test]
    fn the_time_left_of_an_offer_follows_the_timer_of_this_node() {
        let presence = DriverPresence::default();
        let dee = DriverId::from_raw(9);
        let offer = |n| OfferId::generate(proto::Slot(1), WallMs(0), n);
        assert_eq!(presence.left_ms(dee, offer(1), MonoMs(7)), None);
        presence.set_timer(dee, offer(1), MonoMs(15_007));
        let left_ms = [7, 5_007, 16_000].map(|now| presence.left_ms(dee, offer(1), MonoMs(now)));
        assert_eq!(left_ms, [Some(15_000), Some(10_000), Some(0)]);
        assert_eq!(presence.left_ms(dee, offer(2), MonoMs(7)), None, "another offer");
    }

    #[test]
    fn a_trip_is_queried_until_it_responds_and_its_latest_progress_counts() {
        let (presence, dee) = (DriverPresence::default(), samples::dee());
        let offer = |n| samples::nth_offer(n).id;
        assert!(presence.expect_progress(dee, offer(1)));
        assert!(!presence.expect_progress(dee, offer(1)), "already queried");
        presence.forget_pending(dee, offer(1));
        assert!(presence.expect_progress(dee, offer(1)), "the trip did not respond");

        let step =
            |sequence| Progress { sequence, ..samples::trip(&samples::nth_offer(1)).progress() };
        assert!(presence.set_progress(dee, offer(1), step(3), |_| true));
        assert!(!presence.set_progress(dee, offer(1), step(3), |_| true), "this is known");
        assert!(!presence.set_progress(dee, offer(1), step(2), |_| true), "this is late");
        presence.forget_pending(dee, offer(1));
        assert_eq!(
            (presence.progress(dee, offer(1)), presence.expect_progress(dee, offer(1))),
            (Some(step(3)), false)
        );

        assert!(presence.set_progress(dee, offer(2), step(1), |of| of == offer(2)));
        assert!(!presence.set_progress(dee, offer(1), step(4), |of| of == offer(2)));
        assert_eq!(presence.progress(dee, offer(1)), None, "that job has ended");
    }
}
