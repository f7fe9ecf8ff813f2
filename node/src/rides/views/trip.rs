//! Converts trips, receipts and trails.

use super::privacy::{check_trail_visible, redact_trip};
use super::reason_text;
use super::{destination, place};
use crate::city_views::{country, distance_unit, seller, zone_name};
use crate::payments::views::{payment_status, review_reason};
use crate::people::views::{initiator, mean, vehicle};
use crate::pricing::sponsors;
use crate::pricing::views::fare_lines;
use crate::rides::car::Approach;
use domain::payments::bill;
use domain::payments::payment::is_charged;
use domain::pricing::{measure, unseen};
use domain::rides::trip::{late_ride, waiting};
use http_server::reader::{DataKind, Reader, Relation};
use proto::code::{Code, Refusal};
use proto::record::payments::{Collection, Payment, PaymentState};
use proto::record::pricing::fare::{Bill, ReviewReason};
use proto::record::rides::delivery::{Delivery, ProofRule};
use proto::record::rides::itinerary::SharingMode;
use proto::record::rides::trail::{TrailPiece, TrailPoint};
use proto::record::rides::trip::{DriverCard, PastTrip, StopState, Transition};
use proto::record::{Booking, Phone, Place, Trip, TripState};
use proto::rpc::PaymentReply;
use proto::{DriverId, PaymentId, WallMs};
use services::documents::Documents;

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
    /// The current status of the payment.
    pub(crate) payment: Option<api::PaymentStatus>,
    /// The same for a late ride.
    pub(crate) late_payment: Option<api::PaymentStatus>,
}

/// Returns why a trip is marked for the office. Its driver sees the reasons that follow from this
/// ride, but not that the payer has used up their allowance.
fn visible_review(relation: Relation, trip: &Trip) -> Option<ReviewReason> {
    trip.review.filter(|reason| relation != Relation::Driver || *reason != ReviewReason::Allowance)
}

/// Returns the status of a trip's payment. A driver sees that the fare is not collected yet, and
/// why only if the reason is the ride.
fn visible_status(
    relation: Relation,
    trip: &Trip,
    status: api::PaymentStatus,
) -> api::PaymentStatus {
    use api::PaymentStatus::{Failed, Processing, Waiting, WrittenOff};
    let is_private = matches!(status, Failed | WrittenOff)
        || status == Waiting && visible_review(relation, trip).is_none();
    if is_private && relation == Relation::Driver { Processing } else { status }
}

/// Returns the payment of a trip that has just ended, with its status. There is no payment if the
/// trip cost nothing, if others collect the fare, or if the driver still does.
pub(crate) fn first_payment(trip: &Trip) -> (api::PaymentStatus, Option<PaymentId>) {
    if trip.bill.map_or(0, |bill| bill.total_minor()) == 0 {
        return (api::PaymentStatus::NothingToPay, None);
    }
    let is_local = [trip.id.region(), trip.booking.region()] == [trip.region; 2];
    let is_paid = matches!(
        trip.collection,
        Collection::CASH_PAID | Collection::TERMINAL | Collection::Account
    ) || trip.collection == Collection::Wallet && is_local;
    let is_cash_fee = trip.collection == Collection::NOT_PAID && trip.state == TripState::Cancelled;
    let waits = is_cash_fee
        || matches!(trip.collection, Collection::Card | Collection::Wallet | Collection::NOT_PAID)
            && trip.review.is_some_and(ReviewReason::holds_bill);
    let status = match (is_charged(trip), is_paid) {
        (false, _) => return (api::PaymentStatus::Pending, None),
        _ if waits => api::PaymentStatus::Waiting,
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
    let summary = summary(relation, &trip);
    let late_ride = late_ride(relation, &trip, details.late_payment);
    let distance_m = measure::driven_m(&trip);
    let fare = fare(&trip);
    let is_unnamed = trip.rider.is_street() && trip.rider_card.name == domain::rides::street::NAME;
    let follows_lost_car = trip.notes().follows_lost_car;
    let called_off = trip.state == TripState::Cancelled;
    let (first_status, payment_id) = first_payment(&trip);
    let payment_status = visible_status(relation, &trip, details.payment.unwrap_or(first_status));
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
        taximeter: domain::pricing::fare::has_taximeter(&trip.quote),
        fixed_minor: trip.quote.set_price_minor(),
        tip_minor: trip.quote.tip_minor,
        sponsor: trip.quote.sponsor.map(sponsors::view),
        trip_id: trip.id,
        share: trip.spec.sharing == SharingMode::Riders,
        next_ride: trip.after.is_some(),
        street_rider: trip.rider.is_street(),
        stops_before: details.approach.stops_before(),
        dropoff_by_ms: (trip.spec.sharing != SharingMode::Private)
            .then_some(trip.spec.dropoff_by.0),
        stops,
        stops_version,
        pickup_at_ms: trip.pickup_at.map(|at| at.0),
        wait_until_ms: waiting::ends_at(&trip).map(|at| at.0),
        delivery,
        itinerary: None,
        backup: None,
        late_ride,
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
        car_silent: details.approach.is_silent,
        promised_at_ms: is_waiting.then_some(trip.spec.pickup_by.0),
        follows_lost_car,
        distance_m,
        odometer_km: trip.ending.as_ref().and_then(|it| it.odometer_m).map(km),
        dropoff: trip.ending.as_ref().and_then(|it| it.dropoff).map(Into::into),
        trip_summary: summary,
        fare,
        cancellation_fee_minor: called_off.then(|| trip.bill.map_or(0, |bill| bill.total_minor())),
        payment_method: payment_method(trip.collection),
        payment_status: trip.bill.map(|_| payment_status),
        payment_id,
        replaced_by: trip.replaced_by,
        pickup: place(trip.pickup),
        destination,
        transitions: trip.transitions.into_iter().map(|it| transition(reader, it)).collect(),
    })
}

