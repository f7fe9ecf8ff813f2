//! The codes of refusals at each feature level.

use domain::machine::{Machine, system};
use proto::machine::{Level, StateMachine};
use proto::record::command::{BookingChanges, Command, Idempotency, Outcome, Proposal};
use proto::{Code, WallMs, codec};
use samples::{ada, booking_id, create_booking, register_rider};

#[test]
fn a_new_code_is_returned_and_stored_only_from_level_2() {
    let mut machine = Machine::default();
    let booking = booking_id(1);
    for command in [
        register_rider(samples::rider(ada(), "ada")),
        create_booking(booking, ada(), samples::terms()),
    ] {
        machine.apply(WallMs(0), Level::FIRST, &system(command));
    }
    let mut tip_too_much = |level, key| {
        let changes = BookingChanges { tip_minor: Some(Some(u32::MAX)), ..Default::default() };
        let command =
            Command::ChangeBooking { booking, rider: Some(ada()), changes: Box::new(changes) };
        let proposal = Proposal::new(Some(Idempotency { key, body: 0, version: None }), command);
        let applied = machine.apply(WallMs(1), level, &codec::encode(&proposal));
        codec::decode::<Outcome>(&applied.outcome).unwrap().unwrap_err()
    };
    assert_eq!(tip_too_much(Level::FIRST, 1), Code::BadRequest);
    assert_eq!(tip_too_much(Level::SECOND, 1), Code::BadRequest, "a retry gets the stored code");
    assert_eq!(tip_too_much(Level::SECOND, 2), Code::InvalidTip);
}
