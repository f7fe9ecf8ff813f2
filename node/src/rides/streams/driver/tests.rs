//! Random histories of a driver, sent through delayed and repeated responses and pushes to a phone
//! that changes nodes.

use super::*;
use proto::record::rides::driver::{self as record, JobState};
use proto::record::rides::trip::Transition;
use proto::record::{Booking, BookingState, Duty, Initiator, OfferState, TripState};
use proto::{RegionId, WallMs};
use samples::{booking, booking_id};

/// An event that a phone received, in short.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Received {
    Offer(u64),
    Ended(u64, Why),
    Step(u64, u32),
}

/// What happens to an offer.
#[derive(Debug, Clone, Copy)]
enum Fate {
    /// The offer expires, is declined, comes too late, or its rider cancels.
    Ended(OfferEnd, Why),
    /// The driver accepts, but does not get the ride.
    Refused(Why),
    /// The driver accepts, and the trip has this many steps.
    Ridden(u32),
    /// The driver accepts, and later the booking changes to a better driver.
    Left,
}

/// What happens, in order, in both logs.
#[derive(Debug, Clone)]
enum Moment {
    Log(EventKind),
    /// The trip of job `n` has this many steps.
    Steps(u64, u32),
    /// The booking has ended the offer of job `n`.
    Settled(u64, Why),
    /// The booking of job `n` has a better driver.
    Left(u64),
}

const fn driver() -> DriverId {
    DriverId::from_raw(9)
}

fn offer_id(n: u64) -> OfferId {
    offer(n).id
}

fn offer(n: u64) -> Offer {
    Offer { driver: driver(), ..samples::nth_offer(n) }
}

fn number(offer: OfferId) -> u64 {
    offer.created_at().0
}

/// Returns what happens in job `n`, in order.
fn moments(n: u64, fate: Fate) -> Vec<Moment> {
    let put = EventKind::OfferPut { offer: Box::new(offer(n)) };
    let held = EventKind::Availability(DriverStatus::Offered);
    let taken = EventKind::OfferAccepted { offer: offer_id(n) };
    let ended = |how| Moment::Log(EventKind::OfferEnded { offer: offer_id(n), how });
    let mut all = vec![Moment::Log(put), Moment::Log(held)];
    match fate {
        Fate::Ended(how, why) => all.extend([Moment::Settled(n, why), ended(how)]),
        Fate::Refused(why) => {
            all.extend([Moment::Log(taken), Moment::Settled(n, why), ended(OfferEnd::Taken)]);
        }
        Fate::Ridden(steps) => {
            all.push(Moment::Log(taken));
            all.extend((1..=steps).map(|step| Moment::Steps(n, step)));
            all.push(ended(OfferEnd::Done));
        }
        Fate::Left => {
            let left = [Moment::Log(taken), Moment::Steps(n, 1), Moment::Left(n)];
            all.extend(left.into_iter().chain([ended(OfferEnd::Done)]));
        }
    }
    all.push(Moment::Log(EventKind::Availability(DriverStatus::Free)));
    all
}

/// Returns the events of a job that a phone receives, besides the offer.
fn expected(n: u64, fate: Fate) -> Vec<Received> {
    match fate {
        Fate::Ended(_, why) | Fate::Refused(why) => vec![Received::Ended(n, why)],
        Fate::Ridden(steps) => (1..=steps).map(|step| Received::Step(n, step)).collect(),
        Fate::Left => vec![Received::Step(n, 1), Received::Step(n, 2)],
    }
}

/// Checks the offers that a phone received. An offer is not sent if it ended before that. The
/// others are sent once, in order, and before their outcome. A push may be ahead of ends that were
/// not read yet.
fn check_offers(seen: &[Received], what: &str) {
    for (at, offer) in seen.iter().enumerate() {
        let Received::Offer(n) = offer else { continue };
        assert!(!seen[at + 1..].contains(offer), "twice, {what}");
        let job = |seen: &Received| match seen {
            Received::Offer(n) | Received::Ended(n, _) | Received::Step(n, _) => *n,
        };
        assert!(seen[..at].iter().all(|seen| job(seen) < *n), "late, {what}");
    }
}

