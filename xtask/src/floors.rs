//! Floors: the folders of a crate are layers, and a file may import only from its own floor and those below it.
//!
//! The sources are evaluated as text: everything after `crate::`, or after enough `super::` to reach the root, in imports and in
//! paths. Comments are ignored.

mod member;

use crate::{run, tally::Tally};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

/// The files and folders directly under `src/`, lowest floor first.
const CRATES: &[(&str, &[&str])] = &[
    (
        "scheduler",
        &[
            "value", "model", "ledger", "read", "place", "act", "settle", "plan", "history",
            "memory", "run", "explain", "view", "simulate",
        ],
    ),
    (
        "crmd/core",
        &[
            "broken",
            "invariant",
            "interface",
            "stored",
            "member",
            "lead",
            "node",
        ],
    ),
];

/// Crates without named floors, whose modules must still not import each other in a circle.
const WITHOUT_CIRCLES: &[&str] = &[
    "crmd",
    "client",
    "systole/diagnosis",
    "systole/tools",
    "systole/commands",
    "systole/lab",
];

/// Source texts by their paths under `src/`.
type Sources = BTreeMap<String, String>;

/// Checks all crates that have floors.
pub(crate) fn check(tally: &mut Tally) {
    for (name, floors) in CRATES {
        let sources = sources(&run::root().join(name).join("src"));
        let wrong = upward(floors, &sources);
        for line in &wrong {
            println!("       {name}/src/{line}");
        }
        let is_right = wrong.is_empty() && !sources.is_empty();
        tally.claim(&format!("{name} imports only from floors below"), is_right);
    }
    member::check(&sources(&run::root().join("crmd/core/src")), tally);
    for name in WITHOUT_CIRCLES {
        let sources = sources(&run::root().join(name).join("src"));
        let wrong = in_circles(&sources);
        if !wrong.is_empty() {
            println!("       in or between circles: {}", wrong.join(", "));
        }
        let is_right = wrong.is_empty() && !sources.is_empty();
        tally.claim(&format!("{name} has no circular imports"), is_right);
    }
}

/// Returns the top-level modules that are left when those that import nothing, or that nothing imports, are taken away again and
/// again. Tests do not count.
fn in_circles(sources: &Sources) -> Vec<String> {
    let root = sources.get("lib.rs").map(|text| root_names(text));
    let root = root.unwrap_or_default();
    let mut imports: BTreeSet<(String, String)> = BTreeSet::new();
    for (path, text) in sources.iter().filter(|(p, _)| !p.ends_with("tests.rs")) {
        let module = path.trim_end_matches(".rs");
        let own = module.split('/').next().unwrap_or(module);
        let code = text.split("\nmod tests {").next().unwrap_or(text);
        let others = mentioned(&without_comments(code), module.split('/').count());
        let module_of = |name: String| root.get(&name).cloned().unwrap_or(name);
        let others = others
            .into_iter()
            .map(module_of)
            .filter(|other| other != own);
        imports.extend(others.map(|other| (own.to_owned(), other)));
    }
    loop {
        let (importing, imported): (BTreeSet<_>, BTreeSet<_>) = imports.iter().cloned().unzip();
        if importing == imported {
            return importing.into_iter().collect();
        }
        imports.retain(|(from, to)| imported.contains(from) && importing.contains(to));
    }
}

/// Returns all sources under a folder.
fn sources(folder: &Path) -> Sources {
    let mut out = Sources::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(next) = folders.pop() {
        let entries = fs::read_dir(next).into_iter().flatten().flatten();
        for path in entries.map(|entry| entry.path()) {
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|e| e == "rs")
                && let (Ok(name), Ok(text)) = (path.strip_prefix(folder), fs::read_to_string(&path))
            {
                out.insert(name.to_string_lossy().into_owned(), text);
            }
        }
    }
    out
}

/// Returns a line for each name that a file uses from a higher floor, and for each file that is on no floor.
fn upward(floors: &[&str], sources: &Sources) -> Vec<String> {
    let height = |name: &str| floors.iter().position(|floor| *floor == name);
    let root = sources.get("lib.rs").map(|text| root_names(text));
    let root = root.unwrap_or_default();
    let mut out = Vec::new();
    for (path, text) in sources.iter().filter(|(path, _)| *path != "lib.rs") {
        let module = path.trim_end_matches(".rs");
        let Some(own) = height(module.split('/').next().unwrap_or(module)) else {
            out.push(format!("{path} is not on any floor"));
            continue;
        };
        for name in mentioned(&without_comments(text), module.split('/').count()) {
            let floor = root.get(&name).unwrap_or(&name);
            // Names that only the crate's root has are above all floors.
            if height(floor).is_none_or(|other| other > own) {
                out.push(format!("{path} uses {name}, which is on a higher floor"));
            }
        }
    }
    out
}

fn without_comments(text: &str) -> String {
    let code = |line: &str| line.split("//").next().unwrap_or_default().to_owned();
    text.lines().map(code).collect::<Vec<_>>().join("\n")
}

