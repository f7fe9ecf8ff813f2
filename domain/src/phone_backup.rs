//! Each driver's phone keeps a backup of its trips, from which another region can restore them
//! after an outage. This module decides how a region and a phone synchronise, and which version of
//! a trip wins. The phone is a key-value store: a key names a trip and its version, and the value
//! is the encrypted copy.
//!
//! The leader of the driver's partition checks each trip whose keys the phone sends, and each trip
//! for which the driver is reserved here. [`decide`] returns the next [`Step`] for one trip:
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
//! If an unknown trip is too old to restore, the region gives up at once: it releases the driver,
//! and the phone deletes the copy. The region skips `get`, because it may no longer be able to
//! decrypt the values.
//!
//! # Versions
//!
//! [`join`] picks the maximum of a total order, so merging is commutative and idempotent. Each trip
//! step appends a transition, so a version loses against all its descendants. A region never goes
//! back to a version with fewer steps, so a region id and a sequence number identify a step
//! uniquely.
//!
//! An *edit* changes a ride without a step, as a new price or note does. It ranks below all steps.
//! So if two regions have the same trip, and one takes a step while the other makes an edit, the
//! edit is lost.

use crate::rides::trip::ended;
use proto::record::payments::AllowanceUsed;
use proto::record::phone_backup::{Backup, BackupKey, RideCopy, Version};
use proto::record::rides::trail::Meter;
use proto::record::rides::trip::PickupNotes;
use proto::record::wallet::Wallet;
use proto::record::{Booking, BookingState, Driver, OfferState, Rider, Trip};
use proto::{TripId, WallMs, codec};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// How long after its assignment a trip can be restored from the driver's phone, in milliseconds:
/// 24 hours.
pub const RESTORABLE_MS: u64 = 24 * 60 * 60 * 1_000;
/// An upper bound on the clock skew between two nodes, in milliseconds: an hour.
const CLOCK_SKEW_MAX_MS: u64 = 60 * 60 * 1_000;

/// What the region knows of a trip, in its state or in its archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RegionTrip {
    /// The region has no record of the trip.
    Unknown,
    /// The trip is under way, at this version.
    UnderWay(Version),
    /// The trip has ended, at this version.
    Over(Version),
}

/// The keys and values that a phone has sent. [`decide`] ignores those of other trips.
#[derive(Debug, Clone, Copy)]
pub struct PhoneReport<'a> {
    /// The keys of trips under way. Once a phone knows that a trip has ended, it omits all keys of
    /// that trip, so that the region asks for the values and learns of the end. If the phone listed
    /// an old key, a region with that same version would let the trip go on.
    pub keys: &'a [BackupKey],
    /// The keys of the values that the phone has sent. `None` if the trip's values were not
    /// requested yet.
    pub values: Option<&'a [BackupKey]>,
}

/// The next action that synchronises a trip between the region and the driver's phone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// The phone is up to date.
    Nothing,
    /// The phone sends all its copies of the trip.
    Get,
    /// The phone stores the region's version, and then deletes these keys.
    Store {
        /// The phone's other versions of the trip.
        delete: Vec<BackupKey>,
    },
    /// The phone stores how the trip has ended, and then deletes these keys.
    Finish {
        /// Versions from before the trip ended.
        delete: Vec<BackupKey>,
    },
    /// The region restores the trip from the phone's copy, or merges that copy with its own. Then
    /// call [`decide`] again with an empty list of values. Otherwise a copy that lost the merge
    /// would still look new, and `decide` would return `Restore` for ever.
    Restore {
        /// The key of the copy to restore.
        from: BackupKey,
    },
    /// Another region has ended the trip, so this region ends its own copy.
    Settle {
        /// The key of the copy that records the trip's end.
        from: BackupKey,
    },
    /// The trip cannot be restored. If the driver is reserved for it, the region releases them.
    /// Their other trips go on.
    GiveUp {
        /// Versions that nobody needs any more.
        delete: Vec<BackupKey>,
    },
}

