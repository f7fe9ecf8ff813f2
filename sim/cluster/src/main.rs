//! `cargo sim`: replays one seed, or searches many.

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};
use sim_cluster::plan::options::Options;
use sim_cluster::plan::seeded_bugs::{ALL, SeededBug};
use sim_cluster::run::{Job, Outcome, Run, run};
use sim_cluster::search::report::SearchReport;
use sim_cluster::search::results_file::ResultsFile;
use sim_cluster::search::{Until, search, work};
use sim_cluster::world::trace::Detail;
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::ExitCode;

const EXAMPLES: &str = "\
Each seed is one simulated minute of 3, 5 or 7 real nodes, with riders, drivers and random faults.
The seed draws about half of all features and kinds of faults. All faults end after 45 seconds, and
then the run is checked. One seed in eight is `unscaled`, and lasts five minutes. The same seed
always gives the same run.

Examples:
  Replay one seed, and print its log:
    cargo sim --seed 7

  Write every event, and every byte sent, to a file for diff:
    cargo sim --seed 7 --trace /tmp/seven

  Search, and see which commands and pairs of features were reached:
    cargo sim --seeds 1..200

  A long search that can be interrupted, and continued with the same command:
    cargo sim --seeds 1..2000 --keep /tmp/outcomes

  One gray fault of 40 s in each run, such as a node that is 240 ms away:
    cargo sim --with long-fault --seeds 1..200

  Rush hours: riders arrive at a constant rate, and each request costs a node time:
    cargo sim --rush --seeds 1..200

  Payments and silent phones in every run, and no other feature:
    cargo sim --plain --with payments,silent-phones --seeds 1..200

  See whether a violation needs a feature. The seed keeps its other choices:
    cargo sim --seed 7 --without office

  Clusters that start from a seed list, while seeds crash, are cut off and lose their disks:
    cargo sim --bootstrap --seeds 1..500

  Drivers who lie, riders who do not pay, and a stranger who floods the emergency service:
    cargo sim --adversaries --seeds 1..100

  Only lost disks and power cuts, as JSON:
    cargo sim --seeds 1..200 --only wipe,power-loss --json

Exit status: 0 if no invariant was violated, 1 if one was, 2 if the command is invalid or failed. A
run in which too little happened is invalid: it is counted separately, and is no evidence either
way.
";

/// Runs a simulated cluster under random faults, and checks its guarantees.
#[derive(Debug, Parser)]
#[command(name = "cargo sim", after_long_help = EXAMPLES)]
struct Args {
    /// Run this seed, and print its log, its faults and its figures.
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    seed: Option<u64>,

    /// Run all seeds from A to B, both included.
    #[arg(long, value_name = "A..B", value_parser = parse_seed_range)]
    seeds: Option<RangeInclusive<u64>>,

    /// Number of seeds to run at a time [default: number of cores]
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,

    #[command(flatten)]
    options: Options,

    /// Fail if the search misses a pair of the features that are drawn 1 in 2, or a command that
    /// no other test is listed for. That needs about 40 seeds. Pairs with faults do not count.
    #[arg(long, conflicts_with = "seed")]
    require_coverage: bool,

    /// Append each outcome to this file, and skip seeds whose outcome is in it. The table covers
    /// all seeds of --seeds.
    #[arg(long, value_name = "FILE", conflicts_with = "seed")]
    keep: Option<PathBuf>,

    /// Write every event of the run to this file. Needs --seed.
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    trace: Option<PathBuf>,

    /// Include openraft's debug events in the trace. Needs --trace.
    #[arg(long, requires = "trace")]
    deep: bool,

    /// Print the figures as JSON.
    #[arg(long)]
    json: bool,

    /// Enable this seeded bug in all nodes, or each seeded bug in turn (`all`), until a run
    /// violates an invariant. This shows that the search can find bugs. Each bug has its own
    /// default for the options that choose features and faults.
    #[cfg(feature = "seeded-bugs")]
    #[arg(long, value_name = "NAME", conflicts_with = "keep", value_parser = parse_bug_name)]
    seeded_bug: Option<String>,

    /// Read seeds from standard input, and write their outcomes. A search starts such processes.
    #[arg(long, hide = true)]
    worker: bool,
}

