//! The timeline of a run as SVG: requests a second, faults by node index, and takeovers, over one
//! time axis.

use super::super::fault::Kind;
use super::super::fault_record::FaultRecord;
use super::ChaosReport;
use crate::chaos::counter_series::SecondStats;
use crate::svg::{Axes, escaped, legend_entry, text};
use std::fmt::Write as _;

const WIDTH: f64 = 1_180.0;
const LEFT: f64 = 64.0;
const RIGHT: f64 = 24.0;
const RATES_HEIGHT: f64 = 190.0;
const LANE_HEIGHT: f64 = 18.0;
const DOTS_HEIGHT: f64 = 130.0;
const GAP: f64 = 34.0;
const TOP: f64 = 22.0;
/// Maximum number of points of a line: about one a pixel.
const POINTS_MAX: usize = 1_100;
/// Number of ticks on the time axis.
const TICKS: usize = 10;
/// Minimum width of a bar, so that it can be seen and pointed at.
const BAR_MIN: f64 = 2.5;
/// The bound for takeovers, drawn as a line.
const TAKEOVER_BOUND_MS: f64 = 2_500.0;

/// Groups of similar kinds, with their colours. The colours also suit readers with colour
/// blindness.
const FAMILIES: [(&str, &str, &[Kind]); 5] = [
    ("killed", "#d55e00", &[Kind::Kill, Kind::KillMajority, Kind::KillAll]),
    (
        "pause, CPU, clock",
        "#e69f00",
        &[Kind::Pause, Kind::Starve, Kind::ClockJump, Kind::ClockAtStart],
    ),
    (
        "links cut",
        "#0072b2",
        &[
            Kind::Isolate,
            Kind::Split,
            Kind::OneWay,
            Kind::Bridge,
            Kind::Ring,
            Kind::Flap,
            Kind::GrayOneWay,
            Kind::GrayLink,
        ],
    ),
    ("links slow", "#56b4e9", &[Kind::Slow, Kind::GrayDelay]),
    (
        "disk, membership",
        "#cc79a7",
        &[Kind::FullDisk, Kind::Wipe, Kind::JoinDrain, Kind::FlipBit, Kind::SetBack],
    ),
];

fn colour(kind: Kind) -> &'static str {
    FAMILIES.iter().find(|(_, _, kinds)| kinds.contains(&kind)).map_or("#000", |family| family.1)
}

/// Returns the timeline of a run.
pub(super) fn svg(report: &ChaosReport) -> String {
    let last_ms = report.seconds.last().map_or(0, |second| second.at_ms);
    let last_ms = report.faults.iter().map(|one| one.healed_ms).fold(last_ms, u64::max).max(1);
    let frame = TimelineChart { last_ms: last_ms as f64 };
    let lanes = LANE_HEIGHT * report.setup.nodes as f64;
    let lanes_top = TOP + RATES_HEIGHT + GAP;
    let dots_top = TOP + RATES_HEIGHT + GAP + lanes + GAP;
    let height = dots_top + DOTS_HEIGHT + GAP + 20.0;
    let mut out = String::new();
    // Writing to a string cannot fail.
    let _infallible = writeln!(
        out,
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" \
         font-family=\"system-ui, sans-serif\" font-size=\"11\" role=\"img\">"
    );
    frame.shade_quorum_loss(&mut out, &report.seconds, dots_top + DOTS_HEIGHT);
    frame.draw_rates(&mut out, &report.seconds);
    frame.draw_fault_lanes(&mut out, lanes_top, &report.faults, report.setup.nodes);
    frame.draw_takeover_times(&mut out, dots_top, &report.faults);
    draw_legend(&mut out, height - 8.0);
    out.push_str("</svg>\n");
    out
}

struct TimelineChart {
    last_ms: f64,
}

impl TimelineChart {
    fn x(&self, ms: f64) -> f64 {
        LEFT + (WIDTH - LEFT - RIGHT) * (ms / self.last_ms).min(1.0)
    }

