//! Feature flags: values that differ by place, time and person. Apps read them, and rules of the
//! policy depend on them.
//!
//! The last rule that matches decides. It selects a variant, or gives variants a share of the
//! people:
//!
//! ```text
//! hash range   |on 20 %------|.............|new 10 %|..................|   . is the default
//!              start of `on`               start of `new`
//! ```
//!
//! Each variant has a fixed start, so a growing share takes people only from the default. With two
//! variants beside the default, each can reach a half.

use super::rules::{Conditions, Predicate, RuleInput, key_and_variant, pickup_cell};
use super::zone::QueueZones;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use proto::WallMs;
use proto::record::rides::booking::Variants;
use proto::slot::frozen_hash;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Maximum number of flags.
pub const FLAGS_MAX: usize = 256;
/// Maximum number of variants that a booking stores.
const VARIANTS_MAX: usize = 8;
/// Maximum length of a key, in bytes. It is part of the name of the flag's switch.
const KEY_MAX: usize = 64;
/// The hash range that the variants share.
const HASH_RANGE: u64 = 1 << 32;
const HOUR_MS: u64 = 60 * 60 * 1_000;

/// A flag, as the document describes it.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Flag {
    /// The value of each variant.
    pub variants: BTreeMap<String, Value>,
    /// The variant that applies unless a rule selects another one.
    pub default: String,
    /// Who is responsible for the flag.
    pub owner: String,
    /// The last day of the flag (UTC), as in `2027-03-31`. After it, the default applies.
    pub expires: String,
    /// Who gets one variant together.
    #[serde(default)]
    pub by: BucketBy,
    /// The rules, in order. The last one that matches decides.
    #[serde(default)]
    pub rules: Vec<FlagRule>,
}

/// Who gets one variant together, where a rule gives variants a share.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BucketBy {
    /// Each person for themselves.
    #[default]
    Person,
    /// All people in a city, for an hour. Flags that change dispatch or prices need it. Riders
    /// share the cars, so one group would take them from the other.
    CityHour,
}

/// A rule of a flag. It has either a variant or shares.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FlagRule {
    /// For whom. Without conditions, the rule applies to all.
    #[serde(rename = "where", default)]
    pub conditions: Conditions,
    /// The variant for all of them.
    pub variant: Option<String>,
    /// The share that gets each variant, in percent. All others get the default.
    #[serde(default)]
    pub share_pct: BTreeMap<String, u8>,
}

/// Why a flag has its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The flag has no rules.
    Static,
    /// The rules have decided.
    Targeted,
    /// A share has decided.
    Split,
    /// The flag is off or has expired.
    Disabled,
}

/// The value of a flag.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Evaluation<'a> {
    pub variant: &'a str,
    pub value: &'a Value,
    /// Why the flag has this variant.
    pub reason: Reason,
}

/// What must be known to divide people by a flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Missing {
    /// The person.
    #[error("this flag depends on the person, and no person is named")]
    Person,
    /// The city.
    #[error("this flag depends on the city, and no place in a city is named")]
    City,
}

/// A rule's decision.
#[derive(Debug, Clone)]
enum Choice {
    Variant(String),
    /// The part of the hash range of each variant.
    Shares(Vec<(String, Range<u64>)>),
}

/// A checked flag.
#[derive(Debug, Clone)]
struct ValidatedFlag {
    variants: BTreeMap<String, Value>,
    default: String,
    until: WallMs,
    by: BucketBy,
    rules: Vec<(Predicate, Choice)>,
    /// The hash of the key. Because of it, each flag divides people differently.
    seed: u64,
}

impl ValidatedFlag {
    /// Checks a flag. The error says what is invalid.
    fn of(key: &str, flag: Flag) -> Result<Self, String> {
        let Flag { variants, default, owner, expires, by, rules } = flag;
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        if !(1..=KEY_MAX).contains(&key.len()) || !key.bytes().all(plain) {
            return Err(format!(
                "the key must have 1 to {KEY_MAX} letters, digits, dots or dashes"
            ));
        }
        if variants.values().any(|value| value.is_null() || value.is_array()) {
            return Err("variants: a value is true, false, a number, a text or an object".into());
        }
        if !variants.contains_key(&default) {
            return Err(format!("default: `{default}` is no variant"));
        }
        if owner.trim().is_empty() {
            return Err("owner: must name a person or a team".to_owned());
        }
        let until = end_of(&expires).ok_or("expires: must be a day, as in 2027-03-31")?;
        let mut checked = Vec::new();
        for (number, rule) in (1..).zip(rules) {
            let named = |problem: String| format!("rule {number}: {problem}");
            if rule.conditions.flag.is_some() {
                return Err(named("a flag cannot depend on another flag".to_owned()));
            }
            let test = rule.conditions.test(&QueueZones::default()).map_err(named)?;
            checked.push((test, choice(&variants, &default, rule).map_err(named)?));
        }
        let seed = frozen_hash(key.as_bytes());
        Ok(Self { variants, default, until, by, rules: checked, seed })
    }

