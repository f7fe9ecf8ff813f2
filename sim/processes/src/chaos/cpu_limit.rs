//! Gives a node a fraction of a core: the node is bound to one core, together with processes that
//! only compute. Also provides a disk that can be filled. Dropping either one undoes it.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Number of processes that share the node's core. The node gets about a third of it.
const BUSY_PROCESSES: usize = 2;

/// Busy processes on one core, and a node that is bound to it.
#[derive(Debug)]
pub(super) struct CpuLimit {
    busy: Vec<Child>,
    node: u32,
}

impl CpuLimit {
    /// Whether this system has `taskset`. macOS does not.
    pub(super) fn is_possible() -> bool {
        run("taskset", &["-p", &std::process::id().to_string()]).is_ok()
    }

    /// Binds a process to a core, and starts busy processes there.
    pub(super) fn apply(node: u32, core: usize) -> io::Result<Self> {
        pin_to_core(node, &core.to_string())?;
        let mut cpu_limit = Self { busy: Vec::new(), node };
        for _ in 0..BUSY_PROCESSES {
            let mut command = Command::new("taskset");
            command.args(["-c", &core.to_string(), "sh", "-c", "while :; do :; done"]);
            cpu_limit.busy.push(command.stdin(Stdio::null()).spawn()?);
        }
        Ok(cpu_limit)
    }
}

impl Drop for CpuLimit {
    fn drop(&mut self) {
        for child in &mut self.busy {
            // Both fail only if the process has already ended.
            let _gone = child.kill();
            let _status = child.wait();
        }
        let last = std::thread::available_parallelism().map_or(0, |cores| cores.get() - 1);
        // The node may have been killed meanwhile.
        let _gone = pin_to_core(self.node, &format!("0-{last}"));
    }
}

fn pin_to_core(process: u32, cores: &str) -> io::Result<()> {
    run("taskset", &["-acp", cores, &process.to_string()]).map(drop)
}

/// A small file system in memory for one node's disk. Only this process and its children can see
/// it.
#[derive(Debug)]
pub(super) struct SmallDisk {
    path: PathBuf,
    pub(super) node_index: usize,
}

/// More than a node needs in half a day. Unused space needs no memory.
const SIZE: &str = "4g";

impl SmallDisk {
    /// Mounts the disk at this path. This process must be in its own mount namespace.
    pub(super) fn mount(path: &Path, node_index: usize) -> io::Result<Self> {
        std::fs::create_dir_all(path)?;
        let at = path.display().to_string();
        run("mount", &["-t", "tmpfs", "-o", &format!("size={SIZE}"), "none", &at])?;
        Ok(Self { path: path.into(), node_index })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Fills the disk by reducing its size to what is on it.
    pub(super) fn fill(&self) -> io::Result<()> {
        let at = self.path.display().to_string();
        let mut last = io::Error::other("never tried");
        // If the node writes meanwhile, the new size can be too small, and the system refuses it.
        for spare in [0, 16, 64, 256] {
            let output_text = run("stat", &["-f", "-c", "%b %f %S", &at])?;
            let mut numbers = output_text.split_whitespace().map(|number| number.parse::<u64>());
            let (Some(Ok(all)), Some(Ok(free)), Some(Ok(block))) =
                (numbers.next(), numbers.next(), numbers.next())
            else {
                return Err(io::Error::other(format!("stat: {output_text}")));
            };
            match self.resize(&((all - free + spare) * block).to_string()) {
                Ok(()) => return Ok(()),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Restores the full size.
    pub(super) fn clear(&self) -> io::Result<()> {
        self.resize(SIZE)
    }

    fn resize(&self, size: &str) -> io::Result<()> {
        let at = self.path.display().to_string();
        let options = format!("remount,size={size}");
        // All options are given. Otherwise `mount` adds those that it finds, which a user namespace
        // refuses.
        run("mount", &["-t", "tmpfs", "-o", &options, "none", &at]).map(drop)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // If this fails, the mount ends with the namespace.
        let _left = run("umount", &["-l", &self.path.display().to_string()]);
    }
}

fn run(program: &str, arguments: &[&str]) -> io::Result<String> {
    let done = Command::new(program).args(arguments).stdin(Stdio::null()).output()?;
    if done.status.success() {
        return Ok(String::from_utf8_lossy(&done.stdout).into_owned());
    }
    let output_text = String::from_utf8_lossy(&done.stderr);
    let output_text = output_text.lines().next().unwrap_or("refused without a message");
    Err(io::Error::other(format!("{program}: {output_text}")))
}
