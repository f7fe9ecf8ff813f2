//! Requests for the driver of another booking. A stranded booking makes them if no free driver can
//! reach it in time. It searches for a driver who is on the way to another rider and can be here in
//! time. A free driver must be able to replace them there. It then requests that the other booking
//! yield that driver.
//!
//! The other booking decides on the data that it has then, and changes its driver as it does for a
//! better one. It gets the new driver before it releases the old one. A released driver wakes the
//! waiting bookings, this one before others.
//!
//! A request may have no effect. After its next search, the stranded booking then requests another
//! driver.

use super::candidates::Matcher;
use crate::env::Env;
use crate::supply::search::NearbyQuery;
use domain::matching::dispatch::{CANDIDATES_MAX, WIDEST_RADIUS_M};
use domain::matching::reassign;
use domain::matching::reassign::YIELD_CANDIDATES_MAX;
use domain::policy::Policy;
use domain::positions::meets;
use futures_util::future::join_all;
use proto::record::Booking;
use proto::record::positions::cell::{Candidate, StatusFilter};
use proto::record::rides::booking::Need;
use proto::record::rides::driver::DriverAvailability;
use proto::record::rides::itinerary::Company;
use proto::rpc::{GetDriver, YieldDriver};
use proto::{BookingId, DriverId, Point};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

/// Maximum number of en-route drivers in a search. Some who are near in a straight line are far by
/// road.
const EN_ROUTE_MAX: u16 = 64;
/// Time limit of one request, in milliseconds. The booking makes another one after its next search.
const SEARCH_TIMEOUT_MS: u64 = 1_000;
/// Timeout for reading a record, and for the message to the other booking, in milliseconds.
const REQUEST_TIMEOUT_MS: u32 = 400;

impl Matcher {
    /// Requests that the booking that loses least yield its driver. Returns that driver, or `None`
    /// if there is none.
    pub(super) async fn request_yield(
        &self,
        booking: &Booking,
        within_ms: u64,
        excluded: &BTreeSet<DriverId>,
    ) -> Option<DriverId> {
        let found = self.find_yielding_booking(booking, within_ms, excluded);
        let request = timeout(Duration::from_millis(SEARCH_TIMEOUT_MS), found).await.ok()??;
        let driver = request.driver;
        let _lost = self.peers.request_within(request, REQUEST_TIMEOUT_MS).await;
        Some(driver)
    }

    async fn find_yielding_booking(
        &self,
        booking: &Booking,
        within_ms: u64,
        excluded: &BTreeSet<DriverId>,
    ) -> Option<YieldDriver> {
        let Env { policy, eta, .. } = &*self.env;
        let policy = policy.load_full();
        let pickup = booking.pickup.point;
        let near =
            self.drivers_near(&policy, booking, (StatusFilter::Fetching, EN_ROUTE_MAX, None)).await;
        let places: Vec<Point> = near.iter().map(|car| car.point).collect();
        let eta = eta.of(booking.need.city);
        let etas_ms = eta.to_one(&policy, &places, pickup);
        let in_time = near.into_iter().zip(etas_ms).filter(|(_, eta_ms)| *eta_ms <= within_ms);
        let mut in_time: Vec<(Candidate, u64)> = in_time.collect();
        if in_time.len() > YIELD_CANDIDATES_MAX {
            return None;
        }
        in_time.retain(|(car, _)| !excluded.contains(&car.driver));
        if in_time.is_empty() {
            return None;
        }
        let read = in_time.iter().map(|(car, _)| self.current_pickup(car.driver, booking.need));
        let riders = join_all(read).await;
        let seek = (StatusFilter::Free, CANDIDATES_MAX, Some(booking.need));
        let free = self.drivers_near(&policy, booking, seek).await;
        let free: Vec<Point> = free.into_iter().map(|car| car.point).collect();
        let losses = in_time.into_iter().zip(riders).filter_map(|((car, way_ms), rider)| {
            let (of, theirs) = rider?;
            let left_ms = eta.to_one(&policy, &[car.point], theirs)[0];
            let instead_ms = eta.to_one(&policy, &free, theirs).into_iter().min()?;
            let loss_ms = reassign::loss_ms(&policy, left_ms, instead_ms, way_ms)?;
            Some((loss_ms, car.driver, of))
        });
        losses.min().map(|(_, driver, booking)| YieldDriver { booking, driver })
    }

    /// Returns the drivers around a booking's pickup, within the widest search radius.
    async fn drivers_near(
        &self,
        policy: &Policy,
        booking: &Booking,
        (seek, max, need): (StatusFilter, u16, Option<Need>),
    ) -> Vec<Candidate> {
        let scope = self.env.scope_of(booking.id.slot());
        let wanted = NearbyQuery {
            center: booking.pickup.point,
            radius_m: WIDEST_RADIUS_M,
            need,
            seek,
            max,
            fresh_ms: None,
            within_ms: 0,
            scope,
        };
        let mut near = self.searcher.nearby_at_owners(wanted).await.candidates;
        // Drivers in a queue zone are offered in queue order.
        near.retain(|car| policy.queue_zones.at(scope, car.point).is_none());
        near
    }

    /// Returns the booking that a driver is on the way to, and its pickup. Returns `None` if the
    /// vehicle does not meet `need`, or if the driver has another job than one private ride.
    async fn current_pickup(&self, driver: DriverId, need: Need) -> Option<(BookingId, Point)> {
        let record =
            self.peers.request_within(GetDriver { driver }, REQUEST_TIMEOUT_MS).await.ok()?;
        let [job] = &record.jobs[..] else { return None };
        let offer = &job.offer;
        let is_private = job.trip().is_some() && offer.spec.company == Company::Alone;
        let of = offer.booking;
        let pickup = offer.pickup;
        // No rider is on board, so all seats are free.
        let there = DriverAvailability {
            seats_free: record.vehicle.seats,
            boxes_free: record.vehicle.boxes,
            ..record.availability()
        };
        (is_private && meets(&there, &need)).then_some((of, pickup))
    }
}
