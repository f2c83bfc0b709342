//! Reads the repository's source files, for what a compiled program does not know, such as its comments.
//!
//! The patterns rely on rustfmt's layout.

use regex_lite::Regex;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Files and folders that are not part of the product, besides those whose names end in `tests.rs`.
const NOT_SHIPPED: [&str; 7] = [
    "build.rs",
    "examples",
    "reference",
    "releases",
    "target",
    "tests",
    "xtask",
];

/// Resolves a path that is relative to the repository.
pub(super) fn path(relative: impl AsRef<Path>) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("..")
        .join(relative)
}

pub(super) fn read(file: impl AsRef<Path>) -> String {
    let file = path(file);
    fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// Returns the text of each of the product's Rust files below a folder, without its tests.
pub(super) fn below(folder: impl AsRef<Path>) -> Vec<String> {
    let mut entries: Vec<_> = fs::read_dir(path(folder))
        .unwrap()
        .map(Result::unwrap)
        .collect();
    entries.sort_by_key(fs::DirEntry::file_name);
    let mut texts = Vec::new();
    for entry in entries {
        let name = entry.file_name().display().to_string();
        if name.starts_with('.') || name.ends_with("tests.rs") || NOT_SHIPPED.contains(&&*name) {
            continue;
        }
        if entry.file_type().unwrap().is_dir() {
            texts.extend(below(entry.path()));
        } else if name.ends_with(".rs") {
            let mut text = read(entry.path());
            text.truncate(text.find("\nmod tests {").unwrap_or(text.len()));
            texts.push(text);
        }
    }
    texts
}

/// Returns the groups of every match.
pub(super) fn matches<'t, const N: usize>(pattern: &str, text: &'t str) -> Vec<[&'t str; N]> {
    let pattern = Regex::new(pattern).unwrap();
    pattern
        .captures_iter(text)
        .map(|found| found.extract().1)
        .collect()
}

/// Returns the doc comment of every item whose line begins with the pattern, and the pattern's two groups.
pub(super) fn documented<'t>(item: &str, text: &'t str) -> Vec<(String, &'t str, &'t str)> {
    let found = matches::<3>(
        &format!(r"((?: *///.*\n)+)(?: *#\[[^\]]*\]\n)* *{item}"),
        text,
    );
    let items = found.into_iter();
    items
        .map(|[comment, first, second]| (comment.replace("///", ""), first, second))
        .collect()
}
