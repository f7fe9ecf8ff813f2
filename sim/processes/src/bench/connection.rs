//! Keeps one connection under load. It sends requests until the measurement ends, with a fixed
//! number of them in flight, and records how long each response took. A [`Protocol`] implements the
//! protocol and the requests.

use super::BenchError;
use super::series::Sample;
use proto::units::Clock;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// A node that sends nothing for this long counts as failed.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a connection sleeps if it must not send a request yet.
const IDLE_SLEEP: Duration = Duration::from_millis(1);
/// Handled responses are removed from the buffer when they have this many bytes.
const COMPACT_THRESHOLD_BYTES: usize = 64 << 10;

/// The requests and responses of a protocol.
pub(super) trait Protocol: Send + 'static {
    /// Appends the next request. Returns false if there are no more.
    fn request(&mut self, to: &mut Vec<u8>) -> bool;
    /// Handles the first response in `heard`. Returns its length in bytes, and the number of things
    /// that it is about. `None` if it is incomplete. `counts` says whether it is part of the
    /// measurement.
    fn handle_response(
        &mut self,
        received: &[u8],
        counts: bool,
    ) -> Result<Option<(usize, u32)>, BenchError>;
}

/// The stage of a measurement, shared by all connections.
#[derive(Debug, Clone, Default)]
pub(super) struct Phase(Arc<PhaseState>);

#[derive(Debug, Default)]
struct PhaseState {
    stage: AtomicU8,
    counted_from_us: AtomicU64,
}

/// The stages after 0, which is the warm-up.
const MEASURING: u8 = 1;
const FINISHED: u8 = 2;

impl Phase {
    /// Starts the measurement. From now on responses count.
    pub(super) fn count(&self, now_us: u64) {
        self.0.counted_from_us.store(now_us, Ordering::Relaxed);
        self.0.stage.store(MEASURING, Ordering::Release);
    }
    /// Ends the measurement. No more requests are sent.
    pub(super) fn end(&self) {
        self.0.stage.store(FINISHED, Ordering::Release);
    }
    fn is(&self, stage: u8) -> bool {
        self.0.stage.load(Ordering::Acquire) == stage
    }
    /// Creates the sample of a response that arrives now. `None` if it does not count.
    fn sample(&self, now_us: u64, sent_us: u64, count: u32) -> Option<Sample> {
        let from_us = self.0.counted_from_us.load(Ordering::Relaxed);
        let small = |time: u64| u32::try_from(time).unwrap_or(u32::MAX);
        self.is(MEASURING).then(|| Sample {
            at_ms: small(now_us.saturating_sub(from_us) / 1_000),
            took_us: small(now_us.saturating_sub(sent_us)),
            count,
        })
    }
}

/// How a connection is used.
#[derive(Debug, Clone)]
pub(super) struct Pacing {
    /// Maximum number of requests in flight.
    pub(super) window: usize,
    /// Requests a second. With `None`, the next one is sent as soon as a response arrives. With a
    /// rate, a response's time counts from when its request was due. Otherwise a slow node would
    /// slow down the requests unnoticed.
    pub(super) per_s: Option<f64>,
    /// Requests are written together when they have this many bytes.
    pub(super) flush_bytes: usize,
}

pub(super) struct ConnectionResult<T> {
    pub(super) protocol: T,
    pub(super) samples: Vec<Sample>,
}

