//! The flags of `hansom compare`.

use crate::contest::SharedSettings;
use crate::extra_riders::ExtraRiders;
use crate::files::Files;
use crate::shipped_policy::ShippedPolicy;
use crate::surge::{Rule, Surge};
use domain::policy::Policy;
use std::path::PathBuf;

const EXAMPLES: &str = "\
What is compared, with the same riders, cars and random draws:
  batch     every N seconds, the assignment that serves the most riders with the least driving; also
            every 2 s, where riders wait for a decision about as long as with ours
  lookahead like batch every 2 s, but it also plans with cars that come free within ten minutes
  nearest   the nearest idle car, at once or never
  ours      the shipped cores with their default policy, in a virtual city: dispatch, claims at drivers,
            cells and demand boards; the same for every fleet, unless --set changes it
  and ours with other settings (--try), or with shared rides (--share-pct)

Examples:
  An invented town, in a few seconds
    hansom compare

  An hour of Manhattan; docs/results/matching.md says where the files come from
    D=./manhattan
    hansom compare --demand $D/requests_full_hour.csv.gz --fleet $D/taxis_full_hour.csv.gz \\
      --nodes $D/nodes.csv.gz --edges $D/edges_16h_17h.csv.gz \\
      --cars 2500,3000,3500,4500 --seeds 20 --report ./compare

  Shared rides, if 30 % of the riders are willing, and if all are
    hansom compare ... --cars 2500 --only ours --share-pct 30,100

  The cities for choosing settings, and two variants of the policy beside the shipped one
    hansom compare --cities tune --seeds 5 --only batch,ours \\
      --try age_weight_pct=50 --try \"next_within_ms=0 ride_weight_pct=0\"

  The cities that judge a choice; look at them once per decision
    hansom compare --cities holdout --seeds 20 --traces ./porto

  Surge, with riders who react to it: of 100 riders, 18 leave at 1.5 times the price
    hansom compare ... --cars 2500,3000 --seeds 20 --elasticity 0.5 \\
      --surge none,fixed=1.1,fixed=1.2,fixed=1.5,ratio,feedback

Columns (CSV or CSV.gz, by name): demand pickup_time, pickup_node_lat, pickup_node_lon,
dropoff_node_lat, dropoff_node_lon, and perhaps passengers; fleet node_lat, node_lon; nodes node, lat,
lon; edges from, to, length_km, travel_time_s.

Reading the table: a short wait may come from serving few riders. So compare the riders served first.
Then compare `penalised`, the wait in which unserved riders count with their whole patience.
A policy can also gain by dropping long rides, which `paid km` and `longest tenth` would show.
`+-` is half a 95 % interval over paired seeds.";

/// An invalid `--set`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("--set {setting}: {problem}; docs/reference/policy.md has the names")]
pub struct InvalidSetting {
    /// The setting as given.
    pub setting: String,
    /// What is wrong with it.
    pub problem: String,
}

/// A contender, as named by `--only`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ContenderName {
    /// The optimal assignment at the intervals of --batch-s, and every 2 s.
    Batch,
    /// The optimal assignment every 2 s, which also plans with busy cars.
    Lookahead,
    /// The nearest car.
    Nearest,
    /// The shipped policy.
    Ours,
}

impl ContenderName {
    /// All contenders.
    pub const ALL: [Self; 4] = [Self::Batch, Self::Lookahead, Self::Nearest, Self::Ours];
}

/// Flags that the set of cities would ignore.
const NOT_FOR_CITIES: [&str; 13] = [
    "demand",
    "cars",
    "every",
    "share_pct",
    "scheduled_pct",
    "desk_pct",
    "batch_s",
    "follow_pct",
    "surge",
    "riders_pct",
    "event_riders",
    "realism",
    "report",
];

/// A half of the set of cities, as named by `--cities`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum CitySplit {
    /// For choosing settings
    Tune,
    /// For judging a choice, once
    Holdout,
}

