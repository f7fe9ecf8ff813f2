//! Random test of payment actors, changes of the leader, and the payment service. Every request may
//! arrive late, repeatedly or never, and every response may be lost. Several actors work on one
//! payment at once, as those of deposed leaders do. These invariants are checked after each step:
//!
//! * P1: a payment is charged at most once, and never after it was written off.
//! * P4: the service has each refund at most once, with the amount that the cluster has confirmed.
//!
//! At the end, all requests arrive. Then cluster and service agree.
#![expect(clippy::unwrap_used, reason = "a record that cannot be read must fail the test")]

mod ride;
mod service;

use domain::machine::{Machine, system};
use domain::seeded_bugs::{SeededBug, SeededBugs};
use proto::machine::{Level, StateMachine};
use proto::record::command::{Command, Outcome};
use proto::record::payments::{Charge, Failure, PaymentState, RefundState};
use proto::record::{Key, Payment, Refunds};
use proto::{PaymentId, WallMs, codec};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use ride::{ride, trip};
use service::{Intent, Request, Response, Service};

/// The amount of each refund. The bill has some 600.
const REFUND: u64 = 100;
/// Number of steps of an actor that charges a payment without a fault. A refund has fewer.
const CHARGE_STEPS: usize = 5;

/// The next step of an actor.
#[derive(Debug, Clone, PartialEq)]
enum Next {
    /// Read the records, and look up what they name.
    Probe,
    /// Commit an intent that was created.
    Commit {
        intent: usize,
        replaces: Option<String>,
    },
    Confirm {
        intent: usize,
        attempt: u16,
    },
    Settle(Charge),
    Refund {
        number: u16,
    },
    SettleRefund {
        number: u16,
    },
    /// Begin another attempt for the rider, after a decline.
    Pay,
    PayAgain {
        cancelled: Option<String>,
    },
    /// Cancel the intent for an operator, and give up the amount.
    Cancel,
    WriteOff {
        intent: Option<String>,
    },
}

/// An actor. It has the same steps as those in `actors/src/payments`.
#[derive(Debug, Clone)]
struct PaymentActor {
    next: Next,
    /// The last request with an idempotency key, and how often it has failed.
    request: String,
    failures: u16,
}

impl PaymentActor {
    const fn new() -> Self {
        Self { next: Next::Probe, request: String::new(), failures: 0 }
    }

    fn key(&mut self, request: String) -> String {
        if self.request != request {
            self.request = request;
            self.failures = 0;
        }
        format!("{} {}", self.request, self.failures)
    }
}

struct World {
    machine: Machine,
    service: Service,
    actors: Vec<PaymentActor>,
    /// Requests that are still on their way, although their senders may have given up.
    late: Vec<Request>,
    /// The payment, once it is settled.
    settled: Option<Payment>,
    seeded_bugs: SeededBugs,
    rng: ChaCha8Rng,
    now: u64,
    /// Whether everything arrives.
    calm: bool,
}

fn payment() -> PaymentId {
    PaymentId::of(trip())
}
fn reference(intent: usize) -> String {
    intent.to_string()
}

impl World {
    fn new(seed: u64, seeded_bugs: SeededBugs) -> Self {
        let mut world = Self {
            machine: Machine::with_seeded_bugs(seeded_bugs),
            service: Service::default(),
            actors: Vec::new(),
            late: Vec::new(),
            settled: None,
            seeded_bugs,
            rng: ChaCha8Rng::seed_from_u64(seed),
            now: 0,
            calm: false,
        };
        for command in ride() {
            world.commit(command).unwrap();
        }
        world
    }

    fn commit(&mut self, command: Command) -> Outcome {
        self.now += 1;
        let applied = self.machine.apply(WallMs(self.now), Level::KNOWN, &system(command));
        self.machine.check_invariants();
        for (key, value) in applied.archived {
            if matches!(Key::from_bytes(&key), Ok(Key::Payment(_))) {
                self.settled = Some(codec::decode(&value).unwrap());
            }
        }
        codec::decode(&applied.outcome).unwrap()
    }

