//! The stops that a car has ahead, and the places where those of a new booking go among them.
//!
//! A private ride, a next ride, a shared ride and a parcel all add a pickup and a drop-off to a
//! driver's itinerary. They differ in their [`SharingMode`], and in the [`Placement`] of the two
//! stops.

use crate::record::people::vehicle::Vehicle;
use crate::units::{Point, WallMs};
use serde::{Deserialize, Serialize};

/// Maximum number of bookings that a driver serves at once. With 2, the Manhattan hour served 6
/// points fewer riders.
pub const JOBS_MAX: usize = 4;
/// Maximum number of stops of an itinerary: a pickup and a drop-off for each job.
pub const STOPS_MAX: usize = 2 * JOBS_MAX;
/// Maximum number of seats of a booking that shares its ride.
pub const SHARED_SEATS_MAX: u8 = 2;

/// Maximum number of stops between the pickup and the destination of a private ride that are still
/// ahead.
pub const VIA_MAX: usize = 3;

/// What may be in the car together with a booking.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SharingMode {
    /// Nothing: it is a private ride.
    #[default]
    Private,
    /// Other riders who share the car.
    Riders,
    /// Other deliveries.
    Goods,
}

impl Vehicle {
    /// Returns the capacity in boxes for goods, and in seats otherwise.
    pub const fn capacity(&self, sharing: SharingMode) -> u8 {
        match sharing {
            SharingMode::Private | SharingMode::Riders => self.seats,
            SharingMode::Goods => self.boxes,
        }
    }
}

/// What a booking takes of a car, and when it must be served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSpec {
    pub sharing: SharingMode,
    /// Seats, or boxes for [`SharingMode::Goods`].
    pub load: u8,
    /// The [deadline](Stop::by) of the pickup.
    pub pickup_by: WallMs,
    /// The deadline of the drop-off.
    pub dropoff_by: WallMs,
}

/// Where the two stops of an offer go in the driver's itinerary. A driver who has become free since
/// the search takes an offer with any placement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Placement {
    /// The driver must have no other job.
    #[default]
    Only,
    /// Behind the driver's one trip, which must end first.
    Next,
    /// Among the stops of jobs with the same sharing mode.
    Among {
        insertion: Insertion,
        /// The version of the driver's record that the insertion was computed for.
        version: u64,
    },
}

/// How far a trip has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// The pickup is ahead.
    #[default]
    ToPickup,
    /// The rider or the goods are on board.
    Driving,
    /// The rider or the goods are on board, and the trip is paused.
    Paused,
    /// The trip has ended, but its job is not released yet.
    Over,
}

/// What a trip tells its driver's partition about its remaining stops. It is soft state, so it
/// costs no log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The number of the trip's last transition. The highest wins.
    pub sequence: u32,
    pub stage: Stage,
    /// The next stop on the way of a private ride, if one is ahead.
    pub via: Option<Point>,
    /// Where the trip ends now, if that is known. It may differ from the destination in the offer.
    pub dropoff: Option<Point>,
    /// Whether goods go back to their sender. That stop comes after all others.
    pub is_returning: bool,
}

/// What a driver does at a stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    Pickup,
    Dropoff,
}

/// A place where a car must stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stop {
    pub action: Action,
    pub point: Point,
    /// The deadline for the arrival. It is set once, with the offer. No later booking may delay the
    /// stop beyond it, but traffic may.
    pub by: WallMs,
}

/// The way of a car that has room for a further booking.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Itinerary {
    /// The remaining stops in their order, at most [`STOPS_MAX`].
    pub stops: Vec<Stop>,
    /// The sharing mode of all its jobs.
    pub sharing: SharingMode,
    /// Seats or boxes that no job takes. A job takes them from its offer to its end, so no order of
    /// the stops can overfill the car.
    pub room: u8,
}

/// Where the two stops of a booking go in an itinerary.
///
/// The places count from the end. So they keep their meaning if the car serves its first stop while
/// the driver considers the offer. The default appends both stops.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Insertion {
    /// How many of the other stops follow the pickup.
    pub after_pickup: u8,
    /// How many of the other stops follow the drop-off. At most `after_pickup`.
    pub after_dropoff: u8,
}

impl Insertion {
    /// Adds the two stops to the others, whose order stays. If fewer are left than were counted,
    /// the new ones come first. The pickup always comes before the drop-off.
    pub fn apply<T>(self, stops: &mut Vec<T>, pickup: T, dropoff: T) {
        let pickup_at = stops.len().saturating_sub(self.after_pickup.into());
        let dropoff_at = stops.len().saturating_sub(self.after_dropoff.into());
        stops.insert(dropoff_at.max(pickup_at), dropoff);
        stops.insert(pickup_at, pickup);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_insertion_keeps_its_meaning_while_the_car_serves_stops() {
        let inserted = |stops: &str, after_pickup, after_dropoff| {
            let mut stops: Vec<char> = stops.chars().collect();
            Insertion { after_pickup, after_dropoff }.apply(&mut stops, '<', '>');
            String::from_iter(stops)
        };
        assert_eq!(
            ["abc", "bc", "c", ""].map(|left| inserted(left, 2, 1)),
            ["a<b>c", "<b>c", "<>c", "<>"]
        );
        assert_eq!(inserted("abc", 0, 0), "abc<>");
        assert_eq!(inserted("abc", 1, 3), "ab<>c", "a drop-off never precedes its pickup");
    }
}
