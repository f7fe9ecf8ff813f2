//! An exhaustive search of the saga as a model: two bookings, two drivers, two attempts each. It
//! covers `next` (a driver accepts a ride that follows the current one) and `Reassign` (a booking
//! changes to a better driver before the pickup).
//!
//! Messages may be lost, late, repeated and out of order, and any node may crash between any two
//! steps. So a message is a *fact*: a bit that is set when a record first justifies it, and never
//! cleared. Any later step may act on it, or none. The state needs no queues, and covers every
//! crash, because actors are stateless and use only the records.
//!
//! * S1: a driver has at most one trip on the road.
//! * S2: a booking has at most one trip on the road.
//! * S3: the driver of a trip on the road is taken by the offer of that trip.
//! * S4: an offer that was withdrawn is never shown to its driver again.
//! * S5: the driver whom a booking waits for as a next ride has promised that ride.
//!
//! `tests/saga.rs` checks the shipped code against the same invariants, at random.

mod state;

use state::{ATTEMPTS, BOOKINGS, Booking, DRIVERS, Driver, Offer, Offers, Phase, Promise, State};
use stateright::{Checker, Expectation, HasDiscoveries, Model, Property};
use std::fmt::Debug;

/// The features of the design that are on, and the seeded bug.
#[derive(Debug, Clone, Copy, Default)]
struct Saga {
    next: bool,
    reassign: bool,
    bug: Option<SeededBug>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SeededBug {
    /// The expiry of an offer frees a driver who has accepted.
    TtlFreesTaken,
    /// A `Release` frees the driver of any commitment.
    ReleaseIgnoresOffer,
    RepeatedAssignIsRefused,
    /// A booking accepts an offer that it has ended.
    AssignIgnoresEnd,
    /// A ride promised as the next one becomes a trip at once.
    NextIsATripAtOnce,
    /// A promoted ride begins while the previous one is still on the road.
    PromoteWithoutEnd,
    /// The old driver is freed when a better one gets the offer, not when they accept.
    ReassignFreesFirst,
    /// A booking changes drivers and leaves the old trip on the road.
    ReassignLeavesTheTrip,
    /// A driver's record loses the offers that ended.
    OutcomesForgotten,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    OfferStart(u8, u8),
    /// Offers the booking to a better driver while one is on the way.
    Improve(u8, u8),
    NextAttempt(u8),
    OfferEnd(Offer),
    Cancel(u8),
    /// A booking stops waiting for a driver on another ride.
    EndPromise(Offer),
    PickUp(u8),
    End(u8),
    Hold(Offer),
    Expire(Offer),
    Accept(Offer),
    Assign(Offer, Slot),
    Promote(Offer),
    Release(Offer),
}

/// Whether a driver accepted the current or the next ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Slot {
    Current,
    Next,
}

impl Saga {
    fn makes(self, bug: SeededBug) -> bool {
        self.bug == Some(bug)
    }

    fn hold(self, state: &mut State, offer: Offer) {
        let driver = &mut state.drivers[offer.driver()];
        if driver.done.has(offer) && !self.makes(SeededBug::OutcomesForgotten) {
            return;
        }
        let room = match (driver.current, driver.next) {
            (None, None) => &mut driver.current,
            (Some(Promise::Accepted(current)), None)
                if self.next && current.booking() != offer.booking() =>
            {
                &mut driver.next
            }
            _ => return,
        };
        *room = Some(Promise::Held(offer));
        state.back_again |= driver.done.has(offer);
    }

    fn assign(self, state: &mut State, offer: Offer, slot: Slot) {
        let booking = offer.booking();
        let Booking { phase, pending, .. } = state.bookings[booking];
        let stands = pending.has(offer) || self.makes(SeededBug::AssignIgnoresEnd);
        match phase {
            Phase::Open if stands => {
                state.bookings[booking].pending.drop(offer);
                state.settle_all(booking);
                match slot {
                    Slot::Next if !self.makes(SeededBug::NextIsATripAtOnce) => {
                        state.bookings[booking].phase = Phase::Waits(offer);
                    }
                    Slot::Current | Slot::Next => state.ride(offer),
                }
            }
            // The promised ride is the driver's current one by now.
            Phase::Waits(own) if own == offer && slot == Slot::Current => state.ride(offer),
            Phase::Waits(own) | Phase::Rides { offer: own, .. }
                if own == offer && !self.makes(SeededBug::RepeatedAssignIsRefused) => {}
            Phase::Rides { offer: old, picked_up: false }
                if stands && old != offer && slot == Slot::Current && self.reassign =>
            {
                state.bookings[booking].pending.drop(offer);
                state.settle_all(booking);
                if !self.makes(SeededBug::ReassignLeavesTheTrip) {
                    state.trips.drop(old);
                }
                state.settle(old);
                state.ride(offer);
                state.reassigned = true;
            }
            // Refused for good, so the driver is released.
            Phase::Open | Phase::Waits(_) | Phase::Rides { .. } | Phase::Over => {
                state.settle(offer);
            }
        }
    }

