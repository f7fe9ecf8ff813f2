//! What was done to the nodes, how long its effects lasted, and whether the cluster recovered.

use crate::nodes::injector::FaultInjector;
use crate::nodes::partitions::ReplicaComparison;
use crate::nodes::takeover::FirstSuccess;
use crate::scheduler_delay::STALL_MAX_MS;
use crate::stats::Distribution;
use serde::Serialize;
use sim_harness::clients::client::Client;
use std::ops::Range;
use std::time::Duration;

/// How long partitions may lack a replica after the last ride.
const REPLICATION_TIMEOUT_MS: u64 = 30_000;
/// At the end, how often and with which pause replicas are compared until all were seen at the same
/// log index: 5 s in total.
const COMPARE_ATTEMPTS_MAX: u32 = 25;
const COMPARE_INTERVAL: Duration = Duration::from_millis(200);

/// All injected faults, and how the cluster recovered.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct FaultReport {
    /// One node was killed and restarted.
    pub kill: Option<Kill>,
    /// One node lost its disk and was replaced.
    pub disk: Option<DiskLoss>,
    /// Nodes were killed and restarted one after the other.
    pub kills: Option<Kills>,
    /// All nodes were killed at once and restarted.
    pub all: Option<KillAll>,
    /// All nodes of a region were killed, and their disks deleted.
    pub region_lost: bool,
    /// Why something planned was not done.
    pub undone: Option<String>,
    /// The state of all partitions after the last ride.
    pub whole: Option<ReplicaHealth>,
}

/// One kill of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Kill {
    pub node: String,
    /// When it was killed, in milliseconds after the first request.
    pub at_ms: u64,
    /// Time from the kill to the restart.
    pub away_ms: u64,
    /// Time from the restart until the node was ready.
    pub ready_after_ms: u64,
    /// Time from the kill until every partition had all its replicas. `None` if that took too long.
    pub whole_after_ms: Option<u64>,
    /// The partitions that the node led, with the time until they responded again.
    pub led: Vec<FirstSuccess>,
}

/// A node whose disk was deleted, and its replacement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DiskLoss {
    /// The lost node.
    pub node: String,
    /// The new node.
    pub successor: String,
    /// When the disk was deleted, in milliseconds after the first request.
    pub at_ms: u64,
    /// Time from the start of the new node until it was ready.
    pub ready_after_ms: u64,
    /// Time from the loss until every partition had all its replicas. `None` if that took too long.
    pub whole_after_ms: Option<u64>,
    /// The partitions that the lost node led, with the time until they responded again.
    pub led: Vec<FirstSuccess>,
}

/// Many kills, one after the other.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Kills {
    /// Number of planned kills.
    pub wanted: u32,
    /// The kills that were made.
    pub each: Vec<Kill>,
    /// Time from the kill to the first successful read, over all partitions that a killed node led.
    pub takeover_ms: Distribution,
    /// Partitions that did not respond within half a minute. `takeover_ms` does not contain them.
    pub never: usize,
    /// Time from the kill until every partition had all its replicas.
    pub whole_ms: Distribution,
    /// How much too late ready tasks ran during the kills.
    pub stall_ms: Distribution,
    /// Requests that clients made during the kills.
    pub requested: u64,
    /// Requests without a final response after eight tries or five seconds.
    pub late: u64,
    /// The tries of the first of these requests.
    pub late_calls: Vec<String>,
}

/// A kill of all nodes at once.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct KillAll {
    /// When they were killed, in milliseconds after the first request.
    pub at_ms: u64,
    /// Time from the last restart until all nodes were ready.
    pub ready_after_ms: u64,
    /// Time from the last restart to each partition's first successful read.
    pub serving_ms: Distribution,
    /// Partitions that did not respond within half a minute. `serving_ms` does not contain them.
    pub never: usize,
    /// Time from the kill until every partition had all its replicas.
    pub whole_after_ms: Option<u64>,
}

