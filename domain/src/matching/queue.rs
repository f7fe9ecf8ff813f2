//! Queue zones: at an airport, drivers are offered bookings in order of arrival, not by distance.
//!
//! * This file: the record. The order is one record in the partition of the zone's id. So the
//!   order of arrival is the order of one log, and it survives every failure that the log survives.
//! * [`zone`](crate::policy::zone): the areas that are queue zones. They are a value of the policy.
//! * [`tracker`]: the leader's view of the drivers in a zone, and the steps that follow from it:
//!   arrivals, departures, refusals and the next driver. Soft state.
//!
//! A queue locks no driver. The driver's own record stays the only lock, and the first driver in
//! the queue is only offered a booking first. docs/explanation/matching.md has the rules.

use proto::WallMs;
use proto::record::matching::queue::{QUEUE_MAX, Queue, QueuePlace, QueueStep};

pub mod tracker;

/// Applies a step to a queue. A repeated or late step has no wrong effect: a count of refusals
/// matters only if it exceeds the count in the queue.
pub fn step(queue: &mut Queue, step: QueueStep, now: WallMs) {
    match step {
        QueueStep::Arrive(driver) => {
            if queue.places.len() < QUEUE_MAX && queue.position(driver).is_none() {
                queue.places.push(QueuePlace { driver, since: now, refused: None });
            }
        }
        QueueStep::Leave(driver) => queue.places.retain(|place| place.driver != driver),
        QueueStep::Refused { driver, refused, limit } => {
            let Some(at) = queue.position(driver) else { return };
            match next_place(&queue.places[at], refused, limit, now) {
                Next::Same => {}
                Next::Here(place) => queue.places[at] = place,
                Next::Tail(place) => {
                    queue.places.remove(at);
                    queue.places.push(place);
                }
            }
        }
    }
}

/// Returns true if a step would change the queue.
pub fn changes(queue: &Queue, step: QueueStep) -> bool {
    match step {
        QueueStep::Arrive(driver) => {
            queue.places.len() < QUEUE_MAX && queue.position(driver).is_none()
        }
        QueueStep::Leave(driver) => queue.position(driver).is_some(),
        QueueStep::Refused { driver, refused, limit } => {
            let place = queue.places.iter().find(|place| place.driver == driver);
            place.is_some_and(|place| next_place(place, refused, limit, place.since) != Next::Same)
        }
    }
}

/// The effect of a count of refusals on a place.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    Same,
    Here(QueuePlace),
    Tail(QueuePlace),
}

fn next_place(place: &QueuePlace, refused: u32, limit: u16, now: WallMs) -> Next {
    let counted = QueuePlace { refused: Some(refused), ..*place };
    match place.refused {
        None => Next::Here(counted),
        Some(before) if refused.saturating_sub(before) >= u32::from(limit.max(1)) => {
            Next::Tail(QueuePlace { since: now, ..counted })
        }
        Some(_) => Next::Same,
    }
}

/// Panics if a queue is invalid. For tests and simulation.
pub fn check_invariants(queue: &Queue) {
    let Queue { zone, places } = queue;
    assert!(!places.is_empty(), "{zone} is stored, but it is empty");
    assert!(places.len() <= QUEUE_MAX, "{zone} has too many places");
    assert!(places.is_sorted_by_key(|place| place.since), "{zone} is not in order: {places:?}");
    for (at, place) in places.iter().enumerate() {
        assert_eq!(queue.position(place.driver), Some(at), "{} has two places", place.driver);
    }
}

#[cfg(test)]
mod tests;
