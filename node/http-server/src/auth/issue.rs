//! The tokens that a node signs itself, for devices that have signed in by invitation.

use super::{Role, Verifier, staff};
use jsonwebtoken::{Algorithm, Header};
use proto::WallMs;
use proto::record::logins::Generation;
use serde_json::json;

/// The claim with the generation of the token's subject.
pub(super) const GENERATION_CLAIM: &str = "gen";
/// The claim that names the token's device, by the time of its invitation or sign-up link.
pub(super) const DEVICE_CLAIM: &str = "dev";
/// The claim that ties a token to an entry of the document `staff`.
pub(super) const STAFF_ENTRY_CLAIM: &str = "member";

impl Verifier {
    /// Returns true if the file of keys has a shared secret, with which this node can sign.
    pub fn can_issue(&self) -> bool {
        self.keys.read().iter().any(|key| key.signing_key.is_some())
    }

    /// Signs a token, and returns it with its end. `None` if this node cannot sign.
    ///
    /// The first shared secret signs, because during a rotation other nodes may still lack the
    /// last.
    pub fn issue(
        &self,
        role: Role,
        tenant: Option<&str>,
        subject: &str,
        generation: Generation,
        device_invited_at: WallMs,
        for_ms: u64,
    ) -> Option<(String, WallMs)> {
        let longest_ms = u64::from(self.own_rules.token_hours_max) * 3_600_000;
        let until = self.clock.wall().plus_ms(for_ms.min(longest_ms));
        let is_staff = !matches!(role, Role::Rider | Role::Driver);
        let claims = json!({
            "aud": self.own_rules.auth_audience,
            "role": role,
            "sub": subject,
            "tenant": tenant,
            "exp": until.0 / 1_000,
            "iat": self.clock.wall().0 / 1_000,
            GENERATION_CLAIM: generation,
            DEVICE_CLAIM: device_invited_at.0,
            STAFF_ENTRY_CLAIM: is_staff.then(|| staff::entry_hash(subject, role, tenant)),
        });
        let keys = self.keys.read();
        let (kid, key) = keys.iter().find_map(|key| Some((&key.kid, key.signing_key.as_ref()?)))?;
        let header = Header { kid: Some(kid.clone()), ..Header::new(Algorithm::HS256) };
        Some((jsonwebtoken::encode(&header, &claims, key).ok()?, until))
    }
}
