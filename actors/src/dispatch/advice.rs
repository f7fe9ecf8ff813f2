//! The booking's side of [`advice`]: one search for rested cars, and a message to the nearest.
//! Nothing is stored, and lost advice is not repeated.

use super::DispatchActor;
use super::candidates::Matcher;
use crate::env::Env;
use crate::supervisor::Context;
use crate::supply::search::NearbyQuery;
use domain::load_shedding::Work;
use domain::matching::advice;
use domain::matching::advice::Call;
use proto::record::Booking;
use proto::record::positions::cell::StatusFilter;
use proto::rpc::AdviseDriver;
use proto::{DriverId, Point};
use std::sync::Arc;

impl Matcher {
    /// Advises an idle driver other than `chosen` to wait in the area of a booking, in a task. Load
    /// shedding counts this as a repeated search.
    pub(super) fn advise_idle_driver(
        self: &Arc<Self>,
        ctx: &Context<DispatchActor>,
        booking: &Booking,
        chosen: Option<DriverId>,
    ) {
        let Env { policy, clock, .. } = &*self.env;
        let policy = policy.load().of(booking);
        let now = clock.wall();
        let slot = booking.id.slot();
        if !self.advice_calls.lock().admit(&policy, slot, now) {
            return;
        }
        if !self.shedder.overload().admits(clock.mono(), Work::RepeatedSearch) {
            return;
        }
        let pickup = booking.pickup.point;
        let requirements = booking.requirements;
        let scope = self.env.scope_of(slot);
        let rested_before = advice::rested_before(&policy, now);
        let query = NearbyQuery {
            center: advice::area_center(pickup),
            radius_m: advice::RADIUS_M,
            requirements: Some(requirements),
            seek: StatusFilter::Rested(rested_before),
            max: advice::CANDIDATES,
            fresh_ms: None,
            within_ms: 0,
            scope,
        };
        let this = Arc::clone(self);
        ctx.spawn(async move {
            // Tokio runs the newest task first, but the booking's claim is more urgent.
            tokio::task::yield_now().await;
            let cars = this.searcher.nearby_at_owners(query).await.candidates;
            if cars.is_empty() {
                return;
            }
            let eta = this.env.eta.of(requirements.city);
            let Some(place) = eta.nearest_stop(&policy, query.center) else { return };
            let points: Vec<Point> = cars.iter().map(|car| car.point).collect();
            let rested = cars.into_iter().zip(eta.to_one(&policy, &points, place));
            let call = Call { scope, pickup, place, chosen };
            for (driver, advice) in call.choose(&policy, rested) {
                let request = AdviseDriver { driver, advice, rested_before };
                // Without a response, the driver may have the advice.
                if this.peers.request(request).await.unwrap_or(true) {
                    return;
                }
            }
        });
    }
}
