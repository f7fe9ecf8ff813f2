//! The output of a run: the table, the JSON, the history, and the directory of its files.

use super::stay::Town;
use super::{DemoError, Failure};
use crate::report::Report;
use crate::report::progress::print_status;
use sim_harness::history::History;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::TempDir;

/// The directory of a run. It is deleted at the end unless it is kept.
pub(crate) struct RunDir {
    pub(crate) path: PathBuf,
    directory: Option<TempDir>,
}

impl RunDir {
    pub(crate) fn create(prefix: &str) -> Result<Self, DemoError> {
        let made = tempfile::Builder::new().prefix(prefix).tempdir();
        let directory =
            made.map_err(|source| DemoError::System { what: "create a directory".into(), source })?;
        Ok(Self { path: directory.path().into(), directory: Some(directory) })
    }

    /// Keeps the directory.
    pub(crate) fn keep(&mut self) {
        if let Some(directory) = self.directory.take() {
            let _path = directory.keep();
        }
    }

    /// Whether the directory is kept.
    pub(crate) const fn is_kept(&self) -> bool {
        self.directory.is_none()
    }

    /// Ends a run in this directory. Keeps the directory if the run failed or is not green. `tails`
    /// returns the last lines of the logs, for the error.
    pub(super) fn finish(
        &mut self,
        result: Result<(Report, Arc<History>, Town), Failure>,
        log_tails: impl FnOnce() -> String,
        page_opened: Option<bool>,
    ) -> Result<(Report, Town), DemoError> {
        let (mut report, history, town) = result.map_err(|failure| {
            self.keep();
            failure.with_logs(&self.path, log_tails())
        })?;
        report.page_opened = page_opened;
        if self.is_kept() || !report.green {
            write_history(&self.path.join("history.jsonl"), &history)?;
            self.keep();
            print_status(&format!("logs, data and history are in {}", self.path.display()));
        }
        Ok((report, town))
    }
}

pub(crate) fn write_history(path: &Path, history: &History) -> Result<(), DemoError> {
    let write = || -> std::io::Result<()> {
        let mut file = std::io::BufWriter::new(std::fs::File::create(path)?);
        for seen in history.read() {
            serde_json::to_writer(&mut file, &seen)?;
            file.write_all(b"\n")?;
        }
        file.flush()
    };
    write()
        .map_err(|source| DemoError::System { what: format!("write {}", path.display()), source })
}

/// Prints the summary, or with `details` the table, to stdout, and writes the JSON to its file. If
/// the JSON goes to stdout, the table goes to stderr.
pub(crate) fn print(report: &Report, details: bool, json: Option<&Path>) -> Result<(), DemoError> {
    let table = &if details { report.table() } else { report.summary() };
    let json_text = || -> std::io::Result<String> {
        let mut text = serde_json::to_string_pretty(report)?;
        text.push('\n');
        Ok(text)
    };
    let write = || -> std::io::Result<()> {
        match json {
            Some(path) if path == Path::new("-") => {
                print_status(table);
                roads::print(&json_text()?)
            }
            Some(path) => {
                roads::print(table)?;
                std::fs::write(path, json_text()?)
            }
            None => roads::print(table),
        }
    };
    write().map_err(|source| DemoError::System { what: "write the report".into(), source })
}
