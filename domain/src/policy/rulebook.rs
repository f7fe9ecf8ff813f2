//! The policy of every booking: the base values, the rules, and the cities.

use super::Policy;
use super::flags::Flags;
use super::rules::{
    CITY_RULES_MAX, CITY_SETTINGS, Predicate, RULES_MAX, Rule, RuleInput, apply_settings,
    pickup_cell,
};
use crate::policy::city::Cities;
use parking_lot::Mutex;
use proto::record::CityId;
use proto::record::people::vehicle::Capabilities;
use proto::record::rides::booking::{Booking, Requirements};
use proto::units::Point;
use proto::{Scope, Slot, WallMs};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

/// Maximum number of compiled policies in the cache. Each takes half a kilobyte.
const CACHE_MAX: usize = 1_024;

/// The policy of every booking. It dereferences to the policy for code that has no booking.
#[derive(Debug)]
pub struct Rulebook {
    cities: Arc<Cities>,
    flags: Arc<Flags>,
    base: Arc<Policy>,
    /// The base values. Settings that turn a mechanism on have their largest value of base and
    /// rules, so that the mechanism runs if any booking needs it.
    common: Policy,
    rules: Vec<(Predicate, Map<String, Value>)>,
    /// The conditions of the rules in the documents of cities. `None` if one names a zone that the
    /// policy no longer has, so that it never holds.
    city_predicates: BTreeMap<CityId, Vec<Option<Predicate>>>,
    /// Compiled policies.
    cache: Mutex<BTreeMap<MatchedRules, Arc<Policy>>>,
}

/// The rules that match, as bits: the first rule has the lowest one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct MatchedRules {
    of_policy: u128,
    /// `None` if no rule of the city matches.
    of_city: Option<(CityId, u128)>,
}

/// A setting of a booking's policy, and where its value comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The name. A part of a setting has a dot, as in `tariff.per_distance_minor`.
    pub name: String,
    pub value: Value,
    /// The number of the last rule that set the value, from 1. `None` if no rule did. The city's
    /// rules are numbered after the policy's.
    pub rule: Option<u16>,
}

/// Calls `see` with the name of each value. The members of an object are values of their own.
fn each_value(name: &str, value: &Value, see: &mut dyn FnMut(String, &Value)) {
    let Value::Object(members) = value else { return see(name.to_owned(), value) };
    for (member, value) in members {
        let name = if name.is_empty() { member.clone() } else { format!("{name}.{member}") };
        each_value(&name, value, see);
    }
}

impl Deref for Rulebook {
    type Target = Policy;
    fn deref(&self) -> &Policy {
        &self.common
    }
}

impl From<Policy> for Rulebook {
    fn from(policy: Policy) -> Self {
        let base = Arc::new(policy.clone());
        let cache = Mutex::default();
        let flags = Arc::default();
        let (cities, rules, city_tests) = Default::default();
        Self { cities, flags, base, common: policy, rules, city_predicates: city_tests, cache }
    }
}

impl Rulebook {
    /// Checks the rules, and returns the policy with them. The error names the first wrong rule.
    pub fn new(base: Policy, rules: &[Rule], cities: Arc<Cities>) -> Result<Self, String> {
        base.check().map_err(|error| error.to_string())?;
        if rules.len() > RULES_MAX {
            return Err(format!("rules must be at most {RULES_MAX}"));
        }
        let mut common = base.clone();
        let mut tests = Vec::new();
        for (number, rule) in (1..).zip(rules) {
            let named = |problem: String| format!("rule {number}: {problem}");
            let test = rule.conditions.test(&base.queue_zones).map_err(named)?;
            let own = apply_settings(&base, &rule.set).map_err(named)?;
            common.next_within_ms = common.next_within_ms.max(own.next_within_ms);
            common.rider_wait_ms = common.rider_wait_ms.max(own.rider_wait_ms);
            common.reassign_max = common.reassign_max.max(own.reassign_max);
            common.reassign_gain_ms = common.reassign_gain_ms.min(own.reassign_gain_ms);
            tests.push((test, rule.set.clone()));
        }
        let mut city_tests = BTreeMap::new();
        for city in cities.ids(Scope::All).into_iter().filter(|it| !cities.rules(*it).is_empty()) {
            let zones = base.queue_zones.seen_by(cities.scope(city));
            let own = cities.rules(city).iter().take(CITY_RULES_MAX);
            city_tests.insert(city, own.map(|rule| rule.conditions.test(&zones).ok()).collect());
        }
        let cache = Mutex::default();
        let flags = Arc::default();
        Ok(Self {
            cities,
            flags,
            base: Arc::new(base),
            common,
            rules: tests,
            city_predicates: city_tests,
            cache,
        })
    }

