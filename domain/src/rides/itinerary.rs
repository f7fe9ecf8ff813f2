//! The itinerary of a driver: which jobs may be together in a car, and which of their stops remain.
//!
//! The driver's record has the jobs and the order of their stops. How far each trip has come is in the
//! trip's own partition, and reaches the driver's as soft state: [`Progress`].

use proto::OfferId;
use proto::record::rides::driver::{DriverAvailability, NextStop};
use proto::record::rides::itinerary::{
    Action, Company, Itinerary, JOBS_MAX, Progress, Stage, Stop,
};
use proto::record::{Driver, Job, Vehicle};

/// Returns true if a car may have these jobs at once. That is so for
///
/// * one job,
/// * two jobs of which one follows the trip of the other, and
/// * up to [`JOBS_MAX`] shared rides, or as many deliveries, whose loads fit into the car together.
///
/// A job counts from its offer to its release. So no order of the stops overfills the car.
pub fn are_compatible(vehicle: &Vehicle, jobs: &[Job]) -> bool {
    let follows = |one: &Job, other: &Job| one.after.is_some() && one.after == other.trip();
    match jobs {
        [] | [_] => true,
        [one, other] if follows(one, other) || follows(other, one) => true,
        _ => jobs.len() <= JOBS_MAX && room(vehicle, jobs).is_some(),
    }
}

/// Returns the company of jobs that share a car, and the seats or boxes that they leave. Returns `None`
/// if they may not share one, or are too much for it.
fn room(vehicle: &Vehicle, jobs: &[Job]) -> Option<(Company, u8)> {
    let company = jobs.first()?.offer.spec.company;
    let left = jobs.iter().try_fold(vehicle.capacity(company), |left, job| {
        let spec = job.offer.spec;
        left.checked_sub(spec.load).filter(|_| spec.company == company)
    })?;
    (company != Company::Alone).then_some((company, left))
}

/// Returns what a driver has room for beside their trips. Returns `None` while a job has no trip, because
/// a driver gets one question at a time.
pub fn room_beside(driver: &Driver) -> Option<(Company, u8)> {
    let is_settled = |job: &Job| job.trip().is_some() && !driver.is_next(job);
    let has_place = driver.jobs.len() < JOBS_MAX && driver.jobs.iter().all(is_settled);
    room(&driver.vehicle, &driver.jobs).filter(|(_, left)| has_place && *left > 0)
}

/// Returns the pickups and drop-offs that are still ahead, in their order, with those of an open offer.
/// A job without known progress has both. The drop-off of a ride without a destination has no [`Stop`].
pub fn remaining(
    driver: &Driver,
    progress: impl Fn(OfferId) -> Option<Progress>,
) -> Vec<(&Job, Option<Stop>)> {
    let ahead = |(id, action): &(OfferId, Action)| {
        let job = driver.job(*id)?;
        let (offer, known) = (&job.offer, progress(*id));
        let (point, by) = match (action, known.unwrap_or(unknown(job))) {
            (Action::Pickup, Progress { stage: Stage::Fetching, .. }) => {
                (Some(offer.pickup), offer.spec.pickup_by)
            }
            (Action::Pickup, _) | (_, Progress { stage: Stage::Over, .. }) => return None,
            (Action::Dropoff, Progress { dropoff, .. }) => (dropoff, offer.spec.dropoff_by),
        };
        Some((job, point.map(|point| Stop { action: *action, point, by })))
    };
    let mut stops: Vec<(&Job, Option<Stop>)> = driver.order.iter().filter_map(ahead).collect();
    // Goods go back after the other stops, but before a trip that waits for theirs to end.
    let is_returning = |job: &Job| progress(job.offer.id).is_some_and(|it| it.is_returning);
    stops.sort_by_key(|(job, _)| (driver.is_next(job), is_returning(job)));
    stops
}

/// Returns the progress of a job that has not begun.
const fn unknown(job: &Job) -> Progress {
    let dropoff = job.offer.destination;
    Progress { sequence: 0, stage: Stage::Fetching, via: None, dropoff, is_returning: false }
}

