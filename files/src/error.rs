//! The errors of a table.

/// Why a table or one of its rows cannot be used. Lines are counted from 1, as editors count them.
#[derive(Debug, thiserror::Error)]
pub enum TableError {
    /// The input fails before any of it is parsed.
    #[error(transparent)]
    Read(#[from] std::io::Error),
    /// None of the first rows names a known column.
    #[error("it has no header with columns such as {known}; save the table as CSV, with a header")]
    NoHeader {
        /// The first known columns.
        known: String,
    },
    /// The header lacks a required column.
    #[error("line {line}: the header has no column {name}")]
    NoColumn { line: u64, name: String },
    /// The table cannot be read from this line on.
    #[error("line {line}: {problem}")]
    Broken { line: u64, problem: String },
    /// One row cannot be used. The rows after it can still be read.
    #[error("line {line}, column {column}: {problem}")]
    Cell {
        line: u64,
        /// Its name as the header writes it.
        column: String,
        problem: String,
    },
}
