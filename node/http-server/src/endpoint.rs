//! The routes of the API. Each is a handler with its declaration, behind the gate.
//!
//! The types of handlers are erased, so that axum's routing is compiled once instead of once per
//! handler. axum wraps a handler in several generic layers. For each layer, rustc proves again that
//! the handler's future is `Send`. With over 170 handlers, those proofs would take 40 % of the
//! build time of `node`.

use super::access::Access;
use super::problem::Problem;
use axum::Router;
use axum::extract::Request;
use axum::handler::Handler;
use axum::http::Uri;
use axum::response::Response;
use axum::routing::MethodRouter;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use utoipa::openapi::path::{HttpMethod, Operation, ParameterIn};
use utoipa::openapi::{OpenApi, Paths, RefOr, Schema};
use utoipa_axum::PathItemExt as _;
use utoipa_axum::router::OpenApiRouter;

/// axum already boxes the future of each handler, so erasing the handler costs no allocation per
/// request.
pub type ResponseFuture = BoxFuture<'static, Response>;
type ErasedHandler<S> = Box<dyn Fn(Request, S) -> ResponseFuture + Send + Sync>;

/// The state of a router, which checks each request before its handler.
pub trait Gate: Clone + Send + Sync + 'static {
    /// Runs the endpoint if its declaration admits the request.
    fn serve(self, endpoint: Arc<Endpoint<Self>>, request: Request) -> ResponseFuture;
}

/// A handler with the state `S`, and its declaration.
pub struct Endpoint<S> {
    pub access: Access,
    /// The names of its query parameters, from the API document.
    query: Vec<String>,
    handler: ErasedHandler<S>,
}

impl<S: Gate> Endpoint<S> {
    pub fn new<T, H>(handler: H, access: Access) -> Self
    where
        H: Handler<T, S, Future = ResponseFuture>,
    {
        let handler = Box::new(move |request, state| handler.clone().call(request, state));
        Self { access, query: Vec::new(), handler }
    }

    pub fn run(&self, request: Request, state: &S) -> ResponseFuture {
        (self.handler)(request, state.clone())
    }

    /// Refuses a parameter that the endpoint does not have, as unknown fields of bodies are. A
    /// filter that is ignored would return the wrong records without a word.
    pub(super) fn check_query(&self, uri: &Uri) -> Result<(), Problem> {
        let pairs = uri.query().unwrap_or_default().split('&');
        let mut names = pairs.filter_map(|pair| pair.split('=').next());
        // Browsers' libraries add `_` with a time, to get past caches.
        let is_known =
            |name: &&str| ["", "_"].contains(name) || self.query.iter().any(|it| it == name);
        let Some(unknown) = names.find(|name| !is_known(name)) else { return Ok(()) };
        let others = if self.query.is_empty() {
            "this endpoint has none".to_owned()
        } else {
            format!("the parameters are {}", self.query.join(", "))
        };
        Err(Problem::bad_request("query", format!("unknown parameter `{unknown:.40}`; {others}")))
    }
}

/// An endpoint as axum calls it.
#[derive(Clone)]
struct Gated<S>(Arc<Endpoint<S>>);

impl<S: Gate> Handler<(), S> for Gated<S> {
    type Future = ResponseFuture;

    fn call(self, request: Request, state: S) -> ResponseFuture {
        state.serve(self.0, request)
    }
}

/// The endpoints of a feature, with their part of the OpenAPI document. `routes!` makes them. The
/// router inside is private, so that no handler gets in without a declaration.
pub struct Routes<S>(OpenApiRouter<S>);

impl<S: Gate> Default for Routes<S> {
    fn default() -> Self {
        Self(OpenApiRouter::new())
    }
}

impl<S: Gate> Routes<S> {
    pub fn with(
        self,
        mut endpoint: Endpoint<S>,
        path: String,
        operation: Operation,
        methods: Vec<HttpMethod>,
        schemas: Vec<(String, RefOr<Schema>)>,
    ) -> Self {
        let in_query = operation.parameters.iter().flatten().filter_map(|it| match it {
            RefOr::T(it) if it.parameter_in == ParameterIn::Query => Some(it.name.clone()),
            RefOr::T(_) | RefOr::Ref(_) => None,
        });
        endpoint.query = in_query.collect();
        let gated = Gated(Arc::new(endpoint));
        let mut router = MethodRouter::new();
        for method in &methods {
            router = router.on(method.to_method_filter(), gated.clone());
        }
        let mut paths = Paths::new();
        paths.add_path_operation(&path, methods, operation);
        Self(self.0.routes((schemas, paths, router)))
    }

    pub fn merge(self, other: Self) -> Self {
        Self(self.0.merge(other.0))
    }

    pub fn into_router(self) -> Router<S> {
        self.0.into()
    }

    pub fn into_openapi(self) -> OpenApi {
        self.0.into_openapi()
    }
}

/// Returns the [`Routes`] of some handlers. If one has no `access!`, the compiler finds no function
/// `declared_access` for it.
///
/// It reads `#[utoipa::path]` through internal rules of [`utoipa_axum::routes`], so the manifest
/// pins that crate's version.
#[macro_export]
macro_rules! routes {
    ($($handler:path),+ $(,)?) => {{
        let mut routes = $crate::endpoint::Routes::default();
        $(
            let mut schemas = Vec::new();
            let (path, operation, methods) = utoipa_axum::routes!(@resolve_types $handler : schemas);
            let access = utoipa_axum::paste!(utoipa_axum::routes!(@path [declared_access()] of $handler));
            let endpoint = $crate::endpoint::Endpoint::new($handler, access);
            routes = routes.with(endpoint, path, operation, methods, schemas);
        )+
        routes
    }};
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access;

    impl Gate for () {
        fn serve(self, endpoint: Arc<Endpoint<Self>>, request: Request) -> ResponseFuture {
            endpoint.run(request, &self)
        }
    }

    access!(declared: public);
    #[utoipa::path(get, path = "/declared")]
    async fn declared() {}

    #[utoipa::path(get, path = "/undeclared")]
    async fn undeclared() {}

    /// Turns the compiler's error into a panic. This function is used only where the compiler finds
    /// no other.
    trait Otherwise {
        fn declared_access() -> Access {
            panic!("no function `declared_access`")
        }
    }

    impl<T> Otherwise for T {}

    #[test]
    fn a_route_without_a_declaration_does_not_compile() {
        let compiles = |routes: fn() -> Routes<()>| std::panic::catch_unwind(routes).is_ok();
        assert!(compiles(|| routes![declared]));
        assert!(!compiles(|| routes![undeclared]));
    }
}
