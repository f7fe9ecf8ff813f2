//! An exhaustive search of the saga as a model: two bookings, two drivers, two attempts each. It
//! covers shared rides, `next` (a driver accepts a ride that follows the current one) and
//! `Reassign` (a booking changes to a better driver before the pickup).
//!
//! Messages may be lost, late, repeated and out of order, and any node may crash between any two
//! steps. So a message is a *fact*: a bit that is set when a record first justifies it, and never
//! cleared. Any later step may act on it, or none. The state needs no queues, and covers every
//! crash, because actors are stateless and use only the records.
//!
//! * S1: a private ride is alone in its car.
//! * S2: a booking has at most one trip on the road.
//! * S3: the driver of a trip on the road is taken by the offer of that trip.
//! * S4: an offer that was withdrawn is never shown to its driver again.
//! * S5: riders who share a car fit into it.
//!
//! `tests/saga.rs` checks the shipped code against the same invariants, at random.

mod state;

use state::{ATTEMPTS, BOOKINGS, Booking, DRIVERS, Driver, Job, Offer, Offers, Phase, State};
use stateright::{Checker, Expectation, HasDiscoveries, Model, Property};
use std::fmt::Debug;

/// The features of the design that are on, and the seeded bug.
#[derive(Debug, Clone, Copy, Default)]
struct Saga {
    next: bool,
    reassign: bool,
    /// Which bookings share a car.
    shares: [bool; 2],
    /// Whether a car has the seats for both.
    has_room: bool,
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
    /// A next ride begins while the previous one is still on the road.
    NextStartsEarly,
    /// A driver gets an offer while another job has no trip yet.
    TwoQuestions,
    HoldIgnoresSeats,
    HoldIgnoresCompany,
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
    PickUp(u8),
    End(u8),
    Hold(Offer, Placement),
    Expire(Offer),
    Accept(Offer),
    Assign(Offer),
    Release(Offer),
}

/// Where an offer goes if its driver has another job. The search may choose either.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Placement {
    Among,
    Next,
}

impl Saga {
    fn makes(self, bug: SeededBug) -> bool {
        self.bug == Some(bug)
    }

    fn hold(self, state: &mut State, offer: Offer, placement: Placement) {
        let all_share = self.shares == [true; 2] || self.makes(SeededBug::HoldIgnoresCompany);
        let fits = self.has_room || self.makes(SeededBug::HoldIgnoresSeats);
        let driver = &mut state.drivers[offer.driver()];
        if driver.done.has(offer) && !self.makes(SeededBug::OutcomesForgotten) {
            return;
        }
        let after = match driver.jobs[1 - offer.booking()] {
            _ if driver.jobs[offer.booking()].is_some() => return,
            None => None,
            Some(other)
                if !state.assigned.has(other.offer) && !self.makes(SeededBug::TwoQuestions) =>
            {
                return;
            }
            Some(other) if placement == Placement::Next && self.next => Some(other.offer),
            Some(_) if all_share && fits => None,
            Some(_) => return,
        };
        driver.jobs[offer.booking()] = Some(Job { offer, is_accepted: false, after });
        state.back_again |= driver.done.has(offer);
    }

    fn assign(self, state: &mut State, offer: Offer) {
        let booking = offer.booking();
        let Booking { phase, pending, .. } = state.bookings[booking];
        let stands = pending.has(offer) || self.makes(SeededBug::AssignIgnoresEnd);
        match phase {
            Phase::Open if stands => {
                state.bookings[booking].pending.drop(offer);
                state.settle_all(booking);
                state.ride(offer);
            }
            Phase::Rides { offer: own, .. }
                if own == offer && !self.makes(SeededBug::RepeatedAssignIsRefused) => {}
            Phase::Rides { offer: old, picked_up: false, .. }
                if stands && old != offer && self.reassign =>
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
            Phase::Open | Phase::Rides { .. } | Phase::Over => {
                state.settle(offer);
            }
        }
    }

    /// Ends a booking with its offers and its trip.
    fn finish(state: &mut State, booking: usize) {
        state.settle_all(booking);
        if let Phase::Rides { offer, .. } = state.bookings[booking].phase {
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
            Step::PickUp(booking) => {
                if let Phase::Rides { picked_up, .. } = &mut state.bookings[booking as usize].phase
                {
                    *picked_up = true;
                }
            }
            Step::Hold(offer, placement) => self.hold(state, offer, placement),
            Step::Expire(offer) => state.release(offer, false),
            Step::Accept(offer) => {
                let job = &mut state.drivers[offer.driver()].jobs[offer.booking()];
                *job = job.map(|job| Job { is_accepted: true, ..job });
                state.accepted.add(offer);
            }
            Step::Assign(offer) => self.assign(state, offer),
            Step::Release(offer) => {
                state.release(offer, self.makes(SeededBug::ReleaseIgnoresOffer));
            }
        }
    }

