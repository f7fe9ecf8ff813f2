//! The texts that apps show.

use crate::App;
use crate::http::openapi;
use api::Texts;
use axum::extract::State;
use axum::http::HeaderMap;
use http_server::access;
use http_server::etag;
use http_server::extractors::{Id, RequestContext};
use http_server::response::Reply;
use proto::code::{Code, Refusal};

access!(texts: RIDER | DRIVER | GATEWAY, Shared, any_device);
/// Returns the texts of apps in a language.
///
/// Without texts for `pt-BR`, those for `pt` are returned. Send the `ETag` of the last response as
/// `If-None-Match`. The response is 304 if nothing has changed.
#[utoipa::path(
    get,
    path = "/v1/texts/{locale}",
    tag = "apps",
    params(("locale" = String, Path)),
    responses(
        (status = 200, description = "The texts", body = Texts),
        (status = 304, description = "Nothing has changed"),
        openapi::ReadDocument,
    ),
)]
pub(crate) async fn texts(
    State(app): State<App>,
    _call: RequestContext,
    Id(locale): Id<String>,
    headers: HeaderMap,
) -> Reply {
    let texts = app.documents.current().texts();
    let found = texts.of(&locale).ok_or_else(|| {
        Refusal::new(Code::DocumentNotFound, format!("there are no texts for {locale}"))
    })?;
    let (locale, texts) = found;
    etag::conditional_json(&headers, &Texts { locale: locale.to_owned(), texts: texts.clone() })
}
