//! A drive as a line through the city.

use crate::geometry::{metres, whole};
use crate::network::{EdgeId, Network, part_ms};
use proto::Point;

/// A drive as a list of places with times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// Places, each with the milliseconds after the start. There is at least one, and times never
    /// decrease.
    pub stops: Vec<(u64, Point)>,
}

/// A part of an edge that is driven, and the duration of the turn before it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Leg {
    pub(crate) edge: EdgeId,
    /// Start of the part, in 65,536ths of the edge.
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) turn_ms: u32,
}

impl Route {
    pub fn duration_ms(&self) -> u64 {
        self.stops.last().map_or(0, |stop| stop.0)
    }

    pub fn length_m(&self) -> f64 {
        self.stops.windows(2).map(|pair| metres(pair[0].1, pair[1].1)).sum()
    }

    /// Returns the length in whole metres.
    pub fn whole_m(&self) -> u32 {
        whole(self.length_m())
    }

    /// Returns the drive along these parts.
    pub(crate) fn from_legs(network: &Network, legs: &[Leg]) -> Self {
        let mut stops = Vec::new();
        let mut at_ms = 0_u64;
        for leg in legs {
            let Leg { edge, from, to, turn_ms } = *leg;
            at_ms += u64::from(turn_ms);
            let ms = network.edge_ms[edge as usize];
            let leg_ms = u64::from(part_ms(ms, to) - part_ms(ms, from));
            let line = network.edge_polyline(edge, from, to);
            let total_m: f64 = line.windows(2).map(|pair| metres(pair[0], pair[1])).sum();
            let mut driven_m = 0.0;
            stops.push((at_ms, line[0]));
            for pair in line.windows(2) {
                driven_m += metres(pair[0], pair[1]);
                let share = if total_m > 0.0 { driven_m / total_m } else { 1.0 };
                #[expect(clippy::cast_precision_loss, reason = "milliseconds of one street")]
                let ms = u64::from(whole(leg_ms as f64 * share));
                stops.push((at_ms + ms.min(leg_ms), pair[1]));
            }
            at_ms += leg_ms;
        }
        if let Some((last_ms, place)) = stops.last().copied()
            && last_ms < at_ms
        {
            stops.push((at_ms, place));
        }
        Self { stops }
    }
}
