//! Interprets OpenStreetMap's tags for the map: what an element looks like, and by which names
//! people search for it.

use crate::feature::{Feature, Geometry, Kind};
use crate::source::Tags;

/// The longest text that is kept, in bytes.
const TEXT_BYTES_MAX: usize = 200;
/// Maximum number of aliases of a feature, in bytes. A capital has names in 200 languages.
const ALIASES_BYTES_MAX: usize = 4_000;

/// A key, its values and their kind. An empty list stands for any value. The first row that fits
/// counts.
type Rule = (&'static str, &'static [&'static str], Kind);

const SHAPE_RULES: &[Rule] = &[
    ("natural", &["coastline"], Kind::Coast),
    ("natural", &["water"], Kind::Water),
    ("waterway", &["riverbank", "dock"], Kind::Water),
    ("landuse", &["reservoir", "basin"], Kind::Water),
    ("waterway", &["river", "canal"], Kind::River),
    ("building", &[], Kind::Building),
    ("leisure", &["park", "garden", "golf_course", "pitch", "playground"], Kind::Park),
    ("landuse", &["grass", "forest", "meadow", "cemetery", "recreation_ground"], Kind::Park),
    ("natural", &["wood", "scrub"], Kind::Park),
    ("railway", &["rail", "light_rail", "narrow_gauge"], Kind::Rail),
    ("highway", &["motorway", "trunk"], Kind::Motorway),
    ("highway", &["primary", "motorway_link", "trunk_link"], Kind::Highway),
    ("highway", &["secondary", "tertiary", "primary_link", "secondary_link"], Kind::MainStreet),
    ("highway", &["residential", "unclassified", "tertiary_link", "road"], Kind::Street),
    ("highway", &["living_street", "pedestrian", "service"], Kind::Lane),
    ("highway", &["footway", "path", "cycleway", "steps", "track"], Kind::Path),
];

const PLACE_RULES: &[Rule] = &[
    ("place", &["city", "town"], Kind::Town),
    ("place", &["village", "hamlet"], Kind::Village),
    ("place", &["borough", "suburb", "quarter", "neighbourhood"], Kind::District),
    ("aeroway", &["aerodrome"], Kind::Airport),
    ("aeroway", &["terminal"], Kind::Terminal),
    ("railway", &["station", "halt"], Kind::Station),
    ("amenity", &["bus_station", "ferry_terminal"], Kind::Station),
    ("amenity", &["hospital"], Kind::Hospital),
    ("tourism", &["hotel", "hostel", "motel", "guest_house"], Kind::Hotel),
    ("leisure", &["park", "garden"], Kind::Garden),
    ("natural", &["water", "bay"], Kind::Lake),
    ("tourism", &["museum", "attraction", "zoo", "theme_park"], Kind::Sight),
    ("amenity", &["theatre", "university", "townhall", "place_of_worship"], Kind::Sight),
    ("leisure", &["stadium"], Kind::Sight),
    ("shop", &["mall", "department_store"], Kind::Sight),
    ("place", &["square"], Kind::Sight),
    ("amenity", &[], Kind::Business),
    ("shop", &[], Kind::Business),
    ("office", &[], Kind::Business),
    ("leisure", &[], Kind::Business),
    ("tourism", &[], Kind::Business),
    ("healthcare", &[], Kind::Business),
    ("craft", &[], Kind::Business),
    ("historic", &[], Kind::Business),
    ("place", &["farm", "isolated_dwelling", "locality"], Kind::Business),
    ("building", &[], Kind::Business),
    ("addr:housename", &[], Kind::Business),
];

/// The keys of names. Each may be followed by a language or a side, as in `name:sv` and
/// `name:left`.
const NAME_KEYS: [&str; 11] = [
    "name",
    "alt_name",
    "short_name",
    "official_name",
    "loc_name",
    "reg_name",
    "nat_name",
    "int_name",
    "old_name",
    "iata",
    "icao",
];

/// Returns the kind by the first rule that fits, and the value that it fits.
fn classify<'a>(rules: &[Rule], tags: &Tags<'a>) -> Option<(Kind, &'a str)> {
    rules.iter().find_map(|(key, values, kind)| {
        let value = tags.get(key).filter(|value| *value != "no")?;
        (values.is_empty() || values.contains(&value)).then_some((*kind, value))
    })
}

/// Classifies what no rule lists, because callers also name bus stops, junctions and estates. A
/// state or a country is no place to drive to.
fn other_place<'a>(tags: &Tags<'a>) -> Option<(Kind, &'a str)> {
    let is_region = tags.get("boundary") == Some("administrative")
        || matches!(
            tags.get("place"),
            Some("country" | "state" | "province" | "region" | "county")
        );
    (!is_region).then(|| (Kind::OtherPlace, tags.get("highway").unwrap_or_default()))
}

