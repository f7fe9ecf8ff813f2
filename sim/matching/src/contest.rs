//! The contenders, and one run of a contender.

use super::{baselines, shipped_policy};
use crate::baselines::{Baseline, Rule};
use crate::city::Request;
use crate::fleet::Fleet;
use crate::random_draws::Draws;
use crate::score::Score;
use crate::shipped_policy::ShippedPolicy;
use crate::surge::Surge;
use proto::units::Clock;
use roads::Matrix;

/// A policy with a name.
#[derive(Debug, Clone)]
pub struct Contender {
    /// Name for display.
    pub name: String,
    /// The policy itself.
    pub kind: ContenderKind,
}

/// The kind of a contender.
#[derive(Debug, Clone)]
pub enum ContenderKind {
    /// A reference policy, which sees everything and sends cars without messages.
    Reference(Baseline),
    /// The shipped cores.
    Ours(Box<ShippedPolicy>),
}

/// Settings that all contenders share.
#[derive(Debug, Clone, Copy)]
pub struct SharedSettings {
    /// The time from a request to its pickup that the opponents do not exceed, in milliseconds.
    pub patience_ms: u64,
    /// True if each rider has a patience of their own, which no policy knows. Otherwise all have
    /// `patience_ms`.
    pub is_patience_hidden: bool,
    /// Interval at which `batch` assigns, in milliseconds.
    pub batch_ms: u64,
}

/// The interval of the second batch policy, in milliseconds. Its riders wait for a decision about
/// as long as ours, so it is the fairer opponent.
pub const QUICK_BATCH_MS: u64 = 2_000;

impl Contender {
    /// Returns a reference policy that sends a car as far as the riders' patience allows.
    fn reference(name: String, rule: Rule, terms: SharedSettings) -> Self {
        Self { name, kind: ContenderKind::Reference(Baseline { rule, cap_ms: terms.patience_ms }) }
    }

    /// Returns the nearest car at once or never. It is the simplest policy.
    pub fn plain(terms: SharedSettings) -> Self {
        Self::reference("nearest, at once".into(), Rule::AtOnce, terms)
    }

    /// Returns the nearest car for each rider, in the order of their requests.
    pub fn in_order(terms: SharedSettings) -> Self {
        Self::reference("nearest, in order".into(), Rule::Fifo, terms)
    }

    /// Returns the optimal assignment at regular intervals.
    pub fn batch(terms: SharedSettings) -> Self {
        let name = format!("batch {} s", terms.batch_ms / 1_000);
        Self::reference(name, Rule::Batch(terms.batch_ms), terms)
    }

    /// Returns the optimal assignment at intervals of [`QUICK_BATCH_MS`].
    pub fn quick_batch(terms: SharedSettings) -> Self {
        Self::batch(SharedSettings { batch_ms: QUICK_BATCH_MS, ..terms })
    }

    /// Returns the optimal assignment that also plans with busy cars, at the same intervals.
    pub fn lookahead(terms: SharedSettings) -> Self {
        Self::reference("lookahead".into(), Rule::Lookahead(QUICK_BATCH_MS), terms)
    }

    /// Returns the shipped policy, with so many percent of the riders willing to share.
    pub fn sharing(ours: &ShippedPolicy, share_pct: u8) -> Self {
        let name = format!("ours, {share_pct} % willing to share");
        Self { name, ..Self::ours(&ShippedPolicy { share_pct, ..ours.clone() }) }
    }

    /// Returns the shipped policy, with so many percent of the riders booking for later.
    pub fn scheduling(ours: &ShippedPolicy, scheduled_pct: u8) -> Self {
        let name = format!("ours, {scheduled_pct} % book for later");
        Self { name, ..Self::ours(&ShippedPolicy { scheduled_pct, ..ours.clone() }) }
    }

    /// Returns the shipped policy, with so many percent of the riders booking at the desk.
    pub fn calling(ours: &ShippedPolicy, desk_pct: u8) -> Self {
        let name = format!("ours, {desk_pct} % call the desk");
        Self { name, ..Self::ours(&ShippedPolicy { desk_pct, ..ours.clone() }) }
    }

    /// Returns the shipped policy with other settings, which are given as text too.
    pub fn variant(settings: &str, ours: ShippedPolicy) -> Self {
        Self { name: format!("ours, {settings}"), ..Self::ours(&ours) }
    }

    /// Returns the shipped policy, with so many percent of the drivers following its advice.
    pub fn advising(ours: &ShippedPolicy, follow_pct: u8) -> Self {
        let name = format!("ours, {follow_pct} % follow advice");
        Self { name, ..Self::ours(&ShippedPolicy { follow_pct, ..ours.clone() }) }
    }

    /// Returns the shipped policy.
    pub fn ours(ours: &ShippedPolicy) -> Self {
        Self { name: "ours".into(), kind: ContenderKind::Ours(Box::new(ours.clone())) }
    }

    /// Returns the shipped policy with a rule for surge.
    pub fn surging(ours: &ShippedPolicy, surge: Surge) -> Self {
        let name = format!("ours, surge {}", surge.rule);
        Self { name, ..Self::ours(&ShippedPolicy { surge: Some(surge), ..ours.clone() }) }
    }

    /// Runs the contender once.
    pub fn run(
        &self,
        roads: &Matrix,
        requests: &[Request],
        stands: &[u32],
        terms: SharedSettings,
        draws: Draws,
        clock: &dyn Clock,
    ) -> Score {
        let mut fleet =
            Fleet { patience_ms: terms.patience_ms, ..Fleet::new(roads, requests, stands) };
        if terms.is_patience_hidden {
            fleet.hide_patience(draws);
        }
        let took_us = match &self.kind {
            ContenderKind::Reference(policy) => {
                baselines::run(&mut fleet, *policy, terms.patience_ms, draws, clock)
            }
            ContenderKind::Ours(ours) => shipped_policy::run(&mut fleet, ours, draws, clock),
        };
        Score::of(&fleet, terms.patience_ms, took_us)
    }
}
