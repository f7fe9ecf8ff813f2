//! The consumer of the events of a run with faults.

use super::{City, POLL_INTERVAL};
use crate::invariants::Violation;
use crate::world::libc_overrides;
use std::time::Duration;
use tokio::time::sleep;

/// The last events must arrive within this time after the last fault.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(62);

/// Waits for the last events, and compares what the consumer has taken with the records at the end.
pub async fn check(city: &City) -> Vec<Violation> {
    let Some(sink) = city.cluster.sink() else { return Vec::new() };
    let until = city.plan.heal + DELIVERY_TIMEOUT;
    let at_end = city.at_end.borrow().clone();
    while !sink.check(&at_end).is_empty() && libc_overrides::now() < until {
        sleep(POLL_INTERVAL).await;
    }
    let violations = sink.check(&at_end).into_iter();
    violations.map(|one| Violation::new(one.invariant(), one.to_string())).collect()
}
