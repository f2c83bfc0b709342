//! Which crates may depend on which.

mod folders;

use crate::{
    run::{self, cargo},
    tally::Tally,
};
use std::collections::{BTreeMap, BTreeSet};

/// Crates that make decisions. They must be pure, so that a simulated run behaves like a real one.
const CORES: &[&str] = &[
    "cib",
    "scheduler",
    "protocol",
    "crmd-core",
    "dlm-core",
    "stonithd-core",
    "replication",
];
/// Crates that a core must not depend on.
const FOREIGN: &[&str] = &[
    "tokio", "tonic", "nix", "openraft", "redb", "rand", "tracing", "process", "proto",
];

/// Checks that forbidden dependencies do not exist. The same check is made where a dependency must exist, so that a misspelt name
/// cannot pass.
pub(crate) fn check(tally: &mut Tally) {
    folders::check(tally);
    let mut known = BTreeMap::new();
    let mut depends = |from: &'static str, on: &str| {
        let all = known.entry(from).or_insert_with(|| dependencies(from));
        all.as_ref().map(|all| all.contains(on))
    };
    for core in CORES {
        for foreign in FOREIGN {
            tally.claim(
                &format!("{core} does not depend on {foreign}"),
                depends(core, foreign) == Some(false),
            );
        }
    }
    for foreign in FOREIGN {
        tally.claim(
            &format!("crmd depends on {foreign}"),
            depends("crmd", foreign) == Some(true),
        );
    }
    for (from, to) in [
        ("process", "cib"),
        ("replication", "cib"),
        ("tools", "commands"),
        ("commands", "tools"),
        ("systole", "sim-shell"),
        ("systole", "turmoil"),
    ] {
        tally.claim(
            &format!("{from} does not depend on {to}"),
            depends(from, to) == Some(false),
        );
    }
    for (from, to) in [
        ("scheduler", "cib"),
        ("crmd-core", "scheduler"),
        ("crmd", "crmd-core"),
        ("crmd", "process"),
        ("sim-shell", "turmoil"),
    ] {
        tally.claim(
            &format!("{from} depends on {to}"),
            depends(from, to) == Some(true),
        );
    }
    for daemon in ["crmd", "crmd-core", "dlm", "stonithd"] {
        let users =
            ["systole", "tools", "commands", "lab", "ocf-agents"].map(|from| depends(from, daemon));
        tally.claim(
            &format!("only the executable depends on {daemon}"),
            users == [true, false, false, false, false].map(Some),
        );
    }
    for core in ["crmd-core", "stonithd-core"] {
        tally.claim(
            &format!("rules of {core} cannot be disabled in the executable that is tested"),
            is_breakable(&["--workspace"], core) == Some(false),
        );
        tally.claim(
            &format!("rules of {core} can be disabled for the simulators"),
            is_breakable(&["-p", "sim-shell", "--features", "breakages"], core) == Some(true),
        );
    }
}

/// Returns whether these arguments of cargo build a core whose rules can be disabled, or `None` if cargo failed.
fn is_breakable(selection: &[&str], core: &str) -> Option<bool> {
    let mut tree = cargo(&["tree", "--locked", "-e", "features", "--depth", "1"]);
    let tree = run::output(tree.args(selection).args(["-i", core])).ok()?;
    tree.contains(core).then(|| tree.contains("\"breakages\""))
}

/// Returns the crates on which a crate depends, directly or not, or `None` if cargo failed. What only its tests use does not count.
fn dependencies(of: &str) -> Option<BTreeSet<String>> {
    let mut tree = cargo(&["tree", "--locked", "-e", "normal", "--prefix", "none"]);
    let tree = run::output(tree.args(["-p", of])).ok()?;
    let names = tree.lines().filter_map(|line| line.split(' ').next());
    Some(names.map(str::to_owned).collect())
}
