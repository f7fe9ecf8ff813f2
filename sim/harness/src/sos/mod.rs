//! Emergencies of a run. Riders on trips press the emergency button, support takes over, and a
//! simulated dispatch centre gets the reports. At the end, everything is read back.
//!
//! * [`Caller`] and [`Agent`]: plain values that decide what people and phones do. The
//!   deterministic simulation uses them too.
//! * `phone`, `support`: send their requests. `rides`: who is on a trip.
//! * `reach`: when nodes served. `readback`: what each node shows at the end.

mod agent;
mod caller;
pub mod centre;
mod phone;
mod reach;
mod readback;
pub mod records;
mod rides;
mod support;

pub use agent::{Act, Agent, Outcome};
pub use caller::{CALLER_PHONE, Caller, CallerPlan, SosResponse, Step};

use crate::city::synthetic::town_centres;
use crate::clients::addresses::NodeAddresses;
use crate::history::{History, IncidentObservation, Observation, Operation, Read};
use crate::random::SeededRng;
use crate::sos::centre::{Alarm, CentreServer};
use crate::sos::records::{IncidentsAtEnd, ReceivedAlarm};
use api::client::BuildError;
use parking_lot::Mutex;
use phone::Phones;
use proto::units::{Clock, MonoMs, Point};
use proto::{IncidentId, TripId};
use reach::ReachabilityProber;
use readback::read_nodes;
use rides::{Rides, check_driver_view};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use support::Support;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// How often to check whether the run ends.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long phones and agents may take to finish when the run ends.
const FINISH_TIMEOUT_MS: u64 = 20_000;
/// All nodes show the same this long after the last change.
const CONVERGENCE_TIMEOUT_MS: u64 = 5_000;
/// Maximum number of callers, and drivers whose apps are checked, at the same time. Each caller
/// takes some 20 s.
const TASKS_MAX: usize = 1_024;

/// The emergencies of a run.
#[derive(Debug)]
pub struct Emergencies {
    addresses: NodeAddresses,
    listeners: NodeAddresses,
    centre: Arc<CentreServer>,
    phones: Arc<Phones>,
    support: Support,
    reach: ReachabilityProber,
    http: reqwest::Client,
    history: Arc<History>,
    clock: Arc<dyn Clock>,
    seed: u64,
    /// When everything was closed.
    finished: Mutex<Option<MonoMs>>,
}

