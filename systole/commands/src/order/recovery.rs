//! Brings services back to where they worked before a change failed.
//!
//! It must never stop what runs for good, nor promote an instance that its agent does not offer for promotion.

use crate::{
    configuration as config,
    forecast::{self, Forecast, Goal},
    instances::{self, Instance, Place},
    scope::Scope,
};
use cib::Element;
use client::{
    Failure, exit,
    output::print_error,
    source::{Source, of_daemon},
    time,
};
use protocol::request::Request;
use scheduler::view::View;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// Whether something that was in service in the document `before` no longer is, or runs on a node where it has failed since.
pub(crate) fn is_harmed(source: &mut Source, before: &Element) -> bool {
    source.document().is_ok_and(|document| {
        let [before, now] = [before, &document].map(|d| View::of(d, time::now_s()));
        let (running, failed) = (instances::of(&now), instances::new_failures(&before, &now));
        failed.keys().any(|place| running.contains_key(place))
            || !forecast::in_service(&before).is_subset(&forecast::in_service(&now))
    })
}

/// Steers everything in the `scope` to where it ran in the document `before`, once the failed change has been taken back. The ids of the
/// temporary constraints begin with `owner`. Returns what is still wrong, in words.
///
/// # Errors
/// The cluster cannot be asked, or refuses a change.
pub(crate) fn bring_back(
    source: &mut Source,
    before: &Element,
    scope: &Scope,
    owner: &str,
    limit: Duration,
) -> Result<Vec<String>, Failure> {
    let before = View::of(before, time::now_s());
    let mut homes = instances::of(&before);
    homes.retain(|(name, _), _| scope.covers(name));
    forget_failures(source, &before, |place| homes.contains_key(place))?;
    let document = source.document()?;
    let pins = pins(&document, &homes, owner, limit);
    if !pins.is_empty() && !source.is_partial() {
        config::change(source, |configuration| add(configuration, &pins))?;
        let settled = settle(source, limit);
        let is_pin = |e: &Element| pins.iter().any(|pin| pin.id() == e.id());
        config::change(source, |configuration| {
            config::prune(configuration, &is_pin)
        })?;
        settled?;
    }
    let view = settle(source, limit)?;
    let serving = forecast::in_service(&view);
    let wrong = away(&homes, &view).map(|((name, node), was)| {
        let name = if was.is_promoted {
            forecast::primary(name)
        } else {
            name.clone()
        };
        match serving.contains(&name) {
            true => format!("{name} runs, but not on {node} as before"),
            false => format!("{name} DOES NOT RUN; it ran on {node}"),
        }
    });
    Ok(wrong.collect())
}

/// A resource that has failed with a wrong definition would otherwise stay barred from every node that has tried it.
pub(super) fn forget_failures_of_edited(
    source: &mut Source,
    before: &Element,
    after: &Element,
) -> Result<(), Failure> {
    let is_edited = |(name, _): &Place| before.find_id(name) != after.find_id(name);
    forget_failures(source, &View::of(before, time::now_s()), is_edited)
}

fn forget_failures(
    source: &mut Source,
    since: &View,
    is_meant: impl Fn(&Place) -> bool,
) -> Result<(), Failure> {
    let view = View::of(&source.document()?, time::now_s());
    for (name, node) in instances::new_failures(since, &view)
        .into_keys()
        .filter(is_meant)
    {
        let request = Request::Cleanup {
            resource: Some(name),
            node: Some(node.as_str().into()),
            failed_only: false,
        };
        // The service may come back without it, and what does not is reported.
        if let Err(failure) = source.live()?.request(&request, None).map_err(of_daemon) {
            print_error(&format!(
                "cannot clear the failures on {node}: {}",
                failure.text
            ));
        }
    }
    Ok(())
}

/// Returns the state once the cluster is idle, or has had its time.
fn settle(source: &mut Source, limit: Duration) -> Result<View, Failure> {
    let document = source.document()?;
    // With a goal that is missed, the cluster has to be idle at several looks.
    match Forecast::of(&document, &document).wait(source, limit, &|_| Goal::Missed) {
        Err(failure) if ![exit::ERROR, exit::TIMEOUT].contains(&failure.code) => Err(failure),
        _ => Ok(View::of(&source.document()?, time::now_s())),
    }
}

