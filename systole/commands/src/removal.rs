//! Stops resources, and removes them, what refers to them, and what their agents have stored in the cluster.

use crate::{
    configuration as config,
    inspection::database,
    mirrors::ending::{self, Ending},
    parts::{self, IDLE_LOOKS},
    progress::Progress,
    scope::Scope,
};
use cib::{
    Element,
    agents::{Agent, Capability},
    options::resource::TARGET_ROLE,
};
use client::{Failure, exit, nodes, source::Source, time};
use ocf_agents::mirror;
use scheduler::view::View;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// How long to wait for resources to stop, unless the user says otherwise.
pub(crate) const LIMIT: Duration = Duration::from_secs(300);

/// The ends of the names of attributes that agents keep for a resource, by the type of the agent. Databases describe their own.
const KEPT_BY_AGENTS: [(&str, &[&str]); 4] = [
    ("files", &[cib::notes::OF_FILES]),
    (
        "mirror",
        &[ocf_agents::replicated::RECORD, mirror::RELEASED],
    ),
    (
        "hetzner-failover-ip",
        &[cib::routes::RECORD, cib::routes::SHORTAGE],
    ),
    ("check", &[ocf_agents::check::FAILED]),
];

/// Stops and removes resources that are not part of another.
///
/// # Errors
/// Something depends on them, they do not stop, or a change was refused.
pub(crate) fn resources(
    source: &mut Source,
    tops: &[String],
    force: bool,
    limit: Duration,
) -> Result<(), Failure> {
    let document = source.document()?;
    let traces = Traces::of(&document, tops);
    traces.refuse_dependents(&document, force)?;
    let progress = Progress::begin(format!("Stopping {}", tops.join(", ")));
    if !source.is_file() {
        // A removal ends with requests that such a user is denied, so it must not get to stop the resources first.
        crate::access::check_is_free(source)?;
        refuse_unmanaged(&document, tops)?;
        stop(source, tops, limit)?;
        // An earlier attempt may have left a sign of success.
        erase_attributes(source, |name| {
            traces.attributes.contains(name) && name.ends_with(mirror::RELEASED)
        })?;
        release(source, &traces.to_release, tops, limit)?;
    }
    let stopped = source.document()?;
    let mirrors = Ending::among(&stopped, tops);
    for mirror in mirrors.iter().filter(|_| !source.is_file()) {
        let view = View::of(&stopped, time::now_s());
        if !force || mirror.check_node(&view).is_ok() {
            mirror.check_release(&stopped, &parts::failures(&view, tops))?;
        }
    }
    progress.now(format!("Removing {}", tops.join(", ")));
    config::change(source, |configuration| {
        config::prune(configuration, &|e| traces.include(e));
        mirrors.iter().for_each(|it| it.confine(configuration));
    })?;
    match source.is_file() {
        true => Ok(()),
        false => traces.erase_status(source),
    }
}

/// The document as [`resources`] would leave it.
///
/// # Errors
/// Something depends on them.
pub(crate) fn rehearse(
    document: &Element,
    tops: &[String],
    force: bool,
) -> Result<Element, Failure> {
    let (traces, mut after) = (Traces::of(document, tops), document.clone());
    traces.refuse_dependents(document, force)?;
    config::prune(after.child_or_insert("configuration"), &|e| {
        traces.include(e)
    });
    for mirror in Ending::among(document, tops) {
        mirror.confine(after.child_or_insert("configuration"));
    }
    Ok(after)
}

/// The names of the node attributes and cluster options in which agents keep what they know about the resources of a
/// configuration.
pub(crate) fn kept_by_agents(configuration: &Element) -> BTreeSet<String> {
    let primitives = configuration.descendants();
    let primitives = primitives.filter(|e| e.name() == "primitive");
    primitives.flat_map(kept_by_agent).collect()
}

