use super::*;
use crate::matching::dispatch::RankedCandidate;
use proto::record::Offer;
use proto::record::command::OfferEndCause;
use proto::record::positions::cell::Candidate;
use proto::record::rides::driver::DriverStatus;
use proto::rpc::{ClaimResponse, HoldResponse, OfferNews};
use proto::{DriverId, MonoMs, OfferId, Point, WallMs};
use samples::{SLOT, booking_id};

fn prospect(driver: u64, eta_ms: u64, free_in_ms: u64) -> Prospect {
    let at = WallMs(0);
    let status = DriverStatus::Free;
    let driver = DriverId::from_raw(driver);
    let point = Point::from_e7(0, 0).unwrap();
    let distance_m = 0;
    let version = 1;
    let spare = 0;
    let idle_since = at;
    let candidate = Candidate {
        driver,
        point,
        at,
        distance_m,
        inaccuracy_m: 0,
        status,
        version,
        spare,
        rating_gap: 0,
        idle_since,
    };
    Prospect { free_in_ms, ..Prospect::free(candidate, eta_ms, at) }
}

fn twice() -> Policy {
    Policy { reassign_max: 2, reassign_gain_ms: 45_000, ..Policy::default() }
}

fn never() -> Policy {
    Policy { reassign_max: 0, ..twice() }
}

#[test]
fn a_change_must_gain_enough_and_only_the_free_count() {
    let near = [prospect(1, 75_001, 0), prospect(2, 10_000, 5_000), prospect(3, 75_000, 0)];
    let chosen = |policy: &Policy, left_ms, changes| {
        better_driver(policy, (left_ms, changes), &near).map(|it| it.candidate.driver.to_raw())
    };
    assert_eq!(chosen(&twice(), 120_000, 0), Some(3));
    assert_eq!(chosen(&twice(), 119_999, 0), None);
    assert_eq!(chosen(&twice(), 120_000, 2), None, "two changes are the limit");
    assert_eq!(chosen(&never(), 120_000, 0), None, "changes are off");
}

#[test]
fn a_driver_who_is_nearly_there_keeps_the_rider() {
    let policy = Policy { reassign_gain_ms: 1, ..twice() };
    let next_door = [prospect(1, 0, 0)];
    assert_eq!(better_driver(&policy, (20_000, 0), &next_door), None);
    assert_eq!(next_check_in_ms(&policy, 20_001, 1), Some(5_000));
    assert_eq!(next_check_in_ms(&policy, 20_000, 1), None);
}

fn offer(driver: u64) -> Offer {
    let id = OfferId::generate(SLOT, WallMs(1), driver);
    Offer { attempt: 2, ..samples::offer(id, booking_id(1), DriverId::from_raw(driver)) }
}

fn seen(left_ms: u64, near: Vec<Prospect>) -> Event {
    Event::Looked(Some(CheckResult { left_ms, within_ms: u64::MAX, near }))
}

/// A search and its clock.
struct Run {
    watch: ReassignSearch,
    now: MonoMs,
}

impl Run {
    fn begin(start: Start) -> (Self, Vec<Effect>) {
        let now = MonoMs(0);
        let mut out = Vec::new();
        (Self { watch: ReassignSearch::begin(now, twice(), start, &mut out), now }, out)
    }

    fn after(&mut self, ms: u64, event: Event) -> Vec<Effect> {
        self.now = self.now.plus_ms(ms);
        let mut out = Vec::new();
        self.watch.step(self.now, event, &mut out);
        out
    }

    /// Runs a search up to the offer to this driver.
    fn offers_to(&mut self, driver: u64) -> Vec<Effect> {
        let id = DriverId::from_raw(driver);
        assert_eq!(self.after(30_000, Event::Tick), [Effect::Look { yields: false }]);
        let seen = seen(200_000, vec![prospect(driver, 10_000, 0)]);
        let claim = self.after(10, seen);
        assert!(
            matches!(claim[..], [Effect::Claim(RankedCandidate { driver, .. })] if driver == id)
        );
        let start = self.after(10, Event::Claimed(id, Some(ClaimResponse::Granted)));
        assert!(matches!(start[..], [Effect::Start(_, 1)]), "{start:?}");
        self.after(10, Event::Started(id, Some(offer(driver))))
    }
}

