//! The flags of `hansom chaos`, and the settings that they produce.

use super::fault::{Kind, Needs};
use super::notifications::NotificationServices;
use crate::demo::DemoError;
use sim_harness::payments::ProviderServer;
use sim_harness::sos::centre::CentreServer;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Run simulated clients against real nodes while machines and links fail, then check the result
/// and write a report.
///
/// Nodes are killed, paused, cut off, slowed down, wiped, joined and drained. A disk is filled, and
/// clocks jump. Now and then, a driver's phone falls silent.
/// Meanwhile, each second a rider presses the emergency button.
/// Faults come from the seed, one about every ten seconds. Each kind occurs once before any is
/// repeated. A fault that takes nodes away waits until the cluster has recovered from the last one.
/// So all kinds but kill-majority, kill-all and clock-at-start leave
/// every partition a majority. Slow links and
/// starved nodes overlap with other faults.
///
/// The exit status is 0 only if the run is GREEN: no invariant was violated, every partition
/// recovered from every fault, and each kind of fault occurred and hit a leader. It is 1 if not,
/// and 2 if a flag is wrong.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = EXAMPLES)]
pub struct Args {
    /// Duration of the faults, in minutes. The last fault and the current rides are completed, and
    /// each kind of fault occurs at least once, however long that takes.
    #[arg(long, default_value_t = 5.0, value_name = "M")]
    pub minutes: f64,

    /// Number of nodes, as real processes.
    #[arg(long, default_value_t = 5, value_name = "N", value_parser = clap::value_parser!(u16).range(3..=7))]
    pub nodes: u16,

    /// Requests a second of all clients together. Positions on WebSockets do not count. The report
    /// only counts requests that got a final response.
    #[arg(long, default_value_t = 300, value_name = "N", value_parser = clap::value_parser!(u32).range(10..=20_000))]
    pub rate: u32,

    /// Seed of all random choices: the town, the clients, the faults, and the nodes that they hit.
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub seed: u64,

    /// Use only these faults, separated by commas [default: all that are permitted here]
    #[arg(long, value_name = "KIND,...", value_delimiter = ',')]
    pub faults: Vec<Kind>,

    /// Cause no faults, to measure how fast the same city is served without them. The payment
    /// service, the dispatch centre, the services for notifications and the NATS server have none
    /// either.
    #[arg(long, conflicts_with = "faults")]
    pub no_faults: bool,

    /// How links are cut. `namespaces` gives each node its own network, and needs root or user
    /// namespaces. `proxies` stand between the nodes on loopback. `direct` needs only 127.0.0.1,
    /// and leaves out the faults of links. `auto` uses the first that is permitted. Nothing outside
    /// this process's namespaces or loopback is changed.
    #[arg(long, default_value = "auto", value_name = "HOW")]
    pub net: Net,

    /// Number of partitions of the durable state.
    #[arg(long, default_value_t = 12, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub partitions: u16,

    /// Riders who arrive each second, whether or not earlier ones were served. The default cars
    /// suffice for the default rate. At 15 riders a second, bookings compete for cars.
    #[arg(long, default_value_t = 5.0, value_name = "N")]
    pub arrivals: f64,

    /// Number of registered riders. An arrival while all of them are busy counts as not served.
    #[arg(long, default_value_t = 200, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=5_000))]
    pub riders: u16,

    /// Number of cars.
    #[arg(long, default_value_t = 160, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=5_000))]
    pub cars: u16,

    /// City seconds in a wall second. Also shortens policy durations (offers, bookings, the riders'
    /// maximum wait), but no protocol timer. Riders wait for at least 20 wall seconds.
    #[arg(long, default_value_t = 40.0, value_name = "X")]
    pub speed: f64,

    /// Write report.html, report.json and history.jsonl to this directory. It is created if needed.
    #[arg(long, value_name = "DIR")]
    pub report: Option<PathBuf>,

    /// Keep data and logs. After a run that is not GREEN they are always kept.
    #[arg(long)]
    pub keep: bool,

    /// The binary to start [default: this one]
    #[arg(long, value_name = "PATH", hide = true)]
    pub hansom: Option<PathBuf>,

