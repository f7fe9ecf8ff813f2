//! Runs the riders and drivers of a city. It registers them, opens the drivers' WebSockets, and
//! starts the city's clock. Each rider then books at the planned time. The run ends when the last
//! booking has ended.
//!
//! Everything is a task on one runtime: 4,500 drivers are 9,000 tasks and 4,500 sockets, without
//! threads. Only the addresses of the nodes are known here.

use super::{driver, rider};
use crate::city::clock::CityClock;
use crate::city::{City, Request};
use crate::clients::addresses::NodeAddresses;
use crate::clients::arrivals::{Arrivals, arrive};
use crate::clients::client::Client;
use crate::clients::constant_load::{ConstantLoad, PollInterval};
use crate::clients::context::{ClientContext, Habits, WorkloadError};
use crate::clients::counters::ClientCounters;
use crate::clients::driver::DriverState;
use crate::clients::payments::Payments;
use crate::clients::region::ActiveRegion;
use crate::clients::register::{register_device, save_card, sedan, send_expecting_success};
use crate::history::{History, Operation};
use crate::payments::ProviderServer;
use crate::random::SeededRng;
use api::client::Party;
use api::{NewDriver, NewRider};
use futures_util::stream::{self, StreamExt};
use proto::units::{Clock, Point};
use proto::{DriverId, RiderId};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

/// How often the pause is corrected.
pub(crate) const RATE_CONTROL_INTERVAL: Duration = Duration::from_secs(1);

/// Bounds of the pause under a constant load, in milliseconds.
pub(crate) const POLL_INTERVAL_RANGE_MS: (f64, f64) = (50.0, 6_000.0);

/// Time from the first rider of a constant load to the last.
pub(crate) const RAMP_UP_S: f64 = 5.0;

/// A rider's pause between two rides, in wall time.
pub(crate) const PAUSE_BETWEEN_RIDES: Duration = Duration::from_millis(200);

/// Maximum number of registrations at the same time.
const REGISTRATION_CONCURRENCY: usize = 64;
const FIRST_NAMES: [&str; 8] = ["Alex", "Dee", "Imani", "Jo", "Kim", "Noor", "Rui", "Sam"];
/// Maximum number of phones that exchange copies of trips at the same time. A node serves 1,024.
const EXCHANGES_MAX: usize = 256;
/// How long the fleet may take to open its WebSockets, in wall time, and for each car.
const SOCKETS_TIMEOUT_MS: u64 = 30_000;
const SOCKET_MS: u64 = 10;
/// The run counts as stuck if nothing happens for too long after the last request: no trip, no
/// response, not even a retry. The limit is the maximum wait of a rider, in city time, plus this,
/// in wall time. This is three times as long as the partitions of a killed node do not serve.
const STALL_TIMEOUT_MS: u64 = 15_000;
/// How often this is checked.
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A city that has not opened yet: it can register its users.
#[derive(Debug)]
pub struct Workload {
    client: Client,
    addresses: NodeAddresses,
    history: Arc<History>,
    counters: Arc<ClientCounters>,
    clock: Arc<dyn Clock>,
    habits: Habits,
    demand: Demand,
    /// Returns the number of the city in which a driver works, from their first position.
    city_of: fn(Point) -> u16,
    payments: Option<Arc<Payments>>,
    region: Arc<ActiveRegion>,
    /// Whether drivers' phones store copies of their trips.
    backs_up: bool,
    /// Whether users can get pushes, and riders SMS.
    is_notified: bool,
    seed: u64,
}

/// How riders arrive.
#[derive(Debug, Clone)]
enum Demand {
    /// Each books once, at the time of their request.
    Once,
    /// A fixed number of riders book repeatedly.
    ConstantLoad(ConstantLoad),
    /// Riders arrive at a given rate.
    Arrivals(Arrivals),
}

/// The registered users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct People {
    /// In the order of the fleet.
    pub drivers: Vec<DriverId>,
    /// In the order of the requests.
    pub riders: Vec<RiderId>,
}

