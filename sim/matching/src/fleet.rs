//! The cars and riders of a run, and what happened to them. Policies differ in the cars that they
//! send. Everything after that is the same for all of them: a car drives to its stops in their
//! order.

use crate::city::Request;
use crate::random_draws::Draws;
use crate::surge::SurgeStats;
use proto::record::rides::itinerary::{Action, Insertion};
use roads::Matrix;

/// Time for boarding, and also for alighting, in milliseconds. It is what the insertion assumes.
pub const DWELL_MS: u64 = 30_000;
/// Seats of each car.
pub const SEATS: u8 = 4;

/// A stop of a car: the rider, and what they do there.
pub type Stop = (usize, Action);

/// A car.
#[derive(Debug, Clone, Default)]
pub struct Car {
    /// The junction where the car stands, or the one from which it drives to its next stop.
    pub at: u32,
    /// Time when the car can leave that junction, or has left it, in milliseconds.
    pub ready_ms: u64,
    /// The remaining stops, in their order.
    pub stops: Vec<Stop>,
    /// True from the first stop that is added until the last rider has got out.
    is_busy: bool,
    /// Rises with each change of the stops, so that an arrival that was planned before is
    /// recognised.
    leg: u32,
    /// Time with a rider aboard, in milliseconds. The driver earns by this time.
    pub earning_ms: u64,
    /// Driving time without a rider aboard, in milliseconds.
    pub fetching_ms: u64,
    /// When the car last became free, in milliseconds.
    pub idle_since_ms: u64,
    /// Whether the driver goes where they are advised to wait.
    pub follows_advice: bool,
}

/// What happened to a rider.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rider {
    /// The car that was sent.
    pub car: Option<usize>,
    /// Time of the pickup, in milliseconds. Until then, it is the time that was planned first.
    pub pickup_ms: u64,
    /// Time of the arrival at the destination, in milliseconds.
    pub dropoff_ms: u64,
    /// Whether the rider was picked up. After [`Fleet::finish`], only a pickup within their
    /// patience counts.
    pub served: bool,
    /// How often the car was replaced by another.
    pub swaps: u16,
    /// Whether the rider books a shared ride.
    pub shares: bool,
    /// Whether the rider has booked for later. A car that is early waits for them.
    pub is_scheduled: bool,
    /// Whether a dispatcher has booked for the rider. Such a caller waits for as long as the
    /// booking searches.
    pub is_caller: bool,
    /// When the rider's hidden patience runs out, in milliseconds. No policy may read this.
    pub gives_up_ms: Option<u64>,
    /// The deadlines for pickup and drop-off, in milliseconds. Only a shared ride with a car has
    /// them.
    pub by_ms: Option<(u64, u64)>,
    /// Whether a rider of another booking was in the car at the same time.
    pub had_company: bool,
}

/// The next moment at which something happens to a car. [`Fleet::handle_arrival`] takes it then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Arrival {
    pub car: usize,
    /// The time, in milliseconds.
    pub at_ms: u64,
    leg: u32,
}

/// What happened at an [`Arrival`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ArrivalKind {
    /// The car has arrived at this stop. Contains the next arrival.
    Stop(Stop, Arrival),
    /// The last rider has got out, and the car is free.
    End,
}

/// A point of a car's way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Waypoint {
    pub junction: u32,
    /// When the car can leave it, in milliseconds.
    pub at_ms: u64,
    /// The distance from [`Car::at`].
    metres: u64,
}

/// The state of a run.
pub struct Fleet<'a> {
    /// Driving times.
    pub roads: &'a Matrix,
    /// The requests for rides.
    pub requests: &'a [Request],
    /// How long riders without a hidden patience wait for a car to arrive, in milliseconds.
    pub patience_ms: u64,
    pub cars: Vec<Car>,
    /// What happened to each request.
    pub riders: Vec<Rider>,
    /// Distance driven without a rider, in metres.
    pub deadhead_m: u64,
    /// Total distance driven, in metres.
    pub driven_m: u64,
    /// What surge did. `None` if the run has no rule for it.
    pub surge: Option<SurgeStats>,
}

impl<'a> Fleet<'a> {
    /// Creates a run with all cars idle at their stands, and with riders who wait for ever.
    pub fn new(roads: &'a Matrix, requests: &'a [Request], stands: &[u32]) -> Self {
        Self {
            roads,
            requests,
            patience_ms: u64::MAX,
            cars: stands.iter().map(|at| Car { at: *at, ..Car::default() }).collect(),
            riders: vec![Rider::default(); requests.len()],
            deadhead_m: 0,
            driven_m: 0,
            surge: None,
        }
    }

    /// Gives each rider a patience of their own. They cancel when it runs out, or when they are
    /// told a later arrival.
    pub fn hide_patience(&mut self, draws: Draws) {
        for (number, (rider, request)) in self.riders.iter_mut().zip(self.requests).enumerate() {
            rider.gives_up_ms = Some(request.at_ms + draws.patience_ms(number));
        }
    }

