//! Converts records to the JSON objects of replies.

mod backup;
mod contact;
mod dispatch;
mod event;
mod list;
mod payment;
mod trip;

pub(super) use backup::{backup_orders, phone_backup};
pub(super) use contact::contacts;
pub(super) use dispatch::{attempts, search_log};
pub(crate) use event::{BadEvent, message};
pub(super) use list::{
    listed_bookings, listed_drivers, listed_holds, listed_payments, listed_trips,
};
pub(super) use payment::{
    adjustment, balances, day_totals, partition_books, payment, payment_status, refund,
};
pub(super) use trip::{
    fare_lines, past_trip, receipt, trail, trip, trip_at, trip_for, trip_paid, trip_status,
};

use crate::auth::Identity;
use actors::dispatch::Prospect;
use actors::runtime::NearbyResult;
use axum::http::StatusCode;
use proto::api;
use proto::record::ask::{AcceptReply, LastPosition};
use proto::record::cell::Candidate;
use proto::record::driver::{Commitment, DriverStatus};
use proto::record::fare::ONE_BP;
use proto::record::list::BookingPhase;
use proto::record::party::Rating;
use proto::record::vehicle::Capabilities;
use proto::record::{
    Actor, Booking, BookingState, Driver, Duty, Offer, OfferState, Phone, Place, Rider, Vehicle,
};
use proto::{Code, WallMs};
use serde::Serialize;
use utoipa::ToSchema;

pub(super) fn rider(rider: Rider) -> api::Rider {
    let Rider { id, external_id, name, active, profile, ban, tier, rating, card, unpaid, .. } =
        rider;
    api::Rider {
        rider_id: id,
        external_id,
        name,
        locale: profile.locale,
        quiet_ride: profile.quiet_ride,
        tier,
        rating: mean(rating),
        phone: profile.phone.map(|Phone(number)| number),
        banned_until_ms: ban.map(|ban| ban.until.0),
        active_booking_id: active,
        card: card.map(payment::card),
        unpaid_payment_ids: unpaid.iter().map(|unpaid| unpaid.payment).collect(),
    }
}

/// Returns the mean of ratings. With fewer than five, single ratings could be recognised.
fn mean(rating: Rating) -> Option<f64> {
    let Rating { sum, count } = rating;
    (count >= 5).then(|| (f64::from(sum) / f64::from(count) * 10.0).round() / 10.0)
}

fn names(capabilities: Capabilities) -> Vec<String> {
    let has = |bit: u32| capabilities.0 & bit != 0;
    Capabilities::NAMES
        .iter()
        .filter(|(_, bit)| has(*bit))
        .map(|(name, _)| (*name).into())
        .collect()
}

fn vehicle(vehicle: Vehicle) -> api::Vehicle {
    let Vehicle { kind, seats, capabilities, plate, make, model, color } = vehicle;
    api::Vehicle { kind, seats, capabilities: names(capabilities), plate, make, model, color }
}

pub(super) fn place(place: Place) -> api::Place {
    api::Place { at: place.point.into(), address: place.address }
}

pub(super) fn driver(driver: Driver) -> api::Driver {
    let mut offer = None;
    let mut booking = None;
    let mut trip = None;
    match &driver.current {
        Some(Commitment::Offered { offer: held }) => offer = Some(held.id),
        Some(Commitment::Accepted { offer: taken, trip: of, .. }) => {
            booking = Some(taken.booking);
            trip = *of;
        }
        None => {}
    }
    let mut next_offer = None;
    let mut next_booking = None;
    match &driver.next {
        Some(Commitment::Offered { offer }) => next_offer = Some(offer.id),
        Some(Commitment::Accepted { offer, .. }) => next_booking = Some(offer.booking),
        None => {}
    }
    let online = driver.duty == Duty::Online;
    let status = match (&driver.current, online) {
        (Some(Commitment::Accepted { .. }), _) => api::DriverStatus::OnTrip,
        (Some(Commitment::Offered { .. }), _) | (None, true) => api::DriverStatus::Online,
        (None, false) => api::DriverStatus::Offline,
    };
    let rate = driver.acceptance_bp();
    let verified = driver.kyc.is_some();
    api::Driver {
        balances: payment::balances_of(&driver),
        acceptance_rate: rate.map(|bp| f64::from(bp) / f64::from(ONE_BP)),
        phone: driver.profile.phone.map(|Phone(number)| number),
        banned_until_ms: driver.ban.map(|ban| ban.until.0),
        driver_id: driver.id,
        name: driver.name,
        city_id: driver.city.0,
        status,
        vehicle: vehicle(driver.vehicle),
        kyc_verified: verified,
        kyc_until_ms: driver.kyc.map(|kyc| kyc.until.0),
        locale: driver.profile.locale,
        rating: mean(driver.rating),
        external_id: driver.external_id,
        can_accept_bookings: online && verified && driver.current.is_none(),
        current_offer_id: offer,
        current_booking_id: booking,
        current_trip_id: trip,
        next_offer_id: next_offer,
        next_booking_id: next_booking,
    }
}