/// The instances that are not where they were, or no longer promoted.
fn away<'h>(
    homes: &'h BTreeMap<Place, Instance>,
    view: &View,
) -> impl Iterator<Item = (&'h Place, &'h Instance)> + use<'h> {
    let now = instances::of(view);
    homes.iter().filter(move |(place, was)| {
        now.get(place)
            .is_none_or(|is| was.is_promoted && !is.is_promoted)
    })
}

/// The constraints for what would not return by itself. They expire, in case this program is killed.
fn pins(
    document: &Element,
    homes: &BTreeMap<Place, Instance>,
    owner: &str,
    limit: Duration,
) -> Vec<Element> {
    let unaided = Forecast::of(document, document);
    let end = cib::dates::show(time::now_s().saturating_add_unsigned(limit.as_secs()));
    let strays = unaided.end.iter().flat_map(|view| away(homes, view));
    // No constraint can name the connection of a guest, which follows its machine.
    let is_configured =
        |top: &str| config::section(document, "resources").any(|it| it.id() == Some(top));
    let strays: BTreeSet<_> = strays
        .filter(|(_, was)| is_configured(&was.top))
        .map(|((_, node), was)| (&was.top, node, was.is_promoted))
        .collect();
    let ids = (1..)
        .map(|n| format!("{owner}-return-{n}"))
        .filter(|id| document.find_id(id).is_none());
    let mut pins = Vec::new();
    for ((resource, node, is_promoted), id) in strays.into_iter().zip(ids) {
        pins.push(pin(&id, resource, node, is_promoted, &end));
        let mut pinned = document.clone();
        add(pinned.child_or_insert("configuration"), &pins);
        let forecast = Forecast::of(document, &pinned);
        if forecast.end.is_none() || !forecast.stops.is_subset(&unaided.stops) {
            pins.pop();
        }
    }
    pins
}

/// A primary is only barred from the other nodes: a preference would outweigh its agent's knowledge of who has the data.
fn pin(id: &str, resource: &str, node: &str, is_promoted: bool, end: &str) -> Element {
    let rule = config::element("rule", &format!("{id}-rule"));
    let (rule, operation) = match is_promoted {
        true => (
            rule.with_attr("role", "Promoted")
                .with_attr("score", "-INFINITY"),
            "ne",
        ),
        false => (rule.with_attr("score", "INFINITY"), "eq"),
    };
    let on_node = config::element("expression", &format!("{id}-node"))
        .with_attr("attribute", "#uname")
        .with_attr("operation", operation)
        .with_attr("value", node);
    let until = config::element("date_expression", &format!("{id}-end"))
        .with_attr("operation", "lt")
        .with_attr("end", end);
    config::element("rsc_location", id)
        .with_attr("rsc", resource)
        .with_child(rule.with_child(on_node).with_child(until))
}

fn add(configuration: &mut Element, pins: &[Element]) {
    let constraints = configuration.child_or_insert("constraints");
    pins.iter().for_each(|pin| constraints.push(pin.clone()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use diagnosis::status::settled_document;

    #[test]
    fn a_guest_returns_with_its_machine() {
        let xml = r#"<cib have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
            <nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
            <nodes><node id="1" uname="a"/><node id="2" uname="b"/></nodes><resources>
            <primitive id="vm" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="m">
            <nvpair id="n" name="remote-node" value="inside"/></meta_attributes></primitive></resources>
            <constraints><rsc_location id="l" rsc="vm" node="HOST" score="10"/></constraints></configuration>
            <status><node_state id="1" uname="a" in_ccm="true" crmd="online" join="member" expected="member"/>
            <node_state id="2" uname="b" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"#;
        let on = |host| {
            settled_document(&Element::parse(&xml.replace("HOST", host)).unwrap(), 0).unwrap()
        };
        let homes = instances::of(&View::of(&on("a"), 0));
        assert!(homes.contains_key(&("inside".to_owned(), "a".to_owned())));
        let pins = pins(&on("b"), &homes, "test", Duration::from_secs(60));
        assert_eq!(
            Vec::from_iter(pins.iter().filter_map(|it| it.attr("rsc"))),
            ["vm"]
        );
    }
}