    fn open_payment(&self) -> Option<Payment> {
        let bytes = self.machine.read(&Key::Payment(payment()).to_bytes())?;
        Some(codec::decode(&bytes).unwrap())
    }

    fn refunds(&self) -> Option<Refunds> {
        let bytes = self.machine.read(&Key::Refunds(payment()).to_bytes())?;
        Some(codec::decode(&bytes).unwrap())
    }

    fn one_in(&mut self, n: u32) -> bool {
        !self.calm && self.rng.random_range(0..n) == 0
    }

    /// Sends a request. Returns `None` if the response does not come.
    fn call(&mut self, request: Request) -> Option<Response> {
        if self.one_in(8) {
            self.late.push(request.clone());
        }
        if self.one_in(8) {
            return None;
        }
        let luck = !self.one_in(4);
        let response = self.service.serve(&request, luck);
        (!self.one_in(8)).then_some(response)
    }

    fn step(&mut self) {
        match self.rng.random_range(0..12) {
            // A new leader starts an actor, and the earlier one may go on.
            0 if self.actors.len() < 3 => {
                self.actors.push(PaymentActor::new());
            }
            1 if !self.actors.is_empty() => {
                let gone = self.rng.random_range(0..self.actors.len());
                self.actors.remove(gone);
            }
            2 if !self.late.is_empty() => {
                let arrives = self.rng.random_range(0..self.late.len());
                let request = self.late.swap_remove(arrives);
                let luck = !self.one_in(4);
                self.service.serve(&request, luck);
            }
            // Keys are forgotten after a day. Until then, each request has arrived.
            3 if self.late.is_empty() && self.one_in(4) => {
                self.service.responded.clear();
                self.actors.clear();
            }
            4 => self.expect(Next::Pay),
            5 if self.rng.random_range(0..20) == 0 => self.expect(Next::Cancel),
            6 => {
                if let Some(paid) = self.settled.clone() {
                    let payment = Box::new(paid);
                    let _busy = self.commit(Command::StartRefund {
                        payment,
                        minor: Some(REFUND),
                        extras_minor: None,
                    });
                }
            }
            _ if !self.actors.is_empty() => {
                let works = self.rng.random_range(0..self.actors.len());
                self.work(works);
            }
            _ => {}
        }
    }

    /// Gives a request of a person to an idle actor.
    fn expect(&mut self, next: Next) {
        if let Some(idle) = self.actors.iter_mut().find(|actor| actor.next == Next::Probe) {
            idle.next = next;
        }
    }

    /// Takes the next step of an actor.
    fn work(&mut self, number: usize) {
        let next = self.next_of(number).unwrap_or(Next::Probe);
        self.actors[number].next = next;
    }

    /// Executes a step, and returns the one after it. `None` begins again with the records.
    fn next_of(&mut self, number: usize) -> Option<Next> {
        let id = payment();
        match self.actors[number].next.clone() {
            Next::Probe => self.look(number),
            Next::Commit { intent, replaces } => {
                let intent = reference(intent);
                let _settled = self.commit(Command::SetIntent { payment: id, intent, replaces });
                None
            }
            Next::Confirm { intent, attempt } => {
                after(attempt, self.call(Request::Confirm { intent })?)
            }
            Next::Settle(result) => {
                let _settled = self.commit(Command::RecordCharge { payment: id, result });
                None
            }
            Next::Refund { number: refund } => {
                let mut key = self.actors[number].key(format!("refund {refund}"));
                if self.seeded_bugs.has(SeededBug::RefundWithoutLookUp) {
                    key = format!("{key}-{}", self.rng.random::<u64>());
                }
                match self.call(Request::Refund { number: refund, key })? {
                    Response::Refunded(_) => Some(Next::SettleRefund { number: refund }),
                    Response::Failed | Response::Intent { .. } => {
                        self.actors[number].failures += 1;
                        None
                    }
                }
            }
            Next::SettleRefund { number } => {
                let refunded = true;
                let _late = self.commit(Command::SettleRefund { payment: id, number, refunded });
                None
            }
            Next::Pay => {
                let failed = self.open_payment().filter(|it| it.state != PaymentState::Processing);
                let Some(intent) = failed?.intent else {
                    return Some(Next::PayAgain { cancelled: None });
                };
                let number = intent.parse().unwrap();
                let Response::Intent { state, .. } =
                    self.call(Request::LookUp { intent: number })?
                else {
                    return None;
                };
                match state {
                    Intent::Charged => Some(Next::Settle(Charge::Paid)),
                    Intent::Cancelled => Some(Next::PayAgain { cancelled: Some(intent) }),
                    Intent::Ready | Intent::Declined => {
                        self.call(Request::SetCard { intent: number })?;
                        Some(Next::PayAgain { cancelled: None })
                    }
                }
            }
            Next::PayAgain { cancelled } => {
                let _settled =
                    self.commit(Command::PayAgain { payment: id, cancelled, card: None });
                None
            }
            Next::Cancel => {
                let Some(intent) = self.open_payment()?.intent else {
                    return Some(Next::WriteOff { intent: None });
                };
                let request = Request::Cancel { intent: intent.parse().unwrap() };
                match self.call(request)? {
                    Response::Intent { state: Intent::Cancelled, .. } => {
                        Some(Next::WriteOff { intent: Some(intent) })
                    }
                    Response::Intent { .. } | Response::Refunded(_) | Response::Failed => None,
                }
            }
            Next::WriteOff { intent } => {
                let _changed = self.commit(Command::WriteOff { payment: id, intent });
                None
            }
        }
    }

