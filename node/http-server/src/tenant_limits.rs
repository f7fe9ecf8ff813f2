//! The limits of a tenant on one node, so that its load leaves room for the others. They count only
//! what can wait: bookings, quotes, searches and reads. Rides that have begun go on.

use super::principal::Principal;
use super::rate_limits::rate_limited;
use parking_lot::Mutex;
use proto::Scope;
use proto::code::{Code, Refusal};
use proto::quota::{FairPool, FairRate, Holder, Permit, Shares};
use proto::units::Clock;
use std::collections::BTreeMap;
use std::sync::Arc;

/// One tenant may have this part of the node's requests in progress: a quarter.
const IN_FLIGHT_DIVISOR: usize = 4;
/// Each version of a document takes up to 64 KiB on every node, and stays in its history.
const DOCUMENTS_PER_HOUR: usize = 120;

/// The budgets of the tenants that have sent requests. The clients of a tenant share each of them.
pub struct TenantLimits {
    clock: Arc<dyn Clock>,
    in_flight_max: usize,
    budgets: Mutex<BTreeMap<Scope, Budget>>,
}

struct Budget {
    /// The tenant's `requests_per_second`, and the limiter for it.
    rate: Option<(u32, FairRate)>,
    in_flight: FairPool,
    documents: FairRate,
}

fn shares(capacity: usize) -> Shares {
    Shares::new(capacity).for_one_tenant()
}

/// Returns the tenant whose token a request has. The platform has no limits, whomever it acts for.
fn limited_tenant(principal: &Principal) -> Option<Scope> {
    principal.token().map(|token| token.scope).filter(|scope| *scope != Scope::All)
}

impl TenantLimits {
    /// `in_flight_max` is the limit of the node, for all tenants together.
    pub fn new(clock: Arc<dyn Clock>, in_flight_max: usize) -> Self {
        let in_flight_max = in_flight_max.div_ceil(IN_FLIGHT_DIVISOR);
        Self { clock, in_flight_max, budgets: Mutex::default() }
    }

    fn new_budget(&self) -> Budget {
        let documents = FairRate::new(shares(DOCUMENTS_PER_HOUR), 3_600_000);
        Budget { rate: None, in_flight: shares(self.in_flight_max).into(), documents }
    }

    /// Counts a new version of a document, also of `revoked`.
    pub fn admit_document(&self, author: &Principal) -> Result<(), Refusal> {
        let Some(tenant) = limited_tenant(author) else { return Ok(()) };
        let mut budgets = self.budgets.lock();
        let budget = budgets.entry(tenant).or_insert_with(|| self.new_budget());
        let spent = budget.documents.try_spend(author.holder(), self.clock.mono());
        let detail =
            "this tenant changes documents or revokes tokens too often; wait, or ask the platform";
        spent.map_err(|wait_ms| rate_limited(detail, wait_ms))
    }

    /// Counts an authorized request against its tenant, until the result is dropped. Refuses it
    /// with `RATE_LIMITED` beyond the caller's share of a limit.
    pub(super) fn begin_request(
        &self,
        principal: &Principal,
        per_second: impl FnOnce(Scope) -> Option<u32>,
    ) -> Result<Option<Permit>, Refusal> {
        let Some(tenant) = limited_tenant(principal) else { return Ok(None) };
        self.admit(tenant, principal.holder(), per_second(tenant)).map(Some)
    }

    /// Counts a request until the permit is dropped. A burst may use the requests of one second.
    fn admit(
        &self,
        tenant: Scope,
        holder: Holder,
        per_second: Option<u32>,
    ) -> Result<Permit, Refusal> {
        let mut budgets = self.budgets.lock();
        let Budget { rate, in_flight, .. } =
            budgets.entry(tenant).or_insert_with(|| self.new_budget());
        if rate.as_ref().map(|(known, _)| *known) != per_second {
            *rate = per_second.map(|new| (new, FairRate::new(shares(new as usize), 1_000)));
        }
        if let Some((_, rate)) = rate {
            let detail = "this client or its tenant sends too many requests; nothing was changed";
            rate.try_spend(holder, self.clock.mono())
                .map_err(|wait_ms| rate_limited(detail, wait_ms))?;
        }
        let detail = "this tenant has too many requests in progress; nothing was changed";
        in_flight.try_acquire(holder).ok_or_else(|| Refusal::new(Code::RateLimited, detail))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::Tenant;
    use proto::units::ManualClock;

    #[test]
    fn each_tenant_has_its_own_rate_and_its_share_of_the_requests_in_progress() {
        let limits = TenantLimits::new(Arc::new(ManualClock::default()), 8);
        let [amber, birch] = [1, 2].map(|number| Scope::Tenant(Tenant::new(number).unwrap()));
        let admit = |tenant, n: u32, rate| {
            limits.admit(tenant, Holder::named(tenant, &n.to_string()), rate)
        };
        let admitted = |rate| (0..50).filter(|n| admit(amber, *n, Some(rate)).is_ok()).count();
        assert_eq!([admitted(5), admitted(5), admitted(20)], [5, 0, 20]);
        assert_eq!(admit(amber, 0, Some(20)).unwrap_err().retry_after_ms, Some(1_000));
        let held = [0, 1, 2].map(|n| admit(birch, n, None));
        assert_eq!(held.each_ref().map(Result::is_ok), [true, true, false]);
        assert!(admit(amber, 0, None).is_ok());
    }
}
