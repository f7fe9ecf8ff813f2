//! `hansom documents`: shows, sets and restores the configuration that applies on all nodes.
//! `hansom off` and `hansom on`: the switches among it.

use super::input::{BORDER_MIB_MAX, JSON_MIB_MAX, read_text};
use super::{QueryOptions, ToolError, exchange, finish, request};
use api::url_path;
use domain::policy::city::{CORNERS_MAX, RINGS_MAX};
use forwarding::clock::SystemClock;
use node::documents::endpoints::{
    DocumentEntry, DocumentIn, DocumentView, DocumentsView, VersionsPage,
};
use node::print;
use proto::WallMs;
use proto::units::Clock as _;
use reqwest::Method;
use roads::border;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const PATH: &str = "/v1/documents";
const BORDER_LIMITS: border::Limits = border::Limits { rings: RINGS_MAX, corners: CORNERS_MAX };

/// The options of `hansom documents`.
#[derive(Debug, Clone, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_long_help = "\
Documents are JSON. The node checks a document before it stores it. `policy` has the settings of
dispatch as `base`, which `hansom policy` changes one by one. `off.NAME` is a switch, see `hansom off`.

Examples:
  hansom documents
  hansom documents get policy > policy.json
  hansom documents set policy policy.json --dry-run
  hansom documents set policy policy.json --based-on 11 --why 'longer offers at night'
  hansom documents set city.1 porto.json --border porto.geojson --dry-run
  hansom documents history policy
  hansom documents restore policy 12"
)]
pub(crate) struct DocumentsArgs {
    #[command(subcommand)]
    pub(crate) action: Option<DocumentsAction>,
    #[command(flatten)]
    pub(crate) options: QueryOptions,
}

/// The subcommands of `hansom documents`.
#[derive(Debug, Clone, clap::Subcommand)]
pub(crate) enum DocumentsAction {
    /// Show the content of a document. Its version goes to standard error; --json also has author,
    /// time and reason.
    Get {
        /// Name of the document.
        name: String,
        #[command(flatten)]
        options: QueryOptions,
    },
    /// Set a document on all nodes.
    Set {
        /// Name of the document.
        name: String,
        /// File with the whole content as JSON; - for standard input.
        #[arg(default_value = "-")]
        file: PathBuf,
        /// Version that the file is based on, 0 if there was none. The command fails if the
        /// document has changed since. Standard input needs no version, and replaces the current
        /// one.
        #[arg(long, value_name = "VERSION")]
        based_on: Option<u64>,
        /// For a city: take `rings` from this GeoJSON file with polygons, as cities publish it. A
        /// border with too many corners is simplified, and the command says by how many metres.
        #[arg(long, value_name = "FILE")]
        border: Option<PathBuf>,
        /// Only check the file, and show what would be stored.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        options: QueryOptions,
    },
    /// Show who set which version, when and why, newest first; with --json also the contents.
    History {
        /// Name of the document.
        name: String,
        /// Show only versions before this one.
        #[arg(long, value_name = "VERSION")]
        before: Option<u64>,
        #[command(flatten)]
        options: QueryOptions,
    },
    /// Set the content of an earlier version again, as a new version.
    Restore {
        /// Name of the document.
        name: String,
        /// Version to restore.
        version: u64,
        #[command(flatten)]
        options: QueryOptions,
    },
}

/// The reason for a change.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Reason {
    /// Reason for the change, for the history.
    #[arg(long, default_value = "", value_name = "TEXT")]
    pub(crate) why: String,
}

/// The options of `hansom off` and `hansom on`.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct SwitchArgs {
    /// Name of the feature, such as surge.
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) reason: Reason,
    #[command(flatten)]
    pub(crate) options: QueryOptions,
}

/// Why a document can't be shown or set.
#[derive(Debug, thiserror::Error)]
enum DocumentsError {
    #[error(transparent)]
    Tool(#[from] ToolError),
    #[error("{} cannot be read: {source}", file.display())]
    Read { file: PathBuf, source: std::io::Error },
    #[error("{} is not JSON: {source}", file.display())]
    InvalidJson { file: PathBuf, source: serde_json::Error },
    #[error("{} is not a valid city border: {source}", file.display())]
    InvalidBorder { file: PathBuf, source: border::BorderError },
    #[error("{name} has no version {version}; see `hansom documents history {name}`")]
    NoVersion { name: String, version: u64 },
    #[error(
        "{name} has version {version}, which {by} set {age}; nothing was changed; if the file is \
         based on it, add --based-on {version}"
    )]
    MissingBaseVersion { name: String, version: u64, by: String, age: String },
    #[error(
        "city 1 has no document, so its riders would be refused from now on; nothing was changed; \
         set city.1 first, or add --based-on 0 if it has no riders"
    )]
    FirstCity,
}