    /// Checks the rules of a city that belongs to `scope`. The error names the first wrong rule.
    pub fn check_city(&self, scope: Scope, rules: &[Rule]) -> Result<(), String> {
        if rules.len() > CITY_RULES_MAX {
            return Err(format!("rules must be at most {CITY_RULES_MAX}"));
        }
        let zones = self.base.queue_zones.seen_by(scope);
        for (number, Rule { conditions, set }) in (1..).zip(rules) {
            let named = |problem: String| format!("rule {number}: {problem}");
            if let Some(name) = set.keys().find(|name| !CITY_SETTINGS.contains(&name.as_str())) {
                let allowed = CITY_SETTINGS.join(", ");
                return Err(named(format!("set: a city cannot set {name}, only {allowed}")));
            }
            if conditions.flag.is_some() || !conditions.cities.is_empty() {
                return Err(named("where: flag and cities are for the rules of the policy".into()));
            }
            conditions.test(&zones).map_err(named)?;
            apply_settings(&self.base, set).map_err(named)?;
        }
        Ok(())
    }

    /// Returns the tenant of a slot, or [`Scope::All`] in a cluster without tenants.
    pub fn scope_of(&self, slot: Slot) -> Scope {
        self.cities.tenancy().scope_of(slot)
    }

    /// Returns the rulebook with these flags for the conditions of its rules. A condition on an
    /// unknown flag never holds.
    #[must_use]
    pub fn with_flags(self, flags: Arc<Flags>) -> Self {
        Self { flags, ..self }
    }

    pub fn flags(&self) -> &Flags {
        &self.flags
    }

    pub fn cities(&self) -> &Cities {
        &self.cities
    }

    /// Returns true if any rule depends on the rider's tier.
    pub fn reads_tiers(&self) -> bool {
        let of_cities = self.city_predicates.values().flatten().flatten();
        self.rules.iter().map(|(test, _)| test).chain(of_cities).any(Predicate::reads_tier)
    }

    /// Returns what the conditions of rules test, for a booking that is created at this time.
    pub fn subject(
        &self,
        requirements: &Requirements,
        pickup: Point,
        tier: u8,
        created_at: WallMs,
    ) -> RuleInput {
        let Requirements { city, kind, capabilities, .. } = *requirements;
        let known = self.subject_at(Some(city), created_at);
        RuleInput { kind: Some(kind), tier, pickup: Some(pickup), capabilities, ..known }
    }

    /// Returns a subject of which only the city and the time are known.
    pub fn subject_at(&self, city: Option<CityId>, at: WallMs) -> RuleInput {
        let local = self.cities.local_time(city.unwrap_or(CityId(0)), at);
        let capabilities = Capabilities::default();
        let pickup = None;
        let destination = None;
        RuleInput { city, kind: None, tier: 0, pickup, destination, capabilities, at, local }
    }

    /// Returns the policy of a booking.
    pub fn of(&self, booking: &Booking) -> Arc<Policy> {
        let Booking { requirements, pickup, tier, opened_at, .. } = booking;
        let known = self.subject(requirements, pickup.point, *tier, *opened_at);
        self.for_subject(&RuleInput { destination: booking.destination_point(), ..known })
    }

    /// Returns the policy of a whole city, for decisions without a booking. Rules with other
    /// conditions do not apply.
    pub fn of_city(&self, city: CityId) -> Arc<Policy> {
        self.with(self.rules_where(Some(city), |test| test.covers(city)))
    }

