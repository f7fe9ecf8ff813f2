//! Runs each benchmark with the built binary and checks its JSON output. The speed is not checked,
//! since the machine does other work.

use crate::support::commands::{Background, run_busy};
use crate::support::nodes::{ELECTION_TIMEOUT_MS, hansom};
use crate::support::test_lock::Turn;
use serde_json::Value;
use testkit::eventually;

fn bench(flags: &[&str]) -> Value {
    let mut command = hansom();
    // Such a variable is for another node, and not for those that the benchmark starts.
    command.env("HANSOM_SINGLE", "1");
    command.env("HANSOM_ELECTION_TIMEOUT_MS", ELECTION_TIMEOUT_MS);
    let output = run_busy(command.arg("bench").args(flags).args(["--runs", "1", "--json"]));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{flags:?}: {stderr}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn figure(row: &Value, name: &str) -> f64 {
    row[name].as_f64().unwrap_or_else(|| panic!("no `{name}` in {row}"))
}

#[test]
fn forwarding_is_measured_beside_bare_tarpc() {
    let picture = tempfile::tempdir().unwrap();
    let picture = picture.path().join("forward.svg");
    let said = bench(&["forward", "--seconds", "1", "--plot", picture.to_str().unwrap()]);
    assert!(said["machine"]["cores"].as_u64().unwrap() > 0, "{said}");
    let rows = said["median"]["rows"].as_array().unwrap();
    assert_eq!(rows.len(), 4);
    for row in rows {
        for way in ["local", "forwarded", "tarpc"] {
            assert!(figure(&row[way], "per_s") > 0.0, "{row}");
            assert_eq!(row[way]["failed"], 0, "{row}");
        }
        assert!(figure(row, "of_tarpc_pct") > 0.0);
    }
    assert!(std::fs::read_to_string(picture).unwrap().ends_with("</svg>\n"));
}

#[test]
fn positions_are_applied_and_every_driver_is_at_the_last_one() {
    let flags = ["--drivers", "500", "--batch", "16", "--rate", "20000", "--verify"];
    let said = bench(&[&["ingest", "--seconds", "1", "--warm", "1"], &flags[..]].concat());
    let row = &said["median"]["rows"][0];
    assert!(figure(row, "per_s") > 0.0 && figure(row, "p99_ms") > 0.0, "{row}");
    assert!(figure(row, "changes_pct") >= 4.0, "{row}");
    for none in ["stale", "refused", "lost"] {
        assert_eq!(row[none], 0, "{row}");
    }
    assert_eq!(row["verified"]["drivers"], 500);
    assert_eq!(row["verified"]["misplaced"], 0, "{row}");
}

#[test]
fn a_bare_handler_is_measured_beside_a_node() {
    let flags = ["--compare", "axum", "--drivers", "200", "--connections", "4"];
    let said = bench(&[&["ingest", "--seconds", "1", "--warm", "1"], &flags[..]].concat());
    let rows = said["median"]["rows"].as_array().unwrap();
    assert_eq!(rows.len(), 2);
    assert!(rows.iter().all(|row| figure(row, "per_s") > 0.0), "{rows:?}");
    assert!(figure(&said["median"]["ratios"][0], "times") > 0.0);
}

#[test]
fn searches_find_the_nearest_also_while_positions_go_in() {
    let flags = ["--drivers", "500", "--mixed-searches", "200", "--mixed-pings", "2000"];
    let nearby = ["nearby", "--quotes", "--seconds", "1", "--connections", "2"];
    let said = bench(&[&nearby, &flags[..]].concat());
    let rows = said["median"]["rows"].as_array().unwrap();
    let names: Vec<&str> = rows.iter().skip(2).filter_map(|row| row["what"].as_str()).collect();
    assert_eq!(names, ["GET /v1/nearby", "POST /v1/quotes", "POST /v1/search"]);
    assert!(rows.iter().all(|row| figure(row, "per_s") > 0.0), "{rows:?}");
    assert!(figure(&rows[0], "compared") > 0.0 && figure(&rows[0], "found") > 0.0, "{rows:?}");
    assert_eq!(rows[0]["wrong"], 0, "{rows:?}");
    assert_eq!(said["median"]["before"]["misplaced"], 0);
}

#[test]
fn a_plot_that_cannot_be_written_costs_no_figures() {
    let mut command = hansom();
    command.args(["bench", "ingest", "--drivers", "10", "--seconds", "1", "--warm", "1"]);
    command.args(["--rate", "1000", "--runs", "1", "--plot", "/dev/null/below.svg"]);
    let output = run_busy(&mut command);
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.code() == Some(1) && said.contains("p99 ms"), "{said}");
}

#[tokio::test]
async fn an_interrupted_bench_leaves_no_files_on_the_disk() {
    let _turn = Turn::beside();
    let disk = tempfile::tempdir().unwrap();
    let files = || std::fs::read_dir(disk.path()).unwrap().count();
    let mut command = hansom();
    command.args(["bench", "ledger", "--partitions", "1", "--dir"]).arg(disk.path());
    let mut bench = Background::start(command);
    eventually("the bench has created files", async || (files() > 0).then_some(())).await;
    let (status, _, stderr) = bench.interrupted().await;
    assert_eq!((status, files()), (1, 0), "{stderr}");
}
