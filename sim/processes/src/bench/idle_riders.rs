//! Ages a cluster: registers riders who have a phone number, and never take a ride.

use super::BenchError;
use super::raw_http::{self, RawConnection};
use crate::machine::WrittenBytes;
use crate::report::progress::print_status;
use futures_util::future::try_join_all;
use serde_json::json;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The size of the range of numbers that [`phone`] uses.
const RIDERS_MAX: i64 = 10_000_000;
/// Registrations in flight. They share the syncs of the logs.
const CONNECTIONS: usize = 384;
/// A node may shed a registration, or be unreachable, for two minutes.
const TRIES_MAX: usize = 1_200;
const RETRY_DELAY: Duration = Duration::from_millis(100);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
const RIDERS_PER_STATUS: u32 = 50_000;
/// Nodes have finished their snapshots when they write less than this in one period.
const QUIET_BYTES: u64 = 2 << 20;
const QUIET_PERIOD: Duration = Duration::from_secs(5);
const QUIET_PERIODS_MAX: usize = 24;

/// The flag that `bench city` and `bench rides` share.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct IdleRiders {
    /// First register so many riders who take no ride, each with a phone number of their own.
    #[arg(long = "idle-riders", id = "idle_riders", default_value_t = 0, value_name = "N", value_parser = clap::value_parser!(u32).range(..=RIDERS_MAX))]
    pub count: u32,
}

/// Returns a rider's name, which is also their external id.
pub(super) fn name(number: u32) -> String {
    format!("idle {number}")
}

/// Returns a rider's number, a Portuguese mobile one.
pub(super) fn phone(number: u32) -> String {
    format!("+35191{number:07}")
}

impl IdleRiders {
    /// Registers the riders as fast as the nodes admit them. `headers` are lines with their ends.
    pub(super) async fn register(
        self,
        nodes: &[SocketAddr],
        headers: &str,
    ) -> Result<(), BenchError> {
        let next = AtomicU32::new(0);
        let clerks = nodes.iter().cycle().take(CONNECTIONS);
        try_join_all(clerks.map(|node| self.register_at(*node, headers, &next))).await?;
        Ok(())
    }

    async fn register_at(
        self,
        node: SocketAddr,
        headers: &str,
        next: &AtomicU32,
    ) -> Result<(), BenchError> {
        let mut connection = None;
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= self.count {
                return Ok(());
            }
            if number.is_multiple_of(RIDERS_PER_STATUS) {
                print_status(&format!("registering idle riders: {number} of {}", self.count));
            }
            // The external id makes a repeat harmless, without an idempotency key to store.
            let (name, phone) = (name(number), phone(number));
            let body = json!({ "name": name, "external_id": name, "phone": phone, "locale": "en" });
            let mut request = Vec::new();
            raw_http::write_post("/v1/riders", headers, &body.to_string(), &mut request);
            for tries in 1..=TRIES_MAX {
                match send(&mut connection, node, &request).await {
                    Ok((200..300, _)) => break,
                    Ok((429 | 500.., _)) | Err(_) if tries < TRIES_MAX => sleep(RETRY_DELAY).await,
                    last => {
                        let why = format!("failed to register {name} in {tries} tries: {last:?}");
                        return Err(BenchError::Protocol(why));
                    }
                }
            }
        }
    }
}

/// Sends a request, and returns the status and the body. It connects first if `connection` is
/// `None`, and leaves it `None` after an error.
pub(super) async fn send(
    connection: &mut Option<RawConnection>,
    node: SocketAddr,
    request: &[u8],
) -> io::Result<(u16, String)> {
    let mut open = match connection.take() {
        Some(open) => open,
        None => RawConnection::open(node).await?,
    };
    let (status, body) = timeout(RESPONSE_TIMEOUT, open.request(request)).await??;
    let body = String::from_utf8_lossy(body).into_owned();
    *connection = Some(open);
    Ok((status, body))
}

/// Waits for the snapshots that the registrations have caused, so that no measurement has them.
pub(super) async fn wait_for_snapshots(processes: &[u32]) {
    print_status("waiting until the nodes have written their snapshots");
    for _ in 0..QUIET_PERIODS_MAX {
        let before = WrittenBytes::of_all(processes);
        sleep(QUIET_PERIOD).await;
        if WrittenBytes::of_all(processes).since(before).in_calls < QUIET_BYTES {
            return;
        }
    }
    print_status("the nodes are still writing, so the next figures may be too high");
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::StatusCode;
    use axum::{Json, Router};
    use parking_lot::Mutex;
    use serde_json::Value;
    use std::collections::BTreeMap;
    use std::sync::Arc;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn shed_registrations_are_repeated_and_numbers_are_distinct() {
        let tries = Arc::new(Mutex::new(BTreeMap::<String, u32>::new()));
        let seen = Arc::clone(&tries);
        let shed_once = move |Json(rider): Json<Value>| {
            let mut seen = seen.lock();
            let count = seen.entry(rider["phone"].to_string()).or_default();
            *count += 1;
            let status =
                if *count == 1 { StatusCode::TOO_MANY_REQUESTS } else { StatusCode::CREATED };
            std::future::ready((status, "{}"))
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let node = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, Router::new().fallback(shed_once)).await });
        IdleRiders { count: 20 }.register(&[node], "").await.unwrap();
        assert_eq!(tries.lock().values().copied().collect::<Vec<_>>(), [2; 20]);
    }
}
