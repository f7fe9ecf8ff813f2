//! The clients of a simulated cluster, from its bootstrap to the evidence for the checks.

pub mod accountant;
pub mod actor_load;
pub mod backups;
pub mod document_probe;
pub mod duty_probe;
pub mod events;
pub mod incidents;
pub mod live_map;
pub mod network;
pub mod office;
pub mod old_records;
pub mod people;
pub mod phone;
pub mod position_probe;
pub mod prices;
pub mod read_probe;
pub mod regions;
mod ride_ended_twice;
mod ride_for_later;
pub mod rush;
pub mod unstarted_ride;
pub mod wallets;
pub mod write_probe;

use crate::clients::incidents::Emergencies;
use crate::clients::office::Office;
use crate::clients::old_records::OldRecords;
use crate::clients::people::{drive, ride, ride_from_outskirts};
use crate::clients::phone::{ClientContext, Party, Phone, Refused, RetryMode, get_once};
use crate::clients::regions::Regions;
use crate::invariants::converged::{self, PendingWork};
use crate::invariants::located::{self, Probe};
use crate::invariants::recovered::RiderArrival;
use crate::invariants::served::WriteAvailability;
use crate::invariants::takeover::Takeovers;
use crate::invariants::{self, Violation};
use crate::plan::fault::Fault;
use crate::plan::feature::Feature;
use crate::plan::schedule::Schedule;
use crate::random::SeededRng;
use crate::world::clock::TrueClock;
use crate::world::hosts::{MACHINES_MAX, http, name};
use crate::world::libc_overrides;
use crate::world::nodes::Cluster;
use proto::DriverId;
use proto::units::Clock;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sim_harness::checker::bills;
use sim_harness::checker::payments::check_payments;
use sim_harness::clients::addresses::NodeAddresses;
use sim_harness::clients::counters::ClientCounters;
use sim_harness::clients::population::Population;
use sim_harness::history::{AtEnd, History, Observation, Operation};
use sim_harness::payments::WaitingBillStats;
use sim_harness::payments::records::PaymentsAtEnd;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::rc::Rc;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::sleep;

/// Poll interval of all waits for a state.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum number of polls in one wait: 360 polls of 250 ms are a minute and a half.
const POLLS_MAX: u32 = 360;
/// When the riders of a quiet city must have finished.
const QUIET_DEADLINE: Duration = Duration::from_secs(88);
/// Where the honest rides are: inside the office's first city, and beyond the reach of all cars.
const HONEST_RIDES_AT: (f64, f64) = (CITY_CENTRE.0 - 0.09, CITY_CENTRE.1 - 0.18);

/// How riders and drivers behave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// Each rider rides twice. Each booking is declined once at most, and never cancelled.
    Quiet,
    /// Riders book until all faults have ended, cancel some bookings, and want more drivers than
    /// there are. Drivers decline offers, ignore them, and cancel trips.
    Chaotic,
    /// Drivers behave as in a run with faults. Riders arrive at a constant rate, whatever happens
    /// to them: see `rush`.
    Rush,
}

/// A command for an operator.
#[derive(Debug, Clone, Copy)]
pub struct DrainCommand {
    /// The fault that it belongs to.
    pub fault: usize,
    /// The machine whose node it is about.
    pub node: usize,
    /// True drains the node, and false activates it again.
    pub drain: bool,
}

/// A cut that leaves two separate sides.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Split {
    /// When the cut began.
    pub since: Duration,
    /// The nodes of each side.
    pub sides: [Vec<usize>; 2],
}

