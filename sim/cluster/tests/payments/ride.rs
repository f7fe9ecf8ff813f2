//! The ride that is paid.

use proto::TripId;
use proto::record::command::Command;
use proto::record::payments::Method;
use samples::{ada, card, create_booking, dee, nth_offer, register, terms_paid_by, trip_id};

pub(crate) fn trip() -> TripId {
    trip_id(1)
}

/// Returns the commands of a ride with a bill, up to its end.
pub(crate) fn ride() -> Vec<Command> {
    let offer = nth_offer(1);
    let mut commands = Vec::from(register(ada(), dee()));
    commands.push(Command::SetCard { rider: ada(), card: Some(card()) });
    commands.push(create_booking(offer.booking, ada(), terms_paid_by(Method::Card, 1_000)));
    commands.extend(samples::ride(&offer, trip()));
    commands
}