impl Workload {
    /// Creates a workload for a cluster with these addresses.
    pub fn new(
        addresses: NodeAddresses,
        history: Arc<History>,
        counters: Arc<ClientCounters>,
        clock: Arc<dyn Clock>,
        habits: Habits,
        seed: u64,
    ) -> Result<Self, WorkloadError> {
        let client = Client::new(addresses.clone(), Arc::clone(&counters), Arc::clone(&clock))?;
        let demand = Demand::Once;
        let city_of: fn(Point) -> u16 = |_| 1;
        Ok(Self {
            client,
            addresses,
            history,
            counters,
            clock,
            habits,
            demand,
            city_of,
            payments: None,
            region: Arc::new(ActiveRegion::new(0)),
            backs_up: false,
            is_notified: false,
            seed,
        })
    }

    /// Lets drivers' phones store copies of their trips, if `backs_up` is true. The nodes need seal
    /// keys for it.
    pub fn with_trip_backups(self, backs_up: bool) -> Self {
        Self { backs_up, ..self }
    }

    /// Registers all users for pushes, and riders with invented phone numbers for SMS.
    pub fn with_notifications(self) -> Self {
        Self { is_notified: true, ..self }
    }

    /// Lets all clients follow this region to the next one.
    pub fn in_region(self, region: Arc<ActiveRegion>) -> Self {
        Self { region, ..self }
    }

    /// Lets riders pay by card at this provider, if one is given.
    pub fn with_payments(
        self,
        provider: Option<Arc<ProviderServer>>,
    ) -> Result<Self, WorkloadError> {
        let Some(provider) = provider else { return Ok(self) };
        let client = self.client.clone();
        let history = Arc::clone(&self.history);
        let payments = Payments::new(
            client,
            history,
            provider,
            Arc::clone(&self.clock),
            self.habits.payment_trouble_one_in,
        )?;
        Ok(Self { payments: Some(Arc::new(payments)), ..self })
    }

    /// The riders' payments, for the end of the run.
    pub fn payments(&self) -> Option<Arc<Payments>> {
        self.payments.clone()
    }

    /// Lets each driver work in the city that `city_of` returns for their first position.
    pub fn in_cities(self, city_of: fn(Point) -> u16) -> Self {
        Self { city_of, ..self }
    }

    /// Replaces riders who book once by a constant load, if one is given.
    pub fn steady(self, steady: Option<ConstantLoad>) -> Self {
        Self { demand: steady.map_or(Demand::Once, Demand::ConstantLoad), ..self }
    }

    /// Replaces riders who book once by riders who arrive at a given rate.
    pub fn with_arrivals(self, arrivals: Arrivals) -> Self {
        Self { demand: Demand::Arrivals(arrivals), ..self }
    }

    /// The HTTP client, for reading the records back.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Registers all users, and sets the drivers online.
    pub async fn register(&self, city: &City) -> Result<People, WorkloadError> {
        let drivers = stream::iter(0..city.fleet.len())
            .map(|i| self.register_driver(i, (self.city_of)(city.fleet[i])))
            .buffered(REGISTRATION_CONCURRENCY)
            .collect::<Vec<_>>()
            .await;
        let riders = match &self.demand {
            Demand::Once => city.requests.len(),
            Demand::ConstantLoad(steady) => steady.riders,
            Demand::Arrivals(arrivals) => arrivals.riders,
        };
        let riders = stream::iter(0..riders)
            .map(|i| self.register_rider(i))
            .buffered(REGISTRATION_CONCURRENCY)
            .collect::<Vec<_>>()
            .await;
        let drivers = drivers.into_iter().collect::<Result<_, _>>()?;
        let riders = riders.into_iter().collect::<Result<_, _>>()?;
        Ok(People { drivers, riders })
    }

    async fn register_driver(&self, number: usize, city: u16) -> Result<DriverId, WorkloadError> {
        let name = format!("driver {number}");
        let mut rng = SeededRng::of(self.seed, &format!("register {name}"));
        let mut driver = NewDriver { city_id: city, ..sedan(&name) };
        driver
            .vehicle
            .capabilities
            .extend((self.habits.sharing > 0.0).then(|| "shared".to_owned()));
        // A visitor of the demo sees both on the rider's page.
        driver.name = format!("{} {}", FIRST_NAMES[number % FIRST_NAMES.len()], number + 1).into();
        driver.vehicle.plate = Some(format!("CAB {:04}", number + 1).into());
        driver.vehicle.call_sign = Some((number + 1).to_string().into());
        let call = self.client.api.register_driver(&driver);
        let id = send_expecting_success(&self.client, call, &mut rng).await?.driver_id;
        let _on_duty =
            send_expecting_success(&self.client, self.client.api.go_online(id), &mut rng).await?;
        if self.is_notified {
            register_device(&self.client, Party::Driver(id), &mut rng).await?;
        }
        self.history.note(Operation::DriverAcked { driver: id });
        self.counters.drivers.inc();
        Ok(id)
    }

