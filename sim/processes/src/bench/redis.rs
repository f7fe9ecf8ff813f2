//! The same positions for a Redis server, in each [`Layout`]. All commands of a batch are sent in
//! one write, and the replies are counted. The protocol (RESP) is written by hand, as cheaply as
//! that of the nodes.

use super::BenchError;
use super::baseline_server::BaselineServer;
use super::connection::Protocol;
use super::traffic::CarGroup;
use proto::Point;
use proto::units::Clock;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;

/// How Redis stores the positions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// One GEOADD for a whole batch, into one key. That is the least work: it stores no time, so it
    /// can neither reject an older position nor expire a silent driver.
    GeoAdd,
    /// A sorted set for each cell. Each ping needs four commands: HGET of the driver's cell, ZREM
    /// from it, ZADD to the new one, and HSET of the position.
    Cells,
}

impl Layout {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::GeoAdd => "GEOADD",
            Self::Cells => "four commands",
        }
    }

    const fn commands_for(self, pings: usize) -> usize {
        match self {
            Self::GeoAdd => 1,
            Self::Cells => 4 * pings,
        }
    }
}

/// The side of a cell, in 1e-7 degrees. With 950 m, cells are about as large as H3 cells of
/// resolution 8. A division finds the cell, so that Redis does not have to wait for H3.
const CELL_E7: i32 = 85_000;

/// Returns the version of the installed server. `None` if there is none.
pub(super) fn installed_version() -> Option<String> {
    let response_text =
        Command::new(PROGRAM).arg("--version").stderr(Stdio::null()).output().ok()?;
    let response_text = String::from_utf8_lossy(&response_text.stdout).into_owned();
    let version = response_text.split_whitespace().find_map(|word| word.strip_prefix("v="))?;
    Some(format!("redis {version}"))
}

const PROGRAM: &str = "redis-server";

