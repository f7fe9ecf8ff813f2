//! Runs many seeds in child processes of this program, because turmoil and tokio's task ids allow
//! only one simulation at a time in a process. A child reads seeds from standard input, and writes
//! one outcome for each, as a line of JSON.

pub mod coverage;
pub mod report;
pub mod results_file;

use crate::invariants::{Violation, no_panic};
use crate::run::{Job, Outcome, run};
use comfy_table::{ContentArrangement, Table, presets};
use indicatif::{ProgressBar, ProgressStyle};
use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::Duration;

/// A run that takes longer than this many seconds counts as hung.
const RUN_MAX_S: u64 = 900;
/// Without a terminal, progress is printed after this many outcomes.
const OUTCOMES_PER_PROGRESS_LINE: usize = 20;
/// The width of tables, in columns. A log file has no width of its own.
const TABLE_WIDTH: u16 = 120;

/// Runs the jobs of the seeds that standard input gives, one a line. Returns at the end of the
/// input.
pub fn work(job: impl Fn(u64) -> Job) -> io::Result<()> {
    let turn = std::sync::Arc::new(AtomicU64::new(0));
    let watched = std::sync::Arc::clone(&turn);
    thread::spawn(move || {
        loop {
            let before = watched.load(Ordering::Relaxed);
            thread::sleep(Duration::from_secs(RUN_MAX_S));
            if before % 2 == 1 && watched.load(Ordering::Relaxed) == before {
                std::process::abort(); // the parent reports that this seed hangs
            }
        }
    });
    for line in io::stdin().lock().lines() {
        let Ok(seed) = line?.parse() else { continue };
        turn.fetch_add(1, Ordering::Relaxed);
        let outcome = run(&job(seed)).outcome;
        turn.fetch_add(1, Ordering::Relaxed);
        let mut out = io::stdout().lock();
        writeln!(out, "{}", serde_json::to_string(&outcome)?)?;
        out.flush()?;
    }
    Ok(())
}

struct Worker(Child);

impl Worker {
    fn start(flags: &[String]) -> io::Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("--worker").args(flags);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        command.spawn().map(Self)
    }

    fn run(&mut self, seed: u64) -> io::Result<Outcome> {
        let none = || io::Error::other("the worker process has no pipe");
        writeln!(self.0.stdin.as_mut().ok_or_else(none)?, "{seed}")?;
        let mut line = String::new();
        BufReader::with_capacity(1, self.0.stdout.as_mut().ok_or_else(none)?)
            .read_line(&mut line)?;
        Ok(serde_json::from_str(&line)?)
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _gone_already = self.0.kill();
        let _reaped = self.0.wait();
    }
}

/// When a search ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    LastSeed,
    FirstViolation,
}

/// Runs these seeds, `jobs` at a time. `flags` go to the worker processes. Calls `found` with each
/// outcome, and ends early if that fails.
pub fn search(
    seeds: &[u64],
    jobs: usize,
    flags: &[String],
    until: Until,
    mut found: impl FnMut(&Outcome) -> io::Result<()>,
) -> io::Result<Vec<Outcome>> {
    let count = seeds.len();
    let next = AtomicUsize::new(0);
    let bar = ProgressBar::new(count as u64);
    let template = "{elapsed_precise} [{bar:40}] {pos}/{len} seeds, {eta} left\n{wide_msg}";
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style.progress_chars("=> "));
    }
    let mut outcomes = Vec::with_capacity(count);
    thread::scope(|scope| {
        let (send, receive) = sync_channel(jobs);
        for _ in 0..jobs {
            let send = send.clone();
            let next = &next;
            scope.spawn(move || {
                let mut worker = Worker::start(flags);
                loop {
                    let Some(seed) = seeds.get(next.fetch_add(1, Ordering::Relaxed)) else {
                        return;
                    };
                    let seed = *seed;
                    let outcome = worker.as_mut().map_err(|e| io::Error::other(e.to_string()));
                    let outcome =
                        outcome.and_then(|worker| worker.run(seed)).unwrap_or_else(|why| {
                            worker = Worker::start(flags);
                            let what = format!("the worker process ended or hung: {why}");
                            let violations = vec![Violation::new(no_panic::INVARIANT, what)];
                            Outcome { seed, violations, ..Outcome::default() }
                        });
                    if until == Until::FirstViolation && outcome.is_bad() {
                        next.store(count, Ordering::Relaxed);
                    }
                    if send.send(outcome).is_err() {
                        return;
                    }
                }
            });
        }
        drop(send);
        let mut bad = Vec::new();
        let mut result = Ok(());
        loop {
            match receive.recv_timeout(Duration::from_millis(500)) {
                Ok(outcome) => {
                    if outcome.is_bad() {
                        bad.push(outcome.seed);
                    }
                    result = found(&outcome);
                    outcomes.push(outcome);
                    bar.set_position(outcomes.len() as u64);
                    bar.set_message(format!("{} bad: {bad:?}", bad.len()));
                    if bar.is_hidden() && outcomes.len().is_multiple_of(OUTCOMES_PER_PROGRESS_LINE)
                    {
                        let mut stderr = io::stderr().lock();
                        let _closed =
                            writeln!(stderr, "{} of {count} seeds, bad: {bad:?}", outcomes.len());
                    }
                    if result.is_err() {
                        next.store(count, Ordering::Relaxed);
                        break;
                    }
                }
                Err(RecvTimeoutError::Timeout) => bar.tick(),
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        // Workers that are still running a seed can no longer send the outcome, and end.
        drop(receive);
        result
    })?;
    bar.finish_and_clear();
    outcomes.sort_by_key(|outcome| outcome.seed);
    Ok(outcomes)
}

fn new_table() -> Table {
    let mut table = Table::new();
    table
        .load_style(presets::UTF8_BORDERS_ONLY)
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(TABLE_WIDTH);
    table
}
