//! Runs the shipped policy: the cores of `actors`, driven by a virtual clock. There is a
//! [`Dispatch`] for each rider, [`Claims`] for each car, the cells' index and demand board, and
//! [`domain::matching::reassign`]. Every message between them takes time and may be lost. The
//! responses are those of the real actors.
//!
//! Differences from a cluster:
//! * The index has no cars that are on their way to riders or have an open offer. In a cluster it
//!   has them as busy. Idle cars are always in it, since the comparison does not test pings. A car
//!   with a rider is in it near the end of the ride, and pings every `PING_MS`. The actors estimate
//!   from its last ping. A car with shared rides is in it all the time.
//! * There is one demand board for the city instead of one for each ring key. Posts and wakes are
//!   by circle, so the same bookings are woken. Recent bookings are counted by ring key, as in a
//!   cluster.
//! * A command takes the time of two messages. There is no log and no disk.
//! * A better driver before the pickup replaces the first one at once. In a cluster, they get an
//!   offer first.

mod advice;
mod cells;
mod rides;
mod sharing;
#[cfg(test)]
mod tests;

use crate::event_queue::Queue;
use crate::fleet::{Arrival, Fleet, Rider};
use crate::random_draws::Draws;
use crate::surge::{self, Prices, Surge};
use cells::Cells;
use domain::matching::claim::{self, Claim, Claims};
use domain::matching::dispatch::{
    AskedDrivers, Dispatch, DispatchOptions, Effect, Event, InitialState, RankedCandidate,
};
use domain::policy::Policy;
use domain::rides::booking::schedule;
use proto::record::Offer;
use proto::record::positions::cell::Candidate;
use proto::rpc::HoldResponse;
use proto::units::Clock;
use proto::{BookingId, DriverId, MonoMs, OfferId, Point, Slot, WallMs};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

/// How long the partitions of a killed node have no leader, in milliseconds.
const TAKEOVER_MS: u64 = 1_200;
/// How long until a new owner has received the positions of all cars in a dead node's cells, in
/// milliseconds. It is one ping period.
const REFILL_MS: u64 = 5_000;
/// Interval between two positions from a phone, in milliseconds.
pub(super) const PING_MS: u64 = 5_000;
/// The earliest pickup that is booked for later, in milliseconds. The cars have spread by then.
const SCHEDULED_FROM_MS: u64 = 20 * 60 * 1_000;
/// Number of nodes that share riders, cars and cells.
const NODES: usize = 3;

/// Settings of the shipped policy.
#[derive(Debug, Clone, PartialEq)]
pub struct ShippedPolicy {
    /// The policy of the cores.
    pub policy: Policy,
    /// The rule for surge, and how riders react. `None` if riders see no prices.
    pub surge: Option<Surge>,
    /// Share of the riders who are willing to share a car, in percent.
    pub share_pct: u8,
    /// Share of the riders who book for later, in percent, from minute 20 on.
    pub scheduled_pct: u8,
    /// Share of the riders for whom the desk books, in percent.
    pub desk_pct: u8,
    /// Share of the drivers who follow advice where to wait, in percent.
    pub follow_pct: u8,
}

impl ShippedPolicy {
    /// Returns the values of the policy that are not the shipped ones.
    pub fn changes(&self) -> PolicyChanges {
        let [own, shipped] = [&self.policy, &Policy::default()]
            .map(|it| serde_json::to_value(it).unwrap_or_default());
        let changed =
            own.as_object().into_iter().flatten().filter(|(name, value)| shipped[*name] != **value);
        PolicyChanges(
            changed
                .map(|(name, value)| format!("{name}={value} (shipped: {})", shipped[name]))
                .collect(),
        )
    }
}

/// The values in which a policy differs from the shipped one, each as in
/// `reassign_max=0 (shipped: 1)`.
#[derive(Debug, Clone, Default, serde::Serialize)]
pub struct PolicyChanges(pub Vec<String>);

impl fmt::Display for PolicyChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            write!(f, "Ours runs the shipped policy unchanged.")
        } else {
            write!(f, "Ours differs from the shipped policy: {}.", self.0.join(", "))
        }
    }
}

