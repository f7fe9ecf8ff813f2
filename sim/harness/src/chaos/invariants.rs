//! The laws of a run besides those of [`crate::checker`]. The cluster recovers from every fault,
//! gives no unexpected answers, sends no notice twice, and serves locations on both sides of every
//! network partition. Also decides whether the run is valid. All are pure functions of the
//! evidence.

use super::fault::Kind;
use super::fault_record::{FaultRecord, OfKind};
use super::locate::{Look, Served};
use super::notifications::{Journal, event_of};
use proto::{Code, EventId};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// A broken law.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Broken {
    /// The name of the law.
    pub law: String,
    /// The evidence.
    pub what: String,
}

impl Broken {
    pub(super) fn new(law: &str, what: impl Into<String>) -> Self {
        Self { law: law.to_owned(), what: what.into() }
    }
}

/// **The cluster recovers from every fault**: nodes become ready again, all replicas catch up, and
/// each partition that lost its leader accepts writes from another node within half a minute.
pub(super) fn recovers(records: &[FaultRecord]) -> Vec<Broken> {
    let mut broken = Vec::new();
    for FaultRecord { kind, nodes, at_ms, wrong, takeover, .. } in records {
        let whose = format!("{kind} of {} at {:.1} s", nodes.join(" "), *at_ms as f64 / 1000.0);
        for what in wrong {
            broken.push(Broken::new("recovers", format!("{whose}: {what}")));
        }
        for first in takeover.iter().filter(|first| first.after_ms.is_none()) {
            let what = format!("{whose}: partition {} did not answer for 30 s", first.group);
            broken.push(Broken::new("recovers", what));
        }
    }
    broken
}

/// The first number of codes about users, bookings and trips. A correct client may get such
/// refusals.
const REFUSALS_FROM: u16 = 3_000;

/// **Clients only get OK, a final refusal, or RETRY.** A try without an answer counts as RETRY. The
/// checker verifies the result.
pub(super) fn answers(outcomes: &BTreeMap<String, u64>) -> Vec<Broken> {
    let is_expected = |outcome: &str| {
        let (status, code) = outcome.split_once(' ').unwrap_or((outcome, ""));
        let Ok(status) = status.parse::<u16>() else {
            return !outcome.starts_with("unreadable");
        };
        let code = Code::ALL.iter().find(|known| known.as_str() == code);
        let refusal = |code: &Code| *code as u16 >= REFUSALS_FROM;
        match status {
            200..=299 => true,
            429 | 503 => code.is_some_and(|code| code.retryable()),
            400..=499 => code.is_some_and(refusal),
            _other => false,
        }
    };
    let unexpected = outcomes.iter().filter(|(outcome, _)| !is_expected(outcome));
    unexpected
        .map(|(outcome, n)| Broken::new("answers", format!("{n} times `{outcome}`")))
        .collect()
}

/// **No push or SMS is delivered twice**, whatever the services answer.
pub(super) fn notices(journal: &Journal) -> Vec<Broken> {
    let repeated = journal.times.iter().filter(|(_, times)| **times > 1);
    repeated
        .map(|(id, times)| Broken::new("notices", format!("{id} was delivered {times} times")))
        .collect()
}

/// **Each notice to a rider tells of a change that a consumer of events has too.** `consumed` are
/// its messages. The changes of drivers' records have no messages.
pub(super) fn notices_are_true<'a>(
    journal: &Journal,
    consumed: impl Iterator<Item = &'a EventId>,
) -> Vec<Broken> {
    let command = |event: EventId| (event.partition, event.index);
    let commands: BTreeSet<_> = consumed.copied().map(command).collect();
    let is_true = |id: &str| event_of(id).is_some_and(|event| commands.contains(&command(event)));
    let wrong = journal.arrived_ms.keys().filter(|id| id.contains("/rdr_") && !is_true(id));
    wrong
        .map(|id| Broken::new("notices", format!("no message tells of the change of {id}")))
        .collect()
}

/// After a cut, the two sides have this long to notice it.
const NOTICE_MS: u64 = 2_000;
/// After a cut ends, positions must be found again within this time.
const FRESH_MS: u64 = 20_000;
/// With fewer checks of a seat, the result means nothing.
const LOOKS_MIN: usize = 4;

/// The part of a cut in which both sides must serve.
fn split_time(record: &FaultRecord) -> std::ops::Range<u64> {
    record.at_ms + NOTICE_MS..record.healed_ms
}

/// The cuts with two separate sides. In a bridge, a ring or a one-way cut, nodes still learn about
/// each other through others, so there are no sides. A node may then receive requests for a cell
/// whose owner is alive, but out of reach.
fn cuts(records: &[FaultRecord]) -> impl Iterator<Item = &FaultRecord> {
    let has_sides = |kind: Kind| matches!(kind, Kind::Isolate | Kind::Split);
    records.iter().filter(move |one| has_sides(one.kind) && one.skipped.is_none())
}

/// How locations were served during cuts with two sides.
pub(super) fn served_in_cuts(records: &[FaultRecord], looks: &[Look]) -> Served {
    let within =
        |look: &&Look| cuts(records).any(|record| split_time(record).contains(&look.at_ms));
    Served::of(looks.iter().filter(within))
}

