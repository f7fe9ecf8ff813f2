//! Tests of the ledger's guarantees with a simple state machine, on disks that lose unsynced writes
//! and a network that can be cut. Also tests the log's store on a real disk.

mod backup;
mod candidacy;
mod clocks;
mod cluster;
mod documents;
mod gray_failures;
mod healing;
mod heartbeats;
mod history;
mod in_sync;
mod joins;
mod levels;
mod log_store;
mod offload;
mod random_faults;
mod recovery;
mod removed;
mod spares;
mod splits;
mod torn_writes;
pub(crate) mod toy;
