//! Tests that each seeded bug is detected. It needs the feature `seeded-bugs`, and takes
//! too long for CI:
//!
//!     cargo t-sim --features seeded-bugs --test it seeded_bugs -- --nocapture

use std::process::Command;

/// The seeds in which each bug must be detected.
const SEEDS: &str = "1..40";

#[test]
fn each_seeded_bug_is_found_by_a_run_that_finds_nothing_without_it() {
    let command = env!("CARGO_BIN_EXE_sim-cluster");
    let output = Command::new(command).args(["--seeded-bug", "all", "--seeds", SEEDS]).output();
    let output = output.expect("the command runs");
    let text = String::from_utf8_lossy(&output.stdout);
    println!("{text}");
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
}
