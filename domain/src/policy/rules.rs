//! The rules of the policy: other settings for some bookings.
//!
//! A rule has conditions, which must all hold, and the settings that it changes. Rules apply in
//! order, so a later one overrides an earlier one.

use super::Policy;
use super::calendar::{Day, Hours};
use super::zone::{QueueZone, QueueZones};
use crate::geo::cell_of;
use h3o::{CellIndex, Resolution};
use jiff::civil::DateTime;
use proto::WallMs;
use proto::record::people::vehicle::Capabilities;
use proto::record::{CityId, VehicleType};
use proto::units::Point;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::cell::OnceCell;

/// Maximum number of rules. The set of those that match is a `u128`.
pub const RULES_MAX: usize = 128;
/// Maximum number of values of one condition.
const VALUES_MAX: usize = 512;

/// Settings that rules cannot change, because code without a booking reads them.
const GLOBAL_SETTINGS: &[&str] = &[
    "fresh_ms",
    "claim_window_ms",
    "claim_reserve_ms",
    "speed_cms",
    "detour_pct",
    "roads_eta",
    "offers_per_minute_max",
    "queue_zones",
    "safety_answer_ms",
];
/// Maximum number of rules in the document of a city.
pub const CITY_RULES_MAX: usize = 32;
/// The settings that the rules of a city may change: what its firm sells, and at which price.
/// Search settings are excluded, because they decide how much work a booking causes for nodes that
/// all tenants share.
pub(super) const CITY_SETTINGS: &[&str] = &[
    "also_vehicles",
    "app_versions_min",
    "extras",
    "no_show_ms",
    "payment_methods",
    "quote_range_pct",
    "ride_order",
    "seats",
    "share_discount_bp",
    "start_code",
    "surge_max_bp",
    "surge_min_bp",
    "tariff",
];
/// Settings that limit each other. A rule sets both or neither. So a check of each rule alone
/// covers every combination.
const INTERDEPENDENT_SETTINGS: &[(&str, &str)] =
    &[("offer_ttl_ms", "offer_shown_ms"), ("surge_min_bp", "surge_max_bp")];

/// Other settings for some bookings.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// Which bookings. Without conditions, the rule applies to all.
    #[serde(rename = "where", default)]
    pub conditions: Conditions,
    /// The settings to change, as in the policy.
    pub set: Map<String, Value>,
}

impl Rule {
    /// Checks what a rule changes only together with others. The error says what is invalid.
    ///
    /// `strikes_ban_s` has no effect while `strikes_max` is 0, so alone it may have any value. But
    /// another rule can set `strikes_max`, and would have no effect if the duration were invalid.
    /// This check is for new rules. A node must not refuse a stored policy because of it.
    pub fn check_new(&self) -> Result<(), String> {
        let Some(ban_s) = self.set.get("strikes_ban_s") else { return Ok(()) };
        let bans = [("strikes_ban_s", ban_s.clone()), ("strikes_max", 1.into())];
        let bans = bans.map(|(name, value)| (name.to_owned(), value));
        apply_settings(&Policy::default(), &Map::from_iter(bans)).map(drop)
    }
}

/// The conditions of a rule. An empty list is no condition.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Conditions {
    /// The booking's city is one of these.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cities: Vec<u16>,
    /// The requested vehicle type is one of these.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub vehicles: Vec<String>,
    /// The rider's tier is one of these.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tiers: Vec<u8>,
    /// One of these H3 cells, of resolution 5 to 8, contains the pickup.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cells: Vec<String>,
    /// The booking needs all these capabilities.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<String>,
    /// The booking was created in these hours of the city's time, as in `mon-fri 17:00-20:00`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hours: Option<String>,
    /// It was created on one of these dates of the city, as in `2027-03-28` or, for every year,
    /// `12-24`. With `hours`, the date counts on which they begin. Needs feature level 4.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dates: Vec<String>,
    /// The flag has this variant, as in `wide-search=on`. The flag must have `by: city-hour`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flag: Option<String>,
    /// One of the zones with these names contains the pickup.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<String>,
    /// One of the zones with these names contains the destination.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<String>,
}

/// What the conditions test: a booking, or a person who looks at an app. No condition holds for a
/// value that is not known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RuleInput {
    pub city: Option<CityId>,
    pub kind: Option<VehicleType>,
    pub tier: u8,
    /// Where the rider waits.
    pub pickup: Option<Point>,
    pub destination: Option<Point>,
    pub capabilities: Capabilities,
    /// When the booking was created.
    pub at: WallMs,
    /// The same time in the city.
    pub local: DateTime,
}

