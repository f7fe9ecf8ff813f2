//! The relay of the transactional outbox. For each partition that this node leads, a task sends the
//! logged events to the sinks, such as Kafka or a webhook.

use super::Sinks;
use super::delivery::{DeliveryDeps, ProgressTable, SinkLimiter, failing_sinks};
use super::feed::Feed;
use super::partition::Partition;
use arc_swap::ArcSwap;
use connectors::events::ConfiguredSink;
use domain::policy::tenants::Tenants;
use domain::seeded_bugs::SeededBugs;
use ledger::{Ledger as _, Replicated, Term, restart_on_panic};
use parking_lot::Mutex;
use proto::GroupId;
use proto::units::Clock;
use services::telemetry::metrics::{Metrics, SinkLabel, SinkLabels};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

/// A task that ends when this is dropped.
struct AbortOnDrop(JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Runs this node's event delivery tasks, and tracks their progress.
pub(crate) struct Outbox {
    sinks: Arc<Sinks>,
    tenants: Arc<ArcSwap<Tenants>>,
    ledger: Replicated,
    clock: Arc<dyn Clock>,
    metrics: Arc<Metrics>,
    seeded_bugs: SeededBugs,
    progresses: ProgressTable,
    /// The sinks that currently have a lag gauge.
    sinks_with_gauge: Mutex<BTreeSet<String>>,
}

impl fmt::Debug for Outbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox").field("sinks", &self.sinks).finish_non_exhaustive()
    }
}

impl Outbox {
    pub(crate) fn new(
        sinks: Arc<Sinks>,
        tenants: Arc<ArcSwap<Tenants>>,
        ledger: Replicated,
        clock: Arc<dyn Clock>,
        metrics: Arc<Metrics>,
        seeded_bugs: SeededBugs,
    ) -> Self {
        let progresses = ProgressTable::default();
        Self {
            sinks,
            tenants,
            ledger,
            clock,
            metrics,
            seeded_bugs,
            progresses,
            sinks_with_gauge: Mutex::default(),
        }
    }

    /// Starts and stops delivery tasks as this node gains and loses partitions, and as the sinks
    /// change.
    pub(crate) async fn run(self: Arc<Self>) {
        let partitions = self.ledger.partitions();
        let groups: Vec<GroupId> = partitions.groups().collect();
        let clock = Arc::clone(&self.clock);
        let metrics = Arc::clone(&self.metrics);
        let deps = DeliveryDeps {
            sinks: Arc::clone(&self.sinks),
            tenants: Arc::clone(&self.tenants),
            feed: Feed::new(partitions),
            ledger: self.ledger.clone(),
            clock,
            metrics,
            seeded_bugs: self.seeded_bugs,
            progresses: self.progresses(),
        };
        let mut leadership = self.ledger.leadership();
        let mut sinks = self.sinks.watch();
        let mut targets = with_limiters(&sinks.borrow_and_update());
        let mut running: BTreeMap<GroupId, (Term, AbortOnDrop)> = BTreeMap::new();
        loop {
            let led = leadership.borrow_and_update().clone();
            running.retain(|group, (term, _)| led.get(group) == Some(term));
            for group in groups.iter().filter(|_| !targets.is_empty()) {
                if let Some(term) = led.get(group)
                    && !running.contains_key(group)
                {
                    let delivering = deliver(deps.clone(), *group, targets.clone());
                    running.insert(*group, (*term, AbortOnDrop(tokio::spawn(delivering))));
                }
            }
            tokio::select! {
                changed = leadership.changed() => {
                    if changed.is_err() {
                        return;
                    }
                }
                changed = sinks.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    targets = with_limiters(&sinks.borrow_and_update());
                    running.clear();
                }
            }
        }
    }

    pub(crate) fn progresses(&self) -> ProgressTable {
        Arc::clone(&self.progresses)
    }

    /// Returns the sinks to which this node cannot deliver, each with the reason.
    pub(crate) fn failing_sinks(&self) -> BTreeMap<String, String> {
        failing_sinks(&self.progresses)
    }

    /// Sets the lag of each sink: the age of its oldest undelivered event.
    pub(crate) fn update_lag_metrics(&self) {
        let now = self.clock.wall();
        let names = self.sinks.names().into_iter().map(|name| (name, 0));
        let mut lags: BTreeMap<String, u64> = names.collect();
        let progresses = self.progresses.lock();
        for ((_, sink), progress) in &*progresses {
            if let Some(lag_ms) = lags.get_mut(sink) {
                *lag_ms = progress.lag_ms(now).max(*lag_ms);
            }
        }
        drop(progresses);
        let mut sinks_with_gauge = self.sinks_with_gauge.lock();
        set_lags(&self.metrics, &mut sinks_with_gauge, lags);
    }
}

