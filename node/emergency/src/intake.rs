//! Reads what phones send. An emergency is never refused for its form: what cannot be read becomes
//! a text for support. The same text always becomes the same entry, so retries at several nodes
//! count once.

use super::lenient;
use api::input::{SosDetail, SosNote};
use api::{SosCaller, SosEntry, SosPosition, SosRaised};
use domain::positions::validate;
use domain::sos::incident::State;
use proto::record::notifications::{EMERGENCY_CONTACTS_MAX, EmergencyContact, Private};
use proto::record::sos::incident::{
    Caller, Entry, EntryKey, EntryKind, Fix, PHONE, Raised, UNVERIFIED,
};
use proto::slot::frozen_hash;
use proto::{IncidentId, Point, WallMs};
use serde_json::{Value, json};

/// Maximum number of entries that a node takes of a request. The response lists the others as
/// missing.
const ENTRIES_MAX: usize = 120;
/// The highest number of an entry.
const ENTRY_NUMBER_MAX: u32 = 99_999;

/// Returns the entries in a request. `state` is `None` if the node does not know the incident.
pub(crate) fn entries(
    incident: IncidentId,
    body: &[u8],
    now: WallMs,
    state: Option<State>,
) -> Vec<Entry> {
    let unnumbered_entry =
        |item: &Value, text: &str| unnumbered_entry(incident, text, now, may_be_tap(item, state));
    let value: Option<Value> = serde_json::from_slice(body).ok();
    let list = value.as_ref().and_then(|value| value.get("entries")).and_then(Value::as_array);
    match list {
        Some(list) if !list.is_empty() => {
            let read = |item: &Value| {
                entry(incident, item, now)
                    .unwrap_or_else(|| unnumbered_entry(item, &item.to_string()))
            };
            list.iter().take(ENTRIES_MAX).map(read).collect()
        }
        // The phone requests the state.
        Some(_) if state.is_some() => Vec::new(),
        Some(_) | None => {
            vec![unnumbered_entry(
                value.as_ref().unwrap_or(&Value::Null),
                &String::from_utf8_lossy(body),
            )]
        }
    }
}

/// Returns an entry as one of a sender who is not the caller. It keeps its position, and its words
/// become a short text that says where it comes from. A tap does not count as one, because it would
/// inform the centres and the contacts again.
pub(crate) fn mark_unverified(entry: Entry) -> Entry {
    let Entry { key, at, kind } = entry;
    let marked =
        |text: &str| Private(SosDetail::from(format!("Unverified sender: {text}")).normalize());
    let note = |text: &str| EntryKind::Note { agent: None, text: marked(text) };
    let kind = if let EntryKind::Raised(raised) = kind {
        raised.fix.map_or_else(|| note("has pressed the emergency button."), EntryKind::Position)
    } else if let EntryKind::Note { text, .. } = kind {
        note(&text.0)
    } else if kind == EntryKind::Safe {
        note("says that the caller is safe.")
    } else {
        kind
    };
    let source = if key.source == PHONE { UNVERIFIED } else { key.source };
    Entry { key: EntryKey { source, ..key }, at, kind }
}

/// Returns true if an entry without a valid number counts as a tap. While the incident is open,
/// support knows of it. After the closing, a late position must not open it again.
fn may_be_tap(item: &Value, state: Option<State>) -> bool {
    let has_field = |field| has_field(item, field);
    match state {
        None => true,
        Some(State::Open | State::Acknowledged) => false,
        Some(State::Closed) => {
            has_field("raised")
                || !(has_field("position") || has_field("note") || has_field("safe"))
        }
    }
}

/// Returns true if an entry has a field. Some apps send all fields, as `null` or `false`.
fn has_field(item: &Value, field: &str) -> bool {
    !matches!(item.get(field), None | Some(Value::Null | Value::Bool(false)))
}

/// Returns the entry of a text without a valid number.
fn unnumbered_entry(incident: IncidentId, text: &str, at: WallMs, is_tap: bool) -> Entry {
    let source = frozen_hash(&[&[u8::from(!is_tap)], text.as_bytes()].concat()).max(UNVERIFIED + 1);
    let text = Private(SosNote::from(text).normalize());
    let kind = if is_tap {
        EntryKind::Raised(Box::new(Raised { text, ..Raised::default() }))
    } else {
        EntryKind::Note { agent: None, text }
    };
    Entry { key: EntryKey { incident, source, n: 0 }, at, kind }
}

