//! Gives the files that an agent creates for a server the SELinux labels that the confined server needs.
//!
//! A new file inherits the label of its directory. So a new copy beside the data directory, or a new directory in `/run`, would be closed
//! to the server. Without SELinux, a new file has no label, and these functions do nothing.

use rustix::fs::{XattrFlags, lgetxattr, lsetxattr};
use std::{path::Path, process::Command};

const ATTRIBUTE: &str = "security.selinux";

/// No label is longer, in bytes.
const LABEL_BYTES: usize = 4_096;

/// Prints the label that the policy specifies for a path. The path need not exist.
const LOOKUP: &str = "/usr/sbin/matchpathcon";

/// Gives a file or directory the label of the directory `model`. If `model` does not exist, the policy's label for `model` is used.
pub(crate) fn label_like(entry: &Path, model: &Path) {
    relabel(entry, || {
        let existing = model.canonicalize().ok();
        existing.map_or_else(|| label_in_policy(model), |model| label(&model))
    });
}

/// Gives a new directory the label that the policy specifies for its path.
pub(crate) fn label_by_policy(directory: &Path) {
    relabel(directory, || label_in_policy(directory));
}

/// A link is never followed. A failure is only logged, because the server may be unconfined and work with any label.
fn relabel(entry: &Path, wanted: impl FnOnce() -> Option<String>) {
    let change = label(entry).and_then(|present| wanted().filter(|wanted| *wanted != present));
    if let Some(wanted) = change
        && let Err(error) = lsetxattr(entry, ATTRIBUTE, wanted.as_bytes(), XattrFlags::empty())
    {
        let entry = entry.display();
        eprintln!("cannot give {entry} the SELinux label {wanted}: {error}");
    }
}

fn label(entry: &Path) -> Option<String> {
    let mut bytes = [0; LABEL_BYTES];
    let length = lgetxattr(entry, ATTRIBUTE, &mut bytes).ok()?;
    parse(bytes.get(..length)?)
}

fn label_in_policy(directory: &Path) -> Option<String> {
    let mut lookup = Command::new(LOOKUP);
    lookup.args(["-n", "-m", "dir", "--"]).arg(directory);
    parse(&lookup.output().ok()?.stdout)
}

/// For a path without a label in the policy, the lookup prints `<<none>>`.
fn parse(bytes: &[u8]) -> Option<String> {
    let text = str::from_utf8(bytes).ok()?.trim_end_matches(['\0', '\n']);
    text.contains(':').then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::fs::symlink};

    const PLAIN: &str = "system_u:object_r:var_t:s0";
    const DATABASE: &str = "system_u:object_r:postgresql_db_t:s0";

    #[test]
    fn a_new_copy_gets_the_label_of_the_data_but_a_links_target_does_not() {
        let top = tempfile::tempdir().unwrap();
        let at = |name: &str| top.path().join(name);
        for (name, its_label) in [("data", DATABASE), ("copy", PLAIN), ("other", PLAIN)] {
            fs::create_dir(at(name)).unwrap();
            let bytes = format!("{its_label}\0").into_bytes();
            if let Err(error) = lsetxattr(at(name), ATTRIBUTE, &bytes, XattrFlags::empty()) {
                return println!("skipped: labels cannot be set here: {error}");
            }
        }
        symlink(at("data"), at("link-to-data")).unwrap();
        symlink(at("other"), at("link-to-other")).unwrap();
        for name in ["copy", "link-to-other"] {
            label_like(&at(name), &at("link-to-data"));
        }
        assert_eq!(label(&at("copy")).as_deref(), Some(DATABASE));
        assert_eq!(label(&at("other")).as_deref(), Some(PLAIN));
    }

    #[test]
    fn the_policy_may_have_no_label_for_a_path() {
        assert_eq!(parse(b"<<none>>\n"), None);
        assert_eq!(parse(format!("{PLAIN}\n").as_bytes()).unwrap(), PLAIN);
    }
}
