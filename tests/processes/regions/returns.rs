//! A region fails, and returns after another one has taken its city. The simulation has the other
//! cases, in `sim/cluster/tests/it/regions.rs`.

use super::copies::wait_for_status;
use super::moves::{allow_rides_for_later, opening_in};
use super::{Copies, Regions, assert_redirected};
use crate::support::commands::run;
use crate::support::nodes::hansom;
use serde_json::json;
use testkit::{Ride, SQUARE, north_of};

const HOUR_MS: u64 = 3_600_000;

#[tokio::test]
async fn a_region_that_returns_sends_no_second_car_and_ends_no_live_ride() {
    let mut regions = Regions::start().await;
    let Ride { driver, rider, booking, trip, .. } = regions.one.assigned_ride(1).await;
    let mut phone = Copies::default();
    phone.back_up(&regions.one, &driver).await;
    let bob = regions.one.rider_at(1, "bob").await;
    wait_for_status(&regions.two, &format!("/v1/riders/{bob}"), 200).await;
    let lost = regions.one.at(1).book(&bob, north_of(SQUARE, 20_000.0)).await;

    regions.one.kill(1);
    let (_, status, _) = regions.run(&regions.two, &["status"]).await;
    assert!(status.contains("DOWN"), "{status}");
    let (_, taken, _) = regions.run(&regions.two, &["take", "1"]).await;
    assert!(taken.contains("region 1 is down, and is now fenced"), "{taken}");
    phone.back_up(&regions.two, &driver).await;
    regions.two.step(&driver, &trip, &["start"]).await;

    regions.one.restart(1).await;
    let Regions { one, two, .. } = &regions;
    let (by_rider, path) = (one.at(1).as_rider(&rider), format!("/v1/bookings/{booking}"));
    assert_redirected(&by_rider.get(&path).await, 2);
    assert_redirected(&by_rider.post(&format!("{path}/cancel"), &json!({})).await, 2);
    two.step(&driver, &trip, &["end"]).await;
    let path = format!("/v1/bookings/{lost}");
    one.wait_for_field(&path, "cancellation_reason", "OUTDATED").await;
    assert_redirected(&two.get(1, &path).await, 1);
}

#[tokio::test]
async fn rides_for_later_come_back_once_from_a_backup_and_from_their_region() {
    let mut regions = Regions::start().await;
    allow_rides_for_later(&regions.one).await;
    let one = regions.one.at(1);
    let person = json!({ "name": "ada", "phone": "+999 555 0142" });
    let ada = one.post("/v1/riders", &person).await.expect(201).text("rider_id");
    let soon = one.book_with(&ada, &opening_in(HOUR_MS, "CASH")).await;
    let next_day = one.book_with(&ada, &opening_in(24 * HOUR_MS, "CASH")).await;
    wait_for_status(&regions.two, &format!("/v1/riders/{ada}"), 200).await;
    let folder = tempfile::tempdir().unwrap();
    let backups = folder.path().to_str().unwrap();
    let mut create = hansom();
    create.args(["backup", "create", backups, "--node", &regions.one.http(1).to_string()]);
    create.env("HANSOM_TOKEN", regions.issuer.token("operator", None));
    assert_eq!(run(create).await.0, 0);
    regions.one.kill(1);

    let seals = regions.seals.path().display().to_string();
    let recover = ["recover", backups, "--city", "1", "--seal-keys", &seals];
    let (status, _, stderr) = regions.run(&regions.two, &recover).await;
    assert!(status == 1 && stderr.contains("hansom region take 1"), "{stderr}");
    regions.tool(&regions.two, &["take", "1"]).await;
    for _ in 0..2 {
        let (status, out, stderr) = regions.run(&regions.two, &recover).await;
        assert!(status == 0 && out.contains("Recovered 1 of 1 rides"), "{out}{stderr}");
        assert!(out.contains(&soon) && out.contains("0142"), "{out}");
    }
    let two = regions.two.at(1);
    let note = json!({ "note": "confirmed by the desk" });
    two.as_rider(&ada).patch(&format!("/v1/bookings/{soon}"), &note).await.expect(200);

    regions.one.restart(1).await;
    for booking in [&soon, &next_day] {
        wait_for_status(&regions.one, &format!("/v1/bookings/{booking}"), 421).await;
    }
    let diary = two.read("/v1/bookings?state=SCHEDULED").await;
    assert_eq!(diary["bookings"].as_array().unwrap().len(), 2, "{diary}");
    assert_eq!(two.events("&topic=booking.created").await.len(), 2);
    assert_eq!(two.read(&format!("/v1/bookings/{soon}")).await["note"], note["note"]);
}
