//! Keeps a resource from using, stopping or replicating the server of another Redis resource on its node.

use super::{
    AGENT, INNER_AGENT,
    info::Info,
    settings::{self, Settings, Shared},
};
use crate::{
    call::{Call, Failure},
    cluster::Cluster,
};
use client::time;
use ocf_runner::OcfCode;
use scheduler::Reading;
use std::path::{Path, PathBuf};

/// An instance of another Redis resource.
struct Neighbour {
    id: String,
    /// Its settings on this node.
    settings: Settings,
    runs_here: bool,
}

/// Fails if this resource would share something with another. Data files count only in a validation, because two servers that have
/// shared them all along are no reason to end a service.
pub(super) fn check(call: &Call, own: &Settings, is_validation: bool) -> Result<(), Failure> {
    for Neighbour { id, settings, .. } in all(call).into_iter().filter(|it| it.runs_here) {
        let text = match own.shared_with(&settings) {
            Some(Shared::RunFile(file)) => format!(
                "{id} uses {} too: give each its own parameter rundir",
                file.display()
            ),
            Some(Shared::Port(port)) => format!(
                "{id} has the port {port}, so the replicas would copy its data: give each its own port in its configuration file"
            ),
            Some(Shared::Data(file)) if is_validation => format!(
                "{id} keeps its data in {} too: give each its own dir in its configuration file",
                file.display()
            ),
            _ => continue,
        };
        return Err(Failure::new(OcfCode::ErrArgs, text));
    }
    Ok(())
}

/// Returns the other resource whose server has given this answer at this one's socket.
pub(super) fn occupant(call: &Call, own: &Settings, info: Info) -> Option<String> {
    let config = settings::resolved(Path::new(&info.config_file?));
    if config == own.config {
        return None;
    }
    Some(
        all(call)
            .into_iter()
            .find(|it| it.settings.config == config)?
            .id,
    )
}

/// Returns the other resource that would write the same log on this node.
pub(super) fn sharing_log(call: &Call, own: &Settings) -> Option<String> {
    let mut others = all(call).into_iter();
    Some(others.find(|it| own.shares_log_with(&it.settings))?.id)
}

/// Returns a process that has one of these files open, and is not `own`.
pub(super) fn process_with(files: &[PathBuf], own: Option<i32>) -> Option<i32> {
    files.first()?;
    let mut others = host::proc::all().filter(|it| own != Some(it.pid()));
    let found = others.find(|it| it.open_files().any(|file| files.contains(&file)));
    Some(found?.pid())
}

/// A cluster that cannot be asked has no other resources.
fn all(call: &Call) -> Vec<Neighbour> {
    let read = |mut cluster: Cluster| Some((cluster.document().ok()?, cluster.me));
    let Some((document, me)) = Cluster::connect(call).ok().and_then(read) else {
        return Vec::new();
    };
    let mut reading = Reading::of(&document, time::now_s());
    let view = reading.view();
    let is_here = |at| view.nodes.get(at).is_some_and(|node| node.name == me);
    let others = view.resources.iter().filter(|it| {
        [AGENT, INNER_AGENT].contains(&&*it.agent) && scheduler::base_name(&it.id) != call.id
    });
    let neighbours = others.filter_map(|it| {
        let id = scheduler::base_name(&it.id).to_owned();
        let parameters = reading.values(&id, Some(&me))?.parameters;
        let settings = Settings::on_this_node(|name| parameters.get(name).map(String::as_str));
        let runs_here = it.running_on.iter().any(|at| is_here(*at));
        Some(Neighbour {
            id,
            settings,
            runs_here,
        })
    });
    neighbours.collect()
}
