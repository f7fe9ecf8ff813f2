//! Tests of host names that move, with a name server that the test controls.

use crate::support::{Disks, SLOW_ELECTIONS, TestNode, config, environment};
use forwarding::net::BoxStream;
use forwarding::net::{Listener, Net, Tcp};
use futures_util::future::{BoxFuture, join_all};
use membership::Address;
use node::NodeDeps;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use testkit::{free_address, until};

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
    ) -> TestNode {
        let flags = format!(
            "--seeds a:1,b:1,c:1 --peer {at} --peer-advertised {host}:1 --http 127.0.0.1:0 \
             --partitions 4 --cluster-key 0123456789abcdef {SLOW_ELECTIONS}"
        );
        let usual = environment(disks, generation);
        let deps = NodeDeps { net: Arc::clone(self) as Arc<dyn Net>, ..usual };
        TestNode::start(config(&flags).unwrap(), deps).await
    }
}

impl Net for NameServer {
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<BoxStream>> {
        Tcp.connect(to)
    }
    fn bind(&self, at: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Tcp.bind(at)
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
async fn wait_until_connected(nodes: &[TestNode], places: [SocketAddr; 3]) {
    for node in nodes {
        until("all know the addresses", async || {
            node.inner.membership().view().members().iter().map(|member| member.peer).eq(places)
                && node.get("/readyz").await.status == 200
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
    let first = HOSTS.map(|_| free_address());
    HOSTS.iter().zip(first).for_each(|(host, at)| names.set(host, at));
    let nodes = start_all(first, 1).await;
    wait_until_connected(&nodes, first).await;
    let path = format!("/v1/riders/{}", nodes[0].rider("ada").await);
    join_all(nodes.into_iter().map(TestNode::stop)).await;

    // All three move. Their names follow only after they have started, as with a cache.
    let second = HOSTS.map(|_| free_address());
    let nodes = start_all(second, 2).await;
    let ready = nodes[0].get("/readyz").await.json;
    assert!(ready["reasons"][0].as_str().unwrap().contains("misses n2, n3"), "{ready}");
    HOSTS.iter().zip(second).for_each(|(host, at)| names.set(host, at));
    wait_until_connected(&nodes, second).await;
    nodes[1].get(&path).await.expect(200);
    for disks in &disks {
        until("the addresses are stored", async || disks.last_addresses() == second).await;
    }
    join_all(nodes.into_iter().map(TestNode::stop)).await;

    names.0.lock().clear();
    let nodes = start_all(second, 3).await;
    wait_until_connected(&nodes, second).await;
    nodes[2].get(&path).await.expect(200);
    join_all(nodes.into_iter().map(TestNode::stop)).await;
}
