//! `hansom export`: prints riders, drivers or rides for later, as `hansom import` reads them.

use super::import::Kind;
use super::{NodeOption, RetryingClient, ToolError};
use api::{Cells, ExportPage, RowsOf};
use indicatif::ProgressBar;
use node::imports::columns::{self, Format};
use node::imports::table::disarmed;
use node::print;
use reqwest::Method;
use serde_json::{Map, Value};
use std::io::{self, BufWriter, Write};
use std::process::ExitCode;

/// The arguments of `hansom export`.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  hansom export drivers > drivers.csv
  hansom export riders --jsonl > riders.jsonl

Past rides are in the daybook, which the console saves as CSV.")]
pub(crate) struct ExportArgs {
    /// What to export.
    kind: Kind,
    /// Print one JSON object on each line, instead of CSV.
    #[arg(long)]
    jsonl: bool,
    #[command(flatten)]
    target: NodeOption,
}

#[derive(Debug, thiserror::Error)]
enum ExportError {
    #[error("the export is incomplete: {0}")]
    Node(#[from] ToolError),
    #[error("the export is incomplete, because it cannot be written: {0}")]
    Output(#[from] io::Error),
}

/// Runs the command. Its output is the export alone.
pub(crate) async fn run(args: ExportArgs) -> ExitCode {
    match export(&args, BufWriter::new(io::stdout())).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => print::finish("hansom export", Err::<String, _>(error)),
    }
}

async fn export(args: &ExportArgs, mut output: impl Write) -> Result<(), ExportError> {
    let (session, of) = (RetryingClient::new(&args.target)?, RowsOf::from(args.kind));
    let bar = ProgressBar::new_spinner();
    if !args.jsonl {
        // The byte order mark tells Excel that the file is UTF-8.
        write!(output, "\u{feff}")?;
        write_csv(&mut output, columns::of(of).iter().map(|(name, _)| *name))?;
    }
    let (mut rows, mut cursor) = (Vec::new(), None::<String>);
    loop {
        let complete =
            |it: reqwest::RequestBuilder| it.query(&[("of", of)]).query(&[("cursor", &cursor)]);
        let page: ExportPage = session.request(Method::GET, "/v1/exports", complete).await?;
        bar.inc(page.rows.len() as u64);
        bar.set_message(format!("{} rows", bar.position()));
        rows.extend(page.rows);
        cursor = page.next_cursor;
        // Rides come in the order of their ids, which an import does not keep.
        if of == RowsOf::Rides {
            if cursor.is_some() {
                continue;
            }
            rows.sort_by(|a, b| (a.get("pickup_at"), a).cmp(&(b.get("pickup_at"), b)));
        }
        for row in rows.drain(..) {
            write_row(&mut output, of, &row, args.jsonl)?;
        }
        if cursor.is_none() {
            bar.finish_and_clear();
            return Ok(output.flush()?);
        }
    }
}

fn write_row(output: &mut impl Write, of: RowsOf, row: &Cells, is_json: bool) -> io::Result<()> {
    let cells = columns::of(of).iter().map(|(name, format)| (*name, *format, row.get(*name)));
    if !is_json {
        return write_csv(
            output,
            cells.map(|(_, format, text)| match text {
                Some(text) if format == Format::Text => disarmed(text),
                text => text.cloned().unwrap_or_default(),
            }),
        );
    }
    let mut members = Map::new();
    for (name, format, text) in cells {
        let Some(text) = text else { continue };
        let is_typed = matches!(format, Format::Number | Format::Flag);
        members
            .insert(name.to_owned(), if is_typed { text.parse()? } else { Value::from(&**text) });
    }
    writeln!(output, "{}", Value::Object(members))
}

/// Writes one record as in RFC 4180. A cell with another usual separator is quoted too, so that no
/// reader takes the file for one that is separated by it.
fn write_csv(
    output: &mut impl Write,
    cells: impl Iterator<Item = impl AsRef<str>>,
) -> io::Result<()> {
    let quoted = |cell: &str| {
        let is_plain = !cell.contains(['"', ',', ';', '|', '\t', '\r', '\n']);
        if is_plain { cell.to_owned() } else { format!("\"{}\"", cell.replace('"', "\"\"")) }
    };
    write!(output, "{}\r\n", Vec::from_iter(cells.map(|cell| quoted(cell.as_ref()))).join(","))
}
