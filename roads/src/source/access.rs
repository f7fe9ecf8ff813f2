//! Interprets OpenStreetMap's tags for a car with a passenger: where it may drive, in which
//! direction, and how fast it usually is. The speeds of street classes, the driven share of a
//! limit, and the barriers that block a way are those of OSRM's car profile (`profiles/car.lua`).
//! Access follows the hierarchy of the wiki (`motorcar` over `motor_vehicle` over `vehicle` over
//! `access`). For a licensed taxi, `taxi` and `psv` come before these.
//!
//! # Not done
//! * Conditional tags (`*:conditional`), lanes and surfaces are not read. A street whose direction
//!   changes by the hour (`oneway=reversible`) is left out.
//! * Signs that forbid stopping are not read, since many exempt taxis.

use crate::geometry::whole;
use crate::network::Stopping;
use crate::source::Tags;
use serde::Serialize;

/// The speed on a class of street where no limit is given, in km/h.
const CLASS_SPEEDS_KMH: [(&str, u16); 16] = [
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

/// Classes that cars use only if a tag for motor vehicles invites them, with their speeds in km/h.
const OTHER_CLASSES: [(&str, u16); 6] = [
    ("busway", 25),
    ("track", 15),
    ("pedestrian", 10),
    ("cycleway", 10),
    ("footway", 5),
    ("path", 5),
];
/// Keys of limits, with the least that a car needs, in metres or tonnes.
const SIZE_LIMITS: [(&str, f64); 5] = [
    ("maxwidth", 1.8),
    ("maxwidth:physical", 1.8),
    ("maxheight", 1.6),
    ("maxheight:physical", 1.6),
    ("maxweight", 1.5),
];

/// Average speed in percent of the speed limit.
const AVERAGE_SPEED_PCT: f64 = 80.0;
/// Valid range of speed limits, in km/h. Others are mistakes.
const LIMIT_KMH: std::ops::RangeInclusive<f64> = 3.0..=160.0;
const KMH_PER_MPH: f64 = 1.609_344;
/// Speed for `maxspeed=walk`, in km/h.
const WALK_KMH: f64 = 5.0;
/// The limit in towns of most countries, in km/h.
const URBAN_KMH: f64 = 50.0;
const METRES_PER_FOOT: f64 = 0.3048;
const CMS_PER_KMH: f64 = 100.0 / 3.6;

/// The modes of transport that a taxi belongs to, the most specific first. Each is a key for
/// access.
const TAXI_MODES: [&str; 5] = ["taxi", "psv", "motorcar", "motor_vehicle", "vehicle"];
/// Values of these keys that exclude a car, unless they name one of its modes.
const NO_ACCESS_VALUES: [&str; 10] = [
    "no",
    "agricultural",
    "forestry",
    "emergency",
    "psv",
    "taxi",
    "bus",
    "hgv",
    "goods",
    "military",
];
/// Values of these keys that allow cars only to the addresses there.
const DESTINATION_ONLY_VALUES: [&str; 6] =
    ["private", "residents", "permit", "delivery", "destination", "customers"];
/// Values of `barrier` that a car can pass.
const PASSABLE_BARRIERS: [&str; 13] = [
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

/// Whose rules apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Vehicle {
    Car,
    /// It may also use what is open to taxis or to public service vehicles.
    Taxi,
}

impl Vehicle {
    /// Returns its modes of transport, the most specific first.
    pub(crate) fn modes(self) -> &'static [&'static str] {
        match self {
            Self::Car => &TAXI_MODES[2..],
            Self::Taxi => &TAXI_MODES,
        }
    }

    /// Returns the value of the most specific `key:MODE`, or else that of `key`.
    pub(crate) fn value<'a>(self, tags: &Tags<'a>, key: &str) -> Option<&'a str> {
        self.modes()
            .iter()
            .find_map(|mode| tags.get_with_suffix(key, mode))
            .or_else(|| tags.get(key))
    }
}

