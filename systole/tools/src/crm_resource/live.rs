//! Commands that need a running cluster: clean up, wait, restart.

use super::{arguments::Arguments, placement, state::State};
use cib::{
    Element,
    edit::{Action, Operation},
    options::resource::TARGET_ROLE,
};
use client::{
    Failure,
    daemon::{DaemonError, RESTARTING, in_the_name_of},
    exit, names,
    output::Output,
    resources::{self, Definition},
    source::{self, Source},
};
use diagnosis::{view, waiting};
use nix::sys::{
    signal::{SigSet, Signal},
    signalfd::{SfdFlags, SignalFd},
};
use protocol::request::{Refusal, RefusalKind, Request};
use scheduler::view::{Kind, Resource, ResourceIndex};
use std::time::{Duration, Instant};

/// The default time limit of --restart.
const RESTART_LIMIT: Duration = Duration::from_secs(10 * 60);
/// How often a restart looks whether it was interrupted, and whether only other resources are still busy.
const LOOK: Duration = Duration::from_millis(250);

/// Returns `--timeout` as a duration.
///
/// # Errors
/// It is not a duration.
fn limit(arguments: &Arguments) -> Result<Option<Duration>, Failure> {
    let Some(text) = &arguments.timeout else {
        return Ok(None);
    };
    let ms = cib::value::duration_ms(text).ok_or_else(|| {
        Failure::usage(format!("'{text}' is not a duration; use for example 60s"))
    })?;
    Ok(Some(Duration::from_millis(ms)))
}

/// Runs `--wait`.
///
/// # Errors
/// The cluster was still busy when the time was over.
pub(super) fn wait(source: &mut Source, arguments: &Arguments) -> Result<u8, Failure> {
    let limit = limit(arguments)?;
    rest(source, limit, None, None)?;
    Ok(exit::OK)
}

/// Waits until the cluster is idle. Repeats the request, because the daemon limits each one to `request_timeout_ms`,
/// and a database may take longer to start. Ends early if one of the `signals` arrives, or if the cluster is busy only with
/// resources that are unrelated to `own`.
fn rest(
    source: &mut Source,
    limit: Option<Duration>,
    own: Option<&str>,
    signals: Option<&HeldSignals>,
) -> Result<(), Failure> {
    let until = limit.map(|limit| Instant::now() + limit);
    loop {
        let left = until.map(|until| until.saturating_duration_since(Instant::now()));
        // The daemon takes 0 for its own limit.
        let left = left.map(|left| left.max(Duration::from_millis(1)));
        let look = own.map(|_| LOOK);
        let answer = source
            .live()?
            .request(&Request::WaitIdle, left.into_iter().chain(look).min());
        if signals.is_some_and(HeldSignals::has_arrived) {
            let text =
                "interrupted: the configuration is as it was, so what has stopped starts again";
            return Err(Failure::new(exit::ERROR, text));
        }
        let is_over = until.is_some_and(|until| Instant::now() >= until);
        let goes_on = |r: &Refusal| r.kind == RefusalKind::TimedOut && !is_over;
        if !matches!(&answer, Err(DaemonError::Refused(refusal)) if goes_on(refusal)) {
            return answer.map(drop).map_err(source::of_daemon);
        }
        if let Some(own) = own {
            let (state, ids) = (State::read(source)?, [own.to_owned()].into());
            let now_s = client::time::now_s();
            if waiting::rest_beside_others(&state.document, &state.view, &ids, now_s).is_some() {
                return Ok(());
            }
        }
    }
}

/// Runs `--cleanup` and `--refresh`. Clears the history of the whole resource even if one operation is named: the
/// resource is probed again either way.
///
/// # Errors
/// The resource or node is unknown, or the request was refused.
pub(super) fn clean(
    source: &mut Source,
    resource: Option<&str>,
    arguments: &Arguments,
    output: &mut Output,
) -> Result<u8, Failure> {
    let what = resource.unwrap_or("all resources");
    let on = arguments.node.as_deref().unwrap_or("all nodes");
    let node = match &arguments.node {
        Some(node) => Some(placement::known_node(&source.document()?, node)?.name),
        None => None,
    };
    let meant = meant(source, resource, arguments.force)?;
    if source.is_file() {
        output.line(&format!(
            "Dry run: skipping clean-up of {what} on {on} due to CIB_file"
        ));
        return Ok(exit::OK);
    }
    let limit = limit(arguments)?;
    for resource in meant {
        let request = Request::Cleanup {
            resource,
            node: node.as_deref().map(Into::into),
            failed_only: arguments.cleanup,
        };
        let answer = source.live()?.request(&request, limit);
        answer.map_err(source::of_daemon)?;
    }
    output.line(&format!("Cleaned up {what} on {on}"));
    Ok(exit::OK)
}

