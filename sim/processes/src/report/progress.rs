//! Shows the progress of a run on stderr: a bar on a terminal, and otherwise (in a log, or a pipe)
//! a line every few seconds. So a run of minutes is never silent.

use api::Addresses;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use sim_harness::clients::client::Client;
use sim_harness::clients::counters::{ClientCounters, Counter};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How often the progress is updated.
const REFRESH_INTERVAL: Duration = Duration::from_millis(500);
/// Without a terminal, one line is printed for this many updates.
const UPDATES_PER_LOG_LINE: u32 = 10;
/// How long to wait for a node's member list. Without a response, the last number of members is
/// shown.
const MEMBERS_TIMEOUT: Duration = Duration::from_millis(300);

/// The progress display.
#[derive(Debug)]
pub(crate) struct Progress {
    bar: ProgressBar,
    counters: Arc<ClientCounters>,
    client: Client,
    nodes: usize,
    alive: usize,
}

impl Progress {
    /// Creates the display. `riders` is `None` for a city that stays open until it is closed.
    pub(crate) fn new(
        riders: Option<u64>,
        counters: Arc<ClientCounters>,
        client: Client,
        nodes: usize,
    ) -> Self {
        let bar = ProgressBar::with_draw_target(riders, ProgressDrawTarget::stderr());
        let template = "{elapsed_precise} [{bar:40}] {pos}/{len} riders done\n{wide_msg}";
        // The template is a valid constant. Without the style, the bar would work as well.
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style.progress_chars("=> "));
        }
        Self { bar, counters, client, nodes, alive: nodes }
    }

    /// Returns a handle for printing messages while the display is active.
    pub(crate) fn printer(&self) -> Printer {
        Printer(self.bar.clone())
    }

    /// Updates the display until it is dropped.
    pub(crate) async fn show(&mut self) -> ! {
        let mut ticks = tokio::time::interval(REFRESH_INTERVAL);
        let mut round = 0u32;
        loop {
            ticks.tick().await;
            round = round.wrapping_add(1);
            self.probe_members(round as usize % self.nodes).await;
            let message = self.message();
            self.bar.set_position(self.counters.ended.get());
            self.bar.set_message(message.clone());
            if self.bar.is_hidden() && round.is_multiple_of(UPDATES_PER_LOG_LINE) {
                print_status(&format!("{} ended | {message}", self.counters.ended.get()));
            }
        }
    }

    async fn probe_members(&mut self, node: usize) {
        let response = timeout(MEMBERS_TIMEOUT, self.client.get_text(node, "/v1/cluster")).await;
        if let Ok(Ok(text)) = response
            && let Ok(cluster) = serde_json::from_str::<Addresses>(&text)
        {
            self.alive = cluster.members.len();
        }
    }

    fn message(&self) -> String {
        let counters = &self.counters;
        let per_node = &counters.taken;
        let total: u64 = per_node.iter().map(Counter::get).sum::<u64>().max(1);
        let share = |count: &Counter| format!("{}", count.get() * 100 / total);
        let load: Vec<String> = per_node.iter().map(share).collect();
        format!(
            "booked {} assigned {} on trip {} completed {} | RETRY {} | alive {}/{} | load % {}",
            counters.booked.get(),
            counters.assigned.get(),
            counters.on_trip.get(),
            counters.completed.get(),
            counters.retries.get(),
            self.alive,
            self.nodes,
            load.join("/"),
        )
    }

    /// Removes the display, so that the report can be printed.
    pub(crate) fn clear(&self) {
        self.bar.finish_and_clear();
    }
}

/// Prints single messages above the bar.
#[derive(Debug)]
pub(crate) struct Printer(pub(crate) ProgressBar);

impl Printer {
    pub(crate) fn print_status(&self, sentence: &str) {
        if self.0.is_hidden() {
            print_status(sentence);
        } else {
            self.0.println(sentence);
        }
    }
}

/// Prints a line to stderr. Ignores errors, because such messages are not essential.
pub(crate) fn print_status(line: &str) {
    roads::print_message(line);
}
