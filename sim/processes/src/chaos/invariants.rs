//! The invariants of a run besides those of [`sim_harness::checker`]. The cluster recovers from
//! every fault, gives no unexpected responses, sends no notification twice, and serves locations on
//! both sides of every network partition. Also decides whether the run is valid. All are pure
//! functions of the evidence.

use super::fault::Kind;
use super::fault_record::{FaultRecord, FaultStats};
use super::locate::{LocationStats, Probe};
use super::notifications::{DeliveryLog, event_of};
use proto::{Code, EventId};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// A violation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Violation {
    /// The name of the invariant.
    pub invariant: String,
    pub what: String,
}

impl Violation {
    pub(super) fn new(invariant: &str, what: impl Into<String>) -> Self {
        Self { invariant: invariant.to_owned(), what: what.into() }
    }
}

/// **The cluster recovers from every fault**: nodes become ready again, all replicas catch up, and
/// each partition that lost its leader accepts writes from another node within half a minute.
pub(super) fn check_recovery(records: &[FaultRecord]) -> Vec<Violation> {
    let mut violations = Vec::new();
    for FaultRecord { kind, nodes, at_ms, wrong, takeover, .. } in records {
        let whose = format!("{kind} of {} at {:.1} s", nodes.join(" "), *at_ms as f64 / 1000.0);
        for what in wrong {
            violations.push(Violation::new("recovers", format!("{whose}: {what}")));
        }
        for first in takeover.iter().filter(|first| first.after_ms.is_none()) {
            let what = format!("{whose}: partition {} did not respond for 30 s", first.group);
            violations.push(Violation::new("recovers", what));
        }
    }
    violations
}

/// The first number of codes about users, bookings and trips. A correct client may get such
/// refusals.
const FIRST_REFUSAL_CODE: u16 = 3_000;

/// **Clients only get OK, a final refusal, or RETRY.** A try without a response counts as RETRY.
/// The checker verifies the result.
pub(super) fn check_responses(outcomes: &BTreeMap<String, u64>) -> Vec<Violation> {
    let is_expected = |outcome: &str| {
        let (status, code) = outcome.split_once(' ').unwrap_or((outcome, ""));
        let Ok(status) = status.parse::<u16>() else {
            return !outcome.starts_with("unreadable");
        };
        let code = Code::ALL.iter().find(|known| known.as_str() == code);
        let refusal = |code: &Code| *code as u16 >= FIRST_REFUSAL_CODE;
        match status {
            200..=299 => true,
            429 | 503 => code.is_some_and(|code| code.retryable()),
            400..=499 => code.is_some_and(refusal),
            _other => false,
        }
    };
    let unexpected = outcomes.iter().filter(|(outcome, _)| !is_expected(outcome));
    unexpected
        .map(|(outcome, n)| Violation::new("responses", format!("{n} times `{outcome}`")))
        .collect()
}

/// **No push or SMS is delivered twice**, whatever the services return.
pub(super) fn check_no_duplicate_notifications(journal: &DeliveryLog) -> Vec<Violation> {
    let repeated = journal.times.iter().filter(|(_, times)| **times > 1);
    repeated
        .map(|(id, times)| {
            Violation::new("notifications", format!("{id} was delivered {times} times"))
        })
        .collect()
}

/// **Each notification to a rider tells of a change that a consumer of events has too.** `consumed`
/// are its messages. Warnings and the changes of drivers' records have no messages.
pub(super) fn check_notifications_match_events<'a>(
    journal: &DeliveryLog,
    consumed: impl Iterator<Item = &'a EventId>,
) -> Vec<Violation> {
    let command = |event: EventId| (event.partition, event.index);
    let commands: BTreeSet<_> = consumed.copied().map(command).collect();
    let is_known = |event| commands.contains(&command(event)) || journal.warnings.contains(&event);
    let is_true = |id: &str| event_of(id).is_some_and(is_known);
    let wrong = journal.arrived_ms.keys().filter(|id| id.contains("/rdr_") && !is_true(id));
    wrong
        .map(|id| {
            Violation::new("notifications", format!("no message tells of the change of {id}"))
        })
        .collect()
}

/// After a network partition, the two sides have this long to detect it.
const DETECTION_MS: u64 = 2_000;
/// After a cut ends, positions must be found again within this time.
const POSITION_RECOVERY_MS: u64 = 20_000;
/// With fewer checks of a node index, the result means nothing.
const PROBES_MIN: usize = 4;