/// Compare dispatch policies on one city or a set of cities, under a virtual clock.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = EXAMPLES)]
pub struct Args {
    /// Requests for rides; without files, the town is invented
    #[arg(long, value_name = "CSV", requires_all = ["fleet", "nodes", "edges"])]
    pub demand: Option<PathBuf>,
    /// Places where cars may stand at the beginning; each seed draws its fleet from them
    #[arg(long, value_name = "CSV", requires = "demand")]
    pub fleet: Option<PathBuf>,
    /// Junctions
    #[arg(long, value_name = "CSV", requires = "demand")]
    pub nodes: Option<PathBuf>,
    /// Roads
    #[arg(long, value_name = "CSV", requires = "demand")]
    pub edges: Option<PathBuf>,
    /// Compare on a set of invented cities of all sizes and shapes
    #[arg(long, value_enum, value_name = "HALF", conflicts_with_all = NOT_FOR_CITIES)]
    pub cities: Option<CitySplit>,
    /// Add a city with the rides of DIR/trips.csv.gz, which has the columns of Porto's taxi traces
    #[arg(long, value_name = "DIR", requires = "cities")]
    pub traces: Option<PathBuf>,
    /// Also run ours with these settings, as in "next_within_ms=0 age_weight_pct=50"; can be
    /// repeated
    #[arg(long = "try", value_name = "NAME=JSON ...")]
    pub variants: Vec<String>,
    /// Sizes of the fleet [default: 330 in the invented town, else all cars]
    #[arg(long, value_name = "N,N", value_delimiter = ',')]
    pub cars: Vec<usize>,
    /// Keep every Nth request and car, in N shifted ways that count as seeds
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub every: u64,
    /// Number of draws of fleet and randomness; all policies get the same
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub seeds: u64,
    /// Give all riders this patience, in seconds; a later pickup counts as not served. Batch and
    /// nearest know it, and ours does only with --set rider_wait_ms. Without this flag, each rider
    /// has a patience of 5 to 25 minutes that no policy knows, and cancels when it runs out or when
    /// they are told a later arrival
    #[arg(long, value_name = "S", value_parser = clap::value_parser!(u64).range(1..=36_000))]
    pub patience_s: Option<u64>,
    /// Interval at which `batch` assigns, in seconds
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub batch_s: u64,
    /// Set a value of our policy, with the names of docs/reference/policy.md, such as
    /// next_within_ms=0; can be repeated
    #[arg(long, value_name = "NAME=JSON")]
    pub set: Vec<String>,
    /// Run only these
    #[arg(long, value_name = "WHO,WHO", value_enum, value_delimiter = ',', default_values_t = ContenderName::ALL)]
    pub only: Vec<ContenderName>,
    /// Also run ours with shared rides, once for each share of the riders who are willing, in
    /// percent. Cars have four seats, and parties of over two ride alone
    #[arg(long, value_name = "PCT,PCT", value_delimiter = ',', value_parser = clap::value_parser!(u8).range(..=100))]
    pub share_pct: Vec<u8>,
    /// Also run ours with so many percent of the riders booking for later, from minute 20 on
    #[arg(long, value_name = "PCT", value_parser = clap::value_parser!(u8).range(..=100))]
    pub scheduled_pct: Option<u8>,
    /// Also run ours with so many percent of the riders booking by telephone; they wait for up to
    /// an hour
    #[arg(long, value_name = "PCT", value_parser = clap::value_parser!(u8).range(..=100))]
    pub desk_pct: Option<u8>,
    /// Also run ours with advice to idle drivers, once for each share of the drivers who follow it,
    /// in percent. In all other rows, idle cars stand still
    #[arg(long, value_name = "PCT,PCT", value_delimiter = ',', value_parser = clap::value_parser!(u8).range(..=100))]
    pub follow_pct: Vec<u8>,
    /// Compare rules for surge instead of policies, each with the first: none, fixed=1.5, ratio
    /// (of bookings to free cars), feedback (the shipped rule), feedback-soon (counts half of the
    /// cars that come free within 2 minutes)
    #[arg(long, value_name = "RULE,RULE", value_delimiter = ',', conflicts_with_all = ["only", "share_pct", "scheduled_pct", "desk_pct", "follow_pct"])]
    pub surge: Vec<Rule>,
    /// How strongly riders react to surge: by how many percent bookings fall if the price rises by
    /// one percent
    #[arg(long, value_name = "E", default_value_t = 0.5, value_parser = parse_elasticity, requires = "surge")]
    pub elasticity: f64,
    /// Number of riders in percent of the demand; further ones are drawn from it
    #[arg(long, value_name = "PCT", default_value_t = 100, value_parser = clap::value_parser!(u32).range(100..=1000))]
    pub riders_pct: u32,
    /// Add so many riders who leave one place in the middle third of the time, as after a concert
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=100_000))]
    pub event_riders: u32,
    /// Add disturbances: declines, slow responses, wrong estimates, delays, losses and killed
    /// nodes; then repeat with each turned off in turn
    #[arg(long)]
    pub realism: bool,
    /// Write the report (report.md, report.json) into this directory
    #[arg(long, value_name = "DIR")]
    pub report: Option<PathBuf>,
    /// Print JSON instead of tables
    #[arg(long)]
    pub json: bool,
}

