//! What a ride and a cancellation cost, for services that know the ride already.

use crate::App;
use crate::http::openapi;
use crate::input::ride::trip_state;
use crate::pricing::views::fare_lines;
use api::{CancellationFee, CancellationFeeReason, Fare, TripStatus};
use axum::extract::State;
use axum::response::IntoResponse;
use domain::policy::rules::RuleInput;
use domain::pricing::fare;
use domain::rides::terms::tariff;
use domain::rides::trip;
use http_server::access;
use http_server::extractors::{QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::reader::DataKind;
use http_server::response::{Json, Reply};
use proto::record::command::TripStep;
use proto::record::pricing::fare::{ONE_BP, Tariff};
use proto::record::{CityId, Initiator, VehicleType};
use proto::rpc::{GetCancellationFee, GetTrip};
use proto::{Scope, TripId};
use serde::Deserialize;
use std::ops::RangeInclusive;
use utoipa::IntoParams;

/// The valid distances, in kilometres.
const DISTANCE_RANGE_KM: RangeInclusive<f64> = 0.0..=1_000.0;
/// The valid factors of surge. The policy allows no higher one.
const SURGE_RANGE: RangeInclusive<f64> = 1.0..=2.5;

/// The measures of a ride.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct FareQuery {
    #[param(minimum = 0, maximum = 1_000)]
    distance_km: f64,
    /// The time on the way, in seconds.
    duration_sec: u32,
    /// The factor on the price because of high demand; 1 by default.
    #[param(minimum = 1, maximum = 2.5)]
    surge: Option<f64>,
    /// `SEDAN` by default.
    #[serde(default, deserialize_with = "api::text::maybe::deserialize")]
    vehicle_type: Option<VehicleType>,
    /// The city; by default 1, or the first of the caller's tenant.
    city_id: Option<u16>,
}

access!(calculate_fare: RIDER | DRIVER | GATEWAY | DISPATCHER | SUPPORT, Filtered, any_device);
/// Returns the fare of a ride of this length at the current prices, line by line.
#[utoipa::path(
    get,
    path = "/v1/pricing/calculate-fare",
    tag = "trips",
    params(FareQuery),
    responses((status = 200, description = "The fare", body = Fare), openapi::Operations),
)]
pub(crate) async fn calculate_fare(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(ride): QueryParams<FareQuery>,
) -> Reply {
    let FareQuery { distance_km, duration_sec, surge, vehicle_type, city_id } = ride;
    let metres = scale_to_integer("distance_km", distance_km, DISTANCE_RANGE_KM, 1_000.0)?;
    let surge_bp = scale_to_integer("surge", surge.unwrap_or(1.0), SURGE_RANGE, f64::from(ONE_BP))?;
    let tariff = current_tariff(&app, call.scope(), vehicle_type, city_id)?;
    let distance_mm = u64::from(metres) * 1_000;
    let fare = fare::fare(&tariff, surge_bp, distance_mm, u64::from(duration_sec) * 1_000, 0);
    Ok(Json(fare_lines(&fare, surge_bp, tariff.currency)).into_response())
}

/// A cancellation.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CancellationQuery {
    /// The trip that its rider may want to cancel. With it, the other parameters are not needed.
    #[serde(default, deserialize_with = "api::text::maybe::deserialize")]
    trip_id: Option<TripId>,
    /// The status of the trip before the cancellation.
    status: Option<TripStatus>,
    /// The party that cancels.
    cancelled_by: Option<api::Initiator>,
    /// Time since the driver was assigned, in seconds. The first of the trip's `transitions` has
    /// that time.
    time_since_assigned: Option<u32>,
    /// `SEDAN` by default.
    #[serde(default, deserialize_with = "api::text::maybe::deserialize")]
    vehicle_type: Option<VehicleType>,
    /// The city; by default 1, or the first of the caller's tenant.
    city_id: Option<u16>,
}

