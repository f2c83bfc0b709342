//! Checks two rules for the architecture of crmd-core. A module under `member/` must not import from a higher layer. And the types `Facts`
//! and `Lead`, which most of the crate can access, must not gain methods.
//!
//! Do not add exceptions or raise the limits. Instead, pass new code only the data that it needs (see `member/facts/views.rs`), and keep
//! its state in a type of its own.

use super::{Sources, first_tree, without_comments};
use crate::tally::Tally;
use std::collections::{BTreeMap, BTreeSet};

/// The modules directly under crmd-core's `member/`, from the lowest layer to the highest. A module may import only from those before it.
const MODULE_LAYERS_LOWEST_FIRST: [&str; 19] = [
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
    "lockspaces",
    "isolation",
    "reports",
    "steps",
    "fixture",
];

/// The imports that are allowed although they go from a lower layer to a higher one, as pairs of the importing and the imported module. The
/// array's length is part of its type, so nobody adds an exception unnoticed.
const ALLOWED_UPWARD_IMPORTS: [(&str, &str); 5] = [
    // The replicated state in `log` stores the fencing history, using types that the module `fencing` defines.
    ("log", "fencing"),
    // The replicated state in `log` also stores the generations and the takeovers, using types that the module `view_change` defines.
    ("log", "view_change"),
    // These two modules need each other: `holds` delivers a hold from an earlier generation only when there is a quorum, and the rules in
    // `quorum` wait for holds.
    ("holds", "quorum"),
    // The executor in `cycle` collects finished operations for alerts and metrics, using types that the module `reports` defines.
    ("cycle", "reports"),
    // `Facts` contains the state of a recovery without fencing, whose type the module `isolation` defines, because the quorum depends on that state.
    ("facts", "isolation"),
];

/// The maximum number of methods for each of these types of crmd-core. Lower a limit whenever its type loses methods.
const MAX_METHODS_PER_TYPE: [(&str, usize); 2] = [("Facts", 120), ("Lead", 205)];

/// The path of a Rust item from the root of its crate, as a list of segments such as `["member", "quorum", "chosen"]`.
type RustPathSegments = Vec<String>;

pub(super) fn check(sources: &Sources, tally: &mut Tally) {
    let listed =
        BTreeSet::from(ALLOWED_UPWARD_IMPORTS.map(|(from, to)| (from.to_owned(), to.to_owned())));
    let found = upward(sources);
    for (from, to) in found.difference(&listed) {
        println!("       member/{from} uses member/{to}, which is in a higher layer or in none");
    }
    for (from, to) in listed.difference(&found) {
        println!("       member/{from} no longer uses member/{to}: remove that exception");
    }
    tally.claim("crmd/core keeps the layers of member/", found == listed);
    for (name, most) in MAX_METHODS_PER_TYPE {
        let count = count_inherent_methods(name, sources);
        let claim = format!("{name} has {count} methods, of at most {most}");
        tally.claim(&claim, (1..=most).contains(&count));
    }
}

/// Returns the imports under `member/` that break the order of layers, as pairs of the importing and the imported module. A module that is
/// not listed as a layer breaks the order too. Test code is ignored.
fn upward(sources: &Sources) -> BTreeSet<(String, String)> {
    let height = |name: &str| {
        MODULE_LAYERS_LOWEST_FIRST
            .iter()
            .position(|layer| *layer == name)
    };
    let names = collect_import_aliases(sources);
    let mut found = BTreeSet::new();
    for (file, text) in sources.iter().filter(|(it, _)| !it.ends_with("tests.rs")) {
        let module = Vec::from_iter(file.trim_end_matches(".rs").split('/').map(str::to_owned));
        let Some(own) = layer_name_of_path(&module) else {
            continue;
        };
        for path in crate_paths_used_by_module(&module, text) {
            let path = resolved(path, &names);
            // The struct `Local` contains the state of all layers. It is treated as part of `isolation`, the layer just above `facts`, so
            // that `facts` and the layers below cannot import it.
            let other =
                layer_name_of_path(&path).map(|it| if it == "Local" { "isolation" } else { it });
            let is_lower = |other| height(other).zip(height(own)).is_some_and(|(a, b)| a <= b);
            if let Some(other) = other.filter(|other| !is_lower(other)) {
                found.insert((own.to_owned(), other.to_owned()));
            }
        }
    }
    found
}

