//! How any part of a node sends a request. The crate `forwarding` implements it.

use super::{Request, Rpc};
use crate::Scope;
use crate::code::Refusal;
use crate::envelope::{Subject, decode_response};
use std::pin::Pin;

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Who a request is for, its trace, and its deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Context {
    /// One id for all requests that one client request causes.
    pub trace: u128,
    /// Who the request is for.
    pub subject: Subject,
    /// How long the caller waits, in milliseconds.
    pub deadline_ms: u32,
    /// The records that the request may be about. The router of the caller's node enforces it.
    pub scope: Scope,
}

impl Context {
    /// Returns the same context with another deadline.
    pub const fn within_ms(self, deadline_ms: u32) -> Self {
        Self { deadline_ms, ..self }
    }

    /// Returns the same context for any record. The caller has checked in another way that the
    /// request is within the scope.
    pub const fn unscoped(self) -> Self {
        Self { scope: Scope::All, ..self }
    }
}

/// Sends a request to its owner and returns the response. The request is served here, forwarded or
/// refused.
pub trait Router: Send + Sync + 'static {
    /// Returns the encoded response to a request.
    fn send(&self, request: Request, context: Context) -> BoxFuture<'_, Result<Vec<u8>, Refusal>>;
}

impl dyn Router {
    /// Returns the typed response to a request.
    pub async fn request<A: Rpc>(
        &self,
        request: A,
        context: Context,
    ) -> Result<A::Response, Refusal> {
        let bytes = self.send(request.wrap(), context).await?;
        decode_response(&bytes)
    }
}
