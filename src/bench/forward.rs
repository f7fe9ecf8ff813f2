//! `hansom bench forward`: the cost of a forward to another node. It runs the routers of two nodes
//! in this process, with everything that is between them in production: connection pool, handshake,
//! envelope, and TCP over loopback. The response is a constant, so that only the forward is
//! measured. For comparison, it measures plain tarpc with the same codec and bytes, and the same
//! request served without a forward.

mod load;
mod plain;
mod two;

use load::{Load, Measured};
use node::clock::SystemClock;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// The requests in progress in each row.
const IN_FLIGHT: [usize; 4] = [1, 16, 64, 256];
/// The size of a request and of its response, in bytes: about that of a booking's.
const REQUEST_BYTES: usize = 150;
const RESPONSE_BYTES: usize = 70;
/// The number of measurements in a report; see [`measure`].
pub(crate) const MEASUREMENTS: u64 = 3 * IN_FLIGHT.len() as u64;

/// Why there is no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ForwardError {
    /// Loopback can't be used.
    #[error("cannot use loopback: {0}")]
    Loopback(#[from] std::io::Error),
    /// The nodes did not connect to each other.
    #[error("the two nodes did not connect: {0}")]
    Apart(String),
}

/// The results of one way to send requests, at one load.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Variant {
    /// Responses per second.
    pub(crate) per_s: f64,
    /// The median time to a response, in microseconds.
    pub p50_us: f64,
    /// The 99th percentile, in microseconds.
    pub p99_us: f64,
    /// The CPU time of this process per response, in microseconds. The process contains both nodes
    /// and the clients.
    pub(crate) cpu_us: f64,
    /// Requests that were refused or lost.
    pub(crate) failed: u64,
    /// For each response, the time since the measurement began, in milliseconds, and the duration,
    /// in microseconds.
    #[serde(skip)]
    pub(crate) samples: Vec<(u32, u32)>,
}

/// The three ways to send requests, at one load.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Row {
    /// The number of requests in progress.
    pub(crate) in_flight: usize,
    /// Served by the node that received the request.
    pub(crate) local: Variant,
    /// Served by the other node.
    pub(crate) forwarded: Variant,
    /// Plain tarpc.
    pub(crate) tarpc: Variant,
    /// The rate of forwarded requests, in percent of plain tarpc's.
    pub(crate) of_tarpc_pct: f64,
    /// The difference between the medians of forwarded and local responses, in microseconds.
    pub p50_above_local_us: f64,
}

/// Measures every row three times, `lasts` long each: local, forwarded, tarpc. `cpu_us` returns the
/// CPU time of this process so far, in microseconds. `done` is called after each of the
/// [`MEASUREMENTS`].
pub(crate) async fn measure(
    lasts: Duration,
    cpu_us: &(dyn Fn() -> u64 + Sync),
    done: &(dyn Fn() + Sync),
) -> Result<Vec<Row>, ForwardError> {
    let clock = Arc::new(SystemClock::new());
    let two = two::start(Arc::clone(&clock)).await?;
    let plain = plain::start().await?;
    let mut rows = Vec::new();
    for in_flight in IN_FLIGHT {
        let load = Load { in_flight, lasts, clock: &clock, cpu_us };
        let router = Arc::clone(&two.router);
        let local = load.run(move || two::send(Arc::clone(&router), two.at_home)).await;
        done();
        let router = Arc::clone(&two.router);
        let forwarded = load.run(move || two::send(Arc::clone(&router), two.elsewhere)).await;
        done();
        let client = plain.client.clone();
        let tarpc = load.run(move || plain::request(client.clone())).await;
        done();
        rows.push(row(in_flight, local, forwarded, tarpc));
    }
    Ok(rows)
}

fn row(in_flight: usize, local: Measured, forwarded: Measured, tarpc: Measured) -> Row {
    let [local, forwarded, tarpc] = [local, forwarded, tarpc].map(Measured::figures);
    Row {
        in_flight,
        of_tarpc_pct: 100.0 * forwarded.per_s / tarpc.per_s.max(f64::MIN_POSITIVE),
        p50_above_local_us: forwarded.p50_us - local.p50_us,
        local,
        forwarded,
        tarpc,
    }
}

/// The columns of a table of rows.
pub(crate) const HEADER: [&str; 11] = [
    "in flight",
    "local/s",
    "forwarded/s",
    "tarpc/s",
    "of tarpc %",
    "CPU us forwarded",
    "CPU us tarpc",
    "p50 us local",
    "p50 us forwarded",
    "p99 us forwarded",
    "p50 above local us",
];

impl Row {
    /// Returns the row as a line under [`HEADER`].
    pub(crate) fn line(&self) -> [String; 11] {
        let Self { in_flight, local, forwarded, tarpc, of_tarpc_pct, p50_above_local_us } = self;
        let whole = |value: f64| format!("{value:.0}");
        let tenth = |value: f64| format!("{value:.1}");
        [
            in_flight.to_string(),
            whole(local.per_s),
            whole(forwarded.per_s),
            whole(tarpc.per_s),
            tenth(*of_tarpc_pct),
            tenth(forwarded.cpu_us),
            tenth(tarpc.cpu_us),
            whole(local.p50_us),
            whole(forwarded.p50_us),
            whole(forwarded.p99_us),
            whole(*p50_above_local_us),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn every_row_has_responses_and_a_share() {
        let rows = measure(Duration::from_millis(200), &|| 0, &|| {}).await.unwrap();
        assert_eq!(rows.len(), IN_FLIGHT.len());
        for Row { local, forwarded, tarpc, of_tarpc_pct, .. } in rows {
            for way in [local, forwarded, tarpc] {
                assert!(way.per_s > 0.0 && way.failed == 0, "{way:?}");
            }
            assert!(of_tarpc_pct > 0.0);
        }
    }
}
