//! Validates requests about bookings and trips, and converts them to records.

use crate::App;
use crate::input::place::{CheckedPings, RawPosition, place, stops};
use crate::input::ride::{self, RideOptions};
use crate::people::views::initiator;
use api::input::{Check, Line, PinCode};
use api::{LatLng, RecordedPosition, TrailUpload, TripCancellation, TripEnd, TripStart};
use domain::positions::validate::{PositionError, TIMESTAMP_MIN_MS, correct_future_times};
use domain::rides::booking::schedule::LEAD_MAX_MS;
use domain::rides::terms::{BookingRequest, NamedDriver};
use http_server::extractors::RequestContext;
use http_server::problem::Problem;
use proto::RiderId;
use proto::code::Refusal;
use proto::machine::Level;
use proto::record::Reason;
use proto::record::command::{BookingChanges, TripStep};
use proto::record::payments::Method;
use proto::record::people::party::Pin;
use proto::record::positions::cell::Ping;
use proto::record::pricing::fare::Extra;
use proto::record::rides::booking::PriceAuthor;
use proto::record::rides::booking::{
    BookingDetails, BookingOrigin, DESK_SCHEDULED_MAX, DeskDetails, Passenger,
};
use proto::record::rides::delivery::{Delivery, Proof, ProofRule};
use proto::record::rides::trail::{PIECE_MAX, TrailPoint};
use proto::record::rides::trip::Ending;
use proto::record::{Initiator, VehicleType};
use proto::units::Point;
use proto::{Code, DriverId, WallMs};

/// Validates optional coordinates. The point (0, 0) counts as missing.
pub(super) fn optional_point(field: &str, at: Option<LatLng>) -> Result<Option<Point>, Problem> {
    let point =
        at.map(|at| at.point().map_err(|_| Problem::coordinate_out_of_range(field))).transpose()?;
    Ok(point.filter(|point| point.to_e7() != (0, 0)))
}

/// Returns the PIN that the driver has entered to start a trip, if any.
pub(crate) fn pin(start: TripStart) -> Result<Option<Pin>, Problem> {
    start.otp.map(parse_pin).transpose()
}

/// Parses a four-digit PIN. Malformed text gets the same error as a wrong PIN, without using up an
/// attempt.
fn parse_pin(otp: PinCode) -> Result<Pin, Problem> {
    otp.check("otp").map_err(|_| Refusal::from(Code::InvalidOtp).into())
}

/// Checks what the driver reports at the end of a trip.
fn trip_end_report(end: TripEnd) -> Result<Ending, Problem> {
    Ok(Ending {
        bridges: None,
        dropoff: optional_point("dropoff", end.dropoff)?,
        odometer_m: end.odometer_km.map(odometer_m).transpose()?,
        duration_s: end.actual_duration_sec,
        extras: end
            .extras
            .into_iter()
            .map(|it| Extra { name: it.name, minor: it.amount_minor })
            .collect(),
        meter_minor: end.meter_minor,
        is_broken_off: end.broken_off,
    })
}

/// Converts the odometer value to metres.
fn odometer_m(km: f64) -> Result<u32, Problem> {
    if !(0.0..=4_000_000.0).contains(&km) {
        return Err(Problem::bad_request("odometer_km", "must be 0 to 4000000"));
    }
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the range 0 to 4e9 was checked above"
    )]
    let metres = (km * 1_000.0).round() as u32;
    Ok(metres)
}

/// Returns the highest fee of a cancellation. It is dropped until an upgrade has finished, because
/// nobody may be kept from cancelling.
pub(crate) fn max_fee(app: &App, sent_minor: Option<u64>) -> Option<u64> {
    sent_minor.filter(|_| app.cluster_info.require_level(Level::FOURTH).is_ok())
}

/// Returns the reason of a cancellation. Fails if the body names a party other than `by`.
pub(crate) fn cancel_reason(
    cancellation: TripCancellation,
    by: Initiator,
) -> Result<Option<Reason>, Problem> {
    optional_point("location", cancellation.location)?;
    if cancellation.cancelled_by.is_some_and(|named| named != initiator(by)) {
        return Err(Problem::bad_request(
            "cancelled_by",
            "must be the party that sends the request",
        ));
    }
    reason(cancellation.reason, by == Initiator::System)
}

