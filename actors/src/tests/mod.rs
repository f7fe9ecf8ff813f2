//! Tests of the actors in virtual time, without a node, a network or a disk.

mod archive;
mod fakes;
mod fixes;
mod late_commits;
mod panics;
mod pickups;
mod regions;
mod rides;
mod supervisor;
mod villages;

use crate::eta::{Estimator, StraightLine};
use crate::{ActorKind, FailPoint, NearbyQuery, Runtime, RuntimeDeps};
use arc_swap::ArcSwap;
use domain::policy::Policy;
use fakes::{Fakes, NODE};
use ledger::Partitions;
use membership::{Member, Membership, View};
use parking_lot::Mutex;
use proto::code::Code;
use proto::envelope::Subject;
use proto::record::command::{Command, TripStep};
use proto::record::payments::Method;
use proto::record::positions::cell::{Ping, StatusFilter};
use proto::record::positions::pings::PingBatch;
use proto::record::{Booking, Driver, DriverStatus, Key, Trip};
use proto::rpc::{Accept, Context, CreateBooking, DriverStep, Pings, Rpc, Submit};
use proto::slot::SlotMap;
use proto::units::Clock;
use proto::{BookingId, DriverId, OfferId, Point, RegionId, RiderId, Scope, codec};
use samples::{ada, dee, point};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

