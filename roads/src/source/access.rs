//! Interprets OpenStreetMap's tags for a car with a passenger: where it may drive, in which
//! direction, and how fast it usually is. The speeds of street classes, the driven share of a
//! limit, and the barriers that block a way are those of OSRM's car profile (`profiles/car.lua`).
//! Access follows the hierarchy of the wiki (`motorcar` over `motor_vehicle` over `vehicle` over
//! `access`).
//!
//! # Not done
//! * Conditional tags (`*:conditional`), lanes and surfaces are not read. A street whose direction
//!   changes by the hour (`oneway=reversible`) is left out.
//! * Exceptions for buses and taxis (`oneway:psv`, `psv=yes`) are not used, since a driver may have
//!   no licence for them.

use crate::geometry::whole;
use crate::source::Tags;
use serde::Serialize;

/// The speed on a class of street where no limit is given, in km/h.
const CLASSES: [(&str, u16); 16] = [
    ("motorway", 90),
    ("motorway_link", 45),
    ("trunk", 85),
    ("trunk_link", 40),
    ("primary", 65),
    ("primary_link", 30),
    ("secondary", 55),
    ("secondary_link", 25),
    ("tertiary", 40),
    ("tertiary_link", 20),
    ("unclassified", 25),
    ("residential", 25),
    ("road", 25),
    ("living_street", 10),
    ("service", 15),
    ("services", 15),
];

/// Average speed in percent of the speed limit.
const OF_LIMIT_PCT: f64 = 80.0;
/// Valid range of speed limits, in km/h. Others are mistakes.
const LIMIT_KMH: std::ops::RangeInclusive<f64> = 3.0..=160.0;
const KMH_PER_MPH: f64 = 1.609_344;
/// Speed for `maxspeed=walk`, in km/h.
const WALK_KMH: f64 = 5.0;
const CMS_PER_KMH: f64 = 100.0 / 3.6;

/// Keys for access, the most specific first.
const ACCESS: [&str; 4] = ["motorcar", "motor_vehicle", "vehicle", "access"];
/// Values of these keys that exclude cars.
const SHUT: [&str; 7] = ["no", "agricultural", "forestry", "emergency", "psv", "bus", "military"];
/// Values of these keys that allow cars only to the addresses there.
const OWN: [&str; 6] = ["private", "residents", "permit", "delivery", "destination", "customers"];
/// Values of `barrier` that a car can pass.
const PASSED: [&str; 13] = [
    "no",
    "entrance",
    "gate",
    "lift_gate",
    "sliding_gate",
    "swing_gate",
    "cattle_grid",
    "border_control",
    "toll_booth",
    "sally_port",
    "height_restrictor",
    "kerb",
    "arch",
];

/// How cars use a street.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Drive {
    /// Speed in the direction of the way, in centimetres per second; 0 if that direction is not
    /// allowed.
    pub(crate) ahead_cms: u32,
    /// Speed against the direction of the way, likewise.
    pub(crate) back_cms: u32,
    /// Whether it serves only its own addresses and no through traffic.
    pub(crate) own: bool,
}

/// Why cars do not use a way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Closed {
    /// A path, a track, an area, or a street under construction.
    NotForCars,
    /// A ferry that carries cars.
    Ferry,
    /// Closed to cars.
    NoAccess,
    /// Its direction changes by the hour.
    Reversible,
}

/// What the access tags of an element allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    Shut,
    /// Only cars to the addresses there.
    Own,
    Open,
}

/// Returns what the access tags allow; `None` if there are none. Of a list such as
/// `bus;delivery`, the value that allows the most counts.
fn access(tags: &Tags<'_>) -> Option<Access> {
    let values = tags.first(&ACCESS)?.split(';').map(str::trim);
    let access = values.map(|value| match value {
        _ if SHUT.contains(&value) => Access::Shut,
        _ if OWN.contains(&value) => Access::Own,
        _ => Access::Open,
    });
    access.max()
}

/// Returns how cars use a way; `None` if it is not a street.
pub(crate) fn way(tags: &Tags<'_>) -> Option<Result<Drive, Closed>> {
    if tags.get("route") == Some("ferry") {
        return Some(Err(Closed::Ferry));
    }
    let highway = tags.get("highway")?;
    let Some(class_kmh) = CLASSES.iter().find(|(name, _)| *name == highway).map(|class| class.1)
    else {
        return Some(Err(Closed::NotForCars));
    };
    if tags.get("area") == Some("yes") {
        return Some(Err(Closed::NotForCars));
    }
    let access = access(tags);
    if access == Some(Access::Shut) {
        return Some(Err(Closed::NoAccess));
    }
    let own = access == Some(Access::Own);
    let speed = |key: &str| {
        let limit_kmh = tags.get(key).or_else(|| tags.get("maxspeed")).and_then(limit_kmh);
        let kmh = limit_kmh.map_or(f64::from(class_kmh), |limit| limit * OF_LIMIT_PCT / 100.0);
        whole(kmh * CMS_PER_KMH)
    };
    let ahead_cms = speed("maxspeed:forward");
    let back_cms = speed("maxspeed:backward");
    Some(match direction(tags, highway) {
        Some(Direction::Ahead) => Ok(Drive { ahead_cms, back_cms: 0, own }),
        Some(Direction::Back) => Ok(Drive { ahead_cms: 0, back_cms, own }),
        Some(Direction::Both) => Ok(Drive { ahead_cms, back_cms, own }),
        None => Err(Closed::Reversible),
    })
}

enum Direction {
    Ahead,
    Back,
    Both,
}

