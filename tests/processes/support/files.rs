//! Files that nodes read and write.

use crate::support::nodes::hansom;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// Returns all files in a folder and below.
pub(crate) fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files(&entry.unwrap().path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

/// Creates seal keys. Returns their directory and the flag of the nodes.
pub(crate) fn seal_keys() -> (TempDir, String) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("seal.json");
    let mut tool = hansom();
    tool.args(["token", "new-key", "--kid=one", "--keys"]).arg(&file);
    assert!(tool.status().unwrap().success());
    (directory, format!("--seal-keys={}", file.display()))
}
