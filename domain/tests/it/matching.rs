//! Compares matching with naive oracles. The cores of several bookings and drivers run in one small
//! loop, without network or actors. A linear scan computes the expected result.

use domain::geo;
use domain::matching::claim::{self, Claim, Claims};
use domain::matching::dispatch::{
    self, Dispatch, Effect, Event, Findings, InitialState, Prospect, RankedCandidate,
    WIDEST_RADIUS_M,
};
use domain::policy::Policy;
use domain::rides::booking;
use proptest::prelude::*;
use proto::record::positions::cell::{Candidate, Competition};
use proto::record::rides::booking::OFFERS_MAX;
use proto::record::{BookingState, Offer};
use proto::rpc::{ClaimResponse, HoldResponse};
use proto::{BookingId, DriverId, MonoMs, OfferId, Point, Slot, WallMs};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Delay of each message, in milliseconds. All drivers accept.
const HOP_MS: u64 = 3;

enum Due {
    Booking(usize, Event),
    Claims(usize),
}

struct Town {
    policy: Policy,
    now: MonoMs,
    queue: BTreeMap<(MonoMs, u64), Due>,
    sent: u64,
    bookings: Vec<(Point, Option<Dispatch>)>,
    drivers: Vec<(Point, Claims, Option<usize>)>,
    tickets: BTreeMap<u64, usize>,
    /// The driver that each booking got.
    got: Vec<Option<usize>>,
    claimed: Vec<Vec<DriverId>>,
}

fn driver_id(n: usize) -> DriverId {
    DriverId::from_raw(n as u64)
}

impl Town {
    fn new(bookings: &[Point], drivers: &[Point], fan_out: u16) -> Self {
        let policy = Policy { max_offers_per_attempt: fan_out, ..Policy::default() };
        let mut town = Self {
            now: MonoMs(0),
            queue: BTreeMap::new(),
            sent: 0,
            bookings: bookings.iter().map(|at| (*at, None)).collect(),
            drivers: drivers.iter().map(|at| (*at, Claims::default(), None)).collect(),
            tickets: BTreeMap::new(),
            got: vec![None; bookings.len()],
            claimed: vec![Vec::new(); bookings.len()],
            policy,
        };
        for n in 0..bookings.len() {
            let policy = town.policy.clone();
            let mut out = Vec::new();
            let begun = Dispatch::begin(town.now, policy, InitialState::default(), &mut out);
            town.bookings[n].1 = Some(begun);
            town.act(n, out);
        }
        town
    }

    fn send(&mut self, at: MonoMs, due: Due) {
        self.sent += 1;
        self.queue.insert((at, self.sent), due);
    }

    fn run(&mut self) {
        while let Some(((at, _), due)) = self.queue.pop_first() {
            self.now = self.now.max(at);
            match due {
                Due::Booking(n, event) => {
                    let mut out = Vec::new();
                    self.bookings[n].1.as_mut().unwrap().step(self.now, event, &mut out);
                    self.act(n, out);
                }
                Due::Claims(n) => {
                    let free = self.drivers[n].2.is_none();
                    let mut out = Vec::new();
                    self.drivers[n].1.tick(self.now, free, &self.policy, &mut out);
                    self.act_on_claims(n, out);
                }
            }
        }
    }

