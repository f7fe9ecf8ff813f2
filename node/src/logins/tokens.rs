//! The sign-in endpoints for devices. Any stranger can call these endpoints. So each reads the
//! record first, and only a right code or secret leads to a log entry.

use super::lock_out::valid_invitation;
use super::owner::{Details, LoginOwner};
use crate::App;
use crate::http::openapi;
use actors::ReadPermit;
use api::{DeviceSecret, IssuedToken};
use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use domain::logins::device;
use forwarding::net::connections::ClientAddress;
use http_server::access;
use http_server::auth::TokenError;
use http_server::extractors::{JsonBody, REQUEST_TIMEOUT_MS};
use http_server::guard::admit_sheddable;
use http_server::problem::Problem;
use http_server::proxies::client_address;
use http_server::response::{Json, Reply};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proto::code::{Code, Refusal};
use proto::record::logins::{Digest, Logins, LoginsChange};
use proto::rpc::Context;
use std::ops::RangeInclusive;

/// How long the token of a rider or driver lasts, in milliseconds. Other regions accept it too, so
/// a shift survives the loss of the region that has the device.
const PARTY_TOKEN_TTL_MS: u64 = 12 * 60 * 60 * 1_000;
/// Lifetime of a staff token, in milliseconds.
const STAFF_TOKEN_TTL_MS: u64 = 15 * 60 * 1_000;
/// The longest lifetime that browsers allow a cookie, in seconds: 400 days.
const COOKIE_MAX_AGE_S: u32 = 400 * 24 * 60 * 60;
/// The length of a secret, in bytes. 128 bits take 32 hex digits.
const SECRET_LEN: RangeInclusive<usize> = 32..=128;

/// A request without a token.
///
/// Mobile carriers put many phones behind one address, so a flood from that address must not lock
/// its known devices out. Beyond the address's rate limit, a request is therefore still read,
/// unless the node is shedding load. But it only succeeds with the secret of a device, and learns
/// nothing from a refusal.
pub(super) struct AnonymousRequest {
    pub(super) context: Context,
    pub(super) source: ClientAddress,
    /// The refusal of the rate limit, and the permit for the read.
    over_limit: Option<(Refusal, Option<ReadPermit>)>,
}

impl FromRequestParts<App> for AnonymousRequest {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let source = client_address(&parts.extensions, &parts.headers, &app.http.proxies);
        let over_limit = match app.http.rate_limits.admit_sign_in(source) {
            Ok(()) => None,
            Err(refusal) => Some((refusal, admit_sheddable(&app.http).await?)),
        };
        Ok(Self { context: app.router.internal_context(REQUEST_TIMEOUT_MS), source, over_limit })
    }
}

impl AnonymousRequest {
    /// Refuses a request that has not proved a device's secret, if its address is over the rate
    /// limit.
    pub(super) fn admit_stranger(&self) -> Result<(), Refusal> {
        self.over_limit.as_ref().map_or(Ok(()), |(refusal, _)| Err(refusal.clone()))
    }
}

/// Returns the one refusal of all codes and secrets, so that none tells what was wrong, or who
/// exists.
fn invalid_credentials() -> Refusal {
    Refusal::new(
        Code::Unauthenticated,
        "this invitation or device is not valid; ask for a new link",
    )
}

pub(super) fn check_secret(secret: &str) -> Result<(), Problem> {
    if SECRET_LEN.contains(&secret.len()) {
        Ok(())
    } else {
        Err(Problem::bad_request("secret", "must have 32 to 128 random characters"))
    }
}

access!(issue: signed);
/// Exchanges the secret of a device for a token.
///
/// The first request also has the `code` of an invitation, and uses it up. The device must store
/// its secret before: a repeat with the same secret succeeds, and one with another secret does not.
/// Renew the token of a rider or driver every hour, and that of staff every five minutes.
///
/// A used, expired or invented invitation and a removed device all get the same `UNAUTHENTICATED`.
///
/// With an `Origin` header, a rider or driver also gets their secret as a cookie, from which a page
/// can restore its login. No endpoint reads that cookie.
#[utoipa::path(
    post,
    path = "/v1/tokens",
    operation_id = "issue_token",
    tag = "sign-in",
    security(()),
    request_body = DeviceSecret,
    responses((status = 201, description = "The token", body = IssuedToken), openapi::Operations),
)]
pub(super) async fn issue(
    State(app): State<App>,
    request: AnonymousRequest,
    headers: HeaderMap,
    sent: JsonBody<DeviceSecret>,
) -> Reply {
    check_secret(&sent.value.secret)?;
    let issued = sign_in(&app, &request, &sent.value).await;
    let issued =
        issued.map_err(|no| if no.code.retryable() { no } else { invalid_credentials() })?;
    let cookie =
        backup_cookie(&issued, &sent.value.secret).filter(|_| headers.contains_key(header::ORIGIN));
    let cookie = cookie.map(|cookie| [(header::SET_COOKIE, cookie)]);
    Ok((StatusCode::CREATED, cookie, Json(issued)).into_response())
}