fn kept_by_agent(primitive: &Element) -> impl Iterator<Item = String> {
    let (id, kind) = (primitive.id().unwrap_or_default(), primitive.attr("type"));
    let kept = KEPT_BY_AGENTS.iter();
    let kept = kept.filter(move |(agent, _)| kind == Some(agent));
    let names = kept.flat_map(|(_, ends)| ends.iter());
    let database = database::run_by(&config::agent(primitive)).zip(kind);
    let names = names.chain(database.into_iter().flat_map(|(it, kind)| it.kept_by(kind)));
    let names = names.map(move |end| format!("{id}{end}"));
    names.chain([
        format!("master-{id}"),
        format!("{id}{}", cib::notes::OF_JOB),
    ])
}

/// The order to stop would stay, and take effect when nobody expects it any more.
fn refuse_unmanaged(document: &Element, tops: &[String]) -> Result<(), Failure> {
    let view = View::of(document, time::now_s());
    let mut parts = parts::of(&view, tops).into_iter();
    match parts.find(|it| !it.running_on.is_empty() && !it.managed && !it.failed) {
        Some(part) => Err(Failure::new(
            exit::UNSATISFIED,
            format!(
                "{} is unmanaged or in maintenance, so it would not stop, and nothing was changed. End that first",
                part.name
            ),
        )),
        None => Ok(()),
    }
}

/// Stops them while their constraints still say in which order.
pub(crate) fn stop(source: &mut Source, tops: &[String], limit: Duration) -> Result<(), Failure> {
    config::change(source, |configuration| {
        let all = configuration.child_or_insert("resources").children_mut();
        all.filter(|r| tops.iter().any(|id| r.id() == Some(id)))
            .for_each(disable);
    })?;
    let (until, mut idle_looks) = (Instant::now() + limit, 0);
    let scope = Scope::of(tops.to_vec());
    loop {
        let look = scope.look(source)?;
        let (is_idle, view) = (look.rests, &look.view);
        let mut parts = parts::of(view, tops).into_iter();
        let active = parts.find(|part| !part.running_on.is_empty() || part.is_pending);
        idle_looks = if is_idle { idle_looks + 1 } else { 0 };
        let gives_up = idle_looks > IDLE_LOOKS || Instant::now() >= until;
        match active {
            None if is_idle || gives_up => return Ok(()),
            Some(part) if gives_up => {
                let (name, why) = (&part.name, parts::failures(view, tops));
                let text = format!(
                    "{name} has not stopped, so nothing was removed; it is still told to stop{why}\n\
                     To see why: systole explain {name}"
                );
                return Err(Failure::new(exit::UNSATISFIED, text));
            }
            _ => look.pause(),
        }
    }
}

/// Has the agents of these stopped primitives leave data with which a server starts by itself. They do that in a probe, on every node that is up.
fn release(
    source: &mut Source,
    primitives: &[String],
    tops: &[String],
    limit: Duration,
) -> Result<(), Failure> {
    if primitives.is_empty() {
        return Ok(());
    }
    config::change(source, |configuration| {
        let all = configuration.child_or_insert("resources").children_mut();
        for top in all.filter(|r| tops.iter().any(|id| r.id() == Some(id))) {
            let id = format!("{}-release", top.id().unwrap_or_default());
            top.retain_children(|set| set.id() != Some(&id));
            top.insert_child(
                0,
                config::set(
                    "meta_attributes",
                    &id,
                    &[(ocf_agents::REMOVAL, &time::now_s().to_string())],
                ),
            );
        }
    })?;
    primitives
        .iter()
        .try_for_each(|id| config::forget(source, id))?;
    let (scope, until) = (Scope::of(tops.to_vec()), Instant::now() + limit);
    loop {
        let look = scope.look(source)?;
        if look.rests || Instant::now() >= until {
            return Ok(());
        }
        look.pause();
    }
}

