//! Says in a few words what has changed in a configuration. Must never show a value that looks like a password.

use crate::{
    Element,
    patch::{self, Style},
    secrets,
};

/// The element that holds an option or a parameter.
const PAIR: &str = "nvpair";

/// The elements after which a change inside them is named.
const OWNERS: [&str; 7] = [
    "primitive",
    "group",
    "clone",
    "master",
    "bundle",
    "template",
    "node",
];

/// Returns the single changes between two documents. Those of a resource or node begin with its name: "web: target-role
/// Stopped". Only the first `most` changes are looked into; the others are named by their operation.
#[must_use]
pub fn changes(old: &Element, new: &Element, most: usize) -> Vec<String> {
    let patch = patch::diff(old, new, Style::UNVERSIONED);
    let changes = patch.iter().flat_map(|p| p.children_named("change"));
    let descriptions = changes
        .enumerate()
        .flat_map(|(at, change)| match at < most {
            true => described(change, old, new),
            false => vec![change.attr("operation").unwrap_or_default().to_owned()],
        });
    descriptions.collect()
}

/// Like [`changes`], with each value that is replaced or deleted: "web: port 81 (was 80)".
#[must_use]
pub fn changes_with_old_values(old: &Element, new: &Element) -> Vec<String> {
    let patch = patch::diff(old, new, Style::UNVERSIONED);
    let changes = patch.iter().flat_map(|p| p.children_named("change"));
    let descriptions = changes.flat_map(|change| {
        let mut values = old_values(change, old).unwrap_or_default().into_iter();
        described(change, old, new)
            .into_iter()
            .map(move |line| match values.next().flatten() {
                Some(value) if value.trim().is_empty() => format!("{line} (was empty)"),
                Some(value) => format!("{line} (was {value})"),
                None => line,
            })
    });
    descriptions.collect()
}

/// The values that a `<change>` replaces, one for each line that describes it.
fn old_values(change: &Element, old: &Element) -> Option<Vec<Option<String>>> {
    let (_, id) = steps(change.attr("path")?).pop()?;
    let element = find(old, &id?).filter(|_| change.attr("operation") != Some("move"))?;
    let shown =
        |name: &str, value: &str| (!secrets::must_hide(name, value)).then(|| value.to_owned());
    let attributes = change
        .children_named("change-list")
        .flat_map(Element::children);
    let mut changed = attributes.filter_map(|attribute| attribute.attr("name"));
    if element.name() != PAIR {
        return Some(
            changed
                .map(|name| shown(name, element.attr(name)?))
                .collect(),
        );
    }
    Some(vec![match changed.any(|attribute| attribute == "name") {
        true => Some(pair(element)),
        false => shown(element.attr("name")?, element.attr("value")?),
    }])
}

/// Describes a new value, or a deletion: "port 80".
#[must_use]
pub fn setting(name: &str, value: Option<&str>) -> String {
    match value {
        None => format!("{name} deleted"),
        Some(value) if value.trim().is_empty() => format!("{name} (empty)"),
        Some(value) if secrets::must_hide(name, value) => format!("{name} (hidden)"),
        Some(value) => format!("{name} {value}"),
    }
}

/// Describes a `<change>` of a patch.
fn described(change: &Element, old: &Element, new: &Element) -> Vec<String> {
    let path = change.attr("path").unwrap_or_default();
    let steps = steps(path);
    if !path.starts_with("/cib/configuration") {
        return tickets(change, &steps);
    }
    match change.attr("operation").unwrap_or_default() {
        "create" => change
            .children()
            .flat_map(|e| created(e, &steps, new))
            .collect(),
        "delete" => deleted(&steps, old),
        "modify" => modified(change, &steps, new),
        "move" => {
            let name = steps.last().and_then(|(_, id)| id.clone());
            name.map(|name| format!("{name} moved to another position"))
                .into_iter()
                .collect()
        }
        _ => Vec::new(),
    }
}

/// Describes a change outside the configuration. Only the state of tickets can be changed there.
fn tickets(change: &Element, steps: &[(String, Option<String>)]) -> Vec<String> {
    const STATE: &str = "ticket_state";
    let states = change.descendants().filter(|e| e.name() == STATE);
    let descriptions = states.map(|state| {
        let (id, granted) = (
            state.id().unwrap_or_default(),
            state.attr("granted").unwrap_or("false"),
        );
        let standby = state.attr("standby").map(|is| format!(", standby {is}"));
        format!(
            "ticket {id}: granted {granted}{}",
            standby.unwrap_or_default()
        )
    });
    match steps.last() {
        Some((name, Some(id))) if name == STATE && change.is_empty() => {
            vec![format!("ticket {id}: state deleted")]
        }
        _ => descriptions.collect(),
    }
}

