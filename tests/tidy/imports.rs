//! Modules of one folder that import each other in a cycle. Nobody can read one of them alone.

use std::collections::{BTreeMap, BTreeSet};
use syn::visit::{self, Visit};
use syn::{ItemMod, ItemUse, UseTree};

/// A module as the names that lead to it from its crate's root.
type Module = Vec<String>;

/// The import cycles in the shipped code of all crates, one line each: the folder, then the
/// modules.
pub(crate) fn cycles(sources: &[(String, String)]) -> Vec<String> {
    let mut crates: BTreeMap<&str, BTreeMap<Module, &str>> = BTreeMap::new();
    for (path, source) in sources {
        let Some((name, file)) = path.split_once("/src/") else { continue };
        let mut module: Module = file
            .trim_end_matches(".rs")
            .trim_end_matches("/mod")
            .split('/')
            .map(str::to_owned)
            .collect();
        if module.iter().any(|part| part == "tests") {
            continue;
        }
        if matches!(file, "lib.rs" | "main.rs") {
            module.clear();
        }
        crates.entry(name).or_default().insert(module, source);
    }
    crates.iter().flat_map(|(name, modules)| cycles_in_crate(name, modules)).collect()
}

fn cycles_in_crate(name: &str, modules: &BTreeMap<Module, &str>) -> Vec<String> {
    // By folder: which of its modules import which.
    let mut folders: BTreeMap<&[String], BTreeMap<&str, BTreeSet<&str>>> = BTreeMap::new();
    for (module, source) in modules {
        for path in paths(source) {
            let Some(imported) = resolve(module, &path, modules) else { continue };
            let shared = module.iter().zip(imported).take_while(|(a, b)| a == b).count();
            if let (Some(from), Some(to)) = (module.get(shared), imported.get(shared)) {
                folders.entry(&module[..shared]).or_default().entry(from).or_default().insert(to);
            }
        }
    }
    let mut found = Vec::new();
    for (folder, imports) in &folders {
        let reached: BTreeMap<&str, BTreeSet<&str>> =
            imports.keys().map(|module| (*module, transitive_imports(module, imports))).collect();
        let both_ways = |a: &str, b: &str| {
            reached[a].contains(b) && reached.get(b).is_some_and(|from_b| from_b.contains(a))
        };
        let found_cycles: BTreeSet<Vec<&str>> = imports
            .keys()
            .map(|a| imports.keys().copied().filter(|b| both_ways(a, b)).collect())
            .filter(|cycle: &Vec<&str>| cycle.len() > 1)
            .collect();
        let place = [&[name.to_owned()], *folder].concat().join("/");
        found.extend(found_cycles.iter().map(|cycle| format!("{place}: {}", cycle.join(", "))));
    }
    found
}

/// All modules that one imports, directly or through others.
fn transitive_imports<'a>(
    from: &'a str,
    imports: &BTreeMap<&'a str, BTreeSet<&'a str>>,
) -> BTreeSet<&'a str> {
    let mut reached = BTreeSet::new();
    let mut next = vec![from];
    while let Some(module) = next.pop() {
        let imported = imports.get(module).into_iter().flatten();
        next.extend(imported.filter(|module| reached.insert(**module)));
    }
    reached
}

/// The module that a path leads into, as it is seen from another.
fn resolve<'a>(
    from: &Module,
    path: &[String],
    modules: &'a BTreeMap<Module, &str>,
) -> Option<&'a Module> {
    let ups = path.iter().take_while(|part| *part == "super").count();
    let (mut module, rest) = match path.first()?.as_str() {
        "crate" => (Vec::new(), &path[1..]),
        "self" => (from.clone(), &path[1..]),
        _ => (from[..from.len().checked_sub(ups)?].to_vec(), &path[ups..]),
    };
    for part in rest {
        module.push(part.clone());
        if !modules.contains_key(&module) {
            module.pop();
            break;
        }
    }
    modules.get_key_value(&module).map(|(module, _)| module)
}

/// Every path of a file that begins with `crate`, `super` or `self`, its tests left out.
fn paths(source: &str) -> Vec<Vec<String>> {
    let file = syn::parse_file(source).expect("the compiler has read it");
    let mut paths = Paths::default();
    paths.visit_file(&file);
    paths.0
}

#[derive(Default)]
struct Paths(Vec<Vec<String>>);

impl Paths {
    fn note(&mut self, path: Vec<String>) {
        if path.first().is_some_and(|first| matches!(first.as_str(), "crate" | "super" | "self")) {
            self.0.push(path);
        }
    }

    fn imports(&mut self, before: &[String], tree: &UseTree) {
        let with = |name: &syn::Ident| [before, &[name.to_string()]].concat();
        match tree {
            UseTree::Path(path) => self.imports(&with(&path.ident), &path.tree),
            UseTree::Name(name) => self.note(with(&name.ident)),
            UseTree::Rename(name) => self.note(with(&name.ident)),
            UseTree::Glob(_) => self.note(before.to_vec()),
            UseTree::Group(group) => group.items.iter().for_each(|tree| self.imports(before, tree)),
        }
    }
}

impl<'ast> Visit<'ast> for Paths {
    fn visit_item_use(&mut self, item: &'ast ItemUse) {
        self.imports(&[], &item.tree);
    }
    fn visit_path(&mut self, path: &'ast syn::Path) {
        self.note(path.segments.iter().map(|segment| segment.ident.to_string()).collect());
        visit::visit_path(self, path);
    }
    fn visit_item_mod(&mut self, item: &'ast ItemMod) {
        let for_tests = item.attrs.iter().any(|attribute| attribute.path().is_ident("cfg"));
        if !for_tests {
            visit::visit_item_mod(self, item);
        }
    }
}
