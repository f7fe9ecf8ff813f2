//! Converts trips, receipts and trails.

use super::privacy::{check_trail_visible, redact_trip};
use super::reason_text;
use super::{destination, place};
use crate::http::reader::{DataKind, Reader, Relation};
use crate::payments::views::{seller, zone_name};
use crate::people::views::{initiator, mean, vehicle};
use crate::pricing::views::fare_lines;
use crate::rides::car::Approach;
use domain::payments::payment::{is_charged, needs_review};
use domain::policy::city::Cities;
use domain::rides::trip::waiting;
use proto::code::{Code, Refusal};
use proto::record::payments::Collection;
use proto::record::pricing::fare::{Bill, Measure};
use proto::record::rides::delivery::{Delivery, ProofRule};
use proto::record::rides::itinerary::Company;
use proto::record::rides::trail::{TrailPiece, TrailPoint};
use proto::record::rides::trip::{DriverCard, PastTrip, StopState, Transition};
use proto::record::{Booking, Phone, Place, Trip, TripState};
use proto::{DriverId, PaymentId, WallMs};

pub(crate) const fn trip_status(state: TripState) -> api::TripStatus {
    match state {
        TripState::Assigned => api::TripStatus::DriverAssigned,
        TripState::Arrived => api::TripStatus::DriverArrived,
        TripState::InProgress => api::TripStatus::InProgress,
        TripState::Paused => api::TripStatus::Paused,
        TripState::Completed => api::TripStatus::Completed,
        TripState::Cancelled => api::TripStatus::Cancelled,
    }
}

fn transition(reader: Reader, transition: Transition) -> api::Transition {
    let Transition { sequence, from, to, by, reason, at, region, age_ms, staff } = transition;
    api::Transition {
        sequence,
        from: from.map(trip_status),
        to: trip_status(to),
        by: initiator(by),
        reason: reason_text(reason.as_ref()),
        at_ms: at.0,
        age_ms,
        region: region.get(),
        staff: staff.filter(|_| reader.is_staff()),
    }
}

/// Returns the reader's relation to a trip, and the trip without what they may no longer see.
fn visible_trip(reader: Reader, kind: DataKind, trip: Trip) -> Result<(Relation, Trip), Refusal> {
    let relation = reader.relation(kind, trip.rider, Some(trip.driver))?;
    Ok((relation, redact_trip(relation, trip, reader.now())))
}

/// Shows a delivery. Only the sender gets its code.
pub(super) fn delivery(relation: Relation, delivery: &Delivery, boxes: u8) -> api::Delivery {
    let Delivery { name, phone, note, proof } = delivery.clone();
    api::Delivery {
        recipient: api::Recipient { name, phone: phone.map(|Phone(number)| number) },
        boxes,
        note,
        proof: match proof {
            ProofRule::None => None,
            ProofRule::Code(_) => Some(api::Proof::Code),
            ProofRule::Reference => Some(api::Proof::Reference),
        },
        code: delivery_code(delivery).filter(|_| relation == Relation::Rider),
        reference: None,
        returned: false,
    }
}

fn delivery_code(delivery: &Delivery) -> Option<String> {
    match delivery.proof {
        ProofRule::Code(code) => Some(code.to_string()),
        ProofRule::None | ProofRule::Reference => None,
    }
}

/// Shows the stops and the destination of a trip.
pub(crate) fn route(reader: Reader, trip: Trip) -> Result<api::Route, Refusal> {
    Ok(route_of(&visible_trip(reader, DataKind::Dispatch, trip)?.1))
}

fn route_of(trip: &Trip) -> api::Route {
    let stop = |(at, state): &(Place, StopState)| api::TripStop {
        place: place(at.clone()),
        status: match state {
            StopState::Ahead => api::StopStatus::Ahead,
            StopState::Reached => api::StopStatus::Reached,
            StopState::Skipped => api::StopStatus::Skipped,
        },
    };
    api::Route {
        stops: trip.route.stops.iter().map(stop).collect(),
        destination: destination(trip.destination.clone(), &trip.pickup),
        stops_version: trip.route.version,
    }
}

/// What a handler has read about a trip from other records.
#[derive(Debug, Default)]
pub(crate) struct TripDetails {
    pub(crate) approach: Approach,
    /// The current status of the payment, and the refunded amount in minor units.
    pub(crate) payment: Option<(api::PaymentStatus, u64)>,
}

/// Returns the status of a payment and the refunded amount. A driver sees that the fare is not collected yet, but
/// not why, and no refunds.
fn visible_payment(
    relation: Relation,
    (status, refunded_minor): (api::PaymentStatus, u64),
) -> (api::PaymentStatus, u64) {
    match relation {
        Relation::Rider | Relation::Office => (status, refunded_minor),
        Relation::Driver
            if matches!(status, api::PaymentStatus::Paid | api::PaymentStatus::InReview) =>
        {
            (status, 0)
        }
        Relation::Driver => (api::PaymentStatus::Processing, 0),
    }
}

