//! The place search: the firm's places, then those of Photon if there is one, else those of the
//! road file.

use crate::App;
use crate::http::openapi;
use api::input::Check;
use api::{FoundPlace, FoundPlaces, NewPlaceSearch, PlaceCategory, PlaceKind};
use axum::extract::State;
use axum::response::IntoResponse;
use http_server::access;
use http_server::extractors::{JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::quota::Holder;
use proto::{Point, Scope};
use roads::{
    AddressOrder, Category, Found, FoundKind, Gazetteer, Roads, SearchOptions, metres,
    unmatched_words,
};
use tokio::task::spawn_blocking;

const RESULTS_MAX: usize = 8;
/// A position is named after a place of the firm within this distance, in metres.
const NAMED_PLACE_RADIUS_M: f64 = 40.0;

access!(search: RIDER | DRIVER | GATEWAY | DISPATCHER | SUPPORT, Filtered, metered, unaudited, sheddable, any_device);
/// Searches for addresses and named places.
///
/// The text has the beginnings of the words of a name, and may add a house number, district, town
/// or postcode. It may have the usual English and Portuguese abbreviations, a part of the building
/// such as `Apt 4`, or two streets with `&` between them for their corner. Results have the house
/// number where the city's country writes it. Accents, upper case, commas and the order of the
/// words do not matter. If nothing fits, each word may have one typo, and a result lists the words
/// that remain `unmatched`. The places of the document `places` come first, then those with more
/// whole words, then those nearer to `near`. Only places where a ride from `near` may end are
/// returned, or those in any city if `near` is in none.
///
/// A postcode finds its area, and with a number its house. Coordinates such as `41.1496, -8.611`
/// find that point, also within a link.
///
/// Without a text, the result is the name of `near`, or empty if it has none. The method is `POST`
/// because the text is personal, and proxies log addresses.
#[utoipa::path(
    post,
    path = "/v1/places/search",
    operation_id = "search_places",
    tag = "map",
    request_body = NewPlaceSearch,
    responses((status = 200, description = "The places", body = FoundPlaces), openapi::Nearby),
)]
pub(crate) async fn search(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<NewPlaceSearch>,
) -> Reply {
    let NewPlaceSearch { text, near } = sent.value;
    let near = near.point().map_err(|_| Problem::coordinate_out_of_range("near"))?;
    let text = text.check("text")?.filter(|text| !text.is_empty());
    let scope = call.scope();
    let pasted = text.as_deref().and_then(parse_position);
    let foreign = match pasted {
        Some(_) => Vec::new(),
        None => search_geocoder(&app, call.holder(), scope, text.as_deref(), near).await,
    };
    let most = if text.is_some() { RESULTS_MAX } else { 1 };
    // The first search makes the index, which takes a second for a metropolis.
    let found = spawn_blocking(move || {
        if let Some(at) = pasted {
            let name = format!("{:.5}, {:.5}", at.lat(), at.lng());
            let detail = address_of(&app, scope, at).unwrap_or_default();
            let place = with_address(view(Found::new(FoundKind::Place, name, detail, at)));
            return Vec::from_iter(service_area_filter(&app, scope, near)(at).then_some(place));
        }
        let roads = app.roads.as_deref().filter(|_| foreign.is_empty());
        let own = search_locally(&app, scope, roads, text.as_deref(), near).into_iter().map(view);
        let (doubtful, sure): (Vec<_>, Vec<_>) =
            own.partition(|it| !foreign.is_empty() && !it.unmatched.is_empty());
        sure.into_iter()
            .chain(foreign)
            .chain(doubtful)
            .take(most)
            .map(with_address)
            .collect::<Vec<_>>()
    });
    let stopped = |_| Refusal::new(Code::Retry, "the search has stopped, try again");
    Ok(Json(FoundPlaces { places: found.await.map_err(stopped)? }).into_response())
}

/// Reads a latitude and a longitude in decimal degrees, alone or in a link such as
/// `geo:41.15,-8.61`. The pair after `@` or `#map=` in a link is only the middle of its map, so it
/// is not read. Nor is `41.15 N, 8.61 W`, whose numbers lack their signs.
fn parse_position(text: &str) -> Option<Point> {
    let is_link = text.starts_with("geo:") || text.starts_with("http");
    if !is_link && text.contains(char::is_alphabetic)
        || text.contains('@')
        || text.contains("#map=")
    {
        return None;
    }
    let text = text.replace("%2C", ",").replace("%20", " ").replace('\u{2212}', "-");
    let parts = text.split(|c: char| !c.is_ascii_digit() && !".-".contains(c));
    let decimals = parts.filter(|part| part.trim_matches('.').contains('.'));
    match decimals.map(str::parse).collect::<Result<Vec<f64>, _>>().ok()?[..] {
        [lat, lng] => Point::from_degrees(lat, lng).ok(),
        _ => None,
    }
}