/// Parses the element names and ids in a path such as `/cib/configuration/resources/primitive[@id='web']`.
fn steps(path: &str) -> Vec<(String, Option<String>)> {
    let mut steps = Vec::new();
    let mut rest = path;
    while let Some((_, after)) = rest.split_once('/') {
        let end = after.find(['/', '[']).unwrap_or(after.len());
        let (name, tail) = after.split_at(end);
        let quoted = tail.strip_prefix("[@id=").and_then(|text| {
            let quote = text.chars().next()?;
            text.get(1..)?.split_once(quote)
        });
        steps.push((name.to_owned(), quoted.map(|(id, _)| id.to_owned())));
        rest = quoted.map_or(tail, |(_, rest)| rest);
    }
    steps
}

/// Describes a new element and what it belongs to. For a block of options, describes each option.
fn created(element: &Element, parents: &[(String, Option<String>)], new: &Element) -> Vec<String> {
    let about = owner(parents, new);
    if element.name() == PAIR {
        return vec![about + &pair(element)];
    }
    let pairs: Vec<&Element> = element.children_named(PAIR).collect();
    if !pairs.is_empty() {
        return pairs
            .into_iter()
            .map(|e| about.clone() + &pair(e))
            .collect();
    }
    let name = element
        .attr("uname")
        .or(element.id())
        .unwrap_or(element.name());
    vec![format!("{about}{name} created")]
}

/// Describes a deleted element, and the resources that went with it.
fn deleted(steps: &[(String, Option<String>)], old: &Element) -> Vec<String> {
    let Some(((name, id), parents)) = steps.split_last() else {
        return Vec::new();
    };
    let about = owner(parents, old);
    let element = id.as_deref().and_then(|id| find(old, id));
    let known = element.and_then(|e| match name.as_str() {
        PAIR => e.attr("name"),
        _ => e.attr("uname").or(e.id()),
    });
    let inside = element.into_iter().flat_map(Element::descendants);
    let resources = inside
        .filter(|e| OWNERS.contains(&e.name()))
        .filter_map(Element::id);
    let first = format!("{about}{} deleted", known.unwrap_or(name));
    [first]
        .into_iter()
        .chain(resources.map(|id| format!("{id} deleted")))
        .collect()
}

fn modified(change: &Element, steps: &[(String, Option<String>)], new: &Element) -> Vec<String> {
    let Some(((name, id), parents)) = steps.split_last() else {
        return Vec::new();
    };
    let element = id.as_deref().and_then(|id| find(new, id));
    if let Some(element) = element.filter(|_| name == PAIR) {
        return vec![owner(parents, new) + &pair(element)];
    }
    let about = id.as_ref().unwrap_or(name);
    let list = change.child("change-list").into_iter();
    let attributes = list.flat_map(|list| list.children_named("change-attr"));
    let descriptions = attributes.map(|attribute| {
        let name = attribute.attr("name").unwrap_or_default();
        format!("{about}: {}", setting(name, attribute.attr("value")))
    });
    descriptions.collect()
}

fn pair(element: &Element) -> String {
    let named = |name: &str| element.attr(name).unwrap_or_default();
    setting(named("name"), Some(named("value")))
}

/// The resource or node that an element belongs to, as a prefix ("web: "). Empty for cluster options.
fn owner(parents: &[(String, Option<String>)], document: &Element) -> String {
    let is_owner = |(name, _): &&(String, Option<String>)| OWNERS.contains(&name.as_str());
    let owner = parents.iter().rev().find(is_owner);
    let Some(id) = owner.and_then(|(_, id)| id.as_deref()) else {
        return String::new();
    };
    let is_node = owner.is_some_and(|(name, _)| name == "node");
    let name = is_node.then(|| find(document, id)?.attr("uname")).flatten();
    format!("{}: ", name.unwrap_or(id))
}

fn find<'a>(document: &'a Element, id: &str) -> Option<&'a Element> {
    document.child("configuration")?.find_id(id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;

    const SITE: &str = r#"<group id="site"><primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></group>"#;

    fn document(options: &str, resources: &str) -> Element {
        let text = format!(
            r#"<cib><configuration><crm_config><cluster_property_set id="o">{options}</cluster_property_set></crm_config>
            <nodes><node id="1" uname="alpha"/></nodes><resources>{resources}</resources></configuration></cib>"#
        );
        Element::parse(&text).unwrap()
    }

    #[test]
    fn in_a_few_words_and_without_passwords() {
        let with = |name: &str, value: &str| {
            let set = format!(
                r#"<meta_attributes id="m"><nvpair id="m1" name="{name}" value="{value}"/></meta_attributes>"#
            );
            SITE.replace("<primitive", &format!("{set}<primitive"))
        };
        let delay = r#"<nvpair id="o1" name="cluster-delay" value="30s"/>"#;
        let documents = [
            document("", ""),
            document("", SITE),
            document("", &with("target-role", "Stopped")),
            document("", &with("target-role", "Started")),
            document("", &with("DB_Password", "sesame")),
            document(delay, ""),
        ];
        let descriptions = documents
            .windows(2)
            .map(|pair| changes(&pair[0], &pair[1], 10).join("; "));
        expect![[r#"
            site created
            site: target-role Stopped
            site: target-role Started
            site: DB_Password (hidden)
            site deleted; web deleted; cluster-delay 30s"#]]
        .assert_eq(&descriptions.collect::<Vec<_>>().join("\n"));
    }
}
