//! Authentication of clients by bearer tokens. A token is a JWT (RFC 7519), signed with one of the
//! keys of a JWK set (RFC 7517) and found by its key id. To rotate keys, add a new one, and remove
//! the old one when its tokens have expired.
//!
//! | claim | must be |
//! |---|---|
//! | `aud` | the cluster's name, or a list that has it |
//! | `role` | `rider`, `driver`, `gateway`, `dispatcher`, `support`, `accountant`, `operator` or `service`; or a list of `gateway` and roles of staff |
//! | `iss` | the value of `--auth-issuer`, unless a shared secret has signed the token |
//! | `sub` | for a rider or driver: their id, or their `external_id`; for staff: any name |
//! | `tenant` | with `--tenants`: the name of a tenant, or `*` for the staff of the platform |
//! | `exp` | seconds since 1970, not past, and not too far ahead; required |
//! | `nbf` | seconds since 1970, not ahead; optional |
//! | `auth_time`, or else `iat` | seconds since 1970, not before a lock-out of the subject; optional without one |
//! | `gen` | only in tokens that nodes sign, where it replaces those two: the generation of the subject |
//!
//! The keys come from a file, which SIGHUP reads again, and from the URL of an issuer, which
//! `KeyReader` reads. Flags name the claims of an issuer ([`TokenRules`]). They do not apply to
//! tokens that are signed with a shared secret, as `hansom token` signs them.
//!
//! Supported keys are HS256, EdDSA (Ed25519), RS256 and ES256 (P-256). Issuers publish other keys
//! beside them, so an unsupported key is skipped with a warning. If only one key is left, tokens
//! need no key id.
//!
//! A node also signs tokens, for people who sign in by invitation (`issue`). Those of staff have
//! the claim `member`, and are valid only while the document `staff` gives their subject that role.
//!
//! Riders and drivers act for themselves. A gateway acts for any rider or driver. Dispatchers,
//! support and accountants may call the endpoints of their [`StaffRole`]. An operator may do
//! everything. Without keys, the headers `X-User-ID` and `X-Driver-ID` are trusted. That is for
//! development only, and the node logs a warning.

mod claims;
mod issue;
mod key_reader;
mod key_schedule;
mod key_set;
mod key_sources;
pub mod revoked;
pub mod staff;
mod tenant;

pub use claims::{BadClaim, ClaimPath, TokenRules, identity};
pub use key_reader::KeyReader;
pub use key_set::{KeyFingerprint, KeySetError, read_keys};
pub use key_sources::{KeySources, KeySourcesError};

use crate::access::{self, Roles};
use arc_swap::{ArcSwap, ArcSwapOption};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use domain::policy::tenants::Tenants;
use jsonwebtoken::{Algorithm, Validation};
use key_reader::KeyUrl;
use key_set::{Key, KeyOrigin};
use parking_lot::{Mutex, RwLock};
use proto::record::logins::{Generation, Grant};
use proto::record::people::party::Party;
use proto::units::Clock;
use proto::{DriverId, RiderId, WallMs};
use proto::{Scope, Tenancy};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

/// Maximum number of tokens in the cache of verified ones. When it is full, it is cleared, and
/// tokens are verified again.
const CACHE_CAPACITY: usize = 16_384;
/// The longest token, in bytes.
const TOKEN_LEN_MAX: usize = 4_096;
/// The longest subject of an operator, in characters (OpenID Connect Core 1.0, section 2). The rest
/// is cut off.
const SUBJECT_LEN_MAX: usize = 255;
/// The greatest difference between clocks, in milliseconds.
const CLOCK_SKEW_LEEWAY_MS: u64 = 30_000;

/// How long the expired token of a rider or driver counts in an emergency, in milliseconds.
const EMERGENCY_GRACE_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// The longest lifetime of the token of a gateway or service, in hours: 30 days. Both are set up by
/// hand.
const GATEWAY_HOURS_MAX: u32 = 720;

