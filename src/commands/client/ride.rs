//! `hansom client ride`: acts as a rider until the ride is over.

use super::args::{BookingArgs, IdempotencyArgs};
use super::context::CommandContext;
use super::error::CommandError;
use super::event_printer::{ClientEvent, EventPrinter, POLL_INTERVAL, steps};
use super::tables::{Milliseconds, format_place, payment};
use crate::commands::client::args::CancelTarget;
use crate::commands::status_name;
use api::client::Party;
use api::{Booking, BookingStatus, OfferStatus, Trip, TripStatus};
use node::print;
use node::startup::shutdown_signal;
use proto::{OfferId, RiderId};
use serde_json::json;
use std::collections::BTreeMap;
use std::pin::pin;

/// The options of `ride`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Examples:
  hansom client ride --name ada --from 40.7585,-73.9850 --to 40.7128,-74.0060
  hansom client ride --name ada --from 40.7585,-73.9850 --to 40.7128,-74.0060 --vehicle suv --seats 5
  hansom client ride --name ada --from 40.7585,-73.9850 --to 40.7128,-74.0060 --share
  hansom client ride --name ada --from 40.7585,-73.9850 --via 40.7484,-73.9857 --to 40.7128,-74.0060

Shows each change with the seconds since the start. Ctrl-C cancels the booking. Exit status: 0 if
the ride was completed, 1 if it was not.")]
pub(super) struct RideArgs {
    /// Name of the rider, who is registered if the name is new.
    #[arg(long)]
    name: String,
    #[command(flatten)]
    new_booking: BookingArgs,
    #[command(flatten)]
    idempotency: IdempotencyArgs,
}

/// What was already printed about a ride.
#[derive(Debug, Default)]
struct PrintedState {
    attempt: u16,
    status: Option<BookingStatus>,
    offers: BTreeMap<OfferId, OfferStatus>,
    steps: u32,
    /// True if the start code was printed.
    code: bool,
}

impl PrintedState {
    /// Returns the changes of a booking since the last call.
    fn new_events(&mut self, booking: &Booking) -> Vec<ClientEvent> {
        let mut news = Vec::new();
        if booking.attempt > self.attempt {
            self.attempt = booking.attempt;
            news.push(ClientEvent {
                event: "attempt",
                about: json!({ "attempt": booking.attempt }),
                text: format!("looks for a driver, attempt {}", booking.attempt),
            });
        }
        for made in &booking.offers {
            if self.offers.insert(made.offer_id, made.status) == Some(made.status) {
                continue;
            }
            let status = status_name(&made.status);
            let driver = made.driver_id.map(|driver| driver.to_string());
            let to = driver.as_ref().map_or("a driver", |driver| driver);
            news.push(ClientEvent {
                event: "offer",
                about: json!({
                    "offer_id": made.offer_id.to_string(), "driver_id": driver,
                    "status": status,
                }),
                text: format!("offer to {to}: {status}"),
            });
        }
        if self.status != Some(booking.status) {
            self.status = Some(booking.status);
            let status = status_name(&booking.status);
            let by = booking
                .cancelled_by
                .map_or(String::new(), |by| format!(" by {}", status_name(&by)));
            news.push(ClientEvent {
                event: "booking",
                about: json!({ "booking_id": booking.booking_id.to_string(), "status": status }),
                text: format!("{} {status}{by}", booking.booking_id),
            });
        }
        news
    }
}

impl PrintedState {
    /// Returns the start code of the trip, once.
    fn code(&mut self, trip: &Trip) -> Option<ClientEvent> {
        let code = trip.otp.as_ref().filter(|_| !self.code)?;
        self.code = true;
        let trip = trip.trip_id;
        Some(ClientEvent {
            event: "code",
            about: json!({ "trip_id": trip.to_string(), "otp": code }),
            text: format!(
                "tell the driver {code}; they send it as `otp` to POST /v1/trips/{trip}/start"
            ),
        })
    }
}

/// Acts as a rider. Returns the summary of the ride.
pub(super) async fn run(context: &CommandContext, args: RideArgs) -> Result<String, CommandError> {
    let printer = EventPrinter::new(context);
    let wanted = args.new_booking.new_booking();
    let registered = context.request(context.client.register_rider(&args.name)).await;
    let rider = registered.map_err(CommandError::repeatable)?.rider_id;
    let call = context.client.book(rider, &wanted);
    let call = match args.idempotency.key {
        Some(key) => call.with_key(key),
        None => call,
    };
    let mut stop = pin!(async {
        shutdown_signal().await;
        print::print_message("cancelling the booking");
    });
    let (booking, is_stopped) = await_response(pin!(context.request(call)), stop.as_mut()).await;
    if is_stopped {
        return Err(cancel_and_report(context, rider).await);
    }
    let booking = booking?;
    let end = tokio::select! {
        end = ride(&printer, rider, &args, booking) => end,
        () = stop => return Err(cancel_and_report(context, rider).await),
    };
    if let Err(trouble) = &end
        && trouble.is_closed_pipe()
    {
        // The reader of the output has gone, so the outcome of the cancellation is not printed.
        let _unread = cancel_current(context, rider).await;
    }
    let (booking, trip) = end?;
    let summary = if context.json {
        json!({ "event": "ended", "status": booking.status }).to_string()
    } else {
        summary(&booking, trip.as_ref())
    };
    if booking.status.is_served() {
        return Ok(summary);
    }
    print::to_stdout(summary)?;
    let expired = booking.status == BookingStatus::RequestExpired;
    let next = if expired { "; hansom client nearby LAT,LNG shows who is there" } else { "" };
    Err(CommandError::Sentence(format!("no ride: {}{next}", status_name(&booking.status))))
}

