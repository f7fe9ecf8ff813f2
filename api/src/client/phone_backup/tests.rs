//! Runs the script for all phones, `api/fixtures/phone-backup.json`, with the stores of this
//! client. Then tests what the script leaves open.

use super::*;
use proto::ids::TripId;
use proto::slot::Slot;
use serde::Deserialize;
use serde_json::Value;
use std::fs;
use std::path::PathBuf;

const SCRIPT: &str = include_str!("../../../fixtures/phone-backup.json");
const GUIDE: &str = include_str!("../../../../docs/guides/apps/phone-backup.md");
/// The app in the requests of the script.
const APP: &str = "acme-android/4.2.0";

/// What a phone has stored, as texts.
type Copies = BTreeMap<String, String>;

#[derive(Debug, Deserialize)]
struct Script {
    cases: Vec<Case>,
}

#[derive(Debug, Deserialize)]
struct Case {
    name: String,
    stored: Copies,
    exchanges: Vec<Step>,
}

#[derive(Debug, Deserialize)]
struct Step {
    request: NewBackup,
    /// `None` if the request was refused or got no response.
    response: Option<BackupOrders>,
    /// The kind of call that fails, `set` or `delete`.
    store_fails: Option<String>,
    stored: Copies,
}

/// A store whose disk fails at one kind of call.
struct Failing<'a> {
    store: &'a dyn Store,
    at: Option<&'a str>,
}

impl Failing<'_> {
    fn check(&self, call: &str) -> Result<(), StoreError> {
        let fails = self.at == Some(call);
        if fails { Err(StoreError(io::ErrorKind::StorageFull.into())) } else { Ok(()) }
    }
}

impl Store for Failing<'_> {
    fn list(&self) -> Result<Vec<BackupKey>, StoreError> {
        self.store.list()
    }
    fn get(&self, key: &BackupKey) -> Result<Option<Vec<u8>>, StoreError> {
        self.store.get(key)
    }
    fn set(&self, key: &BackupKey, value: &[u8]) -> Result<(), StoreError> {
        self.check("set")?;
        self.store.set(key, value)
    }
    fn delete(&self, key: &BackupKey) -> Result<(), StoreError> {
        self.check("delete")?;
        self.store.delete(key)
    }
}

/// A folder that is deleted at the end of a test.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("hansom-{name}-{}", std::process::id()));
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    /// Returns all files, also those that are no keys.
    fn files(&self) -> Copies {
        let read = |file: io::Result<fs::DirEntry>| {
            let file = file.unwrap();
            let name = file.file_name().into_string().unwrap();
            (name, fs::read_to_string(file.path()).unwrap())
        };
        fs::read_dir(&self.0).unwrap().map(read).collect()
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _left_behind = fs::remove_dir_all(&self.0);
    }
}

fn cases() -> Vec<Case> {
    serde_json::from_str::<Script>(SCRIPT).unwrap().cases
}

/// Lets a phone with this store follow the script. `copies` returns what the store has.
fn play(case: &Case, store: &dyn Store, copies: impl Fn() -> Copies) {
    let mut exchange = Exchange::default();
    for (step, number) in case.exchanges.iter().zip(1..) {
        let place = format!("{}: request {number}", case.name);
        let store = Failing { store, at: step.store_fails.as_deref() };
        let mut request = exchange.request(APP, &store).unwrap();
        request.keys.sort_unstable();
        assert_eq!(request, step.request, "{place}");
        let obeyed = step.response.clone().map(|orders| exchange.apply_orders(orders, &store));
        let failed = matches!(obeyed, Some(Err(_)));
        assert_eq!(failed, step.store_fails.is_some(), "{place}: {obeyed:?}");
        assert_eq!(copies(), step.stored, "{place}");
        if failed || obeyed.is_none() {
            exchange = Exchange::default();
        }
    }
}

#[test]
fn files_follow_the_script_for_phones() {
    for (case, number) in cases().iter().zip(1..) {
        let folder = Folder::new(&format!("script-{number}"));
        for (name, value) in &case.stored {
            fs::write(folder.0.join(name), value).unwrap();
        }
        let store = Files::open(&folder.0).unwrap();
        play(case, &store, || folder.files());
    }
}

