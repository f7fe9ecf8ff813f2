//! A simulated rider: books, polls the booking until it ends, and books again. In a storm, some
//! bookings are cancelled.

use super::{City, Manners, as_booking, id, maybe_id, ms, place, prices, settled, text};
use crate::clients::payments::Payer;
use crate::clients::phone::{LOST, NO_ANSWER, Party, Phone, Refused};
use crate::invariants::converged;
use crate::world::libc_overrides;
use proto::{BookingId, RiderId, TripId};
use serde_json::{Value, json};
use sim_harness::history::{Shown, What};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// Bookings of each rider in a quiet city, one after the other.
pub const RIDES: usize = 2;
/// How often a rider polls their booking.
const LOOK_EVERY: Duration = Duration::from_millis(400);
/// In a storm, the percentage of bookings that the rider cancels, at a random time.
const CALLED_OFF: u32 = 20;

/// Runs a rider until the city closes. In a quiet city, until their last booking ends.
pub async fn ride(city: Rc<City>, n: usize) {
    let mut phone = city.phone(&format!("rider {n}"));
    let name = format!("rider {n}");
    let body = json!({ "name": name, "external_id": name });
    let rider = text(&city.register(&mut phone, "/v1/riders", body).await, "rider_id");
    phone.sign_in(Party::Rider(rider.clone()));
    let me: RiderId = rider.parse().expect("a rider's id");
    let mut payer = Payer::with_card(&city, &mut phone, me, n).await;
    let mut rides = 0;
    loop {
        let over = match city.manners {
            Manners::Quiet => rides == RIDES,
            Manners::Stormy | Manners::Rush => city.is_closing(),
        };
        if over {
            return;
        }
        rides += 1;
        let pause = phone.dice().ms(200..2_500);
        sleep(pause).await;
        let Some(booking) = book(&city, &mut phone, me, &mut payer).await else { return };
        let mut rider = Rider { city: &city, phone: &mut phone, me };
        let trip = rider.follow(booking).await;
        if let (Some(payer), Some(trip)) = (&mut payer, trip) {
            payer.after_ride(&mut phone, trip).await;
        }
    }
}

/// Requests a random ride.
async fn request(city: &City, phone: &mut Phone) -> Result<Value, Refused> {
    if city.plan.office {
        return prices::book(city, phone).await;
    }
    let pickup = place(phone.dice(), 300);
    let destination = place(phone.dice(), 4_000);
    phone.post("/v1/bookings", json!({ "pickup": pickup, "destination": destination })).await
}

async fn book(
    city: &City,
    phone: &mut Phone,
    rider: RiderId,
    payer: &mut Option<Payer>,
) -> Option<BookingId> {
    let mut asked_ms = ms();
    let mut answer = request(city, phone).await;
    while let Some(payer) = payer
        && answer.as_ref().is_err_and(|refused| refused.code == "PAYMENT_DUE")
    {
        // An earlier payment failed after the rider had stopped following it.
        payer.pay_debts(phone).await;
        sleep(LOOK_EVERY).await;
        asked_ms = ms();
        answer = request(city, phone).await;
    }
    // After the loss of a region, an earlier ride may be under way again until its driver ends it.
    while city.has_moved()
        && answer.as_ref().is_err_and(|refused| refused.code == "RIDER_HAS_ACTIVE_BOOKING")
    {
        if city.is_closing() {
            return None;
        }
        sleep(LOOK_EVERY).await;
        asked_ms = ms();
        answer = request(city, phone).await;
    }
    if answer.as_ref().is_err_and(|refused| refused.code == NO_ANSWER) {
        city.note(What::BookingUnsettled { rider });
        return None;
    }
    let booking: BookingId = id(&settled("booking", answer), "booking_id");
    city.note(What::BookingAcked { booking, rider, asked_ms });
    Some(booking)
}

struct Rider<'a> {
    city: &'a City,
    phone: &'a mut Phone,
    me: RiderId,
}

impl Rider<'_> {
    /// Polls a booking until it has ended. If another booking replaces it, follows that one.
    /// Returns the trip, if there was one.
    async fn follow(&mut self, mut booking: BookingId) -> Option<TripId> {
        let stormy = self.city.manners == Manners::Stormy;
        let booked_ms = ms();
        let mut gives_up = (stormy && self.phone.dice().percent(CALLED_OFF))
            .then(|| libc_overrides::now() + self.phone.dice().ms(100..3_500));
        loop {
            let asked_ms = ms();
            let now = match self.phone.get(&format!("/v1/bookings/{booking}")).await {
                Ok(now) => now,
                Err(refused) if refused.code == LOST => {
                    // The driver's phone brings the ride back. Without a copy, the rider books
                    // again.
                    let waits = self.city.is_on_a_phone(booking);
                    if !waits || libc_overrides::now() >= self.city.patience() {
                        return None;
                    }
                    sleep(LOOK_EVERY).await;
                    continue;
                }
                Err(_) => {
                    self.city.waits(format!("booking {booking} cannot be read"));
                    return None;
                }
            };
            self.city.shown(Some(Shown::booking(asked_ms, booking, &as_booking(&now))));
            if !["PENDING", "PROMISED", "ASSIGNED"].contains(&text(&now, "status").as_str()) {
                let Some(next) = maybe_id(&now, "replaced_by") else {
                    return maybe_id(&now, "trip_id");
                };
                // The driver cancelled, and the cluster searches again for this booking.
                booking = next;
                let rider = self.me;
                let asked_ms = booked_ms;
                self.city.note(What::BookingAcked { booking, rider, asked_ms });
                continue;
            }
            let may_cancel = self.city.may_cancel();
            if may_cancel && gives_up.is_some_and(|at| libc_overrides::now() >= at) {
                gives_up = None;
                self.call_off(booking).await;
                continue;
            }
            let rides = stormy && text(&now, "status") != "PENDING";
            let longer = if rides { converged::RIDE } else { Duration::ZERO };
            if libc_overrides::now() >= self.city.patience() + longer {
                self.city.waits(format!("booking {booking} has not ended: {now}"));
                return None;
            }
            sleep(LOOK_EVERY).await;
        }
    }

    async fn call_off(&mut self, booking: BookingId) {
        self.city.note(What::CancelAsked { booking });
        let path = format!("/v1/bookings/{booking}/cancel");
        match self.phone.post(&path, json!({})).await {
            Ok(_) => self.city.note(What::CancelAcked { booking }),
            Err(refused) => {
                const FINE: &[&str] = &[
                    "BOOKING_ENDED",
                    "CANNOT_CANCEL_IN_PROGRESS",
                    // A better driver has just taken the ride over.
                    "BOOKING_ALREADY_ASSIGNED",
                    LOST,
                    NO_ANSWER,
                ];
                assert!(
                    FINE.contains(&refused.code.as_str()),
                    "cancelling was refused: {refused:?}"
                );
            }
        }
    }
}
