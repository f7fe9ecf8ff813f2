//! The commands that send one request. They look up a trip or a booking that is not named.

use super::args::{CancelArgs, CancelTarget, PastTripArgs};
use super::context::CommandContext;
use super::error::CommandError;
use super::{Command, Register, drive, ride, tables};
use crate::commands::client::ride::fetch_cancel_target;
use api::client::{NearbyQuery, Party};
use api::{BookingStatus, TripStatus};
use proto::TripId;

/// Runs a command. Returns what it prints at the end.
pub(super) async fn run(
    context: &CommandContext,
    command: Command,
) -> Result<String, CommandError> {
    let client = &context.client;
    match command {
        Command::Drive(args) => drive::run(context, args).await,
        Command::Ride(args) => ride::run(context, args).await,
        Command::Register(Register::Rider { name, idempotency }) => {
            context.change(client.register_rider(&name), idempotency, tables::rider).await
        }
        Command::Register(Register::Driver { name, details, idempotency }) => {
            let call = client.register_driver(&details.named(&name));
            context.change(call, idempotency, tables::driver).await
        }
        Command::Nearby {
            at,
            radius: radius_m,
            limit,
            within: within_s,
            vehicle: vehicle_type,
        } => {
            let around = NearbyQuery { center: at, radius_m, limit, vehicle_type, within_s };
            context.show(client.nearby(&around), tables::nearby).await
        }
        Command::Quote(args) => {
            let call = client.quote(args.rider, &args.ride());
            context.show(call, tables::quotes).await.map_err(CommandError::repeatable)
        }
        Command::Wallet(command) => Box::pin(super::wallet::run(context, command)).await,
        Command::Receipt(args) => {
            let (party, trip) = resolve_past_trip(context, args).await?;
            context.show(client.receipt(party, trip), tables::receipt).await
        }
        Command::Cancel(args) => cancel(context, args).await,
    }
}

fn missing_party_error() -> CommandError {
    CommandError::Usage("set --rider or --driver".to_owned())
}

fn with_id<T>(found: Option<String>, done: Result<T, CommandError>) -> Result<T, CommandError> {
    match found {
        Some(id) => done.map_err(|error| error.with_id(&id)),
        None => done,
    }
}

/// Returns the party, and the trip that is named or else their last one.
async fn resolve_past_trip(
    context: &CommandContext,
    PastTripArgs { trip, by }: PastTripArgs,
) -> Result<(Party, TripId), CommandError> {
    let party = by.party().ok_or_else(missing_party_error)?;
    if let Some(trip) = trip {
        return Ok((party, trip));
    }
    let trip = last_trip(context, party).await?;
    let none = "there is no recent trip; name an older one by its id";
    let trip = trip.ok_or_else(|| CommandError::Sentence(none.to_owned()))?;
    Ok((party, trip))
}

/// Returns the last trip of a party that was not cancelled. `None` if the first page of their
/// history has none.
async fn last_trip(context: &CommandContext, party: Party) -> Result<Option<TripId>, CommandError> {
    let client = &context.client;
    let driver = match party {
        Party::Driver(driver) => driver,
        Party::Rider(rider) => {
            let page = context.request(client.recent_bookings(rider)).await?;
            let mut kept = page.bookings.iter().filter(|it| it.status != BookingStatus::Cancelled);
            return Ok(kept.find_map(|kept| kept.trip_id));
        }
    };
    // A trip enters the driver's history when the driver is released, a moment after its end.
    let current = context.request(client.driver(driver)).await?.current_trip_id;
    if current.is_some() {
        return Ok(current);
    }
    let page = context.request(client.past_trips(driver, None)).await?;
    let kept = page.bookings.iter().find(|it| it.status != TripStatus::Cancelled);
    Ok(kept.map(|kept| kept.trip_id))
}

pub(crate) async fn cancel(
    context: &CommandContext,
    args: CancelArgs,
) -> Result<String, CommandError> {
    let party = args.party();
    let CancelArgs { what, rider, reason, idempotency, .. } = args;
    let (what, found) = match what {
        Some(what) => (what, false),
        None => (fetch_cancel_target(context, party.ok_or_else(missing_party_error)?).await?, true),
    };
    let client = &context.client;
    match (what, party) {
        (CancelTarget::Trip(trip), party) => {
            let done =
                context.change(client.cancel_trip(party, trip, &reason), idempotency, tables::trip);
            with_id(found.then(|| trip.to_string()), done.await)
        }
        (CancelTarget::Booking(booking), Some(Party::Rider(_)) | None) => {
            let call = client.cancel_booking(rider, booking, &reason);
            let done = context.change(call, idempotency, tables::booking);
            with_id(found.then(|| booking.to_string()), done.await)
        }
        (CancelTarget::Booking(_), Some(Party::Driver(_))) => {
            let sentence =
                "a driver cancels no booking, but declines the offer or cancels the trip";
            Err(CommandError::Usage(sentence.to_owned()))
        }
    }
}
