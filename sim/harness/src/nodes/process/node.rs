//! One node: its disk, its log and its process.

use super::{ClusterError, Ground, Place, Plan};
use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

/// A node process.
#[derive(Debug)]
pub(in crate::nodes::process) struct Node {
    pub(in crate::nodes::process) id: usize,
    /// Its `--seeds`: the nodes that ran when it was added, or the first ones.
    pub(in crate::nodes::process) seeds: String,
    pub(in crate::nodes::process) place: Place,
    pub(in crate::nodes::process) data: PathBuf,
    pub(in crate::nodes::process) log: PathBuf,
    pub(in crate::nodes::process) child: Option<Child>,
}

impl Node {
    /// Creates a node with an empty disk. It does not run yet.
    pub(in crate::nodes::process) fn new(
        (id, seat): (usize, usize),
        directory: &Path,
        ground: &mut dyn Ground,
    ) -> Result<Self, ClusterError> {
        let place = ground.settle(id, seat).map_err(|source| ClusterError::Prepare {
            what: format!("find addresses and a disk for node n{id}"),
            source,
        })?;
        let data = place.data.clone().unwrap_or_else(|| directory.join(format!("n{id}")));
        std::fs::create_dir_all(&data).map_err(|source| {
            let what = format!("create {}", data.display());
            ClusterError::Prepare { what, source }
        })?;
        let log = directory.join(format!("n{id}.log"));
        Ok(Self { id, seeds: String::new(), place, data, log, child: None })
    }

    pub(in crate::nodes::process) fn name(&self) -> String {
        format!("n{}", self.id)
    }

    /// Starts the process.
    pub(in crate::nodes::process) fn launch(
        &mut self,
        plan: &Plan,
        ground: &dyn Ground,
    ) -> Result<(), ClusterError> {
        let open = || -> std::io::Result<(File, File)> {
            let log = OpenOptions::new().create(true).append(true).open(&self.log)?;
            Ok((log.try_clone()?, log))
        };
        let (out, err) = open().map_err(|source| {
            let what = format!("write {}", self.log.display());
            ClusterError::Prepare { what, source }
        })?;
        let Place { http, peer, advertised, edge, sos, .. } = &self.place;
        let mut command = ground.command(self.id, &plan.program);
        // Variables for another node on this machine do not apply here, except those of its log.
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("HANSOM_") && !text.starts_with("HANSOM_LOG") {
                command.env_remove(&name);
            }
        }
        command
            .arg("node")
            .args(["--seeds", &self.seeds])
            // No cluster has used these addresses before.
            .arg("--bootstrap-wait-ms=0")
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
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(err);
        let child = command.spawn().map_err(|source| {
            let program = plan.program.clone();
            ClusterError::Start { program, source }
        })?;
        self.child = Some(child);
        Ok(())
    }

    /// Kills the process, and waits until it has ended.
    pub(in crate::nodes::process) fn end(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Both fail only if the process has already ended.
            let _gone = child.kill();
            let _status = child.wait();
        }
    }
}

/// The most lines and bytes that are shown of each log after a failure.
const TAIL_LINES: usize = 12;
const TAIL_BYTES: u64 = 8_192;

/// The last lines of a log.
pub(in crate::nodes::process) fn tail(path: &Path) -> std::io::Result<String> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().collect();
    let mut last = lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n");
    last.push('\n');
    Ok(last)
}