    /// Returns whether a rider would wait for a car that arrives at this time.
    pub fn waits_until(&self, rider: usize, at_ms: u64) -> bool {
        self.riders[rider].gives_up_ms.is_none_or(|gives_up_ms| at_ms <= gives_up_ms)
    }

    /// Ends a run. Riders who were picked up after the common patience count as not served,
    /// although they have kept a car busy.
    pub fn finish(&mut self) {
        for (rider, request) in self.riders.iter_mut().zip(self.requests) {
            let is_late = rider.pickup_ms.saturating_sub(request.at_ms) > self.patience_ms;
            rider.served &= !is_late || rider.is_caller || rider.gives_up_ms.is_some();
        }
    }

    /// Returns whether a car has no rider and no stops.
    pub fn is_free(&self, car: usize) -> bool {
        !self.cars[car].is_busy
    }

    /// Returns whether a car carries its last rider, or that rider is getting out.
    pub fn is_ending(&self, car: usize) -> bool {
        self.cars[car].is_busy && self.cars[car].stops.len() <= 1
    }

    /// Returns the rider that a car is on its way to, if that rider rides alone and at once.
    pub fn pickup_target(&self, car: usize) -> Option<usize> {
        let (rider, action) = *self.cars[car].stops.first()?;
        let Rider { shares, is_scheduled, .. } = self.riders[rider];
        (action == Action::Pickup && !shares && !is_scheduled).then_some(rider)
    }

    /// Returns the riders of a car, whether they are aboard or wait for it.
    pub fn jobs(&self, car: usize) -> impl Iterator<Item = usize> {
        let dropoffs = self.cars[car].stops.iter().filter(|(_, action)| *action == Action::Dropoff);
        dropoffs.map(|(rider, _)| *rider)
    }

    pub fn junction(&self, stop: Stop) -> u32 {
        let (rider, action) = stop;
        self.requests[rider].place(action)
    }

    /// Returns the junction where a car is free, now or after its last stop.
    pub fn free_at(&self, car: usize) -> u32 {
        let Car { at, stops, .. } = &self.cars[car];
        stops.last().map_or(*at, |stop| self.junction(*stop))
    }

    /// Returns the driving time from [`Self::free_at`] to a rider, in milliseconds.
    pub fn eta_ms(&self, car: usize, rider: usize) -> u64 {
        self.roads.ms(self.free_at(car), self.requests[rider].from).into()
    }

    /// Returns the duration of a rider's direct ride, in milliseconds.
    pub fn ride_ms(&self, rider: usize) -> u64 {
        let Request { from, to, .. } = self.requests[rider];
        self.roads.ms(from, to).into()
    }

    /// Returns how long until the car can leave from [`Self::free_at`], in milliseconds.
    pub fn ready_in_ms(&self, car: usize, now_ms: u64) -> u64 {
        let last_ms = self.arrivals(car).last().map(|(_, at_ms)| at_ms + DWELL_MS);
        last_ms.unwrap_or(self.cars[car].ready_ms).saturating_sub(now_ms)
    }

    /// Returns the stops of a car, each with the time of the arrival there.
    fn arrivals(&self, car: usize) -> impl Iterator<Item = (Stop, u64)> {
        let Car { at, ready_ms, stops, .. } = &self.cars[car];
        stops.iter().scan((*at, *ready_ms), |(at, leaves_ms), stop| {
            let at_ms = *leaves_ms + u64::from(self.roads.ms(*at, self.junction(*stop)));
            let at_ms = at_ms.max(self.requests[stop.0].at_ms);
            (*at, *leaves_ms) = (self.junction(*stop), at_ms + DWELL_MS);
            Some((*stop, at_ms))
        })
    }

    /// Adds a rider to the stops of a car, which turns at its next junction if it must. Earlier
    /// arrivals of this car are void.
    pub fn send(&mut self, car: usize, rider: usize, place: Insertion, now_ms: u64) -> Arrival {
        self.drive_until(car, now_ms);
        let known = &mut self.cars[car];
        place.apply(&mut known.stops, (rider, Action::Pickup), (rider, Action::Dropoff));
        (known.is_busy, known.leg) = (true, known.leg + 1);
        known.ready_ms = known.ready_ms.max(now_ms);
        let pickup = self.arrivals(car).find(|((of, _), _)| *of == rider);
        self.riders[rider].pickup_ms = pickup.map_or(now_ms, |(_, at_ms)| at_ms);
        self.riders[rider].car = Some(car);
        self.next_arrival(car)
    }

    /// Cancels a car that [fetches](Self::pickup_target) a rider. It is free at the next junction.
    pub fn cancel_pickup(&mut self, car: usize, now_ms: u64) {
        let Some(rider) = self.pickup_target(car) else { return };
        self.drive_until(car, now_ms);
        let known = &mut self.cars[car];
        known.stops.clear();
        known.idle_since_ms = known.ready_ms;
        (known.is_busy, known.leg) = (false, known.leg + 1);
        self.riders[rider].car = None;
    }

