//! `hansom archive adopt`, and the backlog that `hansom ring` shows. Both read the state of the
//! nodes from the event `nodes` of the live map.

use super::warnings::fetch_nodes;
use super::{NodeOption, RetryingClient, ToolError, request, status_name};
use api::{ArchiveStatus, Cluster, Empty, LiveNodes, NewArchiveAdoption, WarningKind};
use forwarding::clock::SystemClock;
use indicatif::HumanBytes;
use node::print;
use proto::NodeId;
use proto::units::Clock as _;
use reqwest::Method;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A leader without a problem looks at the database every 30 s, and reports an old state until
/// then. This is that time with a margin, in milliseconds.
const NOTICE_MS: u64 = 35_000;
/// A leader with a problem tries again every 3 s. So a problem is not left over from before the
/// adoption if nothing has advanced for this long, in milliseconds.
const PROBLEM_PATIENCE_MS: u64 = 20_000;
/// The same if no leader has a problem, but one is slow or missing.
const PATIENCE_MS: u64 = 60_000;
const WAIT_MAX_MS: u64 = 600_000;

/// The subcommands of `hansom archive`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum ArchiveCommand {
    /// Make this cluster the owner of its archive database, after a restore of either.
    Adopt(AdoptArgs),
}

/// The options of `hansom archive adopt`.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Only one cluster may write to an archive database. A restored or recovered cluster has a new id, so
it only reads the database until it adopts it. Its leaders then upload again all that the nodes
still have. Newer rows of the previous owner are set aside, and stay until they expire.

Never run it in a rehearsal. The live cluster would stop uploading, and could not read its newest
old rides. If that has happened, stop the rehearsal, and run this command on the live cluster,
which gets all its rows back.

It waits until all leaders upload again, usually for less than a minute. Otherwise it says what is
wrong, and its status is 1. It is safe to repeat. See docs/guides/operators/archive.md.

Examples:
  hansom archive adopt                        (shows what would happen)
  hansom archive adopt --yes                  (after a restore of the cluster)
  hansom archive adopt --yes --accept-loss    (no copy of the database is new enough)")]
pub(crate) struct AdoptArgs {
    /// Make the change. Without this flag, the command only shows the cluster and its state.
    #[arg(long)]
    yes: bool,
    /// Go on even if the database lacks records that the nodes have evicted. Those rides are then
    /// not found any more. First check the address of the database, and look for a newer backup.
    #[arg(long)]
    accept_loss: bool,
    #[command(flatten)]
    target: NodeOption,
}

#[derive(Debug, thiserror::Error)]
enum AdoptError {
    #[error(transparent)]
    Tool(#[from] ToolError),
    #[error("nothing was changed.\n{0}")]
    Unconfirmed(String),
    #[error("the database is adopted, but not all leaders have resumed their uploads.\n{0}")]
    NotResumed(String),
}

/// Runs a command and prints its result.
pub(crate) async fn run(ArchiveCommand::Adopt(args): ArchiveCommand) -> ExitCode {
    print::finish("hansom archive adopt", adopt(&args).await)
}

async fn adopt(args: &AdoptArgs) -> Result<String, AdoptError> {
    let target = &args.target;
    let before = fetch_nodes(target).await?.unwrap_or_default();
    if !args.yes {
        let cluster = request(target, "/v1/cluster", &[]).await?;
        return Err(AdoptError::Unconfirmed(preview(&cluster, &before, args.accept_loss)));
    }
    let body = NewArchiveAdoption { accept_loss: args.accept_loss };
    let client = RetryingClient::new(target)?;
    let Empty {} =
        client.request(Method::POST, "/v1/cluster/archive/adopt", |it| it.json(&body)).await?;

    let clock = SystemClock::new();
    let adopted_at = clock.mono();
    let mut wait = Wait::default();
    wait.observe(&before, 0);
    let mut shown = None;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let fetched = fetch_nodes(target).await;
        let error = fetched.as_ref().err().map(ToString::to_string);
        let nodes = fetched.ok().flatten().unwrap_or_default();
        let verdict = wait.observe(&nodes, clock.mono().since(adopted_at));
        let state = error.unwrap_or_else(|| describe(&nodes));
        match verdict {
            Verdict::Resumed => {
                return Ok(format!(
                    "This cluster owns the archive database, and uploads.\n{state}"
                ));
            }
            Verdict::Failed => return Err(AdoptError::NotResumed(state)),
            Verdict::Waiting => {}
        }
        if shown.replace(wait.awaited.clone()).as_ref() != Some(&wait.awaited) {
            let names = super::partitions::names(&wait.awaited);
            print::print_message(format_args!("waiting for the leaders to resume: {names}"));
        }
    }
}

