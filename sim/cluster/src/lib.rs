//! Deterministic simulation testing: three to seven real nodes in one process, with random faults.
//! The network is turmoil's, time is virtual, and disks lose what was not synced. The same seed
//! always gives the same trace.
//!
//! * [`run`]: one simulation, from a seed to its outcome. [`search`]: many seeds, in child
//!   processes, with their report.
//! * [`run::bootstrap`]: simulations that inject faults while a new cluster forms. They have no
//!   riders.
//! * [`plan`]: the features and faults of one run, as plain data. [`injector`] causes the faults.
//! * [`world`]: real nodes whose network, disks, time and randomness are simulated.
//! * [`clients`]: riders, drivers and probes, which send requests to any node.
//! * [`invariants`]: what must be true of a run, one function for each invariant.

#[cfg(not(target_os = "linux"))]
compile_error!("the simulation needs Linux: it replaces libc's getrandom, so that a seed replays");

pub mod clients;
pub mod injector;
pub mod invariants;
pub mod plan;
pub mod random;
pub mod run;
pub mod search;
pub mod world;

// This gives `libc` the features that it has in `hansom`, so that one build of the dependencies
// serves both programs.
use object_store as _;

/// Use the same allocator as the shipped binary, because it also makes simulations faster.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
