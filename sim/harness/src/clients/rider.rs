//! A simulated rider: books at the planned time, polls the booking, and cancels it if no driver is
//! found in time.

use crate::city::Request;
use crate::clients::client::{is_overload, seen};
use crate::clients::constant_load::PollInterval;
use crate::clients::context::ClientContext;
use crate::clients::counters::Counter;
use crate::clients::payments::{CASH, EndedRide, is_debt};
use crate::history::dispatch::{DispatchObservation, Searching};
use crate::history::{ObservedState, Operation, PaymentObservation};
use crate::random::SeededRng;
use crate::rounding::saturating_u32;
use api::client::{Failure, RetryPolicy};
use api::{Booking, BookingStatus, NewBooking, NewQuote, RideQuote};
use jiff::Timestamp;
use proto::record::VehicleType;
use proto::units::MonoMs;
use proto::{BookingId, Code, RiderId};
use std::sync::Arc;
use std::time::Duration;

/// How often a rider tries to book while operators change the price. Nodes with a wrong clock also
/// refuse valid quotes.
const PRICES_MAX: usize = 20;

/// How long a rider's app asks for the outcome of a booking that the rider has given up. It is
/// twice as long as nodes may take to restart, and on a full machine they take 20 s.
const OUTCOME_TIMEOUT_MS: u64 = 60_000;
/// One failed try makes the outcome of such a round unknown, even if all later tries get 429. So
/// the app asks for up to this many rounds, but only while the cluster sheds load.
const OUTCOME_ROUNDS_MAX: usize = 5;

/// How often a rider books again where no region serves them yet: for a hundred seconds.
const BOOKINGS_MAX: usize = 200;
/// The pause before that.
const REBOOK_DELAY: Duration = Duration::from_millis(500);

/// When a rider who changes their mind cancels, in milliseconds after booking.
const CANCELS_AFTER_MS: std::ops::Range<u64> = 100..3_500;

/// How long a rider with [`Habits::cancels_at_end`](super::context::Habits) still waits at the end
/// of a run, in milliseconds. That is long enough for the liveness check.
const WAIT_AT_END_MS: u64 = 6_000;

/// How far ahead the pickup of a ride for later is, in milliseconds. No outage lasts so long, so
/// the time is still valid when a retry succeeds.
const PICKUP_AHEAD_MS: u32 = 90_000;
/// Its search begins within this time after the booking, in milliseconds.
const OPENS_WITHIN_MS: f64 = 5_000.0;

/// How a booking went.
enum RideOutcome {
    /// It has ended, or was refused.
    Ended,
    /// It was lost with its region, or the region does not serve the city yet.
    Lost,
}

/// Runs one rider, from the booking request until the booking has ended. If a region is lost with
/// the booking, the rider books again.
pub(crate) async fn ride(
    context: Arc<ClientContext>,
    rider: RiderId,
    request: Request,
    mut rng: SeededRng,
) {
    for _ in 0..BOOKINGS_MAX {
        match Box::pin(ride_once(&context, rider, request, &mut rng)).await {
            RideOutcome::Ended => return,
            RideOutcome::Lost => {
                context.payments.iter().for_each(|payments| payments.note_lost_ride(rider));
                tokio::time::sleep(REBOOK_DELAY).await;
            }
        }
    }
    context.history.note(Operation::BookingUnsettled { rider });
}

/// Counts a rider for as long as it lives.
struct GaugeGuard<'a>(&'a Counter);

impl<'a> GaugeGuard<'a> {
    fn new(count: &'a Counter) -> Self {
        count.inc();
        Self(count)
    }
}

impl Drop for GaugeGuard<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}

