//! `cargo sim`: replays one seed, or searches many.

use clap::Parser;
use sim_cluster::plan::fault::Kind;
use sim_cluster::plan::schedule::{FaultWeights, Scenario, Schedule, of_kinds, usual};
use sim_cluster::plan::seeded_bugs::{ALL, SeededBug};
use sim_cluster::plan::variant::Variant;
use sim_cluster::run::{Job, Outcome, Run, run};
use sim_cluster::search::report::SearchReport;
use sim_cluster::search::results_file::ResultsFile;
use sim_cluster::search::{search, work};
use sim_cluster::world::trace::Detail;
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::ExitCode;

const EXAMPLES: &str = "\
Each seed is one simulated minute of 3, 5 or 7 real nodes, with riders, drivers and random faults.
All faults end after 45 seconds, and then the run is checked. The same seed always gives the same
run.

Examples:
  Replay one seed, and print its log:
    cargo sim --seed 7

  Write every event, and every byte sent, to a file for diff:
    cargo sim --seed 7 --trace /tmp/seven

  Search:
    cargo sim --seeds 1..200

  A long search that can be interrupted, and continued with the same command:
    cargo sim --seeds 1..2000 --keep /tmp/outcomes

  One gray fault of 40 s in each run, such as a node that is 240 ms away:
    cargo sim --variant gray --seeds 1..200

  Rush hours: riders arrive at a constant rate, and each request costs a node time:
    cargo sim --rush --seeds 1..200

  Simulation runs in which riders pay by card, and the payment provider fails too:
    cargo sim --paid --seeds 1..200

  Simulation runs in which riders call for help, and the dispatch centre fails too:
    cargo sim --emergencies --seeds 1..200

  Simulation runs in which an operator opens the live map:
    cargo sim --map --seeds 1..200

  Simulation runs in two regions, of which the first loses all machines and disks:
    cargo sim --regions 2 --seeds 1..200

  Clusters that start from a seed list, while seeds crash, are cut off and lose their disks:
    cargo sim --bootstrap --seeds 1..500

  Drivers who lie, riders who do not pay, and a stranger who floods the emergency service:
    cargo sim --adversaries --seeds 1..100

  Only lost disks and power cuts, besides crashes, as JSON:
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

    /// Use only these kinds of faults, besides crashes. Their names are those of the table.
    #[arg(long, value_name = "KIND,...", value_delimiter = ',', value_parser = parse_fault_kind)]
    only: Vec<Kind>,

    /// Simulate rush hours instead of ordinary runs: after the last fault, riders must be served as
    /// before.
    #[arg(long)]
    rush: bool,

    /// Let riders pay by card in every run. Otherwise they do in one of eight.
    #[arg(long, conflicts_with = "rush")]
    paid: bool,

    /// Let riders call for help in every run. Otherwise they do in one of eight.
    #[arg(long, conflicts_with = "rush")]
    emergencies: bool,

    /// Let an operator open the live map in every run. Otherwise they do in one of 16.
    #[arg(long, conflicts_with = "rush")]
    map: bool,
    /// Let every run have two cities and their operators. Otherwise one of eight has.
    #[arg(long, conflicts_with_all = ["rush", "paid"])]
    cities: bool,

    /// Simulate the bootstrap of clusters instead of ordinary runs: one seed list must never give
    /// two clusters.
    #[arg(long, conflicts_with_all = ["rush", "paid", "emergencies", "map", "cities", "regions", "only"])]
    bootstrap: bool,

    /// Simulate cheating drivers and riders, and a flood of fake emergencies, instead of ordinary
    /// runs.
    #[arg(long, conflicts_with_all = ["rush", "paid", "emergencies", "map", "cities", "regions", "only", "bootstrap"])]
    adversaries: bool,

    /// Number of regions. With 2, the first one loses all machines and disks, and drivers' phones
    /// bring its trips to the second one.
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=2), conflicts_with_all = ["rush", "paid", "emergencies", "map", "cities"])]
    regions: u16,

    /// Give every run this variant. Otherwise four of eleven seeds above 40 have one.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["rush", "paid", "emergencies", "map", "cities", "regions", "only", "bootstrap", "adversaries"])]
    variant: Option<Variant>,

    /// Append each outcome to this file, and skip seeds whose outcome is in it. The table covers
    /// all seeds of --seeds.
    #[arg(long, value_name = "FILE", requires = "seeds")]
    keep: Option<PathBuf>,

    /// Write every event of the run to this file. Needs --seed.
    #[arg(long, value_name = "FILE", requires = "seed")]
    trace: Option<PathBuf>,

    /// Include openraft's debug events in the trace. Needs --trace.
    #[arg(long, requires = "trace")]
    deep: bool,

    /// Print the figures as JSON.
    #[arg(long)]
    json: bool,

    /// Enable this seeded bug in all nodes, or each seeded bug in turn (`all`), until a run
    /// violates an invariant. This shows that the search can find bugs.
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

