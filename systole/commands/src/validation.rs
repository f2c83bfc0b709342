//! Asks an agent on this node whether it accepts a resource's parameters. Many agents cannot even stop with parameters that they
//! reject, and a failed stop gets the node fenced.

use crate::configuration as config;
use cib::Element;
use client::{agents, exit, time};
use diagnosis::{operation_input, view};
use ocf_runner::Runner;
use scheduler::Reading;
use std::net::{IpAddr, SocketAddr};

/// The exit codes with which an agent rejects its parameters, and not this node: `OCF_ERR_ARGS` and `OCF_ERR_CONFIGURED`.
const REJECTIONS: [i32; 2] = [2, 6];

pub(crate) struct Objection {
    rc: i32,
    pub(crate) reason: String,
    /// The address that nginx could not listen on because this node does not have it. It tries that after it has accepted its files.
    pub(crate) lacked_address: Option<IpAddr>,
}

/// Runs `validate-all`, if the agent can be asked. `depth` is the `OCF_CHECK_LEVEL`.
pub(crate) fn objection(
    document: &Element,
    id: &str,
    node: &str,
    depth: Option<&str>,
) -> Option<Objection> {
    let action =
        operation_input::as_ordered(document, id, "validate-all", node, time::now_s()).ok()?;
    // The validation of pgsql changes postgresql.conf.
    if action.class != "ocf" || action.kind == "pgsql" {
        return None;
    }
    let mut settings = agents::runner().config().clone();
    settings
        .environment
        .extend(depth.map(|depth| ("OCF_CHECK_LEVEL".to_owned(), depth.to_owned())));
    let runner = Runner::new(settings);
    let outcome = agents::runtime()
        .ok()?
        .block_on(runner.run(&action, |_, _| {}));
    let said = [&outcome.reason, &outcome.stderr].map(|text| text.lines().next_back());
    let given = action.parameters.iter();
    let given = given.map(|(name, value)| (name.as_str(), value.as_str()));
    let reason = said.into_iter().flatten().next();
    let reason = reason.map(|text| cib::secrets::hidden_in(text, given));
    let is_fine = [0, i32::from(exit::UNIMPLEMENTED)].contains(&outcome.rc);
    (!is_fine).then(|| Objection {
        rc: outcome.rc,
        lacked_address: lacked_address(&outcome.stderr),
        reason: reason.unwrap_or_else(|| view::outcome(outcome.rc.into(), None)),
    })
}

pub(crate) fn lacked_address(output: &str) -> Option<IpAddr> {
    let ending = format!(" failed ({}:", nix::libc::EADDRNOTAVAIL);
    let (socket, _) = output.rsplit_once("bind() to ")?.1.split_once(&ending)?;
    Some(socket.parse::<SocketAddr>().ok()?.ip())
}

/// The changed parameters that agents reject, in words. An agent that also objects to the old ones cannot judge on this node.
pub(crate) fn rejected_changes(before: &Element, after: &Element, node: &str) -> Vec<String> {
    let mut readings = [before, after].map(|document| Reading::of(document, time::now_s()));
    let resources = config::section(before, "resources").flat_map(config::with_descendants);
    let primitives = resources
        .filter(|e| e.name() == "primitive")
        .filter_map(Element::id);
    let changed = primitives.filter(|id| {
        let [old, new] = readings.each_mut().map(|reading| {
            reading
                .values(id, Some(node))
                .map(|values| values.parameters)
        });
        new.is_some() && old != new
    });
    let rejected = changed.filter_map(|id| {
        if let Some(taken) = taken_address(before, after, id, node) {
            return Some(format!("{id} cannot start: {}", taken.reason));
        }
        let new = objection(after, id, node, None).filter(|o| REJECTIONS.contains(&o.rc))?;
        objection(before, id, node, None).is_none().then(|| {
            format!(
                "the agent of {id} rejects the new parameters on {node}: {}",
                new.reason
            )
        })
    });
    rejected.collect()
}

/// With `nodad` or `assume_free`, a start does not check whether another machine has the address. So a new address is checked now.
fn taken_address(before: &Element, after: &Element, id: &str, node: &str) -> Option<Objection> {
    let [old, new] = [before, after].map(|document| document.child("configuration")?.find_id(id));
    let [old_ip, new_ip] = [old?, new?].map(|primitive| config::parameter(primitive, "ip"));
    let is_on = |name| {
        new.and_then(|it| config::parameter(it, name))
            .and_then(cib::value::boolean)
            == Some(true)
    };
    let is_unchecked = new?.attr("type") == Some(config::agent_parts(config::ADDRESS_AGENT).2)
        && ["nodad", "assume_free"].into_iter().any(is_on);
    (is_unchecked && old_ip != new_ip).then(|| objection(after, id, node, Some("20")))?
}
