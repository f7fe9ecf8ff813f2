//! Imports through the API, as the console sends them. The command is in the tests of processes.

use crate::firm::Firm;
use crate::support::solo;
use serde_json::{Value, json};
use testkit::{Client, column, text};

/// Lets the node read a file, and then checks or imports its rows.
async fn import(node: &Client, of: &str, file: &[u8], check: bool) -> Value {
    let read =
        node.request(&format!("POST /v1/imports/table?of={of}")).body(file).send().await.ok();
    assert_eq!(read["problems"], json!([]));
    node.post("/v1/imports", &json!({ "of": of, "check": check, "rows": read["rows"] })).await.ok()
}

#[tokio::test]
async fn a_check_names_each_bad_cell_and_changes_nothing() {
    let node = solo("").await;
    let file = b"name,phone,rating,balance\nAda,+14105550101,4.5,1\nBo,call me,7,2\n,,4,3\n";
    let checked = import(&node, "riders", file, true).await;
    assert_eq!(column(&checked["rows"], "line"), json!([2]));
    assert_eq!(column(&checked["problems"], "line"), json!([3, 3, 4]), "{checked}");
    assert_eq!(column(&checked["problems"], "column"), json!(["phone", "rating", "name"]));
    assert_eq!(node.read("/v1/riders").await["riders"], json!([]));
    node.stop().await;
}

#[tokio::test]
async fn a_repeated_import_doubles_no_person_and_no_balance_and_sends_no_sms() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    let file = b"Name;Phone;Balance;Rating;Rating count\r\nJo\xe3o;+14105550101;12,50;4,8;120\r\n";
    let first = import(&office, "riders", file, false).await;
    assert_eq!(first["rows"][0]["is_new"], true, "{first}");
    let path = format!("/v1/riders/{}", text(&first["rows"][0]["key"]));
    let debit = json!({ "kind": "DEBIT", "amount_minor": 1_250, "currency": "EUR" });
    office.with_key("spent").post(&format!("{path}/wallet"), &debit).await.expect(201);

    // An empty wallet is no sign that the balance is still missing.
    let again = import(&office, "riders", file, false).await;
    let row = &again["rows"][0];
    assert_eq!((&row["is_new"], &row["differs_in"]), (&json!(false), &json!(["balance"])));
    let entries = &office.read(&format!("{path}/wallet")).await["entries"];
    assert_eq!(column(entries, "change_minor"), json!([-1_250, 1_250]));
    let riders = office.read("/v1/riders").await["riders"].clone();
    assert_eq!(column(&riders, "name"), json!(["João"]));
    assert_eq!((&riders[0]["rating"], &riders[0]["external_id"]), (&json!(4.8), &Value::Null));
    assert!(firm.sent.lock().is_empty());
    firm.node.stop().await;
}

#[tokio::test]
async fn a_check_finds_a_person_who_was_entered_by_hand_and_a_rider_who_cannot_book() {
    let node = solo("").await;
    let new = json!({ "name": "Ada Osei", "phone": "+1 410 555 0101" });
    let ada = node.post("/v1/riders", &new).await.text("rider_id");
    let file = b"name,phone\nADA OSEI,4105550101\nBo Osei,4105550101\n";
    let checked = import(&node, "riders", file, true).await;
    assert_eq!(column(&checked["rows"], "line"), json!([3]));
    assert!(text(&checked["problems"][0]["problem"]).starts_with(&ada), "{checked}");

    node.put(&format!("/v1/riders/{ada}/ban"), &json!({ "for_s": 600 })).await.ok();
    let at = api::rfc3339(proto::WallMs(testkit::now_ms() + 86_400_000));
    let file = format!("rider_id,pickup_at,pickup_lat,pickup_lng\n{ada},{at},40.75,-73.98\n");
    let checked = import(&node, "rides", file.as_bytes(), true).await;
    assert!(text(&checked["problems"][0]["problem"]).contains("banned"), "{checked}");
    node.stop().await;
}

#[tokio::test]
async fn the_wards_of_a_town_become_one_border() {
    let node = solo("").await;
    let ward = |n: u32| {
        let (west, east) = (f64::from(n) / 100.0, f64::from(n + 1) / 100.0);
        let ring = [[west, 41.0], [east, 41.0], [east, 41.1], [west, 41.1], [west, 41.0]];
        json!({ "type": "Feature", "properties": {}, "geometry": { "type": "Polygon", "coordinates": [ring] } })
    };
    let wards =
        json!({ "type": "FeatureCollection", "features": Vec::from_iter((0..20).map(ward)) });
    let fit = async |file: String| node.request("POST /v1/borders").body(file).send().await;
    let rings = fit(format!("\u{feff}{wards}")).await.ok()["rings"].clone();
    assert_eq!(rings.as_array().unwrap().len(), 1);
    let lngs = column(&rings[0], "lng");
    assert!([0.0, 0.2].iter().all(|lng| lngs.as_array().unwrap().contains(&json!(lng))), "{lngs}");
    fit("<kml/>".to_owned()).await.refused(400, "it is not GeoJSON");
    fit(" ".repeat(20_000_001)).await.problem(413, "TOO_LARGE");
    node.stop().await;
}