/// Returns the primitives whose histories are to be cleared: all that belong to the same top-level resource or, with
/// `--force`, only the named one. `None` means all resources.
fn meant(
    source: &mut Source,
    resource: Option<&str>,
    exactly: bool,
) -> Result<Vec<Option<String>>, Failure> {
    let Some(name) = resource else {
        return Ok(vec![None]);
    };
    let state = State::read(source)?;
    let named = state.find_any(name)?;
    let whole = if exactly {
        named
    } else {
        state.view.top_of(named)
    };
    let mut ids = Vec::new();
    for place in state.view.primitives(whole) {
        let id = Some(state.constrained_id(place));
        if !ids.contains(&id) {
            ids.push(id);
        }
    }
    Ok(ids)
}

/// Runs `--restart`: stops the resource through its target-role (one instance through a ban), undoes that to start it
/// again, and waits after each step. The previous configuration is restored in any case.
///
/// # Errors
/// The resource is unknown, not running or did not stop, or the cluster was still busy when the time was over.
pub(super) fn restart(
    source: &mut Source,
    resource: &str,
    arguments: &Arguments,
    output: &mut Output,
) -> Result<u8, Failure> {
    let state = State::read(source)?;
    let place = state.find(resource)?;
    let node = arguments.node.as_deref();
    may_restart(&state, place, resource, node)?;
    let limit = limit(arguments)?.unwrap_or(RESTART_LIMIT);
    let until = Instant::now() + limit;
    source.live()?;
    let top = state.resource(state.view.top_of(place));
    // A ban would move a resource that runs only once.
    let has_instances = top.is_some_and(|t| matches!(t.kind, Kind::Clone | Kind::Bundle));
    let node = node.filter(|_| has_instances);
    let running = active(&state, resource, None).count();
    let stop = match node {
        Some(node) => TemporaryStop::ban(&state.constrained_id(place), node),
        None => {
            let definition = state
                .definition(place)
                .ok_or_else(|| resources::not_found(&state.document, resource))?;
            TemporaryStop::target_role(&definition)
        }
    };
    let stopped = stop.carry_out(source, resource, left(until))?;
    rest(source, Some(left(until)), Some(resource), None)?;
    if let Some(part) = active(&stopped, resource, node).next() {
        let name = &part.name;
        let text = format!(
            "{resource} was NOT restarted, or only in part: {name} did not stop; it may have a target-role of its own, \
             or wait for an unmanaged resource\nTo see why: systole explain {name}"
        );
        return Err(Failure::new(exit::ERROR, text));
    }
    let state = State::read(source)?;
    let place = state.find(resource)?;
    // With `clone-max`, an instance may have started on another node instead.
    if active(&state, resource, None).count() < running {
        return Err(Failure::new(
            exit::ERROR,
            not_again(&state, place, resource),
        ));
    }
    output.line(&format!("{resource} was restarted"));
    Ok(exit::OK)
}

/// Refuses a restart that would do nothing, or that would take the stop of another restart for the configuration to restore.
fn may_restart(
    state: &State,
    place: ResourceIndex,
    resource: &str,
    node: Option<&str>,
) -> Result<(), Failure> {
    let parts: Vec<&Resource> = active(state, resource, node).collect();
    let text = match (node, parts.is_empty()) {
        _ if parts.iter().all(|part| part.managed) && is_to_stop(state, place) => format!(
            "{resource} cannot be restarted, because it has been told to stop (target-role=Stopped)\n\
             If another restart is under way, wait for it. Otherwise: systole service start {resource}"
        ),
        _ if state.view.locations(place).is_empty() => {
            format!("{resource} is not running anywhere and so cannot be restarted")
        }
        (Some(node), true) => {
            format!("{resource} is not running on {node} and so cannot be restarted")
        }
        (_, false) if parts.iter().all(|part| !part.managed) => {
            format!("{resource} is unmanaged or in maintenance and so cannot be restarted")
        }
        _ => return Ok(()),
    };
    Err(Failure::new(exit::UNSATISFIED, text))
}

/// Returns whether all of a resource is configured to be stopped, as it is during the first half of a restart.
fn is_to_stop(state: &State, place: ResourceIndex) -> bool {
    let parts = state.view.primitives(place);
    let role = |part| state.resource(part)?.target_role.as_deref();
    let is_stopped = |part| role(part).is_some_and(|it| it.eq_ignore_ascii_case("stopped"));
    !parts.is_empty() && parts.into_iter().all(is_stopped)
}

/// Returns the primitives of a resource, and of all its instances, that are active on this node or on any.
fn active<'s>(
    state: &'s State,
    resource: &str,
    node: Option<&str>,
) -> impl Iterator<Item = &'s Resource> {
    let view = &state.view;
    let all = view.resources.indexed();
    let meant = all.filter(move |(_, r)| r.id == resource || r.name == resource);
    let parts = meant.flat_map(|(place, _)| view.primitives(place));
    parts
        .filter_map(|part| state.resource(part))
        .filter(move |part| {
            let mut hosts = part.running_on.iter().filter_map(|at| view.nodes.get(*at));
            hosts.any(|host| node.is_none_or(|name| host.name.eq_ignore_ascii_case(name)))
        })
}

