//! Reads a table of addresses, for towns whose map has few houses. It has the columns of
//! OpenAddresses (<https://github.com/openaddresses/openaddresses>).

use crate::feature::{Feature, Kind};
use crate::geometry::bounding_box;
use crate::input::SourceError;
use crate::network::Network;
use crate::report::Addresses;
use crate::source::ADDRESS_COLUMNS;
use crate::source::features::{postal, text};
use crate::table::{PointColumns, Table};
use files::TableError;
use indicatif::ProgressBar;
use proto::Point;
use std::path::Path;

/// A house may be this far outside the box of all streets, in degrees. That is about a kilometre.
const MARGIN_DEG: f64 = 0.01;
/// Maximum number of bad rows that the report describes.
const REPORTED_MAX: usize = 20;

/// Returns the houses of a table that are on the map. A bad row is counted and skipped, because
/// such files are merged from many sources, and few are clean.
pub(super) fn read(
    path: &Path,
    network: &Network,
    bar: &ProgressBar,
) -> Result<(Vec<Feature>, Addresses), SourceError> {
    let table = Table::open(path, &ADDRESS_COLUMNS, bar)?;
    let point = PointColumns { lat: table.column("LAT")?, lng: table.column("LON")? };
    let (number, street) = (table.column("NUMBER")?, table.column("STREET")?);
    let [town, postcode] = ["CITY", "POSTCODE"].map(|name| table.column(name).ok());
    let streets = bounding_box((0..network.streets()).flat_map(|it| network.line_of(it)));
    let is_on_map = |at: Point| {
        streets.is_some_and(|[a, b]| {
            (a.lat() - MARGIN_DEG..=b.lat() + MARGIN_DEG).contains(&at.lat())
                && (a.lng() - MARGIN_DEG..=b.lng() + MARGIN_DEG).contains(&at.lng())
        })
    };
    let (mut houses, mut report) = (Vec::new(), Addresses::default());
    for row in table.rows {
        let house = row.and_then(|row| {
            let optional = |column: Option<usize>| column.map_or("", |it| row.text(it));
            let required = |column| match row.text(column) {
                "" => Err(row.error(column, "is empty")),
                value => Ok(text(value)),
            };
            Ok(Feature {
                name: required(number)?,
                street: required(street)?,
                town: text(optional(town)),
                postal: postal(optional(postcode), ""),
                ..Feature::nameless(Kind::Address, vec![point.read(&row)?])
            })
        });
        match house {
            Ok(house) if is_on_map(house.line[0]) => houses.push(house),
            Ok(_) => report.outside += 1,
            Err(error @ TableError::Cell { .. }) => {
                report.bad_rows += 1;
                if report.errors.len() < REPORTED_MAX {
                    report.errors.push(SourceError::table(path, error).to_string());
                }
            }
            Err(error) => return Err(SourceError::table(path, error)),
        }
    }
    report.on_map = houses.len() as u64;
    Ok((houses, report))
}