fn parse_seed_range(text: &str) -> Result<RangeInclusive<u64>, String> {
    let (first, last) = text.split_once("..").ok_or("not a range; write it as 1..200")?;
    let number = |text: &str| text.trim_start_matches('=').parse().map_err(|e| format!("{e}"));
    let first = number(first)?;
    let last = number(last)?;
    if first > last { Err("the range is empty".into()) } else { Ok(first..=last) }
}

#[cfg(feature = "seeded-bugs")]
fn parse_bug_name(text: &str) -> Result<String, String> {
    let names: Vec<&str> = ALL.iter().map(|bug| bug.name).collect();
    if text == "all" || names.contains(&text) {
        return Ok(text.to_owned());
    }
    Err(format!("must be one of all, {}", names.join(", ")))
}

impl Args {
    /// The name of the seeded bug.
    #[cfg(feature = "seeded-bugs")]
    fn seeded_bug(&self) -> Option<&str> {
        self.seeded_bug.as_deref()
    }
    #[cfg(not(feature = "seeded-bugs"))]
    #[expect(clippy::unused_self, reason = "the same signature as with the feature `seeded-bugs`")]
    const fn seeded_bug(&self) -> Option<&str> {
        None
    }

    /// The bugs to search for.
    fn seeded(&self) -> Vec<SeededBug> {
        match self.seeded_bug() {
            Some("all") => ALL.into(),
            Some(name) => SeededBug::named(name).into_iter().collect(),
            None => Vec::new(),
        }
    }

    fn jobs(&self) -> usize {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        self.jobs.unwrap_or(cores).max(1)
    }

    fn options(&self, bug: Option<&SeededBug>) -> Options {
        let bug = bug.filter(|_| self.options == Options::default());
        bug.map_or_else(|| self.options.clone(), SeededBug::options)
    }

    /// The job of a seed.
    fn job(&self, seed: u64, detail: Detail) -> Job {
        let job = Job::new(seed, &self.options(self.seeded().first()));
        Job { detail, seeded_bug: self.seeded_bug().map(Into::into), ..job }
    }

    /// The flags with which a worker, or a replay, repeats the same runs.
    fn flags(&self) -> Vec<String> {
        let mut flags = self.options.to_args();
        flags.extend(self.seeded_bug().map(|name| format!("--seeded-bug={name}")));
        flags
    }
}

fn main() -> ExitCode {
    let args = Args::parse();
    if let Some(conflict) = args.options.conflict() {
        Args::command().error(ErrorKind::ArgumentConflict, conflict).exit();
    }
    let done = match (&args.seed, &args.seeds) {
        _ if args.worker => work(|seed| args.job(seed, Detail::Excerpt)).map(|()| true),
        (Some(seed), _) => replay(&args, *seed),
        (None, Some(seeds)) if args.seeded_bug().is_some() => {
            seeded_bugs(&args, &args.seeded(), seeds)
        }
        (None, Some(seeds)) => search_seeds(&args, seeds.clone()),
        (None, None) => {
            let _closed = writeln!(
                io::stderr(),
                "cargo sim: --seed N or --seeds A..B is required; see --help"
            );
            return ExitCode::from(2);
        }
    };
    match done {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            let _closed = writeln!(io::stderr(), "cargo sim: {error}");
            ExitCode::from(2)
        }
    }
}

/// Searches for each of these bugs until a run detects it. Prints the number of seeds that this
/// took, and the violations.
fn seeded_bugs(args: &Args, wanted: &[SeededBug], seeds: &RangeInclusive<u64>) -> io::Result<bool> {
    let mut missed = 0;
    let seeds: Vec<u64> = seeds.clone().collect();
    for bug in wanted {
        let (tried, found) = find_seeded_bug(args, bug, &seeds)?;
        missed += usize::from(found.is_none());
        let result = found.map_or("NOT FOUND".into(), |bad| {
            let invariants: BTreeSet<&str> =
                bad.violations.iter().map(|one| one.invariant.as_str()).collect();
            let invariants: Vec<&str> = invariants.into_iter().collect();
            format!("seed {}: {}", bad.seed, invariants.join(", "))
        });
        writeln!(
            io::stdout(),
            "{:22} {tried:>3} seeds  {result}\n    {}",
            bug.name,
            bug.description
        )?;
    }
    writeln!(io::stdout(), "{} of {} found", wanted.len() - missed, wanted.len())?;
    Ok(missed == 0)
}

