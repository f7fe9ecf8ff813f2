//! Shows that a cluster from before tiered storage can turn it on.

use super::{RELEASES, Release, assert_responses};
use crate::support::archive::{CLASSES, Database, READS};
use crate::support::test_lock::ClusterPermit;
use std::path::Path;
use testkit::until;

#[tokio::test]
async fn the_history_of_0_2_0_is_uploaded_evicted_and_still_served() {
    // The nodes first call the ports on which they last met, which another test could use now.
    let _permit = ClusterPermit::acquire_exclusive();
    let Some(database) = Database::start() else { return };
    let release = Release::today(Path::new(RELEASES).join("0.2.0"));
    let unpacked = tempfile::tempdir().unwrap();
    let mut cluster = release.start(unpacked.path(), &[&database.flag()]).await;

    // The fixture has a segment with each kind of record of rides. Its trails are in no segment
    // yet, so they are sealed while the rides are evicted.
    for class in CLASSES {
        let has_rows = format!("SELECT count(*) > 0 FROM hansom_archive_{class}");
        until(&format!("a {class} is uploaded"), async || database.query(&has_rows) == "t").await;
        cluster.wait_for_equal_replicas().await;
        until("no segment waits for its upload", async || cluster.pending_segments().await == 0)
            .await;
        let oldest = cluster.oldest_segment_at(1, class).await;
        cluster.skip_days(2).await;
        cluster.confirm_time().await;
        cluster.skip_days(2).await;
        for node in cluster.running() {
            until(&format!("node {node} evicts its oldest {class} segment"), async || {
                cluster.oldest_segment_at(node, class).await.is_none_or(|at| Some(at) > oldest)
            })
            .await;
        }
    }

    // The trip that was under way has been abandoned in those days.
    let mut expected = release.expected();
    expected.responses.retain(|path, stored| {
        stored["trip_id"] != expected.trip && !path.starts_with("/v1/documents/retention")
    });
    assert_responses(&cluster, &expected.responses).await;
    until("the nodes have read the database", async || cluster.metric_sum(READS).await > 0).await;
}
