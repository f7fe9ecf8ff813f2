//! The house rules that a machine can check and the compiler does not: which crate may see which,
//! what may stand at the top, what may be named where, how long a file may be. Each failure lists
//! every place at once and says what to do instead.

mod browsers;
mod imports;
mod levels;
mod monitoring;

use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The crates that each crate may depend on: in shipped code, and also in tests. They point
/// inward; adding one is a design change.
const ALLOWED_DEPENDENCIES: &[(&str, &[&str], &[&str])] = &[
    ("fuzz", &[], &[]),
    ("proto", &[], &["fuzz", "samples"]),
    ("samples", &["proto"], &[]),
    ("workspace-hack", &["proto"], &[]),
    ("testkit", &["proto"], &[]),
    ("api", &["proto"], &["api", "fuzz"]),
    ("connectors", &["api", "domain", "files", "proto"], &["fuzz", "samples"]),
    ("membership", &["proto"], &["fuzz", "samples"]),
    ("ledger", &["membership", "proto"], &["fuzz", "samples"]),
    // Recorded rides are replayed with the driving times of their city.
    ("domain", &["proto"], &["roads", "samples"]),
    ("actors", &["domain", "ledger", "membership", "proto"], &["samples"]),
    ("forwarding", &["ledger", "membership", "proto"], &["api", "fuzz", "samples"]),
    (
        "http-server",
        &["actors", "api", "connectors", "domain", "files", "forwarding", "proto"],
        &["ledger"],
    ),
    (
        "emergency",
        &[
            "actors",
            "api",
            "connectors",
            "domain",
            "forwarding",
            "http-server",
            "ledger",
            "membership",
            "proto",
            "roads",
        ],
        &[],
    ),
    (
        "services",
        &[
            "actors",
            "api",
            "connectors",
            "domain",
            "emergency",
            "files",
            "forwarding",
            "http-server",
            "ledger",
            "membership",
            "proto",
            "roads",
        ],
        &["fuzz", "samples"],
    ),
    (
        "node",
        &[
            "actors",
            "api",
            "connectors",
            "domain",
            "emergency",
            "files",
            "forwarding",
            "http-server",
            "ledger",
            "membership",
            "proto",
            "roads",
            "services",
        ],
        &["fuzz", "samples", "testkit"],
    ),
    ("files", &[], &[]),
    ("roads", &["files", "proto"], &["fuzz"]),
    ("sim-harness", &["api", "domain", "proto", "roads", "samples"], &["forwarding"]),
    (
        "sim-processes",
        &["api", "proto", "roads", "sim-harness"],
        &["connectors", "forwarding", "http-server", "node", "services"],
    ),
    (
        "sim-cluster",
        &[
            "actors",
            "api",
            "connectors",
            "domain",
            "forwarding",
            "http-server",
            "ledger",
            "membership",
            "node",
            "proto",
            "samples",
            "services",
            "sim-harness",
        ],
        &["actors"],
    ),
    ("sim-matching", &["domain", "proto", "roads"], &[]),
    (
        "hansom",
        &[
            "actors",
            "api",
            "connectors",
            "domain",
            "files",
            "forwarding",
            "http-server",
            "ledger",
            "membership",
            "node",
            "proto",
            "roads",
            "services",
            "sim-harness",
            "sim-matching",
            "sim-processes",
        ],
        &["samples", "testkit"],
    ),
];

/// What the pure cores must not use, as packages and as words.
const IMPURE: &[&str] = &["tokio", "tarpc", "ractor", "sled", "fjall", "openraft", "tracing"];

/// The files and folders allowed in the repository's root. A new name needs a reason in
/// ARCHITECTURE.md.
const TOP_LEVEL_ENTRIES: &[&str] = &[
    ".cargo",
    ".ci",
    ".dockerignore",
    ".git-blame-ignore-revs",
    ".github",
    ".gitignore",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE",
    "README.md",
    "SECURITY.md",
    "actors",
    "api",
    "clients",
    "clippy.toml",
    "compose.yaml",
    "connectors",
    "deny.toml",
    "docs",
    "domain",
    "files",
    "ledger",
    "membership",
    "node",
    "packaging",
    "proto",
    "roads",
    "rust-toolchain.toml",
    "rustfmt.toml",
    "sim",
    "src",
    "tests",
    "web",
];

