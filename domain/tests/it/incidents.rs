//! Nodes merge what they know of an incident by union. Whatever the order in which entries arrive,
//! and however often, nodes with the same entries have the same summary.

use domain::sos::incident::escalation::{Ages, open_for_ms};
use domain::sos::incident::retention::{deleted, outline, without_details};
use domain::sos::incident::{State, add, best_fix, car, state, tasks};
use proptest::prelude::*;
use proto::record::notifications::Private;
use proto::record::people::party::Party;
use proto::record::sos::incident::{
    Action, Caller, CarFix, Delivery, DeliveryOutcome, DeliverySequence, Entry, EntryKey,
    EntryKind, Fix, Incident, PHONE, Raised,
};
use proto::{DriverId, IncidentId, NodeId, Point, RiderId, WallMs};
use std::collections::BTreeMap;

fn fix(step: i32) -> Fix {
    Fix { point: Point::from_e7(step, step).unwrap(), accuracy_m: 5, age_ms: 0 }
}

fn car_fix() -> CarFix {
    CarFix {
        taps: 1,
        measured_at: WallMs(1),
        driver: DriverId::from_raw(1),
        point: fix(1).point,
        accuracy_m: 5,
        on_trip: true,
    }
}

fn kind() -> impl Strategy<Value = EntryKind> {
    let taps = 1_u32..5;
    let raised = (any::<bool>(), any::<Option<u8>>());
    let raised = raised.prop_map(|(silent, battery_pct)| {
        let caller = |pct: u8| Caller { name: Private(pct.to_string()), ..Caller::default() };
        EntryKind::Raised(Box::new(Raised {
            silent,
            battery_pct,
            fix: battery_pct.map(|pct| fix(pct.into())),
            caller: battery_pct.map(caller),
            ..Raised::default()
        }))
    });
    let delivery = (1_u64..4, 0..Action::ALL.len(), 0_u32..3, 0_u32..3, 0_usize..3, any::<bool>());
    let delivery = delivery.prop_map(|(node, action, round, number, outcome, centre)| {
        let outcomes = [DeliveryOutcome::Failed, DeliveryOutcome::Sent, DeliveryOutcome::Confirmed];
        EntryKind::Delivery(Delivery {
            node: NodeId(node),
            action: Action::ALL[action],
            recipient: if centre { "city" } else { "" }.to_owned(),
            turn: DeliverySequence { round, number },
            outcome: outcomes[outcome],
            detail: String::new(),
        })
    });
    let party = any::<Option<bool>>().prop_map(|rider| {
        let party = |rider| {
            if rider {
                Party::Rider(RiderId::from_raw(1))
            } else {
                Party::Driver(DriverId::from_raw(1))
            }
        };
        EntryKind::Identified { party: rider.map(party) }
    });
    let agent = |agent: bool| if agent { "eve" } else { "mallory" }.to_owned();
    prop_oneof![
        raised,
        (0_i32..9).prop_map(|step| EntryKind::Position(fix(step))),
        Just(EntryKind::Note { agent: None, text: Private::default() }),
        Just(EntryKind::Safe),
        Just(EntryKind::TokenRevoked),
        (taps.clone(), 0_u64..3, any::<bool>()).prop_map(|(taps, at, on_trip)| {
            EntryKind::Car(CarFix { taps, measured_at: WallMs(at), on_trip, ..car_fix() })
        }),
        party,
        delivery,
        (taps.clone(), any::<bool>())
            .prop_map(move |(taps, eve)| EntryKind::Acknowledged { agent: agent(eve), taps }),
        (taps, any::<bool>()).prop_map(move |(taps, eve)| {
            EntryKind::Closed { agent: agent(eve), reason: String::new(), taps }
        }),
    ]
}

/// Returns some entries of one incident. Each has its own name.
fn entries() -> impl Strategy<Value = Vec<Entry>> {
    let named = (prop::sample::select(vec![PHONE, 5, 9]), 0_u32..9);
    prop::collection::btree_map(named, (0_u64..9, kind()), 0..25).prop_map(
        |all: BTreeMap<(u64, u32), (u64, EntryKind)>| {
            let entry = |((source, n), (at, kind))| {
                let key = EntryKey { incident: IncidentId::from_raw(1), source, n };
                Entry { key, at: WallMs(at), kind }
            };
            all.into_iter().map(entry).collect()
        },
    )
}

fn summary<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Incident {
    let mut incident = Incident::default();
    for entry in entries {
        add(&mut incident, entry);
    }
    incident
}

