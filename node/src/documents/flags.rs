//! Feature flags for apps, over the OpenFeature Remote Evaluation Protocol (OFREP) 0.3. The client
//! libraries of OpenFeature read them.
//!
//! Invalid requests and unknown flags get the errors of that protocol, others problem+json.

use crate::App;
use crate::http::openapi;
use crate::input::{place, ride};
use api::{
    EvaluatedFlag, EvaluatedFlags, FlagContext, FlagError, FlagFailure, FlagReason, FlagRequest,
    FlagResult,
};
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use domain::policy::flags::{Evaluation, Flags, Missing, Reason};
use domain::policy::rulebook::Rulebook;
use domain::policy::rules::RuleInput;
use http_server::access;
use http_server::etag;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::{Problem, status};
use http_server::response::{Json, Reply};
use proto::record::people::party::Party;
use proto::{DriverId, RiderId};

access!(flags: RIDER | DRIVER | GATEWAY, Filtered, any_device);
/// Returns the values of all flags for a person and a place.
///
/// Send the `ETag` of the last response as `If-None-Match`. The response is 304 if nothing has
/// changed.
#[utoipa::path(
    post,
    path = "/ofrep/v1/evaluate/flags",
    tag = "apps",
    params(openapi::PartyHeaders),
    request_body = FlagRequest,
    responses(
        (status = 200, description = "The flags", body = EvaluatedFlags),
        (status = 304, description = "Nothing has changed"),
        (status = 400, description = "The request is invalid", body = FlagFailure),
        openapi::EvaluateFlags,
    ),
)]
pub(crate) async fn flags(
    State(app): State<App>,
    call: Result<RequestContext, Problem>,
    headers: HeaderMap,
    sent: Result<JsonBody<FlagRequest>, Problem>,
) -> Reply {
    let book = app.documents.current().policy.load_full();
    match subject_of(&app, &book, call, sent) {
        Ok((subject, person)) => {
            etag::conditional_json(&headers, &evaluate_all(book.flags(), &subject, person))
        }
        Err(problem) => invalid_request(None, problem),
    }
}

access!(flag: RIDER | DRIVER | GATEWAY, Filtered, any_device);
/// Returns the value of a flag for a person and a place.
#[utoipa::path(
    post,
    path = "/ofrep/v1/evaluate/flags/{key}",
    tag = "apps",
    params(("key" = String, Path), openapi::PartyHeaders),
    request_body = FlagRequest,
    responses(
        (status = 200, description = "The flag", body = EvaluatedFlag),
        (status = 400, description = "The request is invalid", body = FlagFailure),
        (status = 404, description = "No flag has this key", body = FlagFailure),
        openapi::EvaluateFlags,
    ),
)]
pub(crate) async fn flag(
    State(app): State<App>,
    call: Result<RequestContext, Problem>,
    Id(key): Id<String>,
    sent: Result<JsonBody<FlagRequest>, Problem>,
) -> Reply {
    let book = app.documents.current().policy.load_full();
    let (subject, person) = match subject_of(&app, &book, call, sent) {
        Ok(requested) => requested,
        Err(problem) => return invalid_request(Some(key), problem),
    };
    let Some(response) = book.flags().evaluate(&key, &subject, person) else {
        let error_details = format!("there is no flag {key}");
        let error_code = FlagError::FlagNotFound;
        let failure = FlagFailure { key: Some(key), error_code, error_details };
        return Ok((StatusCode::NOT_FOUND, Json(failure)).into_response());
    };
    let result = result(&key, response);
    let status = match result {
        FlagResult::Value(_) => StatusCode::OK,
        FlagResult::Failure(_) => StatusCode::BAD_REQUEST,
    };
    Ok((status, Json(result)).into_response())
}