/// The clients of a run, and what they observed.
pub struct City {
    pub seed: u64,
    pub plan: Rc<Schedule>,
    /// How riders and drivers behave.
    pub workload: Workload,
    /// What all phones share.
    pub lines: Rc<ClientContext>,
    /// The machines, for checks that clients cannot make.
    pub cluster: Rc<Cluster>,
    /// Commands that the operator has not executed yet.
    pub drain_commands: RefCell<VecDeque<DrainCommand>>,
    /// The result of each command, by fault.
    pub drain_results: RefCell<BTreeMap<usize, Result<(), String>>>,
    /// The current cut, if it is the only one and leaves two separate sides.
    pub split: RefCell<Option<Split>>,
    /// Whether each partition serves.
    pub service: RefCell<WriteAvailability>,
    /// Duration of takeovers.
    pub takeovers: RefCell<Takeovers>,
    /// The riders and drivers.
    pub people: Population,
    /// What riders and drivers have done.
    pub counters: Arc<ClientCounters>,
    /// What all clients have observed.
    pub history: Arc<History>,
    /// What operators have achieved.
    pub office: Office,
    /// What phones and support do about emergencies.
    pub emergencies: Emergencies,
    /// What has become of the first of two regions.
    pub regions: Regions,
    pub old_records: OldRecords,
    /// Number of pictures that the live map has shown.
    pub pictures: Cell<usize>,
    /// Number of hails that their driver accepted.
    pub hailed_rides: Cell<u64>,
    /// Number of rides whose rider was aboard without a Start.
    pub unstarted_rides: Cell<u64>,
    pub waiting_bills: Cell<WaitingBillStats>,
    /// Checks from the two sides of cuts.
    pub position_probes: RefCell<Vec<Probe>>,
    /// All users are registered, and the cluster is at rest.
    pub opened: Cell<bool>,
    /// The riders of a rush hour.
    pub arrivals: RefCell<Vec<RiderArrival>>,
    splits: RefCell<Vec<wallets::ConfirmedSplit>>,
    at_end: RefCell<AtEnd>,
    /// Riders make no new bookings.
    closing: Cell<bool>,
    closed: Cell<bool>,
    waiting: RefCell<Vec<String>>,
    violations: RefCell<Vec<Violation>>,
    /// How long after the end of all faults everything was at rest.
    rested: Cell<Option<Duration>>,
}

/// What the checks need when a city has closed.
#[derive(Debug)]
pub struct Evidence {
    /// What the clients observed.
    pub seen: Vec<Observation>,
    /// The records as they were read at the end.
    pub at_end: AtEnd,
    /// Violations that were found during the run.
    pub violations: Vec<Violation>,
    /// How long after the end of all faults everything was at rest. `None` if the run did not wait
    /// for it, or it never was.
    pub rested: Option<Duration>,
}

impl City {
    /// Creates a city in which nothing has happened yet.
    pub fn new(
        seed: u64,
        plan: Rc<Schedule>,
        workload: Workload,
        rules: RetryMode,
        cluster: Rc<Cluster>,
    ) -> Rc<Self> {
        let deadline = plan.end().saturating_sub(Duration::from_secs(2));
        let lines = ClientContext::to(cluster.surviving_machines(), deadline, rules);
        let history = Arc::new(History::begin(Arc::new(TrueClock)));
        let counters = Arc::new(ClientCounters::new(MACHINES_MAX));
        let people = people::population(
            seed,
            &plan,
            workload,
            &lines,
            &cluster,
            Arc::clone(&history),
            Arc::clone(&counters),
        );
        Rc::new(Self {
            seed,
            plan,
            workload,
            lines,
            cluster,
            drain_commands: RefCell::default(),
            drain_results: RefCell::default(),
            split: RefCell::default(),
            service: RefCell::default(),
            takeovers: RefCell::default(),
            people,
            counters,
            history,
            office: Office::default(),
            emergencies: Emergencies::default(),
            regions: Regions::default(),
            old_records: OldRecords::default(),
            pictures: Cell::default(),
            hailed_rides: Cell::default(),
            unstarted_rides: Cell::default(),
            waiting_bills: Cell::default(),
            position_probes: RefCell::default(),
            opened: Cell::default(),
            arrivals: RefCell::default(),
            splits: RefCell::default(),
            at_end: RefCell::default(),
            closing: Cell::default(),
            closed: Cell::default(),
            waiting: RefCell::default(),
            violations: RefCell::default(),
            rested: Cell::default(),
        })
    }

