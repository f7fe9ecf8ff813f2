//! The commands that send one request. They look up a trip or an offer that is not named.

use super::args::{
    CancelArgs, CancelTarget, CashArgs, DriverArgs, EndArgs, Freshness, IdempotencyArgs,
    PastTripArgs, PauseArgs, RateArgs, RerouteArgs, ResponseArgs, RiderArgs, StartArgs, StepArgs,
};
use super::context::CommandContext;
use super::error::CommandError;
use super::{Command, Register, drive, ride, tables};
use crate::commands::client::ride::fetch_cancel_target;
use api::client::{Call, Client, Failure, NearbyQuery, Party};
use api::{
    Booking, BookingStatus, DriverMeta, DriverStatus, Fix, NewPlace, NewRoute, Offers, PastTrip,
    Trip, TripEnd, TripStatus,
};
use node::print;
use proto::units::Clock as _;
use proto::{Code, DriverId, OfferId, TripId, WallMs};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::time::Duration;

/// The pause between two polls for an offer.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The number of these polls between two checks whether searches find the driver.
const POLLS_PER_CHECK: u32 = 10;
/// How long such a check may take, in milliseconds.
const CHECK_TIMEOUT_MS: u64 = 1_000;
/// How long searches use a position, in milliseconds. This is the default of `fresh_ms` in the
/// policy, which drivers can't read.
const POSITION_TTL_MS: u64 = 10_000;

/// Runs a command. Returns what it prints at the end.
#[expect(clippy::too_many_lines, reason = "a table of all commands")]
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
        Command::Online(DriverArgs { driver, idempotency }) => {
            context.change(client.go_online(driver), idempotency, tables::driver).await
        }
        Command::Offline(DriverArgs { driver, idempotency }) => {
            context.change(client.go_offline(driver), idempotency, tables::driver).await
        }
        Command::Ping { driver, at } => {
            let fix = Fix::at(at, context.clock.wall());
            context.show(client.ping(driver, fix), tables::counts).await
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
        Command::Book { rider, booking, idempotency } => {
            let call = client.book(rider, &booking.new_booking());
            context.change(call, idempotency, tables::booking).await
        }
        Command::Offers { driver, wait } => list_offers(context, driver, wait).await,
        Command::Accept(args) => {
            let (call, idempotency, found) = respond(context, args, Client::accept).await?;
            with_id(found, context.change(call, idempotency, tables::trip).await)
        }
        Command::Decline(args) => {
            let (call, idempotency, found) = respond(context, args, Client::decline).await?;
            with_id(found, context.change(call, idempotency, tables::driver).await)
        }
        Command::Arrive(args) => step(context, args, Client::arrive).await,
        Command::Start(StartArgs { step: args, otp }) => {
            step(context, args, |client, driver, trip| client.start(driver, trip, otp.as_deref()))
                .await
        }
        Command::Pause(PauseArgs { step: args, stop: None }) => {
            step(context, args, Client::pause).await
        }
        Command::Pause(PauseArgs { step: args, stop: Some(stop) }) => {
            step(context, args, |client, driver, trip| client.reach_stop(driver, trip, stop)).await
        }
        Command::NoShow(args) => step(context, args, Client::no_show).await,
        Command::Undeliverable(args) => step(context, args, Client::undeliverable).await,
        Command::Reroute(args) => reroute(context, args).await,
        Command::Itinerary { driver } => {
            context.show(client.itinerary(driver), tables::itinerary).await
        }
        Command::Resume(args) => step(context, args, Client::resume).await,
        Command::End(EndArgs { step: args, odometer, otp, reference }) => {
            let (otp, reference) = (otp.map(Into::into), reference.map(Into::into));
            let end = TripEnd { odometer_km: odometer, otp, reference, ..TripEnd::default() };
            step(context, args, |client, driver, trip| client.end_with(driver, trip, &end)).await
        }
        Command::Cash(CashArgs { step: args, unpaid }) => {
            step(context, args, |client, driver, trip| client.report_cash(driver, trip, !unpaid))
                .await
        }
        Command::Wallet(command) => Box::pin(super::wallet::run(context, command)).await,
        Command::Receipt(args) => {
            let (party, trip, _) = resolve_past_trip(context, args).await?;
            context.show(client.receipt(party, trip), tables::receipt).await
        }
        Command::Rate(RateArgs { ridden: args, stars, idempotency }) => {
            let (party, trip, found) = resolve_past_trip(context, args).await?;
            let call = client.rate(party, trip, stars);
            with_id(found, context.change(call, idempotency, tables::rating).await)
        }
        Command::Cancel(args) => cancel(context, args).await,
        Command::Booking { booking, freshness } => {
            context
                .show(read_with_freshness(client.booking(booking), freshness), tables::booking)
                .await
        }
        Command::Trip { trip, freshness } => {
            context.show(read_with_freshness(client.trip(trip), freshness), tables::trip).await
        }
        Command::Rider(RiderArgs { rider, freshness }) => {
            context.show(read_with_freshness(client.rider(rider), freshness), tables::rider).await
        }
        Command::Driver { driver, freshness } => {
            context
                .show(read_with_freshness(client.driver(driver), freshness), tables::driver)
                .await
        }
        Command::History(args) => match args.party() {
            Some(Party::Rider(rider)) => {
                let page = |cursor: Option<&str>| client.bookings(rider, cursor).read_as();
                let all = context.pages("bookings", page).await?;
                context.format_response(all, |all: &Vec<Booking>, now| tables::bookings(all, now))
            }
            Some(Party::Driver(driver)) => {
                let page = |cursor: Option<&str>| client.past_trips(driver, cursor).read_as();
                let all = context.pages("bookings", page).await?;
                context.format_response(all, |all: &Vec<PastTrip>, now| {
                    tables::format_past_trips(all, now)
                })
            }
            None => Err(missing_party_error()),
        },
    }
}

