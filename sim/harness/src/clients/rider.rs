//! A simulated rider: books at the planned time, polls the booking, and cancels it if no driver is
//! found in time.

use crate::city::Request;
use crate::clients::client::{is_overload, seen};
use crate::clients::constant_load::PollInterval;
use crate::clients::context::ClientContext;
use crate::clients::payments::{Payments, is_debt};
use crate::history::{Shown, What};
use crate::random::SeededRng;
use api::client::{Failure, RetryPolicy};
use api::{BookingStatus, NewBooking, NewQuote, RideQuote};
use proto::record::VehicleType;
use proto::units::MonoMs;
use proto::{BookingId, Code, RiderId, TripId};
use std::sync::Arc;
use std::time::Duration;

/// How often a rider tries to book while operators change the price.
const PRICES_MAX: usize = 5;

/// How long a rider's app asks for the outcome of a booking that the rider has given up. It is
/// twice as long as nodes may take to restart, and on a full machine they take 20 s.
const OUTCOME_WITHIN_MS: u64 = 60_000;

/// How often a rider books again where no region serves them yet: for a hundred seconds.
const BOOKINGS_MAX: usize = 200;
/// The pause before that.
const BOOK_AGAIN_AFTER: Duration = Duration::from_millis(500);

/// How a booking went.
enum Ride {
    /// It has ended, or was refused.
    Ended,
    /// It was lost with its region, or the region does not serve the city yet.
    Lost,
}

/// Runs one rider, from the booking request until the booking has ended. If a region is lost with
/// the booking, the rider books again.
pub(crate) async fn ride(
    world: Arc<ClientContext>,
    rider: RiderId,
    request: Request,
    mut dice: SeededRng,
) {
    for _ in 0..BOOKINGS_MAX {
        match Box::pin(ride_once(&world, rider, request, &mut dice)).await {
            Ride::Ended => return,
            Ride::Lost => tokio::time::sleep(BOOK_AGAIN_AFTER).await,
        }
    }
    world.history.note(What::BookingUnsettled { rider });
}

async fn ride_once(
    world: &ClientContext,
    rider: RiderId,
    request: Request,
    dice: &mut SeededRng,
) -> Ride {
    let asked = world.client.mono();
    let patience = world.pace.wall_of(world.habits.patience_ms);
    let gives_up_ms = u64::try_from(patience.as_millis()).unwrap_or(u64::MAX);
    let wish = (request, gives_up_ms);
    let booking = match book(world, rider, wish, asked, dice).await {
        Ok(booking) => booking,
        Err(ride) => return ride,
    };
    let region = world.region.number();
    let mut missing_since = None;
    let mut pause = world.looks.next(None, &world.pace, dice);
    let mut assigned = false;
    loop {
        let left_ms = gives_up_ms.saturating_sub(world.client.mono().since(asked));
        let left = Duration::from_millis(left_ms).max(Duration::from_millis(10));
        tokio::time::sleep(if assigned { pause } else { pause.min(left) }).await;
        pause = world.looks.next(Some(pause), &world.pace, dice);
        let (status, trip) = match look(world, booking, dice).await {
            Look::Is(status, trip) => (status, trip),
            Look::NoAnswer => continue,
            // The region was lost. If the booking had a driver, their phone brings the ride back.
            Look::Gone if world.region.number() != region => {
                let now = world.client.mono();
                if missing_since.is_none() {
                    pause = PollInterval::soon(pause);
                }
                let waited_ms = now.since(*missing_since.get_or_insert(now));
                if !world.region.has_driver(booking)
                    || waited_ms >= world.region.appears_within_ms()
                {
                    return Ride::Lost;
                }
                continue;
            }
            // The booking was acknowledged, but is missing. The checker reports this.
            Look::Gone => return Ride::Ended,
        };
        if status.is_terminal() {
            world.tally.ended.up();
            if let (Some(payments), Some(trip)) = (&world.payments, trip) {
                let next = NewBooking::sedan(request.pickup, request.dropoff);
                payments.after_ride(rider, trip, &next, dice).await;
            }
            return Ride::Ended;
        }
        assigned = matches!(status, BookingStatus::Assigned | BookingStatus::Promised);
        if assigned {
            pause = world.looks.served(pause).max(world.region.poll_pause());
        }
        if !assigned && world.client.mono().since(asked) >= gives_up_ms {
            // The booking is cancelled, has ended before, or gets a driver at this moment. The next
            // poll shows which.
            call_off(world, rider, booking, dice).await;
            pause = PollInterval::soon(pause);
        }
    }
}

