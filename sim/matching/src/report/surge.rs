//! The part of a report about surge: what each rule did, beside the first one.

use super::points;
use crate::compare::Row;
use crate::score::{Difference, Score};
use comfy_table::presets::ASCII_MARKDOWN;
use std::fmt::Write as _;

/// Writes the figures of the rules for surge. Writes nothing if none ran.
pub(super) fn write_section(rows: &[Row], out: &mut String) {
    let rows: Vec<&Row> = rows.iter().filter(|row| row.mean.surge.is_some()).collect();
    let Some(first) = rows.first().copied() else { return };
    let mut grid = comfy_table::Table::new();
    grid.load_style(ASCII_MARKDOWN).set_header([
        "policy",
        "riders who left %",
        "bookings served %",
        "rides",
        "vs first",
        "value",
        "vs first",
        "mean surge",
        "reversals",
    ]);
    for row in &rows {
        let Some(surge) = row.mean.surge else { continue };
        grid.add_row([
            row.policy.clone(),
            format!("{:.1}", surge.left_share * 100.0),
            format!("{:.1}", surge.booked_share * 100.0),
            format!("{:.0}", row.mean.served),
            percent(row, first, served_rides),
            format!("{:.0}", surge.value),
            percent(row, first, served_riders_value),
            format!("{:.2}", surge.surge_mean),
            format!("{:.2}", surge.reversals),
        ]);
    }
    // Writing to a string cannot fail.
    let _infallible = writeln!(
        out,
        "\nSurge. Value: the highest surge that each served rider accepts, as a sum. Reversals: changes \
         of direction within 10 min, for each area and hour.\n\n{grid}\n"
    );
    let mut is_any_better = false;
    for row in &rows {
        let gains =
            |other: &Row, of: fn(&Score) -> f64| Difference::of(pairs(row, other, of)).mean > 0.0;
        for other in
            rows.iter().filter(|it| gains(it, served_rides) && gains(it, served_riders_value))
        {
            is_any_better = true;
            let _infallible = writeln!(
                out,
                "* {} is better than {} in both: rides {}, value {}.",
                row.policy,
                other.policy,
                percent(row, other, served_rides),
                percent(row, other, served_riders_value)
            );
        }
    }
    if !is_any_better {
        out.push_str("* No rule is better than another in both rides and value.\n");
    }
}

fn served_rides(score: &Score) -> f64 {
    score.served
}

fn served_riders_value(score: &Score) -> f64 {
    score.surge.map_or(0.0, |surge| surge.value)
}

/// Returns a figure of two policies, seed by seed.
fn pairs(this: &Row, that: &Row, of: fn(&Score) -> f64) -> impl Iterator<Item = (f64, f64)> {
    this.runs.iter().zip(&that.runs).map(move |(this, that)| (of(this), of(that)))
}

/// Describes by how many percent a figure differs from that of another policy.
fn percent(this: &Row, that: &Row, of: fn(&Score) -> f64) -> String {
    let difference = Difference::of(pairs(this, that, of));
    format!("{} %", points(&difference, 100.0 / of(&that.mean).max(1.0)))
}
