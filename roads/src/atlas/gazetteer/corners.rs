//! Finds the corner of two streets, for a text such as `Mill Road & Quay Street`.

use super::query::Match;
use super::words::words;
use super::{Found, FoundKind, SAME_PLACE_RADIUS_M};
use crate::geometry::{metres, whole};
use proto::Point;

/// The signs and words between two streets, in English and Portuguese.
const SIGNS: [char; 4] = ['&', '/', '@', '+'];
const CONJUNCTIONS: [&str; 4] = ["and", "at", "e", "com"];
/// These may stand around a conjunction, as in `corner of A and B` and `A esquina com B`.
const FILLERS: [&str; 3] = ["corner of", "corner", "esquina"];
/// Maximum number of ways to split a text that are tried. Each costs two searches.
const SPLITS_MAX: usize = 3;

/// Returns the ways to read a text as two streets.
pub(super) fn splits(text: &str) -> Vec<[Vec<String>; 2]> {
    let typed = words(&text.replace(SIGNS, " and ")).join(" ");
    let typed =
        FILLERS.iter().fold(format!(" {typed} "), |all, it| all.replace(&format!(" {it} "), " "));
    let typed = words(&typed);
    let inner = 1..typed.len().saturating_sub(1);
    let between = inner.filter(|at| CONJUNCTIONS.contains(&typed[*at].as_str()));
    between.take(SPLITS_MAX).map(|at| [typed[..at].to_vec(), typed[at + 1..].to_vec()]).collect()
}

/// The place where two typed streets meet.
pub(super) struct Corner {
    /// The typos, the incomplete words, the incomplete names, and the distance in metres. The
    /// lowest comes first.
    order: (u32, u32, u32, u32),
    pub(super) found: Found,
}

impl Corner {
    /// Returns true if all typed words are whole words of the two names.
    pub(super) const fn is_exact(&self) -> bool {
        matches!(self.order, (0, 0, ..))
    }
}

/// Returns the corners where a street of `first` meets one of `second`.
pub(super) fn join(first: &[Match<'_>], second: &[Match<'_>], near: Point) -> Vec<Corner> {
    let mut corners = Vec::new();
    for one in first.iter().filter(|it| it.is_whole_street()) {
        for (street, at) in &one.entry.junctions {
            let is_it =
                |it: &&Match<'_>| it.is_whole_street() && it.entry.street_id == Some(*street);
            let Some(other) = second.iter().find(is_it) else { continue };
            let name = format!("{} & {}", one.entry.found.name, other.entry.found.name);
            let a = one.rank;
            let b = other.rank;
            corners.push(Corner {
                order: (
                    a.cost + b.cost,
                    a.prefix_matches + b.prefix_matches,
                    [a.is_longer, b.is_longer, a.is_alias, b.is_alias].map(u32::from).iter().sum(),
                    whole(metres(near, *at)),
                ),
                found: Found::new(FoundKind::Street, name, one.entry.found.detail.clone(), *at),
            });
        }
    }
    corners
}

/// Returns the best `most` corners. Two carriageways of a street have one corner together.
pub(super) fn best(mut corners: Vec<Corner>, most: usize) -> Vec<Corner> {
    corners.sort_by_key(|it| it.order);
    let mut best: Vec<Corner> = Vec::new();
    for corner in corners {
        let is_same = |Corner { found, .. }: &Corner| {
            found.name == corner.found.name
                && metres(found.at, corner.found.at) < SAME_PLACE_RADIUS_M
        };
        if best.len() < most && !best.iter().any(is_same) {
            best.push(corner);
        }
    }
    best
}