proptest! {
    #[test]
    fn any_order_and_repetition_gives_the_same_summary(
        (all, shuffled) in entries().prop_flat_map(|all| {
            let twice = [all.clone(), all.clone()].concat();
            (Just(all), Just(twice).prop_shuffle())
        }),
    ) {
        let one = summary(&all);
        let other = summary(&shuffled);
        prop_assert_eq!(&one, &other);
        prop_assert_eq!(state(&one), state(&other));
        prop_assert_eq!(tasks(&one), tasks(&other));
        prop_assert_eq!(one.hash, all.iter().fold(0, |hash, entry| hash ^ entry.key.hash()));
    }

    #[test]
    fn nodes_that_exchange_what_they_lack_agree(
        all in entries(),
        here in prop::collection::vec(any::<bool>(), 25),
        there in prop::collection::vec(any::<bool>(), 25),
    ) {
        let some = |kept: &[bool]| -> Vec<Entry> {
            all.iter().zip(kept).filter(|(_, kept)| **kept).map(|(entry, _)| entry.clone()).collect()
        };
        let here = some(&here);
        let there = some(&there);
        let one = summary(here.iter().chain(&there));
        prop_assert_eq!(&one, &summary(there.iter().chain(&here)));
        // What one node lacks follows from the numbers of the other one.
        let known = summary(&here).known;
        let lacks = |entry: &&Entry| {
            known.get(&entry.key.source).is_none_or(|numbers| !numbers.contains(entry.key.n))
        };
        let sent: Vec<&Entry> = there.iter().filter(lacks).collect();
        prop_assert_eq!(one, summary(here.iter().chain(sent)));
    }

    #[test]
    fn a_node_that_was_away_learns_from_an_outline_that_the_incident_was_closed(
        mut all in entries(),
        kept in prop::collection::vec(any::<bool>(), 25),
        at in 0_u64..9,
    ) {
        let key = EntryKey { incident: IncidentId::from_raw(1), source: 7, n: 0 };
        let closed = EntryKind::Closed { agent: "eve".into(), reason: "safe".into(), taps: 30 };
        all.push(Entry { key, at: WallMs(at), kind: closed });
        let here = summary(&all);
        // The closing was the last entry, so the other node does not know it.
        let away = all.iter().zip(&kept).filter(|(entry, kept)| **kept && entry.key != key);
        let mut away = summary(away.map(|(entry, _)| entry));
        for entry in &all {
            add(&mut away, &without_details(entry).unwrap_or_else(|| deleted(entry.key)));
        }
        prop_assert_eq!(state(&away), State::Closed);
        prop_assert_eq!(outline(&away), outline(&here));
        prop_assert_eq!(outline(&outline(&here)), outline(&here));
        prop_assert_eq!(away.hash, here.hash);
    }
}

#[test]
fn the_best_fix_of_a_caller_is_a_coarse_one_only_after_a_minute_without_a_good_one() {
    let entry = |n, at_ms, fix| Entry {
        key: EntryKey { incident: IncidentId::from_raw(1), source: PHONE, n },
        at: WallMs(at_ms),
        kind: EntryKind::Position(fix),
    };
    let (good, coarse) = (fix(1), Fix { accuracy_m: 3_000, ..fix(2) });
    for (at_ms, best) in [(59_999, good), (60_000, coarse)] {
        let incident = summary(&[entry(1, at_ms, coarse), entry(0, 0, good)]);
        assert_eq!(best_fix(&incident).map(|fix| fix.value), Some(best));
    }
}

fn summarize(kinds: impl IntoIterator<Item = EntryKind>) -> Incident {
    let mut incident = Incident::default();
    for (n, kind) in (0..).zip(kinds) {
        let key = EntryKey { incident: IncidentId::from_raw(1), source: PHONE, n };
        add(&mut incident, &Entry { key, at: WallMs(1), kind });
    }
    incident
}

#[test]
fn a_reopened_incident_forgets_its_earlier_car() {
    let tap = EntryKind::Raised(Box::default());
    let closed = EntryKind::Closed { agent: String::new(), reason: String::new(), taps: 1 };
    let first_round = [tap.clone(), EntryKind::Car(car_fix())];
    let open = summarize(first_round.clone());
    assert_eq!((car::last_public_fix(&open), best_fix(&open)), (Some(car_fix()), None));
    let reopened = summarize(first_round.into_iter().chain([closed, tap]));
    assert_eq!((car::last_public_fix(&reopened), car::followed(&reopened, None)), (None, None));
}

#[test]
fn nodes_take_turns_to_locate_the_car_and_slow_down_after_an_hour() {
    let incident = summarize([EntryKind::Car(car_fix())]);
    for (open_ms, rank, due_ms) in [(0, 0, 5_000), (0, 2, 9_000), (3_600_000, 0, 60_000)] {
        let is_due = |car_lookup_ms| {
            car::is_lookup_due(&incident, Ages { open_ms, car_lookup_ms, ..Ages::default() }, rank)
        };
        assert!(is_due(due_ms) && !is_due(due_ms - 1));
    }
}

#[test]
fn a_restarted_node_continues_after_the_last_update() {
    let incident = summarize([EntryKind::Delivery(Delivery {
        node: NodeId(1),
        action: Action::InformCentre,
        recipient: "city".to_owned(),
        turn: DeliverySequence { round: 0, number: 62 },
        outcome: DeliveryOutcome::Confirmed,
        detail: String::new(),
    })]);
    assert_eq!(open_for_ms(&incident), 12 * 60_000);
}
