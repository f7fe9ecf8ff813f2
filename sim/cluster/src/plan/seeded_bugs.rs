//! The seeded bugs that the simulation must detect, each with the faults that bring it out. They
//! show that the invariants can find something. Only builds with the feature `seeded-bugs` can make
//! them.

use crate::plan::fault::Kind;
use crate::plan::schedule::{FaultWeights, Scenario, of_kinds, usual};
use crate::plan::variant::Variant;

/// The name of the bug that phones can make.
pub const UNBOUNDED_RETRIES: &str = "retry-without-budget";

/// A seeded bug.
#[derive(Debug, Clone, Copy)]
pub struct SeededBug {
    /// The name, for `--seeded-bug`.
    pub name: &'static str,
    /// A description of the bug.
    pub what: &'static str,
    /// Kinds of faults that bring it out, besides crashes. If empty, all kinds are used.
    pub kinds: &'static [Kind],
    /// Whether it shows in rush hours, and not in ordinary runs.
    pub rush: bool,
    /// Whether it shows only where riders pay by card.
    pub pays: bool,
    /// Whether it shows only where riders call for help.
    pub calls: bool,
    /// Whether it shows only where drivers' phones have copies of their trips.
    pub regions: bool,
    /// Whether it shows only where an operator opens the live map.
    pub map: bool,
    /// The kind of run in which it shows.
    pub scenario: Scenario,
    /// The variant that it needs.
    pub variant: Option<Variant>,
}

/// All bugs.
pub const ALL: [SeededBug; 38] = [
    bug("ack-before-quorum", "a leader acknowledges writes before its followers have", &[]),
    bug("ack-before-sync", "a write counts as durable before the sync", POWER),
    bug("vote-not-written", "a vote is sent but not written to disk", POWER),
    bug("vote-overtakes", "a vote is sent before earlier entries are synced", SYNCS),
    bug("wiped-is-known", "a blank disk comes back under its old id", &[Kind::Blank]),
    bug("purge-above-snapshot", "the log is purged above the last snapshot", &[Kind::Crash]),
    bug("ttl-frees-taken", "the offer's timer frees a driver who has accepted", &[]),
    bug("release-frees-all", "a release frees the driver of any commitment", &[]),
    bug("assign-again-refused", "a booking refuses a repeated assign", &[]),
    bug("accept-again-refused", "a repeated accept of a driver is refused", &[]),
    bug("hold-ignores-room", "a shared ride counts as one seat whatever it needs", &[]),
    bug("next-starts-early", "a next ride can begin during the trip before it", &[]),
    bug("private-ride-shared", "a private ride is matched like a shared one", &[]),
    bug("short-pickup-cap", "no car is sent from more than five minutes away", &[]),
    bug("read-without-barrier", "a former leader still serves reads", CUTS),
    bug("hash-order", "a booking's offers are stored in hash order", &[]),
    bug("trip-actor-panics", "a trip's actor panics, and its supervisor hides that", &[]),
    paid("confirm-before-commit", "a payment intent is confirmed before it is committed"),
    paid("refund-without-look-up", "a refund is repeated without a look at the provider"),
    paid("share-paid-again", "a friend who pays their share twice is debited twice"),
    paid("release-posts-again", "a repeated release posts the driver's earnings again"),
    paid(
        "cursor-without-response",
        "the cursor of a sink moves although the sink has not responded",
    ),
    bug("daybook-drops-row", "some bookings get no row in the daybook", &[]),
    bug("surge-after-off", "prices have surge although an operator has turned it off", &[]),
    bug("quote-ignored", "a booking gets the current price, not the one its rider saw", &[]),
    SeededBug {
        rush: true,
        ..bug(UNBOUNDED_RETRIES, "phones repeat each call for a minute, even if it is useless", &[])
    },
    sos("sos-ack-before-sync", "an emergency is confirmed before it is on disk", POWER),
    sos("sos-no-takeover", "only the node that accepted an emergency reports it", POWER),
    sos("sos-close-ignores-taps", "a closing includes taps that the agent did not know", &[]),
    SeededBug {
        regions: true,
        ..bug("restore-revives", "a finished trip goes on if a phone brings it back", &[])
    },
    SeededBug {
        map: true,
        ..bug("view-shows-moved", "the live map shows a car in two cells", LATE)
    },
    SeededBug {
        scenario: Scenario::Bootstrap,
        ..bug("bootstrap-with-majority", "a majority of the seeds bootstraps a cluster", &[])
    },
    SeededBug {
        variant: Some(Variant::Gray),
        ..bug("ring-trusts-gossip", "a node that gossips keeps its cells, however slow it is", &[])
    },
    SeededBug {
        variant: Some(Variant::Clocks),
        ..bug(
            "time-never-returns",
            "a partition's time stays ahead after a clock is corrected",
            &[],
        )
    },
    exploited("no-top-speed", "a ride is billed whatever speed its distance needs"),
    exploited("earnings-not-held", "a driver's earnings can be paid out before the rider has paid"),
    exploited("sos-without-records", "an emergency has only what the phone sends"),
    exploited("sos-one-limit", "strangers and signed-in callers share the places for emergencies"),
];

