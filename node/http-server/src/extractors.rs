//! Extractors for handlers: the caller, the idempotency key, the trace id, the id in the path, the
//! query and the body.

use super::access::OPERATOR;
use super::fields;
use super::principal::Principal;
use super::problem::Problem;
use super::reader::Reader;
use super::request_trace::Trace;
use super::state::HttpState;
use crate::auth::Identity;
use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, header};
use futures_util::StreamExt;
use proto::code::{Code, Refusal};
use proto::envelope::Subject;
use proto::record::Key;
use proto::record::command::{DRIVER_KEY_BIT, Idempotency};
use proto::record::people::party::Party;
use proto::rpc::Context;
use proto::rpc::scope::check_visible;
use proto::slot::frozen_hash;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fmt::Display;
use std::ops::Deref;
use std::str::FromStr;

/// How long a handler waits for the owner, in milliseconds. This is long for a reply from memory
/// and one disk sync. It is also short enough for clients on the wrong side of a network partition:
/// they get an error within a second and a half, and can try several nodes within five.
pub const REQUEST_TIMEOUT_MS: u32 = 1_000;
/// The longest idempotency key, in bytes.
const IDEMPOTENCY_KEY_LEN_MAX: usize = 255;
/// How many bytes beyond the size limit are read, only to be able to send the error. The connection
/// of a larger body is closed.
const DRAIN_BYTES_MAX: usize = 16 << 20;

/// A request's principal, to which it dereferences, with its trace id and its idempotency key.
#[derive(Debug)]
pub struct RequestContext {
    trace: u128,
    method: Method,
    path: String,
    key: Option<u64>,
    if_match: Option<HeaderValue>,
    wants_backup: bool,
    principal: Principal,
    reader: Reader,
}

impl Deref for RequestContext {
    type Target = Principal;
    fn deref(&self) -> &Principal {
        &self.principal
    }
}

impl RequestContext {
    /// Returns the context of a request that did not come over HTTP. `key` is its idempotency key.
    pub fn new(http: &HttpState, principal: Principal, Trace(trace): Trace, key: &str) -> Self {
        let key = Some(frozen_hash(key.as_bytes()));
        let reader = Reader::new(principal.identity(), http.clock.wall());
        let method = Method::POST;
        let path = String::new();
        Self { trace, method, path, key, if_match: None, wants_backup: false, reader, principal }
    }
    /// Returns the context with which this request is sent to owners.
    pub fn context(&self) -> Context {
        let subject = match self.identity().party() {
            Some(Party::Driver(driver)) => Subject::Driver(driver),
            Some(Party::Rider(rider)) => Subject::Rider(rider),
            None => Subject::Anonymous,
        };
        Context { trace: self.trace, subject, deadline_ms: REQUEST_TIMEOUT_MS, scope: self.scope() }
    }
    /// Refuses another tenant's record as if it did not exist. The router does this for the record
    /// that a request goes to, so handlers need it only for other ids.
    pub fn check_visible(&self, key: Key) -> Result<(), Refusal> {
        check_visible(self.scope(), key)
    }
    /// Returns for whom the response is, at the time of the request.
    pub const fn reader(&self) -> Reader {
        self.reader
    }
    /// Returns true if the response to a driver's step is to bring the phone's copy of the trip.
    pub const fn wants_backup(&self) -> bool {
        self.wants_backup
    }
    /// Returns a copy of the principal, for a stream that outlives the request.
    pub fn principal(&self) -> Principal {
        self.principal.clone()
    }
    /// Returns the client's idempotency key as it is stored. Riders, drivers and other callers have
    /// separate keys: they may use the same key for the same record.
    pub fn stored_key(&self) -> Option<u64> {
        Some(match self.identity().party() {
            Some(Party::Driver(driver)) => {
                frozen_hash(&[driver.to_raw(), self.key?].map(u64::to_be_bytes).concat())
                    | DRIVER_KEY_BIT
            }
            Some(Party::Rider(_)) => self.key? & !DRIVER_KEY_BIT,
            // For example, an operator who bans the rider.
            None => frozen_hash(&self.key?.to_be_bytes()) & !DRIVER_KEY_BIT,
        })
    }
    /// Returns that key with a digest of the request.
    pub fn idempotency<T>(&self, sent: &JsonBody<T>) -> Option<Idempotency> {
        let key = self.stored_key()?;
        // The digest includes the party, so that no party gets the reply to another one.
        let party = format!("{:?} {:?}", self.only_rider(), self.driver().ok());
        let body = canonical_body(&sent.bytes);
        // Ids may be in lower case.
        let path = self.path.to_ascii_lowercase();
        let text = [self.method.as_str().as_bytes(), path.as_bytes(), party.as_bytes(), &body];
        Some(Idempotency { key, body: frozen_hash(&text.join(&0)), version: None })
    }
    /// Returns the version in `If-Match`, which may have the quotes of an entity tag.
    pub fn seen_version(&self) -> Result<Option<u64>, Problem> {
        let Some(value) = self.if_match.as_ref().filter(|it| *it != "*") else { return Ok(None) };
        let text = value.to_str().unwrap_or_default().trim_matches('"');
        let invalid = |rule| Problem::bad_request("header If-Match", rule);
        let version = u64::from_str_radix(text, 16).map_err(|_| invalid("must be a `version`"))?;
        self.key.ok_or_else(|| invalid("needs an Idempotency-Key"))?;
        Ok(Some(version))
    }
}

