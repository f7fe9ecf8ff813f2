//! How many incidents may be open, and how much a phone may store in each.
//!
//! * A token may be stolen, so each rider or driver has a limit. The caller who comes after it may
//!   be the honest one: their emergency is accepted as one without a valid token, and an agent
//!   checks it.
//! * Each verified incident calls the dispatch centre, and a tenant can invent any number of
//!   people. So each tenant has limits too, which nobody outside it can use up. Most of that room
//!   is reserved for people without an open incident.
//! * An anonymous emergency needs no proof, so each address has a few places. Many phones share
//!   an address, so its limit never refuses a caller with a valid token. Nothing refuses an alarm
//!   of the cluster itself.
//! * Strangers could fill the disk, which ends the node. What has no room is dropped, and the phone
//!   still gets a response. There is room for a further tap when there is none for other entries.

use super::{EntryOrigin, PERIODIC_SOURCES, Sender, SosCaller, Table};
use domain::seeded_bugs::{SeededBug, SeededBugs};
use domain::sos::incident::{self, State, retention};
use proto::Tenant;
use proto::code::{Code, Refusal};
use proto::quota::{Holder, Shares};
use proto::record::sos::incident::{Entry, EntryKind, Incident, PHONE, RangeSet, UNVERIFIED};

/// Maximum number of open incidents of one rider or driver that count as verified. It limits the
/// harm of a stolen token.
const OPEN_PER_PARTY_MAX: usize = 8;
/// With this many open verified incidents in a tenant, only a person's first one is verified.
const TENANT_REPEATS_MAX: usize = 16;
/// With this many, the word of the tenant's gateway or operator verifies none.
const TENANT_NAMED_MAX: usize = 50;
/// With this many, not even a person's own token does. It is twice the load target of a cluster.
const TENANT_MAX: usize = 200;
/// Maximum number of open anonymous incidents that began at this node and count against tokens.
const ANONYMOUS_BY_TOKENS_MAX: usize = 2_048;
/// From this many of them on, each person may open only one. It then takes about 1,300 accounts to
/// fill their tenant's share.
const TOKEN_REPEATS_MAX: usize = 256;
/// Maximum number of open anonymous incidents that began at this node and count against addresses.
const ANONYMOUS_BY_ADDRESSES_MAX: usize = 1_000;
/// From this many open anonymous incidents of all nodes on, each person or address may open only
/// one. They must not refuse a first one, because a node does not know who holds those of other
/// nodes, or those from before its start.
const CROWDED_THRESHOLD: usize = 4_000;
/// Maximum number of anonymous incidents that one address, or one token beyond its limit, can open
/// at one node.
const ANONYMOUS_PER_SENDER_MAX: usize = 16;
/// From this many open incidents of addresses on, each address may open only one. It then takes
/// over 500 addresses to fill the rest.
const STRICT_QUOTA_THRESHOLD: usize = ANONYMOUS_BY_ADDRESSES_MAX / 2;
/// Maximum number of entries of senders who are not the caller: positions for a quarter of an hour.
const UNVERIFIED_ENTRIES_MAX: u32 = 2_000;

/// Maximum number of entries of a phone besides positions, and the most entries of one node: one a
/// minute for a week.
const OTHER_ENTRIES_MAX: u32 = 10_000;
/// Maximum number of a node's periodic entries: two for each of 500 updates to 16 centres, and the
/// car's positions for three weeks.
const PERIODIC_ENTRIES_MAX: u32 = 50_000;
/// Extra entries that are reserved for presses of the emergency button.
const EXTRA_TAPS: u32 = 20;
/// Maximum number of gaps in the numbers of a phone. It fills them before it goes on.
const SEQUENCE_GAPS_MAX: u32 = 256;

/// How much a phone may store in an incident. One request may exceed it by its own 64 KiB.
struct Quota {
    positions: u32,
    /// Entries besides positions.
    others: u32,
    /// Sources: each start of a node, and each text without a valid number. The summary lists them,
    /// and every write has the summary.
    sources: usize,
    /// The size of taps and texts.
    bytes: u64,
}