/// Returns the payment of a trip that has just ended, with its status. There is no payment if the
/// trip cost nothing, if others collect the fare, or if the driver still does.
pub(crate) fn first_payment(trip: &Trip) -> (api::PaymentStatus, Option<PaymentId>) {
    if trip.bill.map_or(0, |bill| bill.total_minor()) == 0 {
        return (api::PaymentStatus::NothingToPay, None);
    }
    let is_paid = matches!(
        trip.collection,
        Collection::CASH_PAID | Collection::TERMINAL | Collection::Account | Collection::Wallet
    );
    let status = match (is_charged(trip), is_paid) {
        (false, _) => return (api::PaymentStatus::Pending, None),
        _ if needs_review(trip) => api::PaymentStatus::InReview,
        (true, true) => api::PaymentStatus::Paid,
        (true, false) => api::PaymentStatus::Processing,
    };
    (status, Some(PaymentId::of(trip.id)))
}

/// Returns how the rider pays. `None` if the cluster has no part in it.
fn payment_method(collection: Collection) -> Option<String> {
    (collection != Collection::External).then(|| collection.name().to_owned())
}

/// Shows a trip to its rider, its driver or the office. Only the rider gets its codes.
pub(crate) fn trip(reader: Reader, trip: Trip) -> Result<api::Trip, Refusal> {
    trip_with(reader, trip, &TripDetails::default())
}

/// Like [`trip`], with the car and the current status of the payment.
pub(crate) fn trip_with(
    reader: Reader,
    trip: Trip,
    details: &TripDetails,
) -> Result<api::Trip, Refusal> {
    let (relation, trip) = visible_trip(reader, DataKind::Dispatch, trip)?;
    let is_waiting = matches!(trip.state, TripState::Assigned | TripState::Arrived);
    let position = details.approach.position(reader);
    let current_status = details.payment.map(|paid| visible_payment(relation, paid).0);
    let summary = trip.bill.as_ref().and_then(summary);
    let fare = fare(&trip);
    let is_unnamed = trip.rider.is_street() && trip.rider_card.name == domain::rides::street::NAME;
    let called_off = trip.state == TripState::Cancelled;
    let (payment_status, payment_id) = first_payment(&trip);
    let api::Route { stops, destination, stops_version } = route_of(&trip);
    let delivery = trip.handover.as_ref().map(|handover| api::Delivery {
        reference: handover.reference.clone(),
        returned: handover.is_returned,
        ..delivery(relation, &handover.delivery, trip.spec.load)
    });
    let step_to = |state| trip.transitions.iter().find(|step| step.to == state);
    let time_of = |state| step_to(state).map(|step| api::rfc3339(step.taken_at()));
    Ok(api::Trip {
        assigned_at: time_of(TripState::Assigned),
        started_at: time_of(TripState::InProgress),
        ended_at: time_of(TripState::Completed),
        cancelled_at: time_of(TripState::Cancelled),
        cancelled_by: step_to(TripState::Cancelled).map(|step| initiator(step.by)),
        extras: extras(&trip),
        rates: rates(&trip),
        note: trip.rider_card.note.clone(),
        taximeter: domain::pricing::fare::charges::has_taximeter(&trip.quote),
        fixed_minor: trip.quote.set_price_minor(),
        tip_minor: trip.quote.tip_minor,
        trip_id: trip.id,
        share: trip.spec.company == Company::Riders,
        next_ride: trip.after.is_some(),
        street_rider: trip.rider.is_street(),
        stops_before: details.approach.stops_before(),
        dropoff_by_ms: (trip.spec.company != Company::Alone).then_some(trip.spec.dropoff_by.0),
        stops,
        stops_version,
        pickup_at_ms: trip.pickup_at.map(|at| at.0),
        wait_until_ms: waiting::ends_at(&trip).map(|at| at.0),
        delivery,
        itinerary: None,
        backup: None,
        booking_id: trip.booking,
        rider_id: trip.rider,
        driver_id: trip.driver,
        status: trip_status(trip.state),
        rider: api::RiderCard {
            rider_id: trip.rider,
            name: if is_unnamed { String::new() } else { trip.rider_card.name },
            phone: trip.rider_card.phone.map(|Phone(number)| number),
            quiet_ride: trip.rider_card.quiet_ride,
            rating: mean(trip.rider_card.rating),
        },
        driver: driver_card(trip.driver, trip.driver_card),
        otp_required: trip.code.is_some(),
        otp: trip
            .code
            .filter(|_| is_waiting && relation == Relation::Rider)
            .map(|code| code.pin.to_string()),
        edited_at_ms: trip.last_edit.map(|edit| edit.at.0),
        estimated_fare_minor: trip.quote.total_minor,
        estimated_distance_m: trip.quote.estimate.map_or(0, |it| it.distance_m),
        estimated_duration_sec: trip.quote.estimate.map_or(0, |it| it.duration_s),
        currency: trip.quote.tariff.currency.to_string(),
        current_location: position.map(|car| api::LastPosition {
            at: car.point.into(),
            at_ms: car.at.0,
            accuracy_m: car.accuracy_m,
        }),
        eta_sec: details.approach.eta_sec,
        distance_m: domain::pricing::fare::metres(
            domain::pricing::meter::so_far(&trip.meter, trip.top_speed_kmh)
                .max(trip.live.settled_mm),
        ),
        odometer_km: trip.ending.as_ref().and_then(|it| it.odometer_m).map(km),
        dropoff: trip.ending.as_ref().and_then(|it| it.dropoff).map(Into::into),
        trip_summary: summary,
        fare,
        cancellation_fee_minor: called_off.then(|| trip.bill.map_or(0, |bill| bill.total_minor())),
        payment_method: payment_method(trip.collection),
        payment_status: current_status.or(trip.bill.map(|_| payment_status)),
        payment_id,
        replaced_by: trip.replaced_by,
        pickup: place(trip.pickup),
        destination,
        transitions: trip.transitions.into_iter().map(|it| transition(reader, it)).collect(),
    })
}

