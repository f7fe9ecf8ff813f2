//! Sign-up by mobile number. A stranger names a number, which gets a link by SMS. The person who
//! opens the link has that phone, and becomes a rider.
//!
//! The link is sealed, and is not stored. So requesting one reads and changes no record: it cannot
//! reveal whether a number is known, replace a person's invitation, or fill the disk. Only its
//! redemption looks for the number.

use super::SmsOutcome;
use super::lock_out::min_generation;
use super::owner::LoginOwner;
use super::tokens::{AnonymousRequest, check_secret};
use crate::App;
use crate::city_views::seller;
use crate::http::openapi;
use crate::scan::unread;
use api::input::Check;
use api::{NewSignUp, SignUpInfo, SignUpRedemption, SignUpRequested, SignedUp};
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use connectors::notifications::links::append_link;
use connectors::notifications::phone_numbers::InternationalNumber;
use connectors::notifications::{Budget, Notification, Recipient, TEXT_MAX};
use domain::logins::SIGN_UP_TTL_MS;
use domain::logins::sign_up::{Answers, Choice, choose_rider};
use domain::notifications::Message;
use http_server::access;
use http_server::extractors::{JsonBody, QueryParams};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::record::command::{Command, RiderChanges};
use proto::record::logins::{Digest, LoginsChange};
use proto::record::notifications::{Contact, ContactsChange};
use proto::record::people::party::Party;
use proto::record::{CityId, Phone, Profile};
use proto::rpc::{Context, GetReach, Submit};
use proto::{RiderId, Scope, Tenancy};
use serde::Deserialize;
use services::links::SignUpLink;
use std::collections::BTreeMap;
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
    /// Returns the firm of a city, or else of the first. In a cluster with tenants, the first may
    /// be another firm's.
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

    /// Returns the phone's preferred language among those of the city. The page's own language
    /// would not do, because messages exist in more languages than pages.
    fn language(&self, app: &App, headers: &HeaderMap) -> Option<String> {
        let accepted = headers.get(header::ACCEPT_LANGUAGE)?.to_str().ok()?;
        app.documents.current().city_language(self.city, accepted)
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
    let firm = Firm::of(&app, city_id)?;
    let cities = app.documents.current().cities();
    let is_open = firm.as_ref().is_some_and(|firm| firm.is_open(&app));
    let seller = firm.and_then(|firm| cities.seller(firm.city)).map(seller);
    Ok(Json(SignUpInfo { is_open, seller }).into_response())
}

access!(request_link: signed);
/// Sends a link to a mobile number, with which its owner signs up as a rider.
///
/// The link works once, within 15 minutes. The response is the same for a known and an unknown
/// number. A number gets three links in an hour, and an address can request ten. `FORBIDDEN` means
/// that the firm takes no sign-ups, or that its SMS service is down.
#[utoipa::path(
    post,
    path = "/v1/sign-up",
    operation_id = "request_sign_up",
    tag = "sign-in",
    security(()),
    request_body = NewSignUp,
    responses((status = 202, description = "The link is on its way", body = SignUpRequested), openapi::Operations),
)]
pub(super) async fn request_link(
    State(app): State<App>,
    request: AnonymousRequest,
    headers: HeaderMap,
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
    let phone = Phone(admitted?.to_string());
    let at = app.clock.wall();
    let link = SignUpLink { phone: phone.clone(), city: firm.city, at, nonce: app.rng.random() };
    let language = firm.language(&app, &headers);
    let mut words = app.documents.current().sms(
        firm.scope,
        Some(firm.city),
        language.as_deref(),
        Message::SignUp,
        &BTreeMap::new(),
    );
    append_link(&mut words.text, &app.links.sign_up(&link), TEXT_MAX);
    let recipient = Recipient::Phone(phone);
    let until = at.plus_ms(SIGN_UP_TTL_MS);
    let sms = Notification::new(recipient, Budget::SignUp, &words.language, words.text, until);
    let sms = Notification { tenant: firm.tenant, ..sms };
    let key = format!("sign-up/{:016x}", app.rng.random());
    let sent = super::send_sms(&app, &key, &sms).await;
    let outcome = if sent == Ok(SmsOutcome::Accepted) { "sent" } else { "failed" };
    app.metrics.notification("sign_up", outcome);
    let sent = sent.map_err(|error| {
        tracing::warn!(%error, "failed to send sign-up link");
        if error.is_retryable() {
            // Not `RETRY`, because apps repeat that at once, and a number has only three links.
            let why = "the SMS service does not work just now; try later, or call the office";
            return Refusal::new(Code::Forbidden, why).into();
        }
        Problem::bad_request("phone", "got no SMS; check the number, or call the office")
    })?;
    let requested = SignUpRequested { is_sms_in_doubt: sent == SmsOutcome::InDoubt };
    Ok((StatusCode::ACCEPTED, Json(requested)).into_response())
}

