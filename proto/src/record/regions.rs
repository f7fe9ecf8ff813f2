//! What regions copy to each other of a person, and how far the copying has come.

use super::logins::{Generation, Login, Person};
use super::notifications::{Contact, Device};
use super::payments::Card;
use super::people::party::{Pin, Tombstone};
use super::rides::driver::Kyc;
use super::rides::rider::Avoided;
use super::{Ban, Booking, CityId, Phone, Vehicle};
use crate::ids::RegionId;
use crate::units::WallMs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Fields of a person that change together. If two regions change the same part, the later change
/// wins. No part has duty, rides, ratings, debts, balances or a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Part {
    Details {
        external_id: Option<String>,
        name: String,
        phone: Option<Phone>,
        pin: Option<Pin>,
        locale: Option<String>,
        quiet_ride: bool,
        /// See [`Profile::licence`](super::Profile::licence).
        licence: Option<String>,
        /// See [`Rider::avoided`](super::Rider::avoided). Needs feature level 4.
        avoided: Option<Vec<Avoided>>,
    },
    /// What only staff set for a rider. It is a part of its own, so that the rider's own changes
    /// cannot undo it.
    Standing {
        account: bool,
        daily_allowance_minor: Option<u32>,
        tier: u8,
    },
    Card(Option<Card>),
    Vehicle(CityId, Vehicle),
    Kyc(Option<Kyc>),
    Ban(Option<Ban>),
    Contact(Contact),
    /// The devices that get pushes.
    Devices(Vec<Device>),
    /// The devices that are signed in. An open invitation is not copied, because only one log can
    /// decide which device gets it. Of two such parts, the higher generation wins.
    Logins {
        generation: Generation,
        devices: Vec<Login>,
    },
}

/// A person as regions send them to each other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PersonCopy {
    pub person: Person,
    /// The region in which they were registered. `None` for this one.
    pub home: Option<RegionId>,
    /// Their last erasure.
    pub erasure: Option<Tombstone>,
    /// Each part with its *stamp*, the time of its last change, or 0 if it is as registered. The
    /// order is fixed for each kind of person. Empty if they have not registered since the erasure.
    pub parts: Vec<(WallMs, Part)>,
}

/// What a partition stores beside the records of a person, so that it can make their
/// [`PersonCopy`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamps {
    /// When the copy last changed in this partition.
    pub changed_at: WallMs,
    /// Their position in the change feed. It grows with the log, and no other person has the same.
    pub position: u64,
    /// The stamps of the parts, in their order.
    pub parts: Vec<WallMs>,
    pub home: Option<RegionId>,
    /// It stays as long as the person does, even after the tombstone has expired.
    pub erasure: Option<Tombstone>,
    /// `Some(true)` if the rider has had a ride for later, of which other regions may have a copy.
    /// Needs feature level 4.
    pub has_booked_ahead: Option<bool>,
}

/// A rider's rides for later that have no driver, as one region has them. Another region keeps this
/// copy, and adopts the rides if it replaces the first. Needs feature level 4.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DormantRides {
    /// The id of the cluster that has sent them.
    pub cluster: u64,
    /// The rider's position in its change feed, which orders the copies.
    pub position: u64,
    /// When they were sent.
    pub sent_at: WallMs,
    pub bookings: Vec<Booking>,
}

/// How far another region has the people of a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyCursor {
    /// The id of the cluster there. A bootstrap and a restore give it another one.
    pub cluster: u64,
    /// A hash of the settings that decide which people it gets.
    pub filter: u64,
    /// It has all changes up to this position of the feed.
    pub position: u64,
    /// When it last got all people.
    pub all_at: WallMs,
}

/// The cursors of a partition, by the region that receives.
pub type CopyCursors = BTreeMap<RegionId, CopyCursor>;