/// The permissions of a token's holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Books and takes rides, for themselves
    Rider,
    /// Drives, for themselves
    Driver,
    /// Forwards requests of phones: acts for any rider and driver
    Gateway,
    /// Runs the cluster: may do everything
    Operator,
    /// Works at the desk: books for callers, sends cars, and ends rides whose phones are dead
    Dispatcher,
    /// Helps people: emergencies, refunds, held earnings and bans
    Support,
    /// Settles with drivers: reads accounts and payments, and records payouts
    Accountant,
    /// A program that reads /v1/events, /metrics, and the addresses of the nodes
    Service,
    /// A job that runs `hansom backup create`
    Backup,
}

impl Role {
    /// Returns the permissions of a role of staff, which a gateway can have as well.
    pub const fn of_staff(self) -> Option<Roles> {
        match self {
            Self::Dispatcher => Some(access::DISPATCHER),
            Self::Support => Some(access::SUPPORT),
            Self::Accountant => Some(access::ACCOUNTANT),
            Self::Rider
            | Self::Driver
            | Self::Gateway
            | Self::Operator
            | Self::Service
            | Self::Backup => None,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Rider => "rider",
            Self::Driver => "driver",
            Self::Gateway => "gateway",
            Self::Operator => "operator",
            Self::Dispatcher => "dispatcher",
            Self::Support => "support",
            Self::Accountant => "accountant",
            Self::Service => "service",
            Self::Backup => "backup",
        })
    }
}

/// The identity of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Identity {
    /// The node has no token keys, so it trusts the identity headers.
    AuthDisabled,
    /// This rider.
    Rider(RiderId),
    /// This driver.
    Driver(DriverId),
    /// A gateway, which acts for any rider or driver.
    Gateway,
    /// An operator, who may do everything.
    Operator,
    /// A person who may do what their job needs.
    Staff(StaffRole),
    /// A system that consumes events or metrics, and may do nothing else.
    Service,
    /// A job that reads backups, and may do nothing else.
    Backup,
}

impl Identity {
    /// Returns the rider or driver whose own token it is.
    pub const fn party(self) -> Option<Party> {
        match self {
            Self::Rider(rider) => Some(Party::Rider(rider)),
            Self::Driver(driver) => Some(Party::Driver(driver)),
            Self::AuthDisabled
            | Self::Gateway
            | Self::Operator
            | Self::Staff(_)
            | Self::Service
            | Self::Backup => None,
        }
    }
}

/// The role of a staff member. Each endpoint declares which of them may call it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StaffRole {
    /// Books for callers, and gets rides going.
    Dispatcher,
    /// Handles emergencies and complaints.
    Support,
    /// Settles with drivers.
    Accountant,
}

/// The claims of a token that `hansom token` creates.
#[derive(Debug, Serialize)]
pub struct Claims {
    /// The name of the cluster.
    pub aud: String,
    /// The permissions of the holder. A single one is written as a text.
    #[serde(rename = "role", serialize_with = "one_or_many")]
    pub roles: Vec<Role>,
    /// The id of the rider or driver.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sub: Option<String>,
    /// The name of the tenant, or `*` for the platform.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// When the token was made, in seconds since 1970, with a fraction.
    pub iat: f64,
    /// When the token expires, in seconds since 1970.
    pub exp: u64,
    /// When the token becomes valid, in seconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nbf: Option<u64>,
}

fn one_or_many<S: serde::Serializer>(roles: &[Role], to: S) -> Result<S::Ok, S::Error> {
    if let [role] = roles { role.serialize(to) } else { roles.serialize(to) }
}

