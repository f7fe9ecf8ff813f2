//! The tokens that a node signs itself, for devices that have signed in by invitation.

use super::staff::{Member, Staff};
use super::{Role, TokenError, VerifiedToken, Verifier, identity, numeric_date};
use arc_swap::ArcSwapOption;
use jsonwebtoken::{Algorithm, Header};
use proto::WallMs;
use serde_json::json;
use std::sync::Arc;

/// The claim that ties a token to the document `staff`.
pub(super) const STAFF_MEMBER_CLAIM: &str = "member";

impl Verifier {
    /// Returns true if the file of keys has a shared secret, with which this node can sign.
    pub(crate) fn can_issue(&self) -> bool {
        self.keys.read().iter().any(|key| key.signing_key.is_some())
    }

    /// Signs a token, and returns it with its end. `None` if this node cannot sign.
    ///
    /// The first shared secret signs, because during a rotation other nodes may still lack the last.
    /// A revocation after `invited_at` ends all tokens of the device, also one that is signed at that moment.
    pub(crate) fn issue(
        &self,
        (role, tenant): (Role, Option<&str>),
        subject: &str,
        invited_at: WallMs,
        for_ms: u64,
    ) -> Option<(String, WallMs)> {
        let longest_ms = u64::from(self.own_rules.token_hours_max) * 3_600_000;
        let until = self.clock.wall().plus_ms(for_ms.min(longest_ms));
        let claims = json!({
            "aud": self.own_rules.auth_audience,
            "role": role,
            "sub": subject,
            "tenant": tenant,
            "exp": until.0 / 1_000,
            "iat": self.clock.wall().0 / 1_000,
            "auth_time": numeric_date(invited_at),
            STAFF_MEMBER_CLAIM: !matches!(role, Role::Rider | Role::Driver),
        });
        let keys = self.keys.read();
        let (kid, key) = keys.iter().find_map(|key| Some((&key.kid, key.signing_key.as_ref()?)))?;
        let header = Header { kid: Some(kid.clone()), ..Header::new(Algorithm::HS256) };
        Some((jsonwebtoken::encode(&header, &claims, key).ok()?, until))
    }

    /// Gives the verifier the document `staff`, which the node reads after it has begun to serve
    /// emergencies.
    pub(crate) fn attach_staff(&self, staff: Arc<ArcSwapOption<Staff>>) {
        let _attached_before = self.staff.set(staff);
    }

    /// Refuses the token of a member who was removed, or has another role or tenant by now. A node that has not
    /// read the document yet accepts it, so that agents reach emergencies while the node starts.
    pub(super) fn check_member(&self, token: &VerifiedToken) -> Result<(), TokenError> {
        let staff = self.staff.get().filter(|_| token.is_member);
        let Some(staff) = staff.and_then(|staff| staff.load_full()) else { return Ok(()) };
        let member = token.operator.as_deref().and_then(|id| staff.member(id));
        let agrees = |it: &Member| {
            identity(token.scope, it.role, &it.id) == Ok(token.identity)
                && self.scope(it.tenant.as_deref()) == Ok(token.scope)
        };
        match member.is_some_and(agrees) {
            true => Ok(()),
            false => Err(TokenError::NotStaffMember),
        }
    }
}
