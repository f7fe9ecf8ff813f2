//! Trips on drivers' phones: what the region does in an exchange with a phone, and which version of
//! a trip wins. If a region loses its disks, another one takes the trips back from the phones.
//!
//! The leader of the driver's partition considers the trips whose keys the phone sends, and the
//! trips that the driver is bound to here. [`decide`] returns the next step for one of them:
//!
//! | the phone has | region: under way | region: over | region: unknown |
//! |---|---|---|---|
//! | this version | nothing | finish | get |
//! | older versions only | store | finish | get |
//! | a version with a step or edit that is unknown here | get | finish | get |
//! | no key | get | nothing | get |
//!
//! After `get`, the phone sends all values of the trip:
//!
//! | among the values is | region: under way | region: unknown |
//! |---|---|---|
//! | the end of the trip | settle | give up |
//! | a version with a step or edit that is unknown here | restore | restore |
//! | neither | store | give up |
//!
//! An unknown trip that is too old to come back is given up at once. So a leftover copy, which may
//! not even open any more, neither binds the driver nor stays on the phone.
//!
//! # Versions
//!
//! [`join`] is the maximum of a total order, so neither order nor repetition changes its result.
//! Each step makes a trip longer, so a version loses against all that follow from it. A region
//! never returns to fewer steps. So a region and the number of its step name one step for ever.
//!
//! An *edit* changes a ride without a step, as a new price or note does. It ranks below all steps. So if two regions
//! have the same trip, and one takes a step while the other makes an edit, the edit is lost.

use crate::rides::trip::ended;
use proto::record::payments::AllowanceUsed;
use proto::record::phone_backup::{Backup, BackupKey, RideCopy, Version};
use proto::record::rides::trail::Meter;
use proto::record::wallet::Wallet;
use proto::record::{Booking, BookingState, Driver, OfferState, Rider, Trip};
use proto::{TripId, WallMs, codec};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// How long after its assignment a trip can come back from a phone, in milliseconds: 24 hours.
pub const RESTORABLE_MS: u64 = 24 * 60 * 60 * 1_000;
/// More than the clocks of two nodes can differ, in milliseconds: an hour.
const CLOCK_SKEW_MAX_MS: u64 = 60 * 60 * 1_000;

/// What the region knows of a trip, in its state or in its archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RegionTrip {
    /// Nothing.
    Unknown,
    /// The trip is under way, at this version.
    UnderWay(Version),
    /// The trip has ended, at this version.
    Over(Version),
}

/// What the phone has said. Keys of other trips are skipped.
#[derive(Debug, Clone, Copy)]
pub struct OnPhone<'a> {
    /// The keys of trips under way. A phone skips a trip whose end it has, also if it still has
    /// earlier versions. Otherwise a region at an earlier version would let the trip go on.
    pub keys: &'a [BackupKey],
    /// The keys of the values that the phone has sent. `None` if the trip's values were not
    /// requested yet.
    pub values: Option<&'a [BackupKey]>,
}

/// The next step for a trip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// The phone has what it needs.
    Nothing,
    /// The phone sends all values of the trip.
    Get,
    /// The phone stores the region's version, and then deletes these keys.
    Store {
        /// Other versions.
        delete: Vec<BackupKey>,
    },
    /// The phone stores how the trip has ended, and then deletes these keys.
    Finish {
        /// Versions from before the end.
        delete: Vec<BackupKey>,
    },
    /// The region takes the trip back, or joins both versions. After that, call [`decide`] with an
    /// empty list of values. If the region's version has won, it would otherwise decide the same.
    Restore {
        /// The key of the value.
        from: BackupKey,
    },
    /// The region ends the trip as another one has ended it.
    Settle {
        /// The key of the value.
        from: BackupKey,
    },
    /// Nobody has the trip under way. If the driver is bound to it, the region releases them. If
    /// they are bound to another trip, that one goes on.
    GiveUp {
        /// Versions that nobody needs any more.
        delete: Vec<BackupKey>,
    },
}