fn layer_name_of_path(path: &[String]) -> Option<&str> {
    match path {
        [first, layer, ..] if first == "member" => Some(layer),
        _ => None,
    }
}

/// Returns the aliases that the `use` statements in `lib.rs` and `member.rs` create. Each key is the path of an alias, and its value is the
/// full path of the item.
fn collect_import_aliases(sources: &Sources) -> BTreeMap<RustPathSegments, RustPathSegments> {
    let mut names = BTreeMap::new();
    for (file, module) in [("lib.rs", vec![]), ("member.rs", vec!["member".to_owned()])] {
        let text = sources.get(file).map(|text| without_comments(text));
        for statement in text.unwrap_or_default().split("use ").skip(1) {
            let tree = statement.split(';').next().unwrap_or_default();
            for path in expand_use_tree(tree) {
                let short = [&module[..], &path[path.len() - 1..]].concat();
                names.insert(short, [&module[..], &path[..]].concat());
            }
        }
    }
    names
}

fn resolved(
    mut path: RustPathSegments,
    names: &BTreeMap<RustPathSegments, RustPathSegments>,
) -> RustPathSegments {
    for length in [1, 2] {
        if let Some(long) = path.get(..length).and_then(|short| names.get(short)) {
            path = [&long[..], &path[length..]].concat();
        }
    }
    path
}

/// Returns the items that the source `text` of `module` refers to through `crate::` or `super::`, as paths from the crate's root. Comments
/// and the test module are ignored.
fn crate_paths_used_by_module(module: &[String], text: &str) -> Vec<RustPathSegments> {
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
        for path in expand_use_tree(&format!("{plain}{braces}")) {
            let ups = path.iter().take_while(|it| *it == "super").count();
            used.push(match ups {
                0 => path[1..].to_vec(),
                _ => [&module[..module.len().saturating_sub(ups)], &path[ups..]].concat(),
            });
        }
    }
    used
}

/// Expands the tree of a `use` statement into its separate paths. For example, `a::{b, c::d}` gives `a::b` and `a::c::d`.
fn expand_use_tree(tree: &str) -> Vec<RustPathSegments> {
    let (before, inside) = tree.split_once('{').unwrap_or((tree, ""));
    let words = before
        .split("::")
        .filter_map(|it| it.split_whitespace().next());
    let prefix = Vec::from_iter(words.filter(|it| *it != "self").map(str::to_owned));
    let Some(inside) = inside.trim_end().strip_suffix('}') else {
        return vec![prefix];
    };
    let branches = super::branches(inside).flat_map(expand_use_tree);
    branches
        .map(|rest| [&prefix[..], &rest[..]].concat())
        .collect()
}

/// Counts the functions in the inherent `impl` blocks of the type `name`. Trait implementations do not count. The search is textual, and
/// relies on rustfmt's indentation.
fn count_inherent_methods(name: &str, sources: &Sources) -> usize {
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

    fn crmd_core_sources_with_extra_file(file: &str, text: &str) -> Sources {
        let mut sources = super::super::sources(&run::root().join("crmd/core/src"));
        sources.insert(file.to_owned(), text.to_owned());
        sources
    }

    #[test]
    fn an_import_from_a_higher_layer_is_found_however_it_is_written() {
        let before = upward(&crmd_core_sources_with_extra_file(
            "member/peers/new.rs",
            "",
        ));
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
            let after = upward(&crmd_core_sources_with_extra_file(
                "member/peers/new.rs",
                text,
            ));
            let expected = ("peers".to_owned(), layer.to_owned());
            assert_eq!(Vec::from_iter(&after - &before), [expected], "{text}");
        }
    }

    #[test]
    fn a_new_method_is_counted() {
        let count = |text| {
            count_inherent_methods(
                "Lead",
                &crmd_core_sources_with_extra_file("lead/new.rs", text),
            )
        };
        let text = "impl Lead<'_> {\n    pub(crate) fn new(&self) {\n        fn inner() {}\n    }\n}\nimpl Other {\n    fn more() {}\n}";
        assert_eq!(count(text), count("") + 1);
    }
}
