//! The operators' console: a web page that each node serves at `/console/`. Its files are part of
//! the binary. They contain no data, so they need no token. The page reads everything through the
//! API, with the token of its user.
//!
//! The paths of the files contain a hash of all files, so browsers keep them and still get a new
//! build at once.

use crate::App;
use crate::http::response::Reply;
use axum::extract::State;
use axum::http::{HeaderName, HeaderValue, Uri, header};
use axum::middleware::map_response;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use axum::{Json, Router};
use proto::Code;
use proto::code::Refusal;
use proto::slot::frozen_hash;
use serde_json::json;
use std::sync::Arc;

macro_rules! files {
    ($($path:literal)*) => {
        &[$(($path, include_bytes!(concat!("../../console/", $path)).as_slice())),*]
    };
}

/// The page. `BUILD` stands for the hash of the files.
const INDEX: &str = include_str!("../../console/index.html");
/// The files of the page. A test compares this list with the folder.
const FILES: &[(&str, &[u8])] = files! {
    "api.js"
    "app.js"
    "cluster.css"
    "dom.js"
    "draw.js"
    "format.js"
    "geo.js"
    "icon.svg"
    "incidents.js"
    "live.js"
    "map.css"
    "names.js"
    "pages.css"
    "pages/booking-actions.js"
    "pages/booking.js"
    "pages/cluster.js"
    "pages/demo-strip.js"
    "pages/demo.js"
    "pages/emergencies.js"
    "pages/holds.js"
    "pages/emergency.js"
    "pages/lists.js"
    "pages/map-detail.js"
    "pages/map-tables.js"
    "pages/map.js"
    "pages/people.js"
    "pages/search.js"
    "parts.css"
    "reasons.js"
    "run.js"
    "sight.js"
    "small-map.js"
    "start.js"
    "streets.js"
    "style.css"
    "timeline.js"
    "tracks.js"
    "ui.js"
    "view.js"
};
/// The first script. It loads the page again if the others are of another build, so each build
/// serves it for all.
const START: &str = "start.js";

/// The page may load nothing from elsewhere. Browsers refuse text as HTML, so that the name of a
/// rider cannot become code.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'; require-trusted-types-for 'script'";
/// For files whose path changes with their contents.
const FOR_EVER: &str = "public, max-age=31536000, immutable";

/// What is the same for all requests.
#[derive(Debug)]
struct Page {
    build: String,
    /// True if the API needs tokens. The page then asks for one.
    tokens: bool,
}

/// Returns the routes of the page.
pub(crate) fn routes(tokens: bool) -> Router<App> {
    Router::new()
        .route("/console", get(async || Redirect::permanent("/console/")))
        .route("/console/", get(index))
        .route("/console/config.json", get(config))
        .route("/console/{build}/{*path}", get(file))
        .layer(map_response(protect))
        .with_state(Arc::new(Page { build: build(), tokens }))
}

/// Returns a hash of all files.
fn build() -> String {
    let files = FILES.iter().flat_map(|(path, bytes)| [path.as_bytes(), *bytes]);
    let hashes = files.chain([INDEX.as_bytes()]).flat_map(|part| frozen_hash(part).to_be_bytes());
    format!("{:08x}", frozen_hash(&hashes.collect::<Vec<u8>>()) >> 32)
}

async fn index(State(page): State<Arc<Page>>) -> Response {
    respond("index.html", "no-cache", INDEX.replace("BUILD", &page.build))
}

async fn config(State(page): State<Arc<Page>>) -> Response {
    let Page { build, tokens } = &*page;
    // The proxy of `hansom demo` changes the last value.
    let config = Json(json!({ "build": build, "tokens": tokens, "demo": false }));
    ([(header::CACHE_CONTROL, "no-store")], config).into_response()
}

async fn file(State(page): State<Arc<Page>>, uri: Uri) -> Reply {
    let path = uri.path().strip_prefix("/console/").and_then(|path| path.split_once('/'));
    let found = path.and_then(|(build, path)| {
        let (path, bytes) = FILES.iter().find(|(known, _)| *known == path)?;
        let ours = build == page.build;
        (ours || *path == START).then_some((*path, *bytes, ours))
    });
    let Some((path, bytes, ours)) = found else {
        let detail = format!("the console of this node has no file {}", uri.path());
        return Err(Refusal::new(Code::NoSuchPath, detail).into());
    };
    Ok(respond(path, if ours { FOR_EVER } else { "no-store" }, bytes))
}

fn respond(path: &str, keep: &'static str, body: impl IntoResponse) -> Response {
    let kind = match path.rsplit_once('.') {
        Some((_, "js")) => "text/javascript; charset=utf-8",
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    };
    ([(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, keep)], body).into_response()
}

/// Adds the headers that protect the page.
async fn protect(mut response: Response) -> Response {
    let headers: [(HeaderName, &str); 3] = [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    for (name, value) in headers {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::pricing::fare::Currency;
    use std::collections::BTreeSet;
    use std::path::Path;

    /// Returns the paths of all files below a folder of the console.
    fn files(folder: &str) -> BTreeSet<String> {
        let console = Path::new(env!("CARGO_MANIFEST_DIR")).join("console");
        let mut found = BTreeSet::new();
        for entry in std::fs::read_dir(console.join(folder)).unwrap() {
            let entry = entry.unwrap();
            let name = entry.file_name().into_string().unwrap();
            let path = if folder.is_empty() { name } else { format!("{folder}/{name}") };
            if entry.file_type().unwrap().is_dir() {
                found.extend(files(&path));
            } else {
                found.insert(path);
            }
        }
        found
    }

    #[test]
    fn the_binary_has_every_file_of_the_page() {
        let mut there = files("");
        there.retain(|path| path != "index.html" && !path.starts_with("dev/"));
        let served: BTreeSet<String> = FILES.iter().map(|(path, _)| (*path).to_owned()).collect();
        assert_eq!(served, there);
        assert_eq!(build().len(), 8);
    }

    #[test]
    fn the_page_has_the_decimals_of_each_currency() {
        let script = include_str!("../../console/format.js");
        let codes = ('A'..='Z').flat_map(|a| {
            ('A'..='Z').flat_map(move |b| ('A'..='Z').map(move |c| format!("{a}{b}{c}")))
        });
        let codes: Vec<String> = codes.collect();
        for decimals in [0, 3] {
            let has = |code: &&String| code.parse::<Currency>().unwrap().decimals() == decimals;
            let names: Vec<&str> = codes.iter().filter(has).map(String::as_str).collect();
            let line = format!("[{decimals}, '{}']", names.join(" "));
            assert!(script.contains(&line), "format.js lacks {line}");
        }
    }
}