/// Returns a body in the form in which it is compared with a later one. White space, the order of
/// members and the notation of numbers do not matter. A member that is `null` counts as missing.
fn canonical_body(body: &[u8]) -> Vec<u8> {
    if body.is_empty() {
        return b"{}".to_vec();
    }
    // `serde_json` sorts the members of what it writes.
    let value: Result<Value, _> = serde_json::from_slice(body);
    value.map_or_else(|_| body.to_vec(), |value| normalize_json(value).to_string().into_bytes())
}

/// Returns an equivalent value without members that are `null`, in which 40.0 is 40.
fn normalize_json(value: Value) -> Value {
    match value {
        Value::Object(members) => {
            let given = members.into_iter().filter(|(_, value)| !value.is_null());
            given.map(|(name, value)| (name, normalize_json(value))).collect()
        }
        Value::Array(items) => items.into_iter().map(normalize_json).collect(),
        Value::Number(number) => {
            let text = number.to_string();
            let whole = text.strip_suffix(".0").and_then(|whole| whole.parse().ok());
            Value::Number(whole.unwrap_or(number))
        }
        Value::Null | Value::Bool(_) | Value::String(_) => value,
    }
}

fn idempotency_key(headers: &HeaderMap) -> Result<Option<u64>, Problem> {
    let (name, value) = match headers.get("idempotency-key") {
        Some(value) => ("header Idempotency-Key", value),
        None => match headers.get("x-idempotency-key") {
            Some(value) => ("header X-Idempotency-Key", value),
            None => return Ok(None),
        },
    };
    if value.is_empty() || value.len() > IDEMPOTENCY_KEY_LEN_MAX {
        return Err(Problem::bad_request(
            name,
            format!("must have 1 to {IDEMPOTENCY_KEY_LEN_MAX} bytes"),
        ));
    }
    Ok(Some(frozen_hash(value.as_bytes())))
}

/// Returns whose view a request gets: the principal's, or that of the person in `X-View-As`. With
/// that header, an operator exports a person's data as they would see it, even while they are
/// banned from reading it.
fn reader_identity(principal: &Principal, parts: &Parts) -> Result<Identity, Problem> {
    let Some(value) = parts.headers.get("x-view-as") else { return Ok(principal.identity()) };
    principal.require_role(OPERATOR, "send X-View-As")?;
    let id = value.to_str().unwrap_or_default();
    let person = id.parse().map(Identity::Rider).or_else(|_| id.parse().map(Identity::Driver));
    let person = person.ok().filter(|_| parts.method == Method::GET);
    person.ok_or_else(|| {
        Problem::bad_request("header X-View-As", "must be the id of a rider or driver, in a GET")
    })
}