/// Words that only some files may contain in shipped code, and why.
const RESTRICTED_WORDS: &[(&str, &[&str], &str)] = &[
    ("bincode", &["proto/src/codec"], "bytes are made by proto::codec alone"),
    (
        "openraft",
        &[
            "ledger/src/replicated/raft/",
            "node/services/src/config/args.rs", // its log level
            "sim/cluster/src/world/trace.rs",   // the same
        ],
        "one folder knows the consensus library; go through `raft::replica`",
    ),
    (
        "axum::Json",
        &[
            "node/http-server/src/response.rs",
            "node/http-server/src/problem.rs",
            "node/tests/",
            "api/",
            "sim/",
        ],
        "take `http::response::Json`, which refuses a stored record without a view",
    ),
    (
        "Instant::now",
        &["node/forwarding/src/clock.rs", "api/examples/", "proto/samples/src/clock.rs"],
        "take a proto::units::Clock",
    ),
    ("SystemTime::now", &["node/forwarding/src/clock.rs"], "take a proto::units::Clock"),
];

/// Words that no source file may contain, and what to do instead.
const BANNED_WORDS: &[(&str, &str)] = &[
    ("FIXME", "mend it, or say in the module's `# Not done` what is missing and what follows"),
    ("TODO", "do it, or say in the module's `# Not done` what is missing and what follows"),
    ("#[ignore", "a test that does not run is not one; make it fast enough or make it a bench"),
    ("#[should_panic", "return the error and compare it"),
];

const LINES_MAX: usize = 1_000;
/// Files that are one table, and may have any length.
const TABLES: &[&str] = &["proto/src/code.rs", "proto/src/rpc/mod.rs"];
/// A reason that is shorter says nothing.
const REASON_CHARS_MIN: usize = 8;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Every text file of the repository with its path from the root, `/` between the parts. Left out
/// are build directories (cargo marks them with CACHEDIR.TAG), npm's, hidden ones, and this file.
fn files(endings: &[&str]) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut folders = vec![root().to_path_buf(), root().join(".ci"), root().join(".cargo")];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).unwrap() {
            let path: PathBuf = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            if path.is_dir() {
                let is_built = name == "node_modules" || path.join("CACHEDIR.TAG").exists();
                if !name.starts_with('.') && !is_built {
                    folders.push(path);
                }
                continue;
            }
            let short = path.strip_prefix(root()).unwrap().to_string_lossy().into_owned();
            if short != "tests/tidy/main.rs" && endings.iter().any(|ending| name.ends_with(ending))
            {
                found.push((short, std::fs::read_to_string(&path).unwrap()));
            }
        }
    }
    found.sort();
    found
}

/// Whether `line` contains `word` as a whole word.
fn contains_word(line: &str, word: &str) -> bool {
    let part_of_name = |c: char| c.is_alphanumeric() || c == '_';
    line.match_indices(word).any(|(at, _)| {
        let before = line[..at].chars().next_back();
        let after = line[at + word.len()..].chars().next();
        !before.is_some_and(part_of_name) && !after.is_some_and(part_of_name)
    })
}

/// The lines of a Rust file that are code and are shipped, with their numbers: neither comments
/// nor test modules, which stand at the end of a file or in one of their own.
fn shipped_code<'a>(path: &str, source: &'a str) -> Vec<(usize, &'a str)> {
    if path.split('/').any(|part| matches!(part, "tests" | "tests.rs")) {
        return Vec::new();
    }
    let lines: Vec<&str> = source.lines().collect();
    let opens_tests = |pair: &[&str]| pair[0] == "#[cfg(test)]" && pair[1].ends_with('{');
    let end = lines.windows(2).position(opens_tests).unwrap_or(lines.len());
    let numbered = lines.into_iter().take(end).enumerate().map(|(n, line)| (n + 1, line));
    numbered.filter(|(_, line)| !line.trim_start().starts_with("//")).collect()
}

/// The lines of one table of a manifest, with their numbers.
fn table<'a>(manifest: &'a str, header: &'a str) -> impl Iterator<Item = (usize, &'a str)> {
    let numbered = manifest.lines().enumerate().map(|(n, line)| (n + 1, line));
    numbered
        .skip_while(move |(_, line)| line.trim() != header)
        .skip(1)
        .take_while(|(_, line)| !line.starts_with('['))
        .filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#'))
}