/// Compares the phone's and the region's versions of a trip, and returns the next action to
/// synchronise them. See the module's tables.
pub fn decide(trip: TripId, phone: PhoneReport<'_>, known: &RegionTrip, now: WallMs) -> Step {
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
            let is_unseen = |key: &BackupKey| !key.over && !ours.has(&key.version);
            let needs_copies =
                live.is_empty() || !ended.is_empty() || live.iter().any(|key| is_unseen(key));
            if needs_copies && phone.values.is_none() {
                return Step::Get;
            }
            if let Some(from) = latest(&|key| key.over) {
                return Step::Settle { from };
            }
            if let Some(from) = latest(&is_unseen) {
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

/// Which of two versions of a trip is kept when they are merged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Winner {
    /// The region's version.
    Ours,
    /// The phone's version.
    Theirs,
}

/// Returns which version of a trip under way wins. The version with more transitions wins. Ties are
/// broken by the state, then by the transitions' encoded bytes, and then by the last edit.
pub fn join(ours: &Trip, theirs: &Trip) -> Winner {
    let rank = |trip: &Trip| {
        (trip.transitions.len(), trip.state, codec::encode(&trip.transitions), trip.last_edit)
    };
    if rank(theirs) > rank(ours) { Winner::Theirs } else { Winner::Ours }
}

/// Replaces a trip with the phone's version, after that has won in [`join`]. Keeps what only this
/// region knows: the measured distances, the counts of wrong PINs, and who collects the fare here.
pub fn adopt(ours: &mut Trip, theirs: Trip) {
    let old = std::mem::replace(ours, theirs);
    ours.quote.is_accepted &= old.quote.is_accepted || ours.collection == old.collection;
    (ours.meter, ours.live, ours.collection) = (old.meter, old.live, old.collection);
    ours.pickup_notes = old.pickup_notes;
    if let Some((code, old)) = ours.code.as_mut().zip(old.code) {
        code.wrong = code.wrong.max(old.wrong);
    }
    if let Some((handover, old)) = ours.handover.as_mut().zip(old.handover) {
        handover.wrong = handover.wrong.max(old.wrong);
    }
}

/// Returns true if it is too late to restore a trip: the trip is too old, or the rider has already
/// had this trip or a later one. `others` are the rider's known trips.
pub fn is_outdated(trip: TripId, mut others: impl Iterator<Item = TripId>, now: WallMs) -> bool {
    // Compare creation times first, because ids from different regions do not sort by time.
    let creation = |trip: TripId| (trip.created_at(), trip);
    now.since(trip.created_at()) > RESTORABLE_MS
        || others.any(|other| creation(other) >= creation(trip))
}

/// Returns the rider, booking and trip as a phone stores them. It leaves out money and unsent
/// ratings, which stay in the region, and measured distances, because the phone records the
/// positions itself. All regions make the same copy.
pub fn ride_copy(rider: Rider, mut booking: Booking, trip: Trip) -> RideCopy {
    let rider = Rider {
        active: None,
        owed: None,
        unpaid: Vec::new(),
        earnings: Vec::new(),
        allowance_used: AllowanceUsed::default(),
        tipped: Vec::new(),
        lost_trips: None,
        history_start: None,
        scheduled: Vec::new(),
        beside: Vec::new(),
        wallet: Wallet::default(),
        ..rider
    };
    booking.offers.retain(|(_, state)| *state == OfferState::Accepted);
    // The other notes change without a new version, so regions would disagree about them.
    let follows_lost_car = trip.notes().follows_lost_car;
    let notes = PickupNotes { follows_lost_car, ..PickupNotes::default() };
    let trip = Trip {
        region: trip.id.region(),
        meter: Meter::default(),
        live: Meter::default(),
        pickup_notes: follows_lost_car.then_some(notes),
        ..trip
    };
    RideCopy { rider, booking, trip }
}

/// Returns the backup that a phone stores for a ride. A trip under way needs `driver`, and yields
/// `None` without it.
pub fn value(ride: RideCopy, driver: Option<Driver>) -> Option<Backup> {
    if ride.trip.state.is_over() {
        return Some(Backup::Over(ended(&ride.trip)));
    }
    Some(Backup::UnderWay { driver: Box::new(driver_copy(driver?)), ride: Box::new(ride) })
}

/// Returns the part of a driver's record that is backed up on their phone.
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
        posted: None,
        former_licences: None,
        ..driver
    }
}

