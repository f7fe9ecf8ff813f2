//! Authentication, and the permissions of each role.

use super::problem::{Problem, format_trace_id};
use super::{staff_roles, subprotocol, tenants};
use crate::App;
use crate::auth::{Identity, StaffRole, TokenError, VerifiedToken};
use crate::net::connections::ConnectionPermit;
use axum::extract::{MatchedPath, Request};
use axum::http::{Extensions, HeaderMap, Method, header};
use proto::code::{Code, Refusal};
use proto::{DriverId, RiderId, Scope};
use std::sync::Arc;

/// Routes that change no record, or that a gateway calls for each position. The audit log
/// leaves them out.
const NOT_AUDITED: [&str; 4] =
    ["/v1/quotes", "/v1/places/search", "/v1/drivers/{id}/location", "/v1/drivers/location"];

/// The trace id of a request. The guard sets it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Trace(pub(crate) u128);

/// The identity of a caller, and the token that proves it. `token` is `None` on a node without
/// keys.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    pub(crate) identity: Identity,
    /// The tenant of the token.
    pub(crate) scope: Scope,
    /// The subject of the token of staff or of a gateway.
    pub(crate) operator: Option<Arc<str>>,
    token: Option<VerifiedToken>,
}

impl Caller {
    /// The caller on a node without keys, which trusts the identity headers.
    pub(crate) const AUTH_DISABLED: Self =
        Self { identity: Identity::AuthDisabled, scope: Scope::All, operator: None, token: None };

    /// Returns true if the caller may see how the cluster is doing, which tenants may not.
    pub(crate) fn may_see_cluster(&self) -> bool {
        self.scope == Scope::All && self.identity.require_gateway_or_staff().is_ok()
    }

    /// Checks whether the token is still valid. Long connections call this every few seconds.
    pub(crate) fn check(&self, app: &App) -> Result<(), Refusal> {
        let Some((token, verifier)) = self.token.as_ref().zip(app.verifier.as_ref()) else {
            return Ok(());
        };
        let checked = verifier.revalidate(token);
        checked.map_err(|why| Refusal::new(Code::Unauthenticated, why.to_string()))
    }
}

/// Authenticates the caller, checks that they may call the endpoint, and adds the [`Caller`] to the
/// request. This comes before any other work on the request.
pub(crate) async fn authorize(app: &App, request: &mut Request) -> Result<Identity, Problem> {
    let caller = match subprotocol::take_token(request.headers_mut()) {
        Some(token) => caller(app, Some(&token)).await?,
        None => identify(app, request.headers()).await?,
    };
    let identity = caller.identity;
    mark_authenticated(request.extensions(), identity);
    let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    identity.require_endpoint_access(request.method(), route)?;
    // The line comes before the work, because a client that disconnects ends the request.
    if is_audited(identity, request, route) {
        let by = caller.operator.as_deref().unwrap_or("unnamed");
        let trace_id = format_trace_id(request.extensions().get().map_or(0, |Trace(trace)| *trace));
        let (method, path) = (request.method(), request.uri().path());
        let tenants = app.documents.current().tenants();
        let tenant = tenants.name(caller.scope);
        tracing::info!(
            author = by, tenant, role = identity.role(), %method, path, trace_id,
            "audit: change requested by staff"
        );
    }
    tenants::admit(caller.scope, request).await?;
    request.extensions_mut().insert(caller);
    Ok(identity)
}

/// Returns true if the log must say who has sent a request: it is a change by staff, or by a
/// gateway in its own name. What a gateway forwards for a phone is a change by that rider or
/// driver.
fn is_audited(identity: Identity, request: &Request, route: &str) -> bool {
    let names_party =
        || ["x-user-id", "x-driver-id"].iter().any(|it| request.headers().contains_key(*it));
    let is_staff = match identity {
        Identity::Operator | Identity::Staff(_) => true,
        Identity::Gateway => !names_party(),
        Identity::AuthDisabled
        | Identity::Rider(_)
        | Identity::Driver(_)
        | Identity::Service
        | Identity::Backup => false,
    };
    is_staff && !request.method().is_safe() && !NOT_AUDITED.contains(&route)
}

