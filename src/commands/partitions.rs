//! `hansom ring --partitions` and the subcommands of `hansom node`.

use super::{NodeOption, QueryOptions, ToolError, exchange, post, request, status_name};
use api::url_path;
use api::{Cluster, NodeStatus, Partition, Partitions};
use node::print;
use proto::NodeId;
use std::process::ExitCode;
use std::time::Duration;

/// The interval between polls of a drain's progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of polls in a row that the leaving node may fail to respond to. Its address may not be
/// reachable from here at all. They take up to two minutes.
const FAILED_POLLS_MAX: u32 = 20;

/// The changes to a node of a running cluster.
#[derive(Debug, Clone, clap::Subcommand)]
pub(crate) enum Action {
    /// Move the replicas of a node to other nodes, so that it can be stopped for good. It serves
    /// requests until it has none left. Refused if too few other nodes would remain.
    Drain(DrainArgs),
    /// Delete a node from the list of nodes, after it was drained and stopped, or replaced. Refused
    /// while it runs, or while some partition needs its vote. Its data directory can never be used
    /// again.
    Remove(RemoveArgs),
    /// End the warning that data may be lost, which a restore or `hansom ledger unsafe-recover` has raised.
    /// Check the rides of that time first.
    AcknowledgeLoss(NodeOption),
}

/// The options of `hansom node remove`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Example: take node 3 out of the cluster for good
  hansom node drain 3
  systemctl disable --now hansom      (on the machine of node 3)
  hansom node remove 3")]
pub(crate) struct RemoveArgs {
    /// Id of the node, as `hansom ring --partitions` shows it.
    #[arg(value_parser = node_id)]
    id: NodeId,
    #[command(flatten)]
    target: NodeOption,
}

fn node_id(text: &str) -> Result<NodeId, &'static str> {
    let number = text.strip_prefix('n').unwrap_or(text).parse();
    number.map(NodeId).map_err(|_| "must be a node id, such as n3 or 3")
}

/// The options of `hansom node drain`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_long_help = "\
Examples:
  hansom node drain 3
  hansom node drain 3 --undo")]
pub(crate) struct DrainArgs {
    /// Id of the node, as `hansom ring` shows it.
    #[arg(value_parser = node_id)]
    pub(crate) id: NodeId,
    /// Cancel the drain: the node takes replicas again.
    #[arg(long)]
    pub(crate) undo: bool,
    /// Return at once, without waiting until all replicas have moved.
    #[arg(long)]
    pub(crate) no_wait: bool,
    #[command(flatten)]
    pub(crate) target: NodeOption,
}

/// Why nobody knows whether a node can be stopped.
#[derive(Debug, thiserror::Error)]
enum DrainError {
    #[error(transparent)]
    Tool(#[from] ToolError),
    #[error(
        "{0} is draining but not running, so it cannot say whether its replicas have moved; \
         `hansom ring --partitions` at each other node shows the voters"
    )]
    Down(NodeId),
}

/// What the leaving node says about its drain.
#[derive(Debug, PartialEq, Eq)]
enum DrainProgress {
    /// It has just started, and does not know the drain or all partitions yet.
    Unknown,
    Cancelled,
    /// The number of partitions in which it votes.
    Left(usize),
}

/// A drain, as far as its responses have shown.
#[derive(Debug)]
struct Drain {
    name: NodeId,
    /// The newest version of the cluster's configuration in a response.
    version: u64,
    /// True if the leaving node has received the change.
    is_received: bool,
}

impl Drain {
    fn progress(&mut self, view: &Partitions) -> DrainProgress {
        if view.version < self.version {
            return DrainProgress::Unknown;
        }
        self.version = view.version;
        let is_draining = is_draining(view, self.name);
        if self.is_received && !is_draining {
            return DrainProgress::Cancelled;
        }
        self.is_received = is_draining;
        DrainProgress::Left(voter_count(view, self.name))
    }
}