/// The output of a cargo command in the root.
fn cargo(arguments: &[&str]) -> String {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo).args(arguments).current_dir(root()).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "cargo {arguments:?}: {stderr}");
    String::from_utf8(output.stdout).unwrap()
}

/// Our packages as cargo sees them.
fn packages() -> Vec<Value> {
    let metadata = cargo(&["metadata", "--no-deps", "--locked", "--format-version", "1"]);
    let mut metadata: Value = serde_json::from_str(&metadata).unwrap();
    serde_json::from_value(metadata["packages"].take()).unwrap()
}

fn text<'a>(value: &'a Value, field: &str) -> &'a str {
    value[field].as_str().unwrap_or_default()
}

fn fail_if_any(wrong: &[String], rule: &str) {
    assert!(wrong.is_empty(), "{rule}\n  {}\n", wrong.join("\n  "));
}

#[test]
fn crates_have_only_allowed_dependencies() {
    let packages = packages();
    let ours: BTreeSet<&str> = packages.iter().map(|package| text(package, "name")).collect();
    let known: BTreeSet<&str> = ALLOWED_DEPENDENCIES.iter().map(|(name, ..)| *name).collect();
    assert_eq!(
        ours, known,
        "a crate without its line in ALLOWED_DEPENDENCIES, or the other way round"
    );

    let mut wrong = Vec::new();
    for package in &packages {
        let name = text(package, "name");
        let (_, shipped, tested) =
            ALLOWED_DEPENDENCIES.iter().find(|(known, ..)| *known == name).unwrap();
        for dependency in package["dependencies"].as_array().unwrap() {
            let on = text(dependency, "name");
            let dev = text(dependency, "kind") == "dev";
            let for_tests = dev && (tested.contains(&on) || on == "workspace-hack");
            if ours.contains(on) && !shipped.contains(&on) && !for_tests {
                let tests = if dev { " in its tests" } else { "" };
                wrong.push(format!("{name} must not depend on {on}{tests}"));
            }
        }
    }
    fail_if_any(&wrong, "an arrow that the design does not have:");
}

#[test]
fn the_pure_cores_have_no_impure_dependency() {
    let arguments = "tree --locked -p domain -e normal --prefix none";
    let tree = cargo(&arguments.split(' ').collect::<Vec<_>>());
    assert!(tree.starts_with("domain "), "{tree}");
    let names = tree.lines().filter_map(|line| line.split(' ').next());
    let wrong: Vec<String> = names.filter(|n| IMPURE.contains(n)).map(str::to_owned).collect();
    fail_if_any(&wrong, "`domain` must not depend on:");
}

#[test]
fn the_pure_cores_name_nothing_impure() {
    let outside = ["std::fs", "std::net", "std::thread", "std::time"];
    let words: Vec<&str> = IMPURE.iter().copied().chain(outside).collect();
    let mut wrong = Vec::new();
    for (path, source) in files(&[".rs"]) {
        if !path.starts_with("domain/src/") {
            continue;
        }
        for (number, line) in shipped_code(&path, &source) {
            for word in words.iter().filter(|word| contains_word(line, word)) {
                wrong.push(format!("{path}:{number} names {word}"));
            }
        }
    }
    fail_if_any(&wrong, "a core is a function of (state, now, event); move it to actors/src:");
}

#[test]
fn every_crate_obeys_the_workspace_lints() {
    let mut wrong = Vec::new();
    for (path, manifest) in files(&["Cargo.toml"]) {
        let obeys = table(&manifest, "[lints]").any(|(_, line)| line.trim() == "workspace = true");
        // That crate has no code, and Cargo cannot both inherit lints and allow one of them.
        if !obeys && path != "tests/workspace-hack/Cargo.toml" {
            wrong.push(format!("{path} lacks `[lints] workspace = true`"));
        }
    }
    fail_if_any(&wrong, "lints are set once, in the workspace:");
}

