//! Copies of trips on drivers' phones. If a region loses its disks, another one takes the trips
//! back from there. Design: `docs/guides/apps/phone-backup.md`.

use super::rides::driver::Driver;
use super::rides::trip::{Edit, Ended, Transition, Trip};
use super::{Booking, Rider};
use crate::ids::{IdError, RegionId, TripId};
use crate::units::WallMs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// Maximum number of regions in a version. A trip that more regions have moved gets no further
/// backup.
pub const VERSION_REGIONS_MAX: usize = 8;
/// Maximum number of keys that a phone sends at once: four for each trip that a driver can have.
pub const KEYS_MAX: usize = 4 * super::rides::itinerary::JOBS_MAX;
/// The largest sealed value, in bytes. A trip with the most steps has some 7 KiB.
pub const VALUE_LEN_MAX: usize = 16 * 1_024;

/// The version of a trip: a version vector of its steps, and its last edit since then.
///
/// Edits, such as a new price, count apart from steps, so that no number of new notes outranks the
/// start of the ride. As text, `1.3-2.5` means that region 1 made step 3 as its last, and region 2
/// made step 5. `1.3~1798700000000.1` is step 3 with an edit that region 1 made at that time, in
/// milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version {
    steps: BTreeMap<RegionId, u32>,
    pub last_edit: Option<Edit>,
}

impl Version {
    /// Returns the current version of a trip.
    pub fn of(trip: &Trip) -> Self {
        Self { last_edit: trip.last_edit, ..Self::after(&trip.transitions) }
    }
    fn after(steps: &[Transition]) -> Self {
        let steps = steps.iter().map(|step| (step.region, step.sequence)).collect();
        Self { steps, last_edit: None }
    }
    /// Returns the number of the last step, and the region that made it.
    pub fn last(&self) -> Option<(u32, RegionId)> {
        self.steps.iter().map(|(region, step)| (*step, *region)).max()
    }
    /// Returns true if the other version has nothing newer: this one has its last step, and no
    /// earlier edit of that same step.
    pub fn has(&self, other: &Self) -> bool {
        if self.last() == other.last() {
            return self.last_edit >= other.last_edit;
        }
        let known = |(step, region)| self.steps.get(&region).is_some_and(|last| *last >= step);
        other.last().is_none_or(known)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (region, step)) in self.steps.iter().enumerate() {
            write!(f, "{}{region}.{step}", if at == 0 { "" } else { "-" })?;
        }
        self.last_edit.map_or(Ok(()), |edit| write!(f, "~{}.{}", edit.at.0, edit.region))
    }
}

/// The key under which a phone stores the copy of a trip. The value of a key never changes.
///
/// As text: the trip, `@` and the version, and `+over` if the trip has ended. The text has at most
/// 128 characters, and is a legal file name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BackupKey {
    pub trip: TripId,
    pub version: Version,
    /// Whether the trip has ended.
    pub over: bool,
}

impl BackupKey {
    /// Returns the key of a trip.
    pub fn of(trip: &Trip) -> Self {
        Self { trip: trip.id, version: Version::of(trip), over: trip.state.is_over() }
    }

    /// Returns the key of a trip, followed by those that its last steps gave it: at most `max` in
    /// all. The keys of earlier edits are not known any more, so only an exchange removes them from
    /// a phone.
    pub fn latest_of(trip: &Trip, max: usize) -> Vec<Self> {
        let before = |steps: usize| Self {
            trip: trip.id,
            version: Version::after(&trip.transitions[..steps]),
            over: false,
        };
        let earlier = (1..trip.transitions.len()).rev().map(before);
        std::iter::once(Self::of(trip)).chain(earlier).take(max).collect()
    }
}

impl fmt::Display for BackupKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}{}", self.trip, self.version, if self.over { "+over" } else { "" })
    }
}

