//! The clients of a simulated cluster, from its founding to the evidence for the checks. `rider`
//! and `driver` have files of their own.

pub mod driver;
pub mod events;
pub mod incidents;
pub mod live_map;
pub mod office;
pub mod payments;
pub mod phone;
pub mod position_probe;
pub mod prices;
pub mod regions;
pub mod retries;
pub mod rider;
pub mod rush;
pub mod write_probe;

use crate::clients::driver::drive;
use crate::clients::incidents::Emergencies;
use crate::clients::office::Office;
use crate::clients::phone::{Lines, NO_ANSWER, Party, Phone, Refused, get_once};
use crate::clients::retries::Rules;
use crate::clients::rider::ride;
use crate::invariants::Broken;
use crate::invariants::converged::{self, Unrest};
use crate::invariants::located::{self, Look};
use crate::invariants::recovered::Hail;
use crate::invariants::served::Service;
use crate::invariants::takeover::Takeovers;
use crate::plan::fault::Fault;
use crate::plan::schedule::Schedule;
use crate::random::SeededRng;
use crate::world::hosts::{http, name};
use crate::world::libc_overrides;
use crate::world::nodes::Cluster;
use proto::{BookingId, DriverId, TripId};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sim_harness::checker::cities;
use sim_harness::history::{
    AtEnd, BookingAtEnd, DriverAtEnd, Read, Seen, Shown, TripAtEnd, What, is_reassigned,
};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Debug;
use std::rc::Rc;
use std::str::FromStr;
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::sleep;

/// Poll interval of all waits for a state.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The most polls of one wait: 360 polls of 250 ms are a minute and a half.
const LOOKS_MAX: u32 = 360;

/// How riders and drivers behave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Manners {
    /// Each rider rides twice. Each booking is declined once at most, and never cancelled.
    Quiet,
    /// Riders book until all faults have ended, cancel some bookings, and want more drivers than
    /// there are. Drivers decline offers, ignore them, and cancel trips.
    Stormy,
    /// Drivers behave as in a storm. Riders arrive at a constant rate, whatever happens to them:
    /// see `rush`.
    Rush,
}

/// A command for an operator.
#[derive(Debug, Clone, Copy)]
pub struct Order {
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
    /// The seed of the run.
    pub seed: u64,
    /// The plan of the run.
    pub plan: Rc<Schedule>,
    /// How riders and drivers behave.
    pub manners: Manners,
    /// What all phones share.
    pub lines: Rc<Lines>,
    /// The machines, for checks that clients cannot make.
    pub cluster: Rc<Cluster>,
    /// Commands that the operator has not executed yet.
    pub orders: RefCell<VecDeque<Order>>,
    /// The result of each command, by fault.
    pub obeyed: RefCell<BTreeMap<usize, Result<(), String>>>,
    /// The current cut, if it is the only one and leaves two separate sides.
    pub split: RefCell<Option<Split>>,
    /// Whether each partition serves.
    pub service: RefCell<Service>,
    /// Duration of takeovers.
    pub takeovers: RefCell<Takeovers>,
    /// Number of rides that a driver had accepted as their next one, during another ride.
    pub nexts: Cell<usize>,
    /// What operators have achieved.
    pub office: Office,
    /// What phones and support do about emergencies.
    pub emergencies: Emergencies,
    /// Number of pictures that the live map has shown.
    pub pictures: Cell<usize>,
    /// Checks from the two sides of cuts.
    pub looks: RefCell<Vec<Look>>,
    /// All users are registered, and the cluster is at rest.
    pub opened: Cell<bool>,
    /// The riders of a rush hour.
    pub hails: RefCell<Vec<Hail>>,
    seen: RefCell<Vec<Seen>>,
    at_end: RefCell<AtEnd>,
    /// Riders make no new bookings.
    closing: Cell<bool>,
    closed: Cell<bool>,
    /// Bookings that a driver has declined, in a quiet city. Each is declined once at most: if all
    /// four drivers declined it, it would rightly expire.
    declined: RefCell<BTreeSet<BookingId>>,
    waiting: RefCell<Vec<String>>,
    broken: RefCell<Vec<Broken>>,
    /// How long after the end of all faults everything was at rest.
    rested: Cell<Option<Duration>>,
}