/// The part of a cut in which both sides must serve.
fn split_time(record: &FaultRecord) -> std::ops::Range<u64> {
    record.at_ms + DETECTION_MS..record.healed_ms
}

/// The cuts with two separate sides. In a bridge, a ring or a one-way cut, nodes still learn about
/// each other through others, so there are no sides. A node may then receive requests for a cell
/// whose owner is alive, but out of reach.
fn cuts(records: &[FaultRecord]) -> impl Iterator<Item = &FaultRecord> {
    let has_sides = |kind: Kind| matches!(kind, Kind::Isolate | Kind::Split);
    records.iter().filter(move |one| has_sides(one.kind) && one.skipped.is_none())
}

/// How locations were served during cuts with two sides.
pub(super) fn served_in_cuts(records: &[FaultRecord], looks: &[Probe]) -> LocationStats {
    let within =
        |look: &&Probe| cuts(records).any(|record| split_time(record).contains(&look.at_ms));
    LocationStats::of(looks.iter().filter(within))
}

/// **Locations are served on both sides of every cut**, and found again after its end.
pub(super) fn check_locations(
    records: &[FaultRecord],
    looks: &[Probe],
    node_indexes: usize,
) -> Vec<Violation> {
    let mut violations = Vec::new();
    for record in cuts(records) {
        let healed = record.healed_ms;
        for node_index in 0..node_indexes {
            let of_node = |during: std::ops::Range<u64>| {
                let within = move |look: &&Probe| {
                    look.node_index == node_index && during.contains(&look.at_ms)
                };
                LocationStats::of(looks.iter().filter(within))
            };
            let whose = |what: &str| {
                let FaultRecord { kind, at_ms, .. } = record;
                format!(
                    "node {} {what} of {kind} at {:.1} s",
                    node_index + 1,
                    *at_ms as f64 / 1000.0
                )
            };
            let split = of_node(split_time(record));
            if split.looks >= PROBES_MIN && (split.wrote == 0 || split.read == 0) {
                violations.push(Violation::new(
                    "locations",
                    whose(&format!("served nothing during the cut ({split:?})")),
                ));
            }
            let after = of_node(healed..healed + POSITION_RECOVERY_MS);
            if after.looks >= PROBES_MIN && after.found == 0 {
                violations.push(Violation::new(
                    "locations",
                    whose("did not find its driver within 20 s after the end"),
                ));
            }
        }
    }
    violations
}

/// If a smaller share of the requests got a final response, the run is invalid.
const SETTLED_SHARE_MIN: f64 = 0.5;

