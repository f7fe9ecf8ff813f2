//! Rows of rides for later. Each is booked as the desk would book it, but without an SMS.
//!
//! The usual fields of a booking have columns. The column `more` has any others as JSON, such as
//! stops or a sponsor.

use super::Import;
use super::cells::{self, Reading};
use super::people::named_id;
use crate::http::app_version::AppVersion;
use crate::people::views::names;
use crate::pricing::sponsors;
use crate::rides::bookings;
use api::{Cells, ImportedRow, NewBooking, RowsOf};
use domain::rides::booking::{promise, schedule};
use domain::rides::rider;
use futures_util::future::try_join_all;
use http_server::problem::Problem;
use proto::code::Refusal;
use proto::record::command::{DRIVER_KEY_BIT, Idempotency};
use proto::record::payments::Method;
use proto::record::rides::booking::BookingDraft;
use proto::record::rides::delivery::ProofRule;
use proto::record::{Booking, Place, Rider};
use proto::rpc::{GetBooking, GetRider};
use proto::{BookingId, Code, RiderId};
use serde_json::{Map, Value, json};

/// The columns in which two rides of one rider differ, unless they are the same.
const IDENTITY: [&str; 6] =
    ["rider_id", "pickup_at", "pickup_lat", "pickup_lng", "passenger_name", "reference"];

fn identity(booking: &Booking) -> u64 {
    let cells = row(booking);
    cells::hash(&IDENTITY.map(|column| cells.get(column).map_or("", String::as_str)))
}

/// Adds the columns of a place to a request.
fn add_place(request: &mut Value, row: Reading<'_>, place: &str) -> Result<(), Problem> {
    let column = |part| format!("{place}_{part}");
    let [lat, lng] = ["lat", "lng"].map(|part| row.parse::<f64>(&column(part), "a number"));
    let address = row.text(&column("address"));
    match (lat?, lng?) {
        (Some(lat), Some(lng)) => {
            let approximate = request[place]["approximate"] == true;
            request[place] =
                json!({ "lat": lat, "lng": lng, "address": address, "approximate": approximate });
        }
        (None, None) if place == "destination" && address.is_none() => {}
        _ => return Err(Problem::bad_request(place, "needs its columns lat and lng")),
    }
    Ok(())
}

impl Import<'_> {
    pub(super) fn read_ride(&self, row: Reading<'_>) -> Result<(RiderId, NewBooking), Problem> {
        let missing = |column| Problem::bad_request(column, "is missing");
        let rider = named_id(row, ["rider_id", "rider_external_id"], RowsOf::Rides, self.home)?;
        let more: Option<Map<String, Value>> = row.parse("more", "a JSON object")?;
        let mut request = Value::Object(more.unwrap_or_default());
        add_place(&mut request, row, "pickup")?;
        add_place(&mut request, row, "destination")?;
        let more: NewBooking =
            serde_json::from_value(request).map_err(|error| Problem::bad_request("more", error))?;
        let kind = row.text("vehicle_type").map(|text| text.to_uppercase().parse());
        let passenger = match (row.field("passenger_name"), row.field("passenger_phone")) {
            (None, Some(_)) => {
                return Err(Problem::bad_request("passenger_phone", "needs passenger_name"));
            }
            (name, phone) => name.map(|name| api::NewPassenger { name, phone }),
        };
        let pickup_at = row.text("pickup_at").ok_or_else(|| missing("pickup_at"))?;
        if !pickup_at.contains(':') {
            return Err(Problem::bad_request("pickup_at", "has no time of day"));
        }
        let new = NewBooking {
            pickup_at: Some(pickup_at.to_owned()),
            vehicle_type: kind
                .transpose()
                .map_err(|error| Problem::bad_request("vehicle_type", error))?,
            seats: row.count("seats")?.unwrap_or(1),
            payment_method: row.field("payment_method"),
            passenger,
            note: row.field("note"),
            reference: row.field("reference"),
            agreed_minor: row.count("agreed_minor")?,
            call_sign: row.field("call_sign"),
            by_staff: true,
            confirm_rides: Some(0),
            ..more
        };
        Ok((RiderId::from_raw(rider.ok_or_else(|| missing("rider_id"))?), new))
    }

    /// Returns a rider with their open bookings. A city's rider for strangers may not exist yet.
    async fn bookings_of(&self, rider: RiderId) -> Result<(Option<Rider>, Vec<Booking>), Problem> {
        let Self { app, context, .. } = *self;
        let record = match app.router.send(GetRider { rider }, context).await.result {
            Err(refusal) if refusal.code == Code::RiderNotFound && rider.is_street() => {
                return Ok((None, Vec::new()));
            }
            Err(refusal) if refusal.code == Code::RiderNotFound => {
                return Err(Problem::bad_request(
                    "rider_id",
                    "is no rider; import the riders first",
                ));
            }
            found => found?,
        };
        let read =
            |booking| async move { app.router.send(GetBooking { booking }, context).await.result };
        let open = try_join_all(record.bookings().map(read)).await?;
        Ok((Some(record), open))
    }

    pub(super) async fn add_ride(
        &self,
        line: u64,
        (rider, new): (RiderId, NewBooking),
    ) -> Result<ImportedRow, Problem> {
        let Self { app, call, .. } = *self;
        let (record, open) = self.bookings_of(rider).await?;
        let planned = bookings::plan(app, call, &AppVersion::default(), rider, new).await?;
        let draft = bookings::draft(&planned)?;
        let BookingDraft { details, terms } = draft.clone();
        let (payment, now) = (terms.payment, app.clock.wall());
        let mut booking = Booking::new(BookingId::from_raw(0), rider, details, terms, now);
        schedule::wait_or_open(&mut booking, now);
        let key = identity(&booking);
        let is_new = open.iter().all(|booking| identity(booking) != key);
        if let Some(record) = record.filter(|_| is_new && self.is_check) {
            rider::check_admission(&record, &booking, &[], now).map_err(Refusal::from)?;
            rider::check_money(&record, &booking, payment, now).map_err(Refusal::from)?;
        }
        if is_new && !self.is_check {
            // The request's own key takes part, or a later import would get today's refusal again.
            let stored_key = (key ^ call.stored_key().unwrap_or(0)) & !DRIVER_KEY_BIT;
            let idempotency = Idempotency { key: stored_key, body: key, version: None };
            bookings::send(app, call, rider, None, Ok(draft), Some(idempotency)).await.value()?;
        }
        Ok(ImportedRow { line, key: format!("{key:016x}"), is_new, differs_in: Vec::new() })
    }
}