impl<S: AsRef<HttpState> + Sync> FromRequestParts<S> for RequestContext {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        // An endpoint that is declared without a token has no principal.
        let principal =
            parts.extensions.get().cloned().ok_or_else(|| Refusal::from(Code::Unauthenticated))?;
        Ok(Self {
            reader: Reader::new(reader_identity(&principal, parts)?, state.as_ref().clock.wall()),
            principal,
            trace: parts.extensions.get().map_or(0, |Trace(trace)| *trace),
            method: parts.method.clone(),
            path: parts.uri.path().to_owned(),
            key: idempotency_key(&parts.headers)?,
            if_match: parts.headers.get("if-match").cloned(),
            wants_backup: parts
                .headers
                .get("x-backup")
                .is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"true")),
        })
    }
}

/// The id in the path.
#[derive(Debug, Clone, Copy)]
pub struct Id<T>(pub T);

pub(super) fn parse_path_id<T: FromStr<Err: Display>>(text: &str) -> Result<T, Problem> {
    text.parse().map_err(|error| Problem::bad_request("id in the path", error))
}

impl<T: FromStr<Err: Display>, S: Sync> FromRequestParts<S> for Id<T> {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let Path(text) = Path::<String>::from_request_parts(parts, &())
            .await
            .map_err(|error| Problem::bad_request("id in the path", error.body_text()))?;
        parse_path_id(&text).map(Self)
    }
}

/// The parameters of the query.
#[derive(Debug)]
pub struct QueryParams<T>(pub T);

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for QueryParams<T> {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        query(&parts.uri).map(Self)
    }
}

/// Reads the parameters of a query.
pub fn query<T: DeserializeOwned>(uri: &Uri) -> Result<T, Problem> {
    Query::try_from_uri(uri).map(|Query(value)| value).map_err(|error| {
        let text = error.body_text();
        Problem::bad_request(
            "query",
            text.trim_start_matches("Failed to deserialize query string: "),
        )
    })
}

/// The JSON body; an empty body counts as `{}`. It has no field that the caller may not write.
#[derive(Debug)]
pub struct JsonBody<T> {
    /// The parsed value.
    pub value: T,
    bytes: Bytes,
}

impl<T> JsonBody<T> {
    /// Returns the body of a request that the node makes itself. Only its key decides whether it is
    /// a repeat.
    pub const fn new(value: T) -> Self {
        Self { value, bytes: Bytes::new() }
    }

    /// Leaves a member out when the request is compared with an earlier one of the same key.
    /// Otherwise the comparison would tell a caller who tries values which one is right.
    pub fn exclude_from_digest(&mut self, member: &str) {
        if let Ok(Value::Object(mut members)) = serde_json::from_slice(&self.bytes) {
            members.remove(member);
            self.bytes = Value::Object(members).to_string().into();
        }
    }
}

impl<T: DeserializeOwned + 'static, S: AsRef<HttpState> + Sync> FromRequest<S> for JsonBody<T> {
    type Rejection = Problem;
    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        let bytes = read_limited(&parts.headers, body, state.as_ref().body_max_bytes).await?;
        let text: &[u8] = if bytes.is_empty() { b"{}" } else { &bytes };
        let value: T = parse(text)?;
        if let Some(principal) = parts.extensions.get() {
            fields::authorize(principal, &value)?;
        }
        Ok(Self { value, bytes })
    }
}

/// Maximum size of a [`FileBody`], in bytes.
pub(crate) const FILE_MAX_BYTES: usize = 20_000_000;

/// A file that is sent as the body, to an endpoint that declares `takes_file`.
#[derive(Debug)]
pub struct FileBody(pub Bytes);

impl<S: Sync> FromRequest<S> for FileBody {
    type Rejection = Problem;
    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        read_limited(&parts.headers, body, FILE_MAX_BYTES).await.map(Self)
    }
}

