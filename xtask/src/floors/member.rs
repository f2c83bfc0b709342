//! The layers inside `member/` of crmd-core, and the size of the two types that most of its code can reach.
//!
//! Neither the exceptions nor the limits may grow. A new part gets a narrow view, and keeps its state to itself.

use super::{Sources, first_tree, without_comments};
use crate::tally::Tally;
use std::collections::{BTreeMap, BTreeSet};

/// The files and folders directly under `member/`, lowest first.
const LAYERS: [&str; 19] = [
    "identity",
    "findings",
    "outbox",
    "status",
    "log",
    "peers",
    "holds",
    "quorum",
    "fencing",
    "view_change",
    "cycle",
    "requests",
    "quarantine",
    "facts",
    "isolation",
    "reports",
    "steps",
    "compat",
    "fixture",
];

/// The imports that run upwards all the same. The array's type fixes their number.
const EXCEPTIONS: [(&str, &str); 5] = [
    // The replicated state holds what fencing has logged, in the types that fencing defines.
    ("log", "fencing"),
    // It holds the generations and the takeovers in the same way.
    ("log", "view_change"),
    // A hold that a node carries into another generation is delivered only with a quorum, and the quorum's rules wait for holds.
    ("holds", "quorum"),
    // The executor collects its finished operations in the forms that alerts and metrics define.
    ("cycle", "reports"),
    // The facts hold the state for a recovery without fencing, because the quorum depends on it.
    ("facts", "isolation"),
];

/// The most methods that each of these types may have. Lower a limit when its type has shrunk.
const MOST_METHODS: [(&str, usize); 2] = [("Facts", 120), ("Lead", 205)];

/// A path from the root of the crate.
type ItemPath = Vec<String>;

pub(super) fn check(sources: &Sources, tally: &mut Tally) {
    let listed = BTreeSet::from(EXCEPTIONS.map(|(from, to)| (from.to_owned(), to.to_owned())));
    let found = upward(sources);
    for (from, to) in found.difference(&listed) {
        println!("       member/{from} uses member/{to}, which is in a higher layer or in none");
    }
    for (from, to) in listed.difference(&found) {
        println!("       member/{from} no longer uses member/{to}: remove that exception");
    }
    tally.claim("crmd/core keeps the layers of member/", found == listed);
    for (name, most) in MOST_METHODS {
        let count = methods_of(name, sources);
        let claim = format!("{name} has {count} methods, of at most {most}");
        tally.claim(&claim, (1..=most).contains(&count));
    }
}

/// Returns each pair of layers of which the first imports from the second, although the second is not lower. Tests do not count.
fn upward(sources: &Sources) -> BTreeSet<(String, String)> {
    let height = |name: &str| LAYERS.iter().position(|layer| *layer == name);
    let names = short_names(sources);
    let mut found = BTreeSet::new();
    for (file, text) in sources.iter().filter(|(it, _)| !it.ends_with("tests.rs")) {
        let module = Vec::from_iter(file.trim_end_matches(".rs").split('/').map(str::to_owned));
        let Some(own) = layer_of(&module) else {
            continue;
        };
        for path in used_in(&module, text) {
            let path = resolved(path, &names);
            // `Local` holds every part, so only the layers above `facts` may use it.
            let other = layer_of(&path).map(|it| if it == "Local" { "isolation" } else { it });
            let is_lower = |other| height(other).zip(height(own)).is_some_and(|(a, b)| a <= b);
            if let Some(other) = other.filter(|other| !is_lower(other)) {
                found.insert((own.to_owned(), other.to_owned()));
            }
        }
    }
    found
}

fn layer_of(path: &[String]) -> Option<&str> {
    match path {
        [first, layer, ..] if first == "member" => Some(layer),
        _ => None,
    }
}

/// Returns the short paths that `lib.rs` and `member.rs` provide, each with the path that it stands for.
fn short_names(sources: &Sources) -> BTreeMap<ItemPath, ItemPath> {
    let mut names = BTreeMap::new();
    for (file, module) in [("lib.rs", vec![]), ("member.rs", vec!["member".to_owned()])] {
        let text = sources.get(file).map(|text| without_comments(text));
        for statement in text.unwrap_or_default().split("use ").skip(1) {
            let tree = statement.split(';').next().unwrap_or_default();
            for path in paths_of(tree) {
                let short = [&module[..], &path[path.len() - 1..]].concat();
                names.insert(short, [&module[..], &path[..]].concat());
            }
        }
    }
    names
}

