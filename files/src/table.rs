//! Reads a table in CSV, row by row. Columns are found by their names, in any order.

use crate::dates::Moment;
use crate::error::TableError;
use crate::numbers::{self, NumberError};
use crate::records::{Record, Records};
use crate::text::Text;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;
use std::cmp::Reverse;
use std::io::{Chain, Cursor, Read};
use std::str::FromStr;
use std::sync::Arc;

/// The header and the decimal mark are looked for in this many bytes.
const START_BYTES: u64 = 64 << 10;
/// The header is one of this many rows that are not empty.
const HEADER_ROWS_MAX: usize = 50;
const SEPARATORS: [u8; 4] = *b",;\t|";
/// Maximum number of known columns that an error lists.
const LISTED_COLUMNS_MAX: usize = 4;

/// The rows below a header, without the empty ones. After [`TableError::Cell`] the next row
/// follows, and any other error is the last item.
#[derive(Debug)]
pub struct Table<R: Read> {
    layout: Arc<Layout>,
    records: Records<Chain<Cursor<Vec<u8>>, Text<R>>>,
}

/// What all rows of a table share.
#[derive(Debug)]
struct Layout {
    header: Record,
    decimal_mark: char,
}

/// One row. Its columns are numbered as [`Table::header`] is.
#[derive(Debug)]
pub struct Row {
    layout: Arc<Layout>,
    record: Record,
}