async fn advance(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

/// Returns a place near the sample pickup, by steps of about 100 m.
fn offset(north: i32, east: i32) -> Point {
    let (lat, lng) = point().to_e7();
    Point::from_e7(lat + north * 10_000, lng + east * 10_000).unwrap()
}

/// Returns the place from which a car needs this long to the sample pickup, in seconds.
fn away(drive_s: u64) -> Point {
    // By default, a car gets 4.6 m nearer in a second, which is 415 ten-millionths of a degree.
    let (lat, lng) = point().to_e7();
    Point::from_e7(lat + i32::try_from(drive_s * 415).unwrap(), lng).unwrap()
}

/// The actors of one node, with the rider `ada`.
struct World {
    runtime: Runtime,
    fakes: Arc<Fakes>,
    next_panic: Arc<Mutex<Option<(ActorKind, FailPoint)>>>,
}

/// Every test also checks that the log has started all work, and not the resync.
impl Drop for World {
    fn drop(&mut self) {
        if !std::thread::panicking() && !self.fakes.loses_wakes.load(Ordering::Relaxed) {
            assert_eq!(self.runtime.counters().resync_repairs.get(), 0);
        }
    }
}

impl World {
    async fn new(policy: Policy) -> Self {
        Self::with_members(policy, &[NODE]).await
    }

    /// Each member is a replica of every cell. Only [`NODE`] runs actors.
    async fn with_members(policy: Policy, ids: &[proto::NodeId]) -> Self {
        let fakes = Fakes::new();
        let clock = Arc::clone(&fakes.clock);
        let policy = Arc::new(ArcSwap::from_pointee(policy.into()));
        let eta =
            Estimator::new(Arc::new(StraightLine), clock.clone(), policy.clone(), Arc::default());
        let members = ids.iter().map(|id| Member::at(*id, "127.0.0.1:1".parse().unwrap()));
        let next_panic = Arc::new(Mutex::new(None));
        let armed = next_panic.clone();
        let runtime = Runtime::start(RuntimeDeps {
            node: NODE,
            region: RegionId::FIRST,
            membership: Membership::fixed(View::of(NODE, members.collect())),
            partitions: Partitions::new(SlotMap::even(1), fakes.clone()),
            router: fakes.clone(),
            sockets: fakes.clone(),
            explanations: fakes.clone(),
            notifications: fakes.clone(),
            alarms: fakes.clone(),
            provider: fakes.clone(),
            vault: fakes.clone(),
            stages: fakes.clone(),
            rng: fakes.clone(),
            clock,
            eta: Arc::new(eta),
            policy,
            off: Arc::default(),
            cell_replicas: ids.len(),
            round_trip_max_ms: 180,
            control_runtime: tokio::runtime::Handle::current(),
            pace: Default::default(),
            monitor: Default::default(),
            may_have_left: Arc::new(|_| false),
            recovered_at: Arc::new(|| None),
            archive_lost_at: Arc::new({
                let fakes = fakes.clone();
                move || *fakes.archive_lost_at.lock()
            }),
            level: Arc::new(|| proto::machine::Level::KNOWN),
            serves: Arc::new(|_| true),
            fencing: fakes.clone(),
            figures: Arc::new(Default::default),
            seeded_bugs: Default::default(),
            panic_injector: Some(Arc::new(move |kind, point| {
                armed.lock().take_if(|next| *next == (kind, point)).is_some()
            })),
        });
        fakes.runtime.get_or_init(|| runtime.clone());
        let world = Self { runtime, fakes, next_panic };
        world.add_rider(ada()).await;
        world
    }

    /// Returns a world in which `dee` waits at the pickup.
    async fn with_driver() -> Self {
        let world = Self::new(Policy::default()).await;
        world.add_driver(dee(), point()).await;
        world
    }

    async fn request<R: Rpc>(&self, request: R) -> Result<R::Response, Code> {
        let context = Context {
            trace: 0,
            subject: Subject::Node(NODE),
            deadline_ms: 1_000,
            scope: Scope::All,
        };
        let router: &dyn proto::rpc::Router = &*self.fakes;
        router.request(request, context).await.map_err(|refusal| refusal.code)
    }

    async fn submit(&self, command: Command) {
        self.request(Submit { command: Box::new(command), idempotency: None }).await.unwrap();
    }

    fn record<T: DeserializeOwned>(&self, key: Key) -> T {
        codec::decode(&self.fakes.get(&key.to_bytes()).unwrap()).unwrap()
    }

    fn driver(&self, id: DriverId) -> Driver {
        self.record(Key::Driver(id))
    }

    fn offer_to(&self, driver: DriverId) -> OfferId {
        self.driver(driver).offered().expect("the driver has an offer").id
    }

    async fn add_rider(&self, rider: RiderId) {
        self.submit(samples::register_rider(samples::rider(rider, "ada"))).await;
        self.submit(Command::SetCard { rider, card: Some(samples::card()) }).await;
    }

    async fn add_driver(&self, driver: DriverId, at: Point) {
        self.submit(samples::register_driver(samples::driver(driver, "dee"))).await;
        self.submit(Command::SetDuty { driver, online: true }).await;
        self.ping(driver, at).await;
    }

    async fn ping(&self, driver: DriverId, point: Point) {
        self.ping_fix(driver, point, 5, 0).await;
    }

    async fn ping_fix(&self, driver: DriverId, point: Point, accuracy_m: u16, fix_age_ms: u32) {
        let at = self.fakes.clock.wall();
        let ping = Ping {
            driver,
            point,
            heading_deg: 0,
            speed_cms: 0,
            accuracy_m,
            at,
            fix_age_ms,
            from_tracker: false,
        };
        self.request(Pings { node: NODE, pings: PingBatch::from_pings(&[ping]) }).await.unwrap();
        advance(100).await;
    }

    async fn free_cars(&self) -> Vec<DriverId> {
        let query = NearbyQuery {
            center: point(),
            radius_m: 500,
            requirements: None,
            seek: StatusFilter::Free,
            max: 8,
            fresh_ms: None,
            within_ms: 0,
            scope: Scope::All,
        };
        self.runtime
            .searcher()
            .nearby(query)
            .await
            .candidates
            .iter()
            .map(|car| car.driver)
            .collect()
    }

    /// Books a ride, and leaves a second for the search.
    async fn book(&self) -> BookingId {
        self.book_for(ada()).await
    }

    async fn book_for(&self, rider: RiderId) -> BookingId {
        let terms = samples::terms_paid_by(Method::Card, 0);
        let request = CreateBooking {
            rider,
            draft: Ok(samples::draft(samples::details(), terms)),
            idempotency: None,
            replaces: None,
        };
        let booking = self.request(request).await.unwrap();
        advance(1_000).await;
        booking.id
    }

    async fn accept(&self, driver: DriverId) -> Result<Trip, Code> {
        let trip =
            self.request(Accept { driver, offer: self.offer_to(driver), idempotency: None }).await;
        advance(100).await;
        trip
    }

    async fn step(&self, trip: &Trip, step: TripStep) -> Result<Trip, Code> {
        let request = DriverStep {
            trip: trip.id,
            driver: trip.driver,
            step,
            staff: None,
            idempotency: None,
            report: None,
        };
        let trip = self.request(request).await;
        advance(100).await;
        trip
    }

    async fn start_trip(&self) -> Trip {
        self.book().await;
        let trip = self.accept(dee()).await.unwrap();
        self.step(&trip, TripStep::Start { pin: None }).await.unwrap()
    }

    async fn end_trip(&self, trip: &Trip) -> Result<Trip, Code> {
        self.step(trip, TripStep::End(Default::default())).await
    }

    fn panic_once(&self, kind: ActorKind, point: FailPoint) {
        *self.next_panic.lock() = Some((kind, point));
    }

    /// Returns the number of running actors of a kind, and of their failures.
    fn stats(&self, kind: ActorKind) -> (usize, u64) {
        let stats = self.runtime.actor_stats().into_iter().find(|it| it.kind == kind).unwrap();
        (stats.running, stats.failures)
    }
}