    async fn register_rider(&self, number: usize) -> Result<RiderId, WorkloadError> {
        let name = format!("rider {number}");
        let mut rng = SeededRng::of(self.seed, &format!("register {name}"));
        let phone = self.is_notified.then(|| format!("+1555{number:07}").into());
        let external_id = Some(name.as_str().into());
        let rider = NewRider { name: name.into(), external_id, phone, ..NewRider::default() };
        let call = self.client.api.register_rider_with(&rider);
        let id = send_expecting_success(&self.client, call, &mut rng).await?.rider_id;
        if let Some(payments) = &self.payments {
            save_card(&self.client, payments, id, &mut rng).await?;
        }
        if self.is_notified {
            register_device(&self.client, Party::Rider(id), &mut rng).await?;
        }
        self.counters.riders.inc();
        Ok(id)
    }

    /// Opens the drivers' WebSockets, waits until all have sent their position, and starts the
    /// city's clock.
    pub async fn open(self, city: City, people: &People) -> Result<OpenCity, WorkloadError> {
        let wanted = city.fleet.len();
        let ping_period = self.region.ping_period(self.habits.ping_period(wanted), wanted);
        let operations = match &self.demand {
            Demand::ConstantLoad(steady) => Some(steady.operations),
            Demand::Arrivals(arrivals) => arrivals.operations,
            Demand::Once => None,
        };
        let context = Arc::new(ClientContext {
            client: self.client,
            addresses: self.addresses,
            history: self.history,
            counters: self.counters,
            city_clock: CityClock::start(Arc::clone(&self.clock), self.habits.speed),
            roads: city.roads,
            habits: self.habits,
            ping_period,
            poll_interval: PollInterval::of(operations),
            payments: self.payments,
            region: self.region,
            exchanges: self.backs_up.then(|| Semaphore::new(EXCHANGES_MAX)),
            declined: parking_lot::Mutex::default(),
            winding_down: watch::Sender::new(false),
        });
        let mut fleet = JoinSet::new();
        for ((driver, stands_at), number) in people.drivers.iter().zip(&city.fleet).zip(0usize..) {
            let me = Arc::new(DriverState::new(*driver, *stands_at));
            let rng = SeededRng::of(self.seed, &format!("driver {number}"));
            driver::start(&context, &me, false, rng, &mut fleet);
        }
        let began = self.clock.mono();
        let within_ms = SOCKETS_TIMEOUT_MS + SOCKET_MS * wanted as u64;
        while context.counters.sockets.get() < wanted as u64 {
            if self.clock.mono().since(began) > within_ms {
                return Err(WorkloadError::Sockets {
                    open: context.counters.sockets.get(),
                    wanted,
                });
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        // After one interval every phone has sent its first position. The second interval is a
        // margin.
        tokio::time::sleep(ping_period * 2).await;
        let requests = city.requests;
        let riders = people.riders.clone();
        let demand = self.demand;
        Ok(OpenCity {
            context,
            fleet,
            requests,
            riders,
            demand,
            clock: self.clock,
            seed: self.seed,
        })
    }
}

/// A city whose cars are online, ready for the first rider.
#[derive(Debug)]
pub struct OpenCity {
    context: Arc<ClientContext>,
    fleet: JoinSet<()>,
    requests: Vec<Request>,
    riders: Vec<RiderId>,
    demand: Demand,
    clock: Arc<dyn Clock>,
    seed: u64,
}

/// How the run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub struct WorkloadOutcome {
    /// From the first request to the end, in wall milliseconds.
    pub wall_ms: u64,
    /// Riders who still waited when the run counted as stuck.
    pub stuck_riders: usize,
    /// Number of rides requested.
    pub rides: u64,
    /// From the first request until no more riders arrived, in wall milliseconds.
    pub open_ms: u64,
    /// Requests of all kinds that clients made in that time.
    pub operations: u64,
    /// Positions that phones sent in that time.
    pub pings: u64,
}

impl OpenCity {
    /// Runs all riders until their last booking has ended. Under a constant load or a given rate,
    /// new bookings stop when `closing` becomes true. All clients have stopped when this returns,
    /// so that the records no longer change.
    pub async fn run(mut self, closing: watch::Receiver<bool>) -> WorkloadOutcome {
        let begin = self.clock.mono();
        let requested = self.context.counters.requested.get();
        let pings = self.context.counters.pings.get();
        let mut riders = match self.demand.clone() {
            Demand::Once => self.run_scheduled_riders().await,
            Demand::ConstantLoad(steady) => self.run_closed_loop(steady, closing).await,
            Demand::Arrivals(arrivals) => self.run_open_loop(&arrivals, closing).await,
        };
        let open_ms = self.clock.mono().since(begin);
        let operations = self.context.counters.requested.get() - requested;
        let pings = self.context.counters.pings.get() - pings;
        let stuck_riders = self.wait_for_last_riders(&mut riders).await;
        riders.shutdown().await;
        self.wait_for_cash_reports().await;
        self.fleet.shutdown().await;
        let wall_ms = self.clock.mono().since(begin);
        let rides = self.context.counters.rides.get();
        WorkloadOutcome { wall_ms, stuck_riders, rides, open_ms, operations, pings }
    }