    /// The steps of a booking's actor, its rider and its driver.
    fn booking_steps(self, state: &State, booking: u8, steps: &mut Vec<Step>) {
        let Booking { attempt, phase, pending, shares } = state.bookings[booking as usize];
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
            Phase::Rides { offer, picked_up: false, after } => {
                steps.push(Step::Cancel(booking));
                if after.is_none_or(|after| !state.trips.has(after))
                    || self.makes(SeededBug::NextStartsEarly)
                {
                    steps.push(Step::PickUp(booking));
                }
                let others = (0..DRIVERS).filter(|driver| *driver as usize != offer.driver());
                if self.reassign && more && !shares {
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
        vec![State {
            bookings: self.shares.map(|shares| Booking { shares, ..Booking::default() }),
            ..State::default()
        }]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        for booking in 0..BOOKINGS {
            self.booking_steps(state, booking, steps);
        }
        for job in state.drivers.iter().flat_map(|driver| driver.jobs).flatten() {
            if !job.is_accepted {
                steps.extend([Step::Expire(job.offer), Step::Accept(job.offer)]);
            } else if self.makes(SeededBug::TtlFreesTaken) {
                steps.push(Step::Expire(job.offer));
            }
        }
        for placement in [Placement::Among, Placement::Next] {
            steps.extend(state.started.iter().map(|offer| Step::Hold(offer, placement)));
        }
        steps.extend(state.accepted.iter().map(Step::Assign));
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
            Property::always("S1 a private ride is alone", |saga: &Saga, state: &State| {
                saga.shares == [true; 2] || !state.are_together()
            }),
            Property::always("S2 a booking has one trip on the road", |_, state: &State| {
                (0..BOOKINGS as usize).all(|it| state.on_the_road(|trip| trip.booking() == it) <= 1)
            }),
            Property::always("S3 a driver on a trip is taken by it", |_, state: &State| {
                state.trips.iter().all(|trip| state.job(trip).is_some_and(|job| job.is_accepted))
            }),
            Property::always("S4 a withdrawn offer does not return", |_, state: &State| {
                !state.back_again
            }),
            Property::always("S5 no car is overfilled", |saga: &Saga, state: &State| {
                saga.has_room || !state.are_together()
            }),
            Property::sometimes("riders share a car", |saga: &Saga, state: &State| {
                saga.shares != [true; 2] || !saga.has_room || state.are_together()
            }),
            Property::sometimes("two rides at once", |_, state: &State| {
                state.on_the_road(|_| true) == 2
            }),
            Property::sometimes("all rides are over", |_, state: &State| {
                let home = |driver: &Driver| driver.jobs == [None; 2];
                let over = |booking: &Booking| booking.phase == Phase::Over;
                state.dead.0 != 0
                    && state.drivers.iter().all(home)
                    && state.bookings.iter().all(over)
            }),
            Property::sometimes("a next ride began", |saga: &Saga, state: &State| {
                !saga.next
                    || state.bookings.iter().any(|it| {
                        matches!(it.phase, Phase::Rides { picked_up: true, after: Some(_), .. })
                    })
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
fn the_saga_keeps_its_invariants_in_every_reachable_state() {
    let plain = Saga { has_room: true, ..Saga::default() };
    for saga in [
        plain,
        Saga { next: true, reassign: true, ..plain },
        Saga { next: true, shares: [true; 2], ..plain },
        Saga { shares: [true; 2], has_room: false, ..plain },
        Saga { shares: [true, false], ..plain },
    ] {
        let checker = saga.checker().threads(2).spawn_bfs().join();
        println!("{saga:?}: {} states", checker.unique_state_count());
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
        NextStartsEarly,
        TwoQuestions,
        HoldIgnoresSeats,
        HoldIgnoresCompany,
        ReassignFreesFirst,
        ReassignLeavesTheTrip,
        OutcomesForgotten,
    ] {
        let (shares, has_room) =
            if bug == HoldIgnoresSeats { ([true; 2], false) } else { ([true, false], true) };
        let found =
            first_violation(Saga { next: true, reassign: true, shares, has_room, bug: Some(bug) });
        let (invariant, steps) = found.unwrap_or_else(|| panic!("{bug:?} breaks nothing"));
        println!("{bug:?} breaks {invariant} in {steps} steps");
    }
}
