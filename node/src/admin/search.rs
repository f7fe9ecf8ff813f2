//! The search for riders, drivers, bookings and trips, for operators.
//!
//! An id or an external id leads to its record. For other text, each node searches the riders and
//! drivers of the partitions that it leads. The text is in the body and not in the path, because it
//! may be a phone number, and proxies log paths.

use crate::App;
use crate::http::openapi;
use crate::rides::views::{booking_status, trip_status};
use api::input::Check;
use api::{MatchedBy, NewSearch, ResultKind, SearchResult, SearchResults};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use connectors::notifications::phone_numbers::InternationalNumber;
use domain::people::search::is_one_the_end_of_the_other;
use futures_util::FutureExt;
use futures_util::future::join_all;
use http_server::access;
use http_server::extractors::{JsonBody, RequestContext};
use http_server::problem::{Problem, status};
use http_server::reader::{DataKind, Reader};
use http_server::response::{Json, Reply};
use proto::code::Refusal;
use proto::digits::to_ascii;
use proto::ids::IdError;
use proto::record::admin::list::BookingPhase;
use proto::record::people::party::Party;
use proto::record::people::search::{FoundPerson, MatchedField, PEOPLE_MAX};
use proto::record::{Booking, CityId, Driver, Phone, Rider, Trip};
use proto::rpc::{GetBooking, GetDriver, GetRider, GetTrip, Rpc};
use proto::{DriverId, RiderId};
use serde::Serialize;

/// A text with at most so many digits may always be the end of a number.
const PART_DIGITS_MAX: usize = 6;

access!(search: DISPATCHER | SUPPORT, Filtered, metered);
/// Searches for riders, drivers, bookings and trips.
///
/// For staff. The text is an id, an external id, a phone number or its last digits, a number
/// plate, or the beginning of any word of a name. Fewer than four letters must be a whole word.
/// Accents and upper case do not matter, except in external ids. `partial` is true if a part of the
/// cluster did not respond, or if more results exist. A phone number without a calling code may
/// be in the country of the SMS service or of any city.
///
/// A text with four digits or more and no letter is not searched for in names, and is fast in a
/// city of any size. Any other text reads all drivers and then all riders, for up to a second.
/// `OVERLOADED` means that other such searches are in progress.
#[utoipa::path(
    post,
    path = "/v1/search",
    tag = "riders",
    request_body = NewSearch,
    responses((status = 200, description = "The results", body = SearchResults), openapi::Operations),
)]
pub(crate) async fn search(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<NewSearch>,
) -> Reply {
    let text = &sent.value.text.check("text")?;
    let NewSearch { jobs, city_id, .. } = sent.value;
    if jobs {
        call.reader().require_office(DataKind::Dispatch)?;
        let jobs = app.live.jobs(call.scope(), city_id.map(CityId), Some(text)).await;
        let partial = jobs.partial || jobs.more;
        let results = SearchResults { partial, results: Vec::new(), jobs: Some(jobs) };
        return Ok(Json(call.reader().show_to_office(DataKind::Dispatch, results)?).into_response());
    }
    if city_id.is_some() {
        return Err(Problem::bad_request(
            "city_id",
            "needs `jobs`; people are found in all cities",
        ));
    }
    let results = match by_id(&app, &call, text).await? {
        Some(results) => results,
        None => by_text(&app, &call, text).await?,
    };
    Ok(Json(call.reader().show_to_office(DataKind::Dispatch, results)?).into_response())
}

/// Returns the record with this id. `None` if the text does not begin like an id.
async fn by_id(
    app: &App,
    call: &RequestContext,
    text: &str,
) -> Result<Option<SearchResults>, Problem> {
    let bad = |error: IdError| Problem::bad_request("text", error);
    let found = |kind, id: String, label: String| {
        let matched = MatchedBy::Id;
        Some(SearchResult { kind, id, label, matched, is_whole_number: false })
    };
    let results = match text.get(..4) {
        Some("rdr_") => {
            let request = GetRider { rider: text.parse().map_err(bad)? };
            let show = |it: Rider| found(ResultKind::Rider, it.id.to_string(), it.name);
            read(app, call, request, show).await
        }
        Some("drv_") => {
            let request = GetDriver { driver: text.parse().map_err(bad)? };
            let show = |it: Driver| found(ResultKind::Driver, it.id.to_string(), it.name);
            read(app, call, request, show).await
        }
        Some("bkg_") => {
            let request = GetBooking { booking: text.parse().map_err(bad)? };
            let show = |it: Booking| {
                let status = booking_status(BookingPhase::from(&it.state));
                found(ResultKind::Booking, it.id.to_string(), status_name(&status))
            };
            read(app, call, request, show).await
        }
        Some("trp_") => {
            let request = GetTrip { trip: text.parse().map_err(bad)? };
            let show = |it: Trip| {
                found(ResultKind::Trip, it.id.to_string(), status_name(&trip_status(it.state)))
            };
            read(app, call, request, show).await
        }
        Some(_) | None => return Ok(None),
    };
    Ok(Some(results))
}

