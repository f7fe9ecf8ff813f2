//! A rider.

use crate::ids::{BookingId, DriverId, RiderId, TripId};
use crate::record::payments::{AllowanceUsed, Card, Earning, Unpaid};
use crate::record::people::party::{Ban, Profile, Rating};
use crate::record::pricing::fare::Currency;
use crate::record::pricing::sponsor::Voucher;
use crate::record::wallet::Wallet;
use crate::units::WallMs;
use serde::{Deserialize, Serialize};

/// A rider as stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rider {
    /// The rider's id. If there is an `external_id`, it is the hash of that.
    pub id: RiderId,
    /// The operator's own key for this person, unique in the cluster.
    pub external_id: Option<String>,
    /// The name that drivers see. Several riders may have the same.
    pub name: String,
    /// The active ride, from the start of its search to the end of its trip. If a dispatcher has
    /// booked further rides, it is one of those under way.
    pub active: Option<BookingId>,
    /// The rider's phone number, code, language and preferences.
    pub profile: Profile,
    /// A temporary ban from new bookings.
    pub ban: Option<Ban>,
    /// A level from 0 to 9 that operators set, for the rules of the policy.
    pub tier: u8,
    /// The ratings by drivers.
    pub rating: Rating,
    /// Cancellations that have not been made up for by completed trips.
    pub strikes: u8,
    /// The last completed trip. Both sides can rate it until the next one is completed.
    pub last_trip: Option<LastTrip>,
    /// A rating that the driver's partition has not acknowledged yet.
    pub owed: Option<OwedRating>,
    pub card: Option<Card>,
    /// The unpaid payments, oldest first. [`UNPAID_MAX`](crate::record::payments::UNPAID_MAX)
    /// bounds them.
    pub unpaid: Vec<Unpaid>,
    /// An outbox: the payments that were collected or reduced, until their drivers' partitions have
    /// acknowledged that. An entry stays for a moment, or as long as that partition is down.
    pub earnings: Vec<Earning>,
    /// The rides for later that have not opened, at most
    /// [`DESK_SCHEDULED_MAX`](super::booking::DESK_SCHEDULED_MAX).
    pub scheduled: Vec<BookingId>,
    /// The deliveries that have not ended, all such bookings of an account, and a dispatcher's
    /// rides that run beside the active one. At
    /// [`DELIVERIES_MAX`](super::delivery::DELIVERIES_MAX), new ones are refused.
    pub beside: Vec<BookingId>,
    pub wallet: Wallet,
    pub allowance_used: AllowanceUsed,
    /// The recent trips to which the rider has added a tip afterwards, and when those trips ended.
    pub tipped: Vec<(TripId, WallMs)>,
    /// The last cancelled trips and when they ended, oldest first. An emergency names their cars.
    pub lost_trips: Option<Vec<(TripId, WallMs)>>,
    /// `None` if the rider sees all their rides. Needs feature level 4.
    pub history_start: Option<Box<HistoryStart>>,
    /// The vouchers that the rider has used lately. Needs feature level 4.
    pub used_vouchers: Option<Vec<Voucher>>,
    /// The drivers who get none of the rider's bookings, oldest first. `None` if there are none.
    /// Needs feature level 4.
    pub avoided: Option<Vec<Avoided>>,
    /// The currencies in which the wallet has had its opening balance. `None` unless the rider came
    /// from another system. Needs feature level 4.
    pub opened_in: Option<Vec<Currency>>,
}

/// When somebody opened a caller's record with nothing but its phone. They may not be the caller,
/// so they see no earlier ride. Staff see all. Needs feature level 4.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryStart {
    pub at: WallMs,
    /// The bookings that were open then, newest first.
    pub open: Vec<BookingId>,
}

impl HistoryStart {
    /// Returns true if the rider may see a booking.
    pub fn shows(&self, booking: BookingId) -> bool {
        booking.created_at() >= self.at || self.open.contains(&booking)
    }
}

impl Rider {
    /// Returns the bookings that have not ended.
    pub fn bookings(&self) -> impl Iterator<Item = BookingId> {
        self.active.iter().chain(&self.scheduled).chain(&self.beside).copied()
    }
}

/// A driver whom a rider never gets. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Avoided {
    pub driver: DriverId,
    /// Whether that is the driver's wish. The rider can then neither see nor remove it.
    pub is_drivers_wish: bool,
}

/// A rider's last completed trip, and who has rated it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastTrip {
    pub trip: TripId,
    pub driver: DriverId,
    /// Whether the rider has rated the driver.
    pub rated_by_rider: bool,
    /// Whether the driver has rated the rider.
    pub rated_by_driver: bool,
}

/// A rating on its way to the driver's partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwedRating {
    /// The rated trip.
    pub trip: TripId,
    pub driver: DriverId,
    /// 1 to 5 stars.
    pub stars: u8,
}
