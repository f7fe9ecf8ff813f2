//! The checks before every handler. The gate makes the request's [`Principal`], and enforces the endpoint's
//! [`Access`](crate::access::Access). Shared limits come last, so that a forbidden request uses up nothing of them.

use super::access::{Authentication, DRIVER, GATEWAY, RIDER, Roles, Tenancy};
use super::audit::AuditTrail;
use super::endpoint::{Endpoint, Gate, ResponseFuture};
use super::extractors::{REQUEST_TIMEOUT_MS, parse_path_id};
use super::principal::{Principal, unauthenticated};
use super::problem::Problem;
use super::proxies::client_address;
use super::request_trace::Untraced;
use super::state::HttpState;
use super::{guard, subprotocol};
use crate::auth::{Identity, TokenError, Verifier};
use actors::deps::Context;
use axum::RequestExt as _;
use axum::extract::{MatchedPath, RawPathParams, Request};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use domain::logins::is_device_removed;
use forwarding::net::connections::ConnectionPermit;
use forwarding::router::scope::check_visible;
use proto::code::{Code, Refusal};
use proto::record::Key;
use proto::record::people::party::Party;
use proto::rpc::{GetBooking, GetLogins, GetTrip};
use proto::{OfferId, PaymentId, Scope};
use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

/// Runs an endpoint if its declaration admits the request. This is the [`Gate`] of all but the emergency service.
pub fn serve<S: Gate + AsRef<HttpState>>(
    state: S,
    endpoint: Arc<Endpoint<S>>,
    request: Request,
) -> ResponseFuture {
    Box::pin(async move {
        let mut response = check_and_run(&state, &endpoint, request).await.into_response();
        if endpoint.access.untraced {
            response.extensions_mut().insert(Untraced);
        }
        response
    })
}

async fn check_and_run<S: Gate + AsRef<HttpState>>(
    state: &S,
    endpoint: &Endpoint<S>,
    mut request: Request,
) -> Result<Response, Problem> {
    let http = state.as_ref();
    let access = endpoint.access;
    let is_sheddable = access.is_sheddable(request.method());
    let (roles, tenancy) = match access.authentication {
        Authentication::Token(roles, tenancy) => (roles, tenancy),
        Authentication::Signed => {
            guard::check_serving(http)?;
            // The handler has yet to check the signature.
            let address = client_address(request.extensions(), request.headers(), &http.proxies);
            let (request, _permit) = guard::admit(http, address.holder(), request).await?;
            return Ok(endpoint.run(request, state).await);
        }
        Authentication::Public | Authentication::Emergency => {
            if is_sheddable {
                // Strangers keep no permit, or their waiting requests could shut out the reads of riders.
                drop(guard::admit_sheddable(http).await?);
            }
            return Ok(endpoint.run(request, state).await);
        }
    };
    let offered = subprotocol::take_token(request.headers_mut());
    let token = offered.as_deref().or(bearer(request.headers()));
    let sender = authenticate(http, token).await?;
    let identity = sender.identity();
    let scope = sender.scope();
    let tenant = || http.host.tenant_name(scope);
    let mut audit = http.audit.begin(access, &sender, &request, tenant);
    let served = async {
        let principal = authorize(sender, (roles, tenancy), http.tenancy, &mut request).await?;
        if access.unlimited {
            return Ok(endpoint.run(request, state).await);
        }
        if !access.before_ready {
            // This comes first, because a `NOT_READY` would keep apps in this region.
            guard::check_region(http, &principal, roles)?;
            guard::check_serving(http)?;
        }
        let _own =
            principal.token_party().map(|it| http.rate_limits.begin_request(it)).transpose()?;
        let is_metered =
            if request.method().is_safe() { !access.unmetered } else { access.metered };
        let rate = |tenant| http.host.tenant_rate(tenant);
        let _share =
            is_metered.then(|| http.tenant_limits.begin_request(&principal, rate)).transpose()?;
        let (mut request, _permit) = guard::admit(http, principal.holder(), request).await?;
        if let Some(audit) = &mut audit {
            request = Box::pin(audit.note_request(request)).await;
        }
        endpoint.check_query(request.uri())?;
        if !request.method().is_safe() && !access.any_device {
            Box::pin(check_device(http, &principal)).await?;
        }
        let _read = if is_sheddable { guard::admit_sheddable(http).await? } else { None };
        Ok::<_, Problem>(endpoint.run(request, state).await)
    };
    let mut response = served.await.into_response();
    if let Some(audit) = &mut audit {
        response = Box::pin(audit.note_response(response)).await;
        if audit.may_lack_rider() {
            let people = Box::pin(people_of_ride(http, scope, audit.path())).await;
            audit.add_people(people);
        }
    }
    // For the metrics of app versions.
    response.extensions_mut().insert(identity);
    Ok(response)
}