/// Reads the body, up to the size limit. Some of a larger body is read and discarded, because a
/// client whose connection is closed while it writes never sees the error.
pub async fn read_body(request: Request, http: &HttpState) -> Result<Bytes, Problem> {
    let (parts, body) = request.into_parts();
    read_limited(&parts.headers, body, http.body_max_bytes).await
}

/// Reads a body that was split from its request, up to `max` bytes.
pub(crate) async fn read_limited(
    headers: &HeaderMap,
    body: Body,
    max: usize,
) -> Result<Bytes, Problem> {
    if !has_only_coding(headers, header::CONTENT_ENCODING, "identity")
        || !has_only_coding(headers, header::TRANSFER_ENCODING, "chunked")
    {
        return Err(Refusal::from(Code::UnsupportedEncoding).into());
    }

    let mut parts = body.into_data_stream();
    let mut body = Vec::new();
    let mut length = 0_usize;
    while let Some(part) = parts.next().await {
        let part = part.map_err(|error| Problem::bad_request("body", error))?;
        length = length.saturating_add(part.len());
        if length <= max {
            body.extend_from_slice(&part);
        } else if length - max > DRAIN_BYTES_MAX {
            break;
        }
    }
    if length > max {
        let detail = format!("the body may have at most {max} bytes");
        return Err(Refusal::new(Code::TooLarge, detail).into());
    }
    Ok(body.into())
}

/// Returns true if the lists in a header contain only `coding`, or nothing.
fn has_only_coding(headers: &HeaderMap, name: HeaderName, coding: &str) -> bool {
    let values = headers.get_all(name).iter();
    let mut codings = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    codings.all(|given| {
        let given = given.trim_ascii();
        given.is_empty() || given.eq_ignore_ascii_case(coding.as_bytes())
    })
}

/// Reads JSON. The error names the field and what is wrong with it.
pub fn parse<T: DeserializeOwned>(text: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(text).map_err(|error| {
        // UTF-16 has zero bytes, which no JSON has.
        if text.contains(&0) || std::str::from_utf8(text).is_err() {
            return Problem::bad_request("body", "must be JSON in UTF-8");
        }
        if !error.is_data() {
            return Problem::bad_request("body", format!("is not JSON: {error}"));
        }
        // Following the path costs time, so only a body that is wrong is read with it.
        let again = &mut serde_json::Deserializer::from_slice(text);
        let path =
            serde_path_to_error::deserialize::<_, T>(again).err().map(|it| it.path().to_string());
        let field = path.filter(|path| path != ".").unwrap_or_else(|| "body".to_owned());
        let why = error.to_string();
        Problem::bad_request(&field, why.rsplit_once(" at line ").map_or(&*why, |(why, _)| why))
    })
}

/// One item, or a list of them.
#[derive(Debug)]
pub struct OneOrMany<T>(pub Vec<T>);

