use super::*;
use crate::matching::dispatch::cost::BookingFactors;
use proto::record::command::OfferEndCause;
use proto::record::{BookingState, OfferState};
use proto::rpc::{ClaimResponse, HoldResponse, OfferFailure};
use proto::{DriverId, MonoMs, OfferId, TripId, WallMs};
use samples::{SLOT, booking_id};

fn prospect(driver: u64, eta_ms: u64, free_in_ms: u64) -> Prospect {
    let candidate = samples::candidate(DriverId::from_raw(driver));
    Prospect { free_in_ms, ..Prospect::free(candidate, eta_ms, WallMs(0)) }
}

#[test]
fn a_change_must_gain_enough_and_only_the_free_count() {
    let policy = Policy { reassign_gain_ms: 45_000, ..Policy::default() };
    let near = [prospect(1, 75_001, 0), prospect(2, 10_000, 5_000), prospect(3, 75_000, 0)];
    let chosen =
        |left_ms| better_driver(&policy, left_ms, &near).map(|it| it.candidate.driver.to_raw());
    assert_eq!([120_000, 119_999].map(chosen), [Some(3), None]);
}

#[test]
fn a_driver_who_is_nearly_there_keeps_the_rider() {
    let policy = Policy { reassign_gain_ms: 1, ..Policy::default() };
    let next_door = [prospect(1, 0, 0)];
    assert_eq!(better_driver(&policy, 20_000, &next_door), None);
    assert_eq!(better_driver(&policy, 20_001, &next_door), Some(&next_door[0]));
}

#[test]
fn a_booking_without_a_driver_comes_before_a_mere_gain_even_with_a_long_ride() {
    let factors = BookingFactors { ride_ms: 4 * 60 * 60 * 1_000, ..BookingFactors::default() };
    let policy = Policy { ride_weight_pct: 100, ..Policy::default() };
    assert!(cost::priority_ms(&policy, factors) > search::GAIN_PRIORITY_MS);
}

#[test]
fn a_driver_is_never_replaced_if_staff_chose_them_or_the_ride_is_shared_or_changes_are_off() {
    let may = |reassign_max, change: fn(&mut Offer)| {
        let (mut won, trip) = (Offer { rank: Some(1), ..offer(1) }, TripId::from_raw(1));
        change(&mut won);
        let state = BookingState::Assigned { offer: won.id, driver: won.driver, trip };
        let booking =
            Booking { offers: vec![(won, OfferState::Accepted)], ..samples::booking(state) };
        may_replace(&Policy { reassign_max, ..Policy::default() }, Scope::All, &booking)
    };
    assert!(may(1, |_| {}));
    assert!(!may(0, |_| {}));
    assert!(!may(1, |offer| offer.rank = None));
    assert!(!may(1, |offer| offer.spec.sharing = SharingMode::Riders));
}

fn offer(driver: u64) -> Offer {
    let id = OfferId::generate(SLOT, WallMs(1), driver);
    let offer = samples::offer(id, booking_id(1), DriverId::from_raw(driver));
    Offer { attempt: 2, ttl_ms: 15_000, ..offer }
}

/// The driver has just accepted, and has promised to arrive in ten minutes.
fn just_accepted() -> InitialState {
    let window_ms = window_ms(&Policy::default(), 0);
    InitialState {
        may_replace: true,
        window_ms,
        due_in_ms: 600_000,
        grace_ms: 300_000,
        ..InitialState::default()
    }
}

const fn seen(drive_ms: Option<u64>) -> Event {
    Event::DriverLocated(Some(Sighting { drive_ms, is_on_earlier_trip: false }))
}

/// A search with the default policy, and its clock.
struct Run {
    search: ReassignSearch,
    now: MonoMs,
    /// The effects of the last event.
    effects: Vec<Effect>,
}

impl Run {
    fn begin(start: InitialState) -> Self {
        let (now, mut effects) = (MonoMs(0), Vec::new());
        let search = ReassignSearch::begin(now, Policy::default(), start, &mut effects);
        Self { search, now, effects }
    }

    fn after(&mut self, ms: u64, event: Event) -> &[Effect] {
        self.now = self.now.plus_ms(ms);
        self.effects.clear();
        self.search.step(self.now, event, &mut self.effects);
        &self.effects
    }

    /// Returns the time of the timer that the last event has set.
    fn timer(&self) -> MonoMs {
        let Some(Effect::WakeAt(at)) = self.effects.last() else { panic!("{:?}", self.effects) };
        *at
    }

    /// Runs the next check, with driver 3 next to the pickup. Returns the priority of the claim on
    /// that driver, if there is one.
    fn check(&mut self, seen: Event) -> Option<i64> {
        assert_eq!(self.after(self.timer().since(self.now), Event::Tick), [Effect::Locate]);
        if let [Effect::Search { .. }] = self.after(0, seen)
            && let [Effect::Claim { priority_ms, .. }] =
                self.after(0, Event::SearchCompleted(vec![prospect(3, 10_000, 0)]))
        {
            return Some(*priority_ms);
        }
        None
    }

    /// Repeats a check for an hour, or until it claims driver 3. Returns the time, in seconds.
    fn claims_after_s(&mut self, seen: &Event) -> Option<u64> {
        while self.now < MonoMs(3_600_000) {
            if self.check(seen.clone()).is_some() {
                return Some(self.now.0 / 1_000);
            }
        }
        None
    }

    /// Grants the claim on driver 3, and records the offer. Returns the limit of changes for it.
    fn send_offer(&mut self) -> u16 {
        let id = DriverId::from_raw(3);
        let started = self.after(0, Event::ClaimCompleted(id, Some(ClaimResponse::Granted)));
        let [Effect::RecordOffer { changes_max, .. }] = *started else { panic!("{started:?}") };
        let sent = self.after(0, Event::OfferRecorded(id, Some(offer(3))));
        assert!(matches!(sent, [Effect::Hold(_), Effect::WakeAt(_)]), "{sent:?}");
        changes_max
    }