/// Reads an entry. `None` if it has no valid number. What has a number keeps it, so that the phone
/// does not send it again and again.
fn entry(incident: IncidentId, item: &Value, now: WallMs) -> Option<Entry> {
    let (numbered, _) = lenient::read::<SosEntry>(&json!({ "n": item.get("n")? }))?;
    let n = Some(numbered.n).filter(|n| *n <= ENTRY_NUMBER_MAX)?;
    let (read, is_complete) = lenient::read::<SosEntry>(&trim_contacts(item)).unwrap_or_default();
    let at = if read.at_ms > 0 { WallMs(read.at_ms) } else { now };
    // Support reads what the node cannot.
    let text = || Private(SosNote::from(item.to_string()).normalize());
    let kind = match kind(read) {
        Some(EntryKind::Raised(raised)) if !is_complete => {
            EntryKind::Raised(Box::new(Raised { text: text(), ..*raised }))
        }
        Some(raised @ EntryKind::Raised(_)) => raised,
        _ if has_field(item, "raised") => {
            EntryKind::Raised(Box::new(Raised { text: text(), ..Raised::default() }))
        }
        kind => kind.unwrap_or_else(|| EntryKind::Note { agent: None, text: text() }),
    };
    Some(Entry { key: EntryKey { incident, source: PHONE, n }, at, kind })
}

/// Returns an entry without the contacts that nobody would inform. An address book full of odd
/// values would otherwise use up the repairs, and cost the position.
fn trim_contacts(item: &Value) -> Value {
    let mut item = item.clone();
    if let Some(Value::Array(contacts)) = item.pointer_mut("/raised/caller/contacts") {
        contacts.truncate(2 * EMERGENCY_CONTACTS_MAX);
    }
    item
}

fn kind(entry: SosEntry) -> Option<EntryKind> {
    let SosEntry { raised, position, note, safe, .. } = entry;
    if let Some(raised) = raised {
        return Some(EntryKind::Raised(Box::new(parse_tap(raised))));
    }
    if let Some(position) = position {
        // A phone without a position sends 0,0. That is no news for support.
        let nowhere = || EntryKind::Note { agent: None, text: Private::default() };
        return Some(parse_position(position).map_or_else(nowhere, EntryKind::Position));
    }
    if let Some(text) = note {
        return Some(EntryKind::Note { agent: None, text: Private(text.normalize()) });
    }
    safe.then_some(EntryKind::Safe)
}

fn parse_tap(raised: SosRaised) -> Raised {
    let SosRaised { silent, lat, lng, accuracy_m, fix_age_ms, battery_pct, caller } = raised;
    let position = lat.zip(lng).map(|(lat, lng)| SosPosition { lat, lng, accuracy_m, fix_age_ms });
    Raised {
        silent,
        battery_pct,
        fix: position.and_then(parse_position),
        caller: caller.as_ref().map(details),
        text: Private::default(),
    }
}

fn parse_position(position: SosPosition) -> Option<Fix> {
    let SosPosition { lat, lng, accuracy_m, fix_age_ms } = position;
    let point = Point::from_degrees(lat, lng).ok().filter(|point| point.to_e7() != (0, 0))?;
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a cast of a float stays within the range of the integer"
    )]
    let accuracy_m = accuracy_m.map_or(0, |metres| metres.ceil() as u16);
    Some(Fix { point, accuracy_m, age_ms: validate::fix_age_ms(fix_age_ms) })
}