/// **Locations are served on both sides of every cut**, and found again after its end.
pub(super) fn locations(records: &[FaultRecord], looks: &[Look], seats: usize) -> Vec<Broken> {
    let mut broken = Vec::new();
    for record in cuts(records) {
        let healed = record.healed_ms;
        for seat in 0..seats {
            let of_seat = |during: std::ops::Range<u64>| {
                let within = move |look: &&Look| look.seat == seat && during.contains(&look.at_ms);
                Served::of(looks.iter().filter(within))
            };
            let whose = |what: &str| {
                let FaultRecord { kind, at_ms, .. } = record;
                format!("seat {} {what} of {kind} at {:.1} s", seat + 1, *at_ms as f64 / 1000.0)
            };
            let split = of_seat(split_time(record));
            if split.looks >= LOOKS_MIN && (split.wrote == 0 || split.read == 0) {
                broken.push(Broken::new(
                    "locations",
                    whose(&format!("served nothing during the cut ({split:?})")),
                ));
            }
            let after = of_seat(healed..healed + FRESH_MS);
            if after.looks >= LOOKS_MIN && after.found == 0 {
                broken.push(Broken::new(
                    "locations",
                    whose("did not find its driver within 20 s after the end"),
                ));
            }
        }
    }
    broken
}

/// If a smaller share of the requests got a final answer, the run is invalid.
const SETTLED_SHARE_MIN: f64 = 0.5;

/// **The run is valid**: each kind of fault occurred and hit a leader, and clients got answers.
/// Returns the reasons if it is not.
pub(super) fn void(
    kinds: &[Kind],
    by_kind: &BTreeMap<Kind, OfKind>,
    (asked, settled): (u64, u64),
    hopeless: bool,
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
    if (settled as f64) < asked as f64 * SETTLED_SHARE_MIN {
        void.push(format!("only {settled} of {asked} requests got a final answer"));
    }
    if hopeless {
        void.push("stopped, because the cluster did not recover from several faults".into());
    }
    void
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nodes::takeover::FirstSuccess;

    #[test]
    fn a_notice_to_a_rider_needs_a_message_of_its_command() {
        let ids = ["evt_1_5_0/rdr_A/sms/0", "evt_1_6_0/rdr_A/sms/0", "evt_2_9_0/drv_B/fcm/0"];
        let arrived_ms = ids.map(|id| (id.to_owned(), 0)).into();
        let journal = Journal { arrived_ms, ..Journal::default() };
        let consumed: [EventId; 1] = ["evt_1_5_1".parse().unwrap()];
        let what = format!("no message tells of the change of {}", ids[1]);
        assert_eq!(notices_are_true(&journal, consumed.iter()), [Broken::new("notices", what)]);
    }

    fn record(kind: Kind, at_ms: u64, healed_ms: u64) -> FaultRecord {
        FaultRecord {
            kind,
            nodes: vec!["n1".into()],
            seats: vec![0],
            what: String::new(),
            at_ms,
            healed_ms,
            whole_after_ms: Some(10),
            led: 3,
            takeover: vec![FirstSuccess { group: 7, after_ms: Some(900) }],
            asked: 10,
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
        assert_eq!(recovers(std::slice::from_ref(&good)), []);
        let never = vec![FirstSuccess { group: 7, after_ms: None }];
        let bad = FaultRecord { takeover: never, wrong: vec!["lacking".into()], ..good };
        let broken = recovers(&[bad]);
        assert_eq!(broken.len(), 2);
        assert!(broken[1].what.contains("partition 7"), "{broken:?}");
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
        assert_eq!(answers(&outcomes(&good)), []);
        let bad = [
            "500",
            "400 BAD_REQUEST",
            "404 NO_SUCH_PATH",
            "503",
            "502 RETRY",
            "unreadable frame",
            "409 MYSTERY",
        ];
        assert_eq!(answers(&outcomes(&bad)).len(), bad.len());
    }

    /// Checks of two seats, twice a second for a minute.
    fn looks(change: impl Fn(&mut Look)) -> Vec<Look> {
        let look = |n: u64| {
            let seat = usize::from(n % 2 == 1);
            let mut look = Look { at_ms: n / 2 * 500, seat, wrote: true, read: true, found: true };
            change(&mut look);
            look
        };
        (0..240).map(look).collect()
    }

    #[test]
    fn both_sides_serve_locations_and_find_them_again() {
        let cut = [record(Kind::Split, 10_000, 20_000)];
        assert_eq!(locations(&cut, &looks(|_| {}), 2), []);
        let in_cut = |look: &Look| (10_000..20_000).contains(&look.at_ms);
        let deaf = looks(|look| look.wrote = !(in_cut(look) && look.seat == 1));
        let broken = locations(&cut, &deaf, 2);
        assert!(
            broken.len() == 1 && broken[0].what.starts_with("seat 2 served nothing"),
            "{broken:?}"
        );
        let stale = looks(|look| look.found = look.seat == 1 || look.at_ms < 20_000);
        let broken = locations(&cut, &stale, 2);
        assert!(
            broken.len() == 1 && broken[0].what.starts_with("seat 1 did not find"),
            "{broken:?}"
        );
        assert_eq!(locations(&[record(Kind::Kill, 10_000, 20_000)], &deaf, 2), []);
        assert_eq!(served_in_cuts(&cut, &deaf).looks, 32);
    }

    #[test]
    fn a_run_that_missed_a_kind_or_its_leaders_proves_nothing() {
        let met = OfKind { times: 2, hit_leader: 1, ..OfKind::default() };
        let missed = OfKind { times: 2, ..OfKind::default() };
        let by_kind = BTreeMap::from([(Kind::Kill, met), (Kind::Pause, missed)]);
        let kinds = [Kind::Kill, Kind::Pause, Kind::Wipe];
        assert_eq!(void(&kinds[..1], &by_kind, (100, 99), false), Vec::<String>::new());
        let why = void(&kinds, &by_kind, (100, 49), true);
        assert_eq!(why.len(), 4, "{why:?}");
    }
}
