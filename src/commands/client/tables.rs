//! Formats responses of the API as tables. Status names are the API's.

use crate::commands::status_name;
use api::{
    Booking, BookingOffer, Delivery, Driver, Fare, LatLng, Nearby, PaymentStatus, Place, Quotes,
    Receipt, Rider, Trip, TripSummary, Vehicle,
};
use node::print::{list, record};
use proto::WallMs;
use proto::record::pricing::fare::{Currency, money};
use std::fmt::Display;

const NO_DESTINATION: &str = "no destination";

pub(in crate::commands) fn degrees(LatLng { lat, lng }: LatLng) -> String {
    format!("{lat:.5},{lng:.5}")
}

pub(super) fn format_place(place: &Place) -> String {
    let coordinates = degrees(place.at);
    match place.address.as_str() {
        _ if place.unknown => NO_DESTINATION.to_owned(),
        "" => coordinates,
        address => format!("{coordinates} ({address})"),
    }
}

/// Returns how long ago something happened. It is exact if the clocks of the cluster and of this
/// machine agree.
pub(in crate::commands) fn ago(now: WallMs, then_ms: u64) -> String {
    let seconds = now.since(WallMs(then_ms)) / 1_000;
    match seconds {
        0..=119 => format!("{seconds} s ago"),
        120..=7_199 => format!("{} min ago", seconds / 60),
        _ => format!("{} h ago", seconds / 3_600),
    }
}

fn optional_cell(value: Option<impl Display>) -> Option<String> {
    value.map(|value| value.to_string())
}

fn yes_no(yes: bool) -> Option<String> {
    Some(if yes { "yes" } else { "no" }.to_owned())
}

fn seats(seats: u8) -> String {
    format!("{seats} {}", if seats == 1 { "seat" } else { "seats" })
}

fn vehicle(vehicle: &Vehicle) -> String {
    let mut text = format!("{}, {}", vehicle.kind, seats(vehicle.seats));
    for detail in vehicle.capabilities.iter().chain([&vehicle.plate]).filter(|d| !d.is_empty()) {
        text = format!("{text}, {detail}");
    }
    text
}

pub(super) fn rider(rider: &Rider, _: WallMs) -> String {
    record([
        ("rider", Some(rider.rider_id.to_string())),
        ("name", Some(rider.name.clone())),
        ("active booking", optional_cell(rider.active_booking_id)),
        ("wallet", balances(&rider.balances)),
    ])
}

pub(super) fn rider_balances(rider: &api::RiderBalances, _: WallMs) -> String {
    record([("rider", Some(rider.rider_id.to_string())), ("wallet", balances(&rider.balances))])
}

pub(super) fn driver(driver: &Driver, _: WallMs) -> String {
    record([
        ("driver", Some(driver.driver_id.to_string())),
        ("name", Some(driver.name.clone())),
        ("status", Some(status_name(&driver.status))),
        ("vehicle", Some(vehicle(&driver.vehicle))),
        ("identity verified", yes_no(driver.kyc_verified)),
        ("can be asked", yes_no(driver.can_accept_bookings)),
        ("offer", optional_cell(driver.current_offer_id)),
        ("booking", optional_cell(driver.current_booking_id)),
        ("trip", optional_cell(driver.current_trip_id)),
    ])
}

pub(super) fn nearby(nearby: &Nearby, now: WallMs) -> String {
    let rows = nearby.drivers.iter().map(|seen| {
        let id = seen.driver_id.to_string();
        let away = format!("{} m", seen.distance_m);
        [id, status_name(&seen.status), away, degrees(seen.at), ago(now, seen.seen_at_ms)]
    });
    let expected = nearby.expected.iter().map(|soon| {
        let id = soon.driver_id.to_string();
        let away = format!("{} m", soon.distance_m);
        [id, "on_trip".into(), away, degrees(soon.at), format!("there in {} s", soon.free_in_s)]
    });
    let table = if nearby.drivers.is_empty() && nearby.expected.is_empty() {
        "no driver found; each must be on duty and send positions".to_owned()
    } else {
        list(["driver", "status", "away", "at", "seen"], rows.chain(expected))
    };
    let partial = if nearby.partial { "\nincomplete: a node did not respond in time" } else { "" };
    format!("{table}{partial}")
}

pub(super) fn quotes(quotes: &Quotes, _: WallMs) -> String {
    let Quotes { currency, decimals, distance_m, duration_s, rides, .. } = quotes;
    let rows = rides.iter().map(|ride| {
        let price = |minor| money(minor, *decimals);
        let range = format!("{} to {} {currency}", price(ride.low_minor), price(ride.high_minor));
        let none = if ride.all_busy { "all cars are busy" } else { "no car nearby" };
        let pickup = ride.pickup_s.map_or(none.to_owned(), |s| format!("in {s} s"));
        [ride.vehicle_type.to_string(), range, format!("{:.1}", ride.surge), pickup]
    });
    let table = list(["vehicle", "price", "surge", "pickup"], rows);
    let km = f64::from(*distance_m) / 1_000.0;
    let keep = |valid_s: u32| {
        format!("\nto keep a price, book within {valid_s} s with --quote; --json shows its text")
    };
    let keep = rides.iter().map(|ride| ride.valid_s).min().map(keep).unwrap_or_default();
    format!("{table}\n{km:.1} km, {} min{keep}", duration_s.div_ceil(60))
}

