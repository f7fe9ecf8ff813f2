//! Converts the rows of operators' lists. Each function leaves out rows of other kinds.

use crate::admin::live::jobs::job;
use crate::payments::views::bare_payment;
use crate::people::views::{self as people, driver_status};
use crate::rides::views::destination;
use crate::rides::views::{booking_status, place, trip_status};
use domain::admin::listing;
use http_server::reader::{DataKind, Reader};
use proto::code::Refusal;
use proto::record::admin::list::{BookingRow, DriverRow, HoldsRow, ListRow, TripRow};

pub(crate) fn listed_bookings(
    reader: Reader,
    rows: Vec<ListRow>,
) -> Result<Vec<api::ListedBooking>, Refusal> {
    reader.require_office(DataKind::Dispatch)?;
    let booking = |row: BookingRow| api::ListedBooking {
        booking_id: row.id,
        job: row.job.map(|it| job(row.pickup_at, *it)),
        pickup_at_ms: row.pickup_at.map(|at| at.0),
        status: booking_status(row.phase),
        since_ms: row.since.0,
        city_id: row.city.0,
        vehicle_type: row.kind,
        rider_id: row.rider,
        rider_name: row.rider_name,
        driver_id: row.driver,
        trip_id: row.trip,
        destination: destination(row.destination, &row.pickup),
        pickup: place(row.pickup),
    };
    let of_kind = |row| if let ListRow::Booking(row) = row { Some(booking(row)) } else { None };
    Ok(rows.into_iter().filter_map(of_kind).collect())
}

pub(crate) fn listed_trips(
    reader: Reader,
    rows: Vec<ListRow>,
) -> Result<Vec<api::ListedTrip>, Refusal> {
    reader.require_office(DataKind::Dispatch)?;
    let trip = |row: TripRow| api::ListedTrip {
        trip_id: row.id,
        booking_id: row.booking,
        status: trip_status(row.state),
        since_ms: row.since.0,
        city_id: row.city.0,
        rider_id: row.rider,
        rider_name: row.rider_name,
        driver_id: row.driver,
        driver_name: row.driver_name,
        destination: destination(row.destination, &row.pickup),
        pickup: place(row.pickup),
    };
    let of_kind = |row| if let ListRow::Trip(row) = row { Some(trip(row)) } else { None };
    Ok(rows.into_iter().filter_map(of_kind).collect())
}

pub(crate) fn listed_drivers(
    reader: Reader,
    rows: Vec<ListRow>,
) -> Result<Vec<api::ListedDriver>, Refusal> {
    reader.require_office(DataKind::Accounts)?;
    let driver = |row: DriverRow| api::ListedDriver {
        driver_id: row.id,
        name: row.name,
        status: driver_status(row.status),
        since_ms: row.since.map(|since| since.0),
        city_id: row.city.0,
        vehicle_type: row.kind,
        plate: row.plate,
        call_sign: row.call_sign,
        kyc_until_ms: row.verified_until.map(|until| until.0),
        offer_id: row.offer,
        booking_id: row.booking,
        trip_id: row.trip,
        driver: None,
    };
    let mut listed = Vec::new();
    for row in rows {
        if let ListRow::Driver(row) = row {
            listed.push(driver(row));
        } else if let ListRow::WholeDriver(record, _) = row {
            let whole = Some(Box::new(people::driver(reader, (*record).clone())?));
            listed
                .push(api::ListedDriver { driver: whole, ..driver(listing::driver_row(*record)) });
        }
    }
    Ok(listed)
}

pub(crate) fn listed_riders(
    reader: Reader,
    rows: Vec<ListRow>,
) -> Result<Vec<api::Rider>, Refusal> {
    let of_kind = |row| if let ListRow::WholeRider(it, _) = row { Some(*it) } else { None };
    rows.into_iter().filter_map(of_kind).map(|rider| people::rider(reader, rider)).collect()
}

pub(crate) fn listed_holds(reader: Reader, rows: Vec<ListRow>) -> Result<Vec<api::Hold>, Refusal> {
    reader.require_office(DataKind::Accounts)?;
    let holds = |HoldsRow { driver, name, holds }| {
        holds.into_iter().map(move |hold| api::Hold {
            driver_id: driver,
            driver_name: name.clone(),
            trip_id: hold.trip,
            amount_minor: hold.minor,
            currency: hold.currency.to_string(),
            since_ms: hold.since.0,
            total_minor: hold.total_minor,
            payment_method: hold.collection.name().to_owned(),
        })
    };
    let of_kind = |row| if let ListRow::Holds(row) = row { Some(holds(row)) } else { None };
    Ok(rows.into_iter().filter_map(of_kind).flatten().collect())
}

pub(crate) fn listed_payments(
    reader: Reader,
    rows: Vec<ListRow>,
) -> Result<Vec<api::Payment>, Refusal> {
    let unpaid = |payment| bare_payment(reader, payment);
    let of_kind = |row| if let ListRow::Payment(row) = row { Some(unpaid(row)) } else { None };
    rows.into_iter().filter_map(of_kind).collect()
}
