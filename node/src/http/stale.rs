//! Reads that may be old. With `?stale_ok=true`, a node reads the record from its own replica, if
//! it has one, and sends no request to another node. A header marks the reply. The reply is as old
//! as the replica's lag: milliseconds, or longer if the node was cut off and has not detected it
//! yet.

use crate::App;
use axum::http::{HeaderName, HeaderValue, StatusCode};
use forwarding::router::Served;
use http_server::extractors::RequestContext;
use http_server::guard::check_local_read;
use http_server::reader::Reader;
use http_server::response::Reply;
use ledger::Refused;
use proto::code::Refusal;
use proto::record::Key;
use proto::rpc::Rpc;
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;
use utoipa::PartialSchema;

const STALE: HeaderName = HeaderName::from_static("x-hansom-stale");

/// How recent a reply must be.
#[derive(Debug, Clone, Copy, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Freshness {
    /// Accept a reply that may be old. It comes from the node that gets the request, and has the
    /// header `X-Hansom-Stale`.
    #[serde(default)]
    stale_ok: bool,
}

impl Freshness {
    /// Requests a current reply after all, if the local record would not do.
    pub(crate) fn require_fresh_if(self, is_useless: impl FnOnce() -> bool) -> Self {
        Self { stale_ok: self.stale_ok && !is_useless() }
    }
}

/// Returns the record under a key, if the caller may see it. With `stale_ok`, it comes from the
/// local replica, otherwise from its owner. If the local replica does not have the record, it may
/// be too new, so the request goes to the owner too.
pub(crate) async fn read<A: Rpc, V: Serialize + PartialSchema>(
    app: &App,
    call: &RequestContext,
    freshness: Freshness,
    key: Key,
    request: A,
    view: impl FnOnce(Reader, A::Response) -> Result<V, Refusal>,
) -> Reply {
    let (served, old) = find(app, call, freshness, key, request, |_| Ok(())).await;
    with_stale_header(call, served, old, view)
}

/// Reads that record. The flag is true if it may be old.
pub(crate) async fn find<A: Rpc>(
    app: &App,
    call: &RequestContext,
    freshness: Freshness,
    key: Key,
    request: A,
    may: impl FnOnce(&A::Response) -> Result<(), Refusal>,
) -> (Served<A::Response>, bool) {
    let is_local = freshness.stale_ok && check_local_read(&app.http, call).is_ok();
    let at_hand = if is_local { app.cluster_info.read_local(key) } else { None };
    let old = at_hand.is_some();
    let served = match at_hand {
        Some(record) => Served { result: Ok(record), by: app.node, hops: 0 },
        None => app.router.send(request, call.context()).await,
    };
    (served.and_then(|record| may(&record).map(|()| record)), old)
}

/// Returns the reply, with the header if it may be old.
pub(crate) fn with_stale_header<T, V: Serialize + PartialSchema>(
    call: &RequestContext,
    served: Served<T>,
    old: bool,
    view: impl FnOnce(Reader, T) -> Result<V, Refusal>,
) -> Reply {
    let mut response = call.respond(StatusCode::OK, served, view)?;
    if old {
        response.headers_mut().insert(STALE, HeaderValue::from_static("true"));
    }
    Ok(response)
}

/// Returns true if the local replica says that a record can only be in the archive database.
pub(crate) fn is_offloaded(app: &App, key: Key) -> bool {
    let Some(partitions) = app.router.partitions() else { return false };
    let read = partitions.ledger().read_stale(partitions.group(key.slot()), &key.to_bytes());
    read == Err(Refused::Offloaded)
}