    /// This process already runs in its own namespaces.
    #[arg(long, hide = true)]
    pub inside: bool,

    /// Enable a seeded bug in the nodes. The checks must detect it.
    #[cfg(feature = "seeded-bugs")]
    #[arg(long, value_name = "FAULT")]
    pub seeded_bug: Option<String>,
}

/// How links are cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Net {
    /// The first way that the system permits.
    Auto,
    /// A network namespace for each node.
    Namespaces,
    /// Proxies on loopback.
    Proxies,
    /// Nothing between the nodes, so no link fails.
    Direct,
}

/// The flag of [`Args::inside`].
pub(super) const INSIDE_NAMESPACE_FLAG: &str = "--inside";

const EXAMPLES: &str = "\
Examples:
  hansom chaos
  hansom chaos --minutes 60 --report ./chaos
  hansom chaos --minutes 1 --nodes 3 --faults kill,pause,isolate --seed 7
  hansom chaos --arrivals 15
  hansom chaos --net proxies --faults one-way,flap,slow
  hansom chaos --no-faults --nodes 3 --rate 50
";

/// The permitted durations: up to half a day.
const MINUTES: std::ops::RangeInclusive<f64> = 0.1..=720.0;
/// The checked settings.
#[derive(Debug)]
pub(super) struct Settings {
    pub(super) duration: Duration,
    pub(super) nodes: usize,
    pub(super) rate: f64,
    pub(super) seed: u64,
    /// Empty with `--no-faults`.
    pub(super) kinds: Vec<Kind>,
    /// Whether the kinds were given explicitly. Then one that is not permitted is an error.
    pub(super) has_explicit_faults: bool,
    pub(super) net: Net,
    pub(super) partitions: u16,
    pub(super) arrivals: f64,
    pub(super) riders: usize,
    pub(super) cars: usize,
    pub(super) speed: f64,
    pub(super) report: Option<PathBuf>,
    pub(super) keep: bool,
    pub(super) program: PathBuf,
    /// The payment provider, once it runs.
    pub(super) provider: Option<Arc<ProviderServer>>,
    /// The dispatch centre, once it runs.
    pub(super) centre: Option<Arc<CentreServer>>,
    /// The services for push and SMS, once they run.
    pub(super) notifications: Option<NotificationServices>,
    pub(super) is_in_namespace: bool,
    pub(super) seeded_bug: Option<String>,
}

impl Args {
    /// Checks the flags.
    pub(super) fn check(self) -> Result<Settings, DemoError> {
        let usage = |sentence: String| Err(DemoError::Usage(sentence));
        if !MINUTES.contains(&self.minutes) {
            return usage("--minutes must be 0.1 to 720".into());
        }
        if !(0.1..=1000.0).contains(&self.arrivals) {
            return usage("--arrivals must be 0.1 to 1000".into());
        }
        if !(1.0..=1000.0).contains(&self.speed) {
            return usage("--speed must be 1 to 1000".into());
        }
        if let Some(directory) = &self.report {
            // Otherwise, a run of an hour could end without its report.
            let made = std::fs::create_dir_all(directory);
            if let Err(error) = made.and_then(|()| tempfile::tempfile_in(directory)) {
                return usage(format!("cannot write to --report {}: {error}", directory.display()));
            }
        }
        let nodes = usize::from(self.nodes);
        let has_explicit_faults = !self.faults.is_empty();
        let mut kinds =
            if has_explicit_faults || self.no_faults { self.faults } else { Kind::ALL.to_vec() };
        kinds.sort_unstable();
        kinds.dedup();
        if let Some(kind) = kinds.iter().find(|kind| kind.nodes_min() > nodes)
            && has_explicit_faults
        {
            return usage(format!("{kind} takes --nodes {} or more", kind.nodes_min()));
        }
        kinds.retain(|kind| kind.nodes_min() <= nodes);
        if self.net == Net::Proxies && has_explicit_faults && kinds.contains(&Kind::FullDisk) {
            return usage("full-disk takes --net namespaces".into());
        }
        let program = match self.hansom {
            Some(program) => program,
            None => std::env::current_exe().map_err(|source| DemoError::System {
                what: "find this program's own file".into(),
                source,
            })?,
        };
        Ok(Settings {
            duration: Duration::from_secs_f64(self.minutes * 60.0),
            nodes,
            rate: f64::from(self.rate),
            seed: self.seed,
            kinds,
            has_explicit_faults,
            net: self.net,
            partitions: self.partitions,
            arrivals: self.arrivals,
            riders: self.riders.into(),
            cars: self.cars.into(),
            speed: self.speed,
            report: self.report,
            keep: self.keep,
            program,
            provider: None,
            centre: None,
            notifications: None,
            is_in_namespace: self.inside,
            #[cfg(feature = "seeded-bugs")]
            seeded_bug: self.seeded_bug,
            #[cfg(not(feature = "seeded-bugs"))]
            seeded_bug: None,
        })
    }
}

