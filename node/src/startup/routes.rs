//! Joins the routes of all features, and puts the middleware around them.

use super::openapi::{Api, Messages};
use crate::admin::console::{PAGES, Site};
use crate::admin::operations;
use crate::events::topics::EventTypes;
use crate::http::Routes;
use crate::http::openapi::{examples, formats};
use crate::regions::redirect;
use crate::{
    App, admin, documents, events, logins, map, matching, notifications, payments, people,
    phone_backup, positions, pricing, regions, rides, tracking,
};
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::middleware::{from_fn_with_state, map_response};
use axum::response::Response;
use axum::routing::get;
use bytes::Bytes;
use emergency::endpoints::SosApp;
use futures_util::stream;
use http_server::web_origin::WebOrigin;
use http_server::{compression, cors, guard, no_such_method, no_such_path};
use std::future::ready;
use std::sync::{Arc, LazyLock};
use utoipa::OpenApi;
use utoipa_swagger_ui::{Config, SwaggerUi};

/// The content security policy of `/docs`. It may run only its own scripts, and contact no other
/// host.
const DOCS_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; \
    img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

fn routes() -> Routes {
    let features = [
        admin::routes(),
        phone_backup::routes(),
        documents::routes(),
        events::routes(),
        logins::routes(),
        map::routes(),
        matching::routes(),
        notifications::routes(),
        payments::routes(),
        people::routes(),
        crate::imports::routes(),
        positions::routes(),
        pricing::routes(),
        regions::routes(),
        crate::reports::routes(),
        rides::routes(),
        crate::sms::routes(),
        crate::hails::routes(),
        tracking::routes(),
    ];
    features.into_iter().fold(Routes::default(), Routes::merge)
}

/// Returns the router with all endpoints and their middleware.
pub(crate) fn endpoints(
    app: App,
    emergencies: SosApp,
    mut site: Site,
    web_origins: &[WebOrigin],
) -> Router {
    let api = routes().into_router().layer(from_fn_with_state(app.clone(), redirect::serve));
    let emergencies = emergency::endpoints::routes().into_router().with_state(emergencies);
    let documents = app.documents.clone();
    site.documents = Box::new(move || Some(documents.clone()));
    let documents = app.documents.clone();
    let sos = Arc::clone(&app.sos);
    site.fallbacks = Box::new(move || {
        let regions = documents.current().regions().urls_for_phones();
        [regions, sos.settings().listeners].concat()
    });
    let router = api
        .merge(emergencies)
        .merge(site.routes(&PAGES).merge(map::tile_routes().into_router()).layer(compression()))
        .merge(documentation(app.http.verifier.is_some()))
        .fallback(no_such_path)
        .method_not_allowed_fallback(no_such_method)
        .with_state(app.clone())
        .layer(from_fn_with_state(Arc::clone(&app.http), guard::common_middleware));
    // This is the outermost layer, because `guard` replaces the headers of errors.
    if web_origins.is_empty() { router } else { router.layer(cors::layer(web_origins)) }
}

/// Returns the routes of the OpenAPI document and its browser. As a tree the document takes several
/// MiB, so it is built at its first request and kept as text.
///
/// The browser is third-party code. On a node with tokens it runs in a sandbox with an opaque
/// origin, so that it cannot read the secrets of signed-in devices from `localStorage`. It can then
/// send no requests, so its script contains the document.
fn documentation(is_sandboxed: bool) -> Router<App> {
    const PATH: &str = "/v1/openapi.json";
    let render = || Bytes::from(document().to_json().expect("all keys of the document are texts"));
    let text: Arc<LazyLock<Bytes>> = Arc::new(LazyLock::new(render));
    let mut browser =
        Router::from(SwaggerUi::new("/docs").config(Config::from(PATH).validator_url("none")));
    let mut policy = DOCS_POLICY.to_owned();
    if is_sandboxed {
        let text = Arc::clone(&text);
        let script = move || {
            let start =
                "SwaggerUIBundle({ dom_id: '#swagger-ui', supportedSubmitMethods: [], spec: ";
            let parts = [Bytes::from(start), Bytes::clone(&text), Bytes::from(" });")];
            let body = Body::from_stream(stream::iter(parts.map(Ok::<_, !>)));
            ready(([(CONTENT_TYPE, "text/javascript; charset=utf-8")], body))
        };
        browser = browser.route("/docs/swagger-initializer.js", get(script));
        policy += "; sandbox allow-scripts";
    }
    let serve = move || ready(([(CONTENT_TYPE, "application/json")], Bytes::clone(&text)));
    let protect = move |page: Response| ready(([(CONTENT_SECURITY_POLICY, policy.clone())], page));
    browser.layer(map_response(protect)).route(PATH, get(serve))
}

/// Returns the OpenAPI document.
pub fn document() -> utoipa::openapi::OpenApi {
    let whole = Api::openapi().merge_from(Messages::openapi());
    let whole = whole.merge_from(emergency::endpoints::routes().into_openapi());
    let whole = whole.merge_from(EventTypes::openapi());
    let mut api = whole.merge_from(routes().merge(map::tile_routes()).into_openapi());
    formats::complete(&mut api);
    examples::add(&mut api);
    api
}

/// Returns a router with `/metrics` only, for an address that only scrapers reach.
pub(crate) fn metrics_only(app: App) -> Router {
    let exposed = async |State(app): State<App>| operations::metrics_response(&app);
    Router::new().route("/metrics", get(exposed)).with_state(app)
}
