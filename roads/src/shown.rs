//! The streets of a city for a picture of its map.

use crate::network::Network;
use proto::record::admin::map::MapBox;
use std::cmp::Reverse;

/// All streets, the fastest first, and of equally fast ones the longest.
#[derive(Debug)]
pub(crate) struct Shown(Vec<Street>);

#[derive(Debug)]
struct Street {
    street: u32,
    kmh: u8,
    /// The smallest box around its line: south, west, north and east, in 1e-7 degrees.
    edges: [i32; 4],
}

impl Shown {
    pub(crate) fn of(network: &Network) -> Self {
        let mut fastest_ms = vec![u32::MAX; network.streets() as usize];
        for edge in 0..network.edges() {
            let ms = &mut fastest_ms[network.street_of(edge).0 as usize];
            *ms = (*ms).min(network.edge_ms[edge as usize]);
        }
        let mut streets: Vec<Street> = (0..network.streets())
            .zip(fastest_ms)
            .map(|(street, ms)| {
                let length_cm = u64::from(network.length_cm[street as usize]);
                // A centimetre a millisecond is 36 km/h.
                let kmh = (length_cm * 36).checked_div(ms.into()).unwrap_or(0);
                let kmh = u8::try_from(kmh).unwrap_or(u8::MAX);
                Street { street, kmh, edges: edges_of(network, street) }
            })
            .collect();
        streets.sort_unstable_by_key(|it| {
            (Reverse((it.kmh, network.length_cm[it.street as usize])), it.street)
        });
        Self(streets)
    }

    /// Returns the streets whose boxes touch this one, and their speeds in km/h. Streets that are
    /// smaller than a thousandth of the box are left out. The scan passes a million streets in some
    /// 2 ms.
    pub(crate) fn touching(&self, within: &MapBox) -> impl Iterator<Item = (u32, u8)> {
        let corner = within.south_west.to_e7();
        let other = within.north_east.to_e7();
        let width = within.width_e7() / 1_000;
        let height = within.height_e7() / 1_000;
        let touches = move |[south, west, north, east]: [i32; 4]| {
            let beside = [west <= other.1, east >= corner.1];
            // A box that crosses 180 degrees has two parts.
            let sideways =
                if corner.1 <= other.1 { beside == [true; 2] } else { beside != [false; 2] };
            let size = |from: i32, to: i32| i64::from(to) - i64::from(from);
            let is_large = size(south, north) >= height || size(west, east) >= width;
            south <= other.0 && north >= corner.0 && sideways && is_large
        };
        self.0.iter().filter(move |it| touches(it.edges)).map(|it| (it.street, it.kmh))
    }
}

fn edges_of(network: &Network, street: u32) -> [i32; 4] {
    let mut edges = [i32::MAX, i32::MAX, i32::MIN, i32::MIN];
    for point in network.line_of(street) {
        let (lat, lng) = point.to_e7();
        let [south, west, north, east] = edges;
        edges = [south.min(lat), west.min(lng), north.max(lat), east.max(lng)];
    }
    edges
}