/// Returns the test whether a place is of use to a user at `near`.
fn service_area_filter(app: &App, scope: Scope, near: Point) -> impl Fn(Point) -> bool {
    let cities = app.documents.current().cities();
    let is_in_city = cities.at(scope, near).is_some();
    move |place| {
        if is_in_city {
            cities.serving(scope, near, place).is_ok()
        } else {
            cities.at(scope, place).is_some()
        }
    }
}

/// Returns the results of Photon. There are none if there is no Photon, or if it fails.
async fn search_geocoder(
    app: &App,
    holder: Holder,
    scope: Scope,
    text: Option<&str>,
    near: Point,
) -> Vec<FoundPlace> {
    let Some(photon) = &app.geocoder else { return Vec::new() };
    let is_number_first = address_order(app, scope, near) == AddressOrder::NumberFirst;
    let mut places =
        photon.search(holder, text, near.into(), is_number_first).await.unwrap_or_else(|why| {
            if app.http.rate_limits.may_log_failure() {
                tracing::warn!(
                    error = why,
                    "geocoder request failed; falling back to local place search"
                );
            }
            Vec::new()
        });
    let serves = service_area_filter(app, scope, near);
    places.retain(|(place, _)| place.at.point().is_ok_and(|at| text.is_none() || serves(at)));
    // Photon leaves out words that do not fit, and does not say so.
    let checked = |(place, facts): (FoundPlace, Vec<String>)| {
        let unmatched = unmatched_words(text.unwrap_or_default(), &facts);
        FoundPlace { approximate: place.approximate || !unmatched.is_empty(), unmatched, ..place }
    };
    places.into_iter().map(checked).collect()
}

/// Returns the address of a point, from the firm's places or the road file.
pub(crate) fn address_of(app: &App, scope: Scope, point: Point) -> Option<String> {
    let found = search_locally(app, scope, app.roads.as_deref(), None, point).pop()?;
    Some(with_address(view(found)).address)
}

fn search_locally(
    app: &App,
    scope: Scope,
    roads: Option<&Roads>,
    text: Option<&str>,
    near: Point,
) -> Vec<Found> {
    let firm = app.documents.current().places(scope);
    let order = address_order(app, scope, near);
    let Some(text) = text else {
        let apart_m = |place: &Found| metres(place.at, near);
        let nearest =
            firm.iter().flat_map(|it| it.places()).min_by(|a, b| apart_m(a).total_cmp(&apart_m(b)));
        let own = nearest.filter(|place| apart_m(place) <= NAMED_PLACE_RADIUS_M).cloned();
        return own.or_else(|| roads?.name_of(near, order)).into_iter().collect();
    };
    let indexes: Vec<&Gazetteer> =
        firm.iter().map(|it| &**it).chain(roads.map(Roads::gazetteer)).collect();
    let serves = &service_area_filter(app, scope, near);
    Gazetteer::search(&indexes, text, SearchOptions { near, most: RESULTS_MAX, serves, order })
}

fn address_order(app: &App, scope: Scope, near: Point) -> AddressOrder {
    if app.documents.current().cities().country_at(scope, Some(near)).is_house_number_first {
        AddressOrder::NumberFirst
    } else {
        AddressOrder::NumberLast
    }
}

fn view(Found { kind, category, name, detail, at, approximate, unmatched }: Found) -> FoundPlace {
    let kind = match kind {
        FoundKind::Firm => PlaceKind::Firm,
        FoundKind::Place | FoundKind::Business => PlaceKind::Place,
        FoundKind::Address => PlaceKind::Address,
        FoundKind::Street => PlaceKind::Street,
    };
    let category = category.map(|category| match category {
        Category::Airport => PlaceCategory::Airport,
        Category::RailwayStation => PlaceCategory::RailwayStation,
        Category::BusStation => PlaceCategory::BusStation,
        Category::BusStop => PlaceCategory::BusStop,
        Category::FerryTerminal => PlaceCategory::FerryTerminal,
        Category::Hospital => PlaceCategory::Hospital,
        Category::Hotel => PlaceCategory::Hotel,
        Category::Park => PlaceCategory::Park,
        Category::Locality => PlaceCategory::Locality,
        Category::Postcode => PlaceCategory::Postcode,
    });
    FoundPlace {
        kind,
        category,
        name,
        detail,
        address: String::new(),
        at: at.into(),
        approximate,
        unmatched,
    }
}

fn with_address(place: FoundPlace) -> FoundPlace {
    let FoundPlace { name, detail, .. } = &place;
    let address = if detail.is_empty() { name.clone() } else { format!("{name}, {detail}") };
    FoundPlace { address, ..place }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pasted_position_is_read_only_if_it_is_certain() {
        for text in [
            "40.75000, -73.98000",
            "40.75 \u{2212}73.98",
            "geo:40.75,-73.98;u=35",
            "https://maps.google.com/?q=40.75%2C-73.98",
        ] {
            assert_eq!(parse_position(text), Point::from_degrees(40.75, -73.98).ok(), "{text}");
        }
        for text in
            ["At: 40.75 N, 73.98 W", "12, 14", "91.5, 8.1", "https://m.example/@1.5,2.5,14z"]
        {
            assert_eq!(parse_position(text), None, "{text}");
        }
    }
}