impl Args {
    /// Returns the shipped policy, with the values that were set.
    pub(crate) fn ours(&self) -> Result<ShippedPolicy, InvalidSetting> {
        self.ours_with(&self.set)
    }

    /// Returns the variants of ours, each with its settings as given.
    pub(crate) fn variants(&self) -> Result<Vec<(&str, ShippedPolicy)>, InvalidSetting> {
        let all = self.variants.iter().map(|settings| {
            let more = settings.split_whitespace().map(str::to_owned);
            let set: Vec<String> = self.set.iter().cloned().chain(more).collect();
            self.ours_with(&set).map(|ours| (settings.as_str(), ours))
        });
        all.collect()
    }

    fn ours_with(&self, set: &[String]) -> Result<ShippedPolicy, InvalidSetting> {
        let mut values = serde_json::to_value(Policy::default()).unwrap_or_default();
        for setting in set {
            let bad = |problem: String| InvalidSetting { setting: setting.clone(), problem };
            let no_pair = || bad("is not NAME=JSON, as in next_within_ms=0".into());
            let (name, value) = setting.split_once('=').ok_or_else(no_pair)?;
            let known = values.get_mut(name);
            let known = known.ok_or_else(|| bad("is not a value of the policy".into()))?;
            *known = serde_json::from_str(value).map_err(|error| bad(error.to_string()))?;
        }
        let all = set.join(" ");
        let bad = |problem: String| InvalidSetting { setting: all.clone(), problem };
        let policy: Policy =
            serde_json::from_value(values).map_err(|error| bad(error.to_string()))?;
        policy.check().map_err(|error| bad(error.to_string()))?;
        Ok(ShippedPolicy {
            policy,
            surge: None,
            share_pct: 0,
            scheduled_pct: 0,
            desk_pct: 0,
            follow_pct: 0,
        })
    }

    /// Returns whether a contender runs.
    pub(crate) fn runs(&self, who: ContenderName) -> bool {
        self.surge.is_empty() && self.only.contains(&who)
    }

    /// Returns the rules for surge that run.
    pub(crate) fn surge(&self) -> impl Iterator<Item = Surge> {
        let elasticity = self.elasticity;
        self.surge.iter().map(move |rule| Surge { rule: *rule, elasticity })
    }

    /// Returns the riders that are added to the city's.
    pub(crate) fn extra_riders(&self) -> ExtraRiders {
        ExtraRiders { pct: self.riders_pct, event: self.event_riders as usize }
    }