    /// Stops new bookings: all faults have ended.
    pub fn close(&self) {
        self.closing.set(true);
        self.people.hurry_remaining_rides();
        self.cluster.end_faults();
    }
    /// Whether riders stop after their current booking.
    pub fn is_closing(&self) -> bool {
        self.closing.get()
    }
    /// Whether the run is over.
    pub fn is_closed(&self) -> bool {
        self.closed.get()
    }

    /// Registers a user. If there is a next region, waits until it has a copy.
    pub async fn register(&self, phone: &mut Phone, path: &str, body: Value) -> Value {
        let uncopied = &self.regions.uncopied_people;
        uncopied.update(|people| people + 1);
        let person = expect_success("registering", phone.post(path, body).await);
        if let Some(node) = self.cluster.next_region().first() {
            let id = person["driver_id"].as_str().or(person["rider_id"].as_str());
            regions::wait_for_copy(*node, &format!("{path}/{}", id.expect("an id"))).await;
        }
        uncopied.update(|people| people - 1);
        person
    }

    /// Lets all clients use the next region from now on.
    pub fn move_on(&self) {
        self.people.move_on(&NodeAddresses::new(
            self.cluster.surviving_machines().into_iter().map(http).collect(),
        ));
        self.lines.traffic().have_moved = true;
    }

    /// When everything that clients wait for must have ended.
    pub fn deadline(&self) -> Duration {
        match self.workload {
            Workload::Quiet => QUIET_DEADLINE,
            Workload::Chaotic | Workload::Rush => self.plan.heal + converged::TIMEOUT,
        }
    }

    /// Returns when the search of the newest booking must have ended.
    fn end_of_last_search(&self) -> Duration {
        if self.plan.has(Feature::Unscaled) {
            return self.deadline() + converged::CANCEL_GRACE;
        }
        let is_booked =
            |seen: &&Observation| matches!(seen.operation, Operation::BookingAcked { .. });
        let booked_ms = self.history.read().iter().rfind(is_booked).map_or(0, |seen| seen.at_ms);
        let age = Duration::from_millis(self.history.now_ms().saturating_sub(booked_ms));
        let search = converged::longest_search(&self.plan.policy().policy);
        (libc_overrides::now() + search).saturating_sub(age)
    }

