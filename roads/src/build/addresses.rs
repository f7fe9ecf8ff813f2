//! Reads a list of addresses, for towns whose map has few houses. It has the fields of
//! OpenAddresses (<https://github.com/openaddresses/openaddresses>), as a table or as a GeoJSON
//! feature on each line.

use crate::atlas::gazetteer::street_keys::StreetKeys;
use crate::feature::{Feature, Kind};
use crate::geometry::bounding_box;
use crate::input::{SourceError, open_text};
use crate::network::Network;
use crate::report::Addresses;
use crate::source::features::{postal, text};
use crate::source::{ADDRESS_COLUMNS, Format};
use crate::table::{PointColumns, Table};
use files::{ROW_BYTES_MAX, TableError, column_key};
use geojson::GeometryValue;
use indicatif::ProgressBar;
use proto::Point;
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, Read};
use std::path::Path;

/// A house may be this far outside the box of all streets, in degrees. That is about a kilometre.
const MARGIN_DEG: f64 = 0.01;
/// Maximum number of bad rows, and of unknown streets, that the report describes.
const REPORTED_MAX: usize = 20;
/// The texts of an address. A table must have the first two.
const FIELDS: [&str; 4] = ["number", "street", "city", "postcode"];
const NOT_A_FEATURE: &str =
    "it is not one GeoJSON feature; `ogr2ogr -f GeoJSONSeq` writes one on each line";

/// A house, or what is wrong with its row.
type Listed = Result<Feature, String>;

/// Returns the houses of a list that are on the map. A bad row is reported and skipped, because
/// such files are merged from many sources, and few are clean. A list is refused if most of its
/// rows are bad, or none is on the map.
pub(super) fn read(
    path: &Path,
    format: Format,
    network: &Network,
    features: &[Feature],
    bar: &ProgressBar,
) -> Result<(Vec<Feature>, Addresses), SourceError> {
    let streets = bounding_box((0..network.streets()).flat_map(|it| network.line_of(it)));
    let is_on_map = |at: Point| {
        streets.is_some_and(|[a, b]| {
            (a.lat() - MARGIN_DEG..=b.lat() + MARGIN_DEG).contains(&at.lat())
                && (a.lng() - MARGIN_DEG..=b.lng() + MARGIN_DEG).contains(&at.lng())
        })
    };
    let (mut houses, mut report) = (Vec::new(), Addresses::default());
    let mut add = |house: Listed| match house {
        Ok(house) if is_on_map(house.line[0]) => houses.push(house),
        Ok(_) => report.outside += 1,
        Err(problem) => {
            report.bad_rows += 1;
            if report.errors.len() < REPORTED_MAX {
                report.errors.push(format!("{}: {problem}", path.display()));
            }
        }
    };
    if format == Format::AddressLines {
        read_lines(path, bar, &mut add)?;
    } else {
        read_table(path, bar, &mut add)?;
    }
    report.on_map = houses.len() as u64;
    let rows = report.on_map + report.outside + report.bad_rows;
    if rows == 0 {
        return Err(SourceError::Empty { path: path.into() });
    }
    if report.bad_rows > rows / 2 {
        let first = report.errors.swap_remove(0);
        return Err(SourceError::BadRows { bad: report.bad_rows, rows, first });
    }
    if houses.is_empty() {
        return Err(SourceError::OffMap { path: path.into() });
    }
    let is_incomplete = |it: &&Feature| it.name.is_empty() || it.street.is_empty();
    report.postcode_only = houses.iter().filter(is_incomplete).count() as u64;
    report.unknown_streets = unknown_streets(&houses, features);
    report.without_street = report.unknown_streets.iter().map(|(_, count)| count).sum();
    report.unknown_streets.truncate(REPORTED_MAX);
    Ok((houses, report))
}

/// Returns the streets of `houses` that the map has under none of their names, each with its number
/// of houses. The largest comes first.
fn unknown_streets(houses: &[Feature], map: &[Feature]) -> Vec<(String, u64)> {
    let keys = StreetKeys::default();
    let ways = map.iter().filter(|it| it.kind.is_way());
    let names = ways.flat_map(|way| way.aliases.split(';').chain([way.name.as_str()]));
    let known: BTreeSet<String> = names.map(|name| keys.of_name(name)).collect();
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for house in houses.iter().filter(|it| !it.street.is_empty()) {
        *counts.entry(&house.street).or_default() += 1;
    }
    counts.retain(|street, _| !known.contains(&keys.of_name(street)));
    let mut unknown = Vec::from_iter(counts.into_iter().map(|(name, count)| (name.into(), count)));
    unknown.sort_by_key(|(_, count)| Reverse(*count));
    unknown
}

