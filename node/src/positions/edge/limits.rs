//! The limits on connections to the port for gateways.

use http_server::auth::Identity;
use prometheus_client::metrics::gauge::Gauge;
use proto::code::{Code, Refusal};
use proto::quota::{FairPool, Holder, Permit, Shares};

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
    all: FairPool,
    drivers: FairPool,
    gauge: Gauge,
}

/// The right to one connection, until it is dropped.
#[derive(Debug)]
pub(super) struct EdgePermit {
    _permits: (Permit, Option<Permit>),
    gauge: Gauge,
}

impl ConnectionLimits {
    /// Starts without connections. `gauge` counts the open ones.
    pub(super) fn new(gauge: Gauge) -> Self {
        let drivers = Shares::new(DRIVER_CONNECTIONS_MAX)
            .first_units(CONNECTIONS_PER_DRIVER_MAX)
            .per_person_max(CONNECTIONS_PER_DRIVER_MAX);
        Self { all: FairPool::new(CONNECTIONS_MAX), drivers: drivers.into(), gauge }
    }

    /// Reserves a connection for a client, unless they have reached their share.
    pub(super) fn try_acquire(&self, who: Identity, holder: Holder) -> Result<EdgePermit, Refusal> {
        let full = || {
            let detail = "too many connections of this client, its tenant or all clients are open";
            Refusal {
                retry_after_ms: Some(RETRY_AFTER_MS),
                ..Refusal::new(Code::Overloaded, detail)
            }
        };
        let as_driver = match who {
            Identity::AuthDisabled | Identity::Gateway | Identity::Operator => None,
            Identity::Driver(_) => Some(self.drivers.try_acquire(holder).ok_or_else(full)?),
            Identity::Rider(_) | Identity::Staff(_) | Identity::Service | Identity::Backup => {
                let detail = "only gateways, operators and drivers can use this port";
                return Err(Refusal::new(Code::Forbidden, detail));
            }
        };
        let permit = self.all.try_acquire(holder).ok_or_else(full)?;
        self.gauge.inc();
        Ok(EdgePermit { _permits: (permit, as_driver), gauge: self.gauge.clone() })
    }
}

impl Drop for EdgePermit {
    fn drop(&mut self) {
        self.gauge.dec();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{DriverId, RiderId, Scope, Tenant};

    #[test]
    fn the_gateway_of_one_tenant_leaves_connections_for_the_others() {
        let limits = ConnectionLimits::new(Gauge::default());
        let connect = |tenant| {
            let scope = Scope::Tenant(Tenant::new(tenant).unwrap());
            limits.try_acquire(Identity::Gateway, Holder::named(scope, "gateway"))
        };
        let mut held: Vec<_> = std::iter::from_fn(|| connect(1).ok()).collect();
        assert_eq!(limits.gauge.get(), 168);
        let refusal = connect(1).unwrap_err();
        assert_eq!((refusal.code, refusal.retry_after_ms), (Code::Overloaded, Some(5_000)));
        assert!(connect(2).is_ok());
        held.pop();
        assert!(connect(1).is_ok());
    }

    #[test]
    fn drivers_leave_room_for_gateways_and_for_each_other_and_riders_cannot_connect() {
        let limits = ConnectionLimits::new(Gauge::default());
        let connect = |who: Identity| {
            let holder = who.party().map_or(Holder::named(Scope::All, "gateway"), Holder::person);
            limits.try_acquire(who, holder).map_err(|refusal| refusal.code)
        };
        let driver = |n| connect(Identity::Driver(DriverId::from_raw(n)));
        let both = [driver(0).unwrap(), driver(0).unwrap()];
        assert_eq!(driver(0).unwrap_err(), Code::Overloaded);
        let others: Vec<_> = (1..1_000).flat_map(driver).collect();
        assert_eq!(limits.gauge.get(), 128);
        assert!(connect(Identity::Gateway).is_ok());
        drop((both, others));
        assert_eq!(limits.gauge.get(), 0);
        assert_eq!(connect(Identity::Rider(RiderId::from_raw(1))).unwrap_err(), Code::Forbidden);
    }
}