/// Returns the next step for a trip: see the tables above.
pub fn decide(trip: TripId, phone: OnPhone<'_>, known: &RegionTrip, now: WallMs) -> Step {
    let of_trip = |key: &&BackupKey| key.trip == trip;
    let sent: Vec<&BackupKey> = phone.values.into_iter().flatten().filter(of_trip).collect();
    let all = phone.keys.iter().filter(of_trip).chain(sent.iter().copied());
    let (ended, live): (BTreeSet<&BackupKey>, BTreeSet<&BackupKey>) = all.partition(|key| key.over);
    let others = |version: Option<&Version>| -> Vec<BackupKey> {
        let other = |key: &&BackupKey| Some(&key.version) != version;
        live.iter().copied().filter(other).cloned().collect()
    };
    let latest = |wanted: &dyn Fn(&BackupKey) -> bool| {
        let found = sent.iter().copied().filter(|key| wanted(key));
        found.max_by_key(|key| (key.version.last(), key.version.last_edit)).cloned()
    };
    match known {
        RegionTrip::Over(_) if live.is_empty() => Step::Nothing,
        RegionTrip::Over(_) => Step::Finish { delete: others(None) },
        RegionTrip::UnderWay(ours) => {
            let is_news = |key: &BackupKey| !key.over && !ours.has(&key.version);
            let needs_copies =
                live.is_empty() || !ended.is_empty() || live.iter().any(|key| is_news(key));
            if needs_copies && phone.values.is_none() {
                return Step::Get;
            }
            if let Some(from) = latest(&|key| key.over) {
                return Step::Settle { from };
            }
            if let Some(from) = latest(&is_news) {
                return Step::Restore { from };
            }
            let delete = others(Some(ours));
            let has_ours = live.iter().any(|key| key.version == *ours);
            if has_ours && delete.is_empty() { Step::Nothing } else { Step::Store { delete } }
        }
        RegionTrip::Unknown if now.since(trip.created_at()) > RESTORABLE_MS + CLOCK_SKEW_MAX_MS => {
            Step::GiveUp { delete: others(None) }
        }
        RegionTrip::Unknown if phone.values.is_none() => Step::Get,
        RegionTrip::Unknown if !ended.is_empty() => Step::GiveUp { delete: others(None) },
        RegionTrip::Unknown => match latest(&|key| !key.over) {
            Some(from) => Step::Restore { from },
            None => Step::GiveUp { delete: Vec::new() },
        },
    }
}

/// The version that wins a join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Winner {
    /// The region's version.
    Ours,
    /// The phone's version.
    Theirs,
}

/// Returns which version of a trip under way wins: the one with more steps, then the one with the
/// later state, then the one whose steps have the greater encoding, and then the one with the later edit.
pub fn join(ours: &Trip, theirs: &Trip) -> Winner {
    let rank = |trip: &Trip| {
        (trip.transitions.len(), trip.state, codec::encode(&trip.transitions), trip.last_edit)
    };
    if rank(theirs) > rank(ours) { Winner::Theirs } else { Winner::Ours }
}

/// Replaces a trip with the version that has won a join. What only this region knows stays: its meters, the wrong
/// codes that it has counted, and who collects the fare here.
pub fn adopt(ours: &mut Trip, theirs: Trip) {
    let old = std::mem::replace(ours, theirs);
    ours.quote.is_accepted &= old.quote.is_accepted || ours.collection == old.collection;
    (ours.meter, ours.live, ours.collection) = (old.meter, old.live, old.collection);
    if let Some((code, old)) = ours.code.as_mut().zip(old.code) {
        code.wrong = code.wrong.max(old.wrong);
    }
    if let Some((handover, old)) = ours.handover.as_mut().zip(old.handover) {
        handover.wrong = handover.wrong.max(old.wrong);
    }
}

/// Returns true if a rider can't go on with a trip that a phone brings back. It is too old, or one
/// of the rider's other trips is later or the same.
pub fn is_outdated(trip: TripId, mut others: impl Iterator<Item = TripId>, now: WallMs) -> bool {
    // Ids of different regions do not sort by time.
    let creation = |trip: TripId| (trip.created_at(), trip);
    now.since(trip.created_at()) > RESTORABLE_MS
        || others.any(|other| creation(other) >= creation(trip))
}