/// Returns what is compared of a column's name, so that `Pickup Time` is `pickup_time`.
pub fn column_key(name: &str) -> String {
    name.chars().filter(|it| it.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Returns the separator and the line that give the most of the known columns. Excel's line `sep=;`
/// needs no rule: it is a title like any other.
fn find_header(start: &[u8], keys: &[String]) -> Option<(u8, u64)> {
    let mut candidates = Vec::new();
    for separator in SEPARATORS {
        for Record { line, cells } in Records::new(start, separator).flatten().take(HEADER_ROWS_MAX)
        {
            let names: Vec<String> = cells.iter().map(|name| column_key(name)).collect();
            let count = keys.iter().filter(|key| names.contains(key)).count();
            if count > 0 {
                candidates.push((count, separator, line));
            }
        }
    }
    let best = candidates.into_iter().min_by_key(|(count, _, line)| (Reverse(*count), *line));
    best.map(|(_, separator, line)| (separator, line))
}

impl<R: Read> Table<R> {
    /// Reads a table in any encoding of [`Text`] up to its header, which is the first row with the
    /// most of the `known` columns. The rows above it are titles. The header may lack known columns
    /// and have others, but may not have a known one twice.
    pub fn new(input: R, known: &[&str]) -> Result<Self, TableError> {
        let mut text = Text::new(input)?;
        let mut start = Vec::new();
        text.by_ref().take(START_BYTES).read_to_end(&mut start)?;
        let keys: Vec<String> = known.iter().map(|name| column_key(name)).collect();
        let Some((separator, line)) = find_header(&start, &keys) else {
            let known = known[..known.len().min(LISTED_COLUMNS_MAX)].join(", ");
            return Err(TableError::NoHeader { known });
        };
        let first_rows: Vec<Record> = Records::new(start.as_slice(), separator).flatten().collect();
        let cells = first_rows.iter().filter(|it| it.line > line).flat_map(|it| &it.cells);
        let decimal_mark = numbers::decimal_mark(cells.map(String::as_str), separator);

        let mut records = Records::new(Cursor::new(start).chain(text), separator);
        let header = records.find(|it| !it.as_ref().is_ok_and(|title| title.line < line));
        let header = header.expect("the text begins with the bytes that have the header")?;
        let names: Vec<String> = header.cells.iter().map(|name| column_key(name)).collect();
        for (name, key) in known.iter().zip(&keys) {
            if names.iter().filter(|it| *it == key).count() > 1 {
                let problem = format!("the header has the column {name} twice; remove one");
                return Err(TableError::Broken { line, problem });
            }
        }
        Ok(Self { layout: Arc::new(Layout { header, decimal_mark }), records })
    }

    /// Returns the names of all columns as they are written. Some may be empty.
    pub fn header(&self) -> &[String] {
        &self.layout.header.cells
    }

    /// Returns the number of a column, or [`TableError::NoColumn`].
    pub fn column(&self, name: &str) -> Result<usize, TableError> {
        let key = column_key(name);
        let column = self.header().iter().position(|it| column_key(it) == key);
        let line = self.layout.header.line;
        column.ok_or_else(|| TableError::NoColumn { line, name: name.to_owned() })
    }
}

impl<R: Read> Iterator for Table<R> {
    type Item = Result<Row, TableError>;

    fn next(&mut self) -> Option<Self::Item> {
        let header = &self.layout.header.cells;
        // Files that were joined, or printed in pages, repeat their header.
        let record = self.records.find(|it| !it.as_ref().is_ok_and(|it| it.cells == *header))?;
        Some(record.and_then(|record| Row { layout: Arc::clone(&self.layout), record }.checked()))
    }
}

impl Row {
    /// Refuses a row that was cut off, or whose cells a stray separator may have shifted.
    fn checked(self) -> Result<Self, TableError> {
        let (header, cells) = (&self.layout.header.cells, &self.record.cells);
        let filled =
            |all: &[String]| all.iter().rposition(|it| !it.is_empty()).map_or(0, |n| n + 1);
        let (count, expected) = (cells.len(), filled(header));
        if count < expected {
            return Err(self.error(count, format!("the row has {count} of {expected} cells")));
        }
        if filled(cells) > header.len() {
            let problem = format!(
                "the row has {count} cells for {expected} columns; put a value with a separator in \
                 quotation marks"
            );
            return Err(self.error(expected - 1, problem));
        }
        Ok(self)
    }

    /// Returns the line on which the row begins, counted from 1.
    pub const fn line(&self) -> u64 {
        self.record.line
    }

    /// Returns a cell without the spaces around it.
    pub fn text(&self, column: usize) -> &str {
        self.record.cells.get(column).map_or("", String::as_str)
    }

    /// Returns an error that names the line and the column of a cell.
    pub fn error(&self, column: usize, problem: impl Into<String>) -> TableError {
        TableError::Cell {
            line: self.line(),
            column: self.layout.header.cells.get(column).cloned().unwrap_or_default(),
            problem: problem.into(),
        }
    }

    fn value_error(&self, column: usize, problem: &str) -> TableError {
        match self.text(column) {
            "" => self.error(column, "it is empty"),
            text => self.error(column, format!("'{text}' {problem}")),
        }
    }

    /// Reads a number such as `1234.5`, `1234,5` or `1,234.50`. In `1,234` and `1.234`, the mark
    /// must be the decimal mark of the table. As a `String`, the result is exact: `-1234.5`.
    pub fn number<T: FromStr>(&self, column: usize) -> Result<T, TableError> {
        let problem = match numbers::plain(self.text(column), Some(self.layout.decimal_mark)) {
            Ok(plain) => match plain.parse() {
                Ok(number) => return Ok(number),
                Err(_) => "is not a whole number in the range of this column",
            },
            Err(NumberError::Invalid) => "is not a number",
            Err(NumberError::Ambiguous) => {
                "can have decimals or thousands; write numbers without a mark for thousands"
            }
        };
        Err(self.value_error(column, problem))
    }

    /// Reads a date: `2026-03-14`, `14.03.2026`, `14 Mar 2026`, a spreadsheet's serial number, or
    /// `14/03/2026` and `3/14/2026` if only one order gives a date. It may have the time 00:00.
    pub fn date(&self, column: usize) -> Result<Date, TableError> {
        let Moment { date, time, .. } = self.moment(column)?;
        if time.is_some_and(|time| time != Time::midnight()) {
            return Err(self.value_error(column, "has a time of day; write only the date"));
        }
        Ok(date)
    }

    /// Reads a [date](Self::date) with a time such as `16:30:05` or `4:30 PM`. Also returns its
    /// offset from UTC, if the cell has one.
    pub fn date_time(&self, column: usize) -> Result<(DateTime, Option<Offset>), TableError> {
        let Moment { date, time, offset } = self.moment(column)?;
        let time = time.ok_or_else(|| self.value_error(column, "has no time of day"))?;
        Ok((DateTime::from_parts(date, time), offset))
    }

    fn moment(&self, column: usize) -> Result<Moment, TableError> {
        let serial = self.number(column).ok().and_then(Moment::from_serial);
        let moment = serial.map_or_else(|| Moment::parse(self.text(column)), Ok);
        moment.map_err(|problem| self.value_error(column, &problem))
    }
}
