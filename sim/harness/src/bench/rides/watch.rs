//! Records figures of the nodes, the machine and the clients in each second.

use crate::bench::machine::{Stolen, Usage};
use crate::clients::arrivals::Rate;
use crate::clients::client::Client;
use crate::clients::counters::{ClientCounters, Samples};
use crate::demo::nemesis::Nemesis;
use crate::history::History;
use crate::nodes::metrics::Counters;
use crate::stats::Spread;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

/// Interval of the readings.
const EVERY: Duration = Duration::from_secs(1);
/// A node that does not return its counters within this time is left out.
const COUNTERS_WITHIN: Duration = Duration::from_millis(500);

/// Figures since the last reading. Durations are 95th percentiles in milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Second {
    /// Time of the reading, in milliseconds of the run.
    pub at_ms: u64,
    /// The wanted number of bookings a second.
    pub wanted_per_s: f64,
    /// Booking requests.
    pub requested: u64,
    /// Offers that reached phones.
    pub offers: u64,
    /// Rides that got a driver.
    pub assigned: u64,
    /// Time from the creation of an offer until the driver's phone received it.
    pub offer_way_ms: f64,
    /// Time from a driver's accept to the response.
    pub decision_ms: f64,
    /// Duration of tries that a node refused to execute, because of overload.
    pub refusal_ms: f64,
    /// Duration of tries that must be repeated for another reason, such as a timeout in a node.
    pub retry_ms: f64,
    /// Tries by outcome, such as `201` or `503 OVERLOADED`.
    pub tries: BTreeMap<String, u64>,
    /// CPU time of each node, in percent of a core.
    pub cpu_pct: Vec<f64>,
    /// CPU time of the clients, in percent of a core.
    pub client_cpu_pct: f64,
    /// CPU time that other machines on the same hardware took from this one, in percent of all
    /// cores.
    pub stolen_pct: f64,
    /// Commands that all nodes committed.
    pub commands: f64,
    /// Linearizable reads.
    pub reads: f64,
    /// Requests forwarded to another node.
    pub forwards: f64,
    /// Frames between the nodes' ledgers.
    pub frames: f64,
}

/// The running totals, from which a [`Second`] has the differences.
#[derive(Debug, Default)]
struct Sums {
    at_ms: u64,
    requested: u64,
    offers: u64,
    assigned: u64,
    tries: BTreeMap<String, u64>,
    processes: Vec<u32>,
    cpu_us: Vec<u64>,
    client_cpu_us: u64,
    stolen: Stolen,
    /// The counters of each node. `None` if it has not responded.
    counted: Vec<Option<Counters>>,
}

/// Reads all figures once a second.
pub(super) struct Watch<'a> {
    pub(super) nemesis: &'a Nemesis,
    pub(super) client: &'a Client,
    pub(super) counters: &'a ClientCounters,
    pub(super) history: &'a History,
    pub(super) rate: &'a Rate,
    pub(super) seconds: Mutex<Vec<Second>>,
}

fn p95(samples: &Samples) -> f64 {
    Spread::of(samples.take().into_iter().map(|ms| ms as f64).collect()).p95
}

impl Watch<'_> {
    /// Returns all readings so far.
    pub(super) fn seconds(&self) -> Vec<Second> {
        self.seconds.lock().clone()
    }

    /// Reads the figures until it is dropped.
    pub(super) async fn run(&self) -> Infallible {
        let mut before = self.sums().await;
        loop {
            tokio::time::sleep(EVERY).await;
            let now = self.sums().await;
            let second = self.second(&before, &now);
            self.seconds.lock().push(second);
            before = now;
        }
    }

    async fn sums(&self) -> Sums {
        let processes = self.nemesis.cluster().processes();
        let reads = (0..self.nemesis.node_count()).map(|node_index| self.counters(node_index));
        let counted = futures_util::future::join_all(reads).await;
        Sums {
            at_ms: self.history.now_ms(),
            requested: self.counters.rides.get(),
            offers: self.counters.offers.get(),
            assigned: self.counters.assigned.get(),
            tries: self.counters.outcomes(),
            cpu_us: processes.iter().map(|process| Usage::of(*process).cpu_us).collect(),
            processes,
            client_cpu_us: Usage::mine().cpu_us,
            stolen: Stolen::so_far(),
            counted,
        }
    }

    async fn counters(&self, node_index: usize) -> Option<Counters> {
        let requested =
            tokio::time::timeout(COUNTERS_WITHIN, self.client.text_of(node_index, "/metrics"));
        Some(Counters::parse(&requested.await.ok()?.ok()?))
    }

    fn second(&self, before: &Sums, now: &Sums) -> Second {
        let lasted_us = (now.at_ms.saturating_sub(before.at_ms).max(1) * 1_000) as f64;
        let pct = |us: u64| 100.0 * us as f64 / lasted_us;
        // A restarted node counts from 0, and one that does not respond counts as idle.
        let nodes = before.counted.iter().zip(&now.counted);
        let nodes: Vec<[&Counters; 2]> =
            nodes.filter_map(|(before, now)| Some([before.as_ref()?, now.as_ref()?])).collect();
        let counted = |name: &str| {
            let grown = nodes.iter().filter_map(|[old, new]| Some(new.sum(name)? - old.sum(name)?));
            grown.filter(|grown| *grown > 0.0).sum()
        };
        let same_nodes = before.processes == now.processes;
        let cpu = now.cpu_us.iter().enumerate().map(|(node, cpu_us)| {
            let earlier = if same_nodes { before.cpu_us[node] } else { *cpu_us };
            pct(cpu_us.saturating_sub(earlier))
        });
        let tries = now.tries.iter().filter_map(|(outcome, count)| {
            let more = count - before.tries.get(outcome).unwrap_or(&0);
            (more > 0).then(|| (outcome.clone(), more))
        });
        Second {
            at_ms: now.at_ms,
            wanted_per_s: self.rate.get(),
            requested: now.requested - before.requested,
            offers: now.offers - before.offers,
            assigned: now.assigned - before.assigned,
            offer_way_ms: p95(&self.counters.offer_way),
            decision_ms: p95(&self.counters.decision_took),
            refusal_ms: p95(&self.counters.refusal_took),
            retry_ms: p95(&self.counters.retry_took),
            tries: tries.collect(),
            cpu_pct: cpu.collect(),
            client_cpu_pct: pct(now.client_cpu_us.saturating_sub(before.client_cpu_us)),
            stolen_pct: now.stolen.since(&before.stolen),
            commands: counted("hansom_ledger_commands_total"),
            reads: counted("hansom_ledger_reads_total"),
            forwards: counted("hansom_forwards_total"),
            frames: counted("hansom_ledger_frames_total"),
        }
    }
}
