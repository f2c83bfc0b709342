//! Configuration changes: the leader evaluates them, and the log carries them as patches.

use cib::{
    Element,
    acl::{self, Rejection},
    addresses::{self, Claim},
    edit::{self, EditError, Operation},
    patch,
};
use protocol::{
    ids::{NodeName, RaftId},
    request::{CibChange, Refusal, RefusalKind, User},
};
use std::collections::BTreeMap;

/// The configuration of a new cluster.
pub(crate) fn empty_configuration() -> Element {
    let sections = ["crm_config", "nodes", "resources", "constraints"];
    let configuration = sections
        .iter()
        .fold(Element::new("configuration"), |c, name| {
            c.with_child(Element::new(name))
        });
    Element::new("cib")
        .with_attr("crm_feature_set", crate::history::FEATURE_SET)
        .with_attr("validate-with", cib::upgrade::TARGET.to_string())
        .with_attr("epoch", "0")
        .with_attr("num_updates", "0")
        .with_attr("admin_epoch", "0")
        .with_child(configuration)
}

/// The digest by which members check that they hold the same configuration.
pub(crate) fn digest(cib: &Element) -> String {
    cib::digest::sha256(cib)
}

/// Applies a patch to the configuration.
///
/// # Errors
/// Describes why the patch is malformed or does not apply.
pub(crate) fn patched(cib: &Element, patch: &str) -> Result<Element, String> {
    let parsed = Element::parse(patch).map_err(|e| e.to_string())?;
    match is_whole(patch) {
        true => Ok(parsed),
        false => patch::apply(cib, &parsed).map_err(|e| e.to_string()),
    }
}

/// Whether an entry's patch is a whole document, which needs nothing of the one before.
pub(crate) fn is_whole(patch: &str) -> bool {
    patch.starts_with("<cib ")
}

/// The patch that turns `old` into `new`; `None` if they are equal.
pub(crate) fn patch(old: &Element, new: &Element) -> Option<String> {
    // The entry that carries the patch has a stronger digest.
    let style = patch::Style {
        digest: false,
        ..patch::Style::EXACT
    };
    patch::diff(old, new, style).map(|p| p.to_xml_compact())
}

/// Checks that the members will arrive at this digest when they apply the patch. If they did not, every one of them would be
/// quarantined, and again after each restart.
///
/// # Errors
/// They would not.
pub(crate) fn rehearse(cib: &Element, patch: &str, expected: &str) -> Result<(), Refusal> {
    let reason = match patched(cib, patch) {
        Ok(result) if digest(&result) == expected => return Ok(()),
        Ok(_) => "they would get another result".to_owned(),
        Err(reason) => reason,
    };
    Err(Refusal {
        kind: RefusalKind::Invalid,
        text: format!(
            "this change, or one made at the same moment, cannot be sent to the other nodes ({reason}); nothing was changed"
        ),
    })
}

/// Applies a change to a complete document and updates its version counters. `user`: one to whom access control lists may apply.
///
/// # Errors
/// If the change is refused.
fn applied_to(
    change: &CibChange,
    document: &Element,
    user: Option<&User>,
) -> Result<Element, Refusal> {
    let bound = user
        .filter(|user| acl::binds(document, &user.name))
        .map(User::subject);
    if let Some(subject) = &bound {
        acl::check_size(document, subject, change.xml.len()).map_err(denial)?;
    }
    let (section, xpath) = (change.section.as_deref(), change.xpath.as_deref());
    let operation = Operation::from_parts(
        &change.action,
        section,
        xpath,
        &change.xml,
        change.allow_create,
    )
    .map_err(refusal)?;
    let Some(subject) = bound else {
        return edit::apply(document, &operation).map_err(refusal);
    };
    acl::apply(document, &operation, &subject).map_err(|rejection| match rejection {
        Rejection::Edit(error) => refusal(error),
        Rejection::Denied(denied) => denial(denied),
    })
}

fn denial(denied: acl::Denied) -> Refusal {
    Refusal {
        kind: RefusalKind::Denied,
        text: denied.to_string(),
    }
}