/// Returns what the rules test, and the hash of the person's id.
fn subject_of(
    app: &App,
    book: &Rulebook,
    call: Result<RequestContext, Problem>,
    sent: Result<JsonBody<FlagRequest>, Problem>,
) -> Result<(RuleInput, Option<u64>), Problem> {
    let call = call?;
    let party = call.party();
    let FlagRequest { context } = sent?.value;
    let FlagContext { targeting_key, lat, lng, vehicle_type, tier, capabilities } = context;
    let pickup = match (lat, lng) {
        (Some(lat), Some(lng)) => Some(place::point("context.lat, lng", lat, lng)?),
        (None, None) => None,
        (..) => {
            return Err(Problem::bad_request("context.lat, lng", "must both be there, or neither"));
        }
    };
    let city = pickup.and_then(|place| book.cities().at(call.scope(), place));
    let subject = RuleInput {
        kind: vehicle_type,
        tier: ride::tier(tier)?,
        pickup,
        capabilities: ride::capabilities("context.capabilities", &capabilities)?,
        ..book.subject_at(city, app.clock.wall())
    };
    let person = match party {
        Ok(Party::Rider(rider)) => Some(rider.to_raw()),
        Ok(Party::Driver(driver)) => Some(driver.to_raw()),
        Err(_) => targeting_key.filter(|key| !key.is_empty()).map(|key| person_hash(&key)),
    };
    Ok((subject, person))
}

/// Returns the hash of a person's id. A rider has the same one by id, `external_id` and token.
fn person_hash(key: &str) -> u64 {
    let rider = key.parse::<RiderId>().map(RiderId::to_raw);
    let known = rider.or_else(|_| key.parse::<DriverId>().map(DriverId::to_raw));
    known.unwrap_or_else(|_| RiderId::of_name(key).to_raw())
}

/// Returns the values of all flags.
pub(crate) fn evaluate_all(
    flags: &Flags,
    subject: &RuleInput,
    person: Option<u64>,
) -> EvaluatedFlags {
    let one = |key: &str| Some(result(key, flags.evaluate(key, subject, person)?));
    EvaluatedFlags { flags: flags.keys().filter_map(one).collect() }
}

fn result(key: &str, response: Result<Evaluation<'_>, Missing>) -> FlagResult {
    let key = key.to_owned();
    match response {
        Ok(Evaluation { variant, value, reason }) => FlagResult::Value(EvaluatedFlag {
            key,
            value: value.clone(),
            variant: variant.to_owned(),
            reason: match reason {
                Reason::Static => FlagReason::Static,
                Reason::Targeted => FlagReason::TargetingMatch,
                Reason::Split => FlagReason::Split,
                Reason::Disabled => FlagReason::Disabled,
            },
        }),
        Err(missing) => FlagResult::Failure(FlagFailure {
            key: Some(key),
            error_code: match missing {
                Missing::Person => FlagError::TargetingKeyMissing,
                Missing::City => FlagError::InvalidContext,
            },
            error_details: missing.to_string(),
        }),
    }
}

/// Returns the error of the protocol for an invalid request. Other problems stay as they are.
fn invalid_request(key: Option<String>, problem: Problem) -> Reply {
    if status(problem.refusal.code) != StatusCode::BAD_REQUEST {
        return Err(problem);
    }
    let error_details = problem.refusal.detail;
    let failure = FlagFailure { key, error_code: FlagError::InvalidContext, error_details };
    Ok((StatusCode::BAD_REQUEST, Json(failure)).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::collections::BTreeMap;

    #[test]
    fn a_person_has_one_hash_by_each_of_their_ids() {
        let rider = RiderId::of_name("auth0|5f7c8e");
        assert_eq!(person_hash("auth0|5f7c8e"), rider.to_raw());
        assert_eq!(person_hash(&rider.to_string()), rider.to_raw());
        assert_eq!(person_hash(&DriverId::from_raw(7).to_string()), 7);
    }

    #[test]
    fn responses_have_the_shapes_of_the_protocol() {
        let flag = |rules| {
            let flag = json!({
                "variants": { "on": true, "off": false }, "default": "off", "owner": "chat",
                "expires": "2999-12-31", "rules": rules,
            });
            serde_json::from_value(flag).unwrap()
        };
        let flags = Flags::new(BTreeMap::from([
            ("chat".to_owned(), flag(json!([{ "variant": "on" }]))),
            ("new-map".to_owned(), flag(json!([{ "share_pct": { "on": 50 } }]))),
        ]))
        .unwrap();
        let book = Rulebook::from(domain::policy::Policy::default());
        let subject = book.subject_at(None, proto::WallMs(0));
        let response = serde_json::to_value(evaluate_all(&flags, &subject, None)).unwrap();
        let details = "this flag depends on the person, and no person is named";
        let expected = json!({ "flags": [
            { "key": "chat", "value": true, "variant": "on", "reason": "TARGETING_MATCH" },
            { "key": "new-map", "errorCode": "TARGETING_KEY_MISSING", "errorDetails": details },
        ] });
        assert_eq!(response, expected);
    }
}
