//! The commands about the guards of this machine's units. `ocf_agents::guards` decides, and does the work.

use crate::{
    inspection::{machine::owns_units, rivals},
    report::Report,
};
use cib::Element;
use client::{
    Failure, agents, exit,
    output::print,
    source::{self, Source},
    time,
};
use ocf_agents::guards::{self, Guards};
use protocol::{level::Level, request::Request};
use scheduler::{base_name, view::View};
use std::{io, time::Duration};
use transport::{
    config::{self, Config, Paths},
    lock,
};

/// A cluster without a quorum does not answer, and the other guards must not wait for it.
const PROBE_LIMIT: Duration = Duration::from_secs(5);

/// `systole node guards`, by which crmd updates the guards. The document comes on standard input, and each change goes to standard output.
/// Below the feature level of guards, nothing is changed.
pub(crate) fn run(node: &str, level: u32) -> Result<u8, Failure> {
    let text = io::read_to_string(io::stdin()).map_err(|error| {
        Failure::new(
            exit::DATA,
            format!("cannot read the cluster's document: {error}"),
        )
    })?;
    let document = source::parse(&text, "the cluster's document")?;
    let runner = agents::runner();
    let packaged = |resource: &_| rivals::packaged(&runner, resource);
    if let Some(guards) = Guards::of(&runner, &packaged).filter(|_| level >= Level::GUARDS.number())
    {
        let mut tell = |line| print(&format!("{line}\n"));
        let mut probe = |id: &str| {
            probe(&document, id, node).map_err(|it| format!("cannot have {id} probed: {}", it.text))
        };
        let done = guards.reconcile((&document, node, time::now_s()), &mut tell, &mut probe);
        done.map_err(|text| Failure::new(exit::ERROR, text))?;
    }
    Ok(exit::OK)
}

/// Has a resource probed on this node, unless the cluster knows that it runs here.
fn probe(document: &Element, id: &str, node: &str) -> Result<(), Failure> {
    let view = View::of(document, time::now_s());
    let instances = view.resources.iter().filter(|it| base_name(&it.id) == id);
    if instances
        .flat_map(|it| &it.running_on)
        .any(|at| view.nodes[*at].name == node)
    {
        return Ok(());
    }
    let request = Request::Cleanup {
        resource: Some(id.to_owned()),
        node: Some(node.into()),
        failed_only: false,
    };
    let mut source = Source::from_environment()?;
    let answer = source.live()?.request(&request, Some(PROBE_LIMIT));
    answer.map(drop).map_err(source::of_daemon)
}

/// `systole node unguard`.
pub(crate) fn unguard(report: &Report) -> Result<u8, Failure> {
    let paths = Config::load(&config::path(None))
        .map(|it| it.paths)
        .unwrap_or_default();
    if matches!(lock::holder(&paths.lock_file("crmd")), Ok(Some(_))) {
        let text = "this node is running, and would guard its units again: first run `systole cluster stop`. To start a unit while the \
                    cluster runs, put the node into maintenance";
        return Err(Failure::new(exit::UNSAFE, text));
    }
    give_back(&paths, report).map_err(|text| Failure::new(exit::ERROR, text))?;
    report.line("No unit of this node has a guard, until the node runs in a cluster again.");
    Ok(exit::OK)
}

/// Removes the guards of a node that is stopped.
pub(crate) fn give_back(paths: &Paths, report: &Report) -> Result<(), String> {
    match owns_units(paths) && !guards::guarded_units().is_empty() {
        true => guards::give_all_back(&mut |line| report.line(&format!("{line}."))),
        false => Ok(()),
    }
}