/// Marks the request's connection as authenticated, which protects it from eviction.
pub(crate) fn mark_authenticated(request: &Extensions, identity: Identity) {
    if let Some(place) = request.get::<Arc<ConnectionPermit>>() {
        place.mark_authenticated(identity.party());
    }
}

pub(crate) async fn identify(app: &App, headers: &HeaderMap) -> Result<Caller, Problem> {
    caller(app, bearer(headers)).await
}

/// Returns the token in the headers.
pub(crate) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Returns the caller with this token, over any protocol.
pub(crate) async fn caller(app: &App, token: Option<&str>) -> Result<Caller, Problem> {
    let Some(verifier) = &app.verifier else {
        return Ok(Caller::AUTH_DISABLED);
    };
    let unknown =
        |why: TokenError| Problem::from(Refusal::new(Code::Unauthenticated, why.to_string()));
    let token = token.ok_or_else(|| unknown(TokenError::Missing))?;
    let token = verifier.identify_or_refresh_keys(token).await;
    if token == Err(TokenError::UnknownTenant) {
        // An app signs out after a 401, so a node that has yet to read the tenants must not send one.
        app.documents.ready()?;
    }
    let token = token.map_err(unknown)?;
    app.rate_limits.admit(token.identity)?;
    Ok(Caller {
        identity: token.identity,
        scope: token.scope,
        operator: token.operator.clone(),
        token: Some(token),
    })
}

fn forbidden(why: &str) -> Problem {
    Refusal::new(Code::Forbidden, why).into()
}

fn allow_if(allowed: bool, why: &str) -> Result<(), Problem> {
    if allowed { Ok(()) } else { Err(forbidden(why)) }
}

