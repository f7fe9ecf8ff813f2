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
    Ended(u64, OfferEnding),
    Step(u64, u32),
}

/// What happens to an offer.
#[derive(Debug, Clone, Copy)]
enum OfferScenario {
    /// The offer expires, is declined, comes too late, or its rider cancels.
    Ended(OfferEnd, OfferEnding),
    /// The driver accepts, but does not get the ride.
    Refused(OfferEnding),
    /// The driver accepts, and the trip has this many steps.
    Completed(u32),
    /// The driver accepts, and later the booking changes to a better driver.
    Reassigned,
}

/// What happens, in order, in both logs.
#[derive(Debug, Clone)]
enum HistoryEntry {
    Log(EventKind),
    /// The trip of job `n` has this many steps.
    Steps(u64, u32),
    /// The booking has ended the offer of job `n`.
    Settled(u64, OfferEnding),
    /// The booking of job `n` has a better driver.
    Reassigned(u64),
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
fn history_of(n: u64, scenario: OfferScenario) -> Vec<HistoryEntry> {
    let put = EventKind::OfferPut { offer: Box::new(offer(n)) };
    let held = EventKind::Availability(DriverStatus::Offered);
    let taken = EventKind::OfferAccepted { offer: offer_id(n) };
    let ended = |how| HistoryEntry::Log(EventKind::OfferEnded { offer: offer_id(n), how });
    let mut all = vec![HistoryEntry::Log(put), HistoryEntry::Log(held)];
    match scenario {
        OfferScenario::Ended(how, why) => all.extend([HistoryEntry::Settled(n, why), ended(how)]),
        OfferScenario::Refused(why) => {
            all.extend([
                HistoryEntry::Log(taken),
                HistoryEntry::Settled(n, why),
                ended(OfferEnd::Taken),
            ]);
        }
        OfferScenario::Completed(steps) => {
            all.push(HistoryEntry::Log(taken));
            all.extend((1..=steps).map(|step| HistoryEntry::Steps(n, step)));
            all.push(ended(OfferEnd::Done));
        }
        OfferScenario::Reassigned => {
            let left =
                [HistoryEntry::Log(taken), HistoryEntry::Steps(n, 1), HistoryEntry::Reassigned(n)];
            all.extend(left.into_iter().chain([ended(OfferEnd::Done)]));
        }
    }
    all.push(HistoryEntry::Log(EventKind::Availability(DriverStatus::Free)));
    all
}

/// Returns the events of a job that a phone receives, besides the offer.
fn expected(n: u64, scenario: OfferScenario) -> Vec<Received> {
    match scenario {
        OfferScenario::Ended(_, why) | OfferScenario::Refused(why) => vec![Received::Ended(n, why)],
        OfferScenario::Completed(steps) => {
            (1..=steps).map(|step| Received::Step(n, step)).collect()
        }
        OfferScenario::Reassigned => vec![Received::Step(n, 1), Received::Step(n, 2)],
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
    happened: Vec<HistoryEntry>,
    steps: u32,
}

impl World {
    fn log(&self, after: u64) -> Vec<FollowedEvent> {
        let at = (1_u64..).zip(&self.happened).filter(|(index, _)| *index > after);
        let logged = at.filter_map(|(index, moment)| match moment {
            HistoryEntry::Log(what) => Some((index, what)),
            HistoryEntry::Steps(..) | HistoryEntry::Settled(..) | HistoryEntry::Reassigned(_) => {
                None
            }
        });
        let happened = |(index, what): (u64, &EventKind)| FollowedEvent {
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
                HistoryEntry::Steps(of, so_far) if *of == n => {
                    (state, steps) = (OfferState::Accepted, *so_far);
                }
                HistoryEntry::Settled(of, why) if *of == n => {
                    state = match why {
                        OfferEnding::Filled | OfferEnding::Cancelled => OfferState::Cancelled,
                        OfferEnding::Expired => OfferState::Expired,
                        OfferEnding::Declined => OfferState::Declined,
                    };
                    if *why == OfferEnding::Filled {
                        ride.offers.push((offer(1_000_000), OfferState::Accepted));
                    }
                }
                HistoryEntry::Reassigned(of) if *of == n => {
                    state = OfferState::Reassigned { trip: trip(n, 2, true).id };
                    ride.offers.push((offer(1_000_000), OfferState::Accepted));
                    steps = 0;
                    better = true;
                }
                HistoryEntry::Log(_)
                | HistoryEntry::Steps(..)
                | HistoryEntry::Settled(..)
                | HistoryEntry::Reassigned(_) => {}
            }
        }
        ride.offers.push((offer(n), state));
        let trip = if better {
            Some(Trip { driver: DriverId::from_raw(10), ..trip(1_000_000, 1, false) })
        } else {
            (steps > 0).then(|| trip(n, steps, steps == self.steps))
        };
        ride.trip = trip.as_ref().map(|trip| trip.id);
        (ride, trip)
    }

    /// Returns the driver's record.
    fn record(&self) -> Driver {
        let mut record = Driver { duty: Duty::Online, ..samples::driver(driver(), "dee") };
        for moment in &self.happened {
            match moment {
                HistoryEntry::Log(EventKind::OfferPut { offer }) => {
                    record.jobs.push(record::Job {
                        offer: (**offer).clone(),
                        after: None,
                        state: JobState::Offered,
                    });
                }
                HistoryEntry::Log(EventKind::OfferAccepted { offer }) => {
                    let job = record.jobs.iter_mut().find(|job| job.offer.id == *offer).unwrap();
                    job.state = JobState::Accepted { key: None, trip: None };
                }
                HistoryEntry::Log(EventKind::OfferEnded { offer, how }) => {
                    record.jobs.retain(|job| job.offer.id != *offer);
                    record.outcomes.push_back((*offer, *how));
                }
                HistoryEntry::Log(EventKind::Availability(DriverStatus::Offline)) => {
                    record.duty = Duty::Offline;
                }
                HistoryEntry::Log(_)
                | HistoryEntry::Steps(..)
                | HistoryEntry::Settled(..)
                | HistoryEntry::Reassigned(_) => {}
            }
        }
        record
    }

    fn respond(&self, query: &Following, at_most: usize) -> Followed {
        let upto = Mark { index: self.happened.len() as u64, n: u32::MAX };
        let afresh = query.after.is_none();
        let events = Vec::new();
        let more = false;
        match query.of {
            FollowTarget::Driver(_) => {
                let now = afresh.then(|| CurrentRecords::Driver(Box::new(self.record())));
                let Some(after) = query.after else {
                    return Followed { upto, afresh, more, events, now };
                };
                let mut events = self.log(after.index);
                let more = !events.is_empty();
                events.truncate(at_most);
                let upto = events.last().map_or(after, |last| last.mark);
                Followed { upto, afresh, more, events, now }
            }
            FollowTarget::Booking { booking, .. } => {
                let ride = self.ride(booking.created_at().0);
                let now = Some(CurrentRecords::Booking(Box::new(ride)));
                Followed { upto, afresh, more, events, now }
            }
            FollowTarget::Former { booking, .. } => {
                let n = booking.created_at().0;
                let ride = (self.ride(n).0, Some(trip(n, 2, true)));
                let now = Some(CurrentRecords::Booking(Box::new(ride)));
                Followed { upto, afresh, more, events, now }
            }
        }
    }
}

fn trip(n: u64, steps: u32, over: bool) -> Trip {
    let mut trip = samples::trip(&offer(n));
    let step = |sequence| Transition {
        age_ms: None,
        staff: None,
        sequence,
        from: None,
        to: TripState::InProgress,
        by: Initiator::Driver,
        reason: None,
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
    cursor: Option<DriverCursor>,
    seen: Vec<Received>,
    greeted: bool,
    /// Queries with their responses that have not arrived yet. Responses come late, and some twice.
    requested: Vec<(Following, Followed)>,
}

impl Phone {
    fn new(cursor: Option<DriverCursor>) -> Self {
        let stream = DriverStream::new(driver(), cursor.clone());
        let seen = Vec::new();
        Self { stream, cursor, seen, greeted: false, requested: Vec::new() }
    }

    /// Reconnects, to another node.
    fn reconnect(&mut self, driver: DriverId) {
        (self.stream, self.greeted) = (DriverStream::new(driver, self.cursor.clone()), false);
    }

    fn apply_events(&mut self, told: Vec<DriverUpdate>) {
        for DriverUpdate { event, cursor } in told {
            self.cursor = cursor.or(self.cursor.take());
            let greeting = matches!(event, DriverEvent::Hello { .. });
            assert_eq!(greeting, !std::mem::replace(&mut self.greeted, true), "{event:?}");
            match event {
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
                | DriverEvent::DriverState(_)
                | DriverEvent::TripState(_)
                | DriverEvent::Advice(_)
                | DriverEvent::Heartbeat => {}
            }
        }
    }

    fn request(&mut self, world: &World, at_most: usize) {
        for query in self.stream.queries() {
            self.requested.push((query, world.respond(&query, at_most)));
        }
    }

    fn respond(&mut self, which: usize, again: bool) {
        let (query, response) = self.requested[which].clone();
        if !again {
            self.requested.remove(which);
        }
        let (told, _) = self.stream.apply_events(&query, response);
        self.apply_events(told);
    }

    /// Sends queries and handles the responses until nothing is new.
    fn catch_up(&mut self, world: &World) {
        self.requested.clear();
        for _ in 0..400 {
            for query in self.stream.queries() {
                let (told, _) = self.stream.apply_events(&query, world.respond(&query, 64));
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
        let scenarios: Vec<OfferScenario> = (0..6)
            .map(|_| match rng.below(7) {
                0 => OfferScenario::Ended(OfferEnd::Expired, OfferEnding::Expired),
                1 => OfferScenario::Ended(OfferEnd::Declined, OfferEnding::Declined),
                2 => OfferScenario::Ended(OfferEnd::Taken, OfferEnding::Filled),
                3 => OfferScenario::Ended(OfferEnd::Taken, OfferEnding::Cancelled),
                4 => OfferScenario::Refused(OfferEnding::Filled),
                5 => OfferScenario::Reassigned,
                _ => OfferScenario::Completed(STEPS),
            })
            .collect();
        let mut to_come: VecDeque<HistoryEntry> =
            (1..).zip(&scenarios).flat_map(|(n, scenario)| history_of(n, *scenario)).collect();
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
                    let told = phone.stream.on_push(late);
                    phone.apply_events(told);
                }
                8 if rng.below(3) == 0 => {
                    // Messages in transit were addressed to the old node.
                    phone.requested.clear();
                    pushes.clear();
                    phone.reconnect(driver());
                }
                _ => {}
            }
        }
        phone.catch_up(&world);
        let follower = (1..).zip(&scenarios).flat_map(|(n, scenario)| expected(n, *scenario));
        let told = phone.seen.iter().copied().filter(|seen| !matches!(seen, Received::Offer(_)));
        assert_eq!(told.collect::<Vec<_>>(), follower.collect::<Vec<_>>(), "seed {seed}");
        check_offers(&phone.seen, &format!("seed {seed}: {:?}", phone.seen));
    }
}

/// Returns a phone whose stream has begun, without an offer.
fn connected_phone(world: &World) -> Phone {
    let mut phone = Phone::new(None);
    phone.catch_up(world);
    phone
}

fn world(happened: Vec<HistoryEntry>) -> World {
    World { happened, steps: STEPS }
}

#[test]
fn a_pushed_offer_is_shown_at_once_and_never_again() {
    let mut world = world(Vec::new());
    let mut phone = connected_phone(&world);
    world.happened = history_of(1, OfferScenario::Completed(STEPS))[..2].to_vec();
    let told = phone.stream.on_push(Push::Offer(offer(1)));
    phone.apply_events(told);
    assert_eq!(phone.seen, [Received::Offer(1)]);
    // The node dies before the log was read. The next node gets the offer from the cursor.
    phone.reconnect(driver());
    phone.catch_up(&world);
    let told = phone.stream.on_push(Push::Offer(offer(1)));
    phone.apply_events(told);
    assert_eq!(phone.seen, [Received::Offer(1)]);
}

#[test]
fn an_offer_after_a_missed_one_is_sent_before_the_log_is_read() {
    let expired = OfferScenario::Ended(OfferEnd::Expired, OfferEnding::Expired);
    for read in [false, true] {
        let mut world = world(Vec::new());
        let mut phone = connected_phone(&world);
        let told = phone.stream.on_push(Push::Offer(offer(1)));
        phone.apply_events(told);
        if read {
            world.happened = history_of(1, expired)[..2].to_vec();
            phone.catch_up(&world);
        }
        let told = phone.stream.on_push(Push::Offer(offer(2)));
        assert!(told.is_empty(), "the first may still be open");
        let ended = |n| Push::OfferEnded { offer: offer_id(n), how: OfferEnd::Expired };
        let told = phone.stream.on_push(ended(1));
        phone.apply_events(told);
        let told = phone.stream.on_push(Push::Offer(offer(3)));
        phone.apply_events(told);
        assert_eq!(phone.seen, [Received::Offer(1), Received::Offer(3)]);
        let told = phone.stream.on_push(ended(3));
        phone.apply_events(told);
        assert!(phone.stream.on_push(Push::Offer(offer(2))).is_empty(), "it is older");
        world.happened = (1..=3).flat_map(|n| history_of(n, expired)).collect();
        phone.catch_up(&world);
        let ends = (1..=3).map(|n| Received::Ended(n, OfferEnding::Expired));
        assert_eq!(phone.seen[2..], ends.collect::<Vec<_>>());
    }
}

#[test]
fn an_offer_after_a_completed_ride_is_sent_before_the_log_is_read() {
    for read in [false, true] {
        let mut world = world(Vec::new());
        let mut phone = connected_phone(&world);
        let told = phone.stream.on_push(Push::Offer(offer(1)));
        phone.apply_events(told);
        if read {
            world.happened = history_of(1, OfferScenario::Completed(STEPS))[..3].to_vec();
            phone.catch_up(&world);
        }
        let shown = |phone: &Phone| {
            phone.seen.iter().filter(|seen| matches!(seen, Received::Offer(_))).count()
        };
        for (before, how) in [(1, OfferEnd::Done), (2, OfferEnd::Expired), (3, OfferEnd::Expired)] {
            let told = phone.stream.on_push(Push::OfferEnded { offer: offer_id(before), how });
            phone.apply_events(told);
            let told = phone.stream.on_push(Push::Offer(offer(before + 1)));
            phone.apply_events(told);
            assert_eq!(shown(&phone), usize::try_from(before).unwrap() + 1, "{read}");
        }
    }
}

#[test]
fn an_offer_whose_end_was_pushed_is_not_shown_by_a_response_from_before() {
    let mut world = world(Vec::new());
    let mut phone = connected_phone(&world);
    world.happened =
        history_of(1, OfferScenario::Ended(OfferEnd::Taken, OfferEnding::Cancelled))[..2].to_vec();
    phone.request(&world, 64);
    let told = phone.stream.on_push(Push::OfferEnded { offer: offer_id(1), how: OfferEnd::Taken });
    phone.apply_events(told);
    phone.respond(0, false);
    assert_eq!(phone.seen, [], "the cancellation was confirmed to the rider");
    world.happened = history_of(1, OfferScenario::Ended(OfferEnd::Taken, OfferEnding::Cancelled));
    phone.catch_up(&world);
    assert_eq!(phone.seen, [Received::Ended(1, OfferEnding::Cancelled)]);
}

#[test]
fn a_phone_with_four_trips_is_told_each_step_once_and_in_the_order_of_its_trip() {
    for seed in 0..1_000 {
        let mut rng = TestRng(seed);
        let mut world = world(Vec::new());
        let mut phone = connected_phone(&world);
        let mut jobs: Vec<VecDeque<HistoryEntry>> =
            (1..=4).map(|n| history_of(n, OfferScenario::Completed(STEPS)).into()).collect();
        while jobs.iter().any(|job| !job.is_empty()) {
            match rng.below(8) {
                0..=2 => {
                    // A driver gets one question at a time, so the first three moments stay
                    // together.
                    let job = &mut jobs[rng.below(4)];
                    let is_put =
                        matches!(job.front(), Some(HistoryEntry::Log(EventKind::OfferPut { .. })));
                    world.happened.extend(job.drain(..if is_put { 3 } else { job.len().min(1) }));
                }
                3 | 4 => phone.request(&world, 1 + rng.below(6)),
                5 | 6 if !phone.requested.is_empty() => {
                    phone.respond(rng.below(phone.requested.len()), rng.below(4) == 0)
                }
                7 if rng.below(3) == 0 => {
                    phone.requested.clear();
                    phone.reconnect(driver());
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
            assert_eq!(
                own.collect::<Vec<_>>(),
                expected(n, OfferScenario::Completed(STEPS)),
                "seed {seed}"
            );
        }
        assert_eq!(phone.stream.jobs(), []);
    }
}

#[test]
fn a_phone_is_told_that_its_driver_is_off_duty_unless_they_are_back() {
    let told = |statuses: &[DriverStatus]| {
        let mut world = world(Vec::new());
        let mut phone = connected_phone(&world);
        let logged = |status: &DriverStatus| HistoryEntry::Log(EventKind::Availability(*status));
        world.happened = statuses.iter().map(logged).collect();
        let query = phone.stream.queries()[0];
        let (told, _) = phone.stream.apply_events(&query, world.respond(&query, 64));
        told.into_iter().map(|told| told.event).collect::<Vec<_>>()
    };
    assert_eq!(told(&[DriverStatus::Free, DriverStatus::Offline]), [DriverEvent::OffDuty]);
    assert_eq!(told(&[DriverStatus::Offline, DriverStatus::Free]), []);
}

#[test]
fn a_phone_that_begins_afresh_is_told_that_its_driver_is_off_duty() {
    let begins = |status| {
        let world = world(vec![HistoryEntry::Log(EventKind::Availability(status))]);
        let mut stream = DriverStream::new(driver(), None);
        let query = stream.queries()[0];
        let (told, _) = stream.apply_events(&query, world.respond(&query, 64));
        told.into_iter().map(|told| (told.event, told.cursor.is_some())).collect::<Vec<_>>()
    };
    let hello = || DriverEvent::Hello { afresh: true };
    assert_eq!(begins(DriverStatus::Free), [(hello(), true)]);
    // A phone that only gets the greeting has no cursor, so it begins afresh again.
    assert_eq!(begins(DriverStatus::Offline), [(hello(), false), (DriverEvent::OffDuty, true)]);
}

#[test]
fn a_new_stream_on_a_trip_gets_its_current_step_and_then_the_rest() {
    let ride = history_of(1, OfferScenario::Completed(STEPS));
    let mut world = world(ride[..6].to_vec());
    let mut phone = connected_phone(&world);
    assert_eq!(phone.seen, [Received::Step(1, 3)]);
    world.happened = ride;
    phone.catch_up(&world);
    assert_eq!(phone.seen, [Received::Step(1, 3), Received::Step(1, 4), Received::Step(1, 5)]);
    assert_eq!(phone.stream.jobs(), [], "the driver is free");
}

#[test]
fn a_cursor_that_names_anothers_booking_tells_nothing_of_it() {
    let mut world = world(history_of(1, OfferScenario::Completed(STEPS)));
    world.happened.truncate(6);
    let eve = DriverId::from_raw(10);
    let offer = offer_id(1);
    let booking = booking_id(1);
    let place = DriverCursor {
        mark: Mark { index: 6, n: 0 },
        jobs: vec![Job { offer, booking, steps_sent: Some(0) }],
        offer_sent_early: None,
    };
    let mut phone = Phone::new(Some(place));
    phone.reconnect(eve);
    phone.catch_up(&world);
    assert_eq!(phone.seen, []);
}

/// The rider may have the confirmation of a cancellation that the follower has not applied yet.
#[test]
fn only_a_leader_can_tell_of_an_offer_that_was_not_pushed() {
    let mut world = world(Vec::new());
    let mut phone = connected_phone(&world);
    world.happened = history_of(1, OfferScenario::Completed(STEPS))[..2].to_vec();
    let response = world.respond(&phone.stream.queries()[0], 64);
    assert!(phone.stream.needs_leader(&response));
    phone.stream.on_push(Push::Offer(offer(1)));
    assert!(!phone.stream.needs_leader(&response));
}