fn disable(resource: &mut Element) {
    let id = format!("{}-removal", resource.id().unwrap_or_default());
    // A member may have a target-role of its own.
    config::prune(resource, &|e| {
        e.id() == Some(&id) || e.attr("name") == Some(TARGET_ROLE.name)
    });
    resource.insert_child(
        0,
        config::set("meta_attributes", &id, &[(TARGET_ROLE.name, "Stopped")]),
    );
}

/// What belongs to some resources.
struct Traces {
    /// The resources and their members.
    ids: BTreeSet<String>,
    primitives: Vec<String>,
    /// Those whose data depends on their agents.
    to_release: Vec<String>,
    /// The names of node attributes and cluster options.
    attributes: BTreeSet<String>,
}

impl Traces {
    fn of(document: &Element, tops: &[String]) -> Self {
        let all = config::section(document, "resources");
        let ours = all.filter(|r| tops.iter().any(|id| r.id() == Some(id)));
        let members = ours
            .flat_map(config::with_descendants)
            .filter(|e| e.name() == "primitive");
        let mut traces = Self {
            ids: tops.iter().cloned().collect(),
            primitives: Vec::new(),
            to_release: Vec::new(),
            attributes: BTreeSet::new(),
        };
        for (id, member) in members.filter_map(|e| Some((e.id()?, e))) {
            traces.attributes.extend(kept_by_agent(member));
            traces.ids.insert(id.to_owned());
            traces.primitives.push(id.to_owned());
            let depends_on_agent = Agent::of(member).has(Capability::ReportsCopies);
            traces
                .to_release
                .extend(depends_on_agent.then(|| id.to_owned()));
        }
        traces
    }

    /// Whether one of these attributes of an element names one of the resources.
    fn are_named(&self, element: &Element, attributes: &[&str]) -> bool {
        let mut named = attributes.iter().filter_map(|name| element.attr(name));
        named.any(|id| self.ids.contains(id))
    }

    fn include(&self, element: &Element) -> bool {
        match element.name() {
            "primitive" | "group" | "clone" | "obj_ref" => self.are_named(element, &["id"]),
            "nvpair" => element
                .attr("name")
                .is_some_and(|name| self.attributes.contains(name)),
            _ => self.are_named(element, &["rsc", "with-rsc", "first", "then"]),
        }
    }

    fn refuse_dependents(&self, document: &Element, force: bool) -> Result<(), Failure> {
        for constraint in config::section(document, "constraints") {
            let id = constraint.id().unwrap_or_default();
            let mut members = constraint
                .descendants()
                .filter(|e| e.name() == "resource_ref");
            if members.any(|member| self.are_named(member, &["id"])) {
                let text = format!(
                    "nothing was removed: first take it out of the resource set in the constraint {id}"
                );
                return Err(Failure::new(exit::UNSAFE, text));
            }
            let other = constraint.attr("rsc").or(constraint.attr("then"));
            if let Some(other) = other.filter(|other| !force && !self.ids.contains(*other))
                && self.are_named(constraint, &["with-rsc", "first"])
                && !config::keeps_apart(constraint)
                && !ending::is_tie(document, constraint)
            {
                let text = format!(
                    "nothing was removed: {other} depends on it (constraint {id}); remove {other} first, or use --force"
                );
                return Err(Failure::new(exit::UNSAFE, text));
            }
        }
        Ok(())
    }

    fn erase_status(&self, source: &mut Source) -> Result<(), Failure> {
        for id in &self.primitives {
            config::forget(source, id)?;
        }
        erase_attributes(source, |name| self.attributes.contains(name))
    }
}

/// Deletes some transient attributes of every node.
pub(crate) fn erase_attributes(
    source: &mut Source,
    goes: impl Fn(&str) -> bool,
) -> Result<(), Failure> {
    let document = source.document()?;
    for node in nodes::all(&document) {
        for (name, _) in nodes::transient_attributes(&document, &node) {
            if goes(&name) {
                source.set_transient(&node, &name, None)?;
            }
        }
    }
    Ok(())
}
