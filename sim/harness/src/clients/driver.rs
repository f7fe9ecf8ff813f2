//! A simulated driver. Its phone sends positions and responds to offers ([`phone`]), and stores
//! copies of the trips ([`copies`]). Its car carries out the accepted trips ([`trips`]).
//!
//! The simulated driver never hides a bug of the cluster. It accepts every offer, even with a
//! rider aboard. So an offer that should not exist becomes an accepted trip in the history. If the
//! driver has several trips, the car follows their itinerary, or else drives one after the other.

mod arrival;
mod copies;
mod phone;
mod silence;
#[cfg(test)]
mod tests;
mod trips;

use crate::city::clock::CityMs;
use crate::city::travel::Leg;
use crate::clients::context::ClientContext;
use crate::random::SeededRng;
use api::{StopAction, Trip};
use copies::TripBackups;
use parking_lot::Mutex;
use proto::units::Point;
use proto::{DriverId, OfferId, TripId};
use silence::Signal;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;

/// Maximum number of trips that wait for the car. A correct cluster gives four. The others are room
/// for the bugs of a broken one, so that they are driven and recorded.
const TRIPS_MAX: usize = 8;
/// Maximum number of offers that are responded to at the same time, for the same reason.
const RESPONSES_MAX: usize = 4;
/// Number of remembered offers, so that a repeated one is not responded to again. A driver's record
/// in the cluster remembers as many.
const OFFERS_MAX: usize = 32;

/// The state that the tasks of a driver share.
#[derive(Debug)]
pub(crate) struct DriverState {
    pub(crate) id: DriverId,
    car: Mutex<Car>,
    offers: Mutex<VecDeque<OfferId>>,
    trips: Mutex<BTreeSet<TripId>>,
    /// The trips that messages have named, until they are looked at.
    named: Mutex<BTreeSet<TripId>>,
    /// The order of the stops, as the response to the last accept had it.
    order: watch::Sender<Vec<(TripId, StopAction)>>,
    responding: Arc<Semaphore>,
    /// The trip that was cancelled last.
    cancelled_trip: watch::Sender<Option<TripId>>,
    /// The trip that the car is on.
    current: Mutex<Option<TripId>>,
    copies: TripBackups,
    /// The region in which the phone has arrived after a change. 0 before the first change.
    region: watch::Sender<u16>,
    signal: watch::Sender<Signal>,
}

/// A drive, and when it began.
#[derive(Debug)]
struct Car {
    leg: Arc<Leg>,
    left: CityMs,
}

impl DriverState {
    pub(crate) fn new(id: DriverId, stands_at: Point) -> Self {
        Self {
            id,
            car: Mutex::new(Car { leg: Arc::new(Leg::stationary(stands_at)), left: CityMs(0) }),
            offers: Mutex::default(),
            trips: Mutex::default(),
            named: Mutex::default(),
            order: watch::Sender::default(),
            responding: Arc::new(Semaphore::new(RESPONSES_MAX)),
            cancelled_trip: watch::Sender::new(None),
            current: Mutex::default(),
            copies: TripBackups::new(),
            region: watch::Sender::new(0),
            signal: watch::Sender::new(Signal::Online { since_ms: 0 }),
        }
    }

    /// The position of the car.
    fn position(&self, now: CityMs) -> Point {
        let car = self.car.lock();
        car.leg.position(now.0.saturating_sub(car.left.0))
    }

    /// Starts a drive.
    fn drive(&self, leg: Arc<Leg>, left: CityMs) {
        *self.car.lock() = Car { leg, left };
    }

    /// Whether this offer is new. Remembers it.
    fn is_news(&self, offer: OfferId) -> bool {
        let mut offers = self.offers.lock();
        if offers.contains(&offer) {
            return false;
        }
        if offers.len() == OFFERS_MAX {
            offers.pop_front();
        }
        offers.push_back(offer);
        true
    }

    /// Whether this trip is new. Remembers it.
    fn is_new_trip(&self, trip: TripId) -> bool {
        self.trips.lock().insert(trip)
    }

    /// Sets the trip that the car is on.
    fn set_current(&self, trip: Option<TripId>) {
        *self.current.lock() = trip;
    }

    /// The trip that the car is on.
    fn current_trip(&self) -> Option<TripId> {
        *self.current.lock()
    }

    /// Remembers the trip that a message names, if it is new.
    fn note_trip(&self, trip: TripId) {
        if !self.trips.lock().contains(&trip) {
            self.named.lock().insert(trip);
        }
    }

    /// Returns a trip that a message has named, once, if it was not seen before.
    fn unknown_trip(&self) -> Option<TripId> {
        let trips = self.trips.lock();
        std::iter::from_fn(|| self.named.lock().pop_first()).find(|trip| !trips.contains(trip))
    }
}

/// Starts the tasks of a driver. With `polls`, their app has no WebSocket.
pub(crate) fn start(
    context: &Arc<ClientContext>,
    me: &Arc<DriverState>,
    polls: bool,
    mut rng: SeededRng,
    tasks: &mut JoinSet<()>,
) {
    let (jobs, to_drive) = mpsc::channel::<Trip>(TRIPS_MAX);
    let wheel_rng = rng.fork();
    if context.exchanges.is_some() {
        let rng = SeededRng::of(me.id.to_raw(), "copies");
        tasks.spawn(copies::keep_current(Arc::clone(context), Arc::clone(me), rng));
    }
    if let Some(silences) = context.habits.silences {
        tasks.spawn(silence::inject(Arc::clone(context), Arc::clone(me), silences, rng.fork()));
    }
    if polls {
        tasks.spawn(phone::poll(Arc::clone(context), Arc::clone(me), rng, jobs))
    } else {
        tasks.spawn(phone::run_phone(Arc::clone(context), Arc::clone(me), rng, jobs))
    };
    tasks.spawn(trips::serve_trips(Arc::clone(context), Arc::clone(me), wheel_rng, to_drive));
}