/// What the checks need when a city has closed.
#[derive(Debug)]
pub struct Evidence {
    /// What the clients observed.
    pub seen: Vec<Seen>,
    /// The records as they were read at the end.
    pub at_end: AtEnd,
    /// Laws that were found broken during the run.
    pub broken: Vec<Broken>,
    /// How long after the end of all faults everything was at rest. `None` if the run did not wait
    /// for it, or it never was.
    pub rested: Option<Duration>,
}

impl City {
    /// Creates a city in which nothing has happened yet.
    pub fn new(
        seed: u64,
        plan: Rc<Schedule>,
        (manners, rules): (Manners, Rules),
        cluster: Rc<Cluster>,
    ) -> Rc<Self> {
        let patience = plan.end.saturating_sub(Duration::from_secs(2));
        let lines = Lines::to(cluster.kept(), patience, rules);
        Rc::new(Self {
            seed,
            plan,
            manners,
            lines,
            cluster,
            orders: RefCell::default(),
            obeyed: RefCell::default(),
            split: RefCell::default(),
            service: RefCell::default(),
            takeovers: RefCell::default(),
            nexts: Cell::default(),
            office: Office::default(),
            emergencies: Emergencies::default(),
            pictures: Cell::default(),
            looks: RefCell::default(),
            opened: Cell::default(),
            hails: RefCell::default(),
            seen: RefCell::default(),
            at_end: RefCell::default(),
            closing: Cell::default(),
            closed: Cell::default(),
            declined: RefCell::default(),
            waiting: RefCell::default(),
            broken: RefCell::default(),
            rested: Cell::default(),
        })
    }

    /// Stops new bookings: all faults have ended.
    pub fn close(&self) {
        self.closing.set(true);
        self.cluster.calm();
    }
    /// Whether riders stop after their current booking.
    pub fn is_closing(&self) -> bool {
        self.closing.get()
    }
    /// Whether the run is over.
    pub fn is_closed(&self) -> bool {
        self.closed.get()
    }
    /// Whether a driver may decline this booking. In a quiet city, returns true only once for each
    /// booking.
    pub fn may_decline(&self, booking: BookingId) -> bool {
        self.manners != Manners::Quiet || self.declined.borrow_mut().insert(booking)
    }

    /// When everything that clients wait for must have ended.
    pub fn patience(&self) -> Duration {
        match self.manners {
            Manners::Quiet => self.lines.until,
            Manners::Stormy | Manners::Rush => self.plan.heal + converged::WITHIN,
        }
    }
    /// Records that a client still waited after that time.
    pub fn waits(&self, what: String) {
        self.waiting.borrow_mut().push(what);
    }

    /// Returns the evidence for the checks.
    pub fn evidence(&self) -> Evidence {
        let mut broken = self.broken.borrow().clone();
        broken.extend(self.lines.odd.borrow().iter().cloned());
        // In a quiet city, no prober writes to each partition.
        if self.manners == Manners::Stormy {
            broken.extend(self.service.borrow().broken());
        }
        broken.extend(located::judge(&self.looks.borrow()));
        let seen = self.seen.borrow().clone();
        let at_end = self.at_end.borrow().clone();
        Evidence { seen, at_end, broken, rested: self.rested.get() }
    }

    /// Records what a client observed.
    pub fn note(&self, what: What) {
        let at_ms = ms();
        if let What::Shown(shown) = &what {
            tracing::debug!(?shown, "seen");
        } else {
            tracing::info!(?what, "seen");
        }
        self.seen.borrow_mut().push(Seen { at_ms, what });
    }

    /// Records the state that an answer showed.
    pub fn shown(&self, shown: Option<Shown>) {
        shown.into_iter().for_each(|shown| self.note(What::Shown(shown)));
    }

    /// Creates a phone with its own randomness. `who` is its name.
    pub fn phone(&self, who: &str) -> Phone {
        Phone::new(Party::Nobody, SeededRng::of(self.seed, who), Rc::clone(&self.lines))
    }