/// How cars use a street.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CarAccess {
    /// Speed in the direction of the way, in centimetres per second; 0 if that direction is not
    /// allowed.
    pub(crate) forward_cms: u32,
    /// Speed against the direction of the way, likewise.
    pub(crate) backward_cms: u32,
    /// Whether it serves only its own addresses and no through traffic.
    pub(crate) destination_only: bool,
    pub(crate) stopping: Stopping,
}

/// Why cars do not use a way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ClosureReason {
    /// A path, a track, an area, or a street under construction.
    NotForCars,
    /// A ferry that carries cars.
    Ferry,
    /// Closed to cars, or too small for them.
    NoAccess,
    /// Its direction changes by the hour.
    Reversible,
}

/// What the access tags of an element allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    Denied,
    /// Only cars to the addresses there.
    DestinationOnly,
    Open,
}

/// Returns the most specific mode that has a tag for access, and its value. `side` is `forward` or
/// `backward`.
fn permission<'a>(
    tags: &Tags<'a>,
    vehicle: Vehicle,
    side: Option<&str>,
) -> Option<(&'static str, &'a str)> {
    vehicle.modes().iter().chain(&["access"]).find_map(|mode| {
        let directed = side.and_then(|side| tags.get_with_suffix(mode, side));
        Some((*mode, directed.or_else(|| tags.get(mode))?))
    })
}

/// Returns what a value allows. Of a list such as `bus;delivery`, the one that allows the most
/// counts.
fn parse_access(values: &str, vehicle: Vehicle) -> Access {
    let access = values.split(';').map(str::trim).map(|value| match value {
        _ if NO_ACCESS_VALUES.contains(&value) && !vehicle.modes().contains(&value) => {
            Access::Denied
        }
        _ if DESTINATION_ONLY_VALUES.contains(&value) => Access::DestinationOnly,
        _ => Access::Open,
    });
    access.fold(Access::Denied, Access::max)
}

/// Returns true if no car can pass, whatever it may do.
fn is_impassable(tags: &Tags<'_>) -> bool {
    let size = |key| match split_number_and_unit(tags.get(key)?)? {
        (size, "" | "m" | "t") => Some(size),
        (feet, unit) => {
            let inches =
                split_number_and_unit(unit.strip_prefix('\'')?).map_or(0.0, |(inches, _)| inches);
            Some((feet + inches / 12.0) * METRES_PER_FOOT)
        }
    };
    SIZE_LIMITS.iter().any(|(key, least)| size(key).is_some_and(|size| size > 0.0 && size < *least))
        || tags.get("smoothness") == Some("impassable")
        || tags.get("barrier") == Some("bus_trap")
}

/// Returns how a vehicle uses a way; `None` if it is not a street.
pub(crate) fn way_access(
    tags: &Tags<'_>,
    vehicle: Vehicle,
) -> Option<Result<CarAccess, ClosureReason>> {
    if tags.get("route") == Some("ferry") {
        return Some(Err(ClosureReason::Ferry));
    }
    Some(street_access(tags, tags.get("highway")?, vehicle))
}