/// Elections while disks are slow, and power cuts before writes are synced.
const SYNCS: &[Kind] = &[Kind::SlowDisk, Kind::CrashUnsynced, Kind::Isolate];
const POWER: &[Kind] = &[Kind::PowerLoss, Kind::MajorityLoss, Kind::SlowDisk];
const CUTS: &[Kind] = &[Kind::Isolate, Kind::Halves, Kind::Mute, Kind::Pause];

/// Messages between nodes are late or lost, and nodes disagree about the owners of cells.
const LATE: &[Kind] = &[Kind::SlowLink, Kind::LossyLink, Kind::Isolate, Kind::Halves];

const fn bug(name: &'static str, what: &'static str, kinds: &'static [Kind]) -> SeededBug {
    SeededBug {
        name,
        what,
        kinds,
        rush: false,
        pays: false,
        calls: false,
        regions: false,
        map: false,
        scenario: Scenario::City,
        variant: None,
    }
}

const fn paid(name: &'static str, what: &'static str) -> SeededBug {
    SeededBug { pays: true, ..bug(name, what, &[]) }
}

const fn sos(name: &'static str, what: &'static str, kinds: &'static [Kind]) -> SeededBug {
    SeededBug { calls: true, ..bug(name, what, kinds) }
}

const fn exploited(name: &'static str, what: &'static str) -> SeededBug {
    SeededBug { scenario: Scenario::Adversaries, ..bug(name, what, &[]) }
}

impl SeededBug {
    /// Returns the bug with this name.
    pub fn named(name: &str) -> Option<Self> {
        ALL.into_iter().find(|bug| bug.name == name)
    }
    /// Returns the flags of the same search without the bug.
    pub fn control_flags(&self) -> Vec<String> {
        let names: Vec<&str> = self.kinds.iter().map(|kind| kind.as_str()).collect();
        let only = if names.is_empty() { vec![] } else { vec!["--only".into(), names.join(",")] };
        let workload = [
            (self.rush, "--rush"),
            (self.pays, "--paid"),
            (self.calls, "--emergencies"),
            (self.regions, "--regions=2"),
            (self.map, "--map"),
            (self.scenario == Scenario::Bootstrap, "--bootstrap"),
            (self.scenario == Scenario::Adversaries, "--adversaries"),
        ];
        let workload = workload.into_iter().filter(|(is, _)| *is).map(|(_, flag)| flag.into());
        workload.chain(self.variant.map(|it| it.flag().into())).chain(only).collect()
    }
    /// The weights of faults for its search.
    pub fn fault_weights(&self) -> FaultWeights {
        if self.kinds.is_empty() { usual() } else { of_kinds(self.kinds) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique() {
        let names: std::collections::BTreeSet<&str> = ALL.iter().map(|bug| bug.name).collect();
        assert_eq!(names.len(), ALL.len());
        assert!(ALL.iter().all(|bug| SeededBug::named(bug.name).is_some()));
    }
}
