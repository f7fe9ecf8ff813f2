//! What is done to the nodes, and when. By default, one node is killed and restarted on the same
//! disk. Later one loses its disk for good, and a new node replaces it. With `--kills`, nodes are
//! killed one after the other, and the time until their partitions serve again is measured. With
//! `--kill-all`, all nodes are killed at once at the end.
//!
//! All times are wall time at any speed, because a restart does not get faster with the city.

use super::Failure;
use super::nemesis::Nemesis;
use super::page::timeline::{FaultKind, Timeline};
use crate::clients::client::Client;
use crate::clients::counters::ClientCounters;
use crate::nodes::partitions::Equality;
use crate::nodes::takeover::{FirstSuccess, Probes};
use crate::random::SeededRng;
use crate::report::harm::{DiskLoss, Harm, Kill, KillAll, Kills, Whole, times};
use crate::report::progress::Voice;
use crate::scheduler_delay::SchedulerDelay;
use proto::units::MonoMs;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a killed node stays down by default.
const AWAY: Duration = Duration::from_secs(5);
/// The longest time that a node stays down with `--kills`.
const AWAY_MAX_MS: f64 = 10_000.0;
/// After a restarted node is ready and all nodes see it, older requests may still be under way. The
/// ring counts as changing for this time.
const SETTLE: Duration = Duration::from_secs(1);
/// How long a constant load runs before the first of many kills, and after the last action.
const WARM_UP: Duration = Duration::from_secs(8);
const COOL_DOWN: Duration = Duration::from_secs(3);
/// How long partitions may lack a replica after an action. If it takes longer, no further action
/// follows.
const WHOLE_WITHIN_MS: u64 = 60_000;
/// The same limit after the last ride.
const WHOLE_AT_END_MS: u64 = 30_000;
/// At the end, how often and with which pause replicas are compared until all were seen at the same
/// log index: 5 s in total.
const EQUAL_LOOKS: u32 = 25;
const EQUAL_LOOK_EVERY: Duration = Duration::from_millis(200);
/// The fewest nodes with which one can lose its disk. With fewer, the only other copy of a
/// partition would be no majority.
pub(super) const WIPE_NODES_MIN: usize = 3;

/// The planned actions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Orders {
    /// Kill a node.
    pub(crate) kill: bool,
    /// Delete a node's disk.
    pub(crate) wipe: bool,
    /// Kill this many nodes one after the other, instead of the two actions above.
    pub(crate) kills: u32,
    /// Kill all nodes at once at the end.
    pub(crate) kill_all: bool,
}

impl Orders {
    /// Whether anything is done to the nodes.
    pub(super) fn is_any(self) -> bool {
        self != Self::default()
    }

    /// Whether each partition needs a registered rider. After a single kill, the riders of the city
    /// are enough, though a few partitions may have none.
    pub(super) const fn all_partitions(self) -> bool {
        self.kills > 0 || self.kill_all
    }
}

/// Everything that the actions need.
pub(super) struct Stage<'a> {
    pub(super) nemesis: &'a Nemesis,
    pub(super) client: &'a Client,
    pub(super) counters: &'a ClientCounters,
    pub(super) voice: &'a Voice,
    pub(super) timeline: &'a Timeline,
    pub(super) probes: Option<&'a Probes>,
    /// From the first planned request to the last.
    pub(super) demand: Duration,
    pub(super) began: MonoMs,
    pub(super) rng: SeededRng,
    /// For the requests after a kill, so that they do not change which node is next.
    pub(super) request_rng: SeededRng,
}

