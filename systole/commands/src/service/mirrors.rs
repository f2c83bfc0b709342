//! Gives a service mirrored directories.
//!
//! The mirrors are added first, and copy the files while the application runs. Only then do constraints tie the service to them. That stops
//! the service, and the agent makes the last pass by itself. So a command that is interrupted can be repeated, and leaves nothing stopped.

mod choice;
mod making;

pub(super) use making::change_nodes;

use super::{
    data::{self, Data},
    relations::{self, colocation, order},
};
use crate::{
    configuration as config, instances,
    mirrors::{ending, known},
    order::copies::in_lines,
    parts::{self, LASTING, PAUSE},
    progress::Progress,
    report::Report,
    tasks,
};
use bytesize::ByteSize;
use cib::Element;
use client::{Failure, exit, source::Source, time};
use making::{make, nodes};
use ocf_agents::mirror::{
    self,
    site::{SET_ASIDE, Site},
};
use proto::tasks::{Directories, task::Kind};
use protocol::copies::State;
use scheduler::view::View;
use std::{collections::BTreeMap, thread, time::Instant};

/// What `--replicate` has yet to do.
#[derive(Debug)]
pub(super) struct Plan {
    /// The `<configuration>` with the mirrors that do not exist yet.
    mirrors: Element,
    /// The `<configuration>` with the constraints that tie the service to its new mirrors.
    pub(super) ties: Element,
    /// The ids of the clones that are not tied yet.
    clones: Vec<String>,
    /// The node whose files count, unless there is nothing to do.
    pub(super) first_node: Option<String>,
    sentences: Vec<String>,
}

/// What the user wants besides [`Data`].
pub(super) struct Wanted<'w> {
    pub(super) service: &'w str,
    pub(super) from: Option<&'w str>,
    pub(super) flushes: bool,
}

impl Plan {
    /// `future` is the document with the service in it.
    pub(super) fn of(
        data: &Data,
        wanted: &Wanted<'_>,
        future: &Element,
        source: &mut Source,
    ) -> Result<Self, Failure> {
        let (service, empty) = (wanted.service, || Element::new("configuration"));
        let mut plan = Self {
            mirrors: empty(),
            ties: empty(),
            clones: Vec::new(),
            first_node: None,
            sentences: Vec::new(),
        };
        let Some(configuration) = future
            .child("configuration")
            .filter(|_| !data.replicate.is_empty())
        else {
            return Ok(plan);
        };
        data::require_one_node(configuration, service, "--replicate")?;
        let own = known(future, Some(service));
        let (mut new, mut leaders) = (Vec::new(), leaders(future, service));
        for directory in &data.replicate {
            match own
                .iter()
                .find(|it| it.parameter(mirror::DIRECTORY) == directory)
            {
                Some(begun) if !leaders.iter().any(|it| it.0 == begun.clone) => {
                    plan.first_node = begun.first_node(future).or(plan.first_node);
                    plan.sentences.push(format!(
                        "The mirror of {directory} exists, and {service} will now use it."
                    ));
                    plan.tie(service, begun.clone, &mut leaders);
                }
                // The last pass is still to come.
                Some(tied) if let Some(node) = tied.first_node(future) => {
                    plan.first_node = Some(node);
                    plan.clones.push(tied.clone.to_owned());
                }
                None if !new.contains(directory) => new.push(directory.clone()),
                _ => {}
            }
        }
        if new.is_empty() {
            return Ok(plan);
        }
        let view = View::of(future, time::now_s());
        let nodes = nodes(data, &own, &view)?;
        let device = data.mirror_device.clone().unwrap_or_default();
        if !device.is_empty() && new.len() > 1 {
            return Err(Failure::usage(
                "--mirror-device is for one directory: add the others with further commands",
            ));
        }
        let sites = ask(
            source,
            Directories {
                paths: new.clone(),
                device,
            },
            &nodes,
            &view,
        )?;
        let mut places = leaders.iter().cloned().chain([(service.to_owned(), false)]);
        let situation = choice::Situation {
            directories: &new,
            sites: &sites,
            from: wanted
                .from
                .map(|it| source.meant_node(future, Some(it)))
                .transpose()?
                .map(|it| it.name)
                .or(plan.first_node.clone()),
            bound_to: leaders
                .iter()
                .find_map(|it| Some((it.0.clone(), place(&view, it)?))),
            running_on: places.find_map(|it| place(&view, &it)),
            own_node: source.own_node(),
            bytes: data.mirror_size,
        };
        let (first_node, sizes) = situation
            .decide()
            .map_err(|text| Failure::new(exit::CONFIG, format!("nothing was changed: {text}")))?;
        if let Some(node) =
            place(&view, &(service.to_owned(), false)).filter(|it| *it != first_node)
        {
            plan.sentences.push(format!("Warning: {service} runs on {node}, and will NO LONGER HAVE the files that it uses there."));
        }
        let mut whole = configuration.clone();
        for (directory, bytes) in new.iter().zip(sizes) {
            data::refuse_overlap(&whole, directory, "")?;
            let parameters = [
                (mirror::DIRECTORY, Some(directory.clone())),
                (mirror::NODES, Some(nodes.join(","))),
                (mirror::SIZE, Some(format!("{}MiB", bytes >> 20))),
                (mirror::DEVICE, data.mirror_device.clone()),
                (mirror::FLUSHES, wanted.flushes.then(|| "true".to_owned())),
            ];
            let (clone, made) = make(&whole, service, &parameters, (&nodes, &first_node))?;
            config::merge(&mut whole, &made);
            config::merge(&mut plan.mirrors, &made);
            plan.tie(service, &clone, &mut leaders);
            let [one, other] = &nodes;
            plan.sentences.push(format!("{directory} gets a mirror of {} on {one} and {other}, with the files of {first_node}.", ByteSize(bytes)));
        }
        plan.sentences.push(format!("{service} is stopped for the last pass of the copy. What each node has now is kept beside it, in {SET_ASIDE}."));
        plan.first_node = Some(first_node);
        Ok(plan)
    }