/// Formats an amount that may be negative.
pub(super) fn signed_amount(minor: i64, currency: &str) -> String {
    let sign = if minor < 0 { "-" } else { "" };
    format!("{sign}{}", amount(minor.unsigned_abs(), currency).unwrap_or_default())
}

/// Formats the balances of a wallet. `None` if it is empty.
pub(super) fn balances(balances: &[api::WalletBalance]) -> Option<String> {
    let each = balances.iter().map(|it| signed_amount(it.balance_minor, &it.currency));
    (!balances.is_empty()).then(|| each.collect::<Vec<_>>().join(", "))
}

/// Formats an amount in minor units with its currency, such as `6.42 EUR`.
pub(super) fn amount(minor: u64, currency: &str) -> Option<String> {
    let currency: Currency = currency.parse().ok()?;
    Some(format!("{} {currency}", money(minor, currency.decimals())))
}

pub(super) fn booking(booking: &Booking, now: WallMs) -> String {
    let requested = |made: &BookingOffer| {
        let BookingOffer { offer_id, driver_id, attempt, distance_m, .. } = made;
        let status = status_name(&made.status);
        let driver = optional_cell(*driver_id).unwrap_or_else(|| "a driver".to_owned());
        let away = distance_m.map_or_else(String::new, |metres| format!(", {metres} m away"));
        format!("{status} {offer_id} to {driver}{away}, attempt {attempt}")
    };
    let offers: Vec<String> = booking.offers.iter().map(requested).collect();
    record([
        ("booking", Some(booking.booking_id.to_string())),
        ("rider", Some(booking.rider_id.to_string())),
        ("status", Some(status_name(&booking.status))),
        ("cancelled by", booking.cancelled_by.as_ref().map(status_name)),
        ("from", Some(format_place(&booking.pickup))),
        ("via", lines(booking.stops.iter().map(format_place))),
        ("to", Some(format_place(&booking.destination))),
        (
            "pickup at",
            booking.pickup_at_ms.and_then(|ms| local_time(ms, booking.time_zone.as_deref())),
        ),
        ("shared", yes_no(true).filter(|_| booking.share)),
        ("delivery", booking.delivery.as_ref().map(delivery)),
        ("wants", Some(format!("{}, {}", booking.vehicle_type, seats(booking.seats)))),
        ("estimated price", amount(booking.estimated_fare_minor, &booking.currency)),
        ("attempt", Some(booking.attempt.to_string())),
        ("offers", Some(offers.join("\n")).filter(|offers| !offers.is_empty())),
        ("driver", optional_cell(booking.driver_id)),
        ("trip", optional_cell(booking.trip_id)),
        ("made", Some(ago(now, booking.created_at_ms))),
    ])
}

fn lines(lines: impl Iterator<Item = String>) -> Option<String> {
    Some(lines.collect::<Vec<_>>().join("\n")).filter(|text| !text.is_empty())
}

/// Formats a time as the clocks of a city show it.
fn local_time(ms: u64, zone: Option<&str>) -> Option<String> {
    let at = jiff::Timestamp::from_millisecond(ms.try_into().ok()?).ok()?;
    Some(at.in_tz(zone.unwrap_or("UTC")).ok()?.strftime("%F %R %Z").to_string())
}

fn delivery(goods: &Delivery) -> String {
    let code = goods.code.as_ref().map_or(String::new(), |code| format!(", code {code}"));
    let returned = if goods.returned { ", back to the sender" } else { "" };
    format!("{} boxes for {}{code}{returned}", goods.boxes, goods.recipient.name)
}

/// Returns the fare of a completed trip, with its currency.
fn price(trip: &Trip) -> Option<String> {
    let fare = trip.fare.as_ref()?;
    amount(fare.total_minor, &fare.currency)
}

/// Returns the amount that the driver must collect in cash and then report.
pub(super) fn cash_due(trip: &Trip) -> Option<String> {
    let is_cash = trip.payment_method.as_deref() == Some("CASH");
    price(trip).filter(|_| is_cash && trip.payment_status == Some(PaymentStatus::Pending))
}