    fn act(&mut self, n: usize, effects: Vec<Effect>) {
        let soon = self.now.plus_ms(HOP_MS);
        let mut effects = VecDeque::from(effects);
        while let Some(effect) = effects.pop_front() {
            match effect {
                Effect::Search { radius_m } => {
                    let event = self.search(n, radius_m);
                    self.send(soon, Due::Booking(n, event));
                }
                Effect::Claim { candidate, priority_ms, contended } => {
                    self.claim(n, candidate, priority_ms, contended);
                }
                Effect::RecordOffer { candidate, attempt } => {
                    let offer = offer(n, candidate, attempt);
                    let started = Event::OfferRecorded(candidate.driver, Some(offer));
                    self.send(soon, Due::Booking(n, started));
                }
                Effect::Hold(offer) => {
                    let driver = usize::try_from(offer.driver.to_raw()).unwrap();
                    assert_eq!(self.drivers[driver].2, None, "a reserved driver was given away");
                    self.drivers[driver].2 = Some(n);
                    let out = self.drivers.iter().filter(|(.., held)| *held == Some(n)).count();
                    assert!(out <= self.policy.max_offers_per_attempt.into(), "{out} at once");
                    let held = Event::HoldCompleted(offer.id, Some(HoldResponse::Held));
                    self.send(soon, Due::Booking(n, held));
                    // The driver accepts at once. The first driver that accepts gets the booking.
                    if self.got[n].is_none() {
                        self.got[n] = Some(driver);
                        let settled = Event::BookingResolved(Some(offer.id));
                        self.send(soon.plus_ms(1), Due::Booking(n, settled));
                    }
                }
                Effect::WakeAt(at) => self.send(at, Due::Booking(n, Event::Tick)),
                Effect::Expire => self.send(soon, Due::Booking(n, Event::BookingResolved(None))),
                Effect::Release(driver, _) => self.release(driver),
                Effect::EndOffer(..)
                | Effect::Locate(_)
                | Effect::Advise { .. }
                | Effect::Finish => {}
            }
        }
    }

    /// Returns the car with an estimate from the straight distance. It has been idle since the
    /// start, so its reach in a shortage grows as time passes.
    fn prospect(&self, car: Candidate) -> Prospect {
        let Policy { speed_cms, detour_pct, .. } = self.policy;
        let eta_ms = geo::eta_ms(car.distance_m, speed_cms, detour_pct);
        Prospect { idle_ms: self.now.0, ..Prospect::free(car, eta_ms, WallMs(0)) }
    }

    fn search(&self, n: usize, radius_m: u32) -> Event {
        let center = self.bookings[n].0;
        let mut candidates: Vec<Candidate> = (0..self.drivers.len())
            .filter(|driver| self.drivers[*driver].2.is_none())
            .filter_map(|driver| {
                let point = self.drivers[driver].0;
                let distance_m = geo::distance_within(center, point, radius_m)?;
                Some(Candidate { point, distance_m, ..samples::candidate(driver_id(driver)) })
            })
            .collect();
        candidates.sort_by_key(|candidate| (candidate.distance_m, candidate.driver));
        candidates.truncate(dispatch::candidates_max(&self.policy, radius_m).into());
        let others =
            self.got.iter().enumerate().filter(|(other, got)| *other != n && got.is_none());
        let waiting = u32::try_from(others.count()).unwrap();
        let candidates = candidates.into_iter().map(|car| self.prospect(car)).collect();
        Event::SearchCompleted(Findings {
            candidates,
            competition: Competition { waiting, recent: 0 },
            ..Findings::default()
        })
    }

    /// Frees a driver, and wakes the bookings that still search, as a board does.
    fn release(&mut self, driver: DriverId) {
        let place = usize::try_from(driver.to_raw()).unwrap();
        let (point, _, holder) = &mut self.drivers[place];
        *holder = None;
        let point = *point;
        let soon = self.now.plus_ms(HOP_MS);
        for n in 0..self.bookings.len() {
            let looks = self.got[n].is_none();
            let radius_m = self.bookings[n].1.as_ref().map_or(0, Dispatch::radius_m);
            if let Some(distance_m) = geo::distance_within(self.bookings[n].0, point, radius_m)
                && looks
            {
                let car = Candidate { point, distance_m, ..samples::candidate(driver) };
                self.send(soon, Due::Booking(n, Event::DriverFreed(self.prospect(car))));
            }
        }
    }

