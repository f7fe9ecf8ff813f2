//! Validates places and positions.

use crate::input::ride::{capabilities, seats};
use api::Fix;
use api::input::Check;
use domain::positions::validate::{self, PositionError, check_usable};
use http_server::problem::Problem;
use proto::record::positions::cell::Ping;
use proto::record::rides::booking::Requirements;
use proto::record::rides::itinerary::VIA_MAX;
use proto::record::{Place, VehicleType};
use proto::{DriverId, Point, WallMs};
use serde::Deserialize;
use utoipa::IntoParams;

pub(crate) fn place(field: &str, new: api::NewPlace) -> Result<Place, Problem> {
    let point = point(field, new.lat, new.lng)?;
    Ok(Place {
        point,
        address: new.address.unwrap_or_default().check(&format!("{field}.address"))?,
        is_approximate: new.approximate,
    })
}

/// Checks the stops between a pickup and a destination.
pub(crate) fn stops(stops: Vec<api::NewPlace>) -> Result<Vec<Place>, Problem> {
    if stops.len() > VIA_MAX {
        return Err(Problem::bad_request("stops", format!("a ride has at most {VIA_MAX}")));
    }
    stops.into_iter().enumerate().map(|(n, stop)| place(&format!("stops[{n}]"), stop)).collect()
}

/// Checks the range of a coordinate. Refuses 0,0, because clients without a position send it.
pub(crate) fn point(field: &str, lat: f64, lng: f64) -> Result<Point, Problem> {
    let point =
        Point::from_degrees(lat, lng).map_err(|_| Problem::coordinate_out_of_range(field))?;
    match point.to_e7() {
        (0, 0) => Err(Problem::invalid_place(field, PositionError::ZeroCoordinates)),
        _ => Ok(point),
    }
}

/// Converts a measured quantity to a small integer. Phones send a value below 0 if they do not know
/// it. It counts as 0.
fn quantize(value: Option<f64>, scale: f64) -> u16 {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "cut to the range of a u16"
    )]
    let cut = (value.unwrap_or(0.0) * scale).round().clamp(0.0, f64::from(u16::MAX)) as u16;
    cut
}

/// The values of a position before the checks.
pub(crate) struct RawPosition<'a> {
    pub(crate) lat: f64,
    pub(crate) lng: f64,
    pub(crate) speed_kmh: Option<f64>,
    pub(crate) heading_deg: Option<f64>,
    pub(crate) accuracy_m: Option<f64>,
    pub(crate) at: u64,
    /// The name of the time field in the client's request.
    pub(crate) at_field: &'a str,
}

impl RawPosition<'_> {
    /// Returns the position of `driver`. Only an unusable place or time is refused.
    pub(crate) fn check(&self, driver: DriverId) -> Result<Ping, Problem> {
        let point = point("lat, lng", self.lat, self.lng)?;
        if self.accuracy_m.is_some_and(|accuracy_m| accuracy_m < 0.0) {
            return Err(Problem::bad_request("accuracy_m", "is below 0, so the place is invalid"));
        }
        let heading_deg = self.heading_deg.filter(|deg| *deg >= 0.0);
        let ping = Ping {
            driver,
            point,
            // In a ping, 0 means unknown, so due north becomes 1 degree.
            heading_deg: heading_deg.map_or(0, |deg| (quantize(Some(deg), 1.0) % 360).max(1)),
            // km/h to cm/s
            speed_cms: quantize(self.speed_kmh, 100.0 / 3.6),
            accuracy_m: quantize(self.accuracy_m, 1.0),
            at: WallMs(self.at),
            fix_age_ms: 0,
            from_tracker: false,
        };
        check_usable(&ping).map_err(|why| Problem::bad_request(self.at_field, why))?;
        Ok(ping)
    }
}

/// Checks a position and returns it as one of `driver`.
pub(crate) fn ping(fix: &Fix, driver: DriverId) -> Result<Ping, Problem> {
    let Fix { lat, lng, speed_kmh, heading_deg, accuracy_m, fix_age_ms, ts } = *fix;
    RawPosition { lat, lng, speed_kmh, heading_deg, accuracy_m, at: ts, at_field: "ts" }
        .check(driver)
        .map(|ping| Ping { fix_age_ms: validate::fix_age_ms(fix_age_ms), ..ping })
}

/// The result of checking many positions: the usable ones, and the reason for the first refusal.
pub(crate) struct CheckedPings {
    pub(crate) pings: Vec<Ping>,
    pub(crate) refused: u32,
    pub(crate) first_error: Option<Problem>,
}

impl CheckedPings {
    /// Separates usable and refused positions. Fails with the first reason if none is usable.
    pub(crate) fn of(all: impl Iterator<Item = Result<Ping, Problem>>) -> Result<Self, Problem> {
        let mut checked = Self { pings: Vec::new(), refused: 0, first_error: None };
        for (place, one) in all.enumerate() {
            match one {
                Ok(ping) => checked.pings.push(ping),
                Err(mut problem) => {
                    checked.refused += 1;
                    problem.refusal.detail =
                        format!("position {place}: {}", problem.refusal.detail);
                    checked.first_error.get_or_insert(problem);
                }
            }
        }
        match (checked.pings.is_empty(), checked.first_error) {
            (true, Some(problem)) => Err(problem),
            (_, first) => Ok(Self { first_error: first, ..checked }),
        }
    }
}

