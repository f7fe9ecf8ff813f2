//! The headers and errors that endpoints share in the OpenAPI document.

use super::problem;
use axum::http::StatusCode;
use proto::{Code, DriverId, RiderId};
use std::collections::BTreeMap;
use utoipa::IntoParams;
use utoipa::openapi::content::ContentBuilder;
use utoipa::openapi::extensions::Extensions;
use utoipa::openapi::{Ref, RefOr, Response, ResponseBuilder};

/// The header of every change.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "the fields only describe the header, `call` reads it")]
pub struct IdempotencyHeader {
    /// A key that the client chooses, the same for every retry of a request. `X-Idempotency-Key`
    /// has the same effect.
    #[param(rename = "Idempotency-Key", min_length = 1, max_length = 255)]
    key: Option<String>,
}

/// The same header for a request that moves money, which is refused without it.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `IdempotencyHeader`")]
pub struct RequiredIdempotencyHeader {
    /// A key that the client chooses, the same for every retry of a request. Without it, a retry
    /// would move the money twice. `X-Idempotency-Key` can take its place.
    #[param(rename = "Idempotency-Key", min_length = 1, max_length = 255)]
    key: String,
}

/// The header with which an edit names what it has seen.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `IdempotencyHeader`")]
pub struct VersionHeader {
    /// The `version` of the record that this change is based on. If the record has another one by
    /// now, the response is `RECORD_CHANGED`. It needs an `Idempotency-Key`.
    #[param(rename = "If-Match", pattern = "^\"?[0-9a-f]{16}\"?$")]
    version: Option<String>,
}

/// The header with which a driver's phone asks for its copy of the trip.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `IdempotencyHeader`")]
pub struct BackupHeader {
    /// With `true`, the response to a driver has `backup`: the sealed copy with which another
    /// region can continue the trip. Store it before you show the step as confirmed.
    #[param(rename = "X-Backup")]
    backup: Option<bool>,
}

/// The header that names the rider.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `IdempotencyHeader`")]
pub struct RiderHeader {
    /// The rider to act for. A rider's own token needs no header.
    #[param(rename = "X-User-ID")]
    rider: Option<RiderId>,
}

/// The header that names the driver.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `IdempotencyHeader`")]
pub struct DriverHeader {
    /// The driver to act for. A driver's own token needs no header.
    #[param(rename = "X-Driver-ID")]
    driver: Option<DriverId>,
}

/// The headers that name a rider or a driver.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "see `IdempotencyHeader`")]
pub struct PartyHeaders {
    /// The rider to act for. A rider's own token needs no header.
    #[param(rename = "X-User-ID")]
    rider: Option<RiderId>,
    /// The driver to act for. A driver's own token needs no header.
    #[param(rename = "X-Driver-ID")]
    driver: Option<DriverId>,
}

/// The codes that every endpoint may return.
const COMMON_CODES: [Code; 11] = [
    Code::BadRequest,
    Code::Unauthenticated,
    Code::Forbidden,
    Code::RateLimited,
    Code::TooLarge,
    Code::UnsupportedEncoding,
    Code::Overloaded,
    Code::Retry,
    Code::NotOwner,
    Code::NotReady,
    Code::WrongRegion,
];

/// The responses of an endpoint by status.
pub type Responses = BTreeMap<String, RefOr<Response>>;

/// Returns the error responses of an endpoint by status: its own codes and those of every endpoint.
pub fn error_responses(own: &[Code]) -> Responses {
    let mut by_status: BTreeMap<StatusCode, Vec<Code>> = BTreeMap::new();
    for code in own.iter().chain(&COMMON_CODES) {
        by_status.entry(problem::status(*code)).or_default().push(*code);
    }
    let response = |(status, codes): (StatusCode, Vec<Code>)| {
        let means = |code: &Code| format!("* `{code}`: {}", code.meaning().trim());
        let body = ContentBuilder::new().schema(Some(Ref::from_schema_name("Problem")));
        let response = ResponseBuilder::new()
            .description(codes.iter().map(means).collect::<Vec<_>>().join("\n"))
            .content("application/problem+json", body.build())
            .extensions(Some(Extensions::builder().add("x-codes", names(&codes)).build()));
        (status.as_str().to_owned(), RefOr::T(response.build()))
    };
    by_status.into_iter().map(response).collect()
}

fn names(codes: &[Code]) -> Vec<&'static str> {
    codes.iter().map(|code| code.as_str()).collect()
}

/// Declares a type for each row `Name: Code Code;`. In `responses(…)` of `#[utoipa::path]`, that
/// type stands for these error codes and the common ones.
#[macro_export]
macro_rules! endpoints {
    ($($name:ident: $($code:ident)*;)*) => {
        $(
            pub(crate) struct $name;
            impl utoipa::IntoResponses for $name {
                fn responses() -> $crate::openapi::Responses {
                    $crate::openapi::error_responses(&[$(proto::Code::$code),*])
                }
            }
        )*
    };
}

/// The errors of an endpoint that has no codes of its own.
pub struct Operations;

impl utoipa::IntoResponses for Operations {
    fn responses() -> Responses {
        error_responses(&[])
    }
}