impl Emergencies {
    /// Creates the phones and the support team of a run. `addresses` are the nodes' addresses for
    /// all clients, and `listeners` those for emergencies.
    pub fn new(
        addresses: NodeAddresses,
        listeners: NodeAddresses,
        centre: Arc<CentreServer>,
        history: &Arc<History>,
        clock: &Arc<dyn Clock>,
        seed: u64,
    ) -> Result<Self, BuildError> {
        let phones = Phones::new(listeners.clone(), Arc::clone(history), Arc::clone(clock))?;
        Ok(Self {
            phones: Arc::new(phones),
            support: Support::new(&listeners, Arc::clone(history), Arc::clone(clock), seed)?,
            reach: ReachabilityProber::new(addresses.clone(), Arc::clone(history))?,
            http: reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(2)).build()?,
            addresses,
            listeners,
            centre,
            history: Arc::clone(history),
            clock: Arc::clone(clock),
            seed,
            finished: Mutex::default(),
        })
    }

    /// Lets callers press the button at these times, in milliseconds from now, until `over` is
    /// true. Then support closes everything, and all phones finish.
    pub async fn run(&self, times_ms: impl Iterator<Item = u64>, over: &AtomicBool) {
        tokio::select! {
            () = self.run_emergency_callers(times_ms, over) => {}
            never = self.support.work() => match never {},
            never = self.reach.watch() => match never {},
        }
        let mut finished = self.finished.lock();
        *finished = Some(self.clock.mono());
    }

    async fn run_emergency_callers(&self, times_ms: impl Iterator<Item = u64>, over: &AtomicBool) {
        let (hurry, winding_down) = watch::channel(false);
        let mut rng = SeededRng::of(self.seed, "emergencies");
        let mut rides = Rides::default();
        let mut tasks = JoinSet::new();
        let began = self.clock.mono();
        for (number, at_ms) in times_ms.enumerate() {
            while !over.load(Ordering::Relaxed) && self.clock.mono().since(began) < at_ms {
                sleep(POLL_INTERVAL).await;
            }
            if over.load(Ordering::Relaxed) {
                break;
            }
            while tasks.try_join_next().is_some() {}
            if tasks.len() < TASKS_MAX {
                rides.update(&self.history);
                self.raise(number, &mut rides, &mut rng, &winding_down, &mut tasks);
            }
        }
        while !over.load(Ordering::Relaxed) {
            sleep(POLL_INTERVAL).await;
        }
        self.support.hurry();
        let hurried = self.clock.mono();
        while self.clock.mono().since(hurried) < FINISH_TIMEOUT_MS {
            while tasks.try_join_next().is_some() {}
            if self.support.is_idle() {
                hurry.send_replace(true);
                if tasks.is_empty() {
                    return;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Lets a rider press the button. Each phone begins with the next node index.
    fn raise(
        &self,
        number: usize,
        rides: &mut Rides,
        rng: &mut SeededRng,
        winding_down: &watch::Receiver<bool>,
        tasks: &mut JoinSet<()>,
    ) {
        let ride = rides.take(rng);
        let trip: Option<TripId> = ride.map(|ride| ride.trip);
        let (lat, lng) = town_centres()[0];
        let Ok(at) = Point::from_degrees(lat, lng) else { return };
        let incident = IncidentId::from_raw(rng.key().0);
        let plan = CallerPlan::random(number, |n| rng.below(n));
        let listeners = self.listeners.node_count();
        let caller = Caller::new(incident, listeners, number, at, trip, plan, self.clock.mono());
        let rider = ride.map(|ride| ride.rider);
        tasks.spawn(Arc::clone(&self.phones).call(caller, rider, winding_down.clone()));
        if let Some(ride) = ride {
            let history = Arc::clone(&self.history);
            tasks.spawn(check_driver_view(
                self.http.clone(),
                self.addresses.clone(),
                history,
                ride,
                incident,
                rng.fork(),
            ));
        }
    }

    /// Reads everything back, after all faults have ended. `names` has the nodes' names by node
    /// index.
    pub async fn records(&self, names: Vec<String>) -> IncidentsAtEnd {
        let finished = *self.finished.lock();
        let gone_ms = finished.map_or(0, |at| self.clock.mono().since(at));
        sleep(Duration::from_millis(CONVERGENCE_TIMEOUT_MS.saturating_sub(gone_ms))).await;
        let incidents = raised_incidents(&self.history.read());
        let unread: BTreeMap<_, _> =
            names.iter().map(|name| (name.clone(), Read::NoResponse)).collect();
        let nodes = read_nodes(&self.listeners, names, &incidents, &self.clock).await;
        IncidentsAtEnd {
            nodes: nodes.unwrap_or(unread),
            alarms: self.alarms(),
            reach: self.reach.snapshot(),
        }
    }

    /// Returns what the dispatch centre has taken over.
    fn alarms(&self) -> Vec<ReceivedAlarm> {
        let centre = self.centre.centre();
        let line = |alarm: &Alarm| ReceivedAlarm {
            incident: alarm.incident,
            round: alarm.round,
            at_ms: self.history.ms(alarm.at),
        };
        centre.alarms().map(line).collect()
    }
}

/// Returns all incidents of a history.
fn raised_incidents(seen: &[Observation]) -> BTreeSet<IncidentId> {
    let taps = seen.iter().filter_map(|Observation { operation, .. }| {
        let Operation::Incident(IncidentObservation::Tapped { incident, .. }) = operation else {
            return None;
        };
        Some(*incident)
    });
    taps.collect()
}
