//! The commands for operators and developers. `hansom ring`, `hansom lookup`, `hansom policy`,
//! `hansom documents`, `hansom zones`, `hansom region`, `hansom node drain`, `hansom payments`,
//! `hansom client`, `hansom sos`, `hansom person`, `hansom archive` and `hansom backup` query a
//! running node. `hansom ledger` reads a data directory.

pub(crate) mod archive;
pub(crate) mod backup;
pub(crate) mod client;
mod documents;
pub(crate) mod export;
mod hints;
pub(crate) mod import;
pub(crate) mod init;
mod input;
pub(crate) mod invite;
pub(crate) mod ledger;
mod partitions;
mod payments;
pub(crate) mod person;
mod policy;
mod region;
mod sos;
pub(crate) mod token;
pub(crate) mod travel_times;
mod warnings;
mod zones;

pub(crate) use documents::{DocumentsArgs, SwitchArgs, run_documents_command, switch};
pub(crate) use partitions::{Action, change_nodes};
pub(crate) use payments::{PaymentsCommand, run_payments_command};
pub(crate) use policy::{PolicyArgs, run_policy_command};
pub(crate) use region::{RegionArgs, run_region_command};
pub(crate) use sos::{SosArgs, run_sos_command};
pub(crate) use zones::{ZonesArgs, run_zones_command};

use api::UrlPath;
use api::{Cluster, Lookup, Problem, Warning};
use archive::NodeBacklog;
use connectors::secret::{Secret, SecretFile};
use hints::hint;
use node::print;
use proto::Code;
use reqwest::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Display;
use std::process::ExitCode;
use std::time::Duration;
use warnings::{fetch_nodes, not_ready};

/// How long a node may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of split cells in a table; a hundred lines would hide the rest.
const SPLITS_SHOWN: usize = 40;

/// The node to query, and the format of its response.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct QueryOptions {
    #[command(flatten)]
    pub(crate) target: NodeOption,
    /// Print JSON instead of a table.
    #[arg(long)]
    pub(crate) json: bool,
}

/// The node to query, and the token for it.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct NodeOption {
    /// URL of any node of the cluster. Of several, separated by commas, only the first is used.
    #[arg(long, env = "HANSOM_NODE", default_value = "http://127.0.0.1:8001", value_name = "URL")]
    pub(crate) node: String,
    #[command(flatten)]
    pub(crate) bearer: Credentials,
}

/// The token of the caller, and whom they trust.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Credentials {
    /// Bearer token, if the cluster requires one (`hansom token --help`).
    #[arg(
        long,
        env = "HANSOM_TOKEN",
        hide_env_values = true,
        value_name = "TOKEN",
        value_parser = parse_secret,
        global = true
    )]
    pub(crate) token: Option<Secret>,
    /// File that contains the token. Prefer it to --token, which `ps` shows to all users of the
    /// machine.
    #[arg(
        long,
        env = "HANSOM_TOKEN_FILE",
        value_name = "FILE",
        value_parser = connectors::secret::secret_file,
        conflicts_with = "token",
        global = true
    )]
    pub(crate) token_file: Option<SecretFile>,
    /// PEM file with the certificate authority of the nodes, if this machine does not trust it
    /// already.
    #[arg(long, env = "HANSOM_CA_FILE", value_name = "FILE", value_parser = ca_file, global = true)]
    pub(crate) ca_file: Option<CaFile>,
}

/// A file with certificate authorities, and its contents.
#[derive(Debug, Clone)]
pub(crate) struct CaFile {
    path: String,
    authorities: Vec<reqwest::Certificate>,
}

fn ca_file(path: &str) -> Result<CaFile, String> {
    let authorities = connectors::http_client::authorities(path.as_ref())?;
    Ok(CaFile { path: path.to_owned(), authorities })
}

impl Credentials {
    fn authorities(&self) -> &[reqwest::Certificate] {
        self.ca_file.as_ref().map_or(&[], |file| &file.authorities)
    }

    /// Returns the token. An empty one counts as not given.
    fn text(&self) -> Option<&str> {
        let given = self.token.as_ref().or(self.token_file.as_ref().map(|file| &file.secret));
        given.map(|Secret(text)| text.as_str()).filter(|text| !text.is_empty())
    }
}

/// Accepts any text, because clap would print a refused value.
fn parse_secret(text: &str) -> Result<Secret, !> {
    Ok(Secret::new(text.trim()))
}

/// The options of `hansom ring`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Examples:
  hansom ring
  hansom ring --partitions
  hansom ring --node http://10.0.0.5:8001 --json")]
pub(crate) struct RingArgs {
    /// Show the leader of each partition, where its replicas are, and where they should be.
    #[arg(long)]
    pub(crate) partitions: bool,
    #[command(flatten)]
    pub(crate) options: QueryOptions,
}

