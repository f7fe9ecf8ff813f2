//! Locks a person out: removes their devices, and ends the tokens that they have.

use super::principal::Principal;
use crate::App;
use crate::auth::revoked::{self, Revoked};
use crate::auth::{Identity, Role, identity};
use crate::http::extractors::{JsonBody, RequestContext};
use crate::http::openapi;
use crate::http::problem::Problem;
use crate::http::response::Reply;
use api::NewRevocation;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use clap::ValueEnum as _;
use proto::code::{Code, Refusal};
use proto::record::logins::{LoginsChange, Person};
use proto::record::people::party::Party;
use proto::{Scope, Tenancy};

/// Revokes all tokens that a person or a program has now, of any issuer.
///
/// For operators. Support may revoke those of riders and drivers. Within seconds, all nodes refuse the tokens,
/// and close their streams and sockets. They can still raise an emergency. A token whose `auth_time`, or else
/// `iat`, is later than the revocation is valid.
///
/// The person's devices are removed too, as by `DELETE /v1/logins/{person}`. If they sign in with an identity
/// provider, end their sessions there.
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
    call.effective_identity().require_staff()?;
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
    let holder = match who.party() {
        Some(party) if app.tenancy.scope_of(party.slot()) != scope => {
            return Err(Problem::bad_request("tenant", "must be that of the rider or driver"));
        }
        Some(party) => Some(Principal { id: party.to_string(), person: Person::Party(party) }),
        None => {
            call.identity().require_operator("revoke the tokens of staff and programs")?;
            subject.parse().ok().filter(|it| member_scope(&app, it) == Some(scope))
        }
    };
    // The tokens come first, because they must end even while the person's partition is down.
    let revoked = revoke(&app, &call, (who, scope), &subject).await;
    if let Some(holder) = holder
        && let Err(no) = holder.change(&app, call.context(), LoginsChange::RemoveAll).await
        && !matches!(no.code, Code::RiderNotFound | Code::DriverNotFound)
    {
        return Err(no.into());
    }
    revoked?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Returns the tenant of a member of staff. `None` if the document `staff` has no such member.
fn member_scope(app: &App, holder: &Principal) -> Option<Scope> {
    let current = app.documents.current();
    let staff = current.staff.load_full()?;
    let tenant = staff.member(&holder.id)?.tenant.as_deref();
    Some(tenant.and_then(|name| current.tenants().named(name)).unwrap_or(Scope::All))
}

/// Revokes the tokens of a person who can sign in.
pub(super) async fn revoke_principal(
    app: &App,
    call: &RequestContext,
    holder: &Principal,
) -> Result<(), Refusal> {
    let who = match holder.person {
        Person::Party(Party::Rider(rider)) => Identity::Rider(rider),
        Person::Party(Party::Driver(driver)) => Identity::Driver(driver),
        Person::Staff(_) => Identity::Operator, // all roles of a subject share one entry
    };
    let scope = member_scope(app, holder).unwrap_or_else(|| call.scope());
    revoke(app, call, (who, scope), &holder.id).await
}

/// Stores a revocation. A cluster without keys has no tokens, and stores none.
async fn revoke(
    app: &App,
    call: &RequestContext,
    (who, scope): (Identity, Scope),
    subject: &str,
) -> Result<(), Refusal> {
    let Some(verifier) = &app.verifier else { return Ok(()) };
    let now = app.clock.wall();
    let until = now.plus_ms(verifier.token_lifetime_max_ms(who));
    let new = Revoked::one(revoked::holder_key(who, scope, subject), now, until);
    app.tenant_limits.admit_document(call.scope())?;
    app.documents.revoke(new, call.author(), call.scope(), app.clock.trusted()).await
}