    /// Marks times without a majority, behind everything else.
    fn shade_quorum_loss(&self, out: &mut String, seconds: &[SecondStats], bottom: f64) {
        for second in seconds.iter().filter(|second| second.apart) {
            let from = self.x(second.at_ms.saturating_sub(1_000) as f64);
            let to = self.x(second.at_ms as f64);
            let _infallible = writeln!(
                out,
                "<rect x=\"{from:.1}\" y=\"{TOP}\" width=\"{:.1}\" height=\"{:.1}\" fill=\"#8884\"/>",
                to - from,
                bottom - TOP
            );
        }
    }

    fn draw_rates(&self, out: &mut String, seconds: &[SecondStats]) {
        let points = downsample(seconds);
        let most = points.iter().map(|(_, settled, repeated)| settled.max(*repeated));
        let axes = draw_panel(out, TOP, RATES_HEIGHT, most.fold(0.0, f64::max), "requests/s");
        let line = |of: fn(&(f64, f64, f64)) -> f64| {
            let places = points.iter().map(|p| format!("{:.1},{:.1}", self.x(p.0), axes.y(of(p))));
            places.collect::<Vec<_>>().join(" ")
        };
        let bottom = TOP + RATES_HEIGHT;
        let _infallible = writeln!(
            out,
            "<polygon points=\"{LEFT},{bottom} {} {:.1},{bottom}\" fill=\"#d55e0066\"/>\n\
             <polyline points=\"{}\" fill=\"none\" stroke=\"#009e73\" stroke-width=\"1.2\"/>",
            line(|point| point.2),
            points.last().map_or(LEFT, |point| self.x(point.0)),
            line(|point| point.1),
        );
        for second in seconds.iter().filter(|second| second.late > 0) {
            let x = self.x(second.at_ms as f64);
            let _infallible = writeln!(
                out,
                "<path d=\"M{x:.1} {TOP} v8\" stroke=\"#c00\" stroke-width=\"2\"><title>{} requests \
                 without a final response after 8 tries or 5 s, at {} s</title></path>",
                second.late,
                second.at_ms / 1000
            );
        }
    }

    fn draw_fault_lanes(
        &self,
        out: &mut String,
        top: f64,
        records: &[FaultRecord],
        node_indexes: usize,
    ) {
        for node_index in 0..node_indexes {
            let y = top + LANE_HEIGHT * node_index as f64;
            text(
                out,
                LEFT - 6.0,
                y + LANE_HEIGHT - 5.0,
                "end",
                &format!("node {}", node_index + 1),
            );
            let _infallible = writeln!(
                out,
                "<rect x=\"{LEFT}\" y=\"{:.1}\" width=\"{:.1}\" height=\"{}\" fill=\"#8881\"/>",
                y + 1.0,
                WIDTH - LEFT - RIGHT,
                LANE_HEIGHT - 2.0
            );
        }
        for record in records.iter().filter(|record| record.skipped.is_none()) {
            let from = self.x(record.at_ms as f64);
            let to = self.x(record.healed_ms as f64);
            let title = escaped(&title(record));
            for node_index in &record.node_indexes {
                // Side by side with other faults, so that both are visible.
                let (down, high) =
                    if record.beside { (LANE_HEIGHT - 7.0, 5.0) } else { (2.0, LANE_HEIGHT - 5.0) };
                let _infallible = writeln!(
                    out,
                    "<rect x=\"{from:.1}\" y=\"{:.1}\" width=\"{:.1}\" height=\"{high}\" \
                     fill=\"{}\"><title>{title}</title></rect>",
                    top + LANE_HEIGHT * *node_index as f64 + down,
                    (to - from).max(BAR_MIN),
                    colour(record.kind)
                );
            }
        }
    }

