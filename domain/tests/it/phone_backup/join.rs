//! Properties of versions and joins. Three regions move one trip, and phones carry its versions
//! from one region to another: late, repeatedly, in any order, or never.

use super::region::Region;
use domain::phone_backup::{Winner, join};
use domain::rides::trip::{self, Stamp, StepInitiator};
use domain::seeded_bugs::SeededBugs;
use proptest::prelude::*;
use proptest::sample::Index;
use proto::record::command::CarLocation;
use proto::record::command::TripStep;
use proto::record::phone_backup::Version;
use proto::record::{Initiator, Trip, TripState};
use proto::{RegionId, WallMs};
use samples::{ada, assign, create_booking, dee, nth_offer, register, start_offer, terms, trip_id};
use std::collections::BTreeSet;

/// Returns a trip that has just been assigned in region 1.
fn assigned() -> Trip {
    let offer = nth_offer(1);
    let trip = trip_id(1);
    let create = create_booking(offer.booking, ada(), terms());
    let ride = [create, start_offer(&offer), assign(&offer, trip)];
    let mut region = Region::new(RegionId::FIRST, SeededBugs::default());
    for command in register(ada(), dee()).into_iter().chain(ride) {
        region.commit(WallMs(1), command).unwrap().unwrap();
    }
    region.trip(trip).unwrap()
}

/// Returns a step that a trip under way can take. Some drivers start without an arrival.
fn step(from: TripState, starts: bool) -> TripStep {
    match from {
        TripState::Assigned if !starts => TripStep::Arrive,
        TripState::Assigned | TripState::Arrived => TripStep::Start { pin: None },
        TripState::InProgress => TripStep::Pause,
        TripState::Paused | TripState::Completed | TripState::Cancelled => TripStep::Resume,
    }
}

fn receive(ours: &mut Trip, theirs: &Trip) {
    if join(ours, theirs) == Winner::Theirs {
        ours.clone_from(theirs);
    }
}

proptest! {
    #[test]
    fn regions_agree_on_a_trip_whatever_phones_carry(
        acts in prop::collection::vec(
            (0..3_usize, any::<bool>(), any::<bool>(), any::<Index>()),
            0..40,
        ),
    ) {
        let first = assigned();
        let mut regions = [first.clone(), first.clone(), first.clone()];
        // All versions that a phone could have stored.
        let mut carried = vec![first];
        let mut made = BTreeSet::new();
        for (at, (place, moves, starts, from)) in (2..).zip(acts) {
            let ours = &mut regions[place];
            let steps = ours.transitions.len();
            if moves {
                let region = [1, 2, 3].map(|number| RegionId::new(number).unwrap())[place];
                let mover = StepInitiator { by: Initiator::System, driver: None, rider: None, car: CarLocation::default() };
                let stamp = Stamp { at: WallMs(at), region };
                let next = step(ours.state, starts);
                trip::step(ours, &next, mover, stamp, &mut Vec::new()).unwrap();
                prop_assert!(made.insert(Version::of(ours).last()), "two steps with one name");
                carried.push(ours.clone());
            } else {
                let theirs = from.get(&carried);
                let knows = Version::of(ours).has(&Version::of(theirs));
                prop_assert!(!knows || join(ours, theirs) == Winner::Ours, "a known version wins");
                receive(ours, theirs);
            }
            prop_assert!(ours.transitions.len() >= steps, "a region has lost a step");
        }
        let [one, two, three] = &mut regions;
        carried.iter().for_each(|theirs| receive(one, theirs));
        carried.iter().rev().for_each(|theirs| receive(two, theirs));
        carried.iter().chain(&carried).for_each(|theirs| receive(three, theirs));
        prop_assert_eq!(&one.transitions, &two.transitions);
        prop_assert_eq!(&one.transitions, &three.transitions);
    }
}