/// Returns the names that the root of a crate imports from its floors (`use member::{state, …}`), with the floors.
fn root_names(text: &str) -> BTreeMap<String, String> {
    let text = without_comments(text);
    let mut out = BTreeMap::new();
    for tree in text.split("use ").skip(1) {
        let tree = tree.split(';').next().unwrap_or_default();
        for (first, last) in leaves(tree) {
            out.insert(last, first);
        }
    }
    out
}

/// Returns the names that a file uses from the root, which is `depth` modules above it.
fn mentioned(text: &str, depth: usize) -> Vec<String> {
    let mut out = Vec::new();
    for (at, _) in text.match_indices("crate::") {
        let tree = first_tree(&text[at + "crate::".len()..]);
        out.extend(leaves(tree).into_iter().map(|(first, _)| first));
    }
    let up = "super::".repeat(depth);
    for (at, _) in text.match_indices(&up) {
        let tree = first_tree(&text[at + up.len()..]);
        out.extend(leaves(tree).into_iter().map(|(first, _)| first));
    }
    out.retain(|name| !name.is_empty() && name != "super");
    out.sort();
    out.dedup();
    out
}

/// Returns a name, or everything in braces, at the beginning of the text.
fn first_tree(text: &str) -> &str {
    let mut depth = 0;
    let end = text.find(|c: char| {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
        depth == 0 && !(c.is_alphanumeric() || c == '_')
    });
    let end = end.unwrap_or(text.len());
    if text.starts_with('{') {
        &text[..(end + 1).min(text.len())]
    } else {
        &text[..end]
    }
}

/// Returns the first name of each path in a tree of imports, and the name under which it is imported.
fn leaves(tree: &str) -> Vec<(String, String)> {
    let tree = tree.trim();
    let (before, inside) = tree.split_once('{').unwrap_or((tree, ""));
    let before = before.trim_end().trim_end_matches("::");
    let first = before.split("::").next().unwrap_or_default().trim();
    if inside.is_empty() {
        let last = before.rsplit([' ', ':']).next().unwrap_or_default();
        return vec![(first.to_owned(), last.to_owned())];
    }
    let inside = inside.trim_end().strip_suffix('}').unwrap_or(inside);
    branches(inside)
        .flat_map(leaves)
        .map(|(own, last)| match first {
            "" => (own, last),
            first => (first.to_owned(), last),
        })
        .collect()
}

/// Splits the contents of a `use` group, such as `a, b::{c, d}`, at its top-level commas. Commas inside nested braces do not split it.
fn branches(inside: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0;
    let parts = inside.split(move |c: char| {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
        c == ',' && depth == 0
    });
    parts.filter(|part| !part.trim().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a crate with two floors that has this text in the lower one.
    fn wrong(low: &str) -> Vec<String> {
        let sources = [
            (
                "lib.rs",
                "mod high;\nmod low;\nuse high::{part, other::{Thing as Renamed}};\npub fn all() {}",
            ),
            ("high.rs", "use crate::{high::part, low::x};"),
            ("low/x.rs", low),
        ];
        let sources = sources.map(|(path, text)| (path.to_owned(), text.to_owned()));
        upward(&["low", "high"], &Sources::from(sources))
    }

    #[test]
    fn an_import_from_a_floor_above_is_found() {
        for low in [
            "use crate::high;",
            "use crate::high::part;",
            "use std::fs;\nuse crate::{\n    low::y,\n    high::{part, other},\n};",
            "use crate::{low::{y, z}, part};",
            "fn x() { crate::high::part() }",
            "use super::super::high::part;",
            // An alias, and a name of the crate itself.
            "use crate::Renamed;",
            "fn x() { crate::all() }",
        ] {
            assert_eq!(wrong(low).len(), 1, "{low}: {:?}", wrong(low));
        }
    }

    #[test]
    fn imports_from_below_and_comments_are_right() {
        for low in [
            "use crate::low::{y, z};",
            "use super::{high, y};",
            "// as crate::high does\nfn x() {}",
        ] {
            assert!(wrong(low).is_empty(), "{low}: {:?}", wrong(low));
        }
    }

    #[test]
    fn a_circle_in_the_real_sources_is_found() {
        let mut sources = sources(&run::root().join("crmd/src"));
        assert_eq!(in_circles(&sources), [""; 0]);
        let events = sources.entry("events.rs".to_owned()).or_default();
        events.push_str("use crate::calls::Calls;\n");
        assert_eq!(in_circles(&sources), ["calls", "events"]);
        sources.insert("events.rs".to_owned(), "use crate::Client;".to_owned());
        assert!(in_circles(&sources).contains(&"local_server".to_owned()));
    }

    #[test]
    fn one_import_too_many_in_the_real_sources_is_found() {
        for (name, floors) in CRATES {
            let mut sources = sources(&run::root().join(name).join("src"));
            let wrong = upward(floors, &sources);
            assert!(wrong.is_empty(), "{name}: {wrong:?}");
            let lowest = format!("{}.rs", floors[0]);
            let highest = floors[floors.len() - 1];
            let text = sources.entry(lowest).or_default();
            text.push_str(&format!("use crate::{highest}::anything;\n"));
            assert_eq!(upward(floors, &sources).len(), 1, "{name}");
        }
    }
}
