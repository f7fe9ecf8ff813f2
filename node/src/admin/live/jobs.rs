//! The event `jobs`: merges the most urgent jobs of all partitions, and converts them to JSON.

use crate::payments::views::payment_status;
use crate::rides::views::{first_payment, place, unbilled_ride};
use actors::locate::DriverLocator;
use api::{JobCar, JobStatus, LiveJob, LiveJobs, PaymentStatus};
use domain::admin::desk::{order, since};
use domain::matching::reassign;
use domain::policy::rulebook::Rulebook;
use domain::pricing::meter;
use domain::rides::booking::{pending, promise};
use domain::rides::trip::pickup;
use domain::sos::incident::car::last_stored_position;
use proto::WallMs;
use proto::record::admin::desk::{DeskJob, JobPage};
use proto::record::payments::PaymentState;
use proto::record::positions::is_coarse;
use proto::record::rides::itinerary::SharingMode;
use proto::record::{BookingState, Trip, TripState};
use proto::rpc::LastPosition;
use std::collections::BTreeMap;

/// Maximum number of jobs in an event.
const JOBS_MAX: usize = 500;
/// Extra jobs to request beyond a partition's even share: a hotel's 50 bookings are all in one.
const PARTITION_HEADROOM: usize = 64;

/// Returns how many jobs to request from each partition. Riders are spread evenly, so twice a
/// partition's share is enough, and the responses together stay small in a large city.
pub(super) fn limit_per_partition(partitions: usize) -> u16 {
    let enough = 2 * JOBS_MAX / partitions.max(1) + PARTITION_HEADROOM;
    u16::try_from(enough.min(JOBS_MAX)).unwrap_or(u16::MAX)
}

/// Returns the event. A page is `None` if its partition did not respond.
pub(super) async fn jobs(
    pages: Vec<Option<JobPage>>,
    locator: Option<DriverLocator<'_>>,
    book: &Rulebook,
    now: WallMs,
) -> LiveJobs {
    let partial = pages.is_empty() || pages.iter().any(Option::is_none);
    let more = pages.iter().flatten().any(|page| page.more);
    let mut all: Vec<DeskJob> = pages.into_iter().flatten().flat_map(|page| page.jobs).collect();
    all.sort_by_cached_key(order);
    let more = more || all.len() > JOBS_MAX;
    all.truncate(JOBS_MAX);
    let mut drivers: Vec<_> = all.iter().filter_map(open_trip).map(|trip| trip.driver).collect();
    let (mut positions, mut remembered) = (BTreeMap::new(), BTreeMap::new());
    if let Some(locator) = locator {
        positions = locator.locate(drivers.iter().copied()).await;
        drivers.retain(|driver| !positions.contains_key(driver));
        remembered = locator.last_known(drivers).await;
    }
    let jobs = all.into_iter().map(|it| {
        let located = open_trip(&it).map(|trip| match positions.get(&trip.driver) {
            Some(position) => located_car(trip, position, now),
            None => silent_car(trip, remembered.get(&trip.driver), now),
        });
        let job = job(late_at(&it, book), it);
        LiveJob { car: located.or(job.car), ..job }
    });
    LiveJobs { at_ms: now.0, partial, more, jobs: jobs.collect() }
}

fn open_trip(job: &DeskJob) -> Option<&Trip> {
    job.trip.as_ref().filter(|trip| !trip.state.is_over())
}

fn located_car(trip: &Trip, position: &LastPosition, now: WallMs) -> JobCar {
    // At a guessed pin, a car that is elsewhere may be at the right door.
    let is_elsewhere = !is_coarse(position.accuracy_m)
        && !trip.pickup.is_approximate
        && !meter::is_at(trip.pickup.point, position.point);
    // A car can pass the pickup of a ride for later long before its time.
    let has_waited = pickup::reached_at(trip).is_some() && Some(now) >= trip.pickup_at;
    JobCar {
        position: Some(position.point.into()),
        position_age_sec: Some(now.since(position.pinged_at) / 1_000),
        left_without_start: pickup::is_before_start(trip) && has_waited && is_elsewhere,
        ..car(trip)
    }
}

/// Returns a car with the newest position that a node remembers, or that its trip has stored.
fn silent_car(trip: &Trip, remembered: Option<&LastPosition>, now: WallMs) -> JobCar {
    let stored = last_stored_position(trip, now).map(|it| (it.point, it.recorded_at));
    let remembered = remembered.map(|it| (it.point, it.pinged_at));
    let last = stored.into_iter().chain(remembered).max_by_key(|(_, at)| *at);
    JobCar {
        position: last.map(|(point, _)| point.into()),
        position_age_sec: last.map(|(_, at)| now.since(at) / 1_000),
        silent: true,
        ..car(trip)
    }
}

