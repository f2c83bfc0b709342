//! Who may request which task, and what the history says of it. It touches nothing.

use cib::{
    Element,
    acl::{self, Subject},
};
use proto::tasks::{RollingOrder, task::Kind};
use std::collections::BTreeSet;

/// The characters of a command in one line of the history, which cuts a line at 200.
const COMMAND_CHARACTERS: usize = 160;

/// Checks whether a user to whom the access control lists apply may request a task. Everybody else may.
///
/// # Errors
/// The reason why not.
pub(super) fn check(kind: &Kind, user: &Subject<'_>, document: &Element) -> Result<(), String> {
    let rule = match kind {
        Kind::Inventory(_) | Kind::Trial(_) if !sees_resources(user, document) => {
            "only those who may read all resources may check the nodes"
        }
        // The agents of new resources are run as root, with the caller's parameters.
        Kind::Inventory(asked)
            if !asked.additions.is_empty() && !adds_resources(user, document) =>
        {
            "only those who may add resources may try new ones on the nodes"
        }
        Kind::Directories(_) if !adds_resources(user, document) => {
            "only those who may add resources may try new ones on the nodes"
        }
        Kind::Inventory(_) | Kind::Directories(_) | Kind::Trial(_) => return Ok(()),
        Kind::Files(_) => {
            "only root and hacluster may read or change copied files while enable-acl is on"
        }
        Kind::Ready(_) | Kind::Begin(_) | Kind::Resume(_) | Kind::Cancel(_) | Kind::Stop(_) => {
            "only root and hacluster may control a rolling maintenance or stop nodes while enable-acl is on"
        }
    };
    Err(format!(
        "user {} is subject to access control lists: {rule}",
        user.user
    ))
}

/// Returns the lines for the history. A task that changes nothing has none, and so needs no quorum.
pub(super) fn history(kind: &Kind, nodes: &BTreeSet<String>) -> Vec<String> {
    let nodes = Vec::from_iter(nodes.iter().map(String::as_str)).join(", ");
    match kind {
        Kind::Inventory(_) | Kind::Directories(_) | Kind::Ready(_) | Kind::Trial(_) => Vec::new(),
        // The node that stores a new version writes that into the history itself.
        Kind::Files(_) => Vec::new(),
        Kind::Begin(order) => with_command(format!("rolling maintenance of {nodes}"), order),
        Kind::Resume(order) => {
            with_command("resumption of the rolling maintenance".to_owned(), order)
        }
        Kind::Cancel(_) => vec!["cancellation of the rolling maintenance".to_owned()],
        Kind::Stop(_) if nodes.is_empty() => Vec::new(),
        Kind::Stop(_) => vec![format!("stop of the cluster on {nodes}")],
    }
}

fn with_command(title: String, order: &RollingOrder) -> Vec<String> {
    let command = match cib::secrets::must_hide("command", &order.command) {
        true => "(hidden)",
        false => &order.command,
    };
    let characters: Vec<char> = command.chars().collect();
    let parts = characters
        .chunks(COMMAND_CHARACTERS)
        .enumerate()
        .map(|(at, part)| {
            let words = if at == 0 {
                "its command"
            } else {
                "its command, continued"
            };
            format!("{words}: {}", String::from_iter(part))
        });
    let reboots = if order.reboot { ", with reboots" } else { "" };
    std::iter::once(title + reboots).chain(parts).collect()
}

fn sees_resources(user: &Subject<'_>, document: &Element) -> bool {
    fn resources(document: &Element) -> Option<&Element> {
        document.child("configuration")?.child("resources")
    }
    acl::visible(document, user).is_some_and(|seen| resources(&seen) == resources(document))
}

fn adds_resources(user: &Subject<'_>, document: &Element) -> bool {
    let any = Element::new("primitive")
        .with_attr("id", "systole-any")
        .with_attr("type", "any");
    let mut new = document.clone();
    new.child_or_insert("configuration")
        .child_or_insert("resources")
        .push(any);
    acl::check_change(document, &new, user).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::tasks::{Inventory, Nothing};

    /// Whether a reader with this further permission may compare, try a new resource, resume and stop.
    fn rights(permission: &str) -> [bool; 4] {
        let document = Element::parse(&format!(
            r#"<cib epoch="1"><configuration><crm_config><cluster_property_set id="o">
            <nvpair id="o-acl" name="enable-acl" value="true"/></cluster_property_set></crm_config>
            <resources><primitive id="web" class="ocf" provider="x" type="y"/></resources>
            <acls><acl_role id="r"><acl_permission id="reads" kind="read" xpath="/cib"/><acl_permission id="p" {permission}/></acl_role>
            <acl_target id="eve"><role id="r"/></acl_target></acls></configuration></cib>"#
        ))
        .unwrap();
        let inventory = |additions: &str| {
            Kind::Inventory(Inventory {
                additions: additions.to_owned(),
            })
        };
        let eve = Subject {
            user: "eve",
            groups: &[],
        };
        [
            inventory(""),
            inventory("<configuration/>"),
            Kind::Resume(RollingOrder::default()),
            Kind::Stop(Nothing {}),
        ]
        .map(|kind| check(&kind, &eve, &document).is_ok())
    }

    #[test]
    fn a_task_gives_nobody_more_than_the_lists_do() {
        assert_eq!(rights(r#"kind="deny" reference="web""#), [false; 4]);
        assert_eq!(
            rights(r#"kind="write" xpath="//meta_attributes""#),
            [true, false, false, false]
        );
        assert_eq!(
            rights(r#"kind="write" xpath="//resources""#),
            [true, true, false, false]
        );
    }

    #[test]
    fn a_long_command_is_recorded_whole() {
        let order = RollingOrder {
            command: "é".repeat(500),
            ..RollingOrder::default()
        };
        let lines = history(&Kind::Begin(order), &["alpha".to_owned()].into());
        assert!(lines.iter().all(|line| line.chars().count() <= 200));
        assert_eq!(lines.concat().matches('é').count(), 500);
    }
}