#[test]
fn every_dependency_is_named_once_and_says_why() {
    let mut wrong = Vec::new();
    for (path, manifest) in files(&["Cargo.toml"]) {
        for (number, line) in table(&manifest, "[workspace.dependencies]") {
            let ours = line.contains("path = ");
            let above = manifest.lines().take(number - 1).collect::<Vec<_>>();
            let reason = above.iter().rev().map_while(|line| line.strip_prefix("# "));
            if !ours && reason.map(str::len).sum::<usize>() < REASON_CHARS_MIN {
                wrong.push(format!("{path}:{number} has no reason: {line}"));
            }
        }
        for header in ["[dependencies]", "[dev-dependencies]", "[build-dependencies]"] {
            for (number, line) in table(&manifest, header) {
                if !line.contains("workspace = true") {
                    wrong.push(format!("{path}:{number} must say `workspace = true`: {line}"));
                }
            }
        }
    }
    fail_if_any(&wrong, "a dependency is named once, in the root manifest, with its reason:");
}

#[test]
fn the_root_has_only_allowed_entries() {
    let listed = Command::new("git").arg("ls-files").current_dir(root()).output();
    let tracked = listed.ok().filter(|output| output.status.success() && !output.stdout.is_empty());
    let names: BTreeSet<String> = match tracked {
        Some(output) => String::from_utf8(output.stdout)
            .unwrap()
            .lines()
            .filter_map(|path| path.split('/').next().map(str::to_owned))
            .collect(),
        // No repository: what is there, but for build directories.
        None => std::fs::read_dir(root())
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .filter(|path| !path.ends_with(".git") && !path.join("CACHEDIR.TAG").exists())
            .map(|path| path.file_name().unwrap().to_string_lossy().into_owned())
            .collect(),
    };
    let wrong: Vec<String> =
        names.into_iter().filter(|n| !TOP_LEVEL_ENTRIES.contains(&n.as_str())).collect();
    fail_if_any(&wrong, "not among the names that may stand at the top:");
}

#[test]
fn no_file_exceeds_the_line_limit() {
    let mut lengths: Vec<(usize, String)> = files(&[".rs", ".js", ".mjs", ".css"])
        .into_iter()
        .map(|(path, text)| (text.lines().count(), path))
        .collect();
    lengths.sort_by(|a, b| b.cmp(a));
    let listed = |(lines, path): &(usize, String)| format!("{lines:5} {path}");
    let is_long =
        |(lines, path): &&(usize, String)| *lines > LINES_MAX && !TABLES.contains(&&**path);
    let wrong: Vec<_> = lengths.iter().filter(is_long).map(listed).collect();
    fail_if_any(&wrong, "files over 1,000 lines; split them by idea:");
}

/// A folder at the top of a crate is a feature or a part, whole with its `mod.rs`. Below it, a
/// module is `name.rs` beside `name/`, so that its file can be found by name.
#[test]
fn only_the_top_folders_of_a_crate_have_a_mod_rs() {
    let is_nested = |inner: &str| inner.matches('/').count() >= 2 && inner.ends_with("/mod.rs");
    let mut wrong: Vec<String> = files(&[".rs"]).into_iter().map(|(path, _)| path).collect();
    wrong.retain(|path| path.split_once("src/").is_some_and(|(_, inner)| is_nested(inner)));
    fail_if_any(&wrong, "name the file after its folder:");
}

#[test]
fn restricted_words_occur_only_in_their_files() {
    let mut wrong = Vec::new();
    for (path, source) in files(&[".rs"]) {
        for (number, line) in shipped_code(&path, &source) {
            for (word, homes, instead) in RESTRICTED_WORDS {
                if contains_word(line, word) && !homes.iter().any(|home| path.starts_with(home)) {
                    wrong.push(format!("{path}:{number} names {word}: {instead}"));
                }
            }
        }
    }
    fail_if_any(&wrong, "a word outside the one file that may say it:");
}

#[test]
fn no_state_belongs_to_the_process() {
    let mut wrong = Vec::new();
    for (path, source) in files(&[".rs"]) {
        // Clocks and randomness belong to the process, even if it runs several nodes.
        if path.starts_with("sim/cluster/") {
            continue;
        }
        for (number, line) in shipped_code(&path, &source) {
            let item =
                line.trim_start().trim_start_matches("pub(crate) ").trim_start_matches("pub ");
            // The binary has one allocator for all its nodes.
            let allocator = item.starts_with("static ALLOCATOR: mimalloc::");
            let is_task_local = source.contains(&format!("task_local! {{\n{line}"));
            if item.starts_with("static ") && !allocator && !is_task_local
                || item.starts_with("thread_local!")
            {
                wrong.push(format!("{path}:{number} {item}"));
            }
        }
    }
    fail_if_any(&wrong, "two nodes live in one process in the simulation; hand it in instead:");
}

