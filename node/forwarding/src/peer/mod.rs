//! Calls between nodes: one tarpc service with one method, over pooled connections that begin with
//! a handshake.
//!
//! The ledger's frames are calls like any other ([`replicas`]), but use separate connections. They
//! are sent to the last known address of a node even if gossip considers it dead ([`addresses`]).
//!
//! tarpc does not cover the following, so it is implemented here:
//!
//! * Redialling: [`pool`].
//! * Frames of limited size: [`codec`]. A frame is checked before it is sent, because an oversized
//!   one costs the connection and every call on it.
//! * Authentication of peers, with the Noise protocol: [`handshake`].
//! * State changes that a caller's disconnect can't interrupt: [`crate::router`] spawns them.
//!
//! A node without an id cannot call. It finds its cluster by [`probe`]s on the same port. Gossip
//! also has connections to that port, without tarpc (`gossip`).
//!
//! After the handshake everything is encrypted ([`encryption`]), so the network between nodes need
//! not be private.
//!
//! # Not done
//! * All nodes share one key: an attacker who controls one node can impersonate any other.

pub mod addresses;
pub(super) mod calls;
pub mod codec;
pub mod discovery;
pub mod encryption;
pub mod gossip;
pub mod handshake;
pub mod health;
pub mod pool;
pub mod probe;
pub mod replicas;
pub mod service;

#[cfg(test)]
mod tests;