    /// Begins a search, and runs it up to the offer to driver 3.
    fn with_offer() -> Self {
        let mut run = Self::begin(just_accepted());
        assert_eq!(run.check(seen(Some(500_000))), Some(search::GAIN_PRIORITY_MS));
        assert_eq!(run.send_offer(), 1);
        run
    }
}

#[test]
fn it_waits_for_one_response_at_a_time_and_asks_nobody_twice_for_a_mere_gain() {
    for (reason, cause) in [
        (OfferFailure::Declined, OfferEndCause::Declined),
        (OfferFailure::Expired, OfferEndCause::Expired),
    ] {
        let mut run = Run::with_offer();
        assert_eq!(run.now, MonoMs(30_000), "the first driver stays for a while");
        assert_eq!(run.after(5_000, Event::Tick), [], "only one offer at a time");
        let id = offer(3).id;
        let ended = run.after(0, Event::OfferEnded(id, reason));
        assert_eq!(ended, [Effect::EndOffer(id, cause), Effect::WakeAt(MonoMs(40_000))]);
        assert_eq!(run.check(seen(Some(500_000))), None);
    }
}

#[test]
fn an_offer_without_a_response_ends_and_frees_nobody() {
    for response in [None, Some(HoldResponse::Busy), Some(HoldResponse::Held)] {
        let mut run = Run::with_offer();
        run.after(5, Event::HoldCompleted(offer(3).id, response));
        if response == Some(HoldResponse::Held) {
            run.after(17_000, Event::Tick);
        }
        let effects = run.effects;
        assert!(matches!(effects[..], [Effect::EndOffer(..), Effect::WakeAt(_)]), "{effects:?}");
    }
}

#[test]
fn only_a_booking_that_keeps_its_driver_frees_who_was_asked() {
    let mut run = Run::with_offer();
    let Offer { id, driver, .. } = offer(3);
    assert_eq!(run.after(1, Event::Kept), [Effect::Release(driver, id), Effect::Finish]);
    assert_eq!(run.after(1, Event::Tick), []);
}

#[test]
fn what_was_out_when_the_last_actor_died_is_put_before_its_driver_again() {
    let effects =
        Run::begin(InitialState { pending: Some(offer(3)), ..InitialState::default() }).effects;
    assert!(matches!(effects[..], [Effect::Hold(_), Effect::WakeAt(_)]), "{effects:?}");
    assert_eq!(
        Run::begin(InitialState::default()).effects,
        [Effect::Finish],
        "no changes are left"
    );
}

#[test]
fn a_driver_who_is_nearly_there_needs_no_check_until_they_are_due_but_one_unseen_does() {
    let mut run = Run::begin(just_accepted());
    assert_eq!((run.check(seen(None)), run.timer()), (None, MonoMs(35_000)));
    assert_eq!((run.check(seen(Some(20_000))), run.timer()), (None, MonoMs(600_000)));
}

#[test]
fn a_mere_gain_replaces_no_driver_after_two_minutes() {
    let first_check = |driven_ms| {
        let window_ms = window_ms(&Policy::default(), driven_ms);
        Run::begin(InitialState { window_ms, ..just_accepted() }).timer().0
    };
    // The first check comes after 30 s, and the other driver has 15 s to accept.
    assert_eq!([74_999, 75_000].map(first_check), [30_000, 600_000]);
}

#[test]
fn a_stalled_driver_is_replaced_with_priority_although_the_booking_has_used_its_change() {
    let mut run = Run::begin(InitialState { changes: 1, ..just_accepted() });
    assert_eq!(run.claims_after_s(&seen(Some(500_000))), Some(600 + 2 * 300));
    assert!(matches!(run.effects[..], [Effect::Claim { priority_ms: 1.., .. }]));
    assert_eq!(run.send_offer(), 2);
}

#[test]
fn after_an_outage_a_silent_driver_has_two_whole_graces() {
    let mut run = Run::begin(InitialState { window_ms: 0, due_in_ms: 0, ..just_accepted() });
    assert_eq!(run.claims_after_s(&seen(None)), Some(2 * 300));
}

#[test]
fn a_driver_who_waits_at_the_pickup_survives_a_gap_of_their_gps() {
    let mut run = Run::begin(just_accepted());
    assert_eq!(run.claims_after_s(&seen(Some(40_000))), None);
    assert_eq!(run.check(seen(None)), None);
}

#[test]
fn the_only_other_driver_is_asked_three_times_if_the_assigned_one_has_stalled() {
    let mut run = Run::begin(just_accepted());
    let mut offers = 0;
    while run.claims_after_s(&seen(None)).is_some() {
        run.send_offer();
        run.after(15_000, Event::OfferEnded(offer(3).id, OfferFailure::Expired));
        offers += 1;
    }
    assert_eq!(offers, 3);
}

#[test]
fn a_driver_who_passes_the_pickup_does_not_seem_stalled_on_the_way_back() {
    for (drive_ms, is_on_earlier_trip) in [(150_000, true), (43_000, false)] {
        let mut run =
            Run::begin(InitialState { window_ms: 0, due_in_ms: 0, changes: 1, ..just_accepted() });
        let passing = Sighting { drive_ms: Some(drive_ms), is_on_earlier_trip };
        assert_eq!(run.check(Event::DriverLocated(Some(passing))), None);
        for drive_s in (0..900).rev().step_by(30) {
            assert_eq!(run.check(seen(Some(drive_s * 1_000))), None);
        }
    }
}