/// The cluster, as a stream reads it.
struct World {
    happened: Vec<Moment>,
    steps: u32,
}

impl World {
    fn log(&self, after: u64) -> Vec<Happened> {
        let at = (1_u64..).zip(&self.happened).filter(|(index, _)| *index > after);
        let logged = at.filter_map(|(index, moment)| match moment {
            Moment::Log(what) => Some((index, what)),
            Moment::Steps(..) | Moment::Settled(..) | Moment::Left(_) => None,
        });
        let happened = |(index, what): (u64, &EventKind)| Happened {
            mark: Mark { index, n: 0 },
            at: WallMs(1),
            what: what.clone(),
        };
        logged.map(happened).collect()
    }

    /// Returns job `n` as the booking's partition stores it.
    fn ride(&self, n: u64) -> (Booking, Option<Trip>) {
        let mut ride = Booking { id: booking_id(n), ..booking(BookingState::Offering) };
        let mut state = OfferState::Pending;
        let mut steps = 0;
        let mut better = false;
        for moment in &self.happened {
            match moment {
                Moment::Steps(of, so_far) if *of == n => {
                    (state, steps) = (OfferState::Accepted, *so_far);
                }
                Moment::Settled(of, why) if *of == n => {
                    state = match why {
                        Why::Filled | Why::Cancelled => OfferState::Cancelled,
                        Why::Expired => OfferState::Expired,
                        Why::Declined => OfferState::Declined,
                    };
                    if *why == Why::Filled {
                        ride.offers.push((offer(1_000_000), OfferState::Accepted));
                    }
                }
                Moment::Left(of) if *of == n => {
                    state = OfferState::Reassigned { trip: trip(n, 2, true).id };
                    ride.offers.push((offer(1_000_000), OfferState::Accepted));
                    steps = 0;
                    better = true;
                }
                Moment::Log(_) | Moment::Steps(..) | Moment::Settled(..) | Moment::Left(_) => {}
            }
        }
        ride.offers.push((offer(n), state));
        let trip = match better {
            true => Some(Trip { driver: DriverId::from_raw(10), ..trip(1_000_000, 1, false) }),
            false => (steps > 0).then(|| trip(n, steps, steps == self.steps)),
        };
        ride.trip = trip.as_ref().map(|trip| trip.id);
        (ride, trip)
    }

    /// Returns the driver's record.
    fn record(&self) -> Driver {
        let mut record = Driver { duty: Duty::Online, ..samples::driver(driver(), "dee") };
        for moment in &self.happened {
            match moment {
                Moment::Log(EventKind::OfferPut { offer }) => {
                    record.jobs.push(record::Job {
                        offer: (**offer).clone(),
                        after: None,
                        state: JobState::Offered,
                    });
                }
                Moment::Log(EventKind::OfferAccepted { offer }) => {
                    let job = record.jobs.iter_mut().find(|job| job.offer.id == *offer).unwrap();
                    job.state = JobState::Accepted { key: None, trip: None };
                }
                Moment::Log(EventKind::OfferEnded { offer, how }) => {
                    record.jobs.retain(|job| job.offer.id != *offer);
                    record.outcomes.push_back((*offer, *how));
                }
                Moment::Log(EventKind::Availability(DriverStatus::Offline)) => {
                    record.duty = Duty::Offline;
                }
                Moment::Log(_) | Moment::Steps(..) | Moment::Settled(..) | Moment::Left(_) => {}
            }
        }
        record
    }

