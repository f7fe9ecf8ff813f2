//! Checks a run with `--mixed`, with the same invariants as `hansom chaos`.

use super::Tally;
use crate::demo::payments::reconcile;
use crate::report::PaymentStats;
use crate::report::progress::print_status;
use proto::units::Clock;
use serde::{Deserialize, Serialize};
use sim_harness::checker::{self, payments::check_payments};
use sim_harness::clients::client::Client;
use sim_harness::clients::payments::{Payments, read_payments};
use sim_harness::clients::readback::read_back;
use sim_harness::clients::workload::People;
use sim_harness::history::History;
use sim_harness::payments::ProviderServer;
use std::path::Path;

/// The most violations that the table lists. The JSON has all of them.
const VIOLATIONS_SHOWN: usize = 10;

/// What the checks of a mixed run have found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// Rides that were requested.
    pub rides: u64,
    /// Rides whose card was charged.
    pub charged: usize,
    /// The sign-ups and quotes beside the rides. They are not repeated, so faults fail some.
    pub side_traffic: Vec<Tally>,
    pub violations: Vec<String>,
}

impl Verdict {
    pub(super) fn lines(&self) -> Vec<String> {
        let Self { rides, charged, side_traffic, violations } = self;
        let colour = if violations.is_empty() { "GREEN" } else { "RED" };
        let summary = format!(
            "{colour}: {} violations in {rides} rides, of which {charged} were charged to a card",
            violations.len()
        );
        let shown = violations.iter().take(VIOLATIONS_SHOWN).cloned();
        side_traffic.iter().map(Tally::line).chain([summary]).chain(shown).collect()
    }
}

/// A run whose clients have stopped.
pub(super) struct FinishedRun<'a> {
    pub(super) history: &'a History,
    pub(super) client: &'a Client,
    pub(super) cards: &'a Payments,
    pub(super) people: &'a People,
}

impl FinishedRun<'_> {
    /// Reads all records back, and compares them with what clients and the provider have seen.
    pub(super) async fn check(
        &self,
        program: &Path,
        provider: &ProviderServer,
        clock: &dyn Clock,
        seed: u64,
    ) -> Verdict {
        print_status("all riders are done; reading all records back");
        Box::pin(self.cards.finish(seed)).await;
        let seen = self.history.read();
        let mut violations = checker::check(&seen, &read_back(self.client, &seen, seed).await);
        let mut paid = Box::pin(read_payments(self.cards, &self.people.drivers, clock, seed)).await;
        paid.differences = reconcile(program, provider, self.client.addresses().at(0)).await;
        violations.extend(check_payments(&self.history.read(), &paid));
        Verdict {
            charged: PaymentStats::of(&seen, &paid).paid,
            violations: violations.iter().map(ToString::to_string).collect(),
            ..Verdict::default()
        }
    }
}
