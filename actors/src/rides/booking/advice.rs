//! The booking's side of [`advice`]: one search for rested cars, and a message to the nearest. Nothing is
//! stored, and lost advice is not repeated.

use crate::matching::search::NearbyQuery;
use crate::{Runtime, RuntimeDeps};
use domain::load_shedding::Work;
use domain::matching::advice::{self, Call};
use proto::record::Booking;
use proto::record::positions::cell::Seek;
use proto::rpc::AdviseDriver;
use proto::{DriverId, Point};

impl Runtime {
    /// Advises an idle driver other than `chosen` to wait in the area of a booking, in a task. Load shedding
    /// counts this as a repeated search.
    pub(super) fn call_idle_car(&self, booking: &Booking, chosen: Option<DriverId>) {
        let RuntimeDeps { policy, clock, .. } = self.deps();
        let (policy, now, slot) = (policy.load().of(booking), clock.wall(), booking.id.slot());
        if !self.0.bookings.advice_calls.lock().admit(&policy, slot, now) {
            return;
        }
        if !self.overload().admits(clock.mono(), Work::Again) {
            return;
        }
        let (pickup, need, scope) = (booking.pickup.point, booking.need, self.scope_of(slot));
        let rested_before = advice::rested_before(&policy, now);
        let query = NearbyQuery {
            center: advice::area_center(pickup),
            radius_m: advice::RADIUS_M,
            need: Some(need),
            seek: Seek::Rested(rested_before),
            max: advice::CANDIDATES,
            fresh_ms: None,
            within_ms: 0,
            scope,
        };
        let runtime = self.clone();
        tokio::spawn(async move {
            // Tokio runs the newest task first, but the booking's claim is more urgent.
            tokio::task::yield_now().await;
            let cars = runtime.nearby_at_owners(query).await.candidates;
            if cars.is_empty() {
                return;
            }
            let eta = runtime.deps().eta.of(need.city);
            let Some(place) = eta.nearest_stop(&policy, query.center) else { return };
            let points: Vec<Point> = cars.iter().map(|car| car.point).collect();
            let rested = cars.into_iter().zip(eta.to_one(&policy, &points, place));
            let call = Call { scope, pickup, place, chosen };
            for (driver, advice) in call.choose(&policy, rested) {
                let request = AdviseDriver { driver, advice, rested_before };
                // Without a response, the driver may have the advice.
                if runtime
                    .deps()
                    .router
                    .request(request, runtime.background())
                    .await
                    .unwrap_or(true)
                {
                    return;
                }
            }
        });
    }
}