/// Starts a server that stores nothing on disk.
pub(super) async fn start() -> Result<BaselineServer, BenchError> {
    let flags = |at: std::net::SocketAddr| {
        let port = at.port().to_string();
        let flags = ["--port", &port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"];
        flags.map(str::to_owned).to_vec()
    };
    BaselineServer::start(&PathBuf::from(PROGRAM), flags).await
}

/// Creates commands from the pings of these cars, a batch at a time.
pub(super) struct Commands {
    layout: Layout,
    car_group: CarGroup,
    batch: usize,
    clock: Arc<dyn Clock>,
    /// Number and size of the replies received so far for the current batch.
    replies: usize,
    bytes: usize,
}

impl Commands {
    pub(super) const fn new(
        layout: Layout,
        car_group: CarGroup,
        batch: usize,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self { layout, car_group, batch, clock, replies: 0, bytes: 0 }
    }

    fn append_geoadd(&mut self, to: &mut Vec<u8>) -> bool {
        let now = self.clock.wall();
        let mut words = vec!["GEOADD".to_owned(), "cars".to_owned()];
        for _ in 0..self.batch {
            let Some((_, car, _)) = self.car_group.next_car(now) else { return false };
            let (lat, lng) = car.point().to_e7();
            // Formatting floats would take CPU from the server, which shares the cores.
            words.extend([
                format!("{lng}e-7"),
                format!("{lat}e-7"),
                car.driver.to_raw().to_string(),
            ]);
        }
        append_command(&words.iter().map(String::as_str).collect::<Vec<_>>(), to);
        true
    }

    fn append_cell_commands(&mut self, to: &mut Vec<u8>) -> bool {
        let now = self.clock.wall();
        for _ in 0..self.batch {
            let Some((before, car, at)) = self.car_group.next_car(now) else { return false };
            let id = car.driver.to_raw().to_string();
            let at = at.0.to_string();
            let (lat, lng) = car.point().to_e7();
            let lat = lat.to_string();
            let lng = lng.to_string();
            let old = cell(before);
            let new = cell(car.point());
            let driver = format!("d:{id}");
            append_command(&["HGET", &driver, "cell"], to);
            append_command(&["ZREM", &old, &id], to);
            append_command(&["ZADD", &new, &at, &id], to);
            append_command(
                &["HSET", &driver, "cell", &new, "lat", &lat, "lng", &lng, "at", &at],
                to,
            );
        }
        true
    }
}

impl Protocol for Commands {
    fn request(&mut self, to: &mut Vec<u8>) -> bool {
        match self.layout {
            Layout::GeoAdd => self.append_geoadd(to),
            Layout::Cells => self.append_cell_commands(to),
        }
    }

    fn handle_response(
        &mut self,
        received: &[u8],
        _: bool,
    ) -> Result<Option<(usize, u32)>, BenchError> {
        while self.replies < self.layout.commands_for(self.batch) {
            let Some(bytes) = reply_len(&received[self.bytes..])? else { return Ok(None) };
            (self.replies, self.bytes) = (self.replies + 1, self.bytes + bytes);
        }
        let bytes = std::mem::take(&mut self.bytes);
        self.replies = 0;
        Ok(Some((bytes, u32::try_from(self.batch).unwrap_or(u32::MAX))))
    }
}

fn cell(point: Point) -> String {
    let (lat, lng) = point.to_e7();
    format!("c:{}:{}", lat.div_euclid(CELL_E7), lng.div_euclid(CELL_E7))
}

fn append_command(words: &[&str], to: &mut Vec<u8>) {
    append_length_prefix(b'*', words.len(), to);
    for word in words {
        append_length_prefix(b'$', word.len(), to);
        to.extend_from_slice(word.as_bytes());
        to.extend_from_slice(b"\r\n");
    }
}

fn append_length_prefix(mark: u8, number: usize, to: &mut Vec<u8>) {
    to.push(mark);
    to.extend_from_slice(number.to_string().as_bytes());
    to.extend_from_slice(b"\r\n");
}

/// Returns the length of the first reply in bytes. `None` if it is incomplete. An error reply ends
/// the benchmark.
fn reply_len(received: &[u8]) -> Result<Option<usize>, BenchError> {
    let Some(end) = received.windows(2).position(|two| two == b"\r\n") else { return Ok(None) };
    let line = &received[..end];
    let text = String::from_utf8_lossy(line.get(1..).unwrap_or_default());
    let whole = match line.first() {
        Some(b'+' | b':') => end + 2,
        Some(b'$') if text.starts_with('-') => end + 2,
        Some(b'$') => {
            let length: usize = text.parse().map_err(|_| unexpected_reply(&text))?;
            end + 2 + length + 2
        }
        _ => return Err(unexpected_reply(&text)),
    };
    Ok((received.len() >= whole).then_some(whole))
}

fn unexpected_reply(response_text: &str) -> BenchError {
    BenchError::Protocol(format!("unexpected reply from Redis: {response_text}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::DriverId;
    use proto::units::ManualClock;

    #[test]
    fn a_ping_is_four_commands_and_their_replies_are_one_response() {
        let car_group = CarGroup::spread(&[DriverId::from_raw(5)], 1, 0, 1).remove(0);
        let mut protocol =
            Commands::new(Layout::Cells, car_group, 2, Arc::new(ManualClock::at_ms(7)));
        let mut sent = Vec::new();
        assert!(protocol.request(&mut sent));
        let text = String::from_utf8(sent).unwrap();
        assert!(
            text.starts_with("*3\r\n$4\r\nHGET\r\n$3\r\nd:5\r\n$4\r\ncell\r\n*3\r\n$4\r\nZREM\r\n")
        );
        assert_eq!(text.matches("\r\nZADD\r\n").count(), 2);
        assert_eq!(text.matches("*10\r\n$4\r\nHSET\r\n").count(), 2);
        let received = b"$-1\r\n:0\r\n:1\r\n:4\r\n$7\r\nc:41:-8\r\n:1\r\n:1\r\n:0\r\n$-1";
        for cut in [0, 7, 20, 30] {
            assert_eq!(protocol.handle_response(&received[..cut], true).unwrap(), None);
        }
        let whole = received.len() - 3;
        assert_eq!(protocol.handle_response(received, true).unwrap(), Some((whole, 2)));
        assert_eq!(protocol.handle_response(&received[whole..], true).unwrap(), None);
    }

    #[test]
    fn a_batch_is_one_geoadd_with_the_longitude_first() {
        let car_group = CarGroup::spread(&[DriverId::from_raw(5)], 1, 0, 1).remove(0);
        let mut protocol =
            Commands::new(Layout::GeoAdd, car_group, 2, Arc::new(ManualClock::at_ms(7)));
        let mut sent = Vec::new();
        assert!(protocol.request(&mut sent));
        assert!(sent.starts_with(b"*8\r\n$6\r\nGEOADD\r\n$4\r\ncars\r\n$13\r\n-7"));
        assert_eq!(protocol.handle_response(b":1\r\n:0\r\n", true).unwrap(), Some((4, 2)));
    }

    #[test]
    fn an_error_of_redis_is_shown() {
        let error = reply_len(b"-WRONGTYPE of a key\r\n").unwrap_err().to_string();
        assert!(error.contains("WRONGTYPE of a key"), "{error}");
        assert!(reply_len(b"$x\r\n").is_err());
        assert_eq!(reply_len(b"+OK\r").unwrap(), None);
    }

    #[test]
    fn a_cell_is_some_nine_hundred_metres_wide() {
        let at = |lat, lng| cell(Point::from_e7(lat, lng).unwrap());
        assert_eq!(at(407_580_000, -739_855_000), at(407_580_001, -739_855_001));
        assert_ne!(at(407_580_000, -739_855_000), at(407_665_000, -739_855_000));
        assert_eq!(at(-1, 1), "c:-1:0");
    }
}
