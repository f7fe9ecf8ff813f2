//! One process of the cluster.
//!
//! * [`config`]: the configuration, checked before a port is bound.
//! * [`startup`]: the start-up, from the data directory to the open listeners.
//! * [`discovery`]: how a node finds its cluster from a seed list, and finds members that moved.
//! * [`peer`]: calls between nodes. [`router`]: which node serves a request.
//! * [`http`]: HTTP and WebSocket for clients. [`auth`]: the identity in a token. [`pings`],
//!   [`sockets`], [`streams`]: the hot paths of clients.
//! * `eta`: driving times. `edge`: the binary protocol of edge gateways. `backup`: the keys that
//!   seal copies of trips on drivers' phones.
//! * [`cluster`]: the members and what each of them owns. [`documents`], [`policy`]: the
//!   configuration that applies on all nodes. `texts`: what apps show, by language. `live`: the
//!   live map of operators.
//! * `sos`: the emergency service, which needs neither ledger nor actors.
//! * `regions`: other clusters that can take over this one's cities.
//! * [`payments`]: calls to payment services. [`channel`]: push, SMS and mail. `notices`: what
//!   riders and drivers are notified of. [`sinks`]: events to other systems. `outside`:
//!   requests to services outside.
//! * [`clock`], [`random`], [`net`]: time, randomness and network, each in one file behind a trait.
//! * [`metrics`], [`log`], [`traces`]: metrics, log lines and spans for the operator. `stages`: the
//!   stages of dispatches, for metrics and spans.

pub mod auth;
mod backup;
mod card_numbers;
pub mod channel;
mod characters;
pub mod clock;
pub mod cluster;
pub mod config;
mod connections;
pub mod discovery;
pub mod documents;
mod edge;
mod eta;
mod explanations;
pub mod http;
mod language;
mod limiter;
mod links;
mod live;
pub mod log;
mod markets;
pub mod metrics;
pub mod net;
mod notices;
pub mod outside;
pub mod payments;
pub mod peer;
mod phone_numbers;
pub mod pings;
pub mod policy;
pub mod print;
mod quotes;
pub mod random;
mod regions;
pub mod router;
pub mod sinks;
pub mod sockets;
mod sos;
mod splits;
mod stages;
pub mod startup;
pub mod streams;
mod texts;
pub mod traces;

pub use config::{Args, Config};
pub use startup::{Build, Node, NodeDeps, run, run_as};