/// Runs a subcommand of `hansom node`.
pub(crate) async fn change_nodes(action: Action) -> ExitCode {
    match action {
        Action::Drain(args) => print::finish("hansom node drain", run_drain(args).await),
        Action::Remove(RemoveArgs { id, target }) => {
            let path = url_path!("/v1/cluster/nodes/{}", id);
            let removed = exchange(&target, reqwest::Method::DELETE, &path, &[], None).await;
            let removed = removed.map(|_: Partitions| format!("{id} is removed"));
            print::finish("hansom node remove", removed)
        }
        Action::AcknowledgeLoss(target) => {
            let told = post(&target, "/v1/cluster/acknowledge-loss").await;
            let told = told.map(|_: Partitions| "the cluster no longer warns of lost data");
            print::finish("hansom node acknowledge-loss", told)
        }
    }
}

async fn run_drain(args: DrainArgs) -> Result<String, DrainError> {
    let verb = if args.undo { "activate" } else { "drain" };
    let path = url_path!("/v1/cluster/nodes/{}/{}", args.id, verb);
    let told: Partitions = post(&args.target, &path).await?;
    let name = args.id;
    if args.undo || args.no_wait {
        return Ok(format!("{name} is {}", if args.undo { "active" } else { "draining" }));
    }
    let mut all = 0;
    let mut silent = 0;
    let mut drain = Drain { name, version: told.version, is_received: false };
    let bar = indicatif::ProgressBar::new(1);
    loop {
        let target = listener_of(&args.target, name).await?;
        match request::<Partitions>(&target, "/v1/cluster/partitions", &[]).await {
            Ok(view) if view.node != name => {
                let problem =
                    format!("{} responds there, not {name}; {}", view.node, query_hint(name));
                return Err(ToolError::Refused { node: target.node, status: None, problem }.into());
            }
            Ok(view) => {
                silent = 0;
                match drain.progress(&view) {
                    DrainProgress::Unknown => {}
                    DrainProgress::Cancelled => {
                        let problem = format!("the drain of {name} was cancelled");
                        return Err(ToolError::Refused {
                            node: target.node,
                            status: None,
                            problem,
                        }
                        .into());
                    }
                    DrainProgress::Left(0) => {
                        bar.finish_and_clear();
                        return Ok(format!(
                            "{name} holds no replica any more; stop it, and then run `hansom node remove {name}`"
                        ));
                    }
                    DrainProgress::Left(left) => {
                        all = all.max(left);
                        bar.set_length(all as u64);
                        bar.set_position((all - left) as u64);
                    }
                }
            }
            Err(error @ ToolError::Unreachable { .. }) if silent < FAILED_POLLS_MAX => {
                silent += 1;
                bar.suspend(|| print::print_message(error));
            }
            Err(error) => return Err(error.into()),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the address of the node that is draining. Other nodes know the voters only of partitions
/// of which they have a replica.
async fn listener_of(requested: &NodeOption, name: NodeId) -> Result<NodeOption, DrainError> {
    let cluster: Cluster = request(requested, "/v1/cluster", &[]).await?;
    if cluster.node == name {
        return Ok(requested.clone());
    }
    let Some(leaver) = cluster.members.into_iter().find(|member| member.node == name) else {
        return Err(DrainError::Down(name));
    };
    let has_tls = requested.node.starts_with("https:");
    let node = format!("{}://{}", if has_tls { "https" } else { "http" }, leaver.http);
    let direct = NodeOption { node, bearer: requested.bearer.clone() };
    // The TLS may be that of a proxy, which hides the nodes.
    if has_tls && request::<Cluster>(&direct, "/v1/cluster", &[]).await.is_err() {
        let problem =
            format!("behind TLS only {} can be reached; {}", cluster.node, query_hint(name));
        return Err(
            ToolError::Refused { node: requested.node.clone(), status: None, problem }.into()
        );
    }
    Ok(direct)
}

fn query_hint(name: NodeId) -> String {
    format!("the drain continues: run this again with --node set to {name}, or with --no-wait")
}

fn is_draining(view: &Partitions, name: NodeId) -> bool {
    view.nodes.iter().any(|node| node.node == name && node.standing == NodeStatus::Draining)
}

/// Returns the number of partitions in which a node votes.
fn voter_count(view: &Partitions, name: NodeId) -> usize {
    let held = |p: &&Partition| p.voters.as_ref().is_some_and(|voters| voters.contains(&name));
    view.partitions.iter().filter(held).count()
}

/// `hansom ring --partitions`.
pub(super) async fn print_partitions(options: &QueryOptions) -> ExitCode {
    let found = request(&options.target, "/v1/cluster/partitions", &[]).await;
    super::finish("hansom ring", options, found, table)
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ")
}

fn table(view: &Partitions) -> String {
    let nodes = view.nodes.iter().map(|node| {
        let alive = if node.alive { "yes" } else { "no" };
        let votes = node.votes_in.to_string();
        let level = node.level.to_string();
        [node.node.to_string(), status_name(&node.standing), alive.to_owned(), votes, level]
    });
    let nodes = print::list(["node", "standing", "alive", "votes in", "feature level"], nodes);
    let number = |n: Option<u64>| n.map_or_else(String::new, |n| n.to_string());
    let size = |n: Option<usize>| n.map_or_else(String::new, |n| n.to_string());
    let mut short = 0;
    let partitions = view.partitions.iter().map(|partition| {
        let voters = partition.voters.as_deref();
        let mut is = voters.unwrap_or_default().to_vec();
        let mut should = partition.wanted.clone();
        is.sort();
        should.sort();
        short += usize::from(voters.is_some() && is != should);
        [
            format!("g{}", partition.group),
            partition.leader.map_or("none known".to_owned(), |leader| leader.to_string()),
            voters.map_or("not here".to_owned(), names),
            names(&partition.wanted),
            number(partition.term),
            size(partition.entries),
            size(partition.values),
        ]
    });
    let header = ["partition", "leader", "voters", "should be", "term", "entries", "values"];
    let partitions = print::list(header, partitions);
    let moving = match short {
        0 => "every replica seen here is where it should be".to_owned(),
        n => format!("{n} partitions are not yet where they should be"),
    };
    let Partitions { node, version, level, .. } = view;
    format!(
        "view of {node}, version {version}, feature level {level}\n{nodes}\n{partitions}\n{moving}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::ListedNode;

    /// Returns what node 4 says if it votes in so many partitions.
    fn view(version: u64, status: Option<NodeStatus>, votes: u16) -> Partitions {
        let node = NodeId(4);
        let listed =
            |status| ListedNode { node, standing: status, alive: true, votes_in: 0, level: 1 };
        let partition = |group| Partition {
            group,
            leader: None,
            wanted: Vec::new(),
            term: None,
            voters: Some(vec![node]),
            learners: None,
            applied: None,
            digest: None,
            values: None,
            entries: None,
        };
        let nodes = status.map(listed).into_iter().collect();
        let partitions = (0..votes).map(partition).collect();
        Partitions { node, version, level: 1, nodes, partitions }
    }

    #[test]
    fn a_leaving_node_that_has_just_started_is_neither_empty_nor_back_in_service() {
        let active = Some(NodeStatus::Active);
        let draining = Some(NodeStatus::Draining);
        let mut drain = Drain { name: NodeId(4), version: 7, is_received: false };
        // It has joined a running cluster, and knows none of its partitions yet.
        assert_eq!(drain.progress(&view(0, None, 0)), DrainProgress::Unknown);
        assert_eq!(drain.progress(&view(7, active, 3)), DrainProgress::Left(3));
        assert_eq!(drain.progress(&view(8, draining, 2)), DrainProgress::Left(2));
        // It knows the cluster only as it was bootstrapped.
        assert_eq!(drain.progress(&view(1, active, 2)), DrainProgress::Unknown);
        assert_eq!(drain.progress(&view(8, draining, 0)), DrainProgress::Left(0));
        assert_eq!(drain.progress(&view(9, active, 0)), DrainProgress::Cancelled);
    }
}