/// Checked conditions.
#[derive(Debug, Clone)]
pub(super) struct Predicate {
    cities: Vec<u16>,
    vehicles: Vec<VehicleType>,
    tiers: Vec<u8>,
    cells: Vec<CellIndex>,
    needs: Capabilities,
    hours: Option<Hours>,
    dates: Vec<Day>,
    /// Key and variant of a flag.
    flag: Option<(String, String)>,
    from: Vec<QueueZone>,
    to: Vec<QueueZone>,
}

impl Conditions {
    /// Checks the values. `zones` are those that they may name. The error says what is invalid.
    pub(super) fn test(&self, zones: &QueueZones) -> Result<Predicate, String> {
        let Self { cities, vehicles, tiers, cells, needs, hours, dates, flag, from, to } = self;
        let lengths = [
            cities.len(),
            vehicles.len(),
            tiers.len(),
            cells.len(),
            dates.len(),
            from.len(),
            to.len(),
        ];
        if lengths.into_iter().any(|length| length > VALUES_MAX) {
            return Err(format!("a condition has at most {VALUES_MAX} values"));
        }
        let cell = |text: &String| match text.parse::<CellIndex>() {
            Ok(cell) if (Resolution::Five..=Resolution::Eight).contains(&cell.resolution()) => {
                Ok(cell)
            }
            _ => Err(format!("cells: `{text}` is no H3 cell of resolution 5 to 8")),
        };
        let bit = |name: &String| {
            let known = Capabilities::NAMES.iter().find(|(known, _)| known == name);
            known.map(|(_, bit)| *bit).ok_or_else(|| format!("needs: `{name}` is no capability"))
        };
        let needs = needs.iter().map(bit).collect::<Result<Vec<_>, _>>()?;
        let kind = |name: &String| name.parse().map_err(|why| format!("vehicles: `{name}` {why}"));
        let zone = |name: &String| {
            let known = zones.iter().find(|zone| zone.name == *name).cloned();
            known.ok_or_else(|| format!("it names the zone `{name}`, which the policy must have"))
        };
        Ok(Predicate {
            cities: cities.clone(),
            vehicles: vehicles.iter().map(kind).collect::<Result<_, _>>()?,
            tiers: tiers.clone(),
            cells: cells.iter().map(cell).collect::<Result<_, _>>()?,
            needs: Capabilities(needs.into_iter().fold(0, |all, bit| all | bit)),
            hours: hours.as_deref().map(Hours::parse).transpose()?,
            dates: dates.iter().map(|text| Day::parse(text)).collect::<Result<_, _>>()?,
            flag: flag.as_deref().map(key_and_variant).transpose()?,
            from: from.iter().map(zone).collect::<Result<_, _>>()?,
            to: to.iter().map(zone).collect::<Result<_, _>>()?,
        })
    }
}

/// Reads the condition on a flag.
pub(super) fn key_and_variant(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=');
    let parts = parts.map(|(key, variant)| (key.to_owned(), variant.to_owned()));
    parts.ok_or_else(|| format!("flag: `{text}` must be like `wide-search=on`"))
}

/// Returns a function for the cell of the pickup. It computes the cell once for all rules, because
/// that takes longer than the other conditions.
pub(super) fn pickup_cell(subject: &RuleInput) -> impl Fn() -> Option<CellIndex> + use<> {
    let pickup = subject.pickup;
    let cell = OnceCell::new();
    move || *cell.get_or_init(|| pickup.map(cell_of))
}

impl Predicate {
    /// Returns true if all conditions hold. `here` is the function of [`pickup_cell`]. `has` tells
    /// whether a flag has a variant.
    pub(super) fn holds(
        &self,
        subject: &RuleInput,
        here: impl Fn() -> Option<CellIndex>,
        has: impl Fn(&str, &str) -> bool,
    ) -> bool {
        let Self { cities, vehicles, tiers, cells, needs, hours, dates, flag, from, to } = self;
        let in_cell = |here: CellIndex| {
            cells.iter().any(|cell| here.parent(cell.resolution()) == Some(*cell))
        };
        let is_in = |zones: &[QueueZone], place: Option<Point>| {
            zones.is_empty() || place.is_some_and(|at| zones.iter().any(|zone| zone.surrounds(at)))
        };
        let day = hours.map_or(Some(subject.local.date()), |hours| hours.day_of(subject.local));
        (cities.is_empty() || subject.city.is_some_and(|city| cities.contains(&city.0)))
            && (vehicles.is_empty() || subject.kind.is_some_and(|kind| vehicles.contains(&kind)))
            && (tiers.is_empty() || tiers.contains(&subject.tier))
            && subject.capabilities.cover(*needs)
            && day.is_some_and(|day| dates.is_empty() || dates.iter().any(|it| it.is(day)))
            && (cells.is_empty() || here().is_some_and(in_cell))
            && is_in(from, subject.pickup)
            && is_in(to, subject.destination)
            && flag.as_ref().is_none_or(|(key, variant)| has(key, variant))
    }