/// An event of a run.
enum SimEvent {
    Request(usize),
    /// The actor of a booking restarts after its node died.
    Restart(usize),
    Step(usize, u32, Event),
    /// A timer of a booking.
    Tick(usize, u32, u64),
    Search(usize, u32, u32),
    Claim(usize, u32, ClaimRequest),
    CloseClaims(usize),
    Hold(usize, u32, Box<Offer>),
    Response(usize, usize, OfferId),
    Arrive(Arrival),
    /// A car with a rider sends its position.
    Ping(usize),
    /// A booking that has changed its car so often looks for a better one.
    Improve(usize, u16),
    /// A car that follows the advice of this time is at a junction.
    Reposition(usize, WallMs),
    /// The hidden patience of a rider has run out.
    GiveUp(usize),
    /// The next bookings are woken for a car.
    WakeMore(usize, Vec<(BookingId, Candidate)>),
    Kill(usize),
    /// The city counts riders and cars for its surge.
    Count,
}

#[derive(Clone, Copy)]
struct ClaimRequest {
    candidate: RankedCandidate,
    score_ms: i64,
    contended: bool,
}

/// The actor of one rider's booking.
#[derive(Default)]
struct DispatchActor {
    dispatch: Option<Dispatch>,
    /// Rises when the actor dies, so that late messages to it are recognised.
    incarnation: u32,
    timer_ms: Option<u64>,
    messages: u64,
    /// The offers, each with the candidate that it was made of.
    offers: BTreeMap<OfferId, (Offer, RankedCandidate)>,
    assigned: bool,
    is_cancelled: bool,
    /// Until when another car may replace the rider's, in milliseconds.
    reassign_until_ms: u64,
}

/// The actor of one driver.
#[derive(Default)]
struct DriverActor {
    claims: Claims,
    held: Option<OfferId>,
    waiting: BTreeMap<u64, (usize, u32, RankedCandidate)>,
    /// Rises when the driver gains or loses a job, like the version of their record.
    version: u64,
    /// Whether a [`SimEvent::Ping`] is in the queue.
    is_pinging: bool,
    advised_at: Option<WallMs>,
    /// The junction to which the driver follows advice.
    goal: Option<u32>,
}

struct PolicyRun<'s, 'a> {
    fleet: &'s mut Fleet<'a>,
    ours: &'s ShippedPolicy,
    draws: Draws,
    clock: &'s dyn Clock,
    queue: Queue<SimEvent>,
    actors: Vec<DispatchActor>,
    driver_actors: Vec<DriverActor>,
    cells: Cells,
    prices: Option<Prices>,
    numbers: BTreeMap<BookingId, usize>,
    tickets: u64,
    remaining_requests: usize,
    /// When the partitions of each node have a leader again, in milliseconds.
    back_ms: [u64; NODES],
    took_us: Vec<u64>,
}

/// Runs the shipped policy to its end. Returns how long each search took, in microseconds.
pub fn run(
    fleet: &mut Fleet<'_>,
    ours: &ShippedPolicy,
    draws: Draws,
    clock: &dyn Clock,
) -> Vec<u64> {
    let mut queue = Queue::default();
    for (rider, request) in fleet.requests.iter().enumerate() {
        let is_scheduled =
            request.at_ms >= SCHEDULED_FROM_MS && draws.books_ahead(rider, ours.scheduled_pct);
        fleet.riders[rider].is_scheduled = is_scheduled;
        if !is_scheduled && draws.calls(rider, ours.desk_pct) {
            (fleet.riders[rider].is_caller, fleet.riders[rider].gives_up_ms) = (true, None);
        }
        if let Some(at_ms) = fleet.riders[rider].gives_up_ms {
            queue.push(at_ms + 1, SimEvent::GiveUp(rider));
        }
        let lead_ms = if is_scheduled { ours.policy.schedule_lead_ms.into() } else { 0 };
        queue.push(request.at_ms.saturating_sub(lead_ms), SimEvent::Request(rider));
    }
    let riders = fleet.requests.len();
    let cars = fleet.cars.len();
    let numbers = (0..riders).map(|rider| (booking(rider), rider)).collect();
    let mut run = PolicyRun {
        queue,
        actors: (0..riders).map(|_| DispatchActor::default()).collect(),
        driver_actors: (0..cars).map(|_| DriverActor::default()).collect(),
        cells: Cells::new(fleet.roads.junctions()),
        prices: ours.surge.map(|surge| Prices::new(surge, draws, fleet.roads.junctions(), riders)),
        numbers,
        tickets: 0,
        remaining_requests: riders,
        back_ms: [0; NODES],
        took_us: Vec::new(),
        fleet,
        ours,
        draws,
        clock,
    };
    let follow_pct = usize::from(ours.follow_pct);
    for car in 0..cars {
        // Evenly spread: at 50 %, every second car.
        run.fleet.cars[car].follows_advice = car * follow_pct % 100 < follow_pct;
        run.add_free_driver(0, car);
    }
    if run.prices.is_some() {
        run.queue.push(surge::COUNT_AT_MS, SimEvent::Count);
    }
    let kill_every_ms = draws.realism.kill_every_ms;
    if kill_every_ms > 0 {
        run.queue.push(kill_every_ms, SimEvent::Kill(0));
    }
    while let Some((now_ms, due)) = run.queue.pop() {
        run.handle_event(now_ms, due);
    }
    run.fleet.finish();
    let served = |rider: usize| run.fleet.riders[rider].served;
    let figures = run.prices.map(|prices| prices.figures(run.fleet.requests, served));
    run.fleet.surge = figures;
    run.took_us
}

