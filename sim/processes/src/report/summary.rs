//! The report of the demo in about twelve lines, for a reader who has never seen Hansom. It says
//! what was broken on purpose, how soon service returned, what riders experienced, and what the
//! checker proved. `hansom demo --details` prints the whole table.

use super::faults::{FaultReport, failover_times};
use super::{IncidentStats, PaymentStats, RegionLossStats, Report};
use crate::nodes::takeover::FirstSuccess;

/// A heading with its lines.
type Section = (&'static str, Vec<String>);

fn seconds(ms: f64) -> String {
    format!("{:.1} s", ms / 1_000.0)
}

/// Says how soon the partitions that a failed node led were served again.
fn recovery_text<'a>(led: impl IntoIterator<Item = &'a FirstSuccess>) -> String {
    match failover_times(led) {
        (_, never @ 1..) => format!("{never} of its partitions were NOT served again"),
        (spread, _) if spread.n == 0 => "it led no partition that was watched".to_owned(),
        (spread, _) => format!("service was back within {}", seconds(spread.max)),
    }
}

fn faults(harm: &FaultReport, regions: Option<&RegionLossStats>) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(kill) = &harm.kill {
        lines.push(format!("node {} was killed: {}", kill.node, recovery_text(&kill.led)));
    }
    if let Some(disk) = &harm.disk {
        let back = recovery_text(&disk.led);
        lines.push(format!("node {} lost its disk: {back}", disk.node));
        lines.push(match disk.whole_after_ms {
            Some(ms) => {
                let after = seconds(ms as f64);
                format!(
                    "node {} replaced it: all copies were restored after {after}",
                    disk.successor
                )
            }
            None => format!("node {} replaced it, but NOT all copies in time", disk.successor),
        });
    }
    if let Some(kills) = &harm.kills {
        let back = recovery_text(kills.each.iter().flat_map(|kill| &kill.led));
        lines.push(format!("{} nodes were killed, one after another: {back}", kills.each.len()));
    }
    if let Some(all) = &harm.all {
        let back = seconds(all.serving_ms.max);
        lines.push(format!(
            "all nodes were killed at once: service was back {back} after their start"
        ));
    }
    if let Some(RegionLossStats { under_way, stored, restored, readable_ms, .. }) = regions {
        lines.push(format!("region 1 lost all nodes and disks, with {under_way} trips under way"));
        lines.push(format!(
            "region 2 restored {restored} of the {stored} trips that phones had stored, within {}",
            seconds(readable_ms.max)
        ));
    }
    if lines.is_empty() {
        lines.push("nothing".to_owned());
    }
    lines
}

impl Report {
    /// Returns the summary as text.
    pub fn summary(&self) -> String {
        let mut text = String::new();
        for [heading, line] in self.summary_rows() {
            text += &format!("{heading:<19}{line}\n");
        }
        text + &self.violation_lines()
    }

    /// Returns the lines of the summary. The first line of each section has its heading.
    pub(crate) fn summary_rows(&self) -> Vec<[String; 2]> {
        let run = &self.run;
        let setting = format!(
            "{} nodes served {} bookings with {} cars in {:.0} s (seed {})",
            run.nodes,
            run.requests,
            run.fleet,
            self.ended.wall_ms as f64 / 1_000.0,
            run.seed
        );
        let mut injected = faults(&self.harm, self.regions.as_ref());
        injected
            .extend(run.seeded.iter().map(|bug| format!("the nodes have the seeded bug {bug}")));
        let sections: [Section; 4] = [
            ("The run", vec![setting]),
            ("Broken on purpose", injected),
            ("Riders", self.riders()),
            ("The checker", self.check_lines()),
        ];
        let rows = sections.into_iter().flat_map(|(heading, lines)| {
            let headings = std::iter::once(heading).chain(std::iter::repeat(""));
            headings.zip(lines).map(|(heading, line)| [heading.to_owned(), line])
        });
        rows.collect()
    }

    fn riders(&self) -> Vec<String> {
        let service = &self.service;
        let mut lines = vec![format!(
            "{:.1} % got their ride; the median wait for the car was {:.1} min of city time",
            service.served_share * 100.0,
            service.wait_s.p50 / 60.0
        )];
        if let Some(PaymentStats { paid, cash, unpaid, .. }) = &self.payments {
            let unpaid = if *unpaid > 0 { format!(", {unpaid} did not") } else { String::new() };
            lines.push(format!("{paid} paid by card, {cash} in cash{unpaid}"));
        }
        if let Some(IncidentStats { raised: raised @ 1.., reported, .. }) = &self.incidents {
            lines.push(format!(
                "{raised} pressed the emergency button; {reported} reached the dispatch centre"
            ));
        }
        lines
    }

    fn check_lines(&self) -> Vec<String> {
        if !self.green {
            return vec![self.verdict()];
        }
        let mut lines = vec![
            match self.regions {
                Some(_) => "every trip that a phone had stored was restored",
                None => "nothing that a node had confirmed was lost",
            },
            "no car was double-booked or overfilled, no booking had two drivers, all bookings ended",
        ];
        let checked = self.liveness.map_or(0, |coverage| coverage.checked);
        let offered = format!(
            "outside of faults, no rider waited in vain for a free car ({checked} checked)"
        );
        if checked > 0 {
            lines.push(&offered);
        }
        if self.payments.is_some() {
            lines.push(
                "nobody was charged twice, although the payment provider lost some responses",
            );
        }
        if self.events.is_some() {
            lines.push("the events of all rides arrived in NATS, without a gap");
        }
        lines.push("GREEN. The checker trusts only what clients saw. --details prints all figures");
        lines.into_iter().map(str::to_owned).collect()
    }
}