/// With a valid token: positions for one hour at two a second, then for 4.8 days at one in 5 s.
const AUTHENTICATED_QUOTA: Quota =
    Quota { positions: 90_000, others: OTHER_ENTRIES_MAX, sources: 500, bytes: 256 << 10 };
/// Without one: positions for one hour. It is 530 KB at most: 7,200 positions, and the texts with
/// one more request.
const ANONYMOUS_QUOTA: Quota =
    Quota { positions: 7_200, others: 100, sources: 100, bytes: 32 << 10 };
/// During a flood, until an agent takes the incident over: the tap, and positions for a minute. No
/// request exceeds it by more than one entry, so it is about 15 KB.
const FLOOD_QUOTA: Quota = Quota { positions: 120, others: 10, sources: 30, bytes: 2 << 10 };
/// It is a flood if the open anonymous incidents have this size together, as much as 120 full ones.
const FLOOD_BYTES: u64 = 64_000_000;
/// The size of a stored position.
const POSITION_BYTES: u64 = 60;

/// Returns how many entries a node may write to an incident under one of its sources.
pub(super) fn node_entries_max(source: u64) -> u32 {
    if PERIODIC_SOURCES.contains(&source) { PERIODIC_ENTRIES_MAX } else { OTHER_ENTRIES_MAX }
}

const fn quota_for(incident: &Incident) -> &'static Quota {
    if incident.verified { &AUTHENTICATED_QUOTA } else { &ANONYMOUS_QUOTA }
}

/// Returns true if an incident has only the [`FLOOD_QUOTA`] for these entries.
fn is_rationed(table: &Table, incident: &Incident, entries: &[Entry]) -> bool {
    let open =
        table.open().map(|(_, known)| &known.incident).filter(|it| incident::is_anonymous(it));
    let sizes = open.map(|it| it.bytes + u64::from(it.positions) * POSITION_BYTES);
    incident::is_anonymous(incident)
        && match incident::state(incident) {
            State::Acknowledged => false,
            // The sum lacks closed ones, so they must not grow.
            State::Closed if !is_open_with(Some(incident), entries) => true,
            State::Open | State::Closed => sizes.sum::<u64>() >= FLOOD_BYTES,
        }
}

/// Returns what is stored of a request's entries. `verifies` is true if its token verifies the
/// incident.
pub(super) fn fit_request(
    table: &Table,
    known: Option<&Incident>,
    entries: Vec<Entry>,
    verifies: bool,
) -> Vec<Entry> {
    let mut incident = known.cloned().unwrap_or_default();
    let is_rationed = !verifies && is_rationed(table, &incident, &entries);
    let quota = if is_rationed { &FLOOD_QUOTA } else { quota_for(&incident) };
    let fit = |entry| {
        let entry = fit_to_quota(&incident, quota, entry)?;
        if is_rationed {
            incident::add(&mut incident, &entry);
        }
        Some(entry)
    };
    entries.into_iter().filter_map(fit).collect()
}

/// Returns the number of entries of the phone besides positions.
fn count_other_entries(incident: &Incident) -> u32 {
    let all = incident.known.get(&PHONE).map_or(0, RangeSet::count);
    all.saturating_sub(incident.positions)
}

/// Returns what is stored of an entry from a phone. If the texts of the incident are too long, a
/// tap loses its details, and a text is dropped.
fn fit_to_quota(incident: &Incident, quota: &Quota, entry: Entry) -> Option<Entry> {
    let has_text = matches!(entry.kind, EntryKind::Raised(_) | EntryKind::Note { .. });
    let is_too_long = has_text && entry.key.source != UNVERIFIED && incident.bytes >= quota.bytes;
    let entry = if is_too_long { retention::without_details(&entry)? } else { entry };
    has_room(incident, quota, &entry).then_some(entry)
}

