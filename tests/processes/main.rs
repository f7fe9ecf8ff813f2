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

/// The second tier.
#[cfg(feature = "slow-tests")]
#[path = "."]
mod slow {
    mod archive_database;
    mod archive_faults;
    mod bad_wire;
    mod bench;
    mod browsers;
    mod cases;
    mod cells;
    mod cities;
    mod client_cli;
    mod configuration;
    mod contract;
    mod demo_regions;
    mod detection;
    mod documents;
    mod edge;
    mod ending;
    mod events;
    mod explain;
    mod fan_out;
    mod healing;
    mod history;
    mod idempotency;
    mod itineraries;
    mod jobs;
    mod join;
    mod launch;
    mod lists;
    mod live;
    mod locations;
    mod login;
    #[cfg(target_os = "linux")]
    mod memory;
    mod monitoring;
    mod moving;
    mod next;
    mod notifications;
    mod offers;
    mod phone_backup;
    mod phone_cli;
    mod policy;
    mod postgres;
    mod postgres_connections;
    mod queues;
    mod races;
    mod ratings;
    mod reassign;
    mod recover;
    mod regions;
    mod restore;
    mod rust_client;
    mod search;
    mod sinks;
    mod sos;
    mod sos_delivery;
    mod splits;
    mod stored_data;
    mod strangers;
    mod stream_failover;
    mod streams;
    mod tenant_markets;
    mod tls;
    mod tokens;
    mod traces;
    mod trail;
    mod tutorials;
    mod upgrade;
}
