//! `hansom client drive --phone`: the trip survives on the phone when all nodes lose their disks.

use crate::support::commands::BackgroundCommand;
use crate::support::files::seal_keys;
use crate::support::nodes::{Cluster, hansom};
use proto::DriverId;
use serde_json::json;
use std::path::Path;
use testkit::SQUARE;

/// Returns the names of all files in a folder.
fn names(folder: &Path) -> Vec<String> {
    let files = std::fs::read_dir(folder).unwrap();
    files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect()
}

#[tokio::test]
async fn a_driver_with_a_phone_goes_on_after_all_disks_are_lost() {
    let (files, keys) = seal_keys();
    let mut cluster = Cluster::start(3, &[&keys]).await;

    let phone = files.path().join("phone");
    let mut drive = hansom();
    let nodes = [1, 2, 3].map(|node| cluster.http(node).to_string()).join(",");
    drive.args(["client", "--node", &nodes, "drive", "--name=dee", "--phone"]).arg(&phone);
    drive.arg(format!("--at={},{}", SQUARE.0, SQUARE.1));
    let mut drive = BackgroundCommand::start(drive);
    drive.wait_for_output(&["on duty"]).await;
    let dee = DriverId::of_name("dee").to_string();
    let ada = cluster.rider_at(1, "ada").await;
    cluster.book(&ada, SQUARE).await;
    let trip = cluster.accept(&dee).await;
    cluster.step(&dee, &trip, &["arrive", "start"]).await;
    // The exchange after the step before may have stored this one too, so their order varies.
    drive.wait_for_output(&["IN_PROGRESS"]).await;
    drive.wait_for_output(&[&format!("the phone has stored {trip}@1.3")]).await;

    cluster.bootstrap_again(&[&keys, "--region=2"]).await;
    cluster.wait_for_field(&format!("/v1/trips/{trip}"), "status", json!("IN_PROGRESS")).await;
    cluster.step(&dee, &trip, &["end"]).await;
    let end = format!("{trip}@1.3-2.4+over");
    drive.wait_for_output(&["COMPLETED"]).await;
    drive.wait_for_output(&[&format!("the phone has stored {end}")]).await;
    assert_eq!(names(&phone.join(&dee)), [end]);
    cluster.wait_for_field(&format!("/v1/drivers/{dee}"), "can_accept_bookings", true).await;
    let (status, out, stderr) = drive.interrupt().await;
    assert_eq!(status, 0, "{out}{stderr}");
}
