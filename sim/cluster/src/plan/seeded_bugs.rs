//! The seeded bugs that the simulation must detect, each with the options of a search that brings
//! it out quickly. They show that the invariants can find something. Only builds with the feature
//! `seeded-bugs` can make them.

use crate::plan::options::Options;

/// The name of the bug that phones can make.
pub const UNBOUNDED_RETRIES: &str = "retry-without-budget";

#[derive(Debug, Clone, Copy)]
pub struct SeededBug {
    /// The name, for `--seeded-bug`.
    pub name: &'static str,
    pub description: &'static str,
    options: &'static str,
}

pub const ALL: &[SeededBug] = &[
    bug("ack-before-quorum", "a leader acknowledges writes before its followers have", CUTS),
    bug("ack-before-sync", "a write counts as durable before the sync", POWER),
    bug("vote-not-written", "a vote is sent but not written to disk", POWER),
    bug(
        "vote-overtakes",
        "a vote is sent before earlier entries are synced",
        "--plain --nodes 3 --only slow-disk,isolate,flap,crash-unsynced,power-loss",
    ),
    bug(
        "wiped-is-known",
        "a blank disk comes back under its old id",
        "--plain --nodes 3 --only blank,crash",
    ),
    bug("purge-above-snapshot", "the log is purged above the last snapshot", RARE_POWER_LOSS),
    bug(
        "ttl-frees-taken",
        "the offer's timer frees a driver who has accepted",
        "--plain --nodes 3 --with slow-cars --only slow-link",
    ),
    bug("release-frees-all", "a release frees the driver of any commitment", SHARED),
    bug("assign-again-refused", "a booking refuses a repeated assign", RETRIES),
    bug("accept-again-refused", "a repeated accept of a driver is refused", RETRIES),
    bug("hold-ignores-room", "a shared ride counts as one seat whatever it needs", SHARED),
    bug(
        "next-starts-early",
        "a next ride can begin during the trip before it",
        "--plain --nodes 3 --with small-gains --only slow-link",
    ),
    bug("private-ride-shared", "a private ride is matched like a shared one", SHARED),
    bug("short-pickup-cap", "no car is sent from more than five minutes away", PLAIN),
    bug("read-without-barrier", "a former leader still serves reads", CUTS),
    bug("hash-order", "a booking's offers are stored in hash order", PLAIN),
    bug("trip-actor-panics", "a trip's actor panics, and its supervisor hides that", PLAIN),
    bug("confirm-before-commit", "a payment intent is confirmed before it is committed", PAYMENTS),
    bug("refund-without-look-up", "a refund is repeated without a look at the provider", PAYMENTS),
    bug("share-paid-again", "a friend who pays their share twice is debited twice", PAYMENTS),
    bug("release-posts-again", "a repeated release posts the driver's earnings again", PAYMENTS),
    bug(
        "cursor-without-response",
        "the cursor of a sink moves although the sink has not responded",
        PAYMENTS,
    ),
    bug("daybook-drops-row", "some bookings get no row in the daybook", PLAIN),
    bug("refund-keeps-tax", "a refund takes back none of its ride's tax", PAYMENTS),
    bug(
        "billed-in-both-regions",
        "a ride that has ended in two regions is earned in both",
        "--plain --with two-regions,payments --only slow-link",
    ),
    bug("surge-after-off", "prices have surge although an operator has turned it off", OFFICE),
    bug("quote-ignored", "a booking gets the current price, not the one its rider saw", OFFICE),
    bug(
        UNBOUNDED_RETRIES,
        "phones repeat each call quickly and for a minute, even if it is useless",
        "--rush --only crash,pause",
    ),
    bug("sos-ack-before-sync", "an emergency is confirmed before it is on disk", EMERGENCIES),
    bug("sos-no-takeover", "only the node that accepted an emergency reports it", EMERGENCIES),
    bug(
        "sos-close-ignores-taps",
        "a closing includes taps that the agent did not know",
        "--plain --nodes 3 --with emergencies --only isolate",
    ),
    bug(
        "restore-revives",
        "a finished trip goes on if a phone brings it back",
        "--plain --with two-regions,slow-cars --only slow-link",
    ),
    bug(
        "fence-ignored",
        "a region that returns sends on the bookings of riders who have booked again",
        "--plain --with two-regions,slow-cars --only slow-link",
    ),
    bug(
        "view-shows-moved",
        "the live map shows a car in two cells",
        "--plain --nodes 3 --with live-map --only slow-link,lossy-link,isolate",
    ),
    bug("bootstrap-with-majority", "a majority of the seeds bootstraps a cluster", "--bootstrap"),
    bug(
        "ring-trusts-gossip",
        "a node that gossips keeps its cells, however slow it is",
        "--plain --nodes 3 --with long-fault,spare-cars,one-ring-key --only jittery-link",
    ),
    bug(
        "time-never-returns",
        "a partition's time stays ahead after a clock is corrected",
        "--plain --nodes 3 --only clock-jump",
    ),
    bug("no-top-speed", "a ride is billed whatever speed its distance needs", "--adversaries"),
    bug(
        "earnings-not-held",
        "a driver's earnings can be paid out before the rider has paid",
        "--adversaries",
    ),
    bug("sos-without-records", "an emergency has only what the phone sends", "--adversaries"),
    bug(
        "sos-one-limit",
        "strangers and signed-in callers share the places for emergencies",
        "--adversaries",
    ),
    bug("commit-not-stored", "a node restarts with the documents of its last snapshot", POWER),
    bug(
        "lag-ignored",
        "a replica that gets heartbeats but no entries stays ready",
        "--plain --nodes 3 --with long-fault --only mtu-black-hole",
    ),
    bug("evict-before-upload", "nodes evict segments that the database does not have yet", ARCHIVE),
    bug("evict-without-marks", "a node evicts segments to a copy of the database", ARCHIVE),
    bug("outage-is-absence", "a failed read of the database counts as no records", ARCHIVE),
    bug("lost-wake", "some applied commands wake no actor", ORDINARY),
    bug("cancel-bypasses-actor", "a running trip actor misses a cancellation", ORDINARY),
    bug("sos-forgets-lost-cars", "an emergency ignores a car whose trip was cancelled", ORDINARY),
    bug("aboard-pays-no-show", "a second car earns a no-show fee from a rider aboard", ORDINARY),
];

