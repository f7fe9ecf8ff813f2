//! The sign-in endpoints for staff, who invite people and remove their devices.
//!
//! An invitation goes to a stored phone number. So no role but the operator may both change that
//! number and invite, or it could sign in as any person.

use super::SmsOutcome;
use super::lock_out::{lock_out, min_generation, valid_invitation};
use super::owner::{Details, LoginOwner};
use crate::App;
use crate::http::openapi;
use api::{Invitation, Login, Logins, NewInvitation};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use connectors::notifications::links::append_link;
use connectors::notifications::{Budget, Notification, Recipient, Service, TEXT_MAX};
use domain::logins::{INVITATION_TTL_MS, INVITATIONS_MAX, next_invitation_in_ms, was_invited};
use domain::notifications::Message;
use domain::people::profile::is_same_phone;
use http_server::access;
use http_server::access::{GATEWAY, OPERATOR, RIDER, SUPPORT};
use http_server::auth::Role;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::Scope;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::logins::{Digest, LoginsChange, Person};
use proto::record::people::party::Party;
use proto::record::{Driver, Phone};
use std::collections::BTreeMap;

/// The random bytes of a code.
const CODE_BYTES: usize = 16;

access!(invite: DISPATCHER, Filtered);
/// Invites a person to sign in on one device.
///
/// The node sends a link to the person's stored phone number. It is valid once, for a day, and
/// replaces their earlier invitation. So does a repeat of this request. A person gets at most five
/// invitations a day.
///
/// Dispatchers may invite riders and drivers. Only operators may invite staff or a rider with an
/// `external_id`, or read the link instead of sending it.
#[utoipa::path(
    post,
    path = "/v1/invitations",
    tag = "sign-in",
    request_body = NewInvitation,
    responses((status = 201, description = "The invitation", body = Invitation), openapi::Logins),
)]
pub(super) async fn invite(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<NewInvitation>,
) -> Reply {
    let NewInvitation { person, reveal } = sent.value;
    let holder: LoginOwner = person.parse().map_err(|why| Problem::bad_request("person", why))?;
    check_may_manage(&call, &holder)?;
    if app.http.verifier.as_ref().is_some_and(|verifier| !verifier.can_issue()) {
        let why = "cannot sign in, because --auth-keys has no shared secret to sign tokens; add one \
                   with `hansom token new-key`";
        return Err(Problem::bad_request("person", why));
    }
    let details = holder.details(&app, call.context()).await?;
    // Otherwise a dispatcher could register the subject of a future customer with their own number.
    if details.has_other_login {
        call.require_role(OPERATOR, "invite a rider who has an external_id")?;
    }
    let tenant = tenant_of(&app, holder.person);
    let phone = if reveal {
        None
    } else {
        Some(sms_recipient(&app, tenant.as_deref(), details.phone.clone())?)
    };
    app.http.rate_limits.admit_invitation(&call)?;

    let code = BASE64.encode(&app.rng.secret().0[..CODE_BYTES]);
    let change =
        LoginsChange::Invite { code: Digest::of(&code), by: call.token().map(|it| it.grant) };
    let generation = min_generation(&app, holder.token_holder(&app));
    match holder.change(&app, call.context(), change, generation).await {
        Err(no) if no.code == Code::RateLimited => {
            return Err(too_many_invitations(&app, &call, &holder).await);
        }
        stored => stored?,
    }
    let page = match details.role {
        Role::Rider => "ride",
        Role::Driver => "drive",
        Role::Operator
        | Role::Dispatcher
        | Role::Support
        | Role::Accountant
        | Role::Gateway
        | Role::Service
        | Role::Backup => "console",
    };
    let link = app.links.page_url(page, &format!("invite={}.{code}", holder.id));
    let sms = match phone {
        Some(phone) => Some(send(&app, &call, holder.person, phone, &details, &link).await?),
        None => None,
    };
    let expires_at_ms = app.clock.wall().plus_ms(INVITATION_TTL_MS).0;
    let invitation = Invitation {
        person: holder.id,
        expires_at_ms,
        link: reveal.then_some(link),
        is_sms_in_doubt: sms == Some(SmsOutcome::InDoubt),
    };
    Ok((StatusCode::CREATED, Json(invitation)).into_response())
}

/// Checks whether the caller may manage the logins of this person.
fn check_may_manage(call: &RequestContext, holder: &LoginOwner) -> Result<(), Problem> {
    if holder.is_staff() {
        Ok(call.require_role(OPERATOR, "manage the sign-in of staff")?)
    } else {
        Ok(())
    }
}

/// Checks whether the caller may give a person another phone number. The stored one may always be
/// repeated.
///
/// Only a rider who signs in elsewhere, and was never invited, changes their own. Otherwise the
/// thief of a phone would get the next invitation, and a rider could get the bookings that the desk
/// makes for that number's owner.
pub(crate) async fn check_phone_change(
    app: &App,
    call: &RequestContext,
    party: Party,
    change: &mut Option<Option<Phone>>,
) -> Result<(), Problem> {
    let action = "change the phone number to which invitations go; ask the office";
    let (Some(new), Err(refusal)) = (change.as_ref(), call.require_role(GATEWAY | SUPPORT, action))
    else {
        return Ok(());
    };
    let owner = LoginOwner::party(party);
    let Details { phone, has_other_login, .. } = owner.details(app, call.context()).await?;
    if is_same_phone(phone.as_ref(), new.as_ref()) {
        // Writing it again could undo a correction that support makes at this moment.
        *change = None;
        return Ok(());
    }
    if !has_other_login || was_invited(&owner.logins(app, call.context()).await?) {
        return Err(refusal.into());
    }
    // Dispatchers send invitations. If they also changed numbers, they could sign in as anyone.
    Ok(call.require_role(RIDER | GATEWAY | SUPPORT, "change a phone number; ask support")?)
}