async fn ride_once(
    context: &ClientContext,
    rider: RiderId,
    request: Request,
    rng: &mut SeededRng,
) -> RideOutcome {
    let ClientContext {
        client, counters, habits, history, poll_interval, city_clock, region, ..
    } = context;
    let mut counted = GaugeGuard::new(&counters.searching);
    let began = client.mono();
    let patience = city_clock.to_wall_duration(habits.patience_ms);
    let mut gives_up_ms = u64::try_from(patience.as_millis()).unwrap_or(u64::MAX);
    let new_booking = choose_ride(context, rider, request, rng);
    let cancels_at_end = habits.cancels_at_end || new_booking.by_staff;
    let is_for_later = new_booking.pickup_at.is_some();
    let ignores_debt = new_booking.by_staff && new_booking.payment_method.as_deref() == Some(CASH);
    let note_exemption = |booking| {
        if ignores_debt {
            history.note(Operation::Payment(PaymentObservation::DebtIgnored { booking }));
        }
    };
    let mut booking = match book(context, rider, new_booking, gives_up_ms, began, rng).await {
        Ok(booking) => booking,
        Err(ride) => return ride,
    };
    note_exemption(booking);
    let booked_at = client.mono();
    let mut cancels_after = rng.chance(habits.rider_cancels).then(|| rng.ms(CANCELS_AFTER_MS));
    let booked_in = region.number();
    let mut missing_since = None;
    let mut pause = poll_interval.next(None, city_clock, rng);
    let mut assigned = false;
    let mut replaced = Vec::new();
    let mut wait_ended = None;
    loop {
        if cancels_at_end && *context.winding_down.borrow() {
            gives_up_ms = gives_up_ms.min(client.mono().since(began) + WAIT_AT_END_MS);
        }
        let left_ms = gives_up_ms.saturating_sub(client.mono().since(began));
        let left = Duration::from_millis(left_ms).max(Duration::from_millis(10));
        tokio::time::sleep(if assigned { pause } else { pause.min(left) }).await;
        pause = poll_interval.next(Some(pause), city_clock, rng);
        let sent_ms = history.now_ms();
        let now = match poll_booking(context, booking, rng).await {
            PollResult::Is(now) => now,
            PollResult::NoResponse => continue,
            // The region was lost. If the booking had a driver, their phone brings the ride back.
            // The next region has a copy of a ride for later.
            PollResult::Gone if region.number() != booked_in => {
                let now = client.mono();
                if missing_since.is_none() {
                    pause = PollInterval::after_cancellation(pause);
                }
                // Real riders wait for a minute, which is longer than any silence here.
                if region.has_silent_driver(booking) {
                    missing_since = Some(now);
                }
                let waited_ms = now.since(*missing_since.get_or_insert(now));
                let timeout_ms = region.restore_timeout_ms() + habits.moves_within_ms;
                if !region.has_driver(booking) && !is_for_later || waited_ms >= timeout_ms {
                    return RideOutcome::Lost;
                }
                continue;
            }
            // The booking was acknowledged, but is missing. The checker reports this.
            PollResult::Gone => return RideOutcome::Ended,
        };
        note_search(context, &now, &replaced, sent_ms);
        let is_offered = !now.offers.is_empty();
        if (is_offered || now.status.is_terminal()) && wait_ended.replace(booking) != Some(booking)
        {
            history.note_dispatch(DispatchObservation::WaitEnded { booking, is_offered });
        }
        if let Some(next) = now.replaced_by {
            // The driver cancelled, and the cluster searches again for this rider.
            booking = next;
            note_exemption(booking);
            replaced.push(*now);
            history.note(Operation::BookingAcked {
                booking,
                rider,
                sent_ms: history.ms(booked_at),
            });
            continue;
        }
        if now.status.is_terminal() {
            drop(counted);
            counters.ended.inc();
            if let (Some(payments), Some(trip)) = (&context.payments, now.trip_id) {
                let next = NewBooking::sedan(request.pickup, request.dropoff);
                let ride = EndedRide { next: &next, is_raced: context.races_for_bills() };
                payments.follow_ride_payment(rider, trip, ride, rng).await;
            }
            return RideOutcome::Ended;
        }
        assigned = now.status == BookingStatus::Assigned;
        counted = GaugeGuard::new(if assigned { &counters.riding } else { &counters.searching });
        if assigned {
            pause = poll_interval.served(pause, habits.riding_poll).max(region.poll_pause());
        }
        let waited = Duration::from_millis(client.mono().since(booked_at));
        // A rider who may not cancel yet stays. Otherwise all of them would cancel at the move.
        let cancels =
            cancels_after.take_if(|after| *after <= waited).filter(|_| context.may_cancel());
        if cancels.is_some() || !assigned && client.mono().since(began) >= gives_up_ms {
            // The booking is cancelled, has ended before, or gets a driver at this moment. The next
            // poll shows which.
            cancel_ride(context, rider, booking, rng).await;
            pause = PollInterval::after_cancellation(pause);
        }
    }
}