/// Returns true if an incident has room for an entry from a phone.
fn has_room(incident: &Incident, quota: &Quota, entry: &Entry) -> bool {
    let is_tap = matches!(entry.kind, EntryKind::Raised(_));
    // A tap after the closing is a new emergency.
    if is_tap && incident::state(incident) == State::Closed {
        return true;
    }
    if entry.key.source == UNVERIFIED {
        let is_few = |known: &RangeSet| {
            known.count() < UNVERIFIED_ENTRIES_MAX
                && known.ranges().len() < SEQUENCE_GAPS_MAX as usize
        };
        return incident.known.get(&UNVERIFIED).is_none_or(is_few);
    }
    let Some(known) = incident.known.get(&entry.key.source) else {
        return entry.key.source == PHONE || incident.known.len() < quota.sources;
    };
    let n = entry.key.n;
    if known.contains(n) {
        return true;
    }
    let is_position = matches!(entry.kind, EntryKind::Position(_));
    let more = if is_tap { EXTRA_TAPS } else { 0 };
    let has_place = if is_position {
        incident.positions < quota.positions
    } else {
        count_other_entries(incident) < quota.others + more
    };
    let beside = [n.checked_sub(1), n.checked_add(1)];
    let fills = beside.into_iter().flatten().any(|n| known.contains(n));
    has_place && (fills || known.ranges().len() < (SEQUENCE_GAPS_MAX + more) as usize)
}

/// Returns true if there is no room for positions or for other entries. The phone need not send
/// again what is missing.
pub(crate) fn is_full(table: &Table, incident: &Incident) -> bool {
    let quota = if is_rationed(table, incident, &[]) { &FLOOD_QUOTA } else { quota_for(incident) };
    incident.positions >= quota.positions
        || count_other_entries(incident) >= quota.others
        || incident.bytes >= quota.bytes
}

/// Refuses a new incident if its sender has too many open ones. Returns whom it counts against, if
/// it is anonymous.
pub(super) fn admit(
    table: &Table,
    sender: &Sender,
    seeded_bugs: SeededBugs,
) -> Result<Option<Holder>, Refusal> {
    let EntryOrigin::Request { address, token } = sender.origin else { return Ok(None) };
    let tokens_count = !seeded_bugs.has(SeededBug::SosOneLimit);
    if tokens_count && sender.caller.is_some_and(|caller| is_below_open_limit(table, caller)) {
        return Ok(None);
    }
    let token = token.filter(|_| tokens_count);
    let (addresses, tokens): (Vec<Holder>, Vec<Holder>) =
        table.anonymous_holders().partition(|it| it.is_stranger());
    let is_crowded = table.count_anonymous() >= CROWDED_THRESHOLD;
    let has_share = |token: &Holder| {
        let may_repeat = !is_crowded && tokens.len() < TOKEN_REPEATS_MAX;
        let mut shares = Shares::new(ANONYMOUS_BY_TOKENS_MAX).per_person_max(if may_repeat {
            ANONYMOUS_PER_SENDER_MAX
        } else {
            1
        });
        tokens.iter().for_each(|it| shares.add(*it));
        shares.admits(*token)
    };
    // The thief of a token may have used up its share, but not the quota of the owner's address.
    let holder = token.filter(has_share).or_else(|| {
        let quota = match addresses.len() {
            ANONYMOUS_BY_ADDRESSES_MAX.. => 0,
            ..STRICT_QUOTA_THRESHOLD if !is_crowded => ANONYMOUS_PER_SENDER_MAX,
            _ => 1,
        };
        (addresses.iter().filter(|it| **it == address).count() < quota).then_some(address)
    });
    let detail = "too many incidents are open; call the emergency number yourself";
    holder.map(Some).ok_or_else(|| Refusal::new(Code::RateLimited, detail))
}

/// Returns true if one more open incident of a caller may count as verified. A cluster without
/// tenants has the limits of a tenant for each of 64 groups of people.
fn is_below_open_limit(table: &Table, caller: SosCaller) -> bool {
    let Some(party) = caller.party() else { return true };
    let own = table.open_callers().filter(|it| *it == party).count();
    let tenant = Tenant::of(party.slot());
    let of_tenant = table.open_callers().filter(|it| Tenant::of(it.slot()) == tenant).count();
    match caller {
        _ if own > 0 => own < OPEN_PER_PARTY_MAX && of_tenant < TENANT_REPEATS_MAX,
        SosCaller::NamedByTenant(_) => of_tenant < TENANT_NAMED_MAX,
        SosCaller::Person(_) | SosCaller::LockedOut(_) => of_tenant < TENANT_MAX,
        SosCaller::Trusted(_) => true,
    }
}

