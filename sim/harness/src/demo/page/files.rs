//! Serves the console's files from a directory, for `--console-dir`. They are read for each
//! request, so a developer sees an edit after a reload, without a build.

use super::proxy::{Proxy, refusal};
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use proto::Code;
use std::path::Path;
use tokio::fs;

/// Where `index.html` loads the other files from. Nodes replace `BUILD` with a hash, but we do not.
const PREFIX: &str = "/console/BUILD/";

/// Responds with a file of the directory, or forwards a request that is not for a file.
pub(super) async fn serve(directory: &Path, proxy: &Proxy, parts: Parts, body: Body) -> Response {
    if let Some(name) = parts.uri.path().strip_prefix(PREFIX) {
        return file(directory, name).await;
    }
    let is_index = parts.uri.path() == "/console/";
    let forwarded = proxy.forward(parts, body).await;
    // The page gets the node's policy, so that code which a node would forbid fails here too.
    let policy = forwarded.headers().get(header::CONTENT_SECURITY_POLICY).cloned();
    let Some(policy) = policy.filter(|_| is_index) else { return forwarded };
    let mut index = file(directory, "index.html").await;
    index.headers_mut().insert(header::CONTENT_SECURITY_POLICY, policy);
    index
}

async fn file(directory: &Path, name: &str) -> Response {
    let Some(bytes) = read_below(directory, name).await else {
        let detail = format!("--console-dir has no file {name}");
        return refusal(StatusCode::NOT_FOUND, Code::NoSuchPath, &detail);
    };
    let kind = match name.rsplit_once('.') {
        Some((_, "js")) => "text/javascript; charset=utf-8",
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        Some((_, "html")) => "text/html; charset=utf-8",
        _ => "application/octet-stream",
    };
    ([(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "no-store")], bytes).into_response()
}

/// Reads a file, unless `..`, an absolute path or a symbolic link leads out of the directory.
pub(super) async fn read_below(directory: &Path, name: &str) -> Option<Vec<u8>> {
    let directory = fs::canonicalize(directory).await.ok()?;
    let path = fs::canonicalize(directory.join(name)).await.ok()?;
    if path.starts_with(&directory) { fs::read(path).await.ok() } else { None }
}