    fn evaluate(
        &self,
        subject: &RuleInput,
        person: Option<u64>,
    ) -> Result<Evaluation<'_>, Missing> {
        let here = pickup_cell(subject);
        let holds = |test: &Predicate| test.holds(subject, &here, |_, _| false);
        let matching = self.rules.iter().rev().find(|(test, _)| holds(test));
        let (variant, reason) = match matching {
            _ if subject.at >= self.until => (&self.default, Reason::Disabled),
            None if self.rules.is_empty() => (&self.default, Reason::Static),
            None => (&self.default, Reason::Targeted),
            Some((_, Choice::Variant(variant))) => (variant, Reason::Targeted),
            Some((_, Choice::Shares(shares))) => {
                let place = self.bucket(subject, person)?;
                let won = shares.iter().find(|(_, part)| part.contains(&place));
                (won.map_or(&self.default, |(variant, _)| variant), Reason::Split)
            }
        };
        Ok(self.evaluation(variant, reason))
    }

    /// Returns the place in the hash range of those who get one variant together.
    fn bucket(&self, subject: &RuleInput, person: Option<u64>) -> Result<u64, Missing> {
        let group = match self.by {
            BucketBy::Person => person.ok_or(Missing::Person)?,
            BucketBy::CityHour => {
                let city = subject.city.ok_or(Missing::City)?;
                (u64::from(city.0) << 48) | (subject.at.0 / HOUR_MS)
            }
        };
        Ok(frozen_hash(&[self.seed, group].map(u64::to_be_bytes).concat()) % HASH_RANGE)
    }

    fn evaluation<'a>(&'a self, variant: &'a str, reason: Reason) -> Evaluation<'a> {
        // Default and rules name only variants that exist.
        let value = self.variants.get(variant).unwrap_or(&Value::Null);
        Evaluation { variant, value, reason }
    }
}

/// Returns when a day ends in UTC.
fn end_of(day: &str) -> Option<WallMs> {
    let next = day.parse::<Date>().ok()?.tomorrow().ok()?;
    let at = next.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp().as_millisecond();
    u64::try_from(at).ok().map(WallMs)
}

fn choice(
    variants: &BTreeMap<String, Value>,
    default: &str,
    rule: FlagRule,
) -> Result<Choice, String> {
    let FlagRule { variant, share_pct, .. } = rule;
    match variant {
        Some(variant) if share_pct.is_empty() => {
            if variants.contains_key(&variant) {
                Ok(Choice::Variant(variant))
            } else {
                Err(format!("variant: `{variant}` is no variant of the flag"))
            }
        }
        None if !share_pct.is_empty() => shares(variants, default, share_pct),
        Some(_) | None => Err("it must have either `variant` or `share_pct`".to_owned()),
    }
}

fn shares(
    variants: &BTreeMap<String, Value>,
    default: &str,
    share_pct: BTreeMap<String, u8>,
) -> Result<Choice, String> {
    let others: Vec<&String> = variants.keys().filter(|name| *name != default).collect();
    let count = others.len() as u64;
    let mut shares = Vec::new();
    for (name, pct) in share_pct {
        let place = others.iter().position(|other| **other == name);
        let place = place.ok_or_else(|| {
            format!("share_pct: `{name}` is no variant; the default gets what is left")
        })?;
        // The next variant begins where this part would end.
        let most_pct = 100 / count;
        if u64::from(pct) > most_pct {
            return Err(format!("share_pct: each of {count} variants can have {most_pct} at most"));
        }
        let start = place as u64 * HASH_RANGE / count;
        shares.push((name, start..start + HASH_RANGE * u64::from(pct) / 100));
    }
    Ok(Choice::Shares(shares))
}

/// The flags of the cluster.
#[derive(Debug, Clone, Default)]
pub struct Flags {
    all: BTreeMap<String, ValidatedFlag>,
    off: BTreeSet<String>,
}

impl Flags {
    /// Checks the flags. The error says what is invalid.
    pub fn new(flags: BTreeMap<String, Flag>) -> Result<Self, String> {
        if flags.len() > FLAGS_MAX {
            return Err(format!("a cluster has at most {FLAGS_MAX} flags"));
        }
        let mut all = BTreeMap::new();
        for (key, flag) in flags {
            let checked =
                ValidatedFlag::of(&key, flag).map_err(|error| format!("{key}: {error}"))?;
            all.insert(key, checked);
        }
        Ok(Self { all, off: BTreeSet::new() })
    }