/// Returns true if a valid token says more about an incident than is known, and may do so. An
/// incident beyond the limit gets its place with a request after another one was closed. A closed
/// one takes no place, so it gets none before the next tap.
pub(super) fn may_identify(
    table: &Table,
    known: Option<&Incident>,
    entries: &[Entry],
    caller: SosCaller,
) -> bool {
    let says_more = known.is_none_or(|incident| {
        !incident.verified || incident.party.is_none() && caller.party().is_some()
    });
    says_more && is_below_open_limit(table, caller) && is_open_with(known, entries)
}

/// Returns true if entries begin an incident, or open an anonymous one again.
pub(super) fn opens_incident(known: Option<&Incident>, entries: &[Entry]) -> bool {
    known.is_none_or(|incident| {
        let is_closed = incident::state(incident) == State::Closed;
        is_closed && incident::is_anonymous(incident) && is_open_with(known, entries)
    })
}

/// Returns true if an incident is open once it has these entries.
fn is_open_with(known: Option<&Incident>, entries: &[Entry]) -> bool {
    let mut incident = known.cloned().unwrap_or_default();
    for entry in entries {
        incident::add(&mut incident, entry);
    }
    incident::state(&incident) != State::Closed
}

#[cfg(test)]
mod tests {
    use super::super::tests::{ignore_sync, sender, start};
    use super::*;
    use ledger::MemoryDisk;
    use proto::record::notifications::Private;
    use proto::record::people::party::Party;
    use proto::record::sos::incident::{EntryKey, Fix, Raised};
    use proto::{IncidentId, MonoMs, Point, RiderId, Scope, WallMs};

    fn has_room(incident: &Incident, entry: &Entry) -> bool {
        super::has_room(incident, quota_for(incident), entry)
    }

    fn is_full(incident: &Incident) -> bool {
        super::is_full(&table_with(0, &Incident::default()), incident)
    }

    /// Returns a table with `count` equal incidents that began at other nodes.
    fn table_with(count: usize, incident: &Incident) -> Table {
        let all = (1_000_000..).take(count).map(|id| (IncidentId::from_raw(id), incident.clone()));
        Table::new(all.collect(), MonoMs(0))
    }

    fn ada() -> Option<Party> {
        Some(Party::Rider(RiderId::from_raw(1)))
    }

    fn entry(incident: u128, source: u64, n: u32, kind: EntryKind) -> Entry {
        let key = EntryKey { incident: IncidentId::from_raw(incident), source, n };
        Entry { key, at: WallMs(1), kind }
    }

    fn note() -> EntryKind {
        EntryKind::Note { agent: None, text: Private::default() }
    }

    fn tap() -> EntryKind {
        EntryKind::Raised(Box::default())
    }

    fn closed() -> EntryKind {
        EntryKind::Closed { agent: String::new(), reason: String::new(), taps: 1 }
    }

    #[tokio::test]
    async fn a_token_that_comes_later_does_not_evade_the_limit_and_no_emergency_is_refused() {
        let store = start(&MemoryDisk::default(), 7, 0);
        let by_ada = ada().map(SosCaller::Person);
        let press = async |id, n, caller| {
            let tap = vec![entry(id, PHONE, n, tap())];
            store
                .accept(IncidentId::from_raw(id), tap, sender(caller), ignore_sync())
                .await
                .unwrap();
        };
        let close = async |id| {
            let id = IncidentId::from_raw(id);
            store.write(id, |_| Ok(vec![closed()]), ignore_sync()).await.unwrap();
        };
        let known = |id| store.table().get(IncidentId::from_raw(id)).unwrap().clone();
        for id in 0..12 {
            press(id, 0, None).await;
            press(id, 0, by_ada).await;
        }
        press(12, 0, by_ada).await;
        let verified: Vec<u128> = (0..13).filter(|id| known(*id).incident.verified).collect();
        assert_eq!(verified, (0..8).collect::<Vec<_>>());

        close(0).await;
        close(8).await;
        press(8, 0, by_ada).await;
        assert!(!known(8).incident.verified, "it is closed, and takes no place");
        press(12, 0, by_ada).await;
        assert!(known(12).incident.verified, "it has the place of the first one");
        press(8, 1, by_ada).await;
        assert!(known(8).is_open() && !known(8).incident.verified);
        store.stop().await;
    }