    fn respond(&self, question: &Following, at_most: usize) -> Followed {
        let upto = Mark { index: self.happened.len() as u64, n: u32::MAX };
        let afresh = question.after.is_none();
        let events = Vec::new();
        let more = false;
        match question.of {
            Followee::Driver(_) => {
                let now = afresh.then(|| Now::Driver(Box::new(self.record())));
                let Some(after) = question.after else {
                    return Followed { upto, afresh, more, events, now };
                };
                let mut events = self.log(after.index);
                let more = !events.is_empty();
                events.truncate(at_most);
                let upto = events.last().map_or(after, |last| last.mark);
                Followed { upto, afresh, more, events, now }
            }
            Followee::Booking { booking, .. } => {
                let ride = self.ride(booking.created_at().0);
                let now = Some(Now::Booking(Box::new(ride)));
                Followed { upto, afresh, more, events, now }
            }
            Followee::Former { booking, .. } => {
                let n = booking.created_at().0;
                let ride = (self.ride(n).0, Some(trip(n, 2, true)));
                let now = Some(Now::Booking(Box::new(ride)));
                Followed { upto, afresh, more, events, now }
            }
        }
    }
}

fn trip(n: u64, steps: u32, over: bool) -> Trip {
    let mut trip = samples::trip(&offer(n));
    let step = |sequence| Transition {
        staff: None,
        sequence,
        from: None,
        to: TripState::InProgress,
        by: Initiator::Driver,
        reason: String::new(),
        at: WallMs(1),
        region: RegionId::FIRST,
    };
    trip.transitions = (1..=steps).map(step).collect();
    trip.state = if over { TripState::Completed } else { TripState::InProgress };
    trip
}

/// A small random number generator.
struct TestRng(u64);

impl TestRng {
    fn below(&mut self, bound: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % bound
    }
}

/// A phone and its current stream.
struct Phone {
    stream: DriverStream,
    cursor: Option<Place>,
    seen: Vec<Received>,
    greeted: bool,
    /// Queries with their responses that have not arrived yet. Responses come late, and some twice.
    requested: Vec<(Following, Followed)>,
}

impl Phone {
    fn new(cursor: Option<Place>) -> Self {
        let stream = DriverStream::new(driver(), cursor.clone());
        let seen = Vec::new();
        Self { stream, cursor, seen, greeted: false, requested: Vec::new() }
    }

    /// Reconnects, to another node.
    fn dial(&mut self, driver: DriverId) {
        (self.stream, self.greeted) = (DriverStream::new(driver, self.cursor.clone()), false);
    }

    fn apply_events(&mut self, told: Vec<Told>) {
        for Told { news, place } in told {
            self.cursor = place.or(self.cursor.take());
            let greeting = matches!(news, DriverEvent::Hello { .. });
            assert_eq!(greeting, !std::mem::replace(&mut self.greeted, true), "{news:?}");
            match news {
                DriverEvent::Offer(offer) => self.seen.push(Received::Offer(number(offer.id))),
                DriverEvent::OfferEnded { offer, why, .. } => {
                    self.seen.push(Received::Ended(number(offer), why));
                }
                DriverEvent::Trip { trip, step, .. } => {
                    self.seen.push(Received::Step(trip.created_at().0, step.sequence));
                }
                DriverEvent::Hello { .. }
                | DriverEvent::Itinerary
                | DriverEvent::OffDuty
                | DriverEvent::Advice(_)
                | DriverEvent::Still => {}
            }
        }
    }

    fn request(&mut self, world: &World, at_most: usize) {
        for question in self.stream.questions() {
            self.requested.push((question, world.respond(&question, at_most)));
        }
    }

    fn respond(&mut self, which: usize, again: bool) {
        let (question, response) = self.requested[which].clone();
        if !again {
            self.requested.remove(which);
        }
        let (told, _) = self.stream.apply_events(&question, response);
        self.apply_events(told);
    }

    /// Sends queries and handles the responses until nothing is new.
    fn catch_up(&mut self, world: &World) {
        self.requested.clear();
        for _ in 0..400 {
            for question in self.stream.questions() {
                let (told, _) = self.stream.apply_events(&question, world.respond(&question, 64));
                self.apply_events(told);
            }
        }
    }
}

const STEPS: u32 = 5;

