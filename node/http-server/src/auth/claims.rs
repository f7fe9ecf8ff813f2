//! Derives the audience and the identity of a token from its claims. Issuers name the claims
//! differently.

use super::{Identity, Role, StaffRole, TokenError};
use crate::access::Roles;
use clap::ValueEnum as _;
use clap::builder::NonEmptyStringValueParser;
use proto::{DriverId, RiderId, Scope};
use serde::Deserialize as _;
use serde_json::Value;
use std::fmt;
use std::str::FromStr;

/// The place of a claim in a token. Dots lead into objects: `realm_access.roles`. A text with a
/// slash is one name, because issuers use URLs as names: `https://example.com/role`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimPath(Vec<String>);

/// A text is not the place of a claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("name a claim, as in role, realm_access.roles or https://example.com/role")]
pub struct BadClaim;

impl FromStr for ClaimPath {
    type Err = BadClaim;

    fn from_str(text: &str) -> Result<Self, BadClaim> {
        let names: Vec<String> = if text.contains('/') {
            vec![text.to_owned()]
        } else {
            text.split('.').map(str::to_owned).collect()
        };
        if names.iter().any(String::is_empty) { Err(BadClaim) } else { Ok(Self(names)) }
    }
}

impl fmt::Display for ClaimPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join("."))
    }
}

impl ClaimPath {
    fn find<'a>(&self, claims: &'a Value) -> Option<&'a Value> {
        self.0.iter().try_fold(claims, |object, name| object.get(name))
    }
}

/// What a node requires of the claims of tokens.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
pub struct TokenRules {
    /// Longest lifetime of the tokens of riders, drivers and operators, in hours. Tokens of
    /// gateways may last 720 hours.
    #[arg(long, env = "HANSOM_TOKEN_HOURS_MAX", default_value_t = 24, value_name = "HOURS", value_parser = clap::value_parser!(u32).range(1..=87_600))]
    pub token_hours_max: u32,

    /// Accepted values of `aud` in the tokens of your issuer, such as a Firebase project or the
    /// client ids of your apps [default: the name of the cluster]
    #[arg(long, env = "HANSOM_AUTH_AUDIENCE", value_name = "NAME,...", value_delimiter = ',', value_parser = NonEmptyStringValueParser::new())]
    pub auth_audience: Vec<String>,

    /// Value of `iss` in the tokens of your issuer, as in `https://login.example.com/`. Required if
    /// --auth-keys has a URL.
    #[arg(long, env = "HANSOM_AUTH_ISSUER", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub auth_issuer: Option<String>,

    /// Roles that the tokens of your issuer may have. Add the roles of staff only if they sign in
    /// there too, because the administrators of that login then have their rights.
    #[arg(
        long,
        env = "HANSOM_AUTH_ROLES",
        default_value = "rider,driver",
        value_name = "ROLE,...",
        value_delimiter = ',',
        hide_possible_values = true
    )]
    pub auth_roles: Vec<Role>,

    /// Claim with the role in the tokens of your issuer: a role or a list that has one. Dots lead
    /// into objects (realm_access.roles); a name with a slash is taken whole. Users must not be
    /// able to change the claim.
    #[arg(long, env = "HANSOM_AUTH_ROLE_CLAIM", default_value = "role", value_name = "CLAIM")]
    pub auth_role_claim: ClaimPath,

    /// Role of tokens that have none: rider or driver [default: they are refused]
    #[arg(long, env = "HANSOM_AUTH_ROLE_DEFAULT", value_name = "ROLE", value_parser = parse_default_role)]
    pub auth_role_default: Option<Role>,

    /// Claim with the id of the rider or driver in the tokens of your issuer. Any text that is not
    /// an id is their external_id. Users must not be able to choose or change the claim.
    #[arg(long, env = "HANSOM_AUTH_SUBJECT_CLAIM", default_value = "sub", value_name = "CLAIM")]
    pub auth_subject_claim: ClaimPath,

    /// Claim with the name of the tenant in the tokens of your issuer, for --tenants. Users must
    /// not be able to choose or change the claim.
    #[arg(long, env = "HANSOM_AUTH_TENANT_CLAIM", default_value = "tenant", value_name = "CLAIM")]
    pub auth_tenant_claim: ClaimPath,
}

/// Parses the role of tokens without one. The other roles act for others, so nobody gets them by
/// default.
fn parse_default_role(text: &str) -> Result<Role, String> {
    match Role::from_str(text, true) {
        Ok(role @ (Role::Rider | Role::Driver)) => Ok(role),
        Ok(_) | Err(_) => Err("it must be rider or driver".to_owned()),
    }
}

impl TokenRules {
    /// Returns the rules for tokens that `hansom token` creates.
    pub(crate) fn for_own_tokens(cluster: &str, hours_max: u32) -> Self {
        Self {
            token_hours_max: hours_max,
            auth_audience: vec![cluster.to_owned()],
            auth_issuer: None,
            auth_roles: Role::value_variants().to_vec(),
            auth_role_claim: ClaimPath(vec!["role".to_owned()]),
            auth_role_default: None,
            auth_subject_claim: ClaimPath(vec!["sub".to_owned()]),
            auth_tenant_claim: ClaimPath(vec!["tenant".to_owned()]),
        }
    }

