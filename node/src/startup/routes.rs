//! Joins the routes of all features, and puts the middleware around them.

use super::openapi::{Api, Messages};
use crate::admin::console::{PAGES, Site};
use crate::admin::operations;
use crate::events::topics::EventTypes;
use crate::http::openapi::{examples, formats};
use crate::http::problem::Problem;
use crate::http::{Routes, cors, guard, identity, no_such_method, no_such_path, tenant_limits};
use crate::regions::redirect;
use crate::{
    App, admin, backup, documents, events, logins, map, matching, notifications, payments, people,
    positions, pricing, regions, rides, sos, tracking,
};
use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use std::future::ready;
use std::sync::{Arc, LazyLock};
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_swagger_ui::{Config, SwaggerUi};

fn routes() -> Routes {
    let features = [
        admin::routes(),
        backup::routes(),
        documents::routes(),
        events::routes(),
        logins::routes(),
        map::routes(),
        matching::routes(),
        notifications::routes(),
        payments::routes(),
        people::routes(),
        positions::routes(),
        pricing::routes(),
        regions::routes(),
        crate::reports::routes(),
        rides::routes(),
        crate::sms::routes(),
        sos::routes(),
        tracking::routes(),
    ];
    features.into_iter().fold(Routes::default(), Routes::merge)
}

/// Returns the router with all endpoints and their middleware.
pub(crate) fn endpoints(app: App, mut site: Site) -> Router {
    let Routes { client, admin, signed, public } = routes();
    let (client, served_api) = client.split_for_parts();
    let (admin, operated_api) = admin.split_for_parts();
    let queries = Arc::new(guard::KnownQueries::of([served_api, operated_api]));
    let gate = |kind| from_fn_with_state((app.clone(), Arc::clone(&queries), kind), check_request);
    let client = client.layer(gate(EndpointKind::Client));
    let admin = admin.layer(gate(EndpointKind::Admin));
    let signed = Router::from(signed).layer(gate(EndpointKind::Signed));
    // They authenticate on their own. They have their own limits too, so that no overload refuses
    // them.
    let emergencies = Router::from(sos::endpoints::routes());
    let web_origins = app.web_origins.clone();
    let node = app.clone();
    site.fallbacks = Box::new(move || {
        let regions = node.documents.current().regions().urls_for_phones();
        [regions, node.emergencies.sos.settings().listeners].concat()
    });
    let router = Router::new()
        .merge(client)
        .merge(admin)
        .merge(signed)
        .merge(public)
        .merge(emergencies.with_state(app.emergencies.clone()))
        .merge(site.routes(&PAGES))
        .merge(documentation())
        .fallback(no_such_path)
        .method_not_allowed_fallback(no_such_method)
        .with_state(app.clone())
        .layer(from_fn_with_state(app, guard::common_middleware));
    // This is the outermost layer, because `guard` replaces the headers of errors.
    if web_origins.is_empty() { router } else { router.layer(cors::layer(&web_origins)) }
}

/// Returns the routes of the OpenAPI document and its browser. As a tree the document takes several
/// MiB, so it is built at its first request and kept as text.
fn documentation() -> Router<App> {
    const PATH: &str = "/v1/openapi.json";
    let render = || Bytes::from(document().to_json().expect("all keys of the document are texts"));
    let text: Arc<LazyLock<Bytes>> = Arc::new(LazyLock::new(render));
    let serve = move || ready(([(CONTENT_TYPE, "application/json")], Bytes::clone(&text)));
    Router::from(SwaggerUi::new("/docs").config(Config::from(PATH))).route(PATH, get(serve))
}

/// The kinds of endpoints with checks before their handlers; see [`Routes`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EndpointKind {
    Client,
    Admin,
    Signed,
}

/// All checks before a handler, in their order. They are one layer, because each layer boxes its future
/// and clones the layers inside it.
async fn check_request(
    State((app, queries, kind)): State<(App, Arc<guard::KnownQueries>, EndpointKind)>,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    if kind == EndpointKind::Signed {
        guard::check_serving(&app)?;
        let (request, _permit) = guard::admit(&app, request).await?;
        return Ok(next.run(request).await);
    }
    let identity = identity::authorize(&app, &mut request).await?;
    let served = async {
        if kind == EndpointKind::Client {
            guard::check_serving(&app)?;
        }
        // Each rider and driver may have only a few requests in progress.
        let _own = app.rate_limits.begin_request(identity)?;
        let _share = tenant_limits::begin_request(&app, &request)?;
        let (request, _permit) = guard::admit(&app, request).await?;
        queries.check(&request)?;
        Ok::<_, Problem>(match kind {
            EndpointKind::Client => redirect::serve(&app, request, next).await,
            EndpointKind::Admin | EndpointKind::Signed => next.run(request).await,
        })
    };
    let mut response = served.await.into_response();
    response.extensions_mut().insert(identity);
    Ok(response)
}

/// Returns the OpenAPI document.
pub fn document() -> utoipa::openapi::OpenApi {
    let Routes { client, admin, signed, public } = routes();
    let parts = [client, admin, signed, public].map(OpenApiRouter::into_openapi);
    let whole = Api::openapi().merge_from(Messages::openapi());
    let whole = whole.merge_from(sos::endpoints::routes().into_openapi());
    let whole = whole.merge_from(EventTypes::openapi());
    let mut api = parts.into_iter().fold(whole, |api, part| api.merge_from(part));
    formats::complete(&mut api);
    examples::add(&mut api);
    api
}

/// Returns a router with `/metrics` only, for an address that only scrapers reach.
pub(crate) fn metrics_only(app: App) -> Router {
    let exposed = async |State(app): State<App>| operations::metrics_response(&app);
    Router::new().route("/metrics", get(exposed)).with_state(app)
}
