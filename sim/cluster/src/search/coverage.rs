//! What a search has reached: each stored command, and each pair of features.
//!
//! A search without violations says nothing about code that it never ran. So, like FoundationDB's
//! coverage probes, this report names what is missing.

mod not_simulated;

use super::new_table;
use crate::plan::fault::Kind;
use crate::plan::feature::{EXCLUSIONS, Exclusion, Feature};
use crate::run::Outcome;
use proto::record::command::Command;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// How many of the rarest pairs the text shows.
const PAIRS_SHOWN: usize = 10;

/// The number of runs in which a command had each outcome.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CommandCoverage {
    pub command: &'static str,
    pub accepted: usize,
    pub refused: usize,
    pub accepted_during_fault: usize,
    /// If no simulated client aims at the command: the test that covers it.
    pub covered_by: Option<&'static str>,
}

/// The number of runs in which a common feature took effect together with something else.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PairCoverage<T> {
    pub feature: Feature,
    pub with: T,
    pub runs: usize,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct FeatureCoverage {
    /// Runs that had the feature.
    pub drawn: usize,
    /// Runs in which it took effect.
    pub effective: usize,
    /// How often it took effect in all runs together.
    pub effects: u64,
}

/// What a search has reached. Each list has its rarest entries first.
#[derive(Debug, Clone, Default, Serialize)]
pub struct CoverageReport {
    pub commands: Vec<CommandCoverage>,
    pub features: BTreeMap<Feature, FeatureCoverage>,
    pub feature_pairs: Vec<PairCoverage<Feature>>,
    pub fault_pairs: Vec<PairCoverage<Kind>>,
}

impl CoverageReport {
    pub fn of(outcomes: &[Outcome]) -> Self {
        let features =
            Feature::all().map(|feature| (feature, FeatureCoverage::default())).collect();
        let mut report = Self { features, ..Self::default() };
        for (feature, effects) in outcomes.iter().flat_map(|run| &run.effects) {
            let total = report.features.entry(*feature).or_default();
            total.drawn += 1;
            total.effective += usize::from(*effects > 0);
            total.effects += effects;
        }
        for &command in Command::NAMES {
            let runs = || outcomes.iter().filter_map(|run| run.commands.get(command));
            report.commands.push(CommandCoverage {
                command,
                accepted: runs().filter(|it| it.accepted > 0).count(),
                refused: runs().filter(|it| it.refused > 0).count(),
                accepted_during_fault: runs().filter(|it| it.accepted_during_fault > 0).count(),
                covered_by: not_simulated::covering_test(command),
            });
        }
        for feature in Feature::common() {
            let runs = || outcomes.iter().filter(|run| run.took_effect(feature));
            for with in Feature::common().filter(|other| *other > feature) {
                let runs = runs().filter(|run| run.took_effect(with)).count();
                report.feature_pairs.push(PairCoverage { feature, with, runs });
            }
            for with in Kind::drawn() {
                let runs = runs().filter(|run| run.had_fault(with)).count();
                report.fault_pairs.push(PairCoverage { feature, with, runs });
            }
        }
        report.commands.sort_by_key(|it| it.accepted);
        report.feature_pairs.sort_by_key(|it| it.runs);
        report.fault_pairs.sort_by_key(|it| it.runs);
        report
    }

    /// Returns what a long search should have reached, but this one has not.
    pub fn gaps(&self) -> Vec<String> {
        let commands =
            self.commands.iter().filter(|it| it.accepted == 0 && it.covered_by.is_none());
        let commands = commands.map(|CommandCoverage { command, .. }| {
            format!(
                "no run accepted {command}: run more seeds; if no simulated client can cause it, \
                 add one, or name its test in sim/cluster/src/search/coverage/not_simulated.rs"
            )
        });
        let pairs = self.feature_pairs.iter().filter(|it| it.runs == 0);
        let pairs =
            pairs.map(|it| format!("{} and {} never took effect together", it.feature, it.with));
        commands.chain(pairs).collect()
    }
}

impl fmt::Display for CoverageReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (not_simulated, commands): (Vec<_>, Vec<_>) =
            self.commands.iter().partition(|it| it.accepted == 0 && it.covered_by.is_some());
        let mut table = new_table();
        table.set_header(["command", "runs: accepted", "refused", "accepted during a fault"]);
        for it in commands {
            let runs = [it.accepted, it.refused, it.accepted_during_fault].map(|n| n.to_string());
            table.add_row([it.command.to_owned()].into_iter().chain(runs));
        }
        writeln!(f, "{table}")?;

        let mut table = new_table();
        table.add_row([
            "left to other tests".to_owned(),
            join(not_simulated.iter().map(|it| it.command)),
        ]);
        for (feature, FeatureCoverage { drawn, effective, effects }) in &self.features {
            let value = format!("took effect in {effective} of {drawn} runs, {effects} times");
            table.add_row([feature.to_string(), value]);
        }
        table.add_row(["rarest pairs of features".to_owned(), rarest(&self.feature_pairs)]);
        table.add_row(["rarest pairs with a fault".to_owned(), rarest(&self.fault_pairs)]);
        for Exclusion { feature, features, faults, reason } in EXCLUSIONS {
            let features = features.iter().map(ToString::to_string);
            let excluded = join(features.chain(faults.iter().map(ToString::to_string)));
            table.add_row([format!("{feature} excludes"), format!("{excluded}: {reason}")]);
        }
        writeln!(f, "{table}")
    }
}

fn rarest(pairs: &[PairCoverage<impl fmt::Display>]) -> String {
    let line =
        |PairCoverage { feature, with, runs }: &_| format!("{runs} runs: {feature} + {with}");
    let lines: Vec<String> = pairs.iter().take(PAIRS_SHOWN).map(line).collect();
    let missed = pairs.iter().filter(|pair| pair.runs == 0).count();
    format!("{missed} of {} were never reached\n{}", pairs.len(), lines.join("\n"))
}

fn join(items: impl Iterator<Item = impl fmt::Display>) -> String {
    items.map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::commands::CommandCounts;

    /// Returns a run that has reached everything that is simulated.
    fn complete() -> Outcome {
        let accepted = CommandCounts { accepted: 1, ..CommandCounts::default() };
        let simulated =
            Command::NAMES.iter().filter(|it| not_simulated::covering_test(it).is_none());
        Outcome {
            commands: simulated.map(|name| ((*name).to_owned(), accepted)).collect(),
            effects: Feature::common().map(|feature| (feature, 1)).collect(),
            ..Outcome::default()
        }
    }

    #[test]
    fn a_command_that_was_only_refused_is_a_gap() {
        let mut run = complete();
        run.commands.insert("Hold".into(), CommandCounts { refused: 5, ..Default::default() });
        let gaps = CoverageReport::of(&[run]).gaps();
        assert!(matches!(&gaps[..], [gap] if gap.starts_with("no run accepted Hold")), "{gaps:?}");
    }

    #[test]
    fn a_pair_counts_only_if_both_features_took_effect_in_one_run() {
        let runs = [Feature::Payments, Feature::Hails].map(|without_effect| {
            let mut run = complete();
            run.effects.insert(without_effect, 0);
            run
        });
        assert_eq!(
            CoverageReport::of(&runs).gaps(),
            ["payments and hails never took effect together"]
        );
    }
}