fn street_access(
    tags: &Tags<'_>,
    highway: &str,
    vehicle: Vehicle,
) -> Result<CarAccess, ClosureReason> {
    let kmh_in = |classes: &[(&str, u16)]| classes.iter().find(|it| it.0 == highway).map(|it| it.1);
    let class_kmh = kmh_in(&CLASS_SPEEDS_KMH).or_else(|| kmh_in(&OTHER_CLASSES));
    let class_kmh =
        class_kmh.filter(|_| tags.get("area") != Some("yes")).ok_or(ClosureReason::NotForCars)?;
    let is_for_cars =
        kmh_in(&CLASS_SPEEDS_KMH).is_some() && tags.get("service") != Some("emergency_access");
    let direction = direction(tags, highway, vehicle).ok_or(ClosureReason::Reversible)?;
    let side = |side: &str, is_wrong_way: bool| {
        let (mode, value) = permission(tags, vehicle, Some(side)).unwrap_or(("access", "yes"));
        let is_invited = !matches!(mode, "vehicle" | "access")
            && matches!(value, "yes" | "designated" | "permissive" | "destination");
        let is_contraflow = !Vehicle::Car.modes().contains(&mode)
            && is_invited
            && tags.get_with_suffix(mode, side).is_some();
        let access = parse_access(value, vehicle);
        if access == Access::Denied
            || !(is_for_cars || is_invited)
            || (is_wrong_way && !is_contraflow)
        {
            return (Access::Denied, 0);
        }
        let limit = tags
            .get_with_suffix("maxspeed", side)
            .or_else(|| tags.get_first_of(&["maxspeed", "maxspeed:type"]));
        let kmh = limit
            .and_then(limit_kmh)
            .map_or(f64::from(class_kmh), |limit| limit * AVERAGE_SPEED_PCT / 100.0);
        (access, whole(kmh * CMS_PER_KMH))
    };
    let (ahead, ahead_cms) = side("forward", matches!(direction, Direction::Back));
    let (back, back_cms) = side("backward", matches!(direction, Direction::Ahead));
    let access = ahead.max(back);
    if access == Access::Denied || is_impassable(tags) {
        return Err(if is_for_cars { ClosureReason::NoAccess } else { ClosureReason::NotForCars });
    }
    Ok(CarAccess {
        forward_cms: ahead_cms,
        backward_cms: back_cms,
        destination_only: access == Access::DestinationOnly,
        stopping: stopping_rule(tags, highway),
    })
}

fn stopping_rule(tags: &Tags<'_>, highway: &str) -> Stopping {
    let has = |key| tags.get(key).is_some_and(|value| value != "no");
    let is_low = tags.get_first_of(&["layer", "level"]).is_some_and(|it| it.starts_with('-'));
    // An open street that only passes below a bridge can have a low layer too.
    let is_garage = is_low && (highway == "service" || has("covered"));
    let is_expressway = highway.starts_with("motorway")
        || highway == "trunk_link"
        || (highway == "trunk" && tags.get("foot") == Some("no"))
        || has("motorroad");
    if has("tunnel") || is_garage || tags.get("location") == Some("underground") {
        Stopping::Underground
    } else if is_expressway || has("bridge") {
        Stopping::Never
    } else {
        Stopping::Allowed
    }
}

enum Direction {
    Ahead,
    Back,
    Both,
}