/// Returns how a trip is paid, such as `6.42 EUR, CASH, PAID`.
pub(super) fn payment(trip: &Trip) -> Option<String> {
    let status = status_name(trip.payment_status.as_ref()?);
    let parts = [price(trip), trip.payment_method.clone(), Some(status)];
    Some(parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
}

pub(super) fn trip(trip: &Trip, now: WallMs) -> String {
    let steps: Vec<String> = trip
        .transitions
        .iter()
        .map(|step| {
            let why =
                if step.reason.is_empty() { String::new() } else { format!(" ({})", step.reason) };
            format!(
                "{} by {}, {}{why}",
                status_name(&step.to),
                status_name(&step.by),
                ago(now, step.at_ms)
            )
        })
        .collect();
    record([
        ("trip", Some(trip.trip_id.to_string())),
        ("booking", Some(trip.booking_id.to_string())),
        ("rider", Some(trip.rider_id.to_string())),
        ("driver", Some(trip.driver_id.to_string())),
        ("status", Some(status_name(&trip.status))),
        ("from", Some(format_place(&trip.pickup))),
        (
            "via",
            lines(trip.stops.iter().map(|stop| {
                format!("{} {}", format_place(&stop.place), status_name(&stop.status))
            })),
        ),
        ("to", Some(format_place(&trip.destination))),
        ("shared", yes_no(true).filter(|_| trip.share)),
        ("delivery", trip.delivery.as_ref().map(delivery)),
        ("odometer", trip.odometer_km.map(|km| format!("{km} km"))),
        ("payment", payment(trip)),
        ("steps", Some(steps.join("\n"))),
    ])
}

/// Shows a receipt. Lines of the fare that are 0 are left out.
pub(super) fn receipt(receipt: &Receipt, now: WallMs) -> String {
    let price = |minor: u64| amount(minor, &receipt.currency);
    let line = |of: fn(&Fare) -> u64| {
        receipt.fare.as_ref().map(of).filter(|minor| *minor > 0).and_then(price)
    };
    let way = |ride: &TripSummary| {
        format!("{:.1} km, {} min", ride.distance_km, ride.duration_sec.div_ceil(60))
    };
    let driver = [receipt.driver.as_str(), &receipt.plate];
    let driver = driver.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ");
    let late_tip = |tip: &api::LateTip| {
        Some(format!("{}, {}", price(tip.amount_minor)?, status_name(&tip.status)))
    };
    let raise =
        |it: &api::Raise| Some(format!("{}, {}", price(it.amount_minor)?, status_name(&it.status)));
    let raises =
        receipt.raises.iter().filter_map(raise).reduce(|all, next| format!("{all}; {next}"));
    let has_other_tax = receipt.tax_minor != receipt.fare.as_ref().map_or(0, |fare| fare.tax_minor);
    let status = status_name(&receipt.payment_status);
    let payment = match &receipt.payment_method {
        Some(method) => format!("{method}, {status}"),
        None => status,
    };
    record([
        ("trip", Some(receipt.trip_id.to_string())),
        ("status", Some(status_name(&receipt.status))),
        ("rider", Some(receipt.rider.clone())),
        ("driver", Some(driver)),
        ("from", Some(format_place(&receipt.pickup))),
        ("to", Some(format_place(&receipt.destination))),
        ("ended", Some(ago(now, receipt.ended_at_ms))),
        ("ride", receipt.trip_summary.as_ref().map(way)),
        ("base price", line(|fare| fare.base_minor)),
        ("distance", line(|fare| fare.distance_minor)),
        ("time", line(|fare| fare.time_minor)),
        ("pauses", line(|fare| fare.paused_minor)),
        ("surge", line(|fare| fare.surge_minor)),
        ("less, for sharing", line(|fare| fare.discount_minor)),
        ("up to the minimum", line(|fare| fare.minimum_minor)),
        ("agreed price", line(|fare| fare.agreed_minor)),
        ("waiting", line(|fare| fare.waiting_minor)),
        ("rounded up by", line(|fare| fare.rounding_minor.max(0).unsigned_abs())),
        ("rounded down by", line(|fare| fare.rounding_minor.min(0).unsigned_abs())),
        ("tax", line(|fare| fare.tax_minor)),
        ("extras", line(|fare| fare.extras_minor)),
        ("tip", line(|fare| fare.tip_minor)),
        ("cancellation fee", receipt.cancellation_fee_minor.and_then(price)),
        (
            if receipt.settled_minor.is_some() { "reduced to" } else { "total" },
            price(receipt.total_minor),
        ),
        ("refunded", Some(receipt.refunded_minor).filter(|minor| *minor > 0).and_then(price)),
        ("tax in what is paid", price(receipt.tax_minor).filter(|_| has_other_tax)),
        ("driver's share", receipt.driver_minor.and_then(price)),
        ("payment", Some(payment)),
        ("raises", raises),
        ("late tip", receipt.late_tip.as_ref().and_then(late_tip)),
    ])
}

/// A time in milliseconds that is printed in seconds.
pub(super) struct Milliseconds(pub(super) u64);

impl Milliseconds {
    #[expect(clippy::cast_precision_loss, reason = "shown with one digit after the point")]
    pub(super) fn seconds(&self) -> f64 {
        self.0 as f64 / 1_000.0
    }
}