    /// Starts each rider at their planned time. Returns after the last start.
    async fn run_scheduled_riders(&self) -> JoinSet<()> {
        // The cars have been online since `open`, but the riders' time begins now.
        let day = CityClock::start(Arc::clone(&self.clock), self.context.habits.speed);
        let mut riders = JoinSet::new();
        let requests = self.requests.iter().zip(&self.riders);
        for ((request, rider), number) in requests.zip(0usize..) {
            day.until(request.at).await;
            let late_city_ms = day.now().0.saturating_sub(request.at.0);
            let late =
                u64::try_from(day.to_wall_duration(late_city_ms).as_millis()).unwrap_or(u64::MAX);
            self.context.counters.late_ms.raise_to(late);
            self.context.counters.rides.inc();
            let rng = SeededRng::of(self.seed, &format!("rider {number}"));
            riders.spawn(rider::ride(Arc::clone(&self.context), *rider, *request, rng));
            // Removes finished tasks: thousands of riders have ended by the end of the hour.
            while riders.try_join_next().is_some() {}
        }
        riders
    }

    /// Runs a constant load. Returns when the city closes.
    async fn run_closed_loop(
        &self,
        steady: ConstantLoad,
        mut closing: watch::Receiver<bool>,
    ) -> JoinSet<()> {
        let pool: Arc<[Request]> = self.requests.clone().into();
        let mut riders = JoinSet::new();
        for (rider, number) in self.riders.iter().zip(0usize..) {
            let rng = SeededRng::of(self.seed, &format!("rider {number}"));
            let context = Arc::clone(&self.context);
            let count = self.riders.len();
            let stay = ride_repeatedly(
                context,
                *rider,
                Arc::clone(&pool),
                number,
                count,
                closing.clone(),
                rng,
            );
            riders.spawn(stay);
        }
        tokio::select! {
            // An error means that the sender was dropped, which closes the city as well.
            _said = closing.wait_for(|closing| *closing) => riders,
            never = control_rate(&self.context, Some(steady.operations), &*self.clock) => match never {},
        }
    }

    /// Starts riders at a given rate. Returns when the city closes.
    async fn run_open_loop(
        &self,
        arrivals: &Arrivals,
        mut closing: watch::Receiver<bool>,
    ) -> JoinSet<()> {
        let mut riders = JoinSet::new();
        let arriving = arrive(
            &self.context,
            &self.riders,
            &self.requests,
            &arrivals.rate,
            self.seed,
            &mut riders,
        );
        tokio::select! {
            // An error means that the sender was dropped, which closes the city as well.
            _closed = closing.wait_for(|closing| *closing) => {}
            never = arriving => match never {},
            never = control_rate(&self.context, arrivals.operations, &*self.clock) => match never {},
        }
        riders
    }