/// Returns the calling code that the SMS service gives to a person's number if it has none.
pub(crate) fn calling_code(app: &App, party: Party) -> Option<u16> {
    app.channels.calling_code(tenant_of(app, Person::Party(party)).as_deref())
}

/// Returns the name of the tenant whose service sends an invitation. Staff get theirs from the
/// platform.
fn tenant_of(app: &App, person: Person) -> Option<String> {
    let Person::Party(party) = person else { return None };
    let tenants = app.documents.current().tenants();
    tenants.name(tenants.scope_of(party.slot())).map(str::to_owned)
}

fn sms_recipient(app: &App, tenant: Option<&str>, phone: Option<Phone>) -> Result<Phone, Problem> {
    let refused =
        |why| Problem::bad_request("person", format!("{why}; an operator can reveal the link"));
    if app.channels.has_for(tenant, Service::Sms) {
        phone.ok_or_else(|| refused("has no phone number"))
    } else {
        Err(refused("cannot get an SMS, because [channels] has no service for it"))
    }
}

async fn too_many_invitations(app: &App, call: &RequestContext, holder: &LoginOwner) -> Problem {
    let logins = holder.logins(app, call.context()).await.ok();
    let wait_ms =
        logins.map_or(INVITATION_TTL_MS, |it| next_invitation_in_ms(&it, app.clock.wall()));
    let detail = format!("this person has had {INVITATIONS_MAX} invitations within a day");
    let retry_after_ms = u32::try_from(wait_ms).ok();
    Refusal { retry_after_ms, ..Refusal::new(Code::RateLimited, detail) }.into()
}

/// Sends a link by SMS, once. A failure is no `RETRY`, because each repeat would use up an
/// invitation.
async fn send(
    app: &App,
    author: &RequestContext,
    person: Person,
    phone: Phone,
    details: &Details,
    link: &str,
) -> Result<SmsOutcome, Problem> {
    let current = app.documents.current();
    let scope = details.tenant.as_ref().and_then(|name| current.tenants().named(name));
    let firm = scope.unwrap_or(Scope::All);
    let mut words = current.sms(
        firm,
        details.city,
        details.locale.as_deref(),
        Message::Invitation,
        &BTreeMap::new(),
    );
    append_link(&mut words.text, link, TEXT_MAX);
    let until = app.clock.wall().plus_ms(INVITATION_TTL_MS);
    let budget = if let Person::Party(party) = person {
        Budget::Rides(party)
    } else {
        Budget::ThirdParties(author.holder())
    };
    let mut sms =
        Notification::new(Recipient::Phone(phone), budget, &words.language, words.text, until);
    sms.tenant = tenant_of(app, person);
    let key = format!("invitation/{:016x}", app.rng.random());
    super::send_sms(app, &key, &sms).await.map_err(|failed| {
        let why = format!("got no SMS, and their earlier invitation has ended: {failed}");
        Problem::bad_request("person", why)
    })
}

access!(logins: DISPATCHER | SUPPORT, Filtered);
/// Returns where a person is signed in.
///
/// For operators. Dispatchers and support may read those of riders and drivers.
#[utoipa::path(
    get,
    path = "/v1/logins/{person}",
    tag = "sign-in",
    params(("person" = String, Path, description = "The id of a rider, driver or member of staff")),
    responses((status = 200, description = "The devices", body = Logins), openapi::Logins),
)]
pub(super) async fn logins(
    State(app): State<App>,
    call: RequestContext,
    Id(holder): Id<LoginOwner>,
) -> Reply {
    check_may_manage(&call, &holder)?;
    holder.details(&app, call.context()).await?;
    let logins = holder.logins(&app, call.context()).await?;
    let mut devices = Vec::new();
    for device in &logins.devices {
        if holder.is_member_since(&app, device.invited_at)? {
            devices.push(Login { signed_in_at_ms: device.signed_in_at.0 });
        }
    }
    let invited_at = valid_invitation(&app, &logins)?;
    let invited_until_ms = invited_at.map(|at| at.plus_ms(INVITATION_TTL_MS).0);
    let logins = Logins { devices, invited_until_ms };
    let shown = match holder.person {
        Person::Party(party) => call.reader().show_to_owner(party, logins)?,
        Person::Staff(_) => call.reader().show_to_operator(logins)?,
    };
    Ok(Json(shown).into_response())
}

access!(remove_logins: SUPPORT, Filtered);
/// Locks a person out: ends their devices, tokens, tracking links and invitations.
///
/// For operators. Support may remove those of riders and drivers. The person needs a new
/// invitation. See `POST /v1/revocations` for what happens to the tokens. A thief may have changed
/// the mail address and the emergency contacts, so check those with the person.
#[utoipa::path(
    delete,
    path = "/v1/logins/{person}",
    tag = "sign-in",
    params(("person" = String, Path, description = "The id of a rider, driver or member of staff")),
    responses((status = 204, description = "The person has no device"), openapi::RemoveLogins),
)]
pub(super) async fn remove_logins(
    State(app): State<App>,
    call: RequestContext,
    Id(holder): Id<LoginOwner>,
) -> Reply {
    check_may_manage(&call, &holder)?;
    lock_out(&app, &call, &holder).await?;
    if let Person::Party(Party::Driver(driver)) = holder.person {
        let off_duty = Command::SetDuty { driver, online: false };
        let ended = app.router.submit::<Driver>(off_duty, None, call.context()).await.result;
        // A driver with a job stays on duty until their silence ends that.
        if let Some(refusal) = ended.err().filter(|it| it.code.retryable()) {
            return Err(refusal.into());
        }
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}