/// Returns what a phone stores of a trip's rider, booking and trip. Money and ratings belong to
/// the region, and the phone has the trail itself. A copy is the same whichever region makes it.
pub fn ride_copy(rider: Rider, mut booking: Booking, trip: Trip) -> RideCopy {
    let rider = Rider {
        active: None,
        owed: None,
        unpaid: Vec::new(),
        earnings: Vec::new(),
        allowance_used: AllowanceUsed::default(),
        tipped: Vec::new(),
        scheduled: Vec::new(),
        beside: Vec::new(),
        wallet: Wallet::default(),
        ..rider
    };
    booking.offers.retain(|(_, state)| *state == OfferState::Accepted);
    let trip =
        Trip { region: trip.id.region(), meter: Meter::default(), live: Meter::default(), ..trip };
    RideCopy { rider, booking, trip }
}

/// Returns the content of a phone's copy. `None` if the trip is under way, and its driver is not known.
pub fn value(ride: RideCopy, driver: Option<Driver>) -> Option<Backup> {
    if ride.trip.state.is_over() {
        return Some(Backup::Over(ended(&ride.trip)));
    }
    Some(Backup::UnderWay { driver: Box::new(driver_copy(driver?)), ride: Box::new(ride) })
}

/// Returns what a phone stores of its driver.
pub fn driver_copy(driver: Driver) -> Driver {
    Driver {
        jobs: Vec::new(),
        order: Vec::new(),
        outcomes: VecDeque::new(),
        rated: VecDeque::new(),
        balances: BTreeMap::new(),
        holds: Vec::new(),
        tipped: VecDeque::new(),
        adjustments: 0,
        ..driver
    }
}

