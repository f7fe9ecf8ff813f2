//! The audit trail: one log line for each request by staff that changes something, reads data or is
//! forbidden. It says who sent the request, whose data it reached, and how it ended. The line has
//! the target `audit`, and costs no Raft entry.
//!
//! Handlers take no part, so none can forget it. The people are the ids of riders and drivers that
//! occur in the request or its response. Only ids, amounts, constants and the names of fields are
//! logged, and never a name, a number or an address.

use super::access::Access;
use super::principal::Principal;
use super::problem::{Problem, format_trace_id};
use super::request_trace::Trace;
use crate::auth::Identity;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::{Method, StatusCode, header};
use axum::response::Response;
use governor::Quota;
use percent_encoding::percent_decode_str;
use proto::limiter::Limiter;
use proto::record::people::party::Party;
use proto::slot::frozen_hash;
use proto::units::Clock;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::Arc;

/// The target of the log lines.
pub const AUDIT_TARGET: &str = "audit";
/// Pages refresh their lists every few seconds. So each author, path and person is logged once in
/// ten minutes.
const SAME_READS_PER_HOUR: NonZeroU32 = NonZeroU32::new(6).expect("it is not zero");
/// The values that a record repeats from a change's request and from its response, besides amounts.
/// A response shows the whole record, so its other values say nothing about what was changed.
const REQUEST_DETAILS: &[&str] =
    &["accept_loss", "booking_id", "kind", "payment_method", "person", "reveal", "tier"];
const RESPONSE_DETAILS: &[&str] = &["booking_id", "person"];
/// Maximum number of field names in a record. No request type has that many, and a request with an
/// unknown field is refused. So invented fields cannot hide those of a change.
const FIELDS_MAX: usize = 32;
/// A record with more people takes several lines, because log stores truncate long ones.
const PEOPLE_PER_LINE: usize = 20;
/// Maximum number of details of a record, and the length of each in bytes. The client chooses them.
const DETAILS_MAX: usize = 16;
const DETAIL_LEN_MAX: usize = 40;

/// Remembers which reads have a recent record.
pub struct AuditTrail {
    recent_reads: Limiter<u64>,
}

impl AuditTrail {
    pub fn new(clock: &Arc<dyn Clock>) -> Self {
        let quota = Quota::per_hour(SAME_READS_PER_HOUR).allow_burst(NonZeroU32::MIN);
        Self { recent_reads: Limiter::new(quota, clock) }
    }

    /// Begins the record of a request. `None` if its sender is not audited. `tenant` returns the
    /// name of theirs.
    pub(super) fn begin(
        &self,
        access: Access,
        sender: &Principal,
        request: &Request,
        tenant: impl FnOnce() -> Option<String>,
    ) -> Option<Box<AuditRecord<'_>>> {
        let role = sender.audited_role()?;
        let headers =
            ["x-user-id", "x-driver-id", "x-view-as"].map(|name| request.headers().get(name));
        let named = headers.into_iter().filter_map(|value| value?.to_str().ok());
        let is_read = request.method().is_safe();
        // A gateway forwards what riders and drivers do themselves, and reads for their apps.
        if sender.identity() == Identity::Gateway && (is_read || named.clone().next().is_some()) {
            return None;
        }
        // Handlers decode ids, so `%72dr_` must not hide a rider here.
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let path = decoded(request.uri().path());
        let query = decoded(request.uri().query().unwrap_or_default());
        let parts = path.split('/').chain(query.split(['&', '=']));
        let people = named.chain(parts).filter_map(party).collect();
        let is_audited = !access.unaudited && !access.unlimited;
        Some(Box::new(AuditRecord {
            trail: self,
            author: sender.name().unwrap_or("unnamed").to_owned(),
            role,
            tenant: tenant(),
            method: request.method().clone(),
            path,
            trace: request.extensions().get().map_or(0, |Trace(trace)| *trace),
            people,
            details: BTreeMap::new(),
            is_audited,
            result: (is_audited && !is_read).then_some("UNKNOWN"),
        }))
    }
}

/// The record of one request. It is written when it is dropped, because a client that disconnects
/// ends a request whose change may still take effect. Its result is then `UNKNOWN`.
pub(super) struct AuditRecord<'a> {
    trail: &'a AuditTrail,
    author: String,
    role: &'static str,
    /// An author's name is unique only within their tenant.
    tenant: Option<String>,
    method: Method,
    path: String,
    trace: u128,
    people: BTreeSet<Party>,
    details: BTreeMap<String, String>,
    /// False if the request gets a record only when it is forbidden.
    is_audited: bool,
    /// `OK` or the code of the error. With `None`, nothing is written.
    result: Option<&'static str>,
}

