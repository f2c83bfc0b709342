//! What the removal of a mirror needs besides that of any resource: its files must be back in their directory, and its service must stay
//! with them.

use super::{known, only_on};
use crate::configuration::{self as config, SERVICE};
use cib::Element;
use client::{Failure, exit, nodes};
use ocf_agents::{mirror, replicated};
use scheduler::view::View;

/// A mirror that is in use, and is being removed.
pub(crate) struct Ending {
    primitive: String,
    directory: String,
    /// The node that was promoted last.
    node: String,
    /// The service that goes on without it.
    user: Option<String>,
}

/// Returns the id of the constraint that keeps a service with the files of its former mirror.
pub(crate) fn confinement_id(service: &str) -> String {
    format!("{service}-with-its-files")
}

/// Returns whether a constraint ties a part of a service to one of that service's mirrors.
pub(crate) fn is_tie(document: &Element, constraint: &Element) -> bool {
    let service = |id| {
        config::meta(
            config::section(document, "resources").find(|it| it.id() == Some(id))?,
            SERVICE,
        )
    };
    let ends = |own, other| constraint.attr(own).zip(constraint.attr(other));
    ends("rsc", "with-rsc")
        .or(ends("then", "first"))
        .is_some_and(|(own, other)| {
            service(own).is_some_and(|it| super::of(document, it).iter().any(|it| it == other))
        })
}

impl Ending {
    /// Returns those among these resources.
    pub(crate) fn among(document: &Element, tops: &[String]) -> Vec<Self> {
        let mirrors = known(document, None).into_iter().filter(|it| {
            tops.iter().any(|top| top == it.clone) && it.first_node(document).is_none()
        });
        let ending = mirrors.filter_map(|it| {
            let service = document
                .find_id(it.clone)
                .and_then(|clone| config::meta(clone, SERVICE));
            Some(Self {
                primitive: it.primitive.id()?.to_owned(),
                directory: it.parameter(mirror::DIRECTORY).to_owned(),
                node: replicated::current_copies(it.record(document).unwrap_or_default())
                    .into_iter()
                    .next()
                    .unwrap_or_default(),
                user: service
                    .filter(|name| {
                        document.find_id(name).is_some() && tops.iter().all(|top| top != name)
                    })
                    .map(str::to_owned),
            })
        });
        ending.collect()
    }

    /// Fails if its files cannot be copied out.
    pub(crate) fn check_node(&self, view: &View) -> Result<(), Failure> {
        let is_here = view
            .nodes
            .iter()
            .any(|it| it.name == self.node && it.online && !it.maintenance);
        let text = format!(
            "nothing was removed: no node in service has all files of {}. To leave them in their volume: --force",
            self.directory
        );
        is_here
            .then_some(())
            .ok_or_else(|| Failure::new(exit::UNSAFE, text))
    }

    /// Fails unless its node says that the files have been copied out. `why` are the failures of the mirror.
    pub(crate) fn check_release(&self, document: &Element, why: &str) -> Result<(), Failure> {
        let attributes =
            nodes::find(document, &self.node).map(|it| nodes::transient_attributes(document, &it));
        let is_done = attributes
            .iter()
            .flatten()
            .any(|(name, _)| name.strip_suffix(mirror::RELEASED) == Some(&self.primitive));
        let text = format!(
            "nothing was removed, because {} has not copied the files of {} out of their mirror yet{why}\nTo go on, repeat this command",
            self.node, self.directory
        );
        is_done
            .then_some(())
            .ok_or_else(|| Failure::new(exit::UNSATISFIED, text))
    }

    /// Keeps a service that goes on from running where its files are not, or soon no longer are.
    pub(crate) fn confine(&self, configuration: &mut Element) {
        if let Some(service) = &self.user {
            let (id, constraints) = (
                confinement_id(service),
                configuration.child_or_insert("constraints"),
            );
            constraints.retain_children(|it| it.id() != Some(&id));
            constraints.push(only_on(&id, service, std::slice::from_ref(&self.node)));
        }
    }

    /// Says where the files are after the removal.
    pub(crate) fn whereabouts(&self) -> String {
        let Self {
            node, directory, ..
        } = self;
        format!(
            "On {node}, {directory} is a plain directory with the files of the mirror. A node without a current copy has kept its volume."
        )
    }

    /// Says what [`Self::confine`] does.
    pub(crate) fn consequence(&self) -> Option<String> {
        let (
            service,
            Self {
                node, directory, ..
            },
        ) = (self.user.as_ref()?, self);
        Some(format!(
            "{service} STOPS while the files of {directory} are copied back. It then runs only on {node}, which has those files. The constraint {} sees to that.",
            confinement_id(service)
        ))
    }
}
