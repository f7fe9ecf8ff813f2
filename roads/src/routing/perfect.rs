//! Finds the arcs of a hierarchy that a shortest drive can use. These arcs take as long as the
//! shortest drive between their ends. Queries leave out the others, since a query reads every arc
//! above a place. (Perfect customization: Dibbelt, Strasser and Wagner, 2016. The crate `cch` has
//! none.)

use crate::geometry::number;
use cch::{Cch, Metric};

const NO_ARC: u32 = u32::MAX;

/// Returns the shortest times between the ends of every arc, upward and downward.
///
/// It works from the top down. A shortest drive between the ends of an arc is the arc itself, or
/// its first arc leads to another neighbour above. All of these are neighbours of one another, and
/// their times are already known.
pub(crate) fn shortest_arc_times(cch: &Cch, metric: &Metric) -> (Vec<u32>, Vec<u32>) {
    let mut up = metric.forward.clone();
    let mut down = metric.backward.clone();
    let arcs_of = |node: u32| {
        cch.up_first_out[node as usize] as usize..cch.up_first_out[node as usize + 1] as usize
    };
    let mut arc_to = vec![NO_ARC; cch.node_count()];
    for bottom in (0..number(cch.node_count())).rev() {
        let arcs = arcs_of(bottom);
        for arc in arcs.clone() {
            arc_to[cch.up_head[arc] as usize] = number(arc);
        }
        for lower in arcs.clone() {
            let lower_up = metric.forward[lower];
            let lower_down = metric.backward[lower];
            let mut best_up = lower_up;
            let mut best_down = lower_down;
            for upper in arcs_of(cch.up_head[lower]) {
                let across = arc_to[cch.up_head[upper] as usize];
                if across == NO_ARC {
                    continue;
                }
                let across = across as usize;
                up[across] = up[across].min(lower_up.saturating_add(up[upper]));
                down[across] = down[across].min(down[upper].saturating_add(lower_down));
                best_up = best_up.min(metric.forward[across].saturating_add(down[upper]));
                best_down = best_down.min(up[upper].saturating_add(metric.backward[across]));
            }
            up[lower] = up[lower].min(best_up);
            down[lower] = down[lower].min(best_down);
        }
        for top in &cch.up_head[arcs] {
            arc_to[*top as usize] = NO_ARC;
        }
    }
    (up, down)
}