    /// Ends a booking with its offers and its trip.
    fn finish(state: &mut State, booking: usize) {
        state.settle_all(booking);
        if let Phase::Waits(offer) | Phase::Rides { offer, .. } = state.bookings[booking].phase {
            state.trips.drop(offer);
            state.settle(offer);
        }
        state.bookings[booking].phase = Phase::Over;
    }

    fn take(self, state: &mut State, step: &Step) {
        match *step {
            Step::OfferStart(booking, driver) => {
                let it = &mut state.bookings[booking as usize];
                let offer = Offer::of(booking, it.attempt, driver);
                it.pending.add(offer);
                state.started.add(offer);
            }
            Step::Improve(booking, driver) => {
                let it = &mut state.bookings[booking as usize];
                it.attempt += 1;
                let offer = Offer::of(booking, it.attempt, driver);
                it.pending.add(offer);
                if let Phase::Rides { offer: old, .. } = it.phase
                    && self.makes(SeededBug::ReassignFreesFirst)
                {
                    state.settled.add(old);
                }
                state.started.add(offer);
            }
            Step::NextAttempt(booking) => state.bookings[booking as usize].attempt += 1,
            Step::OfferEnd(offer) => state.settle(offer),
            Step::Cancel(booking) | Step::End(booking) => Self::finish(state, booking as usize),
            Step::EndPromise(offer) => {
                state.settle(offer);
                state.bookings[offer.booking()].phase = Phase::Open;
            }
            Step::PickUp(booking) => {
                if let Phase::Rides { picked_up, .. } = &mut state.bookings[booking as usize].phase
                {
                    *picked_up = true;
                }
            }
            Step::Hold(offer) => self.hold(state, offer),
            Step::Expire(offer) => state.release(offer, false),
            Step::Accept(offer) => {
                let Driver { current, next, .. } = &mut state.drivers[offer.driver()];
                if *current == Some(Promise::Held(offer)) {
                    *current = Some(Promise::Accepted(offer));
                    state.accepted.add(offer);
                } else {
                    *next = Some(Promise::Accepted(offer));
                    state.accepted_next.add(offer);
                    if self.makes(SeededBug::PromoteWithoutEnd) {
                        state.promoted.add(offer);
                    }
                }
            }
            Step::Assign(offer, slot) => self.assign(state, offer, slot),
            Step::Promote(offer) => self.assign(state, offer, Slot::Current),
            Step::Release(offer) => {
                state.release(offer, self.makes(SeededBug::ReleaseIgnoresOffer));
            }
        }
    }

    /// The steps of a booking's actor, its rider and its driver.
    fn booking_steps(self, state: &State, booking: u8, steps: &mut Vec<Step>) {
        let Booking { attempt, phase, pending } = state.bookings[booking as usize];
        let more = attempt + 1 < ATTEMPTS;
        match phase {
            Phase::Open => {
                for driver in 0..DRIVERS {
                    let offer = Offer::of(booking, attempt, driver);
                    if !state.started.has(offer) && !state.dead.has(offer) {
                        steps.push(Step::OfferStart(booking, driver));
                    }
                }
                if pending == Offers::default() && more {
                    steps.push(Step::NextAttempt(booking));
                }
                steps.push(Step::Cancel(booking));
            }
            Phase::Waits(offer) => {
                steps.extend([Step::Cancel(booking), Step::EndPromise(offer)]);
            }
            Phase::Rides { offer, picked_up: false } => {
                steps.extend([Step::PickUp(booking), Step::Cancel(booking)]);
                let others = (0..DRIVERS).filter(|driver| *driver as usize != offer.driver());
                if self.reassign && more {
                    steps.extend(others.map(|driver| Step::Improve(booking, driver)));
                }
            }
            Phase::Rides { picked_up: true, .. } => steps.push(Step::End(booking)),
            Phase::Over => {}
        }
        steps.extend(pending.iter().map(Step::OfferEnd));
    }
}