/// The permissions of each identity.
impl Identity {
    /// Returns the name of the role, for the log.
    const fn role(self) -> &'static str {
        match self {
            Self::AuthDisabled => "unchecked",
            Self::Rider(_) => "rider",
            Self::Driver(_) => "driver",
            Self::Gateway => "gateway",
            Self::Operator => "operator",
            Self::Staff(StaffRole::Dispatcher) => "dispatcher",
            Self::Staff(StaffRole::Support) => "support",
            Self::Staff(StaffRole::Accountant) => "accountant",
            Self::Service => "service",
            Self::Backup => "backup",
        }
    }

    /// Checks whether the caller may call an endpoint at all. Staff pass the checks of handlers as
    /// an operator would, so this is what limits them.
    fn require_endpoint_access(self, method: &Method, route: &str) -> Result<(), Problem> {
        match self {
            // The client needs the addresses of the nodes, to continue if one fails.
            Self::Service if !route.starts_with("/v1/events") && route != "/v1/cluster" => {
                Err(forbidden("a service may only read /v1/events, /v1/cluster and /metrics"))
            }
            Self::Backup if !route.starts_with("/v1/cluster/backups") => {
                Err(forbidden("the role backup may only call /v1/cluster/backups"))
            }
            Self::Staff(role) if !staff_roles::is_allowed(role, method, route) => {
                Err(forbidden(&format!("the role {} may not {method} {route}", self.role())))
            }
            Self::AuthDisabled
            | Self::Rider(_)
            | Self::Driver(_)
            | Self::Gateway
            | Self::Operator
            | Self::Staff(_)
            | Self::Service
            | Self::Backup => Ok(()),
        }
    }

    /// Returns true if the caller acts for any rider or driver, and sees the data of all.
    pub(crate) const fn acts_for_others(self) -> bool {
        match self {
            Self::AuthDisabled | Self::Gateway | Self::Operator | Self::Staff(_) => true,
            Self::Rider(_) | Self::Driver(_) | Self::Service | Self::Backup => false,
        }
    }

    /// Checks whether the caller may read the metrics.
    pub(crate) fn require_metrics_access(self) -> Result<(), Problem> {
        let allowed =
            matches!(self, Self::AuthDisabled | Self::Operator | Self::Gateway | Self::Service);
        allow_if(allowed, "only a service, a gateway or an operator may read the metrics")
    }

    /// Checks whether the caller may read backups.
    pub(crate) fn require_backup_access(self) -> Result<(), Problem> {
        let allowed = matches!(self, Self::AuthDisabled | Self::Operator | Self::Backup);
        allow_if(allowed, "only the role backup or an operator may read backups")
    }

    /// Checks whether the caller may credit and debit drivers, and record payouts.
    pub(crate) fn require_settlement_access(self) -> Result<(), Problem> {
        let allowed = matches!(
            self,
            Self::AuthDisabled | Self::Operator | Self::Staff(StaffRole::Accountant)
        );
        allow_if(
            allowed,
            "only an accountant or an operator may post amounts; support may RELEASE and WITHHOLD",
        )
    }

    /// Checks whether the caller may read the events of all parties.
    pub(crate) fn require_events_access(self) -> Result<(), Problem> {
        let allowed = matches!(self, Self::AuthDisabled | Self::Operator | Self::Service);
        allow_if(allowed, "only a service or an operator may read events")
    }

    /// Returns the rider of a request. It is the subject of the token, or the rider in the header
    /// if the caller acts for others.
    pub(crate) fn rider(self, named: Option<RiderId>) -> Result<Option<RiderId>, Problem> {
        match (self, named) {
            (Self::Rider(own), None) => Ok(Some(own)),
            (Self::Rider(own), Some(named)) if own == named => Ok(Some(own)),
            (Self::Rider(_), Some(_)) => Err(forbidden("X-User-ID is not the token's subject")),
            (Self::Driver(_), Some(_)) => Err(forbidden("a driver does not act for riders")),
            (Self::Staff(StaffRole::Support | StaffRole::Accountant), Some(_)) => {
                Err(forbidden("this role acts in its own name; leave out X-User-ID"))
            }
            (Self::Service | Self::Backup, Some(_)) => {
                Err(forbidden("a service does not act for riders"))
            }
            (Self::Driver(_) | Self::Service | Self::Backup, None) => Ok(None),
            (Self::AuthDisabled | Self::Gateway | Self::Operator | Self::Staff(_), named) => {
                Ok(named)
            }
        }
    }

    /// Returns the driver of a request, in the same way.
    pub(crate) fn driver(self, named: Option<DriverId>) -> Result<Option<DriverId>, Problem> {
        match (self, named) {
            (Self::Driver(own), None) => Ok(Some(own)),
            (Self::Driver(own), Some(named)) if own == named => Ok(Some(own)),
            (Self::Driver(_), Some(_)) => Err(forbidden("X-Driver-ID is not the token's subject")),
            (Self::Rider(_), Some(_)) => Err(forbidden("a rider does not act for drivers")),
            (Self::Staff(StaffRole::Support | StaffRole::Accountant), Some(_)) => {
                Err(forbidden("this role acts in its own name; leave out X-Driver-ID"))
            }
            (Self::Service | Self::Backup, Some(_)) => {
                Err(forbidden("a service does not act for drivers"))
            }
            (Self::Rider(_) | Self::Service | Self::Backup, None) => Ok(None),
            (Self::AuthDisabled | Self::Gateway | Self::Operator | Self::Staff(_), named) => {
                Ok(named)
            }
        }
    }

    /// Checks whether the caller may see or change this rider's record.
    pub(crate) fn require_rider_access(self, rider: RiderId) -> Result<(), Problem> {
        let allowed = self == Self::Rider(rider) || self.acts_for_others();
        allow_if(allowed, "the record is another party's")
    }

    /// Checks whether the caller may see or change this driver's record.
    pub(crate) fn require_driver_access(self, driver: DriverId) -> Result<(), Problem> {
        let allowed = self == Self::Driver(driver) || self.acts_for_others();
        allow_if(allowed, "the record is another party's")
    }

    /// Checks whether the caller may see data of this rider and these drivers.
    pub(crate) fn require_participant(
        self,
        rider: RiderId,
        mut drivers: impl Iterator<Item = DriverId>,
    ) -> Result<(), Refusal> {
        let allowed = match self {
            Self::Rider(own) => own == rider,
            Self::Driver(own) => drivers.any(|driver| driver == own),
            Self::AuthDisabled | Self::Gateway | Self::Operator | Self::Staff(_) => true,
            Self::Service | Self::Backup => false,
        };
        match allowed {
            true => Ok(()),
            false => Err(Refusal::new(Code::Forbidden, "the record belongs to other parties")),
        }
    }

    /// Checks whether the caller may get prices: drivers book no rides.
    pub(crate) fn require_booking_access(self) -> Result<(), Problem> {
        let allowed = matches!(self, Self::Rider(_)) || self.acts_for_others();
        allow_if(allowed, "only gateways and operators act for riders")
    }

    /// Checks whether the caller may confirm that a driver's identity was verified.
    pub(crate) fn require_verification_access(self) -> Result<(), Problem> {
        allow_if(self.acts_for_others(), "only a gateway or an operator may set kyc_verified")
    }

    /// Checks whether the caller may see data of all parties: the dispatch of bookings, and nearby
    /// drivers.
    pub(crate) fn require_gateway_or_staff(self) -> Result<(), Problem> {
        let why = "only gateways and operators see this, in requests that name no rider or driver";
        allow_if(self.acts_for_others(), why)
    }

    /// Checks whether the caller may see what is for drivers: queue zones and hotspots.
    pub(crate) fn require_driver_features(self) -> Result<(), Problem> {
        let allowed = matches!(self, Self::Driver(_)) || self.acts_for_others();
        allow_if(allowed, "only drivers and operators may see what is for drivers")
    }

    /// Checks whether the caller is an operator. Other staff may not do `what`, whatever their job.
    pub(crate) fn require_operator(self, what: &str) -> Result<(), Problem> {
        let allowed = matches!(self, Self::AuthDisabled | Self::Operator);
        allow_if(allowed, &format!("only an operator may {what}"))
    }

    /// Requires an operator or a staff member. The middleware has already checked that their role
    /// allows this endpoint.
    pub(crate) fn require_staff(self) -> Result<(), Problem> {
        let allowed = matches!(self, Self::AuthDisabled | Self::Operator | Self::Staff(_));
        allow_if(allowed, "only an operator may do this")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_party_with_a_token_acts_for_nobody_else() {
        let ada = RiderId::from_raw(1);
        let dee = DriverId::from_raw(1);
        let code = |problem: Problem| problem.refusal.code;
        let rider = |who: Identity, named| who.rider(named).map_err(code);
        let driver = |who: Identity, named| who.driver(named).map_err(code);
        let of_ada = Identity::Rider(ada);
        let of_dee = Identity::Driver(dee);
        for is_named in [false, true] {
            assert_eq!(rider(of_ada, is_named.then_some(ada)), Ok(Some(ada)));
            assert_eq!(driver(of_dee, is_named.then_some(dee)), Ok(Some(dee)));
        }
        assert_eq!((rider(of_dee, None), driver(of_ada, None)), (Ok(None), Ok(None)));
        for who in [of_ada, of_dee, Identity::Staff(StaffRole::Support), Identity::Service] {
            assert_eq!(rider(who, Some(RiderId::from_raw(2))), Err(Code::Forbidden), "{who:?}");
            assert_eq!(driver(who, Some(DriverId::from_raw(2))), Err(Code::Forbidden), "{who:?}");
        }
    }
}
