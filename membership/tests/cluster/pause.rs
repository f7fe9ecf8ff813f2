//! A member in real time on a thread of its own, so that it can be paused like a process with
//! SIGSTOP.

use crate::net::{Net, cluster, config, ids, seeds, start, until};
use std::thread;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

#[tokio::test]
async fn a_member_that_was_paused_does_not_believe_that_it_is_alone() {
    let net = Net::default();
    let others = cluster(&net, 4).await;
    let (pause, mut pauses) = mpsc::channel(1);
    let (started, paused) = oneshot::channel();
    thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            started.send(start(config(5, 1, seeds(1..=5)), net.plug(5)).await).unwrap();
            while let Some(pause) = pauses.recv().await {
                thread::sleep(pause);
            }
        });
    });
    let paused = paused.await.unwrap();
    for member in others.values().chain([&paused]) {
        until(member, |view| ids(view) == [1, 2, 3, 4, 5]).await;
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    let mut views = paused.watch();
    views.mark_unchanged();
    pause.send(Duration::from_secs(3)).await.unwrap();
    for expected in [&[1, 2, 3, 4][..], &[1, 2, 3, 4, 5]] {
        for member in others.values() {
            until(member, |view| ids(view) == expected).await;
        }
    }
    // All others have added it again. Its own view has not changed, and must not change in the next
    // second.
    let quiet = tokio::time::timeout(Duration::from_secs(1), views.changed()).await;
    assert!(quiet.is_err(), "{:?}", views.borrow());
}