fn driver_card(driver_id: DriverId, card: DriverCard) -> api::DriverCard {
    let DriverCard { name, phone, vehicle: car, rating } = card;
    let phone = phone.map(|Phone(number)| number);
    api::DriverCard { driver_id, name, phone, vehicle: vehicle(car), rating: mean(rating) }
}

/// Returns the extras that a trip's bill charges.
pub(crate) fn extras(trip: &Trip) -> Vec<api::Extra> {
    let is_charged = matches!(trip.bill, Some(Bill::Ride { fare, .. }) if fare.extras_minor > 0);
    let extras = trip.ending.iter().filter(|_| is_charged).flat_map(|ending| &ending.extras);
    extras.map(|it| api::Extra { name: it.name.clone(), amount_minor: it.minor }).collect()
}

fn rates(trip: &Trip) -> Option<Box<api::Rates>> {
    let tariff = &trip.quote.tariff;
    (trip.spec.company == Company::Alone && !trip.state.is_over()).then(|| {
        Box::new(api::Rates {
            base_minor: tariff.base_minor,
            per_km_minor: tariff.per_km_minor,
            per_minute_minor: tariff.per_minute_minor,
            per_paused_minute_minor: tariff.per_paused_minute_minor,
            surge_bp: trip.quote.surge_bp,
            minimum_minor: tariff.minimum_minor,
            waited_ms: trip.waited_ms,
            added_tax_bp: if tariff.tax_included { 0 } else { tariff.tax_bp },
        })
    })
}

fn km(metres: u32) -> f64 {
    f64::from(metres) / 1_000.0
}

fn fare(trip: &Trip) -> Option<api::Fare> {
    let Some(Bill::Ride { fare, .. }) = trip.bill else { return None };
    Some(fare_lines(&fare, trip.quote.surge_bp, trip.quote.tariff.currency))
}

fn summary(bill: &Bill) -> Option<api::TripSummary> {
    let Bill::Ride { distance_m, measure, moving_ms, paused_ms, odometer_doubted, doubt, .. } =
        *bill
    else {
        return None;
    };
    let seconds = u32::try_from(moving_ms / 1_000).ok().filter(|seconds| *seconds > 0);
    Some(api::TripSummary {
        distance_km: km(distance_m),
        distance_by: match measure {
            Measure::Trail => api::DistanceSource::Trail,
            Measure::Quote => api::DistanceSource::Quote,
        },
        duration_sec: moving_ms / 1_000,
        paused_sec: paused_ms / 1_000,
        avg_speed_kmh: seconds.map(|seconds| f64::from(distance_m) * 3.6 / f64::from(seconds)),
        odometer_doubted,
        for_review: doubt.is_some(),
        doubt: doubt.map(crate::payments::views::doubt),
    })
}

