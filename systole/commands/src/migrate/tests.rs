//! Converts whole installations, and checks the result and the report.

mod of_corosync;
mod of_heartbeat;
mod of_keepalived;

use super::*;
use installation::{CIBS, COROSYNC};
use std::{fs, path::Path};

const HA_CF: &str = "etc/ha.d/ha.cf";
const HARESOURCES: &str = "etc/ha.d/haresources";

/// A migration with its summary.
struct Done {
    migration: Migration,
    summary: String,
}

fn migrated(files: &[(&str, impl AsRef<[u8]>)]) -> Done {
    let root = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let file = root.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, content).unwrap();
    }
    Done::of(installation::read(root.path()).unwrap(), root.path())
}

impl Done {
    fn of(old: Installation, root: &Path) -> Self {
        let migration = Migration::of(old, &|_| Vec::new(), 1_800_000_000);
        let summary = summary::lines(&migration, Path::new("new.xml")).join("\n");
        let summary = summary.replace(&root.display().to_string(), "");
        Self { migration, summary }
    }

    /// Asserts that the check has passed, and that the summary has these parts.
    #[track_caller]
    fn passes(&self, parts: &[&str]) -> &Self {
        assert!(self.migration.has_passed(), "{}", self.summary);
        for part in parts {
            assert!(self.summary.contains(part), "{part}:\n{}", self.summary);
        }
        self
    }

    /// Asserts that the check has failed for this reason, and that nobody is told to stop anything.
    #[track_caller]
    fn fails(&self, reason: &str) {
        self.tells(Fate::Wrong, &[reason]);
        self.hides(&["heartbeat stop", "systemctl stop", "systemctl disable"]);
    }

    #[track_caller]
    fn tells(&self, fate: Fate, parts: &[&str]) -> &Self {
        let lines = self.migration.report.lines(fate).join("\n");
        for part in parts {
            assert!(lines.contains(part), "{fate:?} {part}:\n{}", self.summary);
        }
        self
    }

    #[track_caller]
    fn hides(&self, parts: &[&str]) -> &Self {
        for part in parts {
            assert!(!self.summary.contains(part), "{part}:\n{}", self.summary);
        }
        self
    }

    /// The value of the first pair with this name.
    fn value(&self, name: &str) -> Option<&str> {
        let mut all = self.migration.document.descendants();
        all.find(|e| e.attr("name") == Some(name))?.attr("value")
    }

    /// The type and the parameters of each primitive.
    fn agents(&self) -> Vec<String> {
        let shown = |primitive: &Element| {
            let sets = primitive.children_named("instance_attributes");
            let pairs = sets.flat_map(Element::children);
            let pairs =
                pairs.map(|p| [p.attr("name").unwrap(), p.attr("value").unwrap()].join("="));
            let kind = primitive.attr("type").unwrap().to_owned();
            let words: Vec<String> = [kind].into_iter().chain(pairs).collect();
            words.join(" ")
        };
        let all = document::definitions(&self.migration.document);
        all.map(shown).collect()
    }

    fn members(&self) -> Vec<String> {
        self.migration.members.iter().map(Member::options).collect()
    }
}

#[test]
fn a_machine_without_another_cluster_says_so() {
    let root = tempfile::tempdir().unwrap();
    let failure = installation::read(root.path()).unwrap_err();
    assert_eq!(failure.code, exit::NO_INPUT);
    assert!(failure.text.contains("cib/cib.xml"), "{}", failure.text);
}

#[test]
fn only_strict_turns_a_failed_check_into_an_exit_code() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir_all(root.path().join("etc/ha.d")).unwrap();
    fs::write(root.path().join("etc/hosts"), "192.0.2.1 oak").unwrap();
    let (from, to) = (root.path().to_str().unwrap(), root.path().join("new.xml"));
    let run = |groups: &str, more: &[&str]| {
        fs::write(root.path().join(HARESOURCES), groups).unwrap();
        let words = ["migrate", "--from", from, "--write", to.to_str().unwrap()];
        let arguments = Arguments::parse_from(words.iter().chain(more));
        let mut output = Output::new("migrate", &[], &arguments.common.output);
        arguments.run(&mut output).unwrap()
    };
    assert_eq!(run("oak exim", &["--strict"]), exit::OK);
    assert_eq!(run("oak exim LVM", &["--strict"]), exit::CONFIG);
    assert_eq!(run("oak exim LVM", &[]), exit::OK);
}