    /// Reads the records and looks at what they name.
    fn look(&mut self, number: usize) -> Option<Next> {
        let Some(payment) = self.open_payment() else {
            let refund = self.refunds().filter(|it| it.state == RefundState::Processing)?.number;
            if self.seeded_bugs.has(SeededBug::RefundWithoutLookUp) {
                return Some(Next::Refund { number: refund });
            }
            return match self.call(Request::LookUpRefund { number: refund })? {
                Response::Refunded(true) => Some(Next::SettleRefund { number: refund }),
                Response::Refunded(false) => Some(Next::Refund { number: refund }),
                Response::Intent { .. } | Response::Failed => None,
            };
        };
        let Payment { attempt, state, intent, .. } = payment;
        if state != PaymentState::Processing {
            return None;
        }
        let mut replaces = None;
        if let Some(known) = intent {
            let response = self.call(Request::LookUp { intent: known.parse().unwrap() })?;
            match response {
                Response::Intent { state: Intent::Cancelled, .. } => replaces = Some(known),
                Response::Intent { .. } | Response::Refunded(_) | Response::Failed => {
                    return after(attempt, response);
                }
            }
        }
        let mut key = self.actors[number].key(format!("{attempt} {replaces:?}"));
        let confirms_early = self.seeded_bugs.has(SeededBug::ConfirmBeforeCommit);
        if confirms_early {
            key = format!("{key}-{}", self.rng.random::<u64>());
        }
        match self.call(Request::Create { key })? {
            Response::Intent { number: intent, .. } => {
                if confirms_early {
                    self.call(Request::Confirm { intent })?;
                }
                Some(Next::Commit { intent, replaces })
            }
            Response::Refunded(_) | Response::Failed => {
                self.actors[number].failures += 1;
                None
            }
        }
    }

    /// Lets a new leader take some steps. Then it dies, and the service forgets its idempotency
    /// keys.
    fn lead_for(&mut self, steps: usize) {
        self.actors = vec![PaymentActor::new()];
        (0..steps).for_each(|_| self.work(0));
        self.service.responded.clear();
    }

    fn check(&self) -> Result<(), String> {
        let charges = self.service.charges();
        let written_off =
            self.settled.as_ref().is_some_and(|it| it.state == PaymentState::WrittenOff);
        if charges > usize::from(!written_off) {
            return Err(format!("P1: {charges} charges, written off: {written_off}"));
        }
        let mut numbers = self.service.refunds.clone();
        numbers.sort_unstable();
        numbers.dedup();
        if numbers.len() != self.service.refunds.len() {
            return Err(format!("P4: the refunds {:?}", self.service.refunds));
        }
        Ok(())
    }

