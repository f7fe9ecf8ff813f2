//! The actors of a node, and their supervisor.
//!
//! **An actor runs when it gets a request, when its timer fires, or when the log has changed its
//! record.** It calls the pure rules in the crate `domain`, commits the result to the ledger, and
//! only then acts on it. It starts on demand, on the node that owns its key.
//!
//! | actor | one for each | does | stops when |
//! |---|---|---|---|
//! | `supply` | H3 cell | owns the index of cars and the demand board | the cell is empty, or has moved to other nodes |
//! | `dispatch` | booking that searches | finds a driver: search, claim, offer | the booking has a driver, or has ended |
//! | `trip` | trip with work to do | applies steps in order, and releases the driver | the driver is released, or it is idle |
//! | `driver` | driver with claims or offers | decides claims, times offers, and completes accepts | it is idle |
//! | `dispatch::reassign` | booking whose driver is on the way | searches for a better driver | the driver has nearly arrived |
//! | `trip::trail` | partition | commits uploaded GPS points in batches | it is idle |
//! | `payments` | open payment or refund | calls the payment provider | the result is committed |
//! | `queue` | queue zone | keeps waiting drivers in order | the zone is removed |
//!
//! **Wakes.** `tasks::reconciler` wakes the actors of each record that an applied command has
//! edited. A woken actor *reconciles*: it reads its record, and starts the work that is missing. So
//! the end of a trip releases the driver and starts the payment, whoever has proposed it, and even
//! if they never learn the outcome.
//!
//! **Requests** cross partitions, because each has a log of its own:
//!
//! ```text
//! dispatch -> supply    Search, Withdraw         supply -> dispatch  Wake (a car became free)
//! dispatch -> driver    Claim, Hold, Release     driver -> dispatch  Assign, OfferEnded
//! dispatch -> queue     Next                     driver -> supply    UpdateAvailability
//! trip     -> driver    SetProgress, Release
//! ```
//!
//! An actor's file shows its messages, its state, `handle` and `reconcile`, in that order. Its
//! fields are all that it can reach. Requests enter through `requests`, and `runtime` wires
//! everything together.
//!
//! **Ordering.** Messages from one sender to one actor arrive in order. An actor handles one
//! message at a time. A request to another actor runs in a task, and its result comes back as a
//! message.
//!
//! **Failures.** An actor has only soft state. After a panic, `supervisor` restarts and wakes it.
//! After the loss of a node, the next leader wakes the actors of all open work.
//!
//! **Logs.** With the filter `actors=debug`, actors log their state changes in a span with the
//! fields `kind`, `key` and `booking`. Search the log for a booking's id to see its life.

pub mod counters;
pub mod deps;
mod dispatch;
mod driver;
mod env;
pub mod eta;
mod history;
mod infra;
mod load_shedding;
pub mod locate;
mod outbox;
mod payments;
mod peers;
mod penalties;
mod queue;
mod requests;
mod retry;
mod runtime;
pub mod stages;
mod store;
mod supervisor;
mod supply;
mod tasks;
mod trip;

#[cfg(test)]
mod tests;

pub use dispatch::candidates::Matcher;
pub use load_shedding::ReadPermit;
pub use payments::fee::return_fee;
pub use requests::follow::FEEDS_PER_REQUEST_MAX;
pub use runtime::{Gauges, Runtime, RuntimeDeps};
pub use store::{has_responded, inspect, refusal, select};
pub use supervisor::{ActorKind, ActorStats, FailPoint, INJECTED_PANIC, PanicInjector};
pub use supply::Cells;
pub use supply::pings_by_cell::{CellPings, PingsByCell};
pub use supply::search::{NearbyQuery, NearbyResult, Searcher};
pub use tasks::reconciler::RESYNC_REPAIR;

/// Maximum number of pings or ids in one request. The sender must split what is more.
const ITEMS_PER_REQUEST_MAX: usize = 8_192;

/// Maximum number of requests served at once. Each takes at most one mailbox place and a few
/// kilobytes. Beyond this limit the node returns `OVERLOADED` within microseconds, instead of
/// serving every request slowly.
pub const IN_FLIGHT_MAX: usize = 4_096;
