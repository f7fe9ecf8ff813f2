//! The records of a partition as the ledger stores them. The ledger reads only those that a command
//! names as changed, and a node that restarts has no others.

use super::names::rider;
use domain::machine::{Machine, system};
use proto::machine::{Applied, Level, StateMachine};
use proto::record::command::Outcome;
use proto::record::{Booking, Key, Trip};
use proto::{Code, WallMs, codec};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Applies a command. Fails if it is refused and has changed a record, apart from the count of
/// wrong codes and the mark of a ride to settle.
#[expect(clippy::wildcard_enum_match_arm, reason = "a new kind of record is no exception")]
pub(crate) fn apply_checked(machine: &mut Machine, at: WallMs, proposal: &[u8]) -> Applied {
    let mut before = BTreeMap::from_iter(machine.scan(None, usize::MAX));
    let applied = machine.apply(at, Level::KNOWN, proposal);
    let Err(code) = codec::decode::<Outcome>(&applied.outcome).unwrap() else { return applied };
    assert!(applied.events.is_empty(), "a refusal with {code} has events");
    for bytes in &applied.changed {
        let (old, new) = (before.remove(bytes), machine.read(bytes));
        // Any command may move old records to the archive.
        let has_expired = new.is_none() && applied.archived.iter().any(|(key, _)| key == bytes);
        match Key::from_bytes(bytes).unwrap() {
            _ if has_expired => {}
            Key::RiderResponse(..) | Key::DriverResponse(..) => {}
            Key::Trip(_) if code == Code::InvalidOtp => {
                assert_eq!(without_wrong_codes(old), without_wrong_codes(new));
            }
            Key::Booking(_) if code == Code::TripCancelled => {
                let unmarked = |bytes: Option<Vec<u8>>| Booking {
                    unbilled_ride: None,
                    ..codec::decode(&bytes.unwrap()).unwrap()
                };
                assert_eq!(unmarked(old), unmarked(new));
            }
            key => assert!(old == new, "a refusal with {code} has changed {key:?}"),
        }
    }
    applied
}

fn without_wrong_codes(trip: Option<Vec<u8>>) -> Trip {
    let mut trip: Trip = codec::decode(&trip.unwrap()).unwrap();
    trip.code.iter_mut().for_each(|code| code.wrong = 0);
    trip.handover.iter_mut().for_each(|handover| handover.wrong = 0);
    trip
}

/// The stored records, by key.
#[derive(Default)]
pub(super) struct Stored(BTreeMap<Vec<u8>, Vec<u8>>);

impl Stored {
    /// Stores the records that a command names. The error is another one that it has changed.
    pub(super) fn follow(&mut self, machine: &mut Machine, applied: &Applied) -> Result<(), Key> {
        for key in &applied.changed {
            match machine.read(key) {
                Some(value) => self.0.insert(key.clone(), value),
                None => self.0.remove(key),
            };
        }
        let all: BTreeMap<Vec<u8>, Vec<u8>> = machine.scan(None, usize::MAX).into_iter().collect();
        let differs = |key: &&Vec<u8>| self.0.get(*key) != all.get(*key);
        match all.keys().chain(self.0.keys()).find(differs) {
            Some(key) => Err(Key::from_bytes(key).unwrap()),
            None => {
                machine.share_values(Arc::new(all));
                Ok(())
            }
        }
    }

    /// Restores the partition from the stored records, as after a restart. Fails if it is not the
    /// same.
    pub(super) fn restart(&self, machine: &Machine) {
        let mut again = Machine::default();
        again.restore_all(Arc::new(self.0.clone())).unwrap();
        again.check_invariants();
        let records = |machine: &Machine| machine.scan(None, usize::MAX);
        assert!(records(&again) == records(machine), "a restart changes the records");
        assert_eq!(again.open_work(), machine.open_work(), "a restart changes the open work");
    }
}

#[test]
fn a_refused_first_booking_creates_no_street_rider() {
    let street = proto::RiderId::street(proto::Scope::All, 1);
    let by_app = samples::create_booking(samples::booking_id(1), street, samples::terms());
    let applied = apply_checked(&mut Machine::default(), WallMs(1), &system(by_app));
    assert_eq!(codec::decode::<Outcome>(&applied.outcome).unwrap(), Err(Code::Forbidden));
}

#[test]
fn a_change_that_a_command_does_not_name_is_found() {
    let rider = rider("r1");
    let register = samples::register_rider(samples::rider(rider, ""));
    let mut machine = Machine::default();
    let mut applied = machine.apply(WallMs(1), Level::KNOWN, &system(register));
    assert_eq!(Stored::default().follow(&mut machine, &applied), Ok(()));
    applied.changed.clear();
    assert_eq!(Stored::default().follow(&mut machine, &applied), Err(Key::Rider(rider)));
}
