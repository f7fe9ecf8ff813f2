//! The itinerary of a driver: which jobs (offered or accepted rides) can share a car, and which of
//! their stops remain.
//!
//! The driver's record stores the jobs and the order of their stops. The state of each trip is
//! stored in its rider's partition, which reports it to the leader of the driver's partition as
//! [`Progress`]. Those reports are kept only in memory.

use proto::OfferId;
use proto::record::rides::driver::{DriverAvailability, NextStop};
use proto::record::rides::itinerary::{
    Action, Itinerary, JOBS_MAX, Progress, SharingMode, Stage, Stop,
};
use proto::record::{Driver, Job, Vehicle};

/// Returns true if a car may have these jobs at once. That is so for
///
/// * one job,
/// * two jobs, if one is queued behind the other, and
/// * up to [`JOBS_MAX`] shared rides, or as many deliveries, whose loads fit into the car together.
///
/// A job occupies its seats from the offer until the release, so the car cannot be overfilled in
/// any order of the stops.
pub fn are_compatible(vehicle: &Vehicle, jobs: &[Job]) -> bool {
    let follows = |one: &Job, other: &Job| one.after.is_some() && one.after == other.trip();
    match jobs {
        [] | [_] => true,
        [one, other] if follows(one, other) || follows(other, one) => true,
        _ => jobs.len() <= JOBS_MAX && remaining_capacity(vehicle, jobs).is_some(),
    }
}

/// Returns the sharing mode that the jobs have in common, and how many seats or boxes remain free.
/// Returns `None` if the jobs cannot share a car, or exceed its capacity.
fn remaining_capacity(vehicle: &Vehicle, jobs: &[Job]) -> Option<(SharingMode, u8)> {
    let sharing = jobs.first()?.offer.spec.sharing;
    let left = jobs.iter().try_fold(vehicle.capacity(sharing), |left, job| {
        let spec = job.offer.spec;
        left.checked_sub(spec.load).filter(|_| spec.sharing == sharing)
    })?;
    (sharing != SharingMode::Private).then_some((sharing, left))
}

/// Returns the sharing mode and the free seats or boxes of a driver who can take another shared
/// job. Returns `None` until every job has become a trip, because a driver gets one offer at a
/// time.
pub fn spare_capacity(driver: &Driver) -> Option<(SharingMode, u8)> {
    let is_under_way = |job: &Job| job.trip().is_some() && !driver.is_next(job);
    let can_add_job = driver.jobs.len() < JOBS_MAX && driver.jobs.iter().all(is_under_way);
    remaining_capacity(&driver.vehicle, &driver.jobs).filter(|(_, left)| can_add_job && *left > 0)
}

/// Returns the pickups and drop-offs that are still ahead, in order, including those of an
/// unanswered offer. If a job's progress is unknown, both its stops count as ahead. The [`Stop`] is
/// `None` for a drop-off whose place is unknown.
pub fn remaining(
    driver: &Driver,
    progress: impl Fn(OfferId) -> Option<Progress>,
) -> Vec<(&Job, Option<Stop>)> {
    let ahead = |(id, action): &(OfferId, Action)| {
        let job = driver.job(*id)?;
        let offer = &job.offer;
        let known = progress(*id);
        let (point, by) = match (action, known.unwrap_or(initial_progress(job))) {
            (Action::Pickup, Progress { stage: Stage::ToPickup, .. }) => {
                (Some(offer.pickup), offer.spec.pickup_by)
            }
            (Action::Pickup, _) | (_, Progress { stage: Stage::Over, .. }) => return None,
            (Action::Dropoff, Progress { dropoff, .. }) => (dropoff, offer.spec.dropoff_by),
        };
        Some((job, point.map(|point| Stop { action: *action, point, by })))
    };
    let mut stops: Vec<(&Job, Option<Stop>)> = driver.order.iter().filter_map(ahead).collect();
    // Undeliverable goods are returned after the other stops, but before a ride that is queued
    // behind them.
    let is_returning = |job: &Job| progress(job.offer.id).is_some_and(|it| it.is_returning);
    stops.sort_by_key(|(job, _)| (driver.is_next(job), is_returning(job)));
    stops
}

/// Returns the progress of a job that has not begun.
const fn initial_progress(job: &Job) -> Progress {
    let dropoff = job.offer.destination;
    Progress { sequence: 0, stage: Stage::ToPickup, via: None, dropoff, is_returning: false }
}