/// Notes a response if it shows that the booking waits for an offer, or for a driver to answer one.
fn note_search(context: &ClientContext, booking: &Booking, replaced: &[Booking], sent_ms: u64) {
    if let Some(search) = Searching::of(booking, replaced, sent_ms) {
        context.history.note_dispatch(DispatchObservation::Searching(search));
    } else if booking.status == BookingStatus::Pending {
        let drivers = booking.offers.iter().filter_map(|offer| offer.driver_id).collect();
        let booking = booking.booking_id;
        context.history.note_dispatch(DispatchObservation::OfferPending {
            booking,
            drivers,
            sent_ms,
        });
    }
}

/// Chooses what a rider books.
fn choose_ride(
    context: &ClientContext,
    rider: RiderId,
    request: Request,
    rng: &mut SeededRng,
) -> NewBooking {
    let mut new_booking = NewBooking::sedan(request.pickup, request.dropoff);
    let address = |place| {
        Some(context.roads.roads()?.name_of(place, roads::AddressOrder::default())?.name.into())
    };
    new_booking.pickup.address = address(request.pickup);
    new_booking.destination =
        Some(api::NewPlace { address: address(request.dropoff), ..request.dropoff.into() });
    new_booking.payment_method =
        context.payments.as_ref().and_then(|it| it.choose_method(rider, rng));
    // The place decides, so that a run with tips draws the same random numbers as one without.
    new_booking.tip_minor =
        (context.habits.tips && request.pickup.to_e7().0 % 3 == 0).then_some(100);
    if context.habits.sharing > 0.0 && rng.chance(context.habits.sharing) {
        (new_booking.share, new_booking.seats) = (true, 1 + u8::from(rng.chance(0.25)));
    } else if context.habits.desk_bookings > 0.0 && rng.chance(context.habits.desk_bookings) {
        new_booking.by_staff = true;
        new_booking.tip_minor = None;
        if !*context.winding_down.borrow() && rng.chance(0.5) {
            let pickup_ms = context.city_clock.wall().0 + u64::from(PICKUP_AHEAD_MS);
            let pickup_at = Timestamp::UNIX_EPOCH + Duration::from_millis(pickup_ms);
            let opens_in_ms = saturating_u32(rng.between(0.0, OPENS_WITHIN_MS));
            new_booking.pickup_at = Some(pickup_at.to_string());
            new_booking.lead_ms = Some(PICKUP_AHEAD_MS - opens_in_ms);
        }
    }
    new_booking
}