    /// Cancels the ride of a rider whose car is on its way. Returns that car's next arrival, or
    /// `None` if the rider has no car or is aboard already.
    pub fn cancel_ride(&mut self, rider: usize, now_ms: u64) -> Option<Arrival> {
        let car = self.riders[rider].car.filter(|_| !self.riders[rider].served)?;
        self.drive_until(car, now_ms);
        let known = &mut self.cars[car];
        known.stops.retain(|(of, _)| *of != rider);
        (known.ready_ms, known.leg) = (known.ready_ms.max(now_ms), known.leg + 1);
        (self.riders[rider].car, self.riders[rider].by_ms) = (None, None);
        Some(self.next_arrival(car))
    }

    /// Moves a free car along one road towards a junction. Returns when it is at the end of that
    /// road, or `None` if it has arrived before.
    pub fn reposition(&mut self, car: usize, goal: u32, now_ms: u64) -> Option<u64> {
        let known = &mut self.cars[car];
        let road = self.roads.next(known.at, goal)?;
        (known.at, known.ready_ms) = (road.to, known.ready_ms.max(now_ms) + u64::from(road.ms));
        known.fetching_ms += u64::from(road.ms);
        self.driven_m += u64::from(road.metres);
        self.deadhead_m += u64::from(road.metres);
        Some(known.ready_ms)
    }

    /// Lets a car arrive. Returns `None` if its stops have changed since the arrival was planned.
    pub fn handle_arrival(&mut self, Arrival { car, at_ms, leg }: Arrival) -> Option<ArrivalKind> {
        if leg != self.cars[car].leg {
            return None;
        }
        let Some((rider, action)) = self.cars[car].stops.first().copied() else {
            self.cars[car].is_busy = false;
            self.cars[car].idle_since_ms = at_ms;
            return Some(ArrivalKind::End);
        };
        self.drive_until(car, u64::MAX);
        let known = &mut self.cars[car];
        known.stops.remove(0);
        (known.at, known.ready_ms) = (self.requests[rider].place(action), at_ms + DWELL_MS);
        match action {
            Action::Dropoff => self.riders[rider].dropoff_ms = at_ms,
            Action::Pickup => {
                (self.riders[rider].served, self.riders[rider].pickup_ms) = (true, at_ms);
                let aboard: Vec<usize> = self.aboard(car).collect();
                for rider in &aboard {
                    self.riders[*rider].had_company |= aboard.len() > 1;
                }
            }
        }
        Some(ArrivalKind::Stop((rider, action), self.next_arrival(car)))
    }

    fn aboard(&self, car: usize) -> impl Iterator<Item = usize> {
        self.jobs(car).filter(|rider| self.riders[*rider].served)
    }

    /// Returns when a car gets to its next stop, or is free.
    pub fn next_arrival(&self, car: usize) -> Arrival {
        let Car { ready_ms, leg, .. } = self.cars[car];
        let at_ms = self.arrivals(car).next().map_or(ready_ms, |(_, at_ms)| at_ms);
        Arrival { car, at_ms, leg }
    }

    /// Returns the first junction that a car reaches at `now_ms` or later. It does not pass its
    /// next stop.
    pub fn next_waypoint(&self, car: usize, now_ms: u64) -> Waypoint {
        let Car { at, ready_ms, stops, .. } = &self.cars[car];
        let mut passage = Waypoint { junction: *at, at_ms: *ready_ms, metres: 0 };
        let goal = stops.first().map_or(*at, |stop| self.junction(*stop));
        while passage.at_ms < now_ms
            && let Some(road) = self.roads.next(passage.junction, goal)
        {
            passage.junction = road.to;
            passage.at_ms += u64::from(road.ms);
            passage.metres += u64::from(road.metres);
        }
        passage
    }

    /// Returns from where a car can change its way if it is told so at `then_ms`, and the stops
    /// that it has left by then.
    pub fn reroute_point(&self, car: usize, then_ms: u64) -> (Waypoint, &[Stop]) {
        let passage = self.next_waypoint(car, then_ms);
        match (self.cars[car].stops.split_first(), self.next_arrival(car).at_ms) {
            (Some((_, rest)), at_ms) if at_ms <= then_ms => {
                (Waypoint { at_ms: at_ms + DWELL_MS, ..passage }, rest)
            }
            _ => (passage, &self.cars[car].stops),
        }
    }

    /// Moves a car to the junction that it [passes](Self::next_waypoint), and counts the drive.
    fn drive_until(&mut self, car: usize, now_ms: u64) {
        let Waypoint { junction, at_ms, metres } = self.next_waypoint(car, now_ms);
        let is_empty = self.aboard(car).next().is_none();
        let known = &mut self.cars[car];
        let driving_ms = if is_empty { &mut known.fetching_ms } else { &mut known.earning_ms };
        *driving_ms += at_ms - known.ready_ms;
        (known.at, known.ready_ms) = (junction, at_ms);
        self.driven_m += metres;
        self.deadhead_m += if is_empty { metres } else { 0 };
    }
}
