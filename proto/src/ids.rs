//! Ids. Bookings, trips and offers have 128-bit ids that carry their rider's hash slot. Riders,
//! drivers and zones have 64-bit ids, the hash of their registered name. Incidents have random ids.
//!
//! Layout of a 128-bit id, most significant bit first:
//!
//! ```text
//! version 4 | region 12 | hash slot 16 | milliseconds since 1970 48 | random 48
//! ```
//!
//! The text form is a prefix and 26 digits of Crockford base32 (13 for 64-bit ids). So text order
//! equals numeric order, and the ids of one rider sort by time.

use crate::slot::{GroupId, Slot, frozen_hash};
use crate::tenant::Scope;
use crate::units::WallMs;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::fmt;
use std::str::FromStr;

/// The layout version in the top four bits of every 128-bit id.
const LAYOUT_VERSION: u128 = 1;
/// The bit of the version that marks the payment of a tip.
const TIP_FLAG: u128 = 1 << 127;
/// The position of the two bits of the version that number the raises of a bill.
const RAISE_SHIFT: u32 = 125;
/// The bits that mark the payment of a late ride. A tip has no number, so they are free.
const LATE_RIDE_FLAGS: u128 = TIP_FLAG | 1 << RAISE_SHIFT;
/// The bits that mark the payment of a sponsor's share.
const SPONSOR_FLAGS: u128 = TIP_FLAG | 2 << RAISE_SHIFT;
/// The bits in which the payments of one trip differ.
const PAYMENT_FLAGS: u128 = TIP_FLAG | (PaymentId::RAISES_MAX as u128) << RAISE_SHIFT;
const DIGITS: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";

/// Why a text is not an id of the requested kind.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// The text does not begin with the prefix of its kind.
    #[error("must begin with `{0}`")]
    Prefix(&'static str),
    /// The text has the wrong number of digits after the prefix.
    #[error("must have {want} digits after the prefix, has {got}")]
    Length {
        /// The expected number of digits.
        want: usize,
        /// The actual number of digits.
        got: usize,
    },
    /// A character is not a Crockford base32 digit, or the number is too large.
    #[error("contains a character that is not a base32 digit")]
    Digit,
    /// The id has a layout that this build does not support.
    #[error("has an unknown layout")]
    Layout,
    /// The text is not the number of a region.
    #[error("must be a number from 1 to {}", RegionId::MAX)]
    Region,
    /// The text is not the key of a trip on a phone.
    #[error("must have a trip and its version, as in trp_…@1.3-2.5")]
    BackupKey,
    /// The text is not the position of an event.
    #[error("must have three numbers, as in evt_17_88123_1")]
    Event,
}

fn encode(mut raw: u128, digits: usize) -> String {
    let mut text = vec![b'0'; digits];
    for place in text.iter_mut().rev() {
        *place = DIGITS[(raw & 31) as usize];
        raw >>= 5;
    }
    // All digits are ASCII.
    String::from_utf8(text).unwrap_or_default()
}

fn decode(text: &str, prefix: &'static str, digits: usize, bits: u32) -> Result<u128, IdError> {
    let body = text.strip_prefix(prefix).ok_or(IdError::Prefix(prefix))?;
    if body.len() != digits {
        return Err(IdError::Length { want: digits, got: body.len() });
    }
    let mut raw: u128 = 0;
    for byte in body.bytes() {
        let upper = byte.to_ascii_uppercase();
        let digit = DIGITS.iter().position(|d| *d == upper).ok_or(IdError::Digit)?;
        if raw >> (bits - 5) != 0 {
            return Err(IdError::Digit); // more bits than the id has
        }
        raw = (raw << 5) | digit as u128;
    }
    Ok(raw)
}

