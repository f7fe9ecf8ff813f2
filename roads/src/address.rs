//! Says where a place is in words: on which street, and between which cross streets.

use crate::network::Network;
use crate::routing::index::Index;
use proto::Point;

/// The largest distance between a place and its street, in metres.
const STREET_RADIUS_M: f32 = 100.0;
/// Maximum number of pieces of a street that are searched for a cross street in each direction.
const STREET_PIECES_MAX: usize = 16;

/// The address of a place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// The name or the number of the street.
    pub street: String,
    /// The next cross street in each direction. A street that just ends has fewer.
    pub between: Vec<String>,
}

/// Returns the address of a place. Streets without a name are ignored, and for a stop of a ride
/// also those where no car can stop.
pub(crate) fn address(
    network: &Network,
    index: &Index,
    place: Point,
    is_stop: bool,
) -> Option<Address> {
    let is_wanted =
        |street| network.name_of(street).is_some() && (!is_stop || network.may_stop(street));
    let piece = index.nearest(place, STREET_RADIUS_M, is_wanted)?;
    let street = network.name_of(piece)?.to_owned();
    let line = network.line_of(piece);
    let ends = [line[0], line[line.len() - 1]].into_iter();
    let found = ends.filter_map(|end| cross_street(network, index, piece, end));
    let mut between: Vec<String> = found.map(str::to_owned).collect();
    between.dedup();
    Some(Address { street, between })
}

/// Follows a street over one end of a piece, until a street with another name meets it.
fn cross_street<'a>(
    network: &'a Network,
    index: &Index,
    mut piece: u32,
    mut end: Point,
) -> Option<&'a str> {
    let own = network.name_of(piece)?;
    for _ in 0..STREET_PIECES_MAX {
        let mut next = None;
        for (other, _) in index.streets_ending_at(end) {
            match network.name_of(other) {
                Some(name) if name != own => return Some(name),
                Some(_) if other != piece => next = Some(other),
                Some(_) | None => {}
            }
        }
        piece = next?;
        let line = network.line_of(piece);
        end = if line[0] == end { line[line.len() - 1] } else { line[0] };
    }
    None
}
