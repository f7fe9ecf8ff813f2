//! Records figures of the nodes, the machine and the clients in each second.

use crate::machine::{CpuTicks, Usage, WrittenBytes, thread_switches};
use crate::nodes::injector::FaultInjector;
use crate::stats::Distribution;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sim_harness::clients::arrivals::Rate;
use sim_harness::clients::client::Client;
use sim_harness::clients::counters::{ClientCounters, Samples};
use sim_harness::history::History;
use sim_harness::node_metrics::Counters;
use std::collections::BTreeMap;
use std::time::Duration;

/// Interval of the readings.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// How long nodes get to come to rest, and how long they are measured then.
const IDLE_PERIOD: Duration = Duration::from_secs(5);
/// A node that does not return its counters within this time is left out.
const METRICS_TIMEOUT: Duration = Duration::from_millis(500);

/// Figures since the last reading. Durations are 95th percentiles in milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SecondStats {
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
    /// Median duration of the calls that arrive, start and end a trip, in milliseconds.
    pub step_median_ms: f64,
    /// Median duration of the tries that were refused because of overload, in milliseconds.
    pub refusal_median_ms: f64,
    /// Time in which nothing ran, in percent of all cores.
    pub idle_pct: f64,
    /// Resident memory of each node, in MiB. It is 0 while the node is down.
    pub memory_mib: Vec<u64>,
    /// Commands that all nodes committed.
    pub commands: f64,
    /// Linearizable reads.
    pub reads: f64,
    /// Requests forwarded to another node.
    pub forwards: f64,
    /// Frames between the nodes' ledgers.
    pub frames: f64,
    /// Syncs of the nodes' write-ahead logs.
    pub syncs: f64,
    /// How often a thread of a node left its core.
    pub switches: f64,
    /// Bytes that the nodes passed to `write` and its variants.
    pub written_bytes: u64,
    /// Bytes that the nodes caused on the disk, in whole pages.
    pub disk_bytes: u64,
    /// Claims on drivers who were busy, or went to another booking.
    pub failed_claims: f64,
    /// Requests that nodes refused because of overload.
    pub refusals: f64,
    /// Tries to accept, arrive, start and end.
    pub step_tries: u64,
    /// Those of them that got a 5xx or no response.
    pub failed_step_tries: u64,
    /// The highest lag of a node, in milliseconds.
    pub lag_ms: f64,
    /// Partitions that got another leader, by a transfer or an election.
    pub leader_changes: f64,
    /// True if a node was not ready, or lacked a healthy link to another one. Cells move only then.
    pub is_degraded: bool,
}

impl SecondStats {
    /// Returns how many tries were refused because of overload.
    pub(super) fn refused_tries(&self) -> u64 {
        self.tries.get("429 OVERLOADED").copied().unwrap_or(0)
    }
}

/// The running totals, from which a [`SecondStats`] has the differences.
#[derive(Debug, Default)]
struct Totals {
    at_ms: u64,
    requested: u64,
    offers: u64,
    step_tries: u64,
    failed_step_tries: u64,
    assigned: u64,
    tries: BTreeMap<String, u64>,
    /// By node index. `None` while a node is down.
    processes: Vec<Option<u32>>,
    usage: Vec<Usage>,
    switches: u64,
    written: WrittenBytes,
    client_cpu_us: u64,
    machine: CpuTicks,
    /// The counters of each node. `None` if it has not responded.
    counted: Vec<Option<Counters>>,
}

/// Reads all figures once a second.
pub(super) struct Sampler<'a> {
    pub(super) injector: &'a FaultInjector,
    pub(super) client: &'a Client,
    pub(super) counters: &'a ClientCounters,
    pub(super) history: &'a History,
    pub(super) rate: &'a Rate,
    pub(super) seconds: Mutex<Vec<SecondStats>>,
}

fn spread(samples: &Samples) -> Distribution {
    Distribution::of(samples.take().into_iter().map(|duration| duration as f64).collect())
}

