//! Runs each benchmark with the built binary and checks its JSON output. The speed is not checked,
//! since the machine does other work.

use crate::support::commands::{BackgroundCommand, run_busy};
use crate::support::nodes::{ELECTION_TIMEOUT_MS, hansom};
use crate::support::test_lock::ClusterPermit;
use serde_json::Value;
use testkit::eventually;

fn bench(flags: &[&str]) -> Value {
    run_for_json(&[flags, &["--runs", "1"]].concat())
}

fn run_for_json(flags: &[&str]) -> Value {
    let mut command = hansom();
    // Such a variable is for another node, and not for those that the benchmark starts.
    command.env("HANSOM_SINGLE", "1");
    command.env("HANSOM_ELECTION_TIMEOUT_MS", ELECTION_TIMEOUT_MS);
    let output = run_busy(command.arg("bench").args(flags).arg("--json"));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{flags:?}: {stderr}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn figure(row: &Value, name: &str) -> f64 {
    row[name].as_f64().unwrap_or_else(|| panic!("no `{name}` in {row}"))
}

#[test]
fn the_phones_of_a_city_take_rides_and_riders_see_their_cars() {
    let flags = ["--drivers", "12", "--ride-seconds", "10", "--seconds", "1", "--offers", "10"];
    let report = run_for_json(&[&["city", "--nodes", "1", "--browse", "1"], &flags[..]].concat());
    let row = &report["median"]["rows"][0];
    // There are 8 riders, so some have ended a ride and booked again.
    assert!(figure(&row["offers"], "all") >= 10.0, "{row}");
    assert!(figure(&row["positions"], "timely") > 0.0 && figure(row, "reads_per_s") > 0.0, "{row}");
    for code in ["BAD_REQUEST", "NOT_FOUND", "FORBIDDEN"] {
        assert!(!row["errors"].to_string().contains(code), "{row}");
    }
}

#[test]
fn positions_are_applied_and_every_driver_is_at_the_last_one() {
    let flags = ["--drivers", "500", "--batch", "16", "--rate", "20000", "--verify"];
    let report = bench(&[&["ingest", "--seconds", "1", "--warm", "1"], &flags[..]].concat());
    assert!(report["machine"]["cores"].as_u64().unwrap() > 0, "{report}");
    let row = &report["median"]["rows"][0];
    assert!(figure(row, "per_s") > 0.0 && figure(row, "p99_ms") > 0.0, "{row}");
    assert!(figure(row, "changes_pct") >= 4.0, "{row}");
    for none in ["stale", "refused", "lost"] {
        assert_eq!(row[none], 0, "{row}");
    }
    assert_eq!(row["verified"]["drivers"], 500);
    assert_eq!(row["verified"]["misplaced"], 0, "{row}");
}

#[test]
fn positions_are_measured_as_json_too() {
    let flags = ["--json-pings", "--drivers", "200", "--connections", "4"];
    let report = bench(&[&["ingest", "--seconds", "1", "--warm", "1"], &flags[..]].concat());
    let rows = report["median"]["rows"].as_array().unwrap();
    assert_eq!(rows.len(), 1);
    assert!(figure(&rows[0], "per_s") > 0.0, "{rows:?}");
}

#[test]
fn searches_find_the_nearest_also_while_positions_go_in() {
    let flags = ["--drivers", "500", "--mixed-searches", "200", "--mixed-pings", "2000"];
    let nearby = ["nearby", "--quotes", "--seconds", "1", "--connections", "2"];
    let report = bench(&[&nearby, &flags[..]].concat());
    let rows = report["median"]["rows"].as_array().unwrap();
    let names: Vec<&str> = rows.iter().skip(2).filter_map(|row| row["what"].as_str()).collect();
    assert_eq!(names, ["GET /v1/nearby", "POST /v1/quotes", "POST /v1/search"]);
    assert!(rows.iter().all(|row| figure(row, "per_s") > 0.0), "{rows:?}");
    assert!(figure(&rows[0], "compared") > 0.0 && figure(&rows[0], "found") > 0.0, "{rows:?}");
    assert_eq!(rows[0]["wrong"], 0, "{rows:?}");
    assert_eq!(report["median"]["before"]["misplaced"], 0);
}

#[tokio::test]
async fn an_interrupted_bench_leaves_no_files_on_the_disk() {
    let _permit = ClusterPermit::acquire();
    let disk = tempfile::tempdir().unwrap();
    let files = || std::fs::read_dir(disk.path()).unwrap().count();
    let mut command = hansom();
    command.args(["bench", "ledger", "--partitions", "1", "--dir"]).arg(disk.path());
    let mut bench = BackgroundCommand::start(command);
    eventually("the bench has created files", async || (files() > 0).then_some(())).await;
    let (status, _, stderr) = bench.interrupt().await;
    assert_eq!((status, files()), (1, 0), "{stderr}");
}