/// The options of `hansom lookup`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Examples:
  hansom lookup bkg_0G06NWT0CBSZJPG0000000001A
  hansom lookup 40.7580,-73.9855
  hansom lookup -- -33.8688,151.2093    (for a negative latitude)")]
pub(crate) struct LookupArgs {
    /// Id (bkg_, trp_, off_, drv_, rdr_, zon_) or coordinates as lat,lng.
    #[arg(allow_hyphen_values = true)]
    pub(crate) key: String,
    #[command(flatten)]
    pub(crate) options: QueryOptions,
}

/// Why a node returned no response.
#[derive(Debug, thiserror::Error)]
enum ToolError {
    #[error("{node} does not respond; {}", why_unreachable(source))]
    Unreachable { node: String, source: reqwest::Error },
    #[error(
        "{node} responds, but not as this command expects; is --node right, and the token that of \
         an operator? ({source})"
    )]
    InvalidResponse { node: String, source: serde_json::Error },
    #[error("{node} refused the request: {problem}")]
    Refused { node: String, status: Option<StatusCode>, problem: String },
}

/// Returns what to check after an error, and its cause.
fn why_unreachable(error: &reqwest::Error) -> String {
    let cause = root_cause(error);
    let check = if cause.contains("UnknownIssuer") {
        "this machine does not trust its certificate, so name the authority in --ca-file"
    } else if cause.contains("CaUsedAsEndEntity") {
        "its certificate is that of an authority; make it again with `openssl req -addext basicConstraints=CA:FALSE`"
    } else if cause.contains("invalid peer certificate") {
        "its certificate must be current, and have the name or address in --node as a subjectAltName"
    } else if cause.contains("invalid HTTP version") {
        "if it has TLS, begin --node with https://"
    } else {
        "is it running, and is --node right?"
    };
    format!("{check} ({cause})")
}