    fn claim(&mut self, n: usize, candidate: RankedCandidate, priority_ms: i64, contended: bool) {
        self.claimed[n].push(candidate.driver);
        let driver = usize::try_from(candidate.driver.to_raw()).unwrap();
        let ticket = self.sent + 1_000_000;
        self.sent += 1;
        self.tickets.insert(ticket, n);
        let booking = BookingId::generate(Slot(0), WallMs(0), n as u64);
        let score_ms = candidate.cost_ms - priority_ms;
        let claim = Claim { ticket, booking, score_ms, contended };
        let free = self.drivers[driver].2.is_none();
        let mut out = Vec::new();
        self.drivers[driver].1.claim(self.now, claim, free, &self.policy, &mut out);
        self.act_on_claims(driver, out);
    }

    fn act_on_claims(&mut self, driver: usize, effects: Vec<claim::Effect>) {
        for effect in effects {
            match effect {
                claim::Effect::Response(ticket, response) => {
                    let n = self.tickets.remove(&ticket).unwrap();
                    let at = self.now.plus_ms(HOP_MS);
                    let claimed = Event::ClaimCompleted(driver_id(driver), Some(response));
                    self.send(at, Due::Booking(n, claimed));
                }
                claim::Effect::WakeAt(at) => self.send(at, Due::Claims(driver)),
            }
        }
    }
}

fn offer(n: usize, candidate: RankedCandidate, attempt: u16) -> Offer {
    let id = OfferId::generate(Slot(0), WallMs(n as u64), candidate.driver.to_raw());
    let booking = BookingId::generate(Slot(0), WallMs(0), n as u64);
    let RankedCandidate { driver, rank, distance_m, eta_s, cost_ms, .. } = candidate;
    let offer = samples::offer(id, booking, driver);
    Offer { attempt, rank, distance_m, eta_s, cost_ms, created_at: WallMs(0), ..offer }
}

/// Generates points within a few kilometres.
fn points(max: usize) -> impl Strategy<Value = Vec<Point>> {
    let point = (0i32..300_000, 0i32..300_000);
    let point = point.prop_map(|(lat, lng)| Point::from_e7(407_000_000 + lat, -740_000_000 + lng));
    proptest::collection::vec(point.prop_map(Result::unwrap), 1..max)
}

/// Returns true if a driver may be offered a booking, by a direct check.
fn reaches(policy: &Policy, driver: Point, pickup: Point) -> bool {
    let distance_m = geo::distance_m(driver, pickup);
    let eta_ms = geo::eta_ms(distance_m, policy.speed_cms, policy.detour_pct);
    distance_m <= WIDEST_RADIUS_M && eta_ms <= u64::from(policy.pickup_cap_ms)
}

#[test]
fn after_an_hour_of_missed_offers_a_new_car_is_asked_first() {
    const HOUR: MonoMs = MonoMs(3_600_000);
    let pickup = samples::point();
    let far = Point::from_degrees(pickup.lat() + 0.03, pickup.lng()).unwrap();
    let [silent, later] = [vec![pickup; 12], [vec![pickup; 12], vec![far]].concat()]
        .map(|drivers| Town::new(&[pickup], &drivers, 1));
    let policy = Policy { booking_ttl_ms: 7_200_000, ..Policy::default() };
    let mut record = samples::booking(BookingState::Open);
    let (mut now, mut wake_at, mut effects) = (MonoMs(0), MonoMs(0), Vec::new());
    let mut dispatch = Dispatch::begin(now, policy, InitialState::default(), &mut effects);
    let mut offers = 0;
    loop {
        let event = match (!effects.is_empty()).then(|| effects.remove(0)) {
            Some(Effect::Search { radius_m }) => {
                if now < HOUR { &silent } else { &later }.search(0, radius_m)
            }
            Some(Effect::Claim { candidate, .. }) => {
                Event::ClaimCompleted(candidate.driver, Some(ClaimResponse::Granted))
            }
            Some(Effect::RecordOffer { candidate, attempt }) => {
                offers += 1;
                let offer = offer(offers, candidate, attempt);
                booking::offer_start(&mut record, &offer, &[], &mut Vec::new()).unwrap();
                if now >= HOUR {
                    assert_eq!(offer.driver, driver_id(12));
                    break;
                }
                Event::OfferRecorded(offer.driver, Some(offer))
            }
            Some(Effect::Hold(offer)) => Event::HoldCompleted(offer.id, Some(HoldResponse::Held)),
            Some(Effect::EndOffer(offer, fate)) => {
                booking::offer_end(&mut record, offer, fate, &mut Vec::new()).unwrap();
                continue;
            }
            Some(Effect::WakeAt(at)) => {
                wake_at = at;
                continue;
            }
            Some(other) => panic!("{other:?} at {now:?}"),
            None => {
                assert!(now < wake_at, "the search has stopped");
                now = wake_at;
                Event::Tick
            }
        };
        dispatch.step(now, event, &mut effects);
    }
    assert!(offers > 3 * OFFERS_MAX && record.offers.len() == OFFERS_MAX, "{offers} offers");
}

