//! An HTTP server without a node behind it: an ordinary handler that parses one position as JSON
//! and responds that it was applied. `hansom bench ingest --compare axum` runs it as a separate
//! process, and sends it the same requests as a node.

use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::post;
use axum::serve::ListenerExt as _;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::process::ExitCode;

/// The options of `hansom bench bare`.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct BareArgs {
    /// Address to listen on.
    #[arg(long, value_name = "ADDR")]
    pub(crate) http: SocketAddr,
}

/// A position, as phones send it to a node.
#[derive(Debug, Deserialize)]
struct Position {
    lat: f64,
    lng: f64,
    speed_kmh: Option<f64>,
    heading_deg: Option<f64>,
    accuracy_m: Option<f64>,
    ts: u64,
}

#[derive(Debug, Serialize)]
struct PingCounts {
    applied: u32,
    stale: u32,
    refused: u32,
}

/// Reads every field, so that the compiler can't skip the parsing of any.
async fn locate(
    Path(driver): Path<String>,
    Json(sent): Json<Position>,
) -> (StatusCode, Json<PingCounts>) {
    let Position { lat, lng, speed_kmh, heading_deg, accuracy_m, ts } = sent;
    let measured = [speed_kmh, heading_deg, accuracy_m].into_iter().flatten();
    let good = lat.abs() <= 90.0
        && lng.abs() <= 180.0
        && ts > 0
        && !driver.is_empty()
        && measured.into_iter().all(|value| value >= 0.0);
    let (applied, refused) = if good { (1, 0) } else { (0, 1) };
    (StatusCode::ACCEPTED, Json(PingCounts { applied, stale: 0, refused }))
}

/// Serves requests until the process is killed.
pub(crate) async fn run(args: BareArgs) -> ExitCode {
    let app = Router::new().route("/v1/drivers/{id}/location", post(locate));
    let served = async {
        let listener = tokio::net::TcpListener::bind(args.http).await?.tap_io(|stream| {
            // An error here only increases the latency, which the results show.
            let _slower = stream.set_nodelay(true);
        });
        axum::serve(listener, app).await
    };
    let ended = served.await.map(|()| "the bare handler has ended");
    node::print::finish("hansom bench bare", ended)
}