/// `hansom documents`.
pub(crate) async fn run_documents_command(args: DocumentsArgs) -> ExitCode {
    match args.action {
        None => {
            let found: Result<DocumentsView, _> = request(&args.options.target, PATH, &[]).await;
            finish("hansom documents", &args.options, found, |view| list(view, now()))
        }
        Some(DocumentsAction::Get { name, options }) => {
            let found: Result<DocumentView, _> =
                request(&options.target, url_path!("/v1/documents/{}", name), &[]).await;
            if let Ok(DocumentView { version, .. }) = &found
                && !options.json
            {
                print::print_message(format_args!(
                    "{name} has version {version}; to set an edited file, add --based-on {version}"
                ));
            }
            finish("hansom documents get", &options, found, content)
        }
        Some(DocumentsAction::Set { name, file, based_on, border, dry_run, reason, options }) => {
            let set =
                set_file(&options, &name, &file, border.as_deref(), based_on, dry_run, reason.why)
                    .await;
            let table = if dry_run { content } else { stored_message };
            finish("hansom documents set", &options, set, table)
        }
        Some(DocumentsAction::History { name, before, options }) => {
            let found = fetch_history(&options, &name, before, 50).await;
            finish("hansom documents history", &options, found, |page| history_table(page, now()))
        }
        Some(DocumentsAction::Restore { name, version, options }) => {
            let restored = restore(&options, &name, version).await;
            finish("hansom documents restore", &options, restored, stored_message)
        }
    }
}

/// `hansom off` and `hansom on`.
pub(crate) async fn switch(args: SwitchArgs, off: bool) -> ExitCode {
    let SwitchArgs { name, reason, options } = args;
    let change = DocumentIn { version: None, why: reason.why.into(), body: Value::Bool(off) };
    let set = put(&options, &format!("off.{name}"), change, false).await;
    let word = if off { "off" } else { "on" };
    finish(&format!("hansom {word}"), &options, set, |view| {
        format!("{name} is {word} (version {})", view.version)
    })
}

async fn put(
    options: &QueryOptions,
    name: &str,
    change: DocumentIn,
    dry_run: bool,
) -> Result<DocumentView, ToolError> {
    let path = url_path!("/v1/documents/{}", name);
    let query = [("dry_run", if dry_run { "true" } else { "false" })];
    let body = serde_json::to_value(change).unwrap_or_default();
    exchange(&options.target, Method::PUT, &path, &query, Some(body)).await
}

/// Returns the version that a change without `--based-on` replaces, 0 if there is none.
async fn fetch_base_version(
    options: &QueryOptions,
    name: &str,
    needs_base: bool,
) -> Result<u64, DocumentsError> {
    let all: DocumentsView = request(&options.target, PATH, &[]).await?;
    base_version(&all, name, needs_base, now())
}

/// Returns the version that a change replaces, 0 if there is none. Refuses changes that could do
/// more than the operator expects: a file may be older than the last change of another operator,
/// and the first city ends the service everywhere else.
fn base_version(
    all: &DocumentsView,
    name: &str,
    needs_base: bool,
    now: WallMs,
) -> Result<u64, DocumentsError> {
    let is_city = |name: &str| name.starts_with("city.");
    let is_first_city = is_city(name) && !all.documents.iter().any(|entry| is_city(&entry.name));
    match all.documents.iter().find(|entry| entry.name == name) {
        Some(DocumentEntry { version, set_at_ms, by, .. }) if needs_base => {
            let age = ago(*set_at_ms, now);
            let name = name.to_owned();
            Err(DocumentsError::MissingBaseVersion { name, version: *version, by: by.clone(), age })
        }
        Some(entry) => Ok(entry.version),
        None if is_first_city && name != "city.1" => Err(DocumentsError::FirstCity),
        None => Ok(0),
    }
}

async fn set_file(
    options: &QueryOptions,
    name: &str,
    file: &Path,
    border: Option<&Path>,
    based_on: Option<u64>,
    dry_run: bool,
    why: String,
) -> Result<DocumentView, DocumentsError> {
    let is_file = file.as_os_str() != "-";
    let text = read_text(file, JSON_MIB_MAX)
        .map_err(|source| DocumentsError::Read { file: file.to_owned(), source })?;
    let mut body: Value = serde_json::from_str(&text)
        .map_err(|source| DocumentsError::InvalidJson { file: file.to_owned(), source })?;
    if let (Some(file), Some(city)) = (border, body.as_object_mut()) {
        let text = read_text(file, BORDER_MIB_MAX)
            .map_err(|source| DocumentsError::Read { file: file.to_owned(), source })?;
        let border = border::Border::from_geojson(&text, BORDER_LIMITS)
            .map_err(|source| DocumentsError::InvalidBorder { file: file.to_owned(), source })?;
        print::print_message(format_args!("{border}"));
        city.insert("rings".to_owned(), serde_json::json!(border.rings));
    }
    if name.starts_with("city.")
        && let Ok(rings) = serde_json::from_value::<Vec<border::Ring>>(body["rings"].clone())
        && let Some(place) = border::describe(&rings, BORDER_LIMITS)
    {
        print::print_message(format_args!("{place}"));
    }
    let version = match based_on {
        Some(version) => version,
        None => fetch_base_version(options, name, is_file && !dry_run).await?,
    };
    Ok(put(options, name, DocumentIn { version: Some(version), why: why.into(), body }, dry_run)
        .await?)
}