    /// Runs all clients: waits until the cluster is ready and at rest, and until all riders have
    /// finished. Then waits for rest, and reads all records back.
    pub async fn live(self: Rc<Self>) -> turmoil::Result {
        let founders = self.lines.doors.borrow().clone();
        open(&[founders, self.cluster.next_region()].concat()).await;
        if self.manners == Manners::Rush {
            rush::hour(&self).await;
            return Ok(());
        }
        payments::accept_cards(&self).await;
        let mut operators = None;
        if self.plan.office {
            office::found(&self).await;
            operators = Some(spawn_local(office::run(Rc::clone(&self))));
        }
        let mut others = Vec::new();
        let mut calls = None;
        if self.manners == Manners::Stormy {
            calls = self.plan.calls.then(|| spawn_local(incidents::run(Rc::clone(&self))));
            others = write_probe::all(&self);
            others.push(spawn_local(position_probe::scout(Rc::clone(&self))));
            others.push(spawn_local(Rc::clone(&self).operate()));
        }
        if self.plan.map {
            others.push(spawn_local(live_map::run(Rc::clone(&self))));
        }
        let drivers: Vec<_> =
            (0..self.plan.drivers).map(|n| spawn_local(drive(Rc::clone(&self), n))).collect();
        let riders: Vec<_> =
            (0..self.plan.riders).map(|n| spawn_local(ride(Rc::clone(&self), n))).collect();
        self.opened.set(true);
        for rider in riders {
            rider.await?;
        }
        if self.manners == Manners::Stormy {
            while !self.is_closing() {
                sleep(LOOK_EVERY).await;
            }
            position_probe::fresh(&self).await;
        }
        self.closed.set(true);
        for task in drivers.into_iter().chain(others) {
            task.await?;
        }
        let notes = match operators {
            Some(operators) => Some(operators.await?),
            None => None,
        };
        self.come_to_rest().await;
        self.read_back().await;
        self.accuse(payments::judge(&self).await);
        self.accuse(events::judge(&self).await);
        if let Some(notes) = notes {
            office::audit(&self, notes).await;
        }
        if let Some(calls) = calls {
            self.accuse(calls.await??);
        }
        Ok(())
    }