    /// Returns the holder of a token with these claims, and the roles of staff that it has as well.
    pub(super) fn identity(
        &self,
        scope: Scope,
        claims: &Value,
    ) -> Result<(Identity, Roles), TokenError> {
        let (role, further) = self.roles(claims)?;
        Ok((identity(scope, role, self.subject(claims))?, further))
    }

    /// Returns the name of the tenant, if the token has one.
    pub(super) fn tenant<'a>(&self, claims: &'a Value) -> Option<&'a str> {
        self.auth_tenant_claim.find(claims)?.as_str()
    }

    /// Returns the subject; empty if the token has none.
    pub(super) fn subject<'a>(&self, claims: &'a Value) -> &'a str {
        self.auth_subject_claim.find(claims).and_then(Value::as_str).unwrap_or_default()
    }

    /// Returns the role in the claim. Issuers list roles of other systems beside it. Only a gateway
    /// can have further roles, because no person may combine those of staff.
    fn roles(&self, claims: &Value) -> Result<(Role, Roles), TokenError> {
        let texts = match self.auth_role_claim.find(claims) {
            Some(Value::Array(texts)) => texts.as_slice(),
            Some(text) => std::slice::from_ref(text),
            None => &[],
        };
        let named = || texts.iter().filter_map(|text| Role::deserialize(text).ok());
        let allowed = || named().filter(|role| self.auth_roles.contains(role));
        let Some(role) = allowed().find(|role| *role == Role::Gateway).or_else(|| allowed().next())
        else {
            let missing = || match named().next() {
                Some(role) => TokenError::RoleNotAllowed(role),
                None => TokenError::NoRole(self.auth_role_claim.to_string()),
            };
            return Ok((self.auth_role_default.ok_or_else(missing)?, Roles::default()));
        };
        let mut further = Roles::default();
        for other in allowed().filter(|other| *other != role) {
            let granted = other.of_staff().filter(|_| role == Role::Gateway);
            let many = || TokenError::ManyRoles(self.auth_role_claim.to_string());
            further = further | granted.ok_or_else(many)?;
        }
        Ok((role, further))
    }
}

