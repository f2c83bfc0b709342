//! Gives our agent to a Redis service that an early template has made with Debian's, and restarts nothing.
//!
//! It is the manual's change without a restart, in two steps. The first changes the agent in maintenance. The second has the servers probed
//! and ends the maintenance. A mark in the configuration says that the second is due, so a later coordinator can take it.

use crate::{configuration as config, inspection::need};
use cib::{Element, marks, options::resource::MAINTENANCE};
use client::{
    Failure,
    source::{Source, of_daemon},
    time,
};
use diagnosis::unsafe_settings::UnsafeSetting;
use protocol::{conversion, level::Level};
use scheduler::{
    base_name,
    view::{NodeKind, Values, View},
};
use std::{
    thread::sleep,
    time::{Duration, Instant},
};

/// How long one call waits for the probes. The next call has them repeated.
const PROBES: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(200);

/// Takes the next step for each such service, if this node is the coordinator. Returns those that have to wait.
pub(super) fn convert(source: &mut Source, document: &Element, view: &View) -> Vec<UnsafeSetting> {
    let own = source.own_node();
    let is_coordinator = view.nodes.iter().any(|it| it.is_dc && it.name == own);
    let tops = config::section(document, "resources").filter(|_| is_coordinator);
    let waiting = tops.filter_map(|top| {
        let next = match step(source, (document, view), top) {
            Ok(condition) => format!(
                "the cluster changes the agent without a restart once {}",
                condition?
            ),
            Err(failure) => format!(
                "the cluster keeps trying to change the agent: {}",
                failure.text
            ),
        };
        Some(UnsafeSetting {
            resource: top.child("primitive")?.id()?.to_owned(),
            what: "it has Debian's agent, so a failover can lose the last writes".to_owned(),
            next,
        })
    });
    waiting.collect()
}

/// Returns the condition for which this resource's conversion waits.
fn step(
    source: &mut Source,
    (document, view): (&Element, &View),
    top: &Element,
) -> Result<Option<&'static str>, Failure> {
    let accepts_loss = |server: &&str| {
        let values = Values::of(document, time::now_s(), server, None);
        values.is_some_and(|it| need::accepts_loss(&it.meta))
    };
    let server = conversion::outdated_server(top).and_then(Element::id);
    match server.filter(|it| !accepts_loss(it)) {
        Some(server) => match hindrance(source, document, view, server)? {
            None => begin(source, top)?,
            condition => return Ok(condition),
        },
        None if conversion::has_begun(top) => {}
        None => return Ok(None),
    }
    finish(source, top).map(|()| None)
}

/// Returns what must be true first. Nothing fails over during the conversion, and our agent takes the copies as it finds them.
fn hindrance(
    source: &mut Source,
    document: &Element,
    view: &View,
    server: &str,
) -> Result<Option<&'static str>, Failure> {
    let daemon = source.live()?.view().map_err(of_daemon)?;
    let copies = Vec::from_iter(view.resources.iter().filter(|it| it.name == server));
    let mut members = view.nodes.iter().filter(|it| it.kind == NodeKind::Member);
    let sections = document.children_named("configuration");
    let mut parts = sections
        .flat_map(Element::children)
        .flat_map(Element::children);
    let conditions = [
        (
            daemon.feature_level >= Some(Level::RELAYS.number()),
            "all nodes are upgraded and the feature level has risen",
        ),
        (members.all(|it| it.online), "all nodes are online"),
        (
            copies.iter().all(|it| it.managed && !it.maintenance),
            "it is out of maintenance",
        ),
        (
            !parts.any(marks::is_mark),
            "the drill or rolling maintenance has ended",
        ),
        (
            daemon.idle && copies.iter().all(|it| !it.failed),
            "no copy has failed, and the cluster has nothing else to do",
        ),
    ];
    let unmet = conditions.into_iter().find(|(is_met, _)| !is_met);
    Ok(unmet.map(|(_, condition)| condition))
}

fn begin(source: &mut Source, top: &Element) -> Result<(), Failure> {
    let name = top.id().unwrap_or_default();
    let mark = conversion::mark(name);
    let maintenance = config::set("meta_attributes", &mark, &[(MAINTENANCE.name, "true")]);
    config::change(source, |configuration| {
        let mut tops = configuration.child_or_insert("resources").children_mut();
        if let Some(top) = tops.find(|it| it.id() == Some(name)) {
            top.push(maintenance.with_attr("score", "INFINITY"));
            let server = top.child_or_insert("primitive");
            server.set_attr("provider", provider());
        }
    })
}

fn finish(source: &mut Source, top: &Element) -> Result<(), Failure> {
    let server = top.child("primitive").and_then(Element::id);
    let (server, until) = (server.unwrap_or_default(), Instant::now() + PROBES);
    config::forget(source, server)?;
    while !(config::is_idle(source, PAUSE)? && is_probed(&source.document()?, server)) {
        if Instant::now() >= until {
            return Ok(());
        }
        sleep(PAUSE);
    }
    let mark = conversion::mark(top.id().unwrap_or_default());
    config::change(source, |configuration| {
        config::prune(configuration, &|it| it.id() == Some(&mark));
    })
}

/// A history that still names the other agent would have the server restarted.
fn is_probed(document: &Element, server: &str) -> bool {
    let status = document.children_named("status");
    let histories = status.flat_map(Element::descendants);
    let mut own = histories
        .filter(|it| it.name() == "lrm_resource" && it.id().map(base_name) == Some(server));
    own.all(|it| it.attr("provider") == Some(provider()))
}

fn provider() -> &'static str {
    let (_, provider, _) = config::agent_parts(ocf_agents::redis::AGENT);
    provider.unwrap_or_default()
}
