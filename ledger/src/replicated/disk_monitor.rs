//! Detects a disk that is slow or hangs, as CockroachDB detects disk stalls.
//!
//! A node whose disk hangs still answers heartbeats, so it looks healthy until a second node stops
//! and nothing can be committed. An idle node would not even notice, because it writes nothing. So
//! each node sends a small *probe* through its write-ahead log, and times it. The probe waits
//! behind all earlier writes, so it also shows the age of the oldest.
//!
//! While the disk of its log is *stalled*, a node neither sends nor accepts Raft messages. The
//! other replicas then elect new leaders, as they do when its links are cut. The node does not
//! exit: a stall of shared storage would otherwise close every port for emergencies. It takes part
//! again after one probe has finished in time.

use super::journal::Journal;
use parking_lot::Mutex;
use proto::record::admin::map::DiskFault;
use proto::units::Clock;
use std::pin::pin;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// A disk is stalled when a probe has waited this long, in milliseconds.
const STALL_THRESHOLD_MS: u64 = 5_000;
/// A probe's wait is counted in steps of at most this many milliseconds. So a paused machine does
/// not look like a stall.
const TICK_MS: u64 = 100;
/// A disk is slow when this many probes in a row were.
const SLOW_PROBES: usize = 3;

/// The results of the probes through one journal.
#[derive(Debug, Default)]
pub struct DiskMonitor(Mutex<Probes>);

#[derive(Debug, Default, Clone, Copy)]
struct Probes {
    /// How long the last probes took, in milliseconds, newest first.
    finished_ms: [u64; SLOW_PROBES],
    /// How long the unfinished probe has waited, in milliseconds.
    pending_ms: u64,
}

impl Probes {
    fn latency_ms(self) -> u64 {
        self.finished_ms[0].max(self.pending_ms)
    }
}

impl DiskMonitor {
    /// The row that probes write in the journal's store.
    pub const PROBE_KEY: &[u8] = b"iprobe";

    /// Returns how long a write takes to become durable, in milliseconds. It keeps growing while
    /// the disk hangs.
    pub fn latency_ms(&self) -> u64 {
        self.0.lock().latency_ms()
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.latency_ms() >= STALL_THRESHOLD_MS
    }

    /// Returns what is wrong with the disk. Writes count as slow from `slow_ms` on.
    pub fn fault(&self, slow_ms: u64) -> Option<DiskFault> {
        let probes = *self.0.lock();
        let latency_ms = probes.latency_ms();
        if latency_ms >= STALL_THRESHOLD_MS {
            return Some(DiskFault::Stalled { latency_ms });
        }
        probes.finished_ms.iter().all(|ms| *ms >= slow_ms).then_some(DiskFault::Slow { latency_ms })
    }

    /// Sends probes until the journal has failed or stopped. `store` names it in log messages.
    pub async fn run(&self, store: &str, journal: &Journal, clock: &dyn Clock) {
        loop {
            let was_stalled = self.is_stalled();
            if !was_stalled {
                sleep(PROBE_INTERVAL).await;
            }
            let mut probe = pin!(journal.put(Self::PROBE_KEY.to_vec(), Vec::new()));
            let written = loop {
                let began = clock.mono();
                let is_logged = self.is_stalled();
                let finished = timeout(Duration::from_millis(TICK_MS), &mut probe).await;
                self.0.lock().pending_ms += clock.mono().since(began).min(TICK_MS);
                if self.is_stalled() && !is_logged {
                    tracing::warn!(
                        store,
                        "disk is stalled; writes to this store wait until it recovers"
                    );
                }
                if let Ok(written) = finished {
                    break written;
                }
            };
            if written.is_err() {
                return;
            }
            self.finish_probe();
            if was_stalled && !self.is_stalled() {
                tracing::info!(store, "disk has recovered");
            }
        }
    }

    fn finish_probe(&self) {
        let Probes { finished_ms, pending_ms } = &mut *self.0.lock();
        finished_ms.rotate_right(1);
        finished_ms[0] = std::mem::take(pending_ms);
    }
}