async fn book(
    world: &ClientContext,
    rider: RiderId,
    (request, gives_up_ms): (Request, u64),
    asked: MonoMs,
    dice: &mut SeededRng,
) -> Result<BookingId, Ride> {
    let region = world.region.number();
    let mut wish = NewBooking::sedan(request.pickup, request.dropoff);
    wish.payment_method = world.payments.as_ref().and_then(|_| Payments::method(dice));
    let mut shown = None;
    for left in (0..PRICES_MAX).rev() {
        let call = world.client.api.book(rider, &wish).within_ms(gives_up_ms);
        let name = call.name();
        let mut answer = world.client.ask(call, dice).await;
        if let Err(failure @ Failure::OutcomeUnknown(unknown)) = &answer
            && !is_overload(failure)
            && world.region.number() == region
        {
            // The rider's patience is over, but their app must learn whether there is a booking.
            let again = world.client.api.book(rider, &wish).keyed(unknown.key);
            let again = again.within_ms(OUTCOME_WITHIN_MS);
            answer = world.client.ask_as_keyed(again).await;
        }
        let failure = match answer {
            Ok(booked) => {
                world.tally.booked.up();
                let booking = booked.booking_id;
                let asked_ms = world.history.ms(asked);
                world.history.note(What::BookingAcked { booking, rider, asked_ms });
                if let Some(shown) = shown {
                    world.history.note(What::priced(booking, shown, booked.surge_multiplier));
                }
                return Ok(booking);
            }
            Err(failure) => failure,
        };
        if left > 0
            && is_debt(&failure)
            && let Some(payments) = &world.payments
        {
            // An earlier payment failed after the rider had stopped following it.
            payments.pay_debts(rider, dice).await;
            continue;
        }
        if left > 0
            && failure.is(Code::PriceChanged)
            && let Some(RideQuote { quote, surge, .. }) =
                price(world, rider, (request, gives_up_ms), dice).await
        {
            wish.quote = Some(quote);
            shown = Some(surge);
            continue;
        }
        let unknown = matches!(failure, Failure::OutcomeUnknown(_));
        let moved = unknown && world.region.number() != region;
        // After a move, the last ride may have come back in the meantime.
        let is_back = failure.is(Code::RiderBusy) && world.region.has_changed();
        if failure.is(Code::WrongRegion) || moved || is_back {
            return Err(Ride::Lost);
        }
        world.history.note(seen(name, &failure));
        if is_debt(&failure) || is_overload(&failure) {
            return Err(Ride::Ended);
        }
        break;
    }
    world.history.note(What::BookingUnsettled { rider });
    Err(Ride::Ended)
}

/// Asks for the price of a ride, because it has surge. The rider then books at this price.
async fn price(
    world: &ClientContext,
    rider: RiderId,
    (request, gives_up_ms): (Request, u64),
    dice: &mut SeededRng,
) -> Option<RideQuote> {
    let pickup = request.pickup.into();
    let destination = request.dropoff.into();
    let ride = NewQuote { pickup, destination, seats: 1, capabilities: Vec::new() };
    let call = world.client.api.quote(rider, &ride).within_ms(gives_up_ms);
    let quotes = world.client.ask(call, dice).await.ok()?;
    quotes.rides.into_iter().find(|ride| ride.vehicle_type == VehicleType::Sedan)
}

/// The result of polling a booking.
enum Look {
    Is(BookingStatus, Option<TripId>),
    NoAnswer,
    Gone,
}

async fn look(world: &ClientContext, booking: BookingId, dice: &mut SeededRng) -> Look {
    let asked_ms = world.history.now_ms();
    // The usual time limit is enough, because the rider polls again anyway.
    let call = world.client.api.booking(booking).within_ms(RetryPolicy::default().within_ms);
    match world.client.ask(call, dice).await {
        Ok(now) => {
            world.history.note(What::Shown(Shown::booking(asked_ms, booking, &(&now).into())));
            Look::Is(now.status, now.trip_id)
        }
        Err(Failure::Refused(_) | Failure::Unreadable(_)) => Look::Gone,
        Err(Failure::OutcomeUnknown(_)) => Look::NoAnswer,
    }
}

async fn call_off(world: &ClientContext, rider: RiderId, booking: BookingId, dice: &mut SeededRng) {
    let call = world.client.api.cancel_booking(rider, booking, "no driver in time");
    world.history.note(What::CancelAsked { booking });
    let asked_ms = world.history.now_ms();
    let Ok(now) = world.client.ask(call, dice).await else { return };
    world.history.note(What::Shown(Shown::booking(asked_ms, booking, &(&now).into())));
    if now.status == BookingStatus::Cancelled {
        world.history.note(What::CancelAcked { booking });
    }
}
