//! Tests of host names that move, with a name server that the test controls.

use crate::support::{Disks, config, environment, insist, own_address, request, rider, until};
use connectors::stream::BoxStream;
use futures_util::future::{BoxFuture, join_all};
use membership::{Address, Datagrams};
use node::clock::SystemClock;
use node::net::{Listener, Net, Tcp};
use node::{Node, NodeDeps};
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

const HOSTS: [&str; 3] = ["a", "b", "c"];

/// The real network, with names from a table.
#[derive(Debug, Default)]
struct NameServer(Mutex<BTreeMap<String, SocketAddr>>);

impl NameServer {
    fn set(&self, host: &str, at: SocketAddr) {
        self.0.lock().insert(host.to_owned(), at);
    }

    /// Starts a node that listens at `at`, and advertises the name `host`.
    async fn start(
        self: &Arc<Self>,
        host: &str,
        at: SocketAddr,
        disks: &Disks,
        generation: u64,
    ) -> Node {
        let flags = format!(
            "--seeds a:1,b:1,c:1 --peer {at} --peer-advertised {host}:1 --http 127.0.0.1:0 \
             --partitions 4 --cluster-key 0123456789abcdef"
        );
        let usual = environment(Arc::new(SystemClock::new()), None, disks, generation);
        let deps = NodeDeps { net: Arc::clone(self) as Arc<dyn Net>, ..usual };
        Node::start(config(&flags).unwrap(), deps).await.unwrap()
    }
}

impl Net for NameServer {
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<BoxStream>> {
        Tcp.connect(to)
    }
    fn bind(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Tcp.bind(at)
    }
    fn datagrams(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Datagrams>>> {
        Tcp.datagrams(at)
    }
    fn resolve<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        let found = match address {
            Address::Ip(at) => Some(*at),
            Address::Name { host, .. } => self.0.lock().get(host).copied(),
        };
        Box::pin(async move { found.map(|at| vec![at]).ok_or(io::Error::other("no such host")) })
    }
}

/// Waits until every node is ready, and has each member at its present address.
async fn until_together(nodes: &[Node], places: [SocketAddr; 3]) {
    for node in nodes {
        until("all know the addresses", || async {
            node.membership().view().members().iter().map(|member| member.peer).eq(places)
                && request(node.http(), "GET", "/readyz", &[], "").await.status() == 200
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_follow_names_that_move_and_need_no_name_server_for_a_restart() {
    let names = Arc::<NameServer>::default();
    let disks = HOSTS.map(|_| Disks::default());
    let start_all = async |places: [SocketAddr; 3], generation| {
        join_all((0..3).map(|n| names.start(HOSTS[n], places[n], &disks[n], generation))).await
    };
    let first = HOSTS.map(|_| own_address());
    HOSTS.iter().zip(first).for_each(|(host, at)| names.set(host, at));
    let nodes = start_all(first, 1).await;
    until_together(&nodes, first).await;
    let path = format!("/v1/riders/{}", rider(nodes[0].http(), "ada").await);
    join_all(nodes.into_iter().map(Node::stop)).await;

    // All three move. Their names follow only after they have started, as with a cache.
    let second = HOSTS.map(|_| own_address());
    let nodes = start_all(second, 2).await;
    let ready: Value =
        request(nodes[0].http(), "GET", "/readyz", &[], "").await.json().await.unwrap();
    assert!(ready["reasons"][0].as_str().unwrap().contains("misses n2, n3"), "{ready}");
    HOSTS.iter().zip(second).for_each(|(host, at)| names.set(host, at));
    until_together(&nodes, second).await;
    assert_eq!(insist(nodes[1].http(), "GET", &path, &[], Value::Null).await.0, 200);
    for disks in &disks {
        until("the addresses are stored", || async { disks.last_addresses() == second }).await;
    }
    join_all(nodes.into_iter().map(Node::stop)).await;

    names.0.lock().clear();
    let nodes = start_all(second, 3).await;
    until_together(&nodes, second).await;
    assert_eq!(insist(nodes[2].http(), "GET", &path, &[], Value::Null).await.0, 200);
    join_all(nodes.into_iter().map(Node::stop)).await;
}
