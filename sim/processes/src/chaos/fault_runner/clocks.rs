//! Faults of wall clocks.

use super::FaultRunner;
use crate::chaos::fake_time;
use crate::chaos::fault::{Fault, Kind};
use crate::chaos::fault_record::FaultRecord;
use crate::demo::Failure;
use crate::nodes::partitions::Partitions;
use crate::nodes::process::ClusterError;

/// The errors of a clock.
const OFFSETS_DAYS: [i32; 4] = [1, -1, 365, -365];

impl FaultRunner<'_> {
    /// Gives a node a wrong clock, and corrects it at the end. With [`Kind::ClockAtStart`], all
    /// nodes are killed first, and only the smallest majority with that node runs meanwhile.
    pub(super) async fn wrong_clock(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) -> Result<(), Failure> {
        let victim = self.choose_victim(partitions, &mut fault);
        let _led = self.record_victims(&[victim], partitions, record);
        let days = OFFSETS_DAYS[fault.rng.below(OFFSETS_DAYS.len())];
        record.what = format!("({days:+} days)");
        let mut killed = Vec::new();
        if fault.kind == Kind::ClockAtStart {
            killed = [vec![victim], self.others(&[victim])].concat();
        }
        for node_index in &killed {
            self.injector.save_counters(*node_index, self.client).await;
            self.locator.set_down(*node_index, true);
        }
        record.at_ms = self.board.ms();
        self.injector.cluster().kill_many(&killed);
        self.set_clock(victim, days)?;
        for node_index in killed.iter().take(killed.len() / 2 + 1) {
            self.injector.cluster().spawn(*node_index)?;
        }
        tokio::time::sleep(fault.lasts).await;
        self.set_clock(victim, 0)?;
        for node_index in &killed {
            self.injector.cluster().spawn(*node_index)?;
        }
        record.healed_ms = self.board.ms();
        record.wrong.extend(self.all_ready().await);
        Ok(())
    }

    fn set_clock(&self, node_index: usize, days: i32) -> Result<(), ClusterError> {
        let cluster = self.injector.cluster();
        fake_time::set_offset(&cluster.directory(), cluster.id(node_index), days)
            .map_err(|source| ClusterError::Prepare { what: "set a node's clock".into(), source })
    }
}
