//! Axes, labels and escaping for the plots in the report of a chaos run. Their SVG is written by
//! hand: lines and axes need little code, while a plotting crate would add fonts, colours and
//! thirty crates. Positions are in pixels from the top left corner. Text has the colour of the
//! page.

use std::fmt::Write as _;
use std::ops::Range;

/// The axes of a panel. Its values go from 0 at the bottom to a round number at the top.
pub(crate) struct Axes {
    x_range: Range<f64>,
    y_range: Range<f64>,
    /// The value at the top.
    max_value: f64,
}

impl Axes {
    /// Creates the axes of a panel with these edges, for values up to `highest`.
    pub(crate) fn new(x_range: Range<f64>, y_range: Range<f64>, highest: f64) -> Self {
        Self { x_range, y_range, max_value: round_up(highest) }
    }

    /// Returns the vertical position of a value.
    pub(crate) fn y(&self, value: f64) -> f64 {
        self.y_range.end - (self.y_range.end - self.y_range.start) * value / self.max_value
    }

    /// Divides the panel into this many parts by horizontal lines, and labels each line.
    pub(crate) fn grid_lines(&self, out: &mut String, parts: u32) {
        let Range { start: left, end: right } = self.x_range;
        for rule in 0..=parts {
            let value = self.max_value * f64::from(rule) / f64::from(parts);
            let y = self.y(value);
            // Writing to a string cannot fail.
            let _infallible = writeln!(
                out,
                "<path d=\"M{left} {y:.1} H{right}\" stroke=\"#888\" stroke-opacity=\"0.35\"/>"
            );
            text(out, left - 6.0, y + 4.0, "end", &format_tick(value));
        }
    }

    /// Writes labels below the panel, at their horizontal positions. A short run has fewer seconds
    /// than ticks, so a label that repeats the one before is left out.
    pub(crate) fn draw_ticks(&self, out: &mut String, ticks: impl Iterator<Item = (f64, String)>) {
        let mut ticks: Vec<(f64, String)> = ticks.collect();
        ticks.dedup_by(|tick, before| tick.1 == before.1);
        for (x, label) in ticks {
            text(out, x, self.y_range.end + 16.0, "middle", &label);
        }
    }
}

/// Writes a label. `anchor` says which part of it is at `x`: `start`, `middle` or `end`.
pub(crate) fn text(out: &mut String, x: f64, y: f64, anchor: &str, label: &str) {
    let _infallible = writeln!(
        out,
        "<text x=\"{x:.1}\" y=\"{y:.1}\" fill=\"currentColor\" text-anchor=\"{anchor}\">{}</text>",
        escaped(label)
    );
}

/// Writes a square of a colour, and its meaning.
pub(crate) fn legend_entry(out: &mut String, x: f64, y: f64, colour: &str, label: &str) {
    let _infallible = writeln!(
        out,
        "<rect x=\"{x:.1}\" y=\"{:.1}\" width=\"11\" height=\"11\" fill=\"{colour}\"/>",
        y - 10.0
    );
    text(out, x + 15.0, y, "start", label);
}

/// Rounds up to 1, 2, 2.5, 5 or 10 times a power of ten. Returns 1 for 0.
fn round_up(value: f64) -> f64 {
    if !(value > 0.0 && value.is_finite()) {
        return 1.0;
    }
    let power = 10f64.powf(value.log10().floor());
    let steps = [1.0, 2.0, 2.5, 5.0, 10.0];
    let step = steps.into_iter().find(|step| value <= step * power * (1.0 + 1e-9));
    step.unwrap_or(10.0) * power
}

/// Formats a number for an axis.
fn format_tick(value: f64) -> String {
    match value {
        big if big >= 1e6 => format!("{} M", big / 1e6),
        big if big >= 1e3 => format!("{} k", big / 1e3),
        small => format!("{}", (small * 1e6).round() / 1e6),
    }
}

/// Escapes text for the content of an SVG or HTML element.
pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axes_end_on_round_numbers() {
        let of =
            [(0.0, 1.0), (7.0, 10.0), (10.0, 10.0), (0.3, 0.5), (1_010_000.0, 2e6), (2.2, 2.5)];
        for (value, end) in of {
            assert!((round_up(value) / end - 1.0).abs() < 1e-6, "{value}: {}", round_up(value));
        }
        assert_eq!(round_up(f64::NAN), 1.0);
        assert_eq!(
            [format_tick(2e6), format_tick(2_500.0), format_tick(0.25)],
            ["2 M", "2.5 k", "0.25"]
        );
    }
}
