//! Tests of whole members that gossip over a simulated network.
#![expect(clippy::unwrap_used, reason = "a test may panic")]

mod life;
mod net;
mod noise;
mod pause;