impl FromStr for BackupKey {
    type Err = IdError;
    fn from_str(text: &str) -> Result<Self, IdError> {
        let (trip, rest) = text.split_once('@').ok_or(IdError::BackupKey)?;
        let (version, over) = match rest.strip_suffix("+over") {
            Some(version) => (version, true),
            None => (rest, false),
        };
        let step = |part: &str| {
            let (region, step) = part.split_once('.').ok_or(IdError::BackupKey)?;
            let step = step.parse().ok().filter(|step| *step > 0).ok_or(IdError::BackupKey)?;
            Ok((region.parse::<RegionId>()?, step))
        };
        let (steps, last_edit) = match version.split_once('~') {
            Some((steps, edit)) => {
                let (ms, region) = edit.split_once('.').ok_or(IdError::BackupKey)?;
                let at = WallMs(ms.parse().map_err(|_| IdError::BackupKey)?);
                (steps, Some(Edit { at, region: region.parse()? }))
            }
            None => (version, None),
        };
        let steps = steps.split('-').map(step).collect::<Result<_, IdError>>()?;
        let version = Version { steps, last_edit };
        let key = Self { trip: trip.parse()?, version, over };
        // One key has one text, because phones compare texts.
        let same = key.version.steps.len() <= VERSION_REGIONS_MAX && key.to_string() == text;
        if same { Ok(key) } else { Err(IdError::BackupKey) }
    }
}

/// The records of a trip's rider partition, as a phone brings them back. The booking has its
/// accepted offer only. The trip has no measured distance, because the phone has the trail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RideCopy {
    pub rider: Rider,
    pub booking: Booking,
    pub trip: Trip,
}

/// What a sealed value contains.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Backup {
    /// A trip under way, with its driver and the records of its rider's partition.
    UnderWay {
        /// The driver, without commitments and without the lists of past offers and ratings.
        driver: Box<Driver>,
        ride: Box<RideCopy>,
    },
    /// How a trip ended. The phone keeps it for 14 days, so that no region takes the trip up again.
    Over(Ended),
}

/// What a phone must do after an exchange, in this order. An empty list means nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupOrders {
    /// Store these sealed values, and sync them to the disk.
    pub set: Vec<(BackupKey, Vec<u8>)>,
    /// Delete the values of these keys.
    pub delete: Vec<BackupKey>,
    /// Send all values of these trips with the next exchange, at once.
    pub get: Vec<TripId>,
}

/// What the last exchange with a phone said.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PhoneState {
    /// Name and version of the app.
    pub app: String,
    /// The keys of trips under way.
    pub keys: Vec<BackupKey>,
    /// When the exchange happened.
    pub at: WallMs,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(text: &str) -> Version {
        format!("trp_0G000000000000000000000000@{text}").parse::<BackupKey>().unwrap().version
    }

    #[test]
    fn a_key_has_one_text() {
        let trip = "trp_0G000000000000000000000000";
        for good in ["1.1", "1.3-2.4", "1.4+over", "4095.208", "1.3-2.4~1798700000000.1"] {
            let text = format!("{trip}@{good}");
            assert_eq!(text.parse::<BackupKey>().unwrap().to_string(), text);
        }
        let many: Vec<String> = (1..=9).map(|region| format!("{region}.1")).collect();
        for bad in [
            "",
            "1",
            "1.0",
            "0.1",
            "4096.1",
            "2.4-1.3",
            "1.1-1.2",
            "01.1",
            "1.1+",
            "1.1~",
            "1.1~07.1",
            "1.1~7.1-2.2",
            &many.join("-"),
        ] {
            assert!(format!("{trip}@{bad}").parse::<BackupKey>().is_err(), "{bad}");
        }
        assert!("1.1".parse::<BackupKey>().is_err());
    }

    #[test]
    fn a_version_has_those_that_it_follows_from() {
        for (later, earlier) in [
            ("1.3", "1.3"),
            ("1.3~8.1", "1.3~7.1"),
            ("1.4", "1.3~7.1"),
            ("1.3", "1.2"),
            ("1.3-2.4", "1.3"),
            ("1.3-2.5", "1.3-2.4"),
        ] {
            assert!(version(later).has(&version(earlier)), "{later} {earlier}");
        }
        for (one, other) in [
            ("1.2", "1.3"),
            ("1.3", "1.3~7.1"),
            ("1.3~7.1", "1.3~8.1"),
            ("1.2~7.1", "1.3"),
            ("1.3", "1.3-2.4"),
            ("1.2", "1.1-2.3"),
            ("1.1-2.3", "1.2"),
        ] {
            assert!(!version(one).has(&version(other)), "{one} {other}");
        }
    }
}
