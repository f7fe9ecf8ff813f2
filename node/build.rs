//! Lists the files of the web pages, so that `src/admin/console.rs` embeds all of them.

#[path = "src/admin/console/folder.rs"]
mod folder;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

fn main() -> io::Result<()> {
    let mut table = String::from("&[\n");
    for path in folder::paths(Path::new("../web"))? {
        // A new file is noticed because another one changes to import it. Watching the folder would
        // also rebuild the crate for each edit of a browser test.
        writeln!(io::stdout(), "cargo::rerun-if-changed=../web/{path}")?;
        let file = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/../web/", {path:?})"#);
        table += &format!("({path:?}, include_bytes!({file})),\n");
    }
    let out = PathBuf::from(std::env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?);
    std::fs::write(out.join("console_files.rs"), table + "]")
}