impl Model for Saga {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        for booking in 0..BOOKINGS {
            self.booking_steps(state, booking, steps);
        }
        for driver in &state.drivers {
            for promise in [driver.current, driver.next].into_iter().flatten() {
                match promise {
                    Promise::Held(offer) => {
                        steps.extend([Step::Expire(offer), Step::Accept(offer)]);
                    }
                    Promise::Accepted(offer) if self.makes(SeededBug::TtlFreesTaken) => {
                        steps.push(Step::Expire(offer));
                    }
                    Promise::Accepted(_) => {}
                }
            }
        }
        steps.extend(state.started.iter().map(Step::Hold));
        steps.extend(state.accepted.iter().map(|offer| Step::Assign(offer, Slot::Current)));
        steps.extend(state.accepted_next.iter().map(|offer| Step::Assign(offer, Slot::Next)));
        steps.extend(state.promoted.iter().map(Step::Promote));
        steps.extend(state.settled.iter().map(Step::Release));
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        let mut next = state.clone();
        self.take(&mut next, &step);
        if self.bug.is_none() {
            next.forget_the_dead();
        }
        let next = next.first_of_its_likes();
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("S1 a driver has one trip on the road", |_, state: &State| {
                (0..DRIVERS as usize).all(|it| state.on_the_road(|trip| trip.driver() == it) <= 1)
            }),
            Property::always("S2 a booking has one trip on the road", |_, state: &State| {
                (0..BOOKINGS as usize).all(|it| state.on_the_road(|trip| trip.booking() == it) <= 1)
            }),
            Property::always("S3 a driver on a trip is taken by it", |_, state: &State| {
                let is_taken = |trip: Offer| {
                    state.drivers[trip.driver()].current == Some(Promise::Accepted(trip))
                };
                state.trips.iter().all(is_taken)
            }),
            Property::always("S4 a withdrawn offer does not return", |_, state: &State| {
                !state.back_again
            }),
            Property::always("S5 a driver who is waited for has promised", |_, state: &State| {
                state.bookings.iter().all(|booking| match booking.phase {
                    Phase::Waits(offer) => {
                        let Driver { current, next, .. } = &state.drivers[offer.driver()];
                        [current, next].contains(&&Some(Promise::Accepted(offer)))
                    }
                    Phase::Open | Phase::Rides { .. } | Phase::Over => true,
                })
            }),
            Property::sometimes("two rides at once", |_, state: &State| {
                state.on_the_road(|_| true) == 2
            }),
            Property::sometimes("all rides are over", |_, state: &State| {
                let home = |driver: &Driver| driver.current.is_none();
                let over = |booking: &Booking| booking.phase == Phase::Over;
                state.dead.0 != 0
                    && state.drivers.iter().all(home)
                    && state.bookings.iter().all(over)
            }),
            Property::sometimes("a next ride began", |saga: &Saga, state: &State| {
                let began = |offer| state.trips.has(offer) && state.accepted_next.has(offer);
                !saga.next || Offer::all().any(began)
            }),
            Property::sometimes("a booking changed drivers", |saga: &Saga, state: &State| {
                !saga.reassign || state.reassigned
            }),
        ]
    }
}

/// Returns the first violation, and the number of steps that lead to it.
fn first_violation(saga: Saga) -> Option<(&'static str, usize)> {
    let finish = HasDiscoveries::AnyFailures;
    let checker = saga.checker().threads(2).finish_when(finish).spawn_bfs().join();
    let always = saga.properties().into_iter().filter(|it| it.expectation == Expectation::Always);
    let mut violations = always.filter_map(|invariant| {
        let path = checker.discovery(invariant.name)?;
        Some((invariant.name, path.into_actions().len()))
    });
    violations.next()
}

#[test]
fn the_saga_keeps_its_invariants_in_every_state_there_is() {
    for (next, reassign) in [(false, false), (true, true)] {
        let saga = Saga { next, reassign, bug: None };
        let checker = saga.checker().threads(2).spawn_bfs().join();
        println!("next {next}, reassign {reassign}: {} states", checker.unique_state_count());
        checker.assert_properties();
    }
}

#[test]
fn every_seeded_bug_violates_an_invariant() {
    use SeededBug::*;
    for bug in [
        TtlFreesTaken,
        ReleaseIgnoresOffer,
        RepeatedAssignIsRefused,
        AssignIgnoresEnd,
        NextIsATripAtOnce,
        PromoteWithoutEnd,
        ReassignFreesFirst,
        ReassignLeavesTheTrip,
        OutcomesForgotten,
    ] {
        let found = first_violation(Saga { next: true, reassign: true, bug: Some(bug) });
        let (invariant, steps) = found.unwrap_or_else(|| panic!("{bug:?} breaks nothing"));
        println!("{bug:?} breaks {invariant} in {steps} steps");
    }
}
