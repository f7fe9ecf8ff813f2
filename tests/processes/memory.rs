//! The memory of a node that has just started.

use crate::support::nodes::{Cluster, MANY_PARTITIONS};

/// Limit of the resident memory of a new node in KiB. It leaves out the pages of the program, which
/// are many in a test build. A node takes half of the limit. With transparent huge pages, it takes
/// nearly three times the limit.
const IDLE_KIB_MAX: u64 = 120 << 10;

#[tokio::test]
async fn a_new_node_takes_little_memory() {
    let cluster = Cluster::start(3, &[MANY_PARTITIONS]).await;
    for node in cluster.running() {
        let path = format!("/proc/{}/status", cluster.process(node));
        let status = std::fs::read_to_string(path).unwrap();
        let anonymous = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
        let kib: u64 = anonymous.trim_end_matches(" kB").trim().parse().unwrap();
        assert!(kib <= IDLE_KIB_MAX, "node {node} takes {kib} KiB");
    }
}