#[test]
fn a_phone_that_moves_from_node_to_node_is_told_everything_once_and_in_order() {
    for seed in 0..3_000 {
        let mut rng = TestRng(seed);
        let fates: Vec<Fate> = (0..6)
            .map(|_| match rng.below(7) {
                0 => Fate::Ended(OfferEnd::Expired, Why::Expired),
                1 => Fate::Ended(OfferEnd::Declined, Why::Declined),
                2 => Fate::Ended(OfferEnd::Taken, Why::Filled),
                3 => Fate::Ended(OfferEnd::Taken, Why::Cancelled),
                4 => Fate::Refused(Why::Filled),
                5 => Fate::Left,
                _ => Fate::Ridden(STEPS),
            })
            .collect();
        let mut to_come: VecDeque<Moment> =
            (1..).zip(&fates).flat_map(|(n, fate)| moments(n, *fate)).collect();
        let mut world = World { happened: Vec::new(), steps: STEPS };
        let mut phone = Phone::new(None);
        let mut pushes = Vec::new();
        phone.catch_up(&world);
        while !to_come.is_empty() {
            match rng.below(9) {
                0..=2 => world.happened.extend(to_come.pop_front()),
                3 | 4 => phone.request(&world, 1 + rng.below(6)),
                5 | 6 if !phone.requested.is_empty() => {
                    let which = rng.below(phone.requested.len());
                    phone.respond(which, rng.below(4) == 0);
                }
                7 if rng.below(2) == 0 => {
                    // A push contains the record as it was when the push was sent, which may be
                    // long ago.
                    let Driver { jobs, outcomes, .. } = world.record();
                    pushes.extend(jobs.into_iter().map(|job| Push::Offer(job.offer)));
                    let ended = outcomes.back().copied();
                    pushes.extend(ended.map(|(offer, how)| Push::OfferEnded { offer, how }));
                }
                7 if !pushes.is_empty() => {
                    let late = pushes.swap_remove(rng.below(pushes.len()));
                    let told = phone.stream.pushed(late);
                    phone.apply_events(told);
                }
                8 if rng.below(3) == 0 => {
                    // Messages in transit were addressed to the old node.
                    phone.requested.clear();
                    pushes.clear();
                    phone.dial(driver());
                }
                _ => {}
            }
        }
        phone.catch_up(&world);
        let follower = (1..).zip(&fates).flat_map(|(n, fate)| expected(n, *fate));
        let told = phone.seen.iter().copied().filter(|seen| !matches!(seen, Received::Offer(_)));
        assert_eq!(told.collect::<Vec<_>>(), follower.collect::<Vec<_>>(), "seed {seed}");
        check_offers(&phone.seen, &format!("seed {seed}: {:?}", phone.seen));
    }
}

/// Returns a phone whose stream has begun, without an offer.
fn begun(world: &World) -> Phone {
    let mut phone = Phone::new(None);
    phone.catch_up(world);
    phone
}

fn world(happened: Vec<Moment>) -> World {
    World { happened, steps: STEPS }
}

#[test]
fn a_pushed_offer_is_shown_at_once_and_never_again() {
    let mut world = world(Vec::new());
    let mut phone = begun(&world);
    world.happened = moments(1, Fate::Ridden(STEPS))[..2].to_vec();
    let told = phone.stream.pushed(Push::Offer(offer(1)));
    phone.apply_events(told);
    assert_eq!(phone.seen, [Received::Offer(1)]);
    // The node dies before the log was read. The next node gets the offer from the cursor.
    phone.dial(driver());
    phone.catch_up(&world);
    let told = phone.stream.pushed(Push::Offer(offer(1)));
    phone.apply_events(told);
    assert_eq!(phone.seen, [Received::Offer(1)]);
}