macro_rules! wide_id {
    ($(#[$doc:meta])* $name:ident, $prefix:literal $(, flag = $flag:ident)?) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(u128);

        impl $name {
            /// Creates an id of [`RegionId::FIRST`] from the slot of its rider, the time, and 48
            /// random bits.
            pub const fn generate(slot: Slot, at: WallMs, random: u64) -> Self {
                let ms = at.0 as u128 & 0xffff_ffff_ffff;
                let random = random as u128 & 0xffff_ffff_ffff;
                let id = LAYOUT_VERSION << 124 | (slot.0 as u128) << 96 | ms << 48 | random;
                Self(id).made_in(RegionId::FIRST)
            }
            /// Returns this id with its region replaced.
            pub const fn made_in(self, region: RegionId) -> Self {
                let others = !((RegionId::MAX as u128) << 112);
                Self(self.0 & others | (region.0 as u128) << 112)
            }
            /// Returns the region that created the id.
            pub const fn region(self) -> RegionId {
                RegionId(((self.0 >> 112) as u16) & RegionId::MAX)
            }
            /// Returns the hash slot of the rider that this belongs to. It determines the owning
            /// partition.
            pub const fn slot(self) -> Slot {
                Slot(((self.0 >> 96) & 0xffff) as u16)
            }
            /// Returns when the id was created, by the clock of the node that created it.
            pub const fn created_at(self) -> WallMs {
                WallMs(((self.0 >> 48) & 0xffff_ffff_ffff) as u64)
            }
            /// Converts 128 bits to an id, unchecked; for keys that were written with
            /// [`Self::to_raw`].
            pub const fn from_raw(raw: u128) -> Self {
                Self(raw)
            }
            /// Returns the 128 bits.
            pub const fn to_raw(self) -> u128 {
                self.0
            }
            /// Returns the text form without its prefix.
            pub fn digits(self) -> String {
                encode(self.0, 26)
            }
        }
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}{}", $prefix, self.digits())
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
        impl FromStr for $name {
            type Err = IdError;
            fn from_str(text: &str) -> Result<Self, IdError> {
                let raw = decode(text, $prefix, 26, 128)?;
                let version = (raw $(& !$flag)?) >> 124;
                if version != LAYOUT_VERSION { Err(IdError::Layout) } else { Ok(Self(raw)) }
            }
        }
    };
}

wide_id!(
    /// A rider's request for a ride.
    BookingId,
    "bkg_"
);
wide_id!(
    /// A ride with an assigned driver, from accept to end.
    TripId,
    "trp_"
);
wide_id!(
    /// An offer of one booking to one driver.
    OfferId,
    "off_"
);

wide_id!(
    /// The payment of a trip's bill, of a raise of that bill, of a tip after the ride, or of a
    /// late ride. It has the bits of the trip's id, so none of them can exist twice.
    PaymentId,
    "pay_",
    flag = PAYMENT_FLAGS
);

impl PaymentId {
    /// How often a bill can be raised.
    pub const RAISES_MAX: u8 = 3;

