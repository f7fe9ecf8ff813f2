//! Reads texts and tables as people and their spreadsheets save them. Such a file gives the result
//! of a clean one. If it is ambiguous, the error names the place and the cause.
//!
//! [`Text`] turns bytes into UTF-8, and [`Table`] turns them into rows. Both stream.
//!
//! # Not done
//! * Workbooks (`.xlsx`, `.ods`) are not read, and months have only their English names.

mod dates;
mod error;
mod numbers;
mod records;
mod table;
#[cfg(test)]
mod tests;
mod text;

pub use error::TableError;
pub use records::ROW_BYTES_MAX;
pub use table::{Row, Table, column_key};
pub use text::{Text, read_text};