impl<T: DeserializeOwned, S: AsRef<HttpState> + Sync> FromRequest<S> for OneOrMany<T> {
    type Rejection = Problem;
    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let bytes = read_body(request, state.as_ref()).await?;
        let list = bytes.trim_ascii_start().starts_with(b"[");
        if list { parse(&bytes).map(Self) } else { parse(&bytes).map(|one| Self(vec![one])) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{DriverId, RiderId};

    #[test]
    fn a_concealed_member_is_not_compared() {
        let concealed = |text: &'static str| {
            let mut body = JsonBody { value: (), bytes: Bytes::from_static(text.as_bytes()) };
            body.exclude_from_digest("pin");
            canonical_body(&body.bytes)
        };
        let first = concealed(r#"{"name":"ada","pin":"0042"}"#);
        assert_eq!(concealed(r#"{"pin":"0041","name":"ada"}"#), first);
        assert_eq!(concealed(r#"{"name":"ada"}"#), first);
        assert_ne!(concealed(r#"{"name":"bob","pin":"0042"}"#), first);
    }

    #[test]
    fn the_order_of_members_and_white_space_mean_nothing() {
        let same = |a: &str, b: &str| canonical_body(a.as_bytes()) == canonical_body(b.as_bytes());
        assert!(same(
            r#"{"seats":1,"to":{"lat":1.5,"lng":2}}"#,
            r#"{ "to":{"lng":2, "lat":1.5}, "seats":1 }"#
        ));
        assert!(same("", "{}"));
        assert!(!same(r#"{"seats":1}"#, r#"{"seats":2}"#));
        assert!(!same(r#"{"stops":[1,2]}"#, r#"{"stops":[2,1]}"#));
    }

    #[test]
    fn the_notation_of_a_number_and_a_member_without_a_value_mean_nothing() {
        let same = |a: &str, b: &str| canonical_body(a.as_bytes()) == canonical_body(b.as_bytes());
        assert!(same(r#"{"lat":40,"lng":-73.5}"#, r#"{"lat":40.0,"lng":-7.35e1}"#));
        assert!(same(r#"{"to":{"lat":1,"address":null}}"#, r#"{"to":{"lat":1}}"#));
        assert!(!same(r#"{"lat":40}"#, r#"{"lat":40.5}"#));
        assert!(!same(r#"{"stops":[null,1]}"#, r#"{"stops":[1]}"#));
    }

    #[test]
    fn each_caller_has_keys_of_their_own_and_ids_may_be_in_lower_case() {
        let idempotency_for = |party, path: &str| {
            let mut principal = Principal::AUTH_DISABLED;
            if let Some(party) = party {
                principal.act_for(party).unwrap();
            }
            let call = RequestContext {
                trace: 0,
                method: Method::POST,
                path: path.to_owned(),
                key: Some(7),
                if_match: None,
                wants_backup: false,
                reader: Reader::new(Identity::Operator, proto::WallMs(0)),
                principal,
            };
            call.idempotency(&JsonBody { value: (), bytes: Bytes::new() }).unwrap()
        };
        let driver = Some(Party::Driver(DriverId::from_raw(1)));
        let rider = Some(Party::Rider(RiderId::from_raw(1)));
        let path = "/v1/trips/trp_0G/cancel";
        let of_rider = idempotency_for(rider, path);
        let of_operator = idempotency_for(None, path);
        assert_ne!(of_rider.key, of_operator.key);
        assert_ne!(of_rider.key, idempotency_for(driver, path).key);
        assert_eq!(of_rider, idempotency_for(rider, "/v1/trips/trp_0g/cancel"));
        assert_ne!(of_rider, idempotency_for(rider, "/v1/trips/trp_0H/cancel"));
        let of_another = idempotency_for(Some(Party::Rider(RiderId::from_raw(2))), path);
        assert_ne!(of_rider.body, of_another.body, "they would get the reply to the first rider");
    }

    #[test]
    fn each_encoding_in_each_line_of_a_header_counts() {
        let is_plain = |lines: &[&'static str]| {
            let mut headers = HeaderMap::new();
            for line in lines {
                headers.append(header::CONTENT_ENCODING, HeaderValue::from_static(line));
            }
            has_only_coding(&headers, header::CONTENT_ENCODING, "identity")
        };
        assert!(is_plain(&[]) && is_plain(&[""]) && is_plain(&["identity, Identity"]));
        assert!(!is_plain(&["gzip"]) && !is_plain(&["identity, br"]));
        assert!(!is_plain(&["identity", "gzip"]));
    }

    #[test]
    fn a_body_in_another_encoding_is_named() {
        let detail = |body: &[u8]| parse::<Value>(body).unwrap_err().refusal.detail;
        let utf16: Vec<u8> = "{\"a\":1}".encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(detail(&utf16), "body: must be JSON in UTF-8");
        assert_eq!(detail(b"{\"a\":\"\xe9\"}"), "body: must be JSON in UTF-8");
        assert!(detail(b"{").contains("EOF"), "the reason of the parser");
    }
}
