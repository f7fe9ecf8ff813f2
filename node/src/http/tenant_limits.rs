//! The limits of a tenant on one node, so that its load leaves room for the others. They count only
//! what can wait: bookings, quotes, searches and reads. Rides that have begun go on.

use crate::App;
use crate::http::identity::Caller;
use axum::extract::{MatchedPath, Request};
use connectors::limiter::Limiter;
use governor::Quota;
use parking_lot::Mutex;
use proto::Scope;
use proto::code::{Code, Refusal};
use proto::units::Clock;
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// One tenant may have this part of the node's requests in progress: a quarter.
const IN_FLIGHT_DIVISOR: usize = 4;
/// Each version of a document takes up to 64 KiB on every node, and stays in its history.
const DOCUMENTS_PER_HOUR: NonZeroU32 = NonZeroU32::new(120).unwrap();
/// The requests that count although they are no `GET`.
const COUNTED_POSTS: &[&str] = &[
    "/v1/bookings",
    "/v1/bookings/{id}/search-again",
    "/v1/places/search",
    "/v1/quotes",
    "/v1/search",
];
/// The reads that do not count, because a phone needs them to take the next step of a trip.
const EXEMPT_READS: &[&str] = &[
    "/v1/bookings/{id}/stream",
    "/v1/drivers/{id}/itinerary",
    "/v1/drivers/{id}/offers",
    "/v1/drivers/{id}/stream",
    "/v1/trips/active",
    "/v1/trips/{id}",
    "/v1/trips/{id}/extras",
];

/// The budgets of the tenants that have sent requests.
pub(crate) struct TenantLimits {
    clock: Arc<dyn Clock>,
    in_flight_max: usize,
    budgets: Mutex<BTreeMap<Scope, Budget>>,
    documents: Limiter<Scope>,
}

struct Budget {
    /// The requests a second that the limiter allows, and the limiter.
    rate: Option<(NonZeroU32, Limiter<()>)>,
    in_flight: Arc<Semaphore>,
}

impl TenantLimits {
    /// `in_flight_max` is the limit of the node, for all tenants together.
    pub(crate) fn new(clock: Arc<dyn Clock>, in_flight_max: usize) -> Self {
        let in_flight_max = in_flight_max.div_ceil(IN_FLIGHT_DIVISOR);
        let documents = Limiter::new(Quota::per_hour(DOCUMENTS_PER_HOUR), &clock);
        Self { clock, in_flight_max, budgets: Mutex::default(), documents }
    }

    /// Counts a new version of a document, also of `revoked`. Check the author's role first, or any rider
    /// could use up the budget of their tenant.
    pub(crate) fn admit_document(&self, author: Scope) -> Result<(), Refusal> {
        let detail =
            "this tenant changes documents or revokes tokens too often; wait, or ask the platform";
        match author {
            Scope::All => Ok(()),
            Scope::Tenant(_) => self.documents.admit_one(&author, detail),
        }
    }

    /// Counts a request until the permit is dropped. A burst may use the requests of one second.
    fn admit(
        &self,
        tenant: Scope,
        per_second: Option<NonZeroU32>,
    ) -> Result<OwnedSemaphorePermit, Refusal> {
        let mut budgets = self.budgets.lock();
        let Budget { rate, in_flight } = budgets.entry(tenant).or_insert_with(|| Budget {
            rate: None,
            in_flight: Arc::new(Semaphore::new(self.in_flight_max)),
        });
        if rate.as_ref().map(|(known, _)| *known) != per_second {
            *rate = per_second.map(|new| (new, Limiter::new(Quota::per_second(new), &self.clock)));
        }
        if let Some((_, limiter)) = rate {
            limiter.admit_one(&(), "this tenant sends too many requests; nothing was changed")?;
        }
        let detail = "this tenant has too many requests in progress; nothing was changed";
        Arc::clone(in_flight)
            .try_acquire_owned()
            .map_err(|_| Refusal::new(Code::RateLimited, detail))
    }
}

fn is_counted(method: &str, route: &str) -> bool {
    match method {
        "GET" | "HEAD" => !EXEMPT_READS.contains(&route),
        "POST" => COUNTED_POSTS.contains(&route),
        _ => false,
    }
}

/// Counts an authorized request against its tenant, until the result is dropped. Refuses it with
/// `RATE_LIMITED` if the tenant is above a limit.
pub(crate) fn begin_request(
    app: &App,
    request: &Request,
) -> Result<Option<OwnedSemaphorePermit>, Refusal> {
    let scope = request.extensions().get::<Caller>().map_or(Scope::All, |caller| caller.scope);
    let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    if scope == Scope::All || !is_counted(request.method().as_str(), route) {
        return Ok(None);
    }
    let tenants = app.documents.current().tenants();
    let per_second = tenants.get(scope).and_then(|(_, entry)| entry.requests_per_second);
    app.tenant_limits.admit(scope, per_second.and_then(NonZeroU32::new)).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{MonoMs, Tenant, WallMs};

    #[derive(Debug)]
    struct StoppedClock;

    impl Clock for StoppedClock {
        fn mono(&self) -> MonoMs {
            MonoMs(1)
        }
        fn wall(&self) -> WallMs {
            WallMs(1)
        }
    }

    #[test]
    fn each_tenant_has_its_own_rate_and_its_share_of_the_requests_in_progress() {
        let limits = TenantLimits::new(Arc::new(StoppedClock), 8);
        let [amber, birch] = [1, 2].map(|number| Scope::Tenant(Tenant::new(number).unwrap()));
        let admitted =
            |rate| (0..50).filter(|_| limits.admit(amber, NonZeroU32::new(rate)).is_ok()).count();
        assert_eq!([admitted(5), admitted(5), admitted(20)], [5, 0, 20]);
        assert_eq!(limits.admit(amber, NonZeroU32::new(20)).unwrap_err().retry_after_ms, Some(50));
        let held = [(); 3].map(|()| limits.admit(birch, None));
        assert_eq!(held.each_ref().map(Result::is_ok), [true, true, false]);
        assert!(limits.admit(amber, None).is_ok());
    }

    #[test]
    fn each_row_is_an_endpoint() {
        let document = include_str!("../../../api/fixtures/openapi.json");
        let document: serde_json::Value = serde_json::from_str(document).unwrap();
        for (verb, routes) in [("post", COUNTED_POSTS), ("get", EXEMPT_READS)] {
            for route in routes {
                assert!(document["paths"][route][verb].is_object(), "{verb} {route}");
            }
        }
    }
}
