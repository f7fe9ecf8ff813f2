//! A simple state machine for texts. `key=value` sets a key, and `key=` removes it. The outcome is
//! the old value. Each part of the new value between commas is an event. With a `+` in front, the
//! value is also archived under a key made from it, for a day if it has a `t` and else like a ride.
//! `panic` simulates a bug. Events after the log index in the value of `wanted` are wanted.

use proto::codec::CodecError;
use proto::machine::{Applied, Class, Level, StateMachine};
use proto::{GroupId, WallMs};
use std::collections::BTreeMap;
use std::ops::Bound;

/// A stored value that begins with this byte cannot be decoded.
pub(crate) const POISON: u8 = 0xff;

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Toy(pub(crate) BTreeMap<Vec<u8>, Vec<u8>>);

/// Returns the key of an archived value.
pub(crate) fn past(value: &str) -> Vec<u8> {
    format!("past/{value:0>8}").into_bytes()
}

impl Toy {
    pub(crate) fn boxed(_: GroupId) -> Box<dyn StateMachine> {
        Box::new(Self::default())
    }
}

impl StateMachine for Toy {
    fn apply(&mut self, _: WallMs, _: Level, command: &[u8]) -> Applied {
        assert!(command != b"panic", "a bug in the machine, as requested");
        let Some(equals) = command.iter().position(|byte| *byte == b'=') else {
            let outcome = b"refused".into();
            return Applied { outcome, ..Applied::default() };
        };
        let (command, equals, archive) = match command.split_first() {
            Some((b'+', rest)) => (rest, equals - 1, true),
            Some(_) | None => (command, equals, false),
        };
        let key = command[..equals].to_vec();
        let value = command[equals + 1..].to_vec();
        let events = value.split(|byte| *byte == b',').map(<[u8]>::to_vec).collect();
        let archived = archive.then(|| (past(&String::from_utf8_lossy(&value)), value.clone()));
        let archived = archived.into_iter().collect();
        let old =
            if value.is_empty() { self.0.remove(&key) } else { self.0.insert(key.clone(), value) };
        Applied {
            outcome: old.unwrap_or_default(),
            changed: vec![key],
            events,
            archived,
            ..Applied::default()
        }
    }

    fn read(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(key).cloned()
    }

    fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), CodecError> {
        if value.first() == Some(&POISON) {
            return Err(CodecError::Version(POISON));
        }
        self.0.insert(key.to_vec(), value.to_vec());
        Ok(())
    }

    fn scan(&self, after: Option<&[u8]>, max: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let range = self.0.range::<[u8], _>((from, Bound::Unbounded));
        range.take(max).map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    fn events_wanted(&self) -> Option<(u64, u32)> {
        let index = String::from_utf8(self.0.get(&b"wanted"[..])?.clone()).ok()?;
        Some((index.parse().ok()?, u32::MAX))
    }

    fn class(&self, key: &[u8]) -> Class {
        let is_temporary = key.strip_prefix(b"past/").is_some_and(|value| value.contains(&b't'));
        if is_temporary { Class::Day } else { Class::Ride }
    }

    /// Returns the number at the end of an archived value.
    fn key_time(&self, key: &[u8]) -> Option<WallMs> {
        let value = std::str::from_utf8(key.strip_prefix(b"past/")?).ok()?;
        Some(WallMs(value.rsplit(|c: char| !c.is_ascii_digit()).next()?.parse().unwrap_or(0)))
    }

    /// Returns the keys that begin with `w`.
    fn open_work(&self) -> Vec<Vec<u8>> {
        self.0.keys().filter(|key| key.first() == Some(&b'w')).cloned().collect()
    }
}