#[test]
fn it_looks_claims_offers_and_waits_for_one_response_at_a_time() {
    let (mut run, out) = Run::begin(Start::default());
    assert_eq!(out, [Effect::WakeAt(MonoMs(30_000))], "the first driver stays for a while");
    assert_eq!(run.after(29_999, Event::Tick), []);
    run.now = MonoMs(0);
    let effects = run.offers_to(3);
    assert!(matches!(effects[..], [Effect::Hold(_), Effect::WakeAt(_)]), "{effects:?}");
    assert_eq!(run.after(5_000, Event::Tick), [], "only one offer at a time");
    let id = offer(3).id;
    let ended = run.after(1, Event::News(id, OfferNews::Declined));
    let again = run.now.plus_ms(5_000);
    assert_eq!(ended, [Effect::EndOffer(id, OfferEndCause::Declined), Effect::WakeAt(again)]);
    assert_eq!(run.after(5_000, Event::Tick), [Effect::Look { yields: false }]);
    let seen = seen(200_000, vec![prospect(3, 10_000, 0)]);
    let out = run.after(1, seen);
    assert!(matches!(out[..], [Effect::WakeAt(_)]), "driver 3 had an offer: {out:?}");
}

#[test]
fn an_offer_without_a_response_ends_and_frees_nobody() {
    for response in [None, Some(HoldResponse::Busy), Some(HoldResponse::Held)] {
        let (mut run, _) = Run::begin(Start::default());
        run.offers_to(3);
        let mut out = run.after(5, Event::Held(offer(3).id, response));
        if response == Some(HoldResponse::Held) {
            out = run.after(17_000, Event::Tick);
        }
        assert!(matches!(out[..], [Effect::EndOffer(..), Effect::WakeAt(_)]), "{out:?}");
    }
}

#[test]
fn only_a_booking_that_keeps_its_driver_frees_who_was_asked() {
    let (mut run, _) = Run::begin(Start::default());
    run.offers_to(3);
    let Offer { id, driver, .. } = offer(3);
    assert_eq!(run.after(1, Event::Kept), [Effect::Release(driver, id), Effect::Finish]);
    assert_eq!(run.after(1, Event::Tick), []);
}

#[test]
fn what_was_out_when_the_last_actor_died_is_put_before_its_driver_again() {
    let start = Start { changes: 2, pending: Some(offer(3)), ..Start::default() };
    let (_, out) = Run::begin(start);
    assert!(matches!(out[..], [Effect::Hold(_), Effect::WakeAt(_)]), "{out:?}");
    let (_, out) = Run::begin(Start { changes: 2, ..Start::default() });
    assert_eq!(out, [Effect::Finish], "no changes are left");
}

#[test]
fn a_driver_who_is_nearly_there_ends_the_watch_and_one_unseen_does_not() {
    let (mut run, _) = Run::begin(Start::default());
    run.after(30_000, Event::Tick);
    assert!(matches!(run.after(1, Event::Looked(None))[..], [Effect::WakeAt(_)]));
    run.after(5_000, Event::Tick);
    assert_eq!(run.after(1, seen(20_000, Vec::new())), [Effect::Finish]);
}

fn yielding() -> Policy {
    Policy { yield_ms: 60_000, ..never() }
}

