//! The output of commands: data goes to stdout, messages go to stderr. A reader may close the pipe
//! early (`hansom ring | head -1`). That is not a failure, and `println!` would panic.

pub use roads::{one_line, print_message};

use comfy_table::{Table, presets};
use roads::printable;
use std::fmt::Display;
use std::io::{self, ErrorKind, Write as _};
use std::process::ExitCode;

/// Data could not be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write to stdout: {0}")]
pub struct WriteError(io::Error);

impl WriteError {
    /// Returns true if the reader has closed the pipe, and so needs no more data.
    pub fn is_closed(&self) -> bool {
        self.0.kind() == ErrorKind::BrokenPipe
    }
}

/// Prints data, one line or several. Characters that a terminal would obey are escaped.
pub fn to_stdout(text: impl Display) -> Result<(), WriteError> {
    let text = text.to_string();
    let mut out = io::stdout().lock();
    writeln!(out, "{}", printable(&text)).and_then(|()| out.flush()).map_err(WriteError)
}

/// Ends a command: prints its result, or its error.
pub fn finish(command: &str, done: Result<impl Display, impl Display>) -> ExitCode {
    let trouble = match done {
        Ok(text) => match to_stdout(text) {
            Ok(()) => return ExitCode::SUCCESS,
            Err(unwritten) if unwritten.is_closed() => return ExitCode::SUCCESS,
            Err(unwritten) => unwritten.to_string(),
        },
        Err(error) => error.to_string(),
    };
    print_message(format_args!("{command}: {trouble}"));
    ExitCode::FAILURE
}

/// Formats one record as a table: one field per line, without the fields that are `None`.
pub fn record(fields: impl IntoIterator<Item = (&'static str, Option<String>)>) -> String {
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED);
    for (name, value) in fields {
        if let Some(value) = value {
            table.add_row([name.to_owned(), printable(&value).into_owned()]);
        }
    }
    table.to_string()
}

/// Formats many records as a table: one record per line.
pub fn list<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let rows = rows.into_iter().map(|row| row.map(|cell| printable(&cell).into_owned()));
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED).set_header(header).add_rows(rows);
    table.to_string()
}
