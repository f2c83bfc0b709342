//! Refuses operations on a resource that a cluster manages or that may run on another node.

use super::subject::Subject;
use cib::Element;
use client::{
    Failure,
    daemon::{Daemon, DaemonError},
    exit,
    source::{self, Source},
};
use scheduler::view::{Kind, ResourceIndex, View};
use std::path::Path;
use transport::local::LocalError;

/// Operations that change the state of a resource without the cluster's knowledge.
pub(super) const CHANGING: [&str; 6] = [
    "start",
    "stop",
    "promote",
    "demote",
    "migrate_to",
    "migrate_from",
];
/// Operations that make an inactive resource active.
const BRINGS_UP: [&str; 3] = ["start", "promote", "migrate_from"];
/// Process names of the daemons with which other cluster managers run agents.
const EXECUTORS: [&str; 2] = ["pacemaker-execd", "lrmd"];
/// The configuration of Pacemaker.
const PACEMAKER: &str = "/var/lib/pacemaker/cib/cib.xml";

/// Checks whether the operation is safe on this machine.
///
/// # Errors
/// It may do harm: a cluster manages the resource here, it may run elsewhere, or that cannot be found out.
pub(super) fn check(subject: &Subject, operation: &str, force: bool) -> Result<(), Failure> {
    if !CHANGING.contains(&operation) {
        return Ok(());
    }
    let resource = subject.inputs.primitive();
    let harm = match cluster() {
        Ok(Some((document, own))) => harm(&document, &own, resource, operation),
        Ok(None) if subject.is_stored && BRINGS_UP.contains(&operation) => Some(format!(
            "the cluster is not running on this machine, so {resource} may be running on another node: running it here as well \
             may destroy its data"
        )),
        Ok(None) => None,
        Err(why) => Some(unknown(resource, &why)),
    };
    match harm {
        None => Ok(()),
        Some(harm) if force => {
            eprintln!("ocf-runner: running '{operation}' anyway (--force): {harm}");
            Ok(())
        }
        Some(harm) => Err(Failure::new(
            exit::UNSAFE,
            format!("{harm}; to do it anyway: --force"),
        )),
    }
}

/// Says why the cluster could not be asked. A user who may not use its socket cannot even tell whether it runs.
fn unknown(resource: &str, why: &Failure) -> String {
    format!(
        "it is unknown whether a cluster runs here and manages {resource} ({})",
        why.text
    )
}

/// Describes the harm that an operation on this node would do to a running cluster. `None` if there is none.
fn harm(document: &Element, own: &str, resource: &str, operation: &str) -> Option<String> {
    let view = View::of(document, jiff::Timestamp::now().as_second());
    let is_it = |at: &ResourceIndex| {
        let r = &view.resources[*at];
        (r.name == resource || r.id == resource) && r.kind == Kind::Primitive
    };
    let all: Vec<ResourceIndex> = view.resources.indices().filter(is_it).collect();
    let runs_once = |at: ResourceIndex| {
        let top = &view.resources[view.top_of(at)];
        matches!(top.kind, Kind::Primitive | Kind::Group)
    };
    let nodes = all.iter().filter(|at| runs_once(**at));
    let nodes = nodes.flat_map(|at| view.locations(*at));
    let mut others = nodes.map(|n| &view.nodes[n].name).filter(|n| *n != own);
    if let Some(other) = others.next().filter(|_| BRINGS_UP.contains(&operation)) {
        return Some(format!(
            "{resource} is running on {other}: running it here as well may destroy its data"
        ));
    }
    let managed =
        |at: &ResourceIndex| view.resources[*at].managed && !view.resources[*at].maintenance;
    all.iter().any(managed).then(|| {
        format!(
            "a cluster is running here and manages {resource}: it would treat this '{operation}' as a failure or undo it. First \
             run 'crm_resource --resource {resource} --meta --set-parameter is-managed --parameter-value false'"
        )
    })
}

/// Whether a cluster is running on this machine and its configuration is the one to use.
pub(super) fn is_here() -> bool {
    source::file_from_environment().is_none() && matches!(cluster(), Ok(Some(_)))
}

/// Returns the configuration of the cluster that runs here, and this node's name. Ignores a file chosen in the environment.
///
/// # Errors
/// The cluster does not answer, or this user may not ask.
fn cluster() -> Result<Option<(Element, String)>, Failure> {
    match Daemon::connect() {
        Ok(daemon) => {
            let own = daemon.config().node.name.clone();
            let document = Source::Live(Box::new(daemon)).document()?;
            return Ok(Some((document, own)));
        }
        Err(DaemonError::Config(_) | DaemonError::Local(LocalError::NotRunning { .. })) => {}
        Err(error) => return Err(source::of_daemon(error)),
    }
    if host::proc::named(&EXECUTORS).is_empty() {
        return Ok(None);
    }
    let document = source::read_file(Path::new(PACEMAKER))?;
    Ok(Some((document, source::host_name())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_who_may_not_ask_is_not_told_that_a_cluster_runs() {
        let denied = DaemonError::Local(LocalError::Denied("/run/crmd.sock".into()));
        let said = unknown("web", &source::of_daemon(denied));
        assert!(said.starts_with("it is unknown whether") && said.contains("no permission"));
    }

    #[test]
    fn what_is_managed_here_or_runs_elsewhere_is_left_alone() {
        let text = r#"<cib><configuration><nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/></nodes><resources>
            <clone id="c"><primitive id="a" class="ocf" provider="heartbeat" type="Dummy"/></clone>
            <primitive id="b" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="m"><nvpair id="i"
            name="is-managed" value="false"/></meta_attributes></primitive></resources></configuration><status>
            <node_state id="2" uname="beta" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="2"><lrm_resources>
            <lrm_resource id="b" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="b_last_0" operation_key="b_start_0"
            operation="start" call-id="1" rc-code="0" op-status="0" interval="0" transition-key="1:1:0:x"
            transition-magic="0:0;1:1:0:x"/></lrm_resource></lrm_resources></lrm></node_state></status></cib>"#;
        let document = Element::parse(text).unwrap();
        let is_harm = |id, operation| harm(&document, "alpha", id, operation).is_some();
        assert!(is_harm("a", "stop"), "managed");
        assert!(!is_harm("b", "stop"), "unmanaged");
        assert!(is_harm("b", "start"), "it runs on beta");
        assert!(!is_harm("other", "start"));
    }
}