fn place_json(Place { point, address, is_approximate, .. }: &Place) -> Value {
    json!({ "lat": point.lat(), "lng": point.lng(), "address": address, "approximate": is_approximate })
}

/// Returns the fields of a booking that have no column.
fn more(booking: &Booking) -> Option<String> {
    let guessed = |place: Option<&Place>| {
        place.filter(|it| it.is_approximate).map(|_| json!({ "approximate": true }))
    };
    let delivery = booking.delivery.as_ref().map(|it| {
        let proof = match it.proof {
            ProofRule::None => None,
            ProofRule::Code(_) => Some(api::Proof::Code),
            ProofRule::Reference => Some(api::Proof::Reference),
        };
        let recipient = json!({ "name": it.name, "phone": it.phone });
        json!({ "recipient": recipient, "boxes": booking.requirements.seats, "note": it.note, "proof": proof })
    });
    let fields = json!({
        "pickup": guessed(Some(&booking.pickup)),
        "destination": guessed(booking.destination.as_ref()),
        "stops": Vec::from_iter(booking.stops.iter().map(place_json)),
        "capabilities": names(booking.requirements.capabilities),
        "delivery": delivery,
        "tip_minor": booking.quote.tip_minor,
        "sponsor": booking.quote.sponsor.map(sponsors::view),
        "lead_ms": booking.desk.as_ref().and_then(|desk| desk.lead_ms),
    });
    let mut fields = fields.as_object()?.clone();
    fields.retain(|_, value| !value.is_null() && *value != json!([]));
    (!fields.is_empty()).then(|| Value::Object(fields).to_string())
}

pub(super) fn row(booking: &Booking) -> Cells {
    let Booking { rider, pickup, destination, requirements, quote, desk, .. } = booking;
    let (destination, passenger) = (destination.as_ref(), booking.passenger());
    let method = Some(booking.shown_method()).filter(|it| *it != Method::External);
    let promised = booking.preassigned.as_ref().filter(|_| promise::holder(booking).is_some());
    cells::row([
        ("rider_id", Some(rider.to_string())),
        ("pickup_at", booking.pickup_at().map(api::rfc3339)),
        ("pickup_lat", Some(pickup.point.lat().to_string())),
        ("pickup_lng", Some(pickup.point.lng().to_string())),
        ("pickup_address", Some(pickup.address.clone())),
        ("destination_lat", destination.map(|it| it.point.lat().to_string())),
        ("destination_lng", destination.map(|it| it.point.lng().to_string())),
        ("destination_address", destination.map(|it| it.address.clone())),
        ("passenger_name", passenger.map(|it| it.name.clone())),
        ("passenger_phone", passenger.and_then(|it| Some(it.phone.clone()?.0))),
        ("note", desk.as_ref().and_then(|desk| desk.note.clone())),
        ("reference", booking.reference().map(str::to_owned)),
        ("vehicle_type", Some(requirements.kind.to_string())),
        ("seats", booking.delivery.is_none().then(|| requirements.seats.to_string())),
        ("payment_method", method.map(|it| it.name().to_owned())),
        ("agreed_minor", quote.agreed_minor.map(|it| it.to_string())),
        ("call_sign", promised.and_then(|it| it.call_sign.clone())),
        ("more", more(booking)),
    ])
}
