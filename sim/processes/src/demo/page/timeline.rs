//! The events of a run for `GET /demo/events`: what was done to the nodes, how long their
//! partitions did not respond, the progress of the riders, and the final table. A tab that opens
//! late gets all earlier events first.
//!
//! Each event has `event: NAME` and a line of JSON. All times are in milliseconds since 1970.

use crate::nodes::takeover::FirstSuccess;
use crate::report::Report;
use axum::response::sse::{self, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::stream;
use parking_lot::Mutex;
use proto::units::Clock;
use serde::Serialize;
use sim_harness::clients::counters::ClientCounters;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// How often the progress of the riders is recorded.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of events of progress. If there are more, every second one is removed.
const PROGRESS_MAX: usize = 600;
/// Maximum number of events in all, of some 150 bytes each. A kill causes some thirty. Beyond this,
/// the oldest ones after `start` are removed.
const EVENTS_MAX: usize = 20_000;
/// Interval of comments while nothing happens, so that a closed tab is noticed.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// How long to wait at the end until all tabs have the last event.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the last bytes may take from this process to the system.
const FLUSH_DELAY: Duration = Duration::from_millis(50);

/// What happened to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(in crate::demo) enum FaultKind {
    /// It was killed with SIGKILL.
    Killed,
    /// It was started again on its disk.
    Restarted,
    /// It was killed, and its disk was deleted.
    DiskLost,
    /// It took the place of a node that lost its disk.
    Replaced,
    /// It serves clients.
    Ready,
    /// All partitions have all their replicas again.
    CaughtUp,
}

/// The data of an event.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum EventData<'a> {
    Start {
        started_at_ms: u64,
        speed: f64,
        nodes: &'a [String],
        /// The nodes of each region, from region 1 on.
        regions: &'a [Vec<String>],
        text: &'a str,
    },
    /// The unchecked phase for visitors begins. Later events belong to it.
    Visit {
        started_at_ms: u64,
        speed: f64,
        nodes: &'a [String],
        text: &'a str,
    },
    Fault {
        at_ms: u64,
        kind: FaultKind,
        node: &'a str,
        text: &'a str,
    },
    Failover {
        at_ms: u64,
        partition: u16,
        node: &'a str,
        gap_ms: u64,
    },
    Progress {
        at_ms: u64,
        booked: u64,
        assigned: u64,
        on_trip: u64,
        completed: u64,
        of: u64,
    },
    End {
        at_ms: u64,
        green: bool,
        verdict: String,
        rows: Vec<[String; 2]>,
        /// When the process exits, unless it stays.
        exits_at_ms: u64,
    },
    /// All partitions of the last lost node respond again.
    Recovered {
        gap_ms: u64,
    },
    /// The demo will stay after its report.
    Stay,
    /// The visitor may kill a node, until the next fault.
    Killable,
}

impl EventData<'_> {
    const fn name(&self) -> &'static str {
        match self {
            Self::Start { .. } => "start",
            Self::Fault { .. } => "fault",
            Self::Failover { .. } => "failover",
            Self::Progress { .. } => PROGRESS,
            Self::End { .. } => END,
            Self::Visit { .. } => "visit",
            Self::Recovered { .. } => "recovered",
            Self::Stay => "stay",
            Self::Killable => "killable",
        }
    }
}

const PROGRESS: &str = "progress";
const END: &str = "end";

/// An event as it is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Event {
    name: &'static str,
    data: Arc<str>,
}

/// The events of a run, by number.
#[derive(Debug, Default)]
struct Events {
    all: BTreeMap<u64, Event>,
    next: u64,
    progress: usize,
}

impl Events {
    /// Adds an event. Removes others if there are too many.
    fn add(&mut self, event: Event) {
        self.progress += usize::from(event.name == PROGRESS);
        self.all.insert(self.next, event);
        self.next += 1;
        if self.progress > PROGRESS_MAX {
            let mut odd = false;
            self.all.retain(|_, event| {
                odd ^= event.name == PROGRESS;
                event.name != PROGRESS || odd
            });
            self.progress = self.all.values().filter(|event| event.name == PROGRESS).count();
        }
        if self.all.len() > EVENTS_MAX
            && let Some(second) = self.all.keys().nth(1).copied()
            && let Some(removed) = self.all.remove(&second)
        {
            self.progress -= usize::from(removed.name == PROGRESS);
        }
    }

    /// Returns the first event from this number on, and its number.
    fn first_from(&self, number: u64) -> Option<(u64, Event)> {
        self.all.range(number..).next().map(|(number, event)| (*number, event.clone()))
    }
}

/// The events of a run, which all tabs share.
#[derive(Debug)]
pub(in crate::demo) struct Timeline {
    clock: Arc<dyn Clock>,
    events: Mutex<Events>,
    /// The number of events so far.
    added: watch::Sender<u64>,
    /// The number of open tabs that have not got the last event.
    waiting: watch::Sender<usize>,
    was_open: AtomicBool,
    stays: watch::Sender<bool>,
}