/// Reads the reason of a cancellation. It is stored as free text, unless staff give one of the two
/// reserved reasons that end a series of recurring rides.
pub(crate) fn reason(given: Option<Line>, is_staff: bool) -> Result<Option<Reason>, Problem> {
    let text = given.unwrap_or_default().check("reason")?;
    let mut of_series = [Reason::SeriesEnded, Reason::RestOfSeries].into_iter();
    Ok(of_series.find(|it| is_staff && it.to_string() == text).or_else(|| Reason::remark(&text)))
}

/// How old an uploaded position may be and still count as the vehicle's current position, in
/// milliseconds.
const LIVE_POSITION_AGE_MAX_MS: u64 = 60_000;

/// The usable positions of an upload.
pub(crate) struct ValidPositions {
    /// In order of time.
    pub(crate) points: Vec<TrailPoint>,
    /// The current position of the vehicle. `None` if the newest position is too old.
    pub(crate) current: Option<Ping>,
}

/// Checks each position of an upload. Fails if none is usable.
pub(crate) fn trail_upload(
    upload: &TrailUpload,
    driver: DriverId,
    now: WallMs,
) -> Result<ValidPositions, Problem> {
    if upload.locations.len() > PIECE_MAX {
        let detail = format!("{} positions, the limit is {PIECE_MAX}", upload.locations.len());
        return Err(Refusal::new(Code::TooLarge, detail).into());
    }
    if upload.sent_at_ms.is_some_and(|sent| sent < TIMESTAMP_MIN_MS) {
        return Err(Problem::bad_request("sent_at_ms", PositionError::TimeInSeconds));
    }
    let checked = CheckedPings::of(upload.locations.iter().map(|it| {
        let RecordedPosition { lat, lng, accuracy_m, speed_kmh, bearing, recorded_at_ms } = *it;
        let heading_deg = bearing;
        let at = recorded_at_ms;
        let at_field = "recorded_at_ms";
        RawPosition { lat, lng, speed_kmh, heading_deg, accuracy_m, at, at_field }.check(driver)
    }))?;
    let mut pings = checked.pings;
    // How far the phone's clock is behind or ahead of this node's clock.
    let (behind_ms, ahead_ms) = upload
        .sent_at_ms
        .map_or((0, 0), |sent| (now.0.saturating_sub(sent), sent.saturating_sub(now.0)));
    for ping in &mut pings {
        ping.at = WallMs(ping.at.0.saturating_add(behind_ms).saturating_sub(ahead_ms));
    }
    pings.sort_by_key(|ping| ping.at);
    let mut newest =
        [*pings.last().ok_or_else(|| Problem::bad_request("locations", "is empty"))?];
    correct_future_times(now, &mut newest);
    // For the current position, undo the correction of a slow phone clock. Live pings keep the
    // phone's time, so a corrected position would seem newer than the pings that follow it.
    let as_live = |ping: Ping| Ping { at: WallMs(ping.at.0.saturating_sub(behind_ms)), ..ping };
    let current = newest
        .into_iter()
        .find(|newest| now.since(newest.at) <= LIVE_POSITION_AGE_MAX_MS)
        .map(as_live);
    let recorded = |ping: &Ping| TrailPoint {
        point: ping.point,
        recorded_at: ping.at,
        accuracy_m: ping.accuracy_m,
    };
    Ok(ValidPositions { points: pings.iter().map(recorded).collect(), current })
}