#[test]
fn no_source_contains_a_banned_word() {
    let mut wrong = Vec::new();
    for (path, source) in files(&[".rs", ".toml", ".md", "run"]) {
        for (number, line) in source.lines().enumerate() {
            for (word, instead) in BANNED_WORDS.iter().filter(|(word, _)| line.contains(word)) {
                wrong.push(format!("{path}:{} says {word}: {instead}", number + 1));
            }
        }
    }
    fail_if_any(&wrong, "not on main:");
}

/// The headings of a Markdown document. A `#` in a block of code begins a comment instead.
fn headings(document: &str) -> impl Iterator<Item = &str> {
    let lines = document.split("```").step_by(2).flat_map(str::lines);
    lines.filter_map(|line| line.strip_prefix('#')?.trim_start_matches('#').strip_prefix(' '))
}

/// What follows the `#` in a link to a heading, as GitHub and GitLab derive it.
fn anchor(heading: &str) -> String {
    let dropped = |c: char| !c.is_alphanumeric() && !"-_ ".contains(c);
    heading.trim().to_lowercase().replace(dropped, "").replace(' ', "-")
}

/// The documents that a source file names, each as a path from the root with its anchor.
fn mentions(source: &str) -> impl Iterator<Item = &str> {
    let ends = |c: char| !c.is_alphanumeric() && !"/.-_#".contains(c);
    let paths =
        source.match_indices("docs/").filter_map(move |(at, _)| source[at..].split(ends).next());
    paths.map(|path| path.trim_end_matches('.')).filter(|path| path.contains(".md"))
}

/// Whether a link leads to a file, and to one of its headings if it names one.
fn resolves(file: &Path, wanted: &str) -> bool {
    if wanted.is_empty() || file.extension().is_none_or(|ending| ending != "md") {
        return file.exists();
    }
    let document = std::fs::read_to_string(file).unwrap_or_default();
    headings(&document).any(|heading| anchor(heading) == wanted)
}

#[test]
fn documents_link_to_files_that_exist() {
    let mut wrong = Vec::new();
    for (path, document) in files(&[".md"]) {
        let here = root().join(&path);
        let links = document.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains(':')) {
            let (file, wanted) = link.split_once('#').unwrap_or((link, ""));
            let file =
                if file.is_empty() { here.clone() } else { here.parent().unwrap().join(file) };
            if !resolves(&file, wanted) {
                wrong.push(format!("{path} links to {link}"));
            }
        }
    }
    let sources =
        [".rs", ".js", ".mjs", ".ts", ".json", ".toml", ".yml", ".yaml", ".service", "run"];
    for (path, source) in files(&sources) {
        for mention in mentions(&source) {
            let (file, wanted) = mention.split_once('#').unwrap_or((mention, ""));
            if !resolves(&root().join(file), wanted) {
                wrong.push(format!("{path} names {mention}"));
            }
        }
    }
    fail_if_any(&wrong, "a link to no file, or to no heading:");
}

#[test]
fn modules_of_one_folder_have_no_import_cycles() {
    fail_if_any(
        &imports::cycles(&files(&[".rs"])),
        "move what both need into a module of its own:",
    );
}

/// No formatter wraps comments: rustfmt's `wrap_comments` is unstable, and Prettier has no such
/// option.
#[test]
fn no_comment_is_wider_than_the_code() {
    let languages: [(&[&str], &[&str], usize); 3] = [
        (&[".rs"], &["//"], 100),
        (&[".js", ".mjs", ".css", "types.d.ts"], &["//", "/*", "* "], 110),
        (&[".toml", ".yml", ".yaml", "run", "build", "check"], &["#"], 100),
    ];
    let mut wrong = Vec::new();
    for (endings, markers, width) in languages {
        for (path, source) in files(endings) {
            for (line, number) in source.lines().zip(1..) {
                let is_comment = markers.iter().any(|it| line.trim_start().starts_with(it));
                let is_link_or_table = line.contains("://") || line.ends_with('|');
                if is_comment && !is_link_or_table && line.chars().count() > width {
                    wrong.push(format!("{path}:{number}"));
                }
            }
        }
    }
    fail_if_any(&wrong, "wrap these comments:");
}
