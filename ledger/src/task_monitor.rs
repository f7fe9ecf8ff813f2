//! What happens when a long task of a node panics. Without this, the node would seem healthy and do
//! only a part of its work.
//!
//! A task that works on stored records starts again: [`restart_on_panic`]. If one record makes it
//! panic, that must not stop one node after the other. A task that can't start again, such as a
//! listener, is reported to a [`TaskMonitor`]. The node then stops, and the rest of the cluster
//! goes on.

use futures_util::FutureExt;
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use tokio::sync::watch;

/// The pause before a task starts again.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// Runs a task until it returns. After a panic, logs an error with the name of the task and starts
/// it again.
pub async fn restart_on_panic<F: Future<Output = ()>>(name: &'static str, start: impl Fn() -> F) {
    loop {
        let task = AssertUnwindSafe(start());
        if task.catch_unwind().await.is_ok() {
            return;
        }
        tracing::error!(task = name, "background task panicked, restarting it");
        tokio::time::sleep(RESTART_DELAY).await;
    }
}

/// Watches the long tasks of a node. Clones report to the same place.
#[derive(Debug, Clone, Default)]
pub struct TaskMonitor(watch::Sender<Option<&'static str>>);

impl TaskMonitor {
    /// Returns a task that must run until it is aborted. It is reported if it panics or returns.
    pub fn must_run<F>(&self, name: &'static str, task: F) -> impl Future<Output = ()> + use<F>
    where
        F: Future<Output = ()>,
    {
        self.spawn_monitored(name, task, false)
    }

    /// Returns a task that may return. It is reported if it panics.
    pub fn must_not_panic<F>(
        &self,
        name: &'static str,
        task: F,
    ) -> impl Future<Output = ()> + use<F>
    where
        F: Future<Output = ()>,
    {
        self.spawn_monitored(name, task, true)
    }

    fn spawn_monitored<F>(
        &self,
        name: &'static str,
        task: F,
        may_return: bool,
    ) -> impl Future<Output = ()> + use<F>
    where
        F: Future<Output = ()>,
    {
        let reports = self.0.clone();
        // What the task shares with others may be damaged, so the node has to stop.
        AssertUnwindSafe(task).catch_unwind().map(move |ended| {
            if ended.is_err() || !may_return {
                reports.send_replace(Some(name));
            }
        })
    }

    /// Waits for a report, and returns the name of the task.
    pub async fn failed(&self) -> &'static str {
        let mut reports = self.0.subscribe();
        let report = reports.wait_for(Option::is_some).await.ok().and_then(|name| *name);
        match report {
            Some(name) => name,
            None => std::future::pending().await, // `self` keeps the channel open
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::future::pending;
    use tokio::task::JoinSet;

    #[tokio::test(start_paused = true)]
    async fn a_task_that_panics_starts_again() {
        let starts = Cell::new(0);
        let start = || {
            starts.set(starts.get() + 1);
            let panics = starts.get() < 3;
            async move { assert!(!panics, "for this test") }
        };
        restart_on_panic("sweep", start).await;
        assert_eq!(starts.get(), 3);
    }

    #[tokio::test]
    async fn a_task_that_ends_by_itself_is_reported_by_name() {
        let panics = TaskMonitor::default();
        tokio::spawn(panics.must_not_panic("start", async { panic!("for this test") }));
        assert_eq!(panics.failed().await, "start");
        let returns = TaskMonitor::default();
        tokio::spawn(returns.must_run("sweep", async {}));
        assert_eq!(returns.failed().await, "sweep");
    }

    #[tokio::test]
    async fn a_task_that_ends_with_its_node_is_not_reported() {
        let monitor = TaskMonitor::default();
        let mut tasks = JoinSet::new();
        tasks.spawn(monitor.must_not_panic("start", async {}));
        assert!(tasks.join_next().await.is_some_and(|ended| ended.is_ok()));
        tasks.spawn(monitor.must_run("sweep", pending()));
        tokio::task::yield_now().await;
        tasks.shutdown().await;
        assert_eq!(monitor.failed().now_or_never(), None);
    }
}