    /// Returns the settings that all contenders share.
    pub(crate) fn terms(&self) -> SharedSettings {
        // Where no policy knows the patience, the opponents get the same limit as ours.
        let ours_ms = self.ours().map_or(0, |ours| ours.policy.rider_wait_ms.into());
        let patience_ms = self.patience_s.map_or(ours_ms, |s| s * 1_000);
        let batch_ms = self.batch_s * 1_000;
        SharedSettings { patience_ms, is_patience_hidden: self.patience_s.is_none(), batch_ms }
    }

    /// Returns the files; `None` if the town is invented.
    pub(crate) fn files(&self) -> Option<Files> {
        let Self { demand, fleet, nodes, edges, .. } = self;
        Some(Files {
            demand: demand.clone()?,
            fleet: fleet.clone()?,
            nodes: nodes.clone()?,
            edges: edges.clone()?,
        })
    }
}

/// Reads an elasticity. At 0.01, hardly any rider leaves.
fn parse_elasticity(text: &str) -> Result<f64, String> {
    let read = text.parse().ok().filter(|it| (0.01..=10.0).contains(it));
    read.ok_or_else(|| "must be 0.01 to 10".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        args: Args,
    }

    fn ours(words: &str) -> Result<ShippedPolicy, InvalidSetting> {
        let words = ["compare"].into_iter().chain(words.split_whitespace());
        Command::try_parse_from(words).unwrap().args.ours()
    }

    #[test]
    fn what_is_set_is_over_the_defaults_and_checked() {
        let set = ours("--patience-s 60 --set next_within_ms=0 --set roads_eta=false").unwrap();
        let policy = Policy { next_within_ms: 0, roads_eta: false, ..Policy::default() };
        assert_eq!(set.policy, policy);
        let mut changes = set.changes().0;
        changes.sort();
        assert_eq!(
            changes,
            ["next_within_ms=0 (shipped: 600000)", "roads_eta=false (shipped: true)"]
        );
        assert_eq!(ours("--patience-s 60").unwrap().policy, Policy::default());
        let wrong = [
            "next=1",
            "next_within_ms",
            "next_within_ms=x",
            "next_within_ms=-1",
            "age_weight_pct=101",
        ];
        for setting in wrong {
            let error = ours(&format!("--set {setting}")).unwrap_err().to_string();
            assert!(error.contains(setting), "{error}");
        }
    }

    #[test]
    fn a_variant_has_its_settings_over_those_of_all() {
        let words = |variant: &str| {
            let words =
                ["compare", "--cities", "tune", "--set", "next_within_ms=0", "--try", variant];
            Command::try_parse_from(words).unwrap().args
        };
        let args = words("age_weight_pct=30 ride_weight_pct=5");
        let variants = args.variants().unwrap();
        let Policy { next_within_ms, age_weight_pct, ride_weight_pct, .. } = variants[0].1.policy;
        assert_eq!((next_within_ms, age_weight_pct, ride_weight_pct), (0, 30, 5));
        assert_eq!(args.ours().unwrap().policy.age_weight_pct, Policy::default().age_weight_pct);
        assert!(words("age=30").variants().is_err());
        assert_eq!(ours("--try next_within_ms=0").unwrap().policy, Policy::default());
        let both = Command::try_parse_from(["compare", "--cities", "judge", "--cars", "3"]);
        assert!(both.is_err());
    }

    #[test]
    fn only_those_who_are_named_run_and_all_where_nobody_is() {
        let runs = |words: &str| {
            let words = ["compare"].into_iter().chain(words.split_whitespace());
            let args = Command::try_parse_from(words).unwrap().args;
            ContenderName::ALL.map(|who| args.runs(who))
        };
        assert_eq!(runs(""), [true; 4]);
        assert_eq!(runs("--only ours,batch"), [true, false, false, true]);
        assert_eq!(runs("--surge none,feedback --elasticity 1"), [false; 4]);
    }
}