/// Returns the task that sends the events of a partition.
fn deliver(
    deps: DeliveryDeps,
    group: GroupId,
    targets: Vec<(ConfiguredSink, Arc<SinkLimiter>)>,
) -> impl Future<Output = ()> {
    let start = move || Partition::new(deps.clone(), group, targets.clone()).run();
    restart_on_panic("events of a partition", start)
}

/// Sets each sink's lag gauge from `lags`, which is in milliseconds. Deletes the gauges of removed
/// sinks, whose alerts would otherwise fire forever.
fn set_lags(
    metrics: &Metrics,
    sinks_with_gauge: &mut BTreeSet<String>,
    lags: BTreeMap<String, u64>,
) {
    let seconds = &metrics.sink_lag_seconds;
    let names = lags.keys().cloned().collect();
    for sink in std::mem::replace(sinks_with_gauge, names) {
        if !lags.contains_key(&sink) {
            seconds.remove(&SinkLabel { sink });
        }
    }
    for (sink, lag_ms) in lags {
        // Create the counters at zero, or Prometheus would miss their first increase.
        for outcome in ["dead_letter", "lost"] {
            let labels = SinkLabels { sink: sink.clone(), outcome };
            drop(metrics.sink_messages.get_or_create(&labels));
        }
        let lag_s = Duration::from_millis(lag_ms).as_secs_f64();
        seconds.get_or_create(&SinkLabel { sink }).set(lag_s);
    }
}

/// Pairs each sink with a limiter of concurrent deliveries, which all partitions share.
fn with_limiters(targets: &Arc<Vec<ConfiguredSink>>) -> Vec<(ConfiguredSink, Arc<SinkLimiter>)> {
    targets.iter().map(|target| (target.clone(), Arc::default())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removing_a_sink_deletes_its_lag_gauge() {
        let metrics = Metrics::default();
        let mut sinks_with_gauge = BTreeSet::new();
        let mut set = |sinks: &[&str]| {
            let lags = sinks.iter().map(|sink| ((*sink).to_owned(), 1_500)).collect();
            set_lags(&metrics, &mut sinks_with_gauge, lags);
            metrics.text()
        };
        let lag = |sink: &str| format!(r#"hansom_sink_lag_seconds{{sink="{sink}"}} 1.5"#);
        let both = set(&["bus", "hook"]);
        assert!(both.contains(&lag("bus")) && both.contains(&lag("hook")), "{both}");
        let one = set(&["bus"]);
        assert!(one.contains(&lag("bus")) && !one.contains(r#"lag_seconds{sink="hook""#), "{one}");
    }

    #[test]
    fn counters_of_undelivered_events_start_at_zero() {
        let metrics = Metrics::default();
        set_lags(&metrics, &mut BTreeSet::new(), BTreeMap::from([("bus".to_owned(), 0)]));
        let text = metrics.text();
        for outcome in ["dead_letter", "lost"] {
            let line = format!(r#"hansom_sink_messages_total{{sink="bus",outcome="{outcome}"}} 0"#);
            assert!(text.lines().any(|it| it == line), "no `{line}` in\n{text}");
        }
    }
}
