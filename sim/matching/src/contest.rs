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
    /// Family of the policy. The sweep compares the caps of each family.
    pub family: &'static str,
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
    /// True if each rider has a patience of their own, which no policy knows. Otherwise all have `patience_ms`.
    pub is_patience_hidden: bool,
    /// Pickups later than this are late, in milliseconds. `None` if lateness does not count.
    pub soft_ms: Option<u64>,
    /// Interval at which `batch` assigns, in milliseconds.
    pub batch_ms: u64,
}

/// The interval of the second batch policy, in milliseconds. Its riders wait for a decision about as long
/// as ours, so it is the fairer opponent.
pub const QUICK_BATCH_MS: u64 = 2_000;

/// Pickup caps of the sweep, in seconds. The riders' patience is one more.
pub const CAPS_S: [u64; 6] = [60, 90, 120, 150, 200, 250];

/// The families of the sweep: nearest at once or never, nearest in the order of requests, the
/// optimal assignment of a batch, and the shipped policy.
pub const FAMILIES: [&str; 4] = ["nearest, at once", "nearest, in order", "batch", "ours"];

impl SharedSettings {
    /// Returns the caps of the sweep that are below the patience, and the patience itself, in
    /// milliseconds.
    pub fn caps_ms(self) -> Vec<u64> {
        let caps = CAPS_S.into_iter().map(|cap_s| cap_s * 1_000);
        caps.filter(|cap_ms| *cap_ms < self.patience_ms).chain([self.patience_ms]).collect()
    }
}

impl Contender {
    fn reference(family: usize, rule: Rule, cap_ms: u64) -> Self {
        let family = FAMILIES[family];
        let kind = ContenderKind::Reference(Baseline { rule, cap_ms });
        Self { name: format!("{family}, cap {} s", cap_ms / 1_000), family, kind }
    }

    /// Returns nearest in all its variants, for tuning.
    pub fn greedy(terms: SharedSettings) -> Vec<Self> {
        let rules = [(0, Rule::AtOnce), (1, Rule::Fifo)];
        let of = |cap_ms| move |(family, rule)| Self::reference(family, rule, cap_ms);
        terms.caps_ms().into_iter().flat_map(|cap_ms| rules.map(of(cap_ms))).collect()
    }

    /// Returns batch with each cap. The last cap is the riders' patience.
    pub fn batches(terms: SharedSettings) -> Vec<Self> {
        let rule = Rule::Batch(terms.batch_ms);
        let of = |cap_ms| Self::reference(2, rule, cap_ms);
        terms.caps_ms().into_iter().map(of).collect()
    }

    /// Returns nearest at once or never, with no cap except the riders' patience. It is the
    /// simplest policy.
    pub fn plain(terms: SharedSettings) -> Self {
        let name = "nearest, plain".into();
        Self { name, ..Self::reference(0, Rule::AtOnce, terms.patience_ms) }
    }

    /// Returns the optimal assignment at regular intervals.
    pub fn batch(terms: SharedSettings) -> Self {
        let name = format!("batch {} s", terms.batch_ms / 1_000);
        Self { name, ..Self::reference(2, Rule::Batch(terms.batch_ms), terms.patience_ms) }
    }

    /// Returns the optimal assignment at intervals of [`QUICK_BATCH_MS`].
    pub fn quick_batch(terms: SharedSettings) -> Self {
        Self::batch(SharedSettings { batch_ms: QUICK_BATCH_MS, ..terms })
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
    pub fn variant((settings, ours): (&str, ShippedPolicy)) -> Self {
        Self { name: format!("ours, {settings}"), ..Self::ours(&ours) }
    }

    /// Returns the shipped policy, with so many percent of the drivers following its advice.
    pub fn advising(ours: &ShippedPolicy, follow_pct: u8) -> Self {
        let name = format!("ours, {follow_pct} % follow advice");
        Self { name, ..Self::ours(&ShippedPolicy { follow_pct, ..ours.clone() }) }
    }

    /// Returns the shipped policy.
    pub fn ours(ours: &ShippedPolicy) -> Self {
        Self {
            name: "ours".into(),
            family: FAMILIES[3],
            kind: ContenderKind::Ours(Box::new(ours.clone())),
        }
    }

    /// Returns the shipped policy with a rule for surge.
    pub fn surging(ours: &ShippedPolicy, surge: Surge) -> Self {
        let name = format!("ours, surge {}", surge.rule);
        Self { name, ..Self::ours(&ShippedPolicy { surge: Some(surge), ..ours.clone() }) }
    }

    /// Returns the shipped policy with each cap.
    pub fn capped(terms: SharedSettings, ours: &ShippedPolicy) -> Vec<Self> {
        let of = |cap_ms: u64| {
            let mut capped = ours.clone();
            capped.policy.pickup_cap_ms = u32::try_from(cap_ms).unwrap_or(u32::MAX);
            Self { name: format!("ours, cap {} s", cap_ms / 1_000), ..Self::ours(&capped) }
        };
        terms.caps_ms().into_iter().map(of).collect()
    }

    /// Returns this contender with one part left out or added at a time.
    pub fn ablations(&self) -> Vec<Self> {
        let ContenderKind::Ours(ours) = &self.kind else { return Vec::new() };
        let of = |name: &str, change: &dyn Fn(&mut ShippedPolicy)| {
            let mut changed = (**ours).clone();
            change(&mut changed);
            let kind = ContenderKind::Ours(Box::new(changed));
            Self { name: format!("ours, {name}"), family: self.family, kind }
        };
        vec![
            of("first come", &|it| it.policy.claim_window_ms = 0),
            of("no boards", &|it| it.boards = false),
            of("oldest first", &|it| it.policy.age_weight_pct = 100),
            of("age is nothing", &|it| it.policy.age_weight_pct = 0),
            of("length is nothing", &|it| it.policy.ride_weight_pct = 0),
            of("no next rides", &|it| it.policy.next_within_ms = 0),
            of("no change of driver", &|it| it.policy.reassign_max = 0),
            of("fairness 10 %", &|it| it.policy.fairness_pct = 10),
            of("straight lines", &|it| it.roads = false),
        ]
    }

    /// Runs the contender once.
    pub fn run(
        &self,
        (roads, requests, stands): (&Matrix, &[Request], &[u32]),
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
        Score::of(&fleet, terms.patience_ms, terms.soft_ms, took_us)
    }
}
