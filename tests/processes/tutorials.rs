//! The commands of the tutorials work as they are written, and print what the pages show.
//!
//! One bash runs all `sh` blocks of a page, in an empty directory. Only the node's ports differ
//! from a reader's. A block of any other language shows output of the commands before it.

use crate::support::commands::run_group;
use crate::support::nodes::{command_with_clean_env, hansom};
use crate::support::skip::{CURL, JQ, has};
use crate::support::test_lock::ClusterPermit;
use std::path::Path;
use testkit::free_address;

/// Begins the comment above a block that needs the internet or a compiler.
const NOT_RUN: &str = "<!-- Not run by the test";

/// A block of commands, and the output that the page shows for it.
struct Step<'a> {
    commands: &'a str,
    shown: String,
}

fn steps(page: &str) -> Vec<Step<'_>> {
    let mut steps: Vec<Step<'_>> = Vec::new();
    let parts: Vec<&str> = page.split("\n```").collect();
    for [prose, block] in parts.as_chunks().0 {
        let is_run = !prose.trim_end().lines().last().is_some_and(|line| line.starts_with(NOT_RUN));
        match block.split_once('\n').unwrap() {
            ("sh", commands) if is_run => steps.push(Step { commands, shown: String::new() }),
            ("sh", _) => {}
            (_, shown) => steps.last_mut().unwrap().shown.extend([shown, "\n"]),
        }
    }
    steps
}

/// Returns the words that are the same in each run: HTTP statuses, the names of fields, states and
/// messages. Ids, times and amounts have digits, and a page shortens a long value with `…`.
fn words(output: &str) -> Vec<String> {
    let output = output.replace("HTTP ", "HTTP_");
    let is_word = |text: &&str| text.chars().all(|c| c.is_ascii_alphabetic() || c == '_');
    let texts = output.split(|c: char| !c.is_alphanumeric() && !"_-…".contains(c));
    let texts = texts.filter(|text| !text.is_empty());
    texts.filter(|text| is_word(text) || text.starts_with("HTTP_")).map(str::to_owned).collect()
}

/// Returns the first word of `shown` that `printed` does not have in that order.
fn first_missing(shown: &str, printed: &str) -> Option<String> {
    let mut printed = words(printed).into_iter();
    words(shown).into_iter().find(|word| !printed.any(|other| other == *word))
}

/// Runs a tutorial, and returns all that it printed. `variables` are those that the page sets in
/// blocks that are not run. Returns `None` if this machine lacks a program.
fn follow(page: &str, variables: &[(&str, &str)]) -> Option<String> {
    if !has("curl", CURL) || !has("jq", JQ) {
        return None;
    }
    let _permit = ClusterPermit::acquire();
    let directory = tempfile::tempdir().unwrap();
    let [http, peer, sos] = std::array::from_fn(|_| free_address().to_string());
    let page = page.replace("127.0.0.1:8001", &http);
    let steps = steps(&page);
    let output = |index: usize| directory.path().join(format!("{index}.out"));
    let script = steps.iter().enumerate().map(|(index, step)| {
        format!("exec >'{}' 2>&1\n{}\n", output(index).display(), step.commands)
    });
    let built = Path::new(hansom().get_program()).parent().unwrap().to_owned();
    let mut bash = command_with_clean_env(Path::new("bash"));
    bash.args(["-euc", &script.collect::<String>()])
        .current_dir(&directory)
        .env("PATH", format!("{}:{}", built.display(), std::env::var("PATH").unwrap()))
        .env("HANSOM_NODE", format!("http://{http}"))
        .envs([("HANSOM_HTTP", http), ("HANSOM_PEER", peer), ("HANSOM_SOS", sos)])
        .envs(variables.iter().copied());
    let status = run_group(&mut bash).status;

    let mut transcript = String::new();
    for (index, step) in steps.iter().enumerate() {
        let Ok(printed) = std::fs::read_to_string(output(index)) else { break };
        transcript.extend([step.commands, "\n", &printed, "\n"]);
        let missing = first_missing(&step.shown, &printed);
        assert_eq!(missing, None, "the page shows more than the last step printed:\n{transcript}");
    }
    assert!(status.success(), "the last step ended with {status}:\n{transcript}");
    Some(transcript)
}

#[test]
fn the_first_city_ends_with_a_paid_ride() {
    let docs = ("docs", concat!(env!("CARGO_MANIFEST_DIR"), "/docs"));
    let page = include_str!("../../docs/tutorials/first-city.md");
    let Some(transcript) = follow(page, &[docs]) else { return };
    assert_eq!(first_missing("COMPLETED PAID", &transcript), None, "{transcript}");
}

#[test]
fn the_first_app_has_one_ride_paid_and_another_cancelled() {
    let page = include_str!("../../docs/tutorials/first-app.md");
    let Some(transcript) = follow(page, &[]) else { return };
    assert_eq!(first_missing("COMPLETED PAID CANCELLED", &transcript), None, "{transcript}");
}

#[test]
fn a_page_may_show_other_ids_and_fewer_fields_but_no_other_field_state_or_status() {
    let printed = r#"HTTP 201 {"trip_id": "trp_0G06", "quote": "AQxy", "status": "PAID"}"#;
    let missing = |shown| first_missing(shown, printed);
    assert_eq!(missing(r#"HTTP 201 {"trip_id": "trp_7XYZ", "quote": "Bc…"}"#), None);
    assert_eq!(missing(r#"{"state": "PAID"}"#).unwrap(), "state");
    assert_eq!(missing(r#"{"status": "FAILED"}"#).unwrap(), "FAILED");
    assert_eq!(missing("HTTP 200").unwrap(), "HTTP_200");
}
