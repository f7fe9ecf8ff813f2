//! A client of [Photon](https://github.com/komoot/photon), a geocoder for OpenStreetMap's data.
//!
//! What people search for is personal, so no error or log line contains it.

use crate::http_client::{ServiceClient, builder};
use api::{FoundPlace, LatLng, PlaceCategory, PlaceKind};
use proto::quota::{FairPool, Holder};
use reqwest::{Client, Url};
use serde_json::Value;
use std::time::Duration;

/// How long a search may take. The user is typing.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest response, in bytes. A result has about 500.
const BODY_MAX: usize = 256 << 10;
/// The longest pause that Photon can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);
/// Maximum number of requests in progress. If Photon hangs, further searches do without it at once.
const IN_PROGRESS_MAX: usize = 16;
/// Number of results that are requested. Some may be outside the city.
const RESULTS: &str = "20";

/// A Photon server.
#[derive(Debug)]
pub struct Photon {
    url: Url,
    http: Client,
    caller: ServiceClient,
    permits: FairPool,
}

impl Photon {
    /// Makes a client for the server whose `/api` and `/reverse` are below `url`.
    pub fn new(url: Url) -> reqwest::Result<Self> {
        let http = builder(&url, REQUEST_TIMEOUT).build()?;
        let caller = ServiceClient::new(BODY_MAX, RETRY_AFTER_MAX);
        Ok(Self { url, http, caller, permits: FairPool::new(IN_PROGRESS_MAX) })
    }

    /// Returns the places that fit a text, the best first. Without a text, it returns those at
    /// `near`. `address` is left empty. Each place comes with all texts that Photon has about it,
    /// such as its city. `is_number_first` puts house numbers before their streets. The error says
    /// why there is no result.
    pub async fn search(
        &self,
        holder: Holder,
        text: Option<&str>,
        near: LatLng,
        is_number_first: bool,
    ) -> Result<Vec<(FoundPlace, Vec<String>)>, String> {
        let _permit = self.permits.try_acquire(holder).ok_or("too many searches wait for it")?;
        let mut url = self.url.clone();
        let endpoint = if text.is_some() { "api" } else { "reverse" };
        url.set_path(&format!("{}/{endpoint}", self.url.path().trim_end_matches('/')));
        url.query_pairs_mut()
            .extend_pairs(text.map(|text| ("q", text)))
            .append_pair("lat", &near.lat.to_string())
            .append_pair("lon", &near.lng.to_string())
            .append_pair("limit", if text.is_some() { RESULTS } else { "1" });
        let response = self.caller.call(self.http.get(url)).await.map_err(|why| why.to_string())?;
        let features = response.json["features"].as_array();
        let features = features.ok_or(format!("status {} without GeoJSON", response.status))?;
        Ok(features.iter().filter_map(|it| place(it, is_number_first)).collect())
    }
}

/// Reads a feature of GeoJSON. `None` if it has no position or no name.
fn place(feature: &Value, is_number_first: bool) -> Option<(FoundPlace, Vec<String>)> {
    let text = |key: &str| feature["properties"][key].as_str();
    let coordinates = &feature["geometry"]["coordinates"];
    let at = LatLng { lat: coordinates[1].as_f64()?, lng: coordinates[0].as_f64()? };
    let house = text("street").map(|street| match text("housenumber") {
        Some(number) if is_number_first => format!("{number} {street}"),
        Some(number) => format!("{street} {number}"),
        None => street.to_owned(),
    });
    let town =
        ["district", "city"].into_iter().filter_map(text).find(|it| Some(*it) != text("name"));
    let town = town.unwrap_or_default().to_owned();
    let (kind, name, detail) = match text("name") {
        Some(name) if text("type") == Some("street") => (PlaceKind::Street, name.to_owned(), town),
        Some(name) => (PlaceKind::Place, name.to_owned(), house.unwrap_or(town)),
        None => (PlaceKind::Address, house?, town),
    };
    let facts = feature["properties"].as_object()?.values().filter_map(Value::as_str);
    let address = String::new();
    let unmatched = Vec::new();
    let category =
        category(text("osm_key").unwrap_or_default(), text("osm_value").unwrap_or_default());
    // Photon returns one piece of a street, and does not say how long the whole is.
    let approximate = matches!(category, Some(PlaceCategory::Locality | PlaceCategory::Postcode))
        || kind == PlaceKind::Street;
    let place = FoundPlace { kind, category, name, detail, address, at, approximate, unmatched };
    Some((place, facts.map(str::to_owned).collect()))
}

/// Interprets the tag of OpenStreetMap by which Photon has classified a place.
fn category(key: &str, value: &str) -> Option<PlaceCategory> {
    Some(match (key, value) {
        (_, "postcode" | "postal_code") => PlaceCategory::Postcode,
        ("place", "house" | "square" | "farm" | "isolated_dwelling") => return None,
        ("place", _) | ("boundary", "administrative") => PlaceCategory::Locality,
        ("aeroway", "aerodrome" | "terminal") => PlaceCategory::Airport,
        ("railway", "station" | "halt") => PlaceCategory::RailwayStation,
        ("amenity", "bus_station") => PlaceCategory::BusStation,
        ("highway", "bus_stop") => PlaceCategory::BusStop,
        ("amenity", "ferry_terminal") => PlaceCategory::FerryTerminal,
        ("amenity", "hospital") => PlaceCategory::Hospital,
        ("tourism", "hotel" | "hostel" | "motel" | "guest_house") => PlaceCategory::Hotel,
        ("leisure", "park" | "garden") => PlaceCategory::Park,
        _ => return None,
    })
}