    /// Executes the commands for operators.
    pub async fn operate(self: Rc<Self>) {
        let mut phone = self.phone("operator");
        while !self.is_closed() {
            let order = self.orders.borrow_mut().pop_front();
            if let Some(Order { fault, node, drain }) = order {
                let what = if drain { "drain" } else { "activate" };
                let id = self.cluster.node_id(node).unwrap_or(proto::NodeId::NONE);
                let path = format!("/v1/cluster/nodes/{id}/{what}");
                let answer = phone.post(&path, json!({})).await;
                tracing::info!(node = name(node), what, ok = answer.is_ok(), "command answered");
                let answer = answer.map(drop).map_err(|refused| refused.code);
                self.obeyed.borrow_mut().insert(fault, answer);
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Waits until nothing is pending. Reports what still is when the time is over.
    async fn come_to_rest(&self) {
        let mut phone = self.phone("inspector");
        let until = self.patience().max(libc_overrides::now() + converged::CLEARED);
        loop {
            let unrest = self.unrest(&mut phone).await;
            if unrest.is_none() {
                self.rested.set(Some(libc_overrides::now().saturating_sub(self.plan.heal)));
                return;
            }
            if libc_overrides::now() >= until {
                self.broken.borrow_mut().extend(converged::judge(&unrest));
                return;
            }
            sleep(LOOK_EVERY).await;
        }
    }

    async fn unrest(&self, phone: &mut Phone) -> Unrest {
        let mut unrest = Unrest { waiting: self.waiting.borrow().clone(), ..Unrest::default() };
        unrest.waiting.extend(self.lines.unsettled.borrow().iter().cloned());
        let (mut bookings, mut trips, mut drivers) = Default::default();
        self.named(&mut bookings, &mut trips, &mut drivers);
        for driver in drivers {
            if let Some(known) = phone.try_once("GET", &format!("/v1/drivers/{driver}"), None).await
            {
                let bound = |field: &str| known[field].is_string();
                if ["current_offer_id", "current_booking_id", "next_booking_id"]
                    .into_iter()
                    .any(bound)
                {
                    unrest.bound.push(format!("driver {driver} is not free: {known}"));
                }
            } else {
                unrest.bound.push(format!("driver {driver} cannot be read"));
            }
        }
        let cluster = &self.cluster;
        let on = self.cluster.on();
        // A node with a blank disk is missing for longer than a quiet run lasts.
        let is_blank = self.plan.faults.iter().any(|due| matches!(due.fault, Fault::Blank(_)));
        if !(is_blank && self.manners == Manners::Quiet) {
            unrest.lacking = cluster.replicas().are_whole(&cluster.wanted(), &on).err();
        }
        unrest.views = self.views().await.err();
        unrest
    }

    /// Checks that all nodes list the same members, with the same start numbers, and have the same
    /// ring and documents.
    async fn views(&self) -> Result<(), String> {
        let here = self.cluster.running();
        let mut views: BTreeMap<String, usize> = BTreeMap::new();
        for node in &here {
            let view = get_once(*node, "/v1/cluster").await;
            let (_, view) = view.map_err(|e| format!("{} does not answer: {e}", name(*node)))?;
            let members = view["members"].as_array().cloned().unwrap_or_default();
            let known: Vec<String> =
                members.iter().map(|m| format!("{} {}", m["node"], m["generation"])).collect();
            let documents = match self.plan.office {
                true => get_once(*node, "/v1/documents").await.map_err(|e| e.to_string())?.1,
                false => Value::Null,
            };
            views.insert(format!("{} {known:?} {documents}", view["ring_version"]), *node);
            let me = http(*node).to_string();
            if members.len() != here.len() || members.iter().all(|m| m["http"] != me) {
                return Err(format!("{} lists {known:?}, running are {here:?}", name(*node)));
            }
        }
        if views.len() == 1 { Ok(()) } else { Err(format!("nodes disagree: {views:?}")) }
    }

    /// Reads all records that clients know, and those that they refer to.
    async fn read_back(&self) {
        let mut phone = self.phone("reader");
        let mut at_end = AtEnd::default();
        let (mut trips, mut drivers, mut bookings) = Default::default();
        self.named(&mut bookings, &mut trips, &mut drivers);
        let mut rides = Vec::new();
        let mut homes = BTreeMap::new();
        for booking in bookings {
            let asked_ms = ms();
            let read = phone.get(&format!("/v1/bookings/{booking}")).await;
            rides.extend(read.as_ref().ok().map(|value| office::as_ride(booking, value)));
            let read = record(read, as_booking);
            self.shown(read.is().map(|now| Shown::booking(asked_ms, booking, now)));
            trips.extend(read.is().and_then(|booking| booking.trip));
            at_end.bookings.insert(booking, read);
        }
        for driver in drivers {
            let read = phone.get(&format!("/v1/drivers/{driver}")).await;
            homes.extend(read.as_ref().ok().map(|value| (driver, office::city_of(value))));
            let read = record(read, |value| DriverAtEnd {
                trip: maybe_id(value, "current_trip_id"),
                booking: maybe_id(value, "current_booking_id"),
                next: maybe_id(value, "next_booking_id"),
            });
            at_end.drivers.insert(driver, read);
        }
        for trip in trips {
            let asked_ms = ms();
            let read = record(phone.get(&format!("/v1/trips/{trip}")).await, as_trip);
            self.shown(read.is().map(|now| Shown::trip(asked_ms, trip, now)));
            at_end.trips.insert(trip, read);
        }
        if self.plan.office {
            let wrong = cities::judge(&rides, &homes).into_iter();
            self.accuse(wrong.map(|what| Broken::new(office::CITIES, what)));
        }
        *self.at_end.borrow_mut() = at_end;
    }

    fn named(
        &self,
        bookings: &mut BTreeSet<BookingId>,
        trips: &mut BTreeSet<TripId>,
        drivers: &mut BTreeSet<DriverId>,
    ) {
        for Seen { what, .. } in &*self.seen.borrow() {
            if let What::BookingAcked { booking, .. } = what {
                bookings.insert(*booking);
            }
            if let What::AcceptAcked { booking, trip, driver, .. } = what {
                bookings.insert(*booking);
                trips.insert(*trip);
                drivers.insert(*driver);
            }
            if let What::DriverAcked { driver } = what {
                drivers.insert(*driver);
            }
        }
    }

    /// What clients have observed so far.
    pub fn seen(&self) -> Vec<Seen> {
        self.seen.borrow().clone()
    }

    /// Records broken laws.
    pub fn accuse(&self, broken: impl IntoIterator<Item = Broken>) {
        self.broken.borrow_mut().extend(broken);
    }
}

/// Waits until these nodes are ready, and their partitions are led by the wanted nodes.
pub async fn open(nodes: &[usize]) {
    for node in nodes {
        until("a node is ready", async || {
            matches!(get_once(*node, "/readyz").await, Ok((200, _))).then_some(())
        })
        .await;
        until("all partitions have their wanted leader", async || at_rest(*node).await).await;
    }
}

/// `Some` if each partition is led by its wanted leader, as this node reports it.
async fn at_rest(node: usize) -> Option<()> {
    let (_, view) = get_once(node, "/v1/cluster/partitions").await.ok()?;
    let mut all = view["partitions"].as_array()?.iter();
    all.all(|partition| partition["leader"] == partition["wanted"][0]).then_some(())
}

/// Polls until `look` returns `Some`. Panics after a minute and a half.
pub async fn until<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    for _ in 0..LOOKS_MAX {
        if let Some(found) = look().await {
            return found;
        }
        sleep(LOOK_EVERY).await;
    }
    panic!("waited too long until {what}");
}

/// The answer to a request that must not be refused.
pub fn settled(doing: &str, answer: Result<Value, Refused>) -> Value {
    answer.unwrap_or_else(|refused| panic!("{doing} was refused: {refused:?}"))
}

fn record<T>(read: Result<Value, Refused>, of: impl FnOnce(&Value) -> T) -> Read<T> {
    match read {
        Ok(value) => Read::Is(of(&value)),
        Err(refused) if refused.code == NO_ANSWER => Read::NoAnswer,
        Err(refused) => Read::Missing(refused.code),
    }
}

/// A random place, at most about this many metres north or south, and east or west, of [`CORNER`].
pub fn place(dice: &mut SeededRng, metres: usize) -> Value {
    // A hundred-thousandth of a degree is about a metre.
    let mut off = |base: f64| {
        let off = i32::try_from(dice.one_of(0..2 * metres)).expect("small");
        base + f64::from(off - i32::try_from(metres).expect("small")) / 100_000.0
    };
    json!({ "lat": off(CORNER.0), "lng": off(CORNER.1) })
}

/// The centre of the city.
pub const CORNER: (f64, f64) = (40.7580, -73.9855);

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

/// A booking, from the JSON of the API.
pub fn as_booking(value: &Value) -> BookingAtEnd {
    let count = |status: &str| {
        let offers = value["offers"].as_array().into_iter().flatten();
        offers.filter(|made| made["status"] == status).map(|_| 1).sum()
    };
    BookingAtEnd {
        status: field(value, "status"),
        driver: maybe_id(value, "driver_id"),
        trip: maybe_id(value, "trip_id"),
        changes: count("REASSIGNED"),
        lapses: count("LAPSED"),
    }
}

/// A trip, from the JSON of the API.
pub fn as_trip(value: &Value) -> TripAtEnd {
    TripAtEnd {
        booking: id(value, "booking_id"),
        driver: id(value, "driver_id"),
        status: field(value, "status"),
        path: value["transitions"].as_array().map_or_else(Vec::new, |steps| {
            steps.iter().map(|step| (field(step, "to"), field(step, "at_ms"))).collect()
        }),
        reassigned: value["transitions"].as_array().and_then(|steps| steps.last()).is_some_and(
            |last| is_reassigned(field(last, "by"), last["reason"].as_str().unwrap_or_default()),
        ),
    }
}

/// Simulated milliseconds since the run began.
pub fn ms() -> u64 {
    u64::try_from(libc_overrides::now().as_millis()).expect("a short run")
}

/// Milliseconds since 1970, by a correct clock.
pub fn now_ms() -> u64 {
    let now = libc_overrides::EPOCH + libc_overrides::now();
    u64::try_from(now.as_millis()).expect("this century")
}
