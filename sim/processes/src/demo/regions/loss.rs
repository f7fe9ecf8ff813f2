//! The loss of region 1, and the takeover by region 2.

use super::Regions;
use super::operator::RegionOperator;
use crate::demo::Failure;
use crate::demo::page::timeline::{FaultKind, Timeline};
use crate::report::progress::Printer;
use api::Drill;
use proto::units::MonoMs;
use sim_harness::clients::client::Client;
use sim_harness::clients::context::WorkloadError;
use sim_harness::clients::counters::ClientCounters;
use sim_harness::clients::region::{ActiveRegion, left_by_phone};
use sim_harness::clients::workload::People;
use sim_harness::history::History;
use std::sync::Arc;
use std::time::Duration;

/// How often the number of trips under way is read.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// If no trip was added in this many readings, the region is lost with fewer trips: half a minute.
const IDLE_POLLS_MAX: u32 = 150;
/// How often the result of a crowd's drill is read: for three minutes.
const DRILL_POLLS_MAX: u32 = 900;
/// How long it takes until all nodes know of a drill.
const DRILL_SPREAD: Duration = Duration::from_secs(1);

/// Destroys the first region, and moves the clients to the second.
pub(super) struct RegionLossRunner<'a> {
    pub(super) regions: &'a Regions,
    pub(super) region: &'a ActiveRegion,
    pub(super) client: &'a Client,
    pub(super) counters: &'a ClientCounters,
    pub(super) history: &'a History,
    pub(super) printer: &'a Printer,
    pub(super) timeline: &'a Timeline,
    /// The phone of the first driver chooses the next region for all.
    pub(super) people: &'a People,
    /// From the first planned request to the last.
    pub(super) demand: Duration,
    /// The number of trips that should be under way. 0 if the time decides.
    pub(super) crowd: usize,
}

/// The times of the loss.
#[derive(Debug, Clone, Copy)]
pub(super) struct RegionLoss {
    /// When the nodes were killed.
    pub(super) lost: MonoMs,
    /// When region 2 had accepted the city.
    pub(super) taken: MonoMs,
    /// The drill before. `None` if it had no result yet.
    pub(super) drill: Option<Drill>,
}

impl RegionLossRunner<'_> {
    /// Waits for the right moment, and then kills region 1. Returns when all clients have moved.
    /// `known` is the list of regions that phones have stored.
    pub(super) async fn lose(
        self,
        known: api::Regions,
        mut office: RegionOperator,
    ) -> Result<RegionLoss, Failure> {
        let Regions { first, second, addresses, keys } = self.regions;
        self.until_due(&office).await;
        if keys.differ() {
            self.repair_keys().await;
            office.until_copied(&second.addresses(), self.people).await?;
            self.printer.print_status("copied all drivers and riders from region 1 to region 2");
        }
        let drill = self.drill_result().await;
        for node_index in 0..first.node_count() {
            first.save_counters(node_index, self.client).await;
        }
        self.counters.set_stable(false);
        let lost = first.clock.mono();
        first.cluster().wipe_all()?;
        let text = "region 1 has lost all nodes and disks";
        self.printer.print_status(text);
        for node in Regions::names(1, first) {
            self.timeline.fault(FaultKind::DiskLost, &node, text);
        }
        let next = second.addresses();
        let take = async {
            office.take(&next).await?;
            let taken = second.clock.mono();
            let text = "region 2 serves the city from now on";
            self.printer.print_status(text);
            self.timeline.fault(FaultKind::CaughtUp, &Regions::names(2, second)[0], text);
            Ok::<_, Failure>(taken)
        };
        let leave = async {
            let left = left_by_phone(self.people.drivers[0], known, Arc::clone(&first.clock)).await;
            left.map_err(WorkloadError::from)?;
            self.region.move_on(addresses, &next, self.history);
            self.printer.print_status("the phones of drivers and riders have moved to region 2");
            Ok::<_, Failure>(())
        };
        let (taken, ()) = tokio::try_join!(take, leave)?;
        self.counters.set_stable(true);
        Ok(RegionLoss { lost, taken, drill })
    }

    /// Waits for the result of the drill, and then gives region 2 the right seal keys.
    async fn repair_keys(&self) {
        for _ in 0..IDLE_POLLS_MAX {
            if let Some(Drill { stored, restored, .. }) = self.drill_result().await {
                self.printer.print_status(&format!(
                    "drill: region 2 can restore {restored} of {stored} trips"
                ));
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        // Without the keys no trip is restored, and the checker says so.
        match self.regions.keys.copy_to(&self.regions.second).await {
            Ok(()) => self.printer.print_status("copied the seal keys from region 1 to region 2"),
            Err(error) => self
                .printer
                .print_status(&format!("failed to copy the seal keys to region 2: {error}")),
        }
    }

    /// Returns the result of the last drill.
    async fn drill_result(&self) -> Option<Drill> {
        let shown = self.client.get_text(0, "/v1/regions").await.ok()?;
        let regions: api::Regions = serde_json::from_str(&shown).ok()?;
        regions.drill.filter(|drill| drill.done)
    }

    /// Waits until half of the riders have booked, or until the crowd is under way. There is a
    /// drill before the loss.
    async fn until_due(&self, office: &RegionOperator) {
        if self.crowd == 0 {
            let early = self.demand / 8;
            tokio::time::sleep(early).await;
            let until_half = tokio::time::sleep((self.demand / 2).saturating_sub(early));
            tokio::join!(self.start_drill(office), until_half);
            return;
        }
        let mut under_way = 0;
        let mut quiet = 0;
        while under_way < self.crowd as u64 && quiet < IDLE_POLLS_MAX {
            tokio::time::sleep(POLL_INTERVAL).await;
            let now = self.counters.on_trip.get();
            quiet = if now > under_way { 0 } else { quiet + 1 };
            under_way = now;
        }
        self.start_drill(office).await;
        for _ in 0..DRILL_POLLS_MAX {
            if self.drill_result().await.is_some() {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn start_drill(&self, office: &RegionOperator) {
        office.drill(&self.regions.addresses, self.crowd).await;
        tokio::time::sleep(DRILL_SPREAD).await;
        self.region.drills.send_replace(());
    }
}
