//! Runs `hansom chaos` briefly: each way to cut links, a few faults of the cheap kinds, and a
//! report with the verdict GREEN. The speed of takeovers is not checked, since the machine does
//! other work.

use crate::support::commands::run_busy;
use crate::support::nodes::{ELECTION_TIMEOUT_MS, hansom};
use crate::support::skip::has_loopback_range;
use serde_json::Value;
use std::path::Path;
use std::process::Command;

/// Runs `hansom chaos`. Returns its report and its error output.
fn chaos(flags: &[&str], report: &Path) -> (Value, String) {
    let mut command = hansom();
    command.arg("chaos");
    command
        .args("--nodes 3 --partitions 8 --rate 60 --arrivals 2 --riders 20 --cars 20".split(' '));
    command.args(flags);
    run_green(command, report)
}

/// Runs such a command, whose verdict must be GREEN.
fn run_green(mut command: Command, report: &Path) -> (Value, String) {
    command.arg("--report").arg(report);
    let output = run_busy(&mut command);
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    let table = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{command:?}: {stderr}\n{table}");
    assert!(table.trim_end().ends_with("GREEN"), "{table}");
    let json = std::fs::read(report.join("report.json")).unwrap();
    (serde_json::from_slice(&json).unwrap(), stderr)
}

/// Checks that each kind of fault happened, that it hit a leader, and that no invariant was
/// violated.
fn assert_survived(report: &Value, kinds: &[&str]) {
    assert_eq!(report["verdict"], "GREEN", "{report}");
    assert_eq!(report["violations"].as_array().unwrap().len(), 0, "{report}");
    for kind in kinds {
        let of = &report["by_kind"][kind];
        assert!(
            of["times"].as_u64() > Some(0) && of["hit_leader"].as_u64() > Some(0),
            "{kind}: {of}"
        );
    }
}

/// Checks the same, and that each part of the workload was done.
fn assert_full_coverage(report: &Value, kinds: &[&str]) {
    assert_survived(report, kinds);
    assert!(report["figures"]["settled"].as_u64() > Some(100), "{}", report["figures"]);
    let payments = &report["city"]["payments"];
    assert!(payments["paid"].as_u64() > Some(0), "{payments}");
    let called = &report["city"]["incidents"];
    assert!(called["closed"].as_u64() > Some(0), "{called}");
    assert!(report["figures"]["located_in_cuts"]["looks"].as_u64().is_some());
    let notifications = &report["figures"]["notifications"];
    assert!(
        notifications["pushes"].as_u64() > Some(0) && notifications["sms"].as_u64() > Some(0),
        "{notifications}"
    );
    if crate::support::skip::has("nats-server", crate::support::skip::NATS) {
        let topics = &report["city"]["events"]["by_topic"];
        assert!(topics["trip.completed"].as_u64() > Some(0), "{topics}");
    }
}

#[test]
fn nodes_are_killed_at_random_and_no_invariant_is_violated() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = hansom();
    command.env("HANSOM_ELECTION_TIMEOUT_MS", ELECTION_TIMEOUT_MS);
    command.args("chaos --net direct --faults kill --minutes 0.3 --speed 60".split(' '));
    command.args("--nodes 3 --partitions 4 --rate 20 --arrivals 2 --riders 8 --cars 8".split(' '));
    let (report, _) = run_green(command, directory.path());
    assert_survived(&report, &["kill"]);
    let arrivals = &report["figures"]["arrivals"];
    assert_eq!(arrivals["total"], report["city"]["ended"]["rides"], "every arrival counts");
    assert!(arrivals["offered"].as_u64() > Some(0), "{arrivals}");
    let history = std::fs::read_to_string(directory.path().join("history.jsonl")).unwrap();
    assert!(history.contains("accept_acked"), "no booking got a car");
}

#[test]
#[cfg_attr(not(feature = "slow-tests"), ignore = "needs --features slow-tests")]
fn nodes_are_killed_paused_and_isolated_and_the_page_tells_of_it() {
    if !has_loopback_range() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let kinds = ["kill", "pause", "isolate", "slow"];
    let faults = kinds.join(",");
    let (report, _) =
        chaos(&["--minutes", "0.3", "--faults", &faults, "--seed", "6"], directory.path());
    assert_full_coverage(&report, &kinds);
    let page = std::fs::read_to_string(directory.path().join("report.html")).unwrap();
    for part in ["<svg ", "GREEN", "By kind of fault", "hansom chaos --minutes"] {
        assert!(page.contains(part), "no {part}");
    }
    let outside = ["src=", "href=", "http-equiv", "@import", "url("];
    assert!(outside.iter().all(|word| !page.contains(word)), "the page needs no other file");
    let history = std::fs::read_to_string(directory.path().join("history.jsonl")).unwrap();
    assert!(history.lines().any(|line| line.contains("accept_acked")), "no booking got a car");
    let takeovers = &report["figures"]["takeover_ms"];
    assert!(takeovers["n"].as_u64() > Some(0), "{takeovers}");
}

#[test]
#[cfg_attr(not(feature = "slow-tests"), ignore = "needs --features slow-tests")]
fn links_are_cut_and_slowed_by_proxies_where_nothing_else_is_permitted() {
    if !has_loopback_range() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let kinds = ["one-way", "bridge", "flap", "slow"];
    let faults = kinds.join(",");
    let flags = ["--net", "proxies", "--minutes", "0.3", "--faults", &faults, "--seed", "3"];
    let (report, _) = chaos(&flags, directory.path());
    assert_full_coverage(&report, &kinds);
    assert_eq!(report["setup"]["net"], "proxies");
}

#[test]
#[cfg_attr(not(feature = "slow-tests"), ignore = "needs --features slow-tests")]
fn nodes_with_a_flipped_bit_or_an_older_disk_repair_themselves() {
    if !has_loopback_range() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let flags = ["--minutes", "0.2", "--faults", "flip-bit,set-back", "--seed", "2"];
    let (report, stderr) = chaos(&flags, directory.path());
    assert_full_coverage(&report, &["flip-bit", "set-back"]);
    assert!(stderr.contains("reading all records back from the last one"), "{stderr}");
}

#[test]
#[cfg_attr(not(feature = "slow-tests"), ignore = "needs --features slow-tests")]
fn riders_are_served_beside_a_distant_node_and_billed_right_after_wrong_clocks() {
    let has_faketime = || crate::support::skip::has("faketime", "install the package faketime");
    if !samples::tiers::is_full() || !has_loopback_range() || !has_faketime() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let kinds = ["gray-delay", "clock-jump", "clock-at-start"];
    let (report, _) = chaos(&["--minutes", "0.1", "--faults", &kinds.join(",")], directory.path());
    assert_survived(&report, &kinds);
    let counts = &report["figures"]["availability"];
    assert!(counts["during_faults"].as_u64() > Some(0), "{counts}");
}

#[test]
fn a_fault_that_cannot_be_done_is_refused_by_name() {
    for (flags, word) in [
        (&["--nodes", "3", "--faults", "ring"][..], "ring takes --nodes 4"),
        (&["--faults", "full-disk", "--net", "proxies"], "full-disk takes --net namespaces"),
        (&["--minutes", "0"], "--minutes"),
    ] {
        let output = hansom().arg("chaos").args(flags).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{flags:?}: {said}");
        assert!(said.contains(word), "{flags:?}: {said}");
    }
}