/// Returns the id of a rider's booking.
fn booking(rider: usize) -> BookingId {
    let slot = u16::try_from(rider % 65_536).unwrap_or_default();
    BookingId::generate(Slot(slot), WallMs(rider as u64), rider as u64)
}

fn driver(car: usize) -> DriverId {
    DriverId::from_raw(car as u64)
}

fn car_of(driver: DriverId) -> usize {
    usize::try_from(driver.to_raw()).unwrap_or(usize::MAX)
}

impl PolicyRun<'_, '_> {
    fn handle_event(&mut self, now_ms: u64, due: SimEvent) {
        match due {
            SimEvent::Request(rider) => {
                self.remaining_requests -= 1;
                self.choose(rider);
                let from = self.fleet.requests[rider].from;
                let prices = self.prices.as_mut();
                if prices.is_none_or(|prices| prices.show(now_ms, rider, from)) {
                    self.begin(now_ms, rider);
                }
            }
            SimEvent::Restart(rider) if self.actors[rider].is_cancelled => {}
            SimEvent::Restart(rider) => self.begin(now_ms, rider),
            SimEvent::GiveUp(rider) => self.cancel(now_ms, rider),
            SimEvent::Step(rider, incarnation, event) => {
                if self.actors[rider].incarnation == incarnation {
                    self.step(now_ms, rider, event);
                }
            }
            SimEvent::Tick(rider, incarnation, at_ms) => {
                let actor = &mut self.actors[rider];
                if actor.incarnation == incarnation && actor.timer_ms == Some(at_ms) {
                    actor.timer_ms = None;
                    self.step(now_ms, rider, Event::Tick);
                }
            }
            SimEvent::Search(rider, incarnation, radius_m) => {
                if self.actors[rider].incarnation == incarnation {
                    let begun_us = self.clock.precise_us();
                    let found = self.search(now_ms, rider, radius_m);
                    let delay_ms = self.delay_ms(rider);
                    // Only the search is measured. The booking handles the result when the message
                    // arrives.
                    self.took_us.push(self.clock.precise_us().saturating_sub(begun_us));
                    self.queue.push(
                        now_ms + delay_ms,
                        SimEvent::Step(rider, incarnation, Event::SearchCompleted(found)),
                    );
                }
            }
            SimEvent::Claim(rider, incarnation, request) => {
                self.claim(now_ms, rider, incarnation, request)
            }
            SimEvent::CloseClaims(car) => {
                let free =
                    self.driver_actors[car].waiting.values().all(|(.., it)| self.can_take(it));
                let mut out = Vec::new();
                self.driver_actors[car].claims.tick(
                    MonoMs(now_ms),
                    free,
                    &self.ours.policy,
                    &mut out,
                );
                self.decide_claims(now_ms, car, out);
            }
            SimEvent::Hold(rider, incarnation, offer) => {
                self.hold(now_ms, rider, incarnation, *offer)
            }
            SimEvent::Response(rider, car, offer) => self.on_response(now_ms, rider, car, offer),
            SimEvent::Arrive(arrival) => self.arrive(arrival),
            SimEvent::Ping(car) => self.ping(now_ms, car),
            SimEvent::Improve(rider, swaps) => self.try_reassign(now_ms, rider, swaps),
            SimEvent::Reposition(car, advised_at) => self.reposition(now_ms, car, advised_at),
            SimEvent::WakeMore(car, woken) => self.wake(now_ms, car, woken),
            SimEvent::Kill(node) => self.kill(now_ms, node),
            SimEvent::Count => self.update_surge(now_ms),
        }
    }

