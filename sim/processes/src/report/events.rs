//! What a consumer of events has received, in figures.

use crate::stats::Distribution;
use api::TripStepped;
use proto::record::pricing::fare::{Currency, money};
use serde::Serialize;
use sim_harness::history::events::Received;
use std::collections::BTreeMap;

/// The events of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct EventStats {
    /// Messages by topic, each counted once.
    pub by_topic: BTreeMap<String, usize>,
    /// Messages that arrived again.
    pub repeats: u64,
    /// Messages before which others were missing.
    pub gaps: usize,
    /// Time from the change until the message arrived, in milliseconds.
    pub after_ms: Distribution,
    /// The sum of the fares in the messages, in minor units, by currency.
    pub fares_minor: BTreeMap<String, u64>,
}

impl EventStats {
    /// Computes the figures.
    pub fn of(received: &Received) -> Self {
        let mut figures = Self {
            repeats: received.repeats,
            gaps: received.gaps.len(),
            after_ms: Distribution::of(received.taken.iter().map(|taken| taken.after_ms).collect()),
            ..Self::default()
        };
        for taken in &received.taken {
            let topic = &taken.event.event_type;
            *figures.by_topic.entry(topic.clone()).or_default() += 1;
            let trip = (topic == "trip.completed").then(|| taken.event.read::<TripStepped>().ok());
            if let Some(fare) = trip.flatten().and_then(|trip| trip.fare) {
                *figures.fares_minor.entry(fare.currency).or_default() += fare.total_minor;
            }
        }
        figures
    }

    /// Returns the rows of a table.
    pub(crate) fn rows(&self) -> [[String; 2]; 3] {
        let Self { by_topic, repeats, gaps, after_ms, fares_minor } = self;
        let topics: Vec<String> = by_topic.iter().map(|(name, n)| format!("{name} {n}")).collect();
        let Distribution { n, p50, p99, max, .. } = after_ms;
        let fares: Vec<String> = fares_minor
            .iter()
            .map(|(currency, minor)| {
                let decimals = currency.parse().map_or(2, Currency::decimals);
                format!("{} {currency}", money(*minor, decimals))
            })
            .collect();
        [
            ["events by topic".to_owned(), topics.join(", ")],
            [
                "events, from the change to their arrival".to_owned(),
                format!(
                    "p50 {p50:.0} ms, p99 {p99:.0} ms, max {max:.0} ms of {n}; \
                     {repeats} arrived again, {gaps} gaps"
                ),
            ],
            ["fares in the events".to_owned(), fares.join(", ")],
        ]
    }
}