/// Returns what cells need of a driver, with what is known of the progress of their trips.
pub fn availability(
    driver: &Driver,
    progress: impl Fn(OfferId) -> Option<Progress>,
) -> DriverAvailability {
    let mut availability = driver.availability();
    let Some(first) = driver.accepted().next() else { return availability };
    let stops = remaining(driver, &progress);
    let next = stops.iter().find(|(job, _)| !job.is_offered());
    let job = next.map_or(first, |(job, _)| job);
    let Progress { stage, via, dropoff, .. } = progress(job.offer.id).unwrap_or(unknown(job));
    let counts =
        driver.jobs.len() == 1 && stage == Stage::Driving && via.is_none() && dropoff.is_some();
    availability.next_stop = Some(match stage {
        Stage::Fetching => NextStop::Pickup(job.offer.pickup),
        Stage::Driving | Stage::Paused | Stage::Over => {
            via.or(dropoff).map_or(NextStop::Unknown, |at| NextStop::Dropoff { at, counts })
        }
    });
    let is_planned = |job: &Job| progress(job.offer.id).is_some_and(|it| !it.is_returning);
    if let Some((company, room)) = room_beside(driver)
        && driver.jobs.iter().all(is_planned)
    {
        let stops = stops.into_iter().filter_map(|(_, stop)| stop).collect();
        availability.itinerary = Some(Box::new(Itinerary { stops, company, room }));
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
    fn job(n: u8, company: Company, load: u8) -> Job {
        let at = |lat: f64| Point::from_degrees(lat, 1.0).unwrap();
        let offer = Offer {
            spec: JobSpec { company, load, ..JobSpec::default() },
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
        Progress { stage, ..unknown(job) }
    }

    #[test]
    fn jobs_share_a_car_only_with_their_own_kind_and_within_its_capacity() {
        use Company::{Alone, Goods, Riders};
        let fit = |jobs: &[(Company, u8)]| {
            let jobs = (1..).zip(jobs).map(|(n, (company, load))| job(n, *company, *load));
            let driver = driving(jobs.collect());
            are_compatible(&driver.vehicle, &driver.jobs)
        };
        assert!(fit(&[(Alone, 4)]) && fit(&[(Riders, 2), (Riders, 2)]) && fit(&[(Goods, 2); 4]));
        assert!(!fit(&[(Alone, 1), (Alone, 1)]) && !fit(&[(Riders, 1), (Alone, 1)]));
        assert!(!fit(&[(Riders, 1), (Goods, 1)]), "riders and goods");
        assert!(!fit(&[(Riders, 2), (Riders, 2), (Riders, 1)]), "five riders");
        assert!(!fit(&[(Goods, 1); 5]), "five jobs");

        let next = |n, after| Job { after: Some(samples::trip_id(after)), ..job(n, Alone, 4) };
        let fit = |jobs: &[Job]| are_compatible(&samples::vehicle(), jobs);
        assert!(fit(&[job(1, Alone, 4), next(2, 1)]) && fit(&[next(2, 1), job(1, Alone, 4)]));
        assert!(!fit(&[job(1, Alone, 1), next(2, 9)]), "it follows another trip");
        assert!(!fit(&[job(1, Alone, 1), next(2, 1), next(3, 2)]));
    }

    #[test]
    fn a_driver_may_get_a_next_ride_only_on_the_last_leg_of_their_only_job() {
        let only = job(1, Company::Alone, 1);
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
        let (one, two) = (job(1, Company::Goods, 3), job(2, Company::Goods, 1));
        let dee = driving(vec![one.clone(), two.clone()]);
        let aboard = at_stage(&one, Stage::Driving);
        let of = |first, second| move |id| if id == one.offer.id { Some(first) } else { second };
        assert_eq!(availability(&dee, of(aboard, None)).itinerary, None);

        let fetching = Some(at_stage(&two, Stage::Fetching));
        let shown = availability(&dee, of(aboard, fetching)).itinerary.unwrap();
        let latitudes = Vec::from_iter(shown.stops.iter().map(|stop| stop.point.lat().round()));
        assert_eq!((shown.room, latitudes), (4, vec![2.0, -1.0, -2.0]));

        let returns = Progress { is_returning: true, dropoff: Some(one.offer.pickup), ..aboard };
        let stops = remaining(&dee, of(returns, fetching));
        assert_eq!(stops.last().map(|(_, stop)| stop.unwrap().point), Some(one.offer.pickup));
        assert_eq!(availability(&dee, of(returns, fetching)).itinerary, None);
    }
}