/// Returns the first cause of an error, as the operating system or TLS reports it.
fn root_cause(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

/// The cluster, and what an operator should look at.
#[derive(Debug, Serialize)]
struct Ring {
    #[serde(flatten)]
    cluster: Cluster,
    /// Why the node is not ready. Empty if it is.
    reasons: Vec<String>,
    /// `None` if the node did not tell them.
    warnings: Option<Vec<Warning>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    archive: Vec<NodeBacklog>,
}

/// `hansom ring`.
pub(crate) async fn run_ring_command(args: RingArgs) -> ExitCode {
    if args.partitions {
        return partitions::print_partitions(&args.options).await;
    }
    let target = &args.options.target;
    let found = match request::<Cluster>(target, "/v1/cluster", &[]).await {
        Ok(cluster) => {
            let reasons = if cluster.ready { Vec::new() } else { not_ready(target).await };
            // A gateway gets no warnings.
            let nodes = fetch_nodes(target).await.ok().flatten();
            let archive = nodes.as_ref().map(NodeBacklog::all).unwrap_or_default();
            Ok(Ring { cluster, reasons, warnings: nodes.map(|it| it.warnings), archive })
        }
        Err(ToolError::Refused { node, status, problem }) => {
            // A node that waits for its seeds names them only there.
            let problem = [vec![problem], not_ready(target).await].concat().join("\n  ");
            Err(ToolError::Refused { node, status, problem })
        }
        Err(error) => Err(error),
    };
    finish("hansom ring", &args.options, found, ring_table)
}

/// `hansom lookup`.
pub(crate) async fn run_lookup_command(args: LookupArgs) -> ExitCode {
    let query = [("key", args.key.as_str())];
    let found: Result<Lookup, ToolError> =
        request(&args.options.target, "/v1/cluster/lookup", &query).await;
    finish("hansom lookup", &args.options, found, lookup_table)
}

async fn request<T: DeserializeOwned>(
    target: &NodeOption,
    path: impl Into<UrlPath>,
    query: &[(&str, &str)],
) -> Result<T, ToolError> {
    exchange(target, reqwest::Method::GET, path, query, None).await
}

async fn post<T: DeserializeOwned>(
    target: &NodeOption,
    path: impl Into<UrlPath>,
) -> Result<T, ToolError> {
    exchange(target, reqwest::Method::POST, path, &[], None).await
}

/// Returns the name of the queried node, and the URL of a path there.
fn address(target: &NodeOption, path: impl Into<UrlPath>) -> (String, String) {
    let node = target.node.split(',').next().unwrap_or_default().trim().to_owned();
    let scheme = if node.contains("://") { "" } else { "http://" };
    let url = format!("{scheme}{}{}", node.trim_end_matches('/'), path.into());
    (node, url)
}

async fn exchange<T: DeserializeOwned>(
    target: &NodeOption,
    method: reqwest::Method,
    path: impl Into<UrlPath>,
    query: &[(&str, &str)],
    body: Option<serde_json::Value>,
) -> Result<T, ToolError> {
    let (node, response) = open(target, method, path, query, body).await?;
    match response.bytes().await {
        Ok(text) => read(node, &text),
        Err(source) => Err(ToolError::Unreachable { node, source }),
    }
}

/// Reads a response. A phone's token gets other responses than that of an operator, and another
/// server may use the port.
fn read<T: DeserializeOwned>(node: String, text: &[u8]) -> Result<T, ToolError> {
    serde_json::from_slice(text).map_err(|source| ToolError::InvalidResponse { node, source })
}

/// Sends a request. Returns the node's URL and its response, whose body has not been read.
async fn open(
    target: &NodeOption,
    method: reqwest::Method,
    path: impl Into<UrlPath>,
    query: &[(&str, &str)],
    body: Option<serde_json::Value>,
) -> Result<(String, reqwest::Response), ToolError> {
    let (node, url) = address(target, path);
    let mut request = client(target, RESPONSE_TIMEOUT)?.request(method, url).query(query);
    if let Some(body) = body {
        request = request.json(&body);
    }
    send(target, node, request).await
}

/// Returns a client that trusts `--ca-file`, and waits this long for a response.
fn client(target: &NodeOption, within: Duration) -> Result<reqwest::Client, ToolError> {
    let (node, _) = address(target, "");
    let authorities = target.bearer.authorities().to_vec();
    let mut builder = reqwest::Client::builder().timeout(within).tls_certs_merge(authorities);
    // Without TLS, the proxy in `HTTP_PROXY` could read the token. It could not reach a node on
    // this machine either.
    if !node.starts_with("https://") {
        builder = builder.no_proxy().tls_certs_only([]);
    }
    builder.build().map_err(|source| ToolError::Unreachable { node, source })
}

/// Sends a request with the token, and turns a refusal into an error.
async fn send(
    target: &NodeOption,
    node: String,
    mut request: reqwest::RequestBuilder,
) -> Result<(String, reqwest::Response), ToolError> {
    if let Some(token) = target.bearer.text() {
        request = request.bearer_auth(token);
    }
    let unreachable = |source| ToolError::Unreachable { node: node.clone(), source };
    let response = request.send().await.map_err(unreachable)?;
    if response.status().is_success() {
        return Ok((node, response));
    }
    let status = response.status();
    let problem: Option<Problem> = response.json().await.ok();
    // A proxy has no code.
    let code = match &problem {
        Some(problem) => problem.code.as_str(),
        None if status == 401 => Code::Unauthenticated.as_str(),
        None => "",
    };
    let hint = hint(code);
    let problem = problem.as_ref().map_or(status.to_string(), |problem| problem.detail.clone());
    Err(ToolError::Refused { node, status: Some(status), problem: format!("{problem}{hint}") })
}

/// Sends many requests over the same connections, and repeats those that may succeed later.
struct RetryingClient<'a> {
    target: &'a NodeOption,
    client: reqwest::Client,
}

impl<'a> RetryingClient<'a> {
    /// The pauses before the repetitions, in seconds. An election or a restart is over by the last.
    const RETRY_DELAYS_S: [u64; 4] = [1, 2, 4, 8];

    fn new(target: &'a NodeOption) -> Result<Self, ToolError> {
        // A node gives up after 10 s, and then says why.
        Ok(Self { target, client: client(target, 3 * RESPONSE_TIMEOUT)? })
    }

    async fn request<T: DeserializeOwned>(
        &self,
        method: reqwest::Method,
        path: impl Into<UrlPath>,
        complete: impl Fn(reqwest::RequestBuilder) -> reqwest::RequestBuilder,
    ) -> Result<T, ToolError> {
        let path: UrlPath = path.into();
        let mut pauses = Self::RETRY_DELAYS_S.into_iter();
        loop {
            let (node, url) = address(self.target, &path);
            let request = complete(self.client.request(method.clone(), url));
            let error = match send(self.target, node, request).await {
                Ok((node, response)) => match response.bytes().await {
                    Ok(text) => return read(node, &text),
                    Err(source) => ToolError::Unreachable { node, source },
                },
                Err(error) => error,
            };
            let is_final = matches!(&error, ToolError::Refused { status: Some(status), .. }
                if status.is_client_error() && *status != StatusCode::TOO_MANY_REQUESTS);
            let pause_s = pauses.next().filter(|_| !is_final).ok_or(error)?;
            tokio::time::sleep(Duration::from_secs(pause_s)).await;
        }
    }
}

