//! The live map of operators shows each driver once. While nobody looks at it, nodes query each
//! other for nothing.

use super::Violation;
use crate::world::hosts::name;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The name of the invariant about cars.
pub const ONCE: &str = "each driver once on the live map";
/// The name of the invariant about requests.
pub const IDLE: &str = "no requests for a live map that is closed";

/// Checks an event `cars` of this node.
pub fn check_cars_appear_once(node: usize, cars: &Value) -> Option<Violation> {
    let mut seen = BTreeSet::new();
    let ids = cars["id"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let twice: Vec<&str> = ids.filter(|id| !seen.insert(*id)).collect();
    let what = || format!("{} shows drivers again: {}", name(node), twice.join(", "));
    (!twice.is_empty()).then(|| Violation::new(ONCE, what()))
}

/// Compares how many requests for the map each node had served at two times, between which no map
/// was open. A node that has started meanwhile counts from 0.
pub fn check_idle_without_viewers(
    before: &BTreeMap<usize, u64>,
    after: &BTreeMap<usize, u64>,
) -> Vec<Violation> {
    let more = after.iter().filter_map(|(node, count)| {
        let more = count.checked_sub(before.get(node).copied().unwrap_or(0))?;
        (more > 0).then(|| Violation::new(IDLE, format!("{} served {more}", name(*node))))
    });
    more.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_driver_who_is_shown_twice_violates_the_invariant() {
        assert_eq!(check_cars_appear_once(0, &json!({ "id": [] })), None);
        assert_eq!(check_cars_appear_once(0, &json!({ "id": ["a", "b"] })), None);
        let violations = check_cars_appear_once(0, &json!({ "id": ["a", "b", "a"] })).unwrap();
        assert_eq!(violations.what, "n1 shows drivers again: a");
    }

    #[test]
    fn a_node_that_is_queried_for_a_closed_map_violates_the_invariant() {
        let before = BTreeMap::from([(0, 7), (1, 9)]);
        assert_eq!(check_idle_without_viewers(&before, &before), []);
        assert_eq!(
            check_idle_without_viewers(&before, &BTreeMap::from([(0, 7), (1, 0), (2, 0)])),
            [],
            "n2 restarted"
        );
        assert_eq!(
            check_idle_without_viewers(&before, &BTreeMap::from([(0, 8), (1, 9), (2, 1)])).len(),
            2
        );
    }
}
