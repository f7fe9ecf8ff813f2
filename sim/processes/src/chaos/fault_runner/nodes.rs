//! Faults of nodes: of their processes, disks and cores, and changes of membership.

use super::super::fault::{Fault, Kind};
use super::super::fault_record::FaultRecord;
use super::{FaultRunner, NO_NODE, READY_TIMEOUT_MS, REBUILD_TIMEOUT_MS};
use crate::chaos::cpu_limit::CpuLimit;
use crate::demo::Failure;
use crate::nodes::injector::crash::{Crash, CrashEvent};
use crate::nodes::partitions::Partitions;
use api::client::Failure as Response;
use proto::NodeId;
use rustix::process::Signal;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How often to check whether a node with a full disk has stopped, or whether a new node is ready.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node may lead nothing after earlier faults. If they stopped it twice within a minute,
/// the cluster treats it as flapping, and gives it no partition for another minute.
const LEADERSHIP_TIMEOUT_MS: u64 = 90_000;

impl FaultRunner<'_> {
    /// Restarts a node, and waits until it is ready. Returns the problem if it is not.
    pub(super) async fn restart(&self, node_index: usize) -> Result<Option<String>, Failure> {
        self.injector.cluster().spawn(node_index)?;
        Ok(self.ready(node_index).await)
    }

    pub(super) async fn ready(&self, node_index: usize) -> Option<String> {
        let ready = self.injector.ready(node_index, self.client).await;
        self.locator.set_down(node_index, false);
        ready.err().map(|error| error.to_string())
    }

    /// Waits until all nodes are ready. Returns the problems of those that are not.
    pub(super) async fn all_ready(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        for node_index in self.others(&[]) {
            wrong.extend(self.ready(node_index).await);
        }
        wrong
    }

    /// Waits until a node leads a partition or [`LEADERSHIP_TIMEOUT_MS`] has passed, and returns
    /// the partitions as last seen.
    pub(super) async fn wait_until_leads(&self, node_index: usize) -> Partitions {
        let node = self.injector.cluster().name(node_index);
        let until_ms = self.board.ms() + LEADERSHIP_TIMEOUT_MS;
        loop {
            let partitions = self.injector.partitions(self.client).await;
            if !partitions.led_by(&node).is_empty() || self.board.ms() >= until_ms {
                return partitions;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns true when a node's process has ended, or false after [`READY_TIMEOUT_MS`].
    async fn wait_until_stopped(&self, node_index: usize) -> bool {
        let until_ms = self.board.ms() + READY_TIMEOUT_MS;
        while self.injector.cluster().process(node_index).is_some() {
            if self.board.ms() >= until_ms {
                return false;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        true
    }

    /// Kills one node, a majority or all nodes, and starts them again. After [`Kind::Wipe`], a new
    /// node starts instead.
    pub(super) async fn crash(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) -> Result<(), Failure> {
        let (all, downtime) = (self.injector.node_count(), fault.lasts);
        let crash = if fault.kind == Kind::Kill {
            Crash::Restart { node_index: self.choose_victim(partitions, &mut fault), downtime }
        } else if fault.kind == Kind::Wipe {
            // The loss of another disk could destroy a majority of a partition.
            record.skipped = self.replication_problem().await;
            if record.skipped.is_some() {
                return Ok(());
            }
            Crash::DiskLoss { node_index: self.choose_victim(partitions, &mut fault) }
        } else {
            let count = if fault.kind == Kind::KillAll { all } else { all / 2 + 1 };
            Crash::Outage { node_indexes: fault.rng.sample(all, count), downtime }
        };
        let led = self.record_victims(crash.node_indexes(), partitions, record);
        let locator = self.locator;
        let on_event = |event| match event {
            CrashEvent::Killed(node_index) => locator.set_down(node_index, true),
            CrashEvent::Ready { node_index, .. } => locator.set_down(node_index, false),
            CrashEvent::Started(_) | CrashEvent::Failover(_) => {}
        };
        let rng = fault.rng.fork();
        let outcome = self.injector.crash(&crash, &led, self.client, self.probes, rng, &on_event);
        let outcome = Box::pin(outcome).await?;
        if let Crash::DiskLoss { node_index } = crash {
            record.what = format!("-> {}", self.injector.cluster().name(node_index));
        }
        record.at_ms = outcome.killed_at.since(self.board.began());
        record.healed_ms = outcome.started_at.since(self.board.began());
        record.takeover = outcome.failovers;
        record.wrong.extend(outcome.not_ready.iter().map(ToString::to_string));
        Ok(())
    }

    /// Pauses a node with SIGSTOP.
    pub(super) async fn pause(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) {
        let node_index = self.choose_victim(partitions, &mut fault);
        let led = self.record_victims(&[node_index], partitions, record);
        self.locator.set_down(node_index, true);
        record.at_ms = self.board.ms();
        let paused = self.injector.clock.mono();
        if !self.injector.cluster().signal(node_index, Signal::STOP) {
            record.skipped = Some("the node is not running".into());
            self.locator.set_down(node_index, false);
            return;
        }
        let node_indexes = self.others(&[node_index]);
        let mut rng = fault.rng.fork();
        let (takeover, healed_ms) = tokio::join!(
            self.probes.first_successes(&led, &node_indexes, paused, &mut rng),
            async {
                tokio::time::sleep(fault.lasts).await;
                self.injector.cluster().signal(node_index, Signal::CONT);
                self.locator.set_down(node_index, false);
                self.board.ms()
            }
        );
        (record.takeover, record.healed_ms) = (takeover, healed_ms);
    }

    /// Returns what is missing if partitions still lack replicas after a while.
    pub(super) async fn replication_problem(&self) -> Option<String> {
        let (lacking, _) = self.injector.wait_replicated(self.client, REBUILD_TIMEOUT_MS).await;
        lacking.first().map(|first| format!("partitions lack replicas: {first}"))
    }

    /// Adds a new node. An old one hands everything over and stops for good, and the new one gets
    /// its node index.
    pub(super) async fn join_drain(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) -> Result<(), Failure> {
        let node_index = self.choose_victim(partitions, &mut fault);
        let _led = self.record_victims(&[node_index], partitions, record);
        let newcomer = self.injector.cluster().start_joiner(node_index)?;
        record.what = format!("-> {newcomer}");
        let joined = async {
            self.wait_joiner_ready().await?;
            self.wait_rebalanced(&newcomer, true).await?;
            let old = self.injector.cluster().member(node_index);
            let drain = self.client.api.drain(NodeId(old as u64));
            let told = self.client.send(drain, &mut fault.rng).await;
            told.map_err(|response: Response| format!("drain: {response}"))?;
            self.wait_rebalanced(&format!("n{old}"), false).await
        };
        match joined.await {
            Ok(()) => {
                self.locator.set_down(node_index, true);
                self.injector.cluster().promote_joiner(node_index)?;
                self.locator.set_down(node_index, false);
            }
            Err(wrong) => {
                record.wrong.push(wrong);
                self.injector.cluster().remove_joiner();
            }
        }
        record.healed_ms = self.board.ms();
        Ok(())
    }

    /// Waits until a node has replicas, or has none any more, and no partition lacks one.
    async fn wait_rebalanced(&self, node: &str, holds: bool) -> Result<(), String> {
        let began = self.injector.clock.mono();
        while self.injector.partitions(self.client).await.has_replicas_on(node) != holds {
            if self.injector.clock.mono().since(began) > REBUILD_TIMEOUT_MS {
                let what = if holds { "got no replica" } else { "kept replicas" };
                return Err(format!("{node} {what} for {} s", REBUILD_TIMEOUT_MS / 1000));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.replication_problem().await.map_or(Ok(()), Err)
    }

    async fn wait_joiner_ready(&self) -> Result<(), String> {
        let began = self.injector.clock.mono();
        loop {
            let address = self.injector.cluster().joiner().ok_or("the new node is gone")?;
            let Err(says) = self.client.get_text_at(address, "/readyz").await else {
                return Ok(());
            };
            if self.injector.clock.mono().since(began) > READY_TIMEOUT_MS {
                let s = READY_TIMEOUT_MS / 1000;
                return Err(format!("the new node was not ready within {s} s: {says}"));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Fills a node's disk. The node may then stop, and is restarted when there is room again.
    pub(super) async fn full_disk(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) -> Result<(), Failure> {
        let Some(disk) = self.disk else {
            record.skipped = Some("no small disk is mounted".into());
            return Ok(());
        };
        let node_index = disk.node_index;
        let led = self.record_victims(&[node_index], partitions, record);
        self.board.exit_allowed.store(node_index, Ordering::Relaxed);
        self.locator.set_down(node_index, true);
        record.at_ms = self.board.ms();
        let began = self.injector.clock.mono();
        if let Err(error) = disk.fill() {
            record.skipped = Some(format!("{error}"));
            self.board.exit_allowed.store(NO_NODE, Ordering::Relaxed);
            self.locator.set_down(node_index, false);
            return Ok(());
        }
        let node_indexes = self.others(&[node_index]);
        let mut rng = fault.rng.fork();
        let full = async {
            tokio::time::sleep(fault.lasts).await;
            // A node stops only after a write has failed, which can take seconds. If it stopped
            // just after its restart was due, nobody would start it again.
            let stopped = self.wait_until_stopped(node_index).await;
            let cleared = disk.clear();
            record.healed_ms = self.board.ms();
            (cleared, stopped, self.restart(node_index).await)
        };
        let takeover = self.probes.first_successes(&led, &node_indexes, began, &mut rng);
        let (takeover, (cleared, stopped, back)) = tokio::join!(takeover, full);
        self.board.exit_allowed.store(NO_NODE, Ordering::Relaxed);
        record.takeover = takeover;
        record.what = if stopped { "(node stopped)" } else { "(node ran on)" }.into();
        record.wrong.extend(cleared.err().map(|error| format!("{error}")));
        record.wrong.extend(back?);
        Ok(())
    }

    /// Gives a node a fraction of a core.
    pub(super) async fn throttle_cpu(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) {
        let node_index = self.choose_victim(partitions, &mut fault);
        let _led = self.record_victims(&[node_index], partitions, record);
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let core = fault.rng.below(cores);
        let Some(process) = self.injector.cluster().process(node_index) else {
            record.skipped = Some("the node is not running".into());
            return;
        };
        record.what = format!("(core {core})");
        match CpuLimit::apply(process, core) {
            Ok(cpu_limit) => {
                tokio::time::sleep(fault.lasts).await;
                drop(cpu_limit);
            }
            Err(error) => record.skipped = Some(format!("{error}")),
        }
        record.healed_ms = self.board.ms();
    }
}