#[test]
fn who_let_an_offer_pass_is_shown_the_next_though_their_log_was_not_read() {
    let expired = Fate::Ended(OfferEnd::Expired, Why::Expired);
    for read in [false, true] {
        let mut world = world(Vec::new());
        let mut phone = begun(&world);
        let told = phone.stream.pushed(Push::Offer(offer(1)));
        phone.apply_events(told);
        if read {
            world.happened = moments(1, expired)[..2].to_vec();
            phone.catch_up(&world);
        }
        let told = phone.stream.pushed(Push::Offer(offer(2)));
        assert!(told.is_empty(), "the first may still be open");
        let ended = |n| Push::OfferEnded { offer: offer_id(n), how: OfferEnd::Expired };
        let told = phone.stream.pushed(ended(1));
        phone.apply_events(told);
        let told = phone.stream.pushed(Push::Offer(offer(3)));
        phone.apply_events(told);
        assert_eq!(phone.seen, [Received::Offer(1), Received::Offer(3)]);
        let told = phone.stream.pushed(ended(3));
        phone.apply_events(told);
        assert!(phone.stream.pushed(Push::Offer(offer(2))).is_empty(), "it is older");
        world.happened = (1..=3).flat_map(|n| moments(n, expired)).collect();
        phone.catch_up(&world);
        let ends = (1..=3).map(|n| Received::Ended(n, Why::Expired));
        assert_eq!(phone.seen[2..], ends.collect::<Vec<_>>());
    }
}

#[test]
fn who_has_driven_a_ride_to_its_end_is_shown_the_next_though_their_log_was_not_read() {
    for read in [false, true] {
        let mut world = world(Vec::new());
        let mut phone = begun(&world);
        let told = phone.stream.pushed(Push::Offer(offer(1)));
        phone.apply_events(told);
        if read {
            world.happened = moments(1, Fate::Ridden(STEPS))[..3].to_vec();
            phone.catch_up(&world);
        }
        let shown = |phone: &Phone| {
            phone.seen.iter().filter(|seen| matches!(seen, Received::Offer(_))).count()
        };
        for (before, how) in [(1, OfferEnd::Done), (2, OfferEnd::Expired), (3, OfferEnd::Expired)] {
            let told = phone.stream.pushed(Push::OfferEnded { offer: offer_id(before), how });
            phone.apply_events(told);
            let told = phone.stream.pushed(Push::Offer(offer(before + 1)));
            phone.apply_events(told);
            assert_eq!(shown(&phone), usize::try_from(before).unwrap() + 1, "{read}");
        }
    }
}

#[test]
fn an_offer_whose_end_was_pushed_is_not_shown_by_a_response_from_before() {
    let mut world = world(Vec::new());
    let mut phone = begun(&world);
    world.happened = moments(1, Fate::Ended(OfferEnd::Taken, Why::Cancelled))[..2].to_vec();
    phone.request(&world, 64);
    let told = phone.stream.pushed(Push::OfferEnded { offer: offer_id(1), how: OfferEnd::Taken });
    phone.apply_events(told);
    phone.respond(0, false);
    assert_eq!(phone.seen, [], "the cancellation was confirmed to the rider");
    world.happened = moments(1, Fate::Ended(OfferEnd::Taken, Why::Cancelled));
    phone.catch_up(&world);
    assert_eq!(phone.seen, [Received::Ended(1, Why::Cancelled)]);
}

#[test]
fn a_phone_with_four_trips_is_told_each_step_once_and_in_the_order_of_its_trip() {
    for seed in 0..1_000 {
        let mut rng = TestRng(seed);
        let mut world = world(Vec::new());
        let mut phone = begun(&world);
        let mut jobs: Vec<VecDeque<Moment>> =
            (1..=4).map(|n| moments(n, Fate::Ridden(STEPS)).into()).collect();
        while jobs.iter().any(|job| !job.is_empty()) {
            match rng.below(8) {
                0..=2 => {
                    // A driver gets one question at a time, so the first three moments stay together.
                    let job = &mut jobs[rng.below(4)];
                    let is_put =
                        matches!(job.front(), Some(Moment::Log(EventKind::OfferPut { .. })));
                    world.happened.extend(job.drain(..if is_put { 3 } else { job.len().min(1) }));
                }
                3 | 4 => phone.request(&world, 1 + rng.below(6)),
                5 | 6 if !phone.requested.is_empty() => {
                    phone.respond(rng.below(phone.requested.len()), rng.below(4) == 0)
                }
                7 if rng.below(3) == 0 => {
                    phone.requested.clear();
                    phone.dial(driver());
                }
                _ => {}
            }
        }
        phone.catch_up(&world);
        for n in 1..=4 {
            let own = phone
                .seen
                .iter()
                .copied()
                .filter(|seen| matches!(seen, Received::Step(of, _) if *of == n));
            assert_eq!(own.collect::<Vec<_>>(), expected(n, Fate::Ridden(STEPS)), "seed {seed}");
        }
        assert_eq!(phone.stream.jobs(), []);
    }
}