/// Returns true if the copy's trip is under way, and its rider, booking and trip refer to each
/// other.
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
        let phone = PhoneReport { keys: &listed, values: sent.as_deref() };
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
    fn outdated_phone_receives_the_current_version() {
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
    fn region_restores_versions_that_only_the_phone_has() {
        assert_eq!(step("1.3", None, ""), Step::Get);
        assert_eq!(step("1.3", Some("1.3"), ""), restore("1.3"));
        assert_eq!(step("1.2 1.3", Some("1.2 1.3"), ""), restore("1.3"));
        assert_eq!(step("1.1-2.3", None, "1.2"), Step::Get);
        assert_eq!(step("1.1-2.3", Some("1.1-2.3"), "1.2"), restore("1.1-2.3"));
        // The region has merged both versions.
        assert_eq!(step("1.1-2.3", Some(""), "1.1-2.3"), Step::Nothing);
        assert_eq!(step("1.1-2.3", Some(""), "1.4"), store("1.1-2.3"));
    }

    #[test]
    fn edit_counts_as_newer_until_the_next_trip_step() {
        assert_eq!(step("1.3", None, "1.3~7.1"), store("1.3"));
        assert_eq!(step("1.3~7.1", None, "1.3"), Step::Get);
        assert_eq!(step("1.3~7.1 1.3~10.1", Some("1.3~10.1 1.3~7.1"), "1.3"), restore("1.3~10.1"));
        assert_eq!(step("1.3~7.1", None, "1.4"), store("1.3~7.1"));
    }

    #[test]
    fn handles_trips_that_ended_elsewhere_or_are_missing_on_the_phone() {
        let settle = Step::Settle { from: keys("1.3-2.4+over").remove(0) };
        assert_eq!(step("", None, "1.3"), Step::Get);
        assert_eq!(step("", Some("1.3-2.4+over"), "1.3"), settle);
        assert_eq!(step("1.3", Some("1.3 1.3-2.4+over"), "1.3"), settle);
        assert_eq!(step("", Some(""), "1.3"), store(""), "a new phone");
        assert_eq!(step("", Some("1.2"), "1.3"), store("1.2"));
        assert_eq!(step("", Some("1.3-2.4"), "1.3"), restore("1.3-2.4"));
        // The leader stopped after it had reserved the driver.
        assert_eq!(step("", None, ""), Step::Get);
        assert_eq!(step("", Some(""), ""), give_up(""));
        assert_eq!(step("", Some("1.4+over"), ""), give_up(""));
        assert_eq!(step("1.3", Some("1.3 1.4+over"), ""), give_up("1.3"));
        assert_eq!(step("1.3", Some(""), ""), give_up(""), "the phone may find the value later");
    }

    #[test]
    fn expired_copy_is_deleted_without_being_restored() {
        let trip: TripId = TRIP.parse().unwrap();
        let old = keys("1.2 1.3");
        let after = |ms| {
            decide(trip, PhoneReport { keys: &old, values: None }, &RegionTrip::Unknown, WallMs(ms))
        };
        // Within the margin for clock skew, the copy is still fetched, and the state machine judges
        // its age by the log's time.
        assert_eq!(after(RESTORABLE_MS + CLOCK_SKEW_MAX_MS), Step::Get);
        assert_eq!(after(RESTORABLE_MS + CLOCK_SKEW_MAX_MS + 1), give_up("1.2 1.3"));
    }

    #[test]
    fn keys_of_other_trips_are_ignored() {
        let other = keys("1.3");
        let phone = PhoneReport { keys: &other, values: Some(&other) };
        let trip = TripId::from_raw(7);
        assert_eq!(decide(trip, phone, &RegionTrip::Unknown, WallMs(0)), give_up(""));
    }

    #[test]
    fn a_trip_is_outdated_after_a_day_or_by_a_newer_trip_from_any_region() {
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