impl Settings {
    /// Whether some fault of the run sets a wall clock.
    pub(super) fn sets_clocks(&self) -> bool {
        self.kinds.iter().any(|kind| kind.needs() == Needs::FakeTime)
    }

    /// Removes the kinds that are not possible here, and returns them.
    pub(super) fn remove_unsupported(&mut self, can: impl Fn(Needs) -> bool) -> Vec<Kind> {
        let out: Vec<Kind> = self.kinds.iter().copied().filter(|kind| !can(kind.needs())).collect();
        self.kinds.retain(|kind| !out.contains(kind));
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{CommandFactory as _, Parser};

    #[derive(Debug, Parser)]
    struct Cli {
        #[command(flatten)]
        args: Args,
    }

    fn parse(line: &str) -> Result<Settings, DemoError> {
        let words = std::iter::once("chaos").chain(line.split_whitespace());
        Cli::try_parse_from(words).expect("clap accepts the flags").args.check()
    }

    #[test]
    fn without_flags_everything_is_done_to_five_nodes_for_five_minutes() {
        let settings = parse("").unwrap();
        assert_eq!((settings.nodes, settings.duration), (5, Duration::from_secs(300)));
        assert_eq!((settings.kinds.len(), settings.has_explicit_faults), (Kind::ALL.len(), false));
    }

    #[test]
    fn a_run_without_faults_has_no_kinds() {
        assert!(parse("--no-faults").unwrap().kinds.is_empty());
        assert!(Cli::try_parse_from(["chaos", "--no-faults", "--faults", "kill"]).is_err());
    }

    #[test]
    fn kinds_are_chosen_once_each_and_refused_where_they_make_no_sense() {
        let settings = parse("--faults pause,kill,kill --minutes 0.5").unwrap();
        assert_eq!(settings.kinds, [Kind::Kill, Kind::Pause]);
        assert!(parse("--nodes 3").unwrap().kinds.iter().all(|kind| *kind != Kind::Ring));
        for (line, word) in [
            ("--nodes 3 --faults ring", "ring takes --nodes 4"),
            ("--minutes 721", "--minutes"),
            ("--minutes NaN", "--minutes"),
            ("--speed 0", "--speed"),
            ("--report /dev/null/below", "--report"),
            ("--net proxies --faults full-disk", "namespaces"),
        ] {
            let error = parse(line).expect_err(line);
            assert!(error.is_usage() && error.to_string().contains(word), "{line}: {error}");
        }
    }

    #[test]
    fn the_help_names_every_kind() {
        let help = Cli::command().render_long_help().to_string();
        for kind in Kind::ALL {
            assert!(help.contains(&format!("- {kind}: ")), "{kind}");
        }
        assert!(Cli::try_parse_from(["chaos", INSIDE_NAMESPACE_FLAG]).unwrap().args.inside);
    }

    #[test]
    fn unsupported_faults_are_skipped_and_listed() {
        let mut settings = parse("").unwrap();
        let out = settings.remove_unsupported(|needs| needs != Needs::SmallDisk);
        assert_eq!(out, [Kind::FullDisk]);
        assert!(!settings.kinds.contains(&Kind::FullDisk));
    }
}
