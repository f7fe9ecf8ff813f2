//! Tests of the simulation itself. One seed must give one trace. All bookings must end in a ride
//! without faults, and after one fault. A few simulation runs must violate no invariant; `cargo
//! sim` runs many.
//!
//! * `SIM_SEED=7 cargo t-sim --test it` runs that one seed.
//! * `SIM_SEEDS=100 ...` runs that many.
//! * `RACES=1000 cargo t-sim --test it races` runs each race that often.
//! * `SIM_TRACES=<dir> ...` writes traces that differ to that folder, for `diff`.

mod actor_panics;
mod archive;
mod budget;
mod cell_replicas;
mod clocks;
mod clones;
mod counts;
mod defaults;
mod expiry;
mod gray;
mod health;
mod live_map;
mod outside;
mod races;
mod regions;
mod rush;
mod scale;
mod silence;
mod story;
mod surge;
mod swarm;

use sim_cluster::clients::Workload;
use sim_cluster::clients::people::RIDES;
use sim_cluster::plan::fault::{DiskState, Fault, NodeSelector, WriteLoss};
use sim_cluster::plan::feature::Feature;
use sim_cluster::plan::schedule::Schedule;
use sim_cluster::run::{Job, Outcome, Run, replay, run};
use sim_cluster::world::trace::{Detail, Trace};
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Number of runs with a crash in CI. Each takes a second.
const SEEDS: u64 = 8;
/// Number of runs of a bootstrap in CI. `cargo sim --bootstrap` runs more.
const BOOTSTRAPS: u64 = 12;
/// Number of runs with adversaries in CI. `cargo sim --adversaries` runs more.
const ADVERSARIES: u64 = 3;
/// How long after a crash the other nodes must serve everything that the machine led.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(4);
/// Set if this binary started itself: the seed whose trace to print.
const TRACE_OF: &str = "SIM_TRACE_OF";

pub(crate) fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("a number"))
}

fn seeds(usual: u64) -> Vec<u64> {
    match number("SIM_SEED") {
        Some(seed) => vec![seed],
        None => (1..=number("SIM_SEEDS").unwrap_or(usual)).collect(),
    }
}

/// Runs a quiet city with one fault or none.
#[expect(clippy::print_stdout, reason = "the figures of a run help to understand a failure")]
fn quiet(seed: u64, fault: Option<(Fault, Duration)>) -> Run {
    let run = run(&Job::quiet(seed, Schedule::quiet(seed, fault)));
    println!("seed {seed}: {}", run.summary());
    run
}

/// Fails with the seed if an invariant was violated. In a quiet city, also fails if a booking did
/// not end in a ride.
fn check(seed: u64, run: &Run, workload: Workload) {
    let outcome = &run.outcome;
    let all = run.plan.riders * RIDES;
    let carried = outcome.done.carried;
    assert!(
        outcome.violations.is_empty() && (workload == Workload::Chaotic || carried == all),
        "seed {seed}: {carried} bookings carried, violations: {:#?}\n{}\n{}",
        outcome.violations,
        run.excerpt(),
        replay(seed),
    );
}

/// Returns the job of `cargo sim --seed SEED OPTIONS`.
fn job(seed: u64, options: &str) -> Job {
    Job::new(seed, &options.parse().expect("options of cargo sim"))
}

/// Runs that job. Fails with the command that replays it if an invariant was violated.
#[expect(clippy::print_stdout, reason = "the figures of a run help to understand a failure")]
fn run_checked(seed: u64, options: &str) -> Outcome {
    let run = run(&job(seed, options));
    println!("seed {seed} {options}: {}", run.summary());
    let violations = &run.outcome.violations;
    assert!(
        violations.is_empty(),
        "{violations:#?}\n{}\n{} {options}",
        run.excerpt(),
        replay(seed)
    );
    run.outcome
}

/// Returns the options of a small cluster with all common features.
fn all_common_features() -> String {
    let features: Vec<String> = Feature::common().map(|it| it.to_string()).collect();
    format!("--plain --nodes 3 --with {}", features.join(","))
}

#[test]
fn without_faults_every_booking_completes_and_nobody_retries() {
    let seed = number("SIM_SEED").unwrap_or(1);
    let run = quiet(seed, None);
    check(seed, &run, Workload::Quiet);
    assert_eq!(
        run.outcome.done.retry,
        0,
        "seed {seed}: {:?}\n{}",
        run.retry_responses,
        run.excerpt()
    );
}

#[test]
fn a_machine_that_loses_power_while_it_syncs_costs_nothing_that_was_acked() {
    for seed in seeds(SEEDS) {
        let loss = WriteLoss { kept: usize::from(seed % 5 == 0), disk_state: DiskState::MidSync };
        let whom = usize::try_from(seed).expect("a small seed");
        let down = Duration::from_millis(1_000 + seed * 7_919 % 14_000);
        let run = quiet(seed, Some((Fault::Crash(NodeSelector::AnyNode(whom), loss), down)));
        check(seed, &run, Workload::Quiet);
        check_takeover(seed, &run, down);
        assert_eq!(run.exit_errors, [""; 0], "seed {seed}: a node ended by itself");
        assert!(run.outcome.faults[0].at_ms.is_some(), "seed {seed}: its disk was never writing");
    }
}