/// Refuses a change from a rider's device that was removed after it got its token. Otherwise the
/// previous holder of a number could book for 12 more hours on the card that a namesake saves. This
/// reads the rider's partition, because the document `revoked` has no room for every sign-up.
async fn check_device(http: &HttpState, principal: &Principal) -> Result<(), Problem> {
    let Some(token) = principal.token() else { return Ok(()) };
    let (Identity::Rider(_), Some(invited_at)) = (token.identity, token.device_invited_at) else {
        return Ok(());
    };
    let context = http.router.internal_context(REQUEST_TIMEOUT_MS);
    let logins = http.router.send(GetLogins { person: token.grant.holder }, context).await.result?;
    if is_device_removed(&logins, invited_at, token.grant.generation) {
        return Err(unauthenticated(&TokenError::Revoked).into());
    }
    Ok(())
}

/// The gate of the emergency service. That service starts before the rest of the node, and has its own
/// limits, so that no overload refuses a call for help.
pub async fn serve_emergency_service<S: Gate>(
    (verifier, trail): (Option<&Verifier>, &AuditTrail),
    (endpoint, state): (&Endpoint<S>, &S),
    mut request: Request,
) -> Result<Response, Problem> {
    let tenants = verifier.map_or(proto::Tenancy::Single, Verifier::tenancy);
    match endpoint.access.authentication {
        Authentication::Token(roles, tenancy) => {
            let token = bearer(request.headers());
            let sender = verify(verifier, token).await.map_err(|why| unauthenticated(&why))?;
            let audit = trail.begin(endpoint.access, &sender, &request, || None);
            let response = match authorize(sender, (roles, tenancy), tenants, &mut request).await {
                Ok(_) => endpoint.run(request, state).await,
                Err(problem) => problem.into_response(),
            };
            let Some(mut audit) = audit else { return Ok(response) };
            return Ok(audit.note_response(response).await);
        }
        Authentication::Emergency => {
            if let Some(mut principal) = emergency_caller(verifier, request.headers())
                && principal.narrow_scope(tenants).is_ok()
            {
                mark_authenticated(&request, &principal);
                request.extensions_mut().insert(principal);
            }
        }
        Authentication::Signed | Authentication::Public => {}
    }
    Ok(endpoint.run(request, state).await)
}

/// Returns who raises an emergency. It is never refused, so a wrong header is ignored, and a wrong token
/// counts as none.
fn emergency_caller(verifier: Option<&Verifier>, headers: &HeaderMap) -> Option<Principal> {
    let mut principal = match verifier {
        Some(verifier) => Principal::from_token(verifier.identify_in_emergency(bearer(headers)?)?),
        None => Principal::AUTH_DISABLED,
    };
    for party in named_parties(headers).flatten() {
        let _ignored = principal.act_for(party);
    }
    // Staff must not write in a caller's name. What they raise, they can confirm as agents.
    principal.has_role(RIDER | DRIVER | GATEWAY).then_some(principal)
}

/// Returns the token in the header `Authorization`.
pub fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

async fn verify(verifier: Option<&Verifier>, token: Option<&str>) -> Result<Principal, TokenError> {
    let Some(verifier) = verifier else { return Ok(Principal::AUTH_DISABLED) };
    let token = verifier.identify_or_refresh_keys(token.ok_or(TokenError::Missing)?).await?;
    Ok(Principal::from_token(token))
}

/// Returns the principal of a token that came over any protocol, and counts the request against its own rate.
pub async fn authenticate(http: &HttpState, token: Option<&str>) -> Result<Principal, Problem> {
    let verified = verify(http.verifier.as_deref(), token).await;
    if matches!(verified, Err(TokenError::UnknownTenant)) {
        // An app signs out after a 401, so a node that has yet to read the tenants must not send one.
        http.host.check_tenants_known()?;
    }
    let principal = verified.map_err(|why| unauthenticated(&why))?;
    http.rate_limits.admit(&principal)?;
    Ok(principal)
}

/// Returns the principal of a request to a public endpoint, if it has a valid one.
pub async fn optional_principal(http: &HttpState, headers: &HeaderMap) -> Option<Principal> {
    let mut principal = authenticate(http, bearer(headers)).await.ok()?;
    for party in named_parties(headers) {
        principal.act_for(party.ok()?).ok()?;
    }
    principal.narrow_scope(http.tenancy).ok().map(|()| principal)
}

