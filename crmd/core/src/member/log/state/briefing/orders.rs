//! Finds the orders among a remote node's resources that hold only through resources of other nodes, which its briefing leaves out.

use cib::Element;
use std::collections::{BTreeMap, BTreeSet};

/// The beginning or the end of bringing a resource up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Moment<'c> {
    Begin(&'c str),
    End(&'c str),
}

/// A later moment, with the actions of the two resources if a constraint says so.
type Step<'c> = (Moment<'c>, Option<[&'c str; 2]>);

/// What must come after each moment.
#[derive(Default)]
struct Sequence<'c>(BTreeMap<Moment<'c>, Vec<Step<'c>>>);

/// Returns a constraint for each such order among the `own` resources. It is optional, so it orders stops and forces none.
pub(super) fn through_others(configuration: &Element, own: &BTreeSet<&str>) -> Vec<Element> {
    let sequence = Sequence::of(configuration);
    let pairs = own.iter().flat_map(|first| {
        let later = sequence.next_own(first, own).into_iter();
        later.map(move |(then, actions)| (*first, then, actions))
    });
    let constraints = pairs.enumerate().map(|(number, (first, then, actions))| {
        Element::new("rsc_order")
            .with_attr("id", format!("systole-briefing-order-{number}"))
            .with_attr("first", first)
            .with_attr("first-action", actions[0])
            .with_attr("then", then)
            .with_attr("then-action", actions[1])
            .with_attr("kind", "Optional")
    });
    constraints.collect()
}

impl<'c> Sequence<'c> {
    fn of(configuration: &'c Element) -> Self {
        let mut new = Self::default();
        let section = |name| {
            configuration
                .child(name)
                .into_iter()
                .flat_map(Element::children)
        };
        for constraint in section("constraints").filter(|it| it.name() == "rsc_order") {
            new.constraint(constraint);
        }
        if !new.0.is_empty() {
            section("resources").for_each(|it| new.resource(it));
            for tag in section("tags") {
                tag.children().for_each(|it| new.contain(tag.id(), it.id()));
            }
        }
        new
    }

    fn add(&mut self, from: Moment<'c>, to: Moment<'c>, actions: Option<[&'c str; 2]>) {
        self.0.entry(from).or_default().push((to, actions));
    }

    fn contain(&mut self, outer: Option<&'c str>, inner: Option<&'c str>) {
        if let Some((outer, inner)) = outer.zip(inner) {
            self.add(Moment::Begin(outer), Moment::Begin(inner), None);
            self.add(Moment::End(inner), Moment::End(outer), None);
        }
    }

    fn resource(&mut self, resource: &'c Element) {
        let Some(id) = resource.id() else {
            return;
        };
        if resource.name() == "primitive" {
            self.add(Moment::Begin(id), Moment::End(id), None);
            self.contain(resource.attr("template"), Some(id));
        }
        let is_part = |it: &&Element| matches!(it.name(), "primitive" | "group");
        let parts = Vec::from_iter(resource.children().filter(is_part));
        for part in &parts {
            self.contain(Some(id), part.id());
            self.resource(part);
        }
        let mut options = resource
            .children_named("meta_attributes")
            .flat_map(Element::children);
        if !options.any(|it| it.attr("name") == Some("ordered") && is_off(it, "value")) {
            let ids = Vec::from_iter(parts.iter().filter_map(|it| it.id()));
            for (first, then) in ids.iter().zip(ids.iter().skip(1)) {
                self.add(Moment::End(first), Moment::Begin(then), None);
            }
        }
    }

    fn constraint(&mut self, constraint: &'c Element) {
        if constraint.attr("kind") == Some("Serialize") {
            return;
        }
        let is_symmetrical = !is_off(constraint, "symmetrical");
        if let Some((first, then)) = constraint.attr("first").zip(constraint.attr("then")) {
            let action = constraint.attr("first-action").unwrap_or("start");
            let actions = [action, constraint.attr("then-action").unwrap_or(action)];
            self.order([first, then], actions, is_symmetrical);
        }
        let mut before: Vec<(&str, &str)> = Vec::new();
        for set in constraint.children_named("resource_set") {
            let action = set.attr("action").unwrap_or("start");
            let members = Vec::from_iter(set.children().filter_map(|it| Some((it.id()?, action))));
            let steps = match is_off(set, "sequential") {
                true => vec![members],
                false => members.into_iter().map(|it| vec![it]).collect(),
            };
            for step in steps {
                for (first, then) in before.iter().flat_map(|a| step.iter().map(move |b| (a, b))) {
                    self.order([first.0, then.0], [first.1, then.1], is_symmetrical);
                }
                before = step;
            }
        }
    }

    /// Takes an order that says something about stops, as the order of starts that mirrors it.
    fn order(&mut self, [first, then]: [&'c str; 2], actions: [&'c str; 2], is_symmetrical: bool) {
        let undone = |action| match action {
            "stop" => Some("start"),
            "demote" => Some("promote"),
            _ => None,
        };
        match actions.map(undone) {
            [None, None] if is_symmetrical => {
                self.add(Moment::End(first), Moment::Begin(then), Some(actions))
            }
            [Some(a), Some(b)] => self.add(Moment::End(then), Moment::Begin(first), Some([b, a])),
            _ => {}
        }
    }

    /// The own resources that follow this one through other resources only, with the first and the last action on the way.
    fn next_own(&self, first: &'c str, own: &BTreeSet<&str>) -> BTreeSet<(&'c str, [&'c str; 2])> {
        let is_own = |(Moment::Begin(id) | Moment::End(id)): Moment<'_>| own.contains(id);
        let after = |moment| self.0.get(&moment).into_iter().flatten();
        let away = after(Moment::End(first)).filter(|(to, _)| !is_own(*to));
        let mut open = Vec::from_iter(away.filter_map(|(to, actions)| Some((*to, (*actions)?[0]))));
        let (mut seen, mut found) = (BTreeSet::new(), BTreeSet::new());
        while let Some((moment, action)) = open.pop() {
            if !seen.insert((moment, action)) {
                continue;
            }
            for (to, actions) in after(moment) {
                match (*to, actions) {
                    _ if !is_own(*to) => open.push((*to, action)),
                    (Moment::Begin(then), Some([_, last])) if then != first => {
                        found.insert((then, [action, *last]));
                    }
                    _ => {}
                }
            }
        }
        found
    }
}

fn is_off(element: &Element, name: &str) -> bool {
    element.attr(name).and_then(cib::value::boolean) == Some(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_through_other_nodes_is_kept_and_none_is_invented() {
        let order = |first: &str, then: &str, more: &str| {
            format!("<rsc_order first='{first}' then='{then}' {more}/>")
        };
        let set = "<rsc_order><resource_set><resource_ref id='a'/><resource_ref id='app'/></resource_set></rsc_order>";
        let stops = "first-action='stop' symmetrical='false'";
        for (constraints, expected) in [
            (
                order("disk", "a", "") + &order("a", "app", ""),
                "start disk, start app",
            ),
            (
                order("disk", "a", "first-action='promote' then-action='start'")
                    + &order("b", "app", ""),
                "promote disk, start app",
            ),
            (order("disk", "g", "") + set, "start disk, start app"),
            (
                order("a", "disk", stops) + &order("app", "a", stops),
                "start disk, start app",
            ),
            (order("disk", "b", "") + &order("a", "app", ""), ""),
            (
                order("disk", "a", "symmetrical='false'") + &order("a", "app", ""),
                "",
            ),
            (order("disk", "app", ""), ""),
        ] {
            let text = format!(
                "<configuration><resources><primitive id='disk'/><primitive id='app'/><group id='g'><primitive id='a'/>\
                 <primitive id='b'/></group></resources><constraints>{constraints}</constraints></configuration>"
            );
            let found = through_others(&Element::parse(&text).unwrap(), &["disk", "app"].into());
            let shown = found.iter().map(|it| {
                let [a, first, b, then] = ["first-action", "first", "then-action", "then"]
                    .map(|name| it.attr(name).unwrap());
                format!("{a} {first}, {b} {then}")
            });
            assert_eq!(String::from_iter(shown), expected, "{constraints}");
        }
    }
}