    fn draw_takeover_times(&self, out: &mut String, top: f64, records: &[FaultRecord]) {
        let slowest = |record: &FaultRecord| record.slowest_ms().map(|ms| ms as f64);
        let most = records.iter().filter_map(slowest).fold(TAKEOVER_BOUND_MS, f64::max);
        let axes = draw_panel(out, top, DOTS_HEIGHT, most, "ms, slowest takeover");
        axes.draw_ticks(out, (0..=TICKS).map(|tick| self.tick(tick)));
        let _infallible = writeln!(
            out,
            "<line x1=\"{LEFT}\" y1=\"{0:.1}\" x2=\"{1}\" y2=\"{0:.1}\" stroke=\"#c00\" \
             stroke-dasharray=\"4 3\"/>",
            axes.y(TAKEOVER_BOUND_MS),
            WIDTH - RIGHT
        );
        for record in records {
            let Some(ms) = slowest(record) else { continue };
            let _infallible = writeln!(
                out,
                "<circle cx=\"{:.1}\" cy=\"{:.1}\" r=\"3\" fill=\"{}\"><title>{}</title></circle>",
                self.x(record.at_ms as f64),
                axes.y(ms),
                colour(record.kind),
                escaped(&title(record))
            );
        }
    }

    /// Returns the position and the label of a tick on the time axis.
    fn tick(&self, tick: usize) -> (f64, String) {
        let ms = self.last_ms * tick as f64 / TICKS as f64;
        let (unit_ms, unit) =
            if self.last_ms > 600_000.0 { (60_000.0, "min") } else { (1_000.0, "s") };
        (self.x(ms), format!("{:.0} {unit}", ms / unit_ms))
    }
}

/// The tooltip of a fault.
pub(super) fn title(record: &FaultRecord) -> String {
    let FaultRecord { kind, nodes, what, at_ms, healed_ms, led, late, .. } = record;
    let slowest = record.slowest_ms();
    let slowest = slowest.map_or(String::new(), |ms| format!(", slowest takeover {ms} ms"));
    format!(
        "{kind} {} {what} at {:.1} s for {:.1} s, led {led} partitions{slowest}, {late} late",
        nodes.join(" "),
        *at_ms as f64 / 1000.0,
        healed_ms.saturating_sub(*at_ms) as f64 / 1000.0,
    )
}

/// Returns the points of the lines: time, completed requests and retries a second. In a long run,
/// each point is a mean.
fn downsample(seconds: &[SecondStats]) -> Vec<(f64, f64, f64)> {
    let size = seconds.len().div_ceil(POINTS_MAX).max(1);
    let mean = |few: &[SecondStats], of: fn(&SecondStats) -> u64| {
        few.iter().map(of).sum::<u64>() as f64 / few.len().max(1) as f64
    };
    let point = |few: &[SecondStats]| {
        let at_ms = few.last().map_or(0, |second| second.at_ms);
        (at_ms as f64, mean(few, |one| one.settled), mean(few, |one| one.repeated))
    };
    seconds.chunks(size).map(point).collect()
}

/// Draws an empty panel for values up to `most`, with their unit above it.
fn draw_panel(out: &mut String, top: f64, height: f64, most: f64, unit: &str) -> Axes {
    let axes = Axes::new(LEFT..WIDTH - RIGHT, top..top + height, most);
    axes.grid_lines(out, 2);
    text(out, LEFT, top - 6.0, "start", unit);
    axes
}

fn draw_legend(out: &mut String, y: f64) {
    let mut x = LEFT;
    let lines = [("settled", "#009e73"), ("retries", "#d55e0066")];
    let bars = FAMILIES.iter().map(|(name, colour, _)| (*name, *colour));
    for (name, colour) in lines.into_iter().chain(bars).chain([("no majority", "#8884")]) {
        legend_entry(out, x, y, colour, name);
        x += 36.0 + 6.2 * name.len() as f64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_a_colour() {
        assert!(Kind::ALL.iter().all(|kind| colour(*kind) != "#000"));
    }

    #[test]
    fn a_long_run_is_drawn_with_few_points() {
        let second = |n: u64| SecondStats {
            at_ms: n * 1_000,
            settled: n % 2 * 10,
            ..SecondStats::default()
        };
        let hour: Vec<SecondStats> = (0..3_600).map(second).collect();
        let points = downsample(&hour);
        assert!(points.len() <= POINTS_MAX && points.len() > POINTS_MAX / 2);
        assert_eq!(downsample(&hour[..3]).len(), 3);
        assert!(downsample(&[]).is_empty());
    }
}