    /// The service runs with the mirror's primary. That primary goes where the service has to be for other reasons.
    fn tie(&mut self, service: &str, clone: &str, leaders: &mut Vec<(String, bool)>) {
        let promoted = |constraint: Element, name| constraint.with_attr(name, "Promoted");
        let follows = leaders.first().map(|(leader, has_primary)| {
            let constraint =
                promoted(colocation(clone, leader), "rsc-role").with_attr("influence", "false");
            if *has_primary {
                promoted(constraint, "with-rsc-role")
            } else {
                constraint
            }
        });
        let own = [
            promoted(colocation(service, clone), "with-rsc-role"),
            order((clone, "promote"), (service, "start")),
        ];
        own.into_iter()
            .chain(follows)
            .for_each(|it| self.ties.child_or_insert("constraints").push(it));
        leaders.push((clone.to_owned(), true));
        self.clones.push(clone.to_owned());
    }

    pub(super) fn is_empty(&self) -> bool {
        self.clones.is_empty()
    }

    pub(super) fn show(&self, report: &Report) {
        self.sentences.iter().for_each(|it| report.line(it));
    }

    /// Returns other additions to a configuration together with the new mirrors.
    pub(super) fn beside(&self, new: &Element) -> Element {
        let mut all = new.clone();
        config::merge(&mut all, &self.mirrors);
        all
    }

    /// Adds the mirrors, and waits until they have made their first pass. Nothing that runs is touched.
    pub(super) fn prepare(&self, source: &mut Source, service: &str) -> Result<(), Failure> {
        config::change(source, |configuration| {
            config::prune(configuration, &|it| {
                it.id() == Some(&ending::confinement_id(service))
            });
            config::merge(configuration, &self.mirrors);
        })?;
        let Some(node) = &self.first_node else {
            return Ok(());
        };
        let (_progress, mut untroubled) = (
            Progress::begin(format!("Copying the files of {service} on {node}")),
            Instant::now(),
        );
        loop {
            let document = source.document()?;
            let view = View::of(&document, time::now_s());
            let mut copies = diagnosis::copies::all(&document, &view);
            copies.retain(|it| self.clones.contains(&it.resource));
            let (done, others): (Vec<_>, Vec<_>) = copies
                .iter()
                .partition(|it| it.node == *node && it.report.state != State::Copying);
            if done.len() == self.clones.len() {
                return Ok(());
            }
            let mut problems = in_lines(others.iter().filter_map(|it| it.report.problem.as_ref()))
                + &parts::failures(&view, &self.clones);
            if problems.is_empty()
                && copies.len() < 2 * self.clones.len()
                && config::is_idle(source, PAUSE)?
            {
                problems = format!(
                    "\nThe mirror does not run on both nodes. To see why: systole explain {}",
                    self.clones.join(" ")
                );
            }
            if problems.is_empty() {
                untroubled = Instant::now();
            } else if untroubled.elapsed() >= LASTING {
                let clone = self.clones.last().map_or("", String::as_str);
                let text = format!(
                    "the files of {service} were not copied, and are where they were:{problems}\nTo go on afterwards, repeat this command. To give up: systole service remove {clone}"
                );
                return Err(Failure::new(exit::ERROR, text));
            }
            thread::sleep(PAUSE);
        }
    }