    /// Returns the payment of a trip.
    pub const fn of(trip: TripId) -> Self {
        Self(trip.0)
    }
    /// Returns the payment of the tip that is added after a trip.
    pub const fn of_tip(trip: TripId) -> Self {
        Self(trip.0 | TIP_FLAG)
    }
    /// Returns true for the payment of such a tip.
    pub const fn is_tip(self) -> bool {
        self.0 & PAYMENT_FLAGS == TIP_FLAG
    }
    /// Returns the payment of a ride that was driven although its trip is cancelled.
    pub const fn of_late_ride(trip: TripId) -> Self {
        Self(trip.0 | LATE_RIDE_FLAGS)
    }
    /// Returns true for the payment of such a ride.
    pub const fn is_late_ride(self) -> bool {
        self.0 & PAYMENT_FLAGS == LATE_RIDE_FLAGS
    }
    /// Returns the payment of a sponsor's share of a ride.
    pub const fn of_sponsor(trip: TripId) -> Self {
        Self(trip.0 | SPONSOR_FLAGS)
    }
    /// Returns true for the payment of such a share.
    pub const fn is_sponsors(self) -> bool {
        self.0 & PAYMENT_FLAGS == SPONSOR_FLAGS
    }
    /// Returns the payment of a raise, whose `number` is from 1 to [`Self::RAISES_MAX`].
    pub const fn of_raise(trip: TripId, number: u8) -> Self {
        debug_assert!(matches!(number, 1..=Self::RAISES_MAX));
        Self(trip.0 | (number as u128) << RAISE_SHIFT)
    }
    /// Returns true for the payment of a raise.
    pub const fn is_raise(self) -> bool {
        !self.is_bill() && self.0 & TIP_FLAG == 0
    }
    /// Returns true for the payment of the trip's bill.
    pub const fn is_bill(self) -> bool {
        self.0 & PAYMENT_FLAGS == 0
    }
    /// Returns all payments that the rider of a trip can have, beginning with that of its bill.
    pub fn all_of(trip: TripId) -> impl Iterator<Item = Self> {
        let raises = (1..=Self::RAISES_MAX).map(move |number| Self::of_raise(trip, number));
        [Self::of(trip), Self::of_tip(trip), Self::of_late_ride(trip)].into_iter().chain(raises)
    }
    /// Returns the trip that is paid.
    pub const fn trip(self) -> TripId {
        TripId(self.0 & !PAYMENT_FLAGS)
    }
}

/// An emergency. The phone draws its 128 bits at random, so strangers cannot guess them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IncidentId(u128);

impl IncidentId {
    /// Converts 128 random bits to an id.
    pub const fn from_raw(raw: u128) -> Self {
        Self(raw)
    }
    /// Returns the 128 bits.
    pub const fn to_raw(self) -> u128 {
        self.0
    }
    /// Returns the incident of any text. A text that is no id is hashed, because an emergency is
    /// never refused, and a retry must get the same incident.
    pub fn of_text(text: &str) -> Self {
        text.parse().unwrap_or_else(|_| {
            let low = frozen_hash(text.as_bytes());
            let high = frozen_hash(&[text.as_bytes(), b"\0"].concat());
            Self(u128::from(high) << 64 | u128::from(low))
        })
    }
}

impl fmt::Display for IncidentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sos_{}", encode(self.0, 26))
    }
}
impl fmt::Debug for IncidentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
impl FromStr for IncidentId {
    type Err = IdError;
    /// Parses the text form, or a UUID.
    fn from_str(text: &str) -> Result<Self, IdError> {
        let hex = text.replace('-', "");
        if hex.len() == 32 && hex.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return u128::from_str_radix(&hex, 16).map(Self).map_err(|_| IdError::Digit);
        }
        decode(text, "sos_", 26, 128).map(Self)
    }
}

macro_rules! party_id {
    ($(#[$doc:meta])* $name:ident, $prefix:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(u64);

        impl $name {
            /// Returns the id of `name`: the first 64 bits of its SHA-256. Registration refuses a
            /// second name with the same hash, so no directory of names is needed. The hash is
            /// cryptographic because tokens name people by it: nobody may be able to compute
            /// another name with the same id.
            pub fn of_name(name: &str) -> Self {
                let [a, b, c, d, e, f, g, h, ..] = <[u8; 32]>::from(Sha256::digest(name));
                Self(u64::from_be_bytes([a, b, c, d, e, f, g, h]))
            }
            /// Returns the id of `name` in a scope. Each tenant has its own names.
            pub fn of_name_in(scope: Scope, name: &str) -> Self {
                Self(scope.place(Self::of_name(name).0))
            }
            /// Converts a number to an id.
            pub const fn from_raw(raw: u64) -> Self {
                Self(raw)
            }
            /// Returns the number.
            pub const fn to_raw(self) -> u64 {
                self.0
            }
            /// Returns the hash slot that owns the records of this id.
            pub fn slot(self) -> Slot {
                Slot::of(&self.0.to_be_bytes())
            }
            /// Returns the text form without its prefix.
            pub fn digits(self) -> String {
                encode(self.0.into(), 13)
            }
        }
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}{}", $prefix, self.digits())
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
        impl FromStr for $name {
            type Err = IdError;
            fn from_str(text: &str) -> Result<Self, IdError> {
                let raw = decode(text, $prefix, 13, 64)?;
                u64::try_from(raw).map(Self).map_err(|_| IdError::Digit)
            }
        }
    };
}

