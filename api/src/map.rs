//! The map: its tiles, the search for places, and the line of a route.

use crate::input::PlaceQuery;
use crate::place::LatLng;
use crate::schema::api_enum;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a page needs to draw a map.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MapInfo {
    /// The area of the node's streets; `null` if it has none.
    pub bounds: Option<MapBounds>,
    /// The address of pictures that replace the node's tiles, with `{z}`, `{x}` and `{y}`; `null`
    /// if none is set.
    pub raster_url: Option<String>,
    /// The text that every map must show; may be empty.
    pub credit: String,
    /// The page that the credit links to.
    pub credit_url: Option<String>,
}

/// A part of the globe, in degrees.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MapBounds {
    /// The lowest latitude.
    pub south: f64,
    /// The lowest longitude.
    pub west: f64,
    /// The highest latitude.
    pub north: f64,
    /// The highest longitude.
    pub east: f64,
}

/// A square of the map, in Web Mercator.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MapTile {
    /// The length of a side, in metres; 0 if the node has no streets.
    pub side_m: f64,
    /// What the tile shows, in no order.
    pub shapes: Vec<MapShape>,
}

/// An area, a line or a point of a tile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MapShape {
    /// Areas are `WATER`, `PARK`, `SQUARE` and `BUILDING`. Their rings run clockwise, and those of
    /// holes the other way. Lines are `COAST`, with the sea on its right, `RIVER`, `RAIL`, `PATH`,
    /// `LANE`, `STREET`, `MAIN_STREET`, `HIGHWAY` and `MOTORWAY`. Points are `TOWN`, `DISTRICT`,
    /// `AIRPORT`, `STATION`, `HOSPITAL`, `HOTEL`, `SIGHT`, `GARDEN`, `LAKE`, `BUSINESS` and
    /// `ADDRESS`. Ignore other kinds.
    pub kind: String,
    /// The name of a street or a point, or a house number; missing if there is none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The points, `[x1, y1, x2, y2, ...]`. The tile is 0 to 4,096 from its north-western corner,
    /// and shapes may reach beyond it.
    pub line: Vec<i32>,
}

/// A search for places.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPlaceSearch {
    /// The beginnings of the words of a name or an address, in any order. Without it, the result is
    /// the name of `near`.
    pub text: Option<PlaceQuery>,
    /// The position of the user, or the middle of their map.
    pub near: LatLng,
}

/// The results of a search for places.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct FoundPlaces {
    /// At most eight, the best first.
    pub places: Vec<FoundPlace>,
}

/// A place that a search has found.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct FoundPlace {
    /// What it is.
    pub kind: PlaceKind,
    /// What a named place is, if that is known. Show it, because a station can have the name of
    /// its town.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub category: Option<PlaceCategory>,
    /// The first line for a list, such as `Hotel Aurora`.
    pub name: String,
    /// The second line: a street, a district or both; may be empty.
    pub detail: String,
    /// Both in one line, for a booking.
    pub address: String,
    /// The position.
    #[serde(flatten)]
    pub at: LatLng,
    /// True if the position is a guess: for a district, a postcode, a street that reaches over
    /// 500 m from it, if words are `unmatched`, or if the map lacks the house number in `name`.
    pub approximate: bool,
    /// The typed words that do not fit this place, as they were typed. One may name another
    /// town, so let a person confirm such a result. Absent if all fit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmatched: Vec<String>,
}

api_enum! {
    /// The kind of a place that was found.
    #[serde(rename_all = "UPPERCASE")]
    pub enum PlaceKind {
        /// A place of the document `places`.
        Firm,
        /// A named place of the map, such as a station.
        Place,
        /// A house.
        Address,
        /// A street.
        Street,
    }
}

api_enum! {
    /// What a named place is.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum PlaceCategory {
        /// An airport, or one of its terminals.
        Airport,
        /// A railway or metro station.
        RailwayStation,
        /// A bus station.
        BusStation,
        /// A bus stop.
        BusStop,
        /// A ferry terminal.
        FerryTerminal,
        /// A hospital.
        Hospital,
        /// A hotel or hostel.
        Hotel,
        /// A park or garden.
        Park,
        /// A town, a village or a district.
        Locality,
        /// The area of a postcode.
        Postcode,
    }
}

/// The way of a car.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RouteLine {
    /// The points in their order. Empty if the booking has ended.
    pub line: Vec<LatLng>,
    /// False if a part is a straight line, because the node has no streets there.
    pub on_roads: bool,
}