/// **The run is valid**: each kind of fault occurred and hit a leader, and clients got responses.
/// Returns the reasons if it is not.
pub(super) fn invalid_run_reasons(
    kinds: &[Kind],
    by_kind: &BTreeMap<Kind, FaultStats>,
    requested: u64,
    settled: u64,
    unrecovered: bool,
) -> Vec<String> {
    let mut void = Vec::new();
    let of = |kind: &Kind| by_kind.get(kind).map_or((0, 0), |of| (of.times, of.hit_leader));
    for kind in kinds {
        match of(kind) {
            (0, _) => void.push(format!("{kind} never occurred")),
            (_, 0) => void.push(format!("{kind} never hit a leader")),
            (_, _) => {}
        }
    }
    if (settled as f64) < requested as f64 * SETTLED_SHARE_MIN {
        void.push(format!("only {settled} of {requested} requests got a final response"));
    }
    if unrecovered {
        void.push("stopped, because the cluster did not recover from several faults".into());
    }
    void
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nodes::takeover::FirstSuccess;

    #[test]
    fn a_notification_to_a_rider_needs_a_message_of_its_command() {
        let ids = ["evt_1_5_0/rdr_A/sms/0", "evt_1_6_0/rdr_A/sms/0", "evt_2_9_0/drv_B/fcm/0"];
        let arrived_ms = ids.map(|id| (id.to_owned(), 0)).into();
        let journal = DeliveryLog { arrived_ms, ..DeliveryLog::default() };
        let consumed: [EventId; 1] = ["evt_1_5_1".parse().unwrap()];
        let what = format!("no message tells of the change of {}", ids[1]);
        assert_eq!(
            check_notifications_match_events(&journal, consumed.iter()),
            [Violation::new("notifications", what)]
        );
    }

    fn record(kind: Kind, at_ms: u64, healed_ms: u64) -> FaultRecord {
        FaultRecord {
            kind,
            nodes: vec!["n1".into()],
            node_indexes: vec![0],
            what: String::new(),
            at_ms,
            healed_ms,
            whole_after_ms: Some(10),
            led: 3,
            takeover: vec![FirstSuccess { group: 7, after_ms: Some(900) }],
            requested: 10,
            repeated: 1,
            late: 0,
            beside: false,
            wrong: vec![],
            skipped: None,
        }
    }

    #[test]
    fn a_partition_that_stays_away_is_named() {
        let good = record(Kind::Kill, 0, 10);
        assert_eq!(check_recovery(std::slice::from_ref(&good)), []);
        let never = vec![FirstSuccess { group: 7, after_ms: None }];
        let bad = FaultRecord { takeover: never, wrong: vec!["lacking".into()], ..good };
        let violations = check_recovery(&[bad]);
        assert_eq!(violations.len(), 2);
        assert!(violations[1].what.contains("partition 7"), "{violations:?}");
    }

    #[test]
    fn clients_may_see_ok_refusals_and_retry_only() {
        let good = [
            "200",
            "201",
            "503 RETRY",
            "503 NOT_READY",
            "429 RATE_LIMITED",
            "409 DRIVER_BUSY",
            "410 OFFER_TAKEN",
            "timeout",
            "connection lost",
            "no connection",
            "gave up",
        ];
        let outcomes = |all: &[&str]| all.iter().map(|one| ((*one).to_owned(), 1)).collect();
        assert_eq!(check_responses(&outcomes(&good)), []);
        let bad = [
            "500",
            "400 BAD_REQUEST",
            "404 NO_SUCH_PATH",
            "503",
            "502 RETRY",
            "unreadable frame",
            "409 MYSTERY",
        ];
        assert_eq!(check_responses(&outcomes(&bad)).len(), bad.len());
    }

    /// Checks of two node indexes, twice a second for a minute.
    fn looks(change: impl Fn(&mut Probe)) -> Vec<Probe> {
        let look = |n: u64| {
            let node_index = usize::from(n % 2 == 1);
            let mut look =
                Probe { at_ms: n / 2 * 500, node_index, wrote: true, read: true, found: true };
            change(&mut look);
            look
        };
        (0..240).map(look).collect()
    }

    #[test]
    fn both_sides_serve_locations_and_find_them_again() {
        let cut = [record(Kind::Split, 10_000, 20_000)];
        assert_eq!(check_locations(&cut, &looks(|_| {}), 2), []);
        let in_cut = |look: &Probe| (10_000..20_000).contains(&look.at_ms);
        let deaf = looks(|look| look.wrote = !(in_cut(look) && look.node_index == 1));
        let violations = check_locations(&cut, &deaf, 2);
        assert!(
            violations.len() == 1 && violations[0].what.starts_with("node 2 served nothing"),
            "{violations:?}"
        );
        let stale = looks(|look| look.found = look.node_index == 1 || look.at_ms < 20_000);
        let violations = check_locations(&cut, &stale, 2);
        assert!(
            violations.len() == 1 && violations[0].what.starts_with("node 1 did not find"),
            "{violations:?}"
        );
        assert_eq!(check_locations(&[record(Kind::Kill, 10_000, 20_000)], &deaf, 2), []);
        assert_eq!(served_in_cuts(&cut, &deaf).looks, 32);
    }

    #[test]
    fn a_run_that_missed_a_kind_or_its_leaders_proves_nothing() {
        let met = FaultStats { times: 2, hit_leader: 1, ..FaultStats::default() };
        let missed = FaultStats { times: 2, ..FaultStats::default() };
        let by_kind = BTreeMap::from([(Kind::Kill, met), (Kind::Pause, missed)]);
        let kinds = [Kind::Kill, Kind::Pause, Kind::Wipe];
        assert_eq!(
            invalid_run_reasons(&kinds[..1], &by_kind, 100, 99, false),
            Vec::<String>::new()
        );
        let why = invalid_run_reasons(&kinds, &by_kind, 100, 49, true);
        assert_eq!(why.len(), 4, "{why:?}");
    }
}
