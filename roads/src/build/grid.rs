//! Streets as edges, one for each allowed direction, and the edges that meet at each junction.

use super::streets::Street;
use crate::geometry::number;

/// A street in one direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Edge {
    pub(crate) street: u32,
    /// Whether it runs from the street's second end to its first.
    pub(crate) back: bool,
    /// The junction where it starts.
    pub(crate) tail: u32,
    /// The junction where it ends.
    pub(crate) head: u32,
    /// Driving time in milliseconds.
    pub(crate) ms: u32,
    /// The edge of the same street in the other direction.
    pub(crate) twin: Option<u32>,
}

/// Edges, with the edges that leave and reach each junction.
#[derive(Debug)]
pub(crate) struct Grid {
    pub(crate) streets: Vec<Street>,
    pub(crate) edges: Vec<Edge>,
    first_out: Vec<u32>,
    out: Vec<u32>,
    first_into: Vec<u32>,
    into: Vec<u32>,
}

impl Grid {
    /// Makes the edges of streets. `junctions` is the number of junctions; the ends of the streets
    /// are below it.
    pub(crate) fn from_streets(streets: Vec<Street>, junctions: usize) -> Self {
        let mut edges: Vec<Edge> = Vec::with_capacity(streets.len() * 2);
        for (index, street) in streets.iter().enumerate() {
            let street_no = number(index);
            let [a, b] = street.ends;
            let first = number(edges.len());
            let both = street.forward_ms.is_some() && street.backward_ms.is_some();
            let mut add = |ms: Option<u32>, back, (tail, head), twin| {
                if let Some(ms) = ms {
                    let twin = both.then_some(twin);
                    edges.push(Edge { street: street_no, back, tail, head, ms, twin });
                }
            };
            add(street.forward_ms, false, (a, b), first + 1);
            add(street.backward_ms, true, (b, a), first);
        }
        let (first_out, out) = group_edges(&edges, junctions, |edge| edge.tail);
        let (first_into, into) = group_edges(&edges, junctions, |edge| edge.head);
        Self { streets, edges, first_out, out, first_into, into }
    }

    /// Returns the edges that leave a junction.
    pub(crate) fn outgoing_edges(&self, junction: u32) -> &[u32] {
        let at = junction as usize;
        &self.out[self.first_out[at] as usize..self.first_out[at + 1] as usize]
    }

    /// Returns the edges that reach a junction.
    pub(crate) fn incoming_edges(&self, junction: u32) -> &[u32] {
        let at = junction as usize;
        &self.into[self.first_into[at] as usize..self.first_into[at + 1] as usize]
    }

    pub(crate) fn edge(&self, edge: u32) -> Edge {
        self.edges[edge as usize]
    }

    pub(crate) fn street(&self, edge: u32) -> &Street {
        &self.streets[self.edge(edge).street as usize]
    }

    /// Returns the source's id of the way that the edge is a piece of.
    pub(crate) fn way_id(&self, edge: u32) -> i64 {
        self.street(edge).way
    }
}

/// Groups the numbers of `edges` by `key`. Returns offsets and members.
fn group_edges(edges: &[Edge], keys: usize, key: impl Fn(&Edge) -> u32) -> (Vec<u32>, Vec<u32>) {
    let mut first = vec![0_u32; keys + 1];
    for edge in edges {
        first[key(edge) as usize + 1] += 1;
    }
    for at in 0..keys {
        first[at + 1] += first[at];
    }
    let mut next = first.clone();
    let mut members = vec![0; edges.len()];
    for (index, edge) in edges.iter().enumerate() {
        let place = &mut next[key(edge) as usize];
        members[*place as usize] = number(index);
        *place += 1;
    }
    (first, members)
}
