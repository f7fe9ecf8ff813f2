//! Clients that keep reading history while it moves to the archive database. They remember what
//! cannot change, such as a row of the daybook. A later read may fail, but if it succeeds, it must
//! show all of that again.
//!
//! The few rides of a run would hardly fill a segment. So each partition also has a *saver*, a
//! rider whose wallet gets a credit every second or two. The rides' records share those segments.
//!
//! # Not done
//! An ended booking and its trip stay in the live state for ten minutes, so no run evicts them.

use super::{City, POLL_INTERVAL, expect_success};
use crate::clients::accountant::{CITIES, DAYS};
use crate::clients::phone::{ATTEMPT_TIMEOUT, Phone};
use crate::invariants::Violation;
use crate::plan::schedule::PARTITIONS;
use crate::random::SeededRng;
use crate::world::hosts::name;
use crate::world::libc_overrides;
use ledger::replicated::OffloadStatus;
use proto::slot::SlotMap;
use proto::{DriverId, PaymentId, RiderId, TripId};
use serde_json::{Value, json};
use sim_harness::history::{Observation, Operation, PaymentObservation};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::sleep;

const UNCHANGED: &str = "old records neither vanish nor change";
const RECOVERS: &str = "the archive recovers";

/// The pause between two credits of a saver, in milliseconds.
const CREDIT_PAUSE_MS: Range<u64> = 600..1_800;
/// The length of a credit's reason. At most six such credits fill a segment.
const REASON_CHARS: usize = 256;
const READ_INTERVAL: Duration = Duration::from_millis(250);
/// Entries in a page. It is small, so that pages begin on either side of the watermark.
const PAGE: usize = 16;
/// How long the audit waits for the uploads, and then for its reads. A leader tries again three
/// seconds after a failure.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Something that a client can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Wallet(RiderId),
    Trips(DriverId),
    Statement(DriverId),
    Daybook { city: u16 },
    Payment(PaymentId),
    Receipt(TripId),
}

impl Source {
    fn path(self) -> String {
        match self {
            Self::Wallet(rider) => format!("/v1/riders/{rider}/wallet?limit={PAGE}"),
            Self::Trips(driver) => format!("/v1/drivers/{driver}/bookings?limit={PAGE}"),
            Self::Statement(driver) => format!("/v1/drivers/{driver}/statement?limit={PAGE}"),
            Self::Daybook { city } => format!("/v1/daybook?city={city}&{}&limit={PAGE}", DAYS[0]),
            Self::Payment(payment) => format!("/v1/payments/{payment}"),
            Self::Receipt(trip) => format!("/v1/trips/{trip}/receipt"),
        }
    }

    /// Returns what is final in a response, as one text for each record.
    fn facts(self, page: &Value) -> Vec<String> {
        let list = |name: &str| page[name].as_array().expect("a page has its list").as_slice();
        let if_paid =
            |status: &str| if page[status] == "PAID" { std::slice::from_ref(page) } else { &[] };
        let (records, fields): (&[Value], &[&str]) = match self {
            Self::Wallet(_) => (list("entries"), &["change_minor"]),
            Self::Trips(_) => (list("bookings"), &["trip_id", "status", "ended_at_ms"]),
            Self::Statement(_) => (list("entries"), &["at_ms", "change_minor", "balance_minor"]),
            Self::Daybook { .. } => (list("rows"), &["booking_id", "outcome", "total_minor"]),
            Self::Payment(_) => (if_paid("status"), &["total_minor", "settled_at_ms"]),
            Self::Receipt(_) => (if_paid("payment_status"), &["total_minor", "ended_at_ms"]),
        };
        let fact = |record: &Value| {
            Vec::from_iter(fields.iter().map(|name| format!("{name} {}", record[*name]))).join(", ")
        };
        records.iter().map(fact).collect()
    }
}

/// What nodes have confirmed or shown. History stays in its region, so each key also says whether
/// the clients had moved to the second one.
#[derive(Debug, Default)]
pub struct OldRecords(RefCell<BTreeMap<(bool, Source), BTreeSet<String>>>);

impl OldRecords {
    /// Returns how many credits each saver is known to have, in a run with one region.
    pub(super) fn credits(&self) -> Vec<(RiderId, usize)> {
        let known = self.0.borrow();
        let count = |rider| known.get(&(false, Source::Wallet(rider))).map_or(0, BTreeSet::len);
        savers().map(|(_, rider)| (rider, count(rider))).collect()
    }

    fn add(&self, has_moved: bool, source: Source, facts: impl IntoIterator<Item = String>) {
        self.0.borrow_mut().entry((has_moved, source)).or_default().extend(facts);
    }
}

/// Returns the name and id of one rider in each partition.
pub(super) fn savers() -> impl Iterator<Item = (String, RiderId)> {
    SlotMap::even(PARTITIONS).groups().map(|group| {
        let slots = SlotMap::even(PARTITIONS);
        let mut names = (0..).map(|n| format!("saver {n}"));
        let name = names.find(|name| slots.group(RiderId::of_name(name).slot()) == group);
        let name = name.expect("some name falls into each partition");
        let rider = RiderId::of_name(&name);
        (name, rider)
    })
}

