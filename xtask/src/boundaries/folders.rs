//! The top-level folders are layers: a crate may depend only on crates in its own folder, or in the folders below it.

use crate::{
    run::{self, cargo},
    tally::Tally,
};
use serde_json::Value;
use std::path::Path;

/// The folders with crates, lowest first.
const LAYERS: [&str; 13] = [
    "cib",
    "scheduler",
    "protocol",
    "libs",
    "ocf-runner",
    "client",
    "stonithd",
    "crmd",
    "dlm",
    "agents",
    "systole",
    "xtask",
    "tests",
];

/// The folders of a crate and of one on which it depends.
type Import = (String, String);

pub(super) fn check(tally: &mut Tally) {
    let imports = imports().unwrap_or_default();
    let wrong = backward(&imports);
    for (from, to) in &wrong {
        println!("       {from} imports {to}");
    }
    let is_right = wrong.is_empty() && !imports.is_empty();
    tally.claim("no import runs back between top-level folders", is_right);
}

/// Returns the imports that lead to a higher layer, or between folders of which one is no layer.
fn backward(imports: &[Import]) -> Vec<&Import> {
    let height = |folder: &str| LAYERS.iter().position(|layer| *layer == folder);
    let is_right = |(from, to): &Import| {
        height(from)
            .zip(height(to))
            .is_some_and(|(from, to)| to <= from)
    };
    imports.iter().filter(|import| !is_right(import)).collect()
}

/// Returns `None` if cargo failed. What only the tests of a crate use does not count.
fn imports() -> Option<Vec<Import>> {
    let mut metadata = cargo(&["metadata", "--locked", "--no-deps", "--format-version=1"]);
    let metadata: Value = serde_json::from_str(&run::output(&mut metadata).ok()?).ok()?;
    let root = metadata["workspace_root"].as_str()?;
    let folder = |path: &Value| {
        let below = Path::new(path.as_str()?).strip_prefix(root).ok()?;
        Some(below.iter().next()?.to_str()?.to_owned())
    };
    let mut imports = Vec::new();
    for package in metadata["packages"].as_array()? {
        let from = folder(&package["manifest_path"])?;
        let all = package["dependencies"].as_array()?.iter();
        let own = all
            .filter(|it| it["kind"] != "dev")
            .filter_map(|it| folder(&it["path"]));
        imports.extend(own.map(|to| (from.clone(), to)));
    }
    Some(imports)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_from_above_or_from_an_unknown_folder_is_found() {
        let mut imports = imports().unwrap();
        assert!(imports.contains(&("crmd".to_owned(), "protocol".to_owned())));
        assert_eq!(backward(&imports), Vec::<&Import>::new());
        for (from, to) in [("libs", "crmd"), ("agents", "systole"), ("new", "cib")] {
            imports.push((from.to_owned(), to.to_owned()));
        }
        assert_eq!(backward(&imports).len(), 3);
    }
}