    /// Returns true if the rider's tier matters.
    pub(super) fn reads_tier(&self) -> bool {
        !self.tiers.is_empty()
    }

    /// Returns true if the conditions hold for every booking in a city.
    pub(super) fn covers(&self, city: CityId) -> bool {
        let Self { cities, vehicles, tiers, cells, needs, hours, dates, flag, from, to } = self;
        (cities.is_empty() || cities.contains(&city.0))
            && vehicles.is_empty()
            && tiers.is_empty()
            && cells.is_empty()
            && *needs == Capabilities::default()
            && hours.is_none()
            && dates.is_empty()
            && flag.is_none()
            && from.is_empty()
            && to.is_empty()
    }
}

/// Returns the policy with these settings changed. The error says what is invalid.
pub(super) fn apply_settings(base: &Policy, set: &Map<String, Value>) -> Result<Policy, String> {
    if let Some(common) = GLOBAL_SETTINGS.iter().find(|common| set.contains_key(**common)) {
        return Err(format!("set: {common} is the same for all bookings; change it in `base`"));
    }
    if let Some((one, other)) = INTERDEPENDENT_SETTINGS
        .iter()
        .find(|(one, other)| set.contains_key(*one) != set.contains_key(*other))
    {
        return Err(format!("set: {one} and {other} limit each other, so set both"));
    }
    let is_set = |name: &&str| set.get("tariff").is_some_and(|tariff| tariff.get(name).is_some());
    if let Some(name) = ["currency", "distance_unit"].into_iter().find(is_set) {
        return Err(format!("set: the {name} comes from the city"));
    }
    let mut whole = serde_json::to_value(base).map_err(|error| error.to_string())?;
    for (name, value) in set {
        let old =
            whole.get_mut(name).ok_or_else(|| format!("set: there is no setting `{name}`"))?;
        merge(old, value, name)?;
    }
    let policy: Policy = serde_json::from_value(whole).map_err(|error| format!("set: {error}"))?;
    policy.check().map_err(|error| format!("set: {error}"))?;
    Ok(policy)
}

/// Merges a value into another as RFC 7396 says. But nothing can be removed, so `null` is an error,
/// and so is a member that does not exist.
fn merge(old: &mut Value, new: &Value, name: &str) -> Result<(), String> {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (member, value) in new {
                let name = format!("{name}.{member}");
                let old = old
                    .get_mut(member)
                    .ok_or_else(|| format!("set: there is no setting `{name}`"))?;
                merge(old, value, &name)?;
            }
            Ok(())
        }
        (_, Value::Null) => Err(format!("set: {name} must have a value")),
        (old, new) => {
            *old = new.clone();
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_changes_only_what_it_may() {
        let set = |json: &str| -> Map<String, Value> { serde_json::from_str(json).unwrap() };
        let base = Policy::default();
        let new = apply_settings(&base, &set(r#"{"tariff":{"per_distance_minor":180},"seats":6}"#))
            .unwrap();
        let tariff =
            proto::record::pricing::fare::Tariff { per_distance_minor: 180, ..base.tariff };
        assert_eq!(new, Policy { tariff, seats: 6, ..base.clone() });
        for (wrong, says) in [
            (r#"{"fresh_ms":5000}"#, "fresh_ms"),
            (r#"{"roads_eta":false}"#, "roads_eta is the same for all bookings"),
            (r#"{"surge_max_bp":15000}"#, "limit each other"),
            (r#"{"tariff":{"currency":"USD"}}"#, "currency"),
            (r#"{"tarif":1}"#, "tarif"),
            (r#"{"tariff":{"km":1}}"#, "tariff.km"),
            (r#"{"seats":null}"#, "seats"),
            (r#"{"seats":"many"}"#, "invalid type"),
            (r#"{"max_offers_per_attempt":0}"#, "1 to 64"),
        ] {
            let refused = apply_settings(&base, &set(wrong)).unwrap_err();
            assert!(refused.contains(says), "{refused}");
        }
    }

    #[test]
    fn a_new_rule_has_a_ban_that_other_rules_can_turn_on() {
        let check = |json: &str| {
            let rule: Rule = serde_json::from_str(json).unwrap();
            apply_settings(&Policy::default(), &rule.set).unwrap();
            rule.check_new()
        };
        assert_eq!(check(r#"{"set":{"strikes_max":5}}"#), Ok(()));
        assert_eq!(check(r#"{"set":{"strikes_ban_s":60}}"#), Ok(()));
        for short in [r#"{"strikes_ban_s":59}"#, r#"{"strikes_max":0,"strikes_ban_s":0}"#] {
            let refused = check(&format!(r#"{{"set":{short}}}"#)).unwrap_err();
            assert!(refused.contains("strikes_ban_s must be 60"), "{refused}");
        }
    }
}
