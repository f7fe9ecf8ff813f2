//! `hansom import`: reads a file twice, first to check all its rows and then to import them. It
//! keeps only a hash of each row, so a file may have millions.

use super::{NodeOption, RetryingClient, ToolError};
use api::{Cells, IMPORT_ROWS_MAX, ImportResult, ImportRow, NewImport, RowProblem, RowsOf};
use files::TableError;
use forwarding::random::SeededRandom;
use futures_util::{StreamExt as _, stream};
use indicatif::{ProgressBar, ProgressStyle};
use node::imports::table::Rows;
use node::print;
use proto::random::RandomSource as _;
use proto::slot::frozen_hash;
use reqwest::Method;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read};
use std::path::PathBuf;
use std::process::ExitCode;

/// How many requests are under way at a time.
const REQUESTS_MAX: usize = 4;
/// The longest line of JSON, in bytes.
const LINE_BYTES_MAX: u64 = 1 << 20;

/// What the rows of a file are.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Kind {
    /// Riders and accounts, with their cards and wallets
    Riders,
    /// Drivers, with their cars and balances
    Drivers,
    /// Rides for later
    Rides,
}

impl From<Kind> for RowsOf {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Riders => Self::Riders,
            Kind::Drivers => Self::Drivers,
            Kind::Rides => Self::Rides,
        }
    }
}

/// The arguments of `hansom import`.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  hansom import drivers drivers.csv --check
  hansom import drivers drivers.csv --invite
  hansom import riders customers.jsonl

`hansom export` prints all columns. An import changes no record that exists, so repeat it after any
failure.")]
pub(crate) struct ImportArgs {
    /// What the rows are.
    kind: Kind,
    /// A CSV file with a header, or JSON lines if its name ends with .jsonl or .ndjson.
    file: PathBuf,
    /// Only check the file, and change nothing.
    #[arg(long)]
    check: bool,
    /// Leave out the columns of a CSV file that an import does not know. Without this flag, such a
    /// file is refused.
    #[arg(long)]
    skip_unknown_columns: bool,
    /// Send each new person an invitation by SMS.
    #[arg(long, conflicts_with = "check")]
    invite: bool,
    #[command(flatten)]
    target: NodeOption,
}