/// Returns when a job that waits for a car becomes late.
fn late_at(job: &DeskJob, book: &Rulebook) -> Option<WallMs> {
    let booking = &job.booking;
    if booking.state.is_searching() {
        let policy = book.of(booking);
        let wait_ms = if promise::is_refused(booking) {
            0
        } else if booking.origin.is_call() || booking.pickup_at().is_some() {
            policy.booking_ttl_ms
        } else {
            // The rider's own page explains the wait.
            policy.booking_ttl_ms.max(policy.rider_wait_ms)
        };
        let searched = since(job).plus_ms(wait_ms.into());
        Some(booking.pickup_at().map_or(searched, |due| due.min(searched)))
    } else if let Some(trip) = job.trip.as_ref().filter(|it| it.state == TripState::Assigned) {
        Some(trip.spec.pickup_by.plus_ms(reassign::grace_ms(&book.of(booking), booking)))
    } else {
        booking.pickup_at().filter(|_| booking.state == BookingState::Scheduled)
    }
}

pub(crate) fn job(late_at: Option<WallMs>, job: DeskJob) -> LiveJob {
    let since = since(&job);
    let DeskJob { booking, trip, rider_name, rider_phone, unsettled } = job;
    let billed = trip.as_ref().and_then(|trip| Some((trip, trip.bill.as_ref()?.total_minor())));
    let has_price = booking.quote.estimate.is_some() || booking.quote.agreed_minor.is_some();
    let expected =
        if booking.state.is_over() || !has_price { 0 } else { booking.quote.total_minor };
    let passenger = booking.passenger();
    let phone = passenger.and_then(|passenger| passenger.phone.clone()).or(rider_phone);
    LiveJob {
        booking_id: booking.id,
        replaces: booking.replaces,
        status: status(&booking.state, trip.as_ref().map(|trip| trip.state)),
        since_ms: since.0,
        late_at_ms: late_at.map(|at| at.0),
        created_at_ms: booking.created_at.0,
        pickup_at_ms: booking.pickup_at().map(|at| at.0),
        city_id: booking.requirements.city.0,
        rider_id: booking.rider,
        rider_name,
        passenger_name: passenger.map(|passenger| passenger.name.clone()),
        phone: phone.map(|phone| phone.0),
        sms_failed: booking.sms_failed,
        reference: booking.reference().map(str::to_owned),
        stops: booking.stops.len(),
        vehicle_type: booking.requirements.kind,
        share: booking.requirements.sharing == SharingMode::Riders,
        delivery: booking.delivery.is_some(),
        hail: booking.is_hail(),
        offers: pending(&booking).count(),
        call_sign: booking.preassigned.as_ref().and_then(|driver| driver.call_sign.clone()),
        promise_ended: promise::is_refused(&booking),
        price_minor: billed.map_or(expected, |(_, total_minor)| total_minor),
        currency: booking.quote.tariff.currency.to_string(),
        payment_status: billed.map(|(trip, _)| payment(trip, unsettled)),
        car: trip.as_ref().map(car),
        unbilled_ride: booking.unbilled_ride.clone().map(|ride| unbilled_ride(*ride)),
        payment_method: booking.shown_method().name().to_owned(),
        destination: crate::rides::views::destination(booking.destination, &booking.pickup),
        pickup: place(booking.pickup),
    }
}

const fn status(booking: &BookingState, trip: Option<TripState>) -> JobStatus {
    match (booking, trip) {
        (BookingState::Scheduled, _) => JobStatus::Scheduled,
        (BookingState::Open | BookingState::Offering, _) => JobStatus::Searching,
        (BookingState::Assigned { .. }, Some(TripState::Arrived)) => JobStatus::Arrived,
        (BookingState::Assigned { .. }, Some(TripState::InProgress | TripState::Paused)) => {
            JobStatus::InProgress
        }
        (BookingState::Assigned { .. }, _) => JobStatus::Assigned,
        (BookingState::Completed | BookingState::Paid, _) => JobStatus::Completed,
        (BookingState::Cancelled { .. }, _) => JobStatus::Cancelled,
        (BookingState::Expired, _) => JobStatus::Expired,
    }
}

/// Returns the status of a billed trip's payment. A payment leaves the live records when it is
/// settled, and reading the archive for each job would cost too much.
fn payment(trip: &Trip, unsettled: Option<PaymentState>) -> PaymentStatus {
    match (unsettled, first_payment(trip)) {
        (Some(state), _) => payment_status(state),
        (None, (_, Some(_)))
            if trip.rider.is_street() && trip.collection.cash_paid() == Some(false) =>
        {
            payment_status(PaymentState::WrittenOff)
        }
        (None, (_, Some(_))) => PaymentStatus::Paid,
        (None, (status, None)) => status,
    }
}

fn car(trip: &Trip) -> JobCar {
    JobCar {
        trip_id: trip.id,
        driver_id: trip.driver,
        driver_name: trip.driver_card.name.clone(),
        plate: trip.driver_card.vehicle.plate.clone(),
        call_sign: trip.driver_card.vehicle.call_sign.clone(),
        position: None,
        position_age_sec: None,
        silent: false,
        left_without_start: false,
    }
}