async fn book(
    context: &ClientContext,
    rider: RiderId,
    mut new_booking: NewBooking,
    gives_up_ms: u64,
    requested: MonoMs,
    rng: &mut SeededRng,
) -> Result<BookingId, RideOutcome> {
    let region = context.region.number();
    let mut shown = None;
    // A ride for later has no surge.
    let mut needs_quote = context.habits.quotes_first && new_booking.pickup_at.is_none();
    for left in (0..PRICES_MAX).rev() {
        if std::mem::take(&mut needs_quote)
            && let Some(RideQuote { quote, surge, .. }) =
                request_quote(context, rider, &new_booking, gives_up_ms, rng).await
        {
            new_booking.quote = Some(quote);
            shown = Some(surge);
        }
        let call = context.client.api.book(rider, &new_booking).within_ms(gives_up_ms);
        let name = call.name();
        let called_ms = context.history.now_ms();
        let mut response = context.client.send(call, rng).await;
        let mut refusals = None;
        for _ in 0..OUTCOME_ROUNDS_MAX {
            let Err(failure @ Failure::OutcomeUnknown(unknown)) = &response else { break };
            let refusals_now = context.counters.outcomes().get("429 OVERLOADED").copied();
            let has_timed_out = refusals.replace(refusals_now) == Some(refusals_now);
            if is_overload(failure) || has_timed_out || context.region.number() != region {
                break;
            }
            // The rider's patience is over, but their app must learn whether there is a booking.
            let again = context.client.api.book(rider, &new_booking).with_key(unknown.key);
            let again = again.within_ms(OUTCOME_TIMEOUT_MS);
            response = context.client.send_keyed(again).await;
        }
        let failure = match response {
            Ok(booked) => {
                context.counters.booked.inc();
                let booking = booked.booking_id;
                let sent_ms = context.history.ms(requested);
                context.history.note(Operation::BookingAcked { booking, rider, sent_ms });
                note_search(context, &booked, &[], called_ms);
                if let Some(shown) = shown {
                    context.history.note(Operation::priced(
                        booking,
                        shown,
                        booked.surge_multiplier,
                    ));
                }
                return Ok(booking);
            }
            Err(failure) => failure,
        };
        if left > 0
            && is_debt(&failure)
            && let Some(payments) = &context.payments
        {
            // An earlier payment failed after the rider had stopped following it, or too many bills
            // wait.
            payments.pay_debts(rider, rng).await;
            continue;
        }
        if left > 0 && failure.is(Code::PriceChanged) {
            needs_quote = true;
            continue;
        }
        let unknown = matches!(failure, Failure::OutcomeUnknown(_));
        let moved = unknown && context.region.number() != region;
        // After a move, the last ride may have come back in the meantime.
        let is_back = failure.is(Code::RiderBusy) && context.region.has_changed();
        if failure.is(Code::WrongRegion) || moved || is_back {
            return Err(RideOutcome::Lost);
        }
        context.history.note(seen(name, &failure));
        if is_debt(&failure) || is_overload(&failure) {
            return Err(RideOutcome::Ended);
        }
        break;
    }
    context.history.note(Operation::BookingUnsettled { rider });
    Err(RideOutcome::Ended)
}

/// Requests a quote. The rider then books at this price.
async fn request_quote(
    context: &ClientContext,
    rider: RiderId,
    booking: &NewBooking,
    gives_up_ms: u64,
    rng: &mut SeededRng,
) -> Option<RideQuote> {
    let NewBooking { pickup, destination, seats, share, .. } = booking.clone();
    let ride = NewQuote { seats, share, ..NewQuote::direct(pickup, destination?) };
    let call = context.client.api.quote(rider, &ride).within_ms(gives_up_ms);
    let quotes = context.client.send(call, rng).await.ok()?;
    tokio::time::sleep(rng.ms(0..context.habits.reads_price_ms + 1)).await;
    quotes.rides.into_iter().find(|ride| ride.vehicle_type == VehicleType::SEDAN)
}

/// The result of polling a booking.
enum PollResult {
    Is(Box<Booking>),
    NoResponse,
    Gone,
}

async fn poll_booking(
    context: &ClientContext,
    booking: BookingId,
    rng: &mut SeededRng,
) -> PollResult {
    let sent_ms = context.history.now_ms();
    // The usual time limit is enough, because the rider polls again anyway.
    let call = context.client.api.booking(booking).within_ms(RetryPolicy::default().timeout_ms);
    match context.client.send(call, rng).await {
        Ok(now) => {
            context.history.note(Operation::Shown(ObservedState::booking(
                sent_ms,
                booking,
                &(&now).into(),
            )));
            PollResult::Is(Box::new(now))
        }
        Err(Failure::Refused(_) | Failure::Unreadable(_)) => PollResult::Gone,
        Err(Failure::OutcomeUnknown(_)) => PollResult::NoResponse,
    }
}

async fn cancel_ride(
    context: &ClientContext,
    rider: RiderId,
    booking: BookingId,
    rng: &mut SeededRng,
) {
    let call = context.client.api.cancel_booking(rider, booking, "no driver in time");
    context.history.note(Operation::CancelRequested { booking });
    let sent_ms = context.history.now_ms();
    let Ok(now) = context.client.send(call, rng).await else { return };
    context.history.note(Operation::Shown(ObservedState::booking(
        sent_ms,
        booking,
        &(&now).into(),
    )));
    if now.status == BookingStatus::Cancelled {
        context.history.note(Operation::CancelAcked { booking });
    }
}
