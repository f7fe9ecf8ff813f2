//! The pages for phones run on iOS 15.4 and Chrome 105, so no file that they load may use a newer
//! feature. The console may.
//!
//! # Not done
//!
//! Only the features that are listed here are found.

use crate::{fail_if_any, files};
use std::collections::{BTreeMap, BTreeSet};

const FOLDER: &str = "web/";
/// The files that a browser loads without a link or an import.
const ENTRY_POINTS: [&str; 5] =
    ["drive/index.html", "pay/index.html", "ride/index.html", "track/index.html", "worker.js"];
/// How a newer feature is written, and what to do instead.
const TOO_NEW: &[(&[&str], &str)] = &[
    (&["AbortSignal.any", "AbortSignal.timeout"], "use `limited` of api.js"),
    (&[".roundRect("], "use `roundedBox` of palette.js"),
    (&[".toSpliced(", ".toSorted(", ".toReversed(", ".with("], "change a copy of the array"),
    (&["(?<=", "(?<!"], "use a capture group"),
    (&["color-mix("], "give the colour a variable in style.css"),
    (&["@media (width", "matchMedia('(width"], "use `min-width` or `max-width`"),
    (&["container-type"], "use the size of the viewport"),
];

/// Returns the files that a page links, or that a module imports. Paths start below [`FOLDER`].
fn loaded_by(path: &str, source: &str) -> Vec<String> {
    let linked = source.split('"').filter_map(|text| text.strip_prefix("BUILD/"));
    // Comments import only types.
    let code = source.lines().filter(|line| !line.trim_start().starts_with(['/', '*']));
    let imported = code
        .flat_map(|line| line.split('\''))
        .filter(|text| text.starts_with("./") || text.starts_with("../"))
        .map(|relative| resolve(path, relative));
    linked.map(str::to_owned).chain(imported).collect()
}

fn resolve(importer: &str, relative: &str) -> String {
    let mut parts: Vec<&str> = importer.split('/').collect();
    parts.pop();
    for part in relative.split('/') {
        if part == ".." {
            parts.pop();
        } else if part != "." {
            parts.push(part);
        }
    }
    parts.join("/")
}

/// Returns the numbers of the lines that open a block inside a style rule. Prettier has put each
/// brace at the end of a line.
fn nested_rules(css: &str) -> Vec<usize> {
    let mut open: Vec<&str> = Vec::new();
    let mut nested = Vec::new();
    for (number, line) in (1..).zip(css.lines().map(str::trim)) {
        if line.ends_with('{') {
            if open.iter().any(|block| !block.starts_with('@')) {
                nested.push(number);
            }
            open.push(line);
        } else if line == "}" {
            open.pop();
        }
    }
    nested
}

#[test]
fn pages_for_phones_use_nothing_newer_than_the_browser_baseline() {
    let sources: BTreeMap<_, _> = files(&[".html", ".js", ".css"]).into_iter().collect();
    let mut queue = ENTRY_POINTS.map(str::to_owned).to_vec();
    let mut seen = BTreeSet::new();
    let mut wrong = Vec::new();
    while let Some(path) = queue.pop() {
        let Some(source) = sources.get(&format!("{FOLDER}{path}")) else { continue };
        if !seen.insert(path.clone()) {
            continue;
        }
        queue.extend(loaded_by(&path, source));
        for (number, line) in (1_usize..).zip(source.lines()) {
            for (features, advice) in TOO_NEW {
                if let Some(feature) = features.iter().find(|feature| line.contains(**feature)) {
                    wrong.push(format!("{FOLDER}{path}:{number}: `{feature}`: {advice}"));
                }
            }
        }
        if path.rsplit('.').next() == Some("css") {
            for number in nested_rules(source) {
                wrong.push(format!("{FOLDER}{path}:{number}: nesting: write the whole selector"));
            }
        }
    }
    for path in ENTRY_POINTS.into_iter().chain(["labels.js", "session.css"]) {
        assert!(seen.contains(path), "the search through links and imports has missed {path}");
    }
    fail_if_any(&wrong, "the pages for phones must run on iOS 15.4 and Chrome 105:");
}