impl Timeline {
    pub(in crate::demo) fn new(clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self {
            clock,
            events: Mutex::default(),
            added: watch::Sender::default(),
            waiting: watch::Sender::default(),
            was_open: AtomicBool::new(false),
            stays: watch::Sender::default(),
        })
    }

    fn now_ms(&self) -> u64 {
        self.clock.wall().0
    }

    fn add(&self, data: &EventData<'_>) {
        // Numbers and texts can always be written as JSON.
        let Ok(text) = serde_json::to_string(data) else { return };
        let mut events = self.events.lock();
        events.add(Event { name: data.name(), data: text.into() });
        self.added.send_replace(events.next);
    }

    /// The nodes are being started. `regions` has those of each region, from region 1 on.
    pub(in crate::demo) fn start(&self, speed: f64, regions: &[Vec<String>], text: &str) {
        let nodes = &regions.concat();
        self.add(&EventData::Start { started_at_ms: self.now_ms(), speed, nodes, regions, text });
    }

    /// Something was done to a node, or it has recovered.
    pub(in crate::demo) fn fault(&self, kind: FaultKind, node: &str, text: &str) {
        self.add(&EventData::Fault { at_ms: self.now_ms(), kind, node, text });
    }

    /// A partition of a lost node responds again. One that does not respond has no event.
    pub(in crate::demo) fn failover(&self, node: &str, first: &FirstSuccess) {
        if let FirstSuccess { group: partition, after_ms: Some(gap_ms) } = *first {
            self.add(&EventData::Failover { at_ms: self.now_ms(), partition, node, gap_ms });
        }
    }

    /// Records the progress of the riders until it is dropped. `of` is the number of planned
    /// bookings, if they are planned.
    pub(in crate::demo) async fn follow(&self, counters: &ClientCounters, of: Option<u64>) -> ! {
        let mut ticks = tokio::time::interval(PROGRESS_INTERVAL);
        loop {
            ticks.tick().await;
            self.progress(counters, of);
        }
    }

    /// Records the progress of the riders once.
    pub(in crate::demo) fn progress(&self, counters: &ClientCounters, of: Option<u64>) {
        let ClientCounters { booked, assigned, on_trip, completed, rides, .. } = counters;
        self.add(&EventData::Progress {
            at_ms: self.now_ms(),
            booked: booked.get(),
            assigned: assigned.get(),
            on_trip: on_trip.get(),
            completed: completed.get(),
            of: of.unwrap_or_else(|| rides.get()),
        });
    }

    /// The run has ended with this report. The process waits for `offer` whether it should stay.
    pub(in crate::demo) fn end(&self, report: &Report, offer: Duration) {
        let at_ms = self.now_ms();
        let verdict = report.verdict();
        self.add(&EventData::End {
            at_ms,
            green: report.green,
            verdict,
            rows: report.rows(),
            exits_at_ms: at_ms + u64::try_from(offer.as_millis()).unwrap_or(0),
        });
    }

    /// The last partition of a lost node responds again, `gap_ms` after the loss.
    pub(in crate::demo) fn recovered(&self, gap_ms: u64) {
        self.add(&EventData::Recovered { gap_ms });
    }

    /// The visitor has asked the demo to stay after its report.
    pub(in crate::demo) fn stay(&self) {
        if !self.stays.send_replace(true) {
            self.add(&EventData::Stay);
        }
    }

    /// Returns a receiver that says whether [`Self::stay`] was called.
    pub(in crate::demo) fn stays(&self) -> watch::Receiver<bool> {
        self.stays.subscribe()
    }

    /// The city is open for visitors.
    pub(in crate::demo) fn visit(&self, speed: f64, nodes: &[String], text: &str) {
        self.add(&EventData::Visit { started_at_ms: self.now_ms(), speed, nodes, text });
    }

    pub(super) fn killable(&self) {
        self.add(&EventData::Killable);
    }

    /// Waits until all open tabs have the last event, but at most two seconds.
    pub(in crate::demo) async fn wait_delivered(&self) {
        let mut waiting = self.waiting.subscribe();
        if *waiting.borrow() == 0 {
            return;
        }
        if timeout(DELIVERY_TIMEOUT, waiting.wait_for(|tabs| *tabs == 0)).await.is_ok() {
            tokio::time::sleep(FLUSH_DELAY).await;
        }
    }

    /// Returns true if a browser has shown the page.
    pub(in crate::demo) fn was_open(&self) -> bool {
        self.was_open.load(Ordering::Relaxed)
    }
}

/// Counts a tab until it has the last event, or is closed.
struct PendingTabGuard(Arc<Timeline>);

impl PendingTabGuard {
    fn new(timeline: &Arc<Timeline>) -> Self {
        timeline.was_open.store(true, Ordering::Relaxed);
        timeline.waiting.send_modify(|tabs| *tabs += 1);
        Self(Arc::clone(timeline))
    }
}

impl Drop for PendingTabGuard {
    fn drop(&mut self) {
        self.0.waiting.send_modify(|tabs| *tabs -= 1);
    }
}