fn direction(tags: &Tags<'_>, highway: &str, vehicle: Vehicle) -> Option<Direction> {
    match vehicle.value(tags, "oneway") {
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

/// Splits a text into the number that it begins with, and its unit.
fn split_number_and_unit(text: &str) -> Option<(f64, &str)> {
    let text = text.trim();
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    Some((text[..digits].parse().ok()?, text[digits..].trim()))
}

/// Returns a speed limit in km/h, also that of a zone such as `RO:urban` or `DE:zone30`. `None` for
/// `signals` and `none`, and for `PT:rural`, where the class says more than the limit.
fn limit_kmh(text: &str) -> Option<f64> {
    let (number, unit) = match text.trim().rsplit(':').next()? {
        "walk" | "living_street" => return Some(WALK_KMH),
        "urban" | "nsl_restricted" => return Some(URBAN_KMH),
        limit => split_number_and_unit(limit.trim_start_matches("zone"))?,
    };
    let kmh = match if text.starts_with("GB:") { "mph" } else { unit } {
        "" | "km/h" | "kmh" | "kph" => number,
        "mph" => number * KMH_PER_MPH,
        _ => return None,
    };
    Some(kmh).filter(|kmh| LIMIT_KMH.contains(kmh))
}

/// Barriers and signals at a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct NodeFlags {
    /// No car can pass.
    pub(crate) blocked: bool,
    /// Only cars to an address behind it can pass.
    pub(crate) gated: bool,
    /// There is a traffic light.
    pub(crate) signal: bool,
}

/// Returns the barriers and signals at a node with these tags.
pub(crate) fn node_flags(tags: &Tags<'_>, vehicle: Vehicle) -> NodeFlags {
    let access = permission(tags, vehicle, None).map(|(_, value)| parse_access(value, vehicle));
    let barrier = tags.get("barrier").is_some_and(|kind| !PASSABLE_BARRIERS.contains(&kind));
    let rising = tags.get("bollard") == Some("rising");
    let blocked = is_impassable(tags)
        || match access {
            Some(access) => access == Access::Denied,
            None => barrier && !rising,
        };
    let gated = access == Some(Access::DestinationOnly);
    NodeFlags { blocked, gated, signal: tags.get("highway") == Some("traffic_signals") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags<'a>(text: &'a str) -> Tags<'a> {
        Tags(text.split_whitespace().filter_map(|pair| pair.split_once('=')).collect())
    }

    fn way_access(tags: &Tags<'_>) -> Option<Result<CarAccess, ClosureReason>> {
        super::way_access(tags, Vehicle::Car)
    }

    fn node_flags(tags: &Tags<'_>) -> NodeFlags {
        super::node_flags(tags, Vehicle::Car)
    }

    fn kmh(text: &str) -> (u32, u32) {
        let drive = way_access(&tags(text)).unwrap().unwrap();
        let kmh = |cms: u32| whole(f64::from(cms) / CMS_PER_KMH);
        (kmh(drive.forward_cms), kmh(drive.backward_cms))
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
            ("highway=residential maxspeed=PT:rural", (25, 25)),
            ("highway=trunk maxspeed=RO:urban", (40, 40)),
            ("highway=trunk maxspeed=DE:zone:30", (24, 24)),
            ("highway=trunk maxspeed:type=GB:zone20", (26, 26)),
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
            ("highway=footway", ClosureReason::NotForCars),
            ("highway=construction", ClosureReason::NotForCars),
            ("highway=service area=yes", ClosureReason::NotForCars),
            ("route=ferry motor_vehicle=yes", ClosureReason::Ferry),
            ("highway=service access=military", ClosureReason::NoAccess),
            ("highway=residential motor_vehicle=no", ClosureReason::NoAccess),
            ("highway=residential access=no psv=yes", ClosureReason::NoAccess),
            ("highway=residential access=psv;bus", ClosureReason::NoAccess),
            ("highway=primary oneway=reversible", ClosureReason::Reversible),
        ] {
            assert_eq!(way_access(&tags(text)), Some(Err(why)), "{text}");
        }
        assert!(way_access(&tags("building=yes")).is_none());
        assert!(way_access(&tags("highway=service access=no motorcar=yes")).unwrap().is_ok());
        for value in DESTINATION_ONLY_VALUES
            .into_iter()
            .chain(["destination;delivery", "agricultural;private"])
        {
            let drive = way_access(&tags(&format!("highway=service access={value}"))).unwrap();
            assert!(drive.is_ok_and(|drive| drive.destination_only), "{value}");
            assert!(node_flags(&tags(&format!("barrier=gate access={value}"))).gated, "{value}");
        }
    }

    #[test]
    fn barriers_block_unless_they_open() {
        for (text, blocked) in [
            ("barrier=bollard", true),
            ("barrier=block", true),
            ("barrier=gate maxwidth=1.2", true),
            ("barrier=gate access=taxi", true),
            ("barrier=bollard bollard=rising", false),
            ("barrier=gate", false),
            ("barrier=gate access=no", true),
            ("barrier=gate access=private", false),
            ("barrier=sliding_gate", false),
            ("barrier=bollard motor_vehicle=yes", false),
            ("highway=crossing", false),
        ] {
            assert_eq!(node_flags(&tags(text)).blocked, blocked, "{text}");
        }
        assert!(node_flags(&tags("highway=traffic_signals")).signal);
    }
}
