use super::*;
use crate::matching::dispatch::RankedCandidate;
use proto::record::Offer;
use proto::record::command::OfferEndCause;
use proto::rpc::{ClaimResponse, HoldResponse, OfferNews};
use proto::{DriverId, MonoMs, OfferId, WallMs};
use samples::{SLOT, booking_id};

fn prospect(driver: u64, eta_ms: u64, free_in_ms: u64) -> Prospect {
    let candidate = samples::candidate(DriverId::from_raw(driver));
    Prospect { free_in_ms, ..Prospect::free(candidate, eta_ms, WallMs(0)) }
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
    Event::Looked(Some(CheckResult { left_ms, near }))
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
        assert_eq!(self.after(30_000, Event::Tick), [Effect::Look]);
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
    assert_eq!(run.after(5_000, Event::Tick), [Effect::Look]);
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

#[test]
fn a_driver_keeps_the_ride_after_two_minutes_or_if_staff_chose_them() {
    let claims = |driven_ms, is_protected| {
        let mut out = Vec::new();
        let start = Start { driven_ms, is_protected, ..Start::default() };
        let mut search = ReassignSearch::begin(MonoMs(0), Policy::default(), start, &mut out);
        let near = vec![prospect(1, 0, 0)];
        let seen = CheckResult { left_ms: 600_000, near };
        search.step(MonoMs(30_000), Event::Tick, &mut out);
        search.step(MonoMs(30_000), Event::Looked(Some(seen)), &mut out);
        out.iter().any(|effect| matches!(effect, Effect::Claim(_)))
    };
    // The first check comes after 30 s, and the other driver has 15 s to accept.
    assert!(claims(74_999, false) && !claims(75_000, false));
    assert!(!claims(0, true));
}