/// An open tab.
struct Tab {
    timeline: Arc<Timeline>,
    added: watch::Receiver<u64>,
    /// The number of the next event.
    next: u64,
    /// The last event has left this stream.
    has_end: bool,
    awaits_end: Option<PendingTabGuard>,
}

impl Tab {
    fn new(timeline: &Arc<Timeline>) -> Self {
        Self {
            timeline: Arc::clone(timeline),
            added: timeline.added.subscribe(),
            next: 0,
            has_end: false,
            awaits_end: Some(PendingTabGuard::new(timeline)),
        }
    }

    /// Returns the next event. The stream never ends by itself, because browsers would open it
    /// again.
    async fn next(mut self) -> Option<(Result<sse::Event, !>, Self)> {
        loop {
            if self.has_end {
                // The connection polls for more only after it has taken the last event.
                self.awaits_end = None;
            }
            let found = self.timeline.events.lock().first_from(self.next);
            if let Some((number, Event { name, data })) = found {
                self.next = number + 1;
                self.has_end = name == END;
                return Some((Ok(sse::Event::default().event(name).data(&*data)), self));
            }
            self.added.changed().await.ok()?;
        }
    }
}

/// Returns all events so far, and then each new one.
pub(super) fn events(timeline: &Arc<Timeline>) -> Response {
    let events = Sse::new(stream::unfold(Tab::new(timeline), Tab::next));
    events.keep_alive(KeepAlive::new().interval(KEEP_ALIVE_INTERVAL)).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;

    #[tokio::test]
    async fn the_process_waits_until_each_open_tab_has_the_last_event() {
        let timeline = Timeline::new(Arc::new(SystemClock::new()));
        assert!(!timeline.was_open());
        timeline.wait_delivered().await; // at once, without a tab
        let tab = Tab::new(&timeline);
        let end = EventData::End {
            at_ms: 1,
            green: true,
            verdict: "GREEN".into(),
            rows: vec![],
            exits_at_ms: 1,
        };
        timeline.add(&end);
        let (_event, tab) = tab.next().await.unwrap();
        assert_eq!(*timeline.waiting.borrow(), 1, "the event may still be in this process");
        tokio::select! {
            _another = tab.next() => panic!("there is no event after the last one"),
            () = timeline.wait_delivered() => {}
        }
        assert!(timeline.was_open());
        // A tab that was closed is not waited for.
        drop(Tab::new(&timeline));
        assert_eq!(*timeline.waiting.borrow(), 0);
    }

    fn event(name: &'static str, data: &str) -> Event {
        Event { name, data: data.into() }
    }

    #[test]
    fn progress_is_thinned_out_and_nothing_else_is() {
        let mut events = Events::default();
        events.add(event("start", "{}"));
        for number in 0..2 * PROGRESS_MAX {
            events.add(event(PROGRESS, &number.to_string()));
            if number % 100 == 0 {
                events.add(event("fault", &number.to_string()));
            }
        }
        let count = |name| events.all.values().filter(|event| event.name == name).count();
        assert!((PROGRESS_MAX / 2..=PROGRESS_MAX).contains(&count(PROGRESS)));
        assert_eq!((count("start"), count("fault")), (1, 12));
        assert_eq!(count(PROGRESS), events.progress);
        // A tab that has seen the first events continues with the next one that is left.
        let (number, next) = events.first_from(2).unwrap();
        assert!(number >= 2 && next.name != "start");
    }

    #[test]
    fn of_too_many_events_the_oldest_after_the_first_are_removed() {
        let mut events = Events::default();
        events.add(event("start", "{}"));
        for number in 0..=EVENTS_MAX {
            events.add(event("failover", &number.to_string()));
        }
        assert_eq!(events.all.len(), EVENTS_MAX);
        assert_eq!(events.first_from(0), Some((0, event("start", "{}"))));
        assert_eq!(events.first_from(1), Some((3, event("failover", "2"))));
    }

    #[test]
    fn the_data_are_those_of_the_contract() {
        let json = |data: EventData<'_>| (data.name(), serde_json::to_value(data).unwrap());
        let regions = [vec!["n1".to_owned()], vec!["n2".to_owned()]];
        let nodes = &regions.concat();
        let start = EventData::Start {
            started_at_ms: 5,
            speed: 40.0,
            nodes,
            regions: &regions,
            text: "a town",
        };
        let expected = serde_json::json!({
            "started_at_ms": 5, "speed": 40.0, "nodes": ["n1", "n2"], "regions": [["n1"], ["n2"]],
            "text": "a town",
        });
        assert_eq!(json(start), ("start", expected));
        let fault =
            EventData::Fault { at_ms: 6, kind: FaultKind::DiskLost, node: "n1", text: "lost" };
        let expected =
            serde_json::json!({ "at_ms": 6, "kind": "DISK_LOST", "node": "n1", "text": "lost" });
        assert_eq!(json(fault), ("fault", expected));
        let failover = EventData::Failover { at_ms: 7, partition: 9, node: "n1", gap_ms: 830 };
        let expected =
            serde_json::json!({ "at_ms": 7, "partition": 9, "node": "n1", "gap_ms": 830 });
        assert_eq!(json(failover), ("failover", expected));
    }
}
