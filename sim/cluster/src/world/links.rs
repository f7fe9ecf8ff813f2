//! Computes the state of each link from all active faults, and applies the differences to the
//! simulated network.
//!
//! A cut link loses the messages on it, and turmoil's TCP does not send them again. Connections
//! over it stay broken, as behind a firewall that has dropped their state. Programs must detect
//! this themselves. Messages on a held link are not lost, but delayed.

use crate::plan::fault::CutShape;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The host of all clients.
pub const CITY: &str = "city";
/// The least and greatest latency of a healthy link.
pub const LATENCY: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(8));

/// One end of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum End {
    Machine(usize),
    /// The host of the clients.
    City,
}

impl End {
    fn host(self) -> String {
        match self {
            Self::Machine(index) => crate::world::hosts::name(index),
            Self::City => CITY.into(),
        }
    }
}

/// The state of a link between two ends, the lesser first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct LinkState {
    held: bool,
    /// Whether messages from the first end to the second are lost.
    drops_forward: bool,
    /// Whether messages from the second end to the first are lost.
    drops_backward: bool,
}

/// The effects of all active faults on links, by the number of the fault.
#[derive(Debug, Default)]
pub struct Links {
    /// Directed pairs: the second does not receive messages of the first.
    cuts: BTreeMap<usize, BTreeSet<(usize, usize)>>,
    held: BTreeMap<usize, usize>,
    state: BTreeMap<(End, End), LinkState>,
}

/// Returns the directed pairs that a shape cuts between these machines. `middle` is the machine
/// that the shape is about.
pub fn pairs(shape: CutShape, middle: usize, among: &[usize]) -> BTreeSet<(usize, usize)> {
    let others: Vec<usize> = among.iter().copied().filter(|node| *node != middle).collect();
    let mut cut = BTreeSet::new();
    let mut both = |a: usize, b: usize| cut.extend([(a, b), (b, a)]);
    match shape {
        CutShape::Isolate(_) | CutShape::Flap(_) => {
            others.iter().for_each(|other| both(middle, *other))
        }
        CutShape::Mute(_) => cut.extend(others.iter().map(|other| (middle, *other))),
        CutShape::Deaf(_) => cut.extend(others.iter().map(|other| (*other, middle))),
        CutShape::Halves(_) => {
            let [few, many] = sides(middle, among);
            few.iter().for_each(|a| many.iter().for_each(|b| both(*a, *b)));
        }
        CutShape::Bridge(_) => {
            let (left, right) = others.split_at(others.len() / 2);
            left.iter().for_each(|a| right.iter().for_each(|b| both(*a, *b)));
        }
        CutShape::Ring => {
            let n = among.len();
            for i in 0..n {
                for j in i + 1..n {
                    if j - i > 1 && !(i == 0 && j == n - 1) {
                        both(among[i], among[j]);
                    }
                }
            }
        }
    }
    cut
}

/// Splits these machines into the largest minority that contains `middle`, and the rest.
pub fn sides(middle: usize, among: &[usize]) -> [Vec<usize>; 2] {
    let size = among.len().saturating_sub(1) / 2;
    let others = among.iter().copied().filter(|node| *node != middle);
    let few: Vec<usize> = [middle].into_iter().chain(others).take(size.max(1)).collect();
    let many = among.iter().copied().filter(|node| !few.contains(node)).collect();
    [few, many]
}

/// Whether a shape leaves two sides without any contact, each with all its own links intact.
pub const fn is_clean(shape: CutShape) -> bool {
    matches!(shape, CutShape::Isolate(_) | CutShape::Halves(_))
}

impl Links {
    /// Cuts these directed pairs until the fault ends.
    pub fn cut(&mut self, fault: usize, pairs: BTreeSet<(usize, usize)>) {
        self.cuts.insert(fault, pairs);
    }
    /// Delays all messages from and to this machine until the fault ends.
    pub fn hold(&mut self, fault: usize, machine: usize) {
        self.held.insert(fault, machine);
    }
    /// Removes the effects of a fault.
    pub fn repair(&mut self, fault: usize) {
        self.cuts.remove(&fault);
        self.held.remove(&fault);
    }
    /// Whether a fault suspends this machine.
    pub fn is_paused(&self, machine: usize) -> bool {
        self.held.values().any(|held| *held == machine)
    }
    /// Whether the second machine receives messages of the first.
    pub fn delivers(&self, from: usize, to: usize) -> bool {
        !self.cuts.values().any(|pairs| pairs.contains(&(from, to)))
    }

