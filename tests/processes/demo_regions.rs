//! `hansom demo --regions 2` with few cars: a region loses all disks, and the other one restores
//! the trips from the drivers' phones.

use crate::support::commands::run_group;
use crate::support::nodes::hansom;
use crate::support::test_lock::ClusterPermit;
use serde_json::Value;

fn count(figures: &Value, name: &str) -> u64 {
    figures[name].as_u64().unwrap_or_else(|| panic!("no `{name}` in {figures}"))
}

/// Runs the demo, whose verdict must be GREEN. Returns its report.
fn demo(flags: &str) -> Value {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("report.json");
    // Six nodes run at once.
    let _permit = ClusterPermit::acquire_exclusive();
    let mut command = hansom();
    command.args(["demo", "--regions", "2"]);
    command.args("--speed 40 --no-page --bookings 60 --fleet-size 60".split(' '));
    command.args(flags.split(' '));
    let output = run_group(command.arg("--json").arg(&file));
    let said = String::from_utf8_lossy(&output.stderr);
    let table = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{said}\n{table}");
    serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap()
}

#[test]
fn trips_of_a_lost_region_go_on_in_the_other_one() {
    let report = demo("--seconds 12");
    let figures = &report["regions"];
    assert!(count(figures, "stored") > 5, "{figures}");
    assert_eq!(count(figures, "steps_not_stored"), 0, "{figures}");
    assert_eq!(count(figures, "stored"), count(figures, "under_way"), "{figures}");
    assert_eq!(count(figures, "restored"), count(figures, "stored"), "{figures}");
    assert_eq!((count(figures, "twice"), count(figures, "came_back")), (0, 0), "{figures}");
    assert_eq!(figures["readable_ms"]["n"], figures["restored"], "{figures}");
    let phones = &report["phones"];
    assert!(count(phones, "stored") > 100, "{phones}");
    assert!(phones["bytes"]["p50"].as_f64() > Some(100.0), "{phones}");
}

#[test]
fn the_drill_finds_a_wrong_seal_key_before_the_region_is_lost() {
    let report = demo("--seconds 14 --wrong-seal-key");
    let figures = &report["regions"];
    assert_eq!(count(&figures["drill"], "restored"), 0, "{figures}");
    assert!(figures["drill_unreadable"].as_f64() > Some(0.0), "{figures}");
    assert!(count(figures, "stored") > 0, "{figures}");
    assert_eq!(count(figures, "restored"), count(figures, "stored"), "{figures}");
}

#[test]
fn trips_wait_for_the_loss_of_a_region_only_if_there_is_another_one() {
    let output = hansom().args(["demo", "--under-way", "10"]).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("--under-way needs --regions 2"), "{said}");
}