/// Returns true if a copy has one ride under way, whose records name each other.
pub fn is_consistent(copy: &RideCopy) -> bool {
    let RideCopy { rider, booking, trip } = copy;
    let Trip { id, offer, driver, .. } = *trip;
    let offers = booking.offers.iter().map(|(offer, _)| (offer.id, offer.driver));
    !trip.state.is_over()
        && trip.transitions.last().is_some_and(|last| last.to == trip.state)
        && (trip.rider, trip.booking) == (rider.id, booking.id)
        && booking.rider == rider.id
        && booking.state == BookingState::Assigned { offer, driver, trip: id }
        && booking.trip == Some(id)
        && offers.eq([(offer, driver)])
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRIP: &str = "trp_0G000000000000000000000000";

    fn keys(versions: &str) -> Vec<BackupKey> {
        let key = |version: &str| format!("{TRIP}@{version}").parse().unwrap();
        versions.split_whitespace().map(key).collect()
    }

    /// Returns the step for the keys of a phone, and for the values that it has sent, if any.
    fn step(listed: &str, sent: Option<&str>, known: &str) -> Step {
        let listed = keys(listed);
        let sent = sent.map(keys);
        let phone = OnPhone { keys: &listed, values: sent.as_deref() };
        let known = match keys(known).pop() {
            None => RegionTrip::Unknown,
            Some(BackupKey { version, over: true, .. }) => RegionTrip::Over(version),
            Some(BackupKey { version, .. }) => RegionTrip::UnderWay(version),
        };
        decide(TRIP.parse().unwrap(), phone, &known, WallMs(0))
    }

    fn give_up(delete: &str) -> Step {
        Step::GiveUp { delete: keys(delete) }
    }

    fn store(delete: &str) -> Step {
        Step::Store { delete: keys(delete) }
    }

    fn restore(from: &str) -> Step {
        Step::Restore { from: keys(from).remove(0) }
    }

    #[test]
    fn a_phone_gets_what_it_lacks() {
        assert_eq!(step("1.2", None, "1.2"), Step::Nothing);
        assert_eq!(step("1.1", None, "1.2"), store("1.1"));
        assert_eq!(step("1.1 1.2", None, "1.2"), store("1.1"), "it stopped before the deletion");
        assert_eq!(step("1.1", None, "1.1-2.3"), store("1.1"));
        let finish = |delete| Step::Finish { delete: keys(delete) };
        assert_eq!(step("1.3", None, "1.4+over"), finish("1.3"));
        assert_eq!(step("1.1-2.3", None, "1.4+over"), finish("1.1-2.3"), "no end is undone");
        assert_eq!(step("", None, "1.4+over"), Step::Nothing, "the driver is about to be released");
    }

    #[test]
    fn a_region_gets_what_it_lacks() {
        assert_eq!(step("1.3", None, ""), Step::Get);
        assert_eq!(step("1.3", Some("1.3"), ""), restore("1.3"));
        assert_eq!(step("1.2 1.3", Some("1.2 1.3"), ""), restore("1.3"));
        assert_eq!(step("1.1-2.3", None, "1.2"), Step::Get);
        assert_eq!(step("1.1-2.3", Some("1.1-2.3"), "1.2"), restore("1.1-2.3"));
        // The region has joined both versions.
        assert_eq!(step("1.1-2.3", Some(""), "1.1-2.3"), Step::Nothing);
        assert_eq!(step("1.1-2.3", Some(""), "1.4"), store("1.1-2.3"));
    }

    #[test]
    fn an_edit_is_news_until_the_next_step() {
        assert_eq!(step("1.3", None, "1.3~7.1"), store("1.3"));
        assert_eq!(step("1.3~7.1", None, "1.3"), Step::Get);
        assert_eq!(step("1.3~7.1 1.3~10.1", Some("1.3~10.1 1.3~7.1"), "1.3"), restore("1.3~10.1"));
        assert_eq!(step("1.3~7.1", None, "1.4"), store("1.3~7.1"));
    }

    #[test]
    fn a_region_hears_of_ends_and_of_lost_phones() {
        let settle = Step::Settle { from: keys("1.3-2.4+over").remove(0) };
        assert_eq!(step("", None, "1.3"), Step::Get);
        assert_eq!(step("", Some("1.3-2.4+over"), "1.3"), settle);
        assert_eq!(step("1.3", Some("1.3 1.3-2.4+over"), "1.3"), settle);
        assert_eq!(step("", Some(""), "1.3"), store(""), "a new phone");
        assert_eq!(step("", Some("1.2"), "1.3"), store("1.2"));
        assert_eq!(step("", Some("1.3-2.4"), "1.3"), restore("1.3-2.4"));
        // The leader stopped after it had bound the driver.
        assert_eq!(step("", None, ""), Step::Get);
        assert_eq!(step("", Some(""), ""), give_up(""));
        assert_eq!(step("", Some("1.4+over"), ""), give_up(""));
        assert_eq!(step("1.3", Some("1.3 1.4+over"), ""), give_up("1.3"));
        assert_eq!(step("1.3", Some(""), ""), give_up(""), "the phone may find the value later");
    }

    #[test]
    fn a_copy_that_is_too_old_leaves_the_phone_and_binds_nobody() {
        let trip: TripId = TRIP.parse().unwrap();
        let old = keys("1.2 1.3");
        let after = |ms| {
            decide(trip, OnPhone { keys: &old, values: None }, &RegionTrip::Unknown, WallMs(ms))
        };
        // Until then, the state machine decides, because it has the time of the log.
        assert_eq!(after(RESTORABLE_MS + CLOCK_SKEW_MAX_MS), Step::Get);
        assert_eq!(after(RESTORABLE_MS + CLOCK_SKEW_MAX_MS + 1), give_up("1.2 1.3"));
    }

    #[test]
    fn keys_of_other_trips_do_not_count() {
        let other = keys("1.3");
        let phone = OnPhone { keys: &other, values: Some(&other) };
        let trip = TripId::from_raw(7);
        assert_eq!(decide(trip, phone, &RegionTrip::Unknown, WallMs(0)), give_up(""));
    }

    #[test]
    fn the_time_of_an_id_decides_which_trip_is_later() {
        let trip = |region: u16, ms| {
            let region = proto::RegionId::new(region).unwrap();
            TripId::generate(proto::Slot(1), WallMs(ms), 0).made_in(region)
        };
        let is_outdated = |others: &[TripId], now| {
            is_outdated(trip(2, 1_000), others.iter().copied(), WallMs(now))
        };
        assert!(!is_outdated(&[], 1_000 + RESTORABLE_MS));
        assert!(is_outdated(&[], 1_001 + RESTORABLE_MS));
        assert!(!is_outdated(&[trip(3, 999)], 2_000));
        assert!(is_outdated(&[trip(1, 1_001)], 2_000));
        assert!(is_outdated(&[trip(2, 1_000)], 2_000), "the trip itself, which has ended");
    }
}