/// Returns the first outcome that violates an invariant with the seeded bug, and none without it.
/// Also returns the number of seeds tried.
fn find_seeded_bug(
    args: &Args,
    bug: &SeededBug,
    seeds: &[u64],
) -> io::Result<(usize, Option<Outcome>)> {
    let options = args.options(Some(bug)).to_args();
    let seeded = [options.clone(), vec![format!("--seeded-bug={}", bug.name)]].concat();
    let mut left = seeds;
    let mut tried = 0;
    loop {
        let outcomes = search(left, args.jobs(), &seeded, Until::FirstViolation, |_| Ok(()))?;
        tried += outcomes.len();
        let Some(bad) = outcomes.into_iter().find(Outcome::is_bad) else {
            return Ok((tried, None));
        };
        let control = search(&[bad.seed], 1, &options, Until::LastSeed, |_| Ok(()))?;
        if !control.iter().any(Outcome::is_bad) {
            return Ok((tried, Some(bad)));
        }
        writeln!(io::stderr(), "seed {} also fails without {}", bad.seed, bug.name)?;
        left = &left[left.partition_point(|seed| *seed <= bad.seed)..];
    }
}

fn search_seeds(args: &Args, seeds: RangeInclusive<u64>) -> io::Result<bool> {
    let keep = args.keep.as_ref().map(|path| ResultsFile::open(path, &args.flags())).transpose();
    let mut keep = keep.map_err(io::Error::other)?;
    let known = keep.as_ref().map(|keep| keep.known().clone()).unwrap_or_default();
    let (old, new): (Vec<u64>, Vec<u64>) = seeds.partition(|seed| known.contains_key(seed));
    let mut outcomes: Vec<Outcome> =
        old.iter().filter_map(|seed| known.get(seed)).cloned().collect();
    outcomes.extend(search(&new, args.jobs(), &args.flags(), Until::LastSeed, |outcome| {
        keep.iter_mut().try_for_each(|keep| keep.add(outcome))
    })?);
    outcomes.sort_by_key(|outcome| outcome.seed);
    let mut figures = SearchReport::of(&outcomes);
    if args.require_coverage {
        figures.failures.extend(figures.coverage.gaps());
    }
    if !args.json && outcomes.iter().any(|run| !run.commands.is_empty()) {
        write!(io::stdout(), "{}", figures.coverage)?;
    }
    print_report(args, &figures)?;
    Ok(figures.violations.is_empty() && figures.failures.is_empty())
}

fn print_report(args: &Args, figures: &SearchReport) -> io::Result<()> {
    let mut out = io::stdout().lock();
    if args.json {
        return writeln!(out, "{}", serde_json::to_string_pretty(figures)?);
    }
    let flags: String = args.flags().iter().map(|flag| format!(" {flag}")).collect();
    write!(out, "{}", figures.table(&flags))
}

fn replay(args: &Args, seed: u64) -> io::Result<bool> {
    let detail = match (args.trace.is_some(), args.deep) {
        (_, true) => Detail::Deep,
        (true, false) => Detail::Full,
        (false, false) => Detail::Excerpt,
    };
    let result = run(&args.job(seed, detail));
    if let Some(path) = &args.trace {
        result.trace.write(path);
    }
    if !args.json {
        print_trace_excerpt(&result)?;
    }
    print_report(args, &SearchReport::of(std::slice::from_ref(&result.outcome)))?;
    Ok(!result.outcome.is_bad())
}

fn print_trace_excerpt(run: &Run) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(out, "{}", run.excerpt())?;
    writeln!(out, "\nplan: {}\nfaults:", run.plan)?;
    for fault in &run.outcome.faults {
        let at = fault.at_ms.map_or("never".into(), |at| format!("{at} ms"));
        let led = fault.led;
        writeln!(out, "  {at:>9}: {} of {} (led {led}) {}", fault.kind, fault.whom, fault.note)?;
    }
    writeln!(out, "\n{}\n", run.summary())
}