    /// Returns the policy with all rules that match.
    pub fn for_subject(&self, subject: &RuleInput) -> Arc<Policy> {
        self.with(self.matched_rules(subject))
    }

    /// Returns the policy with these rules.
    fn with(&self, matching: MatchedRules) -> Arc<Policy> {
        if matching.of_policy == 0 && matching.of_city.is_none() {
            return Arc::clone(&self.base);
        }
        let mut cache = self.cache.lock();
        if let Some(known) = cache.get(&matching) {
            return Arc::clone(known);
        }
        let mut policy = (*self.base).clone();
        for (_, set) in self.changes(matching) {
            // Each rule was checked alone, and linked settings are set together, so this succeeds.
            // An older build may have stored a rule that fails `Rule::check_new`.
            policy = apply_settings(&policy, set).unwrap_or(policy);
        }
        if cache.len() >= CACHE_MAX {
            cache.clear();
        }
        let policy = Arc::new(policy);
        cache.insert(matching, Arc::clone(&policy));
        policy
    }

    /// Returns all settings of the policy of a booking, by name, with the rules that set them.
    pub fn settings(&self, subject: &RuleInput) -> Vec<Setting> {
        let mut setters: BTreeMap<String, u16> = BTreeMap::new();
        for (number, set) in self.changes(self.matched_rules(subject)) {
            each_value("", &Value::Object(set.clone()), &mut |name, _| {
                setters.insert(name, number);
            });
        }
        // A policy is a struct, so it becomes an object.
        let policy = serde_json::to_value(&*self.for_subject(subject)).unwrap_or_default();
        let mut settings = Vec::new();
        each_value("", &policy, &mut |name, value| {
            let rule = setters.get(&name).copied();
            settings.push(Setting { name, value: value.clone(), rule });
        });
        settings
    }

    /// Returns the rules of the policy that match, as bits: the first rule has the lowest one.
    pub fn matching(&self, subject: &RuleInput) -> u128 {
        self.matched_rules(subject).of_policy
    }

    fn matched_rules(&self, subject: &RuleInput) -> MatchedRules {
        let here = pickup_cell(subject);
        let has = |key: &str, variant: &str| self.flags.has(key, variant, subject);
        self.rules_where(subject.city, |test| test.holds(subject, &here, has))
    }

    fn rules_where(
        &self,
        city: Option<CityId>,
        which: impl Fn(&Predicate) -> bool,
    ) -> MatchedRules {
        let of_city = city.and_then(|city| {
            let tests = self.city_predicates.get(&city)?.iter();
            let set = bits(tests.map(|test| test.as_ref().is_some_and(&which)));
            (set != 0).then_some((city, set))
        });
        MatchedRules { of_policy: bits(self.rules.iter().map(|(test, _)| which(test))), of_city }
    }

    /// Returns what these rules set, in their order, each with its number.
    fn changes(&self, matching: MatchedRules) -> impl Iterator<Item = (u16, &Map<String, Value>)> {
        let (own, own_bits) =
            matching.of_city.map_or((&[][..], 0), |(city, set)| (self.cities.rules(city), set));
        let has = |set: u128, bit: u32| set.checked_shr(bit).is_some_and(|rest| rest & 1 == 1);
        let of_policy = (0..).zip(&self.rules);
        let of_policy = of_policy.map(move |(bit, (_, set))| (has(matching.of_policy, bit), set));
        let of_city = (0..).zip(own).map(move |(bit, rule)| (has(own_bits, bit), &rule.set));
        let all = (1..).zip(of_policy.chain(of_city));
        all.filter_map(|(number, (holds, set))| holds.then_some((number, set)))
    }
}

