//! Splits text into records of cells (RFC 4180). The parser of `csv-core` is driven from here,
//! because the reader of `csv` miscounts lines, has no bound, and accepts a quote that never ends.

use crate::error::TableError;
use csv_core::{ReadFieldResult, Reader, ReaderBuilder};
use std::io::{BufRead, BufReader, Chain, Read};

/// The longest row, in bytes. A trace of GPS positions has 5 kB for each hour.
pub const ROW_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(crate) struct Record {
    /// The line on which it begins.
    pub(crate) line: u64,
    /// Without the spaces around them.
    pub(crate) cells: Vec<String>,
}

/// The records of a text in UTF-8, without the empty ones. An error is the last item.
#[derive(Debug)]
pub(crate) struct Records<R> {
    text: BufReader<Chain<R, &'static [u8]>>,
    parser: Reader,
    line: u64,
    last_byte: u8,
    has_failed: bool,
}

impl<R: Read> Records<R> {
    pub(crate) fn new(text: R, separator: u8) -> Self {
        // With a final line break, only an open quote lets a record reach the end of the text.
        let text = BufReader::new(text.chain(&b"\n"[..]));
        let parser = ReaderBuilder::new().delimiter(separator).build();
        Self { text, parser, line: 1, last_byte: 0, has_failed: false }
    }

    fn read(&mut self) -> Result<Option<Record>, TableError> {
        let (mut cells, mut cell) = (Vec::new(), Vec::new());
        let mut output = [0; 256];
        let mut first_line = None;
        let mut bytes = 0;
        loop {
            let line = first_line.unwrap_or(self.line);
            let broken = |problem: String| TableError::Broken { line, problem };
            if bytes > ROW_BYTES_MAX {
                return Err(broken(format!("it has more than {ROW_BYTES_MAX} bytes in one row")));
            }
            let input = self.text.fill_buf().map_err(|error| broken(error.to_string()))?;
            if input.is_empty() && first_line.is_some() {
                return Err(broken("a quotation mark is never closed".to_owned()));
            }
            let (result, read, written) = self.parser.read_field(input, &mut output);
            for &byte in &input[..read] {
                match (self.last_byte, byte) {
                    (b'\r', b'\n') => {}
                    (_, b'\r' | b'\n') => self.line += 1,
                    _ => first_line = first_line.or(Some(self.line)),
                }
                self.last_byte = byte;
            }
            self.text.consume(read);
            bytes += read;
            cell.extend_from_slice(&output[..written]);
            match result {
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
                ReadFieldResult::End => return Ok(None),
                ReadFieldResult::Field { record_end } => {
                    cells.push(trimmed(&String::from_utf8_lossy(&cell)).to_owned());
                    cell.clear();
                    if record_end {
                        return Ok(Some(Record { line: first_line.unwrap_or(line), cells }));
                    }
                }
            }
        }
    }
}

impl<R: Read> Iterator for Records<R> {
    type Item = Result<Record, TableError>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.has_failed {
            let record = self.read().transpose()?;
            self.has_failed = record.is_err();
            // Spreadsheets write separators for a row that was cleared.
            if !record.as_ref().is_ok_and(|it| it.cells.iter().all(String::is_empty)) {
                return Some(record);
            }
        }
        None
    }
}

/// Removes the spaces around a cell. After a space, as in `4, "Mill Road"`, the parser has taken
/// quotation marks for text, so they are removed too.
fn trimmed(cell: &str) -> &str {
    let text = cell.trim();
    match text.strip_prefix('"').and_then(|it| it.strip_suffix('"')) {
        Some(inner) if cell.starts_with(' ') => inner.trim(),
        Some(_) | None => text,
    }
}
