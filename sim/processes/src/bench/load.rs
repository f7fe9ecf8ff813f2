//! Runs several connections under the same load, and measures their results and costs.

use super::BenchError;
use super::connection::{ConnectionResult, Pacing, Phase, Protocol, drive_connection};
use super::edge::{parse_frame, protocol_error, read_response};
use super::progress::wait;
use super::series::Sample;
use super::traffic::CarGroup;
use crate::machine::Usage;
use proto::edge::{Kind, Pinged, put};
use proto::record::positions::cell::PingCounts;
use proto::units::Clock;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// Number of bytes that are written at once: some hundred frames of 64 pings.
pub(super) const FLUSH_BYTES: usize = 128 << 10;

pub(super) struct RunningLoad<T>(JoinSet<Result<ConnectionResult<T>, BenchError>>);

impl<T: Protocol> RunningLoad<T> {
    /// Starts the connections.
    pub(super) fn load(
        protocols: Vec<(TcpStream, T)>,
        pacing: &Pacing,
        phase: &Phase,
        clock: &Arc<dyn Clock>,
    ) -> Self {
        let mut all = JoinSet::new();
        for (stream, protocol) in protocols {
            all.spawn(drive_connection(
                stream,
                protocol,
                pacing.clone(),
                phase.clone(),
                Arc::clone(clock),
            ));
        }
        Self(all)
    }

    /// Waits until all connections have ended. Returns their protocol states, and all samples that
    /// count.
    pub(super) async fn wait_until_ended(mut self) -> Result<(Vec<T>, Vec<Sample>), BenchError> {
        let mut protocols = Vec::new();
        let mut samples = Vec::new();
        while let Some(done) = self.0.join_next().await {
            let done = done.map_err(|error| BenchError::Protocol(error.to_string())).flatten()?;
            protocols.push(done.protocol);
            samples.extend(done.samples);
        }
        Ok((protocols, samples))
    }
}

/// Resources used during a measurement.
#[derive(Debug, Clone, Copy)]
pub(super) struct ResourceUsage {
    pub(super) elapsed_us: u64,
    pub(super) client_cpu_us: u64,
    pub(super) server_cpu_us: u64,
    pub(super) rss_start: u64,
    pub(super) rss_end: u64,
}

/// Warms up, measures, and ends the load.
pub(super) async fn measure_usage(
    phase: &Phase,
    warm: Duration,
    duration: Duration,
    clock: &Arc<dyn Clock>,
    server: impl Fn() -> Usage,
    what: &str,
) -> ResourceUsage {
    wait(warm, &format!("{what}: warming up")).await;
    let mine = Usage::of_this_process();
    let theirs = server();
    let began = clock.precise_us();
    phase.count(began);
    wait(duration, what).await;
    let ended = clock.precise_us();
    let mine_after = Usage::of_this_process();
    let theirs_after = server();
    phase.end();
    ResourceUsage {
        elapsed_us: ended - began,
        client_cpu_us: mine_after.cpu_us.saturating_sub(mine.cpu_us),
        server_cpu_us: theirs_after.cpu_us.saturating_sub(theirs.cpu_us),
        rss_start: theirs.rss_bytes,
        rss_end: theirs_after.rss_bytes,
    }
}

/// Sends the pings of these cars in frames.
pub(super) struct PingProtocol {
    pub(super) car_group: CarGroup,
    pub(super) batch: usize,
    pub(super) clock: Arc<dyn Clock>,
    /// The results of the pings that count.
    pub(super) results: PingResults,
    number: u32,
    expected: u32,
}

/// Number of pings by result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct PingResults {
    pub(super) applied: u64,
    pub(super) stale: u64,
    pub(super) refused: u64,
    pub(super) lost: u64,
}

impl PingResults {
    pub(super) fn add(&mut self, other: Self) {
        self.applied += other.applied;
        self.stale += other.stale;
        self.refused += other.refused;
        self.lost += other.lost;
    }
}

impl From<PingCounts> for PingResults {
    fn from(PingCounts { applied, stale, refused, lost }: PingCounts) -> Self {
        let [applied, stale, refused, lost] = [applied, stale, refused, lost].map(u64::from);
        Self { applied, stale, refused, lost }
    }
}

impl PingProtocol {
    pub(super) fn new(car_group: CarGroup, batch: usize, clock: Arc<dyn Clock>) -> Self {
        Self { car_group, batch, clock, results: PingResults::default(), number: 0, expected: 0 }
    }
}

impl Protocol for PingProtocol {
    fn request(&mut self, to: &mut Vec<u8>) -> bool {
        self.number = next_frame_number(self.number);
        let now = self.clock.wall();
        put(Kind::Pings, self.number, to, |to| self.car_group.put(self.batch, now, to));
        true
    }
    fn handle_response(
        &mut self,
        received: &[u8],
        counts: bool,
    ) -> Result<Option<(usize, u32)>, BenchError> {
        let Some(frame) = parse_frame(received)? else { return Ok(None) };
        let (number, body) = read_response(&frame, Kind::Pinged)?;
        self.expected = next_frame_number(self.expected);
        if number != self.expected {
            let problem = format!("frame {number} got its response before frame {}", self.expected);
            return Err(BenchError::Protocol(problem));
        }
        let Pinged(fared) = Pinged::get(body).map_err(protocol_error)?;
        if counts {
            self.results.add(fared.into());
        }
        Ok(Some((frame.size(), fared.applied)))
    }
}

/// Returns the next frame number. It skips the number that stands for the whole connection.
pub(super) const fn next_frame_number(number: u32) -> u32 {
    if number >= u32::MAX - 1 { 0 } else { number + 1 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::DriverId;
    use proto::edge::CONNECTION_FRAME_NUMBER;
    use proto::units::ManualClock;

    #[test]
    fn a_frame_of_pings_is_sent_and_its_counts_are_heard() {
        let drivers: Vec<DriverId> = (0..10).map(DriverId::from_raw).collect();
        let car_group = CarGroup::spread(&drivers, 1, 0, 1).remove(0);
        let mut protocol = PingProtocol::new(car_group, 10, Arc::new(ManualClock::at_ms(7)));
        let mut sent = Vec::new();
        assert!(protocol.request(&mut sent));
        let frame = parse_frame(&sent).unwrap().unwrap();
        assert_eq!((frame.number, frame.pings().unwrap().len()), (1, 10));
        let mut received = Vec::new();
        Pinged(PingCounts { applied: 8, stale: 1, refused: 1, lost: 0 }).put(1, &mut received);
        assert_eq!(protocol.handle_response(&received[..20], true).unwrap(), None);
        assert_eq!(protocol.handle_response(&received, true).unwrap(), Some((received.len(), 8)));
        assert_eq!(protocol.results, PingResults { applied: 8, stale: 1, refused: 1, lost: 0 });
        assert!(protocol.handle_response(&received, true).is_err(), "the same response twice");
    }

    #[test]
    fn no_frame_has_the_number_of_the_connection() {
        assert_eq!(
            (
                next_frame_number(0),
                next_frame_number(CONNECTION_FRAME_NUMBER - 2),
                next_frame_number(CONNECTION_FRAME_NUMBER - 1)
            ),
            (1, CONNECTION_FRAME_NUMBER - 1, 0)
        );
    }
}