/// Returns the people with this external id, phone number, number plate or name.
async fn by_text(app: &App, call: &RequestContext, text: &str) -> Result<SearchResults, Problem> {
    let named = |kind, id: String, name: String, external_id: Option<String>| {
        let matched = MatchedBy::ExternalId;
        let result = SearchResult { kind, id, label: name, matched, is_whole_number: false };
        external_id.is_some_and(|known| known == text).then_some(result)
    };
    let rider = GetRider { rider: RiderId::of_name_in(call.scope(), text) };
    let rider = read(app, call, rider, |rider| {
        named(ResultKind::Rider, rider.id.to_string(), rider.name, rider.external_id)
    });
    let driver = GetDriver { driver: DriverId::of_name_in(call.scope(), text) };
    let driver = read(app, call, driver, |driver| {
        named(ResultKind::Driver, driver.id.to_string(), driver.name, driver.external_id)
    });
    // The digits of an external id may also be the end of a phone number, so all are searched.
    let parts = [rider.map(Ok).boxed(), driver.map(Ok).boxed(), people(app, call, text).boxed()];
    let mut all = SearchResults::default();
    let mut refused = None;
    for part in join_all(parts).await {
        match part {
            Ok(SearchResults { partial, results, .. }) => {
                all.partial |= partial;
                for result in results {
                    if !all.results.iter().any(|known| known.id == result.id) {
                        all.results.push(result);
                    }
                }
            }
            Err(refusal) => refused = Some(refusal),
        }
    }
    if all.results.len() > PEOPLE_MAX {
        all.results.truncate(PEOPLE_MAX);
        all.partial = true;
    }
    match refused {
        Some(refusal) if all.results.is_empty() => Err(refusal.into()),
        Some(_) => Ok(SearchResults { partial: true, ..all }),
        None => Ok(all),
    }
}

/// Reads a record. There is no result if the record does not exist, or if `view` returns none.
async fn read<A: Rpc>(
    app: &App,
    call: &RequestContext,
    request: A,
    view: impl FnOnce(A::Response) -> Option<SearchResult>,
) -> SearchResults {
    match app.router.send(request, call.context()).await.result {
        Ok(record) => {
            let result = view(record).filter(|_| call.reader().is_office(DataKind::Dispatch));
            SearchResults { partial: false, results: Vec::from_iter(result), jobs: None }
        }
        Err(refusal) => {
            let partial = status(refusal.code) != StatusCode::NOT_FOUND;
            SearchResults { partial, results: Vec::new(), jobs: None }
        }
    }
}

/// Returns the riders and drivers with this phone number, number plate or name. Fails if a node has
/// too many searches, and the others find nobody.
async fn people(app: &App, call: &RequestContext, text: &str) -> Result<SearchResults, Refusal> {
    let (found, is_partial) = app.find_people(call.context(), text).await?;
    let mut all = SearchResults { partial: is_partial || found.more, ..SearchResults::default() };
    let fits = found.people.iter().map(|it| number_fit(app, call, text, it));
    for (fit, person) in join_all(fits).await.into_iter().zip(found.people) {
        all.partial |= fit.is_err();
        let fit = fit.unwrap_or(NumberFit::Part);
        if fit != NumberFit::Other {
            all.results.push(search_result(call.reader(), person, fit == NumberFit::Whole)?);
        }
    }
    Ok(all)
}

/// How a text relates to a phone number that has the same last digits. The best fit comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NumberFit {
    Whole,
    /// One of the two lacks digits, or it is not known which country they are in.
    Part,
    Other,
}