/// The state of all partitions at the end.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ReplicaHealth {
    /// How long the run waited for all replicas, in milliseconds.
    pub waited_ms: u64,
    /// The partitions that still lacked a replica.
    pub lacking: Vec<String>,
    /// Number of partitions whose replicas were all seen at the same log index.
    pub compared: usize,
    /// Replicas that differ, although they had applied the same entries.
    pub differing: Vec<String>,
}

impl ReplicaHealth {
    /// At the end, waits until no partition lacks a replica, and compares the replicas.
    pub(crate) async fn check(injector: &FaultInjector, client: &Client) -> Self {
        let began = injector.clock.mono();
        let (lacking, _) = injector.wait_replicated(client, REPLICATION_TIMEOUT_MS).await;
        let waited_ms = injector.clock.mono().since(began);
        let lacking = lacking.iter().map(ToString::to_string).collect();
        let mut comparison = ReplicaComparison::default();
        let mut attempts = 0;
        while !comparison.is_complete() && attempts < COMPARE_ATTEMPTS_MAX {
            comparison.compare(&injector.partitions(client).await);
            attempts += 1;
            tokio::time::sleep(COMPARE_INTERVAL).await;
        }
        Self {
            waited_ms,
            lacking,
            compared: comparison.compared(),
            differing: comparison.differing(),
        }
    }
}

/// Returns the times of the partitions that responded, and the number of the others.
pub(crate) fn failover_times<'a>(
    all: impl IntoIterator<Item = &'a FirstSuccess>,
) -> (Distribution, usize) {
    let mut times = Vec::new();
    let mut never = 0;
    for first in all {
        match first.after_ms {
            Some(ms) => times.push(ms as f64),
            None => never += 1,
        }
    }
    (Distribution::of(times), never)
}

/// Adds the row with the times until the partitions of a lost node responded again.
fn failover_row(led: &[FirstSuccess], row: &mut impl FnMut(&str, String)) {
    if led.is_empty() {
        return;
    }
    let (Distribution { n, p50, max, .. }, never) = failover_times(led);
    let never = if never > 0 { format!(", {never} NEVER") } else { String::new() };
    row(
        "its partitions responded again after",
        format!("p50 {p50:.0} ms, max {max:.0} ms; {n} partitions{never}"),
    );
}

impl Kills {
    /// Computes the figures of these kills.
    pub(crate) fn of(wanted: u32, each: Vec<Kill>, stall_ms: Distribution) -> Self {
        let (takeover_ms, never) = failover_times(each.iter().flat_map(|kill| &kill.led));
        let whole = each.iter().filter_map(|kill| Some(kill.whole_after_ms? as f64));
        let whole_ms = Distribution::of(whole.collect());
        Self { wanted, each, takeover_ms, never, whole_ms, stall_ms, ..Self::default() }
    }

    /// Late requests as a share of all, in percent.
    pub fn late_pct(&self) -> f64 {
        self.late as f64 * 100.0 / self.requested.max(1) as f64
    }

    fn rows(&self, row: &mut impl FnMut(&str, String)) {
        row(
            "killed with SIGKILL, one by one",
            format!("{} of {} kills, back after 0-10 s each", self.each.len(), self.wanted),
        );
        let Distribution { n, p50, p95, p99, max, .. } = self.takeover_ms;
        let stalled = self.stall_ms.p99 > STALL_MAX_MS;
        let invalid = if stalled { "INVALID, the machine was overloaded: " } else { "" };
        let never = if self.never > 0 { format!(", {} NEVER", self.never) } else { String::new() };
        row(
            "kill to first success, by partition",
            format!(
                "{invalid}p50 {p50:.0} ms, p95 {p95:.0} ms, p99 {p99:.0} ms, max {max:.0} ms; {n} partitions{never}"
            ),
        );
        row(
            "scheduling delay of the machine",
            format!("p99 {:.0} ms, max {:.0} ms", self.stall_ms.p99, self.stall_ms.max),
        );
        let Distribution { p50, max, .. } = self.whole_ms;
        row(
            "kill to all replicas caught up",
            format!("p50 {:.1} s, max {:.1} s", p50 / 1000.0, max / 1000.0),
        );
        row(
            "no final response after 8 tries or 5 s",
            format!("{:.3} % ({} of {} requests)", self.late_pct(), self.late, self.requested),
        );
    }
}