/// Shows an open offer that the driver's leader has sent, without its fare. The driver's record
/// decides whether an answer is in time.
pub(super) fn offer(offer: &Offer) -> api::Offer {
    api::Offer {
        offer_id: offer.id,
        booking_id: offer.booking,
        driver_id: offer.driver,
        attempt: offer.attempt,
        rank: offer.rank,
        pickup: offer.pickup.into(),
        destination: offer.destination.into(),
        distance_m: offer.distance_m,
        eta_sec: offer.eta_s,
        estimated_fare_minor: None,
        currency: None,
        estimated_driver_minor: None,
        ride_distance_m: None,
        ride_duration_sec: None,
        payment_method: None,
        pickup_address: None,
        destination_address: None,
        created_at_ms: offer.created_at.0,
        expires_in_ms: offer.ttl_ms.into(),
        shown_ms: offer.shown_ms,
    }
}

/// The reply to an accepted offer: the trip, or the next ride.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(super) enum Accepted {
    Trip(Box<api::Trip>),
    Next(api::NextRide),
}

/// Returns the reply to an accepted offer, with its status: 201 for a trip, 202 for a next ride.
pub(super) fn accepted(accepted: AcceptReply) -> (StatusCode, Accepted) {
    match accepted {
        AcceptReply::Trip(of) => (StatusCode::CREATED, Accepted::Trip(Box::new(trip(*of)))),
        AcceptReply::Next { offer: offer_id, booking: booking_id } => {
            let status = api::NextRideStatus::Promised;
            let next = api::NextRide { offer_id, booking_id, status };
            (StatusCode::ACCEPTED, Accepted::Next(next))
        }
    }
}

/// Lists the offers that a driver can answer, without their fares.
pub(super) fn offers(driver: &Driver) -> api::Offers {
    let held = driver.commitments().filter_map(|commitment| match commitment {
        Commitment::Offered { offer: held } => Some(offer(held)),
        Commitment::Accepted { .. } => None,
    });
    api::Offers { offers: held.collect() }
}

pub(super) const fn actor(actor: Actor) -> api::Actor {
    match actor {
        Actor::Rider => api::Actor::Rider,
        Actor::Driver => api::Actor::Driver,
        Actor::System => api::Actor::System,
    }
}

/// A booking. A driver with an open offer for it gets that offer instead.
#[derive(Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub(super) enum BookingOrOffer {
    Booking(Box<api::Booking>),
    Offer(Box<api::Offer>),
}

pub(super) const fn booking_status(phase: BookingPhase) -> api::BookingStatus {
    match phase {
        BookingPhase::Searching => api::BookingStatus::Pending,
        BookingPhase::Promised => api::BookingStatus::Promised,
        BookingPhase::Assigned => api::BookingStatus::Assigned,
        BookingPhase::Completed => api::BookingStatus::Completed,
        BookingPhase::Paid => api::BookingStatus::Paid,
        BookingPhase::Cancelled => api::BookingStatus::Cancelled,
        BookingPhase::Expired => api::BookingStatus::RequestExpired,
    }
}