/// Packs at most 128 values into bits, the first into the lowest.
fn bits(values: impl Iterator<Item = bool>) -> u128 {
    values.enumerate().fold(0, |set, (bit, value)| set | u128::from(value) << bit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::record::VehicleType;

    fn rule(json: &str) -> Rule {
        serde_json::from_str(json).unwrap()
    }

    fn book(rules: &[&str]) -> Rulebook {
        let rules: Vec<Rule> = rules.iter().map(|json| rule(json)).collect();
        Rulebook::new(Policy::default(), &rules, Arc::default()).unwrap()
    }

    fn subject(kind: VehicleType, tier: u8) -> RuleInput {
        let pickup = Point::from_degrees(40.758, -73.9855).unwrap();
        Rulebook::from(Policy::default()).subject(
            &Requirements::seat(kind),
            pickup,
            tier,
            WallMs(0),
        )
    }

    #[test]
    fn the_rules_of_a_city_follow_those_of_the_policy_and_hold_only_there() {
        let city = serde_json::json!({
            "name": "Sampletown", "rings": [[[0.0, 0.0], [0.0, 1.0], [1.0, 1.0]]], "currency": "EUR",
            "languages": ["en"], "time_zone": "UTC",
            "rules": [{ "where": { "tiers": [9] }, "set": { "seats": 7 } }],
        });
        let mut cities = Cities::default();
        cities.set(CityId(1), serde_json::from_value(city).unwrap()).unwrap();
        let all = [rule(r#"{"set":{"seats":6}}"#)];
        let book = Rulebook::new(Policy::default(), &all, Arc::new(cities)).unwrap();
        let seats = |city, tier| {
            let subject = RuleInput { city: Some(CityId(city)), ..subject(VehicleType::SUV, tier) };
            let setting = book.settings(&subject).into_iter().find(|it| it.name == "seats");
            (book.for_subject(&subject).seats, setting.unwrap().rule)
        };
        assert_eq!(
            [seats(1, 9), seats(1, 0), seats(2, 9)],
            [(7, Some(2)), (6, Some(1)), (6, Some(1))]
        );
        assert!(book.reads_tiers());
        let refused = book.check_city(Scope::All, &[rule(r#"{"set":{"attempt_ms":1}}"#)]);
        assert!(refused.unwrap_err().contains("cannot set attempt_ms"));
    }

    #[test]
    fn a_later_rule_overrides_an_earlier_one() {
        let book = book(&[
            r#"{"where":{"vehicles":["SUV"]},"set":{"pickup_cap_ms":100000,"seats":6}}"#,
            r#"{"where":{"tiers":[9]},"set":{"pickup_cap_ms":200000}}"#,
        ]);
        let cap = |kind, tier| book.for_subject(&subject(kind, tier)).pickup_cap_ms;
        assert_eq!(cap(VehicleType::SEDAN, 0), 1_200_000);
        assert_eq!(cap(VehicleType::SUV, 0), 100_000);
        assert_eq!(cap(VehicleType::SUV, 9), 200_000);
        assert_eq!(book.for_subject(&subject(VehicleType::SUV, 9)).seats, 6);
    }

    #[test]
    fn each_setting_names_the_last_rule_that_set_it() {
        let book = book(&[
            r#"{"where":{"vehicles":["SUV"]},"set":{"tariff":{"per_distance_minor":180},"seats":6}}"#,
            r#"{"where":{"vehicles":["BIKE"]},"set":{"seats":1}}"#,
            r#"{"where":{"tiers":[9]},"set":{"seats":5}}"#,
        ]);
        let settings = book.settings(&subject(VehicleType::SUV, 9));
        let named = |name: &str| {
            let setting = settings.iter().find(|setting| setting.name == name).unwrap();
            (setting.value.clone(), setting.rule)
        };
        assert_eq!(named("tariff.per_distance_minor"), (180.into(), Some(1)));
        assert_eq!(named("tariff.base_minor"), (250.into(), None));
        assert_eq!(named("seats"), (5.into(), Some(3)));
        assert_eq!(named("start_code"), ("none".into(), None));
    }

    #[test]
    fn a_mechanism_is_on_if_any_rule_turns_it_on() {
        let book = book(&[r#"{"where":{"cities":[7]},"set":{"reassign_max":2}}"#]);
        assert_eq!(book.reassign_max, 2);
        assert_eq!(book.for_subject(&subject(VehicleType::SEDAN, 0)).reassign_max, 1);
    }

    #[test]
    fn only_rules_for_a_whole_city_apply_without_a_booking() {
        let book = book(&[
            r#"{"where":{"cities":[7]},"set":{"strikes_max":5}}"#,
            r#"{"where":{"cities":[7],"tiers":[9]},"set":{"strikes_max":50}}"#,
        ]);
        let strikes_max = |city| book.of_city(CityId(city)).strikes_max;
        assert_eq!((strikes_max(7), strikes_max(8)), (5, 0));
    }

    #[test]
    fn a_rule_can_depend_on_a_flag() {
        let book = book(&[r#"{"where":{"flag":"wide-search=on"},"set":{"seats":6}}"#]);
        let seats = |book: &Rulebook| book.for_subject(&subject(VehicleType::SEDAN, 0)).seats;
        assert_eq!(seats(&book), 4, "there is no such flag");
        let flags: Flags = Flags::new(
            serde_json::from_str(
                r#"{"wide-search":{"variants":{"on":true,"off":false},"default":"off",
                    "owner":"dispatch","expires":"2027-12-31","rules":[{"variant":"on"}]}}"#,
            )
            .unwrap(),
        )
        .unwrap();
        let book = book.with_flags(Arc::new(flags.clone()));
        assert_eq!(seats(&book), 6);
        let off = ["wide-search".to_owned()].into();
        assert_eq!(seats(&book.with_flags(Arc::new(flags.with_off(off)))), 4);
    }

    #[test]
    fn a_wrong_rule_is_named() {
        let rules = [rule(r#"{"set":{}}"#), rule(r#"{"where":{"cells":["midtown"]},"set":{}}"#)];
        let refused = Rulebook::new(Policy::default(), &rules, Arc::default()).unwrap_err();
        assert!(refused.contains("rule 2") && refused.contains("midtown"), "{refused}");
    }

    proptest! {
        /// Each rule alone gives a valid policy, so every combination must give one too. No rule is
        /// left out.
        #[test]
        fn any_set_of_valid_rules_gives_a_valid_policy(picks in prop::collection::vec((0..9_usize, 1..9_u32), 0..12)) {
            let is_valid = |rule: &Rule| apply_settings(&Policy::default(), &rule.set).is_ok() && rule.check_new().is_ok();
            let rules: Vec<Rule> = picks
                .into_iter()
                .map(|(which, n)| match which {
                    0 => rule(&format!(r#"{{"set":{{"offer_ttl_ms":{},"offer_shown_ms":{}}}}}"#, n * 2_000, n * 1_000)),
                    1 => rule(&format!(r#"{{"set":{{"next_within_ms":{},"next_patience_ms":{}}}}}"#, n, n * 90_000)),
                    2 => rule(&format!(r#"{{"set":{{"surge_min_bp":{0},"surge_max_bp":{0}}}}}"#, 10_000 + n * 1_000)),
                    3 => rule(&format!(r#"{{"set":{{"age_weight_pct":{}}}}}"#, n * 12)),
                    4 => rule(&format!(r#"{{"set":{{"tariff":{{"platform_bp":{}}}}}}}"#, n * 1_000)),
                    5 => rule(&format!(r#"{{"set":{{"strikes_max":{}}}}}"#, n - 1)),
                    6 => rule(&format!(r#"{{"set":{{"strikes_ban_s":{}}}}}"#, n * 20)),
                    7 => rule(&format!(r#"{{"set":{{"reassign_max":{}}}}}"#, n.min(8))),
                    _ => rule(&format!(r#"{{"set":{{"pickup_cap_ms":{}}}}}"#, n * 60_000)),
                })
                .filter(is_valid)
                .collect();
            let all = rules.iter().try_fold(Policy::default(), |policy, rule| apply_settings(&policy, &rule.set));
            let book = Rulebook::new(Policy::default(), &rules, Arc::default()).unwrap();
            let policy = book.for_subject(&subject(VehicleType::SEDAN, 0));
            prop_assert_eq!(policy.check(), Ok(()));
            prop_assert_eq!(all, Ok(Policy::clone(&policy)));
        }
    }
}