/// Applies a requested change to the configuration.
///
/// # Errors
/// If the change is refused; the configuration stays as it is.
pub(crate) fn changed(
    cib: &Element,
    change: &CibChange,
    user: Option<&User>,
) -> Result<Element, Refusal> {
    let mut new = applied_to(change, cib, user)?;
    keep_tickets(cib, &mut new);
    if one_entry_for_each_node(cib).is_ok() {
        one_entry_for_each_node(&new)?;
    }
    ["have-quorum", "dc-uuid", "no-quorum-panic"]
        .iter()
        .for_each(|name| {
            new.remove_attr(name);
        });
    for name in SIGNATURE {
        match cib.attr(name) {
            Some(value) => new.set_attr(name, value),
            None => {
                new.remove_attr(name);
            }
        }
    }
    Ok(new)
}

/// Keeps every member listed under `<nodes>`, whatever a change does there: the resources of a node that is not listed
/// would be started elsewhere. `members` are names and the ids of new entries.
pub(crate) fn keep_members_listed<'a>(
    before: &Element,
    after: &mut Element,
    members: impl Iterator<Item = (&'a NodeName, RaftId)>,
) {
    for (name, id) in members {
        if is_listed_as(after, name, id) {
            continue;
        }
        let entry = listed(after, name).cloned();
        let mut entry = entry.unwrap_or_else(|| listed_again(before, after, name, id));
        entry.set_attr("uname", name);
        entry.remove_attr("type");
        if cib::remote::is_id(id) {
            entry = as_remote(entry, name);
        }
        let nodes = after
            .child_or_insert("configuration")
            .child_or_insert("nodes");
        nodes.retain_children(|n| n.id() != entry.id() && n.attr("uname") != Some(name));
        nodes.push(entry);
    }
}

/// The entry for a member that a change has dropped. It keeps its attributes: it may be in standby for a repair.
fn listed_again(before: &Element, after: &Element, name: &str, id: RaftId) -> Element {
    let old = listed(before, name);
    let mut entry = node_entry(
        after,
        name,
        old.and_then(Element::id).unwrap_or(&id.to_string()),
    );
    let sets = old.into_iter().flat_map(Element::children);
    sets.filter(|set| is_new_in(after, set))
        .for_each(|set| entry.push(set.clone()));
    entry
}

/// Whether nothing in a configuration has one of this element's ids.
fn is_new_in(cib: &Element, element: &Element) -> bool {
    let mut ids = std::iter::once(element)
        .chain(element.descendants())
        .filter_map(Element::id);
    ids.all(|id| cib.find_id(id).is_none())
}

/// A new entry under `<nodes>`. In a configuration written elsewhere, something else may have that id.
pub(crate) fn node_entry(cib: &Element, name: &str, id: &str) -> Element {
    let mut id = id.to_owned();
    while cib.find_id(&id).is_some() {
        id = format!("{id}-{name}");
    }
    Element::new("node")
        .with_attr("id", id)
        .with_attr("uname", name)
}

/// A node's entry under `<nodes>`; if there is none with exactly this name, one that differs in case.
pub(crate) fn listed<'a>(cib: &'a Element, name: &str) -> Option<&'a Element> {
    let nodes = cib.child("configuration")?.child("nodes")?;
    let find = |is: fn(&str, &str) -> bool| {
        nodes
            .children_named("node")
            .find(|n| n.attr("uname").is_some_and(|own| is(own, name)))
    };
    find(str::eq).or_else(|| find(str::eq_ignore_ascii_case))
}

/// Whether the member with this id is listed in such a way that the scheduler reads its status.
pub(crate) fn is_listed_as(cib: &Element, name: &str, id: RaftId) -> bool {
    listed(cib, name)
        .is_some_and(|n| n.attr("uname") == Some(name) && is_remote(n) == cib::remote::is_id(id))
}

/// Makes an entry that of a remote node, whose id is its name, like that of its connection.
pub(crate) fn as_remote(entry: Element, name: &str) -> Element {
    entry
        .with_attr("id", name)
        .with_attr("uname", name)
        .with_attr("type", "remote")
}

/// The digest of any text.
pub(crate) fn digest_of_text(text: &str) -> String {
    digest(&Element::new("text").with_text(text))
}

/// Whether an entry under `<nodes>` is that of a remote node.
pub(crate) fn is_remote(entry: &Element) -> bool {
    entry.attr("type") == Some("remote")
}

/// Refuses a change that would make a resource bring up a member's own address: that member would be cut off, and
/// fenced again and again. `owner` returns the member that an address belongs to.
pub(crate) fn leaves_members_their_addresses(
    before: &Element,
    after: &Element,
    owner: impl Fn(&Claim) -> Option<NodeName>,
) -> Result<(), Refusal> {
    for claim in addresses::claimed(after) {
        let is_same = |old: Claim| (old.resource, old.address) == (claim.resource, claim.address);
        let Some(node) = owner(&claim).filter(|_| !addresses::claimed(before).any(is_same)) else {
            continue;
        };
        return Err(Refusal {
            kind: RefusalKind::Invalid,
            text: format!(
                "{} is {node}'s own address: if {} managed it, {node} would be cut off; give one of them another address",
                claim.address, claim.resource
            ),
        });
    }
    Ok(())
}