fn late_ride(
    relation: Relation,
    trip: &Trip,
    status: Option<api::PaymentStatus>,
) -> Option<Box<api::LateRide>> {
    use api::PaymentStatus::{Pending, Waiting};
    let ride = late_ride::as_driven(trip)?;
    let has_payment = ride.bill.is_some() && ride.collection != Collection::External;
    let is_cash_due = ride.collection == Collection::CASH_DUE;
    let status = visible_status(relation, &ride, status.unwrap_or(Waiting));
    let status = if status == Waiting && (is_cash_due || !has_payment) { Pending } else { status };
    Some(Box::new(api::LateRide {
        status: trip_status(ride.state),
        trip_summary: summary(relation, &ride),
        fare: fare(&ride),
        payment_method: payment_method(ride.collection),
        payment_status: ride.bill.map(|_| status),
        payment_id: has_payment.then(|| PaymentId::of_late_ride(trip.id)),
    }))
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
    (trip.spec.sharing == SharingMode::Private && !trip.state.is_over()).then(|| {
        Box::new(api::Rates {
            base_minor: tariff.base_minor,
            per_distance_minor: tariff.per_distance_minor,
            distance_unit: distance_unit(tariff.distance_unit),
            per_minute_minor: tariff.per_minute_minor,
            per_paused_minute_minor: tariff.per_paused_minute_minor,
            surge_bp: trip.quote.surge_bp,
            minimum_minor: if trip.quote.fixed_is_minimum {
                domain::pricing::fare::without_fixed_price(*tariff).minimum_minor
            } else {
                tariff.minimum_minor
            },
            waited_ms: trip.waited_ms,
            added_tax_bp: if tariff.tax_included { 0 } else { tariff.tax_bp },
            round_to_minor: tariff.round_to_minor,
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

fn summary(relation: Relation, trip: &Trip) -> Option<api::TripSummary> {
    let Bill::Ride {
        distance_m,
        assumed_m,
        measured_minor,
        moving_ms,
        paused_ms,
        odometer_doubted,
        ..
    } = trip.bill?
    else {
        return None;
    };
    let review = visible_review(relation, trip);
    let quote = trip.quote.baseline();
    let seconds = u32::try_from(moving_ms / 1_000).ok().filter(|seconds| *seconds > 0);
    Some(api::TripSummary {
        distance_km: km(distance_m),
        distance_by: if assumed_m > unseen::by_road_max_m(trip) {
            api::DistanceSource::Quote
        } else {
            api::DistanceSource::Trail
        },
        assumed_m,
        measured_minor,
        quoted_minor: quote.price_minor,
        quoted_m: quote.distance_m,
        broken_off: trip.ending.as_ref().is_some_and(|ending| ending.is_broken_off),
        duration_sec: moving_ms / 1_000,
        paused_sec: paused_ms / 1_000,
        avg_speed_kmh: seconds.map(|seconds| f64::from(distance_m) * 3.6 / f64::from(seconds)),
        odometer_doubted,
        for_review: review.is_some(),
        review_reason: review.map(review_reason),
    })
}

/// Shows a tip after the ride. Its driver does not learn of one that has failed or may still fail.
fn late_tip(relation: Relation, reply: &PaymentReply) -> Option<api::LateTip> {
    let (tip, refunds) = (&reply.payment, reply.refunds.filter(|_| relation != Relation::Driver));
    (relation != Relation::Driver || tip.state == PaymentState::Paid).then(|| api::LateTip {
        payment_id: tip.id,
        amount_minor: tip.total_minor,
        refunded_minor: refunds.map_or(0, |it| it.refunded_minor),
        disputed_minor: refunds.map_or(0, |it| it.disputed_minor),
        status: payment_status(tip.state),
    })
}

/// Shows a raise, unless it was withdrawn. Its driver learns only that one was paid.
fn raise(relation: Relation, reply: &PaymentReply) -> Option<api::Raise> {
    let PaymentReply { payment, refunds, .. } = reply;
    let is_driver = relation == Relation::Driver;
    let is_shown = payment.state == PaymentState::Paid || !is_driver && !payment.state.is_settled();
    let refunds = refunds.filter(|_| !is_driver);
    (payment.id.is_raise() && is_shown).then(|| api::Raise {
        payment_id: payment.id,
        amount_minor: payment.total_minor,
        refunded_minor: refunds.map_or(0, |it| it.refunded_minor),
        disputed_minor: refunds.map_or(0, |it| it.disputed_minor),
        tax_minor: bill::tax_minor(payment, refunds.as_ref()).unwrap_or(0),
        reason: payment.raise_reason.clone().filter(|_| !is_driver),
        status: payment_status(payment.state),
    })
}

/// Returns the receipt of a trip, or `TRIP_NOT_OVER`. `payments` are those of its bill, its raises,
/// its late tip and its sponsor, as far as they exist. A driver sees no refunds.
pub(crate) fn receipt(
    reader: Reader,
    trip: Trip,
    booking: &Booking,
    payments: &[PaymentReply],
    documents: &Documents,
) -> Result<api::Receipt, Refusal> {
    let book = documents.current().policy.load_full();
    let cities = book.cities();
    // A late ride takes the place of the fee, unless the office has rejected it.
    let mut standing =
        payments.iter().map(|it| &it.payment).filter(|it| it.state != PaymentState::WrittenOff);
    let bill_id =
        standing.find(|it| it.id.is_late_ride()).map_or(PaymentId::of(trip.id), |it| it.id);
    let (relation, trip) = visible_trip(reader, DataKind::Accounts, trip)?;
    let trip = late_ride::paid_by(trip, bill_id);
    let for_rider = relation == Relation::Rider;
    let city = booking.requirements.city;
    let last_step = trip.transitions.last().filter(|_| trip.state.is_over());
    let ended_at_ms = last_step.ok_or(Code::TripNotOver)?.taken_at().0;
    let find = |id| payments.iter().find(|reply| reply.payment.id == id);
    let ride = find(bill_id);
    let tip = find(PaymentId::of_tip(trip.id));
    let refunds = ride.and_then(|it| it.refunds).filter(|_| relation != Relation::Driver);
    let billed_minor = trip.bill.map_or(0, |bill| bill.total_minor());
    let reduced = ride.map(|it| &it.payment).filter(|it| it.total_minor != billed_minor);
    let driver_minor =
        trip.bill.map(|bill| reduced.map_or(bill.driver_minor(), |it| it.driver_minor));
    let parts = ride.and_then(|it| it.payment.breakdown).or_else(|| Some(trip.bill?.breakdown()));
    let private = ride.filter(|_| relation != Relation::Driver);
    let parts = private.and_then(|it| bill::final_parts(&it.payment, refunds.as_ref())).or(parts);
    let share = find(PaymentId::of_sponsor(trip.id));
    let share_parts = share.and_then(|it| bill::final_parts(&it.payment, it.refunds.as_ref()));
    let share_platform_minor = share_parts.map_or(0, |it| it.platform_minor);
    let paid_share = share.filter(|it| it.payment.state == PaymentState::Paid);
    let share_driver_minor = paid_share.map_or(0, |it| it.payment.driver_minor);
    let (first_status, payment_id) = first_payment(&trip);
    let status = ride.map_or(first_status, |it| payment_status(it.payment.state));
    Ok(api::Receipt {
        trip_id: trip.id,
        booking_id: trip.booking,
        seller: documents.seller_at(city, WallMs(ended_at_ms))?.as_ref().map(seller),
        country: country(cities, city),
        tax_bp: trip.quote.tariff.tax_bp,
        time_zone: zone_name(&cities.time_zone(city)),
        reference: booking.reference().filter(|_| relation != Relation::Driver).map(str::to_owned),
        status: trip_status(trip.state),
        started_at_ms: measure::started_at(&trip).map(|at| at.0),
        ended_at_ms,
        trip_summary: summary(relation, &trip),
        fare: fare(&trip),
        cancellation_fee_minor: (trip.state == TripState::Cancelled).then_some(billed_minor),
        total_minor: reduced.map_or(billed_minor, |it| it.total_minor),
        settled_minor: reduced.map(|it| it.total_minor),
        late_tip: tip.and_then(|it| late_tip(relation, it)),
        refunded_minor: refunds.map_or(0, |it| it.refunded_minor),
        disputed_minor: refunds.map_or(0, |it| it.disputed_minor),
        raises: payments.iter().filter_map(|it| raise(relation, it)).collect(),
        tax_minor: parts.unwrap_or_default().tax_minor,
        platform_fee_minor: parts
            .filter(|_| !for_rider)
            .map(|it| it.platform_minor + share_platform_minor),
        driver_minor: driver_minor.filter(|_| !for_rider).map(|it| it + share_driver_minor),
        sponsor_payment_id: share.map(|it| it.payment.id),
        currency: trip.quote.tariff.currency.to_string(),
        payment_method: payment_method(private.map_or(trip.collection, |it| it.payment.paid_by())),
        payment_status: visible_status(relation, &trip, status),
        payment_id: ride.map(|it| it.payment.id).or(payment_id),
        rider: trip.rider_card.name,
        driver: trip.driver_card.name,
        plate: trip.driver_card.vehicle.plate,
        destination: destination(trip.destination, &trip.pickup),
        pickup: place(trip.pickup),
        terminal_slip: trip.terminal_slip,
    })
}

/// Shows an entry of a driver's history. It has rounded places, because it outlives an erasure of
/// the rider. If the `full` trip is given, the places come from there. If its `payment` is given,
/// the amounts do.
pub(crate) fn past_trip(
    reader: Reader,
    driven: PastTrip,
    full: Option<Trip>,
    payment: Option<Payment>,
) -> api::PastTrip {
    let full = full.and_then(|trip| Some(visible_trip(reader, DataKind::Accounts, trip).ok()?.1));
    let share = full.as_ref().and_then(|trip| trip.bill?.sponsored());
    let share_driver_minor = share.map_or(0, |it| it.parts.driver_minor(it.minor));
    let (from, to) = full.map_or((None, None), |trip| (Some(trip.pickup), trip.destination));
    let address = |place: Option<Place>| place.map(|it| it.address).filter(|it| !it.is_empty());
    let PastTrip { trip, booking, ended, pickup, destination, at, earned, .. } = driven;
    let billed = earned.map(|it| (it.total_minor, it.driver_minor));
    let (total_minor, driver_minor) =
        payment.map(|it| (it.total_minor, it.driver_minor)).or(billed).unzip();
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
        total_minor,
        driver_minor: driver_minor.map(|it| it + share_driver_minor),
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

#[cfg(test)]
mod tests {
    use super::*;
    use api::PaymentStatus::{Processing, Waiting};

    #[test]
    fn a_driver_is_not_told_that_a_bill_waits_for_the_payers_allowance() {
        let seen = |relation, reason| {
            let trip = Trip { review: Some(reason), ..samples::trip(&samples::nth_offer(1)) };
            (visible_status(relation, &trip, Waiting), visible_review(relation, &trip).is_some())
        };
        assert_eq!(seen(Relation::Driver, ReviewReason::Allowance), (Processing, false));
        assert_eq!(seen(Relation::Driver, ReviewReason::AboveQuote), (Waiting, true));
        assert_eq!(seen(Relation::Rider, ReviewReason::Allowance), (Waiting, true));
    }

    #[test]
    fn a_driver_sees_a_late_tip_only_when_it_is_paid() {
        let sees = |relation, state| {
            let payment = Payment { state, ..samples::payment() };
            late_tip(relation, &PaymentReply { payment, refunds: None, challenge: None }).is_some()
        };
        assert!(sees(Relation::Rider, PaymentState::Processing));
        assert!(!sees(Relation::Driver, PaymentState::Processing));
        assert!(sees(Relation::Driver, PaymentState::Paid));
    }
}
