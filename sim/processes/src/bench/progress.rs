//! Shows progress: a bar on a terminal, and otherwise a line at the start of each step. So no
//! minute is without output.

use crate::report::progress::print_status;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::sync::Arc;
use std::time::Duration;

/// How often a time bar is updated.
const REFRESH_INTERVAL: Duration = Duration::from_millis(200);

/// A progress bar. It disappears when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct StepProgress(Arc<Bar>);

#[derive(Debug)]
struct Bar(ProgressBar);

impl Drop for Bar {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

impl StepProgress {
    /// Creates a bar for this many steps.
    pub fn new(steps: u64, what: &str) -> Self {
        let bar = ProgressBar::with_draw_target(Some(steps), ProgressDrawTarget::stderr());
        // The template is a valid constant. Without the style, the bar would work as well.
        if let Ok(style) =
            ProgressStyle::with_template("{elapsed_precise} [{bar:40}] {pos}/{len} {msg}")
        {
            bar.set_style(style.progress_chars("=> "));
        }
        bar.set_message(what.to_owned());
        if bar.is_hidden() {
            print_status(what);
        }
        Self(Arc::new(Bar(bar)))
    }

    /// Advances by one step.
    pub fn inc(&self) {
        self.0.0.inc(1);
    }
}

/// Waits for a duration, and shows a time bar.
pub(super) async fn wait(duration: Duration, what: &str) {
    let ticks =
        u64::try_from(duration.as_millis() / REFRESH_INTERVAL.as_millis()).unwrap_or(u64::MAX);
    let steps = StepProgress::new(ticks.max(1), what);
    let showing = async {
        loop {
            tokio::time::sleep(REFRESH_INTERVAL).await;
            steps.inc();
        }
    };
    // The timeout is expected: it ends the wait.
    let _over = tokio::time::timeout(duration, showing).await;
}