#[test]
fn a_driver_is_yielded_if_another_comes_not_much_later_and_in_time() {
    let near = [prospect(1, 180_000, 0), prospect(2, 170_000, 0), prospect(3, 10_000, 5_000)];
    let chosen = |policy: &Policy, left_ms, within_ms, changes| {
        let other = substitute_driver(policy, (left_ms, within_ms, changes), &near);
        other.map(|it| it.candidate.driver.to_raw())
    };
    assert_eq!(chosen(&yielding(), 110_000, u64::MAX, 0), Some(2));
    assert_eq!(chosen(&yielding(), 109_999, u64::MAX, 0), None, "more than a minute later");
    assert_eq!(chosen(&yielding(), 150_000, 169_999, 0), None, "later than the rider waits");
    assert_eq!(chosen(&yielding(), 110_000, u64::MAX, 1), None, "it may yield only once");
    assert_eq!(chosen(&twice(), 200_000, u64::MAX, 0), Some(2), "no later than the own driver");
    assert_eq!(chosen(&never(), 200_000, u64::MAX, 0), None, "yielding is off");
    let next_door = [prospect(1, 1, 0)];
    let left = (20_000, u64::MAX, 0);
    assert_eq!(
        substitute_driver(&yielding(), left, &next_door),
        None,
        "the driver is nearly there"
    );
}

#[test]
fn what_a_yield_costs_is_how_much_later_and_a_part_of_the_way() {
    let loss = |left_ms, instead_ms, way_ms| loss_ms(&yielding(), left_ms, instead_ms, way_ms);
    assert_eq!(loss(100_000, 160_000, 40_000), Some(70_000));
    assert_eq!(loss(100_000, 160_001, 0), None);
    assert_eq!(loss(100_000, 90_000, 200_000), Some(50_000));
    assert_eq!(loss(20_000, 20_000, 0), None, "the driver is nearly there");
}

#[test]
fn a_booking_with_a_yield_request_looks_once() {
    let now = MonoMs(0);
    let mut out = Vec::new();
    let start = Start { yields: true, ..Start::default() };
    let mut watch = ReassignSearch::begin(now, yielding(), start, &mut out);
    assert_eq!(out, [Effect::Look { yields: true }]);
    out.clear();
    watch.step(now, seen(200_000, vec![prospect(7, 250_000, 0)]), &mut out);
    assert!(matches!(out[..], [Effect::Claim(RankedCandidate { eta_s: 250, .. })]), "{out:?}");
    out.clear();
    watch.step(
        now,
        Event::Claimed(DriverId::from_raw(7), Some(ClaimResponse::Lost(None))),
        &mut out,
    );
    assert_eq!(out, [Effect::Finish], "the stranded booking retries");

    // A booking that may change to a better driver anyway checks at once. It continues if no driver
    // could arrive in time.
    let (mut run, _) = Run::begin(Start::default());
    assert_eq!(run.after(1, Event::Yield), [Effect::Look { yields: true }]);
    assert_eq!(run.after(1, Event::Yield), [], "a check is under way");
    let out = run.after(1, seen(200_000, vec![prospect(7, 200_001, 0)]));
    assert!(matches!(out[..], [Effect::WakeAt(_)]), "{out:?}");
}

#[test]
fn a_driver_keeps_the_ride_after_two_minutes_or_if_staff_chose_them() {
    let claims = |driven_ms, is_protected| {
        let mut out = Vec::new();
        let start = Start { driven_ms, is_protected, ..Start::default() };
        let mut search = ReassignSearch::begin(MonoMs(0), Policy::default(), start, &mut out);
        let near = vec![prospect(1, 0, 0)];
        let seen = CheckResult { left_ms: 600_000, within_ms: u64::MAX, near };
        search.step(MonoMs(30_000), Event::Tick, &mut out);
        search.step(MonoMs(30_000), Event::Looked(Some(seen)), &mut out);
        out.iter().any(|effect| matches!(effect, Effect::Claim(_)))
    };
    // The first check comes after 30 s, and the other driver has 15 s to accept.
    assert!(claims(74_999, false) && !claims(75_000, false));
    assert!(!claims(0, true));
}