impl AuditRecord<'_> {
    /// Notes what the body of a change names. The gate has read it into memory.
    pub(super) async fn note_request(&mut self, request: Request) -> Request {
        if self.result.is_none() {
            return request;
        }
        let (parts, body) = request.into_parts();
        let (json, body) = read_json(body).await;
        self.find_people(&json);
        self.note_details(&json, REQUEST_DETAILS);
        let names = json.as_object().into_iter().flatten().map(|(name, _)| name.as_str());
        let fields: Vec<&str> = names.filter(|name| is_plain(name)).take(FIELDS_MAX).collect();
        if !fields.is_empty() {
            self.details.insert("fields".to_owned(), fields.join(","));
        }
        Request::from_parts(parts, body)
    }

    /// Notes the result, and what the response names.
    pub(super) async fn note_response(&mut self, response: Response) -> Response {
        let problem = response.extensions().get::<Problem>();
        let result = problem.map_or("OK", |problem| problem.refusal.code.as_str());
        let is_forbidden = response.status() == StatusCode::FORBIDDEN;
        let is_read = self.method.is_safe();
        let is_due = is_forbidden || self.is_audited && (!is_read || problem.is_none());
        self.result = is_due.then_some(result);
        if !is_due {
            return response;
        }
        let (parts, mut body) = response.into_parts();
        if parts.headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind == "application/json") {
            let json;
            (json, body) = read_json(body).await;
            self.find_people(&json);
            if !is_read {
                self.note_details(&json, RESPONSE_DETAILS);
            }
        }
        if is_read {
            self.suppress_repeats(result);
        }
        Response::from_parts(parts, body)
    }

    /// Returns true if the record will be written, and may lack the rider of a ride. The body of a
    /// change proves nothing, because its author can name any rider in a text.
    pub(super) fn may_lack_rider(&self) -> bool {
        let names_rider = self.people.iter().any(|it| matches!(it, Party::Rider(_)));
        self.result.is_some() && !(names_rider && self.method.is_safe())
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    pub(super) fn add_people(&mut self, people: impl IntoIterator<Item = Party>) {
        self.people.extend(people);
    }

    /// Leaves out the people for whom this read has a recent record, and the whole record if
    /// nothing in it is new.
    fn suppress_repeats(&mut self, result: &str) {
        let Self { trail, author, tenant, path, people, .. } = self;
        let is_new = |person: Option<&Party>| {
            let read = format!("{author} {tenant:?} {path} {person:?} {result}");
            trail.recent_reads.admit_one(&frozen_hash(read.as_bytes()), "").is_ok()
        };
        let is_new_path = is_new(None);
        people.retain(|person| is_new(Some(person)));
        if !is_new_path && people.is_empty() {
            self.result = None;
        }
    }

    fn note_details(&mut self, json: &Value, wanted: &[&str]) {
        for (name, value) in json.as_object().into_iter().flatten() {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let is_wanted =
                wanted.contains(&name.as_str()) || name.ends_with("_minor") && value.is_number();
            if is_wanted && is_plain(name) && is_plain(&text) && self.details.len() < DETAILS_MAX {
                self.details.insert(name.clone(), text);
            }
        }
    }

    /// Adds the ids of people anywhere in a value. Its depth is limited by the JSON parser.
    fn find_people(&mut self, json: &Value) {
        match json {
            Value::String(text) => self.people.extend(party(text)),
            Value::Array(items) => items.iter().for_each(|it| self.find_people(it)),
            Value::Object(members) => members.values().for_each(|it| self.find_people(it)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

impl Drop for AuditRecord<'_> {
    fn drop(&mut self) {
        let Self { author, role, tenant, method, path, result: Some(result), .. } = &*self else {
            return;
        };
        let people: Vec<String> = self.people.iter().map(ToString::to_string).collect();
        let details: Vec<String> =
            self.details.iter().map(|(name, it)| format!("{name}={it}")).collect();
        let nobody = people.is_empty().then_some(&people[..]);
        for people in people.chunks(PEOPLE_PER_LINE).chain(nobody) {
            tracing::info!(
                target: AUDIT_TARGET,
                author, role, tenant, %method, path, result,
                people = people.join(" "),
                details = details.join(" "),
                trace_id = format_trace_id(self.trace),
                "request by staff"
            );
        }
    }
}

/// Parses a body that is in memory, and gives it back. Invalid JSON is `null`.
async fn read_json(body: Body) -> (Value, Body) {
    let bytes = to_bytes(body, usize::MAX).await.unwrap_or_default();
    (serde_json::from_slice(&bytes).unwrap_or_default(), bytes.into())
}

fn party(text: &str) -> Option<Party> {
    let text = text.trim();
    text.parse().map(Party::Rider).or_else(|_| text.parse().map(Party::Driver)).ok()
}

/// Returns true for an id, a number or a constant.
fn is_plain(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte);
    text.len() <= DETAIL_LEN_MAX && text.bytes().all(is_plain)
}