    /// Waits until the last drivers have reported their cash. Otherwise they would stay bound to
    /// their trips.
    async fn wait_for_cash_reports(&self) {
        if self.context.payments.is_none() {
            return;
        }
        let began = self.clock.mono();
        while self.context.counters.on_trip.get() > 0
            && self.clock.mono().since(began) < STALL_TIMEOUT_MS
        {
            tokio::time::sleep(STALL_CHECK_INTERVAL).await;
        }
    }

    /// Waits for the remaining riders. Returns how many still waited when the run counted as stuck.
    async fn wait_for_last_riders(&self, riders: &mut JoinSet<()>) -> usize {
        let patience = self.context.city_clock.to_wall_duration(self.context.habits.patience_ms);
        let quiet_ms =
            STALL_TIMEOUT_MS + u64::try_from(patience.as_millis()).unwrap_or(u64::MAX / 2);
        let mut signs = self.context.counters.progress_markers();
        let mut since = self.clock.mono();
        while !riders.is_empty() && self.clock.mono().since(since) < quiet_ms {
            // A timeout has the same effect as a finished rider: the next check.
            let _left = tokio::time::timeout(STALL_CHECK_INTERVAL, riders.join_next()).await;
            let now = self.context.counters.progress_markers();
            if now != signs || self.context.counters.on_trip.get() > 0 {
                (signs, since) = (now, self.clock.mono());
            }
        }
        riders.len()
    }
}

/// Runs one rider of a constant load, from their first booking until the city closes.
pub(crate) async fn ride_repeatedly(
    context: Arc<ClientContext>,
    rider: RiderId,
    pool: Arc<[Request]>,
    number: usize,
    riders: usize,
    mut closing: watch::Receiver<bool>,
    mut rng: SeededRng,
) {
    let arrives = RAMP_UP_S * number as f64 / riders.max(1) as f64;
    tokio::time::sleep(Duration::from_secs_f64(arrives)).await;
    let requests =
        (number..).step_by(riders.max(1)).map(|new_booking| pool[new_booking % pool.len()]);
    for new_booking in requests {
        if *closing.borrow_and_update() {
            return;
        }
        context.counters.rides.inc();
        rider::ride(Arc::clone(&context), rider, new_booking, rng.fork()).await;
        tokio::time::sleep(PAUSE_BETWEEN_RIDES).await;
    }
}

/// Keeps the load at the wanted value, without end.
pub(crate) async fn control_rate(
    context: &ClientContext,
    operations: Option<f64>,
    clock: &dyn Clock,
) -> ! {
    let (PollInterval::Paced(pause), Some(target)) = (&context.poll_interval, operations) else {
        std::future::pending().await
    };
    let mut exact_ms = pause.load(Ordering::Relaxed) as f64;
    let mut requested = context.counters.requested.get();
    let mut since = clock.mono();
    loop {
        tokio::time::sleep(RATE_CONTROL_INTERVAL).await;
        let requested_now = context.counters.requested.get();
        let now = clock.mono();
        let measured = (requested_now - requested) as f64 * 1000.0 / now.since(since).max(1) as f64;
        exact_ms = adjusted_interval(exact_ms, measured, target);
        pause.store(crate::rounding::saturating_round(exact_ms), Ordering::Relaxed);
        (requested, since) = (requested_now, now);
    }
}

/// Returns the pause for `target` requests a second, if `measured` requests a second were made with
/// this one. Requests other than polls do not depend on the pause, so repeated corrections approach
/// the right value.
fn adjusted_interval(pause_ms: f64, measured: f64, target: f64) -> f64 {
    (pause_ms * (measured / target).clamp(0.5, 2.0))
        .clamp(POLL_INTERVAL_RANGE_MS.0, POLL_INTERVAL_RANGE_MS.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_load_nears_its_target_and_stays() {
        let riders = 300.0;
        let others = 100.0;
        let target = 500.0;
        let measured = |pause_ms: f64| others + riders * 1000.0 / pause_ms;
        for mut pause_ms in [50.0, 1_000.0, 6_000.0] {
            for _ in 0..20 {
                pause_ms = adjusted_interval(pause_ms, measured(pause_ms), target);
            }
            assert!((measured(pause_ms) - target).abs() < 5.0, "{pause_ms}");
        }
        assert_eq!(adjusted_interval(4_000.0, 2_000.0, 500.0), 6_000.0, "the longest pause");
    }
}
