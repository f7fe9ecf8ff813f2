//! The document `revoked`: whose tokens are refused before they expire.
//!
//! It maps each holder to two times in milliseconds. Tokens from before the first are refused. At the second,
//! all of those have expired, and the entry may go. Both only grow, so regions merge their documents by union.

use super::{
    CLOCK_SKEW_LEEWAY_MS, GATEWAY_HOURS_MAX, Identity, TokenError, VerifiedToken, Verifier,
};
use arc_swap::ArcSwap;
use proto::code::{Code, Refusal};
use proto::record::logins::Person;
use proto::{DriverId, RiderId, Scope, WallMs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The name of the document.
pub(crate) const NAME: &str = "revoked";
/// Maximum number of revocations in force. Each takes up to 55 bytes, so they fit into a document.
const REVOCATIONS_MAX: usize = 1_000;
/// How many of them the staff of one tenant may use for its riders and drivers.
const REVOCATIONS_PER_TENANT_MAX: usize = 100;

/// The document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Revoked(BTreeMap<String, (WallMs, WallMs)>);

/// Returns the key of a holder in the document. For a rider or driver, it is their id. For all others, it is a
/// hash of tenant and subject, so a revocation covers each role that they have had.
pub(crate) fn holder_key(identity: Identity, scope: Scope, subject: &str) -> String {
    let staff = || Person::staff(&json!([scope, subject]).to_string());
    identity.party().map_or_else(staff, Person::Party).to_string()
}

impl Revoked {
    /// Returns a document with one revocation.
    pub(crate) fn one(holder: String, before: WallMs, until: WallMs) -> Self {
        Self([(holder, (before, until))].into())
    }

    /// Counts the riders and drivers of a scope. The keys of staff show no tenant, but only the platform adds staff.
    fn count_parties(&self, scope: Scope) -> usize {
        let slot = |key: &String| {
            let of_rider = key.parse::<RiderId>().map(|id| id.slot()).ok();
            of_rider.or_else(|| key.parse::<DriverId>().map(|id| id.slot()).ok())
        };
        self.0.keys().filter_map(slot).filter(|slot| scope.owns(*slot)).count()
    }

    /// Adds revocations, and drops those that have expired. `by` is the scope of their author.
    ///
    /// # Errors
    /// `TOO_MANY_REVOCATIONS` if a further holder has no room. Known holders can always be revoked again.
    pub(crate) fn with(self, new: Self, by: Scope, now: WallMs) -> Result<Self, Refusal> {
        let known = self.union(Self::default(), now);
        let (holders, parties) = (known.0.len(), known.count_parties(by));
        let all = known.union(new, now);
        let detail = if all.0.len() > holders.max(REVOCATIONS_MAX) {
            format!(
                "{REVOCATIONS_MAX} revocations are in force, so these tokens stay valid; rotate the \
                 key of the tokens to end them"
            )
        } else if by != Scope::All
            && all.count_parties(by) > parties.max(REVOCATIONS_PER_TENANT_MAX)
        {
            format!(
                "{REVOCATIONS_PER_TENANT_MAX} revocations of this tenant are in force, so these tokens stay valid; \
                 ask the platform to revoke them"
            )
        } else {
            return Ok(all);
        };
        Err(Refusal::new(Code::TooManyRevocations, detail))
    }

    /// Returns the revocations of both that are in force.
    #[must_use]
    pub(crate) fn union(mut self, other: Self, now: WallMs) -> Self {
        for (holder, (before, until)) in other.0 {
            let known = self.0.entry(holder).or_insert((before, until));
            *known = (known.0.max(before), known.1.max(until));
        }
        self.0.retain(|_, (_, until)| now < *until);
        self
    }
}

/// Returns [`Revoked::union`] of two bodies. Fails if one has another shape.
pub(crate) fn union(ours: Value, theirs: Value, now: WallMs) -> Result<Value, serde_json::Error> {
    let ours: Revoked = serde_json::from_value(ours)?;
    serde_json::to_value(ours.union(serde_json::from_value(theirs)?, now))
}

impl Verifier {
    /// Gives the verifier the document.
    pub(crate) fn attach_revoked(&self, revoked: Arc<ArcSwap<Revoked>>) {
        let _attached_before = self.revoked.set(revoked);
    }

    /// Returns how long a token that a holder has now can last, in milliseconds.
    pub(crate) fn token_lifetime_max_ms(&self, identity: Identity) -> u64 {
        let hours = match identity.party() {
            Some(_) => self.own_rules.token_hours_max,
            None => self.own_rules.token_hours_max.max(GATEWAY_HOURS_MAX),
        };
        u64::from(hours) * 3_600_000 + 2 * CLOCK_SKEW_LEEWAY_MS
    }

    pub(super) fn check_revoked(&self, token: &VerifiedToken) -> Result<(), TokenError> {
        let entry = self.revoked.get().and_then(|all| all.load().0.get(&*token.holder).copied());
        match entry {
            Some((before, until)) if token.since < before && self.clock.trusted() < until => {
                Err(TokenError::Revoked)
            }
            Some(_) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_union_keeps_the_later_times_in_any_order_and_drops_what_has_expired() {
        let ours = json!({ "ada": [5, 50], "old": [1, 10] });
        let theirs = json!({ "ada": [7, 40], "bob": [2, 20] });
        let both = json!({ "ada": [7, 50], "bob": [2, 20] });
        for (one, other) in [(&ours, &theirs), (&theirs, &ours), (&both, &ours)] {
            assert_eq!(union(one.clone(), other.clone(), WallMs(10)).unwrap(), both);
        }
    }
}