#[test]
fn pushed_offers_get_their_whole_time_until_the_riders_wait_is_over() {
    let pickup = Point::from_degrees(40.75, -73.98).unwrap();
    let town = Town::new(&[pickup], &[pickup; 12], 1);
    let (mut now, mut wake_at, mut effects) = (MonoMs(0), MonoMs(0), Vec::new());
    let mut dispatch =
        Dispatch::begin(now, Policy::default(), InitialState::default(), &mut effects);
    let (mut offers, mut offered_at_s) = (0, Vec::new());
    loop {
        let event = match (!effects.is_empty()).then(|| effects.remove(0)) {
            Some(Effect::Search { radius_m }) => town.search(0, radius_m),
            Some(Effect::Claim { candidate, .. }) => {
                Event::ClaimCompleted(candidate.driver, Some(ClaimResponse::GrantedAway))
            }
            Some(Effect::RecordOffer { candidate, attempt }) => {
                assert!(candidate.is_away);
                offers += 1;
                offered_at_s.push(now.0 / 1_000);
                let offer =
                    Offer { ttl_ms: 35_000, shown_ms: 30_000, ..offer(offers, candidate, attempt) };
                Event::OfferRecorded(offer.driver, Some(offer))
            }
            Some(Effect::Hold(offer)) => Event::HoldCompleted(offer.id, Some(HoldResponse::Held)),
            Some(Effect::WakeAt(at)) => {
                wake_at = at;
                continue;
            }
            Some(Effect::Expire) => break,
            Some(_) => continue,
            None => {
                assert!(now < wake_at, "the search has stopped");
                now = wake_at;
                Event::Tick
            }
        };
        dispatch.step(now, event, &mut effects);
    }
    assert_eq!(offered_at_s, Vec::from_iter((0..900).step_by(37)));
}

proptest! {
    /// A single booking gets the nearest driver of a linear scan, or none if no driver may be
    /// offered it.
    #[test]
    fn a_booking_alone_gets_the_nearest_driver(pickup in points(2), drivers in points(12)) {
        let mut town = Town::new(&pickup, &drivers, 1);
        town.run();
        let nearest = (0..drivers.len())
            .filter(|n| reaches(&town.policy, drivers[*n], pickup[0]))
            .min_by_key(|n| (geo::distance_m(drivers[*n], pickup[0]), *n));
        // Equal distances in whole metres have equal costs. Then the lower id wins in both.
        prop_assert_eq!(town.got[0], nearest);
    }

    /// Bookings that compete: no driver is assigned twice. If a booking has no driver, no driver
    /// that may serve it is free.
    #[test]
    fn nobody_waits_beside_a_free_driver(
        pickups in points(6),
        drivers in points(8),
        fan_out in 1u16..6,
    ) {
        let mut town = Town::new(&pickups, &drivers, fan_out);
        town.run();
        let mut given = BTreeSet::new();
        for driver in town.got.iter().flatten() {
            prop_assert!(given.insert(*driver), "driver {driver} was assigned twice");
        }
        for (n, pickup) in pickups.iter().enumerate().filter(|(n, _)| town.got[*n].is_none()) {
            for (driver, at) in drivers.iter().enumerate() {
                let free = !given.contains(&driver);
                prop_assert!(!(free && reaches(&town.policy, *at, *pickup)), "{n} missed {driver}");
            }
        }
    }
}