/// Returns the identity of a token's holder. Their subject is an id, or the operator's own key for
/// them (`external_id`). The id is then its hash, within the scope.
pub fn identity(scope: Scope, role: Role, subject: &str) -> Result<Identity, TokenError> {
    // A shortened id, or the id of another role, must not become another person.
    let is_like_id = ["rdr_", "drv_"].iter().any(|prefix| subject.starts_with(prefix));
    let external = || Some(subject).filter(|text| !text.is_empty() && !is_like_id);
    let rider = || subject.parse().ok().or_else(|| Some(RiderId::of_name_in(scope, external()?)));
    let driver = || subject.parse().ok().or_else(|| Some(DriverId::of_name_in(scope, external()?)));
    match role {
        // A token of the street rider would show the rides of all hails and anonymous callers.
        Role::Rider => rider()
            .filter(|id| !id.is_street())
            .map(Identity::Rider)
            .ok_or(TokenError::InvalidSubject),
        Role::Driver => driver().map(Identity::Driver).ok_or(TokenError::InvalidSubject),
        Role::Gateway => Ok(Identity::Gateway),
        Role::Operator => Ok(Identity::Operator),
        Role::Dispatcher => Ok(Identity::Staff(StaffRole::Dispatcher)),
        Role::Support => Ok(Identity::Staff(StaffRole::Support)),
        Role::Accountant => Ok(Identity::Staff(StaffRole::Accountant)),
        Role::Service => Ok(Identity::Service),
        Role::Backup => Ok(Identity::Backup),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::slot::frozen_hash;
    use serde_json::json;

    fn rules(role_claim: &str, subject_claim: &str) -> TokenRules {
        TokenRules {
            auth_role_claim: role_claim.parse().unwrap(),
            auth_subject_claim: subject_claim.parse().unwrap(),
            ..TokenRules::for_own_tokens("city", 24)
        }
    }

    #[test]
    fn tokens_of_known_issuers_have_a_role_and_a_subject() {
        let auth0 = "auth0|5f7c8ec7c33c6c004bbafe82";
        let uuid = "f81d4fae-7dec-11d0-a765-00a0c91e6bf6";
        let rider = |name| Identity::Rider(RiderId::of_name(name));
        let driver = |name| Identity::Driver(DriverId::of_name(name));
        for (role_claim, subject_claim, claims, holder) in [
            // Auth0
            (
                "https://example.com/role",
                "sub",
                json!({ "https://example.com/role": "rider", "sub": auth0 }),
                rider(auth0),
            ),
            // Keycloak
            (
                "realm_access.roles",
                "sub",
                json!({ "realm_access": { "roles": ["offline_access", "driver"] }, "sub": uuid }),
                driver(uuid),
            ),
            // Cognito
            (
                "cognito:groups",
                "custom:person",
                json!({ "cognito:groups": ["gateway"], "custom:person": "x", "sub": uuid }),
                Identity::Gateway,
            ),
            // Firebase
            ("role", "sub", json!({ "role": "driver", "sub": "kR7" }), driver("kR7")),
        ] {
            assert_eq!(
                rules(role_claim, subject_claim).identity(Scope::All, &claims).map(|it| it.0),
                Ok(holder),
                "{claims}"
            );
        }
    }

    #[test]
    fn a_role_is_given_once_or_by_default() {
        let mut rules = rules("realm.roles", "sub");
        let who = |rules: &TokenRules, roles: Value| {
            rules
                .identity(Scope::All, &json!({ "realm": { "roles": roles }, "sub": "ada" }))
                .map(|it| it.0)
        };
        let ada = Identity::Rider(RiderId::of_name("ada"));
        let none = Err(TokenError::NoRole("realm.roles".into()));
        let many = Err(TokenError::ManyRoles("realm.roles".into()));
        let without = [json!([]), json!(["admin"]), json!("Operator"), json!(7), json!(null)];
        assert_eq!(who(&rules, json!(["rider", "rider"])), Ok(ada));
        assert_eq!(who(&rules, json!(["rider", "operator"])), many);
        for roles in &without {
            assert_eq!(who(&rules, roles.clone()), none, "{roles}");
        }
        assert_eq!(
            rules
                .identity(Scope::All, &json!({ "realm.roles": "rider", "sub": "ada" }))
                .map(|it| it.0),
            none
        );

        rules.auth_role_default = Some(Role::Rider);
        for roles in &without {
            assert_eq!(who(&rules, roles.clone()), Ok(ada), "{roles}");
        }
        assert_eq!(who(&rules, json!(["operator"])), Ok(Identity::Operator));
        assert_eq!(who(&rules, json!(["rider", "operator"])), many);
    }

    #[test]
    fn an_id_stays_the_same_id_and_a_damaged_one_is_nobody() {
        let rider = RiderId::of_name("ada");
        let driver = DriverId::of_name("dee");
        assert_eq!(
            identity(Scope::All, Role::Rider, &rider.to_string()),
            Ok(Identity::Rider(rider))
        );
        assert_eq!(
            identity(Scope::All, Role::Driver, &driver.to_string()),
            Ok(Identity::Driver(driver))
        );
        let shortened = rider.to_string()[..12].to_owned();
        let street = RiderId::street(Scope::All, 1).to_string();
        for subject in ["", &driver.to_string(), &shortened, &street] {
            assert_eq!(
                identity(Scope::All, Role::Rider, subject),
                Err(TokenError::InvalidSubject),
                "{subject}"
            );
        }
        for subject in ["", &rider.to_string()] {
            assert_eq!(
                identity(Scope::All, Role::Driver, subject),
                Err(TokenError::InvalidSubject),
                "{subject}"
            );
        }
    }

    #[test]
    fn the_default_role_acts_for_nobody_else() {
        assert_eq!(parse_default_role("Rider"), Ok(Role::Rider));
        assert_eq!(parse_default_role("driver"), Ok(Role::Driver));
        for text in ["gateway", "operator", "support", "admin", ""] {
            assert!(parse_default_role(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_claim_has_names() {
        for text in ["", ".", "a.", "a..b"] {
            assert_eq!(text.parse::<ClaimPath>(), Err(BadClaim), "{text}");
        }
        for text in ["role", "a.b", "https://a.b/c"] {
            assert_eq!(text.parse::<ClaimPath>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn an_issuer_grants_only_the_roles_that_it_may() {
        let rules =
            TokenRules { auth_roles: vec![Role::Rider, Role::Driver], ..rules("roles", "sub") };
        let who = |roles: Value| {
            rules.identity(Scope::All, &json!({ "roles": roles, "sub": "ada" })).map(|it| it.0)
        };
        assert_eq!(who(json!(["operator"])), Err(TokenError::RoleNotAllowed(Role::Operator)));
        assert_eq!(who(json!(["operator", "rider"])), Ok(Identity::Rider(RiderId::of_name("ada"))));
    }

    #[test]
    fn subjects_with_the_same_fast_hash_are_two_people() {
        let (one, twin) = ("james f harris", "LXbvŏac");
        assert_eq!(frozen_hash(one.as_bytes()), frozen_hash(twin.as_bytes()));
        assert_ne!(identity(Scope::All, Role::Rider, one), identity(Scope::All, Role::Rider, twin));
    }

    #[test]
    fn only_a_gateway_has_further_roles_and_only_those_of_staff() {
        use crate::access::{ACCOUNTANT, SUPPORT};
        let of =
            |roles: Value| rules("role", "sub").identity(Scope::All, &json!({ "role": roles }));
        let back_end = of(json!(["support", "gateway", "accountant"]));
        assert_eq!(back_end, Ok((Identity::Gateway, SUPPORT | ACCOUNTANT)));
        for roles in [json!(["gateway", "operator"]), json!(["dispatcher", "support"])] {
            assert_eq!(of(roles), Err(TokenError::ManyRoles("role".into())));
        }
    }
}