/// The claims that all issuers name alike (RFC 7519, section 4.1).
#[derive(Debug, Deserialize)]
struct RegisteredClaims {
    aud: Audience,
    #[serde(default)]
    iss: Option<Value>,
    /// A NumericDate, which may have a fraction.
    exp: f64,
    #[serde(default)]
    nbf: Option<f64>,
    #[serde(default)]
    iat: Option<f64>,
    /// When the holder signed in (OpenID Connect). A renewed token keeps it.
    #[serde(default)]
    auth_time: Option<f64>,
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Audience {
    One(String),
    Many(Vec<String>),
}

impl Audience {
    fn has_any(&self, names: &[String]) -> bool {
        match self {
            Self::One(one) => names.contains(one),
            Self::Many(many) => many.iter().any(|one| names.contains(one)),
        }
    }
}

/// Converts a NumericDate to milliseconds.
fn numeric_date_to_ms(seconds: f64) -> u64 {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a cast of a float stays within the range of the integer"
    )]
    let ms = (seconds * 1_000.0).round() as u64;
    ms
}

/// Converts a time to a NumericDate.
pub fn numeric_date(at: WallMs) -> f64 {
    std::time::Duration::from_millis(at.0).as_secs_f64()
}

/// The result of verifying a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedToken {
    /// The holder of the token.
    pub identity: Identity,
    /// The roles of staff that a gateway has as well.
    pub(crate) further_roles: Roles,
    /// The records that they may be shown.
    pub scope: Scope,
    /// The subject of the token of staff or of a gateway, if it has one. It is the author of
    /// what they change.
    pub operator: Option<Arc<str>>,
    /// When the token stops being accepted.
    pub until: WallMs,
    /// The key that signed the token.
    pub key: KeyFingerprint,
    /// What a lock-out ends. Each link or invitation that is made with the token carries it too.
    pub grant: Grant,
    /// Identifies the device to which a node has issued the token.
    pub(crate) device_invited_at: Option<WallMs>,
    verified_at: WallMs,
}

/// Why a token is refused. The messages never repeat the token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The request has no token.
    #[error("send a token: Authorization: Bearer <JWT>")]
    Missing,
    /// The token is not a JWT of a supported kind, or its signature does not match its key.
    #[error("the token is not a JWT that is signed with a known key: {0}")]
    Forged(String),
    /// The token names no key, or one that is not in the set.
    #[error("the token's `kid` is not a key of this cluster")]
    UnknownKey,
    /// A claim is missing or has another type.
    #[error("the token's claims are wrong: {0}")]
    InvalidClaims(String),
    /// The token is for another cluster.
    #[error("the token's `aud` does not name this cluster")]
    OtherCluster,
    /// The token is from another issuer.
    #[error("the token's `iss` is not the issuer of this cluster (--auth-issuer)")]
    OtherIssuer,
    /// The token has a role that its issuer may not grant.
    #[error("the token's issuer may not grant the role {0} (--auth-roles)")]
    RoleNotAllowed(Role),
    /// The token has expired.
    #[error("the token has run out")]
    Expired,
    /// The token is not valid yet.
    #[error("the token is not valid yet")]
    NotYetValid,
    /// The lifetime of the token is too long.
    #[error("the token is valid for more than {0} hours; use a shorter one (--token-hours-max)")]
    LifetimeTooLong(u32),
    /// The header of the token has a `crit` that this node does not support (RFC 7515, section
    /// 4.1.11).
    #[error("the token's header has `crit`, which this cluster does not support")]
    UnsupportedCritHeader,
    /// The claim for the role has none, and there is no default.
    #[error("the token's claim `{0}` has no role of this cluster, such as rider or driver")]
    NoRole(String),
    /// The claim for the role has two different ones.
    #[error("the token's claim `{0}` has two roles of this cluster")]
    ManyRoles(String),
    /// The role of the token requires a rider or driver as its subject.
    #[error("the token's subject is neither an id of its role nor an external_id")]
    InvalidSubject,
    /// The cluster has tenants, and the token names none.
    #[error("the token has no claim `tenant`, which this cluster needs (--auth-tenant-claim)")]
    NoTenant,
    /// The document `tenants` lacks the token's tenant.
    #[error("the token's `tenant` is not in the document tenants")]
    UnknownTenant,
    /// A rider or driver has the token of the platform, or of a tenant that does not own their id.
    #[error("the token's `tenant` is not that of its rider or driver")]
    OtherTenant,
    /// The key that signed the token is no longer in the set.
    #[error("the key of the token was removed")]
    KeyRemoved,
    /// The holder has left the staff, or has another role by now.
    #[error("the document staff no longer gives the token's subject this role")]
    NotStaffMember,
    /// The holder was locked out, and this token is of an earlier generation.
    #[error("the token was revoked; sign in again")]
    Revoked,
}

