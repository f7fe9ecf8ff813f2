//! Which files of the folder `web` belong to the pages. The build script uses this too.

use std::io;
use std::path::Path;

/// Returns the sorted paths of the files, relative to the folder. Tests in `dev`, hidden files and
/// symbolic links are left out.
pub(crate) fn paths(web: &Path) -> io::Result<Vec<String>> {
    let mut found = Vec::new();
    let mut folders = vec![String::new()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(web.join(&folder))? {
            let entry = entry?;
            let name = entry.file_name().display().to_string();
            let kind = entry.file_type()?;
            if name == "dev" || name.starts_with('.') {
                continue;
            }
            if kind.is_dir() {
                folders.push(format!("{folder}{name}/"));
            } else if kind.is_file() {
                found.push(format!("{folder}{name}"));
            }
        }
    }
    found.sort();
    Ok(found)
}
