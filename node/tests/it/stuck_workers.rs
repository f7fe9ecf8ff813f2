//! A node whose workers are stuck still passes the checks of consensus, which has its own thread.
//! Its peers must not take it for one that is merely busy.

use crate::support::{start, three_node_configs};
use std::sync::mpsc::sync_channel;
use testkit::{Client, until};
use tokio::runtime::Builder;
use tokio::sync::oneshot;

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_workers_are_stuck_loses_its_cells_until_they_run_again() {
    let mut configs = three_node_configs("");
    for (config, _) in &mut configs {
        config.timers = Default::default();
    }
    let [first, second, third] = configs;
    let (block, blocked) = oneshot::channel::<()>();
    let (release, released) = sync_channel::<()>(0);
    let (stop, stopped) = oneshot::channel::<()>();
    // This thread is the only worker of the third node.
    let worker = tokio::task::spawn_blocking(move || {
        Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let node = start(third.0, &third.1, 1).await;
            let _dropped = blocked.await;
            let _dropped = released.recv();
            let _dropped = stopped.await;
            node.stop().await;
        });
    });
    let (first, second) = tokio::join!(start(first.0, &first.1, 1), start(second.0, &second.1, 1));
    first.ready().await;
    wait_for_cell_owners(&first, 3).await;
    drop(block);
    wait_for_cell_owners(&first, 2).await;
    drop(release);
    wait_for_cell_owners(&first, 3).await;
    drop(stop);
    tokio::join!(worker, first.stop(), second.stop()).0.unwrap();
}

async fn wait_for_cell_owners(node: &Client, count: usize) {
    until(&format!("{count} of three live members own cells"), async || {
        let cluster = node.read("/v1/cluster").await;
        let members = cluster["members"].as_array().unwrap();
        let owners = members.iter().filter(|member| member["share_of_ring"].as_f64() > Some(0.0));
        members.len() == 3 && owners.count() == count
    })
    .await;
}