/// Sends requests until there are no more, or until the measurement is over, and waits for all
/// responses.
pub(super) async fn drive_connection<T: Protocol>(
    mut stream: TcpStream,
    mut protocol: T,
    pacing: Pacing,
    phase: Phase,
    clock: Arc<dyn Clock>,
) -> Result<ConnectionResult<T>, BenchError> {
    let broken = |source| BenchError::System { what: "exchange data with a node".into(), source };
    let mut out = Vec::new();
    let mut received = Vec::new();
    let mut from = 0;
    let mut requested: VecDeque<u64> = VecDeque::new();
    let mut samples = Vec::new();
    let mut any_left = true;
    let mut questions = 0u64;
    let began_us = clock.precise_us();
    loop {
        any_left &= !phase.is(FINISHED);
        while any_left && requested.len() < pacing.window && out.len() < pacing.flush_bytes {
            let now_us = clock.precise_us();
            let due_us = pacing.per_s.map_or(now_us, |per_s| {
                began_us + sim_harness::rounding::saturating_round(questions as f64 * 1e6 / per_s)
            });
            if due_us > now_us {
                break;
            }
            any_left = protocol.request(&mut out);
            if any_left {
                requested.push_back(due_us);
                questions += 1;
            }
        }
        if !out.is_empty() {
            stream.write_all(&out).await.map_err(broken)?;
            out.clear();
        }
        if requested.is_empty() {
            if !any_left {
                return Ok(ConnectionResult { protocol, samples });
            }
            tokio::time::sleep(IDLE_SLEEP).await;
            continue;
        }
        let read = tokio::time::timeout(RESPONSE_TIMEOUT, stream.read_buf(&mut received)).await;
        match read {
            Ok(Ok(0)) => return Err(BenchError::Protocol("the connection was closed".into())),
            Ok(read) => read.map_err(broken)?,
            Err(_) => {
                return Err(BenchError::Protocol(format!("no response in {RESPONSE_TIMEOUT:?}")));
            }
        };
        let now_us = clock.precise_us();
        let counts = phase.is(MEASURING);
        while !requested.is_empty()
            && let Some((bytes, count)) = protocol.handle_response(&received[from..], counts)?
        {
            from += bytes;
            if let Some(sent_us) = requested.pop_front() {
                samples.extend(phase.sample(now_us, sent_us, count));
            }
        }
        if from == received.len() || from > COMPACT_THRESHOLD_BYTES {
            received.drain(..from);
            from = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{MonoMs, WallMs};
    use tokio::net::TcpListener;

    /// A protocol whose requests are single bytes. The response is the same byte.
    struct ByteProtocol {
        left: u8,
        received: Vec<u8>,
    }

    impl Protocol for ByteProtocol {
        fn request(&mut self, to: &mut Vec<u8>) -> bool {
            if self.left == 0 {
                return false;
            }
            to.push(self.left);
            self.left -= 1;
            true
        }
        fn handle_response(
            &mut self,
            received: &[u8],
            _: bool,
        ) -> Result<Option<(usize, u32)>, BenchError> {
            let Some(first) = received.first() else { return Ok(None) };
            self.received.push(*first);
            Ok(Some((1, 3)))
        }
    }

    /// A clock that advances by a millisecond with each reading.
    #[derive(Debug, Default)]
    struct AutoAdvancingClock(AtomicU64);

    impl Clock for AutoAdvancingClock {
        fn mono(&self) -> MonoMs {
            MonoMs(self.0.fetch_add(1, Ordering::Relaxed))
        }
        fn wall(&self) -> WallMs {
            WallMs(0)
        }
    }

    async fn echo() -> TcpStream {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut far, _) = listener.accept().await.unwrap();
        tokio::spawn(async move {
            let (mut read, mut write) = far.split();
            tokio::io::copy(&mut read, &mut write).await
        });
        stream
    }

    #[tokio::test]
    async fn every_request_gets_its_response_in_order_and_is_timed() {
        for (window, per_s) in [(1, None), (4, None), (64, None), (4, Some(100.0))] {
            let phase = Phase::default();
            let pacing = Pacing { window, per_s, flush_bytes: 1_000 };
            phase.count(0);
            let protocol = ByteProtocol { left: 20, received: Vec::new() };
            let clock = Arc::new(AutoAdvancingClock::default());
            let ended =
                drive_connection(echo().await, protocol, pacing, phase, clock).await.unwrap();
            assert_eq!(ended.protocol.received, (1..=20).rev().collect::<Vec<u8>>());
            assert_eq!(ended.samples.len(), 20);
            assert!(ended.samples.iter().all(|one| one.count == 3 && one.took_us > 0));
        }
    }

    #[tokio::test]
    async fn nothing_is_sent_when_it_is_over_and_nothing_counts_before_it_begins() {
        let clock = Arc::new(AutoAdvancingClock::default());
        for over in [false, true] {
            let phase = Phase::default();
            if over {
                phase.end();
            }
            let protocol = ByteProtocol { left: 5, received: Vec::new() };
            let pacing = Pacing { window: 2, per_s: None, flush_bytes: 1_000 };
            let clock = Arc::clone(&clock) as Arc<dyn Clock>;
            let ended =
                drive_connection(echo().await, protocol, pacing, phase, clock).await.unwrap();
            assert_eq!(ended.protocol.received.len(), if over { 0 } else { 5 });
            assert!(ended.samples.is_empty());
        }
    }

    #[tokio::test]
    async fn a_connection_that_breaks_is_an_error() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        drop(listener.accept().await.unwrap());
        let pacing = Pacing { window: 2, per_s: None, flush_bytes: 1_000 };
        let protocol = ByteProtocol { left: 5, received: Vec::new() };
        let clock = Arc::new(AutoAdvancingClock::default());
        assert!(drive_connection(stream, protocol, pacing, Phase::default(), clock).await.is_err());
    }
}
