//! What phones need and send in an emergency.

use super::{IncidentPath, SosApp, bearer, body, mark_authenticated};
use crate::auth::Identity;
use crate::http::openapi;
use crate::http::response::Reply;
use crate::net::connections::ClientAddress;
use crate::sos::{Origin, Sender, SosCaller};
use api::{SosReceipt, SosSettings, SosUpload};
use axum::Json;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use connectors::limiter::Limiter;
use governor::Quota;
use proto::Scope;
use proto::record::people::party::Party;
use proto::units::Clock;
use std::num::NonZeroU32;
use std::str::FromStr;
use std::sync::Arc;

/// The requests a second of one token, or of one address without tokens. A phone sends two.
const REQUESTS_PER_SECOND: NonZeroU32 = NonZeroU32::new(32).expect("it is not zero");
/// The burst size, for a phone that comes back online after a tunnel.
const REQUESTS_BURST: NonZeroU32 = NonZeroU32::new(256).expect("it is not zero");
const RATE_LIMITED_MESSAGE: &str =
    "too many requests from this sender; call the emergency number yourself";

/// How often senders may come. Reading a request can take milliseconds, so one sender could
/// otherwise keep the threads of the service busy.
pub(crate) struct SosRateLimits {
    parties: Limiter<Party>,
    addresses: Limiter<ClientAddress>,
}

impl SosRateLimits {
    pub(crate) fn new(clock: &Arc<dyn Clock>) -> Self {
        let quota = Quota::per_second(REQUESTS_PER_SECOND).allow_burst(REQUESTS_BURST);
        Self { parties: Limiter::new(quota, clock), addresses: Limiter::new(quota, clock) }
    }
}

/// Returns what an app needs before an emergency.
///
/// Read it at each start of the app, and keep it: in an emergency, there may be no response.
#[utoipa::path(
    get,
    path = "/v1/sos/settings",
    operation_id = "sos_settings",
    tag = "emergencies",
    security(()),
    responses((status = 200, description = "The settings", body = SosSettings), openapi::Operations),
)]
pub(crate) async fn settings(State(app): State<SosApp>) -> Reply {
    Ok(Json(app.sos.settings()).into_response())
}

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
    params(("id" = String, Path, description = "The incident"), openapi::PartyHeaders),
    request_body = SosUpload,
    responses(
        (status = 200, description = "The incident was known", body = SosReceipt),
        (status = 201, description = "The incident is new", body = SosReceipt),
        openapi::Operations,
    ),
)]
pub(crate) async fn raise(
    State(app): State<SosApp>,
    IncidentPath(incident): IncidentPath,
    request: Request,
) -> Reply {
    let headers = request.headers();
    let identity = identity(&app, headers);
    let caller = identity.and_then(|(identity, scope)| caller(identity, scope, headers));
    let address = ClientAddress::of(request.extensions(), headers, &app.proxies);
    match identity.filter(|_| caller.is_some()) {
        Some((identity, _)) => {
            mark_authenticated(request.extensions(), identity);
            identity.party().map_or(Ok(()), |party| {
                app.rate_limits.parties.admit_one(&party, RATE_LIMITED_MESSAGE)
            })?;
        }
        None => app.rate_limits.addresses.admit_one(&address, RATE_LIMITED_MESSAGE)?,
    }
    let body = body(request).await;
    let sender = Sender { caller, origin: Origin::Address(address) };
    let (is_new, receipt) = app.sos.upload(incident, &body, sender).await?;
    let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok((status, Json(receipt)).into_response())
}

/// Returns the holder of the token of a request. `None` without one that counts in an emergency.
fn identity(app: &SosApp, headers: &HeaderMap) -> Option<(Identity, Scope)> {
    match &app.verifier {
        Some(verifier) => verifier.identify_in_emergency(bearer(headers)?),
        None => Some((Identity::AuthDisabled, Scope::All)),
    }
}

/// Returns who is behind a phone. `None` if the token is not one that raises emergencies.
fn caller(identity: Identity, scope: Scope, headers: &HeaderMap) -> Option<SosCaller> {
    let party = match identity {
        Identity::Rider(_) | Identity::Driver(_) => identity.party(),
        // Staff must not write in a caller's name. What they raise, they can confirm as agents.
        Identity::Service | Identity::Backup | Identity::Staff(_) => return None,
        Identity::AuthDisabled | Identity::Gateway | Identity::Operator => {
            let rider = || id_header(headers, "x-user-id").map(Party::Rider);
            id_header(headers, "x-driver-id").map(Party::Driver).or_else(rider)
        }
    };
    // The incident would get the name, the ride and the contacts of another tenant's person.
    Some(SosCaller { party: party.filter(|party| scope.owns(party.slot())) })
}

fn id_header<T: FromStr>(headers: &HeaderMap, name: &str) -> Option<T> {
    headers.get(name)?.to_str().ok()?.trim().parse().ok()
}