party_id!(
    /// A person who books rides.
    RiderId,
    "rdr_"
);
party_id!(
    /// A person who drives riders.
    DriverId,
    "drv_"
);
party_id!(
    /// A queue zone: a place, such as an airport, where drivers wait for their turn.
    ZoneId,
    "zon_"
);

impl RiderId {
    /// The top 36 bits of all street riders' ids. The city follows, and 12 bits that select a slot
    /// of the tenant.
    const STREET_PREFIX: u64 = 0xc_eb0e_7680;

    /// Returns the *street rider* of a city, who stands for all its passengers without a record of
    /// their own.
    pub fn street(scope: Scope, city: u16) -> Self {
        Self(scope.place(Self::STREET_PREFIX << 28 | u64::from(city) << 12))
    }

    /// Returns true for a street rider. Nobody can register such an id.
    pub const fn is_street(self) -> bool {
        self.0 >> 28 == Self::STREET_PREFIX
    }
}

/// A region: a cluster with nodes and storage of its own. Regions have numbers from 1 to
/// [`RegionId::MAX`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RegionId(u16);

impl RegionId {
    /// The region of a cluster that is the only one.
    pub const FIRST: Self = Self(1);
    /// The greatest number of a region. Ids have 12 bits for it.
    pub const MAX: u16 = 4_095;

    /// Returns the region with this number. `None` if no region can have it.
    pub const fn new(number: u16) -> Option<Self> {
        if number == 0 || number > Self::MAX { None } else { Some(Self(number)) }
    }
    /// Returns the number.
    pub const fn get(self) -> u16 {
        self.0
    }
}

impl fmt::Display for RegionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
impl fmt::Debug for RegionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "region {}", self.0)
    }
}
impl FromStr for RegionId {
    type Err = IdError;
    fn from_str(text: &str) -> Result<Self, IdError> {
        text.parse().ok().and_then(Self::new).ok_or(IdError::Region)
    }
}

/// A member of the cluster, for the lifetime of its disk. After its disk is wiped, a node gets a
/// new id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u64);

impl NodeId {
    /// Stands for a node that has no id yet, or has not read it yet. Ids begin at 1.
    pub const NONE: Self = Self(0);
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}
impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
impl FromStr for NodeId {
    type Err = IdError;
    fn from_str(text: &str) -> Result<Self, IdError> {
        let digits = text.strip_prefix('n').unwrap_or(text);
        digits.parse().map(Self).map_err(|_| IdError::Digit)
    }
}