/// Starts the savers, the reader and the faults of the databases. All end with the other faults.
pub fn all(city: &Rc<City>) -> Vec<JoinHandle<()>> {
    let mut tasks = vec![spawn_local(read_rides(Rc::clone(city)))];
    tasks.extend(savers().map(|(name, rider)| spawn_local(save(Rc::clone(city), name, rider))));
    for (region, database) in city.cluster.archives().iter().cloned().enumerate() {
        let rng = SeededRng::of(city.seed, &format!("archive {region}"));
        tasks.push(spawn_local(database.fail_until(city.plan.heal, city.plan.slowdown(), rng)));
    }
    tasks
}

fn has_moved(city: &City) -> bool {
    city.lines.traffic().have_moved
}

async fn save(city: Rc<City>, name: String, rider: RiderId) {
    let mut phone = city.phone(&name);
    city.register(&mut phone, "/v1/riders", json!({ "name": name, "external_id": name })).await;
    let policy = expect_success("reading the policy", phone.get("/v1/policy").await);
    let currency = &policy["policy"]["tariff"]["currency"];
    let (path, wallet) = (format!("/v1/riders/{rider}/wallet"), Source::Wallet(rider));
    // Each credit has another amount, which identifies it.
    for minor in (1_u64..).take_while(|_| !city.is_closing()) {
        let reason = "x".repeat(REASON_CHARS);
        let credit = json!({
            "kind": "CREDIT", "amount_minor": minor, "currency": currency, "reason": reason,
        });
        expect_success("crediting a wallet", phone.post(&path, credit).await);
        let confirmed = wallet.facts(&json!({ "entries": [{ "change_minor": minor }] }));
        city.old_records.add(has_moved(&city), wallet, confirmed);
        let _may_fail = check(&city, &mut phone, wallet).await;
        city.pause(phone.rng().ms(CREDIT_PAUSE_MS)).await;
    }
}

/// Reads what rides leave behind, in random order.
async fn read_rides(city: Rc<City>) {
    let mut phone = city.phone("reader of old rides");
    while !city.is_closing() {
        let mut sources = Vec::from(CITIES.map(|city| Source::Daybook { city }));
        for Observation { operation, .. } in city.history.read() {
            if let Operation::DriverAcked { driver } = operation {
                sources.extend([Source::Trips(driver), Source::Statement(driver)]);
            } else if let Operation::Payment(PaymentObservation::Billed { trip, .. }) = operation {
                sources.extend([Source::Receipt(trip), Source::Payment(PaymentId::of(trip))]);
            }
        }
        let source = phone.rng().choose(&sources);
        let _may_fail = check(&city, &mut phone, source).await;
        city.pause(READ_INTERVAL).await;
    }
}

/// Reads all pages of a source once, each at some node. Reports what was known before and is
/// missing now. Only one client reads each source, so nothing becomes known during the read.
async fn check(city: &City, phone: &mut Phone, source: Source) -> Result<(), String> {
    let had_moved = has_moved(city);
    let mut shown = BTreeSet::new();
    let mut cursor = Some(String::new());
    while let Some(after) = cursor {
        let (node, path) = (phone.node(), source.path() + &after);
        let page = match phone.try_at(node, ATTEMPT_TIMEOUT, "GET", &path, "", None).await {
            Ok(page) => page,
            Err(why) if why.starts_with("404") => break,
            Err(why) => return Err(format!("{path} cannot be read: {why}")),
        };
        shown.extend(source.facts(&page));
        cursor = page["next_cursor"].as_str().map(|next| format!("&cursor={next}"));
    }
    if has_moved(city) != had_moved {
        return Err("the region was lost meanwhile".to_owned());
    }
    if let Some(known) = city.old_records.0.borrow().get(&(had_moved, source))
        && let Some(missing) = known.difference(&shown).next()
    {
        let what = format!("{} no longer shows the record with {missing}", source.path());
        city.report_violations([Violation::new(UNCHANGED, what)]);
    }
    if !shown.is_empty() {
        city.old_records.add(had_moved, source, shown);
    }
    Ok(())
}

/// Returns true if a node has uploaded all segments of the partitions that it leads.
pub(super) fn is_drained(status: &OffloadStatus) -> bool {
    status.problem.is_none() && status.unchecked_series == 0 && status.pending_segments == 0
}

/// Checks that the backlog drains after all faults, and that all known records can be read.
pub async fn audit(city: &City) {
    let backlog = async || {
        let mut statuses = city.cluster.offload_statuses().into_iter();
        let late = statuses.find(|(_, status)| !is_drained(status));
        late.map_or(Ok(()), |(node, status)| Err(format!("{} has {status:?}", name(node))))
    };
    let mut failures = Vec::from_iter(retry(libc_overrides::now() + AUDIT_TIMEOUT, backlog).await);
    let mut phone = city.phone("auditor of old records");
    let known = Vec::from_iter(city.old_records.0.borrow().keys().copied());
    let until = libc_overrides::now() + AUDIT_TIMEOUT;
    for (_, source) in known.into_iter().filter(|(had_moved, _)| *had_moved == has_moved(city)) {
        failures.extend(retry(until, async || check(city, &mut phone, source).await).await);
    }
    city.report_violations(failures.into_iter().map(|what| Violation::new(RECOVERS, what)));
}

/// Repeats an attempt until it succeeds. Returns its last error if the time `until` comes first.
pub(super) async fn retry(
    until: Duration,
    mut attempt: impl AsyncFnMut() -> Result<(), String>,
) -> Option<String> {
    loop {
        let error = attempt().await.err();
        if error.is_none() || libc_overrides::now() >= until {
            return error;
        }
        sleep(POLL_INTERVAL).await;
    }
}
