//! The options that override what a seed would draw. The command line, the table of seeded bugs and
//! the tests all use the same syntax.

use crate::plan::fault::Kind;
use crate::plan::feature::{EXCLUSIONS, Feature};
use clap::Parser;
use std::fmt;
use std::str::FromStr;

/// By default, the seed decides everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Parser)]
pub struct Options {
    /// Give every run these features.
    #[arg(long, value_name = "FEATURE,...", value_delimiter = ',')]
    pub with: Vec<Feature>,

    /// Give no run these features.
    #[arg(long, value_name = "FEATURE,...", value_delimiter = ',', hide_possible_values = true)]
    pub without: Vec<Feature>,

    /// Draw no features, so that runs have only those of --with.
    #[arg(long, conflicts_with = "without")]
    pub plain: bool,

    /// Use these kinds of faults, instead of a random half of all kinds.
    #[arg(long, value_name = "KIND,...", value_delimiter = ',')]
    pub only: Vec<Kind>,

    /// Start with this many nodes, instead of 3, 5 or 7.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(3..=7))]
    pub nodes: Option<u8>,

    /// Simulate rush hours: after the last fault, riders must be served as in a run without faults.
    #[arg(long, group = "scenario", conflicts_with_all = ["with", "without", "plain", "nodes"])]
    pub rush: bool,

    /// Simulate the bootstrap of clusters: one seed list must never give two clusters.
    #[arg(long, group = "scenario", conflicts_with_all = CITY_OPTIONS)]
    pub bootstrap: bool,

    /// Simulate cheating drivers and riders, and a flood of fake emergencies.
    #[arg(long, group = "scenario", conflicts_with_all = CITY_OPTIONS)]
    pub adversaries: bool,
}

const CITY_OPTIONS: [&str; 5] = ["with", "without", "plain", "only", "nodes"];

impl Options {
    /// Returns why no run can have what these options ask for.
    pub fn conflict(&self) -> Option<String> {
        if let Some(feature) = self.with.iter().find(|it| self.without.contains(it)) {
            return Some(format!("{feature} is in both --with and --without"));
        }
        EXCLUSIONS.iter().filter(|it| self.with.contains(&it.feature)).find_map(|exclusion| {
            let feature = self.with.iter().find(|it| exclusion.features.contains(it));
            let fault = self.only.iter().find(|it| exclusion.faults.contains(it));
            let other = feature.map(ToString::to_string).or(fault.map(ToString::to_string))?;
            Some(format!("{} excludes {other}: {}", exclusion.feature, exclusion.reason))
        })
    }

    /// Returns the command line arguments that give these options.
    pub fn to_args(&self) -> Vec<String> {
        let Self { with, without, plain, only, nodes, rush, bootstrap, adversaries } = self;
        let switch = |name: &str, is_on: bool| is_on.then(|| format!("--{name}"));
        let args = [
            switch("rush", *rush),
            switch("bootstrap", *bootstrap),
            switch("adversaries", *adversaries),
            switch("plain", *plain),
            list("with", with),
            list("without", without),
            list("only", only),
            list("nodes", nodes.as_slice()),
        ];
        args.into_iter().flatten().collect()
    }
}

fn list(name: &str, values: &[impl fmt::Display]) -> Option<String> {
    let values: Vec<String> = values.iter().map(ToString::to_string).collect();
    (!values.is_empty()).then(|| format!("--{name}={}", values.join(",")))
}

impl FromStr for Options {
    type Err = clap::Error;

    /// Parses arguments such as `--plain --with payments`.
    fn from_str(args: &str) -> Result<Self, Self::Err> {
        Self::try_parse_from(std::iter::once("sim").chain(args.split_whitespace()))
    }
}