    /// Starts the actor of a booking, in the state that its record has.
    fn begin(&mut self, now_ms: u64, rider: usize) {
        let (age_ms, mut policy) =
            (now_ms - self.search_start_ms(rider), self.policy(rider).into_owned());
        if self.ours.follow_pct == 0 {
            policy.advice_pickup_ms = 0;
        }
        let actor = &mut self.actors[rider];
        let offered = actor.offers.values().map(|(offer, _)| offer);
        let Rider { is_scheduled, is_caller, shares, .. } = self.fleet.riders[rider];
        let start = InitialState {
            age_ms,
            ride_ms: self.fleet.ride_ms(rider),
            attempt: offered.clone().map(|offer| offer.attempt).max().unwrap_or_default(),
            asked: AskedDrivers::declined(offered.map(|offer| offer.driver)),
            pending: Vec::new(),
            options: DispatchOptions {
                is_scheduled,
                must_poll: shares,
                late_after_ms: (is_scheduled || is_caller)
                    .then_some(self.ours.policy.booking_ttl_ms),
                ..DispatchOptions::default()
            },
        };
        let mut out = Vec::new();
        actor.dispatch = Some(Dispatch::begin(MonoMs(now_ms), policy, start, &mut out));
        self.apply_effects(now_ms, rider, out);
    }

    /// Returns when the search of a booking begins, in milliseconds.
    fn search_start_ms(&self, rider: usize) -> u64 {
        let lead_ms = u64::from(self.ours.policy.schedule_lead_ms)
            * u64::from(self.fleet.riders[rider].is_scheduled);
        self.fleet.requests[rider].at_ms.saturating_sub(lead_ms)
    }

