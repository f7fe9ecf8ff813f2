//! Wrong wall clocks for real processes. Nodes run with libfaketime, which reads each one's offset
//! from a file once a second. Monotonic clocks stay right.

use crate::nodes::process::{NodeResources, Sandbox};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

/// Returns the path of libfaketime, if it is installed.
pub(super) fn library() -> Option<PathBuf> {
    let of_architectures =
        fs::read_dir("/usr/lib").into_iter().flatten().flatten().map(|entry| entry.path());
    let directories = ["/usr/lib", "/usr/lib64", "/usr/local/lib"]
        .map(PathBuf::from)
        .into_iter()
        .chain(of_architectures);
    directories
        .map(|directory| directory.join("faketime/libfaketimeMT.so.1"))
        .find(|path| path.exists())
}

/// Sets the error of a node's clock. `directory` is that of [`FakeTime`].
pub(super) fn set_offset(directory: &Path, id: usize, days: i32) -> io::Result<()> {
    // The node must never read a half-written file.
    let new = directory.join("new.clock");
    fs::write(&new, format!("{days:+}d\n"))?;
    fs::rename(new, offset_file(directory, id))
}

fn offset_file(directory: &Path, id: usize) -> PathBuf {
    directory.join(format!("n{id}.clock"))
}

/// Gives each node of another sandbox a clock of its own.
#[derive(Debug)]
pub(super) struct FakeTime {
    pub(super) inner: Box<dyn Sandbox>,
    pub(super) library: PathBuf,
    pub(super) directory: PathBuf,
}

impl Sandbox for FakeTime {
    fn allocate(&mut self, id: usize, node_index: usize) -> io::Result<NodeResources> {
        set_offset(&self.directory, id, 0)?;
        self.inner.allocate(id, node_index)
    }

    fn release(&mut self, id: usize) {
        self.inner.release(id);
    }

    fn command(&self, id: usize, program: &Path) -> Command {
        let mut command = self.inner.command(id, program);
        command
            .env("LD_PRELOAD", &self.library)
            .env("FAKETIME_TIMESTAMP_FILE", offset_file(&self.directory, id))
            .env("FAKETIME_CACHE_DURATION", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            .env("FAKETIME_DISABLE_SHM", "1")
            .env("NO_FAKE_STAT", "1");
        command
    }
}
