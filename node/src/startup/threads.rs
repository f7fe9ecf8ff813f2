//! The threads of a node.
//!
//! | name | number | work |
//! |---|---|---|
//! | `work` | `--threads` | clients, calls of peers, and the actors |
//! | `urgent` | 1 | consensus and gossip, which other nodes wait for |
//! | `sos` | 2 | emergencies |
//!
//! With one task queue for everything, a burst of searches causes elections, and these cause
//! another burst. `work` and `urgent` follow the ledger's [`Pace`]. Emergencies never wait for it.

use forwarding::clock::SystemClock;
use ledger::Pace;
use parking_lot::Mutex;
use proto::units::Clock;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, ThreadId};
use std::time::Duration;
use std::{io, panic};
use tokio::runtime::{Builder, Handle, Runtime};

/// How many local tasks a thread runs before it takes one that another thread has woken, such as a
/// stored command. By default such a task waits for 31 local tasks.
const GLOBAL_QUEUE_INTERVAL: u32 = 2;
/// How often a paced thread reports how long it has waited for a core, in microseconds.
const CPU_WAIT_INTERVAL_US: u64 = 100_000;

/// Starts a runtime with a thread for each core, and without a pace.
pub fn threads(name: &str) -> io::Result<Runtime> {
    runtime_builder(name).build()
}

fn runtime_builder(name: &str) -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.thread_name(name).global_queue_interval(GLOBAL_QUEUE_INTERVAL).enable_all();
    builder
}

/// Starts threads that work in bursts while `interval` returns a pace. A thread that has nothing
/// more to do sleeps until the next burst is due. Nothing wakes it meanwhile, so other threads need
/// no system call to give it work. Then one `epoll_wait` collects all sockets that are ready.
pub(super) fn start_paced_threads(
    name: &str,
    count: NonZeroUsize,
    pace: Pace,
    interval: fn(&Pace) -> Duration,
) -> io::Result<Runtime> {
    let clock = SystemClock::new();
    let burst_began_us = AtomicU64::new(0);
    let cpu_waits = CpuWaits { pool_size: count.get() as u64, samples: Mutex::default() };
    let wait_for_next_burst = move || {
        cpu_waits.report(&pace, clock.precise_us());
        let interval = interval(&pace);
        if interval.is_zero() {
            return;
        }
        let lasted_us = clock.precise_us().saturating_sub(burst_began_us.load(Ordering::Relaxed));
        thread::sleep(interval.saturating_sub(Duration::from_micros(lasted_us)));
        burst_began_us.store(clock.precise_us(), Ordering::Relaxed);
        // A thread that finds tasks waiting does not look at its sockets, unless a task yields.
        tokio::spawn(tokio::task::yield_now());
    };
    runtime_builder(name).worker_threads(count.get()).on_thread_park(wait_for_next_burst).build()
}

/// Measures how long the threads of a pool wait for a core.
struct CpuWaits {
    pool_size: u64,
    /// The latest sample of each thread.
    samples: Mutex<Vec<CpuWaitSample>>,
}

struct CpuWaitSample {
    thread: ThreadId,
    at_us: u64,
    total_us: Option<u64>,
}

impl CpuWaits {
    /// Reports the wait of the calling thread, if that is due. All threads of the pool together
    /// count as one.
    fn report(&self, pace: &Pace, now_us: u64) {
        let thread = thread::current().id();
        let sample = || CpuWaitSample { thread, at_us: now_us, total_us: total_cpu_wait_us() };
        let Some(mut samples) = self.samples.try_lock() else { return };
        let Some(latest) = samples.iter_mut().find(|it| it.thread == thread) else {
            return samples.push(sample());
        };
        let lasted_us = now_us.saturating_sub(latest.at_us);
        if lasted_us < CPU_WAIT_INTERVAL_US {
            return;
        }
        let before = std::mem::replace(latest, sample());
        if let Some((total_us, before_us)) = latest.total_us.zip(before.total_us) {
            let waited_us = total_us.saturating_sub(before_us);
            pace.record_cpu_wait(waited_us / self.pool_size, lasted_us / self.pool_size);
        }
    }
}

/// Returns how long this thread has been in the kernel's run queue, in microseconds. `None` where
/// the kernel does not count that. See `Documentation/scheduler/sched-stats.rst` of Linux.
fn total_cpu_wait_us() -> Option<u64> {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    let waited_ns: u64 = statistics.split(' ').nth(1)?.parse().ok()?;
    (waited_ns > 0).then_some(waited_ns / 1_000)
}

/// The threads for urgent work.
#[derive(Debug)]
pub struct PriorityThreads {
    runtime: Option<Runtime>,
    pub(super) pace: Pace,
}

impl PriorityThreads {
    /// Starts a separate thread. The operating system shares the cores evenly, so that a thread
    /// which is rarely busy gets one soon.
    pub fn dedicated(pace: Pace) -> io::Result<Self> {
        Ok(Self {
            runtime: Some(start_paced_threads(
                "urgent",
                NonZeroUsize::MIN,
                pace.clone(),
                Pace::interval,
            )?),
            pace,
        })
    }

    /// Runs urgent work on the caller's runtime, because a simulation has one thread. Only the log
    /// follows the pace there. No wait for a core is measured, so the pace depends on the load
    /// alone.
    pub fn shared() -> Self {
        Self { runtime: None, pace: Pace::with_max_ms(Pace::DEFAULT_MAX_MS) }
    }

    /// Starts further threads without a pace, for work that must not wait for these. A simulation
    /// still has one.
    pub(super) fn separate_pool(&self, name: &str, count: usize) -> io::Result<Self> {
        let start = |_| runtime_builder(name).worker_threads(count).build();
        Ok(Self { runtime: self.runtime.as_ref().map(start).transpose()?, pace: Pace::default() })
    }

    /// Returns the handle of the runtime for urgent work.
    pub(super) fn handle(&self) -> Handle {
        self.runtime.as_ref().map_or_else(Handle::current, |runtime| runtime.handle().clone())
    }

    /// Runs a future on these threads. Tasks that it spawns stay there.
    pub(super) async fn run<F>(&self, work: F) -> F::Output
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let Some(runtime) = &self.runtime else { return work.await };
        let done = runtime.spawn(work).await;
        done.unwrap_or_else(|died| panic::resume_unwind(died.into_panic()))
    }
}

impl Drop for PriorityThreads {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
