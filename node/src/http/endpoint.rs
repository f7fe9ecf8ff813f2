//! Erases the types of handlers, so that axum's routing is compiled once instead of once per handler.
//!
//! axum wraps a handler in several generic layers. For each layer, rustc proves again that the handler's
//! future is `Send`. With over 170 handlers, those proofs would take 40 % of this crate's build time.

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use utoipa::openapi::path::{HttpMethod, Operation};
use utoipa_axum::PathItemExt as _;
use utoipa_axum::router::UtoipaMethodRouter;

/// axum already boxes the future of each handler, so erasing the handler costs no allocation per request.
type ResponseFuture = BoxFuture<'static, Response>;

/// A type-erased handler with the state `S`.
#[derive(Clone)]
pub(crate) struct Endpoint<S>(Arc<dyn Fn(Request, S) -> ResponseFuture + Send + Sync>);

impl<S: Clone + Send + Sync + 'static> Endpoint<S> {
    pub(crate) fn new<T, H: Handler<T, S, Future = ResponseFuture>>(handler: H) -> Self {
        Self(Arc::new(move |request, state| handler.clone().call(request, state)))
    }

    /// Adds this handler to a path's router, and its operation to the OpenAPI document.
    pub(crate) fn add_to(
        self,
        (schemas, mut paths, mut router): UtoipaMethodRouter<S>,
        (path, operation, methods): (String, Operation, Vec<HttpMethod>),
    ) -> UtoipaMethodRouter<S> {
        for method in &methods {
            router = router.on(method.to_method_filter(), self.clone());
        }
        paths.add_path_operation(&path, methods, operation);
        (schemas, paths, router)
    }
}

impl<S: Clone + 'static> Handler<(), S> for Endpoint<S> {
    type Future = ResponseFuture;

    fn call(self, request: Request, state: S) -> ResponseFuture {
        (self.0)(request, state)
    }
}

/// Routes the handlers of one path, as [`utoipa_axum::routes`] does, but wraps each in an [`Endpoint`].
///
/// It reads `#[utoipa::path]` through an internal rule of that macro, so the manifest pins the crate's version.
macro_rules! routes {
    ($($handler:path),+ $(,)?) => {{
        let mut router = utoipa_axum::router::UtoipaMethodRouter::default();
        $(
            let operation = utoipa_axum::routes!(@resolve_types $handler : (router.0));
            router = $crate::http::endpoint::Endpoint::new($handler).add_to(router, operation);
        )+
        router
    }};
}
pub(crate) use routes;
