//! The servers of the sinks, and how fast each sink catches up after they were down. The figures
//! come from the nodes' metrics, so the benchmark knows no protocol of a sink.

use super::watch::{Second, SinkSecond};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

/// How long the servers may take to start, and to end.
const WITHIN: Duration = Duration::from_secs(120);
/// How long before an outage the live rate is measured, in milliseconds.
const LIVE_MS: u64 = 30_000;
/// A sink has caught up when no event has waited for it for longer than this, in seconds.
const CAUGHT_UP_LAG_S: f64 = 2.0;

/// The program of `--sink-servers`. Dropping it closes its input, so the servers end.
#[derive(Debug)]
pub(super) struct SinkServers {
    program: PathBuf,
    directory: PathBuf,
    process: Option<Child>,
}

impl SinkServers {
    /// Creates servers that do not run yet. Their data will be in `directory`.
    pub(super) fn new(program: &Path, directory: &Path) -> Self {
        Self { program: program.into(), directory: directory.into(), process: None }
    }

    /// Starts the servers. Returns the nodes' file of sinks.
    pub(super) async fn start(&mut self) -> io::Result<String> {
        let mut command = Command::new(&self.program);
        command.arg(&self.directory).stdin(Stdio::piped()).stdout(Stdio::piped());
        // In a group of its own, ctrl-c does not end the program before it has ended the servers.
        let process = self.process.insert(command.process_group(0).spawn()?);
        let output = process.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let line = timeout(WITHIN, BufReader::new(output).lines().next_line()).await??;
        line.ok_or_else(|| io::Error::other("it has ended without a file of sinks"))
    }

    /// Stops the servers, and waits until they have ended.
    pub(super) async fn stop(&mut self) -> io::Result<()> {
        let Some(mut process) = self.process.take() else { return Ok(()) };
        // Waiting closes the input.
        timeout(WITHIN, process.wait()).await?.map(drop)
    }
}

/// Returns the names in a file of sinks.
pub(super) fn names(file: &str) -> serde_json::Result<Vec<String>> {
    #[derive(Deserialize)]
    struct Sink {
        name: String,
    }
    let sinks: Vec<Sink> = serde_json::from_str(file)?;
    Ok(sinks.into_iter().map(|sink| sink.name).collect())
}

/// How a sink has caught up after an outage.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct CatchUp {
    /// The name of the sink.
    pub sink: String,
    /// Messages a second before the outage.
    pub live_per_s: f64,
    /// Messages a second from the end of the outage until the sink had caught up. The time includes
    /// the nodes' pause after their last error.
    pub per_s: f64,
    /// That time, in seconds. `None` if the sink was still behind at the end of the run.
    pub took_s: Option<f64>,
}

impl CatchUp {
    /// Computes the figures of an outage. Its times are in milliseconds of the run.
    pub(super) fn of(sink: &str, outage: &Range<u64>, seconds: &[Second]) -> Self {
        let readings =
            || seconds.iter().filter_map(|second| Some((second.at_ms, *second.sinks.get(sink)?)));
        let per_s = |from_ms: u64, to_ms: u64| {
            let within = readings().filter(|(at_ms, _)| from_ms < *at_ms && *at_ms <= to_ms);
            let messages: f64 = within.map(|(_, reading)| reading.messages).sum();
            messages * 1_000.0 / to_ms.saturating_sub(from_ms).max(1) as f64
        };
        // One reading is not enough, because it may lack the node that is behind.
        let after: Vec<_> = readings().filter(|(at_ms, _)| *at_ms > outage.end).collect();
        let is_live = |(_, reading): &(u64, SinkSecond)| reading.lag_s <= CAUGHT_UP_LAG_S;
        let caught_up = after.windows(5).find(|five| five.iter().all(is_live));
        let caught_up_ms = caught_up.map(|five| five[0].0);
        let end_ms = after.last().map_or(outage.end, |(at_ms, _)| *at_ms);
        Self {
            sink: sink.to_owned(),
            live_per_s: per_s(outage.start.saturating_sub(LIVE_MS), outage.start),
            per_s: per_s(outage.end, caught_up_ms.unwrap_or(end_ms)),
            took_s: caught_up_ms.map(|at_ms| (at_ms - outage.end) as f64 / 1_000.0),
        }
    }
}

impl fmt::Display for CatchUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { sink, live_per_s, per_s, took_s } = self;
        let times = per_s / live_per_s.max(1.0);
        write!(f, "sink {sink}: {live_per_s:.0} events/s before the outage, ")?;
        write!(f, "{per_s:.0} after it ({times:.1} times); ")?;
        match took_s {
            Some(took_s) => write!(f, "it caught up in {took_s:.0} s"),
            None => write!(f, "it did NOT catch up, try a longer --recover"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 10 messages a second, none from 30 to 90 s, and then 110 a second until there is no lag.
    fn seconds(last_s: u32) -> Vec<Second> {
        let second = |at_s: u32| {
            let (messages, lag_s) = match at_s {
                31..=90 => (0.0, f64::from(at_s - 30)),
                // The node that is behind does not answer.
                93 => (110.0, 0.0),
                91..=96 => (110.0, f64::from(96 - at_s) * 10.0),
                _ => (10.0, 0.1),
            };
            let sinks = [("bus".to_owned(), SinkSecond { messages, lag_s })].into();
            Second { at_ms: u64::from(at_s) * 1_000, sinks, ..Second::default() }
        };
        (1..=last_s).map(second).collect()
    }

    #[test]
    fn a_sink_has_caught_up_when_its_lag_stays_small() {
        let of = |last_s| CatchUp::of("bus", &(30_000..90_000), &seconds(last_s)).to_string();
        let rates = "sink bus: 10 events/s before the outage, 110 after it (11.0 times)";
        assert_eq!(of(120), format!("{rates}; it caught up in 6 s"));
        assert_eq!(of(95), format!("{rates}; it did NOT catch up, try a longer --recover"));
    }
}
