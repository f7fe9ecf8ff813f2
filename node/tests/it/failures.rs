//! Tests of a node that loses a task. It must fail, but a stop must raise no false alarm.

use crate::support::{Disks, environment, solo_in};
use ledger::TaskMonitor;
use node::Node;
use node::startup::StartError;
use std::time::Duration;
use testkit::WAIT_TIMEOUT;
use tokio::time::timeout;

/// Returns a node that serves clients, and what watches its tasks.
async fn monitored_node() -> (Node, TaskMonitor) {
    let environment = environment(&Disks::default(), 1);
    let monitor = environment.monitor.clone();
    (solo_in("", environment).await.inner, monitor)
}

#[tokio::test]
async fn a_node_fails_if_one_of_its_tasks_panics() {
    let (mut node, monitor) = monitored_node().await;
    tokio::spawn(monitor.must_run("sweep", async { panic!("a panic for a test") }));
    let failure = timeout(WAIT_TIMEOUT, node.failed()).await.unwrap();
    assert!(matches!(failure, StartError::Task("sweep")), "{failure}");
    node.stop().await;
}

#[tokio::test]
async fn a_node_that_stops_reports_no_task() {
    let (node, monitor) = monitored_node().await;
    node.stop().await;
    let reported = timeout(Duration::from_millis(500), monitor.failed()).await;
    assert!(reported.is_err(), "{reported:?}");
}