#[test]
fn a_phone_is_told_that_its_driver_is_off_duty_unless_they_are_back() {
    let told = |statuses: &[DriverStatus]| {
        let mut world = world(Vec::new());
        let mut phone = begun(&world);
        let logged = |status: &DriverStatus| Moment::Log(EventKind::Availability(*status));
        world.happened = statuses.iter().map(logged).collect();
        let question = phone.stream.questions()[0];
        let (told, _) = phone.stream.apply_events(&question, world.respond(&question, 64));
        told.into_iter().map(|told| told.news).collect::<Vec<_>>()
    };
    assert_eq!(told(&[DriverStatus::Free, DriverStatus::Offline]), [DriverEvent::OffDuty]);
    assert_eq!(told(&[DriverStatus::Offline, DriverStatus::Free]), []);
}

#[test]
fn a_phone_that_begins_afresh_is_told_that_its_driver_is_off_duty() {
    let begins = |status| {
        let world = world(vec![Moment::Log(EventKind::Availability(status))]);
        let mut stream = DriverStream::new(driver(), None);
        let question = stream.questions()[0];
        let (told, _) = stream.apply_events(&question, world.respond(&question, 64));
        told.into_iter().map(|told| (told.news, told.place.is_some())).collect::<Vec<_>>()
    };
    let hello = || DriverEvent::Hello { afresh: true };
    assert_eq!(begins(DriverStatus::Free), [(hello(), true)]);
    // A phone that only gets the greeting has no cursor, so it begins afresh again.
    assert_eq!(begins(DriverStatus::Offline), [(hello(), false), (DriverEvent::OffDuty, true)]);
}

#[test]
fn who_begins_afresh_on_a_trip_is_told_where_it_stands_and_then_the_rest() {
    let ride = moments(1, Fate::Ridden(STEPS));
    let mut world = world(ride[..6].to_vec());
    let mut phone = begun(&world);
    assert_eq!(phone.seen, [Received::Step(1, 3)]);
    world.happened = ride;
    phone.catch_up(&world);
    assert_eq!(phone.seen, [Received::Step(1, 3), Received::Step(1, 4), Received::Step(1, 5)]);
    assert_eq!(phone.stream.jobs(), [], "the driver is free");
}

#[test]
fn a_cursor_that_names_anothers_booking_tells_nothing_of_it() {
    let mut world = world(moments(1, Fate::Ridden(STEPS)));
    world.happened.truncate(6);
    let eve = DriverId::from_raw(10);
    let offer = offer_id(1);
    let booking = booking_id(1);
    let place = Place {
        mark: Mark { index: 6, n: 0 },
        jobs: vec![Job { offer, booking, told: Some(0) }],
        ahead: None,
    };
    let mut phone = Phone::new(Some(place));
    phone.dial(eve);
    phone.catch_up(&world);
    assert_eq!(phone.seen, []);
}

/// The rider may have the confirmation of a cancellation that the follower has not applied yet.
#[test]
fn only_a_leader_can_tell_of_an_offer_that_was_not_pushed() {
    let mut world = world(Vec::new());
    let mut phone = begun(&world);
    world.happened = moments(1, Fate::Ridden(STEPS))[..2].to_vec();
    let response = world.respond(&phone.stream.questions()[0], 64);
    assert!(phone.stream.needs_leader(&response));
    phone.stream.pushed(Push::Offer(offer(1)));
    assert!(!phone.stream.needs_leader(&response));
}