    /// Returns the failure of a service's start as it is to be told. If a last pass has failed, the service gets its plain directory back.
    pub(super) fn after_failed_start(
        &self,
        source: &mut Source,
        service: &str,
        failure: Failure,
    ) -> Result<Failure, Failure> {
        if self.is_empty() {
            return Ok(failure);
        }
        let why = parts::failures(&View::of(&source.document()?, time::now_s()), &self.clones);
        if why.is_empty() {
            return Ok(failure);
        }
        let text = match failure.code == exit::ERROR && self.untie_unused(source)? {
            true => format!(
                "the last pass of the copy has failed, so {service} goes on with its plain directory{why}"
            ),
            false => format!("{service} does not run yet{why}\nTo see why: systole status"),
        };
        Ok(Failure::new(failure.code, text))
    }

    /// Unties the mirrors whose last pass has not succeeded, so that the service goes on with its plain directory. Returns whether there were any.
    fn untie_unused(&self, source: &mut Source) -> Result<bool, Failure> {
        let document = source.document()?;
        let unused = Vec::from_iter(
            known(&document, None)
                .into_iter()
                .filter(|it| {
                    self.clones.iter().any(|own| own == it.clone)
                        && it.first_node(&document).is_some()
                })
                .map(|it| it.clone),
        );
        let goes = |it: &Element| {
            relations::ends(it).is_some()
                && ["rsc", "with-rsc", "first"]
                    .iter()
                    .any(|name| it.attr(name).is_some_and(|id| unused.contains(&id)))
        };
        config::change(source, |configuration| config::prune(configuration, &goes))
            .map(|()| !unused.is_empty())
    }
}

/// Returns the resources with which a service must run, and whether their primaries are meant.
fn leaders(document: &Element, service: &str) -> Vec<(String, bool)> {
    let own = config::section(document, "constraints")
        .filter(|it| it.attr("rsc") == Some(service) && it.attr("score") == Some("INFINITY"));
    own.filter_map(|it| {
        Some((
            it.attr("with-rsc")?.to_owned(),
            it.attr("with-rsc-role").is_some(),
        ))
    })
    .collect()
}

/// Returns the node on which a resource runs, or has its primary. A plain clone is everywhere.
pub(super) fn place(view: &View, (id, has_primary): &(String, bool)) -> Option<String> {
    let top = &view.resources.get(view.top_of(view.find(id)?))?.id;
    let mut nodes = Vec::from_iter(
        instances::of(view)
            .into_iter()
            .filter(|(_, it)| it.top == *top && it.is_promoted == *has_primary)
            .map(|((_, node), _)| node),
    );
    nodes.dedup();
    nodes.pop().filter(|_| nodes.is_empty())
}

fn ask(
    source: &mut Source,
    question: Directories,
    nodes: &[String; 2],
    view: &View,
) -> Result<BTreeMap<String, Site>, Failure> {
    if let Some(node) = view
        .nodes
        .iter()
        .find(|it| nodes.contains(&it.name) && (!it.online || it.standby || it.maintenance))
    {
        return Err(Failure::new(
            exit::UNSATISFIED,
            format!(
                "nothing was changed: a new mirror needs both of its nodes, and {} is not in service",
                node.name
            ),
        ));
    }
    let _progress = Progress::begin("Looking at the directories on both nodes");
    let outcomes = tasks::request(source, Kind::Directories(question), nodes)?;
    outcomes.check("nothing was changed")?;
    let read = |(node, text): (String, String)| Ok((node, serde_json::from_str(&text)?));
    let sites = outcomes
        .done
        .into_iter()
        .map(read)
        .collect::<serde_json::Result<_>>();
    sites.map_err(|error| {
        Failure::new(
            exit::ERROR,
            format!("the answer of a node cannot be read: {error}"),
        )
    })
}