fn resolved(mut path: ItemPath, names: &BTreeMap<ItemPath, ItemPath>) -> ItemPath {
    for length in [1, 2] {
        if let Some(long) = path.get(..length).and_then(|short| names.get(short)) {
            path = [&long[..], &path[length..]].concat();
        }
    }
    path
}

/// Returns what a module uses through `crate::` and `super::`.
fn used_in(module: &[String], text: &str) -> Vec<ItemPath> {
    let code = without_comments(text.split("\nmod tests {").next().unwrap_or(text));
    let starts = ["crate::", "super::"].map(|word| code.match_indices(word));
    let starts = starts.into_iter().flatten().map(|(at, _)| at);
    let mut used = Vec::new();
    for at in starts.filter(|at| !code[..*at].ends_with("::")) {
        let rest = &code[at..];
        let plain = rest.find(|c: char| !(c.is_alphanumeric() || "_:".contains(c)));
        let (plain, after) = rest.split_at(plain.unwrap_or(rest.len()));
        let braces = if plain.ends_with("::") {
            first_tree(after)
        } else {
            ""
        };
        for path in paths_of(&format!("{plain}{braces}")) {
            let ups = path.iter().take_while(|it| *it == "super").count();
            used.push(match ups {
                0 => path[1..].to_vec(),
                _ => [&module[..module.len().saturating_sub(ups)], &path[ups..]].concat(),
            });
        }
    }
    used
}

/// Returns every path in a tree of imports.
fn paths_of(tree: &str) -> Vec<ItemPath> {
    let (before, inside) = tree.split_once('{').unwrap_or((tree, ""));
    let words = before
        .split("::")
        .filter_map(|it| it.split_whitespace().next());
    let prefix = Vec::from_iter(words.filter(|it| *it != "self").map(str::to_owned));
    let Some(inside) = inside.trim_end().strip_suffix('}') else {
        return vec![prefix];
    };
    let branches = super::branches(inside).flat_map(paths_of);
    branches
        .map(|rest| [&prefix[..], &rest[..]].concat())
        .collect()
}

/// Counts the methods in the type's own `impl` blocks, as rustfmt lays those out.
fn methods_of(name: &str, sources: &Sources) -> usize {
    let (mut is_inside, mut count) = (false, 0);
    for line in sources.values().flat_map(|text| text.lines()) {
        if line.starts_with("impl") {
            let words = || line.split([' ', '<']);
            is_inside = words().any(|word| word == name) && !words().any(|word| word == "for");
        } else if line == "}" {
            is_inside = false;
        }
        let is_item =
            line.starts_with("    ") && !line.starts_with("     ") && !line.contains("//");
        count += usize::from(is_inside && is_item && line.contains(" fn "));
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run;

    fn real_sources_with(file: &str, text: &str) -> Sources {
        let mut sources = super::super::sources(&run::root().join("crmd/core/src"));
        sources.insert(file.to_owned(), text.to_owned());
        sources
    }

    #[test]
    fn an_import_from_a_higher_layer_is_found_however_it_is_written() {
        let before = upward(&real_sources_with("member/peers/new.rs", ""));
        for (text, layer) in [
            ("use crate::member::{Outbox, Facts};", "facts"),
            (
                "use crate::{ids::Now, executor::{self, Executor}};",
                "cycle",
            ),
            ("use super::super::fencing::policy::Policy;", "fencing"),
            ("fn f() { crate::member::quorum::chosen() }", "quorum"),
            ("use crate::member::Local;", "isolation"),
        ] {
            let after = upward(&real_sources_with("member/peers/new.rs", text));
            let expected = ("peers".to_owned(), layer.to_owned());
            assert_eq!(Vec::from_iter(&after - &before), [expected], "{text}");
        }
    }

    #[test]
    fn a_new_method_is_counted() {
        let count = |text| methods_of("Lead", &real_sources_with("lead/new.rs", text));
        let text = "impl Lead<'_> {\n    pub(crate) fn new(&self) {\n        fn inner() {}\n    }\n}\nimpl Other {\n    fn more() {}\n}";
        assert_eq!(count(text), count("") + 1);
    }
}
