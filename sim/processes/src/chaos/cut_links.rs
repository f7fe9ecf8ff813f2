//! Computes which links a network partition cuts, by node indexes.

use super::fault::Kind;
use super::network::Link;
use sim_harness::random::SeededRng;

/// The links to cut.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CutLinks {
    /// The links, by node indexes.
    pub(super) links: Vec<Link>,
    /// The node indexes that lose contact. Other nodes must take over their partitions.
    pub(super) victims: Vec<usize>,
    /// A description. Node indexes count from 1 in it.
    pub(super) what: String,
}

/// Chooses the links for this kind of cut. `victim` gets the worst position.
pub(super) fn choose_links(
    kind: Kind,
    node_indexes: usize,
    victim: usize,
    rng: &mut SeededRng,
) -> CutLinks {
    let mut others: Vec<usize> =
        (0..node_indexes).filter(|node_index| *node_index != victim).collect();
    shuffle(&mut others, rng);
    match kind {
        Kind::Split => {
            let few = 1 + rng.below((node_indexes - 1) / 2);
            let (with, against) = others.split_at(few - 1);
            let small: Vec<usize> = with.iter().copied().chain([victim]).collect();
            let what = format!("{} | {}", list(&small), list(against));
            CutLinks { links: between(&small, against), victims: small, what }
        }
        Kind::Bridge => {
            let bridge = others[0];
            let rest = &others[1..];
            let (with, against) = rest.split_at((rest.len() - 1) / 2);
            let small: Vec<usize> = with.iter().copied().chain([victim]).collect();
            let what = format!("{} - {} - {}", list(&small), list(&[bridge]), list(against));
            CutLinks { links: between(&small, against), victims: small, what }
        }
        Kind::Ring => {
            let circle: Vec<usize> = others.iter().copied().chain([victim]).collect();
            let mut links = Vec::new();
            for (at, one) in circle.iter().enumerate() {
                for (other_at, other) in circle.iter().enumerate() {
                    let apart = at.abs_diff(other_at);
                    if apart > 1 && apart < node_indexes - 1 {
                        links.push((*one, *other));
                    }
                }
            }
            CutLinks { links, what: list(&circle), victims: circle }
        }
        Kind::GrayLink => {
            let victims = vec![victim, others[0]];
            CutLinks { links: between(&victims[..1], &victims[1..]), what: list(&victims), victims }
        }
        Kind::OneWay | Kind::GrayOneWay => {
            let variant = if kind == Kind::OneWay { rng.below(3) } else { 1 + rng.below(2) };
            let (links, what): (Vec<Link>, String) = match variant {
                0 => (vec![(victim, others[0])], format!("to {}", list(&others[..1]))),
                1 => (others.iter().map(|to| (victim, *to)).collect(), "to all".into()),
                _from => (others.iter().map(|from| (*from, victim)).collect(), "from all".into()),
            };
            let what = format!("{} cannot send: {what}", list(&[victim]));
            let what = if links[0].1 == victim { what.replace("send", "receive") } else { what };
            CutLinks { links, victims: vec![victim], what }
        }
        // All links of one node, as for `isolate` and `flap`.
        Kind::Isolate
        | Kind::Flap
        | Kind::Slow
        | Kind::Kill
        | Kind::Pause
        | Kind::Starve
        | Kind::FullDisk
        | Kind::KillMajority
        | Kind::KillAll
        | Kind::Wipe
        | Kind::JoinDrain
        | Kind::FlipBit
        | Kind::GrayDelay
        | Kind::ClockJump
        | Kind::ClockAtStart
        | Kind::SetBack => {
            let links = between(&[victim], &others);
            CutLinks { links, victims: vec![victim], what: format!("{} alone", list(&[victim])) }
        }
    }
}

/// All links between two parts, in both directions.
fn between(one: &[usize], other: &[usize]) -> Vec<Link> {
    one.iter().flat_map(|a| other.iter().flat_map(|b| [(*a, *b), (*b, *a)])).collect()
}

fn list(node_indexes: &[usize]) -> String {
    let names: Vec<String> =
        node_indexes.iter().map(|node_index| format!("node {}", node_index + 1)).collect();
    names.join(" ")
}

fn shuffle(all: &mut [usize], rng: &mut SeededRng) {
    for at in (1..all.len()).rev() {
        all.swap(at, rng.below(at + 1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn cut(kind: Kind, node_indexes: usize, seed: u64) -> (BTreeSet<Link>, CutLinks) {
        let shape = choose_links(kind, node_indexes, 1, &mut SeededRng::of(seed, "shape"));
        let links: BTreeSet<Link> = shape.links.iter().copied().collect();
        assert_eq!(links.len(), shape.links.len(), "each once");
        assert!(links.iter().all(|(a, b)| a != b && *a < node_indexes && *b < node_indexes));
        assert!(shape.victims.contains(&1));
        (links, shape)
    }

    #[test]
    fn every_partition_has_the_shape_of_its_name() {
        for seed in 0..50 {
            for node_indexes in 3..=7 {
                let (isolated, _) = cut(Kind::Isolate, node_indexes, seed);
                assert_eq!(isolated.len(), 2 * (node_indexes - 1));
                let (split, shape) = cut(Kind::Split, node_indexes, seed);
                let few = shape.victims.len();
                assert!(few <= (node_indexes - 1) / 2, "a minority");
                assert_eq!(split.len(), 2 * few * (node_indexes - few));
                let (bridged, shape) = cut(Kind::Bridge, node_indexes, seed);
                let few = shape.victims.len();
                assert_eq!(bridged.len(), 2 * few * (node_indexes - 1 - few));
                let (one_way, _) = cut(Kind::OneWay, node_indexes, seed);
                assert!(one_way.iter().all(|(a, b)| !one_way.contains(&(*b, *a))));
                if node_indexes > 3 {
                    let (ring, _) = cut(Kind::Ring, node_indexes, seed);
                    for node_index in 0..node_indexes {
                        let heard = (0..node_indexes)
                            .filter(|a| *a != node_index && !ring.contains(&(*a, node_index)));
                        assert_eq!(heard.count(), 2, "two neighbours");
                    }
                }
            }
        }
    }
}