    /// Returns the policy with which a booking searches.
    fn policy(&self, rider: usize) -> Cow<'_, Policy> {
        match self.fleet.requests[rider].at_ms - self.search_start_ms(rider) {
            0 if self.fleet.riders[rider].is_caller => {
                Cow::Owned(schedule::policy_for_call(self.ours.policy.clone(), 0))
            }
            0 => Cow::Borrowed(&self.ours.policy),
            lead_ms => Cow::Owned(schedule::policy(&self.ours.policy, lead_ms)),
        }
    }

    fn step(&mut self, now_ms: u64, rider: usize, event: Event) {
        let Some(dispatch) = &mut self.actors[rider].dispatch else { return };
        let mut out = Vec::new();
        dispatch.step(MonoMs(now_ms), event, &mut out);
        self.apply_effects(now_ms, rider, out);
    }

    /// Carries out the effects of a booking's core.
    fn apply_effects(&mut self, now_ms: u64, rider: usize, effects: Vec<Effect>) {
        let incarnation = self.actors[rider].incarnation;
        for effect in effects {
            let at_ms = now_ms + self.delay_ms(rider);
            match effect {
                Effect::Search { radius_m } => {
                    self.queue.push(at_ms, SimEvent::Search(rider, incarnation, radius_m));
                }
                Effect::Claim { candidate, priority_ms, contended } => {
                    self.send_claim(now_ms, at_ms, rider, candidate, priority_ms, contended);
                }
                Effect::RecordOffer { candidate, attempt } => {
                    let offer = self.offer(rider, candidate, attempt);
                    self.actors[rider].offers.insert(offer.id, (offer.clone(), candidate));
                    let started = Event::OfferRecorded(candidate.driver, Some(offer));
                    let heard_ms = at_ms + self.delay_ms(rider);
                    self.queue.push(heard_ms, SimEvent::Step(rider, incarnation, started));
                }
                Effect::Hold(offer) => {
                    self.queue.push(at_ms, SimEvent::Hold(rider, incarnation, offer))
                }
                Effect::Release(driver, offer) => {
                    let driver_actor = &mut self.driver_actors[car_of(driver)];
                    if driver_actor.held == Some(offer) {
                        driver_actor.held = None;
                        self.add_free_driver(now_ms, car_of(driver));
                    }
                }
                Effect::Expire => {
                    let settled = SimEvent::Step(rider, incarnation, Event::BookingResolved(None));
                    self.queue.push(at_ms, settled);
                }
                Effect::Finish => {
                    self.cells.withdraw(booking(rider));
                    self.actors[rider].dispatch = None;
                }
                Effect::WakeAt(MonoMs(at_ms)) => {
                    let actor = &mut self.actors[rider];
                    if actor.timer_ms.is_none_or(|timer_ms| at_ms < timer_ms) {
                        actor.timer_ms = Some(at_ms);
                        self.queue
                            .push(at_ms.max(now_ms), SimEvent::Tick(rider, incarnation, at_ms));
                    }
                }
                Effect::Advise { chosen } => self.advise(now_ms, rider, chosen),
                Effect::EndOffer(..) | Effect::Locate(_) => {}
            }
        }
    }

    fn send_claim(
        &mut self,
        now_ms: u64,
        at_ms: u64,
        rider: usize,
        candidate: RankedCandidate,
        priority_ms: i64,
        contended: bool,
    ) {
        let RankedCandidate { driver, cost_ms, .. } = candidate;
        let score_ms = cost_ms - priority_ms;
        let car = car_of(driver);
        let actor = &mut self.actors[rider];
        actor.messages += 1;
        let message = actor.messages;
        let incarnation = actor.incarnation;
        if self.draws.is_claim_lost(rider, message) || self.back_ms[car % NODES] > now_ms {
            let late_ms = now_ms + u64::from(claim::timeout_ms(&self.ours.policy));
            let silent = Event::ClaimCompleted(driver, None);
            self.queue.push(late_ms, SimEvent::Step(rider, incarnation, silent));
            return;
        }
        let request = ClaimRequest { candidate, score_ms, contended };
        self.queue.push(at_ms, SimEvent::Claim(rider, incarnation, request));
    }

    /// A claim reaches the driver's actor.
    fn claim(&mut self, now_ms: u64, rider: usize, incarnation: u32, request: ClaimRequest) {
        let ClaimRequest { candidate, score_ms, contended } = request;
        let car = car_of(candidate.driver);
        self.tickets += 1;
        let ticket = self.tickets;
        self.driver_actors[car].waiting.insert(ticket, (rider, incarnation, candidate));
        let claim = Claim { ticket, booking: booking(rider), score_ms, contended };
        let free = self.can_take(&candidate);
        let mut out = Vec::new();
        let claims = &mut self.driver_actors[car].claims;
        claims.claim(MonoMs(now_ms), claim, free, &self.ours.policy, &mut out);
        self.decide_claims(now_ms, car, out);
    }

    fn decide_claims(&mut self, now_ms: u64, car: usize, effects: Vec<claim::Effect>) {
        for effect in effects {
            match effect {
                claim::Effect::Response(ticket, response) => {
                    let Some((rider, incarnation, _)) =
                        self.driver_actors[car].waiting.remove(&ticket)
                    else {
                        continue;
                    };
                    let claimed = Event::ClaimCompleted(driver(car), Some(response));
                    let at_ms = now_ms + self.delay_ms(rider);
                    self.queue.push(at_ms, SimEvent::Step(rider, incarnation, claimed));
                }
                claim::Effect::WakeAt(MonoMs(at_ms)) => {
                    self.queue.push(at_ms, SimEvent::CloseClaims(car));
                }
            }
        }
    }

    /// An offer reaches its driver.
    fn hold(&mut self, now_ms: u64, rider: usize, incarnation: u32, offer: Offer) {
        let car = car_of(offer.driver);
        self.driver_actors[car].claims.end_reservation(offer.booking);
        let free = self.can_take(&self.actors[rider].offers[&offer.id].1);
        let response = if free { HoldResponse::Held } else { HoldResponse::Busy };
        if free {
            self.driver_actors[car].held = Some(offer.id);
            self.driver_actors[car].goal = None;
            self.cells.remove_driver(driver(car));
            let (_, after_ms) = self.draws.respond(rider, car);
            self.queue.push(now_ms + after_ms, SimEvent::Response(rider, car, offer.id));
        }
        let held = Event::HoldCompleted(offer.id, Some(response));
        let heard_ms = now_ms + self.delay_ms(rider);
        self.queue.push(heard_ms, SimEvent::Step(rider, incarnation, held));
    }

    /// Returns whether a driver can get the offer of a candidate. An insertion fits only the jobs
    /// that the search has seen.
    fn can_take(&self, candidate: &RankedCandidate) -> bool {
        let car = car_of(candidate.driver);
        let DriverActor { held, version, .. } = self.driver_actors[car];
        match candidate.insertion {
            Some(_) => held.is_none() && version == candidate.version,
            None if candidate.is_next && self.fleet.is_ending(car) => {
                held.is_none() && !self.is_shared(car)
            }
            None => self.is_free(car),
        }
    }

    /// Returns whether a driver is idle and has no open offer.
    fn is_free(&self, car: usize) -> bool {
        self.fleet.is_free(car) && self.driver_actors[car].held.is_none()
    }

    fn delay_ms(&mut self, rider: usize) -> u64 {
        let actor = &mut self.actors[rider];
        actor.messages += 1;
        self.draws.delay_ms(rider, actor.messages)
    }

    fn place(&self, junction: u32) -> Point {
        self.fleet.roads.junctions()[junction as usize]
    }
}