fn preview(cluster: &Cluster, nodes: &LiveNodes, accepts_loss: bool) -> String {
    let loss = if accepts_loss { " Old rides that the database lacks are given up." } else { "" };
    let addresses: Vec<&str> = cluster.members.iter().map(|it| it.http.as_str()).collect();
    format!(
        "{}\nWith --yes, the cluster \"{}\" ({}) at {} takes the archive database from its current \
         owner.{loss}\nDo not do that in a rehearsal: the live cluster would stop uploading, and fail \
         to read some old rides, until it adopts the database again.",
        describe(nodes),
        cluster.cluster,
        cluster.cluster_id,
        addresses.join(", ")
    )
}

/// Returns the backlog of each node, and the warnings that say what to do.
fn describe(nodes: &LiveNodes) -> String {
    let mut lines = vec![match NodeBacklog::all(nodes).as_slice() {
        [] => "No node reports an archive database.".to_owned(),
        some => table(some),
    }];
    let relevant = [WarningKind::Archive, WarningKind::NoLeader, WarningKind::HealthUnknown];
    let warnings = nodes.warnings.iter().filter(|it| relevant.contains(&it.kind));
    lines.extend(warnings.map(|it| format!("warning: {}", it.text)));
    lines.join("\n")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Resumed,
    Waiting,
    Failed,
}

/// Decides from the reports of the leaders whether an adoption has taken effect.
#[derive(Default)]
struct Wait {
    /// The nodes that have reported a problem or unchecked work. They ask the database at short
    /// intervals, so their next good report is about the new owner.
    retrying: BTreeSet<NodeId>,
    /// The leaders that have not resumed.
    awaited: BTreeSet<NodeId>,
    /// The unchecked series and pending segments in the last report of each of those.
    work_left: BTreeMap<NodeId, (u64, u64)>,
    advanced_ms: u64,
}

impl Wait {
    /// Takes a report from `elapsed_ms` after the adoption.
    fn observe(&mut self, nodes: &LiveNodes, elapsed_ms: u64) -> Verdict {
        // Group 0 has no history.
        let partitions = nodes.partitions.iter().filter(|it| it.partition != 0);
        let leaders: BTreeSet<Option<NodeId>> = partitions.map(|it| it.leader).collect();
        let mut has_problem = false;
        self.awaited = leaders.iter().flatten().copied().collect();
        for node in nodes.nodes.iter().filter(|it| leaders.contains(&Some(it.node))) {
            let Some(status) = &node.archive else { continue };
            if status.problem.is_some() || status.unchecked_series > 0 {
                self.retrying.insert(node.node);
            } else if self.retrying.contains(&node.node) || elapsed_ms >= NOTICE_MS {
                self.awaited.remove(&node.node);
                continue;
            }
            has_problem |= status.problem.is_some();
            // A series shows its old problem until it has uploaded, which can take minutes for all.
            let left = (status.unchecked_series, status.pending_segments);
            if self.work_left.insert(node.node, left).is_some_and(|before| left < before) {
                self.advanced_ms = elapsed_ms;
            }
        }
        let are_all_led = !leaders.is_empty() && !leaders.contains(&None);
        let patience_ms = if has_problem { PROBLEM_PATIENCE_MS } else { PATIENCE_MS };
        if are_all_led && self.awaited.is_empty() {
            Verdict::Resumed
        } else if elapsed_ms >= WAIT_MAX_MS.min(self.advanced_ms + patience_ms) {
            Verdict::Failed
        } else {
            Verdict::Waiting
        }
    }
}