/// Returns the receipt of a trip, or `TRIP_NOT_OVER`. `paid` is the current status of
/// its payment and what was refunded of it, if that is known.
pub(crate) fn receipt(
    reader: Reader,
    trip: Trip,
    booking: &Booking,
    paid: Option<(api::PaymentStatus, u64)>,
    cities: &Cities,
) -> Result<api::Receipt, Refusal> {
    let (relation, trip) = visible_trip(reader, DataKind::Accounts, trip)?;
    let (for_rider, city) = (relation == Relation::Rider, booking.need.city);
    let last_step = trip.transitions.last().filter(|_| trip.state.is_over());
    let ended_at_ms = last_step.ok_or(Code::TripNotOver)?.taken_at().0;
    let platform = trip.bill.map(|bill| match bill {
        Bill::Ride { fare, .. } => fare.platform_minor,
        Bill::Cancellation { .. } | Bill::NoShow { .. } => 0,
    });
    let total_minor = trip.bill.map_or(0, |bill| bill.total_minor());
    let (payment_status, payment_id) = first_payment(&trip);
    let (payment_status, refunded_minor) =
        paid.map_or((payment_status, 0), |paid| visible_payment(relation, paid));
    Ok(api::Receipt {
        trip_id: trip.id,
        booking_id: trip.booking,
        seller: cities.seller(city).map(seller),
        tax_bp: trip.quote.tariff.tax_bp,
        time_zone: zone_name(&cities.time_zone(city)),
        reference: booking.reference().filter(|_| relation != Relation::Driver).map(str::to_owned),
        status: trip_status(trip.state),
        started_at_ms: domain::pricing::fare::started_at(&trip).map(|at| at.0),
        ended_at_ms,
        trip_summary: trip.bill.as_ref().and_then(summary),
        fare: fare(&trip),
        cancellation_fee_minor: (trip.state == TripState::Cancelled).then_some(total_minor),
        total_minor,
        refunded_minor,
        platform_fee_minor: platform.filter(|_| !for_rider),
        driver_minor: trip.bill.map(|bill| bill.driver_minor()).filter(|_| !for_rider),
        currency: trip.quote.tariff.currency.to_string(),
        payment_method: payment_method(trip.collection),
        payment_status,
        payment_id,
        rider: trip.rider_card.name,
        driver: trip.driver_card.name,
        plate: trip.driver_card.vehicle.plate,
        destination: destination(trip.destination, &trip.pickup),
        pickup: place(trip.pickup),
        terminal_slip: trip.terminal_slip,
    })
}

/// Shows an entry of a driver's history. It has rounded places, because it outlives an erasure of the rider. If
/// the `full` trip is given, the places come from there.
pub(crate) fn past_trip(reader: Reader, driven: PastTrip, full: Option<Trip>) -> api::PastTrip {
    let full = full.and_then(|trip| Some(visible_trip(reader, DataKind::Accounts, trip).ok()?.1));
    let (from, to) = full.map_or((None, None), |trip| (Some(trip.pickup), trip.destination));
    let address = |place: Option<Place>| place.map(|it| it.address).filter(|it| !it.is_empty());
    let PastTrip { trip, booking, ended, pickup, destination, at, earned, .. } = driven;
    api::PastTrip {
        booking_id: booking,
        trip_id: trip,
        status: trip_status(ended),
        pickup: from.as_ref().map_or(pickup, |it| it.point).into(),
        destination: to.as_ref().map(|it| it.point).or(destination).map(Into::into),
        pickup_address: address(from),
        destination_address: address(to),
        ended_at_ms: at.0,
        cash_paid: earned.and_then(|earned| earned.collection.cash_paid()),
        total_minor: earned.map(|earned| earned.total_minor),
        driver_minor: earned.map(|earned| earned.driver_minor),
        payment_method: earned.and_then(|earned| payment_method(earned.collection)),
        currency: earned.map(|earned| earned.currency.to_string()),
    }
}

pub(crate) fn trail_point(at: TrailPoint) -> api::TrailPoint {
    api::TrailPoint {
        at: at.point.into(),
        accuracy_m: at.accuracy_m,
        recorded_at_ms: at.recorded_at.0,
    }
}

/// Makes a page of a trail from `pieces`, newest first. A page with `max` pieces has a next one.
pub(crate) fn trail(
    reader: Reader,
    trip: &Trip,
    pieces: &[(WallMs, TrailPiece)],
    max: u16,
) -> Result<api::Trail, Refusal> {
    let relation = reader.relation(DataKind::Dispatch, trip.rider, Some(trip.driver))?;
    check_trail_visible(relation, trip, reader.now())?;
    let mut points: Vec<TrailPoint> = pieces.iter().flat_map(|(_, piece)| piece.points()).collect();
    points.sort_by_key(|point| point.recorded_at);
    let last = pieces.last().filter(|_| pieces.len() == usize::from(max));
    Ok(api::Trail {
        points: points.into_iter().map(trail_point).collect(),
        next_cursor: last.map(|(at, _)| at.0.to_string()),
    })
}