access!(redeem: signed);
/// Redeems the link of a sign-up, and adds a device to a rider.
///
/// The device must store its secret before, because only a repeat with the same secret succeeds. It
/// then exchanges that secret at `POST /v1/tokens`.
///
/// Numbers get new holders, so a `name` alone opens nothing. The link opens a rider with a saved
/// card if the first name and `card_last4` match, and a recent caller who has no login, card,
/// wallet or unpaid bill. Such a caller sees only their open bookings and later ones, and their
/// mail address and emergency contacts are removed.
///
/// `is_new` skips the first match. The rider's other devices are signed out. After a 409, the link
/// stays valid for another try.
///
/// `FORBIDDEN` means that the person must call the office: the number has a ban, has had five wrong
/// answers today, or has a debt or an active rider that the person has not identified as theirs. A
/// used, expired or invented link gets `UNAUTHENTICATED`.
#[utoipa::path(
    post,
    path = "/v1/sign-up/redeem",
    operation_id = "redeem_sign_up",
    tag = "sign-in",
    security(()),
    request_body = SignUpRedemption,
    responses((status = 201, description = "The rider", body = SignedUp), openapi::RedeemSignUp),
)]
pub(super) async fn redeem(
    State(app): State<App>,
    request: AnonymousRequest,
    headers: HeaderMap,
    sent: JsonBody<SignUpRedemption>,
) -> Reply {
    let SignUpRedemption { code, secret, name, card_last4, is_new } = sent.value;
    let now = app.clock.wall();
    let Some(link) = app.links.open_sign_up(&code).filter(|it| now.since(it.at) < SIGN_UP_TTL_MS)
    else {
        request.admit_stranger()?;
        return Err(invalid_link().into());
    };
    check_secret(&secret)?;
    let name = name.check("name")?;
    let card_last4 = card_last4.check("card_last4")?.map(|digits| digits.to_string());
    // Each redemption asks all partitions for the number.
    app.links.admit_redemption(&link)?;
    let firm =
        Firm::of(&app, Some(link.city.0))?.filter(|it| it.is_open(&app)).ok_or_else(closed)?;
    let context = Context { scope: firm.scope, ..request.context };
    let secret = Digest::of(&secret);
    let answers = Answers { name: &name, card_last4: card_last4.as_deref(), is_new };
    let language = firm.language(&app, &headers);
    let redemption = Redemption { app: &app, context, link: &link, secret, language };
    let owner = LoginOwner::party(Party::Rider(redemption.prepare_rider(&firm, answers).await?));
    // This uses up the link. It comes last, so that a retry completes the steps before it.
    let change = LoginsChange::SignUp { link_at: link.at, secret };
    let added = owner.change(&app, context, change, min_generation(&app, owner.person)).await;
    added.map_err(|refusal| if refusal.code.retryable() { refusal } else { invalid_link() })?;
    let signed_up = SignedUp { person: owner.id };
    Ok((StatusCode::CREATED, Json(signed_up)).into_response())
}

fn invalid_link() -> Refusal {
    Refusal::new(Code::Unauthenticated, "this link is used or has expired; request a new one")
}

fn call_the_office() -> Refusal {
    Refusal::new(Code::Forbidden, "this number cannot sign up here; call the office")
}

/// One attempt of a device to redeem a link.
struct Redemption<'a> {
    app: &'a App,
    context: Context,
    link: &'a SignUpLink,
    secret: Digest,
    language: Option<String>,
}