/// The state of the uploads of one node.
#[derive(Debug, Serialize)]
pub(super) struct NodeBacklog {
    node: String,
    #[serde(flatten)]
    status: ArchiveStatus,
}

impl NodeBacklog {
    /// Returns those of all nodes that have an archive database or need one.
    pub(super) fn all(nodes: &LiveNodes) -> Vec<Self> {
        let with_status = nodes.nodes.iter().filter_map(|it| Some((it.node, it.archive.clone()?)));
        with_status.map(|(node, status)| Self { node: node.to_string(), status }).collect()
    }
}

pub(super) fn table(backlogs: &[NodeBacklog]) -> String {
    let rows = backlogs.iter().map(|NodeBacklog { node, status }| {
        let state = match &status.problem {
            Some(problem) => status_name(problem),
            None if status.unchecked_series > 0 => "checking".to_owned(),
            None => "ok".to_owned(),
        };
        let oldest = status
            .oldest_pending_ms
            .map(|ms| format!("{:#}", indicatif::HumanDuration(Duration::from_millis(ms))));
        [
            node.clone(),
            state,
            status.pending_segments.to_string(),
            HumanBytes(status.pending_bytes).to_string(),
            oldest.unwrap_or_default(),
        ]
    });
    print::list(["member", "archive", "segments to upload", "size", "oldest"], rows)
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Failed, Resumed, Waiting};
    use super::*;
    use serde_json::{Value, json};

    fn status(problem: Option<&str>, pending_segments: u64) -> Value {
        json!({
            "problem": problem, "unchecked_series": 0, "pending_segments": pending_segments,
            "pending_bytes": 2_048, "oldest_pending_ms": 7_200_000,
        })
    }

    /// Returns an event in which the only node leads the only partition.
    fn report(archive: &Value) -> LiveNodes {
        let node = json!({
            "node": "n1", "alive": true, "zone": "", "share_of_ring": 1.0, "archive": archive,
        });
        let partition = json!({ "partition": 1, "leader": "n1", "replicas": [] });
        let event = json!({
            "at_ms": 0, "nodes": [node], "partitions": [partition], "warnings": [], "takeovers": [],
        });
        serde_json::from_value(event).unwrap()
    }

    fn verdicts<const N: usize>(reports: [(u64, &Value); N]) -> [Verdict; N] {
        let mut wait = Wait::default();
        reports.map(|(second, archive)| wait.observe(&report(archive), second * 1_000))
    }

    #[test]
    fn adopt_trusts_neither_an_old_problem_nor_an_old_good_report() {
        let (good, foreign) = (status(None, 0), status(Some("other_owner"), 9));
        assert_eq!(
            verdicts([(0, &foreign), (3, &foreign), (4, &good)]),
            [Waiting, Waiting, Resumed]
        );
        assert_eq!(verdicts([(0, &good), (29, &good), (35, &good)]), [Waiting, Waiting, Resumed]);
    }

    #[test]
    fn adopt_gives_up_when_nothing_advances() {
        let [many, fewer] = [9, 8].map(|pending| status(Some("records_missing"), pending));
        assert_eq!(verdicts([(0, &many), (20, &many)]), [Waiting, Failed]);
        assert_eq!(verdicts([(0, &many), (20, &fewer), (40, &fewer)]), [Waiting, Waiting, Failed]);
        assert_eq!(verdicts([(0, &many), (600, &fewer)]), [Waiting, Failed]);
        assert_eq!(verdicts([(35, &Value::Null), (60, &Value::Null)]), [Waiting, Failed]);
        let mut unled = report(&status(None, 0));
        unled.partitions[0].leader = None;
        for nodes in [unled, LiveNodes::default()] {
            assert_eq!(Wait::default().observe(&nodes, PATIENCE_MS), Failed);
        }
    }

    #[test]
    fn the_table_has_the_problem_the_backlog_and_its_age() {
        let text = describe(&report(&status(Some("failed"), 77)));
        assert!(
            ["n1", "failed", "77", "2.00 KiB", "2h"].iter().all(|it| text.contains(it)),
            "{text}"
        );
    }
}