/// The parameters of a search for drivers.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct NearbyParams {
    #[param(minimum = -90, maximum = 90)]
    pub(crate) lat: f64,
    #[param(minimum = -180, maximum = 180)]
    pub(crate) lng: f64,
    /// Search radius, in metres; 2,000 by default.
    #[param(minimum = 1, maximum = 10_000)]
    pub(crate) radius_m: Option<u32>,
    /// The highest number of drivers in the reply; 20 by default.
    #[param(minimum = 1, maximum = 200)]
    pub(crate) limit: Option<u16>,
    /// Any type by default. Required with `capabilities` or `seats`.
    #[serde(default, deserialize_with = "api::text::maybe::deserialize")]
    pub(crate) vehicle_type: Option<VehicleType>,
    /// What the vehicle must offer, separated by commas.
    capabilities: Option<String>,
    /// Free seats that the vehicle must have.
    #[param(minimum = 1, maximum = 64)]
    seats: Option<u8>,
    /// Return only drivers who can get an offer now.
    #[serde(default)]
    pub(crate) free_only: bool,
    /// Also return drivers whose trips end in the circle within this time, in seconds.
    #[param(minimum = 0, maximum = 600)]
    pub(crate) within_s: Option<u32>,
}

impl NearbyParams {
    /// Returns the requirements on the vehicle. `None` if every driver fits.
    pub(crate) fn requirements(&self) -> Result<Option<Requirements>, Problem> {
        let Some(kind) = self.vehicle_type else {
            return match (&self.capabilities, self.seats) {
                (None, None) => Ok(None),
                (..) => Err(Problem::bad_request(
                    "vehicle_type",
                    "is required together with capabilities or seats",
                )),
            };
        };
        let named = self.capabilities.iter().flat_map(|names| names.split(','));
        let named: Vec<String> = named.map(|name| name.trim().to_owned()).collect();
        // Without `seats`, 0 seats are required, so that the result also has vehicles on a trip.
        let free = self.seats.map_or(Ok(0), |n| seats("seats", n))?;
        let capabilities = capabilities("capabilities", &named)?;
        Ok(Some(Requirements { capabilities, seats: free, ..Requirements::seat(kind) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_by_capabilities_or_seats_needs_a_vehicle_type() {
        let around = |mut value: serde_json::Value| {
            (value["lat"], value["lng"]) = (1.into(), 2.into());
            serde_json::from_value::<NearbyParams>(value).unwrap().requirements()
        };
        let json = serde_json::json!({ "capabilities": "child_seat, wheelchair", "seats": 3 });
        assert!(around(json.clone()).is_err());
        let mut named = json;
        named["vehicle_type"] = "SUV".into();
        let requirements = around(named).unwrap().unwrap();
        assert_eq!(
            (requirements.kind, requirements.capabilities.0, requirements.seats),
            (VehicleType::SUV, 3, 3)
        );
        assert_eq!(around(serde_json::json!({})).unwrap(), None);
        assert!(around(serde_json::json!({ "vehicle_type": "SUV", "capabilities": "x" })).is_err());
    }

    #[test]
    fn a_quantity_that_a_phone_overstates_is_cut_and_one_that_it_does_not_know_is_0() {
        assert_eq!(quantize(Some(1e9), 1.0), u16::MAX);
        assert_eq!(quantize(Some(36.0), 100.0 / 3.6), 1_000);
        assert_eq!((quantize(Some(-1.0), 1.0), quantize(None, 1.0)), (0, 0));
    }

    const TS: u64 = 1_700_000_000_000;

    fn fix(more: &str) -> Result<Ping, Problem> {
        let json = format!("{{\"lat\":1,\"lng\":2,\"ts\":{TS}{more}}}");
        ping(&serde_json::from_str(&json).unwrap(), DriverId::from_raw(1))
    }

    #[test]
    fn a_position_is_refused_only_for_its_place_or_time() {
        let unknown = fix(",\"speed_kmh\":-1,\"heading_deg\":-1,\"altitude\":7").unwrap();
        assert_eq!((unknown.speed_cms, unknown.heading_deg), (0, 0));
        assert_eq!(fix(",\"heading_deg\":0").unwrap().heading_deg, 1, "north is not unknown");
        assert!(fix(",\"accuracy_m\":-1").is_err());
        let ages = ["", ",\"fix_age_ms\":-1", ",\"fix_age_ms\":7200000.5"];
        assert_eq!(ages.map(|age| fix(age).unwrap().fix_age_ms), [0, 0, 7_200_000]);
        let other = |lat, lng, ts| Fix {
            lat,
            lng,
            ts,
            speed_kmh: None,
            heading_deg: None,
            accuracy_m: None,
            fix_age_ms: None,
        };
        let refused = |fix: Fix| ping(&fix, DriverId::from_raw(1)).unwrap_err().refusal;
        assert_eq!(refused(other(0.0, 0.0, TS)).code, proto::Code::BadCoordinate);
        assert!(refused(other(1.0, 2.0, TS / 1_000)).detail.contains("milliseconds"));
        for (lat, lng) in [(0.0, 2.0), (1.0, 0.0)] {
            assert!(ping(&other(lat, lng, TS), DriverId::from_raw(1)).is_ok(), "{lat},{lng}");
        }
    }

    #[test]
    fn bad_positions_are_left_out_and_only_bad_ones_are_an_error() {
        let all = || [fix(",\"accuracy_m\":-1"), fix(""), fix("")].into_iter();
        let checked = CheckedPings::of(all()).unwrap();
        assert_eq!(
            (checked.pings.len(), checked.refused, checked.first_error.is_some()),
            (2, 1, true)
        );
        let problem = CheckedPings::of(all().take(1)).map(|_| ()).unwrap_err();
        assert!(problem.refusal.detail.starts_with("position 0: accuracy_m"), "{problem:?}");
        assert_eq!(CheckedPings::of(all().take(0)).unwrap().pings, []);
    }
}
