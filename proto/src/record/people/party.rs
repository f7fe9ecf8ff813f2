//! Types that riders and drivers share.

use crate::ids::{DriverId, RiderId};

use crate::record::reason::BanReason;
use crate::slot::Slot;
use crate::units::WallMs;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A rider or a driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Party {
    Rider(RiderId),
    Driver(DriverId),
}

impl Party {
    /// Returns the slot that owns the party's records.
    pub fn slot(self) -> Slot {
        match self {
            Self::Rider(id) => id.slot(),
            Self::Driver(id) => id.slot(),
        }
    }
}

impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rider(id) => fmt::Display::fmt(id, f),
            Self::Driver(id) => fmt::Display::fmt(id, f),
        }
    }
}

/// A phone number, as the client sent it. Logs never show it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Phone(pub String);

impl fmt::Debug for Phone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The last two digits distinguish one caller from another.
        let tail = self.0.len().checked_sub(2).filter(|at| *at > 4);
        write!(f, "***{}", tail.and_then(|at| self.0.get(at..)).unwrap_or_default())
    }
}

/// Details of a party, besides the name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// The phone number. The other party of a trip sees it.
    pub phone: Option<Phone>,
    /// The rider's own code of four digits, used if the policy requires a code to start trips.
    pub pin: Option<Pin>,
    /// The language of messages to this party, such as `pt-BR`.
    pub locale: Option<String>,
    /// Whether the rider wants a ride without conversation. The driver of a trip sees it.
    pub quiet_ride: bool,
    /// Whether the rider is a business, such as a hotel. It may have many bookings at once, may pay
    /// by invoice, and gets no strikes.
    pub account: bool,
    /// The rider's own daily allowance, in place of the tariff's.
    pub daily_allowance_minor: Option<u32>,
    /// The number of a driver's taxi licence.
    pub licence: Option<String>,
}

/// The sum and number of the ratings that a party got, 1 to 5 stars each.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rating {
    /// The sum of the stars.
    pub sum: u32,
    /// The number of ratings. Sum and number are halved when the number is large, so that recent
    /// rides count more.
    pub count: u32,
}

impl Rating {
    /// Minimum number of ratings for their mean to be meaningful.
    const SIGNIFICANT_COUNT: u32 = 5;

    /// Returns how far the mean is below five stars, in tenths of a star: 0 to 40. It is 0 with
    /// fewer than five ratings, so that a new driver has no disadvantage.
    pub fn gap(self) -> u8 {
        if self.count < Self::SIGNIFICANT_COUNT {
            return 0;
        }
        let missing = (5 * self.count).saturating_sub(self.sum);
        u8::try_from(missing * 10 / self.count).unwrap_or(u8::MAX)
    }
}

/// A secret code of four digits. Logs never show it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pin(pub u16);

/// One more than the largest pin.
pub const PIN_COUNT: u16 = 10_000;

impl fmt::Debug for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("****")
    }
}

impl fmt::Display for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}", self.0)
    }
}

impl std::str::FromStr for Pin {
    type Err = ParsePinError;
    fn from_str(text: &str) -> Result<Self, ParsePinError> {
        let digits = text.len() == 4 && text.bytes().all(|byte| byte.is_ascii_digit());
        text.parse().ok().filter(|_| digits).map(Self).ok_or(ParsePinError)
    }
}

/// The text is not four digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must be four digits")]
pub struct ParsePinError;

/// A temporary ban of a party from new bookings or offers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ban {
    /// When the ban ends, by the clock of the party's partition.
    pub until: WallMs,
    pub reason: BanReason,
}

/// What remains of a person who was erased. It keeps a phone or an older backup from bringing them
/// back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tombstone {
    pub erased_at: WallMs,
    /// The end of their ban. It also applies if they register again.
    pub banned_until: Option<WallMs>,
}

/// A record in the archive that only the secret of one person opens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedRecord {
    pub owner: Party,
    pub sealed: bytes::Bytes,
    /// The record without personal data, if the books need it after an erasure.
    pub anonymous: Option<bytes::Bytes>,
}

/// Returns true if a ban is in force at `now`.
pub fn is_banned(ban: Option<&Ban>, now: WallMs) -> bool {
    ban.is_some_and(|ban| now < ban.until)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_shows_neither_phones_nor_pins() {
        let phone = Some(Phone("+49 30 555 0142".into()));
        let profile = Profile { phone, pin: Some(Pin(42)), ..Profile::default() };
        let logged = format!("{profile:?}");
        assert!(!logged.contains("555") && !logged.contains("0042"), "{logged}");
        assert_eq!(format!("{:?} {:?}", Phone("42".into()), Phone("€€€€".into())), "*** ***");
    }

    #[test]
    fn a_pin_is_four_digits() {
        assert_eq!("0042".parse(), Ok(Pin(42)));
        for bad in ["42", "00042", "-042", "+042", "abcd", ""] {
            assert_eq!(bad.parse::<Pin>(), Err(ParsePinError), "{bad}");
        }
        assert_eq!(Pin(42).to_string(), "0042");
    }
}