    /// Waits until all riders have finished. Those who wait for too long are recorded and stopped.
    async fn wait_for(&self, riders: Vec<JoinHandle<()>>) -> turmoil::Result {
        let ride =
            if self.workload == Workload::Quiet { Duration::ZERO } else { converged::RIDE_GRACE };
        let mut searches_end = None;
        while !riders.iter().all(JoinHandle::is_finished) {
            let has_moved = self.lines.traffic().have_moved;
            if libc_overrides::now() >= self.deadline() {
                searches_end.get_or_insert_with(|| self.end_of_last_search());
            }
            let deadline = self.deadline().max(searches_end.unwrap_or_default())
                + converged::MISSED_RIDE * u32::from(has_moved);
            let late = |more, riders: u64| libc_overrides::now() >= deadline + more && riders > 0;
            let (searching, riding) = (self.counters.searching.get(), self.counters.riding.get());
            if late(Duration::ZERO, searching) || late(ride, riding) {
                let waiting =
                    format!("{searching} riders wait for a driver, {riding} are on a ride");
                self.waiting.borrow_mut().push(waiting);
                riders.iter().for_each(JoinHandle::abort);
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        for rider in riders {
            rider.await?;
        }
        Ok(())
    }

    /// Returns the evidence for the checks.
    pub fn evidence(&self) -> Evidence {
        let mut violations = self.violations.borrow().clone();
        violations.extend(self.lines.traffic().violations.clone());
        // In a quiet city, no prober writes to each partition.
        if self.workload == Workload::Chaotic {
            violations.extend(self.service.borrow().violations());
        }
        violations.extend(located::check(&self.position_probes.borrow()));
        let seen = self.history.read();
        let at_end = self.at_end.borrow().clone();
        Evidence { seen, at_end, violations, rested: self.rested.get() }
    }

    /// Creates a phone with its own randomness. `who` is its name.
    pub fn phone(&self, who: &str) -> Phone {
        Phone::new(Party::Nobody, SeededRng::of(self.seed, who), Rc::clone(&self.lines))
    }

    /// Runs all clients: waits until the cluster is ready and at rest, and until all riders have
    /// finished. Then waits for rest, and reads all records back.
    pub async fn live(self: Rc<Self>) -> turmoil::Result {
        let initial_nodes = self.lines.known_nodes();
        open(&[initial_nodes, self.cluster.next_region()].concat()).await;
        if self.workload == Workload::Rush {
            rush::run_rush_hour(&self).await;
            return Ok(());
        }
        if self.plan.has(Feature::TwoRegions) || self.plan.has(Feature::Payments) {
            wait_for_level(&[self.cluster.running(), self.cluster.next_region()].concat()).await;
        }
        if self.plan.has(Feature::TwoRegions) {
            regions::set_file([0, 1].map(|region| self.cluster.first_of(region))).await;
        }
        if self.plan.has(Feature::Payments) {
            people::accept_payments(&self).await;
        }
        let mut operators = None;
        if self.plan.has(Feature::Office) {
            office::create_cities(&self).await;
            operators = Some(spawn_local(office::run(Rc::clone(&self))));
        }
        let has_callers = self.workload == Workload::Chaotic && self.plan.has(Feature::Emergencies);
        let calls = has_callers.then(|| spawn_local(incidents::run(Rc::clone(&self))));
        let others = self.spawn_background_clients();
        let drivers: Vec<_> =
            (0..self.plan.drivers).map(|n| spawn_local(drive(Rc::clone(&self), n))).collect();
        let riders: Vec<_> =
            (0..self.plan.riders).map(|n| spawn_local(ride(Rc::clone(&self), n))).collect();
        self.opened.set(true);
        self.wait_for(riders).await?;
        if self.workload == Workload::Chaotic {
            while !self.is_closing() {
                sleep(POLL_INTERVAL).await;
            }
            position_probe::check_positions_are_fresh(&self).await;
        }
        regions::wait_for_late_rides(&self).await;
        self.closed.set(true);
        for task in others {
            task.await?;
        }
        regions::remove_lost_region(&self).await;
        let notes = match operators {
            Some(operators) => Some(operators.await?),
            None => None,
        };
        self.rested.set(self.wait_for_convergence().await);
        if self.workload == Workload::Chaotic && self.rested.get().is_some() {
            // Two riders, because one in five cancels.
            let ride = |name| Box::pin(ride_from_outskirts(&self, name));
            tokio::join!(ride("far rider 0"), ride("far rider 1"));
            self.wait_for_convergence().await;
        }
        drivers.iter().for_each(JoinHandle::abort);
        let at_end = self.people.read_back().await;
        if self.plan.has(Feature::Office) {
            office::check_cities(&self, &at_end).await;
        }
        regions::read_trips_left_behind(&self, &at_end).await;
        self.report_violations(regions::check_return(&self, &at_end).await);
        *self.at_end.borrow_mut() = at_end;
        let payments = self.audit_payments().await;
        self.report_violations(events::check(&self).await);
        if let Some(notes) = notes {
            office::audit(&self, notes).await;
        }
        if let Some(calls) = calls {
            self.report_violations(calls.await??);
        }
        if self.workload == Workload::Chaotic && self.rested.get().is_some() {
            self.report_violations(accountant::audit(&self, payments.as_ref()).await);
        }
        if self.plan.has(Feature::Archive) {
            old_records::audit(&self).await;
        }
        if self.plan.has(Feature::UnstartedRides) && self.rested.get().is_some() {
            unstarted_ride::run(&self, HONEST_RIDES_AT).await;
        }
        if self.plan.sets_clocks() {
            let found = bills::check(self.people.take_honest_rides(HONEST_RIDES_AT).await);
            self.report_violations(
                found.iter().map(|one| Violation::new(one.invariant(), one.to_string())),
            );
        }
        Ok(())
    }

    /// Lets riders pay what they still owe, and checks all payments. `None` in a run without any.
    async fn audit_payments(&self) -> Option<PaymentsAtEnd> {
        let payments = self.people.settle_payments(&self.drivers()).await?;
        self.waiting_bills.set(WaitingBillStats::of(&self.history.read(), &payments));
        let found = if self.lines.traffic().have_moved {
            invariants::regions::check_payments(&self.history.read(), &payments)
        } else {
            check_payments(&self.history.read(), &payments)
        };
        self.report_violations(
            found.iter().map(|one| Violation::new(one.invariant(), one.to_string())),
        );
        // With two regions, the accountant compares the wallets of both.
        if !self.plan.has(Feature::TwoRegions) {
            self.report_violations(wallets::audit(self, &payments).await);
        }
        self.report_violations(wallets::audit_splits(self, &payments).await);
        Some(payments)
    }

    /// Starts the probes, and the clients of features that end by themselves when the city closes.
    fn spawn_background_clients(self: &Rc<Self>) -> Vec<JoinHandle<()>> {
        let city = || Rc::clone(self);
        let has = |feature| self.plan.has(feature);
        let mut tasks = Vec::new();
        if self.workload == Workload::Chaotic {
            tasks = write_probe::all(self);
            tasks.push(spawn_local(position_probe::run(city())));
            tasks.push(spawn_local(city().operate()));
            if !has(Feature::TwoRegions) {
                tasks.push(spawn_local(read_probe::run(city())));
                tasks.push(spawn_local(document_probe::run(city())));
            }
        }
        if has(Feature::ActorPanics) {
            tasks.push(spawn_local(actor_load::cycle_queue(city())));
            tasks.push(spawn_local(actor_load::upload_trails(city())));
        }
        if has(Feature::Archive) {
            tasks.extend(old_records::all(self));
        }
        // A backup of the second region would lack what clients have seen in the first.
        if (has(Feature::Payments) || has(Feature::Archive)) && !has(Feature::TwoRegions) {
            tasks.push(spawn_local(backups::run(city())));
        }
        tasks.extend(has(Feature::TwoRegions).then(|| spawn_local(regions::take_over(city()))));
        tasks.extend(has(Feature::TwoRegions).then(|| spawn_local(ride_for_later::run(city()))));
        if has(Feature::TwoRegions) && has(Feature::Payments) {
            tasks.push(spawn_local(ride_ended_twice::run(city())));
        }
        tasks.extend(has(Feature::Hails).then(|| spawn_local(people::hail(city()))));
        tasks.extend(has(Feature::LiveMap).then(|| spawn_local(live_map::run(city()))));
        tasks.extend(has(Feature::Unscaled).then(|| spawn_local(duty_probe::run(city()))));
        tasks
    }

    /// Lets a client pause between two actions. The pause is longer in an unscaled run, but that
    /// does not delay the end of the run.
    pub async fn pause(&self, usual: Duration) {
        let until_heal = self.plan.heal.saturating_sub(libc_overrides::now());
        sleep((usual * self.plan.slowdown()).min(until_heal).max(usual)).await;
    }

    /// Returns the longitude of the middle of the town. Around [`CITY_CENTRE`] the town spans two
    /// ring keys, and 700 m further east only one.
    pub fn town_lng(&self) -> f64 {
        CITY_CENTRE.1 + if self.plan.has(Feature::OneRingKey) { 0.008 } else { 0.0 }
    }

    /// Executes the commands for operators.
    pub async fn operate(self: Rc<Self>) {
        let mut phone = self.phone("operator");
        while !self.is_closed() {
            let order = self.drain_commands.borrow_mut().pop_front();
            if let Some(DrainCommand { fault, node, drain }) = order {
                let what = if drain { "drain" } else { "activate" };
                let id = self.cluster.node_id(node).unwrap_or(proto::NodeId::NONE);
                let path = format!("/v1/cluster/nodes/{id}/{what}");
                let response = phone.post(&path, json!({})).await;
                tracing::info!(
                    node = name(node),
                    command = what,
                    ok = response.is_ok(),
                    "operator command completed"
                );
                let response = response.map(drop).map_err(|refused| refused.code);
                self.drain_results.borrow_mut().insert(fault, response);
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Waits until nothing is pending, and returns the time since the end of all faults. Reports
    /// what is still pending when the time is over.
    async fn wait_for_convergence(&self) -> Option<Duration> {
        let mut phone = self.phone("inspector");
        let mut until = self.deadline().max(libc_overrides::now() + converged::CLEANUP_GRACE);
        if self.plan.has(Feature::Unscaled) {
            // An offer from just before the heal outlives the deadline.
            let offer_ttl = Duration::from_millis(self.plan.policy().policy.offer_ttl_ms.into());
            until = until.max(self.plan.heal + offer_ttl + converged::CLEANUP_GRACE);
        }
        loop {
            let pending_work = self.pending_work(&mut phone).await;
            if pending_work.is_none() {
                return Some(libc_overrides::now().saturating_sub(self.plan.heal));
            }
            let only_views = PendingWork { views: None, ..pending_work.clone() }.is_none();
            if libc_overrides::now() >= until + converged::RING * u32::from(only_views) {
                self.violations.borrow_mut().extend(converged::check(&pending_work));
                return None;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn pending_work(&self, phone: &mut Phone) -> PendingWork {
        let mut pending_work =
            PendingWork { waiting: self.waiting.borrow().clone(), ..PendingWork::default() };
        pending_work.waiting.extend(self.lines.unsettled.borrow().iter().cloned());
        for driver in self.drivers() {
            if let Some(known) = phone.try_once("GET", &format!("/v1/drivers/{driver}"), None).await
            {
                let bound = |field: &str| known[field].is_string();
                if ["current_offer_id", "current_booking_id", "next_booking_id"]
                    .into_iter()
                    .any(bound)
                {
                    pending_work.bound.push(format!("driver {driver} is not free: {known}"));
                }
            } else {
                pending_work.bound.push(format!("driver {driver} cannot be read"));
            }
        }
        let cluster = &self.cluster;
        let on = self.cluster.on();
        // A node with a blank disk gets its replicas later than a quiet run ends. It must only have
        // joined.
        let is_blank = self.plan.faults.iter().any(|due| matches!(due.fault, Fault::Blank(_)));
        if !(is_blank && self.workload == Workload::Quiet) {
            pending_work.lacking =
                cluster.replicas().check_fully_replicated(&cluster.wanted(), &on).err();
        } else if cluster.running().len() < self.plan.initial_nodes {
            pending_work.lacking =
                Some("the node with the blank disk has not joined yet".to_owned());
        }
        pending_work.views = self.check_membership_views().await.err();
        pending_work
    }

    /// Checks that all nodes list the same members, with the same start numbers, and have the same
    /// ring and documents.
    async fn check_membership_views(&self) -> Result<(), String> {
        let here = self.cluster.running();
        let mut views: BTreeMap<String, usize> = BTreeMap::new();
        for node in &here {
            let view = get_once(*node, "/v1/cluster").await;
            let (_, view) = view.map_err(|e| format!("{} does not respond: {e}", name(*node)))?;
            let members = view["members"].as_array().cloned().unwrap_or_default();
            let known: Vec<String> =
                members.iter().map(|m| format!("{} {}", m["node"], m["generation"])).collect();
            let (_, documents) =
                get_once(*node, "/v1/documents").await.map_err(|e| e.to_string())?;
            views.insert(format!("{} {known:?} {documents}", view["ring_version"]), *node);
            let me = http(*node).to_string();
            if members.len() != here.len() || members.iter().all(|m| m["http"] != me) {
                return Err(format!("{} lists {known:?}, running are {here:?}", name(*node)));
            }
        }
        if views.len() == 1 { Ok(()) } else { Err(format!("nodes disagree: {views:?}")) }
    }

    /// Returns the drivers who take rides.
    pub fn drivers(&self) -> Vec<DriverId> {
        let driver = |Observation { operation, .. }| {
            let Operation::DriverAcked { driver } = operation else { return None };
            Some(driver)
        };
        self.history.read().into_iter().filter_map(driver).collect()
    }

    pub fn report_violations(&self, violations: impl IntoIterator<Item = Violation>) {
        self.violations.borrow_mut().extend(violations);
    }
}

/// Waits until these nodes are ready, and their partitions are led by the wanted nodes.
pub async fn open(nodes: &[usize]) {
    for node in nodes {
        poll_until("a node is ready", async || {
            matches!(get_once(*node, "/readyz").await, Ok((200, _))).then_some(())
        })
        .await;
        poll_until("all partitions have their wanted leader", async || at_rest(*node).await).await;
    }
}

/// `Some` if each partition is led by its wanted leader, as this node reports it.
async fn at_rest(node: usize) -> Option<()> {
    let (_, view) = get_once(node, "/v1/cluster/partitions").await.ok()?;
    let mut all = view["partitions"].as_array()?.iter();
    all.all(|partition| partition["leader"] == partition["wanted"][0]).then_some(())
}

/// Polls until `look` returns `Some`. Panics after a minute and a half.
pub async fn poll_until<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    for _ in 0..POLLS_MAX {
        if let Some(found) = look().await {
            return found;
        }
        sleep(POLL_INTERVAL).await;
    }
    panic!("timed out waiting until {what}");
}

/// Waits until a new cluster has risen to feature level 4, whose rules the checks know.
async fn wait_for_level(nodes: &[usize]) {
    for node in nodes {
        poll_until("the feature level has risen", async || {
            let (_, cluster) = get_once(*node, "/v1/cluster").await.ok()?;
            (cluster["level"] == proto::machine::Level::FOURTH.0).then_some(())
        })
        .await;
    }
}

/// The response to a request that must not be refused.
pub fn expect_success(doing: &str, response: Result<Value, Refused>) -> Value {
    response.unwrap_or_else(|refused| panic!("{doing} was refused: {refused:?}"))
}

/// A random place, at most about this many metres north or south, and east or west, of
/// [`CITY_CENTRE`].
pub fn place(rng: &mut SeededRng, metres: usize) -> Value {
    // A hundred-thousandth of a degree is about a metre.
    let mut off = |base: f64| {
        let off = i32::try_from(rng.one_of(0..2 * metres)).expect("small");
        base + f64::from(off - i32::try_from(metres).expect("small")) / 100_000.0
    };
    json!({ "lat": off(CITY_CENTRE.0), "lng": off(CITY_CENTRE.1) })
}

pub const CITY_CENTRE: (f64, f64) = (40.7580, -73.9855);

/// A field of a JSON object. Panics if it is missing or has another type.
fn field<T: DeserializeOwned>(value: &Value, name: &str) -> T {
    serde_json::from_value(value[name].clone())
        .unwrap_or_else(|error| panic!("field {name} of {value}: {error}"))
}

/// A text field.
pub fn text(value: &Value, name: &str) -> String {
    field(value, name)
}

/// An id field.
pub fn id<T: FromStr<Err: Debug>>(value: &Value, name: &str) -> T {
    field::<String>(value, name).parse().expect("an id")
}

/// An id field that may be missing.
pub fn maybe_id<T: FromStr<Err: Debug>>(value: &Value, name: &str) -> Option<T> {
    value[name].as_str().map(|text| text.parse().expect("an id"))
}

/// Simulated milliseconds since the run began.
pub fn ms() -> u64 {
    TrueClock.mono().0
}

/// Milliseconds since 1970, by a correct clock.
pub fn now_ms() -> u64 {
    TrueClock.wall().0
}
