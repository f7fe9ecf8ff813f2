//! The principal of a request: who acts, for whom, in which tenant, and by which proof.
//!
//! A gateway, an operator or a dispatcher can name a rider or driver in a header. The request then
//! has that person's identity, and may do only what both roles may. For example, a gateway may
//! erase a rider, but not in a request that it forwards for that rider's phone. The sender's own
//! identity is private to this module, so a handler cannot ask the wrong one.

use super::access::{
    ACCOUNTANT, BACKUP, DISPATCHER, DRIVER, GATEWAY, OPERATOR, RIDER, Roles, SERVICE, STAFF,
    SUPPORT,
};
use super::problem::Problem;
use crate::auth::{Identity, StaffRole, TokenError, VerifiedToken, Verifier};
use proto::code::{Code, Refusal};
use proto::quota::Holder;
use proto::record::Key;
use proto::record::people::party::Party;
use proto::rpc::scope::check_visible;
use proto::{DriverId, RiderId, Scope, Tenancy};
use std::fmt::Display;

/// Why the node believes a [`Principal`].
#[derive(Debug, Clone)]
pub enum Proof {
    Token(VerifiedToken),
    /// The SMS provider has signed the webhook. That proves the tenant, but not the sender's
    /// number, which only names the holder of quotas.
    SmsWebhook(Holder),
    /// The node has no token keys, so it trusts the identity headers.
    AuthDisabled,
}

/// The authenticated caller. [`super::gate`] makes one for each request.
#[derive(Debug, Clone)]
pub struct Principal {
    proof: Proof,
    /// The rider or driver who sends the request, or for whom it is sent.
    party: Option<Party>,
    scope: Scope,
}

impl Principal {
    pub(super) const AUTH_DISABLED: Self =
        Self { proof: Proof::AuthDisabled, party: None, scope: Scope::All };

    pub(super) const fn from_token(token: VerifiedToken) -> Self {
        Self { party: token.identity.party(), scope: token.scope, proof: Proof::Token(token) }
    }

    /// Returns the principal of an SMS to a tenant's number. It has the role of a dispatcher.
    pub fn from_sms(scope: Scope, number: &str, rider: Option<RiderId>) -> Self {
        let proof = Proof::SmsWebhook(Holder::named(scope, number));
        Self { proof, party: rider.map(Party::Rider), scope }
    }

    /// Lets the principal act for the person in a header. Fails with `FORBIDDEN` if its role may
    /// not.
    pub(super) fn act_for(&mut self, party: Party) -> Result<(), Refusal> {
        let (role, name) = self.sender().role();
        if self.token_party() != Some(party) && !(GATEWAY | DISPATCHER).contains(role) {
            let why = format!(
                "the role {name} acts for nobody else; leave out X-User-ID and X-Driver-ID"
            );
            return Err(Refusal::new(Code::Forbidden, why));
        }
        self.party = Some(party);
        Ok(())
    }

    /// Narrows the scope to the party's tenant. Another tenant's person is refused as if they did
    /// not exist.
    pub(super) fn narrow_scope(&mut self, tenancy: Tenancy) -> Result<(), Refusal> {
        if let Some(party) = self.party {
            check_visible(self.scope, Key::of_party(party))?;
            self.scope = tenancy.scope_of(party.slot());
        }
        Ok(())
    }

    const fn sender(&self) -> Identity {
        match &self.proof {
            Proof::Token(token) => token.identity,
            Proof::SmsWebhook(_) => Identity::Staff(StaffRole::Dispatcher),
            Proof::AuthDisabled => Identity::AuthDisabled,
        }
    }

    const fn further_roles(&self) -> Roles {
        // The empty set has the name of the operator, who needs no listing.
        if let Proof::Token(token) = &self.proof { token.further_roles } else { OPERATOR }
    }

    /// Returns whose records the request reaches: the party's if it has one, or else the sender's.
    pub const fn identity(&self) -> Identity {
        match self.party {
            Some(Party::Rider(rider)) => Identity::Rider(rider),
            Some(Party::Driver(driver)) => Identity::Driver(driver),
            None => self.sender(),
        }
    }

    /// Returns the party's tenant, or else that of the proof.
    pub const fn scope(&self) -> Scope {
        self.scope
    }

    pub const fn proof(&self) -> &Proof {
        &self.proof
    }

    pub const fn token(&self) -> Option<&VerifiedToken> {
        if let Proof::Token(token) = &self.proof { Some(token) } else { None }
    }

    /// Returns the rider or driver who has sent their own token. For limits, never for permissions.
    pub(crate) const fn token_party(&self) -> Option<Party> {
        self.sender().party()
    }

    /// Returns true if the sender acts for another person.
    pub fn is_forwarded(&self) -> bool {
        self.party != self.token_party()
    }

    /// Returns whose quotas the request uses. A dispatcher uses their own, or they could invent
    /// riders.
    pub fn holder(&self) -> Holder {
        match (&self.proof, self.party) {
            (Proof::SmsWebhook(number), _) => *number,
            (_, Some(party)) if !matches!(self.sender(), Identity::Staff(_)) => {
                Holder::person(party)
            }
            _ => Holder::named(self.scope, self.name().unwrap_or(self.sender().role().1)),
        }
    }

    /// Returns the name of the member of staff or the program that sends the request, if it has
    /// one.
    pub fn name(&self) -> Option<&str> {
        match &self.proof {
            Proof::Token(token) => token.operator.as_deref(),
            Proof::SmsWebhook(_) => Some("SMS"),
            Proof::AuthDisabled => None,
        }
    }

