//! The HTTP connections that the phones of a worker share.

use crate::bench::raw_http::RawConnection;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// The connections of a pool, to all nodes together.
const POOL_CONNECTIONS_MAX: usize = 2_400;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Connections that phones share for their requests, as they would behind a load balancer. Each
/// node has its permits, and its idle connections.
pub(super) struct ConnectionPool(BTreeMap<SocketAddr, (Semaphore, Mutex<Vec<RawConnection>>)>);

impl ConnectionPool {
    pub(super) fn new(nodes: &[SocketAddr]) -> Self {
        let empty = || (Semaphore::new(POOL_CONNECTIONS_MAX / nodes.len()), Mutex::default());
        Self(nodes.iter().map(|node| (*node, empty())).collect())
    }

    pub(super) async fn send(&self, to: SocketAddr, request: &[u8]) -> io::Result<(u16, Vec<u8>)> {
        let (permits, idle) = &self.0[&to];
        let _permit = permits.acquire().await;
        let exchange = |mut connection: RawConnection| async move {
            let (status, body) = timeout(RESPONSE_TIMEOUT, connection.request(request)).await??;
            let body = body.to_vec();
            idle.lock().push(connection);
            Ok((status, body))
        };
        // The node may have closed an idle connection. Browsers then open another one, too.
        let reused = idle.lock().pop();
        if let Some(connection) = reused
            && let Ok(response) = exchange(connection).await
        {
            return Ok(response);
        }
        exchange(RawConnection::open(to).await?).await
    }
}
