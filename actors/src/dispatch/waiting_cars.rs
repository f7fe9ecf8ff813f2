//! Where the last check found each waiting car. That verdict stands while the phone has only coarse
//! fixes.

use domain::rides::trip::waiting;
use parking_lot::Mutex;
use proto::record::Trip;
use proto::rpc::LastPosition;
use proto::{Point, TripId};
use std::collections::BTreeMap;

/// Soft state, with at most one entry for each trip actor. Only that actor writes it. Steps and
/// cancellations read it.
#[derive(Default)]
pub(crate) struct WaitingCars(Mutex<BTreeMap<TripId, Point>>);

impl WaitingCars {
    /// Returns where the car of a trip counts as being, by the rule of [`waiting::car_position`].
    pub(crate) fn position(&self, trip: &Trip, seen: LastPosition) -> Point {
        waiting::car_position(trip, seen, self.0.lock().get(&trip.id).copied())
    }

    pub(crate) fn insert(&self, trip: TripId, car: Point) {
        self.0.lock().insert(trip, car);
    }

    pub(crate) fn remove(&self, trip: TripId) {
        self.0.lock().remove(&trip);
    }
}
