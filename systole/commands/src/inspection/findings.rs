//! Compares the inventories of nodes, and puts what it finds into words.

use super::inventory::{Inventory, Item, Kind, Remark};
use crate::report::Report;
use serde::Serialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of files that are named for one folder.
const NAMES: usize = 5;

/// Something that will or may go wrong, and what to do about it.
#[derive(Debug, Serialize)]
pub(crate) struct Finding {
    /// A resource cannot work like this. Otherwise it is a warning.
    pub(crate) fails: bool,
    /// The nodes that lack something, or differ from most others.
    pub(crate) nodes: Vec<String>,
    pub(crate) what: String,
    pub(crate) next: String,
}

impl Finding {
    pub(crate) fn warning(what: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            fails: false,
            nodes: Vec::new(),
            what: what.into(),
            next: next.into(),
        }
    }

    pub(crate) fn failure(what: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            fails: true,
            ..Self::warning(what, next)
        }
    }

    /// Prints it for people.
    pub(crate) fn tell(&self, report: &Report) {
        let weight = if self.fails { "Problem" } else { "Warning" };
        report.line(&format!("{weight}: {}\n   -> {}", self.what, self.next));
    }

    /// Reports all findings of a command, to people or to programs.
    pub(crate) fn tell_all(findings: &[Self], report: &mut Report) {
        report.set("findings", json!(findings));
        findings.iter().for_each(|finding| finding.tell(report));
    }
}

/// One thing as each node that needs it has found it.
type Seen<'i> = Vec<(&'i str, &'i Item)>;

/// Returns everything that is missing, different or wrong; the worst first.
pub(crate) fn of(inventories: &BTreeMap<String, Inventory>) -> Vec<Finding> {
    let mut items: BTreeMap<(Kind, &str), Seen> = BTreeMap::new();
    let mut remarks: BTreeMap<&Remark, Vec<String>> = BTreeMap::new();
    for (node, inventory) in inventories {
        for item in &inventory.items {
            // The copies of a database replace each other even if each node has its own path for it.
            let owner = item
                .resources
                .first()
                .filter(|_| item.kind == Kind::Database);
            let seen = items
                .entry((item.kind, owner.unwrap_or(&item.name)))
                .or_default();
            seen.push((node, item));
        }
        for remark in &inventory.remarks {
            remarks.entry(remark).or_default().push(node.clone());
        }
    }
    let of_items = items.values().flat_map(|s| [missing(s), different(s)]);
    let mut found: Vec<Finding> = of_items.flatten().collect();
    found.extend(remarks.into_iter().map(|(remark, nodes)| Finding {
        fails: remark.fails,
        what: format!("On {}: {}.", nodes.join(", "), remark.what),
        next: remark.next.clone(),
        nodes,
    }));
    found.sort_by_key(|finding| !finding.fails);
    found
}

pub(super) fn failed(node: &str, reason: &str) -> Finding {
    let what = format!("{node} was not checked: {reason}.");
    Finding {
        nodes: vec![node.to_owned()],
        ..Finding::failure(what, "see whether the node is well: systole status")
    }
}

pub(super) fn unchecked(node: &str, is_online: bool) -> Finding {
    let (why, next) = match is_online {
        true => (
            "did not answer",
            "see whether the cluster is busy: systole status",
        ),
        false => ("is offline", "when it is back: systole compare"),
    };
    Finding {
        fails: is_online,
        nodes: vec![node.to_owned()],
        ..Finding::warning(format!("{node} {why}, so it was not checked."), next)
    }
}

/// Objects to a new resource that would replace data which nobody has seen.
pub(super) fn unseen_data(node: &str, resource: &str, has_answered: bool) -> Finding {
    let next = match has_answered {
        true => format!("upgrade {node}, or compare its data yourself and use --force"),
        false => format!("bring {node} back first, or use --force if it has no data that you need"),
    };
    let what = format!(
        "The data of {resource} was not checked on every node: {node} may have a newer copy or other data, which would be replaced."
    );
    Finding {
        nodes: vec![node.to_owned()],
        ..Finding::failure(what, next)
    }
}