impl Redemption<'_> {
    /// Finds or registers the rider who gets the device. Each of its steps can be repeated.
    async fn prepare_rider(&self, firm: &Firm, answers: Answers<'_>) -> Result<RiderId, Refusal> {
        let Self { app, context, link, .. } = *self;
        let home = app.channels.calling_code(firm.tenant.as_deref());
        let number = InternationalNumber::parse(&link.phone.0, None).ok_or_else(invalid_link)?;
        let known = app.riders_by_phone(context, &number, home).await?;
        // The rider who has used this link, or a later one, decides whether the request is a
        // repeat.
        let used = known.riders.iter().find(|(_, logins)| logins.sign_up_link_at >= Some(link.at));
        if let Some((rider, _)) = used {
            return Ok(rider.id);
        }
        // A backup region has copies of the riders, but knows neither their rides nor their debts.
        let is_backup = app.documents.current().check_serves_city(link.city).is_err();
        if known.has_more || is_backup && !known.riders.is_empty() {
            return Err(call_the_office());
        }
        if known.is_partial {
            return Err(unread(Code::Retry.into()));
        }
        let choice = choose_rider(&known.riders, answers, app.clock.wall());
        let choice = app.links.failed_sign_ups.lock().limit(
            firm.scope,
            &link.phone,
            choice,
            app.clock.mono(),
        );
        let name = answers.name.to_owned();
        match choice {
            Choice::Open(rider) => self.remove_other_devices(rider).await.map(|()| rider),
            Choice::OpenCaller(rider) => {
                // A language that the office has noted is better than the setting of a phone.
                let has_language = known
                    .riders
                    .iter()
                    .any(|(it, _)| it.id == rider && it.profile.locale.is_some());
                app.cluster_info.require_level(Level::FOURTH)?;
                // The phone is their only proof, so nothing that the caller has left opens to them.
                let change = Box::new(ContactsChange::SetContact(Contact::default()));
                self.submit(Command::ChangeContacts { party: Party::Rider(rider), change }).await?;
                let changes = RiderChanges {
                    hides_history: Some(true),
                    name: Some(name),
                    locale: self.language.clone().filter(|_| !has_language).map(Some),
                    ..RiderChanges::default()
                };
                self.submit(Command::ChangeRider { rider, changes }).await?;
                self.remove_other_devices(rider).await.map(|()| rider)
            }
            Choice::Register { previous_holders } => self.register(name, previous_holders).await,
            Choice::AskForDigits | Choice::WrongDigits => Err(Code::CardDigitsRequired.into()),
            Choice::WrongName => Err(Code::NameMismatch.into()),
            Choice::ReferToOffice => Err(call_the_office()),
        }
    }

    async fn register(
        &self,
        name: String,
        previous_holders: Vec<RiderId>,
    ) -> Result<RiderId, Refusal> {
        self.app.disk_reserve.check()?;
        // The id follows from the link, so that a retry finds the same new rider.
        let new = RiderId::from_raw(self.context.scope.place(self.link.nonce));
        // This also locks them out. Strangers must not fill the document `revoked`, so the lock-out
        // is not published there, and the gate checks the device instead.
        for rider in previous_holders.into_iter().filter(|rider| *rider != new) {
            let changes = RiderChanges { phone: Some(None), ..RiderChanges::default() };
            self.submit(Command::ChangeRider { rider, changes }).await?;
        }
        let profile = Profile {
            phone: Some(self.link.phone.clone()),
            locale: self.language.clone(),
            ..Profile::default()
        };
        self.submit(Command::RegisterRider {
            rider: new,
            brought: None,
            external_id: None,
            name,
            profile,
        })
        .await?;
        Ok(new)
    }

    /// Signs a rider's devices out and ends their pushes, so that namesakes cannot go on sharing a
    /// record. A lock-out would do both, but would also bar all later sign-ups.
    async fn remove_other_devices(&self, rider: RiderId) -> Result<(), Refusal> {
        let Self { app, context, link, secret, .. } = *self;
        let party = Party::Rider(rider);
        let owner = LoginOwner::party(party);
        let logins = owner.logins(app, context).await?;
        if logins.sign_up_link_at >= Some(link.at) {
            return Ok(()); // A concurrent request has used the link.
        }
        for device in logins.devices.iter().filter(|device| device.secret != secret) {
            owner
                .change(app, context, LoginsChange::SignOut { secret: device.secret }, None)
                .await?;
        }
        for device in app.router.send(GetReach { party }, context).await.result?.contacts.devices {
            let change = Box::new(ContactsChange::RemoveDevice { id: device.id, token: None });
            self.submit(Command::ChangeContacts { party, change }).await?;
        }
        Ok(())
    }

    async fn submit(&self, command: Command) -> Result<(), Refusal> {
        let request = Submit { command: Box::new(command), idempotency: None };
        self.app.router.send(request, self.context).await.result.map(drop).map_err(unread)
    }
}