/// Returns the message for a resource that was stopped and did not start again.
fn not_again(state: &State, place: ResourceIndex, resource: &str) -> String {
    if is_to_stop(state, place) {
        return format!(
            "{resource} was stopped, and meanwhile another command has told it to stop (target-role=Stopped)\n\
             If that is another restart, wait for it. Otherwise: systole service start {resource}"
        );
    }
    let parts = state.view.primitives(place);
    let failures = state.view.failures.iter();
    let failures = failures.filter(|f| parts.contains(&f.resource));
    let mut lines: Vec<String> = Vec::new();
    for failure in failures {
        let node = state.view.nodes.get(failure.node);
        let node = node.map_or("", |n| n.name.as_str());
        let why = view::outcome(failure.rc, failure.reason.as_deref());
        lines.push(format!("\n  {} failed on {node}: {why}", failure.task));
    }
    format!(
        "{resource} was stopped and DID NOT START AGAIN{}\nTo see why: systole explain {resource}",
        lines.concat()
    )
}

fn left(until: Instant) -> Duration {
    let left = until.saturating_duration_since(Instant::now());
    left.max(Duration::from_secs(1))
}

/// Keeps the signals that end a program from doing so, as long as it exists.
struct HeldSignals {
    signals: SigSet,
    arrived: SignalFd,
}

impl HeldSignals {
    /// Returns `None` if the kernel refuses; the signals then end the program as usual.
    fn new() -> Option<Self> {
        let signals = SigSet::from_iter([Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP]);
        let arrived = SignalFd::with_flags(&signals, SfdFlags::SFD_NONBLOCK).ok()?;
        signals.thread_block().ok()?;
        Some(Self { signals, arrived })
    }

    fn has_arrived(&self) -> bool {
        matches!(self.arrived.read_signal(), Ok(Some(_)))
    }
}

impl Drop for HeldSignals {
    fn drop(&mut self) {
        // If this fails, the program still ends by itself.
        let _ = self.signals.thread_unblock();
    }
}

/// An edit that keeps a resource from running, and the edit that undoes it.
struct TemporaryStop {
    set: Operation,
    release: Operation,
}

impl TemporaryStop {
    /// Makes the edit, waits for its effect and undoes it, also after Ctrl-C or when the terminal is gone. Returns the
    /// state in between.
    fn carry_out(
        &self,
        source: &mut Source,
        resource: &str,
        limit: Duration,
    ) -> Result<State, Failure> {
        let signals = HeldSignals::new();
        in_the_name_of(RESTARTING, || source.apply(&self.set))?;
        let stopped = rest(source, Some(limit), Some(resource), signals.as_ref())
            .and_then(|()| State::read(source));
        source.apply(&self.release)?;
        stopped
    }

    fn target_role(definition: &Definition) -> Self {
        let id = definition.id();
        let element = definition.element;
        let sets = element.children_named("meta_attributes");
        let present = sets
            .flat_map(|s| s.children_named("nvpair").map(move |p| (s, p)))
            .find(|(_, p)| p.attr("name") == Some(TARGET_ROLE.name));
        let set_id = present
            .and_then(|(s, _)| s.id())
            .map_or_else(|| format!("{id}-meta_attributes"), str::to_owned);
        let pair_id = present.and_then(|(_, p)| p.id()).map_or_else(
            || format!("{set_id}-{}", names::sanitized(TARGET_ROLE.name)),
            str::to_owned,
        );
        let with = |pair: Element| {
            let set = Element::new("meta_attributes").with_attr("id", &set_id);
            let owner = Element::new(element.name()).with_attr("id", id);
            let owner = owner.with_child(set.with_child(pair));
            let mut edit = Operation::new(Action::Modify, Some(owner)).in_section("resources");
            edit.allow_create = true;
            edit
        };
        let stopped = Element::nvpair(&pair_id, TARGET_ROLE.name, "Stopped");
        let gone = Element::new("nvpair").with_attr("id", &pair_id);
        let release = match present {
            Some((_, before)) => with(before.clone()),
            None => Operation::new(Action::Delete, Some(gone)).in_section("resources"),
        };
        Self {
            set: with(stopped),
            release,
        }
    }

    fn ban(resource: &str, node: &str) -> Self {
        let id = format!("cli-ban-{resource}-on-{node}-restart");
        let ban = Element::new("rsc_location")
            .with_attr("id", &id)
            .with_attr("rsc", resource)
            .with_attr("node", node)
            .with_attr("score", "-INFINITY");
        let mut set = Operation::new(Action::Modify, Some(ban)).in_section("constraints");
        set.allow_create = true;
        let gone = Element::new("rsc_location").with_attr("id", &id);
        let release = Operation::new(Action::Delete, Some(gone)).in_section("constraints");
        Self { set, release }
    }
}

/// Runs `--delete`: deletes the definition.
///
/// # Errors
/// The resource type was not given, or the change was refused.
pub(super) fn delete(
    source: &mut Source,
    resource: &str,
    arguments: &Arguments,
) -> Result<u8, Failure> {
    let kind = arguments
        .resource_type
        .as_deref()
        .ok_or_else(|| Failure::usage("You need to specify a resource type with -t"))?;
    let named = Element::new(kind).with_attr("id", resource);
    source.apply(&Operation::new(Action::Delete, Some(named)).in_section("resources"))?;
    Ok(exit::OK)
}