/// Verifies tokens, and caches the results.
pub struct Verifier {
    file: Option<PathBuf>,
    url: Option<Arc<KeyUrl>>,
    /// The rules for tokens that are signed with a shared secret.
    own_rules: TokenRules,
    /// The rules for all other tokens.
    issuer_rules: TokenRules,
    keys: RwLock<Vec<Key>>,
    verified: Mutex<BTreeMap<String, VerifiedToken>>,
    staff: OnceLock<Arc<ArcSwapOption<staff::Staff>>>,
    revoked: OnceLock<Arc<ArcSwap<revoked::Revoked>>>,
    tenancy: Tenancy,
    tenants: OnceLock<Arc<ArcSwap<Tenants>>>,
    clock: Arc<dyn Clock>,
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").field("file", &self.file).finish_non_exhaustive()
    }
}

/// Returns true if the header of a token has `crit`, which the JWT library ignores.
fn has_crit_header(token: &str) -> bool {
    let header = token.split('.').next().and_then(|part| URL_SAFE_NO_PAD.decode(part).ok());
    let header = header.and_then(|bytes| serde_json::from_slice::<serde_json::Value>(&bytes).ok());
    header.is_some_and(|header| header.get("crit").is_some())
}

impl Verifier {
    /// Reads the keys of a cluster from their file. A `KeyReader` adds those of the URL.
    pub fn open(
        sources: &KeySources,
        rules: &TokenRules,
        cluster: &str,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, KeySetError> {
        let own_rules = TokenRules::for_own_tokens(cluster, rules.token_hours_max);
        let mut issuer_rules = rules.clone();
        if issuer_rules.auth_audience.is_empty() {
            issuer_rules.auth_audience.clone_from(&own_rules.auth_audience);
        }
        let url = sources.url.clone().map(|url| Arc::new(KeyUrl::new(url, clock.mono())));
        let verifier = Self {
            file: sources.file.clone(),
            url,
            own_rules,
            issuer_rules,
            keys: RwLock::default(),
            verified: Mutex::default(),
            staff: OnceLock::new(),
            revoked: OnceLock::new(),
            tenancy: Tenancy::Single,
            tenants: OnceLock::new(),
            clock,
        };
        verifier.reload()?;
        Ok(verifier)
    }

    /// Reads the file again, and lets the `KeyReader` read the URL. Returns the number of keys in
    /// use. After an error, the old keys of the file stay in use.
    pub fn reload(&self) -> Result<usize, KeySetError> {
        self.prepare_reload()?();
        Ok(self.keys.read().len())
    }

    /// Reads the file. The rest of [`Self::reload`] happens once the result is called.
    pub fn prepare_reload(&self) -> Result<impl FnOnce() + use<'_>, KeySetError> {
        let read = |path: &PathBuf| {
            key_set::usable_keys(&read_keys(path)?, KeyOrigin::File, &path.display().to_string())
        };
        let keys = self.file.as_ref().map(read).transpose()?;
        Ok(move || {
            if let Some(url) = &self.url {
                url.read_now(self.clock.mono());
            }
            if let Some(keys) = keys {
                self.replace(KeyOrigin::File, keys);
            }
        })
    }