fn parse_fault_kind(text: &str) -> Result<Kind, String> {
    let all = || Kind::RANDOM.into_iter().chain([Kind::Blank, Kind::HungDisk]);
    all().find(|kind| kind.as_str() == text).ok_or_else(|| {
        let names: Vec<&str> = all().map(Kind::as_str).collect();
        format!("must be one of {}", names.join(", "))
    })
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

    fn fault_weights(&self) -> FaultWeights {
        let seeded = self.seeded_bug().and_then(SeededBug::named);
        match seeded {
            _ if !self.only.is_empty() => of_kinds(&self.only),
            Some(bug) => bug.fault_weights(),
            None => usual(),
        }
    }

    /// The job of a seed.
    fn job(&self, seed: u64, detail: Detail) -> Job {
        let seeded = self.seeded_bug().and_then(SeededBug::named);
        let rush = self.rush || seeded.is_some_and(|it| it.rush);
        let paid = self.paid || seeded.is_some_and(|it| it.pays);
        let calls = self.emergencies || seeded.is_some_and(|it| it.calls);
        let map = self.map || seeded.is_some_and(|it| it.map);
        let regions = self.regions > 1 || seeded.is_some_and(|it| it.regions);
        let requested =
            [(self.bootstrap, Scenario::Bootstrap), (self.adversaries, Scenario::Adversaries)];
        let requested = requested.into_iter().find_map(|(is, scenario)| is.then_some(scenario));
        let scenario = requested.or(seeded.map(|it| it.scenario)).unwrap_or(Scenario::City);
        let is_ordinary =
            !(paid || calls || map || regions || self.cities) && self.fault_weights() == usual();
        let variant = self
            .variant
            .or(seeded.and_then(|it| it.variant))
            .or(Variant::of(seed).filter(|_| is_ordinary));
        let job = if scenario != Scenario::City {
            Job::of(scenario, seed, detail)
        } else if rush {
            Job::rush(seed, Schedule::rush(seed, &self.fault_weights()), detail)
        } else if let Some(variant) = variant {
            Job::random(seed, variant.apply(seed, Schedule::random(seed, &usual())), detail)
        } else {
            let random = Schedule::random(seed, &self.fault_weights());
            let random = if paid { random.with_payments() } else { random };
            let random = if calls { random.with_emergencies() } else { random };
            let random = if map { random.with_live_map() } else { random };
            let random = if self.cities { random.with_cities() } else { random };
            Job::random(seed, if regions { random.in_two_regions(seed) } else { random }, detail)
        };
        Job { seeded_bug: self.seeded_bug().map(Into::into), ..job }
    }

    /// The flags with which a worker, or a replay, repeats the same runs.
    fn flags(&self) -> Vec<String> {
        let names: Vec<&str> = self.only.iter().map(|kind| kind.as_str()).collect();
        let only = (!names.is_empty()).then(|| vec!["--only".to_owned(), names.join(",")]);
        let seeded_bug =
            self.seeded_bug().map(|name| vec!["--seeded-bug".to_owned(), name.to_owned()]);
        let rush = self.rush.then(|| vec!["--rush".to_owned()]);
        let paid = self.paid.then(|| vec!["--paid".to_owned()]);
        let calls = self.emergencies.then(|| vec!["--emergencies".to_owned()]);
        let map = self.map.then(|| vec!["--map".to_owned()]);
        let cities = self.cities.then(|| vec!["--cities".to_owned()]);
        let regions = (self.regions > 1).then(|| vec!["--regions=2".to_owned()]);
        let workload =
            rush.into_iter().chain(paid).chain(calls).chain(map).chain(cities).chain(regions);
        let bootstrap = self.bootstrap.then(|| vec!["--bootstrap".to_owned()]);
        let adversaries = self.adversaries.then(|| vec!["--adversaries".to_owned()]);
        workload
            .chain(bootstrap)
            .chain(adversaries)
            .chain(self.variant.map(|it| vec![it.flag().to_owned()]))
            .chain(only)
            .chain(seeded_bug)
            .flatten()
            .collect()
    }
}

fn main() -> ExitCode {
    let args = Args::parse();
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
        let (tried, found) = find_seeded_bug(args.jobs(), bug, &seeds)?;
        missed += usize::from(found.is_none());
        let result = found.map_or("NOT FOUND".into(), |bad| {
            let invariants: BTreeSet<&str> =
                bad.violations.iter().map(|one| one.invariant.as_str()).collect();
            let invariants: Vec<&str> = invariants.into_iter().collect();
            format!("seed {}: {}", bad.seed, invariants.join(", "))
        });
        writeln!(io::stdout(), "{:22} {tried:>3} seeds  {result}\n    {}", bug.name, bug.what)?;
    }
    writeln!(io::stdout(), "{} of {} found", wanted.len() - missed, wanted.len())?;
    Ok(missed == 0)
}

/// Returns the first outcome that violates an invariant with the seeded bug, and none without it.
/// Also returns the number of seeds tried.
fn find_seeded_bug(
    jobs: usize,
    bug: &SeededBug,
    seeds: &[u64],
) -> io::Result<(usize, Option<Outcome>)> {
    let seeded = ["--seeded-bug".to_owned(), bug.name.to_owned()];
    let mut left = seeds;
    let mut tried = 0;
    loop {
        let outcomes = search(left, jobs, &seeded, |outcome| Ok(outcome.is_bad()))?;
        tried += outcomes.len();
        let Some(bad) = outcomes.into_iter().find(Outcome::is_bad) else {
            return Ok((tried, None));
        };
        let control = search(&[bad.seed], 1, &bug.control_flags(), |_| Ok(false))?;
        if !control.iter().any(Outcome::is_bad) {
            return Ok((tried, Some(bad)));
        }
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
    outcomes.extend(search(&new, args.jobs(), &args.flags(), |outcome| {
        keep.iter_mut().try_for_each(|keep| keep.add(outcome))?;
        Ok(false)
    })?);
    outcomes.sort_by_key(|outcome| outcome.seed);
    let figures = SearchReport::of(&outcomes);
    print_report(args, &figures)?;
    Ok(figures.violations.is_empty())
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