impl FaultReport {
    /// Returns the periods in which a node or one of its replicas was missing, in milliseconds of
    /// the run. The first rider booked at `began_ms`.
    pub(crate) fn outages(&self, began_ms: u64) -> impl Iterator<Item = Range<u64>> {
        let kills = self.kill.iter().chain(self.kills.iter().flat_map(|kills| &kills.each));
        let kills = kills.map(|kill| (kill.at_ms, kill.whole_after_ms));
        let disk = self.disk.iter().map(|disk| (disk.at_ms, disk.whole_after_ms));
        let all = self.all.iter().map(|all| (all.at_ms, all.whole_after_ms));
        kills.chain(disk).chain(all).map(move |(at_ms, whole_after_ms)| {
            let from_ms = began_ms + at_ms;
            from_ms..whole_after_ms.map_or(u64::MAX, |after_ms| from_ms + after_ms)
        })
    }

    /// Adds the rows of the table.
    pub(super) fn rows(&self, row: &mut impl FnMut(&str, String)) {
        let s = |ms: u64| ms as f64 / 1000.0;
        let whole = |after: Option<u64>| match after {
            Some(ms) => format!("all replicas caught up after {:.1} s", s(ms)),
            None => "replicas NOT caught up in time".into(),
        };
        match &self.kill {
            Some(Kill { node, at_ms, away_ms, ready_after_ms, whole_after_ms, led }) => {
                row(
                    "killed with SIGKILL",
                    format!(
                        "{node} after {:.1} s, away {:.1} s, ready {:.1} s after its start; {}",
                        s(*at_ms),
                        s(*away_ms),
                        s(*ready_after_ms),
                        whole(*whole_after_ms)
                    ),
                );
                failover_row(led, row);
            }
            None if self.kills.is_none() && !self.region_lost => {
                row("killed with SIGKILL", "none".into());
            }
            None => {}
        }
        if let Some(DiskLoss { node, successor, at_ms, ready_after_ms, whole_after_ms, led }) =
            &self.disk
        {
            row(
                "lost its disk",
                format!(
                    "{node} after {:.1} s; {successor} took its place, ready {:.1} s after its start; {}",
                    s(*at_ms),
                    s(*ready_after_ms),
                    whole(*whole_after_ms)
                ),
            );
            failover_row(led, row);
        }
        if let Some(kills) = &self.kills {
            kills.rows(row);
        }
        if let Some(KillAll { at_ms, ready_after_ms, serving_ms, never, whole_after_ms }) =
            &self.all
        {
            let never = if *never > 0 { format!(", {never} NEVER") } else { String::new() };
            row(
                "all killed at once and started",
                format!(
                    "after {:.1} s; ready {:.1} s after the last start; partitions serve p50 {:.1} s, max {:.1} s{never}; {}",
                    s(*at_ms),
                    s(*ready_after_ms),
                    serving_ms.p50 / 1000.0,
                    serving_ms.max / 1000.0,
                    whole(*whole_after_ms)
                ),
            );
        }
        if let Some(ReplicaHealth { waited_ms, lacking, compared, differing }) = &self.whole {
            let list = |all: &[String]| {
                if all.is_empty() { "none".to_owned() } else { all.join("; ") }
            };
            let under_replicated = list(lacking);
            row(
                "partitions under-replicated at the end",
                format!("{under_replicated} (waited {:.1} s)", s(*waited_ms)),
            );
            row(
                "replicas that differ at the end",
                format!("{} ({compared} partitions compared)", list(differing)),
            );
        }
    }

