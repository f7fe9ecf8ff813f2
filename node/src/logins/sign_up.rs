//! Sign-up by mobile number. A stranger names a number, which gets a link by SMS. The person who opens the link has that
//! phone, and becomes a rider.
//!
//! The link is sealed, and is not stored. So requesting one reads and changes no record: it cannot reveal whether a
//! number is known, replace a person's invitation, or fill the disk. Only its redemption looks for the number.

use super::lock_out::min_generation;
use super::owner::LoginOwner;
use super::tokens::{AnonymousRequest, check_secret};
use crate::App;
use crate::city_views::seller;
use crate::http::openapi;
use crate::links::SignUpLink;
use actors::deps::Context;
use api::input::Check;
use api::{Empty, NewSignUp, SignUpInfo, SignUpRedemption, SignedUp};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use connectors::notifications::links::append_link;
use connectors::notifications::phone_numbers::InternationalNumber;
use connectors::notifications::{Budget, Channel as _, Failed, Notification, Recipient, TEXT_MAX};
use domain::logins::{KnownRider, SIGN_UP_TTL_MS, known_rider};
use domain::notifications::Message;
use forwarding::router::scan::{RidersByPhone, unread};
use http_server::access;
use http_server::extractors::{JsonBody, QueryParams};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::logins::{Digest, Logins, LoginsChange};
use proto::record::people::party::Party;
use proto::record::{CityId, Phone, Profile, Rider};
use proto::rpc::Submit;
use proto::{RiderId, Scope, Tenancy, WallMs};
use serde::Deserialize;
use std::collections::BTreeMap;
use tokio::time::timeout;
use utoipa::IntoParams;

/// The switch that turns sign-up off on all nodes.
const KILL_SWITCH: &str = "sign-up";

/// The firm that a stranger wants to join.
struct Firm {
    city: CityId,
    scope: Scope,
    tenant: Option<String>,
}

impl Firm {
    /// Returns the firm of a city, or else of the first. In a cluster with tenants, the first may be another firm's.
    fn of(app: &App, city_id: Option<u16>) -> Result<Option<Self>, Refusal> {
        app.documents.ready()?;
        let current = app.documents.current();
        let cities = current.cities();
        let first =
            || cities.ids(Scope::All).first().copied().filter(|_| app.tenancy == Tenancy::Single);
        let city = city_id.map(CityId).or_else(first).filter(|it| cities.has(Scope::All, *it));
        Ok(city.map(|city| {
            let scope = cities.scope(city);
            Self { city, scope, tenant: current.tenants().name(scope).map(str::to_owned) }
        }))
    }

    fn is_open(&self, app: &App) -> bool {
        app.channels.takes_sign_ups(self.tenant.as_deref())
            && !app.documents.current().is_off(KILL_SWITCH)
            && app.http.verifier.as_ref().is_none_or(|verifier| verifier.can_issue())
    }
}

fn closed() -> Refusal {
    Refusal::new(Code::Forbidden, "this firm takes no sign-ups; ask its office for an invitation")
}

/// The firm to return.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct FirmQuery {
    /// A city of the firm. It is needed only in a cluster with tenants.
    city_id: Option<u16>,
}

access!(info: public, sheddable);
/// Returns the name and phone number of a firm, and whether riders can sign up.
#[utoipa::path(
    get,
    path = "/v1/sign-up",
    operation_id = "sign_up_info",
    tag = "sign-in",
    security(()),
    params(FirmQuery),
    responses((status = 200, description = "The firm", body = SignUpInfo), openapi::Operations),
)]
pub(super) async fn info(
    State(app): State<App>,
    QueryParams(FirmQuery { city_id }): QueryParams<FirmQuery>,
) -> Reply {
    let (firm, cities) = (Firm::of(&app, city_id)?, app.documents.current().cities());
    let is_open = firm.as_ref().is_some_and(|firm| firm.is_open(&app));
    let seller = firm.and_then(|firm| cities.seller(firm.city)).map(seller);
    Ok(Json(SignUpInfo { is_open, seller }).into_response())
}

access!(request_link: signed);
/// Sends a link to a mobile number, with which its owner signs up as a rider.
///
/// The link works once, within 15 minutes. The response is the same for a known and an unknown number. A number gets
/// three links in an hour, and an address can request ten. `FORBIDDEN` means that the firm takes no sign-ups.
#[utoipa::path(
    post,
    path = "/v1/sign-up",
    operation_id = "request_sign_up",
    tag = "sign-in",
    security(()),
    request_body = NewSignUp,
    responses((status = 202, description = "The link is on its way", body = Empty), openapi::Operations),
)]
pub(super) async fn request_link(
    State(app): State<App>,
    request: AnonymousRequest,
    sent: JsonBody<NewSignUp>,
) -> Reply {
    request.admit_stranger()?;
    let phone = sent.value.phone.check("phone")?;
    let firm =
        Firm::of(&app, sent.value.city_id)?.filter(|it| it.is_open(&app)).ok_or_else(closed)?;
    let admitted =
        app.channels.admit_sign_up(firm.tenant.as_deref(), &phone, request.source.holder());
    if admitted.as_ref().is_err_and(|refusal| refusal.code == Code::RateLimited) {
        app.metrics.notification("sign_up", "dropped");
    }
    let (phone, at) = (Phone(admitted?.to_string()), app.clock.wall());
    let link = SignUpLink { phone: phone.clone(), city: firm.city, at, nonce: app.rng.random() };
    let sender = (firm.scope, Some(firm.city));
    let mut words = app.documents.current().sms(sender, None, Message::SignUp, &BTreeMap::new());
    append_link(&mut words.text, &app.links.sign_up(&link), TEXT_MAX);
    let (recipient, until) = (Recipient::Phone(phone), at.plus_ms(SIGN_UP_TTL_MS));
    let sms = Notification::new(recipient, Budget::SignUp, &words.language, words.text, until);
    let sms = Notification { tenant: firm.tenant, ..sms };
    let key = format!("sign-up/{:016x}", app.rng.random());
    match timeout(super::SMS_TIMEOUT, app.channels.deliver(&key, &sms)).await {
        // Without a response, the service may have sent it.
        Ok(Ok(_) | Err(Failed::NoResponse(_))) | Err(_) => {
            app.metrics.notification("sign_up", "sent")
        }
        Ok(Err(error)) => {
            app.metrics.notification("sign_up", "failed");
            tracing::warn!(%error, "failed to send sign-up link");
            return Err(Problem::bad_request(
                "phone",
                "got no SMS; check the number, or call the office",
            ));
        }
    }
    Ok((StatusCode::ACCEPTED, Json(Empty {})).into_response())
}