async fn reroute(
    context: &CommandContext,
    RerouteArgs { rider, via, to }: RerouteArgs,
) -> Result<String, CommandError> {
    let trip = context.request(context.client.active_trip(Party::Rider(rider))).await?;
    let route = NewRoute {
        stops: via.into_iter().map(Into::into).collect(),
        destination: to.map_or(trip.destination.into(), NewPlace::from),
        stops_version: trip.stops_version,
    };
    context.show(context.client.reroute(rider, trip.trip_id, &route), tables::trip).await
}

fn missing_party_error() -> CommandError {
    CommandError::Usage("set --rider or --driver".to_owned())
}

fn read_with_freshness<T: DeserializeOwned + Send>(
    call: Call<'_, T>,
    Freshness { stale_ok }: Freshness,
) -> Call<'_, T> {
    if stale_ok { call.stale_ok() } else { call }
}

fn with_id<T>(found: Option<String>, done: Result<T, CommandError>) -> Result<T, CommandError> {
    match found {
        Some(id) => done.map_err(|error| error.with_id(&id)),
        None => done,
    }
}

async fn list_offers(
    context: &CommandContext,
    driver: DriverId,
    wait: bool,
) -> Result<String, CommandError> {
    let mut polls: u32 = 0;
    let mut printed: Option<String> = None;
    loop {
        let response: Value = context.request(context.client.offers(driver).read_as()).await?;
        let none = response["offers"].as_array().is_none_or(Vec::is_empty);
        if !(none && wait) {
            let why = if none && !context.json {
                diagnose_unmatched(context, driver).await
            } else {
                None
            };
            let why = why.map_or(String::new(), |why| format!("\n{why}"));
            let table = |offers: &Offers, now| match offers.offers.is_empty() {
                true => format!("the driver has no open offer; --wait waits for one{why}"),
                false => tables::offers(offers, now),
            };
            return context.format_response(response, table);
        }
        if polls.is_multiple_of(POLLS_PER_CHECK) {
            let why = diagnose_unmatched(context, driver).await;
            if let Some(why) = why.as_ref().filter(|why| printed.as_ref() != Some(*why)) {
                print::print_message(why);
            }
            printed = why;
        }
        polls = polls.wrapping_add(1);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns why searches do not find a driver, see [`unmatched_reason`].
async fn diagnose_unmatched(context: &CommandContext, driver: DriverId) -> Option<String> {
    let known = context.client.driver_meta(driver).within_ms(CHECK_TIMEOUT_MS).send().await;
    unmatched_reason(driver, &known, context.clock.wall())
}

/// Returns why searches do not find a driver, and the command that changes it. `None` if they find
/// the driver, if the driver is on a trip, or if the cluster did not respond.
fn unmatched_reason(
    driver: DriverId,
    known: &Result<DriverMeta, Failure>,
    now: WallMs,
) -> Option<String> {
    let is_old = match known {
        Ok(DriverMeta { status: DriverStatus::Offline, .. }) => {
            return Some(format!("the driver is off duty\n  hansom client online {driver}"));
        }
        Ok(DriverMeta { status: DriverStatus::OnTrip, .. }) => false,
        Ok(DriverMeta { status: DriverStatus::Online, last_updated_ms, .. }) => {
            now.since(WallMs(*last_updated_ms)) > POSITION_TTL_MS
        }
        Err(failure) => failure.is(Code::DriverNotSeen),
    };
    is_old.then(|| {
        format!(
            "the driver has sent no position for {} s; by default, searches then ignore them\n  \
             hansom client ping {driver} LAT,LNG sends one",
            POSITION_TTL_MS / 1_000
        )
    })
}

/// Returns the call that responds to an offer, and the offer's id if it was looked up.
async fn respond<'a, T>(
    context: &'a CommandContext,
    ResponseArgs { driver, offer, idempotency }: ResponseArgs,
    call: impl FnOnce(&'a Client, DriverId, OfferId) -> Call<'a, T>,
) -> Result<(Call<'a, T>, IdempotencyArgs, Option<String>), CommandError> {
    if let Some(offer) = offer {
        return Ok((call(&context.client, driver, offer), idempotency, None));
    }
    let pending = context.request(context.client.offers(driver)).await?.offers;
    let none = "the driver has no open offer\n  hansom client offers DRIVER --wait waits for one";
    let offer = pending.first().ok_or_else(|| CommandError::Sentence(none.to_owned()))?.offer_id;
    Ok((call(&context.client, driver, offer), idempotency, Some(offer.to_string())))
}

/// Takes a step of a trip: of the driver's current trip if none is named.
async fn step<'a>(
    context: &'a CommandContext,
    StepArgs { trip, driver, idempotency }: StepArgs,
    call: impl FnOnce(&'a Client, DriverId, TripId) -> Call<'a, Trip>,
) -> Result<String, CommandError> {
    if let Some(trip) = trip {
        return context
            .change(call(&context.client, driver, trip), idempotency, tables::trip)
            .await;
    }
    let trip = context.request(context.client.active_trip(Party::Driver(driver))).await?.trip_id;
    let done = context.change(call(&context.client, driver, trip), idempotency, tables::trip).await;
    done.map_err(|error| error.with_id(&trip))
}

/// Returns the party, the trip that is named or their last one, and its id if it was looked up.
async fn resolve_past_trip(
    context: &CommandContext,
    PastTripArgs { trip, by }: PastTripArgs,
) -> Result<(Party, TripId, Option<String>), CommandError> {
    let party = by.party().ok_or_else(missing_party_error)?;
    if let Some(trip) = trip {
        return Ok((party, trip, None));
    }
    let trip = last_trip(context, party).await?;
    let none =
        "there is no recent trip\n  hansom client history lists older ones; name one by its id";
    let trip = trip.ok_or_else(|| CommandError::Sentence(none.to_owned()))?;
    Ok((party, trip, Some(trip.to_string())))
}

/// Returns the last trip of a party that was not cancelled. `None` if the first page of their
/// history has none.
async fn last_trip(context: &CommandContext, party: Party) -> Result<Option<TripId>, CommandError> {
    let client = &context.client;
    let driver = match party {
        Party::Driver(driver) => driver,
        Party::Rider(rider) => {
            let page = context.request(client.bookings(rider, None)).await?;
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

#[cfg(test)]
mod tests {
    use super::*;
    use api::client::{Reason, Refused};
    use serde_json::json;

    #[test]
    fn a_driver_whom_no_search_finds_learns_the_command_that_changes_it() {
        let driver = DriverId::of_name("dee");
        let at = |status: &str, now_ms: u64| {
            let meta = json!({
                "driver_id": driver.to_string(), "city_id": 1, "status": status,
                "vehicle_type": "SEDAN", "lat": 40.0, "lng": -73.0, "acceptance_rate": null,
                "trip_count_today": 0, "last_updated_ms": 50_000,
            });
            unmatched_reason(driver, &Ok(serde_json::from_value(meta).unwrap()), WallMs(now_ms))
        };
        let refused = |code: Code| {
            let refused = Refused { status: 404, code: Reason::Known(code), detail: String::new() };
            unmatched_reason(driver, &Err(refused.into()), WallMs(0))
        };
        assert_eq!(at("online", 60_000), None);
        assert_eq!(at("on_trip", 90_000), None);
        assert_eq!(refused(Code::Forbidden), None);
        let ping = format!("hansom client ping {driver} LAT,LNG");
        for why in [at("online", 60_001), refused(Code::DriverNotSeen)] {
            assert!(why.as_ref().is_some_and(|why| why.contains(&ping)), "{why:?}");
        }
        let off = at("offline", 60_000).unwrap();
        assert!(off.contains(&format!("hansom client online {driver}")), "{off}");
    }
}
