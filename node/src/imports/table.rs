//! Turns the rows of a CSV file into those of an import, and back. The command and the console both
//! use this reader.

use super::columns::{self, Format};
use api::{Cells, ImportRow, RowProblem, RowsOf};
use files::{Row, Table, TableError, column_key};
use std::io::Read;

/// The characters with which a spreadsheet's formula can begin.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// The rows of a file, each with the problems of its cells.
pub struct Rows<R: Read> {
    table: Table<R>,
    /// The known columns that the file has, with their numbers.
    known: Vec<(usize, &'static str, Format)>,
}

impl<R: Read> Rows<R> {
    /// Reads a file up to its header.
    pub fn new(input: R, of: RowsOf) -> Result<Self, TableError> {
        let names = Vec::from_iter(columns::of(of).iter().map(|(name, _)| *name));
        let table = Table::new(input, &names)?;
        table.column(if of == RowsOf::Rides { "pickup_at" } else { "name" })?;
        let find = |&(name, format)| Some((table.column(name).ok()?, name, format));
        let known = columns::of(of).iter().filter_map(find).collect();
        Ok(Self { table, known })
    }

    /// Returns the columns of the file that are not read.
    pub fn unknown_columns(&self) -> Vec<String> {
        let is_known = |number| self.known.iter().any(|(known, ..)| *known == number);
        let names = self.table.header().iter().enumerate();
        names.filter(|(n, name)| !name.is_empty() && !is_known(*n)).map(|it| it.1.clone()).collect()
    }

    fn convert(&self, row: &Row) -> (Option<ImportRow>, Vec<RowProblem>) {
        let (mut cells, mut problems) = (Cells::new(), Vec::new());
        for &(column, name, format) in self.known.iter().filter(|it| !row.text(it.0).is_empty()) {
            match cell(row, column, name, format) {
                Ok(text) => drop(cells.insert(name.to_owned(), text)),
                Err(error) => problems.push(problem(error)),
            }
        }
        // Without such a cell, a check of the row would only add that it is missing.
        let is_needed = |it: &RowProblem| {
            it.column.as_deref().is_some_and(|it| {
                ["pickup", "destination"].iter().any(|place| column_key(it).starts_with(place))
            })
        };
        let is_checkable = !problems.iter().any(is_needed);
        (is_checkable.then(|| ImportRow { line: row.line(), cells }), problems)
    }
}

impl<R: Read> Iterator for Rows<R> {
    /// The row is missing if too little of it can be read.
    type Item = (Option<ImportRow>, Vec<RowProblem>);

    fn next(&mut self) -> Option<Self::Item> {
        Some(match self.table.next()? {
            Ok(row) => self.convert(&row),
            Err(error) => (None, vec![problem(error)]),
        })
    }
}

fn cell(row: &Row, column: usize, name: &str, format: Format) -> Result<String, TableError> {
    let text = row.text(column);
    match format {
        // A balance with a currency has no mark for thousands, and one without is a number.
        Format::Text if name == "balance" && text.contains(['€', '$', '£', '¥', '₹', '(']) => {
            Err(row.error(column, format!("'{text}' must be a plain number, such as -12.50")))
        }
        Format::Text if name == "balance" && !text.contains(char::is_alphabetic) => {
            row.number(column)
        }
        // Some programs write a column of whole numbers in that way.
        Format::Text
            if ["id", "rider_id"].contains(&name)
                && let Some(Ok(id)) = text.strip_suffix(".0").map(str::parse::<u64>) =>
        {
            Ok(id.to_string())
        }
        Format::Text if name.ends_with("phone") && text.contains("E+") => Err(
            row.error(column, "the spreadsheet has rounded this number; format the column as text")
        ),
        Format::Number if name.ends_with("_minor") && text.contains(['.', ',']) => {
            Err(row
                .error(column, format!("'{text}' must be in minor units, such as 2500 for 25.00")))
        }
        Format::Text => Ok(rearmed(text)),
        Format::Number => row.number(column),
        Format::Flag => match text.to_lowercase().as_str() {
            "true" | "yes" | "y" | "x" | "1" => Ok(true.to_string()),
            "false" | "no" | "n" | "0" => Ok(false.to_string()),
            _ => Err(row.error(column, format!("'{text}' is neither yes nor no"))),
        },
        Format::Time => match row.date_time(column) {
            Ok((time, None)) => Ok(time.to_string()),
            Ok((time, Some(offset))) => {
                let at =
                    offset.to_timestamp(time).map_err(|error| row.error(column, error.to_string()));
                Ok(at?.to_string())
            }
            Err(error) => Ok(row.date(column).or(Err(error))?.to_string()),
        },
    }
}

fn problem(error: TableError) -> RowProblem {
    match error {
        TableError::Cell { line, column, problem } => {
            RowProblem { line, column: Some(column), problem }
        }
        TableError::Broken { line, problem } => RowProblem { line, column: None, problem },
        TableError::Read(_) | TableError::NoHeader { .. } | TableError::NoColumn { .. } => {
            RowProblem { line: 0, column: None, problem: error.to_string() }
        }
    }
}

/// Returns true if a spreadsheet could take a text for a formula, but for leading apostrophes.
fn is_like_formula(text: &str) -> bool {
    text.trim_start_matches(['\'', '"', ' ']).starts_with(FORMULA_STARTS)
}

/// Splits a text after each separator. A spreadsheet may use another one than the file, so each
/// piece may become a cell.
fn pieces(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive([',', ';', '\t', '\r', '\n'])
}

/// Returns a text that stays text in a spreadsheet: an apostrophe comes before each formula.
pub fn disarmed(text: &str) -> String {
    pieces(text).flat_map(|it| [if is_like_formula(it) { "'" } else { "" }, it]).collect()
}

/// Undoes [`disarmed`].
fn rearmed(text: &str) -> String {
    pieces(text)
        .map(|it| it.strip_prefix('\'').filter(|it| is_like_formula(it)).unwrap_or(it))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_formula_stays_text_and_comes_back_unchanged() {
        for (text, saved) in [
            ("=1+1", "'=1+1"),
            ("+351 912 345 678", "'+351 912 345 678"),
            ("'=quoted", "''=quoted"),
            ("Ada; @SUM(A1)", "Ada;' @SUM(A1)"),
            ("'t Hart", "'t Hart"),
        ] {
            assert_eq!((disarmed(text), rearmed(saved)), (saved.to_owned(), text.to_owned()));
        }
    }

    #[test]
    fn a_spreadsheet_gives_the_cells_of_a_clean_file() {
        let read = |text: &[u8]| {
            let rows = Rows::new(text, RowsOf::Riders).unwrap();
            Vec::from_iter(rows.map(|(row, problems)| (row.unwrap().cells, problems)))
        };
        let clean = "name,rating,balance,account,banned_until\nJoão,4.5,-1200.50,true,2030-03-14\n";
        let saved = b"Customers\r\n\r\nName;Rating;Balance;Account;Banned Until\r\n;;;;\r\n\
                      Jo\xe3o ;4,5;-1.200,50;Yes;14.03.2030\r\n";
        assert_eq!(read(saved), read(clean.as_bytes()));
        assert_eq!(read(b"id,name\n1001.0,Ada\n"), read(b"id,name\n1001,Ada\n"));
    }

    #[test]
    fn a_price_with_decimals_is_not_taken_for_cents() {
        let file = &b"pickup_at;agreed_minor\n2031-05-31 08:00;25,00\n"[..];
        let (_, problems) = Rows::new(file, RowsOf::Rides).unwrap().next().unwrap();
        assert!(problems[0].problem.contains("minor units"), "{problems:?}");
    }
}