access!(redeem: signed);
/// Redeems the link of a sign-up, and adds a device to a rider.
///
/// The device must store its secret before, because only a repeat with the same secret succeeds. It then exchanges
/// that secret at `POST /v1/tokens`.
///
/// Numbers get new owners. So the link opens a known rider only if they rode, booked or signed up with that number within 30 days,
/// and have no card, wallet, account, `external_id` or lock-out. Otherwise it registers a new rider. If a rider with this number has a ban or a
/// debt, the response is `FORBIDDEN`. A used, expired or invented link gets `UNAUTHENTICATED`.
#[utoipa::path(
    post,
    path = "/v1/sign-up/redeem",
    operation_id = "redeem_sign_up",
    tag = "sign-in",
    security(()),
    request_body = SignUpRedemption,
    responses((status = 201, description = "The rider", body = SignedUp), openapi::Operations),
)]
pub(super) async fn redeem(
    State(app): State<App>,
    request: AnonymousRequest,
    sent: JsonBody<SignUpRedemption>,
) -> Reply {
    let SignUpRedemption { code, secret, name } = sent.value;
    let invalid = || {
        Refusal::new(Code::Unauthenticated, "this link is used or has expired; request a new one")
    };
    let now = app.clock.wall();
    let Some(link) = app.links.open_sign_up(&code).filter(|it| now.since(it.at) < SIGN_UP_TTL_MS)
    else {
        request.admit_stranger()?;
        return Err(invalid().into());
    };
    check_secret(&secret)?;
    let name = name.check("name")?;
    // Each redemption searches all riders.
    app.links.admit_redemption(&link)?;
    let firm =
        Firm::of(&app, Some(link.city.0))?.filter(|it| it.is_open(&app)).ok_or_else(closed)?;
    let context = Context { scope: firm.scope, ..request.context };
    let home = app.channels.calling_code(firm.tenant.as_deref());
    let number = InternationalNumber::parse(&link.phone.0, None).ok_or_else(invalid)?;
    let known = app.router.riders_by_phone(context, &number, home).await?;
    // The id follows from the link, so that a repeat finds the same new rider.
    let new = RiderId::from_raw(firm.scope.place(link.nonce));
    let rider = choose_rider(&known, link.at, now)?.unwrap_or(new);
    if rider == new && known.riders.iter().all(|(it, _)| it.id != new) {
        app.disk_reserve.check()?;
        let profile = Profile { phone: Some(link.phone), ..Profile::default() };
        let command = Box::new(Command::RegisterRider { rider, external_id: None, name, profile });
        app.router
            .send(Submit { command, idempotency: None }, context)
            .await
            .result
            .map_err(unread)?;
    }
    let owner = LoginOwner::party(Party::Rider(rider));
    let change = LoginsChange::SignUp { link_at: link.at, secret: Digest::of(&secret) };
    let added = owner.change(&app, context, change, min_generation(&app, owner.person)).await;
    added.map_err(|refusal| if refusal.code.retryable() { refusal } else { invalid() })?;
    let has_earlier_record = rider == new && known.riders.iter().any(|(it, _)| it.id != new);
    Ok((StatusCode::CREATED, Json(SignedUp { person: owner.id, has_earlier_record }))
        .into_response())
}

/// Returns the known rider whom a link opens, or `None` if it makes a new one.
fn choose_rider(
    known: &RidersByPhone,
    link_at: WallMs,
    now: WallMs,
) -> Result<Option<RiderId>, Refusal> {
    // The rider who has used this link, or a later one, decides whether the request is a repeat.
    if let Some((rider, _)) =
        known.riders.iter().find(|(_, it)| it.sign_up_link_at >= Some(link_at))
    {
        return Ok(Some(rider.id));
    }
    let is = |wanted| {
        move |(rider, logins): &&(Rider, Logins)| known_rider(rider, logins, now) == wanted
    };
    if known.has_more || known.riders.iter().any(|it| is(KnownRider::ReferToOffice)(&it)) {
        return Err(Refusal::new(
            Code::Forbidden,
            "this number cannot sign up here; call the office",
        ));
    }
    if known.is_partial {
        return Err(unread(Code::Retry.into()));
    }
    let open = known.riders.iter().filter(is(KnownRider::Open)).map(|(rider, _)| rider);
    Ok(open.max_by_key(|rider| rider.last_trip.map(|last| last.trip.created_at())).map(|it| it.id))
}