#[test]
fn a_store_in_memory_follows_the_script_for_phones() {
    for case in &cases() {
        let store = InMemory::default();
        let mut others = Copies::new();
        for (name, value) in &case.stored {
            match name.parse::<BackupKey>() {
                Ok(key) => store.set(&key, value.as_bytes()).unwrap(),
                Err(_) => {
                    others.insert(name.clone(), value.clone());
                }
            }
        }
        play(case, &store, || {
            let text = |key: BackupKey| {
                let value = store.get(&key).unwrap().unwrap();
                (key.to_string(), String::from_utf8(value).unwrap())
            };
            others.clone().into_iter().chain(store.list().unwrap().into_iter().map(text)).collect()
        });
    }
}

#[test]
fn the_examples_of_the_guide_are_from_the_script() {
    let script: Value = serde_json::from_str(SCRIPT).unwrap();
    let cases = script["cases"].as_array().unwrap().iter();
    let steps = cases.flat_map(|case| case["exchanges"].as_array().unwrap());
    let known: Vec<&Value> = steps.flat_map(|step| [&step["request"], &step["response"]]).collect();
    let examples = GUIDE.split("```json\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    let mut count = 0;
    for example in examples {
        let value: Value = serde_json::from_str(example).unwrap();
        assert!(known.contains(&&value), "{example}");
        count += 1;
    }
    assert!(count >= 4, "{count}");
}

#[test]
fn a_response_with_an_unknown_key_changes_nothing() {
    let store = InMemory::default();
    let key = |version: &str| format!("{}@{version}", TripId::generate(Slot(1), WallMs(1), 1));
    let old = parse_key(&key("1.1")).unwrap();
    store.set(&old, b"old").unwrap();
    let set = [(key("1.2"), "new".to_owned()), (key("1.3;x"), "newer".to_owned())].into();
    let orders = BackupOrders { set, delete: vec![key("1.1")], get: Vec::new() };
    let refused = Exchange::default().apply_orders(orders, &store).unwrap_err();
    assert!(refused.to_string().contains("@1.3;x` must have"), "{refused}");
    assert_eq!(store.list().unwrap(), [old]);
}

#[test]
fn a_phone_sends_the_keys_of_its_newest_trips_if_it_has_too_many() {
    let store = InMemory::default();
    let key = |at| parse_key(&format!("{}@1.1", TripId::generate(Slot(1), WallMs(at), 1))).unwrap();
    for at in 1..=20 {
        store.set(&key(at), b"value").unwrap();
    }
    let sent = Exchange::default().request(APP, &store).unwrap().keys;
    let newest: Vec<String> = (5..=20).rev().map(|at| key(at).to_string()).collect();
    assert_eq!(sent, newest);
}

#[test]
fn finished_trips_are_kept_for_fourteen_days_and_512_of_them() {
    const DAY_MS: u64 = 24 * 3_600_000;
    let now = WallMs(100 * DAY_MS);
    let key = |at: u64, end: &str| {
        parse_key(&format!("{}@1.4{end}", TripId::generate(Slot(1), WallMs(at), 1))).unwrap()
    };
    let store = InMemory::default();
    let put = |key: &BackupKey| store.set(key, b"value").unwrap();
    let kept = key(86 * DAY_MS + 1, "+over");
    let old = key(86 * DAY_MS, "+over");
    let under_way = key(1, "");
    for key in [&kept, &old, &under_way] {
        put(key);
    }
    forget(&store, now).unwrap();
    assert_eq!(store.list().unwrap(), [under_way.clone(), kept.clone()]);
    for minute in 0..512 {
        put(&key(99 * DAY_MS + minute * 60_000, "+over"));
    }
    forget(&store, now).unwrap();
    let left = store.list().unwrap();
    assert_eq!((left.len(), left.contains(&under_way), left.contains(&kept)), (513, true, false));
}

#[test]
fn a_crash_while_a_file_is_written_leaves_no_copy() {
    let folder = Folder::new("crash");
    let key = parse_key(&format!("{}@1.1", TripId::generate(Slot(1), WallMs(1), 1))).unwrap();
    let draft = folder.0.join(format!("{key}.new"));
    fs::write(&draft, "ha").unwrap();
    fs::write(folder.0.join("notes.new"), "not ours").unwrap();
    let store = Files::open(&folder.0).unwrap();
    assert_eq!(store.list().unwrap(), []);
    assert_eq!(store.get(&key).unwrap(), None);
    assert!(!draft.exists());
    store.set(&key, b"whole").unwrap();
    let again = Files::open(&folder.0).unwrap();
    assert_eq!(again.get(&key).unwrap().as_deref(), Some(&b"whole"[..]));
    assert!(folder.0.join("notes.new").exists());
}