async fn fetch_history(
    options: &QueryOptions,
    name: &str,
    before: Option<u64>,
    max: u16,
) -> Result<VersionsPage, ToolError> {
    let before = before.map(|version| version.to_string());
    let max = max.to_string();
    let mut query = vec![("limit", &*max)];
    query.extend(before.as_deref().map(|version| ("cursor", version)));
    request(&options.target, url_path!("/v1/documents/{}/history", name), &query).await
}

async fn restore(
    options: &QueryOptions,
    name: &str,
    version: u64,
) -> Result<DocumentView, DocumentsError> {
    let page = fetch_history(options, name, Some(version.saturating_add(1)), 1).await?;
    let old = page.versions.into_iter().find(|old| old.version == version);
    let no_version = || DocumentsError::NoVersion { name: name.to_owned(), version };
    let body = old.ok_or_else(no_version)?.body;
    let why = format!("version {version} again");
    let current = fetch_base_version(options, name, false).await?;
    Ok(put(options, name, DocumentIn { version: Some(current), why: why.into(), body }, false)
        .await?)
}

pub(super) fn now() -> WallMs {
    SystemClock::new().wall()
}

/// Returns how long ago something was, in the largest unit that fits.
pub(super) fn ago(at_ms: u64, now: WallMs) -> String {
    let seconds = now.since(WallMs(at_ms)) / 1_000;
    let units = [(86_400, "days"), (3_600, "h"), (60, "min")];
    let unit = units.into_iter().find(|(unit, _)| seconds >= 2 * unit);
    let (unit, name) = unit.unwrap_or((1, "s"));
    format!("{} {name} ago", seconds / unit)
}

fn list(view: &DocumentsView, now: WallMs) -> String {
    if view.documents.is_empty() {
        return "no document has been set yet; see `hansom documents --help`".to_owned();
    }
    let rows = view.documents.iter().map(|entry| {
        let DocumentEntry { name, version, set_at_ms, by, why, off } = entry;
        let state = off.map_or("", |off| if off { "off" } else { "on" });
        let age = ago(*set_at_ms, now);
        [name.clone(), state.to_owned(), version.to_string(), age, by.clone(), why.clone()]
    });
    print::list(["document", "feature", "version", "set", "by", "why"], rows)
}

fn history_table(page: &VersionsPage, now: WallMs) -> String {
    if page.versions.is_empty() {
        return "there are no such versions; `hansom documents` lists what was set".to_owned();
    }
    let rows = page.versions.iter().map(|it| {
        let age = it.set_at_ms.map_or(String::new(), |at_ms| ago(at_ms, now));
        [it.version.to_string(), age, it.by.clone(), it.why.clone()]
    });
    let table = print::list(["version", "set", "by", "why"], rows);
    match &page.next_cursor {
        Some(before) => format!("{table}\nolder versions: --before {before}"),
        None => table,
    }
}

fn content(view: &DocumentView) -> String {
    format!("{:#}", view.body)
}

fn stored_message(view: &DocumentView) -> String {
    format!("{} has version {}", view.name, view.version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_replaces_no_unknown_version_and_the_first_city_is_city_1() {
        let now = WallMs(1_000_000_000);
        let documents = |names: &[&str]| {
            let entry = |name: &&str| DocumentEntry {
                name: (*name).to_owned(),
                version: 12,
                set_at_ms: now.0 - 180_000,
                by: "ann".to_owned(),
                why: String::new(),
                off: None,
            };
            DocumentsView { documents: names.iter().map(entry).collect() }
        };
        let check = |names: &[&str], name: &str, is_file| {
            let replaced = base_version(&documents(names), name, is_file, now);
            replaced.map_err(|error| error.to_string())
        };
        let refused = check(&["policy"], "policy", true).unwrap_err();
        assert!(refused.contains("version 12, which ann set 3 min ago"), "{refused}");
        assert!(refused.contains("--based-on 12"), "{refused}");
        assert_eq!(check(&["policy"], "policy", false), Ok(12));
        assert_eq!(check(&["policy"], "flags", true), Ok(0));

        let refused = check(&["policy"], "city.2", true).unwrap_err();
        assert!(refused.contains("set city.1 first"), "{refused}");
        assert_eq!(check(&["policy"], "city.1", true), Ok(0));
        assert_eq!(check(&["city.1"], "city.2", true), Ok(0));
    }

    #[test]
    fn a_time_is_told_in_the_largest_unit_that_fits() {
        let now = WallMs(1_000_000_000);
        for (seconds, text) in
            [(0, "0 s ago"), (119, "119 s ago"), (120, "2 min ago"), (7_200, "2 h ago")]
        {
            assert_eq!(ago(now.0 - seconds * 1_000, now), text);
        }
        assert_eq!(ago(now.0 + 5, now), "0 s ago", "the node's clock is ahead");
    }
}