fn details(caller: &SosCaller) -> Caller {
    let contacts = caller.contacts.iter().take(EMERGENCY_CONTACTS_MAX).map(|it| EmergencyContact {
        name: Private(it.name.normalize()),
        phone: it.phone.normalize(),
    });
    Caller {
        name: Private(caller.name.normalize()),
        phone: caller.phone.normalize(),
        other_name: Private(caller.other_name.normalize()),
        trip: caller.trip_id.normalize(),
        vehicle: caller.vehicle.normalize(),
        plate: caller.plate.normalize(),
        destination: Private(caller.destination.normalize()),
        language: caller.language.normalize(),
        contacts: contacts.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::sos::incident::TEXT_MAX;

    const NOW: WallMs = WallMs(1_700_000_000_000);

    fn read(body: &str, state: Option<State>) -> Vec<Entry> {
        entries(IncidentId::from_raw(7), body.as_bytes(), NOW, state)
    }

    #[test]
    fn entries_keep_their_numbers() {
        let body = r#"{"entries": [
            {"n": 0, "at_ms": 5, "raised": {"silent": true, "lat": 41.1496, "lng": -8.611,
                "caller": {"name": "ada", "contacts": [{"phone": "42"}], "shoes": "red"}}},
            {"n": 1, "at_ms": 6, "position": {"lat": 41.1496, "lng": -8.611, "accuracy_m": 7.2}},
            {"n": 2, "note": "blue door"}, {"n": 3, "safe": true}, {"n": 4, "position": {"lat": 0, "lng": 0}}]}"#;
        let all = read(body, None);
        let numbers: Vec<_> = all.iter().map(|entry| (entry.key.source, entry.key.n)).collect();
        assert_eq!(numbers, (0..5).map(|n| (PHONE, n)).collect::<Vec<_>>());
        assert_eq!([all[0].at, all[2].at], [WallMs(5), NOW]);
        let EntryKind::Raised(raised) = &all[0].kind else { panic!("{:?}", all[0]) };
        let caller = raised.caller.as_ref().unwrap();
        assert!(raised.silent && raised.fix.is_some());
        assert_eq!((caller.name.0.as_str(), caller.contacts.len()), ("ada", 1));
        let EntryKind::Position(fix) = all[1].kind else { panic!("{:?}", all[1]) };
        assert_eq!(fix.accuracy_m, 8);
        assert_eq!(all[3].kind, EntryKind::Safe);
        assert_eq!(all[4].kind, EntryKind::Note { agent: None, text: Private::default() });
    }

    #[test]
    fn what_cannot_be_read_is_a_tap_with_a_text_and_retries_count_once() {
        for body in ["", "help", "{", "[]", r#"{"entries": []}"#, r#"{"entries": [{"x": 1}]}"#] {
            let all = read(body, None);
            let [entry] = &all[..] else { panic!("{body}: {all:?}") };
            assert!(matches!(entry.kind, EntryKind::Raised(_)), "{body}");
            assert!(entry.key.source != PHONE && *entry == read(body, None)[0], "{body}");
        }
        assert_ne!(read("help", None)[0].key, read("help!", None)[0].key);
        // Later requests of the same broken app are no further taps.
        assert!(matches!(read("help", Some(State::Open))[0].kind, EntryKind::Note { .. }));
        assert_eq!(read(r#"{"entries": []}"#, Some(State::Open)), []);
    }

    #[test]
    fn only_what_may_be_a_tap_opens_a_closed_emergency() {
        let closed = |body: &str| read(body, Some(State::Closed));
        assert_eq!(closed(r#"{"entries": []}"#), [], "the phone requests the state");
        for body in [
            r#"{"entries": [{"position": {"lat": 1, "lng": 2}}]}"#,
            r#"{"entries": [{"n": 100000, "raised": null, "note": null, "safe": true}]}"#,
            r#"{"note": "thank you"}"#,
        ] {
            assert!(matches!(closed(body)[0].kind, EntryKind::Note { .. }), "{body}");
        }
        for body in ["help", r#"{"raised": {}}"#, r#"{"entries": [{"n": -1, "raised": {}}]}"#] {
            assert!(matches!(closed(body)[0].kind, EntryKind::Raised(_)), "{body}");
            assert_eq!(closed(body)[0].key, read(body, None)[0].key, "a retry is no further tap");
        }
    }

    #[test]
    fn a_numbered_entry_that_cannot_be_read_keeps_its_number() {
        let body = r#"{"entries": [{"n": 3, "raised": {"silent": "yes"}}, {"n": 4, "position": 5},
            {"n": 100000, "safe": true}]}"#;
        let all = read(body, Some(State::Open));
        assert_eq!(all[..2].iter().map(|entry| entry.key.n).collect::<Vec<_>>(), [3, 4]);
        assert!(matches!(&all[0].kind, EntryKind::Raised(raised) if raised.text.0.contains("yes")));
        assert!(matches!(&all[1].kind, EntryKind::Note { text, .. } if text.0.contains('5')));
        assert_ne!(all[2].key.source, PHONE);
    }

    #[test]
    fn a_part_of_a_tap_that_cannot_be_read_hides_no_other() {
        for battery in ["null", "56.9", "\"57\"", "-1", "\"low\"", "[]"] {
            let body = format!(
                r#"{{"entries": [{{"n": 0, "note": null, "safe": null, "raised": {{
                    "silent": true, "lat": 41.1496, "lng": -8.611, "battery_pct": {battery},
                    "caller": {{"name": "ada", "phone": null, "contacts": [{{"phone": "42"}}]}}}}}}]}}"#
            );
            let all = read(&body, None);
            let EntryKind::Raised(raised) = &all[0].kind else { panic!("{all:?}") };
            let caller = raised.caller.as_ref().unwrap();
            assert!(raised.silent && raised.fix.is_some(), "{battery}");
            assert_eq!((caller.name.0.as_str(), caller.contacts.len()), ("ada", 1), "{battery}");
            assert_eq!(raised.battery_pct, battery.contains('5').then_some(57), "{battery}");
            let is_read = battery == "null" || raised.battery_pct.is_some();
            assert_eq!(raised.text.0.is_empty(), is_read, "support reads the rest");
        }
        let position = r#"{"entries": [{"n": 1, "position": {"lat": 1, "lng": 2}, "safe": null}]}"#;
        let all = read(position, Some(State::Open));
        assert!(matches!(all[0].kind, EntryKind::Position(_)), "{all:?}");
    }

    #[test]
    fn an_emergency_follows_a_phone_whose_values_have_other_types() {
        for entry in [
            r#""n": 1, "at_ms": 7.906, "position": {"lat": 41.1696, "lng": -8.611}"#,
            r#""n": 1.0, "at_ms": "7", "position": {"lat": "41.1696", "lng": "-8.611"}"#,
            r#""n": "1", "at_ms": 7, "position": {"lat": 41.1696, "lng": -8.611, "accuracy_m": "?"}"#,
            r#""n": 1, "at_ms": 7, "position": {"lat": 41.1696, "lng": -8.611}, "safe": {}"#,
        ] {
            let all = read(&format!(r#"{{"entries": [{{{entry}}}]}}"#), Some(State::Open));
            let EntryKind::Position(fix) = all[0].kind else { panic!("{entry}: {all:?}") };
            let expected = (1, WallMs(7), Point::from_degrees(41.1696, -8.611).unwrap());
            assert_eq!((all[0].key.n, all[0].at, fix.point), expected, "{entry}");
        }
    }

    #[test]
    fn an_odd_contact_costs_neither_the_caller_nor_the_other_contacts() {
        let body = r#"{"entries": [{"n": 0, "raised": {"caller": {"name": "Ada", "plate": "AB 123",
            "vehicle": {"make": "x"},
            "contacts": [{"phone": 12025550100}, true, null, {"phone": "+12025550101"}]}}}]}"#;
        let all = read(body, None);
        let EntryKind::Raised(raised) = &all[0].kind else { panic!("{all:?}") };
        let caller = raised.caller.as_ref().unwrap();
        let phones: Vec<&str> = caller.contacts.iter().map(|it| it.phone.0.as_str()).collect();
        assert_eq!((caller.name.0.as_str(), caller.plate.as_str()), ("Ada", "AB 123"));
        assert_eq!(phones, ["12025550100", "+12025550101"]);
    }

    #[test]
    fn a_card_number_is_masked() {
        let all = read(r#"{"entries": [{"n": 0, "note": "my card is 5555555555554444"}]}"#, None);
        let text = Private("my card is ************4444".to_owned());
        assert_eq!(all[0].kind, EntryKind::Note { agent: None, text });
    }

    #[test]
    fn long_texts_are_cut() {
        let long = "x".repeat(5_000);
        let body = format!(r#"{{"entries": [{{"n": 0, "note": "{long}"}}]}}"#);
        let all = read(&body, None);
        let EntryKind::Note { text, .. } = &all[0].kind else { panic!("{all:?}") };
        assert_eq!(text.0.len(), TEXT_MAX);
    }
}