const ORDINARY: &str = "";
const PLAIN: &str = "--plain --nodes 3";
/// Nodes run long enough to purge their logs, and then all lose their memory.
const RARE_POWER_LOSS: &str =
    "--plain --nodes 3 --only slow-link,jittery-link,lossy-link,power-loss";
const POWER: &str = "--plain --nodes 3 --only power-loss,majority-loss,slow-disk";
const CUTS: &str = "--plain --nodes 3 --only isolate,mute,pause";
/// Commits whose responses are lost, so that they are repeated.
const RETRIES: &str =
    "--plain --nodes 3 --with actor-panics,spare-cars --only lossy-link,slow-disk";
const SHARED: &str = "--plain --nodes 3 --with shared-rides,slow-cars --only slow-link";
const PAYMENTS: &str =
    "--plain --nodes 3 --with payments,actor-panics,spare-cars --only lossy-link";
const ARCHIVE: &str = "--plain --nodes 3 --with archive --only slow-link";
const OFFICE: &str = "--plain --nodes 3 --with office --only slow-link";
const EMERGENCIES: &str =
    "--plain --nodes 3 --with emergencies --only power-loss,majority-loss,slow-disk";

const fn bug(name: &'static str, description: &'static str, options: &'static str) -> SeededBug {
    SeededBug { name, description, options }
}

impl SeededBug {
    pub fn named(name: &str) -> Option<Self> {
        ALL.iter().find(|bug| bug.name == name).copied()
    }

    /// Returns the options of the search for this bug, and of the control run without it.
    pub fn options(&self) -> Options {
        self.options.parse().expect("a test parses the options of all bugs")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique() {
        let names: std::collections::BTreeSet<&str> = ALL.iter().map(|bug| bug.name).collect();
        assert_eq!(names.len(), ALL.len());
    }

    #[test]
    fn options_survive_the_command_line_of_a_worker() {
        for options in ALL.iter().map(SeededBug::options) {
            assert_eq!(options.to_args().join(" ").parse::<Options>().unwrap(), options);
        }
    }
}
