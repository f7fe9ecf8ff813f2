//! What phones need and send in an emergency.

use super::{IncidentPath, SosApp, body};
use crate::{EntryOrigin, Sender, SosCaller};
use api::{SosReceipt, SosSettings, SosUpload};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use forwarding::net::connections::ClientAddress;
use governor::Quota;
use http_server::Principal;
use http_server::access;
use http_server::devices;
use http_server::openapi::{Operations, PartyHeaders};
use http_server::proxies::client_address;
use http_server::response::{Json, Reply};
use proto::Scope;
use proto::code::{Code, Refusal};
use proto::limiter::Limiter;
use proto::quota::{FairPool, Holder};
use proto::units::Clock;
use std::num::NonZeroU32;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::timeout;

/// The requests a second of one sender from one address. A phone sends two.
const REQUESTS_PER_SECOND: NonZeroU32 = NonZeroU32::new(32).expect("it is not zero");
/// The burst size, for a phone that comes back online after a tunnel.
const REQUESTS_BURST: NonZeroU32 = NonZeroU32::new(256).expect("it is not zero");
/// Maximum number of requests in progress. The queue of the disk has as many places.
const IN_FLIGHT_MAX: usize = 1_024;
/// How long a call for help waits to learn whether its device was removed. A phone tries the next
/// listener after 300 ms.
const DEVICE_CHECK_TIMEOUT: Duration = Duration::from_millis(50);
const RATE_LIMITED_MESSAGE: &str =
    "too many requests from this sender; call the emergency number yourself";

/// How often senders may come. Reading a request can take milliseconds, so one sender could
/// otherwise keep the threads of the service busy.
pub struct SosRateLimits {
    /// The address is a part of the key, so that the thief of a token cannot use up its owner's
    /// rate.
    senders: Limiter<(Holder, ClientAddress)>,
    in_flight: FairPool,
}

impl SosRateLimits {
    pub fn new(clock: &Arc<dyn Clock>) -> Self {
        let quota = Quota::per_second(REQUESTS_PER_SECOND).allow_burst(REQUESTS_BURST);
        Self { senders: Limiter::new(quota, clock), in_flight: FairPool::new(IN_FLIGHT_MAX) }
    }
}

access!(settings: public);
/// Returns what an app needs before an emergency.
///
/// Read it at each start of the app, and keep it: in an emergency, there may be no response.
#[utoipa::path(
    get,
    path = "/v1/sos/settings",
    operation_id = "sos_settings",
    tag = "emergencies",
    security(()),
    responses((status = 200, description = "The settings", body = SosSettings), Operations),
)]
pub(crate) async fn settings(State(app): State<SosApp>) -> Reply {
    Ok(Json(app.sos.settings()).into_response())
}

access!(raise: emergency);
/// Reports an emergency, and the positions of the caller until support closes it.
///
/// The phone draws the id at random: 128 bits as `sos_` and 26 digits, or as a UUID. It numbers and
/// keeps each entry. The app also dials the emergency number itself. The token of a rider or driver
/// counts for a week after it has expired, and the cluster adds their name, trip, car and emergency
/// contacts from its records. Without a valid token, an agent decides whom to inform. Send the
/// token with every request: once it has named the caller, requests without it change nothing.
///
/// Send the first entry to one of the `listeners` in the settings. After 300 ms without a response,
/// send it to the next one as well. Then send two positions a second, and what a response lists as
/// `missing`. If a response has fewer than 2 `copies`, send the next request to another listener.
#[utoipa::path(
    post,
    path = "/v1/sos/{id}",
    operation_id = "raise_emergency",
    tag = "emergencies",
    params(("id" = String, Path, description = "The incident"), PartyHeaders),
    request_body = SosUpload,
    responses(
        (status = 200, description = "The incident was known", body = SosReceipt),
        (status = 201, description = "The incident is new", body = SosReceipt),
        Operations,
    ),
)]
pub(crate) async fn raise(
    State(app): State<SosApp>,
    IncidentPath(incident): IncidentPath,
    request: Request,
) -> Reply {
    let principal = request.extensions().get::<Principal>();
    let mut caller = principal.and_then(|it| proven_caller(&app, it));
    let token = principal.map(Principal::holder);
    let address = client_address(request.extensions(), request.headers(), &app.proxies);
    let holder = token.unwrap_or_else(|| address.holder());
    // A trusted gateway that names nobody sends the requests of many phones.
    if caller != Some(SosCaller::Trusted(None)) {
        app.rate_limits.senders.admit_one(&(holder, address), RATE_LIMITED_MESSAGE)?;
    }
    if let (Some(SosCaller::Person(party)), Some(principal)) = (caller, principal)
        && is_device_removed(&app, principal).await
    {
        caller = Some(SosCaller::LockedOut(party));
    }
    let body = body(request).await;
    let permit = app.rate_limits.in_flight.try_acquire(holder);
    let _permit = permit.ok_or_else(|| Refusal::new(Code::Overloaded, RATE_LIMITED_MESSAGE))?;
    let sender =
        Sender { caller, origin: EntryOrigin::Request { address: address.holder(), token } };
    let (is_new, receipt) = app.sos.upload(incident, &body, sender).await?;
    let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok((status, Json(receipt)).into_response())
}

/// Returns true if the caller's device is known to be removed. It could otherwise name its own
/// number as a contact, and get a link that follows the rider's car. A call for help needs no
/// quorum, so the device counts as signed in if nobody responds in time.
async fn is_device_removed(app: &SosApp, principal: &Principal) -> bool {
    let Some(http) = app.http.get().and_then(Weak::upgrade) else { return false };
    let checked = timeout(DEVICE_CHECK_TIMEOUT, devices::check_read(&http, principal)).await;
    matches!(checked, Ok(Err(refusal)) if refusal.code == Code::Unauthenticated)
}

/// Returns the caller whom a principal proves. A tenant can speak only for its own people, so its
/// token proves nothing unless it names one of them.
fn proven_caller(app: &SosApp, principal: &Principal) -> Option<SosCaller> {
    let party = principal.identity().party();
    if party.is_some() && !principal.is_forwarded() {
        let token = principal.token().zip(app.verifier.as_ref());
        let is_revoked =
            token.is_some_and(|(it, verifier)| verifier.check_grant(it.grant).is_err());
        party.map(if is_revoked { SosCaller::LockedOut } else { SosCaller::Person })
    } else if principal.token().is_none_or(|token| token.scope == Scope::All) {
        Some(SosCaller::Trusted(party))
    } else {
        party.map(SosCaller::NamedByTenant)
    }
}
