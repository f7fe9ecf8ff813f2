//! Searches for drivers outside of a booking: for quotes, maps and gateways.

use actors::{NearbyQuery, NearbyResult, Runtime};
use domain::matching::dispatch::Outlook;
use domain::policy::Policy;
use forwarding::router::NodeRouter;
use futures_util::FutureExt as _;
use proto::Point;
use proto::code::{Code, Refusal};
use proto::record::rides::booking::Requirements;
use std::sync::{Arc, OnceLock};

/// Searches through this node's actors. Their futures are boxed, so that rustc compiles them once.
#[derive(Clone)]
pub(crate) struct DriverSearch {
    pub(crate) router: Arc<NodeRouter>,
    pub(crate) runtime: Arc<OnceLock<Runtime>>,
}

impl DriverSearch {
    fn runtime(&self) -> Result<&Runtime, Refusal> {
        let runtime = self.runtime.get().filter(|_| self.router.is_serving());
        runtime.ok_or_else(|| Refusal::new(Code::NotReady, "this node is starting or stopping"))
    }

    /// Returns the drivers near a place, from all owners of its cells.
    pub(crate) async fn nearby(&self, query: NearbyQuery) -> Result<NearbyResult, Refusal> {
        Ok(self.runtime()?.searcher().nearby(query).boxed().await)
    }

    /// Counts a quote that has shown no car.
    pub(crate) fn count_unserved(
        &self,
        city: proto::record::CityId,
        pickup: Point,
        now: proto::WallMs,
    ) {
        if let Ok(runtime) = self.runtime() {
            runtime.cells().unserved.lock().add(city, pickup, now);
        }
    }

    /// Returns how soon a booking of this ride would have a car.
    pub(crate) async fn outlook(
        &self,
        policy: &Policy,
        requirements: Requirements,
        pickup: Point,
        dropoff: Option<Point>,
    ) -> Outlook {
        let Ok(runtime) = self.runtime() else { return Outlook::NoCar };
        runtime.matcher().outlook(policy, requirements, pickup, dropoff).boxed().await
    }
}