/// Checks a new booking. The caller fills in the rider's `tier`. `code` generates the PIN for a
/// delivery that needs one.
pub(crate) fn new_booking(
    new: api::NewBooking,
    rider: RiderId,
    call: &RequestContext,
    code: impl FnOnce() -> Pin,
) -> Result<BookingRequest, Problem> {
    let extras = RideOptions {
        share: new.share,
        has_stops: !new.stops.is_empty(),
        is_scheduled: new.pickup_at.is_some(),
        boxes: new.delivery.as_ref().map(|delivery| delivery.boxes),
    };
    if new.confirm_rides.is_some_and(|rides| usize::from(rides) > DESK_SCHEDULED_MAX) {
        let range = format!("must be 0 to {DESK_SCHEDULED_MAX}");
        return Err(Problem::bad_request("confirm_rides", range));
    }
    if new.lead_ms.is_some_and(|ms| ms > LEAD_MAX_MS || new.pickup_at.is_none()) {
        let rule = format!("needs pickup_at, and is at most {LEAD_MAX_MS} (four hours)");
        return Err(Problem::bad_request("lead_ms", rule));
    }
    let call_sign = non_empty(new.call_sign.check("call_sign")?);
    let desk = DeskDetails {
        passenger: new.passenger.map(passenger).transpose()?,
        note: non_empty(new.note.check("note")?),
        reference: non_empty(new.reference.check("reference")?),
        lead_ms: new.lead_ms,
        taken_by: None,
        price_author: new
            .agreed_minor
            .and(call.staff())
            .map(|staff| PriceAuthor { staff, at: call.reader().now() }),
    };
    let origin = if matches!(call.proof(), http_server::Proof::SmsWebhook(_)) {
        BookingOrigin::Sms
    } else if new.by_staff || call_sign.is_some() || new.lead_ms.is_some() {
        BookingOrigin::Desk
    } else {
        BookingOrigin::App
    };
    let pickup = place("pickup", new.pickup)?;
    let is_plain = !new.share && new.stops.is_empty() && new.delivery.is_none();
    let destination = match new.destination {
        Some(destination) => Some(place("destination", destination)?),
        None if origin.is_call() && is_plain => None,
        None => {
            let why = "is missing; only a private ride by_staff without stops needs none";
            return Err(Problem::bad_request("destination", why));
        }
    };
    Ok(BookingRequest {
        rider,
        tier: 0,
        sponsor: None,
        is_sent_by_staff: call.staff().is_some(),
        method: non_empty(new.payment_method).as_deref().map(payment_method).transpose()?,
        details: BookingDetails {
            origin,
            pickup,
            destination,
            stops: stops(new.stops)?,
            delivery: new.delivery.map(|new| delivery(new, code)).transpose()?.map(Box::new),
            desk: (desk != DeskDetails::default()).then(|| Box::new(desk)),
            confirm_rides: new.confirm_rides.unwrap_or(1),
        },
        requirements: extras.add_to(ride::requirements(
            VehicleType::SEDAN,
            new.seats,
            &new.capabilities,
        )?)?,
        class: new.vehicle_type,
        pickup_at: new.pickup_at,
        driver: call_sign.map(NamedDriver::CallSign),
        agreed_minor: new.agreed_minor,
        tip_minor: new.tip_minor,
    })
}

/// Validates the text fields of an edit to a booking. The amounts pass through unchecked.
pub(crate) fn changes(
    new: api::BookingChanges,
    staff: Option<String>,
) -> Result<BookingChanges, Problem> {
    Ok(BookingChanges {
        passenger: new.passenger.map(|it| it.map(passenger).transpose()).transpose()?,
        note: new.note.check("note")?.map(non_empty),
        reference: new.reference.check("reference")?.map(non_empty),
        agreed_minor: new.agreed_minor,
        tip_minor: new.tip_minor,
        staff,
    })
}

fn passenger(new: api::NewPassenger) -> Result<Passenger, Problem> {
    Ok(Passenger {
        name: new.name.check("passenger.name")?,
        phone: new.phone.check("passenger.phone")?,
    })
}

fn non_empty(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}

fn delivery(new: api::NewDelivery, code: impl FnOnce() -> Pin) -> Result<Delivery, Problem> {
    let Some(api::NewRecipient { name, phone: phone @ Some(_) }) = new.recipient else {
        return Err(Problem::bad_request("delivery.recipient", "needs a name and a phone"));
    };
    Ok(Delivery {
        name: name.check("delivery.recipient.name")?,
        phone: phone.check("delivery.recipient.phone")?,
        note: new.note.unwrap_or_default().check("delivery.note")?,
        proof: match new.proof {
            None => ProofRule::None,
            Some(api::Proof::Code) => ProofRule::Code(code()),
            Some(api::Proof::Reference) => ProofRule::Reference,
        },
    })
}

/// Returns the step that ends a trip, with the proof of a delivery if the driver sends one.
pub(crate) fn end(mut end: TripEnd) -> Result<TripStep, Problem> {
    let proof = match (end.otp.take(), end.reference.take()) {
        (None, None) => return Ok(TripStep::End(trip_end_report(end)?)),
        (Some(otp), None) => Proof::Code(parse_pin(otp)?),
        (None, Some(reference)) => Proof::Reference(reference.check("reference")?),
        (Some(_), Some(_)) => {
            return Err(Problem::bad_request("reference", "send either otp or reference"));
        }
    };
    Ok(TripStep::HandOver(trip_end_report(end)?, proof))
}