    /// Returns the flags, of which those with these keys are off and have their defaults.
    #[must_use]
    pub fn with_off(self, off: BTreeSet<String>) -> Self {
        Self { off, ..self }
    }

    /// Returns the value of a flag. `None` if there is no such flag. `person` is the hash of the
    /// person's id.
    pub fn evaluate(
        &self,
        key: &str,
        subject: &RuleInput,
        person: Option<u64>,
    ) -> Option<Result<Evaluation<'_>, Missing>> {
        let flag = self.all.get(key)?;
        if self.off.contains(key) {
            return Some(Ok(flag.evaluation(&flag.default, Reason::Disabled)));
        }
        Some(flag.evaluate(subject, person))
    }

    /// Returns the experiments of a booking: the flags that a share decides for it, with their
    /// variants. Of more than eight, these are the first by key.
    pub fn variants(&self, subject: &RuleInput, person: u64) -> Variants {
        let drawn = |key: &str| {
            let found = self.evaluate(key, subject, Some(person))?.ok()?;
            (found.reason == Reason::Split).then(|| (key.to_owned(), found.variant.to_owned()))
        };
        self.keys().filter_map(drawn).take(VARIANTS_MAX).collect()
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.all.keys().map(String::as_str)
    }

    /// Returns true if a flag has this variant for a booking.
    pub(super) fn has(&self, key: &str, variant: &str, subject: &RuleInput) -> bool {
        let response = self.evaluate(key, subject, None);
        response.is_some_and(|found| found.is_ok_and(|found| found.variant == variant))
    }

    /// Checks the condition `flag` of a rule of the policy.
    pub fn check_condition(&self, text: &str) -> Result<(), String> {
        let (key, variant) = key_and_variant(text)?;
        let flag = self.all.get(&key).ok_or_else(|| format!("flag: there is no flag `{key}`"))?;
        if !flag.variants.contains_key(&variant) {
            return Err(format!("flag: `{key}` has no variant `{variant}`"));
        }
        match flag.by {
            BucketBy::CityHour => Ok(()),
            BucketBy::Person => {
                Err(format!("flag: `{key}` changes the policy, so it needs by: city-hour"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::record::CityId;
    use proto::record::people::vehicle::Capabilities;
    use serde_json::json;

    /// Some time in March 2027.
    const NOW: WallMs = WallMs(1_804_500_000_000);

    fn subject(city: u16, at: WallMs) -> RuleInput {
        RuleInput {
            city: Some(CityId(city)),
            kind: None,
            tier: 0,
            pickup: None,
            destination: None,
            capabilities: Capabilities::default(),
            at,
            local: jiff::civil::DateTime::default(),
        }
    }

    /// Returns a flag with the variants `off`, which is the default, `on` and `new`.
    fn flags(by: &str, rules: Value) -> Result<Flags, String> {
        let flag = json!({
            "variants": { "new": 7, "off": false, "on": true }, "default": "off",
            "owner": "dispatch", "expires": "2027-12-31", "by": by, "rules": rules,
        });
        Flags::new(BTreeMap::from([("f".to_owned(), serde_json::from_value(flag).unwrap())]))
    }

    fn share(on: u8, new: u8) -> Flags {
        flags("person", json!([{ "share_pct": { "on": on, "new": new } }])).unwrap()
    }

    fn variant(flags: &Flags, subject: &RuleInput, person: u64) -> String {
        flags.evaluate("f", subject, Some(person)).unwrap().unwrap().variant.to_owned()
    }

    #[test]
    fn the_last_rule_that_matches_decides() {
        let rules = json!([{ "variant": "on" }, { "where": { "cities": [7] }, "variant": "new" }]);
        let flags = flags("person", rules).unwrap();
        let seven = subject(7, NOW);
        let expected = Evaluation { variant: "new", value: &json!(7), reason: Reason::Targeted };
        assert_eq!(flags.evaluate("f", &seven, None), Some(Ok(expected)));
        assert_eq!(variant(&flags, &subject(8, NOW), 1), "on");
        assert_eq!(variant(&flags, &RuleInput { city: None, ..seven }, 1), "on");
        assert_eq!(flags.evaluate("g", &seven, None), None);
    }

    #[test]
    fn a_flag_that_is_off_or_expired_has_its_default() {
        let on = flags("person", json!([{ "variant": "on" }])).unwrap();
        let reason = |flags: &Flags, at| {
            let response = flags.evaluate("f", &subject(7, at), None).unwrap().unwrap();
            (response.variant.to_owned(), response.reason)
        };
        assert_eq!(reason(&on, NOW), ("on".to_owned(), Reason::Targeted));
        // 2028-01-01T00:00Z
        let end = 1_830_297_600_000;
        assert_eq!(reason(&on, WallMs(end - 1)), ("on".to_owned(), Reason::Targeted));
        assert_eq!(reason(&on, WallMs(end)), ("off".to_owned(), Reason::Disabled));
        let off = on.with_off(BTreeSet::from(["f".to_owned()]));
        assert_eq!(reason(&off, NOW), ("off".to_owned(), Reason::Disabled));
    }

    #[test]
    fn without_a_person_or_a_city_no_share_is_given() {
        let rules = json!([{ "share_pct": { "on": 50 } }]);
        let nowhere = RuleInput { city: None, ..subject(7, NOW) };
        let [by_person, by_city] =
            ["person", "city-hour"].map(|by| flags(by, rules.clone()).unwrap());
        assert_eq!(by_person.evaluate("f", &nowhere, None), Some(Err(Missing::Person)));
        assert_eq!(by_city.evaluate("f", &nowhere, Some(1)), Some(Err(Missing::City)));
    }

    #[test]
    fn only_a_flag_by_city_and_hour_may_change_the_policy() {
        let [by_person, by_city] =
            ["person", "city-hour"].map(|by| flags(by, json!([{ "variant": "on" }])).unwrap());
        assert_eq!(by_city.check_condition("f=on"), Ok(()));
        for (flags, text) in
            [(&by_person, "f=on"), (&by_city, "f=up"), (&by_city, "g=on"), (&by_city, "f")]
        {
            assert!(flags.check_condition(text).is_err(), "{text}");
        }
        assert!(by_city.has("f", "on", &subject(7, NOW)));
        assert!(
            !by_city.has("f", "off", &subject(7, NOW)) && !by_city.has("g", "on", &subject(7, NOW))
        );
    }

    #[test]
    fn an_invalid_flag_is_refused_with_the_reason() {
        for (rules, says) in [
            (json!([{}]), "rule 1: it must have either"),
            (json!([{ "variant": "on", "share_pct": { "on": 1 } }]), "either"),
            (json!([{ "variant": "up" }]), "`up`"),
            (json!([{ "share_pct": { "on": 51 } }]), "50 at most"),
            (json!([{ "share_pct": { "off": 1 } }]), "what is left"),
            (json!([{ "where": { "flag": "g=on" }, "variant": "on" }]), "another flag"),
            (json!([{ "where": { "hours": "noon" }, "variant": "on" }]), "hours"),
        ] {
            let refused = flags("person", rules).unwrap_err();
            assert!(refused.starts_with("f: ") && refused.contains(says), "{refused}");
        }
        let flag = |change: Value| {
            let mut flag = json!({
                "variants": { "off": false }, "default": "off", "owner": "x", "expires": "2027-12-31",
            });
            flag.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
            serde_json::from_value::<Flag>(flag).unwrap()
        };
        for (key, change, says) in [
            ("f", json!({ "default": "on" }), "default"),
            ("f", json!({ "owner": " " }), "owner"),
            ("f", json!({ "expires": "soon" }), "expires"),
            ("f", json!({ "variants": { "off": null } }), "variants"),
            ("a/b", json!({}), "key"),
            ("", json!({}), "key"),
        ] {
            let refused = Flags::new(BTreeMap::from([(key.to_owned(), flag(change))])).unwrap_err();
            assert!(refused.contains(says), "{refused}");
        }
    }

    #[test]
    fn a_share_is_that_part_of_the_people() {
        let flags = share(20, 50);
        let here = subject(7, NOW);
        let count = |name: &str| {
            (0..10_000).filter(|person| variant(&flags, &here, *person) == name).count()
        };
        assert!((1_850..2_150).contains(&count("on")), "{}", count("on"));
        assert!((4_800..5_200).contains(&count("new")), "{}", count("new"));
    }

    proptest! {
        #[test]
        fn a_growing_share_takes_people_only_from_the_default(
            person: u64, small in 0..=50_u8, more in 0..=50_u8, new in 0..=50_u8
        ) {
            let here = subject(7, NOW);
            let before = variant(&share(small.min(more), new), &here, person);
            let after = variant(&share(small.max(more), new), &here, person);
            prop_assert!(before == after || before == "off" && after == "on");
        }

        #[test]
        fn all_people_of_a_city_and_hour_get_one_variant(
            city in 1..9_u16, one: u64, other: u64, first in 0..HOUR_MS, second in 0..HOUR_MS
        ) {
            let rules = json!([{ "share_pct": { "on": 50, "new": 50 } }]);
            let flags = flags("city-hour", rules).unwrap();
            let hour = NOW.0 / HOUR_MS * HOUR_MS;
            let of = |person, ms| variant(&flags, &subject(city, WallMs(hour + ms)), person);
            prop_assert_eq!(of(one, first), of(other, second));
        }
    }
}
