//! One node: its disk, its log and its process. The demo, the chaos tests and the process tests all
//! start their nodes with this.

use super::{ClusterError, ClusterSpec, KillOnDrop, NodeResources, Sandbox};
use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Maximum number of bytes that are read from the end of a log.
const TAIL_BYTES: u64 = 32_768;

/// A node process.
#[derive(Debug)]
pub struct Node {
    /// Names its files and its place in the sandbox.
    pub(super) id: usize,
    /// Its id in the cluster. It differs from `id` once the node has set its files aside.
    pub(super) member: usize,
    /// The flags that only this node has, such as its `--seeds`.
    pub own_flags: Vec<String>,
    pub place: NodeResources,
    pub data: PathBuf,
    /// Its output and its error output, of all starts.
    pub log: PathBuf,
    /// `None` while the node is down.
    pub child: Option<KillOnDrop>,
}

impl Node {
    /// Describes a node whose files are `n{id}` and `n{id}.log` in a directory. Creates nothing.
    pub fn at(id: usize, place: NodeResources, directory: &Path) -> Self {
        let data = place.data.clone().unwrap_or_else(|| directory.join(format!("n{id}")));
        let log = directory.join(format!("n{id}.log"));
        Self { id, member: id, own_flags: Vec::new(), place, data, log, child: None }
    }

    /// Creates a node with an empty disk. It does not run yet.
    pub(super) fn new(
        id: usize,
        node_index: usize,
        directory: &Path,
        sandbox: &mut dyn Sandbox,
    ) -> Result<Self, ClusterError> {
        let place = sandbox.allocate(id, node_index).map_err(|source| ClusterError::Prepare {
            what: format!("find addresses and a disk for node n{id}"),
            source,
        })?;
        let node = Self::at(id, place, directory);
        std::fs::create_dir_all(&node.data).map_err(|source| {
            let what = format!("create {}", node.data.display());
            ClusterError::Prepare { what, source }
        })?;
        Ok(node)
    }

    pub(super) fn name(&self) -> String {
        format!("n{}", self.member)
    }

    /// Returns true if the node has set its files aside, and so joins as a new one at its next
    /// start.
    pub(super) fn has_set_aside(&self) -> bool {
        let mut entries = std::fs::read_dir(&self.data).into_iter().flatten().flatten();
        !self.data.join("log").exists()
            && entries.any(|entry| entry.file_name().to_string_lossy().starts_with("set-aside-"))
    }

    /// Starts the plan's program in a sandbox.
    pub(super) fn launch(
        &mut self,
        plan: &ClusterSpec,
        sandbox: &dyn Sandbox,
    ) -> Result<(), ClusterError> {
        let mut command = sandbox.command(self.id, &plan.program);
        // Variables for another node on this machine do not apply here, except those of its log,
        // and the election timeout, which a run on a busy machine needs.
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            let is_kept = text.starts_with("HANSOM_LOG") || text == "HANSOM_ELECTION_TIMEOUT_MS";
            if text.starts_with("HANSOM_") && !is_kept {
                command.env_remove(&name);
            }
        }
        self.spawn(command, plan)
    }

    /// Starts the process. `command` runs a `hansom` binary, and gets its arguments here.
    pub fn spawn(&mut self, mut command: Command, plan: &ClusterSpec) -> Result<(), ClusterError> {
        let open = || -> std::io::Result<(File, File)> {
            let log = OpenOptions::new().create(true).append(true).open(&self.log)?;
            Ok((log.try_clone()?, log))
        };
        let (out, err) = open().map_err(|source| {
            let what = format!("write {}", self.log.display());
            ClusterError::Prepare { what, source }
        })?;
        let NodeResources { http, peer, advertised, edge, sos, .. } = &self.place;
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZeroUsize::get);
        command
            .arg("node")
            .args(&self.own_flags)
            .args(["--http", &http.to_string()])
            .args(["--peer", &peer.to_string()])
            .args(advertised.map(|told| format!("--peer-advertised={told}")))
            .arg("--data-dir")
            .arg(&self.data)
            .args(plan.edge.then(|| format!("--edge={edge}")))
            .args(&plan.flags)
            // An environment variable and not a flag, so that `ps` does not show it.
            .env("HANSOM_CLUSTER_KEY", &plan.key)
            // A build without emergencies, to compare with, ignores this variable.
            .env("HANSOM_SOS", sos.to_string())
            // No cluster has used these addresses before. A flag can override this variable.
            .env("HANSOM_BOOTSTRAP_WAIT_MS", "0")
            // The nodes share this machine.
            .env("HANSOM_THREADS", (cores / plan.nodes.max(1)).max(1).to_string())
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(err);
        let child = command.spawn().map_err(|source| {
            let program = command.get_program().into();
            ClusterError::Start { program, source }
        })?;
        self.child = Some(KillOnDrop(child));
        Ok(())
    }

    /// Kills the process, and waits until it has ended.
    pub fn end(&mut self) {
        self.child = None;
    }

    /// Returns the last `count` lines of the log, for failure messages.
    pub fn tail(&self, count: usize) -> std::io::Result<String> {
        let mut file = File::open(&self.log)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
        let mut bytes = Vec::new();
        file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text.lines().collect();
        Ok(lines[lines.len().saturating_sub(count)..].join("\n"))
    }
}
