//! The people for whom riders book, such as a hotel's guests. They have no record and no id, so
//! they are found and erased by their phone number.

use crate::cipher::Secret;
use crate::ids::{BookingId, RiderId};
use crate::units::WallMs;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One phone number among the passengers of one rider. Keys are stored in clear, so it does not
/// reveal the number. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PassengerId {
    /// A few bits of a hash of the number, which limit how many records a search must try.
    pub bucket: u16,
    /// The rider who has booked.
    pub booker: RiderId,
    /// A hash of the number, keyed with [`PassengerSecret::secret`].
    pub number_hash: u64,
}

/// What an erasure of a passenger deletes. Needs feature level 4.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassengerSecret {
    pub secret: Secret,
    /// The archived bookings that it seals, oldest first.
    pub rides: Vec<BookingId>,
    /// When it was made, or has last sealed a ride.
    pub used_at: WallMs,
}

/// An archived booking or trip that has a passenger. The booker's secret seals it once more.
/// Needs feature level 4.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassengerRecord {
    pub passenger: PassengerId,
    pub sealed: Bytes,
    /// The record without the passenger.
    pub anonymous: Bytes,
}