/// Returns the cookie that keeps a login through Safari's eviction. After a week without a visit,
/// Safari deletes what scripts have stored, but not the cookies that a server has set.
///
/// It is not `HttpOnly`, because the page reads it, and deletes it when signing out offline. Staff
/// get none, because they come daily and share computers.
fn backup_cookie(issued: &IssuedToken, secret: &str) -> Option<String> {
    let IssuedToken { role, person, .. } = issued;
    let secret = utf8_percent_encode(secret, NON_ALPHANUMERIC);
    matches!(role.as_str(), "rider" | "driver").then(|| {
        format!(
            "__Host-hansom-{role}={person}.{secret}; Secure; SameSite=Lax; Path=/; \
             Max-Age={COOKIE_MAX_AGE_S}"
        )
    })
}

/// Returns the owner and the logins that a request names. Refuses a stranger whose address is over
/// the rate limit.
async fn find_logins(
    app: &App,
    request: &AnonymousRequest,
    sent: &DeviceSecret,
) -> Result<Option<(LoginOwner, Logins)>, Refusal> {
    let Ok(holder) = sent.person.parse::<LoginOwner>() else {
        return request.admit_stranger().map(|()| None);
    };
    let logins = holder.logins(app, request.context).await;
    if !logins.as_ref().is_ok_and(|logins| device(logins, Digest::of(&sent.secret)).is_some()) {
        request.admit_stranger()?;
    }
    Ok(Some((holder, logins?)))
}

async fn sign_in(
    app: &App,
    request: &AnonymousRequest,
    sent: &DeviceSecret,
) -> Result<IssuedToken, Refusal> {
    let (holder, logins) =
        find_logins(app, request, sent).await?.ok_or_else(invalid_credentials)?;
    let context = request.context;
    let secret = Digest::of(&sent.secret);
    let (invited_at, redeem) = match device(&logins, secret) {
        Some(device) => (device.invited_at, None),
        None => {
            let code = Digest::of(sent.code.as_deref().ok_or_else(invalid_credentials)?);
            if logins.code != Some(code) {
                return Err(invalid_credentials());
            }
            let invited_at = valid_invitation(app, &logins)?.ok_or_else(invalid_credentials)?;
            (invited_at, Some(LoginsChange::Redeem { code, secret }))
        }
    };
    if !holder.is_member_since(app, invited_at)? {
        return Err(invalid_credentials());
    }
    let Details { name, role, tenant, .. } = holder.details(app, context).await?;
    if let Some(redeem) = redeem {
        holder.change(app, context, redeem, None).await?;
        tracing::info!(person = holder.id, "device signed in");
    }
    // It was read together with the device, so a concurrent lock-out also ends this token.
    let generation = logins.generation;
    let for_ms = if holder.is_staff() { STAFF_TOKEN_TTL_MS } else { PARTY_TOKEN_TTL_MS };
    let (token, until) = match &app.http.verifier {
        Some(verifier) => {
            let no_key = || Refusal::new(Code::NotReady, "this node has no key to sign tokens");
            let (token, until) = verifier
                .issue(role, tenant.as_deref(), &holder.id, generation, invited_at, for_ms)
                .ok_or_else(no_key)?;
            // The revocation may be known here before the removal of the device is.
            if verifier.identify(&token) == Err(TokenError::Revoked) {
                return Err(invalid_credentials());
            }
            (Some(token), until)
        }
        None => (None, app.clock.wall().plus_ms(for_ms)),
    };
    let role = role.to_string();
    Ok(IssuedToken { token, expires_at_ms: until.0, person: holder.id, role, name })
}

access!(revoke: signed);
/// Signs a device out.
///
/// It gets no further token, and the one that it has changes nothing more. As in RFC 7009, an
/// unknown device gets the same response.
#[utoipa::path(
    post,
    path = "/v1/tokens/revoke",
    operation_id = "revoke_device",
    tag = "sign-in",
    security(()),
    request_body = DeviceSecret,
    responses((status = 204, description = "The device is signed out"), openapi::Operations),
)]
pub(super) async fn revoke(
    State(app): State<App>,
    request: AnonymousRequest,
    sent: JsonBody<DeviceSecret>,
) -> Reply {
    let secret = Digest::of(&sent.value.secret);
    if let Some((holder, logins)) = find_logins(&app, &request, &sent.value).await?
        && device(&logins, secret).is_some()
    {
        holder.change(&app, request.context, LoginsChange::SignOut { secret }, None).await?;
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}
