//! The listing of the public interface: `xtask/api/CRATE.txt` has a sorted line for each public item.
//!
//! A release freezes whatever is public. `audit` fails if the listing is out of date, so each addition appears in a diff. A new type
//! that could never grow is not listed unless its comment gives a reason.

mod exhaustive;

use crate::{
    run,
    rustdoc::{self, Items, Workspace},
    tally::Tally,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

/// The lines of each crate, by its name.
type Listing = BTreeMap<String, BTreeSet<String>>;

/// `api`: rewrites the listing from the sources, and shows what has changed.
pub fn rewrite(mut tally: Tally) -> Tally {
    tally.group("the listing of the public interface");
    let written = rustdoc::enter(&run::root()).and_then(|workspace| write(&workspace));
    tally.made("the listing", written);
    tally
}

/// Checks that the listing is that of the sources.
pub(crate) fn check(workspace: &Workspace, tally: &mut Tally) -> io::Result<()> {
    let listed = committed()?;
    let changes = differences(&listed, &of_sources(workspace, &listed)?);
    print!("{changes}");
    tally.claim(
        "xtask/api lists the public interface (if a change is meant: cargo xtask api)",
        changes.is_empty(),
    );
    Ok(())
}

fn write(workspace: &Workspace) -> io::Result<PathBuf> {
    let old = committed()?;
    let new = of_sources(workspace, &old)?;
    print!("{}", differences(&old, &new));
    let file = |name: &str| folder().join(format!("{name}.txt"));
    for name in old.keys().filter(|name| !new.contains_key(*name)) {
        fs::remove_file(file(name))?;
    }
    for (name, lines) in &new {
        let text: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
        fs::write(file(name), text)?;
    }
    Ok(folder())
}

fn folder() -> PathBuf {
    run::root().join("xtask/api")
}

fn committed() -> io::Result<Listing> {
    listing(&rustdoc::files_in(&folder(), "txt")?, |file| {
        Ok(fs::read_to_string(file)?
            .lines()
            .map(str::to_owned)
            .collect())
    })
}

/// Leaves out the implementations that the compiler, a derive or another crate adds. cargo-semver-checks sees if one goes missing.
///
/// Fails on the types that are not `listed` yet, and cannot grow.
fn of_sources(workspace: &Workspace, listed: &Listing) -> io::Result<Listing> {
    let known: BTreeSet<&String> = listed.values().flatten().collect();
    let mut frozen = Vec::new();
    let files = workspace.describe(Items::Public, "api/public")?.files;
    let lines = listing(&files, |file| {
        let interface = public_api::Builder::from_rustdoc_json(file)
            .omit_blanket_impls(true)
            .omit_auto_trait_impls(true)
            .omit_auto_derived_impls(true)
            .build()
            .map_err(|error| io::Error::other(format!("{}: {error}", file.display())))?;
        let described: serde_json::Value = serde_json::from_slice(&fs::read(file)?)?;
        let mut lines = BTreeSet::new();
        for item in interface.items() {
            let (line, id) = (item.to_string(), item.id().0.to_string());
            if !known.contains(&line) && exhaustive::lacks_reason(&line, &described["index"][id]) {
                frozen.push(line.clone());
            }
            lines.insert(line);
        }
        Ok(lines)
    })?;
    match frozen.is_empty() {
        true => Ok(lines),
        false => Err(io::Error::other(exhaustive::refusal(&frozen))),
    }
}

fn listing(
    files: &[PathBuf],
    mut lines: impl FnMut(&Path) -> io::Result<BTreeSet<String>>,
) -> io::Result<Listing> {
    let name = |file: &Path| file.file_stem().unwrap_or_default().display().to_string();
    files
        .iter()
        .map(|file| Ok((name(file), lines(file)?)))
        .collect()
}

/// Returns a line for each item that is gone or new.
fn differences(old: &Listing, new: &Listing) -> String {
    let only_in = |sign: char, one: &Listing, other: &Listing| -> String {
        let lines = one.iter().flat_map(|(name, lines)| {
            let known = other.get(name);
            let lacking = lines
                .iter()
                .filter(move |line| !known.is_some_and(|all| all.contains(*line)));
            lacking.map(move |line| format!("{sign} {name}: {line}\n"))
        });
        lines.collect()
    };
    only_in('-', old, new) + &only_in('+', new, old)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_item_and_a_new_crate_are_differences() {
        let of = |name: &str, lines: &[&str]| {
            let lines = lines.iter().map(|line| (*line).to_owned());
            (name.to_owned(), lines.collect())
        };
        let old = Listing::from([of("cib", &["pub fn a()", "pub fn b()"])]);
        let new = Listing::from([
            of("cib", &["pub fn a()", "pub fn b(u8)"]),
            of("sbd", &["pub mod sbd"]),
        ]);
        assert_eq!(differences(&old, &old), "");
        assert_eq!(
            differences(&old, &new),
            "- cib: pub fn b()\n+ cib: pub fn b(u8)\n+ sbd: pub mod sbd\n"
        );
    }
}
