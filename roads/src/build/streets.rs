//! Cuts ways where they meet, so that each street leads from one junction to the next. (Consecutive
//! pieces of the same kind are not joined. Joining them would save 7 % of Porto's pieces, and the
//! hierarchy contracts these first and at no cost.)

use super::survey::{SourceStreets, Way};
use crate::geometry::{length_m, number, whole};
use crate::network::Stopping;
use crate::report::Read;
use crate::source::access::NodeFlags;
use proto::Point;

/// Average wait at a traffic light, in milliseconds (OSRM's car profile).
pub(crate) const SIGNAL_MS: u32 = 2_000;

/// A street from one junction to the next.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Street {
    /// Numbers of the junctions at its two ends.
    pub(crate) ends: [u32; 2],
    /// Its line, including the places of both ends.
    pub(crate) line: Vec<Point>,
    /// The source's id of the way that it is a piece of.
    pub(crate) way: i64,
    /// Driving time from the first end to the second, in milliseconds. `None` if that direction is
    /// not allowed.
    pub(crate) forward_ms: Option<u32>,
    /// Driving time from the second end to the first, likewise.
    pub(crate) backward_ms: Option<u32>,
    pub(crate) length_cm: u32,
    /// Whether it serves only its own addresses and no through traffic.
    pub(crate) destination_only: bool,
    pub(crate) stopping: Stopping,
    /// The number of its name, from 1; 0 if it has none.
    pub(crate) name: u32,
}

/// Returns the streets of a survey. Their ends are indexes into `survey.nodes`.
pub(crate) fn split_at_junctions(survey: &SourceStreets, read: &mut Read) -> Vec<Street> {
    let held = survey.via_nodes();
    let mut uses = vec![0_u8; survey.nodes.len()];
    for way in &survey.ways {
        for node in &way.nodes {
            uses[*node as usize] = uses[*node as usize].saturating_add(1);
        }
    }
    for (node, _) in survey.nodes.iter().zip(&uses).filter(|(_, uses)| **uses > 0) {
        read.barriers += u64::from(node.mark.blocked);
        read.signals += u64::from(node.mark.signal);
    }
    let cuts = |node: u32| {
        let index = node as usize;
        let NodeFlags { blocked, gated, .. } = survey.nodes[index].mark;
        uses[index] > 1 || blocked || gated || held[index]
    };
    let mut streets = Vec::new();
    for way in &survey.ways {
        // A node that the file lacks interrupts the way.
        for piece in way.nodes.split(|node| survey.nodes[*node as usize].at.is_none()) {
            let mut begin = 0;
            for end in 1..piece.len() {
                if end + 1 == piece.len() || cuts(piece[end]) {
                    streets.push(build_street(way, &piece[begin..=end], survey));
                    begin = end;
                }
            }
        }
    }
    streets
}

fn build_street(way: &Way, nodes: &[u32], survey: &SourceStreets) -> Street {
    let line: Vec<Point> =
        nodes.iter().filter_map(|node| survey.nodes[*node as usize].at).collect();
    let within = &nodes[1..nodes.len() - 1];
    let signals = within.iter().filter(|node| survey.nodes[**node as usize].mark.signal).count();
    let metres = length_m(&line);
    let waits_ms = number(signals) * SIGNAL_MS;
    let ms = |cms: u32| {
        let driven_ms = whole(metres * 100_000.0 / f64::from(cms));
        (cms > 0).then(|| driven_ms.saturating_add(waits_ms).max(1))
    };
    Street {
        ends: [nodes[0], nodes[nodes.len() - 1]],
        way: way.id,
        forward_ms: ms(way.drive.forward_cms),
        backward_ms: ms(way.drive.backward_cms),
        length_cm: whole(metres * 100.0),
        destination_only: way.drive.destination_only,
        stopping: way.drive.stopping,
        name: way.name,
        line,
    }
}