/// Returns the value of [`Feature::postal`].
pub(crate) fn postal(postcode: &str, suburb: &str) -> String {
    text(&if postcode.is_empty() { suburb.to_owned() } else { format!("{postcode}\n{suburb}") })
}

/// Cuts a text to the length that a feature keeps.
pub(crate) fn text(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

fn names<'a>(tags: &Tags<'a>) -> impl Iterator<Item = &'a str> {
    let is_name = |key: &str| {
        let (key, suffix) = key.split_once(':').unwrap_or((key, ""));
        let is_language = suffix.find(['-', '_']).unwrap_or(suffix.len()) <= 3;
        NAME_KEYS.contains(&key) && (is_language || matches!(suffix, "left" | "right"))
    };
    tags.0.iter().filter(move |(key, _)| is_name(key)).map(|(_, name)| *name)
}

/// Merges lists of names that are separated by semicolons, and leaves out `name`.
pub(crate) fn merge_aliases<'a>(name: &str, lists: impl IntoIterator<Item = &'a str>) -> String {
    let mut all = Vec::new();
    let mut bytes = 0;
    for alias in lists.into_iter().flat_map(|list| list.split(';')) {
        if bytes + alias.len() < ALIASES_BYTES_MAX
            && !["", name].contains(&alias)
            && !all.contains(&alias)
        {
            bytes += alias.len() + 1;
            all.push(alias);
        }
    }
    all.join(";")
}

/// Gives the features of one element their street, if they have an address without one.
pub(crate) fn set_street(features: &mut [Feature], street: &str) {
    let [others @ .., house] = features else { return };
    if house.kind == Kind::Address && house.street.is_empty() {
        house.street = text(street);
        for place in others.iter_mut().filter(|it| it.kind.form() == Geometry::Point) {
            (place.street, place.number) = (text(street), house.name.clone());
        }
    }
}

/// Returns the features that an element stands for, still without their points. The building of a
/// hotel is an area, a named place and an address.
pub(crate) fn features(tags: &Tags<'_>) -> Vec<Feature> {
    if tags.0.is_empty() {
        return Vec::new();
    }
    let point = |kind, name| {
        let [postcode, suburb] =
            ["addr:postcode", "addr:suburb"].map(|key| tags.get(key).unwrap_or_default());
        Feature {
            name: text(name),
            town: tags.get("addr:city").map(text).unwrap_or_default(),
            postal: postal(postcode, suburb),
            ..Feature::nameless(kind, Vec::new())
        }
    };
    let street = tags.get_first_of(&["addr:street", "addr:place"]);
    let number = tags.get("addr:housenumber").or(tags.get("addr:postcode").and(Some("")));
    let house = number.map(|number| point(Kind::Address, number));
    let shape = shape(tags);
    let is_street = shape.as_ref().is_some_and(|shape| shape.kind.is_way());
    let place = classify(PLACE_RULES, tags).or_else(|| other_place(tags).filter(|_| !is_street));
    let place = place.and_then(|(kind, value)| {
        let name =
            tags.get("name").or_else(|| names(tags).next()).or_else(|| tags.get("addr:housename"));
        // A terminal without a name is still the entrance of its airport.
        let name = name.or((kind == Kind::Terminal).then_some(""))?;
        // People add the kind to a name that lacks it, as in "hotel aurora".
        let sort = if matches!(kind, Kind::Airport | Kind::Terminal) { "airport" } else { value };
        let sort = Some(sort).filter(|sort| *sort != "yes");
        Some(Feature {
            aliases: merge_aliases(name, sort.into_iter().chain(names(tags))),
            street: street.map(text).unwrap_or_default(),
            ..point(kind, name)
        })
    });
    let mut features: Vec<Feature> = [shape, place, house].into_iter().flatten().collect();
    if let Some(street) = street {
        set_street(&mut features, street);
    }
    features
}

fn shape(tags: &Tags<'_>) -> Option<Feature> {
    let (kind, _) = classify(SHAPE_RULES, tags)?;
    let is = |key, value| tags.get(key) == Some(value);
    let is_minor =
        matches!(kind, Kind::Lane | Kind::Path | Kind::Rail | Kind::River | Kind::Building);
    let is_below = is("tunnel", "yes") || tags.get("layer").is_some_and(|it| it.starts_with('-'));
    if is_minor && (is_below || is("footway", "sidewalk") || is("footway", "crossing")) {
        return None;
    }
    let is_square =
        tags.get("highway").is_some() && (is("area", "yes") || is("type", "multipolygon"));
    let kind = if is_square { Kind::Square } else { kind };
    let mut shape = Feature::nameless(kind, Vec::new());
    if kind.is_way() {
        let all = || names(tags).chain(tags.get("ref").filter(|_| kind.form() == Geometry::Street));
        shape.name = tags.get("name").or_else(|| all().next()).map(text).unwrap_or_default();
        shape.aliases = merge_aliases(&shape.name, all());
    }
    Some(shape)
}