fn direction(tags: &Tags<'_>, highway: &str) -> Option<Direction> {
    match tags.first(&["oneway:motorcar", "oneway:motor_vehicle", "oneway:vehicle", "oneway"]) {
        Some("yes" | "true" | "1") => Some(Direction::Ahead),
        Some("-1" | "reverse") => Some(Direction::Back),
        Some("reversible") => None,
        Some(_) => Some(Direction::Both), // no, 0, false, alternating
        None => {
            let round = matches!(tags.get("junction"), Some("roundabout" | "circular"));
            let one_way = round || highway == "motorway";
            Some(if one_way { Direction::Ahead } else { Direction::Both })
        }
    }
}

/// Returns a speed limit in km/h. `None` if the value is not a number with a known unit
/// (`PT:urban`, `signals`, `none`).
fn limit_kmh(text: &str) -> Option<f64> {
    let text = text.trim();
    if text == "walk" {
        return Some(WALK_KMH);
    }
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let number: f64 = text[..digits].parse().ok()?;
    let kmh = match text[digits..].trim() {
        "" | "km/h" | "kmh" | "kph" => number,
        "mph" => number * KMH_PER_MPH,
        _ => return None,
    };
    Some(kmh).filter(|kmh| LIMIT_KMH.contains(kmh))
}

/// Barriers and signals at a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Mark {
    /// No car can pass.
    pub(crate) blocked: bool,
    /// Only cars to an address behind it can pass.
    pub(crate) gated: bool,
    /// There is a traffic light.
    pub(crate) signal: bool,
}

/// Returns the barriers and signals at a node with these tags.
pub(crate) fn node(tags: &Tags<'_>) -> Mark {
    let access = access(tags);
    let barrier = tags.get("barrier").is_some_and(|kind| !PASSED.contains(&kind));
    let rising = tags.get("bollard") == Some("rising");
    let blocked = match access {
        Some(access) => access == Access::Shut,
        None => barrier && !rising,
    };
    let gated = access == Some(Access::Own);
    Mark { blocked, gated, signal: tags.get("highway") == Some("traffic_signals") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags<'a>(text: &'a str) -> Tags<'a> {
        Tags(text.split_whitespace().filter_map(|pair| pair.split_once('=')).collect())
    }

    fn kmh(text: &str) -> (u32, u32) {
        let drive = way(&tags(text)).unwrap().unwrap();
        let kmh = |cms: u32| whole(f64::from(cms) / CMS_PER_KMH);
        (kmh(drive.ahead_cms), kmh(drive.back_cms))
    }

    #[test]
    fn one_ways_are_those_that_are_tagged_or_implied() {
        for (text, expected) in [
            ("highway=residential", (25, 25)),
            ("highway=residential oneway=yes", (25, 0)),
            ("highway=residential oneway=-1", (0, 25)),
            ("highway=residential oneway=yes oneway:psv=no", (25, 0)),
            ("highway=tertiary junction=roundabout", (40, 0)),
            ("highway=tertiary junction=roundabout oneway=-1", (0, 40)),
            ("highway=motorway", (90, 0)),
            ("highway=motorway oneway=no", (90, 90)),
            ("highway=motorway_link", (45, 45)),
        ] {
            assert_eq!(kmh(text), expected, "{text}");
        }
    }

    #[test]
    fn limits_are_read_with_their_units() {
        for (text, expected) in [
            ("highway=residential maxspeed=50", (40, 40)),
            ("highway=residential maxspeed=30mph", (39, 39)),
            ("highway=residential maxspeed=50 maxspeed:backward=30", (40, 24)),
            ("highway=residential maxspeed=walk", (4, 4)),
            ("highway=residential maxspeed=PT:urban", (25, 25)),
            ("highway=residential maxspeed=5000", (25, 25)),
            ("highway=residential maxspeed=none", (25, 25)),
        ] {
            assert_eq!(kmh(text), expected, "{text}");
        }
        assert_eq!(limit_kmh("30 mph").map(whole), Some(48));
    }

    #[test]
    fn what_a_car_may_not_enter_says_why() {
        for (text, why) in [
            ("highway=footway", Closed::NotForCars),
            ("highway=construction", Closed::NotForCars),
            ("highway=service area=yes", Closed::NotForCars),
            ("route=ferry motor_vehicle=yes", Closed::Ferry),
            ("highway=service access=military", Closed::NoAccess),
            ("highway=residential motor_vehicle=no", Closed::NoAccess),
            ("highway=residential access=no psv=yes", Closed::NoAccess),
            ("highway=residential access=psv;bus", Closed::NoAccess),
            ("highway=primary oneway=reversible", Closed::Reversible),
        ] {
            assert_eq!(way(&tags(text)), Some(Err(why)), "{text}");
        }
        assert!(way(&tags("building=yes")).is_none());
        assert!(way(&tags("highway=service access=no motorcar=yes")).unwrap().is_ok());
        for value in OWN.into_iter().chain(["destination;delivery", "agricultural;private"]) {
            let drive = way(&tags(&format!("highway=service access={value}"))).unwrap();
            assert!(drive.is_ok_and(|drive| drive.own), "{value}");
            assert!(node(&tags(&format!("barrier=gate access={value}"))).gated, "{value}");
        }
    }

    #[test]
    fn barriers_block_unless_they_open() {
        for (text, blocked) in [
            ("barrier=bollard", true),
            ("barrier=block", true),
            ("barrier=bollard bollard=rising", false),
            ("barrier=gate", false),
            ("barrier=gate access=no", true),
            ("barrier=gate access=private", false),
            ("barrier=sliding_gate", false),
            ("barrier=bollard motor_vehicle=yes", false),
            ("highway=crossing", false),
        ] {
            assert_eq!(node(&tags(text)).blocked, blocked, "{text}");
        }
        assert!(node(&tags("highway=traffic_signals")).signal);
    }
}
