//! Opens the tables of cities, gzipped or not, and reads the places and amounts in their rows.

use crate::input::{SourceError, open};
use files::{Row, TableError};
use indicatif::ProgressBar;
use proto::Point;
use std::io::BufRead;
use std::path::{Path, PathBuf};

/// A table whose errors name its file.
pub(crate) struct Table {
    path: PathBuf,
    pub(crate) rows: files::Table<Box<dyn BufRead + Send>>,
}

impl Table {
    /// Opens a table whose header has some of the `known` columns. The bar counts bytes on disk.
    pub(crate) fn open(
        path: &Path,
        known: &[&str],
        bar: &ProgressBar,
    ) -> Result<Self, SourceError> {
        let rows = files::Table::new(open(path, bar)?.bytes, known);
        let rows = rows.map_err(|source| SourceError::table(path, source))?;
        Ok(Self { path: path.into(), rows })
    }

    /// Returns the number of a required column.
    pub(crate) fn column(&self, name: &str) -> Result<usize, SourceError> {
        self.rows.column(name).map_err(|source| SourceError::table(&self.path, source))
    }

    /// Converts every row with `make`. A bad row is an error, and so is a table without rows.
    pub(crate) fn collect<T>(
        self,
        mut make: impl FnMut(&Row) -> Result<T, TableError>,
    ) -> Result<Vec<T>, SourceError> {
        let made: Result<Vec<T>, TableError> = self.rows.map(|row| make(&row?)).collect();
        let made = made.map_err(|source| SourceError::table(&self.path, source))?;
        if made.is_empty() { Err(SourceError::Empty { path: self.path }) } else { Ok(made) }
    }
}

/// The numbers of the two columns that hold a point.
#[derive(Clone, Copy)]
pub(crate) struct PointColumns {
    pub(crate) lat: usize,
    pub(crate) lng: usize,
}

impl PointColumns {
    pub(crate) fn read(self, row: &Row) -> Result<Point, TableError> {
        Point::from_degrees(row.number(self.lat)?, row.number(self.lng)?)
            .map_err(|error| row.error(self.lat, error.to_string()))
    }
}

/// Reads a number that must be from 0 to `most`.
pub(crate) fn bounded_number(row: &Row, column: usize, most: f64) -> Result<f64, TableError> {
    let amount: f64 = row.number(column)?;
    if (0.0..=most).contains(&amount) {
        Ok(amount)
    } else {
        Err(row.error(column, format!("{amount} must be 0 to {most}")))
    }
}