impl NumberFit {
    /// `home` is the calling code of numbers that have none. Without one, such a number is taken to
    /// be in the country of the other.
    fn of(text: &str, Phone(phone): &Phone, home: Option<u16>) -> Self {
        let both = [text, phone];
        let home = home.or_else(|| {
            both.iter().find_map(|it| Some(InternationalNumber::parse(it, None)?.code))
        });
        let [typed, stored] =
            both.map(|it| String::from_iter(it.chars().map(to_ascii).filter(char::is_ascii_digit)));
        // In some countries, the last digits of a number are a valid number too.
        let may_be_part =
            typed.len() <= PART_DIGITS_MAX || is_one_the_end_of_the_other(text, phone);
        let read =
            |it| [home, None].into_iter().find_map(|home| InternationalNumber::parse(it, home));
        match both.map(read) {
            [Some(one), Some(other)] if one == other => Self::Whole,
            [Some(_), Some(_)] if !may_be_part => Self::Other,
            [None, _] | [_, None] if typed == stored => Self::Whole,
            _ => Self::Part,
        }
    }
}

/// Compares the text with the number of a person. It is a part for one who was found otherwise.
async fn number_fit(
    app: &App,
    call: &RequestContext,
    text: &str,
    found: &FoundPerson,
) -> Result<NumberFit, Refusal> {
    let phone = match (found.matched, found.person) {
        (MatchedField::Phone, Party::Rider(rider)) => {
            app.router.send(GetRider { rider }, call.context()).await.result?.profile.phone
        }
        (MatchedField::Phone, Party::Driver(driver)) => {
            app.router.send(GetDriver { driver }, call.context()).await.result?.profile.phone
        }
        (MatchedField::Plate | MatchedField::Name, _) => None,
    };
    let Some(phone) = phone else { return Ok(NumberFit::Part) };
    let homes = app.calling_codes(app.documents.current().tenants().scope_of(found.person.slot()));
    let best = homes.into_iter().map(|home| NumberFit::of(text, &phone, Some(home))).min();
    Ok(best.unwrap_or_else(|| NumberFit::of(text, &phone, None)))
}

fn search_result(
    reader: Reader,
    found: FoundPerson,
    is_whole_number: bool,
) -> Result<SearchResult, Refusal> {
    reader.require_office(DataKind::Dispatch)?;
    let FoundPerson { matched, name, person } = found;
    let (kind, id) = match person {
        Party::Rider(id) => (ResultKind::Rider, id.to_string()),
        Party::Driver(id) => (ResultKind::Driver, id.to_string()),
    };
    let matched = match matched {
        MatchedField::Phone => MatchedBy::Phone,
        MatchedField::Plate => MatchedBy::Plate,
        MatchedField::Name => MatchedBy::Name,
    };
    Ok(SearchResult { kind, id, label: name, matched, is_whole_number })
}

/// Returns a status as JSON shows it.
fn status_name(status: &impl Serialize) -> String {
    let word = serde_json::to_value(status).unwrap_or_default();
    word.as_str().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::NumberFit::{Other, Part, Whole};
    use super::*;

    #[test]
    fn a_whole_number_fits_only_itself_however_it_is_written() {
        for (text, phone, home, fit) in [
            ("610 555 0142", "410 555 0142", Some(1), Other),
            ("610 555 0142", "+1 410 555 0142", Some(1), Other),
            ("+44 7405 550142", "+358 40 555 0142", None, Other),
            ("1 (410) 555-0142", "+14105550142", Some(1), Whole),
            ("8 912 555 01 42", "+7 912 555 0142", Some(7), Whole),
            ("040 555 0142", "+358405550142", Some(358), Whole),
            ("+358405550142", "040 555 0142", None, Whole),
            ("040 555 0142", "040-5550142", None, Whole),
            ("٠٤٠ ٥٥٥ ٠١٤٢", "+358 40 555 0142", None, Whole),
            ("12345678", "+34 912 345 678", None, Part),
            ("610 555 0142", "410 555 0142", None, Part),
            ("555 0142", "410 555 0142", Some(1), Part),
            ("555 0142", "+358 40 555 0142", Some(358), Part),
            ("550142", "+358 40 555 0142", Some(358), Part),
            ("0142", "+358 40 555 0142", None, Part),
        ] {
            assert_eq!(NumberFit::of(text, &Phone(phone.to_owned()), home), fit, "{text}, {phone}");
        }
    }
}
