//! Driving times on real streets. A file is built once from OpenStreetMap or tables. A query takes
//! microseconds.
//!
//! [`build`] makes a file from a map. [`Roads`] opens it and returns driving times, from one place
//! to many and from many places to one. The times are exactly those of Dijkstra's algorithm.
//!
//! The nodes of the graph are called states. A state is an edge, which is a street in one
//! direction. An arc is a turn. So forbidden turns, costs of turns and U-turns are no special
//! cases.
//!
//! * `source` reads files. `source::access` converts tags to access rules and speeds for cars.
//!   `build` makes a `network` of them. `limits` bounds what a file may hold.
//! * A [`Map`] is a network of junctions read from tables. It becomes streets for [`Roads`], or a
//!   [`Matrix`] of all times between its junctions. [`mod@demand`] reads the rides there.
//! * `file` stores the network. In `routing`, `index` finds the street of a place. `hierarchy`
//!   computes times between streets, and `perfect` finds the arcs that it can leave out. `query`
//!   computes times between places, and `route` the line of a drive. `oracle` computes the same
//!   times slowly, for checks.
//! * `address` names the street of a place.
//! * A `feature` is something that a map shows. `atlas` cuts features into tiles, and a
//!   [`Gazetteer`] finds them by their names.
//! * [`border`] simplifies the border that a city publishes.
//! * [`cli`] is `hansom roads`.
//!
//! # Not done
//! * The way from a door to the road, or across a car park, takes no time.

mod address;
mod atlas;
pub mod border;
mod build;
pub mod cli;
pub mod demand;
mod feature;
mod file;
mod geometry;
mod input;
mod limits;
mod map;
mod matrix;
mod network;
mod places;
mod report;
mod roads;
mod routing;
mod source;
mod table;
#[cfg(test)]
mod tests;

pub use address::Address;
pub use atlas::gazetteer::{
    AddressOrder, Category, Found, FoundKind, Gazetteer, SearchOptions, unmatched_words,
};
pub use atlas::{ClippedFeature, Tile, ZOOM_MAX};
pub use build::{BuildError, BuildInput, build};
pub use cli::output::{one_line, print, print_message, printable};
pub use file::FileError;
pub use geometry::metres;
pub use input::SourceError;
pub use map::{Map, Road, UnknownJunction};
pub use matrix::{JUNCTIONS_MAX, Matrix, MatrixError, UNREACHABLE};
pub use places::Places;
pub use report::{Addresses, Read, Report, Restrictions};
pub use roads::{OFF_ROAD_MAX_M, Roads, Settings, line_through};
pub use routing::index::{Snap, SnapError};
pub use routing::route::Route;
