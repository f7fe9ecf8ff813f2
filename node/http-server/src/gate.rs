//! The checks before every handler. The gate identifies the caller as a [`Principal`], and enforces
//! the endpoint's [`Access`](crate::access::Access). The limits that callers share are checked
//! last, so that a forbidden request does not count against them.

use super::access::{Access, Authentication, DRIVER, GATEWAY, OPERATOR, RIDER, Roles, Tenancy};
use super::audit::AuditTrail;
use super::devices::{self, InDoubt};
use super::endpoint::{Endpoint, Gate, ResponseFuture};
use super::extractors::{REQUEST_TIMEOUT_MS, parse_path_id};
use super::history_start::EarlierRide;
use super::principal::{Principal, unauthenticated};
use super::problem::Problem;
use super::proxies::client_address;
use super::request_trace::{RequestTrace, Sampled, Untraced, tags_in_path};
use super::state::HttpState;
use super::{guard, subprotocol};
use crate::auth::{Identity, TokenError, Verifier};
use axum::RequestExt as _;
use axum::extract::{MatchedPath, RawPathParams, Request};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use forwarding::net::connections::ConnectionPermit;
use forwarding::spans::{self, Root};
use proto::code::{Code, Refusal};
use proto::record::Key;
use proto::record::people::party::Party;
use proto::rpc::scope::check_visible;
use proto::rpc::{Context, GetBooking, GetTrip};
use proto::{OfferId, PaymentId, Scope};
use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

/// Runs an endpoint's handler if the request meets the endpoint's `access!` declaration. This is
/// the [`Gate`] of every endpoint outside the emergency service.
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
            // The caller is unknown until the handler has checked the signature, so limit them by
            // IP address.
            let address = client_address(request.extensions(), request.headers(), &http.proxies);
            let (request, _permit) = guard::admit(http, address.holder(), access, request).await?;
            return Ok(endpoint.run(request, state).await);
        }
        Authentication::Public | Authentication::Emergency => {
            if is_sheddable {
                // Take a permit only to check for overload, and release it at once. Otherwise slow
                // anonymous requests could hold all permits, and starve riders' reads.
                drop(guard::admit_sheddable(http).await?);
            }
            return Ok(endpoint.run(request, state).await);
        }
    };
    let websocket_token = subprotocol::take_token(request.headers_mut());
    let token = websocket_token.as_deref().or(bearer(request.headers()));
    let sender = authenticate(http, token).await?;
    let identity = sender.identity();
    let scope = sender.scope();
    let tenant = || http.host.tenant_name(scope);
    let mut audit = http.audit.begin(access, &sender, &request, tenant);
    let root = if access.untraced { None } else { sample(http, identity, &request) };
    let served = async {
        let principal = authorize(sender, roles, tenancy, http.tenancy, &mut request).await?;
        if access.unlimited {
            return Ok(endpoint.run(request, state).await);
        }
        if !access.before_ready {
            // Check the region first: after a failover, apps must be redirected to the other
            // region, and `NOT_READY` would make them retry here.
            guard::check_region(http, &principal, roles)?;
            guard::check_serving(http)?;
            if principal.is_staff() {
                guard::check_not_behind(http)?;
            }
        }
        let _party_permit =
            principal.token_party().map(|it| http.rate_limits.begin_request(it)).transpose()?;
        let is_metered =
            if request.method().is_safe() { !access.unmetered } else { access.metered };
        let rate = |tenant| http.host.tenant_rate(tenant);
        let _tenant_permit =
            is_metered.then(|| http.tenant_limits.begin_request(&principal, rate)).transpose()?;
        let (mut request, _permit) =
            guard::admit(http, principal.holder(), access, request).await?;
        if let Some(audit) = &mut audit {
            request = Box::pin(audit.note_request(request)).await;
        }
        endpoint.check_query(request.uri())?;
        let _read_permit = if is_sheddable { guard::admit_sheddable(http).await? } else { None };
        if !access.any_device {
            let in_doubt = in_doubt(access, tenancy, &principal);
            check_device(http, &principal, request.method().is_safe(), in_doubt).await?;
            if let Some(ride) = request.extensions().get::<EarlierRide>().copied() {
                Box::pin(ride.check(http)).await?;
            }
        }
        Ok::<_, Problem>(endpoint.run(request, state).await)
    };
    let mut response =
        spans::within(root.as_ref().map(Root::context), served).await.into_response();
    if let Some(audit) = &mut audit {
        response = Box::pin(audit.note_response(response)).await;
        if audit.may_lack_rider() {
            let people = Box::pin(people_of_ride(http, scope, audit.path())).await;
            audit.add_people(people);
        }
    }
    // The middleware needs the caller's identity for the metrics of app versions.
    response.extensions_mut().insert(identity);
    if let Some(root) = root {
        response.extensions_mut().insert(Sampled(root.tags()));
    }
    Ok(response)
}

/// Says whether a request goes on while nobody knows if its device has signed out. A driver's trip
/// and socket, and an operator's repair, must not wait for the partition with the logins.
fn in_doubt(access: Access, tenancy: Tenancy, caller: &Principal) -> InDoubt {
    let must_go_on = if caller.is_staff() {
        access.before_ready && caller.has_role(OPERATOR)
    } else {
        access.essential || matches!(tenancy, Tenancy::Trip)
    };
    if must_go_on { InDoubt::Admit } else { InDoubt::Refuse }
}