fn missing(seen: &Seen) -> Option<Finding> {
    let without: Seen = seen
        .iter()
        .filter(|(_, i)| i.state.is_none())
        .copied()
        .collect();
    let (_, item) = without.first()?;
    let fails = without.iter().any(|(_, item)| item.required);
    let example = seen.iter().find(|(_, item)| item.state.is_some());
    let next = match (item.kind, example) {
        (_, None) if !fails => return None,
        (Kind::Agent | Kind::Unit | Kind::Program, _) => "install it there".to_owned(),
        (Kind::Storage, _) => "attach the same storage to every node".to_owned(),
        (_, Some((node, _))) => format!("copy it from {node}"),
        (_, None) => "create it on one node, and copy it to the others".to_owned(),
    };
    let nodes = names(&without);
    let what = format!(
        "{} is missing on {}: {} {} there.",
        item.title(),
        nodes.join(", "),
        item.users(),
        if fails { "cannot start" } else { "may fail" }
    );
    Some(Finding {
        fails,
        nodes,
        what,
        next,
    })
}

fn different(seen: &Seen) -> Option<Finding> {
    let mut by_state: BTreeMap<&str, Seen> = BTreeMap::new();
    for &(node, item) in seen {
        if let Some(state) = &item.state {
            by_state.entry(state).or_default().push((node, item));
        }
    }
    let mut groups: Vec<Seen> = by_state.into_values().collect();
    groups.sort_by_key(|group| (usize::MAX - group.len(), names(group)));
    let [most, second, ..] = groups.as_slice() else {
        return None;
    };
    let (_, item) = most.first()?;
    // Without a majority, any of them may be the wrong one.
    let odd = groups.iter().skip(usize::from(most.len() > second.len()));
    let sides: Vec<String> = groups.iter().map(side).collect();
    let (effect, next) = match item.kind {
        Kind::Database => (
            "cannot replicate without replacing data",
            "keep one, and replace the others with copies of it",
        ),
        Kind::Storage if item.required => (
            "would not share one file system",
            "attach the same disk to every node, and name it by a path in /dev/disk/by-id; format nothing before that",
        ),
        Kind::Storage => (
            "would find other data after a failover",
            "attach the same storage to every node",
        ),
        Kind::Package => (
            "may behave differently after a failover",
            "install the same version on every node",
        ),
        _ => (
            "may behave differently after a failover",
            "make it the same on every node",
        ),
    };
    let what = format!(
        "{} differs between {}{}: {} {effect}.",
        item.title(),
        sides.join(" and "),
        different_parts(&groups),
        item.users()
    );
    Some(Finding {
        fails: item.kind == Kind::Database || item.kind == Kind::Storage && item.required,
        nodes: odd.flat_map(names).collect(),
        ..Finding::warning(what, next)
    })
}

fn names(seen: &Seen) -> Vec<String> {
    seen.iter().map(|(node, _)| (*node).to_owned()).collect()
}

/// Nodes that agree with each other.
fn side(group: &Seen) -> String {
    let nodes = names(group).join(", ");
    let package = group.first().filter(|(_, i)| i.kind == Kind::Package);
    match package.and_then(|(_, item)| item.state.as_ref()) {
        Some(version) => format!("{nodes} ({version})"),
        None => nodes,
    }
}

/// The files in which the versions of a folder differ.
fn different_parts(groups: &[Seen]) -> String {
    let versions = || groups.iter().flatten().map(|(_, item)| &item.parts);
    let differs =
        |(name, state): &(&String, &String)| versions().any(|v| v.get(*name) != Some(*state));
    let parts = versions().flatten().filter(differs);
    let parts: BTreeSet<&str> = parts.map(|(name, _)| name.as_str()).collect();
    let named: Vec<&str> = parts.iter().take(NAMES).copied().collect();
    match parts.len() - named.len() {
        _ if named.is_empty() => String::new(),
        0 => format!(" in {}", named.join(", ")),
        more => format!(" in {} and {more} more", named.join(", ")),
    }
}
