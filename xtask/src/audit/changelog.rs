//! Matches the findings of cargo-semver-checks with the changelog.

use std::collections::BTreeSet;

/// Returns the types and functions in which cargo-semver-checks has found an incompatible change.
pub(super) fn changed_items(output: &str) -> BTreeSet<&str> {
    let lists = output.split("Failed in:\n").skip(1);
    let lines = lists.flat_map(|list| list.lines().take_while(|line| !line.starts_with("--- ")));
    // Its messages about progress are indented further.
    let findings = lines.filter_map(|line| {
        line.strip_prefix("  ")
            .filter(|rest| !rest.starts_with(' '))
    });
    findings.map(item).collect()
}

/// Returns whether the newest section of the changelog has this name in code.
pub(super) fn names(changelog: &str, item: &str) -> bool {
    let newest = changelog.split("\n## ").nth(1).unwrap_or_default();
    newest
        .split('`')
        .skip(1)
        .step_by(2)
        .flat_map(identifiers)
        .any(|name| name == item)
}

/// Returns the first type in a finding, or else the end of its first path.
fn item(finding: &str) -> &str {
    let mut words = finding.split(' ').filter(|word| !word.contains('/'));
    let first_type = words
        .clone()
        .flat_map(identifiers)
        .find(|name| name.starts_with(char::is_uppercase));
    let function = || identifiers(words.find(|word| word.contains("::"))?).last();
    first_type.or_else(function).unwrap_or(finding)
}

fn identifiers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_')
        .filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_finding_has_an_item() {
        let output = "Failed in:\n  field NodeView.level in src/view.rs:1\n  variant Entry:New in src/entry.rs:2\n\n\
                      --- failure function_missing ---\nFailed in:\n  function cib::store::load, previously in file /Home/store.rs:3\n\
                      \n     Summary semver requires new major version\n";
        assert_eq!(changed_items(output), ["Entry", "NodeView", "load"].into());
    }

    #[test]
    fn only_code_in_the_newest_section_counts() {
        let changelog =
            "# Changelog\n\n## New\n### Rust\n`view::NodeView` and Input.\n\n## Old\n`Entry`\n";
        let named = ["NodeView", "Node", "Input", "Entry"].map(|item| names(changelog, item));
        assert_eq!(named, [true, false, false, false]);
    }
}