impl Sampler<'_> {
    /// Returns all readings so far.
    pub(super) fn seconds(&self) -> Vec<SecondStats> {
        self.seconds.lock().clone()
    }

    /// Lets the nodes come to rest, and returns the CPU time of all of them then, in percent of a
    /// core.
    pub(super) async fn cpu_at_rest_pct(&self) -> f64 {
        tokio::time::sleep(IDLE_PERIOD).await;
        let before = self.read_totals().await;
        tokio::time::sleep(IDLE_PERIOD).await;
        self.second(&before, &self.read_totals().await).cpu_pct.iter().sum()
    }

    /// Reads the figures until it is dropped.
    pub(super) async fn run(&self) -> ! {
        let mut before = self.read_totals().await;
        loop {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            let mut now = self.read_totals().await;
            // What a node counts while it is too busy to respond shows in its next reading.
            for (current, earlier) in now.counted.iter_mut().zip(&before.counted) {
                *current = current.take().or_else(|| earlier.clone());
            }
            let second = self.second(&before, &now);
            self.seconds.lock().push(second);
            before = now;
        }
    }

    async fn read_totals(&self) -> Totals {
        let nodes = 0..self.injector.node_count();
        let processes: Vec<_> =
            nodes.clone().map(|it| self.injector.cluster().process(it)).collect();
        let running: Vec<u32> = processes.iter().copied().flatten().collect();
        let reads = nodes.map(|node_index| self.fetch_counters(node_index));
        let counted = futures_util::future::join_all(reads).await;
        Totals {
            at_ms: self.history.now_ms(),
            requested: self.counters.rides.get(),
            offers: self.counters.offers.get(),
            assigned: self.counters.assigned.get(),
            step_tries: self.counters.step_tries.get(),
            failed_step_tries: self.counters.failed_step_tries.get(),
            tries: self.counters.outcomes(),
            usage: processes.iter().map(|it| it.map(Usage::of).unwrap_or_default()).collect(),
            switches: running.iter().copied().map(thread_switches).sum(),
            written: WrittenBytes::of_all(&running),
            processes,
            client_cpu_us: Usage::of_this_process().cpu_us,
            machine: CpuTicks::read(),
            counted,
        }
    }

    async fn fetch_counters(&self, node_index: usize) -> Option<Counters> {
        let requested =
            tokio::time::timeout(METRICS_TIMEOUT, self.client.get_text(node_index, "/metrics"));
        Some(Counters::parse(&requested.await.ok()?.ok()?))
    }

    fn second(&self, before: &Totals, now: &Totals) -> SecondStats {
        let elapsed_us = (now.at_ms.saturating_sub(before.at_ms).max(1) * 1_000) as f64;
        let pct = |us: u64| 100.0 * us as f64 / elapsed_us;
        // A restarted node counts from 0, and one that does not respond counts as idle.
        let nodes = before.counted.iter().zip(&now.counted);
        let nodes: Vec<[&Counters; 2]> =
            nodes.filter_map(|(before, now)| Some([before.as_ref()?, now.as_ref()?])).collect();
        let counted = |name: &str| {
            let grown = nodes.iter().filter_map(|[old, new]| Some(new.sum(name)? - old.sum(name)?));
            // `sum` of no floats is -0.0, which prints with its sign.
            grown.fold(0.0, |sum, grown: f64| sum + grown.max(0.0))
        };
        let same_nodes = before.processes == now.processes;
        let cpu = now.usage.iter().enumerate().map(|(node, Usage { cpu_us, .. })| {
            let earlier = if same_nodes { before.usage[node].cpu_us } else { *cpu_us };
            pct(cpu_us.saturating_sub(earlier))
        });
        let tries = now.tries.iter().filter_map(|(outcome, count)| {
            let more = count - before.tries.get(outcome).unwrap_or(&0);
            (more > 0).then(|| (outcome.clone(), more))
        });
        let gauges = |name| now.counted.iter().flatten().filter_map(move |node| node.sum(name));
        let peers = (now.counted.len() - 1) as f64;
        let refusals = spread(&self.counters.refusal_latency);
        let written = now.written.since(before.written);
        SecondStats {
            at_ms: now.at_ms,
            wanted_per_s: self.rate.get(),
            requested: now.requested - before.requested,
            offers: now.offers - before.offers,
            assigned: now.assigned - before.assigned,
            offer_way_ms: spread(&self.counters.offer_delivery).p95,
            decision_ms: spread(&self.counters.decision_latency).p95,
            refusal_ms: refusals.p95,
            retry_ms: spread(&self.counters.retry_latency).p95,
            step_median_ms: spread(&self.counters.step_latency_us).p50 / 1_000.0,
            refusal_median_ms: refusals.p50,
            tries: tries.collect(),
            cpu_pct: cpu.collect(),
            client_cpu_pct: pct(now.client_cpu_us.saturating_sub(before.client_cpu_us)),
            stolen_pct: now.machine.stolen_pct(&before.machine),
            idle_pct: now.machine.idle_pct(&before.machine),
            memory_mib: now.usage.iter().map(|node| node.rss_bytes >> 20).collect(),
            commands: counted("hansom_ledger_commands_total"),
            reads: counted("hansom_ledger_reads_total"),
            forwards: counted("hansom_forwards_total"),
            frames: counted("hansom_ledger_frames_total"),
            syncs: counted("hansom_journal_syncs_total"),
            switches: now.switches.saturating_sub(before.switches) as f64,
            written_bytes: written.in_calls,
            disk_bytes: written.on_disk,
            failed_claims: counted("hansom_claims_busy_total")
                + counted("hansom_claims_lost_total"),
            refusals: counted("hansom_overloaded_total"),
            step_tries: now.step_tries - before.step_tries,
            failed_step_tries: now.failed_step_tries - before.failed_step_tries,
            lag_ms: 1_000.0 * gauges("hansom_lag_seconds").fold(0.0, f64::max),
            leader_changes: counted("hansom_leadership_return_seconds_count")
                + counted("hansom_takeover_seconds_count"),
            is_degraded: gauges("hansom_ready_bool").any(|ready| ready < 1.0)
                || gauges("hansom_peers_connected").any(|healthy| healthy < peers),
        }
    }
}