    /// Returns the name for the history of what the request changes.
    pub fn author(&self) -> &str {
        self.name().unwrap_or("operator")
    }

    /// Returns true if the sender is an operator or staff, also if they act for a party.
    pub(crate) const fn is_staff(&self) -> bool {
        matches!(self.sender(), Identity::Operator | Identity::Staff(_))
    }

    /// Returns the name for the history if the sender is staff.
    pub fn staff(&self) -> Option<String> {
        self.is_staff().then(|| self.author().to_owned())
    }

    /// Returns the sender's role if the audit trail has their requests.
    pub(super) fn audited_role(&self) -> Option<&'static str> {
        (self.is_staff() || self.sender() == Identity::Gateway).then(|| self.sender().role().1)
    }

    /// Returns the rider or driver for whom the request is made. Fails if there is none.
    pub fn party(&self) -> Result<Party, Problem> {
        self.party
            .ok_or_else(|| Problem::bad_request("header X-Driver-ID or X-User-ID", "is missing"))
    }

    /// Returns the driver for whom the request is made. Fails if there is none.
    pub fn driver(&self) -> Result<DriverId, Problem> {
        match self.party {
            Some(Party::Driver(driver)) => Ok(driver),
            Some(Party::Rider(_)) | None => {
                Err(Problem::bad_request("header X-Driver-ID", "is missing"))
            }
        }
    }

    /// Returns the rider for whom the request is made. Fails if there is none.
    pub fn rider(&self) -> Result<RiderId, Problem> {
        self.only_rider().ok_or_else(|| Problem::bad_request("header X-User-ID", "is missing"))
    }

    /// Returns the rider for whom the request is made, if it is made for a rider.
    pub const fn only_rider(&self) -> Option<RiderId> {
        if let Some(Party::Rider(rider)) = self.party { Some(rider) } else { None }
    }

    /// Returns `None` for staff in their own name, or else the result of [`Self::rider`].
    pub fn rider_or_staff(&self) -> Result<Option<RiderId>, Problem> {
        if self.has_role(STAFF) { Ok(None) } else { self.rider().map(Some) }
    }

    /// Returns true if the sender has one of the roles, and so has the party for whom they act.
    pub const fn has_role(&self, roles: Roles) -> bool {
        let is_senders =
            roles.contains(self.sender().role().0) || roles.intersects(self.further_roles());
        is_senders && (self.party.is_none() || roles.contains(self.identity().role().0))
    }

    /// Fails with `FORBIDDEN` unless [`Self::has_role`]. `action` completes "the role … may not".
    pub fn require_role(&self, roles: Roles, action: impl Display) -> Result<(), Refusal> {
        if self.has_role(roles) {
            return Ok(());
        }
        let (role, name) = self.sender().role();
        let why = if roles.contains(role) || roles.intersects(self.further_roles()) {
            format!("a request that names a {} may not {action}", self.identity().role().1)
        } else {
            format!("the role {name} may not {action}")
        };
        Err(Refusal::new(Code::Forbidden, why))
    }

    /// Returns true if the principal may see how the cluster is doing, which tenants may not.
    pub fn may_see_cluster(&self) -> bool {
        self.scope == Scope::All && self.has_role(GATEWAY | STAFF)
    }

    /// Checks whether the token is still valid. Long connections call this every few seconds.
    pub fn revalidate(&self, verifier: Option<&Verifier>) -> Result<(), Refusal> {
        let Some((token, verifier)) = self.token().zip(verifier) else { return Ok(()) };
        verifier.revalidate(token).map_err(|why| unauthenticated(&why))
    }
}

pub(super) fn unauthenticated(why: &TokenError) -> Refusal {
    Refusal::new(Code::Unauthenticated, why.to_string())
}

/// Checks of ownership, for the records that the gate cannot judge by their path.
impl Identity {
    /// Returns the role, and its name for messages.
    const fn role(self) -> (Roles, &'static str) {
        match self {
            Self::AuthDisabled | Self::Operator => (OPERATOR, "operator"),
            Self::Rider(_) => (RIDER, "rider"),
            Self::Driver(_) => (DRIVER, "driver"),
            Self::Gateway => (GATEWAY, "gateway"),
            Self::Staff(StaffRole::Dispatcher) => (DISPATCHER, "dispatcher"),
            Self::Staff(StaffRole::Support) => (SUPPORT, "support"),
            Self::Staff(StaffRole::Accountant) => (ACCOUNTANT, "accountant"),
            Self::Service => (SERVICE, "service"),
            Self::Backup => (BACKUP, "backup"),
        }
    }

    /// Returns true if the identity reaches the records of all riders and drivers in its scope.
    pub const fn acts_for_others(self) -> bool {
        matches!(self, Self::AuthDisabled | Self::Gateway | Self::Operator | Self::Staff(_))
    }

    fn require_owner(self, is_owner: bool) -> Result<(), Refusal> {
        if is_owner || self.acts_for_others() {
            Ok(())
        } else {
            Err(Refusal::new(Code::Forbidden, "the record is another party's"))
        }
    }

    /// Checks whether the identity may see or change this rider's record.
    pub fn require_rider_access(self, rider: RiderId) -> Result<(), Refusal> {
        self.require_owner(self == Self::Rider(rider))
    }

    /// Checks whether the identity may see or change this driver's record.
    pub fn require_driver_access(self, driver: DriverId) -> Result<(), Refusal> {
        self.require_owner(self == Self::Driver(driver))
    }
}