    /// Replaces the keys of one origin.
    fn replace(&self, origin: KeyOrigin, new: Vec<Key>) {
        let mut keys = self.keys.write();
        keys.retain(|key| key.origin != origin);
        keys.extend(new);
        // The write lock prevents that a token is verified with the old keys at the same time.
        self.verified.lock().clear();
        drop(keys);
    }

    /// Returns how long ago the URL was read, in milliseconds; `None` if there is no URL.
    pub fn age_ms(&self) -> Option<u64> {
        self.url.as_ref().map(|url| self.clock.wall().since(url.read_at()))
    }

    /// Returns true if a key is still in the set. Connections end when the key of their token is
    /// removed.
    pub(crate) fn has_key(&self, key: KeyFingerprint) -> bool {
        let keys = self.keys.read();
        keys.iter().any(|known| known.fingerprint == key)
    }

    /// Verifies a token, and returns its holder. If its key is unknown, this waits for a read of
    /// the URL, because issuers sign with a new key at once.
    pub(crate) async fn identify_or_refresh_keys(
        &self,
        token: &str,
    ) -> Result<VerifiedToken, TokenError> {
        let result = self.identify(token);
        if let Some(url) = &self.url
            && result == Err(TokenError::UnknownKey)
            && url.read_for_unknown_key(self.clock.mono()).await
        {
            return self.identify(token);
        }
        result
    }

    /// Verifies a token with the known keys, and returns its holder.
    pub fn identify(&self, token: &str) -> Result<VerifiedToken, TokenError> {
        let held = self.verify_ignoring_expiry(token)?;
        if held.until < self.clock.trusted() {
            return Err(TokenError::Expired);
        }
        self.check_grant(held.grant)?;
        Ok(held)
    }

    /// Checks whether a verified token is still valid. Long connections call this every few
    /// seconds.
    pub fn revalidate(&self, token: &VerifiedToken) -> Result<(), TokenError> {
        let is_from_future = token.verified_at > self.clock.latest().plus_ms(CLOCK_SKEW_LEEWAY_MS);
        if is_from_future || token.until < self.clock.trusted() {
            return Err(TokenError::Expired);
        }
        if !self.has_key(token.key) {
            return Err(TokenError::KeyRemoved);
        }
        self.check_grant(token.grant)
    }

    /// Returns the holder of a token in an emergency. The app of a rider or driver has no time to
    /// renew its token then, so theirs counts for a week after its end, and also after a
    /// revocation. `None` if it is not valid.
    pub(crate) fn identify_in_emergency(&self, token: &str) -> Option<VerifiedToken> {
        let held = self.verify_ignoring_expiry(token).ok()?;
        let is_valid = match held.identity.party() {
            Some(_) => self.clock.trusted() <= held.until.plus_ms(EMERGENCY_GRACE_MS),
            // A gateway or an operator can name any person, so they get no exception.
            None => self.revalidate(&held).is_ok(),
        };
        is_valid.then_some(held)
    }

    /// Verifies a token without checking its expiry.
    fn verify_ignoring_expiry(&self, token: &str) -> Result<VerifiedToken, TokenError> {
        // While the time is in doubt, the issuer may have either of the two.
        let now = self.clock.latest();
        let known = self.verified.lock().get(token).cloned();
        // After the time has gone back, a token may be valid for too long.
        if let Some(known) = known.filter(|known| known.verified_at <= now) {
            return Ok(known);
        }
        // The lock is held until the result is cached, so that no key is removed in between.
        let keys = self.keys.read();
        let verified = self.verify(&keys, token, now)?;
        let mut cache = self.verified.lock();
        if cache.len() >= CACHE_CAPACITY {
            cache.clear();
        }
        cache.insert(token.to_owned(), verified.clone());
        Ok(verified)
    }

