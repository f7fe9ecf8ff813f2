//! Finds and erases the people for whom riders book, by their phone number. The rules are in
//! `domain::people::passengers`.

use crate::App;
use crate::http::openapi;
use crate::scan::unread;
use api::input::Check as _;
use api::{PassengerQuery, PassengerRides};
use axum::extract::State;
use axum::response::IntoResponse;
use connectors::notifications::phone_numbers::InternationalNumber;
use futures_util::future::try_join_all;
use http_server::access;
use http_server::extractors::{JsonBody, RequestContext};
use http_server::reader::DataKind;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::record::Phone;
use proto::record::command::Command;
use proto::rpc::{Context, FindPassenger, Submit};
use proto::{BookingId, RiderId, Scope};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the ways in which a booker may have written a number. `homes` are the calling codes that
/// a number without one may have.
fn spellings(phone: &Phone, homes: &BTreeSet<u16>) -> Vec<Phone> {
    let homes_or_none = homes.iter().copied().map(Some).chain([None]);
    let mut readings = homes_or_none.filter_map(|home| InternationalNumber::parse(&phone.0, home));
    let mut spellings = vec![phone.clone()];
    // A number with two readings may be that of a stranger in the other country.
    if let Some(number) = readings.next().filter(|first| readings.all(|other| other == *first)) {
        spellings.push(Phone(number.to_string()));
        // So may its national spelling.
        let is_unambiguous = homes.iter().all(|home| {
            InternationalNumber::parse(number.national(), Some(*home)).is_none_or(|it| it == number)
        });
        if is_unambiguous && (homes.is_empty() || homes.contains(&number.code)) {
            spellings.push(Phone(number.national().to_owned()));
        }
    }
    spellings
}

/// A passenger in the rides of one tenant, or of all.
pub(super) struct Passenger<'a> {
    app: &'a App,
    context: Context,
    scope: Scope,
    numbers: Vec<Phone>,
}

impl<'a> Passenger<'a> {
    /// Fails until the cluster knows the requests about passengers.
    pub(super) fn new(
        app: &'a App,
        context: Context,
        scope: Scope,
        phone: &Phone,
    ) -> Result<Self, Refusal> {
        app.cluster_info.require_level(Level::FOURTH)?;
        Ok(Self { app, context, scope, numbers: spellings(phone, &app.calling_codes(scope)) })
    }

    /// Returns the bookers, each with their bookings. Fails if a partition does not respond.
    async fn find(&self) -> Result<BTreeMap<RiderId, Vec<BookingId>>, Refusal> {
        let Self { app, context, scope, numbers } = self;
        let partitions = app.router.partitions().ok_or(Code::NotReady)?;
        let reads = partitions.groups().map(|group| async move {
            let slot = partitions.first_slot(group);
            let request = FindPassenger { slot, scope: *scope, numbers: numbers.clone() };
            app.router.send(request, *context).await.result.map_err(unread)
        });
        Ok(try_join_all(reads).await?.into_iter().flatten().collect())
    }

    /// Returns the bookings, oldest first.
    async fn rides(&self) -> Result<Vec<BookingId>, Refusal> {
        let mut rides = Vec::from_iter(self.find().await?.into_values().flatten());
        rides.sort_by_key(|id| (id.created_at(), *id));
        rides.dedup();
        Ok(rides)
    }

    /// Erases the passenger, and returns the bookings that still have them because they are open.
    pub(super) async fn erase(&self) -> Result<Vec<BookingId>, Refusal> {
        let Self { app, context, numbers, .. } = self;
        let bookers = self.find().await?.into_keys();
        let erasures = Vec::from_iter(bookers.map(|booker| async move {
            let command = Box::new(Command::ErasePassenger {
                booker,
                numbers: numbers.clone(),
                repeats: None,
            });
            app.router.send(Submit { command, idempotency: None }, *context).await.result
        }));
        if try_join_all(erasures).await?.is_empty() {
            return Ok(Vec::new());
        }
        self.rides().await
    }
}

access!(search_passenger: DISPATCHER | SUPPORT, Filtered, metered);
/// Finds the rides that riders have booked for a passenger.
///
/// For staff. It finds the last 2,000 rides from each booker in this region, but none that was
/// archived before feature level 4. The number is in the body, because proxies log paths.
#[utoipa::path(
    post,
    path = "/v1/passengers/search",
    tag = "riders",
    request_body = PassengerQuery,
    responses((status = 200, description = "The rides", body = PassengerRides), openapi::Operations),
)]
pub(crate) async fn search_passenger(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<PassengerQuery>,
) -> Reply {
    let phone = sent.value.phone.check("phone")?;
    let rides = Passenger::new(&app, call.context(), call.scope(), &phone)?.rides().await?;
    let rides = PassengerRides { booking_ids: rides.iter().map(ToString::to_string).collect() };
    Ok(Json(call.reader().show_to_office(DataKind::Dispatch, rides)?).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_sought_without_its_calling_code_only_at_home() {
        let of = |text: &str, homes: &[u16]| {
            let all = spellings(&Phone(text.into()), &BTreeSet::from_iter(homes.iter().copied()));
            Vec::from_iter(all.into_iter().skip(1).map(|phone| phone.0))
        };
        assert_eq!(of("040 555 0142", &[358]), ["+358405550142", "405550142"]);
        assert_eq!(of("+358 40 555 0142", &[]), ["+358405550142", "405550142"]);
        assert_eq!(of("+358 40 555 0142", &[1]), ["+358405550142"]);
        assert_eq!(of("912 345 678", &[34, 351]), [""; 0], "it has two readings");
        assert_eq!(of("+34 912 345 678", &[34, 351]), ["+34912345678"]);
    }
}
