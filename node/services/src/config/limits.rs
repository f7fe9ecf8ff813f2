//! The limits for clients, and for the use of the machine.

use super::ConfigError;
use rustix::process::{Resource, getrlimit};
use std::num::{NonZeroU32, NonZeroUsize};

/// The limits, as flags.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::Args)]
#[command(next_help_heading = "Limits")]
pub struct Limits {
    /// Threads for clients and dispatch, 1 to 1024. Consensus and the disk have one more each.
    /// Lower it if the node shares its machine [default: the cores that the node may use, less one]
    #[arg(long, env = "HANSOM_THREADS", value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_024))]
    pub threads: Option<u16>,

    /// Longest time for which a node that is short of CPU lets work collect, in milliseconds, 0
    /// to 30. A change then takes four to five times as long. With CPU to spare, a busy node
    /// delays commands other than the steps of trips by up to half of it, and reads many drivers'
    /// sockets only every 6 ms. A quiet node never waits.
    #[arg(long, env = "HANSOM_PACE_MAX_MS", default_value_t = ledger::Pace::DEFAULT_MAX_MS, value_name = "MS", value_parser = clap::value_parser!(u8).range(..=30))]
    pub pace_max_ms: u8,

    /// Let the kernel use huge pages (2 MiB). This saves nearly a tenth of the CPU under load, and
    /// takes about 100 MiB more.
    #[arg(long, env = "HANSOM_HUGE_PAGES")]
    pub huge_pages: bool,

    /// Largest HTTP body, in bytes. A batch of 1,000 pings has about 130,000.
    #[arg(long, env = "HANSOM_HTTP_BODY_MAX_BYTES", default_value_t = 256 << 10, value_name = "BYTES")]
    pub http_body_max_bytes: usize,

    /// Most client connections at once, including drivers' WebSockets and riders' streams. A
    /// further one replaces one that has shown no token, or whose client has more than their share
    /// [default: 16384, or fewer if the limit of open files requires it]
    #[arg(long, env = "HANSOM_CONNECTIONS_MAX", value_name = "N")]
    pub connections_max: Option<usize>,

    /// Most requests in progress at once. Further ones are refused with OVERLOADED.
    #[arg(long, env = "HANSOM_IN_FLIGHT_MAX", default_value_t = 4_096, value_name = "N")]
    pub in_flight_max: usize,

    /// Requests per second that each rider and driver with a token may send, with bursts of twice
    /// that. Further ones are refused with RATE_LIMITED.
    #[arg(long, env = "HANSOM_RATE_PER_SUBJECT", default_value = "50", value_name = "N")]
    pub rate_per_subject: NonZeroU32,

    /// Backup requests per minute that the phone of each driver may send to this node, with bursts
    /// of 12. Further ones are refused with RATE_LIMITED.
    #[arg(long, env = "HANSOM_BACKUPS_PER_MINUTE", default_value = "6", value_name = "N")]
    pub backups_per_minute: NonZeroU32,

    /// Close the connection of an edge gateway after this time without an accepted frame, in
    /// milliseconds, 1000 to 3600000.
    #[arg(long, env = "HANSOM_EDGE_IDLE_MS", default_value_t = 60_000, value_name = "MS", value_parser = clap::value_parser!(u64).range(1_000..=3_600_000))]
    pub edge_idle_ms: u64,
}

/// The largest configurable body. Its content must still fit in a frame between peers.
const BODY_LIMIT_MAX: usize = proto::envelope::PAYLOAD_MAX / 2;

const DEFAULT_CONNECTIONS_MAX: usize = 16_384;
/// Open files besides those of clients: 4,096 phones at `--sos`, 256 gateways, 400 connections of
/// peers, and the stores.
pub const RESERVED_FILE_DESCRIPTORS: usize = 6_000;

/// Returns how many clients fit into a limit of open files. Under a low limit, they and the reserve
/// each get half.
fn connections_within(open_files_max: usize) -> usize {
    let reserved = RESERVED_FILE_DESCRIPTORS.min(open_files_max / 2);
    DEFAULT_CONNECTIONS_MAX.min(open_files_max - reserved)
}

impl Limits {
    /// Returns the most client connections at once.
    pub fn connections_max(&self) -> usize {
        let open_files_max = getrlimit(Resource::Nofile).maximum.and_then(|it| it.try_into().ok());
        self.connections_max
            .unwrap_or_else(|| connections_within(open_files_max.unwrap_or(usize::MAX)))
    }

    /// Returns the number of threads for clients and dispatch. The default regards the CPU quota of
    /// a container.
    pub fn threads(&self) -> NonZeroUsize {
        let cores = || std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let count = self.threads.map_or_else(|| cores() - 1, usize::from);
        NonZeroUsize::new(count).unwrap_or(NonZeroUsize::MIN)
    }

    /// Checks the limits.
    pub(super) fn checked(self) -> Result<Self, ConfigError> {
        if !(1024..=BODY_LIMIT_MAX).contains(&self.http_body_max_bytes) {
            let sentence = format!("--http-body-max-bytes must be 1024 to {BODY_LIMIT_MAX}");
            return Err(ConfigError::new(sentence));
        }
        let counts = [
            ("--connections-max", self.connections_max()),
            ("--in-flight-max", self.in_flight_max),
        ];
        for (flag, value) in counts {
            if value == 0 {
                return Err(ConfigError::new(format!("{flag} must be 1 or more")));
            }
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_of_connections_follows_the_limit_of_open_files() {
        assert_eq!(
            [usize::MAX, 22_384, 20_000, 4_096].map(connections_within),
            [16_384, 16_384, 14_000, 2_048]
        );
    }
}