    /// Lets a sender begin incidents until they are refused. Returns how many they have begun.
    fn flood(table: &mut Table, sender: &Sender) -> usize {
        let mut begun = 0;
        while let Ok(Some(holder)) = admit(table, sender, SeededBugs::default()) {
            let tap = entry(table.iter().count() as u128, PHONE, 0, tap());
            table.add(&tap, true, MonoMs(0));
            table.charge_quota(tap.key.incident, holder);
            begun += 1;
        }
        begun
    }

    #[test]
    fn strangers_take_no_place_of_other_addresses_of_callers_with_a_token_or_of_alarms() {
        let of_ada = Incident { verified: true, party: ada(), ..Incident::default() };
        let of_ada = (10_000..10_008).map(|id| (IncidentId::from_raw(id), of_ada.clone()));
        let mut table = Table::new(of_ada.collect(), MonoMs(0));
        let from = |address: u32, party: Option<Party>| Sender {
            caller: party.map(SosCaller::Person),
            origin: EntryOrigin::Request {
                address: Holder::stranger(&address.to_be_bytes()),
                token: party.map(Holder::person),
            },
        };
        assert_eq!(flood(&mut table, &from(0, None)), 16);
        assert_eq!(flood(&mut table, &from(0, ada())), 16, "an agent checks the ninth one");
        assert_eq!(flood(&mut table, &from(1, ada())), 16, "the thief has another address");
        let floods = (2..).take_while(|address| flood(&mut table, &from(*address, None)) > 0);
        assert!(floods.count() > 500, "addresses that it takes to fill all places");

        let is_admitted = |sender| admit(&table, &sender, SeededBugs::default()).is_ok();
        assert!(is_admitted(from(0, Some(Party::Rider(RiderId::from_raw(2))))));
        assert!(is_admitted(Sender { caller: None, origin: EntryOrigin::Cluster(Box::default()) }));
    }

    #[test]
    fn the_accounts_of_a_tenant_get_no_other_tenant_or_stranger_refused() {
        let account = |tenant, n: usize| {
            let scope = Scope::Tenant(Tenant::new(tenant).unwrap());
            let token =
                Some(Holder::person(Party::Rider(RiderId::of_name_in(scope, &n.to_string()))));
            Sender {
                caller: None,
                origin: EntryOrigin::Request { address: Holder::stranger(b"gateway"), token },
            }
        };
        let mut table = table_with(0, &Incident::default());
        let accounts = (0..).take_while(|n| flood(&mut table, &account(1, *n)) > 0).count();
        assert_eq!(accounts, 1_296);
        for id in 1_000_000..1_010_000 {
            table.add(&entry(id, PHONE, 0, tap()), false, MonoMs(0)); // their floods at other nodes
        }
        assert_eq!([account(2, 0), sender(None)].map(|it| flood(&mut table, &it)), [1, 1]);
    }

