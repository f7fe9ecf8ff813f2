//! Plots throughput and latency over time as SVG, in two panels.

use super::series::{Second, Series};
use crate::svg::{Axes, escaped, legend_entry, text};
use std::fmt::Write as _;

const WIDTH: f64 = 900.0;
const PANEL: f64 = 260.0;
const LEFT: f64 = 80.0;
const RIGHT: f64 = 20.0;
const GAP: f64 = 50.0;
/// Space above the first panel for the title, and the height of a line in the legend below the
/// second.
const TOP: f64 = 40.0;
const LEGEND_LINE: f64 = 18.0;
/// Number of horizontal lines in a panel.
const RULES: u32 = 4;
/// The colours also suit readers with colour blindness (Okabe and Ito).
const COLOURS: [&str; 7] =
    ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#000000"];

/// One line of a panel.
struct Line {
    colour: &'static str,
    /// Whether it is drawn with dashes, as for 99th percentiles.
    dashed: bool,
    points: Vec<(f64, f64)>,
}

/// An event during a measurement. Times are seconds of the measurement.
#[derive(Debug, Clone, PartialEq)]
pub struct Mark {
    /// When it began.
    pub from_s: f64,
    /// When it ended.
    pub to_s: f64,
    /// A description.
    pub label: String,
}

/// Returns the plot.
pub(crate) fn svg(title: &str, all: &[Series], marks: &[Mark]) -> String {
    let colour = |at: usize| COLOURS[at % COLOURS.len()];
    let line = |at: usize, dashed, of: fn(&Second) -> f64| {
        let points = all[at].seconds.iter().map(|one| (f64::from(one.second), of(one)));
        Line { colour: colour(at), dashed, points: points.collect() }
    };
    let rates: Vec<Line> =
        (0..all.len()).map(|at| line(at, false, |one| one.done as f64)).collect();
    let delays = (0..all.len())
        .flat_map(|at| [line(at, false, |one| one.p50_ms), line(at, true, |one| one.p99_ms)]);
    let delays: Vec<Line> = delays.collect();
    let height = TOP + 2.0 * (PANEL + GAP) + LEGEND_LINE * (all.len() + 1) as f64;
    let mut out = String::new();
    // Writing to a string cannot fail.
    let _infallible = writeln!(
        out,
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" \
         font-family=\"sans-serif\" font-size=\"12\" color=\"black\">\n\
         <rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n\
         <text x=\"{LEFT}\" y=\"24\" font-size=\"16\">{}</text>",
        escaped(title)
    );
    panel(&mut out, TOP, "a second", &rates, marks);
    panel(&mut out, TOP + PANEL + GAP, "ms", &delays, marks);
    let foot = TOP + 2.0 * (PANEL + GAP);
    for (at, series) in all.iter().enumerate() {
        legend_entry(&mut out, LEFT, foot + LEGEND_LINE * at as f64, colour(at), &series.label);
    }
    let y = foot + LEGEND_LINE * all.len() as f64;
    let told = "above: responses a second; below: latency in ms, median and (dashed) 99th \
                percentile; across: seconds";
    let _infallible =
        writeln!(out, "<text x=\"{LEFT}\" y=\"{y}\" fill=\"#555\">{told}</text>\n</svg>");
    out
}

fn panel(out: &mut String, top: f64, unit: &str, lines: &[Line], marks: &[Mark]) {
    let points = || lines.iter().flat_map(|line| &line.points);
    let last = points().map(|(x, _)| *x).fold(1.0, f64::max);
    let highest = points().map(|(_, y)| *y).fold(0.0, f64::max);
    let axes = Axes::new(LEFT..WIDTH - RIGHT, top..top + PANEL, highest);
    let x = |value: f64| LEFT + (WIDTH - LEFT - RIGHT) * value / last;
    for Mark { from_s, to_s, label } in marks {
        // A single moment is drawn as wide as a line.
        let width = (x(*to_s) - x(*from_s)).max(1.5);
        let _infallible = writeln!(
            out,
            "<rect x=\"{0:.1}\" y=\"{top}\" width=\"{width:.1}\" height=\"{PANEL}\" fill=\"#f3d9b1\"/>\
             <text x=\"{0:.1}\" y=\"{1}\" fill=\"#555\">{2}</text>",
            x(*from_s),
            top - 3.0,
            escaped(label)
        );
    }
    axes.rules(out, RULES);
    let seconds = (0..=RULES).map(|tick| (last * f64::from(tick) / f64::from(RULES)).round());
    axes.ticks(out, seconds.map(|second| (x(second), second.to_string())));
    text(out, 6.0, top + 12.0, "start", unit);
    for Line { colour, dashed, points } in lines {
        let places: Vec<String> = points
            .iter()
            .map(|(at, value)| format!("{:.1},{:.1}", x(*at), axes.y(*value)))
            .collect();
        let dashes = if *dashed { " stroke-dasharray=\"4 3\"" } else { "" };
        let _infallible = writeln!(
            out,
            "<polyline points=\"{}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"1.5\"{dashes}/>",
            places.join(" ")
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_picture_has_a_line_for_each_series_and_two_for_its_delays() {
        let second = |second, done| Second { second, done, p50_ms: 1.0, p99_ms: 4.0 };
        let one = Series { label: "a < b".into(), seconds: vec![second(0, 10), second(1, 20)] };
        let none = Series { label: "empty".into(), seconds: vec![] };
        let picture = svg("R&D", &[one, none], &[]);
        assert_eq!(picture.matches("<polyline").count(), 6);
        assert_eq!(picture.matches("stroke-dasharray").count(), 2);
        assert!(picture.starts_with("<svg ") && picture.ends_with("</svg>\n"));
        assert!(picture.contains("a &lt; b") && picture.contains("R&amp;D"));
        // The highest point is at the top of its panel, and the first one at its left edge.
        assert!(
            picture.contains(&format!("points=\"{LEFT:.1},{:.1} ", TOP + PANEL / 2.0)),
            "{picture}"
        );
        assert_eq!(picture.matches("text-anchor=\"middle\">1</text>").count(), 2, "one a panel");
        assert!(!picture.contains("NaN") && !picture.contains("inf"));
        assert!(!svg("", &[], &[]).contains("NaN"));
    }

    #[test]
    fn a_mark_stands_where_it_happened_in_both_panels() {
        let second = |second| Second { second, done: 1, p50_ms: 1.0, p99_ms: 4.0 };
        let one = Series { label: "x".into(), seconds: vec![second(0), second(10)] };
        let mark = Mark { from_s: 5.0, to_s: 5.0, label: "a node was killed".into() };
        let picture = svg("", &[one], &[mark]);
        let middle = LEFT + (WIDTH - LEFT - RIGHT) / 2.0;
        let rect = format!("<rect x=\"{middle:.1}\" ");
        assert_eq!(picture.matches(&rect).count(), 2, "{picture}");
    }
}