/// Waits for the response to a request, even if the command is stopped. Returns true if it was. A
/// request that is dropped may still take effect, and then nobody would cancel the booking.
async fn await_response<T>(
    mut request: impl Future<Output = T> + Unpin,
    stop: impl Future<Output = ()>,
) -> (T, bool) {
    tokio::select! {
        biased;
        () = stop => (request.await, true),
        response = &mut request => (response, false),
    }
}

/// Cancels the current booking or trip. Always returns an error, because a cancelled ride is not a
/// success.
async fn cancel_and_report(context: &CommandContext, rider: RiderId) -> CommandError {
    match cancel_current(context, rider).await {
        Ok(what) => CommandError::Sentence(format!("{what} is called off")),
        Err(trouble) => trouble.repeatable(),
    }
}

async fn ride(
    printer: &EventPrinter<'_>,
    rider: RiderId,
    args: &RideArgs,
    booking: Booking,
) -> Result<(Booking, Option<Trip>), CommandError> {
    let client = &printer.context.client;
    let mut id = booking.booking_id;
    printer.print(ClientEvent {
        event: "booked",
        about: json!({ "booking_id": id.to_string(), "rider_id": rider.to_string() }),
        text: format!(
            "{} is {rider}; booked {id} from {} to {}",
            args.name,
            format_place(&booking.pickup),
            format_place(&booking.destination)
        ),
    })?;
    let mut seen = PrintedState { status: Some(booking.status), ..PrintedState::default() };
    let mut trip: Option<Trip> = None;
    loop {
        if let Some(booking) = printer.read_result(client.booking(id).send().await)? {
            let mut news = seen.new_events(&booking);
            let mut over = true;
            if let Some(trip_id) = booking.trip_id {
                if let Some(now) =
                    printer.read_result(client.trip_of(rider, trip_id).send().await)?
                {
                    news.extend(seen.code(&now));
                    let steps = steps(&mut seen.steps, &now);
                    // A trip begins after its booking is assigned, and ends before the booking
                    // does.
                    let at = if booking.status.is_terminal() { 0 } else { news.len() };
                    news.splice(at..at, steps);
                    trip = Some(now);
                }
                over = trip.as_ref().is_some_and(|trip| trip.status.is_over());
            }
            news.into_iter().try_for_each(|news| printer.print(news))?;
            if over && booking.status.is_terminal() {
                let Some(next) = booking.replaced_by else { return Ok((booking, trip)) };
                // The driver cancelled. The ride continues as another booking.
                (id, trip) = (next, None);
                seen = PrintedState {
                    status: Some(BookingStatus::Pending),
                    ..PrintedState::default()
                };
                printer.print(ClientEvent {
                    event: "replaced",
                    about: json!({ "booking_id": id.to_string() }),
                    text: format!("goes on as {id}"),
                })?;
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns a summary of the ride, by the cluster's clocks.
fn summary(booking: &Booking, trip: Option<&Trip>) -> String {
    let when = |status: TripStatus| {
        let step = trip?.transitions.iter().find(|step| step.to == status)?;
        Some(step.at_ms)
    };
    let took = |from: Option<u64>, to: Option<u64>| {
        Some(format!("{:.1} s", Milliseconds(to?.saturating_sub(from?)).seconds()))
    };
    let booked = Some(booking.created_at_ms);
    let assigned = when(TripStatus::DriverAssigned);
    let arrived = when(TripStatus::DriverArrived);
    let started = when(TripStatus::InProgress);
    print::record([
        ("booking", Some(booking.booking_id.to_string())),
        ("status", Some(status_name(&booking.status))),
        ("driver", booking.driver_id.map(|driver| driver.to_string())),
        ("trip", booking.trip_id.map(|trip| trip.to_string())),
        ("offers made", Some(booking.offers.len().to_string())),
        ("driver found after", took(booked, assigned)),
        ("at the pickup after", took(booked, arrived)),
        ("ride took", took(started, when(TripStatus::Completed))),
        ("payment", trip.and_then(payment)),
    ])
}

/// Cancels the current booking or trip of a rider. Returns its id.
pub(in crate::commands::client) async fn cancel_current(
    context: &CommandContext,
    rider: RiderId,
) -> Result<String, CommandError> {
    let party = Party::Rider(rider);
    match fetch_cancel_target(context, party).await? {
        CancelTarget::Trip(trip) => {
            let call = context.client.cancel_trip(party, trip, "");
            context.request(call).await.map(|trip| trip.trip_id.to_string())
        }
        CancelTarget::Booking(booking) => {
            let call = context.client.cancel_booking(rider, booking, "");
            context.request(call).await.map(|booking| booking.booking_id.to_string())
        }
    }
}

/// Returns the current trip or booking of a party.
pub(crate) async fn fetch_cancel_target(
    context: &CommandContext,
    party: Party,
) -> Result<CancelTarget, CommandError> {
    let client = &context.client;
    let rider = match party {
        Party::Driver(_) => {
            return Ok(CancelTarget::Trip(
                context.request(client.active_trip(party)).await?.trip_id,
            ));
        }
        Party::Rider(rider) => rider,
    };
    let none = || CommandError::Sentence("the rider has no booking to cancel".to_owned());
    let booking = context.request(client.rider(rider)).await?.active_booking_id.ok_or_else(none)?;
    let booking = context.request(client.booking(booking)).await?;
    match (booking.status, booking.trip_id) {
        (BookingStatus::Assigned, Some(trip)) => Ok(CancelTarget::Trip(trip)),
        _ => Ok(CancelTarget::Booking(booking.booking_id)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{BookingId, DriverId, Slot, WallMs};

    fn booking(status: &str, attempt: u16, offers: &[(u64, &str)]) -> Booking {
        let slot = Slot(1);
        let at = WallMs(1);
        let offers: Vec<_> = offers
            .iter()
            .map(|(n, status)| {
                json!({
                    "offer_id": OfferId::generate(slot, at, *n).to_string(),
                    "driver_id": DriverId::from_raw(*n).to_string(),
                    "attempt": 1, "rank": 1, "status": status, "distance_m": 30, "eta_sec": 7,
                    "score": 7_000, "created_at_ms": 1_000, "expires_at_ms": 16_000,
                })
            })
            .collect();
        let place = json!({ "lat": 1.0, "lng": 2.0, "address": "" });
        serde_json::from_value(json!({
            "booking_id": BookingId::generate(slot, at, 1).to_string(),
            "rider_id": RiderId::from_raw(1).to_string(),
            "status": status, "attempt": attempt, "pickup": place, "destination": place,
            "vehicle_type": "SEDAN", "seats": 1, "capabilities": [], "offers": offers,
            "estimated_fare_minor": 900, "estimated_distance_m": 4_000, "estimated_duration_sec": 600,
            "currency": "USD", "surge_multiplier": 1.0, "dispatch_attempts": [],
            "created_at_ms": 1_000, "updated_at_ms": 2_000,
        }))
        .unwrap()
    }

    #[test]
    fn each_change_is_printed_once() {
        let mut seen =
            PrintedState { status: Some(BookingStatus::Pending), ..PrintedState::default() };
        let texts = |news: Vec<ClientEvent>| -> Vec<String> {
            news.into_iter().map(|news| format!("{} {}", news.event, news.text)).collect()
        };
        let looks = seen.new_events(&booking("PENDING", 1, &[]));
        assert_eq!(texts(looks), ["attempt looks for a driver, attempt 1"]);
        assert_eq!(seen.new_events(&booking("PENDING", 1, &[])), []);
        let requested = texts(seen.new_events(&booking("PENDING", 1, &[(1, "PENDING")])));
        assert!(requested.len() == 1 && requested[0].ends_with(": PENDING"), "{requested:?}");
        // Between two polls, one driver declined and the next one accepted.
        let both = booking("ASSIGNED", 1, &[(1, "DECLINED"), (2, "ACCEPTED")]);
        let news = texts(seen.new_events(&both));
        assert!(news.len() == 3 && news[0].ends_with("DECLINED"), "{news:?}");
        assert!(news[1].ends_with("ACCEPTED") && news[2].ends_with("ASSIGNED"), "{news:?}");
        assert_eq!(seen.new_events(&both), []);
    }

    #[tokio::test]
    async fn a_request_under_way_gets_its_response_before_the_command_stops() {
        let request = async || {
            tokio::task::yield_now().await;
            7
        };
        assert_eq!(await_response(pin!(request()), std::future::pending()).await, (7, false));
        assert_eq!(await_response(pin!(request()), std::future::ready(())).await, (7, true));
    }

    #[test]
    fn a_summary_shows_the_steps_that_happened() {
        let text = summary(&booking("REQUEST_EXPIRED", 3, &[(1, "EXPIRED")]), None);
        assert!(text.contains("REQUEST_EXPIRED") && text.contains("offers made"), "{text}");
        assert!(!text.contains("found after") && !text.contains("ride took"), "{text}");
    }
}