impl Stage<'_> {
    /// Executes the planned actions.
    pub(super) async fn play(mut self, orders: Orders) -> Result<Harm, Failure> {
        let mut harm = Harm::default();
        if orders.kills > 0 {
            self.many(orders.kills, &mut harm).await?;
        } else {
            if orders.kill {
                self.until(self.demand / if orders.wipe { 3 } else { 2 }).await;
                harm.kill = Some(self.kill_one().await?);
            }
            if orders.wipe {
                self.until(self.demand * 2 / 3).await;
                self.wipe_one(&mut harm).await?;
            }
        }
        if orders.kill_all && harm.undone.is_none() {
            harm.all = Some(self.all_at_once().await?);
        }
        if orders.kills > 0 {
            tokio::time::sleep(COOL_DOWN).await;
        }
        Ok(harm)
    }

    async fn until(&self, at: Duration) {
        let gone = Duration::from_millis(self.since_began(self.nemesis.clock.mono()));
        tokio::time::sleep(at.saturating_sub(gone)).await;
    }

    fn since_began(&self, at: MonoMs) -> u64 {
        at.since(self.began)
    }

    fn since(&self, at: MonoMs) -> u64 {
        self.nemesis.clock.mono().since(at)
    }

    /// Reports on stderr and on the page what happened to a node.
    fn tell(&self, kind: FaultKind, node: &str, text: &str) {
        self.voice.say(text);
        self.timeline.fault(kind, node, text);
    }

    /// Waits until every partition has all its replicas. Returns the time since `at`, or `None` if
    /// it takes too long.
    async fn whole_since(&self, node: &str, at: MonoMs) -> Option<u64> {
        let (lacking, _) = self.nemesis.whole(self.client, WHOLE_WITHIN_MS).await;
        let after_ms = lacking.is_empty().then(|| self.since(at))?;
        let text = format!("all partitions have all replicas again after {after_ms} ms");
        self.timeline.fault(FaultKind::CaughtUp, node, &text);
        Some(after_ms)
    }

    /// Queries the partitions that a node led until they respond. The node was lost at this time.
    /// The page shows each response at once.
    async fn failovers(
        &self,
        (victim, node): (usize, &str),
        led: &[u16],
        lost: MonoMs,
        mut rng: SeededRng,
    ) -> Vec<FirstSuccess> {
        let Some(probes) = self.probes else { return Vec::new() };
        let led: Vec<u16> = led.iter().copied().filter(|group| probes.knows(*group)).collect();
        let mut node_indexes: Vec<usize> = (0..self.nemesis.node_count()).collect();
        // A single node responds when it is back.
        node_indexes.retain(|node_index| *node_index != victim || self.nemesis.node_count() == 1);
        let seen = |first: &FirstSuccess| self.timeline.failover(node, first);
        probes.each_success(&led, &node_indexes, lost, &mut rng, &seen).await
    }

    /// Starts a killed node again, and waits until it is ready. Returns the time of the start, and
    /// how long it took.
    async fn revive(&self, victim: usize, node: &str) -> Result<(MonoMs, u64), Failure> {
        let text = format!("{node} is started again on its disk");
        self.timeline.fault(FaultKind::Restarted, node, &text);
        let back = self.nemesis.revive(victim, self.client).await?;
        let text = format!("{node} is back, ready after {} ms", back.1);
        self.timeline.fault(FaultKind::Ready, node, &text);
        Ok(back)
    }

    /// Kills a node and restarts it.
    async fn kill_one(&mut self) -> Result<Kill, Failure> {
        let nemesis = self.nemesis;
        let client = self.client;
        let victim = self.rng.below(nemesis.node_count());
        let node = nemesis.cluster().name(victim);
        let led = nemesis.partitions(client).await.led_by(&node);
        nemesis.remember(victim, client).await;
        self.counters.set_stable(false);
        let rng = self.request_rng.fork();
        let killed = nemesis.kill(victim);
        self.tell(FaultKind::Killed, &node, &format!("{node} was killed"));
        let failovers = self.failovers((victim, &node), &led, killed, rng);
        let back = async {
            tokio::time::sleep(AWAY).await;
            self.revive(victim, &node).await
        };
        let (led, back) = tokio::join!(failovers, back);
        let (started, ready_after_ms) = back?;
        self.voice.say(&format!("{node} is back, ready after {ready_after_ms} ms"));
        nemesis.seen_by_all(client).await;
        let whole_after_ms = self.whole_since(&node, killed).await;
        tokio::time::sleep(SETTLE).await;
        self.counters.set_stable(true);
        let at_ms = self.since_began(killed);
        let away_ms = started.since(killed);
        Ok(Kill { node, at_ms, away_ms, ready_after_ms, whole_after_ms, led })
    }

    /// Deletes a node's disk, and replaces the node.
    async fn wipe_one(&mut self, harm: &mut Harm) -> Result<(), Failure> {
        let nemesis = self.nemesis;
        let client = self.client;
        // A partition that already lacks a replica could lose its majority.
        let (lacking, partitions) = nemesis.whole(client, WHOLE_WITHIN_MS).await;
        if let Some(first) = lacking.first() {
            harm.undone = Some(format!("no disk was deleted: partitions lack replicas: {first}"));
            return Ok(());
        }
        let victim = self.rng.below(nemesis.node_count());
        nemesis.remember(victim, client).await;
        let node = nemesis.cluster().name(victim);
        let led = partitions.led_by(&node);
        self.counters.set_stable(false);
        let rng = self.request_rng.fork();
        let lost = self.nemesis.clock.mono();
        nemesis.cluster().replace(victim)?;
        let successor = nemesis.cluster().name(victim);
        self.timeline.fault(FaultKind::DiskLost, &node, &format!("{node} lost its disk"));
        let text = format!("{node} lost its disk; {successor} was started in its place");
        self.tell(FaultKind::Replaced, &successor, &text);
        let failovers = self.failovers((victim, &node), &led, lost, rng);
        let ready = async {
            nemesis.ready(victim, client).await?;
            let ready_after_ms = self.since(lost);
            let text = format!("{successor} is ready after {ready_after_ms} ms");
            self.timeline.fault(FaultKind::Ready, &successor, &text);
            Ok::<_, Failure>(ready_after_ms)
        };
        let (led, ready) = tokio::join!(failovers, ready);
        let ready_after_ms = ready?;
        let whole_after_ms = self.whole_since(&successor, lost).await;
        if let Some(ms) = whole_after_ms {
            self.voice.say(&format!("all partitions have all replicas {ms} ms after the loss"));
        }
        tokio::time::sleep(SETTLE).await;
        self.counters.set_stable(true);
        let at_ms = self.since_began(lost);
        harm.disk = Some(DiskLoss { node, successor, at_ms, ready_after_ms, whole_after_ms, led });
        Ok(())
    }

    /// Kills nodes one after the other, each only when all partitions have all their replicas.
    async fn many(&mut self, wanted: u32, harm: &mut Harm) -> Result<(), Failure> {
        tokio::time::sleep(WARM_UP).await;
        let stall = SchedulerDelay::watch(Arc::clone(&self.nemesis.clock));
        let requested = self.counters.requested.get();
        let late = self.counters.late.get();
        self.counters.set_stable(false);
        let mut each = Vec::new();
        while each.len() < wanted as usize {
            let (lacking, partitions) = self.nemesis.whole(self.client, WHOLE_WITHIN_MS).await;
            if let Some(first) = lacking.first() {
                harm.undone = Some(format!(
                    "only {} of {wanted} kills: partitions lacked replicas for a minute: {first}",
                    each.len()
                ));
                break;
            }
            let victim = self.rng.below(self.nemesis.node_count());
            let led = partitions.led_by(&self.nemesis.cluster().name(victim));
            each.push(self.one_of_many(victim, &led).await?);
        }
        let mut kills = Kills::of(wanted, each, stall.so_far());
        kills.requested = self.counters.requested.get() - requested;
        kills.late = self.counters.late.get() - late;
        kills.late_calls = self.counters.late_calls();
        harm.kills = Some(kills);
        self.counters.set_stable(true);
        Ok(())
    }

    async fn one_of_many(&mut self, victim: usize, led: &[u16]) -> Result<Kill, Failure> {
        let nemesis = self.nemesis;
        let client = self.client;
        let node = nemesis.cluster().name(victim);
        let away = Duration::from_secs_f64(self.rng.between(0.0, AWAY_MAX_MS) / 1000.0);
        let rng = self.rng.fork();
        nemesis.remember(victim, client).await;
        let killed = nemesis.kill(victim);
        self.timeline.fault(FaultKind::Killed, &node, &format!("{node} was killed"));
        let failovers = self.failovers((victim, &node), led, killed, rng);
        let back = async {
            tokio::time::sleep(away).await;
            self.revive(victim, &node).await
        };
        let (led, back) = tokio::join!(failovers, back);
        let (started, ready_after_ms) = back?;
        let whole_after_ms = self.whole_since(&node, killed).await;
        let slowest = times(&led).0.max;
        let count = led.len();
        self.voice.say(&format!(
            "{node} was killed at {:.1} s, led {count} partitions, \
             the slowest served after {slowest} ms; down {} ms, all replicas caught up after {}",
            self.since_began(killed) as f64 / 1000.0,
            started.since(killed),
            whole_after_ms.map_or("more than a minute".into(), |ms| format!("{ms} ms")),
        ));
        let at_ms = self.since_began(killed);
        let away_ms = started.since(killed);
        Ok(Kill { node, at_ms, away_ms, ready_after_ms, whole_after_ms, led })
    }

    /// Kills all nodes at once and restarts them.
    async fn all_at_once(&mut self) -> Result<KillAll, Failure> {
        let nemesis = self.nemesis;
        let client = self.client;
        let node_indexes: Vec<usize> = (0..nemesis.node_count()).collect();
        let nodes: Vec<String> =
            node_indexes.iter().map(|node_index| nemesis.cluster().name(*node_index)).collect();
        let partitions = nemesis.partitions(client).await;
        let led = nodes.iter().flat_map(|node| {
            partitions.led_by(node).into_iter().map(move |group| (group, node.as_str()))
        });
        let leaders: BTreeMap<u16, &str> = led.collect();
        for node_index in &node_indexes {
            nemesis.remember(*node_index, client).await;
        }
        self.counters.set_stable(false);
        let killed = nemesis.clock.mono();
        nemesis.cluster().kill_all();
        self.voice.say("all nodes were killed");
        for node in &nodes {
            self.timeline.fault(FaultKind::Killed, node, "all nodes were killed");
        }
        for (node_index, node) in node_indexes.iter().zip(&nodes) {
            nemesis.cluster().spawn(*node_index)?;
            self.timeline.fault(FaultKind::Restarted, node, "all nodes are started again");
        }
        let last_start = nemesis.clock.mono();
        let mut rng = self.rng.fork();
        let seen = |first: &FirstSuccess| {
            let node = leaders.get(&first.group).copied().unwrap_or_default();
            self.timeline.failover(node, first);
        };
        let (served, ready) = tokio::join!(
            async {
                let Some(probes) = self.probes else { return Vec::new() };
                let groups = probes.groups();
                probes.each_success(&groups, &node_indexes, last_start, &mut rng, &seen).await
            },
            async {
                nemesis.all_ready(client).await?;
                for node in &nodes {
                    self.timeline.fault(FaultKind::Ready, node, "all nodes are ready again");
                }
                Ok::<_, Failure>(self.since(last_start))
            }
        );
        let ready_after_ms = ready?;
        let (serving_ms, never) = times(&served);
        let max = serving_ms.max;
        self.voice.say(&format!("all partitions serve {max} ms after the last start"));
        let last = nodes.last().map_or("", String::as_str);
        let whole_after_ms = self.whole_since(last, last_start).await;
        tokio::time::sleep(SETTLE).await;
        self.counters.set_stable(true);
        let at_ms = self.since_began(killed);
        Ok(KillAll { at_ms, ready_after_ms, serving_ms, never, whole_after_ms })
    }
}

/// At the end, waits until no partition lacks a replica, and compares the replicas.
pub(crate) async fn whole_at_end(nemesis: &Nemesis, client: &Client) -> Whole {
    let began = nemesis.clock.mono();
    let (lacking, _) = nemesis.whole(client, WHOLE_AT_END_MS).await;
    let waited_ms = nemesis.clock.mono().since(began);
    let lacking = lacking.iter().map(ToString::to_string).collect();
    let mut equality = Equality::default();
    let mut looks = 0;
    while !equality.is_complete() && looks < EQUAL_LOOKS {
        equality.look(&nemesis.partitions(client).await);
        looks += 1;
        tokio::time::sleep(EQUAL_LOOK_EVERY).await;
    }
    Whole { waited_ms, lacking, compared: equality.compared(), differing: equality.differing() }
}
