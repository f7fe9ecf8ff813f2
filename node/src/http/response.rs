//! Turns the owner's result into an HTTP response.

use super::guard::add_routing_headers;
use super::problem::Problem;
use crate::router::Served;
use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;

/// The return type of every handler.
pub(crate) type Reply = Result<Response, Problem>;

impl<T> Served<T> {
    /// Returns the response, or the refusal as a problem.
    pub(crate) fn value(self) -> Result<T, Problem> {
        let Self { result, by, hops } = self;
        result.map_err(|refusal| Problem { served: Some((by, hops)), ..refusal.into() })
    }
}

/// Returns the reply as JSON with `status`, or the refusal as a problem.
pub(crate) fn json_reply<T, V: Serialize>(
    status: StatusCode,
    served: Served<T>,
    view: impl FnOnce(T) -> V,
) -> Reply {
    let Served { by, hops, .. } = served;
    let mut response = (status, Json(view(served.value()?))).into_response();
    add_routing_headers(&mut response, by, hops);
    Ok(response)
}