/// Refuses a device that has signed out.
async fn check_device(
    http: &HttpState,
    caller: &Principal,
    is_read: bool,
    in_doubt: InDoubt,
) -> Result<(), Refusal> {
    if is_read {
        devices::check_read(http, caller).await?;
        devices::check_read_at_work(http, caller, in_doubt).await
    } else {
        Box::pin(devices::check_write(http, caller, in_doubt)).await
    }
}

/// Begins the inner spans of a request, if it is sampled.
fn sample(http: &HttpState, caller: Identity, request: &Request) -> Option<Root> {
    let trace = request.extensions().get::<RequestTrace>()?;
    // The apps of riders and drivers could flood the collector. So neither their flag nor their
    // choice of an id decides.
    let sink = match caller.party() {
        Some(_) if trace.is_id_from_client => http.host.span_sink(trace.span_id().into(), false),
        party => http.host.span_sink(trace.id, trace.is_wanted && party.is_none()),
    }?;
    Some(Root::new(sink, trace.id, trace.span_id(), tags_in_path(request.uri().path())))
}

/// The gate of the emergency service. That service starts before the rest of the node, and has its
/// own limits, so that no overload refuses a call for help. `http` is `None` until that rest runs.
pub async fn serve_emergency_service<S: Gate>(
    http: Option<&HttpState>,
    verifier: Option<&Verifier>,
    trail: &AuditTrail,
    endpoint: &Endpoint<S>,
    state: &S,
    mut request: Request,
) -> Result<Response, Problem> {
    let tenants = verifier.map_or(proto::Tenancy::Single, Verifier::tenancy);
    match endpoint.access.authentication {
        Authentication::Token(roles, tenancy) => {
            let token = bearer(request.headers());
            let sender = verify(verifier, token).await.map_err(|why| unauthenticated(&why))?;
            let audit = trail.begin(endpoint.access, &sender, &request, || None);
            let served = async {
                let agent = authorize(sender, roles, tenancy, tenants, &mut request).await?;
                if let Some(http) = http {
                    check_device(http, &agent, request.method().is_safe(), InDoubt::Admit).await?;
                }
                Ok::<_, Problem>(endpoint.run(request, state).await)
            };
            let response = served.await.into_response();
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

/// Returns who raises an emergency. A call for help must not fail authentication, so invalid
/// headers and tokens are ignored.
fn emergency_caller(verifier: Option<&Verifier>, headers: &HeaderMap) -> Option<Principal> {
    let mut principal = match verifier {
        Some(verifier) => Principal::from_token(verifier.identify_in_emergency(bearer(headers)?)?),
        None => Principal::AUTH_DISABLED,
    };
    for party in named_parties(headers).flatten() {
        let _ignored = principal.act_for(party);
    }
    // Staff must not impersonate a caller, so their request counts as anonymous. They can confirm
    // the incident afterwards.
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

/// Verifies a token, whichever protocol carried it, and returns the caller. Counts the request
/// against that caller's rate limit.
pub async fn authenticate(http: &HttpState, token: Option<&str>) -> Result<Principal, Problem> {
    let verified = verify(http.verifier.as_deref(), token).await;
    if matches!(verified, Err(TokenError::UnknownTenant)) {
        // A node that has just started may not know the tenants yet. Respond with `NOT_READY` then,
        // because a 401 would make the app sign out.
        http.host.check_tenants_known()?;
    }
    let principal = verified.map_err(|why| unauthenticated(&why))?;
    http.rate_limits.admit(&principal)?;
    Ok(principal)
}

/// Returns the principal of a request to a public endpoint, if the request has a valid token.
pub async fn optional_principal(http: &HttpState, headers: &HeaderMap) -> Option<Principal> {
    let mut principal = authenticate(http, bearer(headers)).await.ok()?;
    for party in named_parties(headers) {
        principal.act_for(party.ok()?).ok()?;
    }
    principal.narrow_scope(http.tenancy).ok().map(|()| principal)
}

/// Reads from the headers for which rider or driver the caller acts, and checks the caller's role
/// and tenant. Then stores the principal in the request's extensions.
async fn authorize(
    mut principal: Principal,
    roles: Roles,
    tenancy: Tenancy,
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
    // `RawPathParams` are percent-decoded, so we check the same id that the handler gets.
    let parameters = request.extract_parts::<RawPathParams>().await.ok();
    let id = parameters.iter().flatten().find(|(name, _)| *name == "id").map_or("", |(_, id)| id);
    check_tenancy(&principal, tenancy, id)?;
    if let Some(ride) = EarlierRide::in_path(&principal, tenancy, id) {
        request.extensions_mut().insert(ride);
    }
    request.extensions_mut().insert(principal.clone());
    Ok(principal)
}

/// Returns the people whom the headers `X-User-ID` and `X-Driver-ID` name. A request acts for the
/// last one returned, so the driver wins if both are present.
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

/// Returns the error for a tenant who attempts a platform-only operation.
pub fn platform_only() -> Refusal {
    Refusal::new(Code::Forbidden, "only the platform may do this; the token is that of a tenant")
}

/// Looks up the people behind the id in a URL path: a booking's rider, or the rider and driver of a
/// trip or payment. Some responses, such as errors and GPS trails, name no person, but the audit
/// record must still say whose data was requested.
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

/// Marks the request's connection as authenticated, so that the server does not close it to make
/// room for a new connection.
fn mark_authenticated(request: &Request, principal: &Principal) {
    if let Some(connection) = request.extensions().get::<Arc<ConnectionPermit>>() {
        connection.mark_authenticated(principal.holder());
    }
}
