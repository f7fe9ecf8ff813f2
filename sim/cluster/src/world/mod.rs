//! The simulated machines: network, clocks, disks, and the nodes that run on them.

pub mod actor_panics;
pub mod archive;
pub mod centre;
pub mod clock;
pub mod commands;
pub mod hosts;
pub mod http;
pub mod libc_overrides;
pub mod links;
pub mod mtu;
pub mod net;
pub mod nodes;
pub mod provider;
pub mod replicas;
pub mod sink;
pub mod tokens;
pub mod trace;
pub mod unknown_outcomes;
