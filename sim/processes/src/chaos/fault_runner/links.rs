//! Faults of links.

use super::super::fault::{Fault, Kind};
use super::super::fault_record::FaultRecord;
use super::super::network::{CutMode, Link, Slowness};
use super::FaultRunner;
use crate::chaos::cut_links::choose_links;
use crate::nodes::partitions::Partitions;
use std::time::Duration;

const SILENT_CUT_PROBABILITY: f64 = 0.7;
/// How long each half of a flap lasts.
const FLAP_INTERVAL: Duration = Duration::from_millis(200);
/// Probability that all links of a node are slow and not only one, and that a single slow link is
/// slow in both directions.
const ALL_SLOW_PROBABILITY: f64 = 0.3;
const BOTH_WAYS_PROBABILITY: f64 = 0.5;
/// The delay of [`Kind::GrayDelay`] in each direction, and the jitters that it may have.
const GRAY_DELAY_MS: f64 = 120.0;
const GRAY_JITTERS_MS: [f64; 2] = [0.0, 20.0];

impl FaultRunner<'_> {
    /// Cuts links, and repairs them at the end.
    pub(super) async fn cut(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) {
        let victim = self.choose_victim(partitions, &mut fault);
        let shape = choose_links(fault.kind, self.injector.node_count(), victim, &mut fault.rng);
        let led = self.record_victims(&shape.victims, partitions, record);
        let how = if fault.rng.chance(SILENT_CUT_PROBABILITY) {
            CutMode::Silent
        } else {
            CutMode::Refused
        };
        let word = match how {
            CutMode::Silent => "silently",
            CutMode::Refused => "refused",
        };
        record.what = format!("({}, {word})", shape.what);
        let links = self.by_number(&shape.links);
        let began = self.injector.clock.mono();
        self.network.cut(&links, how).await;
        let repair = async {
            if fault.kind == Kind::Flap {
                self.flap(&links, how, fault.lasts).await;
            } else {
                tokio::time::sleep(fault.lasts).await;
            }
            self.network.repair(&links).await;
            self.board.ms()
        };
        // An isolated leader must be replaced. With other cuts, it may keep its partitions with the
        // nodes that it reaches.
        if fault.kind == Kind::Isolate {
            let node_indexes = self.others(&shape.victims);
            let mut rng = fault.rng.fork();
            let takeover = self.probes.first_successes(&led, &node_indexes, began, &mut rng);
            (record.takeover, record.healed_ms) = tokio::join!(takeover, repair);
        } else {
            record.healed_ms = repair.await;
        }
    }

    async fn flap(&self, links: &[Link], how: CutMode, lasts: Duration) {
        let mut left = lasts;
        loop {
            tokio::time::sleep(FLAP_INTERVAL).await;
            self.network.repair(links).await;
            tokio::time::sleep(FLAP_INTERVAL).await;
            left = left.saturating_sub(FLAP_INTERVAL * 2);
            if left.is_zero() {
                return;
            }
            self.network.cut(links, how).await;
        }
    }

    /// Slows links down, and restores their speed at the end.
    pub(super) async fn inject_slow_links(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) {
        let victim = self.choose_victim(partitions, &mut fault);
        let _led = self.record_victims(&[victim], partitions, record);
        let others = self.others(&[victim]);
        // During another fault, two of three replicas may depend on this link.
        let alone = !fault.beside;
        let (links, what): (Vec<Link>, &str) = if alone && fault.rng.chance(ALL_SLOW_PROBABILITY) {
            (others.iter().flat_map(|other| [(victim, *other), (*other, victim)]).collect(), "all")
        } else {
            let other = others[fault.rng.below(others.len())];
            if fault.rng.chance(BOTH_WAYS_PROBABILITY) {
                (vec![(victim, other), (other, victim)], "one, both ways")
            } else {
                (vec![(victim, other)], "one, one way")
            }
        };
        let make = if alone { Slowness::bad } else { Slowness::busy };
        let slow = make(&mut fault.rng);
        let Slowness { delay_ms, jitter_ms, loss, .. } = slow;
        let most_ms = delay_ms + jitter_ms;
        record.what =
            format!("({what}; {delay_ms:.0}-{most_ms:.0} ms a packet, {:.1} % lost)", loss * 100.0);
        let links = self.by_number(&links);
        self.network.slow_down_links(&links, Some(slow)).await;
        tokio::time::sleep(fault.lasts).await;
        self.network.slow_down_links(&links, None).await;
        record.healed_ms = self.board.ms();
    }

    /// Delays all packets between a node and the others, and ends that at the end.
    pub(super) async fn delay(
        &self,
        mut fault: Fault,
        partitions: &Partitions,
        record: &mut FaultRecord,
    ) {
        let victim = self.choose_victim(partitions, &mut fault);
        let shape = choose_links(fault.kind, self.injector.node_count(), victim, &mut fault.rng);
        let _led = self.record_victims(&shape.victims, partitions, record);
        let jitter_ms = GRAY_JITTERS_MS[fault.rng.below(GRAY_JITTERS_MS.len())];
        record.what = format!("({jitter_ms} ms of jitter)");
        let links = self.by_number(&shape.links);
        let slow = Slowness { delay_ms: GRAY_DELAY_MS, jitter_ms, loss: 0.0, repeat: 0.0 };
        self.network.delay(&links, Some(slow)).await;
        tokio::time::sleep(fault.lasts).await;
        self.network.delay(&links, None).await;
        record.healed_ms = self.board.ms();
    }

    /// Converts node indexes to the numbers of the nodes that have them now.
    fn by_number(&self, links: &[Link]) -> Vec<Link> {
        let cluster = self.injector.cluster();
        links.iter().map(|(from, to)| (cluster.id(*from), cluster.id(*to))).collect()
    }
}
