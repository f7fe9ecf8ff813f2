//! Tests with real processes. Every test starts nodes from the built binary on loopback ports. It
//! uses them as a client, as an unauthenticated peer or as an operator.
//!
//! There are two tiers. `cargo test` runs the first, which needs neither root nor outside programs.
//! `cargo test --features slow-tests` runs both. With `HANSOM_FULL=1`, some tests use larger
//! counts.
//!
//! Few tests run at once, because nodes without a CPU core fail for no reason; see
//! [`support::test_lock::ClusterPermit`]. No test waits for a fixed time. It polls until the
//! expected event has happened, and otherwise fails with the nodes' logs. A node that panicked or
//! logged an error fails the test that used it.
#![expect(clippy::unwrap_used, reason = "a test's helpers may fail it")]

#[cfg_attr(
    not(feature = "slow-tests"),
    expect(dead_code, reason = "the second tier uses the rest")
)]
mod support;

/// A filter that matches no test passes silently, so say which tests are missing. The test harness
/// has no hook for that, and compiling them as ignored tests would slow down every `cargo test`.
#[cfg(not(feature = "slow-tests"))]
#[expect(unsafe_code, clippy::print_stderr, reason = "a constructor, which runs before `main`")]
#[unsafe(link_section = ".init_array")]
#[used]
static PRINT_TIER_NOTE: extern "C" fn() = {
    extern "C" fn print_note() {
        eprintln!("note: most process tests are left out; add `--features slow-tests` to run them");
    }
    print_note
};

// The first tier. Where one of these modules has tests of the second, they are marked.
mod bad_bodies;
mod bad_http;
mod bootstrap;
mod chaos;
mod kill;
mod matrix;
mod payments;
mod reference;
mod ride;
mod takeover;

// The second tier.
#[cfg(feature = "slow-tests")]
mod bad_wire;
#[cfg(feature = "slow-tests")]
mod bench;
#[cfg(feature = "slow-tests")]
mod browsers;
#[cfg(feature = "slow-tests")]
mod cases;
#[cfg(feature = "slow-tests")]
mod cells;
#[cfg(feature = "slow-tests")]
mod cities;
#[cfg(feature = "slow-tests")]
mod client_cli;
#[cfg(feature = "slow-tests")]
mod configuration;
#[cfg(feature = "slow-tests")]
mod contract;
#[cfg(feature = "slow-tests")]
mod demo_regions;
#[cfg(feature = "slow-tests")]
mod detection;
#[cfg(feature = "slow-tests")]
mod documents;
#[cfg(feature = "slow-tests")]
mod edge;
#[cfg(feature = "slow-tests")]
mod ending;
#[cfg(feature = "slow-tests")]
mod events;
#[cfg(feature = "slow-tests")]
mod explain;
#[cfg(feature = "slow-tests")]
mod fan_out;
#[cfg(feature = "slow-tests")]
mod healing;
#[cfg(feature = "slow-tests")]
mod history;
#[cfg(feature = "slow-tests")]
mod idempotency;
#[cfg(feature = "slow-tests")]
mod itineraries;
#[cfg(feature = "slow-tests")]
mod jobs;
#[cfg(feature = "slow-tests")]
mod join;
#[cfg(feature = "slow-tests")]
mod launch;
#[cfg(feature = "slow-tests")]
mod lists;
#[cfg(feature = "slow-tests")]
mod live;
#[cfg(feature = "slow-tests")]
mod locations;
#[cfg(feature = "slow-tests")]
mod login;
#[cfg(all(feature = "slow-tests", target_os = "linux"))]
mod memory;
#[cfg(feature = "slow-tests")]
mod monitoring;
#[cfg(feature = "slow-tests")]
mod next;
#[cfg(feature = "slow-tests")]
mod notifications;
#[cfg(feature = "slow-tests")]
mod offers;
#[cfg(feature = "slow-tests")]
mod phone_backup;
#[cfg(feature = "slow-tests")]
mod phone_cli;
#[cfg(feature = "slow-tests")]
mod policy;
#[cfg(feature = "slow-tests")]
mod postgres;
#[cfg(feature = "slow-tests")]
mod queues;
#[cfg(feature = "slow-tests")]
mod races;
#[cfg(feature = "slow-tests")]
mod ratings;
#[cfg(feature = "slow-tests")]
mod reassign;
#[cfg(feature = "slow-tests")]
mod recover;
#[cfg(feature = "slow-tests")]
mod regions;
#[cfg(feature = "slow-tests")]
mod restore;
#[cfg(feature = "slow-tests")]
mod rust_client;
#[cfg(feature = "slow-tests")]
mod search;
#[cfg(feature = "slow-tests")]
mod sinks;
#[cfg(feature = "slow-tests")]
mod sos;
#[cfg(feature = "slow-tests")]
mod sos_delivery;
#[cfg(feature = "slow-tests")]
mod splits;
#[cfg(feature = "slow-tests")]
mod stored_data;
#[cfg(feature = "slow-tests")]
mod strangers;
#[cfg(feature = "slow-tests")]
mod stream_failover;
#[cfg(feature = "slow-tests")]
mod streams;
#[cfg(feature = "slow-tests")]
mod tenant_markets;
#[cfg(feature = "slow-tests")]
mod tls;
#[cfg(feature = "slow-tests")]
mod tokens;
#[cfg(feature = "slow-tests")]
mod traces;
#[cfg(feature = "slow-tests")]
mod trail;
#[cfg(feature = "slow-tests")]
mod tutorials;
#[cfg(feature = "slow-tests")]
mod upgrade;