/// Returns the periods in which a working leader handed a partition over.
fn leadership_transfers(run: &Run) -> Vec<Range<Duration>> {
    let ms = |text: &str| text.parse().ok().map(Duration::from_millis);
    let period = |line: &String| {
        let end = ms(line.split_whitespace().next()?)?;
        Some(end - ms(line.rsplit_once("gap_ms=")?.1)?..end)
    };
    run.trace.grep(&["transferred Raft leadership"]).iter().filter_map(period).collect()
}

/// Fails with the seed if a client was told to retry after the takeover must have been complete,
/// and before the machine was back. Planned transfers do not count: the node that has won an
/// election hands the partition to the second choice three seconds later.
fn check_takeover(seed: u64, run: &Run, down: Duration) {
    let began = run.outcome.faults[0].at_ms.map_or(Duration::MAX, Duration::from_millis);
    let late = began + TAKEOVER_TIMEOUT..began.saturating_add(down);
    let transfers = leadership_transfers(run);
    let is_late = |at| late.contains(at) && !transfers.iter().any(|gap| gap.contains(at));
    let late: Vec<_> = run.retry_responses.iter().filter(|(at, _)| is_late(at)).collect();
    assert!(
        late.is_empty(),
        "seed {seed}: not taken over within {TAKEOVER_TIMEOUT:?}: {late:#?}\n{}\n{}",
        run.excerpt(),
        replay(seed),
    );
}

#[test]
fn a_machine_whose_disk_comes_back_empty_joins_as_a_new_node_and_costs_nothing_that_was_acked() {
    let seed = number("SIM_SEED").unwrap_or(1);
    let down = Duration::from_secs(5);
    let run = quiet(seed, Some((Fault::Blank(NodeSelector::Leader(1)), down)));
    check(seed, &run, Workload::Quiet);
    assert_eq!(run.exit_errors, [""; 0], "seed {seed}: a node ended by itself");
    let joins = run.trace.grep(&["joined a cluster"]);
    assert!(matches!(&joins[..], [join] if join.contains("n4")), "seed {seed}: {joins:?}");
}

#[test]
fn one_seed_list_gives_one_cluster_whatever_happens_during_the_bootstrap() {
    for seed in seeds(BOOTSTRAPS) {
        run_checked(seed, "--bootstrap");
    }
}

#[test]
fn cheats_gain_nothing_and_a_flood_silences_no_rider() {
    for seed in seeds(ADVERSARIES) {
        let invalid = run_checked(seed, "--adversaries").invalid;
        assert!(invalid.is_empty(), "seed {seed}: {invalid:?}");
    }
}

#[test]
fn a_node_whose_disk_fails_stops_itself() {
    let seed = number("SIM_SEED").unwrap_or(3);
    let fault = Fault::FailingDisk(NodeSelector::Leader(1));
    let run = quiet(seed, Some((fault, Duration::from_secs(3))));
    check(seed, &run, Workload::Quiet);
    let stopped = matches!(&run.exit_errors[..], [error] if error.contains("write-ahead log"));
    assert!(stopped, "seed {seed}: {:?}\n{}", run.exit_errors, replay(seed));
}

/// Each feature can bring its own source of nondeterminism, so this run has all common ones.
fn random(seed: u64, detail: Detail) -> Run {
    run(&Job { detail, ..job(seed, &all_common_features()) })
}

fn first_difference(a: &Trace, b: &Trace) -> Option<String> {
    if let Ok(directory) = std::env::var("SIM_TRACES")
        && a.sum() != b.sum()
    {
        a.write(&Path::new(&directory).join("a"));
        b.write(&Path::new(&directory).join("b"));
    }
    a.first_difference(b)
}

#[test]
fn one_seed_is_one_trace() {
    let seed = number("SIM_SEED").unwrap_or(2);
    let first = random(seed, Detail::Full);
    let again = random(seed, Detail::Full);
    println!("seed {seed}: {}", first.summary());
    if let Some(first_difference) = first_difference(&first.trace, &again.trace) {
        panic!("seed {seed} gave two traces in one process\n{first_difference}\n{}", replay(seed));
    }
    let elsewhere = trace_in_another_process(seed);
    assert_eq!(first.trace.sum(), elsewhere, "seed {seed} gave another trace in another process");
    assert_eq!(
        first.outcome.faults,
        random(seed, Detail::Excerpt).outcome.faults,
        "level of detail"
    );
}

fn trace_in_another_process(seed: u64) -> (u64, usize) {
    let this = std::env::current_exe().expect("this binary has a path");
    let output = Command::new(this)
        .args(["--exact", "this_binary_run_by_itself_tells_a_trace", "--nocapture"])
        .env(TRACE_OF, seed.to_string())
        .output()
        .expect("this binary runs");
    let output = String::from_utf8(output.stdout).expect("text");
    let sum = output.lines().find_map(|line| {
        let (_, sum) = line.split_once("trace ")?;
        let (hash, lines) = sum.split_once(' ')?;
        Some((hash.parse().ok()?, lines.parse().ok()?))
    });
    sum.unwrap_or_else(|| panic!("the other process printed no trace:\n{output}"))
}

#[test]
fn this_binary_run_by_itself_tells_a_trace() {
    if let Some(seed) = number(TRACE_OF) {
        let trace = random(seed, Detail::Full).trace;
        if let Ok(directory) = std::env::var("SIM_TRACES") {
            trace.write(&Path::new(&directory).join("elsewhere"));
        }
        let (hash, lines) = trace.sum();
        println!("trace {hash} {lines}");
    }
}