access!(cancellation_fee: RIDER | DRIVER | GATEWAY | DISPATCHER | SUPPORT, Filtered);
/// Returns what the cancellation of a trip costs the rider.
///
/// With `trip_id`, it is the fee of that trip at this moment: it has the prices of its booking, and
/// no fee if the driver is over five minutes late for the pickup. Without one, it is the fee at the
/// current prices for `status`, `cancelled_by` and `time_since_assigned`.
#[utoipa::path(
    get,
    path = "/v1/policies/cancellation-fee",
    tag = "trips",
    params(CancellationQuery, openapi::PartyHeaders),
    responses((status = 200, description = "The fee", body = CancellationFee), openapi::CancellationFee),
)]
pub(crate) async fn cancellation_fee(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(cancellation): QueryParams<CancellationQuery>,
) -> Reply {
    let CancellationQuery {
        trip_id,
        status,
        cancelled_by,
        time_since_assigned,
        vehicle_type,
        city_id,
    } = cancellation;
    if let Some(trip) = trip_id {
        return fee_of_trip(&app, &call, trip).await;
    }
    let (Some(status), Some(cancelled_by), Some(time_since_assigned)) =
        (status, cancelled_by, time_since_assigned)
    else {
        let needed = "needs trip_id, or status, cancelled_by and time_since_assigned";
        return Err(Problem::bad_request("query", needed));
    };
    let cancel = TripStep::Cancel { reason: None };
    if let Err(code) = trip::next_state(trip_state(status), &cancel) {
        return Err(Problem::bad_request("status", code.meaning().trim()));
    }
    let by = match cancelled_by {
        api::Initiator::Rider => Initiator::Rider,
        api::Initiator::Driver => Initiator::Driver,
        api::Initiator::System => Initiator::System,
    };
    let tariff = current_tariff(&app, call.scope(), vehicle_type, city_id)?;
    let fee_minor = fare::cancellation_fee(&tariff, by, u64::from(time_since_assigned) * 1_000);
    let reason = match by {
        Initiator::Rider if fee_minor > 0 => CancellationFeeReason::Late,
        Initiator::Rider => CancellationFeeReason::InTime,
        Initiator::Driver | Initiator::System => CancellationFeeReason::NotByRider,
    };
    let currency = tariff.currency.to_string();
    Ok(Json(CancellationFee { fee_minor, currency, reason }).into_response())
}

async fn fee_of_trip(app: &App, call: &RequestContext, id: TripId) -> Reply {
    let trip = app.router.send(GetTrip { trip: id }, call.context()).await.value()?;
    call.reader().relation(DataKind::Dispatch, trip.rider, Some(trip.driver))?;
    let usual_minor =
        app.router.send(GetCancellationFee { trip: id }, call.context()).await.value()?;
    let fee_minor = if Box::pin(app.regions.is_stale(id)).await? { 0 } else { usual_minor };
    let tariff = trip.quote.tariff;
    let since_ms = trip.transitions.first().map_or(0, |first| app.clock.wall().since(first.at));
    let reason = match (fee_minor, fare::cancellation_fee(&tariff, Initiator::Rider, since_ms)) {
        (0, 0) => CancellationFeeReason::InTime,
        (0, _) => CancellationFeeReason::DriverLate,
        _ => CancellationFeeReason::Late,
    };
    let currency = tariff.currency.to_string();
    Ok(Json(CancellationFee { fee_minor, currency, reason }).into_response())
}

/// Returns the current prices of a vehicle type in a city.
fn current_tariff(
    app: &App,
    scope: Scope,
    vehicle_type: Option<VehicleType>,
    city_id: Option<u16>,
) -> Result<Tariff, Problem> {
    let book = app.documents.current().policy.load_full();
    let city = city_id.map_or_else(|| book.cities().usual(scope), CityId);
    if !book.cities().has(scope, city) {
        return Err(Problem::bad_request(
            "city_id",
            format!("there is no document city.{}", city.0),
        ));
    }
    app.documents.current().vehicles().check_known("vehicle_type", vehicle_type)?;
    let kind = Some(vehicle_type.unwrap_or(VehicleType::SEDAN));
    let subject = RuleInput { kind, ..book.subject_at(Some(city), app.clock.wall()) };
    Ok(tariff(&book, &book.for_subject(&subject), city))
}

/// Converts a value of a request to an integer.
fn scale_to_integer(
    field: &str,
    value: f64,
    valid: RangeInclusive<f64>,
    scale: f64,
) -> Result<u32, Problem> {
    if !valid.contains(&value) {
        let what = format!("must be {} to {}", valid.start(), valid.end());
        return Err(Problem::bad_request(field, what));
    }
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the valid values are small and not negative"
    )]
    let scaled = (value * scale).round() as u32;
    Ok(scaled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_outside_its_range_is_refused() {
        let surge = |value| scale_to_integer("surge", value, SURGE_RANGE, 10_000.0).ok();
        assert_eq!([surge(1.0), surge(1.25)], [Some(10_000), Some(12_500)]);
        assert_eq!([surge(0.9), surge(2.6), surge(f64::NAN)], [None; 3]);
    }
}