/// The position of an event: a partition, a log index, and the number of the event in that entry.
/// Ids of one partition sort by time. The first position of partition 17 is `evt_17_0_0`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventId {
    pub partition: GroupId,
    /// The log index.
    pub index: u64,
    /// The number of the event in the entry.
    pub n: u32,
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "evt_{}_{}_{}", self.partition.0, self.index, self.n)
    }
}
impl fmt::Debug for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
impl FromStr for EventId {
    type Err = IdError;
    fn from_str(text: &str) -> Result<Self, IdError> {
        fn number<T: FromStr>(text: Option<&str>) -> Result<T, IdError> {
            let digits = text.filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
            digits.and_then(|digits| digits.parse().ok()).ok_or(IdError::Event)
        }
        let mut parts = text.strip_prefix("evt_").ok_or(IdError::Prefix("evt_"))?.split('_');
        let partition = GroupId(number(parts.next())?);
        let index = number(parts.next())?;
        let n = number(parts.next())?;
        match parts.next() {
            None => Ok(Self { partition, index, n }),
            Some(_) => Err(IdError::Event),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_id_of_an_event_has_three_numbers() {
        let id = EventId { partition: GroupId(17), index: 88_123, n: 1 };
        assert_eq!(id.to_string(), "evt_17_88123_1");
        assert_eq!("evt_17_88123_1".parse(), Ok(id));
        assert_eq!("17_88123_1".parse::<EventId>(), Err(IdError::Prefix("evt_")));
        for wrong in ["evt_", "evt_17", "evt_17_1", "evt_17_1_1_1", "evt_17_+1_1", "evt_70000_1_1"]
        {
            assert_eq!(wrong.parse::<EventId>(), Err(IdError::Event), "{wrong}");
        }
    }

    #[test]
    fn the_text_form_is_frozen() {
        let id = BookingId::generate(Slot(0xabcd), WallMs(1_700_000_000_000), 42);
        assert_eq!(id.to_string(), "bkg_0G06NWT0CBSZJPG0000000001A");
        assert_eq!(id.slot(), Slot(0xabcd));
        assert_eq!(id.created_at(), WallMs(1_700_000_000_000));
        assert_eq!(DriverId::from_raw(7).to_string(), "drv_0000000000007");
    }

    #[test]
    fn an_incident_has_the_id_that_the_phone_sends() {
        let id = IncidentId::from_raw(0xf81d_4fae_7dec_11d0_a765_00a0_c91e_6bf6);
        assert_eq!(id.to_string(), "sos_7R3N7TWZFC278AES80M34HWTZP");
        for text in ["f81d4fae-7dec-11d0-a765-00a0c91e6bf6", "sos_7r3n7twzfc278aes80m34hwtzp"] {
            assert_eq!(text.parse(), Ok(id), "{text}");
        }
        assert!("sos_8R3N7TWZFC278AES80M34HWTZP".parse::<IncidentId>().is_err(), "130 bits");
        let odd = IncidentId::of_text("help!");
        assert_eq!(IncidentId::of_text("help!"), odd);
        assert_ne!(odd, IncidentId::of_text("help"));
        assert_eq!(IncidentId::of_text(&id.to_string()), id);
    }

    #[test]
    fn every_slip_in_an_id_has_its_own_error() {
        assert_eq!("trp_00".parse::<BookingId>(), Err(IdError::Prefix("bkg_")));
        assert_eq!("bkg_00".parse::<BookingId>(), Err(IdError::Length { want: 26, got: 2 }));
        assert_eq!("bkg_0000000000000000000000000U".parse::<BookingId>(), Err(IdError::Digit));
        assert_eq!("bkg_00000000000000000000000000".parse::<BookingId>(), Err(IdError::Layout));
        assert_eq!("bkg_ZZZZZZZZZZZZZZZZZZZZZZZZZZ".parse::<BookingId>(), Err(IdError::Digit));
        assert_eq!("drv_ZZZZZZZZZZZZZ".parse::<DriverId>(), Err(IdError::Digit));
    }

    proptest! {
        #[test]
        fn text_and_number_agree(slot: u16, ms in 0u64..1 << 48, random in 0u64..1 << 48, raw: u64) {
            let id = TripId::generate(Slot(slot), WallMs(ms), random);
            prop_assert_eq!(id.to_string().parse::<TripId>(), Ok(id));
            let driver = DriverId::from_raw(raw);
            prop_assert_eq!(driver.to_string().parse::<DriverId>(), Ok(driver));
        }

        #[test]
        fn ids_of_one_rider_sort_by_time(a in 0u64..1 << 47, later in 1u64..1 << 40, r1: u64, r2: u64) {
            let first = OfferId::generate(Slot(3), WallMs(a), r1);
            let second = OfferId::generate(Slot(3), WallMs(a + later), r2);
            prop_assert!(first < second && first.to_string() < second.to_string());
        }
    }
}