    /// Returns the problems that the checker does not report.
    pub(crate) fn problems(&self) -> Vec<String> {
        let mut problems: Vec<String> = self.undone.clone().into_iter().collect();
        let killed = self.kill.iter().flat_map(|kill| &kill.led);
        let lost = self.disk.iter().flat_map(|disk| &disk.led);
        let never = failover_times(killed.chain(lost)).1
            + self.kills.as_ref().map_or(0, |kills| kills.never)
            + self.all.as_ref().map_or(0, |all| all.never);
        if never > 0 {
            problems.push(format!("{never} partitions did not respond for half a minute"));
        }
        if let Some(ReplicaHealth { lacking, .. }) = &self.whole
            && !lacking.is_empty()
        {
            problems.push(format!("{} partitions are under-replicated", lacking.len()));
        }
        problems.extend(self.whole.iter().flat_map(|whole| whole.differing.clone()));
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn killed(whole_after_ms: Option<u64>, led: &[Option<u64>]) -> Kill {
        let led =
            (1u16..).zip(led).map(|(group, after_ms)| FirstSuccess { group, after_ms: *after_ms });
        let led = led.collect();
        Kill { node: "n1".into(), at_ms: 0, away_ms: 0, ready_after_ms: 0, whole_after_ms, led }
    }

    #[test]
    fn takeover_times_are_taken_over_all_partitions_and_kills() {
        let each = vec![
            killed(Some(9_000), &[Some(700), Some(900)]),
            killed(Some(4_000), &[Some(1_100), None]),
        ];
        let kills = Kills::of(2, each, Distribution::default());
        assert_eq!(
            (kills.takeover_ms.n, kills.takeover_ms.p50, kills.takeover_ms.max),
            (3, 900.0, 1_100.0)
        );
        assert_eq!((kills.never, kills.whole_ms.max), (1, 9_000.0));
        let harm = FaultReport { kills: Some(kills), ..FaultReport::default() };
        assert_eq!(harm.problems(), ["1 partitions did not respond for half a minute"]);
    }

    #[test]
    fn a_partition_that_never_responds_after_the_only_kill_is_wrong() {
        let harm = |led: &[Option<u64>]| {
            let harm =
                FaultReport { kill: Some(killed(Some(9_000), led)), ..FaultReport::default() };
            let mut text = String::new();
            harm.rows(&mut |name, value| text.push_str(&format!("{name}: {value}\n")));
            (harm.problems().is_empty(), text.contains("p50 700 ms, max 900 ms; 2 partitions"))
        };
        assert_eq!(harm(&[Some(700), Some(900)]), (true, true));
        assert_eq!(harm(&[Some(700), Some(900), None]), (false, true));
    }

    #[test]
    fn a_stalled_machine_makes_the_times_invalid_and_no_more() {
        let rows = |p99| {
            let stall = Distribution { p99, ..Distribution::default() };
            let kills = Kills::of(1, vec![killed(Some(1), &[Some(1)])], stall);
            let harm = FaultReport { kills: Some(kills), ..FaultReport::default() };
            let mut text = String::new();
            harm.rows(&mut |name, value| text.push_str(&format!("{name}: {value}\n")));
            (text.contains("INVALID"), harm.problems().is_empty())
        };
        assert_eq!((rows(50.0), rows(51.0)), ((false, true), (true, true)));
    }

    #[test]
    fn a_partition_that_lacks_a_replica_or_differs_in_the_end_is_wrong() {
        let lacking = vec!["partition 7: it has no leader".to_owned()];
        let differing = vec!["partition 7 at 6: n2 and n1 differ".to_owned()];
        let whole = ReplicaHealth { waited_ms: 30_000, lacking, compared: 64, differing };
        let harm = FaultReport { whole: Some(whole), ..FaultReport::default() };
        assert_eq!(
            harm.problems(),
            ["1 partitions are under-replicated", "partition 7 at 6: n2 and n1 differ"]
        );
        assert!(
            FaultReport { whole: Some(ReplicaHealth::default()), ..FaultReport::default() }
                .problems()
                .is_empty()
        );
    }
}
