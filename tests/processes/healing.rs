//! A bit flips in each store in turn, and a disk goes back in time. Nothing but a supervisor, which
//! restarts a node that has ended, brings the cluster back to three good replicas.

use crate::support::commands::run;
use crate::support::files::files;
use crate::support::nodes::{Cluster, hansom};
use crate::support::people::Caller;
use futures_util::future::join_all;
use serde_json::json;
use std::fs;
use std::path::Path;
use std::process::Command;
use testkit::{SQUARE, eventually, free_address};

const FLAGS: &[&str] = &["--partitions=1", "--replace-after-ms=2000"];
/// Number of riders who fill the history at once.
const RIDERS: usize = 20;

/// Flips a bit in each copy of some bytes in the files of a folder.
fn flip_bits(folder: &Path, bytes: &[u8]) {
    let mut flipped = 0;
    for file in files(folder) {
        let mut content = fs::read(&file).unwrap();
        let places = content.windows(bytes.len()).enumerate().filter(|(_, it)| *it == bytes);
        let places: Vec<usize> = places.map(|(at, _)| at + bytes.len() / 2).collect();
        places.iter().for_each(|at| content[*at] ^= 1);
        if !places.is_empty() {
            flipped += places.len();
            fs::write(file, content).unwrap();
        }
    }
    assert!(flipped > 0, "{} lacks the bytes", folder.display());
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

impl Cluster {
    /// Starts a node that sets its files aside, and starts it again. Returns its new id.
    async fn restart_after_damage(&mut self, node: u64, says: &str) -> u64 {
        self.spawn(node);
        let (status, log) = self.wait_for_exit(node).await;
        assert!(status == 1 && log.contains(says) && log.contains("Its files were moved"), "{log}");
        let new = self.start_as_new(node).await;
        self.wait_until_balanced().await;
        assert_eq!(self.metric(new, "hansom_set_aside_folders").await, 1);
        new
    }

    /// Cancels bookings until each node has a history segment on its disk. Returns them, oldest
    /// first.
    async fn fill_history(&self) -> Vec<String> {
        let ada = json!({ "name": "ada" });
        let register = async |_| {
            self.post("/v1/riders", Caller::Nobody, &ada).await.expect(201).text("rider_id")
        };
        let riders = join_all((0..RIDERS).map(register)).await;
        let book = async |rider: &String| {
            let booking = self.book(rider, SQUARE).await;
            let cancel = format!("/v1/bookings/{booking}/cancel");
            self.post(&cancel, Caller::Rider(rider), &json!({ "reason": "no" })).await.expect(200);
            booking
        };
        let mut bookings = Vec::new();
        while self.metric(1, r#"hansom_history_bytes{kind="ride"}"#).await == 0 {
            assert!(bookings.len() < 10_000, "no segment is sealed");
            bookings.extend(join_all(riders.iter().map(book)).await);
        }
        self.force_snapshots(&riders).await;
        bookings
    }

    /// Starts node 1 with `--single`.
    async fn start_single() -> Self {
        let mut cluster = Self::unstarted(1, FLAGS);
        cluster.set_own_flags(1, &["--single", "--bootstrap-wait-ms=0"]);
        cluster.restart(1).await;
        cluster
    }

    async fn wait_for_last_members(&self, node: u64, count: usize) {
        eventually(&format!("node {node} has stored {count} addresses"), async || {
            let text = fs::read_to_string(self.data(node).join("last-members")).ok()?;
            (text.lines().count() == count).then_some(())
        })
        .await;
    }

    async fn has_rider(&self, rider: &str) {
        self.get(self.any(), &format!("/v1/riders/{rider}")).await.expect(200);
    }
}

#[tokio::test]
async fn a_damaged_log_and_a_disk_that_went_back_are_replaced_while_the_others_have_a_quorum() {
    let mut cluster = Cluster::start(3, FLAGS).await;
    let name = "Zacharias Marked";
    let marked = cluster.post("/v1/riders", Caller::Nobody, &json!({ "name": name })).await;
    let marked = marked.expect(201).text("rider_id");
    cluster.wait_for_equal_replicas().await;
    cluster.stop(1).await;
    flip_bits(&cluster.data(1).join("log"), name.as_bytes());
    let mut verify = hansom();
    verify.args(["ledger", "verify"]).arg(cluster.data(1));
    let (status, _, said) = run(verify).await;
    assert!(status == 1 && said.contains("the store `log` is damaged"), "{said}");

    // Without a quorum of the others, this may be the last copy.
    cluster.kill(2);
    cluster.spawn(1);
    assert!(cluster.wait_for_exit(1).await.1.contains("Nothing was changed"));
    cluster.restart(2).await;
    cluster.restart_after_damage(1, "is damaged").await;

    let old = tempfile::tempdir().unwrap();
    cluster.stop(2).await;
    copy(&cluster.data(2), &old.path().join("data"));
    cluster.restart(2).await;
    let later = cluster.post("/v1/riders", Caller::Nobody, &json!({ "name": "later" })).await;
    let later = later.expect(201).text("rider_id");
    cluster.wait_for_equal_replicas().await;
    cluster.kill(2);
    cluster.wipe(2);
    copy(&old.path().join("data"), &cluster.data(2));
    cluster.spawn(2);
    assert!(cluster.wait_for_exit(2).await.1.contains("has gone back in time"));
    cluster.restart_after_damage(2, "has gone back in time").await;

    cluster.kill(3);
    cluster.has_rider(&marked).await;
    cluster.has_rider(&later).await;
}

#[tokio::test]
async fn damaged_history_and_a_damaged_index_are_repaired() {
    let mut cluster = Cluster::start(3, FLAGS).await;
    let bookings = cluster.fill_history().await;
    cluster.wait_for_equal_replicas().await;
    // The record is encrypted with the secret of its rider. Its key is not, but the index leaves
    // out how neighbouring keys begin.
    let first = proto::record::Key::Booking(bookings[0].parse().unwrap()).to_bytes();
    let serves_all = async |cluster: &Cluster, node| {
        for booking in bookings.iter().step_by(35) {
            let path = format!("GET /v1/bookings/{booking}?stale_ok=true");
            eventually("the node has the booking itself", async || {
                let response = cluster.request(node, &path).try_send().await?;
                (response.status == 200 && response.hops() == 0).then_some(())
            })
            .await;
        }
    };
    for (node, store) in [(1, "pages"), (2, "snapshots")] {
        cluster.stop(node).await;
        flip_bits(&cluster.data(node).join(store), &first[first.len() - 8..]);
        cluster.allow_error_logs(node);
    }
    // The index loses what follows the damage, and gets it again from the segments.
    cluster.restart(1).await;
    serves_all(&cluster, 1).await;
    // The segment is still in the journal of its store, which cannot be opened with the damage.
    let new = cluster.restart_after_damage(2, "is damaged").await;
    cluster.kill(3);
    serves_all(&cluster, new).await;
}

#[tokio::test]
async fn a_node_heals_although_all_its_seeds_are_gone() {
    let mut cluster = Cluster::start(3, FLAGS).await;
    // No other node has this one as a seed, so none calls it.
    let node = cluster.join().await;
    cluster.wait_for_last_members(node, 3).await;
    cluster.stop(node).await;
    fs::remove_dir_all(cluster.data(node).join("log/pages")).unwrap();
    cluster.set_own_flags(node, &[&format!("--seeds={}", free_address())]);

    cluster.spawn(node);
    let (_, log) = cluster.wait_for_exit(node).await;
    assert!(log.contains("Its files were moved"), "{log}");
    cluster.start_as_new(node).await;
}

#[tokio::test]
async fn a_single_node_that_others_have_joined_heals_and_bootstraps_no_second_cluster() {
    let mut cluster = Cluster::start_single().await;
    let rider = cluster.rider_at(1, "ada").await;
    cluster.join().await;
    cluster.join().await;
    eventually("each partition has three voters", async || {
        let view = cluster.get(3, "/v1/cluster/partitions").await.expect(200).json;
        let mut partitions = view["partitions"].as_array()?.iter();
        partitions.all(|it| it["voters"].as_array().map(Vec::len) == Some(3)).then_some(())
    })
    .await;
    cluster.wait_until_balanced().await;
    cluster.wait_for_equal_replicas().await;
    cluster.wait_for_last_members(1, 2).await;
    cluster.stop(1).await;
    fs::remove_dir_all(cluster.data(1).join("log/pages")).unwrap();
    cluster.spawn(1);
    let (_, log) = cluster.wait_for_exit(1).await;
    assert!(log.contains("Its files were moved"), "{log}");

    // The node is empty now, and no member calls it.
    cluster.kill(2);
    cluster.kill(3);
    cluster.spawn(1);
    eventually("the node waits for its cluster", async || {
        let ready = cluster.request(1, "GET /readyz").try_send().await?;
        assert_eq!(ready.status, 503);
        ready.text.contains("will only join it").then_some(())
    })
    .await;
    cluster.kill(1);

    cluster.spawn(2);
    cluster.spawn(3);
    let new = cluster.start_as_new(1).await;
    cluster.get(new, &format!("/v1/riders/{rider}")).await.expect(200);
}

#[tokio::test]
async fn a_single_node_that_is_left_alone_keeps_its_only_copy() {
    let mut cluster = Cluster::start_single().await;
    cluster.join().await;
    cluster.wait_for_last_members(1, 1).await;
    let mut drain = hansom();
    drain.args(["node", "drain", "n2", "--node", &format!("http://{}", cluster.http(1))]);
    let (status, out, stderr) = run(drain).await;
    assert!(status == 0, "{out}{stderr}");
    cluster.kill(2);
    eventually("the second node is removed", async || {
        let removed = cluster.request(1, "DELETE /v1/cluster/nodes/n2").try_send().await?;
        (removed.status == 200).then_some(())
    })
    .await;
    cluster.wait_for_last_members(1, 0).await;
    cluster.stop(1).await;

    // The address of the former member now has another cluster, with the same name and key.
    cluster.wipe(2);
    cluster.set_own_flags(2, &["--single", "--bootstrap-wait-ms=0"]);
    cluster.spawn(2);
    eventually("the other cluster is ready", async || {
        (cluster.request(2, "GET /readyz").try_send().await?.status == 200).then_some(())
    })
    .await;

    fs::remove_dir_all(cluster.data(1).join("log/pages")).unwrap();
    cluster.spawn(1);
    let (status, log) = cluster.wait_for_exit(1).await;
    assert!(status == 1 && log.contains("Nothing was changed"), "{log}");
    assert!(cluster.data(1).join("snapshots").exists());
}