    /// Lets everything arrive, and compares cluster and service.
    fn finish(&mut self) -> Result<(), String> {
        self.calm = true;
        for request in std::mem::take(&mut self.late) {
            self.service.serve(&request, true);
        }
        self.actors = vec![PaymentActor::new()];
        for _ in 0..50 {
            self.work(0);
        }
        self.check()?;
        let state = self.open_payment().or(self.settled.clone()).map(|payment| payment.state);
        let is_paid = state == Some(PaymentState::Paid);
        // A late confirmation can charge the card after a decline. The webhook tells the cluster.
        let is_declined = matches!(state, Some(PaymentState::Failed(_)));
        if state == Some(PaymentState::Processing)
            || !is_declined && is_paid != (self.service.charges() == 1)
        {
            return Err(format!("P1: at the end, {state:?}, {:?}", self.service.intents));
        }
        let refunded = self.refunds().map_or(0, |refunds| refunds.refunded_minor);
        if refunded != REFUND * self.service.refunds.len() as u64 {
            return Err(format!("P4: {refunded} at the end, {:?}", self.service.refunds));
        }
        Ok(())
    }
}

/// Returns the step after a response about the committed intent.
fn after(attempt: u16, response: Response) -> Option<Next> {
    let Response::Intent { number: intent, state } = response else { return None };
    match state {
        Intent::Ready => Some(Next::Confirm { intent, attempt }),
        Intent::Charged => Some(Next::Settle(Charge::Paid)),
        Intent::Declined => {
            Some(Next::Settle(Charge::Failed { attempt, why: Failure::CardDeclined }))
        }
        Intent::Cancelled => None,
    }
}

/// Runs one seed. Returns the numbers of charges and refunds. The error names the first violation.
fn run(seed: u64, seeded_bugs: SeededBugs) -> Result<(usize, usize), String> {
    let mut world = World::new(seed, seeded_bugs);
    for n in 0..400 {
        world.step();
        world.check().map_err(|violation| format!("seed {seed} step {n}: {violation}"))?;
    }
    world.finish().map_err(|violation| format!("seed {seed}: {violation}"))?;
    Ok((world.service.charges(), world.service.refunds.len()))
}

/// Charges a payment and refunds a part of it. Each time, the first leader dies after this many
/// steps, and another one continues. The error names the violation.
fn run_with_deaths_after(steps: usize, seeded_bugs: SeededBugs) -> Result<(), String> {
    let mut world = World::new(0, seeded_bugs);
    world.calm = true;
    world.lead_for(steps);
    world.lead_for(CHARGE_STEPS);
    world.check()?;
    let payment = Box::new(world.settled.clone().ok_or("the payment is not settled")?);
    world
        .commit(Command::StartRefund { payment, minor: Some(REFUND), extras_minor: None })
        .unwrap();
    world.lead_for(steps);
    world.finish()
}

#[test]
fn a_leader_that_dies_after_any_step_causes_no_second_charge_or_refund() {
    for steps in 1..=CHARGE_STEPS {
        assert_eq!(run_with_deaths_after(steps, SeededBugs::default()), Ok(()), "{steps} steps");
    }
}

#[test]
fn lost_messages_and_leader_changes_never_charge_or_refund_twice() {
    let mut charges = 0;
    let mut refunds = 0;
    for seed in 0..1_000 {
        let done = run(seed, SeededBugs::default()).unwrap();
        charges += done.0;
        refunds += done.1;
    }
    // A run in which nothing happens would pass too, so check that enough has happened.
    assert!(charges > 700 && refunds > 700, "{charges} charges, {refunds} refunds");
}

#[cfg(feature = "seeded-bugs")]
#[test]
fn seeded_bugs_of_an_actor_are_found() {
    for (name, invariant) in [("confirm-before-commit", "P1"), ("refund-without-look-up", "P4")] {
        let seeded_bugs = SeededBugs::named(name).unwrap();
        let by_chance = (0..200).find_map(|seed| run(seed, seeded_bugs).err());
        let by_a_death =
            (1..=CHARGE_STEPS).find_map(|steps| run_with_deaths_after(steps, seeded_bugs).err());
        for found in [by_a_death, by_chance] {
            assert!(found.is_some_and(|violation| violation.contains(invariant)), "{name}");
        }
    }
}
