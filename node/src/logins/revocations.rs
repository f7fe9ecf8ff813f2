//! The endpoint that locks out a person or a program by the subject of their tokens.

use super::lock_out::{lock_out, next_generation, publish};
use super::owner::LoginOwner;
use crate::App;
use crate::http::openapi;
use api::NewRevocation;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use clap::ValueEnum as _;
use http_server::access;
use http_server::access::OPERATOR;
use http_server::auth::revoked;
use http_server::auth::{Role, identity};
use http_server::extractors::{JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::response::Reply;
use proto::code::Code;
use proto::{Scope, Tenancy};

access!(create: SUPPORT, Platform);
/// Revokes all tokens that a person or a program has now, of any issuer.
///
/// For operators. Support may revoke those of riders and drivers. Within seconds, all nodes refuse
/// the tokens, and close their streams and sockets. The tracking links and open invitations that
/// were made with them end too. A rider or driver can still raise an emergency. The token of an
/// outside issuer is valid if its `auth_time`, or else `iat`, is later than the revocation.
///
/// The person's devices are removed too, as by `DELETE /v1/logins/{person}`. If they sign in with
/// an identity provider, end their sessions there.
#[utoipa::path(
    post,
    path = "/v1/revocations",
    operation_id = "revoke_tokens",
    tag = "sign-in",
    request_body = NewRevocation,
    responses((status = 204, description = "The tokens are revoked"), openapi::Revoke),
)]
pub(super) async fn create(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<NewRevocation>,
) -> Reply {
    let NewRevocation { role, subject, tenant } = sent.value;
    let role = Role::from_str(&role, false)
        .map_err(|_| Problem::bad_request("role", "must be the role of a token, such as rider"))?;
    let scope = match (tenant.as_deref(), app.tenancy) {
        // Two tenants may have the same subject, and a wrong guess would revoke nothing.
        (None, Tenancy::Multi) => {
            return Err(Problem::bad_request(
                "tenant",
                "must be that of the tokens; \"*\" for the platform",
            ));
        }
        (None | Some("*"), _) => Some(Scope::All),
        (Some(name), _) => app.documents.current().tenants().named(name),
    };
    let scope =
        scope.ok_or_else(|| Problem::bad_request("tenant", "is not in the document tenants"))?;
    let who = identity(scope, role, &subject).ok().filter(|_| !subject.is_empty());
    let who =
        who.ok_or_else(|| Problem::bad_request("subject", "must be the `sub` of the tokens"))?;
    let holder = revoked::holder(who.party(), scope, &subject);
    let owner = match who.party() {
        Some(party) if app.tenancy.scope_of(party.slot()) != scope => {
            return Err(Problem::bad_request("tenant", "must be that of the rider or driver"));
        }
        Some(party) => Some(LoginOwner::party(party)),
        None => {
            call.require_role(OPERATOR, "revoke the tokens of staff and programs")?;
            let member = LoginOwner::staff(&subject);
            let is_member = member.member(&app, Scope::All).is_ok();
            (is_member && member.token_holder(&app) == holder).then_some(member)
        }
    };
    let result = match owner {
        Some(owner) => lock_out(&app, &call, &owner).await,
        None => publish(&app, &call, holder, next_generation(&app, holder)).await,
    };
    match result {
        // A person can have the token of an outside issuer before they register.
        Err(no) if !matches!(no.code, Code::RiderNotFound | Code::DriverNotFound) => Err(no.into()),
        Ok(()) | Err(_) => Ok(StatusCode::NO_CONTENT.into_response()),
    }
}