/// The attributes that record who last changed the configuration, with what, where and when. A document cannot set them
/// itself.
const SIGNATURE: [&str; 4] = [
    "update-user",
    "update-client",
    "update-origin",
    "cib-last-written",
];

/// Records who made a change: `by` is `USER/TOOL`, `at` the node where it was requested.
pub(crate) fn sign(cib: &mut Element, by: &str, at: &str, now_s: i64) {
    let (user, client) = by.split_once('/').unwrap_or(("", by));
    let time = cib::dates::show_written(now_s);
    for (name, value) in SIGNATURE.into_iter().zip([user, client, at, &time]) {
        cib.set_attr(name, value);
    }
}

/// Refuses a second entry for the same node name under another id: it would be a node that never comes up. This happens
/// when someone applies a change that was written before the machine was replaced.
fn one_entry_for_each_node(cib: &Element) -> Result<(), Refusal> {
    let mut ids = BTreeMap::new();
    let nodes = cib.child("configuration").and_then(|c| c.child("nodes"));
    for node in nodes.into_iter().flat_map(Element::children) {
        let (Some(name), Some(id)) = (node.attr("uname"), node.id()) else {
            continue;
        };
        if let Some(first) = ids.insert(name.to_ascii_lowercase(), id) {
            let text = format!(
                "<node id=\"{id}\">: {name} is already listed with the id {first}: use that id"
            );
            return Err(Refusal {
                kind: RefusalKind::Invalid,
                text,
            });
        }
    }
    Ok(())
}

/// Of the status section, only tickets are shared by all nodes. They stay in the document, even if a change replaces it
/// with one that has no status.
fn keep_tickets(old: &Element, new: &mut Element) {
    let tickets = |cib: &Element| {
        let mut tickets = cib.child("status")?.child("tickets")?.clone();
        // No schema checks the status.
        tickets.retain_children(|t| t.name() == "ticket_state" && t.is_empty());
        Some(tickets)
    };
    let kept = match new.child("status") {
        Some(_) => tickets(new),
        None => tickets(old),
    };
    new.retain_children(|c| c.name() != "status");
    if let Some(tickets) = kept.filter(|t| !t.is_empty()) {
        new.push(Element::new("status").with_child(tickets));
    }
}

fn refusal(error: EditError) -> Refusal {
    let kind = match &error {
        EditError::NotFound { .. } => RefusalKind::NotFound,
        EditError::Exists { .. } => RefusalKind::Exists,
        EditError::OldVersion { .. } | EditError::Patch(_) => RefusalKind::OldVersion,
        EditError::Xml(_) | EditError::TooDeep | EditError::Invalid(_) => RefusalKind::Invalid,
        _ => RefusalKind::Other,
    };
    Refusal {
        kind,
        text: error.to_string(),
    }
}

