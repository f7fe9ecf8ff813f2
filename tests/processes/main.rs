//! Tests with real processes. Every test starts nodes from the built binary on loopback ports. It
//! uses them as a client, as an unauthenticated peer or as an operator.
//!
//! At most two tests run at once, because nodes without a CPU core fail for no reason; see
//! [`test_lock::Turn`]. No test waits for a fixed time. It polls until the expected event has
//! happened, and otherwise fails with the nodes' logs. A node that panicked or logged an error
//! fails the test that used it.
#![expect(clippy::unwrap_used, reason = "a test's helpers may fail it")]

mod backup;
mod bad_bodies;
mod bad_http;
mod bad_wire;
mod bench;
mod bootstrap;
mod browsers;
mod cases;
mod cells;
mod chaos;
mod chromium;
mod cities;
mod client;
mod client_cli;
mod configuration;
mod console;
mod contract;
mod demo_page;
mod demo_regions;
mod detection;
mod document;
mod documents;
mod edge;
mod emulator;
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
mod kill;
mod launch;
mod lists;
mod live;
mod load;
mod login;
mod matrix;
#[cfg(target_os = "linux")]
mod memory;
mod monitoring;
mod next;
mod nodes;
mod notifications;
mod offers;
mod payments;
mod people;
mod phone;
mod phone_cli;
mod policy;
mod postgres;
mod queues;
mod races;
mod ratings;
mod reassign;
mod recover;
mod reference;
mod regions;
mod replicas;
mod restore;
mod ride;
mod rust_client;
mod search;
mod sinks;
mod skip;
mod sos;
mod sos_delivery;
mod splits;
mod stored_data;
mod strangers;
mod stream_failover;
mod streams;
mod takeover;
mod tenant_markets;
mod test_lock;
mod tls;
mod tokens;
mod traces;
mod trail;
mod tutorials;
mod upgrade;
