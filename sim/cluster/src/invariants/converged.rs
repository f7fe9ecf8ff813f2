//! The cluster comes to rest. Ten seconds after all faults have ended, no client waits and no
//! driver is held or taken without a reason. Every partition has its replicas, and all nodes see
//! the same cluster.

use super::Violation;
use domain::policy::Policy;
use std::time::Duration;

/// The name of the invariant.
pub const INVARIANT: &str = "at rest after the heal";
/// How long it may take to come to rest.
pub const TIMEOUT: Duration = Duration::from_secs(10);
/// Time to store and read the end of a search.
const SEARCH_END_GRACE: Duration = Duration::from_millis(500);
/// Additional time in an unscaled run, whose riders wait for 6 s more and then cancel.
pub const CANCEL_GRACE: Duration = Duration::from_secs(10);
/// Additional time for riders who have a driver by then: several may have queued for one of three
/// drivers.
pub const RIDE_GRACE: Duration = Duration::from_secs(3);
/// Additional time after the loss of a region. A rider's app waits this long for a phone to bring
/// their ride back, before it books again. It can begin to wait only when the next region responds.
pub const MISSED_RIDE: Duration = Duration::from_secs(19);
/// Additional time for all nodes to see the same ring. A degraded node takes its cells back only
/// about ten seconds after its fault.
pub const RING: Duration = Duration::from_secs(5);
/// Additional time to clear the state of a ride that ended this late.
pub const CLEANUP_GRACE: Duration = Duration::from_secs(1);

/// Returns how long a booking can search, with its last offer. So a booking from the last seconds
/// of the faults may rightly search beyond [`TIMEOUT`].
pub fn longest_search(policy: &Policy) -> Duration {
    let search_ms = policy.rider_wait_ms.max(policy.booking_ttl_ms) + policy.offer_ttl_ms;
    Duration::from_millis(search_ms.into()) + SEARCH_END_GRACE
}

/// Everything that is not at rest.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PendingWork {
    /// Clients that still wait, and what for.
    pub waiting: Vec<String>,
    /// Drivers that are held or taken without a reason.
    pub bound: Vec<String>,
    /// The first partition that lacks a replica.
    pub lacking: Option<String>,
    /// How the nodes' views of the cluster differ.
    pub views: Option<String>,
}

impl PendingWork {
    /// Whether everything is at rest.
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }
}

/// Returns a violation for everything that is not at rest when the time is over.
pub fn check(pending_work: &PendingWork) -> Vec<Violation> {
    let PendingWork { waiting, bound, lacking, views } = pending_work;
    let all = waiting.iter().chain(bound).chain(lacking).chain(views);
    all.map(|what| Violation::new(INVARIANT, what.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_unrest_is_named() {
        assert_eq!(check(&PendingWork::default()), []);
        let pending_work = PendingWork {
            waiting: vec!["rider 1 for a response".into()],
            bound: vec!["driver 2 is held".into()],
            lacking: Some("g1 has two votes".into()),
            views: Some("n1 sees two".into()),
        };
        assert!(!pending_work.is_none());
        assert_eq!(check(&pending_work).len(), 4);
    }
}
