//! Who sees the car of a trip. The trip, its stream, its route and its tracking link all get the
//! position here.
//!
//! A car that fetches Ann and then Bob stops at Ann's door. So Bob sees it only when their own
//! pickup is next, and it has left Ann's neighbourhood. Once it has arrived, Bob always sees it.

use domain::geo::{BLUR_MAX_M, blur_position, distance_m};
use http_server::reader::{DataKind, Reader};
use proto::record::rides::itinerary::SharingMode;
use proto::record::{Trip, TripState};
use proto::rpc::LastPosition;
use proto::{Point, RiderId};

/// A rider can see a car with their own eyes from this distance, in metres.
const IN_SIGHT_M: u32 = 100;
/// The radius around another rider's pickup in which a car is hidden, in metres. The centre is
/// blurred, because the edge of a circle reveals its centre.
const HIDDEN_RADIUS_M: u32 = BLUR_MAX_M + 50;

/// The car of a trip. Only a reader gets its position.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Car {
    position: LastPosition,
    rider: RiderId,
    /// The pickup, while the car may serve other riders on its way there.
    shared_way_to: Option<Point>,
}

/// What the other trips of a car mean for one trip.
#[derive(Debug, Clone)]
pub(crate) struct OtherStops {
    /// How many of their stops come first.
    pub(crate) before: u8,
    /// Where those who are aboard were picked up.
    pub(crate) visited: Vec<Point>,
}

/// How a car comes to the next place of a trip.
#[derive(Debug, Clone, Default)]
pub(crate) struct Approach {
    pub(crate) car: Option<Car>,
    /// The estimated time until it is there, in seconds.
    pub(crate) eta_sec: Option<u32>,
    /// `None` if the trip has the car for itself, or if the itinerary could not be read in time.
    pub(crate) others: Option<OtherStops>,
    /// True if the car was looked for, and has sent no position for a minute.
    pub(crate) is_silent: bool,
}

/// Returns true if the stops of other trips can come before those of this one.
pub(crate) fn may_serve_others(trip: &Trip) -> bool {
    trip.spec.sharing != SharingMode::Private || trip.after.is_some()
}

impl Car {
    pub(crate) fn new(trip: &Trip, position: LastPosition) -> Self {
        let is_shared = trip.state == TripState::Assigned && may_serve_others(trip);
        let shared_way_to = is_shared.then_some(trip.pickup.point);
        Self { position, rider: trip.rider, shared_way_to }
    }

    /// Returns true if [`Self::position`] needs the other stops for this reader.
    pub(crate) fn may_be_hidden_from(&self, reader: Reader) -> bool {
        self.shared_way_to.is_some() && reader.follows(self.rider)
    }

    /// Returns the position, if the reader may see it. Unknown other stops hide a car that may have
    /// some.
    pub(crate) fn position(
        &self,
        reader: Reader,
        others: Option<&OtherStops>,
    ) -> Option<LastPosition> {
        let LastPosition { driver, point, .. } = self.position;
        let has_left = |door: &Point| distance_m(point, blur_position(*door)) > HIDDEN_RADIUS_M;
        let reveals_no_door = |pickup| {
            let is_in_sight = distance_m(point, pickup) <= IN_SIGHT_M;
            others.is_some_and(|it| {
                it.before == 0 && (is_in_sight || it.visited.iter().all(has_left))
            })
        };
        let is_visible = reader.is_office(DataKind::Dispatch)
            || reader.is_driver(driver)
            || reader.follows(self.rider) && self.shared_way_to.is_none_or(reveals_no_door);
        is_visible.then_some(self.position)
    }
}

impl Approach {
    /// Returns the position of the car, if it is known and the reader may see it.
    pub(crate) fn position(&self, reader: Reader) -> Option<LastPosition> {
        self.car?.position(reader, self.others.as_ref())
    }

    pub(crate) fn stops_before(&self) -> Option<u8> {
        self.others.as_ref().map(|others| others.before)
    }
}
