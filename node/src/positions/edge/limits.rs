//! The limits on connections to the port for gateways.

use crate::auth::Identity;
use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use proto::DriverId;
use proto::code::{Code, Refusal};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of connections. These are gateways, each with thousands of phones. With 256 KiB
/// for reading and as much for decoded pings, all of them use 160 MiB.
const CONNECTIONS_MAX: usize = 256;
/// Maximum number of connections of drivers together, so that some are always left for gateways.
const DRIVER_CONNECTIONS_MAX: usize = CONNECTIONS_MAX / 2;
/// Maximum number of connections of one driver: the current one, and a broken one that was not
/// detected yet.
const CONNECTIONS_PER_DRIVER_MAX: usize = 2;
/// When a client should retry if all connections are in use, in milliseconds. Another client must
/// leave first.
const RETRY_AFTER_MS: u32 = 5_000;

/// The connections of one node.
#[derive(Debug)]
pub(super) struct ConnectionLimits {
    counts: Mutex<ConnectionCounts>,
    gauge: Gauge,
}

#[derive(Debug, Default)]
struct ConnectionCounts {
    all: usize,
    /// The number of connections of each driver who has any.
    by_driver: BTreeMap<DriverId, usize>,
}

/// The right to one connection, until it is dropped.
#[derive(Debug)]
pub(super) struct EdgePermit {
    limits: Arc<ConnectionLimits>,
    driver: Option<DriverId>,
}

impl ConnectionLimits {
    /// Starts without connections. `gauge` counts the open ones.
    pub(super) fn new(gauge: Gauge) -> Self {
        Self { counts: Mutex::default(), gauge }
    }

    /// Reserves a connection for a client, unless a limit is reached.
    pub(super) fn try_acquire(self: &Arc<Self>, who: Identity) -> Result<EdgePermit, Refusal> {
        let driver = match who {
            Identity::AuthDisabled | Identity::Gateway | Identity::Operator => None,
            Identity::Driver(driver) => Some(driver),
            Identity::Rider(_) | Identity::Staff(_) | Identity::Service | Identity::Backup => {
                let detail = "only gateways, operators and drivers can use this port";
                return Err(Refusal::new(Code::Forbidden, detail));
            }
        };
        let mut counts = self.counts.lock();
        if counts.all >= CONNECTIONS_MAX {
            return Err(full(format!("{CONNECTIONS_MAX} connections are open on this node")));
        }
        if let Some(driver) = driver {
            if counts.by_driver.values().sum::<usize>() >= DRIVER_CONNECTIONS_MAX {
                return Err(full(format!(
                    "{DRIVER_CONNECTIONS_MAX} drivers' connections are open"
                )));
            }
            let open = counts.by_driver.entry(driver).or_default();
            if *open >= CONNECTIONS_PER_DRIVER_MAX {
                return Err(full(format!(
                    "{CONNECTIONS_PER_DRIVER_MAX} connections of this driver are open"
                )));
            }
            *open += 1;
        }
        counts.all += 1;
        drop(counts);
        self.gauge.inc();
        Ok(EdgePermit { limits: Arc::clone(self), driver })
    }
}

impl Drop for EdgePermit {
    fn drop(&mut self) {
        let mut counts = self.limits.counts.lock();
        counts.all -= 1;
        if let Some(driver) = self.driver
            && let Some(open) = counts.by_driver.get_mut(&driver)
        {
            *open -= 1;
            if *open == 0 {
                counts.by_driver.remove(&driver);
            }
        }
        drop(counts);
        self.limits.gauge.dec();
    }
}

fn full(detail: String) -> Refusal {
    Refusal { retry_after_ms: Some(RETRY_AFTER_MS), ..Refusal::new(Code::Overloaded, detail) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::RiderId;

    fn new_limits() -> Arc<ConnectionLimits> {
        Arc::new(ConnectionLimits::new(Gauge::default()))
    }

    fn code(counts: Result<EdgePermit, Refusal>) -> Code {
        counts.expect_err("no place").code
    }

    #[test]
    fn a_connection_over_the_limit_gets_a_retry_delay() {
        let limits = new_limits();
        let mut held: Vec<EdgePermit> =
            (0..CONNECTIONS_MAX).map(|_| limits.try_acquire(Identity::Gateway).unwrap()).collect();
        assert_eq!(limits.gauge.get(), 256);
        for late in [Identity::Gateway, Identity::Operator, Identity::AuthDisabled] {
            let refusal = limits.try_acquire(late).unwrap_err();
            assert_eq!((refusal.code, refusal.retry_after_ms), (Code::Overloaded, Some(5_000)));
        }
        held.pop();
        held.push(limits.try_acquire(Identity::AuthDisabled).unwrap());
        assert_eq!(code(limits.try_acquire(Identity::Gateway)), Code::Overloaded);
    }

    #[test]
    fn drivers_leave_room_for_gateways_and_for_each_other() {
        let limits = new_limits();
        let driver = |n| Identity::Driver(DriverId::from_raw(n));
        let both = [limits.try_acquire(driver(0)).unwrap(), limits.try_acquire(driver(0)).unwrap()];
        assert_eq!(code(limits.try_acquire(driver(0))), Code::Overloaded);
        let others: Vec<EdgePermit> =
            (1..127).map(|n| limits.try_acquire(driver(n)).unwrap()).collect();
        assert_eq!(code(limits.try_acquire(driver(200))), Code::Overloaded);
        assert!(limits.try_acquire(Identity::Gateway).is_ok());
        // A driver without connections is removed from the table.
        drop((both, others));
        assert!(limits.counts.lock().by_driver.is_empty());
        assert!(limits.try_acquire(driver(0)).is_ok());
        assert_eq!(limits.gauge.get(), 0);
    }

    #[test]
    fn riders_cannot_connect() {
        let rider = Identity::Rider(RiderId::from_raw(1));
        assert_eq!(code(new_limits().try_acquire(rider)), Code::Forbidden);
    }
}