/// Completes the principal from the headers, checks its role and its tenant, and adds it to the request.
async fn authorize(
    mut principal: Principal,
    (roles, tenancy): (Roles, Tenancy),
    tenants: proto::Tenancy,
    request: &mut Request,
) -> Result<Principal, Problem> {
    mark_authenticated(request, &principal);
    for party in named_parties(request.headers()) {
        principal.act_for(party?)?;
    }
    let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    principal.require_role(roles, format_args!("{} {route}", request.method()))?;
    principal.narrow_scope(tenants)?;
    // These are percent-decoded, as the handler gets them.
    let parameters = request.extract_parts::<RawPathParams>().await.ok();
    let id = parameters.iter().flatten().find(|(name, _)| *name == "id");
    check_tenancy(&principal, tenancy, id.map_or("", |(_, id)| id))?;
    request.extensions_mut().insert(principal.clone());
    Ok(principal)
}

/// Returns the rider and the driver in the headers. The driver comes last, and counts if there are both.
fn named_parties(headers: &HeaderMap) -> impl Iterator<Item = Result<Party, Problem>> {
    let rider = party_header(headers, "x-user-id", Party::Rider);
    rider.into_iter().chain(party_header(headers, "x-driver-id", Party::Driver))
}

fn party_header<T: FromStr<Err: Display>>(
    headers: &HeaderMap,
    name: &str,
    party: fn(T) -> Party,
) -> Option<Result<Party, Problem>> {
    let id = String::from_utf8_lossy(headers.get(name)?.as_bytes()).trim().parse();
    Some(id.map(party).map_err(|error| Problem::bad_request(&format!("header {name}"), error)))
}

fn check_tenancy(principal: &Principal, tenancy: Tenancy, id: &str) -> Result<(), Problem> {
    let scope = principal.scope();
    let checked = match tenancy {
        Tenancy::Platform if scope != Scope::All => Err(platform_only()),
        Tenancy::Offer if !scope.owns(parse_path_id::<OfferId>(id)?.slot()) => {
            Err(Code::OfferNotFound.into())
        }
        Tenancy::Platform | Tenancy::Offer | Tenancy::Filtered | Tenancy::Shared => Ok(()),
        Tenancy::Rider => {
            let rider = parse_path_id(id)?;
            check_visible(scope, Key::Rider(rider))?;
            principal.identity().require_rider_access(rider)
        }
        Tenancy::Driver => {
            let driver = parse_path_id(id)?;
            check_visible(scope, Key::Driver(driver))?;
            principal.identity().require_driver_access(driver)
        }
        Tenancy::Booking => check_visible(scope, Key::Booking(parse_path_id(id)?)),
        Tenancy::Trip => check_visible(scope, Key::Trip(parse_path_id(id)?)),
        Tenancy::Payment => check_visible(scope, Key::Payment(parse_path_id(id)?)),
        Tenancy::Zone => check_visible(scope, Key::Queue(parse_path_id(id)?)),
    };
    Ok(checked?)
}

/// Returns the refusal of what no tenant may do.
pub fn platform_only() -> Refusal {
    Refusal::new(Code::Forbidden, "only the platform may do this; the token is that of a tenant")
}

/// Returns the rider of the booking, trip or payment that a path names, and the driver of its trip. A trail or a
/// refusal names nobody, and the audit trail must still say whose data it was.
async fn people_of_ride(http: &HttpState, scope: Scope, path: &str) -> Vec<Party> {
    let context = Context { scope, ..http.router.internal_context(REQUEST_TIMEOUT_MS) };
    let id = path.split('/').nth(3).unwrap_or_default();
    if let Ok(booking) = id.parse() {
        let booking = http.router.send(GetBooking { booking }, context).await.result;
        return booking.map(|it| Party::Rider(it.rider)).into_iter().collect();
    }
    let Ok(trip) = id.parse().or_else(|_| id.parse().map(PaymentId::trip)) else {
        return Vec::new();
    };
    let trip = http.router.send(GetTrip { trip }, context).await.result;
    trip.iter().flat_map(|it| [Party::Rider(it.rider), Party::Driver(it.driver)]).collect()
}

/// Marks the request's connection as authenticated, which protects it from eviction.
fn mark_authenticated(request: &Request, principal: &Principal) {
    if let Some(connection) = request.extensions().get::<Arc<ConnectionPermit>>() {
        connection.mark_authenticated(principal.holder());
    }
}