    fn verify(&self, keys: &[Key], token: &str, now: WallMs) -> Result<VerifiedToken, TokenError> {
        let forged = |error: jsonwebtoken::errors::Error| TokenError::Forged(error.to_string());
        if token.len() > TOKEN_LEN_MAX {
            return Err(TokenError::Forged(format!("it is longer than {TOKEN_LEN_MAX} bytes")));
        }
        let header = jsonwebtoken::decode_header(token).map_err(forged)?;
        if has_crit_header(token) {
            return Err(TokenError::UnsupportedCritHeader);
        }
        let Key { algorithm, key, fingerprint, .. } =
            key_set::find_by_kid(keys, &header).ok_or(TokenError::UnknownKey)?;
        let rules =
            if *algorithm == Algorithm::HS256 { &self.own_rules } else { &self.issuer_rules };
        // Times are compared below, with this node's own clock.
        let mut validation = Validation::new(*algorithm);
        validation.validate_exp = false;
        validation.validate_aud = false;
        validation.required_spec_claims.clear();
        let claims: Value = jsonwebtoken::decode(token, key, &validation).map_err(forged)?.claims;
        let registered = RegisteredClaims::deserialize(&claims)
            .map_err(|error| TokenError::InvalidClaims(error.to_string()))?;
        if !registered.aud.has_any(&rules.auth_audience) {
            return Err(TokenError::OtherCluster);
        }
        if rules
            .auth_issuer
            .as_deref()
            .is_some_and(|own| registered.iss.as_ref().is_none_or(|iss| iss != own))
        {
            return Err(TokenError::OtherIssuer);
        }
        if registered.nbf.is_some_and(|nbf| numeric_date_to_ms(nbf) > now.0 + CLOCK_SKEW_LEEWAY_MS)
        {
            return Err(TokenError::NotYetValid);
        }
        let scope = self.scope(rules.tenant(&claims))?;
        let (identity, further_roles) = rules.identity(scope, &claims)?;
        if identity.party().is_some_and(|party| self.tenancy.scope_of(party.slot()) != scope) {
            return Err(TokenError::OtherTenant);
        }
        let hours_max = match identity {
            Identity::Gateway | Identity::Service | Identity::Backup => {
                rules.token_hours_max.max(GATEWAY_HOURS_MAX)
            }
            Identity::Rider(_)
            | Identity::Driver(_)
            | Identity::Operator
            | Identity::Staff(_)
            | Identity::AuthDisabled => rules.token_hours_max,
        };
        let until = WallMs(numeric_date_to_ms(registered.exp)).plus_ms(CLOCK_SKEW_LEEWAY_MS);
        // Twice the tolerance, because the issuer's clock may be ahead.
        if until.since(now) > u64::from(hours_max) * 3_600_000 + 2 * CLOCK_SKEW_LEEWAY_MS {
            return Err(TokenError::LifetimeTooLong(hours_max));
        }
        let subject = rules.subject(&claims);
        let named = identity.party().is_none() && !subject.is_empty();
        let operator =
            named.then(|| subject.chars().take(SUBJECT_LEN_MAX).collect::<String>().into());
        let own_claim =
            |name: &str| claims[name].as_u64().filter(|_| *algorithm == Algorithm::HS256);
        let signed_in_at = registered.auth_time.or(registered.iat).map_or(0, numeric_date_to_ms);
        let grant = Grant {
            holder: revoked::holder(identity.party(), scope, subject),
            generation: Generation(own_claim(issue::GENERATION_CLAIM).unwrap_or(signed_in_at)),
            staff_entry: own_claim(issue::STAFF_ENTRY_CLAIM),
        };
        let key = *fingerprint;
        let device_invited_at = own_claim(issue::DEVICE_CLAIM).map(WallMs);
        // A token that a node has signed must name its device, or no sign-out could end it.
        if own_claim(issue::GENERATION_CLAIM).is_some() && device_invited_at.is_none() {
            return Err(TokenError::InvalidClaims("it names no device; get a new one".into()));
        }
        Ok(VerifiedToken {
            identity,
            further_roles,
            scope,
            operator,
            until,
            key,
            grant,
            device_invited_at,
            verified_at: now,
        })
    }
}

#[cfg(test)]
mod tests;
