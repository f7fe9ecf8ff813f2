//! The counters of the actors. To add one, add a row to the table below: its help text and its
//! name. The node shows all rows on `/metrics`, as `hansom_<name>_total`.

use std::sync::atomic::{AtomicU64, Ordering};

/// A number that only grows.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Returns the number, in the unit in which it is counted.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }
}

/// A counter as the metrics page shows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CounterRow {
    /// The name, without prefix and suffix.
    pub name: &'static str,
    /// The help text, without a full stop.
    pub help: &'static str,
    /// The number, in the unit that the name says.
    pub value: u64,
}

/// Creates [`Counters`] from the table. A help text has one line. A divisor converts the number to
/// the unit that the name says.
macro_rules! counters {
    ($(#[doc = $help:literal] $name:ident $(/ $divisor:literal)?;)+) => {
        /// The counters of one node, by name.
        #[derive(Debug, Default)]
        pub struct Counters {
            $(#[doc = $help] pub $name: Counter,)+
        }

        impl Counters {
            /// Returns all counters, in the order of the table.
            pub fn rows(&self) -> Vec<CounterRow> {
                vec![$(CounterRow {
                    name: stringify!($name),
                    help: $help.trim_matches([' ', '.']),
                    value: self.$name.get() $(/ $divisor)?,
                }),+]
            }
        }
    };
}

counters! {
    /// Offers sent to drivers.
    holds;
    // The driver was busy or offline, or the offer had expired.
    /// Offers that drivers' records refused.
    holds_refused;
    /// Bookings that got a driver.
    assignments;
    /// Bookings that changed to a better driver before the pickup.
    reassignments;
    /// Granted claims on drivers.
    claims_granted;
    /// Claims on drivers that lost to a better claim.
    claims_lost;
    /// Claims on drivers who were not free.
    claims_busy;
    /// Pings applied by the cells that this node owns, without copies.
    pings_applied;
    /// Pings older than the known position of the driver.
    pings_stale;
    /// Searches for which some owner did not respond in time.
    searches_partial;
    /// Searches of waiting bookings that were delayed because the node was overloaded.
    searches_deferred;
    /// Searches beyond 8 km that this node has served. Each goes to all nodes.
    searches_far;
    /// Searches sent to a copy of cells because their owner was slow or gone.
    searches_hedged;
    /// Searches that a copy of cells responded to in time.
    hedges_won;
    /// Requests refused because of too many in progress, or an overloaded node.
    overloaded;
    /// Reads that an overloaded node refused, so that rides go first.
    reads_shed;
    /// Requests not executed because of a passed deadline or a disconnected caller.
    stale;
    /// Offers to the next driver of a queue zone.
    queue_offers;
    /// Drivers who left a queue with a trip.
    queue_trips;
    // Counted in milliseconds, from the driver's last place in the queue.
    /// Time in the queue of drivers who left it with a trip.
    queue_waited_seconds / 1_000;
    /// Trips on phones that this region had moved on in another way.
    phone_copy_conflicts;
    /// Riders who were asked whether they are safe.
    safety_questions;
    /// Riders who did not answer whether they are safe.
    safety_alarms;
    // Only a bug or an extreme overload loses a wake. A busy partition hides some of the repairs.
    /// Work that no applied command had started, until the periodic resync found it.
    resync_repairs;
    /// Panics in request handlers and background tasks of the actor runtime, outside any actor.
    task_panics;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_help_text_the_name_and_the_value_in_the_unit_of_the_name() {
        let counters = Counters::default();
        counters.holds.add(2);
        counters.queue_waited_seconds.add(1_900);
        let rows = counters.rows();
        let holds = CounterRow { name: "holds", help: "Offers sent to drivers", value: 2 };
        assert_eq!(rows.first(), Some(&holds));
        let waited = rows.iter().find(|row| row.name == "queue_waited_seconds");
        assert_eq!(waited.map(|row| row.value), Some(1));
        assert_eq!(counters.queue_waited_seconds.get(), 1_900);
    }
}