    fn wanted(&self, a: End, b: End) -> LinkState {
        let (End::Machine(x), y) = (a, b) else { return LinkState::default() };
        match y {
            End::City => LinkState { held: self.is_paused(x), ..LinkState::default() },
            End::Machine(y) => LinkState {
                held: self.is_paused(x) || self.is_paused(y),
                drops_forward: !self.delivers(x, y),
                drops_backward: !self.delivers(y, x),
            },
        }
    }

    /// Applies the effects of all active faults to the links of these machines.
    pub fn apply(&mut self, sim: &turmoil::Sim<'_>, machines: usize) {
        for x in 0..machines {
            let ends = (x + 1..machines).map(End::Machine).chain([End::City]);
            for y in ends {
                let pair = (End::Machine(x), y);
                let wanted = self.wanted(pair.0, y);
                let now = self.state.get(&pair);
                let now = now.copied().unwrap_or_default();
                if wanted != now {
                    transition(sim, &pair.0.host(), &y.host(), now, wanted);
                    self.state.insert(pair, wanted);
                }
            }
        }
    }
}

fn transition(sim: &turmoil::Sim<'_>, a: &str, b: &str, now: LinkState, wanted: LinkState) {
    if wanted.held {
        if !now.held {
            sim.repair(a, b);
            sim.hold(a, b);
        }
        return;
    }
    if now.held {
        sim.release(a, b);
    } else if (now.drops_forward && !wanted.drops_forward)
        || (now.drops_backward && !wanted.drops_backward)
    {
        sim.repair(a, b);
    }
    match (wanted.drops_forward, wanted.drops_backward) {
        (true, true) => sim.partition(a, b),
        (true, false) => sim.partition_oneway(a, b),
        (false, true) => sim.partition_oneway(b, a),
        (false, false) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::fault::NodeSelector;

    const X: NodeSelector = NodeSelector::AnyNode(0);

    fn mutual(shape: CutShape, among: &[usize]) -> Vec<(usize, usize)> {
        let cut = pairs(shape, 1, among);
        let all = among.iter().flat_map(|a| among.iter().map(move |b| (*a, *b)));
        all.filter(|(a, b)| a < b && !cut.contains(&(*a, *b)) && !cut.contains(&(*b, *a))).collect()
    }

    #[test]
    fn each_shape_leaves_the_links_that_its_name_says() {
        let all = [0, 1, 2, 3, 4];
        let without_1 = vec![(0, 2), (0, 3), (0, 4), (2, 3), (2, 4), (3, 4)];
        assert_eq!(mutual(CutShape::Isolate(X), &all), without_1);
        assert_eq!(mutual(CutShape::Mute(X), &all), without_1);
        assert_eq!(mutual(CutShape::Deaf(X), &all), without_1);
        assert_eq!(mutual(CutShape::Halves(X), &all), [(0, 1), (2, 3), (2, 4), (3, 4)]);
        let bridge = [(0, 1), (0, 2), (1, 2), (1, 3), (1, 4), (3, 4)];
        assert_eq!(mutual(CutShape::Bridge(X), &all), bridge);
        assert_eq!(mutual(CutShape::Ring, &all), [(0, 1), (0, 4), (1, 2), (2, 3), (3, 4)]);
        assert_eq!(pairs(CutShape::Mute(X), 1, &all[..3]), [(1, 0), (1, 2)].into());
    }

    #[test]
    fn a_minority_is_one() {
        assert_eq!(sides(2, &[0, 1, 2]), [vec![2], vec![0, 1]]);
        assert_eq!(sides(2, &[0, 1, 2, 3]), [vec![2], vec![0, 1, 3]]);
        assert_eq!(sides(4, &[0, 1, 2, 3, 4, 5, 6]), [vec![4, 0, 1], vec![2, 3, 5, 6]]);
    }

    #[test]
    fn a_link_stays_cut_while_any_fault_wants_it() {
        let mut links = Links::default();
        links.cut(1, [(0, 1)].into());
        links.cut(2, [(0, 1), (1, 0)].into());
        links.repair(2);
        assert!(!links.delivers(0, 1) && links.delivers(1, 0));
        links.hold(3, 1);
        assert!(links.wanted(End::Machine(0), End::Machine(1)).held);
        assert!(links.wanted(End::Machine(1), End::City).held);
        links.repair(1);
        assert!(links.delivers(0, 1));
    }
}
