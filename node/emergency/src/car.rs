//! Locates the caller's car. [`domain::sos::incident::car`] has the rules.
//!
//! A lookup only reads what the driver's phone sends anyway, so the driver cannot notice it. It
//! needs the leader of the driver's partition. Without a majority, the last position stays.

use super::Sos;
use super::records::READ_CONTEXT;
use actors::locate::DriverLocator;
use domain::sos::incident::{self, car};
use ledger::Partitions;
use proto::record::rides::trail::TrailPoint;
use proto::record::sos::incident::{CarFix, EntryKind, Incident};
use proto::rpc::{GetTrip, LastPosition};
use proto::{IncidentId, TripId};
use std::sync::Arc;

/// A driver who calls for help off duty is no longer where their shift has ended. So without a
/// trip, an older position of a silent car is left out, in milliseconds.
const AGE_WITHOUT_TRIP_MAX_MS: u64 = 60 * 60 * 1_000;

const fn trail_point(car: LastPosition) -> TrailPoint {
    TrailPoint { point: car.point, recorded_at: car.at, accuracy_m: car.accuracy_m }
}

impl Sos {
    /// Lets the service locate cars, once the node's ledger is open.
    pub fn attach_ledger(&self, partitions: Partitions) {
        let _attached_before = self.ledger.set(partitions);
    }

    /// Locates the car of an incident, and stores its position if that is new.
    pub(crate) async fn follow_car(self: Arc<Self>, id: IncidentId) {
        let Some(incident) = self.summary(id) else { return };
        let Some(fix) = self.locate_car(&incident, car::trip(&incident)).await else { return };
        if let Err(refusal) = self.write(id, |_| Ok(vec![EntryKind::Car(fix)])).await {
            tracing::warn!(
                incident = %id, error = %refusal,
                "failed to store position of emergency caller's car; will retry"
            );
        }
    }

    /// Returns the car's last known position, unless it is unknown or the incident already has it.
    pub(crate) async fn locate_car(
        &self,
        incident: &Incident,
        trip: Option<TripId>,
    ) -> Option<CarFix> {
        let partitions = self.ledger.get()?;
        let router = self.records.get()?.upgrade()?;
        let trip = match trip {
            Some(trip) => router.request(GetTrip { trip }, READ_CONTEXT).await.ok(),
            None => None,
        };
        let car::FollowedCar { driver, on_trip } = car::followed(incident, trip.as_ref())?;
        let membership = &self.peers()?.membership;
        let locator =
            DriverLocator { partitions, membership, router: &*router, context: READ_CONTEXT };
        let live = locator.locate([driver]).await.remove(&driver).map(trail_point);
        let mut remembered = None;
        if live.is_none() {
            remembered = locator.last_known(vec![driver]).await.remove(&driver).map(trail_point);
        }
        let now = self.clock.wall();
        let remembered = remembered
            .filter(|it| trip.is_some() || now.since(it.recorded_at) < AGE_WITHOUT_TRIP_MAX_MS);
        // After another tap, even an older position would replace the one that the incident has.
        let known_at =
            car::last_fix(incident).filter(|it| it.driver == driver).map(|it| it.measured_at);
        let stored = trip
            .filter(|trip| trip.driver == driver)
            .and_then(|trip| car::last_stored_position(&trip, now));
        let old = stored.into_iter().chain(remembered).filter(|it| Some(it.recorded_at) > known_at);
        let position = old.chain(live).max_by_key(|it| it.recorded_at)?;
        let fix = CarFix {
            taps: incident::taps(incident),
            measured_at: position.recorded_at,
            driver,
            point: position.point,
            accuracy_m: position.accuracy_m,
            on_trip,
        };
        (Some(fix) > incident.car).then_some(fix)
    }
}