/// `(admin_epoch, epoch, num_updates)`.
pub(crate) fn version(cib: &Element) -> (u32, u32, u32) {
    let number = |name: &str| cib.attr(name).and_then(|v| v.parse().ok()).unwrap_or(0);
    (
        number("admin_epoch"),
        number("epoch"),
        number("num_updates"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(cib: &Element, change: &CibChange) -> Result<Element, Refusal> {
        super::changed(cib, change, None)
    }

    fn change(action: &str, section: &str, xml: &str) -> CibChange {
        CibChange {
            action: action.into(),
            section: Some(section.into()),
            xpath: None,
            xml: xml.into(),
            allow_create: false,
            origin: "test".into(),
        }
    }

    #[test]
    fn a_node_is_listed_once() {
        let old = empty_configuration();
        let new = changed(
            &old,
            &change("create", "nodes", r#"<node id="5" uname="n2"/>"#),
        )
        .unwrap();
        let stale = CibChange {
            allow_create: true,
            ..change("modify", "nodes", r#"<node id="4" uname="n2"/>"#)
        };
        let refusal = changed(&new, &stale).unwrap_err();
        assert!(refusal.text.contains("with the id 5"), "{}", refusal.text);

        // A document that already violated this rule can still be changed, not least to repair it.
        let twice = applied_to(&stale, &new, None).unwrap();
        let set = r#"<cluster_property_set id="s"/>"#;
        assert!(changed(&twice, &change("create", "crm_config", set)).is_ok());
    }

    #[test]
    fn a_change_becomes_a_patch_that_gives_the_same_digest() {
        let old = empty_configuration();
        let xml = r#"<nvpair id="p" name="stonith-enabled" value="false"/>"#;
        let set = format!(r#"<cluster_property_set id="s">{xml}</cluster_property_set>"#);
        let new = changed(&old, &change("create", "crm_config", &set)).unwrap();
        assert_eq!(version(&new), (0, 1, 0));
        let text = patch(&old, &new).unwrap();
        let again = patched(&old, &text).unwrap();
        assert_eq!(digest(&again), digest(&new));
        assert!(patch(&new, &new).is_none());
        assert!(patched(&new, &text).is_err(), "it fits only once");
    }

    #[test]
    fn what_the_members_could_not_read_is_refused() {
        let old = empty_configuration();
        let opening: String = (0..254).map(|n| format!(r#"<rule id="r{n}">"#)).collect();
        let deep = format!(
            r#"<rsc_location id="l">{opening}{}</rsc_location>"#,
            "</rule>".repeat(254)
        );
        let refusal = changed(&old, &change("create", "constraints", &deep)).unwrap_err();
        assert!(refusal.text.contains("nested"), "{}", refusal.text);

        // Whatever else may get past the checks.
        let new = old.clone().with_child(Element::parse(&deep).unwrap());
        assert!(rehearse(&old, &patch(&old, &new).unwrap(), &digest(&new)).is_err());
    }

    #[test]
    fn tickets_stay_and_nothing_else_of_a_status() {
        let old = empty_configuration();
        let status = r#"<tickets><ticket_state id="t" granted="true"/></tickets>"#;
        let mut set = change("modify", "status", status);
        set.allow_create = true;
        let with = changed(&old, &set).unwrap();
        let granted = |cib: &Element| {
            let ticket = cib.find_id("t");
            ticket.and_then(|t| t.attr("granted")).map(str::to_owned)
        };
        assert_eq!(granted(&with).as_deref(), Some("true"));
        let again = patched(&old, &patch(&old, &with).unwrap()).unwrap();
        assert_eq!(digest(&again), digest(&with));
        let mut node = change("modify", "status", r#"<node_state id="1" uname="a"/>"#);
        node.allow_create = true;
        let after = changed(&with, &node).unwrap();
        assert!(after.find_id("1").is_none());
        assert_eq!(granted(&after).as_deref(), Some("true"));
        let ghost =
            r#"<tickets><rsc_location id="l"><primitive id="ghost"/></rsc_location></tickets>"#;
        let haunted = changed(&after, &change("modify", "status", ghost)).unwrap();
        assert!(haunted.find_id("ghost").is_none());
        let gone = change("delete", "status", r#"<ticket_state id="t"/>"#);
        assert_eq!(granted(&changed(&after, &gone).unwrap()), None);
    }

    #[test]
    fn who_changes_something_is_named() {
        let old = empty_configuration();
        let set = r#"<cluster_property_set id="s"/>"#;
        let mut new = changed(&old, &change("create", "crm_config", set)).unwrap();
        sign(&mut new, "root/crm_attribute", "b", 1_800_000_000);
        let says = |cib: &Element| SIGNATURE.map(|n| cib.attr(n).unwrap_or_default().to_owned());
        let wanted = ["root", "crm_attribute", "b", "Fri Jan 15 08:00:00 2027"];
        assert_eq!(says(&new), wanted);
        let mut backup = old.clone();
        backup.set_attr("epoch", "9");
        backup.set_attr("update-user", "somebody");
        let whole = CibChange {
            action: "replace".to_owned(),
            section: None,
            ..change("", "", &backup.to_xml_compact())
        };
        assert_eq!(says(&changed(&new, &whole).unwrap()), wanted);
    }

    #[test]
    fn refusals_say_what_kind() {
        let old = empty_configuration();
        let kind = |c: CibChange| changed(&old, &c).unwrap_err().kind;
        assert_eq!(
            kind(change("modify", "resources", r#"<primitive id="x"/>"#)),
            RefusalKind::NotFound
        );
        assert_eq!(
            kind(change("create", "resources", "<primitive")),
            RefusalKind::Invalid
        );
    }
}
