//! Faults of nodes: of their processes, disks and cores, and changes of membership.

use super::super::fault::{Fault, Kind};
use super::super::fault_record::FaultRecord;
use super::{COPIED_WITHIN_MS, NONE, READY_WITHIN_MS, Stage};
use crate::chaos::cpu_limit::CpuLimit;
use crate::demo::Failure;
use crate::nodes::partitions::Partitions;
use api::client::Failure as Response;
use proto::NodeId;
use rustix::process::Signal;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How often to check whether a node with a full disk has stopped, or whether a new node is ready.
const LOOK_EVERY: Duration = Duration::from_millis(100);

impl Stage<'_> {
    /// Restarts a node, and waits until it is ready. Returns the problem if it is not.
    pub(super) async fn revive(&self, node_index: usize) -> Result<Option<String>, Failure> {
        self.nemesis.cluster().spawn(node_index)?;
        Ok(self.ready(node_index).await)
    }

    pub(super) async fn ready(&self, node_index: usize) -> Option<String> {
        let ready = self.nemesis.ready_within(node_index, self.client, READY_WITHIN_MS).await;
        self.locator.set_away(node_index, false);
        let says = ready.err()?;
        let node = self.nemesis.cluster().name(node_index);
        Some(format!("{node} was not ready within {} s: {says}", READY_WITHIN_MS / 1000))
    }

    /// Waits until all nodes are ready. Returns the problems of those that are not.
    pub(super) async fn all_ready(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        for node_index in self.others(&[]) {
            wrong.extend(self.ready(node_index).await);
        }
        wrong
    }

    /// Waits a while for a node to lead. After a fault of its links, it leads nothing for some seconds.
    pub(super) async fn wait_until_leads(&self, node_index: usize) {
        let node = self.nemesis.cluster().name(node_index);
        let until_ms = self.board.ms() + READY_WITHIN_MS;
        while self.board.ms() < until_ms
            && self.nemesis.partitions(self.client).await.led_by(&node).is_empty()
        {
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Kills a node and restarts it.
    pub(super) async fn kill(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) -> Result<(), Failure> {
        let node_index = self.victim(partitions, &mut fault);
        let led = self.met(&[node_index], partitions, record);
        self.nemesis.remember(node_index, self.client).await;
        self.locator.set_away(node_index, true);
        record.at_ms = self.board.ms();
        let killed = self.nemesis.kill(node_index);
        let node_indexes = self.others(&[node_index]);
        let mut rng = fault.rng.fork();
        let (takeover, back) = tokio::join!(
            self.probes.first_successes(&led, &node_indexes, killed, &mut rng),
            async {
                tokio::time::sleep(fault.lasts).await;
                record.healed_ms = self.board.ms();
                self.revive(node_index).await
            }
        );
        record.takeover = takeover;
        record.wrong.extend(back?);
        Ok(())
    }

    /// Pauses a node with SIGSTOP.
    pub(super) async fn pause(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) {
        let node_index = self.victim(partitions, &mut fault);
        let led = self.met(&[node_index], partitions, record);
        self.locator.set_away(node_index, true);
        record.at_ms = self.board.ms();
        let paused = self.nemesis.clock.mono();
        if !self.nemesis.cluster().signal(node_index, Signal::STOP) {
            record.skipped = Some("the node is not running".into());
            self.locator.set_away(node_index, false);
            return;
        }
        let node_indexes = self.others(&[node_index]);
        let mut rng = fault.rng.fork();
        let (takeover, healed_ms) = tokio::join!(
            self.probes.first_successes(&led, &node_indexes, paused, &mut rng),
            async {
                tokio::time::sleep(fault.lasts).await;
                self.nemesis.cluster().signal(node_index, Signal::CONT);
                self.locator.set_away(node_index, false);
                self.board.ms()
            }
        );
        (record.takeover, record.healed_ms) = (takeover, healed_ms);
    }

    /// Kills a majority of the nodes, or all of them, and restarts them.
    pub(super) async fn kill_many(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) -> Result<(), Failure> {
        let all = self.nemesis.node_count();
        let many = if fault.kind == Kind::KillAll { all } else { all / 2 + 1 };
        let node_indexes = fault.rng.sample(all, many);
        let _led = self.met(&node_indexes, partitions, record);
        for node_index in &node_indexes {
            self.nemesis.remember(*node_index, self.client).await;
            self.locator.set_away(*node_index, true);
        }
        record.at_ms = self.board.ms();
        self.nemesis.cluster().kill_these(&node_indexes);
        tokio::time::sleep(fault.lasts).await;
        for node_index in &node_indexes {
            self.nemesis.cluster().spawn(*node_index)?;
        }
        record.healed_ms = self.board.ms();
        let started = self.nemesis.clock.mono();
        let mut rng = fault.rng.fork();
        let addresses = self.others(&[]);
        let groups = self.probes.groups();
        let (takeover, wrong) = tokio::join!(
            self.probes.first_successes(&groups, &addresses, started, &mut rng),
            async {
                let mut wrong = Vec::new();
                for node_index in &node_indexes {
                    wrong.extend(self.ready(*node_index).await);
                }
                wrong
            }
        );
        record.takeover = takeover;
        record.wrong.extend(wrong);
        Ok(())
    }

    /// Deletes a node's disk, and replaces the node.
    pub(super) async fn wipe(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) -> Result<(), Failure> {
        if let Some(lacking) = self.lacks().await {
            // The loss of another disk could destroy a majority of a partition.
            record.skipped = Some(lacking);
            return Ok(());
        }
        let node_index = self.victim(partitions, &mut fault);
        let led = self.met(&[node_index], partitions, record);
        self.nemesis.remember(node_index, self.client).await;
        self.locator.set_away(node_index, true);
        record.at_ms = self.board.ms();
        let lost = self.nemesis.clock.mono();
        self.nemesis.cluster().replace(node_index)?;
        record.what = format!("-> {}", self.nemesis.cluster().name(node_index));
        record.healed_ms = self.board.ms();
        let node_indexes = self.others(&[node_index]);
        let mut rng = fault.rng.fork();
        let (takeover, wrong) = tokio::join!(
            self.probes.first_successes(&led, &node_indexes, lost, &mut rng),
            self.ready(node_index)
        );
        record.takeover = takeover;
        record.wrong.extend(wrong);
        Ok(())
    }

    /// Returns what is missing if partitions still lack replicas after a while.
    pub(super) async fn lacks(&self) -> Option<String> {
        let (lacking, _) = self.nemesis.whole(self.client, COPIED_WITHIN_MS).await;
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
        let node_index = self.victim(partitions, &mut fault);
        let _led = self.met(&[node_index], partitions, record);
        let newcomer = self.nemesis.cluster().welcome(node_index)?;
        record.what = format!("-> {newcomer}");
        let joined = async {
            self.guest_ready().await?;
            self.settled(&newcomer, true).await?;
            let old = self.nemesis.cluster().member(node_index);
            let drain = self.client.api.drain(NodeId(old as u64));
            let told = self.client.send(drain, &mut fault.rng).await;
            told.map_err(|response: Response| format!("drain: {response}"))?;
            self.settled(&format!("n{old}"), false).await
        };
        match joined.await {
            Ok(()) => {
                self.locator.set_away(node_index, true);
                self.nemesis.cluster().promote_guest(node_index)?;
                self.locator.set_away(node_index, false);
            }
            Err(wrong) => {
                record.wrong.push(wrong);
                self.nemesis.cluster().dismiss_guest();
            }
        }
        record.healed_ms = self.board.ms();
        Ok(())
    }

    /// Waits until a node has replicas, or has none any more, and no partition lacks one.
    async fn settled(&self, node: &str, holds: bool) -> Result<(), String> {
        let began = self.nemesis.clock.mono();
        while self.nemesis.partitions(self.client).await.holds(node) != holds {
            if self.nemesis.clock.mono().since(began) > COPIED_WITHIN_MS {
                let what = if holds { "got no replica" } else { "kept replicas" };
                return Err(format!("{node} {what} for {} s", COPIED_WITHIN_MS / 1000));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        self.lacks().await.map_or(Ok(()), Err)
    }

    async fn guest_ready(&self) -> Result<(), String> {
        let began = self.nemesis.clock.mono();
        loop {
            let address = self.nemesis.cluster().guest().ok_or("the new node is gone")?;
            let Err(says) = self.client.text_at(address, "/readyz").await else { return Ok(()) };
            if self.nemesis.clock.mono().since(began) > READY_WITHIN_MS {
                let s = READY_WITHIN_MS / 1000;
                return Err(format!("the new node was not ready within {s} s: {says}"));
            }
            tokio::time::sleep(LOOK_EVERY).await;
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
        let led = self.met(&[node_index], partitions, record);
        self.board.may_end.store(node_index, Ordering::Relaxed);
        self.locator.set_away(node_index, true);
        record.at_ms = self.board.ms();
        let began = self.nemesis.clock.mono();
        if let Err(error) = disk.fill() {
            record.skipped = Some(format!("{error}"));
            self.board.may_end.store(NONE, Ordering::Relaxed);
            self.locator.set_away(node_index, false);
            return Ok(());
        }
        let node_indexes = self.others(&[node_index]);
        let mut rng = fault.rng.fork();
        let full = async {
            tokio::time::sleep(fault.lasts).await;
            let stopped = self.nemesis.cluster().process(node_index).is_none();
            let cleared = disk.clear();
            record.healed_ms = self.board.ms();
            (cleared, stopped, self.revive(node_index).await)
        };
        let takeover = self.probes.first_successes(&led, &node_indexes, began, &mut rng);
        let (takeover, (cleared, stopped, back)) = tokio::join!(takeover, full);
        self.board.may_end.store(NONE, Ordering::Relaxed);
        record.takeover = takeover;
        record.what = if stopped { "(node stopped)" } else { "(node ran on)" }.into();
        record.wrong.extend(cleared.err().map(|error| format!("{error}")));
        record.wrong.extend(back?);
        Ok(())
    }

    /// Gives a node a fraction of a core.
    pub(super) async fn starve(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) {
        let node_index = self.victim(partitions, &mut fault);
        let _led = self.met(&[node_index], partitions, record);
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let core = fault.rng.below(cores);
        let Some(process) = self.nemesis.cluster().process(node_index) else {
            record.skipped = Some("the node is not running".into());
            return;
        };
        record.what = format!("(core {core})");
        match CpuLimit::on(process, core) {
            Ok(burden) => {
                tokio::time::sleep(fault.lasts).await;
                drop(burden);
            }
            Err(error) => record.skipped = Some(format!("{error}")),
        }
        record.healed_ms = self.board.ms();
    }
}