/// Converts a driver's report of a cash or card terminal payment to a trip step.
pub(crate) fn cash(report: api::TripCash) -> Result<TripStep, Problem> {
    match (report.terminal_slip.check("terminal_slip")?, report.paid) {
        (None, _) if report.tip_minor.is_some() => {
            Err(Problem::bad_request("tip_minor", "needs terminal_slip; drivers keep tips in cash"))
        }
        (None, paid) => Ok(TripStep::Cash { paid }),
        (Some(slip), true) => {
            Ok(TripStep::Terminal { slip, tip_minor: report.tip_minor.unwrap_or(0) })
        }
        (Some(_), false) => Err(Problem::bad_request("terminal_slip", "needs paid to be true")),
    }
}

fn payment_method(given: &str) -> Result<Method, Problem> {
    Method::ALL.into_iter().find(|known| known.name().eq_ignore_ascii_case(given)).ok_or_else(
        || {
            // Keep the client's input out of the error message, because it may be a card number.
            Problem::bad_request(
                "payment_method",
                format!("must be one of {}", Method::ALL.map(Method::name).join(", ")),
            )
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: WallMs = WallMs(1_700_000_000_000);

    fn recorded(ages_ms: &[u64], lat: f64) -> Result<ValidPositions, Problem> {
        let location = |age_ms: &u64| RecordedPosition {
            lat,
            lng: 2.0,
            accuracy_m: None,
            speed_kmh: Some(-1.0),
            bearing: Some(-1.0),
            recorded_at_ms: NOW.0 - age_ms,
        };
        let locations = ages_ms.iter().map(location).collect();
        let upload = TrailUpload { locations, sent_at_ms: None };
        trail_upload(&upload, DriverId::from_raw(1), NOW)
    }

    #[test]
    fn an_old_upload_has_no_current_position() {
        let recorded = |ages_ms: &[u64]| recorded(ages_ms, 1.0).unwrap();
        assert_eq!(recorded(&[5_000, 1_000]).current.map(|ping| ping.at.0), Some(NOW.0 - 1_000));
        let old = recorded(&[700_000, 600_000]);
        assert_eq!((old.points.len(), old.current), (2, None));
    }

    #[test]
    fn a_slow_phone_clock_is_corrected_in_the_trail_but_not_in_the_current_position() {
        let location = RecordedPosition {
            lat: 1.0,
            lng: 2.0,
            accuracy_m: None,
            speed_kmh: None,
            bearing: None,
            recorded_at_ms: NOW.0 - 301_000,
        };
        let sent_at_ms = Some(NOW.0 - 300_000);
        let upload = TrailUpload { locations: vec![location], sent_at_ms };
        let recorded = trail_upload(&upload, DriverId::from_raw(1), NOW).unwrap();
        assert_eq!(recorded.points[0].recorded_at.0, NOW.0 - 1_000);
        assert_eq!(recorded.current.map(|ping| ping.at.0), Some(NOW.0 - 301_000));
    }

    #[test]
    fn a_reason_code_that_the_caller_may_not_use_becomes_free_text() {
        let given = |text: &str, is_staff| reason(Some(text.into()), is_staff).unwrap();
        for (_, name) in Reason::NAMED {
            assert_eq!(given(name, false), Reason::remark(name));
        }
        assert_eq!(given(" SETTLED\n", true), Reason::remark("SETTLED"));
        assert_eq!(given("REST_OF_SERIES", true), Some(Reason::RestOfSeries));
    }

    #[test]
    fn rejects_an_unknown_payment_method_without_echoing_it() {
        for (given, known) in [("cash", Method::Cash), ("Card", Method::Card)] {
            assert_eq!(payment_method(given).unwrap(), known);
        }
        assert!(payment_method("COINS").is_err(), "nothing would collect the fare");
        let problem = payment_method("VISA 4111111111111111").unwrap_err();
        assert!(!problem.refusal.detail.contains("4111"), "{problem:?}");
    }

    #[test]
    fn coordinates_0_0_mean_an_unknown_location() {
        let optional_point = |lat, lng| optional_point("location", Some(LatLng { lat, lng }));
        assert_eq!(optional_point(0.0, 0.0).unwrap(), None);
        assert!(optional_point(0.0, 1.0).unwrap().is_some() && optional_point(91.0, 0.0).is_err());
        assert!(recorded(&[1], 91.0).is_err() && recorded(&[1], 0.0).is_ok());
    }
}
