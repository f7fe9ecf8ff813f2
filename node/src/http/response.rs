//! Turns the owner's result into an HTTP response.

use super::extractors::RequestContext;
use super::guard::add_routing_headers;
use super::problem::Problem;
use super::reader::Reader;
use crate::router::Served;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use proto::code::Refusal;
use serde::Serialize;
use utoipa::PartialSchema;

/// The return type of every handler.
pub(crate) type Reply = Result<Response, Problem>;

/// A JSON body. Unlike axum's, it takes only types of the API's document. Stored records implement `Serialize` too,
/// but have no schema, so sending one without a view does not compile.
pub(crate) struct Json<T>(pub(crate) T);

impl<T: Serialize + PartialSchema> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        axum::Json(self.0).into_response()
    }
}

impl<T> Served<T> {
    /// Returns the response, or the refusal as a problem.
    pub(crate) fn value(self) -> Result<T, Problem> {
        let Self { result, by, hops } = self;
        result.map_err(|refusal| Problem { served: Some((by, hops)), ..refusal.into() })
    }
}

impl RequestContext {
    /// Returns the reader's view of a record as JSON with `status`, or a refusal as a problem.
    pub(crate) fn respond<T, V: Serialize + PartialSchema>(
        &self,
        status: StatusCode,
        served: Served<T>,
        view: impl FnOnce(Reader, T) -> Result<V, Refusal>,
    ) -> Reply {
        let Served { by, hops, .. } = served;
        let body = served.and_then(|record| view(self.reader(), record)).value()?;
        let mut response = (status, Json(body)).into_response();
        add_routing_headers(&mut response, by, hops);
        Ok(response)
    }
}
