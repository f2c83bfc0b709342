//! Makes one problem of a fault and of the resources that are down only because of it.

use super::problems::Problem;
use crate::waiting::Waits;
use cib::Element;
use protocol::view::Awaited;
use scheduler::{
    explain::{self, Explanation, Why},
    view::{ResourceIndex, View},
};
use std::{cell::LazyCell, collections::BTreeMap};

/// What is known of why a resource is not in service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Basis {
    /// It has failed, is starting or stopping, or lacks a primary.
    OwnTrouble,
    /// It is configured to stay stopped.
    Stopped,
    /// It only does not run.
    Absence,
}

/// The problem of resources that are not in service.
#[derive(Debug)]
pub(super) struct Finding {
    /// A member of a group, or the outermost resources of one service.
    pub(super) subjects: Vec<ResourceIndex>,
    pub(super) basis: Basis,
    pub(super) problem: Problem,
}

/// The problems that are left when each cause names its consequences.
#[derive(Debug, Default)]
pub(super) struct Causes {
    /// Those that keep a resource down which should run.
    pub(super) down: Vec<Problem>,
    /// The stops that cost nothing else.
    pub(super) stopped: Vec<Problem>,
}

impl Causes {
    /// `findings` has the members of a group in their order.
    pub(super) fn of(
        findings: Vec<Finding>,
        cib: &Element,
        view: &View,
        waits: &Waits,
        now_s: i64,
    ) -> Self {
        // The scheduler runs only if something is missing without a reason of its own.
        let idle = LazyCell::new(|| {
            let all = explain::idle(cib, now_s).into_iter();
            BTreeMap::from_iter(all.map(|it| (it.resource.clone(), it)))
        });
        let search = Search::of(&findings, view);
        let direct = findings.iter().enumerate().map(|(number, finding)| {
            let &at = finding.subjects.first()?;
            if finding.basis != Basis::Absence {
                return None;
            }
            let awaited = match waits.of_resource(view, at) {
                Some(Awaited::Operation { resource, .. }) => Some(resource.as_str()),
                _ => None,
            };
            let needed = idle.get(&view.resources[at].id).into_iter().flat_map(needs);
            let mut others = needed.chain(awaited);
            others
                .find_map(|name| search.elsewhere(at, name))
                .or_else(|| search.in_group(at, number))
        });
        let direct = Vec::from_iter(direct);
        let mut consequences: BTreeMap<usize, Vec<ResourceIndex>> = BTreeMap::new();
        let roots = Vec::from_iter((0..findings.len()).map(|number| root(&direct, number)));
        for (finding, root) in findings.iter().zip(&roots) {
            if let Some(root) = root {
                let named = consequences.entry(*root).or_default();
                named.extend(&finding.subjects);
            }
        }
        let mut causes = Self::default();
        let numbered = findings.into_iter().zip(roots).enumerate();
        for (number, (finding, _)) in numbered.filter(|(_, (_, root))| root.is_none()) {
            match consequences.get(&number) {
                Some(others) => causes.down.push(finding.with(view, others)),
                None if finding.basis == Basis::Stopped => causes.stopped.push(finding.problem),
                None => causes.down.push(finding.problem),
            }
        }
        causes
    }
}

impl Finding {
    /// Its problem, which also names what is down because of it.
    fn with(mut self, view: &View, others: &[ResourceIndex]) -> Problem {
        let top = self.subjects.first().map(|at| view.top_of(*at));
        let (members, rest): (Vec<_>, Vec<_>) =
            others.iter().partition(|at| Some(view.top_of(**at)) == top);
        for (words, all) in [
            ("Also down in its group", members),
            ("Down as a result", rest),
        ] {
            let names = Vec::from_iter(all.iter().map(|at| view.resources[*at].name.as_str()));
            if !names.is_empty() {
                self.problem.what += &format!(" {words}: {}.", names.join(", "));
            }
        }
        self.problem
    }
}

/// The names of the resources whose state keeps this one from running.
fn needs(explanation: &Explanation) -> impl Iterator<Item = &str> {
    let on_nodes = explanation.nodes.iter().flat_map(|node| &node.blockers);
    let reasons = explanation.blockers.iter().chain(on_nodes);
    reasons
        .filter(|it| matches!(it.why, Why::Ordering | Why::Colocation | Why::Group))
        .filter_map(|it| it.about.as_deref())
}

/// Follows the direct causes of a finding to their end. Returns `None` if it has none, or if they form a loop.
fn root(direct: &[Option<usize>], number: usize) -> Option<usize> {
    let chain = std::iter::successors(direct[number], |cause| direct[*cause]);
    chain.take(direct.len()).find(|it| direct[*it].is_none())
}

/// Finds the finding that explains another.
struct Search<'a> {
    findings: &'a [Finding],
    view: &'a View,
    /// The numbers of the findings in each outermost resource.
    by_top: BTreeMap<ResourceIndex, Vec<usize>>,
}

impl<'a> Search<'a> {
    fn of(findings: &'a [Finding], view: &'a View) -> Self {
        let mut by_top: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (number, finding) in findings.iter().enumerate() {
            for subject in &finding.subjects {
                by_top
                    .entry(view.top_of(*subject))
                    .or_default()
                    .push(number);
            }
        }
        Self {
            findings,
            view,
            by_top,
        }
    }

    fn around(&self, at: ResourceIndex) -> impl Iterator<Item = (usize, &'a Finding)> {
        let numbers = self.by_top.get(&self.view.top_of(at)).into_iter().flatten();
        numbers.map(|number| (*number, &self.findings[*number]))
    }

    /// The finding on a resource that `at` needs. Within its own group, only a stop counts, because the members need each other.
    fn elsewhere(&self, at: ResourceIndex, needed: &str) -> Option<usize> {
        let view = self.view;
        let needed = view.find(needed)?;
        let is_within = |inner, outer| {
            std::iter::successors(Some(inner), |it| view.resources[*it].parent)
                .any(|it| it == outer)
        };
        let is_own_group = view.top_of(at) == view.top_of(needed);
        let is_meant = |finding: &Finding| {
            let mut subjects = finding.subjects.iter();
            (!is_own_group || finding.basis == Basis::Stopped)
                && subjects.any(|it| is_within(*it, needed) || is_within(needed, *it))
        };
        Some(self.around(needed).find(|(_, it)| is_meant(it))?.0)
    }

    /// The member that is down before this one. For the first, it is a later member whose failures bar the whole group.
    fn in_group(&self, at: ResourceIndex, own: usize) -> Option<usize> {
        let members = || self.around(at).filter(|(_, it)| it.basis != Basis::Stopped);
        let before = members().take_while(|(number, _)| *number < own).last();
        let found = before.or_else(|| members().find(|(_, it)| it.basis == Basis::OwnTrouble));
        Some(found?.0)
    }
}
