//! The report on a half of the cities: a table for each policy, and the summary of all.

use super::trial::{CityResults, Row, Summary};
use crate::args::CitySplit;
use crate::score::Difference;
use crate::shipped_policy::PolicyChanges;
use comfy_table::presets::ASCII_MARKDOWN;
use serde::Serialize;
use std::fmt::Write as _;

/// The whole report.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// The half of the cities.
    pub half: CitySplit,
    /// Number of draws of riders and cars, the same for every policy.
    pub seeds: u64,
    /// How long riders wait, in seconds. `None` if each has a hidden patience.
    pub patience_s: Option<u64>,
    pub policy_changes: PolicyChanges,
    /// The command that repeats the comparison.
    pub command: String,
    /// The results of each policy over all cities.
    pub summaries: Vec<Summary>,
    /// The results in each city.
    pub places: Vec<CityResults>,
}

impl Report {
    pub fn markdown(&self) -> String {
        let Self { seeds, patience_s, policy_changes, command, .. } = self;
        let half = match self.half {
            CitySplit::Tune => "for choosing settings",
            CitySplit::Holdout => "held out",
        };
        let mut out = format!(
            "# Cities {half}\n\nRiders with {}, {seeds} paired seeds. Differences are to \
             batch every 2 s, +- half a 95 % interval.\n\n`{command}`\n\n{policy_changes}\n",
            crate::report::patience_text(*patience_s)
        );
        let policies = self.places.first().map_or(0, |place| place.rows.len());
        for policy in 0..policies {
            self.write_section(policy, &mut out);
        }
        self.write_summary(&mut out);
        out
    }

    fn write_section(&self, policy: usize, out: &mut String) {
        let mut grid = comfy_table::Table::new();
        grid.load_style(ASCII_MARKDOWN).set_header([
            "city",
            "cars",
            "riders",
            "served %",
            "vs batch, points",
            "penalised s",
            "vs batch, %",
            "wait mean s",
            "p95",
            "paid km",
            "longest tenth served %",
        ]);
        let mut name = "";
        for CityResults { city, cars, riders, rows } in &self.places {
            let Some(Row { policy, mean, served_points, penalised_pct }) = rows.get(policy) else {
                continue;
            };
            name = policy;
            grid.add_row([
                city.clone(),
                cars.to_string(),
                riders.to_string(),
                format!("{:.2}", mean.share * 100.0),
                format_difference(served_points, 2),
                format!("{:.1}", mean.penalised_s),
                format_difference(penalised_pct, 1),
                format!("{:.1}", mean.wait_mean_s),
                format!("{:.1}", mean.wait_p95_s),
                format!("{:.0}", mean.paid_km),
                format!("{:.1}", mean.longest_share * 100.0),
            ]);
        }
        // Writing to a string cannot fail.
        let _infallible = writeln!(out, "\n## {name}\n\n{grid}");
    }

    fn write_summary(&self, out: &mut String) {
        let mut grid = comfy_table::Table::new();
        grid.load_style(ASCII_MARKDOWN).set_header([
            "policy",
            "as good as batch in",
            "surely worse in",
            "served, median points",
            "penalised wait, median %",
        ]);
        for it in &self.summaries {
            let Summary { policy, cities, as_good, surely_worse, .. } = it;
            let share = *as_good as f64 * 100.0 / (*cities).max(1) as f64;
            grid.add_row([
                policy.clone(),
                format!("{as_good} of {cities} ({share:.0} %)"),
                surely_worse.to_string(),
                format!("{:+.2}", it.served_points),
                format!("{:+.1}", it.penalised_pct),
            ]);
        }
        let _infallible = writeln!(
            out,
            "\n## Summary\n\nAs good as batch: as many riders served, and a penalised wait that is no \
             longer. Surely worse: one of the two is worse beyond the interval.\n\n{grid}"
        );
    }
}

/// Returns a difference with its interval.
fn format_difference(difference: &Difference, digits: usize) -> String {
    let Difference { mean, half } = *difference;
    match half {
        Some(half) => format!("{mean:+.digits$} +- {half:.digits$}"),
        None => format!("{mean:+.digits$}"),
    }
}