    #[test]
    fn a_flood_stores_little_but_a_token_or_an_agent_makes_room() {
        let full = Incident { positions: ANONYMOUS_QUOTA.positions, ..Incident::default() };
        let (calm, flooded) = (table_with(100, &full), table_with(150, &full));
        let fix = Fix { point: Point::from_degrees(1.0, 2.0).unwrap(), accuracy_m: 5, age_ms: 0 };
        let stored = |table, known: Option<&Incident>, verifies| {
            let positions = (1..=500).map(|n| entry(1, PHONE, n, EntryKind::Position(fix)));
            fit_request(table, known, positions.collect(), verifies).len()
        };
        assert_eq!(stored(&calm, None, false), 500);
        assert_eq!((stored(&flooded, None, false), stored(&flooded, None, true)), (120, 500));
        let mut known = Incident::default();
        incident::add(
            &mut known,
            &entry(1, 7, 0, EntryKind::Acknowledged { agent: String::new(), taps: 1 }),
        );
        assert_eq!(stored(&flooded, Some(&known), false), 500);
        incident::add(&mut known, &entry(1, 7, 1, closed()));
        assert_eq!(stored(&calm, Some(&known), false), 120);
    }

    #[test]
    fn the_texts_of_an_incident_have_a_size_and_a_tap_beyond_it_loses_its_details() {
        let text = Private("x".repeat(1_000));
        let long = |n| {
            entry(
                1,
                PHONE,
                n,
                EntryKind::Raised(Box::new(Raised { text: text.clone(), ..Raised::default() })),
            )
        };
        let mut known = Incident { verified: true, ..Incident::default() };
        for n in 0..3_000 {
            let stored = fit_to_quota(&known, &AUTHENTICATED_QUOTA, long(n)).unwrap();
            incident::add(&mut known, &stored);
        }
        assert!(known.taps == 3_000 && known.bytes < 300_000, "{}", known.bytes);
        assert_eq!(
            fit_to_quota(&known, &AUTHENTICATED_QUOTA, entry(1, PHONE, 3_000, note())),
            None
        );
    }

    #[tokio::test]
    async fn what_has_no_room_is_dropped_but_a_further_tap_is_stored() {
        let store = start(&MemoryDisk::default(), 7, 0);
        let id = IncidentId::from_raw(1);
        let notes = |first: u32| (first..first + 100).map(|n| entry(1, PHONE, n, note()));
        let send = async |entries: Vec<Entry>| {
            store.accept(id, entries, sender(None), ignore_sync()).await.unwrap()
        };
        assert_eq!(send(notes(0).collect()).await.len(), 100);
        assert!(is_full(&store.table().get(id).unwrap().incident));
        assert_eq!(send(notes(100).collect()).await, []);
        let again = entry(1, PHONE, 200, tap());
        assert_eq!(send(notes(100).chain([again.clone()]).collect()).await, [again]);
        let point = Point::from_degrees(1.0, 2.0).unwrap();
        let position =
            entry(1, PHONE, 201, EntryKind::Position(Fix { point, accuracy_m: 5, age_ms: 0 }));
        assert_eq!(send(vec![position.clone()]).await, [position]);
        store.stop().await;
    }

    #[test]
    fn a_phone_has_more_room_with_a_valid_token() {
        let mut known = Incident::default();
        (0..100).for_each(|n| assert!(incident::add(&mut known, &entry(1, PHONE, n, note()))));
        let next = entry(1, PHONE, 100, note());
        assert!(is_full(&known) && !has_room(&known, &next));
        known.verified = true;
        assert!(!is_full(&known) && has_room(&known, &next));
    }

    #[test]
    fn texts_without_numbers_are_limited_but_a_tap_always_opens_a_closed_incident() {
        for verified in [false, true] {
            let mut known = Incident { verified, ..Incident::default() };
            let sources = quota_for(&known).sources;
            for source in (UNVERIFIED + 1..).take(sources) {
                let text = entry(1, source, 0, note());
                assert!(has_room(&known, &text));
                assert!(incident::add(&mut known, &text));
            }
            let next = u64::MAX;
            assert!(!has_room(&known, &entry(1, next, 0, note())));
            let again = entry(1, next, 0, tap());
            assert!(!has_room(&known, &again), "it is open, so support knows");
            assert!(has_room(&known, &entry(1, PHONE, 0, note())));

            assert!(incident::add(&mut known, &entry(1, UNVERIFIED + 1, 1, closed())));
            assert!(has_room(&known, &again));
            assert!(!has_room(&known, &entry(1, next, 0, note())));
        }
    }
}