fn house(at: Point, [number, street, city, postcode]: [&str; 4]) -> Result<Feature, &'static str> {
    if (number.is_empty() || street.is_empty()) && postcode.is_empty() {
        return Err("it lacks its number or its street, and has no postcode");
    }
    Ok(Feature {
        name: text(&unformatted(number)),
        street: text(street),
        town: text(city),
        postal: postal(postcode, ""),
        ..Feature::nameless(Kind::Address, vec![at])
    })
}

/// Undoes what programs do to a house number that they take for an amount: `14.0` and `1,200`.
fn unformatted(number: &str) -> String {
    let number = number.strip_suffix(".0").unwrap_or(number);
    let groups = number.split_once([',', '.', ' ', '\u{a0}', '\u{202f}']);
    match groups.map(|(first, last)| (first.parse::<u16>(), last.parse::<u16>(), last.len())) {
        // `98,100` is a pair of neighbours.
        Some((Ok(thousands @ 1..90), Ok(rest), 3)) => format!("{thousands}{rest:03}"),
        Some(_) | None => number.to_owned(),
    }
}

fn read_table(
    path: &Path,
    bar: &ProgressBar,
    add: &mut dyn FnMut(Listed),
) -> Result<(), SourceError> {
    let table = Table::open(path, &[&ADDRESS_COLUMNS[..], &FIELDS[2..]].concat(), bar)?;
    let point = PointColumns { lat: table.column("LAT")?, lng: table.column("LON")? };
    let columns = FIELDS.map(|name| table.column(name).ok());
    for row in table.rows {
        match row.and_then(|row| Ok((point.read(&row)?, row))) {
            Ok((at, row)) => {
                let fields = columns.map(|column| column.map_or("", |it| row.text(it)));
                add(house(at, fields).map_err(|problem| format!("line {}: {problem}", row.line())));
            }
            Err(error @ TableError::Cell { .. }) => add(Err(error.to_string())),
            Err(error) => return Err(SourceError::table(path, error)),
        }
    }
    Ok(())
}

fn read_lines(
    path: &Path,
    bar: &ProgressBar,
    add: &mut dyn FnMut(Listed),
) -> Result<(), SourceError> {
    let mut input = open_text(path, bar)?;
    let mut json = Vec::new();
    for line in 1.. {
        let broken = |problem| SourceError::table(path, TableError::Broken { line, problem });
        json.clear();
        match input.by_ref().take(ROW_BYTES_MAX as u64).read_until(b'\n', &mut json) {
            Ok(0) => break,
            Ok(ROW_BYTES_MAX) => return Err(broken(NOT_A_FEATURE.to_owned())),
            Ok(_) if json.trim_ascii().is_empty() => {}
            Ok(_) => add(parse_feature(&json).map_err(|problem| format!("line {line}: {problem}"))),
            Err(error) => return Err(broken(error.to_string())),
        }
    }
    Ok(())
}

fn parse_feature(json: &[u8]) -> Listed {
    let feature: geojson::Feature =
        serde_json::from_slice(json.trim_ascii_end()).map_err(|error| {
            // Its position counts from the start of this line.
            format!("{NOT_A_FEATURE} ({})", error.to_string().replace("line 1 ", ""))
        })?;
    let Some(GeometryValue::Point { coordinates }) = feature.geometry.map(|it| it.value) else {
        return Err("its geometry is not a point".to_owned());
    };
    let [lng, lat, ..] = *coordinates.as_slice() else {
        return Err("its point lacks its longitude or latitude".to_owned());
    };
    let at = Point::from_degrees(lat, lng).map_err(|error| error.to_string())?;
    let properties = feature.properties.unwrap_or_default();
    let fields = FIELDS.map(|name| match properties.iter().find(|it| column_key(it.0) == name) {
        Some((_, Value::String(text))) => text.trim().to_owned(),
        Some((_, Value::Number(number))) => number.to_string(),
        Some(_) | None => String::new(),
    });
    Ok(house(at, fields.each_ref().map(String::as_str))?)
}
