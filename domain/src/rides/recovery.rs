//! Finds the rides that `hansom ledger unsafe-recover` has torn.
//!
//! Each step of the saga is repeated until the other partition has acknowledged it. If that
//! partition continues from a replica that lagged, it forgets the step, and nobody repeats it.
//!
//! | lost | consequence | remedy |
//! |---|---|---|
//! | the trip's creation | nothing frees the driver | [`repair_job`] |
//! | the driver's release | the driver stays bound and unpaid | [`repair_job`] |
//! | the trip's end, or the driver's acceptance | the driver seems free | [`lacks_driver`] lists the trip |

use super::{booking, trip};
use proto::record::command::Command;
use proto::record::payments::{Earning, Payment, PaymentState};
use proto::record::rides::driver::Job;
use proto::record::{Driver, Key, Rider, Trip};
use proto::{PaymentId, codec};
use serde::de::DeserializeOwned;

/// Returns the commands that end a job which nothing else would end. They are for the driver's
/// partition. `read` returns a live or archived record of any partition.
pub fn repair_job(job: &Job, read: impl Fn(Key) -> Option<Vec<u8>>) -> Vec<Command> {
    let offer = &job.offer;
    // The driver's partition may also have lost the booking's confirmation.
    let assigned = || booking::trip_of_offer(&decode(read(Key::Booking(offer.booking)))?, offer.id);
    let Some(id) = job.trip().or_else(assigned) else { return Vec::new() };
    let release = |ended| Command::Release {
        driver: offer.driver,
        offer: offer.id,
        ended,
        with_strike: false,
    };
    let Some(trip) = decode::<Trip>(read(Key::Trip(id))) else {
        // Without an end, the driver's phone can still bring the trip back.
        return vec![release(None)];
    };
    if !trip.state.is_over() || trip.release_due {
        return Vec::new();
    }
    let mut commands = vec![release(Some(trip::ended(&trip)))];
    // The release holds the earnings, and the message that lowers or ends the hold may be lost too.
    if let Some(payment) = decode::<Payment>(read(Key::Payment(PaymentId::of(id)))) {
        let payer = decode::<Rider>(read(Key::Rider(payment.payer)));
        let mut overdrafts = payer.iter().flat_map(|payer| &payer.wallet.overdrawn);
        let is_collected =
            payment.state == PaymentState::Paid && !overdrafts.any(|it| it.payment == payment.id);
        let earning = Earning { is_collected, ..payment.earning() };
        commands.push(Command::ApplyEarning { earning });
    }
    commands
}

/// Returns true if a trip is under way, but its driver is not reserved for it.
pub fn lacks_driver(trip: &Trip, driver: Option<&Driver>) -> bool {
    let job = driver.and_then(|driver| driver.job(trip.offer));
    !trip.state.is_over() && job.is_none_or(Job::is_offered)
}

fn decode<T: DeserializeOwned>(bytes: Option<Vec<u8>>) -> Option<T> {
    codec::decode(&bytes?).ok()
}
