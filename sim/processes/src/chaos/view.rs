//! Shows the progress of a run on stderr: a time bar on a terminal, and otherwise a line every few
//! seconds.

use super::fault_runner::RunState;
use crate::report::progress::{Printer, print_status};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use sim_harness::clients::counters::ClientCounters;
use std::time::Duration;

/// How often the progress is updated, and how many updates there are for each line without a
/// terminal.
const REFRESH_INTERVAL: Duration = Duration::from_millis(500);
const UPDATES_PER_LOG_LINE: u32 = 20;

/// The progress display.
#[derive(Debug)]
pub(super) struct ProgressView(ProgressBar);

impl ProgressView {
    /// Creates a bar for a run of this many milliseconds.
    pub(super) fn new(ends_ms: u64) -> Self {
        let bar = ProgressBar::with_draw_target(Some(ends_ms), ProgressDrawTarget::stderr());
        let template = "{elapsed_precise} [{bar:40}] {percent} %\n{wide_msg}";
        // The template is a valid constant. Without the style, the bar would work as well.
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style.progress_chars("=> "));
        }
        Self(bar)
    }

    /// Returns a handle for printing messages above the bar.
    pub(super) fn printer(&self) -> Printer {
        Printer(self.0.clone())
    }

    /// Updates the display until it is dropped.
    pub(super) async fn show(&self, board: &RunState, counters: &ClientCounters) -> ! {
        let mut round = 0u32;
        let mut before = counters.settled.get();
        loop {
            tokio::time::sleep(REFRESH_INTERVAL).await;
            round = round.wrapping_add(1);
            let settled = counters.settled.get();
            let per_s = (settled - before) as f64 / REFRESH_INTERVAL.as_secs_f64();
            before = settled;
            let message = format!(
                "{} faults, now {} | {per_s:.0} requests/s, {settled} total | \
                 late {} | on trip {}, completed {}",
                board.faults(),
                board.active_faults(),
                counters.late.get(),
                counters.on_trip.get(),
                counters.completed.get(),
            );
            self.0.set_position(board.ms().min(board.ends_ms()));
            self.0.set_message(message.clone());
            if self.0.is_hidden() && round.is_multiple_of(UPDATES_PER_LOG_LINE) {
                print_status(&format!("{:.0} s | {message}", board.ms() as f64 / 1000.0));
            }
        }
    }

    /// Removes the display, so that the report can be printed.
    pub(super) fn clear(&self) {
        self.0.finish_and_clear();
    }
}
