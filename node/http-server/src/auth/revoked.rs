//! The document `revoked`, and the one check whether a lock-out has ended a token, link or
//! invitation.
//!
//! A person's [`Generation`] is stored in their partition, which no check of a token reads. So a
//! lock-out also publishes it in this document, which every node has in memory. The entry stays
//! until all older tokens have expired. Its numbers only grow, so regions merge their documents by
//! union.

use super::staff::Staff;
use super::{CLOCK_SKEW_LEEWAY_MS, GATEWAY_HOURS_MAX, TokenError, Verifier};
use arc_swap::{ArcSwap, ArcSwapOption};
use proto::code::{Code, Refusal};
use proto::quota::{Holder, Shares};
use proto::record::logins::{Digest, Generation, Grant, Person};
use proto::record::people::party::Party;
use proto::{Scope, WallMs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The name of the document.
pub const NAME: &str = "revoked";
/// Maximum number of revocations in force. Each takes up to 61 bytes, so they fit into a document.
const REVOCATIONS_MAX: usize = 1_000;
/// How many of them count against one [`Quota`] at most.
const REVOCATIONS_PER_QUOTA_MAX: usize = 100;

/// The document, by [`holder`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revoked(BTreeMap<String, Revocation>);

/// The holder's generation, when the entry expires, and whose quota it uses. It is an array in
/// JSON, to save room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation(pub Generation, pub WallMs, #[serde(default)] pub Quota);

/// Whom a revocation counts against, as a short hash. Two authors with the same hash share a limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Quota(u16);

impl Quota {
    /// The platform's operators, who may fill the whole document.
    const OPERATORS: Self = Self(0);

    /// Returns the quota of an author. A tenant has one for its operators and one for all its other
    /// clients, so that its support cannot keep its operators from locking them out.
    pub fn of(scope: Scope, is_operator: bool, author: &str) -> Self {
        let name = match scope {
            Scope::All if is_operator => return Self::OPERATORS,
            Scope::All => json!(author),
            Scope::Tenant(_) => json!([scope, is_operator]),
        };
        let [high, low, ..] = Digest::of(&name.to_string()).0;
        Self(u16::from_be_bytes([high, low]).max(1))
    }
}

/// Returns whom the document names for a token. Staff and programs are named by a hash of tenant
/// and subject, so a revocation covers each role that they have had.
pub fn holder(party: Option<Party>, scope: Scope, subject: &str) -> Person {
    party.map_or_else(|| Person::staff(&json!([scope, subject]).to_string()), Person::Party)
}

impl Revoked {
    /// Adds a revocation, and drops those that have expired.
    ///
    /// # Errors
    /// `TOO_MANY_REVOCATIONS` if a further holder has no room. Known holders can always be revoked
    /// again.
    pub fn with(
        self,
        holder: Person,
        Revocation(generation, until, quota): Revocation,
        now: WallMs,
    ) -> Result<Self, Refusal> {
        let known = self.union(Self::default(), now);
        let key = holder.to_string();
        let quota = match known.0.get(&key) {
            Some(Revocation(.., first)) => *first,
            None => known.check_room(quota).map(|()| quota)?,
        };
        Ok(known.union(Self([(key, Revocation(generation, until, quota))].into()), now))
    }

    fn check_room(&self, quota: Quota) -> Result<(), Refusal> {
        let (has_room, advice) = if quota == Quota::OPERATORS {
            (self.0.len() < REVOCATIONS_MAX, "rotate the key of the tokens to end them")
        } else {
            // Authors are known only by a hash, so they form one group. It leaves a quarter free.
            let author = |quota: Quota| Holder::stranger(&quota.0.to_be_bytes());
            let mut shares = Shares::new(REVOCATIONS_MAX).per_person_max(REVOCATIONS_PER_QUOTA_MAX);
            self.0.values().for_each(|Revocation(.., quota)| shares.add(author(*quota)));
            (shares.admits(author(quota)), "ask an operator, or the platform, to revoke them")
        };
        if has_room {
            return Ok(());
        }
        let detail = format!(
            "the person's devices are removed, but their tokens stay valid, because too many revocations \
             are in force; {advice}"
        );
        Err(Refusal::new(Code::TooManyRevocations, detail))
    }

    /// Returns the revocations of both that are in force.
    fn union(mut self, other: Self, now: WallMs) -> Self {
        for (holder, new) in other.0 {
            let known = self.0.entry(holder).or_insert(new);
            *known = Revocation(known.0.max(new.0), known.1.max(new.1), known.2.max(new.2));
        }
        self.0.retain(|_, Revocation(_, until, _)| now < *until);
        self
    }
}

/// Returns the union of two bodies. Fails if one has another shape.
pub fn union(ours: Value, theirs: Value, now: WallMs) -> Result<Value, serde_json::Error> {
    let ours: Revoked = serde_json::from_value(ours)?;
    serde_json::to_value(ours.union(serde_json::from_value(theirs)?, now))
}

impl Verifier {
    /// Gives the verifier the document `revoked`.
    pub fn attach_revoked(&self, revoked: Arc<ArcSwap<Revoked>>) {
        let _attached_before = self.revoked.set(revoked);
    }

    /// Gives the verifier the document `staff`.
    pub fn attach_staff(&self, staff: Arc<ArcSwapOption<Staff>>) {
        let _attached_before = self.staff.set(staff);
    }

    /// Returns how long a token that a holder has now can last, in milliseconds.
    pub fn token_lifetime_max_ms(&self, holder: Person) -> u64 {
        let hours = match holder {
            Person::Party(_) => self.own_rules.token_hours_max,
            Person::Staff(_) => self.own_rules.token_hours_max.max(GATEWAY_HOURS_MAX),
        };
        u64::from(hours) * 3_600_000 + 2 * CLOCK_SKEW_LEEWAY_MS
    }

    /// Returns the generation that the document requires of a holder. `None` without a revocation
    /// in force.
    pub fn min_generation(&self, holder: Person) -> Option<Generation> {
        let revoked = self.revoked.get()?.load();
        let Revocation(generation, until, _) = *revoked.0.get(&holder.to_string())?;
        (self.clock.trusted() < until).then_some(generation)
    }

    /// Refuses a token, link or invitation whose holder was locked out since, has left the staff,
    /// or has another role or tenant by now. It reads only memory. A node that has no documents yet
    /// refuses nothing, so that agents reach emergencies while it starts.
    pub fn check_grant(&self, grant: Grant) -> Result<(), TokenError> {
        if Some(grant.generation) < self.min_generation(grant.holder) {
            return Err(TokenError::Revoked);
        }
        if let Some(hash) = grant.staff_entry
            && let Some(staff) = self.staff.get().and_then(|staff| staff.load_full())
            && staff.member_by_hash(hash).is_none()
        {
            return Err(TokenError::NotStaffMember);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_union_keeps_the_higher_numbers_in_any_order_and_drops_what_has_expired() {
        let ours = json!({ "ada": [5, 50, 3], "old": [1, 10, 0] });
        let theirs = json!({ "ada": [7, 40, 0], "bob": [2, 20, 0] });
        let both = json!({ "ada": [7, 50, 3], "bob": [2, 20, 0] });
        for (one, other) in [(&ours, &theirs), (&theirs, &ours), (&both, &ours)] {
            assert_eq!(union(one.clone(), other.clone(), WallMs(10)).unwrap(), both);
        }
    }

    #[test]
    fn a_tenant_has_two_quotas_however_many_subjects_it_has() {
        let amber = Scope::Tenant(proto::Tenant::new(1).unwrap());
        assert_eq!(Quota::of(amber, false, "sam"), Quota::of(amber, false, "kim"));
        assert_ne!(Quota::of(amber, false, "sam"), Quota::of(amber, true, "sam"));
        assert_ne!(Quota::of(amber, true, "sam"), Quota::OPERATORS);
    }

    #[test]
    fn greedy_authors_leave_room_for_newcomers_and_all_leave_room_for_operators() {
        let (mut all, mut holders) = (Revoked::default(), (0..).map(Person::Staff));
        let now = WallMs(1_800_000_000_000);
        let mut fill = |quota| {
            let (before, new) =
                (all.0.len(), Revocation(Generation::at(now), now.plus_ms(1), quota));
            while let Ok(more) = all.clone().with(holders.next().unwrap(), new, now) {
                all = more;
            }
            all.0.len() - before
        };
        let taken: Vec<_> = (60_000..60_256).map(Quota).map(&mut fill).collect();
        assert_eq!(taken, [vec![100; 5], vec![1; 250], vec![0]].concat());
        assert_eq!(fill(Quota::OPERATORS), 250);
        assert!(json!(all).to_string().len() < 63 * 1_024, "it fits into a document");
    }
}