pub(super) const fn driver_status(status: DriverStatus) -> api::DriverStatus {
    match status {
        DriverStatus::Offline => api::DriverStatus::Offline,
        DriverStatus::Free | DriverStatus::Offered => api::DriverStatus::Online,
        DriverStatus::Accepted => api::DriverStatus::OnTrip,
    }
}

/// Shows a booking as its rider may see it.
pub(super) fn booking(booking: Booking) -> api::Booking {
    booking_for(Identity::Rider(booking.rider), booking)
}

/// Shows a booking without the ids of drivers that `asker` may not see.
pub(super) fn booking_for(asker: Identity, booking: Booking) -> api::Booking {
    let status = booking_status(BookingPhase::from(&booking.state));
    let mut cancelled_by = None;
    let mut cancellation_reason = None;
    if let BookingState::Cancelled { by, reason } = &booking.state {
        cancelled_by = Some(actor(*by));
        cancellation_reason = Some(reason.clone()).filter(|reason| !reason.is_empty());
    }
    let has = |state: &OfferState| matches!(state, OfferState::Accepted | OfferState::Promised);
    let won = booking.offers.iter().find(|(_, state)| has(state));
    api::Booking {
        booking_id: booking.id,
        rider_id: booking.rider,
        status,
        attempt: booking.attempt,
        vehicle_type: booking.need.kind,
        seats: booking.need.seats,
        capabilities: names(booking.need.capabilities),
        driver_id: won.map(|(offer, _)| offer.driver),
        trip_id: booking.trip,
        dispatch_attempts: attempts(&booking),
        offers: dispatch::offers(&booking, asker),
        cancelled_by,
        cancellation_reason,
        payment_method: booking.payment_method,
        estimated_fare_minor: booking.quote.total_minor,
        total_minor: None,
        estimated_distance_m: booking.quote.distance_m,
        estimated_duration_sec: booking.quote.duration_s,
        currency: booking.quote.tariff.currency.to_string(),
        surge_multiplier: f64::from(booking.quote.surge_bp) / f64::from(ONE_BP),
        city_id: booking.need.city.0,
        replaces: booking.replaces,
        replaced_by: booking.replaced_by,
        created_at_ms: booking.created_at.0,
        updated_at_ms: booking.updated_at.0,
        pickup: place(booking.pickup),
        destination: place(booking.destination),
    }
}

pub(super) fn nearby(nearby: NearbyResult) -> api::Nearby {
    let NearbyResult { candidates, expected, partial, .. } = nearby;
    let soon = |prospect: &Prospect| {
        let Candidate { driver, point, distance_m, .. } = prospect.candidate;
        let free_in_s = prospect.free_in_ms.div_ceil(1_000);
        api::ExpectedDriver { driver_id: driver, at: point.into(), distance_m, free_in_s }
    };
    let seen = |candidate: Candidate| api::NearbyDriver {
        driver_id: candidate.driver,
        at: candidate.point.into(),
        distance_m: candidate.distance_m,
        status: driver_status(candidate.status),
        seen_at_ms: candidate.at.0,
    };
    api::Nearby {
        drivers: candidates.into_iter().map(seen).collect(),
        expected: expected.iter().map(soon).collect(),
        partial,
    }
}

/// Shows a driver with the last position.
pub(super) fn driver_meta(known: Driver, fix: LastPosition, now: WallMs) -> api::DriverMeta {
    let trip_count_today = actors::driver::trips_today(&known, now);
    let api::Driver {
        driver_id,
        city_id,
        status,
        vehicle,
        acceptance_rate,
        current_booking_id,
        ..
    } = driver(known);
    api::DriverMeta {
        driver_id,
        city_id,
        status,
        vehicle_type: vehicle.kind,
        at: fix.point.into(),
        acceptance_rate,
        trip_count_today,
        last_updated_ms: fix.at.0,
        current_booking_id,
    }
}

pub(super) fn eligibility(may: Result<(), Code>) -> api::Eligibility {
    let code = may.err();
    api::Eligibility {
        allowed: code.is_none(),
        code: code.map(|code| code.as_str().to_owned()),
        detail: code.map(|code| code.meaning().trim().to_owned()),
        ban_reason: None,
    }
}