#[derive(Debug, thiserror::Error)]
enum ImportError {
    #[error("cannot read the file: {0}")]
    File(#[from] TableError),
    #[error("nothing was imported, because these columns are unknown: {}. Rename them as in `hansom export`, or pass --skip-unknown-columns", .0.join(", "))]
    UnknownColumns(Vec<String>),
    #[error("the file has no rows")]
    Empty,
    #[error("nothing was imported, because the file has the problems above ({0} in all)")]
    BadFile(usize),
    #[error("{0}, but the rows above have failed. Correct them, and import the file again")]
    Incomplete(String),
    #[error("{0}. Run the command again: it creates nothing twice")]
    Node(#[from] ToolError),
}

/// A row, unless it is unreadable, with the problems that were found in it.
type Item = (Option<ImportRow>, Vec<RowProblem>);

/// What one pass over a file has found.
#[derive(Default)]
struct Tally {
    new: usize,
    existing: usize,
    problems: usize,
    /// Whether it says how existing records differ from their rows. Only the last pass does.
    has_notes: bool,
    /// The line of each row and whether it is new, by the hash of its key.
    lines: BTreeMap<u64, (u64, bool)>,
}

/// Runs the command and prints its result.
pub(crate) async fn run(args: ImportArgs) -> ExitCode {
    print::finish("hansom import", import(&args).await)
}

async fn import(args: &ImportArgs) -> Result<String, ImportError> {
    let session = RetryingClient::new(&args.target)?;
    let checked = pass(args, &session, None).await?;
    let Tally { new, existing, problems, .. } = checked;
    if problems > 0 {
        return Err(ImportError::BadFile(problems));
    }
    if new + existing == 0 {
        return Err(ImportError::Empty);
    }
    if args.check {
        return Ok(format!(
            "The file is good: {new} new, {existing} there already. Nothing was changed."
        ));
    }
    let Tally { new, existing, problems, .. } = pass(args, &session, Some(&checked)).await?;
    let summary = format!("{new} imported, {existing} there already");
    if problems > 0 { Err(ImportError::Incomplete(summary)) } else { Ok(summary) }
}

/// Sends all rows of the file, and prints their problems as they are found. Only checks them,
/// unless they were `checked` before.
async fn pass(
    args: &ImportArgs,
    session: &RetryingClient<'_>,
    checked: Option<&Tally>,
) -> Result<Tally, ImportError> {
    let check = checked.is_none();
    let file = File::open(&args.file).map_err(TableError::from)?;
    let style = ProgressStyle::with_template("{msg} {wide_bar} {percent} %").expect("it is valid");
    let bar = ProgressBar::new(file.metadata().map_err(TableError::from)?.len()).with_style(style);
    bar.set_message(if check { "checking" } else { "importing" });
    let items = read(args, bar.wrap_read(file))?;
    let key = SeededRandom::from_os().map_or(0, |rng| rng.random()).to_string();
    let send = async |items: Vec<Item>| {
        let (rows, problems): (Vec<_>, Vec<_>) = items.into_iter().unzip();
        let body =
            NewImport { of: args.kind.into(), check, rows: rows.into_iter().flatten().collect() };
        let complete = |it: reqwest::RequestBuilder| it.header("Idempotency-Key", &key).json(&body);
        let mut result: ImportResult =
            session.request(Method::POST, "/v1/imports", complete).await?;
        result.problems.extend(problems.concat());
        if let Some(checked) = checked {
            // A request that was repeated finds the records of its first try.
            result.rows.iter_mut().for_each(|row| row.is_new |= checked.was_new(&row.key));
        }
        if args.invite && !check {
            invite(session, &mut result).await;
        }
        Ok::<_, ToolError>(result)
    };
    let mut results = stream::iter(items).chunks(IMPORT_ROWS_MAX).map(send).buffered(REQUESTS_MAX);
    let mut tally = Tally { has_notes: args.check || !check, ..Tally::default() };
    while let Some(result) = results.next().await {
        for line in tally.add(result?, check) {
            bar.suspend(|| print::print_message(format_args!("{line}")));
        }
    }
    bar.finish_and_clear();
    Ok(tally)
}

impl Tally {
    fn was_new(&self, key: &str) -> bool {
        self.lines.get(&frozen_hash(key.as_bytes())).is_some_and(|(_, is_new)| *is_new)
    }

    /// Counts the rows of a result, and returns what the user must read about them.
    fn add(
        &mut self,
        ImportResult { rows, mut problems }: ImportResult,
        check: bool,
    ) -> Vec<String> {
        let mut notes = Vec::new();
        for row in rows {
            *(if row.is_new { &mut self.new } else { &mut self.existing }) += 1;
            let line = row.line;
            if self.has_notes && !row.differs_in.is_empty() {
                let columns = row.differs_in.join(", ");
                notes.push(format!("line {line}: {} exists, and keeps its own {columns}", row.key));
            }
            let hash = frozen_hash(row.key.as_bytes());
            if check && let Some((first, _)) = self.lines.insert(hash, (line, row.is_new)) {
                let problem = format!(
                    "is the same as line {first}; remove it, or give it another id or reference"
                );
                problems.push(RowProblem { line, column: None, problem });
            }
        }
        problems.sort_by_key(|it| it.line);
        self.problems += problems.len();
        let text = |RowProblem { line, column, problem }| match column {
            Some(column) => format!("line {line}, column {column}: {problem}"),
            None => format!("line {line}: {problem}"),
        };

        problems.into_iter().map(text).chain(notes).collect()
    }
}

/// Invites the new people of a result. A failure becomes a problem of their row.
async fn invite(session: &RetryingClient<'_>, ImportResult { rows, problems }: &mut ImportResult) {
    for row in rows.iter().filter(|row| row.is_new && row.key.contains('_')) {
        let body = json!({ "person": row.key });
        let sent = session.request::<Value>(Method::POST, "/v1/invitations", |it| it.json(&body));
        if let Err(error) = sent.await {
            let problem = format!("{} was imported, but needs `hansom invite`: {error}", row.key);
            problems.push(RowProblem { line: row.line, column: None, problem });
        }
    }
}

fn read<'a>(
    args: &ImportArgs,
    input: impl Read + 'a,
) -> Result<Box<dyn Iterator<Item = Item> + 'a>, ImportError> {
    if args.file.extension().is_some_and(|it| it == "jsonl" || it == "ndjson") {
        return Ok(Box::new(json_lines(files::Text::new(input).map_err(TableError::from)?)));
    }
    let rows = Rows::new(input, args.kind.into())?;
    let unknown = rows.unknown_columns();
    if unknown.is_empty() || args.skip_unknown_columns {
        Ok(Box::new(rows))
    } else {
        Err(ImportError::UnknownColumns(unknown))
    }
}

/// Returns the rows of a text with one JSON object on each line. They end at a line that cannot be
/// read.
fn json_lines(input: impl Read) -> impl Iterator<Item = Item> {
    let mut input = Some(BufReader::new(input));
    let next_line = move |line| {
        let mut text = String::new();
        let read = input.as_mut()?.take(LINE_BYTES_MAX).read_line(&mut text);
        let problem = match read {
            Ok(0) => return None,
            Ok(bytes) if (bytes as u64) < LINE_BYTES_MAX => return Some(json_row(line, &text)),
            Ok(_) => format!("is longer than {LINE_BYTES_MAX} bytes"),
            Err(error) => error.to_string(),
        };
        input = None;
        Some((None, vec![RowProblem { line, column: None, problem }]))
    };
    (1..).map_while(next_line)
}

fn json_row(line: u64, text: &str) -> Item {
    let cell = |(name, value)| match value {
        Value::Null => None,
        Value::String(text) => Some((name, text)),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            Some((name, value.to_string()))
        }
    };
    match serde_json::from_str::<Map<String, Value>>(text) {
        Ok(members) => {
            let cells: Cells = members.into_iter().filter_map(cell).collect();
            (Some(ImportRow { line, cells }), Vec::new())
        }
        Err(_) if text.trim().is_empty() => (None, Vec::new()),
        Err(error) => {
            let problem = format!("is not a JSON object: {error}");
            (None, vec![RowProblem { line, column: None, problem }])
        }
    }
}
