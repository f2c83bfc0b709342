//! Advice on resources that conflict with each other, and on operations and instances that will never run.

use super::{Advice, choice, slip};
use cib::{
    Element,
    options::{Setting, clone, operation},
    value,
};
use std::{collections::BTreeMap, net::IpAddr};

/// Finds addresses used by two resources, monitors that run only once, and conflicting meta-attributes of clones.
pub(super) fn find(configuration: &Element, found: &mut Vec<Advice>) {
    addresses(configuration, found);
    for element in configuration.descendants() {
        match element.name() {
            "operations" => found.extend(never_again(element)),
            "clone" => instances(element, found),
            _ => {}
        }
    }
}

fn pairs<'e>(owner: &'e Element, sets: &'e str) -> impl Iterator<Item = &'e Element> {
    let sets = owner.children_named(sets);
    sets.flat_map(|set| set.children_named("nvpair"))
}

/// Reports two resources with the same address: they would take it from each other.
fn addresses(configuration: &Element, found: &mut Vec<Advice>) {
    let mut earlier: BTreeMap<_, Vec<(&str, Option<&str>)>> = BTreeMap::new();
    for (claim, nic) in cib::addresses::with_interfaces(configuration) {
        // One address has several notations.
        let parsed = claim.address.trim().parse::<IpAddr>();
        let owners = earlier
            .entry(parsed.map_err(|_| claim.address))
            .or_default();
        owners.push((claim.resource, nic));
        // On another interface, it is an address of another network.
        let mut rivals = owners
            .iter()
            .filter(|it| it.1.zip(nic).is_none_or(|(a, b)| a == b));
        if let Some((owner, _)) = rivals.next().filter(|it| it.0 != claim.resource) {
            let text = format!("{owner} already brings up the address {}", claim.address);
            let expected = "give every resource its own address".to_owned();
            found.push(slip(claim.pair, text, expected));
        }
    }
}

/// Reports resources without a recurring monitor, whose failures would go unnoticed. A monitor without an interval is
/// only a probe.
fn never_again(operations: &Element) -> Option<Advice> {
    let monitors = || {
        let all = operations.children_named("op");
        all.filter(|op| op.attr("name") == Some("monitor"))
    };
    let interval = |op: &Element| value::duration_ms(op.attr(operation::INTERVAL.name)?);
    let (once, again): (Vec<&Element>, Vec<&Element>) =
        monitors().partition(|op| interval(op) == Some(0));
    let is_off = |op: &&Element| !operation::ENABLED.is_on(&options_of(op));
    let (first, why, expected) = match (again.first(), once.first()) {
        (Some(first), _) if again.iter().all(is_off) => (
            first,
            "it is disabled",
            "remove enabled=false, or add another monitor",
        ),
        (None, Some(first)) => (
            first,
            "it runs only before the start",
            "add a monitor with an interval, such as 10s",
        ),
        _ => return None,
    };
    let text = format!("{why}: a failure of the resource will go unnoticed");
    Some(choice(first, text, expected.to_owned()))
}

/// Returns the options of an operation, from its attributes and its sets.
pub(super) fn options_of(op: &Element) -> BTreeMap<String, String> {
    let own = op.attrs();
    let sets =
        pairs(op, "meta_attributes").filter_map(|p| Some((p.attr("name")?, p.attr("value")?)));
    let all = sets.chain(own);
    all.map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

fn instances(clone: &Element, found: &mut Vec<Advice>) {
    let set: Vec<&Element> = pairs(clone, "meta_attributes").collect();
    let named = |o: Setting| {
        let mut pairs = set.iter().copied();
        pairs.find(|p| p.attr("name").is_some_and(|name| o.is_called(name)))
    };
    let values = set.iter().filter_map(|p| {
        let (name, value) = (p.attr("name")?, p.attr("value")?);
        Some((name.to_owned(), value.to_owned()))
    });
    let values: BTreeMap<String, String> = values.collect();
    let unique = clone::GLOBALLY_UNIQUE;
    if let Some(pair) = named(clone::CLONE_NODE_MAX)
        && clone::CLONE_NODE_MAX.number(&values) > 1
        && unique.text(&values).is_some()
        && !unique.is_on(&values)
    {
        let text = "identical instances run only once on each node".to_owned();
        let expected = format!("remove it, or set {}=true", unique.name);
        found.push(slip(pair, text, expected));
    }
    for option in [clone::PROMOTED_MAX, clone::PROMOTED_NODE_MAX] {
        if let Some(pair) = named(option)
            && !clone::PROMOTABLE.is_on(&values)
        {
            let text = format!(
                "{} has no effect: this clone is not promotable",
                option.name
            );
            let expected = format!("set {}=true too", clone::PROMOTABLE.name);
            found.push(slip(pair, text, expected));
        }
    }
}
