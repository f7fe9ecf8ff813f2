//! What a queue's actor reads: the cells of its zone, and drivers' records.

use crate::peers::Peers;
use crate::supply::search::{NearbyQuery, Searcher};
use domain::matching::queue::tracker::{DriverRecord, SeenDriver};
use domain::policy::Policy;
use domain::policy::zone::QueueZone;
use futures_util::future::join_all;
use proto::record::matching::queue::QUEUE_MAX;
use proto::record::positions::cell::{Candidate, StatusFilter};
use proto::rpc::GetDriver;
use proto::{DriverId, ZoneId};
use std::sync::Arc;

/// Width of the strip around a zone that is searched as well, in metres, so that drivers who leave
/// are seen outside. At 30 km/h a car takes a minute for it.
const ZONE_MARGIN_M: u32 = 500;
/// Maximum number of drivers in a check: all who may wait, and as many passing through.
const SCANNED_DRIVERS_MAX: usize = 2 * QUEUE_MAX;
/// Timeout for reading a record, in milliseconds. A healthy partition responds in a few. A busy
/// machine takes longer, and no driver should lose a turn because of it.
const READ_TIMEOUT_MS: u32 = 400;

pub(super) struct ZoneReader {
    pub(super) peers: Arc<Peers>,
    pub(super) searcher: Arc<Searcher>,
}

impl ZoneReader {
    /// Returns the drivers in and around a zone, and whether all cells there have responded.
    pub(super) async fn seen_drivers(
        &self,
        policy: &Policy,
        zone: ZoneId,
    ) -> (Vec<SeenDriver>, bool) {
        let zones = &policy.queue_zones;
        let scope = zones.get(zone).map(QueueZone::scope);
        let Some(((center, radius_m), scope)) = zones.circle(zone).zip(scope) else {
            return (Vec::new(), true);
        };
        let wanted = NearbyQuery {
            center,
            radius_m: radius_m.saturating_add(ZONE_MARGIN_M),
            requirements: None,
            seek: StatusFilter::All,
            max: u16::try_from(SCANNED_DRIVERS_MAX).unwrap_or(u16::MAX),
            fresh_ms: None,
            within_ms: 0,
            scope,
        };
        let nearby = self.searcher.nearby_at_owners(wanted).await;
        let seen = |Candidate { driver, point, at, status, version, .. }| {
            let inside = zones.at(scope, point).is_some_and(|around| around.id() == zone);
            SeenDriver { driver, point, at, inside, status, version }
        };
        (nearby.candidates.into_iter().map(seen).collect(), !nearby.partial)
    }

    /// Reads the records of some drivers, all in parallel.
    pub(super) async fn driver_records(
        &self,
        drivers: Vec<DriverId>,
    ) -> Vec<(DriverId, Option<DriverRecord>)> {
        let requests = drivers
            .into_iter()
            .map(|driver| async move { (driver, self.driver_record(driver).await) });
        join_all(requests).await
    }

    /// Reads a driver's record. Returns `None` if it does not arrive in time.
    pub(super) async fn driver_record(&self, driver: DriverId) -> Option<DriverRecord> {
        let record = self.peers.request_within(GetDriver { driver }, READ_TIMEOUT_MS).await;
        record.ok().map(|record| DriverRecord::from(&record))
    }
}
