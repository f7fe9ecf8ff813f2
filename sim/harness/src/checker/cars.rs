//! Checks where riders see free cars. While the same cars are free and stay where they are, no node
//! shows them elsewhere within a minute.

use proto::units::Point;
use std::collections::{BTreeMap, BTreeSet};

/// Returns what is wrong with the places at which nodes showed parked cars. `shown` has all places
/// of each minute, and `parked` is the number of cars.
///
/// A node that does not reach a part of the cluster shows fewer cars. That is not wrong.
pub fn check(shown: &BTreeMap<u64, BTreeSet<Point>>, parked: usize) -> Vec<String> {
    let moved = shown.iter().filter(|(_, places)| places.len() > parked);
    moved
        .map(|(minute, places)| {
            format!("{parked} parked cars were shown at {places:?} in minute {minute}")
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parked_car_that_moves_within_a_minute_is_named() {
        let [here, there, beyond] =
            [1.0, 2.0, 3.0].map(|lat| Point::from_degrees(lat, 77.0).unwrap());
        let other_minute = (8, BTreeSet::from([beyond]));
        let shown = |places| BTreeMap::from([(7, places), other_minute.clone()]);
        let stays = shown(BTreeSet::from([here, there]));
        assert_eq!(check(&stays, 2), Vec::<String>::new());
        let moves = check(&shown(BTreeSet::from([here, there, beyond])), 2);
        assert_eq!(moves.len(), 1, "{moves:?}");
        assert!(moves[0].contains("minute 7"), "{moves:?}");
    }
}