fn finish<T: Serialize>(
    command: &str,
    options: &QueryOptions,
    found: Result<T, impl Display>,
    table: impl FnOnce(&T) -> String,
) -> ExitCode {
    let shown = found.map_err(|error| error.to_string()).and_then(|found| {
        if options.json {
            serde_json::to_string_pretty(&found).map_err(|error| error.to_string())
        } else {
            Ok(table(&found))
        }
    });
    print::finish(command, shown)
}

/// Returns a status as the API writes it.
fn status_name(status: &impl Serialize) -> String {
    let text = serde_json::to_value(status).ok();
    text.and_then(|text| text.as_str().map(str::to_owned)).unwrap_or_default()
}

fn ring_table(ring: &Ring) -> String {
    let view = &ring.cluster;
    let header = [
        "member",
        "generation",
        "share of ring",
        "partitions",
        "peer",
        "http",
        "zone",
        "feature level",
    ];
    let rows = view.members.iter().map(|member| {
        [
            member.node.to_string(),
            member.generation.to_string(),
            format!("{:.1} %", member.share_of_ring * 100.0),
            member.groups.len().to_string(),
            member.peer.clone(),
            member.http.clone(),
            member.zone.clone(),
            member.level.map_or(String::new(), |level| level.to_string()),
        ]
    });
    let members = print::list(header, rows);
    let known = |n: Option<u16>| n.map_or("not yet known".to_owned(), |n| n.to_string());
    let partitions = known(view.partitions);
    let level = known(view.level);
    let ready = match (view.ready, ring.reasons.is_empty()) {
        (true, _) => "ready".to_owned(),
        (false, true) => "not ready".to_owned(),
        (false, false) => format!("not ready: {}", ring.reasons.join(", ")),
    };
    let splits = split_table(view);
    let archive = match ring.archive.as_slice() {
        [] => String::new(),
        backlogs => format!("\n{}", archive::table(backlogs)),
    };
    let warnings = warnings::lines(ring.warnings.as_deref());
    format!(
        "cluster {} ({}), view of {} ({ready})\n{members}\npartitions {partitions} · feature level \
         {level} · ring {} · split table {}{splits}{archive}\n{warnings}",
        view.cluster, view.cluster_id, view.node, view.ring_version, view.split_version
    )
}

/// Returns a table of the split cells, with the load and limit of each; empty if no cell is split.
fn split_table(view: &Cluster) -> String {
    if view.splits.is_empty() {
        return String::new();
    }
    let per_second = |n: Option<u64>| n.map_or("configured".to_owned(), |n| format!("{n}/s"));
    let rows = view.splits.iter().take(SPLITS_SHOWN).map(|split| {
        let resolution = format!("r{}", split.resolution);
        [split.cell.clone(), resolution, per_second(split.load), per_second(split.limit)]
    });
    let list = print::list(["split cell", "resolution", "load", "limit"], rows);
    let more = view.splits.len().saturating_sub(SPLITS_SHOWN);
    let rest = if more > 0 { format!("\nand {more} more") } else { String::new() };
    format!("\n{list}{rest}")
}

fn lookup_table(found: &Lookup) -> String {
    print::record([
        ("key", Some(found.key.clone())),
        ("kind", Some(status_name(&found.kind))),
        ("slot", found.slot.map(|slot| slot.to_string())),
        ("partition", found.group.map(|group| format!("g{group}"))),
        ("ring key", found.ring_key.clone()),
        ("owner", Some(found.owner.map_or("not yet known".to_owned(), |owner| owner.to_string()))),
        ("address", Some(found.address.clone().unwrap_or("down".to_owned()))),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::NodeId;

    #[test]
    fn a_response_for_phones_is_not_taken_for_silence() {
        let addresses = br#"{ "members": [{ "node": "n1", "http": "127.0.0.1:8001" }] }"#;
        let error = read::<Cluster>("a:1".to_owned(), addresses).unwrap_err().to_string();
        assert!(error.starts_with("a:1 responds") && error.contains("the token"), "{error}");
    }

    #[test]
    fn a_node_that_is_not_ready_tells_what_it_waits_for() {
        let cluster = Cluster {
            cluster: "hansom".to_owned(),
            cluster_id: "0".repeat(16),
            node: NodeId(1),
            ring_version: String::new(),
            split_version: String::new(),
            splits: Vec::new(),
            ready: false,
            members: Vec::new(),
            partitions: Some(64),
            level: None,
        };
        let reasons = vec!["sees 1 of the 2 members it must see".to_owned()];
        let ring = Ring { cluster, reasons, warnings: Some(Vec::new()), archive: Vec::new() };
        let text = ring_table(&ring);
        assert!(text.contains("not ready: sees 1"), "{text}");
    }
}