/// Returns a driver's availability for the position index, including the next stop and, for a
/// shared car, the itinerary.
pub fn availability(
    driver: &Driver,
    progress: impl Fn(OfferId) -> Option<Progress>,
) -> DriverAvailability {
    let mut availability = driver.availability();
    let Some(first) = driver.accepted().next() else { return availability };
    let stops = remaining(driver, &progress);
    let next = stops.iter().find(|(job, _)| !job.is_offered());
    let job = next.map_or(first, |(job, _)| job);
    let Progress { stage, via, dropoff, .. } =
        progress(job.offer.id).unwrap_or(initial_progress(job));
    let counts =
        driver.jobs.len() == 1 && stage == Stage::Driving && via.is_none() && dropoff.is_some();
    availability.next_stop = Some(match stage {
        Stage::ToPickup => NextStop::Pickup(job.offer.pickup),
        Stage::Driving | Stage::Paused | Stage::Over => {
            via.or(dropoff).map_or(NextStop::Unknown, |at| NextStop::Dropoff { at, counts })
        }
    });
    let is_planned = |job: &Job| progress(job.offer.id).is_some_and(|it| !it.is_returning);
    if let Some((sharing, room)) = spare_capacity(driver)
        && driver.jobs.iter().all(is_planned)
    {
        let stops = stops.into_iter().filter_map(|(_, stop)| stop).collect();
        availability.itinerary = Some(Box::new(Itinerary { stops, sharing, room }));
    }
    availability
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::Point;
    use proto::record::rides::itinerary::JobSpec;
    use proto::record::{JobState, Offer};

    /// Returns job `n` with its trip. Its pickup is at latitude `n`, and its destination at `-n`.
    fn job(n: u8, sharing: SharingMode, load: u8) -> Job {
        let at = |lat: f64| Point::from_degrees(lat, 1.0).unwrap();
        let offer = Offer {
            spec: JobSpec { sharing, load, ..JobSpec::default() },
            pickup: at(f64::from(n)),
            destination: Some(at(-f64::from(n))),
            ..samples::nth_offer(n.into())
        };
        let trip = Some(samples::trip_id(n.into()));
        Job { offer, after: None, state: JobState::Accepted { key: None, trip } }
    }

    /// Returns a driver who makes all pickups, and then all drop-offs.
    fn driving(jobs: Vec<Job>) -> Driver {
        let stops = |action| jobs.iter().map(move |job| (job.offer.id, action));
        let order = stops(Action::Pickup).chain(stops(Action::Dropoff)).collect();
        let vehicle = Vehicle { boxes: 8, ..samples::vehicle() };
        Driver { jobs, order, vehicle, ..samples::driver(samples::dee(), "dee") }
    }

    fn at_stage(job: &Job, stage: Stage) -> Progress {
        Progress { stage, ..initial_progress(job) }
    }

    #[test]
    fn jobs_share_a_car_only_with_their_own_kind_and_within_its_capacity() {
        use SharingMode::{Goods, Private, Riders};
        let fit = |jobs: &[(SharingMode, u8)]| {
            let jobs = (1..).zip(jobs).map(|(n, (sharing, load))| job(n, *sharing, *load));
            let driver = driving(jobs.collect());
            are_compatible(&driver.vehicle, &driver.jobs)
        };
        assert!(fit(&[(Private, 4)]) && fit(&[(Riders, 2), (Riders, 2)]) && fit(&[(Goods, 2); 4]));
        assert!(!fit(&[(Private, 1), (Private, 1)]) && !fit(&[(Riders, 1), (Private, 1)]));
        assert!(!fit(&[(Riders, 1), (Goods, 1)]), "riders and goods");
        assert!(!fit(&[(Riders, 2), (Riders, 2), (Riders, 1)]), "five riders");
        assert!(!fit(&[(Goods, 1); 5]), "five jobs");

        let next = |n, after| Job { after: Some(samples::trip_id(after)), ..job(n, Private, 4) };
        let fit = |jobs: &[Job]| are_compatible(&samples::vehicle(), jobs);
        assert!(fit(&[job(1, Private, 4), next(2, 1)]) && fit(&[next(2, 1), job(1, Private, 4)]));
        assert!(!fit(&[job(1, Private, 1), next(2, 9)]), "it follows another trip");
        assert!(!fit(&[job(1, Private, 1), next(2, 1), next(3, 2)]));
    }

    #[test]
    fn a_driver_may_get_a_next_ride_only_on_the_last_leg_of_their_only_job() {
        let only = job(1, SharingMode::Private, 1);
        let (pickup, dropoff) = (only.offer.pickup, only.offer.destination);
        let dee = driving(vec![only.clone()]);
        let going = |progress| availability(&dee, |_| progress);
        assert_eq!(going(None).next_stop, Some(NextStop::Pickup(pickup)));
        let under_way = at_stage(&only, Stage::Driving);
        assert_eq!((going(Some(under_way)).ends(), going(Some(under_way)).seats), (dropoff, 4));
        assert_eq!(
            going(Some(Progress { dropoff: Some(pickup), ..under_way })).ends(),
            Some(pickup)
        );
        assert_eq!(
            going(Some(Progress { dropoff: None, ..under_way })).next_stop,
            Some(NextStop::Unknown)
        );
        assert_eq!(going(Some(Progress { via: Some(pickup), ..under_way })).ends(), None);
        assert_eq!(going(Some(at_stage(&only, Stage::Paused))).ends(), None);
        assert_eq!(going(Some(under_way)).itinerary, None, "the ride is private");
    }

    #[test]
    fn a_shared_car_shows_its_remaining_stops_once_all_its_trips_have_reported() {
        let (one, two) = (job(1, SharingMode::Goods, 3), job(2, SharingMode::Goods, 1));
        let dee = driving(vec![one.clone(), two.clone()]);
        let aboard = at_stage(&one, Stage::Driving);
        let of = |first, second| move |id| if id == one.offer.id { Some(first) } else { second };
        assert_eq!(availability(&dee, of(aboard, None)).itinerary, None);

        let fetching = Some(at_stage(&two, Stage::ToPickup));
        let shown = availability(&dee, of(aboard, fetching)).itinerary.unwrap();
        let latitudes = Vec::from_iter(shown.stops.iter().map(|stop| stop.point.lat().round()));
        assert_eq!((shown.room, latitudes), (4, vec![2.0, -1.0, -2.0]));

        let returns = Progress { is_returning: true, dropoff: Some(one.offer.pickup), ..aboard };
        let stops = remaining(&dee, of(returns, fetching));
        assert_eq!(stops.last().map(|(_, stop)| stop.unwrap().point), Some(one.offer.pickup));
        assert_eq!(availability(&dee, of(returns, fetching)).itinerary, None);
    }
}
