//! The output of a benchmark: a table, or JSON with every run.

use super::BenchError;
use super::median::median;
use super::series::Series;
use crate::machine::Machine;
use comfy_table::{ContentArrangement, Table, presets};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Width of the table: enough for every row. A log file has no width of its own.
const WIDTH: u16 = 150;

/// Number of runs, and the output format.
#[derive(Debug, Clone, clap::Args)]
pub struct Output {
    /// Number of runs. The output has the median of each figure.
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=99))]
    pub runs: u32,
    /// Print JSON with every run instead of a table.
    #[arg(long)]
    pub json: bool,
}

/// The reports of all runs of a benchmark, and the last run over time.
#[derive(Debug)]
pub struct Measurements<R> {
    /// The name of the benchmark.
    pub bench: &'static str,
    /// One report for each run, at least one.
    pub runs: Vec<R>,
    /// The measurements of the last run, in seconds.
    pub series: Vec<Series>,
}

impl<R: Serialize + DeserializeOwned> Measurements<R> {
    /// Prints the results. `table` converts a report to text.
    pub fn show(
        &self,
        output: &Output,
        table: impl FnOnce(&R) -> String,
    ) -> Result<(), BenchError> {
        let machine = Machine::detect();
        let shape = |error| BenchError::Shape(format!("{error}"));
        let runs: Result<Vec<Value>, _> = self.runs.iter().map(serde_json::to_value).collect();
        let runs = runs.map_err(shape)?;
        let median = median(&runs);
        let title = format!("hansom bench {}: {}", self.bench, machine.line());
        let text = if output.json {
            let all = json!({
                "bench": self.bench, "machine": machine, "median": median, "runs": runs,
                "seconds": self.series,
            });
            serde_json::to_string_pretty(&all).map_err(shape)?
        } else {
            let report = serde_json::from_value(median).map_err(shape)?;
            let of = match self.runs.len() {
                1 => "one run".to_owned(),
                many => format!("medians of {many} runs"),
            };
            format!("{title}\n{of}\n{}", table(&report))
        };
        roads::print(&format!("{text}\n"))
            .map_err(|source| BenchError::System { what: "write to stdout".into(), source })
    }
}

/// Returns a table with a line for each row.
pub fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut table = Table::new();
    table
        .load_style(presets::UTF8_FULL_CONDENSED)
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(WIDTH)
        .set_header(header)
        .add_rows(rows);
    table.to_string()
}
